//! [`Lookup`]: the iterative search for the peers closest to a key, as a pure iterator.
//!
//! This is the core of Kademlia (Maymounkov and Mazières, 2002, section 2.3). No peer knows the
//! whole network, but each knows many peers close to itself and a few far away, so a queried peer
//! can name peers closer to the key. A lookup repeats this, with up to `alpha` queries in flight,
//! until no closer peer is found:
//!
//! ```text
//!   shortlist, sorted by distance to the key        next()            on_answer / on_failure
//!   ┌───┬───┬───┬───┬───┬───┬───┐
//!   │ A │ A │ W │ A │ H │ F │ H │ …                 Heard ──query──▶ Waiting ──answer──▶ Answered
//!   └───┴───┴───┴───┴───┴───┴───┘                                      │  │               ▲
//!     ◀── the beta closest ──▶                                failure  │  │ soft timeout  │ late answer
//!   ◀──── the k closest reachable ────▶                                ▼  ▼               │
//!                                                                  Failed Slow ───────────┘
//! ```
//!
//! * The lookup has *converged* when the `beta` closest reachable candidates have all answered; no
//!   closer peer is then expected. With `beta = k` this is the classic rule. Amino, the public IPFS
//!   DHT, uses 3 and then queries the rest of the k closest (the *follow-up*), whose responses add
//!   no candidates, so that k peers have been contacted in the end.
//! * A candidate that does not answer within the soft timeout `patience` is *slow*: it frees its
//!   slot and is not waited for, but a late response still counts.
//! * Running out of candidates (*starvation*) is not an error: in a network of fewer than k peers,
//!   the lookup ends when every candidate has answered, has failed or is slow. If more are slow
//!   than have answered, however, the slow ones may be alive, and may be the only route to the rest
//!   of the network. The lookup then waits until they answer or their requests fail, unless it has
//!   already found the value or provider sought.
//!
//! This module neither sends nor waits: the caller asks [`Lookup::next`] what to do and feeds in
//! the results. The rules above can therefore be property-tested against generated hostile
//! responses (`lookup/tests.rs`).
//!
//! Distances are truncated to their first 64 bits. That orders all keys except those with the same
//! first 64 bits, and matching a given key takes about 2^64 tries. Ties are broken by the `Peer`
//! handle.
//!
//! Only the queried candidates and the k closest of the others are kept sorted
//! (`lookup/sorted.rs`). More distant ones wait in an unsorted reserve until failures leave fewer
//! than k closer ones. A step is therefore cheap, and a lookup in a network full of dead peers
//! still finds the live ones.
//!
//! A lookup always terminates: each candidate is queried once, the number of candidates is bounded
//! by [`Shape::shortlist`], and a queried candidate is never forgotten.

use core::time::Duration;

use peerglass_core::{Peer, Time};
use smallvec::SmallVec;

mod sorted;
#[cfg(test)]
mod tests;

use sorted::{Entry, SortedCandidates};

/// The parameters of a lookup.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Shape {
    /// The number of closest peers to find.
    pub k: usize,
    /// The maximum number of queries in flight.
    pub alpha: usize,
    /// The number of closest candidates that must have answered for convergence: 1 to k.
    pub beta: usize,
    /// The soft timeout, after which an unanswered query frees its slot.
    pub patience: Duration,
    /// The maximum number of candidates.
    pub shortlist: usize,
    /// The maximum number of peers taken from one response.
    pub per_answer: usize,
}

/// The next action that a lookup requires of its caller.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Next {
    /// The caller should query this peer.
    Query(Peer),
    /// The caller should wait for outstanding responses.
    Waiting,
    /// The lookup has ended.
    Finished,
}

/// The state of a candidate in a lookup.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum State {
    /// The candidate is known, but has not been queried.
    Heard,
    /// The candidate was queried, and its response is pending.
    Waiting,
    /// The candidate has not answered within the soft timeout.
    Slow,
    /// The candidate has answered.
    Answered,
    /// The query failed, or the candidate is unreachable.
    Failed,
}

impl State {
    /// Returns the state's name in recorded steps.
    #[must_use]
    pub const fn name(self) -> &'static str {
        match self {
            State::Heard => "heard",
            State::Waiting => "waiting",
            State::Slow => "slow",
            State::Answered => "answered",
            State::Failed => "failed",
        }
    }

    /// Returns the first letter of the state's name, for compact lists.
    #[must_use]
    pub const fn letter(self) -> u8 {
        self.name().as_bytes()[0]
    }
}

