//! `peerglass hunt`: search many runs of a scenario for an invariant violation.

use std::ffi::OsString;
use std::fmt;
use std::io::{self, Write};
use std::ops::Range;
use std::path::{Path, PathBuf};
use std::process::ExitCode;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::thread::available_parallelism;
use std::time::{Duration, Instant};

use peerglass_archive::WholeFile;
use peerglass_core::plain::one_line;
use peerglass_files::internal::ErrorExt;
use peerglass_lab::hunt::{
    Case, Drawing, FaultKind, Found, Hunt, HuntError, Outcome, Shrunk, Tally, Watcher,
};
use peerglass_lab::internal::invariant_names;
use peerglass_lab::invariants::Invariants;
use peerglass_lab::memory;
use peerglass_runs::Broken;
use serde::Serialize;
use serde_json::json;

use crate::args::{DEFAULT_SHRINK, HuntArgs};
use crate::commands::python;
use crate::commands::sim::{describe_violation, load, resize};
use crate::failure::{Code, Failure, While};
use crate::hint::Hint;
use crate::output::{Bar, Output, Units, count, name};
use crate::signals::when_interrupted;

const DEFAULT_SEEDS: Range<u64> = 0..100;
/// The assumption about clocks in a hunt of a scenario file.
const CLOCKS: &str = "clocks run at the same rate, except under a fault";

/// Runs the command.
pub(crate) fn run(args: &HuntArgs, output: Output) -> Result<ExitCode, Failure> {
    if python::is_python(&args.scenario) {
        return in_python(args, output);
    }
    let scenario = resize(load(&args.scenario)?, args.peers)?;
    let threads = args.threads.map_or_else(
        || available_parallelism().map_or(1, usize::from),
        usize::from,
    );
    if !args.force {
        memory::check_times(&scenario, threads as u64)
            .while_doing(|| "start the hunt".to_owned())?;
    }
    if let Some(out) = &args.out {
        // Check that the file can be created before spending hours on the search.
        WholeFile::new(out).blaming_input(|| format!("write the case to {}", name(out)))?;
    }
    // The limits on the random faults of each run.
    let fault_limits = Drawing {
        most: args.faults.into(),
        byzantine: args.byzantine,
    };
    let invariants = invariant_names(&scenario, &args.check, true);
    let mut hunt = Hunt::new(scenario, args.check.clone(), fault_limits)
        .blaming_input(|| format!("use the scenario {}", args.scenario.display()))?;
    if let Some(kinds) = &args.kinds {
        hunt = hunt.with_kinds(kinds);
    }
    let interrupted = on_interrupt();
    let outcome = search(args, &hunt, threads, &interrupted, output)?;
    let report = Report {
        laws: args.check.to_string(),
        invariants,
        tally: outcome.tally,
        found: Vec::new(),
        case: None,
    };
    match outcome.found.first() {
        Some(first) => {
            let bar = output.bar("shrinking", Units::Runs, args.shrink.into());
            let stop = StopCondition {
                interrupted: &interrupted,
                deadline: None,
                bar: &bar,
                total: args.shrink.into(),
            };
            let shrunk = hunt.shrink(first, args.shrink as usize, &stop);
            drop(bar);
            write_case(args, report, &outcome, &shrunk.map_err(failure)?, output)
        }
        None if interrupted.load(Ordering::Relaxed) => {
            let so_far = format!(
                "interrupted after {}, in which no invariant was violated",
                count(outcome.tally.seeds, "run")
            );
            Err(Failure::new(Code::Interrupted, "finish the hunt", so_far))
        }
        None if outcome.tally.seeds == 0 => {
            let why = "no run has ended in time: raise --seconds";
            Err(Failure::new(Code::Failed, "finish the hunt", why))
        }
        None => {
            output.result(&report, &report)?;
            Ok(ExitCode::SUCCESS)
        }
    }
}

