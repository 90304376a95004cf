//! [`Outcome`]: the result of a run. As JSON it is the run's `summary.json`.

use std::path::Path;
use std::time::Duration;
use std::{fmt, io};

use peerglass_archive::WholeFile;
use peerglass_core::plain::one_line;
use peerglass_lab::expect::Unmet;
use peerglass_lab::internal::Outcomes;
use peerglass_lab::invariants::Replay;
use peerglass_lab::{Findings, Panic, Violation};
use serde::{Serialize, Serializer};

use crate::error::{Doing, RunError};
use crate::{OUTCOMES, SUMMARY};

/// The result of a simulated run.
#[derive(Clone, Debug, Serialize)]
pub struct Outcome {
    /// The run's metrics.
    #[serde(flatten)]
    pub summary: Findings,
    /// The invariant violation that ended the run, if any.
    #[serde(rename = "violation", skip_serializing_if = "Option::is_none")]
    pub broken: Option<Broken>,
    /// The scenario's expectations (`[[expect]]`) that the run did not meet.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub unmet: Vec<Unmet>,
    /// The RNG seed of the run.
    #[serde(skip)]
    pub seed: u64,
    /// The scheduled faults and churn, one per line.
    #[serde(skip)]
    pub faults: String,
    /// The panics that crashed peers, in chronological order.
    #[serde(skip)]
    pub panics: Vec<Panic>,
    /// The number of events that the simulator processed.
    #[serde(skip)]
    pub events: u64,
    /// The wall-clock duration of the run.
    #[serde(skip)]
    pub wall: Duration,
    #[serde(skip)]
    pub(crate) replay: Replay,
}

impl Outcome {
    /// Returns the command that repeats this run and checks the invariants `invariants`.
    #[must_use]
    pub fn replay(&self, invariants: &str) -> Replay {
        with_invariants(&self.replay, invariants)
    }

    /// Writes `summary.json` to `dir`.
    pub(crate) fn write(&self, dir: &Path) -> Result<(), RunError> {
        let doing = || format!("write {SUMMARY} into {}", one_line(dir.display()));
        let text = serde_json::to_string_pretty(self).doing(doing)?;
        WholeFile::write(&dir.join(SUMMARY), &(text + "\n")).doing(doing)
    }
}

/// Writes the downloads and lookups of the run in `dir`. `None` removes those of an earlier run.
///
/// # Errors
///
/// Fails if the file cannot be written or removed.
pub fn store_outcomes(outcomes: Option<&Outcomes>, dir: &Path) -> io::Result<()> {
    let file = dir.join(OUTCOMES);
    match outcomes {
        Some(outcomes) => WholeFile::write(&file, &(serde_json::to_string(outcomes)? + "\n")),
        None if file.exists() => std::fs::remove_file(file),
        None => Ok(()),
    }
}

/// An invariant violation, with the command that reproduces it.
#[derive(Clone, Debug)]
pub struct Broken {
    /// The details of the violation.
    pub violation: Violation,
    /// The command that reproduces the violation.
    pub replay: String,
}

impl Broken {
    pub(crate) fn new(violation: Violation, replay: &Replay) -> Self {
        let replay = with_invariants(replay, violation.law).to_string();
        Self { violation, replay }
    }
}

impl fmt::Display for Broken {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}\n  replay     {}", self.violation, self.replay)
    }
}

impl Serialize for Broken {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        #[derive(Serialize)]
        struct Flat<'a> {
            law: &'a str,
            /// The invariant's statement.
            says: &'a str,
            seed: u64,
            /// In nanoseconds of virtual time.
            time: u64,
            record: Option<u64>,
            /// Whether a periodic state check found the violation, rather than `record` itself.
            at_look: bool,
            peer: Option<u32>,
            expected: &'a str,
            found: &'a str,
            replay: &'a str,
        }
        let violation = &self.violation;
        Flat {
            law: violation.law,
            says: violation.says,
            seed: violation.seed,
            time: violation.time.as_nanos(),
            record: violation.record,
            at_look: violation.at_look,
            peer: violation.peer.map(|peer| peer.0),
            expected: &violation.expected,
            found: &violation.found,
            replay: &self.replay,
        }
        .serialize(serializer)
    }
}

fn with_invariants(replay: &Replay, invariants: &str) -> Replay {
    Replay {
        laws: invariants.to_owned(),
        ..replay.clone()
    }
}
