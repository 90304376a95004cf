//! Loads a scenario from a file or from text, and validates it.

mod spelling;

use std::path::Path;

use peerglass_core::internal::text_input;
use serde::Deserialize;
use toml::de::{DeTable, Deserializer};

use crate::check::check_paths;
use crate::interface::AnyProtocol;
use crate::scenario::{
    ParseError, Scenario, ScenarioError, position, seeded_ties, short_forms, take, take_model,
    take_open_ended, take_population, take_resume, take_transport,
};
use crate::{experiment, registry};
use spelling::{explain, normalize_brackets};

impl Scenario {
    /// Reads and checks a scenario file that names one of [`registry::PROTOCOLS`]. For all built-in
    /// protocols, pass `lab::protocols()` to [`Scenario::load_about`].
    pub fn load(file: &Path) -> Result<Self, ScenarioError> {
        Self::load_about(file, registry::PROTOCOLS)
    }

    /// Reads and checks a scenario file that may name any of `protocols`.
    ///
    /// # Errors
    /// Fails if the file cannot be read or is invalid.
    pub fn load_about(
        file: &Path,
        protocols: &[&'static dyn AnyProtocol],
    ) -> Result<Self, ScenarioError> {
        let bytes = std::fs::read(file).map_err(|source| ScenarioError::Read {
            file: file.to_owned(),
            source,
        })?;
        let text = text_input::read(&bytes[..]).map_err(|_| not_utf8(&bytes, file))?;
        let scenario = Self::parse_about(&text, file, protocols)?;
        check_paths(&scenario)?;
        Ok(scenario)
    }

    /// Parses and validates a scenario. Errors name `file`, and paths are relative to its
    /// directory. It accepts the same protocols as [`Scenario::load`].
    pub fn parse(text: &str, file: &Path) -> Result<Self, ScenarioError> {
        let scenario = Self::parse_elsewhere(text, file)?;
        check_paths(&scenario)?;
        Ok(scenario)
    }

    /// Parses and validates a scenario without checking that its paths exist, for callers that
    /// replace its content.
    pub fn parse_elsewhere(text: &str, file: &Path) -> Result<Self, ScenarioError> {
        Self::parse_about(text, file, registry::PROTOCOLS)
    }

    /// Parses and validates a scenario that may name any of `protocols`, including your own
    /// ([`crate::subject::row`]). It does not check that paths exist.
    ///
    /// # Errors
    /// Returns the first error, with its line.
    pub fn parse_about(
        text: &str,
        file: &Path,
        protocols: &[&'static dyn AnyProtocol],
    ) -> Result<Self, ScenarioError> {
        let mut scenario = read(text, protocols).map_err(|error| {
            let error = explain(error, text, protocols);
            let (line, column) = position(text, error.span.start);
            ScenarioError::Syntax {
                file: file.to_owned(),
                line,
                column,
                message: error.message,
            }
        })?;
        file.clone_into(&mut scenario.origin.file);
        text.clone_into(&mut scenario.origin.text);
        scenario.check()?;
        Ok(scenario)
    }
}

/// Returns a syntax error that points at the first invalid UTF-8 sequence.
fn not_utf8(bytes: &[u8], file: &Path) -> ScenarioError {
    let valid_length = str::from_utf8(bytes).map_or_else(|error| error.valid_up_to(), str::len);
    let (line, column) = position(
        &String::from_utf8_lossy(&bytes[..valid_length]),
        valid_length,
    );
    ScenarioError::Syntax {
        file: file.to_owned(),
        line,
        column,
        message: "this letter is not in UTF-8, but perhaps in Latin-1: save the file as UTF-8"
            .to_owned(),
    }
}

fn read(text: &str, protocols: &[&'static dyn AnyProtocol]) -> Result<Scenario, ParseError> {
    let mut top = DeTable::parse(text)?;
    normalize_brackets(top.get_mut());
    short_forms::expand(top.get_mut())?;
    // An experiment's tables describe variants, and do not affect a single run.
    for table in experiment::TABLES {
        top.get_mut().remove(table);
    }
    let selected = take(top.get_mut(), protocols)?;
    let model = take_model(top.get_mut())?;
    let transport = take_transport(top.get_mut())?;
    let open_ended = take_open_ended(top.get_mut())?;
    let seeded_ties = seeded_ties::take(top.get_mut(), text)?;
    let resumed = take_resume(top.get_mut())?;
    let population = take_population(top.get_mut())?;
    let scenario = Scenario::deserialize(Deserializer::from(top))?;
    let mut scenario = scenario.with_model(model).with_transport(transport);
    scenario.origin.open_ended = open_ended;
    scenario.origin.breaks_ties_by_number = !seeded_ties;
    scenario.origin.resumed = resumed;
    scenario.origin.population = population;
    if let Some((protocol, workload)) = selected {
        (scenario.protocol, scenario.workload) = (Some(protocol), workload);
    }
    Ok(scenario)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_file_in_latin_1_is_refused_at_its_first_such_letter() {
        let file = tempfile::NamedTempFile::new().unwrap();
        std::fs::write(&file, b"peers = 3\ntitle = \"caf\xe9\"\n").unwrap();
        let why = Scenario::load(file.path()).unwrap_err().to_string();
        assert!(why.contains(":2:13: this letter is not in UTF-8"), "{why}");
    }
}
