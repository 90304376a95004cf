//! [`Peer`]: the Python type of a peer handle.

use pyo3::basic::CompareOp;
use pyo3::prelude::*;
use pyo3::types::{PyBool, PyList, PyType};

/// A peer of a run. `Peer(3)` prints as `p3`, and compares and hashes like the integer 3.
#[pyclass(frozen, from_py_object, module = "peerglass")]
#[derive(Clone, Copy)]
pub(crate) struct Peer(pub(crate) u32);

impl Peer {
    /// Returns the numbers in a list that holds only peers, without a call into Python for each.
    pub(crate) fn numbers(value: &Bound<'_, PyAny>) -> Option<Vec<u32>> {
        let list = value.cast_exact::<PyList>().ok()?;
        let mut numbers = Vec::with_capacity(list.len());
        for item in list.iter() {
            numbers.push(item.cast_exact::<Self>().ok()?.get().0);
        }
        Some(numbers)
    }
}

#[pymethods]
impl Peer {
    #[new]
    fn new(number: u32) -> Self {
        Self(number)
    }

    /// The peer's number in the run.
    #[getter]
    fn number(&self) -> u32 {
        self.0
    }

    fn __index__(&self) -> u32 {
        self.0
    }

    /// Scenarios and `cx.send` name peers by number, so `cx.me == 0` has to mean the same.
    fn __richcmp__(&self, other: &Bound<'_, PyAny>, op: CompareOp) -> Py<PyAny> {
        let py = other.py();
        let number = match other.cast::<Self>() {
            Ok(peer) => Some(i128::from(peer.get().0)),
            Err(_) if other.is_instance_of::<PyBool>() => None,
            Err(_) => other.extract().ok(),
        };
        let Some(number) = number else {
            return py.NotImplemented();
        };
        let holds = op.matches(i128::from(self.0).cmp(&number));
        PyBool::new(py, holds).to_owned().into_any().unbind()
    }

    fn __hash__(&self) -> u32 {
        self.0
    }

    /// Pickles and copies a peer as its number.
    fn __reduce__(&self, py: Python<'_>) -> (Py<PyType>, (u32,)) {
        (py.get_type::<Self>().unbind(), (self.0,))
    }

    fn __repr__(&self) -> String {
        format!("p{}", self.0)
    }
}
