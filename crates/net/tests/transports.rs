//! Peers that communicate over real sockets, without LAN discovery.

use std::net::SocketAddr;
use std::path::Path;
use std::sync::{Arc, Mutex};
use std::time::Duration;

use peerglass_net::transports::{Libp2p, WebSocket};
use peerglass_net::{AskError, Card, Item, Net, PublicKey, ReachError, Settings, Unanswered};
use peerglass_node::Options;
use tempfile::TempDir;
use tokio::io::{AsyncReadExt, AsyncWriteExt, copy_bidirectional};
use tokio::net::{TcpListener, TcpStream};
use tokio::task::{JoinHandle, JoinSet};

use crate::support::{in_time, until};

fn settings(folder: &TempDir, name: &str) -> Settings {
    Settings::new(folder.path().join(format!("{name}.db"))).named(name)
}

/// Starts a node that listens on `port`, or on any port if it is 0.
async fn libp2p(folder: &TempDir, name: &str, port: u16) -> Libp2p {
    let folder = folder.path().join(format!("{name}.node"));
    let options = || Options {
        listen: vec![format!("/ip4/127.0.0.1/tcp/{port}").parse().unwrap()],
        ..Options::new(&folder)
    };
    Libp2p::start(options).await.unwrap()
}

async fn listening() -> WebSocket {
    let place = SocketAddr::from(([127, 0, 0, 1], 0));
    WebSocket::new().listen(place).await.unwrap()
}

/// Waits until a peer's card has at least `hints` addresses, and returns it.
async fn card(net: &Net, hints: usize) -> Card {
    let is_complete = async || net.card().hints.len() >= hints;
    until("a card with all addresses", is_complete).await;
    net.card()
}

/// Accepts the next message and returns its text. Answers requests meanwhile.
async fn receive_text(net: &Net) -> String {
    let receive_text = async {
        loop {
            match net.next().await.unwrap() {
                Item::Message(message) => {
                    let text = message.text().unwrap().to_owned();
                    message.accept();
                    return text;
                }
                Item::Question(question) => {
                    let answer = [b"rain in ", &question.body()[..]].concat();
                    question.answer(answer);
                }
                _ => {}
            }
        }
    };
    in_time("a message", receive_text).await
}

/// Makes two peers contacts, and exchanges messages and a request between them.
async fn exchange(alice: Net, bob: Net) {
    let to = alice.add(card(&bob, 1).await);
    bob.add(alice.card());
    let mut sent = alice.send(to, "hello").await.unwrap();
    assert_eq!(receive_text(&bob).await, "hello");
    in_time("it is delivered", sent.delivered()).await.unwrap();
    let from = alice.key();
    let answering = bob.clone();
    let answering = tokio::spawn(async move { receive_text(&answering).await });
    let answer = alice.request(to, "weather/1", "Oslo").await.unwrap();
    assert_eq!(&answer[..], b"rain in Oslo");
    alice.send(to, "thanks").await.unwrap();
    assert_eq!(answering.await.unwrap(), "thanks");
    // The peer that was dialled can send too.
    let body = "x".repeat(200_000);
    bob.send(from, body.clone()).await.unwrap();
    assert!(receive_text(&alice).await == body);
}

#[tokio::test]
async fn two_programs_talk_over_a_web_socket() {
    let folder = tempfile::tempdir().unwrap();
    let alice = settings(&folder, "alice").carrier(WebSocket::new());
    let bob = settings(&folder, "bob").carrier(listening().await);
    exchange(alice.start().await.unwrap(), bob.start().await.unwrap()).await;
}

#[tokio::test]
async fn two_programs_talk_over_libp2p_and_find_each_other_after_a_restart() {
    let folder = tempfile::tempdir().unwrap();
    let start = async |name: &str, port: u16| {
        let settings = settings(&folder, name).carrier(libp2p(&folder, name, port).await);
        settings.start().await.unwrap()
    };
    let (alice, bob) = (start("alice", 0).await, start("bob", 0).await);
    let to = bob.key();
    let place = card(&alice, 1).await.hints.remove(0).address;
    let port = place.split('/').nth(4).unwrap().parse().unwrap();
    exchange(alice.clone(), bob.clone()).await;
    alice.close().await;
    bob.close().await;

    // Bob has a new port. He still knows Alice's address, which is unchanged.
    let (alice, bob) = (start("alice", port).await, start("bob", 0).await);
    alice.send(to, "again").await.unwrap();
    bob.send(alice.key(), "and again").await.unwrap();
    assert_eq!(receive_text(&bob).await, "again");
    assert_eq!(receive_text(&alice).await, "and again");
}

