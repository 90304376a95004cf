//! Node start-up. Errors that can be detected immediately are returned before any task is spawned.
//!
//! A machine may have IPv4, IPv6, both, or no network yet. By default a node listens on what is
//! available, and picks up interfaces that appear later.

use std::collections::{BTreeSet, HashSet};
use std::net::{IpAddr, Ipv4Addr, Ipv6Addr, UdpSocket};
use std::path::PathBuf;
use std::sync::atomic::AtomicU64;
use std::sync::{Arc, Mutex};
use std::time::{Duration, SystemTime};

use futures::{FutureExt, StreamExt};
use libp2p::core::transport::TransportError;
use libp2p::identity::Keypair;
use libp2p::multiaddr::Protocol;
use libp2p::swarm::SwarmEvent;
use libp2p::{Multiaddr, PeerId, StreamProtocol, Swarm};
use peerglass_core::Key;
use peerglass_store::DiskStore;
use tokio::sync::{Semaphore, broadcast, mpsc, oneshot, watch};

use crate::bootstrap::Bootstrapper;
use crate::disk::Disk;
use crate::driver::clock::unix_time;
use crate::driver::requests::{OperationKind, Request};
use crate::driver::{Driver, Setup};
use crate::error::StartError;
use crate::forwarding::Forwarding;
use crate::identity;
use crate::invitation::Invitation;
use crate::ipns::Ipns;
use crate::nat::Nat;
use crate::node::{Inner, Node, PeerInfo, report};
use crate::offer::ServedBlocks;
use crate::options::Options;
use crate::peer_cache::PeerCache;
use crate::profile::{BITSWAP, Network};
use crate::reach::why_not_announceable;
use crate::scope::ip_of;
use crate::status::{peer_id_of, without_peer_suffix};
use crate::streams::{nat_exchange, proof};
use crate::swarm::failure::{innermost, io_kind};
use crate::swarm::security::is_plausible;
use crate::swarm::transport::{AGENT, build_with};
use crate::swarm::{BaseEvent, Composition, Driven, Shutdown};

/// Capacity of the driver's request queue.
const REQUEST_QUEUE: usize = 64;
/// Maximum number of notices by which a slow subscriber may lag.
const NOTICE_QUEUE: usize = 256;
/// Timeout for the transports to report their listen addresses.
const LISTEN_TIMEOUT: Duration = Duration::from_secs(10);
/// An interval that no process outlives.
const NEVER: Duration = Duration::from_secs(10 * 365 * 86_400);

impl Node {
    /// Starts a node. It is listening when this returns; [`Node::joined`] reports whether it could
    /// join its network.
    ///
    /// Earlier shares are announced again. Must be called within a tokio runtime.
    pub async fn start(options: Options) -> Result<Node, StartError> {
        Self::start_as(options, false, None).await
    }

