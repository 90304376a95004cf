//! Requests, services, gateways, friends and discovery keep private traffic off the LAN too.

use std::sync::{Arc, Mutex};
use std::task::{Context, Poll};

use peerglass_net::discovery::{Change, Discovery};
use peerglass_net::services::{Query, Service};
use peerglass_net::{Card, Message, Request, State, Strangers, TransportFault, World};

use super::leaks::{HOUR, frames_on, pair, run_beside, secs};

#[test]
fn private_requests_and_their_answers_cause_no_frame_on_the_lan() {
    for seed in test_support::seeds(0..4) {
        let (mut world, [alice, bob]) = pair(seed);
        let wire = world.capture();
        world.trouble("tor", TransportFault::Loss(0.4), HOUR);
        world.trouble("tor", TransportFault::Cut, secs(seed % 2 * 100));
        run_beside(&mut world, &bob, async {
            for _ in 0..8 {
                let request = Request::new("topic", "body").private().timeout(secs(600));
                alice.request_with(bob.key(), request).await.unwrap();
            }
        })
        .unwrap();
        world.run_for(secs(60));
        assert_eq!(frames_on("lan", &wire), [], "seed {seed}");
    }
}

#[test]
fn private_calls_search_and_probe_on_private_paths_only() {
    for seed in test_support::seeds(0..4) {
        let (mut world, [alice, bob]) = pair(seed);
        // The record that the provider pushes is lost, so the caller has to search for it.
        world.trouble("lan", TransportFault::Cut, secs(5));
        let service = Service::new("weather", "1.0.0").unwrap().life(HOUR * 24);
        let mut server = world.run(bob.serve_with(service)).unwrap().unwrap();
        world.run_for(secs(10));
        let wire = world.capture();
        world.trouble("tor", TransportFault::Loss(0.4), HOUR);
        let query = Query::new("weather", "^1")
            .unwrap()
            .private()
            .timeout(secs(600));
        let serve = async {
            let question = server.next().await.unwrap();
            bob.sleep(secs(20)).await;
            question.answer("sunny");
        };
        let both = futures::future::join(alice.call_with(&query, "Oslo"), serve);
        world.run_within(HOUR, both).unwrap().0.unwrap();
        world.run_for(secs(60));
        assert_eq!(frames_on("lan", &wire), [], "seed {seed}");
    }
}

#[test]
fn without_a_private_transport_private_requests_and_calls_fail_at_once() {
    let mut world = World::new(1);
    let (alice, bob) = (world.open("alice"), world.open("bob"));
    world.introduce("alice", "bob");
    let request = alice.request_with(bob.key(), Request::new("a", "b").private());
    let request = world.run_within(secs(1), request).unwrap().unwrap_err();
    let query = Query::new("weather", "*").unwrap().private();
    let call = world.run_within(secs(1), alice.call_with(&query, ""));
    for error in [request.to_string(), call.unwrap().unwrap_err().to_string()] {
        assert!(error.contains("no private transport: add `tor`"), "{error}");
    }
    assert_eq!(world.run(alice.private_card()).unwrap(), Ok(None));
}

#[test]
fn friends_hold_no_private_message_and_are_not_asked() {
    let (mut world, [alice, bob]) = pair(5);
    let carol = world.open("carol");
    for net in [&alice, &bob] {
        carol.add_friend(net.card());
        net.add_friend(carol.card());
    }
    world.run_for(secs(30));
    let key = bob.key();
    world.crash("bob");
    let wire = world.capture();
    let sent = alice.send(key, Message::from("secret").private());
    let sent = world.run(sent).unwrap().unwrap();
    world.run_for(HOUR);
    std::assert_matches!(sent.state(), State::Queued | State::Sent);
    let frames = wire.take();
    assert!(
        frames
            .iter()
            .all(|frame| frame.carrier == "tor" && frame.to == "bob")
    );
}

