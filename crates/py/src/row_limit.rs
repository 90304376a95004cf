//! [`RowLimit`]: refuses a table that would exceed memory, long before it does.
//!
//! Counting the rows first would double the cost of every query. They are counted only when a table
//! has reached a sixteenth of the limit, and only up to the limit.

use std::path::PathBuf;

use peerglass_archive::{ReadError, Run};
use peerglass_lab::memory;
use peerglass_trace::Filter;
use pyo3::prelude::*;

/// Returns the available memory in bytes, if the system reports it.
#[pyfunction]
pub(crate) fn available_memory() -> Option<u64> {
    memory::available().map(|size| size.0)
}

/// The limit on a table that has a row for each record of `run` that passes `filter`.
pub(crate) struct RowLimit<'a> {
    run: &'a Run,
    filter: Option<&'a Filter>,
    /// The maximum number of rows; `None` once the table is known to fit.
    max_rows: Option<u64>,
    /// A number of rows that the table is known to reach.
    min_rows: u64,
    /// The number of records read so far.
    read: u64,
}

impl<'a> RowLimit<'a> {
    /// `min_rows` is a number of rows that the table is known to reach.
    pub(crate) fn new(
        run: &'a Run,
        filter: Option<&'a Filter>,
        min_rows: u64,
        max_rows: Option<u64>,
    ) -> Self {
        Self {
            run,
            filter,
            max_rows,
            min_rows,
            read: 0,
        }
    }

    /// Notes that more records were read for the table.
    pub(crate) fn add(&mut self, records: usize) -> Result<(), ReadError> {
        self.read += records as u64;
        match self
            .max_rows
            .take_if(|max_rows| self.min_rows > *max_rows || self.read > *max_rows / 16)
        {
            Some(max_rows) if self.min_rows > max_rows || self.exceeds(max_rows)? => {
                Err(ReadError {
                    path: PathBuf::new(),
                    why: format!(
                        "the table would have more than {max_rows} rows, too many for the \
                         available memory: select fewer with a filter, as in \
                         `run.filter(\"kind == sent && time < 10s\")`, or query the Parquet \
                         files in `run.folder` with DuckDB"
                    ),
                })
            }
            _ => Ok(()),
        }
    }

    fn exceeds(&self, max_rows: u64) -> Result<bool, ReadError> {
        if self.run.known_len().is_some_and(|all| all <= max_rows) {
            return Ok(false);
        }
        let mut rows = 0;
        for batch in self.run.scan_columns(self.filter) {
            rows += batch?.len() as u64;
            if rows > max_rows {
                break;
            }
        }
        Ok(rows > max_rows)
    }
}
