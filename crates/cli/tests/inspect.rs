//! Inspection of recorded runs from the command line.

mod packets;
mod raft;
mod replays;

use test_support::sized;

use crate::support::{ALONE, Home, field};

const SCENARIO: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/../../labs/first-look.toml");

/// Simulates the lab. The default tier has fewer peers, which join sooner.
fn simulate(home: &Home, arguments: &[&str]) {
    let lab = std::fs::read_to_string(SCENARIO).unwrap();
    home.write("lab.toml", sized(lab.replace("30 s", "5 s"), lab));
    let sim = ["sim", "lab.toml", "--peers", sized("25", "60")];
    home.run(&[&sim[..], arguments].concat()).fine();
}

/// Returns a home that contains a recorded run.
fn recorded() -> Home {
    let home = Home::new();
    simulate(&home, &["--out", "run"]);
    home
}

#[test]
fn a_run_is_overviewed_filtered_counted_and_traced() {
    let home = recorded();
    let overview = home.json(&["inspect", "run", "--json"]);
    assert_eq!(
        (&overview["source"], &overview["finished"]),
        (&"sim".into(), &true.into())
    );
    let finds = &overview["types"]["groups"]["kad FIND_NODE"];
    let sent = finds["sent"].as_u64().unwrap();
    assert!(
        sent > 100
            && sent >= finds["received"].as_u64().unwrap() + finds["dropped"].as_u64().unwrap(),
        "{finds}"
    );
    let text = home.out(&["inspect", "run"]);
    assert!(
        text.starts_with("run: ") && text.contains("kad FIND_NODE"),
        "{text}"
    );

    let filter = "type == FIND_NODE && kind == sent && peer == 7";
    let first_three = ["inspect", "run", "--filter", filter, "--limit", "3"];
    let lines = home.out(&first_three);
    assert_eq!(lines.lines().count(), 3, "{lines}");
    assert!(
        lines
            .lines()
            .all(|line| line.contains(" p7 → ") && line.contains("FIND_NODE")),
        "{lines}"
    );

    let table = home.out(&[&first_three[..], &["--as", "table"]].concat());
    assert_eq!(table, lines);
    home.run(&["inspect", "run", "--as", "table", "-o", "records.txt"])
        .fails(2, &["csv"]);
    home.run(&["inspect", "run", "--filter", "type = FIND_NODE"])
        .fails(2, &["\ntype = FIND_NODE\n     ^ ", "did you mean `==`?"]);
    let counted = home.json(&[
        "inspect",
        "run",
        "--by",
        "kind",
        "--filter",
        "type == FIND_NODE",
        "--json",
    ]);
    assert_eq!(counted["groups"]["sent"]["sent"].as_u64(), Some(sent));

    let list = home.json(&["trace", "run", "p7", "--json"]);
    let operations = list["operations"].as_array().unwrap();
    let join = operations
        .iter()
        .find(|operation| operation["operation"] == "kad#1")
        .expect("every peer joins");
    let walk = home.out(&["trace", "run", "p7:kad#1"]);
    assert!(
        walk.starts_with("p7 kad#1, from ")
            && walk.contains("begin")
            && walk.contains("done")
            && walk.contains("answered after")
            && walk.contains("result     the nearest that answered: p"),
        "{walk}"
    );
    assert!(join["steps"].as_u64().unwrap() >= 3, "{join}");
}

