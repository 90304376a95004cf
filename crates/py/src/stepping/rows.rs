//! [`LiveRows`]: the changes to the replay of a simulation in progress.

use peerglass_trace::replay::{self, Selection};
use pyo3::prelude::*;

use super::Stepper;
use crate::error::raise;
use crate::thread_bound::ThreadBound;

/// A replay builder that reads each record of a simulation once.
#[pyclass(module = "peerglass._native")]
pub(crate) struct LiveRows {
    stepper: Py<Stepper>,
    rows: ThreadBound<replay::LiveRows>,
    /// The number of records that `rows` has read.
    read: usize,
}

#[pymethods]
impl LiveRows {
    #[new]
    fn new(stepper: Bound<'_, Stepper>) -> Self {
        let mut rows = replay::LiveRows::new(&stepper.borrow().header, Selection::default());
        // Discard the first output: an empty replay document that is meant for real nodes.
        rows.take();
        Self {
            stepper: stepper.unbind(),
            rows: ThreadBound::new(rows),
            read: 0,
        }
    }

    /// Returns the rows that are new or have changed since the last call, as JSON Lines.
    fn take(&mut self, py: Python<'_>) -> PyResult<String> {
        let stepper = self.stepper.borrow(py);
        let observed = stepper.observed.borrow();
        for record in &observed.history()?[self.read..] {
            self.read += 1;
            self.rows
                .add(record)
                .map_err(|why| raise("update the replay", &why))?;
        }
        Ok(String::from_utf8(self.rows.take())?)
    }
}
