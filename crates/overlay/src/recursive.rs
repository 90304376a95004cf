//! Recursive Kademlia: the query is forwarded, and the response returns directly.
//!
//! Kademlia (Petar Maymounkov and David Mazières: *Kademlia: A Peer-to-peer Information System
//! Based on the XOR Metric*, IPTPS 2002) stores each item at the peers closest to its key, and
//! every peer either knows a peer closer to a given key or is the closest itself. Its lookups are
//! *iterative*: the initiator queries each hop. Here they are *recursive*: each hop forwards the
//! query. Frank Dabek and others compare the two (*Designing a DHT for Low Latency and High
//! Throughput*, NSDI 2004).
//!
//! ```text
//!   iterative   A ──▶ B ──▶ A ──▶ C ──▶ A ──▶ D ──▶ A       6 one-way trips
//!   recursive   A ──▶ B ──▶ C ──▶ D ──▶ A                   4
//! ```
//!
//! # Loss detection
//!
//! The initiator does not see the path. Each hop therefore acknowledges a query immediately, and a
//! sender that receives no acknowledgement in time tries the next best peer. This costs one message
//! per hop but no latency. If a peer fails after acknowledging, only the initiator can notice, and
//! it retries after the timeout `Config::patience`.
//!
//! # Termination
//!
//! A query ends at a peer that knows no closer one, which is responsible for the key. Because of
//! churn, the next closest peers also store the item. If the peer knows no provider, it therefore
//! forwards the query to the next closest, until [`Config::copies`] peers have seen it. The query
//! (`Question`) lists them in `passed`. This applies only to a search for providers (`finds`); any
//! other query is answered with the closest peers.
//!
//! # Table maintenance
//!
//! An iterative lookup fills the routing table from many responses. Here only the last peer
//! responds, so tables need explicit maintenance. A peer periodically looks up one of its buckets
//! and its own neighbourhood, and pings its least recently seen contact. Every forwarded query also
//! names a live peer: its initiator.
//!
//! The closest contacts matter most. A far bucket may be incomplete, because any of its contacts
//! makes progress. But a query ends where no closer peer is *known*, so a missing close contact
//! ends it at the wrong peer.
//!
//! # Cost
//!
//! Computed by `tests/discovery/recursive.rs` of this crate, for 1,000 peers:
//!
//! | activity | messages |
//! |---|---|
//! | a search | 2 per hop, and the response: about 2 hops |
//! | an announced item | the same, and 2 per replica, in each `refresh` |
//! | maintenance | 2 in each `ping`, and two searches in each `explore` |

use core::time::Duration;
use std::collections::{BTreeMap, BTreeSet};

use peerglass_core::{Cx, Describe, Peer, Protocol, Show};

use crate::contacts::{Contacts, change, resume};
use crate::discovery::{Command, Discovery, Event, Finds, Parameter, operation, refuse};
use crate::index::{Index, Provided};
use crate::position::Position;
use crate::recent::Recent;
use crate::rejoin::Rejoin;
use forwarding::Sent;
use lookup::{Lookup, Purpose};
use table::Table;

mod forwarding;
mod lookup;
mod table;
mod wire;

pub use wire::{Message, Question, Wire};

/// The protocol's parameters, shared by all peers.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Config {
    /// The maximum number of contacts per bucket.
    pub k: u32,
    /// The number of peers closest to an item's key that store its provider records.
    pub copies: u32,
    /// The interval between liveness checks, each of one contact.
    pub ping: Duration,
    /// The interval between refreshes, each of one bucket and the peer's own neighbourhood.
    pub explore: Duration,
    /// The time to wait for the next hop's acknowledgement.
    pub timeout: Duration,
    /// The time that the initiator waits for a response before repeating its query.
    pub patience: Duration,
    /// The maximum number of attempts per lookup.
    pub tries: u32,
    /// The interval at which a provider re-announces its items. A provider record expires after
    /// three intervals.
    pub refresh: Duration,
    /// The maximum number of unacknowledged packets that a peer tracks.
    pub packets: u32,
    /// The maximum number of items that one peer announces.
    pub things: u32,
    /// The maximum number of provider records that one peer stores.
    pub entries: u32,
    /// The maximum number of pending searches per peer. Other lookups start only while fewer than
    /// twice as many lookups are pending in total.
    pub finds: u32,
}

impl Default for Config {
    fn default() -> Self {
        Self {
            k: 8,
            copies: 4,
            ping: Duration::from_secs(10),
            explore: Duration::from_secs(60),
            timeout: Duration::from_secs(1),
            patience: Duration::from_secs(5),
            tries: 2,
            refresh: Duration::from_secs(120),
            packets: 1_000,
            things: 10_000,
            entries: 100_000,
            finds: 100,
        }
    }
}

