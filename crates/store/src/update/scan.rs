//! Scans the destination of an update. Reads only the files whose fingerprints have changed since
//! they were last recorded.

use std::collections::BTreeMap;
use std::fs;
use std::io;
use std::ops::ControlFlow;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use super::spare::{Hashed, are_same};
use crate::download::Fingerprint;
use crate::paths::under;
use crate::platform::{name_bytes, open_for_reading, read_exact_at};
use crate::tree::{Entry, Kind, Piece};
use crate::{HashKind, MAX_BLOCK, own, verify};

/// A callback that receives the bytes hashed so far and in total, and may stop the scan.
pub(super) type Progress<'a> = &'a mut dyn FnMut(u64, u64) -> ControlFlow<()>;

/// The content of a file, for as long as the file has this fingerprint.
#[derive(Clone, Debug)]
pub(super) struct KnownContent {
    /// A digest of the file's metadata, to detect a change without reading the file.
    pub(super) fingerprint: [u8; 16],
    pub(super) pieces: Arc<[Piece]>,
}

impl KnownContent {
    /// Describes the file at `path`, which was just written or verified as `entry`.
    pub(super) fn delivered(path: &Path, entry: &Entry) -> Option<Self> {
        let Kind::File { pieces, .. } = &entry.kind else {
            return None;
        };
        let found = path.symlink_metadata().ok().filter(fs::Metadata::is_file)?;
        Some(Self {
            fingerprint: Fingerprint::of(&found).digest(),
            pieces: sized(pieces, found.len()),
        })
    }

    /// Returns whether the file at `path` still has the fingerprint.
    pub(super) fn is_current(&self, path: &Path) -> bool {
        let found = path.symlink_metadata();
        found.is_ok_and(|found| Fingerprint::of(&found).digest() == self.fingerprint)
    }
}

/// An entry on disk.
#[derive(Debug)]
pub(super) enum Found {
    Directory,
    /// A symbolic link, and its target.
    Link(Vec<u8>),
    File(KnownContent),
    /// A pipe, a device, or something that cannot be read.
    Other,
}

/// The entries of a destination, by their paths below it.
pub(super) struct Scan {
    out: PathBuf,
    pub(super) found: BTreeMap<PathBuf, Found>,
}

impl Scan {
    /// Lists `out` without `ignored` and bins, and hashes the files whose fingerprints are not
    /// `cached`. Returns `None` if `progress` stops it.
    pub(super) fn new(
        out: &Path,
        ignored: &Path,
        cached: &BTreeMap<PathBuf, KnownContent>,
        hash: HashKind,
        progress: Progress<'_>,
    ) -> Option<Self> {
        let mut found = BTreeMap::new();
        let mut unknown = Vec::new();
        let mut stack = vec![PathBuf::new()];
        while let Some(subpath) = stack.pop() {
            let path = under(out, &subpath);
            let name = subpath.file_name().unwrap_or_default();
            let entry = match path.symlink_metadata() {
                _ if path == ignored || own::is_reserved(name.as_encoded_bytes()) => continue,
                Ok(stat) if stat.is_dir() && own::is_data_directory(&path) => Found::Directory,
                Ok(stat) if stat.is_dir() => {
                    let entries = fs::read_dir(&path).into_iter().flatten().flatten();
                    stack.extend(entries.map(|entry| subpath.join(entry.file_name())));
                    Found::Directory
                }
                Ok(stat) if stat.is_symlink() => target_of(&path).map_or(Found::Other, Found::Link),
                Ok(stat) if stat.is_file() => {
                    let fingerprint = Fingerprint::of(&stat).digest();
                    let Some(cached) = cached
                        .get(&subpath)
                        .filter(|cached| cached.fingerprint == fingerprint)
                    else {
                        unknown.push((subpath, fingerprint, stat.len()));
                        continue;
                    };
                    Found::File(cached.clone())
                }
                _ => Found::Other,
            };
            found.insert(subpath, entry);
        }
        let mut done = 0;
        let total = unknown.iter().map(|(_, _, size)| size).sum();
        for (subpath, fingerprint, size) in unknown {
            let on_read = &mut |bytes| progress(done + bytes, total);
            let hashed = Hashed::read(&under(out, &subpath), hash, on_read).ok();
            let pieces = hashed.and_then(|mut hashed| hashed.files.pop_first());
            let file = pieces.map(|(_, pieces)| KnownContent {
                fingerprint,
                pieces: pieces.into(),
            });
            found.insert(subpath, file.map_or(Found::Other, Found::File));
            done += size;
            progress(done, total).continue_value()?;
        }
        let out = out.to_owned();
        Some(Self { out, found })
    }

