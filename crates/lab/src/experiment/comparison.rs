//! [`Comparison`]: the statistical analysis of an experiment's runs.
//!
//! Runs with the same seed form pairs. The mean ratio of the pairs gets a confidence interval, by
//! Student's t or by the bootstrap, on logarithms because ratios multiply. If a metric has values
//! that are not positive, differences are used instead of ratios. Among many comparisons some would
//! be significant by chance, so each interval is widened until all of them hold jointly at the
//! stated confidence (Bonferroni correction).

use std::cmp::Ordering;
use std::collections::BTreeMap;

use peerglass_sim::statistics::{Interval, bootstrap_interval, deviation, mean, t_interval};
use serde::{Deserialize, Serialize};

use super::order::order;
use super::power::runs_needed;
use super::{Experiment, ExperimentError, Row};
use crate::formula::{Formula, FormulaError, Numbers};

/// The smallest relative difference of interest. Advice on the number of runs is based on it.
pub(super) const MIN_EFFECT: f64 = 0.05;

/// The method for computing confidence intervals.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum Intervals {
    /// Student's t intervals, which are narrow and suit metrics that average many samples.
    #[default]
    Student,
    /// Bootstrap intervals, which resample the measurements and also suit skewed metrics.
    Bootstrap,
}

impl Intervals {
    /// Returns the confidence interval of the mean, or `None` if the values cannot give one.
    fn of(self, values: &[f64], confidence: f64) -> Option<Interval> {
        match self {
            // Resampling needs values that differ.
            Intervals::Bootstrap if deviation(values) > 0.0 => {
                bootstrap_interval(values, confidence, RESAMPLING_SEED)
            }
            _ => t_interval(values, confidence),
        }
    }
}

/// A fixed seed, so that the same runs give the same intervals.
const RESAMPLING_SEED: u64 = 1;

/// The statistical comparison of an experiment's variants.
#[derive(Clone, Debug, Serialize)]
pub struct Comparison {
    /// The experiment's title.
    pub title: String,
    /// The confidence level at which the comparisons hold jointly.
    pub confidence: f64,
    /// The names of the variants, with the baseline first.
    pub variants: Vec<String>,
    /// The metrics that measure the durations of successful operations only.
    pub of_successes: Vec<String>,
    /// One result for each metric and sweep setting.
    pub cells: Vec<Cell>,
}

/// The results for one metric at one sweep setting.
#[derive(Clone, Debug, Serialize)]
pub struct Cell {
    /// The values of the swept parameters.
    pub setting: BTreeMap<String, String>,
    /// The measure's name.
    pub measure: String,
    /// The number of runs of each variant. Some may lack the metric: see [`Mean::runs`].
    pub runs: usize,
    /// The mean of each variant.
    pub means: Vec<Mean>,
    /// The comparison of each other variant with the baseline.
    pub against: Vec<Against>,
    /// The variants that have the metric, in ascending order.
    pub order: Vec<Place>,
    /// Pairs of variants in which the first is significantly lower than the second, although no two
    /// adjacent variants between them differ significantly.
    pub apart: Vec<(usize, usize)>,
}

/// A metric's mean for one variant, with its confidence interval. It is `NaN` if no run has the
/// metric.
#[derive(Clone, Copy, Debug, PartialEq, Serialize)]
pub struct Mean {
    /// The mean.
    pub mean: f64,
    /// The lower bound of the confidence interval.
    pub low: f64,
    /// The upper bound of the confidence interval.
    pub high: f64,
    /// The number of runs that have the metric. A run lacks it if the measured event never
    /// occurred.
    pub runs: usize,
}

impl Mean {
    fn of(values: &[f64], confidence: f64, intervals: Intervals) -> Self {
        let interval = intervals.of(values, confidence);
        let (low, high) = interval.map_or((f64::NAN, f64::NAN), |i| (i.low, i.high));
        let runs = values.len();
        let mean = if runs > 0 { mean(values) } else { f64::NAN };
        Self {
            mean,
            low,
            high,
            runs,
        }
    }

    /// Returns the half-width of the confidence interval.
    #[must_use]
    pub fn half(&self) -> f64 {
        (self.high - self.low) / 2.0
    }
}

