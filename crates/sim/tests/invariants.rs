//! Invariants over whole runs: they hold under faults, stop a run at a violation, and do not change
//! the run.

use core::time::Duration;
use std::sync::Arc;

use crate::common::{EventLog, Order, Puppet, Stage, Word, ms, say, send, send_many, wire_len};
use peerglass_core::{Peer, Time};
use peerglass_record::{Capture, Counting, Off, Record, Recorder, What};
use peerglass_sim::invariants::{Breach, Conservation, NoPanic, Silence, Verdict, View};
use peerglass_sim::{
    Disk, Frames, Impairment, Interception, Invariant, Latency, LinkFault, LinkRule, Loss, Network,
    PeerFault, PeerSet, Simulation, Start, Watch,
};

type Watched<R> = Simulation<Puppet, EventLog, Watch<Puppet, EventLog, R>>;

fn rough() -> Network {
    Network {
        latency: Latency::Uniform {
            from: Duration::from_millis(5),
            to: Duration::from_millis(80),
        },
        loss: Loss::Bernoulli(0.05),
        impairment: Impairment {
            duplicate: 0.05,
            reorder: 0.1,
            hold: Duration::from_millis(30),
            corrupt: 0.01,
        },
        ..Network::default()
    }
}

/// Thirty puppets that flood each other while some crash, restart, freeze or are partitioned.
fn storm<R: Recorder>(seed: u64, recorder: R) -> Watched<R> {
    let watch = Watch::new(recorder)
        .with(Conservation::default())
        .with(Silence::default())
        .with(NoPanic)
        .every(Duration::from_millis(50));
    let mut sim = Simulation::start(Start {
        seed,
        config: Stage { peers: 30 },
        network: rough(),
        frames: Frames::Sizes(wire_len),
        recorder: watch,
    })
    .unwrap();
    for i in 0..30 {
        sim.join_at(ms(i), Puppet::default(), EventLog::default());
    }
    for i in 0..10u64 {
        let word = Word::Flood { hops: 5, fanout: 3 };
        sim.command_at(
            ms(40 + 20 * i),
            Peer(i as u32),
            send((seed % 30) as u32, word),
        )
        .unwrap();
        let victim = Peer((seed * 7 + i * 3) as u32 % 30);
        sim.crash_at(ms(60 + 15 * i), victim).unwrap();
        let fresh = (i % 2 == 0).then(|| Box::new((Puppet::default(), EventLog::default())));
        sim.fault_at(ms(110 + 15 * i), victim, PeerFault::Restart { fresh })
            .unwrap();
        sim.fault_at(
            ms(90 + 10 * i),
            Peer(i as u32),
            PeerFault::Freeze {
                lasting: Duration::from_millis(70),
            },
        )
        .unwrap();
        sim.fault_at(
            ms(50 + 10 * i),
            Peer(20 + i as u32),
            PeerFault::Slow {
                each: Duration::from_millis(2),
            },
        )
        .unwrap();
    }
    let cut = LinkRule {
        from: PeerSet::of((0..10).map(Peer)),
        to: PeerSet::All,
        what: LinkFault::Cut,
    };
    let id = sim.rule_at(ms(100), cut).unwrap();
    sim.lift_at(ms(180), id);
    let say = |value| Word::Say { value, bytes: 5 };
    sim.tap(Arc::new(move |packet| match packet.from.0 {
        25 if packet.to.0 % 3 == 0 => vec![
            Interception::Replace(say(1)),
            Interception::Inject {
                to: Peer(3),
                message: say(2),
            },
        ],
        26 => vec![LinkFault::Delay(Duration::from_millis(9)).into()],
        _ => Vec::new(),
    }));
    (0..20).for_each(|i| {
        sim.inject_at(ms(45 + 10 * i), Peer(i as u32), Peer(29 - i as u32), say(i))
            .unwrap()
    });
    sim
}

#[test]
fn invariants_hold_under_faults() {
    let seeds = test_support::seeds(0..40);
    for seed in seeds.clone() {
        let mut sim = storm(seed, Off);
        assert_eq!(sim.run_watched(Time::from_secs(2)), None);
        assert_eq!(sim.end_watched(), None);
        let totals = sim.totals().all();
        let stats = sim.stats();
        // Other seeds may give a quieter run by chance.
        let is_busy = totals.delivered > 500 && totals.dropped > 50 && stats.duplicated > 10;
        assert!(
            is_busy || seeds.start > 0,
            "seed {seed} has something to hold: {totals:?}"
        );
    }
}

#[test]
fn checking_invariants_does_not_change_the_run() {
    let mut watched = storm(3, Vec::new());
    watched.run_watched(Time::from_secs(2));
    let mut plain = storm(3, Vec::new());
    plain.run_until(Time::from_secs(2));
    assert!(watched.recorder().inner().len() > 1000);
    assert!(watched.recorder().inner() == plain.recorder().inner());
    assert_eq!(watched.stats(), plain.stats());
}

