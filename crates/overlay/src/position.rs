//! Positions of peers and items in the key space.
//!
//! A *point* is the first 64 bits of a key, for which collisions are negligible. Each protocol
//! defines its own distance metric on points.

use peerglass_core::{Cx, Key, Peer, PeerKeys, Protocol};

/// A peer's position, with the peer table that gives the positions of others.
#[derive(Clone, Copy)]
pub(crate) struct Position<'a> {
    pub(crate) me: Peer,
    pub(crate) known: PeerKeys<'a>,
}

impl<'a> Position<'a> {
    /// Returns the position of the peer that `cx` belongs to.
    pub(crate) fn of<P: Protocol>(cx: &Cx<'a, P>) -> Self {
        Self {
            me: cx.me(),
            known: cx.acquaintances(),
        }
    }

    /// Returns this peer's point.
    pub(crate) fn own_point(self) -> u64 {
        self.point(self.me)
    }

    /// Returns the point of `peer`.
    pub(crate) fn point(self, peer: Peer) -> u64 {
        self.known.key_high(peer)
    }
}

/// Returns the smallest key at `point`.
pub(crate) fn key_at(point: u64) -> Key {
    let mut bytes = [0; 32];
    bytes[..8].copy_from_slice(&point.to_be_bytes());
    Key::from_bytes(bytes)
}
