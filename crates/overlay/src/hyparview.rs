//! HyParView: membership with a small active view, repaired from a large passive view.
//!
//! A broadcast protocol wants few neighbours, because each costs traffic, but needs many to stay
//! connected under failures. HyParView (João Leitão, José Pereira, Luís Rodrigues: *HyParView: a
//! membership protocol for reliable gossip-based broadcast*, DSN 2007) keeps two views. The
//! *active* view is small, its links are symmetric, and failures in it are detected quickly. The
//! *passive* view is large and nearly free: it holds candidates to replace failed neighbours.
//!
//! ```text
//!   newcomer ──JOIN──▶ B ──FORWARD_JOIN──▶ C ──▶ D ──▶ E      E is far from B, and accepts it too:
//!       ◀────────────────────ACCEPT────────────────────┘      so newcomers are spread out
//!
//!   active:  B E F G H          H is silent:   ──NEIGHBOUR──▶ J, one of the passive
//!   passive: J K L M N O P …                   ◀──ACCEPT──
//! ```
//!
//! # Admission
//!
//! A peer accepts a neighbour if its active view has a free slot, and otherwise refuses. A peer
//! that has no neighbours or has just joined is always accepted: another neighbour is disconnected
//! for it, is notified, and looks for a replacement in its passive view. Shuffles keep that view
//! fresh: a few entries take a short random walk over active links, and the last peer returns as
//! many of its own.
//!
//! In the paper, each link is a TCP connection, which serves as the failure detector. Here
//! neighbours exchange heartbeats, and three missed ones count as a failure.
//!
//! This is a component of other protocols and does not run on its own. They lend it their context
//! ([`Cx::child`]) and are notified when neighbours are added and removed.

use core::time::Duration;

use peerglass_core::internal::CxExt;
use peerglass_core::{Cx, Describe, Fields, Operation, Peer, Protocol, Show, Time};

use crate::discovery::Parameter;
use crate::rejoin::Rejoin;
use crate::show::show_set;

mod wire;

pub use wire::FORMAT;

/// The protocol's parameters, shared by all peers.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Config {
    /// The maximum size of the active view.
    pub active: u32,
    /// The maximum size of the passive view.
    pub passive: u32,
    /// The active random walk length (ARWL): the initial time to live of a forwarded join or a
    /// shuffle. The last peer on a join's walk adds the new peer to its active view.
    pub walk: u32,
    /// The passive random walk length (PRWL): a peer that receives a forwarded join with this time
    /// to live adds the new peer to its passive view.
    pub remembered: u32,
    /// The interval between heartbeats to each neighbour.
    pub ping: Duration,
    /// The interval between shuffles, which refresh the passive view.
    pub shuffle: Duration,
}

impl Default for Config {
    fn default() -> Self {
        Self {
            active: 5,
            passive: 30,
            walk: 6,
            remembered: 3,
            ping: Duration::from_secs(10),
            shuffle: Duration::from_secs(60),
        }
    }
}

impl Config {
    /// Returns the parameters that a scenario can set, by name.
    pub fn parameters(&mut self) -> Vec<(&'static str, Parameter<'_>)> {
        vec![
            ("active", Parameter::Count(&mut self.active)),
            ("passive", Parameter::Count(&mut self.passive)),
            ("ping", Parameter::Length(&mut self.ping)),
            ("shuffle", Parameter::Length(&mut self.shuffle)),
        ]
    }
}

/// One peer's active and passive views.
#[derive(Clone, Debug, Default)]
pub struct HyParView {
    active: Vec<Link>,
    passive: Vec<Peer>,
    /// The entries sent in the last shuffle. They are evicted first from a full passive view.
    last_shuffled: Vec<Peer>,
    rejoin: Rejoin,
    /// The contact that has not answered the first `Join`, and the time from which that counts as
    /// lost.
    first_join: Option<(Peer, Time)>,
    /// Whether a silent bootstrap peer has answered since the last heartbeat, while this peer had
    /// other neighbours.
    is_rejoining: bool,
    /// The first neighbours that joining again has yielded. They may be the only links between two
    /// parts of the overlay, so others are evicted for them. They fill at most half of the active
    /// view, because the other half keeps the peer's own part attached.
    bridges: Vec<Peer>,
    /// The number of `Disconnect` messages from non-neighbours since the last heartbeat.
    stale_disconnects: u32,
}

#[derive(Clone, Copy, Debug)]
struct Link {
    peer: Peer,
    /// The number of heartbeat periods since the neighbour's last heartbeat.
    missed: u32,
}

