//! Repair of one store: from parity and other local copies first, then from peers.
//!
//! In the store's API, `mend_file` and `mend_blocks` repair, `Mending` reads content and rebuilds
//! its lost blocks, `Report::spare` is the state of the parity, and `Damage::Decayed` is silent
//! corruption. `take_place` replaces a file with its repaired copy, and `unwatched` ignores
//! progress. A *suspect* is a file whose content differs from an earlier share although its
//! modification time does not.

mod blocks;
pub(crate) mod outcome;
pub(crate) mod passes;

use std::cmp::Reverse;
use std::collections::BTreeSet;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;

use peerglass_node::{Get, Node};
use peerglass_store::disk::{Root, RootKind};
use peerglass_store::parity::{Damage, Damaged, Mending, Report};
use peerglass_store::{Cid, DiskStore, DownloadError, ParityError};
use tokio::sync::watch;

use self::outcome::{Repair, RepairSource, RepairState};
use self::passes::OnRepair;
use crate::clock::unix_seconds;
use crate::error::{Error, While};
use crate::hint::Hint;
use crate::last_check::LastCheck;
use crate::raw_path::RawPath;
use crate::tasks::blocking;
use crate::text::name;
use crate::verify::{Target, select};

/// The node that fetches what local data cannot restore, and its timeout.
#[derive(Clone, Copy)]
pub(crate) struct Peers<'a> {
    pub(crate) node: &'a Node,
    pub(crate) timeout: Duration,
}

/// Repairs the named content, or all; with `peers` also from the network. Passes each change to
/// `changed`, and returns what was not repaired.
pub(crate) async fn repair_store(
    store: &DiskStore,
    peers: Option<Peers<'_>>,
    what: Vec<RawPath>,
    changed: OnRepair<'_>,
) -> Result<Vec<Repair>, Error> {
    let store_handle = store.clone();
    let mut unrepaired = Vec::new();
    let mut repaired = Vec::new();
    let mut repaired_roots = Vec::new();
    let choose = move || {
        let shares = select(&store_handle, &what)?;
        Ok((unknown_files(&store_handle, &shares), shares))
    };
    let (unknown, mut shares) = blocking(choose).await?;
    // If several versions of a file are damaged, the newest is restored.
    shares.sort_by_key(|target| Reverse(target.root.when));
    let mut files = BTreeSet::new();
    let mut reports = Vec::new();
    let mut record = |repair: Repair| {
        if repair.state == RepairState::Mended {
            repaired.push(repair.path.clone());
        }
        match repair.is_change() {
            true => changed(repair),
            false => unrepaired.push(repair),
        }
    };
    for target in shares {
        let before = files.len();
        let report = repair_files(store, peers, target, &mut files, &mut record).await?;
        if files.len() > before {
            repaired_roots.push(report.root.clone());
        }
        reports.push(report);
    }
    let store_handle = store.clone();
    let mended = files.clone();
    let finish = move || {
        let ended = unshare_corrupt(&store_handle, &repaired_roots, &mended)?;
        reports.retain(|report| !ended.iter().any(|(root, _)| *root == report.root));
        let blocks = reports
            .iter()
            .filter_map(|report| blocks::repair(&store_handle, report));
        Ok::<_, Error>((blocks.collect::<Vec<_>>(), ended))
    };
    let (blocks, ended) = blocking(finish).await?;
    for (root, file) in ended {
        let why = "that share held the damaged file. Share again to offer the files as they are, \
                   with --publish if it had followers";
        record(Repair {
            cid: Some(root.cid.to_string()),
            ..Repair::new(&file, RepairState::Unshared, why)
        });
    }
    let (blocks, lost_blocks): (Vec<_>, Vec<_>) = blocks.into_iter().partition(Repair::is_change);
    blocks.into_iter().for_each(record);
    LastCheck::forget(store.dir(), repaired.iter().map(String::as_str));
    // A file that one share could not repair may have been repaired from another.
    unrepaired.retain(|repair| !files.contains(Path::new(&repair.path)));
    unrepaired.extend(lost_blocks.into_iter().chain(unknown));
    Ok(unrepaired)
}

