//! No message passes to or from a blocked peer, and groups still agree on their members.

use peerglass_chat::{Chat, Command, Config, Delivery, Event};

use crate::groups::{invite, remove};
use crate::world::{Harness, NOW, dm, join};

/// Returns alice, who has created a group with bob and an absent carol, and bob.
fn tea() -> (Harness, Harness) {
    let mut alice = Harness::at(NOW, Config::default());
    let (mut bob, _) = join(&mut alice, Chat::new(&[5; 32], "bob"), 5);
    join(&mut alice, Chat::new(&[6; 32], "carol"), 6);
    let sent = alice.execute(invite(&["bob", "carol"]));
    alice.exchange(&mut bob, sent);
    (alice, bob)
}

fn is_alone_with_alice(bob: &mut Harness) -> bool {
    let groups = vec![("tea".to_owned(), vec!["alice".to_owned()])];
    bob.execute(Command::Groups).events == [Event::Groups(groups)]
}

#[test]
fn a_blocked_creator_still_removes_a_member() {
    let (mut alice, mut bob) = tea();
    bob.call(|chat, cx| chat.block("alice", cx));
    let sent = alice.execute(remove(Some("carol")));
    alice.exchange(&mut bob, sent);
    assert!(is_alone_with_alice(&mut bob));
}

#[test]
fn a_member_who_has_missed_a_removal_learns_of_it_on_meeting_the_creator() {
    for is_blocked in [false, true] {
        let (mut alice, mut bob) = tea();
        if is_blocked {
            alice.call(|chat, cx| chat.block("bob", cx));
        }
        alice.execute(remove(Some("carol")));
        alice.wait_days(8);
        bob.wait_days(8);
        alice.restart();
        assert!(!is_alone_with_alice(&mut bob));
        alice.call(|chat, cx| chat.unblock("bob", cx));
        let sent = bob.restart();
        bob.exchange(&mut alice, sent);
        assert!(is_alone_with_alice(&mut bob));
    }
}

#[test]
fn nothing_passes_either_way_until_the_block_ends_also_after_a_restart() {
    let mut alice = Harness::at(NOW, Config::default());
    let (mut bob, _) = join(&mut alice, Chat::new(&[5; 32], "bob"), 5);
    let group = "tea".to_owned();
    let names = vec!["bob".to_owned()];
    let invite = Command::Invite { group, names };
    alice.execute(invite.clone());
    let blocks = alice.call(|chat, cx| chat.block("bob", cx));
    assert_eq!(blocks.states(), [Delivery::Failed], "what waited for him");
    alice.restart();

    let group = "tea".to_owned();
    let text = || "hi".to_owned();
    let in_group = Command::Group {
        group,
        text: text(),
    };
    for command in [dm("bob", "hi"), Command::Post { text: text() }, in_group] {
        assert_eq!(alice.execute(command).sent, []);
    }
    let sent = bob.execute(dm("alice", "hello?"));
    let [there, here] = bob.exchange(&mut alice, sent);
    assert_eq!(here.events, []);
    assert_eq!(there.states(), [Delivery::Sent, Delivery::Failed]);

    let unblocks = alice.call(|chat, cx| chat.unblock("bob", cx));
    alice.exchange(&mut bob, unblocks);
    let sent = alice.execute(dm("bob", "sorry"));
    assert_eq!(
        alice.exchange(&mut bob, sent)[1].shown(),
        [("alice", "sorry")]
    );
    assert!(
        alice
            .call(|chat, cx| chat.unblock("bob", cx))
            .refusal()
            .is_some()
    );
}

#[test]
fn another_program_stays_blocked_when_the_peer_table_overflows() {
    let config = Config {
        people: 2,
        ..Config::default()
    };
    let mut alice = Harness::at(NOW, config);
    let ping = |at: u32| format!("TYPE: PING\nUSER_ID: u{at}@10.0.0.{at}\n\n");
    alice.receive(5, &ping(5));
    alice.call(|chat, cx| chat.block("u5", cx));
    for at in 6..9 {
        alice.receive(at, &ping(at));
    }
    alice.wait(1_000);
    let effects = alice.receive(5, &ping(5));
    assert_eq!(effects.dropped, ["its sender is blocked"]);
    assert!(effects.sent.is_empty() && effects.events.is_empty());
}

#[test]
fn blocking_an_impostor_gives_the_name_back_to_the_friend() {
    let mut alice = Harness::at(NOW, Config::default());
    let (mut bob, _) = join(&mut alice, Chat::new(&[5; 32], "bob"), 5);
    let (impostor, _) = join(&mut alice, Chat::new(&[6; 32], "bob"), 6);
    assert!(alice.execute(dm("bob", "hi")).refusal().is_some());
    let name = format!("bob#{}", impostor.chat.fingerprint());
    alice.call(|chat, cx| chat.block(&name, cx));
    let sent = alice.execute(dm("bob", "hi"));
    assert_eq!(alice.exchange(&mut bob, sent)[1].shown(), [("alice", "hi")]);
    let Event::People(people) = alice.execute(Command::People).events.remove(0) else {
        panic!("no list");
    };
    for contact in &people {
        let details = alice.chat.details(contact);
        let is_impostor = details.fingerprint == Some(impostor.chat.fingerprint());
        assert_eq!(details.is_blocked, is_impostor);
        assert_eq!(contact.label == "bob", !is_impostor);
    }
}
