//! Whom to ask: want-blocks to one source at a time, want-haves to those of whom it is not known
//! what they have, and at the end wants moved from slow sources to fast ones that are idle.

use core::time::Duration;

use peerglass_core::Peer;
use peerglass_store::Cid;
use smallvec::SmallVec;

use super::{Client, Env};
use crate::link::{Link, Usual};
use crate::schedule::{Candidate, Choice, pick, worth_moving};
use crate::session::{Session, Source, operation};
use crate::want::{Peers, Want};
use crate::{RAW, WantKind};

/// How many waiting wants are considered in one call. More only matters when the first hundred can
/// be asked of nobody who has room.
const CONSIDERED: usize = 128;
/// How many waiting wants are asked about ahead of time.
const PROBED: usize = 64;

impl Client {
    /// Gives ready wants to sources with room, in DAG order. A source gets as many in a row as its
    /// answer has room for: one message each way then carries them, where dealing them out one by
    /// one would take a message for each.
    pub(super) fn assign(&mut self, usual: &Usual<'_>, env: &mut Env<'_, '_>) {
        let backlog = self.backlog();
        let mut room = self.links.values().filter(|link| link.is_free()).count();
        let mut cursor = 0;
        let mut passed = 0;
        while passed < CONSIDERED {
            let Some((order, cid)) = self.wants.ready_from(cursor) else {
                return;
            };
            cursor = order + 1;
            let Some(want) = self.wants.get(&cid) else {
                continue;
            };
            let mut candidates = self.candidates(want, backlog, usual);
            let session = self.sessions.get(&want.fetches[0]);
            let may_wait = want.is_offered
                && session.is_some_and(|it| !it.is_starved(usual.now, env.config()));
            // The want would wait behind our block, and seem late. Another offer may come sooner.
            for candidate in candidates.iter_mut().filter(|_| may_wait) {
                candidate.free &= !env.server.is_uploading(candidate.peer);
            }
            let begun = candidates
                .iter()
                .find(|candidate| candidate.free && self.is_begun(candidate.peer, env));
            match begun.map_or_else(|| pick(&candidates), |same| Choice::Ask(same.peer)) {
                Choice::Ask(peer) => {
                    self.ask(cid, peer, "first to deliver", usual, env);
                    room -= usize::from(self.links.get(&peer).is_some_and(|link| !link.is_free()));
                }
                Choice::Wait if room == 0 => return,
                Choice::Wait => passed += 1,
                Choice::Nobody => self.wants.make_stuck(order),
            }
        }
    }

    /// Whether a message to `peer` with wants waits to be sent, and their answer has room for one
    /// more.
    fn is_begun(&self, peer: Peer, env: &Env<'_, '_>) -> bool {
        let wants = env.out.wants(peer);
        wants > 0
            && self
                .links
                .get(&peer)
                .is_some_and(|link| wants < link.per_message(env.config()) as usize)
    }

    /// How many blocks are left to ask for, once that is known.
    fn backlog(&self) -> Option<usize> {
        let known = self
            .sessions
            .values()
            .all(|session| session.looking == 0 && session.walk.is_done());
        known.then(|| self.wants.ready())
    }