#[test]
fn the_topology_is_shown_at_any_time_and_written_for_other_tools() {
    let home = recorded();
    let end = home.json(&["topology", "run", "--json"]);
    assert_eq!(end["contacts"]["components"], 1, "{end}");
    assert!(
        end["contacts"]["completeness"].as_f64().unwrap() > 0.5 && end["down"].as_u64() > Some(0),
        "{end}"
    );
    let early = home.json(&["topology", "run", "--at", "1 s", "--json"]);
    assert!(
        early["contacts"]["links"].as_u64() < end["contacts"]["links"].as_u64()
            && early["t_ns"].as_u64() <= Some(1_000_000_000),
        "{early}"
    );
    let text = home.out(&["topology", "run"]);
    assert!(
        text.contains("peers up") && text.contains("% of the contacts that full buckets"),
        "{text}"
    );
    let json = home.json(&["topology", "run", "--as", "json"]);
    // Links to peers that are down are exported, but not counted in the metrics.
    let nodes = json["nodes"].as_array().unwrap().iter();
    let down: Vec<&serde_json::Value> = nodes
        .filter(|node| node["up"] == false)
        .map(|node| &node["id"])
        .collect();
    let contacts = json["edges"]
        .as_array()
        .unwrap()
        .iter()
        .filter(|edge| edge["key"] == "contact");
    let up = contacts
        .filter(|edge| !down.contains(&&edge["target"]))
        .count();
    assert_eq!(Some(up as u64), end["contacts"]["links"].as_u64());
    home.run(&["topology", "run", "--as", "gexf", "-o", "run.gexf"])
        .fine();
    assert!(home.text("run.gexf").contains("<spell start="));
}

#[test]
fn inspect_writes_the_same_graphs_as_topology() {
    let home = recorded();
    for (inspected, drawn) in [
        ("graphml", "graphml"),
        ("gexf", "gexf"),
        ("dot", "dot"),
        ("node-link", "json"),
    ] {
        let inspected = home.out(&["inspect", "run", "--as", inspected, "--at", "20 s"]);
        assert!(inspected.len() > 10_000, "{inspected}");
        assert!(
            inspected == home.out(&["topology", "run", "--as", drawn, "--at", "20 s"]),
            "{drawn} differs"
        );
    }
    home.run(&["inspect", "run", "--as", "gexf", "-o", "run.gexf"])
        .fine();
    assert!(home.text("run.gexf").contains("<spell start="));
    home.run(&["inspect", "run", "--as", "dot", "--filter", "peer == 3"])
        .fails(2, &["uses all records", "--at"]);
    home.run(&["inspect", "run", "--as", "visio"])
        .fails(2, &["no format `visio`", "jsonl", "node-link"]);
}

#[test]
fn the_bytes_of_a_message_are_shown_field_by_field() {
    let home = Home::new();
    simulate(&home, &["--out", "run", "--capture", "wire"]);
    let first = |filter: &str| {
        home.out(&[
            "inspect", "run", "--filter", filter, "--limit", "1", "--as", "jsonl",
        ])
    };
    let record = |filter: &str| {
        serde_json::from_str::<serde_json::Value>(first(filter).lines().nth(1).unwrap()).unwrap()
    };
    let nodes = record("type == NODES && kind == received");
    let seq = nodes["seq"].to_string();
    let text = home.out(&["inspect", "run", "--packet", &seq]);
    let words = text.split_whitespace().collect::<Vec<_>>().join(" ");
    assert!(
        words.contains("0001 08 04 type FIND_NODE (4) 0003 42 ")
            && words.contains(" address /ip4/0.0.0."),
        "{text}"
    );
    let parts = home.json(&["inspect", "run", "--packet", &seq, "--json"]);
    let parts = parts.as_array().unwrap();
    // The peers that the record names, in its order.
    let sent = record(&format!("seq == {}", nodes["cause"]));
    let closer = sent["fields"]["closer"]["peers"]
        .as_array()
        .unwrap()
        .iter()
        .map(|peer| format!("the made-up id of p{peer}"));
    let ids = parts
        .iter()
        .filter(|part| part["name"] == "id")
        .map(|part| part["value"].as_str().unwrap().to_owned());
    assert!(closer.eq(ids), "{text}");
    // The fields' bytes add up to the recorded frame, whose length is the recorded size.
    let bytes: String = parts
        .iter()
        .map(|part| part["bytes"].as_str().unwrap())
        .collect();
    assert_eq!(
        (&bytes, Some(bytes.len() as u64)),
        (
            &sent["wire"].as_str().unwrap().to_owned(),
            sent["bytes"].as_u64().map(|bytes| 2 * bytes)
        )
    );

    let timer = record("kind == timer")["seq"].to_string();
    home.run(&["inspect", "run", "--packet", &timer])
        .fails(3, &["`timer`", "only messages"]);
    home.run(&["inspect", "run", "--packet", "99999999"])
        .fails(3, &["no record has this number"]);
    let plain = recorded();
    let sent = plain.out(&[
        "inspect",
        "run",
        "--filter",
        "kind == sent",
        "--limit",
        "1",
        "--json",
    ]);
    let seq =
        serde_json::from_str::<serde_json::Value>(sent.lines().nth(1).unwrap()).unwrap()["seq"]
            .to_string();
    plain
        .run(&["inspect", "run", "--packet", &seq])
        .fails(3, &["--capture wire"]);
}

