//! Faults of peers and links, as data.
//!
//! A fault takes effect at one nanosecond of virtual time, before any other event at that instant.
//! A lasting fault is ended by another fault: for example, `Slow` by a later `Slow` of zero. The
//! planner in `peerglass-lab` selects the peers (a fraction, a group) and expands durations and
//! repetition; this module holds only what the engine applies.
//!
//! ```text
//!   PeerFault ──▶ one peer         crash, restart, freeze, slow, clock, access, disk, adversary
//!   LinkRule  ──▶ packets from one set of peers to another, until the rule is lifted
//! ```
//!
//! Every fault acts on whatever has not left its link: the packets in an uplink or a downlink, and
//! the bytes that remain in a [stream](crate::Network::bulk). All matching link rules apply: cuts
//! first, then losses, then delays, which add up.

use core::fmt;
use core::time::Duration;
use std::borrow::Cow;
use std::sync::Arc;

use peerglass_core::internal::stored_text::{LinkText, PeerText};
use peerglass_core::{Peer, Protocol};
use peerglass_record::Ranges;

use crate::{Access, Adversary, SetupError};

/// A fault of one peer, or its recovery.
pub enum PeerFault<P: Protocol, H> {
    /// The peer crashes without notifying other peers.
    Crash,
    /// The peer restarts if it is down, from its saved state or from a fresh one.
    Restart {
        /// A fresh protocol and application, which start with an empty disk. With `None`, the
        /// protocol is restored from what it [saved](Protocol::restore), or keeps its in-memory
        /// state if it saves nothing.
        fresh: Option<Box<(P, H)>>,
    },
    /// The peer pauses. Messages and timers are queued, and handled in order when it resumes.
    Freeze {
        /// The duration of the pause.
        lasting: Duration,
    },
    /// The peer takes time to handle each input, and other inputs queue meanwhile. Zero restores
    /// full speed.
    Slow {
        /// The processing time per message, timer and command.
        each: Duration,
    },
    /// The peer's clock jumps and drifts. It stays monotonic: a clock that is set back stands still
    /// until time has caught up.
    Clock {
        /// The jump in nanoseconds: forward if positive, back if negative.
        skew: i64,
        /// The rate error in parts per million; negative is slower. Must be above -1,000,000.
        drift: f64,
    },
    /// Overrides the peer's access links. `None` restores its own.
    Access(Option<Access>),
    /// Sets the health of the peer's disk. It affects the protocol's saves, and the
    /// [`Host`](crate::Host) is notified.
    Disk(Disk),
    /// Makes the peer Byzantine. `None` makes it honest again.
    Bend(Option<Box<dyn Adversary<P>>>),
}

/// The health of a peer's disk.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Disk {
    /// The disk works.
    #[default]
    Sound,
    /// Writes fail, and reads succeed.
    Full,
    /// Reads and writes fail.
    Broken,
    /// Reads return corrupt data.
    Corrupt,
}

/// A fault that applies to packets from one set of peers to another, until it is lifted.
#[derive(Clone, Debug, PartialEq)]
pub struct LinkRule {
    /// The senders.
    pub from: PeerSet,
    /// The receivers.
    pub to: PeerSet,
    /// The fault to apply.
    pub what: LinkFault,
}

/// A fault that applies to a packet.
#[derive(Clone, Copy, Debug, PartialEq)]
pub enum LinkFault {
    /// The packet is dropped, as in a partition.
    Cut,
    /// The packet is lost with this probability, in addition to the network's own loss.
    Loss(f64),
    /// The packet is delayed by this duration.
    Delay(Duration),
    /// The packet is duplicated with this probability.
    Duplicate(f64),
    /// The packet is corrupted by bit flips with this probability.
    Corrupt(f64),
}

/// A set of peers.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum PeerSet {
    /// All peers, including those that join later.
    All,
    /// The listed peers, which must be sorted.
    These(Arc<[Peer]>),
}

impl PeerSet {
    /// Returns the set of `peers`.
    #[must_use]
    pub fn of(peers: impl IntoIterator<Item = Peer>) -> Self {
        let mut peers: Vec<Peer> = peers.into_iter().collect();
        peers.sort_unstable();
        peers.dedup();
        Self::These(peers.into())
    }

    fn first(&self) -> Option<Peer> {
        match self {
            PeerSet::All => None,
            PeerSet::These(peers) => peers.first().copied(),
        }
    }

    /// Returns whether the set contains `peer`.
    #[must_use]
    pub fn contains(&self, peer: Peer) -> bool {
        match self {
            PeerSet::All => true,
            PeerSet::These(peers) => peers.binary_search(&peer).is_ok(),
        }
    }
}

