//! Fan-out: queues one copy of a publication for each matching subscription or queue group.
//!
//! A [`Plan`] reserves queue space for all copies before anything changes, and one handler saves
//! them in one transaction. A publication therefore goes to all of its subscriptions or has no
//! effect.

use std::collections::{BTreeMap, BTreeSet};

use peerglass_core::Cx;

use super::batch::MAX_LENGTH;
use super::drops::DropReason;
use super::waiting::{Call, Members};
use super::{Host, Layer, Member, Publish, Reply, TopicError, pattern, reply};
use crate::config::Config;
use crate::envelope::Id;
use crate::headers::Headers;
use crate::interface::{Draft, State, Tag};
use crate::keys::PublicKey;
use crate::mail::copies::Reserved;

/// Shorter bodies are saved with each copy, because a row of their own would save nothing.
const MIN_SHARED: usize = 256;

/// Round-robin state: the order in which the members of queue groups were last chosen.
#[derive(Clone, Debug, Default)]
pub(super) struct RoundRobin {
    /// The value of `choices` when each member was last chosen.
    members: BTreeMap<Member, u64>,
    /// The number of choices so far.
    choices: u64,
}

impl RoundRobin {
    pub(super) fn last_chosen(&self, member: Member) -> Option<u64> {
        self.members.get(&member).copied()
    }

    /// Records that `member` has been chosen.
    pub(super) fn mark_chosen(&mut self, member: Member) {
        self.choices += 1;
        self.members.insert(member, self.choices);
    }

    /// Forgets the members that have gone.
    pub(super) fn retain(&mut self, members: &BTreeSet<Member>) {
        self.members.retain(|member, _| members.contains(member));
    }
}

/// The subscriptions that match a publication and may not get it.
#[derive(Clone, Copy, Default)]
pub(super) struct Omitted {
    /// Whether a visitor's subscription was left out because the publication is not public.
    pub(super) has_visitor: bool,
    /// The subscriptions of former members of the closed network, and the queue groups that have no
    /// other member.
    pub(super) former: usize,
    /// The same for suspended subscriptions.
    pub(super) suspended: usize,
    /// A member of the closed network that may have, or know of, further subscriptions.
    pub(super) unknown: Option<PublicKey>,
}

/// A subscription that matches a publication.
#[derive(Clone, Debug)]
pub(super) struct Target {
    pub(super) member: Member,
    pub(super) group: Option<String>,
    pub(super) is_durable: bool,
    /// Whether it takes jobs from its group's queue, instead of copies.
    pub(super) is_worker: bool,
    /// Whether it stands for that whole queue, and so does not advance the round robin.
    pub(super) is_queue: bool,
    pub(super) takes_transient: bool,
    pub(super) reports_backlog: bool,
    /// Whether it is closed, or its peer cannot be reached.
    pub(super) is_absent: bool,
    /// Whether a full queue suspends it: a crashed subscriber must not block the others.
    pub(super) may_suspend: bool,
    /// The id that an idempotency key gives its copy.
    pub(super) id: Option<Id>,
}

/// The candidates for one copy: a subscription, or the members of a group with the best first.
pub(super) type Audience = Vec<Target>;

/// The effect that a publication would have now.
#[derive(Debug, Default)]
struct Plan {
    chosen: Vec<Target>,
    /// The number of audiences whose copy with the same idempotency key has not failed.
    repeated: usize,
    /// The audiences with full queues, each with a peer whose subscription cannot be suspended.
    full: Vec<(PublicKey, Members)>,
    /// The peers with full queues whose subscriptions are suspended instead.
    to_suspend: Vec<PublicKey>,
    /// The number of audiences that get no copy for that reason.
    suspended: usize,
}

