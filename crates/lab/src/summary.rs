//! The metrics of a run, as text and as JSON.
//!
//! Everything here is a function of version, scenario and seed. Wall-clock time is not, and is
//! therefore excluded.

mod files;
mod report;

use std::collections::BTreeMap;
use std::fmt;
use std::time::Duration;

use peerglass_sim::internal::nearest_rank;
use peerglass_sim::statistics;
use peerglass_trace::{DropCause, Totals};
use serde::Serialize;

use crate::units::Size;
use crate::watch::Watched;

pub use files::{ContentSummary, FetchSummary, LookupSummary, Summary, ValueSummary};
pub use report::{Amount, Measure, OperationReport, Report};

/// The metrics of a run of any protocol.
#[derive(Clone, Debug, PartialEq, Serialize)]
#[serde(untagged)]
pub enum Findings {
    /// The metrics of a file-sharing run.
    Files(Box<Summary>),
    /// The metrics of a run of any other protocol.
    Other(Box<Report>),
}

impl Findings {
    /// Returns the scenario's title, which is the first line of the text.
    #[must_use]
    pub fn title(&self) -> &str {
        match self {
            Findings::Files(summary) => &summary.title,
            Findings::Other(report) => &report.title,
        }
    }

    /// Returns the lines of the text that follow the title.
    #[must_use]
    pub fn metrics(&self) -> impl fmt::Display + '_ {
        Metrics(self)
    }

    /// Attaches the `[watch]` metrics.
    #[must_use]
    pub(crate) fn with(mut self, watched: Watched) -> Self {
        match &mut self {
            Findings::Files(summary) => summary.watched = Some(watched),
            Findings::Other(report) => report.watched = Some(watched),
        }
        self
    }
}

impl fmt::Display for Findings {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Findings::Files(summary) => summary.fmt(f),
            Findings::Other(report) => report.fmt(f),
        }
    }
}

/// The text of [`Findings`] without the title.
struct Metrics<'a>(&'a Findings);

impl fmt::Display for Metrics<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self.0 {
            Findings::Files(summary) => summary.write_metrics(f),
            Findings::Other(report) => report.write_metrics(f),
        }
    }
}

/// A distribution in five numbers. Quantiles are nearest-rank.
#[derive(Clone, Copy, Debug, Default, PartialEq, Serialize)]
pub struct Quantiles {
    /// The mean.
    pub mean: f64,
    /// The median.
    pub p50: f64,
    /// The 90th percentile.
    pub p90: f64,
    /// The 99th percentile.
    pub p99: f64,
    /// The maximum.
    pub max: f64,
}

/// The traffic of one message type.
#[derive(Clone, Copy, Debug, Default, PartialEq, Serialize)]
pub struct MessageSummary {
    /// The number of messages sent.
    pub sent: u64,
    /// The number of messages delivered.
    pub delivered: u64,
    /// The bytes that have left their senders, as the codec would write them.
    pub bytes: u64,
}

/// The messages of a run up to some time.
#[derive(Clone, Debug, Default)]
pub(crate) struct Traffic {
    pub(crate) totals: Totals,
    /// The number of messages that each peer received.
    pub(crate) received: Vec<u32>,
}

impl Traffic {
    /// Returns the traffic in `totals` since this snapshot, by message name.
    pub(crate) fn since_snapshot(&self, totals: &Totals) -> BTreeMap<String, MessageSummary> {
        let mut all = messages(totals);
        for (name, before) in messages(&self.totals) {
            all.entry(name).and_modify(|since| {
                since.sent -= before.sent;
                since.delivered -= before.delivered;
                since.bytes = since.bytes.saturating_sub(before.bytes);
            });
        }
        all
    }
}

impl Quantiles {
    /// The quantiles of an empty sample. Each is NaN, which is `null` in JSON.
    pub const OF_NONE: Self = Self {
        mean: f64::NAN,
        p50: f64::NAN,
        p90: f64::NAN,
        p99: f64::NAN,
        max: f64::NAN,
    };

    /// Computes the quantiles of `values`, or returns `None` if there are none.
    #[must_use]
    pub fn of(mut values: Vec<f64>) -> Option<Self> {
        values.sort_by(f64::total_cmp);
        let rank = |share| nearest_rank(&values, share);
        Some(Self {
            mean: mean(&values)?,
            p50: rank(0.5)?,
            p90: rank(0.9)?,
            p99: rank(0.99)?,
            max: *values.last()?,
        })
    }
}

pub(crate) fn mean(values: &[f64]) -> Option<f64> {
    (!values.is_empty()).then(|| statistics::mean(values))
}

/// Returns the traffic of each message type, by name.
#[must_use]
pub fn messages(totals: &Totals) -> BTreeMap<String, MessageSummary> {
    let summary = |m: peerglass_trace::MessageTotal| MessageSummary {
        sent: m.sent,
        delivered: m.delivered,
        bytes: m.bytes_sent,
    };
    totals
        .messages()
        .into_iter()
        .map(|(name, total)| (name.to_owned(), summary(total)))
        .collect()
}

