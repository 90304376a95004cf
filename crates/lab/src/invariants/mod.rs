//! Invariants by name. They must hold in every run of every scenario, under any faults.
//!
//! | invariant | statement | checked at |
//! |---|---|---|
//! | `conservation` | every sent message is delivered, dropped or in flight | every record, and state checks |
//! | `silence` | nothing comes from a peer that is down, or from an earlier incarnation | every record |
//! | `panic` | no handler panics | every record |
//! | `tables` | routing tables hold only peers that have joined, each once and in the right bucket | state checks |
//! | `blocks` | no block with a wrong hash is accepted | state checks |
//! | `values` | a stored value can be read once its replicas are reachable | the end |
//!
//! The first three hold for any protocol and belong to the simulator
//! ([`peerglass_sim::invariants`]); the rest belong to file sharing (`crate::files::invariants`).
//! Other protocols define their own ([`Subject::LAWS`](crate::subject::Subject::LAWS)). The state
//! is checked twenty times during a run, and at its end.
//!
//! ```
//! use peerglass_lab::invariants::{Invariants, WatchedRun};
//! use peerglass_lab::{Run, Scenario};
//! use peerglass_trace::Off;
//!
//! let text = "title = \"ten\"\npeers = 10\nduration = \"30 s\"\n[[lookup]]\ncount = 20\nat = \"15 s\"\n";
//! let scenario = Scenario::parse(text, "ten.toml".as_ref())?;
//! let mut run: WatchedRun<Off> = Run::watched(scenario, 7, Off, &"silence,tables".parse::<Invariants>()?)?;
//! assert_eq!(run.run_watched(|_| true), None);
//! # Ok::<(), Box<dyn std::error::Error>>(())
//! ```
//!
//! Add a custom invariant ([`peerglass_sim::Invariant`]) with [`Run::under`].

#[cfg(test)]
pub(crate) mod tests;

use std::fmt;
use std::path::{Path, PathBuf};
use std::str::FromStr;
use std::sync::Arc;

use peerglass_core::internal::escape;
use peerglass_trace::Recorder;
use thiserror::Error;

use crate::adapter::Adapter;
use crate::files::Files;
use crate::interface::{RunError, known_invariants, unknown_invariant_message};
use crate::registry;
use crate::run::Run;
use crate::scenario::Scenario;

pub use crate::files::invariants::{Blocks, Tables, Values, WatchedRun};
pub use crate::interface::{InvariantName, Invariants, ParseInvariantsError};

/// The error for an unknown invariant name.
#[derive(Clone, Debug, PartialEq, Eq, Error)]
#[error("{}", unknown_invariant_message(name, &known_invariants(registry::PROTOCOLS)))]
pub struct UnknownInvariant {
    /// The name that was given.
    pub name: String,
}

impl FromStr for Invariants {
    type Err = UnknownInvariant;
    fn from_str(text: &str) -> Result<Self, UnknownInvariant> {
        Self::parse_about(text, registry::PROTOCOLS)
            .map_err(|error| UnknownInvariant { name: error.name })
    }
}

/// The command that reproduces an invariant violation at the same record.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Replay {
    /// The scenario file.
    pub scenario: PathBuf,
    /// The RNG seed of the run.
    pub seed: u64,
    /// The number of peers, if it overrides the file's.
    pub peers: Option<u32>,
    /// True if contents and steps were recorded too, which affects record numbers.
    pub full: bool,
    /// The comma-separated names of the invariants to check.
    pub laws: String,
}

impl Replay {
    /// Creates the command that checks `invariant` in an unmodified scenario file.
    #[must_use]
    pub fn of(scenario: &Path, seed: u64, invariant: &str) -> Self {
        Self {
            scenario: scenario.to_owned(),
            seed,
            peers: None,
            full: false,
            laws: invariant.to_owned(),
        }
    }
}

impl fmt::Display for Replay {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(
            f,
            "peerglass sim {} --seed {}",
            escape::word(&self.scenario),
            self.seed
        )?;
        if let Some(peers) = self.peers {
            write!(f, " --peers {peers}")?;
        }
        if self.full {
            f.write_str(" --capture full")?;
        }
        write!(f, " --check {}", self.laws)
    }
}

impl<R: Recorder> WatchedRun<R> {
    /// Creates a file-sharing run that checks `invariants` and records into `recorder`. If an
    /// invariant is violated, the violating record is the last one.
    pub fn watched(
        scenario: Scenario,
        seed: u64,
        recorder: R,
        invariants: &Invariants,
    ) -> Result<Self, RunError> {
        let files = Files::prepare(&scenario)?;
        Run::under_laws(Arc::new(files), scenario, seed, recorder, invariants)
    }
}
