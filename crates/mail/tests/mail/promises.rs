//! Once, truth, arrival: on a bad network, while programs are killed.

use core::time::Duration;

use peerglass_core::wire::put_bytes_field;
use peerglass_core::{Rng, Save};
use peerglass_mail::{Command, Config, Draft, Event, State};

use crate::pair::{ALICE, BOB, Pair};
use crate::world::{World, config, key, strangers, world};

#[test]
fn what_one_says_to_another_is_delivered() {
    let mut world = world(2, 1, 0.0, 0.0);
    world.say(0, 1, "hello");
    world.run_secs(2);
    assert_eq!(world.person(1).heard(), ["hello"]);
    assert_eq!(world.person(0).last(), Some(State::Delivered));
}

/// The whole promise, on a network that loses four of ten packets and doubles one.
#[test]
fn whatever_is_lost_all_that_is_said_arrives_once_and_in_order() {
    for seed in 0..6 {
        let mut world = world(3, seed, 0.4, 0.1);
        let mut dice = Rng::new(seed);
        for number in 0..40 {
            world.say(0, 1, format!("a{number:02}"));
            world.say(1, 0, format!("b{number:02}"));
            world.run(dice.duration(Duration::ZERO, Duration::from_secs(4)));
            if number % 7 == 3 {
                let who = dice.below(2) as u32;
                world.crash(who);
                world.run(dice.duration(Duration::ZERO, Duration::from_secs(9)));
                world.restart(who);
            }
            world.check_truth(&format!("seed {seed}"));
        }
        world.run_secs(1_200);
        world.check_truth(&format!("seed {seed}"));
        check_arrival(&world, seed);
    }
}

fn check_arrival(world: &World, seed: u64) {
    for (who, first) in [(0, 'b'), (1, 'a')] {
        let all: Vec<String> = (0..40)
            .map(|number| format!("{first}{number:02}"))
            .collect();
        assert_eq!(world.person(who).heard(), all, "seed {seed}");
        let states = world.person(who).states();
        // What was said while the program was down was never queued.
        assert!(
            states.values().all(|state| *state == State::Delivered),
            "seed {seed}"
        );
    }
}

#[test]
fn what_is_said_in_one_life_is_heard_in_order() {
    let mut world = world(2, 9, 0.4, 0.1);
    for number in 0..200 {
        world.say(0, 1, format!("{number:03}"));
    }
    world.run_secs(300);
    let all: Vec<String> = (0..200).map(|number| format!("{number:03}")).collect();
    assert_eq!(world.person(1).heard(), all);
}

