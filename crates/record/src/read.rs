//! The JSON Lines reader: [`Reader`] returns the header, then each [`Row`].
//!
//! A row is a flat [`Record`] with owned names. If a run was killed, rows up to the cut are read,
//! and the cut is reported as [`ReadError::Truncated`]. Files may be untrusted: line length is
//! bounded, and no input causes a panic.

use core::fmt;
use core::time::Duration;
use std::io::{self, BufRead, Read};

use data_encoding::HEXLOWER_PERMISSIVE;
use peerglass_core::show::STATE;
use peerglass_core::{Fields, Key, Peer, Time, Value};
use serde::de::{Deserialize, Deserializer, Error as _, MapAccess, SeqAccess, Visitor};
use thiserror::Error;

use crate::{Kind, Record, RunHeader};

/// The maximum length of a line, in bytes.
pub const MAX_LINE: u64 = 16 << 20;

/// An error while reading records.
#[derive(Debug, Error)]
pub enum ReadError {
    /// The file could not be read.
    #[error("the records cannot be read: check the file and the disk")]
    Io(#[from] io::Error),
    /// The first line is not a header.
    #[error(
        "the first line is not the header of a record file: give a file that was written as JSON \
         Lines by this program"
    )]
    NoHeader,
    /// The file has an unsupported schema version.
    #[error(
        "the records are of schema {found}, this version reads schema {}: read them with the \
         version that wrote them",
        RunHeader::SCHEMA
    )]
    Schema {
        /// The schema of the file.
        found: u32,
    },
    /// A line is not a valid record.
    #[error(
        "line {line} is not a record ({why}): the file was changed or damaged after it was written"
    )]
    Malformed {
        /// The line number, from 1.
        line: u64,
        /// A description of the parse error.
        why: String,
    },
    /// The file ends in the middle of a line.
    #[error(
        "the file ends in the middle of line {line}: the run was cut off there, all records \
         before it are good"
    )]
    Truncated {
        /// The line number, from 1.
        line: u64,
    },
    /// A line is longer than [`MAX_LINE`].
    #[error("line {line} is longer than {MAX_LINE} bytes: this is not a record file")]
    TooLong {
        /// The line number, from 1.
        line: u64,
    },
}

/// A record as read from a file.
#[derive(Clone, Debug, Default, PartialEq, serde::Deserialize)]
pub struct Row {
    /// The sequence number in the run, from 0.
    pub seq: u64,
    /// The time since the run's epoch.
    #[serde(rename = "t_ns", deserialize_with = "time")]
    pub time: Time,
    /// The peer that the record belongs to.
    #[serde(deserialize_with = "peer")]
    pub peer: Peer,
    /// The sequence number of the record that caused this one.
    #[serde(default)]
    pub cause: Option<u64>,
    /// The kind's name: one of [`What::NAMES`](crate::What::NAMES).
    pub kind: String,
    /// The other peer.
    #[serde(default, deserialize_with = "some_peer")]
    pub other: Option<Peer>,
    /// The protocol of the message, command, event, timer or step.
    #[serde(default)]
    pub protocol: Option<String>,
    /// The name of the message, command, event, timer, step or fault.
    #[serde(default)]
    pub name: Option<String>,
    /// A message's size on the wire.
    #[serde(default)]
    pub bytes: Option<u64>,
    /// The reason or detail.
    #[serde(default)]
    pub why: Option<String>,
    /// The operation that a step belongs to, as `protocol#number`.
    #[serde(default)]
    pub operation: Option<String>,
    /// The named values of the record, in order.
    #[serde(default, deserialize_with = "fields")]
    pub fields: Vec<(String, Value)>,
    /// The captured part of a message's wire bytes.
    #[serde(default, deserialize_with = "some_hex")]
    pub wire: Option<Vec<u8>>,
}

impl Row {
    /// Fills in a missing protocol from the operation's name.
    fn with_implied_protocol(mut self) -> Self {
        if self.protocol.is_none() {
            self.protocol = self
                .operation
                .as_ref()
                .and_then(|operation| operation.split_once('#'))
                .map(|(protocol, _)| protocol.to_owned());
        }
        self
    }

    /// Parses one line of a JSON Lines file.
    ///
    /// # Errors
    ///
    /// Returns a description of the problem if the line is not a valid record.
    pub fn from_json(line: &str) -> Result<Self, String> {
        serde_json::from_str(line)
            .map(Row::with_implied_protocol)
            .map_err(|why| why.to_string())
    }

    /// Returns the record's kind, or `None` if this version does not know it.
    #[must_use]
    pub fn which(&self) -> Option<Kind> {
        Kind::named(&self.kind)
    }