    /// Like [`Node::start`]. A node for codes that work `anywhere` has a throwaway identity, and
    /// uses the IPFS network only for their rendezvous and for relays (`driver::dht_filter`). Peers
    /// of that network are cached in `home`, by default the node's directory.
    #[doc(hidden)]
    pub async fn start_as(
        mut options: Options,
        anywhere: bool,
        home: Option<PathBuf>,
    ) -> Result<Node, StartError> {
        if anywhere {
            configure_for_anywhere(&mut options);
        }
        let directory = &options.data_dir;
        peerglass_store::make_directory(directory).map_err(|source| StartError::DataDir {
            path: directory.clone(),
            source,
        })?;
        let has_restarted =
            options.identity.is_some() || options.data_dir.join(identity::FILE).exists();
        let key = match &options.identity {
            Some(key) => key.clone(),
            None => identity::load_or_create(&options.data_dir)?,
        };
        let bootstrap = bootstrap(&options)?;
        let announced = announced(&options, &key)?;
        let relays = relays(&options)?;
        let (disk, roots) = open_store(&options).await?;
        if has_restarted {
            disk.wants().expect_leftovers();
        }
        let nat = Arc::new(Nat::new(&key));
        let mut swarm = compose(&key, &options, &nat)?;
        let addresses = listen_addresses(&options, default_port(swarm.local_peer_id()));
        let early_events = listen(&mut swarm, addresses, !options.listen.is_empty()).await?;
        for address in &announced {
            swarm.add_external_address(address.clone());
        }
        let (requests, request_receiver) = mpsc::channel(REQUEST_QUEUE);
        let (notices, _) = broadcast::channel(NOTICE_QUEUE);
        let (forwarding_sender, forwarding) = watch::channel(Forwarding::default());
        let config = stack_config(&mut options);
        let setup = Setup {
            swarm,
            early_events,
            config,
            adaptive_mode: adaptive_mode(&options),
            anywhere,
            announced,
            relays,
            forwarding: forwarding_sender,
            nat: Arc::clone(&nat),
            disk: Arc::clone(&disk),
            seed: seed(&key),
            requests: request_receiver,
            notices: notices.clone(),
        };
        let (reply, began) = oneshot::channel();
        let (result, joined) = oneshot::channel();
        // Cannot fail: the queue is new and empty.
        let _ = requests.try_send(Request::Join {
            addresses: bootstrap.clone(),
            reply,
        });
        let task = Driver::spawn(setup, &mut options);
        let home = home.as_ref().unwrap_or(&options.data_dir);
        let inner = Inner {
            peer_cache: (options.network == Network::Ipfs)
                .then(|| PeerCache::new(home, &bootstrap)),
            has_mdns: has_mdns(&options),
            id: key.public().to_peer_id(),
            key,
            network: options.network,
            anywhere,
            data_dir: options.data_dir,
            rates: options.rates,
            disk,
            requests,
            notices,
            forwarding,
            nat,
            joined: report(joined),
            task: Mutex::new(Some(task)),
            report_streams: Arc::new(Semaphore::new(crate::reports::MAX_STREAMS)),
            tags: AtomicU64::new(1),
        };
        let node = Node {
            inner: Arc::new(inner),
            share: None,
        };
        node.announce_again(roots);
        tokio::spawn(Bootstrapper::new(&node, bootstrap).run(began, result));
        Ok(node)
    }

    /// Announces the earlier shares in the background, once the network is joined.
    fn announce_again(&self, roots: BTreeSet<peerglass_store::Cid>) {
        if roots.is_empty() {
            return;
        }
        let joined = self.inner.joined.clone();
        let requests = self.inner.requests.downgrade();
        tokio::spawn(async move {
            joined.await;
            // Tags count down from the maximum, so they never collide with the API's.
            for (tag, root) in (0..=u64::MAX).rev().zip(roots) {
                let Some(requests) = requests.upgrade() else {
                    return;
                };
                let (waiter, _) = mpsc::unbounded_channel();
                let kind = OperationKind::Share { root };
                let request = Request::StartOperation { tag, kind, waiter };
                if requests.send(request).await.is_err() {
                    return;
                }
            }
        });
    }
}

fn configure_for_anywhere(options: &mut Options) {
    options.network = Network::Ipfs;
    options.identity = Some(Keypair::generate_ed25519());
    options.mdns.get_or_insert(true);
    // A provider record has several addresses per relay, including relays that are no longer in
    // use.
    options.limits.book.addresses *= 4;
    let stack = options
        .stack
        .get_or_insert_with(|| Network::Ipfs.stack_config());
    // Filling or refreshing every bucket takes hundreds of connections. The node's own lookups
    // evict the dead contacts that they query, and `bootstrap` joins again if none is left.
    stack.kad.refresh_on_join = false;
    (stack.kad.refresh_interval, stack.kad.rejoin_interval) = (NEVER, NEVER);
    // Failed announcements are retried every second, and each would dial the public entry peers.
    stack.kad.bootstrap = 0;
}

