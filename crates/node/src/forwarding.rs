//! [`Forwarding`]: port forwarding on a home router (NAT) with UPnP, PCP or NAT-PMP.
//!
//! ```text
//!   we listen at 192.168.1.5:4001 ──▶ discover a gateway ──▶ "forward 4001 to 192.168.1.5:4001"
//!        ▲                                                              │
//!        │ other addresses, or five minutes have passed                 ▼
//!        └───────────────────────────────── 203.0.113.7:4001 goes into tickets
//! ```
//!
//! Forwarding is opt-in, and is active only while this machine listens on a private address,
//! because otherwise there is no NAT. A mapping has a lease of one hour, so the mapping of a killed
//! node expires. A node that shuts down removes its mappings.
//!
//! Some UPnP routers accept only permanent mappings. Those of killed nodes are found in the
//! router's table and removed when the next node starts at the same address.

use std::collections::{BTreeMap, BTreeSet};
use std::net::{IpAddr, Ipv4Addr, SocketAddr, TcpListener, UdpSocket};
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;

use futures::FutureExt;
use futures::future::select_ok;
use libp2p::Multiaddr;
use libp2p::multiaddr::Protocol;
use tokio::sync::{mpsc, watch};
use tokio::task::JoinHandle;
use tokio::time::{sleep, timeout};

use crate::igd::{IgdError, Mapping, Router};
use crate::nat::Nat;
use crate::pcp;
use crate::scope::is_global;

/// The requested lifetime of a mapping.
const LEASE: Duration = Duration::from_secs(3600);
/// The timeout of UPnP discovery. Routers delay their response by up to two seconds.
const DISCOVERY_TIMEOUT: Duration = Duration::from_secs(5);
/// The interval between requests. It is far below the lease because a router loses its mappings
/// when it restarts, and this timer does not advance while the machine sleeps.
const RENEW_INTERVAL: Duration = Duration::from_secs(300);
/// The minimum renewal interval, however short a lease the router grants.
const MIN_RENEW: Duration = Duration::from_secs(5);
/// The head start in router discovery of the protocol that made the current mappings. Switching
/// protocols would change the external ports.
const HEAD_START: Duration = Duration::from_secs(3);
/// The initial head start of UPnP: only it can remove the permanent mappings of killed nodes.
const FIRST_HEAD_START: Duration = Duration::from_millis(300);
/// The timeout for a router to list its mappings.
const LIST_TIMEOUT: Duration = Duration::from_secs(3);
/// Maximum number of retries after port conflicts.
const MAX_RETRIES: u16 = 10;
/// The first unprivileged port.
const FIRST_PORT: u16 = 1024;
/// The timeout for removing mappings.
const UNMAP_TIMEOUT: Duration = Duration::from_secs(2);

/// The status of port forwarding on the local router.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub enum Forwarding {
    /// Forwarding was not requested.
    #[default]
    Unasked,
    /// The request is pending.
    Asked,
    /// The router forwards these external addresses to this node.
    Open(Vec<Multiaddr>),
    /// Forwarding failed. Contains the reason and the remedy.
    Closed(String),
}

impl Forwarding {
    /// Returns the external addresses that are forwarded to this node.
    #[must_use]
    pub fn addresses(&self) -> &[Multiaddr] {
        match self {
            Forwarding::Open(addresses) => addresses,
            _ => &[],
        }
    }
}

/// The task that requests and renews port mappings until it is closed.
#[derive(Debug)]
pub(crate) struct MappingTask {
    /// The ports to map, or `None` until the listen addresses are known.
    listened: watch::Sender<Option<BTreeSet<LocalPort>>>,
    task: JoinHandle<()>,
}

impl MappingTask {
    /// Starts the task, which reports to the driver. It waits for the listen addresses first.
    pub(crate) fn start(
        driver: mpsc::Sender<impl From<Forwarding> + Send + 'static>,
        nat: Arc<Nat>,
    ) -> Self {
        let (listened, local_ports) = watch::channel(None);
        let nonce = nat.nonce;
        let find = move |ours, used| find(ours, used, nonce);
        let task = tokio::spawn(maintain_mappings(
            local_ports,
            driver,
            nat,
            find,
            RENEW_INTERVAL,
        ));
        Self { listened, task }
    }

