//! [`Radio`]: the links that a mesh runs on.
//!
//! A radio finds neighbours, keeps links to them, and moves packets over those links. It knows
//! nothing of their contents. Bluetooth LE is one radio; a phone application supplies its own.

use core::task::{Context, Poll};

use bytes::Bytes;

/// The smallest usable payload limit of a link, in bytes: a fragment's 43 bytes of headers and 64
/// of data.
pub const MIN_LIMIT: usize = 107;

/// The largest payload limit of a link, in bytes.
pub const MAX_LIMIT: usize = 512;

/// The number of a link. A radio never uses one twice.
pub type LinkId = u64;

/// This device's role on a link.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum Role {
    /// This device dialled. Its writes reach only the other end.
    Central,
    /// The other end dialled. This device's writes may reach every neighbour (as notifications), so
    /// they are sized for the narrowest link.
    Peripheral,
}

/// An event that a radio reports.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum RadioEvent {
    /// A link is ready.
    LinkUp {
        /// The link's number.
        link: LinkId,
        /// This device's role on the link.
        role: Role,
        /// The maximum size of a write, in bytes.
        limit: usize,
    },
    /// A link has ended.
    LinkDown(LinkId),
    /// One write or notification has arrived.
    Received(LinkId, Bytes),
    /// The radio cannot be used, for the given reason. All links have ended.
    Unavailable(String),
    /// The radio can be used, for the first time or again.
    Available,
}

/// Links to nearby devices. See the [module documentation](self).
pub trait Radio: Send {
    /// Returns the next event. The caller polls again immediately after each event.
    fn poll(&mut self, cx: &mut Context<'_>) -> Poll<RadioEvent>;

    /// Returns whether `link` is writable. If not, the radio wakes `cx` when it becomes writable. A
    /// link that has ended is always reported as writable.
    fn poll_ready(&mut self, link: LinkId, cx: &mut Context<'_>) -> Poll<()>;

    /// Writes one packet of at most the link's limit. It may be lost.
    fn write(&mut self, link: LinkId, packet: Bytes);

    /// Ends a link. [`RadioEvent::LinkDown`] follows.
    fn disconnect(&mut self, link: LinkId);
}
