//! Consensus algorithms: peers agree on values despite crashes and message loss.
//!
//! | module | contents |
//! |---|---|
//! | [`raft`] | Raft: a log replicated on every server |

pub mod raft;

pub use raft::Raft;
