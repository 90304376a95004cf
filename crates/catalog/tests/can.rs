//! CAN, against the path length of section 2.1 of its paper.
//!
//! On an even grid with s zones a side, each hop moves one zone closer, and a random target is s/4
//! zones away on each of the d axes.

use peerglass_sim::statistics::Tolerance;

use crate::support::{Figures, claim, hunt, parse, refuses, run_variants};

#[test]
fn the_hops_on_an_even_grid_agree_with_theory() {
    for (peers, dimensions) in [(64, 3), (1024, 2)]
        .into_iter()
        .take(test_support::sized(1, 2))
    {
        let text = format!(
            "protocol = 'can'\npeers = {peers}\nduration = '30 s'\njoin.within = '20 s'
            network.latency = {{ kind = 'constant', mean = '1 ms' }}
            workload = [{{ kind = 'lookup', count = 300, from = '25 s', until = '29 s' }}]
            can = {{ dimensions = {dimensions}, even = true, refresh = '22 s' }}"
        );
        let runs = Figures::sample(&text, 10);
        let d = f64::from(dimensions);
        for run in &runs {
            assert_eq!(run.get("operations.lookup.succeeded"), 300.0);
            assert_eq!(run.get("measures.neighbours"), 2.0 * d);
        }
        let hops = d / 4.0 * f64::from(peers).powf(1.0 / d);
        let theory = ("hops", hops, "(d/4)·n^(1/d)", "Ratnasamy et al. 2001");
        claim(
            &runs,
            "measures.hops",
            theory,
            Tolerance::Inside { widest: 0.05 },
        );
    }
}

#[test]
fn nodes_that_join_at_once_on_a_bad_network_end_with_working_tables() {
    for dimensions in [1, 2, 5] {
        let scenario = parse(&format!(
            "protocol = 'can'\npeers = 40\nduration = '200 s'\njoin.within = '0 s'
            network = {{ jitter = '100 ms', duplicate = 0.2 }}
            fault = [{{ kind = 'loss', share = 0.3, at = '0 s', for = '60 s' }}]
            workload = [{{ kind = 'lookup', count = 200, from = '180 s', until = '190 s' }}]
            can = {{ dimensions = {dimensions}, refresh = '10 s' }}"
        ));
        let run = Figures::of(&scenario.unwrap(), 1);
        assert_eq!(run.get("measures.zones"), 40.0);
        assert_eq!(run.get("operations.lookup.succeeded"), 200.0);
    }
}

#[test]
fn a_hunt_finds_that_neighbours_are_not_told_of_splits() {
    let text = "protocol = 'can'\npeers = 16\nduration = '30 s'
        workload = [{ kind = 'lookup', count = 20 }]";
    let silent = format!("{text}\ncan.announce_splits = false");
    assert_eq!(hunt(&silent, 10), Some("neighbours"));
    assert_eq!(hunt(text, 100), None);
}

#[test]
fn the_lab_shows_what_it_says() {
    run_variants("can");
}

#[test]
fn impossible_values_are_refused() {
    refuses(
        "can",
        &["dimensions = 0", "refresh = '0 s'", "timeout = '0 s'"],
    );
    let alone = parse("protocol = 'can'\npeers = 9\nduration = '1 min'\njoin.contacts = 0");
    assert!(alone.unwrap_err().contains("`[join] contacts`"));
}