#[test]
fn a_recorded_run_can_be_made_again_from_its_directory_alone() {
    let home = Home::new();
    let peers = sized("15", "40");
    home.run(&[
        "sim", SCENARIO, "--peers", peers, "--seed", "9", "--out", "run",
    ])
    .fine();
    home.run(&["sim", "run/scenario.toml", "--out", "deep/er/again"])
        .fine();
    assert_eq!(
        home.json(&["diff", "run", "deep/er/again", "--json"])["same"],
        true
    );
    assert_eq!(
        home.read("run/records/000000.parquet").len(),
        home.read("deep/er/again/records/000000.parquet").len()
    );
}

#[test]
fn records_go_out_in_the_formats_of_other_programs() {
    let home = recorded();
    let filter = ["--filter", "peer == 3 && time < 3s"];
    let lines = home.out(&[&["inspect", "run", "--as", "jsonl"][..], &filter].concat());
    let records = lines.lines().count() - 1;
    assert!(
        records > 10
            && lines
                .lines()
                .all(|line| serde_json::from_str::<serde_json::Value>(line).is_ok()),
        "{lines}"
    );
    // A JSON Lines export can be read as a run.
    home.run(
        &[
            &["inspect", "run", "--as", "jsonl", "-o", "part.jsonl"][..],
            &filter,
        ]
        .concat(),
    )
    .fine();
    let part = home.json(&["inspect", "part.jsonl", "--json"]);
    assert_eq!(part["records"].as_u64(), Some(records as u64));
    for (format, file) in [
        ("mermaid", "chart.mmd"),
        ("pcapng", "run.pcapng"),
        ("csv", "run.csv"),
        ("chrome", "run.json"),
        ("vega:alive", "alive.vl.json"),
    ] {
        home.run(&[&["inspect", "run", "--as", format, "-o", file][..], &filter].concat())
            .fine();
        assert!(!home.read(file).is_empty(), "{format}");
    }
    assert!(
        home.has("peerglass.lua") && home.has("run.csv.about.json"),
        "what Wireshark needs, and where the table comes from"
    );
    home.run(&["inspect", "run", "--as", "mermaid", "-o", "long.mmd"])
        .fails(1, &["50000", "mermaid:parts"]);
    home.run(&["inspect", "run", "--as", "png"])
        .fails(2, &["mermaid", "pcapng"]);
}

