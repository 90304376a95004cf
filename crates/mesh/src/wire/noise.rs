//! Encrypted sessions between two peers: `Noise_XX_25519_ChaChaPoly_SHA256`.
//!
//! ```text
//!   → e                32 bytes
//!   ← e, ee, s, es     96 bytes
//!   → s, se            64 bytes
//!   ↔ counter (4)  ciphertext  tag (16)
//! ```
//!
//! The handshake is that of the Noise specification (revision 34, section 7.5), without prologue or
//! payloads. A mesh loses, repeats and reorders packets, so each later message carries its nonce,
//! and the receiver keeps a replay window as IPsec does (RFC 4303, section 3.4.3).

use core::fmt;
use std::sync::Arc;

use bytes::Bytes;
use snow::{Builder, HandshakeState, StatelessTransportState};

use super::{Entropy, Identity, PeerId};

/// The longest plaintext of a session, in bytes.
pub const MAX_PLAINTEXT: usize = 65_535 - TAG_LEN;

const PATTERN: &str = "Noise_XX_25519_ChaChaPoly_SHA256";
const FIRST_LEN: usize = 32;
const SECOND_LEN: usize = 96;
const THIRD_LEN: usize = 64;
const COUNTER_LEN: usize = 4;
const TAG_LEN: usize = 16;
/// The number of counters that the receiver remembers.
const WINDOW: u32 = 1024;

/// A handshake that waits for the other peer's last message.
///
/// Any peer can send a well-formed answer under its own key, which would advance Noise's state. So
/// this keeps only the inputs, and computes the state again for each answer.
#[derive(Clone)]
pub struct Handshake {
    /// The seed of the ephemeral key. It is taken on success: a second session would reuse nonces.
    seed: Option<[u8; 32]>,
    /// The first message, if this peer received it.
    received: Option<[u8; FIRST_LEN]>,
}

impl Handshake {
    /// Starts a handshake, and returns its first message. `seed` must be secret and new.
    #[must_use]
    pub fn initiate(identity: &Identity, seed: [u8; 32]) -> Option<(Self, Vec<u8>)> {
        Self::start(identity, seed, None)
    }

    /// Answers a first message, and returns the second. `seed` must be secret and new.
    #[must_use]
    pub fn respond(identity: &Identity, seed: [u8; 32], first: &[u8]) -> Option<(Self, Vec<u8>)> {
        Self::start(identity, seed, Some(first.try_into().ok()?))
    }

    /// Returns whether `message` is the first of a handshake.
    #[must_use]
    pub fn is_initiation(message: &[u8]) -> bool {
        message.len() == FIRST_LEN
    }

    /// Reads the other peer's last message, and returns the session. The initiator also gets the
    /// third message, to send.
    ///
    /// Returns `None` if the message does not authenticate `peer`. It can then be called again.
    pub fn finish(
        &mut self,
        identity: &Identity,
        peer: PeerId,
        message: &[u8],
    ) -> Option<(Session, Option<Vec<u8>>)> {
        if message.len() != self.received.map_or(SECOND_LEN, |_| THIRD_LEN) {
            return None;
        }
        let (mut noise, _) = self.replay(identity)?;
        noise.read_message(message, &mut []).ok()?;
        let remote_key = noise.get_remote_static()?.try_into().ok()?;
        if PeerId::of(&remote_key) != peer {
            return None;
        }
        let third = if self.received.is_none() {
            Some(write(&mut noise, &[])?)
        } else {
            None
        };
        let session = Session {
            keys: Arc::new(noise.into_stateless_transport_mode().ok()?),
            remote_key,
            sent: 0,
            received: ReplayWindow::default(),
        };
        self.seed = None;
        Some((session, third))
    }

    fn start(
        identity: &Identity,
        seed: [u8; 32],
        received: Option<[u8; FIRST_LEN]>,
    ) -> Option<(Self, Vec<u8>)> {
        let seed = Some(seed);
        let handshake = Self { seed, received };
        let (_, message) = handshake.replay(identity)?;
        Some((handshake, message))
    }

