//! [`Lookup`]: a lookup with its steps, and the choice of the *featured* ones, which get captions
//! and a picture of the key tree (`xor_tree`).

use std::cmp::Reverse;
use std::collections::BTreeMap;

use crate::replay::model::{Replay, Source, begun};
use crate::replay::tables::{Cursor, Job, Message, Operation, Progress, Row};

/// The number of lookups that get a tree and captions.
const FEATURED: usize = 20;

/// The states of the peers on a shortlist that have not failed.
pub(super) const ALIVE: &str = "hwsa";

pub(crate) struct Lookup<'a> {
    pub(super) replay: &'a Replay,
    pub(crate) operation: &'a Row<Operation>,
    /// The steps; at least one.
    pub(crate) steps: Vec<&'a Row<Progress>>,
}

impl Replay {
    /// Returns the most informative Kademlia lookups, best first: those that a user has started,
    /// that have ended, and that take the most hops.
    pub(crate) fn featured_lookups(&self) -> Vec<Lookup<'_>> {
        let mut steps = BTreeMap::<&str, Vec<_>>::new();
        for row in &self.progress {
            steps.entry(&row.operation).or_default().push(row);
        }
        // A restarted peer numbers its operations from 1 again, so a name may repeat. Only its
        // first operation is used.
        let lookups = self.operations.iter().filter_map(|operation| {
            let mut steps = steps.remove(operation.name.as_str())?;
            steps.retain(|step| operation.ends().is_none_or(|end| step.begins() <= end));
            Some(Lookup {
                replay: self,
                operation,
                steps,
            })
        });
        let mut lookups = Vec::from_iter(lookups.filter(|it| it.is_kademlia()));
        lookups.sort_by_key(|it| {
            let is = |job| it.operation.job == Some(job);
            let is_incomplete = it.operation.start < self.start || it.operation.end.is_none();
            let hops = it.steps.last().map(|step| step.hop);
            (
                is(Job::Maintenance),
                is(Job::Join),
                is_incomplete,
                Reverse(hops),
            )
        });
        lookups.truncate(FEATURED);
        lookups
    }

    /// Returns the running lookup with the most hops, or the replay's only one.
    pub(crate) fn lookup_at(&self, cursor: Cursor) -> Option<Lookup<'_>> {
        let past = begun(&self.progress, cursor);
        let is_only = |last: &&Row<Progress>| {
            self.progress
                .iter()
                .all(|it| it.operation == last.operation)
        };
        let running = past.iter().filter(|row| row.is_active(cursor));
        let farthest = running.max_by_key(|row| row.hop);
        let now = farthest.or_else(|| past.last().filter(is_only))?;
        let mut operations = begun(&self.operations, now.begins()).iter();
        let operation = operations.rfind(|row| row.name == now.operation)?;
        let is_own =
            |row: &&Row<Progress>| row.operation == now.operation && row.record >= operation.record;
        let steps = past.iter().filter(is_own).collect();
        Some(Lookup {
            replay: self,
            operation,
            steps,
        })
    }

    /// Returns whether the replay lists all peers, and not only those that appear in a real node's
    /// records or in a selection.
    pub(super) fn has_all_peers(&self) -> bool {
        let count = self.peers.last().map(|it| it.id as usize + 1);
        count == Some(self.peers.len()) && self.source == Source::Sim
    }

    /// Returns the first 32 bits of the key of `peer`.
    pub(super) fn key(&self, peer: u32) -> Option<u32> {
        let index = self.peers.binary_search_by_key(&peer, |it| it.id).ok()?;
        self.peers[index].key.map(bits)
    }
}

impl<'a> Lookup<'a> {
    fn is_kademlia(&self) -> bool {
        let has_peers = self.steps.iter().any(|step| !step.shortlist.is_empty());
        has_peers
            && !self.operation.name.contains(":chord#")
            && self.operation.target.is_some()
            && self.replay.key(self.operation.peer).is_some()
    }

    /// Returns the first 32 bits of the target key.
    pub(super) fn target(&self) -> u32 {
        self.operation.target.map_or(0, bits)
    }

    /// Returns the closest peer of a step among those in one of `states`. A shortlist of disjoint
    /// paths is not sorted.
    pub(super) fn closest(&self, step: &Progress, states: &str) -> Option<u32> {
        let listed = step.shortlist.iter().zip(step.states.chars());
        let matching = listed.filter(|(_, state)| states.contains(*state));
        self.closest_of(matching.map(|(peer, _)| *peer))
    }

    pub(super) fn closest_of(&self, peers: impl Iterator<Item = u32>) -> Option<u32> {
        peers.min_by_key(|peer| {
            self.replay
                .key(*peer)
                .map_or(u32::MAX, |it| it ^ self.target())
        })
    }

    /// Returns the lookup's messages, without those of a later operation with the same name.
    pub(super) fn messages(&self) -> impl Iterator<Item = &'a Row<Message>> {
        let replay = self.replay;
        let own = self.operation;
        let has_same_name = |it: &&Row<Operation>| it.name == own.name && it.record > own.record;
        let until = replay
            .operations
            .iter()
            .find(has_same_name)
            .map_or(u64::MAX, |it| it.record);
        let messages = replay
            .messages
            .iter()
            .take_while(move |it| it.record < until);
        messages.filter(|it| it.operation.as_ref() == Some(&own.name))
    }

    /// Returns the last step of each hop that has begun by `cursor`.
    pub(crate) fn hops(&self, cursor: Cursor) -> Vec<&'a Progress> {
        let steps = self.steps.iter().filter(|step| step.begins() <= cursor);
        let hops = BTreeMap::from_iter(steps.map(|step| (step.hop, &step.data)));
        hops.into_values().collect()
    }
}

/// Converts a position on the ring, from 0 to 1, to the first 32 bits of a key.
fn bits(turn: f64) -> u32 {
    (turn * 2_f64.powi(32)) as u32
}