fn in_python(args: &HuntArgs, output: Output) -> Result<ExitCode, Failure> {
    let seeds = seeds(args);
    let options = json!({
        "method": "hunt",
        "json": output.json,
        "peers": args.peers,
        "arguments": {
            "seed": seeds.start,
            "runs": args.seeds.as_ref().map(|_| seeds.end - seeds.start),
            "seconds": args.seconds,
            "max_faults": args.faults,
            "kinds": args.kinds.as_deref().map(names),
        },
    });
    let unsupported = [
        ("--byzantine", args.byzantine),
        ("--check", args.check != Invariants::all()),
        ("--keep-going", args.keep_going),
        ("--shrink", args.shrink != DEFAULT_SHRINK),
        ("--threads", args.threads.is_some_and(|it| it > 1)),
    ];
    python::search(&args.scenario, args.out.as_deref(), &options, &unsupported)
}

pub(crate) fn names(kinds: &[FaultKind]) -> Vec<&'static str> {
    kinds.iter().map(|kind| kind.name()).collect()
}

fn seeds(args: &HuntArgs) -> Range<u64> {
    args.seeds.as_ref().map_or(DEFAULT_SEEDS, |it| it.0.clone())
}

/// Runs the seeds.
fn search(
    args: &HuntArgs,
    hunt: &Hunt,
    threads: usize,
    interrupted: &AtomicBool,
    output: Output,
) -> Result<Outcome, Failure> {
    let mut seeds = seeds(args);
    let mut total = seeds.end - seeds.start;
    let mut extent = format!("with {}", count(total, "seed"));
    if let Some(seconds) = args.seconds.filter(|_| args.seeds.is_none()) {
        (seeds.end, total, extent) = (u64::MAX, 0, format!("for {seconds} s"));
    }
    output.say(format_args!(
        "trying random faults {extent} on {}",
        count(threads as u64, "thread")
    ));
    let stop = StopCondition {
        interrupted,
        deadline: (args.seconds).map(|it| Instant::now() + Duration::from_secs(it.into())),
        bar: &output.bar("hunting", Units::Runs, total),
        total,
    };
    (hunt.run(seeds, threads, args.keep_going, &stop)).map_err(failure)
}

fn failure(error: HuntError) -> Failure {
    let code = match error {
        HuntError::Run { .. } => Code::Usage,
        HuntError::Engine { .. } => Code::Failed,
    };
    Failure::new(code, "continue the hunt", error)
}

/// A progress bar, a time limit, and a flag that Ctrl-C sets.
struct StopCondition<'a> {
    interrupted: &'a AtomicBool,
    deadline: Option<Instant>,
    bar: &'a Bar,
    /// The length of the bar, in runs; 0 if only time limits the search.
    total: u64,
}

impl Watcher for StopCondition<'_> {
    fn ran(&self, runs: u64) {
        self.bar.set(runs, self.total);
    }

    fn is_over(&self) -> bool {
        self.interrupted.load(Ordering::Relaxed)
            || self.deadline.is_some_and(|it| Instant::now() >= it)
    }
}

/// Returns a flag that the next Ctrl-C sets. A second Ctrl-C ends the program at once.
pub(crate) fn on_interrupt() -> Arc<AtomicBool> {
    let interrupted = Arc::new(AtomicBool::new(false));
    let flag = Arc::clone(&interrupted);
    when_interrupted(move || {
        flag.store(true, Ordering::Relaxed);
        when_interrupted(|| std::process::exit(Code::Interrupted as i32));
    });
    interrupted
}

/// Writes the shrunk case, and reports the violations.
fn write_case(
    args: &HuntArgs,
    report: Report,
    outcome: &Outcome,
    shrunk: &Shrunk,
    output: Output,
) -> Result<ExitCode, Failure> {
    let file = args
        .out
        .clone()
        .unwrap_or_else(|| name_of_case(&args.scenario, shrunk.violation.seed));
    let case = Case {
        shrunk,
        scenario: &args.scenario,
        file: &file,
    };
    let text = case
        .to_toml()
        .while_doing(|| "write the case as a scenario".to_owned())?;
    // Do not lose the case because its file cannot be written: print it to standard error.
    if let Err(error) = write_new(&file, &text) {
        output.warn(format_args!(
            "the case could not be written to {}; here it is:\n\n{text}",
            name(&file)
        ));
        return Err(Failure::new(
            Code::Failed,
            format!("write the case to {}", file.display()),
            error,
        ));
    }
    let replay = case.replay().to_string();
    let found = outcome
        .found
        .iter()
        .map(|found| Broken {
            violation: found.violation.clone(),
            replay: reproduce_command(args, found),
        })
        .collect();
    let shrunk_case = ShrunkCase {
        file: file.display().to_string(),
        faults: shrunk.scenario.fault.len() + shrunk.scenario.crash.len(),
        peers: shrunk.scenario.peers,
        seconds: shrunk.scenario.duration.0.as_secs_f64(),
        runs: shrunk.runs,
        done: shrunk.done,
        violation: Broken {
            violation: shrunk.violation.clone(),
            replay,
        },
    };
    let report = Report {
        found,
        case: Some(shrunk_case),
        ..report
    };
    output.result(&report, &report)?;
    Ok(Code::Broken.into())
}