/// A peer that the lookup knows of.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Candidate {
    /// The most significant 64 bits of the distance to the target.
    pub distance: u64,
    /// The candidate's handle.
    pub peer: Peer,
    /// The number of hops from the initiator: 1 for a seed, and otherwise one more than the peer
    /// that first returned this candidate.
    pub depth: u8,
    /// The state of the query to this candidate.
    pub state: State,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Phase {
    Searching,
    /// The search has converged. The rest of the k closest are queried, but add no candidates.
    FollowUp,
    Finished,
}

/// An iterative lookup.
#[derive(Clone, Debug)]
// The representation is part of the released API.
#[repr(C)]
pub struct Lookup {
    shape: Shape,
    me: Peer,
    phase: Phase,
    /// `true` once a peer has returned the value or provider sought.
    has_found: bool,
    /// The queries that occupy one of the alpha slots.
    in_flight: SmallVec<InFlight, 4>,
    /// The number of candidates queried so far.
    queried: usize,
    /// The lower bound of the reserve. New candidates at or beyond this distance go there.
    reserve_start: (u64, Peer),
    /// All queried candidates and the k closest of the others, sorted by distance.
    sorted: SortedCandidates,
    /// The remaining candidates, unsorted. They are needed only if too many closer ones fail.
    reserve: Vec<Reserved>,
}

#[derive(Clone, Copy, Debug)]
struct InFlight {
    /// The most significant 64 bits of the distance to the target.
    distance: u64,
    peer: Peer,
    since: Time,
}

/// A candidate in the reserve.
#[derive(Clone, Copy, Debug)]
struct Reserved {
    /// The most significant 64 bits of the distance to the target.
    distance: u64,
    peer: Peer,
    /// The number of hops from the initiator.
    depth: u8,
}

/// The progress of a lookup, judged by its k closest candidates that are neither failed nor slow.
#[derive(Clone, Copy, Debug, Default)]
struct Progress {
    /// `true` if the beta closest have all answered.
    converged: bool,
    /// The index of the closest candidate that has not been queried.
    unqueried: Option<usize>,
    /// `true` if a response is pending from a candidate closer than `unqueried`.
    has_pending: bool,
    /// The number of those k candidates that are closer than `unqueried`, or all if it is `None`.
    reachable: usize,
}

/// The initial capacity of the reserve, which nearly every lookup fills.
const RESERVE_CAPACITY: usize = 16;

/// A sentinel that sorts after every candidate.
const FARTHEST: (u64, Peer) = (u64::MAX, Peer(u32::MAX));

impl Lookup {
    /// Creates a lookup by `me` with `seeds` as its first candidates. `distance` returns a peer's
    /// distance to the target.
    #[must_use]
    pub fn new(shape: Shape, me: Peer, seeds: &[Peer], distance: impl Fn(Peer) -> u64) -> Self {
        let in_flight = SmallVec::new();
        let sorted = SortedCandidates::new();
        let reserve = Vec::with_capacity(RESERVE_CAPACITY);
        let mut lookup = Self {
            shape,
            me,
            phase: Phase::Searching,
            has_found: false,
            in_flight,
            sorted,
            queried: 0,
            reserve,
            reserve_start: FARTHEST,
        };
        lookup.add_candidates(seeds, 1, &distance);
        lookup
    }

    /// Returns the next action. After every response or failure, call it until the result is not
    /// [`Next::Query`]. Candidates store their distances, so the last argument is unused.
    pub fn next(&mut self, now: Time, _distance: impl Fn(Peer) -> u64) -> Next {
        self.expire_soft_timeouts(now);
        if self.phase == Phase::Finished {
            return Next::Finished;
        }
        let mut progress = self.progress();
        while progress.unqueried.is_none()
            && progress.reachable < self.shape.k
            && !self.reserve.is_empty()
        {
            self.promote_reserve();
            progress = self.progress();
        }
        let is_starved = progress.unqueried.is_none() && progress.reachable < self.shape.beta;
        let needs_responses = self.phase == Phase::Searching && !self.has_found;
        if needs_responses && is_starved && self.is_mostly_slow() {
            // The slow candidates may be the only route to the rest of the network.
            return Next::Waiting;
        }
        if self.phase == Phase::Searching && progress.converged {
            self.phase = Phase::FollowUp;
        }
        match progress.unqueried {
            Some(i) if self.in_flight.len() < self.shape.alpha => {
                let Candidate { distance, peer, .. } = self.sorted.set_state(i, State::Waiting);
                self.queried += 1;
                self.in_flight.push(InFlight {
                    distance,
                    peer,
                    since: now,
                });
                Next::Query(peer)
            }
            Some(_) => Next::Waiting,
            None if !self.in_flight.is_empty() && progress.has_pending => Next::Waiting,
            None => {
                self.phase = Phase::Finished;
                Next::Finished
            }
        }
    }

