//! [`Links`]: the packets queued on a peer's access links, and the effect of faults on them.
//!
//! A packet stays in a link until its last byte has left, as a message stays in its
//! [stream](crate::bulk). The network decides its outcome only then.
//!
//! | fault | effect on the packets in the uplink and the downlink |
//! |---|---|
//! | throttle | the remaining bytes are sent at the new rate |
//! | freeze | the link pauses |
//! | crash | they are lost |
//! | link rule | it acts once on each packet that leaves a link while the rule is active |
//!
//! Under [`Transport::Quic`](crate::Transport::Quic), a packet that has passed the uplink may wait
//! at its sender for a handshake or a retransmission. Faults apply to it there too.
//!
//! A peer owns its links, so they move with it between threads and into a fork.

use std::collections::BTreeMap;

use peerglass_core::{Peer, Protocol, Time};
use peerglass_record::{Cause, DropCause};

use crate::connections::Transmission;
use crate::link_rules::LinkFaults;
use crate::meter::{Account, ByteChange, Meter};
use crate::network::flow::Direction;
use crate::network::{Backlog, Packet};
use crate::queue::Stamp;
use crate::shard::{Envelope, Executor, Input, Pending, source};
use crate::slab::Slab;
use crate::{Host, Link};

/// A packet that has not left its sender, or its receiver's downlink.
pub(crate) struct Queued<P: Protocol> {
    pub(crate) packet: Packet,
    pub(crate) envelope: Envelope<P>,
    /// Its `sent` record.
    pub(crate) sent: Cause,
    /// The faults that taps or the caller applied to this packet alone. They act when it leaves.
    pub(crate) faults: LinkFaults,
    /// The `order` that is reserved for a duplicate of this packet, if the duplicate must precede
    /// the sender's later messages.
    pub(crate) copy_order: Option<u64>,
    /// Its handshake and retransmission state, created when it enters the uplink. All packets of a
    /// burst then wait equally long for the handshake, and keep the spacing that the link gave
    /// them.
    pub(crate) transmission: Option<Transmission>,
}

/// The queue that a packet waits in.
#[derive(Clone, Copy, PartialEq)]
pub(crate) enum QueueId {
    Link(Direction),
    /// At its sender, for a handshake or a retransmission.
    Connection,
}

/// The state of a peer's access links. A peer has none until a message waits.
pub(crate) struct Links<P: Protocol> {
    packets: Slab<Queued<P>>,
    /// Indexed by [`Direction`].
    backlogs: [Backlog; 2],
    /// The next wake-up of each backlog. Events cannot be cancelled, so those at other times are
    /// ignored.
    wakes: [Option<Time>; 2],
    /// The keys of the packets that wait for their connection, by the end of that wait and their
    /// sender's counter.
    held: BTreeMap<(Time, u64), usize>,
    /// The bytes of the uplink's first packet that have been reported to the meter as transmitted.
    metered: u64,
    pub(crate) meter: Meter,
}

impl<P: Protocol> Links<P> {
    /// Returns the key and the queue of each packet, and when it leaves if nothing changes.
    pub(crate) fn departures(&self) -> impl Iterator<Item = (usize, QueueId, Time)> {
        let of = |direction| {
            let departures = self.backlogs[direction as usize].departures();
            departures.map(move |(key, time)| (key, QueueId::Link(direction), time))
        };
        let held = (self.held.iter()).map(|((time, _), key)| (*key, QueueId::Connection, *time));
        held.chain(of(Direction::Up)).chain(of(Direction::Down))
    }

    pub(crate) fn packet(&self, key: usize) -> &Queued<P> {
        &self.packets[key]
    }

    pub(crate) fn packet_mut(&mut self, key: usize) -> &mut Queued<P> {
        &mut self.packets[key]
    }

    pub(crate) fn packets_mut(&mut self) -> impl Iterator<Item = &mut Queued<P>> {
        self.packets.values_mut()
    }

