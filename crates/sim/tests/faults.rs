//! Faults of peers and links: exact to the nanosecond, composable, ended when they should, and
//! readable in the records.

use core::time::Duration;
use std::sync::Arc;

use crate::common::{
    EventLog, Order, Puppet, Word, arrivals, calm, ms, say, send, send_many, world,
};
use peerglass_core::{Peer, Time};
use peerglass_record::{DropCause, Record, What};
use peerglass_sim::{
    Access, ControlError, Disk, Interception, LinkFault, LinkRule, PeerFault, PeerSet, SetupError,
    Stop,
};
use proptest::prelude::*;

fn values(puppet: &Puppet) -> Vec<u64> {
    puppet.received.iter().map(|received| received.2).collect()
}

fn rule(from: PeerSet, to: PeerSet, what: LinkFault) -> LinkRule {
    LinkRule { from, to, what }
}

fn faults(records: &[Record]) -> Vec<(Time, &'static str, String)> {
    let fault = |record: &Record| match &record.what {
        What::Fault { name, detail } => Some((record.time, *name, detail.to_string())),
        _ => None,
    };
    records.iter().filter_map(fault).collect()
}

#[test]
fn a_peer_that_restarts_as_it_was_keeps_its_state_but_not_its_timers() {
    let mut sim = world(1, 2, calm());
    sim.command_at(ms(0), Peer(1), Order::Wake(Duration::from_millis(300), 7))
        .unwrap();
    sim.command_at(ms(0), Peer(0), send(1, say(1))).unwrap();
    sim.crash_at(ms(100), Peer(1)).unwrap();
    sim.command_at(ms(100), Peer(0), send(1, say(2))).unwrap();
    sim.fault_at(ms(200), Peer(1), PeerFault::Restart { fresh: None })
        .unwrap();
    sim.command_at(ms(200), Peer(0), send(1, say(3))).unwrap();
    sim.run_until_idle(100);
    let puppet = sim.peer(Peer(1)).unwrap();
    assert_eq!(
        (values(puppet), puppet.timers.len(), puppet.started),
        (vec![1, 3], 0, Some(ms(200)))
    );
    assert!(sim.alive(Peer(1)));
    let kinds: Vec<_> = sim
        .recorder()
        .iter()
        .filter(|r| r.peer == Peer(1) && matches!(r.what.kind(), "up" | "down"))
        .map(|r| r.time)
        .collect();
    assert_eq!(kinds, [ms(0), ms(100), ms(200)]);
}

#[test]
fn a_peer_that_restarts_with_nothing_has_forgotten_all() {
    let mut sim = world(1, 2, calm());
    sim.command_at(ms(0), Peer(0), send(1, say(1))).unwrap();
    sim.crash_at(ms(100), Peer(1)).unwrap();
    let fresh = Some(Box::new((Puppet::default(), EventLog::default())));
    sim.fault_at(ms(200), Peer(1), PeerFault::Restart { fresh })
        .unwrap();
    // A restart of a peer that is up is ignored.
    sim.fault_at(ms(250), Peer(1), PeerFault::Restart { fresh: None })
        .unwrap();
    sim.run_until_idle(100);
    assert_eq!(
        (
            values(sim.peer(Peer(1)).unwrap()),
            sim.stats().ignored,
            sim.stats().up
        ),
        (vec![], 1, 2)
    );
    assert!(sim.host(Peer(1)).unwrap().started);
}

#[test]
fn a_frozen_peer_does_everything_late_and_in_order() {
    let mut sim = world(1, 2, calm());
    sim.command_at(ms(0), Peer(1), Order::Wake(Duration::from_millis(120), 7))
        .unwrap();
    sim.fault_at(
        ms(100),
        Peer(1),
        PeerFault::Freeze {
            lasting: Duration::from_millis(400),
        },
    )
    .unwrap();
    for (at, value) in [(40, 1), (100, 2), (90, 3), (450, 4), (451, 5)] {
        sim.command_at(ms(at), Peer(0), send(1, say(value)))
            .unwrap();
    }
    sim.run_until_idle(100);
    let puppet = sim.peer(Peer(1)).unwrap();
    let received: Vec<(Time, u64)> = puppet
        .received
        .iter()
        .map(|received| (received.0, received.2))
        .collect();
    // The fifth arrives at the instant when the peer resumes, and follows the queued inputs.
    assert_eq!(
        received,
        [
            (ms(90), 1),
            (ms(500), 3),
            (ms(500), 2),
            (ms(500), 4),
            (ms(501), 5)
        ]
    );
    assert_eq!(puppet.timers, [(ms(500), 7)]);
}

