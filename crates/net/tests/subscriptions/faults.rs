//! Crashes, partitions and replays.

use std::cell::RefCell;
use std::rc::Rc;

use futures::FutureExt;
use peerglass_core::Rng;
use peerglass_net::subscriptions::{Publication, Subscribe};
use peerglass_net::{Net, TransportFault};
use test_support::{seeds, sized};

use super::{SECOND, Scene, durable, member};

#[test]
fn a_subscription_survives_a_short_outage_and_lapses_during_a_long_one() {
    let mut scene = Scene::new(1);
    let (_, all) = scene.subscriber("bob", ">");
    for (outage, copies, expected) in [(60, 1, "abc"), (140, 0, "c")] {
        scene.world.cut("bob", "publisher");
        scene.publish("t", "a");
        scene.wait(outage);
        assert_eq!(scene.publish("t", "b"), copies);
        assert_eq!(scene.waiting(), 2 * copies);
        scene.world.heal("bob", "publisher");
        scene.wait(70);
        scene.publish("t", "c");
        assert_eq!(scene.read(&all), expected);
    }
    // The long outage has cancelled the copy of "a", and "b" has got none.
    assert_eq!(scene.missed(&scene.publisher.clone(), "lapsed"), 2);
}

#[test]
fn a_crashed_subscriber_is_forgotten_whether_it_returns_or_not() {
    let mut scene = Scene::new(2);
    let _both = ["bob", "carol"].map(|it| scene.subscriber(it, ">"));
    scene.world.crash("carol");
    let _bob = scene.world.open("bob");
    scene.wait(400);
    assert_eq!(scene.publish("t", "a"), 0);
    scene.publisher = scene.world.open("publisher");
    assert_eq!(scene.publish("t", "b"), 0);
    let before = scene.world.now();
    scene.publish("t", "c");
    assert_eq!(
        scene.world.now(),
        before,
        "an offline contact delays one call"
    );
}

#[test]
fn a_crashed_subscriber_soon_gets_no_work_and_blocks_no_other() {
    for options in [member(), Subscribe::new(">")] {
        let mut scene = Scene::new(3);
        scene.world.configure("publisher", |it| it.each = 2);
        let [_bob, carol] = ["bob", "carol"].map(|it| scene.subscriber(it, options.clone()));
        scene.world.crash("bob");
        scene.publish("job", "a");
        scene.publish("job", "b");
        scene.read(&carol.1);
        scene.wait(3);
        assert_eq!(["c", "d"].map(|it| scene.publish("job", it)), [1, 1]);
        assert_eq!(scene.read(&carol.1), "cd");
        scene.wait(120);
        assert_eq!(scene.waiting(), 0);
    }
}

#[test]
fn a_slow_reader_does_not_lapse() {
    let mut scene = Scene::new(4);
    let (_, all) = scene.subscriber("bob", ">");
    scene.world.configure("bob", |it| it.room = 3_000);
    let texts = ["a", "b", "c"].map(|it| it.repeat(2_000));
    for text in &texts {
        scene.publish("t", &**text);
    }
    scene.wait(600);
    assert_eq!(scene.waiting(), 2);
    for text in &texts {
        assert_eq!(
            scene.world.run(all.next()).unwrap().unwrap().text(),
            Some(&**text)
        );
    }
}

#[test]
fn old_frames_restore_no_subscription() {
    let mut scene = Scene::new(5);
    let packets = scene.world.capture();
    let _old = scene.subscriber("bob", "old");
    let recorded = packets.take();
    let _new = scene.subscriber("bob", "new");
    scene.publisher = scene.world.open("publisher");
    scene.world.drop_if(|it| it.from == "publisher");
    recorded.iter().for_each(|it| scene.world.inject(it));
    scene.wait(1);
    assert_eq!(["old", "new"].map(|it| scene.publish(it, "a")), [0, 1]);
}

#[test]
fn calls_wait_for_a_contact_that_has_timed_out_and_reconnects() {
    for subscribes in [false, true] {
        let mut scene = Scene::new(6);
        let bob = scene.contact("bob");
        let publisher = scene.publisher.clone();
        scene.publish("t", "a");
        scene.wait(1);
        let _lapsing = scene.subscribe(&bob, "old");
        scene.world.cut("bob", "publisher");
        let _unanswered = scene.subscribe(&bob, "other");
        scene.wait(400);
        scene.world.heal("bob", "publisher");
        let caller = if subscribes { &bob } else { &publisher };
        while !scene.run(caller.people()).unwrap()[0].is_here {
            scene.world.run_for(SECOND / 1_000);
        }
        let new = subscribes.then(|| scene.subscribe(&bob, "new"));
        assert_eq!(scene.publish(new.as_ref().map_or("old", |_| "new"), "a"), 1);
    }
}

