//! Codes in the simulator: the right code yields its parcel despite network faults, and a wrong one
//! yields nothing and is reported.

#![allow(
    clippy::unwrap_used,
    reason = "a test that unwraps nothing fails, as it should"
)]

use core::time::Duration;

use peerglass_core::{Key, Peer, Rng, Time};
use peerglass_offers::handover::{Command, Config, Event, Handover, Message, Seed, Wire};
use peerglass_offers::{Code, Item, Parcel};
use peerglass_record::Off;
use peerglass_sim::{Frames, Host, HostCx, Loss, Network, Simulation, Start};

/// A host that logs its protocol's events.
#[derive(Clone, Debug, Default)]
struct EventLog(Vec<Event>);

impl Host<Handover> for EventLog {
    fn on_event(&mut self, event: Event, _: &mut HostCx<'_, Handover>) {
        self.0.push(event);
    }
}

struct World {
    sim: Simulation<Handover, EventLog, Off>,
    seeds: u32,
}

impl World {
    /// Creates peers on one LAN that all know each other.
    fn new(peers: u32, seed: u64) -> Self {
        Self::with(peers, seed, Config::default(), Network::default())
    }

    fn with(peers: u32, seed: u64, config: Config, network: Network) -> Self {
        let mut sim = Simulation::start(Start {
            seed,
            config,
            network,
            frames: Frames::of(Wire),
            recorder: Off,
        })
        .unwrap();
        for _ in 0..peers {
            sim.join_at(Time::ZERO, Handover::default(), EventLog::default());
        }
        let mut world = Self { sim, seeds: 0 };
        for peer in 0..peers {
            for other in (0..peers).filter(|other| *other != peer) {
                world.command(peer, Command::Met { peer: Peer(other) });
            }
        }
        world
    }

    fn command(&mut self, peer: u32, command: Command) {
        let now = self.sim.now();
        self.sim.command_at(now, Peer(peer), command).unwrap();
    }

    fn give(&mut self, peer: u32, code: &str, times: u32) {
        let give = Command::Give {
            code: code.parse().unwrap(),
            seed: self.seed(),
            tries: 10,
            times,
        };
        self.command(peer, give);
    }

    fn fill(&mut self, peer: u32, number: u32) {
        let parcel = parcel(peer);
        self.command(peer, Command::Fill { number, parcel });
    }

    fn take(&mut self, peer: u32, code: &str) {
        let take = Command::Take {
            code: code.parse().unwrap(),
            seed: self.seed(),
            patience: Duration::from_secs(30),
        };
        self.command(peer, take);
    }

    fn seed(&mut self) -> Seed {
        self.seeds += 1;
        Seed(Key::of(&self.seeds.to_be_bytes()).to_bytes())
    }

    fn run(&mut self, secs: u64) {
        self.sim
            .run_until(self.sim.now() + Duration::from_secs(secs));
    }

    /// Takes the events that `peer` has emitted since the last call.
    fn take_events(&mut self, peer: u32) -> Vec<Event> {
        std::mem::take(&mut self.sim.host_mut(Peer(peer)).unwrap().0)
    }
}

fn parcel(of: u32) -> Parcel {
    let item = Item {
        name: format!("file of {of}"),
        bytes: 7,
        ticket: "pg1".to_owned(),
    };
    Parcel { items: vec![item] }
}

fn taken(from: u32) -> Event {
    Event::Taken {
        from: Peer(from),
        parcel: parcel(from),
    }
}

const CODE: &str = "417-ocean-violin";

#[test]
fn a_code_yields_its_parcel_and_is_then_spent() {
    let mut world = World::new(20, 1);
    world.give(3, CODE, 1);
    world.fill(3, 417);
    world.take(9, CODE);
    world.run(1);
    assert_eq!(world.take_events(9), [taken(3)]);
    let number = 417;
    let to = Peer(9);
    let left = 0;
    assert_eq!(world.take_events(3), [Event::Given { number, to, left }]);
    world.take(5, CODE);
    world.run(31);
    assert_eq!(world.take_events(5), [Event::NotFound { asked: 19 }]);
}

