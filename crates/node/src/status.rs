//! The status of a node and its peers. The driver produces these values, and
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

/// The result and cost of a DHT search.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Found {
    /// The peers that were found.
    pub peers: Vec<PeerInfo>,
    /// The length of the chain of responses that led to them.
    pub hops: u32,
    /// The number of requests sent, or 0 if the search does not count them.
    pub requests: u32,
}

/// A peer's ID and addresses.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct PeerInfo {
    /// The peer's ID.
    pub id: PeerId,
    /// The peer's addresses, best first. May be empty.
    pub addresses: Vec<Multiaddr>,
}

impl PeerInfo {
    /// Returns the peer at `address`, or `None` if the address does not end in a peer ID.
    #[must_use]
    pub fn at(address: &Multiaddr) -> Option<Self> {
        let id = peer_id_of(address)?;
        let addresses = vec![address.clone()];
        Some(Self { id, addresses })
    }
}

/// Returns the peer ID at the end of `address`, if any.
pub(crate) fn peer_id_of(address: &Multiaddr) -> Option<PeerId> {
    match address.iter().last() {
        Some(Protocol::P2p(id)) => Some(id),
        _ => None,
    }
}

/// Returns `address` without the peer id at its end, if it has one.
pub(crate) fn without_peer_suffix(address: &Multiaddr) -> Multiaddr {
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

/// The outcome of a join.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct JoinReport {
    /// The number of contacts in the routing table. Zero means that no peer answered.
    pub contacts: usize,
    /// The addresses that were unreachable, each with the reason.
    pub failures: Vec<(Multiaddr, String)>,
}

/// An open connection.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ConnectionInfo {
    /// The remote's address.
    pub address: Multiaddr,
    /// Whether this node dialled.
    pub dialled: bool,
    /// The age of the connection.
    pub for_the_last: Duration,
}

/// A snapshot of a node's state.
#[derive(Clone, Debug)]
pub struct Status {
    /// The node's peer ID.
    pub id: PeerId,
    /// The network that the node belongs to.
    pub network: Network,
    /// The listen addresses.
    pub addresses: Vec<Multiaddr>,
    /// The addresses advertised to other peers.
    pub reachable_at: Vec<Multiaddr>,
    /// The addresses included in tickets, among them those that only nearby machines can use.
    pub invitation: Vec<Multiaddr>,
    /// The connected peers and their connections.
    pub peers: Vec<(PeerId, Vec<ConnectionInfo>)>,
    /// The type of the best connection to each connected peer.
    pub ways: BTreeMap<PeerId, Way>,
    /// The block exchange totals for each peer.
    pub accounts: Vec<(PeerId, Account)>,
    /// The number of contacts in the routing table.
    pub contacts: usize,
    /// The number of peers in the address book.
    pub known_peers: usize,
    /// Kademlia's mode: client or server.
    pub mode: Mode,
    /// The message and event counters since the node started.
    pub totals: Totals,
    /// The status of the recording.
    pub recording: RecordingStatus,
    /// The node's uptime.
    pub running_for: Duration,
}

/// The status of a node's recording.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct RecordingStatus {
    /// The number of records produced, for the recorder or for watchers.
    pub records: u64,
    /// The number of watchers (subscribers to records).
    pub watchers: usize,
    /// The number of records dropped because a watcher was too slow.
    pub lost_to_watchers: u64,
    /// The error that ended the recording, such as a full disk.
    pub error: Option<String>,
}

/// An entry of the routing table.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ContactInfo {
    /// The contact's ID and addresses.
    pub peer: PeerInfo,
    /// The bucket index: the number of leading bits that its key shares with the node's.
    pub bucket: usize,
}

/// A node's upload statistics.
#[derive(Clone, Copy, Debug, Default)]
#[non_exhaustive]
pub struct Uploads {
    /// The bytes of all blocks that it has begun to send.
    pub bytes: u64,
    /// The number of connected peers that are fetching from it.
    pub takers: usize,
}
