//! The journal of an operation. Each step is written before it is taken, so a step may be listed
//! that a kill or an error has prevented.
//!
//! The file is [`HEADER`] and a protobuf message with one field for each step, in order:
//!
//! ```text
//!   1  put      1: path; 2: slot; 3: size; 4: time    5  removed directory  1: path; 3: is private
//!   2  moved    1: path; 2: new path                  6  base               1: a download record
//!   3  renamed  1: path; 2: new name                  7  end
//!   4  made directory  1: path                        8  final
//! ```

use std::fs::{self, File};
use std::io::{self, ErrorKind, Write};
use std::path::{Component, Path, PathBuf};
use std::time::SystemTime;

use peerglass_core::wire::{FieldReader, put_bytes_field, put_varint_field};

use crate::fields::{Fields, path_bytes, path_from};
use crate::paths::is_reachable;
use crate::platform::sync_all;
use crate::{Stamp, private};

/// The name of the file.
pub(crate) const JOURNAL: &str = "journal";
/// The format and its version.
const HEADER: &[u8] = b"peerglass-bin-journal 1\n";

/// One step. Paths are relative to the copy.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum Step {
    /// A file or link was added, replaced or removed.
    Put {
        path: PathBuf,
        /// Where the old one is, relative to the operation's directory.
        slot: Option<PathBuf>,
        /// The stamp of the new one.
        new: Option<Stamp>,
    },
    /// A file got another path.
    Moved(PathBuf, PathBuf),
    /// An entry got another name in its directory. It may be the copy itself.
    Renamed(PathBuf, PathBuf),
    MadeDirectory(PathBuf),
    /// An empty directory was removed. The flag is whether it was private.
    RemovedDirectory(PathBuf, bool),
    /// The parts of the download record that the operation changes, as they were before.
    Base(Vec<u8>),
    /// The operation is complete. Until then, the next one continues it.
    End,
    /// The operation has been undone, or is an undo.
    Final,
}

/// The journal of one operation.
#[derive(Debug)]
pub(crate) struct Journal {
    pub(crate) directory: PathBuf,
    /// The steps that the file had when it was read.
    pub(crate) steps: Vec<Step>,
    /// The bytes of the whole steps. A full disk can leave half a step after them.
    length: u64,
    file: Option<File>,
}

impl Journal {
    pub(super) fn create(directory: PathBuf) -> io::Result<Self> {
        let created = private::create(&directory.join(JOURNAL), HEADER);
        created.inspect_err(|_| drop(fs::remove_dir(&directory)))?;
        Self::read(directory)
    }

    pub(crate) fn read(directory: PathBuf) -> io::Result<Self> {
        let bytes = fs::read(directory.join(JOURNAL))?;
        let why = "it is damaged, or was written by a newer Peerglass";
        let invalid = || io::Error::new(ErrorKind::InvalidData, why);
        let mut fields = FieldReader::new(bytes.strip_prefix(HEADER).ok_or_else(invalid)?);
        let mut steps = Vec::new();
        let mut length = HEADER.len() as u64;
        while let Ok(Some((number, value))) = fields.next() {
            let step = value.bytes().ok().and_then(|it| Step::decode(number, it));
            let step = step.ok_or_else(invalid)?;
            length += step.encode().len() as u64;
            steps.push(step);
        }
        Ok(Self {
            directory,
            steps,
            length,
            file: None,
        })
    }

    pub(crate) fn can_be_undone(&self) -> bool {
        !self.steps.contains(&Step::Final)
    }

    /// Returns the time of the last step.
    pub(crate) fn modified(&self) -> io::Result<SystemTime> {
        self.directory.join(JOURNAL).metadata()?.modified()
    }

    /// Returns the path of `slot`, if a file is still there.
    pub(crate) fn find(&self, slot: &Path) -> Option<PathBuf> {
        let path = self.directory.join(slot);
        (is_reachable(&self.directory, slot) && path.symlink_metadata().is_ok()).then_some(path)
    }

