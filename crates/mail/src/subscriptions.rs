//! Publish and subscribe without a broker.
//!
//! ```text
//!   subscriber                                              publisher
//!   subscribe ──▶ list of interests ─── control items ────▶ saved for each contact
//!                                                                │ match, one member per group
//!   reader ◀── inbox ◀──── one message per subscription ─── outbox ◀── publish
//! ```
//!
//! A *copy* of a publication is an ordinary message whose headers name a subscription. Durability,
//! order, deduplication, gateways and friends are therefore those of the delivery layer. A peer of
//! an earlier version skips the control items, states no interest, and so gets no copy.
//!
//! An *interest* is a subscription as publishers see it. A *member* identifies a subscription by
//! peer and id. An *audience* is the set of candidates for one copy: a single subscription, or a
//! queue group. A *reader* is the application's end of an open subscription. A *transient*
//! publication is neither stored nor retransmitted.
//!
//! A peer's *list* is all of its interests, and an *exchange* keeps the lists in sync with one
//! contact. A subscription that is not durable is suspended while its peer does not answer;
//! metrics and the manual call it *lapsed*. A *pool* is a set of subscriptions that differ only in
//! their peers. Members of a queue group are chosen round robin. A *worker* is a member with
//! `prefetch` *slots*, each of which holds one job.
//!
//! Transient publications to one subscription form a *stream*. The subscriber reports what it has
//! read or lost in a *credit*, and a *probe* is an empty batch that asks for one.
//!
//! | module | contents |
//! |---|---|
//! | `pattern`, `wire` | topics and wildcards; lists of interests and their control items |
//! | `own` | the table of this peer's subscriptions |
//! | `exchange` | keeping the lists of contacts current, and noticing dead subscribers |
//! | `records`, `pulls` | the records of a group's members, which `exchange` passes on |
//! | `index`, `audience` | finding the subscriptions that match a topic |
//! | `subscribing`, `publishing` | the two ends |
//! | `waiting` | publications that wait for room |
//! | `jobs`, `slots`, `report` | the two ends of a work queue, and their control item |
//! | `drops`, `closing` | counting and logging what is dropped; `drain` and `close` |
//! | `unmatched` | noticing publications that were meant for a handler |
//! | `transient`, `batch` | publications that are not stored, and their control item |
//! | `send_stream`, `streams` | the two ends of their streams |

mod audience;
mod batch;
mod closing;
mod commands;
mod drops;
mod error;
mod exchange;
mod index;
mod jobs;
mod own;
mod pattern;
mod publishing;
mod pulls;
mod records;
mod report;
mod send_stream;
mod slots;
mod streams;
mod subscribing;
#[cfg(test)]
mod tests;
mod transient;
mod unmatched;
mod waiting;
mod wire;

use core::time::Duration;
use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::sync::Arc;

use peerglass_core::{Cx, Operation, Saved, Time};

use self::batch::Batch;
pub use self::batch::cost;
pub use self::commands::{Delivery, Publish, Receipt, Reply, Request, Subscribe};
use self::drops::{DropCounts, DropReason};
pub use self::error::{TopicError, TopicErrorKind};
pub(crate) use self::jobs::JOB_ROWS;
use self::records::Page;
use self::report::Report;
use self::waiting::Call;
use self::wire::{Member, Notice};
use crate::envelope::Refusal;
use crate::headers::Headers;
use crate::interface::{State, Tag};
use crate::keys::PublicKey;
use crate::layer;
use crate::mail::Mail;
use crate::paging::Rows;
use crate::sample::Sample;

/// The timers of this layer.
#[derive(Clone, Copy, Debug)]
pub(crate) enum Timer {
    /// The exchange of subscription lists with this contact is due for maintenance.
    Exchange(PublicKey),
    /// Waiting publications may have timed out at this time.
    Publication(Time),
    /// The members of work queues may be due for a poll.
    Jobs,
    /// Waiting transient publications are due for a probe or a timeout.
    Transient,
}

