//! The file format of a bundle.
//!
//! ```text
//!   "peerglass-bundle" ‖ version ‖ recipient ‖ length ‖ sender's card ‖ sealed envelope ‖ SHA-256
//!        16 bytes          1          32       varint                                     32
//! ```
//!
//! The checksum covers all that precedes it, and distinguishes corruption from other reasons for a
//! refusal. The card is not encrypted, so that two peers whose keys have both expired can still
//! renew them.

use peerglass_core::Key;
use peerglass_core::wire::{put_frame, take_frame};

use super::{InvalidBundle, MAX_BUNDLE};
use crate::card::Card;
use crate::keys::PublicKey;

const MAGIC: &[u8] = b"peerglass-bundle";
const VERSION: u8 = 1;
const CHECKSUM: usize = 32;

/// The parts of a bundle.
pub(super) struct BundleFile<'a> {
    pub(super) to: PublicKey,
    pub(super) card: Card,
    pub(super) sealed: &'a [u8],
}

impl<'a> BundleFile<'a> {
    pub(super) fn encode(&self) -> Vec<u8> {
        let mut out = [MAGIC, &[VERSION], &self.to.to_bytes()].concat();
        put_frame(&mut out, self.card.bytes());
        out.extend_from_slice(self.sealed);
        out.extend(Key::of(&out).to_bytes());
        out
    }

    pub(super) fn decode(file: &'a [u8]) -> Result<Self, InvalidBundle> {
        if file.len() > MAX_BUNDLE {
            return Err(InvalidBundle::TooLarge);
        }
        match file.strip_prefix(MAGIC).map(<[u8]>::first) {
            None => Err(InvalidBundle::Format),
            Some(Some(&version)) if version != VERSION => Err(InvalidBundle::Version(version)),
            Some(_) => Self::checked(file).ok_or(InvalidBundle::Damaged),
        }
    }

    fn checked(file: &'a [u8]) -> Option<Self> {
        let (body, checksum) = file.split_last_chunk::<CHECKSUM>()?;
        let body = Some(body).filter(|body| Key::of(body).to_bytes() == *checksum)?;
        let (to, mut sealed) = body.get(MAGIC.len() + 1..)?.split_first_chunk()?;
        let card = Card::read(take_frame(&mut sealed, MAX_BUNDLE).ok()?).ok()?;
        let to = PublicKey::from_bytes(*to);
        Some(Self { to, card, sealed })
    }
}
