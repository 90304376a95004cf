//! [`Zone`]: a box in the d-dimensional unit torus.
//!
//! Zones come from halving, so their bounds are binary fractions, which `f64` holds exactly.

use std::fmt;

use peerglass_core::Message;

/// The points from `low` up to, but excluding, `high` on every axis.
#[derive(Clone, Debug, PartialEq, Message)]
pub(crate) struct Zone {
    low: Vec<f64>,
    high: Vec<f64>,
}

impl Zone {
    pub(super) fn whole(dimensions: usize) -> Self {
        let low = vec![0.0; dimensions];
        let high = vec![1.0; dimensions];
        Self { low, high }
    }

    /// Halves the zone across its longest side, the first if several are equal. Returns the half
    /// that contains `point`, or else the lower one, and then the other.
    pub(super) fn split(&self, point: &[f64]) -> (Self, Self) {
        let mut lower = self.clone();
        let mut upper = self.clone();
        let sides = self.sides().enumerate();
        let longest = sides.min_by(|(_, a), (_, b)| (a.0 - a.1).total_cmp(&(b.0 - b.1)));
        if let Some((axis, (low, high))) = longest {
            lower.high[axis] = low.midpoint(high);
            upper.low[axis] = low.midpoint(high);
        }
        if upper.contains(point) {
            (upper, lower)
        } else {
            (lower, upper)
        }
    }

    pub(super) fn contains(&self, point: &[f64]) -> bool {
        let mut axes = self.sides().zip(point);
        axes.all(|((low, high), x)| (low..high).contains(x))
    }

    /// Returns the squared Euclidean distance to `point`, the shorter way round on each axis.
    pub(super) fn distance(&self, point: &[f64]) -> f64 {
        let gap = |((low, high), x): ((f64, f64), &f64)| {
            let from_centre = (x - low.midpoint(high)).abs();
            (from_centre.min(1.0 - from_centre) - (high - low) / 2.0).max(0.0)
        };
        let gaps = self.sides().zip(point).map(gap);
        gaps.map(|gap| gap * gap).sum()
    }

    /// Returns whether two zones are neighbours: they overlap on all axes but one, on which they
    /// abut.
    pub(super) fn abuts(&self, other: &Self) -> bool {
        let axes = self.sides().zip(other.sides());
        let mut apart = axes.filter(|(a, b)| a.1 <= b.0 || b.1 <= a.0);
        let touch = |(a, b): ((f64, f64), (f64, f64))| a.1 % 1.0 == b.0 || b.1 % 1.0 == a.0;
        apart.next().is_some_and(touch) && apart.next().is_none()
    }

    pub(super) fn volume(&self) -> f64 {
        self.sides().map(|(low, high)| high - low).product()
    }

    pub(super) fn centre(&self) -> Vec<f64> {
        self.sides().map(|(low, high)| low.midpoint(high)).collect()
    }

    /// Iterates over the zone's `(low, high)` bounds on each axis.
    fn sides(&self) -> impl Iterator<Item = (f64, f64)> {
        self.low.iter().copied().zip(self.high.iter().copied())
    }
}

/// `[0, 0.5) × [0.25, 0.5)`.
impl fmt::Display for Zone {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        for (axis, (low, high)) in self.sides().enumerate() {
            let times = if axis == 0 { "" } else { " × " };
            write!(f, "{times}[{low}, {high})")?;
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Returns a cell of a 4 × 4 grid.
    fn cell(x: u8, y: u8) -> Zone {
        let point = [x, y].map(|it| f64::from(it) / 4.0);
        (0..4).fold(Zone::whole(2), |zone, _| zone.split(&point).0)
    }

    #[test]
    fn splits_take_the_axes_in_turn() {
        let (half, other) = Zone::whole(2).split(&[0.7, 0.1]);
        assert_eq!(other.to_string(), "[0, 0.5) × [0, 1)");
        assert_eq!(half.split(&[0.7, 0.1]).0.to_string(), "[0.5, 1) × [0, 0.5)");
    }

    #[test]
    fn neighbours_share_a_side_also_around_the_torus() {
        let cells = (0..4).flat_map(|x| (0..4).map(move |y| (x, y)));
        let neighbours = cells.filter(|(x, y)| cell(0, 0).abuts(&cell(*x, *y)));
        assert!(neighbours.eq([(0, 1), (0, 3), (1, 0), (3, 0)]));
    }

    #[test]
    fn distance_goes_the_shorter_way_round() {
        assert_eq!(cell(0, 0).distance(&[0.125, 0.125]), 0.0);
        assert_eq!(cell(0, 0).distance(&[0.875, 0.5]), 0.015625 + 0.0625);
    }
}
