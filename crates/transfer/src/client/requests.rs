//! Sends want-blocks to the sources that the [scheduler](crate::schedule) picks, and want-haves to
//! those whose blocks are unknown.

use core::time::Duration;

use peerglass_core::Peer;
use peerglass_store::Cid;
use smallvec::SmallVec;

use super::{Client, Env};
use crate::cid_text::cid_text;
use crate::link::{Link, LinkStats};
use crate::schedule::{Candidate, Choice, pick};
use crate::session::{Session, operation};
use crate::source::{Blocks, Source};
use crate::want::{self, Want};
use crate::{Config, WantKind};

/// The maximum number of a fetch's ready wants that `assign` passes over. It only matters when
/// none of them has a source with a free slot in its window.
const MAX_PASSED_OVER: usize = 128;
/// The number of waiting wants that are probed with want-have.
const MAX_PROBED: usize = 64;

/// One fetch's share of the sources' windows during `assign`.
#[derive(Default)]
struct Allocation {
    fetch: u32,
    /// The mean size of its blocks so far.
    size: u64,
    /// The number of its outstanding wants.
    asked: u64,
    /// The number of wants that it may have outstanding even if the windows are full.
    quota: u64,
    /// The sort key from which to look for its next ready want.
    cursor: u64,
    /// The number of its ready wants that were passed over.
    passed: usize,
}

impl Client {
    /// Assigns ready wants to sources whose windows are not full, in DAG order. A source gets as
    /// many consecutive wants as fit in one response. One message each way then carries them,
    /// whereas round-robin would take a message per want.
    ///
    /// Sources answer in order, so the fetch with the fewest outstanding bytes goes first.
    pub(super) fn assign(&mut self, stats: &LinkStats<'_>, env: &mut Env<'_, '_>) {
        let backlog = self.backlog();
        let mut allocations = self.allocations(env.config());
        while let Some(allocation) = (allocations
            .iter_mut()
            .filter(|it| it.passed < MAX_PASSED_OVER))
        .min_by_key(|it| it.asked * it.size)
        {
            let Some((cid, want)) = self.wants.ready_from(allocation.fetch, allocation.cursor)
            else {
                allocation.passed = MAX_PASSED_OVER;
                continue;
            };
            allocation.cursor = want.order + 1;
            let mut candidates = self.candidates(want, backlog, stats);
            (candidates.iter_mut()).for_each(|it| it.free |= allocation.asked < allocation.quota);
            let session = self.sessions.get(&want.fetches[0]);
            // Shortly after progress, a fetch passes over slow sources to wait for a better offer.
            let may_wait = session.is_some_and(|it| stats.now < it.selective_until(stats.config));
            if let Some(next) = self.next_offer(want, stats).filter(|_| may_wait) {
                (candidates.iter_mut()).for_each(|it| it.free &= !next.beats(it.eta));
            }
            // Avoid a peer that we are uploading to, unless the fetch has long made no progress.
            // The want would queue behind the upload, seem lost, and be served twice.
            if want.is_swarm_leaf
                && session.is_some_and(|it| !it.is_starved(stats.now, env.config()))
            {
                for busy in (candidates.iter_mut()).filter(|it| env.server.is_uploading(it.peer)) {
                    // Its estimate omits the upload, so `pick` must not wait for it either.
                    (busy.free, busy.finish) = (false, Duration::MAX);
                }
            }
            let batched = candidates
                .iter()
                .find(|candidate| candidate.free && self.has_open_batch(candidate.peer, env));
            match batched.map_or_else(|| pick(&candidates), |same| Choice::Ask(same.peer)) {
                Choice::Ask(peer) => {
                    self.request(cid, peer, "first to deliver", stats, env);
                    allocation.asked += 1;
                }
                Choice::Wait if self.links.values().any(Link::is_free) => allocation.passed += 1,
                Choice::Wait => allocation.passed = MAX_PASSED_OVER,
                Choice::Nobody => self.wants.make_stuck(&cid),
            }
        }
    }

