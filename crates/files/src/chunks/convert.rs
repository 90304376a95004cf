//! Import from and export to a directory of chunks. `scratch` is an empty directory for the files
//! in transit. All functions block.

use std::fs::File;
use std::path::{Path, PathBuf};

use peerglass_core::plain::one_line;
use serde::Serialize;

use super::{Chunks, Entry};
use crate::data_dir::DataDir;
use crate::error::{Code, Error, While};
use crate::files::Files;
use crate::report::Emit;
use crate::retrieval::retrieve;
use crate::stores::Stores;
use crate::stores::entry::EntryKind;
use crate::stores::remove::Collection;
use crate::text::{count, name};

/// A file that was written to a directory of chunks.
#[derive(Clone, Debug, Serialize)]
#[non_exhaustive]
pub struct Exported {
    /// The name of the file.
    pub path: String,
    /// The hash by which those stores identify it.
    pub sha256: String,
    /// The size in bytes.
    pub bytes: u64,
}

impl Files {
    /// Restores each file in `folder` and passes it to `keep` with its name. A corrupt file does
    /// not stop the others.
    pub(crate) fn import_chunks(
        &self,
        folder: &Path,
        scratch: &Path,
        mut keep: impl FnMut(&Path, &str) -> Result<(), Error>,
    ) -> Result<(), Error> {
        let doing = || format!("store the files of {}", name(folder));
        let chunks = Chunks::at(folder);
        let files = chunks.files().blaming_input(doing)?;

        let all = files.len() as u64;
        let mut missing = 0;
        for listed in files {
            let doing = || format!("store {}", one_line(&listed.name));
            let mut import = |entry: Entry| {
                let path = scratch.join(peerglass_store::internal::storable_name(entry.name()));
                let mut file = File::create(&path).while_doing(doing)?;
                chunks.restore(&entry, &mut file).while_doing(doing)?;
                drop(file);
                keep(&path, entry.name())?;
                std::fs::remove_file(&path).while_doing(doing)
            };
            if let Err(why) = listed.entry.while_doing(doing).and_then(&mut import) {
                self.dir.reporter.warn(why);
                missing += 1;
            }
        }
        match missing {
            0 => Ok(()),
            _ => {
                let why = format!("{missing} of {} could not be read", count(all, "file"));
                Err(Error::new(Code::Failed, doing(), why))
            }
        }
    }

    /// Writes the copy `what`, or all copies, into `folder`. Each file of a directory becomes
    /// an entry.
    pub(crate) fn export_chunks(
        &self,
        what: Option<&Path>,
        folder: &Path,
        scratch: &Path,
        emit: Emit<'_, Exported>,
    ) -> Result<(), Error> {
        let all = match what {
            Some(what) => vec![what.to_owned()],
            None => all_copies(&self.dir)?,
        };
        let chunks = Chunks::at(folder);
        for what in all {
            let transit = tempfile::tempdir_in(scratch);
            let transit =
                transit.while_doing(|| format!("make a directory in {}", name(scratch)))?;
            let retrieved = retrieve(&self.dir, &what, &transit.path().join(""), false)?;
            for path in files(retrieved.path.as_ref())? {
                let entry_name = path
                    .strip_prefix(transit.path())
                    .unwrap_or(&path)
                    .to_string_lossy();
                let doing = || format!("put {} into {}", one_line(&entry_name), name(folder));
                let mut file = File::open(&path).while_doing(doing)?;
                let entry = chunks.add(&entry_name, &mut file).while_doing(doing)?;
                emit(Exported {
                    path: entry_name.into_owned(),
                    sha256: entry.hash().to_owned(),
                    bytes: entry.size(),
                })?;
            }
        }
        Ok(())
    }
}

/// Returns the CIDs of all copies.
fn all_copies(dir: &DataDir) -> Result<Vec<PathBuf>, Error> {
    let (entries, outcome) = Stores::open(dir, Collection::Copies)?.list();
    outcome?;
    let copies = entries
        .into_iter()
        .filter(|entry| entry.kind == EntryKind::Copied);
    Ok(copies.map(|entry| entry.cid.into()).collect())
}

/// Returns `top` if it is a file, otherwise all files below it.
fn files(top: &Path) -> Result<Vec<PathBuf>, Error> {
    let mut found = Vec::new();
    let mut pending = vec![top.to_owned()];
    while let Some(path) = pending.pop() {
        if path.is_dir() && !path.is_symlink() {
            let doing = || format!("look into {}", name(&path));
            for entry in path.read_dir().while_doing(doing)? {
                pending.push(entry.while_doing(doing)?.path());
            }
        } else if path.is_file() {
            found.push(path);
        }
    }
    found.sort();
    Ok(found)
}