    /// Replaces the node's listen addresses.
    pub(crate) fn set_listen_addresses<'a>(&self, addresses: impl Iterator<Item = &'a Multiaddr>) {
        let local_ports: Option<BTreeSet<LocalPort>> =
            Some(addresses.filter_map(LocalPort::of).collect());
        self.listened.send_if_modified(|known| {
            let changed = *known != local_ports;
            *known = local_ports;
            changed
        });
    }

    /// Removes the mappings and ends the task.
    pub(crate) async fn close(self) {
        drop(self.listened);
        // A mapping that is not removed in time expires, or the next node removes it.
        let _ = timeout(UNMAP_TIMEOUT, self.task).await;
    }
}

/// A listening port on a private address, which needs a mapping to be reachable from outside.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
struct LocalPort {
    ip: Ipv4Addr,
    port: u16,
    is_quic: bool,
}

impl LocalPort {
    fn of(address: &Multiaddr) -> Option<Self> {
        let mut parts = address.iter();
        let ip = match parts.next()? {
            Protocol::Ip4(ip) if ip.is_private() => ip,
            _ => return None,
        };
        let (port, is_quic) = match (parts.next()?, parts.next(), parts.next()) {
            (Protocol::Tcp(port), None, None) => (port, false),
            (Protocol::Udp(port), Some(Protocol::QuicV1), None) => (port, true),
            _ => return None,
        };
        Some(Self { ip, port, is_quic })
    }

    fn protocol(self) -> &'static str {
        match self.is_quic {
            true => "UDP",
            false => "TCP",
        }
    }

    fn internal(self) -> SocketAddr {
        (self.ip, self.port).into()
    }

    fn is_target_of(self, mapping: &Mapping) -> bool {
        (self.protocol(), self.internal()) == (mapping.protocol, mapping.internal)
    }

    fn request(self, external_port: u16, lease: Duration) -> pcp::Request {
        pcp::Request {
            is_udp: self.is_quic,
            internal_port: self.port,
            external_port,
            seconds: lease.as_secs() as u32,
        }
    }

    /// Returns the external multiaddr for this port's transport.
    fn external(self, ip: IpAddr, port: u16) -> Multiaddr {
        let address = Multiaddr::from(ip);
        match self.is_quic {
            true => address.with(Protocol::Udp(port)).with(Protocol::QuicV1),
            false => address.with(Protocol::Tcp(port)),
        }
    }
}

/// A router, with one variant for each port mapping protocol.
#[derive(Clone)]
enum Mapper {
    Upnp(Router),
    Pcp(pcp::Server),
}

impl Mapper {
    fn protocol(&self) -> &'static str {
        match self {
            Self::Upnp(_) => "UPnP",
            Self::Pcp(server) => server.protocol(),
        }
    }

    /// Maps `local_port`, to `port` if that is free. The error is for the user.
    async fn map(&self, local_port: LocalPort, port: u16) -> Result<Lease, String> {
        match self {
            Self::Upnp(router) => {
                let ip = router
                    .external_ip()
                    .await
                    .map_err(|why| self.refusal_message(&why))?;
                self.check_public(ip)?;
                add_mapping(router, local_port, (ip, port).into())
                    .await
                    .map_err(|why| self.refusal_message(&why))
            }
            Self::Pcp(server) => {
                let granted = server.map(local_port.request(port, LEASE)).await;
                let pcp::Granted { external, seconds } =
                    granted.map_err(|why| self.refusal_message(&why))?;
                // PCP reveals the external address only with a mapping.
                if let Err(why) = self.check_public(external.ip()) {
                    self.unmap(local_port, external.port()).await;
                    return Err(why);
                }
                Ok(Lease {
                    router: self.clone(),
                    external,
                    lifetime: Some(Duration::from_secs(seconds.into())),
                })
            }
        }
    }

    /// Removes a mapping. If the router is unreachable, the mapping expires or the next node
    /// removes it.
    async fn unmap(&self, local_port: LocalPort, port: u16) {
        match self {
            Self::Upnp(router) => drop(
                timeout(
                    UNMAP_TIMEOUT,
                    router.delete_mapping(local_port.protocol(), port),
                )
                .await,
            ),
            Self::Pcp(server) => drop(server.map(local_port.request(0, Duration::ZERO)).await),
        }
    }

    fn ip(&self) -> IpAddr {
        match self {
            Self::Upnp(router) => router.ip,
            Self::Pcp(server) => server.address.ip(),
        }
    }

    fn refusal_message(&self, why: &dyn std::error::Error) -> String {
        let at = self.ip();
        let protocol = self.protocol();
        format!(
            "the router at {at} refuses ({why}): check its settings for {protocol}, or name a \
             peer that others can reach with --relay"
        )
    }

    fn check_public(&self, external: IpAddr) -> Result<(), String> {
        if is_global(external) {
            return Ok(());
        }
        Err(format!(
            "the router at {} is behind a second NAT (at {external}), which cannot be asked: \
             name a peer that others can reach with --relay",
            self.ip()
        ))
    }
}

