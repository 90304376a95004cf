//! [`Shard`]: a subset of the peers with their pending events, and [`Executor`]: the context in
//! which an event is executed.
//!
//! Peers are assigned to shards by the low bits of their handle. An event touches one peer, and
//! affects other peers no sooner than the minimum latency. Shards can therefore run in parallel for
//! that long before they exchange events ([`crate::parallel`]):
//!
//! ```text
//!   shard 0:  p0 p2 p4 …   queue, totals, outbox ─┐
//!   shard 1:  p1 p3 p5 …   queue, totals, outbox ─┴─▶ exchanged between windows
//! ```
//!
//! A simulation that was never run on several threads has one shard, and its outbox stays empty.

use core::time::Duration;
use std::collections::BTreeMap;

use peerglass_core::internal::ShownExt;
use peerglass_core::{
    Ahead, Effect, Operation, Peer, PeerKeys, Protocol, Save, Shown, Sink, Time, Told, prefetch,
    prefetch_lines,
};
use peerglass_record::{Cause, Journal, Recorder, Totals};

use crate::Host;
use crate::bulk::Bulk;
use crate::deliver::packet_of;
use crate::disk::PeerDisk;
use crate::fault::PeerFault;
use crate::fifo::Fifo;
use crate::lifecycle::Panic;
use crate::links::QueueId;
use crate::network::Source;
use crate::network::flow::Direction;
use crate::queue::{Queue, Stamp};
use crate::slot::Slot;
use crate::world::World;

/// Prefetch distances, in events: for the event, its peer's state, and the heap data that the state
/// points to. Looking farther gains nothing: a dozen events fill the first-level cache.
const EVENT_DISTANCE: usize = 12;
const STATE_DISTANCE: usize = 7;
const HEAP_DISTANCE: usize = 3;

/// The number of cache lines of a peer's state to prefetch. They hold the fields that protocols
/// need for most messages: see [`Slot`].
const STATE_LINES: usize = 5;

/// The stamp source of events that the caller schedules.
pub(crate) const CALLER: u32 = 0;

/// Returns the stamp source of events that `peer` causes.
pub(crate) fn source(peer: Peer) -> u32 {
    peer.0.wrapping_add(1)
}

/// A pending event.
///
/// The hot path moves the two fields separately. Code that is optimised for size copies more than
/// 64 bytes with `rep movsq`, which is slow to start.
pub(crate) struct Pending<P: Protocol, H> {
    pub(crate) cause: Cause,
    pub(crate) input: Input<P, H>,
}

/// An input to a peer. Rare or large variants are boxed, because the queue holds millions of these.
pub(crate) enum Input<P: Protocol, H> {
    Join,
    Fault(Box<PeerFault<P, H>>),
    Packet(Envelope<P>),
    Timer {
        timer: P::Timer,
        incarnation: u32,
    },
    /// A command. One from a host is valid only in the incarnation that issued it.
    Command {
        command: Box<P::Command>,
        incarnation: Option<u32>,
    },
    Unreachable {
        peer: Peer,
        /// Whether a dial has failed, as opposed to an open connection.
        is_dial: bool,
    },
    /// A stream has accepted bulk data.
    Written {
        to: Peer,
        bytes: u32,
        incarnation: u32,
    },
    /// A part of a message with bulk data arrives.
    Arriving {
        from: Peer,
        bytes: u32,
    },
    /// A message that a Byzantine peer delayed is due to be sent.
    Held {
        envelope: Box<(Peer, P::Message)>,
        incarnation: u32,
    },
    /// A message that the caller injects on the peer's behalf.
    Injected(Box<(Peer, P::Message)>),
    /// A packet that waits at the peer may be due to leave.
    Departure(QueueId),
    /// A busy or paused peer resumes.
    Resume,
}

/// A message in flight.
pub(crate) struct Envelope<P: Protocol> {
    pub(crate) message: P::Message,
    pub(crate) bytes: u32,
    /// The ports that the receiver's NAT sees.
    pub(crate) source: Source,
    pub(crate) leg: Leg,
}

/// The part of its path that a message is on.
#[derive(Clone, Copy, PartialEq)]
pub(crate) enum Leg {
    /// A packet, with the receiver's NAT and downlink still to pass. `rules` is the number of link
    /// rules that had been set when it left its sender.
    Network { rules: u32 },
    /// A stream message, which has passed both. The connection belongs to the receiver's
    /// `incarnation`.
    Stream { incarnation: u32 },
    /// Only a busy receiver can still delay the message.
    Delivery,
}

