//! [`Node`]: a mix or a provider.
//!
//! Both remove one layer from each packet. A mix then holds it for the delay that its sender chose,
//! and a provider puts it into a mailbox. Both send their descriptor to every other node, and a
//! provider passes all descriptors on to its clients.

use core::time::Duration;
use std::collections::BTreeMap;

use peerglass_core::{Peer, Show};

use crate::descriptor::Descriptor;
use crate::directory::Role;
use crate::epochs::EpochKeys;
use crate::event::{Event, Reason, Timer};
use crate::identity::Identity;
use crate::loopix::Context;
use crate::mailboxes::{self, Mailboxes};
use crate::rng::SecretRng;
use crate::sphinx::{Next, Packet, SecretKey};
use crate::topology::{Status, Topology};
use crate::wire::Message;

pub(crate) struct Node {
    identity: Identity,
    rng: SecretRng,
    keys: EpochKeys,
    topology: Topology,
    /// The packets that are being delayed, by arrival number, each with its next hop.
    pool: BTreeMap<u64, (Peer, Packet)>,
    /// The arrival number of the latest packet in the pool.
    arrivals: u64,
    mailboxes: Mailboxes,
    /// A mix's layer, counted from 1. Only shown in replays of a run.
    layer: Option<usize>,
}

impl Node {
    pub(crate) fn new(identity: Identity, mut rng: SecretRng) -> Self {
        Self {
            identity,
            keys: EpochKeys::new(&mut rng),
            rng,
            topology: Topology::default(),
            pool: BTreeMap::new(),
            arrivals: 0,
            mailboxes: Mailboxes::default(),
            layer: None,
        }
    }

    /// Forgets everything but the identity, as a real node does when it restarts. `incarnation`
    /// differs at every start, so that the new keys do too.
    pub(crate) fn start(&mut self, incarnation: &[u8]) {
        self.rng.absorb(incarnation);
        *self = Self::new(self.identity.clone(), SecretRng::new(self.rng.bytes()));
    }

    pub(crate) fn on_message(
        &mut self,
        from: Peer,
        message: Message,
        cx: &mut Context<'_>,
    ) -> Result<(), Reason> {
        let directory = &cx.config().directory;
        let is_from_node = directory.entry(from).is_some();
        let is_provider = directory.has_role(cx.me(), Role::Provider);
        match message {
            _ if cx.now() >= directory.expires() => Err(Reason::NoRoute),
            Message::Packet(packet) if is_from_node => self.process(&packet, is_provider, cx),
            Message::Descriptor(descriptor) if directory.find(&descriptor.node) == Some(from) => {
                self.learn(&descriptor, cx);
                Ok(())
            }
            Message::Attach { mailbox, proof } if is_provider && !is_from_node => {
                self.attach(from, mailbox, &proof, cx)
            }
            Message::Submit { first_hop, packet } if self.mailboxes.is_attached(from) => {
                let mix = directory.find(&first_hop);
                let mix = mix.filter(|node| directory.has_role(*node, Role::Mix));
                cx.send(mix.ok_or(Reason::NoRoute)?, Message::Packet(packet));
                Ok(())
            }
            _ => Err(Reason::Invalid),
        }
    }

    pub(crate) fn on_timer(&mut self, timer: Timer, cx: &mut Context<'_>) {
        match timer {
            Timer::Refresh => self.refresh(cx),
            Timer::Retry(node) => cx.send(node, (&self.descriptor(cx)).into()),
            Timer::Release(number) => {
                if let Some((next, packet)) = self.pool.remove(&number) {
                    cx.send(next, Message::Packet(packet));
                }
            }
            Timer::Send | Timer::Loop => {}
        }
    }

    pub(crate) fn on_unreachable(&mut self, peer: Peer) {
        self.mailboxes.detach(peer);
    }

    pub(crate) fn status(&self, cx: &Context<'_>) -> Status {
        self.topology.status(cx.now(), cx.config())
    }

    pub(crate) fn pool(&self) -> usize {
        self.pool.len()
    }

    pub(crate) fn clients(&self) -> impl Iterator<Item = Peer> {
        self.mailboxes.clients()
    }

    pub(crate) fn show(&self, show: &mut Show<'_>) {
        if let Some(layer) = self.layer {
            show.value("layer", layer);
            show.value("pool", self.pool());
        } else {
            show.value("clients", self.clients().count());
        }
    }

