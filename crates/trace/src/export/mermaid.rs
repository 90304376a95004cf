//! `mermaid`, `mermaid:parts`: sequence charts that GitHub, GitLab, Obsidian, Jupyter and many
//! editors draw from text.
//!
//! ```text
//! sequenceDiagram
//! title First look
//! participant p1
//! participant p2
//! p1->>p2: 8 FIND_NODE 71 B at 1.5 s, +78.5 ms
//! p2-xp1: 13 NODES 900 B at 1.6 s, dropped (loss)
//! ```
//!
//! Mermaid's arrows cannot slant, so an arrow is drawn where its message *arrived* or was lost: the
//! arrows into a peer are in the order in which it handled them, and effects appear below their
//! causes. The label begins with the number of the `sent` record, names a later message that
//! arrived first, and ends with the contents. `-x` is a lost message, and `--)` one without a
//! recorded outcome, which is drawn where it was sent. Crashes, restarts, faults and timers that
//! had an effect are notes.
//!
//! **Length.** Mermaid draws no chart of more than 50,000 characters: it succeeds and draws the
//! words "Maximum text size in diagram exceeded" in its place. A reader in a browser cannot raise
//! the limit. A longer chart omits contents and timers, and if that is not enough it is refused
//! ([`ExportError::LongChart`]); `mermaid:parts` makes several, as blocks of a Markdown page, each
//! with "part 2 of 5" in its title. JavaScript counts UTF-16 units, and so do we.
//!
//! **Escaping.** `;` ends a statement, `#` begins an entity, and `%%{` begins a directive that
//! changes the page's settings. Everything but letters, digits and some harmless punctuation is
//! written as a numeric entity, as in `#59;`. Line breaks become `<br/>`; other control characters
//! and bidirectional marks become � (U+FFFD).

use std::collections::{BTreeMap, BTreeSet};
use std::io::Write;

use peerglass_core::Peer;

use super::error::ExportError;
use super::messages::{Message, Messages, Seen, format_duration, is_unsafe_to_print, seconds};
use super::provenance::Provenance;
use super::select::Rows;
use crate::{Kind, Row};

/// The longest chart that Mermaid draws with its default settings.
const MAX_CHARACTERS: usize = 50_000;

/// The maximum number of charts on a page: about 200,000 messages.
const MAX_PARTS: usize = 100;

/// The maximum length of a label; longer ones are truncated with an ellipsis.
const MAX_LABEL: usize = 300;

/// The maximum length of a provenance line.
const MAX_COMMENT: usize = 2_000;

/// The first line of a chart in the brief form.
const BRIEF: &str = "%% contents and timers are left out to fit Mermaid's limit\n";

/// A line of a chart and its participants.
#[derive(Debug)]
struct Entry {
    peers: [Peer; 2],
    line: String,
}

/// The collected lines of the charts, up to the size limit.
#[derive(Debug, Default)]
struct Entries {
    /// Whether contents and timers are left out.
    is_brief: bool,
    /// The number of characters beyond which lines are only counted.
    max_characters: usize,
    /// The lines, by the sequence number of the record at which they are drawn.
    lines: BTreeMap<u64, Entry>,
    /// The highest `sent` record that has arrived, by sender and receiver.
    arrived: BTreeMap<(Peer, Peer), u64>,
    messages: u64,
    notes: u64,
    characters: u64,
}

/// Writes one chart, or a page of several.
pub(crate) fn write(
    provenance: &Provenance<'_>,
    steps: bool,
    parts: bool,
    rows: Rows<'_>,
    out: &mut dyn Write,
) -> Result<(), ExportError> {
    let max_characters = MAX_CHARACTERS * if parts { MAX_PARTS } else { 1 };
    let [detailed, brief] = gather(steps, max_characters, rows)?;
    let text = detailed
        .text(provenance, parts)
        .or_else(|_| brief.text(provenance, parts))?;
    out.write_all(text.as_bytes()).map_err(ExportError::Write)
}

/// Collects the detailed and the brief form, since the records can be read only once.
fn gather(steps: bool, max_characters: usize, rows: Rows<'_>) -> Result<[Entries; 2], ExportError> {
    let mut forms = [false, true].map(|is_brief| Entries {
        is_brief,
        max_characters,
        ..Entries::default()
    });
    let mut messages = Messages::default();
    let mut down = BTreeSet::new();
    let mut timer = None::<Row>;
    for marked in rows {
        let marked = marked?;
        // The effects of a handler follow its input directly.
        if let Some(timer) = timer
            .take()
            .filter(|timer| marked.row.cause == Some(timer.seq))
        {
            forms[0].note(&timer);
        }
        let (evicted, seen) = messages.observe(marked);
        let completed = match &seen {
            Seen::Message(message) => Some(&**message),
            _ => None,
        };
        for message in evicted.iter().chain(completed) {
            forms.iter_mut().for_each(|form| form.message(message));
        }
        let Seen::Other(marked) = seen else {
            continue;
        };
        let is_noted = match marked.row.which() {
            Some(Kind::Down) => {
                down.insert(marked.row.peer);
                true
            }
            Some(Kind::Up) => down.remove(&marked.row.peer),
            kind => kind == Some(Kind::Fault),
        };
        if marked.kept && (steps || is_noted) {
            forms.iter_mut().for_each(|form| form.note(&marked.row));
        } else if marked.kept && marked.row.is(Kind::Timer) {
            timer = Some(marked.row);
        }
    }
    for message in messages.rest() {
        forms.iter_mut().for_each(|form| form.message(&message));
    }
    Ok(forms)
}

