//! Bundles: messages as a file, for peers that have no network path to each other (a sneakernet).
//!
//! ```text
//!   alice ──export──▶ [ her waiting messages ] ──import──▶ bob    stores them, and their receipts
//!   alice ◀──import── [ his receipts         ] ◀──export── bob    alice: delivered
//! ```
//!
//! A bundle is one envelope with everything that is queued for one contact. It takes the same
//! receive path as any other envelope, so a message is delivered once however many files and
//! transports carry it. Exporting removes nothing: a message is in every bundle until it is
//! acknowledged.
//!
//! A file reveals its sender and its recipient, so it never holds a private message.

mod format;
mod receipts;
#[cfg(test)]
mod tests;

use bytes::Bytes;
use peerglass_core::wire::FieldReader;
use peerglass_core::{Cx, Describe};
use thiserror::Error;

use self::format::BundleFile;
pub(crate) use self::receipts::Bundles;
use self::receipts::Receipt;
use crate::card::Card;
use crate::config::Strangers;
use crate::envelope::{Envelope, Item, Kind};
use crate::interface::State;
use crate::keys::PublicKey;
use crate::mail::Mail;
use crate::mail::receiving::Origin;
use crate::outbox::Way;
use crate::seal::{OpenError, seal_in};

const DOMAIN: &str = "mail-bundle-v1";
/// Maximum size of a bundle in bytes.
pub const MAX_BUNDLE: usize = 32 << 20;
/// Maximum size of the messages in a bundle. The rest is for receipts, the card and the cipher.
const MAX_CONTENT: usize = MAX_BUNDLE - (1 << 20);
/// Maximum number of messages in a bundle, and of acknowledgements.
const MAX_MESSAGES: usize = 10_000;

/// A request from the application.
#[derive(Clone, Debug)]
#[non_exhaustive]
pub enum Request {
    /// Writes the bundle for a contact.
    Export(PublicKey),
    /// Reads a bundle.
    Import(Bytes),
}

/// The one reply to a [`Request`].
#[derive(Clone, Debug)]
#[non_exhaustive]
pub enum Reply {
    /// The bundle.
    Exported(Exported),
    /// A summary of the imported bundle, whose contents are saved.
    Imported(Imported),
    /// The request has failed.
    Invalid(InvalidBundle),
}

/// A bundle for one contact.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
#[non_exhaustive]
pub struct Exported {
    /// The content of the file.
    pub bytes: Bytes,
    /// The number of messages in it.
    pub messages: usize,
    /// The number of acknowledgements in it.
    pub acknowledgements: usize,
    /// The number of waiting messages that are left out because they are private.
    pub private: usize,
    /// The number of waiting messages that did not fit, and wait for a later bundle.
    pub remaining: usize,
}

/// The result of an import.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct Imported {
    /// The authenticated key of the sender.
    pub from: PublicKey,
    /// The number of new messages.
    pub messages: usize,
    /// The number of messages that had arrived before, and are not delivered again.
    pub duplicates: usize,
    /// The number of messages that exceed this peer's size limit.
    pub refused: usize,
    /// The number of messages for which the inbox has no room. Accept some, and import again.
    pub deferred: usize,
    /// The number of this peer's own messages that have become delivered.
    pub delivered: usize,
}

/// The reason why a bundle cannot be written or read.
#[derive(Clone, Debug, PartialEq, Eq, Error)]
#[non_exhaustive]
pub enum InvalidBundle {
    /// The recipient of an export is not a contact.
    #[error("the peer {0} is not a contact: add its card first")]
    NoContact(PublicKey),
    /// The contact's card has an invalid encryption key.
    #[error("the contact's card has no usable encryption key: ask for a new card")]
    UnusableCard,
    /// The file is larger than [`MAX_BUNDLE`].
    #[error("the file exceeds the 32 MiB that a bundle may have: pass one that `export` wrote")]
    TooLarge,
    /// The file is not a bundle.
    #[error("the file is not a Peerglass bundle: pass one that `export` wrote")]
    Format,
    /// The bundle was written by a later version.
    #[error("the bundle has the unknown format version {0}: upgrade Peerglass")]
    Version(u8),
    /// The bundle's checksum or authentication failed.
    #[error(
        "the bundle is damaged, cut short or forged: copy or export it again, with the \
             same `group` or none"
    )]
    Damaged,
    /// The bundle is for the peer with this key.
    #[error("the bundle is for another peer, {0}: import it there")]
    Foreign(PublicKey),
    /// The bundle is encrypted for a key that this peer has deleted.
    #[error(
        "the bundle is encrypted for a key that has expired: export a bundle for its sender, who \
         learns the current key from it and can export again"
    )]
    ExpiredKey,
    /// The sender, whose card this is, is not a contact.
    #[error("the bundle's sender is not a contact: add this card if you trust it: {0}")]
    Stranger(Box<Card>),
}

impl Bundles {
    pub(crate) fn handle(
        &mut self,
        mail: &mut Mail,
        request: Request,
        cx: &mut Cx<'_, Mail>,
    ) -> Reply {
        let reply = match request {
            Request::Export(to) => self.export(mail, to, cx).map(Reply::Exported),
            Request::Import(file) => self.import(mail, &file, cx).map(Reply::Imported),
        };
        reply.unwrap_or_else(Reply::Invalid)
    }

