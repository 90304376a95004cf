//! Sealing: authenticated public-key encryption from one sender to one receiver.
//!
//! The pattern is X of the Noise protocol framework (revision 34, section 7.4), one way, with the
//! receiver's sealing key as its static key:
//!
//! ```text
//!   ┌ hint ┐┌──────────────── header ────────────────┐┌ nonce ┐┌ text ┐┌ text …
//!   4 bytes   e, es, s, ss, the sender's identity key   8        in pieces of up to 32 KiB
//! ```
//!
//! A sender reuses one header (the handshake message) for a whole session, and prepends it to every
//! ciphertext. Each ciphertext can therefore be decrypted alone, despite loss, duplication or
//! reordering, and there is no handshake that could fail. The receiver caches headers, so that it
//! computes each shared secret once.
//!
//! No key and nonce are used twice: the ephemeral key is new whenever a sender starts, and nonces
//! only increase.
//!
//! Pieces have consecutive nonces, so a text without its first pieces would decrypt too, under a
//! later nonce. To rule that out, each text starts at a multiple of 2²⁰, and its sender signals
//! that by setting the nonce's highest bit. Senders of version 0.1.0 count from zero without gaps.
//!
//! Data that is not sent in frames, such as a file, uses its own label as the Noise prologue, and
//! does not decrypt under any other.
//!
//! In a [group](crate::group) the pattern is Xpsk1 (section 9.4), whose header has the same size.
//!
//! The pattern has two weaknesses (section 7.7). An envelope can be replayed, so the receiver saves
//! the ids of messages and requests. An attacker with the receiver's sealing key can forge
//! envelopes to it from any sender (key-compromise impersonation), until that key expires.

use core::fmt;
use std::collections::{BTreeMap, VecDeque};
use std::sync::Arc;

use peerglass_core::Key;
use peerglass_core::internal::noise;
use snow::{Builder, StatelessTransportState};

use crate::keys::{KeyRing, PublicKey, Secret};

const PATTERN: &str = "Noise_X_25519_ChaChaPoly_SHA256";
const GROUP_PATTERN: &str = "Noise_Xpsk1_25519_ChaChaPoly_SHA256";
const HINT: usize = 4;
/// Ephemeral key, static key with its tag, identity key with its tag.
const HEADER: usize = 32 + 48 + 48;
const NONCE: usize = 8;
const TAG: usize = 16;
/// The plaintext size of a full piece. The last piece is always shorter, so truncation is detected.
const PIECE: usize = 32 << 10;
/// The maximum number of cached sessions.
const MAX_SESSIONS: usize = 512;
/// The first nonce of a sender, and the distance between the first nonces of two texts.
const FIRST_NONCE: u64 = 1 << 63;
const NONCE_STEP: u64 = 1 << 20;
/// The label of envelopes.
const NO_LABEL: &str = "";

type Header = [u8; HEADER];

/// Returns the ciphertext length for a plaintext of `text` bytes.
pub(crate) const fn sealed_len(text: usize) -> usize {
    HINT + HEADER + NONCE + text + (text / PIECE + 1) * TAG
}

/// Returns whether the key hint of `sealed` matches this sealing key.
pub(crate) fn is_sealed_for(sealed: &[u8], key: &[u8; 32]) -> bool {
    sealed.starts_with(&key[..HINT])
}

/// Returns a builder whose ephemeral key derives from `seed`.
fn builder<'a>(
    label: &'a str,
    secret: &'a Secret,
    local: &'a [u8; 32],
    seed: [u8; 32],
) -> Option<Builder<'a>> {
    let ephemeral = Key::of(&[&seed[..], &1_u64.to_be_bytes()].concat()).to_bytes();
    let of = |pattern| noise::builder(pattern, label.as_bytes(), local, ephemeral);
    match &secret.psk {
        Some(psk) => of(GROUP_PATTERN)?.psk(1, psk).ok(),
        None => of(PATTERN),
    }
}

