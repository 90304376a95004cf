//! The state of one fetch: its walk, its sources and its progress.
//!
//! A *neighbour* is a connected peer that is not known to have any block. A *confined* fetch asks
//! only the neighbours that the application has admitted to it, because each want discloses a CID.

use core::time::Duration;

use peerglass_core::internal::{Alarm, backoff};
use peerglass_core::{Operation, Peer, Time};
use peerglass_store::Cid;

use crate::link::LinkStats;
use crate::rate::transfer_time;
use crate::schedule::NextOffer;
use crate::source::{Blocks, LossReason, Role, Source, State};
use crate::walk::Walk;
use crate::{Config, FetchError, FetchSummary};

/// Other transfers can postpone a fetch's timeout by this multiple of [`Config::patience`].
const MAX_POSTPONEMENT: u32 = 10;
/// The least pause between the searches of a fetch that waits for its turn, in [`Config::retry`]s.
const WAITING_SEARCH_PAUSE: u32 = 10;
/// The least number of retries in [`Config::patience_alone`], so that a source that is back for a
/// while is noticed.
const RETRIES_ALONE: u32 = 6;
/// The cost of a certain duplicate, in block times. A move that causes one must save this much.
const DUPLICATE_COST: u64 = 2;

#[derive(Clone, Debug)]
pub(crate) struct Session {
    pub(crate) number: u32,
    pub(crate) root: Cid,
    /// Whether only the root is wanted.
    pub(crate) shallow: bool,
    /// Whether the rarest blocks are requested first.
    pub(crate) rarest_first: bool,
    /// Whether neighbours have to be admitted one by one.
    pub(crate) confined: bool,
    /// Whether the fetch skips blocks that no source has.
    pub(crate) skips: bool,
    /// Whether the fetch has returned to skipped blocks.
    pub(crate) has_resumed: bool,
    /// The smoothed transfer time of a leaf, excluding queueing and biased towards fast sources.
    pub(crate) leaf_time: Option<Duration>,
    pub(crate) walk: Walk,
    pub(crate) sources: Vec<Source>,
    /// The number of blocks in flight.
    pub(crate) open: usize,
    /// The number of `open` blocks with a pending store lookup.
    pub(crate) pending_lookups: usize,
    pub(crate) summary: FetchSummary,
    pub(crate) alarm: Alarm,
    started: Time,
    /// The time of the last progress.
    progress: Time,
    /// The last time that one of our wants waited behind another transfer.
    last_deferred: Time,
    /// The last time that the wantlist was resent to all members.
    wantlist_resent: Time,
    /// The last time that a retry searched for sources, or else the start.
    searched: Time,
    sourceless_since: Option<Time>,
    /// The time of the last periodic progress check, or else the start.
    checked: Time,
    retry_interval: Duration,
}

/// The result of a fetch's progress check.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum Verdict {
    Continue,
    Retry,
    Fail(FetchError),
}

impl Session {
    pub(crate) fn new(number: u32, root: Cid, now: Time, config: &Config) -> Self {
        Self {
            number,
            root,
            shallow: false,
            rarest_first: false,
            confined: false,
            skips: false,
            has_resumed: false,
            leaf_time: None,
            walk: Walk::new(root),
            sources: Vec::new(),
            open: 0,
            pending_lookups: 0,
            summary: FetchSummary::default(),
            alarm: Alarm::default(),
            started: now,
            progress: now,
            last_deferred: now,
            wantlist_resent: now,
            searched: now,
            sourceless_since: Some(now),
            checked: now,
            retry_interval: config.retry,
        }
    }

    pub(crate) fn operation(&self) -> Operation {
        operation(self.number)
    }

    /// Returns the sources and neighbours that have not been dropped.
    pub(crate) fn active(&self) -> impl Iterator<Item = &Source> {
        self.sources.iter().filter(|source| source.is_active())
    }

