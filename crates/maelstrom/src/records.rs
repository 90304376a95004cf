//! [`Records`]: the run as a record stream, for `inspect`, `trace` and replays.
//!
//! Node `n3` is peer 3 if all names have that form; otherwise nodes are numbered by position. One
//! further peer stands for all clients, and one for each service that is used.

use std::collections::HashMap;
use std::io;
use std::path::Path;

use peerglass_archive::Recording;
use peerglass_core::describe::Step;
use peerglass_core::internal::stored_text::LinkText;
use peerglass_core::show::STATE;
use peerglass_core::{Fields, Peer, Time};
use peerglass_record::{Capture, Described, DropCause, Ranges, Record, Recorder, RunHeader, What};
use peerglass_trace::replay::{Builder, LAW_BROKEN, Selection};

use crate::message::{Address, Object, truncated};
use crate::services::Service;
use crate::workloads::{Operation, Outcome, preview};
use crate::{Error, Test};

/// Records need `&'static str` names, so those from nodes are leaked, within these limits.
const MAX_TYPES: usize = 128;
const MAX_FIELDS: usize = 10;
const MAX_NAME: usize = 64;

/// The maximum length of a field's value, in bytes.
const MAX_VALUE: usize = 1024;

/// The number of records that the message diagram shows.
const DIAGRAM_RECORDS: u64 = 600;

/// The sequence number of a record. Without a store, all are 0.
pub(crate) type Seq = u64;

/// The fields of a message's `sent` record that its later records repeat.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct Sent {
    seq: Seq,
    name: &'static str,
    bytes: u64,
}

#[derive(Debug)]
pub(crate) struct Records {
    recording: Option<Recording>,
    header: RunHeader,
    next: Seq,
    nodes: Vec<Peer>,
    /// The one peer that stands for all clients.
    clients: Peer,
    /// Whether each service has been recorded as up, which happens at the first message to it.
    has_service: [bool; Service::ALL.len()],
    /// The leaked name of each type of message, and those of its fields.
    types: HashMap<String, (&'static str, Vec<&'static str>)>,
    /// The first records, for the message diagram.
    first: Vec<Record>,
}

impl Records {
    pub(crate) fn new(test: &Test, directory: Option<&Path>) -> Result<Self, Error> {
        let header = RunHeader::sim(&format!("Maelstrom: {}", test.workload), test.seed);
        let create = |directory| {
            Recording::create(directory, header.clone(), Capture::Full)
                .map_err(|error| Error::writing(directory)(io::Error::other(error)))
        };
        let numbered = |name: &String| {
            let number: u16 = name.strip_prefix('n')?.parse().ok()?;
            (*name == format!("n{number}")).then_some(Peer(number.into()))
        };
        let nodes: Option<Vec<Peer>> = test.nodes.iter().map(numbered).collect();
        let nodes = nodes.unwrap_or_else(|| (0..test.nodes.len() as u32).map(Peer).collect());
        Ok(Self {
            recording: directory.map(create).transpose()?,
            header,
            next: 0,
            clients: Peer(nodes.iter().map(|peer| peer.0 + 1).max().unwrap_or(0)),
            nodes,
            has_service: Default::default(),
            types: HashMap::new(),
            first: Vec::new(),
        })
    }

    pub(crate) fn add(&mut self, time: Time, at: Address, cause: Option<Seq>, what: What) -> Seq {
        let peer = self.peer(at);
        let Some(recording) = &mut self.recording else {
            return 0;
        };
        let record = Record {
            seq: self.next,
            time,
            peer,
            cause,
            what,
        };
        recording.record(&record);
        if self.next < DIAGRAM_RECORDS {
            self.first.push(record);
        }
        self.next += 1;
        self.next - 1
    }

    /// Records that a peer starts, and shows its `name`.
    pub(crate) fn up(&mut self, time: Time, at: Address, name: &str) -> Seq {
        let up = self.add(time, at, None, What::Up);
        let kind = match at {
            Address::Node(_) => "value",
            _ => "role",
        };
        let step = Step::new(kind).with("field", "name").with("value", name);
        let operation = STATE;
        self.add(time, at, Some(up), What::Step { operation, step });
        up
    }

    pub(crate) fn sent(
        &mut self,
        time: Time,
        [from, to]: [Address; 2],
        cause: Option<Seq>,
        body: &Object<'_>,
        bytes: usize,
    ) -> Sent {
        if self.recording.is_none() {
            return Sent::default();
        }
        if let Address::Service(service) = to
            && !std::mem::replace(&mut self.has_service[service as usize], true)
        {
            self.up(time, to, service.name());
        }
        let message = self.describe(body);
        let bytes = bytes as u64;
        let name = message.name;
        let to = self.peer(to);
        let seq = self.add(time, from, cause, What::Sent { to, message, bytes });
        Sent { seq, name, bytes }
    }