    /// Returns how many wants a fetch may have outstanding even if other fetches fill the windows.
    /// Their blocks total the size of one block of the fetch with the largest blocks. The number
    /// grows as in slow start, because sizes are estimates.
    pub(super) fn quota(&self, session: &Session, config: &Config) -> u64 {
        let largest = self.sessions.values().map(Session::block_size).max();
        let limit = u64::from(config.window_small) / self.sessions.len() as u64;
        let fair_share = largest.unwrap_or(0) / session.block_size();
        fair_share.min(session.summary.blocks).min(limit).max(1)
    }

    fn allocations(&self, config: &Config) -> SmallVec<Allocation, 2> {
        let requests = || self.links.values().flat_map(Link::requests);
        let allocation = |it: &Session| Allocation {
            fetch: it.number,
            size: it.block_size(),
            quota: self.quota(it, config),
            asked: requests()
                .filter(|request| request.fetch == it.number)
                .count() as u64,
            ..Allocation::default()
        };
        self.sessions.values().map(allocation).collect()
    }

    /// Returns whether a message with wants is pending for `peer`, and its response would have room
    /// for one more block.
    fn has_open_batch(&self, peer: Peer, env: &Env<'_, '_>) -> bool {
        (1..self.links[&peer].per_message(env.config()) as usize).contains(&env.out.wants(peer))
    }

    /// Returns the number of blocks left to request, once all walks and lookups are done.
    fn backlog(&self) -> Option<usize> {
        let is_known = |it: &Session| it.pending_lookups == 0 && it.walk.is_done();
        (self.sessions.values().all(is_known)).then(|| self.wants.ready())
    }

    /// Returns the sources that may have a block: those that sent HAVE, and those assumed to have
    /// all blocks, unless they must offer it first. Sources that failed are excluded. Sources that
    /// timed out on this block are included only if there are no others.
    pub(super) fn candidates(
        &self,
        want: &Want,
        backlog: Option<usize>,
        stats: &LinkStats<'_>,
    ) -> SmallVec<Candidate, 8> {
        let mut candidates: SmallVec<Candidate, 8> = SmallVec::new();
        for session in self.sessions_of(want) {
            for source in session.active().filter(|source| {
                source.can_request(want.is_swarm_leaf) || want.haves.contains(&source.peer)
            }) {
                let peer = source.peer;
                if want.tried.contains(&peer)
                    || candidates.iter().any(|candidate| candidate.peer == peer)
                {
                    continue;
                }
                let is_speculative = self.is_speculative(want, peer);
                if is_speculative && (self.awaits(peer) || !want.haves.is_empty()) {
                    continue;
                }
                if let Some(link) = self.links.get(&peer) {
                    candidates.push(Candidate {
                        peer,
                        free: link.is_free() && !self.is_second_trial(peer, stats),
                        eta: link.eta(1, stats),
                        finish: (backlog.filter(|_| link.rate().is_some()))
                            .map_or(Duration::MAX, |backlog| link.eta(backlog, stats)),
                    });
                }
            }
        }
        let is_late = |candidate: &Candidate| want.late.contains(&candidate.peer);
        if !candidates
            .iter()
            .all(|candidate| is_late(candidate) || want.asked == Some(candidate.peer))
        {
            candidates.retain(|candidate| !is_late(candidate));
        }
        candidates
    }

    /// Sends a want-block to `peer`. `why` is the reason shown in the trace.
    pub(super) fn request(
        &mut self,
        cid: Cid,
        peer: Peer,
        why: &'static str,
        stats: &LinkStats<'_>,
        env: &mut Env<'_, '_>,
    ) {
        let now = env.cx.now();
        let config = env.config();
        let (Some(want), Some(link)) = (self.wants.dequeue(&cid), self.links.get_mut(&peer)) else {
            return;
        };
        let is_full_list = !core::mem::replace(&mut link.sent_full_list, true);
        let eta = link.eta(1, stats);
        link.request(cid, want.fetches[0], now, config);
        want.asked = Some(peer);
        want::add(&mut want.asked_before, peer);
        want::add(&mut want.sent_to, peer);
        let priority = link.next_priority(want.is_swarm_leaf);
        env.out
            .want(peer, cid, WantKind::Block, priority, is_full_list);
        env.cx.step(operation(want.fetches[0]), |step| {
            step.named("ask")
                .with("cid", cid_text(&cid))
                .with("peer", peer)
                .with("why", why)
                .with("expected_in", eta)
        });
        if (self.wants.get(&cid)).is_some_and(|want| !self.is_speculative(want, peer)) {
            self.cancel_at_members(cid, env);
        }
    }

