//! [`WholeFile`]: a result file that is renamed into place only when it is complete.
//!
//! Output goes to a temporary file beside the destination, which it replaces at the end. A command
//! that fails therefore keeps the previous content, one that is killed leaves no partial result,
//! and one that reads the file it replaces can read all of it.
//!
//! | destination | behaviour |
//! |---|---|
//! | does not exist | it is created |
//! | a file | it is replaced, keeping its permissions and owner |
//! | a link to a file | the link's target is replaced, and the link stays |
//! | a pipe, a device, anything below `/dev` | it is written to directly |
//! | a directory, a dangling link, a file that is not writable | an error |

use std::fs::{self, File, OpenOptions};
use std::io::{self, BufWriter, Write};
use std::path::{Path, PathBuf};

use tempfile::NamedTempFile;

/// Size of the write buffer, in bytes: results arrive in small writes.
const BUFFER: usize = 1 << 20;

/// A result file that is being written. Dropping it before [`WholeFile::keep`] discards it.
#[derive(Debug)]
pub struct WholeFile {
    out: BufWriter<Out>,
}

#[derive(Debug)]
enum Out {
    /// A temporary file next to the destination.
    Temporary {
        part: NamedTempFile,
        path: PathBuf,
        may_replace: bool,
    },
    /// A destination that is written to directly.
    Direct(File),
}

impl WholeFile {
    /// Begins a result that replaces the file at `path`, if there is one.
    ///
    /// # Errors
    ///
    /// Fails if the destination cannot be replaced or written to, or no file can be created next to
    /// it. The message gives the remedy.
    pub fn replacing(path: &Path) -> io::Result<Self> {
        let out = match fs::metadata(path) {
            // Windows devices such as `NUL` have no metadata.
            _ if cfg!(windows) && is_device_path(path) => {
                Out::Direct(OpenOptions::new().write(true).open(path)?)
            }
            Ok(existing) if existing.is_dir() => {
                return Err(io::Error::new(
                    io::ErrorKind::IsADirectory,
                    "it is a directory: give the name of a file",
                ));
            }
            Ok(existing) if existing.is_file() && !is_device_path(path) => {
                // Not every Windows volume supports canonical paths.
                let path = match cfg!(windows) && !path.is_symlink() {
                    true => std::path::absolute(path)?,
                    false => fs::canonicalize(path)?,
                };
                // Replacing the file requires permission to write it.
                OpenOptions::new().write(true).open(&path)?;
                let part = temporary_beside(&path)?;
                copy_permissions(part.as_file(), &existing)?;
                Out::Temporary {
                    part,
                    path,
                    may_replace: true,
                }
            }
            // Append, in case the path refers to a regular file after all.
            Ok(_) => Out::Direct(OpenOptions::new().append(true).open(path)?),
            Err(_) if path.is_symlink() => {
                return Err(io::Error::new(
                    io::ErrorKind::NotFound,
                    "it is a dangling symbolic link: remove it, or choose another name",
                ));
            }
            Err(_) => Out::Temporary {
                part: temporary_beside(path)?,
                path: path.to_owned(),
                may_replace: true,
            },
        };
        Ok(Self::of(out))
    }

    /// Begins a result that replaces nothing.
    ///
    /// # Errors
    ///
    /// Fails if `path` already exists, or no file can be created there.
    pub fn new(path: &Path) -> io::Result<Self> {
        if path.symlink_metadata().is_ok() {
            return Err(already_exists());
        }
        Ok(Self::of(Out::Temporary {
            part: temporary_beside(path)?,
            path: path.to_owned(),
            may_replace: false,
        }))
    }

    /// Begins an open-ended result that cannot be reproduced. It is written directly under its
    /// final name, unless there is a file to replace.
    ///
    /// # Errors
    ///
    /// As [`WholeFile::replacing`].
    pub fn growing(path: &Path) -> io::Result<Self> {
        match File::create_new(path) {
            Ok(file) => Ok(Self::of(Out::Direct(file))),
            Err(_) => Self::replacing(path),
        }
    }

