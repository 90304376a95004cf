//! The saved state of a redeemed code.
//!
//! A code can be redeemed once. So its tickets are saved for a week: the same command resumes after
//! an interruption, and reports a complete download, as with a ticket.

use std::fs;
use std::path::{Path, PathBuf};
use std::time::Duration;

use peerglass_core::Key;
use peerglass_node::codes::Code as ShortCode;
use peerglass_store::private;
use serde::{Deserialize, Serialize};

use crate::error::{Error, While};
use crate::offer::Offer;
use crate::text::hex;

/// Returns an id that does not reveal the code.
pub(super) fn id(code: &ShortCode) -> String {
    let key = Key::of(code.to_string().as_bytes()).to_bytes();
    format!("{PREFIX}{}", hex(&key[..8]))
}

/// The prefix of the files with redeemed codes.
const PREFIX: &str = "code-";

/// The offers of a redeemed code. The code is used up even if the user declines them.
#[derive(Default, Deserialize, Serialize)]
pub(super) struct Redemption {
    #[serde(rename = "things")]
    pub(super) offers: Vec<Offer>,
    /// Whether the user has confirmed the download.
    pub(super) agreed: bool,
    /// Whether a download has begun. Listing the files also redeems a code.
    #[serde(default)]
    pub(super) begun: bool,
    /// For a code with one offer, the last output path that was the target itself, and not a
    /// directory to put the offer into.
    #[serde(default)]
    pub(super) target: Option<String>,
    /// The token that ties reports to this redemption, kept until the sender has acknowledged the
    /// last receipt.
    #[serde(default)]
    pub(super) token: Option<Vec<u8>>,
    /// Whether the offers were received or declined, which may have ended the share.
    #[serde(default)]
    pub(super) answered: bool,
    /// Whether the sender has replied that the share has ended.
    #[serde(default)]
    pub(super) ended: bool,
}

/// The file that holds a [`Redemption`].
pub(super) struct RedemptionFile(pub(super) PathBuf);

/// The retention period of a redeemed code.
const RETENTION: Duration = Duration::from_secs(7 * 24 * 3600);

impl RedemptionFile {
    pub(super) fn read(&self) -> Option<Redemption> {
        serde_json::from_slice(&fs::read(&self.0).ok()?).ok()
    }

    /// Returns the redemptions of all codes in the same directory.
    pub(super) fn all(&self) -> impl Iterator<Item = Redemption> {
        let files = self.0.parent().into_iter().flat_map(redemption_files);
        files.filter_map(|file| Self(file.path()).read())
    }

    pub(super) fn write(&self, redemption: &Redemption) -> Result<(), Error> {
        let write = || {
            if let Some(folder) = self.0.parent() {
                private::directory(folder)?;
                remove_expired(folder);
            }
            private::replace(&self.0, &serde_json::to_vec(redemption)?)
        };
        write().while_doing(|| "note what the code is for".to_owned())
    }
}

fn redemption_files(folder: &Path) -> impl Iterator<Item = fs::DirEntry> {
    let entries = fs::read_dir(folder).into_iter().flatten().flatten();
    entries.filter(|entry| {
        let name = entry.file_name();
        let name = name.to_string_lossy();
        name.starts_with(PREFIX) && name.ends_with(".json")
    })
}

/// Removes the files of expired codes.
fn remove_expired(folder: &Path) {
    for entry in redemption_files(folder) {
        let modified = entry.metadata().and_then(|entry| entry.modified());
        let age = modified.ok().and_then(|then| then.elapsed().ok());
        if age.is_some_and(|age| age > RETENTION) {
            // A leftover is harmless.
            let _ = fs::remove_file(entry.path());
        }
    }
}
