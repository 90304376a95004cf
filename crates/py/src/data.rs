//! [`Data`]: what a value of Python says, without Python.
//!
//! Messages cross the network as it, states are compared as it, and what survives a crash is saved
//! as it. Two values that are equal in Python have one form here, however they came to be: entries
//! of dicts and sets are sorted.

use std::cmp::Ordering;
use std::collections::HashSet;
use std::hash::{Hash, Hasher};
use std::sync::{Arc, LazyLock, Mutex};

use peerglass_core::codec::{SimulatedPeers, put_peer, take_peer};
use peerglass_core::wire::{Directory, WireError, put_varint, take_bytes, take_varint, varint_len};
use peerglass_core::{Peer as Handle, Value};
use pyo3::intern;
use pyo3::prelude::*;
use pyo3::types::{
    PyBool, PyBytes, PyDict, PyFloat, PyFrozenSet, PyInt, PyList, PySet, PyString, PyTuple,
};

use crate::error::PeerglassError;
use crate::message::{Known, Message, Shape};
use crate::object::{self, Held, Named};
use crate::peer::Peer;

/// Values within values at most: a list that holds itself is refused here.
const DEPTH: usize = 64;

/// A value of Python.
#[derive(Clone, Debug)]
pub(crate) enum Data {
    None,
    Bool(bool),
    Int(i64),
    Real(f64),
    Text(String),
    Bytes(Vec<u8>),
    Peer(u32),
    List(Vec<Data>),
    Tuple(Vec<Data>),
    Set(Vec<Data>),
    Map(Vec<(Data, Data)>),
    /// An instance of a class made with `@message`, and its fields in order.
    Message(Arc<Shape>, Vec<Data>),
    /// A class or a function. It and the next stand in states that are checked, and nowhere else.
    Named(Arc<Named>),
    /// An object of another class, in parts.
    Object(Vec<Data>),
}

/// Of what a form is made.
struct Form<'a> {
    /// What it is, for errors.
    what: &'a str,
    /// The objects in it so far, if it is the state of a peer and may hold any.
    state: Option<Held>,
}

impl Data {
    /// The form of `value`; `where_` says in errors what it is.
    pub(crate) fn of(value: &Bound<'_, PyAny>, what: &str) -> PyResult<Self> {
        Self::within(value, &Form { what, state: None }, DEPTH)
    }

    /// The form of a peer's state, which never leaves it: it may hold objects of any class.
    pub(crate) fn of_state(value: &Bound<'_, PyAny>, what: &str) -> PyResult<Self> {
        let state = Some(Held::default());
        Self::within(value, &Form { what, state }, DEPTH)
    }

