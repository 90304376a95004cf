//! The path of a received packet.
//!
//! ```text
//!   echo? ─▶ reassemble ─▶ duplicate? ─▶ timestamp ─▶ signature ─▶ remember ─▶ deliver, relay
//! ```
//!
//! The order matters for two reasons. Most packets of a flood are duplicates, so they are dropped
//! before the expensive signature check. A signed packet is remembered only after that check, or a
//! forgery that arrives first would suppress the original.
//!
//! A relay reassembles fragments instead of forwarding them. It can then verify what it relays, and
//! split it anew for links with other limits.

use core::time::Duration;

use peerglass_core::{Cx, Peer};

use crate::Mesh;
use crate::seen::first_u64;
use crate::wire::{Content, MAX_TTL, Packet, Reassembler, kind};

/// The maximum depth of fragments within fragments.
const MAX_NESTING: usize = 4;

const ASSEMBLY_LIFETIME: Duration = Duration::from_secs(30);

impl Mesh {
    pub(crate) fn receive(&mut self, link: Peer, packet: Packet, cx: &mut Cx<'_, Self>) {
        let Some(mut packet) = self.reassemble(packet, cx) else {
            return;
        };
        packet.ttl = packet.ttl.min(MAX_TTL);
        let id = first_u64(&packet.id());
        // The packet id does not cover the recipient, which a relay could change.
        let recipient = packet.addressee().map_or([0xff; 8], |to| to.to_bytes());
        let key = (u128::from(id) << 64) | u128::from(first_u64(&recipient));
        if self.seen.contains(key) {
            return self.on_duplicate(link, id, &packet, cx);
        }
        let is_accepted = match (packet.kind, packet.addressee()) {
            (kind::ANNOUNCE, None) => self.on_announce(link, &packet, cx),
            (kind::MESSAGE, None) => self.on_public(link, &packet, cx),
            _ if !self.clock.is_current(packet.timestamp, cx.now()) => false,
            (kind::LEAVE, None) => self.on_leave(&packet, cx),
            (kind::REQUEST_SYNC, _) => return self.on_request_sync(link, &packet, cx),
            (_, Some(to)) if to != self.id() => true,
            _ => Content::of_packet(&packet)
                .is_none_or(|content| self.report_unsupported_packet(&packet, &content, cx)),
        };
        if !is_accepted {
            return;
        }
        self.seen.insert(key, cx.config().max_seen);
        match packet.addressee() {
            None => self.relay_broadcast(link, id, packet, cx),
            Some(to) if to != self.id() => self.relay_directed(link, packet, cx),
            Some(_) => match packet.kind {
                kind::HANDSHAKE => self.on_handshake(packet.sender, packet.payload(), cx),
                kind::ENCRYPTED => self.on_encrypted(packet.sender, packet.payload(), cx),
                kind::COURIER => self.on_envelope(&packet, cx),
                _ => {}
            },
        }
    }

    /// Returns the whole packet, unless it is incomplete or an echo of this peer's own.
    fn reassemble(&mut self, mut packet: Packet, cx: &Cx<'_, Self>) -> Option<Packet> {
        let config = cx.config();
        for _ in 0..=MAX_NESTING {
            if packet.sender == self.id() {
                return None;
            }
            if packet.kind != kind::FRAGMENT {
                return Some(packet);
            }
            let reassembler = self.reassembler.get_or_insert_with(|| {
                let bytes = config.max_assembly_bytes;
                Reassembler::new(config.max_assemblies, bytes, ASSEMBLY_LIFETIME)
            });
            // Encode again: a packet keeps its whole source buffer alive, including trailing bytes.
            let whole = reassembler.push(cx.now(), &packet)?.encode();
            packet = Packet::decode(&whole)?;
        }
        None
    }

    fn on_duplicate(&mut self, link: Peer, id: u64, packet: &Packet, cx: &mut Cx<'_, Self>) {
        if packet.addressee().is_some() {
            return;
        }
        self.relays.note_duplicate(id, link);
        if packet.kind == kind::ANNOUNCE {
            self.on_repeated_announce(link, packet, cx);
        }
    }
}
