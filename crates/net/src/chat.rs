//! Chat on a real LAN: [`Chat`](peerglass_chat::Chat), driven by UDP sockets, a disk and a clock.
//!
//! ```text
//!            every interface's broadcast address, port 50999
//!                 ▲                          │
//!   ┌─────────────┴──────────┐   ┌───────────▼────────────┐
//!   │ own socket, any port:  │   │ shared socket, 50999:  │   several peers on one machine
//!   │ sends everything,      │   │ receives broadcasts    │   share it
//!   │ receives unicast       │   └───────────┬────────────┘
//!   └─────────────▲──────────┘               │
//!                 └────────── Lan ◀──────────┘
//!                              │  handler ──▶ saves ──▶ disk ──▶ datagrams, timers, events
//!                             Chat
//! ```
//!
//! Friends outside the LAN are reached over libp2p ([`Lan::go_beyond`]). They connect with an
//! [`Invitation`], and each receives announcements by unicast.
//!
//! [`Lan`] does not spawn a task for the protocol. Its owner calls [`Lan::next`] in a loop, and the
//! protocol makes no progress between calls, so it needs no locks or queues.

mod addresses;
mod far;
mod invitation;
mod lan;
mod received;
mod transfers;

pub use invitation::{Invitation, InvitationError};
pub use lan::{Lan, NetError, Notice, Options};
