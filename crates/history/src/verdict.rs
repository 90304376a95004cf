//! [`Verdict`]: the answer of a check.

use core::fmt;

use peerglass_core::internal::stored_text::Impossible;
use serde::Serialize;
use serde_json::Value;

use crate::search::Entry;

/// The name of a violation of linearizability, and the first line of its explanation.
pub(crate) const NOT_LINEARIZABLE: (&str, &str) = (
    "not-linearizable",
    "Not linearizable: no order of the operations that respects real time explains",
);

/// The result of checking a history against a consistency model.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
#[must_use]
pub enum Verdict {
    /// The history satisfies the model.
    Valid,
    /// The history violates the model. There is at least one anomaly, and at most one of each name.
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
    /// A description in a few lines. The lines of the impossible operations begin with `✕`.
    pub explanation: String,
}

impl Verdict {
    /// Returns the verdict of a complete check that found these anomalies.
    pub(crate) fn of(anomalies: impl IntoIterator<Item = Anomaly>) -> Self {
        let anomalies = Vec::from_iter(anomalies);
        match anomalies.is_empty() {
            true => Self::Valid,
            false => Self::Violated(anomalies),
        }
    }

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

impl Anomaly {
    /// Returns the anomaly of one impossible operation. `others` are listed after the reason.
    pub(crate) fn at(
        (name, heading): (&str, &str),
        impossible: &Entry<'_>,
        reason: &str,
        others: &[Entry<'_>],
    ) -> Self {
        let mut others = others.to_vec();
        others.sort_by_key(|it| it.index);
        let mut explanation = format!("{heading}\n{}\n{reason}", Impossible(impossible.operation));
        for other in &others {
            explanation += &format!("\n  {}", other.operation);
        }
        let operations = others.iter().chain([impossible]).map(|it| it.index);
        Self {
            name: name.to_owned(),
            key: impossible.operation.key.clone(),
            operations: operations.collect(),
            impossible: vec![impossible.index],
            explanation,
        }
    }

    pub(crate) fn not_linearizable(
        impossible: &Entry<'_>,
        reason: &str,
        others: &[Entry<'_>],
    ) -> Self {
        Self::at(NOT_LINEARIZABLE, impossible, reason, others)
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
