//! [`Cue`]: an event of a run, in a form that other runs can repeat. A *script* is a list of cues.
//!
//! A cue names a message by the event that sent it, and not by its contents. A script therefore
//! still applies after some of its events have been removed, or the protocol has been corrected.
//!
//! Saved counterexamples store cues as JSON (docs/reference/checking.md): only add to that form.

use peerglass_core::Rng;
use serde::{Deserialize, Serialize};

pub use crate::partition::Partition;

/// The partition changes and waits in a run, each with the number of events that precede it.
pub type GlobalEvents = Vec<(usize, Act)>;

/// One event of a script.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct Cue {
    /// The action.
    #[serde(flatten)]
    pub act: Act,
    /// The peer that the action applies to. Partitions and waits ignore it.
    pub peer: u32,
    /// The index of the handler's outcome, modulo the number of outcomes.
    pub outcome: u32,
    /// Varies the handler's random numbers, if its outcomes are only a sample.
    pub salt: u32,
}

impl Cue {
    /// Returns a cue with these fields.
    #[must_use]
    pub const fn new(peer: u32, act: Act, outcome: u32, salt: u32) -> Self {
        Self {
            act,
            peer,
            outcome,
            salt,
        }
    }

    /// Returns a cue with a random outcome.
    pub(crate) fn drawn(peer: u32, act: Act, rng: &mut Rng) -> Self {
        let bits = rng.bits();
        Self::new(peer, act, bits as u32, (bits >> 32) as u32)
    }
}

/// The action of a [`Cue`].
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(tag = "what", rename_all = "snake_case")]
#[non_exhaustive]
pub enum Act {
    /// The peer starts or restarts.
    Start,
    /// The peer receives its next request.
    Ask,
    /// The peer crashes.
    Crash,
    /// The pending timer with this index fires, or else the first that can.
    #[serde(rename = "timer")]
    Fire {
        /// The index, in the order in which the timers were set.
        timer: u32,
        /// If set, the same time passes at the other peers.
        #[serde(rename = "timely")]
        is_timely: bool,
        /// If set, messages may be in flight, which is a fault. Otherwise they arrive first.
        #[serde(rename = "early")]
        is_early: bool,
    },
    /// A message arrives.
    Deliver(Origin),
    /// A message arrives, and stays in flight.
    #[serde(rename = "duplicate")]
    Copy(Origin),
    /// A message is lost.
    Lose(Origin),
    /// A partition replaces the current one.
    Partition(Box<Partition>),
    /// The partition heals.
    Heal,
    /// Time passes at all peers, but at none beyond its next timer.
    Wait {
        /// The time, in nanoseconds.
        nanos: u64,
        /// If set, timers without an effect fire meanwhile, and any other ends the wait.
        #[serde(rename = "delay", default, skip_serializing_if = "core::ops::Not::not")]
        is_delay: bool,
    },
}

/// Identifies a message to a given peer.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct Origin {
    /// The index of the cue that sent it.
    #[serde(rename = "sent_by")]
    pub cue: u32,
    /// The number of messages that the cue had sent to the same peer before this one.
    pub nth: u32,
}

impl Act {
    /// Returns the firing of a timer for which the same time passes at all peers.
    pub(crate) const fn timely(timer: u32, is_early: bool) -> Self {
        Act::Fire {
            timer,
            is_timely: true,
            is_early,
        }
    }

    pub(crate) fn origin_mut(&mut self) -> Option<&mut Origin> {
        match self {
            Act::Deliver(origin) | Act::Copy(origin) | Act::Lose(origin) => Some(origin),
            _ => None,
        }
    }
}
