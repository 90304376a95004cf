//! Handles blocks, presences (HAVE and DONT_HAVE), timeouts and lost sources.

use peerglass_core::internal::CxExt;
use peerglass_core::{Peer, Time};
use peerglass_store::Cid;

use super::{Client, Env};
use crate::cid_text::cid_text;
use crate::link::Link;
use crate::session::operation;
use crate::source::{LossReason, Source, State};
use crate::want::{self, Phase};
use crate::{Block, Event, Local, Message, RAW};

impl Client {
    /// Handles a block that the driver has hashed. Returns whether it was wanted from its sender.
    pub(crate) fn on_block(&mut self, from: Peer, block: Block, env: &mut Env<'_, '_>) -> bool {
        let now = env.cx.now();
        let config = env.config();
        env.ledger.received(from, block.size, now, config.ledger);
        let want = self.wants.get(&block.cid);
        let is_wanted = want.is_some_and(|it| it.accepts(from));
        if want.is_none() && !self.history.contains(&block.cid) {
            self.corrupt(from, block, env);
            return false;
        }
        if is_wanted {
            // The source would answer a want that is still in the outbox with a second copy.
            if env.out.holds(from, &block.cid) {
                env.out.cancel(from, block.cid);
            }
            self.acknowledge(from, block.cid, env);
        }
        if let Some(link) = self.links.get_mut(&from) {
            link.delivered(&block.cid, block.size, now, config);
        }
        match is_wanted {
            true => self.arrived(from, block, env),
            false => self.duplicate(from, block, env),
        }
        is_wanted
    }

    /// Handles a partly received block, which is progress for the fetches waiting on `from`.
    pub(crate) fn on_arriving(&mut self, from: Peer, bytes: u64, now: Time) {
        let Some(link) = self.links.get_mut(&from) else {
            return;
        };
        if !link.receiving(bytes, now) {
            return;
        }
        let wants = link
            .requests()
            .filter_map(|request| self.wants.get(&request.cid));
        for fetch in wants.flat_map(|want| &want.fetches) {
            (self.sessions.entry(*fetch)).and_modify(|it| it.progressed(now));
        }
    }

    /// Suspends the timeouts of `to`, because our wants are queued behind a block sent to it.
    pub(crate) fn on_written(&mut self, to: Peer, now: Time) {
        self.links
            .entry(to)
            .and_modify(|link| link.suspend_timeouts(now));
    }

    fn arrived(&mut self, from: Peer, block: Block, env: &mut Env<'_, '_>) {
        let Block { cid, size } = block;
        let now = env.cx.now();
        let Some(want) = self.wants.dequeue(&cid) else {
            return;
        };
        want.phase = Phase::LinkLookup(1);
        let mut sent_to = core::mem::take(&mut want.sent_to);
        sent_to.retain(|peer| *peer != from);
        want.asked = None;
        let fetches = want.fetches.clone();
        let mut to_requeue = Vec::new();
        self.withdraw(&cid, &sent_to, env);
        for fetch in &fetches {
            let Some(session) = self.sessions.get_mut(fetch) else {
                continue;
            };
            session.summary.blocks += 1;
            session.summary.bytes += u64::from(size);
            session.progressed(now);
            let is_swarming = session.is_swarming();
            if let Some(source) = session.source(from) {
                to_requeue
                    .extend((is_swarming && source.state == State::Unconfirmed).then_some(*fetch));
                source.has_delivered = true;
            }
            session.on_hit(from);
            env.cx.link_step(session.operation(), |step| {
                step.named("block")
                    .with("cid", cid_text(&cid))
                    .with("peer", from)
                    .with("bytes", size)
            });
            env.cx.emit(Event::Arrived {
                operation: session.operation(),
                cid,
                size,
                from,
            });
        }
        // The source has answered a speculative want, so it can be asked for the other blocks too.
        to_requeue
            .into_iter()
            .for_each(|fetch| self.requeue_stuck(fetch));
        if cid.codec() == RAW {
            let links = Vec::new();
            self.resolve(cid, Local { size, links }, env);
        } else {
            env.lookups.request(cid, env.cx);
        }
    }

    /// Handles a block that is no longer wanted from its sender. This is not misbehaviour: the
    /// block may have crossed a cancel.
    fn duplicate(&mut self, from: Peer, block: Block, env: &mut Env<'_, '_>) {
        if let Some(link) = self.links.get_mut(&from) {
            link.on_duplicate(block.size, env.cx.now(), env.config());
        }
        let Some(session) = self.sessions.values_mut().find(|it| it.knows(from)) else {
            return;
        };
        session.summary.duplicates += 1;
        env.step(session.number, "duplicate", block.cid, from);
    }

