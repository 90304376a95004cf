//! Which peers a confined fetch may ask for blocks ([`peerglass_stack::Privacy`]).
//!
//! A want discloses a CID. So besides the sources that the user named, a confined fetch asks only
//! peers that have shown that they know its root or the share that it belongs to, in one of two
//! ways:
//!
//! - by a [proof](crate::streams::proof), which is requested from connected peers and providers
//!   when a fetch begins, when a peer connects, and after each search for providers;
//! - by sending this node a want for that CID, which is all that other IPFS programs can do.

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::sync::Arc;

use libp2p::PeerId;
use peerglass_core::{Describe, Fields, Peer};
use peerglass_stack::{Privacy, Tag};
use peerglass_store::Cid;
use peerglass_trace::Cause;
use peerglass_transfer::Want;

use super::Driver;
use super::requests::Wanted;
use crate::proof::Ends;
use crate::streams::proof;
use crate::swarm::Substream;

/// The maximum number of peers remembered for having wanted one announced root.
const WANTERS: usize = 64;

/// The running fetches, and the evidence of which peers know their CIDs.
#[derive(Debug, Default)]
pub(crate) struct Proofs {
    fetches: BTreeMap<Tag, Fetch>,
    /// For each peer, the CIDs to request proofs of. The first request is in flight.
    requests: BTreeMap<Peer, VecDeque<Cid>>,
    /// For each announced root, the latest peers that wanted it. A repair can ask them later.
    wanters: BTreeMap<Cid, VecDeque<PeerId>>,
}

/// A running fetch.
#[derive(Debug)]
pub(super) struct Fetch {
    /// A peer that knows one of these CIDs can derive all that the fetch wants.
    roots: Vec<Cid>,
    /// The peers that it may ask, or `None` if it is not confined.
    admitted: Option<BTreeSet<PeerId>>,
}

impl Fetch {
    /// Describes the fetch of one block. Only the share counts: a listing fetches thousands of
    /// blocks, and peers can prove nothing but roots.
    pub(super) fn of_block(wanted: &Wanted, privacy: Privacy) -> Self {
        let named = || wanted.sources.iter().map(|source| source.id).collect();
        Self {
            roots: vec![wanted.share.unwrap_or(wanted.cid)],
            admitted: privacy.is_confined().then(named),
        }
    }

    /// Describes the fetch of a file or directory, which a peer may have as a share of its own.
    pub(super) fn of_dag(wanted: &Wanted, privacy: Privacy) -> Self {
        let mut fetch = Self::of_block(wanted, privacy);
        fetch.roots.push(wanted.cid);
        fetch.roots.dedup();
        fetch
    }

    fn excludes(&self, id: &PeerId) -> bool {
        self.admitted.as_ref().is_some_and(|all| !all.contains(id))
    }
}

impl Proofs {
    pub(super) fn begin(&mut self, tag: Tag, fetch: Fetch) {
        self.fetches.insert(tag, fetch);
    }

    /// Forgets the fetches that have ended.
    pub(super) fn retain(&mut self, is_running: impl Fn(Tag) -> bool) {
        self.fetches.retain(|tag, _| is_running(*tag));
    }

    pub(super) fn is_fetch(&self, tag: Tag) -> bool {
        self.fetches.contains_key(&tag)
    }

    /// Starts to remember which peers want `root`.
    pub(super) fn announced(&mut self, root: Cid) {
        self.wanters.entry(root).or_default();
    }

    pub(super) fn withdrawn(&mut self, root: &Cid) {
        self.wanters.remove(root);
    }

    /// Visits the peers with a request in flight.
    pub(super) fn visit(&self, visit: &mut dyn FnMut(Peer)) {
        self.requests.keys().copied().for_each(visit);
    }

    /// Returns the CIDs by which the peer could be admitted to a further fetch.
    fn unproved(&self, id: &PeerId) -> BTreeSet<Cid> {
        let fetches = self.fetches.values().filter(|fetch| fetch.excludes(id));
        fetches.flat_map(|fetch| &fetch.roots).copied().collect()
    }

    fn has_wanted(&self, id: &PeerId, root: &Cid) -> bool {
        self.wanters.get(root).is_some_and(|ids| ids.contains(id))
    }
}

impl Driver {
    /// Finds out whether `peer` knows the CIDs of the confined fetches that exclude it.
    pub(super) fn request_proofs(&mut self, peer: Peer) {
        let Some(id) = self.book.id_of(peer).filter(|_| peer != self.book.me()) else {
            return;
        };
        for cid in self.proofs.unproved(&id) {
            if self.proofs.has_wanted(&id, &cid) {
                self.on_proved(id, cid);
                continue;
            }
            let queue = self.proofs.requests.entry(peer).or_default();
            if !queue.contains(&cid) {
                queue.push_back(cid);
                if queue.len() == 1 {
                    self.send_proof_request(peer, id, cid);
                }
            }
        }
    }

