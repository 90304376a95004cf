//! Statistics over replicated runs: confidence intervals, and comparisons with theory.
//!
//! Messages within a run are not independent (they share the network, queues and churn), so the
//! unit of observation is the *run*. The same experiment is repeated with different seeds, and each
//! run yields one number. These give an estimate, and an interval that covers the true value over
//! all possible seeds with a stated confidence:
//!
//! ```text
//!   seed 1 ──▶ run ──▶ x₁ ┐
//!   seed 2 ──▶ run ──▶ x₂ ├──▶ mean ± t · s/√R        (means)               [`t_interval`]
//!     …                 … ├──▶ resampled means        (skewed means)        [`bootstrap_interval`]
//!     …                 … ├──▶ Wilson's interval      (proportions)         [`wilson_interval`]
//!   seed R ──▶ run ──▶ x_R┘──▶ resampled medians      (medians)             [`median_interval`]
//! ```
//!
//! See Law and Kelton, *Simulation Modeling and Analysis*, chapter 9. Jansen, Tracey and Goldberg,
//! *Once is Never Enough* (USENIX Security 2021), show how network simulations mislead without
//! replication. Use at least ten runs for a mean and thirty for a median.
//!
//! [`Comparison`] compares such an interval with the value of a formula.
//!
//! All functions are pure, and transcendental functions are implemented in Rust, so the same input
//! gives the same result on every machine.

mod comparison;
mod quantile;
pub(crate) mod rank;

use core::fmt;

use peerglass_core::Rng;

pub use comparison::{Comparison, Tolerance};
pub use quantile::{normal_quantile, student_quantile};
use rank::nearest_rank;

/// The number of resamples in [`median_interval`]. At 99 %, the bounds are then the 10th smallest
/// and largest medians.
const RESAMPLES: usize = 2_000;

/// A point estimate with its confidence interval.
#[derive(Clone, Copy, Debug, PartialEq)]
pub struct Interval {
    /// The mean, proportion or median of the sample.
    pub estimate: f64,
    /// The lower bound.
    pub low: f64,
    /// The upper bound.
    pub high: f64,
    /// The confidence level: at 0.99, one such interval in a hundred misses the true value.
    pub confidence: f64,
}

impl Interval {
    /// Returns whether `value` lies in the interval, bounds included.
    #[must_use]
    pub fn contains(&self, value: f64) -> bool {
        (self.low..=self.high).contains(&value)
    }

    /// Returns the distance from the estimate to the farther bound.
    #[must_use]
    pub fn half_width(&self) -> f64 {
        (self.high - self.estimate).max(self.estimate - self.low)
    }
}

/// Formats as `1.5769 ± 0.0213`. The default precision is four decimals.
impl fmt::Display for Interval {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let digits = f.precision().unwrap_or(4);
        write!(
            f,
            "{:.digits$} ± {:.digits$}",
            self.estimate,
            self.half_width()
        )
    }
}

/// Returns the mean, or 0 if there are no values.
#[must_use]
pub fn mean(values: &[f64]) -> f64 {
    values.iter().sum::<f64>() / values.len().max(1) as f64
}

/// Returns the sample standard deviation, with the divisor n − 1, or 0 for fewer than two values.
#[must_use]
pub fn deviation(values: &[f64]) -> f64 {
    let centre = mean(values);
    let squares: f64 = values
        .iter()
        .map(|value| (value - centre) * (value - centre))
        .sum();
    (squares / values.len().saturating_sub(1).max(1) as f64).sqrt()
}

/// Returns the median by nearest rank: the smallest value that at least half of the values do not
/// exceed. Returns `None` if there are no values.
#[must_use]
pub fn median(values: &[f64]) -> Option<f64> {
    let mut sorted = values.to_vec();
    sorted.sort_by(f64::total_cmp);
    nearest_rank(&sorted, 0.5)
}

/// Returns Student's t interval for the mean, given one value per run: mean ± t(n − 1) · s/√n
/// ("Student": *The probable error of a mean*, Biometrika 1908).
///
/// It is exact for normal values, and a good approximation for per-run means, which are sums of
/// many small terms. Returns `None` for fewer than two values.
#[must_use]
pub fn t_interval(values: &[f64], confidence: f64) -> Option<Interval> {
    if values.len() < 2 {
        return None;
    }
    let count = values.len() as f64;
    let half =
        student_quantile(0.5 + confidence / 2.0, count - 1.0) * deviation(values) / count.sqrt();
    let estimate = mean(values);
    Some(Interval {
        estimate,
        low: estimate - half,
        high: estimate + half,
        confidence,
    })
}