/// The state of this layer.
#[derive(Clone, Debug, Default)]
pub(crate) struct Subscriptions {
    own: own::OwnSubscriptions,
    exchanges: exchange::Exchanges,
    pulls: pulls::Pulls,
    /// Whether the end of a session was logged since the last announcement.
    has_reported_gap: bool,
    /// Whether a publication has checked that a member of the group was reached.
    has_checked_isolation: bool,
    index: index::Index,
    /// The calls that wait for an exchange of lists, with the times at which they were made.
    subscribing: Vec<(Tag, Time)>,
    publishing: VecDeque<(Tag, Time, Publish)>,
    waiting: waiting::Waiting,
    /// Whether this peer has published since its start, other than privately.
    has_published: bool,
    round_robin: publishing::RoundRobin,
    drops: DropCounts,
    /// The receiver and the topic of each [hint](unmatched) since the start.
    hints: BTreeSet<(PublicKey, String)>,
    /// The calls that wait until nothing is left to deliver.
    draining: Vec<Tag>,
    /// The number of publications that have arrived for this peer's subscriptions.
    received: u64,
    jobs: jobs::Jobs,
    slots: slots::Slots,
    outgoing: transient::Outgoing,
    incoming: streams::Incoming,
}

impl Subscriptions {
    /// Restores all but the jobs, which [`Layer::restore_jobs`] adds.
    pub(crate) fn restore(saved: &Saved, now: Time) -> Self {
        Self {
            own: own::OwnSubscriptions::restore(saved, now),
            exchanges: exchange::Exchanges::restore(saved),
            slots: slots::Slots::restore(saved),
            ..Self::default()
        }
    }

    /// Moves the dates of all jobs by `delay`, because the clock was set forward.
    pub(crate) fn postpone<P: Host>(&mut self, delay: Duration, cx: &mut Cx<'_, P>) {
        self.jobs.postpone(delay, cx);
    }

    /// Returns the bytes that [`Self::page_out`] would free.
    pub(crate) fn resident_bytes(&self) -> usize {
        self.jobs.resident_bytes()
    }

    /// Frees the rows of the jobs. All saves so far must be in `rows`.
    pub(crate) fn page_out(&mut self, rows: &Arc<dyn Rows>) {
        self.jobs.page_out(rows);
    }

    pub(crate) fn sample(&self, mail: &Mail, samples: &mut Vec<Sample>) {
        let mut copies = BTreeMap::<u64, usize>::new();
        (mail.unaccepted_copies()).for_each(|it| *copies.entry(it).or_default() += 1);
        let backlog = |id| copies.get(&id).unwrap_or(&0) + self.incoming.unread(id);
        self.own.sample(backlog, samples);
        self.jobs.sample(samples);
        self.outgoing.sample(samples);
        let waiting = (self.waiting.len() + self.outgoing.waiting()) as f64;
        let help = "Publications blocked by backpressure";
        samples.push(Sample::gauge("publications_waiting", help, waiting));
        let help = "Publications that have arrived for this peer's subscriptions";
        samples.push(Sample::counter(
            "publications_received",
            help,
            self.received as f64,
        ));
        self.drops.sample(samples);
    }

    /// Returns whether lists are exchanged with each new contact. A group's members keep them for
    /// each other.
    fn is_in_use(&self, mail: &Mail) -> bool {
        self.own.has_subscribed || self.has_published || mail.is_in_group()
    }

    /// Counts and logs publications that have missed a subscription. `topic` is empty if unknown.
    fn note_dropped<P: Host>(
        &mut self,
        cause: DropReason,
        topic: &str,
        count: usize,
        cx: &mut Cx<'_, P>,
    ) {
        if record_dropped(cause, count, cx) && self.drops.add(cause, false, topic, count as u64) {
            cx.emit(P::notice(drops::line(cause, topic, count as u64)));
        }
    }

    /// Does the same with a warning, for what is probably a mistake of the application.
    fn warn_dropped<P: Host>(
        &mut self,
        cause: DropReason,
        topic: &str,
        count: usize,
        cx: &mut Cx<'_, P>,
        text: impl FnOnce() -> String,
    ) {
        if record_dropped(cause, count, cx) && self.drops.add(cause, true, topic, count as u64) {
            let reason = cause.name();
            let text = format!("{} (reason={reason} count={count})", text());
            cx.emit(P::warning(text));
        }
    }

    /// Logs the counts that are not logged yet.
    fn log_dropped<P: Host>(&mut self, cx: &mut Cx<'_, P>) {
        for line in self.drops.take_lines() {
            cx.emit(P::notice(line));
        }
    }
}

