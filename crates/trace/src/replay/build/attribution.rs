//! [`Attribution`]: which operation a message belongs to, found by causality alone.
//!
//! A step that names a peer announces the message that its handler sends to that peer; a step that
//! names none claims the handler's other messages. What other peers send because of such a message
//! belongs to the same operation, whether it is a response or a forwarded query. An ask has no
//! steps, so everything that follows from its command belongs to it.

use std::collections::{BTreeMap, VecDeque};
use std::fmt::Write as _;
use std::sync::Arc;

use peerglass_core::Peer;

use super::fields::number;
use crate::Kind;
use crate::filter::Look;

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
    /// With the record of their input, the latest first.
    handlers: VecDeque<(u64, Handler)>,
    /// By their sent record.
    messages: BTreeMap<u64, Tag>,
}

impl Attribution {
    /// Returns the operation of a sent record.
    pub(super) fn sent(&mut self, record: &dyn Look) -> Option<Arc<str>> {
        let handler = self.handler_of(record)?;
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

    /// Returns the operation of a step, command, event or fault, given the one that it `names`.
    pub(super) fn other(&mut self, record: &dyn Look, names: Option<&Name>) -> Option<Arc<str>> {
        if record.which() == Some(Kind::Step) {
            return self.step(record, names);
        }
        let tag = names.map(|ask| Tag {
            name: Arc::clone(&ask.text),
            owner: None,
        });
        let tag = tag.or_else(|| {
            let handler = self.handler_of(record)?;
            handler.inherited.clone().or(handler.claimed.clone())
        })?;
        let name = Arc::clone(&tag.name);
        // The application may answer an event with a command, as when it reads a block for a peer.
        self.handler(record.seq()).inherited = Some(tag);
        Some(name)
    }

    fn step(&mut self, step: &dyn Look, names: Option<&Name>) -> Option<Arc<str>> {
        let Some(Name { text: name, .. }) = names else {
            let inherited = self.handler_of(step)?.inherited.as_ref()?;
            return inherited
                .owner
                .is_none()
                .then(|| Arc::clone(&inherited.name));
        };
        if let Some(cause) = step.cause() {
            let (name, owner) = (Arc::clone(name), Some(step.peer()));
            let handler = self.handler(cause);
            match step.other() {
                Some(to) => handler.announced.push((to, Tag { name, owner })),
                None => handler.claimed = Some(Tag { name, owner }),
            }
        }
        Some(Arc::clone(name))
    }

    /// The handler that made `record`, if anything is known of it.
    fn handler_of(&mut self, record: &dyn Look) -> Option<&mut Handler> {
        let at = self.position(record.cause()?)?;
        Some(&mut self.handlers[at].1)
    }

    fn handler(&mut self, input: u64) -> &mut Handler {
        let at = self.position(input).unwrap_or_else(|| {
            self.handlers.truncate(HANDLERS);
            self.handlers.push_front((input, Handler::default()));
            0
        });
        &mut self.handlers[at].1
    }

    fn position(&self, input: u64) -> Option<usize> {
        self.handlers.iter().position(|(own, _)| *own == input)
    }
}

/// The name of an operation: `p7:kad#1`, `ask 3`, or on a real node `p7:ask 3`.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Name {
    /// The peer with which it ends. A simulated ask may end at any peer.
    pub(super) peer: Option<Peer>,
    pub(super) text: Arc<str>,
}

impl Name {
    /// The operation of a step, unless it belongs to none, or the ask that a command begins or a
    /// `done` event ends.
    pub(super) fn of(record: &dyn Look, kind: Kind, is_real: bool) -> Option<Self> {
        let (mut peer, mut text) = (Some(record.peer()), String::with_capacity(32));
        let written = match (kind, record.name()) {
            (Kind::Step, _) => {
                let number = record.operation_number().filter(|number| *number > 0)?;
                write!(text, "p{}:{}#{number}", peer?.0, record.protocol()?)
            }
            (Kind::Command, _) | (Kind::Event, Some("done")) => {
                let ask = number(record, "ask")?;
                // Each real node counts its own asks.
                peer = peer.filter(|_| is_real);
                match peer {
                    Some(peer) => write!(text, "{peer}:ask {ask}"),
                    None => write!(text, "ask {ask}"),
                }
            }
            _ => return None,
        };
        let text = written.ok().map(|()| text.into())?;
        Some(Self { peer, text })
    }
}
