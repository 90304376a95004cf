//! Message ordering: a gap is skipped only when nothing will fill it.
//!
//! Each message names the latest earlier message of its lane that is still open at the sender, and
//! waits in the inbox until that has been delivered. The predecessor may never come: it may expire,
//! or be cancelled or refused, or the receiver may have been restored from a backup. So the wait
//! also ends when one of these shows that nothing earlier is being sent:
//!
//! | evidence | needs |
//! |---|---|
//! | a later message of the lane has nothing to wait for | further traffic |
//! | the sender answers [`Item::Gap`] with [`Item::Skip`] | a live path |
//! | all earlier messages have expired | nothing |
//! | the predecessor has expired, and the [`Fallback`] that outlives it is delivered | nothing |
//!
//! A message that no current path may carry, because it is private or a gateway blocks its topic,
//! does not count as being sent. Senders up to 0.1.1 state no [`Order`], and their messages wait
//! for [`Config::patience`](crate::Config::patience).

use peerglass_core::{Cx, Time};

use super::Mail;
use super::contacts::ContactState;
use super::receiving::Origin;
use crate::card::Card;
use crate::envelope::{Fallback, Id, Item, Kind, Order};
use crate::headers::{Lane, Priority};
use crate::keys::PublicKey;
use crate::outbox::{Draft, QueueKey, Way};
use crate::paths::Constraints;

/// Returns the number of predecessors whose expiry is looked up for a message. An upper bound stands
/// in for the others, so that a long queue takes linear time. A friend's copy is looked at more
/// closely, because its receiver may be unable to ask the sender about a gap.
const fn max_inspected(way: Way) -> usize {
    match way {
        Way::Direct | Way::Bundle => 64,
        Way::Friend => 1_024,
    }
}

impl ContactState {
    /// Returns the position of a new message. The edition of this peer's card grows with each start
    /// and is at least the time in seconds, so positions grow across restarts without being saved.
    pub(super) fn next_position(&mut self, own: &Card) -> u64 {
        let floor = own.number.saturating_mul(1 << 24);
        self.position = self.position.max(floor).saturating_add(1);
        self.position
    }
}

impl Mail {
    /// Returns the predecessor and the order that are sent with `draft`.
    pub(super) fn order_of(
        &self,
        draft: &Draft,
        queue_key: QueueKey,
        way: Way,
        date: Time,
        cx: &Cx<'_, Self>,
    ) -> (Option<Id>, Option<Order>) {
        let Some(contact) = self
            .contacts
            .get(draft.to)
            .filter(|_| draft.kind == Kind::Own)
        else {
            return (None, None);
        };
        let has_private = !contact.is_silent() && contact.paths.has_private(cx.now(), cx.config());
        let is_sent = |it: &&Draft| !it.is_private || draft.is_private || has_private;
        let mut earlier = self
            .open_before(draft.to, queue_key)
            .rev()
            .map(|entry| entry.1)
            .filter(|it| way == Way::Direct || it.may_go_indirectly() && is_sent(it))
            .peekable();
        let after = earlier.peek().map(|before| before.id);
        let mut sent = earlier.filter(is_sent);
        let mut end = None;
        let mut fallbacks = Vec::new();
        for before in sent.by_ref().take(max_inspected(way)) {
            if end < Some(before.until)
                && let Some(expiry) = end.replace(before.until)
                && way == Way::Friend
                && fallbacks.len() < Fallback::MAX
            {
                let (from, id) = (expiry.since(date), before.id);
                fallbacks.push(Fallback { from, id });
            }
        }
        let end = end.max(sent.next().and(self.outbox.last_expiry()));
        let order = Order {
            position: draft.position,
            wait: end.unwrap_or(date).since(date),
            fallbacks,
        };
        (after, (draft.position > 0).then_some(order))
    }

    /// Returns the application's open messages for `peer` that precede `queue_key` in its lane.
    fn open_before(
        &self,
        peer: PublicKey,
        queue_key: QueueKey,
    ) -> impl DoubleEndedIterator<Item = (QueueKey, &Draft)> {
        let contact = self.contacts.get(peer).into_iter();
        let queue_keys = contact.flat_map(move |it| it.open.range((queue_key.0, 0)..queue_key));
        let drafts =
            queue_keys.filter_map(|queue_key| Some((*queue_key, self.outbox.get(queue_key.1)?)));
        drafts.filter(|(_, draft)| draft.kind == Kind::Own)
    }

    /// Handles an [`Item::Gap`]. Sends no reply if the missing message is still going to be sent.
    pub(super) fn on_gap(
        &mut self,
        origin: Origin,
        id: Id,
        (lane, position): (Lane, u64),
        cx: &mut Cx<'_, Self>,
    ) {
        let (peer, Some(path)) = (origin.peer, origin.path) else {
            return;
        };
        let open = self.open_before(peer, (lane, u64::MAX));
        let earlier = open.take_while(|(_, draft)| draft.position < position);
        let earlier: Vec<_> = earlier
            .map(|(queue_key, it)| (queue_key, it.is_private))
            .collect();
        if !earlier
            .into_iter()
            .any(|queue_key| self.has_path_for(peer, queue_key, cx))
        {
            self.send_unreliable(peer, vec![Item::Skip { id }], path, cx);
        }
    }

    fn has_path_for(
        &mut self,
        peer: PublicKey,
        (queue_key, is_private): (QueueKey, bool),
        cx: &mut Cx<'_, Self>,
    ) -> bool {
        if is_private {
            let contact = self.contacts.get(peer);
            return contact.is_some_and(|it| it.paths.has_private(cx.now(), cx.config()));
        }
        let excluded = self
            .message_header(queue_key, Way::Direct, cx)
            .map_or(0, |item| self.excluded_paths(peer, &item));
        let constraints = Constraints {
            excluded,
            ..Constraints::default()
        };
        excluded == 0 || self.path_to(peer, constraints, cx).is_some()
    }

    /// Handles an [`Item::Skip`], and goes on with the next gap of that stream.
    pub(super) fn skip_gap(&mut self, from: PublicKey, id: Id, cx: &mut Cx<'_, Self>) {
        if let Some(number) = self.inbox.find(from, id)
            && let Some((stream, _)) = self.inbox.waiting(number).and_then(|it| it.stream())
        {
            self.inbox.release(number, &mut self.upcalls, cx);
            if let Some(next) = self.inbox.head(stream) {
                self.check_gap(next, cx);
            }
        }
    }

    pub(super) fn check_gaps(&mut self, cx: &mut Cx<'_, Self>) {
        for number in self.inbox.heads() {
            self.check_gap(number, cx);
        }
    }

    /// Skips the gap before a waiting message if its deadline has passed, or queries the sender.
    pub(super) fn check_gap(&mut self, number: u64, cx: &mut Cx<'_, Self>) {
        let date = self.date(cx);
        self.inbox.fall_back(number, date, &mut self.upcalls, cx);
        let Some(message) = self.inbox.waiting(number) else {
            return;
        };
        match message
            .stream()
            .filter(|(_, ordinal)| date < ordinal.deadline)
        {
            None => self.inbox.release(number, &mut self.upcalls, cx),
            Some((stream @ (from, lane), ordinal)) if self.inbox.head(stream) == Some(number) => {
                let id = message.id;
                let position = ordinal.position;
                let gap = Item::Gap { id, lane, position };
                self.send_once(from, gap, Priority::Normal, ordinal.is_private, cx);
            }
            Some(_) => {}
        }
    }
}
