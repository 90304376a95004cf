//! Store and forward through a courier: a friend of the sender that the receiver has not added.
//!
//! The envelope inside authenticates its own sender, so it does not matter who forwards it. The
//! courier does not become a contact, and nothing is saved about it. The courier gets one reply,
//! which contains the acknowledgements for both the courier and the original sender. If the reply
//! is lost, the courier retransmits the envelope, and the receiver replies again.

use core::time::Duration;

use peerglass_core::{Cx, Key};

use super::Mail;
use super::contacts::ContactState;
use super::holding::hold_id;
use crate::card::Card;
use crate::config::Strangers;
use crate::envelope::{Envelope, Id, Item, Kind};
use crate::flight::Content;
use crate::headers::Headers;
use crate::keys::PublicKey;
use crate::outbox::QueueKey;
use crate::paths::Path;

impl Mail {
    /// Returns whether a forwarded message may be sent although the window is full. One slot is
    /// always reserved for forwarded messages, because the courier's own messages fill the window
    /// until the receiver adds it as a contact.
    pub(super) fn has_spare_slot(&self, contact: &ContactState) -> bool {
        let mut flights = contact.flights.values();
        !contact.is_silent() && !flights.any(|it| !it.is_suspended() && self.is_forward(it.content))
    }

    /// Returns the message that takes the spare slot.
    pub(super) fn next_for_spare_slot(&self, peer: PublicKey) -> Option<QueueKey> {
        let contact = self.contacts.get(peer)?;
        if self.outbox.held() == 0 || !self.has_spare_slot(contact) {
            return None;
        }
        let mut due = contact.due.iter().copied();
        due.find(|queue_key| self.is_forward(Content::Draft(queue_key.1)))
    }

    pub(super) fn is_forward(&self, content: Content) -> bool {
        self.kind_of(content) == Some(Kind::Forward)
    }

    /// Returns the kind of a message in flight. `None`: it is a call.
    pub(super) fn kind_of(&self, content: Content) -> Option<Kind> {
        match content {
            Content::Draft(number) => Some(self.outbox.get(number)?.kind),
            Content::Call => None,
        }
    }

    /// Handles an envelope from a peer that is not a contact. Only forwarded messages are accepted.
    pub(super) fn on_stranger_envelope(
        &mut self,
        (peer, card): (PublicKey, Option<Card>),
        path: Option<Path>,
        items: Vec<Item>,
        cx: &mut Cx<'_, Self>,
    ) {
        if let Some(card) = &card
            && self.strangers(cx) == Strangers::Ask
        {
            let has_sent_message = match self.identity.pass() {
                Some(pass) => items.iter().any(|item| starts_with_pass(item, pass)),
                None => !items.iter().all(is_forwarding),
            };
            self.report_stranger(card.clone(), path, has_sent_message, cx);
        }
        let (Some(path), Some(forwarded)) = (path, items.iter().find_map(Item::forwarded)) else {
            return;
        };
        let mut items = self.on_forwarded(peer, forwarded, cx);
        let Some(card) = card.filter(|_| !items.is_empty()) else {
            return;
        };
        items.push(Item::NoContact);
        self.send_to_stranger(&card, &Envelope { card: None, items }, path, cx);
    }

    /// Handles an envelope that `courier` has forwarded, and returns the reply. A peer that ignores
    /// unknown peers replies only if the envelope is from a contact.
    fn on_forwarded(
        &mut self,
        courier: PublicKey,
        (id, left, body): (Id, Duration, &[u8]),
        cx: &mut Cx<'_, Self>,
    ) -> Vec<Item> {
        let is_visible = self.strangers(cx) != Strangers::Ignore;
        let (origin, envelope) = match self.unseal_forwarded(body, left, cx.config()) {
            Ok(opened) => opened,
            Err(why) => {
                let refused = Some(why);
                return Vec::from_iter(is_visible.then_some(Item::Ack { id, refused }));
            }
        };
        let Some(acks) = self.on_envelope(origin, envelope, cx) else {
            return Vec::from_iter(is_visible.then_some(Item::Deferred { id }));
        };
        let acks: Vec<Item> = acks.into_iter().map(Item::ack).collect();
        let mut reply = vec![Item::Ack { id, refused: None }];
        if !acks.is_empty()
            && let Some(sealed) = self.seal(origin.peer, acks, None, cx)
        {
            reply.push(Item::Message {
                id: hold_id(courier, origin.peer, id),
                kind: Kind::Hold,
                left: cx.config().life,
                after: None,
                order: None,
                to: Some(origin.peer),
                topic: String::new(),
                body: sealed.into(),
                headers: Headers::default(),
            });
        }
        reply
    }
}

/// Returns whether an item is relay traffic, rather than a message from the courier itself.
fn is_forwarding(item: &Item) -> bool {
    item.forwarded().is_some() || matches!(item, Item::Ack { .. } | Item::Card(_))
}

/// Returns whether the body of an item begins with the *pass* that has this hash: a 16-byte secret
/// that the application may require of unknown senders. Comparing hashes prevents a timing attack
/// on the pass.
fn starts_with_pass(item: &Item, hash: Key) -> bool {
    let (Item::Message { body, .. } | Item::Request { body, .. }) = item else {
        return false;
    };
    body.first_chunk::<16>()
        .is_some_and(|pass| Key::of(pass) == hash)
}
