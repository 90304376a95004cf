//! A bounded model checker: searches the orders of events of a small system for one that violates
//! an invariant (a *law*). A *surprise* is an injected fault.
//!
//! A simulation is one run, and a thousand simulations are a thousand runs. A system of a few peers
//! has only so many states, though, and a computer can look at all of them. This finds the mistake
//! that needs two messages to pass each other in just one way.
//!
//! ```text
//!   System ──start──▶ state ──deliver, fire, ask──▶ states ──▶ … all of them, each once
//!                       │                                         laws are held against each
//!                       └─lose, copy, crash, early timer──▶ the next round: one surprise more
//! ```
//!
//! # How it stays fast
//!
//! A state of the system is a number for each peer's state, and the messages under way. Peer states
//! and messages are numbered when first seen, and a handler is called **once** for each pair of
//! peer state and event: a Paxos of five peers has 750,000 steps, and some 500 of them call a
//! handler. So a protocol written in Python is checked at nearly Rust's speed.
//!
//! # What is found first
//!
//! The search goes in rounds. The first allows any order of messages, the next one surprise as well
//! (a lost message, a copied one, a crash, a timer that fires while messages are under way), and so
//! on. Each round is breadth-first. So what is found has the fewest surprises, and then the fewest
//! events: it reads as an explanation.
//!
//! # What a search proves
//!
//! A search that skips a run within its limits says why, as a [`Gap`]. Only a search without gaps
//! shows that the laws hold within the limits. `docs/checking.md` states the system model.
//!
//! # Table of contents
//!
//! | module | holds |
//! |---|---|
//! | [`system`] | [`System`], what can be checked |
//! | [`search`] | [`explore`], [`Limits`] and the [`Report`]; livelocks |
//! | [`gap`] | [`Gap`], why a search is incomplete |
//! | [`path`] | [`Moment`], one event of the run that broke a law |
//! | [`native`] | [`Native`], a protocol of ours as a system |
//! | `row` | the state of a system as numbers |
//! | `world`, `local` | what they stand for, and what may happen to it |
//! | `timers` | the orders in which a peer's timers can fire |

pub mod gap;
mod local;
pub mod native;
pub mod path;
mod quick;
mod row;
pub mod search;
pub mod system;
mod timers;
mod world;

pub use gap::{Gap, Gaps};
pub use native::Native;
pub use path::Moment;
pub use search::{Broken, Failed, Limits, Report, check, explore};
pub use system::{Event, Outcome, Surprise, System, View};
