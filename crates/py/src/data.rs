//! [`Data`]: a Python value as plain Rust data.
//!
//! It is used to send messages, to compare states and to persist attributes across crashes. A round
//! trip preserves a value's type and contents. The members of a set are sorted, so that the
//! representation does not depend on Python's hash seed.

pub(crate) mod mirror;
mod wire;

use std::cmp::Ordering;
use std::collections::HashSet;
use std::hash::{Hash, Hasher};
use std::sync::{Arc, LazyLock, Mutex};

use peerglass_core::Value;
use pyo3::exceptions::PyException;
use pyo3::intern;
use pyo3::prelude::*;
use pyo3::sync::PyOnceLock;
use pyo3::types::{
    PyBool, PyBytes, PyDict, PyFloat, PyFrozenSet, PyInt, PyList, PySet, PyString, PyTuple,
};

use crate::error::PeerglassError;
use crate::message::{Shape, Style};
use crate::object::{self, Named, Visited};
use crate::peer::Peer;

/// The maximum nesting depth. It also rejects a list that contains itself.
const DEPTH: usize = 64;

/// The remedy in the error for a value that cannot be serialized.
const SENDABLE: &str = "use numbers, text, bytes, peers, lists, tuples, sets, dicts, enums, \
                        dataclasses, named tuples and messages";

/// A Python value.
#[derive(Clone, Debug)]
pub(crate) enum Data {
    None,
    Bool(bool),
    Int(i64),
    /// An integer beyond 64 bits: whether it is negative, and its big-endian magnitude.
    Big(bool, Vec<u8>),
    Real(f64),
    Text(String),
    Bytes(Vec<u8>),
    Peer(u32),
    List(Vec<Data>),
    Tuple(Vec<Data>),
    Set(Vec<Data>),
    FrozenSet(Vec<Data>),
    Map(Vec<(Data, Data)>),
    /// An instance of a message class, enum, dataclass, named tuple or container, and its parts.
    Message(Arc<Shape>, Vec<Data>),
    /// A class or a function. This variant and the next occur only in copies of a peer's state.
    Named(Arc<Named>),
    /// An object of another class, in parts.
    Object(Vec<Data>),
}

/// The context of a conversion to `Data`.
struct Conversion<'a> {
    /// A description of the value, for errors.
    what: &'a str,
    /// The objects visited so far, if the value is a peer's state, which may hold any object.
    state: Option<Visited>,
}

impl Conversion<'_> {
    /// Refuses a mutable object that a state holds twice.
    fn check_unaliased(&self, value: &Bound<'_, PyAny>) -> PyResult<()> {
        match &self.state {
            Some(visited) if !visited.is_new(value) => Err(refused(
                value,
                self.what,
                "it is referenced from two places, and copying would split it: store a copy in one",
            )),
            _ => Ok(()),
        }
    }
}

impl Data {
    /// Converts `value`; `what` names it in errors and warnings. An empty name suppresses warnings,
    /// for callers that only inspect the result.
    pub(crate) fn of(value: &Bound<'_, PyAny>, what: &str) -> PyResult<Self> {
        Self::within(value, &Conversion { what, state: None }, DEPTH)
    }

    /// Converts a peer's state. It never leaves the peer, so it may hold objects of any class.
    pub(crate) fn of_state(value: &Bound<'_, PyAny>, what: &str) -> PyResult<Self> {
        let state = Some(Visited::default());
        Self::within(value, &Conversion { what, state }, DEPTH)
    }

