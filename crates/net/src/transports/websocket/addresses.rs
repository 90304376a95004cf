//! [`Addresses`]: the URLs of a listener, which are advertised on this peer's card.
//!
//! Interface addresses can change while a wildcard listener runs: a service may start before DHCP
//! has answered, and a laptop changes networks. The list is therefore read again periodically.

use std::io;
use std::net::{IpAddr, SocketAddr};
use std::task::Context;

use peerglass_node::internal::interfaces::best_on_lan;
use tokio::time::Interval;

use crate::udp::{interface_checks, interfaces};

/// Maximum number of advertised URLs. It is small because the size of a card is limited.
const MAX_ADDRESSES: usize = 2;

/// The addresses of a listener on all interfaces.
#[derive(Debug)]
pub(super) struct Addresses {
    bound: SocketAddr,
    /// The listener's addresses as last reported, kept to detect a change.
    reported: Vec<String>,
    checks: Interval,
}

impl Addresses {
    /// Starts watching the machine's addresses. `None`: the listener has a fixed one.
    pub(super) fn follow(bound: SocketAddr, reported: &[String]) -> Option<Self> {
        bound.ip().is_unspecified().then(|| Self {
            bound,
            reported: reported.to_vec(),
            checks: interface_checks(),
        })
    }

    /// Returns the addresses if they have changed. If they cannot be listed, the old ones stay.
    pub(super) fn poll_change(&mut self, cx: &mut Context<'_>) -> Option<Vec<String>> {
        while self.checks.poll_tick(cx).is_ready() {
            if let Some(current) = of(self.bound).ok().filter(|it| *it != self.reported) {
                self.reported.clone_from(&current);
                return Some(current);
            }
        }
        None
    }
}

/// Returns the URLs of a listener. Container bridges and VPNs come last, so that they do not take
/// the place of a network that comes up after them.
pub(super) fn of(bound: SocketAddr) -> io::Result<Vec<String>> {
    if !bound.ip().is_unspecified() {
        return Ok(vec![format!("ws://{bound}")]);
    }
    let mut left = Vec::from_iter(interfaces()?.iter().map(|it| IpAddr::V4(it.ip)));
    let best_first = std::iter::from_fn(|| {
        let best = best_on_lan(left.iter().copied())?;
        left.retain(|ip| *ip != best);
        Some(format!("ws://{best}:{}", bound.port()))
    });
    Ok(best_first.take(MAX_ADDRESSES).collect())
}
