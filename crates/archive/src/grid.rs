//! [`Grid`]: a table of results, as Parquet and as CSV.
//!
//! Records have their own tables, which are written during a run. A grid holds the results of many
//! runs: it fits in memory, and its columns are known only when it is built.

use std::io::{self, Write};
use std::sync::Arc;

use arrow_array::{ArrayRef, Float64Array, RecordBatch, StringArray, UInt64Array};
use arrow_schema::{DataType, Field, Schema};
use parquet::arrow::ArrowWriter;
use parquet::basic::Compression;
use parquet::file::properties::WriterProperties;
use peerglass_trace::internal::{Cell, Dialect};

use crate::files::to_io_error;
use crate::schema::CREATED_BY;

/// A table of results.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct Grid(Vec<(String, Cells)>);

/// The values of a column.
#[derive(Clone, Debug, PartialEq)]
pub enum Cells {
    /// Texts.
    Texts(Vec<String>),
    /// Whole numbers.
    Counts(Vec<u64>),
    /// Numbers; a row may have none.
    Numbers(Vec<Option<f64>>),
}

impl Cells {
    fn len(&self) -> usize {
        match self {
            Cells::Texts(texts) => texts.len(),
            Cells::Counts(counts) => counts.len(),
            Cells::Numbers(numbers) => numbers.len(),
        }
    }

    fn cell(&self, row: usize) -> Cell<'_> {
        let cell = match self {
            Cells::Texts(texts) => texts.get(row).map(|text| Cell::Text(text)),
            Cells::Counts(counts) => counts.get(row).copied().map(Cell::Count),
            Cells::Numbers(numbers) => {
                let number = numbers.get(row).and_then(Option::as_ref);
                number.map(|number| Cell::Number(number))
            }
        };
        cell.unwrap_or(Cell::Empty)
    }

    fn array(&self) -> (DataType, ArrayRef) {
        match self {
            Cells::Texts(texts) => (
                DataType::Utf8,
                Arc::new(StringArray::from_iter_values(texts)),
            ),
            Cells::Counts(counts) => (
                DataType::UInt64,
                Arc::new(UInt64Array::from_iter_values(counts.iter().copied())),
            ),
            Cells::Numbers(numbers) => (
                DataType::Float64,
                Arc::new(Float64Array::from_iter(numbers.iter().copied())),
            ),
        }
    }
}

impl Grid {
    /// Adds a column.
    #[must_use]
    pub fn with(mut self, name: &str, cells: Cells) -> Self {
        self.0.push((name.to_owned(), cells));
        self
    }

    /// Writes the table as Parquet.
    ///
    /// # Errors
    ///
    /// Fails if writing to `out` fails, or the columns differ in length.
    pub fn parquet(&self, out: impl Write + Send) -> io::Result<()> {
        let columns = self.0.iter().map(|(name, cells)| {
            let (kind, array) = cells.array();
            (
                Field::new(name, kind, matches!(cells, Cells::Numbers(_))),
                array,
            )
        });
        let (fields, arrays): (Vec<Field>, Vec<ArrayRef>) = columns.unzip();
        let schema = Arc::new(Schema::new(fields));
        let batch = RecordBatch::try_new(Arc::clone(&schema), arrays).map_err(io::Error::other)?;
        let properties = WriterProperties::builder()
            .set_created_by(CREATED_BY.to_owned())
            .set_compression(Compression::UNCOMPRESSED)
            .build();
        let mut writer =
            ArrowWriter::try_new(out, schema, Some(properties)).map_err(to_io_error)?;
        writer.write(&batch).map_err(to_io_error)?;
        writer.close().map(drop).map_err(to_io_error)
    }

    /// Returns the table as CSV, with a header row. A text that a spreadsheet would run as a
    /// formula is prefixed with an apostrophe.
    #[must_use]
    pub fn csv(&self) -> String {
        let rows = self.0.first().map_or(0, |(_, cells)| cells.len());
        let mut csv = Vec::new();
        Dialect::QUOTED.put_row(&mut csv, self.0.iter().map(|(name, _)| Cell::Text(name)));
        for row in 0..rows {
            Dialect::QUOTED.put_row(&mut csv, self.0.iter().map(|(_, cells)| cells.cell(row)));
        }
        String::from_utf8_lossy(&csv).into_owned()
    }
}

#[cfg(test)]
mod tests {
    use arrow_array::Array;
    use arrow_array::cast::AsArray;
    use arrow_array::types::{Float64Type, UInt64Type};
    use parquet::arrow::arrow_reader::ParquetRecordBatchReaderBuilder;

    use super::*;

    fn grid() -> Grid {
        let texts = ["one", "a \"b\", c"].map(str::to_owned).to_vec();
        Grid::default()
            .with("variant", Cells::Texts(texts))
            .with("seed", Cells::Counts(vec![1, u64::MAX]))
            .with("hops", Cells::Numbers(vec![Some(0.1), None]))
    }

    #[test]
    fn a_grid_reads_as_it_was_written() {
        let mut file = tempfile::tempfile().unwrap();
        grid().parquet(&mut file).unwrap();
        let reader = ParquetRecordBatchReaderBuilder::try_new(file).unwrap();
        let batch = reader.build().unwrap().next().unwrap().unwrap();
        assert_eq!(
            batch.column(0).as_string::<i32>().value(1),
            "a \"b\", c",
            "texts are whole"
        );
        let seeds = batch.column(1).as_primitive::<UInt64Type>();
        assert_eq!(seeds.values()[..], [1, u64::MAX]);
        let hops = batch.column_by_name("hops").unwrap();
        let hops = hops.as_primitive::<Float64Type>();
        assert!(hops.value(0) == 0.1 && hops.is_null(1));
    }

    #[test]
    fn no_name_or_text_is_a_formula() {
        let texts = Cells::Texts(vec!["+10% loss".to_owned()]);
        let grid = Grid::default().with("=1+1", texts);
        let grid = grid.with("n", Cells::Numbers(vec![Some(-1.0)]));
        assert_eq!(grid.csv(), "\"'=1+1\",\"n\"\r\n\"'+10% loss\",-1\r\n");
    }

    #[test]
    fn the_csv_has_the_same_cells() {
        let expected = "\"variant\",\"seed\",\"hops\"\r\n\"one\",1,0.1\r\n\"a \"\"b\"\", \
                        c\",18446744073709551615,\r\n";
        assert_eq!(grid().csv(), expected);
    }

    #[test]
    fn columns_of_different_lengths_are_refused() {
        let ragged = grid().with("more", Cells::Counts(vec![1]));
        assert!(ragged.parquet(Vec::new()).is_err());
        assert!(Grid::default().csv().trim().is_empty());
    }
}
