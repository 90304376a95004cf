//! The entries of a store: shares, downloads and copies.

use peerglass_store::disk::{self, Root, RootKind};
use peerglass_store::update::is_staged_for;
use peerglass_store::{Cid, DiskStore, export, parse_cid};
use serde::{Deserialize, Serialize};

use crate::error::{Error, While};
use crate::kept::Kept;
use crate::kept::running::Running;
use crate::last_check::LastCheck;
use crate::saved::Saved;
use crate::service::Service;

/// A share, download or stored copy.
#[derive(Clone, Debug, Deserialize, Serialize)]
#[non_exhaustive]
pub struct Entry {
    /// The CID of the content.
    pub cid: String,
    /// The path, or the name of a copy.
    pub path: String,
    /// The size in bytes.
    pub bytes: u64,
    /// The origin of the content: a share, download or copy.
    pub kind: EntryKind,
    /// Whether peers can fetch it now.
    #[serde(default)]
    pub served: bool,
    /// The peers that may fetch it.
    #[serde(default)]
    pub audience: Audience,
    /// The peers that can discover it.
    #[serde(default)]
    pub shown_to: Vec<Visibility>,
    /// The reason why it cannot be served completely.
    pub problem: Option<String>,
    /// The state of the download, if it is [kept](crate::GetOptions::keep).
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub kept: Option<Kept>,
}

/// The origin of an [`Entry`].
#[derive(Clone, Copy, Debug, Deserialize, PartialEq, Eq, Serialize)]
#[serde(rename_all = "lowercase")]
#[non_exhaustive]
pub enum EntryKind {
    /// A local file or directory, shared in place.
    Shared,
    /// A complete download.
    Downloaded,
    /// A copy inside the store.
    Copied,
    /// An incomplete download.
    Unfinished,
}

/// The peers that may fetch an [`Entry`].
#[derive(Clone, Copy, Debug, Default, Deserialize, PartialEq, Eq, Serialize)]
#[serde(rename_all = "lowercase")]
#[non_exhaustive]
pub enum Audience {
    /// Any peer that knows its CID.
    #[default]
    Everybody,
    /// The members of a closed group.
    Invited,
    /// No other peer.
    Nobody,
}

/// A group of peers that can discover an [`Entry`].
#[derive(Clone, Copy, Debug, Deserialize, PartialEq, Eq, Serialize)]
#[serde(rename_all = "lowercase")]
#[non_exhaustive]
pub enum Visibility {
    /// Every peer on the LAN.
    Network,
    /// Peers that follow this one.
    Followers,
    /// Any peer that searches for its name.
    Strangers,
}

const DAMAGED: &str = "the disk has damaged it: `peerglass repair` repairs it";

impl Entry {
    pub(crate) fn of(root: &Root, problem: Option<String>) -> Self {
        let kind = match root.kind {
            RootKind::Shared => EntryKind::Shared,
            RootKind::Downloaded => EntryKind::Downloaded,
            RootKind::Pinned => EntryKind::Copied,
            RootKind::Downloading => EntryKind::Unfinished,
        };
        Self {
            cid: root.cid.to_string(),
            // A copy has a name only.
            path: match root.path.as_os_str().is_empty() {
                true => root.name.clone(),
                false => root.path.display().to_string(),
            },
            bytes: root.size,
            kind,
            served: false,
            audience: match root.audience {
                disk::Audience::Everybody => Audience::Everybody,
                disk::Audience::Group(_) => Audience::Invited,
                disk::Audience::Nobody => Audience::Nobody,
            },
            shown_to: Vec::new(),
            problem,
            kept: None,
        }
    }

    /// Returns the entry of a kept download that is not in the store. Its CID may be unknown.
    pub(crate) fn of_kept(kept: Kept) -> Self {
        Self {
            cid: kept.cid.clone().unwrap_or_default(),
            path: kept.path.clone(),
            bytes: kept.total,
            // The store has no root for a download of only selected files.
            kind: match kept.done > 0 && kept.done == kept.total {
                true => EntryKind::Downloaded,
                false => EntryKind::Unfinished,
            },
            served: false,
            audience: Audience::default(),
            shown_to: Vec::new(),
            problem: None,
            kept: Some(kept),
        }
    }

