//! What is measured of one source: its rate and its window. [`deadlines`] says when it is late.
//!
//! The window is how many want-blocks are outstanding. Too few leave the pipe empty, too many let a
//! slow source hoard wants that others could serve. What is steered is therefore not the number but
//! the *time* that a want waits in the source's queue, as TCP Vegas does (Brakmo and Peterson, 1995)
//! and LEDBAT (RFC 6817): an answer that came sooner than the smallest latency plus
//! [`Config::queue_time`] lets the window grow by one, a later one shrinks it by one, a timeout
//! halves it.

mod deadlines;

use core::time::Duration;
use std::collections::VecDeque;

use peerglass_core::protocol::{PROGRESS_INTERVAL, SEND_BUFFER};
use peerglass_core::{Peer, Time};
use peerglass_store::Cid;
use smallvec::SmallVec;

use crate::outbox::LINE;
use crate::pace::{Pace, Partial, per_second, span};
use crate::schedule::Queue;
use crate::wire::Signal;
use crate::{Config, RAW};

/// The most that a source's failures add to its estimates.
const LONGEST_PENALTY: Duration = Duration::from_secs(60);

#[derive(Clone, Copy, Debug)]
pub(crate) struct Ask {
    pub(crate) cid: Cid,
    pub(crate) at: Time,
    ahead: u64,
    /// When a want that was asked later was answered first.
    overtaken: Option<Time>,
}

/// What the sources that are measured teach, now, about one that is not.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Usual<'c> {
    pub(crate) now: Time,
    pub(crate) config: &'c Config,
    /// What is nothing unusual for half of them.
    latency: Duration,
    /// The size of a leaf, if one came.
    pub(crate) leaf: Option<u64>,
    /// The rate of the fastest.
    rate: Option<u64>,
    /// The sum of the rates of the blocks that are arriving, if there are several.
    competing: Option<u64>,
}

#[derive(Clone, Debug)]
pub(crate) struct Link {
    asks: VecDeque<Ask>,
    probes: VecDeque<(Cid, Time)>,
    /// How many wants it has been sent.
    sent: u32,
    window: u32,
    /// Whether the window is being filled: from when a message's worth of room is there until there
    /// is none.
    filling: bool,
    /// When the window was last full. It grows with the answers to the wants up to then.
    filled: Option<Time>,
    pace: Pace,
    partial: Option<Partial>,
    latency: Option<Duration>,
    /// The mean deviation from it.
    deviation: Duration,
    base: Option<Duration>,
    /// The sizes that blocks with links, and leaves, are taken to have.
    sizes: [u64; 2],
    heard: Time,
    /// When the driver last reported a block of it as under way.
    reported: Time,
    /// When a block last came, and how many in a row were not outstanding.
    gave: Time,
    repeats: u8,
    /// Until when nothing is late, because a block is arriving.
    excused: Time,
    /// How many wants were moved away as overdue since it was last heard.
    pub(crate) doubts: u32,
    /// Until when it ranks lower for blocks that came twice.
    wasted: Time,
    pub(crate) silences: u32,
    /// The corrupt blocks that it has sent.
    pub(crate) strikes: u32,
    pub(crate) greeted: bool,
    /// Whether it is the only source there is.
    pub(crate) alone: bool,
    pub(crate) armed: Option<Time>,
    /// How long a member says that it takes to upload 1 MiB.
    pub(crate) upload_time: Option<Duration>,
}

impl Link {
    pub(crate) fn new(now: Time, config: &Config) -> Self {
        Self {
            asks: VecDeque::new(),
            probes: VecDeque::new(),
            sent: 0,
            window: config.window_start.max(1),
            filling: true,
            filled: None,
            pace: Pace::default(),
            partial: None,
            latency: None,
            deviation: Duration::ZERO,
            base: None,
            sizes: [0; 2],
            heard: now,
            reported: now,
            gave: now,
            repeats: 0,
            excused: Time::ZERO,
            doubts: 0,
            wasted: Time::ZERO,
            silences: 0,
            strikes: 0,
            greeted: false,
            alone: false,
            armed: None,
            upload_time: None,
        }
    }

