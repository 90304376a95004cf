//! The messages of `peerglass.Kademlia` and `peerglass.Swarm`, as Byzantine peers alter them.
//!
//! The lab decides what a Byzantine peer sends; `peerglass/_forgery.py` reads and rebuilds
//! messages.

use std::collections::BTreeSet;
use std::sync::{Mutex, PoisonError};

use peerglass_core::{Describe, Key, Peer, PeerKeys, Rng};
use peerglass_lab::internal::stepping::{Messages, Response};
use peerglass_lab::scenario::Behaviour;
use pyo3::prelude::*;
use pyo3::sync::PyOnceLock;
use pyo3::types::PyBytes;

use crate::class::Class;
use crate::data::Data;
use crate::protocol::ClassMessage;

/// The messages of the class with this number.
pub(crate) struct ClassMessages {
    class: u64,
    /// The names of the message types that Byzantine peers have sent.
    seen: Mutex<BTreeSet<&'static str>>,
}

impl ClassMessages {
    pub(crate) fn new(class: u64) -> Self {
        let seen = Mutex::default();
        Self { class, seen }
    }

    /// Returns whether `behaviour` applies to `class`: only a `Swarm` has uploads to withhold.
    pub(crate) fn defines(class: &Class, behaviour: Behaviour) -> bool {
        let has_files = |py: Python<'_>| {
            let classes = (class.classes(py),);
            module(py)?.call_method1("has_files", classes)?.is_truthy()
        };
        behaviour != Behaviour::FreeRide || Python::attach(has_files).unwrap_or(false)
    }

    /// Calls `work` with the module and the message. An exception ends the run, as in a handler.
    fn with<T>(
        &self,
        message: &ClassMessage,
        work: impl for<'py> FnOnce(&Bound<'py, PyModule>, Bound<'py, PyAny>) -> PyResult<Option<T>>,
    ) -> Option<T> {
        let result = Python::attach(|py| work(module(py)?, message.value(py)?));
        result.unwrap_or_else(|error| {
            let place = || format!("while a Byzantine peer handled `{}`", message.name());
            Class::numbered(self.class)?.raise(error, place);
            None
        })
    }

    /// Returns the result of `function` for the message, unless that is `None`.
    fn rebuilt(&self, function: &str, message: &ClassMessage) -> Option<ClassMessage> {
        self.with(message, |module, message| {
            to_message(module.call_method1(function, (message,))?)
        })
    }

    fn is_new(&self, name: &'static str) -> bool {
        let mut seen = self.seen.lock().unwrap_or_else(PoisonError::into_inner);
        seen.insert(name)
    }
}

/// The id, contacts, value and providers of a response.
type Parts = (u64, Vec<u32>, Option<Vec<u8>>, Vec<u32>);

impl Messages<ClassMessage> for ClassMessages {
    fn query(&self, message: &ClassMessage, _: PeerKeys<'_>) -> Option<(u64, Key)> {
        let (id, key) = self.with(message, |module, message| {
            module.call_method1("query", (message,))?.extract()
        })?;
        Some((id, Key::from_bytes(key)))
    }

    fn seeks_providers(&self, from: Peer, message: &ClassMessage) -> bool {
        let seeks = self.with(message, |module, message| {
            let Some(class) = Class::numbered(self.class) else {
                return Ok(None);
            };
            let arguments = (class.ledger.object(module.py(), from.0)?, message);
            module.call_method1("seeks_providers", arguments)?.extract()
        });
        seeks.unwrap_or(true)
    }

    fn response(&self, message: &ClassMessage) -> Option<(u64, Response)> {
        let is_new = self.is_new(message.name());
        let (id, closer, value, providers): Parts = self.with(message, |module, message| {
            if is_new {
                module.call_method1("warn_if_unknown", (&message,))?;
            }
            module.call_method1("response", (message,))?.extract()
        })?;
        let response = Response {
            closer: closer.into_iter().map(Peer).collect(),
            value,
            providers: Some(providers.into_iter().map(Peer).collect()),
        };
        Some((id, response))
    }

    fn set_response(&self, message: &mut ClassMessage, response: Response) {
        let peers = |peers: &[Peer]| Vec::from_iter(peers.iter().map(|it| crate::peer::Peer(it.0)));
        let forged = self.with(message, |module, message| {
            let value = response.value.map(|it| PyBytes::new(module.py(), &it));
            let providers = peers(&response.providers.unwrap_or_default());
            let arguments = (message, peers(&response.closer), value, providers);
            to_message(module.call_method1("with_response", arguments)?)
        });
        replace(message, forged, message.size);
    }

    fn corrupt_blocks(&self, message: &mut ClassMessage, _: &mut Rng) -> bool {
        let corrupt = self.rebuilt("corrupted", message);
        replace(message, corrupt, message.size)
    }

    fn withhold_blocks(&self, message: &mut ClassMessage) -> bool {
        let empty = self.rebuilt("withheld", message);
        replace(message, empty, 0)
    }
}

/// Returns a copy of `message` that fails its hash check, if it is a block of a `Swarm`.
pub(crate) fn corrupt_block(message: &ClassMessage) -> Option<ClassMessage> {
    let corrupt =
        |py: Python<'_>| to_message(module(py)?.call_method1("corrupted", (message.value(py)?,))?);
    let mut block = message.clone();
    replace(&mut block, Python::attach(corrupt).ok()?, message.size).then_some(block)
}

fn module(py: Python<'_>) -> PyResult<&Bound<'_, PyModule>> {
    static MODULE: PyOnceLock<Py<PyModule>> = PyOnceLock::new();
    let import = || py.import("peerglass._forgery").map(Bound::unbind);
    Ok(MODULE.get_or_try_init(py, import)?.bind(py))
}

fn to_message(value: Bound<'_, PyAny>) -> PyResult<Option<ClassMessage>> {
    if value.is_none() {
        return Ok(None);
    }
    let data = Data::of(&value, "the forged message")?;
    Ok(Some(ClassMessage::by(data, value.unbind())))
}

/// Replaces `message` with `forged`, whose simulated size becomes `size` bytes. Returns `false` if
/// `forged` is `None`.
fn replace(message: &mut ClassMessage, forged: Option<ClassMessage>, size: u32) -> bool {
    let Some(forged) = forged else {
        return false;
    };
    *message = forged;
    message.size = size;
    true
}