    fn within(value: &Bound<'_, PyAny>, form: &Form<'_>, depth: usize) -> PyResult<Self> {
        let what = form.what;
        let is_plain = |is_exact: bool| is_exact || form.state.is_none();
        let alone = |value: &Bound<'_, PyAny>| match &form.state {
            Some(held) if !held.is_new(value) => Err(refused(
                value,
                what,
                "it stands in two places, and would be two things here: put a copy into one of them",
            )),
            _ => Ok(()),
        };
        let Some(depth) = depth.checked_sub(1) else {
            return Err(refused(value, what, "it is nested too deeply"));
        };
        let each = |values: &Bound<'_, PyAny>| -> PyResult<Vec<Data>> {
            values
                .try_iter()?
                .map(|value| Self::within(&value?, form, depth))
                .collect()
        };
        Ok(if value.is_none() {
            Data::None
        } else if let Ok(value) = value.cast::<PyBool>() {
            Data::Bool(value.is_true())
        } else if value.is_exact_instance_of::<PyInt>() {
            let small = value.extract();
            Data::Int(small.map_err(|_| refused(value, what, "it needs more than 64 bits"))?)
        } else if let Ok(text) = value.cast::<PyString>()
            && is_plain(value.is_exact_instance_of::<PyString>())
        {
            Data::Text(text.to_str()?.to_owned())
        } else if let Ok(peer) = value.cast::<Peer>() {
            Data::Peer(peer.get().0)
        } else if let Ok(real) = value.cast::<PyFloat>() {
            Data::Real(real.value())
        } else if value.is_exact_instance_of::<PyList>() {
            alone(value)?;
            Data::List(each(value)?)
        } else if let Ok(values) = value.cast::<PyDict>()
            && is_plain(value.is_exact_instance_of::<PyDict>())
        {
            alone(value)?;
            let mut entries = Vec::with_capacity(values.len());
            for (key, value) in values.iter() {
                entries.push((
                    Self::within(&key, form, depth)?,
                    Self::within(&value, form, depth)?,
                ));
            }
            // A handler can depend on the order of a dict, so two orders are two states.
            if form.state.is_none() {
                entries.sort_unstable();
            }
            Data::Map(entries)
        } else if value.is_exact_instance_of::<PyTuple>() {
            Data::Tuple(each(value)?)
        } else if value.is_instance_of::<PySet>() || value.is_instance_of::<PyFrozenSet>() {
            if value.is_instance_of::<PySet>() {
                alone(value)?;
            }
            let mut values = each(value)?;
            values.sort_unstable();
            Data::Set(values)
        } else if let Ok(bytes) = value.cast::<PyBytes>() {
            Data::Bytes(bytes.as_bytes().to_vec())
        } else if let Ok(message) = value.getattr(intern!(value.py(), "__peerglass_message__")) {
            let shape = &message.cast::<Message>()?.get().0;
            if !value.get_type().is(&shape.class) {
                return Err(refused(value, what, "its class needs `@message` too"));
            }
            let names = shape.names.bind(value.py()).iter();
            let fields = names
                .map(|name| Self::within(&value.getattr(name.cast::<PyString>()?)?, form, depth));
            Data::Message(Arc::clone(shape), fields.collect::<PyResult<_>>()?)
        } else if form.state.is_some() {
            if let Some(named) = object::named(value) {
                return Ok(Data::Named(named));
            }
            let parts = object::parts(value)
                .map_err(|why| refused(value, what, &format!("it cannot be copied ({why})")))?;
            // An `Enum` has no parts that could change.
            if parts[2..].iter().any(|part| !part.is_none()) {
                alone(value)?;
            }
            let parts = parts.iter().map(|part| Self::within(part, form, depth));
            Data::Object(parts.collect::<PyResult<_>>()?)
        } else {
            return Err(refused(
                value,
                what,
                "use numbers, text, bytes, peers, lists, tuples, sets, dicts and messages",
            ));
        })
    }

    /// The value of Python that it is the form of: a new one, which nobody else holds.
    pub(crate) fn to_python<'py>(&self, py: Python<'py>) -> PyResult<Bound<'py, PyAny>> {
        let each = |values: &[Data]| -> PyResult<Vec<Bound<'py, PyAny>>> {
            values.iter().map(|value| value.to_python(py)).collect()
        };
        Ok(match self {
            Data::None => py.None().into_bound(py),
            Data::Bool(value) => PyBool::new(py, *value).to_owned().into_any(),
            Data::Int(value) => value.into_pyobject(py)?.into_any(),
            Data::Real(value) => PyFloat::new(py, *value).into_any(),
            Data::Text(value) => PyString::new(py, value).into_any(),
            Data::Bytes(value) => PyBytes::new(py, value).into_any(),
            Data::Peer(peer) => Bound::new(py, Peer(*peer))?.into_any(),
            Data::List(values) => PyList::new(py, each(values)?)?.into_any(),
            Data::Tuple(values) => PyTuple::new(py, each(values)?)?.into_any(),
            Data::Set(values) => PySet::new(py, each(values)?)?.into_any(),
            Data::Map(entries) => {
                let dict = PyDict::new(py);
                for (key, value) in entries {
                    dict.set_item(key.to_python(py)?, value.to_python(py)?)?;
                }
                dict.into_any()
            }
            Data::Message(shape, fields) => {
                let class = shape.class.bind(py);
                class.call1(PyTuple::new(py, each(fields)?)?)?
            }
            Data::Named(named) => named.to_python(py),
            Data::Object(parts) => object::whole(py, parts)?,
        })
    }

    /// Whether nobody can change the value of Python that it is the form of.
    pub(crate) fn is_fixed(&self) -> bool {
        match self {
            Data::List(_) | Data::Set(_) | Data::Map(_) | Data::Object(_) => false,
            Data::Tuple(values) | Data::Message(_, values) => values.iter().all(Data::is_fixed),
            _ => true,
        }
    }

    /// As it stands in a record.
    pub(crate) fn to_value(&self) -> Value {
        let list = |values: &[Data]| Value::List(values.iter().map(Data::to_value).collect());
        match self {
            Data::None => Value::Text("None".to_owned()),
            Data::Bool(value) => Value::Bool(*value),
            Data::Int(value) => match u64::try_from(*value) {
                Ok(number) => Value::Number(number),
                Err(_) => Value::Real(*value as f64),
            },
            Data::Real(value) => Value::Real(*value),
            Data::Text(value) => Value::Text(value.clone()),
            Data::Bytes(value) => Value::Bytes(value.clone()),
            Data::Peer(peer) => Value::Peer(peerglass_core::Peer(*peer)),
            Data::List(values) | Data::Tuple(values) | Data::Set(values) => list(values),
            Data::Map(entries) => Value::List(
                entries
                    .iter()
                    .map(|(key, value)| Value::List(vec![key.to_value(), value.to_value()]))
                    .collect(),
            ),
            Data::Message(shape, fields) => Value::Text(format!(
                "{}{:?}",
                shape.name,
                fields.iter().map(Data::to_value).collect::<Vec<_>>()
            )),
            Data::Named(named) => Value::Text(named.name.clone()),
            Data::Object(parts) => list(parts),
        }
    }

    /// Appends its bytes. Numbers are short, and so is what most messages hold. Peers stand there with
    /// their ids and addresses, which `peers` knows: a number means nothing to others.
    pub(crate) fn encode(&self, peers: &dyn Directory, out: &mut Vec<u8>) {
        let many = |kind: u8, values: &[Data], out: &mut Vec<u8>| {
            out.push(kind);
            put_varint(out, values.len() as u64);
            values.iter().for_each(|value| value.encode(peers, out));
        };
        let text = |kind: u8, bytes: &[u8], out: &mut Vec<u8>| {
            out.push(kind);
            put_varint(out, bytes.len() as u64);
            out.extend_from_slice(bytes);
        };
        match self {
            Data::None => out.push(0),
            Data::Bool(value) => out.push(1 + u8::from(*value)),
            Data::Int(value) => {
                out.push(3);
                put_varint(out, folded(*value));
            }
            Data::Real(value) => {
                out.push(4);
                out.extend_from_slice(&value.to_le_bytes());
            }
            Data::Text(value) => text(5, value.as_bytes(), out),
            Data::Bytes(value) => text(6, value, out),
            // A protobuf field of its own: its tag is the kind.
            Data::Peer(peer) => put_peer(out, PEER, Handle(*peer), peers),
            Data::List(values) => many(8, values, out),
            Data::Tuple(values) => many(9, values, out),
            Data::Set(values) => many(11, values, out),
            Data::Map(entries) => {
                out.push(12);
                put_varint(out, entries.len() as u64);
                for (key, value) in entries {
                    key.encode(peers, out);
                    value.encode(peers, out);
                }
            }
            Data::Message(shape, fields) => {
                text(13, shape.name.as_bytes(), out);
                put_varint(out, fields.len() as u64);
                fields.iter().for_each(|field| field.encode(peers, out));
            }
            // They stay where they are.
            Data::Named(_) | Data::Object(_) => out.push(0),
        }
    }

    /// How many bytes it takes between simulated peers.
    pub(crate) fn size(&self) -> usize {
        let sum = |values: &[Data]| values.iter().map(Data::size).sum::<usize>();
        let counted = |count: usize, inside: usize| 1 + varint_len(count as u64) + inside;
        match self {
            Data::None | Data::Bool(_) | Data::Named(_) | Data::Object(_) => 1,
            Data::Int(value) => 1 + varint_len(folded(*value)),
            Data::Real(_) => 9,
            Data::Text(value) => counted(value.len(), value.len()),
            Data::Bytes(value) => counted(value.len(), value.len()),
            // An id of 38 bytes and an address of 8, each with its tag and length.
            Data::Peer(_) => 2 + 40 + 10,
            Data::List(values) | Data::Tuple(values) | Data::Set(values) => {
                counted(values.len(), sum(values))
            }
            Data::Map(entries) => {
                let each = entries.iter().map(|(key, value)| key.size() + value.size());
                counted(entries.len(), each.sum())
            }
            Data::Message(shape, fields) => {
                let name = shape.name.len();
                counted(name, name) + varint_len(fields.len() as u64) + sum(fields)
            }
        }
    }

    /// What a peer saves for itself. Numbers of peers stand for themselves there.
    pub(crate) fn saved(&self) -> Vec<u8> {
        let mut bytes = Vec::with_capacity(self.size());
        self.encode(&SimulatedPeers::default(), &mut bytes);
        bytes
    }

    /// What [`Data::saved`] wrote.
    pub(crate) fn of_saved(bytes: &[u8], known: &Known) -> Result<Self, WireError> {
        Self::decode(bytes, known, &mut SimulatedPeers::default())
    }

    /// Reads a whole value. What a stranger sent may be anything.
    pub(crate) fn decode(
        mut bytes: &[u8],
        known: &Known,
        peers: &mut dyn Directory,
    ) -> Result<Self, WireError> {
        let value = Self::take(&mut bytes, known, peers, DEPTH)?;
        if bytes.is_empty() {
            Ok(value)
        } else {
            Err(WireError::Invalid("bytes are left over"))
        }
    }

    fn take(
        bytes: &mut &[u8],
        known: &Known,
        peers: &mut dyn Directory,
        depth: usize,
    ) -> Result<Self, WireError> {
        let depth = depth
            .checked_sub(1)
            .ok_or(WireError::Invalid("it is nested too deeply"))?;
        let (kind, rest) = bytes.split_first().ok_or(WireError::Truncated)?;
        *bytes = rest;
        let mut many = |bytes: &mut &[u8]| -> Result<Vec<Data>, WireError> {
            let count = count(bytes)?;
            (0..count)
                .map(|_| Self::take(bytes, known, peers, depth))
                .collect()
        };
        Ok(match kind {
            0 => Data::None,
            1 | 2 => Data::Bool(*kind == 2),
            3 => {
                let number = take_varint(bytes)?;
                Data::Int((number >> 1) as i64 ^ -((number & 1) as i64))
            }
            4 => {
                let (real, rest) = bytes.split_first_chunk().ok_or(WireError::Truncated)?;
                *bytes = rest;
                Data::Real(f64::from_le_bytes(*real))
            }
            5 => Data::Text(text(bytes)?),
            6 => Data::Bytes(run(bytes)?.to_vec()),
            8 => Data::List(many(bytes)?),
            9 => Data::Tuple(many(bytes)?),
            10 => Data::Peer(take_peer(run(bytes)?, peers)?.0),
            11 => Data::Set(many(bytes)?),
            12 => {
                let entries = (0..count(bytes)?).map(|_| {
                    let key = Self::take(bytes, known, peers, depth)?;
                    Ok((key, Self::take(bytes, known, peers, depth)?))
                });
                Data::Map(entries.collect::<Result<_, WireError>>()?)
            }
            13 => {
                let (name, fields) = (text(bytes)?, many(bytes)?);
                // A stranger's message must not come as far as the student's class.
                match known.get(&name) {
                    Some(shape) if shape.fields.len() == fields.len() => {
                        Data::Message(Arc::clone(shape), fields)
                    }
                    _ => return Err(WireError::Invalid("there is no such message here")),
                }
            }
            _ => return Err(WireError::Invalid("there is no such kind of value")),
        })
    }

    /// Shows every peer in it.
    pub(crate) fn peers(&self, visit: &mut dyn FnMut(u32)) {
        match self {
            Data::Peer(peer) => visit(*peer),
            Data::List(values) | Data::Tuple(values) | Data::Set(values) => {
                values.iter().for_each(|value| value.peers(visit));
            }
            Data::Message(_, values) | Data::Object(values) => {
                values.iter().for_each(|value| value.peers(visit));
            }
            Data::Map(entries) => entries.iter().for_each(|(key, value)| {
                key.peers(visit);
                value.peers(visit);
            }),
            _ => {}
        }
    }
}

