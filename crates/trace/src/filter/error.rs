//! Filter syntax errors: the problem, its position, and what is allowed there.
//!
//! Users type filters at a prompt, so an error marks the position and suggests a fix:
//!
//! ```text
//! proto == kad && tpye == FIND_NODE
//!                 ^^^^ there is no column `tpye`: did you mean `type`? Columns: seq, time, peer, …
//! ```

use core::ops::Range;

use thiserror::Error;

use super::tree::Column;
use super::{MAX_DEPTH, MAX_LENGTH};

/// The number of characters of a long line shown on each side of the error.
const CONTEXT: usize = 60;

/// An error in a filter's text. It is displayed as the line, a marker below the error, and the
/// problem.
#[derive(Clone, Debug, PartialEq, Eq, Error)]
#[error("{}", self.render())]
pub struct FilterError {
    text: String,
    span: Range<usize>,
    problem: Problem,
}

/// The reason why a filter is invalid.
#[derive(Clone, Debug, PartialEq, Eq, Error)]
pub enum Problem {
    /// The filter is empty.
    #[error("the filter is empty: say what to keep, as in `kind == sent && size > 1KiB`")]
    Empty,
    /// The filter is longer than [`MAX_LENGTH`].
    #[error(
        "the filter has {length} bytes, and the maximum is {MAX_LENGTH}: use ranges such as `peer \
         in 3..9` in place of long lists"
    )]
    TooLong {
        /// The length in bytes.
        length: usize,
    },
    /// Parentheses and negations are nested deeper than [`MAX_DEPTH`].
    #[error(
        "parentheses and `not` are nested more than {MAX_DEPTH} deep here: remove the redundant \
         ones"
    )]
    TooDeep,
    /// A character that cannot begin a token.
    #[error("unexpected character `{}`{}", .0.escape_debug(), symbol_hint(*.0))]
    Character(char),
    /// A quoted string is not closed.
    #[error("the quote that opens here is not closed")]
    OpenQuote,
    /// An unknown escape sequence.
    #[error(
        "unknown escape `\\{}`: the escapes are \\\" \\' \\\\ \\n \\r and \\t",
        .0.escape_debug()
    )]
    Escape(char),
    /// An unexpected token.
    #[error("expected {wanted} but found {found}")]
    Expected {
        /// A description of what was expected.
        wanted: String,
        /// The token found instead.
        found: String,
    },
    /// A word that names no column.
    #[error("there is no column `{name}`{} Columns: {}, and fields.NAME for the contents", column_hint(.name, .instead.as_deref()), columns())]
    Column {
        /// The word.
        name: String,
        /// A suggested replacement.
        instead: Option<String>,
    },
    /// A missing or invalid field name.
    #[error(
        "`{name}` names no field: write `fields.` and a name of letters, digits and `_`, as in \
         `fields.target`"
    )]
    Field {
        /// The word.
        name: String,
    },
    /// An operator that this column does not have.
    #[error("`{place}` {because}: {instead}")]
    Operator {
        /// The column or field being compared.
        place: String,
        /// The reason why the operator does not apply.
        because: &'static str,
        /// A suggested alternative.
        instead: String,
    },
    /// A value that the column never has.
    #[error("`{found}` is not a valid {what}: {allowed}")]
    Value {
        /// The value as written.
        found: String,
        /// The expected type.
        what: &'static str,
        /// A description of the allowed values.
        allowed: String,
    },
    /// A number that does not fit.
    #[error("`{found}` is too large for {what}")]
    TooLarge {
        /// The number as written.
        found: String,
        /// The type that it overflows.
        what: &'static str,
    },
    /// An empty range.
    #[error("the range {range} is empty: {hint}")]
    EmptyRange {
        /// The range.
        range: String,
        /// A suggested fix.
        hint: String,
    },
}

impl FilterError {
    pub(super) fn new(text: &str, span: Range<usize>, problem: Problem) -> Self {
        // A text that is too long is not kept.
        let text = if text.len() > MAX_LENGTH {
            String::new()
        } else {
            text.to_owned()
        };
        let span = span.start.min(text.len())..span.end.min(text.len());
        Self {
            text,
            span,
            problem,
        }
    }

    /// Returns the problem.
    #[must_use]
    pub fn problem(&self) -> &Problem {
        &self.problem
    }

    /// Returns the byte range of the error in the filter's text. If input is missing at the end,
    /// the range is empty and lies there.
    #[must_use]
    pub fn span(&self) -> Range<usize> {
        self.span.clone()
    }

    /// Returns the invalid text; empty if it was too long to keep.
    #[must_use]
    pub fn text(&self) -> &str {
        &self.text
    }

    fn render(&self) -> String {
        let line_start = self.text[..self.span.start]
            .rfind('\n')
            .map_or(0, |at| at + 1);
        let line_end = self.text[self.span.start..]
            .find('\n')
            .map_or(self.text.len(), |at| self.span.start + at);
        let before: Vec<char> = self.text[line_start..self.span.start].chars().collect();
        let marked: Vec<char> = self.text[self.span.start..self.span.end.min(line_end)]
            .chars()
            .collect();
        let after: Vec<char> = self.text[self.span.end.min(line_end)..line_end]
            .chars()
            .collect();
        if self.text[line_start..line_end].trim().is_empty() {
            return self.problem.to_string();
        }
        let mut line = String::new();
        let left = before.len().saturating_sub(CONTEXT);
        line.push_str(if left > 0 { "…" } else { "" });
        line.extend(before[left..].iter().copied().map(printable));
        let column = line.chars().count();
        line.extend(marked.iter().take(CONTEXT).copied().map(printable));
        line.push_str(if marked.len() > CONTEXT { "…" } else { "" });
        line.extend(after.iter().take(CONTEXT).copied().map(printable));
        line.push_str(if after.len() > CONTEXT { "…" } else { "" });
        let mark = "^".repeat(marked.len().clamp(1, CONTEXT));
        let problem: String = self.problem.to_string().chars().map(printable).collect();
        format!(
            "{}\n{}{mark} {problem}",
            line.trim_end(),
            " ".repeat(column)
        )
    }
}

/// Truncates `text` for quoting in an error message.
pub(super) fn excerpt(text: &str) -> String {
    match text.char_indices().nth(CONTEXT) {
        Some((at, _)) => format!("{}…", &text[..at]),
        None => text.to_owned(),
    }
}

/// Replaces a control character with a space, which is one column wide and safe on a terminal.
fn printable(char: char) -> char {
    if char.is_control() { ' ' } else { char }
}

fn columns() -> String {
    Column::ALL.map(Column::name).join(", ")
}

fn column_hint(name: &str, instead: Option<&str>) -> String {
    match name {
        "protocol" => ": write `proto`, as in `proto == kad`.".to_owned(),
        "fate" => ": lost messages are `kind == dropped`.".to_owned(),
        _ => did_you_mean(instead),
    }
}

fn did_you_mean(instead: Option<&str>) -> String {
    instead.map_or_else(
        || ".".to_owned(),
        |instead| format!(": did you mean `{instead}`?"),
    )
}

fn symbol_hint(char: char) -> &'static str {
    match char {
        '=' => ": did you mean `==`?",
        '&' => ": did you mean `&&`?",
        '|' => ": did you mean `||`?",
        '^' => ": did you mean `^=`, begins with?",
        '[' | ']' => ": write a set in braces, as in `peer in {1, 4, 9}`",
        '*' | '?' => {
            ": there are no wildcards, but `^=` (begins with) and `~` (contains, whatever the case)"
        }
        '.' => ": a field is written as one word, `fields.target`",
        _ => ": put text with such characters in quotes",
    }
}
