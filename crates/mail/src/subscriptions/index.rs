//! [`Index`]: all known subscriptions, by pattern.
//!
//! Subscriptions that differ only in their peers form a [`Pool`], and a trie of tokens leads from a
//! topic to its pools. The time to publish therefore depends neither on the other topics nor on the
//! size of a group. Lists change rarely, so the index is rebuilt whole, when it is next needed.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use super::pattern::check_pattern;
use super::wire::{Interest, Member};
use crate::keys::PublicKey;

/// The subscriptions of this peer and of its contacts.
#[derive(Clone, Debug, Default)]
pub(super) struct Index {
    /// The revisions that it was built from. `None` if it has to be rebuilt.
    pub(super) revision: Option<[u64; 4]>,
    /// A member of the group whose subscriptions are unknown.
    pub(super) unknown: Option<PublicKey>,
    pools: Vec<Pool>,
    root: Node,
}

/// The subscriptions with one pattern, group and role.
#[derive(Clone, Debug)]
pub(super) struct Pool {
    pub(super) pattern: Arc<str>,
    pub(super) group: Option<Arc<str>>,
    pub(super) is_worker: bool,
    pub(super) access: Access,
    pub(super) members: Vec<Member>,
    /// The members of a group in round-robin order, as (when last chosen, tie-breaker, member).
    /// [`Index::next_round_robin`] updates stale entries lazily.
    order: BTreeSet<(Option<u64>, u64, Member)>,
}

/// The access that a subscription's peer has to publications.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Access {
    All,
    /// A visitor gets the public ones.
    Public,
    /// A former member of this peer's group (closed network) gets none, and takes no jobs. It is
    /// indexed to count what it misses.
    None,
    /// A suspended subscription gets none either, nor does an expired member's.
    Suspended {
        is_visitor: bool,
    },
}

#[derive(Clone, Debug, Default)]
struct Node {
    /// By token, including `*` and `>`.
    children: BTreeMap<String, Node>,
    /// The pools whose patterns end here.
    pools: Vec<usize>,
}

impl Index {
    /// Indexes subscriptions, each with the access of its peer. `salt` orders the members that were
    /// never chosen.
    pub(super) fn new<'a>(
        subscriptions: impl Iterator<Item = (Member, &'a Interest, Access)>,
        salt: u64,
    ) -> Self {
        let mut pools = BTreeMap::<_, Vec<Member>>::new();
        for (member, interest, access) in subscriptions {
            let is_served = matches!(access, Access::All | Access::Public);
            let is_worker = interest.prefetch > 0 && interest.queue.is_some() && is_served;
            let key = (&interest.pattern, &interest.queue, is_worker, access);
            pools.entry(key).or_default().push(member);
        }
        let mut index = Self::default();
        for ((pattern, group, is_worker, access), members) in pools {
            // Contacts are not trusted to have validated the pattern, and its length bounds the
            // trie's depth.
            if check_pattern(pattern).is_err() {
                continue;
            }
            let node = pattern.split('.').fold(&mut index.root, |node, token| {
                node.children.entry(token.to_owned()).or_default()
            });
            node.pools.push(index.pools.len());
            let candidates = members.iter().filter(|_| group.is_some() && !is_worker);
            index.pools.push(Pool {
                pattern: pattern.as_str().into(),
                group: group.as_deref().map(Arc::from),
                is_worker,
                access,
                order: candidates.map(|it| (None, it.1 ^ salt, *it)).collect(),
                members,
            });
        }
        index
    }

    pub(super) fn pool(&self, number: usize) -> &Pool {
        &self.pools[number]
    }

    /// Returns the numbers of the pools whose patterns match `topic`, in order.
    pub(super) fn matching(&self, topic: &str) -> Vec<usize> {
        let mut found = Vec::new();
        let mut nodes = vec![&self.root];
        for token in topic.split('.') {
            let rest = nodes.iter().filter_map(|node| node.children.get(">"));
            found.extend(rest.flat_map(|node| &node.pools));
            let children = nodes.into_iter().map(|node| &node.children);
            let next = children.flat_map(|it| [it.get(token), it.get("*")]);
            nodes = next.flatten().collect();
            // The topic of a message from another peer may contain wildcards.
            nodes.dedup_by(|one, other| core::ptr::eq(*one, *other));
        }
        found.extend(nodes.iter().flat_map(|node| &node.pools));
        found.sort_unstable();
        found.dedup();
        found
    }

    /// Returns the pools of the workers of `group` that take `topic`.
    pub(super) fn workers_for(&self, group: &str, topic: &str) -> impl Iterator<Item = &Pool> {
        let pools = self.matching(topic).into_iter().map(|it| self.pool(it));
        pools.filter(move |pool| pool.is_worker && pool.group.as_deref() == Some(group))
    }

    /// Returns the pools of all workers.
    pub(super) fn workers(&self) -> impl Iterator<Item = &Pool> {
        self.pools.iter().filter(|pool| pool.is_worker)
    }

    /// Returns the eligible member of a pool that was chosen least recently.
    pub(super) fn next_round_robin(
        &mut self,
        pool: usize,
        last_chosen: impl Fn(Member) -> Option<u64>,
        is_eligible: impl Fn(Member) -> bool,
    ) -> Option<Member> {
        let order = &mut self.pools[pool].order;
        loop {
            let is_outdated =
                |(chosen_at, _, member): &(_, _, Member)| *chosen_at != last_chosen(*member);
            let first @ (_, tie, member) = *order
                .iter()
                .find(|entry| is_outdated(entry) || is_eligible(entry.2))?;
            if !is_outdated(&first) {
                return Some(member);
            }
            order.remove(&first);
            order.insert((last_chosen(member), tie, member));
        }
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;
    use crate::subscriptions::pattern;

    proptest! {
        #[test]
        fn the_index_agrees_with_a_linear_scan(
            patterns in prop::collection::vec(r"([ab*]\.){0,3}[ab*>]", 0..30),
            topic in r"([ab*]\.){0,3}[ab*>]",
        ) {
            let interest = |(id, pattern)| Interest { id, pattern, ..Interest::default() };
            let interests = Vec::from_iter((0..).zip(patterns).map(interest));
            let peer = PublicKey::from_bytes([1; 32]);
            let index = Index::new(interests.iter().map(|it| ((peer, it.id), it, Access::All)), 0);
            let pools = index.matching(&topic).into_iter().map(|it| index.pool(it));
            let mut found = Vec::from_iter(pools.flat_map(|it| &it.members).map(|it| it.1));
            found.sort_unstable();
            let expected = interests.iter().filter(|it| pattern::matches(&it.pattern, &topic));
            prop_assert_eq!(found, Vec::from_iter(expected.map(|it| it.id)));
        }
    }
}
