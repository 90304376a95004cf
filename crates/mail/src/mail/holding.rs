//! Store and forward, the sender's side: friends hold messages for contacts who cannot be reached.
//!
//! ```text
//!   alice ──hold this for bob──▶ carol            bob is offline
//!   alice ◀──────stored ack───── carol            alice sees: held by carol
//!                                carol ──▶ bob    hours later; alice may be offline now
//!                                carol ◀── bob    stored ack; carol deletes it
//!   alice ◀── carol ◀──stored ack, for alice ── bob
//! ```
//!
//! A held envelope is encrypted for its receiver: the friend sees its recipient, length, lifetime
//! and priority. It is an ordinary message on each leg, and is delivered once, because the inner
//! message has its own id.
//!
//! Every friend that is online gets a copy, since the sender cannot know which of them reaches the
//! receiver. Only the receiver's acknowledgement completes a message. Until then the sender repeats
//! its requests with exponential backoff: a friend may have refused or lost the copy, the
//! receiver's key may have expired, or the acknowledgement may be lost. `forwarding` has the
//! friend's side.

mod progress;

use core::iter;
use core::time::Duration;
use std::sync::Arc;

use bytes::Bytes;
use peerglass_core::Cx;

pub(super) use self::progress::Progress;
use super::Mail;
use super::contacts::ContactState;
use crate::envelope::{Id, Item, Kind, Refusal};
use crate::flight::LARGE;
use crate::interface::State;
use crate::keys::PublicKey;
use crate::outbox::{Attributes, Draft, QueueKey, Way};

/// The maximum number of pending hold requests per friend.
const MAX_PENDING_HOLDS: usize = 20;
/// Maximum number of announcements between two repetitions.
const LONGEST_BACKOFF: u32 = 30;
/// The byte budget for one batch of repeated hold requests. The last message may exceed it.
const REPEATED_BYTES: usize = 4 * LARGE;

/// The backoff between repeated hold requests, counted in announcements.
#[derive(Clone, Copy, Debug, Default)]
pub(super) struct Backoff {
    /// The number of announcements since the last repetition.
    announcements: u32,
    /// The number of announcements from the last repetition to the next.
    interval: u32,
}

impl Backoff {
    /// Counts an announcement, and returns whether a repetition is due.
    fn is_due(&mut self) -> bool {
        self.announcements += 1;
        let is_due = self.announcements >= self.interval;
        if is_due {
            (self.announcements, self.interval) =
                (0, (self.interval * 2).clamp(1, LONGEST_BACKOFF));
        }
        is_due
    }
}

/// Returns the id of the message that asks `friend` to hold, for `to`, the acknowledgement of the
/// forwarded message `id`. The function is its own inverse, by which the friend recovers `id`.
pub(super) fn hold_id(friend: PublicKey, to: PublicKey, id: Id) -> Id {
    let id = id.xor(&friend.to_bytes()[..16]);
    id.xor(&to.to_bytes()[16..])
}

impl Mail {
    /// Asks friends to hold the queued messages of all contacts that are away.
    pub(super) fn request_all_holds(&mut self, cx: &mut Cx<'_, Self>) {
        for peer in self.contacts.select_active(|it| self.needs_friends(it, cx)) {
            self.request_holds(peer, cx);
        }
    }

    /// Asks each friend that is online to hold the next messages for `peer` that it has not been
    /// asked for yet.
    pub(super) fn request_holds(&mut self, peer: PublicKey, cx: &mut Cx<'_, Self>) {
        for friend in self.friends_for(peer, cx) {
            for queue_key in self.take_unrequested(friend, peer) {
                self.request_hold(friend, peer, queue_key, cx);
            }
        }
    }

    /// Returns the next messages for `peer` that `friend` has not been asked to hold, as far as it
    /// has free slots. The caller has to request them.
    fn take_unrequested(&mut self, friend: PublicKey, peer: PublicKey) -> Vec<QueueKey> {
        let slots = self.free_hold_slots(friend);
        let open = self.contacts.get(peer).map(|it| &it.open);
        let unexamined = iter::from_fn(|| self.hold_progress.advance(friend, peer, open?));
        let is_new = |it: &Draft| is_holdable(it) && self.outbox.hold_request(friend, it).is_none();
        let new = unexamined.filter(|queue_key| self.outbox.get(queue_key.1).is_some_and(is_new));
        new.take(slots).collect()
    }

    /// Counts an announcement, and repeats the requests for `peer` if the backoff is over.
    pub(super) fn repeat_holds_if_due(&mut self, peer: PublicKey, cx: &mut Cx<'_, Self>) {
        if self
            .contacts
            .get(peer)
            .is_some_and(|it| self.needs_friends(it, cx))
            && self
                .contacts
                .get_mut(peer)
                .is_some_and(|it| it.backoff.is_due())
        {
            self.repeat_holds(peer, cx);
        }
        self.request_holds(peer, cx);
    }

