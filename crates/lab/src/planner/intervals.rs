//! Resolves overlapping faults on one peer.
//!
//! A peer has one speed, one access link, one disk and one behaviour. When faults of one kind
//! overlap, the one that started last applies. When it ends, the previous one applies again. Clock
//! faults differ: their jumps and drifts add up, and each undoes exactly its own effect when it
//! ends.

use peerglass_core::{Peer, Time};

use super::strike::{PeerStrike, Strike, Throttle};
use crate::scenario::PeerFaultSpec;

/// A fault of one peer, with its interval.
#[derive(Clone, Copy, Debug, PartialEq)]
pub(super) struct FaultInterval {
    pub(super) peer: Peer,
    pub(super) from: Time,
    /// The end of the fault, or `Time::MAX` if it is permanent.
    pub(super) until: Time,
    pub(super) what: PeerFaultSpec,
}

/// Appends the fault events of all intervals up to `end` to `out`.
pub(super) fn fault_events(
    mut intervals: Vec<FaultInterval>,
    end: Time,
    out: &mut Vec<(Time, Strike)>,
) {
    // The sort is stable: of two faults that start together, the later one in the file wins.
    intervals.sort_by_key(|interval| (interval.peer, kind(&interval.what), interval.from));
    for same_kind in intervals.chunk_by(|a, b| (a.peer, kind(&a.what)) == (b.peer, kind(&b.what))) {
        let mut moments: Vec<Time> = same_kind
            .iter()
            .flat_map(|interval| [interval.from, interval.until])
            .filter(|at| *at <= end && *at < Time::MAX)
            .collect();
        moments.sort_unstable();
        moments.dedup();
        let mut before = None;
        for at in moments {
            let now = if let PeerFaultSpec::Clock { .. } = same_kind[0].what {
                clock(same_kind, at)
            } else {
                effective(same_kind, at)
            };
            if before.as_ref() != Some(&now) || matches!(now, PeerStrike::Clock { .. }) {
                out.push((
                    at,
                    Strike::Peer {
                        peer: same_kind[0].peer,
                        what: now.clone(),
                    },
                ));
            }
            before = Some(now);
        }
    }
}

/// Returns the category within which overlapping faults are resolved.
fn kind(what: &PeerFaultSpec) -> u8 {
    match what {
        PeerFaultSpec::Crash { .. } | PeerFaultSpec::Restart { .. } | PeerFaultSpec::Freeze => 0,
        PeerFaultSpec::Slow { .. } => 1,
        PeerFaultSpec::Clock { .. } => 2,
        PeerFaultSpec::Throttle { .. } => 3,
        PeerFaultSpec::Disk { .. } => 4,
        PeerFaultSpec::Byzantine { .. } => 5,
    }
}

/// Returns the state that applies at `at`. `intervals` must be of one kind and sorted by start.
fn effective(intervals: &[FaultInterval], at: Time) -> PeerStrike {
    let active = intervals
        .iter()
        .rev()
        .find(|interval| interval.from <= at && at < interval.until);
    match (intervals[0].what, active.map(|interval| interval.what)) {
        (_, Some(PeerFaultSpec::Slow { each })) => PeerStrike::Slow(each.0),
        (_, Some(PeerFaultSpec::Throttle { up, down })) => {
            PeerStrike::Access(Some(Box::new(Throttle { up, down })))
        }
        (_, Some(PeerFaultSpec::Disk { state })) => PeerStrike::Disk(Some(state)),
        (_, Some(PeerFaultSpec::Byzantine { behaviour })) => PeerStrike::Bend(Some(behaviour)),
        (PeerFaultSpec::Slow { .. }, _) => PeerStrike::Slow(std::time::Duration::ZERO),
        (PeerFaultSpec::Throttle { .. }, _) => PeerStrike::Access(None),
        (PeerFaultSpec::Disk { .. }, _) => PeerStrike::Disk(None),
        _ => PeerStrike::Bend(None),
    }
}

/// Returns the clock's jump at `at`, and its drift from then on.
fn clock(intervals: &[FaultInterval], at: Time) -> PeerStrike {
    let mut jump = 0i64;
    let mut drifts = 0.0;
    for interval in intervals {
        let PeerFaultSpec::Clock { skew, drift_ppm } = interval.what else {
            continue;
        };
        if interval.from == at {
            jump = jump.saturating_add(skew.0);
        }
        if interval.until == at {
            // Undo the offset that the jump and the drift have accumulated.
            let elapsed = interval.until.since(interval.from).as_nanos() as f64;
            jump = jump.saturating_sub(
                skew.0
                    .saturating_add((elapsed * drift_ppm * 1e-6).round() as i64),
            );
        }
        if interval.from <= at && at < interval.until {
            drifts += drift_ppm;
        }
    }
    PeerStrike::Clock {
        skew: jump,
        drift: drifts,
    }
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use super::*;
    use crate::units::{Skew, Span};

    fn interval(from: u64, until: u64, what: PeerFaultSpec) -> FaultInterval {
        FaultInterval {
            peer: Peer(1),
            from: Time::from_secs(from),
            until: Time::from_secs(until),
            what,
        }
    }

    fn events(intervals: Vec<FaultInterval>) -> Vec<(u64, PeerStrike)> {
        let mut out = Vec::new();
        fault_events(intervals, Time::from_secs(100), &mut out);
        out.into_iter()
            .filter_map(|(at, strike)| {
                if let Strike::Peer { what, .. } = strike {
                    Some((at.as_secs(), what))
                } else {
                    None
                }
            })
            .collect()
    }

    #[test]
    fn the_fault_that_began_last_is_in_force_and_then_the_one_before_it_again() {
        let slow = |millis| PeerFaultSpec::Slow {
            each: Span(Duration::from_millis(millis)),
        };
        let expected = [(10, 1), (20, 5), (25, 1), (30, 0)]
            .map(|(at, millis)| (at, PeerStrike::Slow(Duration::from_millis(millis))));
        assert_eq!(
            events(vec![interval(10, 30, slow(1)), interval(20, 25, slow(5))]),
            expected
        );
    }

    #[test]
    fn a_clock_that_is_set_right_again_has_lost_exactly_what_it_gained() {
        let what = PeerFaultSpec::Clock {
            skew: Skew(2_000_000_000),
            drift_ppm: 100.0,
        };
        // 100 ppm of 20 s is 2 ms.
        let expected = [
            (
                10,
                PeerStrike::Clock {
                    skew: 2_000_000_000,
                    drift: 100.0,
                },
            ),
            (
                30,
                PeerStrike::Clock {
                    skew: -2_002_000_000,
                    drift: 0.0,
                },
            ),
        ];
        assert_eq!(events(vec![interval(10, 30, what)]), expected);
    }

    #[test]
    fn faults_of_different_kinds_do_not_disturb_each_other() {
        let full = PeerFaultSpec::Disk {
            state: crate::scenario::DiskState::Full,
        };
        let slow = PeerFaultSpec::Slow {
            each: Span(Duration::from_millis(1)),
        };
        assert_eq!(
            events(vec![interval(10, 30, full), interval(20, 25, slow)]).len(),
            4
        );
    }
}