    pub(super) fn request_have(
        &mut self,
        cid: Cid,
        peer: Peer,
        is_member: bool,
        env: &mut Env<'_, '_>,
    ) {
        let now = env.cx.now();
        let (Some(want), Some(link)) = (self.wants.get_mut(&cid), self.links.get_mut(&peer)) else {
            return;
        };
        if !want.is_new_to(peer) {
            return;
        }
        want.sent_to.push(peer);
        // A swarm member delays its HAVE until it can upload, so that is not a latency sample.
        if !is_member {
            link.probe(cid, now);
            want::add(&mut want.asked_before, peer);
        }
        let is_full_list = !core::mem::replace(&mut link.sent_full_list, true);
        let priority = link.next_priority(want.is_swarm_leaf);
        env.out
            .want(peer, cid, WantKind::Have, priority, is_full_list);
        env.step(want.fetches[0], "probe", cid, peer);
    }

    /// Returns a few more sources to probe for the root, because the whole fetch waits for that
    /// block. If the source of the want-block is dead, others are then known to be alive, or have
    /// already sent a small root.
    fn root_probes(&self, session: &Session, config: &Config) -> Vec<(Cid, Peer)> {
        let Some(want) = (self.wants.get(&session.root)).filter(|it| it.asked.is_some()) else {
            return Vec::new();
        };
        let free_probes = (config.root_probes + 1).saturating_sub(want.sent_to.len());
        let others = (session.active()).filter(|it| !want.sent_to.contains(&it.peer));
        Vec::from_iter(others.take(free_probes).map(|it| (session.root, it.peer)))
    }

    /// Sends want-haves for the waiting wants to sources that may lack blocks, and for roots to a
    /// few sources of any kind.
    pub(super) fn probe(&mut self, env: &mut Env<'_, '_>) {
        let now = env.cx.now();
        let config = env.config();
        let mut probes: Vec<(Cid, Peer)> = Vec::new();
        for session in self.sessions.values() {
            let is_partial = |it: &&Source| {
                !(it.blocks == Blocks::All || it.makes_offers() && session.rarest_first)
            };
            if !session.active().any(|it| is_partial(&it)) {
                continue;
            }
            // Include outstanding wants, because all blocks of a short file are requested from its
            // seeder before any member is known.
            let asked = self
                .links
                .values()
                .flat_map(Link::requests)
                .map(|request| &request.cid);
            let asked = asked.take_while(|_| session.rarest_first);
            let waiting = self.wants.waiting_for(session.number, MAX_PROBED);
            let wants: SmallVec<_, MAX_PROBED> = (waiting.chain(asked))
                .filter_map(|cid| Some((*cid, self.wants.get(cid)?)))
                .filter(|(_, it)| it.fetches.contains(&session.number))
                .take(MAX_PROBED)
                .collect();
            for source in session.active().filter(is_partial) {
                let link = self.links.get_mut(&source.peer);
                let free_probes = link.map_or(0, |it| it.free_probes(now, config));
                let unsent = wants.iter().filter(|(_, it)| it.is_new_to(source.peer));
                probes.extend(unsent.take(free_probes).map(|(cid, _)| (*cid, source.peer)));
            }
        }
        for (cid, peer) in probes {
            self.request_have(cid, peer, false, env);
        }
        let roots = (self.sessions.values()).flat_map(|it| self.root_probes(it, config));
        for (cid, peer) in Vec::from_iter(roots) {
            self.request_have(cid, peer, false, env);
        }
    }
}
