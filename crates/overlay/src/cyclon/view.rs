//! A partial view: a few peers, each with the age of its entry.

use std::collections::BTreeSet;

use peerglass_core::{Peer, Rng};

use crate::contacts::Contacts;

/// An entry of a partial view.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Entry {
    /// The peer that the entry points to.
    pub peer: Peer,
    /// The number of shuffle periods since that peer created the entry.
    pub age: u32,
}

/// A peer's partial view. It has no duplicates and never contains the peer itself.
#[derive(Clone, Debug, Default)]
pub(super) struct View(Vec<Entry>);

impl View {
    pub(super) fn len(&self) -> usize {
        self.0.len()
    }

    pub(super) fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    pub(super) fn peers(&self) -> impl Iterator<Item = Peer> {
        self.0.iter().map(|entry| entry.peer)
    }

    /// Ages all entries by one period, then removes the oldest and returns its peer. Among equals
    /// the position decides, which random samples have determined.
    pub(super) fn age_and_pop_oldest(&mut self) -> Option<Peer> {
        for entry in &mut self.0 {
            entry.age = entry.age.saturating_add(1);
        }
        let ages = self.0.iter().enumerate();
        let (at, _) = ages.max_by_key(|(_, entry)| entry.age)?;
        Some(self.0.swap_remove(at).peer)
    }

    /// Returns up to `limit` random entries.
    pub(super) fn sample(&self, limit: usize, rng: &mut Rng) -> Vec<Entry> {
        let mut all = self.0.clone();
        rng.shuffle(&mut all);
        all.truncate(limit);
        all
    }

    /// Merges the entries `offered` by the shuffle partner. In a full view they replace only
    /// entries that were `sent` to the partner, so that those move and are not lost.
    pub(super) fn merge(&mut self, offered: &[Entry], sent: &[Entry], limit: usize, me: Peer) {
        let is_offered = |peer: Peer| offered.iter().any(|entry| entry.peer == peer);
        let sent = sent.iter().map(|entry| entry.peer);
        let mut sent = sent.filter(|peer| !is_offered(*peer));
        for entry in offered {
            if entry.peer == me || self.peers().any(|known| known == entry.peer) {
                continue;
            }
            if self.0.len() >= limit {
                let Some(other) = sent.find(|peer| self.peers().any(|known| known == *peer)) else {
                    return;
                };
                self.forget(other);
            }
            self.0.push(*entry);
        }
    }

    pub(super) fn forget(&mut self, peer: Peer) {
        self.0.retain(|entry| entry.peer != peer);
    }
}

impl Contacts for View {
    fn contacts(&self) -> BTreeSet<Peer> {
        self.peers().collect()
    }
}

#[cfg(test)]
mod tests {
    use peerglass_core::Rng;
    use proptest::collection::btree_set;
    use proptest::prelude::*;

    use super::*;

    const CAPACITY: usize = 20;

    fn view(peers: &BTreeSet<u32>, me: Peer) -> View {
        let mut view = View::default();
        let entries = peers.iter().map(|peer| Entry {
            peer: Peer(*peer),
            age: peer % 5,
        });
        view.merge(&entries.collect::<Vec<_>>(), &[], CAPACITY, me);
        view
    }

    proptest! {
        /// As in the paper, a shuffle moves entries between views and loses none.
        #[test]
        fn a_shuffle_loses_no_entry(
            ours in btree_set(1u32..60, 8..=CAPACITY),
            theirs in btree_set(1u32..60, 8..=CAPACITY),
            seed: u64,
        ) {
            let me = Peer(0);
            let mut rng = Rng::new(seed);
            let mut ours = view(&ours, me);
            let before = ours.contacts();
            let other = ours.age_and_pop_oldest().unwrap();
            let mut theirs = view(&theirs, other);
            let mut all: BTreeSet<Peer> = &before | &theirs.contacts();

            let mut sent = ours.sample(7, &mut rng);
            sent.push(Entry { peer: me, age: 0 });
            let back = theirs.sample(sent.len(), &mut rng);
            theirs.merge(&sent, &back, CAPACITY, other);
            ours.merge(&back, &sent, CAPACITY, me);

            prop_assert!(ours.len() <= CAPACITY && theirs.len() <= CAPACITY);
            // The initiator is now in its shuffle partner's view.
            prop_assert!(theirs.contacts().contains(&me), "the partner's view lacks the initiator");
            all.insert(me);
            all.remove(&other);
            prop_assert!(all.is_subset(&(&ours.contacts() | &theirs.contacts())));
        }
    }

    #[test]
    fn a_number_does_not_decide_between_equally_old_entries() {
        let oldest = |peers: [u32; 2]| {
            let entries = peers.map(Peer).map(|peer| Entry { peer, age: 0 });
            View(entries.into()).age_and_pop_oldest()
        };
        assert_ne!(oldest([1, 2]), oldest([2, 1]));
    }

    #[test]
    fn the_oldest_entry_goes_first_and_entries_are_unique() {
        let me = Peer(0);
        let mut view = View::default();
        let entry = |peer, age| Entry {
            peer: Peer(peer),
            age,
        };
        view.merge(
            &[entry(1, 3), entry(0, 0), entry(2, 7), entry(1, 0)],
            &[],
            CAPACITY,
            me,
        );
        assert_eq!(view.contacts(), [Peer(1), Peer(2)].into());
        assert_eq!(view.age_and_pop_oldest(), Some(Peer(2)));
        assert_eq!(
            (view.age_and_pop_oldest(), view.age_and_pop_oldest()),
            (Some(Peer(1)), None)
        );
    }
}
