//! The subset of [Parquet](https://parquet.apache.org/docs/file-format/data-pages/encodings/) page
//! encodings that record files use.
//!
//! They are implemented here because a simulation waits for them. The `parquet` crate hashes every
//! word, handles values one by one and copies them four times, which took six times as long. This
//! code exploits that words arrive as small integers, and that most columns have no nulls.
//!
//! | encoding | for | what is written |
//! |---|---|---|
//! | levels | which rows have a value | a bit per row, or one run if all or none have one |
//! | dictionary | dictionary indices | a byte or two each, or one run if all are equal |
//! | delta | growing numbers | blocks of 128 deltas, less their minimum |
//!
//! A *word* is a string in a column's dictionary. Each quarter of a block of deltas is packed in as
//! few bits as it needs.

use parquet::basic::Encoding;

/// The encoding of a column's values.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Packing {
    /// Plain little-endian integers of four bytes.
    Plain32,
    /// Plain little-endian integers of eight bytes.
    Plain64,
    /// Delta encoding: each number's difference from the previous one.
    Delta,
    /// Dictionary indices.
    Dictionary,
    /// Length-prefixed texts or bytes.
    ByteArray,
}

impl Packing {
    pub(crate) fn encoding(self) -> Encoding {
        match self {
            Packing::Plain32 | Packing::Plain64 | Packing::ByteArray => Encoding::PLAIN,
            Packing::Delta => Encoding::DELTA_BINARY_PACKED,
            Packing::Dictionary => Encoding::RLE_DICTIONARY,
        }
    }

    /// Appends numbers.
    pub(crate) fn put(self, out: &mut Vec<u8>, numbers: &[u64]) {
        match self {
            Packing::Delta => put_deltas(out, numbers),
            Packing::Plain32 => put_plain::<4>(out, numbers),
            _ => put_plain::<8>(out, numbers),
        }
    }
}

/// Deltas per block and per miniblock (a quarter): the sizes that all writers use.
const BLOCK: usize = 128;
const MINIBLOCK: usize = BLOCK / 4;

/// Appends `number` as a varint (ULEB128).
fn put_varint(out: &mut Vec<u8>, mut number: u64) {
    while number > 0x7f {
        out.push(number as u8 | 0x80);
        number >>= 7;
    }
    out.push(number as u8);
}

/// Appends a signed number as a zigzag varint.
pub(crate) fn put_signed(out: &mut Vec<u8>, number: i64) {
    put_varint(out, (number << 1 ^ number >> 63) as u64);
}

/// Appends the output of `content`, prefixed with its length.
#[inline]
pub(crate) fn put_sized(out: &mut Vec<u8>, content: impl FnOnce(&mut Vec<u8>)) {
    let start = out.len();
    out.extend_from_slice(&[0; 4]);
    content(out);
    let length = (out.len() - start - 4) as u32;
    out[start..start + 4].copy_from_slice(&length.to_le_bytes());
}

/// Definition levels: a bitmap of the rows that have a value.
#[derive(Debug, Default)]
pub(crate) struct Levels {
    /// Eight rows a byte.
    pub(crate) bits: Vec<u8>,
    /// Number of rows that have a value.
    pub(crate) non_null: usize,
}

impl Levels {
    /// Fills the bitmap with the result of `has` for each row.
    #[inline]
    pub(crate) fn of<T>(&mut self, rows: &[T], mut has: impl FnMut(&T) -> bool) {
        self.bits.clear();
        self.bits.extend(rows.chunks(8).map(|rows| {
            (0..)
                .zip(rows)
                .fold(0, |bits, (bit, row)| bits | u8::from(has(row)) << bit)
        }));
        self.non_null = self
            .bits
            .iter()
            .map(|bits| bits.count_ones() as usize)
            .sum();
    }
}

