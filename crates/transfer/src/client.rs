//! The fetching side: [`Client`]. This file has the life cycle of a fetch. `requests` and `moving`
//! apply the [scheduler](crate::schedule), and `responses` handles responses and timeouts.
//!
//! All fetches share one want table and one `Link` (window and rate estimate) per source. A block
//! that two fetches want is therefore requested once, and a source has one window however many
//! fetches it serves.
//!
//! A want has three phases: `LocalLookup` (in the local store), `Wanted` (from sources) and
//! `LinkLookup` (the links of the received block). It counts as *open* in all three. A wanted block
//! that is outstanding at no source is *waiting*: *ready* if a source may be asked for it, and
//! *stuck* otherwise. The *endgame* begins when few or no wants are left to assign.
//!
//! A want tracks its peers: `asked` has the outstanding want-block, `sent_to` have the want in
//! their copy of our wantlist, `haves` sent HAVE, `tried` lacked the block or failed, and `late`
//! timed out. `is_swarm_leaf` marks a leaf of a rarest-first fetch, whether or not it has been
//! offered yet.
//!
//! A source is *unconfirmed* until it responds, and *active* until the fetch drops it. A retry
//! *revives* dropped sources. In a swarm, a want-block is *speculative* if it goes to an
//! unconfirmed source that has not offered the block. A *trial* is a member's first upload, whose
//! rate is unknown.

mod moving;
mod requests;
mod responses;
mod show;
mod skipping;
mod swarm;

use core::iter::repeat_n;
use std::collections::{BTreeMap, VecDeque};

use peerglass_core::internal::CxExt;
use peerglass_core::{Cx, Operation, Peer, Time};
use peerglass_store::Cid;

use crate::cid_text::cid_text;
use crate::history::History;
use crate::ledger::Ledger;
use crate::link::{Link, LinkStats, Links};
use crate::lookups::Lookups;
use crate::outbox::Outbox;
use crate::server::Server;
use crate::session::{Session, Verdict, operation};
use crate::source::{Blocks, LossReason, Source};
use crate::want::{Phase, Want, Wants};
use crate::{Config, Event, FetchError, Local, RAW, Timer, Transfer};

/// The number of lookups for a received block's links before the block counts as lost.
const LINK_LOOKUPS: u8 = 3;
/// The minimum look-ahead of a fetch, in blocks.
const MIN_LOOK_AHEAD: usize = 16;

#[derive(Clone, Debug, Default)]
pub(crate) struct Client {
    /// The running fetches, by operation number.
    sessions: BTreeMap<u32, Session>,
    pub(crate) wants: Wants,
    links: Links,
    /// The blocks that were wanted earlier. They are not mistaken for corrupt ones.
    pub(crate) history: History,
    banned: VecDeque<Peer>,
    /// The number of the most recent fetch.
    last: u32,
    /// The time of the last call to `settle` with a running fetch.
    pub(crate) settled: Time,
}

/// The rest of the peer's state, borrowed by the client for one call.
pub(crate) struct Env<'e, 'c> {
    pub(crate) cx: &'e mut Cx<'c, Transfer>,
    pub(crate) out: &'e mut Outbox,
    pub(crate) lookups: &'e mut Lookups,
    pub(crate) ledger: &'e mut Ledger,
    pub(crate) server: &'e Server,
}

impl<'c> Env<'_, 'c> {
    pub(crate) fn config(&self) -> &'c Config {
        self.cx.config()
    }

    /// Records a step of a fetch that concerns one block and one peer.
    fn step(&mut self, fetch: u32, name: &'static str, cid: Cid, peer: Peer) {
        self.cx.step(operation(fetch), |step| {
            step.named(name)
                .with("cid", cid_text(&cid))
                .with("peer", peer)
        });
    }
}

