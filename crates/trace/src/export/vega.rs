//! `vega:messages`, `vega:hops`, `vega:latency`, `vega:alive`: plots as
//! [Vega-Lite](https://vega.github.io/vega-lite/), for notebooks, web pages and slides.
//!
//! | plot | shows | counts |
//! |---|---|---|
//! | messages | messages by type over time, stacked | every message, when it was sent; eleven types and the others |
//! | hops | hop counts of lookups | the field `hops` of `done` steps, or else of events |
//! | latency | fraction of messages within a latency | every message that arrived, to 3 % |
//! | alive | peers that are up over time | all peers; a filter only sets the time range |
//!
//! The data is aggregated here and inlined in the specification: a viewer cannot be asked to load a
//! file (vl-convert then silently draws an empty plot), and Altair refuses more than 5,000 rows.
//! Column names are plain words, because `.` and `[` would be read as paths. The provenance is in
//! `usermeta`.

use std::collections::{BTreeMap, BTreeSet};
use std::io::Write;

use peerglass_core::{Peer, Value};

use super::bins::{Bins, Latencies, TimeSeries};
use super::error::ExportError;
use super::format::Plot;
use super::messages::{Message, Messages, Seen, decimal, is_unsafe_to_print};
use super::provenance::Provenance;
use super::select::Rows;
use crate::json::{put_key, put_text};
use crate::{Kind, Row, Source};

/// The version of Vega-Lite that is written.
const SCHEMA: &str = "https://vega.github.io/schema/vega-lite/v6.json";

/// The cap on hop counts, which bounds the size of a plot of a hostile file.
const MAX_HOPS: u64 = 256;

pub(crate) fn write(
    plot: Plot,
    provenance: &Provenance<'_>,
    rows: Rows<'_>,
    out: &mut dyn Write,
) -> Result<(), ExportError> {
    let spec = match plot {
        Plot::Messages => messages(provenance, rows)?,
        Plot::Hops => hops(rows)?,
        Plot::Latency => latency(rows)?,
        Plot::Alive => alive(provenance, rows)?,
    };
    out.write_all(&spec.text(provenance))
        .map_err(ExportError::Write)
}

/// A plot: its title, its mark and encoding, and its data rows, each a JSON object.
struct Spec {
    title: &'static str,
    drawing: &'static str,
    values: Vec<String>,
}

impl Spec {
    fn text(&self, provenance: &Provenance<'_>) -> Vec<u8> {
        let mut text = format!(
            "{{\"$schema\":\"{SCHEMA}\",\n\"title\":{{\"text\":\"{}\",\"subtitle\":",
            self.title
        )
        .into_bytes();
        put_text(&mut text, &sanitized(&provenance.header.scenario));
        text.extend_from_slice(b"},\n\"usermeta\":{\"peerglass\":{\"format\":\"vega-lite\"");
        for (name, value) in provenance.pairs() {
            put_key(&mut text, name);
            put_text(&mut text, &value);
        }
        text.extend_from_slice(b"}},\n\"width\":600,\"height\":300,\n");
        text.extend_from_slice(self.drawing.as_bytes());
        text.extend_from_slice(b",\n\"data\":{\"values\":[\n");
        text.extend_from_slice(self.values.join(",\n").as_bytes());
        text.extend_from_slice(b"\n]}}\n");
        text
    }
}

/// Sanitizes text that is drawn. SVG is XML, which forbids control characters; vl-convert aborts
/// the process on one.
fn sanitized(text: &str) -> String {
    text.replace(is_unsafe_to_print, "\u{fffd}")
}

/// The origin of the time axis: the start of a simulated run, or the first record of a real node,
/// whose timestamps amount to years.
#[derive(Default)]
struct Origin(Option<u64>);

impl Origin {
    fn observe(&mut self, provenance: &Provenance<'_>, row: &Row) {
        self.0
            .get_or_insert(if provenance.header.source == Source::Sim {
                0
            } else {
                row.time.as_nanos()
            });
    }

    fn seconds(&self, ns: u64) -> String {
        decimal(ns.saturating_sub(self.0.unwrap_or(0)), 9, 9)
    }
}

/// Calls `visit_row` for every row, and `visitor` once for every message, selected or not.
fn each_message(
    rows: Rows<'_>,
    mut visit_row: impl FnMut(&Row),
    mut visitor: impl FnMut(&Message),
) -> Result<(), ExportError> {
    let mut messages = Messages::default();
    for marked in rows {
        let marked = marked?;
        visit_row(&marked.row);
        let (evicted, seen) = messages.observe(marked);
        evicted.iter().for_each(&mut visitor);
        if let Seen::Message(message) = seen {
            visitor(&message);
        }
    }
    messages.rest().for_each(|message| visitor(&message));
    Ok(())
}

