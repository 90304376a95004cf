//! [`Recorded`]: read access to the records of a run, in any stored format.
//!
//! ```
//! # fn main() -> Result<(), Box<dyn std::error::Error>> {
//! # let dir = tempfile::tempdir()?;
//! # let path = dir.path().join("run.jsonl");
//! # std::fs::write(&path, peerglass_trace::RunHeader::node("lan", 0).to_json() + "\n")?;
//! use peerglass_archive::Recorded;
//!
//! let recorded = Recorded::open(&path)?;
//! let filter = "type == FIND_NODE && why == loss".parse()?;
//! for row in recorded.rows(Some(&filter))? {
//!     println!("{}", row?);
//! }
//! for operation in recorded.operations(None, None, None)? {
//!     println!("{}", recorded.walk(&operation)?);
//! }
//! # Ok(())
//! # }
//! ```

use std::collections::{BTreeMap, BTreeSet};
use std::fs::File;
use std::io::BufReader;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::sync::atomic::AtomicBool;
use std::sync::atomic::Ordering::Relaxed;

use peerglass_core::Peer;
use peerglass_core::internal::text_input::Decoder;
use peerglass_trace::filter::Look;
use peerglass_trace::follow::{self, Chain, Until};
use peerglass_trace::internal::{CORRECTIONS, WalkExt};
use peerglass_trace::{Filter, Kind, Outline, Reader, Row, RunHeader, Walk, read};
use thiserror::Error;

use crate::manifest::{self, State};
use crate::{OpenError, OperationAt, ReadError, Run};

/// Number of operations looked up per query, because the length of a filter is limited.
const OUTLINE_BATCH: usize = 1000;
/// The number of preceding records read with each record of a causal chain: its cause is often
/// among them.
const LOOKBEHIND: u64 = 500;

/// The stored records of a run, opened for reading.
#[derive(Clone, Debug)]
pub enum Recorded {
    /// A directory that a run was recorded into.
    Run(Run),
    /// A file of JSON Lines.
    Lines(Lines),
}

/// A file of JSON Lines. If the run was killed, the records up to the truncation are still valid.
#[derive(Clone, Debug)]
pub struct Lines {
    path: PathBuf,
    header: RunHeader,
    /// The callback for a truncated file.
    on_cut: Option<TellCut>,
    /// Whether `on_cut` has been called, which happens only once.
    has_reported: Arc<AtomicBool>,
}

/// A callback that receives the path of a truncated file, and the error.
pub type TellCut = fn(&Path, &read::ReadError);

