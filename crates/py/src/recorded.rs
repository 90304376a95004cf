//! [`Recorded`]: the views of a stored or computed run.

use std::collections::{BTreeSet, HashMap};
use std::fs::File;
use std::io::{BufWriter, Write};
use std::path::PathBuf;
use std::sync::Arc;

use arrow_array::{
    ArrayRef, BooleanArray, Int64Array, StringArray, UInt32Array, UInt64Array,
    builder::StringBuilder,
};
use peerglass_archive::internal::RunExt;
use peerglass_archive::{Batch, RecordedError, Run};
use peerglass_core::{Peer, Time};
use peerglass_trace::export::{self, Format, Options};
use peerglass_trace::filter::Look;
use peerglass_trace::internal::{CORRECTIONS, ReplayErrorExt};
use peerglass_trace::replay::ReplayError;
use peerglass_trace::topology::Topology;
use peerglass_trace::{Filter, MessageTotal, json};
use pyo3::prelude::*;

use crate::error::raise;
use crate::interrupt;
use crate::on_demand::OnDemand;
use crate::replay::{Replay, selection};
use crate::row_limit::RowLimit;
use crate::table::{Table, columns};

/// The records of a run. Views with a parameter `most` refuse a result of more rows.
#[pyclass(frozen, module = "peerglass._native")]
pub(crate) struct Recorded {
    run: Run,
    /// The simulation that computes the records, unless they are stored.
    source: Option<Py<OnDemand>>,
}

#[pymethods]
impl Recorded {
    /// Opens the run in `folder`.
    #[new]
    fn open(folder: PathBuf) -> PyResult<Self> {
        let run = Run::open(&folder)
            .map_err(|why| raise(&format!("open the run {}", folder.display()), &why))?;
        Ok(Self { run, source: None })
    }

    fn __len__(&self, py: Python<'_>) -> PyResult<usize> {
        let count = py.detach(|| self.run.count_all());
        Ok(count.map_err(|why| self.read_error(&why))? as usize)
    }

    /// Returns whether `len` is known without computation.
    fn is_counted(&self) -> bool {
        self.run.known_len().is_some()
    }

    /// Estimates the memory, in bytes, that the computed records take.
    fn memory(&self) -> u64 {
        self.run.memory()
    }

    /// Returns the run's header as JSON.
    fn header(&self) -> String {
        self.run.manifest().header.to_json()
    }

    /// Returns the filter that selected the records, unless the run has all of them.
    fn partial(&self) -> Option<String> {
        peerglass_archive::Recorded::Run(self.run.clone()).partial()
    }

    /// Returns the records that match `filter`, or all.
    #[pyo3(signature = (filter = None, most = None))]
    fn records(&self, py: Python<'_>, filter: Option<&str>, most: Option<u64>) -> PyResult<Table> {
        let filter = parse(filter)?;
        let batches = py.detach(|| {
            let mut limit = self.row_limit(filter.as_ref(), most);
            self.run
                .record_batches(filter.as_ref())
                .map(|batch| batch.and_then(|batch| limit.add(batch.num_rows()).map(|()| batch)))
                .collect::<Result<Vec<_>, _>>()
        });
        Ok(Table::new(
            self.run.schema(),
            batches.map_err(|why| self.read_error(&why))?,
        ))
    }

    /// Counts the records that match `filter`.
    fn count(&self, py: Python<'_>, filter: &str) -> PyResult<u64> {
        let filter = parse(Some(filter))?;
        py.detach(|| {
            filter
                .as_ref()
                .map_or_else(|| self.run.count_all(), |filter| self.run.count(filter))
        })
        .map_err(|why| self.read_error(&why))
    }

    /// Returns every name that a filter can use as a `type`.
    fn types(&self, py: Python<'_>) -> PyResult<BTreeSet<String>> {
        py.detach(|| {
            let mut types = BTreeSet::new();
            for batch in self.run.scan_columns(None) {
                for row in batch.map_err(|why| self.read_error(&why))?.rows() {
                    let new = row.name().filter(|name| !types.contains(*name));
                    types.extend(new.map(str::to_owned));
                }
            }
            Ok(types)
        })
    }

    /// Returns every message with its delivery outcome.
    #[pyo3(signature = (most = None))]
    fn messages(&self, py: Python<'_>, most: Option<u64>) -> PyResult<Table> {
        py.detach(|| {
            let sent = parse(Some("kind == sent"))?;
            let mut limit = RowLimit::new(&self.run, sent.as_ref(), self.counted().sent, most);
            let mut messages = Messages::default();
            let filter = parse(Some("kind in {sent, received, dropped}"))?;
            for batch in self.run.scan_columns(filter.as_ref()) {
                let batch = batch.map_err(|why| self.read_error(&why))?;
                limit
                    .add(batch.len())
                    .map_err(|why| self.read_error(&why))?;
                messages.add(&batch);
            }
            messages.table()
        })
    }

