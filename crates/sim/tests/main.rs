//! The integration tests of this crate, in one program so that it is linked once.

mod byzantine;
mod common;
mod determinism;
mod faults;
mod fifo;
mod flows;
mod futures;
mod laws;
mod links;
mod peers;
mod saved;
mod theory;
