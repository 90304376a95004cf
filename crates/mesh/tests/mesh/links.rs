//! Limits, fragments, back-pressure, echoes and relaying.

use bytes::Bytes;
use peerglass_mesh::wire::{Packet, kind};
use peerglass_mesh::{Command, Event, MAX_FRAME};

use crate::world::{World, config, id, noise, peer};

#[test]
fn each_write_is_one_packet_within_the_limit_of_its_link() {
    let limits = [512, 107, 182, 512];
    let mut world = World::new(5);
    for (at, &limit) in limits.iter().enumerate() {
        world.link_with(at, at + 1, limit);
    }
    world.run(5);
    let public = noise(4096, 1);
    let private = noise(255, 2);
    let to = id(4);
    let frame = Bytes::from(noise(MAX_FRAME, 3));
    world.say(0, &public);
    world.write(0, 4, &private);
    let sent = frame.clone();
    world.command(0, Command::Frame { to, frame });
    world.run(20);
    assert_eq!(world.public(4), [&public]);
    assert_eq!(world.private(4), [&private]);
    let is_frame = |event: &Event| match event {
        Event::Frame { from, frame, .. } => *from == id(0) && *frame == sent,
        _ => false,
    };
    assert_eq!(world.count(4, is_frame), 1);
    for (from, to, write) in world.all_writes() {
        assert!(write.len() <= limits[from.min(to)]);
        assert!(Packet::decode(&write).unwrap().encode().starts_with(&write));
    }
}

#[test]
fn narrow_and_surplus_links_are_refused_with_a_reason() {
    let mut config = config();
    config.max_links = 1;
    let mut world = World::with(4, 1, 0.0, config);
    world.attach(0, 1, 106);
    world.attach(0, 2, 107);
    world.attach(0, 3, 512);
    world.run(5);
    let [
        Event::LinkRefused { error: narrow, .. },
        Event::LinkRefused { error: surplus, .. },
    ] = world.events(0)
    else {
        panic!("{:?}", world.events(0));
    };
    assert!(narrow.to_string().contains("106 bytes per write"));
    assert!(surplus.to_string().contains("maximum of 1 links"));
    let is_used = [1, 2, 3].map(|to| !world.writes(0, to).is_empty());
    assert_eq!(is_used, [false, true, false]);
}

#[test]
fn a_busy_link_queues_within_its_bound_and_then_sends_at_its_pace() {
    let mut config = config();
    config.max_queued = 20;
    let mut world = World::with(2, 1, 0.0, config).in_line(2);
    let before = world.writes(0, 1).len();
    world.command(0, Command::Busy(peer(1)));
    (0..30).for_each(|number| world.say(0, &number.to_string()));
    world.write(0, 1, "urgent");
    world.run(1);
    assert_eq!(world.writes(0, 1).len(), before);
    assert_eq!(world.mesh(0).backlog(), 21);

    world.command(0, Command::Room(peer(1)));
    world.run_millis(10);
    let burst = world.writes(0, 1).split_off(before);
    assert_eq!((burst.len(), burst[0][1]), (8, kind::HANDSHAKE));
    world.run(60);
    assert_eq!((world.public(1).len(), world.mesh(0).backlog()), (30, 0));
}

#[test]
fn notifications_that_reach_every_central_duplicate_nothing() {
    let mut world = World::new(4);
    world.sim.tap(std::sync::Arc::new(|view| {
        let centrals = (0..3).filter(|_| view.from == peer(3));
        let copy = |to| peerglass_sim::Interception::Inject {
            to: peer(to),
            message: view.message.clone(),
        };
        centrals.map(copy).collect()
    }));
    (0..3).for_each(|central| world.link(central, 3));
    world.run(5);
    world.say(0, "public");
    world.write(0, 1, "private");
    world.run(60);
    let public = [0, 1, 2, 3].map(|at| world.public(at).len());
    let private = [0, 1, 2, 3].map(|at| world.private(at).len());
    assert_eq!((public, private), ([0, 1, 1, 1], [0, 1, 0, 0]));
    let neighbours = world.mesh(0).present().filter(|it| it.is_neighbour);
    assert_eq!(Vec::from_iter(neighbours.map(|it| it.id)), [id(3)]);
}

#[test]
fn a_packet_may_span_notifications() {
    let mut world = World::new(2);
    world.attach(0, 1, 512);
    let announce = world.foreign_announce(1).encode();
    world.inject(1, 0, announce.slice(..50));
    world.inject(1, 0, announce.slice(50..));
    world.run(1);
    assert_eq!(world.mesh(0).present().count(), 1);
}

#[test]
fn cancelling_duplicates_saves_writes_in_a_crowd() {
    let writes = [false, true].map(|cancel_duplicates| {
        let mut config = config();
        config.cancel_duplicates = cancel_duplicates;
        let mut world = World::with(12, 1, 0.0, config);
        (0..12).for_each(|a| (0..a).for_each(|b| world.link(a, b)));
        world.run(5);
        (0..12).for_each(|at| world.say(at, "hello"));
        world.run(60);
        assert!((0..12).all(|at| world.public(at).len() == 11));
        world.sim.totals().message("MESSAGE").sent
    });
    // Plain flooding takes 11 + 11 · 10 writes for each of the 12 messages.
    assert!(writes[0] < 12 * 121 * 3 / 4, "{writes:?}");
    assert!(writes[1] < writes[0] * 3 / 4, "{writes:?}");
}

#[test]
fn clients_that_may_not_sync_get_every_public_message() {
    let mut world = World::new(11).in_line(2);
    for client in 2..11 {
        world.attach(1, client, 512);
        world.inject(client, 1, world.foreign_announce(client).encode());
    }
    world.run(1);
    world.say(0, "hello");
    world.run(1);
    assert!((2..11).all(|client| world.packets(1, client, kind::MESSAGE).len() == 1));
}

#[test]
fn a_relay_passes_on_unknown_kinds_follows_routes_and_spools() {
    let mut world = World::new(5);
    world.attach(0, 1, 512);
    let packet = |world: &World, kind| Packet::new(kind, id(1), world.now(), "opaque");
    world.inject(1, 0, packet(&world, kind::ENCRYPTED).to(id(2)).encode());
    world.run(30);
    world.link(0, 3);
    world.link(0, 2);
    world.run(1);
    let relayed = |world: &World, kind| [1, 2, 3].map(|to| world.packets(0, to, kind).len());
    assert_eq!(relayed(&world, kind::ENCRYPTED), [0, 1, 0]);

    let mut routed = packet(&world, 0x26).to(id(4));
    routed.route = vec![id(0), id(3)];
    let mut broadcast = packet(&world, 0x23);
    broadcast.ttl = 200;
    world.inject(1, 0, routed.encode());
    world.inject(1, 0, broadcast.encode());
    world.run(1);
    assert_eq!(relayed(&world, 0x26), [0, 0, 1]);
    assert_eq!(relayed(&world, 0x23), [0, 1, 1]);
    assert_eq!(world.packets(0, 2, 0x23)[0].ttl, 5);
}
