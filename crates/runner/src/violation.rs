//! Records the moments before a violation, by running the scenario again.

use std::path::{Path, PathBuf};
use std::time::Duration;
use std::{fs, io};

use peerglass_core::Time;
use peerglass_core::plain::one_line;
use peerglass_lab::Scenario;
use peerglass_record::Capture;

use crate::error::{Doing, RunError};
use crate::{Options, Outcome, Window, execute};

/// The number of events to record, at the run's average rate: few enough for one replay.
const EVENTS: u64 = 20_000;
/// The minimum length of the window.
const MIN_WINDOW: Duration = Duration::from_secs(1);

/// Records in full what led to the violation in `outcome`, which [`run`](crate::run) returned for
/// `scenario` and `options`. The protocol runs a second time, so it must have no side effects.
///
/// Returns a new directory: beside [`Options::out`], or else in the system's temporary directory.
/// Returns `None` if there is no violation, or if [`Options::out`] has full records already.
///
/// # Errors
///
/// Fails if the records cannot be written.
pub fn record_violation(
    scenario: Scenario,
    options: &Options,
    outcome: &Outcome,
    mut progress: impl FnMut(Time),
) -> Result<Option<PathBuf>, RunError> {
    let is_recorded =
        options.out.is_some() && matches!(options.capture, Some(Capture::Full | Capture::Wire));
    let Some(broken) = outcome.broken.as_ref().filter(|_| !is_recorded) else {
        return Ok(None);
    };
    let end = broken.violation.time.since(Time::ZERO);
    let length = end.mul_f64(EVENTS as f64 / outcome.events.max(EVENTS) as f64);
    let start = end.saturating_sub(length.max(MIN_WINDOW));
    let start = Duration::from_millis(start.as_millis() as u64);
    let dir = new_directory(options.out.as_deref())?;
    let mut options = Options {
        out: Some(dir.clone()),
        capture: Some(Capture::Full),
        // The first run has shown that the memory suffices.
        force: true,
        ..options.clone()
    };
    if start.is_zero() || !scenario.order().is_empty() {
        execute(scenario, &options, None, &mut progress)?;
        return Ok(Some(dir));
    }
    // Invariant checks need every record, so the run stops by the count of events instead.
    options.laws = None;
    let mut phases = Window::new(Some(start), Some(end))
        .phases(&scenario, &options)
        .doing(|| "record the violation".to_owned())?;
    let mut outcome = outcome.clone();
    if let (Some(phases), Some(broken)) = (&mut phases, &mut outcome.broken) {
        // A window renumbers its records, so the violation's record number does not apply.
        broken.violation.record = None;
        phases.stop = Some((outcome.events, broken.violation.clone()));
    }
    execute(scenario, &options, phases, &mut progress)?;
    outcome.write(&dir)?;
    Ok(Some(dir))
}

/// Creates `OUT-violation`, or the first of `OUT-violation-2`, … that does not exist.
fn new_directory(out: Option<&Path>) -> Result<PathBuf, RunError> {
    let stem = match out {
        None => std::env::temp_dir().join("peerglass"),
        // Collecting the components removes a trailing separator.
        Some(out) if out.file_name().is_some() => out.components().collect(),
        Some(out) => {
            fs::canonicalize(out).doing(|| format!("resolve {}", one_line(out.display())))?
        }
    };
    let mut suffix = "-violation".to_owned();
    let mut count = 1;
    loop {
        let mut dir = stem.clone();
        dir.as_mut_os_string().push(&suffix);
        match fs::create_dir(&dir) {
            Ok(()) => return Ok(dir),
            Err(why) if why.kind() == io::ErrorKind::AlreadyExists => count += 1,
            Err(why) => return Err(why).doing(|| format!("create {}", one_line(dir.display()))),
        }
        suffix = format!("-violation-{count}");
    }
}