    /// Records whether `service` serves and lists the entry.
    pub(crate) fn set_served(&mut self, service: &Service) {
        let Ok(cid) = parse_cid(&self.cid) else {
            return;
        };
        self.served = service.serves(&cid) && self.kind != EntryKind::Unfinished;
        if service.listed.has(&cid) {
            self.shown_to.push(Visibility::Network);
        }
    }

    /// Returns whether the entry is not served now, but would be with
    /// [`Options::earlier_shares`](crate::Options::earlier_shares).
    #[must_use]
    pub fn is_dormant(&self) -> bool {
        !self.served && self.kind != EntryKind::Unfinished && self.audience == Audience::Everybody
    }
}

/// Returns the entries of a store and its kept downloads.
pub(crate) fn entries(
    store: &DiskStore,
    saved: &Saved,
    running: &Running,
) -> Result<Vec<Entry>, Error> {
    let mut all = stored_entries(store)?;
    // The caller warns if the state file cannot be read.
    for (id, record) in saved.read().unwrap_or_default().downloads {
        let kept = running.describe(id, &record, store);
        // The kept download's state already covers the staged download of an update.
        all.retain(|entry| !is_staged_for(entry.path.as_ref(), &record.target()));
        let is_same_download = |entry: &&mut Entry| {
            let is_download = [EntryKind::Downloaded, EntryKind::Unfinished].contains(&entry.kind);
            is_download && entry.kept.is_none() && entry.path == kept.path
        };
        match all.iter_mut().find(is_same_download) {
            Some(entry) => entry.kept = Some(kept),
            None => all.push(Entry::of_kept(kept)),
        }
    }
    Ok(all)
}

/// Returns the entries of a store, each with the reason, if any, why it cannot be served.
fn stored_entries(store: &DiskStore) -> Result<Vec<Entry>, Error> {
    let doing = || "list what is shared".to_owned();
    let roots = store.roots().while_doing(doing)?;
    let published = store.published().while_doing(doing)?;
    let names = published
        .as_ref()
        .map(|all| export::list(store, &all.folder));
    // Republishing reports a directory that cannot be read.
    let names = names.and_then(Result::ok).unwrap_or_default();
    let shown_to = |root: &Root| {
        let to_followers = names.iter().any(|entry| entry.cid == root.cid);
        let findable = published.iter().flat_map(|all| &all.findable);
        let is_findable = findable.into_iter().any(|cid| *cid == root.cid);
        let seen_by = [
            (to_followers, Visibility::Followers),
            (is_findable, Visibility::Strangers),
        ];
        let seen_by = seen_by.into_iter().filter(|(is_visible, _)| *is_visible);
        seen_by.map(|(_, group)| group).collect()
    };
    let checked = LastCheck::read(store.dir());
    let is_damaged = |root: &Root| {
        let checked = checked.as_ref();
        checked.is_some_and(|last| last.finds_damage_in(&root.path))
    };
    let shown = |root: &Root| {
        let problem = match root.kind {
            RootKind::Downloading => None,
            RootKind::Pinned => store.problem(&root.cid),
            _ => store.problem_for_others(&root.cid),
        };
        let problem = problem.map(|problem| problem.to_string());
        Entry {
            shown_to: shown_to(root),
            ..Entry::of(
                root,
                problem.or_else(|| is_damaged(root).then(|| DAMAGED.to_owned())),
            )
        }
    };
    Ok(roots.iter().map(shown).collect())
}

/// Returns the CIDs of entries.
pub(crate) fn cids(shares: &[Entry]) -> impl Iterator<Item = Cid> {
    shares.iter().filter_map(|shown| parse_cid(&shown.cid).ok())
}
