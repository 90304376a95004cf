//! [`Batch`]: a columnar batch of a run's records, and [`RowRef`], a borrowed view of one of them.

use std::borrow::Cow;
use std::cell::OnceCell;

use arrow_array::cast::AsArray;
use arrow_array::types::{
    ArrowDictionaryKeyType, ArrowPrimitiveType, Int8Type, Int16Type, Int64Type, UInt32Type,
    UInt64Type,
};
use arrow_array::{
    Array, ArrayRef, BinaryArray, Int8Array, Int16Array, Int64Array, PrimitiveArray, RecordBatch,
    StringArray, UInt32Array, UInt64Array,
};
use peerglass_core::{Peer, Time, Value};
use peerglass_trace::filter::Look;
use peerglass_trace::read::fields_from_json;
use peerglass_trace::{Kind, Row, What};

/// A batch of a run's records. Columns that were not read yield empty or default values.
#[derive(Clone, Debug)]
pub struct Batch {
    rows: usize,
    seq: Option<UInt64Array>,
    time: Option<Int64Array>,
    peer: Option<UInt32Array>,
    cause: Option<Int64Array>,
    /// The keys and values of a dictionary column, like `protocol` and `name`.
    kind: Option<(Int8Array, StringArray)>,
    /// The dictionary values of `kind`, parsed.
    kinds: Vec<Option<Kind>>,
    other: Option<UInt32Array>,
    protocol: Option<(Int16Array, StringArray)>,
    name: Option<(Int16Array, StringArray)>,
    bytes: Option<Int64Array>,
    why: Option<StringArray>,
    operation: Option<UInt32Array>,
    fields: Option<StringArray>,
    wire: Option<BinaryArray>,
}

impl Batch {
    /// Takes the columns of `batch` that have the names and types of record files.
    pub(crate) fn new(batch: &RecordBatch) -> Self {
        let column = |name: &str| batch.column_by_name(name);
        let integers = |name: &str| {
            column(name)
                .and_then(|column| column.as_primitive_opt::<Int64Type>())
                .cloned()
        };
        let peers = |name: &str| {
            column(name)
                .and_then(|column| column.as_primitive_opt::<UInt32Type>())
                .cloned()
        };
        let words = |name: &str| dictionary::<Int16Type>(column(name)?);
        let kind = column("kind").and_then(dictionary::<Int8Type>);
        let kinds = kind.iter().flat_map(|(_, words)| words);
        let texts = |name: &str| {
            column(name)
                .and_then(|column| column.as_string_opt::<i32>())
                .cloned()
        };
        Self {
            rows: batch.num_rows(),
            seq: column("seq")
                .and_then(|column| column.as_primitive_opt::<UInt64Type>())
                .cloned(),
            time: integers("t_ns"),
            peer: peers("peer"),
            cause: integers("cause"),
            kinds: kinds.map(|word| Kind::named(word?)).collect(),
            kind,
            other: peers("other"),
            protocol: words("protocol"),
            name: words("name"),
            bytes: integers("bytes"),
            why: texts("why"),
            operation: peers("operation"),
            fields: texts("fields"),
            wire: column("wire")
                .and_then(|column| column.as_binary_opt::<i32>())
                .cloned(),
        }
    }

    /// Returns the number of records.
    #[must_use]
    pub fn len(&self) -> usize {
        self.rows
    }

    /// Returns whether the batch has no records.
    #[must_use]
    pub fn is_empty(&self) -> bool {
        self.rows == 0
    }

    /// Iterates over the records in order.
    pub fn rows(&self) -> impl Iterator<Item = RowRef<'_>> {
        (0..self.rows).map(|row| RowRef {
            batch: self,
            row,
            which: match cell(self.kind.as_ref().map(|(keys, _)| keys), row) {
                Some(key) => self.kinds.get(key as usize).copied().flatten(),
                None => Some(Kind::ALL[0]),
            },
            seq: cell(self.seq.as_ref(), row).unwrap_or_default(),
            peer: Peer(cell(self.peer.as_ref(), row).unwrap_or_default()),
            other: cell(self.other.as_ref(), row).map(Peer),
            protocol: word(self.protocol.as_ref(), row),
            name: word(self.name.as_ref(), row),
            fields: OnceCell::new(),
        })
    }
}

fn dictionary<K: ArrowDictionaryKeyType>(
    column: &ArrayRef,
) -> Option<(PrimitiveArray<K>, StringArray)> {
    let column = column.as_dictionary_opt::<K>()?;
    Some((
        column.keys().clone(),
        column.values().as_string_opt()?.clone(),
    ))
}

