//! One fetch: its walk, its sources, and whether it gets on.
//!
//! A source begins *trusted*: it was said to have the DAG, so it is asked for blocks outright.
//! After a DONT_HAVE it is *partial*: it is asked want-have first, and for blocks only after a
//! HAVE. Enough blocks without another DONT_HAVE make it trusted again.
//!
//! ```text
//!              DONT_HAVE                 16 DONT_HAVEs in a row
//!   trusted ──────────────▶ partial ─────────────────────────────▶ lost
//!      ▲                       │                                      │
//!      └──── 16 good answers ──┘      after a while, if the fetch is stuck: as before
//!
//!   any ── unreachable, or silent 3 times ──▶ lost
//!   any ── 3 wrong blocks ──▶ dropped
//! ```
//!
//! Who lacks a block may get it: a sender that was started again is still reading its files when
//! the first questions come. A source that fetches the same DAG is never lost for its DONT_HAVEs.
//!
//! A *neighbour* is a peer that is connected and of which nobody said that it has anything. It
//! begins partial, and counts as a source once it says HAVE: until then it neither keeps a fetch
//! going nor takes the place of a source. A *confined* fetch takes only the neighbours that are
//! admitted to it, because each want discloses a CID.

use core::time::Duration;

use peerglass_core::{Operation, Peer, Time, backoff};
use peerglass_store::Cid;

use crate::pace::span;
use crate::walk::Walk;
use crate::{Config, FetchError, FetchSummary};

/// This many good answers in a row make a partial source trusted again.
const TRUST: u32 = 16;
/// A busy source can make a fetch wait for this many times [`Config::patience`].
const QUEUED: u32 = 10;
/// A member runs two uploads at once, and a fetch ends at about twice its mean rate.
const LATE_FACTOR: u32 = 4;
/// A block that will certainly come twice must save the time that the fetch takes for this many.
const DUPLICATE_COST: u64 = 4;
/// In a short fetch from a swarm, this part of its whole time is enough, down to half that cost.
const SHORT_FETCH_PART: u64 = 4;
/// The number of blocks in a swarm's fetch for each duplicate that may gain little.
const BLOCKS_PER_DUPLICATE: u64 = 15;

/// Why a source is not asked.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Gone {
    Without,
    Unreachable,
    Silent,
    Misbehaved,
}

impl Gone {
    pub(crate) fn as_str(self) -> &'static str {
        match self {
            Gone::Without => "does not have the blocks",
            Gone::Unreachable => "unreachable",
            Gone::Silent => "silent",
            Gone::Misbehaved => "sent blocks that were not asked of it",
        }
    }
}

#[derive(Clone, Debug)]
pub(crate) struct Source {
    pub(crate) peer: Peer,
    pub(crate) gone: Option<Gone>,
    pub(crate) trusted: bool,
    /// Whether it was said to have the DAG, or has some of it: otherwise it is a neighbour.
    pub(crate) named: bool,
    misses: u32,
    good: u32,
    gave: bool,
    /// Whether it has answered since it was last lost, or as a member asked outright again.
    pub(crate) is_heard: bool,
    /// Whether it has asked us for blocks of the same DAG.
    pub(crate) is_fetching: bool,
    /// Whether it offers blocks as a member of a swarm, and whether it has our waiting wants.
    pub(crate) is_member: bool,
    pub(crate) has_list: bool,
    /// Whether it has said that it is busy since the fetch last retried.
    pub(crate) is_busy: bool,
}

impl Source {
    pub(crate) fn new(peer: Peer) -> Self {
        Self {
            peer,
            gone: None,
            trusted: true,
            named: true,
            misses: 0,
            good: 0,
            gave: false,
            is_heard: false,
            is_fetching: false,
            is_member: false,
            has_list: false,
            is_busy: false,
        }
    }

    /// A peer that is only known to be there.
    fn neighbour(peer: Peer) -> Self {
        Self {
            trusted: false,
            named: false,
            ..Self::new(peer)
        }
    }

    /// It has the block, or gave it.
    pub(crate) fn hit(&mut self, gave: bool) {
        self.misses = 0;
        self.is_heard = true;
        self.named = true;
        self.good += 1;
        self.trusted |= self.good >= TRUST;
        self.gave |= gave;
    }

