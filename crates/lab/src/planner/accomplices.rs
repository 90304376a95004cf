//! The periods in which peers collude.
//!
//! An *accomplice* is a colluding peer: an attacker of a `sybil` or `eclipse` fault, or any peer
//! while it has the Byzantine behaviour `lie`. A peer that is down or has not joined is not an
//! accomplice.

use std::collections::BTreeMap;
use std::ops::Range;

use peerglass_core::{Peer, Time};

use super::{PeerStrike, Strike};
use crate::scenario::{Behaviour, Join};

/// Returns the periods in which each peer is an accomplice. `fault_events` must be sorted by time.
pub(super) fn periods(joins: &[Join], fault_events: &[(Time, Strike)]) -> Vec<(Peer, Range<Time>)> {
    let sybils = joins.iter().zip(0..).filter(|(join, _)| join.key.is_some());
    let lie_faults = of_peers(fault_events).filter(|(_, _, what)| is_lie(what));
    let mut candidates: BTreeMap<Peer, Candidate> = sybils
        .map(|(_, peer)| Peer(peer))
        .chain(lie_faults.map(|(_, peer, _)| peer))
        .filter_map(|peer| Some((peer, Candidate::of(joins.get(peer.index())?))))
        .collect();
    let mut periods = Vec::new();
    for (at, peer, what) in of_peers(fault_events) {
        if let Some(candidate) = candidates.get_mut(&peer) {
            periods.extend(candidate.change(at, what).map(|period| (peer, period)));
        }
    }
    let open = candidates.iter().filter(|(_, it)| it.colludes());
    periods.extend(open.map(|(peer, it)| (*peer, it.since..Time::MAX)));
    periods
}

/// A peer that is an accomplice at some time.
struct Candidate {
    is_sybil: bool,
    is_lying: bool,
    is_down: bool,
    /// The start of the current or next period. It is never before the peer's join.
    since: Time,
}

impl Candidate {
    fn of(join: &Join) -> Self {
        Self {
            is_sybil: join.key.is_some(),
            is_lying: false,
            is_down: false,
            since: join.at,
        }
    }

    fn colludes(&self) -> bool {
        (self.is_sybil || self.is_lying) && !self.is_down
    }

    /// Applies a fault event, and returns the period of collusion that it ends, if any.
    fn change(&mut self, at: Time, what: &PeerStrike) -> Option<Range<Time>> {
        let colluded = self.colludes();
        match what {
            PeerStrike::Bend(_) => self.is_lying = is_lie(what),
            PeerStrike::Crash => self.is_down = true,
            PeerStrike::Restart { .. } => self.is_down = false,
            _ => {}
        }
        if !colluded {
            self.since = self.since.max(at);
        }
        (colluded && !self.colludes()).then_some(self.since..at)
    }
}

fn of_peers(fault_events: &[(Time, Strike)]) -> impl Iterator<Item = (Time, Peer, &PeerStrike)> {
    fault_events.iter().filter_map(|(at, strike)| match strike {
        Strike::Peer { peer, what } => Some((*at, *peer, what)),
        _ => None,
    })
}

fn is_lie(what: &PeerStrike) -> bool {
    matches!(what, PeerStrike::Bend(Some(Behaviour::Lie(_))))
}
