//! Runs a scenario: builds the network, executes the plan and summarizes the results.
//!
//! A run advances in *slices* of virtual time. At the *pause* between two, it reports its progress
//! and may be stopped.

mod checked;

use std::sync::Arc;
use std::time::Duration;

use peerglass_core::{Peer, Protocol, Time};
use peerglass_sim::internal::SimulationExt;
use peerglass_sim::{ControlError, Host, Limits, Simulation, Start, Stats};
use peerglass_stack::Tag;
use peerglass_trace::{Recorder, Totals};

use crate::adapter::{Adapter, CommandOf, plan_run};
use crate::fault_scheduler::FaultScheduler;
use crate::files::Files;
use crate::interface::{InjectError, PlanError, Requested};
use crate::network;
use crate::planner::{Commands, Planner, RngStream, Schedule, rng_for};
use crate::scenario::Scenario;
use crate::summary::Traffic;
use crate::threads::{Slice, Threads};
use crate::units::Span;

pub use crate::files::LabSimulation;
pub use crate::interface::RunError;

/// The simulation of an adapter.
pub type SimulationOf<S, R> = Simulation<<S as Adapter>::Protocol, <S as Adapter>::Host, R>;

/// A simulated run of a scenario, in any state from set up to finished.
pub struct Run<R: Recorder, S: Adapter = Files> {
    scenario: Scenario,
    adapter: Arc<S>,
    /// The plan. Commands and faults are moved out of it when they are scheduled in the engine.
    plan: Schedule<CommandOf<S>>,
    operations: S::Operations,
    simulation: SimulationOf<S, R>,
    /// The traffic of `[phases] initialisation`, once that phase is over.
    unmeasured: Option<Traffic>,
    pauses: PauseSchedule,
    threads: Threads,
}

impl<R: Recorder> Run<R> {
    /// Loads the content and sets up a file-sharing run. No event is executed yet.
    pub fn new(scenario: Scenario, seed: u64, recorder: R) -> Result<Self, RunError> {
        let files = Files::prepare(&scenario)?;
        Self::of(Arc::new(files), scenario, seed, recorder)
    }
}

impl<R: Recorder, S: Adapter> Run<R, S> {
    /// Sets up a run with an `adapter` that was prepared for `scenario`.
    pub fn of(
        adapter: Arc<S>,
        scenario: Scenario,
        seed: u64,
        recorder: R,
    ) -> Result<Self, RunError> {
        let may_share = S::SHARES_FILES && scenario.origin.is_stepped;
        let network = network::of(&scenario, may_share || adapter.sends_bulk())?;
        let (plan, operations) = plan_run(&*adapter, &scenario, seed)?;
        let mut config = adapter.config(&scenario);
        if !scenario.origin.breaks_ties_by_number {
            rng_for(seed, RngStream::Broadcasts, 0).shuffle(S::broadcast_order(&mut config));
        }
        let mut simulation = Simulation::start(Start {
            seed,
            config,
            network,
            frames: adapter.frames(),
            recorder,
        })?;
        simulation.use_transport(scenario.transport());
        simulation.count_bytes_at(Time::ZERO + scenario.duration.0);
        if scenario.origin.breaks_ties_by_number {
            simulation.break_ties_by_number();
        }
        if scenario.model().fifo {
            simulation.use_fifo_links();
        }
        let mut run = Self {
            pauses: PauseSchedule::new(scenario.duration),
            threads: Threads::default(),
            scenario,
            adapter,
            plan,
            operations,
            simulation,
            unmeasured: None,
        };
        run.populate(0)?;
        Ok(run)
    }

    /// Continues with an amended scenario. `plan` must hold all joins, but only the commands and
    /// faults that are not yet scheduled.
    pub(crate) fn amend(
        &mut self,
        scenario: Scenario,
        plan: Schedule<CommandOf<S>>,
    ) -> Result<(), ControlError> {
        let known = self.plan.joins.len();
        (self.scenario, self.plan) = (scenario, plan);
        self.populate(known)
    }

    /// Continues with an amended scenario, and schedules its additional `commands`.
    pub(crate) fn amend_with_commands(
        &mut self,
        scenario: Scenario,
        commands: Commands<CommandOf<S>>,
    ) {
        self.scenario = scenario;
        for (at, peer, command) in commands {
            schedule_command(&mut self.simulation, at, peer, command);
        }
    }

    /// Continues with an amended scenario that adds one peer.
    pub(crate) fn amend_with_peer(&mut self, scenario: Scenario) -> Result<(), ControlError> {
        let known = self.plan.joins.len();
        self.plan
            .joins
            .extend(scenario.origin.newcomers.last().cloned());
        self.plan.nats.clear();
        self.scenario = scenario;
        self.populate(known)
    }

