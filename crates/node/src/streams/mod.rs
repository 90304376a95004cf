//! Tasks that turn raw streams into messages: one task per stream, with bounded channels to the
//! driver.
//!
//! ```text
//!             inbound                                     outbound
//!   stream ─▶ kad_in ──── request ────▶ driver ─── request ──▶ kad_out ─▶ stream
//!   stream ◀──────── answer ◀──────────         ◀── answer ─────────────  stream
//!
//!   stream ─▶ bitswap_in ── message ──▶ driver ── message ──▶ bitswap_out ─▶ stream
//!                 │ verify, store                                  │ read
//!                 ▼                                                ▼
//!               disk, on blocking threads                        disk, on blocking threads
//! ```
//!
//! A task reaches the driver through its `Link`. A *piece* is a batch of encoded frames that is
//! ready to be written. A share's *swarm* (in BitTorrent's sense) consists of its downloaders, the
//! *members*.
//!
//! The resources that a remote peer can occupy are bounded at every arrow: streams per connection
//! and protocol (the handler), bytes in frames (the [`Budget`]), and messages in channels. When a
//! channel is full, the task stops reading its stream and the remote's flow-control window closes,
//! so backpressure reaches the sender. The driver never waits for a task: a message that does not
//! fit into an outbound queue is dropped and recorded as dropped.
//!
//! [`Budget`]: frame::Budget

mod backlog;
pub(crate) mod bitswap_in;
pub(crate) mod bitswap_out;
pub mod frame;
pub(crate) mod hosted;
pub(crate) mod inputs;
pub(crate) mod kad_in;
pub(crate) mod kad_out;
pub(crate) mod link;
pub(crate) mod members;
pub(crate) mod nat_exchange;
pub(crate) mod opening;
mod pace;
mod piece;
pub(crate) mod proof;
pub(crate) mod reports;
mod unanswered;

/// The size in bytes up to which small blocks are batched for disk access.
const BATCH_BYTES: usize = 64 << 10;
