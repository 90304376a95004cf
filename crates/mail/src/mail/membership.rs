//! Group membership when the *invitation*, the group's shared secret, changes, or the application
//! removes a member.
//!
//! A peer that starts with a new invitation cannot tell which of its contacts have got that too.
//! Each is therefore a *former* member until a frame or a signed record proves that it has the
//! invitation. Former members are still dialled, but nothing new is published to them: it would
//! wait in the outbox, and reach them if the peer ever started with the old invitation again.

use std::collections::VecDeque;

use peerglass_core::{Cx, Saved, Time};

use super::Mail;
use crate::envelope::Kind;
use crate::frame::Frame;
use crate::group::{Group, MAX_MEMBERS};
use crate::interface::State;
use crate::keys::PublicKey;

/// The row with the fingerprint of the last invitation.
const ROW: &str = "member";
/// The row with the removed members: a key and a big-endian date for each.
const REMOVED: &str = "removed members";

#[derive(Clone, Debug, Default)]
pub(super) struct Membership {
    has_heard_other_group: bool,
    has_warned: bool,
    /// The latest members that the application has removed, with the dates. The other members
    /// still pass on their records.
    removed: VecDeque<(PublicKey, Time)>,
}

impl Membership {
    pub(super) fn was_removed_since(&self, peer: PublicKey, date: Time) -> bool {
        self.removed.iter().any(|it| it.0 == peer && it.1 >= date)
    }
}

impl Mail {
    pub(crate) const fn is_in_group(&self) -> bool {
        self.identity.group().is_some()
    }

    /// Returns whether a saved identity has been in a group. Started without a group, it would
    /// announce its card unencrypted, and deliver the messages that are queued for former members.
    #[must_use]
    pub(crate) fn is_member(saved: &Saved) -> bool {
        saved.get(ROW).is_some()
    }

    /// Saves the invitation of this start. If it is new, all contacts become former members, and
    /// what friends hold is encrypted again.
    pub(super) fn join_group(&mut self, saved: &Saved, cx: &mut Cx<'_, Self>) {
        let removed = saved.get(REMOVED).unwrap_or_default().chunks(40);
        self.membership.removed = VecDeque::from_iter(removed.filter_map(|entry| {
            let (key, date) = entry.split_first_chunk()?;
            let date = Time::from_nanos(u64::from_be_bytes(date.try_into().ok()?));
            Some((PublicKey::from_bytes(*key), date))
        }));
        let fingerprint = self.identity.group().map(Group::fingerprint);
        if let Some(new) = fingerprint.filter(|it| saved.get(ROW) != Some(&it[..])) {
            cx.save(ROW, new);
            for peer in self.contacts.select(|_| true) {
                self.contacts.set_former(peer, true, cx);
                self.reset_holds(peer, cx);
            }
            // What this peer holds for others stays, because the new invitation may be a mistake.
            let requests = self.outbox.waiting().filter(|it| it.1.kind == Kind::Hold);
            for number in Vec::from_iter(requests.map(|it| it.0)) {
                self.set_message_state(number, State::Cancelled, cx);
            }
        }
    }

    /// Removes a contact for the application. A member stays removed until it is heard again.
    pub(super) fn remove_by_request(&mut self, peer: PublicKey, cx: &mut Cx<'_, Self>) {
        if self.is_in_group() {
            let date = self.date(cx);
            let removed = &mut self.membership.removed;
            removed.retain(|it| it.0 != peer);
            removed.push_front((peer, date));
            removed.truncate(MAX_MEMBERS);
            let entry = |(key, date): &(PublicKey, Time)| {
                [&key.to_bytes()[..], &date.as_nanos().to_be_bytes()].concat()
            };
            cx.save(REMOVED, Vec::from_iter(removed.iter().flat_map(entry)));
        }
        self.remove_contact(peer, cx);
    }

    /// Decrypts a group announcement, and passes other frames through. Returns `None` for an
    /// announcement from outside the group.
    pub(crate) fn decrypt_announcement(&mut self, frame: Frame) -> Option<Frame> {
        let Some(group) = self.identity.group() else {
            return Some(frame);
        };
        let is_encrypted_announcement = Group::is_encrypted_announcement(&frame);
        let decrypted = group.decrypt_announcement(frame);
        self.membership.has_heard_other_group |= is_encrypted_announcement && decrypted.is_none();
        decrypted
    }

    /// Returns a warning about the invitation, once for each start.
    pub(crate) fn take_group_warning(&mut self) -> Option<String> {
        if self.membership.has_warned {
            return None;
        }
        let former = self.contacts.select(|it| it.is_former_member);
        let warning = match former.first() {
            Some(peer) => format!(
                "the database was used with another invitation or none, and {} of its contacts, \
                 such as {}, have not been heard since: they get no new publications; give them \
                 this invitation or `remove` them, and use one database for each group",
                former.len(),
                self.contacts.describe(*peer)
            ),
            None if self.membership.has_heard_other_group && self.contacts.len() == 0 => {
                "no member of the group has been heard, but a peer with another invitation has: if \
                 that should be a member, one of the two files is mistyped, so copy it again"
                    .to_owned()
            }
            None => return None,
        };
        self.membership.has_warned = true;
        Some(warning)
    }
}
