//! [`Verdict`]: the answer of a check.

use core::fmt;

use serde::Serialize;
use serde_json::Value;

/// Whether a history satisfies a consistency model.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
#[must_use]
pub enum Verdict {
    /// It does.
    Valid,
    /// It does not. There is at least one anomaly, and at most one of each name.
    Violated(Vec<Anomaly>),
    /// The budget was spent before a violation was found or ruled out.
    Undecided,
}

/// Operations whose results no correct system could have returned together.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
#[non_exhaustive]
pub struct Anomaly {
    /// `not-linearizable`, `not-sequential`, `not-read-your-writes`, or the name of an isolation
    /// anomaly, such as `G-single`.
    pub name: String,
    /// The key, if the anomaly concerns only one; otherwise null.
    pub key: Value,
    /// The indices of the operations involved.
    pub operations: Vec<usize>,
    /// The indices of those among them whose results are impossible, given the others.
    pub impossible: Vec<usize>,
    /// What is wrong, in a few lines. Those of the impossible operations begin with `✕`.
    pub explanation: String,
}

impl Verdict {
    /// Returns whether the history is known to be valid.
    #[must_use]
    pub fn is_valid(&self) -> bool {
        *self == Self::Valid
    }

    /// Returns the anomalies that were found.
    #[must_use]
    pub fn anomalies(&self) -> &[Anomaly] {
        match self {
            Self::Violated(anomalies) => anomalies,
            Self::Valid | Self::Undecided => &[],
        }
    }

    /// Returns `valid`, `violated` or `undecided`.
    #[must_use]
    pub const fn name(&self) -> &'static str {
        match self {
            Self::Valid => "valid",
            Self::Violated(_) => "violated",
            Self::Undecided => "undecided",
        }
    }
}

impl fmt::Display for Verdict {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Valid => out.write_str("valid"),
            Self::Undecided => out.write_str("undecided: the search ran out of steps"),
            Self::Violated(anomalies) => {
                let each: Vec<_> = anomalies.iter().map(|it| &*it.explanation).collect();
                out.write_str(&each.join("\n\n"))
            }
        }
    }
}