/// Encrypts one plaintext under a label. `seed` is as for [`Sealer::new`].
pub(crate) fn seal_in(
    label: &str,
    secret: &Secret,
    to: [u8; 32],
    seed: [u8; 32],
    text: &[u8],
) -> Option<Vec<u8>> {
    Sealer::labelled(label, secret, to, seed)?.seal(text)
}

/// Decrypts the output of [`seal_in`], given the same label.
pub(crate) fn open_in(
    label: &str,
    secret: &Secret,
    ring: &KeyRing,
    sealed: &[u8],
) -> Result<Opened, OpenError> {
    let (hint, header, pieces) = split(sealed)?;
    if !pieces.starts_with(&FIRST_NONCE.to_be_bytes()) {
        return Err(OpenError::Invalid);
    }
    accept_handshake(label, secret, ring, hint, header)?.read(ring, pieces)
}

/// The sending side of a session with one receiver.
#[derive(Clone)]
pub(crate) struct Sealer {
    /// The receiver's sealing key.
    pub(crate) to: [u8; 32],
    header: Header,
    state: Arc<StatelessTransportState>,
    nonce: u64,
}

impl Sealer {
    /// Starts a session. `seed` must be fresh and cryptographically random. Returns `None` if the
    /// handshake rejects `to`.
    pub(crate) fn new(secret: &Secret, to: [u8; 32], seed: [u8; 32]) -> Option<Self> {
        Self::labelled(NO_LABEL, secret, to, seed)
    }

    fn labelled(label: &str, secret: &Secret, to: [u8; 32], seed: [u8; 32]) -> Option<Self> {
        let own = secret.to_x25519();
        let mut noise = builder(label, secret, &own, seed)?
            .remote_public_key(&to)
            .ok()?
            .build_initiator()
            .ok()?;
        let mut header = [0; HEADER];
        let identity = secret.public().to_bytes();
        noise.write_message(&identity, &mut header).ok()?;
        Some(Self {
            to,
            header,
            state: Arc::new(noise.into_stateless_transport_mode().ok()?),
            nonce: FIRST_NONCE,
        })
    }

    /// Encrypts a plaintext. Returns `None` only if the cipher fails or the nonces run out.
    pub(crate) fn seal(&mut self, text: &[u8]) -> Option<Vec<u8>> {
        let mut sealed = Vec::with_capacity(sealed_len(text.len()));
        sealed.extend_from_slice(&self.to[..HINT]);
        sealed.extend_from_slice(&self.header);
        sealed.extend_from_slice(&self.nonce.to_be_bytes());
        let last = text.len() / PIECE * PIECE;
        for piece in text[..last].chunks(PIECE).chain([&text[last..]]) {
            let start = sealed.len();
            sealed.resize(start + piece.len() + TAG, 0);
            let piece = self
                .state
                .write_message(self.nonce, piece, &mut sealed[start..]);
            piece.ok()?;
            self.nonce += 1;
        }
        self.nonce = self.nonce.checked_next_multiple_of(NONCE_STEP)?;
        Some(sealed)
    }
}

/// A decrypted plaintext and its origin.
pub(crate) struct Opened {
    /// The authenticated sender.
    pub(crate) from: PublicKey,
    /// The plaintext.
    pub(crate) text: Vec<u8>,
    /// Whether it was encrypted for the current key.
    pub(crate) uses_current_key: bool,
    /// Whether its nonce exceeds all earlier ones of the cached session. A replay's does not.
    pub(crate) is_fresh: bool,
}

/// The reason why decryption failed.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum OpenError {
    /// This peer has no key with this prefix. The key may have expired.
    Key([u8; 4]),
    /// The ciphertext is corrupt or forged.
    Invalid,
}

/// The receiving side of a session, identified by its header.
#[derive(Clone)]
struct Session {
    from: PublicKey,
    /// The number of the sealing key.
    key: u64,
    state: Arc<StatelessTransportState>,
    /// The nonce after the highest that was read.
    next_nonce: u64,
}

