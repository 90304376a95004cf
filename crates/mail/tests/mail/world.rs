//! Simulated peers with several transports between them.

use core::time::Duration;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use peerglass_core::{Peer, Time};
use peerglass_mail::{
    Command, Config, Draft, Event, Hint, Id, Letter, Mail, Path, Places, PublicKey, State, Tier,
    TransportInfo, Wire,
};
use peerglass_record::{Capture, Counting};
use peerglass_sim::{
    Detection, Frames, Host, HostCx, Impairment, Interception, Latency, LinkFault, Loss, Network,
    PeerFault, Simulation, Start,
};

/// A peer's application. Its log of events survives the peer's crashes.
#[derive(Clone, Debug, Default)]
pub(crate) struct App {
    pub(crate) events: Vec<Event>,
    /// Whether messages are left unaccepted.
    pub(crate) is_slow: bool,
    /// Whether requests are left unanswered.
    pub(crate) is_mute: bool,
}

impl App {
    /// Returns the received texts in order, without redeliveries.
    #[track_caller]
    pub(crate) fn received(&self) -> Vec<String> {
        let mut ids = BTreeSet::new();
        let mut received = Vec::new();
        for letter in self.letters() {
            if ids.insert((letter.from, letter.id)) {
                received.push(String::from_utf8_lossy(&letter.body).into_owned());
            } else {
                assert!(letter.is_again, "{} came twice", letter.id);
            }
        }
        received
    }

    pub(crate) fn letters(&self) -> impl Iterator<Item = &Letter> {
        self.events.iter().filter_map(|event| match event {
            Event::Letter(letter) => Some(letter),
            _ => None,
        })
    }

    /// Returns the latest delivery state of each message.
    pub(crate) fn states(&self) -> BTreeMap<Id, State> {
        let states = self.events.iter().filter_map(|event| match event {
            Event::Queued { id, state, .. } | Event::Progress { id, state, .. } => {
                Some((*id, *state))
            }
            _ => None,
        });
        states.collect()
    }

    /// Returns the delivery state of the last message.
    pub(crate) fn last(&self) -> Option<State> {
        let queued = self.events.iter().rev().find_map(|event| match event {
            Event::Queued { id, .. } => Some(*id),
            _ => None,
        });
        self.states().get(&queued?).copied()
    }
}

impl Host<Mail> for App {
    fn on_event(&mut self, event: Event, world: &mut HostCx<'_, Mail>) {
        match &event {
            Event::Letter(letter) if !self.is_slow => world.command(Command::Accept(letter.number)),
            Event::Asked { number, body, .. } if !self.is_mute => {
                let answer = Ok([b"you said ", &body[..]].concat().into());
                let number = *number;
                world.command(Command::Answer { number, answer });
            }
            _ => {}
        }
        self.events.push(event);
    }
}

pub(crate) type Sim = Simulation<Mail, App, Counting>;

/// Addresses on cards are the numbers of peers.
struct PeerNumbers;

impl Places for PeerNumbers {
    fn find(&self, hint: &Hint) -> Option<Path> {
        let transport = NAMES.iter().position(|name| *name == hint.carrier)? as u8;
        let peer = Peer(hint.address.parse().ok()?);
        Some(Path {
            carrier: transport,
            peer,
        })
    }
}

const NAMES: [&str; 2] = ["lan", "relay"];
pub(crate) const LAN: u8 = 0;
pub(crate) const RELAY: u8 = 1;

pub(crate) fn config() -> Config {
    let relay = TransportInfo {
        is_private: true,
        typical: Duration::from_millis(100),
        patience: Duration::from_secs(2),
        ..TransportInfo::new(NAMES[1], Tier::Relayed)
    };
    Config {
        carriers: vec![TransportInfo::new(NAMES[0], Tier::Direct), relay],
        places: Arc::new(PeerNumbers),
        ..Config::default()
    }
}

pub(crate) struct World {
    pub(crate) sim: Sim,
    peers: u32,
    tags: u64,
}

/// Returns mutual contacts on a network that loses and duplicates these fractions of frames.
pub(crate) fn world(peers: u32, seed: u64, loss: f64, duplicate: f64) -> World {
    let mut world = strangers(peers, seed, loss, duplicate, config());
    for peer in 0..peers {
        for other in (0..peers).filter(|other| *other != peer) {
            world.add(peer, other, false);
        }
    }
    world
}

