//! [`Transport`]: the interface of a transport, such as a LAN, libp2p, WebSockets, a radio mesh or
//! a mixnet.
//!
//! A transport moves frames of at least 1,200 bytes, and may lose, duplicate and reorder them. The
//! layer above provides deduplication, retransmission, encryption and transport selection, so an
//! implementation is small:
//!
//! ```text
//!   poll ──▶ Signal::Places     where announcements go: broadcast addresses, open connections
//!            Signal::Hints      the addresses at which this peer is reachable
//!            Signal::Frame      a frame has arrived
//!            Signal::Lost       an address is unreachable
//!            Signal::Down       the transport is unavailable, and why
//!   send ◀── a frame for an address, which is dialled if it is not connected
//! ```
//!
//! A transport that is unavailable must report it. A frame that it accepts has been sent or is
//! about to be.
//!
//! Frames may hold a *card* (a signed contact record) in plaintext, so a transport that declares
//! `is_private` must encrypt them from end to end.

use std::sync::Arc;
use std::task::{Context, Poll};

use bytes::Bytes;
use peerglass_mail::TransportInfo;

use crate::failure::DialFailure;

/// An address in a transport's own syntax, as it appears on cards.
pub type Address = Arc<str>;

/// An event that a transport reports.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Signal {
    /// The addresses to send announcements to (*places*). They replace the previous list.
    Places(Vec<Address>),
    /// The addresses at which others can reach this peer from now on (*hints*).
    Hints(Vec<String>),
    /// A frame has arrived.
    Frame {
        /// The sender's address.
        from: Address,
        /// The frame's bytes.
        frame: Bytes,
    },
    /// The address is unreachable, or its connection was lost.
    Lost(Address),
    /// The transport is unavailable for the given reason, until the next `Places`, `Hints` or
    /// `Frame`.
    Down(String),
}

/// A transport that carries frames between peers. See the [module documentation](self).
pub trait Transport: Send {
    /// Returns the transport's name and static properties.
    fn about(&self) -> TransportInfo;

    /// Polls for the next event. After each event, it is polled again immediately.
    fn poll(&mut self, cx: &mut Context<'_>) -> Poll<Signal>;

    /// Sends a frame, at once or as soon as there is a link.
    ///
    /// # Errors
    ///
    /// Returns the reason if the frame cannot be sent, such as an invalid address or a full queue.
    fn send(&mut self, to: &Address, frame: Vec<u8>) -> Result<(), String>;

    /// Returns why `address` is lost, if dialling it failed. Called once after each
    /// [`Signal::Lost`]; the reason goes to errors, the log and the metrics.
    fn take_failure(&mut self, address: &Address) -> Option<DialFailure> {
        let _ = address;
        None
    }

    /// Returns whether peers of this transport relay frames for each other without infrastructure.
    /// The `mesh` mode uses only such transports.
    fn is_mesh(&self) -> bool {
        false
    }

    /// Returns the size of this peer's anonymity set, if the transport knows it. It is shown by
    /// [`Net::transports`](crate::Net::transports) and in the metric `anonymity_set`.
    fn anonymity_set(&self) -> Option<usize> {
        None
    }

    /// Limits the number of open connections. Called before the first `poll` if `max_peers` is set.
    /// A transport without connections ignores it.
    fn limit_connections(&mut self, max: usize) {
        let _ = max;
    }

    /// Returns the transport's rate in frame bytes per second, for all addresses together. Frames
    /// are then handed over no faster, in priority order. `None`: the transport is fast, or its
    /// rate unknown. The rate is read again whenever the peer has work to do.
    fn rate(&self) -> Option<u64> {
        None
    }

    /// Returns the frame size for `to` (`None`: for a new link), if the size adapts to the speed of
    /// each link. It is at most the `frame` of [`Transport::about`].
    #[doc(hidden)]
    fn frame_size(&self, to: Option<&Address>) -> Option<usize> {
        let _ = to;
        None
    }

    /// Returns the kind and number of the items dropped or refused at a limit since the last call.
    #[doc(hidden)]
    fn take_overflows(&mut self) -> Option<(&'static str, u64)> {
        None
    }

    /// Returns whether the transport has room for another frame (back-pressure). While this is
    /// pending, frames wait above the transport, where priorities apply. The transport wakes `cx`
    /// when it has room again. After ten seconds without room, the waiting frames count as lost.
    fn poll_ready(&mut self, cx: &mut Context<'_>) -> Poll<()> {
        let _ = cx;
        Poll::Ready(())
    }
}
