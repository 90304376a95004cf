//! [`PeerCache`]: DHT servers that answered in earlier runs, for when no entry (bootstrap) peer
//! does.
//!
//! A routing table is dense around the node's own id and around the keys that it has looked up.
//! Dialling it again would let observers correlate two runs. So the file holds at most two peers of
//! each 32nd of the key space, none from the region of the node's own id, and no timestamps. Each
//! run dials another random part of it.
//!
//! Each line has a network's tag and a multiaddr. The tag derives from the entry peers, so that a
//! node with its own entry peers never dials a peer of the public network.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};

use libp2p::multiaddr::Protocol;
use libp2p::{Multiaddr, PeerId};
use peerglass_core::Key;

use crate::profile::AMINO;
use crate::scope::{Scope, ip_of};
use crate::status::{ContactInfo, PeerInfo, peer_id_of, without_peer_suffix};
use crate::way::is_quic;

const FILE: &str = "ipfs_peers";
/// The number of leading bits of a key that select its region of the key space.
const REGION_BITS: u8 = 5;
/// The number of peers cached per region.
const PER_REGION: usize = 2;
/// The number of cached peers that one join dials.
const DIALS_PER_JOIN: usize = 16;
/// Maximum number of lines kept for other networks.
const OTHER_LINES: usize = 512;

#[derive(Clone, Debug)]
pub(crate) struct PeerCache {
    file: PathBuf,
    /// The first word of this network's lines: `public`, or a hash of its bootstrap addresses.
    tag: String,
}

impl PeerCache {
    /// Returns the cache in `directory` of the network with these `entry` peers.
    pub(crate) fn new(directory: &Path, entry: &[Multiaddr]) -> Self {
        let mut entry = Vec::from_iter(entry.iter().map(Multiaddr::to_string));
        // The public network has a fixed tag, because its bootstrap list changes between releases.
        let is_public = entry == AMINO;
        entry.sort_unstable();
        let tag = match is_public {
            true => "public".to_owned(),
            false => blake3::hash(entry.join(" ").as_bytes()).to_hex()[..16].to_owned(),
        };
        let file = directory.join(FILE);
        Self { file, tag }
    }

    /// Returns the addresses of a random sample of the cached peers.
    pub(super) async fn sample(self) -> Vec<Multiaddr> {
        let peers = crate::blocking(move || shuffled(self.read().0)).await;
        peers
            .iter()
            .take(DIALS_PER_JOIN)
            .flat_map(dialable)
            .collect()
    }

    /// Remembers `contacts`, in preference to earlier ones.
    pub(super) async fn add(self, contacts: Vec<ContactInfo>) {
        let far = contacts
            .into_iter()
            .filter(|contact| contact.bucket < REGION_BITS.into());
        let contacts = Vec::from_iter(far.map(|it| it.peer).filter(|it| !dialable(it).is_empty()));
        if !contacts.is_empty() {
            // A write error is ignored, because the cache is optional.
            let _ = crate::blocking(move || self.write(contacts)).await;
        }
    }

    /// Returns the peers of this network, and the lines of others. Damaged lines are skipped.
    fn read(&self) -> (Vec<PeerInfo>, Vec<String>) {
        let bytes = std::fs::read(&self.file).unwrap_or_default();
        let mut ours = BTreeMap::<PeerId, Vec<_>>::new();
        let mut others = Vec::new();
        for line in String::from_utf8_lossy(&bytes).lines() {
            let Some((tag, Ok(address))) = line.split_once(' ').map(|it| (it.0, it.1.parse()))
            else {
                continue;
            };
            match peer_id_of(&address) {
                Some(id) if tag == self.tag => ours
                    .entry(id)
                    .or_default()
                    .push(without_peer_suffix(&address)),
                _ => others.push(line.to_owned()),
            }
        }
        let info = |(id, addresses)| PeerInfo { id, addresses };
        (ours.into_iter().map(info).collect(), others)
    }

