//! `peerglass check`: bounded model checking of a small scenario.
//!
//! `surprises` counts injected faults. A *gap* is a reason why the search skipped an invariant, or
//! runs within its bounds.

use std::ffi::OsString;
use std::fmt;
use std::path::{Path, PathBuf};
use std::process::ExitCode;
use std::sync::atomic::Ordering;

use clap::{Args, value_parser};
use peerglass_core::plain::one_line;
use peerglass_lab::Scenario;
use peerglass_lab::hunt::FaultKind;
use peerglass_lab::internal::invariant_names;
use peerglass_lab::invariants::{Invariants, Replay};
use peerglass_lab::scenario::Model;
use peerglass_lab::search::{Found, Limits, Options, Searched};
use serde::Serialize;
use serde_json::json;

use crate::commands::hunt::{names, on_interrupt, write_new};
use crate::commands::python;
use crate::commands::sim::{load, resize};
use crate::failure::{Code, Failure, While};
use crate::hint::Hint;
use crate::output::{Output, Units, count, name};

/// The model checker's assumption about clocks.
const CLOCKS: &str = "clocks are independent: one may be slow or stop while others run";

#[derive(Debug, Args)]
pub(crate) struct CheckArgs {
    /// The scenario file: its peers, workload and model. Its network and faults are ignored. Or
    /// `FILE.py[:NAME]` with a Python scenario or protocol
    #[arg(value_name = "SCENARIO")]
    scenario: PathBuf,
    /// Invariants to check: a comma-separated list of those of the protocol, and panic
    #[arg(long = "invariants", visible_alias = "laws")]
    #[arg(value_name = "NAMES", default_value = "all")]
    #[arg(value_parser = peerglass_catalog::invariants)]
    invariants: Invariants,
    /// Search for the shortest run in which a peer emits this event, instead of a violation
    #[arg(long, value_name = "EVENT", conflicts_with = "invariants")]
    reach: Option<String>,
    /// Fault budget: the maximum number of faults in a run
    #[arg(long = "max-faults", visible_alias = "surprises")]
    #[arg(value_name = "N", default_value_t = 2)]
    max_faults: u32,
    /// Kinds of faults, separated by commas: lost, copied, crash and early, which are the default,
    /// and partition and healing-partition
    #[arg(long, value_name = "KINDS", value_delimiter = ',')]
    kinds: Option<Vec<FaultKind>>,
    /// Maximum number of events in a run (the depth bound). Most protocols never terminate, so only
    /// short runs can be searched exhaustively
    #[arg(long, value_name = "N", value_parser = value_parser!(u32).range(1..))]
    events: Option<u32>,
    /// Maximum number of states to explore; a million take a few hundred megabytes
    #[arg(long, value_name = "N", default_value_t = 2_000_000)]
    states: usize,
    /// Assume FIFO links: no message overtakes another from the same sender to the same receiver
    #[arg(long)]
    fifo: bool,
    /// Assume that a crashed peer never restarts, and may lose its messages in flight
    #[arg(long)]
    permanent_crashes: bool,
    /// Number of peers; overrides the scenario's
    #[arg(long, value_parser = value_parser!(u32).range(1..))]
    peers: Option<u32>,
    /// Scenario file for the run that is found; must not exist. Default: SCENARIO.found.toml in the
    /// current directory
    #[arg(short, long, value_name = "FILE")]
    out: Option<PathBuf>,
}

/// Runs the command.
pub(crate) fn run(args: &CheckArgs, output: Output) -> Result<ExitCode, Failure> {
    if python::is_python(&args.scenario) {
        return in_python(args, output);
    }
    let scenario = resize(load(&args.scenario)?, args.peers)?;
    let mut model = scenario.model();
    model.fifo |= args.fifo;
    model.permanent_crashes |= args.permanent_crashes;
    let scenario = scenario.with_model(model);
    let mut limits = Limits {
        surprises: args.max_faults,
        states: args.states,
        ..Limits::default()
    };
    limits.events = args.events.unwrap_or(limits.events);
    if let Some(kinds) = &args.kinds {
        FaultKind::select(kinds, &mut limits, &mut model)
            .blaming_input(|| "use --kinds".to_owned())?;
    }
    let options = Options {
        laws: args.invariants.clone(),
        reach: args.reach.clone(),
        limits,
    };
    let interrupted = on_interrupt();
    let bar = output.bar("searching", Units::States, args.states as u64);
    let searched = (scenario.clone().with_model(model))
        .search(&options, &mut |states| {
            bar.set(states as u64, args.states as u64);
            !interrupted.load(Ordering::Relaxed)
        })
        .blaming_input(|| format!("search the scenario {}", name(&args.scenario)))?;
    drop(bar);
    let found = searched.found.as_ref();
    let case = found.map(|found| write_case(args, &scenario, found, output));
    let report = Report {
        selection: args.reach.is_none().then(|| args.invariants.to_string()),
        invariants: match args.reach {
            Some(_) => Vec::new(),
            None => invariant_names(&scenario, &args.invariants, false),
        },
        case: case.transpose()?,
        searched: &searched,
        model,
    };
    output.result(&report, &report)?;
    if found.is_none() && searched.states >= args.states {
        output.say("the search stopped at its limit: --states raises it");
    }
    Ok(match (&searched.found, &args.reach) {
        (Some(_), None) => Code::Broken.into(),
        (None, _) if interrupted.load(Ordering::Relaxed) => Code::Interrupted.into(),
        (None, Some(_)) => Code::NotFound.into(),
        _ => ExitCode::SUCCESS,
    })
}

