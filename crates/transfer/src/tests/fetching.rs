//! Tests the effects of a single fetch.

mod bans;

use core::time::Duration;

use peerglass_core::{Peer, Protocol};

use super::bench::{A, B, Bench, want};
use super::{leaf, node};
use crate::{Cid, Event, FetchError, Timer, WantKind};

#[test]
fn the_root_is_wanted_as_block_from_one_source_and_as_have_from_the_others() {
    let mut bench = Bench::new();
    bench.fetch(node(0), &[A, B]);
    assert_eq!(bench.wants(), [(A, 'B', node(0)), (B, 'H', node(0))]);
    assert_eq!(bench.steps(), ["ask", "probe"]);
    let full = bench.messages().all(|it| it.full);
    assert!(full, "the first list replaces what the peer may remember");
}

#[test]
fn a_block_that_arrived_is_cancelled_at_the_others_and_looked_up_for_its_links() {
    let mut bench = Bench::new();
    let operation = bench.fetch(node(0), &[A, B]);
    bench.block(A, node(0));
    assert_eq!(bench.wants(), [(B, 'C', node(0))]);
    assert_eq!(
        bench.events(),
        [
            Event::Arrived {
                operation,
                cid: node(0),
                size: 1000,
                from: A
            },
            Event::Lookup { cid: node(0) }
        ]
    );
    bench.local(node(0), &[leaf(1), leaf(2)]);
    assert_eq!(
        bench.events(),
        [
            Event::Lookup { cid: leaf(1) },
            Event::Lookup { cid: leaf(2) }
        ]
    );
}

#[test]
fn a_block_that_a_clients_lookup_finds_just_before_its_report_counts_as_received() {
    let mut bench = Bench::new();
    bench.fetch(leaf(0), &[A]);
    bench.list(B, false, vec![want(leaf(0), WantKind::Have, 1)]);
    bench.local(leaf(0), &[]);
    bench.block(A, leaf(0));
    let is_received = |it: &Event| matches!(it, Event::Done { summary, .. } if summary.blocks == 1);
    assert!(bench.events().iter().any(is_received));
}

#[test]
fn dont_have_moves_the_want_to_the_next_source() {
    let mut bench = Bench::new();
    bench.fetch(node(0), &[A, B]);
    bench.presence(A, node(0), false);
    assert_eq!(bench.wants(), [(A, 'H', node(0)), (B, 'B', node(0))]);
    bench.presence(B, node(0), false);
    assert_eq!(bench.wants(), [(B, 'H', node(0))], "nobody is left to ask");
    bench.presence(A, node(0), true);
    assert_eq!(bench.wants(), [(A, 'B', node(0))], "it has it now");
}

#[test]
fn a_source_that_refuses_a_block_after_its_have_is_not_believed_again() {
    let mut bench = Bench::new();
    bench.fetch(node(0), &[A]);
    bench.presence(A, node(0), false);
    bench.presence(A, node(0), true);
    bench.presence(A, node(0), false);
    assert_eq!(bench.wants(), [(A, 'C', node(0))]);
    bench.presence(A, node(0), true);
    assert_eq!(bench.wants(), []);
}

#[test]
fn a_late_answer_moves_the_want_and_is_still_welcome() {
    let mut bench = Bench::new();
    bench.fetch(node(0), &[A, B]);
    bench.now += Duration::from_secs(20);
    bench.act(|transfer, cx| transfer.on_timer(Timer::Answer(A), cx));
    assert_eq!(bench.wants(), [(A, 'C', node(0)), (B, 'B', node(0))]);
    bench.block(A, node(0));
    assert_eq!(bench.wants(), [(B, 'C', node(0))]);
    bench.block(B, node(0));
    assert!(
        bench.steps().contains(&"duplicate"),
        "the other's comes too late, which is no offence: {:?}",
        bench.steps()
    );
}

#[test]
fn when_the_last_source_is_late_too_the_first_is_asked_again_at_once() {
    let mut bench = Bench::new();
    bench.fetch(node(0), &[A, B]);
    for (late, next) in [(A, B), (B, A)] {
        bench.now += Duration::from_secs(60);
        bench.act(|transfer, cx| transfer.on_timer(Timer::Answer(late), cx));
        assert!(
            bench.wants().contains(&(next, 'B', node(0))),
            "{late} was late: {:?}",
            bench.wants()
        );
    }
}

#[test]
fn a_timer_that_is_early_or_of_a_peer_unknown_does_nothing() {
    let mut bench = Bench::new();
    bench.fetch(node(0), &[A, B]);
    for timer in [
        Timer::Answer(A),
        Timer::Answer(Peer(77)),
        Timer::Fetch(1),
        Timer::Fetch(99),
    ] {
        bench.act(|transfer, cx| transfer.on_timer(timer, cx));
        assert!(bench.effects.is_empty(), "{timer:?}");
    }
}