    /// Returns the active sources, excluding neighbours.
    pub(crate) fn active_sources(&self) -> impl Iterator<Item = &Source> {
        self.active().filter(|source| !source.is_neighbour())
    }

    /// Returns the active sources that are swarm members.
    pub(crate) fn members(&self) -> impl Iterator<Item = &Source> {
        let sources = self.active().take_while(|_| self.rarest_first);
        sources.filter(|source| source.makes_offers())
    }

    pub(crate) fn is_swarming(&self) -> bool {
        self.members().next().is_some()
    }

    /// Returns whether `peer` is among the sources, even if it is lost.
    pub(crate) fn knows(&self, peer: Peer) -> bool {
        self.sources.iter().any(|source| source.peer == peer)
    }

    /// Returns whether `peer` is an active source or neighbour.
    pub(crate) fn uses(&self, peer: Peer) -> bool {
        self.active().any(|source| source.peer == peer)
    }

    pub(crate) fn source(&mut self, peer: Peer) -> Option<&mut Source> {
        self.sources.iter_mut().find(|source| source.peer == peer)
    }

    /// Adds a source or a neighbour, or revives a lost one. Returns whether the peer can now be
    /// asked for more than before.
    pub(crate) fn add(&mut self, peer: Peer, blocks: Blocks, config: &Config) -> bool {
        if let Some(source) = self.source(peer) {
            let before = (source.state, source.blocks);
            source.revive();
            if source.is_neighbour() {
                source.blocks = blocks;
            }
            return source.is_active() && before != (source.state, source.blocks);
        }
        let new = Source::new(peer, blocks);
        if self.sources.len() >= config.sources {
            let unused =
                |it: &Source| !new.is_neighbour() && (!it.is_active() || it.is_neighbour());
            let Some(index) = self.sources.iter().position(unused) else {
                return false;
            };
            self.sources.remove(index);
        }
        self.sourceless_since = self.sourceless_since.filter(|_| new.is_neighbour());
        self.sources.push(new);
        true
    }

    /// Returns the mean size of the received blocks, and at least 1.
    pub(crate) fn block_size(&self) -> u64 {
        (self.summary.bytes / self.summary.blocks.max(1)).max(1)
    }

    /// Returns how long `bytes` take at the mean rate of the fetch so far.
    fn time_for(&self, bytes: u64, now: Time) -> Duration {
        let elapsed = now.since(self.started).as_secs_f64();
        transfer_time(bytes, (self.summary.bytes as f64 / elapsed) as u64)
    }

    /// Returns the time that a move must save to justify `size` duplicate bytes.
    pub(crate) fn duplicate_cost(&self, size: u64, now: Time) -> Duration {
        self.time_for(DUPLICATE_COST * size, now)
    }

    /// Records that a block was received or found locally.
    pub(crate) fn progressed(&mut self, now: Time) {
        self.progress = now;
    }

    /// Adds a sample of a leaf's transfer time, excluding queueing.
    pub(crate) fn sample_leaf_time(&mut self, took: Duration) {
        let mean = |old: Duration| (3 * old + took.min(old * 3 / 2)) / 4;
        self.leaf_time = Some(self.leaf_time.map_or(took, mean));
    }

    /// Returns the estimate for a future offer of a leaf, which cannot beat the fastest source.
    pub(crate) fn next_offer(&self, stats: &LinkStats<'_>) -> NextOffer {
        let size = stats.leaf.unwrap_or_default();
        let fastest = stats.rate.map(|rate| transfer_time(size, rate));
        let others = (self.open as u64).saturating_sub(1) * size;
        let is_predictable = self.leaf_time.is_some() && self.walk.is_done();
        NextOffer {
            eta: self.leaf_time.max(fastest).unwrap_or_default(),
            rest: match is_predictable {
                // Towards its end, a fetch runs at about twice its mean rate.
                true => self.time_for(others / 2, stats.now),
                false => Duration::MAX,
            },
        }
    }

