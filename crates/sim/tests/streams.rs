//! Bulk data on streams: links are shared fairly, and every fault acts on the bytes that remain.

use core::time::Duration;

use std::sync::Arc;

use crate::common::{self, Sim, Word, arrivals, heard_by, ms, send_many, world};
use peerglass_core::{Peer, Time};
use peerglass_record::DropCause;
use peerglass_sim::{
    Access, Jitter, LinkFault, LinkRule, Loss, NatKind, Network, PeerFault, PeerSet, Stop,
    Transport,
};

const MEGABYTE: u64 = 1_000_000;

/// 8 Mbit/s both ways, so a megabyte takes a second alone; 50 ms between any two peers.
pub(crate) fn network() -> Network {
    Network {
        access: Access::of(8_000_000, 8_000_000),
        bulk: Some(10_000),
        ..Network::default()
    }
}

pub(crate) fn send(sim: &mut Sim, at: Time, from: u32, to: u32, bytes: u64) {
    sim.command_at(at, Peer(from), send_many(Peer(to), 1, bytes))
        .unwrap();
}

#[test]
fn flows_share_a_link_and_small_messages_pass_them() {
    let mut sim = world(1, 3, network());
    send(&mut sim, ms(0), 0, 1, MEGABYTE);
    send(&mut sim, ms(500), 0, 2, MEGABYTE);
    // Ten bytes meet no queue: 10 µs on each link.
    send(&mut sim, ms(600), 0, 2, 10);
    assert_eq!(sim.run_until_idle(100), Stop::Idle);
    let packet = Duration::from_micros(10);
    assert_eq!(
        arrivals(&sim, 1),
        [ms(1550) + packet],
        "alone for half a second, then at half the rate, but for the packet"
    );
    let [small, large] = arrivals(&sim, 2)[..] else {
        panic!("two messages were sent");
    };
    assert_eq!(small, ms(650) + 2 * packet);
    assert!(
        (ms(2050) + packet..=ms(2050) + 2 * packet).contains(&large),
        "{large}"
    );
}

#[test]
fn a_restarted_receiver_gets_nothing_of_the_stream_that_its_crash_has_broken() {
    for transport in [Transport::Ideal, Transport::Quic] {
        for (crash, downtime) in (400..420)
            .step_by(3)
            .flat_map(|at| [1, 15, 70].map(|downtime| (at, downtime)))
        {
            let mut sim = world(1, 2, network());
            sim.use_transport(transport);
            // One leaves every 10 ms, so five are between the links.
            let burst = send_many(Peer(1), 100, 10_000);
            sim.command_at(ms(0), Peer(0), burst).unwrap();
            sim.crash_at(ms(crash), Peer(1)).unwrap();
            let restart = PeerFault::Restart { fresh: None };
            sim.fault_at(ms(crash + downtime), Peer(1), restart)
                .unwrap();
            send(&mut sim, ms(5000), 0, 1, 10_000);
            assert_eq!(sim.run_until_idle(10_000), Stop::Idle);
            let times = arrivals(&sim, 1);
            let later = Vec::from_iter(times.iter().filter(|time| **time > ms(crash)));
            let case = format!("{transport:?}, down at {crash} ms for {downtime} ms: {later:?}");
            assert!(times.len() > 5, "{case}");
            std::assert_matches!(later[..], [time] if *time > ms(5000), "{case}");
        }
    }
}

#[test]
fn a_throttle_slows_a_stream_immediately() {
    let mut sim = world(1, 2, network());
    send(&mut sim, ms(0), 0, 1, MEGABYTE);
    sim.fault_at(
        ms(500),
        Peer(1),
        PeerFault::Access(Some(Access::of(8_000_000, 2_000_000))),
    )
    .unwrap();
    sim.fault_at(ms(1500), Peer(1), PeerFault::Access(None))
        .unwrap();
    sim.run_until_idle(100);
    // Half in the first half second, a quarter in the next second, the last quarter in a quarter.
    assert_eq!(arrivals(&sim, 1), [ms(1800)]);
}

