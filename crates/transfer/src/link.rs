//! The rate estimate and the window of one source. [`deadlines`] has its timeouts.
//!
//! The window is the maximum number of outstanding want-blocks. A window that is too small leaves
//! the pipe empty. One that is too large lets a slow source hoard wants that others could serve.
//! The controller therefore targets the *queueing delay* at the source, like TCP Vegas (Brakmo and
//! Peterson, 1995) and LEDBAT (RFC 6817). A response within the minimum latency plus
//! [`Config::queue_time`] grows a full window by one. A later response shrinks the window by one,
//! and a timeout halves it.

mod deadlines;

use core::time::Duration;
use std::collections::VecDeque;

use peerglass_core::internal::Alarm;
use peerglass_core::internal::SEND_BUFFER;
use peerglass_core::protocol::PROGRESS_INTERVAL;
use peerglass_core::{Peer, Time};
use peerglass_store::Cid;
use smallvec::SmallVec;

use crate::rate::{Partial, RateEstimator, per_second, transfer_time};
use crate::schedule::Queue;
use crate::wire::{ENTRY_BYTES, Signal};
use crate::{Config, RAW};

/// The maximum penalty that failures add to a source's arrival estimates.
const LONGEST_PENALTY: Duration = Duration::from_secs(60);

/// An outstanding want-block.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Request {
    pub(crate) cid: Cid,
    pub(crate) fetch: u32,
    /// When the want was sent.
    pub(crate) at: Time,
    /// The estimated bytes that were outstanding at the source when this want was sent.
    ahead: u64,
    /// The time at which a later want was answered ahead of this one.
    overtaken: Option<Time>,
}

/// A snapshot of statistics over all sources. It supplies the defaults for unmeasured sources.
#[derive(Clone, Copy, Debug)]
pub(crate) struct LinkStats<'c> {
    pub(crate) now: Time,
    pub(crate) config: &'c Config,
    /// The median over all sources of the latency plus four mean deviations.
    latency: Duration,
    /// The largest estimate of the leaf size, if a leaf has arrived.
    pub(crate) leaf: Option<u64>,
    /// The rate of the fastest source.
    pub(crate) rate: Option<u64>,
    /// The combined rate of the blocks in transfer, if there are several.
    competing: Option<u64>,
}

#[derive(Clone, Debug, Default)]
pub(crate) struct Link {
    requests: VecDeque<Request>,
    /// The outstanding want-haves, with the times at which they were sent.
    probes: VecDeque<(Cid, Time)>,
    /// The number of wants sent.
    sent: u32,
    /// The maximum number of outstanding want-blocks.
    window: u32,
    /// Whether the window is being refilled. Set when the window has enough free slots for a whole
    /// message, and cleared when the window is full.
    filling: bool,
    /// The last time that the window was full. Only responses to wants sent by then grow it.
    filled: Option<Time>,
    estimator: RateEstimator,
    /// The progress of the block that is arriving.
    partial: Option<Partial>,
    /// The smoothed response time, without the estimated transfer time of blocks.
    latency: Option<Duration>,
    /// The mean deviation of the latency.
    deviation: Duration,
    /// The shortest time from a want-block to its block.
    min_response: Option<Duration>,
    /// The estimated sizes of inner blocks and of leaves.
    sizes: [u64; 2],
    last_response: Time,
    /// The time of the driver's last progress report for a block from this source.
    reported: Time,
    /// The arrival time of the last block.
    last_block: Time,
    /// The number of consecutive blocks that were not outstanding.
    repeats: u8,
    /// The time until which timeouts are suspended, because a block is in transfer.
    suspended_until: Time,
    /// The number of overdue wants moved away since the source's last response.
    pub(crate) overdue_moves: u32,
    /// The end of the penalty for duplicate blocks.
    penalty_until: Time,
    /// The number of consecutive timeouts without any response.
    pub(crate) silences: u32,
    /// The number of corrupt blocks received.
    pub(crate) strikes: u32,
    /// Whether the first message was sent, which replaces the peer's copy of our wantlist.
    pub(crate) sent_full_list: bool,
    /// Whether this is the only source.
    pub(crate) is_sole_source: bool,
    pub(crate) alarm: Alarm,
    /// The time to upload 1 MiB, as reported by a swarm member.
    pub(crate) upload_time: Option<Duration>,
}

