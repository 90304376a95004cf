//! [`Run`]: a run opened for reading.
//!
//! Opening a run reads the manifest and every file's footer, which describes its row groups. A
//! query then reads as little as possible:
//!
//! ```text
//!   filter ──bounds──▶ row groups that may hold an answer ──columns that the filter needs──▶ rows that pass ──all columns──▶ batches
//!   operation ──index──▶ files and numbers of records ──▶ the same
//! ```

use std::collections::BTreeSet;
use std::fmt::{self, Display};
use std::path::{Path, PathBuf};
use std::sync::Arc;

use arrow_array::RecordBatch;
use arrow_schema::SchemaRef;
use parquet::arrow::arrow_reader::{ArrowReaderMetadata, ArrowReaderOptions};
use peerglass_core::{Peer, Time};
use peerglass_trace::filter::Bounds;
use peerglass_trace::{Capture, Filter, Row, RunHeader};

use crate::batch::Batch;
use crate::computed::{Computed, Start};
use crate::error::{OpenError, ReadError};
use crate::groups::{self, Group};
use crate::layout::{OPERATIONS, RECORDS, final_path, list, number};
use crate::manifest::Manifest;
use crate::operations::{self, OperationAt};
use crate::platform::{Readable, readable};
use crate::scan::{Projection, Scan};
use crate::schema;

/// A run opened for reading.
#[derive(Clone, Debug)]
pub struct Run {
    dir: PathBuf,
    manifest: Manifest,
    files: Arc<Vec<RecordFile>>,
    rows: u64,
    /// The minimum expected number of records, while the run is in progress.
    kept: Option<u64>,
    /// The source of the records of a run that has no directory and no `files`.
    pub(crate) computed: Option<Arc<Computed>>,
}

/// A record file, with the metadata from its footer.
#[derive(Clone, Debug)]
pub(crate) struct RecordFile {
    pub(crate) path: PathBuf,
    /// Its contents, unless they are to be read from `path`.
    contents: Option<Readable>,
    pub(crate) metadata: ArrowReaderMetadata,
    pub(crate) groups: Vec<Group>,
}

impl Run {
    /// Opens the run in `dir`.
    ///
    /// # Errors
    ///
    /// Fails if there is no run, it has another schema version, or one of its files is damaged.
    pub fn open(dir: &Path) -> Result<Self, OpenError> {
        let to_error = OpenError::io(dir);
        let manifest = Manifest::read(dir)
            .map_err(to_error)?
            .ok_or_else(|| OpenError::NotARun(dir.to_owned()))?;
        if manifest.header.schema != RunHeader::SCHEMA {
            return Err(OpenError::Schema {
                path: dir.to_owned(),
                found: manifest.header.schema,
            });
        }
        let folder = dir.join(RECORDS);
        let paths = list(&folder).map_err(OpenError::io(&folder))?;
        let files = paths
            .into_iter()
            .map(|path| RecordFile::new(path, None))
            .collect::<Result<Vec<_>, _>>()?;
        let rows = files
            .iter()
            .flat_map(|file| &file.groups)
            .map(|group| group.rows)
            .sum();
        Ok(Self {
            dir: dir.to_owned(),
            manifest,
            files: Arc::new(files),
            rows,
            kept: Manifest::next_ids(dir).map(|next_ids| next_ids.kept),
            computed: None,
        })
    }

    /// Returns a run whose records are computed when they are read, and cached in about `budget`
    /// bytes. A query fails once `is_interrupted` returns true, and can be repeated.
    ///
    /// Its [`Run::dir`] is empty, and its [`Run::len`] is 0 until [`Run::known_len`] has a value.
    pub(crate) fn computed(
        header: RunHeader,
        capture: Capture,
        start: Start,
        budget: u64,
        is_interrupted: fn() -> bool,
    ) -> Self {
        let computed = Computed::new(header.clone(), capture, start, budget, is_interrupted);
        Self {
            dir: PathBuf::new(),
            manifest: Manifest::begin(header, capture),
            files: Arc::default(),
            rows: 0,
            kept: None,
            computed: Some(Arc::new(computed)),
        }
    }

    /// Whether its records are computed instead of stored.
    #[must_use]
    pub(crate) fn is_computed(&self) -> bool {
        self.computed.is_some()
    }

