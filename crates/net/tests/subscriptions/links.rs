//! Publications on links that are slow, long or lossy.

use std::cell::RefCell;
use std::collections::BTreeSet;
use std::rc::Rc;
use std::time::Duration;

use futures::future::{Either, join, select};
use peerglass_core::Rng;
use peerglass_mail::{Config, Frame, Tier, TransportInfo};
use peerglass_net::subscriptions::{Publication, Subscribe};
use peerglass_net::testing::Packet;
use peerglass_net::{Id, Message, Net, TransportFault, World};
use peerglass_record::Off;
use test_support::sized;

use super::{DATAGRAM, SECOND, STREAM, Scene};

/// The time and the id of each publication that a subscriber has read.
type Log = Rc<RefCell<Vec<(Duration, Id)>>>;

impl Scene {
    /// Starts a contact that reads at once.
    fn reader(&mut self, name: &str) -> Log {
        self.late_reader(name, Duration::ZERO)
    }

    /// Starts a contact that subscribes, and after `delay` reads its backlog gradually.
    fn late_reader(&mut self, name: &str, delay: Duration) -> Log {
        let log = Log::default();
        let shared = Rc::clone(&log);
        self.world.start(name, move |net: Net| {
            let log = Rc::clone(&shared);
            async move {
                let all = net.subscribe(">").await.unwrap();
                net.sleep(delay).await;
                while let Some(message) = all.next().await {
                    let now = net.now().await.unwrap();
                    log.borrow_mut().push((now, message.id()));
                    if !delay.is_zero() && log.borrow().len() < 200 {
                        net.sleep(SECOND * 9 / 1_000).await;
                    }
                }
            }
        });
        self.world.introduce(name, "publisher");
        self.wait(5);
        log
    }

    /// Does the same as [`Self::offer`], and lets the publications arrive.
    fn send(&mut self, count: usize, pause: Duration, publication: &Publication) -> Duration {
        let took = self.offer(count, pause, publication);
        self.wait(30);
        took
    }

    /// Publishes with a pause after each, and returns how long that took.
    fn offer(&mut self, count: usize, pause: Duration, publication: &Publication) -> Duration {
        let publisher = self.publisher.clone();
        let start = self.world.now();
        let publishing = async {
            for _ in 0..count {
                publisher.publish_with(publication.clone()).await.unwrap();
                if !pause.is_zero() {
                    publisher.sleep(pause).await;
                }
            }
        };
        self.world.run_within(SECOND * 600, publishing).unwrap();
        self.world.now() - start
    }

    /// Creates a scene with a private relay, and a LAN that comes up after 60.5 seconds.
    fn with_late_lan(seed: u64) -> Self {
        let relay = TransportInfo {
            typical: SECOND / 5,
            is_private: true,
            ..TransportInfo::new("relay", Tier::Relayed)
        };
        let transports = vec![TransportInfo::new("lan", Tier::Direct), relay];
        let config = Config {
            announce: SECOND / 2,
            ..Config::default()
        };
        let mut scene = Self::of(World::with(seed, transports, config, Box::new(Off)));
        scene
            .world
            .trouble("lan", TransportFault::Cut, SECOND * 121 / 2);
        scene
    }
}

fn transient(length: usize) -> Publication {
    Publication::new("t", vec![0; length]).transient()
}

#[test]
fn a_large_publication_leaves_in_rounds_that_fit_a_socket_buffer() {
    let mut scene = Scene::on(1, DATAGRAM, SECOND / 1_000);
    let log = scene.reader("bob");
    let packets = scene.world.capture();
    scene.send(3, SECOND, &transient(200_000));
    assert_eq!(log.borrow().len(), 3);
    let mut sent = packets.take();
    sent.retain(|it| it.from == "publisher");
    // This link has no limit, so only the burst sent before any answer must fit. Linux buffers 92
    // datagrams by default.
    let pictures = sent.chunk_by(|one, next| next.time < one.time + SECOND / 10);
    let burst = |all: &[Packet]| all.iter().filter(|it| it.time == all[0].time).count();
    let bursts = Vec::from_iter(pictures.map(burst));
    assert!(
        bursts.len() >= 3 && bursts.iter().all(|it| *it < 92),
        "{bursts:?}"
    );
}

