//! Expanding ring search: a flood that starts small and grows until the item is found.
//!
//! A [flood] queries a thousand peers even if a neighbour has the item. A searcher that does not
//! know the distance can try nearby peers first (Qin Lv, Pei Cao, Edith Cohen, Kai Li, Scott
//! Shenker: *Search and Replication in Unstructured Peer-to-Peer Networks*, ICS 2002, section 4.1;
//! the idea is older, and is used by routers to find the nearest server):
//!
//! ```text
//!        ╭───────────────╮
//!        │  ╭─────────╮  │      1 hop:   no response in time
//!        │  │  ╭───╮  │  │      3 hops:  no response
//!        │  │  │ A │  │  │      5 hops:  found
//!        │  │  ╰───╯  │  │
//!        │  ╰─────────╯ ✱│      each ring queries the inner peers again
//!        ╰───────────────╯
//! ```
//!
//! # Cost
//!
//! The first rings reach few peers, so a search for a popular item costs a small fraction of a
//! flood. Even with a single provider, the search usually ends before the widest ring, whereas a
//! flood continues after the item is found. A search for a missing item runs every ring, and costs
//! more than one flood. Latency is higher, because each ring must time out. Computed by
//! `tests/discovery/graph.rs` of this crate, for 300 peers:
//!
//! | providers | messages, relative to a flood |
//! |---|---|
//! | 30 | less than a quarter |
//! | 1 | about three quarters, on average over ten graphs |
//! | none | more than twice as many |
//!
//! In all other respects this is a flooding peer: it wraps a [`Flood`] and sets its time to live.

use peerglass_core::{Compose, Cx, Peer, Protocol, Show};

use crate::discovery::{Command, Discovery, Event, Finds, Parameter, operation};
use crate::flood::{self, Flood, Message, Timer, Wire};

/// The protocol's parameters, shared by all peers.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Config {
    /// The time to live of the first ring, in hops.
    pub first: u32,
    /// The number of hops that each further ring adds, up to the flood's `ttl`.
    pub wider: u32,
    /// The parameters of the underlying flood.
    pub flood: flood::Config,
}

impl Default for Config {
    fn default() -> Self {
        Self {
            first: 1,
            wider: 2,
            flood: flood::Config::default(),
        }
    }
}

/// The state of one peer in an expanding ring search.
#[derive(Clone, Debug, Default)]
pub struct Ring {
    flood: Flood,
    /// The pending searches, each with the time to live of its current ring in the field `way`.
    finds: Finds<u32>,
}

impl Discovery for Ring {
    const NAME: &'static str = "ring";
    const FINDING: &'static [&'static str] = Flood::FINDING;
    type Wire = Wire;

    fn parameters(config: &mut Config) -> Vec<(&'static str, Parameter<'_>)> {
        let mut all = Flood::parameters(&mut config.flood);
        all.push(("first", Parameter::Count(&mut config.first)));
        all.push(("wider", Parameter::Count(&mut config.wider)));
        all
    }
}

impl Compose<Flood> for Ring {
    fn config(config: &Config) -> &flood::Config {
        &config.flood
    }
    fn message(message: Message) -> Message {
        message
    }
    fn timer(timer: Timer) -> Timer {
        timer
    }
}

impl Protocol for Ring {
    type Config = Config;
    type Message = Message;
    type Timer = Timer;
    type Command = Command;
    type Event = Event;

    const REPORTS_TOPOLOGY: bool = true;

    fn start(&mut self, cx: &mut Cx<'_, Self>) {
        self.with_flood(cx, Flood::start);
    }

    fn restart(&mut self, cx: &mut Cx<'_, Self>) {
        self.finds.clear();
        self.with_flood(cx, Flood::restart);
    }

    fn on_message(&mut self, from: Peer, message: Message, cx: &mut Cx<'_, Self>) {
        self.with_flood(cx, |flood, cx| flood.on_message(from, message, cx));
    }

    fn on_timer(&mut self, timer: Timer, cx: &mut Cx<'_, Self>) {
        self.with_flood(cx, |flood, cx| flood.on_timer(timer, cx));
    }

    fn on_command(&mut self, command: Command, cx: &mut Cx<'_, Self>) {
        if let Command::Find { number, thing } = command {
            let flood = &cx.config().flood;
            let first = cx.config().first;
            let first = first.min(flood.ttl);
            let limit = flood.finds;
            if let Some(find) = self.finds.begin((number, thing), first, limit, cx) {
                self.search(find, first, cx);
            }
        } else {
            // These events carry the application's request id, not that of a search.
            let mut events = Vec::new();
            cx.child(&mut events, |cx| self.flood.on_command(command, cx));
            events.into_iter().for_each(|event| cx.emit(event));
        }
    }

    fn on_unreachable(&mut self, peer: Peer, cx: &mut Cx<'_, Self>) {
        self.with_flood(cx, |flood, cx| flood.on_unreachable(peer, cx));
    }

    fn peers(&self, visit: &mut dyn FnMut(Peer)) {
        self.flood.peers(visit);
    }

    fn show(&self, config: &Config, show: &mut Show<'_>) {
        self.flood.show(&config.flood, show);
    }
}

impl Ring {
    /// Runs `run` on the flood and handles its events. Each ring is one search of the flood, whose
    /// request id is the id of the enclosing search.
    fn with_flood(
        &mut self,
        cx: &mut Cx<'_, Self>,
        run: impl FnOnce(&mut Flood, &mut Cx<'_, Flood>),
    ) {
        let mut events = Vec::new();
        cx.child(&mut events, |cx| run(&mut self.flood, cx));
        for event in events {
            match event {
                Event::Announced { .. } => cx.emit(event),
                Event::Found {
                    number,
                    holders,
                    hops,
                    asked,
                } => {
                    self.count_queries(number as u32, asked);
                    self.finds.found(number as u32, holders, hops, cx);
                }
                Event::NotFound { number, asked } => {
                    self.count_queries(number as u32, asked);
                    self.widen(number as u32, cx);
                }
            }
        }
    }

    fn count_queries(&mut self, find: u32, asked: u32) {
        if let Some(find) = self.finds.get_mut(find) {
            find.asked += asked;
        }
    }

    /// Starts the next ring, or fails the search after the widest.
    fn widen(&mut self, id: u32, cx: &mut Cx<'_, Self>) {
        let wider = cx.config().wider;
        let widest = cx.config().flood.ttl;
        let Some(find) = self.finds.get_mut(id) else {
            return;
        };
        if find.way >= widest {
            // The search with the maximum TTL had no hit.
            return self.finds.not_found(id, "the widest ring had nothing", cx);
        }
        find.way = find.way.saturating_add(wider).min(widest);
        let ttl = find.way;
        self.search(id, ttl, cx);
    }

    fn search(&mut self, id: u32, ttl: u32, cx: &mut Cx<'_, Self>) {
        let Some(thing) = self.finds.get_mut(id).map(|find| find.thing) else {
            return;
        };
        cx.step(operation::<Self>(id), |step| {
            step.named("ring").with("ttl", ttl)
        });
        let number = u64::from(id);
        self.with_flood(cx, |flood, cx| flood.search(number, thing, ttl, cx));
    }
}
