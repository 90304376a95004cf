//! The conformance suite of discovery protocols: exactly the announced items are found, every
//! search ends, and no message makes a peer panic.

use core::fmt::Debug;
use core::time::Duration;
use std::sync::Arc;

use peerglass_core::codec::{Codec, SimulatedPeers};
use peerglass_core::{Peer, Rng};
use peerglass_overlay::discovery::{Command, Discovery, Event};
use peerglass_overlay::{Chord, Cyclon, Flood, Lan, Plumtree, Recursive, Ring, Tracker, Walk};
use peerglass_sim::{Impairment, Loss, Network, PeerFault};

use super::world::{
    World, announce, find, held, outcomes, run, search_messages, thing, world, world_of,
};

macro_rules! conformance_tests {
    ($($name:ident: $protocol:ty),* $(,)?) => {$(
        mod $name {
            use super::*;

            #[test]
            fn exactly_the_announced_items_are_found() {
                finds::<$protocol>();
            }

            #[test]
            fn concurrent_announcements_of_one_item_all_end() {
                announces_twice::<$protocol>();
            }

            #[test]
            fn search_traffic_stops_when_all_searches_have_ended() {
                falls_silent::<$protocol>();
            }

            #[test]
            fn every_message_survives_a_round_trip() {
                round_trips::<$protocol>();
            }

            #[test]
            fn duplicates_do_not_multiply_the_traffic() {
                withstands_duplicates::<$protocol>();
            }

            #[test]
            fn corruption_and_crashes_cause_no_panic_or_unbounded_growth() {
                survives::<$protocol>();
            }
        }
    )*};
}

conformance_tests! {
    tracker: Tracker,
    flood: Flood,
    ring: Ring,
    walk: Walk,
    lan: Lan,
    chord: Chord,
    recursive: Recursive,
    cyclon: Cyclon,
    plumtree: Plumtree,
}

#[test]
fn an_announcement_beyond_the_limit_is_refused_unless_it_repeats_an_item() {
    refuses::<Tracker>(|config| config.things = 1);
    refuses::<Flood>(|config| config.things = 1);
    refuses::<Ring>(|config| config.flood.things = 1);
    refuses::<Walk>(|config| config.things = 1);
    refuses::<Lan>(|config| config.things = 1);
    refuses::<Chord>(|config| config.things = 1);
    refuses::<Recursive>(|config| config.things = 1);
    refuses::<Cyclon>(|config| config.things = 1);
    refuses::<Plumtree>(|config| config.things = 1);
}

fn refuses<D: Discovery>(limit: fn(&mut D::Config)) {
    let mut config = D::Config::default();
    limit(&mut config);
    let mut sim = world::<D>(PEERS, 1, config);
    run(&mut sim, 60);
    for (number, item) in [(1, 1), (2, 2), (3, 1)] {
        let thing = thing(item);
        let command = Command::Announce { number, thing };
        sim.command_at(sim.now(), Peer(3), command).unwrap();
        run(&mut sim, 30);
    }
    let expected = [
        Event::Announced { number: 1 },
        Event::NotFound {
            number: 2,
            asked: 0,
        },
        Event::Announced { number: 3 },
    ];
    let outcomes: Vec<Event> = outcomes(&sim).into_values().collect();
    assert_eq!(outcomes, expected, "{}", D::NAME);
}

fn announces_twice<D: Discovery>() {
    let mut sim = world::<D>(PEERS, 1, D::Config::default());
    run(&mut sim, 60);
    // Before a peer has joined, Cyclon and Plumtree have to keep its requests pending too.
    sim.fault_now(Peer(4), PeerFault::Crash).unwrap();
    let fresh = Some(Box::default());
    sim.fault_now(Peer(4), PeerFault::Restart { fresh })
        .unwrap();
    for (number, peer) in [(1, 3), (2, 3), (3, 4), (4, 4)] {
        let thing = thing(1);
        let command = Command::Announce { number, thing };
        sim.command_at(sim.now(), Peer(peer), command).unwrap();
    }
    let contacts = vec![Peer(0), Peer(1), Peer(2)];
    sim.command_at(sim.now(), Peer(4), Command::Join { contacts })
        .unwrap();
    run(&mut sim, 120);
    let outcomes: Vec<Event> = outcomes(&sim).into_values().collect();
    assert_eq!(
        outcomes,
        [1, 2, 3, 4].map(|number| Event::Announced { number })
    );
}

