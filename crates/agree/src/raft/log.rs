//! [`Log`]: the replicated log, its snapshot and their persistence.
//!
//! ```text
//!   ├─ snapshot ─┤ entries …                        index 1 is the first
//!                └─ 5  6  7  8       ← `snapshot_at` is 4
//! ```

use core::fmt;
use std::sync::Arc;

use peerglass_core::wire::{put_varint, take_varint};
use peerglass_core::{Cx, Key, Peer, Saved};

use super::Raft;

/// The term and index of a log entry. Positions are ordered by term, then index: the log whose last
/// entry has the greater position is more up to date (section 5.4.1).
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Position {
    /// The term in which the entry was created.
    pub term: u64,
    /// The entry's index, from 1. Index 0 precedes all entries.
    pub index: u64,
}

impl fmt::Display for Position {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self.index {
            0 => f.write_str("nothing"),
            index => write!(f, "entry {index} of term {}", self.term),
        }
    }
}

/// An entry of the log.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct Entry {
    /// The term in which the leader created the entry.
    pub term: u64,
    /// A client's command, or `None` for the no-op that a new leader appends. Committing the no-op
    /// also commits the entries of earlier terms (section 8).
    pub command: Option<Arc<[u8]>>,
}

/// The log of one server.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct Log {
    /// The position of the last entry that the snapshot includes.
    at: Position,
    snapshot: Arc<[u8]>,
    /// The entries after the snapshot.
    entries: Vec<Entry>,
}

impl Default for Log {
    fn default() -> Self {
        Self {
            at: Position::default(),
            snapshot: Arc::new([]),
            entries: Vec::new(),
        }
    }
}

impl Log {
    /// Returns the position of the last entry, which may be included in the snapshot.
    #[must_use]
    pub fn last(&self) -> Position {
        self.entries.last().map_or(self.at, |entry| Position {
            term: entry.term,
            index: self.at.index + self.entries.len() as u64,
        })
    }

    /// Returns the position of the last entry that the snapshot includes.
    #[must_use]
    pub fn snapshot_at(&self) -> Position {
        self.at
    }

    /// Returns the snapshot: the application's state after the last included entry.
    #[must_use]
    pub fn snapshot(&self) -> &Arc<[u8]> {
        &self.snapshot
    }

    /// Returns the entries after the snapshot, in order.
    #[must_use]
    pub fn entries(&self) -> &[Entry] {
        &self.entries
    }

    /// Returns the entry at `index`, or `None` if it was compacted or does not exist yet.
    #[must_use]
    pub fn get(&self, index: u64) -> Option<&Entry> {
        self.entries.get(self.offset(index)?)
    }

    /// Returns the term of the entry at `index`. Of the compacted entries, only the last one's term
    /// is known.
    #[must_use]
    pub fn term(&self, index: u64) -> Option<u64> {
        if index == self.at.index {
            return Some(self.at.term);
        }
        self.get(index).map(|entry| entry.term)
    }

    /// Converts a log index to an offset into `entries`, which may be past the end.
    fn offset(&self, index: u64) -> Option<usize> {
        usize::try_from(index.checked_sub(self.at.index + 1)?).ok()
    }

    /// Returns at most `count` entries from `index` on, with at most `bytes` bytes of commands. The
    /// first entry is included even if it is larger.
    pub(super) fn batch_from(&self, index: u64, count: usize, bytes: usize) -> Vec<Entry> {
        let from = self.offset(index).unwrap_or_default();
        let mut bytes_left = bytes;
        let rest = self.entries.iter().skip(from).take(count).enumerate();
        let fitting = rest.take_while(|(at, entry)| {
            let fits = *at == 0 || entry.len() <= bytes_left;
            bytes_left = bytes_left.saturating_sub(entry.len());
            fits
        });
        fitting.map(|(_, entry)| entry.clone()).collect()
    }