impl Entries {
    fn text(&self, provenance: &Provenance<'_>, parts: bool) -> Result<String, ExportError> {
        if self.is_full() {
            return Err(self.size_error(self.characters, parts));
        }
        let charts = split(provenance, self, parts);
        if charts.len() > MAX_PARTS {
            return Err(self.size_error((charts.len() * MAX_CHARACTERS) as u64, parts));
        }
        if parts {
            return Ok(page(provenance, &charts));
        }
        let mut text = if self.is_brief { BRIEF } else { "" }.to_owned();
        text.extend(charts.iter().map(|chart| chart.text(provenance, None)));
        match length(&text) {
            ..=MAX_CHARACTERS => Ok(text),
            characters => Err(self.size_error(characters as u64, parts)),
        }
    }

    fn is_full(&self) -> bool {
        self.characters > self.max_characters as u64
    }

    fn message(&mut self, message: &Message) {
        let (Some(row), Some((from, to))) = (message.row(), message.ends()) else {
            return;
        };
        // Once the limit is exceeded, only the brief form keeps counting, because the error reports
        // its totals.
        if !message.kept || (self.is_full() && !self.is_brief) {
            return;
        }
        self.messages += 1;
        let mut label = label(message, row);
        let arrow = match message.end.as_ref().map(Row::which) {
            Some(Some(Kind::Received)) => "->>",
            Some(_) => "-x",
            None => "--)",
        };
        if arrow == "->>" && message.sent.is_some() && !self.is_full() {
            let latest = self.arrived.entry((from, to)).or_default();
            if *latest > row.seq {
                label += &format!(", overtaken by {latest}");
            }
            *latest = row.seq.max(*latest);
        }
        if !self.is_brief && !row.fields.is_empty() {
            let contents = Row {
                name: Some(String::new()),
                ..row.clone()
            };
            label += &format!(":{}", contents.words(&[]));
        }
        let line = format!("{from}{arrow}{to}: {}\n", escape(&label, MAX_LABEL));
        self.add(message.end.as_ref().unwrap_or(row).seq, [from, to], line);
    }

    fn note(&mut self, row: &Row) {
        self.notes += 1;
        let line = format!("Note over {}: {}\n", row.peer, note_text(row));
        self.add(row.seq, [row.peer; 2], line);
    }

    /// Counts the line's characters, and stores the line unless the size limit is exceeded.
    fn add(&mut self, seq: u64, peers: [Peer; 2], line: String) {
        self.characters += length(&line) as u64;
        if !self.is_full() {
            self.lines.insert(seq, Entry { peers, line });
        }
    }

    fn size_error(&self, characters: u64, parts: bool) -> ExportError {
        let messages = self.messages;
        let notes = self.notes;
        if parts {
            return ExportError::ManyCharts {
                messages,
                notes,
                parts: characters.div_ceil(MAX_CHARACTERS as u64),
                limit: MAX_PARTS as u64,
            };
        }
        let limit = MAX_CHARACTERS as u64;
        // The number of messages, with their notes, that fit in the limit.
        let fitting = (messages as f64 * limit as f64 / characters as f64) as u64;
        ExportError::LongChart {
            messages,
            notes,
            characters,
            limit,
            fitting,
        }
    }
}

/// Returns an arrow's label: sequence number, type, size, time and outcome.
fn label(message: &Message, row: &Row) -> String {
    let size = row
        .bytes
        .map(|bytes| format!(" {bytes} B"))
        .unwrap_or_default();
    let copy = if message.copy { " copy" } else { "" };
    let fate = match message.latency_ns() {
        Some(latency) => format!("+{}", format_duration(latency)),
        None => message.outcome_text(),
    };
    let name = row.name.as_deref().unwrap_or("message");
    let time = seconds(row.time);
    format!("{} {name}{copy}{size} at {time} s, {fate}", row.seq)
}

