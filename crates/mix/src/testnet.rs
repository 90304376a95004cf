//! [`Testnet`]: a whole network from one seed, for simulations and tests.

use core::time::Duration;

use peerglass_core::{Peer, Time};

use crate::address::Address;
use crate::client::Client;
use crate::config::Config;
use crate::directory::{Directory, DirectoryError, Entry, MAX_NODES, Role};
use crate::identity::{Identity, PublicKey};
use crate::loopix::Loopix;
use crate::rng::{SecretRng, hash};
use crate::traffic::Traffic;

/// A network whose keys all follow from a seed, and so protect nothing.
///
/// The first peers are the mixes and the next ones the providers. All later peers are clients,
/// which are spread evenly over the providers.
#[derive(Clone, Debug)]
pub struct Testnet {
    seed: u64,
    directory: Directory,
}

impl Testnet {
    /// Creates a network whose directory never expires.
    ///
    /// # Errors
    ///
    /// As [`Directory::sign`].
    pub fn new(
        seed: u64,
        providers: u32,
        mixes: u32,
        traffic: Traffic,
        epoch: Duration,
    ) -> Result<Self, DirectoryError> {
        let entry = |node: u32| {
            let role = if node < mixes {
                Role::Mix
            } else {
                Role::Provider
            };
            let key = Identity::new(secret(seed, "key", Peer(node))).public();
            Entry::new(role, key, &format!("p{node}.invalid:1"))
        };
        let nodes = (0..mixes.saturating_add(providers)).take(MAX_NODES + 1);
        let entries = nodes.map(entry).collect::<Result<_, _>>()?;
        let authority = Identity::new(secret(seed, "authority", Peer(0)));
        let directory = Directory::sign(&authority, entries, traffic, epoch, Time::MAX)?;
        Ok(Self { seed, directory })
    }

    /// Returns the default parameters for this network.
    #[must_use]
    pub fn config(&self) -> Config {
        Config::new(self.directory.clone())
    }

    /// Creates the node or client with this handle.
    #[must_use]
    pub fn peer(&self, peer: Peer) -> Loopix {
        let (key, rng) = self.secrets(peer);
        match self.directory.entry(peer) {
            Some(_) => Loopix::node(Identity::new(key), rng),
            None => Loopix::client(key, self.provider(peer), rng),
        }
    }

    /// Returns the address of a client.
    #[must_use]
    pub fn address(&self, client: Peer) -> Address {
        let (key, rng) = self.secrets(client);
        Client::new(key, self.provider(client), rng).address()
    }

    fn secrets(&self, peer: Peer) -> ([u8; 32], SecretRng) {
        let rng = SecretRng::new(secret(self.seed, "rng", peer));
        (secret(self.seed, "key", peer), rng)
    }

    fn provider(&self, client: Peer) -> PublicKey {
        let providers = self.directory.with_role(Role::Provider);
        let provider = providers[client.index() % providers.len()];
        self.directory.entries()[provider.index()].key()
    }
}

fn secret(seed: u64, name: &str, peer: Peer) -> [u8; 32] {
    hash(
        "testnet",
        &[&seed.to_be_bytes(), &peer.0.to_be_bytes(), name.as_bytes()],
    )
}