impl Client {
    pub(crate) fn fetch(
        &mut self,
        root: Cid,
        sources: &[Peer],
        env: &mut Env<'_, '_>,
    ) -> Operation {
        self.last += 1;
        let number = self.last;
        let config = env.config();
        env.cx.link_step(operation(number), |step| {
            step.named("fetch")
                .with("root", root.to_string())
                .with("sources", sources)
        });
        let limit = config.fetches;
        if self.sessions.len() >= limit {
            env.cx.emit(Event::Failed {
                operation: operation(number),
                reason: FetchError::Busy { limit },
            });
            return operation(number);
        }
        self.sessions
            .insert(number, Session::new(number, root, env.cx.now(), config));
        self.add(sources, Blocks::All, |it, _| it.number == number, env);
        if self.sessions[&number].active().next().is_none() {
            search(&self.sessions[&number], env);
        }
        operation(number)
    }

    /// Changes a setting of a fetch.
    pub(crate) fn set(&mut self, number: u32, change: impl FnOnce(&mut Session)) {
        self.sessions.entry(number).and_modify(change);
    }

    /// Adds `peer` to one fetch as a neighbour: a connected peer not known to have any block.
    pub(crate) fn admit(&mut self, number: u32, peer: Peer, env: &mut Env<'_, '_>) {
        self.add(&[peer], Blocks::Unknown, |it, _| it.number == number, env);
    }

    /// Adds connected peers to all fetches. A confined fetch only retries those it already knows.
    pub(crate) fn neighbours(&mut self, peers: &[Peer], env: &mut Env<'_, '_>) {
        let may_ask = |session: &Session, peer| !session.confined || session.knows(peer);
        self.add(peers, Blocks::Unknown, may_ask, env);
    }

    /// Adds `peers`, assumed to have `blocks`, to the fetches for which `may_ask` holds.
    fn add(
        &mut self,
        peers: &[Peer],
        blocks: Blocks,
        may_ask: impl Fn(&Session, Peer) -> bool,
        env: &mut Env<'_, '_>,
    ) {
        let me = env.cx.me();
        let now = env.cx.now();
        let config = env.config();
        let mut added = Vec::new();
        for session in self.sessions.values_mut() {
            for peer in peers
                .iter()
                .filter(|peer| **peer != me && !self.banned.contains(peer))
            {
                if may_ask(session, *peer) && session.add(*peer, blocks, config) {
                    self.links
                        .entry(*peer)
                        .or_insert_with(|| Link::new(now, config));
                    added.push(session.number);
                }
            }
        }
        added.dedup();
        added
            .into_iter()
            .for_each(|number| self.requeue_stuck(number));
    }

    /// Repeats the provider search of every fetch that has no source.
    pub(crate) fn search_again(&mut self, env: &mut Env<'_, '_>) {
        for session in self.sessions.values() {
            if session.active_sources().next().is_none() {
                search(session, env);
            }
        }
    }

    /// Adds `peers` as sources of fetch `number`. `done` is only recorded.
    pub(crate) fn sources(
        &mut self,
        number: u32,
        peers: &[Peer],
        done: bool,
        env: &mut Env<'_, '_>,
    ) {
        if self.sessions.contains_key(&number) {
            env.cx.step(operation(number), |step| {
                step.named("sources")
                    .with("found", peers)
                    .with("done", done)
            });
            self.add(peers, Blocks::All, |it, _| it.number == number, env);
        }
    }

    /// Returns whether a fetch needs this lookup result. The server causes lookups too.
    pub(crate) fn needs(&self, cid: &Cid, is_stored: bool) -> bool {
        (self.wants.get(cid)).is_some_and(|want| is_stored || want.phase != Phase::Wanted)
    }

    /// Handles the result of a store lookup.
    pub(crate) fn local(&mut self, cid: Cid, found: Option<Local>, env: &mut Env<'_, '_>) {
        let Some(want) = self.wants.get_mut(&cid) else {
            return;
        };
        match (want.phase, found) {
            (Phase::LocalLookup, None) => {
                want.phase = Phase::Wanted;
                for fetch in want.fetches.clone() {
                    self.set(fetch, |it| it.pending_lookups -= 1);
                }
                self.wants.make_ready(&cid);
            }
            (Phase::LinkLookup(tries), None) if tries < LINK_LOOKUPS => {
                want.phase = Phase::LinkLookup(tries + 1);
                env.lookups.request(cid, env.cx);
            }
            (Phase::LinkLookup(_), None) => {
                for fetch in want.fetches.clone() {
                    self.fail(fetch, FetchError::NotKept { cid }, env);
                }
            }
            (Phase::Wanted, None) => {}
            (_, Some(local)) => self.resolve(cid, local, env),
        }
    }