    fn write(&self, contacts: Vec<PeerInfo>) -> std::io::Result<()> {
        let (earlier, others) = self.read();
        let mut regions = BTreeMap::<u8, BTreeMap<PeerId, PeerInfo>>::new();
        for peer in shuffled(contacts).into_iter().chain(earlier) {
            let region = regions.entry(region_of(&peer.id)).or_default();
            if region.len() < PER_REGION {
                region.entry(peer.id).or_insert(peer);
            }
        }
        let addresses = regions
            .values()
            .flat_map(BTreeMap::values)
            .flat_map(dialable);
        let lines = addresses.map(|address| format!("{} {address}", self.tag));
        let lines = lines.chain(others.into_iter().take(OTHER_LINES));
        let text = String::from_iter(lines.map(|line| line + "\n"));
        peerglass_store::private::replace(&self.file, text.as_bytes())
    }
}

fn region_of(id: &PeerId) -> u8 {
    Key::of(&id.to_bytes()).to_bytes()[0] >> (8 - REGION_BITS)
}

/// Returns the best public address of `peer` for each transport and IP version. DNS names are left
/// out: their owner would see each lookup.
fn dialable(peer: &PeerInfo) -> Vec<Multiaddr> {
    let mut kinds = BTreeMap::new();
    for address in peer.addresses.iter().filter(|it| Scope::Public.admits(it)) {
        if let Some(ip) = ip_of(address) {
            let kind = kinds.entry((ip.is_ipv6(), is_quic(address)));
            kind.or_insert_with(|| address.clone().with(Protocol::P2p(peer.id)));
        }
    }
    kinds.into_values().collect()
}

fn shuffled(mut peers: Vec<PeerInfo>) -> Vec<PeerInfo> {
    peers.sort_by_cached_key(|_| getrandom::u64().unwrap_or_default());
    peers
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use super::*;

    fn contacts(address: &str, bucket: usize, count: usize) -> Vec<ContactInfo> {
        let peer = || PeerInfo {
            id: PeerId::random(),
            addresses: vec![address.parse().unwrap()],
        };
        let peers = std::iter::repeat_with(peer).take(count);
        peers.map(|peer| ContactInfo { peer, bucket }).collect()
    }

    #[tokio::test]
    async fn the_neighbours_of_an_id_are_left_out_and_two_runs_dial_different_peers() {
        let directory = tempfile::tempdir().unwrap();
        let peer_cache = PeerCache::new(directory.path(), &[]);
        for _ in 0..3 {
            let near = contacts("/ip4/11.0.0.1/tcp/1", 5, 2000);
            let far = contacts("/ip4/11.0.0.2/tcp/1", 4, 2000);
            peer_cache.clone().add([near, far].concat()).await;
        }
        let mut regions = Vec::from_iter(peer_cache.read().0.iter().map(|it| region_of(&it.id)));
        regions.sort_unstable();
        assert_eq!(regions, Vec::from_iter((0..64).map(|n| n / 2)));
        assert!(
            !std::fs::read_to_string(&peer_cache.file)
                .unwrap()
                .contains("11.0.0.1")
        );
        let first = BTreeSet::from_iter(peer_cache.clone().sample().await);
        assert_eq!(first.len(), DIALS_PER_JOIN);
        assert_ne!(first, BTreeSet::from_iter(peer_cache.sample().await));
    }

    #[tokio::test]
    async fn a_node_dials_only_public_peers_that_it_met_through_the_same_entry_peers() {
        let directory = tempfile::tempdir().unwrap();
        let public = PeerCache::new(directory.path(), &AMINO.map(|it| it.parse().unwrap()));
        let own = PeerCache::new(directory.path(), &[AMINO[0].parse().unwrap()]);
        std::fs::write(&public.file, b"\xff\npublic nonsense\n").unwrap();
        for address in ["/ip4/11.0.0.1/tcp/1", "/ip4/10.0.0.1/tcp/1", "/dns/a/tcp/1"] {
            public.clone().add(contacts(address, 0, 1)).await;
        }
        assert_eq!(own.clone().sample().await, []);
        own.add(contacts("/ip4/11.0.0.2/tcp/1", 0, 1)).await;
        let dialled = Vec::from_iter(public.sample().await.iter().map(ip_of));
        assert_eq!(dialled, ["11.0.0.1".parse().ok()]);
    }
}
