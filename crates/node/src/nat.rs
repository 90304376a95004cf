//! NAT traversal: the type of the local NAT, hole punching where DCUtR fails, relays that do not
//! work, and the traffic that this node relays for others.
//!
//! The policy is in `driver::relays` and `driver::traversal`, and port mapping in
//! [`crate::forwarding`].

mod budget;
mod classify;
mod host_port;
mod no_path;
mod problem;
mod punch;

use std::sync::Arc;
use std::sync::atomic::AtomicBool;

use libp2p::identity::Keypair;
use tokio::sync::watch;

use crate::pcp::Nonce;

pub use budget::RelayBudget;
pub use classify::{NatStatus, NatType};
pub(crate) use classify::{Report, Reports};
pub use host_port::HostPort;
pub use no_path::NoDirectPath;
pub use problem::RelayProblem;
pub(crate) use problem::{CircuitLimit, Problems, RelayFault, RelayUse};
pub(crate) use punch::Puncher;

/// The state that the driver writes and the API reads.
#[derive(Debug, Default)]
pub(crate) struct Nat {
    pub(crate) problems: Problems,
    pub(crate) budget: RelayBudget,
    /// Whether the router holds a mapping without a lease time.
    pub(crate) permanent_mapping: AtomicBool,
    /// The port mapping protocol (UPnP, PCP or NAT-PMP) of the router's latest response.
    pub(crate) mapping_protocol: watch::Sender<Option<&'static str>>,
    /// The PCP nonce, which identifies this node as the owner of its mappings.
    pub(crate) nonce: Nonce,
    pub(crate) status: watch::Sender<NatStatus>,
    pub(crate) no_direct_paths: watch::Sender<Vec<NoDirectPath>>,
    pub(crate) puncher: Arc<Puncher>,
}

impl Nat {
    pub(crate) fn new(key: &Keypair) -> Self {
        // With the same nonce, a node that was killed can take over its mappings.
        let secret = key.derive_secret(b"peerglass pcp").unwrap_or_default();
        Self {
            nonce: std::array::from_fn(|index| secret[index]),
            ..Self::default()
        }
    }
}