    /// Repeats the hold requests for the oldest messages to `peer`. Those that a friend refused as
    /// full go first.
    fn repeat_holds(&mut self, peer: PublicKey, cx: &mut Cx<'_, Self>) {
        for friend in self.friends_for(peer, cx) {
            let room = self.free_hold_slots(friend);
            let mut queue_keys = self.take_refused(friend, peer);
            let others = self
                .holdable(peer)
                .filter(|(queue_key, _)| !queue_keys.contains(queue_key));
            let others = limit_to_repeated_bytes(others.take(room - queue_keys.len()));
            queue_keys.extend(others);
            for queue_key in queue_keys {
                self.request_hold(friend, peer, queue_key, cx);
            }
        }
    }

    /// Returns the next batch of the messages for `peer` that `friend` has refused as full. The
    /// caller has to request them.
    fn take_refused(&mut self, friend: PublicKey, peer: PublicKey) -> Vec<QueueKey> {
        let had_no_room = |(_, draft): &(QueueKey, &Draft)| {
            let request = self.outbox.hold_request(friend, draft);
            let request = request.and_then(|number| self.outbox.get(number));
            request.is_some_and(|it| it.state == State::Refused(Refusal::Full))
        };
        let refused = self.holdable(peer).filter(had_no_room);
        let batch = limit_to_repeated_bytes(refused.take(self.free_hold_slots(friend) / 2));
        if !batch.is_empty() {
            self.hold_progress.note_retry(friend, peer);
        }
        batch
    }

    /// Sends `friend` the next batches of refused messages, once it has taken all earlier ones.
    fn continue_retries(&mut self, friend: PublicKey, cx: &mut Cx<'_, Self>) {
        if self.free_hold_slots(friend) == MAX_PENDING_HOLDS {
            for peer in self.hold_progress.take_retried(friend) {
                if self.friends_for(peer, cx).contains(&friend) {
                    for queue_key in self.take_refused(friend, peer) {
                        self.request_hold(friend, peer, queue_key, cx);
                    }
                }
            }
        }
    }

    /// Forgets all requests to hold messages for `peer`, so that each is made again.
    pub(super) fn reset_holds(&mut self, peer: PublicKey, cx: &mut Cx<'_, Self>) {
        self.hold_progress.rewind();
        let ids: Vec<Id> = self.holdable(peer).map(|(_, draft)| draft.id).collect();
        for id in ids {
            self.cancel_holds(peer, id, cx);
        }
    }

    /// Returns whether messages wait for a contact that is away. Outside a group, an attempt has to
    /// fail first, because holding may cost credits. Once its route is withdrawn, none can be made.
    fn needs_friends(&self, contact: &ContactState, cx: &Cx<'_, Self>) -> bool {
        let is_away = || match self.is_in_group() {
            true => !contact.is_present(cx.now(), cx.config()),
            false => !contact.is_silent() && contact.paths.iter().all(|it| it.heard.is_none()),
        };
        !contact.open.is_empty() && (contact.is_unreachable || is_away())
    }

    /// Returns the friends that are online, if `peer` is away and has undelivered messages.
    fn friends_for(&self, peer: PublicKey, cx: &Cx<'_, Self>) -> Vec<PublicKey> {
        if !self
            .contacts
            .get(peer)
            .is_some_and(|it| self.needs_friends(it, cx))
        {
            return Vec::new();
        }
        self.contacts.select_active(|contact| {
            contact.is_friend && !contact.is_silent() && contact.card.key != peer
        })
    }

    /// Returns the waiting messages for a contact, in order.
    fn waiting_for(&self, peer: PublicKey) -> impl Iterator<Item = (QueueKey, &Draft)> {
        let open = self.contacts.get(peer).into_iter();
        let open = open.flat_map(|contact| &contact.open);
        open.filter_map(|queue_key| Some((*queue_key, self.outbox.get(queue_key.1)?)))
    }

    /// Returns the open messages that a friend may hold.
    fn holdable(&self, peer: PublicKey) -> impl Iterator<Item = (QueueKey, &Draft)> {
        self.waiting_for(peer).filter(|it| is_holdable(it.1))
    }

    /// Returns how many more requests may be pending at a friend. Each is a copy in the outbox.
    fn free_hold_slots(&self, friend: PublicKey) -> usize {
        let waiting = self.waiting_for(friend);
        let pending = waiting.filter(|(_, draft)| draft.kind == Kind::Hold);
        MAX_PENDING_HOLDS.saturating_sub(pending.count())
    }