/// A variant's rank by one metric.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize)]
pub struct Place {
    /// The variant's index in [`Comparison::variants`].
    pub variant: usize,
    /// True if the variant is significantly higher than the previous one.
    pub is_more: bool,
    /// The number of runs needed to detect a 5 % difference from the previous variant with 80 %
    /// power; 0 if unknown.
    pub needed: u64,
}

/// A paired comparison of a variant with the baseline.
#[derive(Clone, Copy, Debug, PartialEq, Serialize)]
pub struct Against {
    /// The lower bound of the confidence interval.
    pub low: f64,
    /// The upper bound of the confidence interval.
    pub high: f64,
    /// True if the bounds are ratios (1 means equal) rather than differences (0 means equal).
    pub is_ratio: bool,
    /// The effect size: the mean of the paired differences divided by their standard deviation
    /// (Cohen's d for pairs). A magnitude of 0.8 or more is large.
    pub effect: f64,
    /// The number of pairs in which both runs have the metric.
    pub runs: usize,
    /// The total number of pairs of runs.
    pub of: usize,
    /// The number of runs needed to detect a 5 % difference with 80 % power; 0 if unknown.
    pub needed: u64,
}

impl Against {
    /// Returns whether the difference is statistically significant.
    #[must_use]
    pub fn differs(&self) -> bool {
        self.direction().is_ne()
    }

    /// Returns how this variant compares with the other one, or `Equal` if the difference is not
    /// significant.
    pub(super) fn direction(&self) -> Ordering {
        let no_effect = if self.is_ratio { 1.0 } else { 0.0 };
        match (self.low > no_effect, self.high < no_effect) {
            (true, _) => Ordering::Greater,
            (_, true) => Ordering::Less,
            _ => Ordering::Equal,
        }
    }
}

impl Experiment {
    /// Compares the variants by the results in `rows`.
    ///
    /// # Errors
    ///
    /// Fails if a run lacks a value that a metric needs, or the runs are of several versions.
    pub fn judge(&self, rows: &[Row]) -> Result<Comparison, ExperimentError> {
        self.check_one_version(rows)?;
        let mut variants: Vec<String> = Vec::new();
        let mut settings: Vec<BTreeMap<String, String>> = Vec::new();
        for variant in &self.variants {
            let setting = variant.setting.iter().cloned().collect();
            if !variants.contains(&variant.name) {
                variants.push(variant.name.clone());
            }
            if !settings.contains(&setting) {
                settings.push(setting);
            }
        }
        let cells_in_all = settings.len() * self.measures.len();
        let mut cells = Vec::new();
        for setting in &settings {
            for (measure, formula) in &self.measures {
                let rows = rows.iter().filter(|row| row.setting == *setting);
                let rows: Vec<&Row> = rows.collect();
                let values = self.values(&rows, measure, formula)?;
                let mut by_seed: BTreeMap<u64, Vec<Option<f64>>> = BTreeMap::new();
                for (row, value) in rows.iter().zip(values) {
                    if let Some(at) = variants.iter().position(|name| *name == row.variant) {
                        let values = by_seed.entry(row.seed).or_default();
                        values.resize(variants.len(), None);
                        values[at] = value;
                    }
                }
                let seeds: Vec<Vec<Option<f64>>> = by_seed.into_values().collect();
                cells.push(Cell {
                    setting: setting.clone(),
                    measure: measure.clone(),
                    ..cell(
                        &seeds,
                        variants.len(),
                        (self.confidence, self.intervals),
                        cells_in_all,
                    )
                });
            }
        }
        Ok(Comparison {
            title: self.title.clone(),
            confidence: self.confidence,
            variants,
            of_successes: self.success_only_metrics().map(str::to_owned).collect(),
            cells,
        })
    }
}

impl Experiment {
    /// Returns the metrics that are based on durations, which failed operations do not have.
    fn success_only_metrics(&self) -> impl Iterator<Item = &str> {
        let is_time = |name: &str| name.contains(".seconds.") || name.contains(".time.");
        let measures = self.measures.iter();
        let timed = measures.filter(move |(_, formula)| formula.names().into_iter().any(is_time));
        timed.map(|(name, _)| name.as_str())
    }

    /// Returns each metric's value for each run, in the order of `rows`. A value is `None` if the
    /// measured event never occurred in that run.
    pub fn measured(
        &self,
        rows: &[Row],
    ) -> Result<BTreeMap<String, Vec<Option<f64>>>, ExperimentError> {
        let rows: Vec<&Row> = rows.iter().collect();
        let measures = self.measures.iter();
        measures
            .map(|(name, formula)| Ok((name.clone(), self.values(&rows, name, formula)?)))
            .collect()
    }

