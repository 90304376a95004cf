//! Several transports between two peers: path selection and failover.

use core::time::Duration;

use peerglass_core::Peer;
use peerglass_mail::{Command, Draft, Hint, State};
use peerglass_sim::LinkFault;

use crate::world::{LAN, RELAY, World, config, strangers, world};

/// Returns two peers that can also reach each other over a relay.
fn two(seed: u64, loss: f64) -> World {
    let mut world = world(2, seed, loss, 0.0);
    for peer in 0..2 {
        let transport = "relay".to_owned();
        let address = peer.to_string();
        world.ask(
            peer,
            Command::Hints(vec![Hint {
                carrier: transport,
                address,
            }]),
        );
    }
    world.run_secs(1);
    world.add(0, 1, false);
    world.add(1, 0, false);
    for peer in 0..2 {
        let at = vec![Peer(1 - peer)];
        let transport = RELAY;
        world.ask(
            peer,
            Command::Announce {
                carrier: transport,
                at,
            },
        );
    }
    world
}

#[test]
fn messages_in_flight_fail_over_to_the_relay_and_arrive_once() {
    for seed in test_support::seeds(0..4) {
        let mut world = two(seed, 0.2);
        world.inject_fault(LAN, LinkFault::Cut, [20, 60]);
        world.inject_fault(RELAY, LinkFault::Delay(Duration::from_millis(80)), [0, 999]);
        for number in 0..100 {
            world.send_text(0, 1, format!("{number:02}"));
            world.run_secs(1);
        }
        world.run_secs(60);
        let all: Vec<String> = (0..100).map(|number| format!("{number:02}")).collect();
        assert_eq!(world.app(1).received(), all, "seed {seed}");
        world.check_durability("two carriers");
    }
}

#[test]
fn an_outage_of_the_preferred_transport_costs_less_than_a_second() {
    let mut world = two(1, 0.0);
    world.inject_fault(LAN, LinkFault::Cut, [20, 60]);
    world.run_secs(9);
    world.send_text(0, 1, "first");
    world.run_secs(11);
    world.send_text(0, 1, "second");
    world.run(Duration::from_millis(900));
    assert_eq!(world.app(1).received(), ["first", "second"]);
}

#[test]
fn an_outbound_only_peer_gets_its_queued_messages() {
    let mut world = strangers(2, 1, 0.0, 0.0, config());
    world.inject_fault(LAN, LinkFault::Cut, [0, 999]);
    let transport = "relay".to_owned();
    let address = "0".to_owned();
    world.ask(
        0,
        Command::Hints(vec![Hint {
            carrier: transport,
            address,
        }]),
    );
    world.run_secs(1);
    world.add(0, 1, false);
    world.send_text(0, 1, "are you there?");
    world.run_secs(30);
    world.add(1, 0, false);
    world.run_secs(1);
    assert_eq!(world.app(1).received(), ["are you there?"]);
}

#[test]
fn a_private_message_waits_for_a_private_transport() {
    let mut world = two(2, 0.0);
    world.inject_fault(RELAY, LinkFault::Cut, [0, 600]);
    world.run_secs(10);
    let draft = Draft {
        is_private: true,
        ..Draft::default()
    };
    world.draft(0, 1, draft);
    world.send_text(0, 1, "openly");
    world.run_secs(500);
    assert_eq!(world.app(1).received(), ["openly"]);
    world.run_secs(500);
    assert_eq!(world.app(1).letters().count(), 2);
    assert_eq!(world.app(0).last(), Some(State::Delivered));
}

#[test]
fn every_contact_is_dialled_although_the_transport_has_links_to_others() {
    let mut world = strangers(3, 1, 0.0, 0.0, config());
    world.inject_fault(LAN, LinkFault::Cut, [0, 999]);
    let transport = "relay".to_owned();
    let address = "1".to_owned();
    world.ask(
        1,
        Command::Hints(vec![Hint {
            carrier: transport,
            address,
        }]),
    );
    let transport = RELAY;
    let at = vec![Peer(2)];
    world.ask(
        0,
        Command::Announce {
            carrier: transport,
            at,
        },
    );
    world.run_secs(1);
    world.add(1, 0, false);
    world.run_secs(1);
    world.crash(1);
    world.add(0, 1, false);
    world.run_secs(100);
    world.restart(1);
    world.send_text(1, 0, "result");
    world.run_secs(61);
    assert_eq!(world.app(0).received(), ["result"]);
}

#[test]
fn a_contact_that_is_added_between_announcements_is_found_on_the_lan_at_once() {
    let mut world = strangers(2, 1, 0.0, 0.0, config());
    world.run_secs(20);
    world.add(0, 1, false);
    world.add(1, 0, false);
    world.send_text(0, 1, "hello");
    world.run_secs(1);
    assert_eq!(world.app(1).received(), ["hello"]);
}