#[test]
fn a_link_is_filled_to_four_fifths_at_any_round_trip() {
    const RATE: u64 = 1_000_000;
    let millis = sized(&[100][..], &[2, 20, 100, 300][..]);
    let kinds = [
        (DATAGRAM, 2_000),
        (STREAM, 20_000),
        (STREAM, 200_000),
        (DATAGRAM, 250_000),
    ];
    for round_trip in millis.iter().copied().map(Duration::from_millis) {
        let cases = kinds.into_iter().flat_map(|it| [(it, true), (it, false)]);
        for ((frame, length), is_stored) in cases.step_by(sized(3, 1)).take(sized(2, 8)) {
            let mut scene = Scene::on(2, frame, round_trip);
            scene.world.set_rate("lan", RATE);
            let log = scene.reader("bob");
            let count = sized(3_000_000, 8_000_000) / length;
            let publication = match is_stored {
                true => Publication::new("t", vec![0; length]).wait(None),
                false => transient(length),
            };
            scene.send(count, Duration::ZERO, &publication);
            let log = log.borrow();
            assert_eq!(log.len(), count);
            // The first third lets the window grow.
            let first = count / 3 - 1;
            let last = count - 1;
            let rate =
                ((last - first) * length) as f64 / (log[last].0 - log[first].0).as_secs_f64();
            let case = format!("{round_trip:?}, {length} B, stored: {is_stored}");
            println!("{case}: {:.2} of the link", rate / RATE as f64);
            assert!(rate > 0.8 * RATE as f64, "{case}: {rate}");
        }
    }
}

#[test]
fn loss_at_one_subscriber_costs_it_some_publications_and_the_other_nothing() {
    for (seed, millis) in (0..sized(1, 8)).zip([5, 80].into_iter().cycle()) {
        let mut scene = Scene::on(seed, DATAGRAM, Duration::from_millis(millis));
        let [wire, wifi] = ["wire", "wifi"].map(|name| scene.reader(name));
        let mut rng = Rng::new(seed);
        (scene.world).drop_if(move |packet| {
            [&packet.from, &packet.to].contains(&&"wifi".into()) && rng.unit() < 0.01
        });
        let took = scene.send(60, SECOND / 30, &transient(50_000));
        assert!(took < SECOND * 23 / 10, "seed {seed}: {took:?}");
        assert_eq!(wire.borrow().len(), 60);
        let read = wifi.borrow().len();
        let publisher = scene.publisher.clone();
        assert!((20..60).contains(&read), "seed {seed}: {read}");
        assert_eq!(read + scene.missed(&publisher, "lost"), 60);
    }
}

#[test]
fn draining_waits_for_the_last_ones_and_counts_those_that_were_lost() {
    for is_lost in [false, true] {
        let mut scene = Scene::on(9, DATAGRAM, SECOND / 10);
        let log = scene.reader("bob");
        let publisher = scene.publisher.clone();
        scene.send(1, Duration::ZERO, &transient(1));
        if is_lost {
            scene
                .world
                .trouble("lan", TransportFault::Cut, SECOND / 100);
        }
        scene
            .run(publisher.publish_with(transient(200_000)))
            .unwrap();
        let drained = scene.run(publisher.drain()).unwrap();
        let lost = drained.missed().get("lost").copied().unwrap_or_default();
        assert_eq!(
            (log.borrow().len(), lost),
            if is_lost { (1, 1) } else { (2, 0) }
        );
    }
}

#[test]
fn skip_full_skips_no_reader_that_keeps_up_at_any_round_trip() {
    for millis in sized(&[50, 600][..], &[1, 10, 50, 200, 600, 3_000][..]) {
        let mut scene = Scene::on(3, DATAGRAM, Duration::from_millis(*millis));
        scene.wait(10);
        let log = scene.reader("bob");
        scene.wait(20);
        let count = sized(400, 2_000);
        scene.send(count, Duration::ZERO, &transient(2_000).skip_full());
        assert_eq!(log.borrow().len(), count, "{millis} ms");
    }
}

