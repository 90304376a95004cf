//! [`Operations`]: an index of the operations in a record file and their record ranges, so that
//! one of a million can be found without a scan.

use std::collections::BTreeMap;
use std::fs::File;
use std::io;
use std::path::Path;
use std::sync::Arc;

use arrow_array::cast::AsArray;
use arrow_array::types::{UInt32Type, UInt64Type};
use arrow_array::{BooleanArray, RecordBatch, StringArray, UInt32Array, UInt64Array};
use parquet::arrow::arrow_reader::{ArrowPredicateFn, ParquetRecordBatchReaderBuilder, RowFilter};
use parquet::arrow::{ArrowWriter, ProjectionMask};
use peerglass_core::Peer;
use peerglass_core::show::STATE;
use peerglass_trace::{Row, RunHeader};

use crate::chunk::{Chunk, Packed, STEP};
use crate::column::DictionaryIndices;
use crate::error::ReadError;
use crate::files::to_io_error;
use crate::platform::{Readable, readable};
use crate::schema;

/// The location of an operation's steps in a run.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct OperationAt {
    /// The operation's protocol.
    pub protocol: String,
    /// The peer that runs it.
    pub peer: Peer,
    /// Its number at that peer.
    pub number: u32,
    /// The sequence number of its first step.
    pub first: u64,
    /// The sequence number of its last step so far.
    pub last: u64,
    /// The number of steps.
    pub steps: u32,
}

/// A query for operations; `None` matches any value.
pub(crate) struct OperationQuery<'a> {
    pub(crate) protocol: Option<&'a str>,
    pub(crate) peer: Option<Peer>,
    pub(crate) number: Option<u32>,
}

impl OperationQuery<'_> {
    fn matches(&self, protocol: &str, peer: u32, number: u32) -> bool {
        self.peer.is_none_or(|wanted| wanted.0 == peer)
            && self.number.is_none_or(|wanted| wanted == number)
            && self.protocol.is_none_or(|wanted| wanted == protocol)
    }
}

/// Appends the matching operations in the index at `path` to `all`. A run from a version without
/// steps has none.
pub(crate) fn read(
    path: &Path,
    wanted: &OperationQuery<'_>,
    all: &mut Vec<OperationAt>,
) -> Result<(), ReadError> {
    let to_error = |why: String| ReadError {
        path: path.to_owned(),
        why,
    };
    let file = readable(path).map_err(|error| to_error(error.to_string()))?;
    let reader = ParquetRecordBatchReaderBuilder::try_new(file)
        .and_then(|builder| of_peer(builder, wanted.peer).build());
    let reader = reader.map_err(|error| to_error(error.to_string()))?;
    for batch in reader {
        let batch = batch.map_err(|error| to_error(error.to_string()))?;
        let columns = || {
            let numbers = |at: usize| batch.columns().get(at)?.as_primitive_opt::<UInt32Type>();
            let records = |at: usize| batch.columns().get(at)?.as_primitive_opt::<UInt64Type>();
            Some((
                batch.columns().first()?.as_string_opt::<i32>()?,
                numbers(1)?,
                numbers(2)?,
                records(3)?,
                records(4)?,
                numbers(5)?,
            ))
        };
        let (protocols, peers, numbers, firsts, lasts, steps) =
            columns().ok_or_else(|| to_error("it lacks the columns of an index".to_owned()))?;
        let rows = (0..batch.num_rows()).filter(|&row| {
            wanted.matches(protocols.value(row), peers.value(row), numbers.value(row))
        });
        all.extend(rows.map(|row| OperationAt {
            protocol: protocols.value(row).to_owned(),
            peer: Peer(peers.value(row)),
            number: numbers.value(row),
            first: firsts.value(row),
            last: lasts.value(row),
            steps: steps.value(row),
        }));
    }
    Ok(())
}

