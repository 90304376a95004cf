//! [`Links`]: the connections to neighbours, and the writes that wait for them.
//!
//! A write holds exactly one packet, because the Android app decodes no more and no less. A packet
//! above the link's limit becomes fragments. Writes are paced, since some radios drop what they
//! cannot queue. Directed packets overtake broadcasts, which sync can repair.
//!
//! The Android app also takes at most 256 fragments, and a voice note can need thousands. Such a
//! *large* packet is split twice: into pieces, which all links share, and each piece into writes
//! when a link has nothing else to send. Both apps reassemble fragments within fragments.

use std::collections::VecDeque;

use bytes::Bytes;
use peerglass_core::{Cx, Peer, Time};

use crate::presence::Greeting;
use crate::radio::{MAX_LIMIT, MIN_LIMIT, Role};
use crate::seen::first_u64;
use crate::sync::SyncState;
use crate::wire::{Packet, Stream};
use crate::{Config, LinkError, Mesh, PeerId, Timer};

/// The size of a piece, in bytes. The largest packet needs at most 256 pieces, and a piece needs at
/// most 256 writes.
const PIECE: usize = 5000;

/// One connection.
pub(crate) struct Link {
    pub(crate) handle: Peer,
    pub(crate) role: Role,
    /// The peer at the other end, once its announce has arrived.
    pub(crate) neighbour: Option<PeerId>,
    pub(crate) stream: Stream,
    /// The exchange of announces that identifies the neighbour.
    pub(crate) greeting: Greeting,
    pub(crate) sync: SyncState,
    /// The maximum size of a write on this link, as reported by the radio.
    capacity: usize,
    /// The maximum size of a write. It is below `capacity` if writes also reach a narrower link.
    limit: usize,
    directed: VecDeque<Bytes>,
    broadcast: VecDeque<Bytes>,
    /// The pieces of large packets, which wait until the other two queues are empty.
    pieces: VecDeque<Bytes>,
    /// Whether the radio is applying backpressure (`Command::Busy`).
    is_busy: bool,
    /// The end of the current pacing interval, and the number of writes in it.
    interval: (Time, usize),
    /// Whether the pacing timer is armed.
    has_timer: bool,
}

/// All links that are up, oldest first.
#[derive(Default)]
pub(crate) struct Links(Vec<Link>);

impl Links {
    pub(crate) fn add(
        &mut self,
        handle: Peer,
        role: Role,
        limit: usize,
        config: &Config,
    ) -> Result<(), LinkError> {
        if limit < MIN_LIMIT {
            return Err(LinkError::TooNarrow(limit));
        }
        if self.0.len() >= config.max_links {
            return Err(LinkError::TooMany(config.max_links));
        }
        self.0.push(Link {
            handle,
            role,
            neighbour: None,
            stream: Stream::default(),
            greeting: Greeting::default(),
            sync: SyncState::new(self.0.is_empty()),
            capacity: limit.min(MAX_LIMIT),
            limit: MIN_LIMIT,
            directed: VecDeque::new(),
            broadcast: VecDeque::new(),
            pieces: VecDeque::new(),
            is_busy: false,
            interval: (Time::ZERO, 0),
            has_timer: false,
        });
        self.update_limits();
        Ok(())
    }

    pub(crate) fn remove(&mut self, handle: Peer) -> Option<Link> {
        let index = self.0.iter().position(|link| link.handle == handle)?;
        let link = self.0.remove(index);
        self.update_limits();
        Some(link)
    }

    /// Sizes a peripheral's writes, which are GATT notifications, for the narrowest link. BlueZ
    /// sends each to all subscribers, truncated to their limits, and the iOS app mistakes the next
    /// packet for the missing rest. A neighbour that this peer has dialled may subscribe too.
    fn update_limits(&mut self) {
        let narrowest = self.0.iter().map(|link| link.capacity).min();
        for link in &mut self.0 {
            let shared = narrowest.filter(|_| link.role == Role::Peripheral);
            link.limit = shared.unwrap_or(link.capacity);
        }
    }

    pub(crate) fn get(&mut self, handle: Peer) -> Option<&mut Link> {
        self.0.iter_mut().find(|link| link.handle == handle)
    }

    pub(crate) fn iter(&self) -> impl Iterator<Item = &Link> {
        self.0.iter()
    }

    pub(crate) fn iter_mut(&mut self) -> impl Iterator<Item = &mut Link> {
        self.0.iter_mut()
    }

    pub(crate) fn degree(&self) -> usize {
        self.0.len()
    }

    pub(crate) fn neighbours(&self) -> impl Iterator<Item = PeerId> {
        self.0.iter().filter_map(|link| link.neighbour)
    }

    pub(crate) fn is_neighbour(&self, id: PeerId) -> bool {
        self.neighbours().any(|neighbour| neighbour == id)
    }

    /// Forgets which links lead to `id`.
    pub(crate) fn unbind(&mut self, id: PeerId) {
        for link in &mut self.0 {
            link.neighbour.take_if(|neighbour| *neighbour == id);
        }
    }

