//! The columns of a record file, in order.
//!
//! The types are those that pyarrow, DuckDB, Polars and pandas all read without loss. `seq` and
//! times are integers; a nullable column cannot hold values above 2^53, because pandas reads it as
//! floating point.

use std::sync::Arc;

use arrow_schema::{DataType, Field, Schema, SchemaRef};
use parquet::basic::Compression;
use parquet::file::metadata::KeyValue;
use parquet::file::properties::{EnabledStatistics, WriterProperties};
use peerglass_trace::RunHeader;

use crate::column::Column;
use crate::index::SEAL;
use crate::packing::Packing;

/// The `created_by` value of the Parquet files.
pub(crate) const CREATED_BY: &str = "peerglass";

/// Maximum number of rows per page and per chunk, which a reader must decode to get one record. It
/// is small enough that a chunk is still in the CPU cache when the encoding thread gets it.
pub(crate) const PAGE: usize = 1 << 12;
/// Approximate maximum size of a page's contents, in bytes.
pub(crate) const PAGE_CONTENTS: usize = 1 << 20;
/// Maximum number of rows per row group, in whole pages.
pub(crate) const GROUP: usize = 1 << 16;
/// Approximate maximum size of a row group in bytes; it stays in memory until it is complete.
pub(crate) const GROUP_BYTES: usize = 32 << 20;
/// Maximum number of rows per file, in whole row groups.
pub(crate) const FILE: u64 = 1 << 20;

/// Column indices.
pub(crate) mod at {
    pub(crate) const SEQ: usize = 0;
    pub(crate) const TIME: usize = 1;
    pub(crate) const PEER: usize = 2;
    pub(crate) const CAUSE: usize = 3;
    pub(crate) const KIND: usize = 4;
    /// The other peer: the receiver, the sender, the unreachable or connected peer, or a step's
    /// field `peer`.
    pub(crate) const OTHER: usize = 5;
    pub(crate) const PROTOCOL: usize = 6;
    pub(crate) const NAME: usize = 7;
    pub(crate) const BYTES: usize = 8;
    /// The reason or detail of a record, such as why a message was dropped.
    pub(crate) const WHY: usize = 9;
    pub(crate) const OPERATION: usize = 10;
    pub(crate) const FIELDS: usize = 11;
    /// The wire bytes of a message.
    pub(crate) const WIRE: usize = 12;
}

/// Returns the schema of a record file.
pub(crate) fn records() -> SchemaRef {
    let column = |name: &str, kind: DataType| Field::new(name, kind, false);
    let nullable = |name: &str, kind: DataType| Field::new(name, kind, true);
    Arc::new(Schema::new(vec![
        column("seq", DataType::UInt64),
        column("t_ns", DataType::Int64),
        column("peer", DataType::UInt32),
        nullable("cause", DataType::Int64),
        column("kind", words(DataType::Int8)),
        nullable("other", DataType::UInt32),
        nullable("protocol", words(DataType::Int16)),
        nullable("name", words(DataType::Int16)),
        nullable("bytes", DataType::Int64),
        nullable("why", DataType::Utf8),
        nullable("operation", DataType::UInt32),
        nullable("fields", DataType::Utf8),
        nullable("wire", DataType::Binary),
    ]))
}

/// Returns the schema of an operation index, which maps operations to their records in one file.
pub(crate) fn operations() -> SchemaRef {
    let column = |name: &str, kind: DataType| Field::new(name, kind, false);
    Arc::new(Schema::new(vec![
        column("protocol", DataType::Utf8),
        column("peer", DataType::UInt32),
        column("operation", DataType::UInt32),
        column("first_seq", DataType::UInt64),
        column("last_seq", DataType::UInt64),
        column("steps", DataType::UInt32),
    ]))
}

/// Returns the type of a dictionary-encoded string column.
fn words(keys: DataType) -> DataType {
    DataType::Dictionary(Box::new(keys), Box::new(DataType::Utf8))
}

/// Returns empty columns for a record file. The encodings favour speed, since a simulation waits
/// for them. Contents are the bulk; the rest of a record packs to about twenty bytes.
pub(crate) fn columns() -> Vec<Column> {
    let packing = |name: &str| match name {
        "seq" | "t_ns" | "cause" => Packing::Delta,
        "peer" | "other" | "operation" => Packing::Plain32,
        "bytes" => Packing::Plain64,
        "kind" | "protocol" | "name" => Packing::Dictionary,
        _ => Packing::ByteArray,
    };
    records()
        .fields()
        .iter()
        .map(|field| Column::new(packing(field.name()), field.is_nullable()))
        .collect()
}

/// The key of the run's header in the metadata of every file.
pub(crate) const RUN: &str = "peerglass";

/// Returns the metadata entry with the run's header.
pub(crate) fn run(header: &RunHeader) -> KeyValue {
    KeyValue::new(RUN.to_owned(), header.to_json())
}

/// Returns the writer properties of an operation index. `seal` is the checksum that validates the
/// matching replay index.
pub(crate) fn properties(header: &RunHeader, seal: Option<u32>) -> WriterProperties {
    let mut pairs = vec![run(header)];
    pairs.extend(seal.map(|seal| KeyValue::new(SEAL.to_owned(), seal.to_string())));
    WriterProperties::builder()
        .set_created_by(CREATED_BY.to_owned())
        .set_compression(Compression::UNCOMPRESSED)
        .set_statistics_enabled(EnabledStatistics::Chunk)
        .set_key_value_metadata(Some(pairs))
        .build()
}
