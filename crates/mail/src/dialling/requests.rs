//! The requests, replies and timers of the dialling layer.

use core::time::Duration;

use peerglass_core::{Describe, Fields};

use crate::card::{Card, Hint};
use crate::config::TransportInfo;
use crate::interface::Tag;
use crate::keys::PublicKey;
use crate::paths::Path;

/// A request from the application or the driver.
#[derive(Clone, Debug)]
#[non_exhaustive]
pub enum Request {
    /// Connects to an address. The reply is [`Reply::Dialled`].
    Dial {
        /// The name under which the key is pinned.
        name: String,
        /// The addresses that the name may stand for. All are tried at once.
        hints: Vec<Hint>,
        /// The time after which the dial fails.
        timeout: Duration,
    },
    /// Deletes the pin of this name. The reply is [`Reply::Forgotten`].
    Forget(String),
    /// Adds a contact. An existing friend stays a friend.
    Add(Card),
    /// Limits the number of contacts up to which unknown peers are added automatically.
    MaxPeers(usize),
    /// Removes automatically added contacts after this long an absence.
    ForgetVisitors(Duration),
    /// Remembers only this many idempotency keys of finished messages, and none at receivers.
    MaxKeys(usize),
    /// Starts announcing this peer at discovered addresses.
    Found(Vec<Hint>),
    /// Stops announcing this peer at discovered addresses.
    Lost(Vec<Hint>),
    /// Asks for [`Reply::Transports`].
    Transports,
    /// Asks for [`Reply::Card`].
    Card {
        /// Whether the card for private transports is wanted, or the one for plain transports.
        is_private: bool,
    },
    /// From the driver: the transport of this name could not be started, for this reason.
    Unavailable(String, String),
    /// From the driver: a transport is down for this reason, or up again.
    TransportStatus(u8, Option<String>),
    /// From the driver: dialling failed for this reason.
    DialFailed(Path, String),
}

/// The reply to a `Request`.
#[derive(Clone, Debug)]
#[non_exhaustive]
pub enum Reply {
    /// The key that was proved at the address.
    Dialled(Result<PublicKey, Failure>),
    /// Whether there was a pin.
    Forgotten(bool),
    /// One of this peer's cards. `None`: there is no private transport.
    Card(Option<Card>),
    /// The status of the transports.
    Transports {
        /// The started transports, each with the reason if it is down.
        started: Vec<(TransportInfo, Option<String>)>,
        /// The names of the transports that failed to start, each with the reason.
        unavailable: Vec<(String, String)>,
    },
}

/// The reason why a dial failed.
#[derive(Clone, Debug)]
#[non_exhaustive]
pub enum Failure {
    /// None of the addresses belongs to a transport of this peer.
    NoTransport,
    /// No peer responded. Holds the reasons that the transports reported.
    Silent(Vec<String>),
    /// A card with this key was received, but the challenge was not answered.
    Unproved(PublicKey),
    /// The card's key differs from the pinned key.
    KeyChanged {
        /// The key of the pin.
        pinned: PublicKey,
        /// The key of the card.
        shown: PublicKey,
    },
    /// The address is this peer's own.
    Itself,
}

/// The timers of this layer.
#[derive(Clone, Copy, Debug)]
#[non_exhaustive]
pub enum Timer {
    /// The next attempt of a dial is due, or its deadline.
    Retry(Tag),
}

impl Describe for Request {
    fn name(&self) -> &'static str {
        match self {
            Self::Dial { .. } => "dial",
            Self::Forget(_) => "forget",
            Self::Add(_) => "add",
            Self::MaxPeers(_) => "max_peers",
            Self::ForgetVisitors(_) => "forget_visitors",
            Self::MaxKeys(_) => "max_keys",
            Self::Found(_) => "found",
            Self::Lost(_) => "lost",
            Self::Transports => "carriers",
            Self::Card { .. } => "own_card",
            Self::Unavailable(..) => "unavailable",
            Self::TransportStatus(..) => "carrier_status",
            Self::DialFailed(..) => "dial_failed",
        }
    }

    fn fields(&self, fields: &mut Fields) {
        match self {
            Self::Dial { name, .. } | Self::Forget(name) => fields.add("address", name.as_str()),
            Self::Add(card) => fields.add("who", card.key.short()),
            Self::Unavailable(name, why) => {
                fields.add("carrier", name.as_str());
                fields.add("why", why.as_str());
            }
            _ => {}
        }
    }
}

impl Describe for Reply {
    fn name(&self) -> &'static str {
        match self {
            Self::Dialled(Ok(_)) => "connected",
            Self::Dialled(Err(Failure::KeyChanged { .. })) => "key_changed",
            Self::Dialled(Err(_)) => "not_connected",
            Self::Forgotten(_) => "forgotten",
            Self::Card(_) => "own_card",
            Self::Transports { .. } => "carriers",
        }
    }

    fn fields(&self, fields: &mut Fields) {
        if let Self::Dialled(Ok(key) | Err(Failure::KeyChanged { shown: key, .. })) = self {
            fields.add("who", key.short());
        }
    }
}

impl Describe for Timer {
    fn name(&self) -> &'static str {
        "redial"
    }
}