    /// Returns true if the record is of this kind.
    #[must_use]
    pub fn is(&self, kind: Kind) -> bool {
        self.kind == kind.name()
    }

    /// Returns true if the record holds a field of its peer's state, rather than a step of a real
    /// operation.
    #[must_use]
    pub fn is_state(&self) -> bool {
        let operation = self.operation.as_deref();
        operation.and_then(|name| name.strip_suffix("#0")) == Some(STATE.protocol)
    }

    /// Returns the value of the field called `name`.
    #[must_use]
    pub fn field(&self, name: &str) -> Option<&Value> {
        self.fields
            .iter()
            .find(|(known, _)| known == name)
            .map(|(_, value)| value)
    }
}

impl From<&Record> for Row {
    fn from(record: &Record) -> Self {
        let view = record.view();
        Row {
            seq: view.seq,
            time: view.time,
            peer: view.peer,
            cause: view.cause,
            kind: view.kind.to_owned(),
            other: view.other,
            protocol: view.protocol.map(str::to_owned),
            name: view.name.map(str::to_owned),
            bytes: view.bytes,
            why: view.why.map(str::to_owned),
            operation: view.operation.map(|operation| operation.to_string()),
            fields: view
                .fields
                .into_iter()
                .flat_map(Fields::iter)
                .map(|field| (field.name.to_owned(), field.value.to_value()))
                .collect(),
            wire: view.wire.map(<[u8]>::to_vec),
        }
    }
}

/// Reads a JSON Lines file of records.
#[derive(Debug)]
pub struct Reader<B: BufRead> {
    input: B,
    header: RunHeader,
    line: u64,
    text: String,
    is_finished: bool,
}

impl<B: BufRead> Reader<B> {
    /// Reads the header.
    pub fn new(mut input: B) -> Result<Self, ReadError> {
        let mut text = String::new();
        match input.by_ref().take(MAX_LINE).read_line(&mut text) {
            Err(error) if error.kind() == io::ErrorKind::InvalidData => {
                return Err(ReadError::NoHeader);
            }
            other => other?,
        };
        let header = header_from_json(&text)?;
        Ok(Self {
            input,
            header,
            line: 1,
            text,
            is_finished: false,
        })
    }

    /// Returns the run's header.
    pub fn header(&self) -> &RunHeader {
        &self.header
    }

    /// Reads the next line that is not blank, and returns its length: 0 at the end of the file.
    fn read_line(&mut self) -> io::Result<usize> {
        loop {
            self.text.clear();
            self.line += 1;
            let length = self
                .input
                .by_ref()
                .take(MAX_LINE)
                .read_line(&mut self.text)?;
            if !self.text.ends_with('\n') || !self.text.trim_start().is_empty() {
                return Ok(length);
            }
        }
    }

    fn read(&mut self) -> Result<Option<Row>, ReadError> {
        let length = self.read_line();
        let line = self.line;
        let length = match length {
            Err(error) if error.kind() == io::ErrorKind::InvalidData => {
                return Err(ReadError::Malformed {
                    line,
                    why: "it is not UTF-8".to_owned(),
                });
            }
            other => other?,
        };
        match serde_json::from_str(&self.text) {
            _ if length == 0 => Ok(None),
            Ok(row) => Ok(Some(Row::with_implied_protocol(row))),
            Err(_) if length as u64 == MAX_LINE => Err(ReadError::TooLong { line }),
            Err(_) if !self.text.ends_with('\n') => Err(ReadError::Truncated { line }),
            Err(why) => Err(ReadError::Malformed {
                line,
                why: why.to_string(),
            }),
        }
    }
}

impl<B: BufRead> Iterator for Reader<B> {
    type Item = Result<Row, ReadError>;

    /// Returns the next record. Iteration ends after an error.
    fn next(&mut self) -> Option<Self::Item> {
        if self.is_finished {
            return None;
        }
        let row = self.read().transpose();
        self.is_finished = !matches!(row, Some(Ok(_)));
        row
    }
}

/// Parses the first line of a record file, and checks its schema version.
///
/// # Errors
///
/// Fails if the line is not a header, or the schema version is unsupported.
pub fn header_from_json(line: &str) -> Result<RunHeader, ReadError> {
    let header = RunHeader::from_json(line).ok_or(ReadError::NoHeader)?;
    if header.schema == RunHeader::SCHEMA {
        Ok(header)
    } else {
        Err(ReadError::Schema {
            found: header.schema,
        })
    }
}

/// Parses the JSON object that [`crate::json::put_fields`] writes. Returns `None` for any other
/// text.
#[must_use]
pub fn fields_from_json(text: &str) -> Option<Vec<(String, Value)>> {
    fields(&mut serde_json::Deserializer::from_str(text)).ok()
}

