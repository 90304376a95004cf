//! The glass: views of the records of a run.
//!
//! Every run, simulated or real, is a stream of records (the crate `peerglass-record`, whose items
//! are handed on here). A view is computed from records alone: it knows no protocol, but for what
//! messages, events and steps tell of themselves ([`Describe`](peerglass_core::Describe)).
//!
//! ```text
//!   records ─┬─ filter, tally        which, and how many
//!            ├─ walk, pairs, follow  one operation, questions and answers, causes
//!            ├─ topology             who knows whom
//!            ├─ anomalies, diff      what is odd, what differs
//!            └─ export               the same for other programs
//! ```
//!
//! # Table of contents
//!
//! | module | holds |
//! |---|---|
//! | [`record`], [`recorder`], [`journal`], [`header`], [`json`], [`csv`], [`read`], [`totals`] | the record stream: see `peerglass-record` |
//! | [`filter`] | [`Filter`]: which records to keep, in one line of text |
//! | [`export`] | records in the formats of other programs: charts, packets, timelines, plots |
//! | [`tally`] | [`Tallies`]: counts by kind, type, peer, pair or interval, from records alone |
//! | [`walk`] | [`Walk`]: one operation step by step, with the messages it cost |
//! | [`outline`] | [`Outline`]: an operation in a line: what it is, of what, how it ended |
//! | [`topology`] | who is there and who knows whom, at any time; graph measures; graph formats |
//! | [`pairs`] | [`Pairs`]: questions and their answers, found by cause: round trips, losses, repetitions |
//! | [`anomalies`] | [`Anomalies`]: what is odd, from unanswered questions to damaged records |
//! | [`diff`] | [`Diff`]: where two runs part, and what changed |
//! | [`follow`] | [`Follow`]: what a record led to; [`why`](follow::why): what led to it |
//! | [`merge`] | the runs of several real nodes as one, by their causes, with their clocks set right |
//! | [`quantiles`] | [`Quantiles`]: how long things took, in bounded memory |

pub mod anomalies;
mod causes;
pub mod diff;
pub mod export;
pub mod filter;
mod fingerprint;
pub mod follow;
pub mod merge;
pub mod outline;
pub mod pairs;
pub mod quantiles;
mod released;
pub mod tally;
#[cfg(test)]
mod told;
pub mod topology;
pub mod walk;

pub use peerglass_record::{
    Capture, Cause, Counting, Csv, Described, DropCause, Journal, JsonLines, Kind, MessageKind,
    MessageTotal, Off, Ranges, ReadError, Reader, Record, Recorder, Row, RunHeader, Source, Tee,
    Totals, View, What, Words, csv, header, journal, json, read, record, recorder, totals,
};

pub use anomalies::{Anomalies, Anomaly};
pub use diff::Diff;
pub use filter::{Filter, FilterError};
pub use follow::Follow;
pub use outline::Outline;
pub use pairs::{Exchange, Pairs};
pub use quantiles::Quantiles;
#[allow(deprecated, reason = "released items stay")]
pub use released::pen::{self, Pen};
pub use tally::{By, Tallies, Tally};
pub use walk::Walk;
