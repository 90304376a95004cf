//! Plumtree: epidemic broadcast over a tree that forms along the fastest links.
//!
//! If every peer knows all items, searches are free, and the problem becomes broadcast. A
//! [flood](crate::flood) reaches every peer, most of them several times. A tree reaches each once,
//! but one broken branch cuts off a whole subtree. Plumtree (João Leitão, José Pereira, Luís
//! Rodrigues: *Epidemic Broadcast Trees*, SRDS 2007) combines both, over the few neighbours that
//! [HyParView](crate::hyparview) maintains:
//!
//! ```text
//!            ┌═GOSSIP═▶ B ═GOSSIP═▶ D        ═══  eager: the payload
//!   A has it ┤          │                    ───  lazy: only the message id
//!            └═GOSSIP═▶ C ──I_HAVE─▶ D
//!
//!   the first time:  D has it from B, then from C as well   ──PRUNE──▶ C: only hints from now on
//!   B crashes:       D has a hint from C, and no payload    ──GRAFT──▶ C: eager again, and the payload
//! ```
//!
//! # Tree construction
//!
//! Initially all links are eager, so the first broadcast is a flood. A peer that receives a
//! duplicate prunes the link on which it arrived. The remaining links form a tree, and a fast one,
//! because they delivered first. The other links carry *hints* (`I_HAVE`): the ids of the messages
//! received in the last second, batched into one message. The hints are used to repair the tree. In
//! the code, `News` is a broadcast's payload, and `number` its id.
//!
//! # State
//!
//! Each peer records the providers of every item, so most searches end without a message. A peer
//! that joined late or was offline asks its neighbours. Crashed peers send no notice, so each
//! provider periodically re-announces all of its items together.
//!
//! # Cost
//!
//! Searches are free and everything else is expensive, which suits a few items that many peers
//! want. Computed by `tests/discovery/plumtree.rs` of this crate, for 300 peers:
//!
//! | activity | messages |
//! |---|---|
//! | a search | none; for a new peer 10, to its neighbours and back |
//! | announced items | 1 per peer, and about 3 short hints, in each `refresh` |
//! | maintenance | 5 in each `ping` |
//! | state | all items, at every peer |

use core::time::Duration;
use std::collections::{BTreeMap, BTreeSet};

use peerglass_core::{Compose, Cx, Describe, Key, Peer, Protocol, Show};

use crate::discovery::{Command, Discovery, Event, Finds, Parameter, operation, refuse};
use crate::hyparview::{self, HyParView};
use crate::index::{Index, Provided};
use crate::recent::Recent;
use crate::show::{draw_links, show_set};
use wire::MAX_LIST_LEN;

mod wire;

pub use wire::{Message, News, Wire};

/// The protocol's parameters, shared by all peers.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Config {
    /// The time to wait for a payload after its `I_HAVE` hint, before requesting it with `GRAFT`.
    pub graft: Duration,
    /// The time to wait for the neighbours' responses before repeating a query.
    pub timeout: Duration,
    /// The maximum number of attempts per search.
    pub tries: u32,
    /// The interval at which a provider re-announces its items. A provider record expires after
    /// three intervals.
    pub refresh: Duration,
    /// The maximum number of broadcasts cached for peers that missed them.
    pub news: u32,
    /// The maximum number of items that one peer announces.
    pub things: u32,
    /// The maximum number of provider records that one peer stores.
    pub entries: u32,
    /// The maximum number of pending searches per peer.
    pub finds: u32,
    /// The parameters of the membership protocol.
    pub hyparview: hyparview::Config,
}

impl Default for Config {
    fn default() -> Self {
        Self {
            graft: Duration::from_secs(1),
            timeout: Duration::from_secs(1),
            tries: 2,
            refresh: Duration::from_secs(120),
            news: 2_000,
            things: 10_000,
            entries: 100_000,
            finds: 100,
            hyparview: hyparview::Config::default(),
        }
    }
}

/// The state of one Plumtree peer: its eager and lazy neighbours, and its provider records.
#[derive(Clone, Debug, Default)]
pub struct Plumtree {
    view: HyParView,
    /// The neighbours that receive only `I_HAVE` hints.
    lazy: BTreeSet<Peer>,
    /// Recent broadcasts, cached to detect duplicates and to answer `GRAFT`.
    news: Recent<News>,
    /// The ids of broadcasts that were hinted but not received, with the senders of the hints.
    missing: BTreeMap<u64, Vec<Peer>>,
    /// The ids for the next batch of hints, each with the peer that sent the broadcast.
    hints: Vec<(u64, Peer)>,
    finds: Finds<Search>,
    provided: Provided,
    /// The provider records received from other peers.
    index: Index,
}

