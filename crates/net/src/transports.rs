//! The built-in transports.
//!
//! | transport | reaches | needs |
//! |---|---|---|
//! | [`Lan`] | every peer on the local network, discovered automatically | nothing |
//! | [`Libp2p`] | peers of a node, over TCP and QUIC, with NAT traversal where possible | a node |
//! | `anywhere`, selected by name | contacts behind NATs, through the public IPFS DHT | a card |
//! | [`WebSocket`] | a peer that listens at an address, also through an HTTP proxy | an address |
//! | [`WebSocket`], [`covert`] | a peer that listens behind a web site | an access line |
//! | [`Ble`] | peers of a BitChat mesh, up to seven hops away | Bluetooth LE, or another radio |
//! | [`Tor`] | peers at onion addresses | the system's tor |
//! | [`Mix`] | peers of the same mixnet, through three layers of mixes | a signed directory |
//! | [`Hub`] | peers in the same process, for tests | nothing |
//!
//! A *node* is the libp2p host of `peerglass-node`. Each transport describes itself with an
//! `TransportInfo`, in which `frame` is the maximum frame size, `typical` the typical round-trip
//! time, and `patience` the timeout for a first response. It reports the addresses for
//! announcements as `Signal::Places`, and those for this peer's card as `Signal::Hints`.

mod anywhere;
mod backpressure;
pub(crate) mod ble;
mod lan;
pub(crate) mod libp2p;
mod memory;
pub(crate) mod mix;
pub(crate) mod overflows;
mod queue;
mod tcp;
pub(crate) mod tor;
pub(crate) mod websocket;

pub(crate) use anywhere::Anywhere;
pub use ble::Ble;
pub use lan::Lan;
pub use libp2p::{Libp2p, Libp2pError};
pub use memory::{Hub, Plug};
pub use mix::{Mix, MixOptions};
pub use tor::{Tor, TorError, TorOptions};
pub use websocket::{ListenError, ProxyError, WebSocket, covert};
