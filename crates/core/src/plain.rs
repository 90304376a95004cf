//! Escapes terminal control characters in untrusted text.
//!
//! File names, agent versions, errors of remote peers and scenario titles are chosen by others.
//! Printed raw, they can clear the screen, hide or reverse the text that follows ("Trojan Source",
//! Boucher and Anderson 2021), or imitate a line of the program's own output. Each such character
//! is replaced by its escape, such as `\u{1b}` or `\n`; all other characters, in any script, are
//! kept.
//!
//! Use [`one_line`] to embed untrusted text in a sentence. The command line also passes all of its
//! output through [`lines`], which cannot tell trusted from untrusted line breaks. Files and JSON
//! hold the original text.

use core::fmt::{self, Display, Write};

/// Displays `text` on one line, with all terminal control characters escaped.
pub const fn one_line<T: Display>(text: T) -> Plain<T> {
    Plain { text, lines: false }
}

/// Displays `text` with terminal control characters escaped, except line feeds and tabs.
pub const fn lines<T: Display>(text: T) -> Plain<T> {
    Plain { text, lines: true }
}

/// Returns whether a terminal would interpret `c` instead of displaying it: a control character, a
/// bidirectional formatting mark, or a Unicode line or paragraph separator.
#[must_use]
pub const fn is_obeyed(c: char) -> bool {
    matches!(
        c,
        '\0'..='\x1f'
            | '\x7f'..='\u{9f}'
            | '\u{61c}'
            | '\u{200e}'
            | '\u{200f}'
            | '\u{2028}'..='\u{202e}'
            | '\u{2066}'..='\u{206f}'
    )
}

/// A wrapper that displays text with terminal control characters escaped.
#[derive(Clone, Copy, Debug)]
pub struct Plain<T> {
    text: T,
    /// Whether line feeds and tabs are left unescaped.
    lines: bool,
}

impl<T: Display> Display for Plain<T> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let lines = self.lines;
        write!(Escaping { out: f, lines }, "{}", self.text)
    }
}

/// A writer that escapes the characters that a terminal would interpret.
struct Escaping<'a, 'b> {
    out: &'a mut fmt::Formatter<'b>,
    /// Whether line feeds and tabs are left unescaped.
    lines: bool,
}

impl Write for Escaping<'_, '_> {
    fn write_str(&mut self, text: &str) -> fmt::Result {
        let mut rest = text;
        while let Some(at) =
            rest.find(|c| is_obeyed(c) && !(self.lines && matches!(c, '\n' | '\t')))
        {
            let (before, from) = rest.split_at(at);
            self.out.write_str(before)?;
            let mut chars = from.chars();
            if let Some(c) = chars.next() {
                write!(self.out, "{}", c.escape_default())?;
            }
            rest = chars.as_str();
        }
        self.out.write_str(rest)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn control_characters_are_escaped() {
        let hostile = "a\x1b[2J\r\u{9b}31m\x07\u{202e}gpj.\u{2069}\x7f";
        let shown = r"a\u{1b}[2J\r\u{9b}31m\u{7}\u{202e}gpj.\u{2069}\u{7f}";
        assert_eq!(one_line(hostile).to_string(), shown);
        assert_eq!(lines(hostile).to_string(), shown);
    }

    #[test]
    fn only_one_line_escapes_line_breaks() {
        let text = "one\n\ttwo\u{2028}";
        assert_eq!(one_line(text).to_string(), r"one\n\ttwo\u{2028}");
        assert_eq!(lines(text).to_string(), "one\n\ttwo\\u{2028}");
    }

    #[test]
    fn names_in_any_alphabet_stay_as_they_are() {
        let names = "Grüße aus Ωmega, شعر, می\u{200c}خواهم, 写真, 👩\u{200d}👧 c:\\new";
        assert_eq!(one_line(names).to_string(), names);
    }
}
