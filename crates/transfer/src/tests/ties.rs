//! The seed breaks ties between peers, whatever their numbers.

use peerglass_core::Peer;

use super::bench::{Bench, sent, want};
use super::leaf;
use crate::WantKind;
use crate::wire::Signal;

#[test]
fn equal_clients_are_equally_often_the_first_to_get_an_offer_a_have_or_a_block() {
    for (kind, signal) in [
        (WantKind::Have, Signal::Member),
        (WantKind::Have, Signal::None),
        (WantKind::Block, Signal::None),
    ] {
        let mut wins = [0; 4];
        for seed in 0..400 {
            let mut bench = Bench::new();
            bench.seed = seed;
            for peer in (1..=4).map(Peer) {
                bench.list(
                    peer,
                    true,
                    vec![want(leaf(0), kind, signal.want_priority(1))],
                );
            }
            bench.found(leaf(0), Some(1 << 20));
            let (first, _) = sent(&bench.effects, core::slice::from_ref).next().unwrap();
            wins[first.index() - 1] += 1;
        }
        // The standard deviation is 8.7.
        let is_even = wins.iter().all(|it| (65..135).contains(it));
        assert!(is_even, "{kind:?} {signal:?}: {wins:?}");
    }
}
