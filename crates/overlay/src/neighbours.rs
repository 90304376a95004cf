//! Neighbours: a connected random graph of small degree.
//!
//! Floods and walks need only peers to forward a query to. Each peer therefore keeps a few
//! arbitrary *neighbours*, over symmetric links. If every peer seeks three or four, the graph is
//! connected, and with d neighbours per peer its paths have about log n / log d hops. Gnutella's
//! peers were connected this way (*The Gnutella Protocol Specification v0.4*, 2000).
//!
//! ```text
//!   newcomer ──CONNECT──▶ B      B has room:  ◀──ACCEPT, and I know C, D──
//!                                B has none:  ◀──REFUSE, but I know C, D──   so C is next
//!   neighbours ◀──PING──▶ each period, both ways: a heartbeat, and the name of one more peer
//! ```
//!
//! A peer without any neighbour is never refused: one of B's neighbours is dropped instead, and
//! receives the REFUSE. A full network therefore excludes no peer (João Leitão, José Pereira, Luís
//! Rodrigues: *HyParView*, DSN 2007, has the same rule).
//!
//! A neighbour that is silent for three periods, or unreachable, is replaced. A PING from a
//! non-neighbour is treated as a request to connect, because a lost response can leave the two ends
//! of a link in disagreement.
//!
//! This is a component of other protocols and does not run on its own. They lend it their context
//! ([`Cx::child`]).

use core::time::Duration;

use peerglass_core::codec::PEER;
use peerglass_core::internal::CxExt;
use peerglass_core::layout::{Format, Holds, Known};
use peerglass_core::wire::{Directory, FieldReader, WireError, put_varint_field};
use peerglass_core::{Cx, Describe, Fields, Operation, Peer, Protocol, Show};

use crate::discovery::Parameter;
use crate::rejoin::Rejoin;
use crate::show::{draw_links, show_set};
use crate::wire::{add_peer, put_peers};

/// The protocol's parameters, shared by all peers.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Config {
    /// The target degree: a peer looks for more neighbours while it has fewer.
    pub wanted: u32,
    /// The maximum number of neighbours.
    pub most: u32,
    /// The interval between heartbeats to each neighbour.
    pub period: Duration,
    /// The maximum number of peers kept as candidates to replace neighbours.
    pub candidates: u32,
}

impl Default for Config {
    fn default() -> Self {
        Self {
            wanted: 4,
            most: 12,
            period: Duration::from_secs(20),
            candidates: 30,
        }
    }
}

impl Config {
    /// Returns the parameters that a scenario can set, by name.
    pub fn parameters(&mut self) -> Vec<(&'static str, Parameter<'_>)> {
        vec![
            ("neighbours", Parameter::Count(&mut self.wanted)),
            ("most_neighbours", Parameter::Count(&mut self.most)),
            ("ping", Parameter::Length(&mut self.period)),
        ]
    }
}

/// One peer's neighbours.
#[derive(Clone, Debug, Default)]
pub struct Neighbours {
    links: Vec<Link>,
    /// Peers to try when a neighbour is needed.
    candidates: Vec<Peer>,
    rejoin: Rejoin,
    /// The neighbour through which this peer last joined again. That link may be the only one
    /// between two parts of the graph, so it is built anew if a newcomer displaces it.
    bridge: Option<Peer>,
}

#[derive(Clone, Copy, Debug)]
struct Link {
    peer: Peer,
    /// The number of periods since the neighbour's last `Connect`, `Accept` or `Ping`.
    missed: u32,
}

/// The number of silent periods after which a neighbour is dropped.
const MAX_MISSED: u32 = 3;
/// The maximum number of candidates in a message.
const MAX_LIST_LEN: usize = 5;

/// A message between peers.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Message {
    /// Asks the receiver to become a neighbour.
    Connect {
        /// Whether the sender has no neighbours or is joining again. A full receiver then evicts a
        /// neighbour.
        alone: bool,
    },
    /// Accepts a `Connect` request.
    Accept {
        /// Some of the sender's neighbours, as further candidates.
        others: Vec<Peer>,
    },
    /// Rejects or drops a link, because the sender has its maximum number of neighbours.
    Refuse {
        /// Some of the sender's neighbours, to try instead.
        others: Vec<Peer>,
    },
    /// A heartbeat to a neighbour.
    Ping {
        /// At most one other neighbour of the sender, as a candidate.
        others: Vec<Peer>,
    },
}

/// The periodic timer that sends heartbeats and replaces silent neighbours.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Period;

impl Protocol for Neighbours {
    type Config = Config;
    type Message = Message;
    type Timer = Period;
    type Command = ();
    type Event = ();

    /// Starts periodic work at a random offset, so that peers are not synchronised.
    fn start(&mut self, cx: &mut Cx<'_, Self>) {
        let period = cx.config().period;
        let first = cx.rng().duration(Duration::ZERO, period);
        cx.wake_in(first, Period);
    }

    fn restart(&mut self, cx: &mut Cx<'_, Self>) {
        cx.link_step(LINKS, |step| {
            step.named("resume").with("contacts", self.links.len())
        });
        self.start(cx);
    }