/// Reports the named paths that are missing and in none of the shares at or above them. It blocks.
fn unknown_files(store: &DiskStore, targets: &[Target]) -> Vec<Repair> {
    let mut paths = BTreeSet::from_iter(targets.iter().filter_map(|it| it.within.as_ref()));
    paths.retain(|path| {
        let is_for_it = |it: &&Target| it.within.as_ref().unwrap_or(&it.root.path) == *path;
        let mut around = targets.iter().filter(is_for_it);
        path.symlink_metadata().is_err() && around.all(|it| it.lacks_entry(store))
    });
    let why = "it was not shared: check the path, or `retrieve` it if you have stored it";
    Vec::from_iter(
        paths
            .iter()
            .map(|it| Repair::new(it, RepairState::Left, why)),
    )
}

/// Removes shares that were created from a file while it was corrupt: after the repair, their CIDs
/// do not match it. Returns each removed share with one of its corrupt files.
fn unshare_corrupt(
    store: &DiskStore,
    repaired_roots: &[Root],
    files: &BTreeSet<PathBuf>,
) -> Result<Vec<(Root, PathBuf)>, Error> {
    let doing = || "end the share of what was damaged".to_owned();
    let is_other = |root: &Root| {
        root.kind == RootKind::Shared
            && files.iter().any(|file| file.starts_with(&root.path))
            && !repaired_roots.iter().any(|mended| mended.cid == root.cid)
    };
    let mut ended = store.roots().while_doing(doing)?;
    ended.retain(is_other);
    let mut corrupt_shares = Vec::new();
    for root in ended {
        let report = store.verify(&root, &mut peerglass_store::import::unwatched);
        let suspects = store.suspects(&root).while_doing(doing)?;
        // A change or deletion by the user is not corruption.
        let was_corrupt = |file: &Damaged| {
            let is_suspect = suspects.iter().any(|suspect| suspect.path == file.path);
            files.contains(&file.path) && (file.damage == Damage::Decayed || is_suspect)
        };
        let mut damaged = report.while_doing(doing)?.damaged.into_iter();
        corrupt_shares.extend(damaged.find(was_corrupt).map(|file| (root, file.path)));
    }
    let ended = store.unshare_if(|root| corrupt_shares.iter().any(|(ended, _)| ended == root));
    ended.while_doing(doing)?;
    Ok(corrupt_shares)
}

/// Repairs the files of one share, and adds them to `files`. Returns the report from before the
/// repair.
async fn repair_files(
    store: &DiskStore,
    peers: Option<Peers<'_>>,
    target: Target,
    files: &mut BTreeSet<PathBuf>,
    record: &mut (impl FnMut(Repair) + Send),
) -> Result<Report, Error> {
    let (root, is_named) = (target.root.clone(), target.is_named);
    let store_handle = store.clone();
    let inspect = move || {
        let doing = || format!("read {}", name(&root.path));
        let report = store_handle.verify(&root, &mut peerglass_store::import::unwatched);
        let mending = Mending::open(&store_handle, &root.cid).while_doing(doing)?;
        let suspects = store_handle.suspects(&root).while_doing(doing)?;
        Ok::<_, Error>((report.while_doing(doing)?, Arc::new(mending), suspects))
    };
    let (report, mending, suspects) = blocking(inspect).await?;
    let damaged = target.damaged(&report).cloned();
    // A repaired file looks damaged to a share of another version.
    let damaged: Vec<_> = damaged.filter(|file| !files.contains(&file.path)).collect();
    // Naming a directory does not revert the user's changes to the files in it.
    let is_named_directly = |file: &Damaged| {
        is_named && (file.path == target.root.path || target.within.as_ref() == Some(&file.path))
    };
    for file in &damaged {
        let left = |why: &str| Repair::new(&file.path, RepairState::Left, why);
        let command = Hint::new("repair").arg(&file.path);
        let repair = match file.damage {
            // Blocks in the store are repaired together, later.
            Damage::Copy => continue,
            Damage::Refused => {
                local_failure(file, "it cannot be read: check its owner and permissions")
            }
            _ if suspects.iter().any(|suspect| suspect.path == file.path) => left(
                "it looked damaged when this version was shared, so it is restored only from the \
                 earlier one",
            ),
            Damage::Changed if !is_named_directly(file) => left(&format!(
                "it was written to after it was shared. `{command}` brings back what was shared, \
                 and keeps this beside it"
            )),
            Damage::Gone if !is_named => left(&format!(
                "it is gone. Unless its disk is only unplugged, `{command}` brings it back"
            )),
            _ => repair_file(store, peers, &target.root.cid, file, &mending).await?,
        };
        if repair.state == RepairState::Mended {
            files.insert(file.path.clone());
        }
        record(repair);
    }
    Ok(report)
}

