//! Networks of `Kad` peers: joins, the accuracy of lookups, the survival of records, and Byzantine
//! peers.

mod hostile;
mod net;
mod records;

use std::time::Duration;

use net::Net;
use peerglass_core::Peer;
use peerglass_kad::{Config, Event, Mode, Name, Outcome, Target};

fn name(i: u64) -> Name {
    Name::new(&i.to_be_bytes()).expect("eight bytes are a name")
}

#[test]
fn every_peer_joins_and_knows_its_neighbours() {
    let net = Net::settled(300, Config::default());
    let joined = net
        .events
        .iter()
        .filter(|(_, e)| matches!(e, Event::Joined { .. }))
        .count();
    assert_eq!(joined, 300);
    for peer in net.alive() {
        let missing: Vec<Peer> = net
            .closest(net.key(peer), 5, peer)
            .into_iter()
            .filter(|near| !knows(&net, peer, *near))
            .collect();
        assert!(
            missing.is_empty(),
            "{peer} does not know its neighbours {missing:?}"
        );
        assert!(
            net.kad(peer).contacts() >= 60,
            "{peer} has {} contacts",
            net.kad(peer).contacts()
        );
    }
}

fn knows(net: &Net, peer: Peer, other: Peer) -> bool {
    net.kad(peer).table().contacts().any(|c| c.peer == other)
}

#[test]
fn lookups_find_exactly_the_closest_of_a_static_network_in_long_tier() {
    let mut net = Net::settled(500, Config::default());
    for i in 0..60 {
        let from = Peer((i * 37 % 500) as u32);
        let truth = net.closest(name(i).key(), 20, from);
        assert_eq!(
            net.find(from, Target::Name(name(i))).0,
            truth,
            "lookup {i} from {from}"
        );
    }
}

#[test]
fn aminos_shorter_lookup_finds_nearly_all_of_the_closest() {
    let mut net = Net::joined(
        500,
        Config {
            admit_requesters: true,
            ..Config::amino()
        },
    );
    let mut found = 0;
    let mut wanted = 0;
    for i in 0..60 {
        let from = Peer((i * 37 % 500) as u32);
        let truth = net.closest(name(i).key(), 20, from);
        let closest = net.find(from, Target::Name(name(i))).0;
        found += truth.iter().filter(|p| closest.contains(p)).count();
        wanted += truth.len();
    }
    assert!(found * 100 >= wanted * 95, "{found} of {wanted}");
}

#[test]
fn a_lookup_takes_the_hops_that_theory_says_in_long_tier() {
    // (log2 N - log2 k) / (log2 k + 1.333) + 1 = 1.997 at N = 1,000, k = 20 (reference theory
    // section 3, checked there by Monte Carlo: 1.93). Its assumptions: one path, tables full of
    // random members.
    let mut net = Net::joined(
        1000,
        Config {
            alpha: 1,
            ..Config::default()
        },
    );
    net.run(Duration::from_secs(600));
    let hops: u32 = (0..300)
        .map(|i| {
            net.find(Peer((i * 37 % 1000) as u32), Target::Name(name(i)))
                .1
        })
        .sum();
    let mean = f64::from(hops) / 300.0;
    println!("mean hops at N = 1,000: {mean:.3} (theory 1.93 to 2.00)");
    assert!((mean / 1.96 - 1.0).abs() < 0.05, "{mean} hops");
}

#[test]
fn networks_smaller_than_k_work() {
    let mut net = Net::settled(5, Config::default());
    let (closest, hops) = net.find(Peer(3), Target::Name(name(1)));
    assert_eq!(
        (closest, hops),
        (net.closest(name(1).key(), 20, Peer(3)), 1)
    );
    let mut alone = Net::joined(1, Config::default());
    assert_eq!(alone.find(Peer(0), Target::Name(name(1))), (vec![], 0));
}

#[test]
fn a_peer_is_found_by_its_handle_and_names_itself() {
    let mut net = Net::joined(200, Config::default());
    let (closest, _) = net.find(Peer(7), Target::Peer(Peer(150)));
    assert_eq!(closest[0], Peer(150));
}