#[test]
fn a_code_works_before_the_files_are_read_and_before_it_is_made() {
    let mut world = World::new(5, 2);
    world.take(1, CODE);
    world.run(4);
    world.give(0, CODE, 1);
    world.run(4);
    let reading = Command::Reading {
        number: 417,
        done: 43,
        total: 100,
    };
    world.command(0, reading);
    world.run(1);
    // Progress reports extend the search beyond its timeout.
    for done in 44..100 {
        let reading = Command::Reading {
            number: 417,
            done,
            total: 100,
        };
        world.command(0, reading);
        world.run(1);
    }
    world.fill(0, 417);
    world.run(1);
    let events = world.take_events(1);
    assert_eq!(
        events[1],
        Event::Reading {
            done: 43,
            total: 100
        }
    );
    assert_eq!(events.last(), Some(&taken(0)));
}

#[test]
fn a_wrong_code_is_reported_to_both_sides_and_the_right_one_still_works() {
    let mut world = World::new(5, 3);
    world.give(0, CODE, 1);
    world.fill(0, 417);
    world.take(1, "417-ocean-victory");
    world.run(5);
    assert_eq!(world.take_events(1), [Event::Refused { left: 9 }]);
    let number = 417;
    let left = 9;
    assert_eq!(world.take_events(0), [Event::Guessed { number, left }]);
    world.take(1, CODE);
    world.run(5);
    assert_eq!(world.take_events(1), [taken(0)]);
}

/// The words select the giver; the number need not be unique.
#[test]
fn the_words_select_between_codes_with_one_number() {
    for seed in test_support::seeds(0..10) {
        let mut world = World::new(8, seed);
        for (giver, code) in [(0, "417-zebra-zoo"), (1, CODE), (2, "417-able-about")] {
            world.give(giver, code, 1);
            world.fill(giver, 417);
        }
        world.take(5, CODE);
        world.run(10);
        assert_eq!(world.take_events(5), [taken(1)], "seed {seed}");
    }
}

#[test]
fn ten_wrong_guesses_from_any_peers_close_a_code() {
    let mut world = World::new(12, 4);
    world.give(0, CODE, 1);
    world.fill(0, 417);
    world.run(1);
    let mut rng = Rng::new(4);
    let mut guesses = 0;
    while world.sim.peer(Peer(0)).unwrap().gives(417) {
        for guesser in 1..12 {
            let mut bytes = [0; 20];
            rng.fill(&mut bytes);
            let guess = Code::new(&bytes, 2).to_string();
            let words = guess.split_once('-').unwrap().1;
            world.take(guesser, &format!("417-{words}"));
            guesses += 1;
        }
        world.run(2);
        assert!(guesses < 10_000, "the code is still open");
    }
    let events = world.take_events(0);
    // Each wrong guess was reported, and only ten were allowed.
    let left: Vec<u32> = events
        .iter()
        .map(|event| match event {
            Event::Guessed { left, .. } => *left,
            other => panic!("{other:?}"),
        })
        .collect();
    assert_eq!(left, [9, 8, 7, 6, 5, 4, 3, 2, 1, 0]);
    for guesser in 1..12 {
        let events = world.take_events(guesser);
        assert!(
            !events
                .iter()
                .any(|event| matches!(event, Event::Taken { .. }))
        );
    }
}

#[test]
fn a_code_serves_its_number_of_takers_in_turn() {
    let mut world = World::new(10, 5);
    world.give(0, CODE, 3);
    world.fill(0, 417);
    for taker in 1..6 {
        world.take(taker, CODE);
    }
    world.run(31);
    let got = (1..6).filter(|taker| world.take_events(*taker) == [taken(0)]);
    assert_eq!(got.count(), 3);
    assert_eq!(world.take_events(0).len(), 3);
}

