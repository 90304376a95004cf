//! Store and forward, the sender's side: friends hold messages for contacts who cannot be reached.
//!
//! ```text
//!   alice ──hold this for bob──▶ carol            bob is away
//!   alice ◀──────stored ack───── carol            alice is told: held by carol
//!                                carol ──▶ bob    hours later; alice may be away now
//!                                carol ◀── bob    stored ack; carol deletes it
//!   alice ◀── carol ◀──stored ack, for alice ── bob
//! ```
//!
//! A held parcel is encrypted for its receiver: the friend sees its recipient, length, lifetime and
//! priority. It is an ordinary letter on each leg, and is delivered once, because the inner message
//! has its own id.
//!
//! Every friend who is present gets a copy, since the sender cannot know which of them reaches the
//! receiver. Only the receiver's acknowledgement ends a message. Until then the sender repeats its
//! requests with exponential backoff: a friend may have refused or lost the copy, the receiver's
//! key may have expired, or the acknowledgement may be lost. `forwarding` has the friend's side.

use core::time::Duration;

use bytes::Bytes;
use peerglass_core::Cx;

use super::Mail;
use super::people::Person;
use crate::flight::LARGE;
use crate::keys::Public;
use crate::outbox::{Draft, Turn};
use crate::parcel::{Id, Item, Kind, Refusal};
use crate::talk::State;

/// The maximum number of pending hold requests per friend.
const MAX_PENDING_HOLDS: usize = 20;
/// Maximum number of announcements between two repetitions.
const LONGEST_BACKOFF: u32 = 30;
/// A repetition takes no further message once it has this many bytes.
const REPEATED_BYTES: usize = 4 * LARGE;

/// The backoff between repeated hold requests, counted in announcements.
#[derive(Clone, Copy, Debug, Default)]
pub(super) struct Backoff {
    waited: u32,
    interval: u32,
}

impl Backoff {
    /// Counts an announcement, and returns whether a repetition is due.
    fn is_due(&mut self) -> bool {
        self.waited += 1;
        let is_due = self.waited >= self.interval;
        if is_due {
            (self.waited, self.interval) = (0, (self.interval * 2).clamp(1, LONGEST_BACKOFF));
        }
        is_due
    }
}

/// Returns the id of the letter that asks `friend` to hold, for `to`, the acknowledgement of the
/// forwarded letter `id`. The function is its own inverse, by which the friend finds that letter.
pub(super) fn hold_id(friend: Public, to: Public, id: Id) -> Id {
    let id = id.mixed(&friend.to_bytes()[..16]);
    id.mixed(&to.to_bytes()[16..])
}

impl Mail {
    /// Asks friends to hold the queued messages of all contacts that are away.
    pub(super) fn entrust_all(&mut self, cx: &mut Cx<'_, Self>) {
        for who in self.people.select_active(Person::needs_friends) {
            self.entrust(who, cx);
        }
    }

    /// Asks each friend that is online to hold the next messages for `who` that it has not been
    /// asked for yet.
    pub(super) fn entrust(&mut self, who: Public, cx: &mut Cx<'_, Self>) {
        for friend in self.friends_for(who) {
            let is_new = |draft: &Draft| self.outbox.hold_request(friend, draft).is_none();
            let new = self.holdable(who).filter(|(_, draft)| is_new(draft));
            let new = new.map(|(turn, _)| turn).take(self.room_at(friend));
            for turn in new.collect::<Vec<_>>() {
                self.ask_to_hold(friend, who, turn, cx);
            }
        }
    }

    /// Counts an announcement, and repeats the requests for `who` if the backoff is over.
    pub(super) fn remind_friends(&mut self, who: Public, cx: &mut Cx<'_, Self>) {
        let person = self.people.get_mut(who);
        if person.is_some_and(|person| person.needs_friends() && person.backoff.is_due()) {
            self.entrust_again(who, cx);
        }
        self.entrust(who, cx);
    }

    /// Repeats the hold requests for the oldest messages to `who`. Those that a friend refused as
    /// full go first.
    fn entrust_again(&mut self, who: Public, cx: &mut Cx<'_, Self>) {
        for friend in self.friends_for(who) {
            let had_no_room = |(_, draft): &(Turn, &Draft)| {
                let request = self.outbox.hold_request(friend, draft);
                let request = request.and_then(|number| self.outbox.get(number));
                request.is_some_and(|it| it.state == State::Refused(Refusal::Full))
            };
            let room = self.room_at(friend);
            let mut turns = repetition(self.holdable(who).filter(had_no_room).take(room / 2));
            let others = self.holdable(who).filter(|(turn, _)| !turns.contains(turn));
            let others = repetition(others.take(room - turns.len()));
            turns.extend(others);
            for turn in turns {
                self.ask_to_hold(friend, who, turn, cx);
            }
        }
    }

    /// Forgets all requests to hold messages for `who`, so that each is made again.
    pub(super) fn forget_requests(&mut self, who: Public, cx: &mut Cx<'_, Self>) {
        let ids: Vec<Id> = self.holdable(who).map(|(_, draft)| draft.id).collect();
        for id in ids {
            self.take_back(who, id, cx);
        }
    }

