//! The table `xor_tree`: a Kademlia lookup in the binary tree of all keys (Maymounkov and
//! Mazières, 2002, figures 1 and 2).
//!
//! Only two paths are unfolded, so the tree of a million peers has about 40 rows. The subtrees that
//! hang off the path to the lookup's initiator are its buckets. Those that hang off the path to the
//! key share one more bit with the key each.
//!
//! ```text
//!      ┌── 00…   [p3] ─╮
//!    ┌─┴── 01…   p7 p4 │           bucket 1
//!   ─┤ ┌── 10…   p0 ◀──╯ 1         ┐
//!    └─┤ ┌ 110…  p9 ◀─── 2         │ bucket 0
//!      └─┴ 111…  key               ┘
//! ```

use std::collections::{BTreeMap, BTreeSet};

use serde::Serialize;

use super::lookups::{ALIVE, Lookup};
use super::{before, intervals, rounded, table};
use crate::replay::model::Replay;
use crate::replay::tables::{Cursor, Fault, Row, State, StateValue};

/// Keys in the table `peers` are rounded, so further bits are not reliable.
pub(super) const DEPTH: u32 = 24;
/// The maximum number of bits of a prefix, and of peers in a row, that are written out.
const PREFIX: u32 = 12;
const NAMED: usize = 6;
/// The positions of the columns, as fractions of the picture's width.
const BRANCHES: (f64, f64) = (0.012, 0.14);
const FIRST_PEER: f64 = 0.375;
const PEER: f64 = 0.066;
/// The distances by which the route's arrows bend out of the column of peers, used alternately.
const BENDS: [f64; 2] = [0.055, 0.025];

type Point = (f64, f64);

#[derive(Clone, Debug, PartialEq)]
pub(crate) struct TreeRow {
    pub(crate) operation: String,
    pub(crate) mark: Mark,
}

/// A part of the picture, whose coordinates run from 0 to 1.
#[derive(Clone, Debug, PartialEq, Serialize)]
#[serde(tag = "kind", rename_all = "snake_case")]
pub(crate) enum Mark {
    /// The rows of one bucket. Its text is at the right edge.
    Bucket {
        top: f64,
        bottom: f64,
        text: String,
        /// The text for a narrow picture.
        brief: String,
        is_shaded: bool,
    },
    Branch {
        points: [Point; 3],
        leads_to_key: bool,
    },
    /// A text that begins at `at`.
    Text {
        at: Point,
        text: String,
    },
    Key {
        at: Point,
    },
    /// A box of at most `size`. `state` is the peer's state on the shortlist.
    Peer {
        at: Point,
        size: Point,
        peer: u32,
        state: Option<char>,
        is_contact: bool,
        is_down: bool,
    },
    /// A numbered arrow along the parabola through three points.
    Hop {
        points: [Point; 3],
        number: usize,
    },
}

impl Replay {
    pub(crate) fn xor_trees(&self) -> Vec<Row<TreeRow>> {
        let lookups = self.featured_lookups();
        let trees = lookups.iter().map(Tree::new);
        table(trees.flat_map(|tree| tree.rows()).collect())
    }
}

/// The tree of one lookup. Its layout is the same at every cursor.
pub(crate) struct Tree<'a> {
    lookup: &'a Lookup<'a>,
    /// The start of the tree's first row, and the last time at which the tree changes.
    start: Cursor,
    end: f64,
    /// The first 32 bits of the initiator's key.
    owner: u32,
    /// The buckets of the initiator, over time.
    table: Vec<&'a Row<State>>,
    crashes: Vec<&'a Row<Fault>>,
    /// The keys and numbers of the peers, in order.
    peers: Vec<(u32, u32)>,
    /// Whether the replay lists all peers of the network.
    is_complete: bool,
    leaves: Vec<Leaf>,
    /// The ends of each branch, each as (number of forks from the root, row), and whether it leads
    /// to the key.
    branches: Vec<([Point; 2], bool)>,
    points: BTreeMap<u32, Point>,
    /// The marks that never change.
    fixed: Vec<Mark>,
}

/// A subtree that is drawn as one row.
struct Leaf {
    prefix: u32,
    depth: u32,
    peers: std::ops::Range<usize>,
}

