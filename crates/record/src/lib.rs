//! The record stream: a causally linked event log of a run.
//!
//! The record stream is the primary artefact of every run, simulated or real. A driver (the
//! simulator or the real node) creates a [`Record`] for every input and every effect of a peer, and
//! passes it to a [`Recorder`]. Everything else (sequence charts, topologies, metrics) is a view
//! computed from records, in the crate `peerglass-trace`.
//!
//! A *command* goes from the application to its protocol, and an *event* the other way. An
//! *operation* is a task of one peer, such as a lookup, and a *step* is a trace event that its
//! protocol records for it. Steps of the reserved operation `STATE` record fields of the peer's
//! state instead. A record's *contents* are its named fields, and a [`Row`] is a record as read
//! from a file.
//!
//! ```text
//!   driver ──Record──▶ Recorder ─┬─ Off          recording is off: the driver builds no records
//!                                ├─ Vec<Record>  tests and live inspection
//!                                ├─ JsonLines    one line per record, any io::Write, bounded memory ──▶ read::Reader
//!                                ├─ Csv          the same columns as a table
//!                                ├─ Counting     counts by kind
//!                                └─ Tee          two recorders at once
//! ```
//!
//! Every record names the record that caused it, so a causal chain can be followed back across
//! peers to a command or a fault:
//!
//! ```text
//!   #7 command at p1 ◀── #8 sent p1→p2 ◀── #12 received at p2 ◀── #13 sent p2→p1 ◀── #20 received at p1 ◀── #21 event at p1
//! ```
//!
//! # Modules
//!
//! | module | contents |
//! |---|---|
//! | [`record`] | [`Record`], [`What`] happened, [`DropCause`], and the flat [`View`] that all tables share |
//! | [`kind`](mod@kind) | [`Kind`] of record |
//! | [`recorder`] | [`Recorder`], [`Capture`] and the in-memory recorders |
//! | [`journal`] | [`Journal`], through which drivers write records |
//! | [`header`] | [`RunHeader`]: the parameters needed to replay a run |
//! | [`json`], [`csv`] | the two text formats |
//! | [`read`] | the JSON Lines reader |
//! | [`line`](mod@line), [`columns`] | a record as a human-readable line, and as columns for exporters |
//! | [`ranges`] | [`Ranges`]: a compact notation for sets of peers |
//! | [`totals`] | [`Totals`]: counters that drivers keep even when recording is off |

pub mod columns;
pub mod csv;
mod frame_log;
pub mod header;
#[doc(hidden)]
pub mod internal;
pub mod journal;
pub mod json;
pub mod kind;
pub mod line;
mod operation_times;
pub mod ranges;
pub mod read;
pub mod record;
pub mod recorder;
mod reserved;
pub mod totals;

pub use csv::Csv;
pub use header::{RunHeader, Source};
#[doc(hidden)]
pub use journal::Focus;
pub use journal::{Cause, Journal, Words};
pub use json::JsonLines;
pub use kind::Kind;
pub use ranges::Ranges;
pub use read::{ReadError, Reader, Row};
pub use record::{Described, DropCause, Record, View, What};
pub use recorder::{Capture, Counting, Off, Recorder, Tee};
pub use totals::{MessageKind, MessageTotal, Totals};