    pub(crate) fn asks(&self) -> impl ExactSizeIterator<Item = &Ask> {
        self.asks.iter()
    }

    /// Returns since when the outstanding block `cid` has not waited behind an earlier one.
    pub(crate) fn turn_of(&self, cid: &Cid) -> Option<Time> {
        let ask = self.asks.iter().find(|ask| ask.cid == *cid)?;
        Some(ask.at.max(self.gave))
    }

    /// Bytes per second, once it is measured.
    pub(crate) fn rate(&self) -> Option<u64> {
        self.partial.map(|it| it.rate).or(self.pace.rate())
    }

    /// Whether its rate is known, and is not that of a connection in slow start.
    pub(crate) fn has_steady_rate(&self) -> bool {
        let has_guess = self.pace.rate().is_some();
        self.pace.is_measured() || self.partial.map_or(has_guess, |it| !it.is_rising)
    }

    pub(crate) fn window(&self) -> u32 {
        self.window
    }

    pub(crate) fn is_free(&self) -> bool {
        self.filling && self.asks.len() < self.window as usize
    }

    pub(crate) fn has_answered(&self) -> bool {
        self.latency.is_some()
    }

    /// Whether it has room for a want, and nothing that it owes is in doubt.
    pub(crate) fn is_available(&self, usual: &Usual<'_>) -> bool {
        self.is_free() && self.doubts == 0 && !self.is_overdue(0, usual)
    }

    /// Returns the scheduler's model of it. Until it is measured, it counts as the fastest source,
    /// so that it gets asked, unless it has reported a slower uplink. Its uploads overlap on that, so
    /// each gets two thirds.
    fn queue(&self, usual: &Usual<'_>) -> Queue {
        let reported = self.upload_time.map(|it| per_second(1 << 20, it + it / 2));
        let assumed = reported.into_iter().chain(usual.rate).min();
        let latency = self.latency.unwrap_or_default();
        let started = self.asks.front().map_or(Time::ZERO, |it| it.at + latency);
        Queue {
            latency,
            rate: (self.rate().or(assumed)).unwrap_or(usual.config.rate_assumed),
            at: (self.partial).map_or(self.heard.max(started), |it| it.at),
            arrived: self.partial.map_or(0, |it| it.bytes),
        }
    }

    /// Returns when the `index`-th outstanding block should arrive. Answers come in order, so a want
    /// that was overtaken is due since then.
    pub(crate) fn arrival(&self, index: usize, usual: &Usual<'_>) -> Time {
        let (ask, size) = (&self.asks[index], self.expected_size(usual));
        (ask.overtaken)
            .unwrap_or_else(|| self.queue(usual).arrival(ask.at, index as u64 * size, size))
    }

    /// Returns the time until the last of `more` blocks arrives, if they are asked for now.
    pub(crate) fn eta(&self, more: usize, usual: &Usual<'_>) -> Duration {
        let ahead = (self.asks.len() + more.saturating_sub(1)) as u64 * self.expected_size(usual);
        // An assumed size would make an idle source look too slow to take over an overdue root.
        let size = self.leaf().or(usual.leaf).unwrap_or(self.size());
        let mut queue = self.queue(usual);
        if self.partial.is_none() {
            // Without reports, the first block may not even have begun.
            queue.at = usual.now.max(queue.at);
        }
        queue.arrival(usual.now, ahead, size).since(usual.now) + self.penalty(usual.now)
    }

    /// Lowers its rank: for silence until it is heard again, and for waste until that has worn off.
    fn penalty(&self, now: Time) -> Duration {
        let unheard = Duration::from_secs(1) * (self.doubts + 5 * self.silences);
        (unheard + self.wasted.since(now)).min(LONGEST_PENALTY)
    }

    /// A block of `size` bytes came twice. Twice its time is added to the source's estimates.
    pub(crate) fn on_waste(&mut self, size: u32, now: Time, config: &Config) {
        let time = span(size.into(), self.rate().unwrap_or(config.rate_assumed));
        self.wasted = (self.wasted.max(now) + 2 * time).min(now + LONGEST_PENALTY);
    }

