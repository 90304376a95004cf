//! `peerglass inspect`: list, filter, count and export the records of a run.

mod causes;
mod exchanges;
mod packet;
mod python;
mod replay;
mod status;

use std::collections::BTreeMap;
use std::path::Path;

use peerglass_archive::{Recorded as Stored, State};
use peerglass_core::Time;
use peerglass_core::plain::one_line;
use peerglass_files::internal::ErrorExt;
use peerglass_trace::export::{self, Format, Options};
use peerglass_trace::{By, Filter, RunHeader, Tallies, Tally};
use serde::Serialize;

use crate::args::{Export, Followed, GraphFormat, InspectArgs};
use crate::commands::topology;
use crate::destination::{Destination, companion};
use crate::failure::{Code, Failure, While};
use crate::live::LiveNode;
use crate::output::{Output, count, name};
use crate::recording::{Recorded, Rows, until};

/// The default maximum number of lines in a table.
const LINES: usize = 100;

/// Runs the command.
pub(crate) fn run(args: &InspectArgs, output: Output) -> Result<(), Failure> {
    // The parser requires either a run or `--live`.
    let path = args.run.as_deref().unwrap_or(Path::new("."));
    let recorded = match &args.live {
        Some(address) => Recorded::Live(LiveNode::open(address)?),
        None => Recorded::open(path)?,
    };
    let format = format_of(args)?;
    replay::check_unused(args, format)?;
    if let Some(Export::Replay(format)) = format {
        return replay::export(&recorded, format, args, output);
    }
    if args.out.is_some() && is_view(args) {
        output.warn("--out is ignored, because this view is only printed: redirect it with `>`");
    }
    let earlier = args
        .at
        .map(|at| before(args.filter.as_ref(), recorded.time_at(at)?))
        .transpose()?;
    let filter = earlier.as_ref().or(args.filter.as_ref());
    if let Some(seq) = args.why {
        return causes::show_causes(&recorded, seq, output);
    }
    if let Some(followed) = &args.follow {
        return match format {
            Some(Export::Records(format)) => follow(&recorded, followed, format, args, output),
            Some(Export::Graph(_)) => Err(needs_all_records("--follow")),
            _ => causes::show_effects(&recorded, followed, args.limit, output),
        };
    }
    if let Some(seq) = args.packet {
        return packet::show(&recorded, seq, output);
    }
    if args.round_trips {
        return exchanges::round_trips(&recorded, output);
    }
    if args.odd {
        return exchanges::show_anomalies(&recorded, output);
    }
    if let Some(by) = args.by {
        let tallies = tally(&recorded, filter, by)?;
        return output.result(&Counted::new(&tallies), tallies);
    }
    match format {
        Some(Export::Records(format)) => export(&recorded, format, filter, args, output),
        Some(Export::Graph(format)) => graph(&recorded, format, args),
        Some(Export::Table) if args.out.is_some() => Err(Failure::new(
            Code::Usage,
            "write a table into a file",
            "the table format is for terminals: redirect it with `>`, or choose csv",
        )),
        None if args.filter.is_none() && args.limit.is_none() => match &recorded {
            Recorded::Live(live) => status::show(live, output),
            _ => overview(&recorded, path, filter, output),
        },
        None if output.json => export(&recorded, Format::JsonLines, filter, args, output),
        _ => list(&recorded, filter, args.limit, output),
    }
}

/// Returns the format that `--as` names, or else the extension of `--out`.
fn format_of(args: &InspectArgs) -> Result<Option<Export>, Failure> {
    match &args.out {
        Some(path) if args.format.is_none() && !is_view(args) => {
            let extension = path.extension().unwrap_or_default().to_string_lossy();
            let format = extension.to_lowercase().parse::<Export>();
            format.map(Some).map_err(|_| {
                let why = "its extension does not say what to export: use .html for a replay or \
                           .csv for records, or add a format such as `--as frame`";
                Failure::new(Code::Usage, format!("write {}", name(path)), why)
            })
        }
        _ => Ok(args.format),
    }
}

/// Whether `args` select a view that has no formats, and is only printed.
fn is_view(args: &InspectArgs) -> bool {
    args.by.is_some() || args.why.or(args.packet).is_some() || args.round_trips || args.odd
}

