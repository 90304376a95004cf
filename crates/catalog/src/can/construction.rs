//! Joining, and the maintenance of neighbour tables (section 2.2 of the paper).
//!
//! An entry of a table may be stale, but the entries together always cover the border of the
//! node's zone: an update replaces a zone by all the parts into which it was split. A node can
//! therefore find every new neighbour by asking the ones that it knows.
//!
//! The *donor* is the node that a joining node asks for half of its zone. Lookups for a join have
//! numbers from `FIRST_JOIN_LOOKUP` on.

use peerglass_core::{Cx, Peer};

use super::{Entry, FIRST_JOIN_LOOKUP, Node, Packet, Zone};
use crate::explain;

/// Zones of this volume are not split, which also bounds the number of a node's splits.
const SMALLEST_ZONE: f64 = 1.0 / (1_u64 << 48) as f64;
/// Maximum number of a node's neighbours.
const MAX_NEIGHBOURS: usize = 1024;

/// Returns the point at which this node joins.
pub(super) fn joining_point(cx: &mut Cx<'_, Node>) -> Vec<f64> {
    let dimensions = cx.config().dimensions;
    if !cx.config().even {
        return (0..dimensions).map(|_| cx.rng().unit()).collect();
    }
    // Bit i of the node's number chooses the half at the i-th split. The offset keeps the point
    // off the borders of zones.
    let mut point = vec![1e-12; dimensions];
    for bit in (0..32).filter(|bit| (cx.me().0 >> bit) & 1 == 1) {
        point[bit % dimensions] += 1.0 / (2_u64 << (bit / dimensions)) as f64;
    }
    point
}

impl Node {
    /// Takes or repeats the next step of joining: finds the point's owner, or asks it for a zone.
    pub(super) fn try_to_join(&mut self, cx: &mut Cx<'_, Self>) {
        let point = self.point.clone();
        match self.donor {
            Some(donor) => cx.send(donor, Packet::Join { point }),
            None => {
                let number = FIRST_JOIN_LOOKUP + cx.rng().below(FIRST_JOIN_LOOKUP);
                self.route(cx.me(), number, point, 0, cx);
            }
        }
    }

    pub(super) fn on_join(&mut self, newcomer: Peer, point: &[f64], cx: &mut Cx<'_, Self>) {
        let mut splits = self.splits.iter();
        if !splits.any(|(half, _)| half.peer == newcomer) {
            self.split(newcomer, point, cx);
        }
        // A repeated request gets the same half again.
        let splits = || self.splits.iter();
        if let Some((half, neighbours)) = splits().find(|(half, _)| half.peer == newcomer) {
            let zone = half.zone.clone();
            let neighbours = neighbours.clone();
            cx.send(newcomer, Packet::Welcome { zone, neighbours });
        } else if let Some((half, _)) = splits().find(|(half, _)| half.zone.contains(point)) {
            cx.send(newcomer, Packet::Redirect { owner: half.peer });
        }
    }

    /// Splits this node's zone, and assigns the half that contains `point` to `newcomer`. Does
    /// nothing if the zone does not contain the point or is too small to split.
    fn split(&mut self, newcomer: Peer, point: &[f64], cx: &mut Cx<'_, Self>) {
        let can_split = |zone: &&Zone| zone.contains(point) && zone.volume() > SMALLEST_ZONE;
        let Some(zone) = self.zone.as_ref().filter(can_split) else {
            return;
        };
        let (given, kept) = zone.split(point);
        let why = format_args!("{newcomer} joins at a point in {given}");
        explain(cx, "splits_zone", "splits its zone", why);
        let entry = |peer, zone| Entry { peer, zone };
        let half = entry(newcomer, given);
        let mut inherited = self.neighbours.clone();
        inherited.retain(|entry| entry.zone.abuts(&half.zone));
        inherited.push(entry(cx.me(), kept.clone()));
        self.zone = Some(kept);
        self.splits.push((half.clone(), inherited));
        for neighbour in &self.neighbours {
            self.send_update(neighbour.peer, cx);
        }
        self.neighbours.push(half);
        self.prune();
    }

    pub(super) fn send_update(&self, to: Peer, cx: &mut Cx<'_, Self>) {
        if let Some(zone) = self.zone.clone().filter(|_| cx.config().announce_splits) {
            let halves = self.splits.iter().map(|(half, _)| half.clone()).collect();
            cx.send(to, Packet::Update { zone, halves });
        }
    }

    pub(super) fn on_update(&mut self, from: Peer, zone: Zone, mut halves: Vec<Entry>) {
        // Zones only shrink, so an update that does not shrink the entry is old.
        let is_stale = |it: &&mut Entry| it.peer == from && it.zone.volume() > zone.volume();
        let Some(entry) = self.neighbours.iter_mut().find(is_stale) else {
            return;
        };
        halves.retain(|half| entry.zone.contains(&half.zone.centre()));
        entry.zone = zone;
        self.neighbours.append(&mut halves);
        self.prune();
    }

    pub(super) fn refresh(&self, cx: &mut Cx<'_, Self>) {
        for Entry { peer, zone } in self.neighbours.iter().cloned() {
            cx.send(peer, Packet::Refresh { zone });
        }
    }

    /// Drops the entries that are not adjacent to the node's zone.
    pub(super) fn prune(&mut self) {
        if let Some(zone) = &self.zone {
            self.neighbours.retain(|entry| entry.zone.abuts(zone));
            self.neighbours.truncate(MAX_NEIGHBOURS);
        }
    }
}