/// Like [`world`], but no peer has contacts.
pub(crate) fn strangers(peers: u32, seed: u64, loss: f64, duplicate: f64, config: Config) -> World {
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
    let start = Start {
        seed,
        config,
        network,
        frames: Frames::of(Wire),
        recorder: Counting::new(Capture::Full),
    };
    let mut sim = Simulation::start(start).unwrap();
    for peer in 0..peers {
        sim.join_at(
            Time::ZERO,
            Mail::new(&[peer as u8 + 1; 32], "somebody"),
            App::default(),
        );
    }
    let mut world = World {
        sim,
        peers,
        tags: 0,
    };
    world.run(Duration::ZERO);
    (0..peers).for_each(|peer| world.announce_on_lan(peer));
    world
}

impl World {
    /// Gives a peer the destinations of its announcements, as a driver does at the start.
    fn announce_on_lan(&mut self, peer: u32) {
        let at: Vec<Peer> = (0..self.peers).map(Peer).collect();
        self.ask(peer, Command::Announce { carrier: LAN, at });
    }

    /// Adds `other` to a peer's contacts.
    pub(crate) fn add(&mut self, peer: u32, other: u32, is_friend: bool) {
        let card = self.sim.peer(Peer(other)).unwrap().card().clone();
        self.ask(peer, Command::Add { card, is_friend });
    }

    pub(crate) fn run(&mut self, duration: Duration) {
        self.sim.run_until(self.sim.now() + duration);
    }

    pub(crate) fn run_secs(&mut self, secs: u64) {
        self.run(Duration::from_secs(secs));
    }

    pub(crate) fn ask(&mut self, peer: u32, command: Command) {
        self.sim
            .command_at(self.sim.now(), Peer(peer), command)
            .unwrap();
    }

    pub(crate) fn send_text(&mut self, peer: u32, to: u32, text: impl Into<Vec<u8>>) {
        let body = text.into().into();
        self.draft(
            peer,
            to,
            Draft {
                body,
                ..Draft::default()
            },
        );
    }

    pub(crate) fn draft(&mut self, peer: u32, to: u32, draft: Draft) {
        let tag = self.tag();
        let to = key(to);
        self.ask(peer, Command::Send { tag, to, draft });
    }

    pub(crate) fn tag(&mut self) -> u64 {
        self.tags += 1;
        self.tags
    }

    pub(crate) fn app(&self, peer: u32) -> &App {
        self.sim.host(Peer(peer)).unwrap()
    }

    pub(crate) fn app_mut(&mut self, peer: u32) -> &mut App {
        self.sim.host_mut(Peer(peer)).unwrap()
    }

    pub(crate) fn crash(&mut self, peer: u32) {
        self.sim.fault_now(Peer(peer), PeerFault::Crash).unwrap();
    }

    /// Restarts a peer from its saved state.
    pub(crate) fn restart(&mut self, peer: u32) {
        self.sim
            .fault_now(Peer(peer), PeerFault::Restart { fresh: None })
            .unwrap();
        self.announce_on_lan(peer);
    }

    /// Applies `fault` to a transport's frames, from second `from` until second `until`.
    pub(crate) fn inject_fault(
        &mut self,
        transport: u8,
        fault: LinkFault,
        [from, until]: [u64; 2],
    ) {
        let (from, until) = (Time::from_secs(from), Time::from_secs(until));
        self.sim.tap(Arc::new(move |packet| {
            let is_transport = packet.message.carrier == transport;
            let is_time = packet.time >= from && packet.time < until;
            (is_transport && is_time)
                .then_some(Interception::Fault(fault))
                .into_iter()
                .collect()
        }));
    }

    /// Asserts that each message that was reported as delivered is at its receiver.
    pub(crate) fn check_durability(&self, context: &str) {
        for peer in 0..self.peers {
            for event in &self.app(peer).events {
                let Event::Progress { to, id, state } = event else {
                    continue;
                };
                if *state == State::Delivered {
                    let mut others = self.sim.peers();
                    let (_, other) = others.find(|(_, mail)| mail.card().key == *to).unwrap();
                    assert!(other.has(key(peer), *id), "{context}: {id} is not there");
                }
            }
        }
    }
}

/// Returns a peer's public key.
pub(crate) fn key(peer: u32) -> PublicKey {
    Mail::identity(&[peer as u8 + 1; 32])
}
