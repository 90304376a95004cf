//! Transient publications, at the publisher: batches that are sent once, without the disk.
//!
//! Each subscription has a *stream*. A publication waits while its reader lags (`send_stream`), or
//! while delivery has a queue for its path. Publications do not wait for a subscriber that has
//! stopped answering probes, except briefly after the publisher has been idle. Subscriptions with
//! free capacity get a publication at once, so a slow subscriber blocks only the caller. `probing`
//! learns what has arrived, and `streams` is the subscriber's side.
//!
//! A *member* is a (peer key, subscription id) pair. A *credit* is the subscriber's report of what
//! it has read or lost, and a *probe* is an empty batch that asks for one. A stream has *stalled*
//! if its probe has timed out, and is *unacked* while no credit covers its last batch. A
//! `SendPathState` is the state of delivery's queue and path to the subscriber.

mod probing;

use core::time::Duration;
use std::collections::{BTreeMap, BTreeSet, VecDeque};

use peerglass_core::internal::Alarm;
use peerglass_core::{Cx, Time};

use super::batch::Batch;
use super::drops::DropReason;
use super::publishing::Target;
use super::send_stream::{SendStream, WaitCondition};
use super::waiting::Call;
use super::wire::of_peer;
use super::{Host, Layer, Member, Publish, Reply, Timer, TopicError, reply};
use crate::interface::Tag;
use crate::keys::PublicKey;
use crate::sample::Sample;

/// The interval between probes while a publication waits.
const TICK: Duration = Duration::from_millis(250);
/// The minimum time that a publication which skips full subscriptions waits for one that has kept
/// up so far. Any window fills in a burst, so a full one alone does not show that its reader is
/// slow.
const GRACE: Duration = Duration::from_millis(250);
/// The time for which a reader must be behind to count as slow. A shorter lag may just be a burst
/// of batches.
const LAG: Duration = Duration::from_millis(50);

/// The publisher's streams, and the publications that wait for one.
#[derive(Clone, Debug, Default)]
pub(super) struct Outgoing {
    streams: BTreeMap<Member, SendStream>,
    waiting: VecDeque<Pending>,
    /// The subscriptions on which the publications in `waiting` are blocked. A window can grow
    /// without a credit, and new publications must not overtake the waiting ones then.
    held: BTreeSet<Member>,
    alarm: Alarm,
    /// Whether a credit has come since the waiting publications were last retried.
    has_credit: bool,
    /// The epoch of the stream that was begun last.
    epochs: u64,
}

/// A batch that has not been sent to all its audiences.
#[derive(Clone, Debug)]
struct Pending {
    tag: Tag,
    call: Call,
    /// The audiences that have yet to get the batch. `None`: it has not been sent to any, and the
    /// call may still be refused.
    left: Option<BTreeSet<AudienceId>>,
    /// The subscriptions on which the batch is blocked. An all-or-nothing batch keeps a
    /// subscription here even after its window reopens. Otherwise other publications could fill the
    /// windows alternately, and starve this batch.
    awaited: BTreeSet<Member>,
    /// The number of subscriptions that it has reached.
    count: usize,
}

impl Pending {
    /// Returns whether this batch may become unblocked before earlier ones, because its deadline
    /// passes or a queue group gains a member.
    fn depends_on_time(&self) -> bool {
        let is_group = |it: &AudienceId| matches!(it, AudienceId::Group(_));
        self.call.deadline.is_some() || self.left.iter().flatten().any(is_group)
    }
}

/// Names an audience while the members of its group change.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
enum AudienceId {
    Subscription(Member),
    Group(String),
}

impl AudienceId {
    fn of(audience: &[Target]) -> Self {
        let Target { member, group, .. } = &audience[0];
        group
            .clone()
            .map_or(Self::Subscription(*member), Self::Group)
    }
}

/// The reason for *settling* the streams: probing until each sent publication is reported as
/// arrived or lost.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Trigger {
    Timer,
    /// The periodic maintenance, which also probes the streams that have stalled.
    Maintenance,
    /// `drain` or `close` waits, so the last batches are probed at once.
    Finish,
}

