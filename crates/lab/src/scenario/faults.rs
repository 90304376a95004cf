//! Fault injection: `[[fault]]`, and its shorthand `[[crash]]`.
//!
//! ```toml
//! [[fault]]
//! kind = "partition"
//! sides = ["europe", "america"]
//! at = "60 s"
//! for = "10 s"              # the duration; the partition then heals
//! every = "30 s"            # the interval between repetitions
//! times = 4
//! ```
//!
//! [`Fault`] describes the failure, and [`FaultSpec`] adds its schedule. In the file, both are keys
//! of one table. `kind` determines which keys are allowed; `faults/keys.rs` lists them.

mod behaviour;
mod keys;
mod show;

use peerglass_sim::LinkFault;
use serde::{Deserialize, Serialize};

use super::{ALL, Scope};
use crate::units::{Rate, Share, Skew, Span};

pub use behaviour::{Behaviour, Lie};
pub use keys::Kind;

/// A fault and its schedule (`[[fault]]`).
#[derive(Clone, Debug, PartialEq, Deserialize, Serialize)]
#[serde(try_from = "keys::FaultKeys", into = "keys::FaultKeys")]
pub struct FaultSpec {
    /// The time at which the fault starts.
    pub at: Span,
    /// The interval after `at` over which the affected peers' start times are spread evenly.
    pub within: Span,
    /// The fault's duration for each peer. `None` means that it is permanent.
    pub lasting: Option<Span>,
    /// The interval between the starts of repetitions. `None` means that the fault occurs once.
    pub every: Option<Span>,
    /// The total number of occurrences. With `None`, a repeated fault recurs until the run ends.
    pub times: Option<u32>,
    /// The fault to inject.
    pub what: Fault,
}

/// A fault that a scenario can inject.
#[derive(Clone, Debug, PartialEq)]
pub enum Fault {
    /// A fault of individual peers.
    Peers {
        /// The affected peers.
        who: Scope,
        /// The kind of peer fault.
        what: PeerFaultSpec,
    },
    /// A fault of the links from one set of peers to another.
    Links {
        /// The senders whose packets are affected.
        from: Scope,
        /// The receivers whose packets are affected.
        to: Scope,
        /// The kind of link fault.
        what: LinkFaultSpec,
    },
    /// A network partition.
    Partition {
        /// The sets of peers that cannot reach each other. A single side is cut off from all other
        /// peers.
        sides: Vec<Scope>,
        /// Whether only packets from the first side to the second are lost.
        one_way: bool,
        /// Peers that belong to no side and can reach all of them.
        bridge: Option<Scope>,
    },
    /// A Sybil attack: an attacker's peers join with ids close to a key. Around a content's key, it
    /// is an eclipse attack.
    Swarm {
        /// The number of Sybil peers.
        count: u32,
        /// The targeted key.
        near: Near,
        /// The number of leading bits that their ids share with the key. Default: enough to be
        /// closer than every honest peer.
        bits: Option<u32>,
        /// The Sybil peers' behaviour after joining. With `None`, they follow the protocol.
        behaviour: Option<Behaviour>,
    },
}

/// A fault of a single peer.
#[derive(Clone, Copy, Debug, PartialEq)]
pub enum PeerFaultSpec {
    /// The peer crashes without notifying others.
    Crash {
        /// Whether the peer keeps its state when it restarts at the end of the fault.
        keep_state: bool,
    },
    /// The peer restarts, if it is down.
    Restart {
        /// Whether the peer keeps its state, rather than starting afresh.
        keep_state: bool,
    },
    /// The peer pauses. Its messages and timers wait until it resumes.
    Freeze,
    /// The peer processes its inputs slowly.
    Slow {
        /// The processing time of each message, timer and command.
        each: Span,
    },
    /// The peer's clock jumps or drifts.
    Clock {
        /// The offset by which the clock jumps.
        skew: Skew,
        /// The rate at which the clock runs fast, in parts per million.
        drift_ppm: f64,
    },
    /// The bandwidth of the peer's access link is limited.
    Throttle {
        /// The upload rate, or `None` for the link's usual rate.
        up: Option<Rate>,
        /// The download rate, or `None` for the link's usual rate.
        down: Option<Rate>,
    },
    /// The peer's disk fails.
    Disk {
        /// The disk's failure mode.
        state: DiskState,
    },
    /// The peer becomes Byzantine.
    Byzantine {
        /// The way in which the peer deviates from the protocol.
        behaviour: Behaviour,
    },
}

