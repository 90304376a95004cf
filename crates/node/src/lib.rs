//! The driver for real networks: runs the protocol stack on libp2p, a disk and a clock.
//!
//! The protocols are sans-IO state machines in other crates. This crate performs their I/O:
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
//! A *share* is a file or directory that a node serves, identified by the CID of its *root* block.
//! A *want* is a request for a block in the block exchange protocol (Bitswap). A *ticket* is a
//! token with a root and its provider's addresses, and a *code* is a short password that is
//! exchanged for tickets. A code that works *anywhere* is looked up in the public IPFS DHT, under a
//! key called its *rendezvous*. A *source* is a peer that a fetch asks for blocks.
//!
//! Protocols name a peer by a numeric *handle* (`Peer`), which the address *book* maps to its peer
//! ID and addresses. A *hosted* protocol is any protocol that runs beside the stack. A *tag* is the
//! correlation ID of an operation. A *closed group* admits only peers with its shared secret, the
//! *invitation*.
//!
//! Except in the DHT, a *record* is an entry of the node's trace. Its *cause* is the earlier record
//! that led to it, the *capture level* sets how much is recorded, and a *watcher* is a live
//! subscriber to records.
//!
//! | module | contents |
//! |---|---|
//! | [`node`], `status` | [`Node`], the handle that applications and tests call; what it reports |
//! | [`options`], [`profile`], [`scope`] | start-up options; network profiles; address scopes |
//! | [`reach`], [`way`] | reachability; connection types |
//! | [`forwarding`] | port forwarding on a home router (NAT) with UPnP, PCP or NAT-PMP |
//! | `nat`, `interfaces` | NAT types, hole punching, relay problems; this machine's addresses |
//! | `bootstrap`, `peer_cache` | joining through entry peers, or through peers of earlier runs |
//! | `firewall`, `clock_offset` | diagnostics: a blocked LAN; a wrong system clock |
//! | `resolve` | resolution of a path below a CID |
//! | `proof` | proof that a peer knows a CID, without disclosing it |
//! | `reports` | a receiver's progress and receipt, sent to the sender |
//! | [`rate`] | upload and download rate limits |
//! | [`run`] | running any other protocol on a node |
//! | [`identity`], [`ticket`] | the node's key; tokens that name content and its provider |
//! | [`invitation`] | closed groups |
//! | [`codes`], [`near`] | short transfer codes; listings of nearby shares |
//! | [`book`] | the address book behind peer handles |
//! | [`swarm`] | the layer over libp2p: connections and raw streams |
//! | [`streams`] | tasks that frame messages |
//! | [`driver`] | the task that drives the stack |
//! | [`control`], [`otlp`], [`http`] | monitoring of a running node |
//! | [`notice`], [`error`] | notifications and errors |

mod blocking;
pub mod book;
mod bootstrap;
mod buffers;
mod clock_offset;
pub mod codes;
mod content;
pub mod control;
mod disk;
pub mod driver;
pub mod error;
mod findable;
mod firewall;
pub mod forwarding;
pub mod http;
pub mod identity;
mod igd;
mod interfaces;
#[doc(hidden)]
pub mod internal;
pub mod invitation;
mod ipns;
mod nat;
pub mod near;
pub mod node;
pub mod notice;
mod offer;
pub mod options;
pub mod otlp;
mod outstanding_wants;
mod pcp;
mod peer_cache;
pub mod profile;
mod proof;
mod protocol_handle;
pub mod published;
pub mod rate;
pub mod reach;
#[doc(hidden)]
pub mod reports;
mod resolve;
pub mod run;
pub mod scope;
mod start;
mod status;
pub mod streams;
mod survey;
pub mod swarm;
pub mod ticket;
pub mod way;
pub mod words;

pub use blocking::blocking;
pub use codes::{Codes, Taken};
pub use content::{Fetched, Get, Progress, Shared};
pub use control::Control;
pub use driver::attempts::{Attempt, Outcome, Role};
pub use driver::watchers::Watched;
pub use error::{
    AskError, CodeError, Ended, FindValueError, FindValueErrorKind, GetError, RunError, ShareError,
    StartError, Stopped,
};
pub use findable::comparable;
pub use forwarding::Forwarding;
pub use invitation::Invitation;
pub use libp2p::Multiaddr;
pub use nat::{NatStatus, NatType, NoDirectPath, RelayBudget, RelayProblem};
pub use near::{Near, Seen};
pub use node::{ContactInfo, Found, JoinReport, Node, PeerInfo, Status};
pub use notice::Notice;
pub use options::{Limits, Options};
pub use otlp::Otlp;
pub use profile::Network;
pub use published::PublishError;
pub use rate::{Rate, Rates};
pub use reach::Reach;
pub use resolve::{Inside, Listing};
pub use run::{News, Running};
pub use ticket::Ticket;
pub use way::Way;
