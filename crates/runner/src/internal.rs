//! Items that only the crates of this workspace use. They are not part of the stable API.

pub use crate::error::{Doing, Input};
pub use crate::history::{Ask, history_of, history_replay, recorded_asks};
pub use crate::outcome::store_outcomes;
pub use crate::replay::ViolationRecord;
pub use crate::window::{check_recorded, recorded_times};