fn time<'de, D: Deserializer<'de>>(deserializer: D) -> Result<Time, D::Error> {
    let text = String::deserialize(deserializer)?;
    text.parse().map(Time::from_nanos).map_err(D::Error::custom)
}

fn peer<'de, D: Deserializer<'de>>(deserializer: D) -> Result<Peer, D::Error> {
    u32::deserialize(deserializer).map(Peer)
}

fn some_peer<'de, D: Deserializer<'de>>(deserializer: D) -> Result<Option<Peer>, D::Error> {
    peer(deserializer).map(Some)
}

fn some_hex<'de, D: Deserializer<'de>>(deserializer: D) -> Result<Option<Vec<u8>>, D::Error> {
    let text = String::deserialize(deserializer)?;
    unhex(&text)
        .map(Some)
        .ok_or_else(|| D::Error::custom("the bytes of the wire are not in hexadecimal digits"))
}

fn fields<'de, D: Deserializer<'de>>(deserializer: D) -> Result<Vec<(String, Value)>, D::Error> {
    struct Ordered;
    impl<'de> Visitor<'de> for Ordered {
        type Value = Vec<(String, Value)>;
        fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
            f.write_str("an object of fields")
        }
        fn visit_map<M: MapAccess<'de>>(self, mut map: M) -> Result<Self::Value, M::Error> {
            let mut fields = Vec::new();
            while let Some((name, Typed(value))) = map.next_entry()? {
                fields.push((name, value));
            }
            Ok(fields)
        }
    }
    deserializer.deserialize_map(Ordered)
}

/// A value as [`crate::json`] writes it.
struct Typed(Value);

impl<'de> Deserialize<'de> for Typed {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        deserializer.deserialize_any(TypedVisitor).map(Typed)
    }
}

struct TypedVisitor;

impl<'de> Visitor<'de> for TypedVisitor {
    type Value = Value;

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("a value of a record's field")
    }
    fn visit_bool<E>(self, v: bool) -> Result<Value, E> {
        Ok(Value::Bool(v))
    }
    fn visit_u64<E>(self, v: u64) -> Result<Value, E> {
        Ok(Value::Number(v))
    }
    fn visit_f64<E>(self, v: f64) -> Result<Value, E> {
        Ok(Value::Real(v))
    }
    fn visit_str<E>(self, v: &str) -> Result<Value, E> {
        Ok(Value::Text(v.to_owned()))
    }
    fn visit_seq<S: SeqAccess<'de>>(self, mut seq: S) -> Result<Value, S::Error> {
        let mut list = Vec::new();
        while let Some(Typed(value)) = seq.next_element()? {
            list.push(value);
        }
        Ok(Value::List(list))
    }
    fn visit_map<M: MapAccess<'de>>(self, mut map: M) -> Result<Value, M::Error> {
        let Some((tag, Typed(content))) = map.next_entry::<String, Typed>()? else {
            return Err(M::Error::custom("a value without a type"));
        };
        tagged(&tag, &content)
            .ok_or_else(|| M::Error::custom(format!("invalid value for the type tag `{tag}`")))
    }
}

fn tagged(tag: &str, content: &Value) -> Option<Value> {
    match (tag, content) {
        ("peer", Value::Number(v)) => u32::try_from(*v).ok().map(|v| Value::Peer(Peer(v))),
        ("peers", Value::List(v)) => v
            .iter()
            .map(peer_of)
            .collect::<Option<_>>()
            .map(Value::List),
        ("number", Value::Text(v)) => v.parse().ok().map(Value::Number),
        ("real", Value::Text(v)) => v.parse().ok().map(Value::Real),
        ("bytes", Value::Text(v)) => unhex(v).map(Value::Bytes),
        ("key", Value::Text(v)) => unhex(v)?
            .try_into()
            .ok()
            .map(|bytes| Value::Key(Key::from_bytes(bytes))),
        ("t_ns", Value::Text(v)) => v.parse().ok().map(|v| Value::Time(Time::from_nanos(v))),
        ("ns", Value::Text(v)) => v.parse().ok().and_then(duration).map(Value::Duration),
        _ => None,
    }
}

fn peer_of(number: &Value) -> Option<Value> {
    let Value::Number(number) = number else {
        return None;
    };
    u32::try_from(*number)
        .ok()
        .map(|number| Value::Peer(Peer(number)))
}

fn duration(ns: u128) -> Option<Duration> {
    let seconds = u64::try_from(ns / 1_000_000_000).ok()?;
    Some(Duration::new(seconds, (ns % 1_000_000_000) as u32))
}

fn unhex(text: &str) -> Option<Vec<u8>> {
    HEXLOWER_PERMISSIVE.decode(text.as_bytes()).ok()
}