    /// Returns one metric for each run, or `None` for a run without a value, such as the duration
    /// of a search that found nothing.
    fn values(
        &self,
        rows: &[&Row],
        measure: &str,
        formula: &Formula,
    ) -> Result<Vec<Option<f64>>, ExperimentError> {
        let value = |row: &&Row| {
            let mut numbers = row.numbers.clone();
            for name in &self.added {
                // `with_what_never_was` fills in missing metrics, and gives 0 to names under
                // `messages.` and `dropped.`. A missing value of the caller's must stay NaN.
                numbers.entry(name.clone()).or_insert(f64::NAN);
            }
            let value = formula.of(&Numbers::from(numbers).with_what_never_was(formula.names()));
            value.map(|value| Some(value).filter(|value| value.is_finite()))
        };
        let values: Result<_, FormulaError> = rows.iter().map(value).collect();
        values.map_err(|source| ExperimentError::Measure {
            name: measure.to_owned(),
            source,
        })
    }
}

/// Computes the statistics of one metric. `seeds` has a row per seed and a column per variant.
fn cell(
    seeds: &[Vec<Option<f64>>],
    variants: usize,
    (confidence, intervals): (f64, Intervals),
    cells: usize,
) -> Cell {
    let column = |at: usize| -> Vec<f64> { seeds.iter().filter_map(|values| values[at]).collect() };
    let bonferroni = |comparisons: usize| 1.0 - (1.0 - confidence) / (cells * comparisons) as f64;
    let pair = |one: usize, other: usize, confidence| {
        let pairs = seeds
            .iter()
            .filter_map(|values| values[one].zip(values[other]));
        let (first, second): (Vec<f64>, Vec<f64>) = pairs.unzip();
        let found = against(&first, &second, confidence, intervals);
        let of = seeds.len();
        let runs = found.runs.max(1);
        // Scale up, since only a fraction of additional runs will have the metric.
        let needed = (found.needed * of as u64).div_ceil(runs as u64);
        Against {
            of,
            needed,
            ..found
        }
    };
    // Adjacency in the ranking is known only afterwards, so correct for all pairs.
    let pairwise_confidence = bonferroni((variants * (variants - 1) / 2).max(1));
    let against: Vec<Against> = (1..variants)
        .map(|at| pair(0, at, bonferroni((variants - 1).max(1))))
        .collect();
    let columns: Vec<Vec<f64>> = (0..variants).map(column).collect();
    let (order, apart) = order(&columns, &against, |one, other| {
        pair(one, other, pairwise_confidence)
    });
    Cell {
        setting: BTreeMap::new(),
        measure: String::new(),
        runs: seeds.len(),
        means: columns
            .iter()
            .map(|values| Mean::of(values, confidence, intervals))
            .collect(),
        against,
        order,
        apart,
    }
}

/// Compares `second` with `first`, paired by seed.
#[must_use]
fn against(first: &[f64], second: &[f64], confidence: f64, intervals: Intervals) -> Against {
    let is_ratio = first.iter().chain(second).all(|value| *value > 0.0);
    let differences: Vec<f64> = first
        .iter()
        .zip(second)
        .map(|(a, b)| if is_ratio { libm::log(b / a) } else { b - a })
        .collect();
    let interval = intervals.of(&differences, confidence);
    let Interval { low, high, .. } = interval.unwrap_or(Interval {
        estimate: f64::NAN,
        low: f64::NEG_INFINITY,
        high: f64::INFINITY,
        confidence,
    });
    let spread = deviation(&differences);
    let min_effect = match is_ratio {
        true => libm::log1p(MIN_EFFECT),
        false => MIN_EFFECT * mean(first).abs(),
    };
    let (low, high) = if is_ratio {
        (libm::exp(low), libm::exp(high))
    } else {
        (low, high)
    };
    Against {
        low,
        high,
        is_ratio,
        effect: if spread > 0.0 {
            mean(&differences) / spread
        } else {
            0.0
        },
        runs: differences.len(),
        of: differences.len(),
        needed: runs_needed(spread / min_effect, confidence),
    }
}

#[cfg(test)]
mod tests;
