//! Modes select transports, and never fall back to another kind.

use std::task::{Context, Poll};

use peerglass_net::connect::{ErrorKind, Mode};
use peerglass_net::discovery::{Change, Discovery};
use peerglass_net::transports::Hub;
use peerglass_net::{Address, Settings, Signal, Tier, Transport, TransportInfo};
use tempfile::TempDir;

fn settings(folder: &TempDir, mode: Mode) -> Settings {
    Settings::new(folder.path().join("alice.db")).mode(mode)
}

async fn error(settings: Settings) -> String {
    settings.start().await.unwrap_err().to_string()
}

fn private() -> impl Transport {
    let about = TransportInfo {
        is_private: true,
        ..TransportInfo::new("onion", Tier::Relayed)
    };
    Hub::like(about).plug()
}

/// A mesh transport whose radio is switched off.
struct Radio(Option<Signal>);

impl Transport for Radio {
    fn about(&self) -> TransportInfo {
        TransportInfo::new("radio", Tier::Slow)
    }

    fn poll(&mut self, _: &mut Context<'_>) -> Poll<Signal> {
        self.0.take().map_or(Poll::Pending, Poll::Ready)
    }

    fn send(&mut self, _: &Address, _: Vec<u8>) -> Result<(), String> {
        Err("switched off".to_owned())
    }

    fn is_mesh(&self) -> bool {
        true
    }
}

#[tokio::test]
async fn hybrid_reports_a_transport_that_cannot_start_and_direct_fails() {
    let folder = tempfile::tempdir().unwrap();
    std::fs::write(folder.path().join("alice.node"), "not a directory").unwrap();
    let with = |mode, names: &[&str]| {
        let settings = settings(&folder, mode).carriers(names.iter().copied());
        settings.unwrap()
    };
    let both = ["libp2p", "websocket"];
    for failing in [with(Mode::Direct, &both), with(Mode::Hybrid, &["libp2p"])] {
        assert!(error(failing).await.contains("transport `libp2p`"));
    }
    let taken = std::net::TcpListener::bind("127.0.0.1:0").unwrap();
    let listener = with(Mode::Hybrid, &both).listen(&taken.local_addr().unwrap().to_string());
    assert!(error(listener.unwrap()).await.contains("cannot listen"));

    let net = with(Mode::Hybrid, &both).start().await.unwrap();
    let [up, failed] = net.transports().await.unwrap().try_into().unwrap();
    assert_eq!((&*up.name, up.problem), ("websocket", None));
    assert_eq!((&*failed.name, failed.about), ("libp2p", None));
    assert!(failed.problem.unwrap().contains("alice.node"));
}

#[tokio::test]
async fn mesh_and_anonymous_never_start_a_plain_transport() {
    let folder = tempfile::tempdir().unwrap();
    for mode in [Mode::Mesh, Mode::Anonymous] {
        let new = || settings(&folder, mode);
        for plain in [
            new().carriers(["lan"]).unwrap(),
            new().listen("127.0.0.1:0").unwrap(),
            new().carrier(Hub::default().plug()),
            new().carrier(private()).carrier(Radio(None)),
        ] {
            assert!(error(plain).await.contains("allows only"));
        }
    }
    let relayed = settings(&folder, Mode::Direct).carrier(private());
    assert!(error(relayed).await.contains("`onion`"));
    assert_eq!(std::fs::read_dir(folder.path()).unwrap().count(), 0);
}

#[tokio::test]
async fn mesh_runs_on_a_transport_that_declares_it_and_reports_its_status() {
    let folder = tempfile::tempdir().unwrap();
    let radio = Radio(Some(Signal::Down("switched off".to_owned())));
    let net = settings(&folder, Mode::Mesh).carrier(radio).start().await;
    let [status] = net.unwrap().transports().await.unwrap().try_into().unwrap();
    assert_eq!(status.problem.as_deref(), Some("switched off"));
}

struct Registry;

impl Discovery for Registry {
    fn poll(&mut self, _: &mut Context<'_>) -> Poll<Option<Change>> {
        Poll::Ready(None)
    }
}

#[tokio::test]
async fn an_anonymous_peer_uses_no_plain_address_or_discovery() {
    let folder = tempfile::tempdir().unwrap();
    let net = settings(&folder, Mode::Anonymous).carrier(private());
    let net = net.start().await.unwrap();
    let listener = std::net::TcpListener::bind("127.0.0.1:0").unwrap();
    let dialled = net.dial(&listener.local_addr().unwrap().to_string()).await;
    assert_eq!(dialled.unwrap_err().kind(), ErrorKind::NoTransport);
    let refused = net.discover(Registry).await.unwrap_err();
    assert!(refused.to_string().contains("not private"), "{refused}");
}
