//! Store and forward, the sides of the friend and of the receiver. `holding` has the overview.
//!
//! A peer holds envelopes from its friends, or from any member of its group, for its contacts, up
//! to a quota, and the acknowledgements that come back. An envelope goes one hop: to its receiver,
//! and to no other peer.
//!
//! Requests are idempotent. One that is repeated while the envelope is held changes nothing, unless
//! it may be encrypted for a newer key or invitation. One that is repeated later forwards the
//! envelope again, so that the receiver acknowledges it again.

use core::time::Duration;
use std::sync::Arc;

use bytes::Bytes;
use peerglass_core::Cx;

use super::Mail;
use super::holding::hold_id;
use super::receiving::Origin;
use crate::config::Config;
use crate::envelope::{Envelope, Id, Item, Kind, Refusal};
use crate::flight::Content;
use crate::headers::Priority;
use crate::interface::State;
use crate::keys::PublicKey;
use crate::outbox::{Attributes, Draft};
use crate::paths::Constraints;
use crate::seal::{is_sealed_for, sealed_len};

/// The maximum number of a contact's deferred envelopes that are requeued at a time.
const RESUME_BATCH: usize = 20;
/// Maximum size of an envelope apart from the message in it: a card, ids and lengths.
const OVERHEAD: usize = 2048;

impl Mail {
    /// Handles a request to hold the envelope `body` for `to`.
    pub(super) fn hold(
        &mut self,
        from: PublicKey,
        (id, to): (Id, Option<PublicKey>),
        left: Duration,
        (body, priority): (Bytes, Priority),
        cx: &mut Cx<'_, Self>,
    ) -> Result<(), Refusal> {
        let config = cx.config();
        let to = to.filter(|to| self.may_hold(from, *to, body.len()));
        let to = to.ok_or(Refusal::Stranger)?;
        if body.len() > sealed_len(config.longest + OVERHEAD) {
            return Err(Refusal::TooLong);
        }
        let key = self.contacts.get(to).map(|receiver| receiver.card.sealing);
        let is_current = |body: &[u8]| key.is_some_and(|key| is_sealed_for(body, &key));
        if !is_current(&body) {
            self.forward_card(to, from, cx);
        }
        let forward = self.forward_id(from, id, to);
        // An envelope that replaces another takes no room from a send that waits.
        let may_bypass_waiting =
            self.outbox.is_open(to, forward) || self.first_waiting(config).is_none();
        let is_former = self.contacts.get(to).is_some_and(|it| it.is_former_member);
        if let Some(number) = self.outbox.find(to, forward)
            && let Some(held) = self.outbox.get(number)
            && is_current(&body)
            && (is_former || !is_current(&held.body.bytes()))
        {
            // The older key may have expired, or the group has a new invitation.
            self.set_message_state(number, State::Cancelled, cx);
        }
        if self.outbox.is_open(to, forward) {
            return Ok(());
        }
        let is_full = self.outbox.held() + body.len() > config.held;
        // Members that the application has not chosen as friends leave room for its own messages.
        let is_chosen = !self.is_in_group() || self.contacts.is_friend(from);
        let limit = if is_chosen {
            config.all
        } else {
            config.all / 2
        };
        if is_full || self.outbox.open() >= limit || !may_bypass_waiting {
            return Err(Refusal::Full);
        }
        self.charge_holding(from, (id, to), body.len(), cx)?;
        self.inbox.note_relayed(from, id, cx.now());
        let draft = Draft {
            id: forward,
            body: body.into(),
            until: self.date(cx) + left.min(config.longest_life),
            position: 0,
            finish_order: 0,
            attributes: Arc::new(Attributes {
                to,
                kind: Kind::Forward,
                topic: String::new(),
                is_private: false,
                state: State::Queued,
                relayed_for: Some((from, None)),
                headers: priority.into(),
                is_remembered: true,
                alias: None,
            }),
        };
        self.add_draft(draft, cx);
        self.expedite_search(to, cx);
        self.send_pending(to, cx);
        Ok(())
    }

