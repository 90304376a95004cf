//! Adding, updating, replacing, removing and listing contacts, and reporting unknown peers.

use core::time::Duration;

use peerglass_core::{Cx, Time};

use super::{ContactState, Contacts, Provenance, Stranger};
use crate::card::Card;
use crate::config::Strangers;
use crate::envelope::Kind;
use crate::interface::{Contact, Event, State};
use crate::keys::PublicKey;
use crate::mail::Mail;
use crate::member::Sighting;
use crate::outbox::Outbox;
use crate::paths::Path;

impl Mail {
    /// Adds a contact, or learns a newer card. An older card never replaces a newer one: its
    /// sealing key may have leaked. `is_friend` is given if the application adds the contact.
    pub(crate) fn add_contact(
        &mut self,
        card: Card,
        is_friend: Option<bool>,
        cx: &mut Cx<'_, Self>,
    ) {
        self.add_contact_via(None, card, is_friend, cx);
    }

    /// Like [`Self::add_contact`], for a card that may have come by a path.
    pub(in crate::mail) fn add_contact_via(
        &mut self,
        path: Option<Path>,
        card: Card,
        is_friend: Option<bool>,
        cx: &mut Cx<'_, Self>,
    ) {
        let peer = card.key;
        if peer == self.identity.key() {
            return;
        }
        if !self.contacts.has(peer) {
            if is_friend.is_none() {
                self.make_room_for_visitor(cx);
            }
            self.insert_contact(path, card, is_friend, cx);
        } else if !self.update_contact(path, card, is_friend, cx) {
            return;
        }
        self.send_pending(peer, cx);
        if is_friend == Some(true) {
            // Ask the relays to store the queued messages of offline contacts.
            self.request_all_holds(cx);
        }
    }

    fn insert_contact(
        &mut self,
        path: Option<Path>,
        card: Card,
        is_friend: Option<bool>,
        cx: &mut Cx<'_, Self>,
    ) {
        let peer = card.key;
        let row = self.contacts.next;
        self.contacts.next += 1;
        let stranger = self.contacts.strangers.remove(&peer);
        self.contacts.order.retain(|other| *other != peer);
        let is_private = match path {
            Some(path) => cx.config().is_private(path),
            // It sent a plain card over a private transport. Dialling the card's addresses could
            // reveal this peer's own address.
            None if stranger.is_some_and(|it| it.is_suspect) => true,
            None => card.is_private && is_friend.is_some(),
        };
        let provenance = match (is_friend, self.identity.group()) {
            (Some(_), _) => Provenance::Explicit,
            (None, Some(_)) => Provenance::Member,
            (None, None) => Provenance::AutoAdded,
        };
        let contact = ContactState {
            is_private,
            provenance,
            ..ContactState::new(row, card, is_friend.unwrap_or_default())
        };
        cx.save((Contacts::ROW, row), contact.save());
        self.contacts.known.insert(peer, contact);
        let sighting = path.map_or(Sighting::UNKNOWN, |_| Sighting::default());
        self.set_sighting(peer, sighting, cx);
        if let Some(stranger) = stranger.filter(|it| it.has_sent_message) {
            // The peer's retransmissions have backed off. An announcement resumes them.
            self.announce_on(stranger.is_private, false, cx);
        }
        self.contacts.learn_card_paths(peer, cx);
        self.announce_to(peer, true, cx);
    }

    /// Updates an existing contact, and returns whether anything changed.
    fn update_contact(
        &mut self,
        path: Option<Path>,
        card: Card,
        is_friend: Option<bool>,
        cx: &mut Cx<'_, Self>,
    ) -> bool {
        let peer = card.key;
        let Some(contact) = self.contacts.get_mut(peer) else {
            return false;
        };
        let is_explicit = is_friend.is_some();
        let sealing = contact.card.sealing;
        let provenance = match contact.provenance {
            _ if is_explicit => Provenance::Explicit,
            // Only a member's card can arrive in a group.
            _ if contact.is_untrusted() && self.identity.group().is_some() => Provenance::Member,
            provenance => provenance,
        };
        // An automatically added contact is now chosen by the application, or is a group member.
        let is_adopted = provenance != contact.provenance;
        let is_friend = is_friend.unwrap_or(contact.is_friend);
        let is_first_private = card.is_private && contact.card_of_kind(true).is_none();
        let is_plain = !card.is_private && path.is_none();
        let is_newer = contact.learn_card(card);
        if !is_newer && !is_adopted && is_friend == contact.is_friend {
            return false;
        }
        // A card that the application obtained out of band is safe to dial.
        contact.is_private &= !(is_explicit && is_plain && is_newer);
        contact.provenance = provenance;
        let is_new_friend = is_friend && !contact.is_friend && self.identity.group().is_some();
        if is_adopted || is_new_friend {
            self.upcalls.reachable(peer);
        }
        contact.is_friend = is_friend;
        cx.save((Contacts::ROW, contact.row), contact.save());
        let has_new_key = contact.card.sealing != sealing;
        self.contacts.learn_card_paths(peer, cx);
        if is_first_private && !path.is_some_and(|path| cx.config().is_private(path)) {
            self.announce_to_via(peer, true, true, cx);
        }
        if has_new_key {
            // The old key may have expired.
            self.requeue_flights(peer, |_, _| true);
            self.reset_holds(peer, cx);
        }
        if is_newer {
            self.contacts.changed_cards += 1;
            self.repeat_requests(peer, cx);
        }
        true
    }

