//! Distributions of durations: session lengths, downtimes and inter-arrival times.
//!
//! | distribution | P(X ≤ x) | mean | used for |
//! |---|---|---|---|
//! | constant | 0 or 1 | its value | predictable timing |
//! | exponential | `1 − e^(−x/m)` | `m` | memoryless churn, as in textbooks |
//! | Weibull | `1 − e^(−(x/λ)^k)` | `λ Γ(1 + 1/k)` | measured sessions: k ≈ 0.3 to 0.6 (Stutzbach and Rejaie, *Understanding Churn in Peer-to-Peer Networks*, IMC 2006) |
//! | Pareto | `1 − (s/x)^a`, x ≥ s | `a s / (a − 1)`, a > 1 | heavier tails (Saroiu, Gummadi and Gribble, MMCN 2002) |
//! | trace | empirical | empirical | measured data |
//!
//! Samples are drawn by inverse transform sampling. Every distribution uses one uniform number per
//! sample, so two scenarios that differ only in the distribution use the same random numbers. All
//! mathematical functions come from `libm` and give the same results on every machine.
//!
//! # Residual life
//!
//! A random instant of observation falls in long sessions more often than in short ones (the
//! inspection paradox): the observed session has density `x f(x) / E[X]`, and a uniform fraction of
//! it remains. This *residual* life has mean `E[X²] / 2 E[X]`, which for Weibull with k < 1 far
//! exceeds the mean of a whole session. A simulation that starts with fresh sessions takes several
//! such periods to reach steady state; [`Distribution::residual`] starts it there.

use std::sync::Arc;
use std::time::Duration;

use peerglass_core::Rng;

/// A distribution of positive durations, in seconds.
#[derive(Clone, Debug, PartialEq)]
pub enum Distribution {
    /// A constant value.
    Constant(f64),
    /// An exponential distribution with the given mean.
    Exponential(f64),
    /// A Weibull distribution with the given shape and scale.
    Weibull(f64, f64),
    /// A Pareto distribution with the given shape and minimum.
    Pareto(f64, f64),
    /// The empirical distribution of measured values.
    Trace(Trace),
}

/// Measured durations in ascending order, with their prefix sums.
#[derive(Clone, Debug, PartialEq)]
pub struct Trace {
    sorted: Arc<[f64]>,
    sums: Arc<[f64]>,
}

impl Trace {
    /// Creates a trace from the positive, finite values in `lengths`, and ignores the others.
    /// Returns `None` if there are none.
    #[must_use]
    pub fn new(mut lengths: Vec<f64>) -> Option<Self> {
        lengths.retain(|length| length.is_finite() && *length > 0.0);
        lengths.sort_by(f64::total_cmp);
        let sums: Vec<f64> = lengths
            .iter()
            .scan(0.0, |sum, length| {
                *sum += length;
                Some(*sum)
            })
            .collect();
        (!lengths.is_empty()).then(|| Self {
            sorted: lengths.into(),
            sums: sums.into(),
        })
    }

    fn total(&self) -> f64 {
        self.sums.last().copied().unwrap_or(0.0)
    }
}

impl Distribution {
    /// Returns the `u`-quantile (the inverse CDF), for `0 ≤ u < 1`.
    #[must_use]
    pub fn quantile(&self, u: f64) -> f64 {
        match self {
            Distribution::Constant(value) => *value,
            Distribution::Exponential(mean) => -mean * libm::log1p(-u),
            Distribution::Weibull(shape, scale) => scale * libm::pow(-libm::log1p(-u), 1.0 / shape),
            Distribution::Pareto(shape, minimum) => minimum * libm::pow(1.0 - u, -1.0 / shape),
            Distribution::Trace(trace) => {
                let last = trace.sorted.len() - 1;
                trace.sorted[((u * trace.sorted.len() as f64) as usize).min(last)]
            }
        }
    }

    /// Returns the median.
    #[must_use]
    pub fn median(&self) -> f64 {
        self.quantile(0.5)
    }

