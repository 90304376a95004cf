//! Groups on loopback sockets, with invitation files.

use std::fs;
use std::path::Path;

use futures::future::join;
use peerglass_net::subscriptions::Publication;
use peerglass_net::{Net, Settings};
use peerglass_node::Invitation;
use test_support::sized;

use crate::support::{deliver, until};

/// Returns the settings of a file that names the invitation beside it.
fn settings(folder: &Path, name: &str, transport: &str) -> Settings {
    let file = folder.join(format!("{name}.toml"));
    let text = format!("group = 'family.key'\ntransports = ['{transport}']\nlongest = 1048576");
    fs::write(&file, text).unwrap();
    Settings::read(&file).unwrap()
}

/// Starts a member that listens, and two that reach each other only through it.
async fn star(folder: &Path) -> [Net; 3] {
    let settings = |name| settings(folder, name, "websocket");
    Invitation::create(&folder.join("family.key")).unwrap();
    let hub = settings("hub").listen("127.0.0.1:0").unwrap();
    let hub = hub.start().await.unwrap();
    let [alice, bob] = [
        settings("alice").start().await,
        settings("bob").start().await,
    ];
    let [alice, bob] = [alice.unwrap(), bob.unwrap()];
    for net in [&alice, &bob] {
        net.dial(&hub.card().hints[0].address).await.unwrap();
    }
    // A busy machine can end the dial's wait for the members early.
    until("cards", async || alice.people().await.unwrap().len() == 2).await;
    [hub, alice, bob]
}

#[tokio::test(flavor = "multi_thread")]
async fn members_that_dial_one_address_reach_each_other_also_after_a_restart() {
    let folder = tempfile::tempdir().unwrap();
    let [_hub, alice, bob] = star(folder.path()).await;
    deliver(&alice, &bob, "first").await;
    bob.close().await;
    let outside = Settings::new(folder.path().join("bob.db")).start().await;
    assert!(outside.unwrap_err().to_string().contains("with `group`"));
    let bob = settings(folder.path(), "bob", "websocket").start().await;
    deliver(&alice, &bob.unwrap(), "second").await;
}

/// Back-pressure makes frames queue, and the short last one of a publication must stay the last.
#[tokio::test(flavor = "multi_thread")]
async fn long_transient_publications_cross_a_member() {
    let folder = tempfile::tempdir().unwrap();
    let [_hub, alice, bob] = star(folder.path()).await;
    let pictures = bob.subscribe("picture").await.unwrap();
    let count = sized(4, 60);
    let publishing = async {
        until("the subscription", async || {
            alice.publish("picture", "").await == Ok(1)
        })
        .await;
        let before = alice.drain().await.unwrap();
        for number in 0..count {
            let picture = Publication::new("picture", vec![number; 1_000_000]);
            alice.publish_with(picture.transient()).await.unwrap();
            if number % 2 == 1 {
                assert_eq!(alice.drain().await.unwrap(), before, "{number}");
            }
        }
    };
    let reading = async {
        pictures.next().await.unwrap().accept();
        for number in 0..count {
            assert!(pictures.next().await.unwrap().body()[..] == vec![number; 1_000_000]);
        }
    };
    join(publishing, reading).await;
}

#[tokio::test]
async fn a_wrong_invitation_is_named_with_its_remedy_before_anything_is_created() {
    let folder = tempfile::tempdir().unwrap();
    for (text, remedy) in [
        (None, "ask a member"),
        (Some("hello"), "copy the file again"),
    ] {
        text.inspect(|text| fs::write(folder.path().join("family.key"), text).unwrap());
        let started = settings(folder.path(), "alice", "websocket").start().await;
        let error = started.unwrap_err().to_string();
        assert!(
            error.contains("family.key") && error.contains(remedy),
            "{error}"
        );
        assert!(!folder.path().join("alice.db").exists());
    }
}