/// The sink that handlers push into.
pub(crate) struct Effects<P: Protocol> {
    pub(crate) list: Vec<Effect<P>>,
    /// Disk writes that must complete before any effect is applied.
    pub(crate) saves: Vec<Save>,
    /// Whether the steps of algorithms are recorded.
    watched: bool,
    /// Whether the steps that change the topology are recorded although `watched` is false.
    pub(crate) links: bool,
    /// If `links` is set, the operations for which the handler has logged a step, except for
    /// maintenance (operation 0).
    pub(crate) operations: Vec<Operation>,
    /// The number of steps that the handler has taken without building them.
    pub(crate) unbuilt_steps: u64,
    /// Allocations of earlier steps, kept for reuse.
    #[allow(clippy::vec_box, reason = "the boxed allocations are reused")]
    spare: Vec<Box<Told>>,
    /// Allocations of peer lists from received messages, kept for reuse.
    lists: Vec<Vec<Peer>>,
}

/// The maximum number of steps, and of lists, kept for reuse.
const MAX_SPARE: usize = 32;

impl<P: Protocol> Effects<P> {
    pub(crate) fn new(watched: bool) -> Self {
        Self {
            list: Vec::new(),
            saves: Vec::new(),
            watched,
            links: false,
            unbuilt_steps: 0,
            operations: Vec::new(),
            spare: Vec::new(),
            lists: Vec::new(),
        }
    }

    pub(crate) fn is_watched(&self) -> bool {
        self.watched
    }

    /// Sets whether the steps of algorithms are recorded.
    pub(crate) fn watch(&mut self, watched: bool) {
        self.watched = watched;
    }

    /// Keeps a step's allocation for reuse.
    #[inline]
    pub(crate) fn keep(&mut self, step: Box<Told>) {
        if self.spare.len() < MAX_SPARE {
            self.spare.push(step);
        }
    }
}

impl<P: Protocol> Sink<P> for Effects<P> {
    fn push(&mut self, effect: Effect<P>) {
        self.list.push(effect);
    }
    fn save(&mut self, save: Save) {
        self.saves.push(save);
    }
    fn watched(&self) -> bool {
        self.watched
    }
    fn watches_step(&mut self, operation: Operation) -> bool {
        self.unbuilt_steps += 1;
        if self.links && operation.number != 0 {
            self.operations.push(operation);
        }
        self.watched
    }
    fn watches_links(&self) -> bool {
        self.watched || self.links
    }
    fn spare(&mut self) -> Box<Told> {
        self.unbuilt_steps = self.unbuilt_steps.saturating_sub(1);
        self.spare.pop().unwrap_or_default()
    }
    fn lend(&mut self) -> Vec<Peer> {
        self.lists.pop().unwrap_or_default()
    }
    fn take_back(&mut self, mut list: Vec<Peer>) {
        if self.lists.len() < MAX_SPARE {
            list.clear();
            self.lists.push(list);
        }
    }
}

/// Counters that `Totals` does not cover.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct Counts {
    pub(crate) events: u64,
    /// Inputs that were discarded, for example because their peer was down or had restarted.
    pub(crate) ignored: u64,
    pub(crate) duplicated: u64,
    pub(crate) crashes: u64,
    /// Messages sent minus messages delivered or dropped. This field and `up` may be negative in a
    /// single shard, because counts do not follow peers that move between shards.
    pub(crate) in_flight: i64,
    pub(crate) up: i64,
}

impl Counts {
    pub(crate) fn add(self, other: Self) -> Self {
        Self {
            events: self.events + other.events,
            ignored: self.ignored + other.ignored,
            duplicated: self.duplicated + other.duplicated,
            crashes: self.crashes + other.crashes,
            in_flight: self.in_flight + other.in_flight,
            up: self.up + other.up,
        }
    }
}

/// Events in transit between two shards.
pub(crate) type EventBatch<P, H> = Vec<(Stamp, Pending<P, H>)>;

/// A subset of the peers. It is aligned so that two threads never write to one cache line.
#[repr(align(128))]
pub(crate) struct Shard<P: Protocol, H> {
    pub(crate) number: u32,
    /// There are `1 << bits` shards.
    pub(crate) bits: u32,
    pub(crate) now: Time,
    pub(crate) slots: Vec<Slot<P, H>>,
    pub(crate) queue: Queue<Pending<P, H>>,
    /// The streams, if the network has any. In that case there is only one shard.
    pub(crate) bulk: Option<Bulk<P>>,
    /// Empty unless links are FIFO.
    pub(crate) fifo: Fifo<P>,
    /// Outgoing events, indexed by destination shard.
    pub(crate) outbox: Vec<EventBatch<P, H>>,
    pub(crate) totals: Totals,
    pub(crate) counts: Counts,
    /// Persistent state. It is kept outside the slots because most protocols save nothing.
    pub(crate) disks: BTreeMap<Peer, PeerDisk>,
    /// The fields that each slot's protocol last showed. Empty unless contents are recorded.
    pub(crate) shown: Vec<Shown>,
    /// The first handlers that panicked.
    pub(crate) panics: Vec<Panic>,
    /// The buffer for a handler's effects, reused to avoid allocations.
    pub(crate) effects: Effects<P>,
    /// The buffer for a host's commands, reused to avoid allocations.
    pub(crate) commands: Vec<(Duration, P::Command)>,
}