#[test]
fn a_body_of_many_frames_lets_words_pass_and_arrives() {
    for loss in [0.0, 0.3] {
        let mut world = world(2, 4, loss, 0.05);
        world.run_secs(5);
        let body: Vec<u8> = (0..200_000u32).map(|at| (at % 251) as u8).collect();
        world.say(0, 1, body.clone());
        world.say(0, 1, "a word");
        world.run_secs(120);
        let letters: Vec<_> = world
            .person(1)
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
fn who_is_away_hears_it_when_they_come_back() {
    let mut world = world(2, 3, 0.0, 0.0);
    world.run_secs(5);
    world.crash(1);
    world.say(0, 1, "are you there?");
    world.run_secs(24 * 3600);
    assert_eq!(world.person(0).last(), Some(State::Sent));
    world.restart(1);
    world.run_secs(1);
    assert_eq!(world.person(1).heard(), ["are you there?"]);
}

#[test]
fn what_has_had_its_time_is_given_up_and_a_late_arrival_is_told_all_the_same() {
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
    assert_eq!(world.person(0).last(), Some(State::Sent));
    world.run_secs(2);
    assert_eq!(world.person(0).last(), Some(State::Expired));
    world.restart(1);
    world.run_secs(60);
    assert_eq!(world.person(1).heard(), Vec::<String>::new());
}

#[test]
fn what_was_not_accepted_comes_again_after_a_restart_and_says_so() {
    let mut world = world(2, 5, 0.0, 0.0);
    world.person_mut(1).is_slow = true;
    world.say(0, 1, "one");
    world.run_secs(2);
    world.crash(1);
    world.restart(1);
    world.run_secs(2);
    let again = |world: &World| -> Vec<bool> {
        world
            .person(1)
            .letters()
            .map(|letter| letter.is_again)
            .collect()
    };
    assert_eq!(again(&world), [false, true]);
    let number = world.person(1).letters().last().unwrap().number;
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
    assert_eq!(world.person(1).letters().count(), 1);
    assert_eq!(world.person(0).last(), Some(State::Delivered));
}

fn send_with_key(pair: &mut Pair, topics: &[&'static str]) {
    for &topic in topics {
        let draft = Draft {
            topic: topic.to_owned(),
            body: topic.into(),
            key: Some("17".to_owned()),
            ..Draft::default()
        };
        let (tag, to) = (0, key(1));
        pair.command(ALICE, Command::Send { tag, to, draft });
        pair.run(1);
    }
}

#[test]
fn a_key_makes_one_message_for_each_topic() {
    let mut pair = Pair::new();
    send_with_key(&mut pair, &["order", "", "invoice"].repeat(2));
    assert_eq!(pair.machines[BOB].person.heard(), ["order", "", "invoice"]);
}

#[test]
fn a_key_that_an_earlier_version_has_saved_still_holds_for_its_topic() {
    let mut pair = Pair::new();
    send_with_key(&mut pair, &[""]);
    // Such a version saved this id with any topic.
    let alice = &mut pair.machines[ALICE];
    let mut row = alice.disk.get(("said", 0)).unwrap().to_vec();
    put_bytes_field(&mut row, 4, b"order");
    let (name, value) = (("said", 0).into(), Some(row));
    alice.disk.change(Save { name, value });
    pair.restart(ALICE, pair.machines[ALICE].clock);
    send_with_key(&mut pair, &["order", "invoice", "", ""]);
    assert_eq!(pair.machines[BOB].person.heard()[1..], ["invoice", ""]);
}

#[test]
fn somebody_silent_with_a_thousand_messages_delays_nobody() {
    let mut world = world(3, 7, 0.0, 0.0);
    world.run_secs(5);
    world.crash(1);
    for _ in 0..1_001 {
        world.say(0, 1, "…");
    }
    world.say(0, 2, "hello");
    world.run(Duration::from_millis(200));
    assert_eq!(world.person(2).heard(), ["hello"]);
    let refused = |event: &&Event| matches!(event, Event::Refused { .. });
    assert_eq!(world.person(0).told.iter().filter(refused).count(), 1);
}

#[test]
fn a_message_can_be_taken_back_until_it_has_arrived() {
    let mut world = world(2, 8, 0.0, 0.0);
    world.run_secs(5);
    world.crash(1);
    world.say(0, 1, "never mind");
    world.run_secs(5);
    let id = *world.person(0).states().keys().next().unwrap();
    world.ask(0, Command::Cancel { to: key(1), id });
    world.restart(1);
    world.run_secs(60);
    assert_eq!(world.person(0).last(), Some(State::Cancelled));
    assert_eq!(world.person(1).heard(), Vec::<String>::new());
}

#[test]
fn a_refusal_that_is_lost_is_repeated_as_a_refusal() {
    for seed in 0..20 {
        let config = Config {
            held: 0,
            ..config()
        };
        let mut world = strangers(3, seed, 0.3, 0.0, config);
        for (who, other) in [(0, 1), (0, 2), (2, 0), (2, 1)] {
            world.add(who, other, true);
        }
        world.crash(1);
        world.say(0, 1, vec![0; 3_000]);
        world.run_secs(120);
        assert_eq!(world.person(0).last(), Some(State::Queued), "seed {seed}");
    }
}