/// An HTTP proxy that records its requests and can be shut down.
struct Proxy {
    at: SocketAddr,
    asked: Arc<Mutex<Vec<String>>>,
    running: JoinHandle<()>,
}

impl Proxy {
    async fn start() -> Self {
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let at = listener.local_addr().unwrap();
        let asked = Arc::new(Mutex::new(Vec::new()));
        let noted = Arc::clone(&asked);
        let running = tokio::spawn(async move {
            // All connections end with the proxy.
            let mut connections = JoinSet::new();
            loop {
                let (stream, _) = listener.accept().await.unwrap();
                connections.spawn(Self::connect(stream, Arc::clone(&noted)));
            }
        });
        Self { at, asked, running }
    }

    async fn connect(mut stream: TcpStream, asked: Arc<Mutex<Vec<String>>>) {
        let mut request = Vec::new();
        while !request.ends_with(b"\r\n\r\n") {
            request.push(stream.read_u8().await.unwrap());
        }
        let request = String::from_utf8(request).unwrap();
        let place = request.split(' ').nth(1).unwrap().to_owned();
        let may = request.contains("Proxy-Authorization: Basic YWxpY2U6c2VjcmV0\r\n");
        asked.lock().unwrap().push(request);
        if !may {
            let refusal = b"HTTP/1.1 407 Proxy Authentication Required\r\n\r\n";
            return stream.write_all(refusal).await.unwrap();
        }
        let mut upstream = TcpStream::connect(place).await.unwrap();
        stream.write_all(b"HTTP/1.1 200 OK\r\n\r\n").await.unwrap();
        // Either end may close or reset the connection.
        let _ = copy_bidirectional(&mut stream, &mut upstream).await;
    }

    fn web(&self, login: &str) -> WebSocket {
        let proxy = format!("http://{login}{}", self.at);
        WebSocket::new().through(&proxy).unwrap()
    }
}

#[tokio::test]
async fn an_http_proxy_connects_only_authorized_clients() {
    let folder = tempfile::tempdir().unwrap();
    let proxy = Proxy::start().await;
    let bob = settings(&folder, "bob").carrier(listening().await);
    let bob = bob.start().await.unwrap();
    let stranger = settings(&folder, "stranger").carrier(proxy.web(""));
    let stranger = stranger.start().await.unwrap();
    let to = stranger.add(card(&bob, 1).await);
    let soon = Duration::from_millis(500);
    let refused = stranger.ask(to, "weather/1", "Oslo", soon, false).await;
    assert_eq!(refused, Err(AskError::Unanswered(Unanswered::NotSent)));

    let alice = settings(&folder, "alice").carrier(proxy.web("alice:s%65cret@"));
    exchange(alice.start().await.unwrap(), bob.clone()).await;
    let place = bob.card().hints[0].address.replace("ws://", "CONNECT ");
    let asked = proxy.asked.lock().unwrap();
    assert!(
        asked.iter().all(|asked| asked.starts_with(&place)),
        "{asked:?}"
    );
}

/// Returns the error for an unreachable contact, once a dial has failed.
async fn unreachable(net: &Net, to: PublicKey) -> ReachError {
    in_time("a failed dial", async {
        loop {
            let error = net.reach(to, Duration::from_millis(50)).await.unwrap_err();
            if !error.failures().is_empty() {
                return error;
            }
        }
    })
    .await
}

#[tokio::test]
async fn the_refusal_of_a_proxy_is_in_the_error_the_log_and_the_metrics() {
    let folder = tempfile::tempdir().unwrap();
    let proxy = Proxy::start().await;
    let bob = settings(&folder, "bob").carrier(listening().await);
    let bob = bob.start().await.unwrap();
    let log = folder.path().join("alice.log");
    let alice = settings(&folder, "alice").carrier(proxy.web("alice:mistyped@"));
    let alice = alice.log(&log).start().await.unwrap();
    let error = unreachable(&alice, alice.add(card(&bob, 1).await)).await;
    for text in [error.to_string(), std::fs::read_to_string(log).unwrap()] {
        assert!(text.contains("407 Proxy Authentication Required"), "{text}");
        assert!(!text.contains("mistyped"), "{text}");
    }
    let metrics = alice.metrics().await.unwrap();
    for line in [
        "dials_failed_total{carrier=\"websocket\",cause=\"proxy_authentication\"}",
        "carrier_up{carrier=\"websocket\"} 0",
    ] {
        assert!(metrics.contains(line), "{line} is missing in\n{metrics}");
    }
}

