//! Flow control: a receiver whose inbox is full tells its senders when to resume.
//!
//! ```text
//!   sender                               receiver
//!   message ───────────────────────────▶ no room
//!   requeues its messages ◀─── Full ────
//!   Want, repeated with backoff ───────▶ answers, and queues the sender
//!   sends what fits ◀───────── Room ──── again when the application has accepted enough
//! ```
//!
//! Nothing is saved, and every item may be lost. A sender whose `Want` stays unanswered returns to
//! retransmission, which notices a receiver that has gone.

use core::time::Duration;

use peerglass_core::{Cx, Time};

use super::Mail;
use super::receiving::Origin;
use crate::envelope::{Id, Item, Kind};
use crate::flight::Content;
use crate::headers::Priority;
use crate::keys::PublicKey;
use crate::outbox::Draft;

/// The maximum interval between a sender's `Want` items, unless its path is slower.
const MAX_WANT_INTERVAL: Duration = Duration::from_secs(30);
/// The minimum interval between `Full` items to a sender that has sent no `Want`. Senders up to
/// 0.1.2 ignore `Full`, and would never back off if they kept getting replies from the receiver.
const MIN_FULL_INTERVAL: Duration = Duration::from_secs(8);

/// A sender's flow-control credit at a receiver whose inbox was full.
#[derive(Clone, Copy, Debug, Default)]
pub(super) struct Credit {
    /// The exclusive upper bound on the length of the next body.
    bytes: usize,
    /// The earliest time for the next `Want`.
    pub(super) next_want_at: Option<Time>,
    /// The current interval between `Want` items, for exponential backoff.
    delay: Duration,
    /// Whether the last `Want` still waits for a `Room`.
    is_unanswered: bool,
}

/// A receiver's state for a sender whose message found the inbox full.
#[derive(Clone, Copy, Debug, Default)]
pub(super) struct Refused {
    /// The earliest time for the next `Full`.
    next_full_at: Time,
    /// Whether the sender has sent a `Want`. Then `next_full_at` does not apply.
    has_sent_want: bool,
}

/// A sender that waits for room for a body of `length` bytes.
#[derive(Clone, Copy, Debug)]
pub(super) struct Want {
    peer: PublicKey,
    length: usize,
    is_private: bool,
}

impl Credit {
    /// Returns whether the credit allows `draft` to be sent. Relayed messages need no credit,
    /// because only the application's own go into the inbox.
    pub(super) fn covers(&self, draft: &Draft) -> bool {
        draft.kind != Kind::Own || draft.body.len() < self.bytes
    }

    pub(super) fn spend(&mut self, draft: &Draft) {
        if draft.kind == Kind::Own {
            let bytes = self.bytes.saturating_sub(draft.body.len().max(1));
            *self = Self {
                bytes,
                ..Self::default()
            };
        }
    }
}

/// The sender's side.
impl Mail {
    /// Handles an [`Item::Full`].
    pub(super) fn on_inbox_full(&mut self, peer: PublicKey, id: Id) {
        let flights = self.own_flights(peer);
        let contact = self.contacts.get_mut(peer);
        // Ignore a `Full` for a message that an earlier `Full` has already requeued.
        let Some(contact) = contact.filter(|_| flights.iter().any(|it| it.0 == id)) else {
            return;
        };
        contact.credit = Some(Credit::default());
        for (id, _) in &flights {
            contact.remove_flight(*id);
        }
        for (id, content) in flights {
            self.put_back(peer, id, content);
        }
    }

    /// Handles an [`Item::Room`].
    pub(super) fn on_room(&mut self, peer: PublicKey, bytes: usize) {
        if let Some(credit) = self
            .contacts
            .get_mut(peer)
            .and_then(|contact| contact.credit.as_mut())
        {
            // More room than before, unasked, means that the receiver has taken this sender out of
            // its queue. A duplicate must not cause a `Want`, whose answer could be duplicated too.
            let has_grown = bytes > core::mem::replace(&mut credit.bytes, bytes);
            if !core::mem::take(&mut credit.is_unanswered) && has_grown {
                credit.next_want_at = None;
            }
        }
    }

    pub(super) fn end_credit_pause(&mut self, peer: PublicKey) {
        if let Some(credit) = self
            .contacts
            .get_mut(peer)
            .and_then(|contact| contact.credit.as_mut())
        {
            credit.next_want_at = None;
        }
    }

    /// Clears an elapsed `Want` backoff. Removes the flow-control limit if that `Want` was not
    /// answered, or if no undelivered messages remain.
    pub(super) fn maintain_credit(&mut self, peer: PublicKey, now: Time) {
        if let Some(contact) = self.contacts.get_mut(peer) {
            contact.credit.take_if(|credit| {
                let is_over = credit.next_want_at.take_if(|at| *at <= now).is_some();
                (is_over && credit.is_unanswered) || contact.open.is_empty()
            });
        }
    }

