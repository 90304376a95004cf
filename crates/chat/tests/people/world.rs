//! Simulated people on one LAN.

use core::time::Duration;
use std::collections::{BTreeMap, VecDeque};
use std::sync::Arc;

use peerglass_chat::hosts::Simulated;
use peerglass_chat::{Chat, Command, Config, Delivery, Event, Message, Wire};
use peerglass_core::{Cx, Effect, Outcome, Peer, PeerKeys, Protocol, Rng, Saved, Time};
use peerglass_record::{Capture, Counting};
use peerglass_sim::{
    Detection, Frames, Host, HostCx, Impairment, Latency, LinkFault, LinkRule, Loss, Network,
    PeerFault, PeerSet, Simulation, Start,
};

/// A peer's user: logs the events, and keeps them across crashes.
#[derive(Clone, Debug, Default)]
pub(crate) struct User {
    pub(crate) events: Vec<Event>,
}

impl User {
    /// Iterates over the received texts, each with its redelivery flag.
    pub(crate) fn received(&self) -> impl Iterator<Item = (&str, bool)> {
        self.events.iter().filter_map(|event| match event {
            Event::Said { entry, is_again } if entry.from.is_some() => {
                Some((entry.text.as_str(), *is_again))
            }
            _ => None,
        })
    }

    /// Returns the delivery state of each sent message, by its text.
    pub(crate) fn deliveries(&self) -> BTreeMap<&str, Delivery> {
        let mut texts = BTreeMap::new();
        let mut states = BTreeMap::new();
        for event in &self.events {
            match event {
                Event::Said { entry, .. } if entry.from.is_none() => {
                    texts.insert(entry.number, entry.text.as_str());
                    states.insert(entry.text.as_str(), Delivery::Waiting);
                }
                Event::Delivery {
                    number, delivery, ..
                } => {
                    states.insert(texts[number], *delivery);
                }
                _ => {}
            }
        }
        states
    }
}

impl Host<Chat> for User {
    fn on_event(&mut self, event: Event, world: &mut HostCx<'_, Chat>) {
        if let Event::Said { entry, .. } = &event
            && entry.from.is_some()
        {
            let number = entry.number;
            world.command(Command::Shown { number });
        }
        if let Event::Arrived(file) = &event {
            let number = file.number;
            let place = Ok(format!("disk/{}", file.name));
            world.command(Command::Stored { number, place });
        }
        self.events.push(event);
    }
}

pub(crate) type World = Simulation<Chat, User, Counting>;

pub(crate) const NAMES: [&str; 5] = ["alice", "bob", "carol", "dave", "erin"];

/// Creates peers `p0` (alice), `p1` (bob) and so on, each on its own machine, on a LAN with these
/// probabilities of loss and duplication.
pub(crate) fn world(people: usize, seed: u64, loss: f64, duplicate: f64) -> World {
    let network = Network {
        latency: Latency::Uniform {
            from: Duration::from_micros(200),
            to: Duration::from_millis(20),
        },
        loss: Loss::Bernoulli(loss),
        impairment: Impairment {
            duplicate,
            ..Impairment::default()
        },
        detection: Detection::Never,
        ..Network::default()
    };
    begin(&NAMES[..people], 1, seed, network, Config::default())
}

/// Creates peers with these names, all on one machine.
pub(crate) fn world_on(names: &[&str], seed: u64) -> World {
    begin(
        names,
        names.len() as u32,
        seed,
        Network::default(),
        Config::default(),
    )
}

/// Creates four peers with this configuration, and 10 % loss.
pub(crate) fn lossy(seed: u64, config: Config) -> World {
    let network = Network {
        loss: Loss::Bernoulli(0.1),
        ..Network::default()
    };
    begin(&NAMES[..4], 1, seed, network, config)
}

fn begin(names: &[&str], each: u32, seed: u64, network: Network, config: Config) -> World {
    let config = Config {
        lan: (0..names.len() as u32).map(Peer).collect(),
        hosts: Arc::new(Simulated { each }),
        ..config
    };
    let mut sim = Simulation::start(Start {
        seed,
        config,
        network,
        frames: Frames::of(Wire),
        recorder: Counting::new(Capture::Full),
    })
    .unwrap();
    for (index, name) in names.iter().enumerate() {
        let chat = Chat::new(&[index as u8 + 1; 32], name);
        sim.join_at(Time::ZERO, chat, User::default());
    }
    sim
}