fn messages(provenance: &Provenance<'_>, rows: Rows<'_>) -> Result<Spec, ExportError> {
    let mut bins = Bins::default();
    let mut origin = Origin::default();
    let count = |message: &Message| {
        if let Some(row) = message.row().filter(|_| message.kept && !message.copy) {
            bins.add(
                row.name.as_deref().unwrap_or("message"),
                row.time.as_nanos(),
            );
        }
    };
    each_message(rows, |row| origin.observe(provenance, row), count)?;
    let value = |(name, bin, count): (&str, u64, u64)| {
        let mut quoted = Vec::new();
        put_text(&mut quoted, &sanitized(name));
        let from = bin.saturating_mul(bins.width);
        let to = (bin + 1).saturating_mul(bins.width);
        format!(
            "{{\"from\":{},\"to\":{},\"type\":{},\"messages\":{count}}}",
            origin.seconds(from),
            origin.seconds(to),
            String::from_utf8_lossy(&quoted)
        )
    };
    let values = bins.shown().into_iter().map(value).collect();
    let drawing = r#""mark":{"type":"bar","tooltip":true},"encoding":{"x":{"field":"from","type":"quantitative","bin":"binned","title":"time in s"},"x2":{"field":"to"},"y":{"field":"messages","type":"quantitative","stack":"zero","title":"messages sent"},"color":{"field":"type","type":"nominal","title":"type"}}"#;
    Ok(Spec {
        title: "Messages by type",
        drawing,
        values,
    })
}

fn hops(rows: Rows<'_>) -> Result<Spec, ExportError> {
    let mut of_steps = BTreeMap::new();
    let mut of_events = BTreeMap::new();
    for marked in rows {
        let marked = marked?;
        let counts = match marked.row.which() {
            Some(Kind::Step) if marked.row.name.as_deref() == Some("done") => &mut of_steps,
            Some(Kind::Event) => &mut of_events,
            _ => continue,
        };
        if let (true, Some(Value::Number(hops))) = (marked.kept, marked.row.field("hops")) {
            *counts.entry((*hops).min(MAX_HOPS)).or_insert(0u64) += 1;
        }
    }
    let counts = if of_steps.is_empty() {
        of_events
    } else {
        of_steps
    };
    let values = counts
        .iter()
        .map(|(hops, lookups)| format!("{{\"hops\":{hops},\"lookups\":{lookups}}}"))
        .collect();
    let drawing = r#""mark":{"type":"bar","tooltip":true},"encoding":{"x":{"field":"hops","type":"ordinal","title":"hops","axis":{"labelAngle":0}},"y":{"field":"lookups","type":"quantitative","title":"lookups"}}"#;
    Ok(Spec {
        title: "Hops of lookups",
        drawing,
        values,
    })
}

fn latency(rows: Rows<'_>) -> Result<Spec, ExportError> {
    let mut latencies = Latencies::default();
    each_message(
        rows,
        |_| (),
        |message| {
            message
                .latency_ns()
                .filter(|_| message.kept)
                .into_iter()
                .for_each(|ns| latencies.add(ns))
        },
    )?;
    let values = latencies
        .shares()
        .map(|(ns, share)| format!("{{\"ms\":{},\"share\":{share:.6}}}", decimal(ns, 6, 6)))
        .collect();
    let drawing = r#""mark":{"type":"line","interpolate":"step-after","tooltip":true},"encoding":{"x":{"field":"ms","type":"quantitative","scale":{"type":"log"},"title":"latency in ms"},"y":{"field":"share","type":"quantitative","scale":{"domain":[0,1]},"axis":{"format":"%"},"title":"messages that arrived within it"}}"#;
    Ok(Spec {
        title: "Latency of messages",
        drawing,
        values,
    })
}

fn alive(provenance: &Provenance<'_>, rows: Rows<'_>) -> Result<Spec, ExportError> {
    let mut origin = Origin::default();
    let mut time_series = TimeSeries::default();
    let mut up = BTreeSet::<Peer>::new();
    let mut end = None;
    for marked in rows {
        let marked = marked?;
        let row = &marked.row;
        let time = marked.row.time.as_nanos();
        origin.observe(provenance, row);
        match row.which() {
            Some(Kind::Up) => _ = up.insert(row.peer),
            Some(Kind::Down) => _ = up.remove(&row.peer),
            _ => {}
        }
        if marked.kept {
            time_series.add(time, up.len() as u64);
            end = Some((time, up.len() as u64));
        }
    }
    // Extends the line to the last record, even if the count did not change there.
    let points = time_series.points.iter().chain(&end);
    let values = points
        .map(|(ns, peers)| format!("{{\"time\":{},\"peers\":{peers}}}", origin.seconds(*ns)))
        .collect();
    let drawing = r#""mark":{"type":"line","interpolate":"step-after","tooltip":true},"encoding":{"x":{"field":"time","type":"quantitative","title":"time in s"},"y":{"field":"peers","type":"quantitative","title":"peers that are up"}}"#;
    Ok(Spec {
        title: "Peers that are up",
        drawing,
        values,
    })
}
