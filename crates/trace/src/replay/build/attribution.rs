//! [`Attribution`]: which operation a message belongs to, found by causality alone.
//!
//! A step that names a peer announces the message that its handler sends to that peer; a step that
//! names none claims the handler's other messages. What other peers send because of such a message
//! belongs to the same operation, whether it is a response or a forwarded query. An ask has no
//! steps, so everything that follows from its command belongs to it.

use std::collections::BTreeMap;
use std::sync::Arc;

use peerglass_core::{Peer, Value};

use crate::filter::Look;
use crate::{Kind, Row};

/// How many handlers are remembered. Only a merged run interleaves them.
const HANDLERS: usize = 64;
/// How many messages in flight are remembered.
const MESSAGES: usize = 1 << 16;

#[derive(Clone, Debug)]
struct Tag {
    name: Arc<str>,
    /// The peer whose steps decide which of its own messages belong to the operation.
    owner: Option<Peer>,
}

/// What is known of the handling of one input.
#[derive(Debug, Default)]
struct Handler {
    /// The operation of the input.
    inherited: Option<Tag>,
    announced: Vec<(Peer, Tag)>,
    claimed: Option<Tag>,
}

#[derive(Debug, Default)]
pub(super) struct Attribution {
    /// By the record of their input.
    handlers: BTreeMap<u64, Handler>,
    /// By their sent record.
    messages: BTreeMap<u64, Tag>,
}

impl Attribution {
    /// Returns the operation of a sent record.
    pub(super) fn sent(&mut self, record: &dyn Look) -> Option<Arc<str>> {
        let handler = self.handlers.get_mut(&record.cause()?)?;
        let inherited = handler.inherited.clone();
        let inherited = inherited.filter(|tag| tag.owner != Some(record.peer()));
        let mut announced = handler.announced.iter();
        let announced = announced.position(|(to, _)| record.other() == Some(*to));
        let announced = announced.map(|at| handler.announced.remove(at).1);
        let tag = inherited.or(announced).or(handler.claimed.clone())?;
        let name = Arc::clone(&tag.name);
        self.messages.insert(record.seq(), tag);
        if self.messages.len() > MESSAGES {
            self.messages.pop_first();
        }
        Some(name)
    }

    /// Takes a received or dropped record.
    pub(super) fn arrived(&mut self, record: &dyn Look) {
        if let Some(tag) = record.cause().and_then(|sent| self.messages.remove(&sent)) {
            self.handler(record.seq()).inherited = Some(tag);
        }
    }

    /// Returns the operation of a step, command, event or fault.
    pub(super) fn other(&mut self, record: &Row) -> Option<Arc<str>> {
        if record.is(Kind::Step) {
            return self.step(record);
        }
        let tag = ask(record).map(|name| Tag {
            name: name.into(),
            owner: None,
        });
        let tag = tag.or_else(|| {
            let handler = self.handlers.get(&record.cause?)?;
            handler.inherited.clone().or(handler.claimed.clone())
        })?;
        let name = Arc::clone(&tag.name);
        // The application may answer an event with a command, as when it reads a block for a peer.
        self.handler(record.seq).inherited = Some(tag);
        Some(name)
    }

    fn step(&mut self, step: &Row) -> Option<Arc<str>> {
        let Some(operation) = own_operation(step) else {
            let inherited = self.handlers.get(&step.cause?)?.inherited.as_ref()?;
            return inherited
                .owner
                .is_none()
                .then(|| Arc::clone(&inherited.name));
        };
        let name: Arc<str> = format!("{}:{operation}", step.peer).into();
        if let Some(cause) = step.cause {
            let (name, owner) = (Arc::clone(&name), Some(step.peer));
            let handler = self.handler(cause);
            match step.other {
                Some(to) => handler.announced.push((to, Tag { name, owner })),
                None => handler.claimed = Some(Tag { name, owner }),
            }
        }
        Some(name)
    }

    fn handler(&mut self, input: u64) -> &mut Handler {
        if self.handlers.len() > HANDLERS {
            self.handlers.pop_first();
        }
        self.handlers.entry(input).or_default()
    }
}

/// The operation of a step, unless that is its peer's background maintenance.
pub(super) fn own_operation(step: &Row) -> Option<&str> {
    let operation = step.operation.as_deref();
    operation.filter(|operation| !operation.ends_with("#0"))
}

/// The name of the ask that a command begins or a `done` event ends.
pub(super) fn ask(record: &Row) -> Option<String> {
    let is_done = record.is(Kind::Event) && record.name.as_deref() == Some("done");
    match record.field("ask")? {
        Value::Number(ask) if is_done || record.is(Kind::Command) => Some(format!("ask {ask}")),
        _ => None,
    }
}
