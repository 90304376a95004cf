//! A peer that is slow, full or absent harms only itself.

use std::cell::Cell;
use std::rc::Rc;
use std::time::Duration;

use peerglass_core::Rng;
use peerglass_net::subscriptions::Publication;
use peerglass_net::{Net, TransportFault};
use test_support::{seeds, sized};

use super::{SECOND, Scene, durable};

const SENT: &str = "frames_sent_bytes_total";

impl Scene {
    /// Starts a durable subscriber that takes `time` for each message. Returns its count of bytes.
    fn start_reader(&mut self, name: &str, time: Duration) -> Rc<Cell<usize>> {
        let bytes = Rc::<Cell<usize>>::default();
        let counted = Rc::clone(&bytes);
        self.world.start(name, move |net: Net| {
            let bytes = Rc::clone(&counted);
            async move {
                let all = net.subscribe(durable()).await.unwrap();
                while let Some(message) = all.next().await {
                    bytes.update(|it| it + message.body().len());
                    net.sleep(time).await;
                    message.accept();
                }
            }
        });
        self.world.introduce(name, "publisher");
        bytes
    }
}

#[test]
fn a_sender_waits_quietly_for_a_full_inbox_and_goes_on_at_once() {
    for (length, count) in [(100, 900), (5_000, 60), (40_000, 10)] {
        let mut scene = Scene::new(1);
        let publisher = scene.publisher.clone();
        let (_bob, all) = scene.subscriber("bob", durable());
        scene.world.configure("bob", |config| config.room = 50_000);
        for _ in 0..count {
            scene.publish("t", "a".repeat(length));
        }
        scene.wait(60);
        let before = scene.metric(&publisher, SENT);
        scene.wait(600);
        assert!(scene.waiting() > 0 && scene.metric(&publisher, SENT) < before + 30_000);
        let reading = async {
            for _ in 0..count {
                all.next().await.unwrap().accept();
            }
        };
        scene.world.run_within(SECOND * 10, reading).unwrap();
    }
}

#[test]
fn senders_take_turns_at_a_full_inbox_also_after_its_restart() {
    let mut scene = Scene::new(2);
    let bob = scene.contact("bob");
    scene.world.configure("bob", |config| config.room = 1_000);
    let other = scene.world.open("other");
    scene.world.introduce("other", "bob");
    for (net, letter) in [(scene.publisher.clone(), "p"), (other, "o")] {
        for _ in 0..20 {
            scene.run(net.send(bob.key(), letter.repeat(600))).unwrap();
        }
    }
    scene.wait(300);
    scene.world.crash("bob");
    let bob = scene.contact("bob");
    let mut senders = String::new();
    let messages = bob.messages("");
    while let Some(Some(message)) = scene.world.run_within(SECOND * 10, messages.next()) {
        senders += &message.text().unwrap()[..1];
        scene.wait(1);
        message.accept();
    }
    assert_eq!(senders.len(), 40);
    assert!(
        (8..=12).contains(&senders[..20].matches('p').count()),
        "{senders}"
    );
}

#[test]
fn a_contact_has_its_share_of_a_full_outbox_and_no_more() {
    let mut scene = Scene::new(3);
    scene.world.configure("publisher", |config| config.all = 10);
    let [bob, carol] = ["bob", "carol"].map(|name| scene.contact(name).key());
    scene.world.partition(&["publisher"], SECOND * 100);
    let publisher = scene.publisher.clone();
    let mut taken = |to| {
        (0..20)
            .filter(|_| scene.run(publisher.send(to, "a")).is_ok())
            .count()
    };
    assert_eq!([taken(bob), taken(carol), taken(bob)], [10, 5, 0]);
}

/// Each plan has a healthy subscriber beside others that are slow, full, dead or returning.
#[test]
fn a_healthy_pair_keeps_its_throughput_and_few_bytes_are_wasted() {
    const OTHERS: [&str; 5] = ["a", "b", "c", "d", "e"];
    const ROUNDS: usize = 150;
    for seed in seeds(0..sized(1, 60)) {
        let mut scene = Scene::new(seed);
        let mut rng = Rng::new(seed);
        let publisher = scene.publisher.clone();
        let length = [500, 3_000, 20_000][rng.index(3)];
        let all = 6 + rng.index(60);
        let room = length * (2 + rng.index(40));
        scene.world.configure("publisher", |config| {
            (config.all, config.room) = (all, room)
        });
        let healthy = scene.start_reader("healthy", Duration::ZERO);
        let others = OTHERS.map(|name| {
            let bytes = scene.start_reader(name, SECOND * [0, 3, 20, 100_000][rng.index(4)]);
            scene
                .world
                .configure(name, |config| config.room = length * (1 + rng.index(8)));
            bytes
        });
        scene.wait(5);
        let before = scene.metric(&publisher, SENT);
        let mut down = Vec::new();
        for round in 1..=ROUNDS {
            let name = OTHERS[rng.index(OTHERS.len())];
            match rng.index(25) {
                0 if !down.contains(&name) => {
                    scene.world.crash(name);
                    down.push(name);
                }
                1 => down
                    .pop()
                    .into_iter()
                    .for_each(|name| scene.world.restart(name)),
                2 => scene
                    .world
                    .partition(&[name], rng.duration(SECOND, SECOND * 30)),
                3 => scene
                    .world
                    .trouble("lan", TransportFault::Doubles(0.1), SECOND),
                _ => {}
            }
            let publication = Publication::new("t", vec![0; length]).skip_full();
            scene.run(publisher.publish_with(publication)).unwrap();
            scene.wait(1);
            assert_eq!(healthy.get(), round * length, "seed {seed}");
        }
        let sent = scene.metric(&publisher, SENT) - before;
        // Publications that wait in the inboxes count as delivered too.
        let delivered =
            healthy.get() + others.iter().map(|it| it.get() + 8 * length).sum::<usize>();
        assert!(
            sent < 3 * delivered,
            "seed {seed}: {sent} bytes for {delivered}"
        );
    }
}

#[test]
fn a_plain_subscriber_that_is_silent_for_seconds_is_waited_for() {
    let mut scene = Scene::new(4);
    scene.world.configure("publisher", |config| config.each = 2);
    let publisher = scene.publisher.clone();
    let (_bob, all) = scene.subscriber("bob", ">");
    scene.publish("t", "a");
    scene.wait(1);
    scene.world.partition(&["bob"], SECOND * 7);
    scene.publish("t", "b");
    scene.publish("t", "c");
    let waiting = publisher.publish_with(Publication::new("t", "d").wait(None));
    assert_eq!(scene.world.run_within(SECOND * 60, waiting), Some(Ok(1)));
    assert_eq!(scene.read(&all), "abcd");
}