    fn on_message(&mut self, from: Peer, message: Message, cx: &mut Cx<'_, Self>) {
        let is_back = self.rejoin.answered(from);
        let others = match message {
            Message::Connect { alone } => {
                let others = self.others(from, MAX_LIST_LEN, cx);
                if alone {
                    self.make_room(from, cx);
                }
                let answer = if self.admit(from, cx) {
                    Message::Accept { others }
                } else {
                    Message::Refuse { others }
                };
                return cx.send(from, answer);
            }
            Message::Accept { others } => {
                if is_back {
                    self.make_room(from, cx);
                    self.bridge = Some(from);
                }
                self.admit(from, cx);
                others
            }
            Message::Refuse { others } => {
                // The sender is full, and a crowd may be waiting for it.
                self.displace(from, others.first().copied().unwrap_or(from), cx);
                others
            }
            Message::Ping { others } => {
                if !self.admit(from, cx) {
                    let others = self.others(from, MAX_LIST_LEN, cx);
                    return cx.send(from, Message::Refuse { others });
                }
                others
            }
        };
        self.add_candidates(others, cx);
        if self.links.is_empty() {
            self.ask_candidate(cx);
        }
    }

    fn on_timer(&mut self, Period: Period, cx: &mut Cx<'_, Self>) {
        cx.wake_in(cx.config().period, Period);
        let missed = self.links.iter().filter(|link| link.missed >= MAX_MISSED);
        for peer in missed.map(|link| link.peer).collect::<Vec<_>>() {
            self.on_failure(peer, cx);
        }
        for at in 0..self.links.len() {
            self.links[at].missed += 1;
            let peer = self.links[at].peer;
            let others = self.others(peer, 1, cx);
            cx.send(peer, Message::Ping { others });
        }
        for peer in self.rejoin.on_period() {
            // This may be the only link between two parts of the graph, so it must not be refused.
            cx.send(peer, Message::Connect { alone: true });
        }
        self.request_neighbours(cx);
    }

    fn on_command(&mut self, (): (), _: &mut Cx<'_, Self>) {}

    fn on_unreachable(&mut self, peer: Peer, cx: &mut Cx<'_, Self>) {
        self.candidates.retain(|known| *known != peer);
        if self.iter().any(|known| known == peer) {
            self.on_failure(peer, cx);
        }
    }

    fn peers(&self, visit: &mut dyn FnMut(Peer)) {
        self.iter().for_each(&mut *visit);
        self.rejoin.peers(visit);
        self.candidates.iter().copied().for_each(visit);
    }

    fn show(&self, config: &Config, show: &mut Show<'_>) {
        show_set(show, ("neighbours", ""), self.iter(), Some(config.most));
        draw_links(show, "neighbours", self.iter(), false);
    }
}

impl Neighbours {
    /// Starts looking for neighbours among the bootstrap peers `contacts`.
    pub fn join(&mut self, contacts: Vec<Peer>, cx: &mut Cx<'_, Self>) {
        self.rejoin.set_bootstrap(&contacts, cx.me());
        self.add_candidates(contacts, cx);
        self.request_neighbours(cx);
    }

    /// Iterates over the current neighbours.
    pub fn iter(&self) -> impl Iterator<Item = Peer> {
        self.links.iter().map(|link| link.peer)
    }

    /// Adds `peer` if there is room, or marks it as alive. Returns true if it is now a neighbour.
    fn admit(&mut self, peer: Peer, cx: &mut Cx<'_, Self>) -> bool {
        if let Some(link) = self.links.iter_mut().find(|link| link.peer == peer) {
            link.missed = 0;
            return true;
        }
        let has_room = self.links.len() < cx.config().most as usize && peer != cx.me();
        if has_room {
            self.links.push(Link { peer, missed: 0 });
            cx.link_step(LINKS, |step| step.named("admit").with("peer", peer));
        }
        has_room
    }

    /// Drops a neighbour that is silent or unreachable.
    fn on_failure(&mut self, peer: Peer, cx: &mut Cx<'_, Self>) {
        self.evict(peer, cx);
        self.bridge.take_if(|it| *it == peer);
        self.rejoin.await_answer(peer);
        if self.links.is_empty() {
            self.add_candidates(self.rejoin.bootstrap(), cx);
        }
    }

    /// Drops a live neighbour. If that was the bridge, the next leads to `instead`.
    fn displace(&mut self, peer: Peer, instead: Peer, cx: &mut Cx<'_, Self>) {
        self.evict(peer, cx);
        if self.bridge.take_if(|it| *it == peer).is_some() && instead != cx.me() {
            self.rejoin.await_answer(instead);
        }
    }

    fn evict(&mut self, peer: Peer, cx: &mut Cx<'_, Self>) {
        let before = self.links.len();
        self.links.retain(|link| link.peer != peer);
        if self.links.len() < before {
            cx.link_step(LINKS, |step| step.named("evict").with("peer", peer));
        }
    }