    /// Returns the mean, which is infinite for a Pareto distribution of shape 1 or less.
    #[must_use]
    pub fn mean(&self) -> f64 {
        match self {
            Distribution::Constant(value) => *value,
            Distribution::Exponential(mean) => *mean,
            Distribution::Weibull(shape, scale) => scale * libm::tgamma(1.0 + 1.0 / shape),
            Distribution::Pareto(shape, _) if *shape <= 1.0 => f64::INFINITY,
            Distribution::Pareto(shape, minimum) => shape * minimum / (shape - 1.0),
            Distribution::Trace(trace) => trace.total() / trace.sorted.len() as f64,
        }
    }

    /// Draws one sample.
    #[must_use]
    pub fn sample(&self, rng: &mut Rng) -> f64 {
        self.quantile(rng.unit())
    }

    /// Draws a residual life: the time that remains of the interval in progress at a random
    /// instant. The mean must be finite.
    #[must_use]
    pub fn residual(&self, rng: &mut Rng) -> f64 {
        match self {
            Distribution::Constant(value) => value * rng.unit(),
            // The exponential distribution is memoryless.
            Distribution::Exponential(_) => self.sample(rng),
            // The observed length is λ G^(1/k), where G is gamma-distributed with shape 1 + 1/k. To
            // derive this, substitute (x/λ)^k in x f(x).
            Distribution::Weibull(shape, scale) => {
                rng.unit() * scale * libm::pow(gamma(1.0 + 1.0 / shape, rng), 1.0 / shape)
            }
            // Inverts F(x) = x / E[X] below the minimum s, and 1 − (s/x)^(a−1) / a above it.
            Distribution::Pareto(shape, minimum) => {
                let u = rng.unit();
                let knee = (shape - 1.0) / shape;
                if u < knee {
                    u * self.mean()
                } else {
                    minimum * libm::pow(shape * (1.0 - u), -1.0 / (shape - 1.0))
                }
            }
            Distribution::Trace(trace) => {
                let point = rng.unit() * trace.total();
                let observed = trace.sums.partition_point(|sum| *sum <= point);
                trace.sorted[observed.min(trace.sorted.len() - 1)] * rng.unit()
            }
        }
    }
}

/// Samples the gamma distribution with `shape`, which must be at least 1 (Marsaglia and Tsang, *A
/// Simple Method for Generating Gamma Variables*, ACM TOMS 26, 2000).
fn gamma(shape: f64, rng: &mut Rng) -> f64 {
    let d = shape - 1.0 / 3.0;
    let c = 1.0 / libm::sqrt(9.0 * d);
    loop {
        let x = rng.normal();
        let v = libm::pow(1.0 + c * x, 3.0);
        if v > 0.0 && libm::log(1.0 - rng.unit()) < 0.5 * x * x + d - d * v + d * libm::log(v) {
            return d * v;
        }
    }
}

/// Converts seconds to a duration. The result is at least 1 ns, so that time advances, and
/// saturates at `u64::MAX` nanoseconds.
#[must_use]
pub fn span(seconds: f64) -> Duration {
    // The cast saturates.
    Duration::from_nanos(((seconds * 1e9) as u64).max(1))
}

#[cfg(test)]
mod tests {
    use super::*;

    const N: u32 = 200_000;

    /// Returns the mean of `N` draws and its standard error.
    fn mean(mut draw: impl FnMut(&mut Rng) -> f64) -> (f64, f64) {
        let mut rng = Rng::new(20_261_125);
        let draws: Vec<f64> = (0..N).map(|_| draw(&mut rng)).collect();
        let mean = draws.iter().sum::<f64>() / f64::from(N);
        let variance =
            draws.iter().map(|x| (x - mean) * (x - mean)).sum::<f64>() / f64::from(N - 1);
        (mean, (variance / f64::from(N)).sqrt())
    }