#[test]
fn causes_round_trips_and_differences_are_reported() {
    let home = recorded();
    let why = home.out(&["inspect", "run", "--why", "2000"]);
    let lines: Vec<&str> = why.lines().collect();
    assert!(
        lines.len() > 1
            && lines[lines.len() - 1].starts_with("#2000 ")
            && !lines[0].contains("  (#"),
        "it begins with what nothing led to: {why}"
    );
    let first = lines[0].trim_start_matches('#').split(' ').next().unwrap();
    let after = home
        .run(&["inspect", "run", "--follow", first, "--limit", "5"])
        .fine();
    assert!(
        after.out.starts_with(&format!("#{first} "))
            && after.out.lines().count() == 5
            && after.err.contains("more than 5"),
        "{after:?}"
    );
    home.run(&["inspect", "run", "--why", "999999999"])
        .fails(3, &["999999999"]);
    // An operation is followed from its cause: a join from its command to the work of other peers.
    let join = home.out(&["inspect", "run", "--follow", "p7:kad#1", "--limit", "40"]);
    assert!(
        join.lines().next().unwrap().contains(" command ")
            && join.contains(" kad#1 begin")
            && join.contains(" p7  ")
            && join.contains(" ← p7"),
        "{join}"
    );
    home.run(&["inspect", "run", "--follow", "p7"])
        .fails(3, &["several"]);
    home.run(&["inspect", "run", "--follow", "seven"])
        .fails(2, &["p12:kad#7", "number of a record"]);
    let early = home.json(&["inspect", "run", "--at", "2 s", "--json"]);
    assert!(
        early["last_ns"].as_u64() <= Some(2_000_000_000) && early["records"].as_u64() > Some(100),
        "{early}"
    );
    let early = home.json(&[
        "inspect",
        "run",
        "--at",
        "2 s",
        "--by",
        "kind",
        "--filter",
        "kind == sent || kind == step",
        "--json",
    ]);
    assert_eq!(early["groups"].as_object().unwrap().len(), 2, "{early}");

    let trips = home.json(&["inspect", "run", "--round-trips", "--json"]);
    let finds = trips["types"]
        .as_array()
        .unwrap()
        .iter()
        .find(|of| of["name"] == "kad FIND_NODE")
        .expect("there are lookups");
    assert!(
        finds["answered"].as_u64() > Some(100)
            && finds["round_trip_ns"][0].as_u64() > Some(10_000_000),
        "{finds}"
    );
    let odd = home.json(&["inspect", "run", "--odd", "--json"]);
    assert_eq!(odd["damaged"], false, "{odd}");

    simulate(&home, &["--out", "again"]);
    simulate(&home, &["--seed", "77", "--out", "other"]);
    assert_eq!(home.json(&["diff", "run", "again", "--json"])["same"], true);
    let other = home.json(&["diff", "run", "other", "--json"]);
    assert!(
        other["same"] == false && !other["changes"].as_array().unwrap().is_empty(),
        "{other}"
    );
    assert!(
        home.out(&["diff", "run", "other"])
            .contains("then the runs part")
    );
}

/// Checks that `--at` counts from the first record, although real runs have Unix timestamps.
fn times_count_from_the_first_record(home: &Home, run: &str) {
    let records = |at: &str| {
        let reported = home.run(&["inspect", run, "--at", at, "--json"]);
        reported.fine().json()["records"]
            .as_u64()
            .expect("a number")
    };
    let (first, all) = (records("0 s"), records("1 h"));
    assert!(0 < first && first < all && all > 50, "{first} of {all}");
}

