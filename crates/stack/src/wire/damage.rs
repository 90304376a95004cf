//! Simulates bit errors in a message, and runs the real decoder on the result.
//!
//! On real links, Ethernet, IP, TCP or QUIC, and the cipher above them each discard a corrupt
//! packet, so protocols almost never see one. This module models a network without those checks, to
//! show what they prevent. It encodes the message in the real wire format, flips some bits of the
//! frame, and runs the receiver's decoder:
//!
//! ```text
//!   message ──encode──▶ frame ──flip bits──▶ frame' ──decode──┬─▶ error: dropped as corrupt
//!                                                             └─▶ ok: delivered as decoded
//! ```
//!
//! All bits are equally likely to flip ([`Flips`]). A flip therefore nearly always hits the data of
//! a 1 MiB block, and the target of a FIND_NODE.
//!
//! | corrupted field | effect at the receiver |
//! |---|---|
//! | lengths, tags, types | decoding usually fails; a response of the wrong type counts as a rejection, as in the node's driver |
//! | the target of a lookup | it responds for a different point in the key space |
//! | a peer in a response | it learns of a nonexistent peer, which is unreachable (`codec::SimulatedPeers`) |
//! | the data of a block | it computes a different CID, so the block is unsolicited (`blocks`) |
//!
//! Request ids are not on the wire (libp2p correlates by stream), so no flip changes them. A stream
//! reset carries no bits, and is lost as a whole.

mod blocks;
mod kad;
#[cfg(test)]
mod tests;

use std::borrow::Cow;

use peerglass_core::Rng;
use peerglass_core::codec::{Flips, PacketView};

use crate::Message;

/// The reason that the receiver's codec rejects a message.
type DecodeError = Cow<'static, str>;

/// Flips random bits of a message. Returns what the receiver decodes, or the reason for rejection.
pub(super) fn decoded(
    packet: &PacketView<'_, Message>,
    rng: &mut Rng,
) -> Result<Message, DecodeError> {
    let flips = Flips::draw(packet.bytes, rng);
    match packet.message {
        Message::Kad(message) => {
            kad::decoded(message, packet.from, packet.to, &flips).map(Message::Kad)
        }
        Message::Transfer(message) => blocks::decoded(message, &flips, rng)
            .map(|message| Message::Transfer(Box::new(message))),
    }
}
