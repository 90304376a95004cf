//! [`Condition`]: a peer's active faults and its NAT. Healthy peers have none, which costs them
//! only a null pointer.
//!
//! A paused or slow peer queues its inputs:
//!
//! ```text
//!   packet, timer, command ──▶ busy?  ──no──▶ handled; then busy for `processing_time`
//!                                │yes
//!                                ▼
//!                             waiting ──Resume, when no longer busy──▶ handled, in arrival order
//! ```
//!
//! Joins, faults and the access links do not wait for the peer.

use core::mem::take;
use core::time::Duration;
use std::collections::VecDeque;

use peerglass_core::{Peer, Protocol, Time};
use peerglass_record::DropCause;

use crate::clock::Clock;
use crate::deliver::packet_of;
use crate::network::{Nat, Packet};
use crate::queue::Stamp;
use crate::shard::{Executor, Input, Leg, Pending, source};
use crate::slot::State;
use crate::{Access, Adversary, Host};

/// The maximum number of inputs queued for a peer. Further ones are dropped, as in a socket buffer.
const MAX_WAITING: usize = 1 << 16;

/// A peer's active faults and its NAT.
pub(crate) struct Condition<P: Protocol, H> {
    /// The peer handles no input before this time.
    busy_until: Time,
    /// The end of its last freeze.
    frozen_until: Time,
    /// The processing time per event.
    processing_time: Duration,
    /// The events that wait while the peer is busy, oldest first.
    waiting: VecDeque<(Stamp, Pending<P, H>)>,
    /// The time of the scheduled `Input::Resume`, if any.
    resumes: Option<Time>,
    pub(crate) clock: Option<Clock>,
    pub(crate) access: Option<Access>,
    pub(crate) nat: Option<Nat>,
    pub(crate) adversary: Option<Box<dyn Adversary<P>>>,
}

impl<P: Protocol, H> Default for Condition<P, H> {
    fn default() -> Self {
        Self {
            busy_until: Time::ZERO,
            frozen_until: Time::ZERO,
            processing_time: Duration::ZERO,
            waiting: VecDeque::new(),
            resumes: None,
            clock: None,
            access: None,
            nat: None,
            adversary: None,
        }
    }
}

impl<P: Protocol, H> Condition<P, H> {
    /// Ends a freeze, and any processing delay that is in progress.
    pub(crate) fn thaw(&mut self, now: Time) {
        self.busy_until = self.busy_until.min(now);
        self.frozen_until = self.frozen_until.min(now);
    }

    /// Returns the events that wait for the peer.
    pub(crate) fn waiting(&self) -> &VecDeque<(Stamp, Pending<P, H>)> {
        &self.waiting
    }

    pub(crate) fn waiting_mut(&mut self) -> &mut VecDeque<(Stamp, Pending<P, H>)> {
        &mut self.waiting
    }

    fn is_busy(&self, now: Time) -> bool {
        now < self.busy_until || !self.waiting.is_empty()
    }

    /// Returns whether the condition has no effect any more.
    fn is_over(&self, now: Time) -> bool {
        let Self {
            busy_until: _,
            frozen_until: _,
            processing_time,
            waiting: _,
            resumes,
            clock,
            access,
            nat,
            adversary,
        } = self;
        let is_unmodified =
            clock.is_none() && access.is_none() && nat.is_none() && adversary.is_none();
        is_unmodified && processing_time.is_zero() && resumes.is_none() && !self.is_busy(now)
    }
}

/// Implemented by hand, because a derive would put its bounds on `P` and `H`, and adversaries are
/// cloned with `fork`.
impl<P: Protocol, H> Clone for Condition<P, H>
where
    Pending<P, H>: Clone,
{
    fn clone(&self) -> Self {
        Self {
            busy_until: self.busy_until,
            frozen_until: self.frozen_until,
            processing_time: self.processing_time,
            waiting: self.waiting.clone(),
            resumes: self.resumes,
            clock: self.clock,
            access: self.access,
            nat: self.nat.clone(),
            adversary: self.adversary.as_ref().map(|adversary| adversary.fork()),
        }
    }
}

