//! [`QuantileTable`]: a precomputed quantile function of a latency distribution.
//!
//! A normal or log-normal latency is drawn by inverse transform sampling. Each exact quantile costs
//! two polynomials, a division and an exponential, so a simulation precomputes some at its start
//! and interpolates linearly between them:
//!
//! ```text
//!   latency │                       ╱ exact
//!           │                  _.·´
//!           │          _,.--·´
//!           │  exact ╱    1024 lines between them
//!           └─────────────────────────── p
//!             0  1/40               1
//! ```
//!
//! The interpolation error is at most two ten-thousandths of the standard deviation (of the
//! logarithm, for log-normal latencies): 5 µs in 50 ms at sigma 0.5.

use peerglass_core::Rng;

use super::Latency;

/// The number of linear segments from p = 0 to 1.
const SEGMENTS: usize = 1024;
/// The number of segments at each end that are too curved to interpolate, and are computed exactly.
const TAIL_SEGMENTS: usize = SEGMENTS / 40;

/// The quantiles of a normal or log-normal latency.
#[derive(Clone, Debug)]
pub(crate) struct QuantileTable {
    /// In nanoseconds.
    points: Box<[f32]>,
}

impl QuantileTable {
    /// Returns the table of `latency`, or `None` unless it is normal or log-normal.
    pub(crate) fn of(latency: &Latency) -> Option<Self> {
        let height = |i: usize| {
            latency
                .quantile(i as f64 / SEGMENTS as f64)
                .map(|nanos| nanos as f32)
        };
        Some(Self {
            points: (0..=SEGMENTS).map(height).collect::<Option<_>>()?,
        })
    }

    /// Draws a latency in nanoseconds.
    #[inline]
    pub(crate) fn draw(&self, latency: &Latency, rng: &mut Rng) -> f64 {
        let p = rng.unit();
        let at = p * SEGMENTS as f64;
        let segment = (p * SEGMENTS as f64) as usize;
        match self.points.get(segment..segment + 2) {
            Some([from, to]) if (TAIL_SEGMENTS..SEGMENTS - TAIL_SEGMENTS).contains(&segment) => {
                f64::from(*from) + f64::from(*to - *from) * (at - segment as f64)
            }
            _ => latency.quantile(p).unwrap_or_default(),
        }
    }
}

#[cfg(test)]
mod tests {
    use core::time::Duration;

    use super::*;

    #[test]
    fn interpolation_stays_close_to_the_curve() {
        let median = Duration::from_millis(50);
        let least = Duration::ZERO;
        for sigma in [0.1, 0.5, 1.0] {
            let latency = Latency::LogNormal {
                median,
                sigma,
                least,
            };
            let quantiles = QuantileTable::of(&latency).expect("it has a curve");
            for seed in 0..20_000 {
                let exact = latency
                    .quantile(Rng::new(seed).unit())
                    .expect("it has quantiles");
                let drawn = quantiles.draw(&latency, &mut Rng::new(seed));
                assert!(
                    (drawn / exact).ln().abs() < 2e-4 * sigma,
                    "{drawn} instead of {exact}"
                );
            }
        }
    }

    #[test]
    fn only_expensive_distributions_have_a_curve() {
        assert!(QuantileTable::of(&Latency::Constant(Duration::from_millis(1))).is_none());
        let normal = Latency::Normal {
            mean: Duration::from_millis(9),
            deviation: Duration::from_millis(1),
            least: Duration::ZERO,
        };
        assert!(QuantileTable::of(&normal).is_some());
    }
}