#[test]
fn a_slow_peer_delays_each_input_until_the_fault_ends() {
    let mut sim = world(1, 2, calm());
    sim.fault_at(
        ms(10),
        Peer(1),
        PeerFault::Slow {
            each: Duration::from_millis(100),
        },
    )
    .unwrap();
    sim.fault_at(
        ms(900),
        Peer(1),
        PeerFault::Slow {
            each: Duration::ZERO,
        },
    )
    .unwrap();
    sim.command_at(ms(50), Peer(0), send_many(Peer(1), 3, 1))
        .unwrap();
    sim.command_at(ms(950), Peer(0), send_many(Peer(1), 2, 1))
        .unwrap();
    sim.run_until_idle(100);
    assert_eq!(
        arrivals(&sim, 1),
        [ms(100), ms(200), ms(300), ms(1000), ms(1000)]
    );
}

#[test]
fn a_crash_drops_queued_messages_and_notifies_their_senders() {
    let mut sim = world(1, 2, calm());
    sim.fault_at(
        ms(0),
        Peer(1),
        PeerFault::Freeze {
            lasting: Duration::from_secs(1),
        },
    )
    .unwrap();
    sim.command_at(ms(10), Peer(0), send_many(Peer(1), 3, 1))
        .unwrap();
    sim.crash_at(ms(500), Peer(1)).unwrap();
    sim.run_until_idle(100);
    assert_eq!(
        (
            sim.totals().drops(DropCause::PeerDown),
            sim.stats().in_flight
        ),
        (3, 0)
    );
    assert_eq!(sim.peer(Peer(0)).unwrap().lost, [(ms(550), Peer(1)); 3]);
}

#[test]
fn a_wrong_clock_is_the_peers_own_and_its_timers_follow_it() {
    let mut sim = world(1, 2, calm());
    sim.fault_at(
        ms(100),
        Peer(1),
        PeerFault::Clock {
            skew: 1_000_000_000,
            drift: 1e6,
        },
    )
    .unwrap();
    sim.command_at(ms(200), Peer(1), Order::Wake(Duration::from_millis(100), 1))
        .unwrap();
    sim.run_until_idle(100);
    // Set a second ahead at 100 ms and twice as fast from then on: at 200 ms it shows 1.3 s, and
    // its 100 ms take 50.
    let puppet = sim.peer(Peer(1)).unwrap();
    assert_eq!(
        (puppet.commands[0], puppet.timers[0]),
        (ms(1300), (ms(1400), 1))
    );
    assert_eq!(sim.now(), ms(250));
    std::assert_matches!(
        sim.fault_at(
            ms(0),
            Peer(1),
            PeerFault::Clock {
                skew: 0,
                drift: f64::NAN
            }
        ),
        Err(ControlError::Setup(SetupError::Drift { .. }))
    );
}

#[test]
fn queued_packets_leave_at_the_original_rate_after_a_throttle() {
    let mut sim = world(1, 2, calm());
    // A kilobyte takes a millisecond, then a second, then a millisecond again.
    sim.set_access(Peer(0), Access::of(8_000_000, 8_000_000))
        .unwrap();
    sim.fault_at(
        ms(100),
        Peer(0),
        PeerFault::Access(Some(Access::of(8_000, 8_000))),
    )
    .unwrap();
    sim.fault_at(ms(1200), Peer(0), PeerFault::Access(None))
        .unwrap();
    for (at, bytes) in [(200, 10_000), (1205, 1000)] {
        sim.command_at(ms(at), Peer(0), send_many(Peer(1), 1, bytes))
            .unwrap();
    }
    sim.run_until_idle(100);
    // Nine kilobytes are left at 1200 ms: the link is idle at 1209 ms, and not at 10,200.
    assert_eq!(arrivals(&sim, 1), [ms(1259), ms(1260)]);
}

#[test]
fn a_throttled_peer_has_its_own_links_again_afterwards() {
    let mut sim = world(1, 2, calm());
    // 8 kbit/s: a kilobyte takes a second.
    sim.fault_at(
        ms(100),
        Peer(0),
        PeerFault::Access(Some(Access::of(8_000, 8_000))),
    )
    .unwrap();
    sim.fault_at(ms(1500), Peer(0), PeerFault::Access(None))
        .unwrap();
    for at in [0, 200, 1600] {
        sim.command_at(ms(at), Peer(0), send_many(Peer(1), 1, 1000))
            .unwrap();
    }
    sim.run_until_idle(100);
    assert_eq!(arrivals(&sim, 1), [ms(50), ms(1250), ms(1650)]);
    assert!(
        sim.fault_at(ms(0), Peer(0), PeerFault::Access(Some(Access::of(0, 1))))
            .is_err()
    );
}

