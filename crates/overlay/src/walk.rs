//! Random walks: a few queries that each follow a random path.
//!
//! A [flood](crate::flood) multiplies at every hop, and most of its messages reach peers that were
//! already queried. A *walker* is a query that never multiplies: each peer forwards it to one
//! random [neighbour](crate::neighbours). A single walker would be too slow, so several start at
//! once (Qin Lv, Pei Cao, Edith Cohen, Kai Li, Scott Shenker: *Search and Replication in
//! Unstructured Peer-to-Peer Networks*, ICS 2002, section 4.2):
//!
//! ```text
//!        ┌─WALK─▶ B ─▶ E ─▶ B ─▶ F ──CHECK──▶ A:  "Still looking?"
//!   A ───┤                       F ◀──GO_ON── A   and F passes it on
//!        └─WALK─▶ C ─▶ G ─▶ D                     D has it:  ──HIT──▶ A
//! ```
//!
//! # Termination
//!
//! A walker does not learn that another has found the item. Every few hops, the peer that holds it
//! therefore checks with the initiator. If the initiator has found the item, has given up or has
//! failed, there is no response and the walker ends. No other limit is needed. A walker that does
//! not check in on time was lost in transit or with a peer, and the initiator replaces it.
//!
//! # Duplicates
//!
//! A network that duplicates a packet would turn one walker into two, and their number would grow
//! exponentially. A peer therefore drops a hop that it has just seen. In case a copy still gets
//! through, the initiator lets a walker continue only if it has travelled since its last check.
//!
//! # Cost
//!
//! Nearly every message reaches a new peer, until most have been queried. An item that one peer in
//! a hundred has is found after about a hundred hops, whatever the network size, and the walkers
//! share those hops. An item that only one of n peers has takes about n hops, and time n / k with k
//! walkers. Walks are slower than a flood, which takes all paths at once.

use core::time::Duration;
use std::collections::{BTreeMap, BTreeSet};

use peerglass_core::codec::{Codec, PEER, put_peer, take_peer};
use peerglass_core::layout::{Format, Holds, Kind, Known};
use peerglass_core::wire::{Directory, FieldReader, WireError, put_bytes_field, put_varint_field};
use peerglass_core::{Compose, Cx, Describe, Fields, Key, Peer, Protocol, Show, Time};

use crate::discovery::{Command, Discovery, Event, Finds, Parameter, operation, refuse};
use crate::neighbours::{self, Neighbours, Period};
use crate::recent::Recent;
use crate::wire::{put_key, take_key};

/// The protocol's parameters, shared by all peers.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Config {
    /// The number of concurrent walkers per search (k in the paper).
    pub walkers: u32,
    /// The number of hops between a walker's checks with the initiator.
    pub check: u32,
    /// The time without a check after which a walker is considered lost, and is replaced.
    pub silence: Duration,
    /// The time after which an unsuccessful search fails.
    pub timeout: Duration,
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
            walkers: 16,
            check: 4,
            silence: Duration::from_secs(2),
            timeout: Duration::from_secs(20),
            things: 10_000,
            finds: 100,
            neighbours: neighbours::Config::default(),
        }
    }
}

/// The state of one peer in a random walk search: its neighbours, items and pending searches.
#[derive(Clone, Debug, Default)]
pub struct Walk {
    neighbours: Neighbours,
    /// The items that this peer provides.
    provided: BTreeSet<Key>,
    finds: Finds<Search>,
    /// The hops that arrived within the last `silence`.
    seen: Recent<(), Hop>,
}

/// Identifies one `Walk` or `GoOn` message of one walker.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
struct Hop {
    /// The high bits of the initiator's key. Unlike a `Peer`, they do not keep its handle in use.
    asker: u64,
    /// The id of the initiator's search.
    find: u32,
    /// The walker's id within the search.
    number: u32,
    hops: u32,
    /// True for a `GoOn` message, false for a `Walk`.
    is_go_on: bool,
}

/// The state of a pending search.
#[derive(Clone, Debug)]
struct Search {
    /// The start time of the search.
    started: Time,
    /// The time and the hop count of each walker's last check, by the walker's number.
    last_checks: BTreeMap<u32, (Time, u32)>,
    /// The number of walkers started so far.
    sent: u32,
}

