//! [`SimulatedPeers`]: ids and addresses for simulated peers, which have none.
//!
//! Each peer gets an id in the form of an Ed25519 peer id, and one address. Both are as long as
//! those of real peers. Both contain the handle, so no table is needed to map them back:
//!
//! ```text
//!   id       00 24 08 01 12 20 │ handle, 4 bytes │ 28 bytes that follow from it          identity multihash of a protobuf key
//!   address  04 │ handle, 4 bytes │ 06 0f a1                                             /ip4/handle/tcp/4001
//! ```
//!
//! As on a real network, an id with a bit error belongs to no peer. If the bytes are not a valid
//! peer id, a real node leaves them out of its address book. Otherwise it adds an entry, and a dial
//! fails because no such peer is at the address. The simulation models this with a handle that no
//! peer has: messages to it are dropped as "no such peer", and the sender is notified.
//!
//! A correct id with a wrong address is treated the same way. This is the worst case, since a real
//! node may already know the correct address. The sender and the receiver are connected, so they
//! recognise each other whatever the address is.

use std::cell::OnceCell;

use crate::wire::{Directory, take_minimal_varint};
use crate::{Key, Peer};

const ID: usize = 38;
const ID_HEAD: [u8; 6] = [0x00, 0x24, 0x08, 0x01, 0x12, 0x20];
/// Makes the padding of ids independent of the peers' keys.
const SALT: u64 = 0x7065_6572_5f69_6473;
/// The first handle of the nonexistent peers. A scenario has at most ten million peers.
const FIRST_UNKNOWN: u32 = 1 << 31;

/// The directory for one message between two simulated peers.
#[derive(Debug, Default)]
pub struct SimulatedPeers {
    /// The sender and the receiver, which are connected.
    between: Option<[Peer; 2]>,
    /// The ids generated so far, kept so that `id` can return references.
    ids: OnceCell<Box<Id>>,
}

/// A node of the linked list of generated ids.
#[derive(Debug)]
struct Id {
    peer: Peer,
    bytes: [u8; ID],
    next: OnceCell<Box<Id>>,
}

impl SimulatedPeers {
    /// Creates the directory for a message from `from` to `to`.
    #[must_use]
    pub fn between(from: Peer, to: Peer) -> Self {
        Self {
            between: Some([from, to]),
            ids: OnceCell::new(),
        }
    }

    /// Returns the simulated peer that has this id, if any.
    #[must_use]
    pub fn whose(id: &[u8]) -> Option<Peer> {
        let handle: [u8; 4] = id.get(ID_HEAD.len()..)?.first_chunk().copied()?;
        let peer = Peer(u32::from_be_bytes(handle));
        (id_of(peer) == id).then_some(peer)
    }
}

impl Directory for SimulatedPeers {
    fn intern(&mut self, id: &[u8], addresses: &[&[u8]]) -> Option<Peer> {
        if !is_peer_id(id) {
            return None;
        }
        let known = |peer: &Peer| {
            self.between.is_some_and(|both| both.contains(peer))
                || addresses.contains(&&address_of(*peer)[..])
        };
        Some(
            Self::whose(id)
                .filter(known)
                .unwrap_or_else(|| unknown_peer(id, addresses)),
        )
    }

    fn id(&self, peer: Peer) -> &[u8] {
        let mut link = &self.ids;
        loop {
            let id = link.get_or_init(|| {
                Box::new(Id {
                    peer,
                    bytes: id_of(peer),
                    next: OnceCell::new(),
                })
            });
            if id.peer == peer {
                return &id.bytes;
            }
            link = &id.next;
        }
    }

    fn addresses(&self, peer: Peer) -> Vec<Vec<u8>> {
        vec![address_of(peer).to_vec()]
    }
}

fn id_of(peer: Peer) -> [u8; ID] {
    let mut id = [0; ID];
    let padding = Key::derived(SALT, peer).to_bytes();
    let (head, rest) = id.split_at_mut(ID_HEAD.len());
    let (number, rest) = rest.split_at_mut(4);
    head.copy_from_slice(&ID_HEAD);
    number.copy_from_slice(&peer.0.to_be_bytes());
    rest.copy_from_slice(&padding[..rest.len()]);
    id
}

fn address_of(peer: Peer) -> [u8; 8] {
    let [a, b, c, d] = peer.0.to_be_bytes();
    [0x04, a, b, c, d, 0x06, 0x0f, 0xa1]
}

/// Returns the handle of a nonexistent peer. Equal bytes give equal handles.
fn unknown_peer(id: &[u8], addresses: &[&[u8]]) -> Peer {
    let high = Key::of(&[&[id][..], addresses].concat().concat()).high();
    Peer(FIRST_UNKNOWN + (high % u64::from(u32::MAX - FIRST_UNKNOWN)) as u32)
}

/// Returns whether `id` can be a peer id: a SHA2-256 multihash, or an identity multihash of at most
/// 42 bytes (libp2p/specs, peer-ids).
fn is_peer_id(id: &[u8]) -> bool {
    let mut digest = id;
    let (Ok(code), Ok(length)) = (
        take_minimal_varint(&mut digest),
        take_minimal_varint(&mut digest),
    ) else {
        return false;
    };
    let longest = match code {
        0x00 => 42,
        0x12 => 64,
        _ => return false,
    };
    digest.len() as u64 == length && length <= longest
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn no_bit_flip_turns_an_id_into_that_of_another_peer() {
        for peer in [Peer(0), Peer(7), Peer(9_999_999), Peer(FIRST_UNKNOWN + 5)] {
            let id = id_of(peer);
            let address = address_of(peer);
            let mut directory = SimulatedPeers::between(Peer(1), Peer(2));
            assert_eq!(directory.intern(&id, &[&address]), Some(peer));
            for bit in 0..ID * 8 {
                let mut flipped = id;
                flipped[bit / 8] ^= 1 << (bit % 8);
                assert!(
                    directory
                        .intern(&flipped, &[&address])
                        .is_none_or(|peer| peer.0 >= FIRST_UNKNOWN),
                    "{peer} with bit {bit}"
                );
            }
        }
    }

    #[test]
    fn every_peer_has_its_own_id_in_whatever_order_they_are_asked_for() {
        let directory = SimulatedPeers::default();
        let peers = [3, 1, 3, 2, 1].map(Peer);
        let ids = peers.map(|peer| directory.id(peer));
        assert_eq!(ids.map(SimulatedPeers::whose), peers.map(Some));
    }

    #[test]
    fn a_peer_with_a_wrong_address_is_not_found_unless_it_is_connected() {
        let mut directory = SimulatedPeers::between(Peer(1), Peer(2));
        let elsewhere = address_of(Peer(77));
        for (peer, found) in [(Peer(3), false), (Peer(1), true), (Peer(2), true)] {
            assert_eq!(
                directory.intern(&id_of(peer), &[&elsewhere]) == Some(peer),
                found
            );
        }
    }

    #[test]
    fn a_peer_id_must_be_a_multihash() {
        for bytes in [
            &[][..],
            &[0x00],
            &[0x00, 0x02, 1],
            &[0x12, 0x03, 1, 2],
            &[0x13, 0x01, 1],
            &[0x80, 0x00, 0x01, 1],
        ] {
            assert!(!is_peer_id(bytes), "{bytes:?}");
        }
        assert!(is_peer_id(&id_of(Peer(3))) && is_peer_id(&[0x12, 0x01, 9]));
    }
}
