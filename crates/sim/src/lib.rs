//! A deterministic discrete-event simulator: event queue, virtual clock, network model and churn.
//!
//! It drives any [`Protocol`](peerglass_core::Protocol) through the same trait as the real node,
//! and depends on no particular protocol. Time is virtual: the clock jumps from event to event.
//!
//! ```text
//!                  ┌────────────────────────── Simulation ──────────────────────────┐
//!   join_at ─────▶ │  Queue ──next event──▶ the peer's Protocol ──effects──┐        │
//!   crash_at ────▶ │    ▲                        ▲    │ events            │        │
//!   command_at ──▶ │    │                commands│    ▼                   ▼        │ ──▶ Recorder, Totals
//!                  │    │                     the peer's Host          Network      │
//!                  │    └──arrivals, timers────────────────────────────────┘        │
//!                  └────────────────────────────────────────────────────────────────┘
//! ```
//!
//! # Determinism
//!
//! A run is a function of the engine version, the setup and the caller's requests. Events are
//! totally ordered by (time, destination, the source's seeded rank, the source's counter),
//! independently of which thread computes them. The RNG of each step is derived from (seed, peer,
//! the peer's counter). There is no global random stream and no iteration over hash maps.
//!
//! # Terms
//!
//! A *host* is the local application of a peer, not a machine. The *caller* is the code that drives
//! the simulation. An *incarnation* is a peer's lifetime from one start to the next crash. A peer's
//! *counter* is a sequence number for its handler calls and the events that it schedules; an event
//! carries it as `order`, in its `Stamp` (its position in the event order). A *link rule* injects a
//! fault between two sets of peers, and a *tap* is a callback that intercepts packets. A *packet*
//! is a message that is not on a stream. A *fork* is an independent copy of a simulation.
//!
//! A *record* is an entry of the run's trace, and its *cause* is the earlier record that led to it.
//! The `note` methods of the journal (`log`) write records. Some records are a protocol's *steps*:
//! the decisions that it logs while it is *watched* (traced). A step *of the simulation* is the
//! processing of one event.
//!
//! In public names, `Breach` is a violation of an invariant, and `Told` a logged step. To `bend` a
//! peer is to make it Byzantine.
//!
//! Inside the engine:
//!
//! | name | meaning |
//! |---|---|
//! | `World` | the state that all peers share and only read |
//! | `Shard` | a subset of the peers with their event queue, which one thread computes |
//! | `Slot` | one peer's protocol, host and engine state; `tick` advances its counter |
//! | `Condition` | a peer's active faults, its NAT, and the inputs that wait while it is busy |
//! | `Executor` | the context that processes an event: the world, one shard and the journal |
//! | `Envelope`, `Leg` | a message in flight, and the part of its path that it is on |
//! | `Arrival` | a packet's arrival time, and whether it is duplicated or corrupted |
//! | `Meter` | corrects a sender's count of sent bytes to those that have left its uplink |
//! | reading | a time at which a meter makes that count exact |
//! | `Account` | the receiver and message type under which bytes are counted |
//! | lookahead | the minimum time in which one peer can affect another |
//! | window | a span of virtual time that the queue or the threads process as a batch |
//!
//! # System model
//!
//! A message passes through the sender's uplink, the network and the receiver's downlink
//! ([`network`]). Bulk data travels on ordered, reliable streams that share these links
//! ([`Network::bulk`]). A peer that is down receives nothing and loses its timers; senders are
//! notified after a delay ([`Detection`]). A panic in a handler crashes only that peer ([`Panic`]).
//! Simulated failures are data; only invalid requests of the caller are errors ([`SetupError`],
//! [`ControlError`]).
//!
//! # Example
//!
//! Two peers, 20 ms apart, run a protocol that answers every ping with a pong:
//!
//! ```
//! # use peerglass_core::{Cx, Describe, Peer, Protocol, Time};
//! # struct Echo;
//! # #[derive(Clone)] enum Message { Ping, Pong }
//! # impl Describe for Message { fn name(&self) -> &'static str { match self { Message::Ping => "PING", Message::Pong => "PONG" } } }
//! # struct Call(Peer);
//! # impl Describe for Call { fn name(&self) -> &'static str { "call" } }
//! # impl Protocol for Echo {
//! #     type Config = (); type Message = Message; type Timer = (); type Command = Call; type Event = ();
//! #     fn start(&mut self, _: &mut Cx<'_, Self>) {}
//! #     fn on_message(&mut self, from: Peer, m: Message, cx: &mut Cx<'_, Self>) { if let Message::Ping = m { cx.send(from, Message::Pong); } else { cx.emit(()); } }
//! #     fn on_timer(&mut self, _: (), _: &mut Cx<'_, Self>) {}
//! #     fn on_command(&mut self, c: Call, cx: &mut Cx<'_, Self>) { cx.send(c.0, Message::Ping); }
//! #     fn on_unreachable(&mut self, _: Peer, _: &mut Cx<'_, Self>) {}
//! #     fn peers(&self, _: &mut dyn FnMut(Peer)) {}
//! # }
//! use core::time::Duration;
//! use peerglass_sim::{Frames, Latency, Network, Simulation, Start, Stop};
//!
//! let network = Network { latency: Latency::Constant(Duration::from_millis(20)), ..Network::default() };
//! let frames = Frames::Sizes(|_| 8);
//! let mut sim = Simulation::start(Start { seed: 1, config: (), network, frames, recorder: Vec::new() })?;
//! let a = sim.join_at(Time::ZERO, Echo, ());
//! let b = sim.join_at(Time::ZERO, Echo, ());
//! sim.command_at(Time::from_secs(1), a, Call(b))?;
//! assert_eq!(sim.run_until_idle(1_000), Stop::Idle);
//! assert_eq!(sim.now(), Time::from_millis(1040));
//! assert_eq!(sim.totals().message("PONG").delivered, 1);
//! # Ok::<(), Box<dyn std::error::Error>>(())
//! ```
//!
//! # Modules
//!
//! | module | contents |
//! |---|---|
//! | [`fault`], `inject` | faults, and how to inject them |
//! | [`queue`] | the event order, and the windowed queue that maintains it |
//! | [`network`] | the packet model: access links, loss, latency, jitter, impairment |
//! | [`host`] | [`Host`], the local application of one peer |
//! | `engine`, `world`, `shard` | [`Simulation`] and its step; state shared by all peers; a subset of the peers |
//! | `effects`; `deliver`, `arrival`; `lifecycle` | one step: handlers and their effects; message delivery; joins, crashes, faults and panics |
//! | `disk` | persistent state, restored after a crash |
//! | `links`, `meter` | packets that wait on access links, and their faults; the count of bytes that have left |
//! | `bulk`, `streams`, `connections` | bulk data and its faults; the streams that carry it; handshakes |
//! | `condition`, `clock`, `link_rules` | paused and slow peers; clock errors; per-link rules |
//! | `show` | records of the fields that a protocol shows |
//! | `adversary`, [`byzantine`], `coalition` | [`Adversary`], Byzantine peers; protocol-independent behaviours; colluding peers |
//! | `control`, `stepping` | the caller's API: run, join, command, inspect; changes between two events |
//! | `parallel`, `fork` | deterministic multithreading; forking a simulation |
//! | [`invariants`] | invariants, checked during the run |
//! | [`statistics`] | confidence intervals over replicated runs, and comparisons with theory |

