//! A replay as JSON: rows are arrays in the document, and objects in frames and live streams.

use std::io::{self, Write};

use serde::ser::{Serialize, SerializeMap, SerializeSeq, Serializer};

use super::drawings::{Caption, Drawing};
use super::model::{Frame, Replay};
use super::staging::places::Place;
use super::staging::story::Sentence;
use super::staging::xor_tree::TreeRow;
use super::tables::{
    Correction, Fault, Link, Message, Note, Operation, Peer, Progress, Row, State, Timer,
};

impl Replay {
    /// Writes the document of `docs/reference/replay.md` as one line of JSON.
    ///
    /// # Errors
    ///
    /// Returns the error of `out`.
    pub fn write_json(&self, out: &mut dyn Write) -> io::Result<()> {
        out.write_all(self.to_json().as_bytes())?;
        out.write_all(b"\n")
    }

    /// Returns the document of `docs/reference/replay.md` as one line of JSON.
    #[must_use]
    pub fn to_json(&self) -> String {
        self.to_json_with(None)
    }

    /// Returns the document with only the named tables, if names are given. `staging` counts as a
    /// table.
    #[must_use]
    pub(crate) fn to_json_with(&self, tables: Option<&[String]>) -> String {
        text(&Document(self, Wanted(tables)))
    }
}

impl Frame<'_> {
    /// Returns the frame as one line of JSON.
    #[must_use]
    pub fn to_json(&self) -> String {
        self.to_json_with(None)
    }

    /// Returns the frame with only the named tables, if names are given.
    #[must_use]
    pub(crate) fn to_json_with(&self, tables: Option<&[String]>) -> String {
        text(&FrameObject(self, Wanted(tables)))
    }
}

fn text(value: &impl Serialize) -> String {
    // Serializing to memory fails only for keys that are not strings.
    serde_json::to_string(value).unwrap_or_default()
}

/// Appends a row to a live stream.
pub(super) fn put_live_row<T: Columns>(lines: &mut Vec<u8>, row: &T) {
    let line = format!(
        "{{\"table\":\"{}\",\"row\":{}}}\n",
        T::TABLE,
        text(&Object(row))
    );
    lines.extend_from_slice(line.as_bytes());
}

/// The columns of a table.
pub(super) trait Columns {
    const TABLE: &'static str;

    fn names() -> Vec<&'static str>;

    /// Gives `out` the row's values, in the order of the names.
    fn cells<C: Cells>(&self, out: &mut C) -> Result<(), C::Error>;
}

/// Receives the values of a row.
pub(super) trait Cells {
    type Error;

    fn put(&mut self, name: &'static str, value: &impl Serialize) -> Result<(), Self::Error>;
}

/// Implements [`Columns`], so that each name is written beside its value.
macro_rules! columns {
    ($type:ty, $table:literal, |$row:ident| $($name:literal: $value:expr),+) => {
        impl Columns for $type {
            const TABLE: &'static str = $table;

            fn names() -> Vec<&'static str> {
                vec![$($name),+]
            }

            fn cells<C: Cells>(&self, out: &mut C) -> Result<(), C::Error> {
                let $row = self;
                $(out.put($name, &$value)?;)+
                Ok(())
            }
        }
    };
}

columns!(Peer, "peers", |row| "id": row.id, "label": row.label, "group": row.group, "x": row.x,
    "y": row.y, "key": row.key);
columns!(Message, "messages", |row| "from": row.from, "to": row.to, "type": row.r#type,
    "bytes": row.bytes, "fate": row.fate, "reason": row.reason, "duplicate": row.duplicate,
    "fields": row.fields, "cause": row.cause, "operation": row.operation, "label": row.label);
columns!(State, "states", |row| "peer": row.peer, "field": row.field, "part": row.part,
    "kind": row.value.kind(), "value": row.value);
columns!(Link, "links", |row| "from": row.from, "to": row.to, "kind": row.kind, "rate": row.rate);
columns!(Correction, "corrections", |row| "from": row.from, "to": row.to, "bytes": row.bytes);
columns!(Timer, "timers", |row| "peer": row.peer, "name": row.name);
columns!(Fault, "faults", |row| "kind": row.kind, "peers": row.peers, "sides": row.sides,
    "direction": row.direction, "text": row.text, "planned": row.planned);
