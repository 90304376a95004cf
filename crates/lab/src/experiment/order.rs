//! Ranks variants by one metric.
//!
//! The tests are paired, and mostly on logarithms, so they can disagree with the arithmetic means:
//! a variant that is usually faster but occasionally much slower has the greater mean. The ranking
//! follows the tests. The means order only the variants that no test separates.

use std::cmp::Ordering;

use peerglass_sim::statistics::mean;

use super::comparison::{Against, Place};

/// Returns the variants that have values in ascending order, and the pairs that differ
/// significantly although no two adjacent variants between them do.
///
/// `columns` holds each variant's values, `with_first` the reported test of each other variant
/// against the first, and `test(a, b)` tests `b` against `a` at the confidence for all pairs.
pub(super) fn order(
    columns: &[Vec<f64>],
    with_first: &[Against],
    test: impl Fn(usize, usize) -> Against,
) -> (Vec<Place>, Vec<(usize, usize)>) {
    let variants = 0..columns.len();
    let later = |one| (0..one).map(|other| test(other, one).direction()).collect();
    let directions: Vec<Vec<Ordering>> = variants.clone().map(later).collect();
    let is_less = |one: usize, other: usize| match one.cmp(&other) {
        Ordering::Less => directions[other][one].is_gt(),
        Ordering::Greater => directions[one][other].is_lt(),
        Ordering::Equal => false,
    };
    // Tests against the baseline are corrected for fewer comparisons, so they have more power.
    let precedes = |one: usize, other: usize| match (one, other) {
        (0, 1..) => with_first[other - 1].direction().is_gt(),
        (1.., 0) => with_first[one - 1].direction().is_lt(),
        _ => is_less(one, other),
    };
    let mut by_mean: Vec<usize> = variants.filter(|at| !columns[*at].is_empty()).collect();
    by_mean.sort_by(|one, other| mean(&columns[*one]).total_cmp(&mean(&columns[*other])));
    let sorted = sort_topologically(by_mean, precedes);

    let before = std::iter::once(None).chain(sorted.iter().copied().map(Some));
    let place = |(&variant, before): (&usize, Option<usize>)| Place {
        variant,
        is_more: before.is_some_and(|before| is_less(before, variant)),
        needed: before.map_or(0, |before| test(before, variant).needed),
    };
    let order: Vec<Place> = sorted.iter().zip(before).map(place).collect();
    let apart = apart(&order, is_less);
    (order, apart)
}

/// Sorts the variants. Keeps the order of `remaining` except where `precedes` demands otherwise.
fn sort_topologically(
    mut remaining: Vec<usize>,
    precedes: impl Fn(usize, usize) -> bool,
) -> Vec<usize> {
    let mut sorted = Vec::new();
    while !remaining.is_empty() {
        let ahead = |at: &usize| {
            remaining
                .iter()
                .filter(|one| precedes(**one, remaining[*at]))
                .count()
        };
        // Tests over different seeds can form a cycle; the variant with the fewest predecessors
        // then comes next.
        let next = (0..remaining.len()).min_by_key(ahead).unwrap_or(0);
        sorted.push(remaining.remove(next));
    }
    sorted
}

/// Returns the significantly different pairs that neither `order` nor a closer pair implies.
fn apart(order: &[Place], is_less: impl Fn(usize, usize) -> bool) -> Vec<(usize, usize)> {
    let variant = |place: usize| order[place].variant;
    let mut apart: Vec<(usize, usize)> = Vec::new();
    for distance in 2..order.len() {
        for from in 0..order.len() - distance {
            let to = from + distance;
            let is_implied = order[from + 1..=to].iter().any(|place| place.is_more)
                || apart.iter().any(|(a, b)| from <= *a && *b <= to);
            if !is_implied && is_less(variant(from), variant(to)) {
                apart.push((from, to));
            }
        }
    }
    apart.sort_unstable();
    let variants = apart.into_iter().map(|(a, b)| (variant(a), variant(b)));
    variants.collect()
}
