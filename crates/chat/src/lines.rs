//! [`Lines`]: ordered `KEY: VALUE` pairs, one per line.
//!
//! This is LSNP's entire syntax. Implementations differ in the details, so the parser is lenient
//! and records each deviation that it accepted ([`Oddity`]):
//!
//! ```text
//!   TYPE: DM            spaced, as in the RFC
//!   TYPE:DM             tight, as some programs write it
//!   CONTENT: at 10:30   only the first colon counts
//!   FROM: mallory@…     a duplicate key: the first value wins
//! ```
//!
//! The last rule matters: if the last value won, a line break inside a text could forge its sender.
//!
//! Saved state has the same format, so that there is only one parser to trust.

use core::fmt::Display;
use std::borrow::Cow;

/// The maximum number of lines in a message.
pub const MOST_LINES: usize = 64;
/// The maximum length of a key, in bytes.
pub const LONGEST_KEY: usize = 64;
/// The maximum length of a value in bytes, except for `DATA` and `AVATAR_DATA`.
pub const LONGEST_VALUE: usize = 32 << 10;
/// The maximum length of `DATA` and `AVATAR_DATA`, in bytes.
pub const LONGEST_DATA: usize = 64 << 10;

/// The formatting of a line. Some programs parse only one of the two styles.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Style {
    /// `KEY: VALUE`.
    #[default]
    Spaced,
    /// `KEY:VALUE`.
    Tight,
}

/// A deviation from the format that the parser tolerated.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Oddity {
    /// A line without a colon was ignored.
    NoColon,
    /// A line with a duplicate key was ignored.
    Repeated,
    /// Text after the empty line that ends a message was ignored.
    Trailing,
}

/// A parse error.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Flaw {
    /// The input is shorter than 4 bytes.
    Short,
    /// Not UTF-8.
    NoText,
    /// There are too many lines, or a key or value is too long.
    TooLong,
    /// The `TYPE` line is missing or empty.
    NoType,
}

impl Flaw {
    /// Returns a description of the error.
    #[must_use]
    pub const fn why(self) -> &'static str {
        match self {
            Flaw::Short => "shorter than 4 bytes",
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
    /// Creates an empty list.
    #[must_use]
    pub const fn new() -> Self {
        Self(Vec::new())
    }

    /// Parses lines up to the first empty one.
    ///
    /// # Errors
    ///
    /// Fails if the input is too short, is not UTF-8, or exceeds a limit. Other deviations are
    /// tolerated.
    pub fn parse(bytes: &[u8]) -> Result<(Self, Style, Vec<Oddity>), Flaw> {
        if bytes.len() < 4 {
            return Err(Flaw::Short);
        }
        let text = core::str::from_utf8(bytes).map_err(|_| Flaw::NoText)?;
        let mut lines = Self::new();
        let mut style = Style::Tight;
        let mut anomalies = Vec::new();
        let mut rest = text.split('\n');
        for line in rest.by_ref().map(|line| line.trim_end_matches('\r')) {
            if line.is_empty() {
                break;
            }
            if lines.0.len() + anomalies.len() == MOST_LINES {
                return Err(Flaw::TooLong);
            }
            let Some((key, value)) = line.split_once(':') else {
                anomalies.push(Oddity::NoColon);
                continue;
            };
            if value.starts_with(' ') {
                style = Style::Spaced;
            }
            let (key, value) = (trim(key), trim(value));
            if key.len() > LONGEST_KEY || value.len() > max_value_len(key) {
                return Err(Flaw::TooLong);
            }
            if lines.get(key).is_some() {
                anomalies.push(Oddity::Repeated);
            } else {
                lines.0.push((key.to_owned().into(), value.to_owned()));
            }
        }
        if rest.any(|line| !trim(line).is_empty()) {
            anomalies.push(Oddity::Trailing);
        }
        Ok((lines, style, anomalies))
    }

    /// Writes all lines and the empty one that ends them.
    #[must_use]
    pub fn encode(&self, style: Style) -> Vec<u8> {
        let mut text = self.text(style, |_| true);
        text.push('\n');
        text.into_bytes()
    }

    /// Formats the lines whose keys satisfy `wanted`.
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

    /// Returns the value of `key`, ignoring the key's ASCII case.
    #[must_use]
    pub fn get(&self, key: &str) -> Option<&str> {
        let line = self
            .0
            .iter()
            .find(|(known, _)| known.eq_ignore_ascii_case(key));
        line.map(|(_, value)| value.as_str())
    }

    /// Returns the value of `key` as an unsigned integer.
    #[must_use]
    pub fn number(&self, key: &str) -> Option<u64> {
        self.get(key)?.parse().ok()
    }

    /// Sets `key` to `value`, replacing an existing line in place or appending a new one. Line
    /// breaks and NULs in the value become spaces, so that it stays one line.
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

    /// Sets `key` to `value` and returns the lines, for chaining.
    #[must_use]
    pub fn with(mut self, key: &'static str, value: impl Display) -> Self {
        self.set(key, value);
        self
    }

    /// Removes the line with this key and returns its value.
    pub fn take(&mut self, key: &str) -> Option<String> {
        let at = self
            .0
            .iter()
            .position(|(known, _)| known.eq_ignore_ascii_case(key))?;
        Some(self.0.remove(at).1)
    }

    /// Returns all keys and values, in order.
    pub fn iter(&self) -> impl Iterator<Item = (&str, &str)> {
        self.0.iter().map(|(key, value)| (&**key, value.as_str()))
    }
}

/// Trims spaces, tabs and carriage returns. Other whitespace belongs to the text.
fn trim(text: &str) -> &str {
    text.trim_matches([' ', '\t', '\r'])
}

fn max_value_len(key: &str) -> usize {
    if ["DATA", "AVATAR_DATA"]
        .iter()
        .any(|data| key.eq_ignore_ascii_case(data))
    {
        LONGEST_DATA
    } else {
        LONGEST_VALUE
    }
}
