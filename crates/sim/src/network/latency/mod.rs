//! [`Latency`]: a packet's one-way delay, excluding the access links.
//!
//! | kind | input | use |
//! |---|---|---|
//! | constant, uniform, normal, log-normal | a distribution, sampled per packet or per pair ([`Spread`]) | theory, and quick experiments |
//! | [`Plane`] | a point for each peer | proximity, with the triangle inequality |
//! | [`Geographic`] | a city for each peer, and the speed of light | an approximation of the Internet |
//! | [`Matrix`] | a table of measurements | a measured network |
//!
//! Measured round trips on the Internet are right-skewed and close to log-normal. Papers usually
//! give the median and the sigma of the logarithm. The mean is `median · exp(sigma² / 2)`.
//!
//! For every kind, [`Latency::min`] is a lower bound on all samples. Peers cannot affect one
//! another within that time, which lets the engine run them in parallel.

mod alias;
pub mod cities;
mod curve;
pub mod geographic;
pub mod matrix;
pub mod plane;
#[cfg(test)]
mod tests;

use core::time::Duration;

use peerglass_core::{Peer, Rng};

pub(crate) use curve::QuantileTable;
pub use geographic::{Geographic, LastMile};
pub use matrix::{Matrix, MatrixError, Rows};
pub use plane::{Places, Plane};

use crate::SetupError;
use crate::network::Packet;
use crate::network::check::{delay, spread};
use crate::network::normal::quantile;

/// A model of the one-way delay between peers.
#[derive(Clone, Debug, PartialEq)]
pub enum Latency {
    /// Always the same.
    Constant(Duration),
    /// Uniform in `[from, to)`.
    Uniform {
        /// The lower bound.
        from: Duration,
        /// The upper bound.
        to: Duration,
    },
    /// Normal, and never below `least`.
    Normal {
        /// The mean of the distribution before it is clamped.
        mean: Duration,
        /// Its standard deviation.
        deviation: Duration,
        /// The minimum latency.
        least: Duration,
    },
    /// Log-normal, and never below `least`.
    LogNormal {
        /// The median of the distribution before it is clamped.
        median: Duration,
        /// The standard deviation of the natural logarithm: 0.3 is narrow, 1.0 is heavy-tailed.
        sigma: f64,
        /// The minimum latency. Zero leaves the distribution unchanged; a positive value gives the
        /// engine a lookahead for parallel runs.
        least: Duration,
    },
    /// Based on the distance between two points in a plane.
    Plane(Plane),
    /// Based on the distance between two cities.
    Geographic(Geographic),
    /// Looked up in a table.
    Matrix(Matrix),
}

/// Selects whether a latency is sampled per packet or per pair of peers. Models based on the peers'
/// positions are always per pair.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Spread {
    /// Per packet, so packets between two peers can overtake each other.
    #[default]
    PerPacket,
    /// Once for each pair of peers, the same in both directions: packets between two peers keep
    /// their order.
    PerPair,
}

/// Separates the RNG of per-pair latencies from the others.
const PAIRS: u64 = 0x7061_6972_7321_2121;

impl Latency {
    pub(crate) fn check(&self) -> Result<(), SetupError> {
        match self {
            Latency::Constant(always) => delay("latency", *always),
            Latency::Uniform { from, to } if from > to => Err(SetupError::Interval {
                from: *from,
                to: *to,
            }),
            Latency::Uniform { to, .. } => delay("largest latency", *to),
            Latency::Normal {
                mean,
                deviation,
                least,
            } => {
                delay("mean latency", *mean)?;
                delay("deviation of the latency", *deviation)?;
                delay("least latency", *least)
            }
            Latency::LogNormal { median, .. } if median.is_zero() => Err(SetupError::Median),
            Latency::LogNormal {
                median,
                sigma,
                least,
            } => {
                delay("median latency", *median)?;
                delay("least latency", *least)?;
                spread("sigma of the latency", *sigma)
            }
            Latency::Plane(plane) => plane.check(),
            // These two are validated by their constructors.
            Latency::Geographic(_) | Latency::Matrix(_) => Ok(()),
        }
    }

    /// Returns the minimum latency between two different peers. No sample is below it.
    #[must_use]
    pub fn min(&self) -> Duration {
        match self {
            Latency::Constant(always) => *always,
            Latency::Uniform { from, .. } => *from,
            Latency::Normal { least, .. } | Latency::LogNormal { least, .. } => *least,
            Latency::Plane(plane) => plane.base,
            Latency::Geographic(world) => world.min(),
            Latency::Matrix(matrix) => matrix.min(),
        }
    }

