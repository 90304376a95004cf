//! Remote contacts. The tests play the mail service.

use peerglass_chat::keys::{PublicKey, Secret};
use peerglass_chat::remote::Request;
use peerglass_chat::{Chat, Command, Config, Delivery, Event};
use peerglass_core::{Peer, Protocol};

use crate::world::{Effects, Harness, NOW, dm, join};

const DAY: u64 = 24 * 3600;

fn key(peer: &Harness) -> PublicKey {
    Secret::new(&peer.chat.identity().0).public()
}

fn add(peer: &mut Harness, friend: &Harness) -> Effects {
    let who = (key(friend), friend.chat.identity().1);
    peer.call(|chat, cx| assert!(chat.add_remote(who, "record".to_owned(), Peer(50), cx)))
}

/// Returns alice and bob, who are remote contacts and have never heard each other.
fn apart() -> (Harness, Harness) {
    let mut alice = Harness::at(NOW, Config::default());
    let mut bob = Harness::new(Chat::new(&[2; 32], "bob"), Peer(2), NOW, Config::default());
    bob.call(|chat, cx| chat.start(cx));
    add(&mut alice, &bob);
    add(&mut bob, &alice);
    (alice, bob)
}

/// Returns alice and bob, who are remote contacts and on one LAN.
fn together() -> (Harness, Harness) {
    let mut alice = Harness::at(NOW, Config::default());
    let (mut bob, _) = join(&mut alice, Chat::new(&[2; 32], "bob"), 2);
    add(&mut alice, &bob);
    add(&mut bob, &alice);
    (alice, bob)
}

fn deliver(requests: Vec<Request>, from: PublicKey, to: &mut Harness) -> Effects {
    to.call(|chat, cx| {
        for request in requests {
            if let Request::Send { message, .. } = request {
                chat.on_mail(from, message, cx);
            }
        }
    })
}

fn carry(from: &mut Harness, to: &mut Harness) -> Effects {
    deliver(from.chat.take_requests(), key(from), to)
}

fn keys(requests: &[Request]) -> Vec<&str> {
    let keys = requests.iter().filter_map(|request| match request {
        Request::Send { key, .. } => Some(key.as_str()),
        _ => None,
    });
    keys.collect()
}

#[test]
fn mail_is_handed_over_once_and_delivered_only_by_the_receivers_acknowledgement() {
    let (mut alice, mut bob) = apart();
    let sent = alice.execute(dm("bob", "hi"));
    let later = alice.wait(600);
    assert!(sent.sent("DM").is_empty() && later.sent("DM").is_empty());
    assert_eq!([sent.states(), later.states()], [[], []]);
    let requests = alice.chat.take_requests();
    assert_eq!(requests.len(), 1);

    // Its token has long expired, and its sender is not present.
    bob.now += core::time::Duration::from_secs(3 * DAY);
    let effects = deliver(requests, key(&alice), &mut bob);
    assert_eq!(effects.shown(), [("alice", "hi")]);
    assert!(!effects.events.iter().any(|it| matches!(it, Event::Here(_))));
    assert_eq!(carry(&mut bob, &mut alice).states(), [Delivery::Delivered]);
}

#[test]
fn restarts_repeat_the_same_requests_and_show_nothing_twice() {
    let (mut alice, mut bob) = apart();
    alice.execute(dm("bob", "one"));
    alice.execute(dm("bob", "two"));
    let first = alice.chat.take_requests();
    alice.restart();
    assert_eq!(alice.chat.remote_contacts().collect::<Vec<_>>(), ["record"]);
    add(&mut alice, &bob);
    let second = alice.chat.take_requests();
    assert_eq!((keys(&first), first.len()), (keys(&second), 2));

    let effects = deliver(first, key(&alice), &mut bob);
    assert_eq!(effects.shown(), [("alice", "one"), ("alice", "two")]);
    bob.restart();
    add(&mut bob, &alice);
    assert_eq!(deliver(second, key(&alice), &mut bob).shown(), []);
    let states = carry(&mut bob, &mut alice).states();
    assert_eq!(states, [Delivery::Delivered; 2]);
}

