//! Three peers in a line, and a fourth behind a gateway:
//!
//! ```text
//!   alice ── Bluetooth ── carol ── Bluetooth ── bob
//!                           └───── WebSocket ── dave
//! ```
//!
//! For the cases of recovery, alice's radio uses the libraries of macOS and Windows. Their links
//! may be narrow, which would make the bulk cases slow.

use std::time::Duration;

use peerglass_ble::Bluetooth;
use peerglass_net::Item;

use super::{Peer, TIMEOUT, case, deliver, guest, noise};
use crate::support::problem;

pub(super) async fn cases() {
    let line = case("simultaneous dialling", Line::start()).await;
    case("100 messages", line.the_ends_exchange_messages()).await;
    case("64 KiB", line.a_large_message_is_relayed()).await;
    case("two centrals", line.centrals_are_told_apart()).await;
    case("gateway", line.a_gateway_joins_bluetooth_and_websocket()).await;
    let line = case("portable", line.with_a_portable_end()).await;
    case("power", line.delivery_resumes_with_the_adapter()).await;
    case("daemon", line.delivery_resumes_with_the_daemon()).await;
    for peer in [line.alice, line.bob, line.carol] {
        assert_eq!(peer.seen.oversized(), 0);
        peer.net.close().await;
    }
}

struct Line {
    alice: Peer,
    bob: Peer,
    carol: Peer,
}

impl Line {
    /// Opens all radios at once, so that neighbours dial each other at about the same time.
    async fn start() -> Self {
        let (first, middle, last) = tokio::try_join!(
            Bluetooth::open(Some("hci0")),
            Bluetooth::open(Some("hci1")),
            Bluetooth::open(Some("hci2")),
        )
        .unwrap();
        let (alice, carol, bob) = tokio::join!(
            Peer::on(first),
            Peer::start(Some(middle), |it| it.listen("127.0.0.1:0").unwrap()),
            Peer::on(last),
        );
        alice.meet(&bob).await;
        Self { alice, bob, carol }
    }

    /// Neighbours dial each other back, so both ends write to the middle's characteristic.
    async fn centrals_are_told_apart(&self) {
        let [alice, bob] = [&self.alice, &self.bob].map(|peer| {
            let hints = peer.net.card().hints;
            hints[0].address.clone()
        });
        let neighbours = self.carol.seen.two_neighbours_on_separate_links().await;
        assert_eq!(neighbours, [alice, bob].into());
    }

    async fn the_ends_exchange_messages(&self) {
        let texts = |name| (0..50).map(move |n| format!("{name} {n}").into_bytes());
        let [to_bob, to_alice]: [Vec<_>; 2] = ["alice", "bob"].map(|name| texts(name).collect());
        // On a busy machine, a long queue outlasts the retransmission timeout.
        for (to_bob, to_alice) in to_bob.chunks(5).zip(to_alice.chunks(5)) {
            tokio::join!(
                deliver(&self.alice, &self.bob, to_bob),
                deliver(&self.bob, &self.alice, to_alice),
            );
        }
        self.print_writes();
    }

    async fn a_large_message_is_relayed(&self) {
        deliver(&self.alice, &self.bob, &[noise(64 * 1024)]).await;
        self.print_writes();
        for end in [&self.alice, &self.bob] {
            assert_eq!(end.seen.neighbours().len(), 1, "the ends hear each other");
        }
    }

    fn print_writes(&self) {
        let writes = [&self.alice, &self.carol, &self.bob].map(|peer| peer.seen.writes());
        println!("writes along the line: {writes:?}");
    }

    async fn a_gateway_joins_bluetooth_and_websocket(&self) {
        let Self { bob, carol, .. } = self;
        let dave = Peer::start(None, |it| it.carriers(["websocket"]).unwrap()).await;
        carol.net.become_gateway();
        for client in [&dave, bob] {
            client.meet(carol).await;
            client.net.use_gateway(carol.net.key());
        }
        dave.meet(bob).await;
        deliver(&dave, bob, &[b"to Bluetooth".into()]).await;
        deliver(bob, &dave, &[b"to WebSocket".into()]).await;

        let answering = async {
            loop {
                if let Item::Question(question) = bob.net.next().await.unwrap() {
                    assert_eq!(question.body(), "ping");
                    return question.answer("pong");
                }
            }
        };
        let asking = dave.net.ask(bob.net.key(), "test", "ping", TIMEOUT, false);
        assert_eq!(tokio::join!(asking, answering).0.unwrap(), "pong");
        bob.net.leave_gateway(carol.net.key());
        carol.net.stop_gateway();
        dave.net.close().await;
    }

    async fn with_a_portable_end(self) -> Self {
        assert_eq!(self.alice.seen.oversized(), 0);
        self.alice.net.close().await;
        let alice = Peer::on(Bluetooth::open_portable().await.unwrap()).await;
        alice.meet(&self.bob).await;
        deliver(&alice, &self.bob, &[noise(1000)]).await;
        deliver(&self.bob, &alice, &[noise(1000)]).await;
        Self { alice, ..self }
    }

    async fn delivery_resumes_with_the_adapter(&self) {
        guest("power hci2 false").await;
        down(&self.bob, "switched off").await;
        let waiting = [b"sent while the adapter was off".into()];
        let delivery = deliver(&self.bob, &self.alice, &waiting);
        tokio::join!(delivery, guest("power hci2 true"));
        assert_eq!(problem(&self.bob.net, "ble").await, None);
    }

    async fn delivery_resumes_with_the_daemon(&self) {
        guest("kill").await;
        down(&self.alice, "org.bluez").await;
        down(&self.carol, "(bluetoothd) is not running").await;
        down(&self.bob, "(bluetoothd) is not running").await;
        let waiting = [b"sent while the daemon was down".into()];
        tokio::join!(deliver(&self.alice, &self.bob, &waiting), guest("start"));
        for peer in [&self.alice, &self.carol, &self.bob] {
            assert_eq!(problem(&peer.net, "ble").await, None);
        }
    }
}

/// Waits until the peer reports its transport `ble` as down for this reason.
async fn down(peer: &Peer, reason: &str) {
    let mut checks = tokio::time::interval(Duration::from_millis(250));
    while !problem(&peer.net, "ble")
        .await
        .is_some_and(|why| why.contains(reason))
    {
        checks.tick().await;
    }
}
