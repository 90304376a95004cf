//! Merges crashes, restarts and churn into each peer's up and down times.
//!
//! An *outage* is an interval during which a fault or churn keeps a peer down. Outages may overlap:
//!
//! ```text
//!   fault 1        ├──────────────┤
//!   fault 2               ├──────────────┤
//!   the peer    up ╷ down                ╷ up
//!                  crash                 restart
//! ```
//!
//! The peer comes up when its last outage ends, or when a restart fault ends all of them. A crash
//! is therefore planned only for a peer that is up, and a restart only for one that is down, so
//! faults never conflict. The peer loses its state if an outage that expired, or the restart fault,
//! has `fresh` set.

use peerglass_core::{Peer, Time};

use super::strike::{PeerStrike, Strike};

/// An interval during which a peer is down.
#[derive(Clone, Copy, Debug, PartialEq)]
pub(super) struct Outage {
    pub(super) peer: Peer,
    pub(super) from: Time,
    /// The end of the interval, or `Time::MAX` if it is permanent.
    pub(super) until: Time,
    /// Whether the peer loses its state when this outage expires.
    pub(super) fresh: bool,
}

/// A restart fault, which ends all current outages of the peer.
#[derive(Clone, Copy, Debug, PartialEq)]
pub(super) struct Restart {
    pub(super) peer: Peer,
    pub(super) at: Time,
    /// Whether the peer loses its state, if it was down.
    pub(super) fresh: bool,
}

/// The outages and restart faults of all peers.
#[derive(Clone, Debug, Default)]
pub(super) struct Outages {
    pub(super) downtimes: Vec<Outage>,
    pub(super) restarts: Vec<Restart>,
}

impl Outages {
    /// Sorts by peer and time. Must be called before any query.
    pub(super) fn sort(&mut self) {
        self.downtimes
            .sort_by_key(|outage| (outage.peer, outage.from, outage.until));
        self.restarts
            .sort_by_key(|restart| (restart.peer, restart.at));
    }

    /// Returns whether `peer` is down just after `at`, given the plan so far. Requires `sort`.
    pub(super) fn is_down(&self, peer: Peer, joined: Time, at: Time) -> bool {
        let mut down = false;
        self.for_each_change(peer, joined, |time, up, _| {
            if time <= at {
                down = !up;
            }
        });
        down
    }

    /// Returns the peers that have an outage, without duplicates. Requires `sort`.
    pub(super) fn affected_peers(&self) -> Vec<Peer> {
        let mut peers: Vec<Peer> = self.downtimes.iter().map(|outage| outage.peer).collect();
        peers.dedup();
        peers
    }

    /// Appends all crashes and restarts up to `end` to `out`. Requires `sort`.
    pub(super) fn fault_events(
        &self,
        joined: impl Fn(Peer) -> Time,
        end: Time,
        out: &mut Vec<(Time, Strike)>,
    ) {
        for peer in self.affected_peers() {
            self.for_each_change(peer, joined(peer), |at, up, fresh| {
                if at <= end {
                    let what = if up {
                        PeerStrike::Restart { fresh }
                    } else {
                        PeerStrike::Crash
                    };
                    out.push((at, Strike::Peer { peer, what }));
                }
            });
        }
    }

    /// Calls `visit(time, is_up, fresh)` for each crash and restart of `peer`. Ignores outages that
    /// start before `joined`.
    fn for_each_change(&self, peer: Peer, joined: Time, mut visit: impl FnMut(Time, bool, bool)) {
        let mut downtimes = entries_of(&self.downtimes, peer, |outage| outage.peer)
            .iter()
            .filter(|outage| outage.from >= joined)
            .peekable();
        let mut restarts = entries_of(&self.restarts, peer, |restart| restart.peer)
            .iter()
            .peekable();
        // The end and the `fresh` flag of each active outage.
        let mut open: Vec<(Time, bool)> = Vec::new();
        let mut fresh = false;
        loop {
            let start = downtimes.peek().map_or(Time::MAX, |outage| outage.from);
            let restart = restarts.peek().map_or(Time::MAX, |restart| restart.at);
            let end = open
                .iter()
                .map(|(until, _)| *until)
                .min()
                .unwrap_or(Time::MAX);
            let next = start.min(restart).min(end);
            if next == Time::MAX {
                return;
            }
            if start == next {
                // Starts are handled first, so that the peer stays down between two back-to-back
                // outages.
                if let Some(outage) = downtimes.next() {
                    if open.is_empty() {
                        fresh = false;
                        visit(next, false, false);
                    }
                    open.push((outage.until, outage.fresh));
                }
                continue;
            }
            let was_down = !open.is_empty();
            if end == next {
                open.retain(|(until, lost)| {
                    let over = *until == next;
                    fresh |= over && *lost;
                    !over
                });
            } else if let Some(restart) = restarts.next() {
                fresh |= restart.fresh && was_down;
                open.clear();
            }
            if was_down && open.is_empty() {
                visit(next, true, fresh);
            }
        }
    }
}

