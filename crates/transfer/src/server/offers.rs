//! [`Offers`]: the blocks that an uploader has offered to the members of a swarm, and that are not
//! yet acknowledged. [`swarm`](super::swarm) describes the exchange.

use core::time::Duration;
use std::collections::{BTreeMap, BTreeSet, VecDeque};

use peerglass_core::{Peer, Time};
use peerglass_store::Cid;

use super::uplink::{LARGE_BLOCK, TIMEOUT_FACTOR, Uplink};
use crate::rate::is_much_faster;
use crate::wire::{ENTRY_BYTES, Signal};
use crate::{Block, Want, WantKind};

/// The number of blocks whose uploads are counted. It exceeds a fetch's look-ahead.
const MAX_COUNTED: usize = 4096;

#[derive(Clone, Debug, Default)]
pub(super) struct Offers {
    members: BTreeMap<Peer, Member>,
    /// When a member last joined or rejoined. It may have left since.
    last_join: Time,
    /// The members that can be offered a block.
    waiting: BTreeSet<Peer>,
    /// The offers that have neither ended nor timed out, by sequence number.
    open: BTreeMap<u64, (Peer, Cid)>,
    /// The total size of the `open` offers, which `Uplink::limit` bounds.
    open_bytes: u64,
    /// The number of offers so far.
    issued: u64,
    pub(super) uplink: Uplink,
    /// When an upload last ended or timed out. Until then, an offer may have queued behind it.
    last_upload: Time,
    /// The time until which sent blocks fill the upload limit. More offers would only delay them.
    pub(super) paused_until: Time,
    /// The upload count of each recently offered or sent block.
    uploads: BTreeMap<Cid, u32>,
    /// The keys of `uploads`, in eviction order.
    counted: VecDeque<Cid>,
}

#[derive(Clone, Debug, Default)]
pub(super) struct Member {
    offers: BTreeMap<Cid, Offer>,
    /// The number of offers that have timed out.
    overdue: usize,
    /// The sequence number of the latest offer to this member.
    last_offer: u64,
    joined: Time,
    /// The time of the member's latest offer, or of joining.
    served: Time,
    /// The time to upload 1 MiB, as reported by the member.
    pub(super) upload_time: Option<Duration>,
    /// The rank among otherwise equal members: the top of its key, which is random but the same for
    /// all uploaders. Independent draws slow a swarm whose downlinks are the limit.
    pub(super) tie_breaker: u64,
}

impl Member {
    pub(super) fn has_offers(&self) -> bool {
        !self.offers.is_empty()
    }
}

#[derive(Clone, Copy, Debug)]
struct Offer {
    /// Its sequence number, which is its key in `Offers::open`.
    number: u64,
    /// The bytes of the block, plus `ENTRY_BYTES`.
    size: u64,
    at: Time,
    /// The earliest time for the next offer, unless this one ends first.
    until: Time,
    /// Whether the block has gone to the member's stream.
    is_sent: bool,
}

impl Offers {
    pub(super) fn join(&mut self, peer: Peer, now: Time, tie_breaker: u64) {
        self.members.entry(peer).or_insert_with(|| {
            self.last_join = now;
            Member {
                joined: now,
                served: now,
                tie_breaker,
                ..Member::default()
            }
        });
    }

    pub(super) fn leave(&mut self, peer: Peer) {
        self.waiting.remove(&peer);
        let member = self.members.remove(&peer).unwrap_or_default();
        for offer in member.offers.values() {
            self.open_bytes -= self.open.remove(&offer.number).map_or(0, |_| offer.size);
        }
        if self.members.is_empty() {
            *self = Self::default();
        }
    }

    pub(super) fn members(&self) -> impl ExactSizeIterator<Item = Peer> {
        self.members.keys().copied()
    }

    /// Returns whether members compete for the uplink. A sole member is served on request.
    pub(super) fn is_contended(&self) -> bool {
        self.members.len() > 1
    }

    /// Returns how many offers were made since the latest to `member`, and at least 1.
    pub(super) fn offers_since(&self, member: &Member) -> u64 {
        1 + self.issued - member.last_offer
    }

    /// Returns whether another member has joined several uploads later than `member`.
    pub(super) fn is_early(&self, member: &Member) -> bool {
        member.joined + 2 * self.uplink.timeout < self.last_join
    }

    /// Returns whether `member` can be passed over without starving it.
    pub(super) fn can_wait(&self, member: &Member, now: Time) -> bool {
        self.is_contended() && now < member.served + 4 * self.uplink.timeout
    }