    /// Returns the median. Position-based models estimate it from a thousand pairs, which is too
    /// slow to call per packet.
    #[must_use]
    pub fn typical(&self) -> Duration {
        match self {
            Latency::Constant(always) => *always,
            Latency::Uniform { from, to } => *from + to.saturating_sub(*from) / 2,
            Latency::Normal { mean, least, .. } => *mean.max(least),
            Latency::LogNormal { median, least, .. } => *median.max(least),
            Latency::Plane(_) | Latency::Geographic(_) | Latency::Matrix(_) => {
                self.sampled_median()
            }
        }
    }

    fn sampled_median(&self) -> Duration {
        const PAIRS: usize = 1_001;
        let mut rng = Rng::new(0);
        let mut peer = || Peer(rng.below(1 << 20) as u32);
        let mut all: Vec<Duration> = (0..PAIRS)
            .map(|_| self.draw(0, peer(), peer(), &mut Rng::new(0)))
            .collect();
        *all.select_nth_unstable(PAIRS / 2).1
    }

    /// Returns the `p`-quantile of a normal or log-normal latency in nanoseconds, before clamping.
    fn quantile(&self, p: f64) -> Option<f64> {
        match self {
            Latency::Normal {
                mean, deviation, ..
            } => Some(in_nanos(*mean) + in_nanos(*deviation) * quantile(p)),
            // A huge sigma cannot cause a panic: the conversion to a `Duration` saturates.
            Latency::LogNormal { median, sigma, .. } => {
                Some(in_nanos(*median) * libm::exp(sigma * quantile(p)))
            }
            _ => None,
        }
    }

    /// Samples a latency from `from` to `to` in the run with this `seed`. Position-based models do
    /// not advance `rng`.
    #[must_use]
    #[inline]
    pub fn draw(&self, seed: u64, from: Peer, to: Peer, rng: &mut Rng) -> Duration {
        match self {
            Latency::Constant(always) => *always,
            Latency::Uniform { from, to } => rng.duration(*from, *to),
            Latency::Normal { least, .. } | Latency::LogNormal { least, .. } => {
                nanos(self.quantile(rng.unit()).unwrap_or_default()).max(*least)
            }
            Latency::Plane(plane) => plane.between(seed, from, to),
            Latency::Geographic(world) => world.between(seed, from, to),
            Latency::Matrix(matrix) => matrix.draw(seed, from, to, rng),
        }
    }
}

impl Spread {
    #[inline]
    pub(crate) fn draw(
        self,
        latency: &Latency,
        quantiles: Option<&QuantileTable>,
        seed: u64,
        packet: &Packet,
        rng: &mut Rng,
    ) -> Duration {
        let Packet { from, to, .. } = *packet;
        let mut of_pair;
        let rng = match self {
            Spread::PerPacket => rng,
            Spread::PerPair => {
                of_pair = Rng::for_step(seed ^ PAIRS, from.min(to), u64::from(from.max(to).0));
                &mut of_pair
            }
        };
        match quantiles {
            Some(quantiles) => nanos(quantiles.draw(latency, rng)).max(latency.min()),
            None => latency.draw(seed, from, to, rng),
        }
    }
}

/// Returns the latency from `a` to `b` under [`Spread::PerPair`]. It is the same in both
/// directions, except in an asymmetric [`Matrix`].
#[must_use]
pub fn of_pair(latency: &Latency, seed: u64, a: Peer, b: Peer) -> Duration {
    Spread::PerPair.draw(
        latency,
        None,
        seed,
        &Packet {
            from: a,
            to: b,
            order: 0,
        },
        &mut Rng::new(0),
    )
}

/// Converts a duration to nanoseconds. Seconds and fraction are converted separately, because
/// converting 128 bits to a float costs more than the rest of a sample.
#[inline]
pub(crate) fn in_nanos(duration: Duration) -> f64 {
    duration.as_secs() as f64 * 1e9 + f64::from(duration.subsec_nanos())
}

/// Converts nanoseconds to a duration, saturating at zero and at 584 years.
#[inline]
pub(crate) fn nanos(nanos: f64) -> Duration {
    Duration::from_nanos(nanos as u64)
}
