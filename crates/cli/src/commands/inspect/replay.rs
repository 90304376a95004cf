//! `peerglass inspect --as replay`, and the formats that are drawn from a replay.
//!
//! A *frame* is a picture of the network at one time. A *space-time diagram* is a Lamport diagram.

use std::io::Write;
use std::path::PathBuf;
use std::time::Duration;

use peerglass_archive::internal::RecordedExt;
use peerglass_core::Time;
use peerglass_files::internal::ErrorExt;
use peerglass_trace::export::ExportError;
use peerglass_trace::internal::ReplayExt;
use peerglass_trace::replay::{Cursor, Replay, ReplayError, Selection};

use crate::args::{Export, InspectArgs, ReplayFormat};
use crate::destination::Destination;
use crate::failure::{Code, Failure};
use crate::output::{self, Output, name};
use crate::recording::Recorded;

const DOING: &str = "build the replay";

/// The time window of a frame in a run that is too large for one replay.
const FRAME_WINDOW: Duration = Duration::from_millis(500);

/// Refuses the flags of replays with any other format.
pub(super) fn check_unused(args: &InspectArgs, format: Option<Export>) -> Result<(), Failure> {
    let selects = args.start.is_some() || args.end.is_some() || args.operation.is_some();
    if selects && !matches!(format, Some(Export::Replay(_))) {
        let why = "they apply to --as replay, html, frame, space-time and vega; for other \
                   formats, use --filter or --follow";
        return Err(Failure::new(
            Code::Usage,
            "use --start, --end or --operation",
            why,
        ));
    }
    Ok(())
}

/// Writes the replay of a run in `format`.
pub(super) fn export(
    recorded: &Recorded,
    format: ReplayFormat,
    args: &InspectArgs,
    output: Output,
) -> Result<(), Failure> {
    check_extension(args)?;
    let replay = build(recorded, format, args)?;
    let at = args
        .at
        .map_or(replay.end(), |at| at.0.as_nanos() as f64 / 1e9);
    // After the end of a whole run, its last frame still holds.
    let is_cut = args.end.is_some() || args.operation.is_some();
    if format == ReplayFormat::Frame && (at < replay.start() || is_cut && at > replay.end()) {
        let (start, end) = (replay.start(), replay.end());
        let why = format!("the replay lasts from {start} s to {end} s: choose --at in between");
        return Err(Failure::new(
            Code::Usage,
            format!("draw the frame at {at} s"),
            why,
        ));
    }
    if format == ReplayFormat::Frame && at > replay.end() {
        let end = replay.end();
        output::warn(format_args!(
            "the last record is at {end} s, before --at {at} s"
        ));
    }
    // Opening the run has already warned that it is partial.
    let has_warned = matches!(recorded, Recorded::Stored(stored) if stored.partial().is_some());
    let warnings = match has_warned {
        true => replay.warnings_of_records(),
        false => replay.warnings(),
    };
    warnings.iter().for_each(output::warn);
    let mut out = Destination::open(args.out.as_deref(), recorded)?;
    let written = match format {
        ReplayFormat::Replay => replay.write_json(&mut out),
        ReplayFormat::Html => replay.write_html(&mut out),
        ReplayFormat::Frame => out.write_all(replay.frame_svg(Cursor::new(at, None)).as_bytes()),
        ReplayFormat::SpaceTime => out.write_all(replay.space_time_svg().as_bytes()),
        ReplayFormat::Vega => out.write_all(replay.vega().as_bytes()),
    };
    out.finish(written.map_err(ExportError::Write), || {
        "write the replay".to_owned()
    })?;
    if let Some(path) = args.out.as_ref().filter(|path| path.is_file()) {
        let (start, end) = (replay.start(), replay.end());
        let span = format!("from {start:.3} s to {end:.3} s");
        let what = match format {
            ReplayFormat::Frame => format!("frame at {at:.3} s"),
            ReplayFormat::SpaceTime => format!("space-time diagram {span}"),
            _ => format!("replay {span}"),
        };
        output.say(format_args!("the {what} is in {}", name(path)));
    }
    Ok(())
}

/// Rejects an output file whose extension names an unsupported format, such as PNG.
fn check_extension(args: &InspectArgs) -> Result<(), Failure> {
    const UNSUPPORTED: [&str; 7] = ["png", "jpg", "jpeg", "gif", "webp", "pdf", "mp4"];
    let is_unsupported = |path: &&PathBuf| {
        let extension = path.extension().unwrap_or_default();
        UNSUPPORTED
            .iter()
            .any(|other| extension.eq_ignore_ascii_case(other))
    };
    args.out.as_ref().filter(is_unsupported).map_or(Ok(()), |path| {
        let why = "pictures are written as SVG: name the file .svg, and convert it with another \
                   program such as rsvg-convert";
        Err(Failure::new(
            Code::Usage,
            format!("write {}", name(path)),
            why,
        ))
    })
}

fn build(recorded: &Recorded, format: ReplayFormat, args: &InspectArgs) -> Result<Replay, Failure> {
    let Recorded::Stored(stored) = recorded else {
        let why = "the node is still running: record it (--record DIR), or read the live rows at \
                   /replay of its control port";
        return Err(Failure::new(Code::Usage, DOING, why));
    };
    if args.follow.is_some() || args.limit.is_some() || args.steps {
        let why = "--follow, --limit and --steps do not apply to it: select with --start, --end, \
                   --filter or --operation";
        return Err(Failure::new(Code::Usage, DOING, why));
    }
    // As with other formats, --at ends the output, except where it selects the frame.
    let until = args.at.filter(|_| format != ReplayFormat::Frame);
    let mut end = args.end.into_iter().chain(until).map(|end| end.0).min();
    let mut start = args.start.map(|start| start.0);
    if format == ReplayFormat::Frame
        && let Some(at) = args.at
    {
        recorded.check_time(Time::ZERO + at.0)?;
        let is_whole = start.or(end).is_none() && args.filter.is_none() && args.operation.is_none();
        if is_whole && stored.exceeds_replay() {
            (start, end) = (Some(at.0.saturating_sub(FRAME_WINDOW)), Some(at.0));
            output::warn(format_args!(
                "the run is too large for one replay, so the frame looks back only {} s: choose \
                 another window with --start and --end",
                FRAME_WINDOW.as_secs_f64()
            ));
        }
    }
    let selection = Selection::default()
        .window(start, end)
        .filter(args.filter.clone())
        .operation(args.operation.clone());
    peerglass_runs::replay_of(stored, selection).map_err(|why| {
        match why.downcast::<ReplayError>() {
            Ok(refused) => {
                let why = format!("{refused} (--start, --end, --filter, --operation)");
                Failure::new(Code::Usage, DOING, why)
            }
            Err(why) => Failure::new(Code::Failed, DOING, why),
        }
    })
}
