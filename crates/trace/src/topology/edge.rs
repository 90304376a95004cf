//! [`Edge`]: the input of the writers of graph formats.

use peerglass_core::{Peer, Time};

use super::{Link, Traffic};

/// A link, as all formats describe it.
#[derive(Debug)]
#[non_exhaustive]
pub struct Edge {
    pub kind: Link,
    pub from: Peer,
    pub to: Peer,
    pub since: Time,
    pub traffic: Traffic,
    /// The number of blocks, for a transfer.
    pub blocks: u64,
}
