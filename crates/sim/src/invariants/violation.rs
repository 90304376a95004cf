//! Invariant violations. An invariant returns a [`Breach`], and the run adds its context to make a
//! [`Violation`].

use core::fmt;

use peerglass_core::{Peer, Time};

/// A failed invariant check: the expected and the observed behaviour.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Breach {
    /// The peer that the violation concerns, if any.
    pub peer: Option<Peer>,
    /// A description of what the invariant requires.
    pub expected: String,
    /// A description of what was observed.
    pub found: String,
}

impl Breach {
    /// Creates a violation that concerns no particular peer.
    #[must_use]
    pub fn new(expected: impl Into<String>, found: impl Into<String>) -> Self {
        Self {
            peer: None,
            expected: expected.into(),
            found: found.into(),
        }
    }

    /// Creates the violation of an invariant that has only a name and a failed assertion.
    pub(crate) fn of_assertion(invariant: &str, message: String) -> Self {
        Self::new(holds(invariant), message)
    }

    /// Attributes the violation to `peer`.
    #[must_use]
    pub fn of(self, peer: Peer) -> Self {
        Self {
            peer: Some(peer),
            ..self
        }
    }
}

/// The first violation of an invariant in a run.
#[derive(Clone, Debug, PartialEq, Eq)]
#[doc(alias = "counterexample")]
pub struct Violation {
    /// The name of the invariant.
    pub law: &'static str,
    /// A one-sentence statement of the invariant.
    pub says: &'static str,
    /// The seed of the run.
    pub seed: u64,
    /// The virtual time at which the violation was detected.
    pub time: Time,
    /// The number of the record that violated the invariant, or of the last record before the state
    /// check that detected the violation. `None` if there was no record yet.
    pub record: Option<u64>,
    /// Whether a state check detected the violation, rather than that record itself.
    pub at_look: bool,
    /// The peer that the violation concerns, if any.
    pub peer: Option<Peer>,
    /// A description of what the invariant requires.
    pub expected: String,
    /// A description of what was observed.
    pub found: String,
}

impl fmt::Display for Violation {
    /// Writes four lines, without a trailing newline.
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.write(f, &self.time, Some(&self.expected))
    }
}

impl Violation {
    /// Returns the expectation, unless it only repeats the invariant's name.
    pub(crate) fn expectation(&self) -> Option<&str> {
        (self.expected != holds(self.law)).then_some(&self.expected)
    }

    /// Returns the text for a student: with milliseconds, and without a line that says nothing.
    pub(crate) fn brief(&self) -> String {
        let seconds = format!("{:.3}", self.time.as_nanos() as f64 / 1e9);
        fmt::from_fn(|f| self.write(f, &seconds, self.expectation())).to_string()
    }

    fn write(
        &self,
        f: &mut fmt::Formatter<'_>,
        seconds: &dyn fmt::Display,
        expected: Option<&str>,
    ) -> fmt::Result {
        writeln!(f, "the invariant `{}` is violated: {}", self.law, self.says)?;
        write!(
            f,
            "  when       {seconds} s of virtual time, seed {}",
            self.seed
        )?;
        match self.record {
            Some(record) if self.at_look => write!(f, ", after record {record}")?,
            Some(record) => write!(f, ", by record {record}")?,
            None => {}
        }
        if let Some(peer) = self.peer {
            write!(f, ", {peer}")?;
        }
        writeln!(f)?;
        if let Some(expected) = expected {
            writeln!(f, "  expected   {expected}")?;
        }
        write!(f, "  found      {}", self.found)
    }
}

/// Returns the expectation of an invariant that states none, such as a Python function.
fn holds(invariant: &str) -> String {
    format!("`{invariant}` holds")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_violation_displays_its_invariant_time_and_peer() {
        let Breach {
            peer,
            expected,
            found,
        } = Breach::new("nothing", "something").of(Peer(3));
        let time = Time::from_millis(1500);
        let violation = Violation {
            law: "quiet",
            says: "nobody speaks",
            seed: 7,
            time,
            record: Some(12),
            at_look: false,
            peer,
            expected,
            found,
        };
        let expected = format!(
            "the invariant `quiet` is violated: nobody speaks\n  when       {time} s of virtual \
             time, seed 7, by record 12, p3\n  expected   nothing\n  found      something"
        );
        assert_eq!(violation.to_string(), expected);
        assert!(
            Violation {
                at_look: true,
                ..violation
            }
            .to_string()
            .contains(", after record 12, p3\n")
        );
    }
}