/// A query on a random walk.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Walker {
    /// The id of the initiator's search.
    pub find: u32,
    /// The walker's id, which is unique within the search.
    pub number: u32,
    /// The key of the item sought.
    pub thing: Key,
    /// The number of hops that the walker has travelled.
    pub hops: u32,
}

/// A message between peers.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Message {
    /// A message that maintains the neighbour graph.
    Neighbours(neighbours::Message),
    /// Passes a walker to the next peer.
    Walk {
        /// The initiator of the search.
        asker: Peer,
        /// The walker being forwarded.
        walker: Walker,
    },
    /// Asks the initiator whether the walker should continue.
    Check(Walker),
    /// The initiator's response to `Check` if the walker should continue.
    GoOn(Walker),
    /// A provider's response, sent directly to the initiator.
    Hit {
        /// The id of the initiator's search.
        find: u32,
        /// The number of hops that the walker travelled.
        hops: u32,
    },
}

/// A timer of the protocol.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Timer {
    /// The next heartbeat to the neighbours is due.
    Neighbours(Period),
    /// The initiator is due to replace lost walkers, or to end a search that has timed out.
    Count {
        /// The search's id.
        find: u32,
    },
}

impl Discovery for Walk {
    const NAME: &'static str = "walk";
    const FINDING: &'static [&'static str] = &["WALK", "CHECK", "GO_ON", "HIT"];
    type Wire = Wire;

    fn parameters(config: &mut Config) -> Vec<(&'static str, Parameter<'_>)> {
        let neighbours = config.neighbours.parameters();
        let mut all = vec![
            ("walkers", Parameter::Count(&mut config.walkers)),
            ("check", Parameter::Count(&mut config.check)),
            ("silence", Parameter::Length(&mut config.silence)),
            ("timeout", Parameter::Length(&mut config.timeout)),
        ];
        all.extend(neighbours);
        all
    }
}

impl Compose<Neighbours> for Walk {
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

impl Protocol for Walk {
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
            Message::Walk { asker, walker } => {
                if !self.is_duplicate(asker, walker, false, cx) {
                    self.on_walker(from, asker, walker, cx);
                }
            }
            Message::Check(walker) => self.on_check(from, walker, cx),
            Message::GoOn(walker) => {
                if !self.is_duplicate(from, walker, true, cx) {
                    self.forward(None, from, walker, cx);
                }
            }
            Message::Hit { find, hops } => self.finds.found(find, vec![from], hops, cx),
        }
    }

    fn on_timer(&mut self, timer: Timer, cx: &mut Cx<'_, Self>) {
        match timer {
            Timer::Neighbours(period) => cx.child(&mut Vec::new(), |cx| {
                self.neighbours.on_timer(period, cx);
            }),
            Timer::Count { find } => self.replenish_walkers(find, cx),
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
            Command::Find { number, thing } => {
                let search = Search {
                    started: cx.now(),
                    last_checks: BTreeMap::new(),
                    sent: 0,
                };
                let limit = cx.config().finds;
                let Some(find) = self.finds.begin((number, thing), search, limit, cx) else {
                    return;
                };
                if self.provided.contains(&thing) {
                    self.finds.found(find, vec![cx.me()], 0, cx);
                } else {
                    self.replenish_walkers(find, cx);
                }
            }
        }
    }

    fn on_unreachable(&mut self, peer: Peer, cx: &mut Cx<'_, Self>) {
        cx.child(&mut Vec::new(), |cx| {
            self.neighbours.on_unreachable(peer, cx);
        });
    }

    fn peers(&self, visit: &mut dyn FnMut(Peer)) {
        self.neighbours.peers(visit);
    }

    fn show(&self, config: &Config, show: &mut Show<'_>) {
        self.neighbours.show(&config.neighbours, show);
    }
}

impl Walk {
    /// Remembers a walker's hop, and returns whether it has arrived here before.
    fn is_duplicate(
        &mut self,
        asker: Peer,
        walker: Walker,
        is_go_on: bool,
        cx: &Cx<'_, Self>,
    ) -> bool {
        let hop = Hop {
            asker: cx.acquaintances().key_high(asker),
            find: walker.find,
            number: walker.number,
            hops: walker.hops,
            is_go_on,
        };
        self.seen.is_duplicate(hop, cx.now(), cx.config().silence)
    }

