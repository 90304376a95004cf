//! Atomic creation of a database.
//!
//! Initialising a database takes a moment. A kill during that time would leave an invalid file, and
//! every later attempt to open it would fail. The database is therefore created under a temporary
//! name and renamed over an empty placeholder.

use std::fs::{self, File};
use std::io::{self, ErrorKind, Read};
use std::path::Path;

use redb::backends::FileBackend;
use redb::{Builder, Database, DatabaseError};

use crate::platform::{Lock, is_in_use, resolve};
use crate::private;

/// Opens or creates the database at `path`. Either way only its owner can read it.
pub(crate) fn open_or_create(builder: &Builder, path: &Path) -> Result<Database, DatabaseError> {
    if has_content(path)? {
        return open(builder, path);
    }
    let placeholder = private::open(path, File::options().write(true).create(true))?;
    // Held until the rename, so that a second process cannot replace the first one's database.
    let lock = Lock::new(placeholder, path).map_err(|_| DatabaseError::DatabaseAlreadyOpen)?;
    if has_content(path)? {
        drop(lock);
        return open(builder, path);
    }
    // Resolve the path so that a symbolic link to the database is preserved.
    let path = resolve(path)?;
    let (file, temporary) = private::temporary(&path)?.into_parts();
    let database = builder.create_with_backend(FileBackend::new(file)?)?;
    private::persist(temporary, &path)?;
    Ok(database)
}

fn open(builder: &Builder, path: &Path) -> Result<Database, DatabaseError> {
    // Open the database before restricting its permissions, so that a file that is not a database
    // keeps its mode.
    let database = builder.create(path)?;
    private::narrow(path)?;
    Ok(database)
}

/// Returns whether `path` holds a database, or other data that must not be replaced. An unfinished
/// database begins with zeroes, because its first bytes are written last.
fn has_content(path: &Path) -> io::Result<bool> {
    match fs::metadata(path) {
        Err(error) if error.kind() == ErrorKind::NotFound => return Ok(false),
        Err(error) => return Err(error),
        // Only regular files are opened: opening a pipe would block until it has a writer.
        Ok(found) if found.is_file() => {}
        Ok(_) => return Err(io::Error::other("it is no file")),
    }
    let mut start = Vec::new();
    match File::open(path)?.take(9).read_to_end(&mut start) {
        // On Windows, an open database cannot be read.
        Err(error) if is_in_use(&error) => Ok(true),
        read => read.map(|_| start.iter().any(|byte| *byte != 0)),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_half_created_database_is_replaced() {
        let dir = tempfile::tempdir().unwrap();
        let path = dir.path().join("index");
        let open = || open_or_create(&Database::builder(), &path);
        let neighbour = dir.path().join("index.new");
        for left in [&[][..], &[0; 100_000]] {
            fs::write(&path, left).unwrap();
            fs::write(&neighbour, "a draft").unwrap();
            drop(open().unwrap());
            open().unwrap();
            assert_eq!(fs::read_dir(dir.path()).unwrap().count(), 2);
            assert_eq!(fs::read(&neighbour).unwrap(), b"a draft");
        }
        fs::write(&path, "something of the user's").unwrap();
        assert!(open().is_err());
        assert_eq!(fs::read(&path).unwrap(), b"something of the user's");
    }

    #[cfg(unix)]
    #[test]
    fn a_pipe_is_not_waited_for() {
        let dir = tempfile::tempdir().unwrap();
        let path = dir.path().join("index");
        let made = std::process::Command::new("mkfifo").arg(&path).status();
        assert!(made.unwrap().success());
        let error = open_or_create(&Database::builder(), &path).unwrap_err();
        assert!(error.to_string().contains("no file"), "{error}");
    }

    #[test]
    fn a_new_database_has_one_owner() {
        let dir = tempfile::tempdir().unwrap();
        let path = dir.path().join("index");
        let first = open_or_create(&Database::builder(), &path).unwrap();
        let second = open_or_create(&Database::builder(), &path);
        std::assert_matches!(second, Err(DatabaseError::DatabaseAlreadyOpen));
        drop(first);
        open_or_create(&Database::builder(), &path).unwrap();
    }
}
