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
//! | module | contents |
//! |---|---|
//! | `pattern`, `wire` | topics and wildcards; lists of interests and their control items |
//! | `own` | the table of this peer's subscriptions |
//! | `exchange` | keeping the lists of contacts current, and noticing dead subscribers |
//! | `subscribing`, `publishing` | the two ends |
//! | `waiting` | publications that wait for room |
//! | `jobs`, `slots` | the two ends of a work queue |
//! | `transient`, `streams` | the two ends of publications that are not stored |

mod commands;
mod error;
mod exchange;
mod jobs;
mod own;
mod pattern;
mod publishing;
mod slots;
mod streams;
mod subscribing;
#[cfg(test)]
mod tests;
mod transient;
mod waiting;
mod wire;

use core::time::Duration;
use std::collections::{BTreeMap, BTreeSet, VecDeque};

use peerglass_core::{Cx, Operation, Saved, Time};

pub use self::commands::{Delivery, Publish, Receipt, Reply, Request, Subscribe};
pub use self::error::{TopicError, TopicErrorKind};
pub use self::streams::cost;
use self::waiting::Call;
pub use self::wire::check_decoder;
use crate::endpoint::{self, Endpoint, Tag};
use crate::paging::{Body, Place};
use crate::sample::Sample;
use crate::{Id, Public, Refusal, State};

/// The most warnings between two announcements.
const MAX_WARNINGS: usize = 16;

/// A subscription and its peer. At a subscriber, the peer is a publisher.
type Member = (Public, u64);

/// The state of this layer.
#[derive(Clone, Debug, Default)]
pub(crate) struct Subscriptions {
    own: own::Own,
    links: exchange::Links,
    /// The calls that wait for an exchange of lists, with the times at which they were made.
    subscribing: Vec<(Tag, Time)>,
    publishing: VecDeque<(Tag, Time, Publish)>,
    waiting: waiting::Waiting,
    /// Whether this peer has published since its start, other than privately.
    has_published: bool,
    turns: publishing::Turns,
    /// How many copies did not reach a subscription, by reason.
    missed: BTreeMap<&'static str, u64>,
    /// How many publications have arrived for this peer's subscriptions.
    received: u64,
    /// The reasons and topics of the warnings since the last announcement.
    warned: BTreeSet<(&'static str, String)>,
    jobs: jobs::Jobs,
    slots: slots::Slots,
    outgoing: transient::Outgoing,
    incoming: streams::Incoming,
}

impl Subscriptions {
    pub(crate) fn restore(saved: &Saved) -> Self {
        Self {
            own: own::Own::restore(saved),
            links: exchange::Links::restore(saved),
            jobs: jobs::Jobs::restore(saved),
            ..Self::default()
        }
    }

    pub(crate) fn postpone(&mut self, delay: Duration, cx: &mut Cx<'_, Endpoint>) {
        self.jobs.postpone(delay, cx);
    }

    /// Returns the body of each job, with its place on disk.
    pub(crate) fn bodies(&self) -> impl Iterator<Item = (&Body, Place)> {
        self.jobs.bodies()
    }

    /// Returns whether lists are exchanged with each new contact.
    fn is_in_use(&self) -> bool {
        self.own.has_subscribed || self.has_published
    }

    fn note_missed(&mut self, reason: &'static str, count: usize, cx: &mut Cx<'_, Endpoint>) {
        if count == 0 {
            return;
        }
        let total = self.missed.entry(reason).or_default();
        *total = total.saturating_add(count as u64);
        let (protocol, number) = ("mail", 0);
        cx.step(Operation { protocol, number }, |step| {
            let step = step.named("publication_missed").with("reason", reason);
            step.with("count", count)
        });
    }

    /// Warns the application, once for each reason and topic between two announcements.
    fn warn(
        &mut self,
        reason: &'static str,
        topic: &str,
        cx: &mut Cx<'_, Endpoint>,
        text: impl FnOnce() -> String,
    ) {
        if self.warned.len() < MAX_WARNINGS && self.warned.insert((reason, topic.to_owned())) {
            cx.emit(endpoint::Event::Warning(text()));
        }
    }
}

impl Endpoint {
    pub(crate) fn sample_subscriptions(&self, samples: &mut Vec<Sample>) {
        let layer = &self.subscriptions;
        let mut copies = BTreeMap::<u64, usize>::new();
        (self.mail.unaccepted_copies()).for_each(|it| *copies.entry(it).or_default() += 1);
        let backlog = |id| copies.get(&id).unwrap_or(&0) + layer.incoming.unread(id);
        layer.own.sample(backlog, samples);
        layer.jobs.sample(samples);
        layer.outgoing.sample(samples);
        let waiting = (layer.waiting.len() + layer.outgoing.waiting()) as f64;
        let help = "Publications that wait for room";
        samples.push(Sample::gauge("publications_waiting", help, waiting));
        let help = "Publications that have arrived for this peer's subscriptions";
        samples.push(Sample::counter(
            "publications_received",
            help,
            layer.received as f64,
        ));
        let help = "Publications that were refused, or did not reach a subscription";
        for (reason, count) in &layer.missed {
            let sample = Sample::counter("publications_missed", help, *count as f64);
            samples.push(sample.with("reason", *reason));
        }
    }