    /// Returns the number of writes and pieces that are queued on all links.
    pub(crate) fn backlog(&self) -> usize {
        let waiting = |link: &Link| link.directed.len() + link.broadcast.len() + link.pieces.len();
        self.0.iter().map(waiting).sum()
    }

    /// Writes `packet` to one link.
    pub(crate) fn send_on(&mut self, handle: Peer, packet: &Packet, cx: &mut Cx<'_, Mesh>) {
        self.send(packet, &|link| link.handle == handle, cx);
    }

    /// Writes `packet` to one link, in fragments that differ from all earlier ones. The Android app
    /// forgets an incomplete packet after 30 s, but drops copies of its fragments for 5 minutes.
    pub(crate) fn send_with_new_fragment_id(
        &mut self,
        handle: Peer,
        packet: &Packet,
        cx: &mut Cx<'_, Mesh>,
    ) {
        let salt = cx.now().as_nanos();
        self.enqueue(packet, salt, &|link| link.handle == handle, cx);
    }

    /// Writes `packet` to every chosen link. Returns whether there was one.
    pub(crate) fn send(
        &mut self,
        packet: &Packet,
        is_chosen: &dyn Fn(&Link) -> bool,
        cx: &mut Cx<'_, Mesh>,
    ) -> bool {
        self.enqueue(packet, 0, is_chosen, cx)
    }

    fn enqueue(
        &mut self,
        packet: &Packet,
        salt: u64,
        is_chosen: &dyn Fn(&Link) -> bool,
        cx: &mut Cx<'_, Mesh>,
    ) -> bool {
        let mut limit = None;
        let mut writes = None;
        let mut pieces = None;
        for link in self.0.iter_mut().filter(|link| is_chosen(link)) {
            if limit.replace(link.limit) != Some(link.limit) {
                writes = split(packet, link.limit, salt);
            }
            let Some(writes) = &writes else {
                let pieces = pieces.get_or_insert_with(|| split(packet, PIECE, salt));
                link.add_pieces(pieces.as_deref().unwrap_or_default(), cx);
                continue;
            };
            let queue = match packet.addressee() {
                Some(_) => &mut link.directed,
                None => &mut link.broadcast,
            };
            if queue.len() + writes.len() <= cx.config().max_queued {
                queue.extend(writes.iter().cloned());
                link.flush(cx);
            }
        }
        limit.is_some()
    }

    pub(crate) fn set_busy(&mut self, handle: Peer, is_busy: bool, cx: &mut Cx<'_, Mesh>) {
        if let Some(link) = self.get(handle) {
            link.is_busy = is_busy;
            link.flush(cx);
        }
    }

    pub(crate) fn on_pace(&mut self, handle: Peer, cx: &mut Cx<'_, Mesh>) {
        if let Some(link) = self.get(handle) {
            link.has_timer = false;
            link.flush(cx);
        }
    }
}

impl Link {
    /// Queues all pieces of a large packet, or none.
    fn add_pieces(&mut self, pieces: &[Bytes], cx: &mut Cx<'_, Mesh>) {
        let bytes: usize = self.pieces.iter().chain(pieces).map(Bytes::len).sum();
        if bytes <= cx.config().max_relay_bytes {
            self.pieces.extend(pieces.iter().cloned());
            self.flush(cx);
        }
    }

    /// Splits the next piece into writes, if no other writes are queued.
    fn refill(&mut self) {
        while self.directed.is_empty()
            && self.broadcast.is_empty()
            && let Some(piece) = self.pieces.pop_front()
        {
            let writes = Packet::decode(&piece).and_then(|piece| split(&piece, self.limit, 0));
            self.broadcast.extend(writes.unwrap_or_default());
        }
    }

    /// Writes as much as the radio and the pace allow.
    fn flush(&mut self, cx: &mut Cx<'_, Mesh>) {
        let now = cx.now();
        let config = cx.config();
        while !self.is_busy {
            self.refill();
            let queue = if self.directed.is_empty() {
                &mut self.broadcast
            } else {
                &mut self.directed
            };
            let (end, written) = &mut self.interval;
            if now >= *end {
                (*end, *written) = (now + config.pace, 0);
            }
            if *written >= config.burst.max(1) {
                if !queue.is_empty() && !self.has_timer {
                    self.has_timer = true;
                    cx.wake_in(end.since(now), Timer::Pace(self.handle));
                }
                return;
            }
            let Some(write) = queue.pop_front() else {
                return;
            };
            *written += 1;
            cx.send(self.handle, write.into());
        }
    }
}

/// Returns `packet` in parts of at most `limit` bytes, or `None` if that needs too many fragments.
///
/// Without a salt every peer derives the same fragment id, so a receiver can combine the fragments
/// of several neighbours and of retransmissions.
fn split(packet: &Packet, limit: usize, salt: u64) -> Option<Vec<Bytes>> {
    packet.split(limit, first_u64(&packet.id()) ^ limit as u64 ^ salt)
}
