//! [`Congestion`]: congestion control for one path.
//!
//! The window follows the delivery rate and the minimum RTT, as in BBR (Cardwell et al.) and FAST
//! TCP (Wei et al.). `bdp` is the bandwidth-delay product:
//!
//! ```text
//!   bdp = rate × minimum RTT        window = bdp + max(bdp / 4, headroom)
//! ```
//!
//! While the link has capacity to spare, the rate is a window per round trip, so the window grows.
//! Once the link is full, the rate stops rising, and the bytes beyond `bdp` wait in the
//! bottleneck queue. Loss may mean that this queue is too short, so it halves the headroom, at most
//! once for a window. The BDP then follows the latest rate instead of the highest, and shrinks
//! no further, because random loss on a radio link is no reason to send less than the link
//! delivers. After an idle period, a window is paced over a round trip.
//!
//! A loss behind a standing queue shows how much that queue holds, and caps the second term.
//!
//! A *round* is a burst of frames, measured in *units* of 1,024 bytes. Its last frame is a *mark*
//! if it is ack-eliciting: the response is a selective acknowledgement (`GOT`), or the
//! acknowledgement of its message. That response *settles* (declares delivered or lost) all earlier
//! frames that the mark cannot have overtaken. If a message that was declared lost is acknowledged
//! without a retransmission, the path reorders, as a mix network does. The spurious reaction is
//! then undone, as in Eifel (RFC 4015).

use core::time::Duration;
use std::collections::VecDeque;

use peerglass_core::Time;

use crate::flight::Limits;
use crate::frame::UNIT;
use crate::headers::Lane;

/// The maximum window in bytes. It bounds what a subscriber gets before it can report a backlog.
const MAX_WINDOW: u64 = 2 << 20;
/// The headroom covers a sender or receiver that pauses for this long.
const HEADROOM: Duration = Duration::from_millis(50);
/// The maximum headroom: the frames that a UDP socket easily buffers, and the bytes that a fast
/// transport's queue holds.
const BURST_FRAMES: usize = 48;
const MAX_BURST: usize = 768 << 10;
/// The minimum headroom after losses, in units.
const MIN_HEADROOM: usize = 12;
/// The maximum number of halvings. Each remeasurement of the minimum RTT undoes one.
const MAX_HALVINGS: u32 = 6;
/// The minimum number of rounds per window, so that one lost response does not stall it.
const ROUNDS: usize = 4;
/// The minimum size of a round in units: in general, and if that many fit into one frame.
const MIN_ROUND: (usize, usize) = (4, 16);
/// The minimum sampling period. A period also lasts at least four RTTs, and the rate is the maximum
/// over the last two.
const MIN_PERIOD: Duration = Duration::from_millis(200);
/// The minimum queue limit in units. A loss behind a shorter queue counts as random.
const MIN_QUEUE: usize = 6;
/// The minimum RTT is remeasured once both this time and this many RTTs have passed.
const REMEASURE: (Duration, u32) = (Duration::from_secs(10), 64);
/// The maximum number of unacknowledged marks.
const MAX_MARKS: usize = 512;

/// The estimates and the bytes in flight of one path.
#[derive(Clone, Debug, Default)]
pub(crate) struct Congestion {
    /// Cumulative bytes: sent, sent up to the last mark, and delivered.
    sent: u64,
    marked: u64,
    delivered: u64,
    /// The bytes that are neither acknowledged nor declared lost.
    in_flight: u64,
    marks: VecDeque<Mark>,
    /// The earliest time for the next round.
    next_send_at: Time,
    /// The minimum RTT of the frames sent since `min_rtt_since`.
    min_rtt: Option<Duration>,
    /// The start of the current measurement of the minimum RTT.
    min_rtt_since: Time,
    /// Whether the queue is being emptied, so that the next round measures the path alone.
    is_draining: bool,
    /// The rates in bytes per second of the previous and the current period, and the current
    /// period's start and length.
    rates: [u64; 2],
    period: (Time, Duration),
    /// The number of times that the headroom is halved.
    halvings: u32,
    /// The maximum bytes in the link's queue. `None` if no overflow has been observed.
    queue_limit: Option<u64>,
    /// The value of `sent` at the last halving. Losses of earlier bytes belong to the same event.
    recovery_point: u64,
    /// The last envelope that was declared lost, until it is retransmitted.
    last_lost: Option<u64>,
    /// Whether reordering was seen since `min_rtt_since`, so that a gap does not imply a loss.
    is_reordering: bool,
    /// The time since which RTT samples have shown the link to be saturated.
    saturated_since: Option<Time>,
}

