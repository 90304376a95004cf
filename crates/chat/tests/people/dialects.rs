//! The LSNP dialects of other programs, with a sample datagram of each.

use peerglass_chat::lines::{Flaw, Lines, Oddity, Style};
use peerglass_chat::{Command, Config, Delivery, Event, Kind, Message};
use peerglass_core::codec::{Codec, SimulatedPeers};
use proptest::prelude::*;

use crate::world::{Harness, NOW, dm};

fn harness() -> Harness {
    Harness::at(NOW, Config::default())
}

#[test]
fn a_message_of_the_rfc_is_shown_and_acknowledged() {
    let mut harness = harness();
    let effects = harness.receive(
        5,
        "TYPE: DM\nFROM: bob@10.0.0.5\nTO: alice@10.0.0.1\nCONTENT: Hi: at 10:30?\n\
         TIMESTAMP: 1728938390\nMESSAGE_ID: f83d2b1c\nTOKEN: bob@10.0.0.5|1728942100|chat\n\n",
    );
    assert_eq!(effects.shown(), [("bob", "Hi: at 10:30?")]);
    let ack = effects.sent("ACK")[0];
    assert_eq!(
        (ack.get("MESSAGE_ID"), ack.get("STATUS")),
        (Some("f83d2b1c"), Some("RECEIVED"))
    );
    assert!(effects.sent("ACK").len() == 1 && ack.encode().ends_with(b"\n\n"));
}

#[test]
fn line_ends_spaces_and_case_are_parsed_leniently() {
    for (text, style) in [
        ("TYPE: PING\nUSER_ID: bob@10.0.0.5\n\n", Style::Spaced),
        ("TYPE:PING\nUSER_ID:bob@10.0.0.5\n", Style::Tight),
        ("TYPE: PING\r\nUSER_ID: bob@10.0.0.5\r\n\r\n", Style::Spaced),
        ("TYPE: PING\nUSER_ID: bob@10.0.0.5\n\n\n", Style::Spaced),
        ("type:PING\nuser_id:\tbob@10.0.0.5", Style::Tight),
        (
            "USER_ID: bob@10.0.0.5\nno colon here\nTYPE: PING\n\n",
            Style::Spaced,
        ),
    ] {
        let (message, _) = Message::parse(text.as_bytes()).unwrap();
        assert_eq!(message.kind, Kind::Ping, "{text:?}");
        assert_eq!(message.get("USER_ID"), Some("bob@10.0.0.5"), "{text:?}");
        assert_eq!(message.style, style, "{text:?}");
    }
}

#[test]
fn malformed_datagrams_are_classified() {
    let long = format!("TYPE: DM\nCONTENT: {}\n\n", "x".repeat(40_000));
    let many = format!("TYPE: DM\n{}\n", "A: b\n".repeat(70));
    for (bytes, flaw) in [
        (&b"a:"[..], Flaw::Short),
        (b"TYPE: \xff\xff\n\n", Flaw::NoText),
        (b"CONTENT: hi\n\n", Flaw::NoType),
        (long.as_bytes(), Flaw::TooLong),
        (many.as_bytes(), Flaw::TooLong),
    ] {
        assert_eq!(Message::parse(bytes).unwrap_err(), flaw);
    }
    let twice = "TYPE: DM\nFROM: a@1\nFROM: b@2\n\nTYPE: POST\n\n";
    let (message, odd) = Message::parse(twice.as_bytes()).unwrap();
    assert_eq!(message.get("FROM"), Some("a@1"));
    assert_eq!(odd, [Oddity::Repeated, Oddity::Trailing]);
}

#[test]
fn each_is_answered_in_the_style_it_writes() {
    let mut harness = harness();
    harness.receive(
        5,
        "TYPE:PROFILE\nUSER_ID:bob@10.0.0.5\nDISPLAY_NAME:Bob\nSTATUS:\n\n",
    );
    harness.receive(
        6,
        "TYPE: PROFILE\nUSER_ID: carol@10.0.0.6\nDISPLAY_NAME: Carol\nSTATUS: \n\n",
    );
    let tight = harness.execute(dm("bob", "hi"));
    assert!(
        tight.sent("DM")[0]
            .encode()
            .starts_with(b"TYPE:DM\nFROM:alice@10.0.0.1\n")
    );
    let spaced = harness.execute(dm("carol", "hi"));
    assert!(
        spaced.sent("DM")[0]
            .encode()
            .starts_with(b"TYPE: DM\nFROM: alice@10.0.0.1\n")
    );
}

/// Covers fractional timestamps and expiries, a broadcast post, and the RFC's sample post, which
/// only its token dates.
#[test]
fn posts_of_other_programs_are_shown_and_can_be_liked() {
    let mut harness = harness();
    harness.receive(
        5,
        "TYPE: PROFILE\nUSER_ID: dave@10.0.0.5\nDISPLAY_NAME: Dave\nSTATUS: hi\n\n",
    );
    let decimals = "TYPE: POST\nUSER_ID: dave@10.0.0.5\nCONTENT: one\nTTL: 3600\n\
                    TIMESTAMP: 1728938391.25\nMESSAGE_ID: 1\n\
                    TOKEN: dave@10.0.0.5|1728941991.25|broadcast\n\n";
    assert_eq!(harness.receive(5, decimals).shown(), [("dave", "one")]);
    let like = |harness: &mut Harness| {
        let effects = harness.execute(Command::Like {
            which: "dave".into(),
            likes: true,
        });
        effects.sent("LIKE")[0]
            .get("POST_TIMESTAMP")
            .unwrap()
            .to_owned()
    };
    assert_eq!(like(&mut harness), "1728938391.25", "as he wrote it");
    let sample = "TYPE: POST\nUSER_ID: dave@10.0.0.5\nCONTENT: two\nTTL: 3600\nMESSAGE_ID: 2\n\
                  TOKEN: dave@10.0.0.5|1728941991|broadcast\n\n";
    assert_eq!(harness.receive(5, sample).shown(), [("dave", "two")]);
    assert_eq!(like(&mut harness), "1728938391");
}

