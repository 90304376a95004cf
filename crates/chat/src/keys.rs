//! Authentication and encryption: signed messages, and *sealed* ones that only their recipient can
//! read.
//!
//! Plain LSNP has neither: any host on a LAN can forge `FROM: alice@…` and read all messages.
//! Peerglass peers add lines that other implementations ignore:
//!
//! | line | contents |
//! |---|---|
//! | `PUBKEY` | the sender's Ed25519 key (RFC 8032) |
//! | `SIG` | its signature over all other lines, in order |
//! | `ENC` | the encryption scheme of `DATA`, which then holds all lines of the message |
//!
//! # Encryption
//!
//! Every message for a single recipient with a known key is encrypted. Other hosts on the LAN see
//! its type, its length and its signer.
//!
//! ```text
//!   ephemeral x25519 key ──▶ shared secret with the receiver's key ──SHA-256──▶ ChaCha20-Poly1305
//!   DATA = base64( ephemeral public key ‖ ciphertext ‖ tag )
//! ```
//!
//! The recipient's key is its signing key, converted to the other form of the same curve.
//! Thormarker (*On using the same key pair for Ed25519 and an X25519 based KEM*, ePrint 2021/509)
//! shows that this dual use is sound. The ephemeral key is derived from the sender's secret and the
//! whole plaintext, like nonces in Ed25519: a retransmission has the same bytes, and no two
//! messages share a key.
//!
//! There is no forward secrecy: a recipient's stolen secret decrypts earlier messages to it.

use core::fmt;

use base64::Engine;
use base64::engine::general_purpose::{STANDARD, URL_SAFE_NO_PAD};
use chacha20poly1305::aead::Aead;
use chacha20poly1305::aead::Payload;
use chacha20poly1305::{ChaCha20Poly1305, KeyInit, Nonce};
use data_encoding::HEXLOWER;
use ed25519_dalek::{Signature, Signer, SigningKey, VerifyingKey};
use peerglass_core::Key;
use x25519_dalek::{X25519_BASEPOINT_BYTES, x25519};

use crate::lines::{Flaw, Style};
use crate::message::Message;

// A released name.
pub use PublicKey as Public;

/// The value of `ENC` for the only supported encryption scheme.
const SEALED: &str = "x25519-chacha20poly1305";
/// The number of hexadecimal digits in a fingerprint.
pub(crate) const FINGERPRINT_DIGITS: usize = 32;

/// An Ed25519 public key, which identifies a peer regardless of its name.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct PublicKey([u8; 32]);

impl PublicKey {
    /// Parses a key in its wire form, unpadded URL-safe base64.
    #[must_use]
    pub fn parse(text: &str) -> Option<Self> {
        let bytes = URL_SAFE_NO_PAD.decode(text).ok()?;
        bytes.try_into().ok().map(Self)
    }

    /// Returns the key with these bytes.
    #[must_use]
    pub const fn from_bytes(bytes: [u8; 32]) -> Self {
        Self(bytes)
    }

    /// Returns the bytes of the key.
    #[must_use]
    pub const fn to_bytes(self) -> [u8; 32] {
        self.0
    }

    /// Returns the first 8 digits of the [fingerprint](PublicKey::fingerprint). They tell names
    /// apart on a screen, but do not identify a key: a match takes only about 2³² attempts to
    /// generate.
    #[must_use]
    pub fn short(&self) -> String {
        let mut digits = self.fingerprint();
        digits.truncate(8);
        digits
    }

    /// Returns the first 128 bits of the key's SHA-256 hash as 32 hexadecimal digits, for people to
    /// compare.
    #[must_use]
    pub fn fingerprint(&self) -> String {
        let hash = Key::of(&self.0).to_bytes();
        HEXLOWER.encode(&hash[..FINGERPRINT_DIGITS / 2])
    }
}

impl fmt::Display for PublicKey {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&URL_SAFE_NO_PAD.encode(self.0))
    }
}

/// The result of verifying a message's signature.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Verification {
    /// The message is unsigned, so its sender is unauthenticated.
    Unsigned,
    /// The message has a valid signature by this key.
    SignedBy(PublicKey),
    /// The signature is invalid: the message was modified, or not signed by the stated key.
    Invalid,
}

