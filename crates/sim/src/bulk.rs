//! Bulk data: which messages travel on [streams](crate::streams), and how faults reach them.
//!
//! | fault | effect on the bytes that remain |
//! |---|---|
//! | throttle | another rate |
//! | loss | retransmissions, which take capacity and time |
//! | delay | another latency and round-trip time |
//! | crash, freeze, partition | the stream stalls; after a timeout, its connection closes |
//!
//! A closed connection loses its messages, and both ends learn that the other is unreachable.
//! Streams deliver each message once and in order, whatever the network duplicates or reorders.
//! Taps and corruption still act on whole messages.
//!
//! Streams couple all peers, so a simulation that has them is computed on one thread.

use core::time::Duration;

use peerglass_core::{Peer, Protocol, Time};
use peerglass_record::{Cause, DropCause};

use crate::connections::Lane;
use crate::deliver::Passage;
use crate::link_rules::LinkFaults;
use crate::network::flow::Direction;
use crate::network::transport::IDLE_TIMEOUT;
use crate::network::{Detection, Packet};
use crate::queue::Stamp;
use crate::shard::{Input, Parcel, Pending, Stage, source};
use crate::slab::Slab;
use crate::streams::{Item, News, Outage, Pair, Path, Streams};
use crate::window::Flight;
use crate::{Access, Host, InFlight, LinkFault};

/// All streams, and the messages in them.
pub(crate) struct Bulk<P: Protocol> {
    streams: Streams,
    parcels: Slab<Parcel<P>>,
}

impl<P: Protocol> Clone for Bulk<P> {
    fn clone(&self) -> Self {
        Self {
            streams: self.streams.clone(),
            parcels: self.parcels.clone(),
        }
    }
}

impl<P: Protocol> Bulk<P> {
    pub(crate) fn new(seed: u64) -> Self {
        Self {
            streams: Streams::new(seed),
            parcels: Slab::new(),
        }
    }

    pub(crate) fn len(&self) -> usize {
        self.parcels.len()
    }

    pub(crate) fn visit(&self, visit: &mut dyn FnMut(InFlight<'_, P::Message>)) {
        for ((from, to), item) in self.streams.items() {
            visit(InFlight::of(
                from,
                to,
                &self.parcels[item.key],
                item.sent,
                None,
            ));
        }
    }

    pub(crate) fn flights(&mut self) -> impl Iterator<Item = Flight<'_, P>> {
        let items = self.streams.items_mut();
        items.map(|((from, to), it)| (from, it.order, to, &self.parcels[it.key], &mut it.sent))
    }

    /// Returns when something next happens on a stream.
    pub(crate) fn next(&mut self) -> Option<Time> {
        self.streams.next()
    }
}

