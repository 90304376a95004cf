//! Items whose topic has only another kind of receiver.

use peerglass_net::Strangers;
use peerglass_net::subscriptions::Publication;

use super::Scene;
use super::drops::{keep_lines, take_lines};

#[test]
fn a_handler_warns_once_of_the_publications_that_it_does_not_get() {
    let stored = Publication::new("order", "a");
    for publication in [stored.clone(), stored.transient()] {
        for is_local in [false, true] {
            let mut scene = Scene::new(1);
            let publisher = scene.publisher.clone();
            let (bob, _other) = scene.subscriber("bob", "other");
            let receiver = if is_local { &publisher } else { &bob };
            let _handler = receiver.messages("order");
            keep_lines(receiver);
            scene.publish("unhandled", "a");
            for _ in 0..3 {
                assert_eq!(
                    scene.run(publisher.publish_with(publication.clone())),
                    Ok(0)
                );
                scene.wait(1);
            }
            let lines = take_lines();
            assert_eq!(lines.matches("warning").count(), 1, "{lines}");
            assert!(lines.contains("\"order\" has reached no subscriber"));
            assert_eq!(scene.drain(), [("no_subscriber", 4)]);
        }
    }
}

#[test]
fn a_visitor_learns_only_the_topics_of_public_publications() {
    let mut scene = Scene::new(2);
    (scene.world).configure("publisher", |it| it.strangers = Strangers::Welcome);
    let publisher = scene.publisher.clone();
    let visitor = scene.world.open("visitor");
    visitor.add(publisher.card());
    let _other = scene.subscribe(&visitor, "other");
    let _handler = visitor.messages("order");
    keep_lines(&visitor);
    let plain = Publication::new("order", "a");
    for (publication, is_told) in [(plain.clone(), false), (plain.public(), true)] {
        assert_eq!(scene.run(publisher.publish_with(publication)), Ok(0));
        scene.wait(1);
        assert_eq!(take_lines().contains("order"), is_told);
    }
}

#[test]
fn a_broadcast_for_a_subscription_is_counted() {
    let mut scene = Scene::new(3);
    let (bob, _news) = scene.subscriber("bob", "news");
    for topic in ["news", "other"] {
        scene
            .run(scene.publisher.clone().broadcast(topic, "a"))
            .unwrap();
    }
    scene.wait(1);
    assert_eq!(scene.missed(&bob, "misdirected"), 1);
}
