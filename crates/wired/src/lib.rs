//! Runs any sans-IO protocol on a real transport: frames in, frames out.
//!
//! A driver for one protocol can name that protocol's types. A driver for arbitrary protocols
//! cannot, and does not need to, because only bytes cross a socket.
//!
//! ```text
//!              ┌──────────────── Wired<P> ────────────────┐
//!   frame ────▶│ Codec::decode ──▶ P::on_message          │
//!   clock ────▶│ Timers ─────────▶ P::on_timer  ──effects─┼──▶ World: frames, records
//!   command ──▶│                   P::on_command          │──▶ Turn:  state to persist first
//!              └──────────────────────────────────────────┘──▶ events, to the listener
//! ```
//!
//! [`Wired`] holds a protocol and its codec, [`AnyPeer`] is its type-erased interface, and
//! [`World`] is what the driver provides during a call. State is persisted before anything is sent:
//! no effect of a call is carried out until its *saves* (the writes requested with `Cx::save`) are
//! on disk. A *record* is an entry of the run's trace, a *step* is a record of an algorithm's
//! progress, and a `Cause` identifies the record that led to another.
//!
//! Messaging and chat in `peerglass-net` run on the typed runtime inside [`Wired`], which keeps the
//! timers and enforces that rule. The simulator does not use this crate: it knows the types and
//! encodes nothing.
//!
//! | module | contents |
//! |---|---|
//! | [`peer`] | [`AnyPeer`], [`Wired`], and the result of a call ([`Turn`]) |
//! | [`world`] | [`World`], and what it is asked to record ([`Note`]) |
//! | [`timers`] | [`Timers`], the timer queue |

#[doc(hidden)]
pub mod internal;
pub mod peer;
mod runtime;
pub mod timers;
pub mod world;

pub use peer::{AnyPeer, Turn, Wired};
pub use timers::Timers;
pub use world::{Frame, Note, Peers, World};
