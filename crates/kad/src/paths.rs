//! [`Paths`]: one lookup, or several over disjoint paths.
//!
//! A lookup trusts its responses, so one malicious peer on its path can misdirect it. S/Kademlia
//! (Baumgart and Mies, 2007, section 4.4) therefore follows `d` paths at once and uses each peer on
//! only one of them, so that such a peer (`m`) can misdirect only one path:
//!
//! ```text
//!                ┌─▶ s1 ─▶ a ─▶ b ─┐
//!   me (seeds) ──┼─▶ s2 ─▶ m ✗     ├─▶ merged: the k closest that answered on any path
//!                └─▶ s3 ─▶ c ─▶ d ─┘
//! ```
//!
//! If two paths reach the same peer, it is queried once, for the first; the other path learns only
//! whether it answered, not which peers it returned. Alpha is divided among the paths, with at
//! least one query each.
//!
//! With one path this is a plain [`Lookup`], with no extra state.

use peerglass_core::{Peer, Time};
use smallvec::SmallVec;

use crate::lookup::{Candidate, Lookup, Next, Shape};

/// A lookup over one or more disjoint paths. Its field order is chosen to suit the memory layout of
/// [`Lookup`].
#[derive(Clone, Debug)]
#[repr(C)]
pub struct Paths {
    shape: Shape,
    paths: SmallVec<Lookup, 1>,
    /// The peers queried so far, and the path that owns each query. Unused with one path.
    queried: Vec<Query>,
}

#[derive(Clone, Copy, Debug)]
struct Query {
    peer: Peer,
    path: u8,
    /// Whether the peer answered or failed. `None` while the query is pending.
    answered: Option<bool>,
}

impl Paths {
    /// Creates a lookup by `me` over at most `d` paths, and distributes `seeds` among them
    /// round-robin, closest first. `distance` returns a peer's distance to the target.
    #[must_use]
    pub fn new(
        shape: Shape,
        d: usize,
        me: Peer,
        mut seeds: Vec<Peer>,
        distance: impl Fn(Peer) -> u64,
    ) -> Self {
        seeds.sort_by_cached_key(|peer| (distance(*peer), *peer));
        seeds.dedup();
        let d = d.clamp(1, 64).min(seeds.len().max(1));
        let paths = (0..d)
            .map(|i| {
                let alpha = (shape.alpha / d + usize::from(i < shape.alpha % d)).max(1);
                let seeds: Vec<Peer> = seeds.iter().skip(i).step_by(d).copied().collect();
                Lookup::new(Shape { alpha, ..shape }, me, &seeds, &distance)
            })
            .collect();
        Self {
            shape,
            paths,
            queried: Vec::new(),
        }
    }

    /// Creates a placeholder for a lookup that has not started. It has no paths and no results.
    pub(crate) fn none(shape: Shape) -> Self {
        Self {
            shape,
            paths: SmallVec::new(),
            queried: Vec::new(),
        }
    }

    /// Returns the next action ([`Lookup::next`]). After every response or failure, call it until
    /// the result is not [`Next::Query`].
    pub fn next(&mut self, now: Time, distance: impl Fn(Peer) -> u64) -> Next {
        if let [only] = &mut self.paths[..] {
            return only.next(now, distance);
        }
        let mut waiting = false;
        for i in 0..self.paths.len() {
            match self.next_on(i, now, &distance) {
                Next::Query(peer) => return Next::Query(peer),
                Next::Waiting => waiting = true,
                Next::Finished => {}
            }
        }
        if waiting {
            Next::Waiting
        } else {
            Next::Finished
        }
    }

    /// Returns whether, right after [`Next::Query`], another call of [`Paths::next`] is certain to
    /// return [`Next::Waiting`].
    pub(crate) fn is_full(&self) -> bool {
        matches!(&self.paths[..], [only] if only.is_full())
    }

    /// Returns the next action of path `i`. A peer that another path has queried is not queried
    /// again: the outcome of that query is reused.
    fn next_on(&mut self, i: usize, now: Time, distance: &impl Fn(Peer) -> u64) -> Next {
        loop {
            let Next::Query(peer) = self.paths[i].next(now, distance) else {
                return if self.paths[i].is_finished() {
                    Next::Finished
                } else {
                    Next::Waiting
                };
            };
            match self.queried.iter().find(|queried| queried.peer == peer) {
                None => {
                    self.queried.push(Query {
                        peer,
                        path: i as u8,
                        answered: None,
                    });
                    return Next::Query(peer);
                }
                // The other path's query is pending. Both paths will get its outcome.
                Some(Query { answered: None, .. }) => {}
                Some(Query {
                    answered: Some(true),
                    ..
                }) => _ = self.paths[i].on_answer(peer, &[], |_| u64::MAX),
                Some(Query {
                    answered: Some(false),
                    ..
                }) => _ = self.paths[i].on_failure(peer),
            }
        }
    }

