//! The table `places`: the position of each peer in the network picture.

use std::collections::BTreeMap;
use std::f64::consts::TAU;

use super::{before, intervals, rounded, table};
use crate::replay::drawings::{Drawing, Shape};
use crate::replay::model::{FEW_PEERS, Layout, Replay};
use crate::replay::tables::{Cursor, Peer, Row};

/// The minimum angle between two peers on a ring, in turns, and that on a ring that also shows
/// keys.
const GAP: f64 = 0.072;
const GAP_AMONG_KEYS: f64 = 0.042;
/// The fraction of an even spacing that is kept between many peers. The rest shows where keys are
/// dense.
const MANY_PEERS_GAP: f64 = 0.8;
/// The maximum number of places computed for a replay. Beyond that, some moves are shown late.
const MAX_PLACES: usize = 500_000;
/// The largest column or row that can be scaled to pixels without overflow.
const MAX_CELL: f64 = 1e15;

/// A peer's place: in a grid its column and row, and otherwise a point in the unit circle.
#[derive(Clone, Debug, PartialEq)]
pub(crate) struct Place {
    pub(crate) peer: u32,
    pub(crate) x: f64,
    pub(crate) y: f64,
    /// On a ring, the peer's true angle and the angle at which it is drawn, in turns.
    pub(crate) turns: Option<(f64, f64)>,
}

impl Replay {
    /// Returns the layout of the places, in which drawings may override the replay's own.
    pub(crate) fn arrangement(&self) -> Layout {
        match self.layout {
            Layout::Plane => Layout::Plane,
            _ if self.draws(|it| matches!(it, Shape::RingPlace { .. })) => Layout::Ring,
            _ if self.draws(|it| matches!(it, Shape::Place { .. })) => Layout::Grid,
            _ if self.draws_keys() => Layout::Ring,
            // On a ring, the discs of a large swarm would be too small to show download progress.
            _ if self.peers.len() > FEW_PEERS && self.transfers().next().is_some() => Layout::Grid,
            layout => layout,
        }
    }

    pub(crate) fn places(&self) -> Vec<Row<Place>> {
        let declared = Vec::from_iter(self.drawings.iter().filter(|it| is_place(&it.value)));
        let changes = declared.iter().flat_map(|row| [Some(row.start), row.end]);
        let changes = changes.flatten().filter(|time| *time > self.start);
        let mut times = Vec::from_iter(changes.filter(|time| *time <= self.end));
        times.sort_by(|a, b| b.total_cmp(a));
        times.dedup();
        let step = 1 + times.len() * self.peers.len() / MAX_PLACES;
        let times = times.into_iter().step_by(step).chain([self.start]).rev();
        let placer = Placer::new(self);
        let mut open = Vec::new();
        let mut later = declared.into_iter().peekable();
        table(intervals(times.map(|time| {
            open.extend(std::iter::from_fn(|| later.next_if(|it| it.start <= time)));
            open.retain(|row| row.is_active(Cursor::new(time, None)));
            (before(time), placer.place(&open))
        })))
    }

    /// Returns the peers' places, given the `drawings` that are active at one moment.
    pub(crate) fn places_among(&self, drawings: &[&Row<Drawing>]) -> Vec<Place> {
        Placer::new(self).place(drawings)
    }

    fn draws(&self, predicate: impl Fn(&Shape) -> bool) -> bool {
        self.drawings.iter().any(|row| predicate(&row.value))
    }

    fn draws_keys(&self) -> bool {
        self.draws(|it| matches!(it, Shape::RingMark { .. } | Shape::RingArc { .. }))
    }
}

struct Placer<'a> {
    peers: &'a [Peer],
    arrangement: Layout,
    /// Whether drawings declare the peers' places.
    is_declared: bool,
    /// Whether the peers are placed on a ring by key when no places are declared.
    has_keys: bool,
    /// The minimum angle between two peers on a ring, in turns.
    gap: f64,
}

impl<'a> Placer<'a> {
    fn new(replay: &'a Replay) -> Self {
        Self {
            peers: &replay.peers,
            arrangement: replay.arrangement(),
            is_declared: replay.draws(is_place),
            has_keys: replay.layout == Layout::Ring,
            gap: match replay.peers.len() {
                count if count > FEW_PEERS => MANY_PEERS_GAP / count as f64,
                _ if replay.draws_keys() => GAP_AMONG_KEYS,
                _ => GAP,
            },
        }
    }