/// The last frame of a round that elicits a response.
#[derive(Clone, Copy, Debug)]
pub(crate) struct RoundEnd {
    /// The envelope's number on the wire.
    pub(crate) envelope_id: u64,
    pub(crate) unit: u32,
    /// The send time. `None` if the response may be to an earlier copy (Karn's rule).
    pub(crate) sent: Option<Time>,
    /// Whether its acknowledgement waits for the receiver's disk, so that later ones may come
    /// first.
    pub(crate) is_delayed: bool,
    pub(crate) lane: Lane,
    /// Whether it joins frames in the pacer, where it may overtake those of other lanes.
    pub(crate) may_overtake: bool,
}

/// A `RoundEnd` that is neither acknowledged nor declared lost yet.
#[derive(Clone, Copy, Debug)]
struct Mark {
    frame: RoundEnd,
    /// The cumulative bytes sent up to this mark, and the bytes since the previous mark.
    end: u64,
    bytes: u64,
    /// The cumulative bytes delivered when it was sent.
    delivered: u64,
}

impl Congestion {
    /// Returns whether another round may be sent now.
    pub(crate) fn is_open(&self, limits: Limits, now: Time) -> bool {
        self.opens_at(limits, now).is_some_and(|at| at <= now)
    }

    /// Returns when another round may be sent, or `None` if the window is full.
    pub(crate) fn opens_at(&self, limits: Limits, now: Time) -> Option<Time> {
        (self.in_flight < self.window(limits, now)).then_some(self.next_send_at)
    }

    /// Returns the number of units in a round.
    pub(crate) fn round(&self, limits: Limits, now: Time) -> usize {
        let window = (self.window(limits, now) as usize).min(burst(limits));
        let window = self
            .queue_limit
            .map_or(window, |limit| window.min(limit as usize));
        let share = window.div_ceil(ROUNDS * UNIT);
        // On a very slow link, the rounds of a few senders would fill a gateway's queue.
        let min_round = MIN_ROUND.0.min(limits.round / ROUNDS);
        share.max(limits.frame.clamp(min_round, MIN_ROUND.1))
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
        let headroom = (headroom >> self.halvings).max(smallest);
        let bdp = bytes_in(self.min_rtt.unwrap_or_default()).min(MAX_WINDOW);
        if self.is_draining {
            return (bdp / 2).max(smallest);
        }
        let queued = headroom.max(bdp / 4);
        (bdp + queued.min(self.queue_limit.unwrap_or(queued))).min(MAX_WINDOW)
    }

    /// Returns the delivery rate. It is zero on an idle path, which restarts with a small window.
    fn rate(&self, now: Time) -> u64 {
        match now < self.period.0 + self.period.1 * 2 {
            true => self.rates[0].max(self.rates[1]),
            false => 0,
        }
    }

    /// Returns for how long the link has been full.
    pub(crate) fn saturated_for(&self, now: Time) -> Duration {
        let since = self.saturated_since.filter(|_| self.rate(now) > 0);
        since.map_or(Duration::ZERO, |since| now.since(since))
    }

