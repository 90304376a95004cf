//! Peers, transports and links of a world.

use std::time::Duration;

use peerglass_net::testing::Packet;
use peerglass_net::{Item, Net, PublicKey, Strangers, Tier, TransportInfo, World};

const MINUTE: Duration = Duration::from_secs(60);

fn world_with(transports: &[&str]) -> World {
    let transports = transports
        .iter()
        .map(|name| TransportInfo::new(name, Tier::Direct));
    World::with_carriers(1, transports.collect())
}

fn is_delivered(world: &mut World, from: &Net, to: PublicKey, bytes: usize) -> bool {
    let delivery = async {
        from.send(to, vec![7; bytes])
            .await
            .unwrap()
            .delivered()
            .await
    };
    world.run_within(MINUTE * 2, delivery) == Some(Ok(()))
}

#[test]
fn a_peer_uses_only_its_own_transports_also_after_a_restart() {
    let mut world = world_with(&["lan", "websocket"]);
    let packets = world.capture();
    world.open_on("alice", &["websocket"]);
    world.open_on("bob", &["lan"]);
    world.open("carol");
    let alice = world.open("alice");
    let bob = world.introduce("alice", "bob").key;
    let carol = world.introduce("alice", "carol").key;
    assert!(is_delivered(&mut world, &alice, carol, 1));
    assert!(!is_delivered(&mut world, &alice, bob, 1));
    for packet in packets.take() {
        let other = if packet.carrier == "lan" {
            "alice"
        } else {
            "bob"
        };
        assert!(packet.from != other && packet.to != other, "{packet:?}");
    }
    let metrics = world.run(alice.metrics()).unwrap().unwrap();
    assert!(metrics.contains("frames_received_total{carrier=\"websocket\"}"));
    assert!(!metrics.contains("\"lan\""));
}

#[test]
fn each_peer_has_its_own_policy_for_strangers() {
    let mut world = World::new(1);
    let [alice, _, carol] = ["alice", "bob", "carol"].map(|name| world.open(name));
    world.set_strangers("bob", Strangers::Welcome);
    let bob = world.open("bob");
    assert!(is_delivered(&mut world, &alice, alice.add(bob.card()), 1));
    assert!(!is_delivered(
        &mut world,
        &alice,
        alice.add(carol.card()),
        1
    ));
}

#[test]
fn nothing_crosses_a_cut_link_until_it_is_healed() {
    let mut world = World::new(1);
    let [alice, bob, _carol] = ["alice", "bob", "carol"].map(|name| world.open(name));
    world.cut("bob", "alice");
    let carol = world.introduce("alice", "carol").key;
    assert!(is_delivered(&mut world, &alice, carol, 1));
    while let Some(item) = world.run_within(MINUTE, bob.next()) {
        std::assert_matches!(item, Some(Item::Stranger(it)) if it.card.name == "carol");
    }
    world.introduce("alice", "bob");
    assert!(!is_delivered(&mut world, &alice, bob.key(), 1));
    world.heal("alice", "bob");
    assert!(is_delivered(&mut world, &alice, bob.key(), 1));
}

#[test]
fn a_transport_never_exceeds_its_rate() {
    let mut world = World::new(1);
    world.set_rate("lan", 2_000);
    let packets = world.capture();
    let alice = world.open("alice");
    let _bob = world.open("bob");
    let bob = world.introduce("alice", "bob").key;
    assert!(is_delivered(&mut world, &alice, bob, 20_000));
    let mut sent = 0;
    for packet in packets.take().iter().filter(|it| it.from == "alice") {
        sent += packet.bytes.len();
        assert!(sent as f64 <= packet.time.as_secs_f64() * 2_000.0 + 1.0);
    }
    assert!(sent > 20_000);
}

#[test]
fn without_discovery_peers_meet_only_at_their_addresses() {
    let mut world = world_with(&["websocket"]);
    world.set_discovery("websocket", false);
    let packets = world.capture();
    let (alice, bob) = (world.open("alice"), world.open("bob"));
    world.listen("bob", "websocket", "ws://127.0.0.1:8008");
    assert_eq!(bob.card().hints[0].address, "ws://127.0.0.1:8008");
    world.run_for(MINUTE * 2);
    assert_eq!(packets.take(), []);
    world.introduce("alice", "bob");
    assert!(is_delivered(&mut world, &alice, bob.key(), 1));
}

#[test]
fn frames_can_be_dropped_and_replayed() {
    let mut world = World::new(1);
    let (alice, bob) = (world.open("alice"), world.open("bob"));
    world.introduce("alice", "bob");
    let is_data = |packet: &Packet| packet.from == "alice" && packet.kind == "PART";
    let packets = world.capture();
    world.drop_if(is_data);
    assert!(!is_delivered(&mut world, &alice, bob.key(), 1));
    for packet in packets.take().iter().filter(|it| is_data(it)) {
        world.inject(packet);
        world.inject(packet);
    }
    let mut messages = 0;
    while let Some(item) = world.run_within(MINUTE, bob.next()) {
        messages += usize::from(matches!(item, Some(Item::Message(_))));
    }
    assert_eq!(messages, 1);
}

#[test]
fn no_time_passes_between_an_application_and_the_test_that_it_wakes() {
    let mut world = World::new(1);
    let (woken, mut wake) = tokio::sync::mpsc::unbounded_channel();
    world.start("alice", move |net| {
        let woken = woken.clone();
        async move {
            net.sleep(Duration::from_secs(10)).await;
            woken.send(()).unwrap();
        }
    });
    world.run(wake.recv()).unwrap();
    assert_eq!(world.now(), Duration::from_secs(10));
}

#[test]
fn an_introduction_survives_an_immediate_crash() {
    let mut world = World::new(1);
    let alice = world.open("alice");
    let _ = world.open("bob");
    let bob = world.introduce("alice", "bob").key;
    world.crash("bob");
    let _bob = world.open("bob");
    assert!(is_delivered(&mut world, &alice, bob, 1));
}
