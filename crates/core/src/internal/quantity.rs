//! [`Quantity`]: the parser for a number followed by a unit, such as `1.5 s`, `8MiB` or `500K`.
//!
//! Scenario files, filters and command-line flags all use it. Each supplies its own units and error
//! messages, and selects the [`Notation`] that its syntax defines.

/// Number of fractional digits that count: enough for a nanosecond of a century.
const FRACTION_DIGITS: usize = 18;

/// The accepted forms of a number, and how a fraction of the smallest unit is rounded.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum Notation {
    /// `2` or `1.5`, with digits on both sides of the point. Exact, rounded down.
    Strict,
    /// Also `.5` and `5.`. Exact, rounded to the nearest integer.
    Decimal,
    /// Any finite, non-negative `f64`, such as `1e6`. Rounded down.
    Float,
}

/// A text split into a number and a unit. Either may be empty or invalid.
#[derive(Clone, Copy, Debug)]
pub struct Quantity<'a> {
    number: &'a str,
    unit: &'a str,
    notation: Notation,
}

impl<'a> Quantity<'a> {
    /// Splits `text` after its leading number. Whitespace before the unit is skipped.
    #[must_use]
    pub fn split(text: &'a str, notation: Notation) -> Self {
        let symbols = match notation {
            Notation::Strict | Notation::Decimal => ".",
            Notation::Float => ".+-eE",
        };
        let end = text.find(|c: char| !c.is_ascii_digit() && !symbols.contains(c));
        let (number, unit) = text.split_at(end.unwrap_or(text.len()));
        Self {
            number,
            unit: unit.trim_start(),
            notation,
        }
    }

    /// Returns the number as written.
    #[must_use]
    pub fn number(self) -> &'a str {
        self.number
    }

    /// Returns the unit as written.
    #[must_use]
    pub fn unit(self) -> &'a str {
        self.unit
    }

    /// Returns the unit's factor in a table of names and factors.
    #[must_use]
    pub fn factor(self, units: &[(&str, u64)]) -> Option<u64> {
        let found = units.iter().find(|(name, _)| *name == self.unit);
        found.map(|(_, factor)| *factor)
    }

    /// Returns the nearest `f64`, or `None` if the number is not valid in its notation.
    #[must_use]
    pub fn real(self) -> Option<f64> {
        let real: f64 = self.number.parse().ok()?;
        let is_valid = match self.notation {
            Notation::Strict => !self.number.starts_with('.') && !self.number.ends_with('.'),
            Notation::Decimal => true,
            Notation::Float => real.is_finite() && real >= 0.0,
        };
        is_valid.then_some(real)
    }

    /// Returns the number multiplied by `factor`, or `None` if it is not valid or, in an exact
    /// notation, its integer part exceeds 64 bits. [`Notation::Float`] saturates instead.
    #[must_use]
    pub fn times(self, factor: u64) -> Option<u128> {
        let real = self.real()?;
        if self.notation == Notation::Float {
            return Some((real * factor as f64) as u128);
        }
        let (integer, fraction) = self.number.split_once('.').unwrap_or((self.number, ""));
        let fraction = &fraction[..fraction.len().min(FRACTION_DIGITS)];
        let scale = 10u128.pow(fraction.len() as u32);
        let bias = match self.notation {
            Notation::Decimal => scale / 2,
            Notation::Strict | Notation::Float => 0,
        };
        let scaled = |digits: &str| match digits {
            "" => Some(0),
            _ => Some(u128::from(digits.parse::<u64>().ok()?) * u128::from(factor)),
        };
        Some(scaled(integer)? + (scaled(fraction)? + bias) / scale)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_notation_accepts_and_rounds_as_documented() {
        let notations = [Notation::Strict, Notation::Decimal, Notation::Float];
        for (text, expected) in [
            ("2 k", [Some(2_000); 3]),
            ("1.5k", [Some(1_500); 3]),
            ("0.0019k", [Some(1), Some(2), Some(1)]),
            (".5k", [None, Some(500), Some(500)]),
            ("5.k", [None, Some(5_000), Some(5_000)]),
            ("1e3k", [None, None, Some(1_000_000)]),
            ("18446744073709551616k", [None, None, Some(1_000 << 64)]),
            ("-1k", [None; 3]),
            ("1.2.3k", [None; 3]),
            (".k", [None; 3]),
            ("k", [None; 3]),
            ("1 M", [None; 3]),
        ] {
            let read = notations.map(|notation| {
                let quantity = Quantity::split(text, notation);
                quantity.times(quantity.factor(&[("k", 1_000)])?)
            });
            assert_eq!(read, expected, "{text}");
        }
    }

    #[test]
    fn exact_notations_keep_digits_that_a_float_loses() {
        let quantity = Quantity::split("9007199254.740993", Notation::Decimal);
        assert_eq!(quantity.times(1_000_000), Some(9_007_199_254_740_993));
    }
}
