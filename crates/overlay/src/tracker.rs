//! A tracker: one central peer indexes the providers of all items.
//!
//! This was the first design that worked for millions. Napster (1999) indexed its users' songs on
//! its own servers and transferred the songs between users; BitTorrent (Bram Cohen: *Incentives
//! Build Robustness in BitTorrent*, 2003) calls such a server a *tracker*. Providers announce their
//! items, and a search is one request and one response:
//!
//! ```text
//!   A ──ANNOUNCE film──▶ tracker ◀──ASK film── B        film: A, since 12 s
//!                           └──ANSWER A──▶ B            B then talks to A
//! ```
//!
//! No protocol is cheaper: two messages per search, for any number of peers. None is more fragile
//! either. The tracker carries the whole load, sees every search, and is a single point of failure,
//! whether through a fault or a court order as in 2001.
//!
//! # Soft state
//!
//! Crashed peers send no notice. The tracker's entries therefore expire after three times
//! [`Config::refresh`], and providers re-announce their items once per refresh interval. Until an
//! entry expires, the tracker may return a peer that has left.
//!
//! # Cost
//!
//! | activity | messages |
//! |---|---|
//! | a search | 2 |
//! | an announced item | 2 in each `refresh` |
//! | maintenance | none |
//! | the tracker | all of them |

use core::time::Duration;
use std::collections::BTreeMap;

use peerglass_core::codec::{Codec, PEER};
use peerglass_core::internal::ShowExt;
use peerglass_core::layout::{Format, Holds, Kind, Known};
use peerglass_core::wire::{Directory, FieldReader, WireError, put_varint_field};
use peerglass_core::{Cx, Describe, Fields, Key, Peer, Protocol, Show, Time};

use crate::discovery::{Command, Discovery, Event, Finds, Parameter, refuse};
use crate::index::Provided;
use crate::wire::{add_peer, put_key, put_peers, take_key};

/// The protocol's parameters, shared by all peers.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Config {
    /// The peer that acts as the tracker.
    pub tracker: Peer,
    /// The time to wait for the tracker's response before retrying.
    pub timeout: Duration,
    /// The maximum number of attempts per search or announcement.
    pub tries: u32,
    /// The interval at which a provider re-announces its items.
    pub refresh: Duration,
    /// The maximum number of providers in a response.
    pub holders: u32,
    /// The maximum number of items at the tracker, of providers per item, and of items that one
    /// peer announces.
    pub things: u32,
    /// The maximum number of pending searches per peer.
    pub finds: u32,
}

impl Default for Config {
    fn default() -> Self {
        Self {
            tracker: Peer(0),
            timeout: Duration::from_secs(1),
            tries: 3,
            refresh: Duration::from_secs(300),
            holders: 50,
            things: 100_000,
            finds: 100,
        }
    }
}

/// The state of one peer, which is either the tracker or one of its clients.
#[derive(Clone, Debug, Default)]
pub struct Tracker {
    finds: Finds<()>,
    provided: Provided,
    /// At the tracker: the providers of each item, with the time of their last announcement.
    index: BTreeMap<Key, BTreeMap<Peer, Time>>,
}

/// A message between peers.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Message {
    /// Announces the sender as a provider of an item.
    Announce {
        /// The key of the announced item.
        thing: Key,
    },
    /// Acknowledges that an announcement was stored.
    Noted {
        /// The key of the announced item.
        thing: Key,
    },
    /// Asks the tracker for the providers of an item.
    Ask {
        /// The id of the initiator's search.
        find: u32,
        /// The key of the item sought.
        thing: Key,
    },
    /// The tracker's response to `Ask`.
    Answer {
        /// The id of the initiator's search.
        find: u32,
        /// The known providers, if any, most recently announced first.
        holders: Vec<Peer>,
    },
}

