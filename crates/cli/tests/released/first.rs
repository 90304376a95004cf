//! The samples of release 3337040.

use std::process::{Command, Output};

use super::{Release, lines_say_all};
use crate::support::Home;

const RELEASE: Release = Release("3337040");

#[test]
fn stored_runs_give_the_same_numbers() {
    let home = Home::new();
    RELEASE.inspects_as_it_did(&home);
    for (command, runs, more, reported) in [
        (
            "trace",
            &["sim-full"][..],
            &["p1:transfer#1"][..],
            "sim-full.trace",
        ),
        (
            "trace",
            &["merged.jsonl"],
            &["p1:transfer#1"],
            "merged.trace",
        ),
        ("topology", &["sim-full"], &[], "sim-full.topology"),
        (
            "topology",
            &["sim-full"],
            &["--at", "4 s"],
            "sim-full.topology-at-4s",
        ),
        (
            "diff",
            &["sim-summary", "sim-calm"],
            &[],
            "sim-summary.diff",
        ),
    ] {
        let shown = RELEASE.of_runs(&home, command, runs, &[more, &["--json"]].concat());
        let mut old = RELEASE.read(&format!("runs/{reported}.json"));
        if reported == "sim-full.topology-at-4s" {
            // By then p1 has only the root block, which counted as a transfer.
            old = old.replace(
                r#""links":2,"out_degree":[0.0,0.25,2.0],"in_degree":[0.0,0.25,1.0],"components":6,"largest_component":3"#,
                r#""links":1,"out_degree":[0.0,0.125,1.0],"in_degree":[0.0,0.125,1.0],"components":7,"largest_component":2"#,
            );
        }
        let mut new = shown.out;
        if command == "trace" {
            // That release omitted the responses that came after the queried peer had read its
            // disk.
            let number = |line: &str| line.split(',').next().map(str::to_owned);
            let known: Vec<_> = old.lines().map(number).collect();
            let lines = new.lines().filter(|line| known.contains(&number(line)));
            new = lines.collect::<Vec<_>>().join("\n");
        }
        lines_say_all(&new, &old, reported);
    }
}

#[test]
fn stored_records_come_out_whole_of_parquet_as_of_json_lines() {
    let home = Home::new();
    let records = |run: &str| {
        RELEASE
            .of_runs(&home, "inspect", &[run], &["--as", "jsonl"])
            .out
    };
    for run in ["sim-wire", "sim-full", "sim-summary", "sim-operations"] {
        let lines = format!("{run}.jsonl");
        let old = RELEASE.read(&format!("runs/{lines}"));
        lines_say_all(&records(run), &old, run);
        lines_say_all(&records(&lines), &old, &lines);
    }
}

#[test]
fn the_two_stored_nodes_can_be_merged_as_they_were() {
    let home = Home::new();
    let runs = ["node-sender", "node-receiver.jsonl"];
    RELEASE.of_runs(&home, "merge", &runs, &["-o", "merged.jsonl"]);
    let old = RELEASE.read("runs/merged.jsonl");
    let new = home.text("merged.jsonl");
    lines_say_all(&new, &old, "merged");
}

#[test]
fn stored_scenarios_are_taken_and_run() {
    let home = Home::new();
    for (name, scenario) in RELEASE.ending("scenarios", ".toml") {
        // These take longer than all the others together.
        if ["first-look", "popular-files", "bad-day"].contains(&&name[..])
            && !test_support::is_long()
        {
            continue;
        }
        home.run(&["sim", scenario.to_str().unwrap(), "--json"])
            .fine();
    }
}

/// A script that serves two users' data from the path that their indices name, in its own network
/// and mount namespaces. Arguments: the program, the stored folder and an empty folder.
const USERS: &str = r#"
set -eu
program=$1 stored=$2 scratch=$3 home=/tmp/peerglass-3337040
ip link set lo up
mkdir -p $home
mount --bind "$scratch" $home
tar -xzf "$stored/data.tar.gz" --no-same-owner -C $home
cd $home
chmod 700 sender receiver
chmod 600 sender/identity.key receiver/identity.key
note="files/album/the note" # a link, which the sample keeps as a file
ln -sfn "$(cat "$note")" "$note"
find files -exec touch -h -d 2026-12-01T12:00:00Z {} +
touch -d 2026-12-18T05:07:42.947992883Z fetched/letter.txt
export HOME=$home/nobody

serve() { # HOME PORT
  mkfifo "$1.says"
  "$program" node --json --data-dir "$1" --listen "/ip4/127.0.0.1/tcp/$2" \
    --listen "/ip4/127.0.0.1/udp/$2/quic-v1" >"$1.says" & node=$!
  trap 'kill -9 $node 2>/dev/null || :' EXIT
  read -r _ <"$1.says"
}
end() { kill -INT $node; wait $node; }
ticket() { awk -F '\t' -v what="$1" '$3 == what { print $5; exit }' "$stored/tickets.txt"; }

serve sender 4701
"$program" get "$(ticket files/numbers.txt)" -o fetched/numbers.txt --data-dir receiver --json >numbers
"$program" get "$(ticket files/album)" -o fetched/album --data-dir receiver --json >album
diff -r --no-dereference files fetched
grep -q '"bytes_received":16384,' numbers || { cat numbers; exit 1; }

fetch_all() { # HOME
  grep "^$1	" "$stored/tickets.txt" | while IFS='	' read -r _ _ what cid ticket; do
    "$program" get "$ticket" -o copy --json >said
    grep -qF "\"cid\":\"$cid\"" said
    diff -r --no-dereference "$what" copy
    rm -r copy
  done
}
fetch_all sender
end
serve receiver 4702
fetch_all receiver
end
echo whole
"#;

#[test]
fn stored_shares_are_served_and_interrupted_downloads_end() {
    let scratch = tempfile::tempdir().unwrap();
    let run = |namespaces: &[&str], script: &str| -> Output {
        Command::new("unshare")
            .args(namespaces)
            .args(["bash", "-c", script, "bash"])
            .args([env!("CARGO_BIN_EXE_peerglass"), &RELEASE.file("")])
            .arg(scratch.path())
            .env("XDG_CONFIG_HOME", crate::support::NO_SETTINGS)
            .env_remove("PEERGLASS_DATA_DIR")
            .output()
            .unwrap()
    };
    let user = ["--user", "--map-root-user", "--mount", "--net"];
    let can = |namespaces: &[&str]| {
        let tried = run(
            namespaces,
            "ip link set lo up && mount --bind \"$3\" \"$3\"",
        );
        tried.status.success()
    };
    let Some(namespaces) = [&user[..], &user[2..]].into_iter().find(|all| can(all)) else {
        return test_support::skip("this user may not make namespaces for network and mounts");
    };
    let ended = run(namespaces, USERS);
    let printed = String::from_utf8_lossy(&ended.stdout);
    assert!(
        ended.status.success() && printed.ends_with("whole\n"),
        "{printed}\n{}",
        String::from_utf8_lossy(&ended.stderr)
    );
}