    /// Returns this peer's first message, and the state after it.
    fn replay(&self, identity: &Identity) -> Option<(HandshakeState, Vec<u8>)> {
        let builder = builder(PATTERN, &[], identity, self.seed?)?;
        let mut noise = match &self.received {
            None => builder.build_initiator().ok()?,
            Some(first) => {
                let mut noise = builder.build_responder().ok()?;
                noise.read_message(first, &mut []).ok()?;
                noise
            }
        };
        let message = write(&mut noise, &[])?;
        Some((noise, message))
    }
}

/// The keys and counters that result from a [`Handshake`].
///
/// Only one clone of a session may encrypt.
#[derive(Clone)]
pub struct Session {
    keys: Arc<StatelessTransportState>,
    remote_key: [u8; 32],
    /// The number of messages encrypted, which is the next nonce.
    sent: u32,
    received: ReplayWindow,
}

impl Session {
    /// Returns the other peer's public Noise key.
    #[must_use]
    pub fn remote_key(&self) -> [u8; 32] {
        self.remote_key
    }

    /// Encrypts a message. Returns `None` if it exceeds [`MAX_PLAINTEXT`] or the counter is
    /// exhausted.
    pub fn encrypt(&mut self, plaintext: &[u8]) -> Option<Vec<u8>> {
        let next = self.sent.checked_add(1)?;
        let mut message = self.sent.to_be_bytes().to_vec();
        message.resize(COUNTER_LEN + plaintext.len() + TAG_LEN, 0);
        let out = &mut message[COUNTER_LEN..];
        self.keys
            .write_message(self.sent.into(), plaintext, out)
            .ok()?;
        self.sent = next;
        Some(message)
    }

    /// Decrypts a message. Returns `None`, and changes nothing, if it is forged, replayed or older
    /// than the window.
    pub fn decrypt(&mut self, message: &[u8]) -> Option<Bytes> {
        let (counter, ciphertext) = message.split_first_chunk()?;
        let counter = Some(u32::from_be_bytes(*counter)).filter(|&it| self.received.is_new(it))?;
        let mut plaintext = vec![0; ciphertext.len().checked_sub(TAG_LEN)?];
        self.keys
            .read_message(counter.into(), ciphertext, &mut plaintext)
            .ok()?;
        self.received.insert(counter);
        Some(plaintext.into())
    }
}

/// A ring bitmap of the received counters among the last [`WINDOW`].
#[derive(Clone, Default)]
struct ReplayWindow {
    highest: u32,
    /// A circular bitmap of the received counters among the `WINDOW` that end at `highest`.
    seen: [u64; WINDOW as usize / 64],
}

impl ReplayWindow {
    fn is_new(&self, counter: u32) -> bool {
        let (word, bit) = Self::slot(counter);
        counter > self.highest || (self.highest - counter < WINDOW && self.seen[word] & bit == 0)
    }

    fn insert(&mut self, counter: u32) {
        for skipped in (self.highest..counter).take(WINDOW as usize) {
            let (word, bit) = Self::slot(skipped + 1);
            self.seen[word] &= !bit;
        }
        let (word, bit) = Self::slot(counter);
        self.seen[word] |= bit;
        self.highest = self.highest.max(counter);
    }

    fn slot(counter: u32) -> (usize, u64) {
        ((counter % WINDOW / 64) as usize, 1 << (counter % 64))
    }
}

/// Returns a builder whose ephemeral key derives from `seed`.
pub(super) fn builder<'a>(
    pattern: &str,
    prologue: &'a [u8],
    identity: &'a Identity,
    seed: [u8; 32],
) -> Option<Builder<'a>> {
    let ephemeral = Entropy::new(seed).seed();
    peerglass_core::internal::noise::builder(pattern, prologue, &identity.noise_secret, ephemeral)
}

/// Returns the next message of a handshake.
pub(super) fn write(noise: &mut HandshakeState, payload: &[u8]) -> Option<Vec<u8>> {
    // No message of our patterns has more overhead than the second of XX.
    let mut message = vec![0; SECOND_LEN + payload.len()];
    let len = noise.write_message(payload, &mut message).ok()?;
    message.truncate(len);
    Some(message)
}

impl fmt::Debug for Handshake {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Handshake").finish_non_exhaustive()
    }
}

impl fmt::Debug for Session {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "Session({})", PeerId::of(&self.remote_key))
    }
}