    /// Returns the friends who are present, if `who` needs them.
    fn friends_for(&self, who: Public) -> Vec<Public> {
        if !self.people.get(who).is_some_and(Person::needs_friends) {
            return Vec::new();
        }
        self.people
            .select_active(|it| it.is_friend && !it.is_silent() && it.card.key != who)
    }

    /// Returns the waiting messages for a contact, in order.
    fn waiting_for(&self, who: Public) -> impl Iterator<Item = (Turn, &Draft)> {
        let open = self.people.get(who).into_iter();
        let open = open.flat_map(|person| &person.open);
        open.filter_map(|turn| Some((*turn, self.outbox.get(turn.1)?)))
    }

    /// Returns the open messages that a friend may hold: this peer's own, unless they are private.
    fn holdable(&self, who: Public) -> impl Iterator<Item = (Turn, &Draft)> {
        let waiting = self.waiting_for(who);
        waiting.filter(|(_, draft)| draft.kind == Kind::Own && !draft.is_private)
    }

    /// Returns how many more requests may be pending at a friend. Each is a copy in the outbox.
    fn room_at(&self, friend: Public) -> usize {
        let waiting = self.waiting_for(friend);
        let pending = waiting.filter(|(_, draft)| draft.kind == Kind::Hold);
        MAX_PENDING_HOLDS.saturating_sub(pending.count())
    }

    fn ask_to_hold(&mut self, friend: Public, who: Public, turn: Turn, cx: &mut Cx<'_, Self>) {
        if let Some(letter @ Item::Letter { id, left, .. }) = self.letter(turn, cx)
            && let Some(draft) = self.outbox.get(turn.1)
        {
            let request = self.hold_request_id(friend, draft);
            self.hand_to(friend, request, (who, Some(id)), vec![letter], left, cx);
        }
    }

    /// Returns the id under which `friend` is asked to hold `draft`. It hides the message's own id,
    /// from which the friend could count the messages that have gone directly.
    fn hold_request_id(&self, friend: Public, draft: &Draft) -> Id {
        // Versions up to 0.1.1 derived another id, and a repetition must keep it.
        if let Some(earlier) = self
            .outbox
            .hold_request(friend, draft)
            .and_then(|it| self.outbox.get(it))
        {
            return earlier.id;
        }
        let (secret, to) = (self.identity.secret().seed(), draft.to.to_bytes());
        Id::of(&[b"hold", &secret, &friend.to_bytes(), &to, &draft.id.0])
    }

    /// Asks a friend to hold `items` for the contact in `about`, unless request `id` is pending.
    pub(super) fn hand_to(
        &mut self,
        friend: Public,
        id: Id,
        about: (Public, Option<Id>),
        items: Vec<Item>,
        left: Duration,
        cx: &mut Cx<'_, Self>,
    ) {
        if self.outbox.is_open(friend, id) {
            return;
        }
        // The friend learns the priority, which it needs, but not the content type.
        let priority = items.iter().find_map(Item::headers).map(|it| it.priority);
        let Some(sealed) = self.seal(about.0, items, None, cx) else {
            return;
        };
        let draft = Draft {
            id,
            to: friend,
            kind: Kind::Hold,
            topic: String::new(),
            body: Bytes::from(sealed).into(),
            until: self.date(cx) + left,
            is_private: false,
            state: State::Queued,
            about: Some(about),
            headers: priority.unwrap_or_default().into(),
            position: 0,
            is_remembered: about.1.is_some(),
            alias: None,
            finish_order: 0,
        };
        self.add_draft(draft, cx);
        self.pump(friend, cx);
    }

    /// Handles a change in the state of a request to a friend.
    pub(super) fn entrusted(
        &mut self,
        friend: Public,
        about: Option<(Public, Option<Id>)>,
        state: State,
        cx: &mut Cx<'_, Self>,
    ) {
        if state == State::Delivered
            && let Some((whom, Some(id))) = about
            && let Some(number) = self.outbox.find(whom, id)
        {
            // A friend that takes a further message may soon have room for the next.
            let is_new = |it: &Draft| matches!(it.state, State::Queued | State::Sent);
            if self.outbox.get(number).is_some_and(is_new)
                && let Some(person) = self.people.get_mut(whom)
            {
                person.backoff = Backoff::default();
            }
            self.advance(number, State::Held { by: friend }, cx);
        }
        if matches!(state, State::Delivered | State::Refused(_)) {
            self.entrust_all(cx);
        }
    }

    /// Cancels and forgets the requests to hold a message.
    pub(super) fn take_back(&mut self, to: Public, id: Id, cx: &mut Cx<'_, Self>) {
        for (_, number) in self.outbox.hold_requests(to, id).collect::<Vec<_>>() {
            self.advance(number, State::Cancelled, cx);
            self.forget_draft(number, cx);
        }
    }
}

/// Returns the leading messages that fit into one repetition.
fn repetition<'a>(drafts: impl Iterator<Item = (Turn, &'a Draft)>) -> Vec<Turn> {
    let mut bytes = 0;
    let first = drafts.take_while(|(_, draft)| {
        let has_room = bytes < REPEATED_BYTES;
        bytes += draft.body.len();
        has_room
    });
    first.map(|(turn, _)| turn).collect()
}

impl Person {
    fn needs_friends(&self) -> bool {
        self.is_away && !self.open.is_empty()
    }
}
