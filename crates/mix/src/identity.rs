//! The long-term Ed25519 keys of nodes and of the authority that signs the directory.

use core::fmt;
use core::str::FromStr;

use data_encoding::BASE32_DNSSEC;
use ed25519_dalek::{Signature, Signer, SigningKey, VerifyingKey};
use thiserror::Error;

use crate::rng::hash;

/// A secret signing key. It never decrypts a packet, so its theft reveals no earlier route.
#[derive(Clone, Debug)]
pub struct Identity(SigningKey);

/// The public half of an [`Identity`], written as 52 letters and digits.
#[derive(Clone, Copy, PartialEq, Eq)]
pub struct PublicKey(VerifyingKey);

/// The error for text that is not a [`PublicKey`].
#[derive(Clone, Copy, Debug, PartialEq, Eq, Error)]
#[error("a key has 52 letters and digits, and this one is damaged or cut short: copy it again")]
#[non_exhaustive]
pub struct KeyError;

impl Identity {
    /// Creates an identity from 32 secret random bytes.
    #[must_use]
    pub fn new(secret: [u8; 32]) -> Self {
        Self(SigningKey::from_bytes(&secret))
    }

    /// Returns the public key.
    #[must_use]
    pub fn public(&self) -> PublicKey {
        PublicKey(self.0.verifying_key())
    }

    /// Returns the X25519 secret of [`PublicKey::exchange_key`], with which a node authenticates
    /// its links.
    #[must_use]
    pub fn exchange_secret(&self) -> [u8; 32] {
        self.0.to_scalar_bytes()
    }

    pub(crate) fn sign(&self, purpose: &str, parts: &[&[u8]]) -> [u8; 64] {
        self.0.sign(&hash(purpose, parts)).to_bytes()
    }
}

impl PublicKey {
    /// Returns the key's bytes, which are also a node's address in packets.
    #[must_use]
    pub fn to_bytes(&self) -> [u8; 32] {
        self.0.to_bytes()
    }

    /// Returns the key as an X25519 public key.
    #[must_use]
    pub fn exchange_key(&self) -> [u8; 32] {
        self.0.to_montgomery().0
    }

    pub(crate) fn has_signed(&self, purpose: &str, parts: &[&[u8]], signature: &[u8; 64]) -> bool {
        let signature = Signature::from_bytes(signature);
        self.0
            .verify_strict(&hash(purpose, parts), &signature)
            .is_ok()
    }
}

impl FromStr for PublicKey {
    type Err = KeyError;

    fn from_str(text: &str) -> Result<Self, KeyError> {
        let key = from_base32(&peerglass_core::internal::pasted::trim(text));
        let key = key.and_then(|bytes| VerifyingKey::from_bytes(&bytes).ok());
        key.filter(|key| !key.is_weak()).map(Self).ok_or(KeyError)
    }
}

impl fmt::Display for PublicKey {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&base32(self.0.as_bytes()))
    }
}

impl fmt::Debug for PublicKey {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "PublicKey({self})")
    }
}

pub(crate) fn base32(bytes: &[u8]) -> String {
    BASE32_DNSSEC.encode(bytes)
}

pub(crate) fn from_base32<const N: usize>(text: &str) -> Option<[u8; N]> {
    BASE32_DNSSEC.decode(text.as_bytes()).ok()?.try_into().ok()
}
