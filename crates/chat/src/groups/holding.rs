//! Group messages that have overtaken the creator's invitation of their recipient or their author.
//!
//! ```text
//!   bob   ──GROUP_MESSAGE──▶ carol    on her disk, but not shown
//!   bob   ◀─ACK HELD──────── carol    "waiting"
//!   alice ──GROUP_CREATE───▶ carol    both are shown
//!   bob   ◀─ACK RECEIVED──── carol    "delivered"
//! ```
//!
//! The recipient stores the message, because its author may be offline when the invitation comes.

use peerglass_core::Cx;

use crate::Chat;
use crate::inbox::hash;
use crate::message::Message;
use crate::outbox::HELD;
use crate::people::{Sender, Who};
use crate::roster::creator_in;

/// The bytes that a held message may have besides the longest text.
const MAX_OVERHEAD: usize = 2_048;
/// Anyone can forge unsigned messages, so they may fill only one part in this many of the room.
const UNSIGNED_DIVISOR: usize = 10;

impl Chat {
    /// Holds a message if an invitation may yet admit it. Returns whether it is held.
    pub(super) fn hold(
        &mut self,
        sender: &Sender,
        message: &Message,
        id: &str,
        cx: &mut Cx<'_, Self>,
    ) -> bool {
        let me = self.roster.me();
        // A creator's list is never out of date, and its own messages follow its invitation.
        let is_early = match self.roster.groups().get(id) {
            Some(group) if group.is_namesake_in(message) => group.is_successor_in(message),
            Some(group) => group.creator != me && !group.admits(&sender.who, message),
            None => creator_in(message).is_none_or(|it| it != me && it != sender.who),
        };
        let until = cx.now() + cx.config().patience;
        let limit = match sender.who.is_ours() {
            true => cx.config().outbox,
            false => cx.config().outbox / UNSIGNED_DIVISOR,
        };
        let key = hash(sender, message);
        let is_held = is_early
            && !self.inbox.is_duplicate(sender, message)
            && message.encode().len() <= cx.config().text.saturating_add(MAX_OVERHEAD)
            && self
                .held
                .insert(key, (&sender.who, message), until, limit, cx);
        // Other programs take any acknowledgement for success.
        if is_held && sender.who.is_ours() {
            // The author's name is needed when the message is shown, perhaps after a restart.
            self.roster.save_person(&sender.who, true, cx);
            self.answer(sender, message, HELD, cx);
        }
        is_held
    }

    /// Shows and acknowledges the held messages that the group `id` now admits.
    pub(super) fn release_held(&mut self, id: &str, cx: &mut Cx<'_, Self>) {
        let Some(group) = self.roster.groups().get(id) else {
            return;
        };
        let is_admitted = |author: &Who, message: &Message| {
            message.get("GROUP_ID") == Some(id)
                && !group.is_namesake_in(message)
                && group.admits(author, message)
                && !self.roster.is_blocked(author)
        };
        for (author, message) in self.held.take(is_admitted, cx) {
            let person = self.roster.person(&author);
            let mail = self.roster.remote_peer(&author);
            let route = mail.or(person.and_then(|it| it.address));
            let sender = Sender {
                user: person.map(|it| it.user.clone()).unwrap_or_default(),
                who: author,
                from: route.unwrap_or(cx.me()),
                relay: None,
                is_by_mail: mail.is_some(),
            };
            // An absent author repeats the message on returning, and is answered then.
            if self.on_group_message(&sender, &message, id, cx).is_ok() && route.is_some() {
                self.acknowledge(&sender, &message, cx);
            }
        }
    }
}
