//! Exact parsing and formatting of numbers with units. `"1.5 s"` is exactly 1,500,000,000
//! nanoseconds, without floating-point error, so values round-trip.

use peerglass_core::internal::quantity::{Notation, Quantity};

/// A number multiplied by the factor of its unit.
pub(crate) struct Scaled {
    number: f64,
    factor: u64,
    /// The exact product, rounded to the nearest integer.
    product: u128,
}

impl Scaled {
    /// Parses text such as `"20 Mbit/s"` with a table of units and factors. The error lists the
    /// allowed units.
    pub(crate) fn read(text: &str, what: &str, units: &[(&str, u64)]) -> Result<Self, String> {
        let allowed = || {
            units
                .iter()
                .map(|(unit, _)| *unit)
                .collect::<Vec<_>>()
                .join(", ")
        };
        let invalid = || {
            format!(
                "`{text}` is not a {what}: write a number and one of {}",
                allowed()
            )
        };
        let quantity = Quantity::split(text.trim(), Notation::Decimal);
        let factor = quantity.factor(units);
        let unit = quantity.unit();
        // An invalid number is reported before an unknown unit.
        let product = quantity.times(factor.unwrap_or(1));
        let (number, product) = quantity.real().zip(product).ok_or_else(invalid)?;
        let factor = factor.ok_or_else(|| {
            if unit.is_empty() {
                return format!("`{text}` has no unit: add one of {}", allowed());
            } else if unit.starts_with(',') {
                let right = text.replacen(',', ".", 1);
                return format!("`{text}` has a decimal comma: write a decimal point, `{right}`");
            }
            format!(
                "`{unit}` is not a unit of a {what}: use one of {}",
                allowed()
            )
        })?;
        Ok(Self {
            number,
            factor,
            product,
        })
    }

    /// Returns the product, rounded to the nearest integer.
    pub(crate) fn whole(&self) -> u128 {
        self.product
    }

    /// Returns the product as a float.
    pub(crate) fn real(&self) -> f64 {
        self.real_of(self.factor)
    }

    /// Returns the number multiplied by `factor` instead of its unit's factor.
    pub(crate) fn real_of(&self, factor: u64) -> f64 {
        self.number * factor as f64
    }
}

/// Formats `value` exactly, in the first of `units` (largest first) that does not exceed it. A
/// `Digits::Whole` unit is used only if it divides `value`.
pub(crate) fn write(value: u64, units: &[(&str, u64, Digits)]) -> String {
    let fits = |(_, factor, digits): &&(&str, u64, Digits)| match digits {
        Digits::Whole => value >= *factor && value.is_multiple_of(*factor),
        Digits::Decimal => value >= *factor,
    };
    let Some((unit, factor, _)) = units.iter().find(fits).or(units.last()) else {
        return value.to_string();
    };
    let rest = value % factor;
    if rest == 0 {
        return format!("{} {unit}", value / factor);
    }
    // Factors of decimal units are powers of ten.
    let digits = format!("{rest:0width$}", width = factor.ilog10() as usize);
    format!("{}.{} {unit}", value / factor, digits.trim_end_matches('0'))
}

/// The values that may be formatted in a unit.
#[derive(Clone, Copy)]
pub(crate) enum Digits {
    /// Whole multiples only.
    Whole,
    /// Decimal fractions too. The unit's factor must be a power of ten.
    Decimal,
}