/// A timer of the protocol.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Timer {
    /// The peer is due to re-announce its items and remove expired records.
    Refresh,
    /// The wait for the acknowledgement of an announcement has timed out.
    NotNoted {
        /// The key of the announced item.
        thing: Key,
        /// The number of attempts so far.
        tried: u32,
    },
    /// A query to the tracker has timed out.
    NotAnswered {
        /// The search's id.
        find: u32,
    },
}

impl Discovery for Tracker {
    const NAME: &'static str = "tracker";
    const USES_CONTACTS: bool = false;
    const FINDING: &'static [&'static str] = &["ASK", "ANSWER"];
    type Wire = Wire;

    fn parameters(config: &mut Config) -> Vec<(&'static str, Parameter<'_>)> {
        vec![
            ("timeout", Parameter::Length(&mut config.timeout)),
            ("tries", Parameter::Count(&mut config.tries)),
            ("refresh", Parameter::Length(&mut config.refresh)),
            ("holders", Parameter::Count(&mut config.holders)),
        ]
    }
}

impl Protocol for Tracker {
    type Config = Config;
    type Message = Message;
    type Timer = Timer;
    type Command = Command;
    type Event = Event;

    const REPORTS_TOPOLOGY: bool = true;

    fn start(&mut self, cx: &mut Cx<'_, Self>) {
        cx.wake_in(cx.config().refresh, Timer::Refresh);
    }

    fn restart(&mut self, cx: &mut Cx<'_, Self>) {
        self.finds.clear();
        self.on_timer(Timer::Refresh, cx);
    }

    fn on_message(&mut self, from: Peer, message: Message, cx: &mut Cx<'_, Self>) {
        let tracker = cx.config().tracker;
        match message {
            Message::Announce { thing } if cx.me() == tracker => {
                let is_stored = self.add_provider(thing, from, cx);
                if is_stored {
                    cx.send(from, Message::Noted { thing });
                }
            }
            Message::Ask { find, thing } if cx.me() == tracker => {
                let mut holders = self.providers(thing, cx);
                holders.retain(|provider| *provider != from);
                cx.send(from, Message::Answer { find, holders });
            }
            Message::Noted { thing } if from == tracker => {
                self.provided.acknowledge(thing, cx);
            }
            Message::Answer { find, holders } if from == tracker => {
                if holders.is_empty() {
                    self.finds
                        .not_found(find, "the tracker knows of nobody", cx);
                } else {
                    self.finds.found(find, holders, 1, cx);
                }
            }
            // Only the tracker handles requests, and only its responses are accepted.
            _ => {}
        }
    }

    fn on_timer(&mut self, timer: Timer, cx: &mut Cx<'_, Self>) {
        match timer {
            Timer::Refresh => {
                cx.wake_in(cx.config().refresh, Timer::Refresh);
                self.expire_providers(cx);
                let things: Vec<Key> = self.provided.items().collect();
                for thing in things {
                    self.announce(thing, 1, cx);
                }
            }
            // After `tries` attempts the request fails, and the next refresh retries.
            Timer::NotNoted { thing, tried } => {
                if tried >= cx.config().tries {
                    self.provided.fail(thing, tried, cx);
                } else if self.provided.is_unacknowledged(thing) {
                    self.announce(thing, tried + 1, cx);
                }
            }
            Timer::NotAnswered { find } => self.query(find, cx),
        }
    }

    fn on_command(&mut self, command: Command, cx: &mut Cx<'_, Self>) {
        match command {
            // The tracker is configured, so no bootstrap contacts are needed.
            Command::Join { .. } => {}
            Command::Announce { number, thing } => {
                let limit = cx.config().things;
                if self.provided.add(thing, number, cx.now(), limit) {
                    self.announce(thing, 1, cx);
                } else {
                    refuse(number, cx);
                }
            }
            Command::Find { number, thing } => {
                let limit = cx.config().finds;
                let Some(find) = self.finds.begin((number, thing), (), limit, cx) else {
                    return;
                };
                let known = if self.provided.has(thing) {
                    vec![cx.me()]
                } else {
                    self.providers(thing, cx)
                };
                if known.is_empty() {
                    self.query(find, cx);
                } else {
                    self.finds.found(find, known, 0, cx);
                }
            }
        }
    }