    /// The sources that may have a block: all that are trusted to and make no offers, and all that
    /// said HAVE, but not those that failed. Those that were late with it count when there are no others.
    fn candidates(
        &self,
        want: &Want,
        backlog: Option<usize>,
        usual: &Usual<'_>,
    ) -> SmallVec<[Candidate; 8]> {
        let mut candidates: SmallVec<[Candidate; 8]> = SmallVec::new();
        for session in want
            .fetches
            .iter()
            .filter_map(|fetch| self.sessions.get(fetch))
        {
            for source in session.active().filter(|source| {
                source.is_certain(want.is_offered) || want.haves.contains(&source.peer)
            }) {
                let peer = source.peer;
                if want.tried.contains(&peer)
                    || candidates.iter().any(|candidate| candidate.peer == peer)
                {
                    continue;
                }
                let is_guess = !source.is_heard && self.is_guess(want, peer);
                if is_guess && (self.awaits(peer) || !want.haves.is_empty()) {
                    continue;
                }
                if let Some(link) = self.links.get(&peer) {
                    candidates.push(Candidate {
                        peer,
                        free: link.is_free() && !self.is_too_slow(want, link, usual),
                        eta: link.eta(usual),
                        finish: backlog.map_or(Duration::MAX, |backlog| link.finish(backlog)),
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

    fn ask(
        &mut self,
        cid: Cid,
        peer: Peer,
        why: &'static str,
        usual: &Usual<'_>,
        env: &mut Env<'_, '_>,
    ) {
        let (now, config) = (env.cx.now(), env.config());
        let Some(link) = self.links.get_mut(&peer) else {
            return;
        };
        let fresh = !core::mem::replace(&mut link.greeted, true);
        let eta = link.eta(usual);
        link.ask(cid, now, config);
        self.wants.make_asked(&cid, peer);
        let Some(want) = self.wants.get(&cid) else {
            return;
        };
        let priority = link.next_priority(want.is_offered);
        env.out.want(peer, cid, WantKind::Block, priority, fresh);
        let first = want.fetches[0];
        env.cx.step(operation(first), |step| {
            step.named("ask")
                .with("cid", cid.to_string())
                .with("peer", peer)
                .with("why", why)
                .with("expected_in", eta)
        });
        if !self.is_guess(want, peer) {
            self.unpost(cid, env);
        }
    }

    pub(super) fn ask_have(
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
        if want.told.contains(&peer) || want.tried.contains(&peer) {
            return;
        }
        want.tell(peer);
        // A busy member's answer says nothing about its latency.
        if !is_member {
            link.probe(cid, now);
        }
        let fresh = !core::mem::replace(&mut link.greeted, true);
        let priority = link.next_priority(want.is_offered);
        env.out.want(peer, cid, WantKind::Have, priority, fresh);
        env.cx.step(operation(want.fetches[0]), |step| {
            step.named("probe")
                .with("cid", cid.to_string())
                .with("peer", peer)
        });
    }

    /// The root of a fetch, before which nothing else can be asked for, is also asked of a few
    /// other sources, as want-have. Should the one asked for the block be dead, others are known to
    /// be alive, or a small root has come from them.
    fn probe_root(&mut self, number: u32, env: &mut Env<'_, '_>) {
        let Some(session) = self.sessions.get(&number) else {
            return;
        };
        let root = session.root;
        let Some(want) = self.wants.get(&root).filter(|want| want.asked.is_some()) else {
            return;
        };
        let room = (env.config().root_probes + 1).saturating_sub(want.told.len());
        let others: Peers = session
            .active()
            .map(|source| source.peer)
            .filter(|peer| !want.told.contains(peer))
            .take(room)
            .collect();
        for peer in others {
            self.ask_have(root, peer, false, env);
        }
    }

    /// Asks partial sources what they have of the wants that wait, and a few of any kind about
    /// roots.
    pub(super) fn probe(&mut self, env: &mut Env<'_, '_>) {
        let (now, config) = (env.cx.now(), env.config());
        let mut probes: Vec<(Cid, Peer)> = Vec::new();
        for session in self.sessions.values() {
            let is_partial = |it: &&Source| !(it.trusted || it.is_member && session.rarest_first);
            for source in session.active().filter(is_partial) {
                let Some(link) = self.links.get_mut(&source.peer) else {
                    continue;
                };
                let room = link.free_probes(now, config);
                let untold = |cid: &&Cid| {
                    self.wants.get(cid).is_some_and(|want| {
                        want.fetches.contains(&session.number)
                            && !want.told.contains(&source.peer)
                            && !want.tried.contains(&source.peer)
                    })
                };
                // A short file is asked of its seeder as a whole before any member is met.
                let asked = self.links.values().flat_map(Link::asks).map(|ask| &ask.cid);
                let asked = asked.take_while(|_| session.rarest_first);
                let cids = self
                    .wants
                    .waiting()
                    .chain(asked)
                    .take(PROBED)
                    .filter(untold);
                probes.extend(cids.take(room).map(|cid| (*cid, source.peer)));
            }
        }
        for (cid, peer) in probes {
            self.ask_have(cid, peer, false, env);
        }
        let numbers: SmallVec<[u32; 8]> = self.sessions.keys().copied().collect();
        for number in numbers {
            self.probe_root(number, env);
        }
    }

    /// At the end, when nothing is left to ask for, moves wants from sources that are slow, or seem
    /// to have lost them, to others that are idle.
    pub(super) fn relocate(&mut self, usual: &Usual<'_>, env: &mut Env<'_, '_>) {
        while self.links.len() > 1
            && self.wants.ready() == 0
            && self.sessions.values().all(|session| session.looking == 0)
        {
            let Some(Move {
                cid,
                from,
                to,
                overdue,
            }) = self.best_move(usual, env)
            else {
                return;
            };
            self.move_want(cid, (from, to), overdue, usual, env);
        }
    }

    pub(super) fn move_want(
        &mut self,
        cid: Cid,
        (from, to): (Peer, Peer),
        overdue: bool,
        usual: &Usual<'_>,
        env: &mut Env<'_, '_>,
    ) {
        env.out.cancel(from, cid);
        if let Some(link) = self.links.get_mut(&from) {
            link.withdraw(&cid, env.config());
            if overdue {
                link.doubted();
            }
        }
        if let Some(want) = self.wants.get_mut(&cid) {
            want.moves = want.moves.saturating_add(1);
            want.told.retain(|peer| *peer != from);
            if want.is_offered {
                want.haves.retain(|peer| *peer != from);
            }
        }
        let why = match overdue {
            true => "overdue from the one asked before",
            false => "sooner than from the one asked before",
        };
        self.ask(cid, to, why, usual, env);
    }

    /// The want that would be waited for longest, if an idle source is worth moving it to.
    fn best_move(&self, usual: &Usual<'_>, env: &Env<'_, '_>) -> Option<Move> {
        let (now, config) = (env.cx.now(), env.config());
        let sound: SmallVec<[(Peer, Duration); 8]> = self
            .links
            .iter()
            .filter(|(_, link)| link.is_sound(usual))
            .map(|(peer, link)| (*peer, link.eta(usual)))
            .collect();
        let soonest = sound.iter().map(|(_, eta)| *eta).min()?;
        let mut longest = Duration::ZERO;
        let mut best = None;
        // The leaves of a swarm move by other rules.
        let is_swarm = self.sessions.values().all(Session::is_swarming);
        for (from, link) in &self.links {
            let asks = link.asks().enumerate();
            for (index, ask) in asks.filter(|(_, ask)| !is_swarm || ask.cid.codec() != RAW) {
                let left = link.left(index, usual);
                if ask.at == now || left <= longest || left <= soonest {
                    continue;
                }
                let Some(want) = self
                    .wants
                    .get(&ask.cid)
                    .filter(|want| want.moves < config.moves)
                else {
                    continue;
                };
                let mut others = self.candidates(want, None, usual);
                others.retain(|other| {
                    other.peer != *from && sound.iter().any(|(peer, _)| *peer == other.peer)
                });
                if let Choice::Ask(to) = pick(&others)
                    && let Some(other) = others.iter().find(|other| other.peer == to)
                    && self.is_worth_moving(want, (link, index), other.eta, usual, env)
                {
                    longest = left;
                    best = Some(Move {
                        cid: ask.cid,
                        from: *from,
                        to,
                        overdue: link.is_overdue(index, usual),
                    });
                }
            }
        }
        best
    }

    /// Whether the `index`-th want of `link` should move to a source that delivers after `eta`.
    fn is_worth_moving(
        &self,
        want: &Want,
        (link, index): (&Link, usize),
        eta: Duration,
        usual: &Usual<'_>,
        env: &Env<'_, '_>,
    ) -> bool {
        let (left, gain) = (link.left(index, usual), env.config().move_gain);
        if !env.config().has_streams() || link.is_overdue(index, usual) {
            worth_moving(left, eta, gain)
        } else if link.is_committed(index, usual) {
            let cost = |it: &Session| it.duplicate_cost(link.expected_size(usual), usual.now);
            let session = self.sessions.get(&want.fetches[0]);
            session.is_some_and(|it| worth_moving(left, eta, gain + cost(it)))
        } else {
            // The cancel comes in time, so the margin only has to cover the error of the estimates.
            left > eta + eta / 4 + gain
        }
    }
}

/// A want to be moved to another source.
struct Move {
    cid: Cid,
    from: Peer,
    to: Peer,
    overdue: bool,
}
