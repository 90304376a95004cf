//! Resolves scopes to concrete peers.
//!
//! Every fault, group and workload has its own RNG stream, derived from the seed, its kind and its
//! index. Changing one of them therefore leaves the other selections unchanged, and an experiment
//! that compares two scenarios measures only the intended change.

use std::collections::{BTreeMap, HashMap};
use std::sync::Arc;

use peerglass_core::{Peer, Rng};
use peerglass_sim::PeerSet;

use crate::scenario::{ALL, FETCHERS, PUBLISHERS, Scenario, Scope};

/// The purpose of an RNG stream. It forms the high half of the stream's number.
#[derive(Clone, Copy, Debug)]
pub(crate) enum RngStream {
    Joins = 1,
    Groups,
    Contents,
    Lookups,
    Faults,
    Churn,
    Workloads,
    Sybils,
    Nats,
    Bootstrap,
    Arrivals,
    Seeding,
    Broadcasts,
    Contacts,
}

/// A salt that separates the planner's RNG streams from those of the run.
const SALT: u64 = 0x706c_616e;

/// Returns the RNG for the `number`-th item of `part`.
pub(crate) fn rng_for(seed: u64, part: RngStream, number: usize) -> Rng {
    Rng::for_step(seed ^ SALT, Peer(part as u32), number as u64)
}

/// A set of peers, in ascending order.
#[derive(Clone, Debug, PartialEq)]
pub(crate) enum Members {
    /// A half-open range of peer numbers.
    Range(u32, u32),
    /// A sorted list without duplicates.
    List(Arc<[Peer]>),
}

impl Members {
    pub(crate) fn of(mut peers: Vec<Peer>) -> Self {
        peers.sort_unstable();
        peers.dedup();
        Members::List(peers.into())
    }

    pub(crate) fn len(&self) -> usize {
        match self {
            Members::Range(from, to) => (to - from) as usize,
            Members::List(peers) => peers.len(),
        }
    }

    pub(crate) fn get(&self, i: usize) -> Option<Peer> {
        match self {
            Members::Range(from, _) => (i < self.len()).then(|| Peer(from + i as u32)),
            Members::List(peers) => peers.get(i).copied(),
        }
    }

    pub(crate) fn contains(&self, peer: Peer) -> bool {
        match self {
            Members::Range(from, to) => (*from..*to).contains(&peer.0),
            Members::List(peers) => peers.binary_search(&peer).is_ok(),
        }
    }

    pub(crate) fn iter(&self) -> impl Iterator<Item = Peer> {
        (0..self.len()).filter_map(|i| self.get(i))
    }

    pub(crate) fn without(&self, others: &[&Members]) -> Members {
        if others.iter().all(|other| other.len() == 0) {
            return self.clone();
        }
        Members::List(
            self.iter()
                .filter(|peer| others.iter().all(|other| !other.contains(*peer)))
                .collect(),
        )
    }

    pub(crate) fn set(&self) -> PeerSet {
        match self {
            Members::Range(from, to) => PeerSet::These((*from..*to).map(Peer).collect()),
            Members::List(peers) => PeerSet::These(Arc::clone(peers)),
        }
    }

    /// Samples up to `count` distinct members, in random order. This is a partial Fisher-Yates
    /// shuffle that stores only the positions it has swapped.
    pub(crate) fn draw(&self, count: usize, rng: &mut Rng) -> Vec<Peer> {
        let len = self.len();
        let mut moved: HashMap<usize, usize> = HashMap::new();
        let mut pick = |i: usize| {
            let j = i + rng.index(len - i);
            let chosen = moved.get(&j).copied().unwrap_or(j);
            let last = moved.get(&i).copied().unwrap_or(i);
            moved.insert(j, last);
            self.get(chosen)
        };
        (0..count.min(len)).filter_map(&mut pick).collect()
    }
}

impl Scenario {
    /// Returns the members of the `[[group]]` with this name under `seed`, if there is one.
    #[must_use]
    pub(crate) fn members(&self, group: &str, seed: u64) -> Option<Vec<Peer>> {
        let members = Groups::new(self, seed).by_name.remove(group)?;
        Some(members.iter().collect())
    }

    /// Returns a function that gives the first `[[group]]` of which a peer is a member.
    pub(crate) fn group_of_peers(&self, seed: u64) -> impl Fn(Peer) -> Option<String> + use<> {
        let groups = Groups::new(self, seed);
        let names = self.group.iter().map(|group| &group.name);
        let groups: Vec<_> = names
            .map(|name| (name.clone(), groups.group(name)))
            .collect();
        move |peer| {
            let first = groups.iter().find(|(_, members)| members.contains(peer));
            first.map(|(name, _)| name.clone())
        }
    }
}

