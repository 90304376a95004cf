//! [`Records`]: the download records of a data directory.
//!
//! Each is a file named by the hash of its destination's path, so a download contains nothing but
//! the content.

use std::collections::BTreeMap;
use std::fs;
use std::io::ErrorKind;
use std::path::{Path, PathBuf};
use std::time::SystemTime;

use data_encoding::HEXLOWER;

use super::away::is_set_aside;
use super::expiry::expire;
use super::record::Record;
use super::record_format::Header;
use crate::displace::Bin;
use crate::fields::path_bytes;
use crate::own::{RECORDS, STAGING};
use crate::paths::{
    folders_above, hidden_beside, resolved, under, with_resolved_parent, with_suffix,
};
use crate::platform::{lasting_identity, rename_new};
use crate::{Cid, HashKind, StorageError, private};

/// The extension of an empty record that only locates a bin.
const BIN_ONLY: &str = "bin";

/// The records of a data directory.
#[derive(Clone, Debug)]
pub struct Records(PathBuf);

impl Records {
    /// Returns the records in the data directory `dir`.
    #[must_use]
    pub fn new(dir: &Path) -> Self {
        Self(dir.join(RECORDS))
    }

    /// Returns whether something was downloaded to `out`, or was moved there on its disk.
    #[must_use]
    pub fn has(&self, out: &Path) -> bool {
        self.empty(out).file.exists() || self.moved_to(out, &self.headers()).is_some()
    }

    /// Returns the record of `out`. One that is missing, damaged or of a later version is empty,
    /// which makes an update keep every file.
    #[must_use]
    pub fn load(&self, out: &Path) -> Record {
        let read = Record::read(self.empty(out).file);
        read.unwrap_or_else(|| self.empty(out))
    }

    /// As [`Records::load`], for a command that changes `out`. A copy may have been moved there,
    /// and the earlier one may be [away](super::away).
    #[must_use]
    pub fn claim(&self, out: &Path) -> Record {
        self.follow(out);
        self.follow_renames(Header::read(self.empty(out).file));
        self.hand_over(self.load(out))
    }

    /// Brings the bin of a copy that was moved to `out` there. Returns whether it has taken the
    /// place of the bin of another copy.
    #[must_use]
    pub fn claim_bin(&self, out: &Path) -> bool {
        let bin = || lasting_identity(&Bin::of(out).directory()?);
        let before = bin();
        self.follow(out);
        before.is_some() && before != bin()
    }

    /// If a copy was moved to `out` or to a folder above it, moves its record and bin there too.
    pub(super) fn follow(&self, out: &Path) {
        let mut headers = self.headers();
        let out = self.empty(out).destination;
        let mut copies = folders_above(&out);
        copies.retain(|folder| {
            let identity = lasting_identity(folder);
            identity.is_some() && headers.iter().any(|it| it.identity == identity)
        });
        // The outer copy comes first, because the bin of an inner one has moved with it.
        for out in copies.iter().rev().chain([&out]) {
            let mut moved = self.moved_to(out, &headers);
            if moved.as_ref().is_some_and(|it| it.destination != *out)
                && let earlier = self.load(out)
                && !earlier.is_empty()
            {
                // Another copy was here, and will take its record and bin to wherever it is now.
                let unused = self.unused_beside(&earlier.destination);
                self.relocate(earlier, &unused, &headers);
                headers = self.headers();
                // The record may be of a part of that copy, and so has just moved.
                moved = self.moved_to(out, &headers);
            }
            match moved {
                Some(moved) if is_set_aside(&moved.file) => self.bring_back(moved, out),
                Some(moved) => self.relocate(moved, out, &headers),
                None => continue,
            }
            headers = self.headers();
        }
    }

    /// Follows those of the `copies` that are gone because they, or a folder above them, have
    /// another name. Their records would otherwise be lost before the next command for them.
    fn follow_renames(&self, copies: impl IntoIterator<Item = Header>) {
        // The identities, by the directory with the renamed entry and the subpath in that entry.
        let mut gone = BTreeMap::<_, Vec<_>>::new();
        for copy in copies {
            let is_missing = |it: &&Path| it.symlink_metadata().is_err();
            if let Some(renamed) = copy.destination.ancestors().take_while(is_missing).last()
                && let Ok(subpath) = copy.destination.strip_prefix(renamed)
                && let Some(identity) = copy.identity
            {
                let place = [private::parent(renamed), subpath].map(Path::to_owned);
                gone.entry(place).or_default().push(identity);
            }
        }
        for ([directory, subpath], identities) in gone {
            let entries = fs::read_dir(directory).into_iter().flatten().flatten();
            let paths = entries.map(|it| under(&it.path(), &subpath));
            let is_copy =
                |path: &PathBuf| lasting_identity(path).is_some_and(|it| identities.contains(&it));
            for path in Vec::from_iter(paths.filter(is_copy)) {
                self.follow(&path);
            }
        }
    }

    /// Returns the version that was last delivered to the copy at `out`. Unless that has just
    /// returned, only the header of its record is read.
    #[must_use]
    pub fn version(&self, out: &Path) -> Option<Cid> {
        let here = self.empty(out);
        let (last, identity) = (Header::read(here.file), lasting_identity(&here.destination));
        let is_other = last.as_ref().is_none_or(|it| it.identity != identity);
        let returned = identity.filter(|_| is_other).map(|it| self.aside(&it));
        match returned.and_then(Record::read) {
            Some(returned) if self.fits(&returned, &here.destination) => returned.root,
            _ => last?.root,
        }
    }

