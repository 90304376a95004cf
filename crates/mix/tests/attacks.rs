//! Handling of replayed, forged and excessive messages.

use core::time::Duration;

use peerglass_core::codec::SimulatedPeers;
use peerglass_core::{Codec, Describe, Peer, Time};
use peerglass_mix::sphinx::{Hop, Packet};
use peerglass_mix::{Directory, Identity, Kind, Message, Problem, Reason, SecretRng, Wire};

use crate::support::{EPOCH, Seen, TRAFFIC, World};

/// Delivers one message, and returns its packet as it entered the first mix.
fn delivered(world: &mut World) -> Seen {
    let [alice, bob, _] = world.clients;
    let before = (world.packets().len(), world.received(bob).len());
    world.send(alice, bob, b"once");
    world.run(4);
    assert_eq!(world.received(bob).len(), before.1 + 1);
    world.packets().swap_remove(before.0 + 1)
}

/// Replays a packet, and expects that its mix discards it and sends nothing.
fn replay(world: &mut World, packet: &Seen, reason: Reason) {
    let dropped = world.dropped(packet.to, reason);
    let sent = world.packets().len();
    world.inject(packet.clone());
    assert_eq!(
        (world.dropped(packet.to, reason), world.packets().len()),
        (dropped + 1, sent)
    );
}

fn encode(message: &Message) -> Vec<u8> {
    let mut bytes = Vec::new();
    Wire.encode(message, &SimulatedPeers::default(), &mut bytes);
    bytes
}

/// Flips a bit in the last byte, which belongs to a proof or a signature.
fn forged(mut seen: Seen) -> Seen {
    let mut bytes = encode(&seen.message);
    *bytes.last_mut().unwrap() ^= 1;
    seen.message = Wire.decode(&bytes, &mut SimulatedPeers::default()).unwrap();
    seen
}

fn latest(world: &World, name: &str, from: Peer) -> Seen {
    let mut seen = world.seen().into_iter();
    seen.rfind(|it| it.from == from && it.message.name() == name)
        .unwrap()
}

#[test]
fn a_replay_is_recognised_until_its_key_is_deleted() {
    let mut world = World::new(3, |_| {});
    let packet = delivered(&mut world);
    replay(&mut world, &packet, Reason::Replay);
    world.sim.run_until(Time::ZERO + EPOCH * 5 / 4);
    replay(&mut world, &packet, Reason::Replay);
    world.sim.run_until(Time::ZERO + EPOCH * 3 / 2);
    replay(&mut world, &packet, Reason::Invalid);
}

#[test]
fn a_mix_that_has_restarted_forwards_no_old_packet() {
    for is_fresh in [true, false] {
        let mut world = World::new(3, |_| {});
        let packet = delivered(&mut world);
        world.crash(packet.to);
        world.restart(packet.to, is_fresh);
        world.run(1);
        replay(&mut world, &packet, Reason::Invalid);
        delivered(&mut world);
    }
}

#[test]
fn a_full_replay_cache_takes_its_key_with_it() {
    let mut world = World::new(3, |config| config.replay_cache = 3);
    let packets = [(); 4].map(|()| delivered(&mut world));
    packets[..3]
        .iter()
        .for_each(|packet| replay(&mut world, packet, Reason::Invalid));
    replay(&mut world, &packets[3], Reason::Replay);
}

#[test]
fn a_packet_that_its_provider_delivers_twice_is_read_once() {
    let mut world = World::new(3, |config| config.duplicates = 1);
    let [alice, bob, _] = world.clients;
    world.command(alice, world.net.address(bob), b"question", true);
    world.run(4);
    let question = world.packets().pop().unwrap();
    replay_to_client(&mut world, question, Reason::Replay);

    // A reply block works once, also after the client has forgotten the packet.
    world.command(bob, world.received(bob)[0].0, b"answer", false);
    world.run(4);
    let reply = world.packets().into_iter().find(|it| it.to == alice);
    world.send(bob, alice, b"other");
    world.run(4);
    replay_to_client(&mut world, reply.unwrap(), Reason::Invalid);
}

fn replay_to_client(world: &mut World, packet: Seen, reason: Reason) {
    let client = packet.to;
    let before = world.received(packet.to);
    world.inject(packet);
    assert_eq!(
        (world.received(client), world.dropped(client, reason)),
        (before, 1)
    );
}

