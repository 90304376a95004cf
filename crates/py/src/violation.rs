//! A violated invariant as Python gets it. The parts come beside the text, so nothing parses that.

use peerglass_core::internal::stored_text::Impossible;
use peerglass_sim::Violation;
use peerglass_sim::internal::ViolationExt;
use pyo3::prelude::*;

/// Becomes a `peerglass._outcome.Violation`.
pub(crate) struct Violated {
    pub(crate) text: String,
    brief: String,
    invariant: String,
    found: String,
}

impl Violated {
    /// Describes the violation of a Python function in a search.
    pub(crate) fn of_function(name: &str, message: &str) -> Self {
        let text = format!("the invariant `{name}` is violated: {message}");
        Self {
            brief: text.clone(),
            text,
            invariant: name.to_owned(),
            found: message.to_owned(),
        }
    }
}

impl From<Violation> for Violated {
    fn from(violation: Violation) -> Self {
        Self {
            text: violation.to_string(),
            brief: violation.brief(),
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
        class.call1((self.text, self.brief, self.invariant, self.found))
    }
}

/// Returns the start of what an invariant has `found`, without details, which are indented, and
/// without the proof that follows a consistency checker's impossible operation.
#[pyfunction]
pub(crate) fn headline(found: &str) -> String {
    let mut kept = Vec::new();
    for line in found.lines() {
        if !kept.is_empty() && line.starts_with(' ') {
            break;
        }
        kept.push(line);
        if Impossible::parse(line).is_some() {
            break;
        }
    }
    kept.join("\n")
}
