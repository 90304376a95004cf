//! Evaluation of a filter on a record.
//!
//! A condition on a missing value, or on values that cannot be compared (text with a number), is
//! false, even with `!=`. So `other != 7` keeps the records whose other peer is not 7, while
//! `not other == 7` also keeps those without one.

use core::cmp::Ordering;
use core::fmt::Write as _;
use std::borrow::Cow;

use peerglass_core::{Peer, Value};

use super::Look;
use super::tree::{Check, Column, Comparison, Expr, Literal, Member, Place, ValueType};
use crate::Kind;

/// The needle length above which naive search could be slow, so that the standard library's linear
/// search is worth copying the text.
const LONG: usize = 32;

/// Returns whether `row` satisfies `expr`.
pub(super) fn holds<L: Look + ?Sized>(expr: &Expr, row: &L) -> bool {
    match expr {
        Expr::And(all) => all.iter().all(|part| holds(part, row)),
        Expr::Or(any) => any.iter().any(|part| holds(part, row)),
        Expr::Not(inner) => !holds(inner, row),
        Expr::Has(Place::Field(name)) => row.field(name).is_some(),
        Expr::Has(Place::Column(column)) if column.value_type() == ValueType::Text => {
            text(*column, row).is_some()
        }
        Expr::Has(Place::Column(column)) => number(*column, row).is_some(),
        Expr::Test(Place::Field(name), check) => {
            row.field(name).is_some_and(|value| check.passes(&value))
        }
        Expr::Test(Place::Column(column), check) if column.value_type() == ValueType::Text => {
            text(*column, row).is_some_and(|text| check.passes_text(&text))
        }
        Expr::Test(Place::Column(column), check) => {
            number(*column, row).is_some_and(|number| check.passes_number(number))
        }
        Expr::Search(needle) => search(needle, row),
    }
}

/// Returns the value of a numeric column: a number, time (in nanoseconds), peer or size (in bytes).
fn number<L: Look + ?Sized>(column: Column, row: &L) -> Option<u64> {
    let id = |peer: Peer| u64::from(peer.0);
    match column {
        Column::Seq => Some(row.seq()),
        Column::Time => Some(row.time().as_nanos()),
        Column::Peer => Some(id(row.peer())),
        Column::Other => row.other().map(id),
        Column::From => ends(row).map(|(from, _)| id(from)),
        Column::To => ends(row).map(|(_, to)| id(to)),
        Column::Cause => row.cause(),
        Column::Size => row.bytes(),
        Column::Kind | Column::Type | Column::Proto | Column::Why | Column::Operation => None,
    }
}

/// Returns the sender and the receiver of a message.
fn ends<L: Look + ?Sized>(row: &L) -> Option<(Peer, Peer)> {
    match row.which() {
        Some(Kind::Sent | Kind::Dropped) => Some((row.peer(), row.other()?)),
        Some(Kind::Received) => Some((row.other()?, row.peer())),
        _ => None,
    }
}

fn text<L: Look + ?Sized>(column: Column, row: &L) -> Option<Cow<'_, str>> {
    match column {
        Column::Kind => Some(Cow::Borrowed(row.kind())),
        Column::Type => row.name().map(Cow::Borrowed),
        Column::Proto => row.protocol().map(Cow::Borrowed),
        Column::Why => row.why().map(Cow::Borrowed),
        Column::Operation => row.operation(),
        _ => None,
    }
}

/// Returns whether one of the texts of `row` contains `needle`: kind, name, protocol, reason,
/// operation, the two peers, and the names and values of all fields.
fn search<L: Look + ?Sized>(needle: &str, row: &L) -> bool {
    let columns = [
        Column::Type,
        Column::Why,
        Column::Kind,
        Column::Operation,
        Column::Proto,
    ];
    let mut shown = String::new();
    let mut peer = |peer: Peer| {
        shown.clear();
        // Writing to a string cannot fail.
        let _ = write!(shown, "{peer}");
        contains(&shown, needle)
    };
    columns
        .into_iter()
        .any(|column| text(column, row).is_some_and(|text| contains(&text, needle)))
        || peer(row.peer())
        || row.other().is_some_and(peer)
        || row.fields(&mut |name, value| contains(name, needle) || value_contains(value, needle))
}

/// Returns whether the displayed form of `value`, or of any element of a list, contains `needle`.
fn value_contains(value: &Value, needle: &str) -> bool {
    match value {
        Value::Text(text) => contains(text, needle),
        Value::List(list) => list.iter().any(|element| value_contains(element, needle)),
        other => contains(&other.to_string(), needle),
    }
}

/// Returns whether `text` contains the lower-case `needle`, ignoring ASCII case.
fn contains(text: &str, needle: &str) -> bool {
    if needle.len() > LONG {
        return text.to_ascii_lowercase().contains(needle);
    }
    let Some((first, rest)) = needle.as_bytes().split_first() else {
        return true;
    };
    // Most positions already differ in the first letter.
    text.as_bytes()
        .windows(needle.len())
        .any(|part| part[0].to_ascii_lowercase() == *first && part[1..].eq_ignore_ascii_case(rest))
}

