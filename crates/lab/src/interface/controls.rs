//! [`Controls`]: advances, inspects and changes a run of any protocol (`internal::stepping`).

use std::any::Any;
use std::sync::Arc;

use peerglass_core::codec::SimulatedPeers;
use peerglass_core::layout::Format;
use peerglass_core::wire::WireError;
use peerglass_core::{Codec, Describe, Peer, Time};
use peerglass_sim::internal::{Detailed, Intervention, Ranked, Sieve};
use peerglass_sim::queue::Stamp;
use peerglass_sim::{ControlError, LinkFault, Violation};
use peerglass_trace::internal::OperationTimes;
use peerglass_trace::journal::Focus;
use thiserror::Error;

use super::engine::Engine;
use super::errors::PlanError;
use super::requests::{Reply, Request};

/// The controls of a run in progress.
pub trait Controls {
    /// Processes the next event. Returns `false` if an invariant is violated, or if there is no
    /// event up to and including `limit`. In the latter case, the time advances to `limit`.
    fn step(&mut self, limit: Time) -> bool;

    /// Runs up to and including `limit` without checking invariants. Stops early if recording
    /// fails.
    fn advance(&mut self, limit: Time, threads: usize, progress: &mut dyn FnMut(Time));

    /// Rereads the recorder's capture level, and records the steps of operations only for
    /// `detailed` peers. With a `sieve` (a record filter), only the records that pass it are
    /// needed, and several threads may be used.
    fn refocus(&mut self, detailed: Detailed, sieve: Option<Sieve>);

    /// Restricts further recording to the records that one view needs.
    fn focus(&mut self, focus: Focus);

    /// Removes and returns the times of the operations that have run under [`Focus::Topology`].
    fn take_operation_times(&mut self) -> OperationTimes;

    /// Returns a copy of the simulation, or `None` if the protocol has no checkpoints.
    fn checkpoint(&self) -> Option<Box<dyn Engine>>;

    /// Begins a recording in the middle of a run: records each message in flight as sent at
    /// `start`, and forgets the causes of all other pending events.
    fn open_window(&mut self, start: Time);

    /// Returns whether a message is in flight whose `sent` record is among the first `records`.
    fn carries_any_of(&self, records: u64) -> bool;

    /// Checks the invariants for the last time, at the end of the run.
    fn end(&mut self);

    /// Returns the first invariant violation.
    fn violation(&self) -> Option<&Violation>;

    /// Returns the local application of `peer`.
    fn host(&self, peer: Peer) -> Option<&dyn Any>;

