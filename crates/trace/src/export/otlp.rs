//! `otlp`: OpenTelemetry traces as JSON, for Jaeger, Tempo, Zipkin and other OTLP consumers.
//!
//! A trace holds the effects of one root: a command, a timer, a fault, a peer coming up, or any
//! record without a cause. A timer begins its own trace; otherwise, routing table maintenance would
//! be one endless trace.
//!
//! ```text
//!   command find at p1           root: lasts until its last effect
//!   ├─ kad#7 lookup              operation: from its first step to its last, with the steps as events
//!   ├─ FIND_NODE p1→p2           message: from sent to received; an error where it is dropped
//!   │  └─ NODES p2→p1            the response, caused by receiving the message
//!   │     └─ FIND_NODE p1→p3     …
//!   └─ event found               any other record: zero duration
//! ```
//!
//! Each peer is a service. Virtual time begins at the epoch: a simulated run is shown in
//! January 1970. Identifiers are computed from the header of the run (its seed among others) and
//! sequence numbers, so equal runs give equal traces and different runs different ones.
//!
//! A record that is not selected gets no span; its effects become children of the nearest ancestor
//! span. Spans are written in batches of a few thousand, each grouped by peer. Trace positions are
//! remembered for the latest [`MAX_CONTEXTS`] records, and the latest [`MAX_ROOTS`] roots can
//! still be extended. A record with an older cause begins its own trace.

use std::collections::BTreeMap;
use std::io::Write;

use peerglass_core::{Peer, Time, Value};

use super::error::ExportError;
use super::messages::{Message, Messages, Seen};
use super::operations::{Operation, Operations};
use super::provenance::Provenance;
use super::select::{MarkedRow, Rows};
use super::span::{Ids, PRODUCER, Span, TraceContext, attribute};
use crate::json::put_text;
use crate::{Kind, Row};

/// The maximum number of records remembered as possible causes.
const MAX_CONTEXTS: usize = 1 << 20;

/// The maximum number of roots that can still be extended.
const MAX_ROOTS: usize = 1 << 17;

/// The number of spans that triggers writing a batch.
const BATCH: usize = 4_096;

/// The maximum length of a provenance value, such as the filter, in each peer's resource.
const MAX_PROVENANCE: usize = 2_000;

/// The text before and after the resources of an `ExportTraceServiceRequest`.
pub(crate) const OPEN: &[u8] = b"{\"resourceSpans\":[";
pub(crate) const CLOSE: &[u8] = b"\n]}\n";

/// The traces being built.
#[derive(Debug)]
pub(crate) struct Traces {
    /// The run's provenance, as attributes.
    provenance: Vec<(&'static str, String)>,
    engine: String,
    epoch_unix_ns: u64,
    ids: Ids,
    /// The trace and the parent span of each recent record, by sequence number.
    contexts: BTreeMap<u64, TraceContext>,
    roots: BTreeMap<u64, Span>,
    messages: Messages,
    operations: Operations<Span>,
    batch: Vec<Span>,
}

pub(crate) fn write(
    provenance: &Provenance<'_>,
    rows: Rows<'_>,
    out: &mut dyn Write,
) -> Result<(), ExportError> {
    let mut traces = Traces::new(provenance);
    let mut bytes = Vec::from(OPEN);
    let mut put = |traces: &mut Traces| {
        if traces.take(&mut bytes) {
            out.write_all(&bytes).map_err(ExportError::Write)?;
            // Any further batch follows a comma.
            bytes = vec![b','];
        }
        Ok(())
    };
    for marked in rows {
        traces.observe(marked?);
        if traces.waiting() >= BATCH {
            put(&mut traces)?;
        }
    }
    traces.end();
    put(&mut traces)?;
    let missing_opening = if bytes == b"," { &[][..] } else { OPEN };
    out.write_all(missing_opening)
        .and_then(|()| out.write_all(CLOSE))
        .map_err(ExportError::Write)
}

impl Traces {
    pub(crate) fn new(provenance: &Provenance<'_>) -> Self {
        Self {
            provenance: provenance.pairs(),
            engine: provenance.header.engine.clone(),
            epoch_unix_ns: provenance.header.epoch_unix_ns.unwrap_or_default(),
            ids: Ids::of(&provenance.header.to_json()),
            contexts: BTreeMap::new(),
            roots: BTreeMap::new(),
            messages: Messages::default(),
            operations: Operations::new(),
            batch: Vec::new(),
        }
    }

