//! [`Cue`]: an event of a run, in a form that other runs can repeat.
//!
//! A cue names a message by the event that sent it, and not by its contents. A script therefore
//! still applies after some of its events have been removed, or the protocol has been corrected.

use std::collections::BTreeSet;
use std::sync::Arc;

use peerglass_core::Rng;

use crate::path::{Detail, Moment, What};
use crate::system::{Surprise, System};

/// One event of a script.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct Cue {
    /// To whom it happens. A partition ignores it.
    pub peer: u32,
    /// What happens.
    pub act: Act,
    /// Which outcome the handler has, modulo their number.
    pub outcome: u32,
    /// Chooses the random numbers of which the outcomes are only a sample.
    pub salt: u32,
}

impl Cue {
    /// Returns a cue with these fields.
    #[must_use]
    pub const fn new(peer: u32, act: Act, outcome: u32, salt: u32) -> Self {
        Self {
            peer,
            act,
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

/// What a [`Cue`] does.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum Act {
    /// The peer starts or restarts.
    Start,
    /// The peer gets its next ask.
    Ask,
    /// The peer crashes.
    Crash,
    /// The pending timer with this index fires, or else the first that can.
    Fire {
        /// The index, in the order in which the timers were set.
        timer: u32,
        /// Whether the same time passes at the other peers.
        is_timely: bool,
        /// Whether messages may be in flight, which is a fault. Otherwise they arrive first.
        is_early: bool,
    },
    /// A message arrives.
    Deliver(Origin),
    /// A message arrives, and stays in flight.
    Copy(Origin),
    /// A message is lost.
    Lose(Origin),
    /// A partition replaces the present one. `None` heals it.
    Partition(Option<Arc<Partition>>),
}

/// Identifies a message to a given peer.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct Origin {
    /// The index of the cue that sent it.
    pub cue: u32,
    /// How many messages that cue had sent to the same peer before.
    pub nth: u32,
}

impl Origin {
    /// Returns the origin with these fields.
    #[must_use]
    pub const fn new(cue: u32, nth: u32) -> Self {
        Self { cue, nth }
    }
}

/// Links that drop all messages.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
#[non_exhaustive]
pub struct Partition {
    /// Messages from these peers are dropped.
    pub from: Vec<u32>,
    /// Messages to these peers are dropped.
    pub to: Vec<u32>,
    /// Whether messages in the other direction still arrive.
    pub is_one_way: bool,
    /// Whether it stays when the other faults end, if a majority is then up and connected.
    pub is_lasting: bool,
}

impl Partition {
    pub(crate) fn cuts(&self, from: u32, to: u32) -> bool {
        let leads = |from, to| self.from.contains(&from) && self.to.contains(&to);
        from != to && (leads(from, to) || (!self.is_one_way && leads(to, from)))
    }
}

impl Act {
    pub(crate) fn origin_mut(&mut self) -> Option<&mut Origin> {
        match self {
            Act::Deliver(origin) | Act::Copy(origin) | Act::Lose(origin) => Some(origin),
            _ => None,
        }
    }
}

/// Returns the script of a run without partitions.
pub(crate) fn of_path<S: System>(system: &S, path: &[Moment<S>], details: &[Detail]) -> Vec<Cue> {
    // The sender, the receiver, the message, and whether it is returned.
    let mut flights = Vec::<((usize, usize, &S::Message, bool), Origin)>::new();
    let (mut cues, mut down) = (Vec::new(), BTreeSet::new());
    for ((moment, detail), cue) in path.iter().zip(details).zip(0..) {
        let peer = moment.peer;
        let act = match &moment.what {
            What::Start => {
                down.remove(&peer);
                Act::Start
            }
            What::Crash => {
                down.insert(peer);
                Act::Crash
            }
            What::Ask(_) => Act::Ask,
            What::Timer(_) => Act::Fire {
                timer: detail.timer as u32,
                is_timely: false,
                is_early: moment.surprise.is_some(),
            },
            What::Message { from, message } => {
                let packet = (*from, peer, message, detail.is_unreachable);
                let mut equal = (0..flights.len()).filter(|at| flights[*at].0 == packet);
                // A crash cuts off the messages that were sent last.
                let at = match detail.is_cut_off {
                    true => equal.next_back(),
                    false => equal.next(),
                };
                let at = at.expect("a message of a run has been sent");
                let act = match moment.surprise {
                    Some(Surprise::Copied) => Act::Copy(flights[at].1),
                    Some(_) => Act::Lose(flights.remove(at).1),
                    None => Act::Deliver(flights.remove(at).1),
                };
                if down.contains(&peer) && detail.outcome > 0 {
                    flights.push(((peer, *from, message, true), Origin { cue, nth: 0 }));
                }
                // As in `World::close_stream`.
                let is_closed = detail.is_cut_off && system.is_streamed(message);
                let mut notices = flights.iter().map(|it| it.0).filter(|it| it.3);
                let is_notified = notices.any(|it| (it.0, it.1) == (*from, peer));
                if is_closed && !is_notified && !down.contains(&peer) {
                    flights.push(((*from, peer, message, true), Origin { cue, nth: 0 }));
                }
                act
            }
        };
        for (index, (to, message)) in moment.sent.iter().enumerate() {
            let nth = moment.sent[..index].iter().filter(|it| it.0 == *to).count() as u32;
            flights.push(((peer, *to, message, false), Origin { cue, nth }));
        }
        cues.push(Cue {
            peer: peer as u32,
            act,
            outcome: detail.outcome as u32,
            salt: detail.salt,
        });
    }
    cues
}