#[test]
fn clients_search_but_enter_no_table() {
    let mut net = Net::joined(100, Config::default());
    net.config.mode = Mode::Client;
    let client = net.join(&[Peer(4)]);
    net.run(Duration::from_secs(30));
    assert!(net.kad(client).contacts() >= 20);
    let truth: Vec<Peer> = net.closest(name(3).key(), 20, client);
    assert_eq!(net.find(client, Target::Name(name(3))).0, truth);
    assert!(
        (0..100).all(|p| !knows(&net, Peer(p), client)),
        "a client is a contact"
    );
    // It becomes a server, announces that as identify would, and enters the buckets that have room.
    net.with(client, |kad, cx| kad.set_mode(Mode::Server, cx));
    for peer in net.closest(net.key(client), 5, client) {
        net.with(peer, |kad, cx| kad.contact(client, true, cx));
    }
    net.run(Duration::from_secs(1));
    assert!((0..100).any(|p| knows(&net, Peer(p), client)));
}

#[test]
fn dead_contacts_are_evicted_and_lookups_stay_exact() {
    let mut net = Net::settled(300, Config::default());
    (0..300)
        .filter(|p| p % 3 == 0)
        .for_each(|p| net.kill(Peer(p)));
    net.run(Duration::from_secs(3600));
    let stale: usize = net
        .alive()
        .iter()
        .map(|p| {
            net.kad(*p)
                .table()
                .contacts()
                .filter(|c| c.peer.0 % 3 == 0)
                .count()
        })
        .sum();
    assert_eq!(stale, 0, "dead contacts after an hour of refreshes");
    for i in 0..20 {
        let from = Peer(3 * i + 1);
        let truth = net.closest(name(u64::from(i)).key(), 20, from);
        assert_eq!(net.find(from, Target::Name(name(u64::from(i)))).0, truth);
    }
}

#[test]
fn a_network_that_was_split_while_its_peers_joined_becomes_one() {
    let mut net = Net::joined(30, Config::default());
    // The first half is unreachable while the second joins, with one bootstrap peer from each half.
    let first: Vec<_> = net.peers.iter_mut().map(Option::take).collect();
    for i in 0..30 {
        let own = Peer(30 + i / 2);
        net.join(&[Peer(i), own]);
        net.run(Duration::from_millis(20));
    }
    net.run(Duration::from_secs(60));
    first
        .into_iter()
        .zip(&mut net.peers)
        .for_each(|(kad, place)| *place = kad);
    let across = |net: &Net| {
        (0..30)
            .filter(|p| net.kad(Peer(*p)).table().contacts().any(|c| c.peer.0 >= 30))
            .count()
    };
    assert_eq!(across(&net), 0, "it is split");
    net.run(Duration::from_secs(700));
    assert!(
        across(&net) > 25,
        "{} of 30 know somebody of the other half",
        across(&net)
    );
    for i in 0..20 {
        let from = Peer(3 * i as u32);
        assert_eq!(
            net.find(from, Target::Name(name(i))).0,
            net.closest(name(i).key(), 20, from),
            "lookup {i} from {from}"
        );
    }
}

#[test]
fn a_peer_that_loses_all_contacts_rejoins() {
    let mut net = Net::joined(3, Config::default());
    let late = net.join(&[Peer(1)]);
    net.run(Duration::from_secs(30));
    let memory = [0, 1, 2].map(|p| net.peers[p].take());
    for peer in 0..3 {
        net.with(late, |kad, cx| {
            (0..3).for_each(|_| peerglass_core::Protocol::on_unreachable(kad, Peer(peer), cx))
        });
    }
    assert_eq!(net.kad(late).contacts(), 0);
    for (peer, kad) in memory.into_iter().enumerate() {
        net.peers[peer] = kad;
    }
    net.run(Duration::from_secs(900));
    assert_eq!(net.kad(late).contacts(), 3);
}