fn in_python(args: &CheckArgs, output: Output) -> Result<ExitCode, Failure> {
    let options = json!({
        "method": "check",
        "json": output.json,
        "peers": args.peers,
        "arguments": {
            "max_faults": args.max_faults,
            "kinds": args.kinds.as_deref().map(names),
            "states": args.states,
            "events": args.events,
            "reach": args.reach,
            "fifo": args.fifo.then_some(true),
            "permanent_crashes": args.permanent_crashes.then_some(true),
        },
    });
    let unsupported = [("--invariants", args.invariants != Invariants::all())];
    python::search(&args.scenario, args.out.as_deref(), &options, &unsupported)
}

/// Writes a scenario that replays exactly the run `found`.
fn write_case(
    args: &CheckArgs,
    scenario: &Scenario,
    found: &Found,
    output: Output,
) -> Result<Case, Failure> {
    let file = args.out.clone().unwrap_or_else(|| name_of(&args.scenario));
    let doing = || format!("write the run to {}", name(&file));
    let seed = scenario.seed;
    let text = scenario.moved_to(&file).in_order(found).to_toml();
    let text = text.while_doing(doing)?;
    if let Err(error) = write_new(&file, &text) {
        // Do not lose the counterexample because its file cannot be written.
        output.warn(format_args!(
            "the run could not be written; here it is:\n\n{text}"
        ));
        return Err(error).while_doing(doing);
    }
    let replay = match found.law {
        Some(invariant) => Replay::of(&file, seed, invariant).to_string(),
        None => Hint::new("sim").arg(&file).to_string(),
    };
    Ok(Case {
        file: file.display().to_string(),
        replay,
    })
}

fn name_of(scenario: &Path) -> PathBuf {
    let stem = scenario.file_stem();
    let mut name = stem.map_or_else(|| OsString::from("scenario"), ToOwned::to_owned);
    name.push(".found.toml");
    name.into()
}

/// The run that was found, as a file.
#[derive(Serialize)]
struct Case {
    file: String,
    replay: String,
}

/// The result of a search.
struct Report<'a> {
    /// The value of `--invariants`; `None` with `--reach`.
    selection: Option<String>,
    invariants: Vec<&'static str>,
    case: Option<Case>,
    searched: &'a Searched,
    model: Model,
}

impl Serialize for Report<'_> {
    fn serialize<S: serde::Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        #[derive(Serialize)]
        struct Flat<'a> {
            laws: Option<&'a str>,
            invariants: &'a [&'static str],
            covered: &'a str,
            complete: bool,
            fifo: bool,
            permanent_crashes: bool,
            gaps: Vec<&'a str>,
            states: usize,
            steps: u64,
            calls: usize,
            law: Option<&'static str>,
            says: Option<&'a str>,
            surprises: Option<u32>,
            events: Vec<&'a str>,
            case: Option<&'a Case>,
        }
        let searched = self.searched;
        let found = searched.found.as_ref();
        let events = found.into_iter().flat_map(|found| &found.order);
        Flat {
            laws: self.selection.as_deref(),
            invariants: &self.invariants,
            covered: &searched.covered,
            complete: searched.is_complete,
            fifo: self.model.fifo,
            permanent_crashes: self.model.permanent_crashes,
            gaps: searched.gaps().collect(),
            states: searched.states,
            steps: searched.steps,
            calls: searched.calls,
            law: found.and_then(|found| found.law),
            says: found.map(|found| found.says.as_str()),
            surprises: found.map(|found| found.surprises),
            events: events.map(|turn| turn.says.as_str()).collect(),
            case: self.case.as_ref(),
        }
        .serialize(serializer)
    }
}

impl fmt::Display for Report<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let searched = self.searched;
        let verdict = match searched.gaps().next() {
            Some(_) => ", but the search is incomplete",
            None => " within these bounds",
        };
        match (&searched.found, &self.selection) {
            (Some(found), _) => writeln!(f, "{found}")?,
            (None, Some(_)) => {
                let invariants = self.invariants.join(", ");
                writeln!(
                    f,
                    "no violation was found{verdict}\n  invariants {invariants}"
                )?
            }
            (None, None) => writeln!(f, "the event was not reached{verdict}")?,
        }
        writeln!(f, "  assumed    {}\n             {CLOCKS}", self.model)?;
        writeln!(f, "  covered    {}", searched.bounds())?;
        if searched.gaps().next().is_some() {
            writeln!(
                f,
                "  gaps       other runs within these bounds were not tried, because"
            )?;
        }
        for gap in searched.gaps() {
            writeln!(f, "             - {gap}")?;
        }
        write!(
            f,
            "  searched   {}, {}, {}",
            count(searched.states as u64, "state"),
            count(searched.steps, "transition"),
            count(searched.calls as u64, "handler call")
        )?;
        if let Some(case) = &self.case {
            write!(f, "\n  case       {}", one_line(&case.file))?;
            write!(f, "\n  replay     {}", one_line(&case.replay))?;
        }
        Ok(())
    }
}