    /// Adds a peer that only a gateway vouches for, so that it can be called. A contact stays as it
    /// is.
    pub(crate) fn introduce(&mut self, card: Card, cx: &mut Cx<'_, Self>) {
        let peer = card.key;
        if self.contacts.has(peer) {
            return;
        }
        self.add_contact(card, None, cx);
        if let Some(contact) = self.contacts.get_mut(peer) {
            contact.provenance = Provenance::Introduced;
            cx.save((Contacts::ROW, contact.row), contact.save());
        }
    }

    /// Removes a contact, and cancels its queued messages.
    pub(crate) fn remove_contact(&mut self, peer: PublicKey, cx: &mut Cx<'_, Self>) {
        let Some(contact) = self.contacts.known.remove(&peer) else {
            return;
        };
        cx.unsave((Contacts::ROW, contact.row));
        self.refuse_sends(peer, cx);
        self.hold_progress.rewind();
        for (_, number) in contact.open {
            if let Some(draft) = self.outbox.forget(number) {
                cx.unsave((Outbox::ROW, number));
                let state = State::Cancelled;
                let to = draft.to;
                let id = draft.id;
                if draft.kind == Kind::Own {
                    self.upcalls.failed(&draft, state);
                    cx.emit(Event::Progress { to, id, state });
                    self.cancel_holds(to, id, cx);
                }
            }
        }
        self.drop_unused_bodies(cx);
    }

    /// Replaces a contact with the owner of `card`, and readdresses this peer's queued messages.
    pub(in crate::mail) fn replace_contact(
        &mut self,
        old: PublicKey,
        card: Card,
        cx: &mut Cx<'_, Self>,
    ) {
        let new = card.key;
        let Some(before) = self.contacts.get(old).filter(|_| new != old) else {
            let is_friend = self.contacts.is_friend(new);
            return self.add_contact(card, Some(is_friend), cx);
        };
        let is_friend = before.is_friend;
        let open = before.open.clone();
        self.add_contact(card, Some(is_friend), cx);
        let Some(contact) = self.contacts.get_mut(new) else {
            return;
        };
        // `open` has the (lane, outbox number) of each message that is not in a final state.
        for queue_key in open {
            let position = contact.next_position(self.identity.card(false));
            if let Some(row) = self.outbox.readdress(queue_key.1, new, position) {
                cx.save((Outbox::ROW, queue_key.1), row);
                contact.open.insert(queue_key);
                contact.due.insert(queue_key);
            }
        }
        if let Some(before) = self.contacts.get_mut(old) {
            before.open.retain(|queue_key| {
                self.outbox
                    .get(queue_key.1)
                    .is_some_and(|draft| draft.to == old)
            });
        }
        self.remove_by_request(old, cx);
        self.expedite_search(new, cx);
        self.send_pending(new, cx);
    }

    /// Reports an unknown peer when it is first seen, and again when it first sends a message.
    pub(in crate::mail) fn report_stranger(
        &mut self,
        card: Card,
        path: Option<Path>,
        has_sent_message: bool,
        cx: &mut Cx<'_, Self>,
    ) {
        let is_private = path.is_some_and(|path| cx.config().is_private(path));
        let stranger = Stranger {
            has_sent_message,
            is_private,
            is_suspect: is_private && !card.is_private,
        };
        if self.contacts.record_stranger(card.key, stranger) {
            if self.policy(cx.config()) == Strangers::Welcome {
                self.note_overflow("visitor", cx);
            }
            let mut known = self.contacts.known.values().map(|contact| &contact.card);
            let namesake = known.find(|known| known.name == card.name && !card.name.is_empty());
            let namesake = namesake.map(|known| known.key);
            cx.emit(Event::Stranger {
                card,
                has_written: has_sent_message,
                namesake,
            });
        }
    }

    /// Returns all contacts. One counts as online if it was seen within three `announce` intervals,
    /// unless it has been found unresponsive or unreachable since.
    #[must_use]
    pub fn contacts(&self, now: Time, announce: Duration) -> Vec<Contact> {
        let summary = |contact: &ContactState| Contact {
            card: contact.card.clone(),
            is_friend: contact.is_friend,
            is_here: contact.is_online(now, announce),
            waiting: contact.open.len(),
            paths: contact.paths.iter().copied().collect(),
        };
        self.contacts.known.values().map(summary).collect()
    }
}
