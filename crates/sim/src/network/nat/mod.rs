//! [`Nat`]: a network address translator, which rewrites ports and blocks unsolicited inbound
//! packets.
//!
//! NATs differ in two behaviours: the external port of outbound packets (mapping), and which
//! inbound packets they admit (filtering). The kinds have the common names of RFC 3489, section 5;
//! RFC 4787, sections 4.1 and 5, defines the two behaviours:
//!
//! | kind | mapping | admits, while a mapping is live |
//! |---|---|---|
//! | open | no NAT | any sender |
//! | full cone | endpoint-independent: one port for all | any sender |
//! | restricted cone | endpoint-independent | earlier destinations, from any port (address-dependent filtering) |
//! | port-restricted cone | endpoint-independent | earlier destinations, from the port that was sent to (address- and port-dependent filtering) |
//! | symmetric | address- and port-dependent: a new port for each destination | as port-restricted, and only at the port mapped for that destination |
//!
//! A mapping expires some time after the last outbound packet. Inbound packets do not refresh it
//! (RFC 4787, requirement 6, allows either).
//!
//! # Ports
//!
//! Peers are handles, so there are no addresses to discover, and only ports are modelled. The port
//! of an open peer or a cone NAT is well known (a rendezvous server reports it, and most NATs
//! preserve it). A symmetric NAT allocates a new port for each destination, which only the receiver
//! of such a packet learns. A packet therefore carries its source and destination ports, as a
//! [`Source`]:
//!
//! ```text
//!   a: port-restricted                    s: symmetric
//!     │── from 1 to 1 ───────────────────▶│ ✗ s has port 2 for a, not 1
//!     │ a lets in s from port 1 only      │
//!   ✗ │◀─────────────────── from 2 to 1 ──│
//!     │                                   │     no packet passes, however often they try
//!
//!   b: restricted                         s: symmetric
//!     │── from 1 to 1 ───────────────────▶│ ✗
//!     │◀─────────────────── from 2 to 1 ──│     b lets in s from any port, and sees port 2
//!     │── from 1 to 2 ───────────────────▶│ ✓
//! ```
//!
//! These are the well-known results of hole punching (Ford, Srisuresh and Kegel: *Peer-to-Peer
//! Communication Across Network Address Translators*, USENIX 2005; RFC 5128): two peers that know
//! of each other and send at the same time connect, unless one is symmetric and the other symmetric
//! or port-restricted. A test computes the matrix.
//!
//! Each peer has its own NAT. Shared NATs and hairpinning are not modelled.

mod entries;
#[cfg(test)]
mod tests;

use core::time::Duration;

use peerglass_core::{Peer, Time};

use crate::SetupError;
use crate::network::check::positive_delay;
use entries::Entries;

/// The type of a NAT, ordered from the most to the least permissive.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum NatKind {
    /// No NAT: any sender can reach the peer.
    #[default]
    Open,
    /// One port, open to all while any mapping is live.
    FullCone,
    /// One port, open to the peers that this peer has sent to.
    RestrictedCone,
    /// One port, open to the pairs of peer and port that this peer has sent to.
    PortRestrictedCone,
    /// One port per destination, open only to that destination.
    Symmetric,
}

impl NatKind {
    /// All kinds, from the most to the least open.
    pub const ALL: [NatKind; 5] = [
        NatKind::Open,
        NatKind::FullCone,
        NatKind::RestrictedCone,
        NatKind::PortRestrictedCone,
        NatKind::Symmetric,
    ];

    /// Returns the kind's name in scenarios and reports.
    #[must_use]
    pub const fn name(self) -> &'static str {
        match self {
            NatKind::Open => "open",
            NatKind::FullCone => "full-cone",
            NatKind::RestrictedCone => "restricted-cone",
            NatKind::PortRestrictedCone => "port-restricted-cone",
            NatKind::Symmetric => "symmetric",
        }
    }
}

/// The ports of a packet, as NATs see them. The four bytes travel with the packet.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Source {
    /// The source port.
    from: u16,
    /// The destination port.
    to: u16,
}

impl Source {
    /// The ports of a packet from an open peer that has no [`Nat`]. It comes from the well-known
    /// port. The peer keeps no state, so the packet matches whichever port the receiver has mapped
    /// for it.
    pub const PUBLIC: Source = Source {
        from: WELL_KNOWN,
        to: ANY,
    };
}

/// The port of open peers and cone NATs.
const WELL_KNOWN: u16 = 1;

/// A wildcard that matches any destination port.
const ANY: u16 = 0;

