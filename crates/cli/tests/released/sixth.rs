//! The samples of release c7a35ef4. Those that need Python's package are in
//! `python/tests/test_released.py`.

use super::{Release, says_all};
use crate::support::{Home, in_a_namespace};

const RELEASE: Release = Release("c7a35ef4");

#[test]
fn stored_runs_give_the_same_numbers_and_records() {
    let home = Home::new();
    RELEASE.inspects_as_it_did(&home);
    RELEASE.has_its_compressed_records(&home);
}

#[test]
fn a_stored_run_with_crashes_has_its_replay_and_topology() {
    let home = Home::new();
    let window = ["--as=replay", "--start=6.5s", "--end=7.5s"];
    let shown = RELEASE.of_runs(&home, "inspect", &["resume"], &window);
    RELEASE.has_the_replay("resume", shown.json());
    let shown = RELEASE.of_runs(&home, "topology", &["resume"], &["--json"]);
    let released = RELEASE.json("runs/resume.topology.json");
    says_all(&shown.json(), &released, "resume");
}

#[test]
fn stored_scenarios_meet_their_expectations_and_keep_their_summary_fields() {
    RELEASE.runs_its_scenarios(&Home::new());
}

#[test]
fn a_stored_daemon_keeps_its_listing_and_exclusions() {
    in_a_namespace("released/c7a35ef4.py", &["shares"]);
}

#[test]
fn an_update_from_a_stored_record_makes_the_same_changes() {
    in_a_namespace("released/c7a35ef4.py", &["update"]);
}

#[test]
fn an_interrupted_update_resumes() {
    in_a_namespace("released/c7a35ef4.py", &["interrupted"]);
}

#[test]
fn a_stored_daemon_completes_its_kept_downloads() {
    in_a_namespace("released/c7a35ef4.py", &["kept"]);
}

#[test]
fn uploads_arrive_at_the_stored_port() {
    in_a_namespace("released/c7a35ef4.py", &["collect"]);
}