    /// Handles a wantlist entry, which may accept, decline or acknowledge an offer.
    pub(super) fn on_want(&mut self, peer: Peer, want: &Want, now: Time) {
        let Some(member) = self.members.get_mut(&peer) else {
            return;
        };
        let signal = Signal::of(want);
        if let Signal::UploadTime(time) = signal {
            member.upload_time = Some(time);
            self.uplink.has_slow_member |= is_much_faster(self.uplink.upload_time(), Some(time));
        }
        if want.cancel && signal != Signal::Received {
            self.uplink.on_cancel();
        }
        if want.cancel || want.kind == WantKind::Have {
            self.end(peer, &want.cid, (signal == Signal::Received).then_some(now));
        } else if let Some(offer) = member.offers.get(&want.cid) {
            self.uplink.on_accepted(now.since(offer.at));
        }
    }

    /// Returns whether `member` has reported less than half our upload rate. It is not compared
    /// with other members, so that a false report cannot make the others look slow.
    pub(super) fn is_slow(&self, member: &Member) -> bool {
        is_much_faster(self.uplink.upload_time(), member.upload_time)
    }

    /// Returns whether we are a seeder, and `peer` has reported over twice our rate.
    pub(super) fn is_fast(&self, peer: Peer) -> bool {
        let time = self.members.get(&peer).and_then(|it| it.upload_time);
        self.uplink.is_seeder && is_much_faster(time, self.uplink.upload_time())
    }

    /// Returns whether an upload of `cid` has timed out, but would not have with the current,
    /// longer timeout.
    pub(super) fn is_in_flight(&self, cid: &Cid, now: Time) -> bool {
        let mut offers = self.members.values().filter_map(|it| it.offers.get(cid));
        offers.any(|it| {
            it.is_sent && !self.open.contains_key(&it.number) && now < it.at + self.uplink.timeout
        })
    }

    pub(super) fn has_any(&self, peer: Peer) -> bool {
        self.members.get(&peer).is_some_and(Member::has_offers)
    }

    pub(super) fn contains(&self, peer: Peer, cid: &Cid) -> bool {
        (self.members.get(&peer)).is_some_and(|it| it.offers.contains_key(cid))
    }

    /// Sets whether the member `peer` can be offered a block.
    pub(super) fn set_waiting(&mut self, peer: Peer, is_waiting: bool) {
        match is_waiting && self.members.contains_key(&peer) {
            true => self.waiting.insert(peer),
            false => self.waiting.remove(&peer),
        };
    }

    /// Returns the waiting members that may get an offer now. `limit` caps the offers of each.
    pub(super) fn candidates(
        &self,
        now: Time,
        limit: usize,
    ) -> impl Iterator<Item = (Peer, &Member)> {
        let is_alone = !self.is_contended();
        let is_free = is_alone || self.next_at().max(self.paused_until) <= now;
        let waiting = self.waiting.iter().take_while(move |_| is_free);
        waiting
            .filter_map(|peer| Some((*peer, self.members.get(peer)?)))
            .filter(move |(_, it)| is_alone || it.overdue == 0 && it.offers.len() < limit)
    }

    pub(super) fn add(&mut self, peer: Peer, block: Block, now: Time) {
        self.end(peer, &block.cid, None);
        self.count(block.cid);
        let size = u64::from(block.size) + ENTRY_BYTES as u64;
        let start = self.newest().map_or(now, |it| it.until.max(now));
        let Some(member) = self.members.get_mut(&peer) else {
            return;
        };
        self.issued += 1;
        let offer = Offer {
            number: self.issued,
            size,
            at: now,
            is_sent: false,
            until: start + self.uplink.spacing(size),
        };
        member.last_offer = offer.number;
        member.served = now;
        member.offers.insert(block.cid, offer);
        self.open.insert(offer.number, (peer, block.cid));
        self.open_bytes += offer.size;
    }

    /// Ends an offer that was declined, or `acknowledged` at this time.
    fn end(&mut self, peer: Peer, cid: &Cid, acknowledged: Option<Time>) {
        let Some(member) = self.members.get_mut(&peer) else {
            return;
        };
        let Some(offer) = member.offers.remove(cid) else {
            return;
        };
        match self.open.remove(&offer.number) {
            Some(_) => self.open_bytes -= offer.size,
            None => member.overdue -= 1,
        }
        if let Some(now) = acknowledged {
            self.last_upload = now;
            self.uplink.on_acknowledged(peer, offer.at, offer.size, now);
        }
    }