    /// Requests proofs from the providers that a confined fetch has found. When the search is
    /// `done`, connected peers are asked again: they may have obtained the content meanwhile.
    pub(super) fn on_candidates(&mut self, providers: &[Peer], done: bool) {
        let neighbours = if done { self.neighbours() } else { Vec::new() };
        for peer in providers.iter().chain(&neighbours) {
            self.request_proofs(*peer);
        }
    }

    fn send_proof_request(&mut self, peer: Peer, id: PeerId, cid: Cid) {
        let request = proof::request(self.link(peer), self.ends(id), cid);
        self.tasks.spawn(request);
    }

    /// Sends the next request that is still needed. A provider that is `unreachable` is looked up
    /// in the DHT, because provider records keep addresses only briefly.
    pub(super) fn on_proof_ended(&mut self, peer: Peer, unreachable: bool) {
        let mut queue = self.proofs.requests.remove(&peer).unwrap_or_default();
        let Some(id) = self.book.id_of(peer) else {
            return;
        };
        if unreachable {
            return self.search_for(peer, Cause::NONE);
        }
        queue.pop_front();
        let needed = self.proofs.unproved(&id);
        queue.retain(|cid| needed.contains(cid));
        if let Some(&cid) = queue.front() {
            self.proofs.requests.insert(peer, queue);
            self.send_proof_request(peer, id, cid);
        }
    }

    /// Answers a request for a proof. Fetches count, so that receivers help each other.
    pub(super) fn serve_proof(&mut self, peer: Peer, id: PeerId, stream: Substream) {
        let fetches = self.proofs.fetches.values();
        let fetching = fetches.flat_map(|fetch| &fetch.roots).copied().collect();
        let (link, ends, disk) = (self.link(peer), self.ends(id), Arc::clone(&self.disk));
        self.tasks
            .spawn(proof::serve(stream, link, ends, fetching, disk));
    }

    /// Takes wants from `peer` as evidence that it knows their CIDs.
    pub(super) fn note_wants(&mut self, peer: Peer, wants: &[Want]) {
        let Some(id) = self.book.id_of(peer).filter(|_| !wants.is_empty()) else {
            return;
        };
        let unproved = self.proofs.unproved(&id);
        for Want { cid, .. } in wants {
            if let Some(ids) = self.proofs.wanters.get_mut(cid)
                && !ids.contains(&id)
            {
                ids.truncate(WANTERS - 1);
                ids.push_front(id);
            }
            if unproved.contains(cid) {
                self.on_proved(id, *cid);
            }
        }
    }

    /// Admits a peer that knows `cid` to the confined fetches of that content.
    pub(super) fn on_proved(&mut self, id: PeerId, cid: Cid) {
        let Some(peer) = self.book.find(&id) else {
            return;
        };
        let limit = self.config.transfer.sources;
        let mut tags = Vec::new();
        for (tag, fetch) in &mut self.proofs.fetches {
            if let Some(admitted) = &mut fetch.admitted
                && fetch.roots.contains(&cid)
                && admitted.len() < limit
                && admitted.insert(id)
            {
                tags.push(*tag);
            }
        }
        for tag in tags {
            let admitted = Admitted { tag, peer };
            let cause = self.log.event(self.clock.now(), Cause::NONE, &admitted);
            if self.surveys.contains_key(&tag) {
                self.survey_peer(tag, peer);
                continue;
            }
            self.feed(cause, |stack, cx| stack.admit(tag, peer, cx));
            self.bypass_unconnected(tag, cause);
        }
    }

    /// Takes a fetch's wants back from its sources that are not connected, for an admitted peer.
    ///
    /// A named source is preferred to an admitted peer, so each level of the DAG would wait for a
    /// timeout if the ticket's peer has ended. A source that connects later is asked again
    /// ([`Driver::neighbour`]).
    fn bypass_unconnected(&mut self, tag: Tag, cause: Cause) {
        let admitted = self.proofs.fetches.get(&tag);
        let ids = admitted.into_iter().flat_map(|fetch| &fetch.admitted);
        let mut peers: Vec<_> = ids.flatten().filter_map(|id| self.book.find(id)).collect();
        peers.retain(|peer| !self.connections.is_connected(*peer));
        for peer in peers {
            self.feed(cause, |stack, cx| stack.on_source_lost(peer, cx));
        }
    }

    fn ends(&self, remote: PeerId) -> Ends {
        let local = *self.swarm.local_peer_id();
        Ends { local, remote }
    }
}

/// The record of an admission.
struct Admitted {
    tag: Tag,
    peer: Peer,
}

impl Describe for Admitted {
    fn name(&self) -> &'static str {
        "admitted"
    }

    fn fields(&self, fields: &mut Fields) {
        fields.add("tag", self.tag);
        fields.add("peer", self.peer);
    }
}
