//! Clocks that are wrong or corrected, and the time at which a message was written.

use core::time::Duration;

use peerglass_chat::{Chat, Command, Config, Event};
use peerglass_core::{Peer, Protocol, Time};

use crate::world::{Harness, NOW, dm, join};

const HOUR: u64 = 3_600;

/// Returns alice, and a bob whom she has met and whose clock shows `secs`.
fn pair(secs: u64) -> (Harness, Harness) {
    let mut alice = Harness::at(NOW, Config::default());
    let mut bob = Harness::new(Chat::new(&[5; 32], "bob"), Peer(5), secs, Config::default());
    let start = bob.call(|chat, cx| chat.start(cx));
    bob.exchange(&mut alice, start);
    (alice, bob)
}

#[test]
fn a_peer_that_restarts_with_an_earlier_clock_is_heard_at_its_new_address() {
    for says_goodbye in [true, false] {
        let (mut alice, mut bob) = pair(NOW + 2 * HOUR);
        if says_goodbye {
            let leaves = bob.execute(Command::Leave);
            bob.exchange(&mut alice, leaves);
        }
        let saved = bob.saved;
        let mut bob = Harness::new(bob.chat, Peer(6), NOW, Config::default());
        bob.saved = saved;
        let start = bob.restart();
        bob.exchange(&mut alice, start);
        let sent = bob.execute(dm("alice", "after"));
        assert_eq!(
            bob.exchange(&mut alice, sent)[1].shown(),
            [("bob", "after")]
        );
        assert_eq!(alice.execute(dm("bob", "good")).sent[0].0, Peer(6));
    }
}

#[test]
fn two_clocks_that_are_set_back_at_once_are_both_accepted() {
    let (mut alice, mut bob) = pair(NOW);
    alice.now = Time::from_secs(NOW - 2 * HOUR);
    bob.now = Time::from_secs(NOW - 5 * HOUR);
    let announces = bob.execute(Command::Announce);
    bob.exchange(&mut alice, announces);
    let sent = bob.execute(dm("alice", "one"));
    assert_eq!(bob.exchange(&mut alice, sent)[1].shown(), [("bob", "one")]);
    let sent = alice.execute(dm("bob", "two"));
    assert_eq!(
        alice.exchange(&mut bob, sent)[1].shown(),
        [("alice", "two")]
    );
}

#[test]
fn a_replayed_announcement_and_its_echo_revive_no_old_message() {
    let (mut alice, mut bob) = pair(NOW + HOUR);
    bob.now = Time::from_secs(NOW);
    let announces = bob.execute(Command::Announce);
    let mut recorded = bob.exchange(&mut alice, announces)[0].sent.clone();
    assert!(recorded.iter().any(|(_, one)| one.get("ECHO").is_some()));
    recorded.extend(bob.execute(dm("alice", "never delivered")).sent);
    for peer in [&mut alice, &mut bob] {
        peer.now += Duration::from_secs(30 * 24 * HOUR);
    }
    let announces = bob.execute(Command::Announce);
    bob.exchange(&mut alice, announces);
    for (_, message) in recorded {
        let effects = alice.call(|chat, cx| chat.on_message(Peer(5), message, cx));
        assert_eq!(effects.shown(), []);
    }
}

#[test]
fn a_message_that_waited_is_dated_when_it_was_written_by_the_readers_clock() {
    for clock in [NOW - 5 * HOUR, NOW, NOW + 5 * HOUR] {
        let (mut alice, mut bob) = pair(clock);
        bob.execute(dm("alice", "lunch in ten minutes"));
        for peer in [&mut alice, &mut bob] {
            peer.now += Duration::from_secs(72 * HOUR);
        }
        let start = alice.restart();
        let [effects, _] = alice.exchange(&mut bob, start);
        let at = effects.events.iter().find_map(|event| match event {
            Event::Said { entry, .. } => Some(entry.at),
            _ => None,
        });
        assert_eq!(at, Some(NOW));
    }
}

#[test]
fn a_newcomer_is_announced_once() {
    let mut alice = Harness::at(NOW, Config::default());
    let (_, effects) = join(&mut alice, Chat::new(&[5; 32], "bob"), 5);
    std::assert_matches!(effects.events[..], [Event::Here(_)], "{effects:?}");
}
