//! Behaviour of the network when all peers are honest.

use core::time::Duration;
use std::collections::BTreeSet;

use peerglass_core::{Peer, Time};
use peerglass_mix::{Config, Event, Kind, MAX_BODY, Problem, Reason};

use crate::support::{EPOCH, LINK, TRAFFIC, World};

fn with_cover(config: &mut Config) {
    (config.loop_cover, config.drop_cover) = (true, true);
}

#[test]
fn a_message_crosses_one_mix_of_each_layer_with_the_delays_that_its_sender_drew() {
    let mut world = World::new(6, |_| {});
    let [alice, bob, _] = world.clients;
    let [first, second] = world.providers;
    world.send(alice, bob, &[7; MAX_BODY]);
    world.send(alice, bob, &[7; MAX_BODY + 1]);
    world.run(5);
    assert_eq!(
        world.received(bob),
        [(world.net.address(alice), vec![7; MAX_BODY])]
    );
    assert_eq!(world.dropped(alice, Reason::TooLong), 1);

    let Some((left, Event::Sent { route, delays, .. })) = world.events(alice).last() else {
        panic!("{:?}", world.events(alice));
    };
    let layers = world.sim.config().directory.layers(0);
    assert!(
        layers
            .iter()
            .zip(route)
            .all(|(layer, mix)| layer.contains(mix))
    );
    let packets = world.packets();
    let path: Vec<Peer> = packets.iter().map(|it| it.to).collect();
    assert_eq!(path, [first, route[0], route[1], route[2], second, bob]);
    let ids: BTreeSet<_> = packets.iter().map(|it| it.message.packet_id()).collect();
    assert_eq!(
        ids.len(),
        5,
        "only the sender's provider leaves a packet as it is"
    );
    let (arrived, _) = world.events(bob).last().unwrap();
    assert_eq!(
        arrived.since(*left),
        delays.iter().sum::<Duration>() + LINK * 6
    );
}

#[test]
fn the_same_seed_gives_the_same_bytes() {
    let run = || {
        let mut world = World::new(3, with_cover);
        world.command(
            world.clients[0],
            world.net.address(world.clients[1]),
            b"hi",
            true,
        );
        world.run(1);
        assert!(world.packets().len() > 20);
        world.seen()
    };
    assert!(run() == run());
}

/// Returns whether samples pass the Kolmogorov-Smirnov test for an exponential, at 0.1 %.
fn is_exponential(mut samples: Vec<Duration>, mean: Duration) -> bool {
    samples.sort();
    let count = samples.len() as f64;
    let mut distances = samples.iter().zip(0..).map(|(sample, rank)| {
        let expected = 1.0 - (-sample.div_duration_f64(mean)).exp();
        (expected - f64::from(rank) / count).abs()
    });
    count > 100.0 && distances.all(|distance| distance < 1.95 / count.sqrt())
}

#[test]
fn busy_and_idle_clients_send_at_the_same_poisson_rate_and_mixes_delay_exponentially() {
    let mut world = World::new(3, with_cover);
    let [busy, idle, third] = world.clients;
    world.crash(third);
    (0..60).for_each(|_| world.send(busy, idle, b"news"));
    world.run(30);
    assert_eq!(world.received(idle).len(), 60);
    assert_eq!(world.sent(idle, Kind::Payload), 0);

    // Messages or drop cover, and loops: 4 + 1 packets a second.
    let interval = Duration::from_millis(200);
    for client in [busy, idle] {
        let events = world.events(client);
        let sent = events
            .iter()
            .filter(|(_, it)| matches!(it, Event::Sent { .. }));
        let times: Vec<Time> = sent.map(|(at, _)| *at).collect();
        let gaps = times.windows(2).map(|pair| pair[1].since(pair[0]));
        assert!(is_exponential(gaps.collect(), interval), "{client}");
        let back = events
            .iter()
            .filter(|(_, it)| matches!(it, Event::LoopReturned { .. }));
        assert!((15..=world.sent(client, Kind::Loop)).contains(&back.count()));
    }
    let delays = world
        .events(Peer(0))
        .iter()
        .filter_map(|(_, event)| match event {
            Event::Mixed { delay, .. } => Some(*delay),
            _ => None,
        });
    let delays: Vec<Duration> = delays.collect();
    assert!(is_exponential(delays.clone(), TRAFFIC.delay));
    assert!(!is_exponential(delays, TRAFFIC.delay * 2));
    assert!(
        world
            .providers
            .iter()
            .all(|peer| world.dropped(*peer, Reason::Cover) > 50)
    );
}

#[test]
fn a_hidden_sender_gets_any_number_of_replies_under_one_pseudonym_for_each_receiver() {
    let mut world = World::new(3, |_| {});
    let [alice, bob, carol] = world.clients;
    for to in [bob, bob, carol] {
        world.command(alice, world.net.address(to), &[1; MAX_BODY], true);
    }
    world.run(5);
    let at_bob = world.received(bob);
    let at_carol = world.received(carol);
    let pseudonym = at_bob[0].0;
    assert_eq!((pseudonym.provider(), at_bob[1].0), (None, pseudonym));
    assert_ne!(at_carol[0].0, pseudonym);
    assert_eq!(pseudonym.to_string().parse(), Ok(pseudonym));

    (0..20).for_each(|number| world.command(bob, pseudonym, &[number], false));
    world.command(carol, pseudonym, b"not mine", false);
    world.run(25);
    let mut replies = world.received(alice);
    replies.sort_by_key(|(_, body)| body[0]);
    let expected: Vec<_> = (0..20)
        .map(|number| (world.net.address(bob), vec![number]))
        .collect();
    assert_eq!(replies, expected);
    assert!(world.sent(alice, Kind::ReplyBlocks) >= 4);
}

