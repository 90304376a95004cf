//! The names under which a repair keeps the files that it replaces.

/// The suffixes of the backup of a replaced file.
pub(super) const CHANGED: &str = ".changed";
pub(super) const DAMAGED: &str = ".damaged";

/// Returns the original file name if `name` has the form of a backup.
pub(crate) fn original_name(name: &[u8]) -> Option<&[u8]> {
    let numbered = name.iter().rposition(|byte| !byte.is_ascii_digit());
    let name = match numbered {
        Some(at) if at + 1 < name.len() && name[at] == b'-' => &name[..at],
        _ => name,
    };
    let mut suffixes = [CHANGED, DAMAGED].into_iter();
    suffixes.find_map(|suffix| name.strip_suffix(suffix.as_bytes()))
}
