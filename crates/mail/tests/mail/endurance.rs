//! Long runs: the guarantees hold, and the state does not grow with past traffic.

use core::time::Duration;
use std::collections::BTreeSet;

use peerglass_core::{Peer, Rng};
use peerglass_mail::{Command, Config, Draft, Event, State};
use test_support::{seeds, sized};

use crate::pair::{ALICE, BOB, Pair};
use crate::world::{World, config, key, strangers};

const HOUR: Duration = Duration::from_secs(3600);
const ROUNDS: usize = 24;
const BURST: usize = 60;

/// Peer 0 writes to peer 1, and peer 2 is the friend of both. The hosts are the oracle: they
/// remember every event.
#[test]
fn over_ten_weeks_of_faults_messages_arrive_once_and_in_order_and_leave_only_ranges() {
    for seed in seeds(0..sized(1, 3)) {
        let config = Config {
            announce: HOUR * 6,
            ..config()
        };
        let mut world = strangers(3, seed, 0.15, 0.15, config);
        let mut rng = Rng::new(seed);
        for (peer, other) in [(0, 1), (1, 0), (0, 2), (2, 0), (1, 2), (2, 1)] {
            world.add(peer, other, peer == 2 || other == 2);
        }
        let mut sent = 0;
        for _ in 0..sized(ROUNDS / 2, ROUNDS) {
            let victim = rng.below(3) as u32;
            burst(&mut world, &mut rng, &mut sent);
            world.crash(victim);
            if victim != 0 {
                burst(&mut world, &mut rng, &mut sent);
            }
            world.run(rng.duration(Duration::ZERO, HOUR));
            // With the sender away, copies come through the friend.
            world.crash(0);
            if victim != 0 {
                world.restart(victim);
            }
            world.run(rng.duration(Duration::ZERO, HOUR));
            world.restart(0);
            world.run(HOUR * 70);
            let entries = |peer, name| {
                format!("{:?}", world.sim.peer(Peer(peer)))
                    .matches(name)
                    .count()
            };
            assert_eq!(
                [
                    entries(0, "Draft {"),
                    entries(1, "Draft {"),
                    entries(1, "Stored {")
                ],
                [0; 3],
                "seed {seed}"
            );
            let ranges = entries(1, "Range {");
            assert!((1..150).contains(&ranges), "seed {seed}: {ranges}");
        }
        check(&world, sent, seed);
    }
}

/// Sends messages, of which a few expire soon, and requests. Some are still in flight afterwards.
fn burst(world: &mut World, rng: &mut Rng, sent: &mut usize) {
    for _ in 0..BURST {
        let draft = Draft {
            body: format!("{sent:05}").into(),
            life: is_brief(*sent).then_some(Duration::from_secs(5)),
            ..Draft::default()
        };
        world.draft(0, 1, draft);
        if rng.chance(0.1) {
            let ask = Command::Ask {
                tag: world.tag(),
                to: key(1),
                topic: sent.to_string(),
                body: "".into(),
                patience: HOUR,
                is_repeatable: false,
            };
            world.ask(0, ask);
        }
        *sent += 1;
        world.run(rng.duration(Duration::ZERO, Duration::from_millis(50)));
    }
}

fn is_brief(number: usize) -> bool {
    number.is_multiple_of(47)
}

fn check(world: &World, sent: usize, seed: u64) {
    assert!(world.sim.panics().is_empty(), "seed {seed}");
    let received = world.app(1).received();
    let received: Vec<usize> = received.iter().map(|text| text.parse().unwrap()).collect();
    assert!(
        received.is_sorted_by(|a, b| a < b),
        "seed {seed}: {received:?}"
    );
    let ids = world.app(0).events.iter().filter_map(|event| match event {
        Event::Queued { id, .. } => Some(id),
        _ => None,
    });
    let states = world.app(0).states();
    assert_eq!(states.len(), sent, "seed {seed}: an id was used twice");
    for (number, id) in ids.enumerate() {
        let is_true = match states[id] {
            State::Delivered => received.binary_search(&number).is_ok(),
            state => state == State::Expired && is_brief(number),
        };
        assert!(is_true, "seed {seed}: {number} is {:?}", states[id]);
    }
    let mut ran = BTreeSet::new();
    for event in &world.app(1).events {
        if let Event::Asked { topic, .. } = event {
            assert!(ran.insert(topic), "seed {seed}: {topic} ran twice");
        }
    }
    let is_held = |event: &Event| {
        matches!(
            event,
            Event::Progress {
                state: State::Held { .. },
                ..
            }
        )
    };
    assert!(!ran.is_empty() && received.len() < sent && world.app(0).events.iter().any(is_held));
}

#[test]
fn delivered_messages_and_requests_leave_one_row_each_that_rejects_all_replays() {
    let mut pair = Pair::new();
    for _ in 0..300 {
        pair.send_text("reading");
        pair.request();
        pair.settle();
    }
    pair.run(1);
    assert_eq!(pair.machines[ALICE].disk.row("said").count(), 0);
    assert_eq!(pair.machines[BOB].disk.row("came").count(), 2);
    pair.restart(BOB, pair.machines[BOB].clock);
    pair.replay();
    assert_eq!(pair.machines[BOB].app.letters().count(), 300);
    assert_eq!(pair.runs(), 300);
}

#[test]
fn restoring_either_end_from_a_backup_neither_swallows_nor_blocks_new_messages() {
    for peer in [ALICE, BOB] {
        let mut pair = Pair::new();
        pair.send_text("one");
        let backup = pair.machines[peer].disk.clone();
        pair.send_text("two");
        pair.run(1);
        pair.machines[peer].disk = backup;
        pair.restart(peer, pair.machines[peer].clock);
        pair.send_text("three");
        pair.run(10);
        assert_eq!(pair.machines[BOB].app.received(), ["one", "two", "three"]);
    }
}
