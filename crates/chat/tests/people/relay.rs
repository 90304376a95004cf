//! A group whose members have a path to its creator only.

use std::sync::{Arc, Mutex};

use peerglass_chat::keys::Secret;
use peerglass_chat::{Command, Delivery, Event, Who};
use peerglass_core::Peer;
use peerglass_sim::LinkFault;

use crate::world::{World, crash, dm, execute, restart, run, separate, user, world};

const DAY: u64 = 24 * 3_600;

/// Alice has created a group of bob and carol, who cannot reach each other for `secs`.
fn star(seed: u64, loss: f64, secs: u64) -> World {
    let mut sim = world(3, seed, loss, loss);
    separate(&mut sim, 1, 2, secs);
    run(&mut sim, 120);
    let group = "tea".into();
    let names = vec!["bob".into(), "carol".into()];
    execute(&mut sim, 0, Command::Invite { group, names });
    run(&mut sim, 120);
    sim
}

fn say(sim: &mut World, who: u32, text: &str) {
    let group = "tea".into();
    let text = text.to_owned();
    execute(sim, who, Command::Group { group, text });
}

fn texts(sim: &World, who: u32) -> Vec<&str> {
    let received = user(sim, who).received().filter(|(_, is_again)| !is_again);
    let texts = received.map(|(text, _)| text);
    texts.filter(|text| !text.contains("the group")).collect()
}

#[test]
fn members_hear_each_other_once_and_in_order_whoever_restarts() {
    for seed in test_support::seeds(0..3) {
        let mut sim = star(seed, 0.2, DAY);
        for (who, text) in [(0, "one"), (1, "two"), (2, "three")] {
            say(&mut sim, 1, text);
            run(&mut sim, 0);
            crash(&mut sim, who);
            run(&mut sim, 150);
            restart(&mut sim, who);
            run(&mut sim, 1);
        }
        run(&mut sim, 600);
        assert_eq!(texts(&sim, 2), ["one", "two", "three"], "seed {seed}");
        assert_eq!(user(&sim, 1).deliveries()["three"], Delivery::Delivered);
    }
}

#[test]
fn the_creator_cannot_read_what_it_forwards() {
    let mut sim = star(1, 0.0, DAY);
    let wire = Arc::new(Mutex::new(String::new()));
    let tapped = Arc::clone(&wire);
    sim.tap(Arc::new(move |packet| {
        *tapped.lock().unwrap() += &String::from_utf8_lossy(&packet.message.encode());
        Vec::new()
    }));
    execute(&mut sim, 1, dm("carol", "a surprise for alice"));
    run(&mut sim, 1);
    assert_eq!(
        [texts(&sim, 0), texts(&sim, 2)],
        [vec![], vec!["a surprise for alice"]]
    );
    let wire = wire.lock().unwrap();
    assert!(wire.contains("RELAY_TO") && !wire.contains("surprise"));
}

#[test]
fn nothing_is_forwarded_for_a_member_who_was_removed_and_does_not_know() {
    let mut sim = star(1, 0.0, DAY);
    sim.tap(Arc::new(|packet| match packet.message.get("TYPE") {
        Some("GROUP_UPDATE") => vec![LinkFault::Cut.into()],
        _ => Vec::new(),
    }));
    let group = "tea".into();
    let name = Some("bob".into());
    execute(&mut sim, 0, Command::Expel { group, name });
    run(&mut sim, 1);
    say(&mut sim, 1, "still here");
    run(&mut sim, 60);
    assert_eq!(texts(&sim, 2), [""; 0]);
}

#[test]
fn a_member_without_a_direct_path_learns_that_another_has_left() {
    let mut sim = star(1, 0.0, DAY);
    let group = "tea".into();
    let name = None;
    execute(&mut sim, 1, Command::Expel { group, name });
    run(&mut sim, 1);
    assert_eq!(user(&sim, 1).deliveries()["leave"], Delivery::Delivered);
    execute(&mut sim, 2, Command::Groups);
    run(&mut sim, 1);
    let groups = Event::Groups(vec![("tea".into(), vec!["alice".into()])]);
    assert!(user(&sim, 2).events.contains(&groups));
}

#[test]
fn a_direct_path_replaces_the_relay() {
    let carol = Who::Key(Secret::new(&[3; 32]).public());
    let is_relayed = |sim: &World| sim.peer(Peer(1)).unwrap().is_relayed(&carol);
    let mut sim = star(1, 0.0, 300);
    assert!(is_relayed(&sim));
    run(&mut sim, 300);
    assert!(!is_relayed(&sim));
    crash(&mut sim, 0);
    say(&mut sim, 1, "without alice");
    run(&mut sim, 1);
    assert_eq!(texts(&sim, 2), ["without alice"]);
}
