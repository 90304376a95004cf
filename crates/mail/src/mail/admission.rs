//! [`Admission`]: the sends that wait for room in the outbox.
//!
//! They are admitted in the order of their *tickets* (sequence numbers). A contact that is at its
//! own limit is skipped, so that one offline receiver does not block the others. Shared capacity is
//! reserved for the first send in the queue, so that small messages cannot starve a large one.
//!
//! Messages to offline or slow contacts can use up the shared capacity. Each contact therefore also
//! has a fair *share*, which it may use even when the outbox is full, so the outbox can grow to
//! twice its limits.
//!
//! Nothing is saved, and the queue needs no bound: each entry has a caller that waits for it.

use std::collections::{BTreeMap, BTreeSet};

use peerglass_core::{Cx, Time};

use super::Mail;
use crate::config::Config;
use crate::envelope::Id;
use crate::headers::Headers;
use crate::interface::{Draft, Tag, Unsent};
use crate::keys::PublicKey;
use crate::sample::Sample;

/// A message that is not in the outbox yet.
#[derive(Clone, Debug)]
pub struct Outgoing {
    tag: Tag,
    pub(crate) to: PublicKey,
    pub(crate) draft: Draft,
    headers: Headers,
}

impl Outgoing {
    /// Creates a send. `tag` is returned in the `Queued` or `Refused` event that completes it.
    #[must_use]
    pub const fn new(tag: Tag, to: PublicKey, draft: Draft, headers: Headers) -> Self {
        Self {
            tag,
            to,
            draft,
            headers,
        }
    }
}

#[derive(Clone, Debug)]
struct Waiting {
    send: Outgoing,
    /// The refusal to report if it stops waiting.
    why: Unsent,
    deadline: Option<Time>,
    /// See [`Mail::deduplication_id`].
    id: Option<Id>,
}

/// The waiting sends by receiver and ticket, and their indexes.
#[derive(Clone, Debug, Default)]
pub(crate) struct Admission {
    sends: BTreeMap<(PublicKey, Tag), Waiting>,
    /// The first ticket of each receiver.
    heads: BTreeSet<(Tag, PublicKey)>,
    ids: BTreeSet<(PublicKey, Id, Tag)>,
    deadlines: BTreeSet<(Time, PublicKey, Tag)>,
    /// The deadlines of the pending timers. Timers cannot be cancelled, so sends share them.
    timers: BTreeSet<Time>,
}

impl Admission {
    pub(super) fn sample(&self, samples: &mut Vec<Sample>) {
        let help = "Sends blocked on a full outbox";
        let count = self.sends.len();
        samples.push(Sample::gauge("sends_waiting", help, count as f64));
    }

    pub(crate) fn is_empty(&self) -> bool {
        self.sends.is_empty()
    }

    pub(crate) fn has_any(&self, to: PublicKey) -> bool {
        self.head(to).is_some()
    }

    /// Returns the time for which the caller has to set a timer, unless one fires by then.
    pub(crate) fn next_timer(&mut self) -> Option<Time> {
        let &(deadline, ..) = self.deadlines.first()?;
        let is_earliest = self.timers.first().is_none_or(|set| deadline < *set);
        (is_earliest && self.timers.insert(deadline)).then_some(deadline)
    }

    fn head(&self, to: PublicKey) -> Option<(Tag, PublicKey)> {
        let (&(_, ticket), _) = self.sends.range((to, 0)..=(to, Tag::MAX)).next()?;
        Some((ticket, to))
    }

    fn first_with_id(&self, to: PublicKey, id: Id) -> Option<Tag> {
        Some(self.ids.range((to, id, 0)..=(to, id, Tag::MAX)).next()?.2)
    }

    fn insert(&mut self, ticket: Tag, waiting: Waiting) {
        let to = waiting.send.to;
        // Tickets from several threads may arrive out of order.
        if let Some(head) = self.head(to) {
            self.heads.remove(&head);
        }
        self.ids.extend(waiting.id.map(|id| (to, id, ticket)));
        self.deadlines
            .extend(waiting.deadline.map(|at| (at, to, ticket)));
        self.sends.insert((to, ticket), waiting);
        self.heads.extend(self.head(to));
    }

    fn remove(&mut self, to: PublicKey, ticket: Tag) -> Option<Waiting> {
        let waiting = self.sends.remove(&(to, ticket))?;
        if self.heads.remove(&(ticket, to)) {
            self.heads.extend(self.head(to));
        }
        if let Some(id) = waiting.id {
            self.ids.remove(&(to, id, ticket));
        }
        if let Some(at) = waiting.deadline {
            self.deadlines.remove(&(at, to, ticket));
        }
        Some(waiting)
    }
}