impl<P: Protocol, H: Host<P>> Stage<'_, P, H> {
    /// Returns whether a message travels on a stream.
    #[inline]
    pub(crate) fn is_streamed(
        &self,
        from: Peer,
        to: Peer,
        message: &P::Message,
        bytes: u64,
    ) -> bool {
        let Some(least) = self.world.network.bulk.filter(|_| from != to) else {
            return false;
        };
        if P::streamed(message).is_some() {
            return true;
        }
        let is_large = bytes >= least && !P::is_packet(message);
        if is_large && let Some(fault) = self.world.fault_of_packets_only(from, to) {
            P::note_spared(&self.world.config, message, fault);
        }
        is_large
    }

    /// Appends a message to its stream.
    pub(crate) fn stream(
        &mut self,
        packet: Packet,
        (mut parcel, bytes): (Parcel<P>, u64),
        sent: Cause,
        tapped: Option<&LinkFaults>,
    ) {
        let Packet { from, to, order } = packet;
        let bulk = P::streamed(&parcel.message).unwrap_or(0);
        let passage = self.admit(&packet, bytes, tapped).and_then(|passage| {
            if passage.corrupt {
                let garbled = self.garble(&packet, &parcel.message, bytes, sent);
                parcel.message = garbled.ok_or(DropCause::Corrupt)?;
            }
            Ok(passage)
        });
        let passage = match passage {
            Ok(passage) => passage,
            Err(why) => {
                self.lose(from, to, &parcel.message, bytes, why, sent);
                return self.report_written(from, to, bulk, sent);
            }
        };
        let item = Item {
            key: 0,
            order,
            bytes,
            bulk,
            latency: passage.arrives.since(self.shard.now),
            sent,
        };
        parcel.queued = true;
        let copy = passage.copy.map(|_| parcel.clone());
        self.enqueue((from, to), item, parcel);
        if let Some(copy) = copy {
            self.shard.counts.duplicated += 1;
            self.shard.counts.in_flight += 1;
            let (order, bulk) = (self.shard.own(from).tick(), 0);
            self.enqueue(
                (from, to),
                Item {
                    order,
                    bulk,
                    ..item
                },
                copy,
            );
        }
    }

    /// Applies what acts on a whole message: taps, corruption and NATs.
    fn admit(
        &mut self,
        packet: &Packet,
        bytes: u64,
        tapped: Option<&LinkFaults>,
    ) -> Result<Passage, DropCause> {
        let (world, now, Packet { from, to, .. }) = (self.world, self.shard.now, *packet);
        let mut faults = tapped.copied().unwrap_or_default();
        if u32::try_from(bytes).is_err() {
            return Err(DropCause::TooLong);
        } else if faults.cut {
            return Err(DropCause::Fault);
        }
        let rules = world.link_rules.faults_for(from, to, LinkFaults::default());
        faults.add(LinkFault::Corrupt(rules.corrupt));
        faults.add(LinkFault::Corrupt(world.network.impairment.corrupt));
        let mut passage = Passage {
            arrives: now + (world.network).latency_of(world.curve.as_deref(), world.seed, packet),
            copy: None,
            corrupt: false,
        };
        self.befall(packet, faults, &mut passage)?;
        let mapped = self.map_outbound(from, to);
        let is_open = self.passes_nat(from, to, mapped);
        is_open.then_some(passage).ok_or(DropCause::Filtered)
    }

    fn enqueue(&mut self, (from, to): Pair, item: Item, parcel: Parcel<P>) {
        let order = item.order;
        self.take_place(from, to, order);
        let ready = self.connect(&Packet { from, to, order }, Lane::Stream);
        // Packets that are on the uplink already have taken no capacity from this stream.
        let ready = ready.max(self.shard.own(from).up_busy);
        let (now, path) = (
            self.shard.now,
            (self.world.transport, self.path((from, to))),
        );
        if let Some(bulk) = &mut self.shard.bulk {
            let key = bulk.parcels.insert(parcel);
            (bulk.streams).push(now, (from, to), path, ready, Item { key, ..item });
        }
        self.act_on_news();
    }

    /// Does what is due on the streams at `now`.
    pub(crate) fn run_streams(&mut self, now: Time) {
        self.shard.now = self.shard.now.max(now);
        if let Some(bulk) = &mut self.shard.bulk {
            bulk.streams.run(self.shard.now);
        }
        self.act_on_news();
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
        self.act_on_news();
    }

    /// Closes the connections of a peer that is about to start, and knows nothing of them.
    pub(crate) fn reset_streams(&mut self, peer: Peer) {
        if let Some(bulk) = self.shard.bulk.as_mut() {
            bulk.streams.reset(self.shard.now, peer);
        }
        self.act_on_news();
    }

    /// Takes the capacity for a packet from the streams of an access link.
    #[inline]
    pub(crate) fn overtake_streams(&mut self, link: (Peer, Direction), bytes: u64) {
        if let Some(bulk) = &mut self.shard.bulk {
            bulk.streams.yield_to(self.shard.now, link, bytes);
        }
    }

    fn act_on_news(&mut self) {
        let news = self.shard.bulk.as_mut().map(|it| it.streams.take_news());
        for ((from, to), news) in news.unwrap_or_default() {
            // The receiver's acknowledgements keep its NAT mapping alive.
            if matches!(news, News::Progress(..) | News::Left(..)) {
                self.map_outbound(to, from);
            }
            match news {
                News::Written(item) => self.report_written(from, to, item.bulk, item.sent),
                News::Progress(bytes, time) => {
                    let input = Input::Arriving { from, bytes };
                    self.schedule((from, to), time, Cause::NONE, input);
                }
                News::Left(item, time) => {
                    let stamp = Stamp {
                        time,
                        dest: to.0,
                        source: source(from),
                        order: item.order,
                    };
                    let parcel = self.unload(&item);
                    self.launch(stamp, parcel, item.sent);
                }
                News::Lost(item, why) => {
                    let message = self.unload(&item).message;
                    self.vacate(from, to, item.order);
                    self.lose(from, to, &message, item.bytes, why, item.sent);
                }
                News::Closed => {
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
    }

    fn unload(&mut self, item: &Item) -> Parcel<P> {
        let bulk = self.shard.bulk.as_mut();
        let bulk = bulk.expect("only streams have items");
        bulk.parcels.remove(item.key)
    }

    /// Reports to `from` that bulk data for `to` was written or given up.
    pub(crate) fn report_written(&mut self, from: Peer, to: Peer, bytes: u32, cause: Cause) {
        if bytes > 0 {
            let life = self.shard.own(from).life;
            let input = Input::Written { to, bytes, life };
            self.schedule((from, from), self.shard.now, cause, input);
        }
    }

    fn schedule(&mut self, (from, to): Pair, time: Time, cause: Cause, input: Input<P, H>) {
        let stamp = Stamp {
            time,
            dest: to.0,
            source: source(from),
            order: self.shard.own(from).tick(),
        };
        self.shard.push(stamp, Pending { cause, input });
    }

    fn path(&self, (from, to): Pair) -> Path {
        let route = self.world.route(from, to);
        let lasting = |timeout, cause| Outage {
            until: Time::MAX,
            timeout,
            cause,
        };
        let down = |cause| lasting(self.crash_timeout(route.round_trip), cause);
        let thawed = self.frozen_until(from).max(self.frozen_until(to));
        let outage = if self.shard.slot(to).is_none() {
            Some(down(DropCause::NoSuchPeer))
        } else if !self.is_up(from) {
            Some(down(DropCause::Closed))
        } else if !self.is_up(to) {
            Some(down(DropCause::PeerDown))
        } else if route.is_cut {
            Some(lasting(IDLE_TIMEOUT, DropCause::Fault))
        } else if route.loss >= 1.0 {
            Some(lasting(IDLE_TIMEOUT, DropCause::Loss))
        } else {
            (self.shard.now < thawed).then_some(Outage {
                until: thawed,
                ..lasting(IDLE_TIMEOUT, DropCause::Closed)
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

    /// The access links that `peer` has at the moment; the network's for one that does not exist.
    pub(crate) fn access_of(&self, peer: Peer) -> Access {
        self.shard
            .slot(peer)
            .map_or(self.world.network.access, |slot| {
                slot.access(&self.world.accesses)
            })
    }
}
