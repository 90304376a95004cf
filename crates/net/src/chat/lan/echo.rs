//! [`Echo`]: detects what blocks a chat from the LAN, by observing the chat's own broadcasts.
//!
//! The system refuses to send them if it denies access to the LAN. Otherwise it loops them back,
//! unless a firewall drops them as it drops those of other peers.

use std::io;

use peerglass_node::internal::firewall::Obstacle;

use crate::chat::addresses::PORT;

/// The number of network checks without a datagram after which a firewall is reported. At the first
/// check, a chat that was not polled may simply not have read its broadcast yet.
const SILENT_CHECKS: u8 = 2;

#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Echo {
    NothingSent,
    /// No datagram has arrived for this many checks.
    Awaited(u8),
    /// A datagram has arrived, or the obstacle was reported.
    Settled,
}

impl Echo {
    /// Notes the result of a broadcast.
    pub(super) fn sent(&mut self, result: &io::Result<()>) -> Option<Obstacle> {
        match (*self, result) {
            (Self::Settled, _) => {}
            (_, Err(error)) => return Obstacle::of_send(error).inspect(|_| *self = Self::Settled),
            (Self::NothingSent, Ok(())) => *self = Self::Awaited(0),
            (Self::Awaited(_), Ok(())) => {}
        }
        None
    }

    pub(super) fn on_network_check(&mut self) -> Option<Obstacle> {
        let Self::Awaited(checks) = self else {
            return None;
        };
        *checks += 1;
        (*checks >= SILENT_CHECKS).then(|| {
            *self = Self::Settled;
            Obstacle::Firewall(PORT)
        })
    }
}
