//! When a want at a source is late, or overdue.
//!
//! **Late.** Sixty-three blocks of 1 MiB queued before one on a slow link do not make it late. So a
//! deadline is the time that an answer takes (twice the usual latency, plus slack) and three times
//! what the bytes before it take at the measured rate:
//!
//! ```text
//!   deadline(want) = asked + answer + 3 * (bytes before it + its own) / rate
//!   silent         = last heard + answer + 3 * one block / rate              whichever is first
//! ```
//!
//! A source that is the only one gets eight times as long. One timer is armed per source, for its
//! first want, and not one per want. Nothing is late while the driver sees the bytes of a
//! block come in ([`Link::receiving`]): over a mobile link one takes most of a minute.
//!
//! **Overdue.** Where another source is idle, a want that its source has probably lost need not
//! wait for a deadline. Answers come in the order of the wants, so a want that a later one overtook
//! is expected at once; any other when the source is through with what lies before it. Once it is
//! later than that by four mean deviations of the latency (RFC 6298) it may be asked of another
//! ([`Link::is_overdue`]). Less would be impatience: every want that is moved although its answer
//! is on the way is a block sent twice. A stream loses nothing and reports its progress, so there a
//! want is overdue only if two reports have failed to come. If a block stops midway for [`STALL`],
//! all wants are overdue, however long they would have taken. Both wait longer while several other
//! blocks arrive slowly: the downlink may be full, and a second copy would then gain nothing.

use core::time::Duration;

use peerglass_core::protocol::PROGRESS_INTERVAL;
use peerglass_core::{Time, backoff};
use peerglass_store::Cid;

use super::{Ask, Link, Usual};
use crate::Config;
use crate::pace::{Partial, span};

/// The factor on the deadlines of an only source: there is no other to fall back to, and asking
/// twice would only make it send twice.
const ALONE: u32 = 8;
/// How long the next bytes of a block that has begun to arrive may take.
const NEXT_BYTES: Duration = Duration::from_secs(10);
/// The same for the only source. A transport that recovers from heavy loss stalls for longer, and
/// asking again would repeat all that is in its buffers.
const NEXT_BYTES_ALONE: Duration = Duration::from_secs(30);
/// The largest block takes less at 100 kbit/s. Bytes that make no block for longer are no excuse.
const LONGEST_BLOCK: Duration = Duration::from_secs(180);
/// A block that has grown by this many bytes a second may take longer: many peers share a slow link.
const SLOWEST: u64 = 500;
/// A block that does not grow for this long, plus the time of a [`FRAME`], has stalled.
const STALL: Duration = PROGRESS_INTERVAL.saturating_mul(4);
/// On a full downlink, other streams can starve one for about the time that this many blocks take.
const STARVED_BLOCKS: u64 = 2;
/// Encrypted TCP hands on this many bytes at once.
const FRAME: u64 = 64 << 10;

impl Link {
    /// Whether the `index`-th outstanding block is so late that the want or the answer was probably
    /// lost.
    pub(crate) fn is_overdue(&self, index: usize, usual: &Usual<'_>) -> bool {
        self.overdue_at(index, usual)
            .is_some_and(|at| at <= usual.now)
    }

    /// Whether a block has begun to arrive, and has not stalled.
    pub(crate) fn is_delivering(&self, usual: &Usual<'_>) -> bool {
        self.reported > self.gave && !self.is_overdue(0, usual)
    }

    /// When, from now on, an outstanding block will next be overdue.
    pub(crate) fn next_overdue(&self, usual: &Usual<'_>) -> Option<Time> {
        (0..self.asks.len())
            .filter_map(|index| self.overdue_at(index, usual))
            .find(|at| *at > usual.now)
    }

    fn overdue_at(&self, index: usize, usual: &Usual<'_>) -> Option<Time> {
        let ask = self.asks.get(index)?;
        let deviation = if self.latency.is_some() {
            4 * self.deviation
        } else {
            usual.latency + usual.latency / 4
        };
        let margin = deviation.max(usual.config.move_gain);
        let expected = self.arrival(index, usual);
        if !usual.config.has_streams() {
            return Some(expected + margin);
        }
        let reached = ask.at + self.latency.unwrap_or(usual.latency);
        let alive = self.heard.max(self.reported);
        let overdue = expected.max(alive.max(reached) + 2 * PROGRESS_INTERVAL) + margin;
        let stalled = (self.partial).map(|it| alive.max(ask.at) + STALL + span(FRAME, it.rate));
        let starved = |rate| span(STARVED_BLOCKS * self.expected_size(usual), rate);
        let starved = usual.competing.map_or(Duration::ZERO, starved);
        Some((overdue.min(stalled.unwrap_or(Time::MAX))).max(alive.max(ask.at) + starved))
    }

    /// More of a block came: `bytes` so far, or zero if that is not known. Says whether that counts
    /// as progress.
    pub(crate) fn receiving(&mut self, bytes: u64, now: Time) -> bool {
        let began = self.asks.front().map(|ask| ask.at.max(self.gave));
        let longest = LONGEST_BLOCK + span(bytes, SLOWEST);
        let counts = began.is_some_and(|began| now.since(began) < longest);
        // A source that only repeats blocks must not keep a fetch from timing out.
        let counts = counts && self.repeats < u8::MAX;
        if counts {
            self.reported = now;
            self.partial = (bytes > 0).then(|| Partial::after(self.partial, bytes, now));
            self.excused = now
                + if self.alone {
                    NEXT_BYTES_ALONE
                } else {
                    NEXT_BYTES
                };
        }
        counts
    }

    /// A block of ours has entered the stream to the peer, and our wants wait behind it.
    pub(crate) fn excuse(&mut self, now: Time) {
        self.excused = self.excused.max(now + NEXT_BYTES);
    }

    /// When the first outstanding want is late.
    pub(crate) fn deadline(&self, config: &Config) -> Option<Time> {
        let first = self.deadline_of(self.asks.front()?, config);
        Some(first.min(self.silent_at(config)?).max(self.excused))
    }

    /// The wants that are late, and whether the peer was silent altogether. They stay outstanding
    /// until withdrawn.
    pub(crate) fn late(&self, now: Time, config: &Config) -> (Vec<Cid>, bool) {
        if now < self.excused {
            return (Vec::new(), false);
        }
        let silent = self.silent_at(config).is_some_and(|at| at <= now);
        let late = self
            .asks
            .iter()
            .filter(|ask| silent || self.deadline_of(ask, config) <= now)
            .map(|ask| ask.cid)
            .collect();
        (late, silent)
    }

    fn deadline_of(&self, ask: &Ask, config: &Config) -> Time {
        let bytes = ask.ahead + self.block(config);
        ask.at + self.patience_for(bytes, config)
    }

    fn silent_at(&self, config: &Config) -> Option<Time> {
        let oldest = self.asks.front()?.at;
        Some(self.heard.max(oldest) + self.patience_for(self.block(config), config))
    }

    fn patience_for(&self, bytes: u64, config: &Config) -> Duration {
        let transfer = match self.pace.rate() {
            Some(rate) => span(3 * bytes, rate),
            None => span(bytes, config.rate_assumed),
        };
        (self.answer(config) + transfer) * if self.alone { ALONE } else { 1 }
    }

    /// How long an answer may take, apart from bytes.
    fn answer(&self, config: &Config) -> Duration {
        let usual = self.latency.map_or(config.answer_default, |latency| {
            2 * latency + config.answer_slack
        });
        let first = usual.clamp(config.answer_min, config.answer_max);
        backoff::delay(first, self.silences.min(3), Duration::MAX)
    }
}
