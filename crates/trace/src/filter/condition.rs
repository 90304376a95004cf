//! Parsing of one condition: a column or field, an operator and a value. Types are checked here,
//! where the column is known.

use core::cmp::Ordering;
use core::ops::Range;

use super::error::{FilterError, Problem, excerpt};
use super::lexer::Lexeme;
use super::literal::{self, KEYWORDS};
use super::nearest::nearest;
use super::parser::Parser;
use super::protocol;
use super::tree::{Check, Column, Comparison, Expr, Literal, Member, Place, ValueType};
use crate::What;

/// Operators of other languages, and their equivalents here.
const ALIASES: [(&str, &str); 10] = [
    ("eq", "`==`"),
    ("is", "`==`"),
    ("equals", "`==`"),
    ("ne", "`!=`"),
    ("lt", "`<`"),
    ("le", "`<=`"),
    ("gt", "`>`"),
    ("ge", "`>=`"),
    ("starts_with", "`^=`"),
    ("matches", "`~`"),
];

impl Parser<'_> {
    /// Parses a condition on a column or field. Without an operator, it tests for presence.
    pub(super) fn test(&mut self) -> Result<Expr, FilterError> {
        let place = self.place()?;
        let operator = self.current().span.clone();
        let check = match self.comparison() {
            Some(comparison) => self.compare(&place, comparison, operator)?,
            None if self.eat_word("in") => self.set(&place)?,
            None if self.eat_word("contains") => {
                self.require_text(&place, operator)?;
                // A substring need not be a valid value of the column.
                Check::Contains(if place.value_type() == ValueType::Text {
                    Literal::Text(self.text()?)
                } else {
                    self.value(&place)?.0
                })
            }
            None if self.eat("^=") => {
                self.require_text(&place, operator)?;
                Check::StartsWith(self.text()?)
            }
            None if self.eat("~") => {
                self.require_text(&place, operator)?;
                Check::Like(self.needle()?)
            }
            None => return self.presence(place),
        };
        Ok(Expr::Test(place, check))
    }

    /// Parses a bare column or field as a presence test. The condition must end here.
    fn presence(&self, place: Place) -> Result<Expr, FilterError> {
        let word = self.word();
        if matches!(
            self.current().lexeme,
            Lexeme::End | Lexeme::Symbol("&&" | "||" | ")")
        ) || matches!(word, Some("and" | "or"))
        {
            return Ok(Expr::Has(place));
        }
        if word == Some("not") {
            return Err(self.error(Problem::Operator {
                place: excerpt(&place.to_string()),
                because: "cannot be followed by `not`",
                instead: format!(
                    "`not` must precede the whole condition, as in `not {} in …`",
                    excerpt(&place.to_string())
                ),
            }));
        }
        let suggestion = ALIASES
            .iter()
            .find(|(name, _)| Some(*name) == word)
            .map(|(_, current)| *current);
        Err(self.expected(suggestion.unwrap_or(
            "an operator (==, !=, <, <=, >, >=, in, contains, ^=, ~), `&&`, `||` or the end",
        )))
    }

    pub(super) fn place(&mut self) -> Result<Place, FilterError> {
        let Some(word) = self.word() else {
            return Err(self.expected("a condition, as in `peer == 7`,"));
        };
        if let Some(name) = word
            .strip_prefix("fields.")
            .or_else(|| (word == "fields").then_some(""))
        {
            let good = !name.is_empty()
                && name
                    .bytes()
                    .all(|byte| byte.is_ascii_alphanumeric() || byte == b'_');
            let place = if good {
                Ok(Place::Field(name.to_owned()))
            } else {
                Err(Problem::Field {
                    name: excerpt(word),
                })
            };
            return self.accept(place);
        }
        let problem = || match word {
            _ if KEYWORDS.contains(&word) => Problem::Expected {
                wanted: "a condition, as in `peer == 7`,".to_owned(),
                found: format!("`{}`", excerpt(word)),
            },
            _ if word.starts_with(|first: char| first.is_ascii_digit()) => Problem::Expected {
                wanted: "a column (columns go on the left, values on the right)".to_owned(),
                found: format!("`{}`", excerpt(word)),
            },
            _ => Problem::Column {
                name: excerpt(word),
                instead: suggestion(word),
            },
        };
        self.accept(Column::called(word).map(Place::Column).ok_or_else(problem))
    }

    fn comparison(&mut self) -> Option<Comparison> {
        use Comparison::{AtLeast, AtMost, Equal, Greater, Less, Unequal};
        [Equal, Unequal, Less, AtMost, Greater, AtLeast]
            .into_iter()
            .find(|comparison| self.eat(comparison.sign()))
    }

    fn compare(
        &mut self,
        place: &Place,
        comparison: Comparison,
        operator: Range<usize>,
    ) -> Result<Check, FilterError> {
        let ordering = !matches!(comparison, Comparison::Equal | Comparison::Unequal);
        if ordering && place.value_type() == ValueType::Text {
            return Err(self.unordered_type_error(place, operator));
        }
        let (literal, _) = self.value(place)?;
        if ordering && matches!(literal, Literal::Text(_) | Literal::Bool(_)) {
            return Err(self.unordered_type_error(place, operator));
        }
        Ok(Check::Compare(comparison, literal))
    }

    fn unordered_type_error(&self, place: &Place, span: Range<usize>) -> FilterError {
        let because = if place.value_type() == ValueType::Text {
            "is text, which has no order"
        } else {
            "is compared with a value that has no order"
        };
        FilterError::new(
            self.text,
            span,
            operator_problem(
                place,
                because,
                "there are ==, !=, in {…}, contains, ^= (begins with) and ~ (search)",
            ),
        )
    }

    fn require_text(&self, place: &Place, span: Range<usize>) -> Result<(), FilterError> {
        match place.value_type() {
            ValueType::Text | ValueType::Any => Ok(()),
            _ => Err(FilterError::new(
                self.text,
                span,
                operator_problem(
                    place,
                    "is neither text nor a list",
                    "there are ==, !=, <, <=, >, >= and in",
                ),
            )),
        }
    }

    /// Parses a range such as `3..9`, or a set in braces.
    fn set(&mut self, place: &Place) -> Result<Check, FilterError> {
        if !self.eat("{") {
            let not_a_set = self.expected("a range such as `3..9` or a set such as `{1, 4, 9}`");
            let member = self.member(place)?;
            return if matches!(member, Member::One(_)) {
                Err(not_a_set)
            } else {
                Ok(Check::In(vec![member]))
            };
        }
        let mut members = vec![self.member(place)?];
        while self.eat(",") {
            members.push(self.member(place)?);
        }
        if self.eat("}") {
            Ok(Check::In(members))
        } else {
            Err(self.expected("`,` or `}`"))
        }
    }

    /// Parses a value or a range of values.
    fn member(&mut self, place: &Place) -> Result<Member, FilterError> {
        let (from, first) = self.value(place)?;
        let dots = self.current().span.clone();
        let inclusive = self.eat("..=");
        if !inclusive && !self.eat("..") {
            return Ok(Member::One(from));
        }
        if matches!(from, Literal::Text(_) | Literal::Bool(_)) {
            return Err(self.unordered_type_error(place, dots));
        }
        let (to, last) = self.value(place)?;
        let (from, to) = coerce(from, to);
        let order = match (&from, &to) {
            (Literal::Real(from), Literal::Real(to)) => from.partial_cmp(to),
            _ if core::mem::discriminant(&from) == core::mem::discriminant(&to) => {
                from.ordinal().partial_cmp(&to.ordinal())
            }
            _ => None,
        };
        match order {
            Some(Ordering::Less) if !inclusive => Ok(Member::Range { from, to }),
            Some(Ordering::Less | Ordering::Equal) if inclusive => {
                Ok(Member::Inclusive { from, to })
            }
            order => {
                let problem = bad_range(
                    order,
                    &self.text[first.clone()],
                    &self.text[dots],
                    &self.text[last.clone()],
                );
                Err(FilterError::new(self.text, first.start..last.end, problem))
            }
        }
    }

    /// Parses a value for `place`, and returns it with its span.
    fn value(&mut self, place: &Place) -> Result<(Literal, Range<usize>), FilterError> {
        let span = self.current().span.clone();
        let literal = match &self.current().lexeme {
            Lexeme::Word => literal::read(place, &self.text[span.clone()], false),
            Lexeme::Quoted(text) => literal::read(place, text, true),
            _ => return Err(self.expected("a value")),
        };
        self.accept(literal).map(|literal| (literal, span))
    }

    /// Parses a word or a quoted string, verbatim.
    fn text(&mut self) -> Result<String, FilterError> {
        let text = match &self.current().lexeme {
            Lexeme::Word => self.text[self.current().span.clone()].to_owned(),
            Lexeme::Quoted(text) => text.clone(),
            _ => return Err(self.expected("a word or a text in quotes")),
        };
        self.accept(Ok(text))
    }

    /// Parses a search term and converts it to lower case.
    pub(super) fn needle(&mut self) -> Result<String, FilterError> {
        if self.current().lexeme == Lexeme::Quoted(String::new()) {
            return Err(self.expected("what to search for"));
        }
        self.text().map(|text| text.to_ascii_lowercase())
    }
}

