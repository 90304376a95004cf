//! [`Attribution`]: which operation a message belongs to, found by causality alone.
//!
//! If a step names a peer, the next message that its handler sends to that peer belongs to the
//! step's operation (the step *announces* it). If a step names no peer, the handler's other
//! messages belong to its operation (the step *claims* them). What other peers send because of such
//! a message belongs to the same operation, whether it is a response or a forwarded query. An *ask*
//! (an application request) has no steps, so everything that follows from its command belongs to
//! it.

use std::collections::VecDeque;

use peerglass_core::Peer;
use rustc_hash::FxHashMap;

use super::operation_id::OperationId;
use crate::Kind;
use crate::filter::Look;

/// The number of handlers remembered. Only a merged run interleaves them.
const MAX_HANDLERS: usize = 64;
/// The maximum number of messages in flight remembered. Beyond that, the older half is forgotten.
const MAX_MESSAGES: usize = 1 << 21;
/// The message limit for real nodes, most of whose messages have no recorded outcome.
const MAX_MESSAGES_REAL: usize = 100_000;

/// The operation to which a message or a handler is attributed.
#[derive(Clone, Copy, Debug)]
pub(super) struct Tag {
    pub(super) name: OperationId,
    /// True for an operation with steps, false for an ask. At the peer that runs such an operation,
    /// messages do not inherit the tag: a step must announce or claim them.
    pub(super) is_owned: bool,
}

/// The attribution state of one input's handler.
#[derive(Clone, Debug, Default)]
pub(super) struct Handler {
    /// The sequence number of the input's record.
    pub(super) input: u64,
    /// The operation of the input.
    pub(super) inherited: Option<Tag>,
    /// The other peers that its steps name, each with the step's operation. The next message to
    /// such a peer consumes the entry.
    pub(super) announced: Vec<(Peer, Tag)>,
    /// The operation of its latest step that names no other peer.
    pub(super) claimed: Option<Tag>,
}

/// The handlers, and the messages in flight in the order of their sending.
pub(super) type Saved = (Vec<Handler>, Vec<(u64, Option<Tag>)>);

#[derive(Debug, Default)]
pub(super) struct Attribution {
    /// Whether the records come from real nodes rather than a simulation.
    is_real: bool,
    /// The recent handlers, latest first.
    handlers: VecDeque<Handler>,
    /// The highest input in `handlers`, which saves searching for a new one.
    latest: u64,
    /// The messages in flight, by their sent record.
    messages: FxHashMap<u64, Option<Tag>>,
}

impl Attribution {
    pub(super) fn new(is_real: bool) -> Self {
        Self {
            is_real,
            ..Self::default()
        }
    }

    pub(super) fn restore((handlers, messages): Saved) -> Self {
        Self {
            is_real: false,
            latest: handlers.iter().map(|it| it.input).max().unwrap_or(0),
            handlers: handlers.into(),
            messages: messages.into_iter().collect(),
        }
    }

    pub(super) fn save(&self) -> Saved {
        let mut messages = Vec::from_iter(self.messages.clone());
        messages.sort_unstable_by_key(|(sent, _)| *sent);
        (self.handlers.clone().into(), messages)
    }

    /// Returns the number of messages in flight.
    pub(super) fn len(&self) -> usize {
        self.messages.len()
    }

    /// Returns the operation of a sent record.
    pub(super) fn sent(&mut self, record: &(impl Look + ?Sized)) -> Option<OperationId> {
        let tag = self.handler_of(record.cause()).and_then(|handler| {
            let is_inheritable = |tag: &Tag| !tag.is_owned || tag.name.peer != Some(record.peer());
            let mut announced = handler.announced.iter();
            let announced = announced.position(|(to, _)| record.other() == Some(*to));
            let announced = announced.map(|at| handler.announced.remove(at).1);
            let inherited = handler.inherited.filter(is_inheritable);
            inherited.or(announced).or(handler.claimed)
        });
        self.messages.insert(record.seq(), tag);
        let limit = if self.is_real {
            MAX_MESSAGES_REAL
        } else {
            MAX_MESSAGES
        };
        if self.messages.len() > limit {
            self.messages = self.save().1.into_iter().skip(limit / 2).collect();
        }
        Some(tag?.name)
    }

    /// Takes a received or dropped record, and returns whether its message was in flight.
    pub(super) fn arrived(&mut self, record: &(impl Look + ?Sized)) -> bool {
        let found = record.cause().and_then(|sent| self.messages.remove(&sent));
        if let Some(Some(tag)) = found {
            self.handler(record.seq()).inherited = Some(tag);
        }
        found.is_some()
    }

    /// Returns the operation of a step, command, event or fault, given the operation that the
    /// record itself names (`own`).
    pub(super) fn other(
        &mut self,
        record: &(impl Look + ?Sized),
        kind: Kind,
        own: Option<OperationId>,
    ) -> Option<OperationId> {
        let is_owned = kind == Kind::Step;
        let tag = own.map(|name| Tag { name, is_owned });
        if is_owned {
            return self.step(record, tag);
        }
        let tag = tag.or_else(|| {
            let handler = self.handler_of(record.cause())?;
            handler.inherited.or(handler.claimed)
        })?;
        // The application may answer an event with a command, as when it reads a block for a peer.
        self.handler(record.seq()).inherited = Some(tag);
        Some(tag.name)
    }

    fn step(&mut self, step: &(impl Look + ?Sized), tag: Option<Tag>) -> Option<OperationId> {
        let Some(tag) = tag else {
            let inherited = self.handler_of(step.cause())?.inherited?;
            return (!inherited.is_owned).then_some(inherited.name);
        };
        if let Some(cause) = step.cause() {
            let handler = self.handler(cause);
            match step.other() {
                Some(to) => handler.announced.push((to, tag)),
                None => handler.claimed = Some(tag),
            }
        }
        Some(tag.name)
    }

    /// Returns the handler of an input, if one is remembered.
    #[inline]
    fn handler_of(&mut self, input: Option<u64>) -> Option<&mut Handler> {
        let at = self.position(input?)?;
        Some(&mut self.handlers[at])
    }

    #[inline]
    fn handler(&mut self, input: u64) -> &mut Handler {
        let at = self.position(input).unwrap_or_else(|| {
            let oldest = self.handlers.remove(MAX_HANDLERS);
            let mut announced = oldest.map(|it| it.announced).unwrap_or_default();
            announced.clear();
            self.handlers.push_front(Handler {
                input,
                announced,
                ..Handler::default()
            });
            self.latest = self.latest.max(input);
            0
        });
        &mut self.handlers[at]
    }

    #[inline]
    fn position(&self, input: u64) -> Option<usize> {
        if input > self.latest {
            return None;
        }
        self.handlers.iter().position(|own| own.input == input)
    }
}
