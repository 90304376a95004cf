//! Discovery on one LAN by multicast.
//!
//! Peers on the same link need no names, servers or routes: a message to the link's multicast
//! address reaches them all. This is how printers are found, or files on two laptops in a train
//! (Stuart Cheshire and Marc Krochmal: *Multicast DNS*, RFC 6762, 2013). This protocol uses both
//! announcements and queries:
//!
//! ```text
//!   A ══HERE film══▶ all hosts     announced at once, and again in each period: B remembers it
//!   C ══WANTED song══▶ all hosts   C has no announcement of the song, so it asks
//!   D ──ANSWER song──▶ C           a peer that has it responds
//! ```
//!
//! # LANs in the simulator
//!
//! Protocols have no multicast primitive, and simulated networks have no shared links. Peers with
//! consecutive numbers therefore form a LAN: the first [`Config::hosts`] peers from 0 on, then the
//! next as many, and so on. A multicast is one message to each other peer of the LAN. A real
//! multicast is sent only once, but every host must still receive and process it, as here, and that
//! is the cost on a busy link.
//!
//! # Cost
//!
//! In each period, every peer with items sends to all others: n² messages for n peers. The protocol
//! suits a link but not the Internet, which does not forward such messages. Searches are nearly
//! free, because the answer is usually cached. Items outside the LAN are never found.

use core::ops::Range;
use core::time::Duration;
use std::collections::{BTreeMap, BTreeSet};

use peerglass_core::codec::Codec;
use peerglass_core::layout::{Format, Holds, Kind, Known};
use peerglass_core::wire::{Directory, FieldReader, WireError, put_varint_field};
use peerglass_core::{Cx, Describe, Fields, Key, Peer, Protocol, Show, Time, Value};

use crate::discovery::{Command, Discovery, Event, Finds, Parameter, refuse};
use crate::wire::{put_key, take_key};

/// The protocol's parameters, shared by all peers.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Config {
    /// The number of peers on each LAN.
    pub hosts: u32,
    /// The total number of peers: the exclusive upper bound of their handles.
    pub end: u32,
    /// The interval at which a provider re-announces its items.
    pub period: Duration,
    /// The time to wait for a response before repeating a query.
    pub timeout: Duration,
    /// The maximum number of attempts per search.
    pub tries: u32,
    /// The maximum number of cached provider records.
    pub remembered: u32,
    /// The maximum number of items that one peer announces.
    pub things: u32,
    /// The maximum number of pending searches per peer.
    pub finds: u32,
}

impl Default for Config {
    fn default() -> Self {
        Self {
            hosts: 250,
            end: u32::MAX,
            period: Duration::from_secs(60),
            timeout: Duration::from_secs(1),
            tries: 2,
            remembered: 10_000,
            things: 1_000,
            finds: 100,
        }
    }
}

/// The state of one LAN peer: its items and its cache of announcements.
#[derive(Clone, Debug, Default)]
pub struct Lan {
    /// The items that this peer provides.
    provided: BTreeSet<Key>,
    /// The cached provider records, with the time of their last announcement.
    others: BTreeMap<(Key, Peer), Time>,
    finds: Finds<()>,
}

/// A message between peers.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Message {
    /// A multicast announcement of the sender's items.
    Here {
        /// The keys of the announced items.
        things: Vec<Key>,
    },
    /// A multicast query for the providers of an item.
    Wanted {
        /// The key of the item sought.
        thing: Key,
    },
    /// A provider's response to `Wanted`.
    Answer {
        /// The key of the item that the sender provides.
        thing: Key,
    },
}

/// The maximum number of items in one announcement, so that it fits into an Ethernet frame.
pub const MOST_THINGS: usize = 40;

/// A timer of the protocol.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Timer {
    /// The peer is due to re-announce its items and remove expired records.
    Period,
    /// An attempt of a search has timed out.
    Late {
        /// The search's id.
        find: u32,
    },
}

impl Discovery for Lan {
    const NAME: &'static str = "lan";
    const USES_CONTACTS: bool = false;
    const FINDING: &'static [&'static str] = &["WANTED", "ANSWER"];
    type Wire = Wire;

    fn parameters(config: &mut Config) -> Vec<(&'static str, Parameter<'_>)> {
        vec![
            ("hosts", Parameter::Count(&mut config.hosts)),
            ("period", Parameter::Length(&mut config.period)),
            ("timeout", Parameter::Length(&mut config.timeout)),
            ("tries", Parameter::Count(&mut config.tries)),
        ]
    }

    fn fit(config: &mut Config, peers: u32) {
        config.end = peers;
    }
}