#[test]
fn the_lan_comes_first_and_a_message_on_both_paths_is_shown_once() {
    let (mut alice, mut bob) = together();
    let sent = alice.execute(dm("bob", "hi"));
    assert!(alice.chat.take_requests().is_empty());
    alice.wait(9);
    assert_eq!(carry(&mut alice, &mut bob).shown(), [("alice", "hi")]);
    let [here, there] = alice.exchange(&mut bob, sent);
    assert_eq!(there.shown(), []);
    assert_eq!(here.states().last(), Some(&Delivery::Delivered));
    std::assert_matches!(alice.chat.take_requests()[..], [Request::Cancel { .. }]);
}

#[test]
fn a_block_declines_mail_and_cancels_what_waits() {
    let (mut alice, mut bob) = apart();
    bob.execute(dm("alice", "unsent"));
    bob.chat.take_requests();
    bob.call(|chat, cx| chat.block("alice", cx));
    std::assert_matches!(bob.chat.take_requests()[..], [Request::Cancel { .. }]);
    alice.execute(dm("bob", "hi"));
    assert_eq!(carry(&mut alice, &mut bob).shown(), []);
    assert_eq!(carry(&mut bob, &mut alice).states(), [Delivery::Failed]);
}

#[test]
fn only_the_receiver_acknowledges_and_only_contacts_write() {
    let (mut alice, mut bob) = apart();
    let carol = Harness::new(
        Chat::new(&[3; 32], "carol"),
        Peer(3),
        NOW,
        Config::default(),
    );
    alice.execute(dm("bob", "hi"));
    let requests = alice.chat.take_requests();
    assert_eq!(deliver(requests.clone(), key(&carol), &mut bob).shown(), []);
    deliver(requests, key(&alice), &mut bob);
    add(&mut alice, &carol);
    let forged = deliver(bob.chat.take_requests(), key(&carol), &mut alice);
    assert_eq!((forged.states(), forged.dropped.len()), (vec![], 1));
}

#[test]
fn a_message_that_the_service_rejects_is_offered_again() {
    let (mut alice, mut bob) = apart();
    alice.execute(dm("bob", "hi"));
    let [Request::Send { to, entry, .. }] = alice.chat.take_requests()[..] else {
        panic!("one message is expected");
    };
    alice.chat.on_mail_rejected(entry.unwrap(), to);
    alice.wait(30);
    assert_eq!(carry(&mut alice, &mut bob).shown(), [("alice", "hi")]);
}

#[test]
fn only_the_own_announcement_of_a_user_who_was_written_to_names_a_correspondent() {
    let (mut alice, mut bob) = together();
    let announced = bob.receive(1, "TYPE: PING\nUSER_ID: eve@10.0.0.1\nLOOKING: 1\n\n");
    let profile = announced.sent("PROFILE")[0];
    let host = "10.0.0.2";
    let greeting = bob.execute(dm("alice", "hi"));
    bob.exchange(&mut alice, greeting);
    let text = "to all".to_owned();
    alice.execute(Command::Post { text });
    assert_eq!(alice.chat.correspondent(profile, host), None);

    alice.execute(dm("bob", "hi"));
    assert_eq!(alice.chat.correspondent(profile, host), Some(key(&bob)));
    assert_eq!(alice.chat.correspondent(profile, "10.0.0.3"), None);
    let forged = profile.clone().with("USER_ID", "bob@10.0.0.3");
    assert_eq!(alice.chat.correspondent(&forged, "10.0.0.3"), None);
    alice.call(|chat, cx| chat.block("bob", cx));
    assert_eq!(alice.chat.correspondent(profile, host), None);
}
