//! Estimates the offsets between nodes' clocks from their messages.
//!
//! A message from A to B takes a positive time, so its receive time on B's clock minus its send
//! time on A's is an upper bound on B's offset; a message from B to A gives a lower bound. The
//! shortest delays give the tightest bounds, and the estimate is their midpoint, as in NTP (RFC
//! 5905, section 8):
//!
//! ```text
//!   B's clock minus A's
//!      ▲       ×   ×                         receipt at B minus sending at A   ≥ offset
//!      │     ×    ×  × ×  ×     ×
//!      │  ───×──────────────×─────────       min d(A→B)
//!      │  - - - - - - - - - - - - - - -      offset = (min d(A→B) − min d(B→A)) / 2
//!      │  ──────o──────o──────────────       − min d(B→A)
//!      │   o  o    o o      o    o           sending at B minus receipt at A   ≤ offset
//!      └─────────────────────────────▶ A's clock
//! ```
//!
//! The true offset may lie anywhere in the strip between the bounds, because asymmetric delays
//! cannot be detected. For clocks of equal rate, the error is therefore at most half the strip,
//! which is half the shortest round trip.
//!
//! Clocks drift, by some ten parts per million. A level strip is kept as long as it contradicts no
//! message: the drift is then small compared with the delays. Otherwise, the strip is tilted to the
//! slope at which it is widest. The width is concave in the slope, so a ternary search finds it. A
//! clock that was stepped during the run has no valid strip; the best fit is used, and receipts
//! that then precede their sending are moved when the runs are merged.
//!
//! Each node is tied to a reference, the first of the runs, by the path of least error through
//! nodes that communicated. These paths form a spanning tree, along which errors add up.

use core::time::Duration;
use std::collections::BTreeMap;

use peerglass_core::Time;

use super::matching::Match;

/// The largest drift considered. Quartz oscillators are accurate to a tenth of this.
const MAX_DRIFT: f64 = 1e-3;
/// The number of iterations of the ternary search for the slope.
const SEARCH_ITERATIONS: usize = 120;

/// The relation of a node's clock to the reference clock.
#[derive(Clone, Copy, Debug, PartialEq)]
pub struct Clock {
    /// The run that has the reference clock.
    pub(super) reference: usize,
    /// The run whose messages with this one determined the offset.
    via: Option<usize>,
    /// An instant on this clock, and (`at`) the same instant on the reference clock.
    origin: Time,
    at: i128,
    /// The reference's nanoseconds per nanosecond of this clock, minus one.
    rate: f64,
    bound_ns: i128,
}

impl Clock {
    /// Returns the clock of run `node` as its own reference.
    pub(super) fn as_reference(node: usize) -> Self {
        Self {
            reference: node,
            via: None,
            origin: Time::ZERO,
            at: 0,
            rate: 0.0,
            bound_ns: 0,
        }
    }

    /// Returns the run that has the reference clock: this run itself if no messages relate it to an
    /// earlier one.
    #[must_use]
    pub fn reference(&self) -> usize {
        self.reference
    }

    /// Returns the run whose messages with this one determined the offset.
    #[must_use]
    pub fn via(&self) -> Option<usize> {
        self.via
    }

    /// Returns how far this clock is ahead of the reference, in nanoseconds, at the first message
    /// used.
    #[must_use]
    pub fn ahead_ns(&self) -> i128 {
        i128::from(self.origin.as_nanos()) - self.at
    }

    /// Returns how much faster than the reference this clock runs: 1e-6 is one part per million.
    #[must_use]
    pub fn drift(&self) -> f64 {
        1.0 / (1.0 + self.rate) - 1.0
    }

    /// Returns the error bound, assuming constant or no drift: half the sum of the shortest round
    /// trips on the path to the reference. `None` if this clock is its own reference.
    #[must_use]
    pub fn bound(&self) -> Option<Duration> {
        self.via
            .map(|_| Duration::from_nanos(u64::try_from(self.bound_ns).unwrap_or(u64::MAX)))
    }

    /// Converts a time on this clock to the reference clock.
    #[must_use]
    pub fn correct(&self, time: Time) -> Time {
        Time::from_nanos(u64::try_from(self.at_ns(time).max(0)).unwrap_or(u64::MAX))
    }

    /// Converts a time to nanoseconds on the reference clock, negative before its epoch.
    pub(super) fn at_ns(&self, time: Time) -> i128 {
        let since = i128::from(time.as_nanos()) - i128::from(self.origin.as_nanos());
        self.at + since + (since as f64 * self.rate).round() as i128
    }

    /// Derives the clock of a neighbouring node from `self` and the `relation` between the two.
    fn next(&self, relation: &ClockRelation, via: usize, next_is_b: bool) -> Self {
        let a = i128::from(relation.from.as_nanos());
        let b = a + relation.offset;
        // When clock A shows `a`, clock B shows `b`. B runs faster by `relation.drift`.
        let (neighbour_time, own_time, rate) = if next_is_b {
            (b, a, 1.0 / (1.0 + relation.drift))
        } else {
            (a, b, 1.0 + relation.drift)
        };
        let [neighbour_time, own_time] = [neighbour_time, own_time]
            .map(|ns| Time::from_nanos(u64::try_from(ns.max(0)).unwrap_or(u64::MAX)));
        let rate = (1.0 + self.rate) * rate - 1.0;
        Self {
            reference: self.reference,
            via: Some(via),
            origin: neighbour_time,
            at: self.at_ns(own_time),
            rate,
            bound_ns: self.bound_ns + relation.bound,
        }
    }
}

