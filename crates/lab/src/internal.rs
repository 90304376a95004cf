//! Items that the command line and the Python package need beyond the public API.
//!
//! **Unstable.** Anything here can change in any release.

/// The workloads and measures of discovery protocols, for the adapter that runs Python classes.
pub mod discovery {
    pub use crate::subjects::discovery::{
        ANNOUNCE, COPY, FIND, Located, item, measures, routes, unannounced,
    };
}
/// The expansion of short forms, for scenarios that are built from Python arguments.
pub mod short_forms {
    pub use crate::scenario::short_forms::{expand_fault, expand_short_forms};
}
pub mod stepping;

use std::sync::Arc;

use peerglass_core::{Peer, Protocol, expose};

use crate::checkpoints::Checkpoints;
use crate::interface::{GENERAL, Invariants};
use crate::scenario::{Scenario, ScenarioError};

pub use crate::hunt::external::hunt_externally;
pub use crate::network::{set_link_latencies, stream_threshold};
pub use crate::outcomes::{Outcomes, Receipt, Route};
pub use crate::scenario::seeded_ties::{is_earlier_case, is_saved_case};
pub use crate::search::counterexample::has_diverged;
pub use crate::search::external::{DescribedPeer, ExternalInvariants};
pub use peerglass_sim::internal::ViolationExt;

/// Makes a model check of `scenario`, and a run of its `[[order]]`, evaluate `invariants` too.
pub fn set_external_invariants(scenario: &mut Scenario, invariants: Arc<dyn ExternalInvariants>) {
    if let Some(protocol) = &mut scenario.protocol {
        protocol.external_invariants = Some(invariants);
    }
}

/// Returns the names of the invariants in `invariants` that apply to `scenario`: in a hunt if
/// `is_hunt`, and otherwise in a model check.
#[must_use]
pub fn invariant_names(
    scenario: &Scenario,
    invariants: &Invariants,
    is_hunt: bool,
) -> Vec<&'static str> {
    let general = GENERAL.iter().filter(|name| is_hunt || **name == "panic");
    let own = match is_hunt {
        true => scenario.registry_entry().laws(),
        false => scenario.registry_entry().state_invariants(),
    };
    let all = own.iter().chain(general).copied();
    all.filter(|name| invariants.wants(name)).collect()
}

/// Returns the text that `scenario` was parsed from. Its file may be a pipe, readable only once.
#[must_use]
pub fn source_text(scenario: &Scenario) -> &str {
    &scenario.origin.text
}

expose! {
    pub trait CheckpointsExt<P, H> for Checkpoints<P, H>
    where [P: Protocol<Command: Clone> + Clone, H: Clone]
    {
        #[must_use]
        fn with_bytes_per_event(self, bytes_per_event: u64) -> Checkpoints<P, H>;
    }
}

expose! {
    pub trait ScenarioExt for Scenario {
        #[must_use]
        fn members(&self, group: &str, seed: u64) -> Option<Vec<Peer>>;
        fn group_of_peers(&self, seed: u64) -> impl Fn(Peer) -> Option<String>;
        #[must_use]
        fn unused_keys(&self) -> Vec<ScenarioError>;
    }
}