#[test]
fn a_disk_fault_is_reported_to_the_local_application() {
    let mut sim = world(1, 1, calm());
    sim.fault_at(ms(10), Peer(0), PeerFault::Disk(Disk::Full))
        .unwrap();
    sim.fault_at(ms(20), Peer(0), PeerFault::Disk(Disk::Sound))
        .unwrap();
    sim.run_until_idle(10);
    assert_eq!(
        sim.host(Peer(0)).unwrap().disks,
        [(ms(10), Disk::Full), (ms(20), Disk::Sound)]
    );
}

#[test]
fn a_partition_cuts_exactly_its_links_in_its_direction_and_for_its_time() {
    let mut sim = world(1, 4, calm());
    let left = PeerSet::of([Peer(0), Peer(1)]);
    let right = PeerSet::of([Peer(2), Peer(3)]);
    let one_way = sim
        .rule_at(ms(100), rule(left, right, LinkFault::Cut))
        .unwrap();
    sim.lift_at(ms(200), one_way);
    let nanos = |n: u64| Time::from_nanos(n);
    for (value, at) in [
        nanos(99_999_999),
        nanos(100_000_000),
        nanos(199_999_999),
        nanos(200_000_000),
    ]
    .into_iter()
    .enumerate()
    {
        sim.command_at(at, Peer(0), send(2, say(value as u64)))
            .unwrap();
        sim.command_at(at, Peer(2), send(0, say(value as u64)))
            .unwrap();
        sim.command_at(at, Peer(0), send(1, say(value as u64)))
            .unwrap();
    }
    sim.run_until_idle(100);
    assert_eq!(
        values(sim.peer(Peer(2)).unwrap()),
        [0, 3],
        "what was sent while the rule held is cut"
    );
    assert_eq!(
        values(sim.peer(Peer(0)).unwrap()),
        [0, 1, 2, 3],
        "the other direction is not"
    );
    assert_eq!(
        values(sim.peer(Peer(1)).unwrap()),
        [0, 1, 2, 3],
        "nor are links within a side"
    );
    assert_eq!(sim.totals().drops(DropCause::Fault), 2);
    let told = faults(sim.recorder());
    assert_eq!(
        told[0],
        (ms(100), "cut", "cut from {p0 p1} to {p2 p3}".to_owned())
    );
    assert_eq!((told[1].0, told.len()), (ms(200), 2));
}

#[test]
fn delay_loss_duplication_and_corruption_compose() {
    let mut sim = world(1, 2, calm());
    let all = || PeerSet::All;
    sim.rule_at(
        ms(0),
        rule(
            all(),
            PeerSet::of([Peer(1)]),
            LinkFault::Delay(Duration::from_millis(30)),
        ),
    )
    .unwrap();
    sim.rule_at(
        ms(0),
        rule(
            PeerSet::of([Peer(0)]),
            all(),
            LinkFault::Delay(Duration::from_millis(20)),
        ),
    )
    .unwrap();
    sim.rule_at(ms(0), rule(all(), all(), LinkFault::Duplicate(1.0)))
        .unwrap();
    let noise = sim
        .rule_at(ms(50), rule(all(), all(), LinkFault::Corrupt(1.0)))
        .unwrap();
    sim.lift_at(ms(60), noise);
    let burst = sim
        .rule_at(ms(80), rule(all(), all(), LinkFault::Loss(1.0)))
        .unwrap();
    sim.lift_at(ms(90), burst);
    for (at, value) in [(10, 1), (55, 2), (85, 3), (100, 4)] {
        sim.command_at(ms(at), Peer(0), send(1, say(value)))
            .unwrap();
    }
    sim.run_until_idle(100);
    // Of the second, the original was corrupt and rejected; its copy was not.
    assert_eq!(values(sim.peer(Peer(1)).unwrap()), [1, 1, 2, 4, 4]);
    assert_eq!(
        sim.peer(Peer(1)).unwrap().received[0].0,
        ms(110),
        "50 ms of network, 30 and 20 of rules"
    );
    assert_eq!(
        (
            sim.stats().duplicated,
            sim.totals().drops(DropCause::Corrupt),
            sim.totals().drops(DropCause::Fault)
        ),
        (3, 1, 1)
    );
    assert!(
        sim.rule_at(ms(0), rule(all(), all(), LinkFault::Loss(1.5)))
            .is_err()
    );
}