/// Describes a record that is not a message.
fn note_text(row: &Row) -> String {
    let mut text = format!("{} {}", row.seq, row.kind);
    for part in [
        row.operation.as_deref(),
        row.name.as_deref(),
        row.why.as_deref(),
    ]
    .into_iter()
    .flatten()
    {
        text.push(' ');
        text.push_str(part);
    }
    row.other
        .iter()
        .for_each(|other| text.push_str(&format!(" {other}")));
    for (name, value) in &row.fields {
        if text.len() > MAX_LABEL {
            break;
        }
        text.push_str(&format!(" {name}={value}"));
    }
    escape(&text, MAX_LABEL)
}

/// Escapes `text` for Mermaid and truncates it to `max_characters`.
fn escape(text: &str, max_characters: usize) -> String {
    let mut escaped = String::new();
    for (i, char) in text.chars().enumerate() {
        match char {
            _ if i == max_characters => {
                escaped.push('…');
                break;
            }
            '\n' => escaped.push_str("<br/>"),
            _ if is_unsafe_to_print(char) => escaped.push('\u{fffd}'),
            _ if char.is_ascii_alphanumeric()
                || " .,_-+=/()[]?!*:'".contains(char)
                || !char.is_ascii() =>
            {
                escaped.push(char)
            }
            _ => escaped.push_str(&format!("#{};", u32::from(char))),
        }
    }
    escaped
}

/// Returns the length of `text` in UTF-16 units, as JavaScript counts it.
fn length(text: &str) -> usize {
    text.encode_utf16().count()
}

/// The lines and participants of one chart.
#[derive(Debug, Default)]
struct Chart {
    peers: BTreeSet<Peer>,
    lines: String,
    length: usize,
}

impl Chart {
    /// Returns the number of characters that `entry` would add.
    fn cost(&self, entry: &Entry) -> usize {
        let new: BTreeSet<Peer> = entry
            .peers
            .into_iter()
            .filter(|peer| !self.peers.contains(peer))
            .collect();
        length(&entry.line)
            + new
                .into_iter()
                .map(|peer| participant(peer).len())
                .sum::<usize>()
    }

    fn add(&mut self, entry: &Entry) {
        self.length += self.cost(entry);
        self.peers.extend(entry.peers);
        self.lines.push_str(&entry.line);
    }

    /// Returns the chart's source.
    fn text(&self, provenance: &Provenance<'_>, part: Option<(usize, usize)>) -> String {
        let mut text = preamble(provenance, part);
        if self.peers.is_empty() {
            // A chart without participants is a syntax error.
            text.push_str("participant nobody\n");
        }
        self.peers
            .iter()
            .for_each(|peer| text.push_str(&participant(*peer)));
        text.push_str(&self.lines);
        text
    }
}

/// Returns one chart with all lines or, if `parts` is set, as many charts as needed.
fn split(provenance: &Provenance<'_>, entries: &Entries, parts: bool) -> Vec<Chart> {
    // The largest part numbers give the longest preamble.
    let capacity = if parts {
        MAX_CHARACTERS - length(&preamble(provenance, Some((MAX_PARTS, MAX_PARTS))))
    } else {
        usize::MAX
    };
    let mut charts = Vec::new();
    let mut chart = Chart::default();
    for entry in entries.lines.values() {
        if chart.length + chart.cost(entry) > capacity {
            charts.push(std::mem::take(&mut chart));
        }
        chart.add(entry);
    }
    charts.push(chart);
    charts
}

fn participant(peer: Peer) -> String {
    format!("participant p{}\n", peer.0)
}

/// Returns the text before the participants: at most a fifth of the limit.
fn preamble(provenance: &Provenance<'_>, part: Option<(usize, usize)>) -> String {
    let mut text = String::from("%% peerglass sequence chart\n");
    for (name, value) in provenance.pairs() {
        text.push_str(&format!("%% {name}: {}\n", escape(&value, MAX_COMMENT)));
    }
    let part = part
        .map(|(part, of)| format!(", part {part} of {of}"))
        .unwrap_or_default();
    text.push_str(&format!(
        "sequenceDiagram\ntitle {}{part}\n",
        title(provenance)
    ));
    text
}

fn title(provenance: &Provenance<'_>) -> String {
    let name = Some(provenance.header.scenario.as_str()).filter(|name| !name.trim().is_empty());
    escape(name.unwrap_or("peerglass"), MAX_LABEL)
}

/// Returns a Markdown page with one block per chart.
fn page(provenance: &Provenance<'_>, charts: &[Chart]) -> String {
    // Markdown entities need a leading `&`, and Markdown has its own special characters.
    let title = title(provenance)
        .replace('#', "&#")
        .replace(['*', '_', '[', ']', '<', '>'], " ");
    let mut text = format!("# {title}\n");
    for (i, chart) in charts.iter().enumerate() {
        let part = i + 1;
        let of = charts.len();
        text.push_str(&format!(
            "\n## Part {part} of {of}\n\n```mermaid\n{}```\n",
            chart.text(provenance, Some((part, of)))
        ));
    }
    text
}
