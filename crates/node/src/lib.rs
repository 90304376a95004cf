//! The real network: the stack driven by libp2p, a disk and a clock.
//!
//! The protocols live in other crates and know no socket. This crate gives them a world:
//!
//! ```text
//!   Node ── requests ──▶ driver ──▶ Stack (Kademlia, block exchange)
//!                          │ ▲
//!          ┌───────────────┘ └──────────────┐
//!          ▼                                │
//!   swarm (libp2p: TCP, QUIC, TLS,      stream tasks: frames, backpressure
//!   Noise, Yamux, identify, mDNS)  ──────▶  │
//!                                           ▼
//!                                        disk: blocks, keys
//! ```
//!
//! | module | holds |
//! |---|---|
//! | [`node`] | [`Node`], what the command line and tests call |
//! | [`options`], [`profile`], [`scope`] | how to start one; networks; which addresses count |
//! | [`reach`], [`way`] | who can reach a node; how peers are connected |
//! | [`forwarding`] | a router at home that is asked to let others in |
//! | `nat`, `interfaces` | relay problems and the relay budget; container bridges |
//! | `within` | what stands at a path below a CID |
//! | `proof` | how a peer shows that it knows a CID without disclosing it |
//! | [`rate`] | how fast blocks are sent and taken |
//! | [`run`] | running any other protocol on a node |
//! | [`identity`], [`ticket`] | who it is; how to hand content on as one word |
//! | [`invitation`] | closed groups |
//! | [`codes`], [`near`] | codes to say on the phone; what is offered openly around |
//! | [`book`] | what stands behind a peer handle |
//! | [`swarm`] | the base over libp2p: connections and raw streams |
//! | [`streams`] | tasks that frame messages |
//! | [`driver`] | the task that feeds the stack |
//! | [`control`], [`otlp`], [`http`] | how a running node is looked at |
//! | [`notice`], [`error`] | what it tells, and what can go wrong |

mod asked;
mod blocking;
pub mod book;
pub mod codes;
mod content;
pub mod control;
mod desk;
mod disk;
pub mod driver;
pub mod error;
mod findable;
pub mod forwarding;
pub mod http;
pub mod identity;
mod igd;
mod interfaces;
pub mod invitation;
mod ipns;
mod nat;
pub mod near;
pub mod node;
pub mod notice;
mod offer;
pub mod options;
pub mod otlp;
pub mod profile;
mod proof;
pub mod published;
pub mod rate;
pub mod reach;
pub mod run;
pub mod scope;
mod start;
pub mod streams;
pub mod swarm;
pub mod ticket;
pub mod way;
mod within;
pub mod words;

pub use blocking::blocking;
pub use codes::{Codes, Taken};
pub use content::{Fetched, Get, Progress, Shared};
pub use control::Control;
pub use driver::attempts::{Attempt, Outcome, Role};
pub use driver::watchers::Watched;
pub use error::{AskError, CodeError, Ended, GetError, RunError, ShareError, StartError, Stopped};
pub use findable::comparable;
pub use forwarding::Forwarding;
pub use invitation::Invitation;
pub use libp2p::Multiaddr;
pub use nat::{RelayBudget, RelayProblem};
pub use near::{Near, Seen};
pub use node::{ContactInfo, Found, JoinReport, Node, PeerInfo, Status};
pub use notice::Notice;
pub use options::{Limits, Options};
pub use otlp::Otlp;
pub use profile::Network;
pub use published::PublishError;
pub use rate::{Rate, Rates};
pub use reach::Reach;
pub use run::{News, Running};
pub use ticket::Ticket;
pub use way::Way;
pub use within::{Inside, Listing};
