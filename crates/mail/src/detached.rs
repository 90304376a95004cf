//! Encrypting and signing data outside a message, with the keys and the cipher of messages.
//!
//! ```text
//!   ciphertext = "pge" ‖ version ‖ sealed data, with the Noise prologue "mail-data-v1"
//!   signature  = Ed25519 signature of "mail-data-v1" ‖ 0 ‖ data
//! ```
//!
//! Envelopes, bundles, cards, service records and tickets use other domain-separation labels. An
//! application that encrypts or signs attacker-chosen bytes therefore cannot be used to forge any
//! of those, and one that decrypts attacker-chosen bytes cannot be used to decrypt them.
//!
//! Data is encrypted for the recipient's current sealing key and becomes unreadable when that key
//! is deleted. A key that lasted longer would give up forward secrecy.

#[cfg(test)]
mod tests;

use bytes::Bytes;
use peerglass_core::{Describe, Rng};
use thiserror::Error;

use crate::config::{Config, Strangers};
use crate::keys::PublicKey;
use crate::mail::Mail;
use crate::seal::{OpenError, seal_in, sealed_len};

const MAGIC: &[u8] = b"pge";
const VERSION: u8 = 1;
const DOMAIN: &str = "mail-data-v1";
/// Maximum number of bytes that are encrypted or signed. The peer does nothing else meanwhile.
pub const MAX_DATA: usize = 32 << 20;

/// A request from the application.
#[derive(Clone, Debug)]
#[non_exhaustive]
pub enum Request {
    /// Encrypts data for a contact.
    Encrypt(PublicKey, Bytes),
    /// Decrypts a ciphertext.
    Decrypt(Bytes),
    /// Signs data.
    Sign(Bytes),
}

/// The one reply to a [`Request`].
#[derive(Clone, Debug)]
#[non_exhaustive]
pub enum Reply {
    /// The ciphertext.
    Encrypted(Vec<u8>),
    /// The data and its sender.
    Decrypted(Decrypted),
    /// The signature.
    Signed([u8; 64]),
    /// The request has failed.
    Invalid(InvalidData),
}

/// Data that was encrypted for this peer.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct Decrypted {
    /// The authenticated key of the peer that has encrypted it.
    pub from: PublicKey,
    /// The plaintext.
    pub data: Vec<u8>,
}

/// The reason why data cannot be encrypted, decrypted, signed or verified.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Error)]
#[non_exhaustive]
pub enum InvalidData {
    /// The recipient or the sender is not a contact.
    #[error("the peer {0} is not a contact: add its card first")]
    NoContact(PublicKey),
    /// The contact's card has an invalid encryption key.
    #[error("the contact's card has no usable encryption key: ask for a new card")]
    UnusableCard,
    /// There is more data than [`MAX_DATA`].
    #[error("the data exceeds 32 MiB: split it, or sign its hash")]
    TooLong,
    /// The bytes are not a ciphertext.
    #[error("the data is not a Peerglass ciphertext: pass the bytes that `encrypt` returned")]
    Format,
    /// The ciphertext was written by a later version.
    #[error("the ciphertext has the unknown format version {0}: upgrade Peerglass")]
    Version(u8),
    /// This peer does not have the key.
    #[error(
        "the ciphertext is for another peer, or for a key that has expired: give the sender your \
         current card, and have the data encrypted again"
    )]
    UnknownKey,
    /// Authentication has failed.
    #[error(
        "the ciphertext is damaged, cut short or forged: get it again from its sender, \
             who must have the same `group` or none"
    )]
    Damaged,
    /// The signature does not match.
    #[error("the signature does not match the data and the key: do not trust the data")]
    Signature,
}

/// Checks that `signer` has signed `data`.
///
/// # Errors
///
/// [`InvalidData::Signature`] if it has not.
pub fn verify(signer: PublicKey, data: &[u8], signature: &[u8]) -> Result<(), InvalidData> {
    let is_valid = signer.verify_with_domain(DOMAIN, data, signature);
    is_valid.then_some(()).ok_or(InvalidData::Signature)
}

pub(crate) fn handle(mail: &mut Mail, request: Request, config: &Config, rng: &mut Rng) -> Reply {
    let reply = match request {
        Request::Encrypt(_, data) | Request::Sign(data) if data.len() > MAX_DATA => {
            Err(InvalidData::TooLong)
        }
        Request::Encrypt(to, data) => {
            let seed = mail.identity.draw(rng);
            encrypt(mail, to, seed, &data).map(Reply::Encrypted)
        }
        Request::Decrypt(ciphertext) => {
            let decrypted = decrypt(mail, &ciphertext, mail.policy(config));
            decrypted.map(Reply::Decrypted)
        }
        Request::Sign(data) => Ok(Reply::Signed(
            mail.identity.secret().sign_with_domain(DOMAIN, &data),
        )),
    };
    reply.unwrap_or_else(Reply::Invalid)
}

fn encrypt(
    mail: &Mail,
    to: PublicKey,
    seed: [u8; 32],
    data: &[u8],
) -> Result<Vec<u8>, InvalidData> {
    let contact = mail.contacts.get(to).ok_or(InvalidData::NoContact(to))?;
    let secret = mail.identity.secret();
    let key = contact.card.sealing;
    let sealed = seal_in(DOMAIN, secret, key, seed, data);
    let sealed = sealed.ok_or(InvalidData::UnusableCard)?;
    Ok([MAGIC, &[VERSION], &sealed].concat())
}

/// Decrypts a ciphertext, provided that a message from its sender would be accepted.
fn decrypt(mail: &Mail, ciphertext: &[u8], strangers: Strangers) -> Result<Decrypted, InvalidData> {
    let rest = ciphertext.strip_prefix(MAGIC).ok_or(InvalidData::Format)?;
    let (&version, sealed) = rest.split_first().ok_or(InvalidData::Damaged)?;
    if version != VERSION {
        return Err(InvalidData::Version(version));
    }
    if sealed.len() > sealed_len(MAX_DATA) {
        return Err(InvalidData::TooLong);
    }
    let opened = mail.identity.open_in(DOMAIN, sealed);
    let opened = opened.map_err(|why| match why {
        OpenError::Key(_) => InvalidData::UnknownKey,
        OpenError::Invalid => InvalidData::Damaged,
    })?;
    let from = opened.from;
    let data = opened.text;
    if strangers != Strangers::Welcome && !mail.contacts.has(from) {
        return Err(InvalidData::NoContact(from));
    }
    Ok(Decrypted { from, data })
}

impl Describe for Request {
    fn name(&self) -> &'static str {
        match self {
            Self::Encrypt(..) => "encrypt",
            Self::Decrypt(_) => "decrypt",
            Self::Sign(_) => "sign",
        }
    }
}

impl Describe for Reply {
    fn name(&self) -> &'static str {
        match self {
            Self::Encrypted(_) => "encrypted",
            Self::Decrypted(_) => "decrypted",
            Self::Signed(_) => "signed",
            Self::Invalid(_) => "invalid_data",
        }
    }
}
