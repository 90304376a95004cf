//! [`Congestion`]: how many bytes may be in flight on one path.
//!
//! The window follows the delivery rate and the shortest round trip, as in BBR (Cardwell et al.)
//! and FAST TCP (Wei et al.):
//!
//! ```text
//!   product = rate × shortest round trip        window = product + max(product / 4, headroom)
//! ```
//!
//! While the link has capacity to spare, the rate is a window per round trip, so the window grows.
//! Once the link is full, the rate stops rising, and the second term waits in its queue. Loss may
//! mean that this queue is too short, so it halves the headroom, at most once for a window. The
//! product then follows the latest rate instead of the highest, and shrinks no further, because
//! random loss on a radio link is no reason to send less than the link delivers. After a pause, a
//! window is spread over a round trip.
//!
//! Some frames *ask* for a `GOT`. An answer accounts for all that was sent before that frame.

use core::time::Duration;
use std::collections::VecDeque;

use peerglass_core::Time;

use crate::flight::Limits;
use crate::frame::UNIT;

/// The largest window. It bounds what a subscriber gets before it can report that it is behind.
const MAX_WINDOW: u64 = 2 << 20;
/// The headroom covers a sender or receiver that pauses for this long.
const HEADROOM: Duration = Duration::from_millis(50);
/// It is at most the frames that a UDP socket buffers with ease, and what the queue of a fast
/// carrier takes.
const BURST_FRAMES: usize = 48;
const MAX_BURST: usize = 768 << 10;
/// Loss lowers it to no less than this many units.
const MIN_HEADROOM: usize = 12;
/// The most halvings. One is taken back with each new measurement of the shortest round trip.
const MAX_LOSSES: u32 = 6;
/// A window has at least this many rounds, so that one lost answer does not stop it.
const ROUNDS: usize = 4;
/// Bounds in units below which a round is not cut: any, and one that fits into a frame.
const SHORTEST_ROUND: (usize, usize) = (4, 16);
/// The rate is the highest of the last two periods, each of at least four round trips.
const MIN_PERIOD: Duration = Duration::from_millis(200);
/// The shortest round trip is measured again after this time, and after this many round trips.
const REMEASURE: (Duration, u32) = (Duration::from_secs(10), 64);
/// The most unanswered frames that are remembered.
const MAX_MARKS: usize = 256;

/// The estimates and the bytes in flight of one path.
#[derive(Clone, Debug, Default)]
pub(crate) struct Congestion {
    /// Totals of bytes: sent, sent up to the last mark, arrived or lost, and arrived.
    sent: u64,
    marked: u64,
    settled: u64,
    delivered: u64,
    marks: VecDeque<Mark>,
    /// The earliest time for the next round.
    paced: Time,
    /// The latest and the shortest round trip of the frames that were sent since `measured`.
    rtt: Option<Duration>,
    shortest: Option<Duration>,
    measured: Time,
    /// Whether the queue is being emptied, so that the next round measures the path alone.
    is_draining: bool,
    /// Bytes a second in the previous period and in the one that began at `period`.
    rates: [u64; 2],
    period: Time,
    /// How often the headroom is halved.
    losses: u32,
    /// The total of bytes sent at the last halving. Further losses among those have its cause.
    halved: u64,
    /// Since when round trips have shown that the link is full.
    full_since: Option<Time>,
}

/// A frame that asks for an answer.
#[derive(Clone, Copy, Debug)]
struct Mark {
    parcel: u64,
    unit: u32,
    /// The total of bytes sent, and how many of them since the previous mark.
    end: u64,
    bytes: u64,
    /// The total of bytes delivered when it left.
    delivered: u64,
    /// When it left. `None`: the answer may be to an earlier copy (Karn's rule).
    sent: Option<Time>,
    /// Whether its answer waits for the disk, so that later ones may come first.
    is_delayed: bool,
}

impl Congestion {
    /// Returns whether another round may leave now.
    pub(crate) fn is_open(&self, limits: Limits, now: Time) -> bool {
        self.opens_at(limits, now).is_some_and(|at| at <= now)
    }

    /// Returns when another round may leave. `None`: only after an answer.
    pub(crate) fn opens_at(&self, limits: Limits, now: Time) -> Option<Time> {
        (self.sent - self.settled < self.window(limits, now)).then_some(self.paced)
    }

    /// Returns the number of units in a round.
    pub(crate) fn round(&self, limits: Limits, now: Time) -> usize {
        let window = (self.window(limits, now) as usize).min(burst(limits));
        let share = window.div_ceil(ROUNDS * UNIT);
        share.max(limits.frame.clamp(SHORTEST_ROUND.0, SHORTEST_ROUND.1))
    }