    /// Returns when the packet that a link is serving has left.
    pub(crate) fn busy_until(&self, direction: Direction) -> Option<Time> {
        let (_, time) = self.backlogs[direction as usize].departures().next()?;
        Some(time)
    }
}

impl<P: Protocol, H: Host<P>> Executor<'_, P, H> {
    pub(crate) fn links(&mut self, peer: Peer) -> &mut Links<P> {
        self.shard.expect_slot(peer).links.get_or_insert_default()
    }

    /// Returns whether a packet has to wait on a link of `peer`.
    #[inline]
    pub(crate) fn must_queue(&self, peer: Peer, direction: Direction) -> bool {
        // After a throttle has ended, packets must not overtake those that it delayed.
        let links = self.shard.slot(peer).and_then(|slot| slot.links.as_ref());
        self.link_of(peer, direction).rate.is_some()
            || links.is_some_and(|it| !it.backlogs[direction as usize].is_empty())
    }

    /// Appends a packet to a link of `peer`, or drops it if the buffer is full.
    pub(crate) fn queue(&mut self, peer: Peer, direction: Direction, queued: Queued<P>) {
        let now = self.shard.now;
        let link = self.link_of(peer, direction);
        let bytes = u64::from(queued.envelope.bytes);
        let account = queued.account();
        let resumes = self.frozen_until(peer);
        let links = self.links(peer);
        let backlog = &mut links.backlogs[direction as usize];
        let was_idle = backlog.is_empty();
        if was_idle {
            backlog.retime(now, link.rate, resumes);
        }
        let has_room = backlog.has_room(link, now, bytes);
        match (has_room, direction) {
            (true, _) => backlog.push(now, links.packets.insert(queued), bytes),
            (false, Direction::Up) => self.discard(queued, DropCause::UplinkFull),
            (false, Direction::Down) => self.drop_queued(&queued, DropCause::DownlinkFull),
        }
        if direction == Direction::Up {
            match has_room {
                true => self.meter(peer, account, ByteChange::Queued(bytes)),
                false => self.meter_unsent(peer, account, bytes),
            }
            self.check_meter(peer, link.rate);
        }
        if was_idle {
            self.serve(peer, direction);
        }
    }

    /// Queues a stream message behind its sender's earlier packets in the receiver's downlink.
    /// Returns the message if there are none.
    pub(crate) fn queue_behind_packets(&mut self, queued: Queued<P>) -> Option<Queued<P>> {
        let Packet { from, to, order } = queued.packet;
        let Links {
            packets, backlogs, ..
        } = self.links(to);
        let key = packets.insert(queued);
        let is_ahead = |key| packets[key].packet.from == from && packets[key].packet.order < order;
        let waits = backlogs[Direction::Down as usize].insert_after(key, &is_ahead);
        (!waits).then(|| packets.remove(key))
    }

    /// Keeps a packet at its sender until `time`.
    pub(crate) fn hold_for_connection(&mut self, time: Time, mut queued: Queued<P>) {
        self.reserve_copy(&mut queued);
        let packet = queued.packet;
        let links = self.links(packet.from);
        let key = links.packets.insert(queued);
        links.held.insert((time, packet.order), key);
        self.schedule_queue_wake(packet.from, QueueId::Connection, time, packet);
    }

    /// Reserves the next counter for a duplicate of a packet that is about to wait. On a FIFO link,
    /// a duplicate must directly follow its original.
    pub(crate) fn reserve_copy(&mut self, queued: &mut Queued<P>) {
        if self.world.fifo && queued.copy_order.is_none() {
            queued.copy_order = Some(self.shard.expect_slot(queued.packet.from).tick());
        }
    }

    /// Handles the wake-up of one of a peer's queues.
    pub(crate) fn on_queue_wake(&mut self, stamp: Stamp, queue_id: QueueId) {
        let peer = Peer(stamp.dest);
        let now = self.shard.now;
        let resumes = self.frozen_until(peer);
        let links = self.links(peer);
        let QueueId::Link(direction) = queue_id else {
            let key = links.held.remove(&(stamp.time, stamp.order));
            return match key.map(|key| links.packets.remove(key)) {
                Some(queued) if now < resumes => self.hold_for_connection(resumes, queued),
                Some(queued) => self.leave_uplink(queued),
                None => {}
            };
        };
        let wake = &mut links.wakes[direction as usize];
        if wake.take_if(|time| *time == stamp.time).is_none() {
            return;
        }
        let first = links.backlogs[direction as usize].departures().next();
        let Some((key, _)) = first.filter(|(_, leaves)| *leaves <= now) else {
            self.meter_progress(peer);
            self.read_meter(peer);
            // The count stays exact while the link is paused.
            return self.wake_link(peer, direction, resumes);
        };
        let queued = self.take_queued(peer, queue_id, key, ByteChange::Left);
        match direction {
            Direction::Up => self.leave_uplink(queued),
            Direction::Down => self.leave_downlink(queued),
        }
    }

    /// Removes a packet from its queue. `rest` determines how the meter counts the bytes that have
    /// not left the sender.
    pub(crate) fn take_queued(
        &mut self,
        peer: Peer,
        queue_id: QueueId,
        key: usize,
        rest: fn(u64) -> ByteChange,
    ) -> Queued<P> {
        let now = self.shard.now;
        let QueueId::Link(direction) = queue_id else {
            let links = self.links(peer);
            links.held.retain(|_, other| *other != key);
            return links.packets.remove(key);
        };
        let first = self.links(peer).backlogs[direction as usize].first();
        let is_first = first.is_some_and(|(first, _)| first == key);
        if direction == Direction::Up {
            if is_first {
                self.meter_progress(peer);
            }
            let links = self.links(peer);
            let metered = is_first.then(|| core::mem::take(&mut links.metered));
            let queued = &links.packets[key];
            let bytes = u64::from(queued.envelope.bytes) - metered.unwrap_or(0);
            let account = queued.account();
            self.meter(peer, account, rest(bytes));
            self.check_meter(peer, self.link_of(peer, direction).rate);
        }
        self.links(peer).backlogs[direction as usize].remove(now, key);
        if is_first {
            self.serve(peer, direction);
        }
        self.links(peer).packets.remove(key)
    }

    /// Applies a change of the rates of `peer`, or a freeze, to the bytes that remain.
    pub(crate) fn retime_links(&mut self, peer: Peer) {
        let now = self.shard.now;
        let resumes = self.frozen_until(peer);
        for direction in [Direction::Up, Direction::Down] {
            let rate = self.link_of(peer, direction).rate;
            let links = self.shard.expect_slot(peer).links.as_mut();
            if links.is_some_and(|it| it.backlogs[direction as usize].retime(now, rate, resumes)) {
                self.wake_link(peer, direction, Time::ZERO);
            }
        }
    }

    /// Drops the packets in the links of a peer that has gone down.
    pub(crate) fn empty_links(&mut self, peer: Peer) {
        if self.shard.expect_slot(peer).links.is_none() {
            return;
        }
        self.meter_progress(peer);
        let links = self.links(peer);
        let departures: Vec<_> = links.departures().collect();
        let meter = core::mem::take(&mut links.meter);
        let mut metered = links.metered;
        let mut packets = core::mem::take(links).packets;
        links.meter = meter;
        for (key, queue_id, _) in departures {
            let queued = packets.remove(key);
            if queue_id == QueueId::Link(Direction::Up) {
                let rest = u64::from(queued.envelope.bytes) - core::mem::take(&mut metered);
                self.meter(peer, queued.account(), ByteChange::Discarded(rest));
            }
            if queue_id == QueueId::Link(Direction::Down) {
                self.refuse(
                    queued.packet,
                    &queued.envelope,
                    DropCause::PeerDown,
                    queued.sent,
                );
            } else {
                self.discard(queued, DropCause::Closed);
            }
        }
        self.read_meter(peer);
    }

    /// Begins to serve the first packet of a link. Packets have priority over streams.
    fn serve(&mut self, peer: Peer, direction: Direction) {
        if let Some((_, bytes)) = self.links(peer).backlogs[direction as usize].first() {
            self.preempt_streams((peer, direction), bytes);
        }
        self.wake_link(peer, direction, Time::ZERO);
    }

    /// Schedules the departure of a link's first packet, or an earlier reading of the meter that is
    /// not before `earliest`.
    fn wake_link(&mut self, peer: Peer, direction: Direction, earliest: Time) {
        let reading = match direction {
            Direction::Up => self.world.next_reading(self.shard.now.max(earliest)),
            Direction::Down => Time::MAX,
        };
        let links = self.links(peer);
        let first = links.backlogs[direction as usize].departures().next();
        let wake = first.map(|(key, leaves)| (leaves.min(reading), links.packets[key].packet));
        links.wakes[direction as usize] = wake.map(|(time, _)| time);
        if let Some((time, packet)) = wake {
            self.schedule_queue_wake(peer, QueueId::Link(direction), time, packet);
        }
    }

    /// Schedules the wake-up of a queue. The event reuses the packet's counter, so that waiting
    /// does not change the sender's RNG.
    fn schedule_queue_wake(&mut self, peer: Peer, queue_id: QueueId, time: Time, packet: Packet) {
        let stamp = Stamp {
            time,
            dest: peer.0,
            source: source(packet.from),
            order: packet.order,
        };
        let cause = Cause::NONE;
        let input = Input::Departure(queue_id);
        self.shard.push(stamp, Pending { cause, input });
    }

    /// Reports the progress of the uplink's first packet to the meter.
    fn meter_progress(&mut self, peer: Peer) {
        let now = self.shard.now;
        let links = self.links(peer);
        let backlog = &links.backlogs[Direction::Up as usize];
        if let Some((key, _)) = backlog.first() {
            let progress = backlog.progress(now);
            let account = links.packets[key].account();
            let bytes = progress - core::mem::replace(&mut links.metered, progress);
            self.meter(peer, account, ByteChange::Left(bytes));
        }
    }

    fn link_of(&self, peer: Peer, direction: Direction) -> Link {
        let access = self.access_of(peer);
        match direction {
            Direction::Up => access.up,
            Direction::Down => access.down,
        }
    }
}

impl<P: Protocol> Queued<P> {
    pub(crate) fn new(packet: Packet, envelope: Envelope<P>, sent: Cause) -> Self {
        Self {
            packet,
            envelope,
            sent,
            faults: LinkFaults::default(),
            copy_order: None,
            transmission: None,
        }
    }

    pub(crate) fn account(&self) -> Account {
        Account::of(self.packet.to, &self.envelope.message)
    }
}

// By hand, because derived implementations would put their bounds on `P`.
impl<P: Protocol> Default for Links<P> {
    fn default() -> Self {
        Self {
            packets: Slab::new(),
            backlogs: Default::default(),
            wakes: [None; 2],
            held: BTreeMap::new(),
            metered: 0,
            meter: Meter::default(),
        }
    }
}

impl<P: Protocol> Clone for Links<P> {
    fn clone(&self) -> Self {
        Self {
            packets: self.packets.clone(),
            backlogs: self.backlogs.clone(),
            held: self.held.clone(),
            meter: self.meter.clone(),
            ..*self
        }
    }
}

impl<P: Protocol> Clone for Queued<P> {
    fn clone(&self) -> Self {
        Self {
            envelope: self.envelope.clone(),
            transmission: self.transmission.clone(),
            ..*self
        }
    }
}
