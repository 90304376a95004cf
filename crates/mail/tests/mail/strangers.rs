//! The policies for unknown peers, and the bounds on their input.

use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};

use peerglass_core::{Peer, Protocol, Rng, Saved};
use peerglass_mail::{Command, Config, Event, Frame, Mail, Message, State, Strangers};

use crate::pair::{ALICE, BOB, Pair};
use crate::world::{World, config, strangers};

fn met(world: &World, peer: u32) -> Vec<bool> {
    let met = world
        .app(peer)
        .events
        .iter()
        .filter_map(|event| match event {
            Event::Stranger { has_written, .. } => Some(*has_written),
            _ => None,
        });
    met.collect()
}

#[test]
fn one_card_is_enough_and_the_other_is_asked() {
    let mut world = strangers(2, 1, 0.0, 0.0, config());
    world.run_secs(1);
    world.add(0, 1, false);
    world.send_text(0, 1, "do you remember me?");
    world.run_secs(60);
    assert_eq!(met(&world, 1), [false, true]);
    assert_eq!(world.app(1).received(), Vec::<String>::new());
    assert_eq!(world.app(0).last(), Some(State::Sent));
    world.add(1, 0, false);
    world.run_secs(60);
    assert_eq!(world.app(1).received(), ["do you remember me?"]);
    assert_eq!(world.app(0).last(), Some(State::Delivered));
}

#[test]
fn with_a_pass_only_a_stranger_who_shows_it_has_written_also_after_a_restart() {
    let mut pair = Pair::new();
    let bob = &mut pair.machines[BOB];
    bob.mail = Mail::new(&[2; 32], "").with_pass(b"sixteen bytes...");
    bob.disk = Saved::new();
    pair.call(BOB, Mail::start);
    pair.restart(BOB, pair.machines[BOB].clock);
    let mut has_written = |text| {
        let card = pair.machines[BOB].mail.card().clone();
        let is_friend = false;
        pair.command(ALICE, Command::Remove(card.key));
        pair.command(ALICE, Command::Add { card, is_friend });
        pair.send_text(text);
        pair.run(10);
        assert_eq!(pair.machines[ALICE].app.last(), Some(State::Sent));
        let mut events = pair.machines[BOB].app.events.iter();
        events.any(|event| matches!(event, Event::Stranger { has_written, .. } if *has_written))
    };
    assert!(!has_written("short"));
    assert!(!has_written("sixteen bytes..? a guess"));
    assert!(has_written("sixteen bytes... hello"));
}

#[test]
fn ignored_strangers_are_not_reported() {
    let config = Config {
        strangers: Strangers::Ignore,
        ..config()
    };
    let mut world = strangers(2, 1, 0.0, 0.0, config);
    world.add(0, 1, false);
    world.send_text(0, 1, "hello?");
    world.run_secs(60);
    assert_eq!(met(&world, 1), Vec::<bool>::new());
    assert_eq!(world.app(0).last(), Some(State::Sent));
}

#[test]
fn a_flood_of_invalid_frames_changes_nothing_and_stays_bounded() {
    let mut world = crate::world::world(2, 1, 0.0, 0.0);
    let mut rng = Rng::new(test_support::seeds(1..2).start);
    for _ in 0..5_000 {
        let mut bytes = vec![0; rng.index(1024) + 1];
        rng.fill(&mut bytes);
        let part = Frame::Part {
            parcel: rng.below(99),
            whole: rng.below(300_000) as u32,
            unit: rng.below(300) as u32,
            bytes: bytes.clone().into(),
            asks: rng.chance(0.5),
        };
        let got = Frame::Got {
            parcel: rng.below(99),
            units: bytes,
        };
        for frame in [part, got] {
            let message = Message {
                carrier: rng.below(3) as u8,
                frame,
            };
            let now = world.sim.now();
            world.sim.inject_at(now, Peer(0), Peer(1), message).unwrap();
        }
    }
    world.send_text(0, 1, "still here");
    world.run_secs(10);
    assert_eq!(world.app(1).received(), ["still here"]);
}

#[test]
fn retransmissions_to_a_peer_that_has_not_added_the_sender_back_off_until_it_does() {
    let mut world = strangers(2, 1, 0.0, 0.0, config());
    let parts = Arc::new(AtomicUsize::new(0));
    let counted = Arc::clone(&parts);
    world.sim.tap(Arc::new(move |packet| {
        counted.fetch_add(usize::from(packet.bytes > 500), Ordering::Relaxed);
        Vec::new()
    }));
    world.add(0, 1, false);
    world.send_text(0, 1, [b'x'; 500]);
    world.run_secs(630);
    let parts = parts.load(Ordering::Relaxed);
    assert!((10..150).contains(&parts), "{parts}");
    world.add(1, 0, false);
    world.run_secs(2);
    assert_eq!(world.app(1).received().len(), 1);
}
