//! [`Queue`]: the events to come, by time and then in the order in which they were added.

use std::collections::BTreeMap;

use peerglass_core::Time;

use super::routing::Envelope;
use crate::nemesis::Fault;

#[derive(Debug)]
pub(super) enum Event {
    /// A message arrives.
    Deliver(Envelope),
    /// Some of the messages that are held for a node may be delivered.
    Release(usize),
    /// A node's deadline in virtual time may have come.
    Wake(usize),
    /// The planned request with this number is due, unless a later one was planned.
    Request(u64),
    /// A client stops waiting for a reply, unless it has come.
    Timeout {
        client: usize,
        msg_id: i64,
        /// Whether the timeout has already been extended because the machine stalled.
        is_extended: bool,
    },
    /// A fault begins.
    Begin(Box<Fault>),
    /// A fault ends.
    End(Box<Fault>),
    /// The load ends.
    TimeLimit,
    /// The recovery time is over.
    Recovered,
    /// A worker makes its next final read.
    FinalRead(usize),
    /// The nodes' health is checked. One is always queued.
    Tick,
}

#[derive(Debug, Default)]
pub(super) struct Queue {
    events: BTreeMap<(Time, u64), Event>,
    /// The number of events ever pushed, which orders those with the same time.
    added: u64,
}

impl Queue {
    pub(super) fn push(&mut self, at: Time, event: Event) {
        self.added += 1;
        self.events.insert((at, self.added), event);
    }

    pub(super) fn next_time(&self) -> Time {
        let first = self.events.first_key_value();
        first.map_or(Time::MAX, |((at, _), _)| *at)
    }

    /// Removes the next event, if it is due at `now`.
    pub(super) fn pop(&mut self, now: Time) -> Option<(Time, Event)> {
        let first = self.events.first_entry().filter(|it| it.key().0 <= now)?;
        Some((first.key().0, first.remove()))
    }
}
