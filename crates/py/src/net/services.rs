//! SKELETON.

use pyo3::prelude::*;

/// Adds this file's classes and functions to the module.
pub(super) fn register(_: &Bound<'_, PyModule>) -> PyResult<()> {
    Ok(())
}
