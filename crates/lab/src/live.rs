//! Runs a scenario on real peers, with the same plan, faults and report as in the simulator. The
//! caller supplies the driver.
//!
//! ```text
//!   Scenario ──▶ Live ─actions─▶ driver: scheduled starts, stops and commands
//!                 │ ◀──▶ peer, gone  ──▶ real nodes
//!                 └──▶ findings: the same report as the simulator's
//! ```
//!
//! Peers are numbered as in the scenario, so the driver must ensure that a handle means the same
//! peer on every node. Loss and partitions are emulated by dropping messages at the sender
//! (`live/lossy.rs`); delays are those of the real network.
//!
//! An `Action` is one scheduled start, stop or command. `Live::peer` creates a peer's protocol for
//! the driver, and `Live::gone` takes its last state back.

mod lossy;

use std::sync::atomic::{AtomicU32, Ordering};
use std::sync::{Arc, Mutex, PoisonError};

use peerglass_core::{Peer, Time};
use peerglass_sim::{Frames, LinkRule};
use peerglass_trace::Totals;
use peerglass_wired::{AnyPeer, Wired};

use crate::adapter::{Adapter, plan_run};
use crate::fault_scheduler::rejoin_command;
use crate::planner::{PeerStrike, Schedule, Strike};
use crate::scenario::Scenario;
use crate::subject::{Asked, Command, Config, Event, SeenPeer, Subject};
use crate::subject_adapter::{FinishedRun, SubjectAdapter};
use crate::summary::{Findings, Traffic};
use lossy::{LinkFaults, LossyPeer};

pub use crate::interface::{Action, Live, LiveError};

// A released name.
pub use Action as Deed;

/// The events that a peer emitted, each with its scenario time.
type EventLog<S> = Arc<Mutex<Vec<(Time, Event<S>)>>>;

/// The implementation of `Live` for a subject.
pub(crate) struct LiveRun<S: Subject> {
    scenario: Scenario,
    seed: u64,
    adapter: SubjectAdapter<S>,
    config: Arc<Config<S>>,
    plan: Schedule<Command<S>>,
    /// The operations that the workloads issue to peers.
    asked: Vec<Asked>,
    link_faults: Arc<LinkFaults>,
    /// The events that each peer emitted, with their times on the scenario's clock.
    emitted: Vec<EventLog<S>>,
    /// The number of messages that each peer received.
    received: Vec<Arc<AtomicU32>>,
    /// The traffic of the initialisation phase, once it is over.
    unmeasured: Option<Traffic>,
    /// The last state of each peer, and whether it was up then.
    last: Vec<Option<(S::Protocol, bool)>>,
}

impl<S: Subject> LiveRun<S> {
    pub(crate) fn new(
        adapter: SubjectAdapter<S>,
        scenario: Scenario,
        seed: u64,
    ) -> Result<Self, LiveError> {
        if matches!(adapter.frames(), Frames::Sizes(_)) {
            return Err(LiveError::NoCodec(S::NAME));
        }
        if scenario.watch.is_some() {
            return Err(LiveError::Simulated("[watch]"));
        }
        let (plan, asked) = plan_run(&adapter, &scenario, seed)?;
        if !plan.nats.is_empty() {
            return Err(LiveError::Simulated("[[nat]]"));
        }
        let loss = lossy::loss_of(&scenario.network)?;
        let rules = rules_of(&plan.fault_events)?;
        let peers = plan.joins.len();
        Ok(Self {
            seed,
            config: Arc::new(adapter.config(&scenario)),
            adapter,
            plan,
            asked,
            link_faults: Arc::new(LinkFaults::new(loss, rules)),
            emitted: (0..peers).map(|_| EventLog::<S>::default()).collect(),
            received: (0..peers).map(|_| Arc::default()).collect(),
            unmeasured: None,
            last: (0..peers).map(|_| None).collect(),
            scenario,
        })
    }
}

/// Returns the link rules, each with its start and end time. Rejects simulator-only faults.
fn rules_of(fault_events: &[(Time, Strike)]) -> Result<Vec<(Time, Time, LinkRule)>, LiveError> {
    let mut rules = Vec::new();
    for (at, strike) in fault_events {
        match strike {
            Strike::Rule { number, rule } => {
                let ends = |(_, other): &&(Time, Strike)| matches!(other, Strike::Lift { number: lifted } if lifted == number);
                let end = fault_events.iter().find(ends);
                let until = end.map_or(Time::MAX, |(until, _)| *until);
                lossy::check(&rule.what)?;
                rules.push((*at, until, (**rule).clone()));
            }
            Strike::Lift { .. } => {}
            Strike::Peer { what, .. } => {
                if !matches!(what, PeerStrike::Crash | PeerStrike::Restart { .. }) {
                    return Err(LiveError::Simulated("a fault of this kind"));
                }
            }
        }
    }
    Ok(rules)
}

