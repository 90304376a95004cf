//! Forwarding through gateways: kinds of traffic, route selection and overhead.

use std::time::Duration;

use peerglass_net::transports::{Hub, WebSocket};
use peerglass_net::{Message, Settings, State, Strangers, TransportFault};

use super::site::{LAN, RADIO, RATE, Site, WEB, secs};
use crate::support::deliver;

fn pattern(length: usize) -> Vec<u8> {
    (0..length).map(|at| (at % 251) as u8).collect()
}

#[test]
fn messages_requests_and_broadcasts_cross_from_websocket_to_bluetooth_and_back() {
    let mut site = Site::bridge(1, WEB, RADIO);
    let wire = site.world.capture();
    for (from, to) in [("alice", "bob"), ("bob", "alice")] {
        assert!(site.delivers((from, to), "a secret", secs(3)));
        let net = site.net(from);
        let key = site.key(to);
        let answer = site.run(3, net.request(key, "ask", "a question"));
        assert_eq!(answer.unwrap(), "answer");
        assert_eq!(site.run(1, net.broadcast("news", "to all")), Ok(2));
        site.wait(3);
        assert_eq!(
            site.bodies(to),
            [&b"a secret"[..], b"a question", b"to all"]
        );
    }
    assert_eq!(site.topics("carol"), ["news", "news"]);
    let is_plain = |bytes: &[u8]| bytes.windows(8).any(|part| part == b"a secret");
    assert!(!wire.take().iter().any(|packet| is_plain(&packet.bytes)));
    site.world.check().unwrap();
}

#[test]
fn a_large_message_is_refragmented_and_paced_for_the_slow_link() {
    let mut site = Site::bridge(2, WEB, RADIO);
    let wire = site.world.capture();
    let body = pattern(40_000);
    let ideal = body.len() as u64 / RATE;
    assert!(site.delivers(
        ("alice", "bob"),
        Message::new(body.clone()),
        secs(ideal * 2)
    ));
    site.wait(1);
    assert_eq!(site.bodies("bob"), std::slice::from_ref(&body));
    let mut radio = wire.take();
    radio.retain(|packet| packet.carrier == "bluetooth");
    assert!(radio.iter().all(|packet| packet.bytes.len() <= 1_200));
    let bytes: usize = radio.iter().map(|packet| packet.bytes.len()).sum();
    assert!(bytes < body.len() * 7 / 4, "{bytes} bytes on the radio");
}

#[test]
fn loss_and_duplication_on_both_links_lose_and_double_nothing() {
    let mut site = Site::bridge(3, WEB, LAN);
    for transport in ["websocket", "lan"] {
        site.world
            .trouble(transport, TransportFault::Loss(0.2), secs(3600));
        site.world
            .trouble(transport, TransportFault::Doubles(0.2), secs(3600));
    }
    let mut bodies: Vec<_> = (0..20).map(|number| pattern(1 + number * 400)).collect();
    for body in &bodies {
        let message = Message::new(body.clone());
        assert!(site.delivers(("alice", "bob"), message, secs(600)));
    }
    site.wait(1);
    bodies.sort();
    assert_eq!(site.bodies("bob"), bodies);
}

#[test]
fn a_route_has_at_most_four_gateways() {
    let mut site = Site::new(4);
    let chain = ["g1", "g2", "g3", "g4", "g5"];
    chain.iter().for_each(|name| drop(site.gateway(name, LAN)));
    chain.windows(2).for_each(|two| site.link(two[0], two[1]));
    for (name, gateway) in [("alice", "g1"), ("near", "g4"), ("far", "g5")] {
        site.start(name, LAN);
        site.attach(name, gateway);
    }
    site.acquaint("alice", "near");
    site.acquaint("alice", "far");
    assert!(site.delivers(("alice", "near"), "hello", secs(2)));
    assert!(!site.delivers(("alice", "far"), "hello", secs(30)));
    assert_eq!(site.hops("alice", "near"), [4]);
    assert!(site.hops("alice", "far").is_empty());
}

#[test]
fn the_route_with_the_lowest_measured_delay_is_taken_though_it_is_longer() {
    let mut site = Site::new(5);
    let both = [LAN, WEB].concat();
    site.gateway("short", LAN);
    site.gateway("one", WEB);
    site.gateway("two", WEB);
    site.link("one", "two");
    for (name, gateway) in [("alice", "one"), ("bob", "two")] {
        site.start(name, &both);
        site.attach(name, gateway);
        site.attach(name, "short");
    }
    site.acquaint("alice", "bob");
    site.wait(5);
    assert_eq!(site.hops("alice", "bob"), [1, 2]);
    let delay = TransportFault::Delay(Duration::from_millis(300));
    site.world.trouble("lan", delay, secs(3600));
    site.wait(60);
    assert_eq!(site.hops("alice", "bob"), [2, 1]);
    let mut counts = Vec::new();
    for _ in 0..2 {
        for _ in 0..10 {
            assert!(site.delivers(("alice", "bob"), "hello", secs(2)));
        }
        counts.push(site.forwarded("short"));
    }
    assert_eq!(counts[0], counts[1]);
}

