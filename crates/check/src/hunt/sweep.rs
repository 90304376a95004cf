//! The last runs of a short search, which lose or copy each of the first messages in turn.
//!
//! Random faults mostly come when the prompt messages have arrived. If a protocol sends only a few,
//! none is left then, and dozens of runs can pass with nothing but crashes and partitions.

use core::time::Duration;

use peerglass_core::Rng;

use super::runner::{Runner, Stop};
use crate::internal::script::{Act, Cue, Origin};
use crate::system::{InjectedFault, System};

/// A kind of fault that was injected this often needs no sweep.
const ENOUGH_FAULTS: u64 = 50;
/// The sweep of one kind gets an event for this many of the search, and at most `MAX_STEPS`.
const STEP_RATIO: u64 = 8;
const MAX_STEPS: u64 = 500;

type Fault = fn(Origin) -> Act;

impl<S: System> Runner<'_, '_, S> {
    /// Makes up for the faults of messages that the random runs have hardly injected.
    pub(super) fn sweep(&mut self) -> Result<(), Stop<S::Error>> {
        let (options, injected) = (self.options, self.totals.injected);
        // A replayable search is part of a model check, which tries these runs itself.
        if options.max_faults == 0 || options.is_replayable {
            return Ok(());
        }
        let steps = MAX_STEPS.min(self.totals.steps / STEP_RATIO);
        let kinds: [(_, _, Fault); 2] = [
            (InjectedFault::Lost, injected.lost, Act::Lose),
            (InjectedFault::Copied, injected.copied, Act::Copy),
        ];
        for (kind, count, fault) in kinds {
            if options.kinds.contains(&kind) && count < ENOUGH_FAULTS {
                self.sweep_with(fault, self.totals.steps + steps)?;
            }
        }
        Ok(())
    }

    fn sweep_with(&mut self, fault: Fault, last_step: u64) -> Result<(), Stop<S::Error>> {
        let system = self.world.system;
        let mut target = 0;
        while self.totals.steps + u64::from(self.peers()) < last_step
            && system.hooks().has_time_left().map_err(Stop::Failed)?
        {
            let ended = self.run_with_fault(fault, target, last_step);
            self.totals.injected.add(self.run.faults);
            ended.or_else(|stop| self.record_cut(stop))?;
            if self.run.faults.total() == 0 {
                break;
            }
            target += 1;
        }
        Ok(())
    }

    /// Makes each request, and delivers its messages in order. The one with the index `target`
    /// among those that can fail gets the `fault`.
    fn run_with_fault(
        &mut self,
        fault: Fault,
        target: u32,
        last_step: u64,
    ) -> Result<(), Stop<S::Error>> {
        let rng = &mut Rng::new(self.options.seed);
        self.until = Duration::ZERO;
        self.begin()?;
        for peer in 0..self.peers() {
            self.perform(Cue::drawn(peer, Act::Start, rng))?;
        }
        let mut index = 0;
        while self.totals.steps < last_step {
            let (peer, act) = if let Some(flight) = self.run.in_flight.first() {
                let is_target = flight.can_fail && index == target;
                index += u32::from(flight.can_fail);
                let act = if is_target { fault } else { Act::Deliver };
                (flight.to, act(flight.origin))
            } else if let Some(peer) = (0..self.peers()).find(|it| self.has_request(*it)) {
                (peer, Act::Ask)
            } else {
                return self.settle();
            };
            self.perform(Cue::drawn(peer, act, rng))?;
        }
        Ok(())
    }
}