    /// Retires the want for a stored block and passes its links to the walks.
    fn resolve(&mut self, cid: Cid, local: Local, env: &mut Env<'_, '_>) {
        let Some(want) = self.retire(&cid, env) else {
            return;
        };
        for (fetch, local) in want.fetches.iter().zip(repeat_n(local, want.fetches.len())) {
            self.advance(*fetch, cid, local, want.phase, env);
        }
    }

    /// Reports a stored block to one fetch, and passes the block's links to its walk.
    fn advance(&mut self, fetch: u32, cid: Cid, local: Local, phase: Phase, env: &mut Env<'_, '_>) {
        let Local { size, links } = local;
        let now = env.cx.now();
        let config = env.config();
        let Some(session) = self.sessions.get_mut(&fetch) else {
            return;
        };
        let links = if session.shallow { Vec::new() } else { links };
        session.open -= 1;
        session.pending_lookups -= usize::from(phase == Phase::LocalLookup);
        session.progressed(now);
        // A block that has not just arrived was already in the store.
        if !matches!(phase, Phase::LinkLookup(_)) {
            session.summary.found_blocks += 1;
            session.summary.found_bytes += u64::from(size);
        }
        if cid.codec() == RAW {
            return;
        }
        env.cx.step(session.operation(), |step| {
            step.named("links")
                .with("cid", cid_text(&cid))
                .with("links", links.len())
        });
        if links.len() > config.links {
            let limit = config.links;
            self.fail(fetch, FetchError::TooManyLinks { cid, limit }, env);
        } else if session.walk.resolve(&cid, links, config.depth).is_err() {
            let limit = config.depth;
            self.fail(fetch, FetchError::TooDeep { limit }, env);
        }
    }

    /// Advances the walks, sends wants and arms the timers. Runs at the end of every handler that
    /// involves the client.
    pub(crate) fn settle(&mut self, env: &mut Env<'_, '_>) {
        if self.sessions.is_empty() {
            return;
        }
        self.settled = env.cx.now();
        let mut next = 0;
        while let Some((&number, _)) = self.sessions.range(next..).next() {
            self.walk(number, env);
            next = number + 1;
        }
        let stats = LinkStats::of(&self.links, env.cx.now(), env.config());
        self.assign(&stats, env);
        self.update_members(&stats, env);
        self.probe(env);
        self.review_wants(&stats, env);
        self.arm(&stats, env);
    }

    /// Advances a fetch's walk as far as its sources' windows and its limits allow. Completes the
    /// fetch when no block is left.
    fn walk(&mut self, number: u32, env: &mut Env<'_, '_>) {
        let config = env.config();
        let swarms = self.sessions.values().filter(|it| it.is_swarming()).count();
        let quota = self.quota(&self.sessions[&number], config) as usize;
        let Some(session) = self.sessions.get_mut(&number) else {
            return;
        };
        let windows: usize = session
            .active_sources()
            .filter_map(|source| self.links.get(&source.peer))
            .map(|link| link.window() as usize)
            .sum();
        // Rarity is only known for blocks within the look-ahead. All fetches together leave half of
        // an uploader's wantlist free.
        let ahead = if session.is_swarming() {
            config.wants.div_ceil(2 * swarms)
        } else {
            (2 * windows)
                .max(MIN_LOOK_AHEAD)
                .max(quota)
                .min(config.wants)
        };
        if session.open == 0 {
            session.resume();
        }
        while session.open < ahead && session.pending_lookups < config.lookups {
            let limit = config.blocks;
            if session.walk.met() >= limit {
                return self.fail(number, FetchError::TooManyBlocks { limit }, env);
            }
            let Some(cid) = session.walk.next(config.links_ahead) else {
                break;
            };
            if self.wants.get(&cid).is_none() {
                env.lookups.request(cid, env.cx);
            }
            let is_swarm_leaf = session.rarest_first && cid.codec() == RAW;
            if let Some(phase) = self.wants.join(&cid, number, is_swarm_leaf) {
                session.open += 1;
                session.pending_lookups += usize::from(phase == Phase::LocalLookup);
            }
        }
        if session.open == 0 && session.walk.is_done() {
            self.done(number, env);
        }
    }