    /// Makes `bin` known to [`Records::prune`], although its copy may be no download.
    pub fn add_bin(&self, bin: &Bin) -> Result<(), StorageError> {
        let mut record = self.empty(bin.copy());
        record.file.set_extension(BIN_ONLY);
        record.save()
    }

    /// Expires the bins of all destinations at the time `now`, and returns those that still hold
    /// files. Removes the other records of destinations that were deleted. A destination whose
    /// parent is missing or empty may be on an unmounted disk, and keeps its record.
    pub fn prune(&self, now: SystemTime) -> Vec<Bin> {
        let is_gone = |path: &Path| {
            let error = path.symlink_metadata().err();
            error.is_some_and(|it| it.kind() == ErrorKind::NotFound)
                && fs::read_dir(private::parent(path)).is_ok_and(|mut all| all.next().is_some())
        };
        self.follow_renames(self.headers());
        let mut bins = BTreeMap::new();
        for record in self.headers().iter().filter_map(Header::load) {
            let bin = Bin::of(&record.destination);
            expire(&bin, now);
            if bin.size().0 > 0 {
                bins.insert(bin.copy().to_owned(), bin);
            } else if is_gone(&record.destination) {
                // A leftover is harmless.
                let _ = fs::remove_file(record.file);
            }
        }
        bins.into_values().collect()
    }

    /// Returns the record of the copy that has left its path, and is now at `out`.
    fn moved_to(&self, out: &Path, headers: &[Header]) -> Option<Record> {
        let here = self.empty(out);
        let identity = Some(lasting_identity(&here.destination)?);
        let same = headers.iter().filter(|it| it.identity == identity);
        if same.clone().any(|it| it.file == here.file) {
            return None;
        }
        let gone = same.filter(|it| {
            it.destination == here.destination || lasting_identity(&it.destination) != identity
        });
        // A record that was set aside for a download that failed may be outdated.
        let gone = gone.filter_map(Header::load);
        let gone = gone.filter(|it| !is_set_aside(&it.file) || self.fits(it, &here.destination));
        match gone.min_by_key(|it| is_set_aside(&it.file)) {
            None if !here.file.exists() => {
                misfiled(&here.destination, headers).max_by_key(Record::saved_at)
            }
            moved => moved,
        }
    }

    fn unused_beside(&self, path: &Path) -> PathBuf {
        let mut unused = path.to_owned();
        while unused.exists() || self.has(&unused) || Bin::of(&unused).directory().is_some() {
            unused = with_suffix(&unused, "~");
        }
        unused
    }

    /// Moves the record `old` to `out`, with its bin and the records of the copies inside it.
    fn relocate(&self, old: Record, out: &Path, headers: &[Header]) {
        let old_bin = Bin::of(&old.destination);
        for part in headers.iter().filter(|it| !is_set_aside(&it.file)) {
            if let Ok(subpath) = part.destination.strip_prefix(&old.destination)
                && subpath.parent().is_some()
                // A new download may have taken its place.
                && (part.identity.is_none() || part.identity != lasting_identity(&part.destination))
                && let Some(record) = part.load()
            {
                self.refile(record, &out.join(subpath));
            }
        }
        self.refile(old, out);
        // An interrupted update resumes there, and nothing else would remove its files.
        let [from, to] = [old_bin.copy(), out].map(|it| hidden_beside(it, STAGING));
        let _ = rename_new(&from, &to);
        if !old_bin.move_to(&Bin::of(out)) {
            let _ = self.add_bin(&old_bin);
        }
    }

    pub(super) fn refile(&self, old: Record, out: &Path) {
        let (old_file, saved_at) = (old.file.clone(), old.saved_at());
        let Record {
            file, destination, ..
        } = self.empty(out);
        let extension = old_file.extension().filter(|it| *it == BIN_ONLY);
        let new = Record {
            file: file.with_extension(extension.unwrap_or_default()),
            destination,
            ..old
        };
        // An old record that stayed would be outdated when the copy is moved back.
        if new.save_at(&new.file, saved_at).is_ok() {
            let _ = fs::remove_file(old_file);
        }
    }

    pub(super) fn headers(&self) -> Vec<Header> {
        let files = fs::read_dir(&self.0).into_iter().flatten().flatten();
        files.filter_map(|it| Header::read(it.path())).collect()
    }

    fn empty(&self, out: &Path) -> Record {
        // As for the bin, `link/` stands for the copy that the link leads to.
        let destination = with_resolved_parent(Bin::of(out).copy());
        Record {
            file: self.file_for(&path_bytes(&destination)),
            destination,
            ..Record::default()
        }
    }

    pub(super) fn file_for(&self, key: &[u8]) -> PathBuf {
        let hash = HashKind::Blake3.digest(key);
        self.0.join(HEXLOWER.encode(&hash[..16]))
    }
}

/// Returns the records that version 0.1.4 has filed under another path to `copy`, such as
/// `copy/week/..` or `link/`. They have no identity.
pub(super) fn misfiled(copy: &Path, headers: &[Header]) -> impl Iterator<Item = Record> {
    let is_misfiled = move |it: &&Header| {
        it.identity.is_none() && it.destination != copy && resolved(&it.destination) == copy
    };
    let records = headers.iter().filter(is_misfiled).filter_map(Header::load);
    // The path may have been another copy before it became a link.
    records.filter(|it| it.unchanged_files(copy).next().is_some())
}