    fn place(&self, drawings: &[&Row<Drawing>]) -> Vec<Place> {
        let mut cells = BTreeMap::new();
        let mut turns = BTreeMap::new();
        for drawing in drawings {
            match drawing.value {
                Shape::Place { column, row } => _ = cells.insert(drawing.peer, (column, row)),
                Shape::RingPlace { turn, .. } => _ = turns.insert(drawing.peer, turn),
                _ => {}
            }
        }
        let count = self.peers.len() as f64;
        let numbered = self.peers.iter().zip(0_u32..);
        match self.arrangement {
            Layout::Plane => Vec::new(),
            Layout::Circle => numbered
                .map(|(peer, index)| in_circle(peer, 1.0, f64::from(index) / count))
                .collect(),
            Layout::Ring if self.has_keys && !self.is_declared => {
                self.on_ring(&self.peers.iter().map(|it| (it.id, turn_of(it))).collect())
            }
            Layout::Ring => self.on_ring(&turns),
            Layout::Grid if self.is_declared => self.in_grid(&cells),
            Layout::Grid => {
                let columns = count.sqrt().ceil() as u32;
                let cell = |index: u32| (f64::from(index % columns), f64::from(index / columns));
                numbered.map(|(peer, it)| place(peer, cell(it))).collect()
            }
        }
    }

    /// Places the peers on a ring at their angles in `turns`, and the others inside the ring.
    fn on_ring(&self, turns: &BTreeMap<u32, f64>) -> Vec<Place> {
        let turns = turns.iter().map(|(peer, turn)| (wrapped(*turn), *peer));
        let mut turns = Vec::from_iter(turns);
        turns.sort_by(|a, b| a.0.total_cmp(&b.0));
        let drawn = spread(&Vec::from_iter(turns.iter().map(|it| it.0)), self.gap);
        let pairs = turns.iter().zip(drawn);
        let pairs =
            BTreeMap::from_iter(pairs.map(|(&(turn, peer), drawn)| (peer, (turn, rounded(drawn)))));
        let is_inside = |peer: &&Peer| !pairs.contains_key(&peer.id);
        let inside = self.peers.iter().filter(is_inside).count() as f64;
        let mut index = -1.0;
        let radius = (0.06 * inside).clamp(0.36, 0.75) * f64::from(inside > 1.0);
        let placed = self.peers.iter().map(|peer| match pairs.get(&peer.id) {
            Some(turns) => Place {
                turns: Some(*turns),
                ..in_circle(peer, 1.0, turns.1)
            },
            None => {
                index += 1.0;
                in_circle(peer, radius, index / inside)
            }
        });
        placed.collect()
    }

    /// Places the peers in a grid. Peers with the same cell share its height, and those without one
    /// go in an extra row.
    fn in_grid(&self, cells: &BTreeMap<u32, (f64, f64)>) -> Vec<Place> {
        let mut sharing = BTreeMap::<_, Vec<u32>>::new();
        for (peer, (column, row)) in cells {
            let cell = [column, row].map(|it| it.clamp(-MAX_CELL, MAX_CELL).to_bits());
            sharing.entry(cell).or_default().push(*peer);
        }
        let mut points = BTreeMap::new();
        for (cell, peers) in sharing {
            let [column, row] = cell.map(f64::from_bits);
            for (index, peer) in peers.iter().enumerate() {
                let shift = (index as f64 + 0.5) / peers.len() as f64 - 0.5;
                points.insert(*peer, (column, row + shift));
            }
        }
        let most = |of: fn(&(f64, f64)) -> f64| points.values().map(of).reduce(f64::max);
        let [left, right, last] = [most(|it| -it.0), most(|it| it.0), most(|it| it.1)];
        let (left, right) = (-left.unwrap_or(0.0), right.unwrap_or(0.0));
        let rest = self.peers.iter().filter(|it| !points.contains_key(&it.id));
        let rest = rest.count() as f64;
        let step = if right > left { right - left } else { rest } / rest;
        let mut x = left.midpoint(right) - step * (rest + 1.0) / 2.0;
        let placed = self.peers.iter().map(|peer| {
            let point = points.get(&peer.id).copied().unwrap_or_else(|| {
                x += step;
                (x, last.unwrap_or(0.0) + 1.0)
            });
            place(peer, point)
        });
        placed.collect()
    }
}

