//! Names from earlier releases.

pub use crate::invariants as laws;
