//! Transient publications, at the publisher: batches that are sent once, without the disk.
//!
//! Each subscription has a *stream* with a window of bytes that its application has not read yet.
//! Some batches ask for a credit, which the subscriber sends when they are read. A publication waits
//! while a window is full, and the publisher then probes, which repairs lost batches and credits. A
//! subscriber that answers no probe is not waited for until it does. The subscriptions with room
//! get a publication at once, so only the caller is held up. `streams` is the subscriber's side.

use core::time::Duration;
use std::collections::{BTreeMap, BTreeSet, VecDeque};

use bytes::Bytes;
use peerglass_core::internal::Alarm;
use peerglass_core::{Cx, Time};

use super::account::Miss;
use super::publishing::Target;
use super::streams::{Batch, Position, cost};
use super::waiting::Call;
use super::{Host, Layer, Member, Publish, Reply, Timer, TopicError, reply};
use crate::keys::Public;
use crate::sample::Sample;
use crate::talk::Tag;

/// The interval between probes while a publication waits.
const TICK: Duration = Duration::from_millis(250);
/// How long at least a publication that skips full subscriptions waits for one that has kept up so
/// far. Any window fills in a burst, so a full one alone does not show that its reader is slow.
const GRACE: Duration = Duration::from_millis(250);

/// The publisher's streams, and the publications that wait for one.
#[derive(Clone, Debug, Default)]
pub(super) struct Outgoing {
    streams: BTreeMap<Member, Stream>,
    waiting: VecDeque<Pending>,
    /// The subscriptions that those wait for. A window can grow without a credit, and later
    /// publications must not overtake them then.
    held: BTreeSet<Member>,
    alarm: Alarm,
    epochs: u64,
}

/// A batch that has not been sent to all its audiences.
#[derive(Clone, Debug)]
struct Pending {
    tag: Tag,
    call: Call,
    /// The audiences that are left. `None`: it has gone to none, and may still be refused.
    owed: Option<BTreeSet<AudienceId>>,
    /// The subscriptions that it waits for. One that goes to all or to none keeps those that have
    /// room again, or other publications could fill them in turns for ever.
    awaited: BTreeSet<Member>,
    /// The number of subscriptions that it has reached.
    count: usize,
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

#[derive(Clone, Copy, Debug, Default)]
struct Stream {
    /// The edition of this peer's card when the stream began.
    edition: u64,
    /// The end of what is sent.
    sent: Position,
    /// The offsets up to which the application has read, and at which a credit was last asked for.
    read: u64,
    asked: u64,
    /// The publications that the subscriber has reported as lost.
    lost: u64,
    probed: Time,
    /// When it counts as stalled, unless it answers before.
    stalls_at: Option<Time>,
    /// Whether it has been skipped, and has not caught up since. It gets no [`GRACE`] then.
    is_slow: bool,
}

/// What a batch would do for one audience.
enum Choice {
    Send(Target),
    Wait,
    Skip,
    Absent,
}

impl Outgoing {
    pub(super) fn sample(&self, samples: &mut Vec<Sample>) {
        let unread: u64 = self
            .streams
            .values()
            .map(|it| it.sent.offset - it.read)
            .sum();
        let help = "Bytes of transient publications that subscribers may not have read";
        samples.push(Sample::gauge("transient_unread_bytes", help, unread as f64));
    }

    pub(super) fn waiting(&self) -> usize {
        self.waiting
            .iter()
            .map(|it| it.call.publish.transient.len())
            .sum()
    }

    /// Returns the publications that have not left, as topics with counts for each audience.
    /// `drain` waits for them, and `close` counts them as dropped.
    pub(super) fn unsent(&self) -> impl Iterator<Item = (&str, usize)> {
        self.waiting.iter().map(|Pending { call, owed, .. }| {
            let count = call.publish.transient.len() * owed.as_ref().map_or(1, BTreeSet::len);
            (call.publish.draft.topic.as_str(), count)
        })
    }