    /// Returns each peer's join time, whether it is up at the end, how often it went down, and its
    /// traffic.
    fn peers(&self, py: Python<'_>) -> PyResult<Table> {
        py.detach(|| {
            let mut peers = Peers::default();
            // Corrections are records that adjust for sent bytes that had not yet left the peer.
            let filter = format!("kind in {{up, down, sent, received}} || {CORRECTIONS}");
            let counted = self.archive().each(parse(Some(&filter))?.as_ref(), |row| {
                peers.add(row);
                Ok::<_, RecordedError>(())
            });
            counted.map_err(|why| self.read_error(&why))?;
            peers.table()
        })
    }

    /// Returns every operation whose steps were recorded, with its first and last record.
    fn operations(&self, py: Python<'_>) -> PyResult<Table> {
        let found = py
            .detach(|| self.archive().operations(None, None, None))
            .map_err(|why| self.read_error(&why))?;
        let numbers = |of: fn(&peerglass_archive::OperationAt) -> u32| -> ArrayRef {
            Arc::new(UInt32Array::from_iter_values(found.iter().map(of)))
        };
        let places = |of: fn(&peerglass_archive::OperationAt) -> u64| -> ArrayRef {
            Arc::new(UInt64Array::from_iter_values(found.iter().map(of)))
        };
        let protocols = found.iter().map(|at| at.protocol.as_str());
        columns(vec![
            ("peer", numbers(|at| at.peer.0)),
            (
                "protocol",
                Arc::new(StringArray::from_iter_values(protocols)),
            ),
            ("operation", numbers(|at| at.number)),
            ("first_seq", places(|at| at.first)),
            ("last_seq", places(|at| at.last)),
            ("steps", numbers(|at| at.steps)),
        ])
    }

    /// Returns the steps of one operation, such as `p7:kad#1`, as text.
    fn walk(&self, py: Python<'_>, peer: u32, operation: &str) -> PyResult<String> {
        let (protocol, number) = operation
            .split_once('#')
            .and_then(|(protocol, number)| Some((protocol, number.parse::<u32>().ok()?)))
            .ok_or_else(|| {
                crate::error::PeerglassError::new_err(format!(
                    "invalid operation name `{operation}`: write kad#7"
                ))
            })?;
        py.detach(|| {
            let archive = self.archive();
            let found = archive
                .operations(Some(protocol), Some(Peer(peer)), Some(number))
                .map_err(|why| self.read_error(&why))?;
            let walks = found
                .iter()
                .map(|at| archive.walk(at).map(|walk| walk.to_string()));
            let walks: Result<Vec<_>, _> = walks.collect();
            Ok(walks.map_err(|why| self.read_error(&why))?.join("\n"))
        })
    }

    /// Returns the records of an operation's first and last step, in any incarnation of its peer.
    fn span(&self, py: Python<'_>, peer: u32, operation: &str) -> PyResult<Option<(u64, u64)>> {
        let found = py.detach(|| self.run.operations(None, Some(Peer(peer)), None));
        let mut found = found.map_err(|why| self.read_error(&why))?.into_iter();
        Ok(found
            .find(|at| at.name() == operation)
            .map(|at| (at.first, at.last)))
    }

