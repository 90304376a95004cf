//! Peers with a LAN and a private transport, in the simulator, with an observer on both.

use std::time::Duration;

use peerglass_mail::Frame;
use peerglass_net::testing::{Packet, Packets};
use peerglass_net::{
    Card, Config, Item, Message, Net, Strangers, Tier, TransportFault, TransportInfo, World,
};

pub(super) const HOUR: Duration = Duration::from_secs(3600);

pub(super) fn secs(secs: u64) -> Duration {
    Duration::from_secs(secs)
}

/// Returns a world whose announcements are so rare that an idle LAN is silent.
fn world(seed: u64) -> World {
    let tor = TransportInfo {
        is_private: true,
        typical: Duration::from_millis(400),
        patience: secs(3),
        ..TransportInfo::new("tor", Tier::Relayed)
    };
    let config = Config {
        announce: HOUR * 24,
        ..Config::default()
    };
    let transports = vec![TransportInfo::new("lan", Tier::Direct), tor];
    let mut world = World::with(seed, transports, config, Box::new(peerglass_record::Off));
    world.set_discovery("tor", false);
    world
}

async fn responder(net: Net) {
    while let Some(item) = net.next().await {
        match item {
            Item::Message(message) => message.accept(),
            Item::Question(question) => question.answer("answer"),
            _ => {}
        }
    }
}

/// Returns two contacts that have an address on each transport, and have met on both.
pub(super) fn pair(seed: u64) -> (World, [Net; 2]) {
    let mut world = world(seed);
    let nets = ["alice", "bob"].map(|name| {
        let net = world.open(name);
        world.listen(name, "lan", &format!("{name}.lan"));
        net
    });
    world.introduce("alice", "bob");
    world.run_for(secs(30));
    (world, nets)
}

/// Runs `test` for at most an hour, while `peer` accepts messages and answers requests.
pub(super) fn run_beside<T>(
    world: &mut World,
    peer: &Net,
    test: impl Future<Output = T>,
) -> Option<T> {
    let both = async {
        tokio::select! {
            biased;
            result = test => result,
            () = responder(peer.clone()) => panic!("the responder has stopped"),
        }
    };
    world.run_within(HOUR, both)
}

/// Returns the senders and kinds of the frames on a transport.
pub(super) fn frames_on(transport: &str, wire: &Packets) -> Vec<(String, &'static str)> {
    let frames = wire.take().into_iter();
    let frames = frames.filter(|packet| packet.carrier == transport);
    frames.map(|packet| (packet.from, packet.kind)).collect()
}

fn card_in(packet: &Packet) -> Option<Card> {
    match Frame::decode(&packet.bytes).unwrap() {
        Frame::Here { card, .. } => Some(*card),
        _ => None,
    }
}

#[test]
fn private_messages_cause_no_frame_on_the_lan_despite_loss_and_an_outage() {
    for seed in test_support::seeds(0..6) {
        let (mut world, [alice, bob]) = pair(seed);
        let wire = world.capture();
        for transport in ["lan", "tor"] {
            world.trouble(transport, TransportFault::Loss(0.4), HOUR);
        }
        world.trouble("tor", TransportFault::Cut, secs(seed % 2 * 100));
        let done = run_beside(&mut world, &bob, async {
            for size in [10, 10, 10, 10, 10, 40_000] {
                let message = Message::new(vec![7; size]).private();
                let mut sent = alice.send(bob.key(), message).await.unwrap();
                sent.delivered().await.unwrap();
            }
        });
        world.run_for(secs(60));
        assert_eq!(frames_on("lan", &wire), [], "seed {seed}");
        assert!(done.is_some(), "seed {seed}");
    }
}

#[test]
fn each_transport_shows_only_its_own_kind_of_address() {
    let (mut world, [alice, bob]) = pair(1);
    let wire = world.capture();
    let alice_again = world.open("alice");
    world.run(alice_again.dial("tor://bob")).unwrap().unwrap();
    world.run_for(secs(30));
    let mut seen = std::collections::BTreeSet::new();
    for packet in wire.take() {
        for hint in card_in(&packet).into_iter().flat_map(|card| card.hints) {
            assert_eq!(hint.carrier, packet.carrier, "{packet:?}");
            seen.insert((packet.from.clone(), hint.carrier));
        }
    }
    assert_eq!(seen.len(), 4, "{seen:?}");
    let contact = world.run(bob.people()).unwrap().unwrap().remove(0);
    for card in [alice.card(), contact.card] {
        assert_eq!(card.hints.len(), 1, "{:?}", card.hints);
    }
}

#[test]
fn a_forged_receipt_on_the_lan_does_not_draw_a_private_message_there() {
    let (mut world, [alice, bob]) = pair(2);
    let wire = world.capture();
    world.drop_if(|packet| packet.kind == "GOT" && packet.carrier == "tor");
    let message = Message::new(vec![7; 100_000]).private();
    world.run(alice.send(bob.key(), message)).unwrap().unwrap();
    world.run_for(Duration::from_millis(300));
    let mut receipts = wire.take();
    receipts.retain(|packet| packet.kind == "GOT");
    assert!(!receipts.is_empty());
    for mut receipt in receipts {
        receipt.carrier = "lan".to_owned();
        world.inject(&receipt);
    }
    world.run_for(secs(1));
    assert!(
        frames_on("lan", &wire)
            .iter()
            .all(|(from, _)| from == "bob")
    );
}

#[test]
fn a_stranger_cannot_lure_a_peer_onto_the_other_kind_of_transport() {
    for (known, secret) in [("tor", "lan"), ("lan", "tor")] {
        let mut world = world(3);
        world.set_discovery("lan", false);
        let _alice = world.open("alice");
        let mallory = world.open("mallory");
        world.set_strangers("alice", Strangers::Welcome);
        let wire = world.capture();
        // Mallory reveals her address on the other transport, and waits to be dialled there.
        let address = world.address("mallory", secret);
        world.run(mallory.dial(&address)).unwrap().unwrap_err();
        let mut bait = wire.take().remove(0);
        let address = world.address("alice", known);
        world.run(mallory.dial(&address)).unwrap().unwrap();
        (bait.to, bait.carrier) = ("alice".to_owned(), known.to_owned());
        world.inject(&bait);
        world.run_for(HOUR * 25);
        let frames = frames_on(secret, &wire);
        assert!(frames.iter().all(|(from, _)| from != "alice"), "{frames:?}");
    }
}
