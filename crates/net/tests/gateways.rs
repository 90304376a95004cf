//! Gateways and federation, in the simulator and on real transports.

mod failures;
mod federation;
mod forwarding;
mod sharing;
mod site;
