//! [`Expr`]: the syntax tree of a filter, and its canonical text.
//!
//! A tree only comes from the parser, so it is always well typed: a column is compared with values
//! of its own type, `time` with times and `peer` with peers. Nested conjunctions are flattened
//! (`a && (b && c)` is one [`Expr::And`] of three), so a tree is as deep as its text has
//! parentheses and negations, and no deeper.
//!
//! The canonical text uses `&&`, `||` and `not`, the fewest parentheses, the largest units that
//! represent a quantity exactly, and quotes only where needed. It parses to the same tree.

use core::fmt;

use super::literal::needs_quotes;
use super::protocol;

/// A condition on a record.
#[derive(Clone, Debug, PartialEq)]
pub enum Expr {
    /// A conjunction of at least two conditions, none of which is an `And`.
    And(Vec<Expr>),
    /// A disjunction of at least two conditions, none of which is an `Or`.
    Or(Vec<Expr>),
    /// A negation.
    Not(Box<Expr>),
    /// The record has this column or field: `has cause`.
    Has(Place),
    /// The record has this column or field, and it passes: `size > 1KiB`.
    Test(Place, Check),
    /// Some text of the record contains this lower-case string, ignoring case: `any ~ "timeout"`.
    Search(String),
}

/// The part of a record that a condition tests.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Place {
    /// A column.
    Column(Column),
    /// The field with this name.
    Field(String),
}

/// A column of a record.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Column {
    /// The sequence number.
    Seq,
    /// The timestamp.
    Time,
    /// The peer that the record belongs to.
    Peer,
    /// The other peer.
    Other,
    /// The message's sender.
    From,
    /// The message's receiver.
    To,
    /// The sequence number of the record that caused this one.
    Cause,
    /// One of [`What::NAMES`](crate::What::NAMES).
    Kind,
    /// The name of the message, command, event, timer, step or fault.
    Type,
    /// The protocol of the message, timer or step.
    Proto,
    /// The size of the message on the wire.
    Size,
    /// The reason or detail.
    Why,
    /// The operation that a step belongs to, as `kad#7`.
    Operation,
}

/// The type of a column's values.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum ValueType {
    Number,
    Time,
    Peer,
    Size,
    Text,
    /// Any type; only for fields.
    Any,
}

impl Column {
    /// All columns, in the order in which they are listed to users.
    pub const ALL: [Column; 13] = [
        Column::Seq,
        Column::Time,
        Column::Peer,
        Column::Other,
        Column::From,
        Column::To,
        Column::Cause,
        Column::Kind,
        Column::Type,
        Column::Proto,
        Column::Size,
        Column::Why,
        Column::Operation,
    ];

    /// Returns the column's name in a filter.
    #[must_use]
    pub const fn name(self) -> &'static str {
        match self {
            Column::Seq => "seq",
            Column::Time => "time",
            Column::Peer => "peer",
            Column::Other => "other",
            Column::From => "from",
            Column::To => "to",
            Column::Cause => "cause",
            Column::Kind => "kind",
            Column::Type => "type",
            Column::Proto => "proto",
            Column::Size => "size",
            Column::Why => "why",
            Column::Operation => "operation",
        }
    }

    /// Looks up a column by its name in filters or in tables ([`View`](crate::View)).
    pub(super) fn called(name: &str) -> Option<Column> {
        match name {
            "name" => Some(Column::Type),
            "bytes" => Some(Column::Size),
            _ => Column::ALL.into_iter().find(|column| column.name() == name),
        }
    }

    pub(super) const fn value_type(self) -> ValueType {
        match self {
            Column::Seq | Column::Cause => ValueType::Number,
            Column::Time => ValueType::Time,
            Column::Peer | Column::Other | Column::From | Column::To => ValueType::Peer,
            Column::Size => ValueType::Size,
            Column::Kind | Column::Type | Column::Proto | Column::Why | Column::Operation => {
                ValueType::Text
            }
        }
    }
}

impl Place {
    pub(super) const fn value_type(&self) -> ValueType {
        match self {
            Place::Column(column) => column.value_type(),
            Place::Field(_) => ValueType::Any,
        }
    }
}

/// A test of a value.
#[derive(Clone, Debug, PartialEq)]
pub enum Check {
    /// A comparison: `== 7`.
    Compare(Comparison, Literal),
    /// Membership in a non-empty set of values and ranges: `in {1, 4..9}`.
    In(Vec<Member>),
    /// A list has this element, or a string has this substring: `contains p7`.
    Contains(Literal),
    /// A string, key or byte string has this prefix: `^= GET_`.
    StartsWith(String),
    /// The value's text contains this lower-case string, ignoring ASCII case: `~ timeout`.
    Like(String),
}

/// A comparison operator.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Comparison {
    /// `==`
    Equal,
    /// `!=`
    Unequal,
    /// `<`
    Less,
    /// `<=`
    AtMost,
    /// `>`
    Greater,
    /// `>=`
    AtLeast,
}

