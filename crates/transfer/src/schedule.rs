//! The block scheduler, as pure functions. A single download and a swarm use the same three:
//!
//! 1. **Estimate** when a block arrives from a source, from the source's latency, its rate and the
//!    bytes that it has to send first (`Queue::arrival`).
//! 2. **Pick** the source with the earliest arrival among those with room in their window
//!    ([`pick`]). A fast source drains its window sooner and gets more wants, so the load follows
//!    the rates. This is list scheduling; Graham (*Bounds for certain multiprocessing anomalies*,
//!    1966) bounds its distance from the optimum.
//! 3. **Review** each outstanding want, and move it if another source would be clearly sooner
//!    (`review`). It is cancelled at the first source, so that it is outstanding at only one. A block
//!    that was already sent would arrive twice, so its want moves only for a much larger gain.
//!
//! Here time runs to the right, and the last want of a slow source moves to a fast one:
//!
//! ```text
//!   fast ████████████████████████████ ▒▒   ▒ moved
//!   slow ██████████████████ ▒▒▒▒▒▒▒▒▒▒
//! ```
//!
//! A swarm peer is a candidate only for blocks that it has offered to upload. Future offers count
//! as one more source (`NextOffer`): a want can wait for it or move to it.

use core::time::Duration;

use peerglass_core::{Peer, Time};

use crate::rate::transfer_time;

/// The model of one source: it sends the requested blocks in order, at a constant rate.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Queue {
    /// The time from a want to the first byte of its block, if the queue is empty.
    pub(crate) latency: Duration,
    /// The rate in bytes per second.
    pub(crate) rate: u64,
    /// The time of the last progress.
    pub(crate) at: Time,
    /// The bytes of the first block that had been received by `at`.
    pub(crate) arrived: u64,
}

impl Queue {
    /// Returns the arrival time of `size` bytes that were requested at `asked`, behind `ahead`
    /// bytes.
    pub(crate) fn arrival(&self, asked: Time, ahead: u64, size: u64) -> Time {
        let missing = (ahead + size).saturating_sub(self.arrived);
        let queued = self.at + transfer_time(missing, self.rate);
        queued.max(asked + self.latency + transfer_time(missing.min(size), self.rate))
    }
}

/// A source from which a given block may be requested.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Candidate {
    /// The source.
    pub peer: Peer,
    /// Whether its window has room.
    pub free: bool,
    /// The estimated time until the block arrives, if it is requested now.
    pub eta: Duration,
    /// The estimated time that this source alone would need for all remaining blocks.
    /// [`Duration::MAX`] while their number or the source's rate is unknown.
    pub finish: Duration,
}

/// The scheduler's decision for a wanted block.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Choice {
    /// Request the block from this source.
    Ask(Peer),
    /// Wait. Either all windows are full, or a source with a full window would finish all remaining
    /// blocks before a free source delivered this one.
    Wait,
    /// No remaining source may have the block.
    Nobody,
}

/// Picks the free candidate with the earliest estimated arrival, or the first one on a tie. Near
/// the end of a fetch, it may wait for a faster source whose window is full.
#[must_use]
pub fn pick(candidates: &[Candidate]) -> Choice {
    let is_sooner = |eta| candidates.iter().any(|it| !it.free && it.finish < eta);
    let free = candidates.iter().filter(|it| it.free);
    match free.min_by_key(|it| it.eta) {
        Some(best) if is_sooner(best.eta) => Choice::Wait,
        Some(best) => Choice::Ask(best.peer),
        None if candidates.is_empty() => Choice::Nobody,
        None => Choice::Wait,
    }
}

/// Returns whether a want that is due after `left` should move to a source that delivers after
/// `eta`.
///
/// A block that was already sent may still arrive as a duplicate. The want therefore moves only if
/// `left` exceeds twice `eta` by more than `gain`.
#[must_use]
pub fn worth_moving(left: Duration, eta: Duration, gain: Duration) -> bool {
    left > eta.saturating_mul(2).saturating_add(gain)
}

/// The estimate for a future offer of a block in a swarm.
#[derive(Clone, Copy, Debug)]
pub(crate) struct NextOffer {
    /// The typical transfer time of a block.
    pub(crate) eta: Duration,
    /// The time that the fetch needs for its other blocks. A block that arrives within this time
    /// does not delay it.
    pub(crate) rest: Duration,
}

impl NextOffer {
    /// Returns whether waiting for an offer is better than a block that arrives after `eta`.
    pub(crate) fn beats(&self, eta: Duration) -> bool {
        eta > self.rest && worth_moving(eta, self.eta, Duration::ZERO)
    }
}

/// A want that is outstanding at a source.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Outstanding {
    pub(crate) source: Peer,
    /// The time until its block arrives: [`Duration::MAX`] if its source may be gone.
    pub(crate) left: Duration,
    /// Whether the want or its answer was probably lost.
    pub(crate) is_overdue: bool,
    /// The time that a second copy costs, if a cancel would come too late.
    pub(crate) duplicate_cost: Option<Duration>,
    /// The minimum time that a move must save.
    pub(crate) gain: Duration,
}

