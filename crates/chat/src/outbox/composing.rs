//! Composing a message, and adding it to the history and the outbox.

use std::collections::BTreeSet;

use peerglass_core::Cx;

use super::{Outbox, Outgoing};
use crate::Chat;
use crate::history::{CLOCK, Delivery, Entry, What};
use crate::message::{Kind, Message};
use crate::people::Who;
use crate::user::{Scope, Token};

impl Chat {
    /// Generates a random message id.
    pub(crate) fn random_id(cx: &mut Cx<'_, Self>) -> String {
        format!("{:016x}", cx.rng().bits())
    }

    /// Returns a token for a message that is sent now.
    pub(crate) fn token<'a>(user: &'a str, scope: Scope, cx: &Cx<'_, Self>) -> Token<'a> {
        Token {
            user,
            expiry: (cx.now() + cx.config().ttl).as_secs(),
            scope: scope.word(),
        }
    }

    /// Sends a direct message.
    pub(crate) fn send_dm(&mut self, to: &str, text: &str, cx: &mut Cx<'_, Self>) {
        let Some(who) = self.roster.resolve_receiver(to, cx) else {
            return;
        };
        if let Err(why) = Self::check_text(text, cx) {
            return Self::refuse(why, cx);
        }
        let id = Self::random_id(cx);
        let now = cx.now().as_secs();
        let draft = Message::draft(Kind::Dm)
            .with("CONTENT", text)
            .with("TIMESTAMP", now)
            .with("MESSAGE_ID", &id)
            .with("TOKEN", "");
        self.submit(draft, What::Dm, text, &[who], cx);
    }

    /// Checks that `text` is valid message content.
    pub(crate) fn check_text(text: &str, cx: &Cx<'_, Self>) -> Result<(), String> {
        let limit = cx.config().text;
        if text.trim().is_empty() {
            Err("there is nothing to say".to_owned())
        } else if text.contains(['\n', '\r', '\0']) {
            Err("a message is one line: send one for each".to_owned())
        } else if text.len() > limit {
            let length = text.len();
            Err(format!(
                "the text has {length} bytes, and a message holds {limit}: say it in parts, or send \
                 a file"
            ))
        } else {
            Ok(())
        }
    }

    /// Returns whether the outbox has capacity, and refuses the current command if it is full.
    pub(crate) fn require_room(&self, cx: &mut Cx<'_, Self>) -> bool {
        let limit = cx.config().outbox;
        let has_room = self.outbox.pending.len() < limit;
        if !has_room {
            let why = format!("{limit} messages wait to be delivered already: try again later");
            Self::refuse(why, cx);
        }
        has_room
    }

    /// Queues a message. Returns its entry number, or `None` if the outbox is full.
    pub(crate) fn submit(
        &mut self,
        draft: Message,
        what: What,
        text: &str,
        to: &[Who],
        cx: &mut Cx<'_, Self>,
    ) -> Option<u64> {
        self.require_room(cx)
            .then(|| self.enqueue(draft, what, text, to, cx))
    }

    /// Saves a message in the history and the outbox, and starts delivery to each recipient.
    /// Returns its entry number.
    ///
    /// A command calls [`Chat::require_room`] before it changes any state, and then queues all its
    /// messages, so that the recipients learn of the whole change.
    pub(crate) fn enqueue(
        &mut self,
        draft: Message,
        what: What,
        text: &str,
        to: &[Who],
        cx: &mut Cx<'_, Self>,
    ) -> u64 {
        let until = cx.now() + cx.config().patience;
        let (blocked, to): (Vec<Who>, Vec<Who>) =
            (to.iter().cloned()).partition(|who| self.roster.is_blocked(who));
        for who in &blocked {
            self.note_missed(&draft, who, cx);
        }
        let entry = self.own_entry(&draft, what, text, &to, cx);
        let number = self.add_entry(entry, draft.lines.number(CLOCK), cx);
        let outgoing = Outgoing {
            draft,
            open: to.iter().cloned().collect(),
            held_by: BTreeSet::new(),
            until,
        };
        if !outgoing.open.is_empty() {
            cx.save((Outbox::ROW, number), outgoing.save());
            self.outbox.pending.insert(number, outgoing);
            self.arm_expiry_timers(cx);
        }
        for who in &to {
            // Receiving a post does not make a peer a saved contact.
            if what != What::Post {
                self.roster.save_person(who, true, cx);
            }
            self.send_next(who, cx);
        }
        number
    }

    /// Builds the history entry for a message or action of this peer.
    pub(crate) fn own_entry(
        &self,
        draft: &Message,
        what: What,
        text: &str,
        to: &[Who],
        cx: &Cx<'_, Self>,
    ) -> Entry {
        let names: Vec<String> = to.iter().map(|who| self.roster.label(who)).collect();
        Entry {
            number: 0,
            at: cx.now().as_secs(),
            what,
            from: None,
            name: names.join(", "),
            group: draft.get("GROUP_ID").map(str::to_owned),
            text: text.to_owned(),
            id: draft.get("MESSAGE_ID").unwrap_or_default().to_owned(),
            stamp: draft.get("TIMESTAMP").unwrap_or_default().to_owned(),
            is_sealed: to.iter().all(Who::is_ours),
            to: to
                .iter()
                .map(|who| (who.clone(), Delivery::Waiting))
                .collect(),
        }
    }
}
