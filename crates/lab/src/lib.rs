//! Scenario files, workloads and reports: any protocol run in the simulator.
//!
//! ```text
//!   labs/*.toml ──▶ Scenario ──▶ Plan: who does what, when ──▶ Simulation of a protocol ──▶ records
//!                   (checked)    (a function of the seed)          │
//!                                                                  └──▶ Findings, as text and as JSON
//! ```
//!
//! The lab knows protocols by what they say of themselves ([`subject`]); a scenario names one
//! ([`registry`]). Without a name it is about sharing files ([`files`]).
//!
//! | module | holds |
//! |---|---|
//! | [`scenario`], [`units`] | what a person writes |
//! | `check` | how it is read, and what may not be asked for |
//! | [`plan`], [`distribution`] | the cast, the times, and what goes wrong when |
//! | `table` | tables as spreadsheets save them |
//! | `network`, `strike` | what a scenario says of the network and of faults, in the engine |
//! | [`memory`] | whether it fits into this computer |
//! | [`subject`], [`registry`] | how a protocol comes into the lab |
//! | `study`, `plain` | what the lab knows of a protocol when it runs one |
//! | [`watch`] | how peers fare besides: the load of each, who knows whom |
//! | [`live`] | the same scenario, carried out by real peers |
//! | [`run`], [`runner`], [`summary`] | carrying it out, with types and without, and what came of it |
//! | [`laws`], [`hunt`] | what must hold in every run, and the search for a run in which it does not |
//! | [`expect`], [`formula`] | what a scenario says must come of it; numbers computed from a summary |
//! | [`to_come`] | which numbers a run will have, known before it begins |
//! | [`experiment`] | variants of a scenario, compared with each other |
//! | [`files`] | file sharing: contents, values, its laws and its summary |
//! | `subjects` | the other protocols: SWIM, Raft |

mod check;
pub mod distribution;
pub mod expect;
pub mod experiment;
pub mod files;
pub mod formula;
pub mod hunt;
pub mod laws;
pub mod live;
pub mod memory;
mod network;
mod plain;
pub mod plan;
pub mod registry;
mod released;
pub mod run;
pub mod runner;
pub mod scenario;
pub mod search;
mod strike;
mod study;
pub mod subject;
mod subjects;
pub mod summary;
mod table;
pub mod to_come;
pub mod units;
pub mod watch;

pub use network::LatencyTableError;
pub use peerglass_sim::{Panic, Violation, said};
#[allow(deprecated, reason = "released items stay")]
pub use released::simulated_peer;
pub use released::{content, host, suite, suite_sim};
pub use run::{Run, RunError};
pub use runner::Runner;
pub use scenario::{Scenario, ScenarioError};
pub use summary::{Findings, Summary};
