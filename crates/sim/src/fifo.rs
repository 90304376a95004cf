//! FIFO links: the messages from one peer to another are delivered in the order of sending.
//!
//! The network decides each packet's outcome as usual, and a packet that would overtake an earlier
//! one waits for it, as in a TCP receive buffer. Lost packets are not retransmitted and block
//! nothing. A packet can overtake in two places, so each link has two ends:
//!
//! ```text
//!   send ──▶ uplink, latency, bulk ──▶ Outbound ──▶ NAT, downlink ──▶ Inbound ──▶ handler
//!            jitter and delays differ,              a delay begins or ends
//!            and bulk data takes longer             while packets queue
//! ```
//!
//! Packets that are due at the same instant are ordered by their sender's counter, so it suffices
//! that none is due before an earlier one. Each end belongs to the shard of its peer and only ever
//! postpones a packet, which keeps the lookahead of [`crate::parallel`] valid.

use std::collections::{BTreeMap, VecDeque};

use peerglass_core::{Peer, Protocol, Time};
use peerglass_record::{Cause, Recorder};

use crate::deliver::packet_of;
use crate::network::Packet;
use crate::queue::Stamp;
use crate::shard::{Envelope, Executor, Input, Pending};
use crate::slab::Slab;
use crate::stepping::InFlight;
use crate::window::InFlightMut;
use crate::{Host, Simulation};

/// A shard keeps at least this many link ends before it looks for idle ones.
const MIN_SWEEP_LEN: usize = 1024;

/// Link ends, keyed by (local peer, remote peer).
type Ends<End> = BTreeMap<(Peer, Peer), End>;

/// The links that are in use.
pub(crate) struct Fifo<P: Protocol> {
    outbound: Ends<Outbound>,
    /// At the receiver's end: when the last packet that had to wait there is delivered.
    inbound: Ends<Time>,
    envelopes: Slab<Envelope<P>>,
    /// The number of ends left after the last removal of idle ones.
    len_after_sweep: usize,
}

/// The sender's end of a link.
#[derive(Clone)]
struct Outbound {
    /// When the last packet that has left arrives.
    last: Time,
    /// The packets that have not left, in the order of the sender's counter. `None` marks one whose
    /// arrival time is not known yet, which blocks those behind it.
    held: VecDeque<(u64, Option<Departure>)>,
}

/// The arrival of a packet, its key in [`Fifo::envelopes`], and its `sent` record.
type Departure = (Stamp, usize, Cause);

impl<P: Protocol, H: Host<P>, R: Recorder> Simulation<P, H, R> {
    /// Makes every link FIFO for the messages that are sent from now on: a message waits until all
    /// earlier ones from its sender to its receiver are delivered or dropped. A duplicate follows
    /// its original directly.
    pub fn use_fifo_links(&mut self) {
        self.world.fifo = true;
    }

    /// Moves the link ends of an old shard to the new shards of their peers, when resharding.
    pub(crate) fn reshard_links(&mut self, mut fifo: Fifo<P>) {
        for (link, mut end) in fifo.outbound {
            let new = &mut self.shard_of(link.0).fifo;
            for (_, key, _) in end.departures() {
                *key = new.envelopes.insert(fifo.envelopes.remove(*key));
            }
            new.outbound.insert(link, end);
        }
        for (link, end) in fifo.inbound {
            self.shard_of(link.0).fifo.inbound.insert(link, end);
        }
    }
}

impl<P: Protocol, H: Host<P>> Executor<'_, P, H> {
    /// Reserves a packet's position on a link. [`Executor::schedule_arrival`] or
    /// [`Executor::free_position`] must follow.
    pub(crate) fn reserve_position(&mut self, from: Peer, to: Peer, order: u64) {
        if self.world.fifo {
            self.shard.fifo.remove_idle(self.shard.now);
            self.shard.fifo.end(from, to).hold(order, None);
        }
    }

    /// Schedules the arrival of a packet: at `stamp`, or on a FIFO link no earlier than the packets
    /// that were sent before it.
    #[inline]
    pub(crate) fn schedule_arrival(&mut self, stamp: Stamp, envelope: Envelope<P>, cause: Cause) {
        if !self.world.fifo {
            let input = Input::Packet(envelope);
            return self.shard.push(stamp, Pending { cause, input });
        }
        let Packet { from, to, .. } = packet_of(stamp);
        let key = self.shard.fifo.envelopes.insert(envelope);
        let end = self.shard.fifo.end(from, to);
        end.hold(stamp.order, Some((stamp, key, cause)));
        self.release(from, to);
    }

    /// Frees the position of a dropped packet.
    pub(crate) fn free_position(&mut self, from: Peer, to: Peer, order: u64) {
        if self.world.fifo {
            self.shard.fifo.end(from, to).free_position(order);
            // Unblocked packets must not reach another thread within the lookahead.
            let earliest = self.shard.now + self.world.network.min_latency();
            self.shard.fifo.block(from, to, earliest);
            self.release(from, to);
        }
    }

    /// Schedules the packets of a link that are no longer blocked.
    fn release(&mut self, from: Peer, to: Peer) {
        let now = self.shard.now;
        while let Some((stamp, key, cause)) = self.shard.fifo.end(from, to).next(now) {
            let input = Input::Packet(self.shard.fifo.envelopes.remove(key));
            self.shard.push(stamp, Pending { cause, input });
        }
    }

    /// Returns the delivery time of a message that has passed its receiver's downlink and is due at
    /// `time`, or `None` if it can be delivered at once.
    #[inline]
    pub(crate) fn delivery_time(&mut self, from: Peer, to: Peer, time: Time) -> Option<Time> {
        let now = self.shard.now;
        let own = (time > now).then_some(time);
        if !self.world.fifo {
            return own;
        }
        let inbound = &mut self.shard.fifo.inbound;
        let ahead = inbound.get(&(to, from)).filter(|last| **last >= now);
        let until = own.max(ahead.copied())?;
        inbound.insert((to, from), until);
        Some(until)
    }
}

