//! A content-addressable network: `protocol = "can"`.
//!
//! Ratnasamy et al., *A Scalable Content-Addressable Network* (2001), section 2. Keys are points in
//! a d-dimensional torus. Each node owns a zone of it and knows only the owners of the adjacent
//! zones. A lookup goes to the neighbour that is closest to its point, which takes (d/4)·n^(1/d)
//! hops on an even grid.
//!
//! ```text
//!   ┌─────┬─────┐                                                ┌─────┬──┬──┐
//!   │ p0  │ p1 ×│   p3 looks up the point ×, and sends JOIN to   │ p0  │p1│p3│
//!   ├─────┴─────┤   its owner. p1 hands over half of its zone    ├─────┴──┴──┤
//!   │    p2     │   (WELCOME) and tells its neighbours (UPDATE). │    p2     │
//!   └───────────┘                                                └───────────┘
//! ```
//!
//! Updates can be lost or cross each other, so neighbours also compare their entries periodically.
//! The classic mistake is not to tell neighbours of a split: lookups then enter routing loops.
//!
//! Nodes do not leave. The takeover of a failed node's zone (section 2.3) is not implemented.

mod construction;
mod subject;
mod zone;

use std::collections::VecDeque;

use peerglass_core::internal::ShowExt;
use peerglass_core::{Cx, Describe, Message, Peer, Protocol, Show, Value};
use peerglass_lab::units::Span;
use serde::Deserialize;

use self::zone::Zone;
use crate::{explain, narrate};

/// Maximum number of lookups that a node remembers, or has pending.
const MAX_LOOKUPS: usize = 256;
/// The lowest number that the lookup of a joining node can have.
const FIRST_JOIN_LOOKUP: u64 = 1 << 32;

/// The keys of `[can]`. `docs/reference/protocols.md` lists them.
#[derive(Clone, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub(crate) struct Config {
    dimensions: usize,
    /// Whether nodes join at the points of a grid, instead of random ones.
    even: bool,
    /// Whether a node tells its neighbours that it has split its zone.
    announce_splits: bool,
    /// The interval between a node's `Refresh` messages to its neighbours.
    refresh: Span,
    /// The time limit of a lookup, and the interval between attempts to join.
    timeout: Span,
    #[serde(skip)]
    peers: u32,
}

/// One node.
#[derive(Clone, Default)]
pub(crate) struct Node {
    zone: Option<Zone>,
    neighbours: Vec<Entry>,
    /// The halves that the node has handed over, each with the neighbours that the half had then.
    splits: Vec<(Entry, Vec<Entry>)>,
    /// The point at which the node joins.
    point: Vec<f64>,
    bootstrap: Vec<Peer>,
    /// The node that was asked for a zone. Asking a second one could yield two zones.
    donor: Option<Peer>,
    /// The numbers of the node's own pending lookups.
    pending: Vec<u64>,
    /// The most recently routed lookups, by origin and number.
    routed: VecDeque<(Peer, u64)>,
}

/// A node and its last known zone.
#[derive(Clone, Message)]
pub(crate) struct Entry {
    peer: Peer,
    zone: Zone,
}

#[derive(Clone, Message)]
#[message(protocol = "can")]
pub(crate) enum Packet {
    Lookup {
        origin: Peer,
        number: u64,
        point: Vec<f64>,
        hops: u32,
    },
    /// The sender owns the point of the lookup `number`.
    Found {
        number: u64,
        hops: u32,
    },
    /// Asks for the half of the receiver's zone that contains `point`.
    Join {
        point: Vec<f64>,
    },
    /// The point has been handed over to `owner`.
    Redirect {
        owner: Peer,
    },
    Welcome {
        zone: Zone,
        neighbours: Vec<Entry>,
    },
    /// The sender's zone, and the halves that it has handed over.
    Update {
        zone: Zone,
        halves: Vec<Entry>,
    },
    /// The zone that the sender has on record for the receiver, who corrects it if it is stale.
    Refresh {
        zone: Zone,
    },
}