    /// Visits every message in flight, with its arrival if that is scheduled.
    fn in_flight(&self, visit: &mut dyn FnMut(&Packet<'_>, Option<Arrival>));

    /// Returns the key by which the event queue orders an event.
    fn rank(&self, stamp: Stamp) -> Ranked;

    /// Visits the timers of the peers that are up, each with its position in the event queue.
    fn timers(&self, visit: &mut dyn FnMut(Stamp, &dyn Describe));

    /// Returns whether links are cut at the moment.
    fn is_partitioned(&self) -> bool;

    /// Changes a message, a timer or the partitions. Returns `false` if the target does not exist.
    fn intervene(&mut self, intervention: Intervention) -> bool;

    /// Adds a `[[fault]]` table. Its effects at the current instant are applied before this
    /// returns.
    ///
    /// # Errors
    ///
    /// Fails if the fault is invalid for the scenario, or would begin in the past.
    fn inject(&mut self, fault: toml::Table) -> Result<(), InjectError>;

    /// Adds a `[[workload]]` table. Its effects at the current instant are applied before this
    /// returns.
    ///
    /// # Errors
    ///
    /// Fails if the workload is invalid for the scenario, or would begin in the past.
    fn ask(&mut self, workload: toml::Table) -> Result<(), InjectError>;

    /// Starts one more peer, which joins through some of those that are up.
    ///
    /// # Errors
    /// Fails if the scenario has attackers, whose numbers follow those of its peers.
    fn add_peer(&mut self) -> Result<(), InjectError>;

    /// Makes a request of `peer` now, and returns its tag. The run must be
    /// [`stepped`](crate::internal::stepping::stepped).
    ///
    /// # Errors
    /// Fails if the peer is down or shares no files, or the request is invalid.
    fn request(&mut self, peer: Peer, request: Request) -> Result<u64, InjectError>;

    /// Returns the result of the request with `tag`, once it has ended.
    fn reply(&self, peer: Peer, tag: u64) -> Option<Reply>;

    /// Passes every later message from one peer to another through `interceptor`.
    fn intercept(&mut self, interceptor: Interceptor);

    /// Returns the codec for rewriting messages, or `None` if they have no wire encoding.
    fn codec(&self) -> Option<Arc<dyn AnyCodec>>;
}

/// A message's position in the event queue, and the number of its `sent` record.
pub type Arrival = (Stamp, Option<u64>);

/// Decides what happens to a message that is sent at the given time.
pub type Interceptor = Box<dyn Fn(&Packet<'_>, Time) -> Verdict + Send + Sync>;

/// A message between two peers.
#[non_exhaustive]
pub struct Packet<'a> {
    /// The sender.
    pub from: Peer,
    /// The receiver.
    pub to: Peer,
    /// The size on the wire, in bytes.
    pub bytes: u64,
    /// The message's name and fields.
    pub described: &'a dyn Describe,
    /// The protocol's message.
    pub message: &'a dyn Any,
}

/// The action of an [`Interceptor`] on a message.
pub enum Verdict {
    /// The message passes unchanged.
    Pass,
    /// The message is dropped, delayed or duplicated.
    Fault(LinkFault),
    /// The message is dropped, and this message of the protocol is sent instead.
    Replace(Box<dyn Any>),
}

/// A type-erased [`Codec`].
pub trait AnyCodec: Send + Sync {
    /// Returns the bytes of a packet's message, and their format if that is known.
    fn bytes(&self, packet: &Packet<'_>) -> (Vec<u8>, Option<&'static Format>);

    /// Decodes `body` as `to` would. Returns the message and its re-encoded bytes.
    ///
    /// # Errors
    ///
    /// Fails if the receiver would reject the bytes.
    fn read(&self, body: &[u8], from: Peer, to: Peer)
    -> Result<(Box<dyn Any>, Vec<u8>), WireError>;
}

impl<M: 'static> AnyCodec for Arc<dyn Codec<Message = M>> {
    fn bytes(&self, packet: &Packet<'_>) -> (Vec<u8>, Option<&'static Format>) {
        let mut body = Vec::new();
        if let Some(message) = packet.message.downcast_ref() {
            let peers = SimulatedPeers::between(packet.from, packet.to);
            self.encode(message, &peers, &mut body);
        }
        (body, format_of(self.formats(), packet.described.protocol()))
    }

    fn read(
        &self,
        body: &[u8],
        from: Peer,
        to: Peer,
    ) -> Result<(Box<dyn Any>, Vec<u8>), WireError> {
        let mut peers = SimulatedPeers::between(from, to);
        let mut encoded = Vec::new();
        let message = self.decode(body, &mut peers)?;
        self.encode(&message, &peers, &mut encoded);
        Ok((Box::new(message), encoded))
    }
}

/// Returns the format for `protocol`. A codec with one format uses it for all messages.
fn format_of(formats: &[(&str, &'static Format)], protocol: &str) -> Option<&'static Format> {
    let applies = |(name, _): &&(&str, _)| formats.len() == 1 || *name == protocol;
    formats.iter().find(applies).map(|(_, format)| *format)
}

/// The reason why a fault or a workload cannot be added to a run. The run is unchanged.
#[derive(Debug, Error)]
#[non_exhaustive]
pub enum InjectError {
    /// The table would be invalid in a scenario file.
    #[error("{0}")]
    Invalid(String),
    /// The fault or workload would begin before the run's current time.
    #[error("it would begin at {at} s, but the time is {now} s already: choose a later time")]
    Past {
        /// The requested start time.
        at: Time,
        /// The run's current time.
        now: Time,
    },
    /// The amended plan contradicts a fault that has already been applied.
    #[error(
        "another fault of {peer} began or ended at this instant: advance the simulation first, or \
         choose a later time"
    )]
    Simultaneous {
        /// The peer of both faults.
        peer: Peer,
    },
    /// A request is for a peer that is not running.
    #[error("{peer} is down or has not joined yet: choose a peer that is `up`")]
    Down {
        /// The peer that is down.
        peer: Peer,
    },
    /// The table does not change the plan.
    #[error("it would have no effect: choose other peers or another time")]
    NoEffect,
    /// The amended scenario cannot be planned.
    #[error(transparent)]
    Plan(#[from] PlanError),
    /// The simulator rejects the change.
    #[error(transparent)]
    Control(#[from] ControlError),
}
