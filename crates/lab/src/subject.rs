//! [`Subject`]: the adapter that lets scenario files name a protocol.
//!
//! A protocol with a subject and a [`row`] in the catalog can be run with every network model,
//! fault, churn pattern and invariant:
//!
//! ```toml
//! protocol = "ping"          # Subject::NAME
//!
//! [ping]                     # the fields of the subject itself
//! patience = "500 ms"
//!
//! [[workload]]               # Subject::OPERATIONS
//! kind = "ping"
//! rate = "5 /s"
//! ```
//!
//! ```text
//!   [ping] ──▶ Subject ──config──▶ all peers          ──▶ measure ──▶ the summary
//!                │ ──peer, join──▶ each at its first start    ▲
//!                └ ──OPERATIONS──▶ commands ──▶ events ───────┘ (and `ended`: which operation is done)
//! ```
//!
//! `crates/lab/tests/own_protocol.rs` has a complete example.

use std::collections::BTreeMap;
use std::marker::PhantomData;
use std::time::Duration;

use peerglass_core::{Peer, Protocol, Rng, Time};
use peerglass_overlay::Discovery;
use peerglass_sim::{Frames, Invariant};
use serde::de::DeserializeOwned;

use crate::interface::{AnyProtocol, Searcher};
use crate::outcomes::Route;
use crate::runner::RegistryEntry;
use crate::scenario::{Behaviour, Join, Scenario};
use crate::subject_adapter::SubjectAdapter;
use crate::subjects::discovery::{DiscoverySubject, NoCheckpoints};
use crate::summary::{Measure, MessageSummary};

pub use crate::checkpoints::Checkpoints;
pub use crate::forgery::Forgery;
pub use crate::heard::Heard;

pub use crate::interface::Feature;

/// The command type of a subject's protocol.
pub type Command<S> = <<S as Subject>::Protocol as Protocol>::Command;
/// The message type of a subject's protocol.
pub type Message<S> = <<S as Subject>::Protocol as Protocol>::Message;
/// The shared parameters of a subject's protocol.
pub type Config<S> = <<S as Subject>::Protocol as Protocol>::Config;
/// The event type of a subject's protocol.
pub type Event<S> = <<S as Subject>::Protocol as Protocol>::Event;

