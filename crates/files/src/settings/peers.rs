//! Relays and bootstrap peers that are given as `host:port`.
//!
//! A node dials multiaddrs, which name the peer's key. For `host:port`, a handshake finds the key.
//! A relay's key is trusted on first use, as in SSH: it is saved in the data directory, and another
//! key at the same address is refused from then on.
//!
//! The key of a bootstrap peer is not saved. A bootstrap multiaddr needs none either, and the peer
//! may be a sender at a temporary address, which the code authenticates.

use std::net::{IpAddr, SocketAddr, ToSocketAddrs, UdpSocket};
use std::path::Path;
use std::time::Duration;

use peerglass_node::internal::HostPort;
use peerglass_node::{Multiaddr, Network, PeerInfo};

use super::file;
use super::values::{Connectivity, NONE};
use crate::error::{Code, Error, While};
use crate::hint::Hint;
use crate::report::Reporter;
use crate::tasks::blocking;
use crate::text::name;

/// The file with a line `HOST:PORT PEERID` for each relay.
const PINS: &str = "known_relays";
/// The first line of that file, with the version of the format.
const HEADER: &str = "# peerglass known relays, version 1";

/// The probe timeout for a relay whose key is unknown.
const FIRST_USE_TIMEOUT: Duration = Duration::from_secs(10);
/// The probe timeout for other peers, which the node can dial even if the probe fails. The node
/// also enforces a pinned key, but probing first finds the transport, and makes a changed key an
/// immediate error.
const SHORT_TIMEOUT: Duration = Duration::from_secs(2);

/// The address of a peer, as a user writes it.
pub(super) enum Address {
    Full(Multiaddr),
    Short(HostPort),
}

impl Address {
    pub(super) fn parse(text: &str) -> Result<Self, String> {
        let parsed = match text.starts_with('/') {
            true => text.parse().map(Self::Full).map_err(|why| why.to_string()),
            false => text.parse().map(Self::Short).map_err(str::to_owned),
        };
        parsed.map_err(|why| {
            format!(
                "{why}; expected HOST:PORT, such as relay.example.org:4001, or a multiaddr, such \
                 as /ip4/192.0.2.1/tcp/4001/p2p/12D3…"
            )
        })
    }

    pub(super) fn lacks_id(&self) -> bool {
        matches!(self, Self::Full(address) if PeerInfo::at(address).is_none())
    }

    fn of_flag(flag: &str, text: &str) -> Result<Self, Error> {
        Self::parse(text).blaming_input(|| format!("read {flag} {text}"))
    }
}

/// Returns `text` if it is `host:port`, a multiaddr or `none`.
pub fn check_address(text: &str) -> Result<String, String> {
    if text != NONE {
        Address::parse(text)?;
    }
    Ok(text.to_owned())
}

/// Returns the multiaddrs of the relays. One that is unknown and does not answer is skipped with a
/// warning, unless no relay is left.
pub(crate) async fn resolve_relays(
    peers: &Connectivity,
    dir: &Path,
    reporter: &Reporter,
) -> Result<Vec<Multiaddr>, Error> {
    let mut all = Vec::new();
    let mut unanswered = Vec::new();
    for text in &peers.relays {
        let doing = || format!("use the relay {text}");
        match Address::of_flag("--relay", text)? {
            Address::Full(address) => all.push(address),
            Address::Short(_) if peers.network == Network::Lan => {
                let why = "the network lan uses no relays: use --network private";
                return Err(Error::new(Code::Usage, doing(), why));
            }
            Address::Short(relay) => match resolve_pinned(&relay, dir, reporter, &doing()).await? {
                Ok(addresses) => all.extend(addresses),
                Err(why) => unanswered.push(Error::new(Code::Failed, doing(), not_answering(&why))),
            },
        }
    }
    let failure = unanswered.pop_if(|_| all.is_empty());
    unanswered.iter().for_each(|why| reporter.warn(why));
    failure.map_or(Ok(all), Err)
}

/// Returns whether `host:port` is one of this node's `own` multiaddrs. It may block on DNS.
pub(crate) fn is_own(host_port: &str, own: &[String]) -> bool {
    let is_same = |address: &String| {
        let ["", _, host, _, port, ..] = address.split('/').collect::<Vec<_>>()[..] else {
            return false;
        };
        let Some(named) = host_port.strip_suffix(&format!(":{port}")) else {
            return false;
        };
        let Ok(ip) = host.parse::<IpAddr>() else {
            return host.eq_ignore_ascii_case(named);
        };
        // Only an address of this machine can be bound.
        let is_local = |at: SocketAddr| {
            at.ip() == ip || ip.is_unspecified() && UdpSocket::bind((at.ip(), 0)).is_ok()
        };
        let resolved = host_port.to_socket_addrs();
        resolved.is_ok_and(|mut all| all.any(is_local))
    };
    own.iter().any(is_same)
}

/// Returns the multiaddrs of the bootstrap peers. The node reports and retries those that are down.
pub(crate) async fn resolve_bootstrap(peers: &Connectivity) -> Result<Vec<Multiaddr>, Error> {
    let mut all = Vec::new();
    for text in &peers.bootstrap {
        match Address::of_flag("--bootstrap", text)? {
            Address::Full(address) => all.push(address),
            Address::Short(peer) => match peer.probe(SHORT_TIMEOUT).await {
                Ok((id, [address, _])) => all.extend(with_id(&address, &id)),
                Err(_) => all.extend(peer.addresses()),
            },
        }
    }
    Ok(all)
}

