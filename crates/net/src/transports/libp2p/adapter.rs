//! [`Adapter`]: the task between a node and the transport. It translates between the
//! transport's addresses and the node's handles.

use std::collections::{BTreeMap, BTreeSet};
use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;

use peerglass_core::Peer;
use peerglass_node::internal::NodeExt;
use peerglass_node::{Multiaddr, News, Node, PeerInfo, Running};
use tokio::sync::mpsc;
use tokio::task::JoinSet;
use tokio::time::interval;

use super::passthrough::{Event, Passthrough, SendFrame};
use crate::transport::{Address, Signal};
use crate::transports::backpressure::Backpressure;

/// The interval between checks of the node's reachable addresses.
const ADDRESS_CHECK_INTERVAL: Duration = Duration::from_secs(10);
/// Maximum number of the node's addresses that are advertised.
const MAX_HINTS: usize = 3;
/// Maximum number of peers whose addresses are saved for the next start.
const MAX_SAVED: usize = 256;
/// The file of saved addresses in the node's folder: one line per peer, the most recent last.
const FILE: &str = "met";
/// Maximum number of concurrent dials of addresses without an ID.
const MAX_DIALS: usize = 64;

pub(super) struct Adapter {
    node: Node,
    running: Running<Passthrough>,
    signal_sender: mpsc::Sender<Signal>,
    /// The address of each handle in the node's address book. `peers` maps the other way.
    addresses: BTreeMap<Peer, Address>,
    peers: BTreeMap<Address, Peer>,
    /// The addresses without an ID that are being dialled, and the tasks that do so.
    unresolved: BTreeSet<Address>,
    /// Each task returns its address, and the frame that waits for the connection.
    dials: JoinSet<(Address, Vec<u8>)>,
    /// For each peer that was dialled at an address without an ID: that address, under which its
    /// frames are reported.
    aliases: BTreeMap<Peer, Address>,
    /// The connected peers that run the same protocol.
    connected: Vec<Address>,
    /// This node's own addresses, kept to detect a change.
    hints: Vec<String>,
    /// The file in which peers' addresses are saved.
    file: Option<PathBuf>,
    /// The lines of that file, by peer ID.
    saved: Vec<(Address, String)>,
}

impl Adapter {
    pub(super) fn new(
        node: Node,
        running: Running<Passthrough>,
        signal_sender: mpsc::Sender<Signal>,
        folder: Option<PathBuf>,
    ) -> Self {
        let file = folder.map(|folder| folder.join(FILE));
        // Without the file, known peers are found at the addresses that other peers know.
        let text = file.as_deref().map(std::fs::read_to_string);
        let text = text.and_then(Result::ok).unwrap_or_default();
        let saved = text.lines().filter_map(|line| {
            let info = info(line)?;
            Some((id_address(&info), line.to_owned()))
        });
        Self {
            node,
            running,
            signal_sender,
            addresses: BTreeMap::new(),
            peers: BTreeMap::new(),
            unresolved: BTreeSet::new(),
            dials: JoinSet::new(),
            aliases: BTreeMap::new(),
            connected: Vec::new(),
            hints: Vec::new(),
            file,
            saved: saved.collect(),
        }
    }

    /// Runs until the transport is dropped or the node has stopped.
    pub(super) async fn run(
        mut self,
        mut out: mpsc::Receiver<(Address, Vec<u8>)>,
        backpressure: Backpressure,
    ) {
        // Behind a NAT, only a relayed address is reachable, so wait for the node's NAT detection
        // and relay reservation. If the node has stopped, `running.next()` reports that.
        let _ = self.node.settled().await;
        let mut address_checks = interval(ADDRESS_CHECK_INTERVAL);
        loop {
            let signal = tokio::select! {
                frame = out.recv() => {
                    let Some((to, frame)) = frame else { break };
                    backpressure.wake();
                    self.send(to, frame).await
                }
                Some(Ok((to, frame))) = self.dials.join_next() => self.dialled(to, frame).await,
                event = self.running.next() => match event {
                    Ok(event) => self.on_event(event).await,
                    Err(why) => {
                        // If the transport was dropped, the signal is not needed.
                        let _ = self.signal_sender.send(Signal::Down(why.to_string())).await;
                        break;
                    }
                },
                _ = address_checks.tick() => self.check_addresses().await,
            };
            if let Some(signal) = signal
                && self.signal_sender.send(signal).await.is_err()
            {
                break;
            }
        }
        drop(out);
        backpressure.wake();
    }

    async fn send(&mut self, to: Address, frame: Vec<u8>) -> Option<Signal> {
        let Some(peer) = self.handle_of(&to).await else {
            return self.dial(to, frame);
        };
        if !to.contains("/p2p/") {
            self.aliases.insert(peer, to);
        } else if !to.starts_with("/p2p/") {
            self.aliases.remove(&peer);
        }
        let frame = Some(frame.into());
        // If the node has stopped, `running.next()` reports that.
        let _ = self.running.command(SendFrame { to: peer, frame }).await;
        None
    }