impl<P: Protocol, H> PeerFault<P, H> {
    /// Returns the fault's name in records.
    #[must_use]
    pub fn name(&self) -> &'static str {
        match self {
            PeerFault::Crash => "crash",
            PeerFault::Restart { .. } => "restart",
            PeerFault::Freeze { .. } => "freeze",
            PeerFault::Slow { .. } => "slow",
            PeerFault::Clock { .. } => "clock",
            PeerFault::Access(_) => "access",
            PeerFault::Disk(_) => "disk",
            PeerFault::Bend(_) => "byzantine",
        }
    }

    /// Returns the fault's parameters as text, for records.
    pub(crate) fn detail(&self) -> Cow<'static, str> {
        let stored = |text: PeerText<'_>| text.to_string().into();
        match self {
            PeerFault::Crash => "it goes down".into(),
            PeerFault::Restart { fresh: None } => "it comes up again as it was".into(),
            PeerFault::Restart { fresh: Some(_) } => stored(PeerText::Wiped),
            PeerFault::Freeze { lasting } => stored(PeerText::Paused(*lasting)),
            PeerFault::Slow { each } if each.is_zero() => stored(PeerText::FullSpeed),
            // The peer needs `each` to process an input.
            PeerFault::Slow { each } => format!("it takes {each:?} over everything").into(),
            &PeerFault::Clock { skew, drift } => stored(PeerText::Clock { skew, drift }),
            PeerFault::Access(None) => stored(PeerText::OwnAccess),
            PeerFault::Access(Some(access)) => format!(
                "up {}, down {}",
                rate(access.up.rate),
                rate(access.down.rate)
            )
            .into(),
            PeerFault::Disk(disk) => disk.name().into(),
            PeerFault::Bend(Some(adversary)) => stored(PeerText::Byzantine(adversary.name())),
            PeerFault::Bend(None) => stored(PeerText::Honest),
        }
    }

    pub(crate) fn check(&self) -> Result<(), SetupError> {
        match self {
            PeerFault::Access(Some(access)) => access.check(),
            PeerFault::Clock { drift, .. } if !(drift.is_finite() && *drift > -1e6) => {
                Err(SetupError::Drift { value: *drift })
            }
            _ => Ok(()),
        }
    }
}

fn rate(rate: Option<u64>) -> String {
    rate.map_or_else(|| "unlimited".to_owned(), |rate| format!("{rate} bit/s"))
}

impl<P: Protocol + Clone, H: Clone> Clone for PeerFault<P, H> {
    fn clone(&self) -> Self {
        match self {
            PeerFault::Crash => PeerFault::Crash,
            PeerFault::Restart { fresh } => PeerFault::Restart {
                fresh: fresh.clone(),
            },
            PeerFault::Freeze { lasting } => PeerFault::Freeze { lasting: *lasting },
            PeerFault::Slow { each } => PeerFault::Slow { each: *each },
            PeerFault::Clock { skew, drift } => PeerFault::Clock {
                skew: *skew,
                drift: *drift,
            },
            PeerFault::Access(access) => PeerFault::Access(*access),
            PeerFault::Disk(disk) => PeerFault::Disk(*disk),
            PeerFault::Bend(adversary) => {
                PeerFault::Bend(adversary.as_ref().map(|adversary| adversary.fork()))
            }
        }
    }
}

impl Disk {
    /// Returns the state's name.
    #[must_use]
    pub const fn name(self) -> &'static str {
        match self {
            Disk::Sound => "sound",
            Disk::Full => "full",
            Disk::Broken => "broken",
            Disk::Corrupt => "corrupt",
        }
    }
}

impl LinkFault {
    /// Returns the fault's name in records.
    #[must_use]
    pub const fn name(self) -> &'static str {
        match self {
            LinkFault::Cut => "cut",
            LinkFault::Loss(_) => "loss",
            LinkFault::Delay(_) => "delay",
            LinkFault::Duplicate(_) => "duplicate",
            LinkFault::Corrupt(_) => "corrupt",
        }
    }
}

impl LinkRule {
    /// Returns the peer under which the rule is recorded: its first sender, else its first
    /// receiver, else `p0`.
    pub(crate) fn first(&self) -> Peer {
        self.from.first().or(self.to.first()).unwrap_or_default()
    }

    pub(crate) fn check(&self) -> Result<(), SetupError> {
        match self.what {
            LinkFault::Loss(p) | LinkFault::Duplicate(p) | LinkFault::Corrupt(p)
                if !(0.0..=1.0).contains(&p) =>
            {
                Err(SetupError::Probability {
                    what: "probability of a link rule",
                    value: p,
                })
            }
            _ => Ok(()),
        }
    }

    /// Returns the detail of the record that ends the rule.
    pub(crate) fn end_text(&self) -> String {
        self.text(true).to_string()
    }

    /// Returns the detail of the record that begins or ends the rule.
    fn text(&self, is_over: bool) -> impl fmt::Display {
        LinkText {
            effect: &self.what,
            sides: Some([&self.from, &self.to]),
            is_over,
        }
    }
}

impl fmt::Display for LinkRule {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.text(false).fmt(f)
    }
}

impl fmt::Display for LinkFault {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            LinkFault::Cut => f.write_str("cut"),
            LinkFault::Loss(p) => write!(f, "loss of {p}"),
            LinkFault::Delay(extra) => write!(f, "delay of {extra:?}"),
            LinkFault::Duplicate(p) => write!(f, "duplication of {p}"),
            LinkFault::Corrupt(p) => write!(f, "corruption of {p}"),
        }
    }
}

impl fmt::Display for PeerSet {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            PeerSet::All => Ranges::all().fmt(f),
            PeerSet::These(peers) => Ranges::of(peers).fmt(f),
        }
    }
}
