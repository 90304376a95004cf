//! Peers in one process, on the system's clock and disk, with transports that tests can cut.

use std::time::Duration;

use peerglass_net::transports::Hub;
use peerglass_net::{
    AskError, Item, Message, Net, SendError, Settings, State, Tier, TransportInfo, Unanswered,
    Unsent,
};
use tempfile::TempDir;

use crate::support::{introduce, receive};

/// Two contacts, alice and bob, with a direct path and a relayed one.
struct Two {
    alice: Net,
    bob: Net,
    direct: Hub,
    relay: Hub,
    folder: TempDir,
}

async fn two() -> Two {
    let direct = Hub::default();
    let folder = tempfile::tempdir().unwrap();
    let relay = Hub::like(TransportInfo::new("relay", Tier::Relayed));
    let alice = start("alice", &folder, &[&direct, &relay]).await;
    let bob = start("bob", &folder, &[&direct, &relay]).await;
    introduce(&alice, &bob);
    Two {
        alice,
        bob,
        direct,
        relay,
        folder,
    }
}

async fn start(name: &str, folder: &TempDir, hubs: &[&Hub]) -> Net {
    let settings = Settings::new(folder.path().join(name)).named(name);
    let plug = |settings: Settings, hub: &&Hub| settings.carrier(hub.plug());
    hubs.iter().fold(settings, plug).start().await.unwrap()
}

/// Accepts the next message and returns its text.
async fn receive_text(net: &Net) -> String {
    String::from_utf8(receive(net).await).unwrap()
}

#[tokio::test]
async fn messages_fail_over_to_the_relay_once_each_and_in_order() {
    let two = two().await;
    two.alice.connect(two.bob.key()).await.unwrap();
    for number in 0..60 {
        two.direct.cut((20..40).contains(&number));
        two.relay.cut(number >= 40);
        let sent = two.alice.send(two.bob.key(), number.to_string()).await;
        assert_eq!(receive_text(&two.bob).await, number.to_string());
        sent.unwrap().delivered().await.unwrap();
    }
    let metrics = two.alice.metrics().await.unwrap();
    for state in [
        "peerglass_net_messages_total{state=\"delivered\"} 60",
        "carrier=\"relay\"",
    ] {
        assert!(metrics.contains(state), "{state} is missing in\n{metrics}");
    }
}

#[tokio::test]
async fn queued_messages_are_sent_after_a_restart() {
    let Two {
        alice,
        bob,
        direct,
        folder,
        ..
    } = two().await;
    let to = bob.key();
    alice.connect(to).await.unwrap();
    bob.close().await;
    let sent = alice
        .send(to, Message::from("are you there?").key("question"))
        .await
        .unwrap();
    let id = sent.id();
    alice.close().await;

    let alice = start("alice", &folder, &[&direct]).await;
    let bob = start("bob", &folder, &[&direct]).await;
    assert_eq!(bob.key(), to);
    assert_eq!(receive_text(&bob).await, "are you there?");
    let mut again = alice
        .send(to, Message::from("are you there?").key("question"))
        .await
        .unwrap();
    again.delivered().await.unwrap();
    assert_eq!((again.id(), again.state()), (id, State::Delivered));
}

#[tokio::test]
async fn a_request_is_answered_refused_or_reports_whether_it_may_have_run() {
    let Two { alice, bob, .. } = two().await;
    let to = bob.key();
    let stranger = alice.key();
    let answering = tokio::spawn(async move {
        while let Some(item) = bob.next().await {
            match item {
                Item::Question(question) if question.topic() == "weather/1" => {
                    let answer = [b"rain in ", &question.body()[..]].concat();
                    question.answer(answer);
                }
                // Dropping a request refuses it.
                _ => {}
            }
        }
    });
    let answer = alice.request(to, "weather/1", "Oslo").await;
    assert_eq!(&answer.unwrap()[..], b"rain in Oslo");
    let answer = alice.request(to, "coffee", "").await;
    std::assert_matches!(answer, Err(AskError::Unanswered(Unanswered::Refused(_))));
    answering.abort();
    assert!(answering.await.unwrap_err().is_cancelled());
    let soon = Duration::from_millis(300);
    let answer = alice.ask(to, "weather/1", "Oslo", soon, false).await;
    assert_eq!(answer, Err(Unanswered::MayHaveRun.into()));
    let unsent = alice.send(stranger, "to myself").await.err();
    assert_eq!(unsent, Some(SendError::Unsent(Unsent::NoContact)));
}

#[tokio::test]
async fn a_broadcast_reaches_the_online_contacts() {
    let Two { alice, bob, .. } = two().await;
    assert!(alice.connect(bob.key()).await.is_ok());
    assert_eq!(alice.broadcast("news", "hi all").await, Ok(1));
    loop {
        if let Item::Broadcast(news) = bob.next().await.unwrap() {
            assert_eq!((&*news.topic, &news.body[..]), ("news", &b"hi all"[..]));
            return;
        }
    }
}

