//! The receiver's side of a swarm; `server::swarm` describes the exchange.
//!
//! A *member* is a source that takes part in that exchange: it has sent us a want for the same DAG
//! that is marked as a member's, or a busy message. Each leaf that is not in transfer is on the
//! members' wantlists as a want-have, and is requested from the first member that offers it. A
//! fetch without members behaves like a plain download.
//!
//! A member's uplink is unknown until its first upload, its *trial*. A block in transit cannot be
//! cancelled, so a slow trial ends as a duplicate. In a fetch of few blocks, a peer that sees a
//! slow trial therefore postpones further trials, including its own first upload.

use core::time::Duration;

use peerglass_core::Peer;
use peerglass_store::Cid;

use super::{Client, Env};
use crate::cancels::Delay;
use crate::link::{Link, LinkStats};
use crate::rate::is_much_faster;
use crate::schedule::NextOffer;
use crate::session::Session;
use crate::source::{Blocks, Role, Source, State};
use crate::want::{Peers, Phase, Want};
use crate::wire::Signal;
use crate::{Config, RAW};

/// The maximum number of members that get a want while the fetch makes progress.
const MAX_MEMBERS: usize = 32;
/// The minimum number of members that get a want. It still spreads blocks through a swarm.
const MIN_MEMBERS: usize = 3;
/// A want costs about 130 bytes for each member, so one member for this many bytes of a block keeps
/// that cost at 3 %.
const BYTES_PER_MEMBER: u64 = 4 << 10;
/// Cancels are batched so that a leaf costs about this many messages in a swarm of any size.
const CANCELS_PER_LEAF: usize = 8;
/// The number of leaves at the end of a fetch that are cancelled at once. Members have little else
/// to offer by then, and declined offers would slow a swarm of 8 leaves by 3 %.
const LAST_LEAVES: usize = 3;
/// The maximum number of leaves in a *short* fetch, where two duplicates waste at least 10 %.
const SHORT_FETCH_LEAVES: u64 = 20;

impl Client {
    pub(crate) fn rarest_first(&mut self, number: u32) {
        let Some(session) = self.sessions.get_mut(&number) else {
            return;
        };
        session.rarest_first = true;
        // The root has a want already, and is the only leaf of a small file.
        if let Some(want) = self.wants.get_mut(&session.root) {
            want.is_swarm_leaf |= want.phase == Phase::LocalLookup && session.root.codec() == RAW;
        }
    }

    /// Records which of our DAGs `from` is fetching too. Such a peer has few blocks at first and
    /// more every second, so its DONT_HAVEs are no reason to drop it.
    pub(crate) fn on_wants(&mut self, from: Peer, wants: &[crate::Want], env: &mut Env<'_, '_>) {
        let is_ours = |want: &&crate::Want, session: &Session| {
            let ours = self.wants.get(&want.cid);
            !want.cancel
                && (want.cid == session.root
                    || ours.is_some_and(|it| it.fetches.contains(&session.number)))
        };
        let mut shared = Vec::new();
        for session in self.sessions.values() {
            let mut common = wants.iter().filter(|it| is_ours(it, session)).peekable();
            if common.peek().is_some() {
                shared.push((session.number, common.any(crate::Want::is_of_member)));
            }
        }
        for (number, is_member) in shared {
            let may_ask =
                |it: &Session, peer| it.number == number && (!it.confined || it.knows(peer));
            self.add(&[from], Blocks::Unknown, may_ask, env);
            let session = self.sessions.get_mut(&number);
            if let Some(source) = session.and_then(|it| it.source(from)) {
                source.on_want(is_member);
            }
        }
    }

    /// Keeps the upload time that a member reports. The server forgets it when the member is done.
    pub(crate) fn note_upload_time(&mut self, from: Peer, wants: &[crate::Want]) {
        for signal in wants.iter().map(Signal::of) {
            if let Signal::UploadTime(time) = signal {
                (self.links.entry(from)).and_modify(|link| link.upload_time = Some(time));
            }
        }
    }

    /// Returns whether all fetches already know `peer` as a member, so that its wants add nothing.
    pub(crate) fn knows_as_member(&self, peer: Peer) -> bool {
        let is_member = |it: &Source| it.peer == peer && it.role == Role::Member;
        self.sessions.values().all(|it| it.active().any(is_member))
    }