mod adversary;
mod arrival;
mod barrier;
mod bulk;
pub mod byzantine;
mod clock;
mod coalition;
mod condition;
mod connections;
mod control;
mod deliver;
mod disk;
mod effects;
mod engine;
mod error;
pub mod fault;
mod fifo;
mod fork;
pub mod host;
mod inject;
#[doc(hidden)]
pub mod internal;
mod intervene;
pub mod invariants;
mod lifecycle;
mod link_rules;
mod links;
mod meter;
pub mod network;
mod parallel;
pub mod queue;
mod released;
mod shard;
mod show;
mod slab;
mod slot;
pub mod statistics;
mod stepping;
mod streams;
mod window;
mod world;

pub use adversary::{Adversary, Altered};
pub use control::{Limits, Stats, Stop};
pub use engine::{Action, Simulation, Start};
pub use error::{ControlError, SetupError};
pub use fault::{Disk, LinkFault, LinkRule, PeerFault, PeerSet};
pub use host::{Host, HostCx};
pub use invariants::{Invariant, Violation, Watch};
pub use lifecycle::{Panic, said};
pub use link_rules::RuleId;
pub use network::{
    Access, Detection, Impairment, Jitter, Latency, Link, Loss, NatKind, Network, Spread, Transport,
};
#[allow(deprecated, reason = "released items stay")]
pub use released::{Bend, Bent, Deed, Encode, Garble, Law, Meddling, Setup, Sight, laws};
pub use world::{Frames, Interception, Tap};