#[tokio::test]
async fn a_server_that_does_not_speak_tls_is_reported_as_a_tls_failure() {
    let folder = tempfile::tempdir().unwrap();
    let server = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let web = WebSocket::new().announce(format!("wss://{}", server.local_addr().unwrap()));
    tokio::spawn(async move {
        let mut open = Vec::new();
        loop {
            let (mut stream, _) = server.accept().await.unwrap();
            let answer = b"HTTP/1.1 400 Bad Request\r\n\r\n";
            stream.write_all(answer).await.unwrap();
            open.push(stream);
        }
    });
    let bob = settings(&folder, "bob").carrier(web).start().await.unwrap();
    let alice = settings(&folder, "alice").carrier(WebSocket::new());
    let alice = alice.start().await.unwrap();
    let error = unreachable(&alice, alice.add(card(&bob, 1).await)).await;
    assert_eq!(error.failures()[0].cause(), "tls", "{error}");
}

#[tokio::test]
async fn two_peers_that_can_only_dial_write_to_each_other_through_a_friend() {
    let folder = tempfile::tempdir().unwrap();
    let start = async |name, web| settings(&folder, name).carrier(web).start().await.unwrap();
    let carol = start("carol", listening().await).await;
    let alice = start("alice", WebSocket::new()).await;
    let bob = start("bob", WebSocket::new()).await;
    for (net, other) in [(&alice, &bob), (&bob, &alice)] {
        carol.add_friend(net.card());
        net.add(other.card());
        net.add_friend(card(&carol, 1).await);
    }
    for (net, other) in [(&alice, &bob), (&bob, &alice)] {
        let mut sent = net.send(other.key(), "hello").await.unwrap();
        assert_eq!(receive_text(other).await, "hello");
        in_time("it is delivered", sent.delivered()).await.unwrap();
    }
}

#[tokio::test]
async fn an_expired_key_leaves_no_bytes_in_the_file() {
    let folder = tempfile::tempdir().unwrap();
    let path = folder.path().join("bob.db");
    let run = async |key_life| {
        let mut settings = settings(&folder, "bob").carrier(WebSocket::new());
        let config = settings.config();
        (config.rotation, config.longest_life) = (key_life, key_life);
        let net = settings.start().await.unwrap();
        let key = net.key();
        net.close().await;
        key
    };
    let identity = run(Duration::from_secs(3600)).await;
    let (_, saved) = peerglass_store::SavedFile::open(&path).unwrap();
    // The key follows its tag and length. Later keys are derived from the pool.
    let key = &saved.get(("sealing", 1)).unwrap()[2..34];
    let secrets = [key, saved.get("pool").unwrap()];
    let count = || {
        let bytes = std::fs::read(&path).unwrap();
        let is_there = |secret: &&&[u8]| bytes.windows(32).any(|bytes| bytes == **secret);
        secrets.iter().filter(is_there).count()
    };
    assert_eq!(count(), 2);
    assert_eq!(run(Duration::from_nanos(1)).await, identity);
    assert_eq!(count(), 0);
}

/// The variable that holds the folder of the child process, which trusts the test certificate.
const TRUSTING: &str = "PEERGLASS_TEST_TRUSTING";

/// A process reads its trusted certificates from the environment, so the test spawns itself.
#[test]
fn websockets_work_behind_a_tls_terminator() {
    if let Ok(folder) = std::env::var(TRUSTING) {
        let runtime = tokio::runtime::Runtime::new().unwrap();
        return runtime.block_on(exchange_over_tls(Path::new(&folder)));
    }
    let folder = tempfile::tempdir().unwrap();
    let made = rcgen::generate_simple_self_signed(["localhost".to_owned()]).unwrap();
    let file = |name: &str| folder.path().join(name);
    std::fs::write(file("trusted.pem"), made.cert.pem()).unwrap();
    std::fs::write(file("certificate"), made.cert.der()).unwrap();
    std::fs::write(file("key"), made.signing_key.serialize_der()).unwrap();
    let mut again = std::process::Command::new(std::env::current_exe().unwrap());
    again.args([
        "--exact",
        "transports::websockets_work_behind_a_tls_terminator",
    ]);
    again.env("SSL_CERT_FILE", file("trusted.pem"));
    let ended = again.env(TRUSTING, folder.path()).output().unwrap();
    let said = String::from_utf8_lossy(&ended.stdout);
    assert!(
        ended.status.success() && said.contains("1 passed"),
        "{said}"
    );
}

