//! Recorded runs: writes a node's records, and reads records from any source.

use std::fs::File;
use std::io;
use std::path::Path;
use std::time::{SystemTime, UNIX_EPOCH};

use peerglass_archive::Live;
use peerglass_core::Time;
use peerglass_core::plain::one_line;
use peerglass_lab::units::Span;
use peerglass_node::options::BoxedRecorder;
use peerglass_trace::filter::Look;
use peerglass_trace::{Capture, Filter, JsonLines, RunHeader};

use crate::failure::{Failure, While, of_run};
use crate::hint::Hint;
use crate::live::LiveNode;
pub(crate) use crate::live::Rows;
use crate::output::{self, name};
use crate::suggestions::Input;

/// Returns whether `path` names a JSON Lines file rather than a directory.
fn is_json_lines(path: &Path) -> bool {
    path.extension()
        .is_some_and(|extension| extension == "jsonl")
}

/// Returns the recorder for a node on `network`. Earlier records are kept: a directory is appended
/// to, and an existing JSON Lines file gets a numbered sibling.
pub(crate) fn of_node(
    path: &Path,
    network: &str,
    capture: Capture,
) -> Result<BoxedRecorder, Failure> {
    let doing = || format!("record into {} (choose another with --record)", name(path));
    // Times in the records of a node count from the Unix epoch.
    let header = RunHeader::node(network, 0);
    if is_json_lines(path) {
        let file = next_file(path).while_doing(doing)?;
        return Ok(Box::new(JsonLines::new(file, &header).capturing(capture)));
    }
    std::fs::create_dir_all(path).while_doing(doing)?;
    Ok(Box::new(
        Live::create(path, header, capture).blaming_input(doing)?,
    ))
}

/// Explains why the run in `dir` may lack steps, and how to record it again if it was simulated.
pub(crate) fn why_no_steps(dir: Option<&Path>) -> String {
    let cause = "the run was recorded with `--capture summary`, or its protocol records none";
    let scenario = dir.map(|dir| dir.join("scenario.toml"));
    match scenario.filter(|file| file.is_file()) {
        Some(file) => format!(
            "{cause}. `{} --capture full --out full-run` records all that there is",
            Hint::new("sim").arg(file)
        ),
        None => format!("{cause}. `--capture full` records all that there is"),
    }
}

/// Creates the file `path` or, if it exists, the next free name: `run.jsonl`, `run.2.jsonl`.
fn next_file(path: &Path) -> io::Result<File> {
    // An existing pipe or device is opened directly, instead of getting a numbered sibling.
    if std::fs::metadata(path).is_ok_and(|metadata| !metadata.is_file()) {
        return File::options().append(true).open(path);
    }
    let mut next = path.to_owned();
    for number in 2.. {
        match File::create_new(&next) {
            Err(error) if error.kind() == io::ErrorKind::AlreadyExists => {
                next = path.with_extension(format!("{number}.jsonl"));
            }
            other => {
                if next != path {
                    output::warn(format_args!(
                        "{} stays as it is: this time it is recorded into {}",
                        name(path),
                        name(&next)
                    ));
                }
                return other;
            }
        }
    }
    Err(io::ErrorKind::AlreadyExists.into())
}

/// A source of records.
pub(crate) enum Recorded {
    /// A stored run.
    Stored(peerglass_archive::Recorded),
    /// A running node, with its records from now on.
    Live(LiveNode),
}

impl Recorded {
    /// Opens a run, and warns if part of it is missing.
    pub(crate) fn open(path: &Path) -> Result<Self, Failure> {
        open(path).map(Recorded::Stored)
    }

    /// Returns the run's path, or `None` for a running node.
    pub(crate) fn path(&self) -> Option<&Path> {
        match self {
            Recorded::Stored(stored) => Some(stored.path()),
            Recorded::Live(_) => None,
        }
    }

    pub(crate) fn header(&self) -> &RunHeader {
        match self {
            Recorded::Stored(stored) => stored.header(),
            Recorded::Live(live) => &live.header,
        }
    }

    /// Converts an offset from the start of the run into a record time. Real nodes count from 1970:
    /// a stored run of theirs starts at its first record, and a live stream starts now.
    pub(crate) fn time_at(&self, span: Span) -> Result<Time, Failure> {
        let is_since_1970 = self.header().epoch_unix_ns == Some(0);
        let began = match self {
            _ if !is_since_1970 => None,
            Recorded::Stored(stored) => stored.rows(None)?.next().transpose()?.map(|row| row.time),
            Recorded::Live(_) => {
                let now = SystemTime::now().duration_since(UNIX_EPOCH);
                Some(Time::ZERO + now.unwrap_or_default())
            }
        };
        Ok(began.unwrap_or(Time::ZERO) + span.0)
    }

    /// Refuses a time outside the window of a partial run.
    pub(crate) fn check_time(&self, at: Time) -> Result<(), Failure> {
        match self {
            Recorded::Stored(stored) => {
                peerglass_runs::internal::check_recorded(stored, at).map_err(of_run)
            }
            Recorded::Live(_) => Ok(()),
        }
    }

    /// Calls `visit` for each record that matches `filter`, without its contents and without
    /// copying it.
    pub(crate) fn each(
        &self,
        filter: Option<&Filter>,
        mut visit: impl FnMut(&dyn Look) -> Result<(), Failure>,
    ) -> Result<(), Failure> {
        match self {
            Recorded::Stored(stored) => stored.each(filter, visit),
            Recorded::Live(live) => live.rows(filter).try_for_each(|row| visit(&row?)),
        }
    }

    /// Returns the records that match `filter`, or all, in the order of their numbers.
    pub(crate) fn rows(&self, filter: Option<&Filter>) -> Result<Rows, Failure> {
        match self {
            Recorded::Stored(stored) => Ok(Box::new(stored.rows(filter)?.map(|row| Ok(row?)))),
            Recorded::Live(live) => Ok(live.rows(filter)),
        }
    }
}

/// Opens a stored run, and warns if part of it is missing.
pub(crate) fn open(path: &Path) -> Result<peerglass_archive::Recorded, Failure> {
    let stored = peerglass_archive::Recorded::open(path)
        .map_err(|error| Input::Run.explain(path, error))
        .blaming_input(|| format!("open the run {}", name(path)))?;
    if let peerglass_archive::Recorded::Run(run) = &stored
        && let Some(missing) = run.missing()
    {
        output::warn(format_args!(
            "the run {} is not whole: {}; the output covers only the readable part. Copy the run \
             again to get all of it",
            name(path),
            one_line(missing)
        ));
    }
    if let Some(selection) = stored.partial() {
        output::warn(format_args!(
            "the run {} is partial: its views are valid only for `{}`",
            name(path),
            one_line(selection)
        ));
    }
    // The callback runs if a JSON Lines file turns out to be truncated.
    Ok(stored.telling(|file, cut| output::warn(format_args!("{}: {cut}", name(file)))))
}

/// Returns the filter condition for the records up to and including `at`.
pub(crate) fn until(at: Time) -> String {
    format!("time <= {}ns", at.as_nanos())
}

/// Parses a filter that the program has built itself, and which must be valid.
pub(crate) fn filter(text: &str) -> Option<Filter> {
    let filter = text.parse();
    debug_assert!(filter.is_ok(), "{text}");
    filter.ok()
}