impl Check {
    pub(super) fn passes_number(&self, number: u64) -> bool {
        let compare = |literal: &Literal| literal.ordinal().map(|ordinal| number.cmp(&ordinal));
        match self {
            Check::Compare(comparison, literal) => {
                compare(literal).is_some_and(|order| comparison.holds(order))
            }
            Check::In(members) => members.iter().any(|member| member.includes(compare)),
            Check::Contains(_) | Check::StartsWith(_) | Check::Like(_) => false,
        }
    }

    pub(super) fn passes_text(&self, text: &str) -> bool {
        let compare = |literal: &Literal| {
            if let Literal::Text(wanted) = literal {
                Some(text.cmp(wanted))
            } else {
                None
            }
        };
        match self {
            Check::Compare(comparison, literal) => {
                compare(literal).is_some_and(|order| comparison.holds(order))
            }
            Check::In(members) => members.iter().any(|member| member.includes(compare)),
            Check::Contains(Literal::Text(part)) => text.contains(&**part),
            Check::Contains(_) => false,
            Check::StartsWith(beginning) => text.starts_with(&**beginning),
            Check::Like(needle) => contains(text, needle),
        }
    }

    fn passes(&self, value: &Value) -> bool {
        let compare = |literal: &Literal| order(value, literal);
        match (self, value) {
            (Check::Compare(comparison, literal), _) => {
                compare(literal).is_some_and(|order| comparison.holds(order))
            }
            (Check::In(members), _) => members.iter().any(|member| member.includes(compare)),
            (Check::Contains(literal), Value::List(list)) => list
                .iter()
                .any(|element| order(element, literal) == Some(Ordering::Equal)),
            (Check::StartsWith(beginning), Value::Key(key)) => hex(&key.to_bytes())
                .take(beginning.len())
                .eq(lower(beginning)),
            (Check::StartsWith(beginning), Value::Bytes(bytes)) => {
                hex(bytes).take(beginning.len()).eq(lower(beginning))
            }
            (Check::Like(needle), value) => value_contains(value, needle),
            (check, Value::Text(text)) => check.passes_text(text),
            (Check::Contains(_) | Check::StartsWith(_), _) => false,
        }
    }
}

impl Comparison {
    fn holds(self, order: Ordering) -> bool {
        match self {
            Comparison::Equal => order.is_eq(),
            Comparison::Unequal => order.is_ne(),
            Comparison::Less => order.is_lt(),
            Comparison::AtMost => order.is_le(),
            Comparison::Greater => order.is_gt(),
            Comparison::AtLeast => order.is_ge(),
        }
    }
}

impl Member {
    /// Returns whether this member contains a value. `compare` compares the value with a literal.
    fn includes(&self, compare: impl Fn(&Literal) -> Option<Ordering>) -> bool {
        match self {
            Member::One(literal) => compare(literal).is_some_and(Ordering::is_eq),
            Member::Range { from, to } => {
                compare(from).is_some_and(Ordering::is_ge)
                    && compare(to).is_some_and(Ordering::is_lt)
            }
            Member::Inclusive { from, to } => {
                compare(from).is_some_and(Ordering::is_ge)
                    && compare(to).is_some_and(Ordering::is_le)
            }
        }
    }
}

/// Compares a field's value with a literal; `None` if their types are incompatible.
fn order(value: &Value, literal: &Literal) -> Option<Ordering> {
    match (value, literal) {
        (Value::Bool(a), Literal::Bool(b)) => Some(a.cmp(b)),
        (Value::Number(a), Literal::Number(b) | Literal::Size(b)) => Some(a.cmp(b)),
        (Value::Number(a), Literal::Real(b)) => (*a as f64).partial_cmp(b),
        (Value::Real(a), Literal::Number(b) | Literal::Size(b)) => a.partial_cmp(&(*b as f64)),
        (Value::Real(a), Literal::Real(b)) => a.partial_cmp(b),
        (Value::Peer(a), Literal::Peer(b)) => Some(a.0.cmp(b)),
        (Value::Peer(a), Literal::Number(b)) => Some(u64::from(a.0).cmp(b)),
        (Value::Time(a), Literal::Time(b)) => Some(a.as_nanos().cmp(b)),
        (Value::Duration(a), Literal::Time(b)) => Some(a.as_nanos().cmp(&u128::from(*b))),
        (Value::Text(a), Literal::Text(b)) => Some(a.as_str().cmp(b)),
        (Value::Key(a), Literal::Text(b)) => Some(hex(&a.to_bytes()).cmp(lower(b))),
        (Value::Bytes(a), Literal::Text(b)) => Some(hex(a).cmp(lower(b))),
        _ => None,
    }
}

/// Returns the hexadecimal digits of `bytes`, as records show them.
fn hex(bytes: &[u8]) -> impl Iterator<Item = u8> {
    data_encoding::HEXLOWER
        .encode(bytes)
        .into_bytes()
        .into_iter()
}

fn lower(text: &str) -> impl Iterator<Item = u8> {
    text.bytes().map(|byte| byte.to_ascii_lowercase())
}
