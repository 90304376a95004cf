//! [`Subject`]: the adapter that lets scenario files name a protocol.
//!
//! With it, and a [`row`] in the catalog, a protocol runs under every network, fault, churn and
//! law there is:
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
use peerglass_sim::{Frames, Host, HostCx, Law};
use serde::de::DeserializeOwned;

pub use crate::forgery::Forgery;
use crate::plain::Plain;
use crate::plan::Join;
use crate::runner::{AnyProtocol, Row};
use crate::scenario::{Behaviour, Scenario};
use crate::search::Searcher;
use crate::subjects::discovery::Way;
use crate::summary::{Measure, MessageSummary};

/// The workloads and measures of discovery protocols, for the one that runs Python classes.
#[doc(hidden)]
pub mod discovery {
    pub use crate::subjects::discovery::{
        ANNOUNCE, COPY, FIND, Located, item, measures, unannounced,
    };
}

/// What the peers of a subject are asked.
pub type Command<S> = <<S as Subject>::Protocol as Protocol>::Command;
/// What they say to each other.
pub type Message<S> = <<S as Subject>::Protocol as Protocol>::Message;
/// What they share as parameters.
pub type Config<S> = <<S as Subject>::Protocol as Protocol>::Config;
/// What they tell.
pub type Event<S> = <<S as Subject>::Protocol as Protocol>::Event;

/// The adapter that lets scenarios run a protocol. Its fields are the keys of the protocol's own
/// table; give the type `#[serde(default, deny_unknown_fields)]`, and `Default` for a file without
/// the table.
#[doc(alias = "adapter")]
pub trait Subject: Default + DeserializeOwned + Send + Sync + 'static {
    /// What one peer runs.
    type Protocol: Protocol<
            Config: Send + Sync,
            Message: Send + 'static,
            Timer: Send,
            Command: Send + 'static,
            Event: Clone + Send + 'static,
        > + Send
        + 'static;

    /// What scenarios call it; its table of parameters has the same name.
    const NAME: &'static str;

    /// What a `[[workload]]` can have peers do. One can be about another that stands before it
    /// ([`Ask::earlier`]).
    const OPERATIONS: &'static [Operation<Command<Self>>] = &[];

    /// The names of its own laws.
    const LAWS: &'static [&'static str] = &[];

    /// How every order of events of a few peers is searched: `Some(search::of::<Self>)` for protocols
    /// whose states can be compared ([`crate::search`]).
    const SEARCH: Option<Searcher> = None;

    /// What is wrong with the parameters, if anything is: the key, and what is allowed.
    fn mistake(&self, _scenario: &Scenario) -> Option<(&'static str, String)> {
        None
    }

    /// The parameters that all peers share.
    fn config(&self, scenario: &Scenario) -> Config<Self>;

    /// What messages are on the wire: the frames of its codec.
    fn frames(&self) -> Frames<Message<Self>>;

    /// A peer on its first day.
    fn peer(&self, config: &Config<Self>, me: Peer) -> Self::Protocol;

    /// How a peer that knows these others comes in. `None`: it need not be told.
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

    /// Whether an event tells the end of an operation.
    fn ended(_event: &Event<Self>) -> Option<Ended> {
        None
    }

    /// What is worth knowing of a run, besides messages and operations, which are always counted. It
    /// names the same measures whatever happened: a run without peers tells which there will be.
    fn measure(&self, _seen: &Seen<'_, Self>) -> Vec<Measure> {
        Vec::new()
    }

    /// The law with this name.
    #[allow(
        clippy::type_complexity,
        reason = "a name would only hide the one signature there is"
    )]
    fn law(&self, _name: &str) -> Option<Box<dyn Law<Self::Protocol, Heard<Self::Protocol>>>> {
        None
    }
}

/// Something that every scenario can configure, and that not every protocol uses.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum Feature {
    /// The contacts that a newcomer is given: `[join] contacts` and `random`.
    Contacts,
    /// A peer's disk, which faults of the kind `disk` affect.
    Disk,
}

