//! Items that only the crates of this workspace use. They are not part of the stable API.

use peerglass_lab::Scenario;

use crate::error::RunError;

pub use crate::error::{Doing, Input};
pub use crate::history::{Ask, history_of, history_replay, recorded_asks};
pub use crate::outcome::store_outcomes;
pub use crate::replay::ViolationRecord;
pub use crate::window::{check_recorded, recorded_times};

/// Checks that the scenario's expectations can be measured, so that a mistake is reported before
/// the run.
pub fn check_expected(scenario: &Scenario) -> Result<(), RunError> {
    scenario
        .check_expected()
        .blaming_input(|| "check a run against its [[expect]]".to_owned())
}
