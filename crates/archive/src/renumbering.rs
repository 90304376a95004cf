//! [`Renumbering`]: lets a restarted node continue its earlier run.
//!
//! On every start, a node numbers its records, its known peers and its operations from 0. These
//! ids must be unique within a run, so after a restart they are shifted to follow the earlier ones:
//!
//! ```text
//!   first start     #0 … #812    p0 p1 … p40    kad#0 … kad#9
//!   second start    #813 …       p0 p41 …       kad#0 kad#10 …
//! ```
//!
//! `p0` is always the node itself, and operation 0 its maintenance. The first unused ids are
//! saved in `run.json` before each record file is renamed into place, so they stay valid after a
//! kill.

use std::borrow::Cow;
use std::path::Path;

use peerglass_core::value::ValueRef;
use peerglass_core::{Fields, Peer, Value};
use peerglass_trace::{Record, Row, Source, What};
use serde::{Deserialize, Serialize};

use crate::error::{OpenError, ReadError};
use crate::files::Existing;
use crate::manifest::{Manifest, State};
use crate::run::Run;

/// The first unused ids.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct NextIds {
    /// Number of records in complete files.
    #[serde(default)]
    pub(crate) kept: u64,
    record: u64,
    peer: u32,
    operation: u32,
}

/// The renumbering of records in a continued run.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct Renumbering {
    /// The first ids of this start of the node.
    first: NextIds,
    /// The first ids that no record has used so far.
    next: NextIds,
}

impl NextIds {
    /// Finds the first unused ids by scanning a run of an older version, which did not save them.
    fn after(run: &Run) -> Result<Self, ReadError> {
        let mut next = Self::default();
        for row in run.rows(None) {
            next.reserve_row(&row?);
        }
        Ok(next)
    }

    /// Marks the ids in a renumbered record as used.
    fn reserve(&mut self, record: &Record) {
        self.record = self.record.max(record.seq + 1);
        let view = record.view();
        self.reserve_peer(view.peer);
        view.other
            .into_iter()
            .for_each(|peer| self.reserve_peer(peer));
        if let Some(operation) = view.operation {
            self.operation = self.operation.max(operation.number.saturating_add(1));
        }
        let fields = view.fields.into_iter().flat_map(Fields::iter);
        fields.for_each(|field| self.reserve_value_ref(field.value));
    }

    fn reserve_value_ref(&mut self, value: ValueRef<'_>) {
        match value {
            ValueRef::Peer(peer) => self.reserve_peer(peer),
            ValueRef::List(list) => list.for_each(|value| self.reserve_value_ref(value)),
            _ => {}
        }
    }

    fn reserve_peer(&mut self, peer: Peer) {
        self.peer = self.peer.max(peer.0.saturating_add(1));
    }

    /// Like `reserve`, for a record read from a file.
    fn reserve_row(&mut self, row: &Row) {
        self.record = self.record.max(row.seq + 1);
        self.reserve_peer(row.peer);
        row.other
            .into_iter()
            .for_each(|peer| self.reserve_peer(peer));
        let operation = row.operation.as_deref().and_then(number_of);
        self.operation = self
            .operation
            .max(operation.map_or(0, |number| number.saturating_add(1)));
        row.fields
            .iter()
            .for_each(|(_, value)| self.reserve_value(value));
    }

    fn reserve_value(&mut self, value: &Value) {
        match value {
            Value::Peer(peer) => self.reserve_peer(*peer),
            Value::List(list) => list.iter().for_each(|value| self.reserve_value(value)),
            _ => {}
        }
    }
}

/// A summary of what a node recorded before its restart.
#[derive(Debug, Default)]
pub(crate) struct EarlierRun {
    /// The expected number of records.
    pub(crate) records: u64,
    /// The number of the next file.
    pub(crate) files: u32,
    pub(crate) next_ids: NextIds,
    /// A `down` record for an earlier start that was killed. Without it, that start's connections
    /// would appear to stay open.
    pub(crate) missing_down: Option<Record>,
}

