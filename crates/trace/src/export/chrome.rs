//! `chrome`: a timeline in the Trace Event Format of Chrome, for
//! [Perfetto](https://ui.perfetto.dev), `chrome://tracing` and speedscope.
//!
//! ```text
//!   p1 │ kad            │ sent FIND_NODE ╲              received NODES      slices of 1 ns
//!      │ kad operations │ [ kad#7 lookup   ╲· query      · answer  ]        a slice with the instants of its steps
//!      │ application    │ · command find     ╲
//!   p2 │ kad            │                      received FIND_NODE           the arrow is a flow
//! ```
//!
//! Each peer is a process, and its protocols are threads. Slices of one thread must nest, so
//! overlapping operations of a protocol get extra threads. An arrow connects two slices, so each
//! end of a message is a slice of minimal length: simulated peers take no processing time. A lost
//! message is an arrow to a slice that gives the reason. Messages of the same instant are nested.
//!
//! Perfetto sorts events, and puts complete slices first among those of one instant. All slices are
//! therefore complete events (`X`): a `B` and an `E` of one instant would be swapped. Arrows are
//! declared in the slices themselves (`bind_id`): a separate `s` or `f` event would be bound to the
//! last slice of that instant.
//!
//! Times are microseconds since the run's epoch, with nanoseconds as the fraction. Events are
//! written once they are complete: a message when its outcome is known, an operation when it ends.

use std::collections::BTreeMap;
use std::io::Write;

use peerglass_core::{Peer, Time, Value};
use peerglass_record::columns::Contents;

use super::error::ExportError;
use super::messages::{Message, Messages, Seen, decimal};
use super::operations::{Operation, Operations};
use super::provenance::Provenance;
use super::select::Rows;
use crate::json::{BUFFER, EXACT, put_contents, put_key, put_number, put_text};
use crate::{Kind, Row};

/// The track of the timeline (a thread) on which an operation is drawn.
struct Lane {
    protocol: String,
    /// The lane's number within its protocol, from 1.
    number: usize,
    /// The name of the operation's slice.
    title: String,
}

/// A timeline being written.
#[derive(Default)]
struct Timeline {
    bytes: Vec<u8>,
    /// Each peer's thread ids, by protocol and lane number.
    threads: BTreeMap<Peer, BTreeMap<(String, usize), u64>>,
    /// For each lane of a peer's protocol, the end time of its last operation; `None` while that
    /// operation is running.
    lanes: BTreeMap<(Peer, String), Vec<Option<Time>>>,
    events: u64,
}

pub(crate) fn write(
    provenance: &Provenance<'_>,
    rows: Rows<'_>,
    out: &mut dyn Write,
) -> Result<(), ExportError> {
    let mut timeline = Timeline::default();
    let mut messages = Messages::default();
    let mut operations = Operations::new();
    timeline.begin(provenance);
    for marked in rows {
        let (evicted, seen) = messages.observe(marked?);
        evicted.iter().for_each(|message| timeline.message(message));
        match seen {
            Seen::Message(message) => timeline.message(&message),
            Seen::Other(marked) => {
                timeline.step_or_instant(&marked.row, marked.kept, &mut operations);
                operations
                    .ended_by(&marked.row)
                    .iter()
                    .for_each(|operation| timeline.end(operation));
            }
            Seen::Nothing => {}
        }
        timeline.spill(BUFFER, out)?;
    }
    messages
        .rest()
        .for_each(|message| timeline.message(&message));
    operations
        .rest()
        .for_each(|operation| timeline.end(&operation));
    timeline.bytes.extend_from_slice(b"\n]}\n");
    timeline.spill(0, out)
}

impl Timeline {
    fn begin(&mut self, provenance: &Provenance<'_>) {
        self.bytes.extend_from_slice(
            b"{\"displayTimeUnit\":\"ms\",\"otherData\":{\"format\":\"peerglass\"",
        );
        for (name, value) in provenance.pairs() {
            put_key(&mut self.bytes, name);
            put_text(&mut self.bytes, &value);
        }
        self.bytes.extend_from_slice(b"},\"traceEvents\":[");
    }