#[test]
fn runs_of_two_real_nodes_become_one_and_their_clocks_agree() {
    let (here, there) = (Home::new(), Home::new());
    here.file("file", 3 << 20);
    let (sharer, shared) = here.share(&["file", "--record", "run", "--capture", "wire"]);
    let ticket = field(&shared, "ticket");
    let recorded = ["-o", "copy", "--record", "run", "--capture", "wire"];
    there
        .run(&[&["get", ticket], &recorded[..], &ALONE[..]].concat())
        .fine();
    sharer.interrupt().fine();
    let (a, b) = (here.path("run"), there.path("run"));
    let merged = there.json(&[
        "merge",
        a.to_str().unwrap(),
        b.to_str().unwrap(),
        "-o",
        "all.jsonl",
        "--json",
    ]);
    assert!(
        merged["matched"].as_u64() > Some(5) && merged["peers"].as_array().unwrap().len() >= 2,
        "{merged}"
    );
    // Both ran on this machine, with one clock. The reference clock has no error bound.
    let clocks = merged["clocks"].as_array().unwrap();
    let differences: Vec<(i64, u64)> = clocks
        .iter()
        .filter_map(|clock| {
            Some((
                clock["ahead_ns"].as_i64().unwrap(),
                clock["bound_ns"].as_u64()?,
            ))
        })
        .collect();
    assert_eq!(
        (clocks.len(), differences.len()),
        (2, 1),
        "they talked in both directions: {merged}"
    );
    assert!(
        differences
            .iter()
            .all(|(ahead, bound)| ahead.unsigned_abs() <= bound + 1),
        "{merged}"
    );
    times_count_from_the_first_record(&there, "all.jsonl");
    // A received block leads back to the other node's send, and then to the cause of that.
    let received = there.out(&[
        "inspect",
        "all.jsonl",
        "--json",
        "--filter",
        "kind == received && type == BLOCK",
        "--limit",
        "1",
    ]);
    let record: serde_json::Value =
        serde_json::from_str(received.lines().nth(1).expect("a block arrived")).unwrap();
    let why = there.out(&["inspect", "all.jsonl", "--why", &record["seq"].to_string()]);
    assert!(
        why.lines()
            .rev()
            .nth(1)
            .is_some_and(|line| line.contains(" sent ") && line.contains("BLOCK")),
        "{why}"
    );
    assert!(
        why.lines().any(|line| line.contains("received  WANT")),
        "who serves a block knows what for: {why}"
    );

    // The recorded wire bytes are the same at the sender and the receiver.
    let all = there.text("all.jsonl");
    let rows: Vec<serde_json::Value> = all
        .lines()
        .skip(1)
        .map(|line| serde_json::from_str(line).unwrap())
        .collect();
    let sent_as = |row: &serde_json::Value| {
        rows.get(row["cause"].as_u64()? as usize)
            .filter(|sent| sent["kind"] == "sent" && sent["peer"] != row["peer"])
            .cloned()
    };
    let pairs: Vec<_> = rows
        .iter()
        .filter(|row| row["kind"] == "received")
        .filter_map(|row| Some((sent_as(row)?, row)))
        .collect();
    assert!(
        pairs.len() > 5 && pairs.iter().all(|(sent, row)| sent["seq"] == row["cause"]),
        "{}",
        pairs.len()
    );
    for (sent, received) in &pairs {
        assert_eq!(
            (&sent["wire"], &sent["bytes"]),
            (&received["wire"], &received["bytes"]),
            "{sent} {received}"
        );
    }
    let block = pairs
        .iter()
        .find(|(sent, _)| sent["name"] == "BLOCK")
        .expect("a block was sent")
        .1;
    let packet = there.out(&[
        "inspect",
        "all.jsonl",
        "--packet",
        &block["seq"].to_string(),
    ]);
    assert!(
        packet.contains("payload") && packet.contains("prefix") && packet.contains("not recorded"),
        "{packet}"
    );
}

#[test]
fn a_filter_with_a_mistake_shows_where_and_what_is_allowed() {
    let home = recorded();
    let ended = home.run(&[
        "inspect",
        "run",
        "--filter",
        "proto == kad && tpye == FIND_NODE",
    ]);
    ended.fails(2, &["tpye", "^^^^", "type"]);
    let nothing = home.run(&["inspect", "run", "--filter", "type == FIND_NODES"]);
    assert!(nothing.fine().err.contains("--by type"));
}

#[test]
fn a_path_that_is_no_run_is_diagnosed() {
    let home = Home::new();
    home.run(&["inspect", "nothing"])
        .fails(2, &["nothing", "is not a run"]);
    home.file("text", 100);
    home.run(&["inspect", "text"]).fails(2, &["JSON Lines"]);
    home.run(&["inspect", ".", "--by", "colour"])
        .fails(2, &["colour", "pair"]);
    let home = recorded();
    home.run(&["trace", "run", "p7:kad#999999"])
        .fails(3, &["`peerglass trace run`"]);
    home.run(&["trace", "run", "seven"])
        .fails(2, &["p12:kad#7"]);
}

#[test]
fn a_printed_view_warns_that_it_writes_no_file() {
    let home = recorded();
    let counted = home.run(&["inspect", "run", "--by", "kind", "-o", "counts.txt"]);
    assert!(counted.fine().err.contains("--out is ignored"));
}