    /// It does not have the block. Says how many that makes in a row.
    pub(crate) fn miss(&mut self) -> u32 {
        self.is_heard = true;
        self.trusted = false;
        self.good = 0;
        self.misses += 1;
        self.misses
    }

    /// Notes that it lacks all that is still wanted, even if its last answer was a block.
    pub(crate) fn lacks_the_rest(&mut self) {
        self.misses = self.misses.max(1);
    }

    /// Whether the last that it said is that it does not have a block.
    fn lacks_it(&self) -> bool {
        match self.gone {
            Some(why) => why == Gone::Without,
            None => self.misses > 0,
        }
    }

    /// Whether it may be asked for a block that it has not said HAVE to. A leaf of a swarm
    /// `is_offered`.
    pub(crate) fn is_certain(&self, is_offered: bool) -> bool {
        self.trusted && !(is_offered && self.is_member && (self.is_busy || self.is_fetching))
    }

    /// Somebody says that it has the DAG.
    fn name(&mut self) {
        self.trusted |= !self.named;
        self.named = true;
    }

    fn revive(&mut self) {
        self.gone = self.gone.filter(|why| *why == Gone::Misbehaved);
    }
}

#[derive(Clone, Debug)]
pub(crate) struct Session {
    pub(crate) number: u32,
    pub(crate) root: Cid,
    /// Whether nothing but the root is wanted.
    pub(crate) shallow: bool,
    /// Whether those blocks are asked for first that the fewest have.
    pub(crate) rarest_first: bool,
    /// Whether neighbours have to be admitted one by one.
    pub(crate) confined: bool,
    /// Whether it goes on past blocks that no source has.
    pub(crate) skips: bool,
    /// Whether it has returned to blocks that it skipped.
    pub(crate) has_resumed: bool,
    /// The time from asking for a leaf to its arrival, as the faster sources take it.
    leaf_time: Option<Duration>,
    /// How many leaves have moved from one member to another.
    pub(crate) moved: u64,
    pub(crate) walk: Walk,
    pub(crate) sources: Vec<Source>,
    /// How many of its blocks are in flight, and how many of those are looked up.
    pub(crate) open: usize,
    pub(crate) looking: usize,
    pub(crate) summary: FetchSummary,
    pub(crate) armed: Option<Time>,
    started: Time,
    progress: Time,
    /// When a source last said that the fetch waits for its turn.
    queued: Time,
    /// When all members last got its wants.
    listed: Time,
    alone: Option<Time>,
    check: Time,
    gap: Duration,
}

