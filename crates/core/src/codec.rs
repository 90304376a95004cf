//! [`Codec`]: the wire format of a protocol's messages.
//!
//! A protocol defines its format once, for three consumers:
//!
//! ```text
//!                    ┌──▶ the real node     encode, decode: a frame for each message
//!   Codec ───────────┼──▶ the simulator     wire_len: what links are charged; nothing is encoded
//!                    │                      damage: what is decoded after bit errors
//!                    └──▶ the records       capture: the bytes; formats: which of them are which field
//! ```
//!
//! Most codecs implement only the four methods below. Override the others if the protocol sends
//! very many messages, or if a message's meaning depends on the stream that carried it.
//!
//! ```
//! use peerglass_core::codec::Codec;
//! use peerglass_core::layout::{Format, Holds, Known};
//! use peerglass_core::wire::{Directory, FieldReader, WireError, put_varint_field};
//!
//! #[derive(Debug, PartialEq)]
//! struct Count(u64);
//!
//! struct Wire;
//!
//! impl Codec for Wire {
//!     type Message = Count;
//!     fn name(&self) -> &'static str { "count" }
//!     fn formats(&self) -> &'static [(&'static str, &'static Format)] {
//!         &[("count", &Format(&[Known(1, "number", Holds::Number)]))]
//!     }
//!     fn encode(&self, Count(number): &Count, _: &dyn Directory, out: &mut Vec<u8>) {
//!         put_varint_field(out, 1, *number);
//!     }
//!     fn decode(&self, body: &[u8], _: &mut dyn Directory) -> Result<Count, WireError> {
//!         match FieldReader::new(body).next()? {
//!             Some((1, value)) => Ok(Count(value.varint()?)),
//!             _ => Err(WireError::Invalid("the number is missing")),
//!         }
//!     }
//! }
//!
//! assert_eq!(Wire.wire_len(&Count(300)), 4); // the length, the field's tag, and two bytes for 300
//! ```

mod contact;
pub(crate) mod flips;
mod peers;

use std::borrow::Cow;

pub use contact::{PEER, put_peer, take_peer};
pub use flips::Flips;
pub use peers::SimulatedPeers;

use crate::layout::Format;
use crate::wire::{Directory, WireError, put_frame, varint_len};
use crate::{Peer, Rng, Time};

/// The wire format of a protocol's messages. See the [module documentation](self).
pub trait Codec: Send + Sync {
    /// The message type that this codec encodes and decodes.
    type Message;

    /// Returns the protocol's name, such as `kad`, as used in records and in the names of streams
    /// between real peers.
    fn name(&self) -> &'static str;

    /// Returns the field layouts of the messages, by protocol name; a composed protocol has
    /// several. Without a layout, messages are shown as raw bytes.
    fn formats(&self) -> &'static [(&'static str, &'static Format)] {
        &[]
    }

    /// Appends `message` to `out`, without a length prefix. Handles are local, so a peer is encoded
    /// as its id and addresses, which `peers` supplies.
    fn encode(&self, message: &Self::Message, peers: &dyn Directory, out: &mut Vec<u8>);

    /// Decodes a message. `body` is untrusted: an implementation must not panic, or allocate by a
    /// length that the input claims.
    ///
    /// # Errors
    ///
    /// Fails if the bytes are malformed, or cannot be interpreted without their stream, like the
    /// responses of libp2p's Kademlia. Such protocols have their own driver.
    fn decode(&self, body: &[u8], peers: &mut dyn Directory) -> Result<Self::Message, WireError>;

    /// Returns the size of `message` in bytes, including its length prefix. The simulator charges
    /// this size to the link. The default encodes the message; a protocol that sends millions
    /// should compute the size instead.
    fn wire_len(&self, message: &Self::Message) -> u64 {
        let mut body = Vec::new();
        self.encode(message, &SimulatedPeers::default(), &mut body);
        (varint_len(body.len() as u64) + body.len()) as u64
    }

    /// Appends the frame of a simulated message, for records that capture wire bytes. The end of
    /// the frame may be omitted if only its size is simulated.
    fn capture(&self, packet: &PacketView<'_, Self::Message>, out: &mut Vec<u8>) {
        let mut body = Vec::new();
        let peers = SimulatedPeers::between(packet.from, packet.to);
        self.encode(packet.message, &peers, &mut body);
        put_frame(out, &body);
    }

    /// Corrupts a simulated message with random bit errors, and returns what the receiver decodes.
    /// The result must depend only on `packet` and `rng`.
    ///
    /// # Errors
    ///
    /// Returns the reason if the receiver rejects the corrupted bytes. The message is then lost.
    fn damage(
        &self,
        packet: &PacketView<'_, Self::Message>,
        rng: &mut Rng,
    ) -> Result<Self::Message, Cow<'static, str>> {
        flips::flip_bits(self, packet, rng)
    }
}

