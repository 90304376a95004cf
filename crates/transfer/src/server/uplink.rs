//! [`Uplink`]: paces an uploader's offers.
//!
//! A block is of use to others only when it is complete, so an upload should have the uplink to
//! itself. But uploads must also fill the uplink, even if each receiver is slow or far away. As in
//! BBR, offers are therefore paced at a gain times the highest rate that was acknowledged:
//!
//! | bottleneck | with a faster pace | uploads at once |
//! |---|---|---|
//! | this peer's uplink | each takes longer, which lowers the gain | one or two |
//! | latency, or the receivers' downlinks | the rate rises, and the pace with it | as many as fit |
//!
//! A seeder doubles its pace while that raises the rate, as in BBR's startup. Members do not: each
//! would begin with overlapping uploads, just when the first blocks have to spread.
//!
//! Members' uploads to each other also slow a seeder's, which looks like a full uplink. A seeder
//! whose uploads together are much faster than any single one therefore raises its gain. One more
//! concurrent upload delays the others little, but too few uploads leave the receivers waiting.

use core::time::Duration;
use std::collections::BTreeMap;

use peerglass_core::{Peer, Time};

use crate::rate::{per_second, transfer_time};

/// The bytes that one receiver is offered at once: a large block, or many small ones.
pub(super) const SLOT: u64 = 1 << 20;
/// The size from which a block delays the messages behind it noticeably.
pub(super) const LARGE_BLOCK: u64 = SLOT / 2;
/// The pacing gain after an upload at full speed. `DRAIN_GAIN` is the minimum, which drains a
/// queue.
const PROBE_GAIN: f64 = 1.3;
const DRAIN_GAIN: f64 = 0.9;
/// The number of acknowledged offers over which the rate is measured.
const SAMPLES: usize = 32;
/// The minimum sample duration. Below it, disks and schedulers dominate a block's transfer time.
const MIN_SAMPLE: Duration = Duration::from_millis(20);
/// The offer timeout before the first measurement.
const FIRST_TIMEOUT: Duration = Duration::from_secs(4);
/// The timeout, as a multiple of the shortest time from an offer to its acknowledgement.
pub(super) const TIMEOUT_FACTOR: u32 = 4;
/// The lifetime of a measurement, as a multiple of the timeout. Links change, so it then restarts.
const LIFETIME_FACTOR: u32 = 16;
/// The value of [`Uplink::reliance`] at which members are assumed to forward hardly any blocks.
const HIGH_RELIANCE: u8 = 2;
/// A seeder's startup lasts while its rate grows by this factor.
const GROWTH: f64 = 1.25;
/// The factor on a seeder's gain once its rate exceeds that of any single upload by `OVERLAP`.
const OVERLAP_GAIN: f64 = 3.0;
const OVERLAP: f64 = 1.5;

#[derive(Clone, Debug)]
pub(super) struct Uplink {
    /// The age at which an offer stops blocking further offers.
    pub(super) timeout: Duration,
    /// The shortest time from an offer to its want.
    round_trip: Duration,
    /// The acknowledged bytes of the latest offers, by offer time and recipient.
    samples: BTreeMap<(Time, Peer), u64>,
    measured: Option<Measured>,
    /// A counter that rises when a member gets a block from us, and falls when it uses another
    /// source.
    reliance: u8,
    /// Whether this peer fetches nothing itself.
    pub(super) is_seeder: bool,
    /// Whether a member has reported a slow uplink.
    pub(super) has_slow_member: bool,
}

#[derive(Clone, Copy, Debug, Default)]
struct Measured {
    since: Time,
    /// The peak rate of all uploads together, in bytes per second.
    rate: u64,
    /// The peak rate of one upload, in bytes per second.
    single_rate: u64,
    /// The factor on `rate` at which offers are paced.
    gain: f64,
    /// The number of uploads that fill the uplink.
    uploads: f64,
    /// The rate when it last grew by [`GROWTH`].
    plateau: u64,
    /// Whether the latest block raised `plateau`.
    is_growing: bool,
}

impl Default for Uplink {
    fn default() -> Self {
        Self {
            timeout: FIRST_TIMEOUT,
            round_trip: Duration::MAX,
            samples: BTreeMap::new(),
            measured: None,
            reliance: 0,
            is_seeder: false,
            has_slow_member: false,
        }
    }
}

