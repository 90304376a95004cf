//! Decides which peers a confined fetch may ask for blocks ([`peerglass_stack::Privacy`]).
//!
//! A *confined* fetch hides its CIDs from peers that do not know them, but a want discloses a CID.
//! So besides the sources that the user named, a confined fetch asks only peers that have shown
//! that they know its root or the share that it belongs to, in one of two ways:
//!
//! - by a [proof], which is requested from connected peers and providers
//!   when a fetch begins, when a peer connects, and after each search for providers;
//! - by sending this node a want for that CID, which is all that other IPFS programs can do.

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::sync::Arc;

use libp2p::PeerId;
use peerglass_core::{Describe, Fields, Peer};
use peerglass_stack::{Privacy, Tag};
use peerglass_store::Cid;

use super::env::Env;
use super::requests::Wanted;
use crate::disk::Disk;
use crate::proof::PeerPair;
use crate::streams::{members, proof};
use crate::swarm::Substream;

/// The maximum number of peers remembered for having wanted one announced root.
const MAX_REQUESTERS: usize = 64;

/// The running fetches, and the evidence of which peers know their CIDs.
#[derive(Debug, Default)]
pub(crate) struct Proofs {
    fetches: BTreeMap<Tag, Fetch>,
    /// For each peer, the CIDs to request proofs of. The first request is in flight.
    requests: BTreeMap<Peer, VecDeque<Cid>>,
    /// For each announced root, the latest peers that wanted it. A later fetch that repairs the
    /// share can ask them.
    requesters: BTreeMap<Cid, VecDeque<PeerId>>,
}

/// A running fetch.
#[derive(Debug)]
pub(super) struct Fetch {
    /// A peer that knows one of these CIDs can derive all that the fetch wants.
    roots: Vec<Cid>,
    /// The peers that the fetch may ask, or `None` if it is not confined.
    admitted: Option<BTreeSet<PeerId>>,
}

impl Fetch {
    /// Describes the fetch of one block. Only the share's root admits a peer: listing a directory
    /// fetches thousands of blocks, and peers give proofs only for roots.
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
        self.requesters.entry(root).or_default();
    }

    /// Forgets which peers have requested the share `root`.
    pub(super) fn withdrawn(&mut self, root: &Cid) {
        self.requesters.remove(root);
    }

    /// Visits the peers with a request in flight.
    pub(super) fn visit(&self, visit: &mut dyn FnMut(Peer)) {
        self.requests.keys().copied().for_each(visit);
    }

    /// Returns the CIDs by which the peer could be admitted to a further fetch.
    pub(super) fn unproved(&self, id: &PeerId) -> BTreeSet<Cid> {
        let fetches = self.fetches.values().filter(|fetch| fetch.excludes(id));
        fetches.flat_map(|fetch| &fetch.roots).copied().collect()
    }

    pub(super) fn has_wanted(&self, id: &PeerId, root: &Cid) -> bool {
        self.requesters
            .get(root)
            .is_some_and(|ids| ids.contains(id))
    }

    /// Remembers that a peer has wanted `cid`, if that is an announced root.
    pub(super) fn note_want(&mut self, id: PeerId, cid: &Cid) {
        if let Some(ids) = self.requesters.get_mut(cid)
            && !ids.contains(&id)
        {
            ids.truncate(MAX_REQUESTERS - 1);
            ids.push_front(id);
        }
    }

    /// Requests a proof of `cid`, after the requests that are queued for `peer`.
    pub(super) fn request(&mut self, env: &mut Env, peer: Peer, id: PeerId, cid: Cid) {
        let queue = self.requests.entry(peer).or_default();
        if !queue.contains(&cid) {
            queue.push_back(cid);
            if queue.len() == 1 {
                send_request(env, peer, id, cid);
            }
        }
    }

    /// Ends the request in flight and, unless `peer` is `unreachable`, sends the next that is still
    /// needed.
    pub(super) fn ended(&mut self, env: &mut Env, peer: Peer, unreachable: bool) {
        let mut queue = self.requests.remove(&peer).unwrap_or_default();
        let Some(id) = env.book.id_of(peer).filter(|_| !unreachable) else {
            return;
        };
        queue.pop_front();
        let needed = self.unproved(&id);
        queue.retain(|cid| needed.contains(cid));
        if let Some(&cid) = queue.front() {
            self.requests.insert(peer, queue);
            send_request(env, peer, id, cid);
        }
    }

    /// Answers a request for a proof, or for members. Running fetches count as known content, so
    /// that receivers help each other.
    pub(super) fn serve(
        &self,
        env: &mut Env,
        disk: Arc<Disk>,
        peer: Peer,
        id: PeerId,
        stream: Substream,
    ) {
        let fetches = self.fetches.values();
        let fetching = fetches.flat_map(|fetch| &fetch.roots).copied().collect();
        let link = env.link(peer);
        let peer_pair = peer_pair(env, id);
        match *stream.protocol() == members::PROTOCOL {
            true => env
                .tasks
                .spawn(members::serve(stream, link, peer_pair, fetching, disk)),
            false => env
                .tasks
                .spawn(proof::serve(stream, link, peer_pair, fetching, disk)),
        };
    }

    /// Admits a peer that knows `cid` to the confined fetches of that content that have fewer than
    /// `limit` sources. Returns those fetches.
    pub(super) fn admit(&mut self, id: PeerId, cid: Cid, limit: usize) -> Vec<Tag> {
        let mut tags = Vec::new();
        for (tag, fetch) in &mut self.fetches {
            if let Some(admitted) = &mut fetch.admitted
                && fetch.roots.contains(&cid)
                && admitted.len() < limit
                && admitted.insert(id)
            {
                tags.push(*tag);
            }
        }
        tags
    }

    /// Returns the peers that a confined fetch may ask.
    pub(super) fn admitted(&self, tag: Tag) -> impl Iterator<Item = &PeerId> {
        let fetch = self.fetches.get(&tag).into_iter();
        fetch.flat_map(|fetch| &fetch.admitted).flatten()
    }
}

fn send_request(env: &mut Env, peer: Peer, id: PeerId, cid: Cid) {
    let request = proof::request(env.link(peer), peer_pair(env, id), cid);
    env.tasks.spawn(request);
}

/// Returns the two peer IDs to which a proof is bound.
pub(super) fn peer_pair(env: &Env, remote: PeerId) -> PeerPair {
    let local = env.id;
    PeerPair { local, remote }
}

/// The record of an admission.
pub(super) struct Admitted {
    pub(super) tag: Tag,
    pub(super) peer: Peer,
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