/// Returns the command that reproduces a violation before shrinking: a hunt of its seed alone.
fn reproduce_command(args: &HuntArgs, found: &Found) -> String {
    let seed = found.violation.seed;
    let mut hunt = Hint::new("hunt")
        .arg(&args.scenario)
        .flag("--seeds", format!("{seed}..{}", seed.saturating_add(1)))
        .flag("--faults", args.faults.to_string());
    if args.byzantine {
        hunt = hunt.switch("--byzantine");
    }
    if let Some(kinds) = &args.kinds {
        hunt = hunt.flag("--kinds", names(kinds).join(","));
    }
    if let Some(peers) = args.peers {
        hunt = hunt.flag("--peers", peers.to_string());
    }
    hunt.flag("--check", found.violation.law).to_string()
}

fn name_of_case(scenario: &Path, seed: u64) -> PathBuf {
    let mut name = scenario
        .file_stem()
        .map_or_else(|| OsString::from("scenario"), ToOwned::to_owned);
    name.push(format!(".hunt-{seed}.toml"));
    name.into()
}

/// Creates a file atomically. Fails if it exists.
pub(crate) fn write_new(path: &Path, text: &str) -> io::Result<()> {
    let mut file = WholeFile::new(path)?;
    file.write_all(text.as_bytes())?;
    file.keep()
}

/// The result of a hunt.
#[derive(Serialize)]
struct Report {
    /// The user's selection of invariants, as text.
    laws: String,
    invariants: Vec<&'static str>,
    #[serde(flatten)]
    tally: Tally,
    found: Vec<Broken>,
    case: Option<ShrunkCase>,
}

/// The shrunk counterexample that was written to a file.
#[derive(Serialize)]
struct ShrunkCase {
    file: String,
    faults: usize,
    peers: u32,
    seconds: f64,
    /// The number of runs that shrinking took.
    runs: usize,
    /// Whether shrinking ran to its end.
    done: bool,
    violation: Broken,
}

impl fmt::Display for Report {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Tally {
            seeds,
            faults,
            messages,
            ..
        } = self.tally;
        let ran = format!(
            "{} with {} and {}",
            count(seeds, "run"),
            count(faults, "fault"),
            count(messages, "message")
        );
        let Some(case) = &self.case else {
            return write!(
                f,
                "no invariant is violated in {ran}\n  invariants {}\n  assumed    {CLOCKS}\n  \
                 note       other seeds may still violate one",
                self.invariants.join(", ")
            );
        };
        for broken in &self.found {
            let of = &broken.violation;
            writeln!(f, "seed {}: {}", of.seed, describe_violation(of))?;
            writeln!(f, "  replay     {}", one_line(&broken.replay))?;
        }
        writeln!(f, "found in {ran}")?;
        let how = if case.done {
            ""
        } else {
            ", not to the end (--shrink gives more runs)"
        };
        writeln!(
            f,
            "shrunk in {}{how}: {}, {}, {} s",
            count(case.runs as u64, "run"),
            count(case.faults as u64, "fault"),
            count(case.peers.into(), "peer"),
            case.seconds
        )?;
        writeln!(f, "  {}", describe_violation(&case.violation.violation))?;
        writeln!(f, "  case       {}", one_line(&case.file))?;
        write!(f, "  replay     {}", case.violation.replay)
    }
}
