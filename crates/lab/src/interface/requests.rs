//! The file-sharing operations that a caller issues to one peer, and their results.

use peerglass_core::{Key, Peer, Time};

use crate::units::Size;

/// An operation that a caller can issue to a file-sharing peer.
#[derive(Clone, Debug)]
#[non_exhaustive]
pub enum Request {
    /// Finds the peers that are closest to a key.
    Lookup(Vec<u8>),
    /// Stores a value (the second field) under a key (the first).
    Put(Vec<u8>, Vec<u8>),
    /// Finds the newest value of a key.
    Get(Vec<u8>),
    /// Shares the content with this name. A new one needs a size.
    Share(String, Option<Size>),
    /// Downloads the content with this name.
    Fetch(String),
    /// Finds the peers that are closest to the id of a peer.
    LookupPeer(Peer),
}

/// A request, with its peer and its time.
pub struct Requested {
    pub(crate) request: Request,
    pub(crate) peer: Peer,
    pub(crate) at: Time,
}

/// The result of a request.
#[derive(Clone, Debug)]
#[non_exhaustive]
pub enum Reply {
    /// The number of peers that have stored a value or a provider record.
    Replicas(usize),
    /// The closest peers, the hops to the first of them, and the number of queries.
    Closest(Vec<Peer>, u32, u32),
    /// The version and the bytes of a value, if one was found.
    Value(Option<(Time, Vec<u8>)>),
    /// The peer has the whole content.
    Fetched,
    /// The request failed for this reason.
    Failed(String),
}

/// A file-sharing operation issued to a peer. Keys are positions in the DHT.
#[non_exhaustive]
pub enum Call {
    /// Finds the peers that are closest to a key.
    Lookup(Key),
    /// Stores a version of a value.
    Put(Key, Time, Vec<u8>),
    /// Finds the newest version of a value.
    Get(Key),
    /// Shares the content with this key and size.
    Share(Key, u64),
    /// Downloads the content with this key and size.
    Fetch(Key, u64),
    /// A protocol-specific command, from a workload of the kind `ask`.
    Own,
}