columns!(Note, "notes", |row| "peer": row.peer, "kind": row.kind, "text": row.text,
    "cause": row.cause, "operation": row.operation, "action": row.action);
columns!(Operation, "operations", |row| "peer": row.peer, "name": row.name, "call": row.call,
    "result": row.result, "target": row.target, "impossible": row.impossible, "hops": row.hops);
columns!(Progress, "progress", |row| "operation": row.operation, "hop": row.hop,
    "distance": row.distance, "shortlist": row.shortlist, "states": row.states);
columns!(Drawing, "drawings", |row| "peer": row.peer, "name": row.name, "part": row.part,
    "kind": row.kind, "value": row.value);
columns!(Caption, "captions", |row| "text": row.text);
columns!(Place, "places", |row| "peer": row.peer, "x": row.x, "y": row.y, "turns": row.turns);
columns!(TreeRow, "xor_tree", |row| "operation": row.operation, "mark": row.mark);
columns!(Sentence, "story", |row| "operation": row.operation, "text": row.text);

impl<T: Columns> Columns for Row<T> {
    const TABLE: &'static str = T::TABLE;

    fn names() -> Vec<&'static str> {
        [
            vec!["id", "start", "end", "record", "end_record"],
            T::names(),
        ]
        .concat()
    }

    fn cells<C: Cells>(&self, out: &mut C) -> Result<(), C::Error> {
        out.put("id", &self.id)?;
        out.put("start", &self.start)?;
        out.put("end", &self.end)?;
        out.put("record", &self.record)?;
        out.put("end_record", &self.end_record)?;
        self.data.cells(out)
    }
}

/// The names of the tables that are written; `None` for all.
#[derive(Clone, Copy)]
struct Wanted<'a>(Option<&'a [String]>);

impl Wanted<'_> {
    fn has(self, table: &str) -> bool {
        self.0
            .is_none_or(|names| names.iter().any(|name| name == table))
    }

    fn table<T: Columns, M: SerializeMap>(self, map: &mut M, rows: &[T]) -> Result<(), M::Error> {
        if self.has(T::TABLE) {
            map.serialize_entry(T::TABLE, &Table(rows))?;
        }
        Ok(())
    }

    fn objects<T: Columns, M: SerializeMap>(
        self,
        map: &mut M,
        rows: &[&T],
    ) -> Result<(), M::Error> {
        if self.has(T::TABLE) {
            let rows: Vec<_> = rows.iter().map(|row| Object(*row)).collect();
            map.serialize_entry(T::TABLE, &rows)?;
        }
        Ok(())
    }
}

struct Document<'a>(&'a Replay, Wanted<'a>);

impl Serialize for Document<'_> {
    fn serialize<S: Serializer>(&self, out: S) -> Result<S::Ok, S::Error> {
        let Self(replay, wanted) = *self;
        let mut map = out.serialize_map(None)?;
        map.serialize_entry("format", "peerglass-replay")?;
        map.serialize_entry("version", &1)?;
        map.serialize_entry("title", &replay.title)?;
        map.serialize_entry("protocol", &replay.protocol)?;
        map.serialize_entry("source", &replay.source)?;
        map.serialize_entry("layout", &replay.layout)?;
        map.serialize_entry("start", &replay.start)?;
        map.serialize_entry("end", &replay.end)?;
        map.serialize_entry("warnings", &replay.warnings)?;
        map.serialize_entry("gaps", &replay.gaps)?;
        map.serialize_entry("opening", &replay.opening)?;
        map.serialize_entry("picture", &replay.picture())?;
        map.serialize_entry("tables", &Tables(replay, wanted))?;
        if wanted.has("staging") {
            map.serialize_entry("staging", &Staging(replay))?;
        }
        map.end()
    }
}

struct Tables<'a>(&'a Replay, Wanted<'a>);

