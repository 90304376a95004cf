//! Identity keys and encryption keys.
//!
//! A peer has two kinds of keys:
//!
//! | key | type | lifetime | purpose |
//! |---|---|---|---|
//! | identity | Ed25519 | permanent | identifies the peer, signs cards, authenticates envelopes |
//! | sealing | X25519 | a week, plus the longest message lifetime | senders encrypt for it |
//!
//! A leaked sealing key does not expose the traffic of older keys.
//!
//! A message is encrypted for the newest sealing key that its sender knows. A key is deleted at a
//! fixed age, whether or not the peer ran in between. After that, recorded traffic cannot be
//! decrypted even with the stolen device (forward secrecy). A sender that still uses the key is
//! sent the newest card.

use core::fmt;
use core::time::Duration;
use std::collections::BTreeMap;

use base64::Engine;
use base64::engine::general_purpose::URL_SAFE_NO_PAD;
use data_encoding::HEXLOWER;
use ed25519_dalek::{Signature, Signer, SigningKey, VerifyingKey};
use peerglass_core::wire::{FieldReader, put_bytes_field, put_varint_field};
use peerglass_core::{Key, Rng, Time};
use x25519_dalek::{X25519_BASEPOINT_BYTES, x25519};

/// A peer's Ed25519 public key, which identifies it regardless of its name.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct PublicKey([u8; 32]);

impl PublicKey {
    /// Creates a key from its 32 bytes.
    #[must_use]
    pub const fn from_bytes(bytes: [u8; 32]) -> Self {
        Self(bytes)
    }

    /// Returns the key's 32 bytes.
    #[must_use]
    pub const fn to_bytes(self) -> [u8; 32] {
        self.0
    }

    /// Parses a key in its display form, unpadded base64url.
    #[must_use]
    pub fn parse(text: &str) -> Option<Self> {
        let bytes = URL_SAFE_NO_PAD.decode(text).ok()?;
        bytes.try_into().ok().map(Self)
    }

    /// Returns the fingerprint: the first 128 bits of the key's hash, as 32 hexadecimal digits. A
    /// key that matches a shorter prefix can be found by brute force, so compare all of them.
    #[doc(alias = "fingerprint")]
    #[must_use]
    pub fn short(&self) -> String {
        let hash = Key::of(&self.0).to_bytes();
        HEXLOWER.encode(&hash[..16])
    }

    /// Converts the key to X25519, for key agreement. Returns `None` for an invalid or weak
    /// (low-order) key.
    pub(crate) fn to_x25519(self) -> Option<[u8; 32]> {
        let key = VerifyingKey::from_bytes(&self.0).ok()?;
        (!key.is_weak()).then(|| key.to_montgomery().to_bytes())
    }

    /// Returns whether `signature` is this key's signature of `bytes`.
    pub(crate) fn has_signed(&self, bytes: &[u8], signature: &[u8]) -> bool {
        let check = || {
            let key = VerifyingKey::from_bytes(&self.0).ok()?;
            let signature = Signature::from_slice(signature).ok()?;
            key.verify_strict(bytes, &signature).ok()
        };
        check().is_some()
    }

    /// Returns whether `signature` is what [`Secret::sign_with_domain`] gives for this key.
    pub(crate) fn verify_with_domain(&self, domain: &str, bytes: &[u8], signature: &[u8]) -> bool {
        self.has_signed(&labelled(domain, bytes), signature)
    }
}

/// Returns the bytes to sign: the label, a NUL, and `bytes`. Labels contain no NUL, so inputs with
/// different labels never collide.
fn labelled(domain: &str, bytes: &[u8]) -> Vec<u8> {
    debug_assert!(!domain.contains('\0'));
    [domain.as_bytes(), b"\0", bytes].concat()
}

impl fmt::Display for PublicKey {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&URL_SAFE_NO_PAD.encode(self.0))
    }
}

impl fmt::Debug for PublicKey {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "Public({})", self.short())
    }
}

/// This peer's secret identity key.
#[derive(Clone)]
pub(crate) struct Secret {
    key: SigningKey,
    /// The group's pre-shared key, which is mixed into every handshake.
    pub(crate) psk: Option<[u8; 32]>,
}

impl fmt::Debug for Secret {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "Secret(of {})", self.public().short())
    }
}

impl Secret {
    pub(crate) fn new(seed: &[u8; 32]) -> Self {
        let key = SigningKey::from_bytes(seed);
        Self { key, psk: None }
    }

