//! [`Expectation`]: an assertion that a scenario makes about its own results.
//!
//! ```toml
//! [[expect]]
//! that = "values.found / values.gets >= 0.95"
//! hint = "values are kept by twenty peers: did churn take them all?"
//! ```

use std::fmt;

use serde::{Deserialize, Serialize};

use crate::canonical::canonical;
use crate::formula::{Formula, FormulaError, Numbers};

/// An assertion about the results of a run.
#[derive(Clone, Debug, PartialEq, Deserialize, Serialize)]
#[serde(deny_unknown_fields)]
pub struct Expectation {
    /// The claim that must hold.
    pub that: Claim,
    /// A hint to show if the claim does not hold.
    #[serde(default, skip_serializing_if = "String::is_empty")]
    pub hint: String,
}

/// A comparison of two formulas: `lookups.hops.mean < 3`.
#[derive(Clone, Debug, PartialEq, Deserialize, Serialize)]
#[serde(try_from = "String", into = "String")]
pub struct Claim {
    left: Formula,
    /// The operator's index in [`OPERATORS`]. Renaming this field would change `Scenario::hash`.
    sign: usize,
    right: Formula,
}

canonical! { Claim as "Claim" { left, sign, right }; }

/// The comparison operators. Longer ones come first, because `<` is a prefix of `<=`.
const OPERATORS: [&str; 6] = ["<=", ">=", "==", "!=", "<", ">"];

impl TryFrom<String> for Claim {
    type Error = FormulaError;

    fn try_from(text: String) -> Result<Self, FormulaError> {
        let found = (0..OPERATORS.len())
            .filter_map(|operator| Some((text.find(OPERATORS[operator])?, operator)))
            .min();
        let Some((at, operator)) = found else {
            return Err(FormulaError::Malformed {
                why: format!("it compares nothing: use one of {}", OPERATORS.join(" ")),
                text,
            });
        };
        Ok(Self {
            left: text[..at].parse()?,
            sign: operator,
            right: text[at + OPERATORS[operator].len()..].parse()?,
        })
    }
}

impl Claim {
    /// Returns the left and the right formula.
    #[must_use]
    pub fn sides(&self) -> [&Formula; 2] {
        [&self.left, &self.right]
    }
}

impl From<Claim> for String {
    fn from(claim: Claim) -> Self {
        claim.to_string()
    }
}

impl fmt::Display for Claim {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} {} {}", self.left, OPERATORS[self.sign], self.right)
    }
}

/// An expectation that was not met.
#[derive(Clone, Debug, PartialEq, Serialize)]
pub struct Unmet {
    /// The text of the claim.
    pub that: String,
    /// The value of the claim's left side in this run.
    pub found: f64,
    /// The value of the right side, unless that is a numeric literal.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub against: Option<f64>,
    /// The expectation's hint.
    pub hint: String,
}

impl fmt::Display for Unmet {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(
            f,
            "expected {}, found {}",
            self.that,
            format_value(self.found)
        )?;
        if let Some(against) = self.against {
            write!(f, " and {}", format_value(against))?;
        }
        if self.hint.is_empty() {
            Ok(())
        } else {
            write!(f, "\n  hint       {}", self.hint)
        }
    }
}

fn format_value(number: f64) -> String {
    if number.is_nan() {
        "nothing that could be measured".to_owned()
    } else if number.fract() == 0.0 {
        format!("{number}")
    } else {
        format!("{number:.4}")
    }
}

impl Expectation {
    /// Evaluates the claim, and returns `None` if it holds. It never holds if a side is NaN.
    ///
    /// # Errors
    ///
    /// Fails if the claim names a metric that is not in `numbers`.
    pub fn judge(&self, numbers: &Numbers) -> Result<Option<Unmet>, FormulaError> {
        let Claim { left, sign, right } = &self.that;
        let is_number = right.to_string().parse::<f64>().is_ok();
        let (left, right) = (left.of(numbers)?, right.of(numbers)?);
        let is_measured = !left.is_nan() && !right.is_nan();
        let compares = match OPERATORS[*sign] {
            "<=" => left <= right,
            ">=" => left >= right,
            "==" => left == right,
            "!=" => left != right,
            "<" => left < right,
            _ => left > right,
        };
        Ok((!is_measured || !compares).then(|| Unmet {
            that: self.that.to_string(),
            found: left,
            against: (!is_number).then_some(right),
            hint: self.hint.clone(),
        }))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn evaluate(that: &str) -> Option<Unmet> {
        let numbers = Numbers::of(&serde_json::json!({"gets": 40, "found": 38}));
        let expectation = Expectation {
            that: that.to_owned().try_into().unwrap(),
            hint: "look".to_owned(),
        };
        expectation.judge(&numbers).unwrap()
    }

    #[test]
    fn a_claim_holds_or_says_what_was_found() {
        for that in [
            "found / gets >= 0.95",
            "gets == 40",
            "found<gets",
            "gets != found",
        ] {
            assert_eq!(evaluate(that), None, "{that}");
        }
        let unmet = evaluate("found / gets > 0.95").unwrap();
        assert_eq!(
            unmet.to_string(),
            "expected found / gets > 0.95, found 0.9500\n  hint       look"
        );
    }

    #[test]
    fn both_sides_are_reported_if_both_are_measured() {
        let unmet = evaluate("found == gets").unwrap().to_string();
        assert!(
            unmet.starts_with("expected found == gets, found 38 and 40\n"),
            "{unmet}"
        );
    }

    #[test]
    fn a_claim_without_an_operator_is_rejected() {
        let error = Claim::try_from("found".to_owned()).unwrap_err();
        assert!(error.to_string().contains("compares nothing"), "{error}");
    }

    #[test]
    fn a_claim_that_divides_by_zero_is_unmet() {
        for that in [
            "found / (gets - 40) >= 0",
            "(found - 38) / (gets - 40) >= 0",
            "(found - 38) / (gets - 40) != 1",
        ] {
            let unmet = evaluate(that).unwrap().to_string();
            assert!(unmet.contains("nothing that could be measured"), "{unmet}");
        }
    }
}