/// The time after which an unanswered `Join` counts as lost.
const JOIN_TIMEOUT: Duration = Duration::from_secs(1);
/// The number of missed heartbeats after which a neighbour is dropped.
const MAX_MISSED: u32 = 3;
/// The maximum number of `Disconnect` messages from non-neighbours that start a search for
/// neighbours between two heartbeats.
const MAX_STALE_DISCONNECTS: u32 = 3;
/// The number of entries from the active view in a shuffle.
const SHUFFLE_ACTIVE: usize = 3;
/// The number of entries from the passive view in a shuffle.
const SHUFFLE_PASSIVE: usize = 4;
/// The maximum length of a list of peers in a message.
const MAX_LIST_LEN: usize = 20;

/// A message between peers.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Message {
    /// A new peer asks its contact to join the overlay.
    Join,
    /// Carries a join along a random walk. The receiver forwards it or accepts the new peer.
    ForwardJoin {
        /// The peer that is joining.
        newcomer: Peer,
        /// The number of hops left in the walk.
        ttl: u32,
    },
    /// Asks the receiver to add the sender to its active view.
    Neighbour {
        /// Whether the sender's active view is empty, or it is joining again. Such a high-priority
        /// request is always accepted.
        alone: bool,
    },
    /// The sender has added the receiver to its active view.
    Accept,
    /// The sender rejects a `Neighbour` request, because its active view is full.
    Refuse,
    /// The sender has dropped the receiver from its active view, or has no free slot for it.
    Disconnect,
    /// Carries a sample of peers along a random walk, to exchange with the last peer.
    Shuffle {
        /// The initiator of the shuffle.
        asker: Peer,
        /// A sample of the initiator's active and passive views.
        others: Vec<Peer>,
        /// The number of hops left in the walk.
        ttl: u32,
    },
    /// The response to `Shuffle`, sent directly to the initiator.
    Shuffled {
        /// A sample of the sender's passive view.
        others: Vec<Peer>,
    },
    /// A heartbeat to a neighbour.
    Ping,
}

/// A timer of the protocol.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Timer {
    /// The next heartbeat is due.
    Ping,
    /// The next shuffle is due.
    Shuffle,
}

/// A notification to the parent protocol.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Event {
    /// The peer was added to the active view.
    Up(Peer),
    /// The peer was removed from the active view.
    Down(Peer),
}

impl Protocol for HyParView {
    type Config = Config;
    type Message = Message;
    type Timer = Timer;
    type Command = ();
    type Event = Event;

    /// Starts periodic work at a random offset, so that peers are not synchronised.
    fn start(&mut self, cx: &mut Cx<'_, Self>) {
        let Config { ping, shuffle, .. } = *cx.config();
        for (period, timer) in [(ping, Timer::Ping), (shuffle, Timer::Shuffle)] {
            let first = cx.rng().duration(Duration::ZERO, period);
            cx.wake_in(first, timer);
        }
    }

    fn restart(&mut self, cx: &mut Cx<'_, Self>) {
        cx.link_step(LINKS, |step| {
            step.named("resume").with("contacts", self.active.len())
        });
        self.start(cx);
    }

    fn on_message(&mut self, from: Peer, message: Message, cx: &mut Cx<'_, Self>) {
        if self.is_silent_bootstrap(from, cx) && !self.active.is_empty() {
            self.is_rejoining = true;
            self.bridges.clear();
        }
        self.first_join.take_if(|(contact, _)| *contact == from);
        let is_back = self.rejoin.answered(from);
        match message {
            Message::Join => {
                self.accept(from, cx);
                let ttl = cx.config().walk;
                let newcomer = from;
                for peer in self.others(from) {
                    cx.send(peer, Message::ForwardJoin { newcomer, ttl });
                }
            }
            Message::ForwardJoin { newcomer, ttl } => self.on_forward_join(from, newcomer, ttl, cx),
            Message::Neighbour { alone } => {
                if alone || self.has_room(from, cx) {
                    self.accept(from, cx);
                } else {
                    cx.send(from, Message::Refuse);
                }
            }
            Message::Accept | Message::Ping => {
                let is_bridge = self.is_rejoining
                    && !self.is_neighbour(from)
                    && self.bridges.len() < cx.config().active as usize / 2;
                self.bridges.extend(is_bridge.then_some(from));
                if is_back || is_bridge {
                    self.make_room(from, cx);
                }
                if self.has_room(from, cx) {
                    self.admit(from, cx);
                } else {
                    cx.send(from, Message::Disconnect);
                }
            }
            Message::Refuse => self.add_passive(&[from], cx),
            Message::Disconnect => self.on_disconnect(from, cx),
            Message::Shuffle { asker, others, ttl } => {
                self.on_shuffle(from, asker, others, ttl, cx)
            }
            Message::Shuffled { others } => self.add_passive(&others, cx),
        }
    }