    /// Handles a block whose hash matches no present or past want. The sender's outstanding wants
    /// go to other sources, and it is banned after `Config::strikes` such blocks.
    fn corrupt(&mut self, from: Peer, block: Block, env: &mut Env<'_, '_>) {
        let now = env.cx.now();
        let config = env.config();
        let count = env.ledger.unasked(from, now, config.ledger);
        if self.banned.contains(&from) {
            return;
        }
        let Some(link) = self.links.get_mut(&from) else {
            if count == config.unasked {
                env.cx.emit(Event::Misbehaved {
                    peer: from,
                    why: "keeps sending blocks that were not asked of it",
                });
            }
            return;
        };
        link.strikes += 1;
        link.halve_window();
        let banned = link.strikes >= config.strikes;
        let requests = link.withdraw_all(config);
        for cid in requests {
            if let Some(want) = self.wants.get_mut(&cid) {
                want::add(&mut want.tried, from);
            }
            self.next_source(cid, from, "it sent a block that was not asked of it", env);
        }
        if let Some(session) = self.sessions.values().find(|it| it.knows(from)) {
            env.step(session.number, "unasked", block.cid, from);
        }
        if banned {
            self.ban(from, env);
        }
    }

    fn ban(&mut self, peer: Peer, env: &mut Env<'_, '_>) {
        if self.banned.len() >= env.config().banned {
            self.banned.pop_front();
        }
        self.banned.push_back(peer);
        self.drop_source(peer, LossReason::Misbehaved, env);
        env.cx.emit(Event::Misbehaved {
            peer,
            why: "sends blocks that were not asked of it, or corrupt",
        });
    }

    /// Cancels an outstanding want at `peer` and requeues it for the next source.
    fn next_source(&mut self, cid: Cid, peer: Peer, why: &'static str, env: &mut Env<'_, '_>) {
        let Some(want) = self.wants.get_mut(&cid).filter(|it| it.asked == Some(peer)) else {
            return;
        };
        want.haves.retain(|have| *have != peer);
        let fetch = want.fetches[0];
        env.out.cancel(peer, cid);
        env.cx.step(operation(fetch), |step| {
            step.named("fallback")
                .with("cid", cid_text(&cid))
                .with("from", peer)
                .with("why", why)
        });
        self.wants.make_ready(&cid);
    }

    pub(crate) fn on_presences(&mut self, from: Peer, message: &Message, env: &mut Env<'_, '_>) {
        // Handle HAVEs first, or the DONT_HAVEs in the same message could drop their sender. In a
        // busy message HAVEs come last, because it may defer a want and then offer that block.
        let first = !message.is_busy();
        let of = |have| message.presences.iter().filter(move |it| it.have == have);
        for presence in of(first).chain(of(!first)) {
            let want = self.wants.get(&presence.cid);
            let asked =
                want.is_some_and(|it| it.phase == Phase::Wanted && it.sent_to.contains(&from));
            let now = env.cx.now();
            if let Some(link) = self.links.get_mut(&from) {
                link.on_presence(&presence.cid, message.is_busy(), now);
            }
            match (asked, presence.have) {
                (false, true) => env.out.decline(from, &presence.cid),
                (false, false) => {}
                (true, have) if message.is_busy() => self.on_busy(from, presence.cid, have, env),
                (true, true) => self.on_have(from, presence.cid, env),
                (true, false) => self.on_dont_have(from, presence.cid, env),
            }
        }
    }

    pub(super) fn on_have(&mut self, from: Peer, cid: Cid, env: &mut Env<'_, '_>) {
        let Some(want) = self.wants.get_mut(&cid) else {
            return;
        };
        want::add(&mut want.haves, from);
        want.tried.retain(|tried| *tried != from);
        let waits = want.asked.is_none();
        for fetch in want.fetches.clone() {
            let Some(session) = self.sessions.get_mut(&fetch) else {
                continue;
            };
            session.on_hit(from);
            env.step(fetch, "have", cid, from);
        }
        if waits {
            self.wants.make_ready(&cid);
        }
    }

