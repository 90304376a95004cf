//! Removing shares and copies from every store of a data directory.
//!
//! The store's `give_up` abandons unfinished downloads, and `give_up_copies` unfinished repairs.

use std::path::{Path, PathBuf};
use std::time::{Duration, Instant};

use peerglass_core::plain::one_line;
use peerglass_store::disk::{Root, RootKind};
use peerglass_store::update::is_staged_for;
use peerglass_store::{DiskStore, DownloadError, StorageError, parse_cid};

use super::entry::{Entry, EntryKind};
use super::{Store, Stores, check_unambiguous, locate, merge};
use crate::data_dir::DataDir;
use crate::error::{Code, Error, While};
use crate::hint::Hint;
use crate::output_paths::is_same_path;
use crate::raw_path::RawPath;
use crate::report::Emit;
use crate::requests::Request;
use crate::saved::{Contents, Saved};
use crate::text::name;

/// The timeout for a cancelled download to release its target.
const RELEASE_WAIT: Duration = Duration::from_secs(5);

/// The entries among which a name is looked up. Ending a share never deletes a copy.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Collection {
    /// Shares and downloads.
    Shares,
    /// Stored copies.
    Copies,
}

/// Removes each of `what` from all stores, and emits the removed entries.
pub(crate) fn remove(
    dir: &DataDir,
    collection: Collection,
    what: &[PathBuf],
    emit: Emit<'_, Entry>,
) -> Result<(), Error> {
    let stores = Stores::open(dir, collection)?;
    let removed = what
        .iter()
        .try_for_each(|one| remove_one(dir, &stores, collection, one, emit));
    // Collect garbage even after a failure, because some entries may have been removed before it.
    stores.collect()?;
    removed
}

fn remove_one(
    dir: &DataDir,
    stores: &Stores,
    collection: Collection,
    what: &Path,
    emit: Emit<'_, Entry>,
) -> Result<(), Error> {
    let (gone, outcome) = stores.remove(collection, what);
    gone.iter().cloned().try_for_each(emit)?;
    let has_failed = outcome
        .as_ref()
        .is_err_and(|why| why.code() != Code::NotFound);
    if collection == Collection::Copies || has_failed {
        return outcome;
    }
    let Some(share) = stores.covering(what, &gone) else {
        return outcome;
    };
    let what = name(what);
    let unshare = Hint::new("unshare").arg(&share);
    let share = one_line(&share);
    if gone.is_empty() {
        let why = format!("the share {share} has it, unless it is excluded: `{unshare}` ends that");
        return Err(Error::new(
            Code::NotFound,
            format!("unshare {what} alone"),
            why,
        ));
    }
    dir.reporter.warn(format_args!(
        "{what} is still available through the share {share}, unless that excludes it: \
         `{unshare}` ends that share"
    ));
    Ok(())
}

impl Stores {
    /// Removes `what` from every store. Returns what was removed, and an error if a store could not
    /// be asked or none had it.
    fn remove(&self, collection: Collection, what: &Path) -> (Vec<Entry>, Result<(), Error>) {
        let mut gone = Vec::new();
        let mut outcome = Ok(());
        let mut not_found = Ok(());
        for store in &self.0 {
            let removed = match store {
                Store::Missing => collection.remove(None, what),
                Store::Open(store) if collection == Collection::Shares => {
                    unshare(store, &Saved::new(store.dir()), what)
                }
                Store::Open(store) => collection.remove(Some(store), what),
                Store::Served(dir) => dir.query(&collection.request(locate(what))),
            };
            match removed {
                Ok(removed) => removed.into_iter().for_each(|new| merge(&mut gone, new)),
                Err(failure) if failure.code() == Code::NotFound => {
                    not_found = not_found.and(Err(failure))
                }
                Err(failure) => outcome = outcome.and(Err(failure)),
            }
        }
        if gone.is_empty() {
            outcome = outcome.and(not_found);
        }
        (gone, outcome)
    }

    /// Returns the path of a share through which `what`, or the content of `gone`, is available.
    fn covering(&self, what: &Path, gone: &[Entry]) -> Option<String> {
        let location = what.canonicalize().ok();
        let covers = |share: &Entry| {
            let folder = Path::new(&share.path).canonicalize().ok();
            let both = location.as_ref().zip(folder);
            both.is_some_and(|(location, folder)| location.starts_with(folder))
                || gone.iter().any(|gone| gone.cid == share.cid)
        };
        let mut shares = self.list().0.into_iter();
        let is_share =
            |entry: &Entry| ![EntryKind::Copied, EntryKind::Unfinished].contains(&entry.kind);
        let found = shares.find(|share| is_share(share) && covers(share));
        found.map(|share| share.path)
    }

    /// Removes the blocks and listings that no share or copy needs. A running process does that
    /// itself.
    fn collect(&self) -> Result<(), Error> {
        for store in &self.0 {
            if let Store::Open(store) = store {
                if let Ok(roots) = store.roots() {
                    // A later share of the same content could inherit a listing. If this fails, as
                    // on a full disk, the next daemon does it.
                    let saved = Saved::new(store.dir());
                    let _ = saved.edit_blocking(|it| it.remove_ended_shares(&roots));
                }
                let collected = store.collect();
                collected.while_doing(|| "remove its index entry".to_owned())?;
            }
        }
        Ok(())
    }
}