impl<P: Protocol, H> Shard<P, H> {
    pub(crate) fn new(number: u32, bits: u32, queue: Queue<Pending<P, H>>, watched: bool) -> Self {
        Self {
            number,
            bits,
            now: Time::ZERO,
            slots: Vec::new(),
            queue,
            bulk: None,
            fifo: Fifo::new(),
            outbox: (0..1 << bits).map(|_| Vec::new()).collect(),
            totals: Totals::new(),
            counts: Counts::default(),
            disks: BTreeMap::new(),
            shown: Vec::new(),
            panics: Vec::new(),
            effects: Effects::new(watched),
            commands: Vec::new(),
        }
    }

    #[inline]
    pub(crate) fn slot(&self, peer: Peer) -> Option<&Slot<P, H>> {
        self.slots.get(peer.index() >> self.bits)
    }

    #[inline]
    pub(crate) fn slot_mut(&mut self, peer: Peer) -> Option<&mut Slot<P, H>> {
        self.slots.get_mut(peer.index() >> self.bits)
    }

    /// Returns the slot of a peer that is known to exist.
    #[inline]
    pub(crate) fn expect_slot(&mut self, peer: Peer) -> &mut Slot<P, H> {
        &mut self.slots[peer.index() >> self.bits]
    }

    /// Puts an event into the queue, or into the outbox if it is for a peer of another shard.
    #[inline(always)]
    pub(crate) fn push(&mut self, stamp: Stamp, Pending { cause, input }: Pending<P, H>) {
        let shard = stamp.dest & ((1 << self.bits) - 1);
        if shard == self.number {
            self.queue.push_with(stamp, || Pending { cause, input });
        } else {
            self.outbox[shard as usize].push((stamp, Pending { cause, input }));
        }
    }

    /// Prefetches the next peers: first their states, then what those point to.
    #[inline]
    pub(crate) fn prefetch_next(&self, peer_keys: PeerKeys<'_>) {
        self.queue.prefetch(EVENT_DISTANCE);
        if self.queue.has_just_opened() {
            // Nothing in a new window has been prefetched yet.
            (0..STATE_DISTANCE).for_each(|count| self.prefetch_state(count));
            (0..HEAP_DISTANCE).for_each(|count| self.prefetch_heap_data(count, peer_keys));
        }
        self.prefetch_state(STATE_DISTANCE);
        self.prefetch_heap_data(HEAP_DISTANCE, peer_keys);
    }

    /// Prefetches the state of the peer whose event is `count` positions ahead.
    #[inline]
    fn prefetch_state(&self, count: usize) {
        if let Some((stamp, _)) = self.queue.ahead(count)
            && let Some(slot) = self.slot(Peer(stamp.dest))
        {
            prefetch_lines::<STATE_LINES, _>(slot);
            if let Some(shown) = self.shown.get(stamp.dest as usize >> self.bits) {
                prefetch(shown);
                // `show` reads more of the slot than a handler.
                prefetch_lines::<{ 2 * STATE_LINES }, _>(slot);
            }
        }
    }

    /// Prefetches the data that this state points to, as far as the event needs it.
    #[inline]
    fn prefetch_heap_data(&self, count: usize, peer_keys: PeerKeys<'_>) {
        if let Some((stamp, pending)) = self.queue.ahead(count)
            && let Some(slot) = self.slot(Peer(stamp.dest))
        {
            if let Some(shown) = self.shown.get(stamp.dest as usize >> self.bits) {
                shown.prefetch();
            }
            slot.protocol.prefetch(match &pending.input {
                Input::Packet(envelope) => Ahead::Message {
                    from: packet_of(stamp).from,
                    message: &envelope.message,
                    acquaintances: peer_keys,
                },
                _ => Ahead::Other,
            });
        }
    }
}

/// Returns the sum of the counters of all shards.
pub(crate) fn counts<P: Protocol, H>(shards: &[Shard<P, H>]) -> Counts {
    shards
        .iter()
        .fold(Counts::default(), |sum, shard| sum.add(shard.counts))
}