/// Opens the store, and lists the roots to announce again. The future does not borrow `options`,
/// whose recorder is not `Sync`: a node can start on any task.
fn open_store(
    options: &Options,
) -> impl Future<Output = Result<(Arc<Disk>, BTreeSet<peerglass_store::Cid>), StartError>> + use<> {
    let directory = options.data_dir.clone();
    let source = options.source.clone();
    let earlier_shares = options.earlier_shares;
    let group = options.invitation.as_ref().map(Invitation::group);
    let open = move || {
        let store = DiskStore::open(&directory)?;
        if let Some(group) = group {
            store.belong_to(group);
        }
        let served = ServedBlocks::new(group, earlier_shares);
        served.refresh(&store)?;
        let roots = store.roots()?.into_iter();
        let roots = roots.filter(|root| earlier_shares && served.admits(root));
        let roots = roots.map(|root| root.cid).collect();
        Ok::<_, StartError>((Arc::new(Disk::new(store, source, served)), roots))
    };
    crate::blocking(open)
}

fn bootstrap(options: &Options) -> Result<Vec<Multiaddr>, StartError> {
    let network = options.network;
    for address in &options.bootstrap {
        if !network.scope().admits(&without_peer_suffix(address)) {
            return Err(StartError::Bootstrap {
                address: address.clone(),
                network,
            });
        }
    }
    Ok(if options.bootstrap.is_empty() {
        network.bootstrap()
    } else {
        options.bootstrap.clone()
    })
}

/// Validates and returns the configured relays.
fn relays(options: &Options) -> Result<Vec<PeerInfo>, StartError> {
    let checked = options.relays.iter().map(|address| {
        let why = match PeerInfo::at(address) {
            _ if options.network == Network::Lan => {
                "the network lan stays on the LAN, so use --network private"
            }
            Some(relay) => return Ok(relay),
            None => "the peer's id is not in it",
        };
        Err(StartError::Relay {
            address: address.clone(),
            why,
        })
    });
    checked.collect()
}

/// Validates and returns the addresses to announce, without our peer ID at their end.
fn announced(options: &Options, key: &Keypair) -> Result<Vec<Multiaddr>, StartError> {
    let me = key.public().to_peer_id();
    let checked = options.announce.iter().map(|address| {
        let bare = without_peer_suffix(address);
        let why = match peer_id_of(address) {
            Some(id) if id != me => Some("it ends in the id of another peer"),
            _ => why_not_announceable(&bare),
        };
        why.map_or(Ok(bare), |why| {
            Err(StartError::Announce {
                address: address.clone(),
                why,
            })
        })
    });
    checked.collect()
}

fn stack_config(options: &mut Options) -> peerglass_stack::Config {
    let mut config = options
        .stack
        .take()
        .unwrap_or_else(|| options.network.stack_config());
    config.kad.mode = mode(options);
    // A caller's configuration may have no limit. Blocks would then wait in the queues of the
    // tasks, where they cannot be cancelled.
    let limit = &mut config.transfer.outstanding_bytes;
    *limit = limit.or(peerglass_transfer::Config::for_streams().outstanding_bytes);
    config
}

fn mode(options: &Options) -> peerglass_kad::Mode {
    match options.server {
        Some(true) => peerglass_kad::Mode::Server,
        Some(false) => peerglass_kad::Mode::Client,
        None => options.network.mode(),
    }
}

/// Returns whether Kademlia's mode follows reachability. An announced address implies that the node
/// is reachable.
fn adaptive_mode(options: &Options) -> bool {
    options.network == Network::Private && options.server.is_none() && options.announce.is_empty()
}

fn has_mdns(options: &Options) -> bool {
    options.mdns.unwrap_or(options.network.mdns())
}

fn compose(key: &Keypair, options: &Options, nat: &Nat) -> Result<Swarm<Driven>, StartError> {
    let id = key.public().to_peer_id();
    let invitation = options.invitation.as_ref();
    let composition = Composition {
        agent: invitation.map_or_else(|| AGENT.to_owned(), |ours| ours.sign(AGENT, id)),
        served: options.network.protocols(mode(options)),
        network: options.network.identify_version().to_owned(),
        mdns: has_mdns(options),
        helps: options.network == Network::Private && options.helps,
        connections: options.limits.connections,
        idle: options.limits.idle,
        ..Composition::default()
    };
    let shutdown = Shutdown::default();
    let mut swarm: Swarm<Driven> = build_with(key.clone(), &composition, nat, shutdown.clone())?;
    swarm.behaviour_mut().shutdown = shutdown;
    swarm.behaviour_mut().mdns6 = composition.mdns.then(|| crate::swarm::Mdns6::new(id));
    Ok(swarm)
}

