//! The effects of a world's seed and of a crash.

use std::cell::RefCell;
use std::collections::BTreeSet;
use std::rc::Rc;
use std::time::Duration;

use peerglass_net::{Item, Net, World};

const SECOND: Duration = Duration::from_secs(1);

type Log = Rc<RefCell<Vec<String>>>;

/// Starts a peer that logs the messages that it receives.
fn start_server(world: &mut World) -> Log {
    let log = Log::default();
    let own = Rc::clone(&log);
    world.start("server", move |net| {
        let log = Rc::clone(&own);
        async move {
            while let Some(item) = net.next().await {
                if let Item::Message(message) = item {
                    log.borrow_mut().extend(message.text().map(str::to_owned));
                    message.accept();
                }
            }
        }
    });
    log
}

/// Returns the distinct results of `run` over some seeds, each of which must repeat its result.
fn orders(run: impl Fn(u64) -> String) -> Vec<String> {
    let repeated = |seed| {
        let order = run(seed);
        assert_eq!(order, run(seed), "seed {seed}");
        order
    };
    Vec::from_iter((0..12).map(repeated).collect::<BTreeSet<_>>())
}

#[test]
fn the_seed_varies_the_order_of_simultaneous_messages() {
    let run = |seed| {
        let mut world = World::new(seed);
        let log = start_server(&mut world);
        let (alice, bob) = (world.open("alice"), world.open("bob"));
        let server = world.introduce("alice", "server").key;
        world.introduce("bob", "server");
        world.run_for(5 * SECOND);
        let both = futures::future::try_join(alice.send(server, "a"), bob.send(server, "b"));
        world.run(both).unwrap().unwrap();
        world.run_for(5 * SECOND);
        log.take().concat()
    };
    assert_eq!(run(0), "ab");
    assert_eq!(orders(run), ["ab", "ba"]);
}

#[test]
fn the_seed_varies_the_order_of_applications_that_wake_together() {
    let run = |seed| {
        let mut world = World::new(seed);
        let log = Log::default();
        for name in ["a", "b"] {
            let log = Rc::clone(&log);
            world.start(name, move |net| {
                let log = Rc::clone(&log);
                async move {
                    net.sleep(SECOND).await;
                    log.borrow_mut().push(name.to_owned());
                }
            });
        }
        world.run_for(2 * SECOND);
        log.take().concat()
    };
    assert_eq!(run(0), "ab");
    assert_eq!(orders(run), ["ab", "ba"]);
}

#[test]
fn a_destructor_of_a_crashed_application_reaches_no_peer() {
    struct Farewell(Net, peerglass_net::PublicKey);

    impl Drop for Farewell {
        fn drop(&mut self) {
            let _ = futures::FutureExt::now_or_never(self.0.send(self.1, "farewell"));
        }
    }

    for (lifetime, expected) in [(SECOND, "farewell"), (100 * SECOND, "")] {
        let mut world = World::new(1);
        let log = start_server(&mut world);
        world.open("alice");
        let server = world.introduce("alice", "server").key;
        world.start("alice", move |net| async move {
            let _farewell = Farewell(net.clone(), server);
            net.sleep(lifetime).await;
        });
        world.run_for(10 * SECOND);
        world.crash("alice");
        world.open("alice");
        world.run_for(200 * SECOND);
        assert_eq!(log.take().concat(), expected);
    }
}