impl Link {
    pub(crate) fn new(now: Time, config: &Config) -> Self {
        Self {
            window: config.window_start.max(1),
            filling: true,
            last_response: now,
            reported: now,
            last_block: now,
            ..Self::default()
        }
    }

    pub(crate) fn requests(&self) -> impl ExactSizeIterator<Item = &Request> {
        self.requests.iter()
    }

    /// Returns the time at which the outstanding block `cid` stopped waiting behind earlier ones.
    pub(crate) fn head_of_queue_since(&self, cid: &Cid) -> Option<Time> {
        let request = self.requests.iter().find(|request| request.cid == *cid)?;
        Some(request.at.max(self.last_block))
    }

    /// Returns the rate in bytes per second, once it is measured.
    pub(crate) fn rate(&self) -> Option<u64> {
        self.partial.map(|it| it.rate).or(self.estimator.rate())
    }

    /// Returns whether the rate is known and the connection has left slow start.
    pub(crate) fn has_steady_rate(&self) -> bool {
        let has_guess = self.estimator.rate().is_some();
        self.estimator.is_measured() || self.partial.map_or(has_guess, |it| !it.is_rising)
    }

    /// Returns whether the first leaf is arriving so slowly that it outlasts a response timeout.
    pub(crate) fn is_first_leaf_slow(&self, config: &Config) -> bool {
        let time = |it: Partial| transfer_time(config.size_assumed.into(), it.rate);
        self.leaf().is_none() && self.partial.map(time) > Some(config.answer_default)
    }

    pub(crate) fn window(&self) -> u32 {
        self.window
    }

    /// Returns whether the source can be sent another want-block.
    pub(crate) fn is_free(&self) -> bool {
        self.filling && self.requests.len() < self.window as usize
    }

    /// Returns whether a response has yielded a latency sample.
    pub(crate) fn has_answered(&self) -> bool {
        self.latency.is_some()
    }

    /// Returns whether the window has room and no want is, or recently was, overdue.
    pub(crate) fn is_available(&self, stats: &LinkStats<'_>) -> bool {
        self.is_free() && self.overdue_moves == 0 && !self.is_overdue(0, stats)
    }

    /// Returns the scheduler's model of this source. An unmeasured source is assumed to match the
    /// fastest one, so that it gets wants, unless it has reported a slower uplink. A member runs
    /// several uploads at once, so each is assumed to get two thirds of that uplink.
    fn queue(&self, stats: &LinkStats<'_>) -> Queue {
        let reported = self.upload_time.map(|it| per_second(1 << 20, it + it / 2));
        let assumed = reported.into_iter().chain(stats.rate).min();
        let latency = self.latency.unwrap_or_default();
        let started = self
            .requests
            .front()
            .map_or(Time::ZERO, |it| it.at + latency);
        Queue {
            latency,
            rate: (self.rate().or(assumed)).unwrap_or(stats.config.rate_assumed),
            at: (self.partial).map_or(self.last_response.max(started), |it| it.at),
            arrived: self.partial.map_or(0, |it| it.bytes),
        }
    }

    /// Returns the estimated arrival of the `index`-th outstanding block. Responses come in order,
    /// so an overtaken want was due when it was overtaken.
    pub(crate) fn arrival(&self, index: usize, stats: &LinkStats<'_>) -> Time {
        let request = &self.requests[index];
        let size = self.expected_size(stats);
        (request.overtaken).unwrap_or_else(|| {
            self.queue(stats)
                .arrival(request.at, index as u64 * size, size)
        })
    }

    /// Returns the time until the last of `more` blocks arrives, if they are requested now.
    pub(crate) fn eta(&self, more: usize, stats: &LinkStats<'_>) -> Duration {
        let ahead =
            (self.requests.len() + more.saturating_sub(1)) as u64 * self.expected_size(stats);
        // An assumed size would make an idle source look too slow to take over an overdue root.
        let size = self.leaf().or(stats.leaf).unwrap_or(self.size());
        let mut queue = self.queue(stats);
        if self.partial.is_none() {
            // Without reports, the first block may not even have begun.
            queue.at = stats.now.max(queue.at);
        }
        queue.arrival(stats.now, ahead, size).since(stats.now) + self.penalty(stats.now)
    }

