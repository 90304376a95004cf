//! Opens a peer's file, and keeps anonymous identities and members of groups apart from others.
//!
//! A key identifies its peer on every transport. One announcement on a plain transport would tie
//! an anonymous identity to an IP address for good.

use std::fs::OpenOptions;
use std::path::Path;

use peerglass_core::Saved;
use peerglass_mail::Mail;
use peerglass_mail::endpoint::Endpoint;
use peerglass_mail::internal::MailExt;
use peerglass_store::internal::SavedFileExt;
use peerglass_store::{SavedFile, private};

use crate::error::{OpenError, SettingsError};

/// Returns a new peer. `identity` is a secret key to use instead of a random one, and the secret of
/// its chat invitation.
pub(super) fn create(
    name: Option<&str>,
    identity: Option<([u8; 32], [u8; 16])>,
    is_anonymous: bool,
) -> Result<Mail, OpenError> {
    let mut secret = [0; 32];
    getrandom::fill(&mut secret)?;
    let mut mail = Mail::new(&secret, name.unwrap_or_default());
    if let Some((secret, pass)) = identity {
        mail = mail.with_identity(&secret).with_pass(&pass);
    }
    if is_anonymous {
        mail = mail.anonymous();
    }
    Ok(mail)
}

/// Opens or creates the file of a peer, unless it holds an identity whose anonymity differs from
/// `is_anonymous`, or a group member's although `is_member` is false.
pub(super) async fn open(
    file: &Path,
    is_anonymous: bool,
    is_member: bool,
) -> Result<(SavedFile, Saved), OpenError> {
    let path = file.to_owned();
    let (disk, saved) = peerglass_node::blocking(move || open_privately(&path)).await?;
    let expected = match Mail::is_anonymous(&saved) {
        Some(true) if !is_anonymous => {
            "opened in the mode `anonymous`, because it holds an anonymous identity: set that \
             mode, or choose another file"
        }
        Some(false) if is_anonymous => {
            "a new file or one that was made in the mode `anonymous`, because others may know \
             where this identity lives: choose another file"
        }
        _ if Mail::is_member(&saved) && !is_member => {
            "opened with `group`, because it holds a member of one: pass the invitation, or choose \
             another file"
        }
        _ => return Ok((disk, saved)),
    };
    let name = "file".to_owned();
    let value = file.display().to_string();
    Err(SettingsError::Value {
        name,
        value,
        expected,
    }
    .into())
}

/// Opens the file, which no other user may read. Queued messages are not loaded.
fn open_privately(path: &Path) -> Result<(SavedFile, Saved), OpenError> {
    let mut options = OpenOptions::new();
    // An existing file's permissions are restricted only once it proves to be a peer's.
    let existing = options.write(true).open(path);
    let opened = existing.or_else(|_| private::open(path, options.create(true)));
    opened.map_err(|source| OpenError::File {
        path: path.to_owned(),
        source,
    })?;
    Ok(SavedFile::open_except(path, &Endpoint::backlog_labels())?)
}