    /// Does nothing: requests are retried when they time out.
    fn on_unreachable(&mut self, _: Peer, _: &mut Cx<'_, Self>) {}

    fn shown_role(&self, me: Peer, config: &Config) -> Option<&'static str> {
        Some(if me == config.tracker {
            "tracker"
        } else {
            "peer"
        })
    }

    fn peers(&self, visit: &mut dyn FnMut(Peer)) {
        let holders = self.index.values().flat_map(BTreeMap::keys);
        holders.copied().for_each(visit);
    }

    fn show(&self, config: &Config, show: &mut Show<'_>) {
        show.optional_role("role", self.shown_role(show.me(), config));
        show.value("items", self.provided.items().len());
        if show.me() == config.tracker {
            show.value("indexed", self.index.len());
        }
    }
}

/// The client side.
impl Tracker {
    fn announce(&mut self, thing: Key, tried: u32, cx: &mut Cx<'_, Self>) {
        let Config {
            tracker, timeout, ..
        } = *cx.config();
        if cx.me() == tracker {
            self.add_provider(thing, tracker, cx);
            self.provided.acknowledge(thing, cx);
            return;
        }
        cx.send(tracker, Message::Announce { thing });
        cx.wake_in(timeout, Timer::NotNoted { thing, tried });
    }

    /// Queries the tracker for a pending search, or fails the search if no attempt is left.
    fn query(&mut self, id: u32, cx: &mut Cx<'_, Self>) {
        let Config {
            tracker,
            timeout,
            tries,
            ..
        } = *cx.config();
        let Some(find) = self.finds.get_mut(id) else {
            return;
        };
        if cx.me() == tracker {
            return self.finds.not_found(id, "nobody has announced it", cx);
        }
        if find.asked >= tries {
            return self.finds.not_found(id, "the tracker does not answer", cx);
        }
        find.asked += 1;
        let thing = find.thing;
        cx.send(tracker, Message::Ask { find: id, thing });
        cx.wake_in(timeout, Timer::NotAnswered { find: id });
    }
}

/// The tracker side.
impl Tracker {
    /// Stores or refreshes a provider record. Returns false if the limit `Config::things` is
    /// reached.
    fn add_provider(&mut self, thing: Key, provider: Peer, cx: &mut Cx<'_, Self>) -> bool {
        let limit = cx.config().things as usize;
        if !self.index.contains_key(&thing) && self.index.len() >= limit {
            return false;
        }
        let holders = self.index.entry(thing).or_default();
        let has_room = holders.len() < limit || holders.contains_key(&provider);
        if has_room {
            holders.insert(provider, cx.now());
        }
        has_room
    }

    /// Returns up to `holders` providers of an item, most recently announced first.
    fn providers(&self, thing: Key, cx: &Cx<'_, Self>) -> Vec<Peer> {
        let limit = cx.config().holders.min(MAX_PROVIDERS) as usize;
        let known = self.index.get(&thing).into_iter().flatten();
        let mut known: Vec<(Time, Peer)> = known.map(|(peer, at)| (*at, *peer)).collect();
        known.sort_unstable_by(|a, b| b.cmp(a));
        // Keys, which vary with the seed, decide which simultaneous announcements are left out.
        if let Some(&(cutoff, _)) = known.get(limit) {
            let start = known.partition_point(|(at, _)| *at > cutoff);
            let end = known.partition_point(|(at, _)| *at >= cutoff);
            known[start..end].sort_by_cached_key(|(_, peer)| cx.acquaintances().key_high(*peer));
        }
        known.truncate(limit);
        known.into_iter().map(|(_, peer)| peer).collect()
    }

    fn expire_providers(&mut self, cx: &mut Cx<'_, Self>) {
        let now = cx.now();
        let lifetime = cx.config().refresh.saturating_mul(3);
        for holders in self.index.values_mut() {
            holders.retain(|_, at| now.since(*at) < lifetime);
        }
        self.index.retain(|_, holders| !holders.is_empty());
    }
}