    /// Handles `Check`: lets a walker of a pending search continue. A walker whose hop count has
    /// not grown since its last check is a duplicate, and gets no response.
    fn on_check(&mut self, from: Peer, walker: Walker, cx: &mut Cx<'_, Self>) {
        let find = self.finds.get_mut(walker.find);
        let last_checks = find.and_then(|find| find.way.last_checks.get_mut(&walker.number));
        if let Some(last_checks) = last_checks.filter(|(_, hops)| walker.hops > *hops) {
            *last_checks = (cx.now(), walker.hops);
            cx.send(from, Message::GoOn(walker));
        }
    }

    /// Handles an arriving walker: reports a hit, checks with the initiator, or forwards it.
    fn on_walker(&mut self, from: Peer, asker: Peer, walker: Walker, cx: &mut Cx<'_, Self>) {
        let Walker { find, hops, .. } = walker;
        if self.provided.contains(&walker.thing) {
            cx.send(asker, Message::Hit { find, hops });
        } else if hops % cx.config().check.max(1) == 0 {
            cx.send(asker, Message::Check(walker));
        } else {
            self.forward(Some(from), asker, walker, cx);
        }
    }

    /// Forwards a walker to a random neighbour. It goes back to `from` only if there is no other.
    fn forward(&self, from: Option<Peer>, asker: Peer, walker: Walker, cx: &mut Cx<'_, Self>) {
        let others = self.neighbours.iter().filter(|peer| Some(*peer) != from);
        let others: Vec<Peer> = others.collect();
        let next = cx.rng().pick(&others).copied().or(from);
        if let Some(next) = next {
            let hops = walker.hops.saturating_add(1);
            let walker = Walker { hops, ..walker };
            cx.send(next, Message::Walk { asker, walker });
        }
    }

    /// Starts walkers until the configured number is active, or fails a search that has timed out.
    fn replenish_walkers(&mut self, id: u32, cx: &mut Cx<'_, Self>) {
        let Config {
            walkers,
            silence,
            timeout,
            ..
        } = *cx.config();
        let now = cx.now();
        let Some(find) = self.finds.get_mut(id) else {
            return;
        };
        if now.since(find.way.started) >= timeout {
            return self.finds.not_found(id, "no walker found it in time", cx);
        }
        // A walker that is only delayed also loses its id, so its next check gets no response.
        let Search {
            last_checks, sent, ..
        } = &mut find.way;
        last_checks.retain(|_, (last, _)| now.since(*last) < silence);
        let missing = walkers
            .min(MAX_WALKERS)
            .saturating_sub(last_checks.len() as u32);
        let numbers = *sent..sent.saturating_add(missing);
        last_checks.extend(numbers.clone().map(|number| (number, (now, 0))));
        *sent = numbers.end;
        find.asked = find.asked.saturating_add(missing);
        let thing = find.thing;
        cx.step(operation::<Self>(id), |step| {
            step.named("send_out").with("walkers", missing)
        });
        let me = cx.me();
        for number in numbers {
            let walker = Walker {
                find: id,
                number,
                thing,
                hops: 0,
            };
            self.forward(None, me, walker, cx);
        }
        cx.wake_in(silence, Timer::Count { find: id });
    }
}

/// The maximum number of concurrent walkers per search.
const MAX_WALKERS: u32 = 1_000;

impl Describe for Message {
    fn name(&self) -> &'static str {
        match self {
            Message::Neighbours(message) => message.name(),
            Message::Walk { .. } => "WALK",
            Message::Check(_) => "CHECK",
            Message::GoOn(_) => "GO_ON",
            Message::Hit { .. } => "HIT",
        }
    }
    fn protocol(&self) -> &'static str {
        match self {
            Message::Neighbours(message) => message.protocol(),
            _ => Walk::NAME,
        }
    }
    fn fields(&self, fields: &mut Fields) {
        if let Message::Walk { asker, .. } = self {
            fields.add("asker", *asker);
        }
        match self {
            Message::Neighbours(message) => message.fields(fields),
            Message::Walk { walker, .. } | Message::Check(walker) | Message::GoOn(walker) => {
                fields.add("find", walker.find);
                fields.add("walker", walker.number);
                fields.add("thing", walker.thing);
                fields.add("hops", walker.hops);
            }
            Message::Hit { find, hops } => {
                fields.add("find", *find);
                fields.add("hops", *hops);
            }
        }
    }
}