#[tokio::test]
async fn ten_thousand_messages_for_a_silent_contact_block_no_other_in_long_tier() {
    const ALL: usize = 10_000;
    let hub = Hub::default();
    let folder = tempfile::tempdir().unwrap();
    let start = async |name: &str| {
        let settings = Settings::new(folder.path().join(name)).named(name);
        let mut settings = settings.carrier(hub.plug());
        (settings.config().each, settings.config().all) = (ALL, 2 * ALL);
        settings.start().await.unwrap()
    };
    let [alice, bob, carol] = [
        start("alice").await,
        start("bob").await,
        start("carol").await,
    ];
    let to = alice.add(bob.card());
    let silent = alice.add(carol.card());
    for other in [&bob, &carol] {
        other.add(alice.card());
        alice.connect(other.key()).await.unwrap();
    }
    carol.close().await;
    let all = (0..ALL).map(|number| alice.send(silent, number.to_string()));
    for sent in futures::future::join_all(all).await {
        sent.unwrap();
    }
    let waiting = async || {
        let people = alice.people().await.unwrap();
        let carol = people.iter().find(|person| person.card.key == silent);
        carol.unwrap().waiting
    };
    for number in 0..50 {
        let mut sent = alice.send(to, number.to_string()).await.unwrap();
        assert_eq!(receive_text(&bob).await, number.to_string());
        sent.delivered().await.unwrap();
    }
    assert_eq!(waiting().await, ALL);

    // Carol returns, and messages to bob do not wait until her backlog is delivered.
    let carol = start("carol").await;
    assert_eq!(receive_text(&carol).await, "0");
    alice.send(to, "still there?").await.unwrap();
    assert_eq!(receive_text(&bob).await, "still there?");
    assert!(waiting().await > ALL / 2);
    for number in 1..100 {
        assert_eq!(receive_text(&carol).await, number.to_string());
    }
}

#[tokio::test]
async fn a_changed_key_stops_the_queue_until_it_is_accepted() {
    let Two {
        alice,
        bob,
        direct,
        folder: _folder,
        ..
    } = two().await;
    let old = bob.key();
    bob.close().await;
    let given_up = alice.send(old, "never mind").await.unwrap();
    let mut sent = alice.send(old, "for bob").await.unwrap();
    let elsewhere = tempfile::tempdir().unwrap();
    let bob = start("bob", &elsewhere, &[&direct]).await;
    let stranger = loop {
        match alice.next().await.unwrap() {
            Item::Stranger(stranger) if stranger.card.key == bob.key() => break stranger,
            _ => {}
        }
    };
    assert_eq!(stranger.namesake, Some(old));
    direct.cut(true);
    alice.replace(old, stranger.card);
    alice.cancel(&given_up);
    let people = alice.people().await.unwrap();
    assert_eq!(
        (people.len(), people[0].card.key, people[0].waiting),
        (1, bob.key(), 1)
    );
    direct.cut(false);
    bob.add(alice.card());
    sent.delivered().await.unwrap();
    assert_eq!(receive_text(&bob).await, "for bob");
}

#[tokio::test]
async fn both_logs_trace_a_message_by_its_id_without_its_body() {
    let hub = Hub::default();
    let folder = tempfile::tempdir().unwrap();
    let log = |name: &str| folder.path().join(name).with_extension("log");
    let start = |name: &str| {
        Settings::new(folder.path().join(name))
            .carrier(hub.plug())
            .log(log(name))
            .start()
    };
    let (alice, bob) = (start("alice").await.unwrap(), start("bob").await.unwrap());
    bob.add(alice.card());
    let mut sent = alice.send(alice.add(bob.card()), "a secret").await.unwrap();
    sent.delivered().await.unwrap();
    receive_text(&bob).await;
    for (name, word) in [
        ("alice", "queued"),
        ("alice", "carrier"),
        ("alice", "delivered"),
        ("bob", "letter"),
    ] {
        let text = std::fs::read_to_string(log(name)).unwrap();
        let mut about = text
            .lines()
            .filter(|line| line.contains(&sent.id().to_string()));
        assert!(
            about.any(|line| line.contains(word)) && !text.contains("a secret"),
            "{word}: {text}"
        );
    }
}

#[tokio::test]
async fn the_file_of_a_peer_is_not_shared_with_the_folder_that_it_lies_in() {
    use peerglass_store::{DiskStore, ImportOptions, Why, import::unwatched};
    let two = two().await;
    let data = tempfile::tempdir().unwrap();
    two.alice.close().await;
    two.bob.close().await;
    let store = DiskStore::open(data.path()).unwrap();
    let shared = store
        .share(
            two.folder.path(),
            &ImportOptions::default(),
            0,
            &mut unwatched,
        )
        .unwrap();
    assert_eq!(
        Vec::from_iter(shared.left_out.into_iter().map(|left| left.why)),
        [Why::Own, Why::Own]
    );
}
