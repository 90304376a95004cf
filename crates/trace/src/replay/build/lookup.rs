//! The table `progress`: how a lookup approaches its target.
//!
//! Kademlia records its shortlist in the steps that change it, and a `query` step for each request.
//! Chord records an `ask` step for each request, so its shortlist is the path so far, latest first.
//!
//! The column `states` has one character for each peer of the shortlist, such as `w` (asked), `a`
//! (answered) or `f` (failed).

use peerglass_core::{Key, Peer, Value};

use super::fields::{number, peers, text};
use super::operations::Step;
use super::peers::position;
use super::store::Store;
use crate::filter::Look;
use crate::replay::tables::{Cursor, Progress, Row, rounded};

/// The longest path of a Chord lookup that is listed.
const MAX_PATH: usize = 64;

#[derive(Debug)]
pub(super) struct Lookup {
    target: Key,
    is_chord: bool,
    /// The hop at which each peer of the shortlist is reached.
    depths: Vec<u64>,
    current: Option<Row<Progress>>,
}

impl Lookup {
    /// Returns the lookup that `first` begins, if any.
    pub(super) fn new(first: &crate::Row) -> Option<Self> {
        let is_chord = first.protocol() == Some("chord");
        let field = match first.name()? {
            "begin" => "key",
            "find" if is_chord => "thing",
            _ => return None,
        };
        let Value::Key(target) = *first.field(field)? else {
            return None;
        };
        Some(Self {
            target,
            is_chord,
            depths: Vec::new(),
            current: None,
        })
    }

    /// Returns the target's position in the key space, from 0 to 1.
    pub(super) fn position(&self) -> f64 {
        position(self.target)
    }

    pub(super) fn advance(&mut self, name: &str, step: &Step<'_>, store: &mut Store) {
        if self
            .current
            .as_ref()
            .is_some_and(|row| store.is_after(row.start))
        {
            return;
        }
        let mut row = match self.current.take() {
            // The queries that follow a step are part of it.
            Some(row) if step.record.name() == Some("query") && row.start == step.now.time => row,
            Some(row) => {
                let next = Row::open(step.now, row.data.clone());
                store.put(row.closed(step.now));
                next
            }
            None => Row::open(
                step.now,
                Progress {
                    operation: name.to_owned(),
                    hop: 0,
                    distance: None,
                    shortlist: Vec::new(),
                    states: String::new(),
                },
            ),
        };
        if self.is_chord {
            self.chord(&mut row, step);
        } else {
            self.kademlia(&mut row, step);
        }
        store.show(&row);
        self.current = Some(row);
    }

    /// Stores the last row, which stays open if the lookup has no `end`.
    pub(super) fn end(self, end: Option<Cursor>, store: &mut Store) {
        match (self.current, end) {
            (Some(row), Some(end)) => store.put(row.closed(end)),
            (Some(row), None) => store.keep(row),
            (None, _) => {}
        }
    }

    fn kademlia(&mut self, progress: &mut Progress, step: &Step<'_>) {
        let record = step.record;
        let index_of = |peer: u32| progress.shortlist.iter().position(|own| *own == peer);
        let peer_index = record.other().and_then(|peer| index_of(peer.0));
        if record.name() == Some("query") {
            if let Some(at) = peer_index.filter(|at| progress.states.get(*at..=*at).is_some()) {
                progress.states.replace_range(at..=at, "w");
            }
            return;
        }
        let Some(states) = text(record, "states") else {
            return;
        };
        let hop = peer_index.map_or(progress.hop, |at| self.depths[at]);
        let shortlist = peers(record, "shortlist");
        let depth = |peer: &u32| index_of(*peer).map_or(hop + 1, |at| self.depths[at]);
        self.depths = shortlist.iter().map(depth).collect();
        if record.name() == Some("answer") {
            progress.hop = progress.hop.max(hop);
        }
        let closest = shortlist
            .first()
            .and_then(|peer| step.peers.key(Peer(*peer)));
        progress.distance = closest.map(|key| log2_distance(key.distance(self.target).high()));
        (progress.shortlist, progress.states) = (shortlist, states);
    }

    fn chord(&self, progress: &mut Progress, step: &Step<'_>) {
        let record = step.record;
        let hops = number(record, "hops");
        if progress.states.starts_with('w') {
            // A peer that does not answer is replaced by another of the same hop.
            let failed =
                record.name() == Some("ask") && hops.is_some_and(|hop| hop <= progress.hop);
            progress
                .states
                .replace_range(..1, if failed { "f" } else { "a" });
        }
        progress.hop = hops.unwrap_or(progress.hop);
        if let Some(asked) = record.other() {
            progress.shortlist.insert(0, asked.0);
            progress.shortlist.truncate(MAX_PATH);
            progress.states.insert(0, 'w');
            progress.states.truncate(MAX_PATH);
        }
        if let Some(key) = step.peers.key(record.other().unwrap_or(record.peer())) {
            // Chord approaches clockwise, and its last hop passes the key.
            let ahead = self.target.high().wrapping_sub(key.high());
            let distance = log2_distance(ahead);
            progress.distance = Some(progress.distance.map_or(distance, |old| old.min(distance)));
        }
    }
}

/// Returns the binary logarithm of a 256-bit distance, given its highest 64 bits.
fn log2_distance(high: u64) -> f64 {
    match high {
        0 => 0.0,
        high => rounded((high as f64).log2() + 192.0, 1e2),
    }
}