/// Adds a row filter, so that the other columns are read only for the wanted peer: usually a few of
/// a hundred thousand rows.
fn of_peer(
    builder: ParquetRecordBatchReaderBuilder<Readable>,
    peer: Option<Peer>,
) -> ParquetRecordBatchReaderBuilder<Readable> {
    let Some(Peer(wanted)) = peer else {
        return builder;
    };
    let mask = ProjectionMask::leaves(builder.parquet_schema(), [1]);
    let predicate = move |batch: RecordBatch| {
        let peers = batch
            .columns()
            .first()
            .and_then(|column| column.as_primitive_opt::<UInt32Type>());
        // If the column has another type, read everything; the caller then rejects the file.
        Ok(BooleanArray::from(
            (0..batch.num_rows())
                .map(|row| peers.is_none_or(|peers| peers.value(row) == wanted))
                .collect::<Vec<_>>(),
        ))
    };
    builder.with_row_filter(RowFilter::new(vec![Box::new(ArrowPredicateFn::new(
        mask, predicate,
    ))]))
}

impl OperationAt {
    /// Returns its name at its peer, such as `kad#7`.
    #[must_use]
    pub fn name(&self) -> String {
        format!("{}#{}", self.protocol, self.number)
    }

    /// Returns the operations that have steps in `rows` and match the given protocol, peer and
    /// number; `None` matches any.
    ///
    /// # Errors
    ///
    /// Returns the first error in `rows`.
    pub fn among<E>(
        rows: impl IntoIterator<Item = Result<Row, E>>,
        protocol: Option<&str>,
        peer: Option<Peer>,
        number: Option<u32>,
    ) -> Result<Vec<Self>, E> {
        let mut found = Vec::new();
        for row in rows {
            found.extend(Self::of_step(&row?).filter(|at| {
                peer.is_none_or(|peer| peer == at.peer)
                    && number.is_none_or(|number| number == at.number)
                    && protocol.is_none_or(|protocol| protocol == at.protocol)
            }));
        }
        Ok(Self::merged(found))
    }

    /// Returns a one-step entry for the operation that `row` is a step of.
    fn of_step(row: &Row) -> Option<Self> {
        let operation = row.operation.as_deref().filter(|_| !row.is_state())?;
        let (protocol, number) = operation.split_once('#')?;
        Some(Self {
            protocol: protocol.to_owned(),
            peer: row.peer,
            number: number.parse().ok()?,
            first: row.seq,
            last: row.seq,
            steps: 1,
        })
    }

    /// Merges partial entries into one entry per operation, sorted.
    #[must_use]
    pub fn merged(mut all: Vec<Self>) -> Vec<Self> {
        all.sort();
        all.dedup_by(|next, kept| {
            let same = (&next.protocol, next.peer, next.number)
                == (&kept.protocol, kept.peer, kept.number);
            if same {
                kept.last = next.last;
                kept.steps += next.steps;
            }
            same
        });
        all
    }
}

