//! Streams that break: a crash or a partition closes their connection.
//!
//! As in the simulator, the connection's messages are then lost, and each of its peers that is up
//! learns that the other is unreachable. A peer restarts only once the messages that were streamed
//! to it have been refused, because delivering one after the restart would leave a gap in the
//! stream. [`super::fifo`] keeps the order of streams.

use std::rc::Rc;

use super::{Action, Effect, World};
use crate::row::Row;
use crate::system::System;

impl<S: System> World<'_, S> {
    /// Returns whether a packet is on a stream to a peer that is down.
    pub(crate) fn is_refused(&self, row: &Row, packet: u32) -> bool {
        self.has_streams && {
            let packet = self.packet(packet);
            packet.is_streamed && !self.local(row.peers[packet.to]).up
        }
    }

    /// Returns whether a stream's message can be refused before those ahead of it on a FIFO link.
    /// Those that are not streamed may still reach the peer after its restart.
    pub(crate) fn can_overtake(&self, row: &Row, packet: u32) -> bool {
        self.model.fifo && self.is_refused(row, packet)
    }

    /// Makes each restart in `all` wait for the end of the streams to its peer. The restart stays
    /// [pending](Self::pending) meanwhile, so a cycle without it is not fair.
    pub(super) fn defer_restarts(&self, row: &Row, mut all: Vec<Action>) -> Vec<Action> {
        let packets = row.packets.iter().copied();
        for packet in packets.filter(|it| self.is_refused(row, *it)) {
            let peer = self.packet(packet).to as u32;
            all.retain(|action| *action != Action::Start { peer });
            if self.packet(packet).position > 0 && self.can_overtake(row, packet) {
                let copy = false;
                all.push(Action::Deliver { packet, copy });
            }
        }
        all
    }

    /// Returns the unreachable notices that the loss of a packet causes, as an effect at its
    /// receiver.
    pub(super) fn close_stream(&mut self, row: &Row, lost: u32) -> Option<Rc<[Effect]>> {
        let lost = Rc::clone(&self.packets.all[lost as usize]);
        if !lost.is_streamed || !self.system.handles_unreachable() {
            return None;
        }
        let mut notices = Vec::new();
        for (peer, other) in [(lost.from, lost.to), (lost.to, lost.from)] {
            // One connection gives one notice, however many messages it loses.
            let mut in_flight = row.packets.iter().map(|number| self.packet(*number));
            let is_notified = in_flight.any(|it| it.is_notice && (it.to, it.from) == (peer, other));
            if self.local(row.peers[peer]).up && !is_notified {
                notices.push(self.notice(peer, other, &lost.message));
            }
        }
        Some([Effect::sending(row.peers[lost.to], &notices)].into())
    }
}
