//! Members that restart, sleep or leave for good.

mod expiry;
mod friends;

use std::collections::BTreeSet;

use peerglass_net::subscriptions::Subscribe;
use peerglass_net::{Item, State};

use super::*;

/// A group whose members reach the hub, and not each other.
struct Star {
    world: World,
    hub: Net,
    names: BTreeSet<&'static str>,
}

impl Star {
    fn new() -> Self {
        Self::with(Config::default())
    }

    fn with(config: Config) -> Self {
        let mut world = world_with(1, config);
        let hub = member(&mut world, "hub", WEB);
        let names = BTreeSet::new();
        Self { world, hub, names }
    }

    fn join(&mut self, name: &'static str) -> Net {
        let net = member(&mut self.world, name, WEB);
        self.names.insert(name);
        for other in self.names.iter().filter(|other| **other != name) {
            self.world.cut(name, other);
        }
        let address = self.world.address("hub", "websocket");
        self.world.run(net.dial(&address)).unwrap().unwrap();
        net
    }

    fn join_with(&mut self, name: &'static str, options: Subscribe) -> Subscriber {
        let net = self.join(name);
        subscribe(&mut self.world, &net, options)
    }
}

fn durable() -> Subscribe {
    Subscribe::new("order").durable("all")
}

fn worker() -> Subscribe {
    let member = Subscribe::new("cake").queue("bakers");
    member.durable("cakes").prefetch(1)
}

fn subscribe(world: &mut World, net: &Net, options: Subscribe) -> Subscriber {
    world.run(net.subscribe(options)).unwrap().unwrap()
}

/// Publishes ten orders a second, and returns their texts.
fn publish(world: &mut World, net: &Net, count: usize) -> Vec<String> {
    let texts = Vec::from_iter((0..count).map(|it| it.to_string()));
    for text in &texts {
        world
            .run(net.publish("order", text.clone()))
            .unwrap()
            .unwrap();
        world.run_for(SECOND / 10);
    }
    texts
}

/// Publishes once, and returns the number of copies.
fn copies(world: &mut World, net: &Net) -> usize {
    world.run(net.publish("order", "one")).unwrap().unwrap()
}

fn warnings_at_close(world: &mut World, net: Net) -> String {
    collect_warnings(&net);
    world.run(net.close()).unwrap();
    WARNINGS.take().concat()
}

fn read_later(world: &mut World, subscriber: &Subscriber) -> Vec<String> {
    world.run_for(SECOND * 60);
    read(world, subscriber)
}

#[test]
fn a_member_whose_connection_to_the_hub_has_closed_gets_no_turns_after_two_round_trips() {
    let mut star = Star::new();
    let shop = star.join("shop");
    let [lives, _dies] =
        ["lives", "dies"].map(|name| star.join_with(name, Subscribe::new("order").queue("bakers")));
    let world = &mut star.world;
    publish(world, &shop, 4);
    world.run_for(SECOND * 2);
    assert_eq!(read(world, &lives).len(), 2);
    world.crash("dies");
    world.run_for(Duration::from_millis(120));
    let orders = publish(world, &shop, 20);
    assert_eq!(read_later(world, &lives), orders);
}

#[test]
fn a_member_that_has_expired_makes_no_publication_fail() {
    let mut star = Star::new();
    let life = SECOND * 3600;
    star.world
        .configure("hub", |config| (config.life, config.each) = (life, 20));
    let guest = star.join("guest");
    let _room = subscribe(&mut star.world, &guest, durable());
    star.world.run_for(SECOND * 10);
    star.world.run(guest.close()).unwrap();
    star.world.run_for(life * 2);
    let room = star.join_with("bob", durable());
    let orders = publish(&mut star.world, &star.hub, 30);
    assert_eq!(read_later(&mut star.world, &room), orders);
}

#[test]
fn replacing_a_member_moves_its_messages_and_counts_its_publications() {
    let mut star = Star::new();
    let [shop, old] = ["shop", "old"].map(|name| star.join(name));
    let _archive = subscribe(&mut star.world, &old, durable());
    star.world.crash("old");
    publish(&mut star.world, &shop, 3);
    let _sent = star
        .world
        .run(shop.send(old.key(), "call me"))
        .unwrap()
        .unwrap();
    let new = star.join("new");
    let archive = subscribe(&mut star.world, &new, durable());
    shop.replace(old.key(), new.card());
    assert!(read_later(&mut star.world, &archive).is_empty());
    let item = star.world.run_within(SECOND, new.next()).flatten();
    std::assert_matches!(item, Some(Item::Message(it)) if it.text() == Some("call me"));
    let drained = star.world.run_within(SECOND, shop.drain());
    assert_eq!(*drained.unwrap().unwrap().missed(), [("ended", 3)].into());
}