impl Comparison {
    /// Returns the operator's symbol.
    #[must_use]
    pub const fn sign(self) -> &'static str {
        match self {
            Comparison::Equal => "==",
            Comparison::Unequal => "!=",
            Comparison::Less => "<",
            Comparison::AtMost => "<=",
            Comparison::Greater => ">",
            Comparison::AtLeast => ">=",
        }
    }
}

/// A member of a set.
#[derive(Clone, Debug, PartialEq)]
pub enum Member {
    /// A single value.
    One(Literal),
    /// A half-open range: `3..9`.
    Range {
        /// The start, inclusive.
        from: Literal,
        /// The end, exclusive.
        to: Literal,
    },
    /// An inclusive range: `3..=9`.
    Inclusive {
        /// The start, inclusive.
        from: Literal,
        /// The end, inclusive.
        to: Literal,
    },
}

/// A value as written in a filter.
#[derive(Clone, Debug, PartialEq)]
pub enum Literal {
    /// `true`, `false`.
    Bool(bool),
    /// A whole number.
    Number(u64),
    /// A finite number that has a decimal point or is negative.
    Real(f64),
    /// A number of bytes, with a unit.
    Size(u64),
    /// A time or a duration, in nanoseconds.
    Time(u64),
    /// A peer.
    Peer(u32),
    /// A word or a quoted string.
    Text(String),
}

impl fmt::Display for Expr {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Expr::Or(any) => separated(f, any, " || "),
            Expr::And(all) => {
                for (i, part) in all.iter().enumerate() {
                    f.write_str(if i > 0 { " && " } else { "" })?;
                    part.put(f, matches!(part, Expr::Or(_)))?;
                }
                Ok(())
            }
            Expr::Not(inner) => {
                f.write_str("not ")?;
                inner.put(f, matches!(**inner, Expr::Or(_) | Expr::And(_)))
            }
            Expr::Has(place) => write!(f, "has {place}"),
            Expr::Test(place, check) => {
                write!(f, "{place} ")?;
                check.put(f, matches!(place, Place::Column(Column::Proto)))
            }
            Expr::Search(text) => {
                f.write_str("any ~ ")?;
                put_text(f, text)
            }
        }
    }
}

impl Expr {
    fn put(&self, f: &mut fmt::Formatter<'_>, parentheses: bool) -> fmt::Result {
        if parentheses {
            write!(f, "({self})")
        } else {
            write!(f, "{self}")
        }
    }
}

impl fmt::Display for Place {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Place::Column(column) => f.write_str(column.name()),
            Place::Field(name) => write!(f, "fields.{name}"),
        }
    }
}

impl Check {
    /// Writes the check. A protocol name that resembles a known one is quoted, or it would be
    /// rejected as a typo.
    fn put(&self, f: &mut fmt::Formatter<'_>, of_protocol: bool) -> fmt::Result {
        let put = |f: &mut fmt::Formatter<'_>, literal: &Literal| match literal {
            Literal::Text(name) if of_protocol && protocol::suggestion(name).is_some() => {
                put_quoted(f, name)
            }
            literal => write!(f, "{literal}"),
        };
        match self {
            Check::Compare(comparison, literal) => {
                write!(f, "{} ", comparison.sign())?;
                put(f, literal)
            }
            Check::In(members) => {
                let bare = matches!(
                    &members[..],
                    [Member::Range { .. } | Member::Inclusive { .. }]
                );
                f.write_str(if bare { "in " } else { "in {" })?;
                for (i, member) in members.iter().enumerate() {
                    f.write_str(if i > 0 { ", " } else { "" })?;
                    match member {
                        Member::One(literal) => put(f, literal)?,
                        Member::Range { from, to } => write!(f, "{from}..{to}")?,
                        Member::Inclusive { from, to } => write!(f, "{from}..={to}")?,
                    }
                }
                f.write_str(if bare { "" } else { "}" })
            }
            Check::Contains(literal) => write!(f, "contains {literal}"),
            Check::StartsWith(text) => {
                f.write_str("^= ")?;
                put_text(f, text)
            }
            Check::Like(text) => {
                f.write_str("~ ")?;
                put_text(f, text)
            }
        }
    }
}

fn separated(f: &mut fmt::Formatter<'_>, parts: &[Expr], between: &str) -> fmt::Result {
    for (i, part) in parts.iter().enumerate() {
        write!(f, "{}{part}", if i > 0 { between } else { "" })?;
    }
    Ok(())
}

pub(super) fn put_text(f: &mut fmt::Formatter<'_>, text: &str) -> fmt::Result {
    if needs_quotes(text) {
        put_quoted(f, text)
    } else {
        f.write_str(text)
    }
}

fn put_quoted(f: &mut fmt::Formatter<'_>, text: &str) -> fmt::Result {
    f.write_str("\"")?;
    for char in text.chars() {
        match char {
            '"' => f.write_str("\\\"")?,
            '\\' => f.write_str("\\\\")?,
            '\n' => f.write_str("\\n")?,
            '\r' => f.write_str("\\r")?,
            '\t' => f.write_str("\\t")?,
            other => write!(f, "{other}")?,
        }
    }
    f.write_str("\"")
}