#[test]
fn a_mix_bounds_the_delay_of_a_packet_and_the_size_of_its_pool() {
    let mut world = World::new(3, |config| config.pool = 2);
    let descriptor = encode(&latest(&world, "DESCRIPTOR", Peer(0)).message);
    // The first key precedes the second and the signature.
    let key = descriptor[descriptor.len() - 128..][..32]
        .try_into()
        .unwrap();
    let next = world.sim.config().directory.entries()[1].key().to_bytes();
    let rng = &mut SecretRng::new([1; 32]);
    for (factor, next) in [(21, next), (1, [0; 32]), (20, next), (20, next), (20, next)] {
        let route = [
            Hop::new([0; 32], key, TRAFFIC.delay * factor),
            Hop::new(next, key, Duration::ZERO),
        ];
        let message = Message::Packet(Packet::new(&route, b"", rng).unwrap());
        world
            .sim
            .inject_at(world.sim.now(), Peer(2), Peer(0), message)
            .unwrap();
    }
    world.run(1);
    let dropped =
        [Reason::Invalid, Reason::NoRoute, Reason::Full].map(|it| world.dropped(Peer(0), it));
    assert_eq!(
        (dropped, world.sim.peer(Peer(0)).unwrap().pool()),
        ([1, 1, 1], 2)
    );
}

#[test]
fn clients_reach_mixes_only_through_their_provider() {
    let mut world = World::new(3, |_| {});
    let packet = delivered(&mut world);
    let from = world.clients[0];
    replay(&mut world, &Seen { from, ..packet }, Reason::Invalid);
    let submit = latest(&world, "SUBMIT", from);
    let elsewhere = Seen {
        to: world.providers[0],
        ..submit
    };
    replay(&mut world, &elsewhere, Reason::Invalid);
}

#[test]
fn a_mailbox_opens_only_with_a_proof_for_its_provider() {
    let mut world = World::new(3, |_| {});
    let [alice, bob, _] = world.clients;
    let attach = latest(&world, "ATTACH", bob);
    world.inject(forged(Seen {
        from: alice,
        ..attach.clone()
    }));
    world.inject(Seen {
        to: world.providers[1],
        ..attach
    });
    assert_eq!(
        world.providers.map(|it| world.dropped(it, Reason::Invalid)),
        [1, 1]
    );
    delivered(&mut world);
}

#[test]
fn a_full_provider_gives_up_only_the_mailbox_of_a_client_that_is_offline() {
    let mut world = World::new(3, |config| config.mailboxes = 1);
    // They attach at the same instant, so either may get the mailbox.
    let mut rivals = [world.clients[0], world.clients[2]];
    rivals.sort_by_key(|it| world.status(*it).problem.is_some());
    let problems = |world: &World| rivals.map(|it| world.status(it).problem);
    assert_eq!(problems(&world), [None, Some(Problem::NoProvider)]);
    world.crash(rivals[0]);
    world.run(25);
    world.restart(rivals[0], true);
    world.run(1);
    assert_eq!(problems(&world), [Some(Problem::NoProvider), None]);
}

#[test]
fn a_provider_can_neither_forge_nor_roll_back_the_keys_of_a_mix() {
    let mut world = World::new(3, |_| {});
    let (from, to) = (world.providers[1], world.clients[0]);
    let old = latest(&world, "DESCRIPTOR", Peer(0));
    world.crash(Peer(0));
    world.restart(Peer(0), true);
    world.run(1);
    world.inject(Seen {
        from,
        to,
        ..old.clone()
    });

    // The old keys under a later date.
    let mut bytes = encode(&old.message);
    let issued = bytes.len() - 148;
    bytes[issued] = 1;
    let message = Wire.decode(&bytes, &mut SimulatedPeers::default()).unwrap();
    world.inject(Seen { from, to, message });
    delivered(&mut world);
}

#[test]
fn nothing_is_sent_or_forwarded_once_the_directory_has_expired() {
    let mut world = World::new(3, |config| {
        let entries = config.directory.entries().to_vec();
        let expires = Time::from_secs(8);
        let signed = Directory::sign(&Identity::new([0; 32]), entries, TRAFFIC, EPOCH, expires);
        config.directory = signed.unwrap();
    });
    let [alice, bob, _] = world.clients;
    let packet = delivered(&mut world);
    world.run(3);
    world.send(alice, bob, b"too late");
    replay(&mut world, &packet, Reason::NoRoute);
    world.run(1);
    assert_eq!(world.sent(alice, Kind::Payload), 1);
    assert_eq!(
        [alice, Peer(0)].map(|it| world.status(it).problem),
        [Some(Problem::Expired); 2]
    );
}
