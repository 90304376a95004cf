//! A sample of `matrix` on real connections, which lose nothing.

use peerglass_net::subscriptions::{Publication, Subscribe};
use peerglass_net::{Net, Settings};
use tempfile::TempDir;
use test_support::sized;

async fn open(folder: &TempDir, name: &str, (transport, address): (&str, &str)) -> Net {
    let settings = Settings::new(folder.path().join(name)).transports([transport]);
    let net = settings
        .unwrap()
        .listen(address)
        .unwrap()
        .start()
        .await
        .unwrap();
    while net.card().hints.is_empty() {
        net.sleep(super::SECOND / 100).await;
    }
    net
}

/// Publishes on alternating topics, so that each publication is a frame or more.
async fn stream(publisher: &Net, bob: &Net, is_transient: bool, length: usize, count: usize) {
    let all = bob
        .subscribe(Subscribe::new(">").durable("all"))
        .await
        .unwrap();
    let body = |number: usize| vec![number as u8; length];
    let publishing = async {
        for number in 0..count {
            let mut publication = Publication::new(["a", "b"][number % 2], body(number));
            if is_transient {
                publication = publication.transient();
            }
            publisher.publish_with(publication).await.unwrap();
        }
        let drained = publisher.drain().await.unwrap();
        assert!(drained.missed().is_empty(), "{length} B: {drained:?}");
    };
    let reading = async {
        for number in 0..count {
            let message = all.next().await.unwrap();
            assert!(message.body()[..] == body(number), "{length} B: {number}");
            message.accept();
        }
    };
    futures::future::join(publishing, reading).await;
}

#[tokio::test]
async fn every_publication_crosses_a_connection_in_order() {
    for transport in [
        ("websocket", "ws://127.0.0.1:0"),
        ("libp2p", "/ip4/127.0.0.1/tcp/0"),
    ] {
        let folder = tempfile::tempdir().unwrap();
        let publisher = open(&folder, "publisher", transport).await;
        let bob = open(&folder, "bob", transport).await;
        publisher.add(bob.card());
        bob.connect(bob.add(publisher.card())).await.unwrap();
        for is_transient in [false, true] {
            let short = if is_transient {
                sized(1_000, 10_000)
            } else {
                50
            };
            for (length, count) in [(100, short), (250_000, sized(3, 30))] {
                stream(&publisher, &bob, is_transient, length, count).await;
            }
        }
    }
}
