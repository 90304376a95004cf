//! [`Bins`], [`Latencies`], [`TimeSeries`]: summaries of millions of values, small enough to plot.
//!
//! None grows with the run or needs to know the range in advance: bins widen as time goes on, and
//! latencies are kept to about 3 %.

use std::collections::BTreeMap;

/// The maximum number of time bins.
const MAX_BINS: u64 = 120;

/// The maximum number of distinct names counted.
const MAX_NAMES: usize = 1_000;

/// The maximum number of distinct names in a plot; a longer legend is unreadable.
const SHOWN_NAMES: usize = 11;

/// The label for all other names.
const OTHERS: &str = "others";

/// The maximum number of points in a time series.
const MAX_POINTS: usize = 1_000;

/// Counts by name in time bins, which are 1 us wide at first, then 2, 10, 20, 100 and so on.
#[derive(Debug)]
pub(crate) struct Bins {
    /// The width of a bin, in ns.
    pub(crate) width: u64,
    /// Whether the width is a power of ten.
    is_power: bool,
    /// The counts by name, then by bin index.
    counts: BTreeMap<String, BTreeMap<u64, u64>>,
    /// The lowest bin index in use; `last` is the highest.
    first: u64,
    last: u64,
}

impl Default for Bins {
    fn default() -> Self {
        Self {
            width: 1_000,
            is_power: true,
            counts: BTreeMap::new(),
            first: u64::MAX,
            last: 0,
        }
    }
}

impl Bins {
    pub(crate) fn add(&mut self, name: &str, ns: u64) {
        let bin = ns / self.width;
        (self.first, self.last) = (self.first.min(bin), self.last.max(bin));
        let is_known = self.counts.contains_key(name) || self.counts.len() < MAX_NAMES;
        *self
            .counts
            .entry(if is_known { name } else { OTHERS }.to_owned())
            .or_default()
            .entry(bin)
            .or_default() += 1;
        while self.last - self.first >= MAX_BINS {
            self.widen();
        }
    }

    fn widen(&mut self) {
        let factor = if self.is_power { 2 } else { 5 };
        (self.width, self.is_power) = (self.width.saturating_mul(factor), !self.is_power);
        (self.first, self.last) = (self.first / factor, self.last / factor);
        for bins in self.counts.values_mut() {
            *bins = merged(bins.iter().map(|(bin, count)| (bin / factor, *count)));
        }
    }

    /// Returns (name, bin index, count) for the most common names, and for all others combined.
    pub(crate) fn shown(&self) -> Vec<(&str, u64, u64)> {
        let mut names: Vec<(&String, u64)> = self
            .counts
            .iter()
            .map(|(name, bins)| (name, bins.values().sum()))
            .collect();
        names.sort_by_key(|(name, total)| (std::cmp::Reverse(*total), *name));
        let (shown, rest) = names.split_at(names.len().min(SHOWN_NAMES));
        let others =
            merged(rest.iter().flat_map(|(name, _)| {
                self.counts[*name].iter().map(|(bin, count)| (*bin, *count))
            }));
        let named = shown.iter().flat_map(|(name, _)| {
            self.counts[*name]
                .iter()
                .map(|(bin, count)| (name.as_str(), *bin, *count))
        });
        named
            .chain(others.into_iter().map(|(bin, count)| (OTHERS, bin, count)))
            .collect()
    }
}

fn merged(counts: impl Iterator<Item = (u64, u64)>) -> BTreeMap<u64, u64> {
    let mut merged = BTreeMap::new();
    counts.for_each(|(bin, count)| *merged.entry(bin).or_default() += count);
    merged
}

/// A histogram of durations, with 32 buckets per power of two.
#[derive(Debug, Default)]
pub(crate) struct Latencies {
    /// The number of samples, by bucket index.
    buckets: BTreeMap<u32, u64>,
    total: u64,
}

/// The number of bits that index the buckets within one power of two.
const BITS: u32 = 5;

impl Latencies {
    pub(crate) fn add(&mut self, ns: u64) {
        let magnitude = ns.checked_ilog2().unwrap_or(0).max(BITS);
        let bucket = ((magnitude - BITS) << BITS) + (ns >> (magnitude - BITS)) as u32;
        *self.buckets.entry(bucket).or_default() += 1;
        self.total += 1;
    }