/// Listens on `addresses`, and waits until each listener has reported an address. Returns the other
/// events of that period: LAN peers may already have been discovered or have connected. A failure
/// is an error only if the user `named` the addresses.
async fn listen(
    swarm: &mut Swarm<Driven>,
    addresses: Vec<Multiaddr>,
    named: bool,
) -> Result<Vec<SwarmEvent<BaseEvent>>, StartError> {
    let mut waiting = HashSet::new();
    let mut early_events = Vec::new();
    // Test all ports first: on some systems, testing an IPv6 port conflicts with our IPv4 listener.
    if let Some(address) = addresses.iter().find(|it| named && is_taken(it)).cloned() {
        return Err(StartError::PortInUse { address });
    }
    for address in addresses {
        match swarm.listen_on(address.clone()) {
            Ok(id) => drop(supports_ip_version(&address).then(|| waiting.insert(id))),
            Err(error) if named => return Err(listen_error(address, &error)),
            // The machine may lack IPv6 or forbid UDP. The other listeners are enough.
            Err(_) => {}
        }
    }
    let until_all = async {
        while !waiting.is_empty() {
            match swarm.select_next_some().await {
                SwarmEvent::NewListenAddr { listener_id, .. } => {
                    waiting.remove(&listener_id);
                }
                SwarmEvent::ListenerClosed {
                    listener_id,
                    reason,
                    addresses,
                } if waiting.remove(&listener_id) && named => {
                    let why = reason
                        .err()
                        .map_or_else(|| "it was closed".to_owned(), |error| error.to_string());
                    let address = addresses.first().cloned().unwrap_or_else(Multiaddr::empty);
                    return Err(StartError::Listen { address, why });
                }
                event => early_events.push(event),
            }
        }
        Ok(())
    };
    // A timeout is not an error: a listener may report later, and dialling works regardless.
    tokio::time::timeout(LISTEN_TIMEOUT, until_all)
        .await
        .unwrap_or(Ok(()))?;
    // Each listener has reported its first address. Collect the remaining ones.
    while let Some(event) = swarm.select_next_some().now_or_never() {
        early_events.push(event);
    }
    Ok(early_events)
}

/// Returns whether the machine supports the IP version of `address`. If not, a listener reports
/// nothing until an interface comes up.
fn supports_ip_version(address: &Multiaddr) -> bool {
    let loopback = match ip_of(address) {
        Some(IpAddr::V4(ip)) if ip.is_unspecified() => IpAddr::V4(Ipv4Addr::LOCALHOST),
        Some(IpAddr::V6(ip)) if ip.is_unspecified() => IpAddr::V6(Ipv6Addr::LOCALHOST),
        _ => return true,
    };
    UdpSocket::bind((loopback, 0)).is_ok()
}

/// Returns the listen addresses: the configured ones, or else `port`, or any free port if that is
/// taken.
fn listen_addresses(options: &Options, port: u16) -> Vec<Multiaddr> {
    if !options.listen.is_empty() {
        return options.listen.clone();
    }
    let mut all = Vec::new();
    for ip in crate::interfaces::everywhere() {
        let is_free = std::net::TcpListener::bind((ip, port)).is_ok();
        let listen_port = if is_free { port } else { 0 };
        all.push(Multiaddr::from(ip).with(Protocol::Tcp(listen_port)));
        // QUIC needs TLS, which rejects all certificates while the system clock is far in the past.
        if is_plausible(SystemTime::now) {
            let is_free = UdpSocket::bind((ip, port)).is_ok();
            let listen_port = if is_free { port } else { 0 };
            let address = Multiaddr::from(ip).with(Protocol::Udp(listen_port));
            all.push(address.with(Protocol::QuicV1));
        }
    }
    all
}