#[test]
#[allow(deprecated, reason = "the released way goes on working")]
fn a_corrupt_message_that_the_codec_lets_pass_is_understood_differently() {
    let mut sim = world(1, 2, calm());
    sim.garble_with(|packet, rng| match packet.message {
        Word::Say { value, bytes } => Ok(Word::Say {
            value: value ^ 1 << rng.below(8),
            bytes: *bytes,
        }),
        _ => Err("no such question".into()),
    });
    sim.rule_at(
        ms(0),
        rule(PeerSet::All, PeerSet::All, LinkFault::Corrupt(1.0)),
    )
    .unwrap();
    sim.command_at(ms(1), Peer(0), send(1, say(0))).unwrap();
    sim.command_at(ms(2), Peer(0), send(1, Word::Ask(1)))
        .unwrap();
    sim.run_until_idle(100);
    let received = values(sim.peer(Peer(1)).unwrap());
    assert!(
        received.len() == 1 && received[0].is_power_of_two() && received[0] < 256,
        "{received:?}"
    );
    assert_eq!(sim.totals().drops(DropCause::Corrupt), 1);
    let garbled = sim
        .recorder()
        .iter()
        .filter(|record| record.view().name == Some("garbled"));
    let told: Vec<(&str, &str)> = garbled
        .map(|record| {
            (
                record.view().why.unwrap(),
                sim.recorder()[record.cause.unwrap() as usize].what.kind(),
            )
        })
        .collect();
    assert!(
        told[0].0.contains(&received[0].to_string()) && told[0].1 == "sent",
        "{told:?}"
    );
    assert_eq!(told[1..], [("rejected: no such question", "sent")]);
}

#[test]
fn faults_come_from_code_too() {
    let mut sim = world(1, 3, calm());
    // A tap sees every packet: the second peer's odd numbers get lost.
    sim.tap(Arc::new(|packet| match packet.message {
        Word::Say { value, .. } if packet.to == Peer(1) && value % 2 == 1 => {
            vec![LinkFault::Cut.into()]
        }
        _ => Vec::new(),
    }));
    // A scheduled callback sees every peer. This one crashes those that have received a message.
    sim.do_at(ms(100), |sim| {
        let received: Vec<Peer> = sim
            .living()
            .filter(|(_, puppet)| !puppet.received.is_empty())
            .map(|(peer, _)| peer)
            .collect();
        received
            .into_iter()
            .for_each(|peer| sim.fault_now(peer, PeerFault::Crash).unwrap());
    });
    for value in 1..=4 {
        sim.command_at(ms(10), Peer(0), send(1, say(value)))
            .unwrap();
    }
    sim.command_at(ms(60), Peer(0), send(2, say(1))).unwrap();
    assert_eq!(sim.run_until_idle(100), Stop::Idle);
    assert_eq!(values(sim.peer(Peer(1)).unwrap()), [2, 4]);
    assert_eq!(
        [0, 1, 2].map(|i| sim.alive(Peer(i))),
        [true, false, true],
        "at 100 ms exactly, before what arrives at 110"
    );
}

