//! [`SubjectAdapter`]: implements `Adapter`, the full protocol adapter, for every `Subject`, the
//! small adapter that a protocol's author writes.
//!
//! Its local application only collects events. Workload planning and the report are the same for
//! all subjects.
//!
//! `Seen` is a finished run as a subject reads it, and its `lives` are the departures and returns
//! of peers. `Ended::well` means that an operation succeeded. An `Attempt` is an operation's
//! outcome with its times.

mod untyped;

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use peerglass_core::layout::Format;
use peerglass_core::{Peer, Time};
use peerglass_sim::{Adversary, Frames, Invariant};
use peerglass_trace::{Recorder, Totals};
use toml::de::ValueDeserializer;

use crate::adapter::Adapter;
use crate::forgery::Forger;
use crate::interface::{
    ContentError, Feature, Invariants, Live, LiveError, PlanError, RunError, Runner, Searcher,
};
use crate::live::LiveRun;
use crate::outcomes::{Attempt, LookupRow, Outcomes};
use crate::planner::{Commands, Planner, ResolvedWorkload, Schedule};
use crate::run::Run;
use crate::scenario::{Behaviour, Join, Located, Operation, Scenario, ScenarioError, Table};
use crate::search::{Replay, by_history};
use crate::subject::{
    Ask, Asked, Checkpoints, Command, Config, Ended, Heard, Message, Seen, SeenPeer, Subject,
};
use crate::summary::{Findings, Report, Traffic, dropped, messages};
use untyped::{
    check_tables, check_workloads, is_lookup, lookups, operations, parameters_text,
    placeholder_report,
};

/// A subject with its parameters.
pub(crate) struct SubjectAdapter<S>(pub(crate) S);

impl<S: Subject> SubjectAdapter<S> {
    /// Creates the subject from the parameters of `scenario`, which were validated during parsing.
    pub(crate) fn of(scenario: &Scenario) -> Self {
        // Goes through text, so that a subject compiles only the deserializer of `Adapter::read`.
        let text = parameters_text(scenario);
        let table = text
            .as_deref()
            .and_then(|text| ValueDeserializer::parse(text).ok());
        let read = table.and_then(|table| S::deserialize(table).ok());
        Self(read.unwrap_or_default())
    }
}

impl<S: Subject> Adapter for SubjectAdapter<S> {
    type Protocol = S::Protocol;
    type Host = Heard<S::Protocol>;
    type Operations = Vec<Asked>;

