//! [`Invitation`]: the shared secret with which members of a closed group authenticate each other.
//!
//! A node with an invitation communicates only with peers that hold the same one. The secret is
//! never transmitted: each peer presents a MAC of its own peer id under the secret. The handshake
//! has already authenticated that id, so a copied MAC is useless to another peer.
//!
//! ```text
//!   A ─── identify: "peerglass/0.1.0 invited/" + MAC(secret, id of A) ──▶ B   recomputes and compares
//!   A ◀── identify: "peerglass/0.1.0 invited/" + MAC(secret, id of B) ─── B
//! ```
//!
//! Until then, neither peer opens or accepts a stream (`driver::guard`).

use std::fmt;
use std::fs::File;
use std::io::{self, Read};
use std::path::{Path, PathBuf};

use libp2p::PeerId;
use peerglass_core::internal::pasted;
use peerglass_core::internal::text_input;
use peerglass_store::private;
use thiserror::Error;

/// The prefix of an invitation file.
const PREFIX: &str = peerglass_store::INVITATION;
/// The separator before the MAC in an agent string.
const MAC_SEPARATOR: &str = " invited/";
/// Domain separation for the membership MAC, so that the secret can serve other purposes too.
const MEMBERSHIP: &[u8] = b"peerglass invitation 1: member ";
const MESSAGING: &[u8] = b"peerglass invitation 1: messaging";
const GROUP: &[u8] = b"peerglass invitation 1: group";

/// The secret of a closed group.
#[derive(Clone)]
pub struct Invitation([u8; 32]);

/// An error from loading or creating an invitation.
#[derive(Debug, Error)]
pub enum InvitationError {
    /// The file cannot be read.
    #[error(
        "the invitation {} cannot be read ({source}): ask whoever invited you for the file, or make \
         one for a group of your own with `peerglass invite FILE`", path.display()
    )]
    Unreadable {
        /// The path of the invitation file.
        path: PathBuf,
        /// The underlying I/O error.
        source: io::Error,
    },
    /// The file does not contain a valid invitation.
    #[error("{} is not an invitation, or is damaged: copy the file again", path.display())]
    Malformed {
        /// The path of the invitation file.
        path: PathBuf,
    },
    /// The file cannot be written.
    #[error(
        "the invitation cannot be written to {} ({source}): choose a name that is not taken, in a \
         writable directory",
        path.display()
    )]
    Unwritable {
        /// The path of the invitation file.
        path: PathBuf,
        /// The underlying I/O error.
        source: io::Error,
    },
}

impl Invitation {
    /// Creates an invitation, and writes it to a new file that only its owner can read.
    pub fn create(path: &Path) -> Result<Self, InvitationError> {
        let unwritable = |source| InvitationError::Unwritable {
            path: path.to_owned(),
            source,
        };
        let mut secret = [0; 32];
        getrandom::fill(&mut secret)
            .map_err(|error| unwritable(io::Error::other(error.to_string())))?;
        let text = format!("{PREFIX}{}\n", blake3::Hash::from_bytes(secret).to_hex());
        private::create(path, text.as_bytes()).map_err(unwritable)?;
        Ok(Self(secret))
    }

    /// Loads an invitation, and restricts the file's permissions to its owner.
    pub fn load(path: &Path) -> Result<Self, InvitationError> {
        let text = match File::open(path).and_then(|file| text_input::read(file.take(1024))) {
            Err(source) if source.kind() != io::ErrorKind::InvalidData => {
                let path = path.to_owned();
                return Err(InvitationError::Unreadable { path, source });
            }
            text => text.unwrap_or_default(),
        };
        let secret = pasted::read(&text, PREFIX.trim_end(), |hex| blake3::Hash::from_hex(hex));
        let secret = secret.and_then(Result::ok);
        let secret = secret.ok_or_else(|| InvitationError::Malformed {
            path: path.to_owned(),
        })?;
        private::narrow(path).map_err(|source| InvitationError::Unreadable {
            path: path.to_owned(),
            source,
        })?;
        Ok(Self(*secret.as_bytes()))
    }

    /// Returns the group's identifier, which does not reveal the secret.
    #[must_use]
    pub fn group(&self) -> [u8; 16] {
        let mut group = [0; 16];
        let hash = blake3::keyed_hash(&self.0, GROUP);
        group.copy_from_slice(&hash.as_bytes()[..16]);
        group
    }

    /// Derives a separate secret for messaging within this group.
    #[must_use]
    pub(crate) fn messaging_secret(&self) -> [u8; 32] {
        blake3::keyed_hash(&self.0, MESSAGING).into()
    }

    /// Returns `agent` with the membership MAC of `id` appended.
    pub(crate) fn sign(&self, agent: &str, id: PeerId) -> String {
        format!("{agent}{MAC_SEPARATOR}{}", self.mac(id).to_hex())
    }

    /// Returns whether `agent` contains a valid membership MAC for the peer `id`.
    pub(crate) fn admits(&self, id: PeerId, agent: &str) -> bool {
        let mac = agent.rsplit_once(MAC_SEPARATOR);
        let mac = mac.and_then(|(_, mac)| blake3::Hash::from_hex(mac).ok());
        // This comparison runs in constant time.
        mac.is_some_and(|mac| mac == self.mac(id))
    }

    fn mac(&self, id: PeerId) -> blake3::Hash {
        let message = [MEMBERSHIP, &id.to_bytes()].concat();
        blake3::keyed_hash(&self.0, &message)
    }
}

impl fmt::Debug for Invitation {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("Invitation(…)")
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_members_are_admitted() {
        let directory = tempfile::tempdir().unwrap();
        let [ours, theirs] = ["ours", "theirs"].map(|name| directory.path().join(name));
        let here = Invitation::create(&ours).unwrap();
        let there = Invitation::load(&ours).unwrap();
        let others = Invitation::create(&theirs).unwrap();
        let [member, outsider] = [PeerId::random(), PeerId::random()];
        let agent = there.sign("peerglass/1", member);
        assert!(here.admits(member, &agent));
        assert!(!here.admits(outsider, &agent), "a copied code");
        assert!(!here.admits(outsider, &others.sign("peerglass/1", outsider)));
        assert!(!here.admits(outsider, "kubo/1 invited/"));
    }

    #[test]
    fn an_invitation_is_never_overwritten_and_a_damaged_one_is_reported() {
        let directory = tempfile::tempdir().unwrap();
        let path = directory.path().join("family");
        let missing = Invitation::load(&path).unwrap_err();
        std::assert_matches!(missing, InvitationError::Unreadable { .. });
        Invitation::create(&path).unwrap();
        let taken = Invitation::create(&path).unwrap_err();
        std::assert_matches!(taken, InvitationError::Unwritable { .. });
        let text = std::fs::read_to_string(&path).unwrap();
        for damaged in [&text[..text.len() - 2], "", "hello"] {
            std::fs::write(&path, damaged).unwrap();
            let error = Invitation::load(&path).unwrap_err();
            std::assert_matches!(error, InvitationError::Malformed { .. });
        }
    }
}