    pub(crate) fn append(&mut self, step: &Step) -> io::Result<()> {
        let mut file = match self.file.take() {
            Some(file) => file,
            None => {
                let path = self.directory.join(JOURNAL);
                File::options()
                    .write(true)
                    .open(&path)?
                    .set_len(self.length)?;
                File::options().append(true).open(&path)?
            }
        };
        let bytes = step.encode();
        file.write_all(&bytes)?;
        self.length += bytes.len() as u64;
        self.file = Some(file);
        Ok(())
    }

    /// Appends `step`, and makes the journal durable.
    pub(crate) fn close_with(&mut self, step: &Step) -> io::Result<()> {
        self.append(step)?;
        self.file.take().as_ref().map_or(Ok(()), sync_all)
    }
}

impl Step {
    /// Returns the path and the slot of the file that the step has moved to the bin.
    pub(crate) fn binned(&self) -> Option<(&Path, &Path)> {
        match self {
            Step::Put { path, slot, .. } => Some((path, slot.as_ref()?)),
            _ => None,
        }
    }

    fn encode(&self) -> Vec<u8> {
        let (number, first, second) = match self {
            Step::Put { path, slot, .. } => (1, Some(path), slot.as_ref()),
            Step::Moved(from, to) => (2, Some(from), Some(to)),
            Step::Renamed(path, name) => (3, Some(path), Some(name)),
            Step::MadeDirectory(path) => (4, Some(path), None),
            Step::RemovedDirectory(path, _) => (5, Some(path), None),
            Step::Base(_) => (6, None, None),
            Step::End => (7, None, None),
            Step::Final => (8, None, None),
        };
        let mut body = Vec::new();
        for (number, path) in (1..).zip(first.into_iter().chain(second)) {
            put_bytes_field(&mut body, number, &path_bytes(path));
        }
        match self {
            Step::Put { new: Some(new), .. } => {
                put_varint_field(&mut body, 3, new.size);
                put_bytes_field(&mut body, 4, &new.modified.to_le_bytes());
            }
            Step::RemovedDirectory(_, true) => put_varint_field(&mut body, 3, 1),
            Step::Base(record) => put_bytes_field(&mut body, 1, record),
            _ => {}
        }
        let mut out = Vec::new();
        put_bytes_field(&mut out, number, &body);
        out
    }

    fn decode(number: u32, body: &[u8]) -> Option<Self> {
        let fields = Fields::of(body)?;
        // A bin can arrive on a stick or in an archive, so its paths must not lead out of the copy.
        let is_inside = |path: &PathBuf| {
            path.components()
                .all(|it| matches!(it, Component::Normal(_)))
        };
        let path = |number| fields.bytes(number).map(path_from).filter(is_inside);
        let stamp = || {
            Some(Stamp {
                size: fields.varint(3)?,
                modified: i128::from_le_bytes(fields.bytes(4)?.try_into().ok()?),
            })
        };
        Some(match number {
            1 => Step::Put {
                path: path(1)?,
                slot: path(2),
                new: stamp(),
            },
            2 => Step::Moved(path(1)?, path(2)?),
            3 => Step::Renamed(path(1)?, path(2)?.file_name()?.into()),
            4 => Step::MadeDirectory(path(1)?),
            5 => Step::RemovedDirectory(path(1)?, fields.varint(3).is_some()),
            6 => Step::Base(fields.bytes(1)?.to_vec()),
            7 => Step::End,
            8 => Step::Final,
            _ => return None,
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn half_a_step_is_dropped_and_a_path_out_of_the_copy_is_refused() {
        let dir = tempfile::tempdir().unwrap();
        let read = || Journal::read(dir.path().to_owned());
        let moved = Step::Moved("a".into(), "b/c".into());
        let whole = moved.encode();
        for cut in 0..whole.len() {
            fs::write(
                dir.path().join(JOURNAL),
                [HEADER, &whole, &whole[..cut]].concat(),
            )
            .unwrap();
            read().unwrap().append(&Step::End).unwrap();
            assert_eq!(read().unwrap().steps, [moved.clone(), Step::End]);
        }
        read()
            .unwrap()
            .append(&Step::MadeDirectory("../x".into()))
            .unwrap();
        assert_eq!(read().unwrap_err().kind(), ErrorKind::InvalidData);
    }
}
