//! [`Envelope`]: a private message that other peers store until they can reach its recipient.
//!
//! The recipient is absent, so the message is encrypted with the one-way pattern X of Noise
//! (revision 34, section 7.4). It has no forward secrecy, and it can be replayed: the recipient
//! must remember message ids.
//!
//! In place of an address, an envelope has a tag that changes daily. The tag derives from the
//! recipient's public key, so it hides the recipient only from peers that never received its
//! announce.

use bytes::Bytes;
use hmac::{Hmac, KeyInit, Mac};
use sha2::Sha256;
use snow::Builder;

use super::Identity;
use super::identity::prefix;
use super::noise;
use super::tlv::Width;

const PATTERN: &str = "Noise_X_25519_ChaChaPoly_SHA256";
const PROLOGUE: &[u8] = b"bitchat-courier-v1";
const TAG_LABEL: &[u8] = b"bitchat-courier-tag-v1";
const DAY_MS: u64 = 86_400_000;
const MAX_CIPHERTEXT: usize = 16_384;
const MAX_COPIES: u8 = 8;

/// An encrypted message for an absent peer.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct Envelope {
    /// The recipient's tag on the day of encryption.
    pub tag: [u8; 16],
    /// The time at which couriers drop the envelope, in milliseconds since 1970.
    pub expires: u64,
    /// The Noise message, of at most 16 KiB.
    pub ciphertext: Bytes,
    /// The number of copies, from 1 to 8, that the holder may divide among couriers.
    pub copies: u8,
    /// The one-time key that it is encrypted to. We publish none, but carry such envelopes.
    pub prekey: Option<u32>,
}

impl Envelope {
    const TAG: u8 = 0x01;
    const EXPIRES: u8 = 0x02;
    const CIPHERTEXT: u8 = 0x03;
    const COPIES: u8 = 0x04;
    const PREKEY: u8 = 0x05;

    /// Encrypts `plaintext` for the peer with the public Noise key `to`. Times are in milliseconds
    /// since 1970, and `seed` must be secret and new. Returns `None` if the result is too long.
    #[must_use]
    pub fn seal(
        identity: &Identity,
        to: &[u8; 32],
        plaintext: &[u8],
        now: u64,
        expires: u64,
        seed: [u8; 32],
    ) -> Option<Self> {
        let builder = builder(identity, seed)?.remote_public_key(to).ok()?;
        let ciphertext = noise::write(&mut builder.build_initiator().ok()?, plaintext)?;
        (ciphertext.len() <= MAX_CIPHERTEXT).then_some(Self {
            tag: tag(to, day(now))?,
            expires,
            ciphertext: ciphertext.into(),
            copies: 1,
            prekey: None,
        })
    }

    /// Returns whether the tag is that of this public Noise key yesterday, today or tomorrow.
    #[must_use]
    pub fn is_for(&self, noise_key: &[u8; 32], now: u64) -> bool {
        let mut days = day(now).saturating_sub(1)..=day(now).saturating_add(1);
        days.any(|day| tag(noise_key, day) == Some(self.tag))
    }

    /// Decrypts the envelope, and returns the sender's public Noise key and the plaintext.
    #[must_use]
    pub fn open(&self, identity: &Identity) -> Option<([u8; 32], Bytes)> {
        // The receiver of a one-way pattern has no ephemeral key, so the seed is unused.
        let mut noise = builder(identity, [0; 32])?.build_responder().ok()?;
        let mut plaintext = vec![0; self.ciphertext.len()];
        let len = noise.read_message(&self.ciphertext, &mut plaintext).ok()?;
        plaintext.truncate(len);
        let sender = noise.get_remote_static()?.try_into().ok()?;
        Some((sender, plaintext.into()))
    }

    /// Encodes the payload.
    #[must_use]
    pub fn encode(&self) -> Vec<u8> {
        let mut out = Vec::new();
        let mut put = |tag, value: &[u8]| Width::Two.put(&mut out, tag, value);
        put(Self::TAG, &self.tag);
        put(Self::EXPIRES, &self.expires.to_be_bytes());
        put(Self::CIPHERTEXT, &self.ciphertext);
        if self.copies > 1 {
            put(Self::COPIES, &[self.copies]);
        }
        if let Some(prekey) = self.prekey {
            put(Self::PREKEY, &prekey.to_be_bytes());
        }
        out
    }

    /// Decodes a payload, skipping unknown fields.
    #[must_use]
    pub fn decode(payload: &[u8]) -> Option<Self> {
        let fields = Width::Two.fields(payload)?;
        let ciphertext = fields.get(Self::CIPHERTEXT)?;
        if !(1..=MAX_CIPHERTEXT).contains(&ciphertext.len()) {
            return None;
        }
        let [copies] = fields.array(Self::COPIES).unwrap_or([1]);
        Some(Self {
            tag: fields.array(Self::TAG)?,
            expires: u64::from_be_bytes(fields.array(Self::EXPIRES)?),
            // A copy, so that a stored envelope does not keep a larger payload alive.
            ciphertext: Bytes::copy_from_slice(ciphertext),
            copies: copies.clamp(1, MAX_COPIES),
            prekey: fields.array(Self::PREKEY).map(u32::from_be_bytes),
        })
    }
}

fn builder(identity: &Identity, seed: [u8; 32]) -> Option<Builder<'_>> {
    noise::builder(PATTERN, PROLOGUE, identity, seed)
}

fn day(now: u64) -> u32 {
    (now / DAY_MS) as u32
}

fn tag(noise_key: &[u8; 32], day: u32) -> Option<[u8; 16]> {
    let mut mac = Hmac::<Sha256>::new_from_slice(noise_key).ok()?;
    mac.update(TAG_LABEL);
    mac.update(&day.to_be_bytes());
    Some(prefix(&mac.finalize().into_bytes().into()))
}
