//! [`SavedFile`]: persistent protocol state on the disk of a real node.
//!
//! A driver opens the file before it starts a protocol. If [`Saved`] is not empty, it calls
//! [`Protocol::restore`](peerglass_core::Protocol::restore) with it, and otherwise `start`. It then
//! writes the state changes (*saves*) of each handler call, and applies the call's effects only
//! after [`SavedFile::write`] has returned:
//!
//! ```text
//!   handler ──▶ saves ──write──▶ disk ──Ok──▶ send, wake, events
//!                                  └───Err──▶ the peer stops; the effects are discarded
//! ```
//!
//! The file is a small redb database with one table. Each call is one transaction, so it is atomic
//! across a crash. A deleted value stays in the file's free pages for an unknown time; use
//! [`SavedFile::write_and_erase`] to delete secrets.

use std::collections::BTreeMap;
use std::ffi::OsString;
use std::fs::{self, File};
use std::io;
use std::path::{Path, PathBuf};

use peerglass_core::{Name, Save, Saved};
use redb::backends::FileBackend;
use redb::{Database, ReadableDatabase, ReadableTable, TableDefinition};
use thiserror::Error;

use crate::disk::create::open_or_create;
use crate::platform::{resolve, sync_directory};
use crate::{StorageError, private};

/// The saved values, keyed by label (`Name::words`) and number.
const SAVED: TableDefinition<'_, (&str, u64), &[u8]> = TableDefinition::new("saved");

/// Size of redb's page cache, in bytes. A protocol rarely reads a value twice.
const CACHE: usize = 1 << 20;

/// An error reading or writing a peer's saved state.
#[derive(Debug, Error)]
pub enum SavedError {
    /// Another peer has the file open.
    #[error("{path} is in use by another peer, in this process or another: stop that one, or \
             give this peer a path of its own", path = .0.display())]
    InUse(PathBuf),
    /// A file system operation failed.
    #[error(transparent)]
    Disk(#[from] StorageError),
    /// The file is damaged, or of another version.
    #[error(
        "this peer's saved state in {path} cannot be used: {source}. Other peers may rely on it \
         (on a vote, for example), so do not continue without it: join as a new peer",
        path = path.display()
    )]
    Damaged {
        /// The file.
        path: PathBuf,
        /// The underlying database error.
        source: Box<redb::Error>,
    },
}

impl SavedError {
    fn new(path: &Path, source: impl Into<redb::Error>) -> Self {
        match source.into() {
            redb::Error::DatabaseAlreadyOpen => Self::InUse(path.to_owned()),
            redb::Error::Io(source) => StorageError::new("write", path, source).into(),
            source => Self::Damaged {
                path: path.to_owned(),
                source: Box::new(source),
            },
        }
    }
}

/// The file that one peer's protocol saves to.
#[derive(Debug)]
pub struct SavedFile {
    path: PathBuf,
    /// `None` if it was closed to be replaced, and could not be opened again.
    database: Option<Database>,
}

impl SavedFile {
    /// Opens or creates the file at `path`, and reads the saved state.
    pub fn open(path: &Path) -> Result<(Self, Saved), SavedError> {
        Self::open_except(path, &[])
    }

    /// Like [`open`](Self::open), but leaves the values with these labels for [`Self::scan`].
    pub(crate) fn open_except(path: &Path, labels: &[&str]) -> Result<(Self, Saved), SavedError> {
        let mut builder = Database::builder();
        let database = open_or_create(builder.set_cache_size(CACHE), path)
            .map_err(|error| SavedError::new(path, error))?;
        let saved = values(&database, labels).map_err(|error| SavedError::new(path, error))?;
        let file = Self {
            path: path.to_owned(),
            database: Some(database),
        };
        Ok((file, saved))
    }

    fn database(&self) -> Result<&Database, redb::Error> {
        self.database
            .as_ref()
            .ok_or(redb::Error::DatabaseAlreadyOpen)
    }

    /// Visits the values with this label in the order of their numbers, one in memory at a time.
    pub(crate) fn scan(
        &self,
        label: &str,
        visit: &mut dyn FnMut(u64, &[u8]),
    ) -> Result<(), SavedError> {
        let mut scan = || {
            let table = self.database()?.begin_read()?.open_table(SAVED)?;
            for entry in table.range((label, 0)..=(label, u64::MAX))? {
                let (name, value) = entry?;
                visit(name.value().1, value.value());
            }
            Ok(())
        };
        scan().map_err(|error| self.read_error(error))
    }

    /// Returns the result of `extract` on a value. `None` is reported as a damaged file.
    pub(crate) fn read<T>(
        &self,
        name: &Name,
        extract: impl FnOnce(&[u8]) -> Option<T>,
    ) -> Result<T, SavedError> {
        let read = || {
            let table = self.database()?.begin_read()?.open_table(SAVED)?;
            let value = table.get((&*name.words, name.number))?;
            let found = value.and_then(|it| extract(it.value()));
            found.ok_or_else(|| redb::Error::Corrupted(format!("the row `{name}` has changed")))
        };
        read().map_err(|error| self.read_error(error))
    }

