//! The driver's layer over libp2p: connections, and raw streams on them.
//!
//! libp2p supplies transports, encryption, multiplexing, identify and mDNS. Protocols need only one
//! thing from it: a raw byte stream with a negotiated protocol id. One custom behaviour and one
//! connection handler provide exactly that:
//!
//! ```text
//!   driver ── open(connection, protocol) ──▶ Streams ──▶ Handler ──▶ substream request
//!   driver ◀── Opened(token) | Failed(token) | Inbound | Refused | Remote ◀───┘
//!
//!   Substream ──▶ a task of its own that frames messages; bytes never pass through swarm events
//! ```
//!
//! `libp2p-stream` is unsuitable: it silently drops inbound streams when its one-slot channel is
//! full (measured: 2 of 40 arrived), opens one stream at a time, picks a connection at random and
//! does not report why an open failed. `request-response` allows one request and one response per
//! stream, but Kademlia's ADD_PROVIDER has no response, Go peers send many requests on a stream,
//! and Bitswap is one-way.
//!
//! | module | contents |
//! |---|---|
//! | [`behaviour`] | [`Streams`]: tokens, connections, the queue of actions for the swarm |
//! | [`handler`] | one per connection: negotiation and the caps on inbound streams |
//! | [`upgrade`] | the list of protocol ids as an upgrade that reads no bytes |
//! | [`substream`] | [`Substream`], which releases its slot when it is dropped |
//! | `ping`, `activity` | liveness of the remote peer; traffic on a connection |
//! | `slots` | the eviction policy at the connection limit |
//! | [`muxer`], `frames` | Yamux with bounded windows, and with frames of any length |
//! | `quic`, `head_start` | the QUIC transport and its congestion controller; its lead over TCP |
//! | `security`, `admission` | TLS or Noise; admission of inbound and outbound connections |
//! | [`routers`] | NAT traversal: relays, hole punching, reachability |
//! | `metered`, `driven` | the bytes relayed for others; the limits that other relays state |
//! | `dns` | DNS names, whose addresses are raced |
//! | `failure` | the causes inside libp2p's nested errors |
//! | `probe` | identifies the peer at a `host:port` |
//! | `mdns6` | discovery on LANs without IPv4 |
//! | [`transport`] | TCP and QUIC, DNS, and the composed behaviour |

mod activity;
mod admission;
pub mod behaviour;
mod dns;
mod driven;
pub(crate) mod failure;
mod frames;
pub mod handler;
mod head_start;
mod mdns6;
mod metered;
pub mod muxer;
mod ping;
mod probe;
pub(crate) mod quic;
pub mod routers;
pub(crate) mod security;
mod slots;
pub mod substream;
mod tls;
pub mod transport;
pub mod upgrade;

#[cfg(test)]
mod tests;

pub use behaviour::{StreamEvent, Streams, Token};
pub(crate) use driven::Driven;
pub use handler::{OpenError, Refusal};
pub(crate) use mdns6::Mdns6;
pub(crate) use quic::Shutdown;
pub use routers::RouterEvent;
pub use security::Clock;
pub use substream::Substream;
pub use transport::{Base, BaseEvent, Composition, build};
