//! FIFO links keep the order of each pair of peers, whatever else happens to messages.

use core::time::Duration;
use std::collections::{BTreeMap, BTreeSet};

use peerglass_core::{Peer, Rng, Time};
use peerglass_record::Off;
use peerglass_sim::{
    Access, Frames, Impairment, Jitter, Latency, LinkFault, LinkRule, Loss, Network, PeerFault,
    PeerSet, Simulation, Start,
};

use crate::common::{EventLog, Order, Puppet, Stage, Word, ms, wire_len};

type Sim = Simulation<Puppet, EventLog, Off>;
type Received = Vec<Vec<(Time, Peer, u64)>>;

const MESSAGES: u64 = 600;

/// A reason why messages overtake each other.
#[derive(Clone, Copy, Debug, PartialEq)]
enum FaultKind {
    Jitter,
    Delay,
    Duplicates,
    Flows,
    /// These three reorder nothing by themselves.
    Throttle,
    Pauses,
    Losses,
}

const ALL: [FaultKind; 7] = [
    FaultKind::Jitter,
    FaultKind::Delay,
    FaultKind::Duplicates,
    FaultKind::Flows,
    FaultKind::Throttle,
    FaultKind::Pauses,
    FaultKind::Losses,
];

fn network(kinds: &[FaultKind]) -> Network {
    let mut network = Network {
        latency: Latency::Constant(Duration::from_millis(5)),
        ..Network::default()
    };
    for kind in kinds {
        match kind {
            FaultKind::Jitter => {
                network.jitter = Jitter::Uniform {
                    up_to: Duration::from_millis(80),
                }
            }
            FaultKind::Duplicates => {
                network.impairment = Impairment {
                    duplicate: 0.3,
                    reorder: 0.3,
                    hold: Duration::from_millis(60),
                    ..network.impairment
                };
            }
            FaultKind::Flows => {
                (network.bulk, network.access) = (Some(10_000), Access::of(8_000_000, 8_000_000))
            }
            FaultKind::Losses => {
                (network.loss, network.impairment.corrupt) = (Loss::Bernoulli(0.1), 0.1)
            }
            FaultKind::Delay | FaultKind::Throttle | FaultKind::Pauses => {}
        }
    }
    network
}

/// Applies a fault to `peer`, or to all links, from `from` to `until`.
fn inject(sim: &mut Sim, kind: FaultKind, peer: Peer, from: Time, until: Time) {
    let faults = match kind {
        FaultKind::Delay => {
            let what = LinkFault::Delay(Duration::from_millis(70));
            let rule = sim.rule_at(
                from,
                LinkRule {
                    from: PeerSet::All,
                    to: PeerSet::All,
                    what,
                },
            );
            return sim.lift_at(until, rule.expect("the rule is valid"));
        }
        FaultKind::Throttle => [
            PeerFault::Access(Some(Access::of(4_000_000, 400_000))),
            PeerFault::Access(None),
        ],
        FaultKind::Pauses => [
            PeerFault::Slow {
                each: Duration::from_millis(1),
            },
            PeerFault::Freeze {
                lasting: Duration::from_millis(150),
            },
        ],
        FaultKind::Losses => [PeerFault::Crash, PeerFault::Restart { fresh: None }],
        FaultKind::Jitter | FaultKind::Duplicates | FaultKind::Flows => return,
    };
    for (at, fault) in [from, until].into_iter().zip(faults) {
        sim.fault_at(at, peer, fault).expect("the peer exists");
    }
}

/// Random peers send each other the numbers from 0 up, at a given rate per millisecond.
fn simulation(seed: u64, peers: u32, rate: u64, kinds: &[FaultKind], fifo: bool) -> Sim {
    let start = Start {
        seed,
        config: Stage { peers },
        network: network(kinds),
        frames: Frames::Sizes(wire_len),
        recorder: Off,
    };
    let mut sim = Simulation::start(start).expect("the network is valid");
    if fifo {
        sim.use_fifo_links();
    }
    for _ in 0..peers {
        sim.join_at(Time::ZERO, Puppet::default(), EventLog::default());
    }
    let mut rng = Rng::new(seed);
    let peer = |rng: &mut Rng| Peer(rng.below(u64::from(peers)) as u32);
    for value in 0..MESSAGES * rate {
        let word = Word::Say {
            value,
            bytes: if rng.chance(0.2) { 20_000 } else { 500 },
        };
        let order = Order::Send {
            to: peer(&mut rng),
            word,
        };
        sim.command_at(ms(1 + value / rate), peer(&mut rng), order)
            .expect("the peer exists");
    }
    for kind in kinds.iter().flat_map(|kind| [*kind; 4]) {
        let from = rng.below(MESSAGES);
        inject(&mut sim, kind, peer(&mut rng), ms(from), ms(from + 60));
    }
    sim
}