/// Restricts `filter` to the records up to `at`.
fn before(filter: Option<&Filter>, at: Time) -> Result<Filter, Failure> {
    let passes = filter.map_or_else(String::new, |filter| format!("({filter}) && "));
    format!("{passes}{}", until(at))
        .parse()
        .blaming_input(|| "use the filter and the time together".to_owned())
}

/// Exports the records that match `filter`.
fn export(
    recorded: &Recorded,
    format: Format,
    filter: Option<&Filter>,
    args: &InspectArgs,
    output: Output,
) -> Result<(), Failure> {
    // A format that relates records to each other needs all of them.
    let rows = recorded.rows(filter.filter(|_| !format.looks_around()))?;
    write(
        recorded,
        format,
        (recorded.header(), filter, rows),
        args,
        output,
    )
}

/// Exports one operation, or the effects of a record.
fn follow(
    recorded: &Recorded,
    followed: &Followed,
    format: Format,
    args: &InspectArgs,
    output: Output,
) -> Result<(), Failure> {
    let (title, rows) = causes::select(recorded, followed)?;
    let mut header = recorded.header().clone();
    header.scenario = format!("{}: {title}", header.scenario);
    write(recorded, format, (&header, None, rows), args, output)
}

/// Writes the selected records, and any companion file of the format.
fn write(
    recorded: &Recorded,
    format: Format,
    (header, filter, rows): (&RunHeader, Option<&Filter>, Rows),
    args: &InspectArgs,
    output: Output,
) -> Result<(), Failure> {
    let options = Options {
        limit: args.limit.map(|limit| limit as u64),
        steps: args.steps,
    };
    let rows = rows.map(|row| row.map_err(|failure| failure.in_one_line()));
    let doing = || {
        args.out.as_ref().map_or_else(
            || format!("export as {format}"),
            |path| format!("export as {format} into {}", name(path)),
        )
    };
    let mut out = Destination::open(args.out.as_deref(), recorded)?;
    let written = export::write(format, &options, header, filter, rows, &mut out);
    let exported = out.finish(written, doing)?;
    // A pipe or a device gets no companion file.
    let Some(path) = args.out.as_ref().filter(|path| path.is_file()) else {
        return Ok(());
    };
    let beside = |name: String, text: &str| companion(&path.with_file_name(name), text);
    match format {
        // CSV has no place for metadata.
        Format::Csv => beside(
            format!("{}.about.json", file_name(path)),
            &export::about(header, filter, &options),
        )?,
        Format::Pcapng => beside(
            "peerglass.lua".to_owned(),
            &export::dissector(&packet::formats()),
        )?,
        _ => {}
    }
    output.say(format_args!(
        "{} in {}",
        count(exported, "record"),
        name(path)
    ));
    if format == Format::Pcapng {
        output.say(format_args!(
            "open it with: wireshark -X lua_script:{} {}",
            name(&path.with_file_name("peerglass.lua")),
            name(path)
        ));
    }
    Ok(())
}

/// Exports the overlay graph. It uses all records, because a graph built from a subset would show
/// peers as unknown to the others.
fn graph(recorded: &Recorded, format: GraphFormat, args: &InspectArgs) -> Result<(), Failure> {
    if args.filter.is_some() || args.limit.is_some() || args.steps {
        return Err(needs_all_records("--filter, --limit and --steps"));
    }
    let options = topology::GraphOptions {
        at: args.at.map(|at| recorded.time_at(at)).transpose()?,
        ..topology::GraphOptions::default()
    };
    topology::export(recorded, format, &options, args.out.as_deref())
}

fn needs_all_records(options: &str) -> Failure {
    let why = format!("the graph uses all records: leave out {options}; --at says at which time");
    Failure::new(Code::Usage, "draw the topology graph", why)
}

fn file_name(path: &Path) -> String {
    path.file_name()
        .unwrap_or_default()
        .to_string_lossy()
        .into_owned()
}

/// Prints records as lines, and the number of those left out.
fn list(
    recorded: &Recorded,
    filter: Option<&Filter>,
    limit: Option<usize>,
    output: Output,
) -> Result<(), Failure> {
    // A running node's records never end, so the rest cannot be counted.
    let limit = if matches!(recorded, Recorded::Live(_)) {
        Some(limit.unwrap_or(usize::MAX))
    } else {
        limit
    };
    let mut rows = recorded.rows(filter)?;
    let mut shown = 0;
    for row in rows.by_ref().take(limit.unwrap_or(LINES)) {
        output.line(row?)?;
        shown += 1;
    }
    if shown == 0 && limit != Some(0) && matches!(recorded, Recorded::Stored(_)) {
        output.say("no record passes the filter: `--by type` shows what there is");
    }
    if limit.is_none() {
        let more = rows.try_fold(0, |more, row| row.map(|_| more + 1))?;
        if more > 0 {
            output.say(format_args!(
                "… and {} more: --limit says how many are shown",
                count(more, "record")
            ));
        }
    }
    Ok(())
}