impl<P: Host> Layer<'_, P> {
    /// Saves the copies of a publication, refuses it, or lets it wait for room.
    pub(super) fn try_publish(&mut self, tag: Tag, call: Call, cx: &mut Cx<'_, P>) {
        let publish = &call.publish;
        let length = publish.draft.length();
        // Waiting calls are keyed by their whole audience, so the shortcut of examining one member
        // per group applies only if no call waits.
        let only_next_member = self.state.waiting.len() == 0;
        let (mut audiences, mut omitted) = self.find_audiences(publish, only_next_member, cx);
        let mut plan = self.plan_copies(tag, &audiences, length, cx.config());
        if only_next_member && !(plan.full.is_empty() && plan.to_suspend.is_empty()) {
            (audiences, _) = self.audiences(publish, cx);
            plan = self.plan_copies(tag, &audiences, length, cx.config());
        }
        let is_short_of_room = |(peer, _): &(PublicKey, Members)| {
            self.mail.contacts.has(*peer)
                && self.mail.has_room_in_queue(*peer, 1, cx.config())
                && !self
                    .mail
                    .has_room_for_all(audiences.len(), length, cx.config())
        };
        if plan.full.iter().any(is_short_of_room) && self.cancel_expired_copies(cx) {
            plan = self.plan_copies(tag, &audiences, length, cx.config());
        }
        let result = match plan.full.first() {
            Some((peer, members))
                if publish.waits && self.could_fit(*peer, &audiences, length, cx.config()) =>
            {
                let waiting = &mut self.state.waiting;
                return waiting.insert(members.clone(), tag, call);
            }
            Some((peer, _)) if !publish.skips_full => {
                self.state
                    .note_dropped(DropReason::Refused, &publish.draft.topic, 1, cx);
                // A retry must not count these twice.
                (omitted.suspended, omitted.unknown) = (0, None);
                Err(no_room(&publish.draft.topic, *peer))
            }
            _ => Ok(self.apply_plan(plan, publish, cx)),
        };
        self.note_omissions(publish, audiences.is_empty(), omitted, cx);
        reply(tag, Reply::Published(result), cx);
    }

    /// Counts a publication that has left out subscriptions or has reached no subscriber.
    pub(super) fn note_omissions(
        &mut self,
        publish: &Publish,
        has_no_audience: bool,
        omitted: Omitted,
        cx: &mut Cx<'_, P>,
    ) {
        let topic = &publish.draft.topic;
        let count = publish.transient.len().max(1);
        let visitors = usize::from(omitted.has_visitor);
        let former = omitted.former;
        let warning =
            |why: &str| format!("a publication to {topic:?} has reached no subscriber, {why}");
        self.warn_if_isolated(topic, cx);
        let lapsed = count * omitted.suspended;
        if has_no_audience && self.mail.is_in_group() {
            let why =
                "because its subscribers have been absent too long: publish again when one is back";
            (self.state).warn_dropped(DropReason::Lapsed, topic, lapsed, cx, || warning(why));
        } else {
            (self.state).note_dropped(DropReason::Lapsed, topic, lapsed, cx);
        }
        if let Some(peer) = omitted.unknown {
            self.state.warn_dropped(DropReason::Unknown, topic, count, cx, || {
                format!(
                    "a publication to {topic:?} may have missed a subscriber, because this peer \
                     lacks subscriptions that the member {} has or knows of: publish again when \
                     it is online with this invitation, or `remove` it",
                    self.mail.contacts.describe(peer)
                )
            });
        }
        if !has_no_audience {
            (self.state).note_dropped(DropReason::Visitor, topic, count * visitors, cx);
            return (self.state).note_dropped(DropReason::Former, topic, count * former, cx);
        }
        if visitors + former > 0 {
            let why = "because only visitors subscribe to it: publish it with `public`, or `add` \
                       them as contacts";
            (self.state).warn_dropped(DropReason::Visitor, topic, count * visitors, cx, || {
                warning(why)
            });
            let why = "because its subscribers have not been heard under this invitation: give it \
                       to them, and publish again when they are online";
            return (self.state).warn_dropped(
                DropReason::Former,
                topic,
                count * former,
                cx,
                || warning(why),
            );
        }
        if omitted.suspended > 0 || omitted.unknown.is_some() {
            return;
        }
        let unknown = self
            .state
            .exchanges
            .unknown()
            .find(|it| !self.is_visitor(*it) && !self.mail.contacts.is_expired(*it));
        if let Some(peer) = unknown {
            self.state.warn_dropped(DropReason::Unknown, topic, count, cx, || {
                warning(&format!(
                    "and the contact {} has never stated its subscriptions: publish again when it \
                     is online, or use `send`",
                    peer.short()
                ))
            });
        } else if let Some(peer) = self.mail.contacts.unknown_sender() {
            (self.state).warn_dropped(DropReason::NoSubscriber, topic, count, cx, || {
                warning(&format!(
                    "and the stranger {} has written to this peer: `add` it if it is a subscriber",
                    peer.short()
                ))
            });
        } else {
            self.state
                .note_dropped(DropReason::NoSubscriber, topic, count, cx);
            self.hint_unmatched(publish, cx);
        }
    }

    fn plan_copies(
        &self,
        tag: Tag,
        audiences: &[Audience],
        length: usize,
        config: &Config,
    ) -> Plan {
        let mut plan = Plan::default();
        let mut reserved = Reserved::default();
        for audience in audiences {
            let id = audience.first().and_then(|it| it.id);
            let members = Members::from_iter(audience.iter().map(|it| it.member));
            let fits = |it: &&Target| match it.job_group() {
                Some(group) => {
                    let earlier = plan.chosen.iter().filter_map(Target::job_group).count();
                    let jobs = &self.state.jobs;
                    jobs.has_room(group, !it.is_absent, length, earlier, config)
                }
                None => self
                    .mail
                    .reserve(it.member.0, length, &mut reserved, config),
            };
            if let Some(state) = id.and_then(|id| self.mail.state_of_copy(id)) {
                // A copy that has failed may still have arrived, so it is not created again.
                plan.repeated += usize::from(state == State::Delivered || !state.is_final());
            } else if !self.state.waiting.has_earlier(&members, tag)
                && let Some(target) = audience.iter().find(fits)
            {
                plan.chosen.push(target.clone());
            } else if let Some(required) = audience.iter().find(|it| !it.may_suspend) {
                plan.full.push((required.member.0, members));
            } else {
                plan.to_suspend
                    .extend(audience.iter().map(|it| it.member.0));
                plan.suspended += 1;
            }
        }
        let is_suspended = |it: &Target| it.may_suspend && plan.to_suspend.contains(&it.member.0);
        plan.suspended += plan.chosen.extract_if(.., |it| is_suspended(it)).count();
        plan
    }

    /// Returns false if `peer` would lack room even with an empty outbox and inbox.
    fn could_fit(
        &self,
        peer: PublicKey,
        audiences: &[Audience],
        length: usize,
        config: &Config,
    ) -> bool {
        let me = self.mail.identity.key();
        let count = |test: &dyn Fn(&Target) -> bool| {
            audiences.iter().filter(|it| it.iter().all(test)).count()
        };
        let to_peer = count(&|it| it.member.0 == peer).max(1);
        let outgoing = count(&|it| it.member.0 != me);
        // `each` limits the queued messages per contact, `all` their total, and `room` the bytes.
        (peer == me || to_peer <= config.each)
            && outgoing <= config.all
            && to_peer.max(outgoing) * length <= config.room
    }

    /// Returns the number of audiences that have a copy.
    fn apply_plan(&mut self, plan: Plan, publish: &Publish, cx: &mut Cx<'_, P>) -> usize {
        let me = self.mail.identity.key();
        let remote =
            (plan.chosen.iter()).filter(|it| it.job_group().is_none() && it.member.0 != me);
        let body =
            Some(&publish.draft.body).filter(|it| remote.count() > 1 && it.len() >= MIN_SHARED);
        let shared = body.map(|body| self.with_mail(cx, |mail, cx| mail.share_body(body, cx)));
        for target in &plan.chosen {
            if target.group.is_some() && !target.is_queue {
                self.state.round_robin.mark_chosen(target.member);
            }
            match target.job_group() {
                Some(group) => self.add_job(group, target.id, publish, cx),
                None => self.save_copy(target, publish, shared, cx),
            }
        }
        let topic = &publish.draft.topic;
        self.state
            .note_dropped(DropReason::Skipped, topic, plan.full.len(), cx);
        self.state
            .note_dropped(DropReason::Lapsed, topic, plan.suspended, cx);
        // Last, because it admits waiting sends, which could take the reserved room.
        for peer in plan.to_suspend {
            self.suspend(peer, cx);
        }
        plan.chosen.len() + plan.repeated
    }

    /// `shared_body` is the row that holds the body already.
    pub(super) fn save_copy(
        &mut self,
        target: &Target,
        publish: &Publish,
        shared_body: Option<u64>,
        cx: &mut Cx<'_, P>,
    ) {
        let (to, subscription) = target.member;
        let is_private = publish.draft.is_private;
        let headers = Headers {
            subscription: Some(subscription),
            shared_body,
            ..publish.headers.clone()
        };
        let draft = Draft {
            id: target.id,
            ..publish.draft.clone()
        };
        if to != self.mail.identity.key() {
            self.set_privacy(to, is_private, cx);
            self.state.exchanges.watch(to, cx);
        }
        let id = (target.id).unwrap_or_else(|| self.mail.next_copy_id(to, is_private, cx.rng()));
        self.with_mail(cx, |mail, cx| mail.send_copy(to, id, draft, headers, cx));
    }
}

