//! [`Slots`]: how many bytes an uploader has on offer at once.
//!
//! A block is of use to others only when it is complete, so uploads should be few. But they must
//! fill the uplink, even if each receiver is slow or far away. As in BBR, the limit is the rate at
//! which blocks are acknowledged, times the shortest time that one has taken:
//!
//! | bottleneck | with more uploads | the limit |
//! |---|---|---|
//! | this peer's uplink | each takes longer | stays at two blocks |
//! | latency, or the receivers' downlinks | the rate rises | grows with each round |
//!
//! That limit falls if receivers become slower than they were, as they do when they start to upload
//! on a slow uplink. So it is at least one slot more than the bytes that the uplink has left unused.
//!
//! The shortest time is measured with one upload at a time, and not only by the first, which shares
//! the uplink with the blocks that were asked for before there was a swarm.

use core::time::Duration;

use peerglass_core::Time;

use crate::Block;

/// The bytes that one receiver is offered at once: a large block, or many small ones.
pub(super) const SLOT: u64 = 1 << 20;
/// The most blocks in a slot. A fetch looks only 512 ahead, and if all of those are on offer, the
/// seeder can only repeat them.
const BLOCKS_PER_SLOT: u64 = 32;
/// What exceeds 1 finds free capacity, and covers the round trips between two uploads.
const GAIN: f64 = 1.7;
/// The gain until uploads slow each other down.
const STARTUP_GAIN: f64 = 3.0;
/// Below this part of the fastest measured rate, the uplink counts as underused.
const UTILISATION: f64 = 0.75;
/// The bound on unused bytes. If the uplink itself has become slower, more uploads do not help.
const MOST_UNUSED: u64 = 3 * SLOT;
/// Offers follow each other a little faster than the limit lets blocks leave.
const SPACING: f64 = 0.8;
/// Below this time, disks and schedulers decide how long a block takes.
const SHORTEST: Duration = Duration::from_millis(100);
/// The timeout of an offer while nothing is measured.
const FIRST_TIMEOUT: Duration = Duration::from_secs(4);
/// What timeouts alone can raise it to. Members that stall cause them too.
const LONGEST_GUESS: Duration = Duration::from_secs(16);
/// The timeout, as a multiple of the shortest time. A block usually takes twice that time.
const TIMEOUT: u32 = 4;
/// After this many rounds, the measurement starts over with one upload, because links change.
const ROUNDS: u32 = 64;

/// Returns the bytes of a slot that a block takes.
pub(super) fn weight(block: Block) -> u64 {
    u64::from(block.size).max(SLOT / BLOCKS_PER_SLOT)
}

/// A block that was acknowledged.
pub(super) struct Sample {
    pub(super) offered: Time,
    /// The time over which the blocks of `of_all` were offered. Uploads that share the uplink end
    /// together, so their acknowledgements alone suggest too high a rate.
    pub(super) sending: Duration,
    pub(super) size: u64,
    /// The bytes that all receivers have acknowledged since then, and those of its own receiver.
    pub(super) of_all: u64,
    pub(super) of_receiver: u64,
}

#[derive(Clone, Debug)]
pub(super) struct Slots {
    /// No further offer is made while this many bytes are on offer.
    pub(super) limit: u64,
    /// The age at which an offer no longer counts towards the limit.
    pub(super) timeout: Duration,
    /// The shortest time from offer to acknowledgement of a [`SLOT`], among offers after `since`.
    shortest: Duration,
    since: Time,
    /// Whether a block after the first has had the uplink to itself, but for less than a slot.
    is_measured: bool,
    /// Whether a block has taken clearly longer than `shortest`.
    is_full: bool,
    /// The bytes that the uplink could have sent besides, up to the latest acknowledgement.
    unused: u64,
    acknowledged: Time,
}

impl Default for Slots {
    fn default() -> Self {
        Self {
            limit: SLOT,
            timeout: FIRST_TIMEOUT,
            shortest: Duration::MAX,
            since: Time::ZERO,
            is_measured: false,
            is_full: false,
            unused: 0,
            acknowledged: Time::ZERO,
        }
    }
}

