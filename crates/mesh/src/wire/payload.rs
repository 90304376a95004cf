//! The payloads of announces and Noise sessions.

use bytes::Bytes;

use super::tlv::{Width, decode_bits, encode_bits};
use super::{Identity, Packet, PeerId, kind};

/// The longest nickname, message id or private text, in bytes.
pub const MAX_TEXT: usize = 255;

/// The maximum number of neighbours in an announce.
const MAX_NEIGHBOURS: usize = 10;

/// A peer's periodic statement of its name and keys.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct Announce {
    /// The name that the peer chose. At most [`MAX_TEXT`] bytes are sent.
    pub nickname: String,
    /// Its public X25519 key.
    pub noise_key: [u8; 32],
    /// Its public Ed25519 key.
    pub signing_key: [u8; 32],
    /// Up to ten peers to which it has a link.
    pub neighbours: Vec<PeerId>,
    /// The bit field of BitChat's optional features.
    pub capabilities: Option<u64>,
    /// Up to 255 bytes that only Peerglass sends. BitChat skips the field.
    pub extension: Option<Vec<u8>>,
}

impl Announce {
    const NICKNAME: u8 = 0x01;
    const NOISE_KEY: u8 = 0x02;
    const SIGNING_KEY: u8 = 0x03;
    const NEIGHBOURS: u8 = 0x04;
    const CAPABILITIES: u8 = 0x05;
    const EXTENSION: u8 = 0x70;

    /// Returns an announce with only the mandatory fields.
    #[must_use]
    pub fn new(identity: &Identity, nickname: &str) -> Self {
        Self {
            nickname: nickname.to_owned(),
            noise_key: identity.noise_key(),
            signing_key: identity.signing_key(),
            neighbours: Vec::new(),
            capabilities: None,
            extension: None,
        }
    }

    /// Returns the announce in `packet` if its Noise key belongs to the sender's id and its signing
    /// key has signed it.
    ///
    /// Any peer can make such a packet from another's public Noise key and its own signing key. The
    /// caller must therefore pin the signing key, or learn it from [`Plaintext::PeerState`].
    #[must_use]
    pub fn verified(packet: &Packet) -> Option<Self> {
        Self::decode(packet.payload()).filter(|announce| {
            packet.kind == kind::ANNOUNCE
                && PeerId::of(&announce.noise_key) == packet.sender
                && packet.is_signed_by(&announce.signing_key)
        })
    }

    /// Encodes the payload.
    #[must_use]
    pub fn encode(&self) -> Vec<u8> {
        let mut out = Vec::new();
        let mut put = |tag, value: &[u8]| Width::One.put(&mut out, tag, value);
        let end = self.nickname.floor_char_boundary(MAX_TEXT);
        put(Self::NICKNAME, &self.nickname.as_bytes()[..end]);
        put(Self::NOISE_KEY, &self.noise_key);
        put(Self::SIGNING_KEY, &self.signing_key);
        if !self.neighbours.is_empty() {
            let neighbours = self.neighbours.iter().take(MAX_NEIGHBOURS);
            let ids: Vec<u8> = neighbours.flat_map(|id| id.to_bytes()).collect();
            put(Self::NEIGHBOURS, &ids);
        }
        if let Some(capabilities) = self.capabilities {
            put(Self::CAPABILITIES, &encode_bits(capabilities));
        }
        if let Some(extension) = &self.extension {
            put(Self::EXTENSION, extension);
        }
        out
    }

    /// Decodes a payload, skipping unknown fields.
    #[must_use]
    pub fn decode(payload: &[u8]) -> Option<Self> {
        let fields = Width::One.fields(payload)?;
        let neighbours = match fields.get(Self::NEIGHBOURS).unwrap_or_default().as_chunks() {
            (ids, []) => &ids[..ids.len().min(MAX_NEIGHBOURS)],
            _ => &[],
        };
        Some(Self {
            nickname: fields.text(Self::NICKNAME)?,
            noise_key: fields.array(Self::NOISE_KEY)?,
            signing_key: fields.array(Self::SIGNING_KEY)?,
            neighbours: neighbours.iter().copied().map(PeerId::from_bytes).collect(),
            capabilities: fields.get(Self::CAPABILITIES).map(decode_bits),
            extension: fields.get(Self::EXTENSION).map(<[u8]>::to_vec),
        })
    }
}

