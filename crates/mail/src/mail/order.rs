//! Message ordering: a message waits while the gap before it may still be filled.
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
//! | all earlier messages have expired; through a friend or in a bundle, the predecessor has | nothing |
//!
//! A message that no current path may carry, because it is private or a gateway blocks its topic,
//! does not count as being sent. Senders up to 0.1.1 state no [`Order`], and their messages wait
//! for [`Config::patience`](crate::Config::patience).

use peerglass_core::{Cx, Time};

use super::Mail;
use super::contacts::ContactState;
use super::receiving::Origin;
use crate::card::Card;
use crate::envelope::{Id, Item, Kind, Order};
use crate::headers::{Lane, Priority};
use crate::keys::PublicKey;
use crate::outbox::{Draft, QueueKey};
use crate::paths::Constraints;

/// The number of predecessors whose expiry is looked up for a message. An upper bound stands in for
/// the others, so that sending a long queue takes linear time.
const MAX_INSPECTED: usize = 64;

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
    /// Returns the predecessor and the order that are sent with `draft`. A copy that `is_indirect`
    /// goes through a friend or in a bundle.
    pub(super) fn order_of(
        &self,
        draft: &Draft,
        queue_key: QueueKey,
        is_indirect: bool,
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
            .filter(|it| !is_indirect || it.may_go_indirectly() && is_sent(it))
            .peekable();
        let after = earlier.peek().map(|before| before.id);
        let mut ends = earlier.filter(is_sent).map(|it| it.until);
        let end = if is_indirect {
            // The receiver cannot ask the sender about a gap, so a predecessor that has expired
            // would block it for the life of messages that it has long had.
            ends.next()
        } else {
            let nearest = ends.by_ref().take(MAX_INSPECTED).max();
            nearest.max(ends.next().and(self.outbox.last_expiry()))
        };
        let position = draft.position;
        let wait = end.unwrap_or(date).since(date);
        (after, (position > 0).then_some(Order { position, wait }))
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
            .message_header(queue_key, false, cx)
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
