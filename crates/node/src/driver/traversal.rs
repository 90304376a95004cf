//! [`Traversal`]: classifies the local NAT, and follows each relayed peer until it is connected
//! directly or that has failed.
//!
//! ```text
//!   relayed ──▶ exchange NAT types ──▶ wait for DCUtR ──▶ punch with many ports ──▶ report why not
//!      └──────────────────── a direct connection ends it at any point ────────────────────┘
//! ```
//!
//! An attempt outlives the relayed connection, which a limited relay may close at any time. It
//! then runs only until another attempt begins, because all share the sockets and the probe rate.
//!
//! A QUIC connection survives a change of the public address, and its peer goes on reporting the
//! old one. So if DCUtR has not worked after two seconds, both sides check their address on a new
//! connection, exchange it again, and punch again if one has changed.
//!
//! A node with IPv4 and IPv6 may reach all its peers over IPv6, so it makes such checks over IPv4
//! from the start. Their connections close at once: a relay may send a circuit on any connection,
//! and only the one with the reservation accepts it. The NAT may therefore assign another port
//! later.
//!
//! A direct connection counts once the peer has identified itself on it. A handshake is not enough:
//! the peer may have dialled an earlier node at this address, and closes the connection when it
//! sees another id. A download by code runs two such nodes in a row, one for the code and one for
//! the content.

use std::collections::BTreeMap;
use std::future::pending;
use std::net::{IpAddr, SocketAddr, SocketAddrV4};
use std::sync::Arc;
use std::time::Duration;

use libp2p::swarm::ConnectionId;
use libp2p::swarm::dial_opts::{DialOpts, PeerCondition};
use libp2p::{Multiaddr, PeerId, Swarm};
use peerglass_core::{Peer, Time};
use tokio::sync::oneshot;
use tokio::task::AbortHandle;
use tokio::time::{sleep, timeout};

use super::connections::{Connection, Connections};
use super::env::Env;
use crate::nat::{Nat, NatStatus, NatType, NoDirectPath, Report, Reports};
use crate::scope::{Scope, ip_of, is_global};
use crate::streams::inputs::{DelayedAction, Input};
use crate::streams::link::Link;
use crate::streams::nat_exchange;
use crate::streams::opening::StreamRequest;
use crate::swarm::{Driven, Substream, quic};
use crate::way::{Way, is_quic};

/// The head start of DCUtR, which needs only a few packets where it works.
const DCUTR_HEAD_START: Duration = Duration::from_secs(1);
/// The delay before the public address is checked, and the further delay before the NAT status is
/// exchanged again.
const CHECK_DELAYS: [Duration; 2] = [Duration::from_secs(1), Duration::from_secs(2)];
/// A report of our address that is at most this old needs no check.
const MAX_REPORT_AGE: Duration = Duration::from_secs(2);
/// The age up to which a connection shows the current public address, and the minimum interval
/// between checks.
const FRESH: Duration = Duration::from_secs(10);
/// The number of peers that are asked in a check.
const PEERS_PER_CHECK: usize = 2;
/// How long the connection of an address check is tracked. By then it has yielded an observed
/// address or has failed.
const CHECK_LIFETIME: Duration = Duration::from_secs(60);
/// The duration of an attempt.
const ATTEMPT_DURATION: Duration = Duration::from_secs(12);
/// Maximum number of addresses at which a peer is dialled back.
const MAX_DIAL_BACKS: usize = 4;
/// Maximum number of running attempts, and of reported failures.
const CAPACITY: usize = 64;

pub(super) struct Traversal {
    nat: Arc<Nat>,
    reports: Reports,
    /// The time of the last report of a public IPv4 address.
    reported: Time,
    /// The connections that were dialled only to learn our observed address, each with the time of
    /// its dial.
    checks: Vec<(ConnectionId, Time)>,
    /// The time of the last dial by [`Traversal::check_address`].
    checked: Option<Time>,
    attempts: BTreeMap<PeerId, Attempt>,
}

struct Attempt {
    task: AbortHandle,
    /// Whether the peer has been dialled back. Further identify messages must not cause more dials.
    is_reversed: bool,
}

