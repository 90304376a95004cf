//! [`Name`] and [`Target`]: the target of a lookup.
//!
//! The key space consists of SHA2-256 digests, but the wire never carries a digest. It carries the
//! *pre-image* (a binary peer id, a multihash, a record key), which every peer hashes itself. To
//! look up a point of the key space, a peer must therefore know bytes that hash to it. A [`Name`]
//! holds such bytes and their key, hashed once, behind one reference-counted pointer:
//!
//! ```text
//!   Name { first 64 bits of the key } ──▶ { key: SHA2-256(bytes), bytes: "/pk/…" | multihash | peer id }
//! ```
//!
//! Simulated peers have no pre-image (their keys are derived from their handles), and real peers
//! have their id in the address book, so a peer as a target remains a handle: [`Target::Peer`].

use core::cmp::Ordering;
use core::fmt;
use core::hash::{Hash, Hasher};
use std::sync::Arc;

use peerglass_core::value::Encoded;
use peerglass_core::{Key, Peer, PeerKeys, ToValue, prefetch};

/// A byte string (the pre-image) and the key that it hashes to. Names are cheap to clone, and
/// ordered by key.
#[derive(Clone)]
pub struct Name {
    /// The first 64 bits of the key, available without a cache miss on `inner`.
    high: u64,
    inner: Arc<Inner>,
}

struct Inner {
    key: Key,
    bytes: Box<[u8]>,
}

impl Name {
    /// The maximum length of a name in bytes. Peer ids take 34 to 42 bytes and multihashes up to
    /// 80; record keys add a namespace.
    pub const MAX: usize = 1024;

    /// Creates a name, or returns `None` if `bytes` is empty or longer than [`Name::MAX`].
    #[must_use]
    pub fn new(bytes: &[u8]) -> Option<Name> {
        if bytes.is_empty() || bytes.len() > Self::MAX {
            return None;
        }
        let key = Key::of(bytes);
        Some(Name {
            high: key.high(),
            inner: Arc::new(Inner {
                key,
                bytes: bytes.into(),
            }),
        })
    }

    /// Returns the name's position in the key space: the SHA2-256 hash of its bytes.
    #[must_use]
    pub fn key(&self) -> Key {
        self.inner.key
    }

    /// Returns the pre-image.
    #[must_use]
    pub fn bytes(&self) -> &[u8] {
        &self.inner.bytes
    }
}

// The key is a collision-resistant digest of the bytes, so comparing keys is equivalent to
// comparing names. It also sorts a map of names by position in the key space.
impl PartialEq for Name {
    fn eq(&self, other: &Self) -> bool {
        self.key() == other.key()
    }
}
impl Eq for Name {}
impl PartialOrd for Name {
    fn partial_cmp(&self, other: &Self) -> Option<Ordering> {
        Some(self.cmp(other))
    }
}
impl Ord for Name {
    fn cmp(&self, other: &Self) -> Ordering {
        self.key().cmp(&other.key())
    }
}
impl Hash for Name {
    fn hash<H: Hasher>(&self, state: &mut H) {
        self.key().hash(state);
    }
}

impl fmt::Debug for Name {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(
            f,
            "Name({:016x}…, {} bytes)",
            self.key().high(),
            self.bytes().len()
        )
    }
}

impl ToValue for &Name {
    fn encode(self, out: &mut Encoded) {
        self.key().encode(out);
    }
}

/// The target of a `FIND_NODE` request.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub enum Target {
    /// A peer's key, to find that peer or its neighbours.
    Peer(Peer),
    /// A name's key, to find the peers closest to it.
    Name(Name),
}

impl Target {
    /// Returns the target's position in the key space.
    #[must_use]
    pub fn key(&self, peer_keys: PeerKeys<'_>) -> Key {
        match self {
            Target::Peer(peer) => peer_keys.key(*peer),
            Target::Name(name) => name.key(),
        }
    }

    /// Prefetches the target and returns the first 64 bits of its key.
    pub(crate) fn prefetch(&self, peer_keys: PeerKeys<'_>) -> u64 {
        match self {
            Target::Peer(peer) => peer_keys.key_high(*peer),
            Target::Name(name) => {
                prefetch(&*name.inner);
                name.high
            }
        }
    }
}

impl ToValue for &Target {
    fn encode(self, out: &mut Encoded) {
        match self {
            Target::Peer(peer) => peer.encode(out),
            Target::Name(name) => name.encode(out),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_name_needs_one_to_1024_bytes() {
        assert!(Name::new(&[]).is_none());
        assert!(Name::new(&[7; 1024]).is_some());
        assert!(Name::new(&[7; 1025]).is_none());
    }

    #[test]
    fn names_are_equal_by_bytes_and_ordered_by_key() {
        let mut names: Vec<Name> = (0..50u8).map(|i| Name::new(&[i]).unwrap()).collect();
        names.sort();
        assert!(names.windows(2).all(|pair| pair[0].key() < pair[1].key()));
        assert_eq!(Name::new(b"a"), Name::new(b"a"));
        assert_ne!(Name::new(b"a"), Name::new(b"b"));
    }
}
