//! `inspect --packet`: dissects the bytes of one message into fields.
//!
//! Built-in protocols describe their fields in a [`Format`], and messages of Python classes
//! describe themselves. Anything else is shown as text, as unnamed protobuf fields or as bytes.

use std::fmt::{self, Display};
use std::ops::Range;

use peerglass_core::codec::{Codec, SimulatedPeers};
use peerglass_core::layout::{Format, Holding, Kind, Name, Part, own, parts};
use peerglass_core::wire::take_varint;
use peerglass_files::internal::ErrorExt;
use peerglass_offers::{handover, listing};
use peerglass_store::Cid;
use peerglass_trace::Row;
use serde::Serialize;

use super::causes::{missing, row};
use super::python;
use crate::failure::{Code, Failure};
use crate::output::Output;
use crate::recording::Recorded;

/// The maximum number of bytes shown for a field.
const MAX_FIELD_BYTES: usize = 12;
/// The maximum number of bytes shown for an opaque value.
pub(super) const MAX_VALUE_BYTES: usize = 32;

/// Shows the message of record `seq`, field by field.
pub(super) fn show(recorded: &Recorded, seq: u64, output: Output) -> Result<(), Failure> {
    let record = row(recorded, seq)?.ok_or_else(|| missing(seq))?;
    let (record, wire) = bytes_of(recorded, record)?;
    let fields = fields_of(recorded, &record, &wire);
    let shown = Shown {
        row: &record,
        wire: &wire,
        fields: &fields,
    };
    output.result(&fields, &shown)
}

/// Returns the wire formats of all built-in protocols, by their names in records.
pub(super) fn formats() -> Vec<(&'static str, &'static Format)> {
    let mut formats = peerglass_catalog::formats();
    formats.extend(handover::Wire.formats());
    formats.extend(listing::Wire.formats());
    formats
}

fn fields_of(recorded: &Recorded, record: &Row, wire: &[u8]) -> Vec<Field> {
    // Records need not name their protocol if the run has only one.
    let protocol = record.protocol.clone().or_else(|| {
        let scenario =
            peerglass_runs::scenario_about(recorded.path()?, peerglass_catalog::protocols())?;
        Some(scenario.protocol?.name().to_owned())
    });
    let whole = record.bytes.unwrap_or_default();
    let mut formats = formats().into_iter();
    if let Some((_, format)) = formats.find(|(name, _)| Some(*name) == protocol.as_deref()) {
        return Field::all(wire, &parts(wire, whole, format));
    }
    python::fields(wire, record.name.as_deref().unwrap_or_default())
        .unwrap_or_else(|| without_format(wire, whole))
}

/// Splits a frame of an unknown protocol. `whole` is the message's size according to its record.
fn without_format(wire: &[u8], whole: u64) -> Vec<Field> {
    let mut body = wire;
    let length = take_varint(&mut body).unwrap_or_default();
    let is_readable = |c: char| !c.is_control() || c.is_ascii_whitespace();
    let is_text = str::from_utf8(body).is_ok_and(|text| text.chars().all(is_readable));
    let unnamed = parts(wire, whole, &Format(&[]));
    if !is_text && unnamed.iter().all(|part| part.name != Name::Malformed) {
        return Field::all(wire, &unnamed);
    }
    let pieces: Vec<&[u8]> = if is_text {
        body.split_inclusive(|byte| *byte == b'\n').collect()
    } else {
        body.chunks(MAX_FIELD_BYTES).collect()
    };
    let mut start = wire.len() - body.len();
    let mut fields = vec![Field::new(wire, 0..start, 0, "length", length.to_string())];
    for piece in pieces {
        let (name, value) = match is_text {
            true => ("line", format!("{:?}", String::from_utf8_lossy(piece))),
            false => ("bytes", String::new()),
        };
        fields.push(Field::new(wire, start..start + piece.len(), 0, name, value));
        start += piece.len();
    }
    fields
}

/// Returns the record that holds the message's bytes, and those bytes. For a message received in a
/// simulation, this is the `sent` record.
fn bytes_of(recorded: &Recorded, mut record: Row) -> Result<(Row, Vec<u8>), Failure> {
    if !matches!(record.kind.as_str(), "sent" | "received" | "dropped") {
        return Err(failure(
            &record,
            &format!("it is of kind `{}`: only messages have bytes", record.kind),
        ));
    }
    if let Some(wire) = record.wire.take() {
        return Ok((record, wire));
    }
    let sent = if record.kind == "sent" {
        None
    } else {
        record
            .cause
            .map(|cause| row(recorded, cause))
            .transpose()?
            .flatten()
    };
    if let Some(mut sent) = sent.filter(|sent| sent.kind == "sent")
        && let Some(wire) = sent.wire.take()
    {
        return Ok((sent, wire));
    }
    let why = if record.bytes == Some(0) {
        "it has no bytes: a refusal is the reset of a stream"
    } else {
        "no bytes were recorded: run it again with --capture wire"
    };
    Err(failure(&record, why))
}