/// This peer's secret key.
#[derive(Clone)]
pub struct Secret(SigningKey);

impl fmt::Debug for Secret {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "Secret(of {})", self.public().short())
    }
}

impl Secret {
    /// Derives a key from 32 random bytes.
    #[must_use]
    pub fn new(seed: &[u8; 32]) -> Self {
        Self(SigningKey::from_bytes(seed))
    }

    /// Returns the seed, for storage.
    pub(crate) fn seed(&self) -> [u8; 32] {
        self.0.to_bytes()
    }

    /// Returns the public key.
    #[must_use]
    pub fn public(&self) -> PublicKey {
        PublicKey(self.0.verifying_key().to_bytes())
    }

    /// Signs all lines of `message`.
    pub(crate) fn sign(&self, message: &mut Message) {
        message.lines.set("PUBKEY", self.public());
        let signature = self.0.sign(&signed(message)).to_bytes();
        message.lines.set("SIG", URL_SAFE_NO_PAD.encode(signature));
    }

    /// Encrypts `message` for `to` inside a message of the same type. The caller must sign the
    /// result.
    pub(crate) fn wrap(&self, message: &Message, to: PublicKey) -> Message {
        let text = message.lines.text(Style::Spaced, |_| true);
        // Sealing fails only for an invalid key, which cannot have signed anything either.
        let sealed = self.seal(&text, to, &self.public().to_string());
        Message::new(message.kind)
            .with("ENC", SEALED)
            .with("DATA", sealed.unwrap_or_default())
    }

    /// Decrypts a wrapped message, keeping its `ENC` line. The signer must be the peer that
    /// encrypted it, so a peer cannot sign another's ciphertext as its own.
    pub(crate) fn unwrap(
        &self,
        wrapped: &Message,
        proof: Verification,
    ) -> Result<Message, &'static str> {
        let (Some(SEALED), Verification::SignedBy(from)) = (wrapped.get("ENC"), proof) else {
            return Err("it is unsigned, or its encryption scheme is unknown");
        };
        let text = self.open(wrapped.get("DATA").unwrap_or_default(), &from.to_string());
        let text = text.ok_or("it is sealed for another key")?;
        let (message, _) = Message::parse(text.as_bytes()).map_err(Flaw::why)?;
        Ok(message.with("ENC", SEALED))
    }

    /// Encrypts `text` for `to`. `context` is associated data, which must match on decryption.
    /// Returns `None` if `to` is invalid or of low order.
    fn seal(&self, text: &str, to: PublicKey, context: &str) -> Option<String> {
        let seed = self.seed();
        let length = (context.len() as u64).to_be_bytes();
        let all = [
            &b"lsnp-ephemeral-v1\0"[..],
            &seed,
            &to.0,
            &length,
            context.as_bytes(),
            text.as_bytes(),
        ];
        let secret = Key::of(&all.concat()).to_bytes();
        let ephemeral = x25519(secret, X25519_BASEPOINT_BYTES);
        let theirs = VerifyingKey::from_bytes(&to.0).ok()?.to_montgomery();
        let cipher = cipher(x25519(secret, theirs.to_bytes()), ephemeral, to)?;
        let payload = Payload {
            msg: text.as_bytes(),
            aad: context.as_bytes(),
        };
        let sealed = cipher.encrypt(&Nonce::default(), payload).ok()?;
        Some(STANDARD.encode([&ephemeral[..], &sealed].concat()))
    }

    /// Decrypts data that was sealed for this key.
    fn open(&self, sealed: &str, context: &str) -> Option<String> {
        let bytes = STANDARD.decode(sealed).ok()?;
        let (ephemeral, sealed) = bytes.split_first_chunk::<32>()?;
        let shared = x25519(self.0.to_scalar_bytes(), *ephemeral);
        let payload = Payload {
            msg: sealed,
            aad: context.as_bytes(),
        };
        let cipher = cipher(shared, *ephemeral, self.public())?;
        let text = cipher.decrypt(&Nonce::default(), payload).ok()?;
        String::from_utf8(text).ok()
    }
}

