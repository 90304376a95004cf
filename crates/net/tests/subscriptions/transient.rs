//! Transient publications, which are never written to disk.

use futures::FutureExt;
use futures::future::Either;
use peerglass_net::subscriptions::{Publication, Subscribe, Subscriber, TopicErrorKind};
use peerglass_net::{Message, Tier, TransportFault, TransportInfo, World};
use test_support::{seeds, sized};

use super::{SECOND, Scene, durable, member};

fn numbered(topic: &str, number: usize) -> Publication {
    Publication::new(topic, format!("{number:0500}")).transient()
}

impl Scene {
    /// Publishes numbers, while `readers` read them, until ten seconds after the last.
    fn stream<const N: usize>(
        &mut self,
        count: usize,
        publication: impl Fn(usize) -> Publication,
        readers: [&Subscriber; N],
    ) -> [Vec<usize>; N] {
        let publisher = self.publisher.clone();
        let mut read = readers.map(|_| Vec::new());
        let publishing = async {
            for number in 0..count {
                publisher.publish_with(publication(number)).await.unwrap();
            }
            publisher.sleep(SECOND * 10).await;
        };
        let reading = readers
            .iter()
            .zip(&mut read)
            .map(async |(reader, numbers)| {
                while let Some(message) = reader.next().await {
                    numbers.push(message.text().unwrap().parse().unwrap());
                }
            });
        let reading = futures::future::join(
            futures::future::join_all(reading),
            futures::future::pending::<()>(),
        );
        let both = futures::future::select(Box::pin(publishing), reading);
        drop(self.world.run_within(SECOND * 3600, both).unwrap());
        read
    }
}

#[test]
fn all_arrive_in_order_in_few_frames_and_nothing_is_stored() {
    let mut scene = Scene::new(1);
    let (bob, plain) = scene.subscriber("bob", ">");
    let kept = scene.subscribe(&bob, durable());
    let own = scene.subscribe(&scene.publisher.clone(), ">");
    let read = scene.stream(
        2_000,
        |it| numbered(["a", "b"][it / 7 % 2], it),
        [&plain, &kept, &own],
    );
    assert_eq!(read, [(); 3].map(|()| Vec::from_iter(0..2_000)));
    assert_eq!(scene.metric(&bob, "inbox_messages") + scene.waiting(), 0);
    assert_eq!(scene.metric(&bob, "publications_received"), 4_000);
    assert!(scene.metric(&bob, "frames_sent_total") < 1_000);
}

#[test]
fn a_subscriber_that_does_not_read_holds_the_publisher_back_and_misses_nothing() {
    let mut scene = Scene::new(2);
    let (bob, all) = scene.subscriber("bob", ">");
    let publisher = scene.publisher.clone();
    let mut sent = 0;
    let publishing = async {
        while publisher.publish_with(numbered("t", sent)).await == Ok(1) {
            sent += 1;
        }
    };
    assert!(scene.world.run_within(SECOND * 100, publishing).is_none());
    assert!((100..1_100).contains(&sent), "{sent}");
    assert!((1..200).contains(&scene.metric(&bob, "subscription_backlog")));
    let late = publisher.publish_with(numbered("t", 0).wait(SECOND));
    assert_eq!(scene.run(late).unwrap_err().kind(), TopicErrorKind::Full);
    assert_eq!(
        scene.stream(0, |_| unreachable!(), [&all]),
        [Vec::from_iter(0..sent)]
    );
}

#[test]
fn a_dead_subscriber_is_left_out_and_counted_and_gets_later_ones_when_it_is_back() {
    let mut scene = Scene::new(3);
    let (_bob, healthy) = scene.subscriber("bob", ">");
    let (_carol, cut_off) = scene.subscriber("carol", ">");
    scene.stream(1, |it| numbered("t", it), [&healthy, &cut_off]);
    scene.world.cut("publisher", "carol");
    let start = scene.world.now();
    let [read] = scene.stream(1_000, |it| numbered("t", it), [&healthy]);
    assert!(read == Vec::from_iter(0..1_000) && scene.world.now() < start + SECOND * 20);
    scene.world.heal("publisher", "carol");
    let read = scene.stream(1, |it| numbered("t", it), [&healthy, &cut_off]);
    assert_eq!(read, [[0], [0]]);
    let publisher = scene.publisher.clone();
    assert_eq!(
        scene.missed(&publisher, "absent") + scene.missed(&publisher, "lost"),
        1_000
    );
}

