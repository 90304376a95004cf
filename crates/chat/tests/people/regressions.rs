//! One test for each bug of an older LSNP program, which the test's comment describes. The two that
//! concern sockets are with the driver's tests.

use core::time::Duration;

use peerglass_chat::lines::Style;
use peerglass_chat::{Chat, Command, Config, Delivery, Event, Message, Picture};
use peerglass_core::{Peer, Time};
use proptest::prelude::*;

use crate::world::{Effects, Harness, ME, NOW, dm, execute, run, user, world, world_on};

fn harness() -> Harness {
    Harness::at(NOW, Config::default())
}

fn discovery(user: &str, port: &str, id: &str) -> String {
    format!("TYPE:PEER_DISCOVERY\nUSER_ID:{user}\nPORT:{port}\nTIMESTAMP:1\nMESSAGE_ID:{id}\n\n")
}

fn here(effects: &Effects) -> usize {
    let here = effects
        .events
        .iter()
        .filter(|event| matches!(event, Event::Here(_)));
    here.count()
}

/// Two of the older programs answer each other for ever.
#[test]
fn answers_are_not_answered() {
    let mut harness = harness();
    let mut exchanged = 0;
    for round in 0..20 {
        // The older program announces itself, and answers every message with another announcement.
        let mut waiting = 1;
        while waiting > 0 && exchanged < 1_000 {
            exchanged += 1;
            waiting -= 1;
            let id = format!("{round}-{exchanged}");
            let effects = harness.receive(7, &discovery("zoe@10.0.0.7", "8000", &id));
            waiting += effects.sent("PEER_DISCOVERY").len();
        }
        harness.wait(30);
    }
    assert!(exchanged <= 40, "{exchanged} in ten minutes");
}

/// Our peers send two announcements in 30 seconds, and one reply to each newcomer.
#[test]
fn ten_minutes_of_presence_cost_next_to_nothing() {
    let mut sim = world(5, 1, 0.0, 0.0);
    run(&mut sim, 600);
    let sent = |kind| sim.totals().message(kind).sent;
    // In the simulator a broadcast is one message to each of the four others.
    let announced = (sent("PING") + sent("PEER_DISCOVERY")) / 4;
    assert!(announced <= 2 * 5 * 20, "{announced} announcements");
    assert!(
        sent("PROFILE") <= 5 * 4 + 5 * 4,
        "{} profiles",
        sent("PROFILE")
    );
}

/// A scanner that has exited is not listed as present, and both its ports are answered.
#[test]
fn a_scanner_is_not_listed_as_a_person() {
    let config = Config {
        hosts: std::sync::Arc::new(peerglass_chat::hosts::Simulated { each: 10 }),
        ..Config::default()
    };
    let mut harness = Harness::at(NOW, config);
    // Peers 10 to 19 are on one machine, 10.0.0.1, with ports from 8000 on.
    let scan = discovery("scanner@10.0.0.1", "8009", "scan123");
    let effects = harness.receive(13, &scan);
    let to: Vec<Peer> = effects.sent.iter().map(|(to, _)| *to).collect();
    assert_eq!(to, [Peer(19), Peer(13)]);
    assert_eq!(here(&effects) + here(&harness.receive(13, &scan)), 0);
    assert_eq!(
        here(&harness.receive(13, &discovery("scanner@10.0.0.1", "8009", "more"))),
        1
    );
}

/// Any datagram that named a user changed that user's address to its source.
#[test]
fn a_spoofed_name_changes_no_address() {
    let config = Config {
        hosts: std::sync::Arc::new(peerglass_chat::hosts::Simulated { each: 10 }),
        ..Config::default()
    };
    let mut harness = Harness::at(NOW, config);
    let ping = "TYPE: PING\nUSER_ID: bob@10.0.0.2\n\n";
    harness.receive(20, ping);
    assert_eq!(
        harness.receive(35, ping).dropped,
        ["its sender is on another machine"]
    );
    // Another program on bob's own machine.
    harness.receive(21, ping);
    assert_eq!(
        harness.execute(dm("bob", "hi")).sent.last().unwrap().0,
        Peer(20)
    );
    // Bob was started again, and has another port.
    harness.wait(200);
    harness.receive(22, ping);
    assert_eq!(
        harness.execute(dm("bob", "hi")).sent.last().unwrap().0,
        Peer(22)
    );
}