fn finish(mut sim: Sim, threads: usize) -> Received {
    sim.run_until_on(ms(60_000), threads);
    assert_eq!(sim.stats().in_flight, 0, "a message is stuck");
    let peers = (0..).map_while(|peer| sim.peer(Peer(peer)));
    peers.map(|puppet| puppet.received.clone()).collect()
}

/// Counts the messages that arrived after a later one of the same link.
fn overtaken(received: &Received) -> usize {
    let of_one = |received: &Vec<(Time, Peer, u64)>| {
        let mut last = BTreeMap::new();
        let late = received
            .iter()
            .filter(|(_, from, value)| last.insert(*from, *value) > Some(*value));
        late.count()
    };
    received.iter().map(of_one).sum()
}

#[test]
fn each_fault_reorders_messages_unless_links_are_fifo() {
    for kind in &ALL[..4] {
        let [free, fifo] = [false, true].map(|fifo| finish(simulation(1, 3, 1, &[*kind], fifo), 1));
        assert!(overtaken(&free) > 0, "{kind:?}");
        assert_eq!(overtaken(&fifo), 0, "{kind:?}");
        let values: BTreeSet<u64> = fifo.concat().iter().map(|(_, _, value)| *value).collect();
        assert_eq!(values, (0..MESSAGES).collect(), "{kind:?}");
    }
}

#[test]
fn no_combination_of_faults_reorders_a_fifo_link() {
    for (seed, chosen) in
        test_support::seeds(0..3).flat_map(|seed| (0..1u64 << ALL.len()).map(move |it| (seed, it)))
    {
        let kinds = ALL
            .into_iter()
            .enumerate()
            .filter(|(bit, _)| chosen >> bit & 1 == 1);
        let kinds: Vec<FaultKind> = kinds.map(|(_, kind)| kind).collect();
        let received = finish(simulation(seed << 8 | chosen, 3, 1, &kinds, true), 1);
        assert!(received.concat().len() > 100, "seed {seed}, {kinds:?}");
        assert_eq!(overtaken(&received), 0, "seed {seed}, {kinds:?}");
    }
}

/// Senders receive nothing here, so their packets draw the same delays in both runs.
#[test]
fn a_message_waits_only_for_earlier_ones_of_its_own_link() {
    let [free, fifo] = [false, true].map(|fifo| {
        let mut sim = simulation(2, 4, 0, &[FaultKind::Jitter], fifo);
        for n in 0..200 {
            let word = Word::Say {
                value: n.into(),
                bytes: 10,
            };
            let order = Order::Send {
                to: Peer(2 + n / 2 % 2),
                word,
            };
            sim.command_at(ms(1 + u64::from(n)), Peer(n % 2), order)
                .expect("the peer exists");
        }
        finish(sim, 1)
    });
    assert!(overtaken(&free) > 0);
    for (mut free, mut fifo) in free.into_iter().zip(fifo) {
        free.sort_by_key(|(_, _, value)| *value);
        fifo.sort_by_key(|(_, _, value)| *value);
        let mut last = BTreeMap::new();
        for (time, from, _) in &mut free {
            let last = last.entry(*from).or_insert(*time);
            *last = (*time).max(*last);
            *time = *last;
        }
        assert_eq!(fifo, free);
    }
}

/// Sixty peers have enough links that idle ones are removed, at other times in each shard.
#[test]
fn threads_and_forks_continue_a_fifo_run_identically() {
    let without_flows: Vec<FaultKind> = ALL
        .into_iter()
        .filter(|it| *it != FaultKind::Flows)
        .collect();
    for kinds in [&without_flows[..], &ALL] {
        let mut sim = simulation(3, 60, 5, kinds, true);
        sim.run_until(ms(200));
        let mut fork = sim.fork(Off);
        fork.run_until_on(ms(400), 4);
        let mut visited = 0;
        fork.in_flight(&mut |_| visited += 1);
        assert_eq!(visited, fork.stats().in_flight);
        let received = finish(sim, 1);
        assert_eq!(overtaken(&received), 0);
        assert_eq!(finish(fork, 2), received);
    }
}
