//! [`Rng`]: seeded randomness, eight bytes of state.
//!
//! The generator is SplitMix64 (Steele, Lea, Flood: *Fast Splittable Pseudorandom Number
//! Generators*, OOPSLA 2014): each number costs one addition and one mixing function. It must be
//! small because every step of every simulated peer gets a new one, seeded from
//! `(seed, peer, the peer's own counter)`. There is no global stream, so results do not depend on
//! the order in which peers are simulated.
//!
//! It is not a cryptographic generator. Keys, nonces and tokens that must be secret come from the
//! operating system, outside protocols.
//!
//! Transcendental functions come from `libm`, in pure Rust, so that the same seed draws the same
//! numbers on every platform.

use core::time::Duration;

use crate::Peer;

const GAMMA: u64 = 0x9e37_79b9_7f4a_7c15;
/// Arbitrary odd multipliers, so that small peer and step numbers do not produce equal seeds.
const PEER: u64 = 0xd6e8_feb8_6659_fd93;
const STEP: u64 = 0xa076_1d64_78bd_642f;

/// The finaliser of SplitMix64: a bijection on 64 bits that spreads every input bit over all output
/// bits.
#[must_use]
#[inline]
pub(crate) const fn mix(mut z: u64) -> u64 {
    z = (z ^ (z >> 30)).wrapping_mul(0xbf58_476d_1ce4_e5b9);
    z = (z ^ (z >> 27)).wrapping_mul(0x94d0_49bb_1331_11eb);
    z ^ (z >> 31)
}

/// A seeded, non-cryptographic random number generator (RNG).
#[derive(Clone, Debug)]
pub struct Rng(u64);

impl Rng {
    /// Creates a generator. Equal seeds produce equal sequences.
    #[must_use]
    pub const fn new(seed: u64) -> Self {
        Self(mix(seed.wrapping_add(GAMMA)))
    }

    /// Creates the generator for event number `step` of `peer`, in the run with `seed`.
    #[must_use]
    #[inline]
    pub const fn for_step(seed: u64, peer: Peer, step: u64) -> Self {
        Self(mix(seed
            .wrapping_add((peer.0 as u64).wrapping_mul(PEER))
            .wrapping_add(step.wrapping_mul(STEP))))
    }

    /// Returns 64 random bits.
    #[inline]
    pub fn bits(&mut self) -> u64 {
        self.0 = self.0.wrapping_add(GAMMA);
        mix(self.0)
    }

    /// Returns a uniform integer below `bound`, or zero if `bound` is zero. It has no modulo bias
    /// (Lemire, *Fast Random Integer Generation in an Interval*, 2019).
    #[inline]
    pub fn below(&mut self, bound: u64) -> u64 {
        if bound == 0 {
            return 0;
        }
        loop {
            let wide = u128::from(self.bits()) * u128::from(bound);
            let low = wide as u64;
            if low >= bound || low >= bound.wrapping_neg() % bound {
                return (wide >> 64) as u64;
            }
        }
    }

    /// Returns a uniform index below `len`, or zero if `len` is zero.
    #[inline]
    pub fn index(&mut self, len: usize) -> usize {
        self.below(len as u64) as usize
    }

    /// Returns a uniform real number in `[0, 1)`, with 53 bits of precision.
    #[inline]
    pub fn unit(&mut self) -> f64 {
        (self.bits() >> 11) as f64 * (1.0 / (1u64 << 53) as f64)
    }

    /// Returns `true` with the given probability: never at 0, always at 1.
    #[inline]
    pub fn chance(&mut self, probability: f64) -> bool {
        self.unit() < probability
    }

    /// Returns a uniform duration in `[from, to)`, or `from` if the interval is empty.
    pub fn duration(&mut self, from: Duration, to: Duration) -> Duration {
        let span = to.saturating_sub(from);
        from + Duration::from_nanos(self.below(u64::try_from(span.as_nanos()).unwrap_or(u64::MAX)))
    }

    /// Samples the exponential distribution with the given mean.
    pub fn exponential(&mut self, mean: f64) -> f64 {
        -mean * libm::log(1.0 - self.unit())
    }

    /// Samples the normal distribution with mean 0 and standard deviation 1 (Box and Muller, 1958).
    pub fn normal(&mut self) -> f64 {
        let radius = libm::sqrt(-2.0 * libm::log(1.0 - self.unit()));
        radius * libm::cos(core::f64::consts::TAU * self.unit())
    }

    /// Puts `items` in a random order (Fisher and Yates).
    pub fn shuffle<T>(&mut self, items: &mut [T]) {
        for i in (1..items.len()).rev() {
            items.swap(i, self.index(i + 1));
        }
    }

    /// Returns a uniformly chosen element of `items`, or `None` if it is empty.
    pub fn pick<'a, T>(&mut self, items: &'a [T]) -> Option<&'a T> {
        items.get(self.index(items.len()))
    }

    /// Fills `bytes` with random bits.
    pub fn fill(&mut self, bytes: &mut [u8]) {
        for chunk in bytes.chunks_mut(8) {
            chunk.copy_from_slice(&self.bits().to_le_bytes()[..chunk.len()]);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_reference_sequence_of_splitmix64_is_drawn() {
        // First outputs for state 1234567, from the algorithm's public reference implementation.
        let mut rng = Rng(1_234_567);
        assert_eq!(
            [rng.bits(), rng.bits(), rng.bits()],
            [
                6_457_827_717_110_365_317,
                3_203_168_211_198_807_973,
                9_817_491_932_198_370_423
            ]
        );
    }

    #[test]
    fn steps_of_different_peers_and_times_draw_different_numbers() {
        let mut first: Vec<u64> = (0..100)
            .flat_map(|p| (0..100).map(move |s| Rng::for_step(7, Peer(p), s).bits()))
            .collect();
        first.sort_unstable();
        first.dedup();
        assert_eq!(first.len(), 10_000);
    }

    #[test]
    fn moments_are_those_of_the_distributions() {
        let mut rng = Rng::new(3);
        let n = 200_000;
        let mean =
            |draw: &mut dyn FnMut() -> f64| (0..n).map(|_| draw()).sum::<f64>() / f64::from(n);
        // Five standard errors on each side.
        assert!((mean(&mut || rng.unit()) - 0.5).abs() < 5.0 * 0.2887 / f64::from(n).sqrt());
        assert!((mean(&mut || rng.exponential(4.0)) - 4.0).abs() < 5.0 * 4.0 / f64::from(n).sqrt());
        assert!(mean(&mut || rng.normal()).abs() < 5.0 / f64::from(n).sqrt());
        assert!(
            (mean(&mut || rng.normal().powi(2)) - 1.0).abs()
                < 5.0 * std::f64::consts::SQRT_2 / f64::from(n).sqrt()
        );
        assert!(
            (mean(&mut || rng.below(6) as f64) - 2.5).abs() < 5.0 * 1.708 / f64::from(n).sqrt()
        );
    }

    #[test]
    fn boundary_arguments_give_exact_results() {
        let mut rng = Rng::new(1);
        assert_eq!(rng.below(0), 0);
        assert_eq!(rng.below(1), 0);
        assert!(!rng.chance(0.0));
        assert!(rng.chance(1.0));
        assert_eq!(rng.pick::<u8>(&[]), None);
        let second = Duration::from_secs(1);
        assert_eq!(rng.duration(second, second), second);
    }
}
