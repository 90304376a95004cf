//! The result of a random search.

use core::time::Duration;

use super::runner::{Runner, Stop};
use crate::gap::Gap;
use crate::internal::script::Cue;
use crate::path::Trace;
use crate::search::report::{Aborted, Broken, Exploration, Report};
use crate::system::System;

/// Size limits are reported as gaps in coverage if they cut short at least `1 / CUT_RATIO` of the
/// runs. A few runs of a correct protocol may reach a limit by chance.
const CUT_RATIO: u64 = 10;

/// Builds the result of a search. `cues` are the events that lead to `stop`.
pub(super) fn conclude<S: System>(
    runner: &mut Runner<'_, '_, S>,
    mut stop: Option<Stop<S::Error>>,
    cues: Vec<Cue>,
) -> Result<Exploration<S>, Aborted<S>> {
    let system = runner.world.system;
    if stop.take_if(|stop| stop.is_interrupt(system)).is_some() {
        runner.world.gaps.insert(Gap::Interrupted);
    }
    let stop = stop.and_then(|stop| runner.record_cut(stop).err());
    // The reasons for cuts become gaps if cuts were frequent, and are listed separately otherwise.
    let mut rare_cuts = core::mem::take(&mut runner.totals.cuts);
    if CUT_RATIO * runner.totals.cut_runs >= runner.totals.runs {
        runner.world.gaps.append(&mut rare_cuts);
    }
    let violated_from = match &stop {
        Some(Stop::Stuck(stuck)) => stuck.since,
        _ => Duration::ZERO,
    };
    let mut trace = match &stop {
        Some(stop) => runner.trace(&cues, stop),
        None => Trace::default(),
    };
    let (says, cycle, stall) = match stop {
        Some(Stop::Failed(why)) => return Err(Aborted::after(trace, why, cues)),
        Some(Stop::Unsafe(says)) => (Some(says), None, None),
        Some(Stop::Stuck(stuck)) => {
            trace.truncate(stuck.events);
            (Some(stuck.says), stuck.cycle, stuck.stall)
        }
        Some(Stop::Cut(_)) | None => (None, None, None),
    };
    let run = &runner.run;
    let totals = &runner.totals;
    let report = Report {
        broken: says.map(|says| Broken {
            says,
            surprises: run.faults.total() as u32,
            path: trace.path,
        }),
        states: totals.states,
        steps: totals.steps,
        calls: totals.calls + runner.world.calls(),
        covered: None,
        events: None,
        is_complete: false,
        is_capped: false,
    };
    Ok(Exploration {
        report,
        gaps: core::mem::take(&mut runner.world.gaps),
        details: trace.details,
        global_events: trace.global_events,
        cycle,
        stall,
        long_runs: totals.long_runs,
        rare_cuts,
        late_cuts: totals.late_cuts.clone(),
        violated_from,
        has_rested: totals.has_rested,
        injected: totals.injected,
        runs: totals.runs,
        script: cues,
        skipped: Vec::new(),
    })
}
