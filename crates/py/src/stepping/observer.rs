//! [`Observer`]: a recorder that keeps the state that Python can query in a simulation in progress.
//!
//! The state of a built-in protocol is read from its state records, so it needs no code for each
//! protocol, and is what a replay shows.

use std::cell::RefCell;
use std::collections::BTreeMap;
use std::hash::{DefaultHasher, Hash, Hasher};
use std::io;
use std::rc::Rc;

use peerglass_core::describe::Step;
use peerglass_core::{Fields, Peer, Time};
use peerglass_lab::Runner;
use peerglass_record::internal::corrected;
use peerglass_trace::filter::Look;
use peerglass_trace::topology::Topology;
use peerglass_trace::{Capture, Record, Recorder, Walk, What, json};
use pyo3::prelude::*;

use super::packet::fields_to_python;
use crate::error::PeerglassError;

/// The maximum number of records that are kept in memory for a replay: about 400 MB.
const MAX_KEPT: usize = 1_000_000;

/// A recorder in front of the run's own.
pub(super) struct Observer {
    inner: Box<dyn Recorder>,
    wants: Capture,
    observed: Rc<RefCell<Observed>>,
}

impl Observer {
    pub(super) fn new(
        inner: Box<dyn Recorder>,
        needs: Capture,
        observed: Rc<RefCell<Observed>>,
    ) -> Self {
        Self {
            wants: inner.wants().with(needs),
            inner,
            observed,
        }
    }
}

impl Recorder for Observer {
    fn wants(&self) -> Capture {
        self.wants
    }

    fn record(&mut self, record: &Record) {
        self.observed.borrow_mut().observe(record);
        let inner_capture = self.inner.wants();
        if inner_capture == self.wants {
            self.inner.record(record);
        } else if let Some(record) = inner_capture.of(record) {
            self.inner.record(&record);
        }
    }

    fn error(&self) -> Option<&io::Error> {
        self.inner.error()
    }

    fn finish(&mut self) -> io::Result<()> {
        self.inner.finish()
    }
}

/// The state derived from the records so far.
#[derive(Default)]
pub(super) struct Observed {
    pub(super) now: Time,
    pub(super) peers: Vec<ObservedPeer>,
    pub(super) events: Vec<(Peer, Named)>,
    pub(super) topology: Topology,
    pub(super) records: u64,
    /// The number of records that changed what invariants see: fields, events, or peer liveness.
    pub(super) changes: u64,
    hasher: DefaultHasher,
    pub(super) keeps_records: bool,
    /// All records, or the latest ones once there were too many.
    kept: Vec<Record>,
    /// The index in `kept` of the first record of the latest engine call that made any.
    latest: usize,
    /// The number of records in `kept` from before the current call.
    previous_len: usize,
}

#[derive(Default)]
pub(super) struct ObservedPeer {
    pub(super) has_started: bool,
    pub(super) is_up: bool,
    pub(super) crashes: u32,
    /// The latest state record of each field and part.
    pub(super) shown: BTreeMap<(String, String), Named>,
}

/// A state record or an event.
pub(super) struct Named {
    name: &'static str,
    time: Time,
    fields: Fields,
}

impl Named {
    fn of(record: &Record, name: &'static str, fields: &Fields) -> Self {
        Self {
            name,
            time: record.time,
            fields: fields.clone(),
        }
    }

    pub(super) fn to_python<'py>(&self, py: Python<'py>) -> PyResult<super::Entry<'py>> {
        let fields = fields_to_python(py, &self.fields)?;
        Ok((self.name, self.time.as_secs_f64(), fields))
    }
}

impl Observed {
    pub(super) fn new(keeps_records: bool) -> Self {
        Self {
            keeps_records,
            topology: Topology::with_traffic(),
            ..Self::default()
        }
    }

    /// Notes what the records omit, after a call into the engine: idle time, and peers yet to join.
    pub(super) fn sync_with(&mut self, runner: &dyn Runner) {
        self.now = runner.now();
        let peers = runner.stats().peers;
        self.peers.resize_with(peers, ObservedPeer::default);
        if self.previous_len < self.kept.len() {
            self.latest = self.previous_len;
        }
        if self.records > MAX_KEPT as u64 {
            self.kept.drain(..std::mem::take(&mut self.latest));
        }
        self.previous_len = self.kept.len();
    }

