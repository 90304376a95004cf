//! [`Ledger`]: the state of a Python protocol's run that spans all peers and survives crashes.

use std::collections::BTreeSet;
use std::sync::atomic::{AtomicBool, AtomicU32, AtomicU64, Ordering::Relaxed};
use std::sync::{Mutex, MutexGuard, OnceLock, PoisonError};

use peerglass_core::Key;
use pyo3::intern;
use pyo3::prelude::*;
use pyo3::types::PyTuple;

use crate::data::Data;
use crate::peer::Peer;
use crate::receipts::Receipts;

/// The counters of a run, and the `Outcome` through which its results reach Python's `Run`.
#[derive(Default)]
pub(crate) struct Ledger {
    /// A `peerglass._outcome.Outcome`. Nodes have none.
    outcome: Option<Py<PyAny>>,
    peers: AtomicU32,
    /// `cx.peers`, which all handlers share.
    listed: Mutex<Option<Py<PyTuple>>>,
    /// The keys of the simulated peers that have started.
    keys: Mutex<Vec<Option<Key>>>,
    /// The highest number that an ask has.
    asks: AtomicU32,
    /// The asks of a simulation that have reached a handler.
    issued: Mutex<BTreeSet<u32>>,
    /// Whether a simulation's model has permanent crashes.
    has_permanent_crashes: AtomicBool,
    /// The number of events so far, over all peers.
    events: AtomicU64,
    /// The number of handlers that have returned.
    handlers: AtomicU64,
    /// In a repetition, that number at the end of the first run, if Ctrl-C stopped a handler there.
    handler_limit: OnceLock<u64>,
    /// The blocks that each download has received.
    receipts: Mutex<Receipts>,
    /// Whether a message has avoided a packet fault because its size put it on a stream.
    has_fault_exemption: AtomicBool,
    /// Whether the running handler has read the clock through the `cx` of an earlier one.
    pub(crate) has_stale_reading: AtomicBool,
}

impl Ledger {
    /// Creates a ledger for the given number of scheduled asks.
    pub(crate) fn new(asks: usize, outcome: Option<Py<PyAny>>) -> Self {
        Self {
            outcome,
            asks: AtomicU32::new(asks as u32),
            ..Self::default()
        }
    }

    pub(crate) fn set_peers(&self, count: u32) {
        self.peers.store(count, Relaxed);
    }

    /// Returns the length of `cx.peers`.
    pub(crate) fn count(&self) -> usize {
        self.peers.load(Relaxed) as usize
    }