    /// Starts dialling an address without an ID. Only the first frame waits for the connection.
    fn dial(&mut self, to: Address, frame: Vec<u8>) -> Option<Signal> {
        let Some(multiaddr) = without_id(&to).filter(|_| self.dials.len() < MAX_DIALS) else {
            return Some(Signal::Lost(to));
        };
        if self.unresolved.insert(Arc::clone(&to)) {
            let node = self.node.clone();
            self.dials.spawn(async move {
                // Only `join` can dial an unknown ID. The result is read from the node's status.
                let _ = node.join(vec![multiaddr]).await;
                (to, frame)
            });
        }
        None
    }

    async fn dialled(&mut self, to: Address, frame: Vec<u8>) -> Option<Signal> {
        self.unresolved.remove(&to);
        match self.handle_of(&to).await {
            Some(_) => self.send(to, frame).await,
            None => Some(Signal::Lost(to)),
        }
    }

    /// Resolves the addresses that are being dialled, before their peers' first frames are
    /// reported.
    async fn resolve(&mut self) {
        for address in self.unresolved.clone() {
            if let Some(peer) = self.handle_of(&address).await {
                self.unresolved.remove(&address);
                self.aliases.insert(peer, address);
            }
        }
    }

    /// Returns the peer to which the node has a connection that it dialled at `multiaddr`.
    async fn connected_at(&self, multiaddr: Multiaddr) -> Option<PeerInfo> {
        let peers = self.node.status().await.ok()?.peers;
        let (id, _) = peers.into_iter().find(|(id, connections)| {
            let with_id = multiaddr.clone().with_p2p(*id).ok();
            let mut dialled = connections.iter().filter(|connection| connection.dialled);
            dialled.any(|it| it.address == multiaddr || Some(&it.address) == with_id.as_ref())
        })?;
        let addresses = vec![multiaddr];
        Some(PeerInfo { id, addresses })
    }

    /// Returns the handle of an address, and adds the peer to the node's address book if necessary.
    async fn handle_of(&mut self, address: &Address) -> Option<Peer> {
        if let Some(peer) = self.peers.get(address) {
            return Some(*peer);
        }
        let mut info = match without_id(address) {
            Some(multiaddr) => self.connected_at(multiaddr).await?,
            None => info(address)?,
        };
        let id = id_address(&info);
        // The saved addresses come after the given ones.
        let before = self.saved.iter().find(|(saved, _)| *saved == id);
        let before = before.and_then(|(_, line)| self::info(line));
        info.addresses
            .extend(before.into_iter().flat_map(|before| before.addresses));
        let peer = self.node.enter(info).await.ok()??;
        self.peers.insert(Arc::clone(address), peer);
        Some(peer)
    }

    /// Returns the address of a handle.
    async fn address(&mut self, peer: Peer) -> Option<Address> {
        if let Some(address) = self.addresses.get(&peer) {
            return Some(Arc::clone(address));
        }
        // A cached handle must stay valid until `Passthrough` reports that it has forgotten it.
        let to = peer;
        let frame = None;
        self.running.command(SendFrame { to, frame }).await.ok()?;
        let info = self.node.peer(peer).await.ok()??;
        let address = id_address(&info);
        self.addresses.insert(peer, Arc::clone(&address));
        self.peers.insert(Arc::clone(&address), peer);
        Some(address)
    }

    async fn on_event(&mut self, event: News<Event>) -> Option<Signal> {
        match event {
            News::Met(peer) => {
                self.resolve().await;
                let address = self.address(peer).await?;
                self.save_addresses(peer, &address).await;
                if !self.connected.contains(&address) {
                    self.connected.push(address);
                }
                // Presence announcements go to every connected peer.
                Some(Signal::Places(self.connected.clone()))
            }
            News::Event(Event::Received { from, frame }) => {
                if !self.addresses.contains_key(&from) {
                    self.resolve().await;
                }
                let address = self.address(from).await?;
                let from = self.aliases.get(&from).cloned().unwrap_or(address);
                Some(Signal::Frame { from, frame })
            }
            News::Event(Event::Lost(peer)) => {
                let address = self.address(peer).await?;
                self.connected.retain(|connected| *connected != address);
                self.search(peer);
                // Also report the loss under every other address at which this peer was dialled.
                let dialled = self.peers.iter().filter(|(_, other)| **other == peer);
                for (other, _) in dialled.filter(|(other, _)| **other != address) {
                    self.signal_sender
                        .send(Signal::Lost(Arc::clone(other)))
                        .await
                        .ok()?;
                }
                // Another node may answer at an address without an ID the next time.
                self.aliases.remove(&peer);
                self.peers
                    .retain(|address, other| *other != peer || address.contains("/p2p/"));
                Some(Signal::Lost(address))
            }
            News::Event(Event::Forgotten(peer)) => {
                self.addresses.remove(&peer);
                self.aliases.remove(&peer);
                self.peers.retain(|_, other| *other != peer);
                None
            }
        }
    }

