//! Round trips and anomalies: `--round-trips` and `--odd`.
//!
//! An *exchange* is a request with its response, if any. A request expires after `HORIZON`.

use std::time::Duration;

use peerglass_trace::Quantiles;
use peerglass_trace::anomalies::{Anomalies, Report};
use peerglass_trace::pairs::{HORIZON, Pairs, Summary, TypeSummary};
use serde::Serialize;

use crate::failure::Failure;
use crate::output::Output;
use crate::recording::{Recorded, filter};

/// The records needed to pair requests with responses: messages and their triggers.
const MESSAGES: &str = "kind in {sent, received, dropped, command, event}";

/// The legend of the table of round trips.
const LEGEND: &str = "
key: each row counts the requests of one type; the times are round trips in milliseconds
  lost     the request or its response was dropped
  silent   arrived and got no response, which is normal for a one-way message
  open     still in flight when the records end
  repeats  retransmissions of an unanswered request";

/// Shows round trips by request type.
pub(super) fn round_trips(recorded: &Recorded, output: Output) -> Result<(), Failure> {
    let mut pairs = Pairs::new(HORIZON);
    let mut finished = Vec::new();
    let mut summary = Summary::default();
    for row in recorded.rows(filter(MESSAGES).as_ref())? {
        pairs.add(&row?, &mut finished);
        finished
            .drain(..)
            .for_each(|exchange| summary.add(&exchange));
    }
    pairs
        .finish()
        .iter()
        .for_each(|exchange| summary.add(exchange));
    let shown = Shown {
        types: summary
            .types()
            .map(|(name, of)| ShownType::new(name, of))
            .collect(),
    };
    output.result(&shown, format_args!("{summary}{LEGEND}"))
}

#[derive(Serialize)]
struct Shown {
    types: Vec<ShownType>,
}

#[derive(Serialize)]
struct ShownType {
    name: String,
    count: u64,
    answered: u64,
    lost: u64,
    unanswered: u64,
    /// The number of retransmitted requests.
    repeats: u64,
    /// The median, 95th percentile and maximum, in nanoseconds.
    round_trip_ns: [Option<u64>; 3],
}

impl ShownType {
    fn new(name: &str, of: &TypeSummary) -> Self {
        let TypeSummary {
            count,
            answered,
            lost,
            unanswered,
            repeats,
            ..
        } = *of;
        Self {
            name: name.to_owned(),
            count,
            answered,
            lost,
            unanswered,
            repeats,
            round_trip_ns: percentiles_ns(&of.round_trips),
        }
    }
}

fn percentiles_ns(times: &Quantiles) -> [Option<u64>; 3] {
    [500, 950, 1000].map(|per_mille| {
        times
            .quantile(per_mille)
            .map(|time: Duration| u64::try_from(time.as_nanos()).unwrap_or(u64::MAX))
    })
}

/// Shows the anomalies in a run.
pub(super) fn show_anomalies(recorded: &Recorded, output: Output) -> Result<(), Failure> {
    let mut anomalies = Anomalies::new(recorded.header().source, HORIZON);
    for row in recorded.rows(None)? {
        anomalies.add(&row?);
    }
    let report = anomalies.finish();
    output.result(&ShownReport::new(&report), &report)
}

#[derive(Serialize)]
struct ShownReport {
    damaged: bool,
    kinds: Vec<ShownKind>,
}

#[derive(Serialize)]
struct ShownKind {
    kind: &'static str,
    count: u64,
    examples: Vec<ShownAnomaly>,
}

#[derive(Serialize)]
struct ShownAnomaly {
    records: Vec<u64>,
    says: String,
}

impl ShownReport {
    fn new(report: &Report) -> Self {
        let kinds = report.kinds().map(|(kind, count, examples)| ShownKind {
            kind: kind.name(),
            count,
            examples: examples
                .iter()
                .map(|anomaly| ShownAnomaly {
                    records: anomaly.records.clone(),
                    says: anomaly.says.clone(),
                })
                .collect(),
        });
        Self {
            damaged: report.is_damaged(),
            kinds: kinds.collect(),
        }
    }
}
