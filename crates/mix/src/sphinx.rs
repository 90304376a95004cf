//! Sphinx packets (Danezis and Goldberg, *Sphinx: A Compact and Provably Secure Mix Format*, 2009).
//!
//! ```text
//!   ┌──────┬──────┬─────────────────┬──────────────────────────┐
//!   │ α 32 │ γ 16 │ β 300           │ payload 2,065            │  2,413 bytes at every hop
//!   └──────┴──────┴─────────────────┴──────────────────────────┘
//!    X25519  MAC    routing, 5 hops   one LIONESS layer per hop
//! ```
//!
//! A hop derives its keys from α and its secret key, checks γ, and decrypts its part of β. It then
//! blinds α and removes a layer from the payload, so that no byte of the packet that leaves matches
//! the one that came. LIONESS is a wide-block cipher: a payload that was changed on the way
//! decrypts to noise, so a hop cannot tag it for a colluding hop to recognize.
//!
//! The format is version 260 of the crate `sphinx-packet`, against which the tests run in both
//! directions. That crate uses the operating system's RNG; this one takes a [`SecretRng`].

mod header;
mod keys;
mod payload;
mod reply;

use core::fmt;
use core::time::Duration;

use thiserror::Error;

use self::header::{HEADER_LEN, Routing};
pub use self::keys::SecretKey;
use self::payload::PAYLOAD_LEN;
pub use self::payload::Payload;
pub use self::reply::{ReplyBlock, ReplyKey};
use crate::rng::SecretRng;

/// The maximum length of a message, in bytes.
pub const MAX_MESSAGE: usize = 2048;
/// The length of every packet, in bytes.
pub const PACKET_LEN: usize = HEADER_LEN + PAYLOAD_LEN;

/// One hop of a route.
#[derive(Clone, Copy, Debug)]
pub struct Hop {
    address: [u8; 32],
    key: [u8; 32],
    delay: Duration,
}

impl Hop {
    /// Creates a hop with the X25519 public key `key`, which holds the packet for `delay`. The last
    /// hop of a route has no delay.
    #[must_use]
    pub fn new(address: [u8; 32], key: [u8; 32], delay: Duration) -> Self {
        Self {
            address,
            key,
            delay,
        }
    }
}

/// The reason why a packet cannot be built or read.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Error)]
#[non_exhaustive]
pub enum SphinxError {
    /// The route is empty or too long.
    #[error("a route needs one to five hops")]
    Route,
    /// The message does not fit.
    #[error("the message is longer than {MAX_MESSAGE} bytes: split it")]
    TooLong,
    /// The header's MAC is wrong.
    #[error("the packet was built for another key, or its header was changed")]
    Mac,
    /// The header is authentic, but has an unknown version or flag.
    #[error("the packet has another version of the format")]
    Version,
    /// The payload has no valid padding.
    #[error("the packet's payload was changed on the way")]
    Payload,
}

/// A Sphinx packet.
#[derive(Clone, PartialEq, Eq)]
pub struct Packet(Box<[u8; PACKET_LEN]>);

/// The result of removing one layer from a packet.
#[derive(Debug)]
#[non_exhaustive]
pub struct Unwrapped {
    /// Equal for all copies of a packet. A mix must refuse a tag that it has seen under this key.
    pub replay_tag: [u8; 16],
    /// The action that the hop must take.
    pub next: Next,
}

/// The action that a hop takes on a packet.
#[derive(Debug)]
#[non_exhaustive]
pub enum Next {
    /// Forward the packet.
    Forward {
        /// The next hop.
        address: [u8; 32],
        /// The time to hold the packet.
        delay: Duration,
        /// The packet without this hop's layer.
        packet: Packet,
    },
    /// Keep the packet: this is the last hop.
    Final {
        /// The identifier of the reply block that was used, or zero.
        identifier: u128,
        /// The payload.
        payload: Payload,
    },
}

impl Packet {
    /// Builds a packet that takes `message` along `route`.
    ///
    /// # Errors
    ///
    /// When the route has no hop or more than five, or the message exceeds [`MAX_MESSAGE`].
    pub fn new(route: &[Hop], message: &[u8], rng: &mut SecretRng) -> Result<Self, SphinxError> {
        let mut payload = Payload::pad(message)?;
        let (header, seeds) = header::build(route, 0, rng)?;
        seeds.iter().rev().for_each(|seed| payload.encrypt(seed));
        Ok(Self::join(&header, &payload))
    }

    /// Reads a packet. Returns `None` unless `bytes` has the length [`PACKET_LEN`].
    #[must_use]
    pub fn from_bytes(bytes: &[u8]) -> Option<Self> {
        Some(Self(Box::new(bytes.try_into().ok()?)))
    }

    /// Returns the packet as it is sent.
    #[must_use]
    pub fn as_bytes(&self) -> &[u8] {
        &self.0[..]
    }

    /// Returns a number by which records refer to these bytes. It changes at every hop.
    #[must_use]
    pub fn id(&self) -> u64 {
        u64::from_be_bytes(array(&self.0[..], 0))
    }

    /// Removes the layer of the hop that has `key`.
    ///
    /// # Errors
    ///
    /// When the packet is not for this key, or has another version.
    pub fn process(&self, key: &SecretKey) -> Result<Unwrapped, SphinxError> {
        let (routing, keys) = header::process(&array(&self.0[..], 0), key)?;
        let mut payload = Payload::from_bytes(array(&self.0[..], HEADER_LEN));
        payload.decrypt(&keys.payload_seed());
        let next = match routing {
            Routing::Forward {
                address,
                delay,
                header,
            } => {
                let packet = Self::join(&header, &payload);
                Next::Forward {
                    address,
                    delay,
                    packet,
                }
            }
            Routing::Final { identifier } => Next::Final {
                identifier,
                payload,
            },
        };
        let replay_tag = keys.replay_tag();
        Ok(Unwrapped { replay_tag, next })
    }

    fn join(header: &[u8; HEADER_LEN], payload: &Payload) -> Self {
        let mut bytes = Box::new([0; PACKET_LEN]);
        bytes[..HEADER_LEN].copy_from_slice(header);
        bytes[HEADER_LEN..].copy_from_slice(payload.as_bytes());
        Self(bytes)
    }
}

impl fmt::Debug for Packet {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "Packet({:016x})", self.id())
    }
}

/// Copies the field at `offset` out of a buffer of fixed length.
fn array<const N: usize>(bytes: &[u8], offset: usize) -> [u8; N] {
    let mut field = [0; N];
    field.copy_from_slice(&bytes[offset..offset + N]);
    field
}