    /// Returns the path of the temporary file, if one is used.
    #[must_use]
    pub fn part(&self) -> Option<&Path> {
        match self.out.get_ref() {
            Out::Temporary { part, .. } => Some(part.path()),
            Out::Direct(_) => None,
        }
    }

    fn of(out: Out) -> Self {
        Self {
            out: BufWriter::with_capacity(BUFFER, out),
        }
    }

    /// Renames the complete file into place.
    ///
    /// # Errors
    ///
    /// Fails if the final write or the rename fails. The previous file is then unchanged.
    pub fn keep(self) -> io::Result<()> {
        match self
            .out
            .into_inner()
            .map_err(io::IntoInnerError::into_error)?
        {
            Out::Direct(mut file) => file.flush(),
            Out::Temporary {
                part,
                path,
                may_replace: true,
            } => {
                // A machine crash must not replace a complete file with an empty one.
                part.as_file().sync_data()?;
                persist(part, &path)
            }
            Out::Temporary { part, path, .. } => {
                let Err(failed) = part.persist_noclobber(&path) else {
                    return Ok(());
                };
                // Some file systems, as on memory sticks, have no atomic rename without
                // replacement.
                if path.symlink_metadata().is_ok() {
                    return Err(already_exists());
                }
                persist(failed.file, &path)
            }
        }
    }

    /// Writes `text` to `path`. An existing regular file is replaced atomically.
    ///
    /// # Errors
    ///
    /// As [`WholeFile::replacing`] and [`WholeFile::keep`].
    pub fn write(path: &Path, text: &str) -> io::Result<()> {
        let mut file = Self::replacing(path)?;
        file.write_all(text.as_bytes())?;
        file.keep()
    }
}

impl Write for WholeFile {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        self.out.write(bytes)
    }

    fn flush(&mut self) -> io::Result<()> {
        self.out.flush()
    }
}

impl Write for Out {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        match self {
            Out::Temporary { part, .. } => part.write(bytes),
            Out::Direct(file) => file.write(bytes),
        }
    }

    fn flush(&mut self) -> io::Result<()> {
        match self {
            Out::Temporary { part, .. } => part.flush(),
            Out::Direct(file) => file.flush(),
        }
    }
}

/// Renames `part` over `path`. On Windows, tempfile's `persist` takes no long paths and never
/// retries.
fn persist(mut part: NamedTempFile, path: &Path) -> io::Result<()> {
    crate::platform::rename(part.path(), path)?;
    part.disable_cleanup(true);
    Ok(())
}

fn already_exists() -> io::Error {
    io::Error::new(
        io::ErrorKind::AlreadyExists,
        "it exists already, and nothing is overwritten: choose another name with --out, or remove \
         it",
    )
}

/// Creates an empty temporary file in the folder of `path`, with default permissions.
fn temporary_beside(path: &Path) -> io::Result<NamedTempFile> {
    let folder = path
        .parent()
        .filter(|folder| !folder.as_os_str().is_empty())
        .unwrap_or(Path::new("."));
    let mut builder = tempfile::Builder::new();
    builder.prefix(".peerglass-").suffix(".part");
    let created = builder.make_in(folder, |name| File::create_new(name));
    created.map_err(|error| {
        let why = match error.kind() {
            io::ErrorKind::NotFound | io::ErrorKind::NotADirectory => format!(
                "there is no directory {}: make it, or choose another",
                folder.display()
            ),
            _ => format!(
                "nothing can be written in {} ({}), and the output needs a temporary file \
                 there: choose another directory",
                folder.display(),
                error
            ),
        };
        io::Error::new(error.kind(), why)
    })
}

