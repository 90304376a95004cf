//! Swarms on the test network, which has no streams and may lose messages.

use core::time::Duration;
use std::collections::BTreeSet;

use peerglass_core::{Peer, Time};
use proptest::prelude::*;

use super::net::{Fault, Net};
use super::{Dag, leaf};
use crate::{FetchError, RAW};

const RATE: u64 = 2_500_000;
const SEEDER: Peer = Peer(0);

/// Starts one seeder, and a receiver for each fault.
fn swarm(dag: &Dag, faults: &[Fault]) -> Net {
    let mut net = Net::new(dag);
    (net.swarms, net.reports_receiving) = (true, true);
    net.config.outstanding_bytes = Some(256 << 10);
    net.seeder(RATE);
    for fault in faults {
        let peer = net.add(RATE);
        net.host(peer).fault = *fault;
        net.fetch(peer, dag.root, &[SEEDER]);
    }
    net
}

fn seconds(net: &Net, receivers: usize) -> f64 {
    let took = net.hosts[1..=receivers].iter().map(|it| it.summary().took);
    took.max().unwrap().as_secs_f64()
}

#[test]
fn the_seeder_sends_each_block_once_before_it_repeats_one() {
    for receivers in [2, 5, 16] {
        let mut net = swarm(&Dag::file(40, 1 << 20, 100), &vec![Fault::None; receivers]);
        net.run(Duration::from_secs(600));
        let leaves = net.hosts[0].sent.iter().filter(|it| it.codec() == RAW);
        // A receiver may accept an offer of the second round before another accepts the last one.
        assert_eq!(BTreeSet::from_iter(leaves.take(40 + 2)).len(), 40);
        assert!(net.hosts[1..].iter().all(|it| it.done.len() == 1));
    }
}

/// The second receiver's wants are deferred, and one of them is offered in the same message.
#[test]
fn an_offer_beside_a_deferral_is_taken_at_once() {
    let mut net = swarm(&Dag::file(8, 1 << 20, 100), &[Fault::None; 2]);
    let one_block = Duration::from_secs_f64(f64::from(1 << 20) / RATE as f64);
    net.run(4 * one_block);
    assert!(net.hosts[2].arrived.contains(&(leaf(1), SEEDER)));
}

#[test]
fn a_single_receiver_gets_the_blocks_in_order_and_sends_no_more_than_outside_a_swarm() {
    let [member, other] = [true, false].map(|swarms| {
        let mut net = swarm(&Dag::file(300, 100_000, 100), &[Fault::None]);
        net.swarms = swarms;
        net.run(Duration::from_secs(600));
        let arrived = net.hosts[1].arrived.iter().map(|(cid, _)| *cid);
        assert!(
            arrived
                .filter(|cid| cid.codec() == RAW)
                .eq((0..300).map(leaf))
        );
        (net.hosts[1].messages, seconds(&net, 1))
    });
    assert_eq!(member, other);
}

#[test]
fn a_receiver_outside_a_swarm_counts_as_a_taker_for_a_while_after_its_last_want() {
    for swarms in [true, false] {
        let mut net = swarm(&Dag::file(4, 1 << 20, 100), &[Fault::None]);
        net.swarms = swarms;
        net.run(Duration::from_secs(10));
        assert_eq!(net.hosts[1].done.len(), 1);
        let takers = |now| net.hosts[0].transfer.takers(now).count();
        assert_eq!(takers(net.now), usize::from(!swarms));
        assert_eq!(takers(net.now + net.config.patience), 0);
    }
}

#[test]
fn a_member_that_offers_everything_and_sends_nothing_delays_the_others_by_little() {
    let [honest, lying] = [Fault::None, Fault::FalseHaves].map(|fault| {
        let faults = [&[Fault::None; 7][..], &[fault]].concat();
        let mut net = swarm(&Dag::file(64, 1 << 20, 100), &faults);
        net.run(Duration::from_secs(600));
        seconds(&net, 7)
    });
    assert!(lying < 1.3 * honest, "{lying} s against {honest} s");
}

#[test]
fn receivers_wait_for_their_turn_beyond_their_timeout_but_not_for_ever() {
    for (patience, is_enough) in [(5.0, true), (0.5, false)] {
        let mut net = swarm(&Dag::file(4, 1 << 20, 100), &[Fault::None; 30]);
        net.isolated = (1..=30).map(Peer).collect();
        net.config.patience = Duration::from_secs_f64(patience);
        net.config.retry = net.config.patience / 10;
        net.config.retry_max = net.config.patience / 4;
        net.run(Duration::from_secs(600));
        let mut failures = net.hosts.iter().flat_map(|it| &it.failed);
        let has_timed_out = failures.any(|it| matches!(it.1, FetchError::TimedOut { .. }));
        let are_done = net.hosts[1..].iter().all(|it| it.done.len() == 1);
        assert_eq!((are_done, has_timed_out), (is_enough, !is_enough));
    }
}

