//! [`Report`]: the verdicts of a test, with their reasons.

use std::fmt;
use std::path::{Path, PathBuf};

use peerglass_core::plain::one_line;
use serde_json::Value;

use crate::message::truncated;
use crate::node::Misbehaviour;
use crate::{Challenge, edn};

/// The maximum number of reasons for one verdict, and the maximum length of each.
const MAX_PROBLEMS: usize = 8;
const MAX_PROBLEM: usize = 2000;

/// The result of judging a run by a set of rules.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
#[non_exhaustive]
pub enum Verdict {
    /// No rule was violated.
    #[default]
    Valid,
    /// The run does not allow a decision.
    Unknown,
    /// A rule was violated.
    Invalid,
}

impl Verdict {
    /// Returns Maelstrom's exit code: 0 for valid, 1 for invalid, 2 for unknown.
    #[must_use]
    pub fn exit_code(self) -> u8 {
        match self {
            Self::Valid => 0,
            Self::Invalid => 1,
            Self::Unknown => 2,
        }
    }

    pub(crate) fn to_json(self) -> Value {
        match self {
            Self::Unknown => "unknown".into(),
            decided => (decided == Self::Valid).into(),
        }
    }
}

impl fmt::Display for Verdict {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::Valid => "valid",
            Self::Unknown => "unknown",
            Self::Invalid => "invalid",
        })
    }
}

/// A verdict with its first reasons.
#[derive(Clone, Debug, Default)]
pub(crate) struct Judgement {
    pub(crate) verdict: Verdict,
    pub(crate) problems: Vec<String>,
}

impl Judgement {
    /// Adds a reason that makes the verdict `Invalid`.
    pub(crate) fn reject(&mut self, problem: String) {
        self.note(Verdict::Invalid, &problem);
    }

    /// Adds a reason that makes the verdict `Unknown`, unless it is `Invalid` already.
    pub(crate) fn mark_unknown(&mut self, problem: String) {
        self.note(Verdict::Unknown, &problem);
    }

    /// Changes `Invalid` to `Unknown` if the machine's delays can explain it.
    pub(crate) fn downgrade_if(&mut self, is_slow: bool) {
        if is_slow && self.verdict == Verdict::Invalid {
            self.verdict = Verdict::Unknown;
            for problem in &mut self.problems {
                problem.push_str(", but this machine was too slow to tell");
            }
        }
    }

    /// Adds a remark to the first reason.
    pub(crate) fn remark(&mut self, remark: &str) {
        if let Some(first) = self.problems.first_mut() {
            *first += &format!(" ({remark})");
        }
    }

    pub(crate) fn include(&mut self, other: &Self) {
        for problem in &other.problems {
            self.note(other.verdict, problem);
        }
    }

    /// Combines the verdict of further rules with Maelstrom's, without repeating its reasons.
    pub(crate) fn combined_with(mut self, maelstrom: &Self) -> Self {
        self.verdict = self.verdict.max(maelstrom.verdict);
        self
    }

    fn note(&mut self, verdict: Verdict, problem: &str) {
        self.verdict = self.verdict.max(verdict);
        if self.problems.len() < MAX_PROBLEMS {
            self.problems.push(truncated(problem, MAX_PROBLEM).into());
        }
    }

    fn write(&self, f: &mut fmt::Formatter<'_>, rules: &str) -> fmt::Result {
        writeln!(f, "{rules}: {}", self.verdict)?;
        for problem in &self.problems {
            for (at, line) in problem.lines().enumerate() {
                let bullet = if at == 0 { '-' } else { ' ' };
                writeln!(f, "  {bullet} {}", one_line(line))?;
            }
        }
        Ok(())
    }
}

/// The results of a test. `Display` gives `results.edn` followed by a summary.
#[derive(Clone, Debug)]
pub struct Report {
    pub(crate) maelstrom: Judgement,
    pub(crate) strict: Judgement,
    pub(crate) challenge: Option<(Challenge, Judgement)>,
    /// The verdict that decides the exit code.
    pub(crate) outcome: Verdict,
    pub(crate) misbehaviour: Option<Misbehaviour>,
    pub(crate) warnings: Vec<String>,
    pub(crate) results: Value,
    pub(crate) seed: u64,
    pub(crate) directory: Option<PathBuf>,
    /// Whether a second run of the seed was identical, if one was made.
    pub(crate) is_repeated: Option<bool>,
}

impl Report {
    /// Returns the verdict under Maelstrom's rules.
    #[must_use]
    pub fn verdict(&self) -> Verdict {
        self.maelstrom.verdict
    }

    /// Returns the verdict under Maelstrom's rules and the stricter ones.
    #[must_use]
    pub fn strict_verdict(&self) -> Verdict {
        self.strict.verdict
    }

    /// Returns the verdict that decides the exit code: the worst of Maelstrom's, the challenge's,
    /// and the strict one if [`Test::strict`](crate::Test::strict) is set.
    #[must_use]
    pub fn outcome(&self) -> Verdict {
        self.outcome
    }

    /// Returns the contents of `results.json`.
    #[must_use]
    pub fn results(&self) -> &Value {
        &self.results
    }

    /// Returns the seed of the run.
    #[must_use]
    pub fn seed(&self) -> u64 {
        self.seed
    }

    /// Returns the directory in which the run is stored.
    #[must_use]
    pub fn directory(&self) -> Option<&Path> {
        self.directory.as_deref()
    }

    /// Returns whether a second run of the seed had the same messages at the same times, if
    /// [`Test::search`](crate::Test::search) made one.
    #[must_use]
    pub fn is_repeated(&self) -> Option<bool> {
        self.is_repeated
    }

    /// Returns the `second` run of a failed seed, or this one if the failure did not recur.
    pub(crate) fn confirmed_by(self, second: Self) -> Self {
        let is_same_outcome = second.outcome == self.outcome;
        let is_repeated = is_same_outcome && second.results["digest"] == self.results["digest"];
        let mut report = if is_same_outcome { second } else { self };
        report.is_repeated = Some(is_repeated);
        report.results["repeated"] = is_repeated.into();
        report
    }
}

impl fmt::Display for Report {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match &self.misbehaviour {
            Some(misbehaviour) => writeln!(f, "{misbehaviour}")?,
            None => {
                writeln!(f, "{}\n", edn::results(&self.results))?;
                self.maelstrom.write(f, "Maelstrom's rules")?;
                self.strict.write(f, "Stricter rules")?;
                if let Some((challenge, judgement)) = &self.challenge {
                    judgement.write(f, &format!("Challenge {challenge}"))?;
                }
            }
        }
        for warning in &self.warnings {
            writeln!(f, "Note: {}", one_line(warning))?;
        }
        match self.is_repeated {
            Some(true) => writeln!(f, "A second run of seed {} was identical.", self.seed)?,
            Some(false) => writeln!(
                f,
                "A second run of seed {} differed: the node uses time, randomness or an order \
                 that the seed does not control.",
                self.seed
            )?,
            None => {}
        }
        // Scripts written for Maelstrom search for the first two.
        f.write_str(match self.outcome {
            Verdict::Valid => "Everything looks good!",
            Verdict::Invalid => "Analysis invalid!",
            Verdict::Unknown => "No verdict is possible.",
        })
    }
}