#[test]
fn a_crash_ends_a_peers_flows_and_frees_their_capacity() {
    let mut sim = world(1, 4, network());
    send(&mut sim, ms(0), 0, 1, MEGABYTE);
    send(&mut sim, ms(0), 0, 2, MEGABYTE);
    send(&mut sim, ms(0), 3, 0, MEGABYTE);
    sim.crash_at(ms(1000), Peer(1)).unwrap();
    sim.crash_at(ms(500), Peer(3)).unwrap();
    sim.run_until_idle(100);
    assert_eq!(
        arrivals(&sim, 2),
        [ms(1550)],
        "half at half the rate, the rest at the whole"
    );
    assert!(arrivals(&sim, 0).is_empty() && arrivals(&sim, 1).is_empty());
    assert_eq!(
        (
            sim.totals().drops(DropCause::PeerDown),
            sim.totals().drops(DropCause::Closed),
            sim.stats().in_flight
        ),
        (1, 1, 0)
    );
    assert_eq!(
        sim.peer(Peer(0)).unwrap().lost,
        [(ms(600), Peer(3)), (ms(1100), Peer(1))]
    );
}

#[test]
fn a_fork_goes_on_with_its_flows_and_threads_do_not_show() {
    let mut sim = world(1, 8, network());
    for i in 0..8 {
        send(
            &mut sim,
            ms(u64::from(i) * 40),
            i,
            (i + 3) % 8,
            MEGABYTE * u64::from(i + 1),
        );
        send(&mut sim, ms(u64::from(i) * 40), i, (i + 5) % 8, MEGABYTE);
    }
    sim.run_until(ms(700));
    let mut fork = sim.clone();
    sim.run_until(Time::from_secs(60));
    fork.run_until_on(Time::from_secs(60), 4);
    assert_eq!(
        (0..8).map(|i| arrivals(&sim, i)).collect::<Vec<_>>(),
        (0..8).map(|i| arrivals(&fork, i)).collect::<Vec<_>>()
    );
    assert_eq!(
        (sim.totals().all().delivered, sim.stats().in_flight),
        (16, 0)
    );
    assert_eq!(sim.recorder(), fork.recorder());
}

/// Returns a world in which p0 sends p1 four megabytes from time zero on, due at 4.05 s.
fn transfer(network: Network) -> Sim {
    let mut sim = world(1, 2, network);
    data(&mut sim, ms(0), 4_000_000);
    sim
}

pub(crate) fn data(sim: &mut Sim, at: Time, bytes: u32) {
    let order = common::send(1, Word::Data(bytes));
    sim.command_at(at, Peer(0), order).unwrap();
}

pub(crate) fn rule(sim: &mut Sim, from: u32, what: LinkFault, [start, end]: [u64; 2]) {
    let (from, to) = (PeerSet::of([Peer(from)]), PeerSet::All);
    let rule = sim.rule_at(ms(start), LinkRule { from, to, what }).unwrap();
    sim.lift_at(ms(end), rule);
}

fn freeze(sim: &mut Sim, peer: u32, [start, end]: [u64; 2]) {
    let lasting = Duration::from_millis(end - start);
    let fault = PeerFault::Freeze { lasting };
    sim.fault_at(ms(start), Peer(peer), fault).unwrap();
}

/// Runs to the end, and returns the arrivals at p1 in milliseconds.
pub(crate) fn finish(sim: &mut Sim) -> Vec<u64> {
    assert_eq!(sim.run_until_idle(100_000), Stop::Idle);
    assert_eq!(sim.stats().in_flight, 0);
    heard_by(sim, 1, |received| {
        (received.0.as_nanos() + 500_000) / 1_000_000
    })
}

#[test]
fn a_stream_is_one_flow_however_many_messages_wait_in_it() {
    let mut sim = world(1, 3, network());
    let many = send_many(Peer(2), 9, MEGABYTE);
    sim.command_at(ms(0), Peer(0), many).unwrap();
    send(&mut sim, ms(0), 0, 1, MEGABYTE);
    assert_eq!(finish(&mut sim), [2050]);
    assert_eq!(arrivals(&sim, 2)[..2], [ms(2050), ms(3050)]);
}

#[test]
fn a_stream_delivers_once_and_in_order_over_a_network_that_does_neither() {
    let mut network = network();
    network.jitter = Jitter::Uniform {
        up_to: Duration::from_millis(200),
    };
    (network.loss, network.impairment.duplicate) = (Loss::Bernoulli(0.2), 0.5);
    let mut sim = world(1, 2, network);
    (1..=500).for_each(|bytes| data(&mut sim, ms(bytes.into()), bytes));
    finish(&mut sim);
    assert_eq!(
        heard_by(&sim, 1, |received| received.2),
        Vec::from_iter(1..=500)
    );
}