#[test]
fn a_dead_subscriber_delays_only_the_first_call_after_a_pause_and_only_briefly() {
    let mut scene = Scene::new(16);
    let (_bob, healthy) = scene.subscriber("bob", ">");
    let _carol = scene.subscriber("carol", ">");
    scene.world.cut("publisher", "carol");
    scene.stream(1_000, |it| numbered("t", it), [&healthy]);
    let publisher = scene.publisher.clone();
    for _ in 0..3 {
        let delays = Vec::from_iter((0..20).map(|number| {
            let start = scene.world.now();
            let call = publisher.publish_with(numbered("t", number).wait(SECOND));
            assert_eq!(scene.run(call), Ok(1));
            let delay = scene.world.now() - start;
            scene.world.run_for(SECOND / 4);
            delay
        }));
        let are_prompt = delays[1..].iter().all(|it| it.is_zero());
        assert!(delays[0] <= SECOND / 4 && are_prompt, "{delays:?}");
        assert_eq!(scene.stream(0, |_| unreachable!(), [&healthy])[0].len(), 20);
    }
}

#[test]
fn a_subscriber_that_confirms_only_frames_is_not_waited_for() {
    let mut scene = Scene::new(17);
    let (_bob, healthy) = scene.subscriber("bob", ">");
    let _carol = scene.subscriber("carol", ">");
    scene.stream(1, |it| numbered("t", it), [&healthy]);
    (scene.world).drop_if(|it| it.from == "carol" && it.kind == "PART");
    let start = scene.world.now();
    let [read] = scene.stream(2_000, |it| numbered("t", it), [&healthy]);
    assert!(read == Vec::from_iter(0..2_000) && scene.world.now() < start + SECOND * 20);
    assert!(scene.drain().iter().any(|it| it.0 == "absent"));
}

#[test]
fn skip_full_leaves_out_only_the_subscriber_that_is_behind() {
    let mut scene = Scene::new(4);
    let (_bob, healthy) = scene.subscriber("bob", ">");
    let (carol, _unread) = scene.subscriber("carol", ">");
    let [read] = scene.stream(3_000, |it| numbered("t", it).skip_full(), [&healthy]);
    assert_eq!(read, Vec::from_iter(0..3_000));
    let skipped = scene.missed(&scene.publisher.clone(), "skipped");
    assert!(skipped > 0);
    assert_eq!(
        skipped + scene.metric(&carol, "subscription_backlog"),
        3_000
    );
}

#[test]
fn skip_full_waits_once_for_a_slow_subscriber_and_again_when_that_has_caught_up() {
    let mut scene = Scene::new(11);
    let (bob, all) = scene.subscriber("bob", ">");
    let publisher = scene.publisher.clone();
    let publishing = async {
        for number in 0..2_000 {
            let publication = numbered("t", number).skip_full();
            publisher.publish_with(publication).await.unwrap();
            publisher.sleep(SECOND / 1_000).await;
        }
    };
    let reading = async {
        while all.next().await.is_some() {
            bob.sleep(SECOND / 20).await;
        }
    };
    let both = futures::future::select(Box::pin(publishing), Box::pin(reading));
    assert!(scene.world.run_within(SECOND * 5 / 2, both).is_some());
    scene.stream(0, |_| unreachable!(), [&all]);
    let [read] = scene.stream(3_000, |it| numbered("t", it).skip_full(), [&all]);
    assert_eq!(read, Vec::from_iter(0..3_000));
}

#[test]
fn a_subscription_gets_its_topics_in_order_while_one_of_them_waits() {
    let mut scene = Scene::new(12);
    let (_bob, all) = scene.subscriber("bob", ">");
    let _unread = scene.subscriber("carol", "a");
    let [read] = scene.stream(200, |it| numbered(["a", "b"][it / 10 % 2], it), [&all]);
    assert_eq!(read, Vec::from_iter(0..200));
}

#[test]
fn a_subscriber_that_begins_while_publications_wait_gets_only_later_ones() {
    let mut scene = Scene::new(13);
    let (_bob, early) = scene.subscriber("bob", ">");
    scene.stream(200, |it| numbered("t", it), []);
    let (_carol, late) = scene.subscriber("carol", ">");
    let read = scene.stream(1, |_| numbered("t", 200), [&early, &late]);
    assert_eq!(read, [Vec::from_iter(0..=200), vec![200]]);
}

