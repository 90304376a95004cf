//! The transport `mix` and its nodes, over loopback sockets.

mod bad_input;
mod testbed;

use peerglass_net::testing::{Conformance, MockTransport};
use peerglass_net::transports::Mix;
use peerglass_net::{Message, Net, Priority, Signal, Transport};

use self::testbed::{FAST, HOUR, SHORT_EPOCH, SLOW, Testbed};
use crate::support::{LIMIT, deliver, introduce, receive, until};

async fn metric(net: &Net, name: &str) -> u64 {
    let metrics = net.metrics().await.unwrap();
    let prefix = format!("peerglass_net_{name} ");
    let value = metrics.lines().find_map(|line| line.strip_prefix(&prefix));
    value.map_or(0, |value| value.parse().unwrap())
}

#[tokio::test]
async fn it_passes_the_conformance_suite_with_an_address_and_with_reply_blocks() {
    let bed = Testbed::start(FAST, HOUR).await;
    let diallers = [bed.options(), bed.options().hide_address()];
    for (dialler, [a, b]) in diallers.into_iter().zip([["a", "b"], ["c", "d"]]) {
        let dialler = dialler.open(bed.path(a)).await.unwrap();
        let listener = bed.options().open(bed.path(b)).await.unwrap();
        Conformance::default()
            .timeout(LIMIT)
            .run(dialler, listener)
            .await
            .unwrap();
    }
}

#[tokio::test]
async fn messages_arrive_across_epochs_and_restarts_and_a_small_set_is_not_private() {
    let mut bed = Testbed::start(FAST, SHORT_EPOCH).await;
    let (alice, bob) = (bed.peer("alice", "").await, bed.peer("bob", "").await);
    introduce(&alice, &bob);
    let epoch = async || alice.now().await.unwrap().as_secs() / SHORT_EPOCH.as_secs();
    let first = epoch().await;
    deliver(&alice, &bob, &[7; 5_000]).await;

    let set = "anonymity_set{carrier=\"mix\"}";
    until("both are counted", async || metric(&alice, set).await == 2).await;
    let status = async || alice.transports().await.unwrap().remove(0);
    until("the status has the set", async || {
        status().await.anonymity_set == Some(2)
    })
    .await;
    assert!(!status().await.about.unwrap().is_private);

    // No node had the keys of that epoch at the start of the first.
    until("two epochs", async || epoch().await >= first + 2).await;
    deliver(&bob, &alice, b"new keys").await;
    for node in [0, 1] {
        bed.restart(node).await;
    }
    let address = bob.card().hints;
    bob.close().await;
    let bob = bed.peer("bob", "").await;
    assert_eq!(bob.card().hints, address);
    deliver(&alice, &bob, b"restarted").await;
}

#[tokio::test]
async fn a_peer_with_a_hidden_address_dials_and_gets_long_answers() {
    let bed = Testbed::start(FAST, HOUR).await;
    let alice = bed.peer("alice", "mix.hide_address = true").await;
    let bob = bed.peer("bob", "").await;
    assert_eq!(alice.card().hints, []);
    bob.add(alice.card());
    let address = format!("mix://{}", bob.card().hints[0].address);
    assert_eq!(alice.dial_within(&address, LIMIT).await, Ok(bob.key()));
    deliver(&bob, &alice, &[7; 10_000]).await;
}

#[tokio::test]
async fn an_anonymous_peer_sends_nothing_until_ten_clients_are_online() {
    let bed = Testbed::start(SLOW, SHORT_EPOCH).await;
    let mode = "mode = \"anonymous\"";
    let (alice, bob) = (bed.peer("alice", mode).await, bed.peer("bob", mode).await);
    introduce(&alice, &bob);
    let status = async || alice.transports().await.unwrap().remove(0);
    let lacks = async |size: usize| {
        let expected = format!("{size} of the 10 required clients");
        status()
            .await
            .problem
            .is_some_and(|problem| problem.contains(&expected))
    };
    let _sent = alice
        .send(bob.key(), Message::new("crowd").private())
        .await
        .unwrap();
    let mut crowd = Vec::new();
    for number in 0..7 {
        crowd.push(
            bed.options()
                .open(bed.path(&number.to_string()))
                .await
                .unwrap(),
        );
    }
    until("nine are counted", async || lacks(9).await).await;
    assert!(status().await.about.unwrap().is_private);
    assert_eq!(
        metric(&alice, "frames_sent_total{carrier=\"mix\"}").await,
        0
    );

    crowd.push(bed.options().open(bed.path("tenth")).await.unwrap());
    assert_eq!(receive(&bob).await, b"crowd");
    crowd.clear();
    until("the crowd is missed", async || lacks(2).await).await;
}

async fn hints(mut mix: Mix) -> Signal {
    std::future::poll_fn(|cx| mix.poll(cx)).await
}

#[tokio::test]
async fn an_address_is_shared_neither_with_a_private_transport_nor_with_a_new_database() {
    let bed = Testbed::start(SLOW, HOUR).await;
    let plain = bed.options();
    let private = bed.options().min_anonymity_set(10);
    let plain = hints(plain.open(bed.path("key")).await.unwrap()).await;
    let private = hints(private.open(bed.path("key")).await.unwrap()).await;
    std::assert_matches!([&plain, &private], [Signal::Hints(a), Signal::Hints(b)] if a[0] != b[0]);

    let alice = bed.peer("alice", "").await;
    let before = alice.card().hints;
    alice.close().await;
    std::fs::remove_file(bed.path("alice.db")).unwrap();
    assert_ne!(bed.peer("alice", "").await.card().hints, before);
}

#[tokio::test]
async fn it_takes_over_from_a_direct_transport_and_urgent_messages_overtake_bulk() {
    let bed = Testbed::start(FAST, HOUR).await;
    let direct = MockTransport::default();
    let mocks = [direct.peer(), direct];
    let alice = bed
        .settings("alice", "")
        .carrier(mocks[0].clone())
        .start()
        .await
        .unwrap();
    let bob = bed
        .settings("bob", "")
        .carrier(mocks[1].clone())
        .start()
        .await
        .unwrap();
    introduce(&alice, &bob);
    let has_both_paths = async || {
        let bob = alice.people().await.unwrap().remove(0);
        bob.paths.iter().filter(|path| path.heard.is_some()).count() == 2
    };
    until("both paths", has_both_paths).await;
    deliver(&alice, &bob, &[1; 200_000]).await;
    assert!(metric(&alice, "frames_sent_bytes_total{carrier=\"mock\"}").await > 100_000);

    mocks
        .iter()
        .for_each(|mock| mock.set_failure(Some("unplugged")));
    deliver(&alice, &bob, b"through the mixnet").await;
    // The bulk message takes over 200 packets, and the urgent one a single one.
    let bulk = Message::new(vec![2; 250_000]).priority(Priority::Bulk);
    let urgent = Message::new("urgent").priority(Priority::Urgent);
    let _sent = (
        alice.send(bob.key(), bulk).await,
        alice.send(bob.key(), urgent).await,
    );
    assert_eq!(receive(&bob).await, b"urgent");
}
