//! [`MarkedRows`]: the rows of a run, each marked as selected for export or not.

use super::ExportError;
use crate::{Filter, Row};

/// A row, and whether it is selected.
#[derive(Clone, Debug)]
pub(crate) struct MarkedRow {
    pub(crate) row: Row,
    pub(crate) kept: bool,
}

/// Rows as they are read.
pub(crate) type Rows<'a> = &'a mut dyn Iterator<Item = Result<MarkedRow, ExportError>>;

/// An iterator that marks the rows that match a filter, up to a limit, and checks their order.
pub(crate) struct MarkedRows<'a> {
    rows: &'a mut dyn Iterator<Item = Result<Row, ExportError>>,
    filter: Option<&'a Filter>,
    limit: u64,
    kept: u64,
    /// The sequence number of the previous row.
    last: Option<u64>,
    /// Whether rows that are not selected are yielded too.
    all: bool,
    /// Whether an error has ended the iteration.
    has_failed: bool,
}

impl<'a> MarkedRows<'a> {
    pub(crate) fn new(
        rows: &'a mut dyn Iterator<Item = Result<Row, ExportError>>,
        filter: Option<&'a Filter>,
        limit: Option<u64>,
        all: bool,
    ) -> Self {
        Self {
            rows,
            filter,
            limit: limit.unwrap_or(u64::MAX),
            kept: 0,
            last: None,
            all,
            has_failed: false,
        }
    }

    /// Returns the number of rows selected so far.
    pub(crate) fn kept(&self) -> u64 {
        self.kept
    }

    fn mark(&mut self, row: Row) -> Result<MarkedRow, ExportError> {
        if let Some(after) = self.last.filter(|last| *last >= row.seq) {
            return Err(ExportError::Order {
                seq: row.seq,
                after,
            });
        }
        self.last = Some(row.seq);
        let kept = self.kept < self.limit && self.filter.is_none_or(|filter| filter.matches(&row));
        self.kept += u64::from(kept);
        Ok(MarkedRow { row, kept })
    }
}

impl Iterator for MarkedRows<'_> {
    type Item = Result<MarkedRow, ExportError>;

    /// Returns the next row. The iterator ends after an error.
    fn next(&mut self) -> Option<Self::Item> {
        while !self.has_failed && (self.all || self.kept < self.limit) {
            let marked = self.rows.next()?.and_then(|row| self.mark(row));
            self.has_failed = marked.is_err();
            if self.all || marked.as_ref().map_or(true, |marked| marked.kept) {
                return Some(marked);
            }
        }
        None
    }
}
