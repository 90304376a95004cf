//! Sequence charts: every message once, nothing but text in labels, and never longer than Mermaid
//! draws.

use std::collections::{BTreeMap, BTreeSet};

use peerglass_trace::Row;
use peerglass_trace::export::{ExportError, Options};
use serde_json::Value;
use test_support::{outside, sized};

use super::samples::{exported, made_up, nasty, row, with_steps};

const LIMIT: usize = 50_000;

/// The lines of a chart by kind, parsed with a strict grammar: any other line is an error.
#[derive(Debug, Default)]
pub(crate) struct Chart {
    participants: Vec<String>,
    pub(crate) arrows: Vec<(String, String, String, String)>,
    notes: Vec<String>,
}

pub(crate) fn parse(text: &str) -> Chart {
    assert!(
        text.encode_utf16().count() <= LIMIT,
        "{} characters",
        text.len()
    );
    let mut chart = Chart::default();
    let mut lines = text.lines().skip_while(|line| line.starts_with("%% "));
    assert_eq!(lines.next(), Some("sequenceDiagram"));
    assert!(lines.next().is_some_and(|line| line.starts_with("title ")));
    for line in lines {
        is_plain(line);
        if let Some(name) = line.strip_prefix("participant ") {
            assert!(chart.arrows.is_empty() && chart.notes.is_empty());
            chart.participants.push(name.to_owned());
        } else if let Some(note) = line.strip_prefix("Note over ") {
            let (peer, _) = note.split_once(": ").unwrap();
            assert!(
                chart.participants.iter().any(|known| known == peer),
                "{line}"
            );
            chart.notes.push(note.to_owned());
        } else {
            let (ends, label) = line.split_once(": ").unwrap_or_else(|| panic!("{line}"));
            let arrow = ["->>", "--)", "-x"]
                .into_iter()
                .find(|arrow| ends.contains(arrow))
                .unwrap_or_else(|| panic!("{line}"));
            let (from, to) = ends.split_once(arrow).unwrap();
            assert!(
                [from, to]
                    .iter()
                    .all(|end| chart.participants.iter().any(|known| known == end)),
                "{line}"
            );
            chart.arrows.push((
                from.to_owned(),
                arrow.to_owned(),
                to.to_owned(),
                label.to_owned(),
            ));
        }
    }
    chart
}

/// Asserts that `;` and `#` occur only in entities, and that there is no tag but `<br/>`, no
/// control character and no directive.
fn is_plain(line: &str) {
    let mut rest = line;
    while let Some(at) = rest.find('#') {
        assert!(!rest[..at].contains(';'), "{line}");
        let (code, tail) = rest[at + 1..]
            .split_once(';')
            .unwrap_or_else(|| panic!("{line}"));
        assert!(
            !code.is_empty() && code.bytes().all(|byte| byte.is_ascii_digit()),
            "{line}"
        );
        rest = tail;
    }
    assert!(!rest.contains(';'), "{line}");
    let text = line.replace("<br/>", "");
    let arrow = ["->>", "--)", "-x"]
        .into_iter()
        .find(|arrow| text.split(": ").next().unwrap().contains(arrow))
        .unwrap_or(" ");
    let text = text.replacen(arrow, "", 1);
    assert!(
        !text.contains([
            '<', '>', '{', '}', '%', '`', '"', '&', '\u{202e}', '\u{2028}'
        ]) && !text.contains(char::is_control),
        "{line}"
    );
}

fn message(seq: u64, ns: u64, [peer, other]: [u32; 2], cause: Option<u64>, kind: &str) -> Row {
    let names = Some("PING".to_owned());
    Row {
        other: Some(peerglass_core::Peer(other)),
        name: names,
        bytes: Some(71),
        ..row(seq, ns, peer, cause, kind)
    }
}

