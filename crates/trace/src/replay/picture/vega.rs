//! A Vega 5 animation, which shows that other tools can draw a replay's tables.
//!
//! `vega.json` is the specification without data. Text from the run enters only as data and as the
//! literal title, never as an expression.

use serde_json::{Value, json};

use super::Palette;
use crate::replay::html;
use crate::replay::model::Replay;
use crate::replay::tables::{Row, StateValue};
use crate::sentence::clipped;

const TEMPLATE: &str = include_str!("vega.json");

/// The maximum number of rows of a table. Vega filters them all for every frame.
const MAX_ROWS: usize = 20_000;

pub(super) fn specification(replay: &Replay) -> String {
    // The template is valid JSON: a test parses it.
    let mut spec: Value = serde_json::from_str(TEMPLATE).unwrap_or_default();
    let tables = [
        messages(replay),
        roles(replay),
        faults(replay),
        notes(replay),
    ];
    // The animation ends at the earliest time at which a table is truncated.
    let cuts = tables
        .iter()
        .filter_map(|rows| rows.get(MAX_ROWS)?["start"].as_f64());
    let end = cuts.fold(replay.end, f64::min).max(replay.start);
    spec["title"]["text"] = clipped(&replay.title, 80).into();
    if end < replay.end {
        spec["title"]["subtitle"] =
            format!("up to {end:.3} s: choose a window for the rest").into();
    }
    let peers = replay.peers.iter();
    let peers = peers.map(
        |peer| json!({"id": peer.id, "label": clipped(&peer.label, 20), "x": peer.x, "y": peer.y}),
    );
    spec["data"][0]["values"] = peers.collect();
    for (index, mut rows) in tables.into_iter().enumerate() {
        rows.truncate(MAX_ROWS);
        spec["data"][index + 1]["values"] = rows.into();
    }
    for (index, value) in [replay.start, end, replay.typical_latency()]
        .into_iter()
        .enumerate()
    {
        spec["signals"][index]["value"] = value.into();
    }
    spec["signals"][4]["value"] = replay.start.into();
    spec["signals"][4]["bind"]["min"] = replay.start.into();
    spec["signals"][4]["bind"]["max"] = end.into();
    // The specification is often pasted into a `<script>`.
    html::escape_for_script(&spec.to_string()) + "\n"
}

/// Collects rows with their start and end times. One row beyond `MAX_ROWS` is included, so that the
/// caller can tell where the table is truncated.
fn table<'a, T: 'a>(rows: impl Iterator<Item = (&'a Row<T>, Value)>) -> Vec<Value> {
    let rows = rows.take(MAX_ROWS + 1).map(|(row, mut value)| {
        (value["start"], value["end"]) = (row.start.into(), row.end.into());
        value
    });
    rows.collect()
}

fn messages(replay: &Replay) -> Vec<Value> {
    table(replay.messages.iter().map(|row| {
        let name = clipped(&row.r#type, 40);
        (
            row,
            json!({"from": row.from, "to": row.to, "type": name, "fate": row.fate}),
        )
    }))
}

fn roles(replay: &Replay) -> Vec<Value> {
    let palette = Palette::of(replay);
    let mut first = None;
    table(replay.states.iter().filter_map(|row| match &row.value {
        StateValue::Role(role) if **first.get_or_insert(&row.field) == row.field => Some((
            row,
            json!({"peer": row.peer, "text": clipped(role, 20), "fill": palette.role(role)}),
        )),
        _ => None,
    }))
}

fn faults(replay: &Replay) -> Vec<Value> {
    table(replay.faults.iter().flat_map(|row| {
        let groups: Vec<(String, &Vec<u32>)> = match row.partition() {
            Some(sides) => (1..)
                .map(|number| format!("side {number}"))
                .zip(sides)
                .collect(),
            None => vec![(clipped(row.kind, 20), &row.peers)],
        };
        groups.into_iter().flat_map(move |(text, peers)| {
            peers
                .iter()
                .map(move |peer| (row, json!({"peer": peer, "text": text})))
        })
    }))
}

/// Returns the decisions, faults and violations as captions, each shown until the next.
fn notes(replay: &Replay) -> Vec<Value> {
    use crate::replay::tables::NoteKind::{Decision, Fault, Violation};
    let notes = replay
        .notes
        .iter()
        .filter(|row| matches!(row.kind, Decision | Fault | Violation));
    let ends = notes
        .clone()
        .skip(1)
        .map(|next| Some(next.start))
        .chain([None]);
    let rows = notes.zip(ends).take(MAX_ROWS + 1);
    rows.map(|(row, end)| json!({"start": row.start, "end": end, "text": clipped(&row.text, 200)}))
        .collect()
}
