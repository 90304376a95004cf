//! The output of a download. Data goes to `<output>.part`, never into files at the final path.
//!
//! | under the final name | files of the content |
//! |---|---|
//! | nothing, or a file to be overwritten | all are written in the `.part`, which then takes the name |
//! | a file, a link | it must match the content |
//! | a directory | existing ones must match; the others are written in the `.part` and moved in |
//!
//! This recognises content that was already fetched, a kill just after the rename, and a partly
//! deleted output, and it leaves unrelated files alone. A directory that has other entries and is
//! not known to belong to this content is extended only if the user asked to overwrite.
//!
//! An entry that the file system rejects is left out and reported (`LeftOut`); the rest is written.
//!
//! Nothing is ever written through a symbolic link from the content: links are created last, those
//! of a killed run are removed before resuming, and entries are moved only into real directories.

use std::collections::{BTreeMap, BTreeSet};
use std::fs::{self, File};
use std::io::{self, ErrorKind};
use std::path::{Path, PathBuf};
use std::sync::Arc;

use super::DownloadError;
use super::attributes::{Directories, apply_metadata, restrict_if_private};
use super::direct::Direct;
use super::fingerprint::{Exclusivity, Fingerprint};
use super::flusher::Flusher;
use super::free_space::check_free_space;
use super::guard::Guard;
use super::left_out::Reason;
use super::names::{ListingCache, list, may_be_changed, part_path};
use super::open_file::{OpenFile, WriteOutcome};
use super::part;
use super::single_block::SingleBlockFile;
use super::watch::Watch;
use crate::disk::Root;
use crate::disk::index::Op;
use crate::disk::record::FileRecord;
use crate::error::IoContext;
use crate::paths::under;
use crate::platform::{
    Lock, create_for_writing, lasting_identity, open_for_reading, open_for_writing,
};
use crate::unixfs::Node;
use crate::{DiskStore, MAX_BLOCK, Metadata, Stamp, StorageError};

/// Maximum number of files kept open.
const MAX_OPEN: usize = 32;

/// The existing entry at the output path that must be preserved.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum ExistingEntry {
    Nothing,
    /// A file or a link.
    File,
    Directory,
}

impl ExistingEntry {
    fn of(out: &Path, overwrite: bool) -> Result<Self, DownloadError> {
        let Ok(metadata) = out.symlink_metadata() else {
            return Ok(Self::Nothing);
        };
        // Check the target of a link too, as with `/dev/stdout`.
        let kind = fs::metadata(out).map_or(metadata.file_type(), |target| target.file_type());
        match metadata.is_dir() {
            true => Ok(Self::Directory),
            _ if !(kind.is_file() || kind.is_dir() || kind.is_symlink()) => {
                Err(DownloadError::NotAFile(out.to_owned()))
            }
            _ if !overwrite => Ok(Self::File),
            _ if kind.is_dir() => Err(DownloadError::OutputExists(out.to_owned())),
            _ => Ok(Self::Nothing),
        }
    }
}

/// The location of a file during the download.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Location {
    /// In the `.part`, created by this run: unwritten ranges read as zeroes.
    New,
    /// In the `.part`, from an earlier run.
    Resumed,
    /// Under the final name. It is compared and never written to.
    Final,
    /// Not written, because the entry is skipped.
    LeftOut,
}

#[derive(Debug)]
pub(super) struct OutFile {
    /// The path relative to the output; empty for a download of a single file.
    pub(super) path: PathBuf,
    /// Its id in the index.
    pub(super) id: u64,
    pub(super) location: Location,
    size: u64,
    pub(super) metadata: Metadata,
    /// Bytes that are still to be put or compared.
    remaining_bytes: u64,
    /// Whether the download has written bytes to it, instead of finding them already there.
    written: bool,
    /// Evidence that the download is the file's only writer.
    exclusivity: Exclusivity,
    /// The file's state when it was opened; once it is complete, the state that it must keep.
    pub(super) fingerprint: Option<Fingerprint>,
}

impl OutFile {
    pub(super) fn size(&self) -> u64 {
        self.size
    }

    /// Returns whether the file is still in the `.part`.
    pub(super) fn is_in_part(&self) -> bool {
        matches!(self.location, Location::New | Location::Resumed)
    }
}

