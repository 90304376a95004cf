//! [`Formula`]: a one-line expression that derives a metric from the summary of a run.
//!
//! Names are dot-separated paths into the JSON summary: `lookups.hops.mean`. A component with
//! spaces or punctuation is quoted: `contents."a film".whole`. Names combine with `+`, `-`, `*`,
//! `/` and parentheses:
//!
//! ```
//! use peerglass_lab::formula::{Formula, Numbers};
//!
//! let summary = serde_json::json!({"values": {"gets": 40, "found": 38}, "peers": 100});
//! let share: Formula = "values.found / values.gets".parse()?;
//! assert_eq!(share.of(&Numbers::of(&summary))?, 0.95);
//! # Ok::<(), peerglass_lab::formula::FormulaError>(())
//! ```

use std::collections::BTreeMap;
use std::fmt;
use std::str::FromStr;

use peerglass_trace::filter::nearest;
use serde::{Deserialize, Deserializer, Serialize, Serializer};
use thiserror::Error;

use crate::canonical::canonical;

/// The maximum nesting depth of parentheses.
const MAX_DEPTH: usize = 32;

/// An error in parsing or evaluating a formula.
#[derive(Clone, Debug, PartialEq, Eq, Error)]
pub enum FormulaError {
    /// The text is not a valid formula.
    #[error(
        "`{text}` is not a valid formula: {why}; use metric names from the summary, numbers, + - \
         * / and parentheses"
    )]
    Malformed {
        /// The text of the formula.
        text: String,
        /// A description of the syntax error.
        why: String,
    },
    /// The run has no metric of this name.
    #[error(
        "there is no number `{name}`{hint}; `peerglass sim FILE --json` and Python's \
         `run.summary` list all metrics"
    )]
    Unknown {
        /// The unknown name.
        name: String,
        /// A similar name, or the reason why the metric is missing. May be empty.
        hint: String,
    },
}

/// An arithmetic expression over the metrics of a run.
#[derive(Clone, Debug, PartialEq)]
pub struct Formula {
    text: String,
    root: Node,
}

#[derive(Clone, Debug, PartialEq)]
enum Node {
    Number(f64),
    Name(String),
    /// A binary operation: `+`, `-`, `*` or `/`.
    /// The name is frozen, because `Scenario::hash` covers it.
    Both(Box<Node>, char, Box<Node>),
}

canonical! { Formula as "Formula" { text, root }; }
canonical! { Node: Number(a), Name(a), Both(a, b, c); }

/// All numbers of a summary, by their paths.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct Numbers(BTreeMap<String, f64>);

impl Numbers {
    /// Collects the numbers of a JSON summary.
    #[must_use]
    pub fn of(summary: &serde_json::Value) -> Self {
        let mut all = BTreeMap::new();
        collect("", summary, &mut all);
        Self(all)
    }

    /// Iterates over the paths and their values, sorted by path.
    pub fn iter(&self) -> impl Iterator<Item = (&str, f64)> {
        self.0.iter().map(|(name, value)| (name.as_str(), *value))
    }

    /// Adds the metrics in `names` that the summary omits because nothing of their kind happened.
    /// Counts of sent or dropped messages become 0, and all others become NaN. [`crate::to_come`]
    /// determines in advance which metrics a run can have.
    #[must_use]
    pub fn with_what_never_was<'a>(mut self, names: impl IntoIterator<Item = &'a str>) -> Self {
        for name in names {
            let is_count = name.starts_with("messages.") || name.starts_with("dropped.");
            let default = if is_count { 0.0 } else { f64::NAN };
            self.0.entry(name.to_owned()).or_insert(default);
        }
        self
    }
}

impl From<BTreeMap<String, f64>> for Numbers {
    fn from(numbers: BTreeMap<String, f64>) -> Self {
        Self(numbers)
    }
}

