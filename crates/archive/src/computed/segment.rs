//! [`Segment`]: consecutive records of a computed run, encoded as a Parquet file in memory.

use std::io;
use std::path::PathBuf;

use peerglass_trace::filter::Bounds;
use peerglass_trace::{Capture, Record, Recorder, RunHeader, What};

use crate::chunk::Chunk;
use crate::encode::Encoder;
use crate::groups::Group;
use crate::platform::Readable;
use crate::run::RecordFile;
use crate::shapes::Shapes;
use crate::table::{RunMetadata, Table};

/// The recorder of one segment, which becomes one row group.
#[derive(Debug)]
pub struct Segment {
    metadata: RunMetadata,
    capture: Capture,
    chunks: Vec<Chunk>,
    shapes: Shapes,
}

pub(super) struct Encoded {
    pub(super) file: RecordFile,
    pub(super) statistics: Statistics,
    pub(super) chunks: Vec<Chunk>,
}

/// The summary of a segment, which is kept after its eviction from the cache.
#[derive(PartialEq)]
pub(super) struct Statistics {
    pub(super) groups: Vec<Group>,
    pub(super) bytes: u64,
    /// The kinds and names that occur, so that a query for rare records computes few segments.
    types: Vec<(&'static str, Option<&'static str>)>,
}

impl Segment {
    pub(super) fn new(header: &RunHeader, capture: Capture) -> io::Result<Self> {
        Ok(Self {
            metadata: RunMetadata::new(header)?,
            capture,
            chunks: Vec::new(),
            shapes: Shapes::new(),
        })
    }

    pub(super) fn encode(mut self) -> io::Result<Encoded> {
        let mut group = Encoder::new();
        for chunk in &mut self.chunks {
            chunk.shapes = self.shapes.all();
            group.add(chunk)?;
        }
        let mut table = Table::new(Vec::with_capacity(group.bytes() + FOOTER), self.metadata)?;
        table.write(&mut group)?;
        let contents = table.close()?;
        let bytes = contents.capacity() as u64;
        let file = RecordFile::new(PathBuf::new(), Some(Readable::Memory(contents.into())));
        let file = file.map_err(io::Error::other)?;
        let shapes = self.shapes.all();
        let types = shapes
            .iter()
            .map(|it| (What::NAMES[it.kind as usize], it.name));
        let statistics = Statistics {
            groups: file.groups.clone(),
            bytes,
            types: types.collect(),
        };
        Ok(Encoded {
            file,
            statistics,
            chunks: self.chunks,
        })
    }
}

/// The capacity reserved for the dictionaries and the footer of a file, in bytes.
const FOOTER: usize = 16 << 10;

impl Recorder for Segment {
    fn wants(&self) -> Capture {
        self.capture
    }

    fn record(&mut self, record: &Record) {
        if self.chunks.last().is_none_or(Chunk::is_full) {
            self.chunks.push(Chunk::preallocated());
        }
        if let Some(chunk) = self.chunks.last_mut() {
            chunk.push(record, &mut self.shapes);
        }
    }
}

impl Statistics {
    /// Whether a record of the segment may be within `bounds`.
    pub(super) fn may_pass(&self, bounds: &Bounds) -> bool {
        let is_wanted = |(kind, name): &(&str, Option<&str>)| {
            let names = bounds.names.as_ref();
            bounds.kinds.contains(kind)
                && names.is_none_or(|names| name.is_some_and(|name| names.contains(name)))
        };
        self.groups.iter().any(|group| group.may_pass(bounds)) && self.types.iter().any(is_wanted)
    }
}
