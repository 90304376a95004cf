//! No duplicates, durability and eventual delivery, under packet loss and crashes.

use core::time::Duration;

use peerglass_core::wire::put_bytes_field;
use peerglass_core::{Rng, Save};
use peerglass_mail::{Command, Config, Draft, Event, State};

use crate::pair::{ALICE, BOB, Pair};
use crate::world::{World, config, key, strangers, world};

#[test]
fn a_message_is_delivered() {
    let mut world = world(2, 1, 0.0, 0.0);
    world.send_text(0, 1, "hello");
    world.run_secs(2);
    assert_eq!(world.app(1).received(), ["hello"]);
    assert_eq!(world.app(0).last(), Some(State::Delivered));
}

/// Checks all guarantees on a network that loses 40 % of the packets and duplicates 10 %.
#[test]
fn messages_arrive_once_and_in_order_despite_loss() {
    for seed in test_support::seeds(0..test_support::sized(2, 6)) {
        let mut world = world(3, seed, 0.4, 0.1);
        let mut rng = Rng::new(seed);
        for number in 0..40 {
            world.send_text(0, 1, format!("a{number:02}"));
            world.send_text(1, 0, format!("b{number:02}"));
            world.run(rng.duration(Duration::ZERO, Duration::from_secs(4)));
            if number % 7 == 3 {
                let peer = rng.below(2) as u32;
                world.crash(peer);
                world.run(rng.duration(Duration::ZERO, Duration::from_secs(9)));
                world.restart(peer);
            }
            world.check_durability(&format!("seed {seed}"));
        }
        world.run_secs(1_200);
        world.check_durability(&format!("seed {seed}"));
        check_arrival(&world, seed);
    }
}

fn check_arrival(world: &World, seed: u64) {
    for (peer, first) in [(0, 'b'), (1, 'a')] {
        let all: Vec<String> = (0..40)
            .map(|number| format!("{first}{number:02}"))
            .collect();
        assert_eq!(world.app(peer).received(), all, "seed {seed}");
        let states = world.app(peer).states();
        // A message that was sent while the program was down was never queued.
        assert!(
            states.values().all(|state| *state == State::Delivered),
            "seed {seed}"
        );
    }
}

#[test]
fn messages_of_one_incarnation_arrive_in_order() {
    let mut world = world(2, 9, 0.4, 0.1);
    for number in 0..200 {
        world.send_text(0, 1, format!("{number:03}"));
    }
    world.run_secs(300);
    let all: Vec<String> = (0..200).map(|number| format!("{number:03}")).collect();
    assert_eq!(world.app(1).received(), all);
}

#[test]
fn a_long_message_lets_short_ones_overtake_and_arrives() {
    for loss in [0.0, 0.3] {
        let mut world = world(2, 4, loss, 0.05);
        world.run_secs(5);
        let body: Vec<u8> = (0..200_000u32).map(|at| (at % 251) as u8).collect();
        world.send_text(0, 1, body.clone());
        world.send_text(0, 1, "a word");
        world.run_secs(120);
        let letters: Vec<_> = world
            .app(1)
            .letters()
            .map(|letter| letter.body.clone())
            .collect();
        assert_eq!(letters.len(), 2, "loss {loss}");
        assert_eq!(
            (&letters[0][..], &letters[1][..]),
            (&b"a word"[..], &body[..])
        );
    }
}

#[test]
fn an_offline_peer_gets_its_messages_when_it_returns() {
    let mut world = world(2, 3, 0.0, 0.0);
    world.run_secs(5);
    world.crash(1);
    world.send_text(0, 1, "are you there?");
    world.run_secs(24 * 3600);
    assert_eq!(world.app(0).last(), Some(State::Sent));
    world.restart(1);
    world.run_secs(1);
    assert_eq!(world.app(1).received(), ["are you there?"]);
}

#[test]
fn a_message_expires_and_a_late_delivery_is_still_reported() {
    let mut world = world(2, 3, 0.0, 0.0);
    world.run_secs(5);
    world.crash(1);
    let life = Some(Duration::from_secs(60));
    let draft = Draft {
        life,
        ..Draft::default()
    };
    world.draft(0, 1, draft);
    world.run_secs(59);
    assert_eq!(world.app(0).last(), Some(State::Sent));
    world.run_secs(2);
    assert_eq!(world.app(0).last(), Some(State::Expired));
    world.restart(1);
    world.run_secs(60);
    assert_eq!(world.app(1).received(), Vec::<String>::new());
}