    /// Converts `value`, and fails if it is nested more than `depth` levels deep.
    fn within(
        value: &Bound<'_, PyAny>,
        conversion: &Conversion<'_>,
        depth: usize,
    ) -> PyResult<Self> {
        let Some(depth) = depth.checked_sub(1) else {
            return Err(refused(value, conversion.what, "it is nested too deeply"));
        };
        // The most frequent types come first.
        Ok(if value.is_exact_instance_of::<PyInt>() {
            value.extract().map(Data::Int).or_else(|_| big(value))?
        } else if let Ok(tuple) = value.cast_exact::<PyTuple>() {
            // A Python iterator would cost more than the items of a short tuple.
            let mut items = Vec::with_capacity(tuple.len());
            for item in tuple.iter_borrowed() {
                items.push(Self::within(&item, conversion, depth)?);
            }
            Data::Tuple(items)
        } else if value.is_none() {
            Data::None
        } else if let Ok(value) = value.cast::<PyBool>() {
            Data::Bool(value.is_true())
        } else if let Ok(text) = value.cast_exact::<PyString>() {
            Data::Text(text.to_str()?.to_owned())
        } else if let Ok(peer) = value.cast::<Peer>() {
            Data::Peer(peer.get().0)
        } else if let Ok(real) = value.cast_exact::<PyFloat>() {
            Data::Real(real.value())
        } else if value.is_exact_instance_of::<PyList>() {
            conversion.check_unaliased(value)?;
            Data::List(Self::each(value, conversion, depth)?)
        } else if let Ok(values) = value.cast_exact::<PyDict>() {
            conversion.check_unaliased(value)?;
            Self::of_dict(values, conversion, depth)?
        } else if value.is_exact_instance_of::<PySet>() || is_reversed_set(value)? {
            conversion.check_unaliased(value)?;
            Data::Set(Self::sorted(value, conversion, depth)?)
        } else if value.is_exact_instance_of::<PyFrozenSet>() {
            Data::FrozenSet(Self::sorted(value, conversion, depth)?)
        } else if let Ok(bytes) = value.cast_exact::<PyBytes>() {
            Data::Bytes(bytes.as_bytes().to_vec())
        } else {
            Self::of_instance(value, conversion, depth)?
        })
    }

    fn each(
        values: &Bound<'_, PyAny>,
        conversion: &Conversion<'_>,
        depth: usize,
    ) -> PyResult<Vec<Self>> {
        let values = values.try_iter()?;
        values
            .map(|value| Self::within(&value?, conversion, depth))
            .collect()
    }

    fn sorted(
        values: &Bound<'_, PyAny>,
        conversion: &Conversion<'_>,
        depth: usize,
    ) -> PyResult<Vec<Self>> {
        let mut values = Self::each(values, conversion, depth)?;
        values.sort_unstable();
        Ok(values)
    }

    /// Converts a dict. Entries keep their order, which handlers can observe.
    fn of_dict(
        values: &Bound<'_, PyDict>,
        conversion: &Conversion<'_>,
        depth: usize,
    ) -> PyResult<Self> {
        let mut entries = Vec::with_capacity(values.len());
        for (key, value) in values.iter() {
            entries.push((
                Self::within(&key, conversion, depth)?,
                Self::within(&value, conversion, depth)?,
            ));
        }
        Ok(Data::Map(entries))
    }

    /// Converts a value whose class is not built in.
    fn of_instance(
        value: &Bound<'_, PyAny>,
        conversion: &Conversion<'_>,
        depth: usize,
    ) -> PyResult<Self> {
        let all = |parts: &[Bound<'_, PyAny>]| -> PyResult<Vec<Self>> {
            let parts = parts.iter();
            parts
                .map(|part| Self::within(part, conversion, depth))
                .collect()
        };
        let mut why = SENDABLE.to_owned();
        // A mutable object in a state is copied whole, with whatever else it holds.
        let shape = Shape::of(value)?.filter(|shape| shape.is_frozen || conversion.state.is_none());
        if let Some(shape) = shape {
            match shape.split(value) {
                Ok(parts) => return Ok(Data::Message(shape, all(&parts)?)),
                Err(error) if error.is_instance_of::<PyException>(value.py()) => {
                    why = error.value(value.py()).to_string();
                }
                Err(interrupt) => return Err(interrupt),
            }
        }
        if conversion.state.is_none() || value.is_instance_of::<PyFloat>() {
            let base = Self::of_base(value, conversion, depth)?;
            return base.ok_or_else(|| refused(value, conversion.what, &why));
        }
        if let Some(named) = object::named(value) {
            return named.map(Data::Named);
        }
        let parts = object::parts(value).map_err(|why| {
            refused(
                value,
                conversion.what,
                &format!("it cannot be copied ({why})"),
            )
        })?;
        if parts[2..].iter().any(|part| !part.is_none()) || value.is_instance_of::<PySet>() {
            conversion.check_unaliased(value)?;
        }
        Ok(Data::Object(all(&parts)?))
    }

