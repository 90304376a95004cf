//! Escapes untrusted text for markup and for shell commands. [`crate::plain`] does so for
//! terminals.
//!
//! `is_obeyed` tests for a character that a terminal would interpret instead of displaying it.

use std::ffi::OsStr;

use crate::plain::is_obeyed;

/// Returns `text` as the content of an HTML or XML element.
pub fn markup(text: &str) -> String {
    let text = text.replace('&', "&amp;");
    let text = text.replace('<', "&lt;").replace('>', "&gt;");
    // XML cannot represent these two characters.
    text.replace(['\u{fffe}', '\u{ffff}'], "\u{fffd}")
}

/// Returns `text` as the value of an attribute, in either kind of quotes.
pub fn attribute(text: &str) -> String {
    markup(text).replace('"', "&quot;").replace('\'', "&#39;")
}

/// Returns `value` as one word that neither the shell nor the argument parser interprets.
///
/// The shell is PowerShell on Windows, and a POSIX shell elsewhere.
pub fn word(value: impl AsRef<OsStr>) -> String {
    let bytes = value.as_ref().as_encoded_bytes();
    // Only a path can begin with a dash, and it would be read as a flag or as standard input.
    let start = if bytes.starts_with(b"-") { "./" } else { "" };
    match cfg!(windows) {
        true => powershell_word(&format!("{start}{}", value.as_ref().display())),
        false => posix_word(start, bytes),
    }
}

/// Quotes `text` for PowerShell. Double quotes also work in cmd.exe and if the command is pasted
/// into a POSIX shell.
fn powershell_word(text: &str) -> String {
    let is_plain = |c: char| c.is_alphanumeric() || r"\/._-+:".contains(c);
    if !text.is_empty() && text.chars().all(is_plain) {
        return text.to_owned();
    }
    let escaped = text.char_indices().map(|(at, c)| match c {
        // The program would parse a trailing backslash as escaping the closing quote.
        '\\' if at + 1 == text.len() => "/".to_owned(),
        // The usual escape is a backtick, but messages enclose suggested commands in backticks.
        c if is_obeyed(c) || "$`\"“”„".contains(c) => format!("$([char]{})", u32::from(c)),
        c => c.to_string(),
    });
    format!("\"{}\"", escaped.collect::<String>())
}

fn posix_word(start: &str, bytes: &[u8]) -> String {
    let is_plain = |c: char| c.is_alphanumeric() || "/._-+:,@".contains(c);
    match std::str::from_utf8(bytes) {
        Ok(text) if !text.is_empty() && text.chars().all(is_plain) => format!("{start}{text}"),
        Ok(text) if !text.contains(is_obeyed) => {
            // Backticks are escaped outside the quotes, so that no name looks like a suggested
            // command.
            let text = text.replace('\'', r"'\''").replace('`', r"'\`'");
            format!("'{start}{text}'")
        }
        // A terminal cannot show these bytes. bash, zsh and ksh read their escapes.
        _ => {
            let escaped = bytes.iter().map(|byte| match char::from(*byte) {
                c if c.is_ascii() && is_plain(c) => c.to_string(),
                _ => format!("\\{byte:03o}"),
            });
            format!("$'{start}{}'", escaped.collect::<String>())
        }
    }
}

#[cfg(test)]
mod tests {
    #[test]
    fn powershell_interprets_no_character_of_a_word() {
        for (text, word) in [
            (r"D:\Work\Zoë\a.txt", r"D:\Work\Zoë\a.txt"),
            ("", r#""""#),
            ("@a,b", r#""@a,b""#),
            (r"it's a\b\", r#""it's a\b/""#),
            ("$a`", r#""$([char]36)a$([char]96)""#),
            ("\"”\n", r#""$([char]34)$([char]8221)$([char]10)""#),
        ] {
            assert_eq!(super::powershell_word(text), word);
        }
    }

    #[test]
    fn no_character_ends_an_element_or_an_attribute() {
        let text = "<a b='\"'>&lt;\u{ffff}";
        assert_eq!(super::markup(text), "&lt;a b='\"'&gt;&amp;lt;\u{fffd}");
        assert_eq!(super::attribute("<'\""), "&lt;&#39;&quot;");
    }
}
