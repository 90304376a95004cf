//! Identifies the peer at a [`HostPort`].
//!
//! `host:port` names neither a transport nor a key. [`HostPort::probe`] learns both from a
//! handshake over QUIC and one over TCP. The handshake proves that the peer holds the key, not
//! that it is the intended peer: the caller decides whether to trust it.

use std::time::Duration;

use futures::StreamExt;
use libp2p::identity::Keypair;
use libp2p::multiaddr::Protocol;
use libp2p::swarm::{DialError, SwarmEvent};
use libp2p::{Multiaddr, PeerId, Swarm};
use tokio::time::{Instant, timeout_at};

use super::failure::innermost;
use super::transport::build_with;
use super::{Composition, Driven, Shutdown};
use crate::nat::{HostPort, Nat};

/// The extra wait for QUIC after TCP has answered. Hole punching works better if the relay sees the
/// UDP port.
const QUIC_GRACE: Duration = Duration::from_millis(300);

impl HostPort {
    /// Connects with a throwaway key. Returns the id of the peer that answers, and
    /// [both addresses](Self::addresses) with the one that worked first.
    ///
    /// # Errors
    ///
    /// Describes why no peer answered within `timeout`.
    pub async fn probe(&self, timeout: Duration) -> Result<(String, [Multiaddr; 2]), String> {
        let key = Keypair::generate_ed25519();
        let nat = Nat::default();
        let mut swarm: Swarm<Driven> =
            build_with(key, &Composition::default(), &nat, Shutdown::default())
                .map_err(|why| why.to_string())?;
        let [quic, tcp] = self.addresses();
        let dials = [&quic, &tcp].map(|address| swarm.dial(address.clone()));
        let mut pending = dials.iter().flatten().count();
        let mut deadline = Instant::now() + timeout;
        let mut over_tcp = None::<PeerId>;
        let mut failure = None;
        while pending > 0 {
            match timeout_at(deadline, swarm.select_next_some()).await {
                Ok(SwarmEvent::ConnectionEstablished {
                    peer_id, endpoint, ..
                }) => {
                    let mut parts = endpoint.get_remote_address().iter();
                    if parts.any(|part| part == Protocol::QuicV1) {
                        return Ok((peer_id.to_string(), [quic, tcp]));
                    }
                    (over_tcp, deadline) = (Some(peer_id), Instant::now() + QUIC_GRACE);
                }
                // Keep the first failure, which is more informative: the later one is usually
                // QUIC's timeout.
                Ok(SwarmEvent::OutgoingConnectionError { error, .. }) => {
                    if let DialError::Transport(failures) = error {
                        failure = failure.or(failures.first().map(|(_, why)| innermost(why)));
                    }
                }
                Ok(_) => continue,
                Err(_) => break,
            }
            pending -= 1;
        }
        match (over_tcp, failure) {
            (Some(id), _) => Ok((id.to_string(), [tcp, quic])),
            // The resolver's message is a dump of its query.
            (_, Some(why)) if why.starts_with("no records found") => {
                Err(format!("DNS has no address for {}", self.host))
            }
            (_, why) => Err(why.unwrap_or_else(|| "timed out".to_owned())),
        }
    }
}
