//! Who was there when: the crashes and restarts of a plan, kept after the engine has taken it over.

use peerglass_core::{Peer, Time};

use super::{Course, PeerStrike, Strike};

/// Every planned crash and restart: who, when, and whether it is up from then on. Sorted.
#[derive(Clone, Debug, Default)]
pub(crate) struct Presence(Vec<(Peer, Time, bool)>);

impl Presence {
    pub(super) fn of(strikes: &[(Time, Strike)]) -> Self {
        let change = |(at, strike): &(Time, Strike)| match strike {
            Strike::Peer {
                peer,
                what: PeerStrike::Crash,
            } => Some((*peer, *at, false)),
            Strike::Peer {
                peer,
                what: PeerStrike::Restart { .. },
            } => Some((*peer, *at, true)),
            _ => None,
        };
        let mut changes: Vec<_> = strikes.iter().filter_map(change).collect();
        changes.sort_unstable();
        Self(changes)
    }

    /// Those up to `end`, in the order of time.
    pub(crate) fn in_order(&self, end: Time) -> Vec<(Time, Peer, bool)> {
        let changes = self.0.iter().filter(|(_, at, _)| *at <= end);
        let mut changes: Vec<_> = changes.map(|(peer, at, up)| (*at, *peer, *up)).collect();
        changes.sort_unstable();
        changes
    }
}

impl<C> Course<C> {
    /// Whether `peer` is there when something is asked of it at `at`: at one instant, who comes in
    /// does so first, and who goes is gone.
    pub(crate) fn is_there(&self, peer: Peer, at: Time) -> bool {
        let joined = self.joins.get(peer.index()).map(|join| join.at);
        let changes = &self.presence.0;
        let last = changes.partition_point(|(other, when, _)| (*other, *when) <= (peer, at));
        let last = last.checked_sub(1).map(|last| changes[last]);
        joined.is_some_and(|joined| joined <= at)
            && last.is_none_or(|(other, _, up)| other != peer || up)
    }

    /// Whether `peer` is there from then on until `end`.
    pub(crate) fn stays(&self, peer: Peer, from: Time, end: Time) -> bool {
        let changes = &self.presence.0;
        let next = changes.partition_point(|(other, when, _)| (*other, *when) <= (peer, from));
        let goes = changes.get(next);
        self.is_there(peer, from)
            && goes.is_none_or(|(other, when, _)| *other != peer || *when > end)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::plan::Join;

    #[test]
    fn a_peer_is_there_from_its_join_to_its_crash_and_again_after_its_restart() {
        let secs = Time::from_secs;
        let strike = |at, peer, what| {
            let peer = Peer(peer);
            (secs(at), Strike::Peer { peer, what })
        };
        let strikes = vec![
            strike(20, 1, PeerStrike::Crash),
            strike(25, 0, PeerStrike::Crash),
            strike(30, 1, PeerStrike::Restart { fresh: true }),
        ];
        let joins = [5, 10].map(|at| Join {
            at: secs(at),
            contacts: Vec::new(),
            key: None,
        });
        let course: Course<()> = Course {
            joins: joins.to_vec(),
            commands: Vec::new(),
            nats: Vec::new(),
            accomplices: Vec::new(),
            presence: Presence::of(&strikes),
            strikes,
        };
        let there = |peer, at| course.is_there(Peer(peer), secs(at));
        assert_eq!(
            [4, 5, 24, 25, 99].map(|at| there(0, at)),
            [false, true, true, false, false]
        );
        assert_eq!(
            [9, 10, 20, 29, 30].map(|at| there(1, at)),
            [false, true, false, false, true]
        );
        assert!(!there(7, 50));
        let stays = |from, end| course.stays(Peer(1), secs(from), secs(end));
        assert!(stays(10, 19) && !stays(10, 20) && !stays(25, 28) && stays(30, 99));
        let order = course.presence.in_order(secs(25));
        assert_eq!(
            order,
            [(secs(20), Peer(1), false), (secs(25), Peer(0), false)]
        );
    }
}