    fn process(
        &mut self,
        packet: &Packet,
        is_provider: bool,
        cx: &mut Context<'_>,
    ) -> Result<(), Reason> {
        let config = cx.config();
        let input = packet.id();
        let pool = self.pool();
        let next = self
            .keys
            .process(packet, config.directory.epoch_at(cx.now()));
        if self.keys.replace_full(config.replay_cache, &mut self.rng) {
            self.publish(cx);
        }
        let Next::Forward {
            address,
            delay,
            packet,
        } = next?
        else {
            return Err(if is_provider {
                Reason::Cover
            } else {
                Reason::Invalid
            });
        };
        let output = packet.id();
        let delay = if is_provider { Duration::ZERO } else { delay };
        if is_provider {
            self.mailboxes.deliver(&address, packet, cx)?;
        } else {
            self.add_to_pool(&address, delay, packet, cx)?;
        }
        cx.emit(Event::Mixed {
            input,
            output,
            delay,
            pool,
        });
        Ok(())
    }

    /// Adds a packet to the pool, to be forwarded to the node with the key `next` after `delay`.
    fn add_to_pool(
        &mut self,
        next: &[u8; 32],
        delay: Duration,
        packet: Packet,
        cx: &mut Context<'_>,
    ) -> Result<(), Reason> {
        let config = cx.config();
        let next = config.directory.find(next).filter(|next| *next != cx.me());
        let next = next.ok_or(Reason::NoRoute)?;
        // A sender could otherwise keep the pool full with a few packets a second.
        if delay > config.directory.traffic().max_delay() {
            return Err(Reason::Invalid);
        }
        if self.pool.len() >= config.pool {
            return Err(Reason::Full);
        }
        self.arrivals += 1;
        self.pool.insert(self.arrivals, (next, packet));
        cx.wake_in(delay, Timer::Release(self.arrivals));
        Ok(())
    }

    fn attach(
        &mut self,
        client: Peer,
        mailbox: [u8; 32],
        proof: &[u8; 32],
        cx: &mut Context<'_>,
    ) -> Result<(), Reason> {
        let key = SecretKey::new(self.identity.exchange_secret());
        mailboxes::verify(&key, mailbox, proof)?;
        let Some(waiting) = self.mailboxes.attach(client, mailbox, cx)? else {
            return Ok(());
        };
        // The provider's own descriptor is sent last, and so marks the end of the list.
        let me = self.identity.public().to_bytes();
        for is_own in [false, true] {
            let descriptors = self.topology.descriptors();
            for descriptor in descriptors.filter(|it| (it.node == me) == is_own) {
                cx.send(client, descriptor.into());
            }
        }
        for packet in waiting {
            cx.send(client, Message::Packet(packet));
        }
        Ok(())
    }

    fn refresh(&mut self, cx: &mut Context<'_>) {
        let now = cx.now();
        let config = cx.config();
        self.keys.rotate(now, &config.directory, &mut self.rng);
        self.topology.expire(now, config);
        self.mailboxes.expire(now, config);
        let layers = config.directory.layers(config.directory.epoch_at(now));
        let layer = layers.iter().position(|layer| layer.contains(&cx.me()));
        self.layer = layer.map(|at| at + 1);
        self.publish(cx);
    }

    fn publish(&mut self, cx: &mut Context<'_>) {
        let descriptor = self.descriptor(cx);
        let me = cx.me();
        for (node, _) in cx
            .config()
            .directory
            .nodes()
            .filter(|(node, _)| *node != me)
        {
            cx.send(node, (&descriptor).into());
        }
        self.learn(&descriptor, cx);
    }

    /// Stores a descriptor and, if it is new and valid, forwards it to the attached clients.
    fn learn(&mut self, descriptor: &Descriptor, cx: &mut Context<'_>) {
        if self.topology.insert(descriptor, cx.now(), cx.config()) {
            // A limited uplink sends the copies in turn, which must not favour low numbers.
            let mut clients = Vec::from_iter(self.clients());
            clients.sort_by_cached_key(|client| cx.acquaintances().key_high(*client));
            for client in clients {
                cx.send(client, descriptor.into());
            }
        }
    }

    fn descriptor(&self, cx: &Context<'_>) -> Descriptor {
        let directory = &cx.config().directory;
        let clients = self.clients().count() as u32;
        Descriptor::sign(
            &self.identity,
            directory,
            cx.now(),
            clients,
            self.keys.public(),
        )
    }
}
