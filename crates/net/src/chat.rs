//! Conversations on a real LAN: [`Chat`](peerglass_chat::Chat), driven by UDP sockets, a disk and a
//! clock.
//!
//! ```text
//!            every interface's broadcast address, port 50999
//!                 ▲                          │
//!   ┌─────────────┴──────────┐   ┌───────────▼────────────┐
//!   │ own socket, free port  │   │ shared socket, 50999   │   several peers on one machine
//!   │ sends all, hears       │   │ hears broadcasts       │   share it
//!   │ what is for this peer  │   └───────────┬────────────┘
//!   └─────────────▲──────────┘               │
//!                 └────────── Lan ◀──────────┘
//!                              │  handler ──▶ saves ──▶ disk ──▶ datagrams, timers, events
//!                             Chat
//! ```
//!
//! Friends who are on no LAN with this peer are reached over libp2p ([`Lan::go_beyond`]): they meet by
//! an [`Invitation`], and are announced to one by one.
//!
//! [`Lan`] is no task of its own: whoever has one calls [`Lan::next`] in a loop, and nothing happens
//! between two calls. So there are no locks and no queues to fill up.

mod addresses;
mod far;
mod invitation;
mod lan;
mod received;
mod transfers;

pub use invitation::{Invitation, InvitationError};
pub use lan::{Lan, NetError, Notice, Options};