/// Writes the record of missed publications, and returns whether there are any.
fn record_dropped<P: Host>(cause: DropReason, count: usize, cx: &mut Cx<'_, P>) -> bool {
    if count > 0 && cause.is_legacy_reason() {
        let protocol = "mail";
        let number = 0;
        cx.step(Operation { protocol, number }, |step| {
            let step = step
                .named("publication_missed")
                .with("reason", cause.name());
            step.with("count", count)
        });
    }
    count > 0
}

/// The interface that this layer needs from its host protocol.
pub(crate) trait Host: layer::Host<Subscriptions> {
    fn timer(timer: Timer) -> Self::Timer;
    fn reply(tag: Tag, reply: Reply) -> Self::Event;
    fn warning(text: String) -> Self::Event;
    fn notice(text: String) -> Self::Event;
    /// Returns whether this peer may tell the members of its group of each other.
    fn passes_on_records(layer: &Layer<'_, Self>) -> bool;
}

type Layer<'a, P> = layer::Layer<'a, Subscriptions, P>;

impl<P: Host> Layer<'_, P> {
    pub(crate) fn on_request(&mut self, tag: Tag, request: Request, cx: &mut Cx<'_, P>) {
        match request {
            Request::Subscribe(options) => match self.subscribe(tag, options, cx) {
                Ok(()) => self.state.subscribing.push((tag, cx.now())),
                Err(why) => reply(tag, Reply::Subscribed(Err(why)), cx),
            },
            Request::Unsubscribe(name) => {
                let existed = self.unsubscribe(&name, cx);
                reply(tag, Reply::Unsubscribed(existed), cx);
            }
            Request::Publish(publish) => {
                if let Err(why) = publishing::check(&publish, cx.config()) {
                    return reply(tag, Reply::Published(Err(why)), cx);
                }
                self.request_lists(publish.draft.is_private, cx);
                let call = (tag, cx.now(), publish);
                self.state.publishing.push_back(call);
            }
            Request::Read(receipt) => self.on_read(receipt, cx),
            Request::Begun(number) => self.state.slots.read(number, cx),
            Request::Begin(number) => self.ask_to_begin(tag, number, cx),
            Request::Drain => self.state.draining.push(tag),
            Request::TryDrain => self.try_drain(tag, cx),
            Request::Misdirected(topic) => self.note_misdirected(&topic, cx),
        }
        self.resume_waiting(cx);
    }

    pub(crate) fn on_timer(&mut self, timer: Timer, cx: &mut Cx<'_, P>) {
        match timer {
            Timer::Exchange(peer) => self.on_exchange_timer(peer, cx),
            Timer::Publication(at) => self.time_out_publications(at, cx),
            Timer::Jobs => self.on_jobs_timer(cx),
            Timer::Transient => self.on_transient_timer(cx),
        }
    }

    /// Does the periodic work, at the start and at each announcement.
    pub(crate) fn maintain(&mut self, cx: &mut Cx<'_, P>) {
        self.state.log_dropped(cx);
        self.state.drops.begin_period();
        self.maintain_streams();
        self.maintain_exchanges(cx);
        self.maintain_records(cx);
        self.state.has_reported_gap = false;
        let members = BTreeSet::from_iter(self.interests().map(|(peer, it)| (peer, it.id)));
        self.state.round_robin.retain(&members);
        self.probe_unacked_streams(transient::Trigger::Maintenance, cx);
        self.state.outgoing.retain(&members);
        self.maintain_jobs(cx);
        self.maintain_slots(cx);
        self.resume_waiting(cx);
    }

    /// Uses the room and the slots that an input may have freed.
    pub(crate) fn after_input(&mut self, cx: &mut Cx<'_, P>) {
        self.resume_transient(cx);
        self.admit_publications(cx);
        self.dispatch_jobs(cx);
        self.check_drained(cx);
    }

    pub(crate) fn abandon(&mut self, tag: Tag, cx: &mut Cx<'_, P>) {
        self.state.subscribing.retain(|it| it.0 != tag);
        self.state.publishing.retain(|it| it.0 != tag);
        self.state.draining.retain(|it| *it != tag);
        self.state.waiting.remove(tag);
        self.abandon_transient(tag, cx);
        self.close_subscriptions(|reader| reader == tag, cx);
    }