#[test]
fn a_source_that_cannot_be_reached_is_replaced_and_asked_again_when_found_again() {
    let mut bench = Bench::new();
    let operation = bench.fetch(node(0), &[A]);
    bench.act(|transfer, cx| transfer.on_unreachable(A, cx));
    assert_eq!(bench.wants(), []);
    bench.act(|transfer, cx| transfer.sources(operation, &[B], true, cx));
    assert_eq!(bench.wants(), [(B, 'B', node(0))]);
    bench.act(|transfer, cx| transfer.on_unreachable(B, cx));
    bench.act(|transfer, cx| transfer.sources(operation, &[A], true, cx));
    assert_eq!(bench.wants(), [(A, 'B', node(0))]);
}

#[test]
fn sixteen_dont_haves_in_a_row_drop_a_source() {
    let mut bench = Bench::new();
    let leaves: Vec<Cid> = (0..20).map(leaf).collect();
    bench.fetch(node(0), &[A]);
    bench.block(A, node(0));
    bench.local(node(0), &leaves);
    bench.missing(&leaves[..16]);
    let mut dropped = 0;
    for cid in &leaves[..16] {
        bench.presence(A, *cid, false);
        dropped += bench
            .steps()
            .iter()
            .filter(|step| **step == "drop_source")
            .count();
    }
    assert_eq!(dropped, 1);

    // The source may have restarted and still be reading its files, so it is asked again.
    bench.now += 2 * bench.config.retry;
    bench.act(|transfer, cx| transfer.on_timer(Timer::Fetch(1), cx));
    let again: Vec<_> = leaves[..16].iter().map(|cid| (A, 'H', *cid)).collect();
    let asked = bench.wants();
    assert!(again.iter().all(|want| asked.contains(want)), "{asked:?}");
    bench.presence(A, leaves[0], true);
    assert!(bench.wants().contains(&(A, 'B', leaves[0])));
}

#[test]
fn wants_wait_briefly_for_pending_lookups() {
    let mut bench = Bench::new();
    let leaves: Vec<Cid> = (0..4).map(leaf).collect();
    bench.fetch(node(0), &[A]);
    bench.block(A, node(0));
    bench.local(node(0), &leaves);
    bench.missing(&leaves[..2]);
    assert_eq!(
        bench.wants(),
        [],
        "two more lookups are under way, which may add to the message"
    );
    bench.act(|transfer, cx| transfer.on_timer(Timer::Flush, cx));
    assert_eq!(bench.wants(), [(A, 'B', leaf(0)), (A, 'B', leaf(1))]);
    bench.missing(&leaves[2..3]);
    assert_eq!(bench.wants(), []);
    bench.missing(&leaves[3..]);
    assert_eq!(
        bench.wants(),
        [(A, 'B', leaf(2)), (A, 'B', leaf(3))],
        "none is under way any more"
    );
}

#[test]
fn cancelling_takes_every_want_back() {
    let mut bench = Bench::new();
    let operation = bench.fetch(node(0), &[A, B]);
    bench.act(|transfer, cx| transfer.cancel(operation, cx));
    assert_eq!(bench.wants(), [(A, 'C', node(0)), (B, 'C', node(0))]);
    assert_eq!(
        (bench.transfer.fetches(), bench.transfer.in_flight()),
        (0, 0)
    );
    let mut held = Vec::new();
    bench.transfer.peers(&mut |peer| held.push(peer));
    assert_eq!(held, [], "no handle is kept");
}

#[test]
fn a_block_that_another_fetch_wants_too_is_kept_when_one_is_cancelled() {
    let mut bench = Bench::new();
    let first = bench.fetch(node(0), &[A]);
    bench.act(|transfer, cx| transfer.fetch(node(0), &[B], cx));
    bench.act(|transfer, cx| transfer.cancel(first, cx));
    assert_eq!(bench.transfer.in_flight(), 1);
    bench.block(A, node(0));
    assert_eq!(
        bench.events().len(),
        2,
        "it is still told as arrived, and looked up: {:?}",
        bench.events()
    );
}

#[test]
fn a_block_stored_meanwhile_is_not_waited_for() {
    let mut bench = Bench::new();
    bench.fetch(leaf(0), &[A]);
    bench.local(leaf(0), &[]);
    assert_eq!(bench.wants(), [(A, 'C', leaf(0))]);
    std::assert_matches!(bench.events()[..], [Event::Done { .. }]);
}

#[test]
fn a_block_that_arrived_and_is_not_in_the_store_ends_the_fetch_with_advice() {
    let mut bench = Bench::new();
    bench.fetch(node(0), &[A]);
    bench.block(A, node(0));
    for _ in 0..2 {
        bench.missing(&[node(0)]);
        assert_eq!(
            bench.events(),
            [Event::Lookup { cid: node(0) }],
            "a lookup from before the arrival may have crossed it"
        );
    }
    bench.missing(&[node(0)]);
    std::assert_matches!(bench.failure(), FetchError::NotKept { .. });
}

