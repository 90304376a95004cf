//! Decides when an outstanding want is *late* (timed out) or *overdue* (probably lost).
//!
//! **Late.** A want must not time out just because 63 blocks of 1 MiB are queued before it on a
//! slow link. Its deadline is therefore the response timeout (twice the smoothed latency, plus
//! slack) plus three times the transfer time at the measured rate:
//!
//! ```text
//!   deadline(want) = asked + response timeout + 3 * (bytes before it + its own) / rate
//!   silent         = last response + response timeout + 3 * one block / rate    whichever is first
//! ```
//!
//! A sole source gets eight times as long. There is one timer per source, for its oldest want. No
//! want is late while the driver reports progress on a block ([`Link::receiving`]), because one
//! block can take most of a minute on a mobile link.
//!
//! **Overdue.** If another source is idle, a want that was probably lost need not wait for its
//! deadline. Responses follow the order of the wants. A want that a later one has overtaken is
//! therefore expected immediately, and any other once the source has sent the blocks before it. A
//! want that misses this estimate by four mean deviations of the latency (RFC 6298) may move to
//! another source ([`Link::is_overdue`]). A smaller margin would move wants whose response is in
//! transit, and each of those causes a duplicate.
//!
//! A stream is reliable and reports its progress, so with streams a want is overdue only after two
//! missed reports. If a block stalls midway for [`STALL`], all wants are overdue, whatever their
//! estimates. Both rules wait longer while several other blocks arrive slowly: the downlink may be
//! saturated, and a second copy would then gain nothing.

use core::time::Duration;

use peerglass_core::Time;
use peerglass_core::internal::backoff;
use peerglass_core::protocol::PROGRESS_INTERVAL;
use peerglass_store::Cid;

use super::{Link, LinkStats, Request};
use crate::Config;
use crate::rate::{Partial, transfer_time};

/// The factor on a sole source's deadlines. There is no fallback, and repeating a want would only
/// cause a duplicate.
const SOLE_SOURCE_FACTOR: u32 = 8;
/// The timeout between progress reports for a partly received block.
const PROGRESS_TIMEOUT: Duration = Duration::from_secs(10);
/// `PROGRESS_TIMEOUT` for a sole source. A transport that recovers from heavy loss stalls for
/// longer, and repeating the wants would duplicate everything in its buffers.
const SOLE_SOURCE_PROGRESS_TIMEOUT: Duration = Duration::from_secs(30);
/// The time after which progress reports for one block no longer suspend timeouts. The largest
/// block takes less at 100 kbit/s.
const LONGEST_BLOCK: Duration = Duration::from_secs(180);
/// Extends `LONGEST_BLOCK` by one second per this many received bytes, because many peers may share
/// a slow link.
const MIN_RATE: u64 = 500;
/// A block has stalled if it makes no progress for this long plus the time of a [`FRAME`].
const STALL: Duration = PROGRESS_INTERVAL.saturating_mul(4);
/// On a saturated downlink, other streams can starve one for about this many block times.
const STARVED_BLOCKS: u64 = 2;
/// The number of bytes that encrypted TCP delivers at once.
const FRAME: u64 = 64 << 10;

impl Link {
    /// Returns whether the `index`-th outstanding want or its response was probably lost.
    pub(crate) fn is_overdue(&self, index: usize, stats: &LinkStats<'_>) -> bool {
        self.overdue_at(index, stats)
            .is_some_and(|at| at <= stats.now)
    }

    /// Returns whether a block is partly received and has not stalled.
    pub(crate) fn is_delivering(&self, stats: &LinkStats<'_>) -> bool {
        self.reported > self.last_block && !self.is_overdue(0, stats)
    }

    /// Returns the next future time at which an outstanding block becomes overdue.
    pub(crate) fn next_overdue(&self, stats: &LinkStats<'_>) -> Option<Time> {
        (0..self.requests.len())
            .filter_map(|index| self.overdue_at(index, stats))
            .find(|at| *at > stats.now)
    }

