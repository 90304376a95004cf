//! [`Chunk`]: a buffer of records that becomes one page.
//!
//! A simulation waits for this code, so it does only one copy. A record becomes 56 bytes; its
//! names, which it shares with thousands of others, become one small number, its [`Shape`]; its
//! contents stay in their original encoding. Building columns and formatting contents is left to
//! [`encode`](crate::encode) on another thread, which returns the chunk for reuse.

use std::sync::Arc;

use peerglass_core::{Fields, Peer};
use peerglass_trace::{Record, View, What};

use crate::schema::{PAGE, PAGE_CONTENTS};
use crate::shapes::{Shape, Shapes};

/// Consecutive records in packed form.
#[derive(Debug, Default)]
pub(crate) struct Chunk {
    pub(crate) rows: Vec<Packed>,
    /// The concatenated values of all fields, in their original encoding.
    pub(crate) values: Vec<u8>,
    /// The values of the `why` column.
    pub(crate) why: Texts,
    /// The wire bytes of messages.
    pub(crate) wire: Texts,
    /// All shapes so far.
    pub(crate) shapes: Arc<Vec<Shape>>,
}

/// The texts or bytes of a sparse column.
#[derive(Debug, Default)]
pub(crate) struct Texts {
    /// For each value, the row of its record in the chunk, and its end offset.
    ends: Vec<(u32, usize)>,
    bytes: Vec<u8>,
}

impl Texts {
    fn push(&mut self, row: usize, text: &[u8]) {
        self.bytes.extend_from_slice(text);
        self.ends.push((row as u32, self.bytes.len()));
    }

    fn clear(&mut self) {
        self.ends.clear();
        self.bytes.clear();
    }

    pub(crate) fn len(&self) -> usize {
        self.ends.len()
    }

    /// Iterates over the values, each with the row of its record.
    pub(crate) fn iter(&self) -> impl Iterator<Item = (usize, &[u8])> {
        let starts = std::iter::once(0).chain(self.ends.iter().map(|(_, end)| *end));
        self.ends
            .iter()
            .zip(starts)
            .map(|((row, end), start)| (*row as usize, &self.bytes[start..*end]))
    }
}

/// A record without its texts and contents.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct Packed {
    pub(crate) seq: u64,
    pub(crate) time: u64,
    /// The sequence number of the record that caused this one, or -1 for none.
    pub(crate) cause: i64,
    /// The size of the message. Valid only if [`has_bytes`] is true for `kind`.
    pub(crate) bytes: u64,
    pub(crate) peer: u32,
    /// The other peer involved, such as a message's receiver or sender.
    pub(crate) other: u32,
    /// The number of the operation. Valid only if the record is a step.
    pub(crate) operation: u32,
    /// The number of its shape.
    pub(crate) shape: u32,
    /// The offset of its values in the chunk's `values`.
    pub(crate) values: u32,
    pub(crate) kind: i8,
    /// Whether `other` is set. For a step, it is extracted from the contents when they are encoded.
    pub(crate) has_other: bool,
}

impl Chunk {
    pub(crate) fn preallocated() -> Self {
        Self {
            rows: Vec::with_capacity(PAGE),
            values: Vec::with_capacity(64 * PAGE),
            ..Self::default()
        }
    }

    /// Empties the chunk but keeps its allocations.
    pub(crate) fn clear(&mut self) {
        self.rows.clear();
        self.values.clear();
        self.why.clear();
        self.wire.clear();
    }

    pub(crate) fn len(&self) -> usize {
        self.rows.len()
    }

    pub(crate) fn is_empty(&self) -> bool {
        self.rows.is_empty()
    }

    pub(crate) fn is_full(&self) -> bool {
        self.len() >= PAGE || self.values.len() + self.wire.bytes.len() >= PAGE_CONTENTS
    }

