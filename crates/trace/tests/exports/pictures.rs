//! The still pictures of a replay and its Vega animation: what they show, their bounds, and that
//! text from a run stays text.

use std::process::Command;

use peerglass_core::{Key, Peer, Value};
use peerglass_trace::Row;
use peerglass_trace::replay::{Builder, COUNTEREXAMPLE, Cursor, LAW_BROKEN, Replay, Selection};
use test_support::outside;

use super::samples::{header, made_up, nasty, row};

/// Records that are numbered as they are added.
#[derive(Default)]
struct Run(Vec<Row>);

impl Run {
    fn of(peers: u32) -> Self {
        let mut run = Self::default();
        (0..peers).for_each(|peer| _ = run.add(0, peer, None, "up", ""));
        run
    }

    fn add(&mut self, ms: u64, peer: u32, cause: Option<u64>, kind: &str, name: &str) -> &mut Row {
        self.0.push(Row {
            name: Some(name.to_owned()),
            ..row(self.0.len() as u64, ms * 1_000_000, peer, cause, kind)
        });
        self.0.last_mut().unwrap()
    }

    fn send(&mut self, ms: u64, [from, to]: [u32; 2], name: &str) -> u64 {
        let sent = self.add(ms, from, None, "sent", name);
        (sent.other, sent.fields) = (Some(Peer(to)), vec![("n".to_owned(), 7u64.into())]);
        sent.seq
    }

    fn receive(&mut self, ms: u64, sent: u64) {
        let Row { peer, other, .. } = self.0[sent as usize];
        self.add(ms, other.unwrap().0, Some(sent), "received", "")
            .other = Some(peer);
    }

    fn fault(&mut self, ms: u64, peer: u32, name: &str, why: &str) {
        self.add(ms, peer, None, "fault", name).why = Some(why.to_owned());
    }

    fn step(
        &mut self,
        (ms, peer): (u64, u32),
        operation: &str,
        name: &str,
        fields: &[(&str, Value)],
    ) {
        let step = self.add(ms, peer, None, "step", name);
        step.protocol = operation.split('#').next().map(str::to_owned);
        step.operation = Some(operation.to_owned());
        step.fields = fields
            .iter()
            .map(|(name, value)| ((*name).to_owned(), value.clone()))
            .collect();
        if let Some(Value::Peer(peer)) = step.field("peer") {
            step.other = Some(*peer);
        }
    }

    fn role(&mut self, at: (u64, u32), role: &str) {
        self.step(
            at,
            "state#0",
            "role",
            &[("field", "role".into()), ("value", role.into())],
        );
    }

    fn log(&mut self, at: (u64, u32), labels: &[&str]) {
        let solid = Value::List(vec![true.into(); labels.len()]);
        let labels = Value::List(labels.iter().map(|label| (*label).into()).collect());
        let fields = [
            ("field", "log".into()),
            ("first", 1u64.into()),
            ("labels", labels),
            ("solid", solid),
        ];
        self.step(at, "state#0", "cells", &fields);
    }
}

fn replay(rows: &[Row]) -> Replay {
    let mut builder = Builder::new(&header(), Selection::default());
    rows.iter().for_each(|row| builder.add(row).unwrap());
    builder.finish().unwrap()
}

fn frame(rows: &[Row], seconds: f64) -> String {
    replay(rows).frame_svg(Cursor::new(seconds, None))
}

/// Returns the texts of a picture, in the order in which they are drawn.
fn texts(svg: &str) -> Vec<&str> {
    let lines = svg.lines().filter_map(|line| line.strip_suffix("</text>"));
    lines.map(|line| line.split_once('>').unwrap().1).collect()
}

#[track_caller]
fn assert_says(svg: &str, expected: &[&str]) {
    let texts = texts(svg);
    for text in expected {
        assert!(texts.contains(text), "{text:?} is not among {texts:?}");
    }
}