    /// Writes out the buffered events once they take at least `min_bytes`. Perfetto finds the end
    /// of an event by scanning for quotes, and mistakes a quote after `\\` for an escaped one, so
    /// backslashes are written as Unicode escapes.
    fn spill(&mut self, min_bytes: usize, out: &mut dyn Write) -> Result<(), ExportError> {
        if self.bytes.len() < min_bytes {
            return Ok(());
        }
        let mut escaped = Vec::with_capacity(self.bytes.len());
        let mut rest = &self.bytes[..];
        while let Some(at) = rest.iter().position(|byte| *byte == b'\\') {
            let (plain, escape) = rest.split_at(at);
            let (escape, after) = escape.split_at(escape.len().min(2));
            escaped.extend_from_slice(plain);
            escaped.extend_from_slice(if escape == b"\\\\" {
                b"\\u005c"
            } else {
                escape
            });
            rest = after;
        }
        escaped.extend_from_slice(rest);
        self.bytes.clear();
        out.write_all(&escaped).map_err(ExportError::Write)
    }

    /// Begins an event, up to its arguments. The caller ends it, usually with [`Timeline::close`].
    fn event(
        &mut self,
        phase: &str,
        peer: Peer,
        thread: u64,
        time: Time,
        name: &str,
        category: &str,
    ) -> &mut Vec<u8> {
        self.bytes
            .extend_from_slice(if self.events > 0 { b",\n" } else { b"\n" });
        self.events += 1;
        let out = &mut self.bytes;
        out.extend_from_slice(
            format!(
                "{{\"ph\":\"{phase}\",\"pid\":{},\"tid\":{thread},\"ts\":{}",
                peer.0,
                decimal(time.as_nanos(), 3, 3)
            )
            .as_bytes(),
        );
        put_key(out, "name");
        put_text(out, name);
        put_key(out, "cat");
        put_text(out, category);
        out
    }

    /// Ends an event, with these arguments.
    fn close(&mut self, row: &Row, extra_args: &[(&str, String)]) {
        let out = &mut self.bytes;
        out.extend_from_slice(b",\"args\":{\"seq\":");
        put_id(out, row.seq);
        if let Some(cause) = row.cause {
            put_key(out, "cause");
            put_id(out, cause);
        }
        if let Some(bytes) = row.bytes {
            put_key(out, "bytes");
            put_id(out, bytes);
        }
        let peer = row.other.map(|other| ("other", other.to_string()));
        let why = row.why.clone().map(|why| ("why", why));
        for (name, value) in peer.iter().chain(&why).chain(extra_args) {
            put_key(out, name);
            put_text(out, value);
        }
        if !row.fields.is_empty() {
            put_key(out, "fields");
            put_contents(out, Contents::Owned(&row.fields));
        }
        out.extend_from_slice(b"}}");
    }

    /// Returns the thread of a protocol's lane: lane 0 holds messages, the others operations.
    /// Writes the metadata of a new thread, and of a new peer.
    fn thread(&mut self, peer: Peer, protocol: &str, lane: usize) -> u64 {
        let key = (protocol.to_owned(), lane);
        if let Some(known) = self
            .threads
            .get(&peer)
            .and_then(|threads| threads.get(&key))
        {
            return *known;
        }
        let threads = self.threads.entry(peer).or_default();
        let number = threads.len() as u64 + 1;
        threads.insert(key, number);
        if number == 1 {
            self.metadata(peer, 0, "process_name", &peer.to_string());
        }
        let name = match lane {
            0 => protocol.to_owned(),
            1 => format!("{protocol} operations"),
            _ => format!("{protocol} operations {lane}"),
        };
        self.metadata(peer, number, "thread_name", &name);
        number
    }

    fn metadata(&mut self, peer: Peer, thread: u64, what: &str, name: &str) {
        let out = self.event("M", peer, thread, Time::ZERO, what, "__metadata");
        out.extend_from_slice(b",\"args\":{\"name\":");
        put_text(out, name);
        out.extend_from_slice(b"}}");
    }

    /// Writes the slices at both ends of a message, and the arrow between them.
    fn message(&mut self, message: &Message) {
        if !message.kept {
            return;
        }
        let outcome = ("fate", message.outcome_text());
        let latency = message
            .latency_ns()
            .map(|ns| ("latency_us", decimal(ns, 3, 3)));
        let extra_args: Vec<(&str, String)> =
            [Some(outcome), latency].into_iter().flatten().collect();
        let arrow = message
            .sent
            .as_ref()
            .filter(|_| message.end.is_some())
            .map(|sent| sent.seq);
        for (row, direction) in [(&message.sent, "flow_out"), (&message.end, "flow_in")] {
            let Some(row) = row else { continue };
            let thread = self.thread(row.peer, protocol(row), 0);
            let name = format!("{} {}", row.kind, row.name.as_deref().unwrap_or("message"));
            let out = self.event("X", row.peer, thread, row.time, &name, "message");
            out.extend_from_slice(b",\"dur\":0.001");
            if let Some(arrow) = arrow {
                out.extend_from_slice(
                    format!(",\"bind_id\":\"0x{arrow:x}\",\"{direction}\":true").as_bytes(),
                );
            }
            self.close(row, &extra_args);
        }
    }

