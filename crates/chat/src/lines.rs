//! [`Lines`]: ordered `KEY: VALUE` pairs, one per line.
//!
//! This is LSNP's entire syntax. Implementations differ in the details, so the parser is lenient
//! and records each deviation that it accepted ([`Oddity`]):
//!
//! ```text
//!   TYPE: DM            spaced, as the RFC has it
//!   TYPE:DM             tight, as others write
//!   CONTENT: at 10:30   only the first colon counts
//!   FROM: mallory@…     a key that was there already: the first one stays
//! ```
//!
//! The last rule matters: if the last value won, a line break inside a text could forge its sender.
//!
//! Saved state has the same format, so that there is only one parser to trust.

use core::fmt::Display;
use std::borrow::Cow;

/// At most so many lines are read.
pub const MOST_LINES: usize = 64;
/// Longer keys are nobody's.
pub const LONGEST_KEY: usize = 64;
/// The longest value, but for those that hold data.
pub const LONGEST_VALUE: usize = 32 << 10;
/// The longest value of `DATA` and `AVATAR_DATA`.
pub const LONGEST_DATA: usize = 64 << 10;

/// How lines are written. Some programs read only the one, some only the other.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Style {
    /// `KEY: VALUE`.
    #[default]
    Spaced,
    /// `KEY:VALUE`.
    Tight,
}

/// Something that was forgiven.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Oddity {
    /// A line without a colon, left out.
    NoColon,
    /// A key that was there already, left out.
    Repeated,
    /// More text after the empty line that ends a message, left out.
    Trailing,
}

/// Why bytes are no lines at all.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Flaw {
    /// Too few bytes to say anything.
    Short,
    /// Not UTF-8.
    NoText,
    /// More lines than anybody needs, or longer ones.
    TooLong,
    /// No line says of what type it is.
    NoType,
}

impl Flaw {
    /// The reason in words.
    #[must_use]
    pub const fn why(self) -> &'static str {
        match self {
            Flaw::Short => "too short to say anything",
            Flaw::NoText => "not UTF-8",
            Flaw::TooLong => "more or longer lines than allowed",
            Flaw::NoType => "no TYPE line",
        }
    }
}

/// Keys with their values, in order.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Lines(Vec<(Cow<'static, str>, String)>);

impl Lines {
    /// None yet.
    #[must_use]
    pub const fn new() -> Self {
        Self(Vec::new())
    }

    /// Reads lines up to the first empty one.
    ///
    /// # Errors
    ///
    /// When the bytes are no text, or too much of it. Everything else is forgiven.
    pub fn parse(bytes: &[u8]) -> Result<(Self, Style, Vec<Oddity>), Flaw> {
        if bytes.len() < 4 {
            return Err(Flaw::Short);
        }
        let text = core::str::from_utf8(bytes).map_err(|_| Flaw::NoText)?;
        let (mut lines, mut style, mut odd) = (Self::new(), Style::Tight, Vec::new());
        let mut rest = text.split('\n');
        for line in rest.by_ref().map(|line| line.trim_end_matches('\r')) {
            if line.is_empty() {
                break;
            }
            if lines.0.len() + odd.len() == MOST_LINES {
                return Err(Flaw::TooLong);
            }
            let Some((key, value)) = line.split_once(':') else {
                odd.push(Oddity::NoColon);
                continue;
            };
            if value.starts_with(' ') {
                style = Style::Spaced;
            }
            let (key, value) = (trim(key), trim(value));
            if key.len() > LONGEST_KEY || value.len() > longest(key) {
                return Err(Flaw::TooLong);
            }
            if lines.get(key).is_some() {
                odd.push(Oddity::Repeated);
            } else {
                lines.0.push((key.to_owned().into(), value.to_owned()));
            }
        }
        if rest.any(|line| !trim(line).is_empty()) {
            odd.push(Oddity::Trailing);
        }
        Ok((lines, style, odd))
    }

    /// Writes all lines and the empty one that ends them.
    #[must_use]
    pub fn encode(&self, style: Style) -> Vec<u8> {
        let mut text = self.text(style, |_| true);
        text.push('\n');
        text.into_bytes()
    }

    /// The lines whose keys are `wanted`.
    pub(crate) fn text(&self, style: Style, wanted: impl Fn(&str) -> bool) -> String {
        let colon = match style {
            Style::Spaced => ": ",
            Style::Tight => ":",
        };
        let wanted = self.0.iter().filter(|(key, _)| wanted(key));
        wanted.fold(String::new(), |text, (key, value)| {
            text + key + colon + value + "\n"
        })
    }

    /// The value of `key`, in whatever case the key was written.
    #[must_use]
    pub fn get(&self, key: &str) -> Option<&str> {
        let line = self
            .0
            .iter()
            .find(|(known, _)| known.eq_ignore_ascii_case(key));
        line.map(|(_, value)| value.as_str())
    }

    /// The value of `key` as a whole number.
    #[must_use]
    pub fn number(&self, key: &str) -> Option<u64> {
        self.get(key)?.parse().ok()
    }

    /// Puts `value` under `key`: in the place of what stood there, else at the end. A value is one
    /// line whatever it holds: line ends in it become spaces.
    pub fn set(&mut self, key: &'static str, value: impl Display) {
        let value = trim(&value.to_string()).replace(['\n', '\r', '\0'], " ");
        match self
            .0
            .iter_mut()
            .find(|(known, _)| known.eq_ignore_ascii_case(key))
        {
            Some(line) => line.1 = value,
            None => self.0.push((key.into(), value)),
        }
    }

    /// The same lines with one more.
    #[must_use]
    pub fn with(mut self, key: &'static str, value: impl Display) -> Self {
        self.set(key, value);
        self
    }

    /// Takes the line with this key out.
    pub fn take(&mut self, key: &str) -> Option<String> {
        let at = self
            .0
            .iter()
            .position(|(known, _)| known.eq_ignore_ascii_case(key))?;
        Some(self.0.remove(at).1)
    }

    /// Every line, in order.
    pub fn iter(&self) -> impl Iterator<Item = (&str, &str)> {
        self.0.iter().map(|(key, value)| (&**key, value.as_str()))
    }
}

/// Other white space than this is part of a text.
fn trim(text: &str) -> &str {
    text.trim_matches([' ', '\t', '\r'])
}

fn longest(key: &str) -> usize {
    if ["DATA", "AVATAR_DATA"]
        .iter()
        .any(|data| key.eq_ignore_ascii_case(data))
    {
        LONGEST_DATA
    } else {
        LONGEST_VALUE
    }
}
