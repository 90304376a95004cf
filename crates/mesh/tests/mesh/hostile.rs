//! Forged, replayed and malformed packets, sent by the test over a link of its own.

use bytes::Bytes;
use peerglass_core::Rng;
use peerglass_mesh::wire::{
    Announce, Envelope, Filter, Handshake, Packet, Plaintext, RequestSync, kind,
};
use peerglass_mesh::{Config, Event, SignatureCache};

use crate::world::{World, config, id, identity, noise};

const MALLORY: usize = 3;

/// Returns the line 0 – 1 – 2, with a link from the test to 1.
fn exposed(config: Config) -> World {
    let mut world = World::with(4, 1, 0.0, config);
    world.attach(1, MALLORY, 512);
    world.in_line(3)
}

fn send(world: &mut World, packet: &Packet) {
    for write in packet.split(512, packet.timestamp).expect("few fragments") {
        world.inject(MALLORY, 1, write);
    }
}

/// Returns an announce of `victim`'s Noise key with Mallory's signing key.
fn impostor(world: &World, victim: usize) -> Packet {
    let mut announce = Announce::new(&identity(MALLORY), "impostor");
    announce.noise_key = identity(victim).noise_key();
    Packet::new(kind::ANNOUNCE, id(victim), world.now(), announce.encode())
        .signed(&identity(MALLORY))
}

#[test]
fn forgeries_are_neither_delivered_nor_relayed_and_suppress_nothing() {
    for signatures in [None, Some(SignatureCache::default())] {
        let mut config = config();
        config.signatures = signatures;
        let mut world = exposed(config);
        let events = world.events(1).len();
        let packet = |kind, payload| Packet::new(kind, id(0), world.now(), payload);
        let own_keys = Announce::new(&identity(MALLORY), "impostor").encode();
        let text = packet(kind::MESSAGE, b"text".to_vec());
        let forgeries = [
            text.clone(),
            text.clone().signed(&identity(MALLORY)),
            packet(kind::LEAVE, Vec::new()).signed(&identity(MALLORY)),
            packet(kind::ANNOUNCE, own_keys).signed(&identity(MALLORY)),
            impostor(&world, 0),
        ];
        forgeries.iter().for_each(|it| send(&mut world, it));
        world.run(1);
        assert_eq!(world.events(1).len(), events);
        for write in world.writes(1, 2) {
            let relayed = Packet::decode(&write).unwrap();
            assert!(forgeries.iter().all(|it| it.id() != relayed.id()));
        }
        send(&mut world, &text.signed(&identity(0)));
        world.run(1);
        assert_eq!(world.public(2), ["text"]);
    }
}

#[test]
fn replays_deliver_nothing_again_and_break_no_session() {
    let mut config = config();
    config.max_seen = 1;
    let mut world = exposed(config);
    world.say(0, "public");
    world.write(0, 1, "first");
    world.run(1);
    let recorded = world.writes(0, 1);
    for restarts in [false, true] {
        if restarts {
            world.restart(1, &[0, 2]);
            world.attach(1, MALLORY, 512);
        }
        world.run(5);
        for write in &recorded {
            let mut packet = Packet::decode(write).unwrap();
            send(&mut world, &packet);
            packet.timestamp = world.now();
            send(&mut world, &packet);
        }
        world.write(0, 1, "later");
        world.run(20);
    }
    assert_eq!(world.public(1), ["public"]);
    assert_eq!(world.private(1), ["first", "later", "later"]);
}

#[test]
fn packets_outside_the_clock_window_are_dropped() {
    let mut world = exposed(config());
    let now = world.now();
    for offset in [-121_000, -119_000, 119_000, 121_000] {
        let timestamp = now.saturating_add_signed(offset);
        let mut packet = Packet::new(kind::MESSAGE, id(0), timestamp, offset.to_string());
        // A claim to answer a sync request that was never made.
        (packet.ttl, packet.is_sync_reply) = (0, true);
        send(&mut world, &packet.signed(&identity(0)));
        send(&mut world, &Packet::new(0x23, id(0), timestamp, "opaque"));
    }
    world.run(1);
    assert_eq!(world.public(1), ["-119000", "119000"]);
    assert_eq!(world.packets(1, 2, 0x23).len(), 2);
}

#[test]
fn a_handshake_in_another_peers_name_gives_no_session() {
    let mut world = exposed(config());
    let mallory = identity(MALLORY);
    let victim = id(9);
    let packet = |world: &World, kind, payload| Packet::new(kind, victim, world.now(), payload);
    let (mut handshake, first) = Handshake::initiate(&mallory, [1; 32]).unwrap();
    let first = packet(&world, kind::HANDSHAKE, first).to(id(1));
    send(&mut world, &first);
    world.run(1);
    let second = &world.packets(1, MALLORY, kind::HANDSHAKE)[0];
    let (mut session, third) = handshake.finish(&mallory, id(1), second.payload()).unwrap();
    let id = "1".to_owned();
    let text = "forged".to_owned();
    let plaintext = Plaintext::Message { id, text }.encode().unwrap();
    let ciphertext = session.encrypt(&plaintext).unwrap();
    for (kind, payload) in [
        (kind::HANDSHAKE, third.unwrap()),
        (kind::ENCRYPTED, ciphertext),
    ] {
        let packet = packet(&world, kind, payload).to(second.sender);
        send(&mut world, &packet);
    }
    world.run(1);
    assert!(world.private(1).is_empty());
    assert!(world.packets(1, MALLORY, kind::ENCRYPTED).is_empty());
}

