//! The uploader's side of a swarm: decides which member gets which block.
//!
//! Receivers that chose for themselves would all request the same blocks from a seeder at once. An
//! uploader knows from the wantlists what each receiver lacks, and it knows when its uplink is
//! free. It therefore answers the want-haves of [members](crate::Want::is_of_member) one by one:
//!
//! ```text
//!   member ── want-have a b c … ──▶ uploader     all that it lacks and is not yet receiving
//!          ◀────── HAVE b ────────               an offer, as soon as the uplink has room
//!          ───── want-block b ────▶              and a cancel to its other sources
//!          ◀────── block b ───────
//!          ─────── cancel b ──────▶              the acknowledgement, which measures the uplink
//! ```
//!
//! A member's want-block without an offer gets a DONT_HAVE and becomes a want-have. That response
//! and offers travel in [busy](crate::Message::is_busy) messages. All of this applies only with at
//! least two members. A sole member is served on request, like any other client.

use core::cell::LazyCell;
use core::cmp::Reverse;
use core::time::Duration;

use peerglass_core::{Cx, Peer, Time};
use peerglass_store::Cid;

use super::offers::Member;
use super::uplink::{LARGE_BLOCK, SLOT};
use super::{Server, Wanted};
use crate::outbox::Outbox;
use crate::wantlist::Wantlist;
use crate::{Block, Config, Presence, Timer, Transfer, Want, WantKind};

/// The maximum number of blocks offered at once. A fetch looks only 512 blocks ahead, and if all of
/// those are on offer, the seeder can only repeat them.
const BLOCKS_PER_SLOT: usize = 32;
/// A block that most members want goes to fast members until it was uploaded this many times.
const FIRST_UPLOADS: u32 = 3;
/// An early member that wants at most this many blocks no longer yields to latecomers.
const LAST_BLOCKS: usize = 4;

impl Server {
    /// Returns our estimated time to upload 1 MiB to a member, if known.
    pub(crate) fn upload_time(&self) -> Option<Duration> {
        self.offers.uplink.upload_time()
    }

    /// Returns whether a message to `peer` would wait behind an offered block. A cancel ends the
    /// offer, but does not recall a block that is being written.
    pub(crate) fn is_uploading(&self, peer: Peer) -> bool {
        let is_large = |block: Block| u64::from(block.size) >= LARGE_BLOCK;
        let is_writing = |list: &Wantlist| list.cancelled_writes().any(is_large);
        self.offers.is_uploading(peer) || self.clients.get(&peer).is_some_and(is_writing)
    }

    /// Turns a member's queued want-blocks that had no offer into want-haves, which wait for one.
    pub(super) fn defer_queued(&mut self, peer: Peer, config: &Config, out: &mut Outbox) {
        let Some(list) = self.clients.get_mut(&peer) else {
            return;
        };
        let is_unoffered =
            |want: &Want| want.is_of_member() && !self.offers.contains(peer, &want.cid);
        for want in list.withdraw_queued(is_unoffered) {
            self.offers.forget_overdue(peer);
            let cid = want.cid;
            let kind = WantKind::Have;
            self.put(peer, &Want { kind, ..want }, config);
            out.presence(peer, Presence { cid, have: false }, true, config);
        }
    }

    /// Offers blocks while the uplink has spare capacity. A member that `must_wait` is passed over.
    /// `is_short` is true if this peer is fetching a DAG of few blocks in a swarm.
    pub(crate) fn offer(
        &mut self,
        is_seeder: bool,
        is_short: bool,
        must_wait: impl Fn(Peer) -> bool,
        out: &mut Outbox,
        cx: &mut Cx<'_, Transfer>,
    ) {
        let now = cx.now();
        let config = cx.config();
        self.offers.uplink.is_seeder = is_seeder;
        self.offers.expire(now, is_short);
        while let Some(peer) = self.next(&must_wait, now, config) {
            let blocks = self.choose(peer, now);
            let is_busy = self.offers.is_contended();
            for block @ Block { cid, .. } in blocks {
                if is_busy {
                    self.offers.add(peer, block, now);
                } else {
                    if self.announced.len() >= config.wantlist {
                        self.announced.pop_first();
                    }
                    self.announced.insert((cid, peer));
                }
                out.presence(peer, Presence { cid, have: true }, is_busy, config);
                self.remove_entry(peer, &cid);
            }
            self.update_client(peer);
        }
        if let Some((at, peer)) = self.offers.deadline()
            && at > now
        {
            // The timer is shared with the client, so no handler clears an expired alarm.
            self.alarm.fire(now);
            self.alarm.set(at, Timer::Answer(peer), cx);
        }
    }

