//! Shrinking: removes cues and weakens faults while the run still fails in the same way.
//!
//! No single cue can be removed from the result, unless the budget runs out. The result need not be
//! the shortest counterexample.

use core::mem::discriminant;

use super::runner::{Runner, Stop};
use crate::gap::Gap;
use crate::internal::script::{Act, Cue, Partition};
use crate::search::report::Injected;
use crate::system::System;

/// The shrinking budget, in events and in handler calls.
const MAX_STEPS: u64 = 3_000_000;
const MAX_CALLS: usize = 30_000;

/// Shrinks the current run of `runner`, which has ended with `stop`.
pub(super) fn shrink<S: System>(
    runner: &mut Runner<'_, '_, S>,
    stop: Stop<S::Error>,
) -> (Stop<S::Error>, Vec<Cue>) {
    let steps = runner.totals.steps;
    let states = runner.totals.states;
    let mut shrinker = Shrinker {
        cues: runner.script(Some(&stop)),
        faults: runner.run.faults,
        is_interrupted: stop.is_interrupt(runner.world.system),
        stop,
        last_step: steps + MAX_STEPS,
        last_call: runner.world.calls() + MAX_CALLS,
        tried: 0,
        runner,
    };
    while shrinker.remove() | shrinker.weaken() {}
    let Shrinker {
        stop,
        cues,
        is_interrupted,
        ..
    } = shrinker;
    (runner.world.gaps).extend(is_interrupted.then_some(Gap::Interrupted));
    (runner.totals.steps, runner.totals.states) = (steps, states);
    (stop, cues)
}

struct Shrinker<'r, 's, 'l, S: System> {
    runner: &'r mut Runner<'s, 'l, S>,
    /// The smallest run so far.
    cues: Vec<Cue>,
    /// How the run of `cues` ends.
    stop: Stop<S::Error>,
    faults: Injected,
    /// Shrinking stops once the runner's total of steps exceeds this.
    last_step: u64,
    /// Shrinking stops once the total of handler calls exceeds this.
    last_call: usize,
    /// The total number of cues in all attempts. Cues that are skipped take time too.
    tried: u64,
    is_interrupted: bool,
}

impl<S: System> Shrinker<'_, '_, '_, S> {
    /// Tries to remove ever shorter ranges of cues, and returns whether it has removed any.
    fn remove(&mut self) -> bool {
        let first = self.runner.peers() as usize;
        let before = self.size();
        let mut length = self.cues.len();
        while length > 1 {
            length = if length > 8 { length / 2 } else { length - 1 };
            let mut start = first;
            while start < self.cues.len() && !self.is_over_budget() {
                let cues = self.cues.iter().enumerate();
                let range = start..start + length;
                let kept = cues.map(|(at, cue)| (!range.contains(&at)).then(|| cue.clone()));
                if !self.attempt(&kept.collect::<Vec<_>>()) {
                    start += if length > 8 { length } else { 1 };
                }
            }
        }
        self.size() < before
    }

    /// Tries to replace each fault by a milder event, and returns whether it has replaced any.
    fn weaken(&mut self) -> bool {
        let before = self.size();
        for at in (0..self.cues.len()).rev() {
            let act = match self.cues.get(at).map(|cue| &cue.act) {
                _ if self.is_over_budget() => break,
                Some(Act::Copy(origin) | Act::Lose(origin)) => Act::Deliver(*origin),
                Some(Act::Partition(it)) if it.is_lasting => Act::Partition(Box::new(Partition {
                    is_lasting: false,
                    ..Partition::clone(it)
                })),
                _ => continue,
            };
            let mut cues = self.cues.clone();
            cues[at].act = act;
            self.attempt(&Vec::from_iter(cues.into_iter().map(Some)));
        }
        self.size() < before
    }

    fn size(&self) -> (u64, usize, u64) {
        size(self.faults, &self.cues)
    }

    fn is_over_budget(&self) -> bool {
        self.is_interrupted
            || self.tried > MAX_STEPS
            || self.runner.totals.steps > self.last_step
            || self.runner.world.calls() > self.last_call
    }

    /// Makes a run with `cues`, and keeps it if it is smaller and fails in the same way.
    fn attempt(&mut self, cues: &[Option<Cue>]) -> bool {
        let runner = &mut *self.runner;
        self.tried += cues.len() as u64;
        let mut ended = runner.follow(cues.iter().map(Option::as_ref), &mut Vec::new());
        if !matches!(self.stop, Stop::Unsafe(_)) {
            ended = ended.and_then(|()| runner.settle());
        }
        let Err(stop) = ended else {
            return false;
        };
        self.is_interrupted = stop.is_interrupt(runner.world.system);
        let cues = runner.script(Some(&stop));
        let faults = runner.run.faults;
        // Without its sender's crash, a message that was cut off would be a fault of another kind.
        let is_better = discriminant(&stop) == discriminant(&self.stop)
            && !self.is_interrupted
            && faults.lost <= self.faults.lost
            && size(faults, &cues) < self.size();
        if is_better {
            (self.cues, self.stop, self.faults) = (cues, stop, faults);
        }
        is_better
    }
}

fn size(faults: Injected, cues: &[Cue]) -> (u64, usize, u64) {
    (faults.total(), cues.len(), faults.lasting)
}