    /// Converts an instance of a subclass as its built-in base class, with a warning.
    fn of_base(
        value: &Bound<'_, PyAny>,
        conversion: &Conversion<'_>,
        depth: usize,
    ) -> PyResult<Option<Self>> {
        let (base, data) = if let Ok(text) = value.cast::<PyString>() {
            ("str", Data::Text(text.to_str()?.to_owned()))
        } else if let Ok(real) = value.cast::<PyFloat>() {
            ("float", Data::Real(real.value()))
        } else if let Ok(bytes) = value.cast::<PyBytes>() {
            ("bytes", Data::Bytes(bytes.as_bytes().to_vec()))
        } else if let Ok(values) = value.cast::<PyDict>() {
            ("dict", Self::of_dict(values, conversion, depth)?)
        } else if value.is_instance_of::<PySet>() {
            ("set", Data::Set(Self::sorted(value, conversion, depth)?))
        } else if value.is_instance_of::<PyFrozenSet>() {
            let values = Self::sorted(value, conversion, depth)?;
            ("frozenset", Data::FrozenSet(values))
        } else {
            return Ok(None);
        };
        if !conversion.what.is_empty() {
            static WARN: PyOnceLock<Py<PyAny>> = PyOnceLock::new();
            let warn = WARN.import(value.py(), "peerglass._values", "warn_of_base")?;
            warn.call1((value, conversion.what, base))?;
        }
        Ok(Some(data))
    }

    /// Builds a new Python value, to which no other reference exists.
    pub(crate) fn to_python<'py>(&self, py: Python<'py>) -> PyResult<Bound<'py, PyAny>> {
        self.build(py, false)
    }

    /// Does the same. With `reverses_sets`, each set iterates in the opposite order.
    pub(crate) fn build<'py>(
        &self,
        py: Python<'py>,
        reverses_sets: bool,
    ) -> PyResult<Bound<'py, PyAny>> {
        let build = |value: &Data| value.build(py, reverses_sets);
        let each = |values: &[Data]| values.iter().map(build).collect::<PyResult<Vec<_>>>();
        Ok(match self {
            Data::None => py.None().into_bound(py),
            Data::Bool(value) => PyBool::new(py, *value).to_owned().into_any(),
            Data::Int(value) => value.into_pyobject(py)?.into_any(),
            Data::Big(is_negative, magnitude) => {
                let arguments = (PyBytes::new(py, magnitude), "big");
                let value = py
                    .get_type::<PyInt>()
                    .call_method1("from_bytes", arguments)?;
                if *is_negative { value.neg()? } else { value }
            }
            Data::Real(value) => PyFloat::new(py, *value).into_any(),
            Data::Text(value) => PyString::new(py, value).into_any(),
            Data::Bytes(value) => PyBytes::new(py, value).into_any(),
            Data::Peer(peer) => Bound::new(py, Peer(*peer))?.into_any(),
            Data::List(values) => PyList::new(py, each(values)?)?.into_any(),
            Data::Tuple(values) => PyTuple::new(py, each(values)?)?.into_any(),
            Data::Set(values) if reverses_sets => reversed_set(py)?.call1((each(values)?,))?,
            Data::Set(values) => PySet::new(py, each(values)?)?.into_any(),
            Data::FrozenSet(values) => PyFrozenSet::new(py, each(values)?)?.into_any(),
            Data::Map(entries) => {
                let dict = PyDict::new(py);
                for (key, value) in entries {
                    dict.set_item(build(key)?, build(value)?)?;
                }
                dict.into_any()
            }
            Data::Message(shape, parts) => shape.join(PyTuple::new(py, each(parts)?)?)?,
            Data::Named(named) => named.to_python(py),
            Data::Object(parts) => object::rebuild(py, parts, reverses_sets)?,
        })
    }

    /// Returns whether the Python value is deeply immutable.
    pub(crate) fn is_immutable(&self) -> bool {
        match self {
            Data::List(_) | Data::Set(_) | Data::Map(_) | Data::Object(_) => false,
            Data::Message(shape, parts) => shape.is_frozen && parts.iter().all(Data::is_immutable),
            Data::Tuple(values) | Data::FrozenSet(values) => values.iter().all(Data::is_immutable),
            _ => true,
        }
    }

    /// Returns the value that records show in its place: the contents of a container, or itself.
    pub(crate) fn shown(&self) -> &Self {
        match self {
            Data::Message(shape, parts) if shape.style == Style::Part => {
                parts.last().unwrap_or(self)
            }
            _ => self,
        }
    }

    /// Returns whether the message travels on a stream (`true`) or as a packet, if its class
    /// declares that.
    pub(crate) fn is_streamed(&self) -> Option<bool> {
        match self {
            Data::Message(shape, _) => shape.is_streamed,
            _ => None,
        }
    }

    /// Converts to a record's value. An integer that a record's numeric types cannot hold exactly
    /// becomes text.
    pub(crate) fn to_value(&self) -> Value {
        let list = |values: &[Data]| Value::List(values.iter().map(Data::to_value).collect());
        match self.shown() {
            Data::None => Value::Text("None".to_owned()),
            Data::Bool(value) => Value::Bool(*value),
            Data::Int(value) => match u64::try_from(*value) {
                Ok(number) => Value::Number(number),
                Err(_) if *value >= -(1 << f64::MANTISSA_DIGITS) => Value::Real(*value as f64),
                Err(_) => Value::Text(value.to_string()),
            },
            Data::Big(is_negative, magnitude) => big_value(*is_negative, magnitude),
            Data::Real(value) => Value::Real(*value),
            Data::Text(value) => Value::Text(value.clone()),
            Data::Bytes(value) => Value::Bytes(value.clone()),
            Data::Peer(peer) => Value::Peer(peerglass_core::Peer(*peer)),
            Data::List(values)
            | Data::Tuple(values)
            | Data::Set(values)
            | Data::FrozenSet(values) => list(values),
            Data::Map(entries) => Value::List(
                entries
                    .iter()
                    .map(|(key, value)| Value::List(vec![key.to_value(), value.to_value()]))
                    .collect(),
            ),
            Data::Message(shape, parts) => Value::Text(match (shape.style, &parts[..]) {
                (Style::Member, [Data::Text(member)]) => format!("{}.{member}", shape.name),
                (Style::Member, [Data::Int(flags)]) => format!("{}({flags})", shape.name),
                _ => {
                    let fields = shape.fields.iter().zip(parts);
                    let fields = fields.map(|(name, part)| match part {
                        Data::Text(text) => format!("{name}='{text}'"),
                        other => format!("{name}={}", other.to_value()),
                    });
                    format!("{}({})", shape.name, fields.collect::<Vec<_>>().join(", "))
                }
            }),
            Data::Named(named) => Value::Text(named.name.clone()),
            Data::Object(parts) => list(parts),
        }
    }

    /// Returns the first value in it, itself included, that passes `test`.
    pub(crate) fn find(&self, test: &mut dyn FnMut(&Self) -> bool) -> Option<&Self> {
        if test(self) {
            return Some(self);
        }
        match self {
            Data::List(values)
            | Data::Tuple(values)
            | Data::Set(values)
            | Data::FrozenSet(values)
            | Data::Message(_, values)
            | Data::Object(values) => values.iter().find_map(|value| value.find(test)),
            Data::Map(entries) => {
                let mut values = entries.iter().flat_map(|(key, value)| [key, value]);
                values.find_map(|value| value.find(test))
            }
            _ => None,
        }
    }
}

