//! [`Shape`]: a class whose instances are copied part by part, and [`MessageRegistry`]: the classes
//! that names on the wire can refer to.
//!
//! A class made with `@message` is the common case and needs no call into the package. Enums,
//! dataclasses, named tuples and containers use a codec from `peerglass/_values.py`.

use std::collections::HashMap;
use std::sync::{Arc, Mutex, PoisonError};

use pyo3::intern;
use pyo3::prelude::*;
use pyo3::sync::PyOnceLock;
use pyo3::types::{PyString, PyTuple, PyType};

use crate::data::intern_name;

/// A class whose instances can be sent. Its name need not be unique.
#[derive(Debug)]
pub(crate) struct Shape {
    pub(crate) name: &'static str,
    pub(crate) fields: Vec<&'static str>,
    /// The field names as a Python tuple.
    names: Py<PyTuple>,
    pub(crate) class: Py<PyType>,
    /// Splits and joins instances. Without one, the parts are attributes and constructor arguments.
    codec: Option<Py<PyAny>>,
    pub(crate) style: Style,
    /// Whether an instance always keeps the same parts.
    pub(crate) is_frozen: bool,
    /// Whether instances travel on streams or as packets. `None` leaves that to their size.
    pub(crate) is_streamed: Option<bool>,
}

/// The form in which records show an instance.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Style {
    /// With the name of its class and all fields.
    Fields,
    /// As a member of an enum: `Color.RED`.
    Member,
    /// As its last part: a `Counter` like a dict.
    Part,
}

impl Shape {
    /// Returns the shape of `value`'s class, if it has one.
    pub(crate) fn of(value: &Bound<'_, PyAny>) -> PyResult<Option<Arc<Self>>> {
        static SHAPE_OF: PyOnceLock<Py<PyAny>> = PyOnceLock::new();
        let shape_of = SHAPE_OF.import(value.py(), "peerglass._values", "shape_of")?;
        let shape = shape_of.call1((value.get_type(),))?;
        let shape = shape.cast::<Message>().ok();
        Ok(shape.map(|shape| Arc::clone(&shape.get().0)))
    }

    /// Returns the parts of an instance, one for each field.
    pub(crate) fn split<'py>(&self, value: &Bound<'py, PyAny>) -> PyResult<Vec<Bound<'py, PyAny>>> {
        let py = value.py();
        if let Some(codec) = &self.codec {
            let parts = codec
                .bind(py)
                .call_method1(intern!(py, "split"), (value,))?;
            return match parts.cast::<PyTuple>() {
                Ok(parts) => Ok(parts.iter().collect()),
                Err(_) => parts.try_iter()?.collect(),
            };
        }
        let names = self.names.bind(py).iter();
        names
            .map(|name| value.getattr(name.cast::<PyString>()?))
            .collect()
    }

    /// Returns a new instance with these parts.
    pub(crate) fn join<'py>(&self, parts: Bound<'py, PyTuple>) -> PyResult<Bound<'py, PyAny>> {
        let py = parts.py();
        match &self.codec {
            Some(codec) => codec.bind(py).call_method1(intern!(py, "join"), parts),
            None => self.class.bind(py).call1(parts),
        }
    }
}

/// A [`Shape`] for Python. A message class keeps its own as `__peerglass_message__`.
#[pyclass(frozen, module = "peerglass._native")]
pub(crate) struct Message(Arc<Shape>);

/// The arguments of [`Message::new`].
type Arguments = (Py<PyType>, Py<PyTuple>, Option<Py<PyAny>>, Option<bool>);

