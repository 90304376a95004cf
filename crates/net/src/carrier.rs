//! [`Carrier`]: what leads to others. A LAN, libp2p, WebSockets; a mesh of radios, a mixnet.
//!
//! A carrier moves frames of 1,200 bytes and more, and may lose, double and reorder them. All else is
//! seen to above it: that messages arrive once, that nobody can read them, and which carrier is
//! taken. So there is little to do for whoever writes one:
//!
//! ```text
//!   poll ──▶ Signal::Places     these addresses hear announcements: broadcast addresses, open links
//!            Signal::Hints      others can reach this peer here
//!            Signal::Frame      something came
//!            Signal::Lost       nobody is at this address
//!            Signal::Down       it cannot be used now, and why
//!   send ◀── a frame for an address; if that is not connected, it is dialled
//! ```
//!
//! A carrier that is not there says so. It never pretends: what it takes has left, or is about to.

use std::sync::Arc;
use std::task::{Context, Poll};

use bytes::Bytes;
use peerglass_mail::Carrier as About;

use crate::failure::DialFailure;

/// An address at a carrier, as that carrier writes it, and as it stands on cards.
pub type Address = Arc<str>;

/// Something that happens at a carrier.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Signal {
    /// These addresses hear announcements from now on, and those before no longer.
    Places(Vec<Address>),
    /// Others can reach this peer at these addresses from now on.
    Hints(Vec<String>),
    /// A frame came.
    Frame {
        /// From where.
        from: Address,
        /// What.
        frame: Bytes,
    },
    /// Nobody is at this address, or no longer.
    Lost(Address),
    /// The carrier cannot be used now. It can again with the next places, hints or frame.
    Down(String),
}

/// Carries frames to others. See the [module documentation](self).
pub trait Carrier: Send {
    /// What is known of it before anything was sent.
    fn about(&self) -> About;

    /// The next thing that happens. It is polled again at once after each.
    fn poll(&mut self, cx: &mut Context<'_>) -> Poll<Signal>;

    /// Sends a frame, at once or as soon as there is a link.
    ///
    /// # Errors
    ///
    /// Why it cannot leave: the address is none, or too much waits already.
    fn send(&mut self, to: &Address, frame: Vec<u8>) -> Result<(), String>;

    /// Returns why `address` is lost, if dialling it failed. Called once after each
    /// [`Signal::Lost`]; the reason goes to errors, the log and the metrics.
    fn take_failure(&mut self, address: &Address) -> Option<DialFailure> {
        let _ = address;
        None
    }
}
