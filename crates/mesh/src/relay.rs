//! Relaying: controlled flooding.
//!
//! A broadcast waits for a random delay, and is then sent on the links on which no copy has arrived
//! meanwhile. The more links a peer has, the less it adds to a flood:
//!
//! | links | ttl cut to | delay |
//! |---|---|---|
//! | up to 2 | 7 | 10 to 40 ms |
//! | 3 to 5 | 6; announces 7 | 60 to 150 ms |
//! | 6 to 9 | 5 | 80 to 180 ms |
//! | 10 or more | 5 | 100 to 220 ms |
//!
//! Public messages have a smaller fanout: they go to a subset of the links, and a second copy
//! cancels the relay. Sync repairs the gaps that this leaves. Not every other client syncs, so only
//! links to Peerglass peers are left out.
//!
//! A directed packet goes straight to its recipient if that is a neighbour, and is flooded
//! otherwise. It is not delayed: the last handshake message must stay ahead of the first
//! ciphertext. If there is no link to forward it on, it waits in a queue (the *spool*) for its
//! recipient to connect.

use core::time::Duration;
use std::collections::{BTreeMap, VecDeque};

use peerglass_core::{Cx, Peer, Time};

use crate::links::Link;
use crate::radio::Role;
use crate::wire::{MAX_TTL, Packet, kind};
use crate::{Config, Mesh, PeerId, Timer};

/// The number of links from which a peer counts as being in a dense part of the mesh.
pub(crate) const DENSE: usize = 6;

const SPOOL_LIFETIME: Duration = Duration::from_secs(60);

/// Packets of other peers that wait to be passed on.
#[derive(Default)]
pub(crate) struct Relays {
    delayed: BTreeMap<u64, Delayed>,
    /// Directed packets with the time of their arrival, oldest first.
    spool: VecDeque<(Time, Packet)>,
}

struct Delayed {
    packet: Packet,
    /// The links on which the packet has arrived.
    sources: Vec<Peer>,
}

impl Relays {
    pub(crate) fn note_duplicate(&mut self, id: u64, link: Peer) {
        if let Some(delayed) = self.delayed.get_mut(&id)
            && !delayed.sources.contains(&link)
        {
            delayed.sources.push(link);
        }
    }

    fn can_delay(&self, packet: &Packet, config: &Config) -> bool {
        let bytes: usize = self.delayed.values().map(|it| it.packet.size()).sum();
        self.delayed.len() < config.max_relays && bytes + packet.size() <= config.max_relay_bytes
    }

    /// Adds a packet to the spool, and drops the oldest ones beyond its bounds.
    fn spool(&mut self, packet: Packet, cx: &Cx<'_, Mesh>) {
        self.spool.push_back((cx.now(), packet));
        let mut bytes: usize = self.spool.iter().map(|(_, packet)| packet.size()).sum();
        while (self.spool.len() > cx.config().max_relays || bytes > cx.config().max_relay_bytes)
            && let Some((_, oldest)) = self.spool.pop_front()
        {
            bytes -= oldest.size();
        }
    }
}

impl Mesh {
    pub(crate) fn relay_broadcast(
        &mut self,
        link: Peer,
        id: u64,
        mut packet: Packet,
        cx: &mut Cx<'_, Self>,
    ) {
        let degree = self.links.degree();
        if packet.ttl <= 1 || degree < 2 || !self.relays.can_delay(&packet, cx.config()) {
            return;
        }
        let (max_ttl, shortest, longest) = match degree {
            ..=2 => (MAX_TTL, 10, 40),
            3..DENSE if packet.kind == kind::ANNOUNCE => (MAX_TTL, 60, 150),
            3..DENSE => (6, 60, 150),
            DENSE..10 => (5, 80, 180),
            10.. => (5, 100, 220),
        };
        packet.ttl = packet.ttl.min(max_ttl) - 1;
        packet.is_sync_reply = false;
        let sources = vec![link];
        self.relays.delayed.insert(id, Delayed { packet, sources });
        let [shortest, longest] = [shortest, longest].map(Duration::from_millis);
        let delay = cx.rng().duration(shortest, longest);
        cx.wake_in(delay, Timer::Relay(id));
    }

    pub(crate) fn on_relay_timer(&mut self, id: u64, cx: &mut Cx<'_, Self>) {
        if let Some(Delayed { packet, sources }) = self.relays.delayed.remove(&id) {
            self.flood(&packet, sources, cx);
        }
    }

    /// Sends a broadcast that has come from `sources`, or from this peer if there are none.
    pub(crate) fn flood(&mut self, packet: &Packet, sources: Vec<Peer>, cx: &mut Cx<'_, Self>) {
        let mut skipped = sources;
        if packet.kind == kind::MESSAGE {
            let is_cancelled =
                cx.config().cancel_duplicates && skipped.len() > 1 && self.links.degree() > 2;
            for role in [Role::Central, Role::Peripheral] {
                let mut optional: Vec<Peer> = (self.links.iter())
                    .filter(|link| link.role == role && !skipped.contains(&link.handle))
                    .filter(|link| link.neighbour.is_some_and(|id| self.peers.is_peerglass(id)))
                    .map(|link| link.handle)
                    .collect();
                cx.rng().shuffle(&mut optional);
                let kept = if is_cancelled {
                    0
                } else {
                    fanout(optional.len())
                };
                skipped.extend(optional.into_iter().skip(kept));
            }
        }
        let is_chosen = |link: &Link| !skipped.contains(&link.handle);
        self.links.send(packet, &is_chosen, cx);
    }

    pub(crate) fn relay_directed(&mut self, link: Peer, mut packet: Packet, cx: &mut Cx<'_, Self>) {
        if packet.ttl <= 1 {
            return;
        }
        packet.ttl -= 1;
        if !self.route(&packet, Some(link), cx) {
            self.relays.spool(packet, cx);
        }
    }

    /// Sends a directed packet towards its recipient. Returns whether a link took it.
    pub(crate) fn route(
        &mut self,
        packet: &Packet,
        source: Option<Peer>,
        cx: &mut Cx<'_, Self>,
    ) -> bool {
        let hops = [packet.addressee(), self.next_on_route(packet)];
        let next = (hops.into_iter().flatten()).find(|&id| self.links.is_neighbour(id));
        let is_chosen =
            |link: &Link| Some(link.handle) != source && (next.is_none() || link.neighbour == next);
        self.links.send(packet, &is_chosen, cx)
    }

    /// Returns the next hop of the source route that the sender may have chosen.
    fn next_on_route(&self, packet: &Packet) -> Option<PeerId> {
        let own = packet.route.iter().position(|&hop| hop == self.id());
        packet.route.get(own.map_or(0, |index| index + 1)).copied()
    }

    /// Sends a new neighbour the spooled packets that are addressed to it.
    pub(crate) fn flush_spool(&mut self, link: Peer, neighbour: PeerId, cx: &mut Cx<'_, Self>) {
        self.relays.spool.retain(|(arrived, packet)| {
            let is_unexpired = cx.now().since(*arrived) < SPOOL_LIFETIME;
            let is_due = is_unexpired && packet.addressee() == Some(neighbour);
            if is_due {
                self.links.send_on(link, packet, cx);
            }
            is_unexpired && !is_due
        });
    }
}

/// Returns how many of `links` links of one role get a public message: ⌈log₂ links⌉ + 1.
fn fanout(links: usize) -> usize {
    links.next_power_of_two().ilog2() as usize + 1
}