    /// Returns the id of the message that forwards the envelope of request `id`.
    fn forward_id(&self, from: PublicKey, id: Id, to: PublicKey) -> Id {
        // Version 0.1.1 derived this id, and the envelopes that it has stored keep it.
        let earlier = self.outbox.by_id(to, id.xor(&from.to_bytes()));
        match earlier {
            Some(it) if it.kind == Kind::Forward && it.relayed_for == Some((from, None)) => it.id,
            // A hash, so that no friend can choose the id of another message for `to`.
            _ => Id::of(&[b"forward", &from.to_bytes(), &id.0]),
        }
    }

    /// Returns whether this peer relays from `from` to `to`. A receiver that is not a friend may
    /// still send back acknowledgements.
    fn may_hold(&self, from: PublicKey, to: PublicKey, length: usize) -> bool {
        let is_friend = self.contacts.is_friend(from) || self.is_in_group();
        let is_reply = || length <= sealed_len(OVERHEAD) && self.outbox.has_forwarded(to, from);
        self.contacts.has(to) && (is_friend || is_reply())
    }

    /// Sends the card of `owner` to a contact who encrypts for another key. Two peers that
    /// communicate only through a friend never receive each other's announcements.
    pub(super) fn forward_card(&mut self, owner: PublicKey, to: PublicKey, cx: &mut Cx<'_, Self>) {
        if let Some(path) = self.path_to(to, Constraints::default(), cx)
            && let Some(owner) = self.contacts.get(owner)
        {
            let card = owner.card_to_forward(cx.config().is_private(path)).clone();
            self.send_unreliable(to, vec![Item::Card(card)], path, cx);
        }
    }

    /// Defers a forwarded envelope that its receiver cannot accept yet, so that it blocks no
    /// others. The envelope is first retransmitted once, because many applications add an unknown
    /// sender as a contact immediately.
    pub(super) fn defer(&mut self, peer: PublicKey, id: Id) {
        if let Some(contact) = self.contacts.get_mut(peer)
            && let Some(flight) = contact.flights.get_mut(&id)
            && let Content::Draft(number) = flight.content
        {
            if flight.is_first {
                // The receiver has discarded the parts, so a probe would make it ask for them all
                // again, and the flight would never time out.
                flight.probe_at = None;
                return;
            }
            contact.remove_flight(id);
            contact.deferred.push_back((id, number));
        }
    }

    /// Requeues some of the forwarded envelopes that a contact could not accept earlier.
    pub(super) fn resume_deferred(&mut self, peer: PublicKey, cx: &mut Cx<'_, Self>) {
        let contact = self.contacts.get_mut(peer);
        let Some(contact) = contact.filter(|contact| !contact.deferred.is_empty()) else {
            return;
        };
        let count = contact.deferred.len().min(RESUME_BATCH);
        for (id, number) in contact.deferred.drain(..count).collect::<Vec<_>>() {
            self.put_back(peer, id, Content::Draft(number));
        }
        self.send_pending(peer, cx);
    }

    /// Decrypts and handles an envelope that a friend has forwarded. Returns `Ok(false)` if it
    /// cannot be accepted yet, because its sender is not a contact or the inbox is full.
    pub(super) fn open_held(
        &mut self,
        friend: PublicKey,
        (id, left, body): (Id, Duration, &[u8]),
        cx: &mut Cx<'_, Self>,
    ) -> Result<bool, Refusal> {
        let (origin, envelope) = self.unseal_forwarded(body, left, cx.config())?;
        self.reward_courier(friend, origin.peer, &envelope, cx);
        let Some(acks) = self.on_envelope(origin, envelope, cx) else {
            return Ok(false);
        };
        self.inbox.note_relayed(friend, id, cx.now());
        // Saved together with the message, so that no crash loses the acknowledgement.
        if !acks.is_empty() {
            let items = acks.into_iter().map(Item::ack);
            let relayed_for = (origin.peer, None);
            let life = cx.config().life;
            let request = hold_id(friend, origin.peer, id);
            self.queue_hold(friend, request, relayed_for, items.collect(), life, cx);
        }
        Ok(true)
    }