    fn window(&self, limits: Limits, now: Time) -> u64 {
        let rate = self.rate(now) as f64;
        let bytes_in = |time: Duration| (rate * time.as_secs_f64()) as u64;
        // The pacer already keeps a link with a known rate busy.
        let least = match limits.slack.is_zero() {
            true => limits.round,
            false => limits.round / ROUNDS,
        };
        let headroom = bytes_in(HEADROOM)
            .min(burst(limits) as u64)
            .max((least * UNIT) as u64);
        let smallest = (least.min(MIN_HEADROOM) * UNIT) as u64;
        let headroom = (headroom >> self.losses).max(smallest);
        let product = bytes_in(self.shortest.unwrap_or_default()).min(MAX_WINDOW);
        if self.is_draining {
            return (product / 2).max(smallest);
        }
        (product + headroom.max(product / 4)).min(MAX_WINDOW)
    }

    /// An idle path starts again with the smallest window.
    fn rate(&self, now: Time) -> u64 {
        match now < self.period + self.period_length() * 2 {
            true => self.rates[0].max(self.rates[1]),
            false => 0,
        }
    }

    fn period_length(&self) -> Duration {
        (self.rtt.unwrap_or_default() * 4).max(MIN_PERIOD)
    }

    pub(crate) const fn rtt(&self) -> Option<Duration> {
        self.rtt
    }

    /// Returns for how long the link has been full.
    pub(crate) fn full_for(&self, now: Time) -> Duration {
        let since = self.full_since.filter(|_| self.rate(now) > 0);
        since.map_or(Duration::ZERO, |since| now.since(since))
    }

    /// Counts a round, and returns the total of bytes sent.
    pub(crate) fn send(&mut self, bytes: usize, limits: Limits, now: Time) -> u64 {
        let share = |bytes: usize| bytes as f64 / self.window(limits, now) as f64;
        let time_for = |bytes| self.shortest.unwrap_or_default().mul_f64(share(bytes));
        // Two rounds may leave at once, because timers are coarse.
        let ahead = time_for(2 * self.round(limits, now) * UNIT);
        self.paced = self.paced.max(now - ahead) + time_for(bytes);
        self.sent += bytes as u64;
        self.sent
    }

    /// Returns the bytes that were sent after the last mark.
    pub(crate) const fn unmarked(&self) -> usize {
        (self.sent - self.marked) as usize
    }

    /// Returns whether all bytes up to a total have arrived or are lost.
    pub(crate) const fn has_settled(&self, total: u64) -> bool {
        total <= self.settled
    }

    /// Notes that the last frame asks, and ends with `unit`. `sent` is `None` for a repetition.
    pub(crate) fn mark(&mut self, parcel: u64, unit: u32, sent: Option<Time>, is_delayed: bool) {
        if self.marks.len() == MAX_MARKS {
            self.marks.pop_front();
        }
        self.marks.push_back(Mark {
            parcel,
            unit,
            end: self.sent,
            bytes: self.sent - self.marked,
            delivered: self.delivered,
            sent,
            is_delayed,
        });
        self.marked = self.sent;
    }

    /// Returns whether a frame of this parcel has no answer yet.
    pub(crate) fn awaits(&self, parcel: u64) -> bool {
        self.marks.iter().any(|mark| mark.parcel == parcel)
    }

    /// Handles an answer. Returns the bytes that were delivered in its round trip, and that time.
    pub(crate) fn acknowledge(
        &mut self,
        parcel: u64,
        has_arrived: impl Fn(u32) -> bool,
        now: Time,
    ) -> Option<(usize, Duration)> {
        let is_answered = |mark: &Mark| mark.parcel == parcel && has_arrived(mark.unit);
        let at = self.marks.iter().rposition(is_answered)?;
        let mark = self.marks[at];
        let is_skipped = |mark: &Mark| !mark.is_delayed && !is_answered(mark);
        // The units before these belong to an earlier mark.
        let units = (mark.bytes as usize).div_ceil(UNIT).min(SHORTEST_ROUND.1);
        let mut before = (mark.unit + 1).saturating_sub(units as u32)..mark.unit;
        let has_loss = self.marks.range(..at).any(is_skipped) || !before.all(&has_arrived);
        let answered = self.marks.drain(..=at).filter(is_answered);
        self.delivered += answered.map(|mark| mark.bytes).sum::<u64>();
        self.settled = mark.end;
        let rtt = now.since(mark.sent.filter(|sent| *sent >= self.measured)?);
        if has_loss && mark.end > self.halved {
            self.halved = self.sent;
            // The highest rate may be that of a burst, which a token bucket lets pass.
            (self.losses, self.rates) = ((self.losses + 1).min(MAX_LOSSES), [0; 2]);
        }
        let bytes = self.delivered - mark.delivered;
        self.measure(bytes, rtt.max(Duration::from_micros(1)), now);
        Some((bytes as usize, rtt))
    }

