//! Discovery by multicast on a LAN.

use peerglass_core::Peer;
use peerglass_overlay::Lan;
use peerglass_overlay::discovery::Event;
use peerglass_overlay::lan::Config;
use peerglass_sim::PeerFault;

use super::world::{announce, find, outcomes, run, search_messages, world};

/// Two LANs of 50 peers.
fn config() -> Config {
    Config {
        hosts: 50,
        ..Config::default()
    }
}

#[test]
fn an_item_is_found_without_a_query_on_its_lan_and_never_on_another() {
    let mut sim = world::<Lan>(100, 1, config());
    run(&mut sim, 60);
    announce(&mut sim, Peer(7), 1);
    run(&mut sim, 1);
    find(&mut sim, Peer(9), 2, 1);
    run(&mut sim, 10);
    assert_eq!(search_messages(&sim), 0);
    find(&mut sim, Peer(90), 3, 1);
    run(&mut sim, 10);
    // Two queries to each of 49 peers.
    assert_eq!(search_messages(&sim), 2 * 49);
    let outcomes = outcomes(&sim);
    let found = Event::Found {
        number: 2,
        holders: vec![Peer(7)],
        hops: 0,
        asked: 0,
    };
    assert_eq!(outcomes[&2], found);
    std::assert_matches!(outcomes[&3], Event::NotFound { .. });
}

#[test]
fn a_late_joiner_queries_and_a_departed_provider_expires() {
    let mut sim = world::<Lan>(50, 2, config());
    run(&mut sim, 60);
    sim.fault_now(Peer(9), PeerFault::Crash).unwrap();
    announce(&mut sim, Peer(7), 1);
    run(&mut sim, 1);
    let restart = PeerFault::Restart { fresh: None };
    sim.fault_now(Peer(9), restart).unwrap();
    find(&mut sim, Peer(9), 2, 1);
    run(&mut sim, 10);
    let found = Event::Found {
        number: 2,
        holders: vec![Peer(7)],
        hops: 1,
        asked: 1,
    };
    assert_eq!(outcomes(&sim)[&2], found);
    sim.fault_now(Peer(7), PeerFault::Crash).unwrap();
    run(&mut sim, 300);
    find(&mut sim, Peer(9), 3, 1);
    run(&mut sim, 10);
    std::assert_matches!(outcomes(&sim)[&3], Event::NotFound { .. });
}