/// The relation between two nodes' clocks. Clock A is that of the run with the lower index; when it
/// shows `from`, clock B shows `offset` more.
#[derive(Clone, Copy, Debug)]
struct ClockRelation {
    from: Time,
    offset: i128,
    /// How much faster clock B runs: 1e-6 is one part per million.
    drift: f64,
    /// The error bound of `offset`. Both are in nanoseconds.
    bound: i128,
}

/// Estimates the clocks of all nodes.
pub(super) fn solve(nodes: usize, matches: &[Match]) -> Vec<Clock> {
    let mut by_pair = BTreeMap::<(usize, usize), Delays>::new();
    for matched in matches
        .iter()
        .filter(|matched| matched.sender != matched.receiver)
    {
        by_pair
            .entry((
                matched.sender.min(matched.receiver),
                matched.sender.max(matched.receiver),
            ))
            .or_default()
            .add(matched);
    }
    let relations: BTreeMap<(usize, usize), ClockRelation> = by_pair
        .iter()
        .filter_map(|(ends, by_pair)| Some((*ends, by_pair.relation()?)))
        .collect();
    let mut clocks = vec![None::<Clock>; nodes];
    while let Some(first) = clocks.iter().position(Option::is_none) {
        clocks[first] = Some(Clock::as_reference(first));
        // Dijkstra's shortest paths. There is one node per input run, too few to need a priority
        // queue.
        while let Some((next, clock)) = nearest(&clocks, &relations, first) {
            clocks[next] = Some(clock);
        }
    }
    clocks.into_iter().flatten().collect()
}

/// Returns the node with the smallest error bound among the neighbours of those already tied to
/// `reference`.
fn nearest(
    clocks: &[Option<Clock>],
    relations: &BTreeMap<(usize, usize), ClockRelation>,
    reference: usize,
) -> Option<(usize, Clock)> {
    let known = |node: usize| {
        clocks
            .get(node)
            .copied()
            .flatten()
            .filter(|clock| clock.reference == reference)
    };
    let candidates =
        relations
            .iter()
            .filter_map(|((a, b), relation)| match (known(*a), known(*b)) {
                (Some(clock), None) => Some((*b, clock.next(relation, *a, true))),
                (None, Some(clock)) => Some((*a, clock.next(relation, *b, false))),
                _ => None,
            });
    candidates.min_by_key(|(node, clock)| (clock.bound_ns, *node))
}

/// The messages between two nodes, as times on clock A and apparent delays, both relative to the
/// first message.
#[derive(Debug, Default)]
struct Delays {
    /// The first message's time on clock A, and its time on clock B minus that, in ns.
    first: Option<(i128, i128)>,
    /// The messages sent by the node with clock A; `back` has those sent to it.
    forward: Vec<(f64, f64)>,
    back: Vec<(f64, f64)>,
}

impl Delays {
    fn add(&mut self, matched: &Match) {
        let sent = i128::from(matched.sent_at.as_nanos());
        let received = i128::from(matched.received_at.as_nanos());
        let is_forward = matched.sender < matched.receiver;
        let (a, b) = if is_forward {
            (sent, received)
        } else {
            (received, sent)
        };
        // Differences are small enough for floating point to keep nanoseconds, times since 1970 are
        // not.
        let (from, offset) = *self.first.get_or_insert((a, b - a));
        let at = (a - from) as f64;
        let ahead = (b - a - offset) as f64;
        if is_forward {
            self.forward.push((at, ahead))
        } else {
            self.back.push((at, -ahead))
        }
    }

    fn relation(&self) -> Option<ClockRelation> {
        let (from, offset) = self
            .first
            .filter(|_| !self.forward.is_empty() && !self.back.is_empty())?;
        let level = self.strip(0.0);
        let (drift, (above, below)) = if width(level) >= 0.0 {
            (0.0, level)
        } else {
            self.widest()
        };
        Some(ClockRelation {
            from: Time::from_nanos(u64::try_from(from).ok()?),
            offset: offset + ((above - below) / 2.0).round() as i128,
            drift,
            bound: (width((above, below)) / 2.0).max(0.0).ceil() as i128,
        })
    }

    /// Returns the strip with this slope: the bounds on the offset above and below that of the
    /// first message.
    fn strip(&self, slope: f64) -> (f64, f64) {
        let least = |delays: &[(f64, f64)], slope: f64| {
            delays
                .iter()
                .map(|(at, delay)| delay - slope * at)
                .fold(f64::INFINITY, f64::min)
        };
        (least(&self.forward, slope), least(&self.back, -slope))
    }

    /// Returns the slope at which the strip is widest, and that strip.
    fn widest(&self) -> (f64, (f64, f64)) {
        let (mut low, mut high) = (-MAX_DRIFT, MAX_DRIFT);
        for _ in 0..SEARCH_ITERATIONS {
            let third = (high - low) / 3.0;
            if width(self.strip(low + third)) < width(self.strip(high - third)) {
                low += third
            } else {
                high -= third
            }
        }
        let slope = f64::midpoint(low, high);
        (slope, self.strip(slope))
    }
}

fn width((above, below): (f64, f64)) -> f64 {
    above + below
}