impl Slots {
    pub(super) fn on_acknowledged(&mut self, sample: &Sample, now: Time) {
        if sample.offered < self.since {
            return;
        }
        let took = now.since(sample.offered).max(Duration::from_micros(1));
        let of_slot = took.mul_f64(SLOT as f64 / sample.of_receiver.clamp(1, SLOT) as f64);
        if self.shortest == Duration::MAX {
            self.since = sample.offered;
        } else {
            self.is_measured |= sample.of_all < sample.of_receiver + SLOT;
        }
        self.shortest = self.shortest.min(of_slot.max(SHORTEST));
        let is_shared = sample.of_all > SLOT;
        self.is_full |= is_shared && took > self.shortest + self.shortest / 4;
        let gain = if is_shared && !self.is_full {
            STARTUP_GAIN
        } else {
            GAIN
        };
        let interval = took.max(sample.sending);
        let limit = gain * sample.of_all as f64 * self.shortest.div_duration_f64(interval);
        let busy = took.min(now.since(core::mem::replace(&mut self.acknowledged, now)));
        let room = UTILISATION * SLOT as f64 * busy.div_duration_f64(self.shortest);
        self.unused = ((self.unused + room as u64).saturating_sub(sample.size)).min(MOST_UNUSED);
        self.limit = (limit as u64).max(SLOT + 1 + self.unused);
        if !self.is_measured {
            (self.limit, self.unused) = (SLOT, 0);
        }
        // The time that a few small blocks suggest for a slot is far too long.
        self.timeout = TIMEOUT * self.shortest.min(took.max(FIRST_TIMEOUT / TIMEOUT));
        if now.since(self.since) > self.shortest.saturating_mul(ROUNDS) {
            *self = Self {
                timeout: self.timeout,
                since: now,
                ..Self::default()
            };
        }
    }

    /// Returns how long a [`SLOT`] takes if it has the uplink to itself. On a slow uplink, the
    /// first offers time out long before one is acknowledged, and the timeout is the estimate.
    pub(super) fn upload_time(&self) -> Option<Duration> {
        let has_timed_out = self.since == Time::ZERO && self.timeout > FIRST_TIMEOUT;
        self.round().or(has_timed_out.then_some(self.timeout))
    }

    fn round(&self) -> Option<Duration> {
        (self.shortest < Duration::MAX).then(|| self.shortest.min(self.timeout / TIMEOUT))
    }

    /// Returns how long after an offer of `bytes` the next may follow. Uploads that begin together
    /// also end together, and leave the uplink idle.
    pub(super) fn spacing(&self, bytes: u64) -> Duration {
        let round = self.round().unwrap_or_default();
        round.mul_f64(SPACING * bytes as f64 / self.limit as f64)
    }

    /// Offers have timed out. If the uplink is that slow, more uploads would make it worse.
    pub(super) fn on_timeout(&mut self) {
        self.timeout = self.timeout.max(LONGEST_GUESS.min(2 * self.timeout));
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Returns the uploads that run at once in the end, on an uplink that sends a slot in a second.
    /// The first two receivers can take that rate, and the later ones `rate` slots a second each.
    fn uploads(rate: f64) -> u64 {
        let (mut slots, mut now) = (Slots::default(), Time::ZERO);
        for round in 0..8 {
            let count = slots.limit.div_ceil(SLOT);
            let seconds = (count as f64).max(if round < 2 { 1.0 } else { 1.0 / rate });
            let sample = sample(now, 0, count);
            now += Duration::from_secs_f64(seconds);
            (0..count).for_each(|_| slots.on_acknowledged(&sample, now));
        }
        slots.limit.div_ceil(SLOT)
    }

    fn sample(offered: Time, sending_seconds: u64, slots: u64) -> Sample {
        Sample {
            offered,
            sending: Duration::from_secs(sending_seconds),
            size: SLOT,
            of_all: slots * SLOT,
            of_receiver: SLOT,
        }
    }

    fn second(number: u64) -> Time {
        Time::ZERO + Duration::from_secs(number)
    }

    #[test]
    fn neither_a_slow_first_block_nor_acknowledgements_in_a_burst_add_uploads() {
        let mut slots = Slots::default();
        slots.on_acknowledged(&sample(second(1), 0, 1), second(8));
        slots.on_acknowledged(&sample(second(5), 4, 2), second(10));
        assert_eq!(slots.limit, SLOT);
        slots.on_acknowledged(&sample(second(10), 0, 1), second(12));
        assert_eq!(slots.upload_time(), Some(Duration::from_secs(2)));
        // Four earlier uploads end during this one.
        slots.on_acknowledged(&sample(second(22), 10, 5), second(25));
        assert_eq!(slots.limit.div_ceil(SLOT), 2);
    }

    #[test]
    fn timeouts_give_the_upload_time_only_until_a_block_is_acknowledged() {
        let mut slots = Slots::default();
        assert_eq!(slots.upload_time(), None);
        let guesses = [(); 3].map(|()| {
            slots.on_timeout();
            slots.upload_time().unwrap().as_secs()
        });
        assert_eq!(guesses, [8, 16, 16]);
        slots.on_acknowledged(&sample(second(1), 0, 1), second(4));
        slots.on_timeout();
        assert_eq!(slots.upload_time(), Some(Duration::from_secs(3)));
        // The measurement starts over, and the old timeout says nothing about the uplink.
        slots.on_acknowledged(&sample(second(400), 0, 1), second(403));
        assert_eq!(slots.upload_time(), None);
    }

    #[test]
    fn uploads_are_added_only_if_later_receivers_leave_the_uplink_idle() {
        assert_eq!(
            [1.0, 0.5, 0.2].map(|it| uploads(it) > 2),
            [false, false, true]
        );
    }
}
