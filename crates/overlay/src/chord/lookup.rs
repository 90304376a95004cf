//! The state of an iterative lookup for the peers responsible for a key (its *owners*).
//!
//! A lookup sends nothing itself: the caller feeds it responses and asks for the next peer.

use peerglass_core::{Key, Peer, PeerKeys};

use super::table::{MAX_NEARER, Way};
use super::wire::MAX_LIST_LEN;
use crate::position::Position;

/// The reason for a lookup.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Purpose {
    /// Find this peer's successor.
    Successor,
    /// Find this peer's successor on the ring of a peer that was silent.
    Rejoin,
    /// Update the finger with this index.
    Finger(u32),
    /// Store a provider record for this peer at the key's owners.
    Announce,
    /// Find a provider, for the search with this id.
    Find(u32),
}

/// A pending lookup.
#[derive(Clone, Debug)]
pub(super) struct Lookup {
    pub(super) key: Key,
    pub(super) purpose: Purpose,
    /// The number of queries sent.
    pub(super) asked: u32,
    /// The peer whose response is outstanding.
    pub(super) waiting: Option<Candidate>,
    /// Candidates for the next hop towards the key.
    nearer: Vec<Candidate>,
    /// The maximum length of `nearer`.
    capacity: usize,
    /// The key's owners in reverse ring order, once known.
    pub(super) owners: Option<Vec<Candidate>>,
    /// Fallback owners, as reported by the closest predecessor of the key so far, with that peer's
    /// distance to the key.
    after: Option<(u64, Vec<Candidate>)>,
}

/// A peer to query.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Candidate {
    pub(super) peer: Peer,
    /// The number of hops from the initiator.
    pub(super) hops: u32,
    is_asked: bool,
}

/// The maximum number of next-hop candidates per lookup. It is scaled up in proportion if a
/// response can list more than `MAX_NEARER` peers.
const MAX_CANDIDATES: usize = 100;

impl Lookup {
    pub(super) fn new(key: Key, purpose: Purpose, successors: u32) -> Self {
        Self {
            key,
            purpose,
            asked: 0,
            waiting: None,
            nearer: Vec::new(),
            capacity: MAX_CANDIDATES * (successors as usize).clamp(MAX_NEARER, MAX_LIST_LEN)
                / MAX_NEARER,
            owners: None,
            after: None,
        }
    }

    /// Handles the response of `from`, which is `hops` hops away. `way` names either the owners, of
    /// which at most `limit` are kept, or closer peers and fallback owners.
    pub(super) fn on_response(
        &mut self,
        way: Way,
        (from, hops): (Peer, u32),
        limit: u32,
        position: Position<'_>,
    ) {
        let me = position.me;
        let hops = hops.saturating_add(1);
        let candidate = |peer| Candidate {
            peer,
            hops,
            is_asked: false,
        };
        // A search has already checked this peer's own records.
        let is_find = matches!(self.purpose, Purpose::Find(_));
        let candidates = |owners: Vec<Peer>| {
            let owners = owners.into_iter().take(limit as usize);
            let others = owners.rev().filter(|peer| *peer != me || !is_find);
            others.map(candidate).collect()
        };
        match way {
            Way::Owners(owners) if self.owners.is_none() => self.owners = Some(candidates(owners)),
            // The owners are already known, and the remaining ones are still to be queried.
            Way::Owners(_) => {}
            Way::Nearer(peers, after) => {
                let distance = self.distance_to_key(from, position.known);
                let is_nearer = self
                    .after
                    .as_ref()
                    .is_none_or(|(reporter_distance, _)| distance < *reporter_distance);
                if !after.is_empty() && is_nearer {
                    self.after = Some((distance, candidates(after)));
                }
                for peer in peers {
                    let is_new = self.nearer.iter().all(|known| known.peer != peer);
                    if is_new && peer != me && self.nearer.len() < self.capacity {
                        self.nearer.push(candidate(peer));
                    }
                }
            }
        }
    }

    /// Adopts the fallback owners once every closer candidate has been queried.
    ///
    /// The key's closest predecessor has the most accurate list of the key's successors. If that
    /// peer has failed, the next closest peer's list is used.
    pub(super) fn adopt_fallback(&mut self, known: PeerKeys<'_>) {
        let Some((reporter_distance, _)) = self.after else {
            return;
        };
        let is_closer_unqueried = |candidate: &Candidate| {
            !candidate.is_asked && self.distance_to_key(candidate.peer, known) < reporter_distance
        };
        if self.owners.is_none() && !self.nearer.iter().any(is_closer_unqueried) {
            self.owners = self.after.take().map(|(_, owners)| owners);
        }
    }

    /// Returns the clockwise distance from `peer` to the key.
    fn distance_to_key(&self, peer: Peer, known: PeerKeys<'_>) -> u64 {
        self.key.high().wrapping_sub(known.key_high(peer))
    }

    /// Returns the next peer to query: an owner if they are known, otherwise the key's closest
    /// predecessor that has not been queried.
    pub(super) fn next(&mut self, known: PeerKeys<'_>) -> Option<Candidate> {
        let next = if let Some(owners) = &mut self.owners {
            owners.pop()
        } else {
            let unqueried = self
                .nearer
                .iter_mut()
                .filter(|candidate| !candidate.is_asked);
            let point = self.key.high();
            let best = unqueried
                .min_by_key(|candidate| point.wrapping_sub(known.key_high(candidate.peer)));
            best.map(|candidate| {
                candidate.is_asked = true;
                *candidate
            })
        };
        self.asked += u32::from(next.is_some());
        self.waiting = next;
        next
    }

    /// Returns the peer whose response is outstanding, if the lookup is for this peer's successor.
    pub(super) fn joining_through(&self) -> Option<Peer> {
        let is_join = matches!(self.purpose, Purpose::Successor | Purpose::Rejoin);
        self.waiting.filter(|_| is_join).map(|step| step.peer)
    }

    pub(super) fn peers(&self, visit: &mut dyn FnMut(Peer)) {
        let after = self.after.iter().flat_map(|(_, after)| after);
        let owners = self.owners.iter().flatten().chain(after);
        let all = self.nearer.iter().chain(owners).chain(&self.waiting);
        all.for_each(|candidate| visit(candidate.peer));
    }
}
