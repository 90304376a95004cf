//! A backlog is paged out to disk, and is read back intact.

use std::path::Path;

use peerglass_net::subscriptions::{Subscribe, Subscriber};
use peerglass_net::transports::Hub;
use peerglass_net::{Net, Redelivery, Settings};

use crate::support::{in_time, introduce, until};

const COUNT: u8 = 60;
const LENGTH: usize = 200_000;
/// Two thirds of the backlog.
const MAX_RESIDENT: usize = 8 << 20;

async fn open(file: &Path, hub: &Hub) -> Net {
    let settings = Settings::new(file).carrier(hub.plug());
    settings.start().await.unwrap()
}

async fn metric(net: &Net, name: &str) -> usize {
    let text = net.metrics().await.unwrap();
    let start = format!("peerglass_net_{name} ");
    let value = text.lines().find_map(|it| it.strip_prefix(&start));
    value.unwrap().parse().unwrap()
}

async fn publish_backlog(publisher: &Net) {
    for number in 0..COUNT {
        publisher.publish("t", vec![number; LENGTH]).await.unwrap();
        assert!(metric(publisher, "backlog_memory_bytes").await < MAX_RESIDENT);
    }
}

async fn read(subscriber: &Subscriber, numbers: impl Iterator<Item = u8>) {
    for number in numbers {
        let message = in_time("a publication", subscriber.next()).await.unwrap();
        assert!(*message.body() == vec![number; LENGTH], "{number}");
        message.accept();
    }
}

#[tokio::test]
async fn copies_shared_bodies_and_jobs_wait_at_their_publisher_also_after_a_restart() {
    let durable = |name: &str| Subscribe::new("t").durable(name);
    let worker = durable("oven").queue("bakers").prefetch(2);
    for options in [
        vec![durable("a")],
        vec![durable("a"), durable("b")],
        vec![worker],
    ] {
        let folder = tempfile::tempdir().unwrap();
        let hub = Hub::default();
        let open = async |name: &str| open(&folder.path().join(name), &hub).await;
        let (alice, bob) = (open("alice").await, open("bob").await);
        introduce(&alice, &bob);
        for it in &options {
            drop(bob.subscribe(it.clone()).await.unwrap());
        }
        let is_known = async || alice.publish("t", vec![0; LENGTH]).await == Ok(options.len());
        assert!(is_known().await);
        bob.close().await;
        publish_backlog(&alice).await;
        alice.close().await;
        let alice = open("alice").await;
        assert_eq!(metric(&alice, "backlog_memory_bytes").await, 0);
        let bob = open("bob").await;
        for it in options {
            let subscriber = bob.subscribe(it).await.unwrap();
            read(&subscriber, [0].into_iter().chain(0..COUNT)).await;
        }
    }
}

#[tokio::test]
async fn what_an_open_subscription_has_not_read_waits_in_its_inbox() {
    let folder = tempfile::tempdir().unwrap();
    let hub = Hub::default();
    let open = async |name: &str| open(&folder.path().join(name), &hub).await;
    let (alice, bob) = (open("alice").await, open("bob").await);
    introduce(&alice, &bob);
    let all = bob
        .subscribe(Subscribe::new("t").durable("a"))
        .await
        .unwrap();
    publish_backlog(&alice).await;
    let has_all = async || metric(&bob, "inbox_messages").await == usize::from(COUNT);
    until("the backlog has arrived", has_all).await;
    assert!(metric(&bob, "backlog_memory_bytes").await < MAX_RESIDENT);
    // A rejection writes the row again.
    all.next()
        .await
        .unwrap()
        .reject(&Redelivery::default().dead_letter("dead", 1));
    read(&all, 1..10).await;
    let dead = bob.messages("dead").next().await.unwrap();
    assert!(*dead.body() == vec![0; LENGTH]);
    // The others are discarded under their reader, which must not look like a damaged file.
    assert!(bob.unsubscribe("a").await.unwrap());
    assert!(all.next().await.is_none());
    assert_eq!(metric(&bob, "inbox_messages").await, 1);
}

#[tokio::test]
async fn short_jobs_stay_on_disk_at_a_restart_and_reach_a_worker_with_a_new_pattern() {
    let folder = tempfile::tempdir().unwrap();
    let hub = Hub::default();
    let open = async |name: &str| open(&folder.path().join(name), &hub).await;
    let worker = |pattern, name| Subscribe::new(pattern).queue("q").durable(name).prefetch(4);
    let alice = open("alice").await;
    drop(alice.subscribe(worker(">", "all")).await.unwrap());
    for number in 0..COUNT {
        let topic = format!("{}.{number}", number % 2);
        assert_eq!(alice.publish(topic, vec![number; 100]).await, Ok(1));
    }
    assert!(metric(&alice, "backlog_memory_bytes").await > usize::from(COUNT) * 100);
    alice.close().await;
    let alice = open("alice").await;
    assert_eq!(metric(&alice, "backlog_memory_bytes").await, 0);
    for (pattern, name, first) in [("1.*", "odd", 1), (">", "all", 0)] {
        let jobs = alice.subscribe(worker(pattern, name)).await.unwrap();
        for number in (first..COUNT).step_by(2) {
            let job = in_time("a job", jobs.next()).await.unwrap();
            assert!(*job.body() == vec![number; 100], "{number}");
            job.accept();
        }
    }
    let drained = in_time("the end", alice.drain()).await.unwrap();
    assert!(drained.missed().is_empty());
}
