//! [`Running`]: one operation, from its first query to its event.
//!
//! Every operation is a lookup, with additional work during or after it:
//!
//! | operation | request | during | after |
//! |---|---|---|---|
//! | find node | FIND_NODE | | emit the closest peers |
//! | join | FIND_NODE for the own key | add contacts | a lookup in each bucket with room |
//! | refresh | FIND_NODE | add contacts | |
//! | find providers | GET_PROVIDERS | emit new providers | |
//! | get value | GET_VALUE | keep the best | send it to peers with no value or a worse one |
//! | provide | FIND_NODE | | ADD_PROVIDER to the k closest |
//! | put value | FIND_NODE | | PUT_VALUE to the k closest, count acknowledgements |
//! | sweep | FIND_NODE | | republish the keys of a region |
//!
//! ```text
//!            begin                launch               search over            all acknowledged
//!   asked ────────▶ (waiting) ──────────▶ searching ─────────────▶ (storing) ────────────────▶ event
//!                                             └── deadline: event with a partial result ──▶
//! ```

use peerglass_core::{Key, Operation, Peer, Time, prefetch_lines};

use crate::event::{Outcome, Report};
use crate::message::{Record, Request};
use crate::paths::Paths;
use crate::republish::Sweep;
use crate::values::Get;
use crate::{Name, Target};

/// The kind of an operation, with the state specific to that kind.
#[derive(Clone, Debug)]
pub(crate) enum Job {
    Find,
    Join {
        contacts: Vec<Peer>,
        /// The first bucket that may still need a refresh. `None` during the lookup of the own key.
        next_bucket: Option<usize>,
    },
    Refresh,
    Providers {
        key: Name,
        wanted: usize,
        found: Vec<Peer>,
    },
    Provide {
        key: Name,
    },
    Put {
        record: Record,
        storing: Option<Storing>,
    },
    Get(Box<Get>),
    /// Republishes the keys of one region of the key space (see `republish`).
    Sweep(Sweep),
}

/// Acknowledgements of PUT_VALUE.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct Storing {
    /// The number of requests that are still outstanding.
    pub(crate) pending: u32,
    /// The number of peers that have stored the value.
    pub(crate) stored: u32,
}

/// An operation that has not started.
#[derive(Clone, Debug)]
pub(crate) struct Queued {
    pub(crate) number: u32,
    pub(crate) job: Job,
    pub(crate) target: Target,
    /// The number of closest peers to find.
    pub(crate) k: usize,
    pub(crate) requested_at: Time,
}

/// A running operation. Every response reads all of it ([`Running::prefetch`]).
#[derive(Clone, Debug)]
#[repr(align(64))]
pub(crate) struct Running {
    pub(crate) number: u32,
    pub(crate) requests: u32,
    pub(crate) answers: u32,
    pub(crate) failures: u32,
    pub(crate) started: Time,
    pub(crate) deadline: Time,
    pub(crate) key: Key,
    pub(crate) target: Target,
    pub(crate) job: Job,
    pub(crate) search: Paths,
}

impl Job {
    /// Returns the job's name in recorded steps.
    pub(crate) const fn name(&self) -> &'static str {
        match self {
            Job::Find => "find node",
            Job::Join { .. } => "join",
            Job::Refresh => "refresh",
            Job::Providers { .. } => "find providers",
            Job::Provide { .. } => "provide",
            Job::Put { .. } => "put value",
            Job::Get(_) => "get value",
            Job::Sweep(_) => "sweep",
        }
    }
}

impl Running {
    /// Prefetches the whole operation.
    pub(crate) fn prefetch(&self) {
        const LINES: usize = size_of::<Running>().div_ceil(64);
        prefetch_lines::<LINES, _>(self);
    }

    /// Returns the request that the lookup sends to each peer.
    pub(crate) fn request(&self) -> Request {
        match &self.job {
            Job::Providers { key, .. } => Request::GetProviders { key: key.clone() },
            Job::Get(get) => Request::GetValue {
                key: get.key.clone(),
            },
            _ => Request::FindNode {
                target: self.target.clone(),
            },
        }
    }

    /// Returns whether the lookup has ended and the operation is waiting for acknowledgements.
    pub(crate) const fn is_storing(&self) -> bool {
        matches!(
            self.job,
            Job::Put {
                storing: Some(_),
                ..
            }
        )
    }

    pub(crate) const fn operation(&self) -> Operation {
        operation(self.number)
    }

    pub(crate) fn report(&self, outcome: Outcome) -> Report {
        Report {
            outcome,
            hops: self.search.hops(),
            requests: self.requests,
            answers: self.answers,
            failures: self.failures,
            started: self.started,
        }
    }

    /// Returns the time of the operation's next timeout.
    pub(crate) fn next_timeout(&self) -> Time {
        if self.is_storing() {
            self.deadline
        } else {
            self.search
                .patience_ends()
                .map_or(self.deadline, |end| end.min(self.deadline))
        }
    }

    /// Calls `visit` with every peer handle in the operation.
    pub(crate) fn peers(&self, visit: &mut dyn FnMut(Peer)) {
        self.search.peers().for_each(&mut *visit);
        self.job.peers(visit);
        if let Target::Peer(peer) = self.target {
            visit(peer);
        }
    }
}

impl Job {
    /// Returns whether the job is a refresh or a sweep, which the application did not request.
    pub(crate) const fn is_internal(&self) -> bool {
        matches!(self, Job::Refresh | Job::Sweep(_))
    }

    pub(crate) fn peers(&self, visit: &mut dyn FnMut(Peer)) {
        match self {
            Job::Join { contacts, .. } => contacts.iter().copied().for_each(visit),
            Job::Providers { found, .. } => found.iter().copied().for_each(visit),
            Job::Sweep(sweep) => sweep.near.iter().copied().for_each(visit),
            _ => {}
        }
    }
}

/// Returns the id of the operation with this number. Number 0 is reserved for routing table
/// maintenance.
pub(crate) const fn operation(number: u32) -> Operation {
    Operation {
        protocol: crate::PROTOCOL,
        number,
    }
}

/// The operation under which maintenance steps are recorded.
pub(crate) const MAINTENANCE: Operation = operation(0);
