//! The sorted candidate list of a lookup.

use peerglass_core::Peer;
use smallvec::SmallVec;

use super::{Candidate, State};

/// Candidates, sorted by distance.
///
/// Nine in ten peers in a response are already candidates, so the most common operation is a
/// membership test. Distances are stored separately because a search reads only them.
#[derive(Clone, Debug)]
pub(super) struct SortedCandidates {
    /// An upper bound: every candidate at or after this index has been queried.
    unqueried: usize,
    /// Padded with [`MAX_DISTANCE`] to a multiple of [`INLINE`].
    distances: SmallVec<u64, INLINE>,
    entries: SmallVec<Entry, INLINE>,
}

/// The number of candidates that are stored inline and searched without branches. It is enough for
/// a lookup with k = 20.
const INLINE: usize = 64;

/// A sentinel: the maximum distance.
const MAX_DISTANCE: u64 = u64::MAX;

#[derive(Clone, Copy, Debug)]
pub(super) struct Entry {
    pub(super) peer: Peer,
    /// The number of hops from the initiator.
    pub(super) depth: u8,
    pub(super) state: State,
}

impl SortedCandidates {
    pub(super) fn new() -> Self {
        Self {
            distances: SmallVec::from([MAX_DISTANCE; INLINE]),
            entries: SmallVec::new(),
            unqueried: 0,
        }
    }

    pub(super) fn len(&self) -> usize {
        self.entries.len()
    }

    pub(super) fn entries(&self) -> &[Entry] {
        &self.entries
    }

    pub(super) fn candidate(&self, i: usize) -> Candidate {
        let Entry { peer, depth, state } = self.entries[i];
        Candidate {
            distance: self.distances[i],
            peer,
            depth,
            state,
        }
    }

    /// Returns the index of `peer`, which is at `distance`, or else the index at which to insert
    /// it.
    #[inline(always)]
    pub(super) fn find(&self, distance: u64, peer: Peer) -> Result<usize, usize> {
        let mut at = self.closer_than(distance);
        // Peers at the same distance are extremely unlikely. They are ordered by handle.
        while self.distances.get(at) == Some(&distance)
            && let Some(known) = self.entries.get(at).filter(|known| known.peer <= peer)
        {
            if known.peer == peer {
                return Ok(at);
            }
            at += 1;
        }
        Err(at)
    }

    /// Returns the number of candidates closer than `distance`.
    #[inline]
    fn closer_than(&self, distance: u64) -> usize {
        match self.distances.first_chunk::<INLINE>() {
            Some(front) if front[INLINE - 1] >= distance => {
                // A branchless 4-ary search. Distances are effectively random, so half of all
                // branches would be mispredicted. It also has half as many dependent loads as a
                // binary search.
                let mut at = 0;
                for quarter in [16, 4, 1] {
                    let is_beyond = |quarters: usize| {
                        usize::from(front[(at + quarters * quarter - 1) % INLINE] < distance)
                    };
                    at += quarter * (is_beyond(1) + is_beyond(2) + is_beyond(3));
                }
                at
            }
            _ => self.distances.partition_point(|known| *known < distance),
        }
    }

    /// Returns the index of `peer` by linear search, for callers that do not have its distance.
    pub(super) fn position(&self, peer: Peer) -> Option<usize> {
        self.entries.iter().position(|known| known.peer == peer)
    }

    /// Sets the state of the candidate at `at`, and returns the updated candidate.
    #[inline]
    pub(super) fn set_state(&mut self, at: usize, state: State) -> Candidate {
        self.entries[at].state = state;
        self.candidate(at)
    }

    /// Inserts an unqueried candidate at the index that [`SortedCandidates::find`] returned.
    pub(super) fn insert(&mut self, at: usize, distance: u64, peer: Peer, depth: u8) {
        let len = self.len();
        if len == self.distances.len() {
            self.distances.extend([MAX_DISTANCE; INLINE]);
        }
        self.distances.copy_within(at..len, at + 1);
        self.distances[at] = distance;
        self.entries.insert(
            at,
            Entry {
                peer,
                depth,
                state: State::Heard,
            },
        );
        self.unqueried = self.unqueried.max(at) + 1;
    }

    /// Returns the index of the farthest unqueried candidate.
    pub(super) fn farthest_unqueried(&mut self) -> Option<usize> {
        let farthest = self.entries[..self.unqueried]
            .iter()
            .rposition(|candidate| candidate.state == State::Heard);
        self.unqueried = farthest.map_or(0, |at| at + 1);
        farthest
    }

    /// Removes and returns the candidate at `from`, and inserts an unqueried candidate at `at`,
    /// which must not be after `from`.
    pub(super) fn replace(
        &mut self,
        from: usize,
        at: usize,
        distance: u64,
        peer: Peer,
        depth: u8,
    ) -> Candidate {
        let candidate = self.candidate(from);
        self.distances.copy_within(at..from, at + 1);
        self.distances[at] = distance;
        self.entries.copy_within(at..from, at + 1);
        self.entries[at] = Entry {
            peer,
            depth,
            state: State::Heard,
        };
        candidate
    }
}
