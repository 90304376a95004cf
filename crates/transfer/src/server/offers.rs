//! [`Offers`]: the blocks that an uploader has offered to the members of a swarm, and that are not
//! yet acknowledged. [`swarm`](super::swarm) describes the exchange.

use core::time::Duration;
use std::collections::{BTreeMap, BTreeSet, VecDeque};

use peerglass_core::{Peer, Time};
use peerglass_store::Cid;

use super::slots::{SLOT, Sample, Slots, weight};
use crate::Block;

/// The number of blocks whose uploads are counted. It exceeds what a fetch looks ahead.
const COUNTED: usize = 4096;

#[derive(Clone, Debug, Default)]
pub(super) struct Offers {
    members: BTreeMap<Peer, Member>,
    /// The members that can be offered a block.
    waiting: BTreeSet<Peer>,
    /// The offers that count towards the limit, oldest first, and their bytes.
    open: BTreeMap<u64, (Peer, Cid)>,
    open_bytes: u64,
    /// The number of offers so far, and the bytes acknowledged so far.
    made: u64,
    acknowledged: u64,
    /// When the latest acknowledged offer was made, or the first one since the uplink was idle.
    last_delivered: Time,
    slots: Slots,
    /// The earliest time for the next offer.
    next_at: Time,
    /// How often the latest blocks were offered or sent, and the order of their first time.
    uploads: BTreeMap<Cid, u32>,
    counted: VecDeque<Cid>,
}

#[derive(Clone, Debug, Default)]
pub(super) struct Member {
    offers: BTreeMap<Cid, Offer>,
    /// How many of them have timed out.
    overdue: usize,
    /// The number and the block of its latest offer.
    latest: Option<(u64, Cid)>,
    acknowledged: u64,
    /// How long it says that it takes to upload a [`SLOT`].
    upload_time: Option<Duration>,
}

impl Member {
    pub(super) fn has_offers(&self) -> bool {
        !self.offers.is_empty()
    }

    pub(super) fn is_measured(&self) -> bool {
        self.upload_time.is_some()
    }
}

#[derive(Clone, Copy, Debug)]
struct Offer {
    number: u64,
    size: u64,
    at: Time,
    /// Whether the block has gone to the member's stream.
    is_sent: bool,
    /// The bytes that all members, and this one, had acknowledged by then.
    acknowledged: [u64; 2],
    /// The time since [`Offers::last_delivered`].
    sending: Duration,
}

impl Offers {
    pub(super) fn join(&mut self, peer: Peer) {
        self.members.entry(peer).or_default();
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

    /// Returns whether members compete for the uplink. A single one is served as it asks.
    pub(super) fn is_crowded(&self) -> bool {
        self.members.len() > 1
    }

    /// Returns how many offers were made since the latest to `member`, and the block of that one.
    pub(super) fn since_turn(&self, member: &Member) -> (u64, Option<Cid>) {
        let (number, block) = member.latest.unzip();
        (1 + self.made - number.unwrap_or(0), block)
    }

    pub(super) fn upload_time(&self) -> Option<Duration> {
        self.slots.upload_time()
    }

    pub(super) fn set_upload_time(&mut self, peer: Peer, time: Duration) {
        (self.members.entry(peer)).and_modify(|it| it.upload_time = Some(time));
    }

    /// Returns whether `member` uploads at less than half our rate. It is not compared with other
    /// members, so that one that lies cannot make the others look slow.
    pub(super) fn is_slow(&self, member: &Member) -> bool {
        (member.upload_time.zip(self.upload_time())).is_some_and(|(its, ours)| its > 2 * ours)
    }

    pub(super) fn has_any(&self, peer: Peer) -> bool {
        self.members.get(&peer).is_some_and(Member::has_offers)
    }

    pub(super) fn contains(&self, peer: Peer, cid: &Cid) -> bool {
        (self.members.get(&peer)).is_some_and(|it| it.offers.contains_key(cid))
    }

    pub(super) fn set_waiting(&mut self, peer: Peer, is_waiting: bool) {
        match is_waiting && self.members.contains_key(&peer) {
            true => self.waiting.insert(peer),
            false => self.waiting.remove(&peer),
        };
    }

    /// Returns the waiting members that may get an offer now. `most` limits the offers of each.
    pub(super) fn candidates(
        &self,
        now: Time,
        most: usize,
    ) -> impl Iterator<Item = (Peer, &Member)> {
        let is_alone = !self.is_crowded();
        let is_free = is_alone || self.open_bytes < self.slots.limit && now >= self.next_at;
        let waiting = self.waiting.iter().take_while(move |_| is_free);
        waiting
            .filter_map(|peer| Some((*peer, self.members.get(peer)?)))
            .filter(move |(_, it)| is_alone || it.overdue == 0 && it.offers.len() < most)
    }

    pub(super) fn add(&mut self, peer: Peer, block: Block, now: Time) {
        self.end(peer, &block.cid, None);
        self.count(block.cid);
        let Some(member) = self.members.get_mut(&peer) else {
            return;
        };
        self.made += 1;
        if self.open.is_empty() {
            self.last_delivered = now;
        }
        let offer = Offer {
            number: self.made,
            size: weight(block),
            at: now,
            is_sent: false,
            acknowledged: [self.acknowledged, member.acknowledged],
            sending: now.since(self.last_delivered),
        };
        member.latest = Some((offer.number, block.cid));
        self.next_at = self.next_at.max(now) + self.slots.spacing(offer.size);
        member.offers.insert(block.cid, offer);
        self.open.insert(offer.number, (peer, block.cid));
        self.open_bytes += offer.size;
    }

    /// Ends an offer that was declined, or `acknowledged` at this time.
    pub(super) fn end(&mut self, peer: Peer, cid: &Cid, acknowledged: Option<Time>) {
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
            self.acknowledged += offer.size;
            member.acknowledged += offer.size;
            self.last_delivered = self.last_delivered.max(offer.at);
            let sample = Sample {
                offered: offer.at,
                sending: offer.sending,
                size: offer.size,
                of_all: self.acknowledged - offer.acknowledged[0],
                of_receiver: member.acknowledged - offer.acknowledged[1],
            };
            self.slots.on_acknowledged(&sample, now);
        }
    }

