//! Subscriptions.

use std::time::Duration;

use futures::FutureExt;
use peerglass_net::{Item, Message, Net, Received, TransportFault, World};
use tokio::join;

use super::pair;

fn deliver(world: &mut World, from: &Net, to: &Net, messages: &[(&str, &str)]) {
    for (topic, text) in messages {
        let message = Message::from(*text).topic(*topic);
        let delivery = async {
            from.send(to.key(), message)
                .await
                .ok()?
                .delivered()
                .await
                .ok()
        };
        assert_eq!(world.run(delivery), Ok(Some(())));
    }
}

/// Accepts the messages that are ready, and returns their texts.
fn drain(next: impl AsyncFn() -> Option<Received>) -> Vec<String> {
    let mut texts = Vec::new();
    while let Some(Some(message)) = next().now_or_never() {
        texts.extend(message.text().map(str::to_owned));
        message.accept();
    }
    texts
}

async fn unrouted(net: &Net) -> Option<Received> {
    loop {
        if let Item::Message(message) = net.next().await? {
            return Some(message);
        }
    }
}

#[test]
fn a_subscription_takes_earlier_items_and_returns_unread_ones_in_order() {
    let (mut world, alice, bob) = pair();
    world.trouble("lan", TransportFault::Loss(0.3), Duration::from_secs(600));
    world.trouble(
        "lan",
        TransportFault::Doubles(0.3),
        Duration::from_secs(600),
    );
    deliver(
        &mut world,
        &alice,
        &bob,
        &[("a", "1"), ("b", "2"), ("c", "3")],
    );
    let (a, b) = (bob.messages("a"), bob.messages("b"));
    let second_reader = bob.messages("a");
    deliver(
        &mut world,
        &alice,
        &bob,
        &[("b", "4"), ("a", "5"), ("c", "6")],
    );
    drop((a, b));
    assert_eq!(drain(async || unrouted(&bob).await), ["2", "3", "4", "6"]);
    assert_eq!(drain(async || second_reader.next().await), ["1", "5"]);
}

#[test]
fn only_unaccepted_messages_return_to_a_subscription_after_a_crash() {
    let (mut world, alice, bob) = pair();
    deliver(
        &mut world,
        &alice,
        &bob,
        &[("a", "1"), ("a", "2"), ("a", "3")],
    );
    let messages = bob.messages("a");
    world.run(messages.next()).unwrap().unwrap().accept();
    drop(world.run(messages.next()));
    world.run_for(Duration::from_secs(1));
    let restarted = world.open("bob");
    world.run_for(Duration::from_secs(1));
    let messages = restarted.messages("a");
    assert_eq!(drain(async || messages.next().await), ["2", "3"]);
}

#[test]
fn subscriptions_end_when_the_peer_stops() {
    let (mut world, _alice, bob) = pair();
    let requests = bob.requests("a");
    let all = async { join!(requests.next(), requests.readable(), bob.clone().close()) };
    std::assert_matches!(world.run(all), Ok((None, false, ())));
}