impl Mail {
    /// Queues a message, refuses it, or lets it wait for room.
    pub(crate) fn send_or_wait(
        &mut self,
        ticket: Tag,
        send: Outgoing,
        deadline: Option<Time>,
        cx: &mut Cx<'_, Self>,
    ) {
        let id = self.deduplication_id(send.to, &send.draft);
        let config = cx.config();
        let is_repeat = id.is_some_and(|id| self.outbox.find(send.to, id).is_some());
        match self.check_admission(send.to, &send.draft, config) {
            Err(why @ Unsent::Full { .. }) if !is_repeat => {
                if let Some(why) = permanent_refusal(&send.draft, &why, config) {
                    return self.refuse_draft(send.tag, why, cx);
                }
                let waiting = Waiting {
                    send,
                    why,
                    deadline,
                    id,
                };
                self.admission.insert(ticket, waiting);
            }
            _ => self.queue_message(send.tag, send.to, send.draft, send.headers, cx),
        }
    }

    pub(crate) fn stop_waiting(&mut self, to: PublicKey, ticket: Tag, cx: &mut Cx<'_, Self>) {
        if let Some(Waiting { send, why, .. }) = self.admission.remove(to, ticket) {
            self.refuse_draft(send.tag, why, cx);
        }
    }

    /// Handles the timer that was set for `at`.
    pub(crate) fn time_out_sends(&mut self, at: Time, cx: &mut Cx<'_, Self>) {
        self.admission.timers.remove(&at);
        let due = self.admission.deadlines.iter().copied();
        for (_, to, ticket) in Vec::from_iter(due.take_while(|it| it.0 <= at.max(cx.now()))) {
            self.stop_waiting(to, ticket, cx);
        }
    }

    /// Refuses the sends to a contact that was removed.
    pub(super) fn refuse_sends(&mut self, to: PublicKey, cx: &mut Cx<'_, Self>) {
        while let Some((ticket, _)) = self.admission.head(to)
            && let Some(Waiting { send, .. }) = self.admission.remove(to, ticket)
        {
            self.refuse_draft(send.tag, Unsent::NoContact, cx);
        }
    }

    pub(crate) fn admit_sends(&mut self, cx: &mut Cx<'_, Self>) {
        while let Some((to, ticket)) = self.next_admitted(cx.config())
            && let Some(Waiting { send, id, .. }) = self.admission.remove(to, ticket)
        {
            // Hide the queue, or `check_admission` would make this send yield to later ones.
            let behind = core::mem::take(&mut self.admission);
            self.queue_message(send.tag, to, send.draft, send.headers, cx);
            self.admission = behind;
            if let Some(id) = id.filter(|id| self.outbox.find(to, *id).is_some()) {
                self.admit_repeats(to, id, cx);
            }
        }
    }

    /// Ends the waits of the sends that repeat a message in the outbox, and so need no room.
    fn admit_repeats(&mut self, to: PublicKey, id: Id, cx: &mut Cx<'_, Self>) {
        while let Some(ticket) = self.admission.first_with_id(to, id)
            && let Some(Waiting { send, .. }) = self.admission.remove(to, ticket)
        {
            self.queue_message(send.tag, to, send.draft, send.headers, cx);
        }
    }

    /// Returns the receiver and ticket of a send whose wait is over.
    pub(crate) fn next_admitted(&self, config: &Config) -> Option<(PublicKey, Tag)> {
        let first = self.first_waiting(config)?;
        let is_over = |head @ &(ticket, to): &(Tag, PublicKey)| {
            let draft = &self.admission.sends[&(to, ticket)].send.draft;
            let is_full = matches!(self.check(to, draft, config), Err(Unsent::Full { .. }));
            !is_full && (*head == first || self.is_within_share(to, 1, draft.length(), config))
        };
        let (ticket, to) = self.admission.heads.iter().copied().find(is_over)?;
        Some((to, ticket))
    }

    /// Like `check`, but also refuses a message that would take the room an earlier send waits for.
    pub(super) fn check_admission(
        &self,
        to: PublicKey,
        draft: &Draft,
        config: &Config,
    ) -> Result<(), Unsent> {
        self.check(to, draft, config)?;
        if self.may_bypass_waiting(to, 1, draft.length(), config) {
            return Ok(());
        }
        let scope = "and the remaining room is reserved for a send that waits";
        let waiting = self.outbox.open();
        Err(Unsent::Full { waiting, scope })
    }

