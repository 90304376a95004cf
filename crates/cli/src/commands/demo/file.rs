//! The demo's default file: the program's own source tree as a tar archive, a real file of a few
//! MiB that anyone can open. An installed program that finds no source tree packs itself instead.

use std::fs;
use std::io::{self, Write};
use std::path::{Path, PathBuf};

use peerglass_archive::WholeFile;
use peerglass_files::internal::ErrorExt;

use crate::failure::{Code, Failure, While};
use crate::output::name;

/// The location of the source tree at build time.
const SOURCE: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/../..");

/// The parts of the source tree that are archived.
const PARTS: &[&str] = &[
    "README.md",
    "ARCHITECTURE.md",
    "CHANGELOG.md",
    "Cargo.lock",
    "Cargo.toml",
    "crates",
    "docs",
    "fuzz/Cargo.lock",
    "fuzz/corpus",
    "fuzz/src",
    "labs",
    "xtask",
];

/// Creates the archive at `path`, and returns that path.
pub(crate) fn make(path: &Path) -> Result<PathBuf, Failure> {
    pack(path, Path::new(SOURCE))
        .while_doing(|| format!("make the file to share, {}", name(path)))?;
    Ok(path.to_owned())
}

fn pack(path: &Path, source: &Path) -> io::Result<()> {
    let mut tar = WholeFile::replacing(path)?;
    for part in PARTS {
        add(&mut tar, &source.join(part), part)?;
    }
    if !source.join("crates").is_dir() {
        add(&mut tar, &crate::invocation::machine_code()?, "peerglass")?;
    }
    // Two empty records end an archive (POSIX ustar).
    tar.write_all(&[0; 1024])?;
    tar.keep()
}

/// Returns the size of a file in bytes. Fails for anything but a regular file.
pub(crate) fn size(path: &Path) -> Result<u64, Failure> {
    let metadata = fs::metadata(path)
        .map_err(|error| Failure::new(Code::Usage, format!("share {}", name(path)), error))?;
    if metadata.is_file() {
        return Ok(metadata.len());
    }
    Err(Failure::new(
        Code::Usage,
        format!("share {}", name(path)),
        "the demo takes one file",
    ))
}

/// Adds a file, or a directory recursively in name order. A missing path is skipped.
fn add(tar: &mut impl Write, path: &Path, name: &str) -> io::Result<()> {
    let Ok(metadata) = fs::symlink_metadata(path) else {
        return Ok(());
    };
    if metadata.is_dir() {
        let mut entries = fs::read_dir(path)?.collect::<io::Result<Vec<_>>>()?;
        entries.sort_by_key(fs::DirEntry::file_name);
        return entries.iter().try_for_each(|entry| {
            add(
                tar,
                &entry.path(),
                &format!("{name}/{}", entry.file_name().to_string_lossy()),
            )
        });
    }
    if metadata.is_file() && name.len() < 100 {
        file(tar, path, name)
    } else {
        Ok(())
    }
}

fn file(tar: &mut impl Write, path: &Path, name: &str) -> io::Result<()> {
    let content = fs::read(path)?;
    tar.write_all(&header(name, content.len() as u64))?;
    tar.write_all(&content)?;
    tar.write_all(&[0; 512][..(512 - content.len() % 512) % 512])
}

/// Returns the header of a regular file in a POSIX ustar archive. Owner and time are zero, so that
/// equal files give equal archives.
fn header(name: &str, size: u64) -> [u8; 512] {
    let mut header = [0; 512];
    let mut put =
        |at: usize, text: &str| header[at..at + text.len()].copy_from_slice(text.as_bytes());
    put(0, name);
    put(100, "0000644\0");
    put(108, "0000000\0");
    put(116, "0000000\0");
    put(124, &format!("{size:011o}\0"));
    put(136, "00000000000\0");
    put(148, "        ");
    put(156, "0");
    put(257, "ustar\0");
    put(263, "00");
    let sum: u32 = header.iter().map(|byte| u32::from(*byte)).sum();
    header[148..156].copy_from_slice(format!("{sum:06o}\0 ").as_bytes());
    header
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Lists an archive with the `tar` program.
    fn names(archive: &Path) -> String {
        let listing = std::process::Command::new("tar")
            .arg("-tf")
            .arg(archive)
            .output()
            .unwrap();
        let stderr = String::from_utf8_lossy(&listing.stderr);
        assert!(listing.status.success(), "{stderr}");
        String::from_utf8(listing.stdout).unwrap()
    }

    #[test]
    fn the_archive_opens_with_the_tar_program() {
        let dir = tempfile::tempdir().unwrap();
        let path = make(&dir.path().join("a.tar")).unwrap();
        let names = names(&path);
        let mut names = names.lines();
        assert!(names.any(|name| name == "crates/core/src/protocol.rs"));
    }

    #[test]
    fn a_program_without_its_source_tree_packs_itself() {
        let dir = tempfile::tempdir().unwrap();
        let path = dir.path().join("a.tar");
        pack(&path, &dir.path().join("gone")).unwrap();
        assert_eq!(names(&path), "peerglass\n");
    }
}
