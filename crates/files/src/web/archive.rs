//! [`Archive`]: the ZIP format (PKWARE's APPNOTE), written in one pass and without compression.
//! Most large files are compressed already, and a LAN is faster than deflate.
//!
//! The checksum follows each file. Java's and Android's streaming readers accept that only with the
//! deflate method, so the bytes are wrapped in its uncompressed blocks (RFC 1951, section 3.2.4).
//! Their number follows from the size, so the header of a file can already announce ZIP64.

use std::io::{self, Write};

use chrono::{DateTime, Datelike, Local, Timelike};
use crc32fast::Hasher;

/// The bytes in a full deflate block, and in the header of each.
const BLOCK: u64 = 0xffff;
const BLOCK_HEADER: u64 = 5;
/// The value of a 32-bit field whose real value is in a ZIP64 field.
const ZIP64_MARKER: u64 = 0xffff_ffff;

const STORED: u64 = 0;
const DEFLATE: u64 = 8;
/// The flags for a checksum after the file, and for a name in UTF-8.
const DESCRIPTOR: u64 = 1 << 3;
const UTF8: u64 = 1 << 11;
/// The versions of the format that a reader needs, and the host system value that declares Unix
/// permissions.
const ZIP32: u64 = 20;
const ZIP64: u64 = 45;
const UNIX: u64 = 3 << 8;

pub(super) struct Archive<'a> {
    out: &'a mut dyn Write,
    /// The bytes written so far.
    offset: u64,
    /// The central directory, and the number of its entries.
    directory: Vec<u8>,
    entries: u64,
}

/// A file, or a folder, whose name ends in `/`.
pub(super) struct Member<'a> {
    pub(super) name: &'a str,
    /// Seconds since the Unix epoch.
    pub(super) modified: i64,
    pub(super) permissions: u32,
    /// `None` for a folder.
    pub(super) size: Option<u64>,
}

impl<'a> Archive<'a> {
    pub(super) fn new(out: &'a mut dyn Write) -> Self {
        Self {
            out,
            offset: 0,
            directory: Vec::new(),
            entries: 0,
        }
    }

    pub(super) fn add_folder(&mut self, folder: &Member<'_>) -> io::Result<()> {
        let at = self.begin(folder)?;
        self.add_to_directory(folder, at, 0);
        Ok(())
    }

    /// Adds a file, whose bytes `content` writes.
    pub(super) fn add_file<E: From<io::Error>>(
        &mut self,
        file: &Member<'_>,
        content: impl FnOnce(&mut dyn Write) -> Result<u64, E>,
    ) -> Result<(), E> {
        let at = self.begin(file)?;
        let [size, stored] = file.sizes();
        let mut blocks = DeflateBlocks::begin(self.out, size)?;
        content(&mut blocks)?;
        let checksum = blocks.finish()?.into();
        self.offset += stored;
        let width = if file.needs_zip64() { 8 } else { 4 };
        let fields = [(checksum, 4), (stored, width), (size, width)];
        self.write(&[b"PK\x07\x08", &pack(&fields)[..]].concat())?;
        self.add_to_directory(file, at, checksum);
        Ok(())
    }

    /// Writes the central directory and the end records (sections 4.3.14 to 4.3.16).
    pub(super) fn finish(mut self) -> io::Result<()> {
        let directory = std::mem::take(&mut self.directory);
        let at = self.offset;
        let entries = self.entries;
        let length = directory.len() as u64;
        self.write(&directory)?;
        if entries >= 0xffff || length.max(at) >= ZIP64_MARKER {
            let versions = pack(&[(44, 8), (UNIX | ZIP64, 2), (ZIP64, 2), (0, 8)]);
            let totals = pack(&[(entries, 8), (entries, 8), (length, 8), (at, 8)]);
            let locator = pack(&[(0, 4), (self.offset, 8), (1, 4)]);
            self.write(
                &[
                    b"PK\x06\x06",
                    &versions[..],
                    &totals,
                    b"PK\x06\x07",
                    &locator,
                ]
                .concat(),
            )?;
        }
        let totals = pack(&[(0, 4), (entries, 2), (entries, 2), (length, 4), (at, 4)]);
        self.write(&[b"PK\x05\x06", &totals[..], &[0; 2]].concat())
    }

    /// Writes a local header (section 4.3.7), and returns its offset.
    fn begin(&mut self, member: &Member<'_>) -> io::Result<u64> {
        if member.name.len() > 0xffff {
            return Err(io::Error::other("a path is too long for a ZIP"));
        }
        // Readers tell by the ZIP64 field that the sizes after the file have 64 bits (4.3.9.2).
        let (size, zip64_values) = match member.needs_zip64() {
            true => (ZIP64_MARKER, &[0, 0][..]),
            false => (0, &[][..]),
        };
        let [fields, name] = member.header(0, [size; 2], zip64_values);
        let at = self.offset;
        self.write(&[b"PK\x03\x04", &fields[..], &name].concat())?;
        Ok(at)
    }

