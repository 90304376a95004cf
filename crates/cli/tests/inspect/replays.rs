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
    for (arguments, says) in [
        (&["html", "--start", "9 h"][..], "earlier start"),
        (&["html", "--operation", "p1:kad#999"], "peerglass trace"),
        (&["html", "--limit", "3"], "--start"),
        (&["frame", "--end", "2 s", "--at", "3 s"], "--at"),
        (&["csv", "--start", "1 s"], "--filter"),
    ] {
        home.run(&[&["inspect", RUN, "-o", "out", "--as"], arguments].concat())
            .fails(2, &[says]);
        assert!(!home.has("out"));
    }
}
