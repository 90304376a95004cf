//! Flooding: every peer forwards a query to all of its neighbours.
//!
//! Gnutella (Justin Frankel and Tom Pepper, 2000; *The Gnutella Protocol Specification v0.4*) was
//! the first serverless search that millions used, especially once courts had shut down Napster's
//! server. Peers announce nothing and keep no index. A query goes to all [neighbours], from them to
//! all of theirs, and so on. A peer that has the item responds along the reverse path:
//!
//! ```text
//!             ┌──QUERY──▶ B                       a query has an id and a time to live
//!   A, ttl 3 ─┤                                   (ttl): 3 hops here, 2 at C, 1 at D
//!             └──QUERY──▶ C ──QUERY──▶ D
//!   A ◀────────HIT─────── C ◀───HIT─── D          a peer that has seen the id drops the query
//! ```
//!
//! # Termination
//!
//! * **Duplicate suppression.** Each peer remembers the ids of the last few seconds' queries, and
//!   their senders. It forwards each query once, however often it arrives.
//! * **Time to live.** Each hop decrements the ttl, and a query with none left is not forwarded.
//!   With d neighbours per peer, `ttl` hops reach about d · (d − 1)^(ttl − 1) peers: 7 hops with 4
//!   neighbours cover 3,000. Peers beyond that horizon are never queried.
//!
//! # Cost
//!
//! Each link carries each query at least once, mostly in vain: with n peers of d neighbours each, a
//! search costs about n · (d − 1) messages, wherever the item is. A network of twice the size, with
//! twice the searches, carries four times the messages. This nearly brought Gnutella down in August
//! 2000 (Jordan Ritter: *Why Gnutella Can't Scale. No, Really*, 2001).
//!
//! In return there are no announcements and no structure to maintain, and a search succeeds under
//! any churn as long as the graph is connected.

use core::time::Duration;
use std::collections::BTreeSet;

use peerglass_core::codec::{Codec, PEER, put_peer, take_peer};
use peerglass_core::layout::{Format, Holds, Kind, Known};
use peerglass_core::wire::{Directory, FieldReader, WireError, put_bytes_field, put_varint_field};
use peerglass_core::{Compose, Cx, Describe, Fields, Key, Peer, Protocol, Show};

use crate::discovery::{Command, Discovery, Event, Finds, Parameter, operation, refuse};
use crate::neighbours::{self, Neighbours, Period};
use crate::recent::Recent;
use crate::wire::{put_key, take_key};

/// The protocol's parameters, shared by all peers.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Config {
    /// A query's initial time to live, in hops.
    pub ttl: u32,
    /// The time allowed for one hop and its response. A search times out after `ttl` times this.
    pub step: Duration,
    /// The maximum number of query ids kept for duplicate suppression and reverse-path routing.
    pub remembered: u32,
    /// The maximum number of items that one peer announces.
    pub things: u32,
    /// The maximum number of pending searches per peer.
    pub finds: u32,
    /// The parameters of the neighbour graph.
    pub neighbours: neighbours::Config,
}

impl Default for Config {
    fn default() -> Self {
        Self {
            ttl: 7,
            step: Duration::from_millis(500),
            remembered: 5_000,
            things: 10_000,
            finds: 100,
            neighbours: neighbours::Config::default(),
        }
    }
}

/// The state of one flooding peer: its neighbours, items and recently seen queries.
#[derive(Clone, Debug, Default)]
pub struct Flood {
    neighbours: Neighbours,
    /// The items that this peer provides.
    provided: BTreeSet<Key>,
    /// The pending searches, each with its query id in the field `way`.
    finds: Finds<u64>,
    /// The sender of each recent query, for reverse-path routing.
    seen: Recent<Peer>,
}