    fn on_timer(&mut self, timer: Timer, cx: &mut Cx<'_, Self>) {
        let Config { ping, shuffle, .. } = *cx.config();
        match timer {
            Timer::Ping => {
                cx.wake_in(ping, Timer::Ping);
                (self.stale_disconnects, self.is_rejoining) = (0, false);
                let missed = self.active.iter().filter(|link| link.missed >= MAX_MISSED);
                for peer in missed.map(|link| link.peer).collect::<Vec<_>>() {
                    self.evict(peer, cx);
                    self.rejoin.await_answer(peer);
                }
                for link in &mut self.active {
                    link.missed += 1;
                    cx.send(link.peer, Message::Ping);
                }
                for peer in self.rejoin.on_period() {
                    self.ask(peer, true, cx);
                }
                self.request_neighbours(cx);
            }
            Timer::Shuffle => {
                cx.wake_in(shuffle, Timer::Shuffle);
                self.shuffle(cx);
            }
        }
    }

    fn on_command(&mut self, (): (), _: &mut Cx<'_, Self>) {}

    fn on_unreachable(&mut self, peer: Peer, cx: &mut Cx<'_, Self>) {
        self.passive.retain(|known| *known != peer);
        if self.is_neighbour(peer) {
            self.evict(peer, cx);
            self.rejoin.await_answer(peer);
            self.request_neighbours(cx);
        } else if self.has_room(peer, cx) {
            // After a mass failure, the few live entries must be found before their views are full.
            self.request_neighbour(cx);
        }
    }

    fn peers(&self, visit: &mut dyn FnMut(Peer)) {
        let others = self.passive.iter().chain(&self.last_shuffled);
        self.iter().chain(others.copied()).for_each(&mut *visit);
        self.rejoin.peers(visit);
    }

    fn show(&self, config: &Config, show: &mut Show<'_>) {
        show_set(show, ("view", "active"), self.iter(), Some(config.active));
        let passive = self.passive.iter().copied();
        show_set(show, ("view", "passive"), passive, Some(config.passive));
    }
}

/// The active view.
impl HyParView {
    /// Joins the overlay through the bootstrap peers `contacts`.
    pub fn join(&mut self, contacts: &[Peer], cx: &mut Cx<'_, Self>) {
        self.rejoin.set_bootstrap(contacts, cx.me());
        self.add_passive(contacts, cx);
        if let Some(contact) = cx.rng().pick(&self.passive).copied() {
            cx.send(contact, Message::Join);
            self.rejoin.await_answer(contact);
            self.first_join = Some((contact, cx.now() + JOIN_TIMEOUT));
        }
    }

    /// Iterates over the active view.
    pub fn iter(&self) -> impl Iterator<Item = Peer> {
        self.active.iter().map(|link| link.peer)
    }

    fn is_neighbour(&self, peer: Peer) -> bool {
        self.iter().any(|known| known == peer)
    }

    /// Returns the active view without `except`.
    fn others(&self, except: Peer) -> Vec<Peer> {
        self.iter().filter(|peer| *peer != except).collect()
    }

    /// Returns true if `peer` is a neighbour or the active view has a free slot.
    fn has_room(&self, peer: Peer, cx: &Cx<'_, Self>) -> bool {
        self.active.len() < cx.config().active.max(1) as usize || self.is_neighbour(peer)
    }

    /// Adds `peer` to the active view and sends it `Accept`.
    fn accept(&mut self, peer: Peer, cx: &mut Cx<'_, Self>) {
        if peer == cx.me() {
            return;
        }
        self.make_room(peer, cx);
        self.admit(peer, cx);
        cx.send(peer, Message::Accept);
    }

    /// Evicts a random neighbour other than a bridge, if the active view has no slot for `peer`.
    fn make_room(&mut self, peer: Peer, cx: &mut Cx<'_, Self>) {
        if !self.has_room(peer, cx) {
            let others = Vec::from_iter(self.iter().filter(|it| !self.bridges.contains(it)));
            let other = others[cx.rng().index(others.len())];
            self.evict(other, cx);
            cx.send(other, Message::Disconnect);
            self.add_passive(&[other], cx);
        }
    }

