//! Kademlia as a discovery protocol: `protocol = "kademlia"`.
//!
//! This wraps the DHT that file sharing uses (described in [`peerglass_kad`]) in the commands and
//! events that all discovery protocols have. Lookups are *iterative*: the searching peer queries
//! each peer itself, and each answers with closer ones.
//!
//! ```text
//!   A ──GET_PROVIDERS──▶ B     closer peer: C
//!   A ──GET_PROVIDERS──▶ C     closer peer: D
//!   A ──GET_PROVIDERS──▶ D     provider: E
//! ```
//!
//! In those commands, `thing` is the key of the item. A pending search keeps this protocol's own
//! state in its field `way`.

use std::collections::BTreeMap;

use peerglass_core::{Compose, Cx, Operation, Peer, Protocol, Show};
use peerglass_kad::{self as kad, Kad, Name};
use peerglass_overlay::discovery::{Command, Discovery, Event, Finds, Parameter};
use peerglass_stack::{Message, Timer};

use crate::files::kad_wire::Wire;

/// Parameters of all peers.
#[derive(Clone, Debug)]
pub(crate) struct Config {
    /// The maximum number of concurrent searches at one peer.
    finds: u32,
    /// A search ends once it has found this many providers.
    wanted: usize,
    kad: kad::Config,
}

impl Default for Config {
    fn default() -> Self {
        Self {
            finds: 100,
            wanted: 1,
            kad: kad::Config::default(),
        }
    }
}

/// One peer.
#[derive(Clone, Debug, Default)]
pub(crate) struct Kademlia {
    kad: Kad,
    /// The pending searches, each with its Kademlia operation number and the providers found so
    /// far.
    finds: Finds<(u32, Vec<Peer>)>,
    /// The pending announcements: the application's number for each Kademlia operation number.
    announced: BTreeMap<u32, u64>,
}

impl Discovery for Kademlia {
    const NAME: &'static str = "kademlia";
    const FINDING: &'static [&'static str] = &["GET_PROVIDERS", "PROVIDERS"];
    type Wire = Wire;

    fn parameters(config: &mut Config) -> Vec<(&'static str, Parameter<'_>)> {
        vec![
            ("k", Parameter::Size(&mut config.kad.k)),
            ("alpha", Parameter::Size(&mut config.kad.alpha)),
            ("wanted", Parameter::Size(&mut config.wanted)),
        ]
    }

    /// Makes a lookup end only when all `k` closest peers have answered.
    fn fit(config: &mut Config, _: u32) {
        config.kad.beta = config.kad.k;
    }
}

impl Compose<Kad> for Kademlia {
    fn config(config: &Config) -> &kad::Config {
        &config.kad
    }
    fn message(message: kad::Message) -> Message {
        Message::Kad(message)
    }
    fn timer(timer: kad::Timer) -> Timer {
        Timer::Kad(timer)
    }
}

impl Protocol for Kademlia {
    type Config = Config;
    type Message = Message;
    type Timer = Timer;
    type Command = Command;
    type Event = Event;

    const REPORTS_TOPOLOGY: bool = true;

    fn start(&mut self, cx: &mut Cx<'_, Self>) {
        self.kad = Kad::new(&cx.config().kad);
        self.run(cx, Kad::start);
    }

    fn restart(&mut self, cx: &mut Cx<'_, Self>) {
        self.finds.clear();
        self.announced.clear();
        self.run(cx, Kad::restart);
    }

    fn on_message(&mut self, from: Peer, message: Message, cx: &mut Cx<'_, Self>) {
        if let Message::Kad(message) = message {
            self.run(cx, |kad, cx| kad.on_message(from, message, cx));
        }
    }

    fn on_timer(&mut self, timer: Timer, cx: &mut Cx<'_, Self>) {
        if let Timer::Kad(timer) = timer {
            self.run(cx, |kad, cx| kad.on_timer(timer, cx));
        }
    }