/// A message between peers.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Message {
    /// A message that maintains the neighbour graph.
    Neighbours(neighbours::Message),
    /// A query for the providers of an item.
    Query {
        /// The query's id, chosen at random by the initiator.
        question: u64,
        /// The key of the item sought.
        thing: Key,
        /// The remaining time to live in hops, including the hop to the receiver.
        ttl: u32,
        /// The number of hops travelled on arrival at the receiver.
        hops: u32,
    },
    /// A provider's response, which follows the query's reverse path.
    Hit {
        /// The query's id.
        question: u64,
        /// The provider of the item.
        holder: Peer,
        /// The number of hops that the query travelled.
        hops: u32,
    },
}

/// A timer of the protocol.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Timer {
    /// The next heartbeat to the neighbours is due.
    Neighbours(Period),
    /// A search has timed out.
    Late {
        /// The search's id.
        find: u32,
    },
}

impl Discovery for Flood {
    const NAME: &'static str = "flood";
    const FINDING: &'static [&'static str] = &["QUERY", "HIT"];
    type Wire = Wire;

    fn parameters(config: &mut Config) -> Vec<(&'static str, Parameter<'_>)> {
        let neighbours = config.neighbours.parameters();
        let mut all = vec![
            ("ttl", Parameter::Count(&mut config.ttl)),
            ("step", Parameter::Length(&mut config.step)),
        ];
        all.extend(neighbours);
        all
    }
}

impl Compose<Neighbours> for Flood {
    fn config(config: &Config) -> &neighbours::Config {
        &config.neighbours
    }
    fn message(message: neighbours::Message) -> Message {
        Message::Neighbours(message)
    }
    fn timer(period: Period) -> Timer {
        Timer::Neighbours(period)
    }
}

impl Protocol for Flood {
    type Config = Config;
    type Message = Message;
    type Timer = Timer;
    type Command = Command;
    type Event = Event;

    const REPORTS_TOPOLOGY: bool = true;

    fn start(&mut self, cx: &mut Cx<'_, Self>) {
        cx.child(&mut Vec::new(), |cx| self.neighbours.start(cx));
    }

    fn restart(&mut self, cx: &mut Cx<'_, Self>) {
        self.finds.clear();
        cx.child(&mut Vec::new(), |cx| self.neighbours.restart(cx));
    }

    fn on_message(&mut self, from: Peer, message: Message, cx: &mut Cx<'_, Self>) {
        match message {
            Message::Neighbours(message) => cx.child(&mut Vec::new(), |cx| {
                self.neighbours.on_message(from, message, cx);
            }),
            Message::Query {
                question,
                thing,
                ttl,
                hops,
            } => {
                if !self.record_query(question, from, cx) {
                    return;
                }
                if self.provided.contains(&thing) {
                    let holder = cx.me();
                    let hit = Message::Hit {
                        question,
                        holder,
                        hops,
                    };
                    return cx.send(from, hit);
                }
                // The sender's ttl is untrusted, so cap the path at the configured length.
                let left = cx.config().ttl.saturating_sub(hops);
                let ttl = ttl.saturating_sub(1).min(left);
                self.forward(question, thing, (ttl, hops.saturating_add(1)), from, cx);
            }
            Message::Hit {
                question,
                holder,
                hops,
            } => self.return_hit(question, holder, hops, cx),
        }
    }

    fn on_timer(&mut self, timer: Timer, cx: &mut Cx<'_, Self>) {
        match timer {
            Timer::Neighbours(period) => cx.child(&mut Vec::new(), |cx| {
                self.neighbours.on_timer(period, cx);
            }),
            Timer::Late { find } => self.finds.not_found(find, "nobody answered in time", cx),
        }
    }

    fn on_command(&mut self, command: Command, cx: &mut Cx<'_, Self>) {
        match command {
            Command::Join { contacts } => cx.child(&mut Vec::new(), |cx| {
                self.neighbours.join(contacts, cx);
            }),
            // No message is needed: other peers find the item by querying.
            Command::Announce { number, thing } => {
                if self.provided.len() < cx.config().things as usize
                    || self.provided.contains(&thing)
                {
                    self.provided.insert(thing);
                    cx.emit(Event::Announced { number });
                } else {
                    refuse(number, cx);
                }
            }
            Command::Find { number, thing } => self.search(number, thing, cx.config().ttl, cx),
        }
    }

