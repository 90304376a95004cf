//! Groups: closed networks whose members share one secret.
//!
//! * The secret is a pre-shared key of the [handshake](crate::seal), so only members can write or
//!   read an envelope.
//! * Announcements are encrypted under it, so only members see cards. Cleartext ones are ignored.
//!
//! Every card that arrives is therefore a member's, and its owner becomes a contact.
//!
//! An encrypted announcement is a `PART` frame that declares an envelope of length zero, which
//! every peer outside the group drops without a reply. It is 40 bytes longer: a random nonce, and
//! the tag of XChaCha20-Poly1305.

use core::fmt;

use chacha20poly1305::aead::Aead;
use chacha20poly1305::{KeyInit, XChaCha20Poly1305};
use peerglass_core::Key;

use crate::frame::Frame;

/// The default limit on a member's contacts.
pub(crate) const MAX_MEMBERS: usize = 256;
const NONCE: usize = 24;

/// The secret of a group.
#[derive(Clone, Copy)]
pub struct Group(Key);

impl Group {
    /// Returns the group defined by `secret`.
    #[must_use]
    pub fn new(secret: &[u8]) -> Self {
        Self(Key::of(secret))
    }

    /// Returns the pre-shared key for envelopes.
    pub(crate) fn psk(self) -> [u8; 32] {
        self.derive(b"mail-group-parcels\0")
    }

    /// Returns a value that distinguishes this group from others, and does not reveal its secret.
    pub(crate) fn fingerprint(self) -> [u8; 32] {
        self.derive(b"mail-group-fingerprint\0")
    }

    /// Returns whether a frame is the announcement of a member of any group.
    pub(crate) const fn is_encrypted_announcement(frame: &Frame) -> bool {
        matches!(frame, Frame::Part { whole: 0, .. })
    }

    /// Encrypts an announcement. `random` supplies the nonce, and must never be reused.
    pub(crate) fn encrypt_announcement(self, here: &Frame, random: [u8; 32]) -> Option<Frame> {
        let nonce: &[u8; NONCE] = random.first_chunk()?;
        let text = self.cipher().encrypt(nonce.into(), &here.encode()[..]);
        Some(Frame::Part {
            parcel: 0,
            whole: 0,
            unit: 0,
            bytes: [nonce, &text.ok()?[..]].concat().into(),
            asks: false,
        })
    }

    /// Decrypts an announcement, and passes other frames through. `None`: an outsider's
    /// announcement.
    pub(crate) fn decrypt_announcement(self, frame: Frame) -> Option<Frame> {
        match frame {
            Frame::Here { .. } => None,
            Frame::Part { ref bytes, .. } if Self::is_encrypted_announcement(&frame) => {
                let (nonce, text) = bytes.split_first_chunk::<NONCE>()?;
                Frame::decode(&self.cipher().decrypt(nonce.into(), text).ok()?).ok()
            }
            other => Some(other),
        }
    }

    fn cipher(self) -> XChaCha20Poly1305 {
        XChaCha20Poly1305::new(&self.derive(b"mail-group-announcements\0").into())
    }

    fn derive(self, purpose: &[u8]) -> [u8; 32] {
        Key::of(&[purpose, &self.0.to_bytes()].concat()).to_bytes()
    }
}

impl fmt::Debug for Group {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("Group(…)")
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::card::{Card, Hint};
    use crate::frame::SMALLEST_FRAME;
    use crate::keys::Secret;

    #[test]
    fn the_longest_announcement_fits_one_frame_and_opens_only_in_its_group() {
        let hint = Hint {
            carrier: "websocket".to_owned(),
            address: "x".repeat(150),
        };
        let name = "ä".repeat(99);
        let hints = vec![hint; 9];
        let card = Card::sign(&Secret::new(&[1; 32]), (u64::MAX, [5; 32]), &name, &hints);
        let here = Frame::Here {
            card: Box::new(card),
            asks: true,
            unknown: Some([7; 4]),
        };
        let group = Group::new(b"ours");
        let encrypted = group.encrypt_announcement(&here, [3; 32]).unwrap();
        assert!(encrypted.encode().len() <= SMALLEST_FRAME);
        assert_eq!(
            Group::new(b"theirs").decrypt_announcement(encrypted.clone()),
            None
        );
        assert_eq!(group.decrypt_announcement(here.clone()), None);
        assert_eq!(group.decrypt_announcement(encrypted), Some(here));
    }
}
