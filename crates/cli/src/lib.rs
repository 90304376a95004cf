//! Peer-to-peer file sharing, messaging and simulation: the library behind the `peerglass` command.
//!
//! Each protocol is a sans-IO state machine, so the same code runs on real networks, in a
//! deterministic simulator and in a model checker. This crate is the only dependency you need.
//!
//! | module | use it to |
//! |---|---|
//! | [`files`] | share, download, store and repair files |
//! | [`net`] | send end-to-end encrypted messages between programs |
//! | [`lab`] | run scenarios and experiments in the simulator |
//! | [`history`] | check histories for linearizability and transaction isolation |
//! | [`maelstrom`] | test node programs written in any language |
//! | [`protocol`] | write a protocol of your own |
//!
//! [`files`], [`net`] and [`protocol::node`] need a Tokio runtime. Use your own, or the
//! re-exported [`tokio`], as the examples do.
//!
//! To compile less, depend on one product: `peerglass-files`, `peerglass-net`, or
//! `peerglass-workbench` for [`lab`], [`history`] and [`protocol`] without sockets.
//!
//! # Terms
//!
//! - A *share* is a file or directory that a node serves. A receiver names it by its CID (content
//!   identifier), by a *ticket* (the CID, the peer id and addresses), or by a short *code* such as
//!   `417-ocean-violin`. A *copy* is content that is held in the block store itself.
//! - The *data directory* holds a node's key, block store and list of shares. The *daemon* is a
//!   node that serves it in the background. With `--anywhere`, a node reaches beyond the LAN
//!   through the public IPFS DHT and its relays.
//! - A *scenario* describes a simulation: its peers, network, workload and faults. A *hunt* runs a
//!   scenario with random faults to find a violation, and a *case* is a counterexample that is
//!   saved as a file.
//! - A *run* is one execution, simulated or real. Its trace consists of numbered *records* (rows).
//!   An *operation* is one task of a peer, such as a lookup, and its *steps* are the records of the
//!   protocol's decisions. A *partial* run has only the records that a time window or a filter
//!   selected. A *replay* is a run as tables, from which animations and diagrams are drawn.

#[path = "library/files.rs"]
pub mod files;
#[path = "library/history.rs"]
pub mod history;
#[path = "library/lab.rs"]
pub mod lab;
#[path = "library/maelstrom.rs"]
pub mod maelstrom;
#[path = "library/net.rs"]
pub mod net;
#[path = "library/protocol.rs"]
pub mod protocol;

#[doc(hidden)]
pub mod internal;

mod args;
mod commands;
mod destination;
mod entry;
mod failure;
mod flags;
mod help;
mod hint;
mod invocation;
mod left_out;
mod limits;
mod live;
mod monitoring;
mod output;
mod panics;
mod paths;
mod platform;
mod program;
mod qr;
mod reach;
mod recording;
#[cfg(test)]
mod released;
mod routers;
mod running;
mod settings;
mod signals;
mod status_panel;
mod suggestions;

#[doc(no_inline)]
pub use {serde, tokio};
