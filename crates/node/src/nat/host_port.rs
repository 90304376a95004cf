//! [`HostPort`]: the short form of a peer's address, and a probe that identifies the peer there.
//!
//! `host:port` names neither a transport nor a key. [`HostPort::probe`] learns both from a
//! handshake over QUIC and one over TCP. The handshake proves that the peer holds the key, not
//! that it is the intended peer: the caller decides whether to trust it.

use std::fmt;
use std::net::{IpAddr, Ipv4Addr};
use std::str::FromStr;
use std::time::Duration;

use futures::StreamExt;
use libp2p::identity::Keypair;
use libp2p::multiaddr::Protocol;
use libp2p::swarm::{DialError, SwarmEvent};
use libp2p::{Multiaddr, PeerId, Swarm};
use tokio::time::{Instant, timeout_at};

use crate::nat::Nat;
use crate::scope::Scope;
use crate::swarm::failure::innermost;
use crate::swarm::transport::build_with;
use crate::swarm::{Composition, Driven, Shutdown};
use crate::way::is_relayed;

/// How long QUIC may still answer after TCP has. Hole punching works better if the relay sees the
/// UDP port.
const QUIC_GRACE: Duration = Duration::from_millis(300);

/// A host name or IP address with a port, such as `relay.example.org:4001` or `[2001:db8::1]:4001`.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct HostPort {
    /// A canonical IP address, or a name in lower case.
    host: String,
    port: u16,
}

impl HostPort {
    /// Returns the short form of a direct address that can be dialled.
    #[must_use]
    pub fn of(address: &Multiaddr) -> Option<Self> {
        let mut parts = address.iter().filter(|_| !is_relayed(address));
        let host = match parts.next()? {
            Protocol::Ip4(ip) => ip.to_string(),
            Protocol::Ip6(ip) => format!("[{ip}]"),
            Protocol::Dns(name) | Protocol::Dns4(name) | Protocol::Dns6(name) => name.into_owned(),
            _ => return None,
        };
        let (Protocol::Tcp(port) | Protocol::Udp(port)) = parts.next()? else {
            return None;
        };
        format!("{host}:{port}").parse().ok()
    }

    /// Returns the QUIC address and the TCP address, without a peer id.
    #[must_use]
    pub fn addresses(&self) -> [Multiaddr; 2] {
        let host = match self.host.parse::<IpAddr>() {
            Ok(ip) => Multiaddr::from(ip),
            Err(_) => Multiaddr::from(Protocol::Dns(self.host.as_str().into())),
        };
        let udp = host.clone().with(Protocol::Udp(self.port));
        let tcp = host.with(Protocol::Tcp(self.port));
        [udp.with(Protocol::QuicV1), tcp]
    }

    /// Connects with a throwaway key. Returns the id of the peer that answers, and
    /// [both addresses](Self::addresses) with the one that worked first.
    ///
    /// # Errors
    ///
    /// Describes why no peer answered within `timeout`.
    pub async fn probe(&self, timeout: Duration) -> Result<(String, [Multiaddr; 2]), String> {
        let (key, nat) = (Keypair::generate_ed25519(), Nat::default());
        let mut swarm: Swarm<Driven> =
            build_with(key, &Composition::default(), &nat, Shutdown::default())
                .map_err(|why| why.to_string())?;
        let [quic, tcp] = self.addresses();
        let dials = [&quic, &tcp].map(|address| swarm.dial(address.clone()));
        let mut pending = dials.iter().flatten().count();
        let mut deadline = Instant::now() + timeout;
        let (mut over_tcp, mut failure) = (None::<PeerId>, None);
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
                // The first failure says most: the later one is usually QUIC's timeout.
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

impl FromStr for HostPort {
    type Err = &'static str;

    fn from_str(text: &str) -> Result<Self, &'static str> {
        if text.contains("://") || text.starts_with("tcp:") && text.matches(':').count() > 1 {
            return Err("omit the scheme");
        }
        let parts = text.rsplit_once(':').filter(|_| !text.ends_with(']'));
        let (host, port) = parts.ok_or("the port is missing")?;
        let bracketed = host.strip_prefix('[').and_then(|it| it.strip_suffix(']'));
        let host = match bracketed {
            Some(ip) => IpAddr::V6(ip.parse().map_err(|_| "the IPv6 address is invalid")?)
                .to_canonical()
                .to_string(),
            None if host.contains(':') => {
                return Err("an IPv6 address needs [brackets] and a port");
            }
            None if host.parse::<Ipv4Addr>().is_ok() || is_name(host) => host.to_ascii_lowercase(),
            None => return Err("the host is neither a name nor an IP address"),
        };
        let port = port.parse().ok().filter(|port| *port > 0);
        let port = port.ok_or("the port must be a number from 1 to 65535")?;
        let parsed = Self { host, port };
        match Scope::Any.admits(&parsed.addresses()[0]) {
            true => Ok(parsed),
            false => Err("this IP address cannot be dialled"),
        }
    }
}

/// Returns whether `host` is a DNS name (RFC 1123, 2.1), rather than a mistyped IPv4 address.
fn is_name(host: &str) -> bool {
    let is_label = |label: &str| {
        let is_allowed = |c: char| c.is_ascii_alphanumeric() || "-_".contains(c);
        (1..64).contains(&label.len()) && !label.starts_with('-') && label.chars().all(is_allowed)
    };
    let mut labels = host.strip_suffix('.').unwrap_or(host).split('.');
    host.len() <= 254 && host.contains(char::is_alphabetic) && labels.all(is_label)
}

impl fmt::Display for HostPort {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self.host.contains(':') {
            true => write!(f, "[{}]:{}", self.host, self.port),
            false => write!(f, "{}:{}", self.host, self.port),
        }
    }
}
