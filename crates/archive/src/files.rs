//! [`Files`]: the files of a run that is written. Runs on the writer's thread.

use std::fs::{self, File};
use std::io;
use std::path::{Path, PathBuf};

use parquet::errors::ParquetError;
use peerglass_trace::Source;

use crate::chunk::Chunk;
use crate::encode::Encoder;
use crate::error::OpenError;
use crate::index::IndexWriter;
use crate::layout::{OPERATIONS, RECORDS, final_path, temporary_path};
use crate::manifest::{self, Manifest};
use crate::operations::Operations;
use crate::platform::{lock, rename};
use crate::renumbering::Renumbering;
use crate::schema::{FILE, GROUP, GROUP_BYTES, PAGE};
use crate::table::{RunMetadata, Table};

/// The writer of a run's files.
pub(crate) struct Files {
    dir: PathBuf,
    manifest: Manifest,
    metadata: RunMetadata,
    /// The row group under construction.
    group: Encoder,
    /// The number of the open file, or of the next.
    number: u32,
    open: Option<OpenFile>,
    /// The writer of the replay index, which only a simulation has. If it cannot be written,
    /// recording continues without an index.
    index: Option<IndexWriter>,
    /// Number of records in complete files.
    kept: u64,
    /// The ids of records, peers and operations in use, if a later start of the node
    /// may continue the run.
    renumbering: Option<Renumbering>,
    /// Held until the run is over: two runs in one directory would destroy each other.
    _lock: Option<File>,
}

struct OpenFile {
    table: Table,
    operations: Operations,
}

/// The existing contents of a directory.
pub(crate) enum Existing {
    /// No run.
    Nothing,
    /// A run with this manifest.
    Run(Box<Manifest>),
}

impl Existing {
    /// Inspects `dir`, which is to hold a run from `source`.
    pub(crate) fn in_dir(dir: &Path, source: Source) -> Result<Self, OpenError> {
        let to_error = OpenError::io(dir);
        let occupied = || OpenError::Occupied(dir.to_owned());
        let Some(manifest) = Manifest::read(dir).map_err(to_error)? else {
            for name in [RECORDS, OPERATIONS, manifest::NAME] {
                if dir.join(name).try_exists().map_err(to_error)? {
                    return Err(occupied());
                }
            }
            return Ok(Existing::Nothing);
        };
        if manifest.header.source == source {
            Ok(Existing::Run(Box::new(manifest)))
        } else {
            Err(occupied())
        }
    }
}

impl Files {
    /// Prepares `dir` for the run of `manifest`. Existing files stay: new ones are numbered from
    /// `number`, and follow `kept` records.
    pub(crate) fn create(
        dir: &Path,
        manifest: &Manifest,
        number: u32,
        kept: u64,
    ) -> Result<Self, OpenError> {
        let to_error = OpenError::io(dir);
        for name in [RECORDS, OPERATIONS] {
            fs::create_dir_all(dir.join(name)).map_err(to_error)?;
        }
        let lock = lock(&dir.join(RECORDS)).map_err(to_error)?;
        let metadata =
            RunMetadata::new(&manifest.header).map_err(|error| to_error(to_io_error(error)))?;
        Ok(Self {
            dir: dir.to_owned(),
            manifest: manifest.clone(),
            metadata,
            group: Encoder::new(),
            number,
            open: None,
            index: (manifest.header.source == Source::Sim && number == 0)
                .then(IndexWriter::default),
            kept,
            renumbering: None,
            _lock: lock,
        })
    }

    /// Returns the directory of the run.
    pub(crate) fn dir(&self) -> &Path {
        &self.dir
    }

    /// Adds a chunk to the row group, which is written when it is full. `renumbering` has the ids
    /// in use at the end of the chunk, if a later start may continue the run.
    pub(crate) fn write(
        &mut self,
        chunk: &mut Chunk,
        renumbering: Option<Renumbering>,
    ) -> io::Result<()> {
        self.renumbering = renumbering;
        let open = match &mut self.open {
            Some(open) => open,
            none => none.insert(OpenFile::create(
                &temporary_path(&self.dir, RECORDS, self.number),
                &self.metadata,
            )?),
        };
        open.operations.note(chunk);
        self.group.add(chunk)?;
        if let Some(index) = &mut self.index {
            index.add(chunk);
        }
        if self.group.rows() + PAGE > GROUP || self.group.bytes() >= GROUP_BYTES {
            self.index
                .take_if(|it| it.end_segment(&self.dir, self.number).is_err());
            open.table.write(&mut self.group)?;
        }
        if open.table.rows() >= FILE {
            self.close()
        } else {
            Ok(())
        }
    }

    /// Finishes the open file, so that it can be read.
    pub(crate) fn close(&mut self) -> io::Result<()> {
        let Some(mut open) = self.open.take() else {
            return Ok(());
        };
        if self.group.rows() > 0 {
            self.index
                .take_if(|it| it.end_segment(&self.dir, self.number).is_err());
        }
        open.table.write(&mut self.group)?;
        let rows = open.table.rows();
        let file = open.table.close()?;
        let records = temporary_path(&self.dir, RECORDS, self.number);
        open.operations.write(
            &temporary_path(&self.dir, OPERATIONS, self.number),
            &self.manifest.header,
            self.index.as_mut().and_then(|it| it.close(&records)),
        )?;
        if let Some(renumbering) = &self.renumbering {
            // A node's records cannot be reproduced, so they must survive a machine crash.
            file.sync_data()?;
            self.manifest
                .write(&self.dir, Some(renumbering.first_unused(self.kept)), None)?;
        }
        // The operation index comes first, so that every record file has one.
        for folder in [OPERATIONS, RECORDS] {
            rename(
                &temporary_path(&self.dir, folder, self.number),
                &final_path(&self.dir, folder, self.number),
            )?;
        }
        self.number += 1;
        self.kept += rows;
        Ok(())
    }
}

impl OpenFile {
    fn create(path: &Path, metadata: &RunMetadata) -> io::Result<Self> {
        Ok(Self {
            table: Table::create(path, metadata.clone())?,
            operations: Operations::default(),
        })
    }
}

/// Converts a Parquet error, preserving the I/O error kind so that a full disk is reported as one.
pub(crate) fn to_io_error(error: ParquetError) -> io::Error {
    match error {
        ParquetError::External(inner) => match inner.downcast::<io::Error>() {
            Ok(inner) => *inner,
            Err(inner) => io::Error::other(inner),
        },
        other => io::Error::other(other),
    }
}

/// Removes the files created for a run without records, and with `folder` also `dir` itself.
pub(crate) fn remove_empty(dir: &Path, folder: bool) {
    // A directory that is not empty stays.
    let _ = fs::remove_dir(dir.join(RECORDS));
    let _ = fs::remove_dir(dir.join(OPERATIONS));
    let _ = fs::remove_file(dir.join(manifest::NAME));
    if folder {
        let _ = fs::remove_dir(dir);
    }
}
