//! Runs a scenario with `[[order]]` through the ordinary `Runner` interface.

use std::io;
use std::sync::Arc;

use peerglass_core::Time;
use peerglass_sim::invariants::{Invariant, NoPanic};
use peerglass_sim::{Panic, Stats, Violation};
use peerglass_trace::{Off, Recorder, Totals};

use super::executor::OrderExecutor;
use super::external;
use crate::adapter::Adapter;
use crate::interface::Invariants;
use crate::run::RunError;
use crate::runner::Runner;
use crate::scenario::Scenario;
use crate::scenario::order::Turn;
use crate::subject::{Heard, Subject};
use crate::subject_adapter::SubjectAdapter;
use crate::summary::Findings;

/// A run with a fixed order of events.
pub(crate) struct Replay<S: Subject> {
    executor: OrderExecutor<S>,
    turns: std::vec::IntoIter<Turn>,
    seed: u64,
    #[allow(
        clippy::type_complexity,
        reason = "a name would only hide the one signature there is"
    )]
    invariants: Vec<Box<dyn Invariant<S::Protocol, Heard<S::Protocol>>>>,
    ignores_panics: bool,
}

impl<S: Subject> Replay<S> {
    /// Creates the replay. A dry run without recording comes first, so that an impossible order is
    /// reported before anything is written.
    pub(crate) fn new(
        adapter: &Arc<SubjectAdapter<S>>,
        scenario: Scenario,
        seed: u64,
        recorder: Box<dyn Recorder>,
        invariants: Option<&Invariants>,
    ) -> Result<Self, RunError> {
        let turns = scenario.order().to_vec();
        let mut dry_run =
            OrderExecutor::new(Arc::clone(adapter), scenario.clone(), seed, Box::new(Off))?;
        for (turn, number) in turns.iter().zip(1..) {
            dry_run
                .execute(turn)
                .map_err(|why| RunError::Order { number, why })?;
        }
        let wanted = SubjectAdapter::<S>::invariant_names().iter().copied();
        let wanted =
            wanted.filter(|name| invariants.is_some_and(|invariants| invariants.wants(name)));
        Ok(Self {
            invariants: wanted.filter_map(|name| adapter.0.law(name)).collect(),
            ignores_panics: !invariants.is_some_and(|invariants| invariants.wants("panic")),
            executor: OrderExecutor::new(Arc::clone(adapter), scenario, seed, recorder)?,
            turns: turns.into_iter(),
            seed,
        })
    }

    /// Checks the invariants in the current state, and returns the first violation.
    fn check_invariants(&mut self) -> Option<Violation> {
        let violation = |invariant, says, peer, expected, found| Violation {
            law: invariant,
            says,
            seed: self.seed,
            time: self.executor.now(),
            record: self.executor.journal().records().checked_sub(1),
            at_look: true,
            peer,
            expected,
            found,
        };
        if let Some((peer, why)) = self.executor.panicked().filter(|_| !self.ignores_panics) {
            let invariant: &dyn Invariant<S::Protocol, Heard<S::Protocol>> = &NoPanic;
            let expected = "a handler that returns".to_owned();
            return Some(violation(
                invariant.name(),
                invariant.says(),
                Some(peer),
                expected,
                why.to_owned(),
            ));
        }
        let shown = self.executor.shown();
        let own = self.invariants.iter_mut().find_map(|invariant| {
            let breach = invariant.on_peers(&shown).err()?;
            let expected = breach.expected;
            let found = breach.found;
            Some(violation(
                invariant.name(),
                invariant.says(),
                breach.peer,
                expected,
                found,
            ))
        });
        own.or_else(|| {
            let says = "it must hold in every state";
            let found = self.executor.check_external()?;
            let expected = "that it holds".to_owned();
            Some(violation(external::NAME, says, None, expected, found))
        })
    }
}

impl<S: Subject> Runner for Replay<S> {
    fn run(&mut self, _: usize, progress: &mut dyn FnMut(Time) -> bool) -> Option<Violation> {
        while let Some(turn) = self.turns.next() {
            // The event succeeded in the dry run. It can fail now only after a panic in
            // `Protocol::show`, which the unrecorded dry run never called.
            let executed = self.executor.execute(&turn);
            debug_assert!(executed.is_ok() || self.executor.panicked().is_some());
            let broken = self.check_invariants();
            if broken.is_some() || !self.is_recorded() || !progress(self.executor.now()) {
                return broken;
            }
        }
        None
    }

    fn findings(&self) -> Findings {
        Findings::Other(Box::new(self.executor.report()))
    }

    fn now(&self) -> Time {
        self.executor.now()
    }

    fn stats(&self) -> Stats {
        let shown = self.executor.shown();
        Stats {
            events: self.executor.events,
            pending: self.executor.in_flight(),
            in_flight: self.executor.in_flight() as u64,
            records: self.executor.journal().records(),
            peers: shown.len(),
            up: shown.iter().filter(|peer| peer.is_up).count(),
            ..Stats::default()
        }
    }

    fn totals(&self) -> Totals {
        self.executor.totals().clone()
    }

    fn panics(&self) -> Vec<Panic> {
        let panic = self.executor.panicked().map(|(peer, message)| Panic {
            time: self.executor.now(),
            peer,
            record: None,
            message: message.to_owned(),
        });
        panic.into_iter().collect()
    }

    fn is_recorded(&self) -> bool {
        self.executor.journal().recorder.error().is_none()
    }

    fn finish(self: Box<Self>) -> io::Result<()> {
        self.executor.finish()
    }
}
