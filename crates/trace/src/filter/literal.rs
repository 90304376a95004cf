//! Literals as users write them: numbers, times and sizes with units, peers, words and strings.
//!
//! A column determines how a value is read: `7` is a peer beside `peer`. A field may hold any type,
//! so there the form of the word decides: `7` is a number, `p7` a peer, `1.5` a real, `2s` a time,
//! `1KiB` a size, `true` a boolean, and everything else, including keys and CIDs, is text. A quoted
//! value is always text.

use core::fmt;

use peerglass_core::internal::quantity::{Notation, Quantity};

use super::error::{Problem, excerpt};
use super::lexer::word_length;
use super::nearest::nearest;
use super::protocol;
use super::tree::{Column, Literal, Place, ValueType, put_text};
use crate::What;

/// The grammar's reserved words.
pub(super) const KEYWORDS: [&str; 7] = ["and", "or", "not", "in", "contains", "has", "any"];

/// A unit's symbol, and its size in the smallest unit.
type Unit = (&'static str, u64);

/// The time units, smallest first. The aliases at the end are not used for output.
const TIMES: [Unit; 8] = [
    ("ns", 1),
    ("us", 1_000),
    ("ms", 1_000_000),
    ("s", 1_000_000_000),
    ("min", 60_000_000_000),
    ("h", 3_600_000_000_000),
    ("µs", 1_000),
    ("μs", 1_000),
];
const SIZES: [Unit; 7] = [
    ("B", 1),
    ("KiB", 1 << 10),
    ("MiB", 1 << 20),
    ("GiB", 1 << 30),
    ("kB", 1_000),
    ("MB", 1_000_000),
    ("GB", 1_000_000_000),
];

/// Parses a value that is compared with `place`.
pub(super) fn read(place: &Place, text: &str, quoted: bool) -> Result<Literal, Problem> {
    let wrong = |what, allowed| Problem::Value {
        found: excerpt(text),
        what,
        allowed,
    };
    match (place.value_type(), place) {
        (ValueType::Any, _) if quoted => Ok(Literal::Text(text.to_owned())),
        (ValueType::Any, _) => classify(text),
        (ValueType::Number, _) => integer(text)
            .ok_or_else(|| {
                wrong(
                    "number of a record",
                    "write digits, as in `seq == 17`".to_owned(),
                )
            })?
            .map(Literal::Number),
        (ValueType::Peer, _) => {
            peer(text).ok_or_else(|| wrong("peer", "write `7` or `p7`".to_owned()))?
        }
        (ValueType::Time, _) => time(text)
            .ok_or_else(|| wrong("time", quantity_hint(text, "s", &TIMES)))?
            .map(Literal::Time),
        // A size without a unit is in bytes, the only likely meaning. A time without one could be
        // in seconds or nanoseconds.
        (ValueType::Size, _) => integer(text)
            .or_else(|| size(text))
            .ok_or_else(|| wrong("size", quantity_hint(text, "KiB", &SIZES)))?
            .map(Literal::Size),
        (ValueType::Text, Place::Column(column)) => word(*column, text, quoted),
        (ValueType::Text, Place::Field(_)) => Ok(Literal::Text(text.to_owned())),
    }
}

/// Parses a value for a text column, and validates it if the column's values are known.
fn word(column: Column, text: &str, quoted: bool) -> Result<Literal, Problem> {
    let wrong = |what, allowed| {
        Err(Problem::Value {
            found: excerpt(text),
            what,
            allowed,
        })
    };
    match column {
        Column::Kind if !What::NAMES.contains(&text) => wrong(
            "kind of record",
            choices_hint(nearest(text, What::NAMES), &What::NAMES),
        ),
        Column::Proto if !quoted => match protocol::suggestion(text) {
            Some(suggestion) => wrong(
                "protocol",
                format!(
                    "did you mean `{suggestion}`? For your own protocol of that name, use \
                     quotes, as in `proto == \"{}\"`",
                    excerpt(text)
                ),
            ),
            None => Ok(Literal::Text(text.to_owned())),
        },
        Column::Operation
            if !text
                .split_once('#')
                .is_some_and(|(protocol, number)| !protocol.is_empty() && is_digits(number)) =>
        {
            wrong(
                "operation",
                "write `operation == kad#7` for one, `proto == kad && kind == \
                                step` for all of a protocol"
                    .to_owned(),
            )
        }
        _ => Ok(Literal::Text(text.to_owned())),
    }
}

/// Formats a hint: the suggestion, if any, and all allowed values.
fn choices_hint(suggestion: Option<&str>, all: &[&str]) -> String {
    let all = all.join(", ");
    suggestion.map_or_else(
        || format!("there are {all}"),
        |suggestion| format!("did you mean `{suggestion}`? There are {all}"),
    )
}

/// Infers the type of a word that is compared with a field.
fn classify(text: &str) -> Result<Literal, Problem> {
    let as_text = || Ok(Literal::Text(text.to_owned()));
    if matches!(text, "true" | "false") {
        return Ok(Literal::Bool(text == "true"));
    }
    if text.len() == 64 && text.bytes().all(|byte| byte.is_ascii_hexdigit()) {
        return as_text();
    }
    if let Some(number) = integer(text) {
        return number.map(Literal::Number);
    }
    if let Some(peer) = text.starts_with('p').then(|| peer(text)).flatten() {
        return peer;
    }
    if let Some(real) = real(text) {
        return real.map(Literal::Real);
    }
    match (time(text), size(text)) {
        (Some(time), _) => time.map(Literal::Time),
        (None, Some(size)) => size.map(Literal::Size),
        (None, None) => as_text(),
    }
}

/// Returns whether `text` would be parsed as something else without quotes.
pub(super) fn needs_quotes(text: &str) -> bool {
    let word = !text.is_empty() && word_length(text) == text.len() && !KEYWORDS.contains(&text);
    !word || !matches!(classify(text), Ok(Literal::Text(_)))
}

fn is_digits(text: &str) -> bool {
    !text.is_empty() && text.bytes().all(|byte| byte.is_ascii_digit())
}

fn too_large(text: &str, what: &'static str) -> Problem {
    Problem::TooLarge {
        found: excerpt(text),
        what,
    }
}

fn integer(text: &str) -> Option<Result<u64, Problem>> {
    is_digits(text).then(|| {
        text.parse()
            .map_err(|_| too_large(text, "a number of 64 bits"))
    })
}

fn peer(text: &str) -> Option<Result<Literal, Problem>> {
    let digits = text.strip_prefix('p').unwrap_or(text);
    is_digits(digits).then(|| {
        digits
            .parse()
            .map(Literal::Peer)
            .map_err(|_| too_large(text, "the number of a peer, which has 32 bits"))
    })
}

/// Parses a number that has a decimal point or is negative. Exponents are not accepted: `1e5` may
/// be the prefix of a key.
fn real(text: &str) -> Option<Result<f64, Problem>> {
    let unsigned = text.strip_prefix('-').unwrap_or(text);
    let negative = unsigned.len() < text.len();
    let digits = unsigned
        .split_once('.')
        .map_or(negative && is_digits(unsigned), |(integer, part)| {
            is_digits(integer) && is_digits(part)
        });
    let number = digits.then(|| text.parse::<f64>().ok()).flatten()?;
    Some(if number.is_finite() {
        Ok(number)
    } else {
        Err(too_large(text, "a real number"))
    })
}

fn time(text: &str) -> Option<Result<u64, Problem>> {
    quantity(text, &TIMES, "a time: the maximum is 584 years")
}

fn size(text: &str) -> Option<Result<u64, Problem>> {
    quantity(text, &SIZES, "a size of 64 bits")
}

/// Parses an integer or decimal number with a unit; `None` for anything else. Fractions of the
/// smallest unit are truncated.
fn quantity(text: &str, units: &[Unit], what: &'static str) -> Option<Result<u64, Problem>> {
    let quantity = Quantity::split(text, Notation::Strict);
    let factor = quantity.factor(units)?;
    // A malformed number is not a quantity at all; a valid one can only be too large.
    quantity.real()?;
    let amount = quantity
        .times(factor)
        .and_then(|amount| u64::try_from(amount).ok());
    Some(amount.ok_or_else(|| too_large(text, what)))
}

/// Returns whether `word` is a unit of time or size.
pub(super) fn is_unit(word: &str) -> bool {
    TIMES.iter().chain(&SIZES).any(|(name, _)| *name == word)
}

/// Explains why `text` is not a valid quantity, and suggests a fix.
fn quantity_hint(text: &str, usual: &str, units: &[Unit]) -> String {
    let all = units
        .iter()
        .map(|(name, _)| *name)
        .filter(|name| name.is_ascii())
        .collect::<Vec<_>>();
    let quantity = Quantity::split(text, Notation::Strict);
    match (quantity.number(), quantity.unit()) {
        ("", _) => format!(
            "write a number and a unit, as in `3{usual}`; {}",
            choices_hint(None, &all)
        ),
        (number, "") => format!(
            "it needs a unit, as in `{}{usual}`; {}",
            excerpt(number),
            choices_hint(None, &all)
        ),
        (number, unit) => {
            let suggestion = nearest(unit, all.iter().copied())
                .map(|suggestion| format!("{}{suggestion}", excerpt(number)));
            choices_hint(suggestion.as_deref(), &all)
        }
    }
}

impl Literal {
    /// Returns the value as an integer for ordering; `None` for reals, booleans and text.
    pub(super) fn ordinal(&self) -> Option<u64> {
        match self {
            Literal::Number(v) | Literal::Size(v) | Literal::Time(v) => Some(*v),
            Literal::Peer(v) => Some(u64::from(*v)),
            Literal::Real(_) | Literal::Bool(_) | Literal::Text(_) => None,
        }
    }
}

impl fmt::Display for Literal {
    /// Writes the literal in filter syntax.
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Literal::Bool(v) => write!(f, "{v}"),
            Literal::Number(v) => write!(f, "{v}"),
            // `Display` omits the decimal point of an integral real.
            Literal::Real(v) if v.fract() == 0.0 => write!(f, "{v}.0"),
            Literal::Real(v) => write!(f, "{v}"),
            Literal::Size(v) => put_quantity(f, *v, &SIZES[..4]),
            Literal::Time(v) => put_quantity(f, *v, &TIMES[..6]),
            Literal::Peer(v) => write!(f, "p{v}"),
            Literal::Text(v) => put_text(f, v),
        }
    }
}

/// Writes `amount` in the largest of `units` that holds it exactly.
fn put_quantity(f: &mut fmt::Formatter<'_>, amount: u64, units: &[Unit]) -> fmt::Result {
    let (unit, factor) = units
        .iter()
        .rev()
        .find(|(_, factor)| amount > 0 && amount.is_multiple_of(*factor))
        .unwrap_or(&units[0]);
    write!(f, "{}{unit}", amount / factor)
}
