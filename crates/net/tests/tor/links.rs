//! Connections between peers: conformance, isolation, bounds, and fail-over.

use std::collections::BTreeSet;
use std::future::poll_fn;
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::task::{Context, Poll};
use std::time::Duration;

use peerglass_mail::Frame;
use peerglass_net::testing::Conformance;
use peerglass_net::transports::{Hub, Plug, Tor};
use peerglass_net::{Address, Message, Net, Settings, Signal, State, Transport, TransportInfo};
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::TcpStream;

use super::fake::FakeTor;
use super::{LIMIT, soon, wait_for_tor};
use crate::support::{introduce, receive, send};

async fn open(tor: &FakeTor, name: &str) -> Tor {
    Tor::open(&tor.options(), &tor.path(name)).await.unwrap()
}

async fn wait_for(tor: &mut Tor, is_wanted: impl Fn(&Signal) -> bool) {
    while !is_wanted(&soon("a signal", poll_fn(|cx| tor.poll(cx))).await) {}
}

#[tokio::test]
async fn it_passes_the_conformance_suite() {
    let tor = FakeTor::new("NULL");
    let (alice, bob) = (open(&tor, "alice").await, open(&tor, "bob").await);
    Conformance::default()
        .timeout(LIMIT)
        .run(alice, bob)
        .await
        .unwrap();
}

#[tokio::test]
async fn only_onion_addresses_are_dialled_and_no_two_links_share_a_circuit() {
    let tor = FakeTor::new("NULL");
    for name in ["alice", "bob"] {
        let mut peer = open(&tor, name).await;
        for plain in ["bait.invalid", "127.0.0.1:1", "short.onion", "inbound/1"] {
            assert!(peer.send(&plain.into(), vec![1]).is_err(), "{plain}");
        }
        for letter in ["a", "b"] {
            let to: Address = format!("{}.onion", letter.repeat(56)).into();
            peer.send(&to, vec![1]).unwrap();
            wait_for(&mut peer, |signal| *signal == Signal::Lost(to.clone())).await;
            let failure = peer.take_failure(&to).unwrap().to_string();
            assert!(failure.contains("the peer is offline"), "{failure}");
        }
    }
    let dials = &tor.network.lock().unwrap().dials;
    let logins: BTreeSet<_> = dials
        .iter()
        .map(|[user, password, _]| (user, password))
        .collect();
    assert_eq!((dials.len(), logins.len()), (4, 4));
}

#[tokio::test]
async fn strangers_cannot_hold_all_links_or_send_endless_frames() {
    let tor = FakeTor::new("NULL");
    let mut alice = open(&tor, "alice").await;
    alice.limit_connections(2);
    let listener = tor.network.lock().unwrap().services[alice.address()];
    let mut streams = Vec::new();
    for _ in 0..3 {
        let mut stream = TcpStream::connect(listener).await.unwrap();
        stream.write_all(b"\0\x02hi").await.unwrap();
        wait_for(&mut alice, |signal| matches!(signal, Signal::Frame { .. })).await;
        streams.push(stream);
    }
    assert!(soon("an eviction", streams[0].read_u8()).await.is_err());
    assert_eq!(alice.take_overflows(), Some(("connection", 1)));
    streams[2].write_all(b"\xff\xff").await.unwrap();
    assert!(soon("a refusal", streams[2].read_u8()).await.is_err());

    let mut bob = open(&tor, "bob").await;
    alice.send(&bob.address().into(), vec![1]).unwrap();
    wait_for(&mut bob, |signal| matches!(signal, Signal::Frame { .. })).await;
}

#[tokio::test]
async fn traffic_on_an_old_link_does_not_report_a_tor_without_circuits_as_up() {
    let tor = FakeTor::new("NULL");
    let mut alice = open(&tor, "alice").await;
    let listener = tor.network.lock().unwrap().services[alice.address()];
    let mut stream = TcpStream::connect(listener).await.unwrap();
    stream.write_all(b"\0\x02hi").await.unwrap();
    wait_for(&mut alice, |signal| matches!(signal, Signal::Frame { .. })).await;
    tor.has_circuit.send_replace(false);
    wait_for(&mut alice, |signal| matches!(signal, Signal::Down(_))).await;

    stream.write_all(b"\0\x02hi").await.unwrap();
    drop(stream);
    let next = soon("a signal", poll_fn(|cx| alice.poll(cx))).await;
    std::assert_matches!(next, Signal::Lost(_));
    tor.has_circuit.send_replace(true);
    let next = soon("a signal", poll_fn(|cx| alice.poll(cx))).await;
    assert_eq!(next, Signal::Places(Vec::new()));
}