impl<P: Protocol> Fifo<P> {
    pub(crate) const fn new() -> Self {
        Self {
            outbound: BTreeMap::new(),
            inbound: BTreeMap::new(),
            envelopes: Slab::new(),
            len_after_sweep: 0,
        }
    }

    /// Visits the packets that wait behind an earlier message, such as one on a stream.
    pub(crate) fn visit(&self, visit: &mut dyn FnMut(InFlight<'_, P::Message>)) {
        for ((from, to), end) in &self.outbound {
            for (_, key, sent) in end.held.iter().flat_map(|(_, packet)| packet) {
                visit(InFlight::of(*from, *to, &self.envelopes[*key], *sent, None));
            }
        }
    }

    /// Iterates over the same packets, so that their `sent` records can be replaced.
    pub(crate) fn in_flight_mut(&mut self) -> impl Iterator<Item = InFlightMut<'_, P>> {
        let packets = self.outbound.values_mut().flat_map(Outbound::departures);
        packets.map(|(stamp, key, sent)| {
            let Packet { from, to, .. } = packet_of(*stamp);
            (from, stamp.order, to, &self.envelopes[*key], sent)
        })
    }

    /// Returns whether an earlier message of a packet's link has no scheduled arrival yet.
    pub(crate) fn holds_before(&self, Packet { from, to, order }: Packet) -> bool {
        let end = self.outbound.get(&(from, to));
        let first = end.and_then(|end| end.held.front());
        first.is_some_and(|(first, _)| *first < order)
    }

    /// Prevents packets that leave on a link from now on from arriving before `time`.
    pub(crate) fn block(&mut self, from: Peer, to: Peer, time: Time) {
        let end = self.end(from, to);
        end.last = end.last.max(time);
    }

    /// Removes the ends that can no longer block a packet, whenever the number of ends has doubled.
    fn remove_idle(&mut self, now: Time) {
        if self.len() >= MIN_SWEEP_LEN.max(2 * self.len_after_sweep) {
            (self.outbound).retain(|_, end| end.last >= now || !end.held.is_empty());
            self.inbound.retain(|_, last| *last >= now);
            self.len_after_sweep = self.len();
        }
    }

    fn len(&self) -> usize {
        self.outbound.len() + self.inbound.len()
    }

    fn end(&mut self, from: Peer, to: Peer) -> &mut Outbound {
        self.outbound.entry((from, to)).or_insert_with(|| Outbound {
            last: Time::ZERO,
            held: VecDeque::new(),
        })
    }
}

impl Outbound {
    /// Inserts or replaces the entry with this counter.
    fn hold(&mut self, order: u64, packet: Option<Departure>) {
        match self.held.binary_search_by_key(&order, |(other, _)| *other) {
            Ok(index) => self.held[index].1 = packet,
            Err(index) => self.held.insert(index, (order, packet)),
        }
    }

    /// Removes the entry with this counter, which holds no packet yet.
    fn free_position(&mut self, order: u64) {
        self.held.retain(|(other, _)| *other != order);
    }

    fn departures(&mut self) -> impl Iterator<Item = &mut Departure> {
        self.held.iter_mut().flat_map(|(_, packet)| packet)
    }

    /// Takes the first packet if its arrival time is known, and postpones that as far as needed.
    fn next(&mut self, now: Time) -> Option<Departure> {
        let (mut stamp, key, cause) = self.held.front_mut()?.1.take()?;
        self.held.pop_front();
        self.last = self.last.max(stamp.time).max(now);
        stamp.time = self.last;
        Some((stamp, key, cause))
    }
}

// By hand, because a derived implementation would require `P: Clone`.
impl<P: Protocol> Clone for Fifo<P> {
    fn clone(&self) -> Self {
        Self {
            outbound: self.outbound.clone(),
            inbound: self.inbound.clone(),
            envelopes: self.envelopes.clone(),
            len_after_sweep: self.len_after_sweep,
        }
    }
}