    /// Returns whether `entry` was found at `subpath`. The scan may be stale: check with
    /// [`matches_entry`] before deleting or overwriting it.
    pub(super) fn holds(&mut self, subpath: &Path, entry: &Entry) -> bool {
        match (self.found.get_mut(subpath), &entry.kind) {
            (Some(Found::Directory), Kind::Directory { .. }) => true,
            (Some(Found::Link(found)), Kind::Link(target)) => found == target,
            (Some(Found::File(cached)), Kind::File { pieces, .. }) => {
                if are_same(&cached.pieces, pieces) {
                    return true;
                }
                // Other software chunks files differently, and a sender may change the hash
                // function.
                let holds = !are_comparable(&cached.pieces, pieces)
                    && matches_entry(&under(&self.out, subpath), entry).unwrap_or(false);
                if holds {
                    cached.pieces = sized(pieces, bytes(&cached.pieces));
                }
                holds
            }
            _ => false,
        }
    }

    pub(super) fn into_files(self) -> BTreeMap<PathBuf, KnownContent> {
        let files = self
            .found
            .into_iter()
            .filter_map(|(path, found)| match found {
                Found::File(cached) => Some((path, cached)),
                _ => None,
            });
        files.collect()
    }

    /// Returns the files with their content.
    pub(super) fn files(&self) -> impl Iterator<Item = (&PathBuf, &KnownContent)> {
        self.found.iter().filter_map(|(path, found)| match found {
            Found::File(cached) => Some((path, cached)),
            _ => None,
        })
    }
}

/// Returns whether the file or link at `path` matches `entry` now. A file is hashed.
pub(super) fn matches_entry(path: &Path, entry: &Entry) -> io::Result<bool> {
    let found = path.symlink_metadata()?;
    let pieces = match &entry.kind {
        Kind::Link(target) => return Ok(target_of(path).as_ref() == Some(target)),
        Kind::File { pieces, .. } if found.is_file() => sized(pieces, found.len()),
        _ => return Ok(false),
    };
    if bytes(&pieces) != found.len() || pieces.iter().any(|it| it.size > MAX_BLOCK as u64) {
        return Ok(false);
    }
    let file = open_for_reading(path)?;
    let mut data = Vec::new();
    let mut offset = 0;
    for piece in &*pieces {
        read_exact_at(&file, &mut data, piece.size as usize, offset)?;
        if verify(&piece.cid, &data).is_err() {
            return Ok(false);
        }
        offset += piece.size;
    }
    Ok(Fingerprint::of(&found).matches(path))
}

/// Returns the pieces of a file of `size` bytes. A single piece has its size from an unverified
/// directory entry, so `size` replaces it.
fn sized(pieces: &Arc<[Piece]>, size: u64) -> Arc<[Piece]> {
    match **pieces {
        [piece] if piece.size != size => Arc::from([Piece { size, ..piece }]),
        _ => Arc::clone(pieces),
    }
}

/// Returns whether different CIDs prove that the files differ.
fn are_comparable(one: &[Piece], other: &[Piece]) -> bool {
    let shape = |piece: &Piece| (piece.size, piece.cid.hash().code());
    bytes(one) != bytes(other) || one.iter().map(shape).eq(other.iter().map(shape))
}

fn bytes(pieces: &[Piece]) -> u64 {
    pieces.iter().map(|it| it.size).fold(0, u64::saturating_add)
}

fn target_of(link: &Path) -> Option<Vec<u8>> {
    name_bytes(fs::read_link(link).ok()?.as_os_str())
}