    pub(crate) fn on_subscriptions_request(
        &mut self,
        tag: Tag,
        request: Request,
        cx: &mut Cx<'_, Self>,
    ) {
        match request {
            Request::Subscribe(options) => match self.subscribe(tag, options, cx) {
                Ok(()) => self.subscriptions.subscribing.push((tag, cx.now())),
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
                self.link_for_publishing(publish.draft.is_private, cx);
                let call = (tag, cx.now(), publish);
                self.subscriptions.publishing.push_back(call);
            }
            Request::Read(receipt) => self.on_read(receipt, cx),
            Request::Begun(number) => self.subscriptions.slots.begin(number),
            Request::Misdirected(topic) => self.note_misdirected(&topic, cx),
        }
        self.resume_waiting(cx);
    }

    /// Does the periodic work, at the start and at each announcement.
    pub(crate) fn review_subscriptions(&mut self, cx: &mut Cx<'_, Self>) {
        self.subscriptions.warned.clear();
        self.review_streams();
        self.review_links(cx);
        let members = BTreeSet::from_iter(self.interests().map(|(who, it)| (who, it.id)));
        self.subscriptions.turns.retain(&members);
        self.subscriptions.outgoing.retain(&members);
        self.review_jobs(cx);
        self.resume_waiting(cx);
    }

    /// Uses the room and the slots that an input may have freed.
    pub(crate) fn after_input_for_subscriptions(&mut self, cx: &mut Cx<'_, Self>) {
        self.admit_publications(cx);
        self.dispatch_jobs(cx);
    }

    pub(crate) fn abandon_for_subscriptions(&mut self, tag: Tag, cx: &mut Cx<'_, Self>) {
        self.subscriptions.subscribing.retain(|it| it.0 != tag);
        self.subscriptions.publishing.retain(|it| it.0 != tag);
        self.subscriptions.waiting.remove(tag);
        self.subscriptions.outgoing.abandon(tag);
        self.close_subscriptions(|reader| reader == tag, cx);
    }

    /// Sees every event of the delivery layer, and returns those that are not copies.
    pub(crate) fn intercept_for_subscriptions(
        &mut self,
        (event, mut headers): (crate::Event, endpoint::Headers),
        cx: &mut Cx<'_, Self>,
    ) -> Option<(crate::Event, endpoint::Headers)> {
        match event {
            crate::Event::Letter(letter) if headers.subscription.is_some() => {
                self.take_copy(letter, headers, cx);
                return None;
            }
            crate::Event::Letter(ref letter) => {
                let mut own = self.subscriptions.own.interests();
                headers.has_subscriber = own.any(|it| pattern::matches(&it.pattern, &letter.topic));
            }
            crate::Event::Progress { to, id, state } => self.note_progress(to, id, state, cx),
            _ => {}
        }
        Some((event, headers))
    }

    /// Counts the copies that have failed, because no caller watches them.
    fn note_progress(&mut self, to: Public, id: Id, state: State, cx: &mut Cx<'_, Self>) {
        let reason = match state {
            State::Delivered => return self.subscriptions.links.heard(to, cx.now()),
            State::Expired => "expired",
            State::Refused(Refusal::TooLong) => "too_long",
            _ => return,
        };
        let message = self.mail.outbox().by_id(to, id);
        if message.is_some_and(|it| it.headers.plain_copy().is_some()) {
            self.subscriptions.note_missed(reason, 1, cx);
        }
    }

    fn note_misdirected(&mut self, topic: &str, cx: &mut Cx<'_, Self>) {
        self.subscriptions.note_missed("misdirected", 1, cx);
        self.subscriptions.warn("misdirected", topic, cx, || {
            format!(
                "an item on {topic:?} waits unread, because this peer receives only another kind on \
                 that topic: a subscription gets what is published, and a handler what is sent"
            )
        });
    }

    /// Completes the calls for which all contacts have answered or timed out.
    fn resume_waiting(&mut self, cx: &mut Cx<'_, Self>) {
        let (now, layer) = (cx.now(), &mut self.subscriptions);
        let is_due = |it: &mut (Tag, Time)| !layer.links.delay_subscribing(it.1, now);
        for (tag, _) in Vec::from_iter(layer.subscribing.extract_if(.., is_due)) {
            self.start_reading(tag, cx);
        }
        while let Some((_, since, _)) = self.subscriptions.publishing.front()
            && !self.subscriptions.links.delay_publishing(*since, now)
            && let Some((tag, _, publish)) = self.subscriptions.publishing.pop_front()
        {
            // This handler may have changed the audiences at which earlier calls wait.
            self.admit_publications(cx);
            let deadline = publish.timeout.map(|timeout| now + timeout);
            match publish.transient.is_empty() {
                true => self.try_publish(tag, Call { publish, deadline }, cx),
                false => self.publish_transient(tag, Call { publish, deadline }, cx),
            }
            self.subscriptions.waiting.set_timer(cx);
        }
    }
}

fn reply(tag: Tag, reply: Reply, cx: &mut Cx<'_, Endpoint>) {
    let reply = endpoint::Reply::Subscriptions(reply);
    cx.emit(endpoint::Event::Reply(tag, reply));
}
