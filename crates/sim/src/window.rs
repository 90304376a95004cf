//! Recording one time window of a run.
//!
//! | phase | records | threads |
//! |---|---|---|
//! | before the window | those that the peers' state is derived from | several |
//! | the window | a `sent` for each message in flight, then all | one |
//! | after it | none | several |
//!
//! The first phase cannot be replaced by reading the peers' state at its end, because protocols
//! report their contacts only as steps. Its records need no number and no cause, so each thread can
//! collect its own.

use std::sync::Arc;

use peerglass_core::codec::PacketView;
use peerglass_core::{Peer, Protocol, Time};
use peerglass_record::internal::{CauseExt, JournalExt, OperationTimes};
use peerglass_record::{Capture, Cause, Focus, Record, Recorder};

use crate::deliver::packet_of;
use crate::network::Packet;
use crate::queue::Stamp;
use crate::shard::{Envelope, Input, Pending};
use crate::{Host, Simulation};

/// Selects the peers whose steps and shown fields are recorded.
pub type Detailed = Arc<dyn Fn(Peer) -> bool + Send + Sync>;

/// A filter that selects the records that worker threads collect.
pub type Sieve = fn(&Record) -> bool;

/// A message in flight: its sender, the sender's counter, its receiver, the message itself, and its
/// `sent` record.
pub(crate) type InFlightMut<'a, P> = (Peer, u64, Peer, &'a Envelope<P>, &'a mut Cause);

impl<P: Protocol, H: Host<P>, R: Recorder> Simulation<P, H, R> {
    /// Rereads the recorder's capture level, and builds steps and state only for `traced_peers`.
    ///
    /// With a `record_filter`, the run may use several threads although it is recorded. The
    /// recorder then gets at least the records that pass, in their usual order, but their numbers
    /// and causes are meaningless.
    pub(crate) fn refocus(&mut self, traced_peers: Detailed, record_filter: Option<Sieve>) {
        (self.world.traced_peers, self.world.record_filter) = (Some(traced_peers), record_filter);
        self.log.ask_again();
        self.reshard(1);
    }

    /// Records from now on only what `focus` selects, such as one peer or the topology.
    pub(crate) fn focus(&mut self, focus: Focus) {
        self.log.set_focus(focus);
        if let Focus::Peer(peer) = focus {
            self.world.traced_peers = Some(Arc::new(move |other| other == peer));
        }
        for shard in &mut self.shards {
            shard.effects.watch(self.log.watches_steps());
        }
    }

    /// Removes and returns the times of the operations that have run under [`Focus::Topology`].
    pub(crate) fn take_operation_times(&mut self) -> OperationTimes {
        self.log.take_operation_times()
    }

    /// Records each message in flight as sent at `start`, and forgets all other causes. Everything
    /// before `start` must have happened.
    pub(crate) fn open_window(&mut self, start: Time) {
        self.reshard(1);
        let mut queued = self.take_pending(&mut |_, _| true);
        let shard = &mut self.shards[0];
        let (conditions, links): (Vec<_>, Vec<_>) = (shard.slots.iter_mut())
            .map(|slot| (slot.condition.as_deref_mut(), slot.links.as_deref_mut()))
            .unzip();
        let waiting = conditions
            .into_iter()
            .flatten()
            .flat_map(|condition| condition.waiting_mut());
        let mut messages: Vec<InFlightMut<'_, P>> = shard.fifo.in_flight_mut().collect();
        messages.extend(shard.bulk.iter_mut().flat_map(|bulk| bulk.in_flight_mut()));
        for queued in links
            .into_iter()
            .flatten()
            .flat_map(|links| links.packets_mut())
        {
            let Packet { from, to, order } = queued.packet;
            messages.push((from, order, to, &queued.envelope, &mut queued.sent));
        }
        for (stamp, pending) in queued.iter_mut().chain(waiting) {
            pending.cause = Cause::NONE;
            if let Input::Packet(envelope) = &pending.input {
                let Packet { from, to, order } = packet_of(*stamp);
                messages.push((from, order, to, envelope, &mut pending.cause));
            }
        }
        // In the order of sending, so that no message seems to overtake another. A sort of cached
        // keys is compiled once for all protocols.
        messages.sort_by_cached_key(|(from, order, ..)| (*from, *order));
        for (from, _, to, envelope, cause) in messages {
            let packet = PacketView {
                time: start,
                from,
                to,
                message: &envelope.message,
                bytes: envelope.bytes.into(),
            };
            *cause = self
                .log
                .note_sent(&packet, self.world.frames.codec(), Cause::NONE);
        }
        for (from, slot) in (0..).map(Peer).zip(&shard.slots) {
            for (account, bytes) in slot.links.iter().flat_map(|it| it.meter.uncounted()) {
                (self.log).note_correction(start, from, &|| account.correction(bytes));
            }
        }
        for (stamp, pending) in queued {
            shard.queue.push(stamp, pending);
        }
    }

    /// Returns whether a message is in flight whose `sent` record is among the first `records`.
    pub(crate) fn carries_any_of(&self, records: u64) -> bool {
        let mut carries = false;
        self.in_flight(&mut |message| {
            carries |= message.sent.record().is_some_and(|sent| sent < records);
        });
        carries
    }

    /// Returns the first record from number `from` on that can still cause anything but a timer,
    /// or else the number of the next record.
    pub(crate) fn first_pending_cause(&self, from: u64) -> u64 {
        let mut first = self.log.records();
        let mut note_cause = |cause: Cause| {
            let record = cause.record().filter(|record| *record >= from);
            first = first.min(record.unwrap_or(u64::MAX));
        };
        self.in_flight(&mut |message| note_cause(message.sent));
        let mut note_input = |_: &Stamp, pending: &Pending<P, H>| {
            if !matches!(pending.input, Input::Timer { .. }) {
                note_cause(pending.cause);
            }
        };
        for shard in &self.shards {
            shard.queue.visit(&mut note_input);
            for condition in shard.slots.iter().flat_map(|slot| &slot.condition) {
                for (stamp, pending) in condition.waiting() {
                    note_input(stamp, pending);
                }
            }
        }
        first
    }

    /// Records what the threads have collected. Within an instant, records are sorted by peer,
    /// which is the order of a single-threaded run.
    pub(crate) fn record_filtered(&mut self, mut records: Vec<Record>) {
        records.sort_by_cached_key(|record| (record.time, record.peer));
        for record in records {
            self.log
                .note(record.time, record.peer, Cause::NONE, |_| record.what);
        }
    }
}

/// The recorder of one thread. It is off without a record filter.
pub(crate) struct FilteringRecorder {
    pub(crate) filter: Option<Sieve>,
    pub(crate) records: Vec<Record>,
}

impl Recorder for FilteringRecorder {
    fn wants(&self) -> Capture {
        self.filter.map_or(Capture::Off, |_| Capture::Operations)
    }

    fn record(&mut self, record: &Record) {
        if self.filter.is_some_and(|passes| passes(record)) {
            self.records.push(record.clone());
        }
    }
}
