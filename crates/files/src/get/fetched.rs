//! [`Fetched`]: the result of a fetch.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};

use peerglass_store::Cid;
use serde::Serialize;

use super::destination::Written;
use super::remedy::Omissions;
use crate::change::Change;
use crate::kept::Kept;
use crate::left_out::LeftOut;

/// A completed fetch.
#[derive(Clone, Debug, Default, Serialize)]
#[non_exhaustive]
pub struct Fetched {
    /// The CID of the content.
    pub cid: String,
    /// The path that was written.
    pub path: String,
    /// The size of the content in bytes, without the entries that are left out.
    pub bytes: u64,
    /// Bytes received from peers.
    pub bytes_received: u64,
    /// Bytes that were already present.
    pub bytes_found: u64,
    /// The number of blocks received.
    pub blocks: u64,
    /// The number of peers that sent blocks.
    pub sources: u32,
    /// The number of those peers by connection type: `direct`, `punched` or `relayed`.
    pub ways: BTreeMap<String, usize>,
    /// The duration in seconds.
    pub seconds: f64,
    /// The entries that could not be fetched or written.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub left_out: Vec<LeftOut>,
    /// The changes of an [update](crate::GetOptions::update), or the files that an
    /// [overwrite](crate::GetOptions::overwrite) replaced, sorted by path.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub changes: Vec<Change>,
    /// The directory with the files that were replaced or removed, which
    /// [`Files::undo`](crate::Files::undo) puts back.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub bin: Option<String>,
    /// The state of a download that was [handed over](crate::GetOptions::keep).
    #[serde(skip_serializing_if = "Option::is_none")]
    pub kept: Option<Kept>,
    /// The number of blocks that each peer sent, by peer id.
    #[serde(skip)]
    pub blocks_by_peer: BTreeMap<String, u64>,
    /// Whether the target already matched the content, so that no peer was asked.
    #[serde(skip)]
    pub was_present: bool,
    /// The reasons why the entries were left out.
    #[serde(skip)]
    pub(super) omissions: Omissions,
}

impl Fetched {
    pub(crate) fn handed_over(kept: Kept) -> Self {
        Self {
            cid: kept.cid.clone().unwrap_or_default(),
            path: kept.path.clone(),
            kept: Some(kept),
            ..Self::default()
        }
    }

    pub(super) fn new(cid: Cid, path: &Path) -> Self {
        Self {
            cid: cid.to_string(),
            path: path.display().to_string(),
            ..Self::default()
        }
    }

    /// Makes the paths begin with the output as it was `given`, instead of its `direct` path.
    /// Programs compare them with their argument.
    pub(super) fn respell(&mut self, direct: &Path, given: &Path) {
        let given = std::path::absolute(given).unwrap_or_else(|_| given.to_owned());
        let [from, to] = [direct, &given].map(|it| PathBuf::from_iter(it.components()));
        let [from, to] = [from, to].map(|it| it.display().to_string());
        let changes = self.changes.iter_mut();
        let changes = changes.flat_map(|it| [&mut it.path].into_iter().chain(&mut it.other));
        let left_out = self.left_out.iter_mut().map(|it| &mut it.path);
        for path in changes.chain(left_out).chain([&mut self.path]) {
            // The root ends with the separator that the rest needs.
            if let Some(rest) = path.strip_prefix(from.trim_end_matches('/')) {
                *path = format!("{to}{rest}");
            }
        }
    }

    /// Describes a fetch by what it has `written`, and by its download if it had one.
    pub(super) fn of(
        cid: Cid,
        written: Written,
        download: Option<&peerglass_node::Fetched>,
    ) -> Self {
        let summary = download.map(|it| it.summary.clone()).unwrap_or_default();
        let omissions = Omissions::new(written.left_out, written.shortfall);
        Self {
            left_out: omissions.entries(),
            omissions,
            changes: written.changes,
            bin: written.bin,
            bytes: written.bytes,
            bytes_received: summary.bytes,
            bytes_found: download.map_or(0, |it| it.finished.progress.found),
            blocks: summary.blocks,
            sources: summary.sources,
            seconds: summary.took.as_secs_f64(),
            ..Self::new(cid, &written.path)
        }
    }
}
