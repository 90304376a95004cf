//! Scenario files, workloads and reports: runs any protocol in the simulator.
//!
//! ```text
//!   labs/*.toml ──▶ Scenario ──▶ Plan: who does what, when ──▶ Simulation of a protocol ──▶ records
//!                   (checked)    (a function of the seed)          │
//!                                                                  └──▶ Findings, as text and as JSON
//! ```
//!
//! A *subject* adapts a protocol to scenarios ([`subject`]), and a scenario selects one by name
//! ([`registry`]). The default is file sharing ([`files`]). `Adapter` is the full, internal form of
//! a subject. These terms and names recur throughout the crate:
//!
//! | term or name | meaning |
//! |---|---|
//! | record | one numbered entry of a run's trace; the *capture* level sets their detail |
//! | step record | a record of one decision within a protocol's operation |
//! | shown state | the fields that a peer exposes to traces, through `Protocol::show` |
//! | host | the local application at a peer; a subject's is `Heard`, which logs its events |
//! | contact | a peer that another one knows, as in a routing table |
//! | content | a shared file or directory |
//! | library | generated contents or DHT values, identified by their count and their size |
//! | tag | the correlation id of a file-sharing command |
//! | scope | a selection of peers |
//! | stepped run | one that its caller advances and changes; the peers it adds are *newcomers* |
//! | hunt | randomized fault injection with shrinking |
//! | findings, measure | all metrics of a run, and one metric |
//! | `to_come` | a placeholder summary, which names the metrics before the run |
//! | `Ask`, `Asked` | an operation that a workload issues to a peer |
//! | `Breach` | a violation of an invariant; `says` is a statement in words |
//! | `on_look` | an invariant's periodic check of the whole state |
//! | `Watch` | the recorder that checks invariants; unrelated to the metrics of [`watch`] |
//! | `PeerFaultSpec`, `LinkFaultSpec` | the kind of a fault of peers, and of links |
//! | `Fault::Swarm` | a Sybil or eclipse attack; elsewhere, a swarm is a set of downloaders |
//! | `Strike` | one scheduled fault event; `Strike::Lift` ends a link fault |
//! | `Bend`, `bend` | Byzantine behaviour: an adversary rewrites a peer's outgoing effects |
//! | `fresh` | of a restart: the peer has lost its state |
//! | `Span`, `Share` | as units: a duration, and a fraction from 0 to 1 |
//! | `Frames` | the wire format of messages: a codec, or only their sizes |
//! | `Origin` | of a scenario: its file, and the settings for which it has no public field |
//! | `…_about` | a function that takes the list of protocols which a scenario may name |
//!
//! A module imports only from its own level and from lower ones.
//!
//! | level | module | contents |
//! |---|---|---|
//! | 6 | `load`, [`registry`] | reading a scenario; the list of built-in protocols |
//! | | [`invariants`], [`hunt`] | invariants, and the search for a run that violates one |
//! | | [`experiment`], [`to_come`] | variants of a scenario; the metrics that a run will produce |
//! | | [`plan`] | the public types of plans |
//! | 5 | [`subject`], `subjects` | protocol adapters: the trait, and SWIM, Raft and others |
//! | | `subject_adapter`, `hosted` | running a subject with its own workloads, or with files |
//! | | [`live`], [`search`] | a subject on real peers, and in the model checker |
//! | 4 | `adapter`, [`files`] | the full protocol adapter; its implementation for file sharing |
//! | | `check` | validation |
//! | | [`run`], [`runner`] | typed and type-erased execution |
//! | | `repeat`, `checkpoints` | a run that is repeated in slices, from its start or from a copy |
//! | 3 | `planner`, `network` | peer selection, timing and faults; the simulator's network |
//! | | [`memory`] | the estimate of a run's memory use |
//! | 2 | [`scenario`], `interface` | the file format; the type-erased protocol that it names |
//! | 1 | [`units`], [`distribution`], `table` | quantities, random durations, CSV tables |
//! | | [`summary`], [`watch`], `outcomes` | metrics; optional ones; rows of downloads and lookups |
//! | | [`expect`], [`formula`] | a scenario's assertions; metrics derived from a summary |

mod adapter;
mod canonical;
mod check;
mod checkpoints;
pub mod distribution;
pub mod expect;
pub mod experiment;
mod fault_scheduler;
pub mod files;
mod forgery;
pub mod formula;
mod heard;
mod hosted;
pub mod hunt;
mod interface;
#[doc(hidden)]
pub mod internal;
pub mod invariants;
pub mod live;
mod load;
pub mod memory;
mod network;
mod outcomes;
pub mod plan;
mod planner;
pub mod registry;
mod released;
#[doc(hidden)]
pub mod repeat;
pub mod run;
pub mod runner;
pub mod scenario;
pub mod search;
pub mod subject;
mod subject_adapter;
mod subjects;
pub mod summary;
mod table;
mod threads;
pub mod to_come;
mod topology_log;
pub mod units;
pub mod watch;

pub use interface::LatencyTableError;
pub use peerglass_sim::{Panic, Violation, said};
#[allow(deprecated, reason = "released items stay")]
pub use released::simulated_peer;
pub use released::{content, host, laws, suite, suite_sim};
pub use run::{Run, RunError};
pub use runner::Runner;
pub use scenario::{Scenario, ScenarioError};
pub use summary::{Findings, Summary};
