//! [`Slot`]: one peer's protocol and host, with 48 bytes of engine state.

use peerglass_core::{Protocol, Time};

use crate::condition::Condition;
use crate::connections::Connections;
use crate::links::Links;
use crate::{Access, Host};

/// The state of one peer.
///
/// Every message reads part of it, which in a large network misses the cache. It is therefore
/// aligned to a cache line, and the field order matters: first the fields that every event needs,
/// then the protocol, which is ordered the same way, and last the rarely used fields.
#[repr(C, align(64))]
pub(crate) struct Slot<P: Protocol, H> {
    /// The peer's active faults and NAT, if any.
    pub(crate) condition: Option<Box<Condition<P, H>>>,
    /// Counts the peer's steps and the events that it causes. RNGs and stamps are derived from it.
    pub(crate) count: u64,
    /// The incarnation number, incremented by each crash. Timers of earlier incarnations are
    /// ignored.
    pub(crate) incarnation: u32,
    /// The index of the peer's access links in `World::access_classes`.
    pub(crate) access: u32,
    /// The number of messages delivered to the protocol, in all incarnations.
    pub(crate) received: u32,
    pub(crate) state: State,
    /// Whether the access link is in a loss burst (the bad state of the Gilbert-Elliott model).
    pub(crate) in_loss_burst: bool,
    pub(crate) protocol: P,
    pub(crate) host: H,
    /// The packets queued on the peer's access links.
    pub(crate) links: Option<Box<Links<P>>>,
    /// The peer's connections, if the transport has handshakes.
    pub(crate) connections: Option<Box<Connections>>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum State {
    /// The peer has not joined yet.
    Waiting,
    Up,
    Down,
}

impl<P: Protocol, H> Slot<P, H> {
    pub(crate) fn new(protocol: P, host: H) -> Self {
        Self {
            protocol,
            host,
            count: 0,
            links: None,
            connections: None,
            condition: None,
            incarnation: 0,
            access: 0,
            received: 0,
            state: State::Waiting,
            in_loss_burst: false,
        }
    }

    /// Increments the peer's counter and returns it.
    #[inline]
    pub(crate) fn tick(&mut self) -> u64 {
        self.count += 1;
        self.count
    }

    /// Returns the peer's current access links: a fault's override, or its entry in `kinds`.
    #[inline]
    pub(crate) fn access(&self, kinds: &[Access]) -> Access {
        let throttled = self
            .condition
            .as_deref()
            .and_then(|condition| condition.access);
        throttled.unwrap_or(kinds[self.access as usize])
    }

    /// Returns whether the peer has left permanently by `now`.
    pub(crate) fn has_left(&self, now: Time) -> bool
    where
        H: Host<P>,
    {
        self.host.leaves_at().is_some_and(|at| at <= now)
    }

    /// Returns the time on the peer's own clock.
    #[inline]
    pub(crate) fn clock(&mut self, now: Time) -> Time {
        match self
            .condition
            .as_deref_mut()
            .and_then(|condition| condition.clock.as_mut())
        {
            Some(clock) => clock.read(now),
            None => now,
        }
    }
}