impl EarlierRun {
    /// Inspects `dir`, where a run from `source` is to continue. The result is empty if it has
    /// none.
    pub(crate) fn find(dir: &Path, source: Source) -> Result<Self, OpenError> {
        let Existing::Run(manifest) = Existing::in_dir(dir, source)? else {
            return Ok(Self::default());
        };
        let run = Run::open(dir)?;
        let mut next_ids = match Manifest::next_ids(dir) {
            Some(next_ids) => next_ids,
            None => NextIds::after(&run).map_err(|error| OpenError::Damaged {
                path: error.path,
                why: error.why,
            })?,
        };
        let was_killed = manifest.rest.state == State::Running;
        let missing_down = run.last_time().filter(|_| was_killed).map(|time| Record {
            seq: next_ids.record,
            time,
            peer: Peer(0),
            cause: None,
            what: What::Down {
                why: "killed: its last records were not written".into(),
            },
        });
        next_ids.record += u64::from(missing_down.is_some());
        Ok(Self {
            records: manifest
                .rest
                .records
                .unwrap_or(next_ids.kept)
                .max(run.len()),
            files: run.next_file(),
            next_ids,
            missing_down,
        })
    }
}

impl Renumbering {
    /// Creates the renumbering for a run whose first unused ids are `next`.
    pub(crate) fn after(next: NextIds) -> Self {
        Self { first: next, next }
    }

    /// Returns the first unused ids, with `kept` records in complete files.
    pub(crate) fn first_unused(&self, kept: u64) -> NextIds {
        NextIds { kept, ..self.next }
    }

    /// Returns the record, renumbered for the run.
    pub(crate) fn renumber<'a>(&mut self, record: &'a Record) -> Cow<'a, Record> {
        let renumbered = if self.first.record == 0 {
            Cow::Borrowed(record)
        } else {
            Cow::Owned(self.shifted(record.clone()))
        };
        self.next.reserve(&renumbered);
        renumbered
    }

    fn shifted(&self, mut record: Record) -> Record {
        record.seq += self.first.record;
        record.cause = record.cause.map(|cause| cause + self.first.record);
        record.peer = self.peer(record.peer);
        match &mut record.what {
            What::Sent { to: peer, .. }
            | What::Received { from: peer, .. }
            | What::Dropped { to: peer, .. }
            | What::Unreachable { peer }
            | What::LinkUp { peer, .. }
            | What::LinkDown { peer, .. } => *peer = self.peer(*peer),
            What::Step { operation, .. } => operation.number = self.operation(operation.number),
            _ => {}
        }
        match &mut record.what {
            What::Command(described) | What::Event(described) | What::Timer(described) => {
                self.shift_fields(&mut described.fields);
            }
            What::Sent {
                message: described, ..
            }
            | What::Received {
                message: described, ..
            }
            | What::Dropped {
                message: described, ..
            } => self.shift_fields(&mut described.fields),
            What::Step { step, .. } => self.shift_fields(&mut step.fields),
            _ => {}
        }
        record
    }

    fn shift_fields(&self, fields: &mut Fields) {
        let mut shifted = Fields::new();
        for field in fields.iter() {
            let value = match (field.name, field.value) {
                ("operation", ValueRef::Text(name)) => Value::Text(self.operation_name(name)),
                (_, value) => self.value(value.to_value()),
            };
            shifted.add(field.name, value);
        }
        *fields = shifted;
    }

    fn value(&self, value: Value) -> Value {
        match value {
            Value::Peer(peer) => Value::Peer(self.peer(peer)),
            Value::List(list) => {
                Value::List(list.into_iter().map(|value| self.value(value)).collect())
            }
            other => other,
        }
    }

    fn peer(&self, Peer(number): Peer) -> Peer {
        Peer(after(number, self.first.peer))
    }

    fn operation(&self, number: u32) -> u32 {
        after(number, self.first.operation)
    }

    /// Renumbers an operation named in a field, such as `kad#7`.
    fn operation_name(&self, name: &str) -> String {
        match (name.split_once('#'), number_of(name)) {
            (Some((protocol, _)), Some(number)) => {
                format!("{protocol}#{}", self.operation(number))
            }
            _ => name.to_owned(),
        }
    }
}

/// Parses the number of an operation like `kad#7`.
fn number_of(operation: &str) -> Option<u32> {
    operation.split_once('#')?.1.parse().ok()
}

/// Shifts a number: 0 is the same in every start, and 1 maps to `first`.
fn after(number: u32, first: u32) -> u32 {
    match number {
        0 => 0,
        number => number.saturating_add(first.saturating_sub(1)),
    }
}
