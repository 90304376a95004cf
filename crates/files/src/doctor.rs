//! [`Checkup`]: a diagnosis of the connectivity between this machine and other networks.

use std::collections::BTreeSet;
use std::net::SocketAddrV4;
use std::time::Duration;

use peerglass_node::internal::HostPort;
use peerglass_node::internal::NodeExt;
use peerglass_node::internal::firewall::test_lan;
use peerglass_node::reports::PeerId;
use peerglass_node::scope::{ip_of, is_global};
use peerglass_node::way::relay_of;
use peerglass_node::{Attempt, Forwarding, NatType, Node, Role, Stopped};
use serde::Serialize;
use tokio::time::timeout;

use crate::anywhere::{NO_BOOTSTRAP, describe_clock_skew};
use crate::options::Options;
use crate::ports;
use crate::text::count;

/// The maximum time to wait for peers and the router.
const TIMEOUT: Duration = Duration::from_secs(15);
const UNTESTED: &str = "not tested: add --anywhere";

/// The result of [`Files::doctor`](crate::Files::doctor).
#[derive(Clone, Debug, Serialize)]
#[non_exhaustive]
pub struct Checkup {
    /// The type of the NAT.
    pub nat: NatType,
    /// The address at which peers see the node's QUIC socket.
    pub public_address: Option<SocketAddrV4>,
    /// Whether a peer with a public address answers over UDP.
    pub udp: Check,
    /// Whether such a peer answers over IPv6.
    pub ipv6: Check,
    /// Whether the router maps ports.
    pub port_mapping: Check,
    /// The state of each configured relay.
    pub relays: Vec<Check>,
    /// Whether this machine's firewall allows LAN discovery.
    pub lan: Check,
    /// Whether its firewall admits the [ports](crate::Options::port) of nodes and links. TCP is
    /// tested with the machine's own connections, which most firewalls exempt.
    pub ports: Check,
    /// Whether a lookup in the public DHT works. It is tested with
    /// [`anywhere`](crate::Options::anywhere).
    pub dht: Check,
    /// Whether relays of the public network grant a reservation. It is tested with `anywhere`.
    pub public_relays: Check,
    /// Whether the clock agrees with those of the relays.
    pub clock: Check,
}

/// One finding of a [`Checkup`].
#[derive(Clone, Debug, Serialize)]
#[non_exhaustive]
pub struct Check {
    /// Whether the feature works; `None` if it could not be tested.
    pub works: Option<bool>,
    /// The finding and its remedy. It can contain text from a peer or router.
    pub detail: String,
}

impl Check {
    fn new(works: Option<bool>, detail: impl ToString) -> Self {
        let detail = detail.to_string();
        Self { works, detail }
    }
}

/// Tests the ports. A port that a node has taken cannot be tested, so call this before the node
/// starts.
pub(crate) async fn examine_ports(options: &Options) -> Check {
    let (works, detail) = ports::examine(options.ports(), options.named_ports()).await;
    Check { works, detail }
}

pub(crate) async fn examine(node: &Node, ports: Check) -> Result<Checkup, Stopped> {
    // A check that has no answer by the timeout is reported as unanswered.
    let (settled, lan, dht) =
        tokio::join!(timeout(TIMEOUT, settle(node)), test_lan(node), dht(node));
    settled.unwrap_or(Ok(()))?;
    let seen = node.nat_status();
    let status = node.status().await?;
    let mut own = status.addresses.iter().filter_map(ip_of);
    let reserved = status.reachable_at.iter().filter_map(relay_of);
    let reserved = BTreeSet::from_iter(reserved.map(|(id, _)| id));
    let check = |it: &Attempt| relay(node, it, reserved.contains(&it.peer.id));
    Ok(Checkup {
        nat: seen.nat,
        public_address: seen.public_address,
        udp: udp(seen.udp),
        ipv6: ipv6(seen.ipv6, own.any(|ip| ip.is_ipv6() && is_global(ip))),
        port_mapping: port_mapping(node),
        relays: relays(node).await?.iter().map(check).collect(),
        lan: match lan {
            Some(Ok(())) => Check::new(Some(true), "no firewall was found that blocks discovery"),
            Some(Err(obstacle)) => Check::new(Some(false), obstacle),
            None => Check::new(None, "not tested: mDNS is off, or there is no IPv4 network"),
        },
        ports,
        dht,
        public_relays: public_relays(node, reserved.len()).await?,
        clock: clock(node.clock_offset().await),
    })
}

