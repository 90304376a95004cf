//! Reports of [`Content`] that this peer does not support.
//!
//! A phone shows a picture as sent whether or not its receiver can display it. The receiving user
//! must therefore be notified that it arrived.

use peerglass_core::Cx;

use crate::seen::first_u64;
use crate::wire::{Content, Packet};
use crate::{Event, Mesh, Profile};

impl Mesh {
    /// Reports the content of a broadcast or of a packet for this peer. Returns false if the packet
    /// is forged. A packet from an unknown sender cannot be verified, so it passes unreported.
    pub(crate) fn report_unsupported_packet(
        &mut self,
        packet: &Packet,
        content: &Content,
        cx: &mut Cx<'_, Self>,
    ) -> bool {
        let Some(author) = self.profile(packet.sender) else {
            return true;
        };
        let is_valid = !content.is_signed() || self.peers.verify(packet, cx.config());
        if is_valid {
            self.report_unsupported(author, packet.addressee().is_some(), content, cx);
        }
        is_valid
    }

    /// Reports content, unless it continues a series that has been reported, such as the packets of
    /// one voice burst.
    pub(crate) fn report_unsupported(
        &mut self,
        author: Profile,
        is_private: bool,
        content: &Content,
        cx: &mut Cx<'_, Self>,
    ) {
        if let Some(series) = content.series() {
            let key = (u128::from(first_u64(&author.id.to_bytes())) << 64) | u128::from(series);
            if self.reported_series.contains(key) {
                return;
            }
            self.reported_series.insert(key, cx.config().max_seen);
        }
        cx.emit(Event::Unsupported {
            author,
            is_private,
            description: content.to_string(),
        });
    }
}