impl<'a> Tree<'a> {
    pub(crate) fn new(lookup: &'a Lookup<'a>) -> Self {
        let replay = lookup.replay;
        let operation = lookup.operation;
        // A join goes on filling its table after its lookup.
        let end = lookup
            .messages()
            .filter_map(|it| it.end)
            .fold(operation.end.unwrap_or(replay.end), f64::max);
        let is_late = |until: Option<f64>| until.is_none_or(|until| until > end);
        let absent = replay.faults.iter().filter(|it| it.kind == "unstarted");
        let absent =
            BTreeSet::from_iter(absent.filter(|it| is_late(it.end)).flat_map(|it| &it.peers));
        let ids = replay.peers.iter().map(|peer| peer.id);
        let ids = ids.filter(|id| !absent.contains(id));
        let mut peers = Vec::from_iter(ids.filter_map(|id| Some((replay.key(id)?, id))));
        peers.sort_unstable();
        let is_table = |row: &&Row<State>| {
            row.peer == operation.peer
                && row.start <= end
                && row.end.is_none_or(|it| it >= operation.start)
                && !contacts(row).is_empty()
        };
        let mut tree = Self {
            lookup,
            start: before(replay.start),
            end,
            owner: replay.key(operation.peer).unwrap_or_default(),
            table: replay.states.iter().filter(is_table).collect(),
            crashes: Vec::new(),
            is_complete: replay.has_all_peers(),
            peers,
            leaves: Vec::new(),
            branches: Vec::new(),
            points: BTreeMap::new(),
            fixed: Vec::new(),
        };
        tree.unfold(0, 0, 0.0);
        tree.draw_branches();
        tree.draw_leaves();
        let is_drawn = |it: &&Row<Fault>| it.peers.iter().any(|it| tree.points.contains_key(it));
        let crashes = replay.faults.iter().filter(|it| it.kind == "down");
        tree.crashes = crashes.filter(is_drawn).collect();
        tree
    }

    /// Returns the number of its rows.
    pub(crate) fn height(&self) -> usize {
        self.leaves.len()
    }

    /// Returns whether `cursor` is within the lookup, or has a bucket that the lookup also has.
    pub(crate) fn has_table_at(&self, cursor: Cursor) -> bool {
        (self.lookup.operation.start..=self.end).contains(&cursor.time)
            || self.table.iter().any(|row| row.is_active(cursor))
    }

    /// Returns the picture at `cursor`, from back to front.
    pub(crate) fn marks(&self, cursor: Cursor) -> Vec<Mark> {
        let table = self.table.iter().filter(|row| row.is_active(cursor));
        let known = BTreeSet::from_iter(table.flat_map(|row| contacts(row)).copied());
        let crashes = self.crashes.iter().filter(|it| it.is_active(cursor));
        let down = BTreeSet::from_iter(crashes.flat_map(|it| &it.peers));
        let mut states = BTreeMap::new();
        for step in self.lookup.steps.iter().filter(|it| it.begins() <= cursor) {
            // A peer that leaves the shortlist without being queried plays no part in the lookup.
            states.retain(|_, state| *state != 'h');
            states.extend(step.shortlist.iter().zip(step.states.chars()));
        }
        let peers = self.points.iter().map(|(peer, at)| Mark::Peer {
            at: *at,
            size: (0.94 * PEER, self.y(0.35)),
            peer: *peer,
            state: states.get(peer).copied(),
            is_contact: known.contains(peer),
            is_down: down.contains(peer),
        });
        let route = self.route(cursor, |peer| states.get(peer) != Some(&'f'));
        let marks = self.buckets(&known).chain(self.fixed.iter().cloned());
        marks.chain(peers).chain(route).collect()
    }

