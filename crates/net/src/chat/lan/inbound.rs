//! The part of [`Lan`] that handles what arrives from outside the LAN.

use std::io;

use peerglass_chat::lines::Oddity;
use peerglass_chat::{Kind, Message};
use peerglass_mail::Public;

use super::outside::Input;
use super::{Lan, NetError, Notice};
use crate::carrier::{Address, Signal};
use crate::chat::addresses::Place;
use crate::chat::courier::Report;
use crate::chat::envelope::{self, Pass, TOPIC};
use crate::chat::invitation::{Friend, Invitation};
use crate::chat::remote::{self, chat_key};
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
            // Presence follows from announcements and silence.
            Input::Legacy(Signal::Places(_) | Signal::Lost(_)) => {}
        }
        Ok(())
    }

    fn on_item(&mut self, item: Item) -> Result<(), NetError> {
        match (item, &mut self.outside) {
            (Item::Message(received), _) => self.on_mail(received)?,
            (Item::Question(request), _) => self.on_datagram(request)?,
            (Item::Stranger(stranger), Some(outside)) if stranger.has_written => {
                outside.remote.consider(stranger.card);
            }
            _ => {}
        }
        Ok(())
    }

    /// Handles a stored message. It leaves the inbox only after the chat has saved it, so a crash in
    /// between brings it again, and the chat recognises its id.
    fn on_mail(&mut self, received: Received) -> Result<(), NetError> {
        let from = received.from();
        if let Some(Some(message)) = self.open(from, received.topic(), received.body())? {
            if self.is_verbose {
                self.notices.push_back(Notice::Received {
                    from: Place::Remote(from).to_string(),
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
        let Some(message) = self.open(from, request.topic(), request.body())? else {
            return Ok(());
        };
        request.answer(Vec::new());
        match message {
            Some(message) => self.receive(Place::Remote(from), signed((message, Vec::new()))),
            None => self.announce(),
        }
    }

    /// Returns the contents of an envelope, or `None` if it is invalid or its sender may not write.
    fn open(
        &mut self,
        from: Public,
        topic: &str,
        body: &[u8],
    ) -> Result<Option<Option<Message>>, NetError> {
        let decoded = match topic {
            TOPIC => envelope::decode(body),
            _ => Err("its topic is unknown"),
        };
        let is_admitted = self.admit(from, decoded.as_ref().ok().map(|(pass, _)| pass))?;
        let why = match decoded {
            Ok((_, message)) if is_admitted => return Ok(Some(message)),
            Ok(_) => "its sender has no invitation",
            Err(why) => why,
        };
        self.dropped(Some(Place::Remote(from).to_string()), why.to_owned());
        Ok(None)
    }

    /// Returns whether `from` may write. A candidate becomes a remote contact, or is removed.
    fn admit(&mut self, from: Public, pass: Option<&Pass>) -> Result<bool, NetError> {
        let Some(outside) = &self.outside else {
            return Ok(false);
        };
        if outside.remote.is_contact(from) {
            return Ok(true);
        }
        let card = pass.and_then(|pass| outside.remote.verify(from, pass));
        let pass = Pass::default();
        if let Some(card) = card
            && self.add_contact(Friend { card, pass })?
        {
            self.announce()?;
            return Ok(true);
        }
        if let Some(outside) = &mut self.outside {
            outside.remote.remove(from);
        }
        Ok(false)
    }

    fn on_legacy_frame(&mut self, from: &Address, frame: &[u8]) -> Result<(), NetError> {
        let invitation = str::from_utf8(frame).ok().and_then(|it| it.parse().ok());
        if let Some(friend) = invitation.as_ref().and_then(Invitation::friend) {
            return self.upgrade(from, friend.clone());
        }
        let parsed = Message::parse(frame).map_err(|flaw| flaw.why());
        let (parsed, mut is_new) = (parsed.and_then(signed), false);
        if let (Ok((message, _)), Some(outside)) = (&parsed, &mut self.outside) {
            is_new = outside.legacy.as_mut().is_some_and(|it| it.befriend(from));
            if message.kind == Kind::Profile {
                outside.offer_upgrade(from);
            }
        }
        self.receive(Place::Legacy(from.clone()), parsed)?;
        if is_new {
            self.announce()?;
        }
        Ok(())
    }

    /// Moves a friend of version 0.1.0, who has sent an invitation with a card, to the `Net`.
    fn upgrade(&mut self, from: &Address, friend: Friend) -> Result<(), NetError> {
        let is_valid = self.outside.as_ref().is_some_and(|outside| {
            let is_friend = outside.legacy.as_ref().is_some_and(|it| it.is_friend(from));
            is_friend && friend.card.key != outside.remote.me().card.key
        });
        if !is_valid || !self.add_contact(friend)? {
            return Ok(());
        }
        if let Some(legacy) = self.outside.as_mut().and_then(|it| it.legacy.as_mut()) {
            legacy.retire(from);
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