impl Serialize for Tables<'_> {
    fn serialize<S: Serializer>(&self, out: S) -> Result<S::Ok, S::Error> {
        let replay = self.0;
        let wanted = self.1;
        let mut map = out.serialize_map(None)?;
        wanted.table(&mut map, &replay.peers)?;
        wanted.table(&mut map, &replay.messages)?;
        wanted.table(&mut map, &replay.states)?;
        wanted.table(&mut map, &replay.links)?;
        wanted.table(&mut map, &replay.timers)?;
        wanted.table(&mut map, &replay.faults)?;
        wanted.table(&mut map, &replay.notes)?;
        wanted.table(&mut map, &replay.operations)?;
        wanted.table(&mut map, &replay.progress)?;
        wanted.table(&mut map, &replay.drawings)?;
        wanted.table(&mut map, &replay.captions)?;
        if let Some(corrections) = &replay.corrections {
            wanted.table(&mut map, corrections)?;
        }
        map.end()
    }
}

/// The derived tables, which spare renderers from computing positions and captions.
struct Staging<'a>(&'a Replay);

impl Serialize for Staging<'_> {
    fn serialize<S: Serializer>(&self, out: S) -> Result<S::Ok, S::Error> {
        let replay = self.0;
        let all = Wanted(None);
        let mut map = out.serialize_map(None)?;
        map.serialize_entry("arrangement", &replay.arrangement())?;
        map.serialize_entry("suggestion", &replay.suggestion())?;
        all.table(&mut map, &replay.places())?;
        all.table(&mut map, &replay.xor_trees())?;
        all.table(&mut map, &replay.story(None))?;
        map.end()
    }
}

struct Table<'a, T>(&'a [T]);

impl<T: Columns> Serialize for Table<'_, T> {
    fn serialize<S: Serializer>(&self, out: S) -> Result<S::Ok, S::Error> {
        let mut map = out.serialize_map(None)?;
        map.serialize_entry("columns", &T::names())?;
        map.serialize_entry("rows", &self.0.iter().map(Array).collect::<Vec<_>>())?;
        map.end()
    }
}

struct FrameObject<'a>(&'a Frame<'a>, Wanted<'a>);

impl Serialize for FrameObject<'_> {
    fn serialize<S: Serializer>(&self, out: S) -> Result<S::Ok, S::Error> {
        let frame = self.0;
        let wanted = self.1;
        let mut map = out.serialize_map(None)?;
        let record = Some(frame.cursor.record).filter(|record| *record != u64::MAX);
        map.serialize_entry("time", &frame.cursor.time)?;
        map.serialize_entry("record", &record)?;
        wanted.objects(&mut map, &frame.messages)?;
        wanted.objects(&mut map, &frame.states)?;
        wanted.objects(&mut map, &frame.links)?;
        wanted.objects(&mut map, &frame.timers)?;
        wanted.objects(&mut map, &frame.faults)?;
        wanted.objects(&mut map, &frame.operations)?;
        wanted.objects(&mut map, &frame.progress)?;
        wanted.objects(&mut map, &frame.notes)?;
        wanted.objects(&mut map, &frame.drawings)?;
        wanted.objects(&mut map, &frame.captions)?;
        map.end()
    }
}

/// A row as an array.
struct Array<'a, T>(&'a T);

impl<T: Columns> Serialize for Array<'_, T> {
    fn serialize<S: Serializer>(&self, out: S) -> Result<S::Ok, S::Error> {
        let mut elements = Elements(out.serialize_seq(None)?);
        self.0.cells(&mut elements)?;
        elements.0.end()
    }
}

struct Elements<S>(S);

impl<S: SerializeSeq> Cells for Elements<S> {
    type Error = S::Error;

    fn put(&mut self, _name: &'static str, value: &impl Serialize) -> Result<(), S::Error> {
        self.0.serialize_element(value)
    }
}

/// A row as an object.
struct Object<'a, T>(&'a T);

impl<T: Columns> Serialize for Object<'_, T> {
    fn serialize<S: Serializer>(&self, out: S) -> Result<S::Ok, S::Error> {
        let mut entries = Entries(out.serialize_map(None)?);
        self.0.cells(&mut entries)?;
        entries.0.end()
    }
}

struct Entries<M>(M);

impl<M: SerializeMap> Cells for Entries<M> {
    type Error = M::Error;

    fn put(&mut self, name: &'static str, value: &impl Serialize) -> Result<(), M::Error> {
        self.0.serialize_entry(name, value)
    }
}
