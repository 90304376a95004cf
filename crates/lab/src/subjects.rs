//! Adapters for the built-in protocols other than file sharing. Each has its own module, and the
//! discovery protocols share one.

pub(crate) mod discovery;
pub(crate) mod kademlia;
pub(crate) mod mail;
pub(crate) mod raft;
pub(crate) mod swim;