    /// Returns the time added to this source's estimates. The penalty for silence lasts until the
    /// next response, and the penalty for duplicates decays.
    fn penalty(&self, now: Time) -> Duration {
        let for_silence = Duration::from_secs(1) * (self.overdue_moves + 5 * self.silences);
        (for_silence + self.penalty_until.since(now)).min(LONGEST_PENALTY)
    }

    /// Handles a duplicate of `size` bytes: adds twice its transfer time to the penalty.
    pub(crate) fn on_duplicate(&mut self, size: u32, now: Time, config: &Config) {
        let time = transfer_time(size.into(), self.rate().unwrap_or(config.rate_assumed));
        self.penalty_until = (self.penalty_until.max(now) + 2 * time).min(now + LONGEST_PENALTY);
    }

    /// Returns whether the source may write the `index`-th outstanding block to its stream before a
    /// cancel reaches it.
    pub(crate) fn is_committed(&self, index: usize, stats: &LinkStats<'_>) -> bool {
        let queue = self.queue(stats);
        let ahead = (index as u64 * self.expected_size(stats)).saturating_sub(queue.arrived);
        let is_measured = self.partial.is_some() || self.estimator.is_measured();
        !is_measured
            || transfer_time(ahead.saturating_sub(SEND_BUFFER), queue.rate)
                <= queue.latency + crate::wantlist::SEND_AHEAD
    }

    pub(crate) fn expected_size(&self, stats: &LinkStats<'_>) -> u64 {
        let leaf = self.leaf().or(stats.leaf);
        leaf.unwrap_or_else(|| self.block(stats.config))
    }

    /// Counts a want and returns its priority. `as_member` signals that we are a swarm member.
    pub(crate) fn next_priority(&mut self, as_member: bool) -> i32 {
        self.sent = self.sent.wrapping_add(1);
        match as_member {
            true => Signal::Member.want_priority(self.sent),
            false => Signal::None.want_priority(self.sent),
        }
    }

    /// Records a want-block as outstanding.
    pub(crate) fn request(&mut self, cid: Cid, fetch: u32, now: Time, config: &Config) {
        let ahead = self.requests.len() as u64 * self.block(config);
        self.requests.push_back(Request {
            cid,
            fetch,
            at: now,
            ahead,
            overtaken: None,
        });
        if self.requests.len() >= self.window as usize {
            (self.filling, self.filled) = (false, Some(now));
        }
    }

    /// Removes an outstanding want.
    pub(crate) fn withdraw(&mut self, cid: &Cid, config: &Config) {
        self.requests.retain(|request| request.cid != *cid);
        self.refill(config);
    }

    /// Returns the number of blocks per message. It is at most half the window, so that the source
    /// does not go idle between batches.
    pub(crate) fn per_message(&self, config: &Config) -> u32 {
        let fit = config.message_target as u64
            / (self.leaf().unwrap_or_else(|| self.block(config)) + ENTRY_BYTES as u64);
        fit.clamp(1, u64::from(self.window / 2).max(1)) as u32
    }

    /// Resumes filling the window once a whole message fits, so that small blocks are batched.
    fn refill(&mut self, config: &Config) {
        self.filling |=
            self.requests.len() + self.per_message(config) as usize <= self.window as usize;
    }

    /// Removes and returns all outstanding wants.
    pub(crate) fn withdraw_all(&mut self, config: &Config) -> Vec<Cid> {
        let cids: Vec<Cid> = self.requests.drain(..).map(|request| request.cid).collect();
        self.refill(config);
        cids
    }

    /// Records a response from the peer.
    pub(crate) fn on_response(&mut self, now: Time) {
        self.last_response = now;
        self.silences = 0;
        self.overdue_moves = 0;
    }

