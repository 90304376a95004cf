//! Messages to a peer that has not added their sender.

use std::time::Duration;

use peerglass_net::{State, World};

#[test]
fn a_long_message_does_not_flood_a_peer_that_has_not_added_its_sender() {
    const LENGTH: usize = 50_000;
    let mut world = World::new(1);
    let [alice, bob] = ["alice", "bob"].map(|name| world.open_on(name, &["lan"]));
    let to = alice.add(bob.card());
    world.run_for(Duration::from_secs(2));
    let packets = world.capture();
    let sent = world
        .run(alice.send(to, "x".repeat(LENGTH)))
        .unwrap()
        .unwrap();
    world.run_for(Duration::from_secs(10));
    let bytes: usize = packets.take().iter().map(|it| it.bytes.len()).sum();
    assert!(bytes < 10 * LENGTH, "{bytes}");
    bob.add(alice.card());
    world.run_for(Duration::from_secs(2));
    assert_eq!(sent.state(), State::Delivered);
}