/// The effect that a batch would have for one audience.
enum Choice {
    Send(Target),
    Wait,
    /// The audience has no room, and misses the batch.
    Skip,
    /// No member answers, so the audience misses the batch.
    Absent,
}

impl Outgoing {
    pub(super) fn sample(&self, samples: &mut Vec<Sample>) {
        let unread: u64 = self.streams.values().map(SendStream::unconfirmed).sum();
        let help = "Bytes of transient publications that subscribers may not have read";
        samples.push(Sample::gauge("transient_unread_bytes", help, unread as f64));
    }

    pub(super) fn waiting(&self) -> usize {
        self.waiting
            .iter()
            .map(|waiting| waiting.call.publish.transient.len())
            .sum()
    }

    /// Returns the publications that have not left, as topics with counts for each audience.
    /// `drain` waits for them, and `close` counts them as dropped.
    pub(super) fn unsent(&self) -> impl Iterator<Item = (&str, usize)> {
        self.waiting.iter().map(|Pending { call, left, .. }| {
            let count = call.publish.transient.len() * left.as_ref().map_or(1, BTreeSet::len);
            (call.publish.draft.topic.as_str(), count)
        })
    }

    /// Returns the number of publications that no subscriber has reported as arrived or lost.
    pub(super) fn unacked(&self) -> usize {
        self.streams.values().map(SendStream::unacked).sum()
    }

    /// Clears the stall of a contact's streams, because the contact has responded.
    pub(super) fn clear_stall(&mut self, peer: PublicKey) {
        for (member, stream) in self.streams.range_mut(of_peer(peer)) {
            stream.clear_stall();
            self.has_credit |= self.held.contains(member);
        }
    }

    /// Queues a blocked batch, and sets the timer for its next retry.
    fn queue_blocked<P: Host>(&mut self, pending: Pending, cx: &mut Cx<'_, P>) {
        self.held.extend(&pending.awaited);
        let next = match pending.call.deadline {
            Some(deadline) if deadline <= cx.now() => cx.now() + LAG,
            deadline => deadline.unwrap_or(Time::MAX).min(cx.now() + TICK),
        };
        self.alarm.set(next, P::timer(Timer::Transient), cx);
        self.waiting.push_back(pending);
    }

    fn note_slow(&mut self, audience: &[Target]) {
        for target in audience {
            (self.streams.entry(target.member)).and_modify(|it| it.is_slow = true);
        }
    }

    /// Forgets the streams of subscriptions that have ended. The caller must count their
    /// unacknowledged publications first.
    pub(super) fn retain(&mut self, members: &BTreeSet<Member>) {
        self.streams.retain(|member, _| members.contains(member));
    }
}