    /// Returns the earliest time for the next offer, unless an open one ends first.
    fn next_at(&self) -> Time {
        let Some(((_, oldest), newest)) = self.oldest().zip(self.newest()) else {
            return Time::ZERO;
        };
        let timeout = self.expiry(oldest);
        match self.open_bytes < self.uplink.limit() {
            true => newest.until.min(timeout),
            false => timeout,
        }
    }

    /// Returns the time of the next offer, and a member that waits for it.
    pub(super) fn deadline(&self) -> Option<(Time, Peer)> {
        let peer = *self.waiting.first()?;
        Some((self.next_at().max(self.paused_until), peer))
    }

    /// Stops waiting for the offers that have timed out. A member gets no new offer while it has an
    /// overdue one. In a fetch of few blocks (`is_short`), our first upload gets more time instead,
    /// because a second one could end as a duplicate too.
    pub(super) fn expire(&mut self, now: Time, is_short: bool) {
        let is_late = |it: Offer| it.is_sent && it.at + self.uplink.timeout <= now;
        let is_trial = is_short && !self.uplink.is_measured();
        if is_trial && self.oldest().is_some_and(|(_, it)| is_late(it)) {
            self.uplink.on_timeout();
        }
        let mut is_congested = false;
        while let Some((peer, offer)) = self.oldest()
            && self.expiry(offer) <= now
        {
            if !self.is_idle() {
                (is_congested, self.last_upload) = (true, now);
            }
            self.open.remove(&offer.number);
            self.open_bytes -= offer.size;
            self.members.entry(peer).or_default().overdue += 1;
        }
        if is_congested {
            self.uplink.on_timeout();
        }
    }

    /// Returns when the open `offer` times out. On an idle uplink, its member has left it
    /// unanswered, perhaps by crashing, and gets only the time of one upload.
    fn expiry(&self, offer: Offer) -> Time {
        match self.is_idle() {
            true => offer.at.max(self.last_upload) + self.uplink.timeout / TIMEOUT_FACTOR,
            false => offer.at + self.uplink.timeout,
        }
    }

    /// Returns whether no open offer has been accepted, nor can still be queued on a slow uplink.
    fn is_idle(&self) -> bool {
        let offer = |(peer, cid): &(Peer, Cid)| self.members.get(peer)?.offers.get(cid);
        self.uplink.is_measured() && self.open.values().filter_map(offer).all(|it| !it.is_sent)
    }

    /// Forgets the overdue offers of a member that requests more, which shows a message was lost.
    pub(super) fn forget_overdue(&mut self, peer: Peer) {
        if let Some(member) = self.members.get_mut(&peer).filter(|it| it.overdue > 0) {
            (member.offers).retain(|_, offer| self.open.contains_key(&offer.number));
            member.overdue = 0;
        }
    }

    fn oldest(&self) -> Option<(Peer, Offer)> {
        let (_, (peer, cid)) = self.open.first_key_value()?;
        Some((*peer, *self.members.get(peer)?.offers.get(cid)?))
    }

    fn newest(&self) -> Option<Offer> {
        let (_, (peer, cid)) = self.open.last_key_value()?;
        self.members.get(peer)?.offers.get(cid).copied()
    }

    /// Records a block sent to a member, which may have requested it without an offer.
    pub(super) fn on_sent(&mut self, peer: Peer, cid: Cid, now: Time) {
        let member = self.members.get_mut(&peer);
        let Some((offer, overdue)) =
            member.and_then(|it| Some((it.offers.get_mut(&cid)?, &mut it.overdue)))
        else {
            return self.count(cid);
        };
        offer.is_sent = true;
        // An offer that timed out early, on an idle uplink, loads the uplink after all.
        if now < offer.at + self.uplink.timeout
            && self.open.insert(offer.number, (peer, cid)).is_none()
        {
            self.open_bytes += offer.size;
            *overdue -= 1;
        }
    }

    /// Returns whether a large block is on its way to `peer`.
    pub(super) fn is_uploading(&self, peer: Peer) -> bool {
        let is_large = |offer: &Offer| offer.is_sent && offer.size >= LARGE_BLOCK;
        (self.members.get(&peer)).is_some_and(|it| it.offers.values().any(is_large))
    }

    fn count(&mut self, cid: Cid) {
        let uploads = self.uploads.entry(cid).or_default();
        *uploads += 1;
        if *uploads == 1 {
            self.counted.push_back(cid);
        }
        if self.counted.len() > MAX_COUNTED {
            self.counted.pop_front().map(|it| self.uploads.remove(&it));
        }
    }

    /// Returns how often `cid` was recently offered, or sent without an offer.
    pub(super) fn uploads(&self, cid: &Cid) -> u32 {
        self.uploads.get(cid).copied().unwrap_or(0)
    }
}