    fn measure(&mut self, bytes: u64, rtt: Duration, now: Time) {
        if now >= self.period + self.period_length() * 2 {
            (self.rates, self.period, self.full_since) = ([0; 2], now, None);
        } else if now >= self.period + self.period_length() {
            (self.rates, self.period) = ([self.rates[1], 0], now);
        }
        self.rates[1] = self.rates[1].max((bytes as f64 / rtt.as_secs_f64()) as u64);
        if self.shortest.is_none() || core::mem::take(&mut self.is_draining) {
            self.shortest = None;
            self.measured = now - rtt;
        }
        let shortest = self.shortest.map_or(rtt, |old| old.min(rtt));
        (self.rtt, self.shortest) = (Some(rtt), Some(shortest));
        self.full_since = (rtt > shortest * 9 / 8).then(|| self.full_since.unwrap_or(now));
        // The path may have become longer.
        if now >= self.measured + REMEASURE.0.max(shortest * REMEASURE.1) {
            (self.is_draining, self.measured) = (true, now);
            self.losses = self.losses.saturating_sub(1);
        }
    }
}

fn burst(limits: Limits) -> usize {
    (BURST_FRAMES * limits.frame * UNIT).min(MAX_BURST)
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Sends for a minute through a bottleneck whose delay is `delay(now)`. Returns the share of
    /// its capacity that was used, and the longest wait in its queue.
    fn saturate(rate: u64, delay: impl Fn(Time) -> Duration) -> (f64, Duration) {
        let (mut congestion, limits) = (Congestion::default(), Limits::fast(1));
        let (mut now, mut free, mut longest) = (Time::ZERO, Time::ZERO, Duration::ZERO);
        let (mut answers, mut parcel) = (VecDeque::new(), 0);
        while now < Time::from_secs(60) {
            while congestion.is_open(limits, now) {
                let bytes = congestion.round(limits, now) * UNIT;
                congestion.send(bytes, limits, now);
                congestion.mark(parcel, 0, Some(now), false);
                longest = longest.max(free.since(now));
                free = free.max(now) + Duration::from_secs_f64(bytes as f64 / rate as f64);
                answers.push_back((free + delay(now), parcel));
                parcel += 1;
            }
            let answer = answers.front().map(|(at, _)| *at);
            now = answer
                .into_iter()
                .chain(congestion.opens_at(limits, now))
                .min()
                .unwrap();
            if let Some((_, parcel)) = answers.pop_front_if(|(at, _)| *at <= now) {
                congestion.acknowledge(parcel, |_| true, now);
            }
        }
        (congestion.delivered as f64 / (60 * rate) as f64, longest)
    }

    #[test]
    fn a_link_is_filled_and_its_queue_stays_short() {
        for rate in [125_000, 2_500_000, 12_500_000] {
            for delay in [1, 20, 100].map(Duration::from_millis) {
                let (used, wait) = saturate(rate, |_| delay);
                let headroom = Duration::from_secs_f64(80_000.0 / rate as f64);
                assert!(used > 0.9, "{rate} B/s, {delay:?}: {used}");
                assert!(
                    wait < delay / 3 + headroom,
                    "{rate} B/s, {delay:?}: {wait:?}"
                );
            }
        }
    }

    #[test]
    fn the_losses_of_one_window_halve_the_headroom_once() {
        let (mut congestion, limits) = (Congestion::default(), Limits::fast(1));
        let mut now = Time::ZERO;
        // Each window has four rounds of four units. A lost unit stays missing in later answers.
        let lost = [14, 33, 37, 46, 49];
        for (window, losses) in [(0, 1), (1, 1), (2, 2), (3, 3), (4, 3)] {
            let ends = [3, 7, 11, 15].map(|unit| 16 * window + unit);
            for end in ends {
                congestion.send(4 * UNIT, limits, now);
                congestion.mark(0, end, Some(now), false);
            }
            now += Duration::from_millis(100);
            for end in ends {
                congestion.acknowledge(0, |unit| unit <= end && !lost.contains(&unit), now);
            }
            assert_eq!(congestion.losses, losses, "window {window}");
            assert!(congestion.rate(now) >= 160 * UNIT as u64 * 9 / 10);
        }
    }

    #[test]
    fn a_path_that_becomes_longer_is_filled_again() {
        let delay = |now| Duration::from_millis(if now < Time::from_secs(5) { 5 } else { 150 });
        let (used, _) = saturate(2_500_000, delay);
        assert!(used > 0.75, "{used}");
    }
}