/// Something that a workload can have peers do.
pub struct Operation<C: 'static> {
    /// The `kind` of the workload.
    pub kind: &'static str,
    /// The command for one of them.
    pub ask: fn(Ask<'_>) -> C,
}

/// One operation, about to be asked.
pub struct Ask<'a> {
    /// Its number in the run, from 1. The command carries it if an event is to tell its end.
    pub number: u64,
    /// When it is asked.
    pub at: Time,
    /// Who is asked.
    pub peer: Peer,
    /// How many peers there are.
    pub peers: u32,
    /// The dice of the workload.
    pub rng: &'a mut Rng,
    /// The operations of each kind that stands earlier in [`Subject::OPERATIONS`], in the order of
    /// time.
    pub(crate) before: &'a BTreeMap<&'static str, Vec<Asked>>,
    /// Which of them this one is about.
    pub(crate) about: &'a mut Option<u64>,
}

impl Ask<'_> {
    /// A peer that the dice choose, and not the one that is asked, unless it is alone.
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

    /// What this operation is about: one of this kind that the dice choose, that others were asked
    /// for before. Its kind must stand earlier in [`Subject::OPERATIONS`]. If there was none yet,
    /// one to come; `None` if there is none at all.
    pub fn earlier(&mut self, kind: &str) -> Option<Asked> {
        let all = self.before.get(kind)?;
        let known = all.partition_point(|asked| asked.at < self.at);
        let (past, future) = all.split_at(known);
        // From a random place on, the first that was asked of another.
        let (front, back) = past.split_at(self.rng.index(past.len()));
        let mut all = back.iter().chain(front).chain(future);
        let chosen = all.find(|asked| asked.peer != self.peer).copied();
        *self.about = chosen.map(|asked| asked.number);
        chosen
    }
}

/// An operation that a peer was asked for, by plan.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Asked {
    /// Its number ([`Ask::number`]).
    pub number: u64,
    /// The `kind` of its workload.
    pub kind: &'static str,
    /// When.
    pub at: Time,
    /// Who was asked.
    pub peer: Peer,
    /// The number of the operation that it is about ([`Ask::earlier`]).
    pub about: Option<u64>,
}

/// The end of an operation.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Ended {
    /// Its number ([`Ask::number`]).
    pub number: u64,
    /// Whether it ended well.
    pub well: bool,
}

/// The local application of a subject's peer: it keeps what its protocol tells.
#[derive(Clone, Debug)]
pub struct Heard<P: Protocol>(Vec<(Time, P::Event)>);

impl<P: Protocol> Heard<P> {
    /// An application that has heard this.
    pub(crate) fn of(events: impl Iterator<Item = (Time, P::Event)>) -> Self {
        Self(events.collect())
    }

    pub(crate) fn hear(&mut self, at: Time, event: P::Event) {
        self.0.push((at, event));
    }

    /// All events, with the time of each.
    #[must_use]
    pub fn events(&self) -> &[(Time, P::Event)] {
        &self.0
    }
}

impl<P: Protocol> Default for Heard<P> {
    fn default() -> Self {
        Self(Vec::new())
    }
}

impl<P: Protocol> Host<P> for Heard<P> {
    fn hand_over(&mut self, fresh: &mut Self) {
        fresh.0 = std::mem::take(&mut self.0);
    }

    fn on_event(&mut self, event: P::Event, world: &mut HostCx<'_, P>) {
        self.hear(world.now(), event);
    }
}

/// A run that is over, as it is measured.
pub struct Seen<'a, S: Subject> {
    /// When what is measured began (`[phases] initialisation`).
    pub from: Time,
    /// When the run ended.
    pub end: Time,
    /// The peers, by their numbers.
    pub peers: Vec<SeenPeer<'a, S::Protocol>>,
    /// Who went down (`false`) and who came up again (`true`) by plan, in the order of time.
    pub lives: Vec<(Time, Peer, bool)>,
    /// What peers were asked, by the numbers of the operations, from 1.
    pub asked: &'a [Asked],
    /// The messages since `from`, by name.
    pub messages: &'a BTreeMap<String, MessageSummary>,
    pub(crate) joins: &'a [Join],
    pub(crate) is_there: &'a dyn Fn(Peer, Time) -> bool,
    pub(crate) distance: Option<&'a dyn Fn(Peer, Peer) -> Duration>,
}

