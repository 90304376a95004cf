//! A peer's long-term keys, its id, and the source of its ephemeral keys.
//!
//! A peer has two keys: an X25519 key for Noise and an Ed25519 key for signatures. Its id is a hash
//! of the first. Only an announce or a Noise session ties the second to that id.

use core::fmt;
use core::str::FromStr;

use data_encoding::{HEXLOWER, HEXLOWER_PERMISSIVE};
use ed25519_dalek::{Signer, SigningKey};
use sha2::{Digest, Sha256};
use x25519_dalek::{X25519_BASEPOINT_BYTES, x25519};

/// A peer's address in the mesh: the first 8 bytes of the SHA-256 hash of its Noise key.
///
/// As text it has 16 hexadecimal digits.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct PeerId([u8; 8]);

impl PeerId {
    /// Returns the id of the peer with this public Noise key.
    #[must_use]
    pub fn of(noise_key: &[u8; 32]) -> Self {
        Self(prefix(&sha256(&[noise_key])))
    }

    /// Returns the id with these bytes.
    #[must_use]
    pub const fn from_bytes(bytes: [u8; 8]) -> Self {
        Self(bytes)
    }

    /// Returns the id's bytes.
    #[must_use]
    pub const fn to_bytes(self) -> [u8; 8] {
        self.0
    }
}

impl fmt::Display for PeerId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.pad(&HEXLOWER.encode(&self.0))
    }
}

impl fmt::Debug for PeerId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        fmt::Display::fmt(self, f)
    }
}

/// The error for text that is not a [`PeerId`].
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("invalid mesh peer id: expected 16 hexadecimal digits")]
#[non_exhaustive]
pub struct InvalidPeerId;

impl FromStr for PeerId {
    type Err = InvalidPeerId;

    fn from_str(text: &str) -> Result<Self, InvalidPeerId> {
        let bytes = HEXLOWER_PERMISSIVE.decode(text.as_bytes()).ok();
        let bytes = bytes.and_then(|bytes| bytes.try_into().ok());
        bytes.map(Self).ok_or(InvalidPeerId)
    }
}

/// A peer's secret keys.
#[derive(Clone)]
pub struct Identity {
    pub(super) noise_secret: [u8; 32],
    noise_key: [u8; 32],
    signing: SigningKey,
    id: PeerId,
}

impl Identity {
    /// Derives both keys from a secret seed.
    #[must_use]
    pub fn new(seed: &[u8; 32]) -> Self {
        Self::from_secrets(
            sha256(&[b"peerglass mesh noise key", seed]),
            sha256(&[b"peerglass mesh signing key", seed]),
        )
    }

    /// Returns the identity with this X25519 secret and this Ed25519 seed.
    #[must_use]
    pub fn from_secrets(noise_secret: [u8; 32], signing_seed: [u8; 32]) -> Self {
        let noise_key = x25519(noise_secret, X25519_BASEPOINT_BYTES);
        Self {
            noise_secret,
            noise_key,
            signing: SigningKey::from_bytes(&signing_seed),
            id: PeerId::of(&noise_key),
        }
    }

    /// Returns the peer's id.
    #[must_use]
    pub fn id(&self) -> PeerId {
        self.id
    }

    /// Returns the public X25519 key.
    #[must_use]
    pub fn noise_key(&self) -> [u8; 32] {
        self.noise_key
    }

    /// Returns the public Ed25519 key.
    #[must_use]
    pub fn signing_key(&self) -> [u8; 32] {
        self.signing.verifying_key().to_bytes()
    }

    pub(super) fn sign(&self, bytes: &[u8]) -> [u8; 64] {
        self.signing.sign(bytes).to_bytes()
    }
}

impl fmt::Debug for Identity {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "Identity({})", self.id)
    }
}

/// A cryptographic generator of seeds for ephemeral keys: SHA-256 in counter mode.
///
/// A protocol's own RNG is predictable, and a sans-IO protocol cannot ask the operating system.
#[derive(Clone)]
pub struct Entropy {
    key: [u8; 32],
    counter: u64,
}

impl Entropy {
    /// Returns the generator of `key`, which must be secret and new at every start.
    #[must_use]
    pub const fn new(key: [u8; 32]) -> Self {
        Self { key, counter: 0 }
    }

    /// Returns the next seed.
    pub fn seed(&mut self) -> [u8; 32] {
        self.counter += 1;
        sha256(&[&self.key, &self.counter.to_be_bytes()])
    }
}

impl fmt::Debug for Entropy {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Entropy").finish_non_exhaustive()
    }
}

/// Returns the hash of the concatenated parts.
pub(super) fn sha256(parts: &[&[u8]]) -> [u8; 32] {
    let mut hash = Sha256::new();
    for part in parts {
        hash.update(part);
    }
    hash.finalize().into()
}

/// Returns the first `N` bytes of a hash.
pub(super) fn prefix<const N: usize>(hash: &[u8; 32]) -> [u8; N] {
    core::array::from_fn(|index| hash[index])
}