/// Returns the number of drops by the name of their cause, for the causes that occurred.
pub(crate) fn dropped(totals: &Totals) -> BTreeMap<String, u64> {
    totals
        .drop_causes()
        .filter(|(_, count)| *count > 0)
        .map(|(cause, count): (DropCause, u64)| (cause.name().to_owned(), count))
        .collect()
}

/// Formats seconds for display.
pub(crate) fn seconds(value: f64) -> String {
    format!("{:.2?}", Duration::from_secs_f64(value.max(0.0)))
}

/// Returns a number with its noun, in the singular or the plural.
pub(crate) fn count(number: usize, noun: &str) -> String {
    format!("{number} {noun}{}", if number == 1 { "" } else { "s" })
}

/// Starts an indented continuation line.
pub(crate) const NEXT_LINE: &str = "\n             ";

/// Writes the number of operations that are still pending, and of those that never started.
pub(crate) fn write_rest(
    f: &mut fmt::Formatter<'_>,
    under_way: usize,
    absent: usize,
) -> fmt::Result {
    if under_way > 0 {
        write!(f, ", {under_way} still running at the end")?;
    }
    if absent > 0 {
        let whose = if absent == 1 { "its" } else { "their" };
        write!(
            f,
            "{NEXT_LINE}{absent} more never started, because {whose} peer was down"
        )?;
    }
    Ok(())
}

/// Ends an entry with the quantiles of its operations' durations.
pub(crate) fn write_quantiles(f: &mut fmt::Formatter<'_>, of: Option<&Quantiles>) -> fmt::Result {
    match of {
        Some(s) if s.max <= 0.0 => writeln!(f, "{NEXT_LINE}each completed immediately"),
        Some(s) => writeln!(
            f,
            "{NEXT_LINE}half took at most {}, 90 % at most {}, the slowest {}",
            seconds(s.p50),
            seconds(s.p90),
            seconds(s.max)
        ),
        None => writeln!(f),
    }
}

/// Writes how many peers took part, without ending the line.
pub(crate) fn write_peers(
    f: &mut fmt::Formatter<'_>,
    joined: usize,
    crashes: u64,
    down_at_end: usize,
) -> fmt::Result {
    write!(f, "  peers      {joined} joined; ")?;
    match crashes {
        0 if down_at_end == 0 => f.write_str("none went down"),
        0 => write!(f, "{down_at_end} down at the end"),
        1 => write!(f, "1 crash; {down_at_end} down at the end"),
        _ => write!(f, "{crashes} crashes; {down_at_end} down at the end"),
    }
}

/// Explains a [`DropCause`], which a summary holds by name.
fn describe_drop(cause: &str) -> &'static str {
    match DropCause::ALL.into_iter().find(|it| it.name() == cause) {
        Some(DropCause::Loss) => "lost by the network",
        Some(DropCause::UplinkFull) => "found the sender's uplink full",
        Some(DropCause::DownlinkFull) => "found the receiver's downlink full",
        Some(DropCause::PeerDown) => "sent to a peer that was down",
        Some(DropCause::NoSuchPeer) => "sent to a peer that does not exist",
        Some(DropCause::TooLong) => "too long for the transport",
        Some(DropCause::Fault) => "stopped by a fault, such as a partition",
        Some(DropCause::Corrupt) => "corrupted in transit",
        Some(DropCause::Filtered) => "blocked by the receiver's NAT",
        Some(DropCause::NotConnected) => "had no connection to the receiver",
        Some(DropCause::Closed) => "unsent when their connection closed",
        Some(DropCause::QueueFull) => "found the queue for the receiver full",
        None => "for another cause",
    }
}

/// Writes the table of messages by name, and the drop counts by cause.
pub(crate) fn write_traffic(
    f: &mut fmt::Formatter<'_>,
    messages: &BTreeMap<String, MessageSummary>,
    dropped: &BTreeMap<String, u64>,
) -> fmt::Result {
    writeln!(
        f,
        "  messages   {:<22} {:>10} {:>10} {:>12}",
        "", "sent", "delivered", "bytes sent"
    )?;
    for (name, total) in messages {
        writeln!(
            f,
            "             {name:<22} {:>10} {:>10} {:>12}",
            total.sent,
            total.delivered,
            Size(total.bytes).to_string()
        )?;
    }
    let dropped: Vec<String> = dropped
        .iter()
        .map(|(cause, count)| format!("{count} {} ({cause})", describe_drop(cause)))
        .collect();
    writeln!(
        f,
        "  dropped    {}",
        if dropped.is_empty() {
            "none".to_owned()
        } else {
            dropped.join(NEXT_LINE)
        }
    )
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn quantiles_are_nearest_rank() {
        let q = Quantiles::of((1..=100).map(f64::from).rev().collect()).unwrap();
        assert_eq!(
            (q.mean, q.p50, q.p90, q.p99, q.max),
            (50.5, 50.0, 90.0, 99.0, 100.0)
        );
        assert_eq!(
            Quantiles::of(vec![7.0]).map(|q| (q.p50, q.max)),
            Some((7.0, 7.0))
        );
        assert_eq!(Quantiles::of(Vec::new()), None);
    }
}