#[test]
fn skip_full_lets_no_slow_link_set_the_pace_of_the_others() {
    let transports = ["lan", "radio"].map(|it| TransportInfo::new(it, Tier::Direct));
    let mut scene = Scene::of(World::with_carriers(4, transports.into()));
    scene.world.set_rate("radio", 20_000);
    scene.world.open_on("far", &["radio"]);
    let [near, far] = ["near", "far"].map(|name| scene.reader(name));
    let took = scene.send(500, SECOND / 100, &transient(4_000).skip_full());
    assert!(took < SECOND * 6, "{took:?}");
    assert_eq!(near.borrow().len(), 500);
    let read = far.borrow().len();
    let publisher = scene.publisher.clone();
    assert!(read > 15 && read + scene.missed(&publisher, "skipped") == 500);
}

#[test]
fn a_better_path_overtakes_no_publication_in_flight() {
    let mut scene = Scene::with_late_lan(8);
    let log = scene.reader("bob");
    let packets = scene.world.capture();
    scene.wait(55);
    scene.send(100, Duration::ZERO, &transient(20_000));
    let is_direct = |it: &&Packet| it.carrier == "lan" && it.bytes.len() > 1_000;
    let direct = packets.take().iter().filter(is_direct).count();
    assert!((100..1_800).contains(&direct), "{direct} of 2,000 frames");
    assert_eq!(log.borrow().len(), 100);
}

#[test]
fn a_better_path_costs_none_of_those_that_wait_for_a_slow_one() {
    for (rate, length, count) in [(10_000, 200_000, 6), (2_000, 1_000, 100)] {
        let mut scene = Scene::with_late_lan(10);
        scene.world.set_rate("relay", rate);
        let log = scene.reader("bob");
        scene.wait(53);
        scene.offer(count, SECOND / 10, &transient(length));
        assert_eq!(scene.drain(), [], "{rate} B/s");
        assert_eq!(log.borrow().len(), count, "{rate} B/s");
    }
}

#[test]
fn a_path_that_fails_in_a_batch_is_left_for_another() {
    let mut scene = Scene::with_late_lan(20);
    let log = scene.reader("bob");
    scene.wait(60);
    scene.offer(2, SECOND, &transient(100_000));
    scene
        .world
        .trouble("lan", TransportFault::Cut, SECOND * 999);
    scene.offer(15, SECOND, &transient(100_000));
    let missed: u64 = scene.drain().iter().map(|it| it.1).sum();
    assert_eq!(log.take().len() as u64 + missed, 17);
    scene.send(3, SECOND, &transient(100_000));
    assert_eq!(log.borrow().len(), 3);
}

#[test]
fn a_better_path_overtakes_no_short_ones_either() {
    let mut scene = Scene::with_late_lan(11);
    let log = scene.reader("bob");
    scene.wait(55);
    scene.send(100, SECOND / 50, &transient(10));
    assert_eq!(log.borrow().len(), 100);
}

#[test]
fn private_ones_that_keep_the_old_path_busy_do_not_keep_plain_ones_from_the_new() {
    let mut scene = Scene::with_late_lan(12);
    scene.world.set_rate("relay", 100_000);
    let (bob, plain) = scene.subscriber("bob", "t");
    let private = scene.subscribe(&bob, "p");
    let publisher = scene.publisher.clone();
    scene.world.run_for(SECOND * 59 - scene.world.now());
    let load = async {
        let publication = Publication::new("p", Message::from(vec![0; 20_000]).private());
        while (publisher
            .publish_with(publication.clone().transient())
            .await)
            .is_ok()
        {}
    };
    let load = join(load, async { while private.next().await.is_some() {} });
    let publishing = async {
        for _ in 0..50 {
            publisher.publish_with(transient(2_000)).await.unwrap();
            publisher.sleep(SECOND / 10).await;
        }
    };
    let reading = async {
        for _ in 0..50 {
            plain.next().await.unwrap();
        }
    };
    let both = select(Box::pin(join(publishing, reading)), Box::pin(load));
    let first = scene.world.run_within(SECOND * 8, both);
    assert!(matches!(first, Some(Either::Left(_))));
}

