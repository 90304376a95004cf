//! The Zipf distribution, which models popularity: a few items get most of the requests.

use peerglass_core::Rng;

/// A distribution that gives the i-th item a probability proportional to `i^-exponent`, for i ≥ 1.
pub(super) struct Zipf {
    /// The cumulative probability of each item.
    cumulative: Vec<f64>,
}

impl Zipf {
    pub(super) fn new(items: usize, exponent: f64) -> Self {
        let weights = (1..=items).scan(0.0, |sum, i| {
            *sum += libm::pow(i as f64, -exponent);
            Some(*sum)
        });
        let mut cumulative: Vec<f64> = weights.collect();
        let total = cumulative.last().copied().unwrap_or(1.0);
        cumulative.iter_mut().for_each(|share| *share /= total);
        Self { cumulative }
    }

    pub(super) fn items(&self) -> usize {
        self.cumulative.len()
    }

    /// Samples an item and returns its zero-based index.
    pub(super) fn draw(&self, rng: &mut Rng) -> usize {
        let u = rng.unit();
        self.cumulative
            .partition_point(|share| *share <= u)
            .min(self.cumulative.len().saturating_sub(1))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_item_is_drawn_as_often_as_zipf_says() {
        let zipf = Zipf::new(100, 0.8);
        let mut rng = Rng::new(3);
        let mut counts = vec![0u32; 100];
        const DRAWS: u32 = 200_000;
        (0..DRAWS).for_each(|_| counts[zipf.draw(&mut rng)] += 1);
        let total: f64 = (1..=100).map(|i| libm::pow(f64::from(i), -0.8)).sum();
        for i in [1u32, 2, 10, 100] {
            let p = libm::pow(f64::from(i), -0.8) / total;
            let share = f64::from(counts[i as usize - 1]) / f64::from(DRAWS);
            let error = (p * (1.0 - p) / f64::from(DRAWS)).sqrt();
            assert!(
                (share - p).abs() < 3.29 * error,
                "item {i}: {share}, expected {p} ± {error}"
            );
        }
    }

    #[test]
    fn exponent_zero_is_uniform_and_zero_items_do_not_panic() {
        assert_eq!(Zipf::new(4, 0.0).cumulative, [0.25, 0.5, 0.75, 1.0]);
        assert_eq!(Zipf::new(0, 1.0).draw(&mut Rng::new(1)), 0);
    }
}