/// The adapter that lets scenarios run a protocol. Its fields are the keys of the protocol's own
/// table; give the type `#[serde(default, deny_unknown_fields)]`, and `Default` for a file without
/// the table.
#[doc(alias = "adapter")]
pub trait Subject: Default + DeserializeOwned + Send + Sync + 'static {
    /// The protocol that each peer runs.
    type Protocol: Protocol<
            Config: Send + Sync,
            Message: Send + 'static,
            Timer: Send,
            Command: Send + 'static,
            Event: Clone + Send + 'static,
        > + Send
        + 'static;

    /// The protocol's name in scenario files, which also names its table of parameters.
    const NAME: &'static str;

    /// The operations that a `[[workload]]` can request. An operation can refer to one of a kind
    /// listed before it ([`Ask::earlier`]).
    const OPERATIONS: &'static [Operation<Command<Self>>] = &[];

    /// The names of the protocol's own invariants.
    const LAWS: &'static [&'static str] = &[];

    /// The names of those invariants that [`Invariant::on_peers`] decides. A model check evaluates
    /// these, and reports the others as gaps. The default is all if [`Subject::SEARCH`] is set, or
    /// else none.
    const STATE_LAWS: &'static [&'static str] = match Self::SEARCH {
        Some(_) => Self::LAWS,
        None => &[],
    };

    /// True if peers may send bulk data: messages of 64 KiB or more, or ones that
    /// [ask for a stream](Protocol::streamed). These travel on streams, and runs then use one
    /// thread.
    const SENDS_BULK: bool = false;

    /// True if a simulation repeats [`Subject::join`] at every restart, and not only after a lost
    /// disk. Set it if [`Protocol::restore`] returns a peer without contacts.
    const JOINS_AT_RESTART: bool = false;

    /// A faster model checker. Set it to `Some(search::of::<Self>)` if the protocol's states
    /// can be compared ([`crate::search`]).
    const SEARCH: Option<Searcher> = None;

    /// Validates the parameters. Returns an invalid key and a description of its allowed values, or
    /// `None` if all are valid.
    fn mistake(&self, _scenario: &Scenario) -> Option<(&'static str, String)> {
        None
    }

    /// Returns the parameters that all peers share.
    fn config(&self, scenario: &Scenario) -> Config<Self>;

    /// Returns the list in `config` over which a broadcast iterates, if there is one. A simulation
    /// shuffles it by its seed, because a limited uplink serves the first recipient first. The
    /// model checker, which tries every order of arrival, leaves it unchanged.
    fn broadcast_order(_config: &mut Config<Self>) -> &mut [Peer] {
        &mut []
    }

    /// Returns the wire format of the messages: the frames of the protocol's codec.
    fn frames(&self) -> Frames<Message<Self>>;

    /// Creates the initial state of the peer `me`.
    fn peer(&self, config: &Config<Self>, me: Peer) -> Self::Protocol;

    /// Returns the command with which a peer joins through its bootstrap contacts, or `None` if it
    /// needs none.
    fn join(&self, _contacts: Vec<Peer>) -> Option<Command<Self>> {
        None
    }

    /// Returns whether the protocol makes no use of `feature`. Scenarios that configure it get a
    /// warning ([`Scenario::warnings`]).
    fn ignores(&self, feature: Feature) -> bool {
        feature == Feature::Contacts && self.join(vec![Peer(0)]).is_none()
    }

    /// Returns the command for one operation, for subjects whose commands depend on their fields.
    #[doc(hidden)]
    fn command(&self, operation: &Operation<Command<Self>>, ask: Ask<'_>) -> Command<Self> {
        (operation.ask)(ask)
    }

    /// Returns how a Byzantine peer alters its messages, for the behaviours that depend on the
    /// protocol: `equivocate`, `lie`, `corrupt` and `free-ride`. A scenario that asks for one
    /// without a forgery is rejected.
    fn forgery(&self, _behaviour: Behaviour) -> Option<Forgery<Message<Self>>> {
        None
    }

    /// Returns how a run is copied: `Some(Checkpoints::by_cloning())` if the protocol and its
    /// commands are [`Clone`]. For protocols of the catalog, the Python package computes records on
    /// demand from the nearest copy, or else from the start of the run.
    fn checkpoints() -> Option<Checkpoints<Self::Protocol>> {
        None
    }

    /// Returns the operation that an event ends, if any.
    fn ended(_event: &Event<Self>) -> Option<Ended> {
        None
    }

    /// Computes the protocol's own metrics; messages and operations are always counted. It must
    /// return the same names for every run, because a run without peers is used to list them.
    fn measure(&self, _seen: &Seen<'_, Self>) -> Vec<Measure> {
        Vec::new()
    }

    /// Returns the routes of the operations of the kinds `find` and `lookup`, by number.
    #[doc(hidden)]
    fn routes(&self, _seen: &Seen<'_, Self>) -> BTreeMap<u64, Route> {
        BTreeMap::new()
    }

    /// Returns the name of the implementation that a peer runs.
    #[doc(hidden)]
    fn name_at(&self, _peer: Peer) -> &'static str {
        Self::NAME
    }

    /// Creates the checker of the named invariant.
    #[allow(
        clippy::type_complexity,
        reason = "a name would only hide the one signature there is"
    )]
    fn law(
        &self,
        _name: &str,
    ) -> Option<Box<dyn Invariant<Self::Protocol, Heard<Self::Protocol>>>> {
        None
    }
}