    pub(super) fn abandon(&mut self, tag: Tag) {
        self.waiting.retain(|it| it.tag != tag);
    }

    /// Waits again for a contact that has stalled, because it has been heard.
    pub(super) fn revive(&mut self, who: Public) {
        for (_, stream) in self.streams.range_mut((who, 0)..=(who, u64::MAX)) {
            (stream.stalls_at, stream.probed) = (None, Time::ZERO);
        }
    }

    fn hold<P: Host>(&mut self, pending: Pending, cx: &mut Cx<'_, P>) {
        self.held.extend(&pending.awaited);
        let deadline = pending.call.deadline.unwrap_or(Time::MAX);
        let next = deadline.min(cx.now() + TICK);
        self.alarm.set(next, P::timer(Timer::Transient), cx);
        self.waiting.push_back(pending);
    }

    fn note_slow(&mut self, audience: &[Target]) {
        for target in audience {
            (self.streams.entry(target.member)).and_modify(|it| it.is_slow = true);
        }
    }

    /// Forgets the streams of subscriptions that have ended.
    pub(super) fn retain(&mut self, members: &BTreeSet<Member>) {
        self.streams.retain(|member, _| members.contains(member));
    }
}

impl<P: Host> Layer<'_, P> {
    pub(super) fn publish_transient(&mut self, tag: Tag, call: Call, cx: &mut Cx<'_, P>) {
        let pending = Pending {
            tag,
            call,
            owed: None,
            awaited: BTreeSet::new(),
            count: 0,
        };
        self.try_transient(pending, cx);
    }

    /// Sends a batch to the audiences that have room, and lets it wait for the others. One that may
    /// be refused goes to all or to none.
    fn try_transient(&mut self, mut pending: Pending, cx: &mut Cx<'_, P>) {
        let Call { publish, deadline } = &mut pending.call;
        let (mut audiences, omits_visitor) = self.audiences(publish, cx);
        if let Some(owed) = &pending.owed {
            audiences.retain(|it| owed.contains(&AudienceId::of(it)));
        }
        if publish.skips_full && !publish.waits && deadline.is_none() {
            let peers = audiences.iter().flatten().map(|it| it.member.0);
            let grace = peers.map(|it| self.mail.round_trips(it, cx.config()));
            *deadline = Some(cx.now() + grace.fold(GRACE, Duration::max));
        }
        let is_late = deadline.is_some_and(|at| at <= cx.now());
        let choose = |it: &Vec<Target>| self.choose_member(it, publish, is_late, cx);
        let choices = Vec::from_iter(audiences.iter().map(choose));
        for target in audiences
            .iter()
            .flatten()
            .filter(|it| it.takes_transient && !it.is_absent)
        {
            self.probe_stream(target.member, publish, cx);
        }
        let full = (audiences.iter().zip(&choices)).filter(|it| matches!(it.1, Choice::Wait));
        let full = Vec::from_iter(full.map(|it| it.0));
        let awaited = full.iter().copied().flatten().map(|it| it.member);
        if !full.is_empty() && deadline.is_some() && !publish.skips_full {
            if is_late {
                return self.refuse_transient(pending.tag, publish, full[0][0].member.0, cx);
            }
            pending.awaited.extend(awaited);
            return self.state.outgoing.hold(pending, cx);
        }
        let size = publish.transient.len();
        for (audience, choice) in audiences.iter().zip(choices) {
            match choice {
                Choice::Send(to) => pending.count += usize::from(self.send_batch(&to, publish, cx)),
                Choice::Skip => {
                    self.state.outgoing.note_slow(audience);
                    self.state
                        .note_missed(Miss::Skipped, &publish.draft.topic, size, cx);
                }
                Choice::Absent => {
                    self.state
                        .note_missed(Miss::Absent, &publish.draft.topic, size, cx)
                }
                Choice::Wait => {}
            }
        }
        if pending.owed.is_none() {
            self.note_omissions(publish, audiences.is_empty(), omits_visitor, cx);
        }
        if full.is_empty() {
            return reply(pending.tag, Reply::Published(Ok(pending.count)), cx);
        }
        pending.awaited = awaited.collect();
        pending.owed = Some(full.iter().map(|it| AudienceId::of(it)).collect());
        self.state.outgoing.hold(pending, cx);
    }

