//! Re-exports that keep released paths and names working. Most of these items have moved to file
//! sharing ([`crate::files`]).

use peerglass_core::Peer;
use peerglass_core::codec::SimulatedPeers;

pub use crate::files::{content, host, suite, suite_sim};

/// The earlier name of [`invariants`](crate::invariants).
pub mod laws {
    pub use crate::invariants::{
        InvariantName as LawName, Invariants as Laws, ParseInvariantsError as ParseLawsError,
        UnknownInvariant as UnknownLaw, *,
    };
}

/// Returns the simulated peer that has this id, if any.
#[deprecated(note = "use `peerglass_core::codec::SimulatedPeers::whose`")]
#[must_use]
pub fn simulated_peer(id: &[u8]) -> Option<Peer> {
    SimulatedPeers::whose(id)
}