/// The state of a pending search.
#[derive(Clone, Copy, Debug, Default)]
struct Search {
    /// The number of attempts so far.
    tried: u32,
    /// The number of neighbours that have not answered the current attempt.
    open: u32,
}

/// A timer of the protocol.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Timer {
    /// A timer of the membership protocol.
    View(hyparview::Timer),
    /// The batched `I_HAVE` hints are due to be sent to the lazy neighbours.
    Hint,
    /// The wait for a hinted payload has timed out.
    Missing {
        /// The broadcast's message id.
        number: u64,
    },
    /// A query to the neighbours has timed out.
    Late {
        /// The search's id.
        find: u32,
        /// The attempt's number, which identifies a stale timer.
        tried: u32,
    },
}

/// The time for which hints are batched.
const HINT_DELAY: Duration = Duration::from_secs(1);
/// The time for which a broadcast is cached.
const CACHE_LIFETIME: Duration = Duration::from_secs(60);

impl Discovery for Plumtree {
    const NAME: &'static str = "plumtree";
    const FINDING: &'static [&'static str] = &["ASK", "ANSWER"];
    type Wire = Wire;

    fn parameters(config: &mut Config) -> Vec<(&'static str, Parameter<'_>)> {
        let views = config.hyparview.parameters();
        let mut all = vec![
            ("graft", Parameter::Length(&mut config.graft)),
            ("timeout", Parameter::Length(&mut config.timeout)),
            ("tries", Parameter::Count(&mut config.tries)),
            ("refresh", Parameter::Length(&mut config.refresh)),
        ];
        all.extend(views);
        all
    }
}

impl Compose<HyParView> for Plumtree {
    fn config(config: &Config) -> &hyparview::Config {
        &config.hyparview
    }
    fn message(message: hyparview::Message) -> Message {
        Message::View(message)
    }
    fn timer(timer: hyparview::Timer) -> Timer {
        Timer::View(timer)
    }
}

impl Protocol for Plumtree {
    type Config = Config;
    type Message = Message;
    type Timer = Timer;
    type Command = Command;
    type Event = Event;

    const REPORTS_TOPOLOGY: bool = true;

    fn start(&mut self, cx: &mut Cx<'_, Self>) {
        self.with_membership(cx, HyParView::start);
    }

    fn restart(&mut self, cx: &mut Cx<'_, Self>) {
        self.finds.clear();
        self.missing.clear();
        self.hints.clear();
        self.with_membership(cx, HyParView::restart);
    }

    fn on_message(&mut self, from: Peer, message: Message, cx: &mut Cx<'_, Self>) {
        match message {
            Message::View(message) => {
                self.with_membership(cx, |view, cx| view.on_message(from, message, cx));
            }
            Message::Gossip { number, news } => self.on_gossip(from, number, news, cx),
            Message::Prune => {
                if self.view.iter().any(|peer| peer == from) {
                    self.lazy.insert(from);
                }
            }
            Message::Hints { numbers } => self.on_hints(from, &numbers, cx),
            Message::Graft { number } => {
                self.lazy.remove(&from);
                if let Some(news) = self.news.get(number).cloned() {
                    cx.send(from, Message::Gossip { number, news });
                }
            }
            Message::Ask { find, thing } => {
                let mut holders = self.providers(thing, cx);
                holders.retain(|holder| *holder != from);
                cx.send(from, Message::Answer { find, holders });
            }
            Message::Answer { find, holders } => self.on_answer(find, holders, cx),
        }
    }

    fn on_timer(&mut self, timer: Timer, cx: &mut Cx<'_, Self>) {
        match timer {
            Timer::View(timer) => {
                self.with_membership(cx, |view, cx| view.on_timer(timer, cx));
                if timer == hyparview::Timer::Ping {
                    self.on_period(cx);
                }
            }
            Timer::Hint => self.send_hints(cx),
            Timer::Missing { number } => self.fetch(number, cx),
            Timer::Late { find: id, tried } => {
                let find = self.finds.get_mut(id);
                if find.is_some_and(|find| find.way.tried == tried) {
                    self.send_query(id, cx);
                }
            }
        }
    }

