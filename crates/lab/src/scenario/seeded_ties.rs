//! `seeded_ties`: whether the seed orders simultaneous events, and not the peers' numbers.
//!
//! A counterexample may depend on that order, so its file has the key. One without the key was
//! saved by version 0.1.4 or earlier, when the numbers decided.

use serde::Deserialize;
use serde::de::IntoDeserializer;
use toml::de::DeTable;

use super::{ParseError, Scenario};

const KEY: &str = "seeded_ties";

/// The start of a counterexample that `peerglass hunt` has saved.
pub(crate) const HUNT_MARK: &str = "# Found by peerglass hunt";
/// The start of one that `python/peerglass/_search/case.py` has saved.
const PYTHON_MARK: &str = "# peerglass-case ";

/// Returns whether `text` is a saved counterexample, for which the key's default is `false`.
#[must_use]
pub fn is_saved_case(text: &str) -> bool {
    let text = text.trim_start_matches('\u{feff}').trim_start();
    text.starts_with(HUNT_MARK) || text.starts_with(PYTHON_MARK)
}

/// Removes the key from the parsed `text`, and returns its value.
pub(crate) fn take(file: &mut DeTable<'_>, text: &str) -> Result<bool, ParseError> {
    let value = file.remove(KEY).map(IntoDeserializer::into_deserializer);
    Ok(value.map_or_else(|| Ok(!is_saved_case(text)), bool::deserialize)?)
}

/// Adds the key to `text`, the serialized fields of `scenario`, if it has this `value`.
pub(crate) fn insert_if(value: bool, scenario: &Scenario, text: String) -> String {
    match value != scenario.origin.breaks_ties_by_number {
        true => format!("{KEY} = {value}\n{text}"),
        false => text,
    }
}
