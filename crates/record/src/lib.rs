//! The record stream: what happened, to whom, when and because of what.
//!
//! One record stream is the primary artefact of every run, simulated or real. A driver (the
//! simulator, the real node) makes a [`Record`] of every input that a peer gets and of every effect
//! it has, and hands it to a [`Recorder`]. Everything else (sequence charts, topologies, metrics)
//! is a view computed from records, in the crate `peerglass-trace`.
//!
//! ```text
//!   driver ──Record──▶ Recorder ─┬─ Off          nobody looks: the driver builds no records at all
//!                                ├─ Vec<Record>  tests and live inspection
//!                                ├─ JsonLines    one line a record, any io::Write, bounded memory ──▶ read::Reader
//!                                ├─ Csv          the same columns as a table
//!                                ├─ Counting     how many records of which kind
//!                                └─ Tee          two at once
//! ```
//!
//! Every record names its cause, the record that led to it, so "why did this happen" walks back
//! across peers to a command or a fault:
//!
//! ```text
//!   #7 command at p1 ◀── #8 sent p1→p2 ◀── #12 received at p2 ◀── #13 sent p2→p1 ◀── #20 received at p1 ◀── #21 event at p1
//! ```
//!
//! # Table of contents
//!
//! | module | holds |
//! |---|---|
//! | [`record`] | [`Record`], [`What`] happened, [`DropCause`], and the flat [`View`] that all tables share |
//! | [`kind`](mod@kind) | [`Kind`] of record |
//! | [`recorder`] | [`Recorder`], [`Capture`] and the recorders that keep records in memory |
//! | [`journal`] | [`Journal`], with which drivers write |
//! | [`header`] | [`RunHeader`]: what a run was, so that it can be replayed |
//! | [`json`], [`csv`] | the two text formats |
//! | [`read`] | reading JSON Lines back |
//! | [`line`](mod@line), [`columns`] | a record as a line for people, and as what writers of formats need |
//! | [`ranges`] | [`Ranges`]: many peers in few words |
//! | [`totals`] | [`Totals`]: counts that drivers keep even when nobody records |

pub mod columns;
pub mod csv;
pub mod header;
pub mod journal;
pub mod json;
pub mod kind;
pub mod line;
pub mod ranges;
pub mod read;
pub mod record;
pub mod recorder;
pub mod totals;

pub use csv::Csv;
pub use header::{RunHeader, Source};
pub use journal::{Cause, Journal, Words};
pub use json::JsonLines;
pub use kind::Kind;
pub use ranges::Ranges;
pub use read::{ReadError, Reader, Row};
pub use record::{Described, DropCause, Record, View, What};
pub use recorder::{Capture, Counting, Off, Recorder, Tee};
pub use totals::{MessageKind, MessageTotal, Totals};
