//! `inspect --as replay`, and the formats that are drawn from it.

use crate::support::Home;

const RUN: &str = concat!(
    env!("CARGO_MANIFEST_DIR"),
    "/../../released/3337040/runs/sim-full"
);

#[test]
fn a_replay_is_written_in_every_format_with_what_it_lacks() {
    let home = Home::new();
    let window = ["inspect", RUN, "--start", "1 s", "--end", "3 s", "--as"];
    for (format, mark) in [
        ("replay", r#""start":1.0,"end":3.0"#),
        ("html", "Peerglass.mount"),
        ("frame", "<svg"),
        ("space-time", "<svg"),
        ("vega", "$schema"),
    ] {
        let done = home.run(&[&window[..], &[format]].concat()).fine();
        assert!(done.out.contains(mark), "{format}");
        assert!(done.err.contains("no peer state"), "{}", done.err);
    }
}

#[test]
fn a_selection_that_cannot_be_replayed_is_refused_and_leaves_no_file() {
    let home = Home::new();
    for (arguments, expected) in [
        (&["html", "--start", "9 h"][..], "earlier start"),
        (&["html", "--operation", "p1:kad#999"], "`operations`"),
        (&["html", "--limit", "3"], "--start"),
        (&["frame", "--end", "2 s", "--at", "3 s"], "--at"),
        (&["csv", "--start", "1 s"], "--filter"),
    ] {
        home.run(&[&["inspect", RUN, "-o", "out", "--as"], arguments].concat())
            .fails(2, &[expected]);
        assert!(!home.has("out"));
    }
}

#[test]
fn a_frame_says_its_time_and_is_not_written_under_another_formats_name() {
    let home = Home::new();
    let frame = |at, out| home.run(&["inspect", RUN, "--as", "frame", "--at", at, "-o", out]);
    let within = frame("2 s", "early.svg").fine();
    assert!(format!("{}{}", within.out, within.err).contains("the frame at 2.000 s is in"));
    assert!(!within.err.contains("last record"));
    assert!(frame("9 h", "late.svg").fine().err.contains("last record"));
    frame("2 s", "frame.PNG").fails(2, &["SVG"]);
    assert!(!home.has("frame.PNG"));
    frame("25", "frame.svg").fails(2, &["`25` has no unit"]);
}

#[test]
fn a_frame_of_a_run_that_is_too_large_for_one_replay_has_its_own_window_in_long_tier() {
    let home = Home::new();
    let lab = concat!(env!("CARGO_MANIFEST_DIR"), "/../../labs/lookup.toml");
    // At this size an expectation of the lab is not met, so the exit code is not 0.
    home.run(&["sim", lab, "--peers", "1000", "--seed", "1", "--out", "run"]);
    let frame = ["inspect", "run", "--as", "frame", "--at", "2 s"];
    let found = home.run(&frame).fine();
    assert!(found.err.contains("looks back only 0.5 s"), "{}", found.err);
    let window = [&frame[..], &["--start", "1.5 s", "--end", "2 s"]].concat();
    assert_eq!(found.out, home.run(&window).fine().out);
}

#[test]
fn trace_says_where_to_see_asks() {
    let home = Home::new();
    home.run(&["trace", RUN, "ask 1"])
        .fails(2, &["--operation 'ask 1'"]);
    let without_steps = RUN.replace("sim-full", "sim-summary.jsonl");
    home.run(&["trace", &without_steps])
        .fails(3, &["--capture full", "--as html"]);
}
