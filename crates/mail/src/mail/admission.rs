//! [`Admission`]: the sends that wait for room in the outbox.
//!
//! They are admitted in the order of their tickets. A contact that is at its own limit is passed
//! over, so that one absent receiver does not stop the others. The room that all share goes to the
//! first in the queue and to no other send, so that small messages cannot starve a large one.
//!
//! Nothing is saved, and the queue needs no bound: each entry has a caller that waits for it.

use std::collections::BTreeMap;

use peerglass_core::Cx;

use super::Mail;
use crate::headers::Headers;
use crate::keys::Public;
use crate::sample::Sample;
use crate::talk::{Config, Draft, Tag, Unsent};

/// A message that is not in the outbox yet.
#[derive(Clone, Debug)]
pub struct Outgoing {
    tag: Tag,
    pub(crate) to: Public,
    pub(crate) draft: Draft,
    headers: Headers,
}

impl Outgoing {
    /// `tag` is that of the event, `Queued` or `Refused`, that ends the send.
    #[must_use]
    pub const fn new(tag: Tag, to: Public, draft: Draft, headers: Headers) -> Self {
        Self {
            tag,
            to,
            draft,
            headers,
        }
    }
}

/// The waiting sends by receiver and ticket, each with the refusal that it gets if it gives up.
#[derive(Clone, Debug, Default)]
pub(super) struct Admission(BTreeMap<Public, BTreeMap<Tag, (Outgoing, Unsent)>>);

impl Admission {
    pub(super) fn sample(&self, samples: &mut Vec<Sample>) {
        let count: usize = self.0.values().map(BTreeMap::len).sum();
        let help = "Sends that wait for room";
        samples.push(Sample::gauge("sends_waiting", help, count as f64));
    }

    fn remove(&mut self, to: Public, ticket: Tag) -> Option<(Outgoing, Unsent)> {
        let queue = self.0.get_mut(&to)?;
        let removed = queue.remove(&ticket);
        if queue.is_empty() {
            self.0.remove(&to);
        }
        removed
    }
}

impl Mail {
    /// Takes a message, refuses it, or returns true if it waits for room.
    pub(crate) fn send_or_wait(
        &mut self,
        ticket: Tag,
        send: Outgoing,
        cx: &mut Cx<'_, Self>,
    ) -> bool {
        let (tag, config) = (send.tag, cx.config());
        let verdict = self.check(send.to, &send.draft, config);
        match verdict.and_then(|()| self.check_turn(config)) {
            Err(full @ Unsent::Full { .. }) if !self.is_repeat(&send) => {
                let Some(why) = lasting_refusal(&send.draft, &full, config) else {
                    let queue = self.admission.0.entry(send.to).or_default();
                    queue.insert(ticket, (send, full));
                    return true;
                };
                self.refuse_draft(tag, why, cx);
            }
            _ => self.say(tag, send.to, send.draft, send.headers, cx),
        }
        false
    }

    pub(crate) fn stop_waiting(&mut self, to: Public, ticket: Tag, cx: &mut Cx<'_, Self>) {
        if let Some((Outgoing { tag, .. }, why)) = self.admission.remove(to, ticket) {
            self.refuse_draft(tag, why, cx);
        }
    }

    pub(crate) fn admit_sends(&mut self, cx: &mut Cx<'_, Self>) {
        while let Some((to, ticket)) = self.next_admitted(cx.config())
            && let Some((send, _)) = self.admission.remove(to, ticket)
        {
            // `check_turn` must not make it yield to those behind it.
            let behind = core::mem::take(&mut self.admission);
            self.say(send.tag, to, send.draft, send.headers, cx);
            self.admission = behind;
        }
    }

    /// Returns the receiver and ticket of a send whose wait is over.
    pub(crate) fn next_admitted(&self, config: &Config) -> Option<(Public, Tag)> {
        let (ticket, send) = self.first_waiting(config)?;
        let verdict = self.check(send.to, &send.draft, config);
        let waits = matches!(verdict, Err(Unsent::Full { .. })) && !self.is_repeat(send);
        (!waits).then_some((send.to, ticket))
    }

    /// Refuses a new message that would take the room for which an earlier one waits.
    pub(super) fn check_turn(&self, config: &Config) -> Result<(), Unsent> {
        self.first_waiting(config).map_or(Ok(()), |_| {
            let scope = "and the remaining room is reserved for a send that waits";
            let waiting = self.outbox.open();
            Err(Unsent::Full { waiting, scope })
        })
    }

    /// Returns the earliest send whose receiver is below its own limit. Those to a removed contact
    /// come first, because refusing them takes no room.
    fn first_waiting(&self, config: &Config) -> Option<(Tag, &Outgoing)> {
        let is_full = |to| {
            self.people
                .get(to)
                .is_some_and(|it| it.open.len() >= config.each)
        };
        let heads = self
            .admission
            .0
            .values()
            .filter_map(BTreeMap::first_key_value);
        heads
            .map(|(ticket, (send, _))| (*ticket, send))
            .filter(|(_, send)| !is_full(send.to))
            .min_by_key(|(ticket, send)| (self.people.has(send.to), *ticket))
    }

    /// Returns whether the outbox knows the idempotency key, so that the send takes no room.
    fn is_repeat(&self, Outgoing { to, draft, .. }: &Outgoing) -> bool {
        let id = draft
            .key
            .as_ref()
            .map(|key| self.id_of_key(*to, &draft.topic, key));
        id.is_some_and(|id| self.outbox.by_id(*to, id).is_some())
    }
}

/// Returns why even an empty outbox would refuse a message that has found it `full`.
fn lasting_refusal(draft: &Draft, full: &Unsent, config: &Config) -> Option<Unsent> {
    let (length, limit) = (draft.body.len() + draft.topic.len(), config.room);
    if length > limit {
        Some(Unsent::TooLong { length, limit })
    } else if draft.is_private && !config.has_private() {
        Some(Unsent::NoPrivateCarrier)
    } else {
        (config.each.min(config.all) == 0).then(|| full.clone())
    }
}
