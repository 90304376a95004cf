//! The protobuf fields of a built-in protocol's message as a dict, by the codec's own layout.
//!
//! | field | Python |
//! |---|---|
//! | number, flag | `int` or `float`, `bool` |
//! | choice | its name |
//! | bytes | `bytes` |
//! | a peer's id and addresses | `Peer` |
//! | another embedded message | `dict` |
//! | several occurrences | `list` |
//!
//! A `Format` lists a message's fields. Each is a `Known`: its number, name and type (`Holds`).

use peerglass_core::Peer as Handle;
use peerglass_core::codec::{SimulatedPeers, put_peer, take_peer};
use peerglass_core::layout::{Format, Holds, Kind, Known};
use peerglass_core::wire::{
    FieldReader, FieldValue, WireError, put_bytes_field, put_varint, put_varint_field,
};
use pyo3::IntoPyObjectExt;
use pyo3::prelude::*;
use pyo3::types::{PyBytes, PyDict, PyFloat, PyList};

use crate::error::{PeerglassError, raise};
use crate::peer::Peer;

/// Returns the fields of `body` that `format` knows.
pub(super) fn read<'py>(
    py: Python<'py>,
    body: &[u8],
    format: &Format,
) -> PyResult<Bound<'py, PyDict>> {
    let fields = fields(body)?;
    let dict = PyDict::new(py);
    for Known(number, name, holds) in format.0 {
        let own = fields.iter().filter(|(other, _)| other == number);
        let values = own.map(|(_, value)| to_python(py, *value, *holds));
        match &values.collect::<PyResult<Vec<_>>>()?[..] {
            [] => {}
            [value] => dict.set_item(name, value)?,
            values => dict.set_item(name, PyList::new(py, values)?)?,
        }
    }
    Ok(dict)
}

/// Returns `body` with the fields in `changes` replaced. `None` removes a field.
pub(super) fn rewrite(
    body: &[u8],
    format: &Format,
    changes: &Bound<'_, PyDict>,
) -> PyResult<Vec<u8>> {
    let mut kept = fields(body)?;
    let mut changed = Vec::new();
    for (name, value) in changes {
        let known = find(format, &name.to_string())?;
        kept.retain(|(number, _)| *number != known.0);
        match value.cast::<PyList>() {
            Ok(values) => values
                .iter()
                .try_for_each(|value| put(&mut changed, known, &value))?,
            Err(_) if value.is_none() => {}
            Err(_) => put(&mut changed, known, &value)?,
        }
    }
    let mut out = Vec::new();
    for (number, value) in kept {
        put_field(&mut out, number, value);
    }
    out.append(&mut changed);
    Ok(out)
}

fn fields(body: &[u8]) -> PyResult<Vec<(u32, FieldValue<'_>)>> {
    let mut reader = FieldReader::new(body);
    let mut fields = Vec::new();
    while let Some(field) = reader.next().map_err(unreadable)? {
        fields.push(field);
    }
    Ok(fields)
}

fn unreadable(why: WireError) -> PyErr {
    raise("read the message's wire fields", &why)
}

fn find<'a>(format: &'a Format, name: &str) -> PyResult<&'a Known> {
    format
        .0
        .iter()
        .find(|known| known.1 == name)
        .ok_or_else(|| {
            let names: Vec<&str> = format.0.iter().map(|known| known.1).collect();
            PeerglassError::new_err(format!(
                "there is no wire field `{name}`: there are {}; `packet.wire` shows this message's",
                names.join(", ")
            ))
        })
}

fn to_python<'py>(
    py: Python<'py>,
    value: FieldValue<'_>,
    holds: Holds,
) -> PyResult<Bound<'py, PyAny>> {
    match (value, holds) {
        (FieldValue::Varint(number), Holds::Flag) => (number != 0).into_bound_py_any(py),
        (FieldValue::Varint(number), Holds::Choice(names)) if number < names.len() as u64 => {
            names[number as usize].into_bound_py_any(py)
        }
        (FieldValue::Varint(number), _) => number.into_bound_py_any(py),
        (FieldValue::Fixed32(number), _) => number.into_bound_py_any(py),
        (FieldValue::Fixed64(bits), _) => f64::from_bits(bits).into_bound_py_any(py),
        (FieldValue::Bytes(body), Holds::Message(format)) if is_peer(format) => {
            let peer = take_peer(body, &mut SimulatedPeers::default()).map_err(unreadable)?;
            Peer(peer.0).into_bound_py_any(py)
        }
        (FieldValue::Bytes(body), Holds::Message(format)) => Ok(read(py, body, format)?.into_any()),
        (FieldValue::Bytes(bytes), _) => bytes.into_bound_py_any(py),
    }
}

/// Appends one occurrence of a field.
fn put(out: &mut Vec<u8>, known: &Known, value: &Bound<'_, PyAny>) -> PyResult<()> {
    let Known(number, name, holds) = *known;
    let wrong = |wanted: &str| {
        PeerglassError::new_err(format!(
            "the wire field `{name}` takes {wanted}, not {value:?}"
        ))
    };
    match holds {
        Holds::Number if value.is_instance_of::<PyFloat>() => {
            put_field(
                out,
                number,
                FieldValue::Fixed64(value.extract::<f64>()?.to_bits()),
            );
        }
        Holds::Number | Holds::Flag => {
            let value = value
                .extract()
                .map_err(|_| wrong("an unsigned 64-bit integer"))?;
            put_varint_field(out, number, value);
        }
        Holds::Choice(names) => {
            let chosen = names
                .iter()
                .position(|name| value.eq(name).unwrap_or(false));
            let chosen = chosen.ok_or_else(|| wrong(&format!("one of {}", names.join(", "))))?;
            put_varint_field(out, number, chosen as u64);
        }
        Holds::Bytes(_) => {
            let bytes = value.cast::<PyBytes>().map_err(|_| wrong("bytes"))?;
            put_bytes_field(out, number, bytes.as_bytes());
        }
        Holds::Message(format) if is_peer(format) => {
            let peer = value.extract().map_err(|_| wrong("a peer"))?;
            put_peer(out, number, Handle(peer), &SimulatedPeers::default());
        }
        Holds::Message(format) => {
            let fields = value.cast::<PyDict>().map_err(|_| wrong("a dict"))?;
            put_bytes_field(out, number, &rewrite(&[], format, fields)?);
        }
    }
    Ok(())
}

fn put_field(out: &mut Vec<u8>, number: u32, value: FieldValue<'_>) {
    let mut fixed = |wire_type: u64, bytes: &[u8]| {
        put_varint(out, u64::from(number) << 3 | wire_type);
        out.extend_from_slice(bytes);
    };
    match value {
        FieldValue::Fixed64(value) => fixed(1, &value.to_le_bytes()),
        FieldValue::Fixed32(value) => fixed(5, &value.to_le_bytes()),
        FieldValue::Varint(value) => put_varint_field(out, number, value),
        FieldValue::Bytes(bytes) => put_bytes_field(out, number, bytes),
    }
}

/// Returns whether `format` begins with the id and address fields that [`put_peer`] writes.
/// Kademlia's peer message also matches.
fn is_peer(format: &Format) -> bool {
    matches!(
        format.0,
        [
            Known(1, _, Holds::Bytes(Kind::PeerId)),
            Known(2, _, Holds::Bytes(Kind::Address)),
            ..
        ]
    )
}
