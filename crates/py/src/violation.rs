//! A violated invariant as Python gets it. The parts come beside the text, so nothing parses that.

use peerglass_sim::Violation;
use pyo3::prelude::*;

/// Becomes a `peerglass._outcome.Violation`.
pub(crate) struct Violated {
    pub(crate) text: String,
    invariant: String,
    found: String,
}

impl Violated {
    /// Describes the violation of a Python function in a search.
    pub(crate) fn of_function(name: &str, message: &str) -> Self {
        Self {
            text: format!("the invariant `{name}` is violated: {message}"),
            invariant: name.to_owned(),
            found: message.to_owned(),
        }
    }
}

impl From<Violation> for Violated {
    fn from(violation: Violation) -> Self {
        Self {
            text: violation.to_string(),
            invariant: violation.law.to_owned(),
            found: violation.found,
        }
    }
}

impl<'py> IntoPyObject<'py> for Violated {
    type Target = PyAny;
    type Output = Bound<'py, PyAny>;
    type Error = PyErr;

    fn into_pyobject(self, py: Python<'py>) -> PyResult<Self::Output> {
        let class = py.import("peerglass._outcome")?.getattr("Violation")?;
        class.call1((self.text, self.invariant, self.found))
    }
}
