//! Adds tables to the scenario of a run in progress, and computes the changes to its plan.
//!
//! Faults depend on each other: a peer with two overlapping crash faults restarts when the later
//! fault ends. So the scenario is planned with and without the new fault, and the engine gets the
//! difference.

use std::collections::BTreeMap;

use peerglass_core::{Peer, Time};
use serde::Deserialize;

use crate::interface::InjectError;
use crate::planner::{Members, Planner, RngStream, Strike, rng_for};
use crate::scenario::short_forms::expand_fault;
use crate::scenario::{
    Fault, FaultSpec, Join, Operation, OtherWorkload, Scenario, WorkloadSpec, is_file_workload,
};
use crate::units::Span;

/// Returns `scenario` with one more fault, which must not begin before `now`.
pub(super) fn with_fault(
    scenario: &Scenario,
    fault: toml::Table,
    now: Time,
) -> Result<Scenario, InjectError> {
    let fault = expand_fault(fault).map_err(InjectError::Invalid)?;
    let fault = FaultSpec::deserialize(fault).map_err(invalid)?;
    let at = fault.at;
    let mut amended = scenario.clone();
    amended.fault.push(fault);
    checked(amended, at, now)
}

/// Returns `scenario` with one more workload, which must not begin before `now`.
pub(super) fn with_workload(
    scenario: &Scenario,
    workload: toml::Table,
    now: Time,
) -> Result<Scenario, InjectError> {
    let kind = workload.get("kind").and_then(toml::Value::as_str);
    let workload = match is_file_workload(scenario.registry_entry(), kind) {
        true => WorkloadSpec::deserialize(workload),
        false => OtherWorkload::deserialize(workload).map(|other| other.0),
    };
    let workload = workload.map_err(invalid)?;
    if matches!(workload.what, Operation::Publish(_)) {
        let why = "`publish` is for scenarios: call sim.peers[0].share(name, size=…)";
        return Err(InjectError::Invalid(why.to_owned()));
    }
    let at = workload.from.unwrap_or_default();
    let mut amended = scenario.clone();
    amended.workload.push(workload);
    checked(amended, at, now)
}

/// Returns `scenario` with a new peer, which joins `now` through bootstrap peers or, without any,
/// through some of the peers that are `up`.
pub(super) fn with_newcomer(
    scenario: &Scenario,
    up: Vec<Peer>,
    seed: u64,
    now: Time,
) -> Result<Scenario, InjectError> {
    let is_attack = |fault: &FaultSpec| matches!(fault.what, Fault::Swarm { .. });
    if scenario.fault.iter().any(is_attack) {
        let why = "the next numbers are those of the attackers of a `sybil` or `eclipse` fault: \
                   add peers first, and inject that fault afterwards";
        return Err(InjectError::Invalid(why.to_owned()));
    }
    let rng = &mut rng_for(seed, RngStream::Joins, 1 + scenario.origin.newcomers.len());
    let bootstrap = Planner::new(scenario, seed).bootstrap();
    let known = bootstrap.unwrap_or_else(|| Members::of(up));
    let mut amended = scenario.clone();
    amended.origin.newcomers.push(Join {
        at: now,
        contacts: known.draw(scenario.join.contacts, rng),
        key: None,
    });
    Ok(amended)
}

fn checked(scenario: Scenario, at: Span, now: Time) -> Result<Scenario, InjectError> {
    let at = Time::ZERO + at.0;
    if at < now {
        return Err(InjectError::Past { at, now });
    }
    let checked = scenario.check();
    checked.map_err(|why| InjectError::Invalid(why.message()))?;
    Ok(scenario)
}

fn invalid(why: toml::de::Error) -> InjectError {
    InjectError::Invalid(why.message().trim().to_owned())
}

/// The changes that move a running simulation from one plan to another.
pub(super) struct Difference {
    /// The times and peers whose scheduled faults are cancelled. Sorted.
    pub(super) cancelled: Vec<(Time, Peer)>,
    /// The fault events to schedule after that, in the order of the plan.
    pub(super) added: Vec<(Time, Strike)>,
}

impl Difference {
    pub(super) fn between(
        old: &[(Time, Strike)],
        new: &[(Time, Strike)],
        now: Time,
    ) -> Result<Self, InjectError> {
        let mut unmatched: BTreeMap<_, Vec<&Strike>> = BTreeMap::new();
        for (at, strike) in old {
            unmatched.entry(key(*at, strike)).or_default().push(strike);
        }
        let mut is_kept = |(at, strike): &(Time, Strike)| {
            let others = unmatched.entry(key(*at, strike)).or_default();
            let index = others.iter().position(|other| *other == strike);
            index.map(|index| others.swap_remove(index)).is_some()
        };
        let kept: Vec<bool> = new.iter().map(&mut is_kept).collect();
        let removed = unmatched
            .iter()
            .filter(|(_, fault_events)| !fault_events.is_empty());
        let cancelled: Vec<_> = removed
            .filter_map(|((at, peer, _), _)| Some((*at, (*peer)?)))
            .collect();
        if let Some((_, peer)) = cancelled.first().filter(|(at, _)| *at <= now) {
            return Err(InjectError::Simultaneous { peer: *peer });
        }
        // Cancelling removes all of a peer's faults at an instant, including those that are kept.
        let is_cancelled = |(at, peer, _): Key| {
            peer.is_some_and(|peer| cancelled.binary_search(&(at, peer)).is_ok())
        };
        let added = new.iter().zip(kept);
        let added = added.filter(|((at, strike), kept)| !kept || is_cancelled(key(*at, strike)));
        let added = added.map(|(strike, _)| strike.clone()).collect();
        Ok(Self { cancelled, added })
    }

    pub(super) fn is_empty(&self) -> bool {
        self.cancelled.is_empty() && self.added.is_empty()
    }
}

/// The time of a fault event, and its peer or the number of its rule.
type Key = (Time, Option<Peer>, u32);

fn key(at: Time, strike: &Strike) -> Key {
    match strike {
        Strike::Peer { peer, .. } => (at, Some(*peer), 0),
        Strike::Rule { number, .. } | Strike::Lift { number } => (at, None, *number),
    }
}
