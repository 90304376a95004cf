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

use crate::message::MEMBER_PRIORITIES;
use crate::outbox::LINE;
use crate::pace::{Pace, Partial, span};
use crate::{Config, RAW};

/// How many wants that were taken back are remembered, to know a late answer from rubbish.
const RECENT: usize = 256;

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
    config: &'c Config,
    /// What is nothing unusual for half of them.
    latency: Duration,
    /// The size of a leaf, if one came.
    leaf: Option<u64>,
    /// The rate of the fastest.
    rate: Option<u64>,
    /// The sum of the rates of the blocks that are arriving, if there are several.
    competing: Option<u64>,
}

#[derive(Clone, Debug)]
pub(crate) struct Link {
    asks: VecDeque<Ask>,
    probes: VecDeque<(Cid, Time)>,
    recent: VecDeque<Cid>,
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
    /// When a block last came that it was asked for, even one that was cancelled or came twice.
    gave: Time,
    /// Until when nothing is late, because a block is arriving.
    excused: Time,
    /// How many wants were moved away as overdue since it was last heard.
    doubts: u32,
    pub(crate) silences: u32,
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
            recent: VecDeque::new(),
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
            excused: Time::ZERO,
            doubts: 0,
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

    /// Bytes per second, once it is measured.
    pub(crate) fn rate(&self) -> Option<u64> {
        self.partial.map(|it| it.rate).or(self.pace.rate())
    }

    pub(crate) fn window(&self) -> u32 {
        self.window
    }

    pub(crate) fn is_free(&self) -> bool {
        self.filling && self.asks.len() < self.window as usize
    }

    /// Whether it is available and known to answer: then wants of others may be moved to it.
    pub(crate) fn is_sound(&self, usual: &Usual<'_>) -> bool {
        self.latency.is_some() && self.is_available(usual)
    }

    /// Whether it has room for a want, and nothing that it owes is in doubt.
    pub(crate) fn is_available(&self, usual: &Usual<'_>) -> bool {
        self.is_free() && self.doubts == 0 && !self.is_overdue(0, usual)
    }

    /// When one more block is expected, if it is asked for now. A source that was never asked looks
    /// good, so that it gets measured; one that was asked and did not answer yet is expected to
    /// take as long again as it did already.
    pub(crate) fn eta(&self, usual: &Usual<'_>) -> Duration {
        let queued = self.missing(self.asks.len(), usual);
        let Some(base) = self.base.or(self.latency) else {
            let waited = self
                .asks
                .front()
                .map_or(Duration::ZERO, |ask| usual.now.since(ask.at));
            let rate = (self.rate().or(usual.rate)).unwrap_or(usual.config.rate_assumed);
            return span(queued, rate) + waited + self.doubt();
        };
        let rate = self.rate().unwrap_or(usual.config.rate_assumed);
        // An assumed size would make an idle source look too slow to take over an overdue root.
        let size = self.leaf().or(usual.leaf).unwrap_or(self.size());
        base + span(queued + size, rate) + self.doubt()
    }

    /// When it would be done if it got `backlog` more blocks.
    pub(crate) fn finish(&self, backlog: usize) -> Duration {
        let Some(rate) = self.rate() else {
            return Duration::MAX;
        };
        let blocks = (self.asks.len() as u64).saturating_add(backlog as u64);
        self.base.unwrap_or_default()
            + span(blocks.saturating_mul(self.size()), rate)
            + self.doubt()
    }

    /// What is added to its times when it did not answer lately.
    fn doubt(&self) -> Duration {
        Duration::from_secs(1) * (self.doubts + 5 * self.silences).min(60)
    }

    /// How long the `index`-th outstanding block is to be waited for. For one that is overdue, that
    /// is taken to be as long as it was waited for already.
    pub(crate) fn left(&self, index: usize, usual: &Usual<'_>) -> Duration {
        let Some(ask) = self.asks.get(index) else {
            return Duration::ZERO;
        };
        if self.is_overdue(index, usual) {
            return usual.now.since(ask.at);
        }
        // Only what was measured says that a source is slow before it is late.
        match self.partial {
            Some(it) => (it.at + span(self.missing(index + 1, usual), it.rate)).since(usual.now),
            None if self.pace.rate().is_some() => self.expected(index, ask, usual).since(usual.now),
            None => Duration::ZERO,
        }
    }

    /// Whether the `index`-th outstanding block may be on the source's stream before a cancel
    /// reaches it.
    pub(crate) fn is_committed(&self, index: usize, usual: &Usual<'_>) -> bool {
        let is_measured = self.partial.is_some() || self.pace.is_measured();
        let lead = self.latency.unwrap_or(usual.latency) + crate::wantlist::AHEAD;
        self.rate().filter(|_| is_measured).is_none_or(|rate| {
            let in_flight = rate as f64 * lead.as_secs_f64();
            self.missing(index, usual) <= SEND_BUFFER + in_flight as u64
        })
    }