    /// Records that `peer` responded with the peers `closer`. `distance` returns a peer's distance
    /// to the target. Returns `false`, and ignores the response, if no query to `peer` was pending.
    pub fn on_answer(
        &mut self,
        peer: Peer,
        closer: &[Peer],
        distance: impl Fn(Peer) -> u64,
    ) -> bool {
        let Some(depth) = self.complete_query(peer, State::Answered) else {
            return false;
        };
        if self.phase == Phase::Searching {
            self.add_candidates(
                &closer[..closer.len().min(self.shape.per_answer)],
                depth.saturating_add(1),
                &distance,
            );
        }
        true
    }

    /// Records that the query to `peer` failed. Returns whether such a query was pending.
    pub fn on_failure(&mut self, peer: Peer) -> bool {
        self.complete_query(peer, State::Failed).is_some()
    }

    /// Records that a peer had the value or provider sought, so the lookup no longer waits for slow
    /// candidates.
    pub fn found(&mut self) {
        self.has_found = true;
    }

    /// Ends the lookup with its current result.
    pub fn finish(&mut self) {
        self.phase = Phase::Finished;
    }

    /// Returns whether the lookup has ended.
    #[must_use]
    pub fn is_finished(&self) -> bool {
        self.phase == Phase::Finished
    }

    /// Iterates over at most k of the closest peers that answered, closest first.
    pub fn closest(&self) -> impl Iterator<Item = Candidate> {
        let answered = self
            .sorted
            .entries()
            .iter()
            .enumerate()
            .filter(|(_, entry)| entry.state == State::Answered);
        answered
            .take(self.shape.k)
            .map(|(i, _)| self.sorted.candidate(i))
    }

    /// Iterates over all queried candidates and the closest of the others, closest first.
    pub fn candidates(&self) -> impl ExactSizeIterator<Item = Candidate> {
        (0..self.sorted.len()).map(|i| self.sorted.candidate(i))
    }

    /// Iterates over the `n` closest candidates.
    pub(crate) fn nearest(&self, n: usize) -> impl Iterator<Item = Peer> {
        self.sorted.entries().iter().take(n).map(|entry| entry.peer)
    }

    /// Iterates over the states of the `n` closest candidates.
    pub(crate) fn states(&self, n: usize) -> impl Iterator<Item = State> {
        self.sorted
            .entries()
            .iter()
            .take(n)
            .map(|entry| entry.state)
    }

    /// Iterates over all candidates, including the reserve, in unspecified order.
    pub fn peers(&self) -> impl Iterator<Item = Peer> {
        self.sorted
            .entries()
            .iter()
            .map(|entry| entry.peer)
            .chain(self.reserve.iter().map(|reserved| reserved.peer))
    }

    /// Returns the number of queries that occupy one of the alpha slots.
    #[must_use]
    pub fn in_flight(&self) -> usize {
        self.in_flight.len()
    }

    /// Returns whether all alpha slots are occupied. Right after a query starts, this means that
    /// the caller can only wait: that query is to one of the closest candidates, so the lookup has
    /// not finished.
    pub(crate) fn is_full(&self) -> bool {
        self.in_flight.len() >= self.shape.alpha
    }

    /// Returns the earliest soft timeout of a query in flight. Call [`Lookup::next`] again at that
    /// time.
    #[must_use]
    pub fn patience_ends(&self) -> Option<Time> {
        self.in_flight
            .iter()
            .map(|query| query.since + self.shape.patience)
            .min()
    }

    fn expire_soft_timeouts(&mut self, now: Time) {
        while let Some(i) = self
            .in_flight
            .iter()
            .position(|query| query.since + self.shape.patience <= now)
        {
            let query = self.in_flight.swap_remove(i);
            if let Ok(at) = self.sorted.find(query.distance, query.peer) {
                self.sorted.set_state(at, State::Slow);
            }
        }
    }

    /// Returns whether more queried candidates are slow than have answered.
    fn is_mostly_slow(&self) -> bool {
        let count = |state| {
            self.sorted
                .entries()
                .iter()
                .filter(|entry| entry.state == state)
                .count()
        };
        count(State::Slow) > count(State::Answered)
    }