impl Describe for Timer {
    fn name(&self) -> &'static str {
        match self {
            Timer::Neighbours(period) => period.name(),
            Timer::Count { .. } => "count",
        }
    }
    fn protocol(&self) -> &'static str {
        match self {
            Timer::Neighbours(period) => period.protocol(),
            Timer::Count { .. } => Walk::NAME,
        }
    }
}

/// The codec of [`Message`]: protobuf fields.
#[derive(Clone, Copy, Debug, Default)]
pub struct Wire;

static FORMATS: &[(&str, &Format)] = &[(Walk::NAME, &FORMAT), ("neighbours", &FORMAT)];

static FORMAT: Format = Format(&[
    Known(1, "neighbours", Holds::Message(&neighbours::FORMAT)),
    Known(2, "kind", Holds::Choice(&["WALK", "CHECK", "GO_ON", "HIT"])),
    Known(3, "find", Holds::Number),
    Known(4, "hops", Holds::Number),
    Known(5, "walker", Holds::Number),
    Known(6, "thing", Holds::Bytes(Kind::Plain)),
    Known(7, "asker", Holds::Message(&PEER)),
]);

impl Codec for Wire {
    type Message = Message;

    fn name(&self) -> &'static str {
        Walk::NAME
    }

    fn formats(&self) -> &'static [(&'static str, &'static Format)] {
        FORMATS
    }

    fn encode(&self, message: &Message, peers: &dyn Directory, out: &mut Vec<u8>) {
        let (kind, find, hops, walker) = match message {
            Message::Neighbours(message) => {
                let mut body = Vec::new();
                message.encode(peers, &mut body);
                return put_bytes_field(out, 1, &body);
            }
            Message::Walk { walker, .. } => (0, walker.find, walker.hops, Some(walker)),
            Message::Check(walker) => (1, walker.find, walker.hops, Some(walker)),
            Message::GoOn(walker) => (2, walker.find, walker.hops, Some(walker)),
            Message::Hit { find, hops } => (3, *find, *hops, None),
        };
        put_varint_field(out, 2, kind);
        put_varint_field(out, 3, find.into());
        put_varint_field(out, 4, hops.into());
        if let Some(walker) = walker {
            put_varint_field(out, 5, walker.number.into());
            put_key(out, 6, walker.thing);
        }
        if let Message::Walk { asker, .. } = message {
            put_peer(out, 7, *asker, peers);
        }
    }

    fn decode(&self, body: &[u8], peers: &mut dyn Directory) -> Result<Message, WireError> {
        let mut kind = None;
        let mut find = 0;
        let mut hops = 0;
        let mut number = 0;
        let mut thing = None;
        let mut asker = None;
        let mut fields = FieldReader::new(body);
        while let Some((field, value)) = fields.next()? {
            match field {
                1 => {
                    let message = neighbours::Message::decode(value.bytes()?, peers)?;
                    return Ok(Message::Neighbours(message));
                }
                2 => kind = Some(value.varint()?),
                3 => find = value.varint()? as u32,
                4 => hops = value.varint()? as u32,
                5 => number = value.varint()? as u32,
                6 => thing = Some(take_key(value.bytes()?)?),
                7 => asker = Some(take_peer(value.bytes()?, peers)?),
                _ => {}
            }
        }
        let walker = thing.map(|thing| Walker {
            find,
            number,
            thing,
            hops,
        });
        Ok(match (kind, walker, asker) {
            (Some(0), Some(walker), Some(asker)) => Message::Walk { asker, walker },
            (Some(1), Some(walker), _) => Message::Check(walker),
            (Some(2), Some(walker), _) => Message::GoOn(walker),
            (Some(3), _, _) => Message::Hit { find, hops },
            _ => return Err(WireError::Invalid("unknown kind or mismatched fields")),
        })
    }
}