impl Session {
    /// Decrypts what follows the header: a nonce and the pieces.
    fn read(&mut self, ring: &KeyRing, pieces: &[u8]) -> Result<Opened, OpenError> {
        let (nonce, pieces) = pieces
            .split_first_chunk::<NONCE>()
            .ok_or(OpenError::Invalid)?;
        let mut nonce = u64::from_be_bytes(*nonce);
        let lacks_start = nonce >= FIRST_NONCE && !nonce.is_multiple_of(NONCE_STEP);
        if lacks_start || pieces.len() % (PIECE + TAG) < TAG {
            return Err(OpenError::Invalid);
        }
        let mut text = Vec::with_capacity(pieces.len());
        for piece in pieces.chunks(PIECE + TAG) {
            let start = text.len();
            text.resize(start + piece.len(), 0);
            let read = self.state.read_message(nonce, piece, &mut text[start..]);
            text.truncate(start + read.map_err(|_| OpenError::Invalid)?);
            nonce = nonce.wrapping_add(1);
        }
        let is_fresh = nonce > self.next_nonce;
        self.next_nonce = self.next_nonce.max(nonce);
        Ok(Opened {
            from: self.from,
            text,
            is_fresh,
            uses_current_key: self.key == ring.newest().number,
        })
    }
}

/// Decrypts incoming envelopes, and caches their sessions.
#[derive(Clone, Default)]
pub(crate) struct Opener {
    known: BTreeMap<Header, Session>,
    /// The keys of `known`, in eviction order.
    order: VecDeque<Header>,
}

impl Opener {
    /// Decrypts a ciphertext. Caches a new session if `remember` returns true for its sender.
    pub(crate) fn open(
        &mut self,
        secret: &Secret,
        ring: &KeyRing,
        sealed: &[u8],
        remember: impl FnOnce(PublicKey) -> bool,
    ) -> Result<Opened, OpenError> {
        let (hint, header, pieces) = split(sealed)?;
        if let Some(known) = self.known.get_mut(header) {
            return known.read(ring, pieces);
        }
        let mut known = accept_handshake(NO_LABEL, secret, ring, hint, header)?;
        let opened = known.read(ring, pieces);
        if remember(known.from) {
            self.remember(*header, known);
        }
        opened
    }

    fn remember(&mut self, header: Header, known: Session) {
        self.known.insert(header, known);
        self.order.push_back(header);
        if self.order.len() > MAX_SESSIONS
            && let Some(oldest) = self.order.pop_front()
        {
            self.known.remove(&oldest);
        }
    }

    /// Drops the sessions that use these deleted keys.
    pub(crate) fn forget(&mut self, keys: &[u64]) {
        self.known.retain(|_, known| !keys.contains(&known.key));
        self.order.retain(|header| self.known.contains_key(header));
    }
}

/// Returns the hint, the header, and what follows them.
fn split(sealed: &[u8]) -> Result<([u8; HINT], &Header, &[u8]), OpenError> {
    let (hint, rest) = sealed.split_first_chunk().ok_or(OpenError::Invalid)?;
    let (header, rest) = rest.split_first_chunk().ok_or(OpenError::Invalid)?;
    Ok((*hint, header, rest))
}

/// Processes the handshake in `header`, and returns the session with its authenticated sender.
fn accept_handshake(
    label: &str,
    secret: &Secret,
    ring: &KeyRing,
    hint: [u8; 4],
    header: &Header,
) -> Result<Session, OpenError> {
    let mut why = OpenError::Key(hint);
    for key in ring.with_prefix(hint) {
        let open = || {
            let builder = builder(label, secret, &key.secret, [0; 32])?;
            let mut noise = builder.build_responder().ok()?;
            let mut identity = [0; 64];
            let length = noise.read_message(header, &mut identity).ok()?;
            let identity: [u8; 32] = identity[..length].try_into().ok()?;
            let from = PublicKey::from_bytes(identity);
            // The handshake authenticates an X25519 key. The claimed identity must convert to it.
            let proved = noise.get_remote_static()?.try_into().ok();
            let is_theirs = proved.is_some() && from.to_x25519() == proved;
            let state = Arc::new(noise.into_stateless_transport_mode().ok()?);
            (is_theirs && from != secret.public()).then_some(Session {
                from,
                key: key.number,
                state,
                next_nonce: 0,
            })
        };
        match open() {
            Some(known) => return Ok(known),
            None => why = OpenError::Invalid,
        }
    }
    Err(why)
}