#[test]
fn the_sender_is_notified_of_writes_and_the_receiver_of_progress() {
    let mut sim = transfer(network());
    assert_eq!(finish(&mut sim), [4050]);
    let buffer = Duration::from_micros(512 << 10);
    let sender = sim.peer(Peer(0)).unwrap();
    assert_eq!(sender.written, [(ms(4000) - buffer, 4_000_000)]);
    let reports = Vec::from_iter((1..8).map(|half| (ms(500 * half + 50), 500_000 * half)));
    assert_eq!(sim.peer(Peer(1)).unwrap().arriving, reports);
}

#[test]
fn bulk_data_that_never_enters_its_stream_is_reported_too() {
    let mut tapped = transfer(network());
    tapped.tap(Arc::new(|_| vec![LinkFault::Cut.into()]));
    let mut silent = transfer(network());
    let behaviour = Box::new(peerglass_sim::byzantine::Silent);
    silent.bend(Peer(0), behaviour).unwrap();
    let mut filtered = transfer(network());
    let timeout = Duration::from_secs(60);
    (filtered.set_nat(Peer(1), NatKind::Symmetric, timeout)).unwrap();
    for mut sim in [tapped, silent, filtered] {
        assert!(finish(&mut sim).is_empty());
        assert_eq!(sim.peer(Peer(0)).unwrap().written, [(ms(0), 4_000_000)]);
    }
}

#[test]
fn a_partition_or_a_freeze_at_either_end_stalls_a_stream_until_it_times_out() {
    let cut = |sim: &mut Sim, peer, span| rule(sim, peer, LinkFault::Cut, span);
    let all_lost = |sim: &mut Sim, peer, span| rule(sim, peer, LinkFault::Loss(1.0), span);
    let faults: [fn(&mut Sim, u32, [u64; 2]); 3] = [cut, all_lost, freeze];
    for (fault, peer) in faults.into_iter().flat_map(|it| [(it, 0), (it, 1)]) {
        let mut sim = transfer(network());
        fault(&mut sim, peer, [1000, 10_999]);
        assert_eq!(finish(&mut sim), [4050 + 9999]);
        assert!(sim.peer(Peer(1)).unwrap().lost.is_empty());

        let mut sim = transfer(network());
        fault(&mut sim, peer, [1000, 11_001]);
        assert!(finish(&mut sim).is_empty());
        for (me, other) in [(0, 1), (1, 0)] {
            let [(at, lost)] = sim.peer(Peer(me)).unwrap().lost[..] else {
                panic!("each end hears of it once");
            };
            assert!((ms(11_000)..=ms(11_001)).contains(&at) && lost == Peer(other));
        }
    }
}

#[test]
fn a_frozen_peer_sees_a_closed_connection_after_its_queued_packets() {
    let mut sim = transfer(network());
    sim.use_transport(Transport::Quic);
    freeze(&mut sim, 0, [1000, 12_000]);
    send(&mut sim, ms(9000), 1, 0, 10);
    finish(&mut sim);
    assert_eq!(sim.peer(Peer(0)).unwrap().lost, [(ms(12_000), Peer(1))]);
}

#[test]
fn outages_between_which_no_probe_gets_through_close_the_connection() {
    let mut sim = transfer(network());
    sim.use_transport(Transport::Quic);
    // The probes are at 4,875 and 8,875 ms.
    rule(&mut sim, 0, LinkFault::Cut, [1000, 7000]);
    rule(&mut sim, 0, LinkFault::Cut, [8000, 14_000]);
    assert!(finish(&mut sim).is_empty());
    assert_eq!(sim.peer(Peer(1)).unwrap().lost, [(ms(11_000), Peer(0))]);
}

#[test]
fn a_running_stream_keeps_its_nat_mapping() {
    let mut sim = world(1, 2, network());
    let timeout = Duration::from_secs(1);
    (sim.set_nat(Peer(1), NatKind::PortRestrictedCone, timeout)).unwrap();
    send(&mut sim, ms(0), 1, 0, 10);
    data(&mut sim, ms(100), 4_000_000);
    data(&mut sim, ms(3000), 1_000_000);
    assert_eq!(finish(&mut sim), [4150, 5150]);
}