/// Returns five peers: two leaders with diverging logs, and one peer under each kind of fault.
fn troubled() -> Run {
    let mut run = Run::of(5);
    run.role((0, 0), "leader");
    run.role((0, 1), "follower");
    run.log((0, 0), &["1"; 60]);
    run.fault(1000, 0, "cut", "cut from {p0} to {p1-p4}");
    run.fault(1000, 1, "cut", "cut from {p1-p4} to {p0}");
    run.add(1000, 2, None, "down", "");
    run.fault(1000, 3, "freeze", "it stands still for 5s");
    run.fault(
        1000,
        4,
        "byzantine",
        "lie: its effects are changed from now on",
    );
    run.step((1500, 1), "raft#2", "lead", &[]);
    run.role((1500, 1), "leader");
    run.log((1500, 1), &[["1"; 30], ["2"; 30]].concat());
    for index in 0..20u64 {
        run.step((1600, 1), "raft#2", "commit", &[("index", index.into())]);
    }
    let lost = run.send(2000, [1, 0], "APPEND");
    let slow = run.send(2000, [1, 4], "APPEND");
    let dropped = run.add(2000, 1, Some(lost), "dropped", "APPEND");
    (dropped.other, dropped.why) = (Some(Peer(0)), Some("fault".to_owned()));
    run.receive(2100, slow);
    run
}

#[test]
fn a_peer_that_joins_late_is_not_drawn_as_crashed() {
    let mut run = Run::of(2);
    run.add(1000, 2, None, "up", "");
    let early = frame(&run.0, 0.5);
    assert!(early.contains("not started") && !early.contains("down"));
    assert!(!frame(&run.0, 1.0).contains("not started"));
}

#[test]
fn a_frame_says_in_words_what_holds_at_its_time() {
    let run = troubled();
    let before = frame(&run.0, 0.5);
    let during = frame(&run.0, 2.05);
    let later = [
        "side 1 of the partition: 1 peer",
        "side 2 of the partition: 4 peers",
        "down",
        "paused",
        "Byzantine",
        "p1 becomes leader of term 2",
        "p1 commits entry 19",
        "p1 → p4 APPEND n=7",
        "p1 → p0 APPEND (lost to the partition) n=7",
        // The indices at which the logs diverge.
        "30",
        "31",
    ];
    assert_says(&during, &later);
    assert_says(&before, &["leader", "follower"]);
    assert!(later.iter().all(|text| !texts(&before).contains(text)));
    assert!(!texts(&during).contains(&"follower"));
}

#[test]
fn a_lookup_among_a_thousand_shows_its_target_and_the_distance_of_each_hop() {
    let keys = peerglass_core::KeySeed::new(42);
    let target = Key::from_bytes([0x55; 32]);
    let mut nearest: Vec<Peer> = (1..1000).map(Peer).collect();
    nearest.sort_by_key(|peer| keys.key(*peer).distance(target).high());
    let path = [nearest[700], nearest[40], nearest[0]];
    let mut run = Run::of(1000);
    for (hop, closest) in path.into_iter().enumerate() {
        let about = match hop {
            0 => ("key", target.into()),
            _ => ("peer", path[hop - 1].into()),
        };
        let fields = [
            about,
            ("job", "find node".into()),
            ("shortlist", Value::List(vec![closest.into()])),
            ("states", "h".into()),
        ];
        let name = if hop == 0 { "begin" } else { "answer" };
        run.step((1000 + hop as u64, 0), "kad#1", name, &fields);
    }
    let closest = format!("{} h", path[2]);
    assert_says(&frame(&run.0, 2.0), &["◆ key", "p0 looks up", &closest]);
    let mut on_ring = replay(&run.0);
    on_ring.present(None, None, Some("network"));
    let svg = on_ring.frame_svg(Cursor::new(2.0, None));
    assert_says(&svg, &["target", "p0 asks", "hop 2", &closest]);
    for peer in path {
        let bits = (keys.key(peer).distance(target).high() as f64).log2() + 192.0;
        let is_near = |text: &&str| {
            text.parse()
                .is_ok_and(|shown: f64| (shown - bits).abs() < 0.06)
        };
        assert!(texts(&svg).iter().any(is_near), "{bits}");
    }
    assert!(texts(&svg).len() < 60, "a thousand peers are not labelled");
}