    /// Records that `peer` responded, and gives `closer` only to the path that queried it
    /// ([`Lookup::on_answer`]). Returns whether a query to `peer` was pending.
    pub fn on_answer(
        &mut self,
        peer: Peer,
        closer: &[Peer],
        distance: impl Fn(Peer) -> u64,
    ) -> bool {
        if let [only] = &mut self.paths[..] {
            return only.on_answer(peer, closer, distance);
        }
        let Some(owner) = self.complete_query(peer, true) else {
            return false;
        };
        for path in self.others(owner) {
            self.paths[path].on_answer(peer, &[], &distance);
        }
        self.paths[owner].on_answer(peer, closer, distance)
    }

    /// Records that the query to `peer` failed. Returns whether such a query was pending.
    pub fn on_failure(&mut self, peer: Peer) -> bool {
        if let [only] = &mut self.paths[..] {
            return only.on_failure(peer);
        }
        let Some(owner) = self.complete_query(peer, false) else {
            return false;
        };
        for path in self.others(owner) {
            self.paths[path].on_failure(peer);
        }
        self.paths[owner].on_failure(peer)
    }

    fn complete_query(&mut self, peer: Peer, answered: bool) -> Option<usize> {
        let queried = self
            .queried
            .iter_mut()
            .find(|queried| queried.peer == peer && queried.answered.is_none())?;
        queried.answered = Some(answered);
        Some(usize::from(queried.path))
    }

    fn others(&self, owner: usize) -> impl Iterator<Item = usize> + use<> {
        (0..self.paths.len()).filter(move |path| *path != owner)
    }

    /// Records on every path that a peer had the value or provider sought ([`Lookup::found`]).
    pub fn found(&mut self) {
        self.paths.iter_mut().for_each(Lookup::found);
    }

    /// Ends the lookup with its current result.
    pub fn finish(&mut self) {
        self.paths.iter_mut().for_each(Lookup::finish);
    }

    /// Returns at most k of the closest peers that answered on any path, closest first.
    #[must_use]
    pub fn closest(&self) -> Vec<Candidate> {
        let mut all = Vec::with_capacity(self.shape.k * self.paths.len());
        self.paths
            .iter()
            .for_each(|path| all.extend(path.closest()));
        if self.paths.len() > 1 {
            // If two paths found the same peer, keep the smaller depth.
            all.sort_by_key(|c| (c.distance, c.peer, c.depth));
            all.dedup_by_key(|c| c.peer);
            all.truncate(self.shape.k);
        }
        all
    }

    /// Returns the lookup of each path.
    pub(crate) fn paths(&self) -> &[Lookup] {
        &self.paths
    }

    /// Iterates over each path's queried candidates and the closest of its others.
    pub fn candidates(&self) -> impl Iterator<Item = Candidate> {
        self.paths.iter().flat_map(Lookup::candidates)
    }

    /// Iterates over all candidates of all paths.
    pub fn peers(&self) -> impl Iterator<Item = Peer> {
        self.paths.iter().flat_map(Lookup::peers)
    }

    /// Returns the number of hops to the closest peer found, or 0 if no peer answered.
    #[must_use]
    pub fn hops(&self) -> u32 {
        let closest = self.paths.iter().filter_map(|path| path.closest().next());
        closest
            .min_by_key(|c| (c.distance, c.depth))
            .map_or(0, |c| u32::from(c.depth))
    }

    /// Returns the earliest soft timeout on any path. Call [`Paths::next`] again at that time.
    #[must_use]
    pub fn patience_ends(&self) -> Option<Time> {
        self.paths.iter().filter_map(Lookup::patience_ends).min()
    }

    /// Returns the lookup's parameters.
    #[must_use]
    pub fn shape(&self) -> Shape {
        self.shape
    }

    /// Returns the number of paths.
    #[must_use]
    pub fn count(&self) -> usize {
        self.paths.len()
    }
}
