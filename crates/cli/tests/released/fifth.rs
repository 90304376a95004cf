//! The samples of release 9b4473cb. Those that need Python's package are in
//! `python/tests/test_released.py`.

use super::{Release, has_fields, says_all};
use crate::support::{Home, in_a_namespace};

const RELEASE: Release = Release("9b4473cb");

#[test]
fn stored_runs_give_the_same_numbers_and_records() {
    let home = Home::new();
    RELEASE.inspects_as_it_did(&home);
    RELEASE.has_its_compressed_records(&home);
}

#[test]
fn a_stored_swarm_has_its_replay() {
    let window = ["--as=replay", "--start=7s", "--end=7.5s"];
    let shown = RELEASE.of_runs(&Home::new(), "inspect", &["streams"], &window);
    RELEASE.has_the_replay("streams", shown.json());
}

#[test]
fn a_stored_overlay_has_its_topology() {
    let shown = RELEASE.of_runs(&Home::new(), "topology", &["overlay"], &["--json"]);
    let released = RELEASE.json("runs/overlay.topology.json");
    says_all(&shown.json(), &released, "overlay");
}

#[test]
fn stored_scenarios_meet_their_expectations_and_keep_their_summary_fields() {
    for (name, summary) in [
        ("pre-vote", "said/pre-vote.json"),
        ("streams", "runs/streams/summary.json"),
    ] {
        let file = RELEASE.file(&format!("scenarios/{name}.toml"));
        let ran = Home::new().json(&["sim", &file, "--json"]);
        has_fields(&ran, &RELEASE.json(summary), name);
    }
}

#[test]
fn the_downloads_of_a_stored_swarm_resume() {
    in_a_namespace("released/9b4473cb.py", &["swarm"]);
}

#[test]
fn a_link_serves_the_stored_share() {
    in_a_namespace("released/9b4473cb.py", &["web"]);
}

#[test]
fn a_remembered_peer_is_dialled_when_the_entry_peer_is_gone() {
    in_a_namespace("released/9b4473cb.py", &["entry"]);
}

#[test]
fn the_doctor_keeps_its_fields() {
    in_a_namespace("released/9b4473cb.py", &["doctor"]);
}