/// Returns the default listen port. It is derived from the peer ID, so that tickets stay valid
/// across restarts. Few programs use this range, and it lies below the usual ephemeral ports.
fn default_port(id: &PeerId) -> u16 {
    const FIRST: u16 = 16_384;
    let [high, low, ..] = Key::of(&id.to_bytes()).to_bytes();
    FIRST + u16::from_be_bytes([high, low]) % FIRST
}

/// Returns whether this TCP port already has a listener. libp2p enables port reuse so that it can
/// dial from the listen port. It would not notice a second node, and connections would go to
/// either.
fn is_taken(address: &Multiaddr) -> bool {
    let mut parts = address.iter();
    let (Some(ip), Some(Protocol::Tcp(port))) = (ip_of(address), parts.nth(1)) else {
        return false;
    };
    port != 0
        && std::net::TcpListener::bind((ip, port))
            .is_err_and(|error| error.kind() == std::io::ErrorKind::AddrInUse)
}

fn listen_error(address: Multiaddr, error: &TransportError<std::io::Error>) -> StartError {
    match error {
        TransportError::MultiaddrNotSupported(_) => StartError::Listen {
            address,
            why: "no transport supports this kind of address".to_owned(),
        },
        TransportError::Other(error) => match io_kind(error) {
            Some(std::io::ErrorKind::AddrInUse) => StartError::PortInUse { address },
            Some(std::io::ErrorKind::PermissionDenied) => StartError::Listen {
                address,
                why: match cfg!(windows) {
                    true => "Windows has reserved this port, so choose another".to_owned(),
                    false => "ports below 1024 need special rights".to_owned(),
                },
            },
            Some(std::io::ErrorKind::AddrNotAvailable) => StartError::Listen {
                address,
                why: "this machine has no such address; if it is your router's, listen on \
                      /ip4/0.0.0.0/tcp/PORT and name it with --announce"
                    .to_owned(),
            },
            _ => StartError::Listen {
                address,
                why: innermost(error),
            },
        },
    }
}

/// Returns the seed of the node's RNG: hard to guess from outside, and different at each start.
fn seed(key: &Keypair) -> u64 {
    let secret = key.derive_secret(b"peerglass dice").unwrap_or_default();
    let now = unix_time().as_nanos() as u64;
    u64::from_le_bytes([
        secret[0], secret[1], secret[2], secret[3], secret[4], secret[5], secret[6], secret[7],
    ]) ^ now
}

/// Parameters of a network's protocols.
impl Network {
    /// Returns the protocols that every node serves while its Kademlia is in `mode`.
    pub(crate) fn protocols(self, mode: peerglass_kad::Mode) -> Vec<StreamProtocol> {
        let mut protocols = vec![BITSWAP, proof::PROTOCOL, nat_exchange::PROTOCOL];
        if mode == peerglass_kad::Mode::Server {
            protocols.push(self.kad_protocol());
        }
        protocols
    }

    /// Returns the default configuration of the protocol stack on this network.
    #[must_use]
    pub fn stack_config(self) -> peerglass_stack::Config {
        let mut kad = match self {
            Network::Lan | Network::Private => peerglass_kad::Config::default(),
            Network::Ipfs => peerglass_kad::Config::amino(),
        };
        kad.validators = kad.validators.with("ipns", Ipns);
        peerglass_stack::Config {
            kad,
            transfer: peerglass_transfer::Config::for_streams(),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_node_listens_on_the_same_ports_after_each_start_unless_they_are_taken() {
        let options = Options::new("nowhere");
        let id = Keypair::generate_ed25519().public().to_peer_id();
        let port = default_port(&id);
        assert!((16_384..32_768).contains(&port));
        let ports = || -> Vec<u16> {
            let all = listen_addresses(&options, port).into_iter();
            let port = |address: Multiaddr| match address.iter().nth(1) {
                Some(Protocol::Tcp(port) | Protocol::Udp(port)) => port,
                other => panic!("{other:?}"),
            };
            all.map(port).collect()
        };
        let free = ports();
        assert!(free.iter().all(|found| [0, port].contains(found)));
        let taken = std::net::TcpListener::bind((Ipv4Addr::UNSPECIFIED, port));
        assert_eq!(ports()[0], 0);
        drop(taken);
        assert_eq!(ports(), free);
    }
}