/// Returns the records and the violation of a run in which a message makes a peer panic.
fn poisoned<R: Recorder>(recorder: R) -> Watched<R> {
    let mut sim = storm(5, recorder);
    sim.command_at(ms(800), Peer(29), send(28, Word::Poison))
        .unwrap();
    sim.command_at(ms(801), Peer(29), send(28, Word::Poison))
        .unwrap();
    sim
}

#[test]
fn a_panic_is_found_at_the_record_of_the_crash_and_found_again() {
    let mut sim = poisoned(Vec::new());
    let violation = sim
        .run_watched(Time::from_secs(2))
        .expect("a poisoned puppet panics")
        .clone();
    assert_eq!(
        (
            violation.law,
            violation.peer,
            violation.seed,
            violation.at_look
        ),
        ("panic", Some(Peer(28)), 5, false)
    );
    assert!(violation.found.contains("poisoned by p29"), "{violation}");
    let last = sim.recorder().inner().last().unwrap();
    assert_eq!(
        (Some(last.seq), last.time),
        (violation.record, violation.time)
    );
    std::assert_matches!(&last.what, What::Down { why } if why == "panic: poisoned by p29");
    assert_eq!(sim.now(), violation.time);
    // The run does not advance after a violation.
    assert_eq!(sim.run_watched(Time::from_secs(3)), Some(&violation));
    assert_eq!(sim.end_watched(), Some(&violation));

    let mut summary = poisoned(Counting::new(Capture::Summary));
    let again = summary.run_watched(Time::from_secs(2)).unwrap().clone();
    let mut twice = poisoned(Off);
    assert_eq!(
        twice.run_watched(Time::from_secs(2)),
        Some(&again),
        "whether it is recorded does not matter"
    );
    assert_eq!(
        (again.time, again.peer, &again.found[..20]),
        (violation.time, violation.peer, &violation.found[..20])
    );
}

#[test]
fn panics_are_remembered_without_any_invariant_and_on_any_number_of_threads() {
    let remembered = |threads: usize| {
        let network = Network {
            latency: Latency::Constant(Duration::from_millis(20)),
            ..Network::default()
        };
        let mut sim = Simulation::start(Start {
            seed: 1,
            config: Stage { peers: 40 },
            network,
            frames: Frames::Sizes(wire_len),
            recorder: Off,
        })
        .unwrap();
        for i in 0..40u32 {
            let peer = sim.join_at(Time::ZERO, Puppet::default(), EventLog::default());
            sim.command_at(ms(100 - u64::from(i)), peer, Order::Panic)
                .unwrap();
        }
        sim.run_until_on(Time::from_secs(1), threads);
        sim.panics()
    };
    let one = remembered(1);
    assert_eq!(one.len(), 16);
    assert_eq!(
        (one[0].peer, one[0].time, &*one[0].message, one[0].record),
        (Peer(39), ms(61), "ordered to", None)
    );
    assert_eq!(one, remembered(3));
}

/// The invariant that no peer has received more than a given number of messages.
struct MessageLimit(usize);

impl Invariant<Puppet, EventLog> for MessageLimit {
    fn name(&self) -> &'static str {
        "modesty"
    }
    fn says(&self) -> &'static str {
        "nobody has heard too much"
    }
    fn on_look(&mut self, view: &View<'_, Puppet, EventLog>) -> Verdict {
        let curious = view
            .peers()
            .find(|(_, puppet)| puppet.received.len() > self.0);
        curious.map_or(Ok(()), |(peer, puppet)| {
            Err(Breach::new(
                format!("at most {}", self.0),
                puppet.received.len().to_string(),
            )
            .of(peer))
        })
    }
}

fn chatter(every: Option<Duration>) -> Watched<Off> {
    let mut watch = Watch::new(Off).with(MessageLimit(5));
    if let Some(every) = every {
        watch = watch.every(every);
    }
    let mut sim = Simulation::start(Start {
        seed: 1,
        config: Stage { peers: 2 },
        network: Network::default(),
        frames: Frames::Sizes(wire_len),
        recorder: watch,
    })
    .unwrap();
    for _ in 0..2 {
        sim.join_at(Time::ZERO, Puppet::default(), EventLog::default());
    }
    for i in 0..20 {
        sim.command_at(ms(100 * i), Peer(0), send(1, say(i)))
            .unwrap();
    }
    sim
}