impl Outstanding {
    /// Returns whether the want should move to a source that delivers after `eta`.
    fn should_move(&self, eta: Duration) -> bool {
        match self.duplicate_cost {
            Some(cost) => worth_moving(self.left, eta, self.gain.saturating_add(cost)),
            // The margin only has to cover the error of the estimates.
            None => self.left > (eta + eta / 4).saturating_add(self.gain),
        }
    }
}

/// The decision whether an outstanding want stays at its source.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Review {
    Keep,
    Move(Peer),
    /// Keep it, but ask the swarm for offers.
    SeekOffers,
}

/// Decides whether `want` stays at its source.
pub(crate) fn review(want: &Outstanding, others: &[Candidate], next: Option<NextOffer>) -> Review {
    let others = others.iter().filter(|it| it.free && it.peer != want.source);
    let is_urgent = |next: NextOffer| want.is_overdue || want.left > next.rest;
    match (others.min_by_key(|it| it.eta), next) {
        (Some(best), _) if want.should_move(best.eta) => Review::Move(best.peer),
        (_, Some(_)) if want.left == Duration::MAX => Review::SeekOffers,
        (_, Some(next)) if is_urgent(next) && want.should_move(next.eta) => Review::SeekOffers,
        _ => Review::Keep,
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use proptest::prelude::*;

    fn candidate(peer: u32, free: bool, ms: u64) -> Candidate {
        Candidate {
            peer: Peer(peer),
            free,
            eta: Duration::from_millis(ms),
            finish: Duration::MAX,
        }
    }

    #[test]
    fn pick_distinguishes_full_windows_from_no_candidates() {
        assert_eq!(
            pick(&[candidate(1, false, 1), candidate(2, false, 2)]),
            Choice::Wait
        );
        assert_eq!(pick(&[]), Choice::Nobody);
    }

    #[test]
    fn near_the_end_a_slow_source_is_left_out() {
        let fast = |finish| Candidate {
            finish: Duration::from_millis(finish),
            ..candidate(1, false, 10)
        };
        assert_eq!(pick(&[fast(500), candidate(2, true, 1000)]), Choice::Wait);
        assert_eq!(
            pick(&[fast(5000), candidate(2, true, 1000)]),
            Choice::Ask(Peer(2))
        );
    }

    #[test]
    fn a_want_moves_only_for_a_real_gain() {
        let ms = Duration::from_millis;
        assert!(worth_moving(ms(1000), ms(100), ms(100)));
        assert!(
            !worth_moving(ms(250), ms(100), ms(100)),
            "what is sent twice costs more than is won"
        );
        assert!(
            !worth_moving(ms(50), ms(1), ms(100)),
            "a gain below the minimum is not worth a duplicate"
        );
        assert!(!worth_moving(Duration::MAX, Duration::MAX, ms(1)));
    }

    #[test]
    fn a_review_weighs_the_gain_against_a_duplicate_and_the_rest_of_the_fetch() {
        let ms = Duration::from_millis;
        // The time left, the cost of a duplicate, the rest of a swarm's fetch, and the result.
        for (left, cost, rest, expected) in [
            (1400, None, None, Review::Move(Peer(2))),
            (1400, Some(0), None, Review::Keep),
            (2200, Some(0), None, Review::Move(Peer(2))),
            (2200, Some(500), Some(2000), Review::SeekOffers),
            (2200, Some(500), Some(3000), Review::Keep),
        ] {
            let want = Outstanding {
                source: Peer(1),
                left: ms(left),
                is_overdue: false,
                duplicate_cost: cost.map(ms),
                gain: ms(100),
            };
            let next = rest.map(ms).map(|rest| NextOffer { eta: ms(500), rest });
            assert_eq!(review(&want, &[candidate(2, true, 1000)], next), expected);
        }
    }

    proptest! {
        #[test]
        fn the_soonest_source_with_a_free_window_is_chosen(list in proptest::collection::vec((any::<bool>(), 0u64..50), 0..20)) {
            let candidates: Vec<_> = list.iter().enumerate().map(|(i, (free, ms))| candidate(i as u32, *free, *ms)).collect();
            match pick(&candidates) {
                Choice::Ask(peer) => {
                    let chosen = candidates[peer.index()];
                    prop_assert!(chosen.free);
                    prop_assert!(candidates.iter().all(|other| !other.free || other.eta >= chosen.eta));
                }
                Choice::Wait => prop_assert!(!candidates.is_empty() && candidates.iter().all(|other| !other.free)),
                Choice::Nobody => prop_assert!(candidates.is_empty()),
            }
        }

        /// `pick` distributes blocks among sources in proportion to their rates.
        #[test]
        fn load_is_proportional_to_source_rates(rates in proptest::collection::vec(1u64..100, 1..6)) {
            let blocks = 500u64;
            let mut given = vec![0u64; rates.len()];
            for _ in 0..blocks {
                let list: Vec<_> = rates.iter().zip(&given).enumerate().map(|(i, (rate, n))| candidate(i as u32, true, (n + 1) * 100_000 / rate)).collect();
                let Choice::Ask(peer) = pick(&list) else { panic!("all have room") };
                given[peer.index()] += 1;
            }
            let total: u64 = rates.iter().sum();
            for (rate, n) in rates.iter().zip(&given) {
                let fair = blocks as f64 * *rate as f64 / total as f64;
                prop_assert!((*n as f64 - fair).abs() <= rates.len() as f64 + 1.0, "{n} of a fair {fair}");
            }
        }
    }
}
