//! The index of a run ([`peerglass_trace::replay::index`]), stored or computed.
//!
//! The index lets a replay or a topology start in the middle of a run. It has one *segment* for
//! each row group, whose *parts* are read separately.

mod chunks;
mod file;

use std::cell::Cell;
use std::ops::RangeInclusive;

use peerglass_core::Time;
use peerglass_trace::Filter;
use peerglass_trace::filter::Look;
use peerglass_trace::replay::index::{self, Indexed, Part};
use peerglass_trace::topology::Topology;

pub(crate) use self::chunks::Indexer;
use self::file::Stored;
pub(crate) use self::file::{FOLDER, IndexWriter, SEAL, path};
use crate::{ReadError, Run};

impl Run {
    /// Initialises an empty `topology` from the index, and returns the sequence number to continue
    /// from. No record before that number is later than `at`.
    pub(crate) fn resume_topology(
        &self,
        at: Time,
        topology: &mut Topology,
    ) -> Result<u64, ReadError> {
        let resumed = self.with_index(|run| index::topology(run, at, topology.clone()))?;
        Ok(resumed.map_or(0, |(resumed, next)| {
            *topology = resumed;
            next
        }))
    }

    /// Calls `read` with the index and returns its result, or `None` if the run has no valid index.
    ///
    /// # Errors
    ///
    /// When records cannot be read or computed.
    #[doc(hidden)]
    pub fn with_index<T>(
        &self,
        read: impl FnOnce(&dyn Indexed) -> Option<T>,
    ) -> Result<Option<T>, ReadError> {
        let source = Source {
            run: self,
            stored: Stored::open(self),
            error: Cell::new(None),
        };
        let result = read(&source);
        source.error.take().map_or(Ok(result), Err)
    }
}

struct Source<'a> {
    run: &'a Run,
    /// The index on disk, or `None` if its files are missing or invalid.
    stored: Option<Stored>,
    /// The latest read error. The methods of `Indexed` can only return `None`.
    error: Cell<Option<ReadError>>,
}

impl Source<'_> {
    /// Converts `result` to an `Option`, and saves its error for `Run::with_index`.
    fn ok<T>(&self, result: Result<T, ReadError>) -> Option<T> {
        result.map_err(|error| self.error.set(Some(error))).ok()
    }
}

impl Indexed for Source<'_> {
    fn version(&self) -> u32 {
        self.stored.as_ref().map_or(index::VERSION, |it| it.version)
    }

    fn has(&self, segment: usize) -> Option<bool> {
        Some(match &self.run.computed {
            Some(computed) => self.ok(computed.index(segment))?.is_some(),
            None => self.stored.as_ref()?.has(segment),
        })
    }

    fn read(&self, segment: usize, part: Part, out: &mut Vec<u8>) -> Option<()> {
        let Some(computed) = &self.run.computed else {
            return self.stored.as_ref()?.read(segment, part, out);
        };
        let segment = self.ok(computed.index(segment))??;
        out.extend_from_slice(&segment.parts()[part as usize]);
        Some(())
    }

    fn scan(
        &self,
        records: RangeInclusive<u64>,
        filter: Option<&Filter>,
        visitor: &mut dyn FnMut(&dyn Look) -> bool,
    ) -> Option<()> {
        self.ok(self.run.visit(records, filter, visitor))
    }
}