/// Two people of one name on one machine ignored each other.
#[test]
fn two_of_one_name_on_one_machine_are_two_people() {
    let mut sim = world_on(&["alice", "alice", "bob"], 3);
    run(&mut sim, 2);
    let labels = |who: u32| {
        let here = user(&sim, who)
            .events
            .iter()
            .filter_map(|event| match event {
                Event::Here(contact) => Some(contact.label.clone()),
                _ => None,
            });
        here.collect::<std::collections::BTreeSet<_>>()
    };
    assert!(labels(0).iter().any(|label| label.starts_with("alice")));
    let two = labels(2);
    let marked = two
        .iter()
        .find(|label| label.starts_with("alice#"))
        .unwrap()
        .clone();
    execute(&mut sim, 2, dm("alice", "which of you?"));
    execute(&mut sim, 2, dm(&marked, "you"));
    run(&mut sim, 2);
    let refused = |event: &Event| matches!(event, Event::Refused { why } if why.contains('#'));
    assert!(
        user(&sim, 2).events.iter().any(refused),
        "it is asked which is meant"
    );
    let received = user(&sim, 0).received().count() + user(&sim, 1).received().count();
    assert_eq!(received, 1);
}

/// The others' lists of peers held no addresses.
#[test]
fn a_peer_list_has_addresses() {
    let mut harness = harness();
    harness.receive(5, "TYPE: PING\nUSER_ID: bob@10.0.0.5\n\n");
    let effects = harness.receive(7, "TYPE:PEER_LIST_REQUEST\nFROM:zoe@10.0.0.7\n\n");
    let answer = effects.sent("PEER_LIST_RESPONSE")[0];
    assert!(answer.get("PEERS").unwrap().contains("\"bob@10.0.0.5\""));
    assert!(
        answer
            .get("ADDRS")
            .unwrap()
            .contains("\"bob@10.0.0.5\": \"10.0.0.5:8000\"")
    );
}

/// Departures were not announced, so departed peers stayed listed for five minutes.
#[test]
fn a_departure_is_sent_twice_and_reported_once() {
    let mut sim = world(2, 4, 0.0, 0.0);
    run(&mut sim, 2);
    execute(&mut sim, 1, Command::Leave);
    run(&mut sim, 1);
    assert_eq!(sim.totals().message("REVOKE").sent, 2);
    let gone = |event: &&Event| matches!(event, Event::Gone(_));
    assert_eq!(user(&sim, 0).events.iter().filter(gone).count(), 1);
}

/// A message counted as sent when the socket had taken it.
#[test]
fn a_message_whose_acknowledgement_is_missing_has_failed_after_eight_seconds() {
    let mut harness = harness();
    harness.receive(5, "TYPE: PING\nUSER_ID: bob@10.0.0.5\n\n");
    let first = harness.execute(dm("bob", "do you acknowledge?"));
    let id = first.sent("DM")[0].get("MESSAGE_ID").unwrap();
    harness.receive(5, &format!("TYPE: ACK\nMESSAGE_ID: {id}\n\n"));
    harness.execute(dm("bob", "hi"));
    let early = harness.wait(7);
    assert_eq!(early.sent("DM").len(), 3, "three times more");
    assert_eq!(early.states(), []);
    assert_eq!(harness.wait(1).states(), [Delivery::Failed]);
    assert_eq!(harness.wait(3_600).sent("DM").len(), 0);
}

proptest! {
    /// A line break in a text forged its sender, because the last value of a key won.
    #[test]
    fn a_line_break_cannot_forge_a_sender(text in "(.|\n|\r|FROM: ?eve@10.0.0.9){0,40}") {
        let mut harness = harness();
        harness.receive(5, "TYPE: PING\nUSER_ID: bob@10.0.0.5\n\n");
        let effects = harness.execute(dm("bob", text.clone()));
        match effects.sent("DM")[..] {
            [] => prop_assert!(effects.refusal().is_some(), "neither sent nor refused"),
            [message] => {
                let (read, _) = Message::parse(&message.encode()).unwrap();
                prop_assert_eq!(read.get("FROM"), Some("alice@10.0.0.1"));
                prop_assert_eq!(read.get("CONTENT"), message.get("CONTENT"));
            }
            _ => prop_assert!(false, "one message for one text"),
        }
    }
}

/// Other programs read `TYPE: POST` as the type `" POST"`, so they are sent no spaces.
#[test]
fn programs_that_do_not_trim_are_answered_without_spaces() {
    let effects = harness().receive(7, &discovery("zoe@10.0.0.7", "8000", "1"));
    assert!(
        effects
            .sent("PEER_DISCOVERY")
            .iter()
            .all(|message| message.style == Style::Tight)
    );
}

/// A picture too large for a datagram was reported as sent.
#[test]
fn a_picture_that_is_too_large_is_refused_before_it_is_sent() {
    let picture = |length: usize| {
        let bytes = vec![7; length].into();
        Command::Picture(Picture {
            kind: "image/png".into(),
            bytes,
        })
    };
    let mut harness = harness();
    harness.receive(5, "TYPE: PING\nUSER_ID: bob@10.0.0.5\n\n");
    let effects = harness.execute(picture(20_481));
    assert!(effects.sent.is_empty() && matches!(effects.events[..], [Event::Refused { .. }]));
    let shown = harness.execute(picture(20_480));
    let largest = shown
        .sent
        .iter()
        .map(|(_, message)| message.encode().len())
        .max()
        .unwrap();
    assert!((27_308..65_507).contains(&largest), "{largest} bytes");
}