    /// Returns the peers and their contacts at a time, or at the end, as a node-link graph.
    #[pyo3(signature = (at_ns = None))]
    fn topology<'py>(&self, py: Python<'py>, at_ns: Option<u64>) -> PyResult<Bound<'py, PyAny>> {
        let archive = self.archive();
        let at = at_ns.map(Time::from_nanos);
        if let Some(at) = at {
            peerglass_runner::internal::check_recorded(&archive, at)
                .map_err(|error| raise(&error.doing, &*error.why))?;
        }
        let topology = py.detach(|| archive.topology(at, Topology::with_traffic(), None));
        let topology = topology.map_err(|why| self.read_error(&why))?;
        crate::topology::graph(py, &topology, archive.header())
    }

    /// Exports the records in another program's format, as bytes.
    #[pyo3(signature = (format, filter = None, limit = None, steps = false, most = None))]
    fn export(
        &self,
        py: Python<'_>,
        format: &str,
        filter: Option<&str>,
        limit: Option<u64>,
        steps: bool,
        most: Option<u64>,
    ) -> PyResult<Vec<u8>> {
        let options = Options { limit, steps };
        let mut out = Vec::new();
        let most = most.filter(|most| limit.is_none_or(|limit| limit > *most));
        py.detach(|| self.write(format, filter, &options, most, &mut out))?;
        Ok(out)
    }

    /// Streams an export into a file.
    fn export_to(
        &self,
        py: Python<'_>,
        file: PathBuf,
        format: &str,
        filter: Option<&str>,
    ) -> PyResult<()> {
        let mut out = BufWriter::new(File::create(file)?);
        py.detach(|| self.write(format, filter, &Options::default(), None, &mut out))
    }

    /// Returns the replay of the run, or of a part of it. `start` and `end` are in seconds.
    #[pyo3(signature = (start = None, end = None, filter = None, operation = None))]
    fn replay(
        &self,
        py: Python<'_>,
        start: Option<f64>,
        end: Option<f64>,
        filter: Option<&str>,
        operation: Option<String>,
    ) -> PyResult<Replay> {
        let has_all_messages = filter.is_none() && operation.is_none();
        let selection = selection(start, end, filter, operation)?;
        // Otherwise the whole window would be simulated only to be refused.
        if let Some(source) = self.source.as_ref().filter(|_| has_all_messages) {
            let start = start.unwrap_or(0.0);
            let end = end.unwrap_or(f64::INFINITY);
            if let Some(why) = ReplayError::of_messages(source.get().run.sent_between(start, end)) {
                return Err(raise("build the replay", &why));
            }
        }
        let replay = py.detach(|| peerglass_runner::replay_of(&self.archive(), selection));
        let mut replay = replay.map_err(|why| interrupt::or(raise("build the replay", &*why)))?;
        if let Some(source) = &self.source {
            source.get().set_groups(&mut replay);
        }
        Ok(Replay(replay))
    }

    /// Returns the causal chain of a record, from the first cause to the record itself, as JSON.
    fn why(&self, py: Python<'_>, seq: u64) -> PyResult<Vec<Vec<u8>>> {
        let chain = py.detach(|| self.archive().why(seq));
        let chain = chain.map_err(|why| self.read_error(&why))?;
        let lines = chain.rows.iter().map(|row| {
            let mut line = Vec::new();
            json::put_row(&mut line, row);
            line
        });
        Ok(lines.collect())
    }
}

impl Recorded {
    pub(crate) fn computed(run: Run, source: Py<OnDemand>) -> Self {
        let source = Some(source);
        Self { run, source }
    }

    fn write(
        &self,
        format: &str,
        filter: Option<&str>,
        options: &Options,
        most: Option<u64>,
        out: &mut dyn Write,
    ) -> PyResult<()> {
        let filter = parse(filter)?;
        let format: Format = format
            .parse()
            .map_err(|why| raise("export the records", &why))?;
        let mut row_limit = self.row_limit(filter.as_ref(), most);
        // A format that `looks_around` also needs the records that the filter rejects.
        let rows = self
            .run
            .rows(filter.as_ref().filter(|_| !format.looks_around()))
            .map(|row| row.and_then(|row| row_limit.add(1).map(|()| row)));
        let header = &self.run.manifest().header;
        export::write(format, options, header, filter.as_ref(), rows, out)
            .map(drop)
            .map_err(|why| interrupt::or(raise(&format!("export the records as {format}"), &why)))
    }

    /// Returns the message counts that are known without reading any record.
    fn counted(&self) -> MessageTotal {
        let source = self.source.as_ref();
        source.map(|it| it.get().run.messages()).unwrap_or_default()
    }

    fn row_limit<'a>(&'a self, filter: Option<&'a Filter>, most: Option<u64>) -> RowLimit<'a> {
        let messages = self.counted();
        let min_rows = match filter {
            Some(_) => 0,
            None => self.run.len().max(messages.sent + messages.delivered),
        };
        RowLimit::new(&self.run, filter, min_rows, most)
    }

    /// Returns the run as the type that the command line reads.
    fn archive(&self) -> peerglass_archive::Recorded {
        peerglass_archive::Recorded::Run(self.run.clone())
    }

    fn read_error(&self, why: &dyn std::error::Error) -> PyErr {
        let doing = match self.source {
            Some(_) => "compute the records".to_owned(),
            None => format!("read the records in {}", self.run.dir().display()),
        };
        interrupt::or(raise(&doing, why))
    }
}

pub(crate) fn parse(filter: Option<&str>) -> PyResult<Option<Filter>> {
    filter
        .map(|text| {
            text.parse()
                .map_err(|why| raise(&format!("use the filter `{text}`"), &why))
        })
        .transpose()
}

