//! Reads the invitation of a group.

use std::error::Error;
use std::io::{self, ErrorKind};

use peerglass_mail::endpoint::Group;
use peerglass_node::Invitation;
use peerglass_node::internal::InvitationExt;

use super::Settings;
use crate::error::SettingsError;

impl Settings {
    pub(super) fn load_group(&self) -> Result<Option<Group>, SettingsError> {
        let Some(path) = &self.group else {
            return Ok(None);
        };
        let expected = match Invitation::load(path) {
            // Only a chat sets `identity`.
            Ok(_) if self.identity.is_some() => {
                "left out for a chat, which has its own invitations"
            }
            Ok(invitation) => return Ok(Some(Group::new(&invitation.messaging_secret()))),
            Err(error) => match error.source().and_then(|it| it.downcast_ref::<io::Error>()) {
                Some(cause) if cause.kind() == ErrorKind::NotFound => {
                    "a file that exists: ask a member for the invitation, or start a group with \
                     `peerglass invite FILE`"
                }
                Some(_) => "a file that this user can read",
                None => "an undamaged invitation from `peerglass invite`: copy the file again",
            },
        };
        let path = path.to_string_lossy();
        Err(SettingsError::value("group", &path, expected))
    }
}
