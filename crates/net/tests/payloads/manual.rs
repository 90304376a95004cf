//! The Rust examples of the manual, verbatim. All are compiled, and those run that need neither a
//! file nor a fixed port.
#![allow(dead_code, unused_variables, reason = "the examples are fragments")]

use std::time::Duration;

use peerglass_net::connect::Mode;
use peerglass_net::testing::{Conformance, Load, assert_eventually};
use peerglass_net::transports::WebSocket;
use peerglass_net::{Item, Net, Payload, Priority, PublicKey, Request};
use peerglass_net::{Settings, Strangers, TransportFault, World};
use serde_json::{Value, json};

type Outcome = Result<(), Box<dyn std::error::Error>>;

#[test]
fn every_example_is_in_this_file() {
    let words = |text: &str| text.split_whitespace().collect::<Vec<_>>().join(" ");
    let here = words(include_str!("manual.rs"));
    for page in [
        test_support::page("docs/messages.md"),
        test_support::page("docs/transports.md"),
        test_support::page("docs/testing.md"),
        test_support::page("docs/reference/messages.md"),
        test_support::page("docs/reference/transports.md"),
        test_support::page("docs/reference/testing.md"),
    ] {
        for rest in page.split("```rust").skip(1) {
            let (example, _) = rest.split_once("```").unwrap();
            assert!(here.contains(&words(example)), "{example}");
        }
    }
}

#[tokio::test]
async fn the_examples_of_the_testing_kit_run() {
    inject_faults().unwrap();
    let (world, alice, bob) = super::pair();
    measure(world, alice, bob.key()).unwrap();
    check_a_transport().await.unwrap();
}

#[derive(serde::Serialize, serde::Deserialize)]
struct Order {
    rolls: u32,
}

async fn my_application(net: Net) {
    net.closed().await;
}

#[rustfmt::skip]
async fn greet() -> Outcome {
    let net = Settings::new("a.db").mode(Mode::Hybrid).max_peers(100).start().await?;
    let peer = net.dial("ws://127.0.0.1:8008").await?;
    let greeting = Payload::json(&json!({"type": "greeting", "data": "Hello"}))?;
    let mut sent = net.send(peer, greeting).await?;      // persisted locally: survives a crash
    sent.delivered().await?;                             // persisted by the receiver
    let reached = net.broadcast("news", Payload::text("hi all")).await?;
    while let Some(item) = net.next().await {
        if let Item::Message(message) = item {
            println!("{:?}", message.payload().decode::<Value>());
            message.accept();
        }
    }
    Ok(())
}

#[rustfmt::skip]
async fn answer(net: Net) -> Outcome {
    let prices = net.requests("price");
    while let Some(request) = prices.next().await {
        match request.payload().decode::<Order>() {
            Ok(order) => request.answer(Payload::json(&json!({"cents": 40 * order.rolls}))?),
            Err(why) => request.refuse(why.to_string()),
        }
    }
    Ok(())
}

#[rustfmt::skip]
async fn ask(net: Net, bakery: PublicKey, order: Order) -> Outcome {
    let request = Request::new("price", Payload::json(&order)?).priority(Priority::Urgent);
    let price: Value = net.request_with(bakery, request).await?.payload().decode()?;
    Ok(())
}

#[rustfmt::skip]
async fn connect() -> Outcome {
    let b = Settings::new("b.db").listen("127.0.0.1:8008")?.strangers(Strangers::Welcome).start().await?;
    let a = Settings::new("a.db").mode(Mode::Hybrid).max_peers(100).start().await?;
    let peer = a.dial("ws://127.0.0.1:8008").await?;
    a.send(peer, "hello").await?;
    Ok(())
}

#[rustfmt::skip]
async fn choose_transports() -> Outcome {
    let net = Settings::new("alice.db").transports(["lan", "libp2p"])?.start().await?;
    let web = WebSocket::new().through("http://proxy.example:3128")?;      // or configure each one
    let net = Settings::new("bob.db").transport(web).start().await?;
    Ok(())
}

#[rustfmt::skip]
fn inject_faults() -> Outcome {
    let mut world = World::new(7);
    world.start("bob", my_application);                  // async fn my_application(net: Net)
    world.trouble("lan", TransportFault::Loss(0.4), Duration::from_secs(600));
    world.partition(&["bob"], Duration::from_secs(30));
    world.run_for(Duration::from_secs(60));
    world.crash("bob");                                  // like `kill -9`
    world.restart("bob");                                // from its persisted state
    world.check()?;                                      // every delivered message has arrived
    Ok(())
}

#[rustfmt::skip]
fn measure(mut world: World, alice: Net, bob: PublicKey) -> Outcome {
    let is_online = async || alice.people().await.unwrap()[0].is_here;
    world.run(assert_eventually(&alice, Duration::from_secs(5), is_online))?;
    let result = world.run(Load::new(20).size(1000).concurrency(4).run(&alice, bob))??;
    assert!(result.bytes_per_second() > 4_000.0 && result.latency(0.99).as_secs() < 2);
    Ok(())
}

#[rustfmt::skip]
async fn check_a_transport() -> Outcome {
    let listener = WebSocket::new().listen("127.0.0.1:0".parse()?).await?;
    Conformance::default().run(WebSocket::new(), listener).await?;
    Ok(())
}
