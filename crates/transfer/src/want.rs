//! [`Wants`]: the table of wanted blocks, shared by all fetches.
//!
//! A block that two fetches want is one want that serves both. A want goes through these phases;
//! every transition is a method here or in `client`:
//!
//! ```text
//!              not here                 asked of one source            arrived, may link to others
//!   LocalLookup ───────────▶ Wanted ─────────────────────────┬───────────────────▶ LinkLookup
//!      │ here                  ready ⇄ asked ⇄ stuck          │ arrived, a leaf         │ links known
//!      └───────────────────────────────────────────▶ settled ◀┴────────────────────────┘
//! ```
//!
//! A wanted block that is not outstanding at any source is *ready* if some source may be asked for
//! it, and *stuck* if all are known to lack it.

use std::collections::BTreeMap;

use peerglass_core::Peer;
use peerglass_store::Cid;
use smallvec::SmallVec;

pub(crate) type Peers = SmallVec<Peer, 4>;

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) enum Phase {
    /// The store lookup is pending.
    #[default]
    LocalLookup,
    /// The block is not in the store.
    Wanted,
    /// The block has arrived. Holds the number of lookups issued for its links.
    LinkLookup(u8),
}

#[derive(Clone, Debug, Default)]
pub(crate) struct Want {
    /// The sort key: the order of discovery in the DAG, or [`Want::rank`] for rarest-first.
    pub(crate) order: u64,
    /// Whether this is a leaf of a rarest-first fetch. Members offer such blocks.
    pub(crate) is_swarm_leaf: bool,
    /// The fetches that want it.
    pub(crate) fetches: SmallVec<u32, 1>,
    pub(crate) phase: Phase,
    /// The source at which a want-block is outstanding.
    pub(crate) asked: Option<Peer>,
    /// Peers that may have sent the block before a cancel reached them. This includes recipients of
    /// a want-have, which a small block also answers.
    pub(crate) asked_before: Peers,
    /// Peers whose copy of our wantlist holds this want.
    pub(crate) sent_to: Peers,
    /// Peers that lacked the block or failed since the last retry.
    pub(crate) tried: Peers,
    /// Peers that timed out. The want or the response may have been lost, so they are asked again
    /// when no other source is left.
    pub(crate) late: Peers,
    /// Peers that sent HAVE.
    pub(crate) haves: Peers,
    /// The number of moves to a faster source.
    pub(crate) moves: u8,
}

impl Want {
    /// Returns whether the block is accepted from `peer`. A driver need not store it otherwise.
    pub(crate) fn accepts(&self, peer: Peer) -> bool {
        self.phase == Phase::Wanted
            && (self.sent_to.contains(&peer) || self.asked_before.contains(&peer))
    }

    pub(crate) fn is_new_to(&self, peer: Peer) -> bool {
        !self.sent_to.contains(&peer) && !self.tried.contains(&peer)
    }

    /// Returns the rarest-first sort key: the number of HAVEs in the top byte, then the DAG order.
    fn rank(&self) -> u64 {
        (self.haves.len().min(255) as u64) << 56 | self.order & ((1 << 56) - 1)
    }
}

/// Adds `peer` to a small set.
pub(crate) fn add(peers: &mut Peers, peer: Peer) {
    if !peers.contains(&peer) {
        peers.push(peer);
    }
}

#[derive(Clone, Debug, Default)]
pub(crate) struct Wants {
    table: BTreeMap<Cid, Want>,
    /// One queue for each fetch. A shared want is in that of its first fetch.
    ready: BTreeMap<(u32, u64), Cid>,
    /// The wants for which no source can be asked, by `Want::order`.
    stuck: BTreeMap<u64, Cid>,
    /// The `Want::order` of the next new want.
    next: u64,
    /// The wants that became ready since [`Wants::take_newly_ready`].
    newly_ready: Vec<Cid>,
}

impl Wants {
    pub(crate) fn get(&self, cid: &Cid) -> Option<&Want> {
        self.table.get(cid)
    }

    pub(crate) fn get_mut(&mut self, cid: &Cid) -> Option<&mut Want> {
        self.table.get_mut(cid)
    }

    pub(crate) fn iter(&self) -> impl Iterator<Item = (&Cid, &Want)> {
        self.table.iter()
    }

    pub(crate) fn iter_mut(&mut self) -> impl Iterator<Item = &mut Want> {
        self.table.values_mut()
    }

    pub(crate) fn len(&self) -> usize {
        self.table.len()
    }