/// A kind of operation that a workload can request.
pub struct Operation<C: 'static> {
    /// The `kind` of the workload.
    pub kind: &'static str,
    /// The function that builds the command for one operation.
    pub ask: fn(Ask<'_>) -> C,
}

/// The inputs for building the command of one operation.
pub struct Ask<'a> {
    /// The operation's number in the run, from 1. Put it in the command if an event is to report
    /// the operation's end.
    pub number: u64,
    /// The time at which the operation starts.
    pub at: Time,
    /// The peer that receives the command.
    pub peer: Peer,
    /// The total number of peers.
    pub peers: u32,
    /// The workload's random number generator.
    pub rng: &'a mut Rng,
    /// The operations of each kind listed earlier in [`Subject::OPERATIONS`], in chronological
    /// order.
    pub(crate) before: &'a BTreeMap<&'static str, Vec<Asked>>,
    /// Receives the number of the operation that this one refers to.
    pub(crate) about: &'a mut Option<u64>,
}

impl Ask<'_> {
    /// Returns a random peer other than the one that receives the command, unless that is the only
    /// peer.
    pub fn other(&mut self) -> Peer {
        let other = self.rng.index(self.peers.saturating_sub(1) as usize) as u32;
        Peer(
            if other < self.peer.0 {
                other
            } else {
                other + 1
            }
            .min(self.peers.saturating_sub(1)),
        )
    }

    /// Picks a random earlier operation of `kind` at another peer, and records that this operation
    /// refers to it. `kind` must be listed earlier in [`Subject::OPERATIONS`]. Falls back to a
    /// later operation, and returns `None` if there is none either.
    pub fn earlier(&mut self, kind: &str) -> Option<Asked> {
        let all = self.before.get(kind)?;
        let known = all.partition_point(|asked| asked.at < self.at);
        let (past, future) = all.split_at(known);
        // Starts at a random index, and takes the first operation at another peer.
        let (front, back) = past.split_at(self.rng.index(past.len()));
        let mut all = back.iter().chain(front).chain(future);
        let chosen = all.find(|asked| asked.peer != self.peer).copied();
        *self.about = chosen.map(|asked| asked.number);
        chosen
    }
}

/// A scheduled operation.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Asked {
    /// The operation's number ([`Ask::number`]).
    pub number: u64,
    /// The `kind` of its workload.
    pub kind: &'static str,
    /// The time at which the operation starts.
    pub at: Time,
    /// The peer that receives the command.
    pub peer: Peer,
    /// The number of the operation that this one refers to ([`Ask::earlier`]).
    pub about: Option<u64>,
}

/// The end of an operation.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Ended {
    /// The operation's number ([`Ask::number`]).
    pub number: u64,
    /// Whether the operation succeeded.
    pub well: bool,
}

/// A finished run, from which metrics are computed.
pub struct Seen<'a, S: Subject> {
    /// The start of measurement (`[phases] initialisation`).
    pub from: Time,
    /// The time at which the run ended.
    pub end: Time,
    /// The peers, by their numbers.
    pub peers: Vec<SeenPeer<'a, S::Protocol>>,
    /// The scheduled departures (`false`) and returns (`true`) of peers, in chronological order.
    pub lives: Vec<(Time, Peer, bool)>,
    /// The scheduled operations, ordered by their numbers, which start at 1.
    pub asked: &'a [Asked],
    /// The messages since `from`, by name.
    pub messages: &'a BTreeMap<String, MessageSummary>,
    pub(crate) joins: &'a [Join],
    /// Whether a peer had joined by a time, and was not scheduled to be offline then.
    pub(crate) is_online: &'a dyn Fn(Peer, Time) -> bool,
    /// The one-way latency between two peers, or `None` for real peers.
    pub(crate) distance: Option<&'a dyn Fn(Peer, Peer) -> Duration>,
}