#[test]
fn a_peer_that_restarts_at_once_does_not_continue_its_streams() {
    for peer in [0, 1].map(Peer) {
        let mut sim = transfer(network());
        sim.crash_at(ms(1000), peer).unwrap();
        let restart = PeerFault::Restart { fresh: None };
        sim.fault_at(ms(1001), peer, restart).unwrap();
        data(&mut sim, ms(2000), 1_000_000);
        assert_eq!(finish(&mut sim), [3050]);
        assert_eq!(sim.peer(Peer(1 - peer.0)).unwrap().lost, [(ms(1001), peer)]);
    }
}

#[test]
fn delay_and_loss_reach_a_message_that_has_begun() {
    let mut sim = transfer(network());
    let delay = LinkFault::Delay(Duration::from_millis(300));
    rule(&mut sim, 0, delay, [1000, 9000]);
    assert_eq!(finish(&mut sim), [4350]);

    // For two seconds, one byte in twenty is sent in vain.
    let mut sim = transfer(network());
    rule(&mut sim, 0, LinkFault::Loss(0.05), [1000, 3000]);
    assert_eq!(finish(&mut sim), [4150]);

    // Heavy loss leaves a window of 20 packets for each round trip, of which a fifth are lost.
    let mut sim = transfer(network());
    rule(&mut sim, 0, LinkFault::Loss(0.2), [1000, 3000]);
    assert_eq!(
        finish(&mut sim),
        [(6_050_000 - 20 * 1418 * 20 * 4 / 5) / 1000]
    );
}

#[test]
fn quic_needs_three_round_trips_for_the_first_answer_and_one_for_the_next() {
    let mut sim = world(1, 2, Network::default());
    sim.use_transport(Transport::Quic);
    for second in [0, 1, 50, 500] {
        let ask = common::send(0, Word::Ask(1));
        sim.command_at(ms(1000 * second), Peer(1), ask).unwrap();
    }
    // An unused stream closes before its connection does.
    assert_eq!(finish(&mut sim), [300, 1100, 50_200, 500_300]);
}

#[test]
fn quic_retransmits_every_message_and_pays_for_headers_and_slow_start() {
    let lossy = Network {
        loss: Loss::Bernoulli(0.3),
        ..Network::default()
    };
    let mut sim = world(1, 2, lossy);
    sim.use_transport(Transport::Quic);
    let many = send_many(Peer(1), 200, 10);
    sim.command_at(ms(0), Peer(0), many).unwrap();
    let times = finish(&mut sim);
    assert!(times.len() == 200 && times[0] < times[199], "{times:?}");

    // Two round trips of handshakes, and two in which the first windows do not fill the link.
    let mut sim = transfer(network());
    sim.use_transport(Transport::Quic);
    let rest = (4_000_000 - 3 * 32 * 1200) * 1480 / 1418 / 1000;
    assert!(finish(&mut sim)[0].abs_diff(400 + rest + 50) <= 1);
}

#[test]
fn a_dial_times_out_unless_its_peer_comes_back_meanwhile() {
    for (is_back, lost) in [(false, vec![(ms(6250), Peer(1))]), (true, vec![])] {
        let mut sim = world(1, 2, Network::default());
        sim.use_transport(Transport::Quic);
        sim.crash_at(ms(500), Peer(1)).unwrap();
        send(&mut sim, ms(1000), 0, 1, 10);
        if is_back {
            let restart = PeerFault::Restart { fresh: None };
            sim.fault_at(ms(2000), Peer(1), restart).unwrap();
            send(&mut sim, ms(3000), 1, 0, 10);
        }
        finish(&mut sim);
        assert_eq!(sim.peer(Peer(0)).unwrap().lost, lost);
    }
}

#[test]
fn a_loss_on_a_new_connection_costs_the_timeouts_of_the_rfc() {
    // At a round trip of 100 ms: the handshake, the negotiation after one sample, and the message
    // after two. No loss at all gives 250 ms.
    let single_losses = [0, 300, 100 + 200 + 25, 100 + 150 + 25].map(|it| 250 + it);
    let mut times = std::collections::BTreeSet::new();
    for seed in 0..300 {
        let lossy = Network {
            loss: Loss::Bernoulli(0.1),
            ..Network::default()
        };
        let mut sim = world(seed, 2, lossy);
        sim.use_transport(Transport::Quic);
        send(&mut sim, ms(0), 0, 1, 10);
        times.extend(finish(&mut sim));
    }
    times.retain(|time| *time < 250 + 2 * 275);
    assert_eq!(times, single_losses.into());
}
