//! Writes to the logger `peerglass.net`.

use pyo3::prelude::*;

use crate::call::call_back;

pub(super) fn write(py: Python<'_>, level: &str, text: &str) -> PyResult<()> {
    let logger = py
        .import("logging")?
        .call_method1("getLogger", ("peerglass.net",))?;
    logger.call_method1(level, ("%s", text)).map(drop)
}

/// Logs outside any call, where a handler's exception can only be reported as unraisable.
pub(super) fn write_in_background(level: &str, text: &str) {
    call_back(|py| {
        write(py, level, text).unwrap_or_else(|error| error.write_unraisable(py, None));
    });
}