    /// Writes a record as an instant event, on its operation's lane if it is a step.
    fn step_or_instant(&mut self, row: &Row, kept: bool, operations: &mut Operations<Lane>) {
        let operation = operations.of(row, || kept.then(|| self.take_lane(row)));
        if !kept {
            return;
        }
        let thread = match operation {
            Some(Operation { data: lane, .. }) => {
                self.thread(row.peer, &lane.protocol, lane.number)
            }
            None => self.thread(row.peer, protocol(row), 0),
        };
        let name = row.name.as_deref().map_or_else(
            || row.kind.clone(),
            |name| {
                if row.is(Kind::Step) {
                    name.to_owned()
                } else {
                    format!("{} {name}", row.kind)
                }
            },
        );
        let whole_peer = matches!(row.which(), Some(Kind::Up | Kind::Down | Kind::Fault));
        let scope: &[u8] = if whole_peer {
            b",\"s\":\"p\""
        } else {
            b",\"s\":\"t\""
        };
        self.event("i", row.peer, thread, row.time, &name, &row.kind)
            .extend_from_slice(scope);
        self.close(row, &[]);
    }

    /// Writes the slice of a finished operation, at least 1 ns long.
    fn end(&mut self, operation: &Operation<Lane>) {
        let lane = &operation.data;
        let (first, start) = operation.first;
        let thread = self.thread(operation.peer, &lane.protocol, lane.number);
        let duration_ns = operation
            .last
            .as_nanos()
            .saturating_sub(start.as_nanos())
            .max(1);
        let out = self.event("X", operation.peer, thread, start, &lane.title, "operation");
        out.extend_from_slice(
            format!(
                ",\"dur\":{},\"args\":{{\"seq\":",
                decimal(duration_ns, 3, 3)
            )
            .as_bytes(),
        );
        put_id(out, first);
        put_key(out, "steps");
        put_id(out, operation.steps);
        put_key(out, "end");
        put_text(out, &operation.end);
        out.extend_from_slice(b"}}");
        if let Some(ended) = self
            .lanes
            .get_mut(&(operation.peer, lane.protocol.clone()))
            .and_then(|lanes| lanes.get_mut(lane.number - 1))
        {
            *ended = Some(operation.last);
        }
    }

    /// Takes the first free lane for an operation of the protocol of `row`. A lane whose operation
    /// ended at this instant is not free: its last step would fall inside the new slice.
    fn take_lane(&mut self, row: &Row) -> Lane {
        let protocol = protocol(row).to_owned();
        let lanes = self.lanes.entry((row.peer, protocol.clone())).or_default();
        let free = lanes
            .iter()
            .position(|ended| ended.is_some_and(|ended| ended < row.time))
            .unwrap_or(lanes.len());
        lanes.resize(lanes.len().max(free + 1), None);
        lanes[free] = None;
        let operation = row.operation.as_deref().unwrap_or_default();
        let title = match row.field("job") {
            Some(Value::Text(job)) => format!("{operation} {job}"),
            _ => operation.to_owned(),
        };
        Lane {
            protocol,
            number: free + 1,
            title,
        }
    }
}

/// Returns a record's thread name: its protocol if it has one, else `application` for commands and
/// events, and `peer` for the rest.
fn protocol(row: &Row) -> &str {
    let other = if matches!(row.which(), Some(Kind::Command | Kind::Event)) {
        "application"
    } else {
        "peer"
    };
    row.protocol
        .as_deref()
        .filter(|protocol| !protocol.is_empty())
        .unwrap_or(other)
}

/// Appends a number, as a string if JavaScript would round it.
fn put_id(out: &mut Vec<u8>, id: u64) {
    if id <= EXACT {
        return put_number(out, id);
    }
    put_text(out, &id.to_string());
}
