//! Ctrl-C during a computation whose error type cannot carry a Python exception.

use std::cell::Cell;
use std::time::Instant;

use pyo3::prelude::*;

use crate::simulate::SIGNAL_INTERVAL;

thread_local! {
    static CHECKED: Cell<Instant> = Cell::new(Instant::now());
    static RAISED: Cell<Option<PyErr>> = const { Cell::new(None) };
}

/// Runs Python's signal handlers at most once per `SIGNAL_INTERVAL`, and returns whether one raised
/// an exception.
pub(crate) fn is_interrupted() -> bool {
    if CHECKED.get().elapsed() < SIGNAL_INTERVAL {
        return false;
    }
    let raised = Python::try_attach(|py| py.check_signals()).and_then(Result::err);
    let has_raised = raised.is_some();
    CHECKED.set(Instant::now());
    RAISED.set(raised);
    has_raised
}

/// Fails with the exception that interrupted this thread's computation, if any.
pub(crate) fn check() -> PyResult<()> {
    RAISED.take().map_or(Ok(()), Err)
}

/// Returns the exception that interrupted this thread's computation, or else `error`.
pub(crate) fn or(error: PyErr) -> PyErr {
    RAISED.take().unwrap_or(error)
}
