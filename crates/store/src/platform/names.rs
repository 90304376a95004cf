//! Maps file names from other systems to this one.
//!
//! Most disks refuse a name that they cannot store. Windows gives some another meaning instead:
//! `a\b` is a path, `a:b` a drive or a stream of `a`, `a.` is `a`, and `nul.txt` a device. So such
//! names are recognised here, by the rules of Microsoft's "Naming Files, Paths, and Namespaces".

use std::ffi::{OsStr, OsString};

/// Returns the name of a directory entry as one component of a path. Different names stay
/// different, and one that had to be escaped is not [storable](is_storable).
pub(crate) fn component(name: &[u8]) -> OsString {
    let plain = super::name_from_bytes(name).filter(|_| !cfg!(windows));
    plain.unwrap_or_else(|| escaped(name).into())
}

/// Returns whether the system treats `name` as the name of an ordinary file.
pub(crate) fn is_storable(name: &OsStr) -> bool {
    !cfg!(windows) || suits_windows(&name.to_string_lossy())
}

/// Returns a name that a sender suggests, with `_` for what this system reserves.
#[must_use]
pub fn storable_name(name: &str) -> String {
    match cfg!(windows) {
        true => for_windows(name),
        false => name.to_owned(),
    }
}

/// Writes separators and bytes that are not UTF-8 as `<5C>`.
fn escaped(name: &[u8]) -> String {
    let mut text = String::new();
    for chunk in name.utf8_chunks() {
        for character in chunk.valid().chars() {
            match character {
                '\\' | ':' | '<' => text += &format!("<{:02X}>", u32::from(character)),
                _ => text.push(character),
            }
        }
        text.extend(chunk.invalid().iter().map(|byte| format!("<{byte:02X}>")));
    }
    text
}

fn suits_windows(name: &str) -> bool {
    for_windows(name) == name
}

/// Returns `name` with `_` for what Windows refuses, drops, or treats as a device name.
#[must_use]
pub fn for_windows(name: &str) -> String {
    let mut name = name.replace(|it| it < ' ' || r#"<>:"/\|?*"#.contains(it), "_");
    if name.ends_with(['.', ' ']) {
        name.pop();
        name.push('_');
    }
    if is_device(&name) {
        name.insert(0, '_');
    }
    name
}

fn is_device(name: &str) -> bool {
    let stem = name.split('.').next().unwrap_or_default();
    let stem = stem.trim_end_matches(' ').to_ascii_uppercase();
    let port = stem.strip_suffix(|it| matches!(it, '1'..='9' | '¹' | '²' | '³'));
    matches!(port, Some("COM" | "LPT"))
        || ["CON", "PRN", "AUX", "NUL", "CONIN$", "CONOUT$"].contains(&&*stem)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn names_reserved_on_windows_are_replaced() {
        for (name, stored) in [
            ("aux.tar.gz", "_aux.tar.gz"),
            ("Nul .txt", "_Nul .txt"),
            ("COM²", "_COM²"),
            ("conout$", "_conout$"),
            (r"C:\a?", "C__a_"),
            ("a\tb.", "a_b_"),
            (".. ", ".._"),
        ] {
            assert_eq!(for_windows(name), stored);
            assert!(suits_windows(stored), "{stored}");
        }
        for name in ["com10", "console", "a.nul", ".git", " é"] {
            assert!(suits_windows(name), "{name}");
        }
    }

    #[test]
    fn escaped_names_are_distinct_and_not_storable() {
        let names = [&br"..\a"[..], b"..<5C>a", b"c:\xff"].map(escaped);
        assert_eq!(names, ["..<5C>a", "..<3C>5C>a", "c<3A><FF>"]);
        assert!(!names.iter().any(|name| suits_windows(name)));
    }
}