/// The state of one peer in recursive Kademlia: its routing table and provider records.
#[derive(Clone, Debug, Default)]
pub struct Recursive {
    table: Table,
    rejoin: Rejoin,
    /// The next bucket to refresh.
    bucket: u32,
    /// The number of lookups for this peer's own key that `refresh_bucket` has started since
    /// joining. Each ends a pass over the buckets. Until the second, refreshes run back to back.
    self_lookups: u32,
    /// The sequence number of the last packet that requires an acknowledgement.
    packets: u32,
    /// The unacknowledged packets, by sequence number.
    sent: BTreeMap<u32, Sent>,
    /// The queries that arrived within the last `timeout`: the high bits of the sender's key, and
    /// the packet's sequence number.
    seen: Recent<(), (u64, u32)>,
    /// The id of the latest lookup. Ids are the keys of `lookups`.
    last_lookup: u32,
    lookups: BTreeMap<u32, Lookup>,
    finds: Finds<()>,
    provided: Provided,
    /// The provider records that this peer is responsible for.
    index: Index,
}

/// A timer of the protocol.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Timer {
    /// The next liveness check is due.
    Ping,
    /// The next bucket refresh is due.
    Explore,
    /// The wait for a packet's acknowledgement has timed out.
    Late {
        /// The packet's sequence number.
        packet: u32,
    },
    /// An attempt of a lookup has timed out.
    Unanswered {
        /// The lookup's id.
        lookup: u32,
        /// The attempt's number, which identifies a stale timer.
        tried: u32,
    },
}

/// The maximum number of items re-announced per period.
const MAX_REANNOUNCED: usize = 50;

impl Discovery for Recursive {
    const NAME: &'static str = "recursive";
    const FINDING: &'static [&'static str] = &["ASK", "ASK_RECEIVED", "ANSWER"];
    type Wire = Wire;

    fn parameters(config: &mut Config) -> Vec<(&'static str, Parameter<'_>)> {
        vec![
            ("k", Parameter::Count(&mut config.k)),
            ("copies", Parameter::Count(&mut config.copies)),
            ("ping", Parameter::Length(&mut config.ping)),
            ("explore", Parameter::Length(&mut config.explore)),
            ("timeout", Parameter::Length(&mut config.timeout)),
            ("patience", Parameter::Length(&mut config.patience)),
            ("tries", Parameter::Count(&mut config.tries)),
            ("refresh", Parameter::Length(&mut config.refresh)),
        ]
    }
}

impl Protocol for Recursive {
    type Config = Config;
    type Message = Message;
    type Timer = Timer;
    type Command = Command;
    type Event = Event;

    /// Starts periodic work at a random offset, so that peers are not synchronised.
    fn start(&mut self, cx: &mut Cx<'_, Self>) {
        let Config { ping, explore, .. } = *cx.config();
        for (period, timer) in [(ping, Timer::Ping), (explore, Timer::Explore)] {
            let first = cx.rng().duration(Duration::ZERO, period);
            cx.wake_in(first, timer);
        }
    }

    fn restart(&mut self, cx: &mut Cx<'_, Self>) {
        resume(&self.table, operation::<Self>(0), cx);
        self.finds.clear();
        self.lookups.clear();
        self.sent.clear();
        self.start(cx);
    }

    fn on_message(&mut self, from: Peer, message: Message, cx: &mut Cx<'_, Self>) {
        self.mark_seen(from, cx);
        if self.rejoin.answered(from) {
            self.explore_through(from, cx);
        }
        match message {
            Message::Ping { packet } => {
                let finds = false;
                cx.send(from, Message::Received { packet, finds });
            }
            Message::Question { packet, question } => {
                let finds = question.finds;
                cx.send(from, Message::Received { packet, finds });
                // Forwarding a duplicate would multiply the query at every hop.
                let id = (cx.acquaintances().key_high(from), packet);
                if !self.seen.is_duplicate(id, cx.now(), cx.config().timeout) {
                    self.add_reported(question.asker, cx);
                    self.on_query(question, cx);
                }
            }
            Message::Received { packet, .. } => {
                if self.sent.get(&packet).is_some_and(|sent| sent.to == from) {
                    self.sent.remove(&packet);
                }
            }
            Message::Answer {
                lookup,
                hops,
                holders,
                near,
                ..
            } => self.on_answer(lookup, hops, holders, near, cx),
            Message::Announce { thing } => {
                if self
                    .index
                    .add_provider(thing, from, cx.now(), cx.config().entries)
                {
                    cx.send(from, Message::Noted { thing });
                }
            }
            Message::Noted { thing } => {
                self.provided.acknowledge(thing, cx);
            }
        }
    }