    fn overdue_at(&self, index: usize, stats: &LinkStats<'_>) -> Option<Time> {
        let request = self.requests.get(index)?;
        let deviation = if self.latency.is_some() {
            4 * self.deviation
        } else {
            stats.latency + stats.latency / 4
        };
        let margin = deviation.max(stats.config.move_gain);
        let expected = self.arrival(index, stats);
        if !stats.config.has_streams() {
            return Some(expected + margin);
        }
        let reached = request.at + self.latency.unwrap_or(stats.latency);
        let alive = self.last_response.max(self.reported);
        let overdue = expected.max(alive.max(reached) + 2 * PROGRESS_INTERVAL) + margin;
        let stalled =
            (self.partial).map(|it| alive.max(request.at) + STALL + transfer_time(FRAME, it.rate));
        let starved = |rate| transfer_time(STARVED_BLOCKS * self.expected_size(stats), rate);
        let starved = stats.competing.map_or(Duration::ZERO, starved);
        Some((overdue.min(stalled.unwrap_or(Time::MAX))).max(alive.max(request.at) + starved))
    }

    /// Handles a progress report. `bytes` is the total received of the block, or zero if unknown.
    /// Returns whether the report counts as progress.
    pub(crate) fn receiving(&mut self, bytes: u64, now: Time) -> bool {
        let began = self
            .requests
            .front()
            .map(|request| request.at.max(self.last_block));
        let longest = LONGEST_BLOCK + transfer_time(bytes, MIN_RATE);
        let counts = began.is_some_and(|began| now.since(began) < longest);
        // A source that only repeats blocks must not keep a fetch from timing out.
        let counts = counts && self.repeats < u8::MAX;
        if counts {
            self.reported = now;
            self.partial = (bytes > 0).then(|| Partial::after(self.partial, bytes, now));
            self.suspended_until = now
                + if self.is_sole_source {
                    SOLE_SOURCE_PROGRESS_TIMEOUT
                } else {
                    PROGRESS_TIMEOUT
                };
        }
        counts
    }

    /// Suspends timeouts, because our wants are queued behind a block that we sent to the peer.
    pub(crate) fn suspend_timeouts(&mut self, now: Time) {
        self.suspended_until = self.suspended_until.max(now + PROGRESS_TIMEOUT);
    }

    /// Returns the time at which the oldest outstanding want times out.
    pub(crate) fn deadline(&self, config: &Config) -> Option<Time> {
        let first = self.deadline_of(self.requests.front()?, config);
        Some(first.min(self.silent_at(config)?).max(self.suspended_until))
    }

    /// Returns the timed-out wants, and whether the peer was completely silent. The wants stay
    /// outstanding until they are withdrawn.
    pub(crate) fn late(&self, now: Time, config: &Config) -> (Vec<Cid>, bool) {
        if now < self.suspended_until {
            return (Vec::new(), false);
        }
        let silent = self.silent_at(config).is_some_and(|at| at <= now);
        let is_late = |request: &&Request| silent || self.deadline_of(request, config) <= now;
        let late = self.requests.iter().filter(is_late);
        (late.map(|request| request.cid).collect(), silent)
    }

    fn deadline_of(&self, request: &Request, config: &Config) -> Time {
        let bytes = request.ahead + self.block(config);
        request.at + self.timeout_for(bytes, config)
    }

    fn silent_at(&self, config: &Config) -> Option<Time> {
        let oldest = self.requests.front()?.at;
        Some(self.last_response.max(oldest) + self.timeout_for(self.block(config), config))
    }

    fn timeout_for(&self, bytes: u64, config: &Config) -> Duration {
        let transfer = match self.estimator.rate() {
            Some(rate) => transfer_time(3 * bytes, rate),
            None => transfer_time(bytes, config.rate_assumed),
        };
        (self.response_timeout(config) + transfer)
            * if self.is_sole_source {
                SOLE_SOURCE_FACTOR
            } else {
                1
            }
    }

    /// Returns the response timeout, excluding transfer time.
    fn response_timeout(&self, config: &Config) -> Duration {
        let base = self.latency.map_or(config.answer_default, |latency| {
            2 * latency + config.answer_slack
        });
        let first = base.clamp(config.answer_min, config.answer_max);
        backoff::delay(first, self.silences.min(3), Duration::MAX)
    }
}
