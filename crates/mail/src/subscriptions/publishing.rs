//! Choosing the subscriptions that get a publication, and saving its copies.
//!
//! Room is checked for all copies before the first is made, and one handler saves them in one
//! transaction. A publication therefore goes to all of its subscriptions or to none.

use std::collections::BTreeMap;

use peerglass_core::Cx;

use super::wire::Interest;
use super::{Publish, TopicError, pattern};
use crate::endpoint::{Endpoint, Headers};
use crate::keys::Public;
use crate::mail::copies::Reserved;
use crate::parcel::{Id, Sequence};
use crate::talk::{Command, Draft};

/// What a publisher keeps between publications.
#[derive(Clone, Debug, Default)]
pub(super) struct Turns {
    /// When each member of a queue group was last chosen, counted in choices.
    members: BTreeMap<(Public, u64), u64>,
    choices: u64,
    /// The ids of the copies for this peer's own subscriptions.
    local_ids: Sequence,
}

/// A subscription that matches a publication.
#[derive(Clone, Copy, Debug)]
struct Target {
    who: Public,
    subscription: u64,
    is_durable: bool,
    is_member: bool,
    /// Whether it is closed, or its peer is offline.
    is_absent: bool,
    /// The id that an idempotency key gives its copy.
    id: Option<Id>,
}

impl Endpoint {
    pub(super) fn publish_copies(
        &mut self,
        publish: &Publish,
        cx: &mut Cx<'_, Self>,
    ) -> Result<usize, TopicError> {
        let length = check(&publish.draft, cx.config().longest)?;
        let (mut chosen, mut repeated, mut reserved) = (Vec::new(), 0, Reserved::default());
        for candidates in self.audiences(publish, cx) {
            let has_copy = |it: &Target| it.id.is_some_and(|id| self.mail.has_copy(it.who, id));
            if candidates.iter().any(has_copy) {
                repeated += 1;
                continue;
            }
            let fits = |it: &&Target| {
                self.mail
                    .reserve(it.who, length, &mut reserved, cx.config())
            };
            match candidates.iter().find(fits) {
                Some(target) => chosen.push(*target),
                None => self.leave_out(&candidates, publish, cx)?,
            }
        }
        for target in &chosen {
            self.save_copy(*target, publish, cx);
        }
        Ok(chosen.len() + repeated)
    }

    /// Forgets the turns of members that have gone.
    pub(super) fn review_groups(&mut self) {
        let members = &self.subscriptions.turns.members;
        let keys = self.interests().map(|(who, it)| (who, it.id));
        let kept = keys.filter_map(|key| Some((key, *members.get(&key)?)));
        self.subscriptions.turns.members = kept.collect();
    }

    /// Returns the subscriptions of this peer and of its contacts.
    fn interests(&self) -> impl Iterator<Item = (Public, &Interest)> {
        let (me, layer) = (self.mail.identity.key(), &self.subscriptions);
        let own = layer.own.interests().map(move |it| (me, it));
        own.chain(layer.links.interests())
    }

    /// Returns the candidates for each copy: one subscription, or a group with the best first.
    fn audiences(&mut self, publish: &Publish, cx: &mut Cx<'_, Self>) -> Vec<Vec<Target>> {
        let (mut audiences, mut groups) = (Vec::new(), BTreeMap::<_, Vec<_>>::new());
        let (draft, mut omits_visitor) = (&publish.draft, false);
        let matches = |(_, it): &(_, &Interest)| pattern::matches(&it.pattern, &draft.topic);
        for (who, interest) in self.interests().filter(matches) {
            let is_online = match self.mail.people.get(who) {
                Some(person) if person.is_welcomed && !publish.is_public => {
                    omits_visitor = true;
                    continue;
                }
                Some(person) => person.is_near(cx.now(), cx.config().announce),
                None if who == self.mail.identity.key() => true,
                None => continue,
            };
            let target = Target {
                who,
                subscription: interest.id,
                is_durable: interest.is_durable,
                is_member: interest.queue.is_some(),
                is_absent: !is_online || !interest.is_open || self.is_unresponsive(who, cx),
                id: self.id_of_copy(who, interest.id, draft),
            };
            match &interest.queue {
                Some(group) => groups.entry(group).or_default().push(target),
                None => audiences.push(vec![target]),
            }
        }
        for mut members in groups.into_values() {
            // A copy for an absent member that is not durable is likely to be lost.
            if members.iter().any(|it| !it.is_absent || it.is_durable) {
                members.retain(|it| !it.is_absent || it.is_durable);
            }
            // Otherwise a program that publishes once at each start would always choose the same.
            cx.rng().shuffle(&mut members);
            let turns = &self.subscriptions.turns.members;
            members.sort_by_key(|it| (it.is_absent, turns.get(&(it.who, it.subscription))));
            audiences.push(members);
        }
        if omits_visitor {
            self.subscriptions.note_missed("visitor", cx);
        }
        audiences
    }

