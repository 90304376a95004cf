//! What a peer leaves behind when it closes, and what it reports of that.

use peerglass_net::Message;
use peerglass_net::subscriptions::{Publication, Subscribe};

use super::drops::{keep_lines, take_lines};
use super::jobs::worker;
use super::{SECOND, Scene, durable};

#[test]
fn what_has_arrived_is_read_after_the_peer_has_closed_and_is_not_counted_as_missed() {
    for (options, left) in [
        (Subscribe::new("t"), "unread=2 unaccepted=0"),
        (durable(), "unread=1 unaccepted=1"),
    ] {
        let mut scene = Scene::new(1);
        let publisher = scene.publisher.clone();
        let (bob, reader) = scene.subscriber("bob", options);
        keep_lines(&bob);
        scene.publish("t", "a");
        scene.wait(1);
        let transient = Publication::new("t", "b").transient();
        assert_eq!(scene.run(publisher.publish_with(transient)), Ok(1));
        scene.wait(1);
        scene.run(bob.close());
        assert_eq!(scene.read(&reader), "ab");
        let lines = take_lines();
        assert!(lines.contains(left) && !lines.contains("missed"), "{lines}");
        assert_eq!(scene.drain(), []);
    }
}

#[test]
fn closing_warns_of_jobs_and_copies_that_wait_and_counts_each_once() {
    for (options, left) in [
        (worker(1), "messages=0 jobs=3"),
        (durable(), "messages=3 jobs=0"),
    ] {
        let mut scene = Scene::new(2);
        let (_bob, reader) = scene.subscriber("bob", options);
        keep_lines(&scene.publisher);
        scene.world.cut("bob", "publisher");
        assert_eq!(["a", "b", "c"].map(|it| scene.publish("t", it)), [1; 3]);
        scene.run(scene.publisher.clone().close());
        let lines = take_lines();
        let warning = format!("warning: closing with a backlog: {left}");
        assert!(lines.contains(&warning), "{lines}");

        scene.world.heal("bob", "publisher");
        scene.publisher = scene.world.open("publisher");
        keep_lines(&scene.publisher);
        assert_eq!(scene.read(&reader), "abc");
        scene.run(scene.publisher.clone().close());
        assert_eq!(take_lines(), "");
    }
}

#[test]
fn what_has_expired_while_the_publisher_was_closed_is_logged_at_its_start() {
    for options in [worker(1), durable()] {
        let mut scene = Scene::new(3);
        let (bob, _reader) = scene.subscriber("bob", options);
        scene.run(bob.close());
        scene.wait(1);
        scene.publish("t", Message::from("a").expires(SECOND * 30));
        scene.run(scene.publisher.clone().close());
        scene.wait(60);
        scene.publisher = scene.world.open("publisher");
        scene.wait(1);
        keep_lines(&scene.publisher);
        assert_eq!(scene.drain(), [("expired", 1)]);
        assert!(take_lines().contains("reason=expired count=1"));
    }
}