/// All groups of a scenario, resolved.
#[derive(Clone, Debug)]
pub(crate) struct Groups {
    by_name: BTreeMap<String, Members>,
    peers: u32,
}

impl Groups {
    /// Resolves the groups that the file defines. `publishers` and `fetchers` are empty until
    /// `define_roles` is called.
    pub(crate) fn new(scenario: &Scenario, seed: u64) -> Self {
        let all = Members::Range(0, scenario.peers);
        let mut groups = Self {
            by_name: BTreeMap::from([(ALL.to_owned(), all)]),
            peers: scenario.numbered_peers(),
        };
        for (number, group) in scenario.group.iter().enumerate() {
            let members = groups.members(
                &group.members,
                &mut rng_for(seed, RngStream::Groups, number),
            );
            groups.name(&group.name, members);
        }
        groups
    }

    fn name(&mut self, name: &str, members: Members) {
        self.by_name.insert(name.to_owned(), members);
    }

    /// Defines the groups `publishers` and `fetchers`.
    pub(crate) fn define_roles(&mut self, publishers: Vec<Peer>, fetchers: Vec<Peer>) {
        self.name(PUBLISHERS, Members::of(publishers));
        self.name(FETCHERS, Members::of(fetchers));
    }

    /// Returns the members of the named group, or an empty set if there is no such group.
    pub(crate) fn group(&self, name: &str) -> Members {
        self.by_name
            .get(name)
            .cloned()
            .unwrap_or(Members::Range(0, 0))
    }

    /// Resolves `scope` to a set of peers.
    pub(crate) fn members(&self, scope: &Scope, rng: &mut Rng) -> Members {
        self.members_among(scope, rng, |members| members)
    }

    /// Resolves `scope` to a set of peers. `eligible` restricts the candidates of a random sample.
    pub(crate) fn members_among(
        &self,
        scope: &Scope,
        rng: &mut Rng,
        eligible: impl FnOnce(Members) -> Members,
    ) -> Members {
        match scope {
            Scope::Fraction(..) | Scope::Count(..) => {
                Members::of(self.select_among(scope, rng, eligible))
            }
            _ => self.exact(scope),
        }
    }

    /// Like `members_among`, but returns sampled peers in the order drawn, and others in ascending
    /// order.
    pub(crate) fn select_among(
        &self,
        scope: &Scope,
        rng: &mut Rng,
        eligible: impl FnOnce(Members) -> Members,
    ) -> Vec<Peer> {
        match scope {
            Scope::Fraction(share, of) => {
                let among = eligible(self.group(of));
                among.draw(share.of(among.len() as u32) as usize, rng)
            }
            Scope::Count(count, of) => eligible(self.group(of)).draw(*count as usize, rng),
            _ => self.exact(scope).iter().collect(),
        }
    }

    /// Resolves `scope` without sampling: a fraction or a count gives its whole group.
    fn exact(&self, scope: &Scope) -> Members {
        match scope {
            Scope::Peers(peers) => Members::of(
                peers
                    .iter()
                    .filter(|peer| **peer < self.peers)
                    .map(|peer| Peer(*peer))
                    .collect(),
            ),
            Scope::Range(range) => {
                Members::Range(range.from.min(self.peers), range.to.min(self.peers))
            }
            Scope::Group(name) | Scope::Fraction(_, name) | Scope::Count(_, name) => {
                self.group(name)
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::Members;

    proptest! {
        #[test]
        fn a_draw_is_of_different_members_and_of_all_when_all_are_asked_for(from in 0u32..50, len in 0u32..60, count in 0usize..80, seed: u64) {
            let members = Members::Range(from, from + len);
            let drawn = members.draw(count, &mut peerglass_core::Rng::new(seed));
            prop_assert_eq!(drawn.len(), count.min(len as usize));
            prop_assert!(drawn.iter().all(|peer| members.contains(*peer)));
            prop_assert_eq!(Members::of(drawn.clone()).len(), drawn.len());
        }
    }

    #[test]
    fn every_member_is_drawn_equally_often() {
        let mut rng = peerglass_core::Rng::new(5);
        let mut counts = [0u32; 10];
        for _ in 0..20_000 {
            Members::Range(0, 10)
                .draw(3, &mut rng)
                .iter()
                .for_each(|peer| counts[peer.index()] += 1);
        }
        // The expected count is 6,000. The tolerance is five standard deviations of 65.
        assert!(
            counts.iter().all(|count| count.abs_diff(6_000) < 325),
            "{counts:?}"
        );
    }
}
