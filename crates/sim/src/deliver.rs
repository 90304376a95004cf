//! The path of a message, from a protocol's send until its [arrival](crate::arrival).
//!
//! ```text
//!   send ──▶ uplink ──▶ rules, network ──▶ (queue) ──▶ arrive ──▶ downlink ──▶ newer rules ──▶ handler
//!            │full      │cut, lost, corrupt            │down      │full        │cut, lost
//!            ▼          ▼                              ▼          ▼            ▼
//!          dropped    dropped                        dropped    dropped      dropped
//!                                                      ╰──▶ (queue) ──▶ unreachable, at the sender
//! ```
//!
//! A packet keeps its sender's counter all the way, so each of its events has a unique position in
//! the event order. It queues in rate-limited [links](crate::links). Once it has left its sender,
//! it arrives even if the sender crashes. Bulk data takes a separate path to the receiver
//! ([`crate::bulk`]).

use core::time::Duration;

use peerglass_core::codec::PacketView;
use peerglass_core::internal::stored_text::InterceptedText;
use peerglass_core::{Describe, Peer, Protocol, Rng, Time};
use peerglass_record::internal::JournalExt;
use peerglass_record::{Cause, Described, DropCause, What};

use crate::Host;
use crate::fault::LinkFault;
use crate::link_rules::LinkFaults;
use crate::links::Queued;
use crate::meter::Account;
use crate::network::flow::Direction;
use crate::network::{Packet, Source, Transport, Verdict};
use crate::queue::Stamp;
use crate::shard::{Envelope, Executor, Input, Leg, Pending, source};
use crate::world::Interception;

/// Separates the RNG of link rules from that of the network.
const LINK_RULE_SALT: u64 = 0x7765_6174_6865_7221;

/// The outcome of a packet that the network does not drop.
pub(crate) struct Arrival {
    pub(crate) arrives: Time,
    /// When a second copy arrives, if it was duplicated.
    pub(crate) copy: Option<Time>,
    pub(crate) corrupt: bool,
}

impl Arrival {
    /// Returns the arrival of a packet that arrives once and intact.
    pub(crate) fn at(arrives: Time) -> Self {
        Self {
            arrives,
            copy: None,
            corrupt: false,
        }
    }
}

/// Returns the stamp of an event at the receiver of `packet`.
pub(crate) fn stamp_of(packet: Packet, time: Time) -> Stamp {
    Stamp {
        time,
        dest: packet.to.0,
        source: source(packet.from),
        order: packet.order,
    }
}

/// Returns the packet whose arrival has this stamp.
#[inline]
pub(crate) fn packet_of(stamp: Stamp) -> Packet {
    Packet {
        from: Peer(stamp.source.wrapping_sub(1)),
        to: Peer(stamp.dest),
        order: stamp.order,
    }
}

/// Returns the record of what taps did to the message `name`.
pub(crate) fn intercepted(name: &str, to: Peer, faults: &LinkFaults) -> What {
    let done = match faults {
        LinkFaults { cut: true, .. } => InterceptedText::Dropped,
        LinkFaults { delay, .. } if !delay.is_zero() => InterceptedText::Delayed(*delay),
        LinkFaults { duplicate, .. } if *duplicate > 0.0 => InterceptedText::Duplicated,
        _ => InterceptedText::Impaired,
    };
    What::Fault {
        name: "intercepted",
        detail: done.print(name, to).into(),
    }
}

