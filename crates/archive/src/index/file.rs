//! The folder `index`: a file for each record file, with a segment for each of its row groups.
//!
//! ```text
//!   parts of all segments | directory: length and CRC-32 of each part | its length | version
//! ```
//!
//! Numbers are 32 bits, little-endian. The *seal* of a file is a checksum of its footer, of the
//! record file's footer and of the previous seal. It is stored in the matching file of
//! `operations/`, which every release rewrites together with the records. A stale index therefore
//! has no valid seal, and is ignored.

use std::cell::Cell;
use std::fs::{self, File};
use std::io::{self, Read, Seek, SeekFrom, Write};
use std::path::{Path, PathBuf};

use peerglass_trace::replay::index::{Part, READABLE, VERSION};

use super::Indexer;
use crate::Run;
use crate::chunk::Chunk;
use crate::footer::{PARQUET, footer, metadata};
use crate::layout::{OPERATIONS, RECORDS, final_path};

pub(crate) const FOLDER: &str = "index";
/// The key of the seal in the metadata of a file of operations.
pub(crate) const SEAL: &str = "peerglass.index";

pub(crate) fn path(dir: &Path, number: u32) -> PathBuf {
    dir.join(FOLDER).join(format!("{number:06}.index"))
}

/// Writes the index of a run.
#[derive(Default)]
pub(crate) struct IndexWriter {
    indexer: Indexer,
    file: Option<File>,
    /// The length and CRC-32 of each part in the open file, for its footer.
    directory: Vec<u8>,
    /// The running CRC-32 of the directories and record file footers of all closed files.
    seal: u32,
}

impl IndexWriter {
    pub(crate) fn add(&mut self, chunk: &Chunk) {
        self.indexer.add(chunk);
    }

    /// Ends a segment of the record file `number`.
    pub(crate) fn end_segment(&mut self, dir: &Path, number: u32) -> io::Result<()> {
        let file = match &mut self.file {
            Some(file) => file,
            none => {
                fs::create_dir_all(dir.join(FOLDER))?;
                none.insert(File::create(path(dir, number))?)
            }
        };
        for part in self.indexer.cut().parts() {
            file.write_all(part)?;
            let length = u32::try_from(part.len()).map_err(io::Error::other)?;
            let entry = [length, crc32fast::hash(part)].map(u32::to_le_bytes);
            self.directory.extend(entry.as_flattened());
        }
        Ok(())
    }

    /// Ends the index of the complete file `records`, and returns its seal.
    pub(crate) fn close(&mut self, records: &Path) -> Option<u32> {
        let directory = std::mem::take(&mut self.directory);
        let end = [directory.len() as u32, VERSION].map(u32::to_le_bytes);
        let footer = [&directory, end.as_flattened()].concat();
        self.file.take()?.write_all(&footer).ok()?;
        self.seal = seal(self.seal, &directory, records)?;
        Some(self.seal)
    }
}

/// The index of a stored run, all of whose files have valid seals.
pub(super) struct Stored {
    pub(super) version: u32,
    dir: PathBuf,
    /// `Part::COUNT` entries for each segment, in order.
    parts: Vec<PartLocation>,
    /// The file that was read last, with its number.
    open: Cell<Option<(u32, File)>>,
}

/// The location of a part: the number of its index file, its byte range there, and its CRC-32.
struct PartLocation {
    file: u32,
    start: u64,
    length: u64,
    checksum: u32,
}

impl Stored {
    pub(super) fn open(run: &Run) -> Option<Self> {
        READABLE
            .into_iter()
            .find_map(|it| Self::of_version(run, it))
    }

    fn of_version(run: &Run, version: u32) -> Option<Self> {
        let dir = run.dir();
        let mut parts = Vec::new();
        let mut expected = 0;
        for file in 0..run.file_count() as u32 {
            let directory = footer(&path(dir, file), version.to_le_bytes())?;
            expected = seal(expected, &directory, &final_path(dir, RECORDS, file))?;
            stored_seal(&final_path(dir, OPERATIONS, file)).filter(|found| *found == expected)?;
            let mut start = 0;
            for entry in directory.as_chunks().0.as_chunks().0 {
                let [length, checksum] = entry.map(u32::from_le_bytes);
                let length = u64::from(length);
                parts.push(PartLocation {
                    file,
                    start,
                    length,
                    checksum,
                });
                start += length;
            }
        }
        Some(Self {
            version,
            dir: dir.to_owned(),
            parts,
            open: Cell::new(None),
        })
    }

    pub(super) fn has(&self, segment: usize) -> bool {
        segment < self.parts.len() / Part::COUNT
    }

    /// Appends a part to `out`. Returns `None` if it is unreadable or fails its checksum.
    pub(super) fn read(&self, segment: usize, part: Part, out: &mut Vec<u8>) -> Option<()> {
        let location = self.parts.get(segment * Part::COUNT + part as usize)?;
        let mut file = match self.open.take() {
            Some((number, file)) if number == location.file => file,
            _ => File::open(path(&self.dir, location.file)).ok()?,
        };
        let start = out.len();
        out.try_reserve(location.length as usize).ok()?;
        file.seek(SeekFrom::Start(location.start)).ok()?;
        (&file).take(location.length).read_to_end(out).ok()?;
        self.open.set(Some((location.file, file)));
        (crc32fast::hash(&out[start..]) == location.checksum).then_some(())
    }
}

fn seal(previous: u32, directory: &[u8], records: &Path) -> Option<u32> {
    let mut hasher = crc32fast::Hasher::new_with_initial(previous);
    hasher.update(directory);
    hasher.update(&footer(records, PARQUET)?);
    Some(hasher.finalize())
}

fn stored_seal(operations: &Path) -> Option<u32> {
    metadata(operations, SEAL)?.parse().ok()
}