    fn on_unreachable(&mut self, peer: Peer, cx: &mut Cx<'_, Self>) {
        cx.child(&mut Vec::new(), |cx| {
            self.neighbours.on_unreachable(peer, cx);
        });
    }

    fn peers(&self, visit: &mut dyn FnMut(Peer)) {
        self.neighbours.peers(visit);
        self.seen.iter().copied().for_each(visit);
    }

    fn show(&self, config: &Config, show: &mut Show<'_>) {
        self.neighbours.show(&config.neighbours, show);
    }
}

impl Flood {
    /// Searches for the item `thing` within `ttl` hops. `number` is the application's request id.
    pub fn search(&mut self, number: u64, thing: Key, ttl: u32, cx: &mut Cx<'_, Self>) {
        let question = cx.rng().bits();
        let limit = cx.config().finds;
        let Some(id) = self.finds.begin((number, thing), question, limit, cx) else {
            return;
        };
        if self.provided.contains(&thing) {
            return self.finds.found(id, vec![cx.me()], 0, cx);
        }
        let me = cx.me();
        self.record_query(question, me, cx);
        let asked = self.forward(question, thing, (ttl, 1), me, cx);
        if let Some(find) = self.finds.get_mut(id) {
            find.asked = asked;
        }
        cx.step(operation::<Self>(id), |step| {
            step.named("flood").with("ttl", ttl).with("asked", asked)
        });
        cx.wake_in(
            cx.config().step.saturating_mul(ttl),
            Timer::Late { find: id },
        );
    }

    /// Returns this peer's neighbours.
    #[must_use]
    pub fn neighbours(&self) -> &Neighbours {
        &self.neighbours
    }

    /// Records a query, and returns true if it is new. The record is kept for as long as responses
    /// can arrive.
    fn record_query(&mut self, question: u64, from: Peer, cx: &Cx<'_, Self>) -> bool {
        let Config {
            ttl,
            step,
            remembered,
            ..
        } = *cx.config();
        self.seen.expire(cx.now(), step.saturating_mul(ttl));
        let is_new = self.seen.get(question).is_none();
        self.seen.insert(question, from, cx.now(), remembered);
        is_new
    }

    /// Forwards a query to all neighbours except `from`. Returns the number of messages sent.
    fn forward(
        &mut self,
        question: u64,
        thing: Key,
        (ttl, hops): (u32, u32),
        from: Peer,
        cx: &mut Cx<'_, Self>,
    ) -> u32 {
        if ttl == 0 {
            return 0;
        }
        let mut asked = 0;
        for peer in self.neighbours.iter().filter(|peer| *peer != from) {
            let query = Message::Query {
                question,
                thing,
                ttl,
                hops,
            };
            cx.send(peer, query);
            asked += 1;
        }
        asked
    }

    /// Forwards a hit along the reverse path, or completes this peer's own search.
    fn return_hit(&mut self, question: u64, holder: Peer, hops: u32, cx: &mut Cx<'_, Self>) {
        let Some(from) = self.seen.get(question).copied() else {
            return;
        };
        if from != cx.me() {
            let hit = Message::Hit {
                question,
                holder,
                hops,
            };
            return cx.send(from, hit);
        }
        let find = self.finds.iter().find(|(_, find)| find.way == question);
        if let Some((id, _)) = find {
            self.finds.found(id, vec![holder], hops, cx);
        }
    }
}

