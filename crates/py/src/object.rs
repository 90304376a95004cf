//! Objects of any class in a peer's state. The checker stores states as Rust data, compares them
//! and rebuilds them.
//!
//! An object is decomposed as `pickle` does it: into a constructor, its arguments, attributes and
//! items. A `defaultdict`, a `deque`, an `Enum` or a user's dataclass thus works as well as a list.

use std::cell::RefCell;
use std::collections::HashMap;
use std::sync::Arc;

use pyo3::exceptions::PyTypeError;
use pyo3::intern;
use pyo3::prelude::*;
use pyo3::types::{PyDict, PyTuple, PyType};

use crate::data::Data;

/// A class or a function, which is referenced and never copied.
#[derive(Debug)]
pub(crate) struct Named {
    pub(crate) name: String,
    object: Py<PyAny>,
}

/// The objects visited so far in a state. A mutable object must not be referenced twice, because
/// each reference would get its own copy.
#[derive(Debug, Default)]
pub(crate) struct Visited(RefCell<HashMap<usize, Py<PyAny>>>);

impl Visited {
    /// Notes `value`, and returns whether this is its first visit.
    pub(crate) fn is_new(&self, value: &Bound<'_, PyAny>) -> bool {
        let visited = value.clone().unbind();
        let before = self.0.borrow_mut().insert(value.as_ptr() as usize, visited);
        before.is_none()
    }
}

/// Returns `value` with its qualified name, if it is a class or function without mutable state.
pub(crate) fn named(value: &Bound<'_, PyAny>) -> Option<PyResult<Arc<Named>>> {
    let py = value.py();
    let is_named = value.is_instance_of::<PyType>() || value.is_callable();
    let name: String = value
        .getattr(intern!(py, "__qualname__"))
        .and_then(|name| name.extract())
        .ok()
        .filter(|_| is_named)?;
    let module = value.getattr(intern!(py, "__module__"));
    let module: String = module.and_then(|name| name.extract()).unwrap_or_default();
    let name = variant(value)?.map(|variant| format!("{module}.{name}{variant}"));
    let object = value.clone().unbind();
    Some(name.map(|name| Arc::new(Named { name, object })))
}

/// Returns what tells functions of one name apart, such as two lambdas: their code and the values
/// that they captured. Returns `None` for one that captured something mutable, or is bound to it.
fn variant(function: &Bound<'_, PyAny>) -> Option<PyResult<String>> {
    let part = |name: &str| function.getattr(name).ok().filter(|part| !part.is_none());
    let mut captured: Vec<_> = part("__self__").into_iter().collect();
    let Some(code) = part("__code__").filter(|_| !function.is_instance_of::<PyType>()) else {
        return constants(&captured);
    };
    let items = |name| part(name).and_then(|all| all.extract::<Vec<Bound<'_, PyAny>>>().ok());
    for cell in items("__closure__").unwrap_or_default() {
        captured.push(cell.getattr("cell_contents").ok()?);
    }
    captured.extend(items("__defaults__").unwrap_or_default());
    Some(constants(&captured)?.and_then(|constants| Ok(code_text(&code)? + constants.as_str())))
}

/// Returns the text of a code object. A search derives RNG seeds from it, so its form is fixed.
fn code_text(code: &Bound<'_, PyAny>) -> PyResult<String> {
    let mut parts = Vec::new();
    for name in ["co_firstlineno", "co_code", "co_names", "co_consts"] {
        parts.push(match code.getattr(name) {
            Ok(part) => format!("Some({})", repr(&part)?),
            Err(_) => "None".to_owned(),
        });
    }
    Ok(format!("[{}]", parts.join(", ")))
}

/// Python's `repr` runs signal handlers, and `{:?}` would discard the exception of Ctrl-C.
fn repr(value: &Bound<'_, PyAny>) -> PyResult<String> {
    Ok(value.repr()?.to_string_lossy().into_owned())
}

/// Returns the text of values that no handler can change, or `None` if it can change one.
fn constants(values: &[Bound<'_, PyAny>]) -> Option<PyResult<String>> {
    let text = |value: &Bound<'_, PyAny>| {
        let is_function = value.get_type().name().is_ok_and(|name| name == "function");
        let is_code =
            is_function || value.is_instance_of::<PyType>() || value.is_instance_of::<PyModule>();
        let is_constant = is_code || Data::of(value, "").is_ok_and(|data| data.is_immutable());
        is_constant.then(|| repr(value).map(|text| format!(" {text}")))
    };
    values.iter().map(text).collect()
}

/// Returns the parts of an object: its constructor, arguments, attributes, items and entries. Some
/// may be `None`.
pub(crate) fn parts<'py>(value: &Bound<'py, PyAny>) -> PyResult<Vec<Bound<'py, PyAny>>> {
    let py = value.py();
    if value.is_callable() && value.hasattr(intern!(py, "__self__"))? {
        let why = "a method holds the object that it is bound to, so store its name";
        return Err(PyTypeError::new_err(why));
    }
    let taken = value.call_method1(intern!(py, "__reduce_ex__"), (4,))?;
    let taken = taken.cast_into::<PyTuple>()?;
    let mut parts: Vec<Bound<'py, PyAny>> = taken.iter().take(5).collect();
    for part in parts.iter_mut().skip(3).filter(|part| !part.is_none()) {
        let all: Vec<Bound<'py, PyAny>> = part.try_iter()?.collect::<PyResult<_>>()?;
        *part = PyTuple::new(py, all)?.into_any();
    }
    parts.resize(5, py.None().into_bound(py));
    Ok(parts)
}