    const NAME: &'static str = S::NAME;
    const JOINS_AT_RESTART: bool = S::JOINS_AT_RESTART;
    const SEARCH: Option<Searcher> = match S::SEARCH {
        None => Some(by_history::<S>),
        own => own,
    };
    const STATE_INVARIANTS: &'static [&'static str] = S::STATE_LAWS;

    fn read(table: Located<'_>) -> Result<(), toml::de::Error> {
        S::deserialize(ValueDeserializer::from(table)).map(drop)
    }

    fn check(scenario: &Scenario) -> Result<(), ScenarioError> {
        check_tables(scenario, S::NAME)?;
        if let Some((key, message)) = Self::of(scenario).0.mistake(scenario) {
            return Err(scenario.origin.error(Table::only(S::NAME), key, message));
        }
        check_workloads(scenario, S::NAME, &kinds(S::OPERATIONS))
    }

    fn ignores(scenario: &Scenario, feature: Feature) -> bool {
        Self::of(scenario).0.ignores(feature)
    }

    fn defines(scenario: &Scenario, behaviour: Behaviour) -> bool {
        Self::of(scenario).0.forgery(behaviour).is_some()
    }

    fn prepare(scenario: &Scenario) -> Result<Self, ContentError> {
        Ok(Self::of(scenario))
    }

    fn is_prepared_alike(one: &Scenario, other: &Scenario) -> bool {
        one.protocol == other.protocol
    }

    fn config(&self, scenario: &Scenario) -> Config<S> {
        self.0.config(scenario)
    }

    fn broadcast_order(config: &mut Config<S>) -> &mut [Peer] {
        S::broadcast_order(config)
    }

    fn sends_bulk(&self) -> bool {
        S::SENDS_BULK
    }

    fn checkpoints() -> Option<Checkpoints<S::Protocol>> {
        S::checkpoints()
    }

    fn frames(&self) -> Frames<Message<S>> {
        self.0.frames()
    }

    fn formats() -> &'static [(&'static str, &'static Format)] {
        let frames = S::default().frames();
        frames.codec().map_or(&[], |codec| codec.formats())
    }

    fn live(self, scenario: Scenario, seed: u64) -> Result<Box<dyn Live>, LiveError> {
        Ok(Box::new(LiveRun::new(self, scenario, seed)?))
    }

    fn replay(
        self: Arc<Self>,
        scenario: Scenario,
        seed: u64,
        recorder: Box<dyn Recorder>,
        invariants: Option<&Invariants>,
    ) -> Result<Box<dyn Runner>, RunError> {
        let replay = Replay::new(&self, scenario, seed, recorder, invariants)?;
        Ok(Box::new(replay))
    }

    /// Numbers operations kind by kind, so that one can refer to an operation of an earlier kind
    /// regardless of the order of the workloads in the file.
    fn plan(
        &self,
        planner: &mut Planner<'_>,
        commands: &mut Commands<Command<S>>,
    ) -> Result<Vec<Asked>, PlanError> {
        let mut asked = Vec::new();
        plan_workloads(&self.0, 0, planner, commands, &mut asked)?;
        Ok(asked)
    }

    fn plan_last_workload(
        &self,
        planner: &mut Planner<'_>,
        commands: &mut Commands<Command<S>>,
        asked: &mut Vec<Asked>,
    ) -> Result<(), PlanError> {
        let last = planner.scenario.workload.len().saturating_sub(1);
        plan_workloads(&self.0, last, planner, commands, asked)
    }

    fn peer(&self, config: &Config<S>, me: Peer) -> S::Protocol {
        self.0.peer(config, me)
    }

    fn host(&self, _: &Vec<Asked>, _: Peer) -> Heard<S::Protocol> {
        Heard::default()
    }

    fn join(&self, contacts: Vec<Peer>) -> Option<Command<S>> {
        self.0.join(contacts)
    }

    fn adversary(&self, behaviour: Behaviour, me: Peer) -> Option<Box<dyn Adversary<S::Protocol>>> {
        let forgery = self.0.forgery(behaviour)?;
        Some(Box::new(Forger {
            behaviour,
            me,
            forgery,
        }))
    }

    fn invariant_names() -> &'static [&'static str] {
        S::LAWS
    }

    fn invariant_statements() -> Vec<(&'static str, &'static str)> {
        let subject = S::default();
        let invariants = S::LAWS.iter().filter_map(|name| subject.law(name));
        invariants
            .map(|invariant| (invariant.name(), invariant.says()))
            .collect()
    }

    fn invariants(
        &self,
        wanted: &Invariants,
        _: &[Join],
        _: &Vec<Asked>,
    ) -> Vec<Box<dyn Invariant<S::Protocol, Heard<S::Protocol>>>> {
        let wanted = S::LAWS.iter().filter(|name| wanted.wants(name));
        wanted.filter_map(|name| self.0.law(name)).collect()
    }

    /// Measures a run without peers, and fills every metric with a placeholder value.
    fn to_come(scenario: &Scenario) -> Findings {
        let messages = BTreeMap::new();
        let measures = Self::of(scenario).0.measure(&Seen {
            from: Time::ZERO,
            end: Time::ZERO,
            peers: Vec::new(),
            lives: Vec::new(),
            asked: &[],
            messages: &messages,
            joins: &[],
            is_online: &|_, _| false,
            distance: None,
        });
        placeholder_report(S::NAME, &kinds(S::OPERATIONS), measures)
    }

    fn findings<R: Recorder>(run: &Run<R, Self>) -> Findings {
        Findings::Other(Box::new(with_finished_run(run, |finished| {
            finished.report(&run.adapter().0)
        })))
    }

    fn outcomes<R: Recorder>(run: &Run<R, Self>) -> Outcomes {
        let subject = &run.adapter().0;
        let simulation = run.simulation();
        let lookups = match run.operations().iter().any(is_lookup) {
            true => with_finished_run(run, |finished| finished.lookups(subject)),
            false => Vec::new(),
        };
        let group = run.scenario().group_of_peers(simulation.seed());
        let describe = |peer: Peer| (group(peer), subject.name_at(peer));
        Outcomes::new(simulation.now(), Vec::new(), lookups, &describe)
    }
}

fn kinds<C>(operations: &[crate::subject::Operation<C>]) -> Vec<&'static str> {
    operations.iter().map(|operation| operation.kind).collect()
}

/// Plans the workloads from index `first` on, and appends their operations to `asked`.
fn plan_workloads<S: Subject>(
    subject: &S,
    first: usize,
    planner: &mut Planner<'_>,
    commands: &mut Commands<Command<S>>,
    asked: &mut Vec<Asked>,
) -> Result<(), PlanError> {
    let scenario = planner.scenario;
    let mut before: BTreeMap<&'static str, Vec<Asked>> = BTreeMap::new();
    for operation in S::OPERATIONS {
        let kind = operation.kind;
        for (i, workload) in scenario.workload.iter().enumerate().skip(first) {
            if !matches!(&workload.what, Operation::Other(other) if other == kind) {
                continue;
            }
            let ResolvedWorkload {
                times,
                who,
                mut rng,
            } = planner.resolve_workload(i, workload)?;
            for at in times {
                let Some(peer) = who.get(rng.index(who.len())) else {
                    continue;
                };
                let number = asked.len() as u64 + 1;
                let mut about = None;
                let ask = Ask {
                    number,
                    at,
                    peer,
                    peers: scenario.peers,
                    rng: &mut rng,
                    before: &before,
                    about: &mut about,
                };
                commands.push((at, peer, subject.command(operation, ask)));
                asked.push(Asked {
                    number,
                    kind,
                    at,
                    peer,
                    about,
                });
            }
        }
        before.insert(kind, in_order(asked, kind));
    }
    Ok(())
}