#[test]
fn a_message_is_one_arrow_with_its_fate_where_it_ended() {
    let lost = Row {
        why: Some("loss".to_owned()),
        ..message(3, 9, [1, 2], Some(1), "dropped")
    };
    let rows = [
        message(0, 1_500_000_000, [0, 1], None, "sent"),
        message(1, 1_500_000_000, [1, 2], None, "sent"),
        message(2, 1_578_500_000, [1, 0], Some(0), "received"),
        lost,
        message(4, 1_578_500_000, [2, 0], None, "sent"),
        message(5, 1_600_000_000, [1, 0], Some(0), "received"),
    ];
    let chart = exported("mermaid", &rows, None, &Options::default()).unwrap();
    assert_eq!(
        chart,
        "%% peerglass sequence chart\n%% engine: 0.1.0\n%% source: sim\n%% seed: 42\n%% scenario: \
         A made-up run\n%% scenario_hash: 00ff\n\
         sequenceDiagram\ntitle A made-up run\nparticipant p0\nparticipant p1\nparticipant p2\n\
         p0->>p1: 0 PING 71 B at 1.5 s, +78.5 ms\n\
         p1-xp2: 1 PING 71 B at 1.5 s, dropped (loss)\n\
         p2--)p0: 4 PING 71 B at 1.5785 s, under way\n\
         p0->>p1: 5 PING copy 71 B at 1.6 s, +100 ms\n"
            .replace("0.1.0", env!("CARGO_PKG_VERSION"))
    );
    // A filter that only one of the two records passes shows the message whole.
    let lost = exported(
        "mermaid",
        &rows,
        Some("kind == dropped"),
        &Options::default(),
    )
    .unwrap();
    assert!(lost.contains("%% filter: kind == dropped\n"), "{lost}");
    assert!(
        lost.ends_with(
            "participant p1\nparticipant p2\np1-xp2: 1 PING 71 B at 1.5 s, dropped (loss)\n"
        ),
        "{lost}"
    );
}

#[test]
fn every_message_stands_once_and_notes_only_where_they_are_wanted() {
    let rows = made_up(5, 6, 400);
    let sent = rows.iter().filter(|row| row.kind == "sent").count();
    let fates: Vec<u64> = rows
        .iter()
        .filter(|row| ["received", "dropped"].contains(&&*row.kind))
        .filter_map(|row| row.cause)
        .collect();
    let copies = fates.len() - fates.iter().collect::<BTreeSet<_>>().len();
    let chart = parse(&exported("mermaid", &rows, None, &Options::default()).unwrap());
    assert_eq!(chart.arrows.len(), sent + copies);
    assert_eq!(
        chart
            .arrows
            .iter()
            .filter(|(_, arrow, _, _)| arrow == "-x")
            .count(),
        rows.iter().filter(|row| row.kind == "dropped").count()
    );
    assert_eq!(
        chart.notes.len(),
        // Every timer of this run has an effect.
        rows.iter()
            .filter(|row| ["fault", "timer"].contains(&&*row.kind))
            .count()
    );
    let with_steps = parse(&exported("mermaid", &rows, None, &with_steps()).unwrap());
    assert_eq!(
        with_steps.notes.len(),
        rows.iter()
            .filter(|row| !["sent", "received", "dropped"].contains(&&*row.kind))
            .count()
    );
}

#[test]
fn arrival_order_contents_timers_and_restarts_show() {
    let sent = |seq, value: u64| Row {
        fields: vec![("n".to_owned(), value.into())],
        ..message(seq, 0, [0, 1], Some(1), "sent")
    };
    let rows = [
        row(0, 0, 0, None, "timer"),
        row(1, 0, 0, None, "timer"),
        sent(2, 1),
        sent(3, 2),
        message(4, 1, [1, 0], Some(3), "received"),
        row(5, 1, 1, None, "down"),
        row(6, 1, 1, None, "up"),
        message(7, 2, [1, 0], Some(2), "received"),
    ];
    let chart = exported("mermaid", &rows, None, &Options::default()).unwrap();
    let expected = "participant p1\nNote over p0: 1 timer\n\
                    p0->>p1: 3 PING 71 B at 0 s, +1 ns: n=2\n\
                    Note over p1: 5 down\nNote over p1: 6 up\n\
                    p0->>p1: 2 PING 71 B at 0 s, +2 ns, overtaken by 3: n=1\n";
    assert!(chart.ends_with(expected), "{chart}");
}

