//! [`LoggedReplay`]: the pictures of a replay of Kademlia and file sharing, without its records.
//!
//! A [`FrameLog`] lacks the state that protocols show, which is costly to record. A picture of many
//! peers draws little of that state: the blocks, which the log has, and the routing tables, which
//! follow from the changes of the topology. Where a picture would draw more, this module returns
//! `None`, and the caller builds the replay from the records.

use std::sync::Arc;

use peerglass_core::Peer;
use peerglass_record::internal::FrameLog;

use super::build::logged::{Part, contents, horizon, time_of};
use super::build::{ReplayError, Selection};
use super::drawings::Picture;
use super::model::{FEW_PEERS, LATEST_NOTES, Replay};
use super::staging::xor_tree::Tree;
use super::tables::{Cursor, Fate, Row, State, StateValue};
use crate::topology::{Node, Topology};
use crate::{RunHeader, View};

/// Visits the records that change a run's contacts, or returns `None` if some are unknown.
type Changes<'a> = &'a dyn Fn(&mut dyn FnMut(&View<'_>)) -> Option<()>;

/// A replay whose pictures are exact, but whose tables are incomplete and numbered differently.
#[derive(Debug)]
pub struct LoggedReplay {
    replay: Replay,
    log: Arc<FrameLog>,
    is_operation: bool,
}

impl LoggedReplay {
    /// Returns the seconds for which a log needs details at least, given one without any.
    #[must_use]
    pub fn span(header: &RunHeader, selection: &Selection, log: &FrameLog) -> Option<(f64, f64)> {
        let part = Part {
            header,
            selection,
            log,
        };
        Some(part.span(&part.outline()?))
    }

    /// Returns `None` if the details begin too late, the peers are few, or the selection has a
    /// filter or is refused.
    #[must_use]
    pub fn new(header: &RunHeader, selection: &Selection, log: Arc<FrameLog>) -> Option<Self> {
        let part = Part {
            header,
            selection,
            log: &log,
        };
        let mut replay = part.outline().filter(|it| it.peers.len() > FEW_PEERS)?;
        let is_operation = part.is_operation();
        let messages = if is_operation {
            Vec::new()
        } else {
            messages_of_window(&replay, &log)?
        };
        let is_grid = replay.main_picture() == Picture::Blocks;
        // Without transfers, the caption of a grid is about its lookups.
        if !is_grid || replay.transfers().next().is_none() {
            replay = part.detailed(&replay, &messages, is_grid)?;
        }
        Some(Self {
            replay,
            log,
            is_operation,
        })
    }

    /// Returns the tables. Its window and the times of its rows are those of the whole replay.
    #[must_use]
    pub fn tables(&self) -> &Replay {
        &self.replay
    }

    /// Returns the number of messages in flight after all events at `seconds`.
    #[must_use]
    pub fn in_flight(&self, seconds: f64) -> Option<usize> {
        if self.is_operation {
            return Some(self.replay.at(Cursor::new(seconds, None)).messages.len());
        }
        let next = self.log.first_at(&|time| time > seconds);
        Some(
            self.log
                .in_flight(next..next, horizon(&self.log, self.replay.end))?
                .len(),
        )
    }

    /// Draws the frame after all events at `seconds`, unless it shows state that is not logged.
    pub fn frame_svg(&mut self, seconds: f64, changes: Changes<'_>) -> Option<String> {
        let cursor = Cursor::new(seconds, None);
        let picture = self.replay.main_picture();
        if picture == Picture::Blocks {
            return Some(self.replay.frame_svg(cursor));
        }
        self.replay.states.retain(|it| it.field != TABLE);
        if picture == Picture::XorTree {
            self.add_table_of_lookup(cursor, changes)?;
        } else if self.replay.draws_contacts(cursor) {
            self.add_all_tables(cursor, changes)?;
        }
        for row in &mut self.replay.messages {
            if row.fields.is_empty() && (row.is_active(cursor) || row.fate == Fate::Dropped) {
                row.fields = contents(&self.log, row.record);
            }
        }
        Some(self.replay.frame_svg(cursor))
    }

    fn add_all_tables(&mut self, cursor: Cursor, changes: Changes<'_>) -> Option<()> {
        if self.is_operation {
            return None;
        }
        let mut topology = Topology::new();
        changes(&mut |change| {
            if time_of(change.time) <= cursor.time {
                topology.add(change);
            }
        })?;
        let tables = (0..).zip(topology.peers());
        self.add_states(tables.map(|(peer, node)| table(peer, node, 0.0)).collect());
        Some(())
    }

    /// Adds each version of the routing table of the peer that runs the replay's only operation.
    fn add_table_of_lookup(&mut self, cursor: Cursor, changes: Changes<'_>) -> Option<()> {
        let replay = &self.replay;
        let owner = Peer(replay.operations.first()?.peer);
        let mut topology = Topology::new();
        let mut rows = Vec::<Row<State>>::new();
        changes(&mut |change| {
            if change.peer != owner || time_of(change.time) > replay.end {
                return;
            }
            topology.add(change);
            // A peer that is down still shows its last table.
            if let Some(node) = topology.peers().get(owner.index()).filter(|it| it.up) {
                let row = table(owner.0, node, time_of(change.time));
                if let Some(last) = rows.last_mut() {
                    last.close(row.begins());
                }
                rows.push(row);
            }
        })?;
        rows.retain(|it| it.end.is_none_or(|end| end >= replay.start));
        self.add_states(rows);
        // Before and after its lookup, a tree has only the unchanged buckets, which are not logged.
        let lookups = self.replay.featured_lookups();
        Tree::new(lookups.first()?)
            .has_table_at(cursor)
            .then_some(())
    }

    fn add_states(&mut self, rows: Vec<Row<State>>) {
        self.replay.states.extend(rows);
        self.replay
            .states
            .sort_by(|a, b| a.start.total_cmp(&b.start));
    }
}

/// Returns the `sent` records of the messages in a window, unless they are too many, or they or the
/// latest notes before the window precede the details.
fn messages_of_window(outline: &Replay, log: &FrameLog) -> Option<Vec<u64>> {
    let first = log.details().start;
    let start = log.first_at(&|time| time >= outline.start);
    let notes = outline
        .notes
        .iter()
        .filter(|it| (first..start).contains(&it.record));
    if first > 0 && notes.count() < LATEST_NOTES {
        return None;
    }
    let end = log.first_at(&|time| time > outline.end);
    let messages = log.in_flight(start..end, horizon(log, outline.end))?;
    ReplayError::of_messages(messages.len() as u64)
        .is_none()
        .then_some(messages)
}

/// The field of a routing table.
const TABLE: &str = "table";

/// Returns all contacts of a peer as one bucket.
fn table(peer: u32, node: &Node, since: f64) -> Row<State> {
    let value = StateValue::Buckets {
        peers: node.contacts.iter().map(|it| it.peer.0).collect(),
        capacity: Some(node.contacts.len() as u64),
    };
    let state = State {
        peer,
        field: TABLE.to_owned(),
        part: None,
        value,
    };
    Row::open(Cursor::new(since, Some(0)), state)
}