    fn on_command(&mut self, command: Command, cx: &mut Cx<'_, Self>) {
        let Config { things, finds, .. } = *cx.config();
        match command {
            Command::Join { contacts } => {
                self.with_membership(cx, |view, cx| view.join(&contacts, cx));
            }
            Command::Announce { number, thing } => {
                if self.provided.add(thing, number, cx.now(), things) {
                    self.broadcast(vec![thing], cx);
                } else {
                    refuse(number, cx);
                }
            }
            Command::Find { number, thing } => {
                let search = Search::default();
                let Some(find) = self.finds.begin((number, thing), search, finds, cx) else {
                    return;
                };
                let known = self.providers(thing, cx);
                if known.is_empty() {
                    self.send_query(find, cx);
                } else {
                    self.finds.found(find, known, 0, cx);
                }
            }
        }
    }

    fn on_unreachable(&mut self, peer: Peer, cx: &mut Cx<'_, Self>) {
        self.with_membership(cx, |view, cx| view.on_unreachable(peer, cx));
    }

    fn peers(&self, visit: &mut dyn FnMut(Peer)) {
        self.view.peers(&mut *visit);
        let hints = self.missing.values().flatten().copied();
        let hints = hints.chain(self.hints.iter().map(|(_, from)| *from));
        let news = self.news.iter().map(|news| news.holder);
        hints.chain(news).for_each(&mut *visit);
        self.index.peers(visit);
    }

    fn show(&self, config: &Config, show: &mut Show<'_>) {
        self.view.show(&config.hyparview, show);
        let eager = || self.view.iter().filter(|peer| !self.lazy.contains(peer));
        show_set(show, ("eager", ""), eager(), None);
        draw_links(show, "eager", eager(), false);
        draw_links(show, "lazy", self.lazy.iter().copied(), true);
    }
}

/// The tree.
impl Plumtree {
    /// Iterates over the neighbours, each with `true` if its link is eager and `false` if lazy.
    pub fn neighbours(&self) -> impl Iterator<Item = (Peer, bool)> {
        let neighbours = self.view.iter();
        neighbours.map(|peer| (peer, !self.lazy.contains(&peer)))
    }

    /// Runs `run` on the membership protocol and handles its events. New links start eager.
    fn with_membership(
        &mut self,
        cx: &mut Cx<'_, Self>,
        run: impl FnOnce(&mut HyParView, &mut Cx<'_, HyParView>),
    ) {
        let mut events = Vec::new();
        cx.child(&mut events, |cx| run(&mut self.view, cx));
        for event in events {
            if let hyparview::Event::Down(peer) = event {
                self.lazy.remove(&peer);
            }
        }
    }

    /// Handles `Gossip`: stores and forwards a new broadcast, or prunes the link on a duplicate.
    fn on_gossip(&mut self, from: Peer, number: u64, news: News, cx: &mut Cx<'_, Self>) {
        if number != news.number(number, cx.key(news.holder)) {
            return;
        }
        let is_neighbour = self.view.iter().any(|peer| peer == from);
        if self.news.get(number).is_some() {
            if is_neighbour && self.lazy.insert(from) {
                cx.step(operation::<Self>(0), |step| {
                    step.named("prune").with("peer", from).with("news", number)
                });
                cx.send(from, Message::Prune);
            }
            return;
        }
        self.missing.remove(&number);
        self.lazy.remove(&from);
        if news.holder != cx.me() {
            for thing in &news.things {
                let now = cx.now();
                let limit = cx.config().entries;
                self.index.add_provider(*thing, news.holder, now, limit);
            }
        }
        self.forward(from, number, news, cx);
    }

    /// Sends a broadcast to the eager neighbours, and queues a hint for the lazy ones.
    fn forward(&mut self, from: Peer, number: u64, mut news: News, cx: &mut Cx<'_, Self>) {
        news.hops = news.hops.saturating_add(1);
        let eager = self.neighbours().filter(|(_, is_eager)| *is_eager);
        for (peer, _) in eager.filter(|(peer, _)| *peer != from) {
            let news = news.clone();
            cx.send(peer, Message::Gossip { number, news });
        }
        self.news.insert(number, news, cx.now(), cx.config().news);
        if self.hints.is_empty() {
            cx.wake_in(HINT_DELAY, Timer::Hint);
        }
        if self.hints.len() < cx.config().news as usize {
            self.hints.push((number, from));
        }
    }

    fn send_hints(&mut self, cx: &mut Cx<'_, Self>) {
        let hints = std::mem::take(&mut self.hints);
        for peer in &self.lazy {
            let others = hints.iter().filter(|(_, from)| from != peer);
            let numbers: Vec<u64> = others.map(|(number, _)| *number).collect();
            for numbers in numbers.chunks(MAX_LIST_LEN) {
                let numbers = numbers.to_vec();
                cx.send(*peer, Message::Hints { numbers });
            }
        }
    }

    /// Handles `I_HAVE`: starts a timer for each unknown broadcast, which the tree may still
    /// deliver.
    fn on_hints(&mut self, from: Peer, numbers: &[u64], cx: &mut Cx<'_, Self>) {
        let limit = cx.config().news as usize;
        for number in numbers.iter().copied() {
            let has_room = self.missing.len() < limit || self.missing.contains_key(&number);
            if self.news.get(number).is_some() || !has_room {
                continue;
            }
            let hints = self.missing.entry(number).or_default();
            if hints.is_empty() {
                cx.wake_in(cx.config().graft, Timer::Missing { number });
            }
            if hints.len() < MAX_LIST_LEN {
                hints.push(from);
            }
        }
    }

    /// Requests a missing broadcast from the next peer that hinted it, and grafts that link onto
    /// the tree.
    fn fetch(&mut self, number: u64, cx: &mut Cx<'_, Self>) {
        let Some(hints) = self.missing.get_mut(&number) else {
            return;
        };
        if hints.is_empty() {
            self.missing.remove(&number);
            return;
        }
        let peer = hints.remove(0);
        self.lazy.remove(&peer);
        cx.step(operation::<Self>(0), |step| {
            step.named("graft").with("peer", peer).with("news", number)
        });
        cx.send(peer, Message::Graft { number });
        cx.wake_in(cx.config().graft, Timer::Missing { number });
    }
}

/// Announcements and searches.
impl Plumtree {
    /// Expires old records and broadcasts, and re-announces the items that are due.
    fn on_period(&mut self, cx: &mut Cx<'_, Self>) {
        let now = cx.now();
        let refresh = cx.config().refresh;
        self.index.expire(now, refresh.saturating_mul(3));
        self.news.expire(now, CACHE_LIFETIME);
        self.provided.fail_overdue(cx);
        let due = self.provided.due(now, refresh, MAX_LIST_LEN);
        if !due.is_empty() {
            self.broadcast(due, cx);
        }
    }

