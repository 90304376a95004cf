//! Tests of the crate's guarantees on simulated transports, with
//! loss, outages, crashes and strangers.
#![allow(
    clippy::unwrap_used,
    reason = "a test that unwraps nothing fails, as it should"
)]

mod calls;
mod cards;
mod clocks;
mod endurance;
mod friends;
mod guarantees;
mod order;
mod pair;
mod random_commands;
mod requests;
mod strangers;
mod timeouts;
mod transports;
mod window;
mod world;