#[test]
fn an_unaccepted_message_is_marked_as_redelivered_after_a_restart() {
    let mut world = world(2, 5, 0.0, 0.0);
    world.app_mut(1).is_slow = true;
    world.send_text(0, 1, "one");
    world.run_secs(2);
    world.crash(1);
    world.restart(1);
    world.run_secs(2);
    let again = |world: &World| -> Vec<bool> {
        world
            .app(1)
            .letters()
            .map(|letter| letter.is_again)
            .collect()
    };
    assert_eq!(again(&world), [false, true]);
    let number = world.app(1).letters().last().unwrap().number;
    world.ask(1, Command::Accept(number));
    world.run_secs(1);
    world.crash(1);
    world.restart(1);
    world.run_secs(60);
    assert_eq!(again(&world), [false, true]);
}

#[test]
fn the_same_key_never_makes_a_second_message() {
    let mut world = world(2, 6, 0.0, 0.0);
    let order = Draft {
        key: Some("order-17".to_owned()),
        ..Draft::default()
    };
    world.draft(0, 1, order.clone());
    world.run_secs(2);
    world.crash(0);
    world.restart(0);
    world.draft(0, 1, order);
    world.run_secs(60);
    assert_eq!(world.app(1).letters().count(), 1);
    assert_eq!(world.app(0).last(), Some(State::Delivered));
}

fn send_with_key(pair: &mut Pair, topics: &[&'static str]) {
    for &topic in topics {
        let draft = Draft {
            topic: topic.to_owned(),
            body: topic.into(),
            key: Some("17".to_owned()),
            ..Draft::default()
        };
        let tag = 0;
        let to = key(1);
        pair.command(ALICE, Command::Send { tag, to, draft });
        pair.run(1);
    }
}

#[test]
fn a_key_makes_one_message_for_each_topic() {
    let mut pair = Pair::new();
    send_with_key(&mut pair, &["order", "", "invoice"].repeat(2));
    assert_eq!(pair.machines[BOB].app.received(), ["order", "", "invoice"]);
}

#[test]
fn a_key_that_an_earlier_version_has_saved_still_holds_for_its_topic() {
    let mut pair = Pair::new();
    send_with_key(&mut pair, &[""]);
    // Such a version saved this id with any topic.
    let alice = &mut pair.machines[ALICE];
    let mut row = alice.disk.get(("said", 0)).unwrap().to_vec();
    put_bytes_field(&mut row, 4, b"order");
    let name = ("said", 0).into();
    let value = Some(row);
    alice.disk.change(Save { name, value });
    pair.restart(ALICE, pair.machines[ALICE].clock);
    send_with_key(&mut pair, &["order", "invoice", "", ""]);
    assert_eq!(pair.machines[BOB].app.received()[1..], ["invoice", ""]);
}

#[test]
fn the_backlog_of_a_silent_contact_delays_no_other() {
    let mut world = world(3, 7, 0.0, 0.0);
    world.run_secs(5);
    world.crash(1);
    for _ in 0..1_001 {
        world.send_text(0, 1, "…");
    }
    world.send_text(0, 2, "hello");
    world.run(Duration::from_millis(200));
    assert_eq!(world.app(2).received(), ["hello"]);
    let refused = |event: &&Event| matches!(event, Event::Refused { .. });
    assert_eq!(world.app(0).events.iter().filter(refused).count(), 1);
}

#[test]
fn a_message_can_be_cancelled_until_it_has_arrived() {
    let mut world = world(2, 8, 0.0, 0.0);
    world.run_secs(5);
    world.crash(1);
    world.send_text(0, 1, "never mind");
    world.run_secs(5);
    let id = *world.app(0).states().keys().next().unwrap();
    world.ask(0, Command::Cancel { to: key(1), id });
    world.restart(1);
    world.run_secs(60);
    assert_eq!(world.app(0).last(), Some(State::Cancelled));
    assert_eq!(world.app(1).received(), Vec::<String>::new());
}

#[test]
fn a_refusal_that_is_lost_is_repeated_as_a_refusal() {
    for seed in test_support::seeds(0..20) {
        let config = Config {
            held: 0,
            ..config()
        };
        let mut world = strangers(3, seed, 0.3, 0.0, config);
        for (peer, other) in [(0, 1), (0, 2), (2, 0), (2, 1)] {
            world.add(peer, other, true);
        }
        world.crash(1);
        world.send_text(0, 1, vec![0; 3_000]);
        world.run_secs(120);
        assert_eq!(world.app(0).last(), Some(State::Queued), "seed {seed}");
    }
}
