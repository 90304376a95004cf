//! The testing kit: simulated topologies, test helpers and the conformance suite.
#![allow(
    clippy::unwrap_used,
    reason = "a test that unwraps nothing fails, as it should"
)]

#[path = "kit/conformance.rs"]
mod conformance;
#[path = "kit/helpers.rs"]
mod helpers;
#[path = "kit/topology.rs"]
mod topology;
