//! A bounded model checker: searches the event orders of a small system for a counterexample to an
//! invariant.
//!
//! In this crate's names, `says` is the text of a violation, an `ask` is a request from a peer's
//! application, and `told` holds the events that a peer emits to it. A system is *at rest*
//! (quiescent) when no message is in flight and no timer changes its state. An *at-rest invariant*
//! has to hold only then.
//!
//! A simulation samples one execution. A system of a few peers has few enough states to explore
//! them all, which finds the bug that needs two messages to interleave in one particular way.
//!
//! ```text
//!   System ──start──▶ state ──deliver, fire, ask──▶ states ──▶ … all of them, each once
//!                       │                                         invariants checked in each
//!                       └─lose, copy, crash, early timer──▶ the next round: one more fault
//! ```
//!
//! # Performance
//!
//! A system state consists of an index for each peer's state, and the messages in flight. Peer
//! states and messages are interned when first seen, and a handler is called **once** for each pair
//! of peer state and event: Paxos with five peers has 750,000 transitions, of which about 500 call
//! a handler. A protocol written in Python is therefore checked almost as fast as one in Rust.
//!
//! Such a system state is a `Row`, one peer's part of it a `Local`, and the table of interned
//! values the `World`. A handler call has one *outcome* for each of its random choices. If the
//! outcomes are only a sample, a *salt* varies the handler's RNG seed to give others.
//!
//! # Search order
//!
//! The search runs in rounds with a growing fault budget. The first round allows any message order,
//! the next also one fault (a lost or duplicated message, a crash, or a timer that fires while
//! messages are in flight), and so on. Each round is breadth-first, so a counterexample has the
//! fewest faults and, among those, the fewest events.
//!
//! The first round of a protocol with a counter never ends. So a large search also makes a few
//! random runs with faults, and returns their counterexample if it has to stop without one.
//!
//! That random search (`hunt`) can also be used alone. Both searches save a run as a *script*: a
//! list of *cues*, each of which selects one event. A *recheck* repeats a saved script on a changed
//! protocol.
//!
//! # What a search proves
//!
//! A search that skips an execution within its limits reports the reason as a [`Gap`]. Only a
//! search without gaps shows that the invariants hold within the limits.
//! `docs/reference/checking.md` states the system model.
//!
//! A run is *cut* if a limit ends it before its invariants are decided. A message is *cut off* if
//! it is lost in its sender's crash. An *unreachable notice* tells a sender that its message could
//! not be delivered. A request is *missed* if it comes while its peer is down.
//!
//! # Modules
//!
//! | module | contents |
//! |---|---|
//! | [`system`] | [`System`], the interface of a checkable system |
//! | [`search`] | [`explore`], [`Limits`] and the [`Report`]; livelocks |
//! | [`hunt`] | the random search |
//! | `script` | a run in a form that other runs can repeat |
//! | `partition` | the partitions that both searches inject |
//! | `model` | [`Model`]: FIFO links and permanent crashes |
//! | [`gap`] | [`Gap`], the reason why a search is incomplete |
//! | [`path`] | [`Moment`], one event of a counterexample |
//! | [`native`] | [`Native`], a Rust protocol as a system |
//! | `audit`, `sampler` | the runs that a system executes again to confirm a verdict |
//! | `row` | the encoding of a system state as indices |
//! | `world`, `local` | the interned states and their transitions |
//! | `timers` | the orders in which a peer's timers can fire |

pub mod gap;
mod hasher;
pub mod hunt;
#[doc(hidden)]
pub mod internal;
mod local;
mod model;
pub mod native;
mod partition;
pub mod path;
mod row;
mod sampler;
pub mod search;
pub mod system;
mod timers;
mod world;

pub use gap::{Gap, Gaps};
pub use model::Model;
pub use native::Native;
pub use partition::Partitions;
pub use path::Moment;
pub use search::{Broken, Failed, Limits, Report, check, explore, explore_under};
pub use system::{Event, InjectedFault, Outcome, Surprise, System, View};