/// What a fetch should do now that it was checked.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum Verdict {
    GoOn,
    TryAgain,
    GiveUp(FetchError),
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
            moved: 0,
            walk: Walk::new(root),
            sources: Vec::new(),
            open: 0,
            looking: 0,
            summary: FetchSummary::default(),
            armed: None,
            started: now,
            progress: now,
            queued: now,
            listed: now,
            alone: Some(now),
            check: now + config.retry,
            gap: config.retry,
        }
    }

    pub(crate) fn operation(&self) -> Operation {
        operation(self.number)
    }

    pub(crate) fn active(&self) -> impl Iterator<Item = &Source> {
        self.sources.iter().filter(|source| source.gone.is_none())
    }

    /// Those that are more than neighbours.
    pub(crate) fn active_sources(&self) -> impl Iterator<Item = &Source> {
        self.active().filter(|source| source.named)
    }

    /// The sources that get its wants as members of a swarm.
    pub(crate) fn members(&self) -> impl Iterator<Item = &Source> {
        let sources = self.active().take_while(|_| self.rarest_first);
        sources.filter(|source| source.is_member)
    }

    pub(crate) fn is_swarming(&self) -> bool {
        self.members().next().is_some()
    }

    pub(crate) fn knows(&self, peer: Peer) -> bool {
        self.sources.iter().any(|source| source.peer == peer)
    }

    pub(crate) fn source(&mut self, peer: Peer) -> Option<&mut Source> {
        self.sources.iter_mut().find(|source| source.peer == peer)
    }

    /// Adds a source, or brings back one that was lost. Says whether it may be asked now and could
    /// not before.
    pub(crate) fn add(&mut self, peer: Peer, config: &Config) -> bool {
        if let Some(source) = self.source(peer) {
            let before = source.named && source.gone.is_none();
            source.revive();
            source.name();
            return !before && source.gone.is_none();
        }
        if self.sources.len() >= config.sources {
            let unused = |source: &Source| source.gone.is_some() || !source.named;
            let Some(index) = self.sources.iter().position(unused) else {
                return false;
            };
            self.sources.remove(index);
        }
        self.sources.push(Source::new(peer));
        self.alone = None;
        true
    }

    /// Adds a peer that may have it or not. Says whether it may be asked now and could not before.
    pub(crate) fn add_neighbour(&mut self, peer: Peer, config: &Config) -> bool {
        if let Some(source) = self.source(peer) {
            let was_gone = source.gone.is_some();
            source.revive();
            return was_gone && source.gone.is_none();
        }
        let room = self.sources.len() < config.sources;
        if room {
            self.sources.push(Source::neighbour(peer));
        }
        room
    }

    /// Returns how long `bytes` take at the mean rate of the fetch so far.
    fn time_for(&self, bytes: u64, now: Time) -> Duration {
        let elapsed = now.since(self.started).as_secs_f64();
        span(bytes, (self.summary.bytes as f64 / elapsed) as u64)
    }

    /// Returns the time that a second copy of a block of `size` bytes has to save.
    pub(crate) fn duplicate_cost(&self, size: u64, now: Time) -> Duration {
        let whole = self.summary.bytes + self.open as u64 * size;
        let cost = DUPLICATE_COST * size;
        match self.is_swarming() {
            true => self.time_for((whole / SHORT_FETCH_PART).clamp(cost / 2, cost), now),
            false => self.time_for(cost, now),
        }
    }

    /// A block of it came or was found.
    pub(crate) fn progressed(&mut self, now: Time) {
        self.progress = now;
    }

    /// A leaf came that was asked for `took` ago.
    pub(crate) fn time_leaf(&mut self, took: Duration) {
        let mean = |old: Duration| (3 * old + took.min(old * 3 / 2)) / 4;
        self.leaf_time = Some(self.leaf_time.map_or(took, mean));
    }

    /// Whether a leaf of `size` bytes that takes `time` would be slow, and the last to arrive.
    pub(crate) fn would_wait(&self, time: Duration, size: u64, now: Time) -> bool {
        let others = (self.open as u64).saturating_sub(1) * size;
        self.leaf_time.is_some_and(|usual| time > 2 * usual)
            && self.walk.is_done()
            && time > self.time_for(others, now)
    }

    /// Like [`Self::would_wait`], for a member that takes `upload_time` for 1 MiB alone.
    pub(crate) fn outruns(&self, upload_time: Duration, size: u64, now: Time) -> bool {
        let time = upload_time.mul_f64(size as f64 / f64::from(1 << 20));
        self.leaf_time.is_some_and(|usual| time > usual)
            && self.would_wait(LATE_FACTOR * time, size, now)
    }

    /// Whether one more leaf may come twice for a small gain.
    pub(crate) fn can_afford_duplicate(&self) -> bool {
        (self.moved + 1) * BLOCKS_PER_DUPLICATE <= self.summary.blocks + self.open as u64
    }

    pub(crate) fn is_idle(&self, now: Time, config: &Config) -> bool {
        now.since(self.progress) >= config.retry
    }

    pub(crate) fn is_starved(&self, now: Time, config: &Config) -> bool {
        now.since(self.progress) > config.patience / 3
    }

    /// Whether blocks arrive about as often as one takes.
    pub(crate) fn is_moving(&self, now: Time) -> bool {
        (self.leaf_time).is_some_and(|usual| now.since(self.progress) < 2 * usual)
    }

    /// A source has the blocks, and serves others first. That postpones the timeout.
    pub(crate) fn was_queued(&mut self, now: Time, config: &Config) {
        self.queued = now.min(self.progress + config.patience.saturating_mul(QUEUED));
    }

    /// `from` said something.
    pub(crate) fn answered(&mut self, from: Peer) {
        if self.source(from).is_none_or(|source| source.named) {
            self.alone = None;
        }
    }

    /// A source is asked no more. Says whether it was before.
    pub(crate) fn lose(&mut self, peer: Peer, why: Gone, now: Time) -> bool {
        let Some(source) = self.source(peer) else {
            return false;
        };
        if source.gone.is_some() {
            return false;
        }
        source.gone = Some(why);
        (source.is_heard, source.has_list) = (false, false);
        if self.active_sources().next().is_none() {
            self.alone.get_or_insert(now);
        }
        true
    }

    /// Returns whether `peer`, which lacks many blocks in a row, stays a source: it is still
    /// fetching them, or it may have those that follow and no other source is trusted to. The fetch
    /// times out as if it were lost.
    pub(crate) fn keeps(&mut self, peer: Peer, now: Time, config: &Config) -> bool {
        let keeps = self.active().any(|it| it.peer == peer && it.is_fetching)
            || self.skips
                && self.active_sources().any(|source| source.peer == peer)
                && !self.active_sources().any(|source| source.trusted);
        if keeps && self.active_sources().all(|it| it.misses >= config.misses) {
            self.alone.get_or_insert(now);
        }
        keeps
    }

    /// Returns to the blocks that were skipped, if the walk has no others left.
    pub(crate) fn resume(&mut self) {
        self.has_resumed |= self.walk.resume();
    }

    /// When it should be checked next.
    pub(crate) fn due(&self, config: &Config) -> Time {
        self.check.min(self.ends(config))
    }

    fn ends(&self, config: &Config) -> Time {
        let progress = self.progress.max(self.queued);
        let alone = self.alone.map_or(Time::MAX, |since| {
            since.max(progress) + config.patience_alone
        });
        alone.min(progress + config.patience)
    }

    /// Looks whether it gets on. `stuck` says whether it has wants that nobody can be asked for.
    pub(crate) fn check(&mut self, now: Time, stuck: bool, config: &Config) -> Verdict {
        if now >= self.ends(config) {
            return Verdict::GiveUp(self.why(now));
        }
        if now < self.check {
            return Verdict::GoOn;
        }
        let idle = self.is_idle(now, config);
        // In a swarm, most wants wait for an offer.
        let stuck = stuck && !self.is_swarming();
        self.gap = if stuck || idle {
            backoff::delay(self.gap, 1, config.retry_max)
        } else {
            config.retry
        };
        self.check = now + self.gap;
        if stuck || idle {
            Verdict::TryAgain
        } else {
            Verdict::GoOn
        }
    }

    /// Lost sources get another chance. A member that should have everything is asked outright
    /// again, so that it says whether it is only busy. After a long wait, all members get our wants
    /// again, in case they have dropped them.
    pub(crate) fn revive(&mut self, now: Time, config: &Config) {
        let is_starved =
            self.is_starved(now, config) && now.since(self.listed) > config.patience / 3;
        if is_starved {
            self.listed = now;
        }
        for source in &mut self.sources {
            source.revive();
            source.is_busy = false;
            source.is_heard &= !(source.is_member && source.is_certain(true));
            source.has_list &= !is_starved;
        }
    }

    fn why(&self, now: Time) -> FetchError {
        // Other receivers are not to blame if there is a source that should have everything.
        let has_seeder = self.sources.iter().any(|it| it.named && !it.is_fetching);
        let is_named = |it: &&Source| it.named && !(has_seeder && it.is_fetching);
        let named = || self.sources.iter().filter(is_named);
        let has_members = self.sources.iter().any(|it| it.is_fetching);
        let is_deserted = has_members && named().all(|it| !it.is_heard);
        let count = |why| named().filter(|source| source.gone == Some(why)).count() as u32;
        match self.alone {
            _ if named().next().is_none() => FetchError::NoSources,
            // They answer, and do not have it: the connection is not to blame.
            None if !is_deserted && !named().all(Source::lacks_it) => FetchError::TimedOut {
                idle: now.since(self.progress),
            },
            _ => FetchError::AllSourcesFailed {
                sources: named().count() as u32,
                without: named().filter(|source| source.lacks_it()).count() as u32,
                unreachable: count(Gone::Unreachable),
                silent: count(Gone::Silent)
                    + named()
                        .filter(|source| source.gone.is_none() && !source.lacks_it())
                        .count() as u32,
                misbehaved: count(Gone::Misbehaved),
            },
        }
    }

    pub(crate) fn into_summary(mut self, now: Time) -> FetchSummary {
        self.summary.sources = self.sources.iter().filter(|source| source.gave).count() as u32;
        self.summary.took = now.since(self.started);
        self.summary
    }
}

/// The operation of a fetch.
pub(crate) fn operation(number: u32) -> Operation {
    Operation {
        protocol: crate::PROTOCOL,
        number,
    }
}