    fn on_timer(&mut self, timer: Timer, cx: &mut Cx<'_, Self>) {
        match timer {
            Timer::Ping => self.on_period(cx),
            Timer::Explore => {
                cx.wake_in(cx.config().explore, Timer::Explore);
                self.refresh_bucket(cx);
                self.start_lookup(cx.key(cx.me()), Purpose::Explore, cx);
            }
            Timer::Late { packet } => {
                if let Some(sent) = self.sent.remove(&packet) {
                    self.edit(cx, |table, position, _| {
                        table.record_timeout(sent.to, position)
                    });
                    if !self.table.knows(sent.to, Position::of(cx)) {
                        self.rejoin.await_answer(sent.to);
                    }
                    self.reroute(sent, cx);
                }
            }
            Timer::Unanswered { lookup: id, tried } => {
                let lookup = self.lookups.get(&id);
                if lookup.is_some_and(|lookup| lookup.tried == tried) {
                    self.send_query(id, None, cx);
                }
            }
        }
    }

    fn on_command(&mut self, command: Command, cx: &mut Cx<'_, Self>) {
        let Config { things, finds, .. } = *cx.config();
        match command {
            Command::Join { contacts } => {
                self.rejoin.set_bootstrap(&contacts, cx.me());
                self.self_lookups = 0;
                self.refresh_bucket(cx);
            }
            Command::Announce { number, thing } => {
                if self.provided.add(thing, number, cx.now(), things) {
                    self.start_lookup(thing, Purpose::Announce, cx);
                } else {
                    refuse(number, cx);
                }
            }
            Command::Find { number, thing } => {
                let Some(find) = self.finds.begin((number, thing), (), finds, cx) else {
                    return;
                };
                let known = self.providers(thing, cx);
                if known.is_empty() {
                    self.start_lookup(thing, Purpose::Find(find), cx);
                } else {
                    self.finds.found(find, known, 0, cx);
                }
            }
        }
    }

    fn on_unreachable(&mut self, peer: Peer, cx: &mut Cx<'_, Self>) {
        self.rejoin.await_answer(peer);
        self.edit(cx, |table, position, _| table.forget(peer, position));
        let lost = self.sent.iter().filter(|(_, sent)| sent.to == peer);
        for packet in lost.map(|(packet, _)| *packet).collect::<Vec<_>>() {
            if let Some(sent) = self.sent.remove(&packet) {
                self.reroute(sent, cx);
            }
        }
    }

    fn peers(&self, visit: &mut dyn FnMut(Peer)) {
        let known = self.table.contacts().into_iter();
        known.for_each(&mut *visit);
        self.rejoin.peers(visit);
        self.sent.values().for_each(|sent| sent.peers(&mut *visit));
        self.index.peers(visit);
    }

    fn show(&self, config: &Config, show: &mut Show<'_>) {
        self.table.show(config.k, show);
    }
}

/// Routing table maintenance.
impl Recursive {
    /// Returns all contacts in the routing table.
    #[must_use]
    pub fn contacts(&self) -> BTreeSet<Peer> {
        self.table.contacts()
    }

    /// Modifies the routing table, and traces the contacts added and removed. The last argument of
    /// `edit` is the bucket size.
    fn edit<R>(
        &mut self,
        cx: &mut Cx<'_, Self>,
        edit: impl FnOnce(&mut Table, Position<'_>, u32) -> R,
    ) -> R {
        let position = Position::of(cx);
        let limit = cx.config().k;
        change(&mut self.table, operation::<Self>(0), cx, |table| {
            edit(table, position, limit)
        })
    }

    /// Records that a message from `peer` has arrived.
    fn mark_seen(&mut self, peer: Peer, cx: &mut Cx<'_, Self>) {
        let now = cx.now();
        self.edit(cx, |table, position, limit| {
            table.mark_seen(peer, now, limit, position)
        });
    }

    /// Adds a peer that another peer has reported. Returns true if it is a new contact.
    fn add_reported(&mut self, peer: Peer, cx: &mut Cx<'_, Self>) -> bool {
        self.edit(cx, |table, position, limit| {
            table.add_reported(peer, limit, position)
        })
    }

    /// Pings the least recently seen contact and the silent peers that are due, expires old
    /// records, and re-announces due items.
    fn on_period(&mut self, cx: &mut Cx<'_, Self>) {
        let Config { ping, refresh, .. } = *cx.config();
        cx.wake_in(ping, Timer::Ping);
        if let Some(peer) = self.table.least_recently_seen() {
            self.send(peer, None, cx);
        }
        for peer in self.rejoin.on_period() {
            self.send(peer, None, cx);
        }
        self.provided.fail_overdue(cx);
        let now = cx.now();
        self.index.expire(now, refresh.saturating_mul(3));
        for thing in self.provided.due(now, refresh, MAX_REANNOUNCED) {
            self.start_lookup(thing, Purpose::Announce, cx);
        }
    }
}

impl Describe for Timer {
    fn name(&self) -> &'static str {
        match self {
            Timer::Ping => "ping",
            Timer::Explore => "explore",
            Timer::Late { .. } => "late",
            Timer::Unanswered { .. } => "unanswered",
        }
    }
    fn protocol(&self) -> &'static str {
        Recursive::NAME
    }
}
