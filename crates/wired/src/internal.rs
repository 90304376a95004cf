//! Items that only the crates of this workspace use. They are not part of the stable API.

pub use crate::runtime::{Batch, Environment, Output, Runtime};
