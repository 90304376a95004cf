//! [`Column`]: the pages of one column in a row group.
//!
//! ```text
//!   rows ──packing──▶ page ─┐
//!   rows ──packing──▶ page ─┼─ the group is full ──▶ [dictionary] header page header page … ──▶ file
//!   rows ──packing──▶ page ─┘
//! ```
//!
//! A page holds a few thousand rows, which bounds what a reader decodes to get one record. The
//! memory is reused for the next group.

use std::io::{self, Write};

use parquet::basic::{Encoding, Type};
use parquet::data_type::ByteArray;
use parquet::file::metadata::ColumnChunkMetaData;
use parquet::file::statistics::{Statistics, ValueStatistics};
use parquet::schema::types::ColumnDescPtr;

use crate::packing::{Levels, Packing, put_levels, put_signed, put_sized};

/// A column of a row group.
#[derive(Debug)]
pub(crate) struct Column {
    packing: Packing,
    /// Whether the column is nullable.
    optional: bool,
    /// The concatenated pages, without their headers.
    bodies: Vec<u8>,
    /// Each page's header, and the end offset of its body.
    pages: Vec<(Vec<u8>, usize)>,
    rows: usize,
    /// Number of non-null rows.
    non_null: usize,
    /// The minimum and maximum value of a numeric column.
    numbers: Option<(u64, u64)>,
    /// The dictionary that the values index into.
    words: Vec<&'static str>,
}

impl Column {
    pub(crate) fn new(packing: Packing, optional: bool) -> Self {
        Self {
            packing,
            optional,
            bodies: Vec::new(),
            pages: Vec::new(),
            rows: 0,
            non_null: 0,
            numbers: None,
            words: Vec::new(),
        }
    }

    /// Adds a page of `rows` rows, whose values `put` appends. Without `levels` no row is null.
    pub(crate) fn add(
        &mut self,
        rows: usize,
        levels: Option<&Levels>,
        put: impl FnOnce(&mut Vec<u8>),
    ) -> io::Result<()> {
        let start = self.bodies.len();
        if self.optional {
            put_levels(&mut self.bodies, rows, levels);
        }
        put(&mut self.bodies);
        self.rows += rows;
        self.non_null += levels.map_or(rows, |levels| levels.non_null);
        let header = header(
            self.bodies.len() - start,
            PageType::Data(rows, self.packing.encoding()),
        )?;
        self.pages.push((header, self.bodies.len()));
        Ok(())
    }

    /// Adds a page of numbers.
    pub(crate) fn add_numbers(
        &mut self,
        rows: usize,
        levels: Option<&Levels>,
        numbers: &[u64],
    ) -> io::Result<()> {
        if let (Some(first), Some(last)) = (numbers.first(), numbers.last()) {
            // Sequence numbers and times are sorted, and checking that is faster than finding the
            // minimum and maximum.
            let ends = if numbers.is_sorted() {
                &[*first, *last]
            } else {
                numbers
            };
            let so_far = self.numbers.unwrap_or((*first, *first));
            self.numbers = Some(ends.iter().fold(so_far, |(min, max), number| {
                (min.min(*number), max.max(*number))
            }));
        }
        let packing = self.packing;
        self.add(rows, levels, |out| packing.put(out, numbers))
    }

    /// Returns the dictionary. A caller that adds a word uses its index as the rows' value.
    pub(crate) fn words(&mut self) -> &mut Vec<&'static str> {
        &mut self.words
    }

    /// Returns the size of the page bodies so far, in bytes.
    pub(crate) fn bytes(&self) -> usize {
        self.bodies.len()
    }

    /// Writes all pages to `out`, which is at offset `at` of its file, and clears the column.
    pub(crate) fn write(
        &mut self,
        out: &mut impl Write,
        at: u64,
        descriptor: ColumnDescPtr,
    ) -> io::Result<ColumnChunkMetaData> {
        let mut written = 0;
        let mut put = |bytes: &[u8]| {
            written += bytes.len() as i64;
            out.write_all(bytes)
        };
        let dictionary = if self.packing == Packing::Dictionary {
            dictionary(&self.words)?
        } else {
            Vec::new()
        };
        put(&dictionary)?;
        let mut start = 0;
        for (header, end) in &self.pages {
            put(header)?;
            put(&self.bodies[start..*end])?;
            start = *end;
        }
        let at = at as i64;
        let first = dictionary.len() as i64;
        // Levels are run-length encoded; dictionary entries are plain.
        let encodings = vec![
            Encoding::RLE,
            if first > 0 {
                Encoding::PLAIN
            } else {
                self.packing.encoding()
            },
            self.packing.encoding(),
        ];
        let chunk = ColumnChunkMetaData::builder(descriptor.clone())
            .set_encodings(encodings)
            .set_num_values(self.rows as i64)
            .set_total_compressed_size(written)
            .set_total_uncompressed_size(written)
            .set_dictionary_page_offset((first > 0).then_some(at))
            .set_data_page_offset(at + first)
            .set_statistics(self.statistics(descriptor.physical_type()));
        self.clear();
        chunk.build().map_err(io::Error::other)
    }

    fn clear(&mut self) {
        self.bodies.clear();
        self.pages.clear();
        self.words.clear();
        (self.rows, self.non_null, self.numbers) = (0, 0, None);
    }

    fn statistics(&self, kind: Type) -> Statistics {
        let nulls = Some((self.rows - self.non_null) as u64);
        let (min, max) = self.numbers.unzip();
        match kind {
            Type::INT32 => ValueStatistics::new(
                min.map(|n| n as i32),
                max.map(|n| n as i32),
                None,
                nulls,
                false,
            )
            .into(),
            Type::INT64 => ValueStatistics::new(
                min.map(|n| n as i64),
                max.map(|n| n as i64),
                None,
                nulls,
                false,
            )
            .into(),
            _ => {
                let word = |word: Option<&&str>| word.map(|word| ByteArray::from(*word));
                ValueStatistics::new(
                    word(self.words.iter().min()),
                    word(self.words.iter().max()),
                    None,
                    nulls,
                    false,
                )
                .into()
            }
        }
    }
}

