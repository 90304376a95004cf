//! Requests, responses and broadcasts.

use core::time::Duration;

use bytes::Bytes;
use peerglass_mail::{Command, Event, Unanswered};
use peerglass_sim::LinkFault;

use crate::pair::{ALICE, BOB, DAY, Pair};
use crate::world::{LAN, World, key, world};

fn ask(world: &mut World, to: u32, topic: &str, is_repeatable: bool) {
    let command = Command::Ask {
        tag: world.tag(),
        to: key(to),
        topic: topic.to_owned(),
        body: Bytes::from_static(b"Oslo"),
        patience: Duration::from_secs(20),
        is_repeatable,
    };
    world.ask(0, command);
}

fn answers(world: &World) -> Vec<Result<Bytes, Unanswered>> {
    answers_among(&world.app(0).events)
}

fn answers_among(events: &[Event]) -> Vec<Result<Bytes, Unanswered>> {
    let answers = events.iter().filter_map(|event| match event {
        Event::Answered { answer, .. } => Some(answer.clone()),
        _ => None,
    });
    answers.collect()
}

fn asked(world: &World, peer: u32) -> usize {
    let asked = |event: &&Event| matches!(event, Event::Asked { .. });
    world.app(peer).events.iter().filter(asked).count()
}

#[test]
fn a_request_is_answered_once_despite_loss() {
    for seed in 0..9 {
        let mut world = world(2, seed, 0.4, 0.2);
        world.run_secs(5);
        ask(&mut world, 1, "weather/1", false);
        world.run_secs(60);
        assert_eq!(answers(&world), [Ok("you said Oslo".into())], "seed {seed}");
        assert_eq!(asked(&world, 1), 1);
    }
}

#[test]
fn a_caller_learns_whether_its_request_may_have_run() {
    let mut world = world(2, 1, 0.0, 0.0);
    world.run_secs(5);
    world.app_mut(1).is_mute = true;
    ask(&mut world, 1, "weather/1", false);
    world.run_secs(30);
    world.crash(1);
    world.run_secs(300);
    ask(&mut world, 1, "weather/1", false);
    world.run_secs(30);
    assert_eq!(
        answers(&world),
        [Err(Unanswered::MayHaveRun), Err(Unanswered::MayHaveRun)]
    );
    // By now the receiver is known to be offline.
    ask(&mut world, 1, "weather/1", false);
    ask(&mut world, 7, "weather/1", false);
    world.run_secs(30);
    assert_eq!(
        answers(&world)[2..],
        [Err(Unanswered::NotSent), Err(Unanswered::NotSent)]
    );
}

#[test]
fn a_broadcast_reaches_the_online_contacts() {
    let mut world = world(5, 1, 0.0, 0.0);
    world.run_secs(5);
    world.crash(4);
    world.run_secs(300);
    let tag = 9;
    let topic = "news".to_owned();
    let body = Bytes::from_static(b"hi all");
    world.ask(0, Command::Cast { tag, topic, body });
    world.run_secs(1);
    let events = world.app(0).events.last();
    std::assert_matches!(events, Some(Event::Told { tag: 9, reached: 3 }));
    for peer in 1..4 {
        let received = world.app(peer).events.last();
        std::assert_matches!(received, Some(Event::Heard { topic, .. }) if topic == "news");
    }
}

#[test]
fn a_late_copy_does_not_run_again_with_or_without_a_restart() {
    for (late, restarts) in [(3, true), (70, false), (3600, true)] {
        let mut world = world(2, 1, 0.0, 0.0);
        world.run_secs(10);
        world.inject_fault(LAN, LinkFault::Delay(Duration::from_secs(late)), [10, 11]);
        ask(&mut world, 1, "pay", false);
        world.run_secs(2);
        assert_eq!(answers(&world), [Ok("you said Oslo".into())]);
        if restarts {
            world.crash(1);
            world.restart(1);
        }
        world.run_secs(late + 5);
        assert_eq!(asked(&world, 1), 1, "{late} s late");
    }
}

#[test]
fn each_of_a_flood_of_requests_is_answered_or_refused_without_running() {
    let mut pair = Pair::new();
    for _ in 0..8_192 {
        pair.request();
        pair.settle();
    }
    // The first refusals are lost.
    pair.machines[ALICE].sent.clear();
    pair.machines[BOB].is_muted = true;
    (0..8).for_each(|_| pair.request());
    pair.settle();
    pair.machines[BOB].is_muted = false;
    pair.run(5);
    let late_copies = pair.machines[ALICE].sent.clone();
    for number in 0..8_192 {
        let answer = Ok(Bytes::new());
        pair.command(BOB, Command::Answer { number, answer });
        pair.settle();
    }
    let answers = answers_among(&pair.machines[ALICE].app.events);
    let (refused, answered) = answers.split_at(8);
    assert!(
        refused
            .iter()
            .all(|answer| matches!(answer, Err(Unanswered::Refused(_))))
    );
    assert_eq!(answered.iter().flatten().count(), 8_192);
    late_copies
        .into_iter()
        .for_each(|copy| pair.deliver(BOB, copy));
    assert_eq!(pair.runs(), 8_192);
    pair.request();
    pair.settle();
    assert_eq!(pair.runs(), 8_193);
}

#[test]
fn unacknowledged_answers_take_room_until_their_caller_has_given_up() {
    let mut pair = Pair::new();
    pair.config.room = 3;
    pair.machines[BOB].is_muted = true;
    pair.request();
    pair.settle();
    let number = 0;
    let answer = Ok("paid".into());
    pair.command(BOB, Command::Answer { number, answer });
    pair.request();
    pair.run(130);
    assert_eq!(pair.runs(), 1);
    pair.machines[BOB].is_muted = false;
    pair.request();
    pair.run(10);
    assert_eq!(pair.runs(), 2);
}

#[test]
fn a_long_request_ends_at_its_deadline_or_when_its_receiver_restarts() {
    for (patience, restarts) in [(Duration::from_secs(300), false), (DAY * 365, true)] {
        let mut pair = Pair::new();
        let ask = Command::Ask {
            tag: 0,
            to: key(1),
            topic: "pay".to_owned(),
            body: Bytes::new(),
            patience,
            is_repeatable: false,
        };
        pair.command(ALICE, ask);
        pair.run(299);
        assert_eq!(answers_among(&pair.machines[ALICE].app.events), []);
        if restarts {
            pair.restart(BOB, pair.machines[BOB].clock);
        }
        pair.run(2);
        let answers = answers_among(&pair.machines[ALICE].app.events);
        assert_eq!(
            (answers, pair.runs()),
            (vec![Err(Unanswered::MayHaveRun)], 1)
        );
    }
}