fn collect(path: &str, value: &serde_json::Value, all: &mut BTreeMap<String, f64>) {
    let child_path = |name: &str| {
        if path.is_empty() {
            name.to_owned()
        } else {
            format!("{path}.{name}")
        }
    };
    match value {
        serde_json::Value::Number(number) => {
            all.extend(number.as_f64().map(|number| (path.to_owned(), number)));
        }
        serde_json::Value::Object(fields) => {
            for (name, value) in fields {
                collect(&child_path(name), value, all);
            }
        }
        serde_json::Value::Array(values) => {
            for (i, value) in values.iter().enumerate() {
                // An element is addressed by its `name` field if it has one, or else by index.
                let name = value.get("name").and_then(|name| name.as_str());
                let name = name.map_or_else(|| i.to_string(), str::to_owned);
                collect(&child_path(&name), value, all);
            }
        }
        _ => {}
    }
}

impl Formula {
    /// Creates a formula for the single metric `name`, which may contain any characters.
    #[must_use]
    pub fn number(name: &str) -> Self {
        Self {
            text: name.to_owned(),
            root: Node::Name(name.to_owned()),
        }
    }

    /// Evaluates the formula. Division by zero gives NaN, which means that nothing was measured.
    ///
    /// # Errors
    ///
    /// Fails if the formula names a metric that is not in `numbers`.
    pub fn of(&self, numbers: &Numbers) -> Result<f64, FormulaError> {
        value(&self.root, numbers)
    }

    /// Returns the metric names in the formula, from left to right.
    #[must_use]
    pub fn names(&self) -> Vec<&str> {
        let mut names = Vec::new();
        collect_names(&self.root, &mut names);
        names
    }
}

fn collect_names<'a>(node: &'a Node, names: &mut Vec<&'a str>) {
    match node {
        Node::Number(_) => {}
        Node::Name(name) => names.push(name),
        Node::Both(left, _, right) => {
            collect_names(left, names);
            collect_names(right, names);
        }
    }
}

fn value(node: &Node, numbers: &Numbers) -> Result<f64, FormulaError> {
    Ok(match node {
        Node::Number(number) => *number,
        Node::Name(name) => match numbers.0.get(name) {
            Some(number) => *number,
            None => {
                let near = nearest(name, numbers.0.keys().map(String::as_str));
                return Err(FormulaError::Unknown {
                    name: name.clone(),
                    hint: near.map_or_else(String::new, |near| format!(", did you mean `{near}`?")),
                });
            }
        },
        Node::Both(left, operator, right) => {
            let (left, right) = (value(left, numbers)?, value(right, numbers)?);
            match operator {
                '+' => left + right,
                '-' => left - right,
                '*' => left * right,
                _ if right == 0.0 => f64::NAN,
                _ => left / right,
            }
        }
    })
}

impl FromStr for Formula {
    type Err = FormulaError;

    fn from_str(text: &str) -> Result<Self, FormulaError> {
        let malformed = |why: String| FormulaError::Malformed {
            text: text.to_owned(),
            why,
        };
        let mut rest = text;
        let root = sum(&mut rest, MAX_DEPTH).map_err(malformed)?;
        let left = rest.trim();
        if left
            .strip_prefix(',')
            .is_some_and(|after| after.starts_with(|c: char| c.is_ascii_digit()))
        {
            return Err(malformed(
                "numbers have a decimal point, no comma".to_owned(),
            ));
        }
        if !left.is_empty() {
            return Err(malformed(format!("`{left}` is left over")));
        }
        Ok(Self {
            text: text.trim().to_owned(),
            root,
        })
    }
}

type ParseResult = Result<Node, String>;

/// `product { (+|-) product }`
fn sum(rest: &mut &str, depth: usize) -> ParseResult {
    let mut left = product(rest, depth)?;
    while let Some(operator) = take(rest, &['+', '-']) {
        left = Node::Both(Box::new(left), operator, Box::new(product(rest, depth)?));
    }
    Ok(left)
}

