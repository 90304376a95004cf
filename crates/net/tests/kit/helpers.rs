//! `assert_eventually`, `Load`, the mock transport and replays.

use std::time::Duration;

use peerglass_net::testing::{Load, LoadError, MockTransport, NoReplay, assert_eventually};
use peerglass_net::{
    Config, Net, PublicKey, Settings, Signal, Tier, TransportFault, TransportInfo, World,
};
use peerglass_record::Off;
use serde_json::Value;

const SECOND: Duration = Duration::from_secs(1);

/// Returns a transport with a round-trip time of 200 ms.
fn radio() -> Vec<TransportInfo> {
    vec![TransportInfo {
        typical: SECOND / 5,
        ..TransportInfo::new("radio", Tier::Direct)
    }]
}

fn pair(world: &mut World) -> (Net, PublicKey) {
    let alice = world.open("alice");
    let _bob = world.open("bob");
    let bob = world.introduce("alice", "bob").key;
    (alice, bob)
}

#[test]
fn assert_eventually_returns_soon_after_the_condition_holds() {
    let mut world = World::with_carriers(1, radio());
    let (alice, _) = pair(&mut world);
    let is_online = async || alice.people().await.unwrap()[0].is_here;
    let wait = assert_eventually(&alice, SECOND * 10, is_online);
    world.run(wait).unwrap();
    assert!((SECOND / 10..SECOND).contains(&world.now()));
}

#[test]
#[should_panic(expected = "helpers.rs")]
fn assert_eventually_names_its_caller_when_the_condition_never_returns() {
    let mut world = World::new(1);
    let alice = world.open("alice");
    let wait = assert_eventually(&alice, SECOND, std::future::pending);
    let _ = world.run(wait);
}

#[test]
#[should_panic(expected = "not met within 1s")]
fn assert_eventually_fails_at_its_timeout() {
    let mut world = World::new(1);
    let alice = world.open("alice");
    let _ = world.run_within(
        SECOND * 2,
        assert_eventually(&alice, SECOND, async || false),
    );
}

#[test]
fn a_load_measures_the_round_trip_time_and_the_rate_of_a_transport() {
    let mut world = World::with_carriers(1, radio());
    let (alice, bob) = pair(&mut world);
    world.run_for(SECOND * 10);
    let measured = world.run(Load::new(10).run(&alice, bob)).unwrap().unwrap();
    let median = measured.latency(0.5);
    assert!((SECOND / 5..SECOND / 4).contains(&median), "{measured}");
    assert!((4.0..5.0).contains(&measured.messages_per_second()));
    world.set_rate("radio", 10_000);
    let load = Load::new(20).size(4_000).concurrency(4);
    let measured = world.run(load.run(&alice, bob)).unwrap().unwrap();
    let rate = measured.bytes_per_second();
    assert!((5_000.0..10_000.0).contains(&rate), "{measured}");
    assert!(measured.latency(0.0) < measured.latency(1.0));
}

#[test]
fn a_load_that_is_not_delivered_has_no_result() {
    let mut world = World::new(1);
    let (alice, bob) = pair(&mut world);
    world.crash("bob");
    let outcome = world.run(Load::new(3).timeout(SECOND).run(&alice, bob));
    std::assert_matches!(outcome, Ok(Err(LoadError::Undelivered(_))));
}

#[tokio::test]
async fn the_mock_records_frames_and_fails_on_request() {
    let mock = MockTransport::default();
    let folder = tempfile::tempdir().unwrap();
    let start = async |name: &str, transport| {
        let settings = Settings::new(folder.path().join(name)).carrier(transport);
        settings.start().await.unwrap()
    };
    let alice = start("a", mock.clone()).await;
    let bob = start("b", mock.peer()).await;
    bob.add(alice.card());
    let load = Load::new(3).size(1_000);
    load.run(&alice, alice.add(bob.card())).await.unwrap();
    let sent: usize = mock.sent().iter().map(|(_, frame)| frame.len()).sum();
    assert!(sent > 3_000);

    let shows = async |line: &str| {
        let has_line = async || alice.metrics().await.unwrap().contains(line);
        assert_eventually(&alice, SECOND * 60, has_line).await;
    };
    mock.set_failure(Some("unplugged"));
    let before = mock.sent();
    alice.send(bob.key(), "hello").await.unwrap();
    shows("frames_unsent_total{carrier=\"mock\"}").await;
    assert_eq!(mock.sent(), before);
    mock.inject(Signal::Down("unplugged".into()));
    shows("carrier_up{carrier=\"mock\"} 0").await;
}

/// Delivers a message despite loss and a partition.
fn run_with_faults(world: &mut World) {
    let (alice, bob) = pair(world);
    world.trouble("radio", TransportFault::Loss(0.3), SECOND * 60);
    world.partition(&["bob"], SECOND * 5);
    world.run(Load::new(2).run(&alice, bob)).unwrap().unwrap();
}

#[test]
fn a_replay_has_the_names_the_faults_and_every_frame() {
    let mut world = World::with_carriers(1, radio());
    let packets = world.capture();
    run_with_faults(&mut world);
    let replay: Value = serde_json::from_str(&world.replay().unwrap().to_json()).unwrap();
    let rows = |table: &str| replay["tables"][table]["rows"].clone();
    assert!(rows("peers").to_string().contains("alice"));
    assert!(rows("faults").to_string().contains("partition"));
    assert!(rows("states").to_string().contains("[true,true]"));
    let messages = rows("messages");
    assert_eq!(messages.as_array().unwrap().len(), packets.take().len());
}

#[test]
fn recording_does_not_change_a_run() {
    let plain = World::with(1, radio(), Config::default(), Box::new(Off));
    std::assert_matches!(plain.replay(), Err(NoReplay::NotRecorded));
    let [plain, recorded] = [plain, World::with_carriers(1, radio())].map(|mut world| {
        let packets = world.capture();
        run_with_faults(&mut world);
        packets.take()
    });
    assert!(!plain.is_empty() && plain == recorded);
}

#[test]
#[should_panic(expected = "a planted failure")]
fn a_failure_under_a_seed_fails_the_test() {
    peerglass_net::testing::for_each_seed(|_| panic!("a planted failure"));
}
