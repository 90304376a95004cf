//! Stores received files: each is written completely, and never overwrites another.

use std::fs::{self, File, OpenOptions};
use std::io::{self, Write};
use std::path::{Path, PathBuf};

use peerglass_store::internal::{flush_path, storable_name};
use peerglass_store::private;

/// Maximum number of files with the same name, which are distinguished by a number.
const MAX_SAME_NAME: u32 = 1_000;

/// Writes a file into `folder` and returns its path. When this returns, it survives a power cut.
pub(crate) fn store(folder: &Path, name: &str, bytes: &[u8]) -> io::Result<PathBuf> {
    private::create_directory(folder)?;
    let (path, mut file) = create(folder, name)?;
    let written = file.write_all(bytes).and_then(|()| file.sync_all());
    if written.is_err() {
        // Do not leave a partial file behind.
        let _ = fs::remove_file(&path);
    }
    written?;
    flush_path(folder)?;
    Ok(path)
}

/// Makes a fetched file or folder private, with all that is in it. Executable files stay so, and
/// symbolic links are not followed.
pub(crate) fn make_private(path: &Path) -> io::Result<()> {
    let mut paths = vec![path.to_owned()];
    while let Some(path) = paths.pop() {
        let kind = path.symlink_metadata()?.file_type();
        if !kind.is_symlink() {
            private::narrow(&path)?;
        }
        if kind.is_dir() {
            for entry in fs::read_dir(&path)? {
                paths.push(entry?.path());
            }
        }
    }
    Ok(())
}

/// Returns the candidate names for a file: `photo.jpg`, `photo-2.jpg` and so on.
pub(crate) fn names(name: &str) -> impl Iterator<Item = String> {
    let (stem, end) = name.split_at(name.rfind('.').filter(|at| *at > 0).unwrap_or(name.len()));
    let numbered = (2..=MAX_SAME_NAME).map(move |number| format!("{stem}-{number}{end}"));
    std::iter::once(name.to_owned())
        .chain(numbered)
        .map(|name| storable_name(&name))
}

/// Creates a file with this name, or with a numbered variant if the name is taken.
fn create(folder: &Path, name: &str) -> io::Result<(PathBuf, File)> {
    for name in names(name) {
        let path = folder.join(name);
        match private::open(&path, OpenOptions::new().write(true).create_new(true)) {
            Ok(file) => return Ok((path, file)),
            Err(error) if error.kind() == io::ErrorKind::AlreadyExists => {}
            Err(error) => return Err(error),
        }
    }
    Err(io::Error::new(
        io::ErrorKind::AlreadyExists,
        format!("{MAX_SAME_NAME} files already have this name"),
    ))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_file_of_the_same_name_stays_as_it_is() {
        let folder = tempfile::tempdir().unwrap();
        let paths = ["one", "two"].map(|text| {
            let path = store(folder.path(), "photo.jpg", text.as_bytes()).unwrap();
            assert_eq!(fs::read_to_string(&path).unwrap(), text);
            path.file_name().unwrap().to_owned()
        });
        assert_eq!(paths, ["photo.jpg", "photo-2.jpg"]);
    }

    #[cfg(unix)]
    #[test]
    fn a_fetched_folder_becomes_private_and_the_targets_of_its_links_do_not() {
        use std::os::unix::fs::{PermissionsExt, symlink};
        let folder = tempfile::tempdir().unwrap();
        let at = |name: &str| folder.path().join(name);
        fs::create_dir_all(at("in/sub")).unwrap();
        let names = ["in", "in/sub", "in/sub/run", "in/text", "outside"];
        for name in &names[2..] {
            fs::write(at(name), "").unwrap();
        }
        for (name, mode) in names.into_iter().zip([0o755, 0o755, 0o755, 0o644, 0o644]) {
            fs::set_permissions(at(name), PermissionsExt::from_mode(mode)).unwrap();
        }
        symlink(at("outside"), at("in/link")).unwrap();
        make_private(&at("in")).unwrap();
        let modes = names.map(|name| at(name).metadata().unwrap().permissions().mode() & 0o777);
        assert_eq!(modes, [0o700, 0o700, 0o700, 0o600, 0o644]);
    }
}
