//! [`Case`]: a counterexample as a scenario file, with a header that describes the violation and
//! the replay command.

use std::fmt;
use std::path::Path;

use crate::invariants::Replay;
use crate::scenario::seeded_ties::{self, HUNT_MARK};

use super::Shrunk;

/// A minimized failing scenario, to be written to a file.
#[derive(Clone, Debug)]
pub struct Case<'a> {
    /// The result of shrinking.
    pub shrunk: &'a Shrunk,
    /// The path of the original scenario.
    pub scenario: &'a Path,
    /// The path of the file to write.
    pub file: &'a Path,
}

impl Case<'_> {
    /// Returns the command that reproduces the violation.
    #[must_use]
    pub fn replay(&self) -> Replay {
        Replay::of(
            self.file,
            self.shrunk.scenario.seed,
            self.shrunk.violation.law,
        )
    }

    /// Returns the file's text: a comment that describes the violation, and the scenario.
    pub fn to_toml(&self) -> Result<String, toml::ser::Error> {
        let scenario = self.shrunk.scenario.moved_to(self.file);
        let mut text = scenario.to_toml()?;
        if !scenario.origin.breaks_ties_by_number {
            seeded_ties::insert(true, &mut text);
        }
        Ok(format!("{self}\n{text}"))
    }
}

impl fmt::Display for Case<'_> {
    /// Writes the file's header as TOML comments, each ending in a newline.
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let name = |path: &Path| {
            path.file_name().map_or_else(
                || path.display().to_string(),
                |name| name.to_string_lossy().into_owned(),
            )
        };
        writeln!(f, "{HUNT_MARK} in {}.", name(self.scenario))?;
        self.shrunk
            .violation
            .to_string()
            .lines()
            .try_for_each(|line| writeln!(f, "# {line}"))?;
        writeln!(
            f,
            "# replay:    {}",
            Replay {
                scenario: name(self.file).into(),
                ..self.replay()
            }
        )
    }
}