#[test]
fn a_subscriber_that_is_heard_but_never_answers_lapses() {
    let mut scene = Scene::new(7);
    let _bob = scene.subscriber("bob", ">");
    scene.world.drop_if(|it| it.from == "publisher");
    scene.publish("t", "a");
    scene.wait(200);
    assert_eq!(scene.waiting(), 0);
}

type Log = Rc<RefCell<Vec<usize>>>;

async fn consume(net: Net, options: Subscribe, log: Log) {
    let numbers = net.subscribe(options).await.unwrap();
    while let Some(message) = numbers.next().await {
        let number = message.text().unwrap().parse().unwrap();
        if !(message.is_again() && log.borrow().contains(&number)) {
            log.borrow_mut().push(number);
        }
        message.accept();
    }
}

#[test]
fn random_faults_lose_nothing_durable_and_repeat_or_reorder_nothing() {
    const COUNT: usize = 100;
    let worker = member().durable("worker");
    let peers = [
        ("all", durable()),
        ("one", worker.clone()),
        ("other", worker),
        ("live", ">".into()),
    ];
    for seed in seeds(0..sized(1, 12)) {
        let mut scene = Scene::new(seed);
        let mut rng = Rng::new(seed);
        let logs = peers.clone().map(|(name, options)| {
            let log = Log::default();
            let own = Rc::clone(&log);
            scene.world.start(name, move |net| {
                consume(net, options.clone(), Rc::clone(&own))
            });
            scene.world.introduce(name, "publisher");
            log
        });
        for number in 0..COUNT {
            assert!(scene.publish("t", number.to_string()) >= 2, "seed {seed}");
            let name = peers[rng.index(4)].0;
            let lasting = rng.duration(SECOND, SECOND * 200);
            match rng.index(14) {
                0 => scene.world.crash(name),
                1 | 2 => scene.world.restart(name),
                3 => scene.publisher = scene.world.open("publisher"),
                4 => scene.world.partition(&[name], lasting),
                5 => scene
                    .world
                    .trouble("lan", TransportFault::Loss(0.3), lasting),
                6 => scene
                    .world
                    .trouble("lan", TransportFault::Doubles(0.3), lasting),
                7 => scene.world.run_for(lasting),
                _ => scene.world.run_for(lasting / 10_000),
            }
        }
        peers.iter().for_each(|it| scene.world.restart(it.0));
        scene.wait(600);
        assert_eq!(scene.publish("t", COUNT.to_string()), 3, "seed {seed}");
        scene.wait(60);
        let logs = logs.map(|it| it.take());
        assert!(
            logs.iter().all(|it| it.is_sorted_by(|a, b| a < b)),
            "seed {seed}: {logs:?}"
        );
        let mut shared = logs[1..3].concat();
        shared.sort_unstable();
        assert_eq!(
            [&logs[0], &shared],
            [&Vec::from_iter(0..=COUNT); 2],
            "seed {seed}"
        );
        assert_eq!(
            (logs[3].last(), scene.waiting()),
            (Some(&COUNT), 0),
            "seed {seed}"
        );
        scene.world.check().unwrap();
    }
}

#[test]
fn a_stream_through_a_gateway_resumes_within_a_keepalive_of_the_end_of_an_outage() {
    let cases = ["publisher", "gateway", "bob"].map(|side| [40, 130, 415].map(|it| (side, it)));
    for (side, outage) in cases.into_iter().flatten() {
        let mut scene = Scene::new(9);
        let gateway = scene.contact("gateway");
        let bob = scene.contact("bob");
        scene.world.cut("publisher", "bob");
        scene.world.introduce("bob", "gateway");
        gateway.become_gateway();
        for client in [&scene.publisher, &bob] {
            client.use_gateway(gateway.key());
        }
        scene.wait(10);
        let all = scene.subscribe(&bob, ">");
        let is_heard = |scene: &mut Scene| {
            let publication = Publication::new("t", "a").transient();
            let publisher = scene.publisher.clone();
            scene.run(publisher.publish_with(publication)).unwrap();
            scene.wait(1);
            std::iter::from_fn(|| all.next().now_or_never()).count() > 0
        };
        assert!(is_heard(&mut scene));
        scene.world.partition(&[side], SECOND * outage);
        let end = scene.world.now() + SECOND * outage;
        while !is_heard(&mut scene) {
            assert!(scene.world.now() < end + SECOND * 13, "{side}, {outage} s");
        }
    }
}
