//! Private publications of a peer that also has a plain transport.

use peerglass_net::{Config, Message, Tier, TransportFault, TransportInfo, World};

use super::jobs::worker;
use super::{SECOND, Scene, durable, member};

/// Returns a scene whose announcements are so rare that an idle LAN is silent.
fn scene(seed: u64) -> Scene {
    let tor = TransportInfo {
        is_private: true,
        ..TransportInfo::new("tor", Tier::Relayed)
    };
    let config = Config {
        announce: SECOND * 86_400,
        ..Config::default()
    };
    let transports = vec![TransportInfo::new("lan", Tier::Direct), tor];
    let mut world = World::with(seed, transports, config, Box::new(peerglass_record::Off));
    let publisher = world.open("publisher");
    Scene { world, publisher }
}

fn private(text: &str) -> Message {
    Message::from(text).private()
}

#[test]
fn a_private_publication_causes_no_plain_frame_despite_loss_an_outage_and_a_lapse() {
    for (seed, outage) in test_support::seeds(0..6).zip([0, 40, 300].into_iter().cycle()) {
        let mut scene = scene(seed);
        let (_, all) = scene.subscriber("bob", durable());
        let _others = (scene.subscriber("carol", ">"), scene.contact("dave"));
        scene.wait(30);
        let wire = scene.world.capture();
        scene
            .world
            .trouble("tor", TransportFault::Loss(0.4), SECOND * 600);
        scene
            .world
            .trouble("tor", TransportFault::Cut, SECOND * outage);
        assert_eq!(scene.publish("t", private("a")), 2);
        scene.wait(1200);
        assert_eq!(scene.read(&all), "a");
        let leak = wire.take().into_iter().find(|it| it.carrier == "lan");
        assert_eq!(leak, None, "seed {seed}");
    }
}

#[test]
fn a_subscriber_without_a_private_path_gets_only_plain_publications() {
    let mut scene = scene(1);
    scene.world.open_on("bob", &["lan"]);
    let (bob, all) = scene.subscriber("bob", ">");
    let _passed_over = scene.subscribe(&bob, member());
    let (_, worker) = scene.subscriber("carol", member());
    scene.wait(30);
    assert_eq!(["a", "b"].map(|it| scene.publish("t", private(it))), [2, 2]);
    assert_eq!(scene.read(&worker), "ab");
    scene.wait(300);
    assert_eq!(scene.publish("t", "c"), 2);
    assert_eq!(scene.read(&all), "c");
}

#[test]
fn a_worker_that_cannot_witness_for_a_private_job_still_gets_plain_ones() {
    for transports in [&["lan"][..], &["lan", "tor"]] {
        let mut scene = scene(2);
        let (_alice, first) = scene.subscriber("alice", worker(1));
        scene.publish("t", private("a"));
        let _running = scene.run(first.next()).unwrap();
        scene.world.open_on("bob", transports);
        let (_bob, second) = scene.subscriber("bob", worker(1));
        scene.wait(30);
        scene
            .world
            .trouble("tor", TransportFault::Cut, SECOND * 9_000);
        scene.wait(200);
        scene.publish("t", "b");
        let job = scene.world.run_within(SECOND * 60, second.next()).flatten();
        assert_eq!(job.unwrap().text(), Some("b"), "{transports:?}");
    }
}

#[test]
fn a_private_job_does_not_keep_the_plain_ones_of_a_dead_worker_from_a_plain_worker() {
    for is_private_first in [true, false] {
        let mut scene = scene(3);
        let (_alice, _held) = scene.subscriber("alice", worker(2));
        let mut jobs = [private("private"), Message::from("plain")];
        jobs.rotate_left(usize::from(!is_private_first));
        assert_eq!(jobs.map(|job| scene.publish("t", job)), [1, 1]);
        scene.world.open_on("bob", &["lan"]);
        let (_bob, second) = scene.subscriber("bob", worker(2));
        scene.wait(30);
        scene.world.crash("alice");
        let job = scene.world.run_within(SECOND * 20, second.next()).flatten();
        assert_eq!(job.unwrap().text(), Some("plain"));
        assert_eq!(scene.read(&second), "");
    }
}

#[test]
fn a_private_job_that_was_taken_back_causes_no_plain_poll_after_a_plain_job() {
    let mut scene = scene(4);
    let (_alice, first) = scene.subscriber("alice", worker(1));
    scene.publish("t", private("a"));
    let _running = scene.run(first.next()).unwrap();
    let (_bob, second) = scene.subscriber("bob", worker(1));
    scene.world.partition(&["alice"], SECOND * 40);
    let _moved = scene.world.run_within(SECOND * 30, second.next()).unwrap();
    scene.wait(90);
    // Alice has room for this job as far as the publisher knows, and gives it back.
    scene.publish("t", Message::from("b").expires(SECOND * 5));
    scene.wait(60);
    assert_eq!(scene.unfinished(), 1);
    let wire = scene.world.capture();
    scene.wait(60);
    let leak = wire.take().into_iter().find(|it| it.carrier == "lan");
    assert_eq!(leak, None);
}

#[test]
fn answers_about_plain_jobs_do_not_keep_a_private_one_beyond_its_expiry() {
    for is_cut in [false, true] {
        let mut scene = scene(5);
        let (_alice, jobs) = scene.subscriber("alice", worker(2));
        scene.publish("t", private("a").expires(SECOND * 30));
        scene.publish("t", Message::from("b"));
        let _running = [(); 2].map(|()| scene.run(jobs.next()).unwrap());
        scene.wait(10);
        scene.world.drop_if(move |it| is_cut && it.carrier == "tor");
        scene.wait(90);
        assert_eq!(scene.unfinished(), if is_cut { 1 } else { 2 });
    }
}
