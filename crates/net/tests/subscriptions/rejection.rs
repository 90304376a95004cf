//! Copies and jobs that a subscriber rejects.

use peerglass_net::{Message, Redelivery};

use super::jobs::worker;
use super::{SECOND, Scene, durable};

#[test]
fn a_rejected_copy_returns_once_after_its_backoff_even_if_the_subscription_is_reopened() {
    for (closed, early, late) in [(0, "", "a"), (40, "a", "")] {
        let mut scene = Scene::new(1);
        let (bob, all) = scene.subscriber("bob", durable());
        scene.publish("t", "a");
        let policy = Redelivery::default().delay(SECOND * 30);
        scene.run(all.next()).unwrap().reject(&policy);
        drop(all);
        scene.wait(closed);
        let all = scene.subscribe(&bob, durable());
        assert_eq!(scene.read(&all), early);
        scene.wait(60);
        assert_eq!(scene.read(&all), late);
    }
}

#[test]
fn a_copy_returns_to_its_own_subscription_until_it_is_a_dead_letter() {
    let mut scene = Scene::new(2);
    let (bob, all) = scene.subscriber("bob", durable());
    let plain = scene.subscribe(&bob, ">");
    let dead = bob.messages("dead");
    let policy = Redelivery::default().dead_letter("dead", 2);
    scene.publish("t", "a");
    for (subscriber, rejections) in [(&plain, 0), (&all, 0), (&all, 1)] {
        let message = scene.run(subscriber.next()).unwrap();
        assert_eq!(message.rejections(), rejections);
        message.reject(&policy);
    }
    assert_eq!(scene.run(dead.next()).unwrap().original_topic(), Some("t"));
    assert_eq!([&all, &plain].map(|it| scene.read(it)), ["", ""]);
}

#[test]
fn a_rejected_job_outlives_its_expiry_until_it_is_a_dead_letter() {
    // The first rejection comes before the expiry or after it.
    for (work, restarts) in [(0, false), (40, false), (0, true)] {
        let mut scene = Scene::new(3);
        let (bob, jobs) = scene.subscriber("bob", worker(1));
        let dead = bob.messages("dead");
        let policy = Redelivery::default().delay(SECOND * 20);
        scene.publish("t", Message::from("a").expires(SECOND * 30));
        for rejections in 0..4 {
            let job = scene.world.run_within(SECOND * 100, jobs.next());
            let job = job.flatten().unwrap();
            assert_eq!(job.rejections(), rejections);
            scene.wait(work);
            job.reject(&policy.clone().dead_letter("dead", 4));
            scene.wait(1);
            if restarts {
                scene.publisher = scene.world.open("publisher");
            }
        }
        assert_eq!(scene.run(dead.next()).unwrap().text(), Some("a"));
        assert_eq!(scene.drain(), []);
    }
}

#[test]
fn a_rejected_job_expires_with_the_worker_that_holds_it_or_a_default_life_later() {
    for is_held in [true, false] {
        let mut scene = Scene::new(4);
        (scene.world).configure("publisher", |config| config.life = SECOND * 600);
        let (_bob, jobs) = scene.subscriber("bob", worker(1));
        scene.publish("t", Message::from("a").expires(SECOND * 30));
        let policy = Redelivery::default().delay(SECOND * 40);
        scene.run(jobs.next()).unwrap().reject(&policy);
        let _held = is_held.then(|| scene.world.run(jobs.next()).unwrap());
        scene.wait(1);
        jobs.close();
        scene.wait(580);
        assert_eq!(scene.unfinished(), usize::from(!is_held));
        scene.wait(70);
        assert_eq!(scene.drain(), [("expired", 1)]);
    }
}

#[test]
fn a_worker_that_keeps_rejected_jobs_finishes_them_in_order() {
    for (options, order) in [(worker(1), "bca"), (worker(1).keep_rejected(), "abc")] {
        let mut scene = Scene::new(5);
        let (_bob, jobs) = scene.subscriber("bob", options);
        assert_eq!(["a", "b", "c"].map(|it| scene.publish("t", it)), [1; 3]);
        scene
            .run(jobs.next())
            .unwrap()
            .reject(&Redelivery::default());
        assert_eq!(scene.read(&jobs), order);
        assert_eq!(scene.drain(), []);
    }
}

#[test]
fn a_kept_job_returns_without_its_publisher_and_stays_first_when_its_worker_restarts() {
    let mut scene = Scene::new(6);
    let (_bob, jobs) = scene.subscriber("bob", worker(1).keep_rejected());
    assert_eq!(["a", "b"].map(|it| scene.publish("t", it)), [1; 2]);
    scene.wait(1);
    scene.world.crash("publisher");
    for rejections in 0..3 {
        let job = scene.run(jobs.next()).unwrap();
        assert_eq!((job.text(), job.rejections()), (Some("a"), rejections));
        job.reject(&Redelivery::default());
    }
    scene.publisher = scene.world.open("publisher");
    let (bob, jobs) = scene.subscriber("bob", worker(1).keep_rejected());
    assert_eq!(scene.read(&jobs), "ab");
    let refusal = scene.run(bob.subscribe(durable().keep_rejected()));
    assert!(refusal.unwrap_err().to_string().contains("`keep_rejected`"));
}
