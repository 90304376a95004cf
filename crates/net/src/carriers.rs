//! The built-in transports.
//!
//! | transport | reaches | needs |
//! |---|---|---|
//! | [`Lan`] | every peer on the local network, discovered automatically | nothing |
//! | [`Libp2p`] | peers of a node, over TCP and QUIC, with NAT traversal where possible | a node |
//! | [`WebSocket`] | a peer that listens at an address, also through an HTTP proxy | an address |
//! | [`Hub`] | peers in the same process, for tests | nothing |

pub(crate) mod ble;
mod lan;
pub(crate) mod libp2p;
mod memory;
pub(crate) mod mix;
mod room;
pub(crate) mod tor;
pub(crate) mod websocket;

// SKELETON: owners name their exports to the lead.
pub use lan::Lan;
pub use libp2p::{Libp2p, Libp2pError};
pub use memory::{Hub, Plug};
pub use websocket::{ListenError, ProxyError, WebSocket, covert};
pub use {ble::*, mix::*, tor::*};