/// A non-numeric port caused an error only after the address had been stored.
#[test]
fn an_invalid_port_changes_nothing() {
    let mut harness = harness();
    for port in ["abc", "", "0", "70000"] {
        let before = harness.chat.clone();
        let effects = harness.receive(7, &discovery("zoe@10.0.0.7", port, "1"));
        assert!(
            effects.sent.is_empty() && effects.dropped.len() == 1,
            "{port}"
        );
        assert_eq!(format!("{before:?}"), format!("{:?}", harness.chat));
    }
}

/// Timeouts were checked only every 30 seconds, and any peer's datagram reset them.
#[test]
fn the_idle_timeout_is_exact_despite_other_traffic() {
    let config = Config {
        hosts: std::sync::Arc::new(peerglass_chat::hosts::Simulated { each: 10 }),
        ..Config::default()
    };
    let mut harness = Harness::at(NOW, config);
    let ping = "TYPE: PING\nUSER_ID: bob@10.0.0.2\n\n";
    harness.receive(20, ping);
    for _ in 0..29 {
        harness.wait(30);
        harness.receive(35, ping);
    }
    let gone = |effects: Effects| {
        effects
            .events
            .iter()
            .any(|event| matches!(event, Event::Gone(_)))
    };
    assert!(!gone(harness.wait(29)));
    assert!(gone(harness.wait(1)));
}

/// A signed message cannot be replayed from another address, or much later.
#[test]
fn a_signed_message_cannot_be_used_by_others() {
    let mut harness = harness();
    let mut bob = Chat::new(&[5; 32], "bob");
    let config = Config {
        lan: vec![ME],
        ..Config::default()
    };
    let mut rng = peerglass_core::Rng::new(5);
    let now = Time::from_secs(NOW);
    let mut say = |run: &mut dyn FnMut(&mut Chat, &mut peerglass_core::Cx<'_, Chat>)| {
        let mut outcome = peerglass_core::Outcome::<Chat>::default();
        let known = peerglass_core::PeerKeys::derived(1);
        let mut cx = peerglass_core::Cx::new(now, Peer(5), &config, known, &mut rng, &mut outcome);
        run(&mut bob, &mut cx);
        let sent = outcome
            .effects
            .into_iter()
            .filter_map(|effect| match effect {
                peerglass_core::Effect::Send { message, .. } => Some(message),
                _ => None,
            });
        sent.map(|message| String::from_utf8(message.encode()).unwrap())
            .collect::<Vec<_>>()
    };
    use peerglass_core::Protocol;
    let mut start = say(&mut |chat, cx| chat.start(cx)).into_iter();
    let profile = start.find(|text| text.contains("PROFILE")).unwrap();
    let effects = harness.receive(5, &profile);
    let mine = String::from_utf8(effects.sent("PROFILE")[0].encode()).unwrap();
    let (mine, _) = Message::parse(mine.as_bytes()).unwrap();
    say(&mut |chat, cx| chat.on_message(ME, mine.clone(), cx));
    let sealed = say(&mut |chat, cx| chat.on_command(dm("alice", "for you"), cx)).remove(0);
    assert!(!sealed.contains("for you") && sealed.contains("ENC: "));

    assert_eq!(
        harness.receive(6, &sealed).dropped,
        ["its sender is on another machine"]
    );
    let changed = sealed.replace("TYPE: DM", "TYPE: POST");
    assert_eq!(
        harness.receive(5, &changed).dropped,
        ["its signature is wrong"]
    );
    assert_eq!(harness.receive(5, &sealed).shown(), [("bob", "for you")]);
    assert_eq!(
        harness.receive(5, &sealed).shown(),
        [],
        "it is there already"
    );
    let unsigned = "TYPE: DM\nFROM: bob@10.0.0.5\nTO: alice@10.0.0.1\nCONTENT: trust me\n\
                    TIMESTAMP: 1728938400\nMESSAGE_ID: 9\nTOKEN: bob@10.0.0.5|1728942000|chat\n\n";
    let said = harness.receive(5, unsigned);
    assert_eq!(
        said.shown(),
        [("bob@10.0.0.5", "trust me")],
        "it is not taken for his"
    );
    harness.now += Duration::from_secs(10 * 24 * 3600);
    assert_eq!(
        harness.receive(5, &sealed).dropped,
        ["its token has expired"]
    );
}
