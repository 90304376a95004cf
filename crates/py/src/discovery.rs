//! Runs a `peerglass.Discovery` class with the workloads and measures of the built-in discovery
//! protocols.
//!
//! It runs as any other Python protocol. Its commands are pairs of a method's name and its
//! argument, and it ends a search with `cx.done(ask, Holders(…))`.
//!
//! Peers *announce* the items that they hold, and a search (`find`) returns an item's *holders*. A
//! *measure* is a metric of the run's summary. An item is identified by the number of the ask that
//! first announced it; later asks have that number in `about`.

use std::collections::HashSet;

use peerglass_core::Peer as Handle;
use peerglass_lab::internal::discovery::{self, ANNOUNCE, FIND, Located};
use peerglass_lab::subject::{Ask, Seen};
use peerglass_lab::summary::Measure;
use pyo3::IntoPyObjectExt;
use pyo3::prelude::*;
use pyo3::types::PyBytes;

use crate::class::Class;
use crate::data::Data;
use crate::error::PeerglassError;
use crate::peer::Peer;
use crate::protocol::{ClassCommand, ClassEvent, JOIN};
use crate::subject::ClassSubject;
use crate::text::as_value;

/// Returns the names of the messages that searches consist of, if `class` is a discovery protocol.
pub(crate) fn search_messages(class: &Class) -> Option<Vec<String>> {
    let names = Python::attach(|py| {
        let module = py.import("peerglass.discovery")?;
        let classes = class.classes(py);
        module
            .call_method1("finding", (classes.first(),))?
            .extract()
    });
    or_raise(class, names)?
}

/// Returns the command that gives a new peer its contacts.
pub(crate) fn join(class: &Class, contacts: &[Handle]) -> Option<ClassCommand> {
    if !class.shares_files {
        search_messages(class)?;
    }
    let contacts: Vec<Peer> = contacts.iter().map(|peer| Peer(peer.0)).collect();
    or_raise(class, Python::attach(|py| call(py, JOIN, "join", contacts)))
}

/// Returns the command for one operation of a workload of this kind.
pub(crate) fn command(class: &Class, kind: &str, ask: &mut Ask<'_>) -> Option<ClassCommand> {
    let number = ask.number as u32;
    let item = discovery::item(kind, ask).to_bytes();
    let method = if kind == FIND { FIND } else { ANNOUNCE };
    class.ledger.note_ask(number);
    or_raise(
        class,
        Python::attach(|py| call(py, number, method, PyBytes::new(py, &item))),
    )
}

fn call<'py>(
    py: Python<'py>,
    number: u32,
    method: &str,
    argument: impl IntoPyObject<'py>,
) -> PyResult<ClassCommand> {
    let command = (method, argument).into_bound_py_any(py)?;
    let shown = as_value(&command);
    Ok(ClassCommand::Unscheduled(number, command.unbind(), shown))
}

fn or_raise<T>(class: &Class, result: PyResult<T>) -> Option<T> {
    result
        .map_err(|error| class.raise(error, || "in the discovery workload".to_owned()))
        .ok()
}

/// Returns the result of a search, if `event` ends an ask with a well-formed `Holders`.
pub(crate) fn located(event: &ClassEvent) -> Option<Located> {
    let number = event.ends?.into();
    let (_, result) = event.fields.iter().find(|(name, _)| *name == "result")?;
    let Data::Message(shape, parts) = result else {
        return None;
    };
    let ("Holders", [peers, Data::Int(hops)]) = (shape.name, &parts[..]) else {
        return None;
    };
    let (Data::List(peers) | Data::Tuple(peers) | Data::Set(peers) | Data::FrozenSet(peers)) =
        peers
    else {
        return None;
    };
    let handle = |peer: &Data| match peer {
        Data::Peer(peer) => Some(Handle(*peer)),
        Data::Int(peer) => u32::try_from(*peer).ok().map(Handle),
        _ => None,
    };
    Some(Located {
        number,
        holders: peers.iter().map(handle).collect::<Option<_>>()?,
        hops: u32::try_from(*hops).ok()?,
    })
}

/// Returns the measures of a run; none unless `class` is a discovery protocol.
pub(crate) fn measures(class: &Class, seen: &Seen<'_, ClassSubject>) -> Vec<Measure> {
    let Some(search_messages) = search_messages(class) else {
        return Vec::new();
    };
    refuse_other_results(class, seen);
    let search_messages: Vec<&str> = search_messages.iter().map(String::as_str).collect();
    warn_of_misspelling(class, seen);
    discovery::measures(seen, &search_messages, &verified_results(seen))
}

/// Returns [`located`] for the results in which every listed peer has really announced the item.
/// Unlike a built-in protocol, a class could name every peer without searching.
pub(crate) fn verified_results(
    seen: &Seen<'_, ClassSubject>,
) -> impl Fn(&ClassEvent) -> Option<Located> {
    let announcements = seen.asked.iter().filter(|asked| asked.kind != FIND);
    let announced: HashSet<(u64, Handle)> = announcements
        .map(|asked| (asked.about.unwrap_or(asked.number), asked.peer))
        .collect();
    move |event: &ClassEvent| {
        let found = located(event)?;
        let item = seen.asked.get(found.number as usize - 1)?.about?;
        let mut holders = found.holders.iter();
        holders
            .all(|peer| announced.contains(&(item, *peer)))
            .then_some(found)
    }
}

fn warn_of_misspelling(class: &Class, seen: &Seen<'_, ClassSubject>) {
    if !seen.asked.iter().any(|asked| asked.kind == FIND) {
        return;
    }
    let sent: Vec<&str> = seen.messages.keys().map(String::as_str).collect();
    let warned = Python::attach(|py| {
        let module = py.import("peerglass.discovery")?;
        let classes = class.classes(py);
        module
            .call_method1("warn_of_unsent", (classes.first(), sent))
            .map(drop)
    });
    or_raise(class, warned);
}

/// Raises if a search ended with anything but `Holders`: it would silently count as not found.
fn refuse_other_results(class: &Class, seen: &Seen<'_, ClassSubject>) {
    let is_find = |ask: &u32| {
        seen.asked
            .get(*ask as usize - 1)
            .is_some_and(|asked| asked.kind == FIND)
    };
    for peer in &seen.peers {
        for (at, event) in peer.events {
            if event.ends.filter(is_find).is_some() && located(event).is_none() {
                let why = "a `find` must end with cx.done(ask, pg.Holders([peer, …], hops)), or with \
                           pg.Holders() if nothing was found";
                let place = || format!("in cx.done of {}, at {at} s", peer.peer);
                return class.raise(PeerglassError::new_err(why), place);
            }
        }
    }
}