#[derive(Clone, Copy, Describe)]
pub(crate) enum Timer {
    /// Fires every `timeout` until the node has a zone.
    Retry,
    /// Fires every `refresh`.
    Refresh,
    /// Fires `timeout` after a lookup began.
    Timeout { number: u64 },
}

#[derive(Clone, Describe)]
pub(crate) enum Command {
    /// Joins through one of `bootstrap`. Without any, the node starts a new network.
    Join {
        bootstrap: Vec<Peer>,
    },
    Lookup {
        number: u64,
        point: Vec<f64>,
    },
}

#[derive(Clone, Describe)]
pub(crate) enum Event {
    Joining { point: Vec<f64> },
    Found { number: u64, owner: Peer, hops: u32 },
    Failed { number: u64 },
}

impl Protocol for Node {
    type Config = Config;
    type Message = Packet;
    type Timer = Timer;
    type Command = Command;
    type Event = Event;

    const REPORTS_TOPOLOGY: bool = true;

    fn start(&mut self, cx: &mut Cx<'_, Self>) {
        self.pending.clear();
        cx.wake_in(cx.config().refresh.0, Timer::Refresh);
        cx.wake_in(cx.config().timeout.0, Timer::Retry);
    }

    fn on_command(&mut self, command: Command, cx: &mut Cx<'_, Self>) {
        match command {
            Command::Join { .. } if !self.point.is_empty() => {}
            Command::Join { bootstrap } => {
                (self.point, self.bootstrap) = (construction::joining_point(cx), bootstrap);
                let point = self.point.clone();
                narrate(cx, "joins", format_args!("joins at the point {point:.2?}"));
                cx.emit(Event::Joining { point });
                if self.bootstrap.is_empty() {
                    self.zone = Some(Zone::whole(cx.config().dimensions));
                } else {
                    self.try_to_join(cx);
                }
            }
            Command::Lookup { number, .. } if self.pending.len() >= MAX_LOOKUPS => {
                cx.emit(Event::Failed { number });
            }
            Command::Lookup { number, point } => {
                self.pending.push(number);
                cx.wake_in(cx.config().timeout.0, Timer::Timeout { number });
                self.route(cx.me(), number, point, 0, cx);
            }
        }
    }

    fn on_message(&mut self, from: Peer, packet: Packet, cx: &mut Cx<'_, Self>) {
        let is_from_donor = self.zone.is_none() && self.donor == Some(from);
        match packet {
            Packet::Lookup {
                origin,
                number,
                point,
                hops,
            } => self.route(origin, number, point, hops, cx),
            Packet::Found { number, hops } => self.on_found(from, number, hops, cx),
            Packet::Join { point } => self.on_join(from, &point, cx),
            Packet::Redirect { owner } if is_from_donor => {
                self.donor = Some(owner);
                self.try_to_join(cx);
            }
            Packet::Welcome { zone, neighbours } if is_from_donor => {
                (self.zone, self.neighbours) = (Some(zone), neighbours);
                self.prune();
                self.refresh(cx);
            }
            Packet::Redirect { .. } | Packet::Welcome { .. } => {}
            Packet::Update { zone, halves } => self.on_update(from, zone, halves),
            Packet::Refresh { zone } if self.zone.as_ref() == Some(&zone) => {}
            Packet::Refresh { .. } => self.send_update(from, cx),
        }
    }

    fn on_timer(&mut self, timer: Timer, cx: &mut Cx<'_, Self>) {
        match timer {
            Timer::Retry if self.zone.is_some() => {}
            Timer::Retry => {
                self.try_to_join(cx);
                cx.wake_in(cx.config().timeout.0, timer);
            }
            Timer::Refresh => {
                self.refresh(cx);
                cx.wake_in(cx.config().refresh.0, timer);
            }
            Timer::Timeout { number } => {
                if self.take_pending(number) {
                    cx.emit(Event::Failed { number });
                }
            }
        }
    }