    /// Returns whether the fetch has made no progress for `config.retry`.
    pub(crate) fn is_idle(&self, now: Time, config: &Config) -> bool {
        now.since(self.progress) >= config.retry
    }

    /// Returns whether the fetch has made no progress for over [`Config::starvation`].
    pub(crate) fn is_starved(&self, now: Time, config: &Config) -> bool {
        now.since(self.progress) > config.starvation()
    }

    /// Returns whether a retry searches for sources, and if so notes the time. A fetch that only
    /// waits for its turn at a seeder searches less often.
    pub(crate) fn take_search(&mut self, now: Time, config: &Config) -> bool {
        let waits = (self.members()).any(|it| it.role == Role::Seeder { is_busy: true });
        let is_due = !waits || now.since(self.searched) >= config.retry * WAITING_SEARCH_PAUSE;
        if is_due {
            self.searched = now;
        }
        is_due
    }

    /// Returns the time until which the fetch may pass over slow offers. Afterwards it takes any.
    /// On a very slow link, a leaf's time exceeds the idle timeout.
    pub(crate) fn selective_until(&self, config: &Config) -> Time {
        self.progress + self.leaf_time.unwrap_or_default().min(config.starvation())
    }

    /// Postpones the timeout, because our wants wait behind other transfers.
    pub(crate) fn on_deferred(&mut self, now: Time, config: &Config) {
        self.last_deferred =
            now.min(self.progress + config.patience.saturating_mul(MAX_POSTPONEMENT));
    }

    /// Records a busy message from `from`. A source that tells us to wait is not lost.
    pub(crate) fn on_busy(&mut self, from: Peer) {
        if let Some(source) = self.source(from) {
            source.on_busy();
            if source.is_active() && !source.is_neighbour() {
                self.sourceless_since = None;
            }
        }
    }

    /// Records a HAVE or a block from `from`.
    pub(crate) fn on_hit(&mut self, from: Peer) {
        if let Some(source) = self.source(from) {
            source.on_hit();
        }
        self.sourceless_since = None;
    }

    /// Marks a source as lost. Returns whether it was active.
    pub(crate) fn mark_lost(&mut self, peer: Peer, why: LossReason, now: Time) -> bool {
        let Some(source) = self.source(peer).filter(|it| it.is_active()) else {
            return false;
        };
        source.state = State::Lost(why);
        source.has_wantlist = false;
        if self.active_sources().next().is_none() {
            self.sourceless_since.get_or_insert(now);
        }
        true
    }

    /// Returns whether `peer` stays a source despite many consecutive DONT_HAVEs. It does if it is
    /// still fetching, or if it may have later blocks and no source is assumed to have all. The
    /// fetch times out as if the peer were lost.
    pub(crate) fn keeps_despite_misses(&mut self, peer: Peer, now: Time, config: &Config) -> bool {
        let keeps = self.active().any(|it| it.peer == peer && it.is_fetching())
            || self.skips
                && self.active_sources().any(|source| source.peer == peer)
                && !self.active_sources().any(|it| it.blocks == Blocks::All);
        if keeps && self.active_sources().all(|it| it.misses >= config.misses) {
            self.sourceless_since.get_or_insert(now);
        }
        keeps
    }

    /// Returns whether the silent `peer` stays a source. It does if it is the only one assumed to
    /// have all blocks, because it may just be slow. Without other sources, the fetch times out as
    /// if the peer were lost.
    pub(crate) fn depends_on(&mut self, peer: Peer, now: Time) -> bool {
        let is_full = |it: &&Source| it.blocks == Blocks::All && !it.is_fetching();
        let depends = self.active().filter(is_full).map(|it| it.peer).eq([peer]);
        if let Some(source) = self.source(peer).filter(|_| depends) {
            source.state = State::Unconfirmed;
            if self.active_sources().nth(1).is_none() {
                self.sourceless_since.get_or_insert(now);
            }
        }
        depends
    }

    /// Requeues the skipped blocks, if the walk has no others left.
    pub(crate) fn resume(&mut self) {
        self.has_resumed |= self.walk.resume();
    }