/// `atom { (*|/) atom }`
fn product(rest: &mut &str, depth: usize) -> ParseResult {
    let mut left = atom(rest, depth)?;
    while let Some(operator) = take(rest, &['*', '/']) {
        left = Node::Both(Box::new(left), operator, Box::new(atom(rest, depth)?));
    }
    Ok(left)
}

/// Parses a number, a name, or a sum in parentheses.
fn atom(rest: &mut &str, depth: usize) -> ParseResult {
    if take(rest, &['(']).is_some() {
        let depth = depth.checked_sub(1).ok_or("it is nested too deeply")?;
        let inner = sum(rest, depth)?;
        return match take(rest, &[')']) {
            Some(_) => Ok(inner),
            None => Err("a parenthesis is not closed".to_owned()),
        };
    }
    *rest = rest.trim_start();
    let mut quoted = false;
    let is_outside = |c: char| {
        quoted ^= c == '"';
        !quoted && !c.is_alphanumeric() && !matches!(c, '_' | '.' | '"')
    };
    let end = rest.find(is_outside).unwrap_or(rest.len());
    let (word, after) = rest.split_at(end);
    *rest = after;
    if quoted {
        return Err("a quote is not closed".to_owned());
    }
    if word.is_empty() {
        let found = after.chars().next();
        return Err(match found {
            Some(found) => format!("a name or number is missing before `{found}`"),
            None => "it ends too early".to_owned(),
        });
    }
    Ok(match word.parse() {
        Ok(number) => Node::Number(number),
        Err(_) => Node::Name(word.replace('"', "")),
    })
}

fn take(rest: &mut &str, operators: &[char]) -> Option<char> {
    let trimmed = rest.trim_start();
    let operator = trimmed
        .chars()
        .next()
        .filter(|operator| operators.contains(operator))?;
    *rest = &trimmed[operator.len_utf8()..];
    Some(operator)
}

impl fmt::Display for Formula {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.text)
    }
}

impl Serialize for Formula {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        serializer.serialize_str(&self.text)
    }
}

impl<'de> Deserialize<'de> for Formula {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        let text = String::deserialize(deserializer)?;
        text.parse().map_err(serde::de::Error::custom)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn numbers() -> Numbers {
        Numbers::of(&serde_json::json!({
            "peers": 10,
            "title": "no number",
            "lookups": {"hops": {"mean": 2.5}},
            "contents": [{"name": "film", "whole": 7}, {"name": "a book - new", "whole": 9}],
        }))
    }

    #[test]
    fn products_bind_closer_than_sums_and_parentheses_closest() {
        for (text, expected) in [
            ("peers", 10.0),
            ("2 + 3 * 4", 14.0),
            ("(2 + 3) * 4", 20.0),
            ("20 - 4 - 6", 10.0),
            ("lookups.hops.mean*2", 5.0),
            (" contents.film.whole / peers ", 0.7),
            ("contents.\"a book - new\".whole - 1", 8.0),
        ] {
            let formula: Formula = text.parse().unwrap();
            assert_eq!(formula.of(&numbers()), Ok(expected), "{text}");
        }
    }

    #[test]
    fn an_invalid_formula_is_rejected_with_the_reason() {
        for (text, why) in [
            ("", "ends too early"),
            ("peers +", "ends too early"),
            ("0,9", "decimal point"),
            ("(peers", "not closed"),
            ("contents.\"film", "a quote is not closed"),
            ("peers peers", "left over"),
            ("* 3", "missing before `*`"),
        ] {
            let error = text.parse::<Formula>().unwrap_err().to_string();
            assert!(error.contains(why), "{text}: {error}");
        }
        assert!("(".repeat(100_000).parse::<Formula>().is_err());
    }

    #[test]
    fn an_unknown_name_is_named_with_the_nearest_there_is() {
        let formula: Formula = "lookups.hops.men".parse().unwrap();
        let error = formula.of(&numbers()).unwrap_err().to_string();
        assert!(
            error.contains("did you mean `lookups.hops.mean`?"),
            "{error}"
        );
    }
}