    /// Counts a round, and returns the total of bytes sent.
    pub(crate) fn send(&mut self, bytes: usize, limits: Limits, now: Time) -> u64 {
        let share = |bytes: usize| bytes as f64 / self.window(limits, now) as f64;
        let time_for = |bytes| self.min_rtt.unwrap_or_default().mul_f64(share(bytes));
        // Two rounds may leave at once, because timers are coarse.
        let ahead = time_for(2 * self.round(limits, now) * UNIT);
        self.next_send_at = self.next_send_at.max(now - ahead) + time_for(bytes);
        self.sent += bytes as u64;
        self.in_flight += bytes as u64;
        self.sent
    }

    /// Returns the bytes that were sent after the last mark.
    pub(crate) const fn unmarked(&self) -> usize {
        (self.sent - self.marked) as usize
    }

    /// Returns whether the first `total` bytes sent have all been declared delivered or lost.
    pub(crate) fn has_settled(&self, total: u64) -> bool {
        total <= (self.marks.front()).map_or(self.marked, |first| first.end - first.bytes)
    }

    /// Records that the last frame sent elicits a response.
    pub(crate) fn mark(&mut self, frame: RoundEnd) {
        self.last_lost
            .take_if(|envelope_id| *envelope_id == frame.envelope_id);
        if self.marks.len() == MAX_MARKS
            && let Some(oldest) = self.marks.pop_front()
        {
            self.marks[0].bytes += oldest.bytes;
        }
        self.marks.push_back(Mark {
            frame,
            end: self.sent,
            bytes: self.sent - self.marked,
            delivered: self.delivered,
        });
        self.marked = self.sent;
    }

    /// Returns whether a frame of this envelope has no answer yet.
    pub(crate) fn awaits(&self, envelope_id: u64) -> bool {
        self.marks
            .iter()
            .any(|mark| mark.frame.envelope_id == envelope_id)
    }

    /// Counts the unanswered rounds of an envelope towards the rate. [`Self::forget`] must follow.
    pub(crate) fn count_delivered(&mut self, envelope_id: u64) {
        let marks = self
            .marks
            .iter()
            .filter(|it| it.frame.envelope_id == envelope_id);
        self.delivered += marks.map(|it| it.bytes).sum::<u64>();
    }

    /// Removes the rounds of an envelope from the bytes in flight, without counting a loss.
    pub(crate) fn forget(&mut self, envelope_id: u64) {
        self.marks.retain(|mark| {
            let is_kept = mark.frame.envelope_id != envelope_id;
            self.in_flight -= if is_kept { 0 } else { mark.bytes };
            is_kept
        });
    }

    /// Handles an acknowledgement. Returns the bytes delivered during its round trip, and the RTT.
    pub(crate) fn acknowledge(
        &mut self,
        envelope_id: u64,
        has_arrived: impl Fn(u32) -> bool,
        now: Time,
    ) -> Option<(usize, Duration)> {
        if self.last_lost.take_if(|it| *it == envelope_id).is_some() {
            self.is_reordering = true;
            self.halvings = self.halvings.saturating_sub(1);
            self.queue_limit = None;
        }
        let is_answered = |it: &RoundEnd| it.envelope_id == envelope_id && has_arrived(it.unit);
        let at = self.marks.iter().rposition(|it| is_answered(&it.frame))?;
        let mark @ Mark { frame, .. } = self.marks[at];
        // The units before these belong to an earlier mark.
        let units = (mark.bytes as usize).div_ceil(UNIT).min(MIN_ROUND.1);
        let mut before = (frame.unit + 1).saturating_sub(units as u32)..frame.unit;
        let has_loss = self.settle(at, is_answered) || !before.all(&has_arrived);
        let rtt = now.since(frame.sent.filter(|sent| *sent >= self.min_rtt_since)?);
        if has_loss && mark.end > self.recovery_point {
            self.back_off(rtt, now);
        }
        let bytes = self.delivered - mark.delivered;
        self.measure(bytes, rtt.max(Duration::from_micros(1)), now);
        // A slow disk does not mean that the link is saturated.
        if let Some(min_rtt) = self.min_rtt.filter(|_| !frame.is_delayed) {
            self.saturated_since =
                (rtt > min_rtt * 9 / 8).then(|| self.saturated_since.unwrap_or(now));
        }
        Some((bytes as usize, rtt))
    }