/// Returns the class of the sets that iterate in the opposite order.
pub(crate) fn reversed_set(py: Python<'_>) -> PyResult<&Bound<'_, PyAny>> {
    static CLASS: PyOnceLock<Py<PyAny>> = PyOnceLock::new();
    CLASS.import(py, "peerglass._search.probes", "ReversedSet")
}

fn is_reversed_set(value: &Bound<'_, PyAny>) -> PyResult<bool> {
    Ok(value.is_instance_of::<PySet>() && value.is_exact_instance(reversed_set(value.py())?))
}

/// Converts an integer beyond 64 bits.
fn big(value: &Bound<'_, PyAny>) -> PyResult<Data> {
    let py = value.py();
    let bits: usize = value.call_method0(intern!(py, "bit_length"))?.extract()?;
    let arguments = (bits.div_ceil(8), intern!(py, "big"));
    let magnitude = value
        .abs()?
        .call_method1(intern!(py, "to_bytes"), arguments)?;
    let magnitude = magnitude.cast::<PyBytes>()?.as_bytes().to_vec();
    Ok(Data::Big(value.lt(0)?, magnitude))
}

/// Converts a big integer for a record: decimal up to 128 bits, hexadecimal beyond.
fn big_value(is_negative: bool, magnitude: &[u8]) -> Value {
    let sign = if is_negative { "-" } else { "" };
    if magnitude.len() > size_of::<u128>() {
        let digits = data_encoding::HEXLOWER.encode(magnitude);
        return Value::Text(format!("{sign}0x{digits}"));
    }
    let bytes = magnitude.iter();
    let number = bytes.fold(0, |number, byte| number << 8 | u128::from(*byte));
    match u64::try_from(number) {
        Ok(number) if !is_negative => Value::Number(number),
        _ => Value::Text(format!("{sign}{number}")),
    }
}

fn refused(value: &Bound<'_, PyAny>, what: &str, why: &str) -> PyErr {
    let shown = value.repr().map_or_else(
        |_| value.get_type().to_string(),
        |text| text.to_string().chars().take(60).collect(),
    );
    PeerglassError::new_err(format!(
        "{what} holds {shown}, which cannot be serialized: {why}"
    ))
}

impl Data {
    /// Returns the position of the variant in the order of values.
    fn rank(&self) -> u8 {
        match self {
            Data::None => 0,
            Data::Bool(_) => 1,
            Data::Int(_) => 3,
            Data::Real(_) => 4,
            Data::Text(_) => 5,
            Data::Bytes(_) => 6,
            Data::Peer(_) => 7,
            Data::List(_) => 8,
            Data::Tuple(_) => 9,
            Data::Set(_) => 10,
            Data::Map(_) => 11,
            Data::Message(..) => 12,
            Data::Named(_) => 13,
            Data::Object(_) => 14,
            Data::Big(..) => 15,
            Data::FrozenSet(_) => 16,
        }
    }
}

impl Ord for Data {
    fn cmp(&self, other: &Self) -> Ordering {
        match (self, other) {
            (Data::Bool(a), Data::Bool(b)) => a.cmp(b),
            (Data::Int(a), Data::Int(b)) => a.cmp(b),
            (Data::Big(a, x), Data::Big(b, y)) => (a, x).cmp(&(b, y)),
            (Data::Real(a), Data::Real(b)) => a.total_cmp(b),
            (Data::Text(a), Data::Text(b)) => a.cmp(b),
            (Data::Bytes(a), Data::Bytes(b)) => a.cmp(b),
            (Data::Peer(a), Data::Peer(b)) => a.cmp(b),
            (Data::List(a), Data::List(b))
            | (Data::Tuple(a), Data::Tuple(b))
            | (Data::Set(a), Data::Set(b))
            | (Data::FrozenSet(a), Data::FrozenSet(b))
            | (Data::Object(a), Data::Object(b)) => a.cmp(b),
            (Data::Named(a), Data::Named(b)) => a.name.cmp(&b.name),
            (Data::Map(a), Data::Map(b)) => a.cmp(b),
            (Data::Message(a, x), Data::Message(b, y)) => {
                // Two classes can have one name.
                (a.name, x, a.class.as_ptr()).cmp(&(b.name, y, b.class.as_ptr()))
            }
            _ => self.rank().cmp(&other.rank()),
        }
    }
}

impl PartialOrd for Data {
    fn partial_cmp(&self, other: &Self) -> Option<Ordering> {
        Some(self.cmp(other))
    }
}

impl PartialEq for Data {
    fn eq(&self, other: &Self) -> bool {
        self.cmp(other) == Ordering::Equal
    }
}

impl Eq for Data {}

impl Hash for Data {
    fn hash<H: Hasher>(&self, hasher: &mut H) {
        self.rank().hash(hasher);
        match self {
            Data::None => {}
            Data::Bool(value) => value.hash(hasher),
            Data::Int(value) => value.hash(hasher),
            Data::Big(is_negative, magnitude) => (is_negative, magnitude).hash(hasher),
            Data::Real(value) => value.to_bits().hash(hasher),
            Data::Text(value) => value.hash(hasher),
            Data::Bytes(value) => value.hash(hasher),
            Data::Peer(value) => value.hash(hasher),
            Data::List(values)
            | Data::Tuple(values)
            | Data::Set(values)
            | Data::FrozenSet(values)
            | Data::Object(values) => values.hash(hasher),
            Data::Named(named) => named.name.hash(hasher),
            Data::Map(entries) => entries.hash(hasher),
            Data::Message(shape, fields) => (shape.name, fields).hash(hasher),
        }
    }
}

/// The interned names from protocols. They are leaked, because records need `'static` names.
static NAMES: LazyLock<Mutex<HashSet<&'static str>>> = LazyLock::new(Mutex::default);

/// The maximum number of interned names, far more than hand-written code uses.
const MAX_NAMES: usize = 100_000;

/// Interns `name`, so that each distinct name is leaked only once.
pub(crate) fn intern_name(name: &str) -> &'static str {
    let mut names = NAMES
        .lock()
        .unwrap_or_else(std::sync::PoisonError::into_inner);
    if let Some(known) = names.get(name) {
        return known;
    }
    if names.len() >= MAX_NAMES {
        return "…";
    }
    let name: &'static str = Box::leak(name.to_owned().into_boxed_str());
    names.insert(name);
    name
}