#[test]
fn a_session_corrects_a_signing_key_that_an_impostor_announced_first() {
    let mut world = World::new(4);
    world.attach(1, MALLORY, 512);
    let mut announce = impostor(&world, 0);
    announce.ttl = 3;
    send(&mut world, &announce);
    world.run(1);
    world.link(0, 1);
    world.say(0, "genuine");
    world.run(20);
    assert!(world.public(1).is_empty());

    world.write(0, 1, "hello");
    world.run(1);
    let again = impostor(&world, 0);
    send(&mut world, &again);
    world.run(60);
    assert_eq!(world.mesh(1).profile(id(0)).unwrap().nickname, "p0");
    assert_eq!(world.public(1), ["genuine"]);
}

#[test]
fn couriers_get_around_a_neighbour_that_poses_as_the_recipient() {
    let mut world = World::new(4);
    world.attach(0, MALLORY, 512);
    let mut world = world.in_line(3);
    let replayed = world.packets(2, 1, kind::ANNOUNCE)[0].encode();
    world.inject(MALLORY, 0, replayed);
    world.run(1);
    world.write(0, 2, "hello");
    world.run(20);
    assert!(world.private(2).is_empty());
    world.run(20);
    assert_eq!(world.private(2), ["hello"]);
}

#[test]
fn sync_answers_only_the_signed_requests_of_the_neighbour_and_not_too_often() {
    let mut world = exposed(config());
    world.say(1, "history");
    world.run(1);
    let announce = world.foreign_announce(MALLORY);
    send(&mut world, &announce);
    let mut replies = Vec::new();
    for (sender, signer) in [(0, 0), (MALLORY, 0), (MALLORY, MALLORY), (MALLORY, MALLORY)] {
        let request = RequestSync::new(Filter::new(&[], 400).0, &[kind::MESSAGE]).encode();
        let packet = Packet::new(kind::REQUEST_SYNC, id(sender), world.now(), request);
        send(&mut world, &packet.to(id(1)).signed(&identity(signer)));
        world.run_millis(500);
        replies.push(world.packets(1, MALLORY, kind::MESSAGE).len() - 1);
    }
    assert_eq!(replies, [0, 0, 1, 1]);
}

#[test]
fn a_flood_of_identities_stays_within_the_bounds_and_spares_contacts() {
    let mut config = config();
    (config.max_peers, config.max_history, config.max_envelopes) = (10, 10, 10);
    (config.max_sessions, config.handshake_rate) = (10, 20);
    let mut world = exposed(config);
    world.write(1, 2, "contact");
    world.run(1);
    world.unlink(1, 2);
    for sybil in 10..110 {
        let keys = identity(sybil);
        let now = world.now();
        let packet = |kind, payload| Packet::new(kind, keys.id(), now, payload);
        let envelope = Envelope::seal(&keys, &keys.noise_key(), b"x", now, now + 60_000, [1; 32]);
        let mut announce = world.foreign_announce(sybil);
        announce.ttl = 1;
        let deposit = packet(kind::COURIER, envelope.unwrap().encode()).to(id(1));
        let text = packet(kind::MESSAGE, b"spam".to_vec());
        let initiation = packet(kind::HANDSHAKE, vec![9; 32]).to(id(1));
        for packet in [
            announce,
            text.signed(&keys),
            deposit.signed(&keys),
            initiation,
        ] {
            send(&mut world, &packet);
        }
        world.run_millis(5);
    }
    world.run(2);
    assert_eq!(world.mesh(1).present().count(), 10);
    assert!(world.saved(1, "peer") <= 10);
    assert_eq!(
        (world.saved(1, "public"), world.saved(1, "envelope")),
        (10, 10)
    );
    assert!((20..=40).contains(&world.packets(1, MALLORY, kind::HANDSHAKE).len()));
    assert!(
        [0, 2]
            .iter()
            .all(|&it| world.mesh(1).profile(id(it)).is_some())
    );

    // The session with the contact has survived too.
    world.link(1, 2);
    world.write(1, 2, "still");
    world.run(1);
    assert_eq!(world.private(2), ["contact", "still"]);
    assert_eq!(world.packets(1, 2, kind::HANDSHAKE).len(), 2);
}

#[test]
fn text_that_inflates_beyond_the_limit_is_dropped() {
    let mut world = exposed(config());
    for length in [16_000, 17_000, 500_000] {
        let packet = Packet::new(kind::MESSAGE, id(0), world.now(), vec![b'a'; length]);
        send(&mut world, &packet.signed(&identity(0)));
        world.run(1);
    }
    let lengths = world.public(1).into_iter().map(str::len);
    assert_eq!(Vec::from_iter(lengths), [16_000]);
}

#[test]
fn mutated_traffic_causes_no_panic_and_no_delivery() {
    let mut world = exposed(config());
    world.say(0, "public");
    world.say(0, &noise(900, 1));
    world.write(0, 1, "private");
    world.run(1);
    let is_text = |it: &Event| matches!(it, Event::Public { .. } | Event::Private { .. });
    assert_eq!(world.count(1, is_text), 3);
    let recorded = world.writes(0, 1);
    let mut rng = Rng::new(test_support::seeds(1..2).start);
    for _ in 0..5000 {
        let mut bytes = rng.pick(&recorded).unwrap().to_vec();
        for _ in 0..=rng.below(3) {
            // Half of the changes hit the header.
            let end = if rng.chance(0.5) { 43 } else { bytes.len() };
            let at = rng.index(end.min(bytes.len()));
            bytes[at] = [0, 0xff, bytes[at] ^ 1, rng.bits() as u8][rng.index(4)];
        }
        if rng.chance(0.1) {
            bytes.truncate(rng.index(bytes.len()));
        }
        world.inject(MALLORY, 1, Bytes::from(bytes));
        world.run_millis(5);
    }
    assert_eq!(world.count(1, is_text), 3);
    world.write(0, 1, "still works");
    world.run(30);
    assert_eq!(world.private(1), ["private", "still works"]);
}