/// Rebuilds an object from its parts.
pub(crate) fn rebuild<'py>(
    py: Python<'py>,
    parts: &[Data],
    reverses_sets: bool,
) -> PyResult<Bound<'py, PyAny>> {
    let part = |at: usize| (parts.get(at).unwrap_or(&Data::None)).build(py, reverses_sets);
    let arguments = part(1)?.cast_into::<PyTuple>()?;
    let object = part(0)?.call1(arguments)?;
    let state = part(2)?;
    if let Ok(set) = object.getattr(intern!(py, "__setstate__")) {
        if !state.is_none() {
            set.call1((state,))?;
        }
    } else if let Ok(state) = state.cast::<PyTuple>() {
        // A class with `__slots__` has a pair: the ordinary attributes and the slots.
        for attributes in state.iter().filter(|attributes| !attributes.is_none()) {
            set_all(&object, &attributes)?;
        }
    } else if !state.is_none() {
        set_all(&object, &state)?;
    }
    let items = part(3)?;
    if !items.is_none() {
        object.call_method1(intern!(py, "extend"), (items,))?;
    }
    let entries = part(4)?;
    if !entries.is_none() {
        for entry in entries.try_iter()? {
            let (key, value): (Bound<'py, PyAny>, Bound<'py, PyAny>) = entry?.extract()?;
            object.set_item(key, value)?;
        }
    }
    Ok(object)
}

fn set_all(object: &Bound<'_, PyAny>, attributes: &Bound<'_, PyAny>) -> PyResult<()> {
    static SET: pyo3::sync::PyOnceLock<Py<PyAny>> = pyo3::sync::PyOnceLock::new();
    let py = object.py();
    // Unlike `setattr`, this also works on a frozen dataclass.
    let set = SET.get_or_try_init(py, || {
        py.import("builtins")?
            .getattr("object")?
            .getattr("__setattr__")
            .map(Bound::unbind)
    })?;
    for (name, value) in attributes.cast::<PyDict>()? {
        set.call1(py, (object, name, value))?;
    }
    Ok(())
}

impl Named {
    /// Returns what Python's `id` does.
    pub(crate) fn id(&self) -> usize {
        self.object.as_ptr().addr()
    }

    pub(crate) fn to_python<'py>(&self, py: Python<'py>) -> Bound<'py, PyAny> {
        self.object.bind(py).clone()
    }
}
