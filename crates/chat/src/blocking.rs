//! Blocking: nothing from a blocked peer is shown or stored, and nothing is sent to it.
//!
//! A blocked peer never counts as present, which keeps it out of posts, unicast announcements and
//! relaying. Its signed messages are declined, so that it does not keep them for a later attempt.
//! The block applies to a key, or to the user id of a program that does not sign.
//!
//! The exception is a blocked creator's change of a group's members (`groups/stale.rs`).

use peerglass_core::Cx;

use crate::Chat;
use crate::history::What;
use crate::lines::Style;
use crate::message::{Kind, Message};
use crate::people::Who;

impl Chat {
    /// Blocks the peer that `whom` names, also after a restart. Pending messages to it fail. The
    /// result is an entry in the history, or [`Event::Refused`](crate::Event::Refused).
    pub fn block(&mut self, whom: &str, cx: &mut Cx<'_, Self>) {
        let Some(who) = self.roster.resolve_receiver(whom, cx) else {
            return;
        };
        self.set_blocked(&who, true, cx);
        self.roster.mark_absent(&who, cx);
        self.end_shares_with(&who, "you blocked them", cx);
        self.end_transfers_with(&who, "you blocked them", cx);
        self.fail_pending_for(&who, cx);
    }

    /// Ends a [block](Chat::block).
    pub fn unblock(&mut self, whom: &str, cx: &mut Cx<'_, Self>) {
        let Some(who) = self.roster.resolve(whom, cx) else {
            return;
        };
        if !self.roster.is_blocked(&who) {
            let why = format!("{whom} is not blocked: LIST shows who is");
            return Self::refuse(why, cx);
        }
        self.set_blocked(&who, false, cx);
        // The peer's next announcement may be minutes away, so ask all peers for their profiles.
        self.roster
            .broadcast(Kind::Ping, Style::Spaced, Some("LOOKING"), cx);
    }

    fn set_blocked(&mut self, who: &Who, is_blocked: bool, cx: &mut Cx<'_, Self>) {
        let verb = if is_blocked { "block" } else { "unblock" };
        let summary = format!("{verb} {}", self.roster.label(who));
        if let Some(person) = self.roster.person_mut(who) {
            person.is_blocked = is_blocked;
        }
        self.roster.save_person(who, true, cx);
        let entry = self.own_entry(&Message::new(Kind::Other), What::Deed, &summary, &[], cx);
        self.add_entry(entry, None, cx);
    }
}
