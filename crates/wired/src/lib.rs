//! Any protocol, as a driver of real peers sees it: frames in, frames out.
//!
//! A driver that runs one protocol can name its types. One that runs whatever it is given cannot,
//! and need not: all that crosses a socket is bytes.
//!
//! ```text
//!              ┌──────────────── Wired<P> ────────────────┐
//!   frame ────▶│ Codec::decode ──▶ P::on_message          │
//!   clock ────▶│ Timers ─────────▶ P::on_timer  ──effects─┼──▶ World: frames, records
//!   command ──▶│                   P::on_command          │──▶ Turn:  what is to be saved first
//!              └──────────────────────────────────────────┘──▶ events, to whoever listens
//! ```
//!
//! [`Wired`] holds a protocol with its types, [`AnyPeer`] is the same without them, and [`World`]
//! is what a driver lends it for a call. The simulator needs none of this: it has the types, and
//! encodes nothing.
//!
//! | module | holds |
//! |---|---|
//! | [`peer`] | [`AnyPeer`], [`Wired`], and what a call leads to ([`Turn`]) |
//! | [`world`] | [`World`], and what it is told to record ([`Note`]) |
//! | [`timers`] | [`Timers`] in the order in which they fire |

pub mod peer;
// Shared by the drivers of this workspace; not part of the stable API.
#[doc(hidden)]
pub mod runtime;
pub mod timers;
pub mod world;

pub use peer::{AnyPeer, Turn, Wired};
pub use timers::Timers;
pub use world::{Frame, Note, Peers, World};