    fn request_hold(
        &mut self,
        friend: PublicKey,
        peer: PublicKey,
        queue_key: QueueKey,
        cx: &mut Cx<'_, Self>,
    ) {
        if let Some(message @ Item::Message { id, left, .. }) =
            self.message_item(queue_key, Way::Friend, cx)
            && let Some(draft) = self.outbox.get(queue_key.1)
        {
            let request = self.hold_request_id(friend, draft);
            self.queue_hold(friend, request, (peer, Some(id)), vec![message], left, cx);
        }
    }

    /// Returns the id under which `friend` is asked to hold `draft`. It hides the message's own id,
    /// from which the friend could count the messages that have gone directly.
    fn hold_request_id(&self, friend: PublicKey, draft: &Draft) -> Id {
        // Versions up to 0.1.1 derived another id, and a repetition must keep it.
        if let Some(earlier) = self
            .outbox
            .hold_request(friend, draft)
            .and_then(|number| self.outbox.get(number))
        {
            return earlier.id;
        }
        let secret = self.identity.secret().seed();
        let to = draft.to.to_bytes();
        Id::of(&[b"hold", &secret, &friend.to_bytes(), &to, &draft.id.0])
    }

    /// Asks a friend to hold `items` for the contact in `relayed_for`, unless request `id` is
    /// pending.
    pub(super) fn queue_hold(
        &mut self,
        friend: PublicKey,
        id: Id,
        relayed_for: (PublicKey, Option<Id>),
        items: Vec<Item>,
        left: Duration,
        cx: &mut Cx<'_, Self>,
    ) {
        if self.outbox.is_open(friend, id) {
            return;
        }
        // The friend learns the priority, which it needs, but not the content type.
        let priority = items.iter().find_map(Item::headers).map(|it| it.priority);
        let Some(sealed) = self.seal(relayed_for.0, items, None, cx) else {
            return;
        };
        let draft = Draft {
            id,
            body: Bytes::from(sealed).into(),
            until: self.date(cx) + left,
            position: 0,
            finish_order: 0,
            attributes: Arc::new(Attributes {
                to: friend,
                kind: Kind::Hold,
                topic: String::new(),
                is_private: false,
                state: State::Queued,
                relayed_for: Some(relayed_for),
                headers: priority.unwrap_or_default().into(),
                is_remembered: relayed_for.1.is_some(),
                alias: None,
            }),
        };
        self.add_draft(draft, cx);
        self.send_pending(friend, cx);
    }

    /// Handles a change in the state of a request to a friend.
    pub(super) fn on_hold_state(
        &mut self,
        friend: PublicKey,
        relayed_for: Option<(PublicKey, Option<Id>)>,
        state: State,
        cx: &mut Cx<'_, Self>,
    ) {
        if state == State::Delivered
            && let Some((recipient, Some(id))) = relayed_for
            && let Some(number) = self.outbox.find(recipient, id)
        {
            // The friend has accepted a new message, so it may soon have capacity for the next:
            // reset the backoff.
            let is_new = |it: &Draft| matches!(it.state, State::Queued | State::Sent);
            if self.outbox.get(number).is_some_and(is_new)
                && let Some(contact) = self.contacts.get_mut(recipient)
            {
                contact.backoff = Backoff::default();
            }
            self.set_message_state(number, State::Held { by: friend }, cx);
        }
        match state {
            State::Delivered => self.continue_retries(friend, cx),
            State::Refused(_) => drop(self.hold_progress.take_retried(friend)),
            _ => return,
        }
        self.request_all_holds(cx);
    }

    /// Returns whether a friend has yet to answer a request to hold a message.
    pub(super) fn has_pending_hold(&self, to: PublicKey, id: Id) -> bool {
        let mut requests = self.outbox.hold_requests(to, id);
        requests.any(|it| self.outbox.get(it.1).is_some_and(|it| !it.state.is_final()))
    }

    /// Cancels and forgets the requests to hold a message.
    pub(super) fn cancel_holds(&mut self, to: PublicKey, id: Id, cx: &mut Cx<'_, Self>) {
        for (_, number) in self.outbox.hold_requests(to, id).collect::<Vec<_>>() {
            self.set_message_state(number, State::Cancelled, cx);
            self.forget_draft(number, cx);
        }
    }
}

fn is_holdable(draft: &Draft) -> bool {
    draft.may_go_indirectly() && !draft.is_private
}

/// Returns the leading messages that fit into one repetition.
fn limit_to_repeated_bytes<'a>(
    drafts: impl Iterator<Item = (QueueKey, &'a Draft)>,
) -> Vec<QueueKey> {
    let mut bytes = 0;
    let first = drafts.take_while(|(_, draft)| {
        let has_room = bytes < REPEATED_BYTES;
        bytes += draft.body.len();
        has_room
    });
    first.map(|(queue_key, _)| queue_key).collect()
}
