//! Connecting by address: pins, modes, limits and discovery.
#![allow(
    clippy::unwrap_used,
    reason = "a test that unwraps nothing fails, as it should"
)]

#[path = "addresses/modes.rs"]
mod modes;
#[path = "addresses/simulated.rs"]
mod simulated;
#[path = "addresses/sockets.rs"]
mod sockets;
