//! [`Table`]: a Parquet file of records that is written row group by row group.

use std::fs::File;
use std::io::{self, BufWriter, Write};
use std::path::Path;
use std::sync::Arc;

use parquet::arrow::{ARROW_SCHEMA_META_KEY, ArrowSchemaConverter, encode_arrow_schema};
use parquet::errors::ParquetError;
use parquet::file::metadata::{
    FileMetaData, KeyValue, ParquetMetaData, ParquetMetaDataWriter, RowGroupMetaData,
};
use parquet::schema::types::SchemaDescPtr;
use peerglass_trace::RunHeader;

use crate::encode::Encoder;
use crate::files::to_io_error;
use crate::footer::PARQUET;
use crate::schema;

/// Size of the write buffer, in bytes. Larger pages bypass it.
const BUFFER: usize = 1 << 17;

/// A record file that is being written.
#[derive(Debug)]
pub(crate) struct Table<W: Write = File> {
    out: BufWriter<W>,
    /// Bytes written so far.
    written: u64,
    groups: Vec<RowGroupMetaData>,
    metadata: RunMetadata,
}

/// The metadata common to all record files of a run.
#[derive(Clone, Debug)]
pub(crate) struct RunMetadata {
    schema: SchemaDescPtr,
    /// The run's header, and the Arrow schema that the columns are read with.
    key_values: Vec<KeyValue>,
}

impl RunMetadata {
    pub(crate) fn new(header: &RunHeader) -> Result<Self, ParquetError> {
        let records = schema::records();
        let types = KeyValue::new(
            ARROW_SCHEMA_META_KEY.to_owned(),
            encode_arrow_schema(&records),
        );
        Ok(Self {
            schema: Arc::new(ArrowSchemaConverter::new().convert(&records)?),
            key_values: vec![schema::run(header), types],
        })
    }
}

impl Table {
    pub(crate) fn create(path: &Path, metadata: RunMetadata) -> io::Result<Self> {
        Self::new(File::create(path)?, metadata)
    }
}

impl<W: Write> Table<W> {
    pub(crate) fn new(out: W, metadata: RunMetadata) -> io::Result<Self> {
        let mut out = BufWriter::with_capacity(BUFFER, out);
        out.write_all(&PARQUET)?;
        Ok(Self {
            out,
            written: PARQUET.len() as u64,
            groups: Vec::new(),
            metadata,
        })
    }

    /// Returns the number of rows written.
    pub(crate) fn rows(&self) -> u64 {
        self.groups
            .iter()
            .map(|group| group.num_rows() as u64)
            .sum()
    }

    /// Writes a row group, unless it is empty, and clears `group` for reuse.
    pub(crate) fn write(&mut self, group: &mut Encoder) -> io::Result<()> {
        let start = self.written;
        let rows = group.rows();
        if rows == 0 {
            return Ok(());
        }
        let columns = group.end();
        let mut chunks = Vec::with_capacity(columns.len());
        for (column, metadata) in columns.iter_mut().zip(self.metadata.schema.columns()) {
            let chunk = column.write(&mut self.out, self.written, Arc::clone(metadata))?;
            self.written += chunk.compressed_size() as u64;
            chunks.push(chunk);
        }
        let group = RowGroupMetaData::builder(Arc::clone(&self.metadata.schema))
            .set_num_rows(rows as i64)
            .set_total_byte_size((self.written - start) as i64)
            .set_file_offset(start as i64)
            .set_ordinal(self.groups.len() as i16)
            .set_column_metadata(chunks);
        self.groups.push(group.build().map_err(to_io_error)?);
        Ok(())
    }

    /// Writes the footer, without which the file cannot be read.
    pub(crate) fn close(mut self) -> io::Result<W> {
        let RunMetadata { schema, key_values } = self.metadata;
        let rows = self.groups.iter().map(RowGroupMetaData::num_rows).sum();
        let metadata = FileMetaData::new(
            1,
            rows,
            Some(schema::CREATED_BY.to_owned()),
            Some(key_values),
            schema,
            None,
        );
        let footer = ParquetMetaData::new(metadata, self.groups);
        // Encode into memory first: the metadata writer buffers, and would lose disk errors.
        let mut bytes = Vec::new();
        ParquetMetaDataWriter::new(&mut bytes, &footer)
            .finish()
            .map_err(to_io_error)?;
        self.out.write_all(&bytes)?;
        self.out
            .into_inner()
            .map_err(io::IntoInnerError::into_error)
    }
}