    /// Adds `peer` to the active view, or resets its count of missed heartbeats.
    fn admit(&mut self, peer: Peer, cx: &mut Cx<'_, Self>) {
        if let Some(link) = self.active.iter_mut().find(|link| link.peer == peer) {
            link.missed = 0;
            return;
        }
        self.passive.retain(|known| *known != peer);
        self.active.push(Link { peer, missed: 0 });
        cx.link_step(LINKS, |step| step.named("admit").with("peer", peer));
        cx.emit(Event::Up(peer));
    }

    fn evict(&mut self, peer: Peer, cx: &mut Cx<'_, Self>) {
        let before = self.active.len();
        self.active.retain(|link| link.peer != peer);
        self.bridges.retain(|bridge| *bridge != peer);
        if self.active.len() < before {
            cx.link_step(LINKS, |step| step.named("evict").with("peer", peer));
            cx.emit(Event::Down(peer));
        }
    }

    /// Drops `from` from the active view, and looks for a replacement.
    ///
    /// If `from` is not a neighbour, the message is stale or a duplicate. Requesting new neighbours
    /// can cause further disconnects, so only a few such messages per heartbeat period trigger it.
    /// Otherwise duplicates would start a chain reaction.
    fn on_disconnect(&mut self, from: Peer, cx: &mut Cx<'_, Self>) {
        let was_neighbour = self.is_neighbour(from);
        if !was_neighbour {
            self.stale_disconnects = self.stale_disconnects.saturating_add(1);
        }
        self.evict(from, cx);
        if was_neighbour || self.stale_disconnects <= MAX_STALE_DISCONNECTS {
            self.request_neighbours(cx);
        }
        self.add_passive(&[from], cx);
    }

    /// Requests a neighbour for each free slot.
    fn request_neighbours(&mut self, cx: &mut Cx<'_, Self>) {
        if self.active.is_empty() && self.passive.is_empty() {
            self.add_passive(&self.rejoin.bootstrap(), cx);
        }
        for _ in self.active.len()..cx.config().active as usize {
            self.request_neighbour(cx);
        }
    }

    /// Sends a `Neighbour` request to a random passive peer, if there is one. It is removed from
    /// the passive view and added to a view again when it responds, so failed peers drop out.
    fn request_neighbour(&mut self, cx: &mut Cx<'_, Self>) {
        if self.passive.is_empty() {
            return;
        }
        let at = cx.rng().index(self.passive.len());
        let peer = self.passive.swap_remove(at);
        let alone = self.active.is_empty();
        self.ask(peer, alone, cx);
    }

    /// Asks `peer` to become a neighbour. A silent bootstrap peer is asked for a whole join,
    /// because the next peer that arrives there may displace a single link.
    fn ask(&mut self, peer: Peer, alone: bool, cx: &mut Cx<'_, Self>) {
        if self.is_silent_bootstrap(peer, cx) {
            cx.send(peer, Message::Join);
        } else {
            cx.send(peer, Message::Neighbour { alone });
        }
        if alone {
            self.rejoin.await_answer(peer);
        }
    }

    fn is_silent_bootstrap(&self, peer: Peer, cx: &Cx<'_, Self>) -> bool {
        let is_lost = |(contact, timeout)| contact == peer && timeout <= cx.now();
        self.first_join.is_some_and(is_lost) || self.rejoin.retries_bootstrap(peer)
    }

    /// Handles `ForwardJoin`: forwards it, or accepts the new peer at the end of the walk.
    fn on_forward_join(&mut self, from: Peer, newcomer: Peer, ttl: u32, cx: &mut Cx<'_, Self>) {
        let Config {
            walk, remembered, ..
        } = *cx.config();
        let ttl = ttl.min(walk);
        let mut others = self.others(from);
        others.retain(|peer| *peer != newcomer);
        let next = cx.rng().pick(&others).copied();
        match next.filter(|_| ttl > 0) {
            Some(next) => {
                if ttl == remembered {
                    self.add_passive(&[newcomer], cx);
                }
                let ttl = ttl - 1;
                cx.send(next, Message::ForwardJoin { newcomer, ttl });
            }
            None => self.accept(newcomer, cx),
        }
    }
}

/// The passive view.
impl HyParView {
    /// Adds `others` to the passive view. A full view evicts an entry sent in the last shuffle, or
    /// else a random one.
    fn add_passive(&mut self, others: &[Peer], cx: &mut Cx<'_, Self>) {
        let me = cx.me();
        let limit = cx.config().passive.max(1) as usize;
        for peer in others.iter().copied().take(MAX_LIST_LEN) {
            if peer == me || self.is_neighbour(peer) || self.passive.contains(&peer) {
                continue;
            }
            if self.passive.len() >= limit {
                let last_shuffled = self.last_shuffled.pop();
                let last_shuffled = last_shuffled.and_then(|last_shuffled| {
                    self.passive.iter().position(|p| *p == last_shuffled)
                });
                let at = last_shuffled.unwrap_or_else(|| cx.rng().index(self.passive.len()));
                self.passive.swap_remove(at);
            }
            self.passive.push(peer);
        }
    }

