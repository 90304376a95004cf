//! Any Python value as one short line of text, for records.
//!
//! `repr` will not do: it may hold a memory address, lists sets in an order that differs between
//! processes, takes time in proportion to the value, and runs the user's code. Here each value has
//! a *budget* of parts that it may visit, which it shares equally among its own parts. The result
//! is therefore independent of the order of the visit, and cycles end. The parts that would lie
//! beyond the end of the line are not visited at all.

use peerglass_core::Value;
use pyo3::intern;
use pyo3::prelude::*;
use pyo3::pybacked::PyBackedStr;
use pyo3::sync::PyOnceLock;
use pyo3::types::{
    PyBool, PyBytes, PyDict, PyFloat, PyFrozenSet, PyInt, PyList, PySet, PyString, PyTuple, PyType,
};

use crate::data::Data;
use crate::peer::Peer;

/// Maximum characters of a text.
const MAX_CHARS: usize = 200;
/// Maximum bytes of a [`Label`].
const MAX_LABEL_LEN: usize = 26;
/// Maximum items that are shown of a container.
const MAX_ITEMS: usize = 16;
/// Maximum items of a container that is read in full.
const MAX_SCANNED: usize = 4 * MAX_ITEMS;
/// Maximum parts that are visited for one text.
const BUDGET: usize = 512;
/// Classes of the standard library whose `repr` depends only on their value.
const NUMERIC: [&str; 4] = ["complex", "range", "Fraction", "Decimal"];

type Object<'py> = Bound<'py, PyAny>;

/// Returns `value` as bounded text that is the same in every process.
pub(crate) fn as_text(value: &Bound<'_, PyAny>) -> String {
    let text = match value.cast::<PyString>() {
        Ok(text) => start_of(text),
        Err(_) => render(value, BUDGET),
    };
    match text.char_indices().nth(MAX_CHARS) {
        Some((end, _)) => format!("{}…", &text[..end]),
        None => text,
    }
}

/// [`as_text`] for Python. Most values are short strings, which need no copy and keep their hash.
#[pyfunction(name = "as_text")]
pub(crate) fn as_python_text<'py>(value: &Object<'py>) -> Bound<'py, PyString> {
    match value.cast_exact::<PyString>() {
        Ok(text) if text.to_str().is_ok_and(|text| text.len() <= MAX_CHARS) => text.clone(),
        _ => PyString::new(value.py(), &as_text(value)),
    }
}

/// Returns the names in the `__slots__` of a class and its bases.
pub(crate) fn slots_of(class: &Bound<'_, PyType>) -> Vec<Py<PyAny>> {
    let py = class.py();
    let mut names = Vec::new();
    let slots = intern!(py, "__slots__");
    for class in class.mro().iter().rev() {
        // A failing `getattr` builds an exception, which takes as long as a short handler.
        let own = class.getattr(intern!(py, "__dict__"));
        if own.and_then(|own| own.contains(slots)).unwrap_or(false) {
            let slots = class.getattr(slots).and_then(|slots| slots.try_iter());
            names.extend(slots.into_iter().flatten().flatten().map(Bound::unbind));
        }
    }
    names
}

/// Returns the public attributes of an object whose class has `slots`, in the order of their first
/// assignment.
pub(crate) fn attributes_of<'py>(
    object: &Object<'py>,
    slots: &[Py<PyAny>],
) -> impl Iterator<Item = (PyBackedStr, Object<'py>)> {
    static GET: PyOnceLock<Py<PyAny>> = PyOnceLock::new();
    let py = object.py();
    // Bypasses a `__getattr__` of the user's.
    let base = || py.get_type::<PyAny>().getattr("__getattribute__");
    let get = |name: &Object<'py>| {
        let get = GET.get_or_try_init(py, || base().map(Bound::unbind))?;
        get.bind(py).call1((object, name))
    };
    let own = get(intern!(py, "__dict__").as_any()).ok();
    let own = own.and_then(|own| own.cast_into::<PyDict>().ok());
    let mut all = own.map_or_else(Vec::new, Vec::from_iter);
    for name in slots.iter().map(|name| name.bind(py)) {
        if !all.iter().any(|(known, _)| known.is(name)) {
            all.extend(get(name).map(|value| (name.clone(), value)));
        }
    }
    all.into_iter()
        .filter_map(|(name, value)| Some((name.extract::<PyBackedStr>().ok()?, value)))
        .filter(|(name, _)| !name.starts_with('_'))
}

