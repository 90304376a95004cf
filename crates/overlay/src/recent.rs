//! A cache of recently seen messages. It detects duplicates, so that no message circulates forever.

use core::time::Duration;
use std::collections::{BTreeMap, VecDeque};

use peerglass_core::Time;

/// A map from message ids to values, bounded in size and age.
#[derive(Clone, Debug)]
pub(crate) struct Recent<T, K = u64> {
    known: BTreeMap<K, T>,
    /// The insertion times and ids, oldest first.
    order: VecDeque<(Time, K)>,
}

impl<T, K> Default for Recent<T, K> {
    fn default() -> Self {
        Self {
            known: BTreeMap::new(),
            order: VecDeque::new(),
        }
    }
}

impl<T, K: Copy + Ord> Recent<T, K> {
    pub(crate) fn get(&self, id: K) -> Option<&T> {
        self.known.get(&id)
    }

    /// Inserts a value unless its id is present. Evicts the oldest if there are already `limit`.
    pub(crate) fn insert(&mut self, id: K, value: T, now: Time, limit: u32) {
        if self.known.contains_key(&id) {
            return;
        }
        if self.known.len() >= limit.max(1) as usize
            && let Some((_, oldest)) = self.order.pop_front()
        {
            self.known.remove(&oldest);
        }
        self.known.insert(id, value);
        self.order.push_back((now, id));
    }

    /// Removes the entries older than `lifetime`.
    pub(crate) fn expire(&mut self, now: Time, lifetime: Duration) {
        while let Some((_, id)) = self.order.pop_front_if(|(at, _)| now.since(*at) > lifetime) {
            self.known.remove(&id);
        }
    }

    pub(crate) fn iter(&self) -> impl Iterator<Item = &T> {
        self.known.values()
    }
}

/// The maximum number of messages that a peer remembers in order to recognise their duplicates.
const MAX_SEEN: u32 = 1_000;

impl<K: Copy + Ord> Recent<(), K> {
    /// Remembers the message `id`, and returns whether it already arrived within `window`.
    pub(crate) fn is_duplicate(&mut self, id: K, now: Time, window: Duration) -> bool {
        self.expire(now, window);
        let is_known = self.known.contains_key(&id);
        self.insert(id, (), now, MAX_SEEN);
        is_known
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn old_and_excess_entries_are_evicted() {
        let mut recent = Recent::default();
        let at = Time::from_secs;
        (0..5).for_each(|i| recent.insert(9 - i, i, at(i), 3));
        recent.insert(5, 100, at(9), 3);
        let known = |recent: &Recent<u64>| recent.iter().copied().collect::<Vec<_>>();
        assert_eq!(known(&recent), [4, 3, 2]);
        recent.expire(at(6), Duration::from_secs(2));
        assert_eq!((known(&recent), recent.get(5)), (vec![4], Some(&4)));
        recent.expire(at(60), Duration::from_secs(2));
        assert!(recent.known.is_empty() && recent.order.is_empty());
    }
}
