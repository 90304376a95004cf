//! The receiver's end of a message's [path](crate::deliver): its NAT, its downlink and its handler.
//!
//! A message that finds its receiver down is refused, and the sender learns of that after the
//! network's detection time. So is a message of a stream whose receiver has restarted: its
//! connection is gone, and delivering it could leave a gap in the stream.

use peerglass_core::codec::PacketView;
use peerglass_core::{Describe, Peer, Protocol, Time};
use peerglass_record::internal::JournalExt;
use peerglass_record::{Cause, DropCause, What};

use crate::Host;
use crate::deliver::{Arrival, packet_of, stamp_of};
use crate::links::Queued;
use crate::network::flow::Direction;
use crate::network::{Packet, Transport};
use crate::queue::Stamp;
use crate::shard::{Envelope, Executor, Input, Leg, Pending, source};
use crate::slot::State;

/// Separates a packet's RNG at the downlink from that at the uplink.
const DOWNLINK_SALT: u64 = 1 << 62;

impl<P: Protocol, H: Host<P>> Executor<'_, P, H> {
    /// Handles a message that reaches its receiver's NAT and downlink or, once it has passed them,
    /// the receiver.
    #[inline]
    pub(crate) fn arrive(&mut self, stamp: Stamp, envelope: Envelope<P>, cause: Cause) {
        let packet = packet_of(stamp);
        let Some(slot) = self.shard.slot(packet.to) else {
            return self.refuse(packet, &envelope, DropCause::NoSuchPeer, cause);
        };
        if slot.state != State::Up {
            return self.refuse(packet, &envelope, DropCause::PeerDown, cause);
        }
        if matches!(envelope.leg, Leg::Stream { incarnation } if incarnation != slot.incarnation) {
            return self.refuse(packet, &envelope, DropCause::Closed, cause);
        }
        // With `fast_path`, no link has a rate limit, unless the peer's `Condition` sets one.
        let is_direct = self.fast_path && slot.condition.is_none();
        if is_direct || envelope.leg == Leg::Delivery {
            self.deliver(packet.from, packet.to, envelope, cause);
        } else {
            self.enter_downlink(Queued::new(packet, envelope, cause));
        }
    }

    /// Passes a message through its receiver's NAT, and into the downlink.
    fn enter_downlink(&mut self, queued: Queued<P>) {
        let Packet { from, to, .. } = queued.packet;
        let is_packet = matches!(queued.envelope.leg, Leg::Network { .. }) && from != to;
        if is_packet && !self.passes_nat(from, to, queued.envelope.source) {
            // The drop is silent: the sender is not notified, as on the Internet.
            return self.drop_queued(&queued, DropCause::Filtered);
        }
        let passed = if is_packet && self.must_queue(to, Direction::Down) {
            return self.queue(to, Direction::Down, queued);
        } else if self.world.fifo && self.must_queue(to, Direction::Down) {
            self.queue_behind_packets(queued)
        } else {
            Some(queued)
        };
        if let Some(queued) = passed {
            self.deliver_at(queued, self.shard.now);
        }
    }

    /// Handles a message that has passed its receiver's downlink. Link rules that were set after a
    /// packet left its sender apply now.
    pub(crate) fn leave_downlink(&mut self, mut queued: Queued<P>) {
        let faults = match queued.envelope.leg {
            Leg::Network { rules } => self.faults_of(&queued, rules),
            Leg::Stream { .. } | Leg::Delivery => queued.faults,
        };
        let packet = queued.packet;
        let mut arrival = Arrival::at(self.shard.now);
        let order = packet.order ^ DOWNLINK_SALT;
        if let Err(why) = self.apply_faults(&Packet { order, ..packet }, faults, &mut arrival) {
            return self.drop_queued(&queued, why);
        }
        let copy = arrival.copy.map(|_| self.duplicate(&queued.envelope));
        let sent = queued.sent;
        if arrival.corrupt && !self.corrupt(&mut queued) {
            self.drop_queued(&queued, DropCause::Corrupt);
        } else {
            self.deliver_at(queued, arrival.arrives);
        }
        // The original may crash its receiver, so the duplicate is scheduled as a separate event,
        // which checks again that the receiver is up.
        if let (Some(copy), Some(time)) = (copy, arrival.copy) {
            self.deliver_at(Queued::new(packet, copy, sent), time);
        }
    }

    /// Delivers a message at `time`, or later if FIFO order or a busy receiver delays it.
    fn deliver_at(&mut self, queued: Queued<P>, time: Time) {
        let Queued {
            packet,
            mut envelope,
            sent: cause,
            ..
        } = queued;
        envelope.leg = Leg::Delivery;
        let delayed_until = self.delivery_time(packet.from, packet.to, time);
        if delayed_until.is_none() && self.shard.expect_slot(packet.to).condition.is_none() {
            return self.deliver(packet.from, packet.to, envelope, cause);
        }
        let stamp = stamp_of(packet, delayed_until.unwrap_or(time));
        let input = Input::Packet(envelope);
        match delayed_until {
            Some(_) => self.shard.push(stamp, Pending { cause, input }),
            None => self.handle_unless_busy(stamp, Pending { cause, input }),
        }
    }

    #[inline]
    fn deliver(&mut self, from: Peer, to: Peer, envelope: Envelope<P>, cause: Cause) {
        let Envelope { message, bytes, .. } = envelope;
        let bytes = u64::from(bytes);
        self.shard.counts.in_flight -= 1;
        let kind = self.shard.totals.kind(message.name());
        self.shard.totals.delivered(kind, bytes);
        let slot = self.shard.expect_slot(to);
        slot.received = slot.received.saturating_add(1);
        let view = PacketView {
            time: self.shard.now,
            from,
            to,
            message: &message,
            bytes,
        };
        let cause = self.log.note_received(&view, cause);
        if self.world.transport != Transport::Ideal {
            self.accept(from, to, &message, bytes);
        }
        self.show_adversary(from, to, &message);
        self.handle(to, cause, |protocol, cx| {
            protocol.on_message(from, message, cx)
        });
    }

    /// Drops a message whose receiver is unreachable, and schedules the sender's notification, if
    /// any.
    pub(crate) fn refuse(
        &mut self,
        packet: Packet,
        envelope: &Envelope<P>,
        why: DropCause,
        cause: Cause,
    ) {
        let Packet { from, to, order } = packet;
        let cause = self.record_drop(
            from,
            to,
            &envelope.message,
            u64::from(envelope.bytes),
            why,
            cause,
        );
        if let Some(delay) = self.world.refusal(&packet).filter(|_| from != to) {
            // The dropped packet has no further events, so the notification can reuse its counter.
            let stamp = Stamp {
                time: self.shard.now + delay,
                dest: from.0,
                source: source(from),
                order,
            };
            self.shard.push(
                stamp,
                Pending {
                    cause,
                    input: Input::Unreachable {
                        peer: to,
                        is_dial: true,
                    },
                },
            );
        }
    }

    /// Notifies `peer` that `other` is unreachable.
    pub(crate) fn unreachable(&mut self, peer: Peer, other: Peer, is_dial: bool, cause: Cause) {
        if !self.is_up(peer) || is_dial && self.has_reconnected(peer, other) {
            self.shard.counts.ignored += 1;
            return;
        }
        self.disconnect(peer, other);
        let cause = self
            .log
            .note(self.shard.now, peer, cause, |_| What::Unreachable {
                peer: other,
            });
        self.handle(peer, cause, |protocol, cx| {
            protocol.on_unreachable(other, cx)
        });
    }
}