async fn exchange_over_tls(folder: &Path) {
    let web = listening().await;
    let server = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let upstream = web.listens().unwrap();
    let port = server.local_addr().unwrap().port();
    let read = |name: &str| std::fs::read(folder.join(name)).unwrap();
    let provider = Arc::new(rustls::crypto::aws_lc_rs::default_provider());
    let config = rustls::ServerConfig::builder_with_provider(provider);
    let config = config.with_safe_default_protocol_versions().unwrap();
    let key = rustls::pki_types::PrivatePkcs8KeyDer::from(read("key")).into();
    let config = config.with_no_client_auth();
    let config = config.with_single_cert(vec![read("certificate").into()], key);
    let tls = tokio_rustls::TlsAcceptor::from(Arc::new(config.unwrap()));
    tokio::spawn(async move {
        loop {
            let (stream, _) = server.accept().await.unwrap();
            let mut stream = tls.accept(stream).await.unwrap();
            let mut upstream = TcpStream::connect(upstream).await.unwrap();
            // Either end may close or reset the connection.
            tokio::spawn(async move { drop(copy_bidirectional(&mut stream, &mut upstream).await) });
        }
    });
    let homes = tempfile::tempdir().unwrap();
    let web = web.announce(format!("wss://localhost:{port}"));
    let bob = settings(&homes, "bob").carrier(web);
    let alice = settings(&homes, "alice").carrier(WebSocket::new());
    exchange(alice.start().await.unwrap(), bob.start().await.unwrap()).await;
}

#[tokio::test]
async fn messages_in_flight_fail_over_to_the_next_transport_and_arrive_once() {
    let folder = tempfile::tempdir().unwrap();
    let proxy = Proxy::start().await;
    let alice = settings(&folder, "alice").carrier(proxy.web("alice:secret@"));
    let alice = alice.carrier(libp2p(&folder, "alice", 0).await).in_order();
    let bob = settings(&folder, "bob").carrier(listening().await);
    let bob = bob.carrier(libp2p(&folder, "bob", 0).await).in_order();
    let (alice, bob) = (alice.start().await.unwrap(), bob.start().await.unwrap());
    let to = alice.add(card(&bob, 2).await);
    bob.add(alice.card());

    let all = 120;
    let sender = alice.clone();
    let sending = tokio::spawn(async move {
        let mut sent = Vec::new();
        for number in 0..all {
            sent.push(sender.send(to, number.to_string()).await.unwrap());
            sender.sleep(Duration::from_millis(2)).await;
        }
        sent
    });
    for number in 0..all {
        assert_eq!(receive_text(&bob).await, number.to_string());
        if number == all / 4 {
            proxy.running.abort();
        }
    }
    for mut sent in sending.await.unwrap() {
        in_time("all is delivered", sent.delivered()).await.unwrap();
    }
    let metrics = alice.metrics().await.unwrap();
    let count = |what: &str| {
        let line = metrics.lines().find_map(|line| line.strip_prefix(what));
        line.map_or(0, |count| count.trim().parse::<u32>().unwrap())
    };
    let frames = |transport| {
        count(&format!(
            "peerglass_net_frames_sent_total{{carrier=\"{transport}\"}}"
        ))
    };
    assert!(
        frames("websocket") >= all / 4 && frames("libp2p") >= all / 4,
        "{metrics}"
    );
}

#[tokio::test]
async fn a_transport_that_cannot_be_used_is_an_error() {
    let folder = tempfile::tempdir().unwrap();
    let taken = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let at = taken.local_addr().unwrap();
    for (text, expected) in [
        (
            format!("carriers = [\"websocket\"]\n[websocket]\nlisten = \"{at}\""),
            format!("cannot start the transport `websocket`: cannot listen on {at}"),
        ),
        (
            format!(
                "carriers = [\"libp2p\"]\n[libp2p]\nlisten = [\"/ip4/127.0.0.1/tcp/{}\"]",
                at.port()
            ),
            "cannot start the transport `libp2p`".to_owned(),
        ),
        (
            "carriers = [\"libp2p\"]\n[websocket]\nproxy = \"a:1\"".to_owned(),
            "add its name to `transports`".to_owned(),
        ),
    ] {
        let file = folder.path().join("alice.toml");
        std::fs::write(&file, text).unwrap();
        let why = Settings::read(&file).unwrap().start().await.unwrap_err();
        assert!(why.to_string().contains(&expected), "{why}");
    }
}