impl Traversal {
    pub(super) fn new(nat: Arc<Nat>) -> Self {
        Self {
            nat,
            reports: Reports::default(),
            reported: Time::ZERO,
            checks: Vec::new(),
            checked: None,
            attempts: BTreeMap::new(),
        }
    }

    /// Records that the peer on `link` observes this node at `observed`.
    pub(super) fn seen_at(
        &mut self,
        env: &Env,
        swarm: &mut Swarm<Driven>,
        link: &Connection,
        observed: &Multiaddr,
        tried_quic: bool,
    ) {
        if self.checks.iter().any(|(id, _)| *id == link.id) {
            swarm.close_connection(link.id);
        }
        let now = env.log.now();
        let is_public = ip_of(observed).is_some_and(is_global);
        if !(link.dialled && link.way == Way::Direct && is_public) || now.since(link.since) > FRESH
        {
            return;
        }
        // Each reporting IP address has one vote. Peers dialled by DNS name share one.
        let Some(from) = ip_of(&link.address).or(ip_of(observed)) else {
            return;
        };
        let report = match quic::socket_address(observed) {
            Some(address) => Report::Quic(address),
            None if tried_quic => Report::TcpFallback,
            None => Report::Tcp,
        };
        if let Report::Quic(SocketAddr::V4(new)) = report {
            let old = *self.nat.status.borrow();
            let is_stable = old.nat == NatType::StablePort;
            let is_other = |old: SocketAddrV4| old.ip() != new.ip() || is_stable && old != new;
            // Otherwise the earlier reports would outvote the new address.
            if now.since(self.reported) > MAX_REPORT_AGE && old.public_address.is_some_and(is_other)
            {
                self.reports.forget_ipv4();
            }
            self.reported = now;
        }
        self.reports.add(from, report);
        let local = Vec::from_iter(swarm.listeners().filter_map(quic::socket_address));
        self.nat.status.send_replace(self.reports.status(&local));
    }

    /// Opens new connections to connected peers to learn our public address, unless it was reported
    /// or checked recently.
    pub(super) fn check_address(
        &mut self,
        env: &Env,
        swarm: &mut Swarm<Driven>,
        all: &Connections,
    ) {
        let now = env.log.now();
        if now.since(self.reported) <= MAX_REPORT_AGE
            || self.checked.is_some_and(|it| now.since(it) <= FRESH)
        {
            return;
        }
        self.checked = Some(now);
        let observers = all.connected_peers().filter_map(|(peer, links)| {
            let address = links
                .iter()
                .find_map(|link| observer_address(env, peer, link))?;
            Some((env.book.id_of(peer)?, address))
        });
        for (id, address) in observers.take(PEERS_PER_CHECK) {
            self.check(swarm, id, address, now);
        }
    }

    /// Dials `peer` over IPv4 too, if `link` is over IPv6 and too few peers have reported our IPv4
    /// address.
    pub(super) fn check_over_ipv4(
        &mut self,
        env: &Env,
        swarm: &mut Swarm<Driven>,
        peer: Peer,
        link: &Connection,
    ) {
        let now = env.log.now();
        let recent = self.checks.iter().filter(|(_, at)| now.since(*at) <= FRESH);
        let is_needed = recent.count() < PEERS_PER_CHECK
            && self.reports.of_ipv4() < PEERS_PER_CHECK
            && ip_of(&link.address).is_some_and(|ip| ip.is_ipv6());
        let is_ipv4 = |own: SocketAddr| own.is_ipv4() && !own.ip().is_loopback();
        if is_needed
            && (swarm.listeners().filter_map(quic::socket_address)).any(is_ipv4)
            && let Some((id, address)) = env.book.id_of(peer).zip(observer_address(env, peer, link))
        {
            self.check(swarm, id, address, now);
        }
    }

    fn check(&mut self, swarm: &mut Swarm<Driven>, id: PeerId, address: Multiaddr, now: Time) {
        self.checks
            .retain(|(_, at)| now.since(*at) <= CHECK_LIFETIME);
        let dial = dial_again(swarm, id, address);
        self.checks.extend(dial.map(|dial| (dial, now)));
    }