    /// Issues a request, and returns the tag of its command.
    pub(crate) fn issue_request(&mut self, requested: Requested) -> Result<Tag, InjectError> {
        let peer = requested.peer;
        let mut commands = Vec::new();
        let planner = &mut Planner::new(&self.scenario, self.simulation.seed());
        let is_up = self.simulation.alive(peer);
        let host = self.simulation.host_mut(peer).filter(|_| is_up);
        let state = (
            &mut self.operations,
            host.ok_or(InjectError::Down { peer })?,
        );
        let tag = (self.adapter).request(requested, planner, &mut commands, state)?;
        for (at, peer, command) in commands {
            schedule_command(&mut self.simulation, at, peer, command);
        }
        Ok(tag)
    }

    pub(crate) fn plan_last_workload(
        &mut self,
        planner: &mut Planner<'_>,
        commands: &mut Commands<CommandOf<S>>,
    ) -> Result<(), PlanError> {
        self.adapter
            .plan_last_workload(planner, commands, &mut self.operations)
    }

    /// Runs to the scenario's end, and calls `progress` periodically with the virtual time. Stops
    /// early if recording fails ([`Run::is_recorded`]).
    pub fn run(&mut self, progress: impl FnMut(Time)) {
        self.run_on(1, progress);
    }

    /// Like `run`, but on up to `threads` threads. The result is the same
    /// ([`Simulation::run_until_on`]).
    pub fn run_on(&mut self, threads: usize, mut progress: impl FnMut(Time)) {
        self.run_while(threads, &mut |now| {
            progress(now);
            true
        });
    }

    /// Like `run_on`, but stops when `progress` returns `false`. Another call resumes the run.
    pub(crate) fn run_while(&mut self, threads: usize, progress: &mut dyn FnMut(Time) -> bool) {
        while let Some(until) = self.next_pause() {
            self.run_slice(until, threads);
            if !self.is_recorded() || !progress(until) {
                return;
            }
        }
    }

    /// Runs up to and including `until`, on as many of the `allowed` threads as are worthwhile.
    pub(crate) fn run_slice(&mut self, until: Time, allowed: usize) {
        let simulation = &mut self.simulation;
        let start = simulation.now();
        let events = simulation.stats().events;
        let threads = match self.scenario.origin.uses_all_threads {
            true => allowed,
            false => self.threads.next(allowed),
        };
        simulation.run_until_on(until, threads);
        let stats = simulation.stats();
        let slice = Slice {
            events: stats.events - events,
            length: until.since(start),
            lookahead: simulation.lookahead(),
        };
        self.threads.adapt(allowed, &slice, &stats);
    }

    /// Returns the time of the next pause, or `None` at the end. One pause falls on the last
    /// instant of the initialisation, so that its traffic can be excluded from the metrics.
    pub(crate) fn next_pause(&mut self) -> Option<Time> {
        let now = self.simulation.now();
        let events = self.simulation.stats().events;
        let next = self.pauses.next(now, events, self.threads.is_parallel())?;
        match self.initialising() {
            Some(last) if now < last => return Some(next.min(last)),
            Some(_) => self.begin_measuring(),
            None => {}
        }
        Some(next)
    }

    /// Returns the last instant of the initialisation, until measuring has begun.
    pub(crate) fn initialising(&self) -> Option<Time> {
        let length = self.scenario.phases.initialisation.0;
        let last = Time::ZERO + length.saturating_sub(Duration::from_nanos(1));
        self.unmeasured.is_none().then_some(last)
    }

    /// Saves the traffic counters so far, so that metrics can exclude them.
    pub(crate) fn begin_measuring(&mut self) {
        let peers = (0..self.plan.joins.len() as u32).map(Peer);
        self.unmeasured = Some(Traffic {
            totals: self.simulation.totals().into_owned(),
            received: peers.map(|peer| self.simulation.received(peer)).collect(),
        });
    }

    /// Returns the traffic of `[phases] initialisation`, once that phase is over.
    pub(crate) fn unmeasured(&self) -> Option<&Traffic> {
        self.unmeasured.as_ref()
    }

    /// Returns whether recording has had no error so far. After an error the recorder discards all
    /// records, so continuing is pointless. It reports the error when it is finished.
    #[must_use]
    pub fn is_recorded(&self) -> bool {
        self.simulation.recorder().error().is_none()
    }

    /// Returns the underlying simulation.
    #[must_use]
    pub fn simulation(&self) -> &SimulationOf<S, R> {
        &self.simulation
    }

    pub(crate) fn simulation_mut(&mut self) -> &mut SimulationOf<S, R> {
        &mut self.simulation
    }

    pub(crate) fn into_simulation(self) -> SimulationOf<S, R> {
        self.simulation
    }

    pub(crate) fn scenario(&self) -> &Scenario {
        &self.scenario
    }

