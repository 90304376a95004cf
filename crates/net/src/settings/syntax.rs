//! Parses TOML and YAML settings. Errors give the position, and quote no password.

use std::cell::Cell;
use std::fmt;

use peerglass_core::internal::redact;
use serde::de::{self, DeserializeOwned, DeserializeSeed, MapAccess, SeqAccess, Visitor};

/// Maximum size of a YAML document in bytes, before and after its aliases are expanded.
const MAX_SIZE: usize = 1 << 20;
/// Maximum nesting of YAML's brackets. The parser's time is quadratic in it.
const MAX_DEPTH: usize = 64;

/// A parser's error.
pub(super) struct SyntaxError {
    /// The line and the column, counted from 1.
    position: Option<(usize, usize)>,
    pub(super) why: String,
}

impl From<String> for SyntaxError {
    fn from(why: String) -> Self {
        let position = None;
        Self { position, why }
    }
}

impl fmt::Display for SyntaxError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        if let Some((line, column)) = self.position {
            write!(f, "line {line}, column {column}: ")?;
        }
        f.write_str(&self.why)
    }
}

pub(super) fn from_toml<T: DeserializeOwned>(text: &str) -> Result<T, SyntaxError> {
    toml::from_str(text).map_err(|error| {
        let why = hide_passwords(error.message().to_owned());
        let Some(before) = error.span().and_then(|span| text.get(..span.start)) else {
            return why.into();
        };
        let line = before.matches('\n').count() + 1;
        let column = before.chars().rev().take_while(|c| *c != '\n').count() + 1;
        let position = Some((line, column));
        SyntaxError { position, why }
    })
}

pub(super) fn from_yaml<T: DeserializeOwned>(text: &str) -> Result<T, SyntaxError> {
    if text.len() > MAX_SIZE || nesting(text) > MAX_DEPTH {
        let why = format!(
            "it is larger than 1 MiB or nested more than {MAX_DEPTH} deep: check that it is a \
             settings file"
        );
        return Err(why.into());
    }
    let budget = Cell::new(MAX_SIZE);
    let measured = Size(&budget).deserialize(serde_norway::Deserializer::from_str(text));
    if budget.get() == 0 {
        let why = "its aliases expand to more than 1 MiB: write the values out";
        return Err(why.to_owned().into());
    }
    let parsed = measured.and_then(|()| serde_norway::from_str(text));
    parsed.map_err(|error| describe(&error, text))
}

/// Returns the number of the line that sets `key`, whose parts are separated by dots.
pub(super) fn line_in_yaml(text: &str, key: &str) -> Option<usize> {
    let mut lines = (1..).zip(text.lines()).peekable();
    for part in key.split('.') {
        let sets_it = |line: &str| {
            let code = line.split('#').next().unwrap_or_default();
            let mut keys = code.split([' ', ',', '{']);
            keys.any(|key| key.strip_suffix(':') == Some(part))
        };
        while lines.next_if(|(_, line)| !sets_it(line)).is_some() {}
    }
    lines.next().map(|(number, _)| number)
}

fn nesting(text: &str) -> usize {
    let depths = text.bytes().scan(0usize, |depth, byte| {
        match byte {
            b'[' | b'{' => *depth += 1,
            b']' | b'}' => *depth = depth.saturating_sub(1),
            _ => {}
        }
        Some(*depth)
    });
    depths.max().unwrap_or(0)
}

fn describe(error: &serde_norway::Error, text: &str) -> SyntaxError {
    let why = hide_passwords(error.to_string());
    // The message starts with the keys that lead to the value, unquoted.
    let why = match why.split_once(": ") {
        Some((keys, rest)) => format!("{}: {rest}", redact::address(keys)),
        None => why,
    };
    let Some(at) = error.location() else {
        return why.into();
    };
    let (line, column) = (at.line(), at.column());
    let why = why.replacen(&format!(" at line {line} column {column}"), "", 1);
    let source = text.lines().nth(line.saturating_sub(1)).unwrap_or_default();
    let has_tab = source.trim_start_matches(' ').starts_with('\t');
    let remedy = has_tab.then_some(": indent with spaces, not tabs");
    let remedy = remedy.unwrap_or_default();
    SyntaxError {
        position: Some((line, column)),
        why: why + remedy,
    }
}

/// Removes the login from the value that a parser's message quotes: it may be that of a proxy.
fn hide_passwords(mut why: String) -> String {
    if let Some(quote) = why.find(['"', '`']) {
        let (mark, rest) = why[quote..].split_at(1);
        let length = rest
            .rfind(&format!("{mark}, expected"))
            .or_else(|| rest.rfind(mark));
        let quoted = &rest[..length.unwrap_or(rest.len())];
        let range = quote + 1..quote + 1 + quoted.len();
        let shown = redact::address(quoted);
        why.replace_range(range, &shown);
    }
    why
}

/// Walks a document without building it, and subtracts its size from a budget. The parser limits
/// the number of aliases, but not the size of what they repeat.
#[derive(Clone, Copy)]
struct Size<'a>(&'a Cell<usize>);

impl Size<'_> {
    fn spend<E: de::Error>(self, bytes: usize) -> Result<(), E> {
        self.0.set(self.0.get().saturating_sub(bytes + 1));
        match self.0.get() {
            0 => Err(E::custom("too large")),
            _ => Ok(()),
        }
    }
}

impl<'de> DeserializeSeed<'de> for Size<'_> {
    type Value = ();

    fn deserialize<D: de::Deserializer<'de>>(self, deserializer: D) -> Result<(), D::Error> {
        deserializer.deserialize_any(self)
    }
}

impl<'de> Visitor<'de> for Size<'_> {
    type Value = ();

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("a plain value, without a tag")
    }

    fn visit_str<E: de::Error>(self, text: &str) -> Result<(), E> {
        self.spend(text.len())
    }

    // A number may later be deserialized as a string. Its length is unknown here, so a fixed size
    // is charged.
    fn visit_f64<E: de::Error>(self, _: f64) -> Result<(), E> {
        self.spend(256)
    }

    fn visit_i64<E: de::Error>(self, _: i64) -> Result<(), E> {
        self.visit_f64(0.0)
    }

    fn visit_u64<E: de::Error>(self, _: u64) -> Result<(), E> {
        self.visit_f64(0.0)
    }

    fn visit_bool<E: de::Error>(self, _: bool) -> Result<(), E> {
        self.spend(0)
    }

    fn visit_none<E: de::Error>(self) -> Result<(), E> {
        self.spend(0)
    }

    fn visit_unit<E: de::Error>(self) -> Result<(), E> {
        self.spend(0)
    }

    fn visit_seq<A: SeqAccess<'de>>(self, mut items: A) -> Result<(), A::Error> {
        while items.next_element_seed(self)?.is_some() {}
        self.spend(0)
    }

    fn visit_map<A: MapAccess<'de>>(self, mut entries: A) -> Result<(), A::Error> {
        while entries.next_entry_seed(self, self)?.is_some() {}
        self.spend(0)
    }
}
