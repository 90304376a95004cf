//! Tracing and inspection tools: views of the records of a run.
//!
//! Every run, simulated or real, is a stream of records (the crate `peerglass-record`, whose items
//! are re-exported here). A view is computed from records alone. It knows a protocol only through
//! the descriptions of its messages, events and steps ([`Describe`](peerglass_core::Describe)).
//!
//! An *operation* is a task of one peer, such as a lookup, and a *step* is a trace event that its
//! protocol records for it. A record's *contents* are its named fields, and its *cause* is the
//! earlier record that triggered it. A *handler* is a peer's processing of one input. A *state
//! record* is a step that gives a new value of a field of the peer's state. A *correction* is a
//! step that adjusts the count of bytes sent, because a message may wait on a slow link or never
//! leave it. A *partial* run has only a time window, or the records that passed a filter.
//!
//! A [`Row`] is an owned record, and [`Look`](filter::Look) reads a record in any representation.
//! In both, `which` returns the kind, `other` is the other peer involved, and `why` is the
//! *detail*: a reason or parameters, as text. `p7` names a peer, and `kad#7` an operation by its
//! protocol and number. Operation 0 is the protocol's maintenance.
//!
//! ```text
//!   records ─┬─ filter, tally        selection and counts
//!            ├─ walk, pairs, follow  one operation, requests and responses, causes
//!            ├─ topology             the overlay graph
//!            ├─ anomalies, diff      anomalies in a run, differences between runs
//!            └─ export               formats of other tools
//! ```
//!
//! # Modules
//!
//! | module | contents |
//! |---|---|
//! | [`record`], [`recorder`], [`journal`], [`header`], [`json`], [`csv`], [`read`], [`totals`] | the record stream: see `peerglass-record` |
//! | [`filter`] | [`Filter`]: a one-line expression that selects records |
//! | [`export`] | exports for other tools: charts, packet captures, timelines, plots |
//! | [`tally`] | [`Tallies`]: counts by kind, type, peer, pair or interval, from records alone |
//! | [`walk`] | [`Walk`]: one operation step by step, with its messages |
//! | [`outline`] | [`Outline`]: a one-line summary of an operation: kind, target, outcome |
//! | [`topology`] | the overlay graph at any time; graph metrics; graph formats |
//! | [`pairs`] | [`Pairs`]: requests matched with responses by cause: round trips, losses, retransmissions |
//! | [`anomalies`] | [`Anomalies`]: from unanswered requests to corrupt records |
//! | [`diff`] | [`Diff`]: where two runs diverge, and what changed |
//! | [`follow`] | [`Follow`]: the effects of a record; [`why`](follow::why): its causes |
//! | [`merge`] | causal merge of the runs of several real nodes, with clock offsets corrected |
//! | [`replay`] | [`Replay`](replay::Replay): a run as tables of intervals, for animations and pictures |
//! | [`quantiles`] | [`Quantiles`]: quantiles of durations, in bounded memory |

pub mod anomalies;
mod causes;
mod colours;
pub mod diff;
pub mod export;
pub mod filter;
mod fingerprint;
pub mod follow;
#[doc(hidden)]
pub mod internal;
pub mod merge;
pub mod outline;
pub mod pairs;
mod partial;
pub mod quantiles;
mod released;
pub mod replay;
mod response_matcher;
mod sentence;
#[cfg(test)]
mod synthetic;
pub mod tally;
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