/// An error in opening or reading records.
#[derive(Debug, Error)]
pub enum RecordedError {
    /// The run's directory cannot be opened.
    #[error(transparent)]
    Open(#[from] OpenError),
    /// A run cannot be read.
    #[error(transparent)]
    Run(#[from] ReadError),
    /// A file of JSON Lines cannot be read.
    #[error(transparent)]
    Lines(#[from] read::ReadError),
}

/// An iterator over records.
pub type Rows = Box<dyn Iterator<Item = Result<Row, RecordedError>> + Send>;

impl Recorded {
    /// Opens the run in the directory `path`, or the file of JSON Lines of that name.
    ///
    /// # Errors
    ///
    /// Fails if `path` holds no records, or they are corrupt.
    pub fn open(path: &Path) -> Result<Self, RecordedError> {
        if path.is_file() {
            return Ok(Recorded::Lines(Lines {
                path: path.to_owned(),
                header: lines(path)?.header().clone(),
                on_cut: None,
                has_reported: Arc::default(),
            }));
        }
        Ok(Recorded::Run(Run::open(path)?))
    }

    /// Sets a callback that is called once if a JSON Lines file turns out to be truncated.
    #[must_use]
    pub fn telling(mut self, on_cut: TellCut) -> Self {
        if let Recorded::Lines(lines) = &mut self {
            lines.on_cut = Some(on_cut);
        }
        self
    }

    /// Returns the path of the directory or file.
    #[must_use]
    pub fn path(&self) -> &Path {
        match self {
            Recorded::Run(run) => run.dir(),
            Recorded::Lines(lines) => &lines.path,
        }
    }

    /// Returns the header that describes the run.
    #[must_use]
    pub fn header(&self) -> &RunHeader {
        match self {
            Recorded::Run(run) => &run.manifest().header,
            Recorded::Lines(lines) => &lines.header,
        }
    }

    /// Returns the filter that selected the records, unless the run has all of them.
    #[doc(hidden)]
    #[must_use]
    pub fn partial(&self) -> Option<String> {
        match self {
            Recorded::Run(run) if run.is_computed() => None,
            Recorded::Run(run) if run.manifest().rest.state == State::Finished => {
                manifest::partial(run.dir())
            }
            // An export or a killed run stores the filter only in its first record.
            _ => {
                let first = self.rows(None).ok()?.next()?.ok()?;
                peerglass_trace::internal::partial_selection(&first).map(|it| it.to_string())
            }
        }
    }

    /// Iterates over the records that match `filter`, or over all, in sequence order.
    ///
    /// # Errors
    ///
    /// Fails if the file can no longer be opened.
    pub fn rows(&self, filter: Option<&Filter>) -> Result<Rows, RecordedError> {
        match self {
            Recorded::Run(run) => Ok(Box::new(run.rows(filter).map(|row| Ok(row?)))),
            Recorded::Lines(file) => {
                let own = file.clone();
                let rows = lines(&file.path)?.map_while(move |row| match row {
                    Err(cut @ read::ReadError::Truncated { .. }) => {
                        if let Some(on_cut) =
                            own.on_cut.filter(|_| !own.has_reported.swap(true, Relaxed))
                        {
                            on_cut(&own.path, &cut);
                        }
                        None
                    }
                    row => Some(row.map_err(RecordedError::from)),
                });
                let Some(filter) = filter.cloned() else {
                    return Ok(Box::new(rows));
                };
                Ok(Box::new(rows.filter(move |row: &Result<Row, _>| {
                    row.as_ref().map_or(true, |row| filter.matches(row))
                })))
            }
        }
    }

    /// Calls `visitor` with each record that matches `filter`. Records from a run's directory are
    /// passed without their contents, and are not copied. Stops at the first error.
    ///
    /// # Errors
    ///
    /// Fails if the records cannot be read, or `visitor` fails.
    pub fn each<E: From<RecordedError>>(
        &self,
        filter: Option<&Filter>,
        mut visitor: impl FnMut(&dyn Look) -> Result<(), E>,
    ) -> Result<(), E> {
        match self {
            Recorded::Run(run) => {
                // A correction (of the count of bytes sent) has its amount in its contents. A
                // second scan reads those, from the first correction on.
                let mut corrections = None;
                run.scan_columns(filter).try_for_each(|batch| {
                    let batch = batch.map_err(RecordedError::from)?;
                    batch.rows().try_for_each(|row| {
                        if !row.is_correction() {
                            return visitor(&row);
                        }
                        let rest = || format!("seq >= {} && {CORRECTIONS}", row.seq());
                        let rest = corrections
                            .get_or_insert_with(|| run.rows(internal_filter(&rest()).as_ref()));
                        let whole = rest.find(|it| !matches!(it, Ok(it) if it.seq < row.seq()));
                        whole.map_or(Ok(()), |it| visitor(&it.map_err(RecordedError::from)?))
                    })
                })
            }
            Recorded::Lines(_) => self.rows(filter)?.try_for_each(|row| visitor(&row?)),
        }
    }

    /// Locates the operations that match the given protocol, peer and number; `None` matches any.
    /// The result is sorted by protocol, peer and number.
    ///
    /// # Errors
    ///
    /// When the records cannot be read.
    pub fn operations(
        &self,
        protocol: Option<&str>,
        peer: Option<Peer>,
        number: Option<u32>,
    ) -> Result<Vec<OperationAt>, RecordedError> {
        let found = match self {
            Recorded::Run(run) => run.operations(protocol, peer, number)?,
            Recorded::Lines(_) => {
                let steps = self.rows(internal_filter("kind == step").as_ref())?;
                OperationAt::among(steps, protocol, peer, number)?
            }
        };
        self.split_by_incarnation(found)
    }

    /// Splits operations that share a number across incarnations of a peer: a peer that restarts
    /// without state counts from one again.
    fn split_by_incarnation(
        &self,
        found: Vec<OperationAt>,
    ) -> Result<Vec<OperationAt>, RecordedError> {
        let mut downs: BTreeMap<Peer, Vec<u64>> = BTreeMap::new();
        let ending = found.iter().filter(|at| at.number != 0);
        let filter = format!("kind == down && {}", span(ending));
        self.each(internal_filter(&filter).as_ref(), |row| {
            downs.entry(row.peer()).or_default().push(row.seq());
            Ok::<_, RecordedError>(())
        })?;
        let mut all = Vec::with_capacity(found.len());
        for at in found {
            let peer_downs = downs.get(&at.peer).map_or(&[][..], Vec::as_slice);
            let went_down =
                |from: u64, to: u64| peer_downs.iter().any(|down| (from..to).contains(down));
            // Maintenance is operation 0 in every incarnation.
            if at.number == 0 || !went_down(at.first, at.last) {
                all.push(at);
                continue;
            }
            let filter = format!(
                "kind == step && peer == {} && seq in {}..={}",
                at.peer.0, at.first, at.last
            );
            let name = at.name();
            let mut began = None;
            for row in self.rows(internal_filter(&filter).as_ref())? {
                let row = row?;
                if row.operation.as_ref() != Some(&name) {
                    continue;
                }
                let began = began.get_or_insert_with(|| row.name.clone());
                match all.last_mut() {
                    Some(current)
                        if current.name() == name
                            && current.peer == at.peer
                            && !(row.name == *began && went_down(current.last, row.seq)) =>
                    {
                        current.last = row.seq;
                        current.steps += 1;
                    }
                    _ => all.push(OperationAt {
                        first: row.seq,
                        last: row.seq,
                        steps: 1,
                        ..at.clone()
                    }),
                }
            }
        }
        Ok(all)
    }

    /// Returns the kind, target and outcome of each of `operations`, in the same order.
    ///
    /// # Errors
    ///
    /// When the records cannot be read.
    pub fn outlines(&self, operations: &[OperationAt]) -> Result<Vec<Outline>, RecordedError> {
        let mut all = Vec::with_capacity(operations.len());
        for batch in operations.chunks(OUTLINE_BATCH) {
            let steps = self.among("seq", batch.iter().flat_map(|at| [at.first, at.last]))?;
            let causes = batch.iter().filter_map(|at| steps.get(&at.last)?.cause);
            let first = causes.clone().min().unwrap_or_default();
            let last = self.last_effect(causes.clone().max().unwrap_or_default())?;
            let filter = format!("seq in {first}..={last} && kind in {{event, step}} && cause");
            let outputs = self.among(&filter, causes)?;
            // A first step may give an *aim*: the name of the step that means success.
            let aims = steps.values().filter_map(Outline::aim);
            let reached = format!("{} && kind == step && type", span(batch.iter()));
            let reached = self.among(&reached, aims.map(|aim| format!("{aim:?}")))?;
            all.extend(batch.iter().map(|at| {
                let (Some(first), Some(last)) = (steps.get(&at.first), steps.get(&at.last)) else {
                    return Outline::of(&Row::default(), &Row::default(), None);
                };
                let mut within = reached.range(at.first..=at.last).map(|(_, row)| row);
                let reached = within.find(|row| {
                    (row.peer, &row.operation) == (at.peer, &first.operation)
                        && row.name.as_deref() == Outline::aim(first)
                });
                let last = reached.unwrap_or(last);
                let has_same_cause = |row: &&Row| (row.peer, row.cause) == (at.peer, last.cause);
                // Steps may follow the end: a get emits its result, and then repairs the replicas
                // at other peers.
                let before = outputs.range(..=at.last).rev().map(|(_, row)| row);
                let is_end =
                    |row: &&Row| row.operation == last.operation && Outline::ends_with(row);
                let last = before
                    .take_while(has_same_cause)
                    .find(is_end)
                    .unwrap_or(last);
                let after = outputs.range(last.seq..).map(|(_, row)| row);
                let event = after
                    .filter(has_same_cause)
                    .find(|row| row.which() == Some(Kind::Event));
                Outline::of(first, last, event)
            }));
        }
        Ok(all)
    }

    /// Returns the records whose `column` has one of `values`, keyed by sequence number.
    fn among(
        &self,
        column: &str,
        values: impl Iterator<Item = impl ToString>,
    ) -> Result<BTreeMap<u64, Row>, RecordedError> {
        let values: BTreeSet<String> = values.map(|value| value.to_string()).collect();
        if values.is_empty() {
            return Ok(BTreeMap::new());
        }
        let values: Vec<String> = values.into_iter().collect();
        let filter = internal_filter(&format!("{column} in {{{}}}", values.join(", ")));
        let rows = self.rows(filter.as_ref())?;
        rows.map(|row| row.map(|row| (row.seq, row))).collect()
    }

    /// Returns an operation's steps, with the messages that it caused.
    ///
    /// # Errors
    ///
    /// When the records cannot be read.
    pub fn walk(&self, at: &OperationAt) -> Result<Walk, RecordedError> {
        let mut walk = Walk::new(at.peer, &at.name());
        for row in self.around(at)? {
            walk.add(&row?);
        }
        Ok(walk)
    }

    /// Iterates over records that include an operation's steps and messages, until the delivery
    /// outcome of its last message is known.
    ///
    /// # Errors
    ///
    /// Fails if the file can no longer be opened.
    pub fn around(&self, at: &OperationAt) -> Result<Rows, RecordedError> {
        let recorded = self.clone();
        let at = at.clone();
        let mut walk = Walk::new(at.peer, &at.name());
        let mut until = self.last_effect(at.last)?;
        let mut rows = self.walk_records(&at, at.first, until)?;
        let mut read = 0;
        let mut next = move || {
            while read <= at.last || !walk.is_settled() {
                if let Some(row) = rows.next().transpose()? {
                    walk.add(&row);
                    read = row.seq.saturating_add(1);
                    return Ok(Some(row));
                }
                // A one-way message never gets a response, but at some point it has no more
                // effects.
                let further = recorded.last_effect(walk.last_cause())?;
                if further <= until {
                    break;
                }
                let from = std::mem::replace(&mut until, further) + 1;
                rows = recorded.walk_records(&at, from, until)?;
            }
            Ok(None)
        };
        Ok(Box::new(std::iter::from_fn(move || next().transpose())))
    }

    /// Iterates over the records `from..=until` that a [`Walk`] of the operation may need.
    fn walk_records(&self, at: &OperationAt, from: u64, until: u64) -> Result<Rows, RecordedError> {
        let Peer(peer) = at.peer;
        let last = at.last;
        // In its next incarnation the peer may reuse the number for another operation.
        let filter = format!(
            "seq in {from}..={until} && (kind in {{dropped, event, command}} \
             || ((peer == {peer} || other == {peer}) && kind in {{sent, received}}) \
             || (peer == {peer} && kind == step && seq <= {last}))"
        );
        self.rows(internal_filter(&filter).as_ref())
    }

    /// Returns a sequence number, at least `seq`, after which no record has a cause up to `seq`.
    fn last_effect(&self, seq: u64) -> Result<u64, RecordedError> {
        match self {
            Recorded::Run(run) => Ok(run.last_effect(seq)?),
            Recorded::Lines(_) => Ok(u64::MAX),
        }
    }

    /// Returns the causal chain that ends with the record `seq`.
    ///
    /// # Errors
    ///
    /// When the records cannot be read.
    #[doc(hidden)]
    pub fn why(&self, seq: u64) -> Result<Chain, RecordedError> {
        let mut near = BTreeMap::new();
        follow::why(seq, Until::Origin, |seq| {
            if !near.contains_key(&seq) {
                near.clear();
                let filter = format!("seq in {}..={seq}", seq.saturating_sub(LOOKBEHIND));
                for row in self.rows(internal_filter(&filter).as_ref())? {
                    let row = row?;
                    if row.seq == seq {
                        return Ok(Some(row));
                    }
                    near.entry(row.seq).or_insert(row);
                }
            }
            Ok(near.remove(&seq))
        })
    }
}

/// Returns a filter for the records between the first and the last step of `operations`.
fn span<'a>(operations: impl Iterator<Item = &'a OperationAt> + Clone) -> String {
    let first = operations
        .clone()
        .map(|at| at.first)
        .min()
        .unwrap_or_default();
    let last = operations.map(|at| at.last).max().unwrap_or_default();
    format!("seq >= {first} && seq <= {last}")
}

/// Parses a filter generated by this crate, which must be valid.
pub(crate) fn internal_filter(text: &str) -> Option<Filter> {
    let filter = text.parse();
    debug_assert!(filter.is_ok(), "{text}");
    filter.ok()
}

fn lines(path: &Path) -> Result<Reader<Decoder<BufReader<File>>>, read::ReadError> {
    let file = BufReader::with_capacity(1 << 20, File::open(path)?);
    Reader::new(Decoder::new(file))
}