/// The number of a protobuf field of bytes whose tag is 10: that is the kind of a peer.
const PEER: u32 = 1;

/// Small numbers of either sign are short.
const fn folded(value: i64) -> u64 {
    (value << 1 ^ value >> 63) as u64
}

/// How many values follow. Each takes a byte at least, so nobody can claim more than there are.
fn count(bytes: &mut &[u8]) -> Result<usize, WireError> {
    let count = take_varint(bytes)?;
    if count > bytes.len() as u64 {
        return Err(WireError::Truncated);
    }
    Ok(count as usize)
}

fn run<'a>(bytes: &mut &'a [u8]) -> Result<&'a [u8], WireError> {
    let length = take_varint(bytes)?;
    take_bytes(bytes, length)
}

fn text(bytes: &mut &[u8]) -> Result<String, WireError> {
    let text = core::str::from_utf8(run(bytes)?);
    text.map(str::to_owned)
        .map_err(|_| WireError::Invalid("a text is not UTF-8"))
}

fn refused(value: &Bound<'_, PyAny>, what: &str, why: &str) -> PyErr {
    let shown = value.repr().map_or_else(
        |_| value.get_type().to_string(),
        |text| text.to_string().chars().take(60).collect(),
    );
    PeerglassError::new_err(format!("{what} holds {shown}, which has no form: {why}"))
}