#[test]
fn a_hidden_sender_replaces_its_reply_blocks_when_a_node_restarts_and_only_then() {
    let mut world = World::new(3, |_| {});
    let [alice, bob, _] = world.clients;
    world.command(alice, world.net.address(bob), b"question", true);
    // The nodes publish their descriptors again.
    world.run(25);
    assert_eq!(world.sent(alice, Kind::ReplyBlocks), 0);

    let (pseudonym, _) = world.received(bob)[0];
    for (count, node) in (1..).zip([Peer(0), world.providers[1]]) {
        world.crash(node);
        world.restart(node, true);
        world.run(15);
        world.command(bob, pseudonym, b"answer", false);
        world.run(4);
        assert_eq!(world.received(alice).len(), count, "{node}");
    }
}

#[test]
fn replies_that_lack_a_block_wait_without_keeping_other_messages_out() {
    let mut world = World::new(3, |config| config.queue = 2);
    let [alice, bob, _] = world.clients;
    let to_bob = world.net.address(bob);
    world.command(alice, to_bob, b"first", true);
    // The blocks expire with their keys.
    world.run(EPOCH.as_secs() * 2);
    let (pseudonym, _) = world.received(bob)[0];
    world.command(bob, pseudonym, b"pushed out", false);
    world.command(bob, pseudonym, b"late", false);
    world.send(bob, bob, b"other");
    world.run(5);
    assert_eq!(
        (world.sent(bob, Kind::Reply), world.received(bob).len()),
        (0, 2)
    );

    world.command(alice, to_bob, b"second", true);
    world.run(5);
    assert_eq!(world.received(alice), [(to_bob, b"late".to_vec())]);
}

#[test]
fn messages_arrive_across_epochs_and_new_layers() {
    let mut world = World::new(6, |_| {});
    let [alice, bob, _] = world.clients;
    // Each burst is in flight when an epoch ends or a key is deleted.
    for half in 1..=6 {
        world
            .sim
            .run_until(Time::ZERO + EPOCH * half / 2 - Duration::from_millis(500));
        (0..5).for_each(|_| world.send(alice, bob, b"tick"));
    }
    world.run(10);
    assert_eq!(world.received(bob).len(), 30);
}

#[test]
fn a_mailbox_keeps_a_bounded_number_of_packets_while_its_owner_is_offline() {
    let mut world = World::new(3, |config| config.mailbox = 3);
    let [alice, bob, _] = world.clients;
    world.crash(bob);
    world.run(15);
    (0..5).for_each(|_| world.send(alice, bob, b"waiting"));
    world.run(10);
    assert_eq!(world.status(alice).anonymity_set, 2);
    world.restart(bob, true);
    world.run(1);
    assert_eq!(world.received(bob).len(), 3);
    assert_eq!(
        world.providers.map(|it| world.dropped(it, Reason::Full)),
        [2, 0]
    );
}

#[test]
fn messages_wait_and_cover_goes_on_while_the_anonymity_set_is_small() {
    let mut world = World::new(3, |config| {
        (config.min_anonymity_set, config.loop_cover) = (3, true)
    });
    let [alice, bob, carol] = world.clients;
    world.run(10);
    assert_eq!(
        (
            world.status(alice).anonymity_set,
            world.status(alice).problem
        ),
        (3, None)
    );
    world.crash(carol);
    world.run(20);
    let problem = world.status(alice).problem;
    let loops = world.sent(alice, Kind::Loop);
    std::assert_matches!(
        problem,
        Some(Problem::SmallAnonymitySet {
            size: 2,
            needed: 3,
            ..
        })
    );

    world.send(alice, bob, b"later");
    world.run(5);
    assert_eq!(world.sent(alice, Kind::Payload), 0);
    assert!(world.sent(alice, Kind::Loop) > loops);
    world.restart(carol, true);
    world.run(10);
    assert_eq!(world.received(bob).len(), 1);
}

#[test]
fn routes_avoid_a_dead_mix_and_nothing_is_sent_without_a_majority_or_with_an_empty_layer() {
    let mut world = World::new(6, |config| config.refresh = Duration::from_secs(1));
    let [alice, bob, _] = world.clients;
    let layers = world.sim.config().directory.layers(0);
    let try_without = |world: &mut World, dead: &[Peer]| {
        dead.iter().for_each(|mix| world.crash(*mix));
        world.run(5);
        let before = world.sent(alice, Kind::Payload);
        (0..3).for_each(|_| world.send(alice, bob, b"hi"));
        world.run(3);
        let outcome = (
            world.status(alice).problem,
            world.sent(alice, Kind::Payload) - before,
        );
        dead.iter().for_each(|mix| world.restart(*mix, true));
        world.run(4);
        outcome
    };
    assert_eq!(
        try_without(&mut world, &[layers[0][0], layers[1][0]]),
        (None, 3)
    );
    for dead in [&layers[2][..], &layers.each_ref().map(|layer| layer[0])] {
        let outcome = try_without(&mut world, dead);
        std::assert_matches!(outcome, (Some(Problem::TooFewMixes { listed: 6, .. }), 0));
    }
    assert_eq!(world.received(bob).len(), 9);
}

#[test]
fn a_client_reports_a_dead_provider_and_returns_with_it() {
    let mut world = World::new(3, |_| {});
    let [alice, bob, _] = world.clients;
    let provider = world.providers[1];
    world.crash(provider);
    world.run(10);
    assert_eq!(world.status(alice).problem, Some(Problem::NoProvider));
    world.send(alice, bob, b"kept");
    world.restart(provider, true);
    world.run(5);
    assert_eq!(world.received(bob).len(), 1);
}