    fn read_error(&self, error: redb::Error) -> SavedError {
        match error {
            redb::Error::Io(source) => StorageError::new("read", &self.path, source).into(),
            error => SavedError::new(&self.path, error),
        }
    }

    /// Atomically applies the changes of one handler call. On success they survive a power failure;
    /// on error none was applied, and the peer must stop.
    pub fn write(&self, saves: impl IntoIterator<Item = Save>) -> Result<(), SavedError> {
        self.database()
            .and_then(|database| commit(database, saves.into_iter()))
            .map_err(|error| SavedError::new(&self.path, error))
    }

    /// Like [`write`](Self::write), and leaves no byte of any deleted or replaced value in the
    /// file.
    ///
    /// The remaining values are copied to a new file that atomically replaces the old one. So this
    /// takes time and free space in proportion to all that is saved, and a writable directory.
    pub fn write_and_erase(
        &mut self,
        saves: impl IntoIterator<Item = Save>,
    ) -> Result<(), SavedError> {
        self.rewrite(saves.into_iter())
            .map_err(|error| SavedError::new(&self.path, error))
    }

    fn rewrite(&mut self, saves: impl Iterator<Item = Save>) -> Result<(), redb::Error> {
        let changes = BTreeMap::from_iter(saves.map(|save| (save.name, save.value)));
        // Resolve the path so that a symbolic link to the file is preserved.
        let path = resolve(&self.path)?;
        let old = File::options().write(true).open(&path)?;
        let (new, file) = create_replacement(&path, &old)?;
        let database = Database::builder()
            .set_cache_size(CACHE)
            .create_with_backend(FileBackend::new(file)?)?;
        copy(self.database()?, &database, changes)?;
        // The old file is overwritten only on Unix; on Windows the handle would block the rename.
        let old = cfg!(unix).then_some(old);
        let renamed = fs::rename(&new, &path);
        #[cfg(windows)]
        let renamed = renamed.or_else(|_| self.close_and_replace(&new, &path));
        renamed?;
        self.database = Some(database);
        path.parent().map_or(Ok(()), sync_directory)?;
        // The changes are durable, so a failure to clear the freed blocks must not undo the call.
        let _ = old.map(overwrite_if_unlinked);
        Ok(())
    }

    /// Closes the database before the rename, for file systems that cannot replace an open file. If
    /// another process opens the database meanwhile, the rename fails, so there are never two
    /// owners.
    #[cfg(windows)]
    fn close_and_replace(&mut self, new: &Path, path: &Path) -> io::Result<()> {
        self.database = None;
        crate::platform::rename_over_closed(new, path).inspect_err(|_| {
            self.database = Database::builder().set_cache_size(CACHE).open(path).ok();
        })
    }
}

/// Reads all values, except those with one of `labels`.
fn values(database: &Database, labels: &[&str]) -> Result<Saved, redb::Error> {
    // Only a write creates the table of a new file.
    let transaction = database.begin_write()?;
    let mut saved = Saved::new();
    for entry in transaction.open_table(SAVED)?.iter()? {
        let (name, value) = entry?;
        if !labels.contains(&name.value().0) {
            let name = name_of(name.value());
            let value = Some(value.value().to_vec());
            saved.change(Save { name, value });
        }
    }
    transaction.commit()?;
    Ok(saved)
}

/// Copies a database with `changes`, one value at a time. No replaced value reaches the copy.
fn copy(
    from: &Database,
    to: &Database,
    changes: BTreeMap<Name, Option<Vec<u8>>>,
) -> Result<(), redb::Error> {
    let transaction = to.begin_write()?;
    {
        let mut table = transaction.open_table(SAVED)?;
        for entry in from.begin_read()?.open_table(SAVED)?.iter()? {
            let (name, value) = entry?;
            if !changes.contains_key(&name_of(name.value())) {
                table.insert(name.value(), value.value())?;
            }
        }
        for (name, value) in changes {
            if let Some(value) = value {
                table.insert((&*name.words, name.number), &value[..])?;
            }
        }
    }
    transaction.commit()?;
    Ok(())
}

fn name_of((words, number): (&str, u64)) -> Name {
    let words = words.to_owned().into();
    Name { words, number }
}

fn commit(database: &Database, saves: impl Iterator<Item = Save>) -> Result<(), redb::Error> {
    let transaction = database.begin_write()?;
    {
        let mut table = transaction.open_table(SAVED)?;
        for Save { name, value } in saves {
            let key = (&*name.words, name.number);
            match value {
                Some(value) => drop(table.insert(key, &value[..])?),
                None => drop(table.remove(key)?),
            }
        }
    }
    transaction.commit()?;
    Ok(())
}

