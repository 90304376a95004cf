//! Announces, leaves and clocks.

use core::time::Duration;

use peerglass_core::Time;
use peerglass_mesh::wire::kind;
use peerglass_mesh::{Command, Event};

use crate::world::{World, config, id};

/// Returns the nicknames that are present at a peer, sorted, with a star for neighbours.
fn present(world: &World, at: usize) -> Vec<String> {
    let profiles = world.mesh(at).present();
    let mut names: Vec<String> = profiles
        .map(|peer| peer.nickname + if peer.is_neighbour { "*" } else { "" })
        .collect();
    names.sort();
    names
}

#[test]
fn peers_appear_are_renamed_and_time_out() {
    let mut world = World::line(3);
    assert_eq!(present(&world, 0), ["p1*", "p2"]);
    world.command(2, Command::Rename("carol".into()));
    world.restart(2, &[1]);
    world.run(1);
    assert_eq!(present(&world, 0), ["carol", "p1*"]);
    std::assert_matches!(world.events(0), [_, _, Event::PeerUp(it)] if it.nickname == "carol");

    world.unlink(1, 2);
    world.run(130);
    assert_eq!(present(&world, 0), ["p1*"]);
    assert_eq!(world.events(0).last(), Some(&Event::PeerDown(id(2))));
    assert!(present(&world, 2).is_empty());
    assert_eq!(world.saved(0, "peer"), 0);
}

#[test]
fn a_leave_takes_effect_at_once_and_a_replay_does_not_undo_it() {
    let mut world = World::line(3);
    world.command(2, Command::Leave);
    world.run_millis(200);
    for announce in world.packets(2, 1, kind::ANNOUNCE) {
        world.inject(2, 1, announce.encode());
    }
    world.run_millis(200);
    assert_eq!(present(&world, 0), ["p1*"]);
    assert_eq!(present(&world, 1), ["p0*"]);
}

#[test]
fn greetings_are_repeated_until_both_ends_know_each_other() {
    for seed in 0..10 {
        let mut config = config();
        config.announce_interval = Duration::from_secs(3600);
        let mut world = World::with(2, seed, 0.3, config).in_line(2);
        world.run(60);
        assert_eq!(present(&world, 0), ["p1*"], "seed {seed}");
        assert_eq!(present(&world, 1), ["p0*"], "seed {seed}");
        assert!(world.packets(0, 1, kind::ANNOUNCE).len() <= 6);
    }
}

#[test]
fn a_client_that_announces_once_stays_present_and_is_introduced() {
    let mut world = World::new(3);
    world.attach(0, 1, 512);
    world.inject(1, 0, world.foreign_announce(1).encode());
    world.run(1000);
    assert_eq!(present(&world, 0), ["foreign*"]);
    world.link(0, 2);
    world.run(1);
    assert!(!world.mesh(2).profile(id(1)).unwrap().is_peerglass);
}

#[test]
fn a_wrong_clock_is_reported_once_and_can_be_corrected() {
    let mut world = World::new(2);
    let set = |world: &mut World, ahead: u64| {
        let time = Time::from_millis(world.now() + ahead * 1000);
        world.command(1, Command::SetClock(time));
    };
    set(&mut world, 600);
    world.link(0, 1);
    world.write(0, 1, "waits");
    world.run(60);
    let ([Event::WrongClock(ahead)], [Event::WrongClock(behind)]) =
        (world.events(0), world.events(1))
    else {
        panic!("{:?} {:?}", world.events(0), world.events(1));
    };
    assert!(ahead.to_string().contains("599 s ahead of"), "{ahead}");
    assert!(behind.to_string().contains("600 s behind"), "{behind}");

    set(&mut world, 100);
    world.run(30);
    assert_eq!(present(&world, 0), ["p1*"]);
    assert_eq!(world.private(1), ["waits"]);
}