/// The objects that determine the text of a value. Comparing their identities is much faster than
/// writing the text again.
pub(crate) struct Snapshot {
    class: Py<PyType>,
    parts: Vec<Py<PyAny>>,
}

impl Snapshot {
    /// Returns `None` unless `value` is immutable, or a small container of immutable values.
    pub(crate) fn of(value: &Object<'_>) -> Option<Self> {
        let class = value.get_type().unbind();
        let mut parts = Vec::new();
        let is_fixed = all_parts(value, |part| {
            parts.push(part.clone().unbind());
            is_immutable(part)
        });
        is_fixed.then_some(Self { class, parts })
    }

    /// Returns whether `value` consists of the same objects, and so has the same text.
    pub(crate) fn matches(&self, value: &Object<'_>) -> bool {
        let mut parts = self.parts.iter();
        value.get_type().is(&self.class)
            && all_parts(value, |part| parts.next().is_some_and(|old| old.is(part)))
            && parts.next().is_none()
    }
}

/// Tests the contents of a list, set or dict, or else `value` itself. A large container fails.
fn all_parts(value: &Object<'_>, mut test: impl FnMut(&Object<'_>) -> bool) -> bool {
    if let Ok(list) = value.cast_exact::<PyList>() {
        list.len() <= MAX_SCANNED && list.iter().all(|item| test(&item))
    } else if let Ok(set) = value.cast_exact::<PySet>() {
        set.len() <= MAX_SCANNED && set.iter().all(|item| test(&item))
    } else if let Ok(dict) = value.cast_exact::<PyDict>() {
        dict.len() <= MAX_SCANNED && dict.iter().all(|(key, item)| test(&key) && test(&item))
    } else {
        test(value)
    }
}

/// A short text that is `Copy`, as timers must be.
#[derive(Clone, Copy)]
pub(crate) struct Label {
    bytes: [u8; MAX_LABEL_LEN],
    len: u8,
}

impl Label {
    /// Returns the text of `value`, if it fits.
    pub(crate) fn of(value: &Bound<'_, PyAny>) -> Option<Self> {
        let text = as_text(value);
        let mut bytes = [0; MAX_LABEL_LEN];
        bytes
            .get_mut(..text.len())?
            .copy_from_slice(text.as_bytes());
        let len = text.len() as u8;
        Some(Self { bytes, len })
    }

    pub(crate) fn as_str(&self) -> &str {
        str::from_utf8(&self.bytes[..self.len.into()]).unwrap_or_default()
    }
}

/// Returns whether the text of `value` can never change. May be false for a large or deep value.
pub(crate) fn is_immutable(value: &Bound<'_, PyAny>) -> bool {
    is_immutable_within(value, BUDGET)
}

fn is_immutable_within(value: &Object<'_>, budget: usize) -> bool {
    if let Ok(tuple) = value.cast::<PyTuple>() {
        let each = split_budget(budget, tuple.len());
        each.is_some_and(|each| tuple.iter().all(|item| is_immutable_within(&item, each)))
    } else if let Ok(set) = value.cast::<PyFrozenSet>() {
        let each = split_budget(budget, set.len());
        each.is_some_and(|each| set.iter().all(|item| is_immutable_within(&item, each)))
    } else {
        value.is_none()
            || value.is_instance_of::<PyBool>()
            || value.is_exact_instance_of::<PyInt>()
            || value.is_instance_of::<PyString>()
            || value.is_instance_of::<PyFloat>()
            || value.is_instance_of::<PyBytes>()
            || value.is_instance_of::<Peer>()
            || is_enum_member(value)
    }
}

pub(crate) fn is_enum_member(value: &Bound<'_, PyAny>) -> bool {
    static ENUM: PyOnceLock<Py<PyType>> = PyOnceLock::new();
    let base = ENUM.import(value.py(), "enum", "Enum");
    base.and_then(|base| value.get_type().is_subclass(base.as_any()))
        .unwrap_or(false)
}

