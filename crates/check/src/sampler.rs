//! [`Sampler`]: chooses the passing runs for an [`Auditor`](crate::internal::audit::Auditor).
//!
//! A run is worth auditing if it has a handler call that no audited run has. A handler may also
//! depend on earlier calls through something other than its state, so half of the budget is open
//! to runs in which a peer gets known calls in a new order.

use core::hash::BuildHasher;
use std::collections::HashSet;

use crate::hasher::FastHash;
use crate::system::System;
use crate::world::{Taken, World};

/// The audited events that every search can afford.
const FIRST_EVENTS: u64 = 800;
/// The handler calls, and the steps, for which a search may audit one more event.
const CALLS_PER_EVENT: u64 = 24;
const STEPS_PER_EVENT: u64 = 4000;
/// The cost of auditing an event. That of testing whether it is new is 1.
const AUDIT_COST: u64 = 64;

#[derive(Default)]
pub(crate) struct Sampler {
    spent: u64,
    /// The hashes of the audited calls, and of each peer's sequences of them.
    calls: HashSet<u64, FastHash>,
    histories: HashSet<u64, FastHash>,
}

/// Returns the number of events that a search may audit after this much work.
pub(crate) fn budget(calls: usize, steps: u64) -> u64 {
    FIRST_EVENTS + calls as u64 / CALLS_PER_EVENT + steps / STEPS_PER_EVENT
}

impl Sampler {
    pub(crate) fn is_within(&self, budget: u64) -> bool {
        self.spent < budget * AUDIT_COST
    }

    /// Audits a passing run, or the beginning of a long one, if it is new and `budget` allows.
    pub(crate) fn offer<S: System>(&mut self, world: &World<'_, S>, log: &[Taken], budget: u64) {
        if world.system.hooks().auditor().is_none() || !self.is_within(budget) {
            return;
        }
        let log = &log[..log.len().min(budget as usize / 4)];
        let hasher = FastHash::default();
        let mut latest = vec![0_u64; world.system.peers()];
        let (mut calls, mut histories) = (Vec::new(), Vec::new());
        for call in log.iter().filter_map(Taken::call) {
            latest[call.0] = hasher.hash_one((latest[call.0], call));
            histories.push(latest[call.0]);
            calls.push(hasher.hash_one(call));
        }
        self.spent += log.len() as u64;
        let has_new_call = calls.iter().any(|it| !self.calls.contains(it));
        let has_new_order = histories.iter().any(|it| !self.histories.contains(it));
        if has_new_call || (has_new_order && self.is_within(budget / 2)) {
            self.spent += log.len() as u64 * AUDIT_COST;
            self.calls.extend(calls);
            self.histories.extend(histories);
            world.audit(log, None, None);
        }
    }

    /// Forgets the hashes, whose indices are invalid once the world has been reset.
    pub(crate) fn forget(&mut self) {
        self.calls.clear();
        self.histories.clear();
    }
}