    /// Looks up an unreachable peer in the DHT.
    fn search(&self, peer: Peer) {
        // Peers of the transport `anywhere` have throwaway IDs, and are looked up by a secret
        // instead.
        if self.node.is_anywhere() {
            return;
        }
        let node = self.node.clone();
        tokio::spawn(async move {
            if let Ok(Some(info)) = node.peer(peer).await
                && let Ok(found) = node.find_peer(info.id).await
                && let Some(found) = found.peers.into_iter().find(|found| found.id == info.id)
            {
                // The next dial then finds these addresses in the address book.
                let _ = node.enter(found).await;
            }
        });
    }

    /// Saves a peer's addresses to disk, if they have changed.
    async fn save_addresses(&mut self, peer: Peer, address: &Address) {
        let (Some(file), Ok(Some(info))) = (&self.file, self.node.peer(peer).await) else {
            return;
        };
        let line = address_list(&info);
        let entry = (Arc::clone(address), line);
        if entry.1.is_empty() || self.saved.contains(&entry) {
            return;
        }
        self.saved.retain(|(saved, _)| saved != address);
        self.saved.push(entry);
        let excess = self.saved.len().saturating_sub(MAX_SAVED);
        self.saved.drain(..excess);
        let lines = self.saved.iter().map(|(_, line)| format!("{line}\n"));
        // If this fails, peers are looked up at the addresses that other peers know.
        super::ports::save(file, lines.collect()).await;
    }

    /// Reports this node's advertised addresses if they have changed.
    async fn check_addresses(&mut self) -> Option<Signal> {
        let status = self.node.status().await.ok()?;
        let info = PeerInfo {
            id: status.id,
            // The addresses that the node puts in file-sharing tickets, including LAN addresses.
            addresses: status.invitation,
        };
        let all = address_list(&info);
        let hints: Vec<String> = all.split(',').take(MAX_HINTS).map(str::to_owned).collect();
        let is_new = !all.is_empty() && hints != self.hints;
        self.hints.clone_from(&hints);
        is_new.then_some(Signal::Hints(hints))
    }
}

/// Returns whether `text` is an address of this transport that names a peer ID.
pub(crate) fn is_address(text: &str) -> bool {
    info(text).is_some()
}

/// Parses a multiaddr that names no peer.
fn without_id(text: &str) -> Option<Multiaddr> {
    let lacks_id = !text.is_empty() && !text.contains("/p2p/");
    lacks_id.then(|| text.parse().ok())?
}

/// Parses a comma-separated list of one peer's addresses.
fn info(text: &str) -> Option<PeerInfo> {
    let mut all: Option<PeerInfo> = None;
    for address in text.split(',') {
        let info = PeerInfo::at(&address.parse().ok()?)?;
        match &mut all {
            Some(all) if all.id == info.id => all.addresses.extend(info.addresses),
            Some(_) => return None,
            None => all = Some(info),
        }
    }
    let mut all = all?;
    // A bare peer ID cannot be dialled, but the node may know an address for it.
    all.addresses
        .retain(|multiaddr| !multiaddr.to_string().starts_with("/p2p/"));
    Some(all)
}

/// Returns `/p2p/ID`, which is enough for a peer that has been connected before.
pub(crate) fn id_address(info: &PeerInfo) -> Address {
    format!("/p2p/{}", info.id).into()
}

/// Returns all addresses of a peer, separated by commas.
pub(crate) fn address_list(info: &PeerInfo) -> String {
    let id = &info.id;
    let whole = info.addresses.iter().map(|address| {
        let address = address.to_string();
        // A relayed address also contains the relay's ID, so only the suffix is checked.
        if address.ends_with(&format!("/p2p/{id}")) {
            address
        } else {
            format!("{address}/p2p/{id}")
        }
    });
    whole.collect::<Vec<_>>().join(",")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_address_list_must_name_exactly_one_peer() {
        let [alice, bob] = [
            "12D3KooWQ8mzfHEfVuQKgQPPFGUvNhqcKWjGUhWVAbqYjCrCjTpm",
            "12D3KooWDpJ7As7BWAwRMfu1VU2WCqNjvq387JEYKDBj4kx6nXTN",
        ];
        let two = format!("/ip4/10.0.0.1/tcp/1/p2p/{alice},/ip4/10.0.0.2/tcp/1/p2p/{alice}");
        let read = info(&two).unwrap();
        assert_eq!(
            (read.addresses.len(), address_list(&read)),
            (2, two.clone())
        );
        assert_eq!(&*id_address(&read), format!("/p2p/{alice}"));
        let known = info(&format!("/p2p/{alice}")).unwrap();
        assert!(known.addresses.is_empty());
        assert!(info(&format!("{two},/p2p/{bob}")).is_none());
        assert!(info("/ip4/10.0.0.1/tcp/1").is_none() && info("").is_none());
    }
}