    /// How many bytes of the first `blocks` outstanding blocks have not arrived.
    fn missing(&self, blocks: usize, usual: &Usual<'_>) -> u64 {
        let arrived = self.partial.map_or(0, |it| it.bytes);
        (blocks as u64 * self.expected_size(usual)).saturating_sub(arrived)
    }

    pub(crate) fn expected_size(&self, usual: &Usual<'_>) -> u64 {
        let leaf = self.leaf().or(usual.leaf);
        leaf.unwrap_or_else(|| self.block(usual.config))
    }

    /// Returns the priority of the next want. It falls, so that blocks come in the order of asking.
    pub(crate) fn next_priority(&mut self, as_member: bool) -> i32 {
        self.sent = (self.sent + 1) % MEMBER_PRIORITIES.len() as u32;
        let highest = match as_member {
            true => MEMBER_PRIORITIES.end - 1,
            false => i32::MAX,
        };
        highest - self.sent as i32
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

    /// The want is no longer outstanding; an answer may still come.
    pub(crate) fn withdraw(&mut self, cid: &Cid, config: &Config) {
        self.forget(cid, config);
        self.expect_late(*cid);
    }

    /// The want is no longer outstanding, and the block will not come.
    pub(crate) fn forget(&mut self, cid: &Cid, config: &Config) {
        self.asks.retain(|ask| ask.cid != *cid);
        self.refill(config);
    }

    /// The want is taken away because it was overdue: it is not asked before others until it is
    /// heard again.
    pub(crate) fn doubted(&mut self) {
        self.doubts += 1;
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
        cids.iter().for_each(|cid| self.expect_late(*cid));
        self.refill(config);
        cids
    }

    /// The peer has to be met anew. What it was asked before may still come: perhaps only one of
    /// several connections was lost.
    pub(crate) fn begin_again(&mut self, now: Time, config: &Config) {
        *self = Self {
            recent: core::mem::take(&mut self.recent),
            ..Self::new(now, config)
        };
    }

    /// An answer for `cid` may come although it is not wanted any more.
    pub(crate) fn expect_late(&mut self, cid: Cid) {
        if self.recent.len() >= RECENT {
            self.recent.pop_front();
        }
        self.recent.push_back(cid);
    }

    pub(crate) fn is_late_answer(&self, cid: &Cid) -> bool {
        self.recent.contains(cid)
    }

    /// The peer said something.
    pub(crate) fn heard(&mut self, now: Time) {
        self.heard = now;
        self.silences = 0;
        self.doubts = 0;
    }

    /// A block arrived. Says whether it was outstanding.
    pub(crate) fn delivered(&mut self, cid: &Cid, size: u32, now: Time, config: &Config) -> bool {
        self.heard(now);
        (self.gave, self.partial) = (now, None);
        self.probes.retain(|(probe, _)| probe != cid);
        self.learn_size(cid, u64::from(size));
        let Some(index) = self.asks.iter().position(|ask| ask.cid == *cid) else {
            return false;
        };
        if let Some(ask) = self.asks.remove(index) {
            let was_full = self.filled >= Some(ask.at);
            self.pace.delivered(size, ask.at, self.base, now);
            self.steer(now.since(ask.at), ask.ahead, was_full, config);
            for earlier in self
                .asks
                .iter_mut()
                .take(index)
                .filter(|earlier| earlier.at < ask.at)
            {
                earlier.overtaken.get_or_insert(now);
            }
        }
        self.refill(config);
        true
    }

    /// Word came of a block that was wanted at `cid`.
    pub(crate) fn told(&mut self, cid: &Cid, now: Time) {
        self.heard(now);
        if let Some(index) = self.probes.iter().position(|(probe, _)| probe == cid)
            && let Some((_, at)) = self.probes.remove(index)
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

    /// Sizes are learnt quickly upwards and slowly downwards.
    fn learn_size(&mut self, cid: &Cid, size: u64) {
        let known = &mut self.sizes[usize::from(cid.codec() == RAW)];
        *known = if *known == 0 {
            size
        } else if size > *known {
            (*known + size).div_ceil(2)
        } else {
            (7 * *known + size) / 8
        };
    }

    fn steer(&mut self, took: Duration, ahead: u64, was_full: bool, config: &Config) {
        let queued = self
            .pace
            .rate()
            .map_or(Duration::ZERO, |rate| span(ahead, rate));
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
