//! Tests of programs that speak Maelstrom's node protocol; see [`Test`].

pub use peerglass_maelstrom::{
    Challenge, Concurrency, Consistency, Error, LatencyDistribution, Nemesis, Reaper, Report, Test,
    Topology, Verdict, Workload,
};