#[derive(Debug)]
pub(super) struct Output {
    pub(super) out: PathBuf,
    pub(super) part: PathBuf,
    pub(super) overwrite: bool,
    pub(super) existing_entry: ExistingEntry,
    /// Whether the `.part` may hold what an earlier run wrote.
    pub(super) resumed: bool,
    /// Whether entries may be added to an existing output directory.
    pub(super) may_add: bool,
    /// The root that records this download in the index.
    record: Root,
    /// Whether `record` has been added to the index.
    recorded: bool,
    pub(super) files: Vec<OutFile>,
    pub(super) directories: Vec<PathBuf>,
    pub(super) attributes: Directories,
    pub(super) left_out: BTreeMap<PathBuf, Reason>,
    /// Entries that were skipped because no source has their blocks.
    pub(super) unavailable: BTreeSet<PathBuf>,
    /// Where files or links were overwritten.
    pub(super) replaced: Vec<PathBuf>,
    /// The files that an overwrite has left in place, because they equal the content.
    pub(super) equal: BTreeMap<PathBuf, Stamp>,
    /// Open files, most recently used first.
    pub(super) open: Vec<(u32, Arc<OpenFile>)>,
    /// Pending index changes, mostly removals of file records that are no longer valid.
    pub(super) pending_ops: Vec<Op>,
    /// Cached directory listings, which reveal name collisions.
    pub(super) listed: ListingCache,
    /// Detects, with inotify, other programs that open a file while it is written.
    watch: Watch,
    pub(super) guard: Arc<Guard>,
    pub(super) flusher: Arc<Flusher>,
    /// Whether the index has the `.part`'s *identity*: its inode number and creation time.
    pub(super) has_identity: bool,
    /// The parent directory, opened at the start so that a flush reports all later write errors.
    pub(super) disk: Option<File>,
    /// The lock that keeps other downloads out of the `.part`.
    pub(super) lock: Option<Lock>,
}

impl Output {
    /// Inspects the output path and checks that it is writable. `record` is the download's root;
    /// `recorded` is whether the index has it from an earlier run.
    pub(super) fn prepare(
        store: &DiskStore,
        record: Root,
        recorded: bool,
        overwrite: bool,
    ) -> Result<Self, DownloadError> {
        let out = record.path.clone();
        let part = part_path(&out);
        let existing_entry = ExistingEntry::of(&out, overwrite)?;
        let lock = part::lock_part(&part, &out)?;
        // An empty `.part` comes from a run that was killed before it could record it.
        let resumed = part.symlink_metadata().is_ok() && !part::is_empty(&part);
        let is_unknown = resumed && !(recorded && part::is_ours(store, &part)?);
        let others = match is_unknown || overwrite {
            true => store.other_downloads(&record.cid, &out)?,
            false => Vec::new(),
        };
        if is_unknown && !part::may_take_over(store, &record, &part, &others, overwrite)? {
            return Err(DownloadError::PartExists(part));
        }
        // The files in the `.part` are recorded afresh.
        let files = store.inner.index.files_at(&|it| it.starts_with(&part))?;
        let pending_ops = files
            .into_iter()
            .filter(|(_, file)| file.growing)
            .map(|(id, _)| Op::RemoveFile(id))
            .collect();
        let mut output = Self {
            guard: Arc::new(Guard::new(store, &record, &others)),
            disk: part.parent().and_then(|parent| File::open(parent).ok()),
            out,
            part,
            overwrite,
            existing_entry,
            resumed,
            may_add: recorded || overwrite,
            record,
            recorded,
            files: Vec::new(),
            directories: Vec::new(),
            attributes: Directories::default(),
            left_out: BTreeMap::new(),
            unavailable: BTreeSet::new(),
            replaced: Vec::new(),
            equal: BTreeMap::new(),
            open: Vec::new(),
            pending_ops,
            listed: ListingCache::default(),
            watch: Watch::new(),
            flusher: Arc::default(),
            has_identity: resumed && !is_unknown,
            lock,
        };
        if is_unknown {
            output.record(store)?;
        }
        store.forget_downloads(others)?;
        if resumed {
            output.guard.discard_links()?;
            return Ok(output);
        }
        if recorded {
            // The earlier `.part` is gone, so its identity is stale.
            store.commit(vec![Op::Part(output.part.clone(), None)])?;
        }
        if existing_entry == ExistingEntry::Nothing {
            open_for_writing(&output.part).doing("create", &output.part)?;
            if output.lock.is_none() {
                output.lock = part::lock_part(&output.part, &output.out)?;
            }
            output.record(store).inspect_err(|_| {
                // The first error is the one to report.
                let _ = output.guard.discard(&output.part);
            })?;
        }
        Ok(output)
    }