/// The contents of a Noise session message or a courier envelope.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum Plaintext {
    /// A private message.
    Message {
        /// The id that its receipts name.
        id: String,
        /// Its text.
        text: String,
    },
    /// The user has read the message with this id.
    Read(String),
    /// The message with this id has arrived.
    Delivered(String),
    /// The sender's authenticated state, which takes precedence over any announce.
    PeerState {
        /// The bit field of BitChat's optional features.
        capabilities: u64,
        /// Its public Ed25519 key.
        signing_key: [u8; 32],
    },
    /// A frame of Peerglass's messaging. BitChat drops it.
    Frame(Bytes),
}

impl Plaintext {
    const MESSAGE: u8 = 0x01;
    const READ: u8 = 0x02;
    const DELIVERED: u8 = 0x03;
    const PEER_STATE: u8 = 0x21;
    const FRAME: u8 = 0x70;

    const ID: u8 = 0x00;
    const TEXT: u8 = 0x01;

    const STATE_VERSION: u8 = 1;
    const CAPABILITIES: u8 = 0x01;
    const SIGNING_KEY: u8 = 0x02;

    /// Encodes the plaintext. Returns `None` if an id or a text is longer than [`MAX_TEXT`].
    #[must_use]
    pub fn encode(&self) -> Option<Vec<u8>> {
        Some(match self {
            Self::Message { id, text } => {
                let mut out = vec![Self::MESSAGE];
                Width::One.put(&mut out, Self::ID, short(id.as_bytes())?);
                Width::One.put(&mut out, Self::TEXT, short(text.as_bytes())?);
                out
            }
            Self::Read(id) => [&[Self::READ], short(id.as_bytes())?].concat(),
            Self::Delivered(id) => [&[Self::DELIVERED], short(id.as_bytes())?].concat(),
            Self::PeerState {
                capabilities,
                signing_key,
            } => {
                let mut out = vec![Self::PEER_STATE, Self::STATE_VERSION];
                Width::One.put(&mut out, Self::CAPABILITIES, &encode_bits(*capabilities));
                Width::One.put(&mut out, Self::SIGNING_KEY, signing_key);
                out
            }
            Self::Frame(frame) => [&[Self::FRAME], &frame[..]].concat(),
        })
    }

    /// Decodes a plaintext. Returns `None` if it is malformed or of an unknown type.
    #[must_use]
    pub fn decode(bytes: &Bytes) -> Option<Self> {
        let id = |body| str::from_utf8(short(body)?).ok().map(str::to_owned);
        match &bytes[..] {
            [Self::MESSAGE, body @ ..] => Self::decode_message(body),
            [Self::READ, body @ ..] => id(body).map(Self::Read),
            [Self::DELIVERED, body @ ..] => id(body).map(Self::Delivered),
            [Self::PEER_STATE, Self::STATE_VERSION, body @ ..] => Self::decode_state(body),
            [Self::FRAME, ..] => Some(Self::Frame(bytes.slice(1..))),
            _ => None,
        }
    }

    fn decode_message(body: &[u8]) -> Option<Self> {
        let fields = Width::One.fields(body)?;
        let is_known = fields
            .tags()
            .all(|tag| matches!(tag, Self::ID | Self::TEXT));
        is_known.then_some(Self::Message {
            id: fields.text(Self::ID)?,
            text: fields.text(Self::TEXT)?,
        })
    }

    fn decode_state(body: &[u8]) -> Option<Self> {
        let fields = Width::One.fields(body)?;
        let is_single = |tag| fields.tags().filter(|&other| other == tag).count() == 1;
        let bits = fields.get(Self::CAPABILITIES)?;
        let capabilities = decode_bits(bits);
        let is_canonical = is_single(Self::CAPABILITIES)
            && is_single(Self::SIGNING_KEY)
            && encode_bits(capabilities) == bits;
        is_canonical.then_some(Self::PeerState {
            capabilities,
            signing_key: fields.array(Self::SIGNING_KEY)?,
        })
    }
}

/// Returns `text` if it has at most [`MAX_TEXT`] bytes.
fn short(text: &[u8]) -> Option<&[u8]> {
    (text.len() <= MAX_TEXT).then_some(text)
}
