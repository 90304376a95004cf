//! A receiver in a large swarm batches its cancels.

use core::time::Duration;

use peerglass_core::{Effect, Peer, Protocol};

use super::bench::{A, B, Bench, want};
use super::{leaf, node};
use crate::session::operation;
use crate::wire::{Load, Signal};
use crate::{Message, Presence, Timer, Want, WantKind};

const MEMBERS: u32 = 24;
const SEEDER: Peer = Peer(MEMBERS + 1);

/// Returns a receiver of 20 leaves that has got leaf 0, and has just asked `A` for leaf 1.
fn receiver() -> Bench {
    let mut bench = Bench::new();
    let leaves = Vec::from_iter((0..20).map(leaf));
    let fetch = bench.act(|transfer, cx| transfer.fetch(node(0), &[], cx));
    bench.transfer.rarest_first(fetch);
    bench.local(node(0), &leaves);
    let wanted = |cid: &_| want(*cid, WantKind::Have, Signal::Member.want_priority(1));
    for peer in (1..=MEMBERS).map(Peer) {
        bench.list(peer, true, leaves[1..].iter().map(wanted).collect());
    }
    bench.act(|transfer, cx| transfer.neighbours(&[SEEDER], cx));
    bench.missing(&leaves);
    offer(&mut bench, SEEDER, 0);
    bench.now += Duration::from_millis(200);
    bench.block(SEEDER, leaf(0));
    bench.now += Duration::from_secs(10);
    bench.act(|transfer, cx| transfer.on_timer(Timer::Flush, cx));
    offer(&mut bench, A, 1);
    bench
}

fn offer(bench: &mut Bench, from: Peer, number: u32) {
    let cid = leaf(number);
    let message = Message {
        presences: vec![Presence { cid, have: true }],
        pending_bytes: Load::Busy.pending_bytes(),
        ..Message::default()
    };
    bench.act(|transfer, cx| transfer.on_message(from, message, cx));
}

/// Returns the number of peers at which the last input has cancelled a leaf.
fn cancels(bench: &Bench, number: u32) -> u32 {
    let wants = bench.wants().into_iter();
    wants
        .filter(|it| (it.1, it.2) == ('C', leaf(number)))
        .count() as u32
}

#[test]
fn a_seeder_gets_each_cancel_at_once_and_a_member_several_in_one_message() {
    let mut bench = receiver();
    assert_eq!(bench.wants(), [(A, 'B', leaf(1)), (SEEDER, 'C', leaf(1))]);
    offer(&mut bench, A, 2);
    assert_eq!(bench.messages().count(), 2);
    offer(&mut bench, A, 3);
    assert_eq!(bench.messages().count() as u32, MEMBERS + 1);
    assert_eq!(
        [1, 2, 3].map(|it| cancels(&bench, it)),
        [MEMBERS - 1, MEMBERS - 1, MEMBERS]
    );
}

#[test]
fn an_offer_of_a_block_that_is_on_its_way_is_declined_at_once() {
    let mut bench = receiver();
    offer(&mut bench, B, 1);
    assert_eq!(bench.wants(), [(B, 'C', leaf(1))]);
}

#[test]
fn a_request_carries_the_delayed_cancels() {
    let mut bench = receiver();
    offer(&mut bench, B, 2);
    assert_eq!(bench.wants()[..2], [(B, 'C', leaf(1)), (B, 'B', leaf(2))]);
}

#[test]
fn delayed_cancels_leave_at_their_deadline_or_when_the_fetch_ends() {
    let mut bench = receiver();
    let delay = bench.effects.iter().find_map(|effect| match effect {
        Effect::Wake {
            delay,
            timer: Timer::Flush,
        } => Some(*delay),
        _ => None,
    });
    bench.now += delay.unwrap();
    bench.act(|transfer, cx| transfer.on_timer(Timer::Flush, cx));
    assert_eq!(cancels(&bench, 1), MEMBERS - 1);

    let mut bench = receiver();
    bench.act(|transfer, cx| transfer.cancel(operation(1), cx));
    assert_eq!(cancels(&bench, 1), MEMBERS);
}

#[test]
fn a_delayed_cancel_does_not_withdraw_a_newer_want() {
    let mut bench = receiver();
    bench.act(|transfer, cx| transfer.on_unreachable(A, cx));
    assert!(bench.wants().contains(&(B, 'H', leaf(1))));
    assert_eq!(cancels(&bench, 1), 0);
    bench.now += Duration::from_secs(10);
    bench.act(|transfer, cx| transfer.on_timer(Timer::Flush, cx));
    assert_eq!(bench.wants(), []);
}

/// Returns a receiver whose driver is writing a large block for `B`, which `B` may have cancelled.
fn uploading(cancel: bool) -> Bench {
    let mut bench = receiver();
    bench.config.outstanding_bytes = Some(256 << 10);
    let stored = want(leaf(100), WantKind::Block, 1);
    bench.list(B, false, vec![stored]);
    bench.found(stored.cid, Some(1 << 20));
    assert_eq!(bench.blocks(), [(B, stored.cid)]);
    if cancel {
        bench.list(B, false, vec![Want { cancel, ..stored }]);
    }
    bench
}

#[test]
fn a_request_does_not_queue_behind_an_upload_that_was_cancelled_too_late() {
    let mut bench = uploading(true);
    offer(&mut bench, B, 2);
    assert_eq!(bench.wants(), []);
    offer(&mut bench, Peer(3), 2);
    assert!(bench.wants().contains(&(Peer(3), 'B', leaf(2))));
}

#[test]
fn a_request_leaves_as_soon_as_the_cancelled_upload_is_written() {
    let mut bench = uploading(true);
    offer(&mut bench, B, 2);
    bench.act(|transfer, cx| transfer.written(B, 1 << 20, cx));
    assert!(bench.wants().contains(&(B, 'B', leaf(2))));
}

#[test]
fn a_download_in_the_other_direction_holds_up_no_request() {
    let mut bench = uploading(false);
    offer(&mut bench, B, 2);
    assert!(bench.wants().contains(&(B, 'B', leaf(2))));
}

#[test]
fn a_much_faster_member_gets_its_cancel_at_once() {
    let mut bench = receiver();
    let [fast, equal, taker] = [3, 4, 5].map(Peer);
    // Our own upload takes a second.
    let stored = want(leaf(100), WantKind::Have, Signal::Member.want_priority(1));
    bench.list(taker, false, vec![stored]);
    bench.found(stored.cid, Some(1 << 20));
    let kind = WantKind::Block;
    bench.list(taker, false, vec![Want { kind, ..stored }]);
    bench.found(stored.cid, Some(1 << 20));
    bench.now += Duration::from_secs(1);
    let signal = |signal: Signal| Want {
        cancel: true,
        priority: signal.cancel_priority(),
        ..stored
    };
    bench.list(taker, false, vec![signal(Signal::Received)]);
    for (peer, millis) in [(fast, 100), (equal, 1_000)] {
        let time = Signal::UploadTime(Duration::from_millis(millis));
        bench.list(peer, false, vec![signal(time)]);
    }
    offer(&mut bench, B, 2);
    let is_cancelled = |peer| bench.wants().contains(&(peer, 'C', leaf(2)));
    assert_eq!([fast, equal].map(is_cancelled), [true, false]);
}
