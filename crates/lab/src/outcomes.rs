//! [`Outcomes`]: the result of each download and lookup of a run.
//!
//! The summary aggregates the same facts. They come from the peers' applications and not from
//! records, so they exist at every capture level.

mod receipt;

use std::collections::{BTreeMap, BTreeSet};

use peerglass_core::{Peer, Time};
use serde::Serialize;

pub use receipt::Receipt;

/// The version of the stored form, which `python/peerglass/_records/workload_tables.py` reads.
const VERSION: u32 = 1;

/// The downloads and lookups of a run. Times are in seconds.
#[derive(Debug, Serialize)]
pub struct Outcomes {
    version: u32,
    /// The time that the run has reached.
    seconds: f64,
    /// The group and the protocol of each peer that a row names.
    peers: BTreeMap<u32, (Option<String>, &'static str)>,
    downloads: Vec<DownloadRow>,
    lookups: Vec<LookupRow>,
}

impl Outcomes {
    /// Keeps the operations that were due by `now`.
    pub(crate) fn new(
        now: Time,
        mut downloads: Vec<DownloadRow>,
        mut lookups: Vec<LookupRow>,
        describe: &dyn Fn(Peer) -> (Option<String>, &'static str),
    ) -> Self {
        let seconds = now.as_secs_f64();
        downloads.retain(|it| it.attempt.start <= seconds);
        lookups.retain(|it| it.attempt.start <= seconds);
        let mut peers = BTreeSet::from_iter(lookups.iter().map(|it| it.attempt.peer));
        for download in &downloads {
            peers.insert(download.attempt.peer);
            peers.extend(download.receipt.sources());
        }
        Self {
            version: VERSION,
            seconds,
            peers: BTreeMap::from_iter(peers.into_iter().map(|it| (it, describe(Peer(it))))),
            downloads,
            lookups,
        }
    }
}

/// The state of an operation at the end of a run.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize)]
#[serde(rename_all = "lowercase")]
pub(crate) enum Status {
    Complete,
    /// It ended without a result, or was lost in a crash.
    Failed,
    Running,
    /// It is an unfinished download, and its peer is down.
    Down,
    /// It never started, because its peer was offline.
    Absent,
}

/// The fields that all operations have.
#[derive(Clone, Copy, Debug, Serialize)]
pub(crate) struct Attempt {
    peer: u32,
    start: f64,
    end: Option<f64>,
    /// The time from `start` to `end`.
    pub(crate) seconds: Option<f64>,
    pub(crate) result: Status,
    /// Whether the summary counts the operation.
    pub(crate) measured: bool,
}

impl Attempt {
    /// Describes an operation in a run whose measurement begins at `from`.
    pub(crate) fn new(
        peer: Peer,
        start: Time,
        end: Option<Time>,
        result: Status,
        from: Time,
    ) -> Self {
        Self {
            peer: peer.0,
            start: start.as_secs_f64(),
            end: end.map(|end| end.as_secs_f64()),
            seconds: end.map(|end| end.since(start).as_secs_f64()),
            result,
            measured: start >= from,
        }
    }
}

#[derive(Debug, Serialize)]
pub(crate) struct DownloadRow {
    #[serde(flatten)]
    pub(crate) attempt: Attempt,
    pub(crate) content: String,
    pub(crate) size: u64,
    /// The reason for a failure.
    pub(crate) reason: Option<String>,
    #[serde(flatten)]
    pub(crate) receipt: Receipt,
}

#[derive(Debug, Serialize)]
pub(crate) struct LookupRow {
    #[serde(flatten)]
    pub(crate) attempt: Attempt,
    #[serde(flatten)]
    pub(crate) route: Route,
    /// The number of the workload command that started it. File sharing has none.
    pub(crate) ask: Option<u64>,
}

/// The cost and the correctness of a lookup, as far as its protocol reports them.
#[derive(Clone, Copy, Debug, Default, Serialize)]
pub struct Route {
    pub(crate) hops: Option<u32>,
    pub(crate) requests: Option<u32>,
    pub(crate) correct: Option<bool>,
}

impl Route {
    /// Returns a route of which only the length is known.
    #[must_use]
    pub fn of_hops(hops: u32) -> Self {
        Self {
            hops: Some(hops),
            ..Self::default()
        }
    }
}