/// Returns the addresses of `relay` with its pinned key, which is pinned now if necessary. The
/// inner error says why a relay without a pinned key did not answer.
async fn resolve_pinned(
    relay: &HostPort,
    dir: &Path,
    reporter: &Reporter,
    doing: &str,
) -> Result<Result<Vec<Multiaddr>, String>, Error> {
    let pinned = pinned(dir, relay)?;
    let timeout = pinned.as_ref().map_or(FIRST_USE_TIMEOUT, |_| SHORT_TIMEOUT);
    let (id, addresses) = match (relay.probe(timeout).await, &pinned) {
        (Ok(answer), _) => answer,
        (Err(why), Some(id)) => {
            // The node takes several more seconds to give up and warn.
            let text = format!("the relay {relay} has not answered ({why}); trying again");
            reporter.info(text);
            (id.clone(), relay.addresses())
        }
        (Err(why), None) => return Ok(Err(why)),
    };
    let pinned = match pinned {
        Some(pinned) => pinned,
        None => {
            let dir = dir.to_owned();
            let reporter = reporter.clone();
            let relay = relay.clone();
            let id = id.clone();
            blocking(move || pin(&dir, &reporter, &relay, &id)).await?
        }
    };
    if id != pinned {
        let why = format!(
            "its key has changed from {pinned} to {id}. Either the relay was reinstalled, or \
             another machine is impersonating it. If its operator confirms the new key, run `{}`",
            Hint::new("config").arg("forget").arg(relay.to_string())
        );
        return Err(Error::new(Code::Failed, doing, why));
    }
    let addresses = addresses.iter().filter_map(|it| with_id(it, &id));
    Ok(Ok(addresses.collect()))
}

fn not_answering(why: &str) -> String {
    format!(
        "it does not answer ({why}), so its key cannot be pinned: check that it is running and \
         that the address is correct, or continue without it with --relay none"
    )
}

fn with_id(address: &Multiaddr, id: &str) -> Option<Multiaddr> {
    format!("{address}/p2p/{id}").parse().ok()
}

/// Returns the key that is pinned for `relay`. A damaged line is an error, never a first use.
fn pinned(dir: &Path, relay: &HostPort) -> Result<Option<String>, Error> {
    let path = dir.join(PINS);
    let doing = || format!("read the keys of relays in {}", name(&path));
    let text = file::read_or_empty(&path).while_doing(doing)?;
    for (line, number) in text.lines().zip(1..) {
        let is_id = |id| with_id(&Multiaddr::empty(), id).is_some();
        match (
            relay_of(line),
            &line.split_whitespace().collect::<Vec<_>>()[..],
        ) {
            (Some(listed), [_, id]) if is_id(id) && listed == *relay => {
                return Ok(Some((*id).to_owned()));
            }
            (Some(_), [_, id]) if is_id(id) => {}
            (_, words) if words.first().is_none_or(|word| word.starts_with('#')) => {}
            _ => {
                let why = format!("line {number} is not `HOST:PORT PEERID`: correct or delete it");
                return Err(Error::new(Code::Failed, doing(), why));
            }
        }
    }
    Ok(None)
}

/// Saves the key of `relay`, unless another process has just saved one. Returns the saved key.
fn pin(dir: &Path, reporter: &Reporter, relay: &HostPort, id: &str) -> Result<String, Error> {
    let append = |old: &str| {
        Ok(match old.trim_end() {
            old if contains_relay(old, relay) => format!("{old}\n"),
            "" => format!("{HEADER}\n{relay} {id}\n"),
            old => format!("{old}\n{relay} {id}\n"),
        })
    };
    let doing = format!("save the key of the relay {relay}");
    file::edit(&dir.join(PINS), &append, &doing)?;
    let id = pinned(dir, relay)?.unwrap_or_else(|| id.to_owned());
    reporter.info(format_args!(
        "first use of the relay {relay}: its key {id} is now pinned"
    ));
    Ok(id)
}

pub(super) fn forget(dir: &Path, relay: &str) -> Result<(), Error> {
    let doing = || format!("forget the key of the relay {relay}");
    let relay: HostPort = relay.parse().blaming_input(doing)?;
    let path = dir.join(PINS);
    if !contains_relay(&file::read_or_empty(&path).while_doing(doing)?, &relay) {
        let why = format!("{} has none: give HOST:PORT as it is used", name(&path));
        return Err(Error::new(Code::NotFound, doing(), why));
    }
    let remove = |old: &str| {
        let lines = old.split_inclusive('\n');
        Ok(lines.filter(|line| !contains_relay(line, &relay)).collect())
    };
    file::edit(&path, &remove, &doing())
}

/// Returns whether one of the lines is for `relay`.
fn contains_relay(lines: &str, relay: &HostPort) -> bool {
    lines
        .lines()
        .filter_map(relay_of)
        .any(|listed| listed == *relay)
}

fn relay_of(line: &str) -> Option<HostPort> {
    line.split_whitespace().next()?.parse().ok()
}