    /// Returns the time of the next progress check.
    pub(crate) fn due(&self, config: &Config) -> Time {
        self.next_check(config).min(self.deadline(config))
    }

    fn next_check(&self, config: &Config) -> Time {
        let alone = (config.patience_alone / RETRIES_ALONE).max(config.retry);
        let most = self.sourceless_since.map_or(Duration::MAX, |_| alone);
        self.checked + self.retry_interval.min(most)
    }

    /// Returns the time at which the fetch fails, unless it makes progress.
    fn deadline(&self, config: &Config) -> Time {
        let progress = self.progress.max(self.last_deferred);
        let sourceless = self.sourceless_since.map_or(Time::MAX, |since| {
            since.max(progress) + config.patience_alone
        });
        sourceless.min(progress + config.patience)
    }

    /// Checks progress. `stuck` is true if the fetch has wants for which no source can be asked.
    pub(crate) fn check(&mut self, now: Time, stuck: bool, config: &Config) -> Verdict {
        if now >= self.deadline(config) {
            return Verdict::Fail(self.failure(now));
        }
        if now < self.next_check(config) {
            return Verdict::Continue;
        }
        let idle = self.is_idle(now, config);
        // In a swarm, most wants wait for an offer.
        let stuck = stuck && !self.is_swarming();
        self.retry_interval = if stuck || idle {
            backoff::delay(self.retry_interval, 1, config.retry_max)
        } else {
            config.retry
        };
        self.checked = now;
        if stuck || idle {
            Verdict::Retry
        } else {
            Verdict::Continue
        }
    }

    /// Revives lost sources. After a long wait, all members get our wants again, in case they have
    /// dropped them.
    pub(crate) fn revive(&mut self, now: Time, config: &Config) {
        let is_starved =
            self.is_starved(now, config) && now.since(self.wantlist_resent) > config.starvation();
        if is_starved {
            self.wantlist_resent = now;
        }
        for source in &mut self.sources {
            source.on_retry();
            source.has_wantlist &= !is_starved;
        }
    }

    fn failure(&self, now: Time) -> FetchError {
        // The error does not count other receivers if there is a source that should have
        // everything.
        let has_seeder = (self.sources.iter()).any(|it| !it.is_neighbour() && !it.is_fetching());
        let is_reported = |it: &&Source| !(it.is_neighbour() || has_seeder && it.is_fetching());
        let reported = || self.sources.iter().filter(is_reported);
        let has_members = self.sources.iter().any(Source::is_fetching);
        let has_lost_seeders = has_members && reported().all(|it| it.state != State::Confirmed);
        let count = |why| reported().filter(|it| it.state == State::Lost(why)).count() as u32;
        match self.sourceless_since {
            _ if reported().next().is_none() => FetchError::NoSources,
            // If all sources answer DONT_HAVE, the error reports missing blocks and not a timeout.
            None if !has_lost_seeders && !reported().all(Source::lacks_blocks) => {
                FetchError::TimedOut {
                    idle: now.since(self.progress),
                }
            }
            _ => FetchError::AllSourcesFailed {
                sources: reported().count() as u32,
                without: reported().filter(|source| source.lacks_blocks()).count() as u32,
                unreachable: count(LossReason::Unreachable),
                silent: count(LossReason::Silent)
                    + reported()
                        .filter(|source| source.is_active() && !source.lacks_blocks())
                        .count() as u32,
                misbehaved: count(LossReason::Misbehaved),
            },
        }
    }

    pub(crate) fn into_summary(mut self, now: Time) -> FetchSummary {
        self.summary.sources = self.sources.iter().filter(|it| it.has_delivered).count() as u32;
        self.summary.took = now.since(self.started);
        self.summary
    }
}

/// Returns the operation id of a fetch.
pub(crate) fn operation(number: u32) -> Operation {
    Operation {
        protocol: crate::PROTOCOL,
        number,
    }
}
