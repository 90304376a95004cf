//! `seeded_ties`: whether the seed orders simultaneous events, and not the peers' numbers.
//!
//! A counterexample may depend on that order, so its file has the key. One without the key was
//! saved by version 0.1.4 or earlier, when the numbers decided.

use serde::Deserialize;
use serde::de::IntoDeserializer;
use toml::de::DeTable;

const KEY: &str = "seeded_ties";

/// The start of a counterexample that `peerglass hunt` has saved. Releases have stored it.
pub(crate) const HUNT_MARK: &str = "# Found by peerglass hunt";
/// The start of one that `python/peerglass/_search/case.py` has saved.
const PYTHON_MARK: &str = "# peerglass-case ";

/// Returns whether `text` is a saved counterexample, for which the key's default is `false`.
#[must_use]
pub fn is_saved_case(text: &str) -> bool {
    let text = text.trim_start_matches('\u{feff}').trim_start();
    text.starts_with(HUNT_MARK) || text.starts_with(PYTHON_MARK)
}

/// Returns whether `text` is a counterexample that version 0.1.4 or earlier has saved.
#[must_use]
pub fn is_earlier_case(text: &str) -> bool {
    is_saved_case(text) && DeTable::parse(text).is_ok_and(|it| !it.get_ref().contains_key(KEY))
}

/// Removes the key from the parsed `text`, and returns its value.
pub(crate) fn take(file: &mut DeTable<'_>, text: &str) -> Result<bool, toml::de::Error> {
    let value = file.remove(KEY).map(IntoDeserializer::into_deserializer);
    value.map_or_else(|| Ok(!is_saved_case(text)), bool::deserialize)
}

/// Adds the key with this `value` to `text`, the serialized fields of a scenario.
pub(crate) fn insert(value: bool, text: &mut String) {
    text.insert_str(0, &format!("{KEY} = {value}\n"));
}