fn tally(recorded: &Recorded, filter: Option<&Filter>, by: By) -> Result<Tallies, Failure> {
    let mut tallies = Tallies::new(by);
    recorded.each(filter, |row| {
        tallies
            .add(row)
            .blaming_input(|| "count the records".to_owned())
    })?;
    Ok(tallies)
}

/// The counts, as printed by `--json`.
#[derive(Serialize)]
struct Counted {
    groups: BTreeMap<String, Counts>,
}

#[derive(Serialize)]
struct Counts {
    records: u64,
    sent: u64,
    received: u64,
    dropped: u64,
    bytes: u64,
}

impl Counted {
    fn new(tallies: &Tallies) -> Self {
        let counts = |&Tally {
                          records,
                          sent,
                          received,
                          dropped,
                          bytes,
                      }: &Tally| Counts {
            records,
            sent,
            received,
            dropped,
            bytes,
        };
        Self {
            groups: tallies
                .groups()
                .map(|(group, tally)| (group.to_string(), counts(tally)))
                .collect(),
        }
    }
}

/// The overview of a run.
#[derive(Serialize)]
struct Overview {
    source: &'static str,
    scenario: String,
    seed: Option<u64>,
    /// The version of the engine that produced the records.
    engine: String,
    finished: Option<bool>,
    /// The number of records that have been lost, if it is known.
    #[serde(skip_serializing_if = "Option::is_none")]
    missing: Option<u64>,
    records: u64,
    first_ns: u64,
    last_ns: u64,
    types: Counted,
}

fn overview(
    recorded: &Recorded,
    path: &Path,
    filter: Option<&Filter>,
    output: Output,
) -> Result<(), Failure> {
    let mut types = Tallies::new(By::Type);
    let mut records = 0;
    let mut first = None;
    let mut last = 0;
    recorded.each(filter, |row| {
        records += 1;
        last = row.time().as_nanos();
        first = first.or(Some(last));
        types
            .add(row)
            .while_doing(|| "count the records".to_owned())
    })?;
    let header = recorded.header();
    let (finished, missing) = match recorded {
        Recorded::Stored(Stored::Run(run)) => (
            Some(run.manifest().rest.state == State::Finished),
            run.missing().map(|missing| missing.records),
        ),
        Recorded::Stored(Stored::Lines(_)) | Recorded::Live(_) => (None, None),
    };
    let shown = Overview {
        source: header.source.name(),
        scenario: header.scenario.clone(),
        seed: header.seed,
        engine: header.engine.clone(),
        finished,
        missing,
        records,
        first_ns: first.unwrap_or_default(),
        last_ns: last,
        types: Counted::new(&types),
    };
    let seed = shown
        .seed
        .map_or_else(String::new, |seed| format!(", seed {seed}"));
    let unfinished = if finished == Some(false) {
        "\nThe run is still going on, or was cut off: this is its readable part."
    } else {
        ""
    };
    let seconds = (shown.last_ns - shown.first_ns.min(shown.last_ns)) as f64 / 1e9;
    let mut sent = 0;
    let mut received = 0;
    let mut dropped = 0;
    for (_, tally) in types.groups() {
        sent += tally.sent;
        received += tally.received;
        dropped += tally.dropped;
    }
    output.result(
        &shown,
        format_args!(
            "{}: {} ({}{seed}, version {})\n{} over {seconds:.3} s{unfinished}\n{} sent, \
             {received} received, {dropped} dropped\n\nrecords by protocol and name; the last \
             four columns count messages:\n{types}\n\nA step is a decision of a protocol, and a \
             state step a change of what a peer shows.\ndocs/reference/records.md explains the \
             kinds of records and the steps of file sharing.",
            name(path),
            one_line(&shown.scenario),
            shown.source,
            one_line(&shown.engine),
            count(records, "record"),
            count(sent, "message")
        ),
    )
}