    /// Resets all file state, so that the files are examined again.
    pub(super) fn reset(&mut self) -> Result<(), StorageError> {
        self.open.clear();
        self.directories.clear();
        self.attributes = Directories::default();
        self.left_out.clear();
        self.unavailable.clear();
        self.listed = ListingCache::default();
        self.watch = Watch::new();
        self.resumed = self.part.symlink_metadata().is_ok();
        self.has_identity = self.resumed;
        if self.resumed {
            self.guard.discard_links()?;
        }
        let files = std::mem::take(&mut self.files).into_iter();
        self.pending_ops
            .extend(files.map(|file| Op::RemoveFile(file.id)));
        Ok(())
    }

    /// Records the download before any write, so that the `.part` is recognised after a kill.
    fn record(&mut self, store: &DiskStore) -> Result<(), StorageError> {
        let mut ops = Vec::new();
        if !std::mem::replace(&mut self.recorded, true) {
            ops.push(Op::Root(self.record.clone()));
        }
        self.record_identity();
        ops.append(&mut self.pending_ops);
        match ops.is_empty() {
            true => Ok(()),
            false => store.commit(ops),
        }
    }

    pub(super) fn make_directory(
        &mut self,
        subpath: PathBuf,
        metadata: Metadata,
        store: &DiskStore,
    ) -> Result<(), DownloadError> {
        if self.is_left_out(&subpath) {
            return Ok(());
        }
        let is_root = subpath.as_os_str().is_empty();
        let exists = DownloadError::OutputExists(self.out.clone());
        let path = under(&self.out, &subpath);
        match self.existing_entry {
            ExistingEntry::File => return Err(exists),
            // A directory never replaces a file.
            ExistingEntry::Nothing
                if is_root && path.symlink_metadata().is_ok() && !self.replaces_link(&path) =>
            {
                return Err(exists);
            }
            ExistingEntry::Directory => {
                // An earlier run may have left a file where this directory belongs.
                self.remove_other_kind(&subpath, true)?;
                match path.symlink_metadata() {
                    Err(error) if error.kind() != ErrorKind::NotFound => {
                        return self.refused(&subpath, "read", &path, error);
                    }
                    Err(_) if !self.may_add => return Err(exists),
                    Ok(found) if !found.is_dir() && !self.replaces_link(&path) => {
                        return self.leave_out(&subpath, Reason::Exists);
                    }
                    Ok(_) if !is_root && self.listed.is_collision(&path) => {
                        return self.leave_out(&subpath, Reason::SameName);
                    }
                    _ => {}
                }
            }
            ExistingEntry::Nothing => {
                let path = under(&self.part, &subpath);
                if is_root && path.is_file() {
                    // This placeholder only checked that the path is writable. Clear its identity
                    // first, so that a kill here cannot leave a stale one.
                    store.commit(vec![Op::Part(path.clone(), None)])?;
                    (self.has_identity, self.lock) = (false, None);
                    self.guard.discard(&path).doing("remove", &path)?;
                }
                self.remove_other_kind(&subpath, true)?;
                match fs::create_dir(&path) {
                    Ok(()) => {
                        restrict_if_private(&metadata, &path);
                        self.on_created(&path, &subpath)?;
                    }
                    Err(error) if error.kind() == ErrorKind::AlreadyExists => {
                        if !is_root && self.is_collision(&path) {
                            return self.leave_out(&subpath, Reason::SameName);
                        }
                    }
                    Err(error) => return self.refused(&subpath, "create", &path, error),
                }
            }
        }
        self.attributes.register(&subpath, metadata);
        self.directories.push(subpath);
        Ok(())
    }

