//! Messaging over the transport `ble`.

use std::future::poll_fn;
use std::path::PathBuf;
use std::task::Poll;
use std::time::Duration;

use peerglass_core::Save;
use peerglass_net::connect::Mode;
use peerglass_net::mesh::MeshError;
use peerglass_net::testing::Conformance;
use peerglass_net::transports::{Ble, Hub};
use peerglass_net::{Item, Message, Net, Priority, Settings, Signal, State, Transport};
use peerglass_store::SavedFile;
use tempfile::TempDir;

use super::air::Air;
use crate::support::{contains, deliver, in_time, introduce, noise, problem, receive, send, until};

/// Peers on one medium, with their files.
struct Site {
    air: Air,
    folder: TempDir,
}

impl Site {
    fn new(loss: u64) -> Self {
        let air = Air::new(loss);
        let folder = tempfile::tempdir().unwrap();
        Self { air, folder }
    }

    fn file(&self, name: &str) -> PathBuf {
        self.folder.path().join(name).with_extension("db")
    }

    async fn ble(&self, name: &'static str) -> Ble {
        Ble::on(self.air.radio(name), self.file(name))
            .await
            .unwrap()
    }

    async fn settings(&self, name: &'static str) -> Settings {
        let settings = Settings::new(self.file(name)).named(name);
        settings.carrier(self.ble(name).await)
    }

    async fn start(&self, name: &'static str) -> Net {
        let settings = self.settings(name).await.mode(Mode::Mesh);
        settings.start().await.unwrap()
    }
}

/// Waits until the transport `ble` of `net` has this problem.
async fn await_problem(net: &Net, expected: Option<&str>) {
    let is_so = async || problem(net, "ble").await.as_deref() == expected;
    until("the transport's status", is_so).await;
}

#[tokio::test]
async fn ble_conforms_on_a_narrow_link() {
    let site = Site::new(0);
    let (alice, bob) = (site.ble("alice").await, site.ble("bob").await);
    site.air.line(&["alice", "bob"], 180);
    let suite = Conformance::default().timeout(Duration::from_secs(60));
    suite.run(alice, bob).await.unwrap();
}

#[tokio::test]
async fn messages_cross_three_lossy_hops_once_and_unread() {
    let site = Site::new(1);
    let names = ["alice", "relay1", "relay2", "bobby"];
    let mut peers = Vec::new();
    for name in names {
        peers.push(site.start(name).await);
    }
    site.air.line(&names, 512);
    let (alice, bob) = (&peers[0], &peers[3]);
    introduce(alice, bob);

    let texts = (0..50).map(|n| format!("a secret with number {n}").into_bytes());
    let mut bodies: Vec<Vec<u8>> = texts.chain([noise(64 << 10)]).collect();
    let mut sent = Vec::new();
    for body in &bodies {
        sent.push(alice.send(bob.key(), body.clone()).await.unwrap());
    }
    for sent in &mut sent {
        in_time("a delivery", sent.delivered()).await.unwrap();
    }
    send(alice, bob, "the end").await;
    let mut received = Vec::new();
    while received.last().is_none_or(|body| body != b"the end") {
        received.push(receive(bob).await);
    }
    bodies.push(b"the end".to_vec());
    bodies.sort();
    received.sort();
    assert!(received == bodies, "{} messages arrived", received.len());

    for secret in [&b"a secret"[..], b"alice", &alice.key().to_bytes()] {
        assert!(!site.air.writes().iter().any(|it| contains(it, secret)));
    }
}

#[tokio::test]
async fn a_gateway_joins_websocket_to_the_mesh() {
    let site = Site::new(0);
    let carol = site.settings("carol").await.listen("127.0.0.1:0").unwrap();
    let carol = carol.start().await.unwrap();
    let alice = Settings::new(site.file("alice")).carriers(["websocket"]);
    let alice = alice.unwrap().start().await.unwrap();
    let _relay = site.start("relay").await;
    let bob = site.start("bob").await;
    site.air.line(&["carol", "relay", "bob"], 512);
    carol.become_gateway();
    for client in [&alice, &bob] {
        introduce(client, &carol);
        client.use_gateway(carol.key());
    }
    introduce(&alice, &bob);

    deliver(&alice, &bob, noise(3_000)).await;
    deliver(&bob, &alice, "back").await;
    let answering = async {
        loop {
            if let Some(Item::Question(question)) = bob.next().await {
                question.answer("sunny");
            }
        }
    };
    let asking = alice.ask(bob.key(), "weather", "Oslo", Duration::from_secs(100), true);
    let answer = tokio::select! { answer = asking => answer.unwrap(), () = answering => return };
    assert_eq!(answer, "sunny");
}

