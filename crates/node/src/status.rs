//! What a node reports about itself and its peers. The driver produces these values, and
//! [`crate::node`] exports them.

use std::collections::BTreeMap;
use std::time::Duration;

use libp2p::multiaddr::Protocol;
use libp2p::{Multiaddr, PeerId};
use peerglass_kad::Mode;
use peerglass_trace::Totals;
use peerglass_transfer::Account;

use crate::profile::Network;
use crate::way::Way;

/// A peer, by id, and where it can be reached.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct PeerInfo {
    /// Who.
    pub id: PeerId,
    /// Where, best first. May be empty.
    pub addresses: Vec<Multiaddr>,
}

impl PeerInfo {
    /// The peer at an address that ends in its id.
    #[must_use]
    pub fn at(address: &Multiaddr) -> Option<Self> {
        let id = peer_id_of(address)?;
        let addresses = vec![address.clone()];
        Some(Self { id, addresses })
    }
}

/// The peer that an address ends in.
pub(crate) fn peer_id_of(address: &Multiaddr) -> Option<PeerId> {
    match address.iter().last() {
        Some(Protocol::P2p(id)) => Some(id),
        _ => None,
    }
}

/// Returns `address` without the peer id at its end, if it has one.
pub(crate) fn place_of(address: &Multiaddr) -> Multiaddr {
    peer_id_of(address).map_or_else(|| address.clone(), |id| without_id(address, id))
}

/// Returns `address` without `id` at its end.
pub(crate) fn without_id(address: &Multiaddr, id: PeerId) -> Multiaddr {
    let mut bare = address.clone();
    if bare.iter().last() == Some(Protocol::P2p(id)) {
        bare.pop();
    }
    bare
}

/// How a join went.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct JoinReport {
    /// Contacts in the routing table. None means that nobody answered.
    pub contacts: usize,
    /// Which addresses could not be reached, and why.
    pub failures: Vec<(Multiaddr, String)>,
}

/// A connection.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ConnectionInfo {
    /// The remote's address.
    pub address: Multiaddr,
    /// Whether this node dialled.
    pub dialled: bool,
    /// How long it has been up.
    pub for_the_last: Duration,
}

/// How a node stands.
#[derive(Clone, Debug)]
pub struct Status {
    /// Its id.
    pub id: PeerId,
    /// Its network.
    pub network: Network,
    /// Where it listens.
    pub addresses: Vec<Multiaddr>,
    /// Where it tells others that it can be reached.
    pub reachable_at: Vec<Multiaddr>,
    /// The addresses that stand in its tickets: also those that only machines near it can use.
    pub invitation: Vec<Multiaddr>,
    /// Who is connected, and how.
    pub peers: Vec<(PeerId, Vec<ConnectionInfo>)>,
    /// How each of them is connected, at best.
    pub ways: BTreeMap<PeerId, Way>,
    /// What passed between this node and the peers that it exchanged blocks with.
    pub accounts: Vec<(PeerId, Account)>,
    /// Contacts in the routing table.
    pub contacts: usize,
    /// Rows of the address book.
    pub known_peers: usize,
    /// Whether it serves Kademlia.
    pub mode: Mode,
    /// What was counted since it started.
    pub totals: Totals,
    /// How recording goes.
    pub recording: RecordingStatus,
    /// How long it has been running.
    pub running_for: Duration,
}

/// How a node's recording goes.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct RecordingStatus {
    /// How many records were made, for the recorder or for watchers.
    pub records: u64,
    /// How many watch.
    pub watchers: usize,
    /// Records that watchers were too slow for.
    pub lost_to_watchers: u64,
    /// Why no more is recorded: the disk is full, for instance.
    pub error: Option<String>,
}

/// An entry of the routing table.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ContactInfo {
    /// Who.
    pub peer: PeerInfo,
    /// In which bucket: how many first bits its key shares with the node's.
    pub bucket: usize,
}

/// What other peers take from a node.
#[doc(hidden)]
#[derive(Clone, Copy, Debug, Default)]
#[non_exhaustive]
pub struct Uploads {
    /// The bytes of all blocks that it has begun to send.
    pub bytes: u64,
    /// The number of connected peers that are fetching from it.
    pub takers: usize,
}