/// Appends the definition levels of `rows` rows; `None` means that all have a value.
pub(crate) fn put_levels(out: &mut Vec<u8>, rows: usize, levels: Option<&Levels>) {
    let (non_null, bits) = levels.map_or((rows, &[][..]), |levels| (levels.non_null, &levels.bits));
    put_sized(out, |out| {
        if non_null == rows || non_null == 0 {
            put_varint(out, (rows as u64) << 1);
            out.push(u8::from(non_null > 0));
        } else {
            put_varint(out, (bits.len() as u64) << 1 | 1);
            out.extend_from_slice(bits);
        }
    });
}

/// Appends dictionary indices.
pub(crate) fn put_indices(out: &mut Vec<u8>, indices: &[u16]) {
    let all_bits = indices.iter().fold(0, |all_bits, index| all_bits | index);
    let bytes = if all_bits < 1 << 8 { 1 } else { 2 };
    out.push(8 * bytes as u8);
    let first = indices.first().copied().unwrap_or_default();
    if indices.iter().all(|index| *index == first) {
        put_varint(out, (indices.len() as u64) << 1);
        out.extend_from_slice(&first.to_le_bytes()[..bytes]);
        return;
    }
    // Bit-packed runs come in groups of eight values.
    let padded = indices.len().next_multiple_of(8);
    put_varint(out, (padded as u64 / 8) << 1 | 1);
    let end = out.len() + padded * bytes;
    if bytes == 1 {
        out.extend(indices.iter().map(|index| *index as u8));
    } else {
        out.extend(indices.iter().flat_map(|index| index.to_le_bytes()));
    }
    out.resize(end, 0);
}

/// Appends the low `N` bytes of each number, little-endian.
fn put_plain<const N: usize>(out: &mut Vec<u8>, numbers: &[u64]) {
    let start = out.len();
    out.resize(start + N * numbers.len(), 0);
    for (bytes, number) in out[start..].as_chunks_mut::<N>().0.iter_mut().zip(numbers) {
        bytes.copy_from_slice(&number.to_le_bytes()[..N]);
    }
}

/// Appends numbers in delta encoding.
fn put_deltas(out: &mut Vec<u8>, numbers: &[u64]) {
    let (mut before, rest) = numbers
        .split_first()
        .map_or((0, numbers), |(first, rest)| (*first, rest));
    put_varint(out, BLOCK as u64);
    put_varint(out, (BLOCK / MINIBLOCK) as u64);
    put_varint(out, numbers.len() as u64);
    put_signed(out, before as i64);
    for block in rest.chunks(BLOCK) {
        // Each delta's excess over the minimum. Padding after the last number is zero.
        let mut excess = [0; BLOCK];
        let mut min_delta = i64::MAX;
        for (excess, number) in excess.iter_mut().zip(block) {
            *excess = number.wrapping_sub(before);
            min_delta = min_delta.min(*excess as i64);
            before = *number;
        }
        put_signed(out, min_delta);
        excess[..block.len()]
            .iter_mut()
            .for_each(|excess| *excess = excess.wrapping_sub(min_delta as u64));
        let miniblocks = excess.as_chunks::<MINIBLOCK>().0;
        let width = |miniblock: &[u64; MINIBLOCK]| {
            64 - miniblock
                .iter()
                .fold(0, |all, excess| all | excess)
                .leading_zeros()
        };
        // Unused miniblocks have width 0, so no data is written for them.
        out.extend(miniblocks.iter().map(|miniblock| width(miniblock) as u8));
        miniblocks
            .iter()
            .for_each(|miniblock| put_bits(out, miniblock, width(miniblock)));
    }
}

/// Appends numbers bit-packed at `width` bits each.
fn put_bits(out: &mut Vec<u8>, numbers: &[u64; MINIBLOCK], width: u32) {
    if width == 0 {
        return;
    }
    let mut word = 0u64;
    let mut filled = 0;
    for number in numbers {
        word |= number << filled;
        filled += width;
        if filled >= u64::BITS {
            out.extend_from_slice(&word.to_le_bytes());
            filled -= u64::BITS;
            // Carry the bits that did not fit; there are none if the number ended with the word.
            word = number.checked_shr(width - filled).unwrap_or_default();
        }
    }
    out.extend_from_slice(&word.to_le_bytes()[..filled as usize / 8]);
}