    /// Asserts that the mean is within 3.29 standard errors (99.9 % confidence).
    fn assert_mean(what: &str, (mean, error): (f64, f64), expected: f64) {
        println!(
            "{what}: {mean:.4} ± {:.4}, expected {expected:.4}",
            3.29 * error
        );
        assert!(
            (mean - expected).abs() <= 3.29 * error,
            "{what}: {mean} ± {}, expected {expected}",
            3.29 * error
        );
    }

    fn examples() -> Vec<(&'static str, Distribution, f64)> {
        let trace = Trace::new(vec![5.0, 1.0, 30.0, 2.0]).unwrap();
        // Each example comes with its second moment, E[X²].
        let weibull = |shape: f64, scale: f64| {
            (
                Distribution::Weibull(shape, scale),
                scale * scale * libm::tgamma(1.0 + 2.0 / shape),
            )
        };
        let (debian, debian2) = weibull(0.38, 42.4);
        let (redhat, redhat2) = weibull(0.34, 21.3);
        let (flatout, flatout2) = weibull(0.59, 41.9);
        vec![
            ("constant", Distribution::Constant(3.0), 9.0),
            ("exponential", Distribution::Exponential(4.0), 32.0),
            ("debian", debian, debian2),
            ("redhat", redhat, redhat2),
            ("flatout", flatout, flatout2),
            // A shape above 4 gives the residual life a finite variance.
            ("pareto", Distribution::Pareto(5.0, 2.0), 5.0 * 4.0 / 3.0),
            (
                "trace",
                Distribution::Trace(trace),
                (25.0 + 1.0 + 900.0 + 4.0) / 4.0,
            ),
        ]
    }

    #[test]
    fn sessions_have_the_means_and_medians_that_are_published() {
        // The project's reference on theory, section 5, in minutes.
        for (shape, scale, mean, median) in [
            (0.38, 42.4, 163.4, 16.2),
            (0.34, 21.3, 118.8, 7.2),
            (0.59, 41.9, 64.5, 22.5),
        ] {
            let sessions = Distribution::Weibull(shape, scale);
            assert!(
                (sessions.mean() - mean).abs() < 0.1 && (sessions.median() - median).abs() < 0.06,
                "{} {}",
                sessions.mean(),
                sessions.median()
            );
        }
        assert_eq!(Distribution::Pareto(1.0, 1.0).mean(), f64::INFINITY);
        assert!((Distribution::Pareto(2.0, 3.0).mean() - 6.0).abs() < 1e-12);
    }

    #[test]
    fn samples_have_the_mean_of_their_distribution() {
        for (name, distribution, _) in examples() {
            assert_mean(
                name,
                mean(|rng| distribution.sample(rng)),
                distribution.mean(),
            );
        }
    }

    #[test]
    fn samples_are_below_a_quantile_as_often_as_it_says() {
        for (name, distribution, _) in examples()
            .into_iter()
            .filter(|(name, ..)| !["constant", "trace"].contains(name))
        {
            for u in [0.1, 0.5, 0.9] {
                let limit = distribution.quantile(u);
                let below = mean(|rng| f64::from(u8::from(distribution.sample(rng) < limit)));
                assert_mean(name, below, u);
            }
        }
    }

    #[test]
    fn the_residual_has_the_mean_of_the_inspection_paradox() {
        for (name, distribution, second_moment) in examples() {
            let expected = second_moment / (2.0 * distribution.mean());
            assert_mean(name, mean(|rng| distribution.residual(rng)), expected);
        }
    }

    #[test]
    fn durations_saturate_and_are_at_least_a_nanosecond() {
        assert_eq!(span(f64::INFINITY), Duration::from_nanos(u64::MAX));
        assert_eq!([span(0.0), span(1e-12)], [Duration::from_nanos(1); 2]);
        assert_eq!(span(1.5), Duration::from_millis(1500));
        assert!(Distribution::Pareto(0.1, 1.0).quantile(1.0 - f64::EPSILON / 2.0) > 1e100);
    }
}
