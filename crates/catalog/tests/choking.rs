//! BitTorrent's incentives, against the lower bound for distributing a file.
//!
//! The seed must upload each of the F pieces once, and all peers together must upload n·F, so the
//! last of n downloads takes at least max(F/u_seed, nF/Σu). Download rates are unlimited here.

use peerglass_sim::statistics::t_interval;

use crate::support::{Figures, hunt, parse, refuses, run_variants};

fn swarm(keys: &str) -> String {
    format!(
        "protocol = 'choking'\npeers = 25\nduration = '600 s'
        join = {{ within = '0 s', contacts = 24 }}\n[choking]\npieces = 100\n{keys}"
    )
}

#[test]
fn the_download_times_agree_with_theory() {
    for (seed, others) in [(0.5_f64, 2.0), (4.0, 0.5)] {
        let bound = (100.0 / seed).max(24.0 * 100.0 / (seed + 24.0 * others));
        let keys = format!("seed_upload = '{seed} /s'\nupload = '{others} /s'");
        for run in Figures::sample(&swarm(&keys), 3) {
            let last = run.get("measures.contributors.max");
            println!("last download: {last:.0} s, at least {bound:.0} s");
            assert!(bound <= last && last < 2.0 * bound, "{last} s, {bound} s");
        }
    }
}

#[test]
fn free_riders_finish_later() {
    let runs = Figures::sample(&swarm("free_riders = 0.25\nseed_upload = '2 /s'"), 10);
    assert!(runs.iter().all(|run| run.get("measures.unfinished") == 0.0));
    let ratio = |run: &Figures| {
        run.get("measures.free_riders.mean") / run.get("measures.contributors.mean")
    };
    let ratio = t_interval(&runs.iter().map(ratio).collect::<Vec<_>>(), 0.999).unwrap();
    println!("time of free riders / time of contributors: {ratio:?}");
    assert!(ratio.low > 1.0, "{ratio:?}");
}

#[test]
fn downloads_finish_despite_loss_duplicates_and_restarts() {
    let faults = "[network]\nloss = 0.1\nduplicate = 0.1
        [[fault]]\nkind = 'crash'\nwho.range = '0..4'\nat = '40 s'\nfor = '20 s'\nkeep_state = false";
    let scenario = parse(&swarm(faults).replace("600 s", "1200 s")).unwrap();
    assert_eq!(Figures::of(&scenario, 1).get("measures.unfinished"), 0.0);
}

#[test]
fn a_hunt_finds_that_newcomers_starve_without_optimistic_unchokes() {
    let text = "protocol = 'choking'\npeers = 8\nduration = '400 s'
        join = { within = '10 s', contacts = 7 }\nchoking.pieces = 100";
    let strict = format!("{text}\nchoking.optimistic_unchoke = false");
    assert_eq!(hunt(&strict, 20), Some("no-starvation"));
    assert_eq!(hunt(text, 20), None);
}

#[test]
fn the_lab_shows_what_it_says() {
    run_variants("tit-for-tat");
}

#[test]
fn impossible_values_are_refused() {
    refuses(
        "choking",
        &["pieces = 0", "upload = '1 /min'", "seed_upload = '1 /min'"],
    );
}