    /// Broadcasts an announcement of `things`. Without neighbours, a later period retries.
    fn broadcast(&mut self, things: Vec<Key>, cx: &mut Cx<'_, Self>) {
        if self.view.iter().next().is_none() {
            return;
        }
        for thing in &things {
            self.provided.acknowledge(*thing, cx);
        }
        let nonce = cx.rng().bits();
        let me = cx.me();
        let news = News {
            holder: me,
            things,
            hops: 0,
        };
        self.forward(me, news.number(nonce, cx.key(me)), news, cx);
    }

    /// Returns the known providers of an item.
    fn providers(&self, thing: Key, cx: &Cx<'_, Self>) -> Vec<Peer> {
        if self.provided.has(thing) {
            return vec![cx.me()];
        }
        self.index.providers(thing, MAX_LIST_LEN)
    }

    /// Queries all neighbours, or fails the search if no attempt is left.
    fn send_query(&mut self, id: u32, cx: &mut Cx<'_, Self>) {
        let Config { timeout, tries, .. } = *cx.config();
        let Some(find) = self.finds.get_mut(id) else {
            return;
        };
        if find.way.tried >= tries {
            return self.finds.not_found(id, "no neighbour answers", cx);
        }
        find.way.tried += 1;
        find.way.open = 0;
        let thing = find.thing;
        let tried = find.way.tried;
        for peer in self.view.iter() {
            find.way.open += 1;
            cx.send(peer, Message::Ask { find: id, thing });
        }
        find.asked += find.way.open;
        let asked = find.way.open;
        cx.step(operation::<Self>(id), |step| {
            step.named("ask").with("asked", asked)
        });
        cx.wake_in(timeout, Timer::Late { find: id, tried });
    }

    fn on_answer(&mut self, id: u32, mut holders: Vec<Peer>, cx: &mut Cx<'_, Self>) {
        holders.retain(|holder| *holder != cx.me());
        if !holders.is_empty() {
            return self.finds.found(id, holders, 1, cx);
        }
        let Some(find) = self.finds.get_mut(id) else {
            return;
        };
        find.way.open = find.way.open.saturating_sub(1);
        if find.way.open == 0 {
            let why = "no neighbour has heard of it";
            self.finds.not_found(id, why, cx);
        }
    }
}

impl Describe for Timer {
    fn name(&self) -> &'static str {
        match self {
            Timer::View(timer) => timer.name(),
            Timer::Hint => "hint",
            Timer::Missing { .. } => "missing",
            Timer::Late { .. } => "late",
        }
    }
    fn protocol(&self) -> &'static str {
        match self {
            Timer::View(timer) => timer.protocol(),
            _ => Plumtree::NAME,
        }
    }
}
