//! Direct messages arrive despite packet loss, crashes and wrong clocks.

use core::time::Duration;

use peerglass_chat::account::Account;
use peerglass_chat::{Command, Delivery, Event};
use peerglass_core::{Peer, Rng, Saved, Time};
use peerglass_sim::PeerFault;

use crate::world::{World, crash, cut, dm, execute, restart, run, user, world};

#[test]
fn two_peers_discover_each_other_and_deliver_a_message() {
    let mut sim = world(2, 1, 0.0, 0.0);
    run(&mut sim, 1);
    execute(&mut sim, 0, dm("bob", "hi"));
    run(&mut sim, 1);
    assert_eq!(
        user(&sim, 1).received().collect::<Vec<_>>(),
        [("hi", false)]
    );
    assert_eq!(user(&sim, 0).deliveries()["hi"], Delivery::Delivered);
}

/// With 40 % loss, 10 % duplication and crashes, every message arrives once and in order, and none
/// is reported as delivered before it is.
#[test]
fn messages_arrive_once_and_in_order_despite_loss_and_crashes() {
    for seed in test_support::seeds(0..test_support::sized(2, 8)) {
        let mut sim = world(3, seed, 0.4, 0.1);
        let mut rng = Rng::new(seed);
        run(&mut sim, 120);
        for number in 0..30 {
            execute(&mut sim, 0, dm("bob", format!("a{number:02}")));
            execute(&mut sim, 1, dm("alice", format!("b{number:02}")));
            sim.run_until(sim.now() + Duration::from_millis(rng.below(5_000)));
            let at = sim.now() + Duration::from_millis(rng.below(3_000));
            if number % 7 == 3 {
                let who = Peer(rng.below(2) as u32);
                sim.crash_at(at, who).unwrap();
                let back = at + Duration::from_millis(1 + rng.below(400));
                sim.fault_at(back, who, PeerFault::Restart { fresh: None })
                    .unwrap();
                sim.run_until(back + Duration::from_secs(1));
            }
            check(&sim, seed);
        }
        run(&mut sim, 1_200);
        check(&sim, seed);
        for (who, first) in [(0, 'b'), (1, 'a')] {
            let received: Vec<&str> = user(&sim, who)
                .received()
                .filter_map(|(text, again)| (!again).then_some(text))
                .collect();
            let all: Vec<String> = (0..30)
                .map(|number| format!("{first}{number:02}"))
                .collect();
            assert_eq!(received, all, "seed {seed}");
        }
        for who in 0..2 {
            let states = user(&sim, who).deliveries();
            assert!(
                states.values().all(|states| *states == Delivery::Delivered),
                "seed {seed}: {states:?}"
            );
        }
    }
}

/// Asserts that every message reported as delivered is in its receiver's saved history.
fn check(sim: &World, seed: u64) {
    for (who, other) in [(0, 1), (1, 0)] {
        let there = sim.saved(Peer(other)).unwrap();
        for (text, states) in user(sim, who).deliveries() {
            let line = format!("TEXT: {text}\n");
            let is_saved = there
                .row("entry")
                .any(|(_, value)| String::from_utf8_lossy(value).contains(&line));
            assert!(
                is_saved || states != Delivery::Delivered,
                "seed {seed}: {text} is not there"
            );
        }
    }
}

#[test]
fn a_message_to_an_absent_peer_arrives_when_it_returns() {
    let mut sim = world(2, 3, 0.0, 0.0);
    run(&mut sim, 5);
    crash(&mut sim, 1);
    run(&mut sim, 1);
    execute(&mut sim, 0, dm("bob", "are you there?"));
    run(&mut sim, 9);
    assert_eq!(
        user(&sim, 0).deliveries()["are you there?"],
        Delivery::Waiting
    );
    run(&mut sim, 24 * 3600);
    restart(&mut sim, 1);
    run(&mut sim, 10);
    assert_eq!(
        user(&sim, 0).deliveries()["are you there?"],
        Delivery::Delivered
    );
    assert_eq!(user(&sim, 1).received().count(), 1);
}

#[test]
fn a_silent_peer_times_out_and_a_departure_counts_at_once() {
    let mut sim = world(3, 4, 0.0, 0.0);
    run(&mut sim, 10);
    execute(&mut sim, 2, Command::Leave);
    sim.run_until(sim.now() + Duration::from_millis(100));
    let gone = |sim: &World| {
        let events = user(sim, 0).events.iter();
        events
            .filter(|event| matches!(event, Event::Gone(_)))
            .count()
    };
    assert_eq!(gone(&sim), 1);
    crash(&mut sim, 1);
    crash(&mut sim, 2);
    run(&mut sim, 90);
    assert_eq!(gone(&sim), 1, "nobody is given up too soon");
    run(&mut sim, 15);
    assert_eq!(gone(&sim), 2);
}

#[test]
fn hours_of_clock_skew_do_not_prevent_delivery() {
    let mut sim = world(2, 5, 0.0, 0.0);
    let skew = 5 * 3600 * 1_000_000_000;
    sim.fault_at(Time::ZERO, Peer(1), PeerFault::Clock { skew, drift: 0.0 })
        .unwrap();
    run(&mut sim, 40);
    execute(&mut sim, 0, dm("bob", "early"));
    execute(&mut sim, 1, dm("alice", "late"));
    run(&mut sim, 5);
    assert_eq!(user(&sim, 0).received().count(), 1);
    assert_eq!(user(&sim, 1).received().count(), 1);
}

#[test]
fn a_cable_that_is_cut_for_a_minute_only_delays() {
    let mut sim = world(2, 6, 0.0, 0.0);
    run(&mut sim, 5);
    cut(&mut sim, 60);
    run(&mut sim, 1);
    execute(&mut sim, 0, dm("bob", "still here"));
    run(&mut sim, 100);
    assert_eq!(user(&sim, 1).received().count(), 1);
}

#[test]
fn an_account_never_saves_an_earlier_shown_number() {
    let mut account = Account::restore(&Saved::new());
    for (number, saves) in [(2, 1), (1, 0), (3, 1)] {
        account.shown(number);
        assert_eq!(account.take_saves().len(), saves, "{number}");
    }
}
