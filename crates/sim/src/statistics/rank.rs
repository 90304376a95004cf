//! Quantiles of a sample.

/// Returns the smallest value that at least `share` of the values do not exceed, or `None` if there
/// are none.
pub fn nearest_rank<T: Copy>(sorted: &[T], share: f64) -> Option<T> {
    let rank = (share * sorted.len() as f64).ceil() as usize;
    sorted
        .get(rank.min(sorted.len()).saturating_sub(1))
        .copied()
}
