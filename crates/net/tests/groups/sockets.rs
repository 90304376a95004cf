//! Groups on loopback sockets, with invitation files.

use std::fs;
use std::path::Path;

use peerglass_net::Settings;
use peerglass_node::Invitation;

use crate::support::{deliver, until};

/// Returns the settings of a file that names the invitation beside it.
fn settings(folder: &Path, name: &str, transport: &str) -> Settings {
    let file = folder.join(format!("{name}.toml"));
    let text = format!("group = 'family.key'\ntransports = ['{transport}']");
    fs::write(&file, text).unwrap();
    Settings::read(&file).unwrap()
}

#[tokio::test(flavor = "multi_thread")]
async fn members_that_dial_one_address_reach_each_other_also_after_a_restart() {
    let folder = tempfile::tempdir().unwrap();
    let settings = |name| settings(folder.path(), name, "websocket");
    Invitation::create(&folder.path().join("family.key")).unwrap();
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
    deliver(&alice, &bob, "first").await;
    bob.close().await;
    let outside = Settings::new(folder.path().join("bob.db")).start().await;
    assert!(outside.unwrap_err().to_string().contains("with `group`"));
    let bob = settings("bob").start().await.unwrap();
    deliver(&alice, &bob, "second").await;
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