#[inline(always)]
fn cell<T: ArrowPrimitiveType>(
    column: Option<&PrimitiveArray<T>>,
    row: usize,
) -> Option<T::Native> {
    let column = column?;
    match column.nulls() {
        Some(nulls) if nulls.is_null(row) => None,
        _ => column.values().get(row).copied(),
    }
}

#[inline(always)]
fn word<K: ArrowPrimitiveType<Native: TryInto<usize>>>(
    column: Option<&(PrimitiveArray<K>, StringArray)>,
    row: usize,
) -> Option<&str> {
    let (keys, words) = column?;
    let key: usize = cell(Some(keys), row)?.try_into().ok()?;
    (key < words.len()).then(|| words.value(key))
}

/// One record of a [`Batch`].
#[derive(Clone, Debug)]
pub struct RowRef<'a> {
    batch: &'a Batch,
    row: usize,
    /// The parsed kind, or `None` if it is unknown. It and the next five fields are cached, because
    /// a replay reads them a dozen times.
    which: Option<Kind>,
    seq: u64,
    peer: Peer,
    other: Option<Peer>,
    protocol: Option<&'a str>,
    name: Option<&'a str>,
    /// The record's contents, parsed on first use.
    fields: OnceCell<Vec<(String, Value)>>,
}

impl<'a> RowRef<'a> {
    /// Returns an owned copy of the record.
    #[must_use]
    pub fn to_row(&self) -> Row {
        Row {
            fields: self.json().and_then(fields_from_json).unwrap_or_default(),
            wire: self
                .batch
                .wire
                .as_ref()
                .filter(|column| column.is_valid(self.row))
                .map(|column| column.value(self.row).to_vec()),
            ..self.bare_row()
        }
    }

    /// Returns the number of the operation that a step belongs to.
    #[must_use]
    pub fn operation_number(&self) -> Option<u32> {
        cell(self.batch.operation.as_ref(), self.row)
    }

    /// Returns the contents as the JSON object stored in the file.
    #[must_use]
    pub fn json(&self) -> Option<&'a str> {
        self.text(&self.batch.fields)
    }

    /// Returns the contents in order, or an empty slice if they cannot be parsed.
    #[must_use]
    pub fn contents(&self) -> &[(String, Value)] {
        self.fields
            .get_or_init(|| self.json().and_then(fields_from_json).unwrap_or_default())
    }

    fn text(&self, column: &'a Option<StringArray>) -> Option<&'a str> {
        column
            .as_ref()
            .filter(|column| column.is_valid(self.row))
            .map(|column| column.value(self.row))
    }

    fn integer(&self, column: &Option<Int64Array>) -> Option<u64> {
        cell(column.as_ref(), self.row)?.try_into().ok()
    }
}

impl Look for RowRef<'_> {
    fn seq(&self) -> u64 {
        self.seq
    }
    fn time(&self) -> Time {
        Time::from_nanos(self.integer(&self.batch.time).unwrap_or_default())
    }
    fn peer(&self) -> Peer {
        self.peer
    }
    fn cause(&self) -> Option<u64> {
        self.integer(&self.batch.cause)
    }
    fn kind(&self) -> &str {
        let unknown = || word(self.batch.kind.as_ref(), self.row).unwrap_or(What::NAMES[0]);
        self.which.map_or_else(unknown, |kind| kind.name())
    }
    fn which(&self) -> Option<Kind> {
        self.which
    }
    fn other(&self) -> Option<Peer> {
        self.other
    }
    fn protocol(&self) -> Option<&str> {
        self.protocol
    }
    fn name(&self) -> Option<&str> {
        self.name
    }
    fn bytes(&self) -> Option<u64> {
        self.integer(&self.batch.bytes)
    }
    fn why(&self) -> Option<&str> {
        self.text(&self.batch.why)
    }
    fn operation(&self) -> Option<Cow<'_, str>> {
        Some(format!("{}#{}", self.protocol?, self.operation_number()?).into())
    }
    fn field(&self, name: &str) -> Option<Cow<'_, Value>> {
        self.contents()
            .iter()
            .find(|(known, _)| known == name)
            .map(|(_, value)| Cow::Borrowed(value))
    }
    fn fields(&self, visitor: &mut dyn FnMut(&str, &Value) -> bool) -> bool {
        self.contents()
            .iter()
            .any(|(name, value)| visitor(name, value))
    }
    fn operation_number(&self) -> Option<u32> {
        RowRef::operation_number(self)
    }
    fn fields_json(&self) -> Option<&str> {
        Some(self.json().unwrap_or("{}"))
    }
    fn as_row(&self) -> Cow<'_, Row> {
        Cow::Owned(self.to_row())
    }
}