impl Describe for Message {
    fn name(&self) -> &'static str {
        match self {
            Message::Neighbours(message) => message.name(),
            Message::Query { .. } => "QUERY",
            Message::Hit { .. } => "HIT",
        }
    }
    fn protocol(&self) -> &'static str {
        match self {
            Message::Neighbours(message) => message.protocol(),
            _ => Flood::NAME,
        }
    }
    fn fields(&self, fields: &mut Fields) {
        match self {
            Message::Neighbours(message) => message.fields(fields),
            Message::Query {
                question,
                thing,
                ttl,
                hops,
            } => {
                fields.add("question", *question);
                fields.add("thing", *thing);
                fields.add("ttl", *ttl);
                fields.add("hops", *hops);
            }
            Message::Hit {
                question,
                holder,
                hops,
            } => {
                fields.add("question", *question);
                fields.add("holder", *holder);
                fields.add("hops", *hops);
            }
        }
    }
}

impl Describe for Timer {
    fn name(&self) -> &'static str {
        match self {
            Timer::Neighbours(period) => period.name(),
            Timer::Late { .. } => "late",
        }
    }
    fn protocol(&self) -> &'static str {
        match self {
            Timer::Neighbours(period) => period.protocol(),
            Timer::Late { .. } => Flood::NAME,
        }
    }
}

/// The codec of [`Message`]: protobuf fields.
#[derive(Clone, Copy, Debug, Default)]
pub struct Wire;

static FORMATS: &[(&str, &Format)] = &[(Flood::NAME, &FORMAT), ("neighbours", &FORMAT)];

static FORMAT: Format = Format(&[
    Known(1, "neighbours", Holds::Message(&neighbours::FORMAT)),
    Known(2, "question", Holds::Number),
    Known(3, "thing", Holds::Bytes(Kind::Plain)),
    Known(4, "ttl", Holds::Number),
    Known(5, "hops", Holds::Number),
    Known(6, "holder", Holds::Message(&PEER)),
]);

impl Codec for Wire {
    type Message = Message;

    fn name(&self) -> &'static str {
        Flood::NAME
    }

    fn formats(&self) -> &'static [(&'static str, &'static Format)] {
        FORMATS
    }

    fn encode(&self, message: &Message, peers: &dyn Directory, out: &mut Vec<u8>) {
        match message {
            Message::Neighbours(message) => {
                let mut body = Vec::new();
                message.encode(peers, &mut body);
                put_bytes_field(out, 1, &body);
            }
            Message::Query {
                question,
                thing,
                ttl,
                hops,
            } => {
                put_varint_field(out, 2, *question);
                put_key(out, 3, *thing);
                put_varint_field(out, 4, u64::from(*ttl));
                put_varint_field(out, 5, u64::from(*hops));
            }
            Message::Hit {
                question,
                holder,
                hops,
            } => {
                put_varint_field(out, 2, *question);
                put_varint_field(out, 5, u64::from(*hops));
                put_peer(out, 6, *holder, peers);
            }
        }
    }

    fn decode(&self, body: &[u8], peers: &mut dyn Directory) -> Result<Message, WireError> {
        let mut question = 0;
        let mut ttl = 0;
        let mut hops = 0;
        let mut thing = None;
        let mut holder = None;
        let mut fields = FieldReader::new(body);
        while let Some((field, value)) = fields.next()? {
            match field {
                1 => {
                    let message = neighbours::Message::decode(value.bytes()?, peers)?;
                    return Ok(Message::Neighbours(message));
                }
                2 => question = value.varint()?,
                3 => thing = Some(take_key(value.bytes()?)?),
                4 => ttl = value.varint()? as u32,
                5 => hops = value.varint()? as u32,
                6 => holder = Some(take_peer(value.bytes()?, peers)?),
                _ => {}
            }
        }
        match (thing, holder) {
            (Some(thing), None) => Ok(Message::Query {
                question,
                thing,
                ttl,
                hops,
            }),
            (None, Some(holder)) => Ok(Message::Hit {
                question,
                holder,
                hops,
            }),
            _ => Err(WireError::Invalid(
                "the message is neither a query nor a hit",
            )),
        }
    }
}