    /// Whether the `index`-th outstanding block may be on the source's stream before a cancel
    /// reaches it.
    pub(crate) fn is_committed(&self, index: usize, usual: &Usual<'_>) -> bool {
        let queue = self.queue(usual);
        let ahead = (index as u64 * self.expected_size(usual)).saturating_sub(queue.arrived);
        let is_measured = self.partial.is_some() || self.pace.is_measured();
        !is_measured
            || span(ahead.saturating_sub(SEND_BUFFER), queue.rate)
                <= queue.latency + crate::wantlist::AHEAD
    }

    pub(crate) fn expected_size(&self, usual: &Usual<'_>) -> u64 {
        let leaf = self.leaf().or(usual.leaf);
        leaf.unwrap_or_else(|| self.block(usual.config))
    }

    pub(crate) fn next_priority(&mut self, as_member: bool) -> i32 {
        self.sent = self.sent.wrapping_add(1);
        let signal = if as_member {
            Signal::Member
        } else {
            Signal::None
        };
        signal.want_priority(self.sent)
    }

    pub(crate) fn ask(&mut self, cid: Cid, now: Time, config: &Config) {
        let ahead = self.asks.len() as u64 * self.block(config);
        self.asks.push_back(Ask {
            cid,
            at: now,
            ahead,
            overtaken: None,
        });
        if self.asks.len() >= self.window as usize {
            (self.filling, self.filled) = (false, Some(now));
        }
    }

    /// The want is no longer outstanding.
    pub(crate) fn withdraw(&mut self, cid: &Cid, config: &Config) {
        self.asks.retain(|ask| ask.cid != *cid);
        self.refill(config);
    }

    /// How many of its blocks make a message; half its window at most, so that it never runs dry
    /// meanwhile.
    pub(crate) fn per_message(&self, config: &Config) -> u32 {
        let fit = config.message_target as u64
            / (self.leaf().unwrap_or_else(|| self.block(config)) + LINE as u64);
        fit.clamp(1, u64::from(self.window / 2).max(1)) as u32
    }

    /// Small blocks are asked for by as many as make a message, not one by one as they come.
    fn refill(&mut self, config: &Config) {
        self.filling |= self.asks.len() + self.per_message(config) as usize <= self.window as usize;
    }

    /// All outstanding wants are taken back.
    pub(crate) fn withdraw_all(&mut self, config: &Config) -> Vec<Cid> {
        let cids: Vec<Cid> = self.asks.drain(..).map(|ask| ask.cid).collect();
        self.refill(config);
        cids
    }

    /// The peer said something.
    pub(crate) fn heard(&mut self, now: Time) {
        self.heard = now;
        self.silences = 0;
        self.doubts = 0;
    }

    /// A block arrived, which may not have been outstanding.
    pub(crate) fn delivered(&mut self, cid: &Cid, size: u32, now: Time, config: &Config) {
        self.heard(now);
        (self.gave, self.partial) = (now, None);
        self.probes.retain(|(probe, _)| probe != cid);
        self.learn_size(cid, u64::from(size));
        let index = self.asks.iter().position(|ask| ask.cid == *cid);
        let Some((index, ask)) = index.and_then(|it| Some((it, self.asks.remove(it)?))) else {
            self.repeats = self.repeats.saturating_add(1);
            return;
        };
        self.repeats = 0;
        let (bytes, was_full) = (ask.ahead + u64::from(size), self.filled >= Some(ask.at));
        self.pace.delivered(size, ask.at, self.base, now);
        self.steer(now.since(ask.at), bytes, was_full, config);
        for earlier in self.asks.range_mut(..index).filter(|it| it.at < ask.at) {
            earlier.overtaken.get_or_insert(now);
        }
        self.refill(config);
    }

    /// A presence came for `cid`. If its sender `is_busy`, it has waited for its turn.
    pub(crate) fn told(&mut self, cid: &Cid, is_busy: bool, now: Time) {
        self.heard(now);
        if let Some(index) = self.probes.iter().position(|(probe, _)| probe == cid)
            && let Some((_, at)) = self.probes.remove(index)
            && !is_busy
        {
            self.learn_latency(now.since(at));
        }
    }

