//! Gateways and federation, in the simulator and on real transports.
#![allow(
    clippy::unwrap_used,
    reason = "a test that unwraps nothing fails, as it should"
)]

#[path = "gateways/failures.rs"]
mod failures;
#[path = "gateways/federation.rs"]
mod federation;
#[path = "gateways/forwarding.rs"]
mod forwarding;
#[path = "gateways/site.rs"]
mod site;