pub(crate) fn run(sim: &mut World, secs: u64) {
    sim.run_until(sim.now() + Duration::from_secs(secs));
}

pub(crate) fn execute(sim: &mut World, who: u32, command: Command) {
    sim.command_at(sim.now(), Peer(who), command).unwrap();
}

pub(crate) fn dm(to: &str, text: impl Into<String>) -> Command {
    Command::Dm {
        to: to.into(),
        text: text.into(),
    }
}

pub(crate) fn user(sim: &World, who: u32) -> &User {
    sim.host(Peer(who)).unwrap()
}

pub(crate) fn crash(sim: &mut World, who: u32) {
    sim.crash_at(sim.now(), Peer(who)).unwrap();
    sim.run_until(sim.now());
}

/// Restarts a peer from its saved state.
pub(crate) fn restart(sim: &mut World, who: u32) {
    let again = PeerFault::Restart { fresh: None };
    sim.fault_at(sim.now(), Peer(who), again).unwrap();
}

/// Cuts the network for `secs` seconds.
pub(crate) fn cut(sim: &mut World, secs: u64) {
    let rule = LinkRule {
        from: PeerSet::All,
        to: PeerSet::All,
        what: LinkFault::Cut,
    };
    let id = sim.rule_at(sim.now(), rule).unwrap();
    sim.lift_at(sim.now() + Duration::from_secs(secs), id);
}

/// Cuts the link between two peers for `secs` seconds.
pub(crate) fn separate(sim: &mut World, one: u32, other: u32, secs: u64) {
    for (from, to) in [(one, other), (other, one)] {
        let rule = LinkRule {
            from: PeerSet::of([Peer(from)]),
            to: PeerSet::of([Peer(to)]),
            what: LinkFault::Cut,
        };
        let id = sim.rule_at(sim.now(), rule).unwrap();
        sim.lift_at(sim.now() + Duration::from_secs(secs), id);
    }
}

/// One messenger, alice at 10.0.0.1, whose datagrams the test writes and reads.
pub(crate) struct Harness {
    pub(crate) chat: Chat,
    pub(crate) now: Time,
    me: Peer,
    config: Config,
    rng: Rng,
    pub(crate) timers: Vec<(Time, peerglass_chat::Timer)>,
    pub(crate) saved: Saved,
}

/// The effects of one or more handler calls.
#[derive(Debug, Default)]
pub(crate) struct Effects {
    pub(crate) sent: Vec<(Peer, Message)>,
    pub(crate) events: Vec<Event>,
    /// The reason for each dropped message.
    pub(crate) dropped: Vec<String>,
}

impl Effects {
    /// Returns the sender and text of each received message.
    pub(crate) fn shown(&self) -> Vec<(&str, &str)> {
        let said = self.events.iter().filter_map(|event| match event {
            Event::Said { entry, .. } if entry.from.is_some() => {
                Some((entry.name.as_str(), entry.text.as_str()))
            }
            _ => None,
        });
        said.collect()
    }

    /// Returns the reported delivery states, in order.
    pub(crate) fn states(&self) -> Vec<Delivery> {
        let states = self.events.iter().filter_map(|event| match event {
            Event::Delivery { delivery, .. } => Some(*delivery),
            _ => None,
        });
        states.collect()
    }

    /// Returns the reason if the command was refused.
    pub(crate) fn refusal(&self) -> Option<&str> {
        self.events.iter().find_map(|event| match event {
            Event::Refused { why } => Some(why.as_str()),
            _ => None,
        })
    }

    fn extend(&mut self, more: Effects) {
        self.sent.extend(more.sent);
        self.events.extend(more.events);
        self.dropped.extend(more.dropped);
    }

    /// Returns the sent messages of one type, with their destinations.
    pub(crate) fn sent(&self, kind: &str) -> Vec<&Message> {
        let sent = self.sent.iter().map(|(_, message)| message);
        sent.filter(|message| message.get("TYPE") == Some(kind))
            .collect()
    }
}

pub(crate) const ME: Peer = Peer(1);
/// A realistic Unix time, for the expiry of tokens.
pub(crate) const NOW: u64 = 1_728_938_400;

/// Starts a peer that signs, and lets it meet `alice`. Returns it, and her effects.
pub(crate) fn join(alice: &mut Harness, chat: Chat, at: u32) -> (Harness, Effects) {
    let mut peer = Harness::new(chat, Peer(at), alice.now.as_secs(), Config::default());
    let start = peer.call(|chat, cx| chat.start(cx));
    let [_, effects] = peer.exchange(alice, start);
    (peer, effects)
}