    /// Sends a `Want` if the next message lacks credit, unless a message in flight could still
    /// consume the inbox capacity.
    pub(super) fn ask_for_room(&mut self, peer: PublicKey, cx: &mut Cx<'_, Self>) {
        let Some(draft) = self.blocked_draft(peer, cx) else {
            return;
        };
        let length = draft.body.len();
        let is_private = draft.is_private;
        let timeout = self.exchange_timeout(peer, cx.config());
        self.send_once(
            peer,
            Item::Want { length },
            Priority::Urgent,
            is_private,
            cx,
        );
        if let Some(credit) = self
            .contacts
            .get_mut(peer)
            .and_then(|contact| contact.credit.as_mut())
        {
            credit.delay = (credit.delay * 2).min(MAX_WANT_INTERVAL).max(timeout);
            (credit.next_want_at, credit.is_unanswered) = (Some(cx.now() + credit.delay), true);
        }
    }

    /// Returns the shortest of the messages that are next in their priorities and lack credit.
    fn blocked_draft(&self, peer: PublicKey, cx: &Cx<'_, Self>) -> Option<&Draft> {
        let credit = self
            .contacts
            .get(peer)?
            .credit
            .filter(|credit| credit.next_want_at.is_none())?;
        let heads = Priority::ALL
            .into_iter()
            .filter_map(|priority| self.next_due(peer, priority, cx));
        let blocked = heads.filter_map(|queue_key| self.outbox.get(queue_key.1));
        let blocked = blocked.filter(|it| !credit.covers(it));
        (blocked.min_by_key(|it| it.body.len())).filter(|_| self.own_flights(peer).is_empty())
    }

    fn own_flights(&self, peer: PublicKey) -> Vec<(Id, Content)> {
        let flights = self
            .contacts
            .get(peer)
            .into_iter()
            .flat_map(|contact| &contact.flights);
        let is_own = |(_, content): &(Id, Content)| match content {
            Content::Draft(number) => self
                .outbox
                .get(*number)
                .is_some_and(|draft| draft.kind == Kind::Own),
            Content::Call => false,
        };
        flights
            .map(|(id, flight)| (*id, flight.content))
            .filter(is_own)
            .collect()
    }
}

/// The receiver's side.
impl Mail {
    /// Tells the sender of a message of `length` bytes that the inbox is full, if that is why the
    /// message was not taken.
    pub(super) fn report_inbox_full(
        &mut self,
        origin: Origin,
        (id, length): (Id, usize),
        cx: &mut Cx<'_, Self>,
    ) {
        let is_full = length >= self.inbox.credit(cx.config().room);
        if let Some(path) = origin.path.filter(|_| is_full)
            && let Some(refused) = self.contacts.get_mut(origin.peer).map(|it| &mut it.refused)
            && (refused.has_sent_want || refused.next_full_at <= cx.now())
        {
            refused.next_full_at = cx.now() + MIN_FULL_INTERVAL;
            self.send_unreliable(origin.peer, vec![Item::Full { id }], path, cx);
        }
    }

    /// Handles an [`Item::Want`].
    pub(super) fn on_want(&mut self, origin: Origin, length: usize, cx: &mut Cx<'_, Self>) {
        let peer = origin.peer;
        let bytes = self.inbox.credit(cx.config().room);
        let (Some(path), Some(contact)) = (origin.path, self.contacts.get_mut(peer)) else {
            return;
        };
        contact.refused.has_sent_want = true;
        let is_private = cx.config().is_private(path);
        let want = Want {
            peer,
            length,
            is_private,
        };
        match self.wants.iter().position(|it| it.peer == peer) {
            Some(at) if length < bytes => drop(self.wants.remove(at)),
            Some(at) => self.wants[at] = want,
            None => self.wants.extend((length >= bytes).then_some(want)),
        }
        self.send_unreliable(peer, vec![Item::Room { bytes }], path, cx);
    }

    /// Divides the free room among the senders that wait for it, in their order.
    pub(super) fn offer_room(&mut self, cx: &mut Cx<'_, Self>) {
        let mut free = self.inbox.credit(cx.config().room);
        let share = free / self.wants.len().max(1);
        for want in core::mem::take(&mut self.wants) {
            if want.length < free {
                let bytes = share.max(want.length + 1).min(free);
                free -= bytes - 1;
                let room = Item::Room { bytes };
                self.send_once(want.peer, room, Priority::Urgent, want.is_private, cx);
            } else if self.contacts.has(want.peer) {
                self.wants.push(want);
            }
        }
    }
}
