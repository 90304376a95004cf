//! The filter language: one-line expressions that select records.
//!
//! ```
//! use peerglass_trace::{Filter, Row};
//!
//! let filter: Filter = "proto == kad && type == FIND_NODE && peer in 3..9 && time > 2s && size > 1KiB".parse()?;
//! # let row: Row = serde_json::from_str(r#"{"seq":1,"t_ns":"2000000001","peer":8,"kind":"sent","other":1,"protocol":"kad","name":"FIND_NODE","bytes":1025}"#)?;
//! assert!(filter.matches(&row));
//! # Ok::<(), Box<dyn std::error::Error>>(())
//! ```
//!
//! The language is modelled on Wireshark's display filters and designed for interactive use. There
//! is one way to write each condition, the vocabulary is that of the records, everything is checked
//! at parse time, and every error suggests a fix. The command line, this library and live nodes all
//! use this implementation, so a filter means the same everywhere.
//!
//! ```text
//!   text ──lexer──▶ words ──parser──▶ Expr ─┬─ evaluate   does this record pass?        Filter::matches
//!                     (types are checked)   ├─ bounds     which groups can be skipped?  Filter::bounds
//!                                           └─ Display    the canonical text            Filter::to_string
//! ```
//!
//! # Grammar
//!
//! ```text
//! filter     = and { ("||" | "or") and }
//! and        = unary { ("&&" | "and") unary }
//! unary      = ("!" | "not") unary | "(" filter ")" | condition
//! condition  = "has" place | place
//!            | place ("==" | "!=" | "<" | "<=" | ">" | ">=") value
//!            | place "in" (range | "{" (value | range) { "," (value | range) } "}")
//!            | place "contains" value
//!            | place ("^=" | "~") (word | text)
//!            | "any" "~" (word | text)
//! place      = "seq" | "time" | "peer" | "other" | "from" | "to" | "cause" | "kind" | "type" | "proto" | "size" | "why" | "operation"
//!            | "fields." name
//! range      = value ".." value      (without its end, as in Rust)
//!            | value "..=" value     (with its end)
//! value      = word | text           (what is allowed depends on the place)
//! ```
//!
//! `docs/filters.md` is the user's reference; [`Expr`] is the syntax tree. A *place* is
//! the left side of a condition: a column, or a field of the contents.
//!
//! # Design decisions
//!
//! - A missing value satisfies no condition, not even `!=`; only `not` inverts a result. So
//!   `why != loss` selects messages dropped for other reasons, not all other records. Values of
//!   incomparable types are treated the same way. See [`Check`].
//! - A bare number is not a time, because seconds and nanoseconds are both plausible. As a size, it
//!   means bytes.
//! - Record kinds are a closed set and are validated. Protocol and message names are open, but a
//!   near miss of a protocol that every node runs is treated as a typo unless it is quoted.
//! - Equality is case-sensitive, as in the records, where `FIND_NODE` is a message and `find_node`
//!   a command. `~` is case-insensitive.
//! - There are no regular expressions: `^=` and `~` cover the need, in time linear in the record.
//! - A filter may be untrusted (a live node accepts them). Its length and depth are bounded, and
//!   their product bounds the work per record.

mod bounds;
mod condition;
mod error;
mod evaluate;
mod lexer;
mod literal;
mod look;
mod nearest;
mod parser;
mod protocol;
mod ranges;
#[cfg(test)]
mod tests;
mod tree;

use core::fmt;
use core::str::FromStr;

pub use bounds::{Bounds, Kinds};
pub use error::{FilterError, Problem};
pub use look::Look;
pub use nearest::nearest;
pub use ranges::Ranges;
pub use tree::{Check, Column, Comparison, Expr, Literal, Member, Place};

/// The longest text that is read as a filter, in bytes.
pub const MAX_LENGTH: usize = 64 << 10;

/// The maximum nesting depth of parentheses and negations.
pub const MAX_DEPTH: usize = 64;

/// A predicate that selects records. [`str::parse`] creates one from text, and `Display` writes its
/// canonical text.
#[derive(Clone, Debug, PartialEq)]
pub struct Filter {
    expr: Expr,
}

impl Filter {
    /// Returns whether `row` passes the filter.
    pub fn matches<L: Look + ?Sized>(&self, row: &L) -> bool {
        evaluate::holds(&self.expr, row)
    }

    /// Returns necessary conditions for a record to pass, for readers that can skip groups of
    /// records.
    #[must_use]
    pub fn bounds(&self) -> Bounds {
        Bounds::of(&self.expr, false)
    }

    /// Returns the syntax tree, for readers that can evaluate parts of it themselves.
    #[must_use]
    pub fn expr(&self) -> &Expr {
        &self.expr
    }
}

impl FromStr for Filter {
    type Err = FilterError;

    fn from_str(text: &str) -> Result<Self, FilterError> {
        if text.len() > MAX_LENGTH {
            return Err(FilterError::new(
                text,
                0..0,
                Problem::TooLong { length: text.len() },
            ));
        }
        parser::parse(text).map(|expr| Self { expr })
    }
}

impl fmt::Display for Filter {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.expr.fmt(f)
    }
}