impl Target {
    /// Returns the group in whose work queue its publications wait, if it has one.
    fn job_group(&self) -> Option<&str> {
        self.group.as_deref().filter(|_| self.is_worker)
    }
}

/// Refuses a message that may not be published.
pub(super) fn check(publish: &Publish, config: &Config) -> Result<(), TopicError> {
    let draft = &publish.draft;
    let transient = publish.transient.iter().map(|it| it.len()).max();
    pattern::check_topic(&draft.topic)?;
    let length = draft.length() + transient.unwrap_or_default();
    let limit = config.longest;
    let why = if draft.is_private && !config.has_private() {
        "is private, but this peer has no private transport: add `tor` or `mix`".to_owned()
    } else if transient.is_some() && (draft.key.is_some() || draft.life.is_some()) {
        "is not stored, so it can have no `key` and no `expires`: leave them out".to_owned()
    } else if length > limit {
        format!("has {length} bytes, and the setting `longest` allows {limit}: split it")
    } else if transient.is_some() && length > MAX_LENGTH {
        format!("has {length} bytes, and only a durable one may exceed {MAX_LENGTH}: split it")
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

fn no_room(topic: &str, peer: PublicKey) -> TopicError {
    let why = format!(
        "nothing was published to {topic:?}, because there is no room for a message to the \
         subscriber {}: allow more time with `wait`, use `skip_full`, or raise the settings \
         `waiting` and `room`",
        peer.short()
    );
    TopicError::full(why, Some(peer))
}
