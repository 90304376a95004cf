//! Group messages that arrive before their invitation, or before the message that they answer.

use peerglass_chat::{Chat, Command, Config, Delivery, Event};
use peerglass_core::{Peer, Protocol};

use crate::groups::{invite, receivers, remove, say};
use crate::world::{Harness, NOW, World, crash, dm, execute, restart, run, separate, user, world};

/// Alice has created a group of bob and carol, but cannot reach carol for a minute.
fn late_invitation() -> World {
    let mut sim = world(5, 1, 0.0, 0.0);
    run(&mut sim, 2);
    separate(&mut sim, 0, 2, 60);
    execute(&mut sim, 0, invite(&["bob", "carol"]));
    run(&mut sim, 1);
    sim
}

#[test]
fn a_held_message_blocks_nothing_survives_a_crash_and_is_delivered_only_once_shown() {
    let mut sim = late_invitation();
    execute(&mut sim, 1, say("early"));
    execute(&mut sim, 1, dm("carol", "later"));
    run(&mut sim, 5);
    let states = |sim: &World| {
        Vec::from_iter(user(sim, 1).events.iter().filter_map(|event| match event {
            Event::Delivery {
                number: 2,
                to,
                delivery,
            } if to == "carol" => Some(*delivery),
            _ => None,
        }))
    };
    assert_eq!(states(&sim), [Delivery::Sent, Delivery::Waiting]);
    assert_eq!(
        [receivers(&sim, "early"), receivers(&sim, "later")],
        [[0], [2]]
    );
    separate(&mut sim, 1, 2, 200);
    separate(&mut sim, 1, 0, 200);
    crash(&mut sim, 2);
    restart(&mut sim, 2);
    run(&mut sim, 150);
    assert_eq!(receivers(&sim, "early"), [0, 2]);
    run(&mut sim, 150);
    assert_eq!(states(&sim).last(), Some(&Delivery::Delivered));
}

#[test]
fn only_what_a_removed_member_wrote_as_a_member_arrives_late() {
    let mut sim = late_invitation();
    separate(&mut sim, 1, 2, 200);
    execute(&mut sim, 1, say("before"));
    run(&mut sim, 1);
    separate(&mut sim, 1, 0, 400);
    execute(&mut sim, 0, remove(Some("bob")));
    execute(&mut sim, 1, say("after"));
    run(&mut sim, 600);
    assert_eq!(receivers(&sim, "before"), [0, 2]);
    assert_eq!(receivers(&sim, "after"), [0u32; 0]);
}

#[test]
fn a_late_departure_does_not_remove_a_member_who_was_added_again() {
    let mut sim = late_invitation();
    separate(&mut sim, 1, 2, 200);
    execute(&mut sim, 1, remove(None));
    run(&mut sim, 1);
    execute(&mut sim, 0, invite(&["bob"]));
    run(&mut sim, 300);
    execute(&mut sim, 2, say("welcome back"));
    run(&mut sim, 1);
    assert_eq!(receivers(&sim, "welcome back"), [0, 1]);
}

#[test]
fn an_answer_follows_its_question_though_its_authors_clock_is_behind() {
    let mut alice = Harness::at(NOW, Config::default());
    let mut bob = Harness::new(
        Chat::new(&[2; 32], "bob"),
        Peer(2),
        NOW - 600,
        Config::default(),
    );
    let start = bob.call(|chat, cx| chat.start(cx));
    bob.exchange(&mut alice, start);
    for command in [invite(&["bob"]), say("pizza?")] {
        let sent = alice.execute(command);
        alice.exchange(&mut bob, sent);
    }
    let sent = bob.execute(say("yes"));
    bob.exchange(&mut alice, sent);
    alice.restart();
    let (with, word, most) = (None, None, 2);
    let events = alice.execute(Command::History { with, word, most }).events;
    let [Event::History(entries)] = &events[..] else {
        panic!("{events:?}");
    };
    assert_eq!([&entries[0].text, &entries[1].text], ["pizza?", "yes"]);
}

#[test]
fn the_readers_clock_does_not_reorder_messages_with_and_without_timestamps() {
    let mut alice = Harness::at(NOW + 100, Config::default());
    let mut receive = |at: u32, rest: String, second: u64| {
        let (user, written) = (format!("u{at}@10.0.0.{at}"), NOW + second);
        let trailer = format!("TIMESTAMP: {written}\nTOKEN: {user}|{}|group", NOW + 3_600);
        alice.receive(
            at,
            &format!("{rest}\nFROM: {user}\nGROUP_ID: tea\n{trailer}\n\n"),
        );
    };
    let members = "MEMBERS: alice@10.0.0.1,u6@10.0.0.6";
    receive(5, format!("TYPE: GROUP_CREATE\n{members}"), 0);
    let say = |text| format!("TYPE: GROUP_MESSAGE\nCONTENT: {text}");
    receive(5, say("pizza?"), 3);
    receive(
        6,
        format!("{}\nCLOCK: {}", say("yes"), (NOW + 6) * 1_000),
        6,
    );
    let (with, word, most) = (None, None, 2);
    let events = alice.execute(Command::History { with, word, most }).events;
    let [Event::History(entries)] = &events[..] else {
        panic!("{events:?}");
    };
    assert_eq!([&entries[0].text, &entries[1].text], ["pizza?", "yes"]);
}

#[test]
fn the_messages_of_other_programs_are_held_in_order_and_within_bounds() {
    let shown_after = |secs| {
        let patience = core::time::Duration::from_secs(100);
        let mut alice = Harness::at(
            NOW,
            Config {
                outbox: 30,
                patience,
                ..Config::default()
            },
        );
        let datagram = |user: &str, rest: &str| {
            let expiry = NOW + 3_600;
            format!("{rest}\nFROM: {user}\nGROUP_ID: tea\nTOKEN: {user}|{expiry}|group\n\n")
        };
        for number in [1, 2, 2, 3, 4] {
            let rest = format!("TYPE: GROUP_MESSAGE\nCONTENT: {number}\nMESSAGE_ID: {number}");
            let effects = alice.receive(6, &datagram("zoe@10.0.0.6", &rest));
            assert!(effects.shown().is_empty() && effects.sent("ACK").is_empty());
        }
        alice.wait(secs);
        let create = "TYPE: GROUP_CREATE\nMEMBERS: alice@10.0.0.1,zoe@10.0.0.6";
        let effects = alice.receive(5, &datagram("bob@10.0.0.5", create));
        String::from_iter(effects.shown()[1..].iter().map(|(_, text)| *text))
    };
    assert_eq!([shown_after(99), shown_after(101)], ["123", ""]);
}
