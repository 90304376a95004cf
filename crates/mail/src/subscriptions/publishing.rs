//! Choosing the subscriptions that get a publication, and saving its copies.
//!
//! A [`Plan`] finds room for all copies before anything changes, and one handler saves them in one
//! transaction. A publication therefore goes to all of its subscriptions or has no effect.

use std::collections::BTreeMap;

use peerglass_core::Cx;

use super::waiting::{Call, Members};
use super::wire::Interest;
use super::{Publish, Reply, TopicError, pattern, reply};
use crate::endpoint::{Endpoint, Headers, Tag};
use crate::keys::Public;
use crate::mail::copies::Reserved;
use crate::parcel::{Id, Sequence};
use crate::talk::{Command, Config, Draft, State};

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
    /// Whether it is closed, or its peer cannot be reached.
    is_absent: bool,
    /// Whether it lapses if it has no room: a crashed subscriber must not hold up the others.
    may_lapse: bool,
    /// The id that an idempotency key gives its copy.
    id: Option<Id>,
}

/// The candidates for one copy: a subscription, or the members of a group with the best first.
type Audience = Vec<Target>;

/// What a publication would do now.
#[derive(Debug, Default)]
struct Plan {
    chosen: Vec<Target>,
    /// The number of audiences whose copy with the same idempotency key has not failed.
    repeated: usize,
    /// The audiences without room, each with a peer that is owed the copy.
    full: Vec<(Public, Members)>,
    /// The peers without room whose subscriptions lapse instead.
    lapsing: Vec<Public>,
}

