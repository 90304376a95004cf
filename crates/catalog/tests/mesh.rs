//! The BitChat mesh on the simulated radio.

use peerglass_lab::experiment::Experiment;
use test_support::is_long;

use crate::support::{Figures, lab, parse};

/// Runs five peers that stand in a row, each in range of the next only. The first broadcasts,
/// once all have heard its announcement.
fn row(keys: &str) -> Figures {
    let text = format!(
        "protocol = 'mesh'\npeers = 5\nduration = '50 s'\njoin.within = '1 s'
        workload = [{{ kind = 'broadcast', count = 4, from = '40 s', until = '45 s', who = {{ peers = [0] }} }}]
        mesh.radio.side = '100 m'
        mesh.radio.fixed = [[0, 0], [25, 0], [50, 0], [75, 0], [100, 0]]\n{keys}"
    );
    Figures::of(&parse(&text).expect("a valid scenario"), 1)
}

#[test]
fn a_broadcast_goes_as_many_hops_as_its_ttl() {
    let reach = |ttl| row(&format!("mesh.sync = '0 s'\nmesh.ttl = {ttl}")).get("measures.reach");
    assert_eq!([1, 2, 4].map(reach), [0.25, 0.5, 1.0]);
}

#[test]
fn a_small_mtu_costs_airtime_and_loses_nothing() {
    let [large, small] = ["512 B", "107 B"]
        .map(|mtu| row(&format!("mesh.text = '300 B'\nmesh.radio.mtu = '{mtu}'")));
    assert_eq!(small.get("measures.reach"), 1.0);
    assert!(small.get("measures.airtime") > 1.2 * large.get("measures.airtime"));
}

#[test]
fn every_message_arrives_once_among_50_peers_that_lose_a_fifth_in_long_tier() {
    let scenario = parse(
        "protocol = 'mesh'\npeers = 50\nduration = '120 s'\nnetwork.loss = 0.2
        mesh.radio = { side = '90 m', speed = '0 m/s', links = 3 }
        workload = [
            { kind = 'broadcast', count = 20, from = '20 s', until = '40 s' },
            { kind = 'send', count = 20, from = '20 s', until = '40 s' },
        ]",
    );
    let run = Figures::of(&scenario.unwrap(), 1);
    let figures = ["reach", "delivered", "duplicates"];
    let figures = figures.map(|name| run.get(&format!("measures.{name}")));
    assert_eq!(figures, [1.0, 1.0, 0.0]);
}

#[test]
fn the_invariants_hold_under_crashes_duplication_and_corruption() {
    let scenario = parse(
        "protocol = 'mesh'\npeers = 12\nduration = '60 s'\nmesh.radio.speed = '5 m/s'
        network = { duplicate = 0.1, corrupt = 0.1 }
        workload = [{ kind = 'broadcast', rate = '1 /s' }, { kind = 'send', rate = '1 /s' }]
        fault = [{ kind = 'crash', at = '15 s', within = '30 s', for = '5 s', who = { count = 6 } }]",
    );
    let run = Figures::of(&scenario.unwrap(), 1);
    assert!(
        run.get("measures.reach") > 0.5 && run.get("measures.delivered") > 0.3,
        "{run:?}"
    );
}

#[test]
fn the_lab_shows_what_it_says() {
    let experiment = Experiment::load_about(&lab("mesh"), peerglass_catalog::protocols());
    for variant in experiment.unwrap().variants {
        if is_long() || variant.name.starts_with("3:") {
            Figures::of(&variant.scenario, 1);
        }
    }
}

#[test]
fn an_impossible_radio_is_refused_with_the_remedy() {
    for (keys, remedy) in [
        ("radio.range = 30", "t.toml:6:15: invalid length"),
        ("radio.speed = '3 mph'", "\"1.5 km/h\""),
        ("radio.range = '0 m'", "`range` must be more than zero"),
        ("radio.mtu = '23 B'", "from 107 B to 512 B"),
        ("radio.fixed = [[0, -1]]", "outside the square"),
        ("ttl = 9", "t.toml:6"),
        ("text = '1 MB'", "at most 4096 B"),
    ] {
        let text = format!("protocol = 'mesh'\npeers = 5\nduration = '1 min'\n[mesh]\n{keys}");
        let error = parse(&text).unwrap_err();
        assert!(error.contains(remedy), "{error}");
    }
}
