//! Rejected messages and dead letters.

use std::cell::RefCell;
use std::collections::BTreeSet;
use std::rc::Rc;
use std::time::Duration;

use peerglass_core::Rng;
use peerglass_net::{Message, Net, Priority, Received, Redelivery, State, World};

use crate::support::next_message;

const SECOND: Duration = Duration::from_secs(1);
const HOUR: Duration = Duration::from_secs(3600);

/// Returns a world in which Alice has delivered these texts to Bob, on the topic `jobs`.
fn delivered(texts: &[&str]) -> (World, Net, Net) {
    let mut world = World::new(1);
    let (alice, bob) = (world.open("alice"), world.open("bob"));
    world.introduce("alice", "bob");
    for text in texts {
        let message = Message::from(*text).topic("jobs").priority(Priority::Bulk);
        let mut sent = world
            .run(alice.send(bob.key(), message.expires(HOUR)))
            .unwrap()
            .unwrap();
        world.run(sent.delivered()).unwrap().unwrap();
    }
    (world, alice, bob)
}

fn next(world: &mut World, net: &Net) -> Option<Received> {
    world.run_within(HOUR, next_message(net))
}

/// Returns the delays with which a message returns when it is rejected again and again.
fn delays(policy: &Redelivery, count: u32) -> Vec<Duration> {
    let (mut world, _alice, bob) = delivered(&["job"]);
    let mut message = next(&mut world, &bob).unwrap();
    let mut delays = Vec::new();
    for round in 0..count {
        assert_eq!(
            (message.rejections(), message.is_again()),
            (round, round > 0)
        );
        let start = world.now();
        message.reject(policy);
        message = next(&mut world, &bob).unwrap();
        delays.push(world.now() - start);
    }
    message.accept();
    assert!(next(&mut world, &bob).is_none());
    delays
}

#[test]
fn the_delay_doubles_within_its_bounds_until_the_message_is_accepted() {
    let policy = Redelivery::default;
    let doubling = (0..40).map(|n| Duration::from_secs((1_u64 << n).min(300)));
    assert_eq!(delays(&policy(), 40), doubling.collect::<Vec<_>>());
    assert_eq!(
        delays(&policy().delay(Duration::MAX).max_delay(SECOND), 2),
        [SECOND; 2]
    );
    assert_eq!(
        delays(&policy().max_delay(Duration::ZERO), 2),
        [SECOND / 1000; 2]
    );
}

#[test]
fn later_messages_overtake_a_rejected_one_and_a_restart_ends_its_delay() {
    let (mut world, _alice, bob) = delivered(&["first", "second"]);
    let never = Redelivery::default()
        .delay(Duration::MAX)
        .max_delay(Duration::MAX);
    next(&mut world, &bob).unwrap().reject(&never);
    assert_eq!(next(&mut world, &bob).unwrap().text(), Some("second"));
    assert!(next(&mut world, &bob).is_none());
    let bob = world.open("bob");
    for expected in [(Some("first"), 1), (Some("second"), 0)] {
        let message = next(&mut world, &bob).unwrap();
        assert_eq!((message.text(), message.rejections()), expected);
    }
}

#[test]
fn a_dead_letter_outlasts_rejections_restarts_its_life_and_its_sender() {
    let (mut world, alice, bob) = delivered(&["job"]);
    let policy = Redelivery::default().dead_letter("dead", 2);
    let dead = bob.messages("dead");
    let content = |it: &Received| (it.from(), it.id(), it.payload().clone(), it.priority());
    let first = next(&mut world, &bob).unwrap();
    let sent = content(&first);
    first.reject(&policy);
    next(&mut world, &bob).unwrap().reject(&policy);
    let letter = world
        .run_within(SECOND / 1000, dead.next())
        .unwrap()
        .unwrap();
    letter.reject(&policy.dead_letter("elsewhere", 1));
    assert!(world.run_within(SECOND, dead.next()).is_none());
    assert!(world.run_within(HOUR, dead.next()).is_some());
    let metrics = world.run(bob.metrics()).unwrap().unwrap();
    for line in [
        r#"{outcome="dead_letter"} 1"#,
        r#"{outcome="redelivery"} 2"#,
    ] {
        assert!(
            metrics.contains(&format!("messages_rejected_total{line}")),
            "{metrics}"
        );
    }

    bob.remove(alice.key());
    world.crash("alice");
    world.run(bob.close()).unwrap();
    world.run_for(HOUR * 24 * 100);
    let bob = world.open("bob");
    let letter = next(&mut world, &bob).unwrap();
    assert_eq!(
        (letter.topic(), letter.original_topic()),
        ("dead", Some("jobs"))
    );
    assert_eq!((content(&letter), letter.rejections()), (sent, 3));
    letter.accept();
    world.run(bob.close()).unwrap();
    let bob = world.open("bob");
    assert!(next(&mut world, &bob).is_none());
}

#[test]
fn a_dead_letter_needs_no_new_room_and_keeps_its_own_until_it_is_accepted() {
    let (mut world, alice, bob) = delivered(&["job"]);
    world.configure("bob", |config| config.room = 3);
    next(&mut world, &bob)
        .unwrap()
        .reject(&Redelivery::default().dead_letter("dead", 1));
    let letter = next(&mut world, &bob).unwrap();
    let sent = world.run(alice.send(bob.key(), Message::from("x").topic("dead")));
    assert!(next(&mut world, &bob).is_none());
    assert_ne!(sent.unwrap().unwrap().state(), State::Delivered);
    letter.accept();
    assert_eq!(next(&mut world, &bob).unwrap().original_topic(), None);
}

#[test]
fn crashes_neither_lose_nor_duplicate_a_dead_letter() {
    for seed in test_support::seeds(0..5) {
        let (mut world, ..) = delivered(&["job"; 20]);
        let tries = Rc::new(RefCell::new(BTreeSet::new()));
        let noted = Rc::clone(&tries);
        world.start("bob", move |net| {
            let jobs = net.messages("jobs");
            let noted = Rc::clone(&noted);
            async move {
                while let Some(job) = jobs.next().await {
                    noted.borrow_mut().insert((job.id(), job.rejections()));
                    net.sleep(SECOND / 10).await;
                    job.reject(&Redelivery::default().dead_letter("dead", 4));
                }
            }
        });
        let mut rng = Rng::new(seed);
        for _ in 0..20 {
            world.run_for(rng.duration(Duration::ZERO, SECOND));
            world.restart("bob");
        }
        world.run_for(HOUR);
        let bob = world.open("bob");
        let mut ids = BTreeSet::new();
        while let Some(letter) = next(&mut world, &bob) {
            assert_eq!((letter.topic(), letter.rejections()), ("dead", 4));
            assert!(ids.insert(letter.id()));
        }
        assert_eq!((ids.len(), tries.borrow().len()), (20, 80));
        world.check().unwrap();
    }
}
