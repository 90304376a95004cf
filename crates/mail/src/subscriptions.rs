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

mod commands;
mod error;
mod exchange;
mod own;
mod pattern;
mod publishing;
mod subscribing;
#[cfg(test)]
mod tests;
mod waiting;
mod wire;

use std::collections::{BTreeMap, VecDeque};

use peerglass_core::{Cx, Operation, Saved, Time};

pub use self::commands::{Publish, Reply, Request, Subscribe};
pub use self::error::{TopicError, TopicErrorKind};
use self::waiting::Call;
pub use self::wire::check_decoder;
use crate::endpoint::{self, Endpoint, Tag};
use crate::sample::Sample;
use crate::{Id, Public, Refusal, State};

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
}

impl Subscriptions {
    pub(crate) fn restore(saved: &Saved) -> Self {
        Self {
            own: own::Own::restore(saved),
            links: exchange::Links::restore(saved),
            ..Self::default()
        }
    }

    pub(crate) fn sample(&self, samples: &mut Vec<Sample>) {
        self.own.sample(samples);
        self.waiting.sample(samples);
        let help = "Publications that were refused, or did not reach a subscription";
        for (reason, count) in &self.missed {
            let sample = Sample::counter("publications_missed", help, *count as f64);
            samples.push(sample.with("reason", *reason));
        }
    }

    /// Returns whether lists are exchanged with each new contact.
    fn is_in_use(&self) -> bool {
        self.own.has_subscribed || self.has_published
    }

    fn note_missed(&mut self, reason: &'static str, cx: &mut Cx<'_, Endpoint>) {
        *self.missed.entry(reason).or_default() += 1;
        let (protocol, number) = ("mail", 0);
        cx.step(Operation { protocol, number }, |step| {
            step.named("publication_missed").with("reason", reason)
        });
    }
}

impl Endpoint {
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
                if let Err(why) = publishing::check(&publish.draft, cx.config()) {
                    return reply(tag, Reply::Published(Err(why)), cx);
                }
                self.link_for_publishing(publish.draft.is_private, cx);
                let call = (tag, cx.now(), publish);
                self.subscriptions.publishing.push_back(call);
            }
        }
        self.resume_waiting(cx);
    }

    /// Does the periodic work, at the start and at each announcement.
    pub(crate) fn review_subscriptions(&mut self, cx: &mut Cx<'_, Self>) {
        self.review_links(cx);
        self.review_groups();
        self.resume_waiting(cx);
    }

    pub(crate) fn abandon_for_subscriptions(&mut self, tag: Tag, cx: &mut Cx<'_, Self>) {
        self.subscriptions.subscribing.retain(|it| it.0 != tag);
        self.subscriptions.publishing.retain(|it| it.0 != tag);
        self.subscriptions.waiting.remove(tag);
        self.close_subscriptions(|reader| reader == tag, cx);
    }

    /// Sees every event of the delivery layer, and returns those that are not copies.
    pub(crate) fn intercept_for_subscriptions(
        &mut self,
        (event, headers): (crate::Event, endpoint::Headers),
        cx: &mut Cx<'_, Self>,
    ) -> Option<(crate::Event, endpoint::Headers)> {
        match event {
            crate::Event::Letter(letter) if headers.subscription.is_some() => {
                self.take_copy(letter, headers, cx);
                return None;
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
        if message.is_some_and(|it| it.headers.subscription.is_some()) {
            self.subscriptions.note_missed(reason, cx);
        }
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
            self.try_publish(tag, Call { publish, deadline }, cx);
            self.subscriptions.waiting.set_timer(cx);
        }
    }
}

fn reply(tag: Tag, reply: Reply, cx: &mut Cx<'_, Endpoint>) {
    let reply = endpoint::Reply::Subscriptions(reply);
    cx.emit(endpoint::Event::Reply(tag, reply));
}