    /// Estimates the memory held for computed records, in bytes.
    #[must_use]
    pub(crate) fn memory(&self) -> u64 {
        self.computed.as_ref().map_or(0, |it| it.memory())
    }

    /// Returns the number of records, unless some have yet to be computed.
    #[doc(hidden)]
    #[must_use]
    pub fn known_len(&self) -> Option<u64> {
        let computed = self.computed.as_ref();
        computed.map_or(Some(self.rows), |it| it.known_len())
    }

    /// Returns the number of records, computing them first if needed.
    pub(crate) fn count_all(&self) -> Result<u64, ReadError> {
        let computed = self.computed.as_ref();
        computed.map_or(Ok(self.rows), |it| it.count())
    }

    /// Returns the run's manifest.
    #[must_use]
    pub fn manifest(&self) -> &Manifest {
        &self.manifest
    }

    /// Returns the run's directory.
    #[must_use]
    pub fn dir(&self) -> &Path {
        &self.dir
    }

    /// Returns the number of readable records.
    #[must_use]
    pub fn len(&self) -> u64 {
        self.known_len().unwrap_or_default()
    }

    /// Returns whether there are no readable records.
    #[must_use]
    pub fn is_empty(&self) -> bool {
        self.len() == 0
    }

    /// Iterates over batches of the records that match `filter`, or of all, in sequence order.
    pub fn scan(
        &self,
        filter: Option<&Filter>,
    ) -> impl Iterator<Item = Result<Batch, ReadError>> + use<> {
        self.record_batches(filter).map(read)
    }

    /// Like `scan`, but yields Arrow record batches with all columns, for other programs.
    pub fn record_batches(
        &self,
        filter: Option<&Filter>,
    ) -> impl Iterator<Item = Result<RecordBatch, ReadError>> + use<> {
        Scan::new(self.clone(), filter.cloned(), Projection::All)
    }

    /// Returns the schema of [`Run::record_batches`].
    #[must_use]
    pub fn schema(&self) -> SchemaRef {
        schema::records()
    }

    /// Like `scan`, but skips the contents, which are most of the data.
    pub fn scan_columns(
        &self,
        filter: Option<&Filter>,
    ) -> impl Iterator<Item = Result<Batch, ReadError>> + use<> {
        Scan::new(self.clone(), filter.cloned(), Projection::WithoutContents).map(read)
    }

    /// Like `scan`, but yields one owned record at a time.
    pub fn rows(
        &self,
        filter: Option<&Filter>,
    ) -> impl Iterator<Item = Result<Row, ReadError>> + use<> {
        self.scan(filter).flat_map(|batch| match batch {
            Ok(batch) => batch.rows().map(|row| Ok(row.to_row())).collect::<Vec<_>>(),
            Err(error) => vec![Err(error)],
        })
    }

    /// Counts the records that match `filter`, reading only the columns needed for that.
    ///
    /// # Errors
    ///
    /// When a file cannot be read.
    pub fn count(&self, filter: &Filter) -> Result<u64, ReadError> {
        let mut count = 0;
        for batch in Scan::new(self.clone(), Some(filter.clone()), Projection::SeqOnly) {
            count += batch?.num_rows() as u64;
        }
        Ok(count)
    }

    /// Locates the operations that match the given protocol, peer and number; `None` matches any.
    /// The result is sorted, and an operation that spans several files is one entry.
    ///
    /// # Errors
    ///
    /// When an index cannot be read.
    pub fn operations(
        &self,
        protocol: Option<&str>,
        peer: Option<Peer>,
        number: Option<u32>,
    ) -> Result<Vec<OperationAt>, ReadError> {
        let wanted = operations::OperationQuery {
            protocol,
            peer,
            number,
        };
        if let Some(computed) = &self.computed {
            return computed.operations(&wanted).map(OperationAt::merged);
        }
        let mut all = Vec::new();
        for number in self.numbers() {
            operations::read(
                &final_path(&self.dir, OPERATIONS, number),
                &wanted,
                &mut all,
            )?;
        }
        Ok(OperationAt::merged(all))
    }

