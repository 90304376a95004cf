//! Detects crashes and restarts that contradict each other.
//!
//! If a fault's peers and times are known in advance (no random selection, no staggering), its
//! effect can be checked before the run: a peer must be up to crash, and down to restart. Peers
//! that the same faults name share a timeline, which is checked once. Where random
//! selection or churn decides which peers are down, the planner applies crashes only to peers that
//! are up, and restarts only to peers that are down.

use super::Rules;
use crate::scenario::{
    Fault, FaultSpec, PeerFaultSpec, PeerRange, ScenarioError, Table, fixed_members,
};
use crate::units::Span;

/// The maximum number of events in all timelines. Beyond it, the whole check is skipped.
const MAX_EVENTS: usize = 100_000;

/// A crash or restart of a known peer.
#[derive(Clone, Copy)]
struct Event {
    at: Span,
    /// The time at which a crash ends; `None` for a restart.
    until: Option<Span>,
    table: Table<'static>,
}

/// The checker of crash and restart timelines.
pub(super) struct Contradictions<'a> {
    rules: &'a Rules<'a>,
    /// True if some crashes or restarts cannot be predicted, so a peer that seems up may be down.
    has_random_faults: bool,
}

impl<'a> Contradictions<'a> {
    pub(super) fn find(rules: &'a Rules<'a>) -> Result<(), ScenarioError> {
        let mut known: Vec<(Vec<PeerRange>, FaultSpec, Table<'static>)> = Vec::new();
        let mut has_random_faults = !rules.scenario.churn.is_empty();
        for (table, fault) in rules.scenario.faults() {
            let Fault::Peers { who, what } = &fault.what else {
                continue;
            };
            let crash = matches!(what, PeerFaultSpec::Crash { .. });
            if !crash && !matches!(what, PeerFaultSpec::Restart { .. }) {
                continue;
            }
            match fixed_members(rules.scenario, who).filter(|_| fault.within.is_zero()) {
                // A restart of all peers applies only to those that are down.
                Some(_) if !crash && who.is_all() => has_random_faults = true,
                Some(ranges) => known.push((ranges, fault, table)),
                None => has_random_faults = true,
            }
        }
        Self {
            rules,
            has_random_faults,
        }
        .check_timelines(&known)
    }

    /// Builds and checks the timelines. All peers between two adjacent range bounds share one.
    fn check_timelines(
        &self,
        known: &[(Vec<PeerRange>, FaultSpec, Table<'static>)],
    ) -> Result<(), ScenarioError> {
        let mut bounds: Vec<u32> = known
            .iter()
            .flat_map(|(ranges, ..)| ranges.iter().flat_map(|range| [range.from, range.to]))
            .collect();
        bounds.sort_unstable();
        bounds.dedup();
        let mut timelines: Vec<Vec<Event>> = vec![Vec::new(); bounds.len()];
        let mut events = 0;
        for (ranges, fault, table) in known {
            let moments: Vec<Event> = fault
                .moments(self.rules.scenario.duration)
                .map(|at| event(at, fault, *table))
                .collect();
            for range in ranges {
                let first = bounds.partition_point(|bound| *bound < range.from);
                let last = bounds.partition_point(|bound| *bound < range.to);
                for timeline in &mut timelines[first..last] {
                    timeline.extend(&moments);
                    events += moments.len();
                    if events > MAX_EVENTS {
                        return Ok(());
                    }
                }
            }
        }
        bounds
            .iter()
            .zip(timelines)
            .try_for_each(|(peer, timeline)| self.check_timeline(*peer, timeline))
    }

    fn check_timeline(&self, peer: u32, mut timeline: Vec<Event>) -> Result<(), ScenarioError> {
        timeline.sort_by_key(|event| event.at);
        let mut down: Option<Event> = None;
        for event in timeline {
            let ongoing = down.filter(|crash| crash.until.is_none_or(|until| event.at < until));
            match (ongoing, event.until) {
                (Some(crash), Some(_)) => {
                    let message = format!(
                        "peer {peer} cannot crash at {}: it is down already, since {}",
                        event.at, crash.at
                    );
                    return Err(self.rules.scenario.origin.error(event.table, "at", message));
                }
                (None, None) if !self.has_random_faults => {
                    let message = format!(
                        "peer {peer} cannot restart at {}: it is up then, nothing has taken it \
                         down",
                        event.at
                    );
                    return Err(self.rules.scenario.origin.error(event.table, "at", message));
                }
                (None, Some(until)) => {
                    down = Some(Event {
                        until: Some(until).filter(|until| *until < Span(std::time::Duration::MAX)),
                        ..event
                    })
                }
                (_, None) => down = None,
            }
        }
        Ok(())
    }
}

fn event(at: Span, fault: &FaultSpec, table: Table<'static>) -> Event {
    let forever = Span(std::time::Duration::MAX);
    let end = fault
        .lasting
        .map_or(forever, |lasting| Span(at.0.saturating_add(lasting.0)));
    let until = matches!(
        fault.what,
        Fault::Peers {
            what: PeerFaultSpec::Crash { .. },
            ..
        }
    )
    .then_some(end);
    Event { at, until, table }
}
