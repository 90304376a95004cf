//! Bulk data: the messages that travel on [streams](crate::streams), and the effect of faults on
//! them.
//!
//! | fault | effect on the bytes that remain |
//! |---|---|
//! | throttle | they are sent at the new rate |
//! | loss | retransmissions, which take capacity and time |
//! | delay | their latency and round-trip time change |
//! | crash, freeze, partition | the stream stalls; after a timeout, its connection closes |
//!
//! A closed connection loses its messages, and both ends learn that the other is unreachable.
//! Streams deliver each message once and in order, whatever the network duplicates or reorders.
//! Taps act on a whole message when it is sent, and corruption when its last byte leaves.
//!
//! Streams couple all peers, so a simulation that has them is computed on one thread.

use core::time::Duration;

use peerglass_core::{Peer, Protocol, Time};
use peerglass_record::{Cause, DropCause};

use crate::connections::Lane;
use crate::deliver::{Arrival, stamp_of};
use crate::link_rules::LinkFaults;
use crate::links::Queued;
use crate::meter::{Account, ByteChange};
use crate::network::flow::Direction;
use crate::network::transport::IDLE_TIMEOUT;
use crate::network::{Detection, Packet};
use crate::queue::Stamp;
use crate::queue::ties::Ties;
use crate::shard::{Envelope, Executor, Input, Leg, Pending, source};
use crate::slab::Slab;
use crate::stepping::InFlight;
use crate::streams::{Item, Outage, Pair, Path, StreamEvent, Streams};
use crate::window::InFlightMut;
use crate::{Access, Host, LinkFault};

/// All streams, and the messages in them.
pub(crate) struct Bulk<P: Protocol> {
    streams: Streams,
    envelopes: Slab<Envelope<P>>,
    /// The next reading of the senders' [meters](crate::meter), while there are messages.
    reading: Time,
}

impl<P: Protocol> Clone for Bulk<P> {
    fn clone(&self) -> Self {
        Self {
            streams: self.streams.clone(),
            envelopes: self.envelopes.clone(),
            reading: self.reading,
        }
    }
}

impl<P: Protocol> Bulk<P> {
    pub(crate) fn new(seed: u64) -> Self {
        Self {
            streams: Streams::new(seed),
            envelopes: Slab::new(),
            reading: Time::ZERO,
        }
    }

    pub(crate) fn set_ties(&mut self, ties: Ties) {
        self.streams.ties = ties;
    }

    pub(crate) fn len(&self) -> usize {
        self.envelopes.len()
    }

    pub(crate) fn visit(&self, visit: &mut dyn FnMut(InFlight<'_, P::Message>)) {
        for ((from, to), item) in self.streams.items() {
            visit(InFlight::of(
                from,
                to,
                &self.envelopes[item.key],
                item.sent,
                None,
            ));
        }
    }

    /// Iterates over the messages in all streams, so that their `sent` records can be replaced.
    pub(crate) fn in_flight_mut(&mut self) -> impl Iterator<Item = InFlightMut<'_, P>> {
        let items = self.streams.items_mut();
        items.map(|((from, to), it)| (from, it.order, to, &self.envelopes[it.key], &mut it.sent))
    }

    /// Returns the time of the next stream event.
    pub(crate) fn next(&mut self) -> Option<Time> {
        let reading = (self.len() > 0).then_some(self.reading);
        self.streams.next().into_iter().chain(reading).min()
    }
}