/// The maximum number of providers in a response.
const MAX_PROVIDERS: u32 = 1_000;

impl Describe for Message {
    fn name(&self) -> &'static str {
        match self {
            Message::Announce { .. } => "ANNOUNCE",
            Message::Noted { .. } => "NOTED",
            Message::Ask { .. } => "ASK",
            Message::Answer { .. } => "ANSWER",
        }
    }
    fn protocol(&self) -> &'static str {
        Tracker::NAME
    }
    fn fields(&self, fields: &mut Fields) {
        if let Message::Ask { find, .. } | Message::Answer { find, .. } = self {
            fields.add("find", *find);
        }
        match self {
            Message::Announce { thing } | Message::Noted { thing } | Message::Ask { thing, .. } => {
                fields.add("thing", *thing);
            }
            Message::Answer { holders, .. } => fields.add("holders", &holders[..]),
        }
    }
}

impl Describe for Timer {
    fn name(&self) -> &'static str {
        match self {
            Timer::Refresh => "refresh",
            Timer::NotNoted { .. } => "not noted",
            Timer::NotAnswered { .. } => "not answered",
        }
    }
    fn protocol(&self) -> &'static str {
        Tracker::NAME
    }
}

/// The codec of [`Message`]: protobuf fields.
#[derive(Clone, Copy, Debug, Default)]
pub struct Wire;

static FORMATS: &[(&str, &Format)] = &[(Tracker::NAME, &FORMAT)];

static FORMAT: Format = Format(&[
    Known(
        1,
        "kind",
        Holds::Choice(&["ANNOUNCE", "NOTED", "ASK", "ANSWER"]),
    ),
    Known(2, "thing", Holds::Bytes(Kind::Plain)),
    Known(3, "find", Holds::Number),
    Known(4, "holder", Holds::Message(&PEER)),
]);

impl Codec for Wire {
    type Message = Message;

    fn name(&self) -> &'static str {
        Tracker::NAME
    }

    fn formats(&self) -> &'static [(&'static str, &'static Format)] {
        FORMATS
    }

    fn encode(&self, message: &Message, peers: &dyn Directory, out: &mut Vec<u8>) {
        let (kind, thing, find, holders) = match message {
            Message::Announce { thing } => (0, Some(thing), 0, &[][..]),
            Message::Noted { thing } => (1, Some(thing), 0, &[][..]),
            Message::Ask { find, thing } => (2, Some(thing), *find, &[][..]),
            Message::Answer { find, holders } => (3, None, *find, &holders[..]),
        };
        put_varint_field(out, 1, kind);
        if let Some(thing) = thing {
            put_key(out, 2, *thing);
        }
        if kind > 1 {
            put_varint_field(out, 3, find.into());
        }
        put_peers(out, 4, holders, peers);
    }

    fn decode(&self, body: &[u8], peers: &mut dyn Directory) -> Result<Message, WireError> {
        let mut kind = None;
        let mut thing = None;
        let mut find = 0;
        let mut holders = Vec::new();
        let mut fields = FieldReader::new(body);
        while let Some((field, value)) = fields.next()? {
            match field {
                1 => kind = Some(value.varint()?),
                2 => thing = Some(take_key(value.bytes()?)?),
                3 => find = value.varint()? as u32,
                4 => add_peer(&mut holders, MAX_PROVIDERS as usize, value.bytes()?, peers)?,
                _ => {}
            }
        }
        Ok(match (kind, thing) {
            (Some(0), Some(thing)) => Message::Announce { thing },
            (Some(1), Some(thing)) => Message::Noted { thing },
            (Some(2), Some(thing)) => Message::Ask { find, thing },
            (Some(3), _) => Message::Answer { find, holders },
            _ => return Err(WireError::Invalid("unknown kind or mismatched fields")),
        })
    }
}