/// Returns Wilson's score interval for a proportion of `hits` in `trials` independent trials
/// (*Probable inference, the law of succession, and statistical inference*, Journal of the American
/// Statistical Association 1927).
///
/// Unlike p ± z · √(p(1 − p)/n), it is accurate near 0 and 1 and stays within them. Returns `None`
/// if there are no trials.
#[must_use]
pub fn wilson_interval(hits: u64, trials: u64, confidence: f64) -> Option<Interval> {
    if trials == 0 {
        return None;
    }
    let n = trials as f64;
    let share = hits as f64 / trials as f64;
    let z = normal_quantile(0.5 + confidence / 2.0);
    let shrink = 1.0 + z * z / n;
    let centre = (share + z * z / (2.0 * n)) / shrink;
    let half = z / shrink * (share * (1.0 - share) / n + z * z / (4.0 * n * n)).sqrt();
    Some(Interval {
        estimate: share,
        low: (centre - half).max(0.0),
        high: (centre + half).min(1.0),
        confidence,
    })
}

/// Returns the percentile bootstrap interval for the median (Efron, *Bootstrap methods: another
/// look at the jackknife*, Annals of Statistics 1979). It draws 2,000 resamples with an RNG seeded
/// by `seed`. Returns `None` if there are no values.
#[must_use]
pub fn median_interval(values: &[f64], confidence: f64, seed: u64) -> Option<Interval> {
    let estimate = median(values)?;
    let mut rng = Rng::new(seed);
    let mut medians: Vec<f64> = (0..RESAMPLES)
        .filter_map(|_| median(&resample(values, &mut rng)))
        .collect();
    medians.sort_by(f64::total_cmp);
    let tail = (1.0 - confidence) / 2.0;
    Some(Interval {
        estimate,
        low: nearest_rank(&medians, tail)?,
        high: nearest_rank(&medians, 1.0 - tail)?,
        confidence,
    })
}

/// The maximum number of resamples in [`bootstrap_interval`]. Above a confidence of 99.98 %, each
/// tail then has fewer than twenty.
const MAX_RESAMPLES: usize = 200_000;

/// Returns the studentised bootstrap interval for the mean (Efron and Tibshirani, *An Introduction
/// to the Bootstrap*, 1993, section 12.5). It uses the distance of each resample's mean from the
/// sample mean, in units of the resample's standard error.
///
/// It assumes no distribution, so it also suits skewed values, for which Student's interval misses
/// the long tail.
///
/// Returns `None` if there are fewer than two values, or if so few differ from the rest that a
/// bound is infinite. Rare events need more runs.
#[must_use]
pub fn bootstrap_interval(values: &[f64], confidence: f64, seed: u64) -> Option<Interval> {
    let estimate = mean(values);
    let tail = (1.0 - confidence) / 2.0;
    let error = deviation(values) / (values.len() as f64).sqrt();
    if values.len() < 2 || error <= 0.0 {
        return None;
    }
    let draws = ((20.0 / tail) as usize).clamp(RESAMPLES, MAX_RESAMPLES);
    let mut rng = Rng::new(seed);
    let mut t_values: Vec<f64> = Vec::with_capacity(draws);
    for _ in 0..draws {
        let sample = resample(values, &mut rng);
        let sample_error = deviation(&sample) / (sample.len() as f64).sqrt();
        // A resample without spread is infinitely far away in units of its own error. With rare
        // events such resamples are the tail, and leaving them out would shrink the interval.
        let off = mean(&sample) - estimate;
        t_values.push(match sample_error > error * 1e-6 {
            true => off / sample_error,
            false => f64::INFINITY.copysign(off),
        });
    }
    t_values.sort_by(f64::total_cmp);
    let low = estimate - nearest_rank(&t_values, 1.0 - tail)? * error;
    let high = estimate - nearest_rank(&t_values, tail)? * error;
    (low.is_finite() && high.is_finite()).then_some(Interval {
        estimate,
        low,
        high,
        confidence,
    })
}

fn resample(values: &[f64], rng: &mut Rng) -> Vec<f64> {
    values
        .iter()
        .map(|_| values[rng.index(values.len())])
        .collect()
}

#[cfg(test)]
mod tests;
