//! Every message arrives exactly once: under loss, across restarts, and beyond the flood.

use peerglass_core::Rng;
use peerglass_mesh::wire::{Announce, Handshake, Packet, kind};
use peerglass_mesh::{Command, Event, SendError, SignatureCache};
use peerglass_sim::LinkFault;

use crate::world::{World, config, id, identity, noise};

/// Returns the links of a 10 × 5 grid with diagonals. Its rows and first column keep it connected,
/// a fifth of the other links are missing, and its diameter is above the ttl.
fn grid(rng: &mut Rng) -> Vec<(usize, usize)> {
    let mut links = Vec::new();
    for at in 0..50 {
        let (x, y) = (at % 10, at / 10);
        links.extend((x < 9).then_some((at, at + 1)));
        links.extend((y < 4 && (x == 0 || rng.chance(0.8))).then_some((at, at + 10)));
        links.extend((x < 9 && y < 4 && rng.chance(0.8)).then_some((at, at + 11)));
    }
    links
}

/// Returns the number of hops from `from` to each peer.
fn hops(links: &[(usize, usize)], from: usize) -> [usize; 50] {
    let mut hops = [50; 50];
    hops[from] = 0;
    for &(a, b) in links.iter().cycle().take(50 * links.len()) {
        (hops[a], hops[b]) = (hops[a].min(hops[b] + 1), hops[b].min(hops[a] + 1));
    }
    hops
}

/// Lets each of 50 peers send one public and one private message under 20 % loss.
fn lossy_mesh(seed: u64) {
    let mut config = config();
    config.signatures = Some(SignatureCache::default());
    let mut world = World::with(50, seed, 0.2, config);
    let mut rng = Rng::new(seed);
    let links = grid(&mut rng);
    links.iter().for_each(|&(a, b)| world.link(a, b));
    let mut private = vec![Vec::new(); 50];
    let mut ids = Vec::new();
    for at in 0..50 {
        let hops = hops(&links, at);
        let in_range: Vec<usize> = (0..50).filter(|&to| (1..=7).contains(&hops[to])).collect();
        let to = in_range[rng.index(in_range.len())];
        world.say(at, &format!("{at:02}"));
        ids.push(world.write(at, to, &format!("{at:02}")));
        private[to].push(format!("{at:02}"));
        world.run_millis(200);
    }
    let is_done = |world: &World, at| world.public(at).len() >= 49 && world.mesh(at).pending() == 0;
    // Some pairs have a single path of 7 links, on which only 4 % of round trips succeed.
    for _ in 0..1000 {
        if !(0..50).all(|at| is_done(&world, at)) {
            world.run(10);
        }
    }
    // Leave time for late duplicates, which must not be delivered.
    world.run(30);
    for at in 0..50 {
        let others = (0..50).filter(|&other| other != at);
        let public: Vec<String> = others.map(|other| format!("{other:02}")).collect();
        assert_eq!(world.public(at), public, "seed {seed}, peer {at}");
        assert_eq!(world.private(at), private[at], "seed {seed}, peer {at}");
        assert_eq!(world.delivered(at), [ids[at]], "seed {seed}, peer {at}");
    }
    println!(
        "seed {seed}: all acknowledged after {} s",
        world.now() / 1000 - 3630
    );
}

#[test]
fn among_50_peers_with_20_percent_loss_every_message_arrives_once() {
    test_support::seeds(0..test_support::sized(1, 2)).for_each(lossy_mesh);
}

#[test]
fn a_flood_crosses_seven_lossy_links_with_the_predicted_probability() {
    let mut config = config();
    config.sync_interval = None;
    let mut world = World::with(9, 1, 0.0, config).in_line(9);
    world.disturb(LinkFault::Loss(0.2), |packet| packet.kind == kind::MESSAGE);
    for number in 0..400 {
        world.say(0, &number.to_string());
        world.run_millis(20);
    }
    world.run(2);
    // 400 · 0.8⁷ = 84, with a standard deviation of 8.
    assert!((60..=108).contains(&world.public(7).len()));
    assert!(world.public(8).is_empty());
}

#[test]
fn sync_carries_public_text_and_its_key_beyond_the_ttl() {
    let mut world = World::line(12);
    world.say(0, "far");
    world.run(1);
    assert_eq!((world.public(7), world.public(8)), (vec!["far"], vec![]));
    world.run(100);
    assert_eq!(world.public(11), ["far"]);
    assert!(world.mesh(11).present().all(|it| it.id != id(0)));
}

#[test]
fn a_newcomer_gets_all_of_a_history_whose_author_has_gone() {
    let mut world = World::new(3).in_line(2);
    // More than one reply holds, and enough for false positives of the filter.
    let texts: Vec<String> = (0..600).map(|number| format!("{number:03}")).collect();
    for text in &texts {
        world.say(0, text);
        world.run_millis(10);
    }
    world.run(1);
    world.unlink(0, 1);
    world.run(3600);
    world.restart(1, &[2]);
    world.run(200);
    assert_eq!(world.public(2), texts);
}

#[test]
fn public_text_is_offered_for_six_hours() {
    let mut world = World::new(2);
    world.say(0, "old");
    world.run(3 * 3600);
    world.say(0, "recent");
    world.run(3 * 3600 + 10);
    world.link(0, 1);
    world.run(30);
    assert_eq!(world.public(1), ["recent"]);
    assert_eq!(world.saved(0, "public"), 1);
}

