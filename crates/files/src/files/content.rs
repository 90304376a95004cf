//! Operations on the contents of the stores.

use std::path::{Path, PathBuf};

use peerglass_store::update::{Bin, Mark, Records};

use super::{Files, push_to};
use crate::bins::{self, Binned, Undone};
use crate::copies::{Cleaned, Stored, dispatch};
use crate::error::{Code, Error, While};
use crate::limits::{Quota, Usage};
use crate::options::get::GetOptions;
use crate::output_paths::absolute;
use crate::raw_path::RawPath;
use crate::repair::outcome::Repair;
use crate::repair::passes::{OnRepair, repair};
use crate::report::Emit;
use crate::requests::Request;
use crate::retrieval::{Retrieved, retrieve};
use crate::saved::warn_if_unreadable;
use crate::share::plan::explain_old_daemon;
use crate::stores::Stores;
use crate::stores::entry::{Entry, EntryKind};
use crate::stores::remove::{Collection, remove};
use crate::text::name;
use crate::verify::{Verified, verify};

impl Files {
    /// Lists shares, downloads and copies.
    ///
    /// # Errors
    ///
    /// Fails if a store cannot be read.
    pub async fn list(&self) -> Result<Vec<Entry>, Error> {
        let (entries, outcome) = self.blocking(Self::list_readable).await?;
        outcome.map(|()| entries)
    }

    /// Ends the shares and kept downloads with a path or CID, and returns them. Only an unfinished
    /// download is deleted.
    ///
    /// # Errors
    ///
    /// Fails with [`NotFound`](crate::ErrorKind::NotFound) if there is no such share.
    pub async fn unshare(&self, what: impl AsRef<Path>) -> Result<Vec<Entry>, Error> {
        self.remove(Collection::Shares, what.as_ref().to_owned())
            .await
    }

    /// Keeps a private copy of `path` in the store, optionally with `parity` such as `32+4`.
    ///
    /// # Errors
    ///
    /// Fails if `path` cannot be read or the quota would be exceeded.
    pub async fn store(
        &self,
        path: impl AsRef<Path>,
        parity: Option<&str>,
    ) -> Result<Stored, Error> {
        let request = Request::Store(RawPath::absolute(path.as_ref()), parity.map(str::to_owned));
        self.blocking(move |files| dispatch(&files.dir, &request))
            .await
    }

    /// Writes the content with a name or CID from the store to `target`.
    ///
    /// # Errors
    ///
    /// Fails if the name is unknown or ambiguous, too many blocks are lost, or other content is in
    /// the way.
    pub async fn retrieve(
        &self,
        what: impl AsRef<Path>,
        target: impl AsRef<Path>,
        options: GetOptions,
    ) -> Result<Retrieved, Error> {
        if options.update || !options.only.is_empty() {
            let why = "only `get` updates and takes patterns: name one path in the copy instead";
            return Err(Error::new(Code::Usage, "retrieve", why));
        }
        let what = what.as_ref().to_owned();
        let target = target.as_ref().to_owned();
        self.blocking(move |files| retrieve(&files.dir, &what, &target, options.overwrite))
            .await
    }

    /// Deletes the copy with a name or CID, and returns it.
    ///
    /// # Errors
    ///
    /// Fails if the name is unknown or ambiguous.
    pub async fn discard(&self, what: impl AsRef<Path>) -> Result<Vec<Entry>, Error> {
        self.remove(Collection::Copies, what.as_ref().to_owned())
            .await
    }

    /// Puts the file or directory `copy` back as it was before the last update or overwrite, except
    /// for what was edited since. Each further call goes back one more. A kept download stays at
    /// that version until the next one is published. If the last change went to the bin of a part
    /// of the copy, the result has the path of that part.
    ///
    /// # Errors
    ///
    /// Fails with [`NotFound`](crate::ErrorKind::NotFound) if there is nothing to undo.
    pub async fn undo(&self, copy: impl AsRef<Path>) -> Result<Undone, Error> {
        let copy = copy.as_ref();
        let copy = absolute(copy).blaming_input(|| format!("undo a change of {}", name(copy)))?;
        let undo = move |files: &Files| {
            let part = Records::new(files.dir.path()).last_changed_part(&copy);
            dispatch(
                &files.dir,
                &Request::Undo(RawPath::of(&part.unwrap_or(copy))),
            )
        };
        let undone = self.blocking(undo).await;
        undone.map_err(|why| explain_old_daemon(why, "undo"))
    }

