//! The integration tests of this crate, in one program so that it is linked once.

mod any_protocol;
mod common;
mod connections;
mod dht;
mod exchange;
mod hostile;
mod interop_kad;
mod reach;
mod requests;
mod ways;
