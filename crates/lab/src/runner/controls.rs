//! The [`Controls`] of a [`Run`]. This is compiled for every protocol, so it only forwards.
//!
//! The simulator's `…_watched` methods also check invariants. `carry_out_watched` executes the
//! joins, faults and commands that are due at this instant. A *tap* intercepts every message.

use std::any::Any;
use std::sync::Arc;

use peerglass_core::codec::PacketView;
use peerglass_core::{Describe, Peer, Time};
use peerglass_sim::internal::{
    Detailed, Intervention, Ranked, Sieve, SimulationExt, WatchedSimulationExt,
};
use peerglass_sim::queue::Stamp;
use peerglass_sim::{Frames, Interception, Violation};
use peerglass_trace::internal::{CauseExt, OperationTimes};
use peerglass_trace::journal::Focus;

use super::amendment::{self, Difference};
use crate::adapter::{Adapter, MessageOf, plan_run};
use crate::interface::{
    AnyCodec, Arrival, Controls, Engine, InjectError, Interceptor, Packet, Reply, Request,
    Requested, Verdict,
};
use crate::planner::Planner;
use crate::repeat::EngineOf;
use crate::run::Run;
use crate::runner::WatchOf;

impl<S: Adapter> Controls for Run<WatchOf<S>, S> {
    fn step(&mut self, limit: Time) -> bool {
        if let Some(last) = self.initialising().filter(|last| *last <= limit) {
            if last > Time::ZERO && self.simulation_mut().step_watched(last) {
                return true;
            }
            if self.violation().is_none() {
                self.begin_measuring();
            }
        }
        self.simulation_mut().step_watched(limit)
    }

    fn advance(&mut self, limit: Time, threads: usize, progress: &mut dyn FnMut(Time)) {
        while self.is_recorded() {
            let pause = self.next_pause();
            let until = pause.map_or(limit, |pause| pause.min(limit));
            self.run_slice(until, threads);
            progress(until);
            if until == limit {
                break;
            }
        }
    }

    fn refocus(&mut self, detailed: Detailed, sieve: Option<Sieve>) {
        self.simulation_mut().refocus(detailed, sieve);
    }

    fn focus(&mut self, focus: Focus) {
        self.simulation_mut().focus(focus);
    }

    fn take_operation_times(&mut self) -> OperationTimes {
        self.simulation_mut().take_operation_times()
    }

    fn checkpoint(&self) -> Option<Box<dyn Engine>> {
        let copy = (S::checkpoints()?.copy_running)(self.simulation());
        Some(EngineOf::<S>::boxed(copy))
    }

    fn open_window(&mut self, start: Time) {
        self.simulation_mut().open_window(start);
    }

    fn carries_any_of(&self, records: u64) -> bool {
        self.simulation().carries_any_of(records)
    }

    fn end(&mut self) {
        self.simulation_mut().end_watched();
    }

    fn violation(&self) -> Option<&Violation> {
        self.simulation().recorder().violation()
    }

    fn host(&self, peer: Peer) -> Option<&dyn Any> {
        Some(self.simulation().host(peer)?)
    }

    fn in_flight(&self, visit: &mut dyn FnMut(&Packet<'_>, Option<Arrival>)) {
        self.simulation().in_flight(&mut |flying| {
            let packet = packet(flying.from, flying.to, flying.message, flying.bytes);
            visit(
                &packet,
                flying.due.map(|stamp| (stamp, flying.sent.record())),
            );
        });
    }

    fn rank(&self, stamp: Stamp) -> Ranked {
        self.simulation().rank(stamp)
    }

    fn timers(&self, visit: &mut dyn FnMut(Stamp, &dyn Describe)) {
        self.simulation()
            .timers(&mut |stamp, _, timer| visit(stamp, timer));
    }

    fn is_partitioned(&self) -> bool {
        self.simulation().is_partitioned()
    }

    fn intervene(&mut self, intervention: Intervention) -> bool {
        self.simulation_mut().intervene_watched(intervention)
    }

    fn inject(&mut self, fault: toml::Table) -> Result<(), InjectError> {
        let now = self.simulation().now();
        let seed = self.simulation().seed();
        let amended = amendment::with_fault(self.scenario(), fault, now)?;
        let (old, _) = plan_run(self.adapter(), self.scenario(), seed)?;
        let (mut new, _) = plan_run(self.adapter(), &amended, seed)?;
        let difference = Difference::between(&old.fault_events, &new.fault_events, now)?;
        if difference.is_empty() && new.joins.len() == old.joins.len() {
            return Err(InjectError::NoEffect);
        }
        if !difference.cancelled.is_empty() {
            self.simulation_mut().cancel_faults(&difference.cancelled);
        }
        (new.fault_events, new.commands, new.nats) = (difference.added, Vec::new(), Vec::new());
        self.amend(amended, new)?;
        self.simulation_mut().carry_out_watched();
        Ok(())
    }

    fn ask(&mut self, workload: toml::Table) -> Result<(), InjectError> {
        let now = self.simulation().now();
        let seed = self.simulation().seed();
        let amended = amendment::with_workload(self.scenario(), workload, now)?;
        let mut commands = Vec::new();
        self.plan_last_workload(&mut Planner::new(&amended, seed), &mut commands)?;
        if commands.is_empty() {
            return Err(InjectError::NoEffect);
        }
        self.amend_with_commands(amended, commands);
        self.simulation_mut().carry_out_watched();
        Ok(())
    }

    fn add_peer(&mut self) -> Result<(), InjectError> {
        let now = self.simulation().now();
        let seed = self.simulation().seed();
        let up = self.simulation().living().map(|(peer, _)| peer).collect();
        self.amend_with_peer(amendment::with_newcomer(self.scenario(), up, seed, now)?)?;
        self.simulation_mut().carry_out_watched();
        Ok(())
    }

    fn request(&mut self, peer: Peer, request: Request) -> Result<u64, InjectError> {
        let at = self.simulation().now();
        let tag = self.issue_request(Requested { request, peer, at })?;
        self.simulation_mut().carry_out_watched();
        Ok(tag)
    }

    fn reply(&self, peer: Peer, tag: u64) -> Option<Reply> {
        S::reply(self.operations(), self.simulation().host(peer)?, tag)
    }

    fn intercept(&mut self, interceptor: Interceptor) {
        let tap = move |view: &PacketView<'_, MessageOf<S>>| {
            // A message to oneself crosses no link, so it can be neither dropped nor delayed.
            if view.from == view.to {
                return Vec::new();
            }
            let packet = packet(view.from, view.to, view.message, view.bytes);
            match interceptor(&packet, view.time) {
                Verdict::Pass => Vec::new(),
                Verdict::Fault(fault) => vec![Interception::Fault(fault)],
                Verdict::Replace(message) => match message.downcast() {
                    Ok(message) => vec![Interception::Replace(*message)],
                    Err(_) => unreachable!("a replacement is a message of the run's protocol"),
                },
            }
        };
        self.simulation_mut().tap_on_record(Arc::new(tap));
    }

    fn codec(&self) -> Option<Arc<dyn AnyCodec>> {
        match self.adapter().standalone_frames() {
            Frames::Codec(codec) => Some(Arc::new(codec)),
            Frames::Sizes(_) => None,
        }
    }
}

fn packet<M: Describe + 'static>(from: Peer, to: Peer, message: &M, bytes: u64) -> Packet<'_> {
    Packet {
        from,
        to,
        bytes,
        described: message,
        message,
    }
}