#[test]
fn a_newcomer_publishes_to_a_durable_subscriber_that_is_restarting() {
    let mut star = Star::new();
    let _screen = subscribe(&mut star.world, &star.hub, Subscribe::new("order"));
    let _archive = star.join_with("archive", durable());
    star.world.run_for(SECOND * 3600);
    star.world.crash("archive");
    star.world.run_for(SECOND);
    let till = star.join("till");
    let orders = publish(&mut star.world, &till, 5);
    star.world.run_for(SECOND * 9);
    let archive = star.join_with("archive", durable());
    assert_eq!(read_later(&mut star.world, &archive), orders);
}

#[test]
fn a_newcomer_publishes_to_a_durable_subscriber_whose_link_stalls() {
    let mut star = Star::new();
    let _screen = subscribe(&mut star.world, &star.hub, Subscribe::new("order"));
    let archive = star.join_with("archive", durable());
    let _idle = star.join("idle");
    star.world.run_for(SECOND * 60);
    star.world.partition(&["archive"], SECOND * 5);
    let till = star.join("till");
    let orders = publish(&mut star.world, &till, 1);
    assert_eq!(read_later(&mut star.world, &archive), orders);
}

#[test]
fn passing_members_do_not_evict_a_sleeping_subscriber() {
    let world = &mut world(1);
    let join = |world: &mut World, name: &str| {
        let net = member(world, name, LAN);
        net.limit_contacts(4);
        world.run_for(SECOND);
        net
    };
    let [server, laptop] = ["server", "laptop"].map(|name| join(world, name));
    let _archive = subscribe(world, &laptop, durable());
    world.run(laptop.close()).unwrap();
    let orders = publish(world, &server, 10);
    for number in 0..8 {
        let job = join(world, &format!("job{number}"));
        world.run(job.close()).unwrap();
        world.run_for(SECOND * 59);
    }
    assert!(world.run(server.people()).unwrap().unwrap().len() <= 4);
    let laptop = join(world, "laptop");
    let archive = subscribe(world, &laptop, durable());
    assert_eq!(read_later(world, &archive), orders);
}

#[test]
fn members_that_never_meet_exchange_everything_through_a_friend_that_has_not_added_them() {
    let mut star = Star::new();
    let bob = star.join("bob");
    let to = bob.key();
    star.world.run(bob.close()).unwrap();
    let carol = star.join("carol");
    let _archive = subscribe(&mut star.world, &carol, durable());
    star.world.run(carol.close()).unwrap();

    let alice = star.join("alice");
    alice.add_friend(star.hub.card());
    let orders = publish(&mut star.world, &alice, 50);
    star.world.run(alice.send(to, "call me")).unwrap().unwrap();
    star.world.run(alice.close()).unwrap();

    let archive = star.join_with("carol", durable());
    assert_eq!(read_later(&mut star.world, &archive), orders);
    let bob = star.join("bob");
    assert!(
        star.world
            .run_within(SECOND * 5, bob.next())
            .flatten()
            .is_some()
    );
    star.world.run(bob.close()).unwrap();
    star.world.crash("carol");
    let alice = star.join("alice");
    let drained = star.world.run_within(SECOND * 10, alice.drain());
    assert!(drained.unwrap().unwrap().missed().is_empty());
}

#[test]
fn records_of_many_pages_reach_a_newcomer_before_its_first_publication() {
    let mut star = Star::new();
    let names = ["a", "b", "c", "d", "e", "f"];
    for name in names {
        let net = star.join(name);
        let long = (0..8).map(|it| Subscribe::new("x".repeat(250)).durable(it.to_string()));
        for options in long.chain([durable()]) {
            drop(subscribe(&mut star.world, &net, options));
        }
        star.world.crash(name);
    }
    let till = member(&mut star.world, "till", WEB);
    till.add(star.hub.card());
    let copies = star.world.run(till.publish("order", "first"));
    assert_eq!(copies.unwrap().unwrap(), names.len());
}

