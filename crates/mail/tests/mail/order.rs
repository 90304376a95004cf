//! Gaps in a sender's messages: when they are waited for, and when they are skipped.

use core::time::Duration;

use peerglass_mail::{Command, Event, Id, Refusal, State};

use crate::pair::{ALICE, BOB, DAY, Pair, START};
use crate::world::key;

/// Sends a message whose first transmission is lost, and returns its id.
fn lose(pair: &mut Pair, text: &'static str) -> Id {
    pair.machines[ALICE].is_muted = true;
    pair.send_text(text);
    pair.machines[ALICE].is_muted = false;
    match pair.machines[ALICE].app.events.last() {
        Some(Event::Progress { id, .. }) => *id,
        other => panic!("{other:?}"),
    }
}

/// Returns peers of which bob has "two" and lacks "one", whose id is returned too.
fn gap() -> (Pair, Id) {
    let mut pair = Pair::new();
    pair.request();
    pair.run(1);
    let id = lose(&mut pair, "one");
    pair.send_text("two");
    pair.settle();
    (pair, id)
}

fn received(pair: &Pair) -> String {
    pair.machines[BOB].app.received().join(" ")
}

#[test]
fn a_gap_outlasts_an_outage_restarts_a_clock_step_and_a_full_inbox() {
    let (mut pair, _) = gap();
    pair.config.room = "two".len();
    pair.machines[ALICE].is_muted = true;
    pair.run(300);
    pair.machines[BOB].clock += DAY * 10;
    pair.call(BOB, |mail, cx| mail.clock_stepped(DAY * 10, cx));
    pair.restart(ALICE, START + DAY);
    pair.restart(BOB, START + DAY * 11);
    pair.run(300);
    pair.machines[ALICE].is_muted = false;
    pair.run(120);
    assert_eq!(received(&pair), "one two");
}

#[test]
fn a_gap_is_skipped_without_the_sender_when_its_message_has_expired() {
    let (mut pair, _) = gap();
    pair.machines[ALICE].is_muted = true;
    pair.restart(BOB, START + DAY * 7 - Duration::from_secs(100));
    pair.run(100);
    assert_eq!(received(&pair), "");
    pair.run(100);
    assert_eq!(received(&pair), "two");
}

#[test]
fn the_sender_confirms_the_gap_of_a_cancelled_message() {
    let (mut pair, id) = gap();
    pair.command(ALICE, Command::Cancel { to: key(1), id });
    pair.run(31);
    assert_eq!(received(&pair), "two");
}

#[test]
fn a_message_larger_than_the_inbox_is_refused_and_blocks_no_other() {
    let mut pair = Pair::new();
    pair.send_text("three");
    // The peers share their settings, and the outbox has taken it by now.
    pair.config.room = "two".len();
    pair.run(1);
    let last = pair.machines[ALICE].app.events.last();
    let refused = State::Refused(Refusal::TooLong);
    std::assert_matches!(last, Some(Event::Progress { state, .. }) if *state == refused);
    pair.send_text("two");
    pair.config.room = 0;
    pair.run(1);
    assert_eq!(received(&pair), "");
    pair.config.room = "two".len();
    pair.run(10);
    assert_eq!(received(&pair), "two");
}

#[test]
fn a_later_message_closes_a_gap_without_overtaking() {
    let (mut pair, id) = gap();
    pair.command(ALICE, Command::Cancel { to: key(1), id });
    pair.send_text("three");
    pair.settle();
    assert_eq!(received(&pair), "two three");
}