impl Harness {
    /// Creates alice at `NOW`. Peer 99 is the broadcast address.
    pub(crate) fn at(secs: u64, config: Config) -> Self {
        let mut harness = Self::new(Chat::new(&[9; 32], "alice"), ME, secs, config);
        harness.call(|chat, cx| chat.start(cx));
        harness
    }

    /// Wraps a messenger at this address, without starting it.
    pub(crate) fn new(chat: Chat, me: Peer, secs: u64, config: Config) -> Self {
        Self {
            chat,
            now: Time::from_secs(secs),
            me,
            config: Config {
                lan: vec![Peer(99)],
                ..config
            },
            rng: Rng::new(u64::from(me.0) + secs),
            timers: Vec::new(),
            saved: Saved::new(),
        }
    }

    /// Restarts from the saved state.
    pub(crate) fn restart(&mut self) -> Effects {
        let saved = self.saved.clone();
        self.timers.clear();
        self.call(|chat, cx| *chat = Chat::restore(&saved, cx).unwrap())
    }

    /// Lets days pass. The default tier announces only hourly meanwhile, because signing is slow.
    pub(crate) fn wait_days(&mut self, days: u64) {
        let usual = self.config.announce;
        self.config.announce = test_support::sized(Duration::from_secs(3600), usual);
        self.wait(days * 24 * 3600);
        self.config.announce = usual;
    }

    /// Delivers what this peer has `sent` to `other`, and all replies. Returns this peer's effects,
    /// then those of `other`.
    pub(crate) fn exchange(&mut self, other: &mut Self, sent: Effects) -> [Effects; 2] {
        let mut queue: VecDeque<_> = sent.sent.iter().map(|(_, one)| (1, one.clone())).collect();
        let mut all = [sent, Effects::default()];
        let peers = [self, other];
        for _ in 0..100 {
            let Some((to, message)) = queue.pop_front() else {
                return all;
            };
            let from = peers[1 - to].me;
            let effects = peers[to].call(|chat, cx| chat.on_message(from, message, cx));
            queue.extend(effects.sent.iter().map(|(_, one)| (1 - to, one.clone())));
            all[to].extend(effects);
        }
        panic!("the two answer each other for ever");
    }

    pub(crate) fn call(&mut self, run: impl FnOnce(&mut Chat, &mut Cx<'_, Chat>)) -> Effects {
        let mut outcome = Outcome::default();
        let mut effects = Effects::default();
        let known = PeerKeys::derived(1);
        let mut cx = Cx::new(
            self.now,
            self.me,
            &self.config,
            known,
            &mut self.rng,
            &mut outcome,
        );
        run(&mut self.chat, &mut cx);
        for save in outcome.saves {
            self.saved.change(save);
        }
        for effect in outcome.effects {
            match effect {
                Effect::Send { to, message } => effects.sent.push((to, message)),
                Effect::Event(event) => effects.events.push(*event),
                Effect::Wake { delay, timer } => self.timers.push((self.now + delay, timer)),
                Effect::Step(events) => {
                    let why = events.step.fields.get("why").unwrap();
                    effects.dropped.push(why.to_string());
                }
            }
        }
        effects
    }

    /// Delivers a datagram from a peer. Peer 5 is at 10.0.0.5.
    pub(crate) fn receive(&mut self, from: u32, datagram: &str) -> Effects {
        let (message, _) = Message::parse(datagram.as_bytes()).unwrap();
        self.call(|chat, cx| chat.on_message(Peer(from), message, cx))
    }

    pub(crate) fn execute(&mut self, command: Command) -> Effects {
        self.call(|chat, cx| chat.on_command(command, cx))
    }

    /// Advances the clock, and fires the timers that are due.
    pub(crate) fn wait(&mut self, secs: u64) -> Effects {
        let until = self.now + Duration::from_secs(secs);
        let mut all = Effects::default();
        while let Some(at) = (0..self.timers.len()).min_by_key(|at| self.timers[*at].0)
            && self.timers[at].0 <= until
        {
            let (due, timer) = self.timers.remove(at);
            self.now = self.now.max(due);
            all.extend(self.call(|chat, cx| chat.on_timer(timer, cx)));
        }
        self.now = until;
        all
    }
}