    /// Processes the next record.
    pub(crate) fn observe(&mut self, marked: MarkedRow) {
        self.assign_context(&marked.row);
        let (evicted, seen) = self.messages.observe(marked);
        evicted.iter().for_each(|message| self.message(message));
        match seen {
            Seen::Message(message) => self.message(&message),
            Seen::Other(marked) => self.other(&marked),
            Seen::Nothing => {}
        }
    }

    /// Returns the number of finished spans not yet taken.
    pub(crate) fn waiting(&self) -> usize {
        self.batch.len()
    }

    /// Ends everything that is open.
    pub(crate) fn end(&mut self) {
        std::mem::take(&mut self.messages)
            .rest()
            .for_each(|message| self.message(&message));
        std::mem::replace(&mut self.operations, Operations::new())
            .rest()
            .for_each(|operation| self.operation(operation));
        self.batch
            .extend(std::mem::take(&mut self.roots).into_values());
    }

    /// Ends the messages and roots that have been inactive since before `time`, so that a collector
    /// gets them while the node runs.
    pub(crate) fn end_before(&mut self, time: Time) {
        for message in self.messages.evict_before(time) {
            self.message(&message);
        }
        let time = self.unix_ns(time);
        let inactive = self
            .roots
            .extract_if(.., |_, root| root.end < time)
            .map(|(_, root)| root);
        self.batch.extend(inactive);
    }

    /// Converts a time of the run to nanoseconds since the Unix epoch. A simulated run begins at
    /// the epoch.
    fn unix_ns(&self, time: Time) -> u64 {
        self.epoch_unix_ns.saturating_add(time.as_nanos())
    }

    /// Assigns a record to a trace and a parent span, by its cause.
    fn assign_context(&mut self, row: &Row) {
        let is_root = matches!(
            row.which(),
            Some(Kind::Command | Kind::Timer | Kind::Up | Kind::Fault)
        );
        let inherited = row
            .cause
            .filter(|_| !is_root)
            .and_then(|cause| self.contexts.get(&cause))
            .copied();
        if self.contexts.len() >= MAX_CONTEXTS {
            self.contexts.pop_first();
        }
        self.contexts.insert(
            row.seq,
            inherited.unwrap_or(TraceContext {
                root: row.seq,
                parent: None,
            }),
        );
    }

    fn context_of(&self, seq: u64) -> TraceContext {
        self.contexts.get(&seq).copied().unwrap_or(TraceContext {
            root: seq,
            parent: None,
        })
    }

    /// Makes `span` the parent of the effects of `seq`.
    fn set_parent(&mut self, seq: u64, span: u64) {
        if let Some(context) = self.contexts.get_mut(&seq) {
            context.parent = Some(span);
        }
    }

    /// Adds a finished span, and extends its root to cover it.
    fn add(&mut self, span: Span) {
        if let Some(root) = self.roots.get_mut(&span.context.root) {
            root.end = root.end.max(span.end);
        }
        self.batch.push(span);
    }

    fn message(&mut self, message: &Message) {
        let Some(row) = message.row().filter(|_| message.kept) else {
            return;
        };
        let name = row.name.clone().unwrap_or_else(|| "message".to_owned());
        let mut span = Span::new(row, self.context_of(row.seq), name, self.unix_ns(row.time));
        span.kind = PRODUCER;
        span.add_attribute("fate", &message.outcome_text());
        if let Some(end) = &message.end {
            span.end = self.unix_ns(end.time);
            span.add_attribute("end_seq", &end.seq.to_string());
            span.error = end.is(Kind::Dropped).then(|| message.outcome_text());
            self.set_parent(end.seq, span.seq);
        }
        self.add(span);
    }