/// Repairs one file, and returns the outcome.
async fn repair_file(
    store: &DiskStore,
    peers: Option<Peers<'_>>,
    root: &Cid,
    damaged: &Damaged,
    mending: &Arc<Mending>,
) -> Result<Repair, Error> {
    let mended = |from: RepairSource, kept: Option<PathBuf>| Repair {
        from: Some(from),
        kept: kept.map(|kept| kept.display().to_string()),
        why: None,
        ..Repair::new(&damaged.path, RepairState::Mended, "")
    };
    let store_handle = store.clone();
    let file = damaged.clone();
    let mending = Arc::clone(mending);
    let why = match blocking(move || Ok(store_handle.mend_file(&mending, &file, unix_seconds())))
        .await?
    {
        Ok(kept) => return Ok(mended(RepairSource::Parity, kept)),
        Err(why) => why,
    };
    let lost = match (local_cause(&why), peers) {
        (Some(obstacle), _) => Some(local_failure(damaged, &obstacle)),
        (None, None) => Some(Repair::new(
            &damaged.path,
            RepairState::Lost,
            &why.to_string(),
        )),
        (None, Some(peers)) => (fetch(peers, root, damaged).await.err()).map(|peers| {
            Repair::new(
                &damaged.path,
                RepairState::Lost,
                &format!("{why}. From peers: {peers}"),
            )
        }),
    };
    let store_handle = store.clone();
    let file = damaged.clone();
    if let Some(lost) = lost {
        // A partial copy is useless.
        let _ = blocking(move || Ok(store_handle.give_up_copy(&file))).await;
        return Ok(lost);
    }
    Ok(
        match blocking(move || Ok(store_handle.take_place(&file))).await? {
            Ok(kept) => mended(RepairSource::Peers, kept),
            Err(why) => local_failure(damaged, &why.to_string()),
        },
    )
}

/// Describes `error` if it is not a lack of data, so that peers cannot help.
fn local_cause(error: &ParityError) -> Option<String> {
    match error {
        ParityError::Download(
            DownloadError::OutputExists(path)
            | DownloadError::PartExists(path)
            | DownloadError::NotAFile(path),
        ) => Some(format!(
            "{} is in the way, and the repaired file is built under that name: move it away, then \
             repair again",
            path.display()
        )),
        ParityError::Storage(_) | ParityError::Download(_) | ParityError::Import(_) => {
            Some(error.to_string())
        }
        _ => None,
    }
}

/// Reports a file that cannot be repaired for a reason on this machine.
fn local_failure(file: &Damaged, why: &str) -> Repair {
    Repair {
        local: true,
        ..Repair::new(&file.path, RepairState::Lost, why)
    }
}

/// Fetches only the blocks that the replacement of a damaged file lacks.
async fn fetch(
    Peers { node, timeout }: Peers<'_>,
    root: &Cid,
    damaged: &Damaged,
) -> Result<(), String> {
    // Peers are looked up by the root of the share, and asked only if they already know it.
    let node = node.within(*root);
    let get = Get::new(damaged.cid, damaged.copy_path());
    // A daemon's node does not apply this repair's timeout, so it is enforced here. A node that was
    // started for this repair does, with a better error, so wait one second longer than it.
    let (progress_sender, mut is_whole) = watch::channel(false);
    let idle_timeout = async {
        let limit = timeout.saturating_add(Duration::from_secs(1));
        while tokio::time::timeout(limit, is_whole.changed())
            .await
            .is_ok()
            || *is_whole.borrow()
        {}
    };
    let fetching = node.get(get, |progress| {
        progress_sender.send_replace(progress.download.bytes == progress.download.total);
    });
    tokio::select! {
        fetched = fetching => fetched.map(drop).map_err(|why| why.to_string()),
        () = idle_timeout => {
            let seconds = timeout.as_secs();
            Err(format!("no peer sent any of it for {seconds} s (--timeout)"))
        }
    }
}