impl<P: Protocol, H: Host<P>> Executor<'_, P, H> {
    /// Sends a message, and returns its `sent` record.
    #[inline]
    pub(crate) fn send(
        &mut self,
        from: Peer,
        to: Peer,
        message: P::Message,
        cause: Cause,
    ) -> Cause {
        if self.allows_fast_path(from, to) {
            self.dispatch::<true>(from, to, message, cause, None)
        } else if self.world.taps.is_empty() {
            self.dispatch::<false>(from, to, message, cause, None)
        } else {
            self.send_tapped(from, to, message, cause)
        }
    }

    /// Sends a message with the faults that taps apply to it, then the messages that they inject.
    #[cold]
    fn send_tapped(&mut self, from: Peer, to: Peer, message: P::Message, cause: Cause) -> Cause {
        let view = PacketView {
            time: self.shard.now,
            from,
            to,
            message: &message,
            bytes: self.world.frames.wire_len(&message),
        };
        let mut faults = LinkFaults::default();
        let mut others = Vec::new();
        for action in self.world.taps.iter().flat_map(|tap| tap(&view)) {
            match action {
                Interception::Fault(fault) => faults.add(fault),
                Interception::Replace(message) => {
                    faults.add(LinkFault::Cut);
                    others.push(("replaced", to, message));
                }
                Interception::Inject { to, message } => others.push(("injected", to, message)),
            }
        }
        let name = message.name();
        let cause = self.dispatch::<false>(from, to, message, cause, Some(&faults));
        if self.world.records_taps && others.is_empty() && faults != LinkFaults::default() {
            let what = |_: &mut _| intercepted(name, to, &faults);
            self.log.note(self.shard.now, from, cause, what);
        }
        for (name, to, message) in others {
            self.send_injected(name, from, to, message, cause);
        }
        cause
    }

    /// Sends an injected or replacement message, and records it as the fault `name`.
    fn send_injected(
        &mut self,
        name: &'static str,
        from: Peer,
        to: Peer,
        message: P::Message,
        cause: Cause,
    ) {
        let cause = self.log.note(self.shard.now, from, cause, |words| {
            let detail = format!("{} to {to}", words.in_words(&message)).into();
            What::Fault { name, detail }
        });
        self.dispatch::<false>(from, to, message, cause, None);
    }

    /// Sends a message that the caller injected on behalf of `from`.
    pub(crate) fn injected(&mut self, from: Peer, (to, message): (Peer, P::Message)) {
        if self.is_up(from) {
            self.send_injected("injected", from, to, message, Cause::NONE);
        } else {
            self.shard.counts.ignored += 1;
        }
    }

    /// Counts, records and routes a message. Returns its `sent` record.
    ///
    /// `FAST` selects the fast path that most messages take, where only loss and latency apply.
    /// The caller must have checked [`Executor::allows_fast_path`].
    #[inline]
    fn dispatch<const FAST: bool>(
        &mut self,
        from: Peer,
        to: Peer,
        message: P::Message,
        cause: Cause,
        tapped: Option<&LinkFaults>,
    ) -> Cause {
        let bytes = self.world.frames.wire_len(&message);
        let kind = self.shard.totals.kind(message.name());
        self.shard.totals.sent(kind, bytes);
        self.shard.counts.in_flight += 1;
        let view = PacketView {
            time: self.shard.now,
            from,
            to,
            message: &message,
            bytes,
        };
        let cause = self.log.note_sent(&view, self.world.frames.codec(), cause);
        let order = self.shard.expect_slot(from).tick();
        let packet = Packet { from, to, order };
        let Ok(size) = u32::try_from(bytes) else {
            self.record_drop(from, to, &message, bytes, DropCause::TooLong, cause);
            self.meter_unsent(from, Account::of(to, &message), bytes);
            self.read_meter(from);
            return cause;
        };
        let rules = self.world.link_rules.count;
        let envelope: Envelope<P> = Envelope {
            message,
            bytes: size,
            source: Source::PUBLIC,
            leg: Leg::Network { rules },
        };
        if FAST {
            self.send_fast(packet, envelope, cause);
            return cause;
        }
        let mut queued = Queued::new(packet, envelope, cause);
        queued.faults = tapped.copied().unwrap_or_default();
        if self.is_streamed(from, to, &queued.envelope.message, bytes) {
            self.stream(queued);
            return cause;
        }
        self.reserve_position(from, to, order);
        if from == to {
            let arrives = self.shard.now + self.world.network.loopback;
            self.schedule_arrival(stamp_of(packet, arrives), queued.envelope, cause);
        } else if self.must_queue(from, Direction::Up) {
            self.reserve_copy(&mut queued);
            queued.transmission = self
                .needs_connection(&queued)
                .then(|| self.begin_transmission(&queued));
            self.queue(from, Direction::Up, queued);
        } else {
            self.leave_uplink(queued);
        }
        cause
    }

    /// Fast path: only loss and latency apply.
    #[inline(always)]
    fn send_fast(&mut self, packet: Packet, envelope: Envelope<P>, cause: Cause) {
        let world = self.world;
        let Packet { from, to, .. } = packet;
        let after = if from == to {
            Some(world.network.loopback)
        } else {
            let in_loss_burst = &mut self.shard.expect_slot(from).in_loss_burst;
            (world.network).delay_unless_lost(
                world.quantiles.as_deref(),
                world.seed,
                &packet,
                in_loss_burst,
            )
        };
        let Some(after) = after else {
            let bytes = envelope.bytes.into();
            self.record_drop(from, to, &envelope.message, bytes, DropCause::Loss, cause);
            return;
        };
        let stamp = stamp_of(packet, self.shard.now + after);
        let input = Input::Packet(envelope);
        self.shard.push(stamp, Pending { cause, input });
    }

    /// Handles a packet that has passed its sender's uplink or has waited for its connection. It
    /// may have to wait for a handshake or another retransmission.
    pub(crate) fn leave_uplink(&mut self, mut queued: Queued<P>) {
        if !self.needs_connection(&queued) {
            return self.transmit(queued);
        }
        match self.connection_delay(&mut queued) {
            None => self.discard(queued, DropCause::Loss),
            Some(Duration::ZERO) => self.transmit(queued),
            Some(delay) => self.hold_for_connection(self.shard.now + delay, queued),
        }
    }

    /// Returns whether a packet needs a connection, and no partition keeps it from dialling.
    fn needs_connection(&self, queued: &Queued<P>) -> bool {
        self.world.transport != Transport::Ideal && !self.faults_of(queued, 0).cut
    }

    /// Passes a packet from its sender to the network, which decides its outcome.
    fn transmit(&mut self, mut queued: Queued<P>) {
        let packet = queued.packet;
        let arrival = match self.arrival(&packet, self.faults_of(&queued, 0)) {
            Ok(arrival) => arrival,
            Err(why) => return self.discard(queued, why),
        };
        queued.envelope.source = self.map_outbound(packet.from, packet.to);
        let rules = self.world.link_rules.count;
        queued.envelope.leg = Leg::Network { rules };
        if let Some(time) = arrival.copy {
            // The duplicate gets its own counter, so its outcome is independent of the original's.
            let order =
                (queued.copy_order).unwrap_or_else(|| self.shard.expect_slot(packet.from).tick());
            let copy = self.duplicate(&queued.envelope);
            self.schedule_arrival(
                stamp_of(Packet { order, ..packet }, time),
                copy,
                queued.sent,
            );
        }
        if arrival.corrupt && !self.corrupt(&mut queued) {
            return self.discard(queued, DropCause::Corrupt);
        }
        self.schedule_arrival(
            stamp_of(packet, arrival.arrives),
            queued.envelope,
            queued.sent,
        );
    }

    /// Returns the arrival of a packet that leaves its sender now.
    fn arrival(&mut self, packet: &Packet, faults: LinkFaults) -> Result<Arrival, DropCause> {
        if faults.cut {
            return Err(DropCause::Fault);
        }
        let world = self.world;
        let now = self.shard.now;
        let is_reliable = world.transport != Transport::Ideal;
        let in_loss_burst =
            (!is_reliable).then_some(&mut self.shard.expect_slot(packet.from).in_loss_burst);
        let Verdict::Arrives {
            after,
            copy,
            corrupt,
        } = (world.network).verdict_with(
            world.quantiles.as_deref(),
            world.seed,
            packet,
            in_loss_burst,
        )
        else {
            return Err(DropCause::Loss);
        };
        let mut arrival = Arrival {
            arrives: now + after,
            copy: copy.map(|after| now + after),
            corrupt,
        };
        self.apply_faults(packet, faults, &mut arrival)?;
        Ok(arrival)
    }

    /// Returns a copy of a message, and counts it.
    pub(crate) fn duplicate(&mut self, envelope: &Envelope<P>) -> Envelope<P> {
        self.shard.counts.duplicated += 1;
        self.shard.counts.in_flight += 1;
        envelope.clone()
    }

    /// Flips bits in a message, replaces it with the decoded result, and records that. Returns
    /// false if the codec rejects it, or if there is no codec.
    #[cold]
    pub(crate) fn corrupt(&mut self, queued: &mut Queued<P>) -> bool {
        let Some(codec) = self.world.frames.codec() else {
            return false;
        };
        let now = self.shard.now;
        let Packet { from, to, order } = queued.packet;
        let mut rng = Rng::for_step(self.world.seed ^ LINK_RULE_SALT, from, !order);
        let view = PacketView {
            time: now,
            from,
            to,
            message: &queued.envelope.message,
            bytes: queued.envelope.bytes.into(),
        };
        let decoded = codec.damage(&view, &mut rng);
        self.log
            .note(now, from, queued.sent, |words| match &decoded {
                Ok(message) => What::Fault {
                    name: "garbled",
                    detail: words.in_words(message).into(),
                },
                Err(why) => What::Fault {
                    name: "garbled",
                    detail: format!("rejected: {why}").into(),
                },
            });
        decoded.map(|it| queued.envelope.message = it).is_ok()
    }

    /// Passes a packet through the sender's NAT, if any. Returns the source that the receiver sees.
    #[inline]
    pub(crate) fn map_outbound(&mut self, from: Peer, to: Peer) -> Source {
        let now = self.shard.now;
        let nat = self
            .shard
            .expect_slot(from)
            .condition
            .as_deref_mut()
            .and_then(|condition| condition.nat.as_mut());
        nat.map_or(Source::PUBLIC, |nat| nat.outbound(to, now))
    }

    /// Returns whether the NAT of `to`, if it has one, admits a packet.
    #[inline]
    pub(crate) fn passes_nat(&mut self, from: Peer, to: Peer, source: Source) -> bool {
        let now = self.shard.now;
        let condition = (self.shard.slot_mut(to)).and_then(|slot| slot.condition.as_deref_mut());
        let nat = condition.and_then(|condition| condition.nat.as_mut());
        nat.is_none_or(|nat| nat.inbound(from, source, now))
    }

    /// Returns a packet's own faults combined with those of the link rules, skipping the first
    /// `known` rules that were set.
    pub(crate) fn faults_of(&self, queued: &Queued<P>, known: u32) -> LinkFaults {
        let rules = &self.world.link_rules;
        let Packet { from, to, .. } = queued.packet;
        if rules.is_empty() {
            return queued.faults;
        }
        let mut faults = rules.faults_since(known, from, to, queued.faults);
        // A connection retransmits what link rules lose, unless they lose everything.
        if self.world.transport != Transport::Ideal && faults.loss < 1.0 {
            faults.loss = queued.faults.loss;
        }
        faults
    }

    /// Applies `faults` to the arrival of a packet, or returns why it is dropped.
    pub(crate) fn apply_faults(
        &self,
        packet: &Packet,
        faults: LinkFaults,
        arrival: &mut Arrival,
    ) -> Result<(), DropCause> {
        if faults == LinkFaults::default() {
            return Ok(());
        }
        let mut rng = Rng::for_step(self.world.seed ^ LINK_RULE_SALT, packet.from, packet.order);
        if faults.cut || rng.chance(faults.loss) {
            return Err(DropCause::Fault);
        }
        arrival.arrives += faults.delay;
        arrival.copy = arrival.copy.map(|copy| copy + faults.delay);
        arrival.corrupt |= rng.chance(faults.corrupt);
        if rng.chance(faults.duplicate) {
            arrival.copy = arrival
                .copy
                .or(Some(arrival.arrives + Duration::from_nanos(1)));
        }
        Ok(())
    }

    /// Drops a message that has not left its sender, and unblocks the messages behind it.
    pub(crate) fn discard(&mut self, queued: Queued<P>, why: DropCause) {
        self.drop_queued(&queued, why);
        let Packet { from, to, order } = queued.packet;
        self.free_position(from, to, order);
    }

    pub(crate) fn drop_queued(&mut self, queued: &Queued<P>, why: DropCause) {
        let Packet { from, to, .. } = queued.packet;
        let envelope = &queued.envelope;
        self.record_drop(
            from,
            to,
            &envelope.message,
            envelope.bytes.into(),
            why,
            queued.sent,
        );
    }

    /// Counts a message in flight as dropped, and returns the record of the drop.
    pub(crate) fn record_drop(
        &mut self,
        from: Peer,
        to: Peer,
        message: &P::Message,
        bytes: u64,
        why: DropCause,
        cause: Cause,
    ) -> Cause {
        self.shard.counts.in_flight -= 1;
        let kind = self.shard.totals.kind(message.name());
        self.shard.totals.dropped(kind, why);
        self.log
            .note_traffic(self.shard.now, from, cause, |_| What::Dropped {
                to,
                message: Described::name_of(message),
                bytes,
                why,
            })
    }
}