#[test]
fn givers_without_the_words_are_skipped() {
    let mut world = World::new(6, 6);
    // The impostors have the number, but not the words.
    for impostor in [1, 2] {
        world.give(impostor, "417-abandon-ability", 1);
        world.fill(impostor, 417);
    }
    world.take(5, CODE);
    world.run(3);
    assert_eq!(world.take_events(5), [Event::Refused { left: 9 }]);
}

#[test]
fn a_taker_that_goes_while_files_are_read_does_not_use_the_code_up() {
    let mut world = World::new(4, 7);
    world.give(0, CODE, 1);
    world.take(1, CODE);
    world.run(1);
    world
        .sim
        .fault_now(Peer(1), peerglass_sim::PeerFault::Crash)
        .unwrap();
    world.fill(0, 417);
    world.run(15);
    assert_eq!(world.take_events(0), []);
    world.take(2, CODE);
    world.run(5);
    assert_eq!(world.take_events(2), [taken(0)]);
}

/// A taker that crashed before saving the parcel can retry without using another taker's slot.
#[test]
fn only_a_served_taker_may_reuse_a_spent_code() {
    let mut world = World::new(6, 8);
    world.give(0, CODE, 2);
    world.fill(0, 417);
    for _ in 0..3 {
        world.take(1, CODE);
        world.run(4);
        assert_eq!(world.take_events(1), [taken(0)]);
    }
    assert_eq!(world.take_events(0).len(), 1);
    world.take(2, CODE);
    world.run(4);
    assert_eq!(world.take_events(2), [taken(0)]);
    for (taker, event) in [(3, Event::NotFound { asked: 5 }), (2, taken(0))] {
        world.take(taker, CODE);
        world.run(31);
        assert_eq!(world.take_events(taker), [event]);
    }
}

#[test]
fn a_class_that_enters_a_code_at_once_takes_a_round_trip_or_two_each() {
    let mut world = World::new(31, 9);
    world.give(0, CODE, 30);
    world.fill(0, 417);
    (1..=30).for_each(|taker| world.take(taker, CODE));
    world.run(6);
    for taker in 1..=30 {
        assert_eq!(world.take_events(taker), [taken(0)], "{taker}");
    }
}

#[test]
fn a_waiting_taker_reports_busy() {
    let config = Config {
        pause: Duration::from_secs(60),
        ..Config::default()
    };
    let mut world = World::with(3, 9, config, Network::default());
    world.give(0, CODE, 1);
    world.fill(0, 417);
    world.take(1, "417-ocean-victory");
    world.run(5);
    world.take(2, CODE);
    world.run(31);
    assert_eq!(world.take_events(2), [Event::Busy]);
    world.run(30);
    world.take(2, CODE);
    world.run(5);
    assert_eq!(world.take_events(2), [taken(0)]);
}

#[test]
fn an_abandoned_exchange_is_no_guess() {
    for after in (0..400).step_by(20) {
        let mut world = World::new(3, 9);
        world.give(0, CODE, 2);
        world.fill(0, 417);
        world.run(1);
        world.take(1, CODE);
        let then = world.sim.now() + Duration::from_millis(after);
        world.sim.run_until(then);
        let crash = peerglass_sim::PeerFault::Crash;
        world.sim.fault_now(Peer(1), crash).unwrap();
        world.take(2, CODE);
        world.run(31);
        assert_eq!(world.take_events(2), [taken(0)], "after {after} ms");
        let guessed = |event: &Event| matches!(event, Event::Guessed { .. });
        assert!(!world.take_events(0).iter().any(guessed));
    }
}

#[test]
fn message_loss_never_discloses_a_parcel() {
    let mut found = 0;
    let seeds = test_support::seeds(0..20);
    for seed in seeds.clone() {
        let network = Network {
            loss: Loss::Bernoulli(0.1),
            ..Network::default()
        };
        let mut world = World::with(6, seed, Config::default(), network);
        world.give(0, CODE, 1);
        world.fill(0, 417);
        world.take(1, CODE);
        world.run(40);
        let events = world.take_events(1);
        assert!(events.len() == 1, "seed {seed}: {events:?}");
        found += usize::from(events == [taken(0)]);
    }
    // A lost message ends its exchange. Real streams lose none.
    assert!(found >= 10 || seeds.start > 0, "{found} of 20");
}