impl Collection {
    fn request(self, what: RawPath) -> Request {
        match self {
            Collection::Shares => Request::Unshare(what),
            Collection::Copies => Request::Discard(what),
        }
    }

    /// Removes the entries with this path, name or CID.
    pub(crate) fn remove(
        self,
        store: Option<&DiskStore>,
        what: &Path,
    ) -> Result<Vec<Entry>, Error> {
        let doing = || match self {
            Collection::Shares => format!("unshare {}", name(what)),
            Collection::Copies => format!("discard {}", name(what)),
        };
        let copies = match store {
            Some(store) => copies_named(store, what).while_doing(doing)?,
            None => Vec::new(),
        };
        let gone = match (self, store) {
            (_, None) => Vec::new(),
            (Collection::Shares, Some(store)) => end_share(store, what).while_doing(doing)?,
            (Collection::Copies, Some(store)) => {
                check_unambiguous(copies.iter(), doing)?;
                store
                    .unshare_if(|root| copies.contains(root))
                    .while_doing(doing)?
            }
        };
        if gone.is_empty() {
            let why = match (self, copies.first()) {
                (Collection::Shares, Some(copy)) => {
                    let discard = Hint::new("discard").arg(copy.cid.to_string());
                    format!(
                        "it is not shared. There is a copy of that name: `{discard}` removes it"
                    )
                }
                (Collection::Shares, None) => {
                    "it is not shared: `peerglass list` shows what is".into()
                }
                (Collection::Copies, _) => {
                    "there is no such copy: `peerglass list` shows what is kept".into()
                }
            };
            return Err(Error::new(Code::NotFound, doing(), why));
        }
        Ok(gone.iter().map(|root| Entry::of(root, None)).collect())
    }
}

/// Ends the shares and downloads with this path or CID, and removes their records of kept
/// downloads. Their tasks must have ended.
pub(crate) fn unshare(store: &DiskStore, saved: &Saved, what: &Path) -> Result<Vec<Entry>, Error> {
    let end = |saved: &mut Contents| {
        let ended = saved
            .downloads
            .extract_if(.., |_, it| it.is_identified_by(what));
        Vec::from_iter(ended.map(|(_, record)| record))
    };
    // An unreadable state file must not prevent a share from ending.
    let kept = match saved.read() {
        Ok(_) => saved.edit_blocking(end)?,
        Err(_) => Vec::new(),
    };
    let mut gone = Vec::new();
    for record in kept {
        let ended = end_download(store, &record.target())?;
        let entry = ended.first().map(|root| Entry::of(root, None));
        let mut entry = entry.unwrap_or_else(|| Entry::of_kept(record.describe()));
        // The store has no root for a copy that was undone, but its files stay.
        if ended.is_empty() && record.arrived.is_some() {
            entry.kind = EntryKind::Downloaded;
        }
        let kept = Some(record.describe());
        gone.push(Entry { kept, ..entry });
    }
    match Collection::Shares.remove(Some(store), what) {
        Err(why) if why.code() == Code::NotFound && !gone.is_empty() => Ok(gone),
        others => Ok([gone, others?].concat()),
    }
}

/// Ends the download at `target`. One that was just cancelled releases it in the background.
fn end_download(store: &DiskStore, target: &Path) -> Result<Vec<Root>, Error> {
    let began = Instant::now();
    let end = || {
        for root in store.give_up(|root| is_staged_for(&root.path, target))? {
            // The directory stays if it is not empty.
            let _ = root.path.parent().map(std::fs::remove_dir);
        }
        end_share(store, target)
    };
    loop {
        match end() {
            Err(DownloadError::Busy(_)) if began.elapsed() < RELEASE_WAIT => {
                std::thread::sleep(RELEASE_WAIT / 100);
            }
            ended => return ended.while_doing(|| format!("unshare {}", name(target))),
        }
    }
}

/// Returns the copies with this name or CID.
fn copies_named(store: &DiskStore, what: &Path) -> Result<Vec<Root>, StorageError> {
    let cid = what.to_str().and_then(|text| parse_cid(text).ok());
    let name = what.file_name().unwrap_or_default().to_string_lossy();
    let is_identified_by = |root: &Root| match cid {
        Some(cid) => root.cid == cid,
        None => root.name == name,
    };
    let mut copies = store.roots()?;
    copies.retain(|root| root.kind == RootKind::Pinned && is_identified_by(root));
    Ok(copies)
}

/// Ends the share or download at a path, or else the one with a CID.
fn end_share(store: &DiskStore, what: &Path) -> Result<Vec<Root>, DownloadError> {
    let gone = store.unshare_path(what)?;
    for root in &gone {
        store.give_up_copies(&root.path)?;
    }
    if !gone.is_empty() {
        return Ok(gone);
    }
    let gone = store.give_up(|root| is_same_path(&root.path, what))?;
    let cid = what.to_str().and_then(|text| parse_cid(text).ok());
    let Some(cid) = cid.filter(|_| gone.is_empty()) else {
        return Ok(gone);
    };
    let is_share = |root: &Root| root.cid == cid && root.kind != RootKind::Pinned;
    let gone = store.unshare_if(is_share)?;
    match gone.is_empty() {
        true => store.give_up(is_share),
        false => Ok(gone),
    }
}