#[test]
fn on_a_bad_network_they_arrive_in_order_and_at_most_once_and_the_rest_is_counted() {
    for seed in seeds(0..sized(1, 30)) {
        let mut scene = Scene::new(seed);
        let (_bob, all) = scene.subscriber("bob", ">");
        scene.stream(1, |it| numbered("t", it), [&all]);
        for fault in [TransportFault::Loss(0.02), TransportFault::Doubles(0.5)] {
            scene.world.trouble("lan", fault, SECOND * 5);
        }
        scene
            .world
            .trouble("lan", TransportFault::Delay(SECOND / 4), SECOND / 2);
        let [read] = scene.stream(2_000, |it| numbered(["a", "b"][it / 3 % 2], it), [&all]);
        assert!(read.is_sorted_by(|a, b| a < b) && (1_000..2_000).contains(&read.len()));
        // The publisher learns of the last losses with its next probe.
        scene.stream(1, |it| numbered("t", it), [&all]);
        let publisher = scene.publisher.clone();
        let missed = scene.missed(&publisher, "lost") + scene.missed(&publisher, "absent");
        assert_eq!(read.len() + missed, 2_000, "seed {seed}");
    }
}

#[test]
fn the_members_of_a_group_share_them() {
    let mut scene = Scene::new(5);
    let [(_bob, one), (_carol, other)] = ["bob", "carol"].map(|it| scene.subscriber(it, member()));
    let read = scene.stream(1_000, |it| numbered("t", it), [&one, &other]);
    let mut all = read.concat();
    all.sort_unstable();
    assert!(all == Vec::from_iter(0..1_000) && read.iter().all(|it| it.len() > 300));
}

#[test]
fn a_member_that_does_not_read_holds_up_no_topic_of_another_member() {
    let mut scene = Scene::new(14);
    let _unread = scene.subscriber("bob", Subscribe::new("a").queue("workers"));
    let (_carol, other) = scene.subscriber("carol", Subscribe::new("b").queue("workers"));
    scene.stream(200, |it| numbered("a", it), []);
    assert_eq!(
        scene.stream(3, |it| numbered("b", it), [&other]),
        [[0, 1, 2]]
    );
}

#[test]
fn one_with_a_timeout_gets_its_turn_while_others_keep_each_subscriber_full() {
    let mut scene = Scene::new(15);
    let cases = [("bob", "b.*", "b.x", 7), ("carol", "*.c", "x.c", 11)];
    let publisher = &scene.publisher.clone();
    let loads = cases.map(|(name, pattern, topic, pause)| {
        let (net, own) = scene.subscriber(name, pattern);
        let reading = async move {
            while own.next().await.is_some() {
                net.sleep(SECOND * pause / 1_000).await;
            }
        };
        let publishing = async move {
            loop {
                let publication = numbered(topic, 0).wait(SECOND * 60);
                publisher.publish_with(publication).await.unwrap();
            }
        };
        futures::future::join_all([reading.boxed_local(), publishing.boxed_local()])
    });
    let call = async {
        publisher.sleep(SECOND).await;
        publisher
            .publish_with(numbered("b.c", 0).wait(SECOND))
            .await
    };
    let both = futures::future::select(Box::pin(call), futures::future::join_all(loads));
    assert!(matches!(scene.run(both), Either::Left((Ok(2), _))));
}

#[test]
fn what_cannot_be_transient_is_refused_also_after_one_that_could() {
    let mut scene = Scene::new(6);
    scene
        .world
        .configure("publisher", |config| config.longest = 2_000_000);
    let publisher = scene.publisher.clone();
    let _bob = scene.subscriber("bob", ">");
    let mut publish =
        |it: Message| scene.run(publisher.publish_with(Publication::new("t", it).transient()));
    assert_eq!(publish("a".into()), Ok(1));
    let small = || Message::from("a");
    for message in [
        small().key("k"),
        small().expires(SECOND),
        "a".repeat(1 << 20).into(),
    ] {
        assert_eq!(
            publish(message).unwrap_err().kind(),
            TopicErrorKind::Invalid
        );
    }
    assert_eq!(publish("a".repeat((1 << 20) - 1).into()), Ok(1));
}

