//! A peer without the invitation learns nothing, and delivers nothing.

use peerglass_net::subscriptions::{Publication, Subscribe};
use peerglass_net::{State, Strangers};

use super::*;
use crate::support::contains;

#[test]
fn no_frame_shows_a_member_to_others_on_its_network() {
    for transports in [LAN, WEB] {
        let mut world = world(1);
        let packets = world.capture();
        let members =
            ["alice-member", "bob-member"].map(|name| member(&mut world, name, transports));
        world.set_group("neighbour", "another.key");
        let outsiders = ["stranger", "neighbour"].map(|name| world.open_on(name, transports));
        world.set_strangers("stranger", Strangers::Welcome);
        let address = world.address("alice-member", transports[0]);
        world.run(members[1].dial(&address)).unwrap().unwrap();
        for outsider in &outsiders {
            let error = world.run(outsider.dial(&address)).unwrap().unwrap_err();
            assert!(error.to_string().contains("the same `group`"), "{error}");
        }
        world.run_for(SECOND * 120);
        let contacts = |net: &Net| world.run(net.people()).unwrap().unwrap().len();
        let counts = Vec::from_iter(members.iter().chain(&outsiders).map(contacts));
        assert_eq!(counts, [1, 1, 0, 0]);
        for packet in packets.take() {
            let shows = |net: &Net| contains(&packet.bytes, &net.key().to_bytes());
            assert!(!contains(&packet.bytes, b"-member") && !members.iter().any(shows));
        }
    }
}

#[test]
fn a_new_invitation_shuts_out_a_member_that_has_all_cards() {
    for left_with in ["family.key", "another.key"] {
        let mut world = world(1);
        let _before = ["alice", "bob", "eve"].map(|name| member(&mut world, name, LAN));
        world.run_for(SECOND);
        let [alice, bob, eve] =
            [("alice", "new.key"), ("bob", "new.key"), ("eve", left_with)].map(|(name, group)| {
                world.set_group(name, group);
                world.open(name)
            });
        let sent = [(&alice, &bob), (&alice, &eve), (&eve, &alice)]
            .map(|(from, to)| world.run(from.send(to.key(), "hello")).unwrap().unwrap());
        world.run_for(SECOND * 120);
        let is_delivered = sent.map(|it| it.state() == State::Delivered);
        assert_eq!(is_delivered, [true, false, false]);
        let opens = [(&bob, &alice), (&alice, &eve), (&eve, &alice)].map(|(from, to)| {
            let ciphertext = world.run(from.encrypt(to.key(), "text")).unwrap().unwrap();
            world.run(to.decrypt(ciphertext)).unwrap().is_ok()
        });
        assert_eq!(opens, is_delivered);
        for net in [alice, eve] {
            assert!(world.run_within(SECOND, net.next()).is_none());
        }
    }
}

/// Starts a peer on the LAN, and collects its warnings.
fn open_in(world: &mut World, name: &str, group: &str) -> Net {
    world.set_group(name, group);
    let net = world.open_on(name, LAN);
    collect_warnings(&net);
    net
}

#[test]
fn what_is_published_under_another_invitation_never_reaches_an_earlier_member() {
    let mut world = world(1);
    let subscribe = |world: &mut World, name, group| {
        let net = open_in(world, name, group);
        let all = net.subscribe(Subscribe::new("news").durable("all"));
        world.run(all).unwrap().unwrap()
    };
    let publish = |world: &mut World, group, text| {
        let alice = open_in(world, "alice", group);
        world.run_for(SECOND * 10);
        let copies = world.run(alice.publish("news", text)).unwrap().unwrap();
        world.run_for(SECOND * 120);
        (copies, WARNINGS.take())
    };
    let [_, eve] = ["bob", "eve"].map(|name| subscribe(&mut world, name, "old.key"));
    assert_eq!(publish(&mut world, "old.key", "for all"), (2, vec![]));
    world.crash("alice");
    let bob = subscribe(&mut world, "bob", "new.key");
    world.run_for(SECOND * 10);
    WARNINGS.take();
    for _restart in 0..2 {
        let (copies, warnings) = publish(&mut world, "new.key", "secret");
        assert_eq!((copies, warnings.len()), (1, 1), "{warnings:?}");
        assert!(warnings[0].contains("1 of its contacts"), "{warnings:?}");
    }
    assert_eq!(publish(&mut world, "old.key", "again").0, 1);
    assert_eq!(read(&mut world, &eve), ["for all", "again"]);
    assert_eq!(read(&mut world, &bob), ["for all", "secret", "secret"]);
}

#[test]
fn what_a_member_misses_until_it_has_the_new_invitation_is_counted() {
    let mut world = world(1);
    let subscribe = |world: &mut World, net: &Net, options: Subscribe| {
        world.run(net.subscribe(options)).unwrap().unwrap()
    };
    let shared = || Subscribe::new("news").durable("shared").queue("readers");
    let [_alice, bob, carol] =
        ["alice", "bob", "carol"].map(|it| open_in(&mut world, it, "old.key"));
    let _before = [
        subscribe(&mut world, &bob, Subscribe::new(">").durable("all")),
        subscribe(&mut world, &bob, shared()),
        subscribe(&mut world, &carol, shared()),
    ];
    world.run_for(SECOND * 10);
    world.crash("bob");
    let alice = open_in(&mut world, "alice", "new.key");
    world.run_for(SECOND * 10);
    let publish = |world: &mut World, publication: Publication| {
        let copies = world.run(alice.publish_with(publication)).unwrap().unwrap();
        let drained = world.run(alice.drain()).unwrap().unwrap();
        (copies, Vec::from_iter(drained.missed().clone()))
    };
    let news = || Publication::new("news", "text");
    let missed = |count: u64| vec![("former_member", count)];
    WARNINGS.take();
    assert_eq!(publish(&mut world, news()), (0, missed(2)));
    let warnings = WARNINGS.take();
    let is_named = |line: &String| line.contains("reason=former_member count=2");
    assert!(warnings.iter().any(is_named), "{warnings:?}");
    assert_eq!(publish(&mut world, news().transient()), (0, missed(4)));
    let _carol = open_in(&mut world, "carol", "new.key");
    world.run_for(SECOND * 10);
    assert_eq!(publish(&mut world, news()), (1, missed(5)));
    let _bob = open_in(&mut world, "bob", "new.key");
    world.run_for(SECOND * 10);
    assert_eq!(publish(&mut world, news()), (2, missed(5)));
}

#[test]
fn a_member_that_hears_only_another_group_is_warned_once() {
    let mut world = world(1);
    let _family = ["alice", "bob"].map(|name| open_in(&mut world, name, "family.key"));
    world.run_for(SECOND * 10);
    let _carol = open_in(&mut world, "carol", "famliy.key");
    world.run_for(SECOND * 300);
    let warnings = WARNINGS.take();
    assert!(
        warnings.len() == 1 && warnings[0].contains("mistyped"),
        "{warnings:?}"
    );
}
