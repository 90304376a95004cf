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

    /// Ages all entries by one period, then removes the oldest and returns its peer.
    pub(super) fn oldest(&mut self) -> Option<Peer> {
        for entry in &mut self.0 {
            entry.age = entry.age.saturating_add(1);
        }
        let ages = self.0.iter().enumerate();
        let (at, _) = ages.max_by_key(|(_, entry)| (entry.age, entry.peer))?;
        Some(self.0.swap_remove(at).peer)
    }

    /// Returns up to `most` random entries.
    pub(super) fn sample(&self, most: usize, dice: &mut Rng) -> Vec<Entry> {
        let mut all = self.0.clone();
        dice.shuffle(&mut all);
        all.truncate(most);
        all
    }

    /// Merges the entries `offered` by the shuffle partner. In a full view they replace only
    /// entries that were `given` to the partner, so that those move and are not lost.
    pub(super) fn swap(&mut self, offered: &[Entry], given: &[Entry], most: usize, me: Peer) {
        let is_offered = |peer: Peer| offered.iter().any(|entry| entry.peer == peer);
        let given = given.iter().map(|entry| entry.peer);
        let mut given = given.filter(|peer| !is_offered(*peer));
        for entry in offered {
            if entry.peer == me || self.peers().any(|known| known == entry.peer) {
                continue;
            }
            if self.0.len() >= most {
                let Some(other) = given.find(|peer| self.peers().any(|known| known == *peer))
                else {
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

    const MOST: usize = 20;

    fn view(peers: &BTreeSet<u32>, me: Peer) -> View {
        let mut view = View::default();
        let entries = peers.iter().map(|peer| Entry {
            peer: Peer(*peer),
            age: peer % 5,
        });
        view.swap(&entries.collect::<Vec<_>>(), &[], MOST, me);
        view
    }

    proptest! {
        /// As in the paper, a shuffle moves entries between views and loses none.
        #[test]
        fn when_two_peers_shuffle_nobody_is_forgotten(
            ours in btree_set(1u32..60, 8..=MOST),
            theirs in btree_set(1u32..60, 8..=MOST),
            seed: u64,
        ) {
            let (me, mut dice) = (Peer(0), Rng::new(seed));
            let mut ours = view(&ours, me);
            let before = ours.contacts();
            let other = ours.oldest().unwrap();
            let mut theirs = view(&theirs, other);
            let mut all: BTreeSet<Peer> = &before | &theirs.contacts();

            let mut given = ours.sample(7, &mut dice);
            given.push(Entry { peer: me, age: 0 });
            let back = theirs.sample(given.len(), &mut dice);
            theirs.swap(&given, &back, MOST, other);
            ours.swap(&back, &given, MOST, me);

            prop_assert!(ours.len() <= MOST && theirs.len() <= MOST);
            prop_assert!(theirs.contacts().contains(&me), "who asks is known to whom it asked");
            all.insert(me);
            all.remove(&other);
            prop_assert!(all.is_subset(&(&ours.contacts() | &theirs.contacts())));
        }
    }

    #[test]
    fn the_oldest_is_asked_first_and_nobody_is_known_twice() {
        let me = Peer(0);
        let mut view = View::default();
        let entry = |peer, age| Entry {
            peer: Peer(peer),
            age,
        };
        view.swap(
            &[entry(1, 3), entry(0, 0), entry(2, 7), entry(1, 0)],
            &[],
            MOST,
            me,
        );
        assert_eq!(view.contacts(), [Peer(1), Peer(2)].into());
        assert_eq!(view.oldest(), Some(Peer(2)));
        assert_eq!((view.oldest(), view.oldest()), (Some(Peer(1)), None));
    }
}