    /// Handles a received block, which need not be outstanding.
    pub(crate) fn delivered(&mut self, cid: &Cid, size: u32, now: Time, config: &Config) {
        self.on_response(now);
        (self.last_block, self.partial) = (now, None);
        self.probes.retain(|(probe, _)| probe != cid);
        self.learn_size(cid, u64::from(size));
        let index = self.requests.iter().position(|request| request.cid == *cid);
        let Some((index, request)) = index.and_then(|it| Some((it, self.requests.remove(it)?)))
        else {
            self.repeats = self.repeats.saturating_add(1);
            return;
        };
        self.repeats = 0;
        let bytes = request.ahead + u64::from(size);
        let was_full = self.filled >= Some(request.at);
        self.estimator
            .delivered(size, request.at, self.min_response, now);
        self.adjust_window(now.since(request.at), bytes, was_full, config);
        for earlier in self
            .requests
            .range_mut(..index)
            .filter(|it| it.at < request.at)
        {
            earlier.overtaken.get_or_insert(now);
        }
        self.refill(config);
    }

    /// Handles a presence for `cid`. One from a busy sender was queued, so it is no latency sample.
    pub(crate) fn on_presence(&mut self, cid: &Cid, is_busy: bool, now: Time) {
        self.on_response(now);
        if let Some(index) = self.probes.iter().position(|(probe, _)| probe == cid)
            && let Some((_, at)) = self.probes.remove(index)
            && !is_busy
        {
            self.learn_latency(now.since(at));
        }
    }

    /// Records a want-have as outstanding.
    pub(crate) fn probe(&mut self, cid: Cid, now: Time) {
        self.probes.push_back((cid, now));
    }

    /// Expires old want-haves, and returns how many more may be sent.
    pub(crate) fn free_probes(&mut self, now: Time, config: &Config) -> usize {
        (self.probes).retain(|(_, at)| now.since(*at) <= config.answer_max);
        config.probes.saturating_sub(self.probes.len())
    }

    pub(crate) fn halve_window(&mut self) {
        self.window = (self.window / 2).max(1);
    }

    /// Returns the estimated leaf size, once a leaf has arrived.
    pub(crate) fn leaf(&self) -> Option<u64> {
        Some(self.sizes[1]).filter(|size| *size > 0)
    }

    /// Returns the estimated block size.
    fn size(&self) -> u64 {
        self.leaf().unwrap_or(self.sizes[0])
    }

    /// Returns the block size for deadlines. Blocks that arrived before the rate could be measured
    /// were small, and are a poor predictor of later ones.
    fn block(&self, config: &Config) -> u64 {
        if self.estimator.rate().is_none() {
            self.size().max(u64::from(config.size_assumed))
        } else {
            self.size()
        }
    }

    /// Updates the moving average of block sizes. It jumps after a much larger block, or the next
    /// one would appear late.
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

    fn adjust_window(&mut self, took: Duration, bytes: u64, was_full: bool, config: &Config) {
        let queued = self
            .estimator
            .rate()
            .map_or(Duration::ZERO, |rate| transfer_time(bytes, rate));
        self.learn_latency(took.saturating_sub(queued));
        let min_response = self.min_response.map_or(took, |it| it.min(took));
        self.min_response = Some(min_response);
        if took > min_response + config.queue_time {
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

impl<'c> LinkStats<'c> {
    pub(crate) fn of(links: &Links, now: Time, config: &'c Config) -> Self {
        let mut latencies: SmallVec<Duration, 32> = links
            .values()
            .filter_map(|link| Some(link.latency? + 4 * link.deviation))
            .collect();
        latencies.sort_unstable();
        let median = latencies.get(latencies.len() / 2);
        let partials = links.values().filter_map(|link| link.partial);
        let arriving = partials.filter(|it| now.since(it.at) < 2 * PROGRESS_INTERVAL);
        let is_contended = arriving.clone().count() > 1;
        Self {
            competing: is_contended.then(|| arriving.map(|it| it.rate).sum()),
            now,
            config,
            latency: median.copied().unwrap_or_default(),
            leaf: links.values().filter_map(Link::leaf).max(),
            rate: links.values().filter_map(|it| it.estimator.rate()).max(),
        }
    }
}

/// The links by peer, in a deterministic order.
pub(crate) type Links = std::collections::BTreeMap<Peer, Link>;

#[cfg(test)]
mod tests;