    /// Adds `fetch` to a want, which may be new. Returns its phase, unless `fetch` had it already.
    pub(crate) fn join(&mut self, cid: &Cid, fetch: u32, is_swarm_leaf: bool) -> Option<Phase> {
        let want = self.table.entry(*cid).or_default();
        if want.fetches.contains(&fetch) {
            return None;
        } else if want.fetches.is_empty() {
            (want.order, want.is_swarm_leaf) = (self.next, is_swarm_leaf);
            self.next += 1;
        }
        want.fetches.push(fetch);
        let phase = want.phase;
        // The sources of this fetch may have the block.
        if self.stuck.contains_key(&want.order) {
            self.make_ready(cid);
        }
        Some(phase)
    }

    pub(crate) fn remove(&mut self, cid: &Cid) -> Option<Want> {
        self.dequeue(cid);
        self.table.remove(cid)
    }

    /// Removes a want from the ready and stuck queues.
    pub(crate) fn dequeue(&mut self, cid: &Cid) -> Option<&mut Want> {
        let want = self.table.get_mut(cid)?;
        self.ready.remove(&(want.fetches[0], want.order));
        self.stuck.remove(&want.order);
        Some(want)
    }

    /// Marks a want as no longer outstanding, and queues it for assignment.
    pub(crate) fn make_ready(&mut self, cid: &Cid) {
        if let Some(want) = self.dequeue(cid) {
            want.asked = None;
            if want.is_swarm_leaf {
                want.order = want.rank();
            }
            let key = (want.fetches[0], want.order);
            self.ready.insert(key, *cid);
            self.newly_ready.push(*cid);
        }
    }

    pub(crate) fn take_newly_ready(&mut self) -> Vec<Cid> {
        core::mem::take(&mut self.newly_ready)
    }

    /// Removes `fetch` from a want if other fetches share it, and returns whether they do.
    pub(crate) fn leave(&mut self, cid: &Cid, fetch: u32) -> bool {
        let Some(want) = (self.table.get_mut(cid)).filter(|it| it.fetches[..] != [fetch]) else {
            return false;
        };
        want.fetches.retain(|it| *it != fetch);
        if self.ready.remove(&(fetch, want.order)).is_some() {
            self.make_ready(cid);
        }
        true
    }

    /// Moves a ready want to the stuck queue, because no source can be asked for it.
    pub(crate) fn make_stuck(&mut self, cid: &Cid) {
        if let Some(&mut Want { order, .. }) = self.dequeue(cid) {
            self.stuck.insert(order, *cid);
        }
    }

    /// Returns the number of wants in the ready queues.
    pub(crate) fn ready(&self) -> usize {
        self.ready.len()
    }

    /// Returns the first ready want in the queue of `fetch`, at or after `order`.
    pub(crate) fn ready_from(&self, fetch: u32, order: u64) -> Option<(Cid, &Want)> {
        let mut queue = self.ready.range((fetch, order)..=(fetch, u64::MAX));
        queue.next().map(|(_, cid)| (*cid, &self.table[cid]))
    }

    /// Returns the ready wants and then the stuck ones, each in order.
    pub(crate) fn waiting(&self) -> impl Iterator<Item = &Cid> {
        self.ready.values().chain(self.stuck.values())
    }

    /// Like `waiting`, but returns the ready queue of `fetch` first, and at most `others` wants
    /// from the other fetches' queues. Those are included because `fetch` may share them.
    pub(crate) fn waiting_for(&self, fetch: u32, others: usize) -> impl Iterator<Item = &Cid> {
        let own = self.ready.range((fetch, 0)..=(fetch, u64::MAX));
        let before = self.ready.range(..(fetch, 0));
        let after = self.ready.range((fetch + 1, 0)..);
        let ready = own.chain(before.chain(after).take(others));
        ready.map(|(_, cid)| cid).chain(self.stuck.values())
    }

    /// Returns the stuck wants of `fetch`.
    pub(crate) fn stuck_of(&self, fetch: u32) -> Vec<Cid> {
        let is_of_fetch = |cid: &&Cid| self.table[cid].fetches.contains(&fetch);
        self.stuck.values().filter(is_of_fetch).copied().collect()
    }

    /// Returns the wants of `fetch`, in any phase.
    pub(crate) fn of(&self, fetch: u32) -> Vec<Cid> {
        let wants = self.iter().filter(|(_, it)| it.fetches.contains(&fetch));
        wants.map(|(cid, _)| *cid).collect()
    }
}
