//! Support for pausing a simulation between two events: listing the messages in flight, and
//! changing what is scheduled.

use peerglass_core::{Peer, Protocol, Time};
use peerglass_record::{Cause, Recorder};

use crate::deliver::{packet_of, stamp_of};
use crate::links::{QueueId, Queued};
use crate::network::Packet;
use crate::network::flow::Direction;
use crate::queue::Stamp;
use crate::queue::ties::{Ranked, Ties};
use crate::shard::{CALLER, Envelope, EventBatch, Executor, Input, Pending};
use crate::{Host, Simulation};

/// Selects pending events.
type Filter<'a, P, H> = dyn FnMut(&Stamp, &Pending<P, H>) -> bool + 'a;

/// A message that was sent, and neither delivered nor dropped.
#[derive(Debug)]
#[non_exhaustive]
pub struct InFlight<'a, M> {
    /// The sender.
    pub from: Peer,
    /// The receiver.
    pub to: Peer,
    /// The message.
    pub message: &'a M,
    /// Its size on the wire.
    pub bytes: u64,
    /// Its `sent` record.
    pub sent: Cause,
    /// Its arrival at the receiver or its downlink, which is an estimate while it waits in a link.
    /// `None` while it is in a stream, waits behind one on a FIFO link, or waits at a paused
    /// receiver.
    pub due: Option<Stamp>,
}

impl<'a, M> InFlight<'a, M> {
    pub(crate) fn of<P>(
        from: Peer,
        to: Peer,
        envelope: &'a Envelope<P>,
        sent: Cause,
        due: Option<Stamp>,
    ) -> Self
    where
        P: Protocol<Message = M>,
    {
        Self {
            from,
            to,
            message: &envelope.message,
            bytes: u64::from(envelope.bytes),
            sent,
            due,
        }
    }
}

impl<P: Protocol, H: Host<P>, R: Recorder> Simulation<P, H, R> {
    /// Visits every message in flight, including duplicates, in no particular order.
    #[doc(hidden)]
    pub fn in_flight(&self, visit: &mut dyn FnMut(InFlight<'_, P::Message>)) {
        for shard in &self.shards {
            let mut packet = |stamp: &Stamp, pending: &Pending<P, H>, due| {
                if let Input::Packet(envelope) = &pending.input {
                    let Packet { from, to, .. } = packet_of(*stamp);
                    visit(InFlight::of(from, to, envelope, pending.cause, due));
                }
            };
            shard
                .queue
                .visit(&mut |stamp, pending| packet(stamp, pending, Some(*stamp)));
            for slot in &shard.slots {
                if let Some(condition) = &slot.condition {
                    for (stamp, pending) in condition.waiting() {
                        packet(stamp, pending, None);
                    }
                }
            }
            for links in shard.slots.iter().flat_map(|slot| &slot.links) {
                for (key, queue_id, leaves) in links.departures() {
                    let queued = links.packet(key);
                    let due = stamp_of(
                        queued.packet,
                        self.expected_arrival(queued, queue_id, leaves),
                    );
                    let Packet { from, to, .. } = queued.packet;
                    visit(InFlight::of(
                        from,
                        to,
                        &queued.envelope,
                        queued.sent,
                        Some(due),
                    ));
                }
            }
            if let Some(bulk) = &shard.bulk {
                bulk.visit(visit);
            }
            shard.fifo.visit(visit);
        }
    }

    /// Returns when a packet that leaves its queue at `leaves` arrives, if nothing changes.
    fn expected_arrival(&self, queued: &Queued<P>, queue_id: QueueId, leaves: Time) -> Time {
        let world = &self.world;
        let packet = &queued.packet;
        if queue_id == QueueId::Link(Direction::Down) {
            return leaves + queued.faults.delay;
        }
        let faults = (world.link_rules).faults_for(packet.from, packet.to, queued.faults);
        leaves
            + faults.delay
            + (world.network).latency_of(world.quantiles.as_deref(), world.seed, packet)
    }

    /// Orders simultaneous events by the numbers of their peers, as version 0.1.4 did. Otherwise
    /// the seed orders them.
    pub fn break_ties_by_number(&mut self) {
        self.set_ties(Ties::ByNumber);
    }

    /// Sets the order of simultaneous events, of streams too.
    pub(crate) fn set_ties(&mut self, ties: Ties) {
        self.world.ties = ties;
        let streams = self.shards.iter_mut().filter_map(|it| it.bulk.as_mut());
        streams.for_each(|it| it.set_ties(ties));
        // This builds the queues again, under the new rule.
        self.retain_pending(&|_, _| true);
    }

    /// Returns the key by which the event queue orders an event.
    pub(crate) fn rank(&self, stamp: Stamp) -> Ranked {
        self.world.ties.rank(stamp)
    }

    /// Executes the caller's requests for this instant, and leaves its other events pending.
    pub(crate) fn execute_requests(&mut self) {
        while self.is_due(self.now) {
            self.run_next_action();
        }
        for shard in &mut self.shards {
            let mut due = Vec::new();
            while let Some(event) = shard.queue.pop(self.now) {
                due.push(event);
            }
            for (stamp, pending) in due {
                if stamp.source == CALLER {
                    Executor::new(&self.world, shard, &mut self.log).process(stamp, pending);
                } else {
                    shard.queue.push(stamp, pending);
                }
            }
        }
        self.exchange();
    }

    /// Cancels the faults that are scheduled for these times and peers, which must be sorted. It
    /// takes time in proportion to all pending events.
    pub(crate) fn cancel_faults(&mut self, faults: &[(Time, Peer)]) {
        self.retain_pending(&|stamp, pending| {
            !matches!(pending.input, Input::Fault(_))
                || faults
                    .binary_search(&(stamp.time, Peer(stamp.dest)))
                    .is_err()
        });
    }

    pub(crate) fn retain_pending(&mut self, keep: &impl Fn(&Stamp, &Pending<P, H>) -> bool) {
        self.take_pending(&mut |stamp, pending| !keep(stamp, pending));
    }

    /// Removes and returns the pending events that match `is_wanted`.
    pub(crate) fn take_pending(&mut self, is_wanted: &mut Filter<'_, P, H>) -> EventBatch<P, H> {
        let mut taken = Vec::new();
        for shard in &mut self.shards {
            let mut queue = self.world.queue();
            while let Some((stamp, pending)) = shard.queue.pop(Time::MAX) {
                if is_wanted(&stamp, &pending) {
                    taken.push((stamp, pending));
                } else {
                    queue.push(stamp, pending);
                }
            }
            shard.queue = queue;
        }
        taken
    }
}