    fn on_dont_have(&mut self, from: Peer, cid: Cid, env: &mut Env<'_, '_>) {
        let Some(want) = self.wants.get_mut(&cid) else {
            return;
        };
        want::add(&mut want.tried, from);
        let had_sent_have = want.haves.contains(&from);
        want.haves.retain(|have| *have != from);
        let was_asked = want.asked == Some(from);
        let fetches = want.fetches.clone();
        if was_asked {
            if let Some(link) = self.links.get_mut(&from) {
                if had_sent_have {
                    // The source would repeat its HAVE at once and keep the want from other
                    // sources.
                    want.sent_to.retain(|sent_to| *sent_to != from);
                    env.out.cancel(from, cid);
                } else {
                    // Turn it into a want-have. As a want-block, it would be served after another
                    // source was asked.
                    let priority = link.next_priority(want.is_swarm_leaf);
                    env.out.watch(from, cid, priority);
                }
                link.withdraw(&cid, env.config());
            }
            self.wants.make_ready(&cid);
        }
        for fetch in fetches {
            let Some(session) = self.sessions.get_mut(&fetch) else {
                continue;
            };
            if let Some((source, peer_want)) =
                session.source(from).zip(env.server.want_of(from, &cid))
            {
                // The peer's wants may have arrived before we knew that the block is in our DAG.
                source.on_want(peer_want.is_of_member());
            }
            let misses = session.source(from).map_or(0, Source::on_miss);
            env.cx.step(session.operation(), |step| {
                step.named("dont_have")
                    .with("cid", cid_text(&cid))
                    .with("peer", from)
                    .with("asked_for_block", was_asked)
            });
            if misses >= env.config().misses
                && !session.keeps_despite_misses(from, env.cx.now(), env.config())
            {
                self.mark_lost(fetch, from, LossReason::MissingBlocks, env);
                self.cancel_orphans(from, env);
            }
            self.skip_if_refused(fetch, cid, env);
        }
    }

    /// Cancels the wants at `peer` whose fetches no longer use it, and requeues those that were
    /// outstanding there.
    fn cancel_orphans(&mut self, peer: Peer, env: &mut Env<'_, '_>) {
        let sent_to = self
            .wants
            .iter()
            .filter(|(_, it)| it.sent_to.contains(&peer));
        let orphans = sent_to.filter(|(_, want)| !self.sessions_of(want).any(|it| it.uses(peer)));
        for cid in Vec::from_iter(orphans.map(|(cid, _)| *cid)) {
            let Some(want) = self.wants.get_mut(&cid) else {
                continue;
            };
            want.sent_to.retain(|sent_to| *sent_to != peer);
            want.haves.retain(|have| *have != peer);
            let outstanding = want.asked == Some(peer);
            self.withdraw(&cid, &[peer], env);
            if outstanding {
                self.wants.make_ready(&cid);
            }
        }
    }

    /// Handles a link's timer: requeues the wants that have timed out for the next source.
    pub(crate) fn on_response_timeout(&mut self, peer: Peer, env: &mut Env<'_, '_>) {
        let now = env.cx.now();
        let config = env.config();
        let Some(link) = self.links.get_mut(&peer) else {
            return;
        };
        if !link.alarm.fire(now) {
            return;
        }
        let (late, silent) = link.late(now, config);
        if late.is_empty() {
            return;
        }
        link.halve_window();
        late.iter().for_each(|cid| link.withdraw(cid, config));
        link.silences += u32::from(silent);
        let gone = link.silences >= config.silences;
        let is_sole_source = link.is_sole_source;
        let why = match silent {
            true => "silent",
            false => "late for its measured rate",
        };
        for cid in late {
            if let Some(want) = self.wants.get_mut(&cid) {
                want::add(&mut want.late, peer);
                if want.is_swarm_leaf && !is_sole_source {
                    // Otherwise a peer that makes false offers could offer the block again before
                    // any other member receives the want.
                    want.sent_to.retain(|sent_to| *sent_to != peer);
                }
            }
            self.next_source(cid, peer, why, env);
        }
        if gone {
            self.drop_source(peer, LossReason::Silent, env);
        }
    }

    /// Handles the loss of all wants sent to `peer`, as when its connection fails.
    pub(crate) fn on_lost(&mut self, peer: Peer, env: &mut Env<'_, '_>) {
        if self.links.contains_key(&peer) {
            self.drop_source(peer, LossReason::Unreachable, env);
            self.links
                .insert(peer, Link::new(env.cx.now(), env.config()));
        }
    }

    /// Drops a source from all fetches and requeues its wants. A fetch that depends on a silent
    /// source keeps it.
    fn drop_source(&mut self, peer: Peer, why: LossReason, env: &mut Env<'_, '_>) {
        let numbers: Vec<u32> = self.sessions.keys().copied().collect();
        for number in numbers {
            let session = self.sessions.get_mut(&number);
            if why != LossReason::Silent
                || !session.is_some_and(|it| it.depends_on(peer, env.cx.now()))
            {
                self.mark_lost(number, peer, why, env);
            }
        }
        self.cancel_orphans(peer, env);
        for want in self.wants.iter_mut() {
            want.haves.retain(|have| *have != peer);
        }
        if let Some(link) = self.links.get_mut(&peer) {
            link.silences = 0;
        }
    }
}