#[test]
fn a_removed_member_comes_back_when_it_is_heard_and_not_with_an_old_record() {
    let mut star = Star::new();
    let [shop, guest] = ["shop", "guest"].map(|name| star.join(name));
    let _room = subscribe(&mut star.world, &guest, durable());
    star.world.crash("guest");
    star.world.run_for(SECOND);
    shop.remove(guest.key());
    star.world.run(shop.close()).unwrap();
    let shop = star.join("shop");
    star.world.run_for(SECOND * 700);
    assert_eq!(copies(&mut star.world, &shop), 0);
    let _room = star.join_with("guest", durable());
    assert_eq!(copies(&mut star.world, &shop), 1);
}

#[test]
fn the_end_of_a_subscription_reaches_a_publisher_that_was_away() {
    let mut star = Star::new();
    let [shop, guest] = ["shop", "guest"].map(|name| star.join(name));
    let _room = subscribe(&mut star.world, &guest, durable());
    star.world.run(shop.close()).unwrap();
    star.world.run(guest.unsubscribe("all")).unwrap().unwrap();
    star.world.run(guest.close()).unwrap();
    let shop = star.join("shop");
    assert_eq!(copies(&mut star.world, &shop), 0);
}

/// Returns a group in which `bob` has subscribed and crashed, and `alice` has the hub as a friend.
fn with_friend(options: &[Subscribe]) -> (Star, Net) {
    let mut star = Star::new();
    let [alice, bob] = ["alice", "bob"].map(|name| star.join(name));
    alice.add_friend(star.hub.card());
    let _open = Vec::from_iter(
        options
            .iter()
            .map(|it| subscribe(&mut star.world, &bob, it.clone())),
    );
    star.world.crash("bob");
    (star, alice)
}

#[test]
fn what_a_friend_holds_is_encrypted_again_under_a_new_invitation() {
    let (Star { mut world, .. }, alice) = with_friend(&[durable()]);
    let start = |world: &mut World, name, group| {
        world.set_group(name, group);
        let net = world.open_on(name, WEB);
        world.run_for(SECOND * 10);
        net
    };
    let _hub = start(&mut world, "hub", "family.key");
    let orders = publish(&mut world, &alice, 30);
    world.run_for(SECOND * 30);
    let _members = ["hub", "alice"].map(|name| start(&mut world, name, "new.key"));
    world.crash("alice");
    let bob = start(&mut world, "bob", "new.key");
    let archive = subscribe(&mut world, &bob, durable());
    assert_eq!(read_later(&mut world, &archive), orders);
}

#[test]
fn a_friend_that_starts_once_with_a_wrong_invitation_keeps_what_it_holds() {
    let (mut star, alice) = with_friend(&[durable()]);
    let orders = publish(&mut star.world, &alice, 3);
    star.world.run_for(SECOND * 30);
    star.world.crash("alice");
    for group in ["famliy.key", "family.key"] {
        star.world.set_group("hub", group);
        star.hub = star.world.open_on("hub", WEB);
        star.world.run_for(SECOND * 10);
    }
    let archive = star.join_with("bob", durable());
    assert_eq!(read_later(&mut star.world, &archive), orders);
}

#[test]
fn a_copy_that_has_lapsed_on_its_way_to_a_friend_holds_up_no_other() {
    let (mut star, alice) = with_friend(&[Subscribe::new("status"), durable()]);
    star.world.run_for(SECOND);
    star.world.crash("hub");
    star.world
        .run(alice.publish("status", "typing"))
        .unwrap()
        .unwrap();
    let orders = publish(&mut star.world, &alice, 2);
    star.world.run_for(SECOND * 300);
    star.hub = member(&mut star.world, "hub", WEB);
    star.world.run_for(SECOND * 70);
    star.world.crash("alice");
    let archive = star.join_with("bob", durable());
    assert_eq!(read_later(&mut star.world, &archive), orders);
}

#[test]
fn a_member_that_publishes_before_it_has_reached_another_is_warned_once() {
    for is_alone in [false, true] {
        let (mut star, _alice) = with_friend(&[durable()]);
        if is_alone {
            star.world.crash("hub");
        }
        let alice = member(&mut star.world, "alice", WEB);
        collect_warnings(&alice);
        publish(&mut star.world, &alice, 2);
        assert_eq!(WARNINGS.take().len(), usize::from(is_alone));
    }
}