impl Protocol for Lan {
    type Config = Config;
    type Message = Message;
    type Timer = Timer;
    type Command = Command;
    type Event = Event;

    const REPORTS_TOPOLOGY: bool = true;

    /// Starts periodic work at a random offset, so that peers are not synchronised.
    fn start(&mut self, cx: &mut Cx<'_, Self>) {
        let period = cx.config().period;
        let first = cx.rng().duration(Duration::ZERO, period);
        cx.wake_in(first, Timer::Period);
    }

    fn restart(&mut self, cx: &mut Cx<'_, Self>) {
        self.finds.clear();
        self.start(cx);
    }

    fn on_message(&mut self, from: Peer, message: Message, cx: &mut Cx<'_, Self>) {
        // Ignore messages from outside the LAN.
        if !self.segment(cx).contains(&from.0) {
            return;
        }
        match message {
            Message::Here { things } => {
                for thing in things.into_iter().take(MOST_THINGS) {
                    self.cache_provider(thing, from, cx);
                }
            }
            Message::Wanted { thing } => {
                if self.provided.contains(&thing) {
                    cx.send(from, Message::Answer { thing });
                }
            }
            Message::Answer { thing } => {
                self.cache_provider(thing, from, cx);
                let waiting = self.finds.iter().filter(|(_, find)| find.thing == thing);
                for find in waiting.map(|(id, _)| id).collect::<Vec<_>>() {
                    self.finds.found(find, vec![from], 1, cx);
                }
            }
        }
    }

    fn on_timer(&mut self, timer: Timer, cx: &mut Cx<'_, Self>) {
        match timer {
            Timer::Period => {
                let period = cx.config().period;
                cx.wake_in(period, Timer::Period);
                let now = cx.now();
                let lifetime = period.saturating_mul(3);
                self.others.retain(|_, at| now.since(*at) < lifetime);
                let provided: Vec<Key> = self.provided.iter().copied().collect();
                for things in provided.chunks(MOST_THINGS) {
                    let things = things.to_vec();
                    self.multicast(&Message::Here { things }, cx);
                }
            }
            Timer::Late { find } => self.send_query(find, cx),
        }
    }

    fn on_command(&mut self, command: Command, cx: &mut Cx<'_, Self>) {
        match command {
            // Multicast needs no bootstrap contacts.
            Command::Join { .. } => {}
            Command::Announce { number, thing } => {
                if self.provided.len() < cx.config().things as usize
                    || self.provided.contains(&thing)
                {
                    self.provided.insert(thing);
                    let things = vec![thing];
                    self.multicast(&Message::Here { things }, cx);
                    cx.emit(Event::Announced { number });
                } else {
                    refuse(number, cx);
                }
            }
            Command::Find { number, thing } => {
                let limit = cx.config().finds;
                let Some(find) = self.finds.begin((number, thing), (), limit, cx) else {
                    return;
                };
                let known = if self.provided.contains(&thing) {
                    vec![cx.me()]
                } else {
                    self.providers(thing)
                };
                if known.is_empty() {
                    self.send_query(find, cx);
                } else {
                    self.finds.found(find, known, 0, cx);
                }
            }
        }
    }

    /// Removes the unreachable peer's records from the cache.
    fn on_unreachable(&mut self, peer: Peer, _: &mut Cx<'_, Self>) {
        self.others.retain(|(_, holder), _| *holder != peer);
    }

    fn peers(&self, visit: &mut dyn FnMut(Peer)) {
        self.others.keys().for_each(|(_, holder)| visit(*holder));
    }

    fn show(&self, _: &Config, show: &mut Show<'_>) {
        show.value("items", self.provided.len());
        show.value("indexed", self.others.len());
    }
}

impl Lan {
    /// Returns the handles of the peers on this LAN.
    fn segment(&self, cx: &Cx<'_, Self>) -> Range<u32> {
        let Config { hosts, end, .. } = *cx.config();
        let first = cx.me().0 / hosts.max(1) * hosts;
        first..first.saturating_add(hosts).min(end)
    }