/// Derives the cipher for one message. Each key is used once, so the nonce can be constant.
fn cipher(shared: [u8; 32], ephemeral: [u8; 32], to: PublicKey) -> Option<ChaCha20Poly1305> {
    // Low-order public keys yield an all-zero shared secret for any secret key.
    let all = [&b"lsnp-seal-v1\0"[..], &shared, &ephemeral, &to.0].concat();
    (shared != [0; 32]).then(|| ChaCha20Poly1305::new(&Key::of(&all).to_bytes().into()))
}

/// Returns the bytes that a signature covers.
fn signed(message: &Message) -> Vec<u8> {
    let lines = message
        .lines
        .text(Style::Spaced, |key| !key.eq_ignore_ascii_case("SIG"));
    [&b"lsnp-sig-v1\0"[..], lines.as_bytes()].concat()
}

/// Verifies the signature of an incoming message.
pub(crate) fn verify(message: &Message) -> Verification {
    let Some(signature) = message.get("SIG") else {
        return Verification::Unsigned;
    };
    let signer = || {
        let public = PublicKey::parse(message.get("PUBKEY")?)?;
        let signature = URL_SAFE_NO_PAD.decode(signature).ok()?;
        let signature = Signature::from_slice(&signature).ok()?;
        let key = VerifyingKey::from_bytes(&public.0).ok()?;
        key.verify_strict(&signed(message), &signature).ok()?;
        Some(public)
    };
    signer().map_or(Verification::Invalid, Verification::SignedBy)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::message::Kind;

    fn secret(seed: u8) -> Secret {
        Secret::new(&[seed; 32])
    }

    /// The key of RFC 8032's first test vector; the hash is what `sha256sum` gives for its bytes.
    #[test]
    fn a_fingerprint_is_128_bits_of_the_keys_hash() {
        let key = PublicKey::parse("11qYAYKxCrfVS_7TyWQHOg7hcvPapiMlrwIaaPcHURo").unwrap();
        assert_eq!(key.fingerprint(), "21fe31dfa154a261626bf854046fd227");
        assert_eq!(key.short(), "21fe31df");
    }

    #[test]
    fn a_signature_covers_every_line_and_survives_another_style() {
        let mut message = Message::new(Kind::Dm).with("CONTENT", "hi");
        secret(1).sign(&mut message);
        message.style = Style::Tight;
        let (read, _) = Message::parse(&message.encode()).unwrap();
        assert_eq!(verify(&read), Verification::SignedBy(secret(1).public()));
        for key in ["TYPE", "CONTENT", "PUBKEY", "SIG"] {
            let mut changed = read.clone();
            changed.lines.set(key, "x");
            assert_eq!(verify(&changed), Verification::Invalid, "{key}");
        }
        assert_eq!(verify(&read.with("MORE", "x")), Verification::Invalid);
    }

    #[test]
    fn only_the_receiver_decrypts_and_only_in_the_same_context() {
        let (alice, bob) = (secret(1), secret(2));
        let sealed = alice.seal("for bob", bob.public(), "id 1").unwrap();
        assert_eq!(bob.open(&sealed, "id 1").as_deref(), Some("for bob"));
        assert_eq!(bob.open(&sealed, "id 2"), None);
        assert_eq!(alice.open(&sealed, "id 1"), None);
        assert_eq!(alice.seal("for bob", bob.public(), "id 1"), Some(sealed));
    }

    #[test]
    fn a_ciphertext_cannot_be_claimed_by_another_sender() {
        let (alice, bob) = (secret(1), secret(2));
        let wrapped = alice.wrap(&Message::new(Kind::Dm).with("CONTENT", "hi"), bob.public());
        let opened = bob
            .unwrap(&wrapped, Verification::SignedBy(alice.public()))
            .unwrap();
        assert_eq!(opened.get("CONTENT"), Some("hi"));
        for proof in [
            Verification::SignedBy(secret(3).public()),
            Verification::Unsigned,
        ] {
            assert!(bob.unwrap(&wrapped, proof).is_err());
        }
    }

    #[test]
    fn low_order_keys_are_rejected() {
        // The point of order 2, and one that is not on the curve.
        let mut low = [0; 32];
        low[0] = 0xec;
        low[1..31].fill(0xff);
        low[31] = 0x7f;
        assert_eq!(secret(1).seal("hi", PublicKey(low), ""), None);
        assert_eq!(secret(1).open(&STANDARD.encode([0; 64]), ""), None);
    }
}
