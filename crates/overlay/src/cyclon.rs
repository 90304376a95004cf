//! Cyclon: gossip-based peer sampling, in which each peer knows a small, changing set of others.
//!
//! A flood needs only a [random graph](crate::neighbours), but that graph must be built without
//! global knowledge and maintained under churn. In Cyclon (Spyros Voulgaris, Daniela Gavidia,
//! Maarten van Steen: *CYCLON: Inexpensive Membership Management for Unstructured P2P
//! Overlays*, 2005) each peer has a partial *view* and continually shuffles it. In each period it
//! removes the oldest entry and exchanges some entries with that peer:
//!
//! ```text
//!   A: B₇ C D E F      SHUFFLE A₀ D F ──▶      B: G H I J K
//!   A: C E G H I       ◀── SHUFFLED G H I      B: A₀ D F J K         the oldest entry is contacted first,
//!                                                                    so departed peers drop out
//! ```
//!
//! Unlike in the paper, a partner that answers stays in a view that has room for it.
//!
//! Every peer appears in about the same number of views, and each view is a fresh random sample of
//! all peers. This is *peer sampling*: a protocol that needs a random peer takes one from its view.
//!
//! # Searching with random peers
//!
//! By the birthday paradox, two of 23 people more often than not share a birthday, although a year
//! has 365 days. Likewise, if a provider informs about √n peers and a searcher queries about √n,
//! some peer is probably in both sets. With q · √n on both sides, a search fails in one of e^(q²)
//! cases: one of 55 for q = 2. This is how *BubbleStorm* searches (Wesley Terpstra, Jussi
//! Kangasharju, Christof Leng, Alejandro Buchmann, 2007). No message reaches more peers than
//! intended, because each carries the number of peers still to reach, which the receiver divides
//! among a few peers of its view:
//!
//! ```text
//!                  ┌──reach 5──▶ C ─▶ …          stored: A B C D …        one of them
//!   A ──reach 11──▶ B                            asked:  X Y D Z …        is D
//!                  └──reach 5──▶ D ─▶ …
//! ```
//!
//! # Cost
//!
//! Cyclon costs more than a distributed hash table and far less than a flood. It has no structure
//! that could break, and could support keyword search as well as exact names. The network size must
//! be known approximately ([`Config::peers`]); a scenario supplies it. Shuffling cannot merge two
//! partitions that have forgotten each other, so a peer also retries its last few silent partners.
//! Computed by `tests/discovery/cyclon.rs` of this crate, for 1,000 peers and q = 2:
//!
//! | activity | messages |
//! |---|---|
//! | a search | at most 64, and usually fewer over time |
//! | announced items | 64 in each `refresh`, for up to 40 items of one peer |
//! | maintenance | 2 in each `period` |

use core::time::Duration;
use std::collections::BTreeSet;

use peerglass_core::{Cx, Describe, Key, Peer, Protocol, Show};

use crate::contacts::{Contacts, change, resume};
use crate::discovery::{Command, Discovery, Event, Finds, Parameter, operation, refuse};
use crate::index::{Index, Provided};
use crate::rejoin::Rejoin;
use crate::show::{draw_links, show_set};
use view::View;
use wire::MAX_LIST_LEN;

mod view;
mod wire;

pub use view::Entry;
pub use wire::{Message, Wire};

/// The protocol's parameters, shared by all peers.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Config {
    /// The maximum number of entries in a view (the paper's cache size).
    pub view: u32,
    /// The number of entries exchanged in a shuffle (the shuffle length), at most 40.
    pub swapped: u32,
    /// The interval between a peer's shuffles.
    pub period: Duration,
    /// The approximate number of peers in the network.
    pub peers: u32,
    /// The factor q: an announcement and a query each reach q · √`peers` peers.
    pub quorum: u32,
    /// The time to wait for a response before querying other peers.
    pub timeout: Duration,
    /// The maximum number of attempts per search.
    pub tries: u32,
    /// The interval at which a provider re-announces its items. A provider record expires after
    /// three intervals.
    pub refresh: Duration,
    /// The maximum number of items that one peer announces.
    pub things: u32,
    /// The maximum number of provider records that one peer stores.
    pub entries: u32,
    /// The maximum number of pending searches per peer.
    pub finds: u32,
}