    fn done(&mut self, number: u32, env: &mut Env<'_, '_>) {
        let Some(session) = self.remove(number, env) else {
            return;
        };
        let operation = session.operation();
        let summary = session.into_summary(env.cx.now());
        env.cx.step(operation, |step| {
            step.named("done")
                .with("blocks", summary.blocks)
                .with("bytes", summary.bytes)
        });
        env.cx.emit(Event::Done { operation, summary });
    }

    fn fail(&mut self, number: u32, reason: FetchError, env: &mut Env<'_, '_>) {
        if self.remove(number, env).is_some() {
            env.cx.step(operation(number), |step| {
                step.named("failed").with("why", reason.to_string())
            });
            env.cx.emit(Event::Failed {
                operation: operation(number),
                reason,
            });
        }
    }

    pub(crate) fn cancel(&mut self, number: u32, env: &mut Env<'_, '_>) {
        if self.remove(number, env).is_some() {
            env.cx
                .step(operation(number), |step| step.named("cancelled"));
        }
    }

    /// Removes a fetch, and cancels the wants that no other fetch shares.
    fn remove(&mut self, number: u32, env: &mut Env<'_, '_>) -> Option<Session> {
        let session = self.sessions.remove(&number)?;
        if session.open > 0 {
            for cid in self.wants.of(number) {
                self.release(number, &cid, env);
            }
        }
        env.out.release_all();
        let sessions = &self.sessions;
        self.links
            .retain(|peer, _| sessions.values().any(|session| session.knows(*peer)));
        Some(session)
    }

    /// Detaches a fetch from a want, and retires the want if no other fetch has it.
    fn release(&mut self, number: u32, cid: &Cid, env: &mut Env<'_, '_>) {
        if !self.wants.leave(cid, number) {
            self.retire(cid, env);
        }
    }

    /// Moves a want to the history, and cancels it everywhere.
    fn retire(&mut self, cid: &Cid, env: &mut Env<'_, '_>) -> Option<Want> {
        let want = self.wants.remove(cid)?;
        if want.phase != Phase::LocalLookup {
            self.history.insert(cid, env.cx.now());
        }
        self.withdraw(cid, &want.sent_to, env);
        Some(want)
    }

    /// Cancels a want at `peers`. The block may still arrive.
    fn withdraw(&mut self, cid: &Cid, peers: &[Peer], env: &mut Env<'_, '_>) {
        for peer in peers {
            env.out.cancel(*peer, *cid);
            if let Some(link) = self.links.get_mut(peer) {
                link.withdraw(cid, env.config());
            }
        }
    }

    /// Handles a fetch's periodic progress check: continues, retries or fails the fetch.
    pub(crate) fn check(&mut self, number: u32, env: &mut Env<'_, '_>) {
        let now = env.cx.now();
        let config = env.config();
        let Some(session) = self.sessions.get_mut(&number) else {
            return;
        };
        if !session.alarm.fire(now) {
            return;
        }
        // Our wants queue behind a block that we are sending, for minutes on a very slow link.
        if session.members().any(|it| env.server.is_uploading(it.peer)) {
            session.on_deferred(now, config);
        }
        let stuck = self.wants.stuck_of(number);
        skipping::note_refusals(session, &stuck, &self.wants);
        match session.check(now, !stuck.is_empty(), config) {
            Verdict::Continue => {}
            Verdict::Retry => {
                let needs_sources = session.take_search(now, config);
                session.revive(now, config);
                session.resume();
                for source in session.active() {
                    self.links
                        .entry(source.peer)
                        .or_insert_with(|| Link::new(now, config));
                }
                if needs_sources {
                    search(session, env);
                }
                self.requeue_stuck(number);
            }
            Verdict::Fail(reason) => self.fail(number, reason, env),
        }
    }