    /// Returns whether `count` new messages of `bytes` in all need not yield to a waiting send.
    pub(super) fn may_bypass_waiting(
        &self,
        to: PublicKey,
        count: usize,
        bytes: usize,
        config: &Config,
    ) -> bool {
        self.first_waiting(config).is_none()
            || (!self.admission.has_any(to) && self.is_within_share(to, count, bytes, config))
    }

    /// Returns whether `count` more messages of `bytes` in total fit into a contact's fair share. A
    /// responsive contact with an empty queue may take one message up to the outbox's size.
    pub(super) fn is_within_share(
        &self,
        to: PublicKey,
        count: usize,
        bytes: usize,
        config: &Config,
    ) -> bool {
        let Some(contact) = self.contacts.get(to) else {
            return false;
        };
        let contacts = self.contacts.known.len();
        let open = contact.open.len() + count;
        let fits = |own, all, limit| fits_share(own, all, limit, contacts);
        let is_first = open == 1 && contact.is_live() && open <= config.all && bytes <= config.room;
        is_first
            || fits(open, self.outbox.open() + count, config.all)
                && fits(
                    self.outbox.bytes_for(to) + bytes,
                    self.outbox.bytes() + bytes,
                    config.room,
                )
    }

    /// Returns the earliest send whose receiver is below its own limit. The outbox has room for
    /// only `all / each` receivers at that limit, so the search is short.
    pub(super) fn first_waiting(&self, config: &Config) -> Option<(Tag, PublicKey)> {
        let has_room = |to| self.has_room_in_queue(to, 1, config);
        self.admission
            .heads
            .iter()
            .copied()
            .find(|head| has_room(head.1))
    }
}

/// Returns whether `own` is within an equal share of `limit`, and `all` within twice that limit.
pub(crate) const fn fits_share(own: usize, all: usize, limit: usize, parties: usize) -> bool {
    own <= limit / parties && all <= limit.saturating_mul(2)
}

/// Returns the refusal for a message that would not fit even into an empty outbox. `full` is the
/// error that it has just caused.
fn permanent_refusal(draft: &Draft, full: &Unsent, config: &Config) -> Option<Unsent> {
    let length = draft.length();
    let limit = config.room;
    if length > limit {
        Some(Unsent::TooLong { length, limit })
    } else if draft.is_private && !config.has_private() {
        Some(Unsent::NoPrivateCarrier)
    } else {
        (config.each.min(config.all) == 0).then(|| full.clone())
    }
}

#[cfg(test)]
pub(super) mod tests {
    use core::time::Duration;

    use super::*;
    use crate::credits::tests::machine::{DAY, Machine};
    use crate::{Command, endpoint, flow};

    /// Leaves one byte of room, with a message to `to`.
    pub(in crate::mail) fn fill(host: &mut Machine, to: PublicKey) {
        host.config.room = 5;
        let tag = 0;
        let draft = draft();
        host.command(Command::Send { tag, to, draft }.into());
    }

    /// Starts a send, and asserts that it waits.
    pub(in crate::mail) fn wait(host: &mut Machine, to: PublicKey, ticket: Tag) {
        let message = Box::new(Outgoing::new(ticket, to, draft(), Headers::default()));
        let timeout = Some(DAY);
        let send = flow::Command::Send {
            ticket,
            message,
            timeout,
        };
        host.command(endpoint::Command::Flow(send));
        assert!(host.endpoint.mail.admission.has_any(to));
    }

    fn draft() -> Draft {
        Draft {
            body: "four".into(),
            ..Draft::default()
        }
    }

    #[test]
    fn waiting_sends_share_a_timer_and_are_removed_with_their_contact() {
        let (mut host, other) = Machine::pair();
        let to = other.key();
        fill(&mut host, to);
        for ticket in [2, 1, 3] {
            wait(&mut host, to, ticket);
            host.now += Duration::from_secs(1);
        }
        assert_eq!(host.endpoint.mail.admission.heads, [(1, to)].into());
        host.command(Command::Remove(to).into());
        let left = &host.endpoint.mail.admission;
        assert!(left.sends.is_empty() && left.heads.is_empty() && left.deadlines.is_empty());
        assert_eq!(left.timers.len(), 1);
    }
}
