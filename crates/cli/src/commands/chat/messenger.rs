//! [`Messenger`]: the chat behind a conversation, on the LAN or on the Bluetooth mesh.

use peerglass_chat::internal::ChatExt;
use peerglass_chat::{Command, Contact, Details, Who};
use peerglass_net::chat::{Lan, MeshChat, MeshNotice, Notice};
use peerglass_net::internal::{LanExt, MeshChatExt};

use super::typed::Target;
use crate::failure::{Failure, While};

pub(super) enum Messenger {
    Lan(Box<Lan>),
    Mesh(Box<MeshChat>),
}

/// An event from a messenger.
pub(super) enum Report {
    Notice(Box<Notice>),
    /// The receiver of an entry has read it.
    Read {
        entry: u64,
        by: String,
    },
}

impl Messenger {
    /// Returns the LAN chat. `None`: this is the mesh.
    pub(super) fn lan(&self) -> Option<&Lan> {
        match self {
            Self::Lan(lan) => Some(lan),
            Self::Mesh(_) => None,
        }
    }

    /// Waits for the next report. Nothing is lost if the future is dropped.
    pub(super) async fn next(&mut self) -> Result<Report, Failure> {
        let notice = match self {
            Self::Lan(lan) => fatal(lan.next().await)?,
            Self::Mesh(mesh) => loop {
                match fatal(mesh.next().await)? {
                    MeshNotice::Event(event) => break Notice::Event(event),
                    MeshNotice::Read { entry, by, .. } => return Ok(Report::Read { entry, by }),
                    _ => {}
                }
            },
        };
        Ok(Report::Notice(Box::new(notice)))
    }

    pub(super) fn command(&mut self, command: Command) -> Result<(), Failure> {
        match self {
            Self::Lan(lan) => fatal(lan.command(command))?,
            Self::Mesh(mesh) => mesh.command(command),
        }
        Ok(())
    }

    pub(super) fn set_blocked(&mut self, name: &str, is_blocked: bool) -> Result<(), Failure> {
        match self {
            Self::Lan(lan) if is_blocked => fatal(lan.block(name))?,
            Self::Lan(lan) => fatal(lan.unblock(name))?,
            Self::Mesh(mesh) => mesh.set_blocked(name, is_blocked),
        }
        Ok(())
    }

    /// Announces the departure, and stops.
    pub(super) async fn close(self) -> Result<(), Failure> {
        match self {
            Self::Lan(mut lan) => {
                let goodbye = lan.command(Command::Leave);
                lan.close().await;
                fatal(goodbye)
            }
            Self::Mesh(mesh) => fatal(mesh.close().await),
        }
    }

    /// Returns whether a message may still be acknowledged.
    pub(super) fn is_busy(&self) -> bool {
        match self {
            Self::Lan(lan) => lan.is_busy(),
            Self::Mesh(mesh) => mesh.is_busy(),
        }
    }

    /// Returns whether posts are queued for sending.
    pub(super) fn holds_posts(&self) -> bool {
        matches!(self, Self::Mesh(mesh) if mesh.holds_posts())
    }

    /// Returns whether [`Messenger::next`] has a report without waiting for the network.
    pub(super) fn has_reports(&self) -> bool {
        match self {
            Self::Lan(lan) => lan.has_notices(),
            Self::Mesh(mesh) => mesh.has_notices(),
        }
    }

    /// Returns whether this is the mesh, and no one is in range.
    pub(super) fn is_alone_on_mesh(&self) -> bool {
        matches!(self, Self::Mesh(mesh) if !mesh.contacts().any(|it| it.is_here))
    }

    /// Returns the user whom `name` means, or `None` if the name is unknown or ambiguous.
    pub(super) fn identify(&self, name: &str) -> Option<Who> {
        match self {
            Self::Lan(lan) => lan.chat().find(name).map(|(who, _)| who),
            Self::Mesh(mesh) => mesh.find(name).map(Who::Key),
        }
    }

    /// Returns the user whom `target` means now, or the origin of the group that it means.
    pub(super) fn identify_target(&self, target: &Target) -> Option<(Who, u64)> {
        match target {
            Target::Person(name) => Some((self.identify(name)?, 0)),
            Target::Group(id) => {
                let (creator, founded) = self.lan()?.chat().group_origin(id)?;
                Some((creator.clone(), founded))
            }
        }
    }

    /// Returns the labels of all users, and the ids of all groups.
    pub(super) fn names(&self) -> (Vec<String>, Vec<String>) {
        match self {
            Self::Lan(lan) => {
                let groups = lan.chat().group_ids().map(str::to_owned);
                (lan.chat().labels().collect(), groups.collect())
            }
            Self::Mesh(mesh) => (mesh.contacts().map(|it| it.label).collect(), Vec::new()),
        }
    }

    pub(super) fn details(&self, contact: &Contact) -> Details {
        match self {
            Self::Lan(lan) => lan.chat().details(contact),
            Self::Mesh(mesh) => mesh.details(contact),
        }
    }

    /// Returns the fingerprint of this user's key.
    pub(super) fn fingerprint(&self) -> String {
        match self {
            Self::Lan(lan) => lan.chat().fingerprint(),
            Self::Mesh(mesh) => mesh.fingerprint(),
        }
    }

    /// Returns the contact who stores an entry for its receiver `to`.
    pub(super) fn holder(&self, entry: u64, to: &str) -> Option<String> {
        self.lan()?.chat().holder(entry, to)
    }
}

/// Converts an error that ends the chat.
pub(super) fn fatal<T>(
    result: Result<T, impl std::error::Error + Send + Sync + 'static>,
) -> Result<T, Failure> {
    result.while_doing(|| "continue the chat".to_owned())
}
