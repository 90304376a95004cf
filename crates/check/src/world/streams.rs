//! Streams that break: a crash or a partition closes their connection.
//!
//! As in the simulator, the connection's messages are then lost, and each of its peers that is up
//! learns that the other is unreachable. [`super::fifo`] keeps the order of streams.

use std::rc::Rc;

use super::{Effect, World};
use crate::row::Row;
use crate::system::System;

impl<S: System> World<'_, S> {
    /// Returns the notices that the loss of a packet causes, as an effect at its receiver.
    pub(super) fn close_stream(&mut self, row: &Row, lost: u32) -> Option<Rc<[Effect]>> {
        let lost = Rc::clone(&self.packets.all[lost as usize]);
        if !lost.is_streamed || !self.system.handles_unreachable() {
            return None;
        }
        let mut notices = Vec::new();
        for (peer, other) in [(lost.from, lost.to), (lost.to, lost.from)] {
            // One connection gives one notice, however many messages it loses.
            let mut flying = row.packets.iter().map(|number| self.packet(*number));
            let is_notified = flying.any(|it| it.is_returned && (it.to, it.from) == (peer, other));
            if self.local(row.peers[peer]).up && !is_notified {
                notices.push(self.notice(peer, other, &lost.message));
            }
        }
        Some([Effect::sending(row.peers[lost.to], &notices)].into())
    }
}
