//! [`Comparison`]: a simulated estimate against a theoretical value.
//!
//! A wide enough confidence interval contains any theoretical value, so the comparison could never
//! fail. Both tolerances therefore also require a narrow interval.

use core::fmt;

use super::Interval;

/// The simulated and the theoretical value of a quantity.
#[derive(Clone, Debug, PartialEq)]
pub struct Comparison {
    /// The name of the quantity, with its parameters.
    pub quantity: String,
    /// The confidence interval from replicated runs.
    pub simulated: Interval,
    /// The value of the formula for these parameters.
    pub theory: f64,
    /// The formula.
    pub formula: &'static str,
    /// The source of the formula.
    pub source: &'static str,
}

/// The criterion for agreement between simulation and theory.
#[derive(Clone, Copy, Debug, PartialEq)]
pub enum Tolerance {
    /// For an exact theory: its value must lie inside the interval, and the interval must be
    /// narrow.
    Inside {
        /// The maximum half-width of the interval, as a fraction of the theoretical value.
        widest: f64,
    },
    /// For an approximate theory (asymptotic or simplified): both the estimate's error and the
    /// interval's half-width must be at most this fraction of the theoretical value.
    Within(f64),
}

impl Comparison {
    /// Returns whether simulation and theory agree.
    #[must_use]
    pub fn holds(&self, tolerance: Tolerance) -> bool {
        let off = (self.simulated.estimate - self.theory).abs();
        let half = self.simulated.half_width();
        match tolerance {
            Tolerance::Inside { widest } => {
                self.simulated.contains(self.theory) && half <= widest * self.theory.abs()
            }
            Tolerance::Within(share) => {
                off <= share * self.theory.abs() && half <= share * self.theory.abs()
            }
        }
    }
}

/// `quantity: simulated x ± y (99 %), theory z (formula, source)`.
impl fmt::Display for Comparison {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self {
            quantity,
            simulated,
            theory,
            formula,
            source,
        } = self;
        let confidence = simulated.confidence * 100.0;
        write!(
            f,
            "{quantity}: simulated {simulated} ({confidence} %), theory {theory:.4} ({formula}, \
             {source})"
        )
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn comparison(estimate: f64, half: f64) -> Comparison {
        let simulated = Interval {
            estimate,
            low: estimate - half,
            high: estimate + half,
            confidence: 0.99,
        };
        Comparison {
            quantity: "waiting, ρ = 0.5".into(),
            simulated,
            theory: 1.0,
            formula: "ρ/(μ − λ)",
            source: "textbook",
        }
    }

    #[test]
    fn an_exact_theory_must_lie_inside_a_narrow_interval() {
        let inside = Tolerance::Inside { widest: 0.05 };
        assert!(comparison(1.02, 0.03).holds(inside));
        assert!(!comparison(1.04, 0.03).holds(inside), "outside");
        assert!(!comparison(1.02, 0.06).holds(inside), "wide");
    }

    #[test]
    fn an_approximate_theory_must_lie_within_the_tolerance() {
        let within = Tolerance::Within(0.05);
        assert!(comparison(1.04, 0.01).holds(within), "outside, but near");
        assert!(!comparison(0.94, 0.01).holds(within), "far");
        assert!(!comparison(1.00, 0.06).holds(within), "wide");
    }

    #[test]
    fn a_comparison_reads_as_a_line_of_a_table() {
        let line = comparison(1.02, 0.03).to_string();
        assert_eq!(
            line,
            "waiting, ρ = 0.5: simulated 1.0200 ± 0.0300 (99 %), theory 1.0000 (ρ/(μ − λ), \
             textbook)"
        );
    }
}
