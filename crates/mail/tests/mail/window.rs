//! The number of unacknowledged messages follows the path.

use core::time::Duration;

use peerglass_core::{Peer, Protocol};

use crate::pair::{ALICE, BOB, Pair};

/// The short messages that fit into the window of an unknown path.
const FIRST_WINDOW: usize = 64;

/// Queues 200 messages, and returns how many frames leave while none arrives.
fn burst(pair: &mut Pair, text: &'static str) -> usize {
    pair.machines[ALICE].is_muted = true;
    pair.machines[ALICE].sent.clear();
    (0..200).for_each(|_| pair.say(text));
    pair.step(10, Duration::from_millis(1));
    pair.machines[ALICE].sent.len()
}

fn after_prompt_acknowledgements() -> Pair {
    let mut pair = Pair::new();
    (0..200).for_each(|_| pair.say("short"));
    pair.step(30, Duration::from_millis(1));
    pair
}

fn after_a_pause() -> Pair {
    let mut pair = after_prompt_acknowledgements();
    pair.run(1);
    pair
}

#[test]
fn the_window_widens_with_the_rate_and_starts_again_after_a_pause() {
    assert!(burst(&mut after_prompt_acknowledgements(), "short") >= 128);
    assert_eq!(burst(&mut after_a_pause(), "short"), FIRST_WINDOW);
}

#[test]
fn a_loss_halves_the_window() {
    let mut pair = after_a_pause();
    pair.machines[ALICE].is_muted = true;
    pair.say("lost");
    pair.machines[ALICE].is_muted = false;
    pair.say("short");
    pair.settle();
    pair.run(3);
    assert_eq!(burst(&mut pair, "short"), FIRST_WINDOW / 2);
}

#[test]
fn the_window_counts_the_bytes_of_messages_of_any_length() {
    for length in [750, 5_000, 16_000, 16_300, 17_000, 200_000] {
        let frames = burst(&mut after_a_pause(), "x".repeat(length).leak());
        assert!((32..48).contains(&frames), "{length} B: {frames}");
    }
}

#[test]
fn a_timeout_retransmits_only_the_reserve_and_the_rest_follows() {
    let mut pair = after_a_pause();
    burst(&mut pair, "short");
    pair.step(15, Duration::from_millis(100));
    assert_eq!(pair.machines[ALICE].sent.len(), FIRST_WINDOW + 20);
    pair.machines[ALICE].is_muted = false;
    pair.run(5);
    assert_eq!(pair.machines[BOB].person.letters().count(), 400);
}

/// Lets Bob's announcement come from a new address, and closes the old one.
fn change_path(pair: &mut Pair) {
    let frame = pair.machines[BOB].sent[0].clone();
    pair.call(ALICE, |mail, cx| {
        mail.on_message(Peer(7), frame, cx);
        mail.on_unreachable(Peer(1), cx);
    });
}

#[test]
fn another_path_starts_with_the_first_window() {
    let mut pair = after_prompt_acknowledgements();
    pair.machines[ALICE].is_muted = true;
    change_path(&mut pair);
    assert_eq!(burst(&mut pair, "short"), FIRST_WINDOW);
}

#[test]
fn only_the_first_window_moves_to_another_path() {
    let mut pair = after_prompt_acknowledgements();
    assert!(burst(&mut pair, "short") > FIRST_WINDOW);
    change_path(&mut pair);
    pair.machines[ALICE].sent.clear();
    pair.settle();
    assert_eq!(pair.machines[ALICE].sent.len(), FIRST_WINDOW);
}