    pub(crate) fn adapter(&self) -> &S {
        &self.adapter
    }

    pub(crate) fn plan(&self) -> &Schedule<CommandOf<S>> {
        &self.plan
    }

    pub(crate) fn operations(&self) -> &S::Operations {
        &self.operations
    }

    /// Returns the message counts.
    #[must_use]
    pub fn totals(&self) -> std::borrow::Cow<'_, Totals> {
        self.simulation.totals()
    }

    /// Returns the simulator's counters.
    #[must_use]
    pub fn stats(&self) -> Stats {
        self.simulation.stats()
    }

    /// Ends the run, finishes the recorder and returns it.
    pub fn into_recorder(self) -> std::io::Result<R> {
        self.simulation.into_recorder()
    }

    /// Adds the peers to the simulation and schedules their commands and faults, which are moved
    /// out of the plan. The first `known` peers have already been added.
    fn populate(&mut self, known: usize) -> Result<(), ControlError> {
        let fault_events = std::mem::take(&mut self.plan.fault_events);
        let commands = std::mem::take(&mut self.plan.commands);
        let Self {
            adapter,
            plan,
            operations,
            simulation,
            ..
        } = self;
        simulation.reserve(plan.joins.len() - known);
        for (join, me) in plan.joins.iter().zip(0..).skip(known) {
            let me = Peer(me);
            let protocol = adapter.peer(simulation.config(), me);
            let peer = simulation.join_at(join.at, protocol, adapter.host(operations, me));
            if let Some(rates) = plan.links.get(&peer) {
                let access = network::with_rates(simulation.access(), Some(rates));
                simulation.set_access(peer, access)?;
            }
            if let Some(key) = join.key {
                simulation.place(peer, key)?;
            }
            if let Some(command) = adapter.join(join.contacts.clone()) {
                schedule_command(simulation, join.at, peer, command);
            }
        }
        for nat in &plan.nats {
            simulation.set_nat(nat.peer, network::nat_kind(nat.kind), nat.timeout)?;
        }
        simulation.set_accomplices(&plan.accomplices);
        let mut scheduler = FaultScheduler::new(&**adapter, plan, operations, simulation.access());
        for (at, strike) in &fault_events {
            scheduler.schedule(simulation, *at, strike)?;
        }
        for (at, peer, command) in commands {
            schedule_command(simulation, at, peer, command);
        }
        Ok(())
    }
}

/// Chooses the virtual time between two progress callbacks, at which the caller may stop the run. A
/// step is at most 1 % of the run's duration, and shorter when events are dense.
struct PauseSchedule {
    end: Time,
    max_step: Duration,
    step: Duration,
    /// The total number of events at the previous pause.
    events: u64,
}

impl PauseSchedule {
    /// The target number of events per step: a few hundredths of a second of work.
    const EVENTS: u64 = 30_000;
    /// The target on several threads. It is higher because threads restart after every pause.
    const PARALLEL_EVENTS: u64 = 8 * Self::EVENTS;

    fn new(duration: Span) -> Self {
        let max_step = (duration.0 / 100).max(Duration::from_nanos(1));
        Self {
            end: Time::ZERO + duration.0,
            max_step,
            // Starts small, because the event rate is not known yet.
            step: (max_step / 1000).max(Duration::from_nanos(1)),
            events: 0,
        }
    }

    /// Returns the time of the next pause, or `None` at the end. `events` is the total so far.
    fn next(&mut self, now: Time, events: u64, is_parallel: bool) -> Option<Time> {
        let target = match is_parallel {
            true => Self::PARALLEL_EVENTS,
            false => Self::EVENTS,
        };
        let happened = events - self.events;
        self.events = events;
        self.step = if happened > target {
            let times = (happened / target + 1).min(1 << 20) as u32;
            (self.step / times).max(Duration::from_nanos(1))
        } else if happened < target / 4 {
            (self.step * 2).min(self.max_step)
        } else {
            self.step
        };
        (now < self.end).then(|| (now + self.step).min(self.end))
    }
}

fn schedule_command<P: Protocol, H: Host<P>, R: Recorder>(
    simulation: &mut Simulation<P, H, R>,
    at: Time,
    peer: Peer,
    command: P::Command,
) {
    let known = simulation.command_at(at, peer, command);
    debug_assert!(known.is_ok(), "the plan names only peers of the scenario");
}

/// Runs a simulation until `done` holds or the time is `until`, and returns whether `done` holds.
/// The test suites use it.
pub(crate) fn run_until<P: Protocol, H: Host<P>, R: Recorder>(
    simulation: &mut Simulation<P, H, R>,
    until: Time,
    done: impl Fn(&Simulation<P, H, R>) -> bool,
) -> bool {
    simulation.run_while(Limits::until(until), |simulation| !done(simulation));
    done(simulation)
}