#[test]
fn a_full_history_delivers_nothing_twice() {
    let mut config = config();
    (config.max_history, config.max_seen) = (4, 2);
    let mut world = World::with(2, 1, 0.0, config).in_line(2);
    let texts: Vec<String> = (0..9).map(|number| number.to_string()).collect();
    texts.iter().for_each(|text| world.say(0, text));
    world.run(1);
    for write in world.writes(0, 1) {
        world.inject(0, 1, write);
    }
    world.run(60);
    assert_eq!(world.public(1), texts);
    assert_eq!(world.saved(1, "public"), 4);
}

#[test]
fn equal_texts_of_one_instant_are_two_messages() {
    let mut world = World::line(2);
    for _ in 0..2 {
        world.say(0, "yes");
        world.write(0, 1, "no");
    }
    world.run(1);
    assert_eq!(world.public(1), ["yes", "yes"]);
    assert_eq!(world.private(1), ["no", "no"]);
}

#[test]
fn restarts_at_any_moment_lose_and_duplicate_nothing() {
    for seed in test_support::seeds(0..8) {
        let mut world = World::with(3, seed, 0.1, config()).in_line(3);
        let mut rng = Rng::new(seed);
        let texts: Vec<String> = (0..12).map(|number| format!("{number:02}")).collect();
        for text in &texts {
            world.say(0, text);
            world.write(0, 2, text);
            world.run_millis(rng.below(300));
            let at = rng.index(3);
            world.restart(at, if at == 1 { &[0, 2] } else { &[1] });
            world.run_millis(rng.below(300));
        }
        world.run(180);
        assert_eq!(world.public(2), texts, "seed {seed}");
        assert_eq!(world.private(2), texts, "seed {seed}");
        assert_eq!(world.delivered(0), Vec::from_iter(1..=12), "seed {seed}");
        assert_eq!(world.saved(0, "outbox"), 0);
    }
}

#[test]
fn the_signature_cache_and_a_second_run_change_no_write() {
    let run = |signatures| {
        let mut config = config();
        config.signatures = signatures;
        let mut world = World::with(4, 9, 0.2, config).in_line(4);
        world.say(0, &noise(700, 1));
        world.write(0, 3, "hello");
        world.run(60);
        world.all_writes()
    };
    assert!(run(None) == run(Some(SignatureCache::default())));
}

#[test]
fn receipts_report_sending_delivery_and_reading() {
    let mut world = World::line(3);
    let sent = world.write(0, 2, "hello");
    world.run(1);
    let Some(Event::Private {
        author,
        id: wire_id,
        ..
    }) = world.events(2).last().cloned()
    else {
        panic!("{:?}", world.events(2));
    };
    assert_eq!(author.nickname, "p0");
    assert_eq!(author.fingerprint, world.mesh(0).fingerprint());
    world.command(
        2,
        Command::MarkRead {
            to: id(0),
            id: wire_id,
        },
    );
    world.run(1);
    std::assert_matches!(world.events(0),
        [.., Event::Sent { .. }, Event::Delivered { .. }, Event::Read { id, .. }] if *id == sent);
}

#[test]
fn a_client_without_capabilities_gets_no_retransmission() {
    for (capabilities, is_repeated) in [(None, false), (Some(0), true)] {
        let mut world = World::new(2);
        let mut announce = Announce::new(&identity(1), "client");
        announce.capabilities = capabilities;
        let packet = |world: &World, kind, payload| Packet::new(kind, id(1), world.now(), payload);
        let announce = packet(&world, kind::ANNOUNCE, announce.encode()).signed(&identity(1));
        world.attach(0, 1, 512);
        world.inject(1, 0, announce.encode());
        world.run(1);
        world.write(0, 1, "hello");
        world.run(1);
        let first = &world.packets(0, 1, kind::HANDSHAKE)[0];
        let (_, second) = Handshake::respond(&identity(1), [1; 32], first.payload()).unwrap();
        let second = packet(&world, kind::HANDSHAKE, second).to(id(0));
        world.inject(1, 0, second.encode());
        world.run(60);
        // The first ciphertext states the signing key.
        let copies = world.packets(0, 1, kind::ENCRYPTED).len() - 1;
        assert_eq!(copies > 1, is_repeated);
        assert_eq!(world.mesh(0).pending(), usize::from(is_repeated));
    }
}

#[test]
fn an_invalid_send_is_refused_with_its_cause() {
    let mut config = config();
    config.max_outbox_per_peer = 1;
    config.lifetime /= 24 * 60;
    let mut world = World::with(1, 1, 0.0, config);
    world.say(0, &noise(4097, 1));
    world.write(0, 1, &noise(256, 1));
    world.write(0, 0, "me");
    world.write(0, 1, "waits");
    world.write(0, 1, "no room");
    world.run(62);
    let errors = world.events(0).iter().map(|event| match event {
        Event::Refused(error) | Event::Failed { error, .. } => error,
        other => panic!("{other:?}"),
    });
    std::assert_matches!(
        errors.collect::<Vec<_>>()[..],
        [
            SendError::TooLong { limit: 4096, .. },
            SendError::TooLong { limit: 255, .. },
            SendError::ToSelf,
            SendError::OutboxFull,
            SendError::Expired,
        ]
    );
    assert_eq!((world.saved(0, "outbox"), world.saved(0, "public")), (0, 0));
}