#[test]
fn a_hostile_dag_is_refused() {
    let mut bench = Bench::new();
    bench.config.links = 3;
    bench.config.depth = 1;
    bench.fetch(node(0), &[A]);
    bench.local(node(0), &[leaf(1), leaf(2), leaf(3), leaf(4)]);
    std::assert_matches!(bench.failure(), FetchError::TooManyLinks { .. });
    bench.fetch(node(0), &[A]);
    bench.local(node(0), &[node(1)]);
    bench.local(node(1), &[node(2)]);
    std::assert_matches!(bench.failure(), FetchError::TooDeep { limit: 1 });
}

#[test]
fn fetches_beyond_the_bound_are_refused_at_once() {
    let mut bench = Bench::new();
    bench.config.fetches = 1;
    bench.fetch(node(0), &[A]);
    bench.act(|transfer, cx| transfer.fetch(node(1), &[A], cx));
    std::assert_matches!(bench.failure(), FetchError::Busy { limit: 1 });
}

#[test]
fn a_neighbour_is_asked_whether_it_has_the_root_and_for_the_block_only_then() {
    let mut bench = Bench::new();
    bench.fetch(node(0), &[]);
    bench.act(|transfer, cx| transfer.neighbours(&[A, B], cx));
    assert_eq!(bench.wants(), [(A, 'H', node(0)), (B, 'H', node(0))]);
    bench.presence(A, node(0), false);
    assert_eq!(bench.wants(), []);
    bench.presence(B, node(0), true);
    assert_eq!(bench.wants(), [(B, 'B', node(0))]);
    bench.block(B, node(0));
    std::assert_matches!(bench.events()[..], [Event::Arrived { from: B, .. }, ..]);
}

#[test]
fn a_confined_fetch_asks_only_the_neighbours_that_are_admitted_to_it() {
    let mut bench = Bench::new();
    let confined = bench.fetch(node(0), &[]);
    bench.act(|transfer, _| transfer.confine(confined));
    let open = bench.fetch(node(1), &[]);
    bench.act(|transfer, cx| transfer.neighbours(&[A], cx));
    assert_eq!(bench.wants(), [(A, 'H', node(1))]);
    bench.act(|transfer, cx| transfer.admit(open, B, cx));
    assert_eq!(bench.wants(), [(B, 'H', node(1))]);
    bench.act(|transfer, cx| transfer.admit(confined, B, cx));
    assert_eq!(bench.wants(), [(B, 'H', node(0))]);
}

#[test]
fn sources_replace_neighbours_that_lack_the_content() {
    let mut bench = Bench::new();
    bench.config.sources = 2;
    let operation = bench.fetch(node(0), &[]);
    bench.act(|transfer, cx| transfer.neighbours(&[A, B, Peer(3)], cx));
    assert_eq!(bench.wants().len(), 2);
    bench.presence(A, node(0), false);
    bench.presence(B, node(0), false);
    bench.act(|transfer, cx| transfer.sources(operation, &[Peer(4)], true, cx));
    assert!(bench.wants().contains(&(Peer(4), 'B', node(0))));
    let mut bench = Bench::new();
    bench.fetch(node(0), &[]);
    bench.act(|transfer, cx| transfer.neighbours(&[A], cx));
    bench.presence(A, node(0), false);
    bench.now += bench.config.patience_alone;
    bench.act(|transfer, cx| transfer.on_timer(Timer::Fetch(1), cx));
    assert_eq!(bench.failure(), FetchError::NoSources);
}

#[test]
fn a_neighbour_that_lacked_the_content_is_asked_again_later() {
    let mut bench = Bench::new();
    bench.fetch(node(0), &[]);
    bench.act(|transfer, cx| transfer.neighbours(&[A], cx));
    for _ in 0..2 * bench.config.misses {
        bench.presence(A, node(0), false);
        bench.config.patience_alone = Duration::from_secs(1 << 20);
        bench.config.patience = Duration::from_secs(1 << 20);
        bench.now += 2 * bench.config.retry_max;
        bench.act(|transfer, cx| transfer.on_timer(Timer::Fetch(1), cx));
        assert_eq!(bench.wants(), [(A, 'H', node(0))]);
    }
}

#[test]
fn one_block_is_fetched_without_what_it_links_to() {
    let mut bench = Bench::new();
    let operation = bench.act(|transfer, cx| transfer.fetch_block(node(0), &[A], cx));
    bench.missing(&[node(0)]);
    assert_eq!(bench.wants(), [(A, 'B', node(0))]);
    bench.block(A, node(0));
    bench.local(node(0), &[leaf(1), leaf(2)]);
    let done =
        |event: &Event| matches!(event, Event::Done { operation: of, .. } if *of == operation);
    std::assert_matches!(&bench.events()[..], [event] if done(event));
}

#[test]
fn a_fetch_without_sources_searches_again_when_it_is_told_to() {
    for (sources, searches) in [(&[][..], 1), (&[A], 0)] {
        let mut bench = Bench::new();
        bench.fetch(node(0), sources);
        bench.act(|transfer, cx| transfer.search_again(cx));
        let is_search = |it: &&Event| matches!(it, Event::WantSources { .. });
        assert_eq!(bench.events().iter().filter(is_search).count(), searches);
    }
}