    fn rows(&self) -> Vec<Row<TreeRow>> {
        let operation = self.lookup.operation;
        let table = self.table.iter().map(|it| [Some(it.begins()), it.ends()]);
        let crashes = self.crashes.iter().map(|it| [Some(it.begins()), it.ends()]);
        let changes = table
            .chain(crashes)
            .flatten()
            .flatten()
            .filter(|it| (operation.start..=self.end).contains(&it.time));
        let steps = self.lookup.steps.iter().map(|step| step.begins());
        let mut cursors = Vec::from_iter(changes.chain(steps).filter(|it| *it > self.start));
        cursors.sort_by_key(|it| it.record);
        let row = |mark| TreeRow {
            operation: operation.name.clone(),
            mark,
        };
        // Before the lookup, the tree shows the table with which it will begin.
        let first = (self.start, before(operation.start.max(self.start.time)));
        let moments = [first]
            .into_iter()
            .chain(cursors.into_iter().map(|it| (it, it)));
        intervals(moments.map(|(from, at)| (from, self.marks(at).into_iter().map(row).collect())))
    }

    /// Adds the subtree of the keys that begin with `depth` bits of `prefix`, `forks` from the
    /// root. Returns its root, or `None` if it has neither a peer nor the key.
    fn unfold(&mut self, prefix: u32, depth: u32, forks: f64) -> Option<Point> {
        let first = self.peers.partition_point(|&(key, _)| key < prefix);
        let count = self.peers[first..].partition_point(|&(key, _)| shared(key, prefix) >= depth);
        let [has_owner, has_key] =
            [self.owner, self.lookup.target()].map(|it| shared(it, prefix) >= depth);
        // A join looks up the initiator's own key, which must not be counted twice.
        let keys = count + usize::from(has_key && self.lookup.target() != self.owner);
        if keys == 0 {
            return None;
        }
        if keys == 1 || depth == DEPTH || !(has_owner || has_key) {
            let peers = first..first + count;
            self.leaves.push(Leaf {
                prefix,
                depth,
                peers,
            });
            return Some((f64::INFINITY, self.leaves.len() as f64 - 1.0));
        }
        let halves = [prefix, prefix | 1 << (31 - depth)];
        let is_taken = |half: &u32| {
            let keys = self.peers[first..first + count].iter().map(|&(key, _)| key);
            keys.chain([self.lookup.target()])
                .any(|key| shared(key, *half) > depth)
        };
        if let Some(empty) = halves.iter().position(|half| !is_taken(half)) {
            return self.unfold(halves[1 - empty], depth + 1, forks);
        }
        let [upper, lower] = halves.map(|half| self.unfold(half, depth + 1, forks + 1.0));
        let children = [upper?, lower?];
        let root = (forks, children[0].1.midpoint(children[1].1));
        for (child, half) in children.into_iter().zip(halves) {
            let leads_to_key = shared(self.lookup.target(), half) > depth;
            self.branches.push(([root, child], leads_to_key));
        }
        Some(root)
    }

    fn draw_branches(&mut self) {
        let forks = self.branches.iter().map(|([root, _], _)| root.0 + 1.0);
        let forks = forks.fold(1.0, f64::max);
        let (left, right) = BRANCHES;
        let x = |fork: f64| rounded(left + (right - left) * (fork / forks).min(1.0));
        for &([root, child], leads_to_key) in &self.branches {
            let corners = [root, (root.0, child.1), child];
            let points = corners.map(|(fork, row)| (x(fork), self.y(row)));
            self.fixed.push(Mark::Branch {
                points,
                leads_to_key,
            });
        }
    }

    /// Lays out the leaves. Each row names the peers that matter most to the lookup, the closest
    /// first.
    fn draw_leaves(&mut self) {
        let steps = &self.lookup.steps;
        let target = self.lookup.target();
        let known = self.table.iter().flat_map(|row| contacts(row));
        let listed = steps.iter().flat_map(|step| &step.shortlist);
        let closest = steps.iter().filter_map(|it| self.lookup.closest(it, ALIVE));
        let ranks = (known.map(|it| (*it, 3)).chain(listed.map(|it| (*it, 2))))
            .chain(closest.map(|it| (it, 1)))
            .chain([(self.lookup.operation.peer, 0)]);
        let ranks = BTreeMap::from_iter(ranks);
        for (row, leaf) in self.leaves.iter().enumerate() {
            let y = self.y(row as f64);
            let at = |column: f64| (rounded(FIRST_PEER + PEER * column), y);
            let mut peers = self.peers[leaf.peers.clone()].to_vec();
            peers.sort_by_key(|(key, id)| (ranks.get(id).copied().unwrap_or(4), key ^ target));
            for (column, (_, id)) in peers.iter().take(NAMED).enumerate() {
                self.points.insert(*id, at(column as f64));
            }
            let mut write = |at, text| self.fixed.push(Mark::Text { at, text });
            write((BRANCHES.1 + 0.006, y), leaf.name());
            if peers.len() > NAMED {
                write(at(NAMED as f64 - 0.5), format!("+{}", peers.len() - NAMED));
            }
            if shared(target, leaf.prefix) >= leaf.depth {
                let at = at(peers.len().min(NAMED + 1) as f64);
                self.fixed.push(Mark::Key { at });
            }
        }
    }