    /// Adds the member at offset `at` to the central directory (section 4.3.12).
    fn add_to_directory(&mut self, member: &Member<'_>, at: u64, checksum: u64) {
        let [size, stored] = member.sizes();
        let zip64_values = Vec::from_iter(
            [size, stored, at]
                .into_iter()
                .filter(|it| *it >= ZIP64_MARKER),
        );
        let [fields, name] = member.header(checksum, [size, stored], &zip64_values);
        let (kind, dos_attributes) = match member.size {
            Some(_) => (0o100_000, 0),
            None => (0o040_000, 0x10),
        };
        let mode = kind | u64::from(member.permissions);
        let attributes = pack(&[(0, 6), (dos_attributes, 2), (mode, 2), (at, 4)]);
        let creator = pack(&[(UNIX | ZIP64, 2)]);
        let entry = [b"PK\x01\x02", &creator[..], &fields, &attributes, &name];
        self.directory.extend(entry.concat());
        self.entries += 1;
    }

    fn write(&mut self, bytes: &[u8]) -> io::Result<()> {
        self.offset += bytes.len() as u64;
        self.out.write_all(bytes)
    }
}

impl Member<'_> {
    /// Returns the size of the content, and its size in the archive.
    fn sizes(&self) -> [u64; 2] {
        let stored = |size: u64| size.saturating_add((size / BLOCK + 1) * BLOCK_HEADER);
        self.size.map_or([0; 2], |size| [size, stored(size)])
    }

    fn needs_zip64(&self) -> bool {
        self.sizes()[1] >= ZIP64_MARKER
    }

    /// Returns the parts that the local and central headers share: the fixed fields, and the name
    /// with the extra fields. `zip64_values` holds the values of the ZIP64 field.
    fn header(
        &self,
        checksum: u64,
        [size, stored]: [u64; 2],
        zip64_values: &[u64],
    ) -> [Vec<u8>; 2] {
        // The extended timestamp is in UTC, for the readers that know it.
        let modified = self.modified.max(0).cast_unsigned();
        let mut extra = pack(&[(0x5455, 2), (5, 2), (1, 1), (modified, 4)]);
        if !zip64_values.is_empty() {
            extra.extend(pack(&[(1, 2), (8 * zip64_values.len() as u64, 2)]));
            extra.extend(zip64_values.iter().flat_map(|value| value.to_le_bytes()));
        }
        let (flags, method) = match self.size {
            Some(_) => (UTF8 | DESCRIPTOR, DEFLATE),
            None => (UTF8, STORED),
        };
        let fields = pack(&[
            (
                if zip64_values.is_empty() {
                    ZIP32
                } else {
                    ZIP64
                },
                2,
            ),
            (flags, 2),
            (method, 2),
            (dos_time(self.modified).into(), 4),
            (checksum, 4),
            (stored, 4),
            (size, 4),
            (self.name.len() as u64, 2),
            (extra.len() as u64, 2),
        ]);
        [fields, [self.name.as_bytes(), &extra].concat()]
    }
}

/// Encodes each value in little-endian with its width in bytes. One that is too large saturates,
/// which is how the format refers to ZIP64.
fn pack(fields: &[(u64, usize)]) -> Vec<u8> {
    let encode = |&(value, width): &(u64, usize)| {
        let largest = u64::MAX >> (64 - 8 * width);
        value.min(largest).to_le_bytes().into_iter().take(width)
    };
    fields.iter().flat_map(encode).collect()
}

/// Returns the MS-DOS date and time. They have no time zone, and unpackers take them as local. The
/// receiver is on the LAN, and so in the sender's zone.
fn dos_time(seconds: i64) -> u32 {
    // From 2 January 1980 to 2106, which the format can hold in every zone.
    let time = DateTime::from_timestamp(seconds.clamp(315_619_200, u32::MAX.into()), 0);
    let time = time.unwrap_or_default().with_timezone(&Local);
    let date = ((time.year() - 1980).cast_unsigned() << 9) | (time.month() << 5) | time.day();
    (date << 16) | (time.hour() << 11) | (time.minute() << 5) | (time.second() / 2)
}

/// Writes a known number of bytes as uncompressed deflate blocks. All but the last are full.
struct DeflateBlocks<'a> {
    out: &'a mut dyn Write,
    size: u64,
    done: u64,
    checksum: Hasher,
}

impl<'a> DeflateBlocks<'a> {
    fn begin(out: &'a mut dyn Write, size: u64) -> io::Result<Self> {
        let mut blocks = Self {
            out,
            size,
            done: 0,
            checksum: Hasher::new(),
        };
        blocks.open_block().map(|()| blocks)
    }

    fn open_block(&mut self) -> io::Result<()> {
        let length = (self.size - self.done).min(BLOCK);
        let is_last = u64::from(length < BLOCK);
        let header = pack(&[(is_last, 1), (length, 2), (BLOCK - length, 2)]);
        self.out.write_all(&header)
    }

    fn finish(self) -> io::Result<u32> {
        match self.done == self.size {
            true => Ok(self.checksum.finalize()),
            false => Err(io::Error::other("a file is shorter than its stated size")),
        }
    }
}

impl Write for DeflateBlocks<'_> {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        if bytes.len() as u64 > self.size - self.done {
            return Err(io::Error::other("a file is longer than its stated size"));
        }
        let left_in_block = (BLOCK - self.done % BLOCK) as usize;
        let bytes = &bytes[..bytes.len().min(left_in_block)];
        self.out.write_all(bytes)?;
        self.checksum.update(bytes);
        self.done += bytes.len() as u64;
        if bytes.len() == left_in_block {
            self.open_block()?;
        }
        Ok(bytes.len())
    }

    /// Does nothing: flushing would send small files one by one.
    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}
