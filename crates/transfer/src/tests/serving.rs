//! Tests the effects of a serving peer, and its limits under hostile clients.

use std::collections::BTreeSet;

use peerglass_core::{Peer, Protocol};
use proptest::prelude::*;

use super::bench::{A, B, Bench, want};
use super::leaf;
use crate::wire::Signal;
use crate::{Message, Timer, Want, WantKind};

fn block(n: u32) -> Want {
    want(leaf(n), WantKind::Block, 1)
}

fn cancel(n: u32) -> Want {
    Want {
        cancel: true,
        ..block(n)
    }
}

#[test]
fn a_single_member_is_a_taker_until_it_has_answered_each_have() {
    let mut bench = Bench::new();
    let have = |n| want(leaf(n), WantKind::Have, Signal::Member.want_priority(1));
    bench.list(A, true, vec![have(1), have(2)]);
    bench.found(leaf(1), Some(1 << 20));
    bench.found(leaf(2), Some(1 << 20));
    assert_eq!(bench.presences().len(), 2);
    for n in [2, 1] {
        assert!(bench.transfer.takers(bench.now).eq([A]));
        bench.list(A, false, vec![cancel(n)]);
    }
    assert_eq!(bench.transfer.takers(bench.now).count(), 0);
}

#[test]
fn wants_are_looked_up_once_for_all_clients_and_answered_to_each() {
    let mut bench = Bench::new();
    bench.list(A, true, vec![block(1)]);
    assert_eq!(bench.lookups(), [leaf(1)]);
    bench.list(B, true, vec![want(leaf(1), WantKind::Have, 1)]);
    assert_eq!(bench.lookups(), []);
    bench.found(leaf(1), Some(5000));
    assert_eq!(bench.blocks(), [(A, leaf(1))]);
    assert_eq!(bench.presences(), [(B, leaf(1), true)]);
    assert_eq!(bench.transfer.client_wants(), 0);
    assert_eq!(bench.transfer.ledger().account(A).unwrap().bytes_sent, 5000);
}

#[test]
fn a_want_have_of_a_small_block_is_answered_with_the_block() {
    let mut bench = Bench::new();
    for (size, given) in [(1024, 1), (1025, 0)] {
        bench.list(A, true, vec![want(leaf(1), WantKind::Have, 1)]);
        bench.found(leaf(1), Some(size));
        assert_eq!(bench.blocks().len(), given);
    }
}

#[test]
fn a_missing_block_gets_a_dont_have_on_request_and_is_served_on_arrival() {
    let mut bench = Bench::new();
    bench.list(
        A,
        true,
        vec![Want {
            send_dont_have: false,
            ..block(1)
        }],
    );
    bench.list(B, true, vec![block(1)]);
    bench.found(leaf(1), None);
    assert_eq!(bench.presences(), [(B, leaf(1), false)]);
    bench.found(leaf(1), Some(5000));
    let mut blocks = bench.blocks();
    blocks.sort();
    assert_eq!(blocks, [(A, leaf(1)), (B, leaf(1))]);
}

#[test]
fn a_new_share_satisfies_earlier_wants() {
    let mut bench = Bench::new();
    bench.list(A, true, vec![block(1), block(2)]);
    bench.found(leaf(1), None);
    bench.found(leaf(2), None);
    bench.act(|transfer, cx| transfer.look_again(cx));
    assert_eq!(bench.lookups(), [leaf(1), leaf(2)]);
    bench.found(leaf(1), None);
    bench.found(leaf(2), Some(10));
    assert_eq!(bench.blocks(), [(A, leaf(2))]);
    assert_eq!(bench.presences(), [], "refused only once");
}

#[test]
fn a_fetched_block_is_forwarded_to_waiting_clients() {
    let mut bench = Bench::new();
    bench.list(A, true, vec![block(1)]);
    bench.found(leaf(1), None);
    bench.fetch(leaf(1), &[B]);
    bench.block(B, leaf(1));
    assert_eq!(bench.blocks(), [(A, leaf(1))]);
}

#[test]
fn higher_priorities_are_looked_up_first() {
    let mut bench = Bench::new();
    let wants = [(1, 1), (2, 9), (3, 5)].map(|(n, it)| want(leaf(n), WantKind::Block, it));
    bench.list(A, true, wants.to_vec());
    assert_eq!(bench.lookups(), [leaf(2), leaf(3), leaf(1)]);
}

#[test]
fn cancels_and_full_lists_take_wants_off() {
    let mut bench = Bench::new();
    bench.list(A, true, vec![block(1), block(2), block(3)]);
    bench.list(A, false, vec![cancel(1), cancel(99)]);
    assert_eq!(bench.transfer.wantlist_len(A), 2);
    bench.list(A, true, vec![block(4)]);
    assert_eq!(bench.transfer.wantlist_len(A), 1);
    bench.found(leaf(2), Some(10));
    assert_eq!(bench.blocks(), []);
    bench.act(|transfer, cx| transfer.on_unreachable(A, cx));
    assert_eq!(bench.transfer.client_wants(), 0);
}

#[test]
fn the_last_entry_for_a_block_wins() {
    let mut bench = Bench::new();
    bench.list(A, false, vec![block(1), cancel(1), cancel(2), block(2)]);
    assert_eq!(
        (bench.lookups(), bench.transfer.wantlist_len(A)),
        (vec![leaf(2)], 1)
    );
}