/// The operations of a computed run, by peer, number and protocol.
#[derive(Default)]
pub(crate) struct MergedOperations(BTreeMap<(u32, u32, &'static str), Entry>);

impl MergedOperations {
    /// Adds the next segment.
    pub(crate) fn add(&mut self, chunks: &[Chunk]) {
        let mut segment = Operations::default();
        chunks.iter().for_each(|chunk| segment.note(chunk));
        for (protocol, peer, part) in segment.entries() {
            let whole = self.0.entry((peer, part.number, protocol));
            let whole = whole.or_insert(Entry { steps: 0, ..*part });
            (whole.last, whole.steps) = (part.last, whole.steps + part.steps);
        }
    }

    pub(crate) fn find(&self, wanted: &OperationQuery<'_>) -> Vec<OperationAt> {
        let all = self.0.iter();
        all.filter(|((peer, number, protocol), _)| wanted.matches(protocol, *peer, *number))
            .map(|(&(peer, number, protocol), entry)| OperationAt {
                protocol: protocol.to_owned(),
                peer: Peer(peer),
                number,
                first: entry.first,
                last: entry.last,
                steps: entry.steps,
            })
            .collect()
    }

    /// Estimates the memory use in bytes, including the keys and unused slots of the tree.
    pub(crate) fn memory(&self) -> u64 {
        (3 * size_of::<Entry>() * self.0.len()) as u64
    }
}

/// The operations of a file, by protocol, peer and number.
#[derive(Debug, Default)]
pub(crate) struct Operations {
    /// Each peer's operations, in the order they began. A step usually belongs to a recent one, so
    /// they are searched from the end.
    by_peer: Vec<Vec<Entry>>,
    /// The protocol names, indexed by the `protocol` of an entry.
    protocols: Vec<&'static str>,
    protocol_indices: DictionaryIndices,
}

/// An operation at one peer. The fields are as in `OperationAt`, but `protocol` is an index.
#[derive(Clone, Copy, Debug)]
struct Entry {
    protocol: u16,
    number: u32,
    first: u64,
    last: u64,
    steps: u32,
}

impl Operations {
    /// Adds the steps in `chunk` to their operations.
    pub(crate) fn note(&mut self, chunk: &Chunk) {
        for &Packed {
            seq,
            peer,
            shape,
            operation: number,
            ..
        } in chunk.rows.iter().filter(|row| row.kind == STEP)
        {
            let protocol = chunk.shapes[shape as usize].protocol;
            // This reserved operation only records the peer's state.
            if (number, protocol) == (STATE.number, Some(STATE.protocol)) {
                continue;
            }
            let protocol = self
                .protocol_indices
                .of(shape, &mut self.protocols, || protocol);
            let peer = peer as usize;
            if peer >= self.by_peer.len() {
                self.by_peer.resize_with(peer + 1, Vec::new);
            }
            let begun = &mut self.by_peer[peer];
            let predicate =
                |entry: &&mut Entry| (entry.number, entry.protocol) == (number, protocol);
            // Operation 0 is maintenance, which begins first and never ends.
            match if number == 0 {
                begun.iter_mut().find(predicate)
            } else {
                begun.iter_mut().rev().find(predicate)
            } {
                Some(entry) => (entry.last, entry.steps) = (seq, entry.steps + 1),
                None => begun.push(Entry {
                    protocol,
                    number,
                    first: seq,
                    last: seq,
                    steps: 1,
                }),
            }
        }
    }

    /// Iterates over the operations, each with its protocol and peer.
    fn entries(&self) -> impl Iterator<Item = (&'static str, u32, &Entry)> {
        let name = |entry: &Entry| self.protocols.get(usize::from(entry.protocol)).copied();
        (0..).zip(&self.by_peer).flat_map(move |(peer, begun)| {
            let named = move |entry| (name(entry).unwrap_or_default(), peer, entry);
            begun.iter().map(named)
        })
    }

    /// Writes the index to `path`. `seal` is the checksum that validates the matching replay index.
    pub(crate) fn write(
        &self,
        path: &Path,
        header: &RunHeader,
        seal: Option<u32>,
    ) -> io::Result<()> {
        let mut all: Vec<_> = self.entries().collect();
        all.sort_unstable_by_key(|(protocol, peer, entry)| (*protocol, *peer, entry.number));
        let records = |of: fn(&Entry) -> u64| {
            UInt64Array::from_iter_values(all.iter().map(|(_, _, entry)| of(entry)))
        };
        let numbers = |of: fn(&Entry) -> u32| {
            UInt32Array::from_iter_values(all.iter().map(|(_, _, entry)| of(entry)))
        };
        let schema = schema::operations();
        let columns = RecordBatch::try_new(
            Arc::clone(&schema),
            vec![
                Arc::new(StringArray::from_iter_values(
                    all.iter().map(|(protocol, _, _)| protocol),
                )),
                Arc::new(UInt32Array::from_iter_values(
                    all.iter().map(|(_, peer, _)| *peer),
                )),
                Arc::new(numbers(|entry| entry.number)),
                Arc::new(records(|entry| entry.first)),
                Arc::new(records(|entry| entry.last)),
                Arc::new(numbers(|entry| entry.steps)),
            ],
        );
        let batch = columns.map_err(io::Error::other)?;
        let mut writer = ArrowWriter::try_new(
            File::create(path)?,
            schema,
            Some(schema::properties(header, seal)),
        )
        .map_err(to_io_error)?;
        writer.write(&batch).map_err(to_io_error)?;
        writer.close().map_err(to_io_error)?;
        Ok(())
    }
}
