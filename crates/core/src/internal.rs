//! Items that only the crates of this workspace use. They are not part of the stable API.

mod alarm;

pub use self::alarm::Alarm;
