//! `peerglass maelstrom`: flags, exit codes, and the end of all processes. The workloads are tested
//! in their own crate.

#![cfg(unix)]

use std::fs;

use crate::support::{Home, until};

const NODES: &str = concat!(
    env!("CARGO_MANIFEST_DIR"),
    "/../maelstrom/tests/nodes/nodes.py"
);

fn arguments(flags: &str) -> Vec<&str> {
    let start = ["maelstrom", "test", "--node-timeout", "120", "--bin"];
    start.into_iter().chain(flags.split(' ')).collect()
}

#[test]
fn the_exit_code_is_the_verdict_and_the_run_can_be_inspected() {
    let home = Home::new();
    fs::copy(NODES, home.path("nodes.py")).unwrap();
    let run = |flags: &str| home.run(&arguments(&format!("nodes.py --virtual-time {flags}")));
    let results = run("--challenge 1 --json Echo").fine().json();
    assert_eq!(results["challenge"]["passed"], true);
    let trace = home.run(&["trace", "store/latest", "p1:op#1"]).fine();
    assert!(trace.out.contains("echo to p0"), "{}", trace.out);

    let flood = "-w broadcast --node-count 2 --time-limit 20 --nemesis partition Flood";
    let failed = run(&format!("--seeds 3..9 --strict {flood}"));
    assert_eq!(failed.code, Some(1));
    assert!(failed.out.ends_with("Analysis invalid!\n"));
    assert!(
        failed
            .err
            .contains("maelstrom test --seed 3 --node-timeout")
    );
    assert!(!failed.err.contains("--seeds"));
    assert_eq!(run("-w echo --node-count 1 --rate 0 Echo").code, Some(2));
    run("--challenge 3d --rate 1 Flood").fails(2, &["challenge 3d fixes"]);
}

#[cfg(target_os = "linux")]
#[test]
fn no_descendant_of_a_node_outlives_the_command() {
    for is_interrupted in [true, false] {
        let home = Home::new();
        let ids = home.path("ids");
        // A process that leaves its group can be found only by a command that is still alive.
        let escape = if is_interrupted { "setsid" } else { "" };
        let script = format!(
            "trap '' INT TERM HUP\n({escape} sleep 300 & echo $! >>{ids:?})\n\
             sleep 300 & echo $! >>{ids:?}\necho $$ >>{ids:?}\nwait\n"
        );
        home.write("node.sh", script);
        let running = home.start(&arguments("sh node.sh --node-count 1"));
        let listed = || fs::read_to_string(&ids).unwrap_or_default();
        until("the node started", || listed().lines().count() == 3);
        let is_alive = |id: &str| {
            let status = fs::read_to_string(format!("/proc/{id}/status"));
            status.is_ok_and(|status| !status.contains("zombie"))
        };
        assert!(listed().lines().all(is_alive));
        if is_interrupted {
            running.interrupt().fails(130, &["interrupted"]);
            assert!(!listed().lines().any(is_alive));
        } else {
            running.kill();
            until("all have ended", || !listed().lines().any(is_alive));
        }
    }
}
