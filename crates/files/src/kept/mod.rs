//! Kept downloads: those that a node fetches, serves and updates by itself.
//!
//! | module | contents |
//! |---|---|
//! | here | the request, the stored record and the state that users see |
//! | `running` | the tasks of a node |
//! | `feed` | the latest publication of a followed peer |
//! | `daemon::keeper` | what each task does |

pub(crate) mod feed;
pub(crate) mod running;

use std::path::{Path, PathBuf};

use peerglass_store::DiskStore;
use peerglass_store::update::Records;
use serde::{Deserialize, Serialize};

use crate::output_paths::{is_same_path, is_vacant};
use crate::patterns::has_wildcard;
use crate::raw_path::RawPath;
use crate::source::Source;

/// A download that was handed to a node with [`GetOptions::keep`](crate::GetOptions::keep).
#[derive(Clone, Debug, Default, Deserialize, PartialEq, Eq, Serialize)]
#[non_exhaustive]
pub struct Kept {
    /// The target.
    pub path: String,
    /// The CID of the version that is being fetched or served, once it is known.
    pub cid: Option<String>,
    /// The published name whose new versions are applied, as `PEER/NAME`.
    pub name: Option<String>,
    /// The state of the download.
    pub state: KeptState,
    /// The verified bytes of this version.
    pub done: u64,
    /// Its size in bytes, as far as it is known.
    pub total: u64,
    /// The paths to which the last update moved the receiver's versions of files that both sides
    /// had changed.
    pub conflicts: Vec<String>,
    /// The paths that the last update left different from the sender's version, because the
    /// receiver had changed them.
    #[serde(default)]
    pub changed: Vec<String>,
    /// The paths that the last update did not restore, because the receiver had deleted them.
    #[serde(default)]
    pub deleted: Vec<String>,
    /// The error of the last attempt, or that this one is stalled. The node tries again.
    pub problem: Option<String>,
    /// The directory with the files that the last change of the copy has replaced or removed, which
    /// [`Files::undo`](crate::Files::undo) puts back.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub bin: Option<String>,
}

/// The state of a [`Kept`] download.
#[derive(Clone, Copy, Debug, Default, Deserialize, PartialEq, Eq, Serialize)]
#[serde(rename_all = "lowercase")]
#[non_exhaustive]
pub enum KeptState {
    /// No source has answered yet, the source is busy with an earlier download, the last attempt
    /// has failed, or the latest version is held for the user to decide.
    #[default]
    Waiting,
    /// Blocks are arriving.
    Fetching,
    /// The latest known version has been applied. The receiver's own changes stay, so the copy may
    /// differ from it.
    Complete,
    /// The latest known version has arrived, but the copy was moved or deleted, or its disk is not
    /// mounted.
    Missing,
    /// No daemon runs on the network and in the closed group for which it was kept.
    Paused,
}

/// A request to keep a download. The fields are the wire format, and part of the stored format.
#[derive(Clone, Debug, Deserialize, PartialEq, Eq, Serialize)]
pub(crate) struct KeepRequest {
    /// A ticket or CID with its path, or `PEER/NAME`.
    pub(crate) source: String,
    pub(crate) target: RawPath,
    /// The name that a file gets inside the target, if that is a directory to put it into.
    pub(crate) file_name: Option<RawPath>,
    pub(crate) overwrite: bool,
    /// Whether to update an earlier download at the target to this version, keeping local changes.
    pub(crate) update: bool,
    /// The selected paths and patterns; empty for all.
    pub(crate) only: Vec<String>,
    /// The signed token and the offer's index, with which the receipt refers to a code.
    pub(crate) claim: Option<(Vec<u8>, usize)>,
}

/// A kept download. The fields are the stored format.
#[derive(Clone, Debug, Deserialize, PartialEq, Eq, Serialize)]
pub(crate) struct Record {
    /// The request, updated as the download proceeds: its target is resolved, and its source is the
    /// latest version.
    pub(crate) request: KeepRequest,
    /// The source that the user named, without addresses. It identifies a repeated request.
    pub(crate) origin: String,
    /// The [scope](crate::service::Service::scope) of the node that accepted it.
    pub(crate) scope: String,
    pub(crate) publisher: Option<Subscription>,
    /// The last version that has arrived whole.
    pub(crate) arrived: Option<Arrived>,
    /// Whether the user has asked to apply the version that is being fetched, so it is not held.
    #[serde(default)]
    pub(crate) is_confirmed: bool,
}

/// The followed peer from which a kept download comes.
#[derive(Clone, Debug, Deserialize, PartialEq, Eq, Serialize)]
pub(crate) struct Subscription {
    /// The local name for the peer.
    pub(crate) called: String,
    pub(crate) peer: String,
    /// The path in its publication. For a ticket it is unknown until the peer is seen to publish
    /// it.
    pub(crate) path: Option<String>,
    /// The sequence number and expiry of the newest publication that was accepted.
    pub(crate) version: (u64, u64),
    /// The number of the folder that this publication has under the name.
    #[serde(default)]
    pub(crate) folder: Option<u64>,
}