impl<P: Host> Layer<'_, P> {
    pub(super) fn publish_transient(&mut self, tag: Tag, call: Call, cx: &mut Cx<'_, P>) {
        let pending = Pending {
            tag,
            call,
            left: None,
            awaited: BTreeSet::new(),
            count: 0,
        };
        self.try_transient(pending, cx);
    }

    /// Withdraws a publication. If it was already sent to some audiences, counts it as dropped for
    /// the rest.
    pub(super) fn abandon_transient(&mut self, tag: Tag, cx: &mut Cx<'_, P>) {
        let waiting = &mut self.state.outgoing.waiting;
        let at = waiting.iter().position(|it| it.tag == tag);
        if let Some(Pending { call, left, .. }) = at.and_then(|at| waiting.remove(at)) {
            let count = call.publish.transient.len() * left.map_or(0, |it| it.len());
            (self.state).note_dropped(DropReason::Cancelled, &call.publish.draft.topic, count, cx);
        }
    }

    /// Sends a batch to the audiences that have room, and lets it wait for the others. A batch
    /// whose call can time out with an error is sent to all audiences or to none.
    fn try_transient(&mut self, mut pending: Pending, cx: &mut Cx<'_, P>) {
        let Call { publish, deadline } = &mut pending.call;
        let (mut audiences, omitted) = self.audiences(publish, cx);
        let is_private = publish.draft.is_private;
        for target in audiences.iter_mut().flatten() {
            if target.is_absent && target.takes_transient {
                target.is_absent = !self.may_stream(target.member, is_private, cx);
            }
        }
        if let Some(left) = &pending.left {
            audiences.retain(|it| left.contains(&AudienceId::of(it)));
            let ended = left.len().saturating_sub(audiences.len()) * publish.transient.len();
            (self.state).note_dropped(DropReason::Ended, &publish.draft.topic, ended, cx);
        }
        if publish.skips_full && !publish.waits && deadline.is_none() {
            let peers = audiences.iter().flatten().map(|it| it.member.0);
            let grace = peers.map(|it| self.mail.round_trips(it, cx.config()));
            *deadline = Some(cx.now() + grace.fold(GRACE, Duration::max));
        }
        let is_late = deadline.is_some_and(|at| at <= cx.now());
        for target in audiences
            .iter()
            .flatten()
            .filter(|target| target.takes_transient && !target.is_absent)
        {
            self.open_stream(target, cx);
            self.retry_stream(target.member, is_private, cx);
            let condition = match pending.awaited.contains(&target.member) {
                true => WaitCondition::Room,
                false => WaitCondition::Nothing,
            };
            if !self.would_overtake(target.member, publish) {
                self.probe_stream(target.member, is_private, condition, cx);
            }
        }
        let choose = |it: &Vec<Target>| self.choose_member(it, publish, is_late, cx);
        let choices = Vec::from_iter(audiences.iter().map(choose));
        let full = (audiences.iter().zip(&choices)).filter(|it| matches!(it.1, Choice::Wait));
        let full = Vec::from_iter(full.map(|it| it.0));
        let awaited = full.iter().copied().flatten().map(|it| it.member);
        if !full.is_empty() && deadline.is_some() && !publish.skips_full {
            if is_late {
                return self.refuse_transient(pending.tag, publish, full[0][0].member.0, cx);
            }
            pending.awaited.extend(awaited);
            return self.state.outgoing.queue_blocked(pending, cx);
        }
        let size = publish.transient.len();
        for (audience, choice) in audiences.iter().zip(choices) {
            match choice {
                Choice::Send(to) => pending.count += usize::from(self.send_batch(&to, publish, cx)),
                Choice::Skip => {
                    self.state.outgoing.note_slow(audience);
                    self.state
                        .note_dropped(DropReason::Skipped, &publish.draft.topic, size, cx);
                }
                Choice::Absent => {
                    self.state
                        .note_dropped(DropReason::Absent, &publish.draft.topic, size, cx)
                }
                Choice::Wait => {}
            }
        }
        if pending.left.is_none() {
            self.note_omissions(publish, audiences.is_empty(), omitted, cx);
        }
        if full.is_empty() {
            return reply(pending.tag, Reply::Published(Ok(pending.count)), cx);
        }
        pending.awaited = awaited.collect();
        pending.left = Some(full.iter().map(|it| AudienceId::of(it)).collect());
        self.state.outgoing.queue_blocked(pending, cx);
    }

    fn refuse_transient(
        &mut self,
        tag: Tag,
        publish: &Publish,
        peer: PublicKey,
        cx: &mut Cx<'_, P>,
    ) {
        self.state.note_dropped(
            DropReason::Refused,
            &publish.draft.topic,
            publish.transient.len(),
            cx,
        );
        let why = format!(
            "nothing was published to {:?}, because the subscriber {} has not read the earlier \
             ones: allow more time with `wait`, or use `skip_full`",
            publish.draft.topic,
            peer.short()
        );
        let why = TopicError::full(why, Some(peer));
        reply(tag, Reply::Published(Err(why)), cx);
    }

    fn choose_member(
        &self,
        audience: &[Target],
        publish: &Publish,
        is_late: bool,
        cx: &Cx<'_, P>,
    ) -> Choice {
        let outgoing = &self.state.outgoing;
        let now = cx.now();
        let mut is_answered = false;
        let mut may_wait = false;
        let mut stalled = None;
        let mut is_retried = false;
        for target in audience.iter().filter(|it| !it.is_absent) {
            let peer = target.member.0;
            let is_private = publish.draft.is_private;
            let Some(stream) = outgoing.streams.get(&target.member) else {
                return Choice::Send(target.clone());
            };
            let send_path = self.mail.send_path(peer, is_private, now, cx.config());
            let is_free = stream.has_room()
                && !send_path.is_full
                && !outgoing.held.contains(&target.member)
                && !self.would_overtake(target.member, publish);
            if self.is_stalled(peer, stream, send_path, cx) {
                stalled = stalled.or((is_free && !self.mail.is_silent(peer)).then_some(target));
                is_retried |= stream.is_retried(now) && !is_late;
                continue;
            }
            if is_free {
                return Choice::Send(target.clone());
            }
            // A long round trip is no reason to skip: the congestion window is still growing.
            let lags = stream.behind_since.is_some_and(|since| since + LAG <= now)
                || send_path.congested_for >= GRACE;
            is_answered = true;
            may_wait |= match publish.waits {
                true => !is_late,
                false => !(stream.is_slow || is_late && lags),
            };
        }
        match stalled {
            // A lost probe must not cause drops, so keep sending on a stalled stream while its
            // window is open.
            Some(target) if !is_answered => Choice::Send(target.clone()),
            _ if !is_answered && is_retried => Choice::Wait,
            _ if !is_answered => Choice::Absent,
            _ if publish.skips_full && !may_wait => Choice::Skip,
            _ => Choice::Wait,
        }
    }

    /// Returns whether earlier batches of a stream may wait in the other queue, plain or private.
    /// The subscriber would discard those that were overtaken.
    fn would_overtake(&self, member: Member, publish: &Publish) -> bool {
        self.state
            .outgoing
            .streams
            .get(&member)
            .is_some_and(|stream| {
                stream.is_private != publish.draft.is_private
                    && stream.has_unacked()
                    && self.mail.has_queued_batches(member.0, stream.is_private)
            })
    }

    /// Returns whether the subscription has got the batch, as far as this peer knows.
    fn send_batch(&mut self, target: &Target, publish: &Publish, cx: &mut Cx<'_, P>) -> bool {
        if target.group.is_some() {
            self.state.round_robin.mark_chosen(target.member);
        }
        let stream = self.state.outgoing.streams.get_mut(&target.member);
        let Some(stream) = stream.filter(|_| target.takes_transient) else {
            return self.send_stored(target, publish, cx);
        };
        let (start, requests_credit) = stream.send(&publish.transient, cx.now());
        stream.is_private = publish.draft.is_private;
        let window = if stream.has_reports { stream.window } else { 0 };
        if stream.has_unacked() {
            self.state.outgoing.schedule_loss_check(cx);
        }
        let batch = Batch {
            topic: publish.draft.topic.clone(),
            start,
            requests_credit,
            window,
            headers: publish.headers.clone(),
            bodies: publish.transient.clone(),
            ..Batch::default()
        };
        self.send_on_stream(target.member, batch, publish.draft.is_private, cx)
    }

    /// Sends the publications as stored copies, as far as the outbox has capacity. Subscribers up
    /// to 0.1.2 do not support transient ones.
    fn send_stored(&mut self, target: &Target, publish: &Publish, cx: &mut Cx<'_, P>) -> bool {
        let mut one = publish.clone();
        let mut has_sent = false;
        for body in core::mem::take(&mut one.transient) {
            let length = one.draft.topic.len() + body.len();
            one.draft.body = body;
            if self.mail.has_room(target.member.0, length, cx.config()) {
                self.save_copy(target, &one, None, cx);
                has_sent = true;
            } else {
                self.state
                    .note_dropped(DropReason::Skipped, &publish.draft.topic, 1, cx);
            }
        }
        has_sent
    }

    /// Begins or updates a stream. A subscriber ignores epochs below one that it has seen, so after
    /// a restore from backup the stream restarts once this peer learns of its own later cards. So
    /// does a stream whose subscriber was upgraded, because its earlier credits have stated no
    /// counts.
    fn open_stream(&mut self, target: &Target, cx: &mut Cx<'_, P>) {
        let peer = target.member.0;
        let edition = self.mail.identity.card(false).number;
        let outgoing = &mut self.state.outgoing;
        let has_reports = target.reports_backlog && peer != self.mail.identity.key();
        // Without reports, the streams to one peer share what its path can take at once.
        let shares = match has_reports {
            true => 1,
            false => outgoing.streams.range(of_peer(peer)).count().max(1),
        };
        let stream = outgoing.streams.entry(target.member).or_default();
        let mut unconfirmed = 0;
        if stream.edition != edition || stream.has_reports != has_reports {
            // Credits of the earlier epoch are ignored from now on.
            unconfirmed = stream.unacked();
            let first = edition.saturating_mul(1 << 24);
            outgoing.epochs = outgoing.epochs.max(first).saturating_add(1);
            *stream = SendStream::new(edition, outgoing.epochs);
        }
        stream.has_reports = has_reports;
        stream.window = (self.mail.reader_window(peer, cx.config()) / shares).max(1) as u64;
        (self.state).note_dropped(DropReason::Unconfirmed, "", unconfirmed, cx);
    }

    /// Returns false if there is no path.
    fn send_on_stream(
        &mut self,
        member @ (to, subscription): Member,
        mut batch: Batch,
        is_private: bool,
        cx: &mut Cx<'_, P>,
    ) -> bool {
        let exchange = self.state.exchanges.get(to);
        batch.subscription = subscription;
        batch.version = exchange.map_or_else(|| self.list_version(), |it| it.version());
        if to == self.mail.identity.key() {
            self.on_batch(to, batch, false, cx);
            return true;
        }
        let stream = self.state.outgoing.streams.get(&member);
        let is_answered = stream.is_some_and(|it| it.has_reports);
        let body = (batch.encode().into(), batch.bodies.len());
        self.with_mail(cx, |mail, cx| {
            mail.send_batch(to, body, is_private, is_answered, cx)
        })
    }

    pub(super) fn on_transient_timer(&mut self, cx: &mut Cx<'_, P>) {
        if self.state.outgoing.alarm.fire(cx.now()) {
            self.retry_transient(true, cx);
            self.probe_unacked_streams(Trigger::Timer, cx);
        }
    }

    /// Gives the room that an input has freed to the publications that wait.
    pub(super) fn resume_transient(&mut self, cx: &mut Cx<'_, P>) {
        while core::mem::take(&mut self.state.outgoing.has_credit)
            | self.mail.take_send_path_ready()
        {
            self.retry_transient(false, cx);
        }
    }

    /// Retries the publications that wait. There may be thousands, so those whose subscriptions are
    /// all awaited by earlier ones are passed over.
    fn retry_transient(&mut self, is_timer: bool, cx: &mut Cx<'_, P>) {
        let awaited = core::mem::take(&mut self.state.outgoing.held);
        let mut rest = core::mem::take(&mut self.state.outgoing.waiting);
        while (is_timer || !awaited.is_subset(&self.state.outgoing.held))
            && let Some(pending) = rest.pop_front()
        {
            let outgoing = &mut self.state.outgoing;
            if !(is_timer && pending.depends_on_time()) && pending.awaited.is_subset(&outgoing.held)
            {
                outgoing.waiting.push_back(pending);
            } else {
                self.try_transient(pending, cx);
            }
        }
        let waiting = &mut self.state.outgoing.waiting;
        for pending in core::mem::replace(waiting, rest).into_iter().rev() {
            waiting.push_front(pending);
        }
    }
}