#[test]
fn a_group_of_the_rfc_has_members_without_an_address() {
    let mut harness = harness();
    let effects = harness.receive(
        5,
        "TYPE: GROUP_CREATE\nFROM: bob@10.0.0.5\nGROUP_ID: tripbuds2025\nGROUP_NAME: Trip Buddies\n\
         MEMBERS: bob@10.0.0.5, alice@10.0.0.1,charlie@device888,\nTIMESTAMP: 1728938390\n\
         TOKEN: bob@10.0.0.5|1728942100|group\n\n",
    );
    assert_eq!(
        effects.shown(),
        [("bob", "added you to the group Trip Buddies")]
    );
    let groups = harness.execute(Command::Groups).events;
    let members = vec!["bob".to_owned(), "charlie@device888".to_owned()];
    assert_eq!(
        groups,
        [Event::Groups(vec![("tripbuds2025".into(), members)])]
    );
}

#[test]
fn a_peer_without_acks_gets_one_copy_that_stays_unconfirmed() {
    let mut harness = harness();
    for id in ["1", "2"] {
        let port =
            format!("TYPE:PEER_DISCOVERY\nUSER_ID:zoe@10.0.0.7\nPORT:8000\nMESSAGE_ID:{id}\n\n");
        harness.receive(7, &port);
    }
    let said = harness.execute(dm("zoe", "hi"));
    let events = said.events.iter().rev().find_map(|event| match event {
        Event::Delivery { delivery, .. } => Some(*delivery),
        _ => None,
    });
    assert_eq!(events, Some(Delivery::Unconfirmed));
    assert_eq!(harness.wait(20).sent("DM").len(), 0);
    let answer = "TYPE:DM\nFROM:zoe@10.0.0.7\nTO:alice@10.0.0.1\nCONTENT:hello\n\
                  TIMESTAMP:1728938400\nMESSAGE_ID:0123456789abcdef\n\n";
    assert_eq!(
        harness.receive(7, answer).shown(),
        [("zoe", "hello")],
        "without a token"
    );
}

#[test]
fn a_token_needs_the_right_user_scope_and_expiry() {
    let text = |token: &str| {
        format!(
            "TYPE: DM\nFROM: bob@10.0.0.5\nTO: alice@10.0.0.1\nCONTENT: hi\nTIMESTAMP: 1\n\
             MESSAGE_ID: {}\nTOKEN: {token}\n\n",
            token.len()
        )
    };
    let mut harness = harness();
    for (token, why) in [
        ("bob@10.0.0.5|1728930000|chat", "its token has expired"),
        (
            "bob@10.0.0.5|1728942100|game",
            "its token is for something else",
        ),
        (
            "eve@10.0.0.5|1728942100|chat",
            "its token is somebody else's",
        ),
        (
            "bob@10.0.0.5|9728942100|chat",
            "its token holds for too long",
        ),
        ("bob@10.0.0.5|soon|chat", "its token is malformed"),
    ] {
        let effects = harness.receive(5, &text(token));
        assert_eq!(effects.shown(), []);
        assert_eq!(effects.dropped, [why]);
    }
    let good = "bob@10.0.0.5|1728942100|chat";
    assert_eq!(
        harness
            .receive(5, &format!("TYPE: REVOKE\nTOKEN: {good}\n\n"))
            .dropped,
        [""; 0]
    );
    assert_eq!(
        harness.receive(5, &text(good)).dropped,
        ["its token was taken back"]
    );
}

proptest! {
    /// Any text that parses survives a round trip in both styles.
    #[test]
    fn any_text_is_read_without_panic_and_means_the_same_when_written_again(
        text in "(TYPE: ?(DM|PING|X)\r?\n)?([A-Z_]{0,9}:? ?[^\n]{0,20}\n){0,9}\n{0,3}.{0,9}",
        bytes: Vec<u8>,
    ) {
        let _ = Message::parse(&bytes);
        if let Ok((message, _)) = Message::parse(text.as_bytes()) {
            for style in [Style::Spaced, Style::Tight] {
                let (again, odd) = Lines::parse(&message.lines.encode(style)).map(|(l, _, o)| (l, o)).unwrap();
                prop_assert_eq!(&again, &message.lines);
                prop_assert_eq!(odd, []);
            }
            let mut wire = Vec::new();
            let codec = peerglass_chat::Wire;
            codec.encode(&message, &SimulatedPeers::default(), &mut wire);
            let read = codec.decode(&wire, &mut SimulatedPeers::default()).unwrap();
            prop_assert_eq!(read.lines, message.lines);
        }
    }
}