    /// Handles a presence in a busy message. With `have` it is an offer. Otherwise it means that
    /// our want-block must wait for an offer.
    pub(super) fn on_busy(&mut self, from: Peer, cid: Cid, have: bool, env: &mut Env<'_, '_>) {
        let Some(want) = self.wants.get(&cid) else {
            return;
        };
        for fetch in &want.fetches {
            let Some(session) = self.sessions.get_mut(fetch) else {
                continue;
            };
            session.on_busy(from);
            if !have {
                session.on_deferred(env.cx.now(), env.config());
                env.step(*fetch, "busy", cid, from);
            }
        }
        if have {
            return self.on_have(from, cid, env);
        }
        if let Some(want) = self.wants.get_mut(&cid).filter(|it| it.asked == Some(from)) {
            want.haves.retain(|have| *have != from);
            self.links
                .entry(from)
                .and_modify(|link| link.withdraw(&cid, env.config()));
            self.wants.make_ready(&cid);
        }
    }

    /// Acknowledges a leaf if `from` is a member, and samples the leaf's transfer time.
    pub(super) fn acknowledge(&mut self, from: Peer, cid: Cid, env: &mut Env<'_, '_>) {
        let Some(want) = self.wants.get(&cid).filter(|it| it.is_swarm_leaf) else {
            return;
        };
        if self.members(want).any(|it| it.peer == from) {
            env.out.cancel_with(from, cid, Signal::Received);
        }
        if let Some(began) = self
            .links
            .get(&from)
            .and_then(|link| link.head_of_queue_since(&cid))
            && let Some(session) = self.sessions.get_mut(&want.fetches[0])
        {
            session.sample_leaf_time(env.cx.now().since(began));
        }
    }

    /// Sends the newly waiting leaves to the members' wantlists, and all waiting leaves if there is
    /// a new member.
    pub(super) fn update_members(&mut self, stats: &LinkStats<'_>, env: &mut Env<'_, '_>) {
        let mut cids = self.wants.take_newly_ready();
        if !self.sessions.values().any(Session::is_swarming) {
            return;
        }
        let sessions = self.sessions.values_mut().filter(|it| it.rarest_first);
        let members = sessions.flat_map(|session| &mut session.sources);
        let mut has_new = false;
        for member in members.filter(|it| it.makes_offers() && it.is_active()) {
            has_new |= !core::mem::replace(&mut member.has_wantlist, true);
        }
        if has_new {
            cids = self.wants.waiting().copied().collect();
        }
        for cid in cids {
            if self.wants.get(&cid).is_some_and(|it| it.asked.is_none()) {
                self.send_to_members(cid, stats, env);
            }
        }
    }

    pub(super) fn send_to_members(
        &mut self,
        cid: Cid,
        stats: &LinkStats<'_>,
        env: &mut Env<'_, '_>,
    ) {
        let Some(want) = self.wants.get(&cid) else {
            return;
        };
        let mut sources = Vec::from_iter(self.members(want));
        sources.retain(|source| !want.late.contains(&source.peer));
        let is_idle = |it: &Session| it.is_idle(env.cx.now(), env.config());
        // If nothing arrives, any member may be the only one that has the block.
        if !sources.is_empty() && !self.sessions_of(want).any(is_idle) {
            let limit = stats
                .leaf
                .map_or(MAX_MEMBERS, |size| (size / BYTES_PER_MEMBER) as usize);
            // Seeders get every want, and the other members rotate. This uses 64 bits, because
            // `Want::order` can exceed `usize` in a browser.
            let offset = env.cx.acquaintances().key_high(env.cx.me());
            let rotation = want.order.wrapping_add(offset) % sources.len() as u64;
            sources.rotate_left(rotation as usize);
            sources.sort_by_key(|source| source.is_fetching());
            sources.truncate(limit.clamp(MIN_MEMBERS, MAX_MEMBERS));
        }
        sources.retain(|source| want.is_new_to(source.peer));
        for peer in Peers::from_iter(sources.into_iter().map(|source| source.peer)) {
            self.request_have(cid, peer, true, env);
        }
    }

    /// Returns whether requesting a leaf from `peer` is speculative: the peer has not offered it
    /// and may be gone. Such a source gets one want at a time, which stays on the members'
    /// wantlists.
    pub(super) fn is_speculative(&self, want: &Want, peer: Peer) -> bool {
        let mut sessions = self.sessions_of(want);
        let is_unconfirmed = |it: &Source| it.peer == peer && it.state == State::Unconfirmed;
        want.is_swarm_leaf
            && !want.haves.contains(&peer)
            && sessions.any(|it| it.active().any(is_unconfirmed) && it.is_swarming())
    }

