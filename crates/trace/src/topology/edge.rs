//! [`Edge`]: the input of the writers of graph formats.

use peerglass_core::{Peer, Time};

use super::{Link, Traffic};

/// A link, as all formats describe it.
#[derive(Debug)]
#[non_exhaustive]
pub struct Edge {
    /// What the link stands for.
    pub kind: Link,
    /// The peer that has the contact, or that sends.
    pub from: Peer,
    /// The other peer.
    pub to: Peer,
    /// When the link began.
    pub since: Time,
    /// The pair's traffic, if this link carries it.
    pub traffic: Traffic,
    /// The number of blocks, for a transfer.
    pub blocks: u64,
}