/// Creates the file that is to replace `old` at `path`. Its name is reserved for that database, so
/// that the next attempt removes the secrets that an interrupted one has left.
fn create_replacement(path: &Path, old: &File) -> io::Result<(PathBuf, File)> {
    let mut name = OsString::from(private::TEMPORARY);
    name.push(path.file_name().unwrap_or_default());
    name.push(".rewrite");
    let new = path.with_file_name(name);
    if let Err(error) = fs::remove_file(&new)
        && error.kind() != io::ErrorKind::NotFound
    {
        return Err(error);
    }
    let file = private::create_new(&new)?;
    keep_owner(old, &file)?;
    Ok((new, file))
}

#[cfg(unix)]
fn keep_owner(old: &File, new: &File) -> io::Result<()> {
    use std::os::unix::fs::{MetadataExt, fchown};
    let old = old.metadata()?;
    if old.uid() == new.metadata()?.uid() {
        return Ok(());
    }
    fchown(new, Some(old.uid()), Some(old.gid()))
}

/// Fills a file with zeroes before its blocks are freed. A file that still has a hard link is a
/// user's backup, and is left intact.
#[cfg(unix)]
fn overwrite_if_unlinked(mut file: File) -> io::Result<()> {
    use std::io::Read;
    use std::os::unix::fs::MetadataExt;
    let found = file.metadata()?;
    if found.nlink() > 0 {
        return Ok(());
    }
    io::copy(&mut io::repeat(0).take(found.len()), &mut file)?;
    file.sync_data()
}

#[cfg(not(unix))]
fn keep_owner(_: &File, _: &File) -> io::Result<()> {
    Ok(())
}

#[cfg(not(unix))]
fn overwrite_if_unlinked(_: File) -> io::Result<()> {
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    fn save(name: impl Into<Name>, value: Option<&[u8]>) -> Save {
        Save {
            name: name.into(),
            value: value.map(<[u8]>::to_vec),
        }
    }

    #[test]
    fn writes_survive_reopening() {
        let dir = tempfile::tempdir().unwrap();
        let path = dir.path().join("saved.redb");
        let (file, mut expected) = SavedFile::open(&path).unwrap();
        assert!(expected.is_empty());
        let calls = [
            vec![save("vote", Some(b"p1")), save(("log", 1), Some(b"a"))],
            vec![save("vote", Some(b"p2")), save(("log", 2), Some(b""))],
            vec![save(("log", 1), None), save("never", None)],
        ];
        for call in calls {
            file.write(call.clone()).unwrap();
            for change in call {
                expected.change(change);
            }
        }
        drop(file);
        let (_, saved) = SavedFile::open(&path).unwrap();
        assert_eq!(saved, expected);
        assert_eq!(saved.get("vote"), Some(&b"p2"[..]));
    }

    #[cfg(unix)]
    #[test]
    fn erased_values_are_in_no_file_and_all_else_stays() {
        use std::os::unix::fs::{PermissionsExt, symlink};
        let dir = tempfile::tempdir().unwrap();
        let elsewhere = tempfile::tempdir().unwrap();
        let path = dir.path().join("db");
        let link = elsewhere.path().join("link");
        drop(SavedFile::open(&path).unwrap());
        symlink(&path, &link).unwrap();
        let (mut file, _) = SavedFile::open(&link).unwrap();
        let secret = b"a secret that is no longer needed";
        let rows = [save("key", Some(secret)), save("pool", Some(secret))];
        file.write(rows).unwrap();
        file.write([save("pool", Some(b"next"))]).unwrap();
        fs::write(dir.path().join(".peerglass-db.rewrite"), secret).unwrap();
        let backup = elsewhere.path().join("backup");
        fs::hard_link(&path, &backup).unwrap();

        file.write_and_erase([save("key", None)]).unwrap();
        let bytes = fs::read(&path).unwrap();
        assert!(!bytes.windows(secret.len()).any(|bytes| bytes == secret));
        assert_eq!(fs::read_dir(dir.path()).unwrap().count(), 1);
        assert_eq!(path.metadata().unwrap().permissions().mode() & 0o777, 0o600);
        assert!(link.is_symlink());
        std::assert_matches!(SavedFile::open(&path), Err(SavedError::InUse(_)));
        assert!(SavedFile::open(&backup).unwrap().1.get("key").is_some());

        file.write([save("later", Some(b"yes"))]).unwrap();
        drop(file);
        let (_, saved) = SavedFile::open(&path).unwrap();
        let values = ["key", "pool", "later"].map(|name| saved.get(name));
        assert_eq!(values, [None, Some(&b"next"[..]), Some(&b"yes"[..])]);
    }

    #[test]
    fn a_locked_or_invalid_file_is_refused_with_a_reason() {
        let dir = tempfile::tempdir().unwrap();
        let path = dir.path().join("saved.redb");
        let _first = SavedFile::open(&path).unwrap();
        let error = SavedFile::open(&path).unwrap_err();
        std::assert_matches!(error, SavedError::InUse(_));

        let wrong = dir.path().join("letter.txt");
        fs::write(
            &wrong,
            "not a database, but long enough to be taken for one ".repeat(99),
        )
        .unwrap();
        let error = SavedFile::open(&wrong).unwrap_err();
        assert!(error.to_string().contains("letter.txt"), "{error}");
    }
}