    fn buckets(&self, known: &BTreeSet<u32>) -> impl Iterator<Item = Mark> {
        let bucket =
            |leaf: &Leaf| Some(shared(leaf.prefix, self.owner)).filter(|it| *it < leaf.depth);
        let groups = self.leaves.chunk_by(move |a, b| bucket(a) == bucket(b));
        let mut row = -0.5;
        groups.enumerate().map(move |(index, leaves)| {
            let peers = leaves
                .iter()
                .flat_map(|leaf| &self.peers[leaf.peers.clone()]);
            let all = peers.clone().count();
            let count = peers.filter(|(_, id)| known.contains(id)).count();
            let bits = bucket(&leaves[0]);
            let brief = match bits {
                Some(bits) if self.is_complete => format!("{bits}: {count} of {all}"),
                Some(bits) => format!("{bits}: {count}"),
                None => format!("p{} looks up", self.lookup.operation.peer),
            };
            let top = self.y(row);
            row += leaves.len() as f64;
            Mark::Bucket {
                top,
                bottom: self.y(row),
                text: bits.map_or_else(|| brief.clone(), |_| format!("bucket {brief}")),
                brief,
                is_shaded: index % 2 == 0,
            }
        })
    }

    /// Returns the arrows from the initiator to the closest peer that it knows after each hop,
    /// among those that have not failed by `cursor`.
    fn route(&self, cursor: Cursor, is_alive: impl Fn(&u32) -> bool) -> Vec<Mark> {
        let hops = self.lookup.hops(cursor);
        let closest = hops.iter().filter_map(|step| {
            let alive = step.shortlist.iter().copied().filter(&is_alive);
            self.lookup.closest_of(alive)
        });
        let peers = [self.lookup.operation.peer].into_iter().chain(closest);
        let mut points = Vec::from_iter(peers.filter_map(|peer| self.points.get(&peer)));
        points.dedup();
        let arrows = points.windows(2).zip(1..).map(|(pair, number)| {
            let [from, to] = [pair[0], pair[1]].map(|(x, y)| (rounded(x - 0.47 * PEER), *y));
            // Within a row, the arrow passes above the peers.
            let middle = match from.1 == to.1 {
                true => (from.0.midpoint(to.0), from.1 - self.y(0.0)),
                false => (
                    FIRST_PEER - 0.47 * PEER - BENDS[(number - 1) % 2],
                    from.1.midpoint(to.1),
                ),
            };
            let points = [from, (rounded(middle.0), rounded(middle.1)), to];
            Mark::Hop { points, number }
        });
        arrows.collect()
    }

    /// Returns the middle of a row.
    fn y(&self, row: f64) -> f64 {
        rounded((row + 0.5) / self.leaves.len() as f64)
    }
}

impl Leaf {
    /// Returns its prefix, or the end of a long one.
    fn name(&self) -> String {
        let bits = &format!("{:032b}", self.prefix)[..self.depth as usize];
        match self.depth.checked_sub(PREFIX) {
            Some(cut @ 1..) => format!("…{}", &bits[cut as usize + 1..]),
            _ => bits.to_owned(),
        }
    }
}

/// Returns the peers of a routing table's bucket. Other lists of peers have no capacity.
fn contacts(state: &State) -> &[u32] {
    match &state.value {
        StateValue::Buckets {
            peers,
            capacity: Some(_),
        } => peers,
        _ => &[],
    }
}

/// Returns the number of leading bits that two keys share.
pub(super) fn shared(a: u32, b: u32) -> u32 {
    (a ^ b).leading_zeros()
}
