//! Payloads and priorities between peers.

use std::future::pending;
use std::time::Duration;

use bytes::Bytes;
use peerglass_net::{AskError, Broadcast, Item, Message, Net, Payload, Priority, Unanswered};
use peerglass_net::{Incoming, Request, TimeoutError};
use tokio::join;

use super::pair;

#[test]
fn a_message_keeps_its_content_type_and_priority_across_crashes_of_both_peers() {
    let (mut world, alice, bob) = pair();
    let payloads = [
        Payload::from(vec![0, 255]),
        Payload::text("hello"),
        Payload::json(&[1, 2]).unwrap(),
        Payload::msgpack(&[1, 2]).unwrap(),
        Payload::protobuf(&7u32),
        Payload::new("not a picture", "image/png").unwrap(),
    ];
    world.crash("bob");
    for payload in &payloads {
        let message = Message::new(payload.clone()).priority(Priority::Bulk);
        world.run(alice.send(bob.key(), message)).unwrap().unwrap();
    }
    let _restarted = (world.open("alice"), world.open("bob"));
    world.run_for(Duration::from_secs(120));
    world.crash("alice");
    let messages = world.open("bob").messages("");
    for payload in &payloads {
        let message = world.run(messages.next()).unwrap().unwrap();
        assert_eq!(message.payload(), payload);
        assert_eq!(message.priority(), Priority::Bulk);
    }
}

#[test]
fn a_request_and_its_answer_have_content_types_and_one_id() {
    let (mut world, alice, bob) = pair();
    let request = Request::new("sum", Payload::json(&[1, 2]).unwrap()).priority(Priority::Urgent);
    let serve = async {
        let request = bob.requests("sum").next().await.unwrap();
        assert_eq!(request.priority(), Priority::Urgent);
        let id = request.id();
        let [a, b] = request.payload().decode::<[u8; 2]>().unwrap();
        request.answer(Payload::msgpack(&(a + b)).unwrap());
        id
    };
    let both = async { join!(alice.request_with(bob.key(), request), serve) };
    let (answer, id) = world.run(both).unwrap();
    let answer = answer.unwrap();
    assert_eq!((answer.id(), answer.payload().decode()), (id, Ok(3)));

    let ignored = Request::new("ignored", "").timeout(Duration::from_secs(1));
    let why = world.run(alice.request_with(bob.key(), ignored)).unwrap();
    let request = world.run(bob.requests("ignored").next()).unwrap().unwrap();
    let why = why.unwrap_err();
    assert_eq!(why.kind(), &AskError::Unanswered(Unanswered::MayHaveRun));
    assert_eq!(why.id(), Some(request.id()));
}

/// Compiles only while generic callers and type inference work as they were released.
async fn broadcast_as_released(net: &Net, body: impl Into<Bytes>) {
    assert_eq!(net.broadcast("news", body).await, Ok(1));
    assert_eq!(net.broadcast("empty", Vec::new()).await, Ok(1));
}

#[test]
fn next_gives_the_released_broadcast_and_receive_adds_its_content_type() {
    let (mut world, alice, bob) = pair();
    let payload = Payload::json("hi").unwrap();
    let test = async {
        alice.broadcast("news", payload.clone()).await.unwrap();
        let first = bob.receive().await;
        std::assert_matches!(first, Some(Incoming::Broadcast(it)) if *it.payload() == payload);
        alice.broadcast("news", payload.clone()).await.unwrap();
        broadcast_as_released(&alice, payload.body().clone()).await;
        let expected = Broadcast {
            from: alice.key(),
            topic: "news".to_owned(),
            body: payload.body().clone(),
        };
        for _ in 0..2 {
            std::assert_matches!(bob.next().await, Some(Item::Broadcast(it)) if it == expected);
        }
    };
    world.run(test).unwrap();
}

#[test]
fn oversized_requests_answers_and_broadcasts_are_refused_with_the_limit() {
    let (mut world, alice, bob) = pair();
    let huge = Bytes::from(vec![0; Payload::MAX_LEN + 1]);
    let test = async {
        let request = Request::new("large", huge.slice(..300_000));
        let why = alice.request_with(bob.key(), request).await.unwrap_err();
        assert_eq!(why.kind(), &AskError::Unanswered(Unanswered::NotSent));
        assert!(why.to_string().contains("limit is 262144"), "{why}");

        let requests = bob.requests("large");
        let serve = async { requests.next().await.unwrap().answer(huge.clone()) };
        let (answer, ()) = join!(alice.request(bob.key(), "large", ""), serve);
        let why = answer.unwrap_err().to_string();
        assert!(why.contains("limit is 2095104"), "{why}");

        assert_eq!(alice.broadcast("large", huge.clone()).await, Ok(0));
        let largest = Payload::new(huge.slice(1..), &"x".repeat(255)).unwrap();
        let serve = async { requests.next().await.unwrap().answer(largest) };
        let (answer, ()) = join!(alice.request(bob.key(), "large", ""), serve);
        assert_eq!(answer.map(|body| body.len()), Ok(Payload::MAX_LEN));
    };
    world.run(test).unwrap();
}

#[test]
fn a_timeout_follows_the_clock_of_the_world() {
    let (mut world, alice, _bob) = pair();
    let start = world.now();
    let minute = Duration::from_secs(60);
    let late = world.run(alice.timeout(minute, pending::<()>()));
    assert_eq!(late, Ok(Err(TimeoutError::Elapsed(minute))));
    assert_eq!(world.now(), start + minute);
    let early = world.run(alice.timeout(minute, alice.sleep(minute / 2)));
    assert_eq!(early, Ok(Ok(())));
    world.crash("alice");
    let stopped = world.run(alice.timeout(minute, pending::<()>()));
    std::assert_matches!(stopped, Ok(Err(TimeoutError::Stopped(_))));
}