impl Default for Config {
    fn default() -> Self {
        Self {
            view: 20,
            swapped: 8,
            period: Duration::from_secs(10),
            peers: 1_000,
            quorum: 2,
            timeout: Duration::from_secs(2),
            tries: 2,
            refresh: Duration::from_secs(120),
            things: 10_000,
            entries: 100_000,
            finds: 100,
        }
    }
}

impl Config {
    /// Returns the number of peers that an announcement or query is meant to reach.
    #[must_use]
    pub fn reach(&self) -> u32 {
        // Rounded up.
        let root = self.peers.saturating_sub(1).isqrt() + 1;
        self.quorum.saturating_mul(root).min(self.peers)
    }

    fn swapped(&self) -> usize {
        (self.swapped as usize).clamp(1, MAX_LIST_LEN)
    }
}

/// The state of one Cyclon peer: its partial view and provider records.
#[derive(Clone, Debug, Default)]
pub struct Cyclon {
    view: View,
    rejoin: Rejoin,
    /// The partner of the pending shuffle, and the entries sent to it.
    partner: Option<(Peer, Vec<Entry>)>,
    /// The number of back-to-back shuffles left to fill the view after joining.
    fast_shuffles: u32,
    /// The pending searches, each with its number of attempts in the field `way`.
    finds: Finds<u32>,
    provided: Provided,
    /// The provider records received from other peers.
    index: Index,
}

/// A timer of the protocol.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Timer {
    /// The next shuffle is due.
    Period,
    /// An attempt of a search has timed out.
    Late {
        /// The search's id.
        find: u32,
    },
}

/// The maximum number of back-to-back shuffles after a new peer's first one.
const FAST_SHUFFLES: u32 = 5;
/// The fan-out of announcements and queries.
const FANOUT: usize = 4;

impl Discovery for Cyclon {
    const NAME: &'static str = "cyclon";
    const FINDING: &'static [&'static str] = &["ASK", "ANSWER"];
    type Wire = Wire;

    fn parameters(config: &mut Config) -> Vec<(&'static str, Parameter<'_>)> {
        vec![
            ("view", Parameter::Count(&mut config.view)),
            ("swapped", Parameter::Count(&mut config.swapped)),
            ("period", Parameter::Length(&mut config.period)),
            ("quorum", Parameter::Count(&mut config.quorum)),
            ("timeout", Parameter::Length(&mut config.timeout)),
            ("tries", Parameter::Count(&mut config.tries)),
            ("refresh", Parameter::Length(&mut config.refresh)),
        ]
    }

    fn fit(config: &mut Config, peers: u32) {
        config.peers = peers;
    }
}

impl Protocol for Cyclon {
    type Config = Config;
    type Message = Message;
    type Timer = Timer;
    type Command = Command;
    type Event = Event;

    /// Starts periodic work at a random offset, so that peers are not synchronised.
    fn start(&mut self, cx: &mut Cx<'_, Self>) {
        let period = cx.config().period;
        let first = cx.rng().duration(Duration::ZERO, period);
        cx.wake_in(first, Timer::Period);
    }

    fn restart(&mut self, cx: &mut Cx<'_, Self>) {
        resume(&self.view, operation::<Self>(0), cx);
        self.finds.clear();
        self.note_unanswered();
        self.partner = None;
        self.start(cx);
    }

    fn on_message(&mut self, from: Peer, message: Message, cx: &mut Cx<'_, Self>) {
        match message {
            Message::Shuffle { entries } => {
                let back = self.view.sample(entries.len().min(MAX_LIST_LEN), cx.rng());
                self.merge(&entries, &back, cx);
                cx.send(from, Message::Shuffled { entries: back });
            }
            Message::Shuffled { entries } => {
                let is_back = self.rejoin.answered(from);
                if let Some((_, sent)) = self.partner.take_if(|(partner, _)| *partner == from) {
                    self.merge(&entries, &sent, cx);
                    // A shuffle hands the link over to the partner. In a sparse overlay it may be
                    // the only one between two parts, and would be lost with the partner's state.
                    self.merge(&[Entry { peer: from, age: 0 }], &[], cx);
                    if self.fast_shuffles > 0 && self.view.len() < cx.config().swapped() {
                        self.fast_shuffles -= 1;
                        self.shuffle(cx);
                    }
                } else if is_back {
                    let replaced = self.view.sample(entries.len(), cx.rng());
                    self.merge(&entries, &replaced, cx);
                }
            }
            Message::Announce {
                holder,
                things,
                reach,
            } => {
                let now = cx.now();
                let limit = cx.config().entries;
                if holder != cx.me() {
                    for thing in &things {
                        self.index.add_provider(*thing, holder, now, limit);
                    }
                }
                self.announce(holder, &things, reach.saturating_sub(1), cx);
            }
            Message::Ask {
                asker,
                find,
                thing,
                reach,
                hops,
            } => {
                let mut holders = self.providers(thing, cx);
                holders.retain(|holder| *holder != asker);
                if holders.is_empty() {
                    let reach = reach.saturating_sub(1);
                    let hops = hops.saturating_add(1);
                    self.send_query((asker, find), thing, reach, hops, cx);
                } else {
                    let answer = Message::Answer {
                        find,
                        holders,
                        hops,
                    };
                    cx.send(asker, answer);
                }
            }
            Message::Answer {
                find,
                mut holders,
                hops,
            } => {
                holders.retain(|holder| *holder != cx.me());
                if !holders.is_empty() {
                    self.finds.found(find, holders, hops, cx);
                }
            }
        }
    }