    /// Handles a record that is not a message: a step becomes an event of its operation's span, and
    /// any other record a span of its own.
    fn other(&mut self, marked: &MarkedRow) {
        let MarkedRow { row, kept } = marked;
        let time = self.unix_ns(row.time);
        if row.is(Kind::Step) && row.operation.is_some() {
            let context = self.context_of(row.seq);
            let begin = || kept.then(|| begin(row, context, time));
            if let Some(operation) = self.operations.of(row, begin).filter(|_| *kept) {
                operation.data.event(row, time);
            }
        } else if *kept {
            self.instant(row, time);
        }
        self.operations
            .ended_by(row)
            .into_iter()
            .for_each(|operation| self.operation(operation));
    }

    fn operation(&mut self, operation: Operation<Span>) {
        let mut span = operation.data;
        span.end = self.unix_ns(operation.last);
        span.add_attribute("end", &operation.end);
        span.add_attribute("steps", &operation.steps.to_string());
        span.error = Some(operation.end).filter(|end| matches!(end.as_str(), "failed" | "down"));
        self.add(span);
    }

    /// Adds the span of an instantaneous record. A root lasts until its last effect.
    fn instant(&mut self, row: &Row, time: u64) {
        let name = row
            .name
            .as_ref()
            .map_or_else(|| row.kind.clone(), |name| format!("{} {name}", row.kind));
        let context = self.context_of(row.seq);
        let span = Span::new(row, context, name, time);
        self.set_parent(row.seq, row.seq);
        if context.root != row.seq {
            return self.add(span);
        }
        if self.roots.len() >= MAX_ROOTS {
            self.batch
                .extend(self.roots.pop_first().map(|(_, root)| root));
        }
        self.roots.insert(row.seq, span);
    }

    /// Appends the finished spans, with one resource per peer. Returns whether there were any.
    pub(crate) fn take(&mut self, out: &mut Vec<u8>) -> bool {
        let mut by_peer: BTreeMap<Peer, Vec<Span>> = BTreeMap::new();
        self.batch
            .drain(..)
            .for_each(|span| by_peer.entry(span.peer).or_default().push(span));
        for (at, (peer, spans)) in by_peer.iter().enumerate() {
            out.extend_from_slice(if at > 0 { b",\n" } else { b"\n" });
            self.put_resource(out, *peer);
            for (i, span) in spans.iter().enumerate() {
                out.extend_from_slice(if i > 0 { b",\n" } else { b"\n" });
                span.put(out, self.ids);
            }
            out.extend_from_slice(b"\n]}]}");
        }
        !by_peer.is_empty()
    }

    /// Appends the start of a peer's resource, up to its spans: the service name and the run's
    /// provenance.
    fn put_resource(&self, out: &mut Vec<u8>, peer: Peer) {
        let mut attributes = Vec::new();
        attribute(&mut attributes, "service.name", &peer.to_string());
        for (name, value) in &self.provenance {
            let value: String = value.chars().take(MAX_PROVENANCE).collect();
            attribute(&mut attributes, &format!("peerglass.{name}"), &value);
        }
        out.extend_from_slice(b"{\"resource\":{\"attributes\":[");
        out.extend_from_slice(attributes.get(1..).unwrap_or_default());
        out.extend_from_slice(
            b"]},\"scopeSpans\":[{\"scope\":{\"name\":\"peerglass\",\"version\":",
        );
        put_text(out, &self.engine);
        out.extend_from_slice(b"},\"spans\":[");
    }
}

/// Creates the span of the operation whose first step is `row`.
fn begin(row: &Row, context: TraceContext, time: u64) -> Span {
    let operation = row.operation.as_deref().unwrap_or_default();
    let name = match row.field("job") {
        Some(Value::Text(job)) => format!("{operation} {job}"),
        _ => operation.to_owned(),
    };
    Span::new(row, context, name, time)
}
