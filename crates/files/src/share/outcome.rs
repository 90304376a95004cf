//! The result of sharing one path.

use std::collections::BTreeSet;
use std::path::Path;

use peerglass_node::Shared;
use peerglass_store::disk::{Root, RootKind};
use peerglass_store::update::Sources;
use peerglass_store::{DiskStore, StorageError, Why, export};
use serde::{Deserialize, Serialize};

use super::listing::Listing;
use crate::copies::failures;
use crate::left_out::LeftOut;
use crate::offer::{Offer, name_of};
use crate::output_paths::is_same_path;

/// A file or directory that is being shared.
#[derive(Clone, Debug, Deserialize, Serialize)]
#[non_exhaustive]
pub struct Share {
    /// The path of the shared file or directory.
    pub path: String,
    /// The short code, if one was requested.
    pub code: Option<String>,
    /// The URL for browsers on the LAN, if one was [requested](crate::ShareOptions::web).
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub link: Option<String>,
    /// The CID of the content.
    pub cid: String,
    /// The CID with this peer's id and addresses, as one token.
    pub ticket: String,
    /// The widest scope from which the ticket can be used.
    pub reach: Reach,
    /// The size in bytes.
    pub bytes: u64,
    /// The command that the receiver runs. The `peerglass` command fills it in.
    #[doc(hidden)]
    pub command: String,
    /// The number of included files whose names begin with a dot.
    #[serde(default)]
    pub hidden: u64,
    /// The entries that are not shared.
    pub left_out: Vec<LeftOut>,
    /// The number of those that were left out because of an error.
    #[serde(default, skip_serializing_if = "is_zero")]
    pub failed: usize,
    /// The CIDs of earlier versions of the path that are still shared.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub earlier: Vec<String>,
    /// The files that appear to be corrupt since an earlier version was shared.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub damaged: Vec<Suspect>,
    /// The parity that the share already had, as in `32+4`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub kept_parity: Option<String>,
    /// Whether other content is published under its name. It is cleared before users see it.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub(super) differs_from_published: bool,
    /// Whether only an earlier version has parity. It is cleared before users see it.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub(super) lacks_earlier_parity: bool,
    /// What was excluded, and what to warn of. It is cleared before users see it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(super) listing: Option<Listing>,
}

/// The widest scope from which one of a ticket's addresses is reachable.
#[derive(Clone, Copy, Debug, Deserialize, PartialEq, Eq, Serialize)]
#[serde(rename_all = "lowercase")]
#[non_exhaustive]
pub enum Reach {
    /// The ticket has no address.
    Nobody,
    /// This machine.
    Machine,
    /// The networks that this machine is on.
    Network,
    /// The Internet.
    Everybody,
}

/// A file whose content has changed while its modification time has not.
#[derive(Clone, Debug, Deserialize, Serialize)]
#[non_exhaustive]
pub struct Suspect {
    /// The path of the changed file.
    pub path: String,
    /// The CID of the share that has the original content.
    pub earlier: String,
}

#[expect(
    clippy::trivially_copy_pass_by_ref,
    reason = "serde requires this signature"
)]
fn is_zero(number: &usize) -> bool {
    *number == 0
}

impl Share {
    pub(super) fn of(
        path: &Path,
        shared: &Shared,
        store: &DiskStore,
    ) -> Result<Self, StorageError> {
        let Shared { imported, ticket } = shared;
        let shares = store
            .roots()?
            .into_iter()
            .filter(|root| root.kind == RootKind::Shared && is_same_path(&root.path, path));
        let (same, mut earlier): (Vec<_>, Vec<_>) =
            shares.partition(|root| root.cid == imported.root);
        // A version is there twice if it was also shared through a link.
        let mut seen = BTreeSet::new();
        earlier.retain(|root| seen.insert(root.cid));
        let mut damaged = Vec::new();
        let mut kept_parity = None;
        for root in &same {
            damaged.extend(store.suspects(root)?.into_iter().map(|suspect| Suspect {
                path: suspect.path.display().to_string(),
                earlier: suspect.earlier.to_string(),
            }));
            let manifest = store.manifest_of(&root.cid)?;
            kept_parity = manifest.map(|(_, manifest)| manifest.code.to_string());
        }
        let has_parity = |it: &Root| matches!(store.manifest_of(&it.cid), Ok(Some(_)));
        let lacks_earlier_parity = kept_parity.is_none() && earlier.iter().any(has_parity);
        // Republishing reports a directory that cannot be read.
        let published = store.published().ok().flatten();
        let published = published.and_then(|it| export::list(store, &it.folder).ok());
        let name = name_of(path);
        let differs_from_published = (published.iter().flatten())
            .any(|entry| entry.name == name.as_bytes() && entry.cid != imported.root)
            && (Sources::read(store.dir()).replaced_by(name.as_bytes(), path)).is_none();
        let left_out = imported.left_out.iter().map(|left| LeftOut {
            path: left.path.display().to_string(),
            why: left.why.to_string(),
            is_hidden: left.why == Why::Hidden,
        });
        Ok(Self {
            path: path.display().to_string(),
            code: None,
            link: None,
            cid: imported.root.to_string(),
            ticket: ticket.to_string(),
            reach: match peerglass_node::Reach::of_all(&ticket.addresses) {
                peerglass_node::Reach::Nobody => Reach::Nobody,
                peerglass_node::Reach::Machine => Reach::Machine,
                peerglass_node::Reach::Network => Reach::Network,
                peerglass_node::Reach::Everybody => Reach::Everybody,
            },
            bytes: imported.bytes,
            command: String::new(),
            hidden: imported.hidden,
            left_out: left_out.collect(),
            failed: failures(imported),
            earlier: earlier.iter().map(|root| root.cid.to_string()).collect(),
            damaged,
            kept_parity,
            differs_from_published,
            lacks_earlier_parity,
            listing: None,
        })
    }

    /// Returns the share as a code or a listing describes it.
    pub(super) fn offer(&self, name: Option<&String>) -> Offer {
        Offer {
            name: name.map_or_else(|| name_of(self.path.as_ref()), String::clone),
            bytes: self.bytes,
            ticket: self.ticket.clone(),
        }
    }

    /// Returns the name, CID and size under which the share is published.
    pub(super) fn publication(&self) -> (String, String, u64) {
        (name_of(self.path.as_ref()), self.cid.clone(), self.bytes)
    }
}

/// Parity that was computed for a share.
#[derive(Clone, Debug, Deserialize, Serialize)]
#[non_exhaustive]
pub struct Protected {
    /// The CID of the share.
    pub cid: String,
    /// Data blocks and parity blocks per group, as in `32+4`.
    pub parity: String,
    /// The CID that covers both the share and its parity.
    pub manifest: String,
    /// The size of the parity in bytes.
    pub parity_bytes: u64,
}
