//! The messenger in the simulator: its guarantees, the bugs of other programs, and their dialects.

#![allow(
    clippy::unwrap_used,
    reason = "a test that unwraps nothing fails, as it should"
)]

mod blocking;
mod clocks;
mod conversations;
mod delivery;
mod dialects;
mod files;
mod games;
mod groups;
mod interop;
mod months;
mod overtaking;
mod posts;
mod random_commands;
mod regressions;
mod relay;
mod remote;
mod secrets;
mod world;