impl<P: Protocol, H: Host<P>> Executor<'_, P, H> {
    /// Returns whether a message travels on a stream.
    #[inline]
    pub(crate) fn is_streamed(
        &self,
        from: Peer,
        to: Peer,
        message: &P::Message,
        bytes: u64,
    ) -> bool {
        let is_large = |threshold| bytes >= threshold && !P::is_packet(message);
        let is_bulk = |threshold| P::streamed(message).is_some() || is_large(threshold);
        from != to && self.world.network.bulk.is_some_and(is_bulk)
    }

    /// Notifies the protocol if a message avoids a packet fault only because its size puts it on a
    /// stream.
    fn note_avoided_fault(&self, queued: &Queued<P>) {
        let Packet { from, to, .. } = queued.packet;
        let message = &queued.envelope.message;
        if P::streamed(message).is_none()
            && let Some(fault) = self.world.fault_of_packets_only(from, to)
        {
            P::note_spared(&self.world.config, message, fault);
        }
    }

    /// Notifies the protocol if the message with this `key` survived `fault`, which dropped all
    /// packets, only because its size put it on a stream.
    fn note_survived_outage(&mut self, (from, to): Pair, key: usize, fault: &'static str) {
        let world = self.world;
        let can_arrive = self.is_up(from) && self.is_up(to);
        let message = &self.bulk().envelopes[key].message;
        if can_arrive && P::streamed(message).is_none() {
            P::note_spared(&world.config, message, fault);
        }
    }

    /// Appends a message to its stream.
    pub(crate) fn stream(&mut self, queued: Queued<P>) {
        let Packet { from, to, order } = queued.packet;
        let bytes = u64::from(queued.envelope.bytes);
        let account = queued.account();
        let bulk = P::streamed(&queued.envelope.message).unwrap_or(0);
        self.note_avoided_fault(&queued);
        let arrival = match self.admit(&queued) {
            Ok(arrival) => arrival,
            Err(why) => {
                self.drop_queued(&queued, why);
                self.meter_unsent(from, account, bytes);
                self.read_meter(from);
                return self.report_written(from, to, bulk, queued.sent);
            }
        };
        let item = Item {
            key: 0,
            order,
            bytes,
            unsent: bytes,
            bulk,
            is_corrupt: arrival.corrupt,
            latency: arrival.arrives.since(self.shard.now),
            sent: queued.sent,
        };
        let copy = arrival.copy.map(|_| self.duplicate(&queued.envelope));
        self.meter(from, account, ByteChange::Queued(bytes));
        self.check_stream_meter((from, to));
        self.enqueue((from, to), item, queued.envelope);
        if let Some(copy) = copy {
            let item = Item {
                order: self.shard.expect_slot(from).tick(),
                unsent: 0,
                bulk: 0,
                ..item
            };
            self.enqueue((from, to), item, copy);
        }
    }

    /// Applies taps and NATs, which act on a whole message when it is sent.
    fn admit(&mut self, queued: &Queued<P>) -> Result<Arrival, DropCause> {
        let world = self.world;
        let packet = &queued.packet;
        let latency = (world.network).latency_of(world.quantiles.as_deref(), world.seed, packet);
        let mut arrival = Arrival::at(self.shard.now + latency);
        self.apply_faults(packet, queued.faults, &mut arrival)?;
        let mapped = self.map_outbound(packet.from, packet.to);
        let is_open = self.passes_nat(packet.from, packet.to, mapped);
        is_open.then_some(arrival).ok_or(DropCause::Filtered)
    }

    fn enqueue(&mut self, (from, to): Pair, item: Item, envelope: Envelope<P>) {
        let now = self.shard.now;
        let order = item.order;
        self.reserve_position(from, to, order);
        let dial = self.connect(&Packet { from, to, order }, Lane::Stream);
        // Wait for the packets that the links are already transmitting: they began before this
        // stream, so they were not deducted from its capacity.
        let busy = |peer, direction| self.shard.slot(peer)?.links.as_ref()?.busy_until(direction);
        let busy = busy(from, Direction::Up).max(busy(to, Direction::Down));
        let ready = (dial, busy.unwrap_or(now));
        let path = (self.world.transport, self.path((from, to)));
        if let Some(bulk) = &mut self.shard.bulk {
            if bulk.len() == 0 {
                bulk.reading = self.world.next_reading(now);
            }
            let key = bulk.envelopes.insert(envelope);
            (bulk.streams).push(now, (from, to), path, ready, Item { key, ..item });
        }
        self.handle_stream_events();
    }

    /// Processes the stream events that are due at `now`.
    pub(crate) fn run_streams(&mut self, now: Time) {
        self.shard.now = self.shard.now.max(now);
        let now = self.shard.now;
        let mut senders = Vec::new();
        if let Some(bulk) = &mut self.shard.bulk {
            bulk.streams.run(now);
            if now >= bulk.reading {
                bulk.reading = self.world.next_reading(now);
                senders = bulk.streams.measure(now);
            }
        }
        self.handle_stream_events();
        senders.into_iter().for_each(|from| self.read_meter(from));
    }

    /// Applies a fault or its end to the streams of `peer`, or to all streams.
    pub(crate) fn reroute_streams(&mut self, peer: Option<Peer>) {
        let pairs = self.shard.bulk.as_ref().map(|it| it.streams.pairs(peer));
        for pair in pairs.unwrap_or_default() {
            let path = self.path(pair);
            if let Some(bulk) = &mut self.shard.bulk {
                bulk.streams.set_path(self.shard.now, pair, path);
            }
        }
        self.handle_stream_events();
    }

    /// Closes the stale connections of a peer that is about to start.
    pub(crate) fn reset_streams(&mut self, peer: Peer) {
        if let Some(bulk) = self.shard.bulk.as_mut() {
            bulk.streams.reset(self.shard.now, peer);
        }
        self.handle_stream_events();
    }

    /// Pauses the streams of an access link while it transmits a packet of `bytes`.
    #[inline]
    pub(crate) fn preempt_streams(&mut self, link: (Peer, Direction), bytes: u64) {
        if let Some(bulk) = &mut self.shard.bulk {
            bulk.streams.yield_to(self.shard.now, link, bytes);
        }
    }

    fn handle_stream_events(&mut self) {
        let events = self.shard.bulk.as_mut().map(|it| it.streams.take_events());
        let mut events = events.unwrap_or_default();
        (self.world.ties).order_connections(self.shard.now, &mut events, |(pair, _)| *pair);
        let mut redials = Vec::new();
        for ((from, to), event) in events {
            // The receiver's acknowledgements keep its NAT mapping alive.
            if matches!(event, StreamEvent::Progress(..) | StreamEvent::Left(..)) {
                self.map_outbound(to, from);
            }
            match event {
                StreamEvent::Redial => redials.push((from, to)),
                StreamEvent::Written(item) => self.report_written(from, to, item.bulk, item.sent),
                StreamEvent::Progress(bytes, time) => {
                    let input = Input::Arriving { from, bytes };
                    self.schedule((from, to), time, Cause::NONE, input);
                }
                StreamEvent::Moved { key, bytes } => {
                    let account = Account::of(to, &self.bulk().envelopes[key].message);
                    self.meter(from, account, ByteChange::Left(bytes));
                    self.check_stream_meter((from, to));
                }
                StreamEvent::Left(item, time) => self.leave_stream((from, to), &item, time),
                StreamEvent::SurvivedOutage { key, fault } => {
                    self.note_survived_outage((from, to), key, fault)
                }
                StreamEvent::Lost(item, why) => {
                    let queued = self.take_from_stream((from, to), &item);
                    self.meter(from, queued.account(), ByteChange::Discarded(item.unsent));
                    self.discard(queued, why);
                    self.check_stream_meter((from, to));
                }
                StreamEvent::Closed => {
                    for (me, peer) in [(from, to), (to, from)] {
                        if self.is_up(me) {
                            self.disconnect(me, peer);
                            let input = Input::Unreachable {
                                peer,
                                is_dial: false,
                            };
                            self.schedule((me, me), self.shard.now, Cause::NONE, input);
                        }
                    }
                }
            }
        }
        redials.dedup();
        redials.into_iter().for_each(|pair| self.redial(pair));
    }

    /// Makes the next attempt of the handshake that a stream waits for.
    fn redial(&mut self, (from, to): Pair) {
        let now = self.shard.now;
        let order = to.0.into();
        let dial = self.connect(&Packet { from, to, order }, Lane::Stream);
        self.bulk().streams.set_dial(now, (from, to), dial);
        self.handle_stream_events();
    }

    /// Handles a message whose last byte has left, and arrives at `time`.
    fn leave_stream(&mut self, (from, to): Pair, item: &Item, time: Time) {
        let mut queued = self.take_from_stream((from, to), item);
        let incarnation = self.shard.expect_slot(to).incarnation;
        queued.envelope.leg = Leg::Stream { incarnation };
        self.note_avoided_fault(&queued);
        let mut faults = LinkFaults::default();
        faults.add(LinkFault::Corrupt(self.faults_of(&queued, 0).corrupt));
        faults.add(LinkFault::Corrupt(self.world.network.impairment.corrupt));
        let mut arrival = Arrival::at(time);
        arrival.corrupt = item.is_corrupt;
        let passes = self
            .apply_faults(&queued.packet, faults, &mut arrival)
            .is_ok();
        if passes && (!arrival.corrupt || self.corrupt(&mut queued)) {
            self.schedule_arrival(stamp_of(queued.packet, time), queued.envelope, item.sent);
        } else {
            self.discard(queued, DropCause::Corrupt);
        }
    }

    fn take_from_stream(&mut self, (from, to): Pair, item: &Item) -> Queued<P> {
        let order = item.order;
        let envelope = self.bulk().envelopes.remove(item.key);
        Queued::new(Packet { from, to, order }, envelope, item.sent)
    }

    fn bulk(&mut self) -> &mut Bulk<P> {
        self.shard.bulk.as_mut().expect("only streams have items")
    }

    /// Corrects the sender's count of transmitted bytes if its error is too large for the slower of
    /// the stream's two access links.
    fn check_stream_meter(&mut self, (from, to): Pair) {
        let rates = [self.access_of(from).up.rate, self.access_of(to).down.rate];
        self.check_meter(from, rates.into_iter().flatten().min());
    }

    /// Reports to `from` that bulk data for `to` was written or discarded.
    pub(crate) fn report_written(&mut self, from: Peer, to: Peer, bytes: u32, cause: Cause) {
        if bytes > 0 {
            let incarnation = self.shard.expect_slot(from).incarnation;
            let input = Input::Written {
                to,
                bytes,
                incarnation,
            };
            self.schedule((from, from), self.shard.now, cause, input);
        }
    }

    fn schedule(&mut self, (from, to): Pair, time: Time, cause: Cause, input: Input<P, H>) {
        let stamp = Stamp {
            time,
            dest: to.0,
            source: source(from),
            order: self.shard.expect_slot(from).tick(),
        };
        self.shard.push(stamp, Pending { cause, input });
    }

    /// Returns the current rates and route of a stream, and the outage that blocks it, if any.
    fn path(&self, (from, to): Pair) -> Path {
        let route = self.world.route(from, to);
        let indefinite = |timeout, cause| Outage {
            until: Time::MAX,
            timeout,
            cause,
        };
        // A partition also blocks the refusal that would reveal a crash.
        let timeout = match route.is_cut {
            true => IDLE_TIMEOUT,
            false => self.crash_timeout(route.round_trip),
        };
        let down = |cause| indefinite(timeout, cause);
        let freeze_end = self.frozen_until(from).max(self.frozen_until(to));
        let outage = if self.shard.slot(to).is_none() {
            Some(down(DropCause::NoSuchPeer))
        } else if !self.is_up(from) {
            Some(down(DropCause::Closed))
        } else if !self.is_up(to) {
            Some(down(DropCause::PeerDown))
        } else if route.is_cut {
            Some(indefinite(IDLE_TIMEOUT, DropCause::Fault))
        } else if route.loss >= 1.0 {
            Some(indefinite(IDLE_TIMEOUT, DropCause::Loss))
        } else {
            (self.shard.now < freeze_end).then_some(Outage {
                until: freeze_end,
                ..indefinite(IDLE_TIMEOUT, DropCause::Closed)
            })
        };
        Path {
            up: self.access_of(from).up.rate,
            down: self.access_of(to).down.rate,
            route,
            outage,
        }
    }

    /// Returns how long a connection outlives one of its peers.
    fn crash_timeout(&self, round_trip: Duration) -> Duration {
        let detection = match self.world.network.detection {
            Detection::Never => IDLE_TIMEOUT,
            Detection::RoundTrip => round_trip,
            Detection::After(delay) => round_trip / 2 + delay,
        };
        detection.max(self.world.transport.detection(true))
    }

    /// Returns the current access links of `peer`, or the default ones if it does not exist.
    pub(crate) fn access_of(&self, peer: Peer) -> Access {
        self.shard
            .slot(peer)
            .map_or(self.world.network.access, |slot| {
                slot.access(&self.world.access_classes)
            })
    }
}