impl fmt::Debug for Sealer {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Sealer").finish_non_exhaustive()
    }
}

impl fmt::Debug for Opener {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "Opener({} known)", self.known.len())
    }
}

#[cfg(test)]
mod tests {
    use peerglass_core::Time;
    use proptest::prelude::*;

    use super::*;

    fn sealer(seed: u8) -> (Sealer, Secret, KeyRing) {
        let ring = KeyRing::new([9; 32], Time::ZERO);
        let alice = Secret::new(&[1; 32]);
        let sealer = Sealer::new(&alice, ring.newest().public, [seed; 32]).unwrap();
        (sealer, Secret::new(&[2; 32]), ring)
    }

    fn open(opener: &mut Opener, bob: &Secret, ring: &KeyRing, sealed: &[u8]) -> Option<Vec<u8>> {
        let opened = opener.open(bob, ring, sealed, |_| true).ok()?;
        assert_eq!(opened.from, Secret::new(&[1; 32]).public());
        Some(opened.text)
    }

    #[test]
    fn an_envelope_opens_only_with_the_same_pre_shared_key() {
        let keys = [None, Some([1; 32]), Some([2; 32])];
        for (sealing, opening) in keys
            .into_iter()
            .flat_map(|key| keys.map(|other| (key, other)))
        {
            let mut alice = Secret::new(&[1; 32]);
            let (_, mut bob, ring) = sealer(0);
            (alice.psk, bob.psk) = (sealing, opening);
            let mut sealer = Sealer::new(&alice, ring.newest().public, [0; 32]).unwrap();
            let sealed = sealer.seal(b"text").unwrap();
            let opened = open(&mut Opener::default(), &bob, &ring, &sealed);
            assert_eq!(opened.is_some(), sealing == opening);
        }
    }

    #[test]
    fn each_text_opens_by_itself_in_any_order_and_of_any_length() {
        let (mut sealer, bob, ring) = sealer(1);
        let lengths = [0, 1, PIECE, PIECE + 1, 3 * PIECE + 7];
        let texts = lengths.map(|length| vec![length as u8; length]);
        let sealed = texts.clone().map(|text| sealer.seal(&text).unwrap());
        for (text, sealed) in texts.iter().zip(&sealed).rev() {
            assert_eq!(sealed.len(), sealed_len(text.len()));
            let opener = &mut Opener::default();
            assert_eq!(open(opener, &bob, &ring, sealed).as_ref(), Some(text));
            assert_eq!(open(opener, &bob, &ring, sealed).as_ref(), Some(text));
        }
    }

    #[test]
    fn a_replayed_or_overtaken_text_is_not_fresh() {
        let (mut sealer, bob, ring) = sealer(1);
        let mut opener = Opener::default();
        let sealed = [(); 3].map(|()| sealer.seal(b"a").unwrap());
        let is_fresh = |index: usize| {
            opener
                .open(&bob, &ring, &sealed[index], |_| true)
                .unwrap()
                .is_fresh
        };
        assert_eq!([1, 1, 0, 2].map(is_fresh), [true, false, false, true]);
    }

    #[test]
    fn truncation_is_detected() {
        let (mut sealer, bob, ring) = sealer(1);
        let sealed = sealer.seal(&[1; 2 * PIECE]).unwrap();
        for pieces in 0..2 {
            let cut = HINT + HEADER + NONCE + pieces * (PIECE + TAG);
            let opened = open(&mut Opener::default(), &bob, &ring, &sealed[..cut]);
            assert_eq!(opened, None);
        }
    }

