//! Addresses of the built-in transports, on loopback sockets.

use std::future::poll_fn;
use std::task::Poll;
use std::time::Duration;

use futures::StreamExt;
use peerglass_net::connect::{ErrorKind, Mode};
use peerglass_net::transports::{Libp2p, WebSocket};
use peerglass_net::{Item, Net, Settings, Signal, Strangers, Transport};
use peerglass_node::{Node, Notice, Options};
use tempfile::TempDir;
use tokio::net::TcpListener;

/// A timeout that only a hung test reaches.
const LONG: Duration = Duration::from_secs(60);

fn settings(folder: &TempDir, name: &str, transports: &[&str]) -> Settings {
    let settings = Settings::new(folder.path().join(format!("{name}.db")));
    settings.carriers(transports.iter().copied()).unwrap()
}

fn listener(folder: &TempDir, name: &str, address: &str) -> Settings {
    let is_multiaddr = address.starts_with('/');
    let transport = if is_multiaddr { "libp2p" } else { "websocket" };
    let settings = settings(folder, name, &[transport]).strangers(Strangers::Welcome);
    settings.listen(address).unwrap()
}

fn address(net: &Net) -> String {
    net.card().hints.remove(0).address
}

async fn assert_delivers(from: &Net, to: &Net) {
    from.send(to.key(), "hello").await.unwrap();
    let item = to.timeout(LONG, to.next()).await.unwrap();
    let Some(Item::Message(message)) = item else {
        panic!("{item:?}");
    };
    assert_eq!(
        (message.from(), message.text()),
        (from.key(), Some("hello"))
    );
    message.accept();
}

/// Dials until the error has `reason`, which the transport may report after the first timeout.
async fn assert_fails_with(net: &Net, to: &str, reason: &str) {
    let failing = async {
        loop {
            let error = net.dial_within(to, Duration::from_millis(200)).await;
            let error = error.unwrap_err();
            assert_eq!(error.kind(), ErrorKind::Unreachable);
            if error.to_string().contains(reason) {
                break;
            }
        }
    };
    tokio::time::timeout(LONG, failing).await.unwrap();
}

#[tokio::test]
async fn a_websocket_address_stays_pinned_and_usable_after_a_restart() {
    let folder = tempfile::tempdir().unwrap();
    // Bob's card has no address, as behind a port forward.
    let web = WebSocket::new().listen(([127, 0, 0, 1], 0).into()).await;
    let web = web.unwrap();
    let at = web.listens().unwrap().to_string();
    let bob = settings(&folder, "bob", &[]).carrier(web.announce("nowhere"));
    let bob = bob.strangers(Strangers::Welcome).start().await.unwrap();
    let start = async || {
        let alice = settings(&folder, "alice", &["websocket"]).mode(Mode::Hybrid);
        alice.max_peers(100).start().await.unwrap()
    };
    let alice = start().await;
    let key = alice.dial_within(&format!("ws://{at}"), LONG).await;
    assert_eq!(key, Ok(bob.key()));
    assert_delivers(&bob, &alice).await;
    alice.close().await;
    let alice = start().await;
    assert_delivers(&alice, &bob).await;

    bob.close().await;
    let _eve = listener(&folder, "eve", &at).start().await.unwrap();
    let error = alice.dial_within(&at, LONG).await.unwrap_err();
    assert_eq!(error.kind(), ErrorKind::KeyChanged, "{error}");
}

#[tokio::test]
async fn libp2p_is_dialled_with_and_without_its_id() {
    let folder = tempfile::tempdir().unwrap();
    let any = "/ip4/127.0.0.1/tcp/0";
    let bob = listener(&folder, "bob", any).start().await.unwrap();
    let whole = address(&bob);
    let (bare, _) = whole.split_once("/p2p/").unwrap();
    let port = format!("127.0.0.1:{}", bare.rsplit('/').next().unwrap());
    for (name, to) in [("a", &*whole), ("b", bare), ("c", &*port)] {
        let net = settings(&folder, name, &["libp2p", "websocket"]).listen(any);
        let net = net.unwrap().max_peers(100).start().await.unwrap();
        assert_eq!(net.dial_within(to, LONG).await, Ok(bob.key()), "{to}");
        assert_delivers(&net, &bob).await;
        assert_eq!(net.dial_within(&whole, LONG).await, Ok(bob.key()));
    }
}