/// A time for which a peer was away by plan.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Absence {
    /// Who.
    pub peer: Peer,
    /// When it went down.
    pub from: Time,
    /// When it came up again, or the run ended.
    pub until: Time,
}

impl<S: Subject> Seen<'_, S> {
    /// Whether `peer` had come in by `at` and was not away by plan.
    #[must_use]
    pub fn is_there(&self, peer: Peer, at: Time) -> bool {
        (self.is_there)(peer, at)
    }

    /// How long a question from one peer to another and its answer are on their way when nothing
    /// holds them up: no time at all from a peer to itself. `None` between real peers.
    #[must_use]
    pub fn round_trip(&self, one: Peer, other: Peer) -> Option<Duration> {
        let distance = self.distance?;
        if one == other {
            return Some(Duration::ZERO);
        }
        Some(distance(one, other) + distance(other, one))
    }

    /// Every absence that began when what is measured had begun, in the order of time.
    #[must_use]
    pub fn absences(&self) -> Vec<Absence> {
        let all = self.all_absences();
        all.filter(|absence| absence.from >= self.from).collect()
    }

    /// How long all peers together were there since [`Seen::from`].
    #[must_use]
    pub fn presence(&self) -> Duration {
        let away = self.all_absences();
        let away: Duration = away
            .map(|gone| gone.until.since(gone.from.max(self.from)))
            .sum();
        let peers = self.peers.iter();
        let since = peers.map(|peer| {
            self.end
                .since(self.joins[peer.peer.index()].at.max(self.from))
        });
        since.sum::<Duration>().saturating_sub(away)
    }

    fn all_absences(&self) -> impl Iterator<Item = Absence> {
        let goes = |(_, (_, _, up)): &(usize, &(Time, Peer, bool))| !up;
        let absence = move |(i, (from, peer, _)): (usize, &(Time, Peer, bool))| Absence {
            peer: *peer,
            from: *from,
            until: self.lives[i + 1..]
                .iter()
                .find(|(_, other, _)| other == peer)
                .map_or(self.end, |(back, ..)| *back),
        };
        let changes = self.lives.iter().enumerate();
        changes.filter(goes).map(absence)
    }

    /// What all peers told, in the order of time, from when what is measured began.
    #[must_use]
    pub fn events(&self) -> Vec<(Time, Peer, &Event<S>)> {
        let mut events: Vec<_> = Vec::new();
        for SeenPeer {
            peer, events: told, ..
        } in &self.peers
        {
            let measured = told.iter().filter(|(at, _)| *at >= self.from);
            events.extend(measured.map(|(at, event)| (*at, *peer, event)));
        }
        events.sort_by_cached_key(|(at, peer, _)| (*at, *peer));
        events
    }
}

/// A peer of a run that is over.
pub struct SeenPeer<'a, P: Protocol> {
    /// Which.
    pub peer: Peer,
    /// Whether it is up.
    pub is_up: bool,
    /// Its state, the last one if it is down.
    pub state: &'a P,
    /// How many messages reached it since [`Seen::from`].
    pub received: u32,
    /// What its protocol told, and when.
    pub events: &'a [(Time, P::Event)],
}

/// A subject as a row of the registry: what [`Scenario::parse_about`] wants.
#[must_use]
pub const fn row<S: Subject>() -> &'static dyn AnyProtocol {
    &Row::<Plain<S>>(PhantomData)
}

/// Returns the row of a discovery protocol. These share one subject, and with it the workloads
/// `announce`, `copy` and `find` and their measures.
#[must_use]
pub const fn discovery_row<D>() -> &'static dyn AnyProtocol
where
    D: Discovery<Config: Send + Sync, Message: Send, Timer: Send> + Send + 'static,
{
    row::<Way<D>>()
}