    /// Returns the member that gets the next offer: the one that has waited longest, by its
    /// [weight](Self::weight). A member comes last if
    ///
    /// - it is slow to upload, while we have a rare block (see `is_rare`);
    /// - it has an offer already;
    /// - it has not shown how fast it uploads, while we have such a block, for at most one round.
    fn next(&self, must_wait: impl Fn(Peer) -> bool, now: Time, config: &Config) -> Option<Peer> {
        let members = self.offers.members().len() as u64;
        let has_rare = LazyCell::new(|| self.wanted.iter().any(|it| self.is_rare(it)));
        let rank = |(peer, member): &(Peer, &Member)| {
            let offers_waited = self.offers.offers_since(member);
            (
                self.offers.is_slow(member) && *has_rare,
                member.has_offers(),
                member.upload_time.is_none() && offers_waited < members && *has_rare,
                Reverse(offers_waited * self.weight(*peer, member, config) as u64),
                member.tie_breaker,
            )
        };
        let candidates = self.offers.candidates(now, config.wantlist);
        candidates
            .filter(|(peer, it)| !(must_wait(*peer) && self.offers.can_wait(it, now)))
            .filter(|(it, _)| {
                !self.offers.is_fast(*it) || self.offerable(*it, now).next().is_some()
            })
            .min_by_key(rank)
            .map(|(peer, _)| peer)
    }

    /// Returns the number of blocks that `peer` wants, so that latecomers catch up. An early member
    /// would then finish only when they do, so its last blocks count as a full wantlist. Any member
    /// can send one of those, so a false claim to be finishing gains nothing.
    fn weight(&self, peer: Peer, member: &Member, config: &Config) -> usize {
        match self.wantlist_len(peer) {
            ..=LAST_BLOCKS if self.offers.is_early(member) => config.wantlist,
            wants => wants,
        }
    }

    /// Returns the blocks that `peer` may be offered. A fast member (over twice as fast as this
    /// seeder) is not offered a block that we are still uploading: the recipient will forward it
    /// sooner, making our copy a duplicate.
    fn offerable(&self, peer: Peer, now: Time) -> impl Iterator<Item = (Block, i32)> {
        let list = self.clients.get(&peer);
        let is_fast = self.offers.is_fast(peer);
        let blocks = list.into_iter().flat_map(Wantlist::offerable);
        blocks.filter(move |(it, _)| !(is_fast && self.offers.is_in_flight(&it.cid, now)))
    }

    /// Returns whether a block is still rare: most members want it, and we have rarely sent it.
    fn is_rare(&self, (cid, wanted): (&Cid, &Wanted)) -> bool {
        wanted.is_stored
            && wanted.by.len() > self.offers.members().len() / 2
            && self.offers.uploads(cid) < FIRST_UPLOADS
    }

    fn wanted_by(&self, cid: &Cid) -> usize {
        self.wanted.get(cid).map_or(0, |wanted| wanted.by.len())
    }

    /// Returns the blocks of one slot for `peer`: those that we have uploaded least often, and
    /// among them the rarest, which the most clients want. Ties keep the order of the file.
    fn choose(&self, peer: Peer, now: Time) -> Vec<Block> {
        let mut blocks = Vec::from_iter(self.offerable(peer, now));
        blocks.sort_by_cached_key(|(block, priority)| {
            let uploads = self.offers.uploads(&block.cid);
            (
                uploads,
                Reverse(self.wanted_by(&block.cid)),
                Reverse(*priority),
            )
        });
        let mut bytes = 0;
        let fits = |block: &Block| {
            let has_room = bytes < SLOT;
            bytes += u64::from(block.size);
            has_room
        };
        let blocks = blocks.into_iter().map(|(block, _)| block);
        blocks.take(BLOCKS_PER_SLOT).take_while(fits).collect()
    }
}