    /// Returns when a slot becomes free without an acknowledgement, and a member that waits for it.
    pub(super) fn deadline(&self) -> Option<(Time, Peer)> {
        let at = match self.oldest() {
            Some((_, offer)) if self.open_bytes >= self.slots.limit => {
                offer.at + self.slots.timeout
            }
            _ => self.next_at,
        };
        Some((at, *self.waiting.first()?))
    }

    /// Frees the slots of offers that have timed out. Their members get no others meanwhile.
    pub(super) fn expire(&mut self, now: Time) {
        let before = self.open.len();
        while let Some((peer, offer)) = self.oldest()
            && offer.at + self.slots.timeout <= now
        {
            self.open.remove(&offer.number);
            self.open_bytes -= offer.size;
            self.members.entry(peer).or_default().overdue += 1;
        }
        if self.open.len() < before {
            self.slots.on_timeout();
        }
    }

    /// Forgets the overdue offers of a member that asks for more: it or we have lost a message.
    pub(super) fn forgive(&mut self, peer: Peer) {
        if let Some(member) = self.members.get_mut(&peer).filter(|it| it.overdue > 0) {
            (member.offers).retain(|_, offer| self.open.contains_key(&offer.number));
            member.overdue = 0;
        }
    }

    fn oldest(&self) -> Option<(Peer, Offer)> {
        let (_, (peer, cid)) = self.open.first_key_value()?;
        Some((*peer, *self.members.get(peer)?.offers.get(cid)?))
    }

    /// A block goes to the stream of a member, which may have asked for it without an offer.
    pub(super) fn on_sent(&mut self, peer: Peer, cid: Cid) {
        match (self.members.get_mut(&peer)).and_then(|it| it.offers.get_mut(&cid)) {
            Some(offer) => offer.is_sent = true,
            None => self.count(cid),
        }
    }

    /// Returns whether a large block is on its way to `peer`.
    pub(super) fn is_uploading(&self, peer: Peer) -> bool {
        let mut offers = self
            .members
            .get(&peer)
            .into_iter()
            .flat_map(|it| it.offers.values());
        offers.any(|offer| offer.is_sent && offer.size >= SLOT / 2)
    }

    fn count(&mut self, cid: Cid) {
        let uploads = self.uploads.entry(cid).or_default();
        *uploads += 1;
        if *uploads == 1 {
            self.counted.push_back(cid);
        }
        if self.counted.len() > COUNTED {
            self.counted.pop_front().map(|it| self.uploads.remove(&it));
        }
    }

    pub(super) fn uploads(&self, cid: &Cid) -> u32 {
        self.uploads.get(cid).copied().unwrap_or(0)
    }
}