    /// Loads the saved log, up to the first gap. Entries are written in order, so a gap can only
    /// come from an older version that wrote them differently.
    pub(super) fn restore(saved: &Saved) -> Self {
        let snapshot = saved.get("snapshot").and_then(read_snapshot);
        let (at, snapshot) = snapshot.unwrap_or_default();
        let mut log = Self {
            at,
            snapshot,
            entries: Vec::new(),
        };
        for (index, bytes) in saved.row("log") {
            match Entry::read(bytes) {
                Some(entry) if index == log.last().index + 1 => log.entries.push(entry),
                _ => break,
            }
        }
        log
    }
}

impl Entry {
    /// Returns the size of the command in bytes.
    fn len(&self) -> usize {
        self.command.as_ref().map_or(0, |command| command.len())
    }

    /// Encodes the entry: the term as a varint, a flag for the command's presence, and the command.
    fn to_bytes(&self) -> Vec<u8> {
        let mut out = Vec::with_capacity(self.len() + 11);
        put_varint(&mut out, self.term);
        out.push(u8::from(self.command.is_some()));
        out.extend_from_slice(self.command.as_deref().unwrap_or_default());
        out
    }

    fn read(mut bytes: &[u8]) -> Option<Self> {
        let term = take_varint(&mut bytes).ok()?;
        let (has_command, command) = bytes.split_first()?;
        let command = (*has_command != 0).then(|| command.into());
        Some(Self { term, command })
    }
}

fn read_snapshot(mut bytes: &[u8]) -> Option<(Position, Arc<[u8]>)> {
    let term = take_varint(&mut bytes).ok()?;
    let index = take_varint(&mut bytes).ok()?;
    Some((Position { term, index }, bytes.into()))
}

/// Loads the saved term and vote. The vote is saved as the candidate's key, because `Peer` handles
/// are valid for only one run.
pub(super) fn read_vote(saved: &Saved, cx: &Cx<'_, Raft>) -> Option<(u64, Option<Peer>)> {
    let mut bytes = saved.get("vote")?;
    let term = take_varint(&mut bytes).ok()?;
    let key = <[u8; 32]>::try_from(bytes).ok().map(Key::from_bytes);
    let servers = cx.config().servers.iter().copied();
    let vote = key.and_then(|key| servers.into_iter().find(|server| cx.key(*server) == key));
    Some((term, vote))
}

/// Updates of persistent state. Each is on disk before any message that depends on it is sent.
impl Raft {
    pub(super) fn save_vote(&self, cx: &mut Cx<'_, Self>) {
        let mut bytes = Vec::new();
        put_varint(&mut bytes, self.term);
        if let Some(vote) = self.vote {
            bytes.extend_from_slice(&cx.key(vote).to_bytes());
        }
        cx.save("vote", bytes);
    }

    pub(super) fn push(&mut self, entry: Entry, cx: &mut Cx<'_, Self>) {
        cx.save(("log", self.log.last().index + 1), entry.to_bytes());
        self.log.entries.push(entry);
    }

    /// Truncates the log: removes the entry at `index` and all later ones.
    pub(super) fn truncate_log(&mut self, index: u64, cx: &mut Cx<'_, Self>) {
        let Some(left) = self.log.offset(index) else {
            return;
        };
        (index..=self.log.last().index).for_each(|index| cx.unsave(("log", index)));
        self.log.entries.truncate(left);
    }

    /// Replaces the entries up to `at` with the snapshot `state`. Later entries are kept if the log
    /// contains `at`. Otherwise they belong to a conflicting history, and are discarded.
    pub(super) fn compact(&mut self, at: Position, state: Arc<[u8]>, cx: &mut Cx<'_, Self>) {
        let mut bytes = Vec::with_capacity(state.len() + 20);
        put_varint(&mut bytes, at.term);
        put_varint(&mut bytes, at.index);
        bytes.extend_from_slice(&state);
        cx.save("snapshot", bytes);
        let first = self.log.at.index + 1;
        let last_removed = if self.log.term(at.index) == Some(at.term) {
            at.index
        } else {
            self.log.last().index
        };
        (first..=last_removed).for_each(|index| cx.unsave(("log", index)));
        let count = usize::try_from((last_removed + 1).saturating_sub(first)).unwrap_or(usize::MAX);
        self.log.entries.drain(..count.min(self.log.entries.len()));
        self.log.at = at;
        self.log.snapshot = state;
    }
}
