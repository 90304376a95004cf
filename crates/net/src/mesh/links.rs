//! [`Links`]: a radio's links as peers of the protocol, with the writes that wait for room.

use std::collections::VecDeque;
use std::task::{Context, Poll};

use bytes::Bytes;
use peerglass_core::Peer;
use peerglass_mesh::Command;
use peerglass_mesh::radio::{LinkId, Radio, RadioEvent};

use crate::transports::overflows::Overflows;

/// Maximum number of writes that wait for one link. The protocol stops writing to a busy link, so
/// only those of one batch end up here.
const QUEUE: usize = 256;

pub(super) struct Links {
    radio: Box<dyn Radio>,
    /// The protocol refuses links beyond its limit, which bounds these.
    open: Vec<Link>,
    /// The handle of the latest link. Handles start at 1, because 0 is this peer's.
    latest: u32,
    /// The number of writes to the radio.
    writes: u64,
    /// Counts the packets that were dropped at a link's full queue.
    pub(super) overflows: Overflows,
}

struct Link {
    id: LinkId,
    peer: Peer,
    /// The payload limit, in bytes.
    limit: usize,
    waiting: VecDeque<Bytes>,
    /// Whether the protocol was notified that the link has no room.
    is_busy: bool,
    /// The number of its latest write, counted over all links.
    last_write: u64,
}

impl Links {
    pub(super) fn new(radio: Box<dyn Radio>) -> Self {
        Self {
            radio,
            open: Vec::new(),
            latest: 0,
            writes: 0,
            overflows: Overflows::default(),
        }
    }

    pub(super) fn poll_event(&mut self, cx: &mut Context<'_>) -> Poll<RadioEvent> {
        self.radio.poll(cx)
    }

    /// Adds a link, and returns its handle.
    pub(super) fn add(&mut self, id: LinkId, limit: usize) -> Peer {
        self.latest = self.latest.checked_add(1).unwrap_or(1);
        let peer = Peer(self.latest);
        self.open.push(Link {
            id,
            peer,
            limit,
            waiting: VecDeque::new(),
            is_busy: false,
            last_write: 0,
        });
        peer
    }

    /// Returns the handle of an open link.
    pub(super) fn peer(&self, id: LinkId) -> Option<Peer> {
        let link = self.open.iter().find(|link| link.id == id);
        link.map(|link| link.peer)
    }

    pub(super) fn ids(&self) -> Vec<LinkId> {
        self.open.iter().map(|link| link.id).collect()
    }

    /// Forgets a link that has ended.
    pub(super) fn remove(&mut self, id: LinkId) {
        self.open.retain(|link| link.id != id);
    }

    /// Ends a link.
    pub(super) fn disconnect(&mut self, peer: Peer) {
        for link in self.open.extract_if(.., |link| link.peer == peer) {
            self.radio.disconnect(link.id);
        }
    }

    /// Returns the smallest payload limit. `None`: there is no link.
    pub(super) fn smallest_limit(&self) -> Option<usize> {
        self.open.iter().map(|link| link.limit).min()
    }

    /// Returns false if there are links and all are busy. One stalled neighbour must not hold up
    /// the frames for others.
    pub(super) fn has_room(&self) -> bool {
        self.open.is_empty() || self.open.iter().any(|link| !link.is_busy)
    }

    pub(super) fn has_backlog(&self) -> bool {
        self.open.iter().any(|link| !link.waiting.is_empty())
    }

    /// Writes a packet, at once if there is room. The radio then sees the copies of a broadcast
    /// back to back, and can merge them into one notification.
    pub(super) fn write(&mut self, to: Peer, packet: Bytes, cx: &mut Context<'_>) {
        if let Some(link) = self.open.iter_mut().find(|link| link.peer == to) {
            if link.waiting.len() >= QUEUE {
                return self.overflows.increment();
            }
            link.waiting.push_back(packet);
            link.flush(&mut *self.radio, &mut self.writes, cx);
        }
    }

    /// Writes the queued packets, and returns the commands that tell the protocol which links have
    /// become busy or free.
    pub(super) fn flush(&mut self, cx: &mut Context<'_>) -> Vec<Command> {
        let mut changes = Vec::new();
        // Bluetooth notifications share the radio's buffer, so the link that has waited longest
        // goes first.
        self.open.sort_by_key(|link| link.last_write);
        for link in &mut self.open {
            link.flush(&mut *self.radio, &mut self.writes, cx);
            let is_busy = !link.waiting.is_empty();
            match (std::mem::replace(&mut link.is_busy, is_busy), is_busy) {
                (false, true) => changes.push(Command::Busy(link.peer)),
                (true, false) => changes.push(Command::Room(link.peer)),
                _ => {}
            }
        }
        changes
    }
}

impl Link {
    fn flush(&mut self, radio: &mut dyn Radio, writes: &mut u64, cx: &mut Context<'_>) {
        while !self.waiting.is_empty()
            && radio.poll_ready(self.id, cx).is_ready()
            && let Some(packet) = self.waiting.pop_front()
        {
            radio.write(self.id, packet);
            *writes += 1;
            self.last_write = *writes;
        }
    }
}

#[cfg(test)]
mod tests {
    use std::sync::{Arc, Mutex};
    use std::task::Waker;

    use super::*;

    /// A radio with room for one write of any link, until the test takes it.
    struct OneSlot(Arc<Mutex<Option<LinkId>>>);

    impl Radio for OneSlot {
        fn poll(&mut self, _: &mut Context<'_>) -> Poll<RadioEvent> {
            Poll::Pending
        }

        fn poll_ready(&mut self, _: LinkId, _: &mut Context<'_>) -> Poll<()> {
            let slot = *self.0.lock().unwrap();
            slot.map_or(Poll::Ready(()), |_| Poll::Pending)
        }

        fn write(&mut self, link: LinkId, _: Bytes) {
            *self.0.lock().unwrap() = Some(link);
        }

        fn disconnect(&mut self, _: LinkId) {}
    }

    #[test]
    fn links_that_share_the_radios_room_take_turns() {
        let slot = Arc::default();
        let mut links = Links::new(Box::new(OneSlot(Arc::clone(&slot))));
        let cx = &mut Context::from_waker(Waker::noop());
        for id in [1, 2] {
            let peer = links.add(id, 512);
            (0..3).for_each(|_| links.write(peer, Bytes::new(), cx));
        }
        let order = std::iter::from_fn(|| {
            links.flush(cx);
            slot.lock().unwrap().take()
        });
        assert_eq!(Vec::from_iter(order), [1, 2, 1, 2, 1, 2]);
    }

    #[test]
    fn packets_beyond_the_queue_are_counted() {
        let mut links = Links::new(Box::new(OneSlot(Arc::default())));
        let peer = links.add(1, 512);
        let cx = &mut Context::from_waker(Waker::noop());
        (0..QUEUE + 3).for_each(|_| links.write(peer, Bytes::new(), cx));
        assert_eq!(links.overflows.take(), Some(2));
    }
}