    fn export(
        &self,
        mail: &mut Mail,
        to: PublicKey,
        cx: &mut Cx<'_, Mail>,
    ) -> Result<Exported, InvalidBundle> {
        let contact = mail.contacts.get(to).ok_or(InvalidBundle::NoContact(to))?;
        let key = contact.card.sealing;
        let waiting = contact.open.clone();
        let date = mail.date(cx);
        let acks: Vec<Item> = self.receipts(to, date).collect();
        let mut exported = Exported {
            acknowledgements: acks.len(),
            ..Exported::default()
        };
        // The encodings of envelopes concatenate to that of one envelope.
        let encode = |items| Envelope { card: None, items }.encode();
        let mut text = Vec::new();
        let mut numbers = Vec::new();
        for queue_key in waiting {
            let draft = mail.outbox().get(queue_key.1);
            let Some(draft) = draft.filter(|draft| draft.may_go_indirectly()) else {
                continue;
            };
            if draft.is_private {
                exported.private += 1;
                continue;
            }
            // Once one is left out, so are those after it, to keep their order.
            let is_next = exported.remaining == 0 && numbers.len() < MAX_MESSAGES;
            let message = is_next.then(|| {
                encode(Vec::from_iter(mail.message_item(
                    queue_key,
                    Way::Bundle,
                    cx,
                )))
            });
            if let Some(message) = message.filter(|it| text.len() + it.len() <= MAX_CONTENT) {
                text.extend(message);
                numbers.push(queue_key.1);
            } else {
                exported.remaining += 1;
            }
        }
        text.extend(encode(acks));
        let seed = mail.identity.draw(cx.rng());
        let sealed = seal_in(DOMAIN, mail.identity.secret(), key, seed, &text);
        let sealed = &sealed.ok_or(InvalidBundle::UnusableCard)?;
        let card = mail.identity.card(false).clone();
        exported.bytes = BundleFile { to, card, sealed }.encode().into();
        exported.messages = numbers.len();
        for number in numbers {
            mail.set_message_state(number, State::Sent, cx);
        }
        Ok(exported)
    }

    fn import(
        &mut self,
        mail: &mut Mail,
        file: &[u8],
        cx: &mut Cx<'_, Mail>,
    ) -> Result<Imported, InvalidBundle> {
        let (origin, items) = open_bundle(mail, file, cx)?;
        let from = origin.peer;
        let date = mail.date(cx);
        let mut imported = Imported {
            from,
            messages: 0,
            duplicates: 0,
            refused: 0,
            deferred: 0,
            delivered: 0,
        };
        let mut receipts = Vec::new();
        let mut acks = Vec::new();
        for item in items {
            match item {
                Item::Message {
                    id,
                    kind: Kind::Own,
                    ..
                } => {
                    let is_known = mail.has(from, id);
                    let card = None;
                    let items = vec![item];
                    let taken = mail.on_envelope(origin, Envelope { card, items }, cx);
                    let Some(&(_, refused)) = taken.as_ref().and_then(|acks| acks.first()) else {
                        imported.deferred += 1;
                        continue;
                    };
                    match refused {
                        Some(_) => imported.refused += 1,
                        None if is_known => imported.duplicates += 1,
                        None => imported.messages += 1,
                    }
                    let until = date + cx.config().longest_life;
                    receipts.push(Receipt { id, refused, until });
                }
                Item::Ack { id, refused } => {
                    let draft = mail.outbox().by_id(from, id);
                    let is_new_receipt = draft.is_some_and(|draft| draft.state != State::Delivered);
                    imported.delivered += usize::from(is_new_receipt && refused.is_none());
                    acks.push(item);
                }
                // Other items, such as requests, need a live path and are ignored.
                _ => {}
            }
        }
        let card = None;
        let items = acks;
        mail.on_envelope(origin, Envelope { card, items }, cx);
        self.add_receipts(from, receipts, date, cx);
        Ok(imported)
    }
}

/// Decrypts a bundle, and learns its sender's card.
fn open_bundle(
    mail: &mut Mail,
    file: &[u8],
    cx: &mut Cx<'_, Mail>,
) -> Result<(Origin, Vec<Item>), InvalidBundle> {
    let BundleFile { to, card, sealed } = BundleFile::decode(file)?;
    if to != mail.identity.key() {
        return Err(InvalidBundle::Foreign(to));
    }
    let peer = card.key;
    let is_contact = mail.contacts.has(card.key);
    if is_contact {
        mail.add_contact(card.clone(), None, cx);
    }
    let opened = match mail.identity.open_in(DOMAIN, sealed) {
        Ok(opened) if opened.from == peer && is_within_item_limit(&opened.text) => opened,
        Err(OpenError::Key(_)) => return Err(InvalidBundle::ExpiredKey),
        _ => return Err(InvalidBundle::Damaged),
    };
    let envelope = Envelope::decode(opened.text).map_err(|_| InvalidBundle::Damaged)?;
    if !is_contact && mail.strangers(cx) == Strangers::Welcome {
        mail.add_contact(card.clone(), None, cx);
    }
    if !mail.contacts.has(peer) {
        return Err(InvalidBundle::Stranger(Box::new(card)));
    }
    // A file may be old, so it does not show which card its sender has now.
    let path = None;
    let uses_current_key = false;
    let origin = Origin {
        peer,
        path,
        uses_current_key,
        is_fresh: false,
    };
    Ok((origin, envelope.items))
}

/// Returns whether the item count is within the limit. It is checked first, because a decoded item
/// takes many times the memory of the shortest encoding.
fn is_within_item_limit(envelope: &[u8]) -> bool {
    let mut fields = FieldReader::new(envelope);
    let mut fields = core::iter::from_fn(|| fields.next().ok().flatten());
    fields.nth(2 * MAX_MESSAGES).is_none()
}

impl Describe for Request {
    fn name(&self) -> &'static str {
        match self {
            Self::Export(_) => "export",
            Self::Import(_) => "import",
        }
    }
}

impl Describe for Reply {
    fn name(&self) -> &'static str {
        match self {
            Self::Exported(_) => "exported",
            Self::Imported(_) => "imported",
            Self::Invalid(_) => "invalid_bundle",
        }
    }
}