#[test]
fn state_checks_keep_their_times_however_the_run_is_divided() {
    // The sixth message arrives at 550 ms.
    let look = |every: Option<Duration>, steps: u64| {
        let mut sim = chatter(every);
        (1..=steps)
            .find_map(|i| sim.run_watched(ms(3000 * i / steps)).cloned())
            .or_else(|| sim.end_watched().cloned())
            .unwrap()
    };
    for steps in [1, 7, 300] {
        assert_eq!(look(Some(Duration::from_millis(200)), steps).time, ms(600));
        assert_eq!(look(Some(Duration::from_millis(500)), steps).time, ms(1000));
        let at_end = look(None, steps);
        assert_eq!(
            (at_end.time, at_end.at_look, at_end.peer),
            (ms(3000), true, Some(Peer(1)))
        );
    }
}

/// Checks the behaviour of a fault-free fork.
struct FaultFreeFork;

impl Invariant<Puppet, EventLog> for FaultFreeFork {
    fn name(&self) -> &'static str {
        "weather"
    }
    fn says(&self) -> &'static str {
        "on a calm day everything arrives"
    }
    fn on_look(&mut self, view: &View<'_, Puppet, EventLog>) -> Verdict {
        let mut calm = view.calm();
        let before = calm.totals().all();
        for i in 0..10u32 {
            calm.command_at(calm.now(), Peer(0), send(i, say(777)))
                .unwrap();
        }
        calm.run_until(calm.now() + Duration::from_millis(200));
        let received = (0..10u32)
            .filter(|i| {
                calm.peer(Peer(*i))
                    .unwrap()
                    .received
                    .iter()
                    .any(|(_, _, value)| *value == 777)
            })
            .count();
        let after = calm.totals().all();
        assert_eq!(
            after.sent,
            before.sent + 10,
            "nothing that was planned happens"
        );
        // The crashed peer receives nothing, but the frozen one has resumed.
        if received == 9 {
            Ok(())
        } else {
            Err(Breach::new("nine", received.to_string()))
        }
    }
}

#[test]
fn a_calm_fork_has_no_faults_and_does_not_affect_the_run() {
    let run = |invariant: bool| {
        let mut watch = Watch::new(Vec::new());
        if invariant {
            watch = watch.with(FaultFreeFork).every(Duration::from_millis(1000));
        }
        let network = Network {
            loss: Loss::Bernoulli(0.5),
            ..Network::default()
        };
        let mut sim = Simulation::start(Start {
            seed: 1,
            config: Stage { peers: 10 },
            network,
            frames: Frames::Sizes(wire_len),
            recorder: watch,
        })
        .unwrap();
        for _ in 0..10 {
            sim.join_at(Time::ZERO, Puppet::default(), EventLog::default());
        }
        sim.crash_at(ms(10), Peer(3)).unwrap();
        sim.fault_at(
            ms(10),
            Peer(4),
            PeerFault::Freeze {
                lasting: Duration::from_secs(100),
            },
        )
        .unwrap();
        sim.rule_at(
            ms(10),
            LinkRule {
                from: PeerSet::All,
                to: PeerSet::of([Peer(5)]),
                what: LinkFault::Cut,
            },
        )
        .unwrap();
        sim.command_at(ms(1100), Peer(0), send_many(Peer(1), 20, 1))
            .unwrap();
        let broken = sim.run_watched(Time::from_secs(2)).cloned();
        (broken, sim.into_recorder().unwrap().into_inner())
    };
    let (broken, records): (_, Vec<Record>) = run(true);
    assert_eq!(broken, None);
    assert!(records == run(false).1);
}

/// Requires that a fault-free fork repairs the disk of peer 0.
struct Repair;

impl Invariant<Puppet, EventLog> for Repair {
    fn name(&self) -> &'static str {
        "repair"
    }
    fn says(&self) -> &'static str {
        "no disk is faulty in a calm fork"
    }
    fn on_look(&mut self, view: &View<'_, Puppet, EventLog>) -> Verdict {
        let calm = view.calm();
        match calm.host(Peer(0)).unwrap().disks.last() {
            None | Some((_, Disk::Sound)) => Ok(()),
            Some((_, disk)) => Err(Breach::new("a sound disk", format!("{disk:?}"))),
        }
    }
}

#[test]
fn a_disk_fault_ends_in_a_calm_fork_and_goes_on_in_the_run() {
    let mut sim = Simulation::start(Start {
        seed: 1,
        config: Stage { peers: 1 },
        network: Network::default(),
        frames: Frames::Sizes(wire_len),
        recorder: Watch::new(Off).with(Repair).every(Duration::from_secs(1)),
    })
    .unwrap();
    sim.join_at(Time::ZERO, Puppet::default(), EventLog::default());
    sim.fault_at(ms(10), Peer(0), PeerFault::Disk(Disk::Full))
        .unwrap();
    assert_eq!(sim.run_watched(Time::from_secs(2)).cloned(), None);
    assert_eq!(sim.host(Peer(0)).unwrap().disks, [(ms(10), Disk::Full)]);
}