    pub(crate) fn seed(&self) -> [u8; 32] {
        self.key.to_bytes()
    }

    pub(crate) fn public(&self) -> PublicKey {
        PublicKey(self.key.verifying_key().to_bytes())
    }

    pub(crate) fn sign(&self, bytes: &[u8]) -> [u8; 64] {
        self.key.sign(bytes).to_bytes()
    }

    /// Signs `bytes` under a domain-separation label, such as `mail-card-v1`. Each format has a
    /// label of its own, so that its signatures are valid for no other.
    pub(crate) fn sign_with_domain(&self, domain: &str, bytes: &[u8]) -> [u8; 64] {
        self.sign(&labelled(domain, bytes))
    }

    /// Returns the X25519 secret that matches [`PublicKey::to_x25519`].
    pub(crate) fn to_x25519(&self) -> [u8; 32] {
        self.key.to_scalar_bytes()
    }
}

/// A generator of secrets. Earlier outputs cannot be recovered from its current state.
///
/// The handlers' RNG has only 64 bits of entropy, too few for keys. It is mixed in only so that a
/// pool restored from a backup does not repeat its outputs.
#[derive(Clone)]
pub(crate) struct EntropyPool([u8; 32]);

impl EntropyPool {
    pub(crate) const fn new(bytes: [u8; 32]) -> Self {
        Self(bytes)
    }

    pub(crate) const fn bytes(&self) -> [u8; 32] {
        self.0
    }

    pub(crate) fn draw(&mut self, rng: &mut Rng) -> [u8; 32] {
        let mut fresh = [0; 32];
        rng.fill(&mut fresh);
        let hash = |what: &[u8]| Key::of(&[what, &self.0, &fresh].concat()).to_bytes();
        let secret = hash(b"mail-secret-v1");
        let next = hash(b"mail-pool-v1");
        self.0 = next;
        secret
    }
}

/// An X25519 key pair that other peers encrypt for.
#[derive(Clone)]
pub(crate) struct SealingKey {
    pub(crate) number: u64,
    pub(crate) secret: [u8; 32],
    pub(crate) public: [u8; 32],
    pub(crate) created: Time,
}

impl SealingKey {
    fn new(number: u64, secret: [u8; 32], created: Time) -> Self {
        let public = x25519(secret, X25519_BASEPOINT_BYTES);
        Self {
            number,
            secret,
            public,
            created,
        }
    }

    pub(crate) fn save(&self) -> Vec<u8> {
        let mut out = Vec::new();
        put_bytes_field(&mut out, 1, &self.secret);
        put_varint_field(&mut out, 2, self.created.as_nanos());
        out
    }

    fn restore(number: u64, bytes: &[u8]) -> Option<Self> {
        let mut secret = None;
        let mut created = 0;
        let mut fields = FieldReader::new(bytes);
        while let Some((field, value)) = fields.next().ok()? {
            match field {
                1 => secret = value.bytes().ok()?.try_into().ok(),
                2 => created = value.varint().ok()?,
                _ => {}
            }
        }
        Some(Self::new(number, secret?, Time::from_nanos(created)))
    }
}

/// The sealing keys that have not expired. Never empty.
#[derive(Clone)]
pub(crate) struct KeyRing(BTreeMap<u64, SealingKey>);

impl KeyRing {
    pub(crate) const ROW: &'static str = "sealing";

    /// Creates the key ring of a new peer, with one key.
    pub(crate) fn new(secret: [u8; 32], now: Time) -> Self {
        Self([(1, SealingKey::new(1, secret, now))].into())
    }

