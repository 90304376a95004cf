//! The protocol stack of one peer: Kademlia composed with block exchange.
//!
//! This is the only place where protocols are composed, because protocol crates never depend on
//! each other. Block exchange requests sources for a CID without knowing that a DHT exists, and
//! Kademlia finds providers without knowing why. The stack routes the request and the response
//! between them:
//!
//! ```text
//!                    Command: share, fetch, find, put, get
//!                                   │
//!   ┌───────────────────────────────▼───────────────────────────────┐
//!   │ Stack                                                         │
//!   │   ┌──────────┐   WantSources ──▶ find_providers ┌─────────┐   │
//!   │   │ Transfer │                                  │   Kad   │   │
//!   │   └──────────┘   sources  ◀──────── Providers   └─────────┘   │
//!   └───────────────────────────────┬───────────────────────────────┘
//!                                   │
//!              Event: found, fetched, "is this block here?", …
//! ```
//!
//! The simulator and the real node both run exactly this type. They are its *drivers*, which
//! perform its I/O.
//!
//! A *share* is a DAG that a peer provides. A *want* is a request for a block (Bitswap), and a
//! *source* is a peer that a fetch sends wants to. A *confined* fetch hides its CIDs from all other
//! peers. A *tag* is a command's correlation id, and a `Name` is a DHT key.
//!
//! The driver stores the blocks. The stack emits [`Event::Lookup`] to ask whether a block is
//! available locally, and the driver responds with [`Command::Local`]. The real driver consults its
//! disk store, and the simulator's host a bit set.

mod command;
mod event;
#[doc(hidden)]
pub mod internal;
mod message;
mod pending;
mod privacy;
mod released;
mod stack;
#[cfg(test)]
mod tests;
mod wire;

pub use command::{Command, Tag};
pub use event::{Event, Rejection};
pub use message::{Message, Timer};
pub use privacy::Privacy;
#[allow(deprecated)]
pub use released::{wire_format, wire_len};
pub use stack::{Config, Stack};
pub use wire::Wire;

use peerglass_kad::Name;
use peerglass_store::Cid;

/// Returns the DHT key of the provider records for `cid`. It is the multihash, so that the same
/// content is also found under another codec (libp2p kad-dht specification, "content provider
/// advertisement"). This key discloses the CID; see [`Privacy`] for the alternative.
#[must_use]
pub fn provider_name(cid: &Cid) -> Option<Name> {
    Name::new(&cid.hash().to_bytes())
}