    fn on_timer(&mut self, timer: Timer, cx: &mut Cx<'_, Self>) {
        match timer {
            Timer::Period => self.on_period(cx),
            Timer::Late { find } => self.search(find, cx),
        }
    }

    fn on_command(&mut self, command: Command, cx: &mut Cx<'_, Self>) {
        let Config { things, finds, .. } = *cx.config();
        match command {
            Command::Join { contacts } => {
                self.rejoin.set_bootstrap(&contacts, cx.me());
                self.fast_shuffles = FAST_SHUFFLES;
                self.shuffle(cx);
            }
            Command::Announce { number, thing } => {
                if self.provided.add(thing, number, cx.now(), things) {
                    self.send_announcement(&[thing], cx);
                } else {
                    refuse(number, cx);
                }
            }
            Command::Find { number, thing } => {
                let Some(find) = self.finds.begin((number, thing), 0, finds, cx) else {
                    return;
                };
                let known = self.providers(thing, cx);
                if known.is_empty() {
                    self.search(find, cx);
                } else {
                    self.finds.found(find, known, 0, cx);
                }
            }
        }
    }

    fn on_unreachable(&mut self, peer: Peer, cx: &mut Cx<'_, Self>) {
        self.edit(cx, |view| view.forget(peer));
        self.rejoin.await_answer(peer);
    }

    fn peers(&self, visit: &mut dyn FnMut(Peer)) {
        self.view.peers().for_each(&mut *visit);
        self.rejoin.peers(visit);
        if let Some((partner, sent)) = &self.partner {
            visit(*partner);
            sent.iter().for_each(|entry| visit(entry.peer));
        }
        self.index.peers(visit);
    }

    fn show(&self, config: &Config, show: &mut Show<'_>) {
        show_set(show, ("view", ""), self.view.peers(), Some(config.view));
        draw_links(show, "view", self.view.peers(), true);
    }
}

/// The view.
impl Cyclon {
    /// Returns the peers in the view.
    #[must_use]
    pub fn contacts(&self) -> BTreeSet<Peer> {
        self.view.contacts()
    }

    /// Modifies the view, and traces the contacts added and removed.
    fn edit<R>(&mut self, cx: &mut Cx<'_, Self>, edit: impl FnOnce(&mut View) -> R) -> R {
        change(&mut self.view, operation::<Self>(0), cx, edit)
    }

    fn merge(&mut self, offered: &[Entry], sent: &[Entry], cx: &mut Cx<'_, Self>) {
        let limit = cx.config().view as usize;
        let me = cx.me();
        self.edit(cx, |view| view.merge(offered, sent, limit, me));
    }

    fn on_period(&mut self, cx: &mut Cx<'_, Self>) {
        let Config {
            period, refresh, ..
        } = *cx.config();
        cx.wake_in(period, Timer::Period);
        for peer in self.rejoin.on_period() {
            let entries = self.offer(cx);
            cx.send(peer, Message::Shuffle { entries });
        }
        self.shuffle(cx);
        let now = cx.now();
        self.index.expire(now, refresh.saturating_mul(3));
        self.provided.fail_overdue(cx);
        let due = self.provided.due(now, refresh, MAX_LIST_LEN);
        if !due.is_empty() {
            self.send_announcement(&due, cx);
        }
    }