/// Returns where `turn` is drawn on a ring with these `places`. Keys move with the peers beside
/// them, so that the order of all peers and keys stays true.
pub(crate) fn drawn_turn(places: &[Place], turn: f64) -> f64 {
    let turn = wrapped(turn);
    let knots = places.iter().filter_map(|place| place.turns);
    let knots = knots.flat_map(|(own, drawn)| [-1.0, 0.0, 1.0].map(|it| (own + it, drawn + it)));
    let order = |a: &(f64, f64), b: &(f64, f64)| a.0.total_cmp(&b.0).then(a.1.total_cmp(&b.1));
    let low = knots.clone().filter(|it| it.0 <= turn).max_by(order);
    match low.zip(knots.filter(|it| it.0 > turn).min_by(order)) {
        Some((low, high)) => low.1 + (high.1 - low.1) * (turn - low.0) / (high.0 - low.0),
        None => turn,
    }
}

/// Moves sorted `turns` until they are `gap` apart, or evenly spaced if the ring is too small for
/// that.
///
/// With `index * gap` subtracted, the turns must be non-decreasing. The mean of their running
/// maximum and their running minimum from the end is the closest such sequence.
fn spread(turns: &[f64], gap: f64) -> Vec<f64> {
    let count = turns.len();
    let gap = gap.min(1.0 / turns.len() as f64);
    let unrolled = |index: usize| turns[index % count] + (index / count) as f64;
    let width = |index: &usize| unrolled(index + 1) - unrolled(*index);
    // The ring is cut open at its widest gap.
    let Some(last) = (0..count).max_by(|a, b| width(a).total_cmp(&width(b))) else {
        return Vec::new();
    };
    let indices = last + 1..=last + count;
    let levels = Vec::from_iter(indices.clone().map(|it| unrolled(it) - it as f64 * gap));
    let (mut highs, mut lows) = (levels.clone(), levels);
    for index in 1..count {
        highs[index] = highs[index].max(highs[index - 1]);
        lows[count - 1 - index] = lows[count - 1 - index].min(lows[count - index]);
    }
    let level = |index: usize| highs[index].midpoint(lows[index]);
    // The first and the last angle must also be `gap` apart across the cut.
    let middle = level(0).midpoint(level(count - 1));
    let slack = (1.0 - count as f64 * gap).max(0.0) / 2.0;
    let mut drawn = vec![0.0; count];
    for (position, index) in indices.enumerate() {
        let level = level(position).clamp(middle - slack, middle + slack);
        drawn[index % count] = level + index as f64 * gap - (index / count) as f64;
    }
    drawn
}

fn is_place(shape: &Shape) -> bool {
    matches!(shape, Shape::Place { .. } | Shape::RingPlace { .. })
}

/// Returns a peer's angle on the ring: that of its key or, if a real node does not know the key,
/// that of its coordinates.
fn turn_of(peer: &Peer) -> f64 {
    (peer.key).unwrap_or_else(|| rounded((peer.x - 0.5).atan2(0.5 - peer.y) / TAU))
}

fn wrapped(turn: f64) -> f64 {
    (turn - turn.floor()) % 1.0
}

fn in_circle(peer: &Peer, radius: f64, turn: f64) -> Place {
    let (sin, cos) = (turn * TAU).sin_cos();
    place(peer, (rounded(radius * sin), rounded(-radius * cos)))
}

fn place(peer: &Peer, (x, y): (f64, f64)) -> Place {
    Place {
        peer: peer.id,
        x,
        y,
        turns: None,
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    proptest! {
        #[test]
        fn spread_turns_keep_their_order_and_their_distance_around_the_ring(
            mut turns in prop::collection::vec(prop_oneof![0.0..1.0, 0.0..0.01, Just(0.999)], 1..60),
            gap in 0.0..0.1,
        ) {
            turns.sort_by(f64::total_cmp);
            let gaps = |turns: &[f64]| -> Vec<f64> {
                let next = turns[1..].iter().copied().chain([turns[0] + 1.0]);
                turns.iter().zip(next).map(|(turn, next)| next - turn).collect()
            };
            let drawn = spread(&turns, gap);
            let least = f64::min(gap, 1.0 / turns.len() as f64);
            prop_assert!(gaps(&drawn).iter().all(|it| *it > least - 1e-9), "{drawn:?}");
            if gaps(&turns).iter().all(|it| *it >= gap) {
                prop_assert!(turns.iter().zip(&drawn).all(|(a, b)| (a - b).abs() < 1e-9));
            }
        }
    }
}
