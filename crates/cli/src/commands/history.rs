//! `peerglass history`: checks a history of operations against a consistency model.

use std::fmt;
use std::path::{Path, PathBuf};
use std::process::ExitCode;

use clap::Args;
use peerglass_files::internal::ErrorExt;
use peerglass_history::{
    Anomaly, Checker, Consistency, DEFAULT_STEPS, Datatype, Operation, Outcome, Value, Verdict,
};
use peerglass_runs::StoredHistory;
use serde::Serialize;

use crate::destination;
use crate::failure::{Code, Failure, While};
use crate::output::{Output, name};

#[derive(Debug, Args)]
#[command(
    after_help = "Exit codes: 0 valid; 4 violated; 1 undecided; 2 malformed or uncheckable.\n\n\
    Example: peerglass history history.edn --model kv --out violation.html"
)]
pub(crate) struct HistoryArgs {
    /// A history in Jepsen's EDN or log form or in JSON Lines, or a recorded run
    #[arg(value_name = "FILE|RUN")]
    source: PathBuf,
    /// What the operations work on: register, kv, counter, queue, lock, set, bank, list-append or
    /// rw-register
    #[arg(long)]
    model: Datatype,
    /// linearizable (the default), sequential, read-your-writes, or for a set eventual. For a bank:
    /// no-overdraft (the default) or constant-total. For transactions: strict-serializable (the
    /// default), serializable, snapshot-isolation, read-committed, read-uncommitted, or another of
    /// Elle's levels, such as repeatable-read or strong-session-serializable
    #[arg(long, value_name = "LEVEL")]
    consistency: Option<Consistency>,
    /// The value of every key before the first write, as JSON; for a bank, its total. Default: null
    #[arg(long, value_name = "VALUE", value_parser = json, allow_negative_numbers = true)]
    initial: Option<Value>,
    /// The budget of the search; ten million steps take a few seconds and a few hundred megabytes
    #[arg(long, value_name = "N", default_value_t = DEFAULT_STEPS)]
    steps: u64,
    /// Write a replay to this HTML file: the operations as bars, with the offending ones marked
    #[arg(short, long, value_name = "FILE")]
    out: Option<PathBuf>,
}

fn json(text: &str) -> Result<Value, String> {
    let value = text.parse();
    value.map_err(|_| "write JSON, such as 0, or a string in double quotes".to_owned())
}

#[derive(Serialize)]
struct Shown<'a> {
    verdict: &'static str,
    model: &'static str,
    consistency: &'static str,
    operations: Counts,
    anomalies: Vec<Named<'a>>,
}

#[derive(Serialize)]
struct Counts {
    ok: usize,
    fail: usize,
    /// The operations whose outcome is unknown.
    info: usize,
}

/// An anomaly whose operations are given by their labels.
#[derive(Serialize)]
struct Named<'a> {
    name: &'a str,
    key: &'a Value,
    operations: Vec<&'a str>,
    /// Those of `operations` whose results are impossible, given the others.
    impossible: Vec<&'a str>,
    explanation: &'a str,
}

/// Runs the command.
pub(crate) fn run(args: &HistoryArgs, output: Output) -> Result<ExitCode, Failure> {
    let doing = |verb| format!("{verb} the history {}", name(&args.source));
    let stored = StoredHistory::open(&args.source, args.model)
        .map_err(|why| Failure::new(Code::Usage, doing("read"), why))?;
    let consistency = args.consistency.unwrap_or(args.model.consistencies()[0]);
    let checker = Checker::new(args.model).consistency(consistency);
    let checker = checker.initial(args.initial.clone().unwrap_or_default());
    let verdict = (checker.steps(args.steps).check(stored.history()))
        .map_err(|why| Failure::new(Code::Usage, doing("check"), why))?;
    let operations = stored.history().operations();
    let count = |is: fn(&Operation) -> bool| operations.iter().filter(|it| is(it)).count();
    let named = |anomaly| Named::new(anomaly, operations);
    let shown = Shown {
        verdict: verdict.name(),
        model: args.model.name(),
        consistency: consistency.name(),
        operations: Counts {
            ok: count(|it| it.result().is_some()),
            fail: count(|it| it.outcome == Outcome::Fail),
            info: count(|it| it.outcome == Outcome::Info),
        },
        anomalies: verdict.anomalies().iter().map(named).collect(),
    };
    output.result(&shown, &shown)?;
    if let Some(path) = &args.out {
        write_replay(&stored, &verdict, path, &args.source)?;
        output.say(format_args!("the replay is in {}", name(path)));
    }
    Ok(match verdict {
        Verdict::Valid => ExitCode::SUCCESS,
        Verdict::Violated(_) => Code::Broken.into(),
        _ => {
            output.say("the search ran out of steps: raise --steps, or check a shorter history");
            ExitCode::FAILURE
        }
    })
}

fn write_replay(
    stored: &StoredHistory,
    verdict: &Verdict,
    path: &Path,
    source: &Path,
) -> Result<(), Failure> {
    let mut file = destination::file(path, &[source])?;
    let written = stored.replay(verdict).write_html(&mut file);
    (written.and_then(|()| file.keep())).while_doing(|| format!("write {}", name(path)))
}

impl<'a> Named<'a> {
    fn new(anomaly: &'a Anomaly, all: &'a [Operation]) -> Self {
        let labels = |indices: &[usize]| indices.iter().map(|it| &*all[*it].label).collect();
        Self {
            name: &anomaly.name,
            key: &anomaly.key,
            operations: labels(&anomaly.operations),
            impossible: labels(&anomaly.impossible),
            explanation: &anomaly.explanation,
        }
    }
}

impl fmt::Display for Shown<'_> {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        for anomaly in &self.anomalies {
            writeln!(out, "{}\n", anomaly.explanation)?;
        }
        let Counts { ok, fail, info } = self.operations;
        write!(
            out,
            "{}: {} (model {}; operations: {ok} ok, {fail} failed, {info} unknown)",
            self.consistency, self.verdict, self.model
        )
    }
}