#[test]
fn members_of_a_swarm_of_small_files_take_a_part_of_the_load_in_long_tier() {
    let mut net = swarm(&Dag::file(800, 12_000, 100), &[Fault::None; 8]);
    net.run(Duration::from_secs(600));
    assert!(net.hosts[1..].iter().all(|it| it.done.len() == 1));
    assert!(
        net.hosts[0].blocks_sent < 3 * 800,
        "{}",
        net.hosts[0].blocks_sent
    );
}

#[test]
fn four_receivers_of_tiny_files_cost_the_seeder_under_two_copies() {
    let mut net = swarm(&Dag::file(1500, 4000, 1500), &[Fault::None; 4]);
    net.run(Duration::from_secs(600));
    assert!(net.hosts[1..].iter().all(|it| it.done.len() == 1));
    let copies = f64::from(net.hosts[0].blocks_sent) / 1500.0;
    assert!(copies < 2.0, "{copies}");
}

#[test]
fn a_tiny_first_block_does_not_make_an_uploader_take_its_link_for_slow() {
    let [usual, mixed] = [1 << 20, 100].map(|first| {
        let mut dag = Dag::file(24, 1 << 20, 100);
        for number in 0..12 {
            dag.blocks.get_mut(&leaf(number)).unwrap().size = first;
        }
        let mut net = swarm(&dag, &[Fault::None; 4]);
        net.run(Duration::from_secs(3600));
        seconds(&net, 4)
    });
    assert!(mixed < usual, "{mixed} s against {usual} s");
}

#[test]
fn a_receiver_that_meets_no_other_still_gets_its_turns() {
    let dag = Dag::file(200, 1 << 20, 200);
    let mut net = swarm(&dag, &[Fault::None; 6]);
    let outsider = net.add(RATE);
    net.isolated = vec![outsider];
    net.fetch(outsider, dag.root, &[SEEDER]);
    net.run(Duration::from_secs(60));
    assert!(net.hosts[1].done.is_empty() && net.host(outsider).arrived.len() > 8);
}

#[test]
fn a_silent_seeder_does_not_keep_receivers_from_a_busy_one() {
    let dag = Dag::file(8, 1 << 20, 100);
    let mut net = swarm(&dag, &[]);
    let slow = net.seeder(RATE / 8);
    net.isolated = Vec::from_iter((0..4).map(|_| net.add(RATE)));
    for peer in net.isolated.clone() {
        net.fetch(peer, dag.root, &[SEEDER, slow]);
    }
    net.fault_at(Time::from_millis(1500), SEEDER, Fault::Mute);
    net.run(Duration::from_secs(600));
    let bound = 4.0 * 8.0 * (1 << 20) as f64 / (RATE / 8) as f64;
    let last = net.hosts[2..].iter().map(|it| it.summary().took).max();
    assert!(last.unwrap().as_secs_f64() < bound + 2.0, "{last:?}");
}

#[test]
fn receivers_whose_seeder_has_gone_blame_it_and_not_each_other() {
    for fault in [Fault::Down, Fault::Mute] {
        let mut net = swarm(&Dag::file(40, 1 << 20, 100), &[Fault::None; 3]);
        net.fault_at(net.now + Duration::from_secs(5), SEEDER, fault);
        net.config.patience = Duration::from_secs(10);
        net.run(Duration::from_secs(600));
        for host in &net.hosts[1..] {
            let is_blamed = matches!(
                host.failed[0].1,
                FetchError::AllSourcesFailed {
                    sources: 1,
                    without: 0,
                    ..
                }
            );
            assert!(is_blamed, "{:?}", host.failed);
        }
    }
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(48))]

    #[test]
    fn honest_receivers_finish_whatever_the_others_do_and_then_hold_no_wants(
        others in proptest::collection::vec(prop_oneof![
            Just(Fault::None), Just(Fault::Mute), Just(Fault::Down), Just(Fault::Corrupt),
            Just(Fault::FalseHaves), Just(Fault::Lossy(0.2)),
        ], 0..5),
        leaves in 1u32..40,
        size in prop_oneof![Just(500), Just(60_000), Just(1 << 20)],
        loss in prop_oneof![Just(0.0), Just(0.05)],
    ) {
        let faults = [&[Fault::Lossy(loss); 3][..], &others].concat();
        let mut net = swarm(&Dag::file(leaves, size, 8), &faults);
        net.host(SEEDER).fault = Fault::Lossy(loss);
        net.run(Duration::from_secs(3600));
        for host in &net.hosts[1..=3] {
            prop_assert_eq!(host.done.len(), 1, "{:?}", host.failed);
            prop_assert_eq!(host.transfer.in_flight(), 0);
            prop_assert!(host.misbehaved.iter().all(|it| net.hosts[it.index()].fault == Fault::Corrupt));
        }
    }
}
