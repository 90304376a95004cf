//! [`Intervention`]: a change to pending events, made between two events.
//!
//! The queue does not support removal, which would slow down every run. An intervention rebuilds it
//! instead, in time proportional to the number of pending events.

use core::time::Duration;

use peerglass_core::internal::stored_text::EarlyText;
use peerglass_core::{Describe, Peer, Protocol, Time};
use peerglass_record::internal::CauseExt;
use peerglass_record::{Cause, DropCause, Recorder, What};

use crate::clock::Clock;
use crate::deliver::{intercepted, packet_of, stamp_of};
use crate::link_rules::LinkFaults;
use crate::links::{QueueId, Queued};
use crate::meter::ByteChange;
use crate::network::Packet;
use crate::network::flow::Direction;
use crate::queue::Stamp;
use crate::shard::{EventBatch, Input, Leg, Pending};
use crate::{Host, LinkFault, Simulation};

/// A change to a pending message or timer, identified by its stamp, or to the link rules.
#[derive(Clone, Copy, Debug)]
#[non_exhaustive]
pub enum Intervention {
    /// Drops a message.
    Drop(Stamp),
    /// Postpones a message, and on a FIFO link those behind it.
    Delay(Stamp, Duration),
    /// Delivers a copy of a message directly after it.
    Duplicate(Stamp),
    /// Fires a timer now.
    Fire(Stamp),
    /// Lifts every rule that cuts links.
    Heal,
    /// Delivers a message now, unless it would overtake another on a FIFO link.
    Deliver(Stamp),
}

impl<P: Protocol, H: Host<P>, R: Recorder> Simulation<P, H, R> {
    /// Visits the timers of the peers that are up, each with the input that set it.
    pub(crate) fn timers(&self, visit: &mut dyn FnMut(Stamp, Cause, &P::Timer)) {
        for shard in &self.shards {
            shard.queue.visit(&mut |stamp, pending| {
                if let Input::Timer { timer, incarnation } = &pending.input
                    && shard
                        .slot(Peer(stamp.dest))
                        .is_some_and(|slot| slot.incarnation == *incarnation)
                {
                    visit(*stamp, pending.cause, timer);
                }
            });
        }
    }

    /// Returns whether a rule cuts links at the moment.
    #[must_use]
    pub(crate) fn is_partitioned(&self) -> bool {
        !self.world.link_rules.cuts().is_empty()
    }

    /// Applies an intervention. Returns false, and changes nothing, if its target does not exist.
    pub(crate) fn intervene(&mut self, intervention: Intervention) -> bool {
        match intervention {
            Intervention::Drop(stamp) => self.impair(stamp, LinkFault::Cut),
            Intervention::Delay(stamp, extra) => self.impair(stamp, LinkFault::Delay(extra)),
            Intervention::Duplicate(stamp) => self.impair(stamp, LinkFault::Duplicate(1.0)),
            Intervention::Fire(stamp) => self.expire(stamp),
            Intervention::Deliver(stamp) => self.deliver_now(stamp),
            Intervention::Heal => {
                let cuts = self.world.link_rules.cuts();
                cuts.iter().for_each(|id| self.lift_rule(*id));
                !cuts.is_empty()
            }
        }
    }

    fn deliver_now(&mut self, stamp: Stamp) -> bool {
        let packet = packet_of(stamp);
        let mut overtakes = self.shard_of(packet.from).fifo.holds_before(packet);
        self.in_flight(&mut |other| {
            overtakes |= (other.from, other.to) == (packet.from, packet.to)
                && other.due.is_some_and(|due| due.order < stamp.order);
        });
        if self.world.fifo && overtakes {
            return false;
        }
        if self.is_cut_off(stamp) {
            return self.impair_waiting(stamp, LinkFault::Cut);
        }
        let Some(pending) = self.take_packet(stamp).or_else(|| self.take_waiting(stamp)) else {
            return false;
        };
        let time = self.now;
        self.executor_of(packet.to)
            .process(Stamp { time, ..stamp }, pending);
        self.exchange();
        true
    }