    /// Registers a file. Files are numbered in order of registration.
    pub(super) fn register(&mut self, subpath: PathBuf, size: u64, metadata: Metadata) {
        self.files.push(OutFile {
            path: subpath,
            id: 0,
            location: Location::LeftOut,
            size,
            metadata,
            remaining_bytes: size,
            written: false,
            exclusivity: Exclusivity::Unknown,
            fingerprint: None,
        });
    }

    /// Creates or finds a registered file, and returns the index change for it.
    ///
    /// `node` is its root.
    pub(super) fn make_file(
        &mut self,
        number: u32,
        node: &Node,
        store: &DiskStore,
    ) -> Result<Option<Op>, DownloadError> {
        let OutFile { path, size, .. } = &self.files[number as usize];
        let subpath = path.clone();
        let size = *size;
        if self.is_left_out(&subpath) {
            return Ok(None);
        }
        let (file, path, location) = match self.find(&subpath, size)? {
            Some(Location::Final) => {
                let path = under(&self.out, &subpath);
                (
                    open_for_reading(&path).doing("open", &path)?,
                    path,
                    Location::Final,
                )
            }
            Some(_) => return Ok(None),
            None => {
                self.record(store)?;
                let Some((file, location)) = self.create(&subpath, node, size)? else {
                    return Ok(None);
                };
                let path = under(&self.part, &subpath);
                restrict_if_private(&self.files[number as usize].metadata, &path);
                (file, path, location)
            }
        };
        let fingerprint = Fingerprint::of(&file.metadata().doing("read", &path)?);
        self.files[number as usize].location = location;
        // A second handle for direct I/O, which bypasses the page cache.
        let direct = (location != Location::Final).then(|| Direct::open(&path, size));
        self.keep_open(number, file, path.clone(), direct.flatten());
        let is_whole = matches!(node, Node::File { data, .. } if data.len() as u64 == size);
        let exclusivity = match is_whole || location == Location::Final {
            true => Exclusivity::Certain,
            false => self
                .watch
                .begin(&path)
                .map_or(Exclusivity::Unknown, Exclusivity::Watched),
        };
        let id = store.inner.index.new_file();
        let file = &mut self.files[number as usize];
        (file.id, file.exclusivity, file.fingerprint) = (id, exclusivity, Some(fingerprint));
        if size == 0 {
            self.complete(number)?;
        }
        let record = match location {
            Location::Final => FileRecord::complete(path, fingerprint.stamp, None),
            _ => FileRecord::growing(path, size),
        };
        Ok(Some(Op::File(id, record)))
    }

    /// Adopts a registered file that is already written, and returns the index change for it.
    pub(super) fn adopt(
        &mut self,
        number: u32,
        single: SingleBlockFile,
        store: &DiskStore,
    ) -> Result<Op, DownloadError> {
        let id = store.inner.index.new_file();
        let path = under(&self.part, &single.subpath);
        let file = &mut self.files[number as usize];
        (file.id, file.location, file.remaining_bytes) = (id, Location::New, 0);
        file.fingerprint = Some(single.fingerprint);
        let size = file.size;
        self.on_created(&path, &single.subpath)?;
        if !single.keeps_mode {
            self.left_out
                .entry(single.subpath)
                .or_insert(Reason::Program);
        }
        Ok(Op::File(id, FileRecord::growing(path, size)))
    }

    /// Looks for a file under its final name. Returns `None` if it has to be created.
    fn find(&mut self, subpath: &Path, size: u64) -> Result<Option<Location>, DownloadError> {
        if self.existing_entry == ExistingEntry::Nothing {
            return Ok(None);
        }
        let path = under(&self.out, subpath);
        let why = match path.symlink_metadata() {
            Err(_) if self.may_add => return Ok(None),
            Err(_) => return Err(DownloadError::OutputExists(self.out.clone())),
            Ok(_) if self.listed.is_collision(&path) => Reason::SameName,
            Ok(found) if self.overwrite && (found.is_file() || found.is_symlink()) => {
                return Ok(None);
            }
            Ok(found) if found.is_file() && found.len() == size => {
                return Ok(Some(Location::Final));
            }
            Ok(_) => Reason::Exists,
        };
        self.leave_out(subpath, why)?;
        Ok(Some(Location::LeftOut))
    }

