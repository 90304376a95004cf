//! [`Card`]: a signed contact record, encoded as one token to paste.
//!
//! ```text
//!   pgc1 ‖ base64url( protobuf { 1: what is signed, 2: signature } )
//!   what is signed = { 1: identity key, 2: sealing key, 3: number, 4: name, 5: hint, repeated,
//!                      6: whether it is the card for private carriers }
//! ```
//!
//! A card is exchanged through another messenger, as a QR code, or over a transport. Its signature
//! binds its contents to its key. Only the channel through which the card arrived vouches for the
//! person behind that key.

use core::fmt;
use core::str::FromStr;

use base64::Engine;
use base64::engine::general_purpose::URL_SAFE_NO_PAD;
use bytes::Bytes;
use peerglass_core::internal::pasted;
use peerglass_core::wire::{FieldReader, WireError, put_bytes_field, put_varint_field};
use thiserror::Error;

use crate::keys::{PublicKey, Secret};

/// The prefix of a card's text form.
pub const PREFIX: &str = "pgc1";
/// The maximum length of a name, in bytes.
pub const LONGEST_NAME: usize = 64;
/// The maximum number of addresses on a card.
pub const MOST_HINTS: usize = 4;
/// The maximum length of an address, in bytes.
const LONGEST_ADDRESS: usize = 200;
/// The maximum size of a card in bytes. It fits into one frame with room to spare.
const MAX_SIZE: usize = 900;
/// The maximum size of the signature and the field headers, in bytes.
const OVERHEAD: usize = 80;
/// The domain-separation prefix of the signed bytes.
const DOMAIN: &[u8] = b"mail-card-v1\0";

/// An address at which a peer may be reachable, in its transport's notation.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
#[doc(alias = "address")]
pub struct Hint {
    /// The transport's name.
    pub carrier: String,
    /// The address in that transport's notation.
    pub address: String,
}

/// A signed contact record: a peer's identity and addresses.
#[derive(Clone, PartialEq, Eq)]
#[doc(alias = "contact")]
pub struct Card {
    /// The peer's public identity key.
    pub key: PublicKey,
    /// The peer's self-declared name.
    pub name: String,
    /// The addresses at which the peer may be reachable.
    pub hints: Vec<Hint>,
    /// The public key for which messages to this peer are encrypted.
    pub(crate) sealing: [u8; 32],
    /// The card's version (*edition*). A higher number supersedes a lower one.
    pub(crate) number: u64,
    /// Whether it is its owner's card for private transports.
    pub(crate) is_private: bool,
    /// The signed encoding, including the signature.
    raw: Bytes,
}

/// The reason why a card cannot be decoded.
#[derive(Clone, Debug, PartialEq, Eq, Error)]
pub enum CardError {
    /// The text does not start with `pgc1`.
    #[error("a card begins with `pgc1`: paste the whole card")]
    Prefix,
    /// The card is truncated or corrupt, or its signature is invalid.
    #[error("the card is damaged or cut short: copy it again")]
    Damaged,
    /// The card's content is unsupported, for the given reason.
    #[error("the card cannot be used: {0}; it may come from a newer version")]
    Content(&'static str),
}

impl From<WireError> for CardError {
    fn from(_: WireError) -> Self {
        Self::Damaged
    }
}

impl Card {
    /// Signs a card for plain transports.
    pub(crate) fn sign(
        secret: &Secret,
        edition: (u64, [u8; 32]),
        name: &str,
        hints: &[Hint],
    ) -> Self {
        Self::sign_as(false, secret, edition, name, hints)
    }

    /// Encodes and signs a card. Truncates the name, and omits addresses that do not fit.
    pub(crate) fn sign_as(
        is_private: bool,
        secret: &Secret,
        (number, sealing): (u64, [u8; 32]),
        name: &str,
        hints: &[Hint],
    ) -> Self {
        let mut end = name.len().min(LONGEST_NAME);
        while !name.is_char_boundary(end) {
            end -= 1;
        }
        let name = &name[..end];
        let mut body = Vec::new();
        put_bytes_field(&mut body, 1, &secret.public().to_bytes());
        put_bytes_field(&mut body, 2, &sealing);
        put_varint_field(&mut body, 3, number);
        put_bytes_field(&mut body, 4, name.as_bytes());
        if is_private {
            put_varint_field(&mut body, 6, 1);
        }
        let mut kept = Vec::new();
        for hint in hints {
            let mut field = Vec::new();
            put_bytes_field(&mut field, 1, hint.carrier.as_bytes());
            put_bytes_field(&mut field, 2, hint.address.as_bytes());
            let is_short = hint.address.len() <= LONGEST_ADDRESS;
            if is_short
                && kept.len() < MOST_HINTS
                && body.len() + field.len() <= MAX_SIZE - OVERHEAD
            {
                put_bytes_field(&mut body, 5, &field);
                kept.push(hint.clone());
            }
        }
        let signature = secret.sign(&[DOMAIN, &body].concat());
        let mut raw = Vec::new();
        put_bytes_field(&mut raw, 1, &body);
        put_bytes_field(&mut raw, 2, &signature);
        Self {
            key: secret.public(),
            name: name.to_owned(),
            hints: kept,
            sealing,
            number,
            is_private,
            raw: raw.into(),
        }
    }

    /// Returns a sort key for a peer's cards. The greatest is preferred: the newest, and within an
    /// edition the plain card, unless only the private one has an address.
    pub(crate) fn precedence(&self) -> (u64, bool, bool) {
        (self.number, !self.hints.is_empty(), !self.is_private)
    }

