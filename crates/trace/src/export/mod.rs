//! Exports for other tools: [`write()`] turns the rows of a run into sequence charts, packet
//! captures, timelines, plots and tables.
//!
//! ```
//! use peerglass_trace::export::{self, Format, Options};
//! use peerglass_trace::{ReadError, RunHeader};
//!
//! let format: Format = "mermaid".parse()?;
//! let (header, rows) = (RunHeader::sim("nothing happens", 7), Vec::new());
//! let mut chart = Vec::new();
//! let kept = export::write(format, &Options::default(), &header, None, rows.into_iter().map(Ok::<_, ReadError>), &mut chart)?;
//! assert!(kept == 0 && chart.starts_with(b"%% peerglass"));
//! # Ok::<(), Box<dyn std::error::Error>>(())
//! ```
//!
//! ```text
//!   rows of the run ──▶ select ──▶ row, and whether it passes ─┬─ tables     a line a row: jsonl, json, csv
//!      in order         filter                                 ├─ pcapng     a packet at the sender, one at the receiver
//!                       limit                                  ├─ chrome     slices and arrows
//!                                                              ├─ mermaid    held until it is known to be short enough
//!                                                              └─ …
//! ```
//!
//! # Input rows
//!
//! An exporter applies the filter itself and should be given *all* rows of the run if possible,
//! because selected records depend on others: a message's outcome is in another record, and causal
//! order runs through records that are not shown ([`Format::looks_around`]). Prefiltered rows (from
//! an archive that skips row groups) are accepted too, but the outcomes and links from the skipped
//! records are then missing.
//!
//! A message is shown as a whole if its `sent`, `received` or `dropped` record matches. In tables,
//! each record is selected on its own. Exporters get each row with a flag `kept`, which says
//! whether it is selected. Their output calls a message's delivery outcome its *fate*.
//!
//! # Properties of all exports
//!
//! - They state their provenance: engine, seed, scenario and its hash, filter, limit ([`about()`]).
//!   CSV has no place for it, so keep that line beside the table.
//! - The same rows give the same bytes.
//! - They are streamed, in memory that does not grow with the run. Whatever a format must hold in
//!   full is bounded, and exceeding the bound is an error ([`ExportError`]): nothing is truncated
//!   silently.
//! - Text may come from hostile peers, and is always escaped.

mod bins;
mod chrome;
mod dissector;
mod error;
mod format;
mod mermaid;
mod messages;
mod operations;
mod otlp;
mod pcapng;
mod provenance;
mod select;
mod shiviz;
mod span;
mod stream;
mod tables;
mod vega;

use std::io::Write;

use crate::{Filter, Row, RunHeader};

#[allow(deprecated, reason = "released items stay")]
pub use crate::released::DISSECTOR;
pub use dissector::dissector;
pub use error::ExportError;
pub use format::{Format, Plot, UnknownFormat};
pub use stream::OtlpStream;

pub(crate) use dissector::SCRIPT;
use provenance::Provenance;
use select::MarkedRows;

/// The options of an export.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Options {
    /// The maximum number of records: the first that match are exported.
    pub limit: Option<u64>,
    /// Mermaid only: adds a note for every record that is not a message (steps, events, commands,
    /// timers).
    pub steps: bool,
}

/// Exports the `rows` that match `filter` to `out`, and returns their number.
///
/// `rows` must be in sequence order. If the export is refused for its size, nothing is written to
/// `out`; after any other error, the output is incomplete.
pub fn write<E>(
    format: Format,
    options: &Options,
    header: &RunHeader,
    filter: Option<&Filter>,
    rows: impl Iterator<Item = Result<Row, E>>,
    out: &mut dyn Write,
) -> Result<u64, ExportError>
where
    E: Into<Box<dyn std::error::Error + Send + Sync>>,
{
    // State records are not events, so only tables list them.
    let is_left_out = |row: &Row| format.looks_around() && row.is_state();
    let rows = rows.filter(|row| !row.as_ref().is_ok_and(is_left_out));
    let mut rows = rows.map(|row| row.map_err(|why| ExportError::Read(why.into())));
    let provenance = Provenance {
        header,
        filter,
        limit: options.limit,
    };
    let mut rows = MarkedRows::new(&mut rows, filter, options.limit, format.looks_around());
    match format {
        Format::JsonLines => tables::json_lines(&provenance, &mut rows, out),
        Format::Json => tables::json(&provenance, &mut rows, out),
        Format::Csv => tables::csv(&mut rows, out),
        Format::Mermaid => mermaid::write(&provenance, options.steps, false, &mut rows, out),
        Format::MermaidParts => mermaid::write(&provenance, options.steps, true, &mut rows, out),
        Format::Pcapng => pcapng::write(&provenance, &mut rows, out),
        Format::Chrome => chrome::write(&provenance, &mut rows, out),
        Format::Otlp => otlp::write(&provenance, &mut rows, out),
        Format::Vega(plot) => vega::write(plot, &provenance, &mut rows, out),
        Format::Shiviz => shiviz::write(&provenance, &mut rows, out),
    }?;
    out.flush().map_err(ExportError::Write)?;
    Ok(rows.kept())
}

/// Returns an export's provenance as one line of JSON: the [header](RunHeader::to_json) of the run,
/// the filter and the limit.
#[must_use]
pub fn about(header: &RunHeader, filter: Option<&Filter>, options: &Options) -> String {
    Provenance {
        header,
        filter,
        limit: options.limit,
    }
    .to_json()
}