    fn on_unreachable(&mut self, _: Peer, _: &mut Cx<'_, Self>) {}

    fn shown_role(&self, _: Peer, _: &Config) -> Option<&'static str> {
        Some(if self.zone.is_some() {
            "owner"
        } else {
            "joining"
        })
    }

    fn peers(&self, visit: &mut dyn FnMut(Peer)) {
        let splits = self.splits.iter();
        let entries = splits.flat_map(|(half, neighbours)| neighbours.iter().chain([half]));
        let known = entries.chain(&self.neighbours).map(|entry| entry.peer);
        let origins = self.routed.iter().map(|(origin, _)| *origin);
        let others = self.bootstrap.iter().copied().chain(self.donor);
        known.chain(origins).chain(others).for_each(visit);
    }

    /// A node is drawn at the centre of its zone, by the first two coordinates.
    fn show(&self, config: &Config, show: &mut Show<'_>) {
        show.optional_role("role", self.shown_role(show.me(), config));
        let Some(zone) = &self.zone else {
            return;
        };
        let centre = zone.centre();
        let [x, y] = [0, 1].map(|axis| centre.get(axis).copied().unwrap_or(0.5));
        // Position, destination, seconds until arrival, and radio range: the node does not move.
        let position = [x, y, x, y, 0.0, 0.0];
        show.value("position", Vec::from(position.map(Value::Real)));
        show.value("zone", zone.to_string());
        let neighbours: Vec<Peer> = self.neighbours.iter().map(|entry| entry.peer).collect();
        show.bucket("neighbours", "", &neighbours, None);
        if show.is_simulated() && show.me() == Peer(0) {
            show.message_label("LOOKUP", "hop {hops}");
        }
    }
}

/// Routing (section 2.1).
impl Node {
    fn route(
        &mut self,
        origin: Peer,
        number: u64,
        point: Vec<f64>,
        hops: u32,
        cx: &mut Cx<'_, Self>,
    ) {
        if self.routed.contains(&(origin, number)) || hops > cx.config().peers {
            let why = format_args!("this lookup of {origin} has passed here before");
            return explain(cx, "drops_lookup", "drops a lookup", why);
        }
        if self.routed.len() == MAX_LOOKUPS {
            self.routed.pop_front();
        }
        self.routed.push_back((origin, number));
        let next = match &self.zone {
            Some(zone) if zone.contains(&point) => {
                if origin == cx.me() {
                    return self.on_found(origin, number, hops, cx);
                }
                return cx.send(origin, Packet::Found { number, hops });
            }
            Some(_) => self.closest_neighbour(&point),
            None => cx.rng().pick(&self.bootstrap).copied(),
        };
        if let Some(next) = next {
            let says = format_args!("routes the lookup of {point:.2?} to {next}");
            narrate(cx, "routes", says);
            let lookup = Packet::Lookup {
                origin,
                number,
                point,
                hops: hops + 1,
            };
            cx.send(next, lookup);
        }
    }

    fn closest_neighbour(&self, point: &[f64]) -> Option<Peer> {
        let distances = self.neighbours.iter();
        let distances = distances.map(|entry| (entry.zone.distance(point), entry.peer));
        Some(distances.min_by(|a, b| a.0.total_cmp(&b.0))?.1)
    }

    fn on_found(&mut self, owner: Peer, number: u64, hops: u32, cx: &mut Cx<'_, Self>) {
        if self.take_pending(number) {
            let says = format_args!("learns that {owner} owns the point, at hop {hops}");
            narrate(cx, "finds_owner", says);
            cx.emit(Event::Found {
                number,
                owner,
                hops,
            });
        } else if number >= FIRST_JOIN_LOOKUP && self.zone.is_none() && self.donor.is_none() {
            self.donor = Some(owner);
            self.try_to_join(cx);
        }
    }

    fn take_pending(&mut self, number: u64) -> bool {
        let index = self.pending.iter().position(|own| *own == number);
        index.map(|index| self.pending.remove(index)).is_some()
    }
}