    #[test]
    fn a_text_without_its_first_piece_is_refused_and_nonces_of_older_senders_are_not() {
        let (mut sealer, bob, ring) = sealer(1);
        for _ in 0..2 {
            let sealed = sealer.seal(&[1; PIECE + 5]).unwrap();
            let (start, pieces) = sealed.split_at(HINT + HEADER + NONCE);
            let mut rest = [start, &pieces[PIECE + TAG..]].concat();
            rest[HINT + HEADER + NONCE - 1] += 1;
            assert_eq!(open(&mut Opener::default(), &bob, &ring, &rest), None);
        }
        sealer.nonce = 7;
        let sealed = sealer.seal(b"old").unwrap();
        assert!(open(&mut Opener::default(), &bob, &ring, &sealed).is_some());
    }

    #[test]
    fn a_text_opens_only_under_its_own_label() {
        let (mut sealer, bob, ring) = sealer(1);
        let alice = Secret::new(&[1; 32]);
        let to = ring.newest().public;
        let labelled = seal_in("one", &alice, to, [3; 32], b"text").unwrap();
        let opened = |label, sealed: &[u8]| Some(open_in(label, &bob, &ring, sealed).ok()?.text);
        assert_eq!(opened("one", &labelled), Some(b"text".to_vec()));
        assert_eq!(opened("other", &labelled), None);
        assert_eq!(opened("one", &sealer.seal(b"text").unwrap()), None);
        assert_eq!(open(&mut Opener::default(), &bob, &ring, &labelled), None);
    }

    #[test]
    fn only_the_receiver_decrypts_and_others_get_the_key_hint() {
        let (mut sealer, bob, ring) = sealer(1);
        let sealed = sealer.seal(b"for bob").unwrap();
        let other = KeyRing::new([8; 32], Time::ZERO);
        let why = Opener::default()
            .open(&bob, &other, &sealed, |_| true)
            .err();
        let hint = ring.newest().public[..4].try_into().unwrap();
        assert_eq!(why, Some(OpenError::Key(hint)));
    }

    #[test]
    fn an_oracle_decrypts_the_ciphertext() {
        // The library reads it in one go, as a handshake and a message after it.
        let (mut sealer, bob, ring) = sealer(1);
        let sealed = sealer.seal(b"hello").unwrap();
        let key = ring.newest().secret;
        let builder = builder(NO_LABEL, &bob, &key, [0; 32]).unwrap();
        let mut noise = builder.build_responder().unwrap();
        let mut identity = [0; 64];
        let mut text = [0; 64];
        noise.read_message(&sealed[4..132], &mut identity).unwrap();
        let mut state = noise.into_transport_mode().unwrap();
        state.set_receiving_nonce(u64::from_be_bytes(sealed[132..140].try_into().unwrap()));
        let length = state.read_message(&sealed[140..], &mut text).unwrap();
        assert_eq!(&text[..length], b"hello");
        assert_eq!(identity[..32], Secret::new(&[1; 32]).public().to_bytes());
    }

    proptest! {
        #[test]
        fn one_changed_bit_fails_decryption(bit: usize, is_known: bool) {
            let (mut sealer, bob, ring) = sealer(1);
            let mut sealed = sealer.seal(b"a short text").unwrap();
            let mut opener = Opener::default();
            if is_known {
                open(&mut opener, &bob, &ring, &sealed).unwrap();
            }
            // The hint is not covered: it only says which key to try.
            let bit = HINT * 8 + bit % ((sealed.len() - HINT) * 8);
            sealed[bit / 8] ^= 1 << (bit % 8);
            prop_assert_eq!(open(&mut opener, &bob, &ring, &sealed), None);
        }

        #[test]
        fn any_bytes_are_refused(sealed: Vec<u8>) {
            let (_, bob, ring) = sealer(1);
            prop_assert!(Opener::default().open(&bob, &ring, &sealed, |_| true).is_err());
        }
    }
}