    /// Emulates a multicast by sending to every other peer on the LAN.
    fn multicast(&self, message: &Message, cx: &mut Cx<'_, Self>) {
        let me = cx.me();
        let mut others = Vec::from_iter(self.segment(cx).map(Peer).filter(|peer| *peer != me));
        // A limited uplink sends the copies in turn. Unlike numbers, keys vary with the seed.
        others.sort_by_cached_key(|peer| cx.acquaintances().key_high(*peer));
        for peer in others {
            cx.send(peer, message.clone());
        }
    }

    /// Multicasts the next query of a pending search, or fails the search if no attempt is left.
    fn send_query(&mut self, id: u32, cx: &mut Cx<'_, Self>) {
        let Config { timeout, tries, .. } = *cx.config();
        let Some(find) = self.finds.get_mut(id) else {
            return;
        };
        if find.asked >= tries {
            return self.finds.not_found(id, "nobody on the LAN has it", cx);
        }
        find.asked += 1;
        let thing = find.thing;
        self.multicast(&Message::Wanted { thing }, cx);
        cx.wake_in(timeout, Timer::Late { find: id });
    }

    fn cache_provider(&mut self, thing: Key, holder: Peer, cx: &Cx<'_, Self>) {
        let has_room = self.others.len() < cx.config().remembered as usize;
        if has_room || self.others.contains_key(&(thing, holder)) {
            self.others.insert((thing, holder), cx.now());
        }
    }

    fn providers(&self, thing: Key) -> Vec<Peer> {
        let all = (thing, Peer(0))..=(thing, Peer(u32::MAX));
        self.others.range(all).map(|((_, peer), _)| *peer).collect()
    }
}

impl Describe for Message {
    fn name(&self) -> &'static str {
        match self {
            Message::Here { .. } => "HERE",
            Message::Wanted { .. } => "WANTED",
            Message::Answer { .. } => "ANSWER",
        }
    }
    fn protocol(&self) -> &'static str {
        Lan::NAME
    }
    fn fields(&self, fields: &mut Fields) {
        match self {
            Message::Here { things } => {
                let things = things.iter().copied().map(Value::from);
                fields.add("things", things.collect::<Vec<_>>());
            }
            Message::Wanted { thing } | Message::Answer { thing } => fields.add("thing", *thing),
        }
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
        Lan::NAME
    }
}

/// The codec of [`Message`]: protobuf fields.
#[derive(Clone, Copy, Debug, Default)]
pub struct Wire;

static FORMATS: &[(&str, &Format)] = &[(Lan::NAME, &FORMAT)];

static FORMAT: Format = Format(&[
    Known(1, "kind", Holds::Choice(&["HERE", "WANTED", "ANSWER"])),
    Known(2, "thing", Holds::Bytes(Kind::Plain)),
]);

impl Codec for Wire {
    type Message = Message;

    fn name(&self) -> &'static str {
        Lan::NAME
    }

    fn formats(&self) -> &'static [(&'static str, &'static Format)] {
        FORMATS
    }

    fn encode(&self, message: &Message, _: &dyn Directory, out: &mut Vec<u8>) {
        let (kind, things) = match message {
            Message::Here { things } => (0, &things[..]),
            Message::Wanted { thing } => (1, std::slice::from_ref(thing)),
            Message::Answer { thing } => (2, std::slice::from_ref(thing)),
        };
        put_varint_field(out, 1, kind);
        things.iter().for_each(|thing| put_key(out, 2, *thing));
    }

    fn decode(&self, body: &[u8], _: &mut dyn Directory) -> Result<Message, WireError> {
        let mut kind = None;
        let mut things = Vec::new();
        let mut fields = FieldReader::new(body);
        while let Some((field, value)) = fields.next()? {
            match field {
                1 => kind = Some(value.varint()?),
                2 if things.len() >= MOST_THINGS => {
                    return Err(WireError::Invalid("the message has too many items"));
                }
                2 => things.push(take_key(value.bytes()?)?),
                _ => {}
            }
        }
        Ok(match (kind, &things[..]) {
            (Some(0), _) => Message::Here { things },
            (Some(1), [thing]) => Message::Wanted { thing: *thing },
            (Some(2), [thing]) => Message::Answer { thing: *thing },
            _ => return Err(WireError::Invalid("unknown kind or mismatched fields")),
        })
    }
}