/// A cache from shape number to the dictionary index of that shape's word.
#[derive(Debug, Default)]
pub(crate) struct DictionaryIndices(Vec<u16>);

impl DictionaryIndices {
    /// The index for a shape without a word.
    pub(crate) const NONE: u16 = u16::MAX;
    /// Marks a shape that has not been looked up yet.
    const NEW: u16 = u16::MAX - 1;

    /// Returns the dictionary index of this shape's word, appending it to `words` if it is new.
    #[inline]
    pub(crate) fn of(
        &mut self,
        shape: u32,
        words: &mut Vec<&'static str>,
        word: impl FnOnce() -> Option<&'static str>,
    ) -> u16 {
        match self.0.get(shape as usize) {
            Some(&index) if index != Self::NEW => index,
            _ => self.add(shape as usize, words, word()),
        }
    }

    /// Once the dictionary is full, which no protocol comes near, words are stored as "(other)".
    #[cold]
    fn add(
        &mut self,
        shape: usize,
        words: &mut Vec<&'static str>,
        word: Option<&'static str>,
    ) -> u16 {
        let word = word.map(|word| {
            if words.len() < i16::MAX as usize {
                word
            } else {
                "(other)"
            }
        });
        let index = word.map(|word| {
            words
                .iter()
                .position(|known| *known == word)
                .unwrap_or_else(|| {
                    words.push(word);
                    words.len() - 1
                })
        });
        if shape >= self.0.len() {
            self.0.resize(shape + 1, Self::NEW);
        }
        self.0[shape] = index.map_or(Self::NONE, |index| index as u16);
        self.0[shape]
    }

    /// Resets the cache for the next dictionary.
    pub(crate) fn clear(&mut self) {
        self.0.clear();
    }
}

/// Encodes a dictionary page of `words`, with its header.
fn dictionary(words: &[&str]) -> io::Result<Vec<u8>> {
    let mut body = Vec::new();
    for word in words {
        put_sized(&mut body, |body| body.extend_from_slice(word.as_bytes()));
    }
    let mut page = header(body.len(), PageType::Dictionary(words.len()))?;
    page.extend_from_slice(&body);
    Ok(page)
}

/// The type of a page and its number of values.
enum PageType {
    Data(usize, Encoding),
    Dictionary(usize),
}

/// Encodes the header of a page of `length` bytes: a Parquet `PageHeader` in Thrift's compact
/// protocol, where one byte holds each field's id delta and type.
fn header(length: usize, content: PageType) -> io::Result<Vec<u8>> {
    let length = i32::try_from(length).map_err(|_| {
        io::Error::other("the contents of some records are larger than Parquet takes: 2 GiB")
    })?;
    let levels = Encoding::RLE as i64;
    let (kind, structure, content) = match content {
        PageType::Data(rows, encoding) => {
            (0, 0x2c, &[rows as i64, encoding as i64, levels, levels][..])
        }
        PageType::Dictionary(words) => (2, 0x4c, &[words as i64, Encoding::PLAIN as i64][..]),
    };
    let mut out = Vec::with_capacity(32);
    // The length appears twice: uncompressed and compressed.
    put_numbers(&mut out, &[kind, length.into(), length.into()]);
    out.push(structure);
    put_numbers(&mut out, content);
    // The ends of both structures.
    out.extend_from_slice(&[0, 0]);
    Ok(out)
}

/// Appends numbers as consecutive Thrift fields.
fn put_numbers(out: &mut Vec<u8>, numbers: &[i64]) {
    for number in numbers {
        out.push(0x15);
        put_signed(out, *number);
    }
}
