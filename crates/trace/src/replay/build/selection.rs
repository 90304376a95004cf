//! [`Selection`]: the part of a run that a replay shows, and why it may be refused.

use core::time::Duration;

use peerglass_core::Peer;
use peerglass_record::line::Shortened;
use thiserror::Error;

use super::operation_id::{OperationId, OperationIds};
use crate::Filter;
use crate::filter::{Look, Ranges};
use crate::replay::model::FEW_PEERS;

/// The part of a run that a replay shows. The default is the whole run.
#[derive(Clone, Debug, Default)]
pub struct Selection {
    pub(super) start: Option<Duration>,
    pub(super) end: Option<Duration>,
    /// The filter, with the peers whose records can pass it.
    filter: Option<(Filter, Ranges)>,
    pub(super) operation: Option<String>,
    /// The filter with which the run was recorded, once it is known to be partial.
    pub(super) recorded: Option<Filter>,
    /// The peer that runs the selected operation, and the operation's `number`, where its name
    /// contains them.
    owner: Option<Peer>,
    number: Option<u64>,
}

impl Selection {
    /// Limits the replay to the time from `start` to `end`, counted from the start of the run.
    #[must_use]
    pub fn window(self, start: Option<Duration>, end: Option<Duration>) -> Self {
        Self { start, end, ..self }
    }

    /// Keeps only the messages, timers, notes and operations whose records pass `filter`.
    #[must_use]
    pub fn filter(self, filter: Option<Filter>) -> Self {
        let filter = filter.map(|filter| {
            let peers = filter.bounds().peers;
            (filter, peers)
        });
        Self { filter, ..self }
    }

    /// Keeps only one operation, named like `p7:kad#1` or `ask 3`, and the time that it takes.
    #[must_use]
    pub fn operation(self, operation: Option<String>) -> Self {
        let name = operation.as_deref().unwrap_or_default();
        let peer = name.strip_prefix('p').and_then(|rest| rest.split_once(':'));
        let number = name.rsplit(['#', ' ']).next();
        Self {
            owner: peer.and_then(|(peer, _)| peer.parse().ok()).map(Peer),
            number: number.and_then(|number| number.parse().ok()),
            operation,
            ..self
        }
    }

    /// Returns whether this selects by more than time.
    pub(super) fn is_partial(&self) -> bool {
        let selects_peers = |recorded: &Filter| recorded.bounds().peers != Ranges::all();
        self.filter.is_some()
            || self.operation.is_some()
            || self.recorded.as_ref().is_some_and(selects_peers)
    }

    /// Returns whether the replay is known to have every message of its window. The filter of a
    /// partial run includes its time range, so any partial run may lack messages.
    pub(super) fn has_all_messages(&self) -> bool {
        !self.is_partial() && self.recorded.is_none()
    }

    pub(super) fn condition(&self) -> Option<&Filter> {
        self.filter.as_ref().map(|(filter, _)| filter)
    }

    pub(super) fn passes(&self, record: &dyn Look) -> bool {
        self.condition().is_none_or(|filter| filter.matches(record))
    }

    /// Returns whether `operation` is the selected one, or none is selected.
    #[inline]
    pub(super) fn is_of(
        &self,
        operation: Option<OperationId>,
        operation_ids: &OperationIds,
    ) -> bool {
        let Some(selected) = &self.operation else {
            return true;
        };
        operation.is_some_and(|name| {
            name.peer == self.owner
                && Some(name.number) == self.number
                && operation_ids.text(name) == *selected
        })
    }

    pub(super) fn owner(&self) -> Option<Peer> {
        self.owner
    }

    /// Returns whether the state and links of `peer` are kept, in a run of `peers`. In a large run,
    /// a replay of one operation has only those of its own peer.
    pub(super) fn keeps_state_of(&self, peer: Peer, peers: usize) -> bool {
        let filter = self.filter.as_ref();
        filter.is_none_or(|(_, peers)| peers.contains(peer.0.into()))
            && (peers <= FEW_PEERS || self.owner().is_none_or(|owner| owner == peer))
    }
}

/// An error that prevents building a replay.
#[derive(Clone, Debug, PartialEq, Error)]
#[error(transparent)]
pub struct ReplayError(#[from] Problem);

#[derive(Clone, Debug, PartialEq, Error)]
pub(super) enum Problem {
    #[error(
        "the replay would have more than {limit} {what}: select a window (start, end), a filter \
         or one operation"
    )]
    TooLarge { what: &'static str, limit: usize },
    #[error("the window starts at {start} s, after its end at {end} s: choose an earlier start")]
    EmptyWindow { start: f64, end: f64 },
    #[error(
        "the window starts at {start} s, but nothing happens after the last record at {last} s: \
         choose an earlier start"
    )]
    LateWindow { start: f64, last: f64 },
    #[error("the run was recorded only from {start} s to {end} s: choose a time in between")]
    NotRecorded { start: f64, end: f64 },
    #[error(
        "the selected records have no operation `{}`: write its name like p7:kad#1 or `ask 3`; \
         the table `operations` of a replay lists those of its window",
        Shortened(.0)
    )]
    NoOperation(String),
}
