//! [`Attributes`]: the fields that most messages of a backlog have in common.
//!
//! They take several times the memory of a short body, so equal values are interned. See
//! `xtask/bench/backlog.py` for what a copy costs.

use std::collections::BTreeMap;
use std::hash::{DefaultHasher, Hash, Hasher};
use std::sync::Arc;

use super::Relayed;
use crate::envelope::{Id, Kind};
use crate::headers::Headers;
use crate::interface::State;
use crate::keys::PublicKey;

/// The part of a [`Draft`](super::Draft) that it may share with others.
#[derive(Clone, Debug, PartialEq)]
pub(crate) struct Attributes {
    pub(crate) to: PublicKey,
    pub(crate) kind: Kind,
    pub(crate) topic: String,
    pub(crate) is_private: bool,
    pub(crate) state: State,
    /// For `Kind::Hold`, the final recipient and the id of the inner message. For `Kind::Forward`,
    /// the original sender.
    pub(crate) relayed_for: Option<Relayed>,
    pub(crate) headers: Headers,
    /// Whether the message is kept after its delivery, because its id may be looked up again.
    pub(crate) is_remembered: bool,
    /// The hash of its idempotency key, if that is not its id. It is found under both.
    pub(crate) alias: Option<Id>,
}

/// The attributes that are in use. Of those with the same fingerprint, it has only the latest.
#[derive(Clone, Debug, Default)]
pub(super) struct Interner(BTreeMap<u64, Arc<Attributes>>);

impl Interner {
    /// Replaces `attributes` with an equal value that is in use, if there is one.
    pub(super) fn intern(&mut self, attributes: &mut Arc<Attributes>) {
        let key = attributes.fingerprint();
        match self.0.get(&key) {
            Some(known) if *known == *attributes => *attributes = Arc::clone(known),
            _ => drop(self.0.insert(key, Arc::clone(attributes))),
        }
    }

    /// Forgets `attributes` if the caller is their last user.
    pub(super) fn release(&mut self, attributes: &Arc<Attributes>) {
        if Arc::strong_count(attributes) == 2 {
            self.0.remove(&attributes.fingerprint());
        }
    }
}

impl Attributes {
    /// Hashes the fields by which the interleaved streams of a backlog differ.
    fn fingerprint(&self) -> u64 {
        let mut hasher = DefaultHasher::new();
        let headers = &self.headers;
        let state = core::mem::discriminant(&self.state);
        (self.to, &self.topic, state, self.is_remembered).hash(&mut hasher);
        (
            headers.subscription,
            headers.priority,
            &headers.content_type,
        )
            .hash(&mut hasher);
        hasher.finish()
    }
}
