//! Remote contacts: users outside the LAN, whom the driver reaches through a mail service.
//!
//! The service encrypts and retransmits messages. While the receiver is offline, it stores them at
//! third peers (*friends*). Chat therefore hands each message over once, as plain LSNP, and waits
//! for the receiver's acknowledgement:
//!
//! ```text
//!   alice's outbox ──DM──▶ mail ──▶ (a friend) ──▶ mail ──▶ bob's history
//!        delivered ◀────── mail ◀── (a friend) ◀── mail ◀── ACK
//! ```
//!
//! The service's own acknowledgement does not count as delivery, because bob's chat may still
//! decline the message. A contact who is on the LAN is tried there first. A message that takes both
//! paths has one id, and is shown once.
//!
//! Announcements and file chunks are useless to an offline contact. They remain datagrams, sent to
//! the handle that the driver has given the contact.
//!
//! This module is the unstable interface to `peerglass-net`.

use core::time::Duration;
use std::collections::BTreeMap;

use peerglass_core::{Cx, Peer};

use crate::Chat;
use crate::history::{Delivery, What};
use crate::interface::{Event, Timer};
use crate::keys::{PublicKey, Verification, verify};
use crate::message::{Kind, Message};
use crate::people::{Link, Sender, Who};
use crate::user::{flaw_of_name, split};

/// Maximum number of remote contacts.
const CAPACITY: usize = 256;

/// A request to the mail service. It takes effect once the handler that made it has its state on
/// disk.
#[derive(Clone, Debug)]
#[non_exhaustive]
pub enum Request {
    /// Delivers a message. A restart repeats this request.
    Send {
        /// The receiver.
        to: PublicKey,
        /// The history entry number, or `None` for an acknowledgement.
        entry: Option<u64>,
        /// The idempotency key.
        key: String,
        /// The remaining lifetime (TTL) of the message.
        life: Duration,
        /// The message, neither signed nor encrypted.
        message: Message,
    },
    /// Stops delivering a message.
    Cancel {
        /// The receiver.
        to: PublicKey,
        /// The history entry number.
        entry: u64,
    },
}

/// The messages handed to the mail service since this peer started.
#[derive(Clone, Debug, Default)]
pub(crate) struct MailOutbox {
    requests: Vec<Request>,
    /// Unacknowledged messages by entry and receiver, with the friend who stores each.
    open: BTreeMap<(u64, PublicKey), Option<PublicKey>>,
    /// The messages whose acknowledgement has not timed out yet, by the attempt id of their timer.
    recent: BTreeMap<u64, (u64, PublicKey)>,
}

impl MailOutbox {
    pub(crate) fn is_busy(&self) -> bool {
        !self.recent.is_empty()
    }

    /// Cancels a message whose delivery has succeeded or failed, or that was readdressed.
    pub(crate) fn cancel(&mut self, entry: u64, who: &Who) {
        if let Who::Key(to) = *who
            && self.open.remove(&(entry, to)).is_some()
        {
            self.recent.retain(|_, recent| *recent != (entry, to));
            self.requests.push(Request::Cancel { to, entry });
        }
    }

    /// Returns the entry and the receiver that the timer of `attempt` was set for.
    pub(crate) fn time_out(&mut self, attempt: u64) -> Option<(u64, Who)> {
        let (entry, to) = self.recent.remove(&attempt)?;
        Some((entry, Who::Key(to)))
    }
}

#[doc(hidden)]
impl Chat {
    /// Returns the Ed25519 secret key and the user name, which the mail service shares.
    #[must_use]
    pub fn identity(&self) -> ([u8; 32], &str) {
        (self.roster.secret().seed(), self.roster.user())
    }

    /// Returns the record of each remote contact.
    pub fn remote_contacts(&self) -> impl Iterator<Item = &str> {
        let people = self.roster.people().iter();
        people.filter_map(|(_, person)| Some(&*person.link.as_ref()?.record))
    }

    /// Returns whether the owner of `key` is blocked.
    #[must_use]
    pub(crate) fn blocks(&self, key: PublicKey) -> bool {
        self.roster.is_blocked(&Who::Key(key))
    }

    /// Returns the key that signed an announcement, if this user has sent its owner a direct
    /// message and has not blocked them. The announcement must name `host`, from which it came, so
    /// that no other host can replay it.
    #[must_use]
    pub fn correspondent(&self, message: &Message, host: &str) -> Option<PublicKey> {
        let is_presence = matches!(message.kind, Kind::Profile | Kind::Ping);
        if !is_presence || split(message.get("USER_ID")?)?.1 != host {
            return None;
        }
        let Verification::SignedBy(key) = verify(message) else {
            return None;
        };
        let who = Who::Key(key);
        let mut own = self.history.latest().filter(|entry| entry.from.is_none());
        let has_written = own.any(|entry| entry.what == What::Dm && entry.to.contains_key(&who));
        (has_written && !self.roster.is_blocked(&who)).then_some(key)
    }

    /// Makes the owner of `key` a remote contact, or gives a saved one its handle. `name` is used
    /// until the contact announces itself. Returns false if the contact table is full.
    pub fn add_remote(
        &mut self,
        (key, name): (PublicKey, &str),
        record: String,
        peer: Peer,
        cx: &mut Cx<'_, Self>,
    ) -> bool {
        let who = Who::Key(key);
        let link = self.roster.person(&who).and_then(|it| it.link.as_ref());
        let is_new = link.is_none();
        let is_saved = link.is_some_and(|it| it.record == record);
        let name = flaw_of_name(name).map_or(name, |_| "friend");
        let user = format!("{name}@{}", cx.config().hosts.host(peer));
        let is_full = is_new && self.remote_contacts().count() >= CAPACITY;
        if is_full || self.roster.admit(&who, &user, cx).is_err() {
            return false;
        }
        if self.roster.people().present(&who).is_none() {
            self.roster.warn_of_new_key(&who, cx);
        }
        if let Some(person) = self.roster.person_mut(&who) {
            let peer = Some(peer);
            person.link = Some(Link { record, peer });
        }
        if !is_saved {
            self.roster.save_person(&who, true, cx);
        }
        self.send_next(&who, cx);
        true
    }