    /// Starts a shuffle: sends a sample of both views on a random walk.
    fn shuffle(&mut self, cx: &mut Cx<'_, Self>) {
        let mut others: Vec<Peer> = self.iter().collect();
        cx.rng().shuffle(&mut others);
        let Some(next) = others.pop() else {
            return;
        };
        others.truncate(SHUFFLE_ACTIVE);
        self.last_shuffled = self.sample(SHUFFLE_PASSIVE, cx);
        others.extend(&self.last_shuffled);
        let shuffle = Message::Shuffle {
            asker: cx.me(),
            others,
            ttl: cx.config().walk,
        };
        cx.send(next, shuffle);
    }

    /// Handles `Shuffle`: forwards it, or exchanges entries at the end of the walk.
    fn on_shuffle(
        &mut self,
        from: Peer,
        asker: Peer,
        others: Vec<Peer>,
        ttl: u32,
        cx: &mut Cx<'_, Self>,
    ) {
        let ttl = ttl.min(cx.config().walk);
        let mut next = self.others(from);
        next.retain(|peer| *peer != asker);
        if let Some(next) = cx.rng().pick(&next).copied().filter(|_| ttl > 0) {
            let ttl = ttl - 1;
            return cx.send(next, Message::Shuffle { asker, others, ttl });
        }
        if asker != cx.me() {
            let back = self.sample(others.len().min(MAX_LIST_LEN), cx);
            cx.send(
                asker,
                Message::Shuffled {
                    others: back.clone(),
                },
            );
            self.last_shuffled = back;
            self.add_passive(&others, cx);
            self.add_passive(&[asker], cx);
        }
    }

    fn sample(&self, limit: usize, cx: &mut Cx<'_, Self>) -> Vec<Peer> {
        let mut sample = self.passive.clone();
        cx.rng().shuffle(&mut sample);
        sample.truncate(limit);
        sample
    }
}

/// The operation under which changes to the active view are traced.
const LINKS: Operation = Operation {
    protocol: "hyparview",
    number: 0,
};

impl Describe for Timer {
    fn name(&self) -> &'static str {
        match self {
            Timer::Ping => "ping",
            Timer::Shuffle => "shuffle",
        }
    }
    fn protocol(&self) -> &'static str {
        "hyparview"
    }
}

impl Describe for Event {
    fn name(&self) -> &'static str {
        match self {
            Event::Up(_) => "neighbour up",
            Event::Down(_) => "neighbour down",
        }
    }
    fn protocol(&self) -> &'static str {
        "hyparview"
    }
    fn fields(&self, fields: &mut Fields) {
        let (Event::Up(peer) | Event::Down(peer)) = self;
        fields.add("peer", *peer);
    }
}

#[cfg(test)]
mod tests {
    use peerglass_core::{Effect, PeerKeys, Rng, Time};

    use super::*;

    #[test]
    fn all_passive_entries_are_tried_once_without_waiting_for_a_heartbeat() {
        let dead = Vec::from_iter((1..=30).map(Peer));
        let mut view = HyParView {
            passive: dead.clone(),
            ..HyParView::default()
        };
        view.rejoin.set_bootstrap(&dead[..1], Peer(0));
        let (config, mut rng) = (Config::default(), Rng::new(1));
        let (mut effects, mut tried) = (Vec::new(), Vec::new());
        let mut failed = None;
        while tried.len() <= dead.len() {
            let keys = PeerKeys::derived(7);
            let cx = &mut Cx::new(Time::ZERO, Peer(0), &config, keys, &mut rng, &mut effects);
            match failed {
                None => view.on_timer(Timer::Ping, cx),
                Some(peer) => view.on_unreachable(peer, cx),
            }
            effects.retain(|it| matches!(it, Effect::Send { .. }));
            let Some(Effect::Send { to, .. }) = effects.pop() else {
                break;
            };
            tried.push(to);
            failed = Some(to);
        }
        tried.sort();
        assert_eq!(tried, dead);
    }
}
