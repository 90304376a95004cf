//! [`Threads`]: chooses the number of threads for the next *slice* of a run, the interval between
//! two pauses.
//!
//! Threads synchronize after every window of virtual time, which costs as much as a few events.
//! They are therefore used only while windows hold enough events. The result is the same for any
//! number of threads.

use std::num::NonZero;
use std::thread;
use std::time::Duration;

use peerglass_sim::Stats;

use crate::Scenario;

/// The minimum number of events per thread in a window.
const EVENTS_PER_THREAD: u64 = 16;

impl Scenario {
    /// Makes runs use every allowed thread, so that a small test exercises parallel execution.
    #[doc(hidden)]
    #[must_use]
    pub fn on_all_threads(mut self) -> Self {
        self.origin.uses_all_threads = true;
        self
    }
}

/// Adapts the number of threads to the event density of recent slices.
#[derive(Debug, Default)]
pub(crate) struct Threads {
    /// The current number of threads, or zero before the first change.
    current: usize,
    /// The number of events executed since the current number of threads stopped being the best
    /// choice.
    suboptimal_events: u64,
    /// The available parallelism, which is queried on first use.
    cores: Option<usize>,
}

/// The statistics of a finished slice.
pub(crate) struct Slice {
    pub(crate) events: u64,
    pub(crate) length: Duration,
    /// The length of a window.
    pub(crate) lookahead: Duration,
}

impl Threads {
    /// Returns the number of threads for the next slice.
    pub(crate) fn next(&self, allowed: usize) -> usize {
        self.current.min(allowed).max(1)
    }

    pub(crate) fn is_parallel(&self) -> bool {
        self.current > 1
    }

    /// Updates the choice after `slice`. `stats` are the counters at its end.
    pub(crate) fn adapt(&mut self, allowed: usize, slice: &Slice, stats: &Stats) {
        if allowed > 1 {
            // With more threads than cores, every window waits for the scheduler.
            let cores = || thread::available_parallelism().map_or(1, NonZero::get);
            let max_threads = allowed.min(*self.cores.get_or_insert_with(cores));
            self.choose(max_threads, slice, (stats.peers + stats.pending) as u64);
        }
    }

    /// Changes the number of threads, with hysteresis. A change moves every peer and pending event
    /// to a new shard (a part of the simulation that one thread runs), at about the cost of one
    /// event each. It is therefore made only after another number would have been better for more
    /// than `moved` events.
    fn choose(&mut self, max_threads: usize, slice: &Slice, moved: u64) {
        let windows = slice.length.as_nanos() / slice.lookahead.as_nanos().max(1);
        let busy = u128::from(slice.events / EVENTS_PER_THREAD) / windows.max(1);
        // Shards come in powers of two, so other numbers of threads get unequal shares.
        let best = 1 << busy.clamp(1, max_threads as u128).ilog2();
        self.suboptimal_events = match best == self.next(max_threads) {
            true => 0,
            false => self.suboptimal_events + slice.events,
        };
        if self.suboptimal_events > moved {
            (self.current, self.suboptimal_events) = (best, 0);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Returns the numbers of threads after slices of 100 windows with these events in each.
    fn chosen(max_threads: usize, moved: u64, densities: &[u64]) -> Vec<usize> {
        let mut threads = Threads::default();
        let after = densities.iter().map(|density| {
            let slice = Slice {
                events: 100 * density,
                length: Duration::from_millis(200),
                lookahead: Duration::from_millis(2),
            };
            threads.choose(max_threads, &slice, moved);
            threads.next(max_threads)
        });
        after.collect()
    }

    #[test]
    fn each_thread_needs_enough_events_in_a_window() {
        assert_eq!(chosen(6, 0, &[31, 32, 63, 64, 999, 1]), [1, 2, 2, 4, 4, 1]);
    }

    #[test]
    fn a_short_burst_or_lull_moves_no_peers() {
        let densities = [50, 5, 50, 50, 50, 5, 50, 30, 30, 30, 30];
        assert_eq!(
            chosen(2, 10_000, &densities),
            [1, 1, 1, 1, 2, 2, 2, 2, 2, 2, 1]
        );
    }
}