    pub(crate) fn probe(&mut self, cid: Cid, now: Time) {
        self.probes.push_back((cid, now));
    }

    /// How many want-haves may be sent. Those without an answer for long are forgotten.
    pub(crate) fn free_probes(&mut self, now: Time, config: &Config) -> usize {
        while self
            .probes
            .front()
            .is_some_and(|(_, at)| now.since(*at) > config.answer_max)
        {
            self.probes.pop_front();
        }
        config.probes.saturating_sub(self.probes.len())
    }

    pub(crate) fn punish(&mut self) {
        self.window = (self.window / 2).max(1);
    }

    /// The size of leaves, as soon as one came.
    pub(crate) fn leaf(&self) -> Option<u64> {
        Some(self.sizes[1]).filter(|size| *size > 0)
    }

    /// The size that blocks from it are taken to have.
    fn size(&self) -> u64 {
        self.leaf().unwrap_or(self.sizes[0])
    }

    /// The same for deadlines. What came before the rate could be measured was small, which says
    /// little of what follows.
    fn block(&self, config: &Config) -> u64 {
        if self.pace.rate().is_none() {
            self.size().max(u64::from(config.size_assumed))
        } else {
            self.size()
        }
    }

    /// Keeps a mean of the sizes. It jumps after a much larger block, or the next would seem late.
    fn learn_size(&mut self, cid: &Cid, size: u64) {
        let known = &mut self.sizes[usize::from(cid.codec() == RAW)];
        *known = if *known == 0 {
            size
        } else if size > 2 * *known {
            (*known + size).div_ceil(2)
        } else {
            (7 * *known + size) / 8
        };
    }

    fn steer(&mut self, took: Duration, bytes: u64, was_full: bool, config: &Config) {
        let queued = self
            .pace
            .rate()
            .map_or(Duration::ZERO, |rate| span(bytes, rate));
        self.learn_latency(took.saturating_sub(queued));
        let base = self.base.map_or(took, |base| base.min(took));
        self.base = Some(base);
        if took > base + config.queue_time {
            self.window = (self.window - 1).max(2.min(self.window));
        } else if was_full {
            let small = u32::try_from(config.window_bytes / self.size().max(1))
                .unwrap_or(u32::MAX)
                .min(config.window_small);
            self.window = (self.window + 1).min(config.window.max(small));
        }
    }

    fn learn_latency(&mut self, sample: Duration) {
        if sample <= Duration::from_secs(30) {
            let (latency, deviation) = match self.latency {
                Some(old) => (
                    (old + sample) / 2,
                    (3 * self.deviation + old.abs_diff(sample)) / 4,
                ),
                None => (sample, sample / 4),
            };
            (self.latency, self.deviation) = (Some(latency), deviation);
        }
    }
}

impl<'c> Usual<'c> {
    pub(crate) fn of(links: &Links, now: Time, config: &'c Config) -> Self {
        let mut latencies: SmallVec<[Duration; 32]> = links
            .values()
            .filter_map(|link| Some(link.latency? + 4 * link.deviation))
            .collect();
        latencies.sort_unstable();
        let latency = latencies
            .get(latencies.len() / 2)
            .copied()
            .unwrap_or_default();
        let leaf = links.values().filter_map(Link::leaf).max();
        let partials = links.values().filter_map(|link| link.partial);
        let arriving = partials.filter(|it| now.since(it.at) < 2 * PROGRESS_INTERVAL);
        let is_crowded = arriving.clone().count() > 1;
        Self {
            competing: is_crowded.then(|| arriving.map(|it| it.rate).sum()),
            now,
            config,
            latency,
            leaf,
            rate: links.values().filter_map(|link| link.pace.rate()).max(),
        }
    }
}

/// The peer whose link it is, for sorted tables.
pub(crate) type Links = std::collections::BTreeMap<Peer, Link>;

#[cfg(test)]
mod tests;
