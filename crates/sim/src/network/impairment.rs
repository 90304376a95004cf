//! [`Impairment`]: packet reordering, duplication and corruption.
//!
//! The terms and models follow Linux's netem (Hemminger, *Network Emulation with NetEm*,
//! linux.conf.au 2005). Each of the three has its own probability, and is independent of the others
//! and of other packets:
//!
//! ```text
//!   sent          1    2    3    4    5
//!                 │    ╲    │    │    │╲
//!                 │     ╲───┼──╮ │    │ ╲
//!   arrives       1         3  2 4    5  5'        3 overtook 2; 5 was duplicated
//! ```
//!
//! A reordered packet gets a uniform extra delay, so packets sent meanwhile overtake it. A
//! duplicate is an independent packet: it has its own jitter and may itself be reordered.
//! Corruption affects a packet but not its duplicate. The engine decides what happens to a
//! corrupted packet (the codec decodes or rejects it; without a codec it is dropped).

use core::time::Duration;

use peerglass_core::Rng;

use crate::SetupError;
use crate::network::check::{delay, positive_delay, probability};

/// The probabilities of reordering, duplication and corruption. All are zero by default.
#[derive(Clone, Copy, Debug, Default, PartialEq)]
pub struct Impairment {
    /// The probability that a packet is delayed, so that later ones overtake it.
    pub reorder: f64,
    /// The maximum extra delay. It must be positive if `reorder` is.
    pub hold: Duration,
    /// The probability that a packet arrives twice.
    pub duplicate: f64,
    /// The probability that a packet is corrupted.
    pub corrupt: f64,
}

impl Impairment {
    pub(crate) fn check(&self) -> Result<(), SetupError> {
        probability("probability of reordering", self.reorder)?;
        probability("probability of duplication", self.duplicate)?;
        probability("probability of corruption", self.corrupt)?;
        if self.reorder > 0.0 {
            positive_delay("delay of reordered packets", self.hold)
        } else {
            delay("delay of reordered packets", self.hold)
        }
    }

    /// Returns whether all probabilities are zero.
    #[must_use]
    #[inline]
    pub fn is_none(&self) -> bool {
        self.reorder == 0.0 && self.duplicate == 0.0 && self.corrupt == 0.0
    }

    /// Draws a packet's reordering delay, which is zero unless it is reordered.
    pub fn hold(&self, rng: &mut Rng) -> Duration {
        if self.reorder > 0.0 && rng.chance(self.reorder) {
            rng.duration(Duration::ZERO, self.hold)
        } else {
            Duration::ZERO
        }
    }

    /// Draws whether a packet is duplicated.
    pub fn duplicates(&self, rng: &mut Rng) -> bool {
        self.duplicate > 0.0 && rng.chance(self.duplicate)
    }

    /// Draws whether a packet is corrupted.
    pub fn corrupts(&self, rng: &mut Rng) -> bool {
        self.corrupt > 0.0 && rng.chance(self.corrupt)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const N: u32 = 100_000;
    const HOLD: Duration = Duration::from_millis(30);

    fn assert_share(count: u32, expected: f64) {
        let share = f64::from(count) / f64::from(N);
        let error = (expected * (1.0 - expected) / f64::from(N)).sqrt();
        assert!(
            (share - expected).abs() < 4.0 * error,
            "{share}, expected {expected} ± {error}"
        );
    }

    #[test]
    fn each_impairment_has_its_configured_probability() {
        let impairment = Impairment {
            reorder: 0.1,
            hold: HOLD,
            duplicate: 0.02,
            corrupt: 0.3,
        };
        let mut rng = Rng::new(1);
        let holds: Vec<Duration> = (0..N)
            .map(|_| impairment.hold(&mut rng))
            .filter(|hold| !hold.is_zero())
            .collect();
        assert_share(holds.len() as u32, 0.1);
        assert_share(
            (0..N).filter(|_| impairment.duplicates(&mut rng)).count() as u32,
            0.02,
        );
        assert_share(
            (0..N).filter(|_| impairment.corrupts(&mut rng)).count() as u32,
            0.3,
        );
        // Uniform: mean HOLD / 2, deviation HOLD / √12.
        let mean = holds.iter().map(Duration::as_secs_f64).sum::<f64>() / holds.len() as f64;
        assert!(
            (mean - 0.015).abs() < 4.0 * 0.030 / 12f64.sqrt() / (holds.len() as f64).sqrt(),
            "mean {mean}"
        );
        assert!(holds.iter().all(|hold| *hold < HOLD));
    }

    #[test]
    fn no_impairment_leaves_the_rng_unchanged() {
        let mut rng = Rng::new(1);
        let mut fresh = Rng::new(1);
        let none = Impairment::default();
        assert!(
            none.is_none()
                && none.hold(&mut rng).is_zero()
                && !none.duplicates(&mut rng)
                && !none.corrupts(&mut rng)
        );
        assert_eq!(rng.bits(), fresh.bits());
    }

    #[test]
    fn impossible_parameters_are_refused_by_name() {
        let refused = |impairment: Impairment| impairment.check().unwrap_err().to_string();
        assert!(
            refused(Impairment {
                reorder: 0.1,
                ..Impairment::default()
            })
            .contains("delay of reordered packets is zero")
        );
        assert!(
            refused(Impairment {
                hold: Duration::MAX,
                ..Impairment::default()
            })
            .contains("at most 31536000s")
        );
        assert!(
            refused(Impairment {
                duplicate: 2.0,
                ..Impairment::default()
            })
            .contains("duplication is 2")
        );
        assert!(
            refused(Impairment {
                corrupt: f64::NAN,
                ..Impairment::default()
            })
            .contains("corruption is NaN")
        );
    }
}
