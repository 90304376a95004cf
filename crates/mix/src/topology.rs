//! [`Topology`]: the nodes that are up, as one peer sees them, and the [`Status`] that follows.
//!
//! A client learns of nodes only through its provider, which could withhold the descriptors of
//! honest mixes. A client therefore sends nothing unless it sees more than half of all mixes.

use core::time::Duration;
use std::collections::BTreeMap;

use peerglass_core::{Peer, Time};
use thiserror::Error;

use crate::config::Config;
use crate::descriptor::Descriptor;
use crate::directory::{LAYERS, Role};
use crate::rng::SecretRng;
use crate::sphinx::Hop;

/// The state of the network, as one peer sees it.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
#[non_exhaustive]
pub struct Status {
    /// The number of clients that are online, as their providers report it. It is an upper bound:
    /// one attacker can run many clients.
    pub anonymity_set: usize,
    /// The number of mixes that are up.
    pub mixes: usize,
    /// The reason why no message can be sent, if any.
    pub problem: Option<Problem>,
}

/// The reason why no message can be sent.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Error)]
#[non_exhaustive]
pub enum Problem {
    /// The directory has expired.
    #[error("the directory has expired: get a new one from its authority, or check the clock")]
    Expired,
    /// The client has no connection to its provider.
    #[error("the provider does not answer: check that it runs with the same directory")]
    NoProvider,
    /// A layer has no mix that is up, or half of all mixes are down.
    #[error(
        "too few mixes: {up} of {listed} are up, but more than half are needed, and one in each \
         layer. Start the others, or check the clock"
    )]
    #[non_exhaustive]
    TooFewMixes {
        /// The number of mixes that are up.
        up: usize,
        /// The number of mixes in the directory.
        listed: usize,
    },
    /// Fewer clients are online than [`Config::min_anonymity_set`].
    #[error(
        "the anonymity set is too small: {size} of the {needed} required clients are online. \
         Messages wait until more have joined"
    )]
    #[non_exhaustive]
    SmallAnonymitySet {
        /// The number of clients that are online.
        size: usize,
        /// The configured minimum.
        needed: usize,
    },
}

/// The latest descriptor of each node, and when it arrived.
#[derive(Default)]
pub(crate) struct Topology(BTreeMap<Peer, (Descriptor, Time)>);

/// A path through the three layers to a provider.
#[derive(Default)]
pub(crate) struct Route {
    pub(crate) peers: Vec<Peer>,
    /// The delay at each mix.
    pub(crate) delays: Vec<Duration>,
    pub(crate) hops: Vec<Hop>,
}

impl Topology {
    /// Stores a descriptor if it is authentic and not outdated. Returns whether it was stored.
    pub(crate) fn insert(&mut self, descriptor: &Descriptor, now: Time, config: &Config) -> bool {
        let directory = &config.directory;
        let Some(node) = directory.find(&descriptor.node) else {
            return false;
        };
        let known = self.0.get(&node).map(|(known, _)| known);
        let is_new = known.is_none_or(|it| it.issued <= descriptor.issued && it != descriptor);
        let key = directory.entries()[node.index()].key();
        let is_accepted = is_new && descriptor.is_signed_by(key, directory);
        if is_accepted {
            self.0.insert(node, (descriptor.clone(), now));
        }
        is_accepted
    }

    /// Forgets the nodes that have been silent for too long.
    pub(crate) fn expire(&mut self, now: Time, config: &Config) {
        self.0
            .retain(|_, (_, last_seen)| now.since(*last_seen) <= config.timeout());
    }

    pub(crate) fn contains(&self, node: Peer) -> bool {
        self.0.contains_key(&node)
    }

    pub(crate) fn descriptors(&self) -> impl Iterator<Item = &Descriptor> {
        self.0.values().map(|(descriptor, _)| descriptor)
    }

    pub(crate) fn status(&self, now: Time, config: &Config) -> Status {
        let directory = &config.directory;
        let layers = self.layers(directory.epoch_at(now), config);
        let up = layers.iter().map(Vec::len).sum();
        let listed = directory.with_role(Role::Mix).len();
        let providers = directory.with_role(Role::Provider).into_iter();
        let clients = providers.filter_map(|node| Some(self.0.get(&node)?.0.clients as usize));
        let size = clients.fold(0, usize::saturating_add);
        let needed = config.min_anonymity_set;
        let problem = if now >= directory.expires() {
            Some(Problem::Expired)
        } else if up * 2 <= listed || layers.iter().any(Vec::is_empty) {
            Some(Problem::TooFewMixes { up, listed })
        } else {
            (size < needed).then_some(Problem::SmallAnonymitySet { size, needed })
        };
        Status {
            anonymity_set: size,
            mixes: up,
            problem,
        }
    }

    /// Picks a random mix from each layer, and samples a delay for each. Returns `None` if a layer
    /// or `provider` is down.
    pub(crate) fn route(
        &self,
        provider: Peer,
        epoch: u64,
        config: &Config,
        rng: &mut SecretRng,
    ) -> Option<Route> {
        let mut route = Route::default();
        let traffic = config.directory.traffic();
        for layer in self.layers(epoch, config) {
            let mix = *rng.pick(&layer)?;
            let delay = rng.exponential(traffic.delay).min(traffic.max_delay());
            route.hops.push(self.hop(mix, epoch, delay)?);
            route.peers.push(mix);
            route.delays.push(delay);
        }
        route.hops.push(self.hop(provider, epoch, Duration::ZERO)?);
        route.peers.push(provider);
        Some(route)
    }

    /// Returns those of `nodes` that are up and have a key for `epoch`.
    pub(crate) fn usable(&self, mut nodes: Vec<Peer>, epoch: u64) -> Vec<Peer> {
        nodes.retain(|node| self.hop(*node, epoch, Duration::ZERO).is_some());
        nodes
    }

    fn layers(&self, epoch: u64, config: &Config) -> [Vec<Peer>; LAYERS] {
        config
            .directory
            .layers(epoch)
            .map(|layer| self.usable(layer, epoch))
    }

    fn hop(&self, node: Peer, epoch: u64, delay: Duration) -> Option<Hop> {
        let (descriptor, _) = self.0.get(&node)?;
        Some(Hop::new(descriptor.node, descriptor.key(epoch)?, delay))
    }
}