impl Uplink {
    /// Records the time from an offer to the want that accepted it.
    pub(super) fn on_accepted(&mut self, round_trip: Duration) {
        self.round_trip = self.round_trip.min(round_trip);
    }

    /// Handles `peer`'s acknowledgement of `bytes` that were offered at `offered`.
    pub(super) fn on_acknowledged(&mut self, peer: Peer, offered: Time, bytes: u64, now: Time) {
        self.reliance = (self.reliance + 1).min(4 * HIGH_RELIANCE);
        let took = now.since(offered);
        // An offer and its want take one round trip, and the block and its acknowledgement another.
        let round_trips = self.round_trip.saturating_mul(2).min(took / 2);
        let rate_since = |start: Time, bytes| {
            let time = now.since(start).saturating_sub(round_trips);
            per_second(bytes, time.max(MIN_SAMPLE))
        };
        let of_offer = self.samples.entry((offered, peer)).or_default();
        *of_offer += bytes;
        let single_rate = rate_since(offered, *of_offer);
        if self.samples.len() > SAMPLES {
            self.samples.pop_first();
        }
        // Only blocks that were both offered and acknowledged in an interval count, so that
        // acknowledgements in a burst cannot suggest more than the uplink has carried.
        let mut sum = 0;
        let rates = self.samples.iter().rev().map(|((start, _), bytes)| {
            sum += bytes;
            rate_since(*start, sum)
        });
        let is_recent = |it: &Measured| now.since(it.since) < LIFETIME_FACTOR * self.timeout;
        let mut it = self.measured.filter(is_recent).unwrap_or(Measured {
            since: now,
            ..Measured::default()
        });
        it.rate = rates.fold(it.rate.max(single_rate), u64::max);
        it.single_rate = it.single_rate.max(single_rate);
        it.is_growing = it.rate as f64 > GROWTH * it.plateau as f64;
        if it.is_growing {
            it.plateau = it.rate;
        }
        let alone = transfer_time(SLOT, it.single_rate);
        let on_link = transfer_time(SLOT, it.rate);
        let speed = single_rate as f64 / it.single_rate as f64;
        // A distant receiver takes several round trips to reach its full rate, so the sample is too
        // low.
        let latency_share = round_trips.div_duration_f64(round_trips + on_link);
        it.gain = (PROBE_GAIN * speed).max(DRAIN_GAIN) + latency_share;
        if self.is_seeder && it.rate as f64 > OVERLAP * it.single_rate as f64 {
            it.gain *= OVERLAP_GAIN;
        }
        it.uploads = (round_trips + alone).div_duration_f64(on_link);
        self.measured = Some(it);
        // Extrapolating from a few small blocks greatly overestimates the time of a slot.
        self.timeout = TIMEOUT_FACTOR
            * (round_trips + alone)
                .min(took.max(FIRST_TIMEOUT / TIMEOUT_FACTOR))
                .max(TIMEOUT_FACTOR * MIN_SAMPLE);
    }

    /// Records that a member gets a block from another source.
    pub(super) fn on_cancel(&mut self) {
        self.reliance = self.reliance.saturating_sub(1);
    }

    pub(super) fn is_measured(&self) -> bool {
        self.measured.is_some()
    }

    /// Backs off after offers time out: on a slow uplink, more uploads would make it worse. Stalled
    /// members cause timeouts too, so the backoff is capped.
    pub(super) fn on_timeout(&mut self) {
        self.timeout = (2 * self.timeout)
            .min(TIMEOUT_FACTOR * FIRST_TIMEOUT)
            .max(self.timeout);
    }

    /// Returns how long after an offer of `bytes` the next may follow.
    pub(super) fn spacing(&self, bytes: u64) -> Duration {
        let boost = if self.is_boosted() { 2.0 } else { 1.0 };
        let paced = |it: Measured| transfer_time(bytes, (boost * it.gain * it.rate as f64) as u64);
        self.measured.map_or(self.timeout, paced)
    }

    /// Returns the maximum bytes on offer, which bounds the queue if the pace is too fast. The
    /// acknowledgements of slow members wait behind their uploads, which keeps offers open longer.
    pub(super) fn limit(&self) -> u64 {
        let factor = match (self.is_boosted(), self.has_slow_member) {
            (false, _) => 2.0,
            (true, false) => 4.0,
            (true, true) => 8.0,
        };
        let uploads = self.measured.map_or(0.0, |it| factor * it.uploads);
        ((1.0 + uploads) * SLOT as f64) as u64
    }

