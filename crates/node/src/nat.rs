//! NAT traversal as an application sees it: relays that do not work, the traffic that this node
//! relays for others, and UPnP mappings that do not expire.
//!
//! The policy is in the driver (`driver::relays`), and the UPnP client in [`crate::forwarding`].

mod budget;
mod host_port;
mod problem;

use std::sync::atomic::{AtomicBool, Ordering};

use tokio::sync::watch;

pub use budget::RelayBudget;
pub use host_port::HostPort;
pub use problem::RelayProblem;
pub(crate) use problem::{CircuitLimit, Problems, RelayFault, RelayUse};

use crate::node::Node;

/// The state that the driver writes and the API reads.
#[derive(Debug, Default)]
pub(crate) struct Nat {
    pub(crate) problems: Problems,
    pub(crate) budget: RelayBudget,
    /// Whether the router holds a mapping without a lease time.
    pub(crate) permanent_mapping: AtomicBool,
}

impl Node {
    /// Returns the relays that are unavailable or limited, now and from now on.
    ///
    /// A relay in [`Options::relays`](crate::Options::relays) is listed until it accepts a
    /// reservation, so wait for [`Node::settled`] before showing the list.
    #[must_use]
    pub fn relay_problems(&self) -> watch::Receiver<Vec<RelayProblem>> {
        self.inner.nat.problems.subscribe()
    }

    /// Returns the budget for the bytes that this node relays for others.
    #[must_use]
    pub fn relay_budget(&self) -> &RelayBudget {
        &self.inner.nat.budget
    }

    /// Returns whether the router accepted only a UPnP mapping that never expires.
    ///
    /// [`Node::shutdown`] removes such a mapping. If the process is killed, the mapping stays until
    /// a node with [`Options::forwarding`](crate::Options::forwarding) starts at the same address.
    #[must_use]
    pub fn has_permanent_mapping(&self) -> bool {
        self.inner.nat.permanent_mapping.load(Ordering::Relaxed)
    }
}