impl Endpoint {
    /// Saves the copies of a publication, refuses it, or lets it wait for room.
    pub(super) fn try_publish(&mut self, tag: Tag, call: Call, cx: &mut Cx<'_, Self>) {
        let publish = &call.publish;
        let (audiences, omits_visitor) = self.audiences(publish, cx);
        let length = length(&publish.draft);
        let plan = self.plan_copies(tag, &audiences, length, cx.config());
        let result = match plan.full.first() {
            Some((who, members))
                if publish.waits && self.could_fit(*who, &audiences, length, cx.config()) =>
            {
                let waiting = &mut self.subscriptions.waiting;
                return waiting.insert(members.clone(), tag, call);
            }
            Some((who, _)) if !publish.skips_full => {
                self.subscriptions.note_missed("refused", cx);
                Err(no_room(&publish.draft.topic, *who))
            }
            _ => Ok(self.apply_plan(plan, publish, cx)),
        };
        if omits_visitor {
            self.subscriptions.note_missed("visitor", cx);
        }
        reply(tag, Reply::Published(result), cx);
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

    /// Returns the audiences of a publication, and whether a visitor is left out.
    fn audiences(&self, publish: &Publish, cx: &mut Cx<'_, Self>) -> (Vec<Audience>, bool) {
        let (now, config) = (cx.now(), cx.config());
        let (mut audiences, mut groups) = (Vec::new(), BTreeMap::<_, Vec<_>>::new());
        let (draft, mut omits_visitor) = (&publish.draft, false);
        let matches = |(_, it): &(_, &Interest)| pattern::matches(&it.pattern, &draft.topic);
        for (who, interest) in self.interests().filter(matches) {
            let is_online = match self.mail.people.get(who) {
                Some(person) if person.is_welcomed && !publish.is_public => {
                    omits_visitor = true;
                    continue;
                }
                Some(person) => {
                    person.is_near(now, config.announce)
                        && (!draft.is_private || person.paths.has_private(now, config))
                }
                None if who == self.mail.identity.key() => true,
                None => continue,
            };
            let link = self.subscriptions.links.get(who);
            let is_unresponsive = link.is_some_and(|it| it.is_unresponsive(now));
            let target = Target {
                who,
                subscription: interest.id,
                is_durable: interest.is_durable,
                is_member: interest.queue.is_some(),
                is_absent: !is_online || !interest.is_open || is_unresponsive,
                may_lapse: is_unresponsive && !interest.is_durable,
                id: self.id_of_copy(who, interest, draft),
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
        // The last of the shared room goes to those that would otherwise fail the publication.
        audiences.sort_by_key(|audience| audience.iter().all(|it| it.may_lapse));
        (audiences, omits_visitor)
    }

    /// The members of a group share the id, so a repetition is recognised whoever is a member then.
    fn id_of_copy(&self, who: Public, interest: &Interest, draft: &Draft) -> Option<Id> {
        let (key, topic) = (draft.key.as_ref()?.as_bytes(), draft.topic.as_bytes());
        let (secret, id) = (
            self.mail.identity.secret().seed(),
            interest.id.to_be_bytes(),
        );
        Some(match &interest.queue {
            Some(group) => Id::of(&[&secret, b"group", key, topic, group.as_bytes()]),
            None => Id::of(&[&secret, &who.to_bytes(), key, topic, &id]),
        })
    }

    fn plan_copies(
        &self,
        tag: Tag,
        audiences: &[Audience],
        length: usize,
        config: &Config,
    ) -> Plan {
        let (mut plan, mut reserved) = (Plan::default(), Reserved::default());
        for audience in audiences {
            let id = audience.first().and_then(|it| it.id);
            let members = Members::from_iter(audience.iter().map(|it| (it.who, it.subscription)));
            let fits = |it: &&Target| self.mail.reserve(it.who, length, &mut reserved, config);
            if let Some(state) = id.and_then(|id| self.mail.state_of_copy(id)) {
                // One that has failed may have arrived all the same, so it is not made again.
                plan.repeated += usize::from(state == State::Delivered || !state.is_final());
            } else if !self.subscriptions.waiting.has_earlier(&members, tag)
                && let Some(target) = audience.iter().find(fits)
            {
                plan.chosen.push(*target);
            } else if let Some(owed) = audience.iter().find(|it| !it.may_lapse) {
                plan.full.push((owed.who, members));
            } else {
                plan.lapsing.extend(audience.iter().map(|it| it.who));
            }
        }
        let lapses = |it: &Target| it.may_lapse && plan.lapsing.contains(&it.who);
        plan.chosen.retain(|it| !lapses(it));
        plan
    }

    /// Returns false if `who` would lack room even with an empty outbox and inbox.
    fn could_fit(
        &self,
        who: Public,
        audiences: &[Audience],
        length: usize,
        config: &Config,
    ) -> bool {
        let me = self.mail.identity.key();
        let count = |test: &dyn Fn(&Target) -> bool| {
            audiences.iter().filter(|it| it.iter().all(test)).count()
        };
        let (theirs, outgoing) = (count(&|it| it.who == who).max(1), count(&|it| it.who != me));
        (who == me || theirs <= config.each)
            && outgoing <= config.all
            && theirs.max(outgoing) * length <= config.room
    }

    /// Returns the number of audiences that have a copy.
    fn apply_plan(&mut self, plan: Plan, publish: &Publish, cx: &mut Cx<'_, Self>) -> usize {
        for target in &plan.chosen {
            self.save_copy(*target, publish, cx);
        }
        for _ in plan.full {
            self.subscriptions.note_missed("skipped", cx);
        }
        // Last, because it admits waiting sends, which could take the reserved room.
        for who in plan.lapsing {
            self.subscriptions.note_missed("lapsed", cx);
            self.lapse(who, cx);
        }
        plan.chosen.len() + plan.repeated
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
            self.set_privacy(to, draft.is_private, cx);
            // No caller has this tag, so the events of the copy are only logged.
            let send = Command::Send { tag: 0, to, draft };
            self.with_mail(cx, |mail, cx| mail.execute(send, headers, cx));
            self.subscriptions.links.watch(to, cx);
        }
    }
}

/// Refuses a message that may not be published.
pub(super) fn check(draft: &Draft, config: &Config) -> Result<(), TopicError> {
    pattern::check_topic(&draft.topic)?;
    let (length, limit) = (length(draft), config.longest);
    let why = if draft.is_private && !config.has_private() {
        "is private, but this peer has no private transport: add `tor` or `mix`".to_owned()
    } else if length > limit {
        format!("has {length} bytes, and the setting `longest` allows {limit}: split it")
    } else if length > config.max_payload() {
        let limit = config.max_payload();
        format!("has {length} bytes, and a receiver can reassemble {limit}: split it")
    } else if config.room > 0 && length > config.room {
        let room = config.room;
        format!("has {length} bytes, and the setting `room` allows {room}: split it")
    } else {
        return Ok(());
    };
    let why = format!("the publication to {:?} {why}", draft.topic);
    Err(TopicError::invalid(why))
}

fn length(draft: &Draft) -> usize {
    draft.topic.len() + draft.body.len()
}

fn no_room(topic: &str, who: Public) -> TopicError {
    let why = format!(
        "nothing was published to {topic:?}, because there is no room for a message to the \
         subscriber {}: allow more time with `wait`, use `skip_full`, or raise the settings \
         `waiting` and `room`",
        who.short()
    );
    TopicError::full(why, Some(who))
}