#[pymethods]
impl Message {
    #[new]
    #[pyo3(signature = (class, fields, codec = None, is_streamed = None))]
    fn new(
        class: &Bound<'_, PyType>,
        fields: &Bound<'_, PyTuple>,
        codec: Option<Bound<'_, PyAny>>,
        is_streamed: Option<bool>,
    ) -> PyResult<Self> {
        let interned = |name: Bound<'_, PyAny>| -> PyResult<&'static str> {
            Ok(intern_name(name.cast::<PyString>()?.to_str()?))
        };
        let mut shape = Shape {
            name: intern_name(class.name()?.to_str()?),
            fields: fields.iter().map(interned).collect::<PyResult<_>>()?,
            names: fields.clone().unbind(),
            class: class.clone().unbind(),
            codec: None,
            style: Style::Fields,
            is_frozen: true,
            is_streamed,
        };
        if let Some(codec) = codec {
            shape.name = interned(codec.getattr("name")?)?;
            shape.is_frozen = codec.getattr("frozen")?.is_truthy()?;
            shape.style = match interned(codec.getattr("style")?)? {
                "member" => Style::Member,
                "part" => Style::Part,
                _ => Style::Fields,
            };
            shape.codec = Some(codec.unbind());
        }
        Ok(Self(Arc::new(shape)))
    }

    /// Returns the parts of an instance.
    fn split<'py>(&self, value: &Bound<'py, PyAny>) -> PyResult<Vec<Bound<'py, PyAny>>> {
        self.0.split(value)
    }

    /// Returns a new instance with these parts.
    fn join<'py>(&self, parts: Bound<'py, PyTuple>) -> PyResult<Bound<'py, PyAny>> {
        self.0.join(parts)
    }

    /// Supports pickling: a class from a notebook is sent to other processes with its attributes.
    fn __reduce__(&self, py: Python<'_>) -> (Py<PyType>, Arguments) {
        let shape = &self.0;
        let codec = shape.codec.as_ref().map(|codec| codec.clone_ref(py));
        let class = shape.class.clone_ref(py);
        let names = shape.names.clone_ref(py);
        let arguments = (class, names, codec, shape.is_streamed);
        (py.get_type::<Self>().unbind(), arguments)
    }
}

/// The classes that a protocol's encoded values can refer to by name.
#[derive(Debug, Default)]
pub(crate) struct MessageRegistry {
    /// The classes that are in scope in the protocol's source code, which are the same in every
    /// process.
    visible: HashMap<&'static str, Arc<Shape>>,
    /// The classes that simulated peers have saved, wherever they were defined.
    learned: Mutex<HashMap<&'static str, Arc<Shape>>>,
}

impl MessageRegistry {
    /// Collects the classes that `protocols` can see. If names collide, the last protocol wins.
    pub(crate) fn to(protocols: &[Bound<'_, PyAny>]) -> PyResult<Self> {
        let mut known = Self::default();
        for protocol in protocols {
            let package = protocol.py().import("peerglass.protocol")?;
            let shapes = package.call_method1("messages_of", (protocol,))?;
            for message in shapes.try_iter()? {
                let shape = Arc::clone(&message?.cast::<Message>()?.get().0);
                known.visible.insert(shape.name, shape);
            }
        }
        Ok(known)
    }

    pub(crate) fn get(&self, name: &str) -> Option<Arc<Shape>> {
        let learned = self.learned.lock().unwrap_or_else(PoisonError::into_inner);
        let shape = learned.get(name).or_else(|| self.visible.get(name));
        shape.cloned()
    }

    /// Returns whether another process that runs the protocol finds this class by its name. A
    /// `@message` class is found wherever it was defined.
    pub(crate) fn is_visible(&self, shape: &Shape) -> bool {
        let known = self.visible.get(shape.name);
        shape.codec.is_none() || known.is_some_and(|known| known.class.is(&shape.class))
    }

    /// Registers the class under its name. Returns false if another class was saved under it.
    pub(crate) fn learn(&self, shape: &Arc<Shape>) -> bool {
        let mut learned = self.learned.lock().unwrap_or_else(PoisonError::into_inner);
        let known = learned.entry(shape.name);
        let known = known.or_insert_with(|| Arc::clone(shape));
        known.class.is(&shape.class)
    }
}