    /// Creates a file of its final size in the `.part`, or opens that of an earlier run.
    fn create(
        &mut self,
        subpath: &Path,
        node: &Node,
        size: u64,
    ) -> Result<Option<(File, Location)>, DownloadError> {
        let path = under(&self.part, subpath);
        let is_root = subpath.as_os_str().is_empty();
        self.remove_other_kind(subpath, false)?;
        if self.existing_entry == ExistingEntry::Directory
            && let Some(Err(error)) = path.parent().map(fs::create_dir_all)
        {
            return self.refused(subpath, "create", &path, error).map(|()| None);
        }
        let (file, location) = match create_for_writing(&path) {
            Ok(file) => (file, Location::New),
            Err(error) if error.kind() == ErrorKind::AlreadyExists => {
                if !is_root && self.is_collision(&path) {
                    return self.leave_out(subpath, Reason::SameName).map(|()| None);
                }
                let location = if self.resumed {
                    self.guard.resume(&path, size).doing("keep", &path)?;
                    Location::Resumed
                } else {
                    Location::New
                };
                (open_for_writing(&path).doing("open", &path)?, location)
            }
            Err(error) => return self.refused(subpath, "create", &path, error).map(|()| None),
        };
        if size > MAX_BLOCK as u64 {
            check_free_space(&file, &path, size, node)?;
        }
        // Windows may update the time of a change on closing, which alters the fingerprint.
        let is_sized = cfg!(windows) && file.metadata().is_ok_and(|found| found.len() == size);
        if !is_sized && let Err(error) = file.set_len(size) {
            return self.refused(subpath, "write", &path, error).map(|()| None);
        }
        if location == Location::New {
            self.on_created(&path, subpath)?;
        }
        Ok((!self.left_out.contains_key(subpath)).then_some((file, location)))
    }

    /// Queues the identity that distinguishes the `.part` from a later entry of the same name.
    fn record_identity(&mut self) {
        if !self.has_identity
            && let Some(identity) = lasting_identity(&self.part)
        {
            self.has_identity = true;
            self.pending_ops
                .push(Op::Part(self.part.clone(), Some(identity)));
        }
    }

    /// Records a new entry at `path`, and leaves it out if the file system altered its name.
    fn on_created(&mut self, path: &Path, subpath: &Path) -> Result<(), DownloadError> {
        if self.lock.is_none() && path == self.part {
            self.lock = part::lock_part(path, &self.out)?;
        }
        self.record_identity();
        self.listed.add(path);
        let (Some(parent), Some(name)) = (path.parent(), path.file_name()) else {
            return Ok(());
        };
        if may_be_changed(name) && !list(parent).contains(name) {
            self.leave_out(subpath, Reason::Name)?;
        }
        Ok(())
    }

    /// Returns whether an entry in the `.part` is a name collision. In a fresh run it always is.
    fn is_collision(&mut self, path: &Path) -> bool {
        !self.resumed || self.listed.is_collision(path)
    }

    /// Returns the open file with this number, unless it is left out.
    pub(super) fn file(&mut self, number: u32) -> Result<Option<Arc<OpenFile>>, StorageError> {
        if let Some(at) = self.open.iter().position(|(open, _)| *open == number) {
            self.open[..=at].rotate_right(1);
            return Ok(Some(Arc::clone(&self.open[0].1)));
        }
        let file = &self.files[number as usize];
        let Some(path) = self.path_of(file) else {
            return Ok(None);
        };
        let size = file.size;
        // A complete file needs no writes, and may be read-only by now.
        let is_written_to = file.location != Location::Final && file.remaining_bytes > 0;
        let open = || match is_written_to {
            false => open_for_reading(&path).map(|file| (file, None)),
            true => open_for_writing(&path).map(|file| (file, Direct::open(&path, size))),
        };
        let is_gone = is_written_to && path.symlink_metadata().is_err();
        let opened = match file.exclusivity {
            Exclusivity::Watched(descriptor) => self.watch.ignoring(descriptor, open),
            _ => open(),
        };
        let (open, direct) = opened.doing("open", &path)?;
        if is_gone {
            // Another program removed the file. The final check detects the lost blocks.
            open.set_len(size).doing("write", &path)?;
            self.files[number as usize].exclusivity = Exclusivity::Unknown;
        }
        Ok(Some(self.keep_open(number, open, path, direct)))
    }