    /// Returns a hash of the records that were observed while `keeps_records` was set.
    pub(super) fn fingerprint(&self) -> u64 {
        self.hasher.finish()
    }

    /// Returns the fingerprint after `count` records, if they are still kept.
    pub(super) fn fingerprint_at(&self, count: usize) -> Option<u64> {
        let mut hasher = DefaultHasher::default();
        let records = self.history().ok()?.iter().take(count);
        records.for_each(|record| hash(record, &mut hasher));
        Some(hasher.finish())
    }

    /// Returns the records of the latest call into the engine that made any, each as JSON.
    pub(super) fn latest(&self) -> Vec<String> {
        self.kept[self.latest..].iter().map(line).collect()
    }

    /// Returns the steps of an operation that begins at or after the record `first`, each as JSON,
    /// and their description as text. The steps end when its peer goes down, because it may use the
    /// name again.
    pub(super) fn walk(
        &self,
        peer: Peer,
        operation: &str,
        first: usize,
    ) -> PyResult<(Vec<String>, String)> {
        let mut walk = Walk::new(peer, operation);
        let mut steps = Vec::new();
        let is_end = |it: &Record| it.peer == peer && matches!(it.what, What::Down { .. });
        let records = self.history()?.iter().skip(first);
        for record in records.take_while(|it| !is_end(it)) {
            let view = record.view();
            walk.add(&view.as_row());
            if record.peer == peer && Look::operation(&view).as_deref() == Some(operation) {
                steps.push(line(record));
            }
        }
        Ok((steps, walk.to_string()))
    }

    pub(super) fn history(&self) -> PyResult<&[Record]> {
        if self.records > MAX_KEPT as u64 {
            return Err(PeerglassError::new_err(format!(
                "cannot replay a simulation in progress that has more than {MAX_KEPT} records: \
                 call finish(), and give Run.replay a window or a filter"
            )));
        }
        Ok(&self.kept)
    }

    fn observe(&mut self, record: &Record) {
        (self.now, self.records) = (record.time, self.records + 1);
        if self.keeps_records {
            hash(record, &mut self.hasher);
            self.topology.add(&record.view());
            self.kept.push(record.clone());
        }
        match &record.what {
            What::Up => {
                let peer = self.peer(record.peer);
                (peer.has_started, peer.is_up) = (true, true);
            }
            What::Down { .. } => {
                let peer = self.peer(record.peer);
                (peer.is_up, peer.crashes) = (false, peer.crashes + 1);
            }
            What::Event(event) => {
                let event = Named::of(record, event.name, &event.fields);
                self.events.push((record.peer, event));
            }
            // A record that corrects an earlier one does not change the peer's shown state.
            What::Step { .. } if corrected(&record.what).is_some() => return,
            What::Step { step, .. } if record.is_state() => self.show(record, step),
            _ => return,
        }
        self.changes += 1;
    }

    fn show(&mut self, record: &Record, step: &Step) {
        let text = |name| step.fields.get(name).map(|value| value.to_string());
        let [field, part] = ["field", "part"].map(|name| text(name).unwrap_or_default());
        let shown = &mut self.peer(record.peer).shown;
        match step.name {
            peerglass_core::show::DRAWING => None,
            "gone" => shown.remove(&(field, part)),
            kind => shown.insert((field, part), Named::of(record, kind, &step.fields)),
        };
    }

    fn peer(&mut self, peer: Peer) -> &mut ObservedPeer {
        let len = self.peers.len().max(peer.index() + 1);
        self.peers.resize_with(len, ObservedPeer::default);
        &mut self.peers[peer.index()]
    }
}

fn line(record: &Record) -> String {
    let mut line = Vec::new();
    json::put_record(&mut line, record);
    String::from_utf8_lossy(&line).into_owned()
}

fn hash(record: &Record, hasher: &mut DefaultHasher) {
    let view = record.view();
    (view.time, view.peer, view.cause, view.other, view.bytes).hash(hasher);
    (view.kind, view.name, view.why).hash(hasher);
    view.fields.map(Fields::values).hash(hasher);
}