#[test]
fn contents_give_way_before_a_chart_is_refused() {
    let sent = |seq| Row {
        fields: vec![("text".to_owned(), "x".repeat(80).as_str().into())],
        ..message(seq, 0, [0, 1], None, "sent")
    };
    let rows: Vec<Row> = (0..800).map(sent).collect();
    let chart = exported("mermaid", &rows, None, &Options::default()).unwrap();
    assert!(chart.starts_with("%% contents and timers are left out") && !chart.contains("xx"));
    assert_eq!(parse(&chart).arrows.len(), 800);
}

#[test]
fn a_chart_that_mermaid_would_not_draw_is_refused_with_a_remedy() {
    let rows = made_up(6, 8, 4_000);
    let why = exported("mermaid", &rows, None, &Options::default()).unwrap_err();
    let ExportError::LongChart {
        messages,
        characters,
        fitting,
        ..
    } = why
    else {
        panic!("{why}")
    };
    assert!(
        messages > 1_000 && characters > LIMIT as u64 && (300..messages).contains(&fitting),
        "{why}"
    );
    assert!(
        ["filter", "time in", "limit", "mermaid:parts"]
            .iter()
            .all(|word| why.to_string().contains(word)),
        "{why}"
    );
}

#[test]
fn in_parts_every_message_stands_in_one_chart_of_a_length_that_is_drawn() {
    let runs = [
        made_up(6, 8, 4_000),
        nasty(6, 8, 2_000),
        made_up(6, 300, 4_000),
    ];
    for rows in runs.into_iter().skip(sized(1, 0)) {
        let options = with_steps();
        let page = exported("mermaid:parts", &rows, None, &options).unwrap();
        let blocks: Vec<&str> = page
            .split("```mermaid\n")
            .skip(1)
            .map(|rest| rest.split("```\n").next().unwrap())
            .collect();
        assert!(blocks.len() > 1 && page.matches("```").count() == 2 * blocks.len());
        let charts: Vec<Chart> = blocks.iter().map(|block| parse(block)).collect();
        assert!(
            blocks
                .iter()
                .enumerate()
                .all(|(i, block)| block.contains(&format!(
                    ", part {} of {}\n",
                    i + 1,
                    blocks.len()
                )))
        );
        let sent = rows.iter().filter(|row| row.kind == "sent").count();
        assert!(
            (sent..sent + sent / 4)
                .contains(&charts.iter().map(|chart| chart.arrows.len()).sum::<usize>())
        );
        let full = blocks
            .iter()
            .rev()
            .skip(1)
            .all(|block| block.len() > LIMIT * 9 / 10);
        assert!(
            full,
            "{:?}",
            blocks.iter().map(|block| block.len()).collect::<Vec<_>>()
        );
    }
}

#[test]
fn too_many_charts_are_refused() {
    // Long notes reach the limit with the fewest records.
    let long_note = |seq: u64| Row {
        why: Some("x".repeat(280)),
        ..row(seq, seq, 0, None, "fault")
    };
    let rows: Vec<Row> = if test_support::is_long() {
        made_up(7, 8, 300_000)
    } else {
        (0..18_000).map(long_note).collect()
    };
    let why = exported("mermaid:parts", &rows, None, &with_steps()).unwrap_err();
    std::assert_matches!(
        why,
        ExportError::ManyCharts {
            parts: 101..,
            limit: 100,
            ..
        }
    );
}

#[test]
fn nothing_in_a_label_is_more_than_text() {
    for seed in test_support::seeds(0..20) {
        let rows = nasty(seed, 5, 60);
        let chart = parse(&exported("mermaid", &rows, None, &with_steps()).unwrap());
        assert!(chart.arrows.len() > 5 && chart.notes.len() > 5);
    }
}

