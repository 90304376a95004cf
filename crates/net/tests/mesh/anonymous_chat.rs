//! The anonymous chat, on a private transport in memory.

use std::path::Path;

use peerglass_chat::{Command, Config, Event, Offer, Progress};
use peerglass_core::Save;
use peerglass_net::chat::{Lan, NetError, Notice, Options};
use peerglass_net::transports::Hub;
use peerglass_net::{Settings, Tier, TransportInfo};
use peerglass_store::SavedFile;

use crate::support::in_time;

fn options(folder: &Path, name: &str) -> Options {
    Options {
        user: Some(name.to_owned()),
        file: Some(folder.join(name)),
        received: folder.join("received"),
        config: Config::default(),
    }
}

async fn start(folder: &Path, name: &str, settings: Settings) -> Result<Lan, NetError> {
    let mut chat = Lan::start_anonymous(options(folder, name))?;
    let node = || peerglass_node::Options::new(folder.join(name).with_extension("beyond"));
    chat.go_beyond_with(settings, node).await?;
    Ok(chat)
}

/// Runs both chats until `pick` accepts a notice of the first.
async fn notice<T>(chat: &mut Lan, other: &mut Lan, pick: impl Fn(Notice) -> Option<T>) -> T {
    in_time("a notice", async {
        loop {
            tokio::select! {
                notice = chat.next() => if let Some(found) = pick(notice.unwrap()) {
                    return found;
                },
                notice = other.next() => drop(notice.unwrap()),
            }
        }
    })
    .await
}

#[tokio::test]
async fn anonymous_users_talk_under_their_keys_and_fetch_nothing_directly() {
    let folder = tempfile::tempdir().unwrap();
    let hub = Hub::like(TransportInfo {
        is_private: true,
        ..TransportInfo::new("hub", Tier::Relayed)
    });
    let private = || Settings::new("").carrier(hub.plug());
    let alice = &mut start(folder.path(), "alice", private()).await.unwrap();
    let bob = &mut start(folder.path(), "bob", private()).await.unwrap();
    assert!(alice.node().is_none());
    let invitation = notice(alice, bob, |notice| match notice {
        Notice::Invitation(invitation) => Some(invitation),
        _ => None,
    });
    let invitation = invitation.await;
    assert!(bob.meet(&invitation).unwrap());
    let contact = notice(alice, bob, |notice| match notice {
        Notice::Event(Event::Here(contact)) => Some(contact),
        _ => None,
    });
    let user = contact.await.user;
    assert_eq!(user, format!("bob@{}", &bob.chat().fingerprint()[..12]));

    assert!(!alice.share(folder.path(), "bob"));
    let offer = Offer {
        to: "bob".to_owned(),
        id: 1,
        name: "bait".to_owned(),
        bytes: 1,
        ticket: "ticket".to_owned(),
    };
    alice.command(Command::Share(offer)).unwrap();
    let declined = notice(alice, bob, |notice| match notice {
        Notice::Event(Event::File(file)) if file.progress != Progress::Offered => {
            Some(file.progress)
        }
        _ => None,
    });
    std::assert_matches!(declined.await, Progress::Failed(_));
    assert_eq!(bob.chat().shares().count(), 0);
}

#[tokio::test]
async fn an_anonymous_identity_is_never_mixed_with_a_plain_one() {
    let folder = tempfile::tempdir().unwrap();
    let plain = Settings::new("").carrier(Hub::default().plug());
    let error = start(folder.path(), "alice", plain).await.unwrap_err();
    assert!(error.to_string().contains("only private"), "{error}");

    let error = Lan::start(options(folder.path(), "alice")).unwrap_err();
    assert!(error.to_string().contains("anonymous identity"), "{error}");

    let (file, _) = SavedFile::open(&folder.path().join("bob")).unwrap();
    let name = "secret".into();
    let value = Some(vec![1; 32]);
    file.write([Save { name, value }]).unwrap();
    drop(file);
    let error = Lan::start_anonymous(options(folder.path(), "bob")).unwrap_err();
    assert!(error.to_string().contains("not anonymous"), "{error}");
}