    /// Begins an attempt, if the relayed `link` is new. Returns the request for the stream on which
    /// the NAT types are exchanged.
    pub(super) fn begin(
        &mut self,
        env: &mut Env,
        swarm: &Swarm<Driven>,
        handle: Peer,
        link: &Connection,
    ) -> Option<StreamRequest> {
        let peer = env.book.id_of(handle)?;
        let is_new = env.log.now().since(link.since) < ATTEMPT_DURATION;
        if !is_new || self.is_punching(peer) || self.attempts.len() >= CAPACITY {
            return None;
        }
        for (_, stale) in self
            .attempts
            .extract_if(.., |id, _| !swarm.is_connected(id))
        {
            stale.task.abort();
        }
        self.forget_failure(peer);
        let nat = Arc::clone(&self.nat);
        let inputs = env.inputs.clone();
        let rngs = [env.next_rng(), env.next_rng()];
        let (reply, opened) = oneshot::channel();
        let relayed = env.link(handle);
        // Sending an input fails only when the driver has stopped.
        let task = async move {
            let ours = *nat.status.borrow();
            let mut theirs = NatStatus::default();
            let attempt = async {
                if let Ok(Ok(stream)) = opened.await {
                    (theirs, ()) =
                        tokio::join!(nat_exchange::read(stream), sleep(DCUTR_HEAD_START));
                }
                let punch = async |[ours, theirs]: [NatStatus; 2], rng| {
                    if let Some(remote) = nat.puncher.punch(ours.nat, theirs, rng).await {
                        let remote = quic::multiaddr(remote);
                        let _ = inputs.send(Input::PortHit { id: peer, remote }).await;
                    }
                    pending::<()>().await;
                };
                let [first, second] = rngs;
                let before = [ours, theirs];
                let moved = async {
                    theirs = exchange_again(&relayed).await?;
                    let now = [*nat.status.borrow(), theirs];
                    redial_if_moved(&relayed, peer, before, now).await
                };
                tokio::select! {
                    () = punch(before, first) => {}
                    Some(now) = moved => punch(now, second).await,
                }
            };
            let _ = timeout(ATTEMPT_DURATION, attempt).await;
            // A node that has just started may have had too few reports at the beginning.
            let ours = *nat.status.borrow();
            let failure = NoDirectPath { peer, ours, theirs };
            let _ = inputs.send(Input::NoDirectPath(failure)).await;
        };
        let task = env.tasks.spawn(task);
        let is_reversed = false;
        self.attempts.insert(peer, Attempt { task, is_reversed });
        Some(StreamRequest::new(nat_exchange::PROTOCOL, reply))
    }

    /// Returns the `addresses` at which to dial back an inbound peer. DCUtR reverses a connection
    /// only over QUIC: over TCP its dial takes the server's role, as does the listener that accepts
    /// it.
    pub(super) fn dial_back_addresses(
        &mut self,
        peer: PeerId,
        link: &Connection,
        addresses: &[Multiaddr],
    ) -> Vec<Multiaddr> {
        let is_needed = !link.dialled && self.nat.status.borrow().udp != Some(true);
        let attempt = self.attempts.get_mut(&peer);
        let Some(attempt) = attempt.filter(|it| is_needed && !it.is_reversed) else {
            return Vec::new();
        };
        let suits =
            |it: &&Multiaddr| ip_of(it).is_some() && Scope::Public.admits(it) && !is_quic(it);
        let open = Vec::from_iter(addresses.iter().filter(suits).take(MAX_DIAL_BACKS).cloned());
        attempt.is_reversed = !open.is_empty();
        open
    }

    pub(super) fn is_punching(&self, peer: PeerId) -> bool {
        self.attempts.contains_key(&peer)
    }

    /// Sends our NAT status on `stream`, if its connection (one of `links`) is relayed.
    pub(super) fn serve(&self, env: &mut Env, links: &[Connection], stream: Substream) {
        let link = links.iter().find(|link| link.id == stream.connection());
        if link.is_some_and(|link| link.way == Way::Relayed) {
            env.tasks
                .spawn(nat_exchange::write(stream, *self.nat.status.borrow()));
        }
    }