    /// Returns the records and files that are known to have been lost, if any.
    #[must_use]
    pub fn missing(&self) -> Option<Missing> {
        let expected = self.manifest.rest.records.or(self.kept).unwrap_or_default();
        let numbers: BTreeSet<u32> = self.numbers().collect();
        let missing = Missing {
            records: expected.saturating_sub(self.rows),
            files: (0..self.next_file())
                .filter(|number| !numbers.contains(number))
                .map(|number| final_path(&self.dir, RECORDS, number))
                .collect(),
        };
        (missing.records > 0 || !missing.files.is_empty()).then_some(missing)
    }

    /// Returns the first record file from index `from` on that may have records within `bounds`.
    pub(crate) fn find(
        &self,
        from: usize,
        bounds: &Bounds,
    ) -> Result<Option<(usize, RecordFile)>, ReadError> {
        if let Some(computed) = &self.computed {
            return computed.find(from, bounds);
        }
        let mut files = self.files.iter().enumerate().skip(from);
        let found = files.find(|(_, file)| file.groups.iter().any(|it| it.may_pass(bounds)));
        Ok(found.map(|(index, file)| (index, file.clone())))
    }

    /// Returns a sequence number, at least `seq`, after which no record has a cause up to `seq`.
    pub(crate) fn last_effect(&self, seq: u64) -> Result<u64, ReadError> {
        if let Some(computed) = &self.computed {
            return computed.last_effect(seq);
        }
        let all = self.files.iter().flat_map(|file| &file.groups);
        Ok(groups::last_effect(all, seq))
    }

    pub(crate) fn file_count(&self) -> usize {
        self.files.len()
    }

    /// Iterates over the numbers of the record files.
    fn numbers(&self) -> impl Iterator<Item = u32> {
        self.files.iter().filter_map(|file| number(&file.path))
    }

    /// Returns the number of the next record file.
    pub(crate) fn next_file(&self) -> u32 {
        self.numbers().max().map_or(0, |last| last + 1)
    }

    /// Returns the time of the last record.
    pub(crate) fn last_time(&self) -> Option<Time> {
        let groups = self.files.last()?.groups.last()?;
        groups.time.map(|(_, last)| Time::from_nanos(last))
    }
}

/// Records that were in a run and cannot be found.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Missing {
    /// The number of missing records, if the manifest states the total.
    pub records: u64,
    /// The files known to be missing. Files missing from the end of the run are not listed.
    pub files: Vec<PathBuf>,
}

impl Display for Missing {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self.records {
            0 => f.write_str("records are missing")?,
            1 => f.write_str("1 record is missing")?,
            records => write!(f, "{records} records are missing")?,
        }
        match &self.files[..] {
            [] => f.write_str(": the last files of the run are not there"),
            [file] => write!(f, ": {} is not there", file.display()),
            [file, others @ ..] => write!(
                f,
                ": {} is not there, nor {} other files beside it",
                file.display(),
                others.len()
            ),
        }
    }
}

fn read(batch: Result<RecordBatch, ReadError>) -> Result<Batch, ReadError> {
    batch.map(|batch| Batch::new(&batch))
}

impl RecordFile {
    pub(crate) fn new(path: PathBuf, contents: Option<Readable>) -> Result<Self, OpenError> {
        let damaged = |why: String| OpenError::Damaged {
            path: path.clone(),
            why,
        };
        let file = contents.clone().map_or_else(|| readable(&path), Ok);
        let file = file.map_err(OpenError::io(&path))?;
        let metadata = ArrowReaderMetadata::load(&file, ArrowReaderOptions::new())
            .map_err(|error| damaged(error.to_string()))?;
        let groups = groups::of(&metadata)
            .ok_or_else(|| damaged("it lacks the columns of records".to_owned()))?;
        Ok(Self {
            path,
            contents,
            metadata,
            groups,
        })
    }

    pub(crate) fn open(&self) -> Result<Readable, ReadError> {
        let stored = || readable(&self.path).map_err(|error| self.to_error(&error));
        self.contents.clone().map_or_else(stored, Ok)
    }

    pub(crate) fn to_error(&self, why: &dyn std::error::Error) -> ReadError {
        ReadError {
            path: self.path.clone(),
            why: why.to_string(),
        }
    }
}
