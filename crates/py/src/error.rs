//! The base exception of the module.

use std::error::Error;
use std::fmt::Write;

use pyo3::create_exception;
use pyo3::exceptions::PyException;
use pyo3::prelude::*;
use pyo3::types::PyString;

create_exception!(
    peerglass,
    PeerglassError,
    PyException,
    "An operation failed. The message names the object, the cause and the remedy."
);

/// Returns a message without the passwords, access lines and secret paths that it quotes.
#[pyfunction]
pub(crate) fn redact(message: Bound<'_, PyString>) -> Bound<'_, PyString> {
    // A file name may have lone surrogates, which Rust's strings cannot hold.
    let text = message.to_string_lossy().into_owned();
    match peerglass_core::internal::redact::text(&text) {
        shown if shown == text => message,
        shown => PyString::new(message.py(), &shown),
    }
}

/// Converts a library error to an exception whose message includes its chain of causes.
pub(crate) fn raise(doing: &str, why: &dyn Error) -> PyErr {
    let mut text = format!("cannot {doing}: {why}");
    let mut source = why.source();
    while let Some(cause) = source {
        let cause_text = cause.to_string();
        if !text.contains(&cause_text) {
            let _ = write!(text, ": {cause_text}");
        }
        source = cause.source();
    }
    PeerglassError::new_err(text)
}

/// Returns whether an exception stops the program, as Ctrl-C does.
pub(crate) fn is_interrupt(error: &PyErr) -> bool {
    Python::attach(|py| !error.is_instance_of::<PyException>(py))
}
