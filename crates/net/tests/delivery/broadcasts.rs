//! A broadcast does not count contacts that are known to be gone.

use std::time::Duration;

use peerglass_net::{Net, World};

const SECOND: Duration = Duration::from_secs(1);

fn three(has_discovery: bool) -> (World, [Net; 3]) {
    let mut world = World::new(1);
    world.set_discovery("lan", has_discovery);
    let nets = ["alice", "bob", "carol"].map(|name| world.open(name));
    world.introduce("alice", "bob");
    world.introduce("alice", "carol");
    assert_eq!(reached(&mut world, &nets[0]), 2);
    (world, nets)
}

fn reached(world: &mut World, net: &Net) -> usize {
    world.run_for(SECOND * 2);
    world.run(net.broadcast("news", "hello")).unwrap().unwrap()
}

#[test]
fn a_lost_connection_counts_again_when_the_contact_is_back() {
    let (mut world, [alice, _bob, _carol]) = three(false);
    world.crash("bob");
    assert_eq!(reached(&mut world, &alice), 1);
    let _bob = world.open("bob");
    assert_eq!(reached(&mut world, &alice), 2);
}

#[test]
fn a_contact_that_acknowledges_nothing_is_not_counted() {
    let (mut world, [alice, bob, _carol]) = three(true);
    world.crash("bob");
    world.run(alice.send(bob.key(), "hello")).unwrap().unwrap();
    world.run_for(SECOND * 5);
    assert_eq!(reached(&mut world, &alice), 1);
}

#[test]
fn a_goodbye_counts_until_the_next_start_and_its_replay_does_not() {
    let (mut world, [alice, bob, _carol]) = three(true);
    world.run_for(SECOND * 10);
    let packets = world.capture();
    world.run(bob.close()).unwrap();
    assert_eq!(reached(&mut world, &alice), 1);
    let mut goodbye = packets.take();
    goodbye.retain(|packet| packet.from == "bob");
    assert!(!goodbye.is_empty());
    let _bob = world.open("bob");
    world.run_for(SECOND * 10);
    goodbye.iter().for_each(|packet| world.inject(packet));
    assert_eq!(reached(&mut world, &alice), 2);
}