#[test]
fn a_diagram_tells_overtaking_and_duplicates_from_the_healthy_run() {
    let diagram = |arrivals: &[usize]| {
        let mut run = Run::of(2);
        let sent = ["First", "Second"].map(|name| run.send(1, [0, 1], name));
        // All at one instant: only the order of the records differs.
        arrivals
            .iter()
            .for_each(|which| run.receive(1, sent[*which]));
        replay(&run.0).space_time_svg()
    };
    let arrivals = |svg: &str| {
        let texts = texts(svg).into_iter();
        texts
            .filter_map(|text| text.strip_prefix("p1 receives "))
            .collect::<Vec<_>>()
            .join("; ")
    };
    let [healthy, overtaken, doubled] = [&[0, 1][..], &[1, 0], &[0, 1, 1]].map(diagram);
    assert_eq!(arrivals(&healthy), "First from p0; Second from p0");
    assert_eq!(
        arrivals(&overtaken),
        "Second from p0, before the earlier First; First from p0"
    );
    assert_eq!(
        arrivals(&doubled),
        "First from p0; Second from p0; Second from p0 again (duplicate)"
    );
    let shapes = |svg: &str| {
        svg.lines()
            .filter(|line| line.starts_with("<poly"))
            .collect::<String>()
    };
    assert!(shapes(&healthy) != shapes(&overtaken) && shapes(&healthy) != shapes(&doubled));
}

#[test]
fn a_diagram_shows_roles_faults_contents_losses_and_timers() {
    let mut run = troubled();
    let timer = run.add(2200, 1, Some(1), "timer", "heartbeat").seq;
    let sent = run.send(2200, [1, 4], "APPEND");
    run.0[sent as usize].cause = Some(timer);
    let expected = [
        "leader",
        "side 2",
        "down",
        "p2 crashes",
        "p1 → p4 APPEND n=7",
        "p1 → p0, p4 APPEND (to p0: lost to the partition) n=7",
        "p1's timer heartbeat fires",
    ];
    assert_says(&replay(&run.0).space_time_svg(), &expected);
}

#[test]
fn a_loss_is_blamed_on_a_partition_only_in_the_direction_that_it_cuts() {
    let mut run = Run::of(3);
    run.fault(1, 0, "cut", "cut from {p0} to {p1}");
    for ends in [[0, 1], [1, 0], [0, 2]] {
        let sent = run.send(2, ends, "PING");
        let dropped = run.add(2, ends[0], Some(sent), "dropped", "PING");
        (dropped.other, dropped.why) = (Some(Peer(ends[1])), Some("fault".to_owned()));
    }
    let expected = [
        "p0 → p1 PING (lost to the partition) n=7",
        "p1 → p0 PING (lost to a fault) n=7",
        "p0 → p2 PING (lost to a fault) n=7",
    ];
    assert_says(&frame(&run.0, 0.002), &expected);
}

#[test]
fn a_counterexample_counts_events_and_no_seconds() {
    let mut run = Run::of(2);
    let sent = run.send(3, [0, 1], "PING");
    run.receive(29, sent);
    run.fault(29, 0, COUNTEREXAMPLE, "two leaders");
    for svg in [frame(&run.0, 0.029), replay(&run.0).space_time_svg()] {
        assert_says(&svg, &["event 29"]);
        assert!(!texts(&svg).iter().any(|text| text.contains("0.0")));
    }
}