/// Returns `value` as a field of a record: numbers, peers, text and flat collections of them keep
/// their type, and anything else becomes text.
pub(crate) fn as_value(value: &Bound<'_, PyAny>) -> Value {
    // Each step of a lookup has its shortlist.
    if let Some(numbers) = Peer::numbers(value) {
        let peers = numbers.into_iter().map(peerglass_core::Peer);
        return Value::List(peers.map(Value::Peer).collect());
    }
    flat(value).map_or_else(|| Value::Text(as_text(value)), |data| data.to_value())
}

/// Returns a plain Python value with the same [`as_value`], which can cross to another process.
#[pyfunction]
pub(crate) fn as_field<'py>(value: &Bound<'py, PyAny>) -> PyResult<Bound<'py, PyAny>> {
    let data = flat(value).unwrap_or_else(|| Data::Text(as_text(value)));
    data.to_python(value.py())
}

fn flat(value: &Object<'_>) -> Option<Data> {
    let is_plain = |data: &Data| {
        matches!(
            data,
            Data::Bool(_) | Data::Int(_) | Data::Real(_) | Data::Text(_) | Data::Peer(_)
        )
    };
    let is_flat = |data: &Data| match data {
        Data::List(items) | Data::Tuple(items) | Data::Set(items) | Data::FrozenSet(items) => {
            items.iter().all(is_plain)
        }
        other => is_plain(other),
    };
    Data::of(value, "").ok().filter(is_flat)
}

fn render(value: &Object<'_>, budget: usize) -> String {
    let text = match scalar(value) {
        Some(text) => Ok(text),
        None => compound(value, budget),
    };
    text.unwrap_or_else(|_| "…".to_owned())
}

fn scalar(value: &Object<'_>) -> Option<String> {
    let repr = |value: &Object<'_>| value.repr().ok().map(|text| start_of(&text));
    if let Ok(peer) = value.cast::<Peer>() {
        Some(format!("p{}", peer.get().0))
    } else if value.is_exact_instance_of::<PyInt>() {
        let small = value.extract::<i64>().ok();
        small
            .map(|number| number.to_string())
            .or_else(|| repr(value))
    } else if value.is_none() || value.is_instance_of::<PyBool>() {
        repr(value)
    } else if let Ok(text) = value.cast::<PyString>() {
        Some(format!("'{}'", start_of(text)))
    } else if let Ok(real) = value.cast::<PyFloat>() {
        Some(format!("{:?}", real.value()))
    } else if let Ok(bytes) = value.cast::<PyBytes>() {
        let bytes = bytes.as_bytes();
        repr(PyBytes::new(value.py(), &bytes[..bytes.len().min(MAX_CHARS)]).as_any())
    } else {
        None
    }
}

/// Returns one character more than is shown, so that [`as_text`] marks the cut.
fn start_of(text: &Bound<'_, PyString>) -> String {
    let text = text.to_string_lossy();
    match text.len() <= MAX_CHARS {
        true => text.into_owned(),
        false => text.chars().take(MAX_CHARS + 1).collect(),
    }
}

fn compound(value: &Object<'_>, budget: usize) -> PyResult<String> {
    static DEQUE: PyOnceLock<Py<PyType>> = PyOnceLock::new();
    let deque = DEQUE.import(value.py(), "collections", "deque")?;
    Ok(if let Ok(list) = value.cast::<PyList>() {
        format!("[{}]", sequence(list.len(), |i| list.get_item(i), budget))
    } else if let Ok(tuple) = value.cast::<PyTuple>() {
        let items = sequence(tuple.len(), |i| tuple.get_item(i), budget);
        match value.is_exact_instance_of::<PyTuple>() {
            true => format!("({items})"),
            false => format!("{}({items})", value.get_type().name()?),
        }
    } else if let Ok(dict) = value.cast::<PyDict>() {
        // Sorted too, because a dict is often filled from a set.
        let entries = dict.iter().map(|(key, value)| (key, Some(value)));
        sorted(dict.len(), entries, budget)
    } else if let Ok(set) = value.cast::<PySet>() {
        sorted(set.len(), set.iter().map(|item| (item, None)), budget)
    } else if let Ok(set) = value.cast::<PyFrozenSet>() {
        sorted(set.len(), set.iter().map(|item| (item, None)), budget)
    } else if value.get_type().is(deque) {
        let items = sequence(value.len()?, |i| value.get_item(i), budget);
        format!("[{items}]")
    } else {
        instance(value, budget)?
    })
}