/// The state of one peer's NAT.
///
/// ```
/// use core::time::Duration;
/// use peerglass_core::{Peer, Time};
/// use peerglass_sim::network::nat::{Nat, NatKind, Source};
///
/// let (me, server) = (Peer(0), Peer(1));
/// let mut nat = Nat::new(NatKind::PortRestrictedCone, Nat::TIMEOUT);
/// assert!(!nat.inbound(server, Source::PUBLIC, Time::ZERO), "nobody asked for this");
/// nat.outbound(server, Time::from_secs(1));
/// assert!(nat.inbound(server, Source::PUBLIC, Time::from_secs(2)), "an answer is let in");
/// assert!(!nat.inbound(server, Source::PUBLIC, Time::from_secs(200)), "the mapping has expired");
/// ```
#[derive(Clone, Debug)]
pub struct Nat {
    kind: NatKind,
    timeout: Duration,
    /// The last port that a symmetric NAT allocated.
    last_port: u16,
    /// The time of the last outbound packet.
    last_sent: Option<Time>,
    /// The mappings by destination, if this kind needs them for filtering or port allocation.
    mappings: Entries<Mapping>,
    /// The ports of the symmetric peers from which packets were admitted.
    remote_ports: Entries<u16>,
}

/// The mapping for one destination.
#[derive(Clone, Copy, Debug)]
struct Mapping {
    /// The local external port.
    local_port: u16,
    /// The remote port.
    remote_port: u16,
}

impl Nat {
    /// The default lifetime of a mapping after the last outbound packet: the minimum that RFC 4787
    /// allows (requirement 5).
    pub const TIMEOUT: Duration = Duration::from_secs(120);

    /// The maximum number of mappings, and of remembered ports of symmetric peers. Beyond it, the
    /// oldest are evicted.
    pub const MOST: usize = 4096;

    /// Creates a NAT whose mappings expire `timeout` after the last outbound packet.
    #[must_use]
    pub fn new(kind: NatKind, timeout: Duration) -> Self {
        Self {
            kind,
            timeout,
            last_port: WELL_KNOWN,
            last_sent: None,
            mappings: Entries::new(),
            remote_ports: Entries::new(),
        }
    }

    /// Checks that a mapping timeout is positive and at most a year.
    ///
    /// # Errors
    ///
    /// Returns a [`SetupError`] that states the allowed range.
    pub fn check_timeout(timeout: Duration) -> Result<(), SetupError> {
        positive_delay("timeout of NAT mappings", timeout)
    }

    /// Returns the type of this NAT.
    #[must_use]
    pub fn kind(&self) -> NatKind {
        self.kind
    }

    /// Handles an outbound packet: creates or refreshes the mapping for `to`. Returns the ports
    /// that the receiver's NAT will see.
    pub fn outbound(&mut self, to: Peer, now: Time) -> Source {
        self.last_sent = Some(now);
        let remote_port = self
            .remote_ports
            .get(to)
            .map_or(WELL_KNOWN, |(port, _)| port);
        let local_port = match self.kind {
            NatKind::Open | NatKind::FullCone => {
                return Source {
                    from: WELL_KNOWN,
                    to: remote_port,
                };
            }
            NatKind::RestrictedCone | NatKind::PortRestrictedCone => WELL_KNOWN,
            NatKind::Symmetric => match self.live(to, now) {
                Some(mapping) if mapping.remote_port == remote_port => mapping.local_port,
                _ => self.fresh_port(),
            },
        };
        self.mappings.put(
            to,
            Mapping {
                local_port,
                remote_port,
            },
            now,
            self.timeout,
        );
        Source {
            from: local_port,
            to: remote_port,
        }
    }

    /// Handles an inbound packet with the ports `source`. Returns true if it is admitted, in which
    /// case the peer learns the sender's port.
    pub fn inbound(&mut self, from: Peer, source: Source, now: Time) -> bool {
        let admitted = self.admits(from, source, now);
        if admitted && source.from != WELL_KNOWN {
            // Only symmetric senders need an entry; all others use the well-known port. The entry
            // never expires, because this side cannot know when the remote mapping does.
            self.remote_ports.put(from, source.from, now, Duration::MAX);
        }
        admitted
    }

    fn admits(&self, from: Peer, source: Source, now: Time) -> bool {
        let mapping = || self.live(from, now);
        let is_from_mapped_port = |mapping: Mapping| source.from == mapping.remote_port;
        match self.kind {
            NatKind::Open => true,
            NatKind::FullCone => self
                .last_sent
                .is_some_and(|at| now.since(at) < self.timeout),
            NatKind::RestrictedCone => mapping().is_some(),
            NatKind::PortRestrictedCone => mapping().is_some_and(is_from_mapped_port),
            NatKind::Symmetric => mapping().is_some_and(|mapping| {
                is_from_mapped_port(mapping)
                    && (source.to == mapping.local_port || source.to == ANY)
            }),
        }
    }

    /// Returns the mapping for `peer`, unless it has expired.
    fn live(&self, peer: Peer, now: Time) -> Option<Mapping> {
        self.mappings
            .get(peer)
            .filter(|(_, at)| now.since(*at) < self.timeout)
            .map(|(mapping, _)| mapping)
    }

    /// Allocates the next port, skipping the two reserved values. Ports wrap around after 65,534
    /// mappings, as real ones do.
    fn fresh_port(&mut self) -> u16 {
        self.last_port = self.last_port.checked_add(1).unwrap_or(WELL_KNOWN + 1);
        self.last_port
    }

    /// Returns the number of entries, including expired ones that have not been swept.
    #[must_use]
    pub fn entries(&self) -> usize {
        self.mappings.len() + self.remote_ports.len()
    }
}