/// The columns of the message table. An outcome is arrival, a reason for loss, or none yet.
#[derive(Default)]
struct Messages {
    seq: Vec<u64>,
    /// In nanoseconds, as is `arrived`.
    sent: Vec<i64>,
    from: Vec<u32>,
    to: Vec<u32>,
    protocol: StringBuilder,
    name: StringBuilder,
    bytes: Vec<i64>,
    arrived: Vec<Option<i64>>,
    /// The delivery outcome.
    outcome: Vec<Option<String>>,
    /// The row of each message, by the number of its `sent` record.
    open: HashMap<u64, usize>,
}

impl Messages {
    fn add(&mut self, batch: &Batch) {
        for row in batch.rows() {
            let cause = row.cause().and_then(|cause| self.open.get(&cause).copied());
            match (row.kind(), cause) {
                ("sent", _) => {
                    self.open.insert(row.seq(), self.seq.len());
                    self.seq.push(row.seq());
                    self.sent.push(nanos(row.time()));
                    self.from.push(row.peer().0);
                    self.to.push(row.other().map_or(u32::MAX, |peer| peer.0));
                    self.protocol.append_option(row.protocol());
                    self.name.append_option(row.name());
                    self.bytes.push(row.bytes().unwrap_or_default() as i64);
                    self.arrived.push(None);
                    self.outcome.push(None);
                }
                ("received", Some(at)) => {
                    // A message may arrive twice: the first time counts.
                    self.arrived[at].get_or_insert(nanos(row.time()));
                    self.outcome[at] = Some("arrived".to_owned());
                }
                ("dropped", Some(at)) if self.outcome[at].is_none() => {
                    self.outcome[at] = Some(row.why().unwrap_or("lost").to_owned());
                }
                _ => {}
            }
        }
    }

    fn table(mut self) -> PyResult<Table> {
        columns(vec![
            ("seq", Arc::new(UInt64Array::from(self.seq))),
            ("t_ns", Arc::new(Int64Array::from(self.sent))),
            ("from", Arc::new(UInt32Array::from(self.from))),
            ("to", Arc::new(UInt32Array::from(self.to))),
            ("protocol", Arc::new(self.protocol.finish())),
            ("name", Arc::new(self.name.finish())),
            ("bytes", Arc::new(Int64Array::from(self.bytes))),
            ("arrived_ns", Arc::new(Int64Array::from(self.arrived))),
            ("fate", Arc::new(StringArray::from(self.outcome))),
        ])
    }
}

/// The rows of the peer table.
#[derive(Default)]
struct Peers(Vec<PeerRow>);

#[derive(Clone, Default)]
struct PeerRow {
    /// The time at which the peer first came up, in nanoseconds.
    joined: Option<i64>,
    up: bool,
    downs: u32,
    sent: u64,
    received: u64,
    bytes_sent: u64,
}

impl Peers {
    fn add(&mut self, row: &dyn Look) {
        let at = row.peer().index();
        if at >= self.0.len() {
            self.0.resize(at + 1, PeerRow::default());
        }
        let peer = &mut self.0[at];
        match row.kind() {
            "up" => {
                peer.joined.get_or_insert(nanos(row.time()));
                peer.up = true;
            }
            "down" => {
                peer.up = false;
                peer.downs += 1;
            }
            "sent" => peer.sent += 1,
            "received" => peer.received += 1,
            _ => {}
        }
        peer.bytes_sent = peer.bytes_sent.saturating_add_signed(row.bytes_left());
    }

    fn table(self) -> PyResult<Table> {
        let numbers = |of: fn(&PeerRow) -> u64| -> ArrayRef {
            Arc::new(UInt64Array::from_iter_values(self.0.iter().map(of)))
        };
        let joined = self.0.iter().map(|peer| peer.joined);
        let up = self.0.iter().map(|peer| Some(peer.up));
        columns(vec![
            (
                "peer",
                Arc::new(UInt32Array::from_iter_values(0..self.0.len() as u32)),
            ),
            ("joined_ns", Arc::new(joined.collect::<Int64Array>())),
            ("up", Arc::new(up.collect::<BooleanArray>())),
            ("downs", numbers(|peer| u64::from(peer.downs))),
            ("sent", numbers(|peer| peer.sent)),
            ("received", numbers(|peer| peer.received)),
            ("bytes_sent", numbers(|peer| peer.bytes_sent)),
        ])
    }
}

fn nanos(time: Time) -> i64 {
    i64::try_from(time.as_nanos()).unwrap_or(i64::MAX)
}
