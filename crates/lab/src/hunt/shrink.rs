//! Shrinking: reduces a failing scenario to a minimal one.
//!
//! A smaller candidate replaces the current case if it violates the same invariant. First, parts
//! are removed by *delta debugging*, starting with faults. It tries halves, then quarters and so
//! on, each alone and each left out, until no single part can be removed (`ddmin`; Zeller and
//! Hildebrandt, *Simplifying and Isolating Failure-Inducing Input*, IEEE TSE 28(2), 2002). Then
//! quantities are reduced ([`super::simpler`]): peers, operations, the duration, the network and
//! the faults themselves. Both steps repeat until nothing changes or the budget of runs is spent.
//!
//! ```text
//!   faults   ● ● ● ● ● ● ● ●        does it break with half of them? with the other half? without a quarter? …
//!            ● ● ● ●                                            yes
//!                ● ●                                            yes
//!                  ●                                            yes: this one alone
//! ```
//!
//! Candidates run one at a time, in a fixed order and with the seed of the failing run, so
//! shrinking is deterministic.

use std::sync::Arc;

use peerglass_sim::Violation;

use super::simpler::{self, Part};
use super::{Found, HuntError, Watcher, is_valid, trial};
use crate::invariants::Invariants;
use crate::runner::Prepared;
use crate::scenario::Scenario;

/// The smallest failing scenario that shrinking found.
#[derive(Clone, Debug)]
pub struct Shrunk {
    /// The scenario, with the seed in it.
    pub scenario: Scenario,
    /// The violation that the scenario causes.
    pub violation: Violation,
    /// The number of runs spent on shrinking.
    pub runs: usize,
    /// True if no simplification was left to try. Otherwise the budget ran out, or shrinking was
    /// stopped.
    pub done: bool,
}

/// Shrinks a failing scenario within `budget` runs.
pub(super) fn shrink(
    found: &Found,
    budget: usize,
    prepared: &Arc<dyn Prepared>,
    watcher: &dyn Watcher,
) -> Result<Shrunk, HuntError> {
    let invariants = Invariants::called(found.violation.law);
    let mut scenario = found.scenario.clone();
    scenario.lesson.clear();
    let mut shrinker = Shrinker {
        invariants,
        best: scenario,
        violation: found.violation.clone(),
        prepared: Arc::clone(prepared),
        budget,
        runs: 0,
        watcher,
    };
    loop {
        let before = shrinker.best.clone();
        shrinker.leave_out(&simpler::faults(&shrinker.best))?;
        shrinker.leave_out(&simpler::others(&shrinker.best))?;
        for candidates in simpler::PASSES {
            shrinker.simplify(candidates)?;
        }
        if shrinker.best == before || shrinker.is_over_budget() {
            break;
        }
    }
    let done = !shrinker.is_over_budget();
    Ok(Shrunk {
        scenario: shrinker.best,
        violation: shrinker.violation,
        runs: shrinker.runs,
        done,
    })
}

struct Shrinker<'a> {
    /// The invariant that a candidate must still violate.
    invariants: Invariants,
    /// The simplest scenario so far that violates the invariant.
    best: Scenario,
    violation: Violation,
    /// The prepared inputs of `best`.
    prepared: Arc<dyn Prepared>,
    /// The maximum number of runs.
    budget: usize,
    runs: usize,
    watcher: &'a dyn Watcher,
}

impl Shrinker<'_> {
    fn is_over_budget(&self) -> bool {
        self.runs >= self.budget || self.watcher.is_over()
    }

    /// Runs `candidate`. If it still violates the invariant, makes it the best and returns `true`.
    fn accept(&mut self, candidate: Scenario) -> Result<bool, HuntError> {
        if self.is_over_budget() || candidate == self.best || !is_valid(&candidate) {
            return Ok(false);
        }
        let protocol = candidate.registry_entry();
        let prepared = if protocol.is_prepared_alike(&candidate, &self.best) {
            Arc::clone(&self.prepared)
        } else {
            match protocol.prepare(&candidate) {
                Ok(prepared) => prepared,
                Err(_) => return Ok(false),
            }
        };
        self.runs += 1;
        self.watcher.ran(self.runs as u64);
        let trial = match trial(&candidate, &self.invariants, &prepared, &|| {
            !self.watcher.is_over()
        }) {
            Ok(trial) => trial,
            // A setup error only means that too much was removed, so reject the candidate.
            Err(HuntError::Run { .. }) => return Ok(false),
            Err(error) => return Err(error),
        };
        let Some(violation) = trial.violation else {
            return Ok(false);
        };
        (self.best, self.violation, self.prepared) = (candidate, violation, prepared);
        Ok(true)
    }

    /// Removes as many of `parts` as possible, using ddmin.
    fn leave_out(&mut self, parts: &[Part]) -> Result<(), HuntError> {
        let whole = self.best.clone();
        let keep = |kept: &[Part]| {
            let left_out: Vec<Part> = parts
                .iter()
                .copied()
                .filter(|part| !kept.contains(part))
                .collect();
            simpler::without(&whole, &left_out)
        };
        ddmin(parts, &mut |kept| {
            Ok(!self.is_over_budget() && self.accept(keep(kept))?)
        })
    }

    /// Accepts simpler candidates for as long as one of them still violates the invariant.
    fn simplify(&mut self, candidates: fn(&Scenario) -> Vec<Scenario>) -> Result<(), HuntError> {
        let mut again = true;
        while again && !self.is_over_budget() {
            again = false;
            for candidate in candidates(&self.best) {
                if self.accept(candidate)? {
                    again = true;
                    break;
                }
            }
        }
        Ok(())
    }
}

/// Runs a case with only the given parts, and returns whether it still fails.
type Accept<'a, E> = &'a mut dyn FnMut(&[Part]) -> Result<bool, E>;

/// Looks for a minimal subset of `parts`. That is the last one that `accept` has accepted.
pub(super) fn ddmin<E>(parts: &[Part], accept: Accept<'_, E>) -> Result<(), E> {
    let mut needed = parts.to_vec();
    if needed.is_empty() || accept(&[])? {
        return Ok(());
    }
    let mut granularity = 2;
    while needed.len() > 1 {
        let chunks: Vec<Vec<Part>> = chunks(&needed, granularity);
        let complements = (0..chunks.len()).map(|i| {
            chunks
                .iter()
                .enumerate()
                .filter(|(j, _)| *j != i)
                .flat_map(|(_, chunk)| chunk.clone())
                .collect()
        });
        let complements: Vec<Vec<Part>> = complements.collect();
        if let Some(chunk) = first_accepted(&chunks, accept)? {
            (needed, granularity) = (chunk, 2);
        } else if let Some(rest) = first_accepted(&complements, accept)? {
            (needed, granularity) = (rest, (granularity - 1).max(2));
        } else if granularity < needed.len() {
            granularity = (granularity * 2).min(needed.len());
        } else {
            break;
        }
    }
    Ok(())
}

fn first_accepted<E>(
    candidates: &[Vec<Part>],
    accept: Accept<'_, E>,
) -> Result<Option<Vec<Part>>, E> {
    for candidate in candidates {
        if accept(candidate)? {
            return Ok(Some(candidate.clone()));
        }
    }
    Ok(None)
}

/// Splits `parts` into at most `count` chunks of nearly equal length.
fn chunks(parts: &[Part], count: usize) -> Vec<Vec<Part>> {
    let count = count.min(parts.len());
    (0..count)
        .map(|i| parts[i * parts.len() / count..(i + 1) * parts.len() / count].to_vec())
        .collect()
}
