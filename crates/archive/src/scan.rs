//! [`Scan`]: reads the records that match a filter, one row group at a time.

use std::panic::{AssertUnwindSafe, catch_unwind};

use arrow_array::{BooleanArray, RecordBatch};
use arrow_schema::ArrowError;
use parquet::arrow::ProjectionMask;
use parquet::arrow::arrow_reader::{
    ArrowPredicateFn, ParquetRecordBatchReader, ParquetRecordBatchReaderBuilder, RowFilter,
};
use peerglass_trace::Filter;
use peerglass_trace::filter::{Bounds, Column, Expr, Place, Ranges};
use peerglass_trace::internal::RangesExt;

use crate::batch::Batch;
use crate::error::ReadError;
use crate::platform::Readable;
use crate::run::{RecordFile, Run};
use crate::schema::at;

/// Rows that are decoded at a time.
const ROWS: usize = 8192;

/// An iterator over batches of the records that match a filter.
pub(crate) struct Scan {
    run: Run,
    filter: Option<Filter>,
    bounds: Bounds,
    projection: Projection,
    /// The index of the next record file to consider.
    next: usize,
    file: Option<(RecordFile, Readable)>,
    /// The next row group of `file`. Each has its own reader, because a reader evaluates the filter
    /// on all its groups before it yields a batch.
    group: usize,
    reader: Option<ParquetRecordBatchReader>,
    is_finished: bool,
}

/// The columns to read for a matching record.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Projection {
    /// All columns.
    All,
    /// All but the contents and the wire bytes, which are most of a file.
    WithoutContents,
    /// Only the sequence number.
    SeqOnly,
}

impl Scan {
    pub(crate) fn new(run: Run, filter: Option<Filter>, projection: Projection) -> Self {
        Self {
            run,
            bounds: filter.as_ref().map_or_else(Bounds::all, Filter::bounds),
            filter,
            projection,
            next: 0,
            file: None,
            group: 0,
            reader: None,
            is_finished: false,
        }
    }

    /// Reads only the row groups that overlap the sequence numbers `first..=last`.
    pub(crate) fn around(mut self, first: u64, last: u64) -> Self {
        self.bounds.seq = Ranges::between(first, last);
        self
    }

    fn step(&mut self) -> Result<Option<RecordBatch>, ReadError> {
        loop {
            if let Some((file, contents)) = &self.file {
                if let Some(batch) = self.reader.as_mut().and_then(decode) {
                    return batch.map(Some).map_err(|error| file.to_error(&error));
                }
                let mut rest = self.group..file.groups.len();
                if let Some(group) = rest.find(|it| file.groups[*it].may_pass(&self.bounds)) {
                    self.reader = Some(self.open(file, contents.clone(), group)?);
                    self.group = group + 1;
                    continue;
                }
            }
            let Some((index, file)) = self.run.find(self.next, &self.bounds)? else {
                return Ok(None);
            };
            let contents = file.open()?;
            self.file = Some((file, contents));
            (self.next, self.group, self.reader) = (index + 1, 0, None);
        }
    }

    /// Opens a reader of the matching records in one row group.
    fn open(
        &self,
        file: &RecordFile,
        contents: Readable,
        group: usize,
    ) -> Result<ParquetRecordBatchReader, ReadError> {
        let mut builder =
            ParquetRecordBatchReaderBuilder::new_with_metadata(contents, file.metadata.clone())
                .with_row_groups(vec![group])
                .with_batch_size(ROWS);
        let columns = match self.projection {
            Projection::All => 0..=at::WIRE,
            Projection::WithoutContents => 0..=at::FIELDS - 1,
            Projection::SeqOnly => at::SEQ..=at::SEQ,
        };
        let mask = ProjectionMask::leaves(builder.parquet_schema(), columns);
        builder = builder.with_projection(mask);
        if let Some(filter) = &self.filter {
            let row_filter = predicate(&builder, filter.clone());
            builder = builder.with_row_filter(row_filter);
        }
        builder.build().map_err(|error| file.to_error(&error))
    }
}

impl Iterator for Scan {
    type Item = Result<RecordBatch, ReadError>;

    /// Returns the next non-empty batch. Iteration ends after an error.
    fn next(&mut self) -> Option<Self::Item> {
        while !self.is_finished {
            match self.step().transpose() {
                Some(Ok(batch)) if batch.num_rows() == 0 => {}
                Some(Ok(batch)) => return Some(Ok(batch)),
                last => {
                    self.is_finished = true;
                    return last;
                }
            }
        }
        None
    }
}

/// Decodes the next batch, catching the panics of the `parquet` crate on some damaged files.
fn decode(reader: &mut ParquetRecordBatchReader) -> Option<Result<RecordBatch, ArrowError>> {
    let next = catch_unwind(AssertUnwindSafe(|| reader.next()));
    let damaged = || ArrowError::ParquetError("a page has invalid values".to_owned());
    next.unwrap_or_else(|_| Some(Err(damaged())))
}

/// Builds a row filter on the columns that `filter` needs; the others are read only for matches.
fn predicate(builder: &ParquetRecordBatchReaderBuilder<Readable>, filter: Filter) -> RowFilter {
    let mut columns = Vec::new();
    needed(filter.expr(), &mut columns);
    let mask = ProjectionMask::leaves(builder.parquet_schema(), columns);
    let passes = move |batch: RecordBatch| -> Result<BooleanArray, ArrowError> {
        let batch = Batch::new(&batch);
        Ok(BooleanArray::from(
            batch
                .rows()
                .map(|row| filter.matches(&row))
                .collect::<Vec<_>>(),
        ))
    };
    RowFilter::new(vec![Box::new(ArrowPredicateFn::new(mask, passes))])
}

/// Collects the columns that a filter reads.
fn needed(expr: &Expr, columns: &mut Vec<usize>) {
    match expr {
        Expr::And(all) | Expr::Or(all) => all.iter().for_each(|expr| needed(expr, columns)),
        Expr::Not(expr) => needed(expr, columns),
        Expr::Has(place) | Expr::Test(place, _) => columns.extend_from_slice(of_place(place)),
        Expr::Search(_) => columns.extend(0..=at::FIELDS),
    }
}

/// Returns the Parquet columns that are needed to evaluate one operand of a filter.
fn of_place(place: &Place) -> &'static [usize] {
    match place {
        Place::Column(Column::Seq) => &[at::SEQ],
        Place::Column(Column::Time) => &[at::TIME],
        Place::Column(Column::Peer) => &[at::PEER],
        Place::Column(Column::Other) => &[at::OTHER],
        Place::Column(Column::From | Column::To) => &[at::PEER, at::OTHER, at::KIND],
        Place::Column(Column::Cause) => &[at::CAUSE],
        Place::Column(Column::Kind) => &[at::KIND],
        Place::Column(Column::Type) => &[at::NAME],
        Place::Column(Column::Proto) => &[at::PROTOCOL],
        Place::Column(Column::Size) => &[at::BYTES],
        Place::Column(Column::Why) => &[at::WHY],
        Place::Column(Column::Operation) => &[at::PROTOCOL, at::OPERATION],
        Place::Field(_) => &[at::FIELDS],
    }
}
