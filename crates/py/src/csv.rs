//! Python's access to the engine's CSV writer.

use peerglass_record::internal::{Cell, Dialect};
use pyo3::prelude::*;
use pyo3::types::{PyFloat, PyInt};

/// Returns `rows` as CSV. Each value is written as `str` gives it, and `None` as an empty cell.
#[pyfunction]
pub(crate) fn to_csv(rows: &Bound<'_, PyAny>) -> PyResult<String> {
    let mut csv = Vec::new();
    for row in rows.try_iter()? {
        rows.py().check_signals()?;
        let values: Vec<Bound<'_, PyAny>> = row?.extract()?;
        let texts = values.iter().map(|value| value.str()?.extract());
        let texts = texts.collect::<PyResult<Vec<String>>>()?;
        let cells = values.iter().zip(&texts).map(|(value, text)| {
            if value.is_none() {
                Cell::Empty
            } else if value.is_instance_of::<PyInt>() || value.is_instance_of::<PyFloat>() {
                Cell::Number(text)
            } else {
                Cell::Text(text)
            }
        });
        Dialect::RFC_4180.put_row(&mut csv, cells);
    }
    Ok(String::from_utf8_lossy(&csv).into_owned())
}
