//! Virtual time: the launchers, repeatability, and the search for a failing seed.

use peerglass_maelstrom::{Nemesis, Test, Verdict, Workload};

use crate::{fails, passes, short, test_of};

#[test]
fn the_seed_alone_decides_a_run_in_python_and_in_node() {
    for (file, class) in [("nodes.py", "RandomIds"), ("ids.js", "")] {
        let mut test = short(Workload::UniqueIds, file, class);
        test.set_node_count(2);
        let first = passes(&test);
        assert_eq!(first.results(), passes(&test).results());
        test.seed += 1;
        assert_ne!(first.results()["digest"], passes(&test).results()["digest"]);
    }
}

fn echo(style: &str) -> Test {
    let mut test = short(Workload::Echo, "echo.py", style);
    test.set_node_count(1);
    test
}

#[test]
fn python_may_wait_for_input_in_any_usual_way() {
    for style in ["blocking", "executor", "polling"] {
        passes(&echo(style));
    }
    fails(&echo("unflushed"), &["did not answer `init`", "flush"]);
    fails(&echo("threads"), &["threads cannot run in virtual time"]);
}

#[test]
fn a_program_may_implement_turns_itself() {
    let mut test = echo("turns");
    test.launchers = false;
    passes(&test);
    test.virtual_time = false;
    test.time_limit *= 100;
    let report = fails(&test, &["needs --virtual-time", r#"{"idle": null}"#]);
    assert!(report.results()["lateness"]["p99_ms"].is_u64());
}

#[test]
fn a_search_stores_only_the_first_failure_and_repeats_it() {
    let store = tempfile::tempdir().unwrap();
    let mut test = test_of(Workload::Broadcast, "Flood");
    test.set_node_count(2);
    test.store = Some(store.path().into());
    assert!(test.search(0..2, &mut |_| {}).unwrap().is_none());
    assert!(!store.path().join("latest").exists());

    test.nemesis = vec![Nemesis::Partition];
    let found = test.search(5..9, &mut |_| {}).unwrap().unwrap();
    assert_eq!((found.seed(), found.is_repeated()), (5, Some(true)));
    assert!(found.directory().unwrap().join("results.edn").exists());
}

#[test]
fn a_run_that_depends_on_more_than_the_seed_is_not_called_repeatable() {
    let mut test = test_of(Workload::UniqueIds, "UnseededIds");
    test.set_node_count(1);
    let found = test.search(0..1, &mut |_| {}).unwrap().unwrap();
    assert_eq!(found.outcome(), Verdict::Invalid);
    assert_eq!(found.is_repeated(), Some(false));
}