/// The number of peers, all on one LAN.
const PEERS: u32 = 60;

/// Announces an item at each of ten peers, and then searches for one of them from every peer.
fn busy<D: Discovery>(sim: &mut World<D>) {
    run(sim, 60);
    for i in 0..10 {
        announce(sim, Peer(3 + 5 * i), i.into());
    }
    run(sim, 30);
    for i in 0..PEERS {
        find(sim, Peer(i), 1_000 + u64::from(i), u64::from(i % 10));
    }
    find(sim, Peer(7), 2_000, 99);
    run(sim, 120);
}

fn finds<D: Discovery>() {
    let mut sim = world::<D>(PEERS, 1, D::Config::default());
    busy(&mut sim);
    let outcomes = outcomes(&sim);
    for i in 0..PEERS {
        let end = &outcomes[&(1_000 + u64::from(i))];
        let Event::Found { holders, .. } = end else {
            panic!("{} looks for thing {}: {end:?}", Peer(i), i % 10);
        };
        assert_eq!(holders[..], [Peer(3 + 5 * (i % 10))]);
    }
    let absent = &outcomes[&2_000];
    std::assert_matches!(absent, Event::NotFound { .. });
}

fn falls_silent<D: Discovery>() {
    let mut sim = world::<D>(PEERS, 2, D::Config::default());
    busy(&mut sim);
    assert_eq!(outcomes(&sim).len(), 10 + PEERS as usize + 1);
    let before = search_messages(&sim);
    run(&mut sim, 120);
    assert_eq!(search_messages(&sim), before);
}

fn round_trips<D: Discovery<Message: PartialEq + Debug>>() {
    let mut sim = world::<D>(PEERS, 3, D::Config::default());
    sim.tap(Arc::new(|packet| {
        let wire = D::Wire::default();
        let mut bytes = Vec::new();
        wire.encode(packet.message, &SimulatedPeers::default(), &mut bytes);
        let read = wire.decode(&bytes, &mut SimulatedPeers::default());
        assert_eq!(read.as_ref(), Ok(packet.message));
        Vec::new()
    }));
    busy(&mut sim);
    assert!(search_messages(&sim) > 0);
}

fn withstands_duplicates<D: Discovery>() {
    let traffic = |duplicate| {
        let mut network = Network::default();
        network.impairment.duplicate = duplicate;
        let mut sim = world_of::<D>(PEERS, 5, D::Config::default(), network);
        busy(&mut sim);
        sim.totals().all().sent
    };
    let plain = traffic(0.0);
    for (duplicate, growth) in [(0.02, 1.5), (0.3, 2.5)] {
        let sent = traffic(duplicate);
        let is_bounded = sent as f64 <= growth * plain as f64;
        assert!(is_bounded, "{duplicate}: {sent} messages, {plain} without");
    }
}

/// Runs an hour of faults: one message in five is corrupted, others are lost or duplicated, and
/// peers restart with or without their state.
fn survives<D: Discovery>() {
    let network = Network {
        loss: Loss::Bernoulli(0.05),
        impairment: Impairment {
            reorder: 0.1,
            hold: Duration::from_secs(1),
            duplicate: 0.1,
            corrupt: 0.2,
        },
        ..Network::default()
    };
    let mut sim = world_of::<D>(PEERS, 4, D::Config::default(), network);
    let mut rng = Rng::new(4);
    let mut peaks = Vec::new();
    for round in 0..test_support::sized(16, 60) {
        let mut peer = || Peer(rng.below(PEERS.into()) as u32);
        let down = peer();
        let forgetful = peer();
        for peer in [down, forgetful] {
            sim.fault_now(peer, PeerFault::Crash).unwrap();
        }
        announce(&mut sim, peer(), round);
        (0..5).for_each(|i| find(&mut sim, peer(), 1_000 + 5 * round + i, round / 2));
        run(&mut sim, 50);
        let fresh = Some(Box::default());
        for (peer, fresh) in [(down, None), (forgetful, fresh)] {
            sim.fault_now(peer, PeerFault::Restart { fresh }).unwrap();
        }
        run(&mut sim, 10);
        peaks.push(held(&sim).into_iter().max().unwrap());
    }
    assert_eq!(sim.panics(), []);
    let (early, late) = peaks.split_at(peaks.len() / 2);
    let peak = |held: &[usize]| *held.iter().max().unwrap();
    assert!(
        peak(late) <= 3 * peak(early) + 10,
        "{early:?}, then {late:?}"
    );
}
