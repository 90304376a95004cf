//! The true path of every packet, joined from the events of clients and mixes.
//!
//! A packet has another id on each link, and a mix's event names both ids.

use std::collections::BTreeMap;

use peerglass_core::{Peer, Time};
use peerglass_lab::subject::Seen;
use peerglass_mix::{Event, Kind};

use super::Mixnet;

/// The number of mixes on a path.
pub(super) const LAYERS: usize = 3;

/// A packet that a client has sent.
pub(super) struct Path {
    pub(super) sent: Time,
    /// Whether it carries a message, as opposed to cover traffic.
    pub(super) is_payload: bool,
    /// The mixes that the sender chose.
    pub(super) route: Vec<Peer>,
    /// The mixes that the packet has reached.
    pub(super) hops: Vec<Hop>,
    /// The time at which its message was delivered.
    pub(super) received: Option<Time>,
}

/// A packet's stay at a mix.
pub(super) struct Hop {
    pub(super) mix: Peer,
    pub(super) arrived: Time,
    pub(super) left: Time,
    /// The number of other packets in the mix when this one arrived.
    pub(super) pool: usize,
}

/// Returns the paths of a whole run, whose first `mixes` peers are mixes. Those of the warm-up are
/// included, because their packets fill the pools.
pub(super) fn of(seen: &Seen<'_, Mixnet>, mixes: u32) -> Vec<Path> {
    let events = || {
        let peers = seen.peers.iter();
        peers.flat_map(|it| it.events.iter().map(|(at, event)| (it.peer, *at, event)))
    };
    let mut arrivals = BTreeMap::new();
    for (peer, at, event) in events() {
        if let Event::Mixed { input: id, .. } | Event::Received { packet: id, .. } = event {
            arrivals.entry(*id).or_insert((peer, at, event));
        }
    }
    let mut paths = Vec::new();
    for (_, sent, event) in events() {
        if let Event::Sent {
            packet,
            kind,
            route,
            ..
        } = event
        {
            let mut path = Path {
                sent,
                is_payload: *kind == Kind::Payload,
                route: route.iter().copied().take(LAYERS).collect(),
                hops: Vec::new(),
                received: None,
            };
            path.follow(*packet, &mut arrivals, mixes);
            paths.push(path);
        }
    }
    paths
}

impl Path {
    /// Traces the packet `id` from link to link, and fills in `hops` and `received`.
    fn follow(
        &mut self,
        mut id: u64,
        arrivals: &mut BTreeMap<u64, (Peer, Time, &Event)>,
        mixes: u32,
    ) {
        while let Some((peer, at, event)) = arrivals.remove(&id) {
            let Event::Mixed {
                output,
                delay,
                pool,
                ..
            } = event
            else {
                self.received = Some(at);
                return;
            };
            if peer.0 < mixes {
                self.hops.push(Hop {
                    mix: peer,
                    arrived: at,
                    left: at + *delay,
                    pool: *pool,
                });
            }
            id = *output;
        }
    }
}
