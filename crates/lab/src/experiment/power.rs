//! Power analysis: the number of runs needed to detect a difference.

use peerglass_sim::statistics::student_quantile;

/// The probability with which the advised number of runs detects a real difference.
const POWER: f64 = 0.8;
/// More runs than this are not advised.
const MAX_RUNS: u64 = 1 << 20;

/// Returns the fewest runs with which a paired t test at `confidence` has [`POWER`], if the pairs'
/// standard deviation is `spread` times the difference to detect. Returns 0 if the number of runs
/// exceeds [`MAX_RUNS`].
///
/// The noncentral t is approximated by a shifted central one: √n ≥ (t(1 − α/2) + t(power)) ·
/// spread.
pub(super) fn runs_needed(spread: f64, confidence: f64) -> u64 {
    let is_enough = |runs: u64| {
        let quantile = |p: f64| student_quantile(p, (runs - 1) as f64);
        (quantile(0.5 + confidence / 2.0) + quantile(POWER)) * spread <= (runs as f64).sqrt()
    };
    if !is_enough(MAX_RUNS) {
        return 0;
    }
    let mut few = 1;
    let mut enough = MAX_RUNS;
    while few + 1 < enough {
        let middle = few.midpoint(enough);
        match is_enough(middle) {
            true => enough = middle,
            false => few = middle,
        }
    }
    enough
}