impl Data {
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
        }
    }
}

impl Ord for Data {
    fn cmp(&self, other: &Self) -> Ordering {
        match (self, other) {
            (Data::Bool(a), Data::Bool(b)) => a.cmp(b),
            (Data::Int(a), Data::Int(b)) => a.cmp(b),
            (Data::Real(a), Data::Real(b)) => a.total_cmp(b),
            (Data::Text(a), Data::Text(b)) => a.cmp(b),
            (Data::Bytes(a), Data::Bytes(b)) => a.cmp(b),
            (Data::Peer(a), Data::Peer(b)) => a.cmp(b),
            (Data::List(a), Data::List(b))
            | (Data::Tuple(a), Data::Tuple(b))
            | (Data::Set(a), Data::Set(b))
            | (Data::Object(a), Data::Object(b)) => a.cmp(b),
            (Data::Named(a), Data::Named(b)) => a.name.cmp(&b.name),
            (Data::Map(a), Data::Map(b)) => a.cmp(b),
            (Data::Message(a, x), Data::Message(b, y)) => (a.name, x).cmp(&(b.name, y)),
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
            Data::Real(value) => value.to_bits().hash(hasher),
            Data::Text(value) => value.hash(hasher),
            Data::Bytes(value) => value.hash(hasher),
            Data::Peer(value) => value.hash(hasher),
            Data::List(values) | Data::Tuple(values) | Data::Set(values) | Data::Object(values) => {
                values.hash(hasher)
            }
            Data::Named(named) => named.name.hash(hasher),
            Data::Map(entries) => entries.hash(hasher),
            Data::Message(shape, fields) => (shape.name, fields).hash(hasher),
        }
    }
}

/// Names that protocols gave to things, kept for good: records want names that live for ever.
static NAMES: LazyLock<Mutex<HashSet<&'static str>>> = LazyLock::new(Mutex::default);

/// Different names at most. Nobody gives so many by hand.
const MOST_NAMES: usize = 100_000;

/// `name` for ever. Every name is kept once.
pub(crate) fn lasting(name: &str) -> &'static str {
    let mut names = NAMES
        .lock()
        .unwrap_or_else(std::sync::PoisonError::into_inner);
    if let Some(known) = names.get(name) {
        return known;
    }
    if names.len() >= MOST_NAMES {
        return "…";
    }
    let name: &'static str = Box::leak(name.to_owned().into_boxed_str());
    names.insert(name);
    name
}