/// A plain transport that counts the frames that are large enough to hold a test's message.
struct Counted(Plug, Arc<AtomicUsize>);

const BODY: [u8; 900] = [7; 900];

impl Transport for Counted {
    fn about(&self) -> TransportInfo {
        self.0.about()
    }

    fn poll(&mut self, cx: &mut Context<'_>) -> Poll<Signal> {
        self.0.poll(cx)
    }

    fn send(&mut self, to: &Address, frame: Vec<u8>) -> Result<(), String> {
        let is_data = matches!(Frame::decode(&frame), Ok(Frame::Part { .. }));
        let is_counted = is_data && frame.len() > BODY.len();
        self.1.fetch_add(is_counted.into(), Ordering::SeqCst);
        self.0.send(to, frame)
    }
}

async fn deliver(from: &Net, to: &Net, message: Message) {
    send(from, to, message).await;
    receive(to).await;
}

#[tokio::test]
async fn while_tor_is_stopped_private_messages_wait_and_others_fail_over() {
    let mut tor = FakeTor::new("NULL");
    let hub = Hub::default();
    let plain = Arc::default();
    let start = async |name: &str| {
        let settings = Settings::new(tor.path(name)).tor(tor.options()).in_order();
        let settings = settings.carriers(["tor"]).unwrap();
        let settings = settings.carrier(Counted(hub.plug(), Arc::clone(&plain)));
        settings.start().await.unwrap()
    };
    let (alice, bob) = (start("alice").await, start("bob").await);
    introduce(&alice, &bob);
    deliver(&alice, &bob, Message::new(BODY.to_vec()).private()).await;
    assert_eq!(plain.load(Ordering::SeqCst), 0);

    tor.stop().await;
    let problem = wait_for_tor(&alice, false).await.unwrap();
    assert!(problem.contains("has stopped"), "{problem}");
    let private = Message::new(BODY.to_vec()).private();
    let mut waiting = alice.send(bob.key(), private).await.unwrap();
    // Another lane, so that it does not wait for the private message before it.
    let urgent = Message::from("plain").priority(peerglass_net::Priority::Urgent);
    deliver(&alice, &bob, urgent).await;
    assert_ne!(waiting.state(), State::Delivered);

    tor.start();
    soon("delivery", waiting.delivered()).await.unwrap();
    assert_eq!(receive(&bob).await, BODY);
    assert_eq!(plain.load(Ordering::SeqCst), 0);
}

#[tokio::test]
async fn messages_take_tor_if_it_is_preferred_or_the_other_transport_fails() {
    let tor = FakeTor::new("NULL");
    let hub = Hub::default();
    let start = async |name: &str, is_ordered: bool| {
        let settings = Settings::new(tor.path(name)).tor(tor.options());
        let mut settings = settings.carriers(["tor"]).unwrap().carrier(hub.plug());
        settings.config().is_ordered = is_ordered;
        settings.start().await.unwrap()
    };
    let (alice, bob) = (start("alice", true).await, start("bob", false).await);
    introduce(&alice, &bob);
    let measured = async |net: &Net| {
        let paths = net.people().await.unwrap().remove(0).paths.into_iter();
        let heard = paths.filter(|it| it.heard.is_some());
        let heard: Vec<_> = heard
            .map(|known| (known.path.carrier, known.rtt.is_some()))
            .collect();
        heard
    };
    for net in [&alice, &bob] {
        let both = async {
            while measured(net)
                .await
                .iter()
                .map(|path| path.0)
                .collect::<BTreeSet<_>>()
                .len()
                < 2
            {
                net.sleep(Duration::from_millis(20)).await;
            }
        };
        soon("a path on each transport", both).await;
    }
    // Only the path that a message took first has a round-trip time.
    deliver(&alice, &bob, "by order".into()).await;
    assert!(!measured(&alice).await.contains(&(1, true)));
    deliver(&bob, &alice, "by tier".into()).await;
    assert!(!measured(&bob).await.contains(&(0, true)));
    hub.cut(true);
    deliver(&bob, &alice, "by fail-over".into()).await;
}