#[test]
fn a_direct_path_wins_even_if_it_is_slow_and_a_route_replaces_it_when_it_fails() {
    let mut site = Site::new(6);
    site.gateway("carol", LAN);
    for name in ["alice", "bob"] {
        site.start(name, &[LAN, RADIO].concat());
        site.attach(name, "carol");
    }
    site.world.drop_if(|packet| {
        packet.carrier == "lan" && packet.from != "carol" && packet.to != "carol"
    });
    site.world.introduce("alice", "bob");
    site.wait(10);
    let before = site.forwarded("carol");
    assert!(site.delivers(("alice", "bob"), "direct", secs(2)));
    assert_eq!(site.forwarded("carol"), before);
    site.world.cut("alice", "bob");
    assert!(site.delivers(("alice", "bob"), "routed", secs(10)));
}

#[test]
fn only_clients_are_advertised_and_only_while_they_allow_it() {
    let mut site = Site::bridge(7, WEB, LAN);
    site.start("dave", LAN);
    site.world.introduce("dave", "carol");
    site.world.introduce("dave", "alice");
    assert!(!site.delivers(("alice", "dave"), "hello", secs(30)));
    assert!(!site.delivers(("dave", "alice"), "hello", secs(30)));
    assert!(site.hops("alice", "dave").is_empty());

    site.net("dave").use_gateway(site.key("carol"));
    site.wait(1);
    assert_eq!(site.bodies("dave"), [b"hello"]);
    site.net("dave").leave_gateway(site.key("carol"));
    site.net("carol").remove(site.key("bob"));
    site.wait(1);
    let alice = site.net("alice");
    assert_eq!(site.run(1, alice.routes()), Ok(Vec::new()));
    site.net("carol").stop_gateway();
    site.wait(1);
    assert_eq!(site.metric("alice", "gateways_up"), 0);
}

#[test]
fn a_private_message_never_enters_a_gateway() {
    let mut site = Site::new(8);
    site.gateway("carol", &["tor"]);
    for name in ["alice", "bob"] {
        site.start(name, &["tor"]);
        site.attach(name, "carol");
    }
    site.acquaint("alice", "bob");
    assert!(site.delivers(("alice", "bob"), "plain", secs(30)));
    site.wait(10);
    let before = site.forwarded("carol");
    let sent = site.send("alice", "bob", Message::from("private").private());
    site.wait(120);
    assert_eq!(
        (sent.state(), site.forwarded("carol")),
        (State::Queued, before)
    );
    site.world.heal("alice", "bob");
    site.wait(120);
    assert_eq!(sent.state(), State::Delivered);
    assert_eq!(site.forwarded("carol"), before);
}

#[test]
fn advertisements_take_a_few_percent_of_a_slow_link_however_much_changes() {
    let mut site = Site::bridge(9, WEB, RADIO);
    let wire = site.world.capture();
    let carol = site.key("carol");
    let share = |site: &mut Site, is_flapping: bool| {
        drop(wire.take());
        for _ in 0..150 {
            site.net("alice").use_gateway(carol);
            site.wait(2);
            if is_flapping {
                site.net("alice").leave_gateway(carol);
            }
            site.wait(2);
        }
        let mut sent = wire.take();
        sent.retain(|packet| packet.carrier == "bluetooth" && packet.kind != "HERE");
        let bytes: usize = sent.iter().map(|packet| packet.bytes.len()).sum();
        bytes as f64 / (600 * RATE) as f64
    };
    let idle = share(&mut site, false);
    let busy = share(&mut site, true);
    assert!(idle < 0.011 && busy < 0.04, "{idle}, {busy}");
}

#[test]
fn a_peer_without_gateways_has_no_trace_of_them() {
    let mut site = Site::new(10);
    let alice = site.start("alice", LAN);
    let metrics = site.run(1, alice.metrics()).unwrap();
    assert!(!metrics.contains("gateway") && !metrics.contains("routes"));
}

#[tokio::test]
async fn a_gateway_from_a_settings_file_links_real_transports_and_writes_nothing_per_frame() {
    let folder = tempfile::tempdir().unwrap();
    let hub = Hub::default();
    let file = |name: &str| folder.path().join(name);
    let settings = |name: &str, text: &str| {
        std::fs::write(file(name), text).unwrap();
        Settings::read(&file(name)).unwrap()
    };
    let text = "carriers = ['websocket']\nwebsocket.listen = '127.0.0.1:0'\ngateway.forward = true";
    let carol = settings("carol.toml", text).strangers(Strangers::Welcome);
    let carol = carol.carrier(hub.plug()).start().await.unwrap();
    let text = format!("gateway.use = ['{}']", carol.key());
    let alice = settings("alice.toml", &text).carrier(WebSocket::new());
    let bob = settings("bob.toml", &text).carrier(hub.plug());
    let (alice, bob) = (alice.start().await.unwrap(), bob.start().await.unwrap());
    for (net, other) in [(&alice, &bob), (&bob, &alice)] {
        net.add(carol.card());
        net.add(other.card());
    }
    alice.reach(bob.key(), secs(60)).await.unwrap();

    let before = std::fs::read(file("carol.db")).unwrap();
    for length in [1, 100_000] {
        deliver(&alice, &bob, pattern(length)).await;
    }
    assert!(std::fs::read(file("carol.db")).unwrap() == before);
}