/// An interval in which a peer was scheduled to be offline.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Absence {
    /// The offline peer.
    pub peer: Peer,
    /// The time at which the peer went down.
    pub from: Time,
    /// The time at which the peer returned, or else the end of the run.
    pub until: Time,
}

impl<S: Subject> Seen<'_, S> {
    /// Returns whether `peer` had joined by `at`, and was not scheduled to be offline then.
    #[must_use]
    pub fn is_there(&self, peer: Peer, at: Time) -> bool {
        (self.is_online)(peer, at)
    }

    /// Returns the round-trip time between two peers without queueing or other delays, which is
    /// zero from a peer to itself. Returns `None` for real peers.
    #[must_use]
    pub fn round_trip(&self, one: Peer, other: Peer) -> Option<Duration> {
        let distance = self.distance?;
        if one == other {
            return Some(Duration::ZERO);
        }
        Some(distance(one, other) + distance(other, one))
    }

    /// Returns the absences that began during measurement, in chronological order.
    #[must_use]
    pub fn absences(&self) -> Vec<Absence> {
        let all = self.all_absences();
        all.filter(|absence| absence.from >= self.from).collect()
    }

    /// Returns the total online time of all peers since [`Seen::from`].
    #[must_use]
    pub fn presence(&self) -> Duration {
        let offline = self.all_absences();
        let offline: Duration = offline
            .map(|gone| gone.until.since(gone.from.max(self.from)))
            .sum();
        let peers = self.peers.iter();
        let since = peers.map(|peer| {
            self.end
                .since(self.joins[peer.peer.index()].at.max(self.from))
        });
        since.sum::<Duration>().saturating_sub(offline)
    }

    fn all_absences(&self) -> impl Iterator<Item = Absence> {
        let is_departure = |(_, (_, _, up)): &(usize, &(Time, Peer, bool))| !up;
        let absence = move |(i, (from, peer, _)): (usize, &(Time, Peer, bool))| Absence {
            peer: *peer,
            from: *from,
            until: self.lives[i + 1..]
                .iter()
                .find(|(_, other, _)| other == peer)
                .map_or(self.end, |(back, ..)| *back),
        };
        let changes = self.lives.iter().enumerate();
        changes.filter(is_departure).map(absence)
    }

    /// Returns the events that all peers emitted during measurement, in chronological order.
    #[must_use]
    pub fn events(&self) -> Vec<(Time, Peer, &Event<S>)> {
        let mut events: Vec<_> = Vec::new();
        for SeenPeer {
            peer,
            events: emitted,
            ..
        } in &self.peers
        {
            let measured = emitted.iter().filter(|(at, _)| *at >= self.from);
            events.extend(measured.map(|(at, event)| (*at, *peer, event)));
        }
        events.sort_by_cached_key(|(at, peer, _)| (*at, *peer));
        events
    }
}

/// A peer at the end of a run.
pub struct SeenPeer<'a, P: Protocol> {
    /// The peer's handle.
    pub peer: Peer,
    /// Whether the peer is up.
    pub is_up: bool,
    /// The peer's final state or, if it is down, its last one.
    pub state: &'a P,
    /// The number of messages that the peer received since [`Seen::from`].
    pub received: u32,
    /// The events that the peer emitted, each with its time.
    pub events: &'a [(Time, P::Event)],
}

/// Returns the registry entry of a subject, for [`Scenario::parse_about`].
#[must_use]
pub const fn row<S: Subject>() -> &'static dyn AnyProtocol {
    &RegistryEntry::<SubjectAdapter<S>>(PhantomData)
}

/// Returns the registry entry of a discovery protocol. These share one subject, and with it the
/// workloads `announce`, `copy` and `find` and their measures.
#[must_use]
pub const fn discovery_row<D>() -> &'static dyn AnyProtocol
where
    D: Discovery<Config: Send + Sync, Message: Send, Timer: Send> + Send + 'static,
{
    row::<DiscoverySubject<D, NoCheckpoints>>()
}