/// Returns whether every message sent was delivered, dropped, or is in flight.
pub(crate) fn is_conserved(totals: &Totals, counts: Counts) -> bool {
    let all = totals.all();
    i128::from(all.sent + counts.duplicated)
        == i128::from(all.delivered + all.dropped) + i128::from(counts.in_flight)
}

/// Returns the message, loss and event totals of all shards.
pub(crate) fn totals<P: Protocol, H>(shards: &[Shard<P, H>]) -> Totals {
    shards.iter().fold(Totals::new(), |mut sum, shard| {
        sum.add(&shard.totals);
        sum
    })
}

/// Returns the slot of `peer` from the shard that owns it.
#[inline]
pub(crate) fn slot<P: Protocol, H>(shards: &[Shard<P, H>], peer: Peer) -> Option<&Slot<P, H>> {
    shards[peer.index() & (shards.len() - 1)].slot(peer)
}

/// The execution context of an event: the shared read-only state, one shard, and the journal.
pub(crate) struct Executor<'a, P: Protocol, H> {
    pub(crate) world: &'a World<P>,
    pub(crate) shard: &'a mut Shard<P, H>,
    pub(crate) log: &'a mut Journal<dyn Recorder + 'a>,
    /// The result of [`World::allows_fast_path`]. This cannot change while events are processed.
    pub(crate) fast_path: bool,
}

impl<'a, P: Protocol, H: Host<P>> Executor<'a, P, H> {
    pub(crate) fn new(
        world: &'a World<P>,
        shard: &'a mut Shard<P, H>,
        log: &'a mut Journal<dyn Recorder + 'a>,
    ) -> Self {
        Self {
            fast_path: world.allows_fast_path(),
            world,
            shard,
            log,
        }
    }

    /// Returns whether only loss and latency apply to messages from `from` to `to`.
    #[inline]
    pub(crate) fn allows_fast_path(&self, from: Peer, to: Peer) -> bool {
        self.fast_path
            && self.world.link_rules.is_unaffected(from, to)
            && self
                .shard
                .slot(from)
                .is_some_and(|slot| slot.condition.is_none())
    }

    /// Processes all queued events up to and including `end`.
    pub(crate) fn process_until(&mut self, end: Time) {
        // See `Pending` for why it is destructured.
        while let Some((stamp, Pending { cause, input })) = self.shard.queue.pop(end) {
            self.shard.prefetch_next(self.world.peer_keys());
            self.process(stamp, Pending { cause, input });
            // With several shards, a message in flight may have been counted by another shard.
            debug_assert!(
                self.shard.bits > 0 || is_conserved(&self.shard.totals, self.shard.counts),
                "sent = delivered + dropped + in flight"
            );
        }
    }

    /// Processes an event that was popped from the queue.
    #[inline(always)]
    pub(crate) fn process(&mut self, stamp: Stamp, Pending { cause, input }: Pending<P, H>) {
        // An event scheduled in the past happens now: time is monotonic.
        self.shard.now = self.shard.now.max(stamp.time);
        // Leaving the sender is part of the send, as on a stream, and is not counted as an event.
        let is_leaving =
            matches!(input, Input::Departure(at) if at != QueueId::Link(Direction::Down));
        self.shard.counts.events += u64::from(!is_leaving);
        match self.shard.slot(Peer(stamp.dest)) {
            Some(slot) if slot.condition.is_some() => {
                self.handle_unless_busy(stamp, Pending { cause, input })
            }
            _ => self.handle_input(stamp, cause, input),
        }
    }

    pub(crate) fn handle_input(&mut self, stamp: Stamp, cause: Cause, input: Input<P, H>) {
        let peer = Peer(stamp.dest);
        match input {
            Input::Packet(envelope) => self.arrive(stamp, envelope, cause),
            Input::Timer { timer, incarnation } => self.fire(peer, timer, incarnation, cause),
            Input::Command {
                command,
                incarnation,
            } => self.command(peer, *command, incarnation, cause),
            Input::Unreachable {
                peer: other,
                is_dial,
            } => self.unreachable(peer, other, is_dial, cause),
            Input::Written {
                to,
                bytes,
                incarnation,
            } => self.written(peer, to, bytes, incarnation, cause),
            Input::Arriving { from, bytes } => self.arriving(peer, from, bytes),
            Input::Held {
                envelope,
                incarnation,
            } => self.send_delayed(peer, *envelope, incarnation, cause),
            Input::Injected(envelope) => self.injected(peer, *envelope),
            Input::Join => self.join(peer),
            Input::Fault(fault) => self.apply_peer_fault(peer, *fault),
            Input::Departure(queue_id) => self.on_queue_wake(stamp, queue_id),
            Input::Resume => self.resume(peer),
        }
    }
}