    /// Returns each bucket's largest duration, in ns, and the fraction of samples that do not
    /// exceed it.
    pub(crate) fn shares(&self) -> impl Iterator<Item = (u64, f64)> {
        let mut cumulative = 0;
        self.buckets.iter().map(move |(bucket, count)| {
            cumulative += count;
            (upper_bound(*bucket), cumulative as f64 / self.total as f64)
        })
    }
}

/// Returns the largest duration in a bucket. Below 64 ns, each duration has its own bucket.
fn upper_bound(bucket: u32) -> u64 {
    let doublings = (bucket >> BITS).saturating_sub(1);
    let step = u64::from(bucket - (doublings << BITS));
    ((step + 1) << doublings).wrapping_sub(1).max(1)
}

/// A time series. Beyond a thousand changes, only the last in each time bin is kept.
#[derive(Debug)]
pub(crate) struct TimeSeries {
    /// Pairs of a time in ns and the value from then on.
    pub(crate) points: Vec<(u64, u64)>,
    /// The width of a time bin, in ns.
    width: u64,
}

impl Default for TimeSeries {
    fn default() -> Self {
        Self {
            points: Vec::new(),
            width: 1,
        }
    }
}

impl TimeSeries {
    pub(crate) fn add(&mut self, ns: u64, number: u64) {
        let width = self.width;
        match self.points.last_mut() {
            Some((_, last)) if *last == number => {}
            Some((time, last)) if *time / width == ns / width => (*time, *last) = (ns, number),
            _ => self.points.push((ns, number)),
        }
        while self.points.len() > MAX_POINTS {
            self.width = self.width.saturating_mul(2);
            let points = std::mem::take(&mut self.points);
            for point in points {
                self.points
                    .pop_if(|(time, _)| *time / self.width == point.0 / self.width);
                self.points.push(point);
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn bins_get_wider_and_lose_nothing() {
        let mut bins = Bins::default();
        (0..10_000u64).for_each(|i| bins.add(["a", "b"][(i % 2) as usize], i * 1_234_567));
        let shown = bins.shown();
        assert_eq!(
            bins.width, 200_000_000,
            "12.3 s in at most 120 bins of 1 or 2 and zeros"
        );
        assert_eq!(shown.iter().map(|(_, _, count)| count).sum::<u64>(), 10_000);
        assert!(shown.iter().all(|(_, bin, _)| *bin <= 61));
    }

    #[test]
    fn many_names_are_shown_as_the_commonest_and_others() {
        let mut bins = Bins::default();
        (0..3_000u64).for_each(|i| bins.add(&format!("n{}", i.isqrt()), 5));
        let shown = bins.shown();
        assert_eq!((shown.len(), shown[0].0, shown[11].0), (12, "n53", OTHERS));
        assert_eq!(shown.iter().map(|(_, _, count)| count).sum::<u64>(), 3_000);
        (0..3_000u64).for_each(|i| bins.add(&i.to_string(), 5));
        assert!(bins.counts.len() <= MAX_NAMES + 1);
    }

    #[test]
    fn a_duration_is_close_to_the_upper_bound_of_its_class() {
        for ns in (0..2_000).chain((0..64).flat_map(|bit| {
            [
                1u64 << bit,
                (1 << bit) + 1,
                (1 << bit) | ((1 << bit) / 3),
                u64::MAX >> bit,
            ]
        })) {
            let mut latencies = Latencies::default();
            latencies.add(ns);
            let (upper_bound, share) = latencies.shares().next().expect("there is one bucket");
            assert!(
                upper_bound >= ns
                    && upper_bound - ns <= (ns / 32).max(1)
                    && (share - 1.0).abs() < 1e-9,
                "{ns} in the bucket of {upper_bound}"
            );
        }
    }

    #[test]
    fn a_downsampled_series_keeps_its_last_value() {
        let mut time_series = TimeSeries::default();
        (0..100_000u64).for_each(|i| time_series.add(i * 777, i % 1_009));
        assert!(
            time_series.points.len() <= MAX_POINTS && time_series.points.len() > MAX_POINTS / 4
        );
        assert_eq!(
            time_series.points.last(),
            Some(&(99_999 * 777, 99_999 % 1_009))
        );
        assert!(time_series.points.is_sorted());
    }
}