/// Returns the entries for `peer` in a slice that is sorted by peer.
fn entries_of<T>(all: &[T], peer: Peer, peer_of: impl Fn(&T) -> Peer) -> &[T] {
    let from = all.partition_point(|one| peer_of(one) < peer);
    let len = all[from..].partition_point(|one| peer_of(one) == peer);
    &all[from..from + len]
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    const P: Peer = Peer(3);

    fn outage(from: u64, until: u64, fresh: bool) -> Outage {
        let until = if until == 0 {
            Time::MAX
        } else {
            Time::from_secs(until)
        };
        Outage {
            peer: P,
            from: Time::from_secs(from),
            until,
            fresh,
        }
    }

    fn changes(
        downtimes: Vec<Outage>,
        restarts: Vec<Restart>,
        joined: u64,
    ) -> Vec<(u64, bool, bool)> {
        let mut outages = Outages {
            downtimes,
            restarts,
        };
        outages.sort();
        let mut changes = Vec::new();
        outages.for_each_change(P, Time::from_secs(joined), |at, up, fresh| {
            changes.push((at.as_secs(), up, fresh))
        });
        changes
    }

    #[test]
    fn overlapping_outages_end_with_the_later_one() {
        assert_eq!(
            changes(vec![outage(10, 30, false), outage(20, 50, true)], vec![], 0),
            [(10, false, false), (50, true, true)]
        );
    }

    #[test]
    fn back_to_back_outages_merge() {
        assert_eq!(
            changes(
                vec![outage(10, 20, false), outage(20, 30, false)],
                vec![],
                0
            ),
            [(10, false, false), (30, true, false)]
        );
    }

    #[test]
    fn a_restart_ends_all_outages_and_ignores_a_peer_that_is_up() {
        let restart = |at, fresh| Restart {
            peer: P,
            at: Time::from_secs(at),
            fresh,
        };
        let restarts = vec![restart(5, true), restart(40, false)];
        assert_eq!(
            changes(vec![outage(10, 0, true), outage(12, 90, true)], restarts, 0),
            [(10, false, false), (40, true, false)]
        );
    }

    #[test]
    fn an_outage_before_the_join_is_ignored() {
        assert_eq!(
            changes(
                vec![outage(10, 30, false), outage(40, 50, false)],
                vec![],
                20
            ),
            [(40, false, false), (50, true, false)]
        );
    }

    proptest! {
        #[test]
        fn a_peer_is_down_exactly_during_its_outages(downtimes in prop::collection::vec((0u64..50, 1u64..20), 0..12)) {
            let downtimes: Vec<Outage> = downtimes.into_iter().map(|(from, lasting)| outage(from, from + lasting, false)).collect();
            let changes = changes(downtimes.clone(), vec![], 0);
            for (i, (at, up, _)) in changes.iter().enumerate() {
                prop_assert_eq!(*up, i % 2 == 1);
                prop_assert!(i == 0 || changes[i - 1].0 < *at);
            }
            for second in 0..80 {
                let held = downtimes.iter().any(|outage| outage.from <= Time::from_secs(second) && Time::from_secs(second) < outage.until);
                let down = changes.iter().rev().find(|(at, ..)| *at <= second).is_some_and(|(_, up, _)| !up);
                prop_assert_eq!(held, down, "at {}", second);
            }
        }
    }
}