#[test]
fn large_blocks_go_one_a_message_and_small_ones_together() {
    let mut bench = Bench::new();
    bench.config.outstanding_bytes = Some(1);
    bench.list(A, true, (0..40).map(block).collect());
    bench.found(leaf(0), Some(100_000));
    for n in 1..40 {
        bench.found(leaf(n), Some(if n < 30 { 1000 } else { 50_000 }));
        assert_eq!(bench.blocks(), [], "the first block is under way");
    }
    bench.config.outstanding_bytes = Some(u64::MAX);
    bench.act(|transfer, cx| transfer.written(A, 100_000, cx));
    let counts = Vec::from_iter(bench.messages().map(|it| it.blocks.len()));
    assert_eq!(counts.iter().sum::<usize>(), 39);
    assert!(counts.len() <= 12 + 1, "{counts:?}");
    let fits = |it: &Message| it.blocks.len() == 1 || it.block_bytes() <= 16 << 10;
    assert!(bench.messages().all(fits));
}

#[test]
fn with_reports_of_what_was_written_cancels_and_priorities_reach_what_is_queued() {
    let mut bench = Bench::new();
    bench.config.outstanding_bytes = Some(1000);
    let wants = (0..4).map(|n| want(leaf(n), WantKind::Block, n as i32));
    bench.list(A, true, wants.collect());
    for n in 0..4 {
        bench.found(leaf(n), Some(1000));
    }
    bench.list(A, false, vec![cancel(2)]);
    let mut order = Vec::new();
    for _ in 0..3 {
        bench.act(|transfer, cx| transfer.written(A, 1000, cx));
        order.extend(bench.blocks());
    }
    assert_eq!(order, [(A, leaf(3)), (A, leaf(1))]);
}

#[test]
fn a_block_that_is_still_being_written_is_sent_again_only_for_a_new_wantlist() {
    for (written, full, copies) in [(0, false, 0), (1000, false, 1), (0, true, 1)] {
        let mut bench = Bench::new();
        bench.config.outstanding_bytes = Some(5000);
        bench.list(A, true, vec![block(0), block(1)]);
        bench.found(leaf(0), Some(1000));
        bench.found(leaf(1), Some(1000));
        bench.act(|transfer, cx| transfer.written(A, written, cx));
        bench.list(A, false, vec![cancel(0)]);
        bench.list(A, full, vec![block(0)]);
        bench.found(leaf(0), Some(1000));
        assert_eq!(bench.blocks().len(), copies, "{written} {full}");
    }
}

#[test]
fn thousands_of_wants_stay_bounded_and_what_does_not_fit_is_refused() {
    let mut bench = Bench::new();
    bench.list(A, false, (0..5000).map(block).collect());
    assert_eq!(bench.transfer.wantlist_len(A), bench.config.wantlist);
    assert_eq!(bench.lookups().len(), bench.config.serve_lookups);
    let mut refused = bench.presences().len();
    bench.act(|transfer, cx| transfer.on_timer(Timer::Flush, cx));
    refused += bench.presences().len();
    assert_eq!(refused, 5000 - bench.config.wantlist);
}

#[test]
fn wanting_the_same_over_and_over_asks_the_driver_once() {
    let mut bench = Bench::new();
    let mut lookups = 0;
    for _ in 0..1000 {
        bench.list(A, false, vec![block(1), cancel(1), block(1)]);
        lookups += bench.lookups().len();
    }
    assert_eq!((lookups, bench.transfer.client_wants()), (1, 1));
}

#[test]
fn clients_beyond_the_bounds_are_refused() {
    let mut bench = Bench::new();
    bench.config.clients = 2;
    bench.config.wantlists = 3;
    for peer in 1..=3 {
        bench.list(Peer(peer), true, vec![block(peer), block(peer + 10)]);
    }
    assert_eq!(bench.transfer.client_wants(), 3);
}

proptest! {
    /// For any client input, the wantlists and pending lookups stay within their limits, and no
    /// want remains once all clients are gone.
    #[test]
    fn hostile_wantlists_stay_bounded(messages in proptest::collection::vec(
        (0u32..6, any::<bool>(), proptest::collection::vec((0u32..30, any::<bool>(), any::<bool>(), any::<i32>()), 0..40), any::<Option<u16>>()), 1..60))
    {
        let mut bench = Bench::new();
        (bench.config.wantlist, bench.config.wantlists, bench.config.clients, bench.config.serve_lookups) = (10, 25, 4, 5);
        let mut pending = BTreeSet::new();
        for (from, full, wants, size) in messages {
            let wants = wants.into_iter().map(|(n, have, cancel, priority)| {
                let kind = if have { WantKind::Have } else { WantKind::Block };
                Want { cid: leaf(n), priority, kind, cancel, send_dont_have: n % 2 == 0 }
            });
            bench.list(Peer(from), full, wants.collect());
            for cid in bench.lookups() {
                prop_assert!(pending.insert(cid), "asked twice at once");
            }
            prop_assert!(pending.len() <= 5);
            prop_assert!(bench.transfer.client_wants() <= 25);
            prop_assert!(bench.transfer.wantlist_len(Peer(from)) <= 10);
            if let Some(cid) = pending.pop_first() {
                bench.found(cid, size.map(u32::from));
                for cid in bench.lookups() {
                    prop_assert!(pending.insert(cid));
                }
            }
        }
        for peer in 0..6 {
            bench.act(|transfer, cx| transfer.on_unreachable(Peer(peer), cx));
        }
        prop_assert_eq!(bench.transfer.client_wants(), 0);
    }
}
