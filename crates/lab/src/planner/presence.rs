//! Records when each peer is online. The record remains after the engine has consumed the plan's
//! fault events.

use peerglass_core::{Peer, Time};

use super::{PeerStrike, Schedule, Strike};
use crate::units::Span;

/// All planned crashes and restarts as `(peer, time, is_up)`, sorted.
#[derive(Clone, Debug, Default)]
pub(crate) struct Presence(Vec<(Peer, Time, bool)>);

impl Presence {
    pub(super) fn of(fault_events: &[(Time, Strike)]) -> Self {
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
        let mut changes: Vec<_> = fault_events.iter().filter_map(change).collect();
        changes.sort_unstable();
        Self(changes)
    }

    /// Returns the changes up to `end`, sorted by time.
    pub(crate) fn in_order(&self, end: Time) -> Vec<(Time, Peer, bool)> {
        let changes = self.0.iter().filter(|(_, at, _)| *at <= end);
        let mut changes: Vec<_> = changes.map(|(peer, at, up)| (*at, *peer, *up)).collect();
        changes.sort_unstable();
        changes
    }
}

impl<C> Schedule<C> {
    /// Returns the number of peers that would arrive only after both `duration` and `now`.
    pub(crate) fn late_arrivals(&self, duration: Span, now: Time) -> usize {
        let end = now.max(Time::ZERO + duration.0);
        self.joins.iter().filter(|join| join.at > end).count()
    }

    /// Returns whether `peer` is online for a command issued at `at`. Joins, crashes and restarts
    /// at the same instant take effect before the command.
    pub(crate) fn is_online(&self, peer: Peer, at: Time) -> bool {
        let joined = self.joins.get(peer.index()).map(|join| join.at);
        let changes = &self.presence.0;
        let last = changes.partition_point(|(other, when, _)| (*other, *when) <= (peer, at));
        let last = last.checked_sub(1).map(|last| changes[last]);
        joined.is_some_and(|joined| joined <= at)
            && last.is_none_or(|(other, _, up)| other != peer || up)
    }

    /// Returns whether `peer` is continuously online from `from` to `end`.
    pub(crate) fn stays_online(&self, peer: Peer, from: Time, end: Time) -> bool {
        let changes = &self.presence.0;
        let next = changes.partition_point(|(other, when, _)| (*other, *when) <= (peer, from));
        let next_change = changes.get(next);
        self.is_online(peer, from)
            && next_change.is_none_or(|(other, when, _)| *other != peer || *when > end)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::plan::Join;

    #[test]
    fn a_peer_is_online_from_its_join_to_its_crash_and_after_its_restart() {
        let secs = Time::from_secs;
        let strike = |at, peer, what| {
            let peer = Peer(peer);
            (secs(at), Strike::Peer { peer, what })
        };
        let fault_events = vec![
            strike(20, 1, PeerStrike::Crash),
            strike(25, 0, PeerStrike::Crash),
            strike(30, 1, PeerStrike::Restart { fresh: true }),
        ];
        let joins = [5, 10].map(|at| Join {
            at: secs(at),
            contacts: Vec::new(),
            key: None,
        });
        let schedule: Schedule<()> = Schedule {
            joins: joins.to_vec(),
            commands: Vec::new(),
            nats: Vec::new(),
            links: Default::default(),
            accomplices: Vec::new(),
            presence: Presence::of(&fault_events),
            fault_events,
        };
        let is_online = |peer, at| schedule.is_online(Peer(peer), secs(at));
        assert_eq!(
            [4, 5, 24, 25, 99].map(|at| is_online(0, at)),
            [false, true, true, false, false]
        );
        assert_eq!(
            [9, 10, 20, 29, 30].map(|at| is_online(1, at)),
            [false, true, false, false, true]
        );
        assert!(!is_online(7, 50));
        let stays_online = |from, end| schedule.stays_online(Peer(1), secs(from), secs(end));
        assert!(
            stays_online(10, 19)
                && !stays_online(10, 20)
                && !stays_online(25, 28)
                && stays_online(30, 99)
        );
        let order = schedule.presence.in_order(secs(25));
        assert_eq!(
            order,
            [(secs(20), Peer(1), false), (secs(25), Peer(0), false)]
        );
    }
}
