//! The recipients of a publication.

use futures::FutureExt;
use futures::future::join_all;
use peerglass_net::gateways::{Allow, Federation};
use peerglass_net::subscriptions::{Publication, Subscribe};
use peerglass_net::{Message, Strangers};

use super::{Scene, durable, member};

#[test]
fn each_matching_subscription_gets_a_copy_and_other_peers_no_frame() {
    let mut scene = Scene::new(1);
    let (bob, heat) = scene.subscriber("bob", "room.*.heat");
    let rooms = scene.subscribe(&bob, "room.>");
    let own = scene.subscribe(&scene.publisher.clone(), "*.1.*");
    let _carol = scene.subscriber("carol", "hall");
    scene.wait(70);
    let packets = scene.world.capture();
    assert_eq!(scene.publish("room.1.heat", "a"), 3);
    assert_eq!(scene.publish("room.2", "b"), 1);
    assert_eq!(
        [&heat, &rooms, &own].map(|it| scene.read(it)),
        ["a", "ab", "a"]
    );
    assert!(bob.messages("room.2").next().now_or_never().is_none());
    assert!(
        packets
            .take()
            .iter()
            .all(|packet| packet.to != "carol" || packet.kind == "HERE")
    );
    // A topic that matches nothing costs one hint, in case it was meant for a handler.
    assert_eq!(["c", "d"].map(|it| scene.publish("room", it)), [0, 0]);
    assert_eq!([&heat, &rooms, &own].map(|it| scene.read(it)), [""; 3]);
    let mut hints = packets.take();
    hints.retain(|packet| packet.to == "carol" && packet.kind != "HERE");
    assert_eq!(hints.len(), 1);
    scene.wait(600);
    assert!(
        packets.take().iter().all(|it| it.kind == "HERE"),
        "there is no heartbeat"
    );
}

#[test]
fn a_publisher_that_is_met_later_loses_nothing_and_keeps_its_order() {
    let mut scene = Scene::new(2);
    let bob = scene.world.open("bob");
    let publisher = scene.publisher.clone();
    let all = scene.subscribe(&bob, ">");
    scene.wait(20);
    scene.world.introduce("bob", "publisher");
    scene.run(join_all(
        ["a", "b", "c"].map(|it| publisher.publish(it, it)),
    ));
    assert_eq!(scene.read(&all), "abc");

    scene.world.crash("publisher");
    let late = scene.subscribe(&bob, "d");
    scene.publisher = scene.world.open("publisher");
    assert_eq!(scene.publish("d", "d"), 2);
    assert_eq!(scene.read(&late), "d");
}

#[test]
fn closing_a_subscription_or_its_peer_or_removing_the_contact_ends_it() {
    let mut scene = Scene::new(3);
    let [bob, carol, dave] = ["bob", "carol", "dave"].map(|it| scene.subscriber(it, ">"));
    assert_eq!(scene.publish("t", "unread"), 3);
    scene.wait(1);
    bob.1.close();
    scene.run(carol.0.close());
    scene.wait(1);
    scene.publisher.remove(dave.0.key());
    assert_eq!(scene.publish("t", "late"), 0);
    assert!(scene.run(bob.1.next()).is_none());
    assert_eq!(scene.missed(&bob.0, "unsubscribed"), 1);
}

#[test]
fn strangers_get_nothing_and_visitors_only_what_is_public() {
    for (policy, expected) in [(Strangers::Ask, ""), (Strangers::Welcome, "public")] {
        let mut scene = Scene::new(4);
        scene.world.set_strangers("publisher", policy);
        let eve = scene.world.open("eve");
        let publisher = scene.publisher.clone();
        eve.add(publisher.card());
        let all = scene.subscribe(&eve, ">");
        assert_eq!(scene.publish("t", "secret"), 0);
        let public = Publication::new("t", "public").public();
        let copies = scene.run(publisher.publish_with(public)).unwrap();
        assert_eq!(scene.read(&all), expected);
        assert_eq!(scene.missed(&publisher, "visitor"), copies);
        publisher.add(eve.card());
        assert_eq!(scene.publish("t", "trusted"), 1);
    }
}

#[test]
fn a_forgotten_visitor_is_asked_for_its_subscriptions_when_it_returns() {
    let mut scene = Scene::new(12);
    scene.world.set_strangers("publisher", Strangers::Welcome);
    let eve = scene.world.open("eve");
    let publisher = scene.publisher.clone();
    eve.add(publisher.card());
    let _all = scene.subscribe(&eve, durable());
    let publish = || publisher.publish_with(Publication::new("t", "a").public());
    scene.world.cut("eve", "publisher");
    publisher.remove(eve.key());
    scene.wait(60);
    assert_eq!(scene.run(publish()), Ok(0));
    scene.world.heal("eve", "publisher");
    scene.wait(60);
    assert_eq!(scene.run(publish()), Ok(1));
}

#[test]
fn the_members_of_a_group_take_turns_and_a_key_makes_one_copy() {
    let mut scene = Scene::new(5);
    let [bob, carol] = ["bob", "carol"].map(|it| scene.subscriber(it, member()));
    let own = scene.subscribe(&scene.publisher.clone(), member());
    let audit = scene.subscribe(&bob.0, Subscribe::new("job").queue("audit"));
    for job in "abcdeffedcba".chars().map(String::from) {
        assert_eq!(scene.publish("job", Message::from(&*job).key(job)), 2);
    }
    let mut shares = [&bob.1, &carol.1, &own].map(|it| scene.read(it));
    shares.sort();
    assert_eq!(shares, ["ad", "be", "cf"]);
    assert_eq!(scene.read(&audit), "abcdef");
}

