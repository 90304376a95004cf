//! The testing kit: simulated topologies, test helpers and the conformance suite.

mod conformance;
mod helpers;
mod strictness;
mod topology;
