//! Tests which blocks are accepted, which are duplicates, and which count against their sender.

use super::*;

#[test]
fn blocks_requested_before_a_disconnect_may_still_arrive() {
    let mut bench = Bench::new();
    bench.fetch(node(0), &[A, B]);
    bench.act(|transfer, cx| transfer.on_source_lost(A, cx));
    assert!(bench.wants().contains(&(B, 'B', node(0))));
    bench.block(B, node(0));
    for _ in 0..2 * bench.config.strikes {
        bench.block(A, node(0));
        assert_eq!(bench.steps(), ["duplicate"]);
    }
}

#[test]
fn a_block_that_was_once_wanted_is_no_offence_however_late_or_often_it_comes() {
    let mut bench = Bench::new();
    let cancelled = bench.fetch(leaf(0), &[A]);
    bench.act(|transfer, cx| transfer.cancel(cancelled, cx));
    for number in 1..2000 {
        bench.fetch(leaf(number), &[A]);
        bench.block(A, leaf(number));
    }
    bench.fetch(node(0), &[A]);
    for number in [0, 1, 1999].repeat(200) {
        bench.block(A, leaf(number));
        assert_eq!((bench.events(), bench.wants()), (vec![], vec![]));
    }
    assert_eq!(bench.transfer.ledger().total().unasked, 0);
}

#[test]
fn a_want_on_hold_is_not_sent_once_its_block_has_come() {
    let mut bench = Bench::new();
    bench.fetch(node(0), &[A]);
    bench.block(A, node(0));
    bench.local(node(0), &[leaf(1), leaf(2)]);
    bench.missing(&[leaf(1)]);
    bench.block(A, leaf(1));
    let mut wants = bench.wants();
    bench.act(|transfer, cx| transfer.on_timer(Timer::Flush, cx));
    wants.extend(bench.wants());
    assert_eq!(wants, [(A, 'C', leaf(1))]);
}

#[test]
fn duplicates_lower_the_rank_of_a_source_until_the_penalty_decays() {
    for (wait, first) in [(0, B), (60, A)] {
        let mut bench = Bench::new();
        bench.fetch(node(0), &[A, B]);
        bench.block(A, node(0));
        (0..1000).for_each(|_| bench.block(A, node(0)));
        bench.now += Duration::from_secs(wait);
        bench.local(node(0), &[leaf(1)]);
        bench.block(B, node(0));
        bench.missing(&[leaf(1)]);
        assert_eq!(bench.wants(), [(first, 'B', leaf(1))]);
    }
}

#[test]
fn the_only_full_source_is_kept_however_often_it_is_late() {
    for (sources, is_dropped) in [(&[A][..], false), (&[A, B], true)] {
        let mut bench = Bench::new();
        bench.fetch(leaf(0), sources);
        let mut dropped = 0;
        for source in sources.repeat(10) {
            bench.now += Duration::from_secs(3600);
            bench.act(|transfer, cx| transfer.on_timer(Timer::Answer(source), cx));
            dropped += usize::from(bench.steps().contains(&"drop_source"));
        }
        assert_eq!(dropped, usize::from(is_dropped));
        assert!(bench.transfer.asked(&leaf(0)).is_some());
    }
}

#[test]
fn a_want_answered_with_a_wrong_block_moves_to_the_next_source() {
    let mut bench = Bench::new();
    bench.fetch(node(0), &[A, B]);
    bench.block(A, leaf(666));
    assert_eq!(bench.wants(), [(A, 'C', node(0)), (B, 'B', node(0))]);
    bench.block(A, leaf(667));
    assert_eq!(bench.events(), []);
    bench.block(A, leaf(668));
    std::assert_matches!(bench.events()[..], [Event::Misbehaved { peer: A, .. }]);
}

#[test]
fn unsolicited_blocks_of_unknown_peers_are_ignored_up_to_a_limit() {
    let mut bench = Bench::new();
    bench.fetch(node(0), &[A]);
    for n in 0..200 {
        bench.block(Peer(50), leaf(1 + n));
        let reported = bench
            .events()
            .iter()
            .any(|event| matches!(event, Event::Misbehaved { peer: Peer(50), .. }));
        assert_eq!(reported, n + 1 == bench.config.unasked);
        assert_eq!(bench.wants(), []);
    }
}

#[test]
fn a_wanted_block_counts_only_from_a_peer_that_was_told_of_the_want() {
    let mut bench = Bench::new();
    bench.fetch(leaf(0), &[A]);
    bench.block(B, leaf(0));
    assert!(bench.transfer.is_wanted(&leaf(0)));
    assert_eq!(bench.transfer.ledger().total().unasked, 0);
    bench.act(|transfer, cx| transfer.on_source_lost(A, cx));
    bench.block(A, leaf(0));
    std::assert_matches!(bench.events()[..], [.., Event::Done { .. }]);
}