/// A version that has arrived whole.
#[derive(Clone, Debug, Deserialize, PartialEq, Eq, Serialize)]
pub(crate) struct Arrived {
    /// The source from which it came; empty if the store has to index it again.
    pub(crate) source: String,
    pub(crate) cid: String,
    pub(crate) bytes: u64,
    /// The paths to which the receiver's versions were moved, where both sides had changed a file.
    pub(crate) conflicts: Vec<String>,
    /// The paths that differ from the sender's version, because the receiver had changed them.
    #[serde(default)]
    pub(crate) changed: Vec<String>,
    /// The paths that were not restored, because the receiver had deleted them.
    #[serde(default)]
    pub(crate) deleted: Vec<String>,
}

impl KeepRequest {
    /// Returns whether the download may change the existing contents of the target.
    pub(crate) fn may_replace(&self) -> bool {
        self.update || self.overwrite
    }

    /// Returns whether patterns or several paths choose the files. The store then has no root for
    /// the download, and its target is always a directory.
    pub(crate) fn is_selection(&self) -> bool {
        let has_pattern = match Source::parse(&self.source) {
            Ok(source) => has_wildcard(&source.path),
            // The path follows `PEER/NAME`.
            Err(_) => {
                let names = self.source.split('/').filter(|it| !it.is_empty());
                names.skip(2).any(has_wildcard)
            }
        };
        has_pattern || !self.only.is_empty()
    }
}

impl Record {
    pub(crate) fn target(&self) -> PathBuf {
        self.request.target.path()
    }

    /// Returns whether the download's final path is known, and is `target`.
    pub(crate) fn is_at(&self, target: &Path) -> bool {
        self.request.file_name.is_none() && is_same_path(&self.target(), target)
    }

    /// Returns the latest version, if that has arrived.
    pub(crate) fn current(&self) -> Option<&Arrived> {
        (self.arrived.as_ref()).filter(|it| it.source == self.request.source)
    }

    /// Ends the permissions that the user gave for one version. What follows are ordinary updates.
    pub(crate) fn end_permissions(&mut self) {
        self.request.update = self.request.may_replace();
        (self.request.overwrite, self.is_confirmed) = (false, false);
    }

    /// Makes the node compare the copy with the latest version again.
    pub(crate) fn reopen(&mut self) {
        self.end_permissions();
        if let Some(arrived) = &mut self.arrived {
            arrived.source.clear();
        }
    }

    /// Returns whether a version has arrived, but is no longer at the target. It blocks.
    pub(crate) fn is_missing(&self) -> bool {
        let target = self.target();
        // Content without bytes may be an empty directory.
        let is_missing = |it: &Arrived| is_vacant(&target) && (it.bytes > 0 || !target.exists());
        self.arrived.as_ref().is_some_and(is_missing)
    }

    /// Returns whether another download has written to the target since its version arrived, or an
    /// earlier copy is back there. It blocks.
    fn is_replaced(&self, store: &DiskStore) -> bool {
        let delivered = Records::new(store.dir()).version(&self.target());
        (self.current().zip(delivered)).is_some_and(|(kept, cid)| kept.cid != cid.to_string())
    }

    /// Returns whether `what` is its target or one of its CIDs.
    pub(crate) fn is_identified_by(&self, what: &Path) -> bool {
        let kept = self.describe();
        let mut cids = kept.cid.iter().chain(self.arrived.iter().map(|it| &it.cid));
        is_same_path(&self.target(), what) || cids.any(|cid| what == Path::new(cid))
    }

    /// Describes the download from the record alone, and therefore as paused.
    pub(crate) fn describe(&self) -> Kept {
        let name = |it: &Subscription| Some(format!("{}/{}", it.called, it.path.as_ref()?));
        let wanted = Source::parse(&self.request.source).ok();
        let wanted = wanted.filter(|it| it.path.is_empty());
        let current = self.current();
        let arrived = self.arrived.as_ref();
        let bytes = current.map_or(0, |it| it.bytes);
        Kept {
            path: self.target().display().to_string(),
            cid: (current.map(|it| it.cid.clone())).or(wanted.map(|it| it.root.to_string())),
            name: self.publisher.as_ref().and_then(name),
            state: KeptState::Paused,
            done: bytes,
            total: bytes,
            conflicts: arrived.map(|it| it.conflicts.clone()).unwrap_or_default(),
            changed: arrived.map(|it| it.changed.clone()).unwrap_or_default(),
            deleted: arrived.map(|it| it.deleted.clone()).unwrap_or_default(),
            problem: None,
            bin: None,
        }
    }
}

#[cfg(test)]
mod tests {
    use peerglass_store::cid::RAW;
    use peerglass_store::{HashKind, cid_of};

    use super::*;

    #[test]
    fn only_the_path_inside_a_share_and_further_paths_make_a_selection() {
        let cid = cid_of(RAW, HashKind::Blake3, b"x");
        let gateway = format!("http://[::1]/ipfs/{cid}");
        for share in [&cid.to_string(), &gateway, "anna/course [2026]"] {
            for (path, has_pattern) in [("", false), ("/week1/", false), ("/week1/*.pdf", true)] {
                for only in [vec![], vec!["a".to_owned()]] {
                    let expected = has_pattern || !only.is_empty();
                    let request = KeepRequest {
                        source: format!("{share}{path}"),
                        target: RawPath::of(Path::new("copy")),
                        file_name: None,
                        overwrite: false,
                        update: false,
                        only,
                        claim: None,
                    };
                    assert_eq!(request.is_selection(), expected, "{request:?}");
                }
            }
        }
    }
}
