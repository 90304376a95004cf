//! Joining again after an outage or a partition.
//!
//! A peer cannot tell whether a silent contact has left, or whether one of the two is cut off. That
//! it has other contacts proves nothing: they may have joined through it, or be on its side of a
//! partition. It therefore keeps its bootstrap peers and the last few contacts that it lost, and
//! tries each silent one with exponential backoff until it answers:
//!
//! ```text
//!   period    1  2  3  4  5  6  7  8  9  …  15  …  21  …
//!   attempt      ●  ●     ●           ●     ●      ●
//! ```
//!
//! Time is counted in the overlay's own maintenance periods, and the overlay decides which message
//! an attempt is. While all peers answer, this costs no message, timer or random number.

use peerglass_core::Peer;

/// The maximum number of bootstrap peers kept.
const MAX_BOOTSTRAP: usize = 8;
/// The maximum number of other silent peers kept. It is small because most have left for good.
const MAX_LOST: usize = 3;
/// The number of periods until the first attempt. The first period may end at any moment, so it
/// leaves no time for an answer.
const FIRST_PAUSE: u32 = 2;
/// The maximum number of periods between two attempts.
const LONGEST_PAUSE: u32 = 6;

/// The peers through which one peer joins again.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash)]
pub(crate) struct Rejoin {
    bootstrap: Vec<Peer>,
    /// The peers whose answer is awaited, oldest first.
    silent: Vec<Silent>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
struct Silent {
    peer: Peer,
    /// The number of periods between the last attempt and the next, or 0 before the first.
    pause: u32,
    /// The number of periods until the next attempt.
    due_in: u32,
}

impl Rejoin {
    /// Replaces the bootstrap peers of the peer `me`.
    pub(crate) fn set_bootstrap(&mut self, contacts: &[Peer], me: Peer) {
        let others = contacts.iter().copied().filter(|peer| *peer != me);
        self.bootstrap = others.take(MAX_BOOTSTRAP).collect();
    }

    /// Returns the bootstrap peers that may be contacted at any time: those without a backoff.
    pub(crate) fn bootstrap(&self) -> Vec<Peer> {
        let all = self.bootstrap.iter().copied();
        all.filter(|peer| !self.is_retried(*peer)).collect()
    }

    /// Returns whether `peer` is a bootstrap peer with a backoff.
    pub(crate) fn retries_bootstrap(&self, peer: Peer) -> bool {
        self.bootstrap.contains(&peer) && self.is_retried(peer)
    }

    /// Schedules attempts to reach `peer`, which has failed or has just been asked to admit this
    /// peer. They go on until it has [answered](Self::answered).
    pub(crate) fn await_answer(&mut self, peer: Peer) {
        if self.silent.iter().any(|it| it.peer == peer) {
            return;
        }
        self.silent.push(Silent {
            peer,
            pause: 0,
            due_in: FIRST_PAUSE,
        });
        let is_lost = |it: &Silent| !self.bootstrap.contains(&it.peer);
        while self.silent.iter().filter(|it| is_lost(it)).count() > MAX_LOST
            && let Some(oldest) = self.silent.iter().position(is_lost)
        {
            self.silent.remove(oldest);
        }
    }

    /// Ends the attempts to reach `peer`. Returns true if there were any, in which case it may
    /// belong to a separate overlay by now.
    pub(crate) fn answered(&mut self, peer: Peer) -> bool {
        let was_retried = self.is_retried(peer);
        self.silent.retain(|it| it.peer != peer);
        was_retried
    }

    /// Ends a period, and returns the peers to try now.
    pub(crate) fn on_period(&mut self) -> Vec<Peer> {
        let mut due = Vec::new();
        for silent in &mut self.silent {
            silent.due_in -= 1;
            if silent.due_in == 0 {
                silent.pause = (2 * silent.pause).clamp(1, LONGEST_PAUSE);
                silent.due_in = silent.pause;
                due.push(silent.peer);
            }
        }
        due
    }

    /// Visits every peer that is kept.
    pub(crate) fn peers(&self, visit: &mut dyn FnMut(Peer)) {
        let silent = self.silent.iter().map(|it| it.peer);
        let lost = silent.filter(|peer| !self.bootstrap.contains(peer));
        self.bootstrap.iter().copied().chain(lost).for_each(visit);
    }

    fn is_retried(&self, peer: Peer) -> bool {
        self.silent.iter().any(|it| it.peer == peer && it.pause > 0)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_silent_peer_is_tried_with_backoff_until_it_answers() {
        let mut rejoin = Rejoin::default();
        rejoin.set_bootstrap(&[0, 1, 2].map(Peer), Peer(0));
        let attempts = (1..=22).filter(|_| {
            // A further failure does not reset the backoff.
            rejoin.await_answer(Peer(1));
            rejoin.on_period() == [Peer(1)]
        });
        assert_eq!(Vec::from_iter(attempts), [2, 3, 5, 9, 15, 21]);
        assert_eq!(rejoin.bootstrap(), [Peer(2)]);
        assert!(rejoin.answered(Peer(1)));
        assert_eq!(rejoin.bootstrap(), [Peer(1), Peer(2)]);
        assert!((0..20).all(|_| rejoin.on_period().is_empty()));
    }

    #[test]
    fn lost_contacts_displace_each_other_but_no_bootstrap_peer() {
        let mut rejoin = Rejoin::default();
        rejoin.set_bootstrap(&[Peer(1)], Peer(0));
        (1..100).for_each(|peer| rejoin.await_answer(Peer(peer)));
        assert_eq!(rejoin.on_period(), []);
        assert_eq!(rejoin.on_period(), [1, 97, 98, 99].map(Peer));
    }
}