/// Returns a random message, usually with the open code's number.
fn message(rng: &mut Rng) -> Message {
    let number = if rng.chance(0.9) { 417 } else { 1 };
    let mut bytes = |length: usize| {
        let mut bytes = vec![0; length];
        rng.fill(&mut bytes);
        bytes
    };
    let element = bytes(33);
    let proof = bytes(32);
    let kind = bytes(1)[0];
    match kind % 10 {
        0 => Message::Open { number, element },
        1 => Message::Answer { number, element },
        2 => Message::Absent { number },
        3 => Message::Busy {
            number,
            wait: Duration::MAX,
        },
        4 => Message::Proof { number, proof },
        5 => Message::Wrong { number, left: 0 },
        6 => Message::Proven { number, proof },
        7 => Message::Reading {
            number,
            done: u64::MAX,
            total: 0,
        },
        8 => Message::Parcel {
            number,
            parcel: parcel(0),
        },
        _ => Message::Received { number },
    }
}

#[test]
fn random_messages_neither_panic_nor_authenticate() {
    use peerglass_core::{Cx, Effect, PeerKeys, Protocol};
    let config = Config::default();
    for seed in test_support::seeds(0..100) {
        let mut one = Handover::default();
        let mut rng = Rng::new(seed);
        let mut effects: Vec<Effect<Handover>> = Vec::new();
        for second in 0..50 {
            let now = Time::from_secs(second * 3);
            let mut peer_rng = Rng::new(seed);
            let known = PeerKeys::derived(1);
            let mut cx = Cx::new(now, Peer(0), &config, known, &mut peer_rng, &mut effects);
            if second == 0 {
                let (code, seed): (Code, _) = (CODE.parse().unwrap(), Seed([1; 32]));
                one.on_command(Command::Met { peer: Peer(1) }, &mut cx);
                let give = Command::Give {
                    code: code.clone(),
                    seed: seed.clone(),
                    tries: 10,
                    times: 1,
                };
                one.on_command(give, &mut cx);
                let patience = Duration::from_secs(1000);
                let take = Command::Take {
                    code,
                    seed,
                    patience,
                };
                one.on_command(take, &mut cx);
            }
            one.on_message(Peer(1 + rng.below(2) as u32), message(&mut rng), &mut cx);
        }
        let believes = |effect: &Effect<Handover>| match effect {
            Effect::Event(event) => matches!(**event, Event::Taken { .. } | Event::Given { .. }),
            _ => false,
        };
        assert!(!effects.iter().any(believes));
    }
}

#[test]
fn false_providers_of_an_anywhere_code_do_not_hide_a_slower_sender() {
    let code = "41701-ocean-violin-tiger-maple-river";
    let mut world = World::new(12, 1);
    (2..12).for_each(|impostor| world.give(impostor, "41701-ocean-violin-zoo-zoo-zoo", 1));
    world.take(0, code);
    world.run(4);
    world.give(1, code, 1);
    world.fill(1, 41701);
    world.run(4);
    assert_eq!(world.take_events(0), [taken(1)]);
}

#[test]
fn an_answer_that_crosses_a_repeated_question_is_no_wrong_guess() {
    let mut world = World::new(2, 1);
    world.give(0, CODE, 1);
    world.fill(0, 417);
    world.run(1);
    let lasting = Config::default().silence + Duration::from_secs(1);
    let freeze = peerglass_sim::PeerFault::Freeze { lasting };
    world.sim.fault_now(Peer(0), freeze).unwrap();
    world.take(1, CODE);
    world.run(15);
    assert_eq!(world.take_events(1), [taken(0)]);
}