#[tokio::test]
async fn max_peers_bounds_accepted_and_dialled_connections() {
    let folder = tempfile::tempdir().unwrap();
    let listen = async |name, max| {
        let settings = listener(&folder, name, "localhost:0").max_peers(max);
        settings.start().await.unwrap()
    };
    let (alice, bob) = (listen("alice", 9).await, listen("bob", 2).await);
    let dialler = async |name| settings(&folder, name, &["websocket"]).start().await;
    let mut clients = Vec::new();
    for name in ["carol", "dave"] {
        let net = dialler(name).await.unwrap();
        // The card has another spelling, which must not cost a second connection.
        let to = address(&bob) + "/";
        assert_eq!(net.dial_within(&to, LONG).await, Ok(bob.key()));
        clients.push(net);
    }
    assert_fails_with(&alice, &address(&bob), "503").await;
    let metrics = bob.metrics().await.unwrap();
    assert!(metrics.contains("{item=\"connection\"}"), "{metrics}");
    assert_fails_with(&bob, &address(&alice), "`max_peers` connections").await;
    clients.remove(0).close().await;
    let key = bob.dial_within(&address(&alice), LONG).await;
    assert_eq!(key, Ok(alice.key()));
}

#[tokio::test]
async fn libp2p_closes_connections_beyond_max_peers() {
    let folder = tempfile::tempdir().unwrap();
    let any = "/ip4/127.0.0.1/tcp/0";
    let bob = listener(&folder, "bob", any).max_peers(1).start().await;
    let to = address(bob.as_ref().unwrap());
    let mut closings = Vec::new();
    for name in ["carol", "dave"] {
        let options = Options {
            listen: vec![any.parse().unwrap()],
            ..Options::new(folder.path().join(name))
        };
        let node = Node::start(options).await.unwrap();
        let mut notices = node.notices();
        let to = to.clone();
        closings.push(Box::pin(async move {
            node.join(vec![to.parse().unwrap()]).await.unwrap();
            while !matches!(notices.recv().await.unwrap(),
                Notice::Disconnected { peer, .. } if to.ends_with(&peer.to_string()))
            {}
        }));
    }
    // An idle connection would be closed only after twice this time.
    let closed = tokio::time::timeout(LONG / 2, futures::future::select_all(closings));
    assert!(closed.await.is_ok());
}

#[tokio::test]
async fn a_websocket_exerts_back_pressure_until_its_peer_reads() {
    let server = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let to = format!("ws://{}", server.local_addr().unwrap()).into();
    let mut web = WebSocket::new();
    web.send(&to, vec![0]).unwrap();
    let (stream, _) = server.accept().await.unwrap();
    let mut link = tokio_tungstenite::accept_async(stream).await.unwrap();
    while !matches!(poll_fn(|cx| web.poll(cx)).await, Signal::Places(_)) {}

    let mut sent = 1;
    while poll_fn(|cx| Poll::Ready(web.poll_ready(cx).is_ready())).await {
        web.send(&to, vec![0; 60_000]).unwrap();
        sent += 1;
        tokio::task::yield_now().await;
    }
    let read = async {
        let frames = link
            .by_ref()
            .filter(|message| std::future::ready(message.as_ref().unwrap().is_binary()));
        frames.take(sent).count().await
    };
    let reading = async { tokio::join!(read, poll_fn(|cx| web.poll_ready(cx))).0 };
    assert_eq!(tokio::time::timeout(LONG, reading).await, Ok(sent));
}

#[tokio::test]
async fn libp2p_exerts_back_pressure_until_its_node_takes_frames() {
    let folder = tempfile::tempdir().unwrap();
    let options = || Options {
        listen: vec!["/ip4/127.0.0.1/tcp/0".parse().unwrap()],
        ..Options::new(folder.path())
    };
    let mut libp2p = Libp2p::start(options).await.unwrap();
    // The runtime has one thread, so the node cannot run during this loop.
    let mut queued = 0;
    while poll_fn(|cx| Poll::Ready(libp2p.poll_ready(cx).is_ready())).await {
        libp2p.send(&"nowhere".into(), vec![0]).unwrap();
        queued += 1;
    }
    assert_eq!(queued, 64);
    // In a task of its own, which only the transport wakes.
    let ready = tokio::spawn(poll_fn(move |cx| libp2p.poll_ready(cx)));
    tokio::time::timeout(LONG, ready).await.unwrap().unwrap();
}