    /// Computes the lookup's progress in one pass over the closest candidates. The pass stops where
    /// the reserve begins, because a queried candidate beyond that point may be farther than one in
    /// the reserve.
    fn progress(&self) -> Progress {
        let mut progress = Progress {
            converged: true,
            ..Progress::default()
        };
        let end = if self.reserve.is_empty() {
            self.sorted.len()
        } else {
            self.sorted
                .find(self.reserve_start.0, self.reserve_start.1)
                .unwrap_or_else(|at| at)
        };
        for (i, Entry { state, .. }) in self.sorted.entries()[..end].iter().enumerate() {
            match state {
                State::Failed | State::Slow => continue,
                State::Answered => {}
                State::Waiting => {
                    progress.has_pending = true;
                    progress.converged &= progress.reachable >= self.shape.beta;
                }
                State::Heard => {
                    progress.converged &= progress.reachable >= self.shape.beta;
                    progress.unqueried = Some(i);
                    return progress;
                }
            }
            progress.reachable += 1;
            if progress.reachable == self.shape.k {
                break;
            }
        }
        progress
    }

    /// Records the outcome of the query to `peer`. Returns the peer's depth, or `None` if no query
    /// to it was pending.
    fn complete_query(&mut self, peer: Peer, outcome: State) -> Option<u8> {
        let slot = self.in_flight.iter().position(|query| query.peer == peer);
        let at = match slot {
            Some(slot) => {
                let query = self.in_flight.swap_remove(slot);
                self.sorted.find(query.distance, peer).ok()?
            }
            // Without a slot, a query is pending only if the candidate is slow.
            None => self
                .sorted
                .position(peer)
                .filter(|at| self.sorted.entries()[*at].state == State::Slow)?,
        };
        Some(self.sorted.set_state(at, outcome).depth)
    }

    /// Adds `peers` as candidates. Most of them are already known.
    fn add_candidates(&mut self, peers: &[Peer], depth: u8, distance: &impl Fn(Peer) -> u64) {
        let me = self.me;
        for peer in peers.iter().copied().filter(|peer| *peer != me) {
            let distance = distance(peer);
            if (distance, peer) < self.reserve_start {
                self.insert_sorted(distance, peer, depth);
            } else if self.sorted.find(distance, peer).is_err() {
                self.reserve.push(Reserved {
                    distance,
                    peer,
                    depth,
                });
            }
        }
        let capacity = self.shape.shortlist.saturating_sub(self.sorted.len());
        if self.reserve.len() > capacity {
            self.trim_reserve(capacity);
        }
    }

    /// Inserts a peer closer than `reserve_start` into the sorted candidates, unless it is there
    /// already.
    fn insert_sorted(&mut self, distance: u64, peer: Peer, depth: u8) {
        let Err(at) = self.sorted.find(distance, peer) else {
            return;
        };
        if self.sorted.len() < self.shape.shortlist.min(self.queried + self.shape.k) {
            return self.sorted.insert(at, distance, peer, depth);
        }
        // The list is full. Move the farthest unqueried candidate, which may be the new one, to the
        // reserve.
        let (distance, peer, depth) = match self.sorted.farthest_unqueried() {
            Some(farthest) if at <= farthest => {
                let out = self.sorted.replace(farthest, at, distance, peer, depth);
                (out.distance, out.peer, out.depth)
            }
            _ => (distance, peer, depth),
        };
        self.reserve_start = self.reserve_start.min((distance, peer));
        self.reserve.push(Reserved {
            distance,
            peer,
            depth,
        });
    }

    #[cold]
    fn trim_reserve(&mut self, capacity: usize) {
        self.reserve = self.sorted_reserve();
        self.reserve.truncate(capacity / 2);
    }

    /// Empties the reserve and returns its candidates, closest first. Of duplicates, the one with
    /// the smallest depth is kept.
    fn sorted_reserve(&mut self) -> Vec<Reserved> {
        let mut all = std::mem::take(&mut self.reserve);
        all.sort_unstable_by_key(|reserved| (reserved.distance, reserved.peer, reserved.depth));
        all.dedup_by_key(|reserved| reserved.peer);
        all
    }

    /// Moves up to k of the closest candidates from the reserve to the sorted list.
    #[cold]
    fn promote_reserve(&mut self) {
        let mut promoted = self.sorted_reserve();
        // Queried candidates may have filled the shortlist. Drop those that no longer fit.
        promoted.truncate(self.shape.shortlist.saturating_sub(self.sorted.len()));
        self.reserve = promoted.split_off(promoted.len().min(self.shape.k.max(1)));
        self.reserve_start = self
            .reserve
            .first()
            .map_or(FARTHEST, |first| (first.distance, first.peer));
        for Reserved {
            distance,
            peer,
            depth,
        } in promoted
        {
            // Skip a candidate that is already in the sorted list, because it has been queried.
            if let Err(at) = self.sorted.find(distance, peer) {
                self.sorted.insert(at, distance, peer, depth);
            }
        }
    }
}
