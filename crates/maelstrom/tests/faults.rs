//! Each kind of fault breaks a node without retries, and not one with them.

use std::time::Duration;

use peerglass_maelstrom::{Nemesis, Topology, Verdict, Workload};
use test_support::sized;

use crate::{fails, passes, test_of};

#[test]
fn a_node_without_retries_fails_under_partitions_with_every_seed() {
    let mut test = test_of(Workload::Broadcast, "Flood");
    test.set_node_count(2);
    test.nemesis = vec![Nemesis::Partition];
    // So few requests and such short partitions that chance would catch nothing.
    (test.rate, test.nemesis_interval) = (0.1, Duration::from_millis(10));
    for seed in 0..sized(3, 6) {
        test.seed = seed;
        assert_eq!(test.run().unwrap().strict_verdict(), Verdict::Invalid);
    }
}

#[test]
fn loss_and_one_way_partitions_need_retries() {
    for (loss, nemesis) in [(0.3, vec![]), (0.0, vec![Nemesis::OneWay])] {
        let mut test = test_of(Workload::Broadcast, "Flood");
        (test.loss, test.nemesis, test.topology) = (loss, nemesis, Topology::Line);
        assert_eq!(test.run().unwrap().strict_verdict(), Verdict::Invalid);
        test.args = vec!["Gossip".into()];
        passes(&test);
    }
}

#[test]
fn duplicates_break_a_counter_that_forwards_deltas() {
    let mut test = test_of(Workload::GCounter, "ForwardedDeltas");
    passes(&test);
    test.duplication = 0.3;
    fails(&test, &["the final read of"]);
}

#[test]
fn a_pause_delays_messages_and_a_kill_loses_state() {
    let mut test = test_of(Workload::GCounter, "ForwardedDeltas");
    test.nemesis = vec![Nemesis::Pause];
    let net = passes(&test).results()["net"]["all"].clone();
    assert_eq!(net["recv_count"], net["send_count"]);
    test.nemesis = vec![Nemesis::Kill];
    fails(&test, &["the final read of"]);
}

#[test]
fn a_stateless_node_survives_all_faults_at_once() {
    let mut test = test_of(Workload::LinKv, "LinearizableProxy");
    test.nemesis = vec![Nemesis::Kill, Nemesis::Pause, Nemesis::Partition];
    test.time_limit = Duration::from_secs(20);
    let stats = passes(&test).results()["stats"].clone();
    assert!(stats["info_count"].as_u64() > Some(0), "{stats}");
}

#[test]
fn a_node_gets_no_message_before_it_has_answered_init() {
    let mut test = test_of(Workload::Echo, "SlowStart");
    let net = passes(&test).results()["net"]["all"].clone();
    assert_eq!(net["recv_count"], net["send_count"]);
    // After a restart, clients wait too. They time out on a node that is down.
    (test.nemesis, test.time_limit) = (vec![Nemesis::Kill], Duration::from_secs(30));
    test.nemesis_interval = Duration::from_secs(3);
    let report = fails(&test, &["operations timed out"]);
    assert!(report.results()["node_failure"].is_null(), "{report}");
}

#[test]
fn nodes_may_wait_for_each_other_before_they_answer_init() {
    passes(&test_of(Workload::Echo, "MutualStart"));
}

#[test]
fn a_node_is_not_blamed_for_waiting_for_a_held_message() {
    let mut test = test_of(Workload::Echo, "RingStart");
    test.set_node_count(3);
    assert!(passes(&test).to_string().contains("no longer waited"));
}