/// A fault that affects the packets on a link.
#[derive(Clone, Copy, Debug, PartialEq)]
pub enum LinkFaultSpec {
    /// Each packet is delayed by this additional time.
    Delay(Span),
    /// This fraction of packets is lost, in addition to the network's own loss.
    Loss(Share),
    /// This fraction of packets is duplicated.
    Duplicate(Share),
    /// This fraction of packets arrives with bit errors.
    Corrupt(Share),
}

impl From<LinkFaultSpec> for LinkFault {
    fn from(fault: LinkFaultSpec) -> Self {
        match fault {
            LinkFaultSpec::Delay(extra) => LinkFault::Delay(extra.0),
            LinkFaultSpec::Loss(share) => LinkFault::Loss(share.0),
            LinkFaultSpec::Duplicate(share) => LinkFault::Duplicate(share.0),
            LinkFaultSpec::Corrupt(share) => LinkFault::Corrupt(share.0),
        }
    }
}

/// The failure mode of a disk.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Deserialize, Serialize)]
#[serde(rename_all = "kebab-case")]
pub enum DiskState {
    /// Nothing more can be written.
    Full,
    /// Nothing can be read or written.
    Broken,
    /// Reads return corrupt data.
    Corrupt,
}

/// The key that a Sybil attack targets.
#[derive(Clone, Debug, PartialEq)]
pub enum Near {
    /// A random key.
    Random,
    /// This key, 64 hexadecimal digits.
    Key(String),
    /// The key under which the providers of the content with this name are found.
    Content(String),
}

/// Permanent crashes of random peers (`[[crash]]`).
#[derive(Clone, Debug, PartialEq, Deserialize, Serialize)]
#[serde(deny_unknown_fields)]
pub struct CrashSpec {
    /// The time of the first crash.
    pub at: Span,
    /// The interval after `at` over which the crashes are spread evenly.
    #[serde(default)]
    pub within: Span,
    /// The fraction of all peers that crash, chosen at random.
    pub fraction: Share,
}

impl Fault {
    /// Updates a reference to the content `before`, which was renamed to `name`.
    pub(crate) fn rename(&mut self, before: &str, name: &str) {
        if let Fault::Swarm {
            near: Near::Content(named),
            ..
        } = self
            && *named == before
        {
            name.clone_into(named);
        }
    }
}

impl From<&CrashSpec> for FaultSpec {
    fn from(crash: &CrashSpec) -> Self {
        let who = Scope::Fraction(crash.fraction, ALL.to_owned());
        let what = Fault::Peers {
            who,
            what: PeerFaultSpec::Crash { keep_state: true },
        };
        Self {
            at: crash.at,
            within: crash.within,
            lasting: None,
            every: None,
            times: None,
            what,
        }
    }
}

impl FaultSpec {
    /// Iterates over the start times of the fault's occurrences that finish by `end`.
    pub fn moments(&self, end: Span) -> impl Iterator<Item = Span> + use<> {
        let at = self.at;
        let every = self.every.map(|every| every.0);
        let occurrence_length = self.occurrence_length();
        let times = if every.is_some() {
            self.times.unwrap_or(u32::MAX)
        } else {
            1
        };
        let nth =
            move |n: u32| Span(at.0.saturating_add(every.unwrap_or_default().saturating_mul(n)));
        (0..times)
            .map(nth)
            .take_while(move |moment| moment.0.saturating_add(occurrence_length) <= end.0)
    }

    /// Returns the time from the start of an occurrence until it has ended for every peer.
    pub(crate) fn occurrence_length(&self) -> std::time::Duration {
        self.within
            .0
            .saturating_add(self.lasting.unwrap_or_default().0)
    }

    /// Returns the sets of peers that the fault names, each with its key in the scenario file.
    #[must_use]
    pub fn scopes(&self) -> Vec<(&'static str, &Scope)> {
        match &self.what {
            Fault::Peers { who, .. } => vec![("who", who)],
            Fault::Links { from, to, .. } => vec![("from", from), ("to", to)],
            Fault::Partition { sides, bridge, .. } => sides
                .iter()
                .map(|side| ("sides", side))
                .chain(bridge.iter().map(|bridge| ("bridge", bridge)))
                .collect(),
            Fault::Swarm { .. } => Vec::new(),
        }
    }

    pub(crate) fn scopes_mut(&mut self) -> Vec<&mut Scope> {
        match &mut self.what {
            Fault::Peers { who, .. } => vec![who],
            Fault::Links { from, to, .. } => vec![from, to],
            Fault::Partition { sides, bridge, .. } => sides.iter_mut().chain(bridge).collect(),
            Fault::Swarm { .. } => Vec::new(),
        }
    }
}
