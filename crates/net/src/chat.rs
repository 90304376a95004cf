//! Chat on a real LAN: [`Chat`](peerglass_chat::Chat), driven by UDP sockets, a disk and a clock.
//! Its wire format is LSNP, the Local Social Networking Protocol.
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
//! In this module a *friend* is a user outside the LAN. Friends are contacts of a
//! [`Net`](crate::Net) that has the chat's key ([`Lan::go_beyond`]). They connect with an
//! [`Invitation`], whose secret (the *pass*) permits them to write to the inviter. Messages to them
//! are messages of the `Net`, so they take any transport, and friends store and forward them.
//! Announcements and file chunks are sent as requests. *Legacy* friends run version 0.1.0, which
//! sends LSNP directly over libp2p.
//!
//! An *inline* file is sent in LSNP chunks. For a *share*, the chat sends only an offer, and the
//! content goes by file sharing (`transfers`). An *entry* is a numbered item of the chat history.
//!
//! [`Lan`] does not spawn a task for the protocol. Its owner calls [`Lan::next`] in a loop, and the
//! protocol makes no progress between calls, so it needs no locks or queues.
//!
//! [`MeshChat`] has the same commands and events, and talks to BitChat users instead.

mod addresses;
#[doc(hidden)]
pub mod envelope;
mod invitation;
mod lan;
mod legacy;
mod mesh;
mod received;
mod remote;
mod send_queue;
mod transfers;

pub use invitation::{Invitation, InvitationError};
pub use lan::{Lan, NetError, Notice, Options};
pub use mesh::{MeshChat, MeshNotice};