/// A mapping that this node holds.
struct Lease {
    router: Mapper,
    external: SocketAddr,
    /// `None` if the mapping is permanent.
    lifetime: Option<Duration>,
}

/// The mappings that this node holds.
type Leases = BTreeMap<LocalPort, Lease>;

/// Keeps the ports mapped at the router that `find` returns, until `listened` is closed.
async fn maintain_mappings<F: Future<Output = Result<(Ipv4Addr, Mapper), String>>>(
    mut listened: watch::Receiver<Option<BTreeSet<LocalPort>>>,
    driver: mpsc::Sender<impl From<Forwarding>>,
    nat: Arc<Nat>,
    find: impl Fn(BTreeSet<Ipv4Addr>, Option<Mapper>) -> F,
    renew: Duration,
) {
    let mut leases = Leases::new();
    if listened.changed().await.is_err() {
        return;
    }
    loop {
        let local_ports = listened.borrow_and_update().clone().unwrap_or_default();
        let used = leases.values().next().map(|lease| lease.router.clone());
        let found = tokio::select! {
            found = find(local_ports.iter().map(|local_port| local_port.ip).collect(), used) => found,
            changed = listened.changed() => match changed {
                Ok(()) => continue,
                Err(_) => break,
            },
        };
        let protocol = found.as_ref().ok().map(|(_, router)| router.protocol());
        nat.mapping_protocol.send_replace(protocol);
        let mapped = match found {
            Ok((ip, router)) => {
                if let Mapper::Upnp(router) = &router
                    && !leases.keys().any(|local_port| local_port.ip == ip)
                {
                    remove_stale(router, ip, &local_ports).await;
                }
                let local_ports = local_ports.iter().filter(|local_port| local_port.ip == ip);
                map_ports(&router, local_ports, &mut leases).await
            }
            Err(why) => Err(why),
        };
        // Unmap the ports that are no longer listened on, including those on a network that this
        // machine has left.
        let gone = leases.extract_if(.., |local_port, _| !local_ports.contains(local_port));
        close(gone.collect()).await;
        let is_permanent = leases.values().any(|lease| lease.lifetime.is_none());
        nat.permanent_mapping.store(is_permanent, Ordering::Relaxed);
        let status = mapped.map_or_else(Forwarding::Closed, Forwarding::Open);
        // If the driver has stopped, this task is about to end too.
        let _ = driver.send(status.into()).await;
        let shortest = leases.values().filter_map(|lease| lease.lifetime).min();
        let renew = shortest.map_or(renew, |it| (it / 2).max(MIN_RENEW).min(renew));
        tokio::select! {
            changed = listened.changed() => if changed.is_err() { break },
            () = sleep(renew) => {}
        }
    }
    close(leases).await;
}

/// Returns our address on the network of the first router that answers, and that router. The
/// protocol of `used`, the router of the current mappings, gets a head start.
async fn find(
    ours: BTreeSet<Ipv4Addr>,
    used: Option<Mapper>,
    nonce: pcp::Nonce,
) -> Result<(Ipv4Addr, Mapper), String> {
    if ours.is_empty() {
        return Err(
            "no router was queried, because this machine listens on no private IPv4 address"
                .to_owned(),
        );
    }
    let (upnp_after, pcp_after) = match used {
        None => (Duration::ZERO, FIRST_HEAD_START),
        Some(Mapper::Upnp(_)) => (Duration::ZERO, HEAD_START),
        Some(Mapper::Pcp(_)) => (HEAD_START, Duration::ZERO),
    };
    let searches = ours.into_iter().flat_map(|ip| {
        let upnp = async move {
            sleep(upnp_after).await;
            let found = timeout(DISCOVERY_TIMEOUT, Router::find(ip)).await;
            Ok((ip, Mapper::Upnp(found.map_err(drop)?.map_err(drop)?)))
        };
        let pcp = async move {
            sleep(pcp_after).await;
            let found = pcp::Server::find(ip, nonce).await;
            found.map(|server| (ip, Mapper::Pcp(server))).ok_or(())
        };
        [upnp.boxed(), pcp.boxed()]
    });
    let found = select_ok(searches).await;
    found.map(|(found, _)| found).map_err(|()| {
        "none answered: switch UPnP, PCP or NAT-PMP on in its settings, or name a peer that \
         others can reach with --relay"
            .to_owned()
    })
}