/// A message that is about to cross the simulated network.
#[derive(Debug)]
pub struct PacketView<'a, M> {
    /// The time at which the message is sent.
    pub time: Time,
    /// The sending peer.
    pub from: Peer,
    /// The receiving peer.
    pub to: Peer,
    /// The message being sent.
    pub message: &'a M,
    /// The message's size on the wire, in bytes.
    pub bytes: u64,
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;
    use crate::Rng;
    use crate::wire::take_frame;
    use crate::wire::{FieldReader, put_bytes_field};

    /// A codec whose only message names a peer.
    struct Wire;

    impl Codec for Wire {
        type Message = Peer;

        fn name(&self) -> &'static str {
            "gossip"
        }

        fn encode(&self, about: &Peer, peers: &dyn Directory, out: &mut Vec<u8>) {
            put_bytes_field(out, 1, peers.id(*about));
            for address in peers.addresses(*about) {
                put_bytes_field(out, 2, &address);
            }
        }

        fn decode(&self, body: &[u8], peers: &mut dyn Directory) -> Result<Peer, WireError> {
            let mut id = None;
            let mut addresses = Vec::new();
            let mut fields = FieldReader::new(body);
            while let Some((number, value)) = fields.next()? {
                match number {
                    1 => id = Some(value.bytes()?),
                    2 => addresses.push(value.bytes()?),
                    _ => {}
                }
            }
            id.and_then(|id| peers.intern(id, &addresses))
                .ok_or(WireError::Invalid("a peer has no id"))
        }
    }

    fn packet(message: &Peer) -> PacketView<'_, Peer> {
        PacketView {
            time: Time::ZERO,
            from: Peer(1),
            to: Peer(2),
            message,
            bytes: Wire.wire_len(message),
        }
    }

    proptest! {
        #[test]
        fn the_captured_frame_has_the_wire_length_and_decodes_to_the_message(about in 0u32..1 << 31) {
            let mut frame = Vec::new();
            Wire.capture(&packet(&Peer(about)), &mut frame);
            prop_assert_eq!(frame.len() as u64, Wire.wire_len(&Peer(about)));
            let body = take_frame(&mut &frame[..], 1 << 10).unwrap();
            let read = Wire.decode(body, &mut SimulatedPeers::between(Peer(1), Peer(2)));
            prop_assert_eq!(read, Ok(Peer(about)));
        }

        #[test]
        fn a_corrupt_peer_id_matches_no_existing_peer(about in 3u32..1 << 31, seed: u64) {
            match Wire.damage(&packet(&Peer(about)), &mut Rng::new(seed)) {
                // A bit error may turn field 2 into an unknown field, or the id into an unknown
                // peer's.
                Ok(peer) => prop_assert!(peer.0 >= 1 << 31, "{} became {}", about, peer),
                Err(why) => prop_assert!(!why.is_empty()),
            }
        }
    }
}
