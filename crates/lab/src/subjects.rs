//! Scenario adapters for the built-in protocols other than file sharing. Each has its own file,
//! except that the discovery protocols share one.

pub(crate) mod discovery;
pub(crate) mod kademlia;
pub(crate) mod mail;
pub(crate) mod raft;
pub(crate) mod swim;