/// Converts both ends of a range to reals if one is a real.
fn coerce(from: Literal, to: Literal) -> (Literal, Literal) {
    match (from, to) {
        (Literal::Number(from), to @ Literal::Real(_)) => (Literal::Real(from as f64), to),
        (from @ Literal::Real(_), Literal::Number(to)) => (from, Literal::Real(to as f64)),
        same => same,
    }
}

/// Returns the error for an invalid or empty range whose ends compare as `order`.
fn bad_range(order: Option<Ordering>, from: &str, dots: &str, to: &str) -> Problem {
    let (from, to) = (excerpt(from), excerpt(to));
    let range = format!("`{from}{dots}{to}`");
    match order {
        None => Problem::Expected {
            wanted: "a range between two values of one type".to_owned(),
            found: range,
        },
        Some(Ordering::Greater) => Problem::EmptyRange {
            range,
            hint: format!("did you mean `{to}{dots}{from}`?"),
        },
        Some(_) => Problem::EmptyRange {
            range,
            hint: format!("`..` excludes its end, `{from}..={to}` includes it"),
        },
    }
}

fn operator_problem(place: &Place, because: &'static str, instead: &str) -> Problem {
    Problem::Operator {
        place: excerpt(&place.to_string()),
        because,
        instead: instead.to_owned(),
    }
}

/// Suggests a replacement for the unknown column name `word`.
fn suggestion(word: &str) -> Option<String> {
    if What::NAMES.contains(&word) {
        return Some(format!("kind == {word}"));
    }
    if protocol::is_known(word) {
        return Some(format!("proto == {word}"));
    }
    if protocol::messages().any(|name| name == word) {
        return Some(format!("type == {word}"));
    }
    match word {
        "t_ns" => Some("time".to_owned()),
        "search" => Some("any ~".to_owned()),
        _ if word.starts_with("field.") => Some(excerpt(&word.replacen("field.", "fields.", 1))),
        _ => nearest(word, Column::ALL.map(Column::name)).map(str::to_owned),
    }
}