    /// Returns whether the pace is doubled: in a seeder's startup, and if members forward hardly
    /// any blocks. Finishing a block early then gains nothing, and only a full uplink counts.
    fn is_boosted(&self) -> bool {
        self.reliance >= HIGH_RELIANCE
            || self.is_seeder && self.measured.is_some_and(|it| it.is_growing)
    }

    /// Returns how long a [`SLOT`] takes on the uplink. On a slow one, the first offers time out
    /// long before one is acknowledged, and the timeout is the estimate.
    pub(super) fn upload_time(&self) -> Option<Duration> {
        match self.measured {
            Some(it) => Some(transfer_time(SLOT, it.rate).min(self.timeout / TIMEOUT_FACTOR)),
            None => (self.timeout > FIRST_TIMEOUT).then_some(self.timeout),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const STEP: Duration = Duration::from_millis(10);

    /// Offers slots for a minute on an uplink that sends one a second, to receivers that each take
    /// at most `downlink` slots a second. Returns the utilisation and the mean number of uploads
    /// in the second half.
    fn serve(downlink: f64, is_passed_on: bool) -> (f64, f64) {
        let mut uplink = Uplink::default();
        let mut next = Time::ZERO;
        let mut uploads: Vec<(Time, f64)> = Vec::new();
        let mut sent = 0.0;
        let mut count = 0;
        for step in 0..6000 {
            let now = Time::ZERO + STEP * step;
            if uploads.is_empty() || now >= next && (uploads.len() as u64) * SLOT < uplink.limit() {
                uplink.on_accepted(Duration::ZERO);
                uploads.push((now, 1.0));
                next = now + uplink.spacing(SLOT);
            }
            let share = downlink.min(1.0 / uploads.len() as f64) * STEP.as_secs_f64();
            if step >= 3000 {
                sent += share * uploads.len() as f64;
                count += uploads.len();
            }
            uploads.iter_mut().for_each(|(_, left)| *left -= share);
            for (offered, _) in uploads.extract_if(.., |(_, left)| *left <= 0.0) {
                uplink.on_acknowledged(Peer(0), offered, SLOT, now + STEP);
                if is_passed_on {
                    uplink.on_cancel();
                }
            }
        }
        (sent / 30.0, count as f64 / 3000.0)
    }

    #[test]
    fn the_uplink_is_filled_with_few_more_uploads_than_that_takes() {
        for downlink in [2.0, 1.0, 0.5] {
            let (utilisation, uploads) = serve(downlink, true);
            assert!(utilisation > 0.9, "{downlink}: {utilisation}");
            assert!(uploads < 2.0 / downlink.min(1.0), "{downlink}: {uploads}");
        }
    }

    #[test]
    fn the_uplink_is_full_if_members_pass_nothing_on() {
        for downlink in [2.0, 0.5, 0.3] {
            let (utilisation, _) = serve(downlink, false);
            assert!(utilisation > 0.99, "{downlink}: {utilisation}");
        }
    }

    #[test]
    fn acknowledgements_in_a_burst_suggest_no_more_than_the_uplink_has_carried() {
        let mut uplink = Uplink::default();
        uplink.on_accepted(Duration::ZERO);
        // Four uploads begin a second apart, and share the uplink until they end together.
        for second in 0..4 {
            uplink.on_acknowledged(Peer(0), Time::from_secs(second), SLOT, Time::from_secs(4));
        }
        assert_eq!(uplink.upload_time(), Some(Duration::from_secs(1)));
    }

    #[test]
    fn timeouts_give_the_upload_time_only_until_a_block_is_acknowledged() {
        let mut uplink = Uplink::default();
        assert_eq!(uplink.upload_time(), None);
        let guesses = [(); 3].map(|()| {
            uplink.on_timeout();
            uplink.upload_time().unwrap().as_secs()
        });
        assert_eq!(guesses, [8, 16, 16]);
        uplink.on_accepted(Duration::ZERO);
        uplink.on_acknowledged(Peer(0), Time::from_secs(1), SLOT, Time::from_secs(3));
        uplink.on_timeout();
        assert_eq!(uplink.upload_time(), Some(Duration::from_secs(2)));
    }
}