    /// Deletes the bin of `copy` for good, including the user's own files. Returns what it held.
    ///
    /// # Errors
    ///
    /// Fails with [`NotFound`](crate::ErrorKind::NotFound) if `copy` has no bin. Also fails, and
    /// deletes nothing, if `copy` was just moved to the path of another copy that has a bin.
    pub async fn empty_bin(&self, copy: impl AsRef<Path>) -> Result<Binned, Error> {
        let copy = copy.as_ref().to_owned();
        self.blocking(move |files| bins::empty(&files.dir, &copy))
            .await
    }

    /// Removes the blocks that no share or copy needs, and the expired files in bins.
    ///
    /// # Errors
    ///
    /// Fails if the store cannot be changed.
    pub async fn clean(&self) -> Result<Cleaned, Error> {
        self.blocking(|files| dispatch(&files.dir, &Request::Clean))
            .await
    }

    /// Reads the content with these paths, names or CIDs, or all content if `what` is empty, and
    /// compares it with its hashes. Corruption is a result, not an error.
    ///
    /// # Errors
    ///
    /// Fails if a name is unknown or a store cannot be read.
    pub async fn verify(&self, what: &[PathBuf]) -> Result<Vec<Verified>, Error> {
        let what = what.to_vec();
        self.blocking(move |files| {
            let mut all = Vec::new();
            files.verify_each(&what, &mut push_to(&mut all))?;
            Ok(all)
        })
        .await
    }

    /// Repairs the content with these paths, names or CIDs from parity, then from peers. If `what`
    /// is empty, it repairs all corruption and leaves modified or deleted files alone. What cannot
    /// be repaired is a result with [`RepairState::Lost`](crate::RepairState::Lost).
    ///
    /// # Errors
    ///
    /// Fails if a name is unknown or a store cannot be read.
    pub async fn repair(&self, what: &[PathBuf]) -> Result<Vec<Repair>, Error> {
        let mut all = Vec::new();
        self.repair_each(what, &mut |one| all.push(one)).await?;
        Ok(all)
    }

    async fn remove(&self, collection: Collection, what: PathBuf) -> Result<Vec<Entry>, Error> {
        self.blocking(move |files| {
            let mut all = Vec::new();
            files.remove_each(collection, &[what], &mut push_to(&mut all))?;
            Ok(all)
        })
        .await
    }
}

impl Files {
    /// As [`Files::list`], but keeps the entries of the other stores if one cannot be read.
    pub(crate) fn list_readable(&self) -> Result<(Vec<Entry>, Result<(), Error>), Error> {
        warn_if_unreadable(self.dir.path(), &self.dir.reporter);
        Ok(Stores::open(&self.dir, Collection::Shares)?.list())
    }

    /// As [`Files::unshare`] or [`Files::discard`].
    pub(crate) fn remove_each(
        &self,
        from: Collection,
        what: &[PathBuf],
        emit: Emit<'_, Entry>,
    ) -> Result<(), Error> {
        let records = Records::new(self.dir.path());
        remove(&self.dir, from, what, &mut |entry: Entry| {
            // An unfinished download may have held files of the user's.
            if entry.kind != EntryKind::Copied {
                let bin = Bin::of(entry.path.as_ref());
                bins::report_rescues(&bin, Mark::default(), &records, &self.dir.reporter);
            }
            emit(entry)
        })
    }

    /// As [`Files::verify`].
    pub(crate) fn verify_each(
        &self,
        what: &[PathBuf],
        emit: Emit<'_, Verified>,
    ) -> Result<(), Error> {
        verify(&self.dir, what, emit)
    }

    /// As [`Files::repair`].
    pub(crate) async fn repair_each(
        &self,
        what: &[PathBuf],
        report: OnRepair<'_>,
    ) -> Result<(), Error> {
        let (files, _guard) = self.operation()?;
        repair(&files.dir, &self.launcher, what, report).await
    }

    /// Sets the quota if one is given, and returns the usage.
    pub(crate) fn quota(&self, quota: Option<Quota>) -> Result<Usage, Error> {
        dispatch(&self.dir, &Request::Quota(quota))
    }
}
