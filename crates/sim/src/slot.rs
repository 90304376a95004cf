//! [`Slot`]: what the engine keeps of one peer besides its protocol and host: 48 bytes.

use peerglass_core::{Protocol, Time};

use crate::Access;
use crate::condition::Condition;
use crate::connections::Connections;
use crate::links::Links;

/// One peer's place in the engine.
///
/// Every message reads some of it, in a large network from memory that is not in the cache, line by
/// line. So it begins with a line, and the order of the fields counts: first what every event
/// needs, then the protocol, which does the same, and last what is rarely asked for.
#[repr(C, align(64))]
pub(crate) struct Slot<P: Protocol, H> {
    /// What is the matter with it, if anything.
    pub(crate) condition: Option<Box<Condition<P, H>>>,
    /// Counts the peer's steps and the events it causes: dice and stamps derive from it.
    pub(crate) count: u64,
    /// Counts the peer's lives. Timers of a former life are dead.
    pub(crate) life: u32,
    /// Which of the engine's kinds of access links it has.
    pub(crate) access: u32,
    /// How many messages have reached its protocol, in all its lives.
    pub(crate) received: u32,
    pub(crate) state: State,
    /// Whether its access link loses in bursts at the moment (Gilbert and Elliott's bad state).
    pub(crate) bad: bool,
    pub(crate) protocol: P,
    pub(crate) host: H,
    /// What waits on its access links.
    pub(crate) links: Option<Box<Links<P>>>,
    /// Its connections, if they cost handshakes.
    pub(crate) connections: Option<Box<Connections>>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum State {
    /// It has not joined yet.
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
            life: 0,
            access: 0,
            received: 0,
            state: State::Waiting,
            bad: false,
        }
    }

    /// The next number of the peer's own counter.
    #[inline]
    pub(crate) fn tick(&mut self) -> u64 {
        self.count += 1;
        self.count
    }

    /// The access links that the peer has at the moment, of these kinds.
    #[inline]
    pub(crate) fn access(&self, kinds: &[Access]) -> Access {
        let restrained = self
            .condition
            .as_deref()
            .and_then(|condition| condition.access);
        restrained.unwrap_or(kinds[self.access as usize])
    }

    /// What the peer's own clock shows.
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