    fn refuse_transient(&mut self, tag: Tag, publish: &Publish, who: Public, cx: &mut Cx<'_, P>) {
        self.state.note_missed(
            Miss::Refused,
            &publish.draft.topic,
            publish.transient.len(),
            cx,
        );
        let why = format!(
            "nothing was published to {:?}, because the subscriber {} has not read the earlier \
             ones: allow more time with `wait`, or use `skip_full`",
            publish.draft.topic,
            who.short()
        );
        let why = TopicError::full(why, Some(who));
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
        let stream = |it: &Target| {
            outgoing
                .streams
                .get(&it.member)
                .copied()
                .unwrap_or_default()
        };
        let is_stalled = |it: &Target| stream(it).stalls_at.is_some_and(|at| at <= cx.now());
        let mut present = audience.iter().filter(|it| !it.is_absent);
        let is_answered = present.clone().any(|it| !is_stalled(it));
        // A lost probe must cost no publication, so a stalled one is sent to while it has room.
        let free = (present.clone().filter(|it| !is_answered || !is_stalled(it)))
            .filter(|it| !outgoing.held.contains(&it.member))
            .find(|it| stream(it).sent.offset - stream(it).read < self.window(it.member.0, cx));
        let may_wait = !is_late && (publish.waits || present.any(|it| !stream(it).is_slow));
        match free {
            Some(target) => Choice::Send(target.clone()),
            None if !is_answered => Choice::Absent,
            _ if publish.skips_full && !may_wait => Choice::Skip,
            _ => Choice::Wait,
        }
    }

    /// The streams to one peer share what its path can take at once.
    fn window(&self, who: Public, cx: &Cx<'_, P>) -> u64 {
        let streams = self
            .state
            .outgoing
            .streams
            .range((who, 0)..=(who, u64::MAX));
        (self.mail.burst(who, cx.config()) / streams.count().max(1)).max(1) as u64
    }

    /// Returns whether the subscription has got the batch, as far as this peer knows.
    fn send_batch(&mut self, target: &Target, publish: &Publish, cx: &mut Cx<'_, P>) -> bool {
        if target.group.is_some() {
            self.state.turns.take(target.member);
        }
        if !target.takes_transient {
            return self.send_stored(target, publish, cx);
        }
        let window = self.window(target.member.0, cx);
        let stream = self.stream(target.member);
        let start = stream.sent;
        stream.sent = start.after(&publish.transient);
        let asks = 4 * (stream.sent.offset - stream.asked) >= window;
        if asks {
            stream.asked = stream.sent.offset;
        }
        let batch = self.batch(
            target.member,
            start,
            asks,
            publish,
            publish.transient.clone(),
        );
        self.send_on_stream(target.member.0, batch, publish.draft.is_private, cx)
    }

    /// A subscriber up to 0.1.2 gets stored copies instead, while there is room for them.
    fn send_stored(&mut self, target: &Target, publish: &Publish, cx: &mut Cx<'_, P>) -> bool {
        let (mut one, mut has_sent) = (publish.clone(), false);
        for body in core::mem::take(&mut one.transient) {
            let length = one.draft.topic.len() + body.len();
            one.draft.body = body;
            if self.mail.has_room(target.member.0, length, cx.config()) {
                self.save_copy(target, &one, None, cx);
                has_sent = true;
            } else {
                self.state
                    .note_missed(Miss::Skipped, &publish.draft.topic, 1, cx);
            }
        }
        has_sent
    }