    /// Removes and returns the requests to the mail service.
    pub fn take_requests(&mut self) -> Vec<Request> {
        core::mem::take(&mut self.mail_outbox.requests)
    }

    /// Handles a message whose sender the mail service has authenticated. It may be days old, so it
    /// needs no valid token and says nothing about the sender's presence.
    pub fn on_mail(&mut self, from: PublicKey, message: Message, cx: &mut Cx<'_, Self>) {
        let who = Who::Key(from);
        let (Some(person), Some(peer)) = (self.roster.person(&who), self.roster.remote_peer(&who))
        else {
            return;
        };
        let sender = Sender {
            who: who.clone(),
            user: person.user.clone(),
            from: peer,
            relay: None,
            is_by_mail: true,
        };
        // The message was encrypted for this key, so the user name in `TO` is irrelevant.
        let message = message.with("TO", self.roster.user_for(peer, cx));
        let message = message.with("ENC", "mail");
        let result = if message.kind == Kind::Ack {
            self.on_ack(peer, Some(sender.who), &message, cx)
        } else if self.roster.is_blocked(&sender.who) && !self.passes_block(&sender.who, &message) {
            self.decline(&sender, &message, cx);
            Err("its sender is blocked")
        } else {
            self.dispatch(&sender, &message, cx)
        };
        if let Err(why) = result {
            Self::trace_drop(peer, message.kind, why, cx);
        }
        if !self.roster.is_blocked(&who) {
            self.repeat_lists(&who, cx);
        }
    }

    /// Reports that the friend `by` stores a message for its receiver.
    pub(crate) fn on_mail_held(
        &mut self,
        entry: u64,
        to: PublicKey,
        by: PublicKey,
        cx: &mut Cx<'_, Self>,
    ) {
        let Some(holder) = self.mail_outbox.open.get_mut(&(entry, to)) else {
            return;
        };
        *holder = Some(by);
        self.mail_outbox.recent.retain(|_, it| *it != (entry, to));
        let who = Who::Key(to);
        let delivery = Delivery::Waiting;
        Self::save_entries(self.history.mark(entry, &who, delivery), cx);
        cx.emit(Event::Delivery {
            number: entry,
            to: self.roster.label(&who),
            delivery,
        });
    }

    /// Reports that the mail service rejected a message because its outbox was full. The request is
    /// retried when the announcement timer next fires.
    pub fn on_mail_rejected(&mut self, entry: u64, to: PublicKey) {
        self.mail_outbox.open.remove(&(entry, to));
    }
}

impl Chat {
    /// Returns the label of the friend who stores entry `number` for the offline receiver `to`.
    #[must_use]
    pub fn holder(&self, number: u64, to: &str) -> Option<String> {
        let Who::Key(to) = self.roster.people().find(to).ok()? else {
            return None;
        };
        let holder = (*self.mail_outbox.open.get(&(number, to))?)?;
        Some(self.roster.label(&Who::Key(holder)))
    }

    /// Gives the mail service every message for `who` that it does not have yet, in order.
    pub(crate) fn mail_pending(&mut self, who: &Who, cx: &mut Cx<'_, Self>) {
        let (&Who::Key(to), Some(peer)) = (who, self.roster.remote_peer(who)) else {
            return;
        };
        let mut entries: Vec<u64> = self.outbox.waiting_for(who).collect();
        entries.retain(|entry| !self.mail_outbox.open.contains_key(&(*entry, to)));
        for entry in entries {
            let (Some(person), Some((draft, until))) =
                (self.roster.person(who), self.outbox.outgoing(entry))
            else {
                continue;
            };
            let message = self.addressed(draft, person, peer, cx);
            self.mail_outbox.requests.push(Request::Send {
                to,
                entry: Some(entry),
                key: message.get("MESSAGE_ID").unwrap_or_default().to_owned(),
                life: until.since(cx.now()),
                message,
            });
            let attempt = self.outbox.next_attempt();
            self.mail_outbox.open.insert((entry, to), None);
            self.mail_outbox.recent.insert(attempt, (entry, to));
            let timeout = cx.config().retry * cx.config().tries;
            cx.wake_in(timeout, Timer::Late { attempt });
            if self.roster.is_remote(who) {
                self.mark(entry, who, Delivery::Sent, cx);
            }
        }
    }

    /// Repeats the requests that the mail service has rejected.
    pub(crate) fn retry_rejected_mail(&mut self, cx: &mut Cx<'_, Self>) {
        let people = self.roster.people().iter();
        let remote = people.filter(|(_, person)| person.link.is_some());
        for who in remote.map(|(who, _)| who.clone()).collect::<Vec<_>>() {
            self.send_next(&who, cx);
        }
    }

    /// Acknowledges or declines the message `id`, which came by mail.
    pub(crate) fn mail_ack(&mut self, who: &Who, id: &str, status: &str, cx: &Cx<'_, Self>) {
        if let Who::Key(to) = *who {
            self.mail_outbox.requests.push(Request::Send {
                to,
                entry: None,
                key: format!("{status} {id}"),
                life: cx.config().patience,
                message: Message::ack(id, status),
            });
        }
    }
}