    fn is_unresponsive(&self, who: Public, cx: &Cx<'_, Self>) -> bool {
        let link = self.subscriptions.links.get(who);
        link.is_some_and(|it| it.is_unresponsive(cx.now()))
    }

    fn id_of_copy(&self, who: Public, subscription: u64, draft: &Draft) -> Option<Id> {
        let (key, topic) = (draft.key.as_ref()?.as_bytes(), draft.topic.as_bytes());
        let (secret, subscription) = (
            self.mail.identity.secret().seed(),
            subscription.to_be_bytes(),
        );
        Some(Id::of(&[
            &secret,
            &who.to_bytes(),
            key,
            topic,
            &subscription,
        ]))
    }

    /// Decides whether a publication goes on without candidates that have no room.
    fn leave_out(
        &mut self,
        candidates: &[Target],
        publish: &Publish,
        cx: &mut Cx<'_, Self>,
    ) -> Result<(), TopicError> {
        let is_owed = |it: &&Target| it.is_durable || !self.is_unresponsive(it.who, cx);
        match candidates.iter().find(is_owed) {
            // A crashed subscriber must not hold up the others until its lease ends.
            None => {
                candidates.iter().for_each(|it| self.lapse(it.who, cx));
                self.subscriptions.note_missed("lapsed", cx);
            }
            Some(_) if publish.skips_full => self.subscriptions.note_missed("skipped", cx),
            Some(Target { who, .. }) => {
                self.subscriptions.note_missed("refused", cx);
                let why = format!(
                    "nothing was published to {:?}, because there is no room for a message to the \
                     subscriber {}: try again later, use `skip_full`, or raise the settings \
                     `waiting` and `room`",
                    publish.draft.topic,
                    who.short()
                );
                return Err(TopicError::full(why, Some(*who)));
            }
        }
        Ok(())
    }

    fn save_copy(&mut self, target: Target, publish: &Publish, cx: &mut Cx<'_, Self>) {
        let (to, turns) = (target.who, &mut self.subscriptions.turns);
        if target.is_member {
            turns.choices += 1;
            turns
                .members
                .insert((to, target.subscription), turns.choices);
        }
        let headers = Headers {
            subscription: Some(target.subscription),
            ..publish.headers.clone()
        };
        let draft = Draft {
            id: target.id,
            ..publish.draft.clone()
        };
        if to == self.mail.identity.key() {
            let id = target
                .id
                .unwrap_or_else(|| turns.local_ids.next(false, cx.rng()));
            self.with_mail(cx, |mail, cx| mail.deliver_locally(id, draft, headers, cx));
        } else {
            // No caller has this tag, so the events of the copy are only logged.
            let send = Command::Send { tag: 0, to, draft };
            self.with_mail(cx, |mail, cx| mail.execute(send, headers, cx));
            self.subscriptions.links.watch(to, cx);
        }
    }
}

/// Returns the length of a message that may be published.
fn check(draft: &Draft, limit: usize) -> Result<usize, TopicError> {
    pattern::check_topic(&draft.topic)?;
    let length = draft.topic.len() + draft.body.len();
    let why = if draft.is_private {
        "is private, but subscriptions are exchanged on any transport: use `send`".to_owned()
    } else if length > limit {
        format!("has {length} bytes, and the setting `longest` allows {limit}: split it")
    } else {
        return Ok(length);
    };
    let why = format!("the publication to {:?} {why}", draft.topic);
    Err(TopicError::invalid(why))
}