    /// Returns whether a fetch with members has at most `SHORT_FETCH_LEAVES` blocks besides its
    /// root.
    pub(crate) fn has_short_swarm(&self) -> bool {
        let is_short = |it: &Session| it.walk.is_done() && it.walk.met() <= 1 + SHORT_FETCH_LEAVES;
        (self.sessions.values()).any(|it| is_short(it) && it.is_swarming())
    }

    /// Returns the links to the other receivers whose first leaf is arriving slowly.
    pub(crate) fn slow_trials(&self, config: &Config) -> impl Iterator<Item = &Link> {
        let slow = (self.links.iter()).filter(|(_, link)| link.is_first_leaf_slow(config));
        let slow = slow.take_while(|_| self.has_short_swarm());
        slow.filter_map(|(peer, link)| self.is_fetching_member(*peer).then_some(link))
    }

    /// Returns whether asking `peer` would begin a trial while a slow one is running. The wait is
    /// limited, or a member that sends very slowly could block the trials of all others.
    pub(super) fn is_second_trial(&self, peer: Peer, stats: &LinkStats<'_>) -> bool {
        let is_unknown = |it: &Link| it.leaf().is_none() && it.upload_time.is_none();
        let mut requests = self.slow_trials(stats.config).flat_map(Link::requests);
        self.links.get(&peer).is_some_and(is_unknown)
            && self.is_fetching_member(peer)
            && requests.any(|it| stats.now < it.at + stats.config.starvation())
    }

    /// Returns the estimate for a future offer, if `want` is a leaf of a swarm.
    pub(super) fn next_offer(&self, want: &Want, stats: &LinkStats<'_>) -> Option<NextOffer> {
        let session = self.sessions.get(&want.fetches[0])?;
        (want.is_swarm_leaf && session.is_swarming()).then(|| session.next_offer(stats))
    }

    /// Returns the members of the fetches that want a block.
    pub(super) fn members(&self, want: &Want) -> impl Iterator<Item = &Source> {
        self.sessions_of(want).flat_map(Session::members)
    }

    /// Removes a leaf from the other members' wantlists, because it is being received.
    pub(super) fn cancel_at_members(&mut self, cid: Cid, env: &mut Env<'_, '_>) {
        let want = self.wants.get(&cid);
        let Some(want) = want.filter(|it| it.is_swarm_leaf && it.sent_to.len() > 1) else {
            return;
        };
        let mut others = Peers::from_iter(self.members(want).map(|it| it.peer));
        others.retain(|peer| want.asked != Some(*peer) && want.sent_to.contains(peer));
        let upload_time = env.server.upload_time();
        let signal = upload_time.map_or(Signal::None, Signal::UploadTime);
        let delay = self.cancel_delay(want, others.len(), env);
        for &peer in &others {
            // An open offer holds up its sender, and the swarm depends on the uplinks of its
            // seeders and fast members.
            let can_wait = || {
                !want.haves.contains(&peer)
                    && self.is_fetching_member(peer)
                    && !self.is_fast_member(peer, upload_time)
            };
            match delay.filter(|_| can_wait()) {
                Some(delay) => env.out.cancel_later(peer, cid, signal, delay),
                None => env.out.cancel_with(peer, cid, signal),
            }
        }
        if let Some(want) = self.wants.get_mut(&cid) {
            for peers in [&mut want.sent_to, &mut want.haves, &mut want.tried] {
                peers.retain(|peer| !others.contains(peer));
            }
        }
    }

    /// Returns whether `peer` has reported less than half of `ours`, the time for our own uploads.
    fn is_fast_member(&self, peer: Peer, ours: Option<Duration>) -> bool {
        let theirs = self.links.get(&peer).and_then(|it| it.upload_time);
        is_much_faster(theirs, ours)
    }

    /// Returns how long a leaf's cancels at `members` members may wait for those of later leaves.
    fn cancel_delay(&self, want: &Want, members: usize, env: &Env<'_, '_>) -> Option<Delay> {
        let cancels = members.div_ceil(CANCELS_PER_LEAF);
        let leaf_time = self.sessions_of(want).next()?.leaf_time?;
        let until = env.cx.now() + leaf_time * cancels as u32;
        let has_more = self.wants.waiting().nth(LAST_LEAVES - 1).is_some();
        (cancels > 1 && has_more).then_some(Delay { cancels, until })
    }
}
