//! What the Python package needs besides the public API.
//!
//! **Unstable.** Anything here can change in any release.

pub use crate::hunt::invariant_names;
pub use crate::network::{set_link_latencies, stream_threshold};