#[test]
fn closing_sends_those_that_are_queued_even_if_another_subscriber_does_not_read() {
    let mut scene = Scene::new(7);
    let (_bob, all) = scene.subscriber("bob", ">");
    let _unread = scene.subscriber("carol", ">");
    let publisher = scene.publisher.clone();
    let publishing = async {
        for number in 0..500 {
            publisher.publish_with(numbered("t", number)).await.unwrap();
        }
        publisher.clone().close().await;
    };
    let reading = async {
        for number in 0..500 {
            assert_eq!(
                all.next().await.unwrap().text().unwrap().parse(),
                Ok(number)
            );
        }
    };
    scene.run(futures::future::join(publishing, reading));
}

#[test]
fn those_that_arrive_while_subscribe_waits_for_another_contact_are_read() {
    let mut scene = Scene::new(8);
    let bob = scene.contact("bob");
    let _absent = scene.world.open("absent");
    scene.world.introduce("bob", "absent");
    scene.world.crash("absent");
    let publisher = scene.publisher.clone();
    let publishing = async {
        publisher.sleep(SECOND / 2).await;
        publisher.publish_with(numbered("t", 7)).await
    };
    let (all, count) = scene.run(futures::future::join(bob.subscribe(">"), publishing));
    assert_eq!(count, Ok(1));
    assert_eq!(scene.stream(0, |_| unreachable!(), [&all.unwrap()]), [[7]]);
}

#[test]
fn a_topic_that_waits_for_a_slow_subscriber_holds_up_no_other() {
    let mut scene = Scene::new(9);
    let (_bob, all) = scene.subscriber("bob", ">");
    let _carol = scene.subscriber("carol", "slow");
    let publisher = scene.publisher.clone();
    let mut stuck =
        Box::pin(async { while publisher.publish_with(numbered("slow", 0)).await.is_ok() {} });
    let reading = Box::pin(async { while all.next().await.is_some() {} });
    let both = futures::future::select(&mut stuck, reading);
    assert!(scene.world.run_within(SECOND * 10, both).is_none());
    assert_eq!(scene.stream(3, |it| numbered("t", it), [&all]), [[0, 1, 2]]);
}

#[test]
fn a_lost_probe_costs_no_later_publication() {
    let mut scene = Scene::new(10);
    let (_bob, all) = scene.subscriber("bob", ">");
    scene.stream(1, |it| numbered("t", it), [&all]);
    scene.world.partition(&["bob"], SECOND);
    assert!(scene.stream(1, |it| numbered("t", it), [&all])[0].is_empty());
    assert_eq!(scene.stream(1, |it| numbered("t", it), [&all]), [[0]]);
}

#[test]
fn drain_reports_those_that_a_silent_subscriber_has_not_confirmed() {
    let mut scene = Scene::new(1);
    let _bob = scene.subscriber("bob", "t");
    scene.world.run_for(SECOND);
    scene.world.crash("bob");
    let publisher = scene.publisher.clone();
    for _ in 0..5 {
        let publication = Publication::new("t", "text").transient();
        scene.run(publisher.publish_with(publication)).unwrap();
    }
    let drained = scene.run(publisher.drain()).unwrap();
    assert_eq!(drained.missed().values().sum::<u64>(), 5, "{drained:?}");
}

#[test]
fn a_plain_one_does_not_overtake_a_private_one_on_the_same_path() {
    let tor = TransportInfo {
        is_private: true,
        typical: SECOND / 5,
        ..TransportInfo::new("tor", Tier::Relayed)
    };
    let mut world = World::with_carriers(1, vec![tor]);
    let publisher = world.open("publisher");
    let mut scene = Scene { world, publisher };
    let (_bob, all) = scene.subscriber("bob", ">");
    let long = "x".repeat(30_000);
    let publisher = scene.publisher.clone();
    let publishing = async {
        for message in [Message::from(long.clone()).private(), "y".into()] {
            let publication = Publication::new("t", message).transient();
            publisher.publish_with(publication).await.unwrap();
        }
    };
    let reading = async { [all.next().await, all.next().await].map(|it| it.unwrap().body().len()) };
    let both = futures::future::join(publishing, reading);
    let ((), lengths) = scene.world.run_within(SECOND * 10, both).unwrap();
    assert_eq!(lengths, [long.len(), 1]);
}