#[test]
fn skip_full_waits_only_briefly_for_a_very_slow_link() {
    for rate in [250, 2_000] {
        let transports = ["lan", "radio"].map(|it| TransportInfo::new(it, Tier::Direct));
        let mut scene = Scene::of(World::with_carriers(13, transports.into()));
        scene.world.set_rate("radio", rate);
        scene.world.open_on("far", &["radio"]);
        let [near, far] = ["near", "far"].map(|name| scene.reader(name));
        scene.wait(30);
        scene.send(1, Duration::ZERO, &transient(1));
        scene.offer(300, SECOND / 100, &transient(4_000).skip_full());
        scene.wait(300);
        let near = near.borrow();
        let publisher = scene.publisher.clone();
        let gaps = near[1..].windows(2).map(|it| it[1].0 - it[0].0);
        let longest = gaps.max().unwrap();
        assert!(longest < SECOND / 2, "{rate} B/s: {longest:?}");
        let far = far.borrow().len() + scene.missed(&publisher, "skipped");
        assert_eq!((near.len(), far), (301, 301), "{rate} B/s");
    }
}

#[test]
fn skip_full_waits_again_for_a_reader_that_has_caught_up_on_a_long_link() {
    let mut scene = Scene::on(14, DATAGRAM, SECOND * 3 / 10);
    let log = scene.late_reader("bob", SECOND * 8);
    let publisher = scene.publisher.clone();
    let publication = transient(2_000).skip_full();
    scene.offer(800, SECOND / 100, &publication);
    let skipped = scene.missed(&publisher, "skipped");
    assert!(skipped > 0);
    scene.send(300, Duration::ZERO, &publication);
    assert_eq!(log.borrow().len() + skipped, 1_100);
}

#[test]
fn a_subscriber_that_dies_in_a_stream_holds_the_others_up_for_about_two_seconds() {
    let mut scene = Scene::on(15, DATAGRAM, SECOND / 100);
    let [log, _] = ["bob", "carol"].map(|name| scene.reader(name));
    scene.offer(40, SECOND / 100, &transient(20_000));
    scene.world.cut("publisher", "carol");
    scene.send(60, SECOND / 100, &transient(20_000));
    let log = log.borrow();
    let longest = log.windows(2).map(|it| it[1].0 - it[0].0).max().unwrap();
    assert!(longest < SECOND * 5 / 2, "{longest:?}");
    assert_eq!(log.len(), 100);
}

#[test]
fn closing_counts_those_that_wait_for_a_slow_link_or_a_silent_subscriber() {
    thread_local!(static LINES: RefCell<Vec<String>> = RefCell::default());
    for (is_cut, reason) in [(false, "closed"), (true, "unconfirmed")] {
        let mut scene = Scene::new(16);
        let log = scene.reader("bob");
        let publisher = scene.publisher.clone();
        scene.send(1, Duration::ZERO, &transient(1));
        publisher.on_log(|_, line| LINES.with_borrow_mut(|lines| lines.push(line.to_owned())));
        match is_cut {
            true => scene.world.cut("publisher", "bob"),
            false => scene.world.set_rate("lan", 1_000),
        }
        scene.offer(8, SECOND / 100, &transient(800));
        scene.wait(if is_cut { 5 } else { 0 });
        scene.run(publisher.close());
        scene.wait(30);
        let missed = 9 - log.borrow().len();
        let lines = LINES.take();
        let expected = format!("reason={reason} count={missed}");
        let is_logged = lines.iter().any(|it| it.contains(&expected));
        assert!(missed > 0 && is_logged, "{expected}: {lines:?}");
    }
}

