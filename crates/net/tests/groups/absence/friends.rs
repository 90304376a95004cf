//! What a friend stores for a member that is away.

use peerglass_net::Message;

use super::*;

#[test]
fn a_hub_that_is_a_friend_holds_messages_and_publications_for_a_member_that_has_left() {
    let mut star = Star::new();
    let [alice, bob] = ["alice", "bob"].map(|name| star.join(name));
    for net in [&alice, &bob] {
        net.add_friend(star.hub.card());
        star.hub.add_friend(net.card());
    }
    let world = &mut star.world;
    let to = bob.key();
    let _archive = subscribe(world, &bob, durable());
    world.run(bob.close()).unwrap();
    world.run_for(SECOND * 2);
    let sent = world.run(alice.send(to, "call me")).unwrap().unwrap();
    let orders = publish(world, &alice, 3);
    world.run_for(SECOND * 20);
    std::assert_matches!(sent.state(), State::Held { .. });
    world.run(alice.close()).unwrap();

    let bob = star.join("bob");
    let archive = subscribe(&mut star.world, &bob, durable());
    assert_eq!(read_later(&mut star.world, &archive), orders);
    let item = star.world.run_within(SECOND, bob.next()).flatten();
    std::assert_matches!(item, Some(Item::Message(it)) if it.text() == Some("call me"));
}

#[test]
fn a_friend_that_is_added_again_gets_the_rest_of_a_long_backlog() {
    let mut star = Star::new();
    let [shop, server] = ["shop", "server"].map(|name| star.join(name));
    let _archive = star.join_with("bob", durable());
    star.world.crash("bob");
    shop.add_friend(server.card());
    star.world.run_for(SECOND);
    star.world.crash("server");
    let orders = publish(&mut star.world, &shop, 50);
    shop.remove(server.key());
    let server = star.join("server");
    shop.add_friend(server.card());
    star.world.run_for(SECOND * 10);
    assert_eq!(warnings_at_close(&mut star.world, shop), "");
    let archive = star.join_with("bob", durable());
    assert_eq!(read_later(&mut star.world, &archive), orders);
}

#[test]
fn close_warns_of_a_copy_whose_friend_was_removed() {
    let mut star = Star::new();
    let [shop, server] = ["shop", "server"].map(|name| star.join(name));
    let _archive = star.join_with("bob", durable());
    star.world.crash("bob");
    shop.add_friend(server.card());
    publish(&mut star.world, &shop, 1);
    star.world.run_for(SECOND * 10);
    star.world.crash("server");
    shop.remove(server.key());
    assert!(warnings_at_close(&mut star.world, shop).contains("messages=1"));
}

#[test]
fn a_friend_stores_no_job_and_a_later_publication_does_not_wait_for_it() {
    let mut world = world(1);
    let [shop, server, baker] = ["shop", "server", "baker"].map(|it| member(&mut world, it, LAN));
    world.run_for(SECOND * 2);
    shop.add_friend(server.card());
    let _readers = [worker(), durable()].map(|it| subscribe(&mut world, &baker, it));
    // A LAN has no connections, so the shop leases the job to a worker that is gone.
    world.crash("baker");
    world.run(shop.publish("cake", "plum")).unwrap().unwrap();
    let orders = publish(&mut world, &shop, 2);
    world.run_for(SECOND * 60);
    world.crash("shop");
    let baker = member(&mut world, "baker", LAN);
    let [oven, archive] = [worker(), durable()].map(|it| subscribe(&mut world, &baker, it));
    assert_eq!(read_later(&mut world, &archive), orders);
    assert!(read(&mut world, &oven).is_empty());
}

#[test]
fn a_publication_does_not_wait_for_one_that_has_expired_at_the_friend() {
    let hour = SECOND * 3600;
    // The second publication expires, because it is older or because it is briefer.
    for (lives, expected) in [([2, 2, 2], &["2"][..]), ([9, 1, 9], &["0", "2"])] {
        let mut star = Star::new();
        let shop = star.join("shop");
        let _archive = star.join_with("bob", durable());
        star.world.crash("bob");
        shop.add_friend(star.hub.card());
        for (number, life) in lives.into_iter().enumerate() {
            let order = Message::from(number.to_string()).expires(hour * life);
            star.world
                .run(shop.publish("order", order))
                .unwrap()
                .unwrap();
            star.world.run_for([SECOND, hour, SECOND][number]);
        }
        star.world.crash("shop");
        star.world.run_for(hour * 3 / 2);
        let archive = star.join_with("bob", durable());
        assert_eq!(read_later(&mut star.world, &archive), expected);
    }
}

#[test]
fn the_age_of_a_copy_counts_although_the_friend_has_tried_to_forward_it() {
    let mut world = world(1);
    let [shop, server, bob] = ["shop", "server", "bob"].map(|it| member(&mut world, it, LAN));
    world.run_for(SECOND * 2);
    shop.add_friend(server.card());
    let _archive = subscribe(&mut world, &bob, durable());
    // A LAN has no connections, so the server takes Bob for present.
    world.crash("bob");
    for (text, life) in [("brief", 3600), ("lasting", 86_400)] {
        let order = Message::from(text).expires(SECOND * life);
        world.run(shop.publish("order", order)).unwrap().unwrap();
    }
    world.run_for(SECOND * 60);
    world.crash("shop");
    world.run_for(SECOND * 7200);
    let bob = member(&mut world, "bob", LAN);
    let archive = subscribe(&mut world, &bob, durable());
    assert_eq!(read_later(&mut world, &archive), ["lasting"]);
}

#[test]
fn a_friend_that_has_room_again_gets_all_that_it_had_refused_at_once() {
    let mut star = Star::new();
    star.world.configure("hub", |config| config.held = 0);
    let shop = star.join("shop");
    let _archive = star.join_with("bob", durable());
    star.world.crash("bob");
    shop.add_friend(star.hub.card());
    let orders = publish(&mut star.world, &shop, 100);
    star.world.configure("hub", |config| config.held = 1 << 20);
    star.world.run_for(SECOND * 130);
    star.world.crash("shop");
    let archive = star.join_with("bob", durable());
    assert_eq!(read_later(&mut star.world, &archive), orders);
}

#[test]
fn a_friend_does_not_flood_a_member_whose_inbox_is_full() {
    const LENGTH: usize = 50_000;
    let mut world = world(1);
    let [shop, server, bob] = ["shop", "server", "bob"].map(|it| member(&mut world, it, LAN));
    world.run_for(SECOND * 2);
    shop.add_friend(server.card());
    let _archive = subscribe(&mut world, &bob, durable());
    world.run(bob.close()).unwrap();
    let orders = ["a", "b", "c"].map(|it| it.repeat(LENGTH));
    for order in orders.clone() {
        world.run(shop.publish("order", order)).unwrap().unwrap();
    }
    world.run_for(SECOND * 20);
    world.crash("shop");
    let bob = member(&mut world, "bob", LAN);
    world.configure("bob", |config| config.room = LENGTH * 5 / 2);
    let packets = world.capture();
    world.run_for(SECOND * 3);
    let bytes: usize = packets.take().iter().map(|it| it.bytes.len()).sum();
    assert!(bytes < 8 * LENGTH, "{bytes}");
    let archive = subscribe(&mut world, &bob, durable());
    let taken = [0; 2].map(|_| read_later(&mut world, &archive));
    assert_eq!(taken.concat(), orders);
}
