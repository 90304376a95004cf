//! The part of [`Lan`] that handles what arrives from outside the LAN.

use std::io;

use peerglass_chat::Message;
use peerglass_chat::internal::ChatExt;
use peerglass_chat::lines::Oddity;
use peerglass_mail::{Card, PublicKey};

use super::outside::Input;
use super::{Lan, NetError, Notice};
use crate::chat::addresses::ChatAddress;
use crate::chat::envelope::{self, Pass, TOPIC};
use crate::chat::invitation::{Friend, Invitation};
use crate::chat::remote::{self, chat_key, net_key};
use crate::chat::send_queue::Report;
use crate::transport::{Address, Signal};
use crate::{Item, Question, Received};

impl Lan {
    pub(super) fn on_outside(&mut self, input: Input) -> Result<(), NetError> {
        match input {
            Input::Remote(remote::Input::Item(item)) => self.on_item(item)?,
            Input::Remote(remote::Input::Report(Report::Held { entry, to, by })) => {
                self.call(|chat, cx| chat.on_mail_held(entry, chat_key(to), chat_key(by), cx))?;
            }
            Input::Remote(remote::Input::Report(Report::Rejected { entry, to })) => {
                self.call(|chat, _| chat.on_mail_rejected(entry, chat_key(to)))?;
            }
            Input::Remote(remote::Input::Stopped(why)) => Err(io::Error::other(why))?,
            Input::Remote(remote::Input::Card) | Input::AddressDeadline => self.renew_invitation(),
            Input::Legacy(Signal::Frame { from, frame }) => self.on_legacy_frame(&from, &frame)?,
            Input::Legacy(Signal::Hints(addresses)) => {
                if let Some(outside) = &mut self.outside {
                    outside.set_addresses(&addresses);
                }
                self.renew_invitation();
            }
            Input::Legacy(Signal::Down(why)) => {
                self.warn(format!(
                    "friends are no longer reachable over libp2p: {why}"
                ));
            }
            // Presence is derived from announcements and timeouts, not from connections.
            Input::Legacy(Signal::Places(_) | Signal::Lost(_)) => {}
        }
        Ok(())
    }

    fn on_item(&mut self, item: Item) -> Result<(), NetError> {
        match item {
            Item::Message(received) => self.on_mail(received),
            Item::Question(request) => self.on_datagram(request),
            // The `Net` reports this only if the unknown peer has presented the invitation's
            // secret.
            Item::Stranger(stranger) if stranger.has_written => self.admit(stranger.card),
            _ => Ok(()),
        }
    }

    /// Handles a stored message. It leaves the inbox only after the chat has saved it, so a crash
    /// in between causes a redelivery, which the chat deduplicates by message id.
    fn on_mail(&mut self, received: Received) -> Result<(), NetError> {
        let from = received.from();
        if let Some(message) = self.decode_envelope(from, received.topic(), received.body()) {
            if self.is_verbose {
                self.notices.push_back(Notice::Received {
                    from: ChatAddress::Remote(from).to_string(),
                    message: message.clone(),
                    odd: Vec::new(),
                });
            }
            self.call(|chat, cx| chat.on_mail(chat_key(from), message, cx))?;
        }
        if let Some(outside) = &self.outside {
            outside.remote.accept(received);
        }
        Ok(())
    }

    fn on_datagram(&mut self, request: Question) -> Result<(), NetError> {
        let from = request.from();
        let Some(message) = self.decode_envelope(from, request.topic(), request.body()) else {
            return Ok(());
        };
        request.answer(Vec::new());
        self.receive(ChatAddress::Remote(from), signed((message, Vec::new())))
    }

    /// Returns the contents of an envelope, or `None` if it is invalid or its sender was removed.
    fn decode_envelope(&mut self, from: PublicKey, topic: &str, body: &[u8]) -> Option<Message> {
        let decoded = match topic {
            _ if !self.is_contact(from) => Err("its sender is no contact"),
            TOPIC => envelope::decode(body),
            _ => Err("its topic is unknown"),
        };
        if let Err(why) = decoded {
            self.dropped(Some(ChatAddress::Remote(from).to_string()), why.to_owned());
        }
        decoded.ok()
    }

    fn is_contact(&self, key: PublicKey) -> bool {
        let outside = self.outside.as_ref();
        outside.is_some_and(|outside| outside.remote.is_contact(key))
    }

    /// Adds an unknown peer that has used this user's invitation as a remote contact.
    fn admit(&mut self, card: Card) -> Result<(), NetError> {
        // The user may have added the peer while this event waited.
        if self.is_contact(card.key) {
            return Ok(());
        }
        let pass = Pass::default();
        if self.add_contact(Friend { card, pass })? {
            return self.announce();
        }
        self.warn("cannot admit a user of your invitation: the list of remote contacts is full");
        Ok(())
    }

    fn on_legacy_frame(&mut self, from: &Address, frame: &[u8]) -> Result<(), NetError> {
        let invitation = str::from_utf8(frame).ok().and_then(|it| it.parse().ok());
        if let Some(friend) = invitation.as_ref().and_then(Invitation::friend) {
            return self.upgrade(from, friend.clone());
        }
        let parsed = Message::parse(frame).map_err(|flaw| flaw.why());
        let parsed = parsed.and_then(signed);
        let address = ChatAddress::Legacy(from.clone());
        let mut is_new = false;
        let mut trusted = None;
        if let (Ok((message, _)), Some(outside)) = (&parsed, &mut self.outside) {
            is_new = outside
                .legacy
                .as_mut()
                .is_some_and(|it| it.add_friend(from));
            trusted = self.chat().correspondent(message, &address.host());
        }
        self.receive(address, parsed)?;
        if is_new {
            self.announce()?;
        }
        if let (Some(key), Some(outside)) = (trusted, &mut self.outside)
            && let Some(legacy) = &mut outside.legacy
        {
            legacy.trust(net_key(key), from);
            outside.offer_upgrade(from);
        }
        Ok(())
    }

    /// Moves a trusted friend of version 0.1.0, who has sent their own invitation, to the `Net`.
    fn upgrade(&mut self, from: &Address, friend: Friend) -> Result<(), NetError> {
        let legacy = self.outside.as_ref().and_then(|it| it.legacy.as_ref());
        let is_valid = legacy.is_some_and(|it| it.may_upgrade(friend.card.key, from));
        if !is_valid || !self.add_contact(friend)? {
            return Ok(());
        }
        if let Some(outside) = &mut self.outside {
            // The friend may not have trusted this user yet when the earlier offer came.
            outside.offer_upgrade(from);
            if let Some(legacy) = &mut outside.legacy {
                legacy.retire(from);
            }
        }
        self.announce()
    }
}

/// Rejects an unsigned datagram: outside the LAN there are only Peerglass users, who sign.
fn signed(parsed: (Message, Vec<Oddity>)) -> Result<(Message, Vec<Oddity>), &'static str> {
    let is_signed = parsed.0.get("SIG").is_some();
    is_signed
        .then_some(parsed)
        .ok_or("the message is not signed")
}
