//! [`Wire`]: the stack's wire formats, which are those of libp2p's Kademlia and of Bitswap.
//!
//! Between real nodes, each protocol has its own streams, and the stream identifies a message's
//! protocol and the request that it answers. The node therefore uses [`peerglass_kad::wire`] and
//! [`peerglass_transfer::wire`] directly.
//!
//! The simulator passes messages unencoded, and encodes them only for inspection or to flip bits.
//! The bytes match the real wire, with two exceptions: simulated peers have no real ids or
//! addresses ([`SimulatedPeers`]), and block data exists only as sizes.

mod damage;

use std::borrow::Cow;

use peerglass_core::Rng;
use peerglass_core::codec::{Codec, PacketView, SimulatedPeers};
use peerglass_core::layout::Format;
use peerglass_core::wire::{Directory, WireError, take_varint};
use peerglass_kad as kad;
use peerglass_transfer as transfer;

use crate::Message;

/// The codec of the stack.
#[derive(Clone, Copy, Debug, Default)]
pub struct Wire;

impl Codec for Wire {
    type Message = Message;

    fn name(&self) -> &'static str {
        "files"
    }

    fn formats(&self) -> &'static [(&'static str, &'static Format)] {
        &[
            (kad::PROTOCOL, &kad::wire::FORMAT),
            (transfer::PROTOCOL, &transfer::wire::FORMAT),
        ]
    }

    /// Encodes the message up to the data of its first block, if any. A Kademlia rejection is a
    /// stream reset, and has no bytes.
    fn encode(&self, message: &Message, peers: &dyn Directory, out: &mut Vec<u8>) {
        match message {
            Message::Kad(message) => {
                if let Some(message) = kad::wire::to_wire(message, peers) {
                    message.encode(out);
                }
            }
            Message::Transfer(message) => {
                let head = transfer::wire::head(message);
                let mut body = &head[..];
                if take_varint(&mut body).is_ok() {
                    out.extend_from_slice(body);
                }
            }
        }
    }

    fn decode(&self, _: &[u8], _: &mut dyn Directory) -> Result<Message, WireError> {
        Err(WireError::Invalid(
            "Kademlia and Bitswap messages cannot be decoded without their stream",
        ))
    }

    fn wire_len(&self, message: &Message) -> u64 {
        match message {
            Message::Kad(message) => kad::wire::wire_len(message) as u64,
            Message::Transfer(message) => transfer::wire::wire_len(message) as u64,
        }
    }

    fn capture(&self, packet: &PacketView<'_, Message>, out: &mut Vec<u8>) {
        match packet.message {
            Message::Kad(message) => {
                let peers = SimulatedPeers::between(packet.from, packet.to);
                out.extend(kad::wire::to_frame(message, &peers).unwrap_or_default());
            }
            Message::Transfer(message) => out.append(&mut transfer::wire::head(message)),
        }
    }

    fn damage(
        &self,
        packet: &PacketView<'_, Message>,
        rng: &mut Rng,
    ) -> Result<Message, Cow<'static, str>> {
        damage::decoded(packet, rng)
    }
}
