//! What `share` reports when the files were shared before: suspect files, and parity that is kept.

use peerglass_core::plain::one_line;
use peerglass_store::disk::Root;
use peerglass_store::{DiskStore, StorageError};
use serde::{Deserialize, Serialize};

use super::MAX_NAMED;
use crate::output::Output;

/// How a new share relates to earlier ones.
#[derive(Default, Deserialize, Serialize)]
pub(super) struct Again {
    /// Files with other content than before but the same modification time.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    damaged: Vec<Suspect>,
    /// The code of the parity that the share already has, as in `32+4`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    kept_parity: Option<String>,
}

#[derive(Deserialize, Serialize)]
struct Suspect {
    path: String,
    /// The CID of the share that has the original content.
    earlier: String,
}

impl Again {
    /// Looks up the new share, which `roots` holds under each of its paths.
    pub(super) fn of(store: &DiskStore, roots: &[Root]) -> Result<Self, StorageError> {
        let mut again = Self::default();
        for root in roots {
            let suspects = store.suspects(root)?.into_iter();
            again.damaged.extend(suspects.map(|suspect| Suspect {
                path: suspect.path.display().to_string(),
                earlier: suspect.earlier.to_string(),
            }));
            let manifest = store.manifest_of(&root.cid)?;
            again.kept_parity = manifest.map(|(_, manifest)| manifest.code.to_string());
        }
        Ok(again)
    }

    pub(super) fn print(&self, output: Output) {
        for Suspect { path, earlier } in self.damaged.iter().take(MAX_NAMED) {
            output.warn(format_args!(
                "{} looks damaged: its content has changed but its modification time has not. It \
                 is shared as it is. `peerglass repair` restores it; if you made the change, \
                 accept it with `peerglass unshare {earlier}`",
                one_line(path)
            ));
        }
        if let Some(more @ 1..) = self.damaged.len().checked_sub(MAX_NAMED) {
            output.warn(format_args!("{more} more look damaged (--json names all)"));
        }
        if let Some(code) = &self.kept_parity {
            output.say(format_args!("it keeps its parity ({code})"));
        }
    }
}