#[test]
fn a_private_message_does_not_change_the_lan_traffic_of_a_gateway() {
    let lan_traffic = |has_message: bool| {
        let (mut world, [alice, bob]) = pair(8);
        alice.become_gateway();
        bob.use_gateway(alice.key());
        world.run_for(secs(31));
        let wire = world.capture();
        world.trouble("tor", TransportFault::Cut, secs(100));
        if has_message {
            let sent = alice.send(bob.key(), Message::from("secret").private());
            let mut sent = world.run(sent).unwrap().unwrap();
            world
                .run_within(secs(400), sent.delivered())
                .unwrap()
                .unwrap();
        }
        world.run_for(secs(600) - world.now());
        let frames = wire.take().into_iter().filter(|it| it.carrier == "lan");
        Vec::from_iter(frames.map(|it| (it.time, it.from, it.kind)))
    };
    let keepalives = lan_traffic(false);
    assert!(!keepalives.is_empty());
    assert_eq!(lan_traffic(true), keepalives);
}

#[test]
fn a_gateway_gives_no_stranger_both_cards_of_a_provider() {
    let (mut world, [gateway, bob]) = pair(9);
    let carol = world.open_on("carol", &["tor"]);
    gateway.add(carol.card());
    carol.add(world.run(gateway.private_card()).unwrap().unwrap().unwrap());
    world.set_strangers("bob", Strangers::Welcome);
    gateway.become_gateway();
    for client in [&bob, &carol] {
        client.use_gateway(gateway.key());
    }
    let service = Service::new("weather", "1.0.0").unwrap().public();
    let mut server = world.run(bob.serve_with(service)).unwrap().unwrap();
    let wire = world.capture();
    let query = Query::new("weather", "*").unwrap().trust_anyone();
    let query = query.timeout(secs(600));
    let serve = async { server.next().await.unwrap().answer("sunny") };
    let both = futures::future::join(carol.call_with(&query, "Oslo"), serve);
    world.run_within(HOUR, both).unwrap().0.unwrap();
    world.run_for(secs(60));
    // Carol would dial a private address of Bob's as soon as she learned it.
    let frames = wire.take();
    assert!(!frames.iter().any(|it| it.from == "carol" && it.to == "bob"));
    let people = world.run(carol.people()).unwrap().unwrap();
    for (key, transport) in [(gateway.key(), "tor"), (bob.key(), "lan")] {
        let contact = people.iter().find(|it| it.card.key == key).unwrap();
        let transports = Vec::from_iter(contact.card.hints.iter().map(|it| &it.carrier));
        assert_eq!(transports, [transport]);
    }
}

#[test]
fn a_contact_keeps_both_cards_over_a_restart() {
    let (mut world, [_, bob]) = pair(6);
    world.trouble("lan", TransportFault::Cut, HOUR);
    let alice = world.open("alice");
    let mut sent = world.run(alice.send(bob.key(), "hello")).unwrap().unwrap();
    run_beside(&mut world, &bob, sent.delivered())
        .unwrap()
        .unwrap();
    assert!(world.now() < secs(60));
}

/// A discovery source that reports one address, and records the cards announced to it.
struct Registry {
    is_private: bool,
    found: Option<Change>,
    cards: Arc<Mutex<Vec<Card>>>,
}

impl Discovery for Registry {
    fn poll(&mut self, _: &mut Context<'_>) -> Poll<Option<Change>> {
        Poll::Ready(self.found.take())
    }

    fn announce(&mut self, card: &Card) {
        self.cards.lock().unwrap().push(card.clone());
    }

    fn is_private(&self) -> bool {
        self.is_private
    }
}

#[test]
fn a_discovery_learns_and_supplies_only_its_own_kind_of_address() {
    for (is_private, own, other) in [(true, "tor", "lan"), (false, "lan", "tor")] {
        let (mut world, [alice, _bob]) = pair(7);
        let wire = world.capture();
        let cards = Arc::default();
        let registry = Registry {
            is_private,
            found: Some(Change::Found(world.address("bob", other).parse().unwrap())),
            cards: Arc::clone(&cards),
        };
        world.run(alice.discover(registry)).unwrap().unwrap();
        world.run_for(secs(10));
        assert_eq!(frames_on(other, &wire), []);
        let [card] = cards.lock().unwrap().clone().try_into().unwrap();
        assert_eq!(
            Vec::from_iter(card.hints.iter().map(|it| &it.carrier)),
            [own]
        );
    }
}
