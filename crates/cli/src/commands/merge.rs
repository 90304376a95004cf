//! `peerglass merge`: merges the runs of several real nodes into one.
//!
//! A first pass (`Survey`) matches sends with receives and estimates the clock offsets. A second
//! pass (`weave`) interleaves the records.

use std::path::{Path, PathBuf};

use peerglass_core::plain::one_line;
use peerglass_files::internal::ErrorExt;
use peerglass_trace::export::{self, Format, Options};
use peerglass_trace::merge::Survey;
use peerglass_trace::{Row, RunHeader};
use serde::Serialize;

use crate::args::MergeArgs;
use crate::destination;
use crate::failure::{Failure, While};
use crate::output::{Output, count, name};
use crate::recording::Recorded;

#[derive(Serialize)]
struct Shown {
    records: u64,
    peers: Vec<String>,
    /// The number of receive records that were matched with a send.
    matched: usize,
    /// The number of receive records that preceded their send after clock correction, and were
    /// moved to its time.
    clamped: u64,
    clocks: Vec<ShownClock>,
}

#[derive(Serialize)]
struct ShownClock {
    run: String,
    /// The offset from the first run's clock, in nanoseconds.
    ahead_ns: i64,
    /// The error bound of that offset.
    bound_ns: Option<u64>,
}

/// Runs the command.
pub(crate) fn run(args: &MergeArgs, output: Output) -> Result<(), Failure> {
    let read: Vec<&Path> = args.runs.iter().map(PathBuf::as_path).collect();
    let mut out = destination::file(&args.out, &read)?;
    let runs = args
        .runs
        .iter()
        .map(|path| Recorded::open(path))
        .collect::<Result<Vec<_>, _>>()?;
    let mut survey = Survey::new(runs.len());
    for (number, run) in runs.iter().enumerate() {
        for row in run.rows(None)? {
            survey.add(number, &row?);
        }
    }
    let plan = survey
        .finish()
        .blaming_input(|| "merge the runs".to_owned())?;
    let doing = || format!("write {}", name(&args.out));
    let rows = runs
        .iter()
        .map(|run| run.rows(None))
        .collect::<Result<Vec<_>, _>>()?;
    let mut merging = plan.weave(
        rows.into_iter()
            .map(|rows| rows.map(|row| row.map_err(|failure| failure.in_one_line()))),
    );
    let mut header = RunHeader::node("merged", 0);
    // The header names the version that made the records, not the one that merges them.
    let mut engines = runs.iter().map(|run| &run.header().engine);
    if let Some(engine) = engines
        .next()
        .filter(|first| engines.all(|other| other == *first))
    {
        header.engine.clone_from(engine);
    }
    let by_ref = merging.by_ref().map(|row: Result<Row, String>| row);
    let records = export::write(
        Format::JsonLines,
        &Options::default(),
        &header,
        None,
        by_ref,
        &mut out,
    )
    .while_doing(doing)?;
    out.keep().while_doing(doing)?;
    let clocks = args
        .runs
        .iter()
        .zip(plan.clocks())
        .map(|(path, clock)| ShownClock {
            run: path.display().to_string(),
            ahead_ns: i64::try_from(clock.ahead_ns()).unwrap_or(i64::MAX),
            bound_ns: clock
                .bound()
                .map(|bound| u64::try_from(bound.as_nanos()).unwrap_or(u64::MAX)),
        });
    let shown = Shown {
        records,
        peers: merging.peers().to_vec(),
        matched: plan.matches(),
        clamped: merging.clamped(),
        clocks: clocks.collect(),
    };
    let peers: String = shown
        .peers
        .iter()
        .enumerate()
        .map(|(number, id)| format!("\n  p{number}  {}", one_line(id)))
        .collect();
    output.result(
        &shown,
        format_args!(
            "{plan}\n{} in {}, of{peers}",
            count(records, "record"),
            name(&args.out)
        ),
    )
}