/// Waits until the node has joined, knows whether it is behind a NAT, and has the outcomes of its
/// requests to the router and the relays.
async fn settle(node: &Node) -> Result<(), Stopped> {
    node.joined().await;
    node.settled().await?;
    let mut router = node.forwarding();
    let answered = router.wait_for(|it| *it != Forwarding::Asked);
    answered.await.map(drop).map_err(|_| Stopped)?;
    // `settled` returns after the first reservation; the other relays may take longer.
    let mut problems = node.relay_problems();
    let answered = problems.wait_for(|all| !all.iter().any(|it| it.is_pending()));
    answered.await.map(drop).map_err(|_| Stopped)
}

async fn relays(node: &Node) -> Result<Vec<Attempt>, Stopped> {
    let mut named = node.attempts().await?;
    named.retain(|it| it.role == Role::Relay);
    Ok(named)
}

async fn dht(node: &Node) -> Check {
    if !node.is_anywhere() {
        return Check::new(None, UNTESTED);
    }
    let lookup = async {
        node.joined().await;
        let found = node.find_peer(PeerId::random()).await;
        found.map_or(0, |found| found.peers.len())
    };
    match timeout(2 * TIMEOUT, lookup).await {
        Ok(0) => Check::new(Some(false), NO_BOOTSTRAP),
        Ok(servers) => {
            let servers = count(servers as u64, "server");
            Check::new(
                Some(true),
                format_args!("works: a lookup has found {servers}"),
            )
        }
        Err(_) => Check::new(Some(false), "too slow: a lookup has not ended after 30 s"),
    }
}

async fn public_relays(node: &Node, reserved: usize) -> Result<Check, Stopped> {
    Ok(match reserved {
        _ if !node.is_anywhere() => Check::new(None, UNTESTED),
        _ if !relays(node).await?.is_empty() => Check::new(None, "not used: --relay replaces them"),
        0 if node.status().await?.peers.is_empty() => {
            Check::new(None, "not tested: no peer answers")
        }
        0 => Check::new(
            Some(false),
            "none has granted a reservation: if the clock is right, use --relay or an open port",
        ),
        _ => Check::new(
            Some(true),
            format_args!("work: {}", count(reserved as u64, "reservation")),
        ),
    })
}

fn clock(offset: Option<i64>) -> Check {
    match offset.map(describe_clock_skew) {
        Some(Some(why)) => Check::new(Some(false), why),
        Some(None) => Check::new(Some(true), "agrees with the relays"),
        None => Check::new(
            None,
            "not tested: fewer than two relays have told their time",
        ),
    }
}

fn udp(works: Option<bool>) -> Check {
    let detail = match works {
        Some(true) => "works",
        Some(false) => "blocked, so hole punching fails: allow outbound UDP in the firewall",
        None => "not tested: no peer with a public address was reached over QUIC",
    };
    Check::new(works, detail)
}

fn ipv6(has_connected: bool, has_address: bool) -> Check {
    match (has_connected, has_address) {
        (true, _) => Check::new(Some(true), "works"),
        (_, true) => Check::new(
            None,
            "has a public address, but no peer was reached with it",
        ),
        _ => Check::new(Some(false), "no public address"),
    }
}

fn port_mapping(node: &Node) -> Check {
    let protocol = node.mapping_protocol().unwrap_or_default();
    match &*node.forwarding().borrow() {
        Forwarding::Unasked => Check::new(None, "not tested: add --upnp to ask the router"),
        Forwarding::Asked => Check::new(None, "the router has not answered yet"),
        Forwarding::Open(_) => Check::new(Some(true), format_args!("works, with {protocol}")),
        Forwarding::Closed(why) => {
            Check::new(Some(false), format_args!("no router maps ports: {why}"))
        }
    }
}

fn relay(node: &Node, Attempt { peer, .. }: &Attempt, is_reserved: bool) -> Check {
    let problems = node.relay_problems().borrow().clone();
    if let Some(problem) = problems
        .iter()
        .find(|problem| problem.is_inbound() && problem.relay() == peer.id)
    {
        // A relay with a data limit works, but still reports a problem.
        return Check::new(Some(is_reserved), problem);
    }
    let name = peer.addresses.iter().find_map(HostPort::of);
    let name = name.map_or_else(|| peer.id.to_string(), |it| it.to_string());
    match is_reserved {
        true => Check::new(Some(true), format_args!("the relay at {name} works")),
        false => Check::new(
            None,
            format_args!("the relay at {name} answers, and is kept as a spare"),
        ),
    }
}