    /// Probes a stream once in a timeout, and more often while it is full or unanswered.
    fn probe_stream(&mut self, member: Member, publish: &Publish, cx: &mut Cx<'_, P>) {
        let (now, (who, _), is_private) = (cx.now(), member, publish.draft.is_private);
        let timeout = self.mail.exchange_timeout(who, cx.config());
        let window = self.window(who, cx);
        let stream = self.stream(member);
        let is_full = stream.sent.offset - stream.read >= window;
        let is_urgent = is_full || stream.stalls_at.is_some();
        if is_full && stream.asked <= stream.read {
            // The window has shrunk, and no credit is due.
            stream.asked = stream.sent.offset;
        } else if now < stream.probed + if is_urgent { timeout / 8 } else { timeout } {
            return;
        }
        let is_stalled = *stream.stalls_at.get_or_insert(now + timeout) <= now;
        // A stalled one is probed only once in a timeout.
        stream.probed = if is_stalled { now + timeout } else { now };
        let sent = stream.sent;
        if is_stalled {
            self.with_mail(cx, |mail, cx| mail.doubt_path(who, is_private, cx));
        }
        let probe = self.batch(member, sent, true, publish, Vec::new());
        self.send_on_stream(who, probe, is_private, cx);
    }

    /// Returns a stream. A subscriber ignores epochs below one that it has seen, so one from a
    /// restored backup begins again when this peer has learned of its later cards.
    fn stream(&mut self, member: Member) -> &mut Stream {
        let edition = self.mail.identity.card(false).number;
        let outgoing = &mut self.state.outgoing;
        let stream = outgoing.streams.entry(member).or_default();
        if stream.edition != edition {
            outgoing.epochs = outgoing
                .epochs
                .max(edition.saturating_mul(1 << 24))
                .saturating_add(1);
            *stream = Stream {
                edition,
                ..Stream::default()
            };
            stream.sent.epoch = outgoing.epochs;
        }
        stream
    }

    fn batch(
        &self,
        (who, subscription): Member,
        start: Position,
        asks: bool,
        publish: &Publish,
        bodies: Vec<Bytes>,
    ) -> Batch {
        let link = self.state.links.get(who);
        Batch {
            // A probe crosses every gateway that subscriptions cross.
            topic: (bodies.first()).map_or_else(String::new, |_| publish.draft.topic.clone()),
            subscription,
            version: link.map_or_else(|| self.list_version(), |it| it.version()),
            start,
            asks,
            is_credit: false,
            headers: publish.headers.clone(),
            bodies,
        }
    }

    /// Handles a credit. Its offset is what the application has read, and its count what was lost.
    pub(super) fn on_credit(&mut self, member: Member, credit: Position, cx: &mut Cx<'_, P>) {
        let stream = self.state.outgoing.streams.get_mut(&member);
        let Some(stream) = stream.filter(|it| it.sent.epoch == credit.epoch) else {
            return;
        };
        stream.read = stream.read.max(credit.offset.min(stream.sent.offset));
        (stream.stalls_at, stream.probed) = (None, cx.now());
        stream.is_slow &= stream.read < stream.asked;
        let lost = credit
            .count
            .min(stream.sent.count)
            .saturating_sub(stream.lost);
        stream.lost += lost;
        self.state.note_missed(Miss::Lost, "", lost as usize, cx);
        self.retry_transient(cx);
    }

    pub(super) fn on_transient_timer(&mut self, cx: &mut Cx<'_, P>) {
        if self.state.outgoing.alarm.fire(cx.now()) {
            self.retry_transient(cx);
        }
    }

    fn retry_transient(&mut self, cx: &mut Cx<'_, P>) {
        let outgoing = &mut self.state.outgoing;
        outgoing.held.clear();
        for pending in core::mem::take(&mut outgoing.waiting) {
            self.try_transient(pending, cx);
        }
    }
}

impl Position {
    /// Returns the position at the end of these publications.
    pub(super) fn after(self, bodies: &[Bytes]) -> Self {
        Self {
            offset: self.offset.saturating_add(cost(bodies) as u64),
            count: self.count.saturating_add(bodies.len() as u64),
            ..self
        }
    }
}
