//! The order of simultaneous events, which the seed decides.
//!
//! Two senders also race if their frames are only nearly simultaneous. So a frame that is due at
//! about the same time as one of another link arrives a little early or late, and applications that
//! are ready together run in a random order. A frame that coincides with no other takes exactly its
//! transport's delay. The seed 0 varies nothing, and gives the simplest run.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use peerglass_core::{Peer, Rng, Time};

/// The interval within which frames count as simultaneous, and the maximum shift of an arrival.
pub(super) const JITTER: Duration = Duration::from_micros(50);

/// A sender, a receiver and a transport.
type Link = (Peer, Peer, u8);

/// Returns the RNG that orders the events of a run, unless their order is fixed.
pub(super) fn rng(seed: u64) -> Option<Rng> {
    (seed != 0).then(|| Rng::new(seed))
}

/// The arrival times of frames.
pub(super) struct Arrivals {
    rng: Option<Rng>,
    /// The arrival time of the last frame of each link, which the next must not overtake.
    last: BTreeMap<Link, Time>,
    /// The entries of `last`, ordered by time.
    by_time: BTreeSet<(Time, Link)>,
}

impl Arrivals {
    pub(super) fn new(seed: u64) -> Self {
        Self {
            rng: rng(seed),
            last: BTreeMap::new(),
            by_time: BTreeSet::new(),
        }
    }

    /// Returns how long after `earliest` a frame arrives: [`JITTER`], or a random time of up to
    /// twice that if a frame of another link is due at about the same time.
    pub(super) fn jitter(&mut self, link: Link, earliest: Time) -> Duration {
        let Some(rng) = &mut self.rng else {
            return JITTER;
        };
        let last = self.last.get(&link).copied().unwrap_or(Time::ZERO);
        self.by_time.remove(&(last, link));
        let next = self
            .by_time
            .range((earliest, (Peer(0), Peer(0), 0))..)
            .next();
        let coincides = next.is_some_and(|(time, _)| *time < earliest + 2 * JITTER);
        let jitter = if coincides {
            rng.duration(Duration::ZERO, 2 * JITTER)
        } else {
            JITTER
        };
        let arrival = last.max(earliest + jitter);
        self.last.insert(link, arrival);
        self.by_time.insert((arrival, link));
        arrival.since(earliest)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_simultaneous_frames_get_jitter_and_each_link_keeps_its_order() {
        for (seed, senders) in [(0, 3), (1, 1), (1, 3)] {
            let mut arrivals = Arrivals::new(seed);
            let mut last = vec![Time::ZERO; senders];
            let mut has_moved = false;
            for frame in 0..1000 {
                let sender = frame % senders;
                let earliest = Time::ZERO + Duration::from_micros(frame as u64);
                let jitter = arrivals.jitter((Peer(sender as u32), Peer(9), 0), earliest);
                assert!(jitter <= 2 * JITTER && last[sender] <= earliest + jitter);
                last[sender] = earliest + jitter;
                has_moved |= jitter != JITTER;
            }
            assert_eq!(has_moved, (seed, senders) == (1, 3));
        }
    }
}