    /// Adds `others` as candidates. In a full list, each replaces a random entry.
    fn add_candidates(&mut self, others: Vec<Peer>, cx: &mut Cx<'_, Self>) {
        let me = cx.me();
        let limit = cx.config().candidates as usize;
        for peer in others.into_iter().take(limit) {
            if peer == me || self.candidates.contains(&peer) {
                continue;
            }
            if self.candidates.len() < limit {
                self.candidates.push(peer);
            } else {
                let at = cx.rng().index(limit);
                self.candidates[at] = peer;
            }
        }
    }

    /// Sends `Connect` to one candidate per missing neighbour.
    fn request_neighbours(&mut self, cx: &mut Cx<'_, Self>) {
        let missing = (cx.config().wanted as usize).saturating_sub(self.links.len());
        let links = &self.links;
        self.candidates
            .retain(|peer| links.iter().all(|link| link.peer != *peer));
        (0..missing).for_each(|_| self.ask_candidate(cx));
    }

    fn ask_candidate(&mut self, cx: &mut Cx<'_, Self>) {
        if !self.candidates.is_empty() {
            let at = cx.rng().index(self.candidates.len());
            let peer = self.candidates.swap_remove(at);
            let alone = self.links.is_empty();
            if alone {
                self.rejoin.await_answer(peer);
            }
            cx.send(peer, Message::Connect { alone });
        }
    }

    /// Drops a random neighbour if there is no slot for `newcomer`.
    fn make_room(&mut self, newcomer: Peer, cx: &mut Cx<'_, Self>) {
        if self.links.len() >= cx.config().most as usize && self.iter().all(|it| it != newcomer) {
            let at = cx.rng().index(self.links.len());
            let peer = self.links[at].peer;
            self.displace(peer, peer, cx);
            let others = self.others(peer, MAX_LIST_LEN, cx);
            cx.send(peer, Message::Refuse { others });
        }
    }

    /// Returns up to `limit` random neighbours other than `peer`.
    fn others(&self, peer: Peer, limit: usize, cx: &mut Cx<'_, Self>) -> Vec<Peer> {
        let mut others: Vec<Peer> = self.iter().filter(|other| *other != peer).collect();
        cx.rng().shuffle(&mut others);
        others.truncate(limit);
        others
    }
}

/// The operation under which added and removed neighbours are traced.
const LINKS: Operation = Operation {
    protocol: "neighbours",
    number: 0,
};

impl Describe for Message {
    fn name(&self) -> &'static str {
        match self {
            Message::Connect { .. } => "CONNECT",
            Message::Accept { .. } => "ACCEPT",
            Message::Refuse { .. } => "REFUSE",
            Message::Ping { .. } => "PING",
        }
    }
    fn protocol(&self) -> &'static str {
        "neighbours"
    }
    fn fields(&self, fields: &mut Fields) {
        match self.others() {
            Some(others) => fields.add("others", others),
            None => fields.add("alone", *self == Message::Connect { alone: true }),
        }
    }
}

impl Describe for Period {
    fn name(&self) -> &'static str {
        "period"
    }
    fn protocol(&self) -> &'static str {
        "neighbours"
    }
}

/// The field layout of a message, for embedding in a parent protocol's format.
pub static FORMAT: Format = Format(&[
    Known(
        1,
        "kind",
        Holds::Choice(&["CONNECT", "ACCEPT", "REFUSE", "PING"]),
    ),
    Known(2, "other", Holds::Message(&PEER)),
    Known(3, "alone", Holds::Flag),
]);

impl Message {
    fn others(&self) -> Option<&[Peer]> {
        match self {
            Message::Connect { .. } => None,
            Message::Accept { others } | Message::Refuse { others } | Message::Ping { others } => {
                Some(others)
            }
        }
    }

    /// Appends the message's protobuf fields to `out`.
    pub fn encode(&self, peers: &dyn Directory, out: &mut Vec<u8>) {
        let kind = match self {
            Message::Connect { .. } => 0,
            Message::Accept { .. } => 1,
            Message::Refuse { .. } => 2,
            Message::Ping { .. } => 3,
        };
        put_varint_field(out, 1, kind);
        put_peers(out, 2, self.others().unwrap_or_default(), peers);
        if *self == (Message::Connect { alone: true }) {
            put_varint_field(out, 3, 1);
        }
    }

    /// Decodes a message from its protobuf fields.
    ///
    /// # Errors
    /// Fails if the fields are malformed, name too many peers, or form no known message.
    pub fn decode(body: &[u8], peers: &mut dyn Directory) -> Result<Self, WireError> {
        let mut kind = None;
        let mut alone = false;
        let mut others = Vec::new();
        let mut fields = FieldReader::new(body);
        while let Some((field, value)) = fields.next()? {
            match field {
                1 => kind = Some(value.varint()?),
                2 => add_peer(&mut others, MAX_LIST_LEN, value.bytes()?, peers)?,
                3 => alone = value.varint()? != 0,
                _ => {}
            }
        }
        Ok(match kind {
            Some(0) => Message::Connect { alone },
            Some(1) => Message::Accept { others },
            Some(2) => Message::Refuse { others },
            Some(3) => Message::Ping { others },
            _ => return Err(WireError::Invalid("unknown message kind")),
        })
    }
}