    /// Finds a packet in the links of its sender or its receiver. The time of its stamp is only an
    /// estimate.
    fn find_waiting(&self, stamp: Stamp) -> Option<(Peer, QueueId, usize)> {
        let packet = packet_of(stamp);
        [packet.from, packet.to].into_iter().find_map(|peer| {
            let links = self.slot(peer)?.links.as_ref()?;
            let is_match = |key| stamp_of(links.packet(key).packet, stamp.time) == stamp;
            let (key, queue_id, _) = links.departures().find(|(key, ..)| is_match(*key))?;
            Some((peer, queue_id, key))
        })
    }

    /// Returns whether a packet waits at its sender, and would be dropped if it left now.
    fn is_cut_off(&self, stamp: Stamp) -> bool {
        let is_cut = |(peer, queue_id, key): (Peer, QueueId, usize)| {
            let queued = self.slot(peer)?.links.as_ref()?.packet(key);
            let faults = (self.world.link_rules).faults_for(peer, queued.packet.to, queued.faults);
            Some(queue_id != QueueId::Link(Direction::Down) && faults.cut)
        };
        self.find_waiting(stamp).and_then(is_cut) == Some(true)
    }

    /// Dequeues a packet from an access link, bypassing the link's rate limit.
    fn take_waiting(&mut self, stamp: Stamp) -> Option<Pending<P, H>> {
        let (peer, queue_id, key) = self.find_waiting(stamp)?;
        let mut executor = self.executor_of(peer);
        let mut queued = executor.take_queued(peer, queue_id, key, ByteChange::Left);
        let Packet { from, to, order } = queued.packet;
        if queue_id == QueueId::Link(Direction::Down) {
            let incarnation = executor.shard.expect_slot(to).incarnation;
            // Like a stream message, it must not pass the NAT and the downlink again.
            queued.envelope.leg = Leg::Stream { incarnation };
        } else {
            queued.envelope.source = executor.map_outbound(from, to);
            executor.free_position(from, to, order);
        }
        let cause = queued.sent;
        let input = Input::Packet(queued.envelope);
        Some(Pending { cause, input })
    }

    /// Drops a packet that waits in a link, or adds a fault that acts when it leaves.
    fn impair_waiting(&mut self, stamp: Stamp, fault: LinkFault) -> bool {
        let Some((peer, queue_id, key)) = self.find_waiting(stamp) else {
            return false;
        };
        let mut executor = self.executor_of(peer);
        let queued = executor.links(peer).packet_mut(key);
        queued.faults.add(fault);
        let name = queued.envelope.message.name();
        let sent = queued.sent;
        self.note_intercepted(stamp, name, sent, fault);
        if fault == LinkFault::Cut {
            let mut executor = self.executor_of(peer);
            let queued = executor.take_queued(peer, queue_id, key, ByteChange::Discarded);
            match queue_id {
                QueueId::Link(Direction::Down) => executor.drop_queued(&queued, DropCause::Fault),
                _ => executor.discard(queued, DropCause::Fault),
            }
            self.exchange();
        }
        true
    }

    fn note_intercepted(&mut self, stamp: Stamp, name: &str, sent: Cause, fault: LinkFault) {
        let Packet { from, to, .. } = packet_of(stamp);
        let mut faults = LinkFaults::default();
        faults.add(fault);
        let what = |_: &mut _| intercepted(name, to, &faults);
        self.log.note(self.now, from, sent, what);
    }

    /// Takes one message off the queue. Its duplicate has the same stamp.
    fn take_packet(&mut self, stamp: Stamp) -> Option<Pending<P, H>> {
        let mut is_first = true;
        let mut taken = self.take_packets(&mut |it| *it == stamp && core::mem::take(&mut is_first));
        taken.pop().map(|(_, pending)| pending)
    }