    /// Sees every event of the delivery layer, and returns those that are not copies.
    pub(crate) fn intercept(
        &mut self,
        (event, mut headers): (crate::Event, Headers),
        cx: &mut Cx<'_, P>,
    ) -> Option<(crate::Event, Headers)> {
        match event {
            crate::Event::Letter(letter) if headers.subscription.is_some() => {
                self.on_copy(letter, headers, cx);
                return None;
            }
            crate::Event::Letter(ref letter) => {
                headers.has_subscriber = self.is_subscribed_to(&letter.topic);
            }
            crate::Event::Heard { ref topic, .. } | crate::Event::Asked { ref topic, .. } => {
                headers.has_subscriber = self.is_subscribed_to(topic);
            }
            crate::Event::Progress { to, state, .. } => self.note_progress(to, state, cx),
            _ => {}
        }
        Some((event, headers))
    }

    fn is_subscribed_to(&mut self, topic: &str) -> bool {
        if self.state.own.interests().next().is_none() {
            return false;
        }
        self.refresh_index();
        let me = self.mail.identity.key();
        let index = &self.state.index;
        // This peer's own subscriptions come first in a pool.
        let is_own = |pool| {
            index
                .pool(pool)
                .members
                .first()
                .is_some_and(|member| member.0 == me)
        };
        index.matching(topic).into_iter().any(is_own)
    }

    /// Counts the copies that have failed, because no caller watches them.
    fn note_progress(&mut self, to: PublicKey, state: State, cx: &mut Cx<'_, P>) {
        if state == State::Delivered {
            self.state.exchanges.heard(to, cx.now());
            self.recheck_workers_of(to);
        }
        for (topic, state) in self.mail.upcalls.take_failed_copies() {
            let cause = match state {
                State::Expired => DropReason::Expired,
                State::Refused(Refusal::TooLong) => DropReason::TooLong,
                State::Refused(_) => DropReason::Undeliverable,
                _ => DropReason::Ended,
            };
            self.state.note_dropped(cause, &topic, 1, cx);
        }
    }

    fn note_misdirected(&mut self, topic: &str, cx: &mut Cx<'_, P>) {
        self.state.warn_dropped(DropReason::Misdirected, topic, 1, cx, || {
            format!(
                "an item on {topic:?} waits unread, because this peer receives only another kind on \
                 that topic: a subscription gets what is published, and a handler what is sent"
            )
        });
    }

    /// Completes the calls for which all contacts have answered or timed out.
    fn resume_waiting(&mut self, cx: &mut Cx<'_, P>) {
        let now = cx.now();
        let layer = &mut *self.state;
        let is_due = |it: &mut (Tag, Time)| !layer.exchanges.delay_subscribing(it.1, now);
        for (tag, _) in Vec::from_iter(layer.subscribing.extract_if(.., is_due)) {
            self.start_reading(tag, cx);
        }
        while let Some((_, since, _)) = self.state.publishing.front()
            && !self.state.exchanges.delay_publishing(*since, now)
            && !self.awaits_records(*since, now)
            && let Some((tag, _, publish)) = self.state.publishing.pop_front()
        {
            // This handler may have changed the audiences on which earlier publish calls are
            // blocked.
            self.admit_publications(cx);
            let deadline = publish.timeout.map(|timeout| now + timeout);
            match publish.transient.is_empty() {
                true => self.try_publish(tag, Call { publish, deadline }, cx),
                false => self.publish_transient(tag, Call { publish, deadline }, cx),
            }
            self.state.waiting.set_timer(cx);
        }
    }
}

fn reply<P: Host>(tag: Tag, reply: Reply, cx: &mut Cx<'_, P>) {
    cx.emit(P::reply(tag, reply));
}

/// Decodes a control item, for the fuzzer.
///
/// # Panics
///
/// If it does not survive a round trip.
pub fn check_decoder(bytes: &[u8]) {
    if let Ok(notice) = Notice::decode(bytes) {
        assert_eq!(Notice::decode(&notice.encode()), Ok(notice));
    }
    if let Ok(page) = Page::decode(bytes) {
        assert_eq!(Page::decode(&page.encode()), Ok(page));
    }
    if let Ok(report) = Report::decode(bytes) {
        assert_eq!(Report::decode(&report.encode()), Ok(report));
    }
    if let Ok(batch) = Batch::decode(&bytes.to_vec().into()) {
        assert_eq!(Batch::decode(&batch.encode().into()), Ok(batch));
    }
}
