//! Items that the command line and the Python package need beyond the public API.
//!
//! **Unstable.** Anything here can change in any release.

use std::sync::Arc;

pub use crate::hunt::external::hunt_externally;
pub use crate::hunt::invariant_names;
pub use crate::network::{set_link_latencies, stream_threshold};
pub use crate::outcomes::{Outcomes, Receipt, Route};
use crate::scenario::Scenario;
pub use crate::search::counterexample::{described_sends, has_diverged};
pub use crate::search::external::{DescribedPeer, ExternalInvariants};

/// Makes a model check of `scenario`, and a run of its `[[order]]`, evaluate `laws` too.
pub fn set_external_laws(scenario: &mut Scenario, invariants: Arc<dyn ExternalInvariants>) {
    if let Some(protocol) = &mut scenario.protocol {
        protocol.external_invariants = Some(invariants);
    }
}

/// Returns the text that `scenario` was parsed from. Its file may be a pipe, readable only once.
#[must_use]
pub fn source_text(scenario: &Scenario) -> &str {
    &scenario.origin.text
}