    /// Removes the marks that the one at `at` accounts for. Returns whether one of them is lost.
    fn settle(&mut self, at: usize, is_answered: impl Fn(&RoundEnd) -> bool) -> bool {
        let last = self.marks[at].frame;
        let mut has_loss = false;
        let mut overtaken = Vec::new();
        for mark @ Mark { frame, bytes, .. } in self.marks.drain(..=at) {
            if last.may_overtake && frame.lane != last.lane {
                overtaken.push(mark);
                continue;
            }
            self.in_flight -= bytes;
            let may_be_late = frame.is_delayed && (!last.is_delayed || self.is_reordering);
            if is_answered(&frame) || may_be_late {
                self.delivered += bytes;
                continue;
            }
            has_loss = true;
            if frame.is_delayed && frame.sent.is_some() && frame.envelope_id != last.envelope_id {
                self.last_lost = Some(frame.envelope_id);
            }
        }
        for mark in overtaken.into_iter().rev() {
            self.marks.push_front(mark);
        }
        // Once the envelope is retransmitted, its acknowledgement is ambiguous, and cannot show
        // that the loss was spurious.
        self.last_lost = self
            .last_lost
            .filter(|envelope_id| !self.awaits(*envelope_id));
        has_loss
    }

    /// Reacts to a loss that was detected with this RTT.
    fn back_off(&mut self, rtt: Duration, now: Time) {
        let waited = rtt.saturating_sub(self.min_rtt.unwrap_or(rtt));
        let queued = (self.rate(now) as f64 * waited.as_secs_f64()) as u64;
        let least = (MIN_QUEUE * UNIT) as u64;
        self.queue_limit = match queued > least {
            true => Some((queued.min(self.queue_limit.unwrap_or(queued)) * 2 / 3).max(least)),
            // The link loses frames at random, so the earlier losses may have been random too.
            false => self.queue_limit.map(|limit| (limit * 2).min(MAX_WINDOW)),
        };
        self.recovery_point = self.sent;
        // The highest rate may be that of a burst, which a token bucket lets pass.
        (self.halvings, self.rates) = ((self.halvings + 1).min(MAX_HALVINGS), [0; 2]);
    }

    fn measure(&mut self, bytes: u64, rtt: Duration, now: Time) {
        let (mut start, length) = self.period;
        if now >= start + length * 2 {
            (self.rates, start, self.saturated_since) = ([0; 2], now, None);
        } else if now >= start + length {
            (self.rates, start) = ([self.rates[1], 0], now);
        }
        self.period = (start, (rtt * 4).max(MIN_PERIOD));
        self.rates[1] = self.rates[1].max((bytes as f64 / rtt.as_secs_f64()) as u64);
        if self.min_rtt.is_none() || core::mem::take(&mut self.is_draining) {
            self.min_rtt = None;
            self.min_rtt_since = now - rtt;
        }
        let min_rtt = self.min_rtt.map_or(rtt, |old| old.min(rtt));
        self.min_rtt = Some(min_rtt);
        // The path may have become longer, and its queue too.
        if now >= self.min_rtt_since + REMEASURE.0.max(min_rtt * REMEASURE.1) {
            (self.is_draining, self.min_rtt_since) = (true, now);
            self.is_reordering = false;
            self.halvings = self.halvings.saturating_sub(1);
            self.queue_limit = self.queue_limit.map(|it| (it + it / 4).min(MAX_WINDOW));
        }
    }
}

fn burst(limits: Limits) -> usize {
    (BURST_FRAMES * limits.frame * UNIT).min(MAX_BURST)
}

#[cfg(test)]
mod tests;
