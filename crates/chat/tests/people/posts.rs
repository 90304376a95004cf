//! The audience of a post.

use peerglass_chat::{Chat, Command, Config, Delivery, Event, Posts};

use crate::world::{Harness, NOW, World, crash, execute, join, restart, run, user, world};

fn post(text: &str) -> Command {
    Command::Post { text: text.into() }
}

fn follow(whom: &str) -> Command {
    let whom = whom.to_owned();
    let follows = true;
    Command::Follow { whom, follows }
}

fn copies(sim: &World, who: u32, text: &str) -> usize {
    let received = user(sim, who).received();
    received.filter(|(said, _)| *said == text).count()
}

#[test]
fn a_post_is_shown_once_to_all_who_are_here_and_waits_for_followers_only() {
    let mut sim = world(4, 5, 0.0, 1.0);
    run(&mut sim, 2);
    execute(&mut sim, 2, follow("alice"));
    run(&mut sim, 1);
    crash(&mut sim, 2);
    crash(&mut sim, 3);
    run(&mut sim, 200);
    execute(&mut sim, 0, post("news"));
    run(&mut sim, 1);
    assert_eq!(copies(&sim, 1, "news"), 1);
    restart(&mut sim, 2);
    restart(&mut sim, 3);
    run(&mut sim, 60);
    assert_eq!([1, 2, 3].map(|who| copies(&sim, who, "news")), [1, 1, 0]);
}

#[test]
fn with_followers_only_a_post_goes_to_no_other_peer_also_after_a_restart() {
    let mut alice = Harness::at(NOW, Config::default());
    alice.call(|chat, cx| chat.set_posts(Posts::Followers, cx));
    alice.restart();
    alice.receive(6, "TYPE: PING\nUSER_ID: sam@10.0.0.6\n\n");
    let (mut bob, _) = join(&mut alice, Chat::new(&[5; 32], "bob"), 5);
    assert!(
        alice
            .execute(post("early"))
            .refusal()
            .unwrap()
            .contains("FOLLOW")
    );
    let follows = bob.execute(follow("alice"));
    bob.exchange(&mut alice, follows);
    let sent = alice.execute(post("news"));
    assert_eq!(sent.sent.len(), 1);
    assert_eq!(
        alice.exchange(&mut bob, sent)[1].shown(),
        [("alice", "news")]
    );
}

#[test]
fn with_followers_only_the_post_of_a_stranger_is_declined() {
    let mut alice = Harness::at(NOW, Config::default());
    let bob = Chat::new(&[5; 32], "bob").with_posts(Posts::Followers);
    let (mut bob, _) = join(&mut alice, bob, 5);
    let sent = alice.execute(post("news"));
    let [here, there] = alice.exchange(&mut bob, sent);
    assert_eq!(there.shown(), []);
    assert_eq!(here.states(), [Delivery::Sent, Delivery::Failed]);
}

#[test]
fn a_post_that_reaches_fewer_than_all_says_so() {
    let config = Config {
        audience: 2,
        ..Config::default()
    };
    let mut alice = Harness::at(NOW, config);
    assert!(alice.execute(post("alone")).refusal().is_some());
    for at in 5..8 {
        alice.receive(at, &format!("TYPE: PING\nUSER_ID: u{at}@10.0.0.{at}\n\n"));
    }
    let effects = alice.execute(post("news"));
    assert_eq!(effects.sent("POST").len(), 2);
    std::assert_matches!(&effects.events[0], Event::Warning(why) if why.contains("2 of 3"));
}