    pub(crate) fn push(&mut self, record: &Record, shapes: &mut Shapes) {
        let mut row = Packed {
            seq: record.seq,
            time: record.time.as_nanos().min(i64::MAX as u64),
            cause: record.cause.map_or(-1, |cause| cause as i64),
            peer: record.peer.0,
            values: self.values.len() as u32,
            kind: record.what.index() as i8,
            ..Packed::default()
        };
        // Fast path: nearly all records are of these kinds.
        let (protocol, name, fields) = match &record.what {
            What::Sent {
                to: other,
                message,
                bytes,
            }
            | What::Received {
                from: other,
                message,
                bytes,
            } => {
                (row.other, row.has_other, row.bytes) = (other.0, true, *bytes);
                if !message.wire.is_empty() {
                    self.wire.push(self.len(), &message.wire);
                }
                (message.protocol, message.name, Some(&message.fields))
            }
            What::Step { operation, step } => {
                row.operation = operation.number;
                (operation.protocol, step.name, Some(&step.fields))
            }
            _ => self.decompose(&mut row, &record.view()),
        };
        let names = fields.map_or(&[][..], |fields| {
            self.values.extend_from_slice(fields.values());
            fields.names()
        });
        row.shape = shapes.number(record, protocol, name, names);
        self.rows.push(row);
    }

    /// Stores the columns of a less common kind of record. Returns its protocol, name and fields.
    fn decompose<'a>(
        &mut self,
        row: &mut Packed,
        view: &View<'a>,
    ) -> (&'static str, &'static str, Option<&'a Fields>) {
        if let Some(why) = view.why {
            self.why.push(self.len(), why.as_bytes());
        }
        if let Some(wire) = view.wire {
            self.wire.push(self.len(), wire);
        }
        if let Some(Peer(other)) = view.other {
            (row.other, row.has_other) = (other, true);
        }
        row.bytes = view.bytes.unwrap_or_default();
        (
            view.protocol.unwrap_or_default(),
            view.name.unwrap_or_default(),
            view.fields,
        )
    }
}

/// Returns whether records of this kind have a size.
pub(crate) fn has_bytes(kind: i8) -> bool {
    // `sent`, `received`, `dropped`.
    (5..=7).contains(&kind)
}

/// The kind of a step.
pub(crate) const STEP: i8 = 11;

const _: () = assert!(
    What::KINDS == 13,
    "the kinds above are numbers of `What::index`"
);

#[cfg(test)]
mod tests {
    use super::*;
    use peerglass_core::{Operation, Time};

    #[test]
    fn packed_columns_match_the_view() {
        let described = peerglass_trace::Described::default;
        let all = [
            What::Up,
            What::Down { why: "x".into() },
            What::Command(described()),
            What::Event(described()),
            What::Timer(described()),
            What::Sent {
                to: Peer(1),
                message: described(),
                bytes: 1,
            },
            What::Received {
                from: Peer(1),
                message: described(),
                bytes: 1,
            },
            What::Dropped {
                to: Peer(1),
                message: described(),
                bytes: 1,
                why: peerglass_trace::DropCause::Loss,
            },
            What::Unreachable { peer: Peer(1) },
            What::LinkUp {
                peer: Peer(1),
                detail: "x".into(),
            },
            What::LinkDown {
                peer: Peer(1),
                detail: "x".into(),
            },
            What::Step {
                operation: Operation {
                    protocol: "kad",
                    number: 1,
                },
                step: peerglass_core::describe::Step::new("x"),
            },
            What::Fault {
                name: "x",
                detail: "x".into(),
            },
        ];
        assert_eq!(all.len(), What::KINDS);
        for (kind, what) in all.into_iter().enumerate() {
            let record = Record {
                seq: 0,
                time: Time::ZERO,
                peer: Peer(0),
                cause: None,
                what,
            };
            let view = record.view();
            let kind = kind as i8;
            assert_eq!(record.what.index() as i8, kind);
            assert_eq!(
                (view.bytes.is_some(), view.operation.is_some()),
                (has_bytes(kind), kind == STEP)
            );
        }
    }

    #[test]
    fn a_record_takes_56_bytes() {
        assert_eq!(size_of::<Packed>(), 56);
    }
}
