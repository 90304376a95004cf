//! Path estimates from acknowledgements: the delivery rate, the round-trip time without queues, and
//! the burstiness of acknowledgements. The estimators are BBR's (`draft-ietf-ccwg-bbr`).
//!
//! Time is counted in rounds. A round ends when a packet sent after its start is acknowledged.

use std::collections::VecDeque;
use std::time::{Duration, Instant};

use peerglass_core::internal::quic::PEAK_ROUNDS;

/// Rounds for which a queue must persist to count as standing. With one, the window oscillates.
const QUEUE_ROUNDS: usize = 4;
/// Maximum number of snapshots per round trip. `MAX_SNAPSHOTS` is the maximum number kept.
const SNAPSHOTS_PER_RTT: u32 = 16;
const MAX_SNAPSHOTS: usize = 64;

/// The estimates for one connection.
#[derive(Clone)]
pub(super) struct Path {
    /// Bytes acknowledged so far.
    delivered: u64,
    /// Earlier values of `delivered`, oldest first.
    snapshots: VecDeque<Snapshot>,
    /// Bytes by which acknowledgements were ahead of the estimated rate at `last_ack`.
    ahead: f64,
    last_ack: Instant,
    /// The bytes of the acknowledgement being processed, and when its newest packet was sent.
    newly_acked: u64,
    newest_sent: Option<Instant>,
    min_rtt: Option<Duration>,
    round: Round,
    round_start: Instant,
    /// The best samples of the latest rounds, this one first.
    peaks: [Peak; PEAK_ROUNDS],
}

/// A snapshot of the delivered byte count.
#[derive(Clone, Copy)]
struct Snapshot {
    at: Instant,
    /// When the newest packet that was acknowledged by then had been sent.
    sent: Instant,
    delivered: u64,
}

#[derive(Clone, Copy, Default)]
struct Peak {
    /// The highest delivery rate, in bytes per second.
    rate: f64,
    /// The most bytes that were acknowledged ahead of the rate.
    burst: f64,
    min_rtt: Option<Duration>,
}

/// The bytes of one round.
#[derive(Clone, Default)]
pub(super) struct Round {
    pub(super) acked: u64,
    /// The part of `acked` that arrived while there was nothing to send.
    app_limited: u64,
    lost: u64,
}

impl Round {
    /// Returns whether the round was limited by the application rather than by the path.
    pub(super) fn is_app_limited(&self) -> bool {
        self.app_limited * 2 > self.acked
    }
}

impl Path {
    pub(super) fn new(now: Instant) -> Self {
        let start = Snapshot {
            at: now,
            sent: now,
            delivered: 0,
        };
        Self {
            delivered: 0,
            snapshots: VecDeque::from([start]),
            ahead: 0.0,
            last_ack: now,
            newly_acked: 0,
            newest_sent: None,
            min_rtt: None,
            round: Round::default(),
            round_start: now,
            peaks: Default::default(),
        }
    }

    /// The highest recent delivery rate, in bytes a second.
    pub(super) fn rate(&self) -> f64 {
        self.peaks.iter().map(|peak| peak.rate).fold(0.0, f64::max)
    }

    /// The bandwidth-delay product: the bytes in flight that fill the path and no queue.
    pub(super) fn bdp(&self) -> f64 {
        self.rate() * self.min_rtt.unwrap_or_default().as_secs_f64()
    }

    /// The most bytes that were recently acknowledged ahead of the rate. Wi-Fi and busy receivers
    /// acknowledge in bursts, and the window has to cover the gaps between them.
    pub(super) fn burst(&self) -> f64 {
        self.peaks.iter().map(|peak| peak.burst).fold(0.0, f64::max)
    }