/// Returns the budget of each of `count` parts, unless it is zero.
fn split_budget(budget: usize, count: usize) -> Option<usize> {
    Some(budget / count.max(2)).filter(|each| *each > 0)
}

/// Shows the end of a sequence, which is where a log changes.
fn sequence<'py>(
    len: usize,
    item: impl Fn(usize) -> PyResult<Object<'py>>,
    budget: usize,
) -> String {
    let each = split_budget(budget, len.min(MAX_ITEMS));
    let first = each.map_or(len, |_| len.saturating_sub(MAX_ITEMS));
    let more = (first > 0).then(|| format!("… {first} more"));
    let items = (first..len).map_while(|index| item(index).ok());
    let shown = items.map(|item| render(&item, each.unwrap_or_default()));
    joined(more.into_iter().chain(shown))
}

/// Joins `parts`, and takes no more of them once the text will be cut anyway.
fn joined(parts: impl Iterator<Item = String>) -> String {
    let mut text = String::new();
    let mut characters = 0;
    for part in parts {
        if characters > 0 {
            text.push_str(", ");
            characters += 2;
        }
        text.push_str(&part);
        characters += part.chars().count();
        if characters > MAX_CHARS {
            break;
        }
    }
    text
}

/// Shows the members of a set, or the entries of a dict.
fn sorted<'py>(
    len: usize,
    entries: impl Iterator<Item = (Object<'py>, Option<Object<'py>>)>,
    budget: usize,
) -> String {
    let Some(each) = split_budget(budget, len).filter(|_| len <= MAX_SCANNED) else {
        return match len {
            0 => "{}".to_owned(),
            _ => format!("{{… {len} more}}"),
        };
    };
    let keyed = entries.map(|(key, value)| (render(&key, each), value));
    let mut keyed: Vec<_> = keyed.collect();
    // Shorter first, so that p2 comes before p10; words are in alphabetical order.
    let rank = |key: &str| if key.starts_with('\'') { 0 } else { key.len() };
    keyed.sort_unstable_by(|(one, _), (other, _)| (rank(one), one).cmp(&(rank(other), other)));
    let entry = |(key, value): &(String, Option<Object<'py>>)| match value {
        Some(value) => format!("{key}: {}", render(value, each)),
        None => key.clone(),
    };
    // Different keys can have the same text, so sort those entries to keep the output
    // deterministic.
    let shown = keyed
        .chunk_by(|one, other| one.0 == other.0)
        .flat_map(|equal| {
            let mut texts: Vec<_> = equal.iter().map(entry).collect();
            texts.sort_unstable();
            texts
        });
    let more = (len > MAX_ITEMS).then(|| format!("… {} more", len - MAX_ITEMS));
    format!("{{{}}}", joined(shown.take(MAX_ITEMS).chain(more)))
}

/// Shows an object by its class and attributes. Those of the standard library (locks, loggers,
/// threads) hold identifiers of the process, so only their class is shown.
fn instance(value: &Object<'_>, budget: usize) -> PyResult<String> {
    static STANDARD: PyOnceLock<Py<PyAny>> = PyOnceLock::new();
    let py = value.py();
    let class = value.get_type();
    if let Ok(class) = value.cast::<PyType>() {
        return Ok(class.name()?.to_string());
    }
    if is_enum_member(value) {
        return Ok(as_text(&value.getattr(intern!(py, "_name_"))?));
    }
    let name = class.name()?.to_string();
    let module = class.module()?.to_string();
    let package = module.split('.').next().unwrap_or_default();
    if STANDARD
        .import(py, "sys", "stdlib_module_names")?
        .contains(package)?
    {
        return Ok(match NUMERIC.contains(&name.as_str()) {
            true => start_of(&value.repr()?),
            false => format!("<{name}>"),
        });
    }
    if let Ok(number) = value.extract::<i64>() {
        // NumPy's integers.
        return Ok(number.to_string());
    }
    let attributes: Vec<_> = attributes_of(value, &slots_of(&class)).collect();
    let Some(each) = split_budget(budget, attributes.len()) else {
        return Ok(format!("{name}(…)"));
    };
    let shown = attributes.iter().take(MAX_ITEMS);
    let parts = shown.map(|(name, value)| format!("{name}={}", render(value, each)));
    Ok(format!("{name}({})", joined(parts)))
}