    /// Requeues the stuck wants of a fetch, so that the sources that failed are asked again.
    /// Members that still hold our wantlist are not sent it again.
    fn requeue_stuck(&mut self, number: u32) {
        let session = self.sessions.get(&number).into_iter();
        let members: Vec<&Source> = session.flat_map(Session::members).collect();
        let has_wantlist =
            |peer: &Peer| Some(members.iter().find(|it| it.peer == *peer)?.has_wantlist);
        for cid in self.wants.stuck_of(number) {
            if let Some(want) = self.wants.get_mut(&cid) {
                let late = core::mem::take(&mut want.late);
                want.sent_to.retain(|peer| {
                    !late.contains(peer) && has_wantlist(peer).unwrap_or(!want.tried.contains(peer))
                });
                want.tried.retain(|peer| has_wantlist(peer) == Some(true));
            }
            self.wants.make_ready(&cid);
        }
    }

    /// Arms one timer per link with outstanding wants and one per fetch, each for its earliest
    /// deadline.
    fn arm(&mut self, stats: &LinkStats<'_>, env: &mut Env<'_, '_>) {
        let now = env.cx.now();
        let config = env.config();
        for session in self.sessions.values() {
            let is_sole_source = session.active_sources().nth(1).is_none();
            for source in session.active() {
                if let Some(link) = self.links.get_mut(&source.peer) {
                    link.is_sole_source = is_sole_source;
                }
            }
        }
        // In the endgame, also wake when a want becomes overdue, which precedes its timeout.
        let is_endgame = self.wants.ready() == 0;
        for (peer, link) in &mut self.links {
            let deadline = link.deadline(config);
            let overdue = (is_endgame && !link.is_sole_source).then(|| link.next_overdue(stats));
            if let Some(at) = overdue.flatten().into_iter().chain(deadline).min() {
                link.alarm.set(at, Timer::Answer(*peer), env.cx);
            }
        }
        for session in self.sessions.values_mut() {
            // Also wake when the fetch starts to accept offers from slow sources.
            let selective =
                Some(session.selective_until(config)).filter(|at| !is_endgame && *at > now);
            let at = session.due(config).min(selective.unwrap_or(Time::MAX));
            session.alarm.set(at, Timer::Fetch(session.number), env.cx);
        }
    }

    /// Drops a source from a fetch.
    fn mark_lost(&mut self, number: u32, peer: Peer, why: LossReason, env: &mut Env<'_, '_>) {
        let now = env.cx.now();
        let Some(session) = self.sessions.get_mut(&number) else {
            return;
        };
        if session.mark_lost(peer, why, now) {
            env.cx.step(session.operation(), |step| {
                step.named("drop_source")
                    .with("peer", peer)
                    .with("why", why.as_str())
            });
        }
    }

    /// Returns the fetches that want a block.
    fn sessions_of(&self, want: &Want) -> impl Iterator<Item = &Session> {
        want.fetches.iter().filter_map(|it| self.sessions.get(it))
    }

    /// Returns whether `peer` is a swarm member that is fetching too and has a want-block of ours.
    pub(crate) fn awaits_member(&self, peer: Peer) -> bool {
        self.awaits(peer) && self.is_fetching_member(peer)
    }

    /// Returns whether `peer` is a swarm member that is fetching too.
    fn is_fetching_member(&self, peer: Peer) -> bool {
        let mut members = self.sessions.values().flat_map(Session::members);
        members.any(|it| it.peer == peer && it.is_fetching())
    }

    /// Returns whether a want-block is outstanding at `peer`.
    fn awaits(&self, peer: Peer) -> bool {
        self.links
            .get(&peer)
            .is_some_and(|it| it.requests().len() > 0)
    }

    pub(crate) fn fetches(&self) -> usize {
        self.sessions.len()
    }

    pub(crate) fn peers(&self) -> impl Iterator<Item = &Peer> {
        let sources = self.sessions.values().flat_map(|it| &it.sources);
        (self.links.keys().chain(&self.banned))
            .chain(sources.map(|source| &source.peer))
            .chain(self.wants.iter().flat_map(|(_, want)| &want.sent_to))
    }
}

/// Asks the application for more sources of a fetch.
fn search(session: &Session, env: &mut Env<'_, '_>) {
    let operation = session.operation();
    let root = session.root;
    let sources = session.active().count();
    (env.cx).step(operation, |step| {
        step.named("search").with("sources", sources)
    });
    env.cx.emit(Event::WantSources { operation, root });
}
