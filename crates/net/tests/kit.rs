//! The testing kit: simulated topologies, test helpers and the conformance suite.

#[path = "kit/topology.rs"]
mod topology;
