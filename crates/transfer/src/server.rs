//! The serving side: answers the wants of other peers (*clients*).
//!
//! Each wanted block is looked up in the store, once for all clients that want it. A want-block is
//! answered with the block. A want-have is answered with HAVE, or with the block if that is barely
//! larger. A missing block gets a DONT_HAVE if the client requested one, and no response otherwise.
//! In both cases the want stays on the wantlist, and is served once the block is fetched or stored
//! by other means.
//!
//! ```text
//!   WANT ─▶ wantlist ─▶ backlog ─▶ Lookup ─▶ Local ─┬─ here ────▶ queue by priority ─▶ BLOCK / HAVE
//!              ▲                                     └─ not here ─▶ DONT_HAVE, stays on the list
//!              └── CANCEL, full list, client gone
//! ```
//!
//! The members of a swarm wait for an offer instead: see [`swarm`]. The uplink is *contended* if
//! there are at least two members. A *slot* (`SLOT`) is the amount offered to one member at once,
//! and a peer's *upload time* is how long it takes to upload that much.
//!
//! `Config` limits the wants per client, the total wants, the clients and the pending lookups. A
//! want that exceeds a limit is refused as if the block were missing.

mod offers;
mod swarm;
mod uplink;

use core::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet, VecDeque};

use peerglass_core::internal::Alarm;
use peerglass_core::{Cx, Peer, Time};
use peerglass_store::Cid;
use smallvec::SmallVec;

use self::offers::Offers;
use crate::ledger::Ledger;
use crate::lookups::Lookups;
use crate::outbox::Outbox;
use crate::rate::transfer_time;
use crate::wantlist::{Entry, Status, Wantlist};
use crate::{Block, Config, Presence, RAW, Transfer, Want, WantKind};

#[derive(Clone, Debug, Default)]
pub(crate) struct Server {
    clients: BTreeMap<Peer, Wantlist>,
    /// The reverse index of all wantlists: the clients that want each block.
    wanted: BTreeMap<Cid, Wanted>,
    /// The wanted blocks whose store lookups have not started.
    backlog: VecDeque<Cid>,
    /// The number of wants in all wantlists.
    entries: usize,
    /// Clients with a new block in their queue, or whose stream has become writable.
    sendable: BTreeSet<Peer>,
    offers: Offers,
    /// Clients outside a swarm that recently requested a leaf, with the expiry of each entry. Their
    /// wantlists are empty between two windows, and so do not show that these clients are still
    /// downloading.
    readers: BTreeMap<Peer, Time>,
    /// Blocks announced to a sole member, which it has neither requested nor cancelled. These HAVEs
    /// are not tracked as offers, and their wants were removed from the wantlist, so nothing else
    /// shows that the member is still downloading.
    announced: BTreeSet<(Cid, Peer)>,
    /// The driver's upload limit, in bytes per second.
    limit: Option<u64>,
    /// The timer for the next offer.
    alarm: Alarm,
}

#[derive(Clone, Debug, Default)]
struct Wanted {
    /// The clients that want the block.
    by: SmallVec<Peer, 2>,
    /// The clients in `by` that have not yet been answered with the latest lookup result. In a
    /// swarm, hundreds may wait for one block.
    unanswered: SmallVec<Peer, 2>,
    /// Whether the latest lookup found the block.
    is_stored: bool,
    in_backlog: bool,
}

impl Server {
    /// Applies a client's wantlist update. The last entry for a block wins, and higher priorities
    /// are looked up first.
    pub(crate) fn on_wants(
        &mut self,
        from: Peer,
        full: bool,
        wants: &[Want],
        out: &mut Outbox,
        cx: &Cx<'_, Transfer>,
    ) {
        let config = cx.config();
        if full {
            self.clear(from);
        }
        let last = BTreeMap::from_iter(wants.iter().enumerate().map(|it| (it.1.cid, it)));
        let mut order = Vec::from_iter(last.into_values());
        order.sort_unstable_by_key(|(index, want)| (!want.cancel, Reverse(want.priority), *index));
        for (_, want) in order {
            self.announced.remove(&(want.cid, from));
            self.offers.on_want(from, want, cx.now());
            if want.cancel {
                self.cancel(from, &want.cid);
            } else if self.put(from, want, config) {
                if want.is_of_member() {
                    let tie_breaker = cx.acquaintances().key_high(from);
                    self.offers.join(from, cx.now(), tie_breaker);
                }
            } else if want.send_dont_have {
                // A member must not conclude that the block is missing.
                let is_busy = want.is_of_member() && self.offers.is_contended();
                let cid = want.cid;
                let have = false;
                out.presence(from, Presence { cid, have }, is_busy, config);
            }
        }
        let is_read = |it: &Want| !it.cancel && it.kind == WantKind::Block && it.cid.codec() == RAW;
        if wants.iter().any(|it| is_read(it) && !it.is_of_member()) {
            if self.readers.remove(&from).is_none() {
                self.readers.retain(|_, until| *until > cx.now());
            }
            if self.readers.len() < config.clients {
                self.readers.insert(from, cx.now() + config.patience);
            }
        }
        self.update_client(from);
    }

