//! The configuration of a peer: limits, intervals, transports and the policy for unknown peers.

use core::fmt;
use core::time::Duration;
use std::sync::{Arc, LazyLock};

use peerglass_core::Peer;

use crate::card::Hint;
use crate::paths::{Path, is_route};

/// The parameters of the messaging protocol, which many peers can share.
#[derive(Clone)]
pub struct Config {
    /// The transports, indexed by the transport number in a path.
    pub carriers: Vec<TransportInfo>,
    /// Whether to use the first working transport, regardless of measurements.
    pub is_ordered: bool,
    /// The first transport's initial destinations for announcements.
    pub lan: Vec<Peer>,
    /// The resolver for the addresses on cards.
    pub places: Arc<dyn Places>,
    /// The lifetime of a message whose sender sets none, and the absence after which a member of a
    /// group expires.
    pub life: Duration,
    /// The maximum time for which an encrypted copy is kept. A message that lives longer is
    /// encrypted again by its sender. A value below the default of 28 days also limits the
    /// lifetimes of messages.
    pub longest_life: Duration,
    /// The maximum size of a message in bytes. A peer with a transport sends at most 2,046 KiB.
    pub longest: usize,
    /// The maximum number of queued messages per contact.
    pub each: usize,
    /// The maximum total number of queued messages.
    pub all: usize,
    /// The maximum size in bytes of the queued outgoing messages and, separately, of the received
    /// messages that are not accepted yet.
    pub room: usize,
    /// The maximum size in bytes of the messages stored and forwarded for other peers.
    pub held: usize,
    /// The interval between a peer's presence announcements.
    pub announce: Duration,
    /// The time for which a message waits for an earlier one before its sender is asked about the
    /// gap. From a sender of version 0.1.1 or earlier, it is then delivered.
    pub patience: Duration,
    /// The interval between rotations of the encryption key.
    pub rotation: Duration,
    /// The policy for messages from unknown peers.
    pub strangers: Strangers,
    /// Whether a message is accepted automatically when it is delivered to the application.
    pub accepts_at_once: bool,
}

/// The default of [`Config::longest_life`].
const LONGEST_LIFE: Duration = Duration::from_secs(28 * 24 * 3600);

/// The default of [`Config::longest`].
const DEFAULT_MAX_SIZE: usize = 256 << 10;

impl Default for Config {
    fn default() -> Self {
        const DAY: Duration = Duration::from_secs(24 * 3600);
        Self {
            carriers: vec![TransportInfo::new("lan", Tier::Direct)],
            is_ordered: false,
            lan: Vec::new(),
            places: Arc::new(NoResolver),
            life: DAY * 7,
            longest_life: LONGEST_LIFE,
            longest: DEFAULT_MAX_SIZE,
            each: 1_000,
            all: 10_000,
            room: 64 << 20,
            held: 16 << 20,
            announce: Duration::from_secs(60),
            patience: Duration::from_secs(30),
            rotation: DAY * 7,
            strangers: Strangers::Ask,
            accepts_at_once: false,
        }
    }
}

impl fmt::Debug for Config {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Config")
            .field("carriers", &self.carriers)
            .finish_non_exhaustive()
    }
}

impl Config {
    /// Returns the transport with this number. Number 255 stands for routes through gateways.
    #[must_use]
    pub fn carrier(&self, number: u8) -> Option<&TransportInfo> {
        // Routes are never private: every gateway learns who talks to whom.
        static ROUTES: LazyLock<TransportInfo> = LazyLock::new(|| TransportInfo {
            frame: 16 << 10,
            typical: Duration::from_millis(500),
            patience: Duration::from_secs(3),
            ..TransportInfo::new("gateway", Tier::Relayed)
        });
        let routes = is_route(number).then(|| &*ROUTES);
        routes.or_else(|| self.carriers.get(usize::from(number)))
    }

    /// Returns `longest`, or the receiver's reassembly limit (less headers and encryption) if that
    /// is smaller. Without transports, messages travel whole, in bundles.
    pub(crate) fn max_payload(&self) -> usize {
        match self.carriers.is_empty() {
            true => self.longest,
            false => self
                .longest
                .min(crate::reassembly::MAX_BYTES_PER_PATH - 2048),
        }
    }

    /// Returns the size above which a message is refused as too long.
    #[must_use]
    pub(crate) fn max_message(&self) -> usize {
        // A small `room` by itself is reported as a full outbox.
        match self.longest > DEFAULT_MAX_SIZE {
            true => self.max_payload().min(self.room),
            false => self.longest,
        }
    }

    /// Returns the lifetime of a message whose sender has asked for `life`.
    pub(crate) fn life_of(&self, life: Option<Duration>) -> Duration {
        let life = life.unwrap_or(self.life);
        if self.longest_life < LONGEST_LIFE {
            life.min(self.longest_life)
        } else {
            life
        }
    }

    /// Returns the age at which a sealing key is deleted: it is current for one rotation, and then
    /// outlives the messages that were encrypted for it.
    pub(crate) fn key_life(&self) -> Duration {
        self.rotation.saturating_add(self.longest_life)
    }

    /// Returns a transport's rank. The lower rank is preferred, regardless of measured speed.
    pub(crate) fn rank(&self, number: u8) -> (u8, Option<Tier>) {
        let ranks_by_number = self.is_ordered || is_route(number);
        let position = if ranks_by_number { number } else { 0 };
        (
            position,
            self.carrier(number).map(|transport| transport.tier),
        )
    }
}

/// The static properties of a transport.
#[derive(Clone, Debug, PartialEq)]
pub struct TransportInfo {
    /// The transport's name, as it appears on cards.
    pub name: String,
    /// The kind of path that the transport provides.
    pub tier: Tier,
    /// Whether the transport hides who communicates with whom.
    pub is_private: bool,
    /// The maximum frame size: at least 1,200 bytes.
    pub frame: usize,
    /// The typical round-trip time.
    pub typical: Duration,
    /// The timeout for the first response.
    pub patience: Duration,
}

impl TransportInfo {
    /// Describes a transport with the timing of a LAN and the minimum frame size.
    #[must_use]
    pub fn new(name: &str, tier: Tier) -> Self {
        Self {
            name: name.to_owned(),
            tier,
            is_private: false,
            frame: crate::frame::SMALLEST_FRAME,
            typical: Duration::from_millis(5),
            patience: Duration::from_secs(1),
        }
    }
}

/// The kind of path that a transport provides, in order of preference.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Tier {
    /// A direct connection between two machines.
    Direct,
    /// A connection through a third machine.
    Relayed,
    /// A multi-hop path, as in a mixnet or a radio mesh.
    Slow,
}

/// The policy for messages from peers that are not contacts.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Strangers {
    /// Unknown peers are reported ([`Event::Stranger`](crate::Event::Stranger)), and their messages
    /// are delivered once they are added.
    #[default]
    Ask,
    /// An unknown sender is added as a contact automatically.
    Welcome,
    /// Unknown peers are ignored, and not reported.
    Ignore,
}

/// Resolves the addresses on cards to paths. A real driver keeps an address table; in the
/// simulator, addresses are peers.
pub trait Places: Send + Sync {
    /// Returns the path to an address, or `None` if its transport is not configured or the address
    /// is invalid.
    fn find(&self, hint: &Hint) -> Option<Path>;
}

/// A resolver that resolves nothing. Peers then find each other only through announcements.
struct NoResolver;

impl Places for NoResolver {
    fn find(&self, _: &Hint) -> Option<Path> {
        None
    }
}