    pub(crate) fn received(&mut self, time: Time, [from, to]: [Address; 2], sent: Sent) -> Seq {
        let what = What::Received {
            from: self.peer(from),
            message: named(sent.name),
            bytes: sent.bytes,
        };
        self.add(time, to, Some(sent.seq), what)
    }

    pub(crate) fn dropped(&mut self, time: Time, route: [Address; 2], sent: Sent, why: DropCause) {
        let what = What::Dropped {
            to: self.peer(route[1]),
            message: named(sent.name),
            bytes: sent.bytes,
            why,
        };
        self.add(time, route[0], Some(sent.seq), what);
    }

    /// Records a step of an operation that sends a request to `node`.
    pub(crate) fn request(&mut self, time: Time, cause: Seq, operation: &Operation, node: usize) {
        let step = Step::new("request")
            .with("job", operation.f)
            .with("peer", self.nodes[node])
            .with("process", operation.process)
            .with("value", preview(&operation.value));
        self.step(time, cause, operation, step);
    }

    pub(crate) fn completed(
        &mut self,
        time: Time,
        cause: Seq,
        operation: &Operation,
        outcome: &Outcome,
    ) {
        let step = match outcome {
            Outcome::Ok(value) => Step::new("done").with("value", preview(value)),
            Outcome::Fail(problem) => Step::new("failed").with("why", problem.to_string()),
            Outcome::Info(problem) => {
                Step::new("failed").with("why", format!("{problem}; it may still take effect"))
            }
        };
        self.step(time, cause, operation, step);
    }

    /// Records the beginning or end of a fault on links, in the simulator's format.
    pub(crate) fn link_fault(
        &mut self,
        time: Time,
        name: &'static str,
        effect: &str,
        sides: [&[usize]; 2],
        is_over: bool,
    ) {
        let sides = Some(sides.map(|side| {
            let mut peers = Vec::from_iter(side.iter().map(|node| self.nodes[*node]));
            peers.sort_unstable();
            Ranges::of(&peers)
        }));
        let text = LinkText {
            effect,
            sides,
            is_over,
        };
        let detail = text.to_string().into();
        self.add(time, Address::Node(0), None, What::Fault { name, detail });
    }

    /// Ends the records with the reason for an invalid verdict, and returns the message diagram.
    pub(crate) fn finish(mut self, time: Time, violation: Option<&str>) -> io::Result<String> {
        if let Some(violation) = violation {
            // Replays show this record as an invariant violation.
            let name = LAW_BROKEN;
            let detail = violation.to_owned().into();
            self.add(time, Address::Client(0), None, What::Fault { name, detail });
        }
        self.recording.as_mut().map_or(Ok(()), Recorder::finish)?;
        let mut builder = Builder::new(&self.header, Selection::default());
        for record in &self.first {
            builder.add(&record.view()).map_err(io::Error::other)?;
        }
        Ok(builder.finish().map_err(io::Error::other)?.space_time_svg())
    }

    fn step(&mut self, time: Time, cause: Seq, operation: &Operation, step: Step) {
        // Traces reserve the operation number 0 for a protocol's background maintenance.
        let operation = peerglass_core::Operation {
            protocol: "op",
            number: operation.invoked.index as u32 + 1,
        };
        let what = What::Step { operation, step };
        self.add(time, Address::Client(0), Some(cause), what);
    }

    fn peer(&self, address: Address) -> Peer {
        match address {
            Address::Node(node) => self.nodes[node],
            Address::Client(_) => self.clients,
            Address::Service(service) => Peer(self.clients.0 + 1 + service as u32),
        }
    }

    fn describe(&mut self, body: &Object<'_>) -> Described {
        let kind = body.text("type").filter(|kind| kind.len() <= MAX_NAME);
        let kind = kind.as_deref().unwrap_or("message");
        if !self.types.contains_key(kind) && self.types.len() < MAX_TYPES {
            let name = kind.to_owned().leak();
            self.types.insert(kind.to_owned(), (name, Vec::new()));
        }
        let Some((name, known)) = self.types.get_mut(kind) else {
            return named("message");
        };
        for key in body.keys().filter(|key| *key != "type") {
            if known.len() < MAX_FIELDS && key.len() <= MAX_NAME && !known.contains(&key) {
                known.push(key.to_owned().leak());
            }
        }
        let mut message = named(name);
        for field in known.iter() {
            if let Some(json) = body.get(field) {
                add_field(&mut message.fields, field, json);
            }
        }
        message
    }
}

pub(crate) fn named(name: &'static str) -> Described {
    Described {
        name,
        ..Described::default()
    }
}

/// Adds a natural number, boolean or plain string as such, and anything else as JSON text.
fn add_field(fields: &mut Fields, name: &'static str, json: &str) {
    if let Ok(number) = json.parse::<u64>() {
        fields.add(name, number);
    } else if let Ok(flag) = json.parse::<bool>() {
        fields.add(name, flag);
    } else {
        let text = json.strip_prefix('"').and_then(|it| it.strip_suffix('"'));
        fields.add(name, &*truncated(text.unwrap_or(json), MAX_VALUE));
    }
}
