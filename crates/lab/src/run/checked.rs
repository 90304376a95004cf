//! A run that checks invariants.

use std::sync::Arc;
use std::time::Duration;

use peerglass_core::{Protocol, Time};
use peerglass_sim::internal::WatchedSimulationExt;
use peerglass_sim::invariants::{Conservation, NoPanic, Silence};
use peerglass_sim::{Invariant, Violation, Watch};
use peerglass_trace::Recorder;

use crate::adapter::Adapter;
use crate::interface::{Invariants, RunError};
use crate::run::Run;
use crate::scenario::{Fault, LinkFaultSpec, Scenario};

/// The number of periodic state checks in a run, besides the one at its end.
const CHECKS: u32 = 20;
/// The interval between the state checks of an open-ended run, which would never reach the first
/// of `CHECKS`.
const OPEN_ENDED_INTERVAL: Duration = Duration::from_millis(250);

impl<R: Recorder, S: Adapter> Run<Watch<S::Protocol, S::Host, R>, S> {
    /// Creates a run that checks `invariants`, for a protocol that `adapter` has prepared for
    /// `scenario`.
    pub fn under_laws(
        adapter: Arc<S>,
        scenario: Scenario,
        seed: u64,
        recorder: R,
        invariants: &Invariants,
    ) -> Result<Self, RunError> {
        let watch = Watch::new(recorder).every(match scenario.is_open_ended() {
            true => OPEN_ENDED_INTERVAL,
            false => scenario.duration.0 / CHECKS,
        });
        let mut run = Run::of(adapter, scenario, seed, watch)?;
        let own = run
            .adapter()
            .invariants(invariants, &run.plan().joins, run.operations());
        general_invariants(invariants, run.scenario())
            .into_iter()
            .chain(own)
            .for_each(|invariant| run.under(invariant));
        Ok(run)
    }

    /// Adds an invariant to check. Call this before the run begins.
    pub fn under(&mut self, invariant: Box<dyn Invariant<S::Protocol, S::Host>>) {
        self.simulation_mut().recorder_mut().add(invariant);
    }

    /// Runs to the end of the scenario, and returns the violation, if any. Stops early if an
    /// invariant is violated, recording fails, or `progress` returns `false`. `progress` is called
    /// periodically with the virtual time.
    pub fn run_watched(&mut self, mut progress: impl FnMut(Time) -> bool) -> Option<Violation> {
        // An invariant that runs after every event can take minutes from one pause to the next.
        const EVENTS_PER_REPORT: usize = 64;
        while let Some(until) = self.next_pause() {
            let simulation = self.simulation_mut();
            while (0..EVENTS_PER_REPORT).all(|_| simulation.step_watched(until)) {
                // Do not stop at the time `until` itself: a run that had executed only some of that
                // instant's events could not be continued.
                let now = simulation.now();
                if now < until && simulation.recorder().violation().is_none() && !progress(now) {
                    return None;
                }
            }
            if let Some(violation) = simulation.recorder().violation() {
                return Some(violation.clone());
            }
            if simulation.recorder().error().is_some() || !progress(until) {
                return None;
            }
        }
        self.simulation_mut().end_watched().cloned()
    }
}

/// Returns the selected invariants that hold for every protocol.
fn general_invariants<P: Protocol, H>(
    wanted: &Invariants,
    scenario: &Scenario,
) -> Vec<Box<dyn Invariant<P, H>>> {
    let conservation = if corrupts_messages(scenario) {
        Conservation::tolerant()
    } else {
        Conservation::default()
    };
    type Named<P, H> = (&'static str, Box<dyn Invariant<P, H>>);
    let invariants: [Named<P, H>; 3] = [
        ("conservation", Box::new(conservation)),
        ("silence", Box::new(Silence::default())),
        ("panic", Box::new(NoPanic)),
    ];
    invariants
        .into_iter()
        .filter(|(name, _)| wanted.wants(name))
        .map(|(_, invariant)| invariant)
        .collect()
}

/// Returns whether links corrupt messages, in which case one message may be mistaken for another.
fn corrupts_messages(scenario: &Scenario) -> bool {
    let by_fault = |fault: &Fault| {
        matches!(
            fault,
            Fault::Links {
                what: LinkFaultSpec::Corrupt(_),
                ..
            }
        )
    };
    scenario.network.corrupt.0 > 0.0 || scenario.fault.iter().any(|fault| by_fault(&fault.what))
}
