//! Random walks among the visited states, for an [`Auditor`](crate::internal::audit::Auditor).
//!
//! The search keeps one path to each state. A wrong assumption that two states are equal shows only
//! on the other paths, so a walk takes any transition.

use peerglass_core::Rng;

use super::Search;
use crate::sampler::{self, Sampler};
use crate::system::System;
use crate::world::{Action, Taken};

/// The most events for each peer that a walk adds to the path of its first state.
const EVENTS_PER_PEER: usize = 12;
/// The budget of audited events for which there is one walk.
const EVENTS_PER_WALK: u64 = 8;
const FAULT_CHANCE: f64 = 0.1;

fn is_fault(action: Action) -> bool {
    action.fault().is_some() || matches!(action, Action::Partition { .. })
}

impl<S: System> Search<'_, '_, S> {
    /// Audits a sample of the runs. The search has `covered` those with so many faults.
    pub(super) fn audit_walks(&mut self, covered: Option<u32>) {
        let system = self.world.system;
        let first = (self.nodes.iter()).position(|it| it.depth as usize >= system.peers());
        let Some(first) = first.filter(|_| system.hooks().auditor().is_some()) else {
            return;
        };
        let budget = sampler::budget(self.world.calls(), self.steps);
        let (mut sampler, mut rng) = (Sampler::default(), Rng::new(0));
        for number in 0..budget / EVENTS_PER_WALK {
            let start = first + rng.index(self.nodes.len() - first) * (number % 2) as usize;
            match self.walk(start as u32, covered, &mut rng) {
                Ok(log) => sampler.offer(&self.world, &log, budget),
                Err(why) if system.hooks().is_interrupt(&why) => return,
                // The failing call is beyond the bounds at which the search has stopped.
                Err(_) => {}
            }
            if !sampler.is_within(budget) {
                return;
            }
        }
    }

    fn walk(
        &mut self,
        start: u32,
        covered: Option<u32>,
        rng: &mut Rng,
    ) -> Result<Vec<Taken>, S::Error> {
        let events = self.events(start, &[]);
        let mut faults = events.iter().filter(|it| is_fault(it.0)).count() as u32;
        let (mut log, mut row) = self.replay(&events, None)?;
        let mut next = row.clone();
        for _ in 0..EVENTS_PER_PEER * row.peers.len() {
            let with_fault = Some(faults) < covered && rng.chance(FAULT_CHANCE);
            let actions = self.actions(&row, with_fault);
            let Some(&action) = rng.pick(&actions) else {
                continue;
            };
            let step = self.world.step(&row, action)?;
            if step.outcomes() == 0 {
                break;
            }
            let outcome = rng.index(step.outcomes());
            step.take(&row, outcome, &mut next);
            if !(self.seen.contains_key(&next.key()) && self.evaluated.contains(&next.peers_key()))
            {
                break;
            }
            faults += u32::from(with_fault);
            log.push(Taken::new(step, outcome));
            row.clone_from(&next);
        }
        let has_held_at_rest = covered == Some(self.limits.surprises)
            && row.packets.is_empty()
            && !self.world.has_missed_request(&row)
            && self.world.exceeded_limit(&row).is_none()
            && self.world.is_at_rest(&row)?;
        if let Some(last) = log.last_mut() {
            last.holds_at_rest = has_held_at_rest.then_some(true);
        }
        Ok(log)
    }
}