    fn impair(&mut self, stamp: Stamp, fault: LinkFault) -> bool {
        let Some(Pending {
            cause,
            input: Input::Packet(envelope),
        }) = self.take_packet(stamp)
        else {
            return self.impair_waiting(stamp, fault);
        };
        self.note_intercepted(stamp, envelope.message.name(), cause, fault);
        let Packet { from, to, .. } = packet_of(stamp);
        let mut executor = self.executor_of(to);
        let mut time = stamp.time;
        match fault {
            LinkFault::Cut => {
                let queued = Queued::new(packet_of(stamp), envelope, cause);
                executor.drop_queued(&queued, DropCause::Fault);
                return true;
            }
            // The duplicate shares the original's stamp, so no other message can come between them.
            LinkFault::Duplicate(_) => {
                let input = Input::Packet(executor.duplicate(&envelope));
                executor.shard.push(stamp, Pending { cause, input });
            }
            LinkFault::Delay(extra) => time += extra,
            LinkFault::Loss(_) | LinkFault::Corrupt(_) => {}
        }
        if envelope.leg == Leg::Delivery {
            // On a FIFO link, this records the time so that later messages wait for it.
            executor.delivery_time(from, to, time);
        }
        let input = Input::Packet(envelope);
        (executor.shard).push(Stamp { time, ..stamp }, Pending { cause, input });
        if self.world.fifo {
            self.shard_of(from).fifo.block(from, to, time);
            self.postpone_behind(stamp, time);
        }
        true
    }

    /// Delays the messages behind `first` on its link until at least `time`.
    fn postpone_behind(&mut self, first: Stamp, time: Time) {
        let behind = self.take_packets(&mut |stamp| {
            (stamp.source, stamp.dest) == (first.source, first.dest)
                && stamp.order > first.order
                && stamp.time < time
        });
        for (stamp, pending) in behind {
            self.shard_of(Peer(stamp.dest))
                .push(Stamp { time, ..stamp }, pending);
        }
    }

    fn take_packets(&mut self, is_wanted: &mut dyn FnMut(&Stamp) -> bool) -> EventBatch<P, H> {
        self.take_pending(&mut |stamp, pending| {
            matches!(pending.input, Input::Packet(_)) && is_wanted(stamp)
        })
    }

    /// Fires a timer early. Returns false if it does not exist.
    ///
    /// Timers cannot be cancelled, so a protocol that has extended a deadline re-arms the timer
    /// when it fires. If the handler does nothing else, the re-armed timer is fired too.
    fn expire(&mut self, stamp: Stamp) -> bool {
        let mut name = None;
        self.timers(&mut |it, _, timer| name = name.or((it == stamp).then(|| timer.name())));
        if name.is_none() {
            return false;
        }
        let early = stamp.time.since(self.now);
        self.log
            .note(self.now, Peer(stamp.dest), Cause::NONE, |_| What::Fault {
                name: "early",
                detail: EarlyText::print(early).into(),
            });
        let record = self.log.records();
        let mut again = Vec::new();
        self.fire_now(stamp);
        self.timers(&mut |other, cause, timer| {
            again.extend(
                (cause.record() == Some(record) && Some(timer.name()) == name).then_some(other),
            );
        });
        if let ([again], true) = (&again[..], self.log.records() == record + 1) {
            self.fire_now(*again);
        }
        true
    }

    /// Fires a timer now. The peer's clock jumps to its deadline, because a handler may rely on the
    /// delay having passed.
    fn fire_now(&mut self, stamp: Stamp) {
        let peer = Peer(stamp.dest);
        let time = self.now;
        for (_, pending) in self.take_pending(&mut |it, _| *it == stamp) {
            let mut executor = self.executor_of(peer);
            let clock = executor
                .condition(peer)
                .clock
                .get_or_insert(Clock::accurate(time));
            clock.skip(time, stamp.time);
            executor.process(Stamp { time, ..stamp }, pending);
        }
        self.exchange();
    }
}