#[tokio::test]
async fn the_mesh_is_the_second_choice_and_takes_over_when_the_first_fails() {
    let site = Site::new(0);
    let hub = Hub::default();
    let start = async |name| {
        let settings = site.settings(name).await.carrier(hub.plug());
        settings.start().await.unwrap()
    };
    let (alice, bob) = (start("alice").await, start("bob").await);
    site.air.line(&["alice", "bob"], 512);
    introduce(&alice, &bob);
    let airtime = || site.air.writes().iter().map(|it| it.len()).sum::<usize>();

    in_time(
        "the contact",
        alice.reach(bob.key(), Duration::from_secs(100)),
    )
    .await
    .unwrap();
    send(&alice, &bob, noise(200_000)).await;
    assert_eq!(receive(&bob).await.len(), 200_000);
    let before = airtime();
    assert!(before < 200_000, "{before} bytes went by radio");

    hub.cut(true);
    deliver(&alice, &bob, noise(4_000)).await;
    assert!(airtime() > before + 4_000);
}

#[tokio::test]
async fn an_urgent_message_overtakes_a_bulk_transfer() {
    let site = Site::new(0);
    let (alice, bob) = (site.start("alice").await, site.start("bob").await);
    site.air.line(&["alice", "bob"], 180);
    introduce(&alice, &bob);
    send(&alice, &bob, "hello").await;
    let bulk = Message::new(noise(256 << 10)).priority(Priority::Bulk);
    let bulk = alice.send(bob.key(), bulk).await.unwrap();
    let alarm = Message::from("fire").priority(Priority::Urgent);
    send(&alice, &bob, alarm).await;
    assert_ne!(bulk.state(), State::Delivered);
}

#[tokio::test]
async fn messages_wait_while_the_radio_is_off_and_then_arrive() {
    let site = Site::new(0);
    let (alice, bob) = (site.start("alice").await, site.start("bob").await);
    site.air.line(&["alice", "bob"], 512);
    introduce(&alice, &bob);
    send(&alice, &bob, "before").await;

    site.air.switch_off("alice", "the adapter is off");
    await_problem(&alice, Some("the adapter is off")).await;
    let mut sent = alice.send(bob.key(), "meanwhile").await.unwrap();
    site.air.switch_on("alice");
    await_problem(&alice, None).await;
    assert_ne!(sent.state(), State::Delivered);

    site.air.line(&["alice", "bob"], 512);
    in_time("the delivery", sent.delivered()).await.unwrap();
    assert_eq!(receive(&bob).await, b"before");
    assert_eq!(receive(&bob).await, b"meanwhile");
}

#[tokio::test]
async fn a_radio_without_room_holds_frames_back_until_it_has_room() {
    let site = Site::new(0);
    let (mut alice, mut bob) = (site.ble("alice").await, site.ble("bob").await);
    site.air.stall(true);
    site.air.line(&["alice", "bob"], 512);
    let pressure = poll_fn(|cx| {
        while alice.poll(cx).is_ready() {}
        match alice.poll_ready(cx) {
            Poll::Ready(()) => Poll::Pending,
            Poll::Pending => Poll::Ready(()),
        }
    });
    in_time("back-pressure", pressure).await;

    site.air.stall(false);
    let room = poll_fn(|cx| {
        while alice.poll(cx).is_ready() {}
        alice.poll_ready(cx)
    });
    in_time("room", room).await;
    alice.send(&bob.address(), noise(1_200)).unwrap();
    let arrival = poll_fn(|cx| {
        while alice.poll(cx).is_ready() {}
        loop {
            if let Signal::Frame { from, frame } = std::task::ready!(bob.poll(cx)) {
                return Poll::Ready((from, frame));
            }
        }
    });
    let (from, frame) = in_time("the frame", arrival).await;
    assert_eq!((from, frame), (alice.address(), noise(1_200).into()));
}

#[tokio::test]
async fn mesh_keys_are_private_survive_a_restart_and_are_never_replaced() {
    let site = Site::new(0);
    let address = site.ble("alice").await.address();
    assert_eq!(site.ble("alice").await.address(), address);
    assert_ne!(site.ble("bob").await.address(), address);
    let same_stem = site.file("alice").with_extension("work");
    let other = Ble::on(site.air.radio("work"), same_stem).await.unwrap();
    assert_ne!(other.address(), address);
    let card = site.start("alice").await.card();
    assert_eq!(card.hints[0].address, *address);
    #[cfg(unix)]
    {
        use std::os::unix::fs::PermissionsExt;
        let file = site.file("alice").with_added_extension("mesh").metadata();
        assert_eq!(file.unwrap().permissions().mode() & 0o077, 0);
    }

    let (file, _) = SavedFile::open(&site.file("carol").with_added_extension("mesh")).unwrap();
    let name = "something else".into();
    let value = Some(vec![1]);
    file.write([Save { name, value }]).unwrap();
    drop(file);
    let opened = Ble::on(site.air.radio("carol"), site.file("carol")).await;
    std::assert_matches!(opened, Err(MeshError::Unreadable(_)));
}
