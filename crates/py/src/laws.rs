//! Laws that are functions in Python: they look at all peers, and raise an `AssertionError` when
//! something is wrong.

use peerglass_lab::subject::Heard;
use peerglass_sim::laws::{Breach, Law, Verdict, View};
use pyo3::prelude::*;
use pyo3::sync::PyOnceLock;
use pyo3::types::{PyBool, PyList, PyTuple};

use crate::class::Class;
use crate::data::Data;
use crate::peer::Peer;
use crate::protocol::Student;

/// The functions that a person gave as laws.
pub(crate) struct Functions;

impl Law<Student, Heard<Student>> for Functions {
    fn name(&self) -> &'static str {
        "python"
    }

    fn says(&self) -> &'static str {
        "every function given as a law holds"
    }

    fn on_look(&mut self, view: &View<'_, Student, Heard<Student>>) -> Verdict {
        let class = view.config();
        if class.has_raised() {
            return Ok(());
        }
        let broken = Python::attach(|py| {
            let peers = view.peers().map(|(peer, student)| {
                let state = student.object().map(|object| copy(class, object.bind(py)));
                let told = view.host(peer).map_or(&[][..], Heard::events);
                let told = told.iter().map(|(_, told)| told.to_python(py));
                seen(
                    py,
                    peer.0,
                    state,
                    view.alive(peer),
                    told.collect::<PyResult<_>>()?,
                )
            });
            let peers = peers.collect::<PyResult<Vec<_>>>()?;
            judge(py, &class.laws, peers)
        });
        match broken {
            Ok(None) => Ok(()),
            Ok(Some((law, says))) => Err(Breach::new(format!("`{law}` holds"), says)),
            Err(error) => {
                class.raise(error, || "in a law".to_owned());
                Ok(())
            }
        }
    }
}

/// A peer's object for laws to look at: what they do to it (`log.sort()`) must not reach the run.
/// One that cannot be copied, because it holds a lock or a file, is shown as it is.
fn copy(class: &Class, object: &Bound<'_, PyAny>) -> Py<PyAny> {
    let attributes = object.getattr("__dict__");
    let state = attributes.and_then(|attributes| Data::of_state(&attributes, "the state"));
    let copy = state.and_then(|state| class.object(object.py(), Some(&state)));
    copy.unwrap_or_else(|_| object.clone()).unbind()
}

/// A peer as laws in Python see it.
pub(crate) fn seen<'py>(
    py: Python<'py>,
    peer: u32,
    state: Option<Py<PyAny>>,
    up: bool,
    told: Vec<Bound<'py, PyAny>>,
) -> PyResult<Bound<'py, PyAny>> {
    static SEEN: PyOnceLock<Py<PyAny>> = PyOnceLock::new();
    SEEN.import(py, "peerglass.protocol", "SeenPeer")?.call1((
        Peer(peer),
        state,
        up,
        PyList::new(py, told)?,
    ))
}

/// Asks each law; the first that is broken, and what it says.
pub(crate) fn judge(
    py: Python<'_>,
    laws: &[Py<PyAny>],
    peers: Vec<Bound<'_, PyAny>>,
) -> PyResult<Option<(String, String)>> {
    if laws.is_empty() {
        return Ok(None);
    }
    static WORLD: PyOnceLock<Py<PyAny>> = PyOnceLock::new();
    let world = WORLD
        .import(py, "peerglass.protocol", "World")?
        .call1((PyTuple::new(py, peers)?,))?;
    for law in laws {
        let error = match law.bind(py).call1((&world,)) {
            // Who writes `return` for `assert` means the same.
            Ok(answer)
                if answer
                    .cast::<PyBool>()
                    .is_ok_and(|is_held| !is_held.is_true()) =>
            {
                let name = law.bind(py).getattr("__name__")?.extract()?;
                return Ok(Some((name, "it returned False".to_owned())));
            }
            Ok(_) => continue,
            Err(error) => error,
        };
        if !error.is_instance_of::<pyo3::exceptions::PyAssertionError>(py) {
            return Err(error);
        }
        let name = law.bind(py).getattr("__name__")?.extract()?;
        let says = error.value(py).str()?.extract::<String>()?;
        let says = if says.is_empty() {
            "an assertion failed".to_owned()
        } else {
            says
        };
        return Ok(Some((name, says)));
    }
    Ok(None)
}