#[test]
fn those_for_a_subscription_that_ends_are_counted_whether_they_wait_or_have_left() {
    for is_removed in [false, true] {
        let mut scene = Scene::new(17);
        let (bob, unread) = scene.subscriber("bob", ">");
        let publisher = scene.publisher.clone();
        scene.send(100, SECOND / 100, &transient(2_000));
        let arrived = scene.metric(&bob, "publications_received") as u64;
        match is_removed {
            true => publisher.remove(bob.key()),
            false => drop(unread),
        }
        assert_eq!(scene.drain(), [("ended", 100 - arrived)]);
    }
    let mut scene = Scene::new(18);
    let (bob, _all) = scene.subscriber("bob", ">");
    let publisher = scene.publisher.clone();
    scene.send(1, Duration::ZERO, &transient(1));
    scene.world.cut("publisher", "bob");
    scene.offer(3, SECOND / 100, &transient(20_000));
    publisher.remove(bob.key());
    let missed = scene.drain();
    assert_eq!(missed.iter().map(|it| it.1).sum::<u64>(), 3, "{missed:?}");
    assert!(missed.iter().any(|it| it.0 == "unconfirmed"), "{missed:?}");
}

#[test]
fn one_that_is_cancelled_after_it_has_reached_some_is_counted_for_the_others() {
    let mut scene = Scene::new(19);
    let log = scene.reader("bob");
    let _unread = scene.subscriber("carol", ">");
    scene.send(1, Duration::ZERO, &transient(200_000));
    let publisher = scene.publisher.clone();
    let call = publisher.publish_with(Publication::new("other", "x").transient());
    assert!(scene.world.run_within(SECOND, call).is_none());
    assert_eq!(scene.drain(), [("cancelled", 1)]);
    assert_eq!(log.borrow().len(), 2);
}

/// The queue of a connection holds 1,024 frames, however short they are.
#[test]
fn short_publications_on_alternating_topics_do_not_flood_a_connection() {
    let mut scene = Scene::on(5, STREAM, SECOND / 100);
    let log = scene.reader("bob");
    let packets = scene.world.capture();
    let publisher = scene.publisher.clone();
    let publishing = async {
        for number in 0..3_000 {
            let publication = Publication::new(["a", "b"][number % 2], "x").transient();
            publisher.publish_with(publication).await.unwrap();
        }
    };
    scene.run(publishing);
    scene.wait(5);
    assert_eq!(log.borrow().len(), 3_000);
    let mut sent = packets.take();
    sent.retain(|it| matches!(Frame::decode(&it.bytes), Ok(Frame::Part { .. })));
    let bursts = sent.chunk_by(|one, next| one.time == next.time);
    assert!(bursts.map(<[_]>::len).all(|frames| frames < 1_024));
}

#[test]
fn publications_of_peers_that_start_together_have_different_ids() {
    let mut scene = Scene::new(6);
    let other = scene.world.open("other");
    let log = scene.reader("bob");
    scene.world.introduce("other", "bob");
    for publisher in [scene.publisher.clone(), other] {
        for _ in 0..10 {
            scene.run(publisher.publish_with(transient(1))).unwrap();
        }
    }
    scene.wait(5);
    let ids = BTreeSet::from_iter(log.borrow().iter().map(|it| it.1));
    assert_eq!(ids.len(), 20);
}

#[test]
fn the_first_publication_after_connecting_waits_for_the_subscriptions() {
    for millis in (0..100).step_by(10) {
        let mut scene = Scene::on(7, STREAM, SECOND * 3 / 100);
        scene.world.set_discovery("lan", false);
        let publisher = scene.publisher.clone();
        let bob = scene.world.open("bob");
        let _orders = scene.subscribe(&bob, Subscribe::new("order").durable("orders"));
        bob.add(publisher.card());
        scene
            .run(publisher.connect(publisher.add(bob.card())))
            .unwrap();
        scene.world.run_for(Duration::from_millis(millis));
        assert_eq!(scene.publish("order", "6"), 1, "after {millis} ms");
    }
}