/// Removes the mappings that killed nodes left for `ip`: those to a port without a listener, and
/// those to our own `local_ports`, which this node has not mapped yet.
async fn remove_stale(router: &Router, ip: Ipv4Addr, local_ports: &BTreeSet<LocalPort>) {
    for mapping in list_mappings(router).await {
        let is_ours = local_ports
            .iter()
            .any(|local_port| local_port.is_target_of(&mapping));
        if mapping.internal.ip() == ip && (is_ours || has_no_listener(&mapping)) {
            // If this fails, the next node that starts at this address retries.
            let _ = timeout(
                UNMAP_TIMEOUT,
                router.delete_mapping(mapping.protocol, mapping.port),
            )
            .await;
        }
    }
}

async fn list_mappings(router: &Router) -> Vec<Mapping> {
    let mappings = timeout(LIST_TIMEOUT, router.mappings()).await;
    mappings.unwrap_or_default()
}

fn has_no_listener(mapping: &Mapping) -> bool {
    // BSD lets a socket bind one address while another holds the wildcard, and the reverse.
    let wildcard = (Ipv4Addr::UNSPECIFIED, mapping.internal.port()).into();
    let is_free = |address: SocketAddr| match mapping.protocol {
        "TCP" => TcpListener::bind(address).is_ok(),
        _ => UdpSocket::bind(address).is_ok(),
    };
    is_free(mapping.internal) && is_free(wildcard)
}

/// Maps `local_ports` at `router`. Returns their external addresses, or the last error if all
/// failed.
async fn map_ports(
    router: &Mapper,
    local_ports: impl Iterator<Item = &LocalPort>,
    leases: &mut Leases,
) -> Result<Vec<Multiaddr>, String> {
    let mut addresses = Vec::new();
    let mut why = String::new();
    for local_port in local_ports {
        let port = leases
            .get(local_port)
            .map_or(local_port.port, |lease| lease.external.port());
        match router.map(*local_port, port).await {
            Ok(lease) => {
                addresses.push(local_port.external(lease.external.ip(), lease.external.port()));
                leases.insert(*local_port, lease);
            }
            Err(error) => why = error,
        }
    }
    match addresses.is_empty() {
        true => Err(why),
        false => Ok(addresses),
    }
}

/// Maps the `external` port at `router`, or one of the next ports if that is taken.
async fn add_mapping(
    router: &Router,
    local_port: LocalPort,
    external: SocketAddr,
) -> Result<Lease, IgdError> {
    /// The `AddPortMapping` error codes that have a workaround.
    const TAKEN: u16 = 718;
    const ONLY_PERMANENT_LEASES: u16 = 725;
    let protocol = local_port.protocol();
    let internal = local_port.internal();
    let mut port = external.port();
    let mut lease = LEASE.as_secs();
    let mut tries = 0..MAX_RETRIES;
    loop {
        match router.add_mapping(protocol, port, internal, lease).await {
            Ok(()) => {
                return Ok(Lease {
                    router: Mapper::Upnp(router.clone()),
                    external: (external.ip(), port).into(),
                    lifetime: (lease > 0).then_some(LEASE),
                });
            }
            Err(IgdError::Refused { code: TAKEN, .. }) if tries.next().is_some() => {
                // Some routers treat a renewal as a conflict. Tickets contain the port, so it is
                // kept.
                let is_ours =
                    |mapping: &Mapping| mapping.port == port && local_port.is_target_of(mapping);
                match list_mappings(router).await.iter().any(is_ours) {
                    true => router.delete_mapping(protocol, port).await?,
                    false => port = port.checked_add(1).unwrap_or(FIRST_PORT),
                }
            }
            Err(IgdError::Refused {
                code: ONLY_PERMANENT_LEASES,
                ..
            }) if lease > 0 => lease = 0,
            Err(error) => return Err(error),
        }
    }
}

/// Removes these mappings.
async fn close(leases: Leases) {
    for (local_port, lease) in leases {
        lease.router.unmap(local_port, lease.external.port()).await;
    }
}

#[cfg(test)]
mod tests;
