//! [`Forwarding`]: port forwarding on a home router (NAT) with UPnP (Internet Gateway Device).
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
//! Some routers accept only permanent mappings. Those of killed nodes are found in the router's
//! table and removed when the next node starts at the same address.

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

use crate::driver::inputs::Input;
use crate::igd::{IgdError, Mapping, Router};
use crate::nat::Nat;
use crate::scope::is_global;

/// For how long a router forwards.
const LEASE: Duration = Duration::from_secs(3600);
/// How long a router may take to say that it is there. They wait up to two seconds.
const SEARCH: Duration = Duration::from_secs(5);
/// The interval between requests. It is far below the lease because a router loses its mappings
/// when it restarts, and this timer stands still while the machine sleeps.
const RENEW: Duration = Duration::from_secs(300);
/// How long a router may take to list its mappings.
const LISTING: Duration = Duration::from_secs(3);
/// Ports that are tried, and the first that anybody may have.
const TRIES: u16 = 10;
const FIRST: u16 = 1024;
/// How long the end of a node may take for this.
const END: Duration = Duration::from_secs(2);

/// What came of asking the router to let others in.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub enum Forwarding {
    /// It was not asked.
    #[default]
    Unasked,
    /// It is being asked.
    Asked,
    /// It forwards to this node what comes to these addresses, which are its own.
    Open(Vec<Multiaddr>),
    /// It does not: why, and what to do.
    Closed(String),
}

impl Forwarding {
    /// The addresses that lead to this node.
    #[must_use]
    pub fn addresses(&self) -> &[Multiaddr] {
        match self {
            Forwarding::Open(addresses) => addresses,
            _ => &[],
        }
    }
}

/// Asks the router, again and again, until it is closed.
#[derive(Debug)]
pub(crate) struct Asker {
    /// `None` as long as it is not known.
    listened: watch::Sender<Option<BTreeSet<Door>>>,
    task: JoinHandle<()>,
}

impl Asker {
    /// Tells the driver what comes of it. Nothing is asked before it is known where the node listens.
    pub(crate) fn start(driver: mpsc::Sender<Input>, nat: Arc<Nat>) -> Self {
        let (listened, doors) = watch::channel(None);
        let task = tokio::spawn(go_on(doors, driver, nat, find, RENEW));
        Self { listened, task }
    }

    /// The node listens there, and nowhere else.
    pub(crate) fn listens<'a>(&self, addresses: impl Iterator<Item = &'a Multiaddr>) {
        let doors: Option<BTreeSet<Door>> = Some(addresses.filter_map(Door::of).collect());
        self.listened.send_if_modified(|known| {
            let changed = *known != doors;
            *known = doors;
            changed
        });
    }

    /// Has the router forward no longer.
    pub(crate) async fn close(self) {
        drop(self.listened);
        // A mapping that is not removed in time expires, or the next node removes it.
        let _ = timeout(END, self.task).await;
    }
}

/// A port of this machine that others can only reach through a router.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
struct Door {
    ip: Ipv4Addr,
    port: u16,
    is_quic: bool,
}

impl Door {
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

    fn inside(self) -> SocketAddr {
        (self.ip, self.port).into()
    }

    fn is_target_of(self, mapping: &Mapping) -> bool {
        (self.protocol(), self.inside()) == (mapping.protocol, mapping.inside)
    }

    /// The same as others reach it.
    fn outside(self, ip: IpAddr, port: u16) -> Multiaddr {
        let address = Multiaddr::from(ip);
        match self.is_quic {
            true => address.with(Protocol::Udp(port)).with(Protocol::QuicV1),
            false => address.with(Protocol::Tcp(port)),
        }
    }
}

/// A mapping that this node holds.
struct Lease {
    router: Router,
    /// The router's external port.
    port: u16,
    is_permanent: bool,
}

type Open = BTreeMap<Door, Lease>;

/// Keeps the doors mapped at the router that `find` returns, until `listened` is closed.
async fn go_on<F: Future<Output = Result<(Ipv4Addr, Router), String>>>(
    mut listened: watch::Receiver<Option<BTreeSet<Door>>>,
    driver: mpsc::Sender<Input>,
    nat: Arc<Nat>,
    find: impl Fn(BTreeSet<Ipv4Addr>) -> F,
    renew: Duration,
) {
    let mut open = Open::new();
    if listened.changed().await.is_err() {
        return;
    }
    loop {
        let doors = listened.borrow_and_update().clone().unwrap_or_default();
        let found = tokio::select! {
            found = find(doors.iter().map(|door| door.ip).collect()) => found,
            changed = listened.changed() => match changed {
                Ok(()) => continue,
                Err(_) => break,
            },
        };
        let asked = match found {
            Ok((ip, router)) => {
                if !open.keys().any(|door| door.ip == ip) {
                    remove_stale(&router, ip, &doors).await;
                }
                let doors = doors.iter().filter(|door| door.ip == ip);
                ask(&router, doors, &mut open).await
            }
            Err(why) => Err(why),
        };
        // Ports that are no longer listened on, and all of a network that this machine has left.
        let gone = open.extract_if(.., |door, _| !doors.contains(door));
        close(gone.collect()).await;
        let is_permanent = open.values().any(|lease| lease.is_permanent);
        nat.permanent_mapping.store(is_permanent, Ordering::Relaxed);
        let news = asked.map_or_else(Forwarding::Closed, Forwarding::Open);
        // If the driver is gone, the end of this is near.
        let _ = driver.send(Input::Forwarding(news)).await;
        tokio::select! {
            changed = listened.changed() => if changed.is_err() { break },
            () = sleep(renew) => {}
        }
    }
    close(open).await;
}