fn failure(record: &Row, why: &str) -> Failure {
    Failure::new(
        Code::NotFound,
        format!("show the bytes of record {}", record.seq),
        why,
    )
}

struct Shown<'a> {
    row: &'a Row,
    wire: &'a [u8],
    fields: &'a [Field],
}

/// One line of the output.
#[derive(Serialize)]
pub(super) struct Field {
    start: usize,
    /// The end offset, including the nested fields that follow.
    pub(super) end: usize,
    depth: usize,
    name: String,
    value: String,
    /// Its own bytes, without those of deeper fields, in hexadecimal.
    bytes: String,
}

impl Field {
    /// Returns the field whose own bytes are at `own` in `wire`.
    pub(super) fn new(
        wire: &[u8],
        own: Range<usize>,
        depth: usize,
        name: impl Display,
        value: String,
    ) -> Self {
        Self {
            start: own.start,
            end: own.end,
            depth,
            name: name.to_string(),
            value,
            bytes: hex(&wire[own], usize::MAX, ""),
        }
    }

    fn all(wire: &[u8], parts: &[Part<'_>]) -> Vec<Self> {
        let field = |(at, part): (usize, &Part<'_>)| Self {
            end: part.range.end,
            ..Self::new(wire, own(parts, at), part.depth, part.name, value(part))
        };
        parts.iter().enumerate().map(field).collect()
    }
}

impl Display for Shown<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}", self.row)?;
        for field in self.fields {
            let name = format!("{:indent$}{}", "", field.name, indent = 2 * field.depth);
            let own = &self.wire[field.start..][..field.bytes.len() / 2];
            let line = format!(
                "{:04x}  {:<37}  {name:<20}  {}",
                field.start,
                hex(own, MAX_FIELD_BYTES, " "),
                field.value
            );
            write!(f, "\n{}", line.trim_end())?;
        }
        Ok(())
    }
}

/// Formats the decoded value of a part, which is one byte range of the frame.
fn value(part: &Part<'_>) -> String {
    match part.value {
        Holding::Number(number, None) => number.to_string(),
        Holding::Number(number, Some(meaning)) => format!("{meaning} ({number})"),
        Holding::Parts => String::new(),
        Holding::Absent(bytes) => format!("{bytes} bytes"),
        Holding::Wrong(why) => why.to_owned(),
        Holding::Bytes(bytes, Kind::Data) => format!("{} bytes here", bytes.len()),
        Holding::Bytes(bytes, kind) => {
            format_id(bytes, kind).unwrap_or_else(|| plain(bytes, part.name))
        }
    }
}

/// Returns the text form of a peer id, an address or a CID, if `bytes` is one.
pub(super) fn format_id(bytes: &[u8], kind: Kind) -> Option<String> {
    match kind {
        Kind::PeerId => match SimulatedPeers::whose(bytes) {
            Some(peer) => Some(format!("the made-up id of {peer}")),
            None => peerglass_node::words::peer_id(bytes),
        },
        Kind::Address => peerglass_node::words::address(bytes),
        Kind::Cid => Cid::try_from(bytes).ok().map(|cid| cid.to_string()),
        Kind::Plain | Kind::Data => None,
    }
}

/// Formats printable ASCII as text, a key that is a peer id as such, and anything else as hex.
fn plain(bytes: &[u8], name: Name) -> String {
    let text = std::str::from_utf8(bytes).ok().filter(|text| {
        !text.is_empty() && text.chars().all(|c| !c.is_control()) && text.is_ascii()
    });
    match text {
        Some(text) => format!("{text:?}"),
        None if name == Name::Field("key") => {
            format_id(bytes, Kind::PeerId).unwrap_or_else(|| hex(bytes, MAX_VALUE_BYTES, ""))
        }
        None => hex(bytes, MAX_VALUE_BYTES, ""),
    }
}

/// Formats at most `limit` bytes with the separator `between`, and appends `…` if there are more.
pub(super) fn hex(bytes: &[u8], limit: usize, between: &str) -> String {
    let shown: Vec<String> = bytes
        .iter()
        .take(limit)
        .map(|byte| format!("{byte:02x}"))
        .collect();
    shown.join(between) + if bytes.len() > limit { "…" } else { "" }
}
