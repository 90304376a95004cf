//! Block exchange between peers: Bitswap 1.2 as a sans-IO state machine.
//!
//! A file is a Merkle DAG of blocks, each addressed by the hash of its bytes, its [`Cid`]. A peer
//! that knows the root CID can request the blocks from any peer, because every block is verifiable.
//! Bitswap's messages carry wants, HAVE and DONT_HAVE responses, and the blocks.
//!
//! ```text
//!        fetching side                                         serving side
//!   fetch(root)                                           wantlist of each client
//!      │                                                          ▲
//!   ┌──▼───┐ next CID   ┌───────┐  pick source   ┌───────┐        │          ┌────────┐
//!   │ walk │───────────▶│ wants │───────────────▶│ links │──WANT──┴─────────▶│ server │── Lookup ─▶ store
//!   └──▲───┘            └───────┘   (schedule)   └───────┘◀──BLOCK, HAVE,────└────────┘◀─ Local ───
//!      │ links of what arrived                              DONT_HAVE
//! ```
//!
//! **Block data never passes through this crate.** A [`Block`] is a CID and a size. The driver (the
//! I/O layer) reads the bytes when the stream is writable; on arrival it verifies and stores them
//! before it notifies the protocol. Memory therefore stays bounded, and the simulator can transfer
//! terabytes that exist only as sizes.
//!
//! # Terms
//!
//! A *fetch* (`Session` in the code) downloads one DAG from its *sources*. A *neighbour* is a
//! connected peer that is not known to have any block, and a *confined* fetch asks only the
//! neighbours that the application has admitted. A *client* is a peer that downloads from us. A
//! *leaf* is a raw block, which links to no others, and a *presence* is a HAVE or a DONT_HAVE.
//!
//! A source's *window* limits its outstanding want-blocks. Its `Link` holds that window and its
//! rate estimate, and is unrelated to the links of a DAG. An outstanding want is *overdue* when it
//! was probably lost, and *late* when it has timed out. `Config::patience` is a fetch's idle
//! timeout.
//!
//! A driver with *streams* delivers messages reliably, and reports the progress of its writes and
//! of partly received blocks. A *step* (`cx.step`) is a trace record of a fetch's progress.
//!
//! # How a fetch works
//!
//! 1. The [`walk`] yields the CIDs of the DAG depth first and in order, so that a file arrives from
//!    its start. It looks ahead only as far as the windows of the sources allow.
//! 2. Each CID is looked up locally first ([`Event::Lookup`]). Resuming needs nothing more.
//! 3. A missing block is requested with *want-block* from **one** source at a time: the one that
//!    the [`schedule`] expects to deliver it first. Sources that are not known to have everything
//!    receive *want-have*.
//! 4. The next source is tried if this one answers DONT_HAVE, sends corrupt data, disconnects or
//!    times out, or if the [`schedule`] moves the want. Once the block arrives, other sources that
//!    hold the want receive a cancel.
//! 5. A block that links to others is looked up again to learn its links, and the walk continues.
//!
//! # Swarms
//!
//! Peers that fetch the [rarest blocks first](Transfer::rarest_first) are *members* of a swarm, and
//! announce all missing blocks to their sources. An uploader with several such clients *offers*
//! each in turn the block that it has uploaded least often and that the largest number of them
//! lack. It paces the offers so that they just fill its uplink. A client requests a block when it
//! is offered. Offers travel in *busy* messages, which are marked to show that members compete for
//! the sender's uplink. In such a message, DONT_HAVE means "wait for an offer". A *seeder* makes
//! offers, but is not fetching itself.
//!
//! # Bans
//!
//! Only a block that was never wanted counts against its sender, because corrupt bytes arrive with
//! an unknown hash. A block that comes late or twice only lowers its source's rank for a while.
//!
//! # Modules
//!
//! | module | contents |
//! |---|---|
//! | [`message`], [`event`], [`config`] | network messages; commands and events; bounds |
//! | [`transfer`] | [`Transfer`], the protocol: dispatch |
//! | `client`, `session`, `source`, `want`, `history` | fetches, their sources, and their present and past wants |
//! | [`walk`] | DAG traversal, as a pure iterator |
//! | [`schedule`] | block and source selection, as pure functions |
//! | `link`, `rate` | per-source estimates: window, timeouts, rate |
//! | `server`, `wantlist` | the wants of other peers, and offers to a swarm |
//! | `outbox`, `cancels` | batching of messages |
//! | [`ledger`] | bytes sent to and received from each peer |
//! | [`wire`] | the wire format |

mod cancels;
mod cid_text;
mod client;
pub mod config;
pub mod event;
mod history;
#[doc(hidden)]
pub mod internal;
pub mod ledger;
mod link;
mod lookups;
pub mod message;
mod outbox;
mod rate;
pub mod schedule;
mod server;
mod session;
mod source;
pub mod transfer;
pub mod walk;
mod want;
mod wantlist;
pub mod wire;

#[cfg(test)]
mod tests;

/// The protocol's name in records.
pub const PROTOCOL: &str = "transfer";

pub use config::Config;
pub use event::{Command, Event, FetchError, FetchSummary, Local, Timer};
pub use ledger::{Account, Ledger};
pub use message::{Block, Message, Presence, Want, WantKind};
pub use peerglass_store::Cid;
pub use transfer::Transfer;

// The multicodec code of raw blocks, which have no links.
use peerglass_store::cid::RAW;
