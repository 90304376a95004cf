//! Finding the subscriptions that match a publication.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use peerglass_core::Cx;

use super::index::{Access, Index};
use super::publishing::{Audience, Omitted, Target};
use super::wire::{Interest, Member};
use super::{Host, Layer, Publish};
use crate::envelope::Id;
use crate::interface::Draft;
use crate::keys::PublicKey;

/// The pools that match a publication.
#[derive(Default)]
struct Matches {
    /// The pools of subscriptions that are in no queue group.
    ungrouped: Vec<usize>,
    /// The numbers of the matching pools, by queue group.
    groups: BTreeMap<Arc<str>, Vec<usize>>,
    omitted: Omitted,
}

impl<P: Host> Layer<'_, P> {
    /// Returns the subscriptions of this peer and of its contacts.
    pub(super) fn interests(&self) -> impl Iterator<Item = (PublicKey, &Interest)> {
        let me = self.mail.identity.key();
        let layer = &*self.state;
        let own = layer.own.interests().map(move |it| (me, it));
        let others = layer.exchanges.interests();
        own.chain(others.filter(|(peer, _)| self.mail.contacts.has(*peer)))
    }

    pub(super) fn interest_of(&self, (peer, id): Member) -> Option<&Interest> {
        if peer == self.mail.identity.key() {
            return Some(&self.state.own.get(id)?.interest);
        }
        let exchange = self.state.exchanges.get(peer);
        exchange
            .filter(|_| self.mail.contacts.is_current(peer))?
            .interest(id)
    }

    /// Rebuilds the index if a list or the contacts have changed.
    pub(super) fn refresh_index(&mut self) {
        let (added, contacts) = self.mail.contacts.revision();
        let own = self.state.own.changes;
        let exchanges = self.state.exchanges.revision;
        let revision = Some([own, exchanges, added, contacts as u64]);
        if self.state.index.revision == revision {
            return;
        }
        // The salt differs at each start. Otherwise a program that publishes once would always
        // choose the same member.
        let start = self.mail.identity.card(false).number.to_be_bytes();
        let salt = Id::of(&[&start]).number() as u64;
        let all = (self.interests()).map(|(peer, it)| ((peer, it.id), it, self.access(peer)));
        let suspended =
            (self.state.exchanges.suspended()).filter(|(peer, _)| self.mail.contacts.has(*peer));
        let suspended = suspended.map(|(peer, interest)| {
            let is_visitor = self.is_visitor(peer);
            (
                (peer, interest.id),
                interest,
                Access::Suspended { is_visitor },
            )
        });
        let mut index = Index::new(all.chain(suspended), salt);
        index.revision = revision;
        if self.mail.is_in_group() {
            let mut unknown = self.state.exchanges.unknown();
            index.unknown = unknown.find(|it| self.mail.contacts.is_current(*it));
        }
        let before = core::mem::replace(&mut self.state.index, index);
        self.on_new_index(&before);
    }

    fn access(&self, peer: PublicKey) -> Access {
        if self.mail.contacts.is_expired(peer) {
            Access::Suspended { is_visitor: false }
        } else if peer != self.mail.identity.key() && !self.mail.contacts.is_current(peer) {
            Access::None
        } else if self.is_visitor(peer) {
            Access::Public
        } else {
            Access::All
        }
    }

    pub(super) fn is_visitor(&self, peer: PublicKey) -> bool {
        self.mail
            .contacts
            .get(peer)
            .is_some_and(|contact| contact.is_untrusted())
    }

    /// Returns whether a contact's connections have closed, or it answers no query. Missing
    /// acknowledgements alone do not count, because the contact may just be slow.
    pub(super) fn is_dead(&self, peer: PublicKey, cx: &Cx<'_, P>) -> bool {
        let contact = self.mail.contacts.get(peer);
        let exchange = self.state.exchanges.get(peer);
        contact.is_some_and(|it| it.paths.are_closed())
            || exchange.is_some_and(|it| it.is_unresponsive(cx.now()))
    }

    /// Returns whether a subscription is open, and a message would reach it now.
    pub(super) fn is_present(
        &self,
        peer: PublicKey,
        interest: &Interest,
        is_private: bool,
        cx: &Cx<'_, P>,
    ) -> bool {
        let now = cx.now();
        let config = cx.config();
        let has_path = self.mail.contacts.get(peer).is_none_or(|contact| {
            contact.is_present(now, config)
                && (!is_private || contact.paths.has_private(now, config))
        });
        interest.is_open && has_path && !self.is_dead(peer, cx)
    }

    /// Returns the audiences of a publication, and the subscriptions that it leaves out.
    pub(super) fn audiences(
        &mut self,
        publish: &Publish,
        cx: &mut Cx<'_, P>,
    ) -> (Vec<Audience>, Omitted) {
        self.find_audiences(publish, false, cx)
    }

    /// Like `audiences`. With `only_next_member`, a group has only the next member in round-robin
    /// order, if one is online and has room for a stored copy.
    pub(super) fn find_audiences(
        &mut self,
        publish: &Publish,
        only_next_member: bool,
        cx: &mut Cx<'_, P>,
    ) -> (Vec<Audience>, Omitted) {
        let matches = self.match_pools(publish);
        let mut ungrouped = Vec::from_iter(self.targets(&matches.ungrouped, &publish.draft, cx));
        let me = self.mail.identity.key();
        ungrouped.sort_by_key(|it| (it.member.0 != me, it.member));
        let mut audiences = Vec::from_iter(ungrouped.into_iter().map(|target| vec![target]));
        for (group, pools) in &matches.groups {
            let workers = pools
                .iter()
                .filter(|pool| self.state.index.pool(**pool).is_worker);
            let workers = workers.count();
            let only = if workers == pools.len() && publish.transient.is_empty() {
                self.queue_target(group, pools, &publish.draft, cx)
            } else if workers == 0 && only_next_member {
                self.round_robin_target(pools, &publish.draft, cx)
            } else {
                None
            };
            audiences.push(match only {
                Some(target) => vec![target],
                None => self.rank_members(pools, &publish.draft, cx),
            });
        }
        audiences.retain(|audience| !audience.is_empty());
        // Reserve the shared outbox capacity first for the audiences that cannot be suspended,
        // because the publication fails if they get none.
        audiences.sort_by_key(|audience| audience.iter().all(|it| it.may_suspend));
        (audiences, matches.omitted)
    }

    fn match_pools(&mut self, publish: &Publish) -> Matches {
        self.refresh_index();
        let index = &self.state.index;
        let mut matches = Matches::default();
        matches.omitted.unknown = index.unknown.or_else(|| self.better_informed_member());
        let mut former_groups = BTreeSet::new();
        let mut suspended_groups = BTreeSet::new();
        for number in index.matching(&publish.draft.topic) {
            let pool = index.pool(number);
            match (pool.access, &pool.group) {
                (Access::Public, _) if !publish.is_public => matches.omitted.has_visitor = true,
                (Access::Suspended { is_visitor: true }, _) if !publish.is_public => {}
                (Access::Suspended { .. }, None) => matches.omitted.suspended += pool.members.len(),
                (Access::Suspended { .. }, Some(group)) => {
                    suspended_groups.insert(group);
                }
                (Access::None, None) => matches.omitted.former += pool.members.len(),
                (Access::None, Some(group)) => {
                    former_groups.insert(group);
                }
                (_, Some(group)) => matches
                    .groups
                    .entry(Arc::clone(group))
                    .or_default()
                    .push(number),
                (_, None) => matches.ungrouped.push(number),
            }
        }
        former_groups.retain(|group| !matches.groups.contains_key(*group));
        matches.omitted.former += former_groups.len();
        suspended_groups.retain(|group| !matches.groups.contains_key(*group));
        matches.omitted.suspended += suspended_groups.difference(&former_groups).count();
        matches
    }

    fn targets(
        &self,
        pools: &[usize],
        draft: &Draft,
        cx: &Cx<'_, P>,
    ) -> impl Iterator<Item = Target> {
        let members = pools
            .iter()
            .flat_map(|pool| &self.state.index.pool(*pool).members);
        members.filter_map(move |member| self.target(*member, draft, cx))
    }

    fn target(&self, member @ (peer, _): Member, draft: &Draft, cx: &Cx<'_, P>) -> Option<Target> {
        let interest = self.interest_of(member)?;
        Some(Target {
            member,
            group: interest.queue.clone(),
            is_durable: interest.is_durable,
            is_worker: interest.prefetch > 0,
            is_queue: false,
            takes_transient: interest.takes_transient,
            reports_backlog: interest.reports_backlog,
            is_absent: !self.is_present(peer, interest, draft.is_private, cx),
            may_suspend: !interest.is_durable && self.is_dead(peer, cx),
            id: self.id_of_copy(peer, interest, draft),
        })
    }

    /// Returns the target that stands for a work queue, whose job any worker may take later.
    fn queue_target(
        &self,
        group: &str,
        pools: &[usize],
        draft: &Draft,
        cx: &Cx<'_, P>,
    ) -> Option<Target> {
        // An online worker raises the capacity limit only for a group's first job, so skip the
        // check if the group already has jobs.
        let is_absent = self.state.jobs.count(group) > 0
            || self.targets(pools, draft, cx).all(|it| it.is_absent);
        let first = self.targets(pools, draft, cx).next()?;
        Some(Target {
            is_queue: true,
            is_absent,
            ..first
        })
    }

    fn round_robin_target(
        &mut self,
        pools: &[usize],
        draft: &Draft,
        cx: &Cx<'_, P>,
    ) -> Option<Target> {
        // The closures below borrow the rest of the layer.
        let mut index = core::mem::take(&mut self.state.index);
        let last_chosen = |member| self.state.round_robin.last_chosen(member);
        let is_eligible = |member @ (peer, _): Member| {
            let interest = self.interest_of(member);
            interest.is_some_and(|it| self.is_present(peer, it, draft.is_private, cx))
                && self.mail.has_room(peer, draft.length(), cx.config())
        };
        let firsts =
            (pools.iter()).filter_map(|it| index.next_round_robin(*it, last_chosen, is_eligible));
        let first = firsts.min_by_key(|member| last_chosen(*member));
        self.state.index = index;
        self.target(first?, draft, cx)
    }

    /// Returns the members of a group, the best first.
    fn rank_members(&self, pools: &[usize], draft: &Draft, cx: &mut Cx<'_, P>) -> Audience {
        let mut members = Vec::from_iter(self.targets(pools, draft, cx));
        // A copy for an absent member that is not durable is likely to be lost.
        if members.iter().any(|it| !it.is_absent || it.is_durable) {
            members.retain(|it| !it.is_absent || it.is_durable);
        }
        // Otherwise a program that publishes once at each start would always choose the same
        // member.
        cx.rng().shuffle(&mut members);
        members.sort_by_key(|it| (it.is_absent, self.state.round_robin.last_chosen(it.member)));
        members
    }

    /// The members of a group share the id, so a repetition is recognised after members change.
    fn id_of_copy(&self, peer: PublicKey, interest: &Interest, draft: &Draft) -> Option<Id> {
        let key = draft.key.as_ref()?.as_bytes();
        let topic = draft.topic.as_bytes();
        let secret = self.mail.identity.secret().seed();
        let id = interest.id.to_be_bytes();
        Some(match &interest.queue {
            Some(group) => Id::of(&[&secret, b"group", key, topic, group.as_bytes()]),
            None => Id::of(&[&secret, &peer.to_bytes(), key, topic, &id]),
        })
    }
}