/// Returns whether the path names a device or an open descriptor, whatever it resolves to.
fn is_device_path(path: &Path) -> bool {
    if cfg!(windows) {
        let whole = std::path::absolute(path).unwrap_or_default();
        return whole
            .to_string_lossy()
            .strip_prefix(r"\\.\")
            .is_some_and(|it| !it.contains(':'));
    }
    cfg!(unix) && ["/dev", "/proc"].iter().any(|at| path.starts_with(at))
}

/// Gives `file` the permissions and, if that is allowed, the owner of the one that it replaces.
fn copy_permissions(file: &File, existing: &fs::Metadata) -> io::Result<()> {
    #[cfg(unix)]
    {
        use std::os::unix::fs::{MetadataExt, fchown};
        // Only root may change a file's owner.
        let _ = fchown(file, Some(existing.uid()), Some(existing.gid()));
    }
    file.set_permissions(existing.permissions())
}

#[cfg(test)]
mod tests {
    use super::*;

    fn names(folder: &Path) -> Vec<String> {
        let entries = fs::read_dir(folder).unwrap();
        let name = |entry: io::Result<fs::DirEntry>| entry.unwrap().file_name();
        let mut names: Vec<_> = entries
            .map(|entry| name(entry).to_string_lossy().into_owned())
            .collect();
        names.sort();
        names
    }

    #[test]
    fn a_result_that_is_not_finished_leaves_what_was_there() {
        let folder = tempfile::tempdir().unwrap();
        let path = folder.path().join("a");
        fs::write(&path, "old").unwrap();
        let mut file = WholeFile::replacing(&path).unwrap();
        file.write_all(&vec![7; 2 * BUFFER]).unwrap();
        drop(file);
        assert_eq!(fs::read(&path).unwrap(), b"old");
        drop(WholeFile::replacing(&folder.path().join("b")).unwrap());
        assert_eq!(names(folder.path()), ["a"]);
    }

    #[test]
    fn what_is_read_can_be_replaced_while_it_is_read() {
        let folder = tempfile::tempdir().unwrap();
        let path = folder.path().join("a");
        fs::write(&path, "old").unwrap();
        let mut old = File::open(&path).unwrap();
        WholeFile::write(&path, "new").unwrap();
        assert_eq!(io::read_to_string(&mut old).unwrap(), "old");
        assert_eq!(fs::read(&path).unwrap(), b"new");
    }

    #[test]
    fn a_name_that_is_taken_meanwhile_is_not_taken_over() {
        let folder = tempfile::tempdir().unwrap();
        let path = folder.path().join("a");
        let file = WholeFile::new(&path).unwrap();
        fs::write(&path, "another's").unwrap();
        let refused = file.keep().unwrap_err();
        assert_eq!(refused.kind(), io::ErrorKind::AlreadyExists);
        assert!(WholeFile::new(&path).is_err());
        assert_eq!(fs::read(&path).unwrap(), b"another's");
        assert_eq!(names(folder.path()), ["a"]);
    }

    #[cfg(unix)]
    #[test]
    fn a_file_keeps_its_permissions_and_a_link_its_target() {
        use std::os::unix::fs::{PermissionsExt, symlink};
        let folder = tempfile::tempdir().unwrap();
        let path = folder.path().join("a");
        let link = folder.path().join("link");
        fs::write(&path, "old").unwrap();
        fs::set_permissions(&path, fs::Permissions::from_mode(0o640)).unwrap();
        symlink("a", &link).unwrap();
        WholeFile::write(&link, "new").unwrap();
        assert!(link.is_symlink());
        assert_eq!(fs::read(&path).unwrap(), b"new");
        let mode = fs::metadata(&path).unwrap().permissions().mode();
        assert_eq!(mode & 0o777, 0o640);

        symlink("nowhere", folder.path().join("lost")).unwrap();
        for (name, why) in [("lost", "dangling"), ("", "is a directory")] {
            let refused = WholeFile::replacing(&folder.path().join(name)).unwrap_err();
            assert!(refused.to_string().contains(why), "{refused}");
        }
    }

    #[cfg(unix)]
    #[test]
    fn a_device_is_written_into() {
        use std::os::unix::fs::FileTypeExt;
        WholeFile::write(Path::new("/dev/null"), "gone").unwrap();
        let existing = fs::symlink_metadata("/dev/null").unwrap();
        assert!(existing.file_type().is_char_device());
    }
}
