//! Payloads, subscriptions and tracing.

mod closing;
mod exchange;
mod formats;
mod logging;
mod manual;
mod released;
mod topics;

use peerglass_net::{Net, World};

/// Returns a world with two contacts that have reached each other.
fn pair() -> (World, Net, Net) {
    let mut world = World::new(1);
    let (alice, bob) = (world.open("alice"), world.open("bob"));
    world.introduce("alice", "bob");
    assert_eq!(world.run(alice.connect(bob.key())), Ok(Ok(())));
    // Each was a stranger to the other at first.
    for net in [&alice, &bob] {
        while futures::FutureExt::now_or_never(net.next()).is_some() {}
    }
    (world, alice, bob)
}