#[test]
fn a_diagram_has_a_bar_for_each_ask_and_no_cross_for_a_restart() {
    let mut run = Run::of(2);
    for ask in [1u64, 2] {
        run.add(ask, 0, None, "command", "ask").fields = vec![("ask".to_owned(), ask.into())];
    }
    run.add(3, 0, None, "event", "done").fields = vec![("ask".to_owned(), 1u64.into())];
    run.add(4, 1, None, "down", "");
    run.add(5, 1, None, "up", "");
    let svg = replay(&run.0).space_time_svg();
    let drawn = |pen: &str| -> Vec<bool> {
        let lines = svg.lines().filter(|line| line.contains(pen));
        lines.map(|line| line.contains("dasharray")).collect()
    };
    assert_eq!(
        drawn(r##"stroke="#0072b2" stroke-width="3.0""##),
        [false, true]
    );
    // A cross is two lines.
    assert_eq!(drawn(r##"stroke="#b3261e" stroke-width="2.5""##).len(), 2);
}

#[test]
fn a_frame_keeps_gaps_in_cells_and_marks_an_altered_message() {
    let mut run = Run::of(2);
    run.log((0, 0), &["a", "", "long label"]);
    let sent = run.send(1, [0, 1], "PING");
    run.add(1, 0, Some(sent), "fault", "altered").why = Some("PING: is false".to_owned());
    let expected = ["1", "2", "3", "long label", "p0 → p1 PING (altered) n=7"];
    assert_says(&frame(&run.0, 0.001), &expected);
}

#[test]
fn a_frame_does_not_call_a_delayed_message_altered() {
    let mut run = Run::of(2);
    let sent = run.send(1, [0, 1], "PING");
    let why = "PING to p1 is delayed by 50ms".to_owned();
    run.add(1, 0, Some(sent), "fault", "intercepted").why = Some(why);
    let expected = ["p0 → p1 PING (delayed) n=7", "◇ around a message: delayed"];
    assert_says(&frame(&run.0, 0.001), &expected);
}

#[test]
fn a_violation_is_stated_even_where_the_diagram_is_cut_short() {
    let mut run = Run::of(2);
    (0..300).for_each(|ms| _ = run.send(ms, [0, 1], "PING"));
    run.fault(300, 0, LAW_BROKEN, "two leaders");
    let diagram = replay(&run.0).space_time_svg();
    assert!(diagram.contains("ends after 200 of 300 messages"));
    assert_says(&diagram, &["Violation: two leaders"]);
    assert_says(&frame(&run.0, 0.3), &["two leaders"]);
}

#[test]
fn pictures_of_large_runs_are_bounded_and_say_so() {
    for peers in [6, 1000] {
        let replay = replay(&made_up(3, peers, 30_000));
        let diagram = replay.space_time_svg();
        assert!(diagram.contains("The diagram ends after") && diagram.len() < 500_000);
        assert!(replay.frame_svg(Cursor::new(replay.end(), None)).len() < 500_000);
    }
}

#[test]
fn an_xml_parser_finds_only_shapes_and_text_whatever_a_run_says() {
    let text = "</text><script>&]]>\u{0}\u{1b}\u{ffff}\u{202e}\n\"'";
    let mut run = troubled();
    run.role((2200, 0), text);
    run.log((2200, 0), &[text]);
    run.step((2200, 0), "own#1", text, &[("why", text.into())]);
    run.send(2200, [0, 0], text);
    let mut command = Command::new("python3");
    command.args(["-c", XML_TAGS]);
    for (index, rows) in [run.0, nasty(1, 5, 80), nasty(2, 100, 400), Run::of(1).0]
        .iter()
        .enumerate()
    {
        let replay = replay(rows);
        assert!(!replay.vega().contains('<'));
        let svgs = [
            ("frame", frame(rows, replay.end())),
            ("diagram", replay.space_time_svg()),
        ];
        for (name, svg) in svgs {
            let mut tags = svg.lines().filter_map(|line| line.split('>').next());
            assert!(!tags.any(|tag| tag.contains("NaN")) && !svg.contains('\u{202e}'));
            command.arg(outside::file(
                &format!("{name}-{index}.svg"),
                svg.as_bytes(),
            ));
        }
    }
    let Some(tags) = outside::said(&mut command) else {
        return test_support::skip("no Python");
    };
    assert_eq!(tags.trim(), "circle polygon polyline rect svg text title");
}

const XML_TAGS: &str = "import sys, xml.etree.ElementTree as xml
print(*sorted({e.tag.split('}')[1] for file in sys.argv[1:] for e in xml.parse(file).iter()}))";

#[test]
fn vega_moves_a_message_and_shows_the_roles_and_faults_of_its_time() {
    let Some(mut node) = outside::node("vega.js", &["vega"]) else {
        let why = "Node or Vega is missing; `cargo xtask test` installs Vega in target/node";
        return test_support::skip(why);
    };
    let file = outside::file("replay.vg.json", replay(&troubled().0).vega().as_bytes());
    let said = outside::said(node.arg(file).args(["0.5", "2.025"])).unwrap();
    let [before, during]: [serde_json::Value; 2] = serde_json::from_str(&said).unwrap();
    let words = |frame: &serde_json::Value, mark: &str| {
        let items = frame[mark].as_array().unwrap().iter();
        let mut words: Vec<&str> = items.map(|item| item["text"].as_str().unwrap()).collect();
        words.sort_unstable();
        words.dedup();
        words.join(", ")
    };
    assert_eq!(words(&before, "role_name"), "follower, leader");
    assert_eq!(words(&during, "role_name"), "leader");
    assert_eq!(words(&before, "fault"), "");
    assert_eq!(
        words(&during, "fault"),
        "byzantine, down, paused, side 1, side 2"
    );
    assert_eq!(before["message"], serde_json::json!([]));
    for axis in ["x", "y"] {
        let at = |mark: &str, index: usize| during[mark][index][axis].as_f64().unwrap();
        let quarter = at("peer", 1) + (at("peer", 4) - at("peer", 1)) / 4.0;
        assert!((at("message", 1) - quarter).abs() < 0.01, "{during}");
    }
}