    pub(crate) fn keys(&self) -> MutexGuard<'_, Vec<Option<Key>>> {
        self.keys.lock().unwrap_or_else(PoisonError::into_inner)
    }

    pub(crate) fn receipts(&self) -> MutexGuard<'_, Receipts> {
        self.receipts.lock().unwrap_or_else(PoisonError::into_inner)
    }

    pub(crate) fn note_key(&self, peer: usize, key: Key) {
        let mut keys = self.keys();
        let len = keys.len().max(peer + 1);
        keys.resize(len, None);
        keys[peer] = Some(key);
    }

    pub(crate) fn set_permanent_crashes(&self, are_permanent: bool) {
        self.has_permanent_crashes.store(are_permanent, Relaxed);
    }

    pub(crate) fn has_permanent_crashes(&self) -> bool {
        self.has_permanent_crashes.load(Relaxed)
    }

    /// Returns all peers of the run.
    pub(crate) fn peers<'py>(&self, py: Python<'py>) -> PyResult<Bound<'py, PyTuple>> {
        let count = self.peers.load(Relaxed);
        let lock = || self.listed.lock().unwrap_or_else(PoisonError::into_inner);
        let known = lock().as_ref().map(|listed| listed.bind(py).clone());
        if let Some(known) = known.filter(|known| known.len() == count as usize) {
            return Ok(known);
        }
        let peers = PyTuple::new(py, (0..count).map(Peer))?;
        *lock() = Some(peers.clone().unbind());
        Ok(peers)
    }

    /// Returns the number of an ask that the scenario does not schedule.
    pub(crate) fn next_ask(&self) -> u32 {
        self.asks.fetch_add(1, Relaxed) + 1
    }

    /// Releases the number that [`Ledger::next_ask`] returned last.
    pub(crate) fn withdraw_ask(&self) {
        self.asks.fetch_sub(1, Relaxed);
    }

    /// Notes the number of an ask that a workload makes.
    pub(crate) fn note_ask(&self, number: u32) {
        self.asks.fetch_max(number, Relaxed);
    }

    /// Returns the highest number that an ask has.
    pub(crate) fn last_ask(&self) -> u32 {
        self.asks.load(Relaxed)
    }

    /// Returns whether an ask has this number. Asks are numbered from 1.
    pub(crate) fn is_ask(&self, number: u32) -> bool {
        (1..=self.last_ask()).contains(&number)
    }

    /// Returns the asks of a simulation that have reached a handler.
    pub(crate) fn issued(&self) -> MutexGuard<'_, BTreeSet<u32>> {
        self.issued.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Returns how many of a simulation's asks have not reached a handler.
    pub(crate) fn missed(&self) -> u32 {
        let asks = self.asks.load(Relaxed);
        asks.saturating_sub(self.issued().len() as u32)
    }

    /// Allocates the sequence number of a new event. All peers share one sequence.
    pub(crate) fn next_event(&self) -> u64 {
        self.events.fetch_add(1, Relaxed)
    }

    pub(crate) fn count_handler(&self) {
        self.handlers.fetch_add(1, Relaxed);
    }

    pub(crate) fn handlers(&self) -> u64 {
        self.handlers.load(Relaxed)
    }

    /// Makes the run skip all handlers after the first `count`.
    pub(crate) fn limit_handlers(&self, count: u64) {
        self.handler_limit.get_or_init(|| count);
    }

    pub(crate) fn is_at_handler_limit(&self) -> bool {
        self.handler_limit.get() == Some(&self.handlers())
    }

    /// Notes the object that `peer` runs from now on.
    pub(crate) fn note_object(&self, peer: u32, object: &Bound<'_, PyAny>) -> PyResult<()> {
        let py = object.py();
        self.outcome.iter().try_for_each(|outcome| {
            let objects = outcome.bind(py).getattr(intern!(py, "objects"))?;
            objects.set_item(peer, object)
        })
    }

    /// Returns the object that `peer` runs, if objects are noted.
    pub(crate) fn object<'py>(
        &self,
        py: Python<'py>,
        peer: u32,
    ) -> PyResult<Option<Bound<'py, PyAny>>> {
        let object = |outcome: &Py<PyAny>| {
            let objects = outcome.bind(py).getattr(intern!(py, "objects"))?;
            objects.call_method1(intern!(py, "get"), (peer,))
        };
        self.outcome.as_ref().map(object).transpose()
    }

    /// Notes that an ask begins at `peer`, or that it ends if `peer` is `None`.
    pub(crate) fn note_order(&self, py: Python<'_>, ask: u32, peer: Option<u32>) -> PyResult<()> {
        self.outcome.iter().try_for_each(|outcome| {
            let noted = outcome.call_method1(py, intern!(py, "note"), (ask, peer));
            noted.map(drop)
        })
    }

    /// Returns the `Outcome` from which invariants read the history.
    pub(crate) fn outcome(&self) -> Option<&Py<PyAny>> {
        self.outcome.as_ref()
    }

    /// Notes the result of an ask. The first one counts.
    pub(crate) fn note_result(&self, py: Python<'_>, ask: u32, result: &Data) -> PyResult<()> {
        self.note_order(py, ask, None)?;
        self.outcome.iter().try_for_each(|outcome| {
            let results = outcome.bind(py).getattr(intern!(py, "results"))?;
            let arguments = (ask, result.to_python(py)?);
            results.call_method1("setdefault", arguments).map(drop)
        })
    }

    /// Notes the first message that travels on a stream only because of its size, and the packet
    /// fault that therefore does not apply to it.
    pub(crate) fn note_spared(&self, name: &str, fault: &str) {
        if let (Some(outcome), false) =
            (&self.outcome, self.has_fault_exemption.swap(true, Relaxed))
        {
            // Setting an attribute of an `Outcome` cannot fail.
            let _ = Python::attach(|py| outcome.setattr(py, "spared", (name, fault)));
        }
    }

    /// Notes why the at-rest invariants have no verdict, or `None` if they have one. The text
    /// completes a warning whose subject is those invariants.
    pub(crate) fn note_not_quiescent(&self, py: Python<'_>, why: Option<&str>) -> PyResult<()> {
        self.outcome.iter().try_for_each(|outcome| {
            outcome.setattr(py, "rested", why.is_none())?;
            outcome.setattr(py, "unrest", why)
        })
    }
}