    /// The standing queue: the delay that every recent packet had, converted to bytes at our
    /// delivery rate.
    pub(super) fn queue(&self) -> f64 {
        let recent = &self.peaks[..QUEUE_ROUNDS];
        let recent_rtt = recent.iter().filter_map(|peak| peak.min_rtt).min();
        (self.rate() * recent_rtt.unwrap_or_default().as_secs_f64() - self.bdp()).max(0.0)
    }

    /// The least queueing delay in this round.
    pub(super) fn delay(&self) -> Duration {
        let rtt = self.peaks[0].min_rtt.unwrap_or_default();
        rtt.saturating_sub(self.min_rtt.unwrap_or_default())
    }

    /// Drops the allowance for bursts, because they overflow the bottleneck queue.
    pub(super) fn forget_bursts(&mut self) {
        self.peaks.iter_mut().for_each(|peak| peak.burst = 0.0);
    }

    /// Counts one acknowledged packet.
    pub(super) fn on_ack(&mut self, sent: Instant, bytes: u64, app_limited: bool) {
        self.delivered += bytes;
        self.newly_acked += bytes;
        self.round.acked += bytes;
        self.round.app_limited += if app_limited { bytes } else { 0 };
        self.newest_sent = self.newest_sent.max(Some(sent));
    }

    /// Counts lost bytes, and returns all that this round has lost.
    pub(super) fn on_loss(&mut self, bytes: u64) -> u64 {
        self.round.lost += bytes;
        self.round.lost
    }

    /// Takes the samples of one acknowledgement. Returns the round that it ends, if any.
    pub(super) fn on_end_acks(&mut self, now: Instant) -> Option<Round> {
        let sent = self.newest_sent.take()?;
        let rtt = now.saturating_duration_since(sent);
        self.min_rtt = Some(self.min_rtt.map_or(rtt, |min| min.min(rtt)));
        let ended = (sent >= self.round_start).then(|| self.next_round(now));
        self.peaks[0].min_rtt = Some(self.peaks[0].min_rtt.map_or(rtt, |min| min.min(rtt)));
        self.sample_rate(now, sent);
        self.sample_burst(now);
        ended
    }

    fn next_round(&mut self, now: Instant) -> Round {
        // An application-limited round underestimates the path, so it expires no earlier samples.
        if !self.round.is_app_limited() {
            self.peaks.rotate_right(1);
            self.peaks[0] = Peak::default();
        }
        self.round_start = now;
        std::mem::take(&mut self.round)
    }

    /// Measures from the last snapshot before `sent`: a whole round trip evens out bursts.
    fn sample_rate(&mut self, now: Instant, sent: Instant) {
        while self
            .snapshots
            .get(1)
            .is_some_and(|snapshot| snapshot.at <= sent)
        {
            self.snapshots.pop_front();
        }
        if let Some(start) = self.snapshots.front().filter(|snapshot| snapshot.at < now) {
            // Delayed acknowledgements arrive together, but data cannot arrive faster than it left.
            let elapsed = (now - start.at).max(sent.saturating_duration_since(start.sent));
            let rate = (self.delivered - start.delivered) as f64 / elapsed.as_secs_f64();
            self.peaks[0].rate = self.peaks[0].rate.max(rate);
        }
        let spacing = now.saturating_duration_since(sent) / SNAPSHOTS_PER_RTT;
        let is_due = self
            .snapshots
            .back()
            .is_none_or(|last| now >= last.at + spacing);
        if is_due && self.snapshots.len() < MAX_SNAPSHOTS {
            let delivered = self.delivered;
            self.snapshots.push_back(Snapshot {
                at: now,
                sent,
                delivered,
            });
        }
    }

    fn sample_burst(&mut self, now: Instant) {
        let elapsed = now.saturating_duration_since(self.last_ack);
        let expected = self.rate() * elapsed.as_secs_f64();
        self.ahead = (self.ahead - expected).max(0.0) + self.newly_acked as f64;
        self.peaks[0].burst = self.peaks[0].burst.max(self.ahead);
        (self.last_ack, self.newly_acked) = (now, 0);
    }
}
