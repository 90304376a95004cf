//! `peerglass compare`: run several variants of a scenario, and report the differences.
//!
//! A `Row` holds the results of one run of one variant, and `Rows` stores them in a directory.

use std::collections::BTreeSet;
use std::io::Write;
use std::path::{Path, PathBuf};
use std::thread::available_parallelism;

use peerglass_archive::WholeFile;
use peerglass_files::internal::ErrorExt;
use peerglass_lab::experiment::{Comparison, Experiment, Options, Origin, Row, Shard};
use peerglass_lab::memory::{self, MemoryError};
use peerglass_runs::Rows;

use crate::args::CompareArgs;
use crate::commands::hunt::on_interrupt;
use crate::destination::is_in;
use crate::failure::{Code, Failure, While, of_run};
use crate::hint::{Hint, word};
use crate::output::{self, Output, Units, count, name};
use crate::suggestions::Input;

/// Runs the command.
pub(crate) fn run(args: &CompareArgs, output: Output) -> Result<(), Failure> {
    let doing = || format!("use the experiment {}", name(&args.scenario));
    let experiment = Experiment::read_about(&args.scenario, peerglass_catalog::protocols())
        .map_err(|error| Input::Scenario.explain(&args.scenario, error))
        .blaming_input(doing)?;
    let experiment = match args.runs {
        Some(runs) => experiment.with_runs(runs),
        None => experiment,
    };
    experiment.check().blaming_input(doing)?;
    let threads = args.threads.map_or_else(
        || available_parallelism().map_or(1, usize::from),
        usize::from,
    );
    for variant in &experiment.variants {
        memory::check_times(&variant.scenario, threads as u64)
            .map_err(|shortage| too_large(&shortage, threads))?;
    }
    let report = args.report.as_deref().map(|path| open_report(path, args));
    let report = report.transpose()?;
    let mut store = args
        .out
        .as_deref()
        .map(Rows::open)
        .transpose()
        .map_err(of_run)?;
    let done = stored_runs(args, &experiment, store.as_mut())?;
    let bar = output.bar("comparing", Units::Runs, 0);
    let mut write_error = None;
    let options = Options {
        threads,
        shard: args.shard.unwrap_or(Shard::WHOLE),
        done,
        stop: on_interrupt(),
    };
    let rows = experiment.run(&options, |row, so_far, total| {
        bar.set(so_far as u64, total as u64);
        if write_error.is_none() {
            write_error = store.as_mut().and_then(|store| store.add(row).err());
        }
        write_error.is_none()
    });
    drop(bar);
    if let Some(error) = write_error {
        return Err(of_run(error));
    }
    let rows = rows.while_doing(|| "run the experiment".to_owned())?;
    if rows.len() < experiment.trials(options.shard).count() {
        let next = match &args.out {
            Some(dir) => format!("they are in {}: the same command resumes", name(dir)),
            None => "with --out they would have been kept".to_owned(),
        };
        let why = format!(
            "interrupted after {}; {next}",
            count(rows.len() as u64, "run")
        );
        return Err(Failure::new(
            Code::Interrupted,
            "finish the experiment",
            why,
        ));
    }
    if args.shard.is_some() {
        output.say(format_args!(
            "{} of this part are done; put the parts together with --merge",
            count(rows.len() as u64, "run")
        ));
        return Ok(());
    }
    let comparison: Comparison = experiment
        .judge(&rows)
        .blaming_input(|| "compare the runs".to_owned())?;
    let scenarios = match &args.out {
        Some(dir) => Rows::write_results(dir, &experiment, &rows).map_err(of_run)?,
        None => Vec::new(),
    };
    if let (Some(file), Some(path)) = (report, &args.report) {
        let version = rows.first().map_or("", |row| &row.engine);
        let origin = origin(args, &experiment, &scenarios);
        let page = experiment.report_of_version(version, &comparison, &origin);
        write_page(file, &page).while_doing(|| format!("write {}", name(path)))?;
    }
    output.result(&comparison, &comparison)
}

/// Returns the error for parallel runs that do not fit into memory.
fn too_large(shortage: &MemoryError, threads: usize) -> Failure {
    let MemoryError {
        peers,
        needed,
        available,
        ..
    } = shortage;
    let why = format!(
        "a run with {peers} peers would need about {needed} of memory, and with {threads} at once \
         {available} are free for each: have fewer peers, or fewer runs at once with --threads"
    );
    Failure::new(Code::Failed, "start the experiment", why)
}

/// Returns the runs of `--out` and `--merge`, and adds the merged ones to `store`. A directory
/// whose runs cannot be used is reported before time is spent on repeating them.
fn stored_runs(
    args: &CompareArgs,
    experiment: &Experiment,
    mut store: Option<&mut Rows>,
) -> Result<Vec<Row>, Failure> {
    let own = args
        .out
        .as_deref()
        .map(Rows::read)
        .transpose()
        .map_err(of_run)?;
    let own = own.unwrap_or_default();
    let merged = args.merge.iter().map(|dir| Rows::read(dir));
    let merged: Vec<Vec<Row>> = merged.collect::<Result<_, _>>().map_err(of_run)?;
    let all = [&own[..], &merged.concat()].concat();
    // `other` is a different version of Peerglass whose stored runs complete the experiment, if
    // this version's runs do not.
    let other = experiment.made_by_other(&all);
    let check = |rows: &[Row]| match other {
        // That version's runs are complete together, so one directory may have only a shard.
        Some(version) if rows.iter().any(|row| row.engine == version) => Ok(()),
        _ => experiment.check_kept(rows),
    };
    for (dir, rows) in args.merge.iter().zip(&merged) {
        check(rows).map_err(|why| {
            let why = format!(
                "{why}: merge all parts, with the scenario file that they were made with, or \
                 leave them out"
            );
            Failure::new(Code::Usage, format!("merge the runs in {}", name(dir)), why)
        })?;
    }
    if let (Some(dir), Err(why)) = (&args.out, check(&own)) {
        output::warn(format_args!(
            "the runs in {} stay there and do not count: {why}",
            name(dir)
        ));
    }
    if let Some(version) = other {
        output::warn(format_args!(
            "these results are from the stored runs of version {version}; for runs of this \
             version, leave out --merge and give --out a new directory"
        ));
    }
    let mut known: BTreeSet<_> = own.iter().map(Row::key).collect();
    for row in merged
        .iter()
        .flatten()
        .filter(|row| known.insert(row.key()))
    {
        store
            .as_mut()
            .map(|store| store.add(row))
            .transpose()
            .map_err(of_run)?;
    }
    Ok(all)
}

/// Opens the report file, so that a bad path fails before the experiment runs.
fn open_report(path: &Path, args: &CompareArgs) -> Result<WholeFile, Failure> {
    let doing = || format!("write {}", name(path));
    if is_in(path, &[&args.scenario]) {
        let why = "this is the experiment itself: choose another name";
        return Err(Failure::new(Code::Usage, doing(), why));
    }
    WholeFile::replacing(path).while_doing(doing)
}

fn write_page(mut file: WholeFile, page: &str) -> std::io::Result<()> {
    file.write_all(page.as_bytes())?;
    file.keep()
}

/// Returns the commands that reproduce the results.
fn origin(args: &CompareArgs, experiment: &Experiment, scenarios: &[PathBuf]) -> Origin {
    let compare = Hint::new("compare").arg(&args.scenario);
    Origin {
        command: compare
            .flag("--runs", experiment.runs.to_string())
            .to_string(),
        scenarios: scenarios.iter().map(word).collect(),
    }
}
