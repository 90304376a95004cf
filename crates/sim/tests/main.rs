//! The integration tests of this crate, in one program so that it is linked once.
#![allow(clippy::unwrap_used, reason = "a failed unwrap fails the test")]

mod byzantine;
mod common;
mod determinism;
mod faults;
mod fifo;
mod forks;
mod invariants;
mod links;
mod peers;
mod queued;
mod quic;
mod saved;
mod streams;
mod theory;