    /// Returns the peers that download from us: members that want a block, were sent a HAVE for one
    /// or are receiving one, and other clients that recently requested one.
    pub(crate) fn takers(&self, now: Time) -> impl Iterator<Item = Peer> {
        let readers = self.readers.iter().filter(move |(_, until)| **until > now);
        let readers = readers.map(|(peer, _)| *peer);
        let sent_to = self.announced.iter().map(|(_, peer)| *peer);
        BTreeSet::from_iter(self.offers.members().chain(readers).chain(sent_to)).into_iter()
    }

    /// Adds a want to its client's wantlist and to the lookup backlog. Returns whether it fit.
    fn put(&mut self, from: Peer, want: &Want, config: &Config) -> bool {
        if self.clients.len() >= config.clients && !self.clients.contains_key(&from) {
            return false;
        }
        let list = self.clients.entry(from).or_default();
        if list.is_sending(&want.cid) {
            return true;
        }
        let known = list.get(&want.cid).is_some();
        if !known && self.entries >= config.wantlists || !list.put(want, config.wantlist) {
            return false;
        }
        let wanted = self.wanted.entry(want.cid).or_default();
        if !known {
            self.entries += 1;
            wanted.by.push(from);
        }
        if !wanted.unanswered.contains(&from) {
            wanted.unanswered.push(from);
        }
        if !core::mem::replace(&mut wanted.in_backlog, true) {
            self.backlog.push_back(want.cid);
        }
        true
    }

    fn cancel(&mut self, from: Peer, cid: &Cid) {
        if let Some(list) = self.clients.get_mut(&from) {
            list.cancel(cid);
        }
        self.remove_entry(from, cid);
    }

    fn remove_entry(&mut self, from: Peer, cid: &Cid) {
        if let Some(list) = self.clients.get_mut(&from)
            && list.take(cid).is_some()
        {
            self.unlink(from, cid);
        }
    }

    fn clear(&mut self, from: Peer) {
        self.offers.leave(from);
        self.announced.retain(|(_, peer)| *peer != from);
        let list = self.clients.get_mut(&from);
        for cid in list.map(Wantlist::clear).unwrap_or_default() {
            self.unlink(from, &cid);
        }
    }

    /// Removes a want of `from` from the reverse index.
    fn unlink(&mut self, from: Peer, cid: &Cid) {
        self.entries -= 1;
        // A CID keeps its entry while it is in the backlog, so that repeated wants and cancels
        // queue it only once.
        if let Some(wanted) = self.wanted.get_mut(cid) {
            wanted.by.retain(|peer| *peer != from);
            wanted.unanswered.retain(|peer| *peer != from);
            if wanted.by.is_empty() && !wanted.in_backlog {
                self.wanted.remove(cid);
            }
        }
    }

    /// Updates whether a client waits for an offer, and removes the client if it is idle.
    fn update_client(&mut self, peer: Peer) {
        let Some(list) = self.clients.get(&peer) else {
            return;
        };
        self.offers.set_waiting(peer, list.is_offerable());
        if list.is_idle() && !self.offers.has_any(peer) {
            self.offers.leave(peer);
            self.clients.remove(&peer);
        }
    }

    /// Queues a new lookup for every wanted block, because the store has grown.
    pub(crate) fn look_again(&mut self) {
        for (cid, wanted) in &mut self.wanted {
            if !core::mem::replace(&mut wanted.in_backlog, true) {
                self.backlog.push_back(*cid);
            }
        }
    }

    /// Starts lookups from the backlog, up to the limit on pending lookups.
    pub(crate) fn look_up(&mut self, lookups: &mut Lookups, cx: &mut Cx<'_, Transfer>) {
        while lookups.len() < cx.config().serve_lookups
            && let Some(cid) = self.backlog.pop_front()
        {
            let Some(wanted) = self.wanted.get_mut(&cid) else {
                continue;
            };
            wanted.in_backlog = false;
            if wanted.by.is_empty() {
                self.wanted.remove(&cid);
            } else {
                lookups.request(cid, cx);
            }
        }
    }

