//! [`Format`]: the export formats.

use core::fmt;
use core::str::FromStr;

use thiserror::Error;

/// An export format. [`str::parse`] creates one from its name.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub enum Format {
    /// One line of JSON per record, as recorded.
    JsonLines,
    /// One JSON document.
    Json,
    /// A table.
    Csv,
    /// A sequence chart.
    Mermaid,
    /// A page of sequence charts.
    MermaidParts,
    /// A packet capture.
    Pcapng,
    /// A log with vector clocks.
    Shiviz,
    /// A timeline.
    Chrome,
    /// OpenTelemetry traces.
    Otlp,
    /// A Vega-Lite plot.
    Vega(Plot),
}

/// The subject of a plot.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub enum Plot {
    /// Messages by type over time.
    Messages,
    /// The hop counts of lookups.
    Hops,
    /// The latency of messages.
    Latency,
    /// The number of live peers over time.
    Alive,
}

/// A format's name, file extension and one-line description.
struct Description(&'static str, &'static str, &'static str);

impl Format {
    /// All formats, in the order in which they are listed to users.
    pub const ALL: [Format; 13] = [
        Format::JsonLines,
        Format::Json,
        Format::Csv,
        Format::Mermaid,
        Format::MermaidParts,
        Format::Pcapng,
        Format::Shiviz,
        Format::Chrome,
        Format::Otlp,
        Format::Vega(Plot::Messages),
        Format::Vega(Plot::Hops),
        Format::Vega(Plot::Latency),
        Format::Vega(Plot::Alive),
    ];

    const fn description(self) -> Description {
        match self {
            Format::JsonLines => Description(
                "jsonl",
                "jsonl",
                "the records as they are recorded, a line of JSON each; for DuckDB, pandas, \
                 Polars, jq",
            ),
            Format::Json => Description(
                "json",
                "json",
                "one JSON document with the header and all records",
            ),
            Format::Csv => Description(
                "csv",
                "csv",
                "one table after RFC 4180; for spreadsheets and R",
            ),
            Format::Mermaid => Description(
                "mermaid",
                "mmd",
                "a sequence chart of the messages; for GitHub, GitLab, Obsidian, mermaid.live",
            ),
            Format::MermaidParts => Description(
                "mermaid:parts",
                "md",
                "a Markdown page of as many sequence charts as it takes",
            ),
            Format::Pcapng => Description(
                "pcapng",
                "pcapng",
                "the messages as packets; for Wireshark and tshark, with our dissector in Lua",
            ),
            Format::Shiviz => Description(
                "shiviz",
                "log",
                "a log with vector clocks; for ShiViz, which draws the causal order",
            ),
            Format::Chrome => Description(
                "chrome",
                "json",
                "a timeline of operations and messages; for ui.perfetto.dev and chrome://tracing",
            ),
            Format::Otlp => Description(
                "otlp",
                "json",
                "traces of OpenTelemetry, one for each root cause; for Jaeger, Tempo, Zipkin",
            ),
            Format::Vega(Plot::Messages) => Description(
                "vega:messages",
                "vl.json",
                "a plot of messages by type over time; Vega-Lite, for notebooks and \
                 vega.github.io/editor",
            ),
            Format::Vega(Plot::Hops) => Description(
                "vega:hops",
                "vl.json",
                "a plot of how many hops lookups took; Vega-Lite",
            ),
            Format::Vega(Plot::Latency) => Description(
                "vega:latency",
                "vl.json",
                "a plot of message latency; Vega-Lite",
            ),
            Format::Vega(Plot::Alive) => Description(
                "vega:alive",
                "vl.json",
                "a plot of how many peers were up over time; Vega-Lite",
            ),
        }
    }

    /// Returns the name, such as `mermaid`.
    #[must_use]
    pub const fn name(self) -> &'static str {
        let Description(name, ..) = self.description();
        name
    }

    /// Returns the file extension without the dot, such as `mmd`.
    #[must_use]
    pub const fn extension(self) -> &'static str {
        let Description(_, extension, _) = self.description();
        extension
    }

    /// Returns a one-line description of the format and the programs that open it.
    #[must_use]
    pub const fn describe(self) -> &'static str {
        let Description(.., summary) = self.description();
        summary
    }

    /// Returns whether the export also uses records that are not selected. If so, pass it all rows
    /// of the run.
    #[must_use]
    pub const fn looks_around(self) -> bool {
        !matches!(self, Format::JsonLines | Format::Json | Format::Csv)
    }
}

impl fmt::Display for Format {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.name())
    }
}

/// The error for an unknown format name.
#[derive(Clone, Debug, PartialEq, Eq, Error)]
#[error("there is no format `{}`: the formats are {}", .0.escape_debug(), Format::ALL.map(Format::name).join(", "))]
pub struct UnknownFormat(String);

impl FromStr for Format {
    type Err = UnknownFormat;

    fn from_str(text: &str) -> Result<Self, UnknownFormat> {
        Format::ALL
            .into_iter()
            .find(|format| format.name() == text)
            .ok_or_else(|| UnknownFormat(text.chars().take(60).collect()))
    }
}