    /// Starts a shuffle with the peer of the oldest entry. The entry is removed, so a departed peer
    /// drops out of the view.
    fn shuffle(&mut self, cx: &mut Cx<'_, Self>) {
        self.note_unanswered();
        if self.view.is_empty() {
            let contacts = self.rejoin.bootstrap().into_iter();
            let contacts = contacts.map(|peer| Entry { peer, age: 0 });
            self.merge(&contacts.collect::<Vec<_>>(), &[], cx);
        }
        let Some(partner) = self.edit(cx, View::age_and_pop_oldest) else {
            return;
        };
        let entries = self.offer(cx);
        self.partner = Some((partner, entries.clone()));
        cx.send(partner, Message::Shuffle { entries });
    }

    /// Returns the entries of a shuffle: a sample of the view, and a new entry for this peer.
    fn offer(&self, cx: &mut Cx<'_, Self>) -> Vec<Entry> {
        let others = cx.config().swapped() - 1;
        let mut entries = self.view.sample(others, cx.rng());
        let peer = cx.me();
        let age = 0;
        entries.push(Entry { peer, age });
        entries
    }

    /// Treats the partner of an unanswered shuffle as a lost contact.
    fn note_unanswered(&mut self) {
        if let Some((partner, _)) = self.partner {
            self.rejoin.await_answer(partner);
        }
    }
}

/// Announcements and searches.
impl Cyclon {
    /// Returns the known providers of an item.
    fn providers(&self, thing: Key, cx: &Cx<'_, Self>) -> Vec<Peer> {
        if self.provided.has(thing) {
            return vec![cx.me()];
        }
        self.index.providers(thing, MAX_LIST_LEN)
    }

    /// Announces this peer as a provider of `things`. If the view is empty, a later period retries.
    fn send_announcement(&mut self, things: &[Key], cx: &mut Cx<'_, Self>) {
        let reach = cx.config().reach();
        if self.announce(cx.me(), things, reach, cx) == 0 {
            return;
        }
        for thing in things {
            self.provided.acknowledge(*thing, cx);
        }
    }

    fn announce(&self, holder: Peer, things: &[Key], reach: u32, cx: &mut Cx<'_, Self>) -> u32 {
        let message = |reach| Message::Announce {
            holder,
            things: things.to_vec(),
            reach,
        };
        self.spread(reach, message, cx)
    }

    /// Starts the next attempt of a search, or fails the search if none is left.
    fn search(&mut self, id: u32, cx: &mut Cx<'_, Self>) {
        let Config { timeout, tries, .. } = *cx.config();
        let reach = cx.config().reach();
        let Some(find) = self.finds.get_mut(id) else {
            return;
        };
        if find.way >= tries {
            let why = "nobody who was asked had heard of it";
            return self.finds.not_found(id, why, cx);
        }
        find.way += 1;
        let thing = find.thing;
        let asked = self.send_query((cx.me(), id), thing, reach, 1, cx);
        if let Some(find) = self.finds.get_mut(id) {
            find.asked += asked;
        }
        cx.step(operation::<Self>(id), |step| {
            step.named("ask").with("reach", reach).with("asked", asked)
        });
        cx.wake_in(timeout, Timer::Late { find: id });
    }

    fn send_query(
        &self,
        (asker, find): (Peer, u32),
        thing: Key,
        reach: u32,
        hops: u32,
        cx: &mut Cx<'_, Self>,
    ) -> u32 {
        let message = |reach| Message::Ask {
            asker,
            find,
            thing,
            reach,
            hops,
        };
        self.spread(reach, message, cx)
    }

    /// Sends a message to a few peers of the view, and divides `reach` among them. Returns the
    /// number of messages sent.
    fn spread(&self, reach: u32, message: impl Fn(u32) -> Message, cx: &mut Cx<'_, Self>) -> u32 {
        // The sender's value is untrusted, so cap it at the configured reach.
        let reach = reach.min(cx.config().reach());
        let mut others: Vec<Peer> = self.view.peers().collect();
        cx.rng().shuffle(&mut others);
        others.truncate(FANOUT.min(reach as usize));
        let parts = others.len() as u32;
        for (peer, part) in others.into_iter().zip(0..) {
            let share = reach / parts + u32::from(part < reach % parts);
            cx.send(peer, message(share));
        }
        parts
    }
}

impl Describe for Timer {
    fn name(&self) -> &'static str {
        match self {
            Timer::Period => "period",
            Timer::Late { .. } => "late",
        }
    }
    fn protocol(&self) -> &'static str {
        Cyclon::NAME
    }
}