#[test]
fn a_closed_durable_member_gets_work_only_if_no_other_is_open() {
    let mut scene = Scene::new(6);
    let options = member().durable("worker");
    let (bob, _) = scene.subscriber("bob", options.clone());
    let (_carol, open) = scene.subscriber("carol", member());
    assert_eq!(["a", "b"].map(|it| scene.publish("job", it)), [1, 1]);
    assert_eq!(scene.read(&open), "ab");
    drop(open);
    scene.wait(1);
    scene.publish("job", "c");
    let resumed = scene.subscribe(&bob, options);
    assert_eq!(scene.read(&resumed), "c");
}

#[test]
fn a_durable_subscription_outlasts_both_peers_until_it_is_ended() {
    let mut scene = Scene::new(7);
    let (_, all) = scene.subscriber("bob", durable());
    scene.publish("t", "a");
    assert!(!scene.run(all.next()).unwrap().is_again());
    scene.world.crash("bob");
    for text in ["b", "c"] {
        scene.publisher = scene.world.open("publisher");
        assert_eq!(scene.publish("t", text), 1);
        scene.wait(3600);
    }
    let (bob, all) = scene.subscriber("bob", durable());
    assert!(scene.run(all.next()).unwrap().is_again());
    drop(all);
    let all = scene.subscribe(&bob, durable());
    assert_eq!(scene.read(&all), "abc");

    scene.world.crash("publisher");
    assert_eq!(scene.run(bob.unsubscribe("all")), Ok(true));
    assert!(scene.run(all.next()).is_none());
    let bob = scene.world.open("bob");
    assert_eq!(scene.run(bob.unsubscribe("all")), Ok(false));
    scene.publisher = scene.world.open("publisher");
    assert_eq!(scene.publish("t", "d"), 0);
}

#[test]
fn a_peer_that_accepts_at_once_keeps_its_own_publications_until_they_are_read() {
    let mut scene = Scene::new(8);
    scene
        .world
        .configure("publisher", |config| config.accepts_at_once = true);
    drop(scene.subscribe(&scene.publisher.clone(), durable()));
    for text in ["a", "b"] {
        scene.publish("t", text);
        scene.publisher = scene.world.open("publisher");
        let all = scene.subscribe(&scene.publisher.clone(), durable());
        assert_eq!(scene.run(all.next()).unwrap().text(), Some(text));
    }
}

#[test]
fn subscriptions_cross_a_gateway_and_a_federation_that_lists_them() {
    for (listed, expected) in [
        (None, "a"),
        (Some("peerglass.subscriptions"), "a"),
        (Some("x"), ""),
    ] {
        let mut scene = Scene::new(9);
        let gateway = scene.contact("gateway");
        let bob = scene.contact("bob");
        scene.world.cut("bob", "publisher");
        scene.world.introduce("bob", "gateway");
        gateway.become_gateway();
        if let Some(listed) = listed {
            let policy = Federation::new()
                .inside_peers([scene.publisher.key()])
                .outbound(Allow::new().topics([listed, "news.*"]))
                .inbound(Allow::new().topics([listed]));
            scene.run(gateway.federate(policy)).unwrap();
        }
        bob.use_gateway(gateway.key());
        scene.publisher.use_gateway(gateway.key());
        let all = scene.subscribe(&bob, ">");
        assert_eq!(scene.publish("news.today", "a"), expected.len());
        assert_eq!(scene.read(&all), expected);
        scene.publish("secret", "b");
        assert_eq!(scene.read(&all).is_empty(), listed.is_some());
    }
}

#[test]
fn a_repeated_key_reaches_no_second_member_whatever_became_of_the_first() {
    for ending in ["ended", "crashed", "removed"] {
        let mut scene = Scene::new(10);
        let (bob, first) = scene.subscriber("bob", member());
        let job = Message::from("a").key("a");
        scene.publish("job", job.clone());
        assert_eq!(scene.read(&first), "a");
        let (_carol, second) = scene.subscriber("carol", member());
        match ending {
            "ended" => first.close(),
            "crashed" => scene.world.crash("bob"),
            _ => scene.publisher.remove(bob.key()),
        }
        scene.wait(1);
        scene.publisher = scene.world.open("publisher");
        assert_eq!(scene.publish("job", job), 1);
        assert_eq!(scene.read(&second), "", "{ending}");
    }
}

#[test]
fn unsubscribing_discards_the_backlog_at_the_reader_and_at_the_publisher() {
    let mut scene = Scene::new(11);
    let (bob, all) = scene.subscriber("bob", durable());
    let kept = scene.subscribe(&bob, "kept");
    scene.world.configure("bob", |it| it.room = 2);
    for topic in ["t", "t", "t", "t", "kept"] {
        scene.publish(topic, "a");
        scene.wait(1);
    }
    assert!(scene.run(all.readable()));
    scene.world.configure("bob", |it| it.room = 0);
    assert_eq!(scene.run(bob.unsubscribe("all")), Ok(true));
    assert!(scene.run(all.next()).is_none());
    scene.wait(1);
    assert_eq!(scene.waiting(), 1);
    assert_eq!(scene.missed(&scene.publisher.clone(), "ended"), 3);
    scene.world.configure("bob", |it| it.room = 2);
    scene.wait(60);
    assert_eq!(scene.read(&kept), "a");
}