#[test]
fn a_tap_observes_holds_modifies_and_injects_and_the_records_say_so() {
    let mut sim = world(1, 4, calm());
    sim.tap(Arc::new(|packet| match packet.message {
        Word::Say { value: 1, .. } => vec![LinkFault::Delay(Duration::from_millis(7)).into()],
        Word::Say { value: 2, .. } => vec![Interception::Replace(say(20))],
        Word::Say { value: 3, .. } => vec![
            Interception::Inject {
                to: Peer(2),
                message: say(30),
            },
            Interception::Inject {
                to: packet.to,
                message: say(31),
            },
        ],
        // Taps do not see injected messages, or this would never end.
        Word::Say {
            value: 20 | 30 | 31,
            ..
        } => vec![LinkFault::Cut.into()],
        _ => Vec::new(),
    }));
    (1..=4).for_each(|value| {
        sim.command_at(ms(10), Peer(0), send(1, say(value)))
            .unwrap()
    });
    sim.inject_at(ms(100), Peer(3), Peer(1), say(50)).unwrap();
    sim.crash_at(ms(200), Peer(3)).unwrap();
    sim.inject_at(ms(300), Peer(3), Peer(1), say(51)).unwrap();
    sim.run_until_idle(100);
    let received = |peer| sim.peer(Peer(peer)).unwrap().received.clone();
    let from_0 = |millis, value| (ms(millis), Peer(0), value);
    assert_eq!(
        received(1),
        [
            from_0(60, 20),
            from_0(60, 3),
            from_0(60, 31),
            from_0(60, 4),
            from_0(67, 1),
            (ms(150), Peer(3), 50)
        ]
    );
    assert_eq!(received(2), [from_0(60, 30)]);
    let records = sim.recorder();
    let told: Vec<_> = faults(records)
        .into_iter()
        .map(|(time, name, detail)| (time, name, detail.contains("20"), detail.contains(" to p2")))
        .collect();
    let expected = [
        (10, "replaced", true, false),
        (10, "injected", false, true),
        (10, "injected", false, false),
        (100, "injected", false, false),
    ];
    assert_eq!(
        told[..4],
        expected.map(|(at, name, twenty, to_2)| (ms(at), name, twenty, to_2))
    );
    // The causes of the delivered message lead back to the original one.
    let arrived = records
        .iter()
        .find(|record| record.what.kind() == "received" && record.peer == Peer(1))
        .unwrap();
    let back = |record: &Record| &records[record.cause.unwrap() as usize];
    let sent = back(arrived);
    let fault = back(back(arrived));
    assert_eq!(
        [sent, fault, back(fault)].map(|record| record.what.kind()),
        ["sent", "fault", "sent"]
    );
    let all = sim.totals().all();
    let stats = sim.stats();
    assert_eq!(
        (all.sent, all.delivered, all.dropped, stats.ignored),
        (8, 7, 1, 1)
    );
}

#[test]
fn a_callback_at_time_zero_precedes_all_events() {
    let mut sim = world(1, 1, calm());
    sim.do_at(Time::ZERO, |sim| {
        sim.fault_now(Peer(0), PeerFault::Crash).unwrap()
    });
    sim.run_until_idle(10);
    // The peer had not joined yet, so the crash was ignored.
    assert_eq!((sim.alive(Peer(0)), sim.stats().ignored), (true, 1));
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(32))]

    /// Under any faults, every message has an outcome, time is monotonic, and a peer that is down
    /// receives nothing.
    #[test]
    fn invariants_hold_under_any_combination_of_faults(seed: u64, plan in proptest::collection::vec((0u8..9, 0u32..12, 0u64..400), 0..60)) {
        let mut sim = world(seed, 12, calm());
        for i in 0..12 {
            sim.command_at(ms(u64::from(i)), Peer(i), send((i + 1) % 12, Word::Flood { hops: 6, fanout: 2 })).unwrap();
        }
        let mut rules = Vec::new();
        for (kind, peer, at) in plan {
            let (peer, at, some) = (Peer(peer), ms(at), PeerSet::of([Peer(peer), Peer(peer / 2)]));
            let fault = match kind {
                0 => PeerFault::Crash,
                1 => PeerFault::Restart { fresh: None },
                2 => PeerFault::Restart { fresh: Some(Box::new((Puppet::default(), EventLog::default()))) },
                3 => PeerFault::Freeze { lasting: Duration::from_millis(u64::from(peer.0) * 20) },
                4 => PeerFault::Slow { each: Duration::from_millis(u64::from(peer.0)) },
                5 => PeerFault::Clock { skew: -i64::from(peer.0) * 10_000_000, drift: f64::from(peer.0) * 1e4 },
                6 => PeerFault::Access(Some(Access::of(10_000, 10_000))),
                _ => {
                    let what = if kind == 7 { LinkFault::Cut } else { LinkFault::Duplicate(0.5) };
                    rules.push(sim.rule_at(at, rule(some, PeerSet::All, what)).unwrap());
                    continue;
                }
            };
            sim.fault_at(at, peer, fault).unwrap();
        }
        for (i, rule) in rules.into_iter().enumerate() {
            sim.lift_at(ms(200 + 10 * i as u64), rule);
        }
        sim.run_until_idle(1_000_000);
        let all = sim.totals().all();
        let stats = sim.stats();
        prop_assert_eq!(all.sent + stats.duplicated, all.delivered + all.dropped + stats.in_flight);
        prop_assert_eq!(stats.in_flight, 0);
        let mut up = [false; 12];
        let mut last = Time::ZERO;
        for record in sim.recorder() {
            prop_assert!(last <= record.time);
            last = record.time;
            match record.what.kind() {
                "up" => up[record.peer.index()] = true,
                "down" => up[record.peer.index()] = false,
                "received" | "timer" | "command" | "event" | "sent" => prop_assert!(up[record.peer.index()], "{:?}", record),
                _ => {}
            }
        }
    }
}
