//! [`Packet`]: a message between two simulated peers, as Python reads and rewrites it.

use std::any::Any;
use std::sync::Arc;

use peerglass_core::layout::Format;
use peerglass_core::{Fields, Peer as Handle, Value};
use peerglass_lab::internal::stepping::{self, AnyCodec};
use pyo3::IntoPyObjectExt;
use pyo3::prelude::*;
use pyo3::types::{PyBytes, PyDict};

use super::wire;
use crate::data::Data;
use crate::error::PeerglassError;
use crate::peer::Peer;
use crate::protocol::ClassMessage;

/// A copy of a message, which outlives the event that sent it.
#[pyclass(frozen, module = "peerglass._native")]
pub(crate) struct Packet {
    #[pyo3(get)]
    sender: Peer,
    #[pyo3(get)]
    receiver: Peer,
    #[pyo3(get)]
    size: u64,
    #[pyo3(get)]
    name: &'static str,
    fields: Fields,
    contents: Contents,
}

enum Contents {
    /// The value that a Python protocol sent, and the `size` that it declared.
    Value(Arc<Data>, u32),
    /// The bytes of a built-in protocol's message.
    Encoded(Encoded),
    /// A message of a protocol without a codec.
    Sized,
}

struct Encoded {
    body: Vec<u8>,
    format: Option<&'static Format>,
    codec: Arc<dyn AnyCodec>,
}

#[pymethods]
impl Packet {
    /// Whether a Python protocol sent it.
    #[getter]
    fn is_python(&self) -> bool {
        matches!(self.contents, Contents::Value(..))
    }

    /// Returns the fields as the records have them.
    fn fields<'py>(&self, py: Python<'py>) -> PyResult<Bound<'py, PyDict>> {
        fields_to_python(py, &self.fields)
    }

    /// Returns a copy of a Python protocol's message, or the bytes of a built-in protocol's.
    fn message<'py>(&self, py: Python<'py>) -> PyResult<Bound<'py, PyAny>> {
        match &self.contents {
            Contents::Value(data, _) => data.to_python(py),
            _ => Ok(PyBytes::new(py, &self.encoded()?.body).into_any()),
        }
    }

    /// Returns the fields of a built-in protocol's message as the wire has them, if it has any.
    fn wire<'py>(&self, py: Python<'py>) -> PyResult<Bound<'py, PyDict>> {
        match self.layout() {
            Ok((body, format)) => wire::read(py, body, format),
            Err(_) => Ok(PyDict::new(py)),
        }
    }

    /// Returns the bytes of a built-in protocol's message with some wire fields changed.
    fn rewritten(&self, changes: &Bound<'_, PyDict>) -> PyResult<Vec<u8>> {
        let (body, format) = self.layout()?;
        let body = wire::rewrite(body, format, changes)?;
        // Message types share one format, and a decoder skips the fields of the other types.
        let (_, understood) = self.decode(&body)?;
        let understood = wire::read(changes.py(), &understood, format)?;
        for (name, value) in changes {
            if value.is_truthy()? && !understood.contains(&name)? {
                return Err(PeerglassError::new_err(format!(
                    "this {} has no use for the wire field `{name}`: `packet.wire` shows its fields",
                    self.name
                )));
            }
        }
        Ok(body)
    }

    /// Raises unless `value` can be sent in place of the message.
    fn check_replacement(&self, value: &Bound<'_, PyAny>) -> PyResult<()> {
        self.replacement(value).map(drop)
    }
}

impl Packet {
    pub(super) fn of(packet: &stepping::Packet<'_>, codec: Option<&Arc<dyn AnyCodec>>) -> Self {
        let mut fields = Fields::new();
        packet.described.fields(&mut fields);
        let contents = match (
            packet.message.downcast_ref::<ClassMessage>(),
            codec.cloned(),
        ) {
            (Some(class_message), _) => {
                Contents::Value(Arc::clone(&class_message.data), class_message.size)
            }
            (None, Some(codec)) => {
                let (body, format) = codec.bytes(packet);
                Contents::Encoded(Encoded {
                    body,
                    format,
                    codec,
                })
            }
            (None, None) => Contents::Sized,
        };
        Self {
            sender: Peer(packet.from.0),
            receiver: Peer(packet.to.0),
            size: packet.bytes,
            name: packet.described.name(),
            fields,
            contents,
        }
    }

    /// Returns the protocol's message for a Python value, or for a built-in protocol's bytes.
    pub(super) fn replacement(&self, value: &Bound<'_, PyAny>) -> PyResult<Box<dyn Any>> {
        if let Contents::Value(_, size) = self.contents {
            let mut message = ClassMessage::of(Data::of(value, "the replacement")?);
            message.size = size;
            return Ok(Box::new(message));
        }
        let body = value.cast::<PyBytes>().map_err(|_| {
            PeerglassError::new_err(format!(
                "cannot replace {} by {value:?}: pass bytes, or wire fields as keywords",
                self.name
            ))
        })?;
        Ok(self.decode(body.as_bytes())?.0)
    }

    fn decode(&self, body: &[u8]) -> PyResult<(Box<dyn Any>, Vec<u8>)> {
        let from = Handle(self.sender.0);
        let to = Handle(self.receiver.0);
        self.encoded()?.codec.read(body, from, to).map_err(|why| {
            PeerglassError::new_err(format!(
                "cannot replace {}: its receiver would reject the bytes ({why}); drop it instead",
                self.name
            ))
        })
    }

    fn layout(&self) -> PyResult<(&[u8], &'static Format)> {
        let encoded = self.encoded()?;
        let format = encoded.format.ok_or_else(|| {
            let name = self.name;
            PeerglassError::new_err(format!("{name} has no wire fields: use its bytes"))
        })?;
        Ok((&encoded.body, format))
    }

    /// Returns the bytes, if the message can be rebuilt from them.
    fn encoded(&self) -> PyResult<&Encoded> {
        let from = Handle(self.sender.0);
        let to = Handle(self.receiver.0);
        match &self.contents {
            Contents::Encoded(it) if it.codec.read(&it.body, from, to).is_ok() => Ok(it),
            _ => Err(PeerglassError::new_err(format!(
                "{} has no bytes in the simulator: read its `fields`, and drop, delay or duplicate \
                 it",
                self.name
            ))),
        }
    }
}

pub(crate) fn fields_to_python<'py>(
    py: Python<'py>,
    fields: &Fields,
) -> PyResult<Bound<'py, PyDict>> {
    let dict = PyDict::new(py);
    for field in fields.iter() {
        dict.set_item(field.name, to_python(py, field.value.to_value())?)?;
    }
    Ok(dict)
}

/// Converts a record's value. Times become seconds, and keys hexadecimal text.
fn to_python(py: Python<'_>, value: Value) -> PyResult<Bound<'_, PyAny>> {
    match value {
        Value::Bool(value) => value.into_bound_py_any(py),
        Value::Number(value) => value.into_bound_py_any(py),
        Value::Real(value) => value.into_bound_py_any(py),
        Value::Text(value) => value.into_bound_py_any(py),
        Value::Bytes(value) => value.into_bound_py_any(py),
        Value::Key(key) => key.to_string().into_bound_py_any(py),
        Value::Peer(peer) => Peer(peer.0).into_bound_py_any(py),
        Value::Time(time) => time.as_secs_f64().into_bound_py_any(py),
        Value::Duration(length) => length.as_secs_f64().into_bound_py_any(py),
        Value::List(values) => {
            let values = values.into_iter().map(|value| to_python(py, value));
            values.collect::<PyResult<Vec<_>>>()?.into_bound_py_any(py)
        }
    }
}
