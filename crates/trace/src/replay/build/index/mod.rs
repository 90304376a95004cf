//! The index of a simulated run, with which a replay or a topology starts in the middle of it.
//!
//! An [`Indexer`] sees every record as it is written, and cuts the run into [`Segment`]s. The end
//! of a segment is a *keyframe*: there a reader can restore the state that it would have built from
//! the earlier records. It does so by passing some of those records through the same code again, so
//! one index serves every filter.
//!
//! A *form* is the kind, protocol and name that many records share, and is stored once. An
//! *instant* is a distinct timestamp. The *history* holds copies of the records with a lasting
//! effect. A *builder* turns records into the rows of a replay for a *window*, the selected time
//! range. Among the rows are *notes* (sentences about records), and the state fields and *drawings*
//! (shapes for the pictures) that peers report, or *show*. *Attribution* assigns messages to
//! operations.
//!
//! | a reader keeps | restored from |
//! |---|---|
//! | peers, keys, roles, faults, which kinds of records exist | [`Part::History`] |
//! | routing table entries, templates of message labels | [`Part::History`] |
//! | the fields and drawings that peers show | [`Part::States`], which is compacted |
//! | the last notes | [`Part::Notes`], read backwards until enough are selected |
//! | when timers were set | [`Part::Instants`] |
//! | messages in flight, open operations | the run's records, as [`Part::Pending`] lists them |
//! | operations that seemed finished but take another step | the same, by [`Part::Continued`] |
//! | the original of a duplicate, the start of a transfer | an earlier keyframe |
//!
//! Whatever the [`Builder`](super::Builder) keeps of the records before its window must be in this
//! table. `crates/runner/tests/index.rs` compares reading with and without the index.

mod codec;
mod entry;
mod indexer;
mod lifetimes;
mod reader;
mod restore;
mod states;

use std::ops::RangeInclusive;

pub use indexer::{Indexer, Shaped};
pub use reader::{replay, topology};

use crate::Filter;
use crate::filter::Look;

/// The version that is written. It must change with the encoding, and with the rules whose results
/// are stored: attribution, the kinds of notes, and which records are kept.
pub const VERSION: u32 = 4;

/// The versions that are read; any other is ignored. The history of version 3 also has the steps of
/// a transferred file's non-leaf blocks, and does not distinguish them from those of data blocks.
pub const READABLE: [u32; 2] = [VERSION, 3];

/// The parts of a segment, which are read separately.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum Part {
    /// The segment's extent and new forms. Empty if the run cannot be indexed from here on.
    Head,
    /// Copies of the records that have a lasting effect.
    History,
    /// Copies of the segment's state records that are in effect at its end; occasionally those of
    /// all segments.
    States,
    /// Copies of the records that make notes, except routine ones.
    Notes,
    /// The first input of each instant.
    Instants,
    /// The operations that begin in the segment.
    Begun,
    /// The operations of earlier segments that continue in this one.
    Continued,
    /// The messages and operations pending at the segment's end. Empty if there are too many; the
    /// end is then not a keyframe.
    Pending,
}

impl Part {
    /// The number of parts.
    pub const COUNT: usize = Part::Pending as usize + 1;
}

/// The index of consecutive records.
#[derive(Debug, Default)]
pub struct Segment([Vec<u8>; Part::COUNT]);

impl Segment {
    /// Returns the segment's parts, in the order of [`Part`].
    #[must_use]
    pub fn parts(&self) -> &[Vec<u8>; Part::COUNT] {
        &self.0
    }

    /// Returns the segment's size in bytes.
    #[must_use]
    pub fn bytes(&self) -> usize {
        self.0.iter().map(Vec::len).sum()
    }

    fn part(&mut self, part: Part) -> &mut Vec<u8> {
        &mut self.0[part as usize]
    }
}

/// A run with an index. Each method returns `None` if something cannot be read.
pub trait Indexed {
    /// Returns the version of the index, which is [`READABLE`].
    fn version(&self) -> u32 {
        VERSION
    }

    /// Returns whether the run has a segment of this number.
    fn has(&self, segment: usize) -> Option<bool>;

    /// Appends a part of a segment to `out`.
    fn read(&self, segment: usize, part: Part, out: &mut Vec<u8>) -> Option<()>;

    /// Calls `visitor` for the records in this range that pass `filter`, while it returns `true`.
    fn scan(
        &self,
        records: RangeInclusive<u64>,
        filter: Option<&Filter>,
        visitor: &mut dyn FnMut(&dyn Look) -> bool,
    ) -> Option<()>;
}

/// The extent of a segment.
#[derive(Clone, Copy, Debug, Default)]
struct Head {
    records: u64,
    /// The number of its last record.
    last: u64,
    /// The time of that record, in nanoseconds like `changed`.
    time: u64,
    /// The time of the last record so far of a kind in [`TOPOLOGY_KINDS`], other than a correction.
    changed: u64,
    /// The earliest `Sent` record whose message is received or dropped again in this segment.
    duplicated: Option<u64>,
    /// Whether its states include those of all earlier segments.
    has_all_states: bool,
    is_keyframe: bool,
}

/// The kinds of records that a topology is made from, apart from the event `mode`, which gives a
/// peer's role.
const TOPOLOGY_KINDS: [crate::Kind; 6] = {
    use crate::Kind::{Down, Fault, LinkDown, LinkUp, Step, Up};
    [Step, Up, Down, LinkUp, LinkDown, Fault]
};
