//! [`Encoder`]: encodes chunks as the pages of a row group.
//!
//! Each chunk immediately becomes one page of every column, in its final encoding, while its rows
//! are still in the CPU cache.

use std::io;

use peerglass_trace::What;

use crate::chunk::{Chunk, Packed, STEP, Texts, has_bytes};
use crate::column::{Column, DictionaryIndices};
use crate::contents::Contents;
use crate::packing::{Levels, put_indices, put_sized};
use crate::schema::{self, at};
use crate::shapes::Shape;

/// A row group under construction.
#[derive(Debug)]
pub(crate) struct Encoder {
    columns: Vec<Column>,
    rows: usize,
    /// Indices of kinds, protocols and names in the group's dictionaries.
    indices: [DictionaryIndices; 3],
    contents: Contents,
    page: Page,
}

/// Scratch buffers for the values of a page.
#[derive(Debug, Default)]
struct Page {
    levels: Levels,
    numbers: Vec<u64>,
    indices: Vec<u16>,
}

impl Encoder {
    pub(crate) fn new() -> Self {
        Self {
            columns: schema::columns(),
            rows: 0,
            indices: Default::default(),
            contents: Contents::default(),
            page: Page::default(),
        }
    }

    /// Returns the number of rows in the group.
    pub(crate) fn rows(&self) -> usize {
        self.rows
    }

    /// Returns the size of the group in bytes.
    pub(crate) fn bytes(&self) -> usize {
        self.columns.iter().map(Column::bytes).sum()
    }

    /// Ends the group and returns its columns for writing. Later chunks belong to the next group.
    pub(crate) fn end(&mut self) -> &mut [Column] {
        self.rows = 0;
        self.indices.iter_mut().for_each(DictionaryIndices::clear);
        &mut self.columns
    }

    /// Adds a chunk.
    pub(crate) fn add(&mut self, chunk: &mut Chunk) -> io::Result<()> {
        let columns = &mut self.columns;
        let page = &mut self.page;
        self.rows += chunk.len();
        // Contents come first: encoding them copies a step's field `peer` to `row.other`.
        self.contents.add_shapes(&chunk.shapes);
        page.levels
            .of(&chunk.rows, |row| self.contents.has_contents(row));
        columns[at::FIELDS].add(chunk.len(), Some(&page.levels), |out| {
            self.contents.put(out, &mut chunk.rows, &chunk.values)
        })?;
        let rows = &chunk.rows[..];
        page.all(&mut columns[at::SEQ], rows, |row| row.seq)?;
        page.all(&mut columns[at::TIME], rows, |row| row.time)?;
        page.all(&mut columns[at::PEER], rows, |row| row.peer.into())?;
        page.nullable(&mut columns[at::CAUSE], rows, |row| {
            (row.cause >= 0, row.cause as u64)
        })?;
        page.nullable(&mut columns[at::OTHER], rows, |row| {
            (row.has_other, row.other.into())
        })?;
        page.nullable(&mut columns[at::BYTES], rows, |row| {
            (has_bytes(row.kind), row.bytes.min(i64::MAX as u64))
        })?;
        page.nullable(&mut columns[at::OPERATION], rows, |row| {
            (row.kind == STEP, row.operation.into())
        })?;
        let [kinds, protocols, names] = &mut self.indices;
        page.words(&mut columns[at::KIND], chunk, kinds, |shape| {
            Some(What::NAMES[shape.kind as usize])
        })?;
        page.words(&mut columns[at::PROTOCOL], chunk, protocols, |shape| {
            shape.protocol
        })?;
        page.words(&mut columns[at::NAME], chunk, names, |shape| shape.name)?;
        page.texts(&mut columns[at::WHY], rows.len(), &chunk.why)?;
        page.texts(&mut columns[at::WIRE], rows.len(), &chunk.wire)
    }
}

impl Page {
    /// Adds a page of numbers that all rows have.
    fn all(
        &mut self,
        column: &mut Column,
        rows: &[Packed],
        of: impl Fn(&Packed) -> u64,
    ) -> io::Result<()> {
        self.numbers.clear();
        self.numbers.extend(rows.iter().map(of));
        column.add_numbers(rows.len(), None, &self.numbers)
    }

    /// Adds a page of nullable numbers: `of` returns whether a row has a value, and the value.
    fn nullable(
        &mut self,
        column: &mut Column,
        rows: &[Packed],
        of: impl Fn(&Packed) -> (bool, u64),
    ) -> io::Result<()> {
        self.numbers.resize(rows.len(), 0);
        // Branchless, because nulls are unpredictable: every number is written, and a null is
        // overwritten by the next one.
        let mut non_null = 0;
        self.levels.of(rows, |row| {
            let (has, number) = of(row);
            self.numbers[non_null] = number;
            non_null += usize::from(has);
            has
        });
        column.add_numbers(rows.len(), Some(&self.levels), &self.numbers[..non_null])
    }

    /// Adds a page of dictionary words, which depend only on the shapes of the rows.
    fn words(
        &mut self,
        column: &mut Column,
        chunk: &Chunk,
        indices: &mut DictionaryIndices,
        of: impl Fn(&Shape) -> Option<&'static str>,
    ) -> io::Result<()> {
        let words = column.words();
        self.indices.clear();
        self.indices.extend(
            chunk
                .rows
                .iter()
                .map(|row| indices.of(row.shape, words, || of(&chunk.shapes[row.shape as usize]))),
        );
        let has_nulls = self.indices.contains(&DictionaryIndices::NONE);
        if has_nulls {
            self.levels
                .of(&self.indices, |index| *index != DictionaryIndices::NONE);
            self.indices
                .retain(|index| *index != DictionaryIndices::NONE);
        }
        column.add(chunk.len(), has_nulls.then_some(&self.levels), |out| {
            put_indices(out, &self.indices)
        })
    }

    /// Adds a page of texts or bytes that few rows have.
    fn texts(&mut self, column: &mut Column, rows: usize, texts: &Texts) -> io::Result<()> {
        self.levels.bits.clear();
        self.levels.bits.resize(rows.div_ceil(8), 0);
        self.levels.non_null = texts.len();
        texts
            .iter()
            .for_each(|(row, _)| self.levels.bits[row / 8] |= 1 << (row % 8));
        column.add(rows, Some(&self.levels), |out| {
            for (_, text) in texts.iter() {
                put_sized(out, |out| out.extend_from_slice(text));
            }
        })
    }
}