    /// Ends the attempt after `peer` has identified itself on a direct connection.
    pub(super) fn succeeded(&mut self, peer: PeerId) {
        if let Some(attempt) = self.attempts.remove(&peer) {
            attempt.task.abort();
        }
        self.forget_failure(peer);
    }

    fn forget_failure(&self, peer: PeerId) {
        let remove =
            |all: &mut Vec<NoDirectPath>| all.extract_if(.., |it| it.peer == peer).count() > 0;
        self.nat.no_direct_paths.send_if_modified(remove);
    }

    pub(super) fn failed(&mut self, failure: NoDirectPath) {
        if self.attempts.remove(&failure.peer).is_none() {
            return;
        }
        self.nat.no_direct_paths.send_modify(|all| {
            all.retain(|old| old.peer != failure.peer);
            if all.len() >= CAPACITY {
                all.remove(0);
            }
            all.push(failure);
        });
    }
}

/// Returns an address at which `peer`, which was reached on `link`, would see the public IPv4
/// address of the QUIC socket.
fn observer_address(env: &Env, peer: Peer, link: &Connection) -> Option<Multiaddr> {
    let is_direct = link.dialled && link.way == Way::Direct;
    let suits = |address: &Multiaddr| {
        is_quic(address) && ip_of(address).is_some_and(|ip| ip.is_ipv4() && is_global(ip))
    };
    match ip_of(&link.address).filter(|ip| is_direct && is_global(*ip))? {
        IpAddr::V4(_) => Some(link.address.clone()).filter(suits),
        IpAddr::V6(_) => env.book.addresses_of(peer).into_iter().find(suits),
    }
}

/// Checks the public address, and returns the peer's status after its own check.
async fn exchange_again(link: &Link) -> Option<NatStatus> {
    sleep(CHECK_DELAYS[0]).await;
    link.send(Input::Delayed(DelayedAction::CheckAddress))
        .await
        .ok()?;
    sleep(CHECK_DELAYS[1]).await;
    let theirs = nat_exchange::read(link.open(nat_exchange::PROTOCOL).await.ok()?).await;
    theirs.public_address.map(|_| theirs)
}

/// Dials `id` and returns `now`, if either side's public address has changed since `before`. Both
/// arrays hold our status, then the peer's.
async fn redial_if_moved(
    link: &Link,
    id: PeerId,
    before: [NatStatus; 2],
    now: [NatStatus; 2],
) -> Option<[NatStatus; 2]> {
    let ip = |status: NatStatus| status.public_address.map(|it| *it.ip());
    let has_moved = |(old, new): (NatStatus, NatStatus)| {
        let is_stable = old.nat == NatType::StablePort && new.nat != NatType::RandomPort;
        ip(old) != ip(new) || is_stable && old.public_address != new.public_address
    };
    if !before.into_iter().zip(now).any(has_moved) {
        return None;
    }
    let remote = quic::multiaddr(now[1].public_address?.into());
    link.send(Input::Moved { id, remote }).await.ok()?;
    Some(now)
}

/// Dials a peer that may be connected, from the listening port.
pub(super) fn dial_again(
    swarm: &mut Swarm<Driven>,
    id: PeerId,
    at: Multiaddr,
) -> Option<ConnectionId> {
    let options = DialOpts::peer_id(id).condition(PeerCondition::Always);
    let options = options.addresses(vec![at]).build();
    let connection = options.connection_id();
    swarm.dial(options).ok().map(|()| connection)
}

/// Dials a relayed peer from a new port: the port that one of the peer's hole punching probes has
/// reached, if there is one.
pub(super) fn dial_from_new_port(swarm: &mut Swarm<Driven>, id: PeerId, addresses: Vec<Multiaddr>) {
    let options = DialOpts::peer_id(id)
        .condition(PeerCondition::Always)
        .addresses(addresses)
        .allocate_new_port();
    // A dial error can be ignored: the attempt reports a failure when it times out.
    let _ = swarm.dial(options.build());
}