    fn keep_open(
        &mut self,
        number: u32,
        file: File,
        path: PathBuf,
        direct: Option<Direct>,
    ) -> Arc<OpenFile> {
        let file = Arc::new(OpenFile {
            file,
            path,
            location: self.files[number as usize].location,
            guard: Arc::clone(&self.guard),
            flusher: Arc::clone(&self.flusher),
            direct,
        });
        self.open.truncate(MAX_OPEN - 1);
        self.open.insert(0, (number, Arc::clone(&file)));
        file
    }

    pub(super) fn path_of(&self, file: &OutFile) -> Option<PathBuf> {
        match file.location {
            Location::New | Location::Resumed => Some(under(&self.part, &file.path)),
            Location::Final => Some(under(&self.out, &file.path)),
            Location::LeftOut => None,
        }
    }

    /// Records the outcome of putting `bytes` more bytes into a file.
    pub(super) fn placed(
        &mut self,
        number: u32,
        bytes: usize,
        put: WriteOutcome,
    ) -> Result<(), DownloadError> {
        let file = &mut self.files[number as usize];
        if put == WriteOutcome::Differs {
            file.location = Location::LeftOut;
            self.pending_ops.push(Op::RemoveFile(file.id));
            let path = file.path.clone();
            return self.leave_out(&path, Reason::Exists);
        }
        file.written |= put == WriteOutcome::Written;
        file.remaining_bytes = file.remaining_bytes.saturating_sub(bytes as u64);
        if file.remaining_bytes == 0 && file.location != Location::LeftOut {
            self.complete(number)?;
        }
        Ok(())
    }

    /// Applies metadata to a file whose bytes are all in place, and fingerprints it.
    fn complete(&mut self, number: u32) -> Result<(), DownloadError> {
        let Some(open) = self.file(number)? else {
            return Ok(());
        };
        let file = &mut self.files[number as usize];
        let snapshot = || -> Result<Fingerprint, StorageError> {
            Ok(Fingerprint::of(
                &open.file.metadata().doing("read", &open.path)?,
            ))
        };
        let now = snapshot()?;
        let is_only_writer = match std::mem::replace(&mut file.exclusivity, Exclusivity::Unknown) {
            Exclusivity::Watched(descriptor) => self.watch.end(descriptor),
            exclusivity => exclusivity == Exclusivity::Certain,
        };
        let is_verified =
            (is_only_writer && file.written) || (!file.written && file.fingerprint == Some(now));
        if file.location == Location::Final {
            file.metadata.modified = None;
        }
        let keeps_mode = apply_metadata(&file.metadata, &open.file);
        file.fingerprint = is_verified.then_some(snapshot()?);
        if !keeps_mode {
            let path = file.path.clone();
            self.left_out.insert(path, Reason::Program);
        }
        Ok(())
    }

    /// Whether an entry, or a directory that it is in, is left out.
    pub(super) fn is_left_out(&self, subpath: &Path) -> bool {
        !self.left_out.is_empty()
            && subpath.ancestors().any(|path| {
                self.left_out
                    .get(path)
                    .is_some_and(|why| *why != Reason::Program)
            })
    }

    /// Leaves out an entry. Fails if it is the root.
    pub(super) fn leave_out(&mut self, subpath: &Path, why: Reason) -> Result<(), DownloadError> {
        if subpath.as_os_str().is_empty() {
            return Err(DownloadError::OutputExists(self.out.clone()));
        }
        self.left_out.insert(subpath.to_owned(), why);
        Ok(())
    }

    /// Handles an I/O error: leaves the entry out if only it is affected, and fails otherwise.
    pub(super) fn refused(
        &mut self,
        subpath: &Path,
        doing: &'static str,
        path: &Path,
        error: io::Error,
    ) -> Result<(), DownloadError> {
        let why = match error.kind() {
            // Some file systems report an invalid name as not found.
            ErrorKind::NotFound if path.parent().is_some_and(Path::is_dir) => Some(Reason::Name),
            _ => Reason::of(&error),
        };
        match why {
            Some(why) if !subpath.as_os_str().is_empty() => self.leave_out(subpath, why),
            _ => Err(StorageError::new(doing, path, error).into()),
        }
    }
}