/// Returns the expected lines of a chart with all steps, from the records alone: sender, receiver,
/// arrow type and the start of the text.
fn told(rows: &[Row]) -> Vec<[String; 4]> {
    let turns = ['\u{2028}', '\u{2029}', '\u{202e}', '\u{2066}'];
    let shown = |text: &str| {
        text.replace(
            |char: char| char != '\n' && char.is_control() || turns.contains(&char),
            "\u{fffd}",
        )
    };
    let mut fates: BTreeMap<u64, &str> = BTreeMap::new();
    let mut copies = BTreeSet::new();
    for row in rows
        .iter()
        .filter(|row| ["received", "dropped"].contains(&&*row.kind))
    {
        if fates
            .insert(
                row.cause.unwrap(),
                if row.kind == "received" {
                    "SOLID"
                } else {
                    "SOLID_CROSS"
                },
            )
            .is_some()
        {
            copies.insert(row.seq);
        }
    }
    let line = |row: &Row| {
        let own = row.peer.to_string();
        let other = row.other.map(|other| other.to_string()).unwrap_or_default();
        let name = row.name.as_deref().unwrap_or_default();
        Some(match row.kind.as_str() {
            "sent" => [
                own,
                other,
                fates
                    .get(&row.seq)
                    .copied()
                    .unwrap_or("DOTTED_POINT")
                    .to_owned(),
                shown(&format!("{} {name} ", row.seq)),
            ],
            "received" | "dropped" if !copies.contains(&row.seq) => return None,
            "received" | "dropped" => [
                other,
                own,
                "SOLID".to_owned(),
                shown(&format!("{} {name} copy ", row.seq)),
            ],
            kind => [
                own.clone(),
                own,
                "NOTE".to_owned(),
                shown(&format!("{} {kind}", row.seq)),
            ],
        })
    };
    // An arrow is drawn at its message's first outcome.
    let mut ordered: Vec<&Row> = rows.iter().collect();
    ordered.sort_by_cached_key(|row| {
        let mut later = rows.iter().filter(|_| row.kind == "sent");
        let fate = later.find(|fate| fate.cause == Some(row.seq));
        fate.unwrap_or(row).seq
    });
    ordered.into_iter().filter_map(line).collect()
}

/// Returns what Mermaid reads from a chart, or from all charts of a page; `None` if Mermaid is
/// missing.
fn in_mermaid(name: &str, text: &str) -> Option<Vec<Value>> {
    let mut node = outside::node("mermaid.js", &["@mermaid-js/tiny", "commonmark"])?;
    Some(
        serde_json::from_str(&outside::said(
            node.arg(outside::file(name, text.as_bytes())),
        )?)
        .unwrap(),
    )
}

#[test]
fn mermaid_finds_every_record_between_its_peers() {
    let chart = "mermaid";
    let page = "mermaid:parts";
    let cases = [
        ("made-up.mmd", chart, made_up(5, 6, 400)),
        ("nasty.mmd", chart, nasty(5, 6, 200)),
        ("made-up.md", page, made_up(6, 8, 2_000)),
        ("nasty.md", page, nasty(6, 8, 1_000)),
    ];
    for (name, format, rows) in cases.into_iter().skip(sized(1, 0)).take(sized(1, 4)) {
        let Some(charts) = in_mermaid(name, &exported(format, &rows, None, &with_steps()).unwrap())
        else {
            let why = "there is no Node here, or it has no Mermaid; `cargo xtask test` installs \
                       that in target/node";
            return test_support::skip(why);
        };
        assert_eq!(charts.len() > 1, format == page, "{name}");
        let lines: Vec<&Value> = charts
            .iter()
            .flat_map(|chart| chart["lines"].as_array().unwrap())
            .collect();
        let told = told(&rows);
        assert_eq!(lines.len(), told.len(), "{name}");
        for (line, [from, to, arrow, text]) in lines.into_iter().zip(&told) {
            assert_eq!(
                [&line["from"], &line["to"], &line["kind"]],
                [from, to, arrow],
                "{line}"
            );
            assert!(
                line["text"].as_str().unwrap().starts_with(text),
                "{line} begins with {text:?}"
            );
        }
        for chart in &charts {
            let ends = chart["lines"]
                .as_array()
                .unwrap()
                .iter()
                .flat_map(|line| [&line["from"], &line["to"]]);
            let (ends, peers): (BTreeSet<_>, BTreeSet<_>) = (
                ends.map(Value::to_string).collect(),
                chart["peers"]
                    .as_array()
                    .unwrap()
                    .iter()
                    .map(Value::to_string)
                    .collect(),
            );
            assert!(
                ends == peers
                    && chart["title"]
                        .as_str()
                        .unwrap()
                        .starts_with("A made-up run"),
                "{name}"
            );
        }
    }
}