#[test]
fn without_peers_operations_say_so_and_thousands_of_them_do_no_harm() {
    let mut net = Net::joined(1, Config::default());
    for i in 0..20_000 {
        net.with(Peer(0), |kad, cx| kad.find_node(Target::Name(name(i)), cx));
    }
    let outcomes = net.events.iter().filter(
        |(_, e)| matches!(e, Event::Found { report, .. } if report.outcome == Outcome::NoPeers),
    );
    assert_eq!(outcomes.count(), 20_000);
    assert_eq!(net.kad(Peer(0)).operations(), 0);
}

#[test]
fn unanswered_operations_end_by_their_deadline() {
    let mut net = Net::joined(60, Config::default());
    (0..59).for_each(|p| net.kill(Peer(p)));
    let before = net.now;
    let event = net.finish(Peer(59), |kad, cx| kad.find_node(Target::Name(name(1)), cx));
    std::assert_matches!(event, Event::Found { ref closest, .. } if closest.is_empty());
    assert!(net.now.since(before) <= net.config.operation_timeout + Duration::from_secs(1));
    std::assert_matches!(
        event.report().map(|r| r.outcome),
        Some(Outcome::Deadline | Outcome::NoPeers)
    );
    net.run(Duration::from_secs(20));
    assert_eq!(
        (
            net.kad(Peer(59)).outstanding(),
            net.kad(Peer(59)).operations()
        ),
        (0, 0),
        "nothing is left behind"
    );
}

#[test]
fn more_operations_than_may_run_wait_their_turn() {
    let mut net = Net::joined(
        100,
        Config {
            operations: 4,
            outstanding: 10,
            ..Config::default()
        },
    );
    net.peak = (0, 0);
    let before = net.events.len();
    for i in 0..200 {
        net.with(Peer(9), |kad, cx| kad.find_node(Target::Name(name(i)), cx));
    }
    net.run(Duration::from_secs(120));
    let done = net.events[before..].iter().filter(
        |(_, e)| matches!(e, Event::Found { report, .. } if report.outcome == Outcome::Done),
    );
    assert_eq!(done.count(), 200);
    assert!(
        net.peak.0 <= 10,
        "{} requests were unanswered at once",
        net.peak.0
    );
}

#[test]
fn a_cancelled_operation_has_no_event_and_leaves_nothing() {
    let mut net = Net::joined(50, Config::default());
    let before = net.events.len();
    let operation = net.with(Peer(9), |kad, cx| kad.find_node(Target::Name(name(1)), cx));
    net.with(Peer(9), |kad, cx| kad.cancel(operation, cx));
    net.run(Duration::from_secs(20));
    assert_eq!(net.events.len(), before);
    assert_eq!(
        (
            net.kad(Peer(9)).outstanding(),
            net.kad(Peer(9)).operations()
        ),
        (0, 0)
    );
}

#[test]
fn one_timer_serves_all_requests() {
    // 100 lookups of some 30 requests each, well within the shortest timeout: the alarm goes off a
    // few times, not thousands.
    let mut net = Net::joined(100, Config::default());
    let operations: Vec<_> = (0..100)
        .map(|i| net.with(Peer(9), |kad, cx| kad.find_node(Target::Name(name(i)), cx)))
        .collect();
    assert_eq!(operations.len(), 100);
    net.run(Duration::from_secs(60));
    assert_eq!(net.kad(Peer(9)).operations(), 0);
    assert!(net.timers(Peer(9)) < 30, "{} timers", net.timers(Peer(9)));
}

#[test]
fn the_size_of_the_network_is_estimated() {
    let mut net = Net::joined(500, Config::default());
    (0..40).for_each(|i| _ = net.find(Peer(9), Target::Name(name(i))));
    let size = net
        .kad(Peer(9))
        .network_size()
        .expect("lookups have found k peers");
    assert!((300..800).contains(&size), "{size}");
}

#[test]
fn two_runs_are_the_same() {
    let run = || {
        let mut net = Net::joined(80, Config::default());
        net.find(Peer(5), Target::Name(name(1)));
        (net.total(), format!("{:?}", net.events))
    };
    assert_eq!(run(), run());
}