impl<S: Subject> Live for LiveRun<S> {
    fn deeds(&mut self) -> Vec<(Time, Peer, Action)> {
        let mut actions = Vec::new();
        for (join, me) in self.plan.joins.iter().zip(0..) {
            actions.push((join.at, Peer(me), Action::Up { fresh: true }));
            if let Some(command) = self.adapter.join(join.contacts.clone()) {
                actions.push((join.at, Peer(me), Action::Ask(Box::new(command))));
            }
        }
        for (at, strike) in &self.plan.fault_events {
            if let Strike::Peer { peer, what } = strike {
                let action = match what {
                    PeerStrike::Restart { fresh } => Action::Up { fresh: *fresh },
                    _ => Action::Down,
                };
                actions.push((*at, *peer, action));
                if let Some(command) = rejoin_command(&self.adapter, &self.plan, (*peer, what), *at)
                {
                    actions.push((*at, *peer, Action::Ask(Box::new(command))));
                }
            }
        }
        for (at, peer, command) in std::mem::take(&mut self.plan.commands) {
            actions.push((at, peer, Action::Ask(Box::new(command))));
        }
        // The sort is stable, so simultaneous actions keep the order above.
        actions.sort_by_cached_key(|(at, ..)| *at);
        actions
    }

    fn begin(&mut self, at: Time) {
        self.link_faults.begin(at);
    }

    fn begin_measuring(&mut self, totals: Totals) {
        let received = self
            .received
            .iter()
            .map(|own| own.load(Ordering::Relaxed))
            .collect();
        self.unmeasured = Some(Traffic { totals, received });
    }

    fn peer(&self, me: Peer) -> Box<dyn AnyPeer> {
        let emitted = Arc::clone(&self.emitted[me.index()]);
        let clock = Arc::clone(&self.link_faults);
        let on_event = Box::new(move |at: Time, event| {
            let mut emitted = emitted.lock().unwrap_or_else(PoisonError::into_inner);
            emitted.push((clock.scenario_time(at), event));
        });
        let protocol = self.adapter.peer(&self.config, me);
        let Frames::Codec(codec) = self.adapter.frames() else {
            unreachable!("a subject without a codec was refused");
        };
        let wired = Wired::new(protocol, Arc::clone(&self.config), codec, on_event);
        let received = Arc::clone(&self.received[me.index()]);
        Box::new(LossyPeer::new(
            Box::new(wired),
            Arc::clone(&self.link_faults),
            received,
        ))
    }

    fn gone(&mut self, me: Peer, last: Box<dyn AnyPeer>, is_up: bool) {
        if let Ok(state) = last.into_state().downcast::<S::Protocol>() {
            self.last[me.index()] = Some((*state, is_up));
        }
    }

    fn findings(&self, end: Time, totals: &Totals) -> Findings {
        let events: Vec<Vec<_>> = self
            .emitted
            .iter()
            .map(|emitted| {
                emitted
                    .lock()
                    .unwrap_or_else(PoisonError::into_inner)
                    .clone()
            })
            .collect();
        let peers = self.last.iter().zip(&events).zip(0..);
        let seen = peers.filter_map(|((last, events), peer)| {
            let (state, is_up) = last.as_ref()?;
            Some(SeenPeer {
                peer: Peer(peer),
                is_up: *is_up,
                state,
                received: self.received[peer as usize].load(Ordering::Relaxed),
                events,
            })
        });
        let changes = self.plan.presence.in_order(end);
        let finished = FinishedRun {
            scenario: &self.scenario,
            seed: self.seed,
            plan: &self.plan,
            asked: &self.asked,
            end,
            real: true,
            peers: seen.collect(),
            crashes: changes.iter().filter(|(.., up)| !up).count() as u64,
            totals,
            unmeasured: self.unmeasured.as_ref(),
            distance: None,
        };
        Findings::Other(Box::new(finished.report(&self.adapter.0)))
    }
}