/// Returns the operations of one kind, in chronological order.
fn in_order(asked: &[Asked], kind: &str) -> Vec<Asked> {
    let own = asked.iter().filter(|asked| asked.kind == kind);
    let mut own: Vec<Asked> = own.copied().collect();
    own.sort_by_key(|asked| asked.at);
    own
}

/// A finished run, on simulated or real peers.
pub(crate) struct FinishedRun<'a, S: Subject> {
    pub(crate) scenario: &'a Scenario,
    pub(crate) seed: u64,
    pub(crate) plan: &'a Schedule<Command<S>>,
    /// The operations that the workloads issue to peers.
    pub(crate) asked: &'a [Asked],
    pub(crate) end: Time,
    /// True if real peers ran in real time.
    pub(crate) real: bool,
    pub(crate) peers: Vec<SeenPeer<'a, S::Protocol>>,
    pub(crate) crashes: u64,
    pub(crate) totals: &'a Totals,
    /// The part of `totals` and of the peers' receive counts that belongs to the initialisation.
    pub(crate) unmeasured: Option<&'a Traffic>,
    /// The one-way latency between two peers, if known.
    pub(crate) distance: Option<&'a dyn Fn(Peer, Peer) -> Duration>,
}

fn with_finished_run<S: Subject, T>(
    run: &Run<impl Recorder, SubjectAdapter<S>>,
    read: impl FnOnce(FinishedRun<'_, S>) -> T,
) -> T {
    let simulation = run.simulation();
    let plan = run.plan();
    let finished = FinishedRun {
        scenario: run.scenario(),
        seed: simulation.seed(),
        plan,
        asked: run.operations(),
        end: simulation.now(),
        real: false,
        peers: (0..plan.joins.len() as u32)
            .filter_map(|peer| {
                Some(SeenPeer {
                    peer: Peer(peer),
                    is_up: simulation.alive(Peer(peer)),
                    state: simulation.peer(Peer(peer))?,
                    received: simulation.received(Peer(peer)),
                    events: simulation.host(Peer(peer))?.events(),
                })
            })
            .collect(),
        crashes: simulation.stats().crashes,
        totals: &simulation.totals(),
        unmeasured: run.unmeasured(),
        distance: Some(&|from, to| simulation.distance(from, to)),
    };
    read(finished)
}

impl<S: Subject> FinishedRun<'_, S> {
    /// Computes the report of the run.
    pub(crate) fn report(self, subject: &S) -> Report {
        let Self {
            scenario,
            seed,
            real,
            crashes,
            totals,
            ..
        } = self;
        let late_arrivals = self.plan.late_arrivals(scenario.duration, self.end);
        let down = self.peers.iter().filter(|peer| !peer.is_up).count();
        self.read(|seen, attempts| Report {
            title: scenario.title.clone(),
            protocol: S::NAME,
            seed,
            seconds: seen.end.as_secs_f64(),
            real,
            peers: seen.joins.len() - late_arrivals,
            down_at_end: down.saturating_sub(late_arrivals),
            crashes,
            operations: operations(attempts),
            measures: subject.measure(seen),
            dropped: dropped(totals),
            messages: messages(totals),
            watched: None,
        })
    }

    fn lookups(self, subject: &S) -> Vec<LookupRow> {
        self.read(|seen, attempts| lookups(attempts, &subject.routes(seen)))
    }

    /// Calls `read` with the run as subjects see it, and with the outcome of each operation.
    fn read<T>(mut self, read: impl FnOnce(&Seen<'_, S>, &[(Asked, Attempt)]) -> T) -> T {
        let Self {
            scenario,
            plan,
            end,
            totals,
            ..
        } = self;
        let unmeasured = self.unmeasured.cloned().unwrap_or_default();
        for peer in &mut self.peers {
            peer.received -= unmeasured.received.get(peer.peer.index()).unwrap_or(&0);
        }
        let seen: Seen<'_, S> = Seen {
            from: Time::ZERO + scenario.phases.initialisation.0,
            end,
            peers: self.peers,
            lives: plan.presence.in_order(end),
            asked: self.asked,
            messages: &unmeasured.since_snapshot(totals),
            joins: &plan.joins,
            is_online: &|peer, at| plan.is_online(peer, at),
            distance: self.distance,
        };
        let attempts = untyped::attempts(
            seen.asked,
            seen.from..=end,
            &ends(&seen),
            seen.is_online,
            &|peer, at| plan.stays_online(peer, at, end),
        );
        read(&seen, &attempts)
    }
}

/// Returns the events that end an operation, with their times.
fn ends<S: Subject>(seen: &Seen<'_, S>) -> Vec<(Time, Ended)> {
    let mut ends = Vec::new();
    for peer in &seen.peers {
        for (at, event) in peer.events {
            ends.extend(S::ended(event).map(|ended| (*at, ended)));
        }
    }
    ends
}
