//! Re-exports that keep released paths and names working. Most of these items have moved to file
//! sharing ([`crate::files`]).

use peerglass_core::Peer;
use peerglass_core::codec::SimulatedPeers;

pub use crate::files::{content, host, suite, suite_sim};

/// Returns the simulated peer that has this id, if any.
#[deprecated(note = "use `peerglass_core::codec::SimulatedPeers::whose`")]
#[must_use]
pub fn simulated_peer(id: &[u8]) -> Option<Peer> {
    SimulatedPeers::whose(id)
}

pub(crate) mod laws {
    pub use crate::files::laws::{Blocks, Tables, Values, WatchedRun};
}

pub(crate) mod plan {
    pub use crate::files::plan::{Asked, Fetch, Get, Lookup, Plan, Publish, Put};
}

pub(crate) mod run {
    pub use crate::files::LabSimulation;
}

pub(crate) mod scenario {
    pub use crate::files::scenario::{
        BlockOrder, ContentSpec, Item, KademliaSpec, LookupSpec, Operation, PopularitySpec,
    };
}

pub(crate) mod summary {
    pub use crate::files::summary::{
        ContentSummary, FetchSummary, LookupSummary, Summary, ValueSummary,
    };
}