    fn on_command(&mut self, command: Command, cx: &mut Cx<'_, Self>) {
        let mut events = Vec::new();
        match command {
            Command::Join { contacts } => {
                cx.child(&mut events, |cx| self.kad.join(&contacts, cx));
            }
            Command::Announce { number, thing } => {
                // An item's hash serves as its Kademlia name.
                if let Some(name) = Name::new(&thing.to_bytes()) {
                    let operation = cx.child(&mut events, |cx| self.kad.provide(name, cx));
                    self.announced.insert(operation.number, number);
                }
            }
            Command::Find { number, thing } => {
                let max_finds = cx.config().finds;
                let wanted = cx.config().wanted;
                if let Some(id) = self
                    .finds
                    .begin((number, thing), (0, Vec::new()), max_finds, cx)
                    && let Some(name) = Name::new(&thing.to_bytes())
                    && let Some(find) = self.finds.get_mut(id)
                {
                    // As in the other discovery protocols, a peer that holds the item sends no
                    // query.
                    if self.kad.is_providing(&name) {
                        return self.finds.found(id, vec![cx.me()], 0, cx);
                    }
                    let search = |cx: &mut Cx<'_, Kad>| self.kad.find_providers(name, wanted, cx);
                    let (kad_operation, _) = &mut find.way;
                    *kad_operation = cx.child(&mut events, search).number;
                }
            }
        }
        self.on_kad_events(events, cx);
    }

    fn on_unreachable(&mut self, peer: Peer, cx: &mut Cx<'_, Self>) {
        self.run(cx, |kad, cx| kad.on_unreachable(peer, cx));
    }

    fn peers(&self, visit: &mut dyn FnMut(Peer)) {
        self.kad.peers(visit);
    }

    fn show(&self, config: &Config, show: &mut Show<'_>) {
        self.kad.show(&config.kad, show);
    }
}

impl Kademlia {
    /// Calls a Kademlia handler, and handles the events that it emits.
    fn run(&mut self, cx: &mut Cx<'_, Self>, run: impl FnOnce(&mut Kad, &mut Cx<'_, Kad>)) {
        let mut events = Vec::new();
        cx.child(&mut events, |cx| run(&mut self.kad, cx));
        self.on_kad_events(events, cx);
    }

    fn on_kad_events(&mut self, events: Vec<kad::Event>, cx: &mut Cx<'_, Self>) {
        for event in events {
            match event {
                kad::Event::Provided { operation, .. } => {
                    if let Some(number) = self.announced.remove(&operation.number) {
                        cx.emit(Event::Announced { number });
                    }
                }
                kad::Event::Providers {
                    operation,
                    providers,
                } => {
                    if let Some(find) = self.search(operation).and_then(|id| self.finds.get_mut(id))
                    {
                        let (_, found_providers) = &mut find.way;
                        found_providers.extend(providers);
                    }
                }
                kad::Event::ProvidersEnded {
                    operation, report, ..
                } => {
                    if let Some(id) = self.search(operation) {
                        self.end(id, &report, cx);
                    }
                }
                _ => {}
            }
        }
    }

    /// Returns the search that a Kademlia operation belongs to.
    fn search(&self, operation: Operation) -> Option<u32> {
        let mut searches = self.finds.iter();
        let found = searches.find(|(_, find)| {
            let (kad_operation, _) = &find.way;
            *kad_operation == operation.number
        });
        found.map(|(id, _)| id)
    }

    fn end(&mut self, id: u32, report: &kad::Report, cx: &mut Cx<'_, Self>) {
        let Some(find) = self.finds.get_mut(id) else {
            return;
        };
        find.asked = report.requests;
        let (_, found_providers) = &mut find.way;
        let holders = std::mem::take(found_providers);
        if holders.is_empty() {
            let why = match report.hops {
                0 => "no peer has answered",
                // Recorded text: the closest peers have no provider record.
                _ => "those nearest do not know",
            };
            self.finds.not_found(id, why, cx);
        } else {
            self.finds.found(id, holders, report.hops, cx);
        }
    }
}