    /// Decrypts an envelope that its friend would have held for the time `left`. A message in it
    /// waits for its predecessor that much less as it has already spent at the friend.
    pub(super) fn unseal_forwarded(
        &mut self,
        body: &[u8],
        left: Duration,
        config: &Config,
    ) -> Result<(Origin, Envelope), Refusal> {
        let (origin, mut envelope) = self.unseal_held(body)?;
        for item in &mut envelope.items {
            if let Item::Message {
                left: life,
                order: Some(order),
                ..
            } = item
            {
                let age = (*life).min(config.longest_life).saturating_sub(left);
                let times = order.fallbacks.iter_mut().map(|it| &mut it.from);
                for time in times.chain([&mut order.wait]) {
                    *time = time.saturating_sub(age);
                }
            }
        }
        Ok((origin, envelope))
    }

    /// Decrypts a forwarded envelope.
    pub(crate) fn unseal_held(&mut self, body: &[u8]) -> Result<(Origin, Envelope), Refusal> {
        let is_known = |peer| self.contacts.has(peer);
        let opened = self.identity.open(body, is_known);
        let opened = opened.map_err(|_| Refusal::Unreadable)?;
        let envelope = Envelope::decode(opened.text).map_err(|_| Refusal::Unreadable)?;
        let origin = Origin {
            peer: opened.from,
            path: None,
            uses_current_key: opened.uses_current_key,
            is_fresh: opened.is_fresh,
        };
        Ok((origin, envelope))
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::credits::tests::machine::{DAY, Machine};
    use crate::mail::admission::tests::{fill, wait};
    use crate::{Command, interface};

    /// Returns a holder, its friend and its contact.
    fn holder() -> (Machine, PublicKey, PublicKey) {
        let (mut host, receiver) = Machine::pair();
        let friend = Machine::new(3);
        let card = friend.endpoint.mail.card().clone();
        let is_friend = true;
        host.command(Command::Add { card, is_friend }.into());
        (host, friend.key(), receiver.key())
    }

    fn hold(host: &mut Machine, from: PublicKey, id: Id, to: PublicKey) -> Result<(), Refusal> {
        let hold = |mail: &mut Mail, cx: &mut Cx<'_, Mail>| {
            mail.hold(from, (id, Some(to)), DAY, Default::default(), cx)
        };
        host.call(|it, cx| it.with_mail(cx, hold)).unwrap()
    }

    #[test]
    fn a_new_envelope_does_not_take_the_room_that_a_send_waits_for() {
        let (mut host, from, to) = holder();
        hold(&mut host, from, Id([1; 16]), to).unwrap();
        fill(&mut host, to);
        wait(&mut host, to, 1);
        let outcomes = [1, 2].map(|id| hold(&mut host, from, Id([id; 16]), to));
        assert_eq!(outcomes, [Ok(()), Err(Refusal::Full)]);
    }

    #[test]
    fn an_envelope_that_an_earlier_version_has_stored_is_not_stored_again() {
        let (mut host, from, to) = holder();
        let id = Id([1; 16]);
        hold(&mut host, from, id, to).unwrap();
        let outbox = &mut host.endpoint.mail.outbox;
        let mut stored = outbox.forget(0).unwrap();
        stored.id = id.xor(&from.to_bytes());
        outbox.add(stored);
        hold(&mut host, from, id, to).unwrap();
        assert_eq!(host.endpoint.mail.waiting(), 1);
    }

    #[test]
    fn a_friend_cannot_have_a_letter_forwarded_under_the_id_of_the_holders_next_message() {
        let (mut host, from, to) = holder();
        let tag = 0;
        let draft = interface::Draft::default();
        host.command(Command::Send { tag, to, draft }.into());
        let first = host.endpoint.mail.outbox.get(0).unwrap().id;
        let next = Id((first.number() + 1).to_le_bytes());
        for id in [next, next.xor(&from.to_bytes())] {
            assert_eq!(hold(&mut host, from, id, to), Ok(()));
        }
        assert_eq!(host.endpoint.mail.outbox.find(to, next), None);
    }
}
