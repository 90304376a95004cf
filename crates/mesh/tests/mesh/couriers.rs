//! Delivery across partitions.

use peerglass_mesh::wire::{Envelope, kind};
use peerglass_mesh::{Config, Event};

use crate::world::{World, config, id};

/// Returns peers without links, of which 0 has met 1.
fn parted(peers: usize, config: Config) -> World {
    let mut world = World::with(peers, 1, 0.0, config).in_line(2);
    world.unlink(0, 1);
    world.run(1);
    world
}

fn meet(world: &mut World, a: usize, b: usize) {
    world.link(a, b);
    world.run(20);
    world.unlink(a, b);
    world.run(1);
}

#[test]
fn couriers_deliver_between_peers_that_are_never_connected() {
    let mut world = parted(4, config());
    world.write(0, 1, "by hand");
    // The sender and each courier restart while they hold the message.
    for (holder, next) in [(0, 2), (2, 3), (3, 1)] {
        world.restart(holder, &[]);
        world.run(600);
        meet(&mut world, holder, next);
    }
    assert_eq!(world.private(1), ["by hand"]);
    let is_from_sender = |it: &Event| matches!(it, Event::Private { from, .. } if *from == id(0));
    assert_eq!(world.count(1, is_from_sender), 1);
    assert!(world.private(2).is_empty() && world.delivered(0).is_empty());
    assert_eq!(world.saved(3, "envelope"), 0);

    // Another courier and the sender itself bring copies.
    world.restart(1, &[]);
    meet(&mut world, 2, 1);
    meet(&mut world, 0, 1);
    assert_eq!(world.private(1), ["by hand"]);
    assert_eq!(world.delivered(0), [1]);
}

#[test]
fn without_couriers_the_message_waits_in_the_outbox() {
    let mut config = config();
    config.couriers = 0;
    let mut world = parted(3, config);
    world.write(0, 1, "waits");
    meet(&mut world, 0, 2);
    world.run(100);
    meet(&mut world, 2, 1);
    assert!(world.private(1).is_empty());
    meet(&mut world, 0, 1);
    assert_eq!(world.private(1), ["waits"]);
}

#[test]
fn a_courier_forwards_to_a_recipient_that_is_several_hops_away() {
    let mut world = parted(6, config());
    world.write(0, 1, "relayed");
    meet(&mut world, 0, 2);
    // The courier gives away all copies but one, so it has none for the relay.
    meet(&mut world, 2, 3);
    meet(&mut world, 2, 4);
    world.link(2, 5);
    world.link(5, 1);
    world.run(30);
    assert_eq!(world.private(1), ["relayed"]);
    assert_eq!(world.saved(5, "envelope"), 0);
}

#[test]
fn spraying_makes_twelve_copies_at_most() {
    let mut world = parted(20, config());
    let others = || (0..20).filter(|&at| at != 1);
    for a in others() {
        others().filter(|&b| b > a).for_each(|b| world.link(a, b));
    }
    world.run(1);
    world.write(0, 1, "many");
    world.run(20);
    let holders: usize = others().map(|at| world.saved(at, "envelope")).sum();
    assert!((4..=12).contains(&holders), "{holders}");
    let is_deposit = |to: &usize| {
        let packets = world.packets(0, *to, kind::COURIER);
        (packets.iter()).any(|it| Envelope::decode(it.payload()).unwrap().copies == 4)
    };
    assert_eq!(others().filter(is_deposit).count(), 3);
}

#[test]
fn a_courier_keeps_to_its_quota_and_drops_what_expires() {
    let mut config = config();
    config.max_envelopes_per_peer = 3;
    config.lifetime /= 24 * 60;
    let mut world = parted(3, config);
    for _ in 0..10 {
        world.write(0, 1, "too many");
    }
    meet(&mut world, 0, 2);
    assert_eq!(world.saved(2, "envelope"), 3);
    world.run(50);
    assert_eq!(world.saved(2, "envelope"), 0);
}