/// The first router that answers, and our address on its network.
async fn find(ours: BTreeSet<Ipv4Addr>) -> Result<(Ipv4Addr, Router), String> {
    if ours.is_empty() {
        return Err(
            "there is none to ask, because this machine listens on no private address of IPv4"
                .to_owned(),
        );
    }
    let searches = ours.into_iter().map(|ip| {
        let search = async move {
            let found = timeout(SEARCH, Router::find(ip)).await;
            found
                .ok()
                .and_then(Result::ok)
                .map(|router| (ip, router))
                .ok_or(())
        };
        search.boxed()
    });
    let found = select_ok(searches).await;
    found.map(|(found, _)| found).map_err(|()| {
        "none answered: switch UPnP on in its settings, or name a peer that others can reach with \
         --relay"
            .to_owned()
    })
}

/// Removes the mappings that killed nodes left for `ip`: those to a port without a listener, and
/// those to our own `doors`, which this node has not mapped yet.
async fn remove_stale(router: &Router, ip: Ipv4Addr, doors: &BTreeSet<Door>) {
    for mapping in listed(router).await {
        let is_ours = doors.iter().any(|door| door.is_target_of(&mapping));
        if mapping.inside.ip() == ip && (is_ours || has_no_listener(&mapping)) {
            // The next node tries again.
            let _ = timeout(END, router.forget(mapping.protocol, mapping.port)).await;
        }
    }
}

async fn listed(router: &Router) -> Vec<Mapping> {
    let mappings = timeout(LISTING, router.mappings()).await;
    mappings.unwrap_or_default()
}

fn has_no_listener(mapping: &Mapping) -> bool {
    // BSD lets a socket bind one address while another holds the wildcard, and the reverse.
    let wildcard = (Ipv4Addr::UNSPECIFIED, mapping.inside.port()).into();
    let is_free = |address: SocketAddr| match mapping.protocol {
        "TCP" => TcpListener::bind(address).is_ok(),
        _ => UdpSocket::bind(address).is_ok(),
    };
    is_free(mapping.inside) && is_free(wildcard)
}

/// Has `router` forward to these `doors`. Its addresses that then lead to them.
async fn ask(
    router: &Router,
    doors: impl Iterator<Item = &Door>,
    open: &mut Open,
) -> Result<Vec<Multiaddr>, String> {
    let at = router.ip;
    let refused = |why: String| {
        format!(
            "the one at {at} refuses ({why}): look into its settings for UPnP, or name a peer that \
             others can reach with --relay"
        )
    };
    let outside = router.outside().await;
    let outside = outside.map_err(|error| refused(error.to_string()))?;
    if !is_global(outside) {
        return Err(format!(
            "the one at {at} is behind another one itself (at {outside}), which cannot be asked: name \
             a peer that others can reach with --relay"
        ));
    }
    let (mut addresses, mut why) = (Vec::new(), String::new());
    for door in doors {
        let port = open.get(door).map_or(door.port, |lease| lease.port);
        match forward(router, *door, port).await {
            Ok(lease) => {
                addresses.push(door.outside(outside, lease.port));
                open.insert(*door, lease);
            }
            Err(error) => why = error.to_string(),
        }
    }
    match addresses.is_empty() {
        true => Err(refused(why)),
        false => Ok(addresses),
    }
}

/// Has `router` forward its `port`, or one of the next if somebody else has that.
async fn forward(router: &Router, door: Door, port: u16) -> Result<Lease, IgdError> {
    /// Errors of `AddPortMapping` that are got around.
    const TAKEN: u16 = 718;
    const ONLY_FOR_EVER: u16 = 725;
    let (protocol, inside) = (door.protocol(), door.inside());
    let (mut port, mut lease, mut tries) = (port, LEASE.as_secs(), 0..TRIES);
    loop {
        match router.forward(protocol, port, inside, lease).await {
            Ok(()) => {
                return Ok(Lease {
                    router: router.clone(),
                    port,
                    is_permanent: lease == 0,
                });
            }
            Err(IgdError::Refused { code: TAKEN, .. }) if tries.next().is_some() => {
                // Some routers take a renewal for a conflict. Tickets name the port, so it is kept.
                let is_ours =
                    |mapping: &Mapping| mapping.port == port && door.is_target_of(mapping);
                match listed(router).await.iter().any(is_ours) {
                    true => router.forget(protocol, port).await?,
                    false => port = port.checked_add(1).unwrap_or(FIRST),
                }
            }
            Err(IgdError::Refused {
                code: ONLY_FOR_EVER,
                ..
            }) if lease > 0 => lease = 0,
            Err(error) => return Err(error),
        }
    }
}

/// Has routers forward this no longer.
async fn close(open: Open) {
    for (door, Lease { router, port, .. }) in open {
        // If the router is out of reach, the mapping expires or the next node removes it.
        let _ = timeout(END, router.forget(door.protocol(), port)).await;
    }
}

#[cfg(test)]
mod tests;
