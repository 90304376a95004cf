//! SWIM in the simulator: the figures in its documentation, and its behaviour under crashes, packet
//! loss and partitions.

use core::time::Duration;

use peerglass_core::codec::{Codec, SimulatedPeers};
use peerglass_core::{Cx, Outcome, Peer, PeerKeys, Protocol, Rng, Time};
use peerglass_overlay::Swim;
use peerglass_overlay::swim::{
    Belief, Body, Command, Config, Event, Message, News, Status, Timer, Wire,
};
use peerglass_record::Off;
use peerglass_sim::{
    Detection, Frames, Host, HostCx, LinkFault, LinkRule, Loss, Network, PeerFault, PeerSet,
    Simulation, Start,
};

/// A host that joins through the first peer, and logs its protocol's events.
#[derive(Clone, Debug, Default)]
struct EventLog(Vec<(Time, Event)>);

impl Host<Swim> for EventLog {
    fn on_start(&mut self, world: &mut HostCx<'_, Swim>) {
        if world.me() != Peer(0) {
            world.command(Command::Join { contact: Peer(0) });
        }
    }
    /// Does not join again: the group finds a former member.
    fn on_restart(&mut self, _: &mut HostCx<'_, Swim>) {}
    fn on_event(&mut self, event: Event, world: &mut HostCx<'_, Swim>) {
        self.0.push((world.now(), event));
    }
}

type World = Simulation<Swim, EventLog, Off>;

fn world(peers: u32, seed: u64, loss: f64, config: Config) -> World {
    let network = Network {
        loss: Loss::Bernoulli(loss),
        detection: Detection::Never,
        ..Network::default()
    };
    let mut sim = Simulation::start(Start {
        seed,
        config,
        network,
        frames: Frames::of(Wire),
        recorder: Off,
    })
    .unwrap();
    for _ in 0..peers {
        sim.join_at(Time::ZERO, Swim::default(), EventLog::default());
    }
    sim
}

fn run(sim: &mut World, secs: u64) {
    sim.run_until(sim.now() + Duration::from_secs(secs));
}

/// Returns the number of live members in each live peer's list.
fn views(sim: &World) -> Vec<usize> {
    sim.living()
        .map(|(_, swim)| swim.living().count())
        .collect()
}

/// Iterates over the events of all peers.
fn events(sim: &World) -> impl Iterator<Item = (Peer, Time, Event)> {
    let all = sim.peers().map(|(peer, _)| peer);
    all.flat_map(|peer| {
        let diary = &sim.host(peer).unwrap().0;
        diary.iter().map(move |(time, event)| (peer, *time, *event))
    })
}

fn failures(sim: &World) -> usize {
    let failed = events(sim).filter(|(.., event)| matches!(event, Event::Failed { .. }));
    failed.count()
}

#[test]
fn a_peer_sends_two_messages_a_period_whatever_the_size_of_the_group() {
    for peers in [8, 32, 128] {
        let mut sim = world(peers, 1, 0.0, Config::default());
        run(&mut sim, 150);
        assert_eq!(views(&sim), vec![peers as usize - 1; peers as usize]);
        let before = sim.totals().all().sent;
        run(&mut sim, 100);
        let sent = sim.totals().all().sent - before;
        assert_eq!(sent, 2 * 100 * u64::from(peers));
    }
}

/// The time to the first suspicion, in periods that begin with the crash: 1/(1 - 1/e) on average
/// (section 3.1 of the paper). With 200 crashes the standard error is 0.07.
#[test]
fn a_crash_is_suspected_after_one_and_a_half_periods_on_average_in_long_tier() {
    let crashes = 200;
    let mut periods = 0;
    for seed in 0..crashes {
        let mut sim = world(30, seed, 0.0, Config::default());
        // All periods begin at full seconds.
        sim.run_until(Time::from_millis(9_999));
        sim.fault_now(Peer(7), PeerFault::Crash).unwrap();
        run(&mut sim, 12);
        let suspicions =
            events(&sim).filter(|(.., event)| *event == Event::Suspected { peer: Peer(7) });
        let first = suspicions.map(|(_, time, _)| time).min().unwrap();
        periods += first.as_secs() - 10;
    }
    let mean = periods as f64 / crashes as f64;
    assert!((mean - 1.582).abs() < 0.2, "{mean} periods");
}

#[test]
fn all_members_evict_a_crashed_peer_and_no_other() {
    let mut sim = world(30, 2, 0.0, Config::default());
    run(&mut sim, 10);
    sim.fault_now(Peer(7), PeerFault::Crash).unwrap();
    run(&mut sim, 30);
    assert_eq!(views(&sim), [28; 29]);
    assert_eq!(failures(&sim), 29);
}

#[test]
fn suspicion_prevents_false_evictions_under_loss() {
    let evicted = |suspicion| {
        let config = Config {
            suspicion,
            ..Config::default()
        };
        let mut sim = world(30, 3, 0.1, config);
        run(&mut sim, 300);
        failures(&sim)
    };
    assert_eq!(evicted(Config::default().suspicion), 0);
    assert!(evicted(0) > 100);
}

#[test]
fn a_peer_that_restarts_is_back_at_once_with_a_greater_incarnation() {
    let mut sim = world(10, 4, 0.0, Config::default());
    run(&mut sim, 10);
    sim.fault_now(Peer(7), PeerFault::Crash).unwrap();
    run(&mut sim, 20);
    assert_eq!(views(&sim), [8; 9]);
    for incarnation in 1..4 {
        let restart = PeerFault::Restart { fresh: None };
        sim.fault_now(Peer(7), restart).unwrap();
        run(&mut sim, 30);
        assert_eq!(views(&sim), [9; 10]);
        let belief = sim.peer(Peer(1)).unwrap().belief(Peer(7)).unwrap();
        assert_eq!(belief.incarnation, incarnation);
        sim.fault_now(Peer(7), PeerFault::Crash).unwrap();
    }
}

#[test]
fn a_partitioned_group_merges_again() {
    let mut sim = world(20, 5, 0.0, Config::default());
    let half = |from: u32| PeerSet::of((from..from + 10).map(Peer));
    for (from, to) in [(half(0), half(10)), (half(10), half(0))] {
        let what = LinkFault::Cut;
        let id = sim.rule_at(Time::from_secs(10), LinkRule { from, to, what });
        sim.lift_at(Time::from_secs(60), id.unwrap());
    }
    sim.run_until(Time::from_secs(59));
    assert_eq!(views(&sim), [9; 20]);
    sim.run_until(Time::from_secs(120));
    assert_eq!(views(&sim), [19; 20]);
}

#[test]
fn the_membership_list_is_bounded() {
    let config = Config {
        members: 5,
        ..Config::default()
    };
    let mut sim = world(20, 6, 0.0, config);
    run(&mut sim, 30);
    assert!(views(&sim).iter().all(|known| *known <= 5));
}

/// Piggybacking alone would take ten minutes to spread all these joins.
#[test]
fn hundreds_of_simultaneous_joins_converge_without_evictions_in_long_tier() {
    let mut sim = world(0, 1, 0.05, Config::default());
    for newcomer in 0..400 {
        let at = Time::from_millis(50 * newcomer);
        sim.join_at(at, Swim::default(), EventLog::default());
    }
    run(&mut sim, 100);
    let views = views(&sim);
    let right = views.iter().filter(|known| **known == 399).count();
    assert!(right > 390, "{right}");
    assert_eq!(failures(&sim), 0);
}

/// Returns a random message, with numbers that provoke overflows.
fn message(rng: &mut Rng) -> Message {
    let number = |rng: &mut Rng| [0, 1, 2, u64::MAX - 1, u64::MAX][rng.index(5)];
    let peer = |rng: &mut Rng| Peer(rng.below(6) as u32);
    let asker = rng.chance(0.5).then(|| peer(rng));
    let count = number(rng) as u32;
    let target = peer(rng);
    let body = match rng.below(5) {
        0 => Body::Ping {
            asker,
            number: count,
        },
        1 => Body::Ack {
            asker,
            number: count,
        },
        2 => Body::PingRequest {
            target,
            number: count,
        },
        3 => Body::Join,
        _ => Body::Members,
    };
    let news = |rng: &mut Rng| News {
        peer: peer(rng),
        belief: Belief {
            incarnation: number(rng),
            status: [Status::Alive, Status::Suspect, Status::Dead][rng.index(3)],
        },
    };
    Message {
        body,
        incarnation: number(rng),
        members: number(rng) as u32,
        news: (0..rng.below(4)).map(|_| news(rng)).collect(),
    }
}

#[test]
fn random_messages_cause_no_panic() {
    let config = Config::default();
    for seed in test_support::seeds(0..500) {
        let mut swim = Swim::default();
        let mut rng = Rng::new(seed);
        for second in 0..50 {
            let now = Time::from_secs(second);
            let mut peer_rng = Rng::new(seed);
            let me = Peer(0);
            let known = PeerKeys::derived(1);
            let mut outcome = Outcome::default();
            let mut cx = Cx::new(now, me, &config, known, &mut peer_rng, &mut outcome);
            if rng.chance(0.2) {
                swim.on_timer(Timer::Period, &mut cx);
            } else {
                let from = Peer(rng.below(6) as u32);
                swim.on_message(from, message(&mut rng), &mut cx);
            }
        }
        assert!(
            swim.living().all(|peer| peer != Peer(0) && peer.0 < 6),
            "seed {seed}"
        );
    }
}

#[test]
fn every_message_survives_a_round_trip() {
    for seed in test_support::seeds(0..1_000) {
        let message = message(&mut Rng::new(seed));
        let mut bytes = Vec::new();
        Wire.encode(&message, &SimulatedPeers::default(), &mut bytes);
        let read = Wire.decode(&bytes, &mut SimulatedPeers::default());
        assert_eq!(read, Ok(message));
    }
}

/// A host that joins through the previous newcomer, whose list may still be empty.
#[derive(Clone, Debug, Default)]
struct Follower;

impl Host<Swim> for Follower {
    fn on_start(&mut self, world: &mut HostCx<'_, Swim>) {
        if let Some(before) = world.me().0.checked_sub(1) {
            let contact = Peer(before);
            world.command(Command::Join { contact });
        }
    }
    fn on_event(&mut self, _: Event, _: &mut HostCx<'_, Swim>) {}
}

/// One message in five is lost, so some newcomers get a request before they have a list.
#[test]
fn newcomers_never_make_a_group_of_their_own() {
    for seed in 0..test_support::sized(3, 10) {
        let network = Network {
            loss: Loss::Bernoulli(0.2),
            detection: Detection::Never,
            ..Network::default()
        };
        let mut sim = Simulation::start(Start {
            seed,
            config: Config::default(),
            network,
            frames: Frames::of(Wire),
            recorder: Off,
        })
        .unwrap();
        for newcomer in 0..40 {
            sim.join_at(Time::from_millis(50 * newcomer), Swim::default(), Follower);
        }
        sim.run_until(Time::from_secs(120));
        // At this loss rate, a few members are missing at any time.
        let views = sim.living().map(|(_, swim)| swim.living().count());
        let views: Vec<usize> = views.collect();
        assert!(
            views.iter().all(|view| *view > 35),
            "seed {seed}: {views:?}"
        );
    }
}