impl<P: Protocol, H: Host<P>> Executor<'_, P, H> {
    /// Processes an event of a peer that has a condition, or queues it if the peer is busy. This is
    /// a separate function so that the events of other peers avoid an extra move.
    #[cold]
    pub(crate) fn handle_unless_busy(&mut self, stamp: Stamp, pending: Pending<P, H>) {
        if let Some(pending) = self.wait(stamp, pending) {
            self.handle_input(stamp, pending.cause, pending.input);
        }
    }

    /// Queues an event if its peer is busy. Returns it if it can be processed now.
    fn wait(&mut self, stamp: Stamp, pending: Pending<P, H>) -> Option<Pending<P, H>> {
        let peer = Peer(stamp.dest);
        let now = self.shard.now;
        let slot = self.shard.expect_slot(peer);
        let condition = slot.condition.as_deref_mut()?;
        let needs_peer = match &pending.input {
            Input::Packet(envelope) => envelope.leg == Leg::Delivery,
            Input::Join | Input::Fault(_) | Input::Injected(_) => false,
            Input::Departure(_) | Input::Resume => false,
            _ => true,
        };
        if slot.state != State::Up || !needs_peer {
            return Some(pending);
        }
        if !condition.is_busy(now) {
            condition.busy_until = now + condition.processing_time;
            return Some(pending);
        }
        if condition.waiting.len() >= MAX_WAITING {
            self.overflow(stamp, pending);
            return None;
        }
        condition.waiting.push_back((stamp, pending));
        self.schedule_resume(peer);
        None
    }

    fn overflow(&mut self, stamp: Stamp, Pending { cause, input }: Pending<P, H>) {
        match input {
            Input::Packet(envelope) => {
                let Packet { from, to, .. } = packet_of(stamp);
                self.record_drop(
                    from,
                    to,
                    &envelope.message,
                    u64::from(envelope.bytes),
                    DropCause::QueueFull,
                    cause,
                );
            }
            _ => self.shard.counts.ignored += 1,
        }
    }

    fn schedule_resume(&mut self, peer: Peer) {
        let slot = self.shard.expect_slot(peer);
        let Some(condition) = slot.condition.as_deref_mut() else {
            return;
        };
        if condition.waiting.is_empty()
            || condition
                .resumes
                .is_some_and(|time| time <= condition.busy_until)
        {
            return;
        }
        condition.resumes = Some(condition.busy_until);
        let time = condition.busy_until;
        let stamp = Stamp {
            time,
            dest: peer.0,
            source: source(peer),
            order: slot.tick(),
        };
        self.shard.push(
            stamp,
            Pending {
                cause: peerglass_record::Cause::NONE,
                input: Input::Resume,
            },
        );
    }

    /// Processes the peer's queued events until it is busy again or none is left.
    pub(crate) fn resume(&mut self, peer: Peer) {
        let now = self.shard.now;
        loop {
            let Some(condition) = self.shard.expect_slot(peer).condition.as_deref_mut() else {
                return;
            };
            condition.resumes = condition.resumes.filter(|time| *time > now);
            if now < condition.busy_until {
                break;
            }
            let Some((stamp, pending)) = condition.waiting.pop_front() else {
                break;
            };
            condition.busy_until = now + condition.processing_time;
            self.handle_input(stamp, pending.cause, pending.input);
        }
        self.schedule_resume(peer);
    }

    /// Removes a condition that has no effect any more, which returns the peer to the fast path.
    pub(crate) fn clear_idle_condition(&mut self, peer: Peer) {
        let now = self.shard.now;
        let slot = self.shard.expect_slot(peer);
        slot.condition.take_if(|condition| condition.is_over(now));
    }

    pub(crate) fn condition(&mut self, peer: Peer) -> &mut Condition<P, H> {
        self.shard
            .expect_slot(peer)
            .condition
            .get_or_insert_default()
    }

    /// Freezes `peer`: it handles no input for `duration`.
    pub(crate) fn freeze(&mut self, peer: Peer, duration: Duration) {
        let until = self.shard.now + duration;
        let condition = self.condition(peer);
        condition.busy_until = condition.busy_until.max(until);
        condition.frozen_until = condition.frozen_until.max(until);
        self.schedule_resume(peer);
    }

    /// Returns when the last freeze of `peer` ends.
    pub(crate) fn frozen_until(&self, peer: Peer) -> Time {
        let condition = self.shard.slot(peer).and_then(|it| it.condition.as_deref());
        condition.map_or(Time::ZERO, |condition| condition.frozen_until)
    }

    /// Sets the processing time of `peer` per event.
    pub(crate) fn slow(&mut self, peer: Peer, processing_time: Duration) {
        self.condition(peer).processing_time = processing_time;
    }

    /// Discards the inputs queued for a crashed peer, as if they had arrived after the crash.
    pub(crate) fn discard_waiting(&mut self, peer: Peer) {
        let Some(condition) = self.shard.expect_slot(peer).condition.as_deref_mut() else {
            return;
        };
        condition.thaw(Time::ZERO);
        for (stamp, pending) in take(&mut condition.waiting) {
            if let Input::Command { command, .. } = &pending.input {
                self.shard.expect_slot(peer).host.on_issued(command);
            }
            self.handle_input(stamp, pending.cause, pending.input);
        }
    }
}