    /// Returns whether a contact who has this card rejects `other`, a different card of its owner.
    pub(crate) fn supersedes(&self, other: &Self) -> bool {
        self.number >= other.number && self != other
    }

    /// Returns the card's binary encoding, including its signature.
    #[must_use]
    pub fn bytes(&self) -> &Bytes {
        &self.raw
    }

    /// Reads a card and checks its signature.
    ///
    /// # Errors
    ///
    /// Fails if the card is malformed, or is not signed by the key that it contains.
    pub fn read(raw: &[u8]) -> Result<Self, CardError> {
        if raw.len() > MAX_SIZE {
            return Err(CardError::Content("it is too long"));
        }
        let mut body = &[][..];
        let mut signature = &[][..];
        let mut fields = FieldReader::new(raw);
        while let Some((number, value)) = fields.next()? {
            match number {
                1 => body = value.bytes()?,
                2 => signature = value.bytes()?,
                _ => {}
            }
        }
        let mut key = None;
        let mut sealing = None;
        let mut number = 0;
        let mut is_private = false;
        let mut name = "";
        let mut hints = Vec::new();
        let mut fields = FieldReader::new(body);
        while let Some((field, value)) = fields.next()? {
            match field {
                1 => key = value.bytes()?.try_into().ok(),
                2 => sealing = value.bytes()?.try_into().ok(),
                3 => number = value.varint()?,
                4 => name = text(value.bytes()?)?,
                5 if hints.len() < MOST_HINTS => hints.push(read_hint(value.bytes()?)?),
                6 => is_private = value.varint()? != 0,
                _ => {}
            }
        }
        let key = PublicKey::from_bytes(key.ok_or(CardError::Damaged)?);
        if !key.has_signed(&[DOMAIN, body].concat(), signature) {
            return Err(CardError::Damaged);
        }
        if name.len() > LONGEST_NAME {
            return Err(CardError::Content("the name is too long"));
        }
        Ok(Self {
            key,
            name: name.to_owned(),
            hints,
            sealing: sealing.ok_or(CardError::Content("it has no encryption key"))?,
            number,
            is_private,
            raw: Bytes::copy_from_slice(raw),
        })
    }
}

fn text(bytes: &[u8]) -> Result<&str, CardError> {
    core::str::from_utf8(bytes).map_err(|_| CardError::Content("a text field is not UTF-8"))
}

fn read_hint(field: &[u8]) -> Result<Hint, CardError> {
    let mut transport = "";
    let mut address = "";
    let mut fields = FieldReader::new(field);
    while let Some((number, value)) = fields.next()? {
        match number {
            1 => transport = text(value.bytes()?)?,
            2 => address = text(value.bytes()?)?,
            _ => {}
        }
    }
    Ok(Hint {
        carrier: transport.to_owned(),
        address: address.to_owned(),
    })
}

impl fmt::Display for Card {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(PREFIX)?;
        f.write_str(&URL_SAFE_NO_PAD.encode(&self.raw))
    }
}

impl FromStr for Card {
    type Err = CardError;

    fn from_str(text: &str) -> Result<Self, CardError> {
        let read = pasted::read(text, PREFIX, |body| {
            if body.len() > MAX_SIZE * 2 {
                return Err(CardError::Content("it is too long"));
            }
            let raw = URL_SAFE_NO_PAD.decode(body);
            Self::read(&raw.map_err(|_| CardError::Damaged)?)
        });
        read.ok_or(CardError::Prefix)?
    }
}

impl fmt::Debug for Card {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "Card({:?}, {})", self.name, self.key.short())
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    fn card(name: &str) -> Card {
        let hint = |transport: &str, address: &str| Hint {
            carrier: transport.to_owned(),
            address: address.to_owned(),
        };
        let hints = [hint("lan", "10.0.0.1:4000"), hint("mesh", &"x".repeat(999))];
        Card::sign(&Secret::new(&[1; 32]), (1, [5; 32]), name, &hints)
    }

    #[test]
    fn a_card_round_trips_without_its_oversized_parts() {
        let written = card("alice");
        let read: Card = written.to_string().parse().unwrap();
        assert_eq!(read, written);
        assert_eq!((&*read.name, read.hints.len()), ("alice", 1));
        assert_eq!(card(&"ä".repeat(99)).name.len(), LONGEST_NAME);
        assert_eq!("hello".parse::<Card>(), Err(CardError::Prefix));
    }

    #[test]
    fn a_card_with_many_long_addresses_still_decodes() {
        let hint = Hint {
            carrier: "websocket".to_owned(),
            address: "x".repeat(LONGEST_ADDRESS),
        };
        let name = "ä".repeat(99);
        let hints = vec![hint; 9];
        let card = Card::sign(&Secret::new(&[1; 32]), (u64::MAX, [5; 32]), &name, &hints);
        assert_eq!(Card::read(card.bytes()), Ok(card));
    }

    proptest! {
        #[test]
        fn a_changed_bit_is_noticed(bit: usize) {
            let mut raw = card("alice").bytes().to_vec();
            let bit = bit % (raw.len() * 8);
            raw[bit / 8] ^= 1 << (bit % 8);
            prop_assert!(Card::read(&raw).is_err());
        }

        #[test]
        fn any_bytes_are_a_card_or_an_error(raw: Vec<u8>) {
            prop_assert!(Card::read(&raw).is_err());
        }
    }
}
