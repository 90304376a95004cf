//! Every publication is delivered, waits, or is counted as missed; and `drain`.

use std::cell::RefCell;
use std::collections::BTreeSet;
use std::rc::Rc;

use peerglass_net::subscriptions::{Publication, Subscribe};
use peerglass_net::{Message, Net, TransportFault};
use test_support::sized;

use super::jobs::worker;
use super::{SECOND, Scene, durable, member};

const COUNT: u8 = 12;

#[derive(Clone, Copy, Debug, PartialEq)]
enum Fault {
    None,
    Loss,
    SlowLink,
    Outage,
    PublisherKilled,
    PublisherClosed,
    ReceiverKilled,
    /// The receivers are offline for longer than the publications' lifetime.
    Expiry,
    /// The receivers are offline, and are removed.
    Removal,
}

/// Starts receivers, and returns the pairs of a subscription and a publication that they accept.
/// All members of a group count as the subscription 0.
fn start_receivers(
    scene: &mut Scene,
    names: &[&'static str],
    options: &Subscribe,
) -> Rc<RefCell<BTreeSet<(usize, u8)>>> {
    let accepted = Rc::<RefCell<BTreeSet<_>>>::default();
    for (at, name) in names.iter().enumerate() {
        let accepted = Rc::clone(&accepted);
        let options = options.clone();
        let subscription = if options == durable() { at } else { 0 };
        scene.world.start(name, move |net: Net| {
            let accepted = Rc::clone(&accepted);
            let options = options.clone();
            async move {
                let messages = net.subscribe(options).await.unwrap();
                while let Some(message) = messages.next().await {
                    net.sleep(SECOND / 10).await;
                    accepted
                        .borrow_mut()
                        .insert((subscription, message.body()[0]));
                    message.accept();
                }
            }
        });
        scene.world.introduce(name, "publisher");
    }
    accepted
}

fn check_account(options: &Subscribe, names: &[&'static str], size: usize, fault: Fault) {
    let mut scene = Scene::new(1);
    let case = format!("{options:?} {names:?} {size} {fault:?}");
    let accepted = start_receivers(&mut scene, names, options);
    scene.wait(5);
    assert_eq!(
        scene.publish("t", vec![COUNT]),
        if *options == durable() {
            names.len()
        } else {
            1
        }
    );
    scene.wait(5);
    accepted.take();
    match fault {
        Fault::Loss => scene
            .world
            .trouble("lan", TransportFault::Loss(0.3), SECOND * 100),
        Fault::SlowLink => scene.world.set_rate("lan", 20_000),
        Fault::Outage => scene.world.partition(&["publisher"], SECOND * 40),
        Fault::Expiry | Fault::Removal => scene.world.partition(names, SECOND * 9_000),
        _ => {}
    }
    let message = |number| Message::from(vec![number; size]).expires(SECOND * 3_000);
    let owed: usize = (0..COUNT).map(|it| scene.publish("t", message(it))).sum();
    match fault {
        Fault::PublisherKilled => scene.publisher = scene.world.open("publisher"),
        Fault::PublisherClosed => {
            scene.run(scene.publisher.clone().close());
            scene.publisher = scene.world.open("publisher");
        }
        Fault::ReceiverKilled => scene.world.restart(names[0]),
        Fault::Removal => {
            for contact in scene.run(scene.publisher.clone().people()).unwrap() {
                scene.publisher.remove(contact.card.key);
            }
        }
        _ => {}
    }
    let drained = scene
        .world
        .run_within(SECOND * 3_100, scene.publisher.drain());
    let missed = Vec::from_iter(drained.expect(&case).unwrap().missed().clone());
    assert_eq!((scene.waiting(), scene.unfinished()), (0, 0), "{case}");
    if *options != worker(2) {
        // Copies are on their receivers' disks by now, and jobs are done.
        scene.wait(5);
    }
    let expected = match fault {
        Fault::Removal if *options != worker(2) => vec![("ended", owed as u64)],
        Fault::Expiry | Fault::Removal => vec![("expired", owed as u64)],
        _ => Vec::new(),
    };
    assert_eq!(missed, expected, "{case}");
    let missed: u64 = missed.iter().map(|(_, count)| count).sum();
    assert_eq!(accepted.borrow().len() + missed as usize, owed, "{case}");
}

#[test]
fn when_a_publisher_is_drained_each_stored_publication_is_delivered_or_counted() {
    use Fault::*;
    let faults = [
        None,
        Loss,
        SlowLink,
        Outage,
        PublisherKilled,
        PublisherClosed,
        ReceiverKilled,
        Expiry,
        Removal,
    ];
    for (turn, options) in [durable(), member().durable("all"), worker(2)]
        .into_iter()
        .enumerate()
    {
        for names in [&["a"][..], &["a", "b", "c"]] {
            for size in sized(&[100, 17_000][..], &[100, 17_000, 262_000]) {
                // In the default tier, each kind of subscription gets a third of the faults.
                for fault in faults.into_iter().skip(sized(turn, 0)).step_by(sized(3, 1)) {
                    check_account(&options, names, *size, fault);
                }
            }
        }
    }
}

#[test]
fn a_publication_without_a_receiver_is_counted_once() {
    for is_transient in [false, true] {
        let mut scene = Scene::new(2);
        let publisher = scene.publisher.clone();
        let publish = |scene: &mut Scene| {
            let publication = Publication::new("t", "a");
            let publication = if is_transient {
                publication.transient()
            } else {
                publication
            };
            assert_eq!(scene.run(publisher.publish_with(publication)), Ok(0));
        };
        publish(&mut scene);
        let _bob = scene.subscriber("bob", "other");
        publish(&mut scene);
        scene.contact("away");
        scene.world.crash("away");
        publish(&mut scene);
        let drained = scene.run(publisher.drain()).unwrap();
        assert_eq!(
            *drained.missed(),
            [("no_subscriber", 2), ("unknown", 1)].into()
        );
    }
}

#[test]
fn drain_waits_for_messages_and_fails_when_the_peer_stops() {
    let mut scene = Scene::new(3);
    let publisher = scene.publisher.clone();
    let bob = scene.contact("bob").key();
    scene.world.crash("bob");
    let sent = scene.run(publisher.send(bob, "a")).unwrap();
    assert!(
        scene
            .world
            .run_within(SECOND * 100, publisher.drain())
            .is_none()
    );
    assert_eq!(scene.run(publisher.try_drain()).unwrap(), None);
    scene.world.open("bob");
    let drained = scene.world.run(publisher.drain()).unwrap().unwrap();
    assert_eq!(scene.run(publisher.try_drain()).unwrap(), Some(drained));
    assert_eq!(sent.state(), peerglass_net::State::Delivered);
    scene.world.crash("publisher");
    assert!(scene.run(publisher.drain()).is_err());
}
