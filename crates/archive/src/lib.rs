//! Runs on disk: writes the records of a run as Parquet while it runs, and reads them back.
//!
//! A run is a directory, with the same layout for the simulator and for a real node:
//!
//! ```text
//!   run/
//!     run.json                  the run's parameters, the machine, and whether it finished
//!     records/000000.parquet    a million records per file, in sequence order
//!     records/000001.parquet
//!     operations/000000.parquet which operations have steps in the record file of that number, and where
//!     index/000000.index        of a simulation: what a replay needs to start within that file
//! ```
//!
//! DuckDB, Polars and pandas read `records/*.parquet` directly. An unclosed Parquet file is
//! unreadable, so a file is renamed into place only when it is complete. If a run is killed,
//! everything up to the last complete file is readable.
//!
//! ```text
//!   driver ──Record──▶ Chunk ──channel──▶ thread: JSON, a page of each column ──16 pages──▶ row group ──▶ 000007.parquet.part ──whole──▶ 000007.parquet
//!            copied                                                                                         └─▶ its operations
//! ```
//!
//! The driver only copies records; a writer thread does the rest. If that thread falls behind, the
//! driver blocks (backpressure). No record is lost silently, and memory is bounded by one row group
//! and a few dozen chunks (4,096 records or a megabyte of contents each).
//!
//! The *driver* is the simulator or the node. A record's *contents* are its named fields, and its
//! *shape* is its kind, protocol, name and field names, interned as one number. A *chunk* is a
//! buffer of records that becomes one page of each column, and a *word* is a string in a column's
//! dictionary. An *operation* is a task of one peer, such as a lookup, and its *steps* are the
//! records of its progress. A *replay* is a run as tables for animation. A *computed* run has no
//! files: its records are simulated when they are read. A filter's *bounds* are the value ranges
//! outside which no record matches, and the trait `Look` reads a record in any representation.
//!
//! # Modules
//!
//! | module | contents |
//! |---|---|
//! | [`recording`] | [`Recording`], the recorder that writes a run |
//! | [`live`] | [`Live`], a recording that is readable while it is written |
//! | [`manifest`] | [`Manifest`], `run.json` |
//! | [`run`] | [`Run`], a run opened for reading |
//! | [`recorded`] | [`Recorded`], records in either form: a run directory or a JSON Lines file |
//! | [`grid`] | [`Grid`], a table of results as Parquet and CSV |
//! | [`whole`] | [`WholeFile`], a result file that is renamed into place when complete |
//! | [`batch`] | [`Batch`], a columnar batch of a run's records |

pub mod batch;
mod chunk;
mod column;
mod computed;
mod contents;
mod encode;
mod error;
mod files;
mod footer;
pub mod grid;
mod groups;
mod index;
#[doc(hidden)]
pub mod internal;
mod layout;
pub mod live;
pub mod manifest;
mod operations;
mod packing;
mod platform;
pub mod recorded;
pub mod recording;
mod renumbering;
mod replace;
mod replay;
pub mod run;
mod scan;
mod schema;
mod shapes;
mod table;
mod topology;
pub mod whole;
mod writer;

pub use batch::{Batch, RowRef};
pub use error::{OpenError, ReadError};
pub use grid::{Cells, Grid};
pub use live::Live;
pub use manifest::{Machine, Manifest, State};
pub use operations::OperationAt;
pub use recorded::{Recorded, RecordedError};
pub use recording::Recording;
pub use run::{Missing, Run};
pub use whole::WholeFile;