    pub(crate) fn restore<'a>(rows: impl Iterator<Item = (u64, &'a [u8])>) -> Option<Self> {
        let keys = rows.filter_map(|(number, row)| SealingKey::restore(number, row));
        let keys: BTreeMap<u64, SealingKey> = keys.map(|key| (key.number, key)).collect();
        (!keys.is_empty()).then_some(Self(keys))
    }

    /// Returns the current key, which the card advertises.
    pub(crate) fn newest(&self) -> &SealingKey {
        let (_, newest) = self.0.last_key_value().expect("a ring is never empty");
        newest
    }

    /// Returns the keys that start with `hint`, newest first.
    pub(crate) fn with_prefix(&self, hint: [u8; 4]) -> impl Iterator<Item = &SealingKey> {
        let keys = self.0.values().rev();
        keys.filter(move |key| key.public.starts_with(&hint))
    }

    /// Returns whether the current key is due for rotation.
    pub(crate) fn needs_rotation(&self, now: Time, rotation: Duration) -> bool {
        now >= self.newest().created + rotation
    }

    /// Adds a key, which becomes the newest.
    pub(crate) fn add(&mut self, secret: [u8; 32], now: Time) -> &SealingKey {
        let number = self.newest().number + 1;
        let key = SealingKey::new(number, secret, now);
        self.0.entry(number).or_insert(key)
    }

    /// Returns when the next key reaches the age `life`. The newest key is replaced before that.
    pub(crate) fn next_expiry(&self, life: Duration) -> Option<Time> {
        self.replaced().map(|key| key.created + life).min()
    }

    fn replaced(&self) -> impl Iterator<Item = &SealingKey> {
        self.0.values().rev().skip(1)
    }

    /// Deletes the replaced keys that have reached the age `life`, and returns their numbers.
    pub(crate) fn forget(&mut self, now: Time, life: Duration) -> Vec<u64> {
        let gone = self.replaced().filter(|key| now >= key.created + life);
        let gone: Vec<u64> = gone.map(|key| key.number).collect();
        for number in &gone {
            self.0.remove(number);
        }
        gone
    }

    /// Returns the creation time of the oldest key. Messages that expired before then can no longer
    /// be decrypted, and so cannot be replayed.
    pub(crate) fn since(&self) -> Time {
        let oldest = self.0.values().map(|key| key.created).min();
        oldest.unwrap_or(Time::ZERO)
    }
}

// `Debug` output omits secrets.
impl fmt::Debug for EntropyPool {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("Pool")
    }
}

impl fmt::Debug for KeyRing {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "Ring(of {})", self.0.len())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const DAY: Duration = Duration::from_secs(24 * 3600);

    #[test]
    fn the_x25519_forms_of_a_secret_and_its_public_key_match() {
        let (alice, bob) = (Secret::new(&[1; 32]), Secret::new(&[2; 32]));
        let shared = |secret: &Secret, public: PublicKey| {
            x25519(secret.to_x25519(), public.to_x25519().unwrap())
        };
        assert_eq!(shared(&alice, bob.public()), shared(&bob, alice.public()));
        assert_eq!(
            PublicKey::parse(&alice.public().to_string()),
            Some(alice.public())
        );
    }

    #[test]
    fn a_fingerprint_has_128_bits_of_the_hash() {
        // The start of `head -c 32 /dev/zero | sha256sum`.
        assert_eq!(
            PublicKey([0; 32]).short(),
            "66687aadf862bd776c8fc18b8e9f8e20"
        );
    }

    #[test]
    fn a_weak_key_is_rejected() {
        let mut neutral = [0; 32];
        neutral[0] = 1;
        assert_eq!(PublicKey(neutral).to_x25519(), None);
    }

    #[test]
    fn a_pool_restored_from_a_backup_gives_other_secrets() {
        let mut pool = EntropyPool::new([7; 32]);
        let mut backup = EntropyPool::new([7; 32]);
        let drawn = pool.draw(&mut Rng::new(1));
        assert_ne!(drawn, backup.draw(&mut Rng::new(2)));
        assert_ne!(drawn, pool.draw(&mut Rng::new(1)));
    }

    #[test]
    fn a_key_expires_by_its_own_age_however_late_it_was_replaced() {
        let mut ring = KeyRing::new([1; 32], Time::ZERO);
        assert!(!ring.needs_rotation(Time::ZERO + DAY * 6, DAY * 7));
        assert!(ring.needs_rotation(Time::ZERO + DAY * 7, DAY * 7));
        ring.add([2; 32], Time::ZERO + DAY * 30);
        assert_eq!(ring.newest().number, 2);
        assert_eq!(ring.forget(Time::ZERO + DAY * 34, DAY * 35), []);
        assert_eq!(ring.since(), Time::ZERO);
        assert_eq!(ring.forget(Time::ZERO + DAY * 35, DAY * 35), [1]);
        assert_eq!(ring.since(), Time::ZERO + DAY * 30);
        assert_eq!(ring.forget(Time::MAX, DAY * 35), []);
        let row = ring.newest().save();
        let again = KeyRing::restore([(2, &row[..])].into_iter()).unwrap();
        assert_eq!(again.newest().public, ring.newest().public);
    }
}
