//! Runs a `peerglass.Kademlia` class with the workloads and metrics of built-in file sharing.
//!
//! A command is a tuple of a call's name and its arguments. `kademlia.py` lists them, with the
//! results that `cx.done` takes. `Call::Own` is instead one of the class's own asks. A `Receipt`
//! tallies the data that a download has received, and a `Behaviour` is a Byzantine strategy.

use std::num::NonZeroU64;
use std::sync::Arc;

use peerglass_core::{Key, Peer, Time};
use peerglass_lab::internal::Receipt;
use peerglass_lab::internal::stepping::{Call, Messages, Reply, Sharing};
use peerglass_lab::scenario::Behaviour;
use pyo3::IntoPyObjectExt;
use pyo3::prelude::*;
use pyo3::types::PyBytes;

use crate::class::Class;
use crate::contacts;
use crate::context::{key_of, key_to_python};
use crate::data::Data;
use crate::forgery::ClassMessages;
use crate::protocol::{ClassCommand, ClassEvent, ClassMessage, ClassPeer};
use crate::subject::ClassSubject;

impl Sharing for ClassSubject {
    fn call(&self, number: u64, call: Call) -> Option<ClassCommand> {
        let class = Class::numbered(self.class)?;
        let number = number as u32;
        class.ledger.note_ask(number);
        if matches!(call, Call::Own) {
            return Some(ClassCommand::scheduled(&class, number as usize - 1));
        }
        let made = Python::attach(|py| command(py, call));
        let made = made.map_err(|error| class.raise(error, || "in the workload".to_owned()));
        let (name, command) = made.ok()?;
        Some(ClassCommand::Call(number, command, name))
    }

    fn reply(number: u64, event: &ClassEvent) -> Option<Reply> {
        event.ends.filter(|ask| u64::from(*ask) == number)?;
        let (_, result) = event.fields.iter().find(|(name, _)| *name == "result")?;
        let malformed = || {
            format!(
                "cx.done got {}, which is no result of it",
                result.to_value()
            )
        };
        Some(reply(result).unwrap_or_else(|| Reply::Failed(malformed())))
    }

    fn as_fetch(asked: &ClassCommand) -> Option<(u64, Key)> {
        let ClassCommand::Call(number, command, "fetch") = asked else {
            return None;
        };
        let key = Python::attach(|py| key_of(&command.bind(py).get_item(1).ok()?))?;
        Some((u64::from(*number), key))
    }

    fn repeat(number: u64, call: Call) -> Option<ClassCommand> {
        let (name, command) = Python::attach(|py| command(py, call).ok())?;
        Some(ClassCommand::Call(number as u32, command, name))
    }

    fn receipt(&self, number: u64) -> Option<Receipt> {
        let class = Class::numbered(self.class)?;
        class.ledger.receipts().of_call(number as u32)
    }

    fn block_size(&self) -> Option<NonZeroU64> {
        let class = Class::numbered(self.class)?;
        Python::attach(|py| {
            class.classes(py).into_iter().find_map(|class| {
                let size = class.getattr("block_size").ok()?;
                NonZeroU64::new(size.extract::<u64>().ok()?)
            })
        })
    }

    fn contacts(peer: &ClassPeer) -> usize {
        let declared = Python::attach(|py| contacts::declared(peer.object()?.bind(py)).ok()?);
        declared.map_or(0, |contacts| contacts.len())
    }

    fn defines(&self, behaviour: Behaviour) -> bool {
        Class::numbered(self.class).is_some_and(|it| ClassMessages::defines(&it, behaviour))
    }

    fn messages(&self) -> Arc<dyn Messages<ClassMessage>> {
        Arc::new(ClassMessages::new(self.class))
    }
}

fn command(py: Python<'_>, call: Call) -> PyResult<(&'static str, Py<PyAny>)> {
    let int = |key| key_to_python(py, key);
    Ok(match call {
        Call::Lookup(key) => ("lookup", ("lookup", int(key)?).into_py_any(py)?),
        Call::Put(key, version, value) => {
            let versioned = (version.as_nanos(), PyBytes::new(py, &value));
            ("put", ("put", int(key)?, versioned).into_py_any(py)?)
        }
        Call::Get(key) => ("get", ("get", int(key)?).into_py_any(py)?),
        Call::Share(key, size) => ("share", ("share", int(key)?, size).into_py_any(py)?),
        Call::Fetch(key, size) => ("fetch", ("fetch", int(key)?, size).into_py_any(py)?),
        _ => unreachable!("every call has a command"),
    })
}

fn reply(result: &Data) -> Option<Reply> {
    let count = |number: &i64| u32::try_from(*number).ok();
    let peer = |data: &Data| match data {
        Data::Peer(peer) => Some(Peer(*peer)),
        _ => None,
    };
    Some(match result {
        Data::Int(replicas) => Reply::Replicas(count(replicas)? as usize),
        Data::Bool(true) => Reply::Fetched,
        Data::Text(why) => Reply::Failed(why.clone()),
        Data::None => Reply::Value(None),
        Data::Tuple(parts) => match &parts[..] {
            [Data::Int(version), Data::Bytes(value)] => {
                let version = Time::from_nanos(u64::try_from(*version).ok()?);
                Reply::Value(Some((version, value.clone())))
            }
            [Data::List(closest), Data::Int(hops), Data::Int(queries)] => {
                let closest = closest.iter().map(peer).collect::<Option<_>>()?;
                Reply::Closest(closest, count(hops)?, count(queries)?)
            }
            _ => return None,
        },
        _ => return None,
    })
}