    /// Handles a lookup result. `size` is `None` if the block is missing.
    pub(crate) fn on_local(
        &mut self,
        cid: &Cid,
        size: Option<u32>,
        config: &Config,
        out: &mut Outbox,
    ) {
        let Some(wanted) = self.wanted.get_mut(cid) else {
            return;
        };
        let mut peers = core::mem::take(&mut wanted.unanswered);
        if !core::mem::replace(&mut wanted.is_stored, size.is_some()) && size.is_some() {
            peers.clone_from(&wanted.by);
        }
        for peer in peers {
            match size {
                Some(size) => self.serve(peer, Block { cid: *cid, size }, config, out),
                None => self.refuse(peer, cid, config, out),
            }
            self.update_client(peer);
        }
    }

    fn serve(&mut self, peer: Peer, block: Block, config: &Config, out: &mut Outbox) {
        let cid = block.cid;
        let Some(list) = self.clients.get_mut(&peer) else {
            return;
        };
        let Some(Entry { want, .. }) = list.get(&cid) else {
            return;
        };
        match want.kind {
            WantKind::Have if want.is_of_member() => {
                return list.set(want, Status::Stored(block.size));
            }
            WantKind::Have if block.size > config.small_block => {
                out.presence(peer, Presence { cid, have: true }, false, config);
            }
            _ => {
                list.push(block, want);
                self.sendable.insert(peer);
            }
        }
        self.remove_entry(peer, &cid);
    }

    /// Sends DONT_HAVE once per want that requests it. The want stays on the wantlist.
    fn refuse(&mut self, peer: Peer, &cid: &Cid, config: &Config, out: &mut Outbox) {
        let Some(list) = self.clients.get_mut(&peer) else {
            return;
        };
        // A received block may overtake the result of an earlier lookup.
        let Some(entry) = list.get(&cid).filter(|it| it.status == Status::Unknown) else {
            return;
        };
        list.set(entry.want, Status::Missing);
        if entry.want.send_dont_have {
            out.presence(peer, Presence { cid, have: false }, false, config);
        }
    }

    /// Sends queued blocks, up to the limit on outstanding bytes.
    pub(crate) fn send(
        &mut self,
        ledger: &mut Ledger,
        out: &mut Outbox,
        cx: &mut Cx<'_, Transfer>,
    ) {
        let now = cx.now();
        let config = cx.config();
        let mut peers = Vec::from_iter(core::mem::take(&mut self.sendable));
        cx.rng().shuffle(&mut peers);
        for peer in peers {
            if self.offers.is_contended() {
                self.defer_queued(peer, config, out);
            }
            let Some(list) = self.clients.get_mut(&peer) else {
                continue;
            };
            while let Some((block, want)) = list.pop(config.outstanding_bytes) {
                if want.is_of_member() {
                    self.offers.on_sent(peer, block.cid, now);
                    if let Some(rate) = self.limit {
                        let start = self.offers.paused_until.max(now - config.queue_time);
                        self.offers.paused_until = start + transfer_time(block.size.into(), rate);
                    }
                }
                ledger.sent(peer, block.size, now, config.ledger);
                out.block(peer, block, config);
            }
            out.pending(peer, list.queued_bytes());
            self.update_client(peer);
        }
    }

    /// Records that the stream to `peer` accepted `bytes`. With `at`, also samples its throughput.
    pub(crate) fn on_written(&mut self, peer: Peer, bytes: u64, at: Option<Time>) {
        if let Some(list) = self.clients.get_mut(&peer) {
            at.inspect(|at| list.measure(bytes, *at));
            list.written(bytes);
            self.sendable.insert(peer);
        }
    }

    /// Sets the upload limit, in bytes per second.
    pub(crate) fn set_limit(&mut self, rate: Option<u64>) {
        if core::mem::replace(&mut self.limit, rate) != rate {
            self.offers.paused_until = Time::ZERO;
        }
    }

    /// Drops a client's state. The client sends its full wantlist when it reconnects.
    pub(crate) fn on_unreachable(&mut self, peer: Peer) {
        self.clear(peer);
        self.clients.remove(&peer);
    }

    /// Returns the number of wants stored for all clients.
    pub(crate) fn wants(&self) -> usize {
        self.entries
    }

    pub(crate) fn want_of(&self, peer: Peer, cid: &Cid) -> Option<Want> {
        Some(self.clients.get(&peer)?.get(cid)?.want)
    }

    pub(crate) fn wantlist_len(&self, peer: Peer) -> usize {
        self.clients.get(&peer).map_or(0, Wantlist::len)
    }

    pub(crate) fn peers(&self, visit: &mut dyn FnMut(Peer)) {
        self.clients.keys().copied().for_each(visit);
    }
}
