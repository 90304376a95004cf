//! [`Invitation`]: a peer's addresses, encoded as one token for a friend outside the LAN.
//!
//! ```text
//!   pgi1 ‖ base64url( comma-separated addresses ‖ ID ‖ first 4 bytes of the hash of these )
//! ```
//!
//! The ID is a libp2p peer ID, which every connection authenticates. An invitation therefore leads
//! only to the peer that issued it.

use core::fmt;
use core::str::FromStr;

use base64::Engine;
use base64::engine::general_purpose::URL_SAFE_NO_PAD;
use peerglass_core::Key;
use peerglass_node::Reach;
use thiserror::Error;

use super::far::id_of;
use crate::carrier::Address;
use crate::carriers::libp2p::is_address;

/// What every invitation begins with.
const PREFIX: &str = "pgi1";
const CHECKSUM: usize = 4;
/// The longest text taken for one.
const LONGEST: usize = 4 << 10;

/// Where somebody can be met.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Invitation(Address);

/// Why a text is no invitation.
#[derive(Clone, Debug, PartialEq, Eq, Error)]
pub enum InvitationError {
    /// It is neither a word of that kind nor an address.
    #[error(
        "an invitation begins with `pgi1`: paste the whole token that INVITE shows your friend, \
         or an address like /ip4/192.0.2.1/tcp/4001/p2p/12D3KooW…"
    )]
    Prefix,
    /// A letter is missing or wrong.
    #[error("the invitation is damaged or cut short: copy it again")]
    Damaged,
}

impl Invitation {
    /// To a peer at these addresses.
    pub(crate) fn to(addresses: &[String]) -> Option<Self> {
        let address = addresses.join(",");
        is_address(&address).then(|| Self(address.into()))
    }

    /// How far away whoever uses it may be.
    #[must_use]
    pub fn reach(&self) -> Reach {
        let places = self
            .0
            .split(',')
            .map(|address| address.split("/p2p/").next());
        let places = places.filter_map(|place| place?.parse().ok());
        let all = places.map(|place| Reach::of(&place));
        all.max().unwrap_or(Reach::Nobody)
    }

    /// The address for the carrier.
    pub(crate) fn address(&self) -> &Address {
        &self.0
    }
}

fn checksum(text: &[u8]) -> [u8; CHECKSUM] {
    let key = Key::of(text).to_bytes();
    [key[0], key[1], key[2], key[3]]
}

impl fmt::Display for Invitation {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        // The id stands there once, at the end.
        let id = format!("/p2p/{}", id_of(&self.0));
        let text = self.0.replace(&id, "") + &id;
        let word = [text.as_bytes(), &checksum(text.as_bytes())].concat();
        write!(f, "{PREFIX}{}", URL_SAFE_NO_PAD.encode(word))
    }
}

impl FromStr for Invitation {
    type Err = InvitationError;

    fn from_str(text: &str) -> Result<Self, InvitationError> {
        let text = text.trim();
        if text.len() > LONGEST {
            return Err(InvitationError::Damaged);
        }
        if text.starts_with('/') {
            return is_address(text)
                .then(|| Self(text.into()))
                .ok_or(InvitationError::Prefix);
        }
        let word = text.strip_prefix(PREFIX).ok_or(InvitationError::Prefix)?;
        let word = URL_SAFE_NO_PAD.decode(word);
        let word = word.map_err(|_| InvitationError::Damaged)?;
        let whole = word.split_last_chunk::<CHECKSUM>();
        let (address, _) = whole
            .filter(|(text, sum)| checksum(text) == **sum)
            .ok_or(InvitationError::Damaged)?;
        let address = core::str::from_utf8(address).ok();
        let address = address.map(|address| {
            let id = format!("/p2p/{}", id_of(address));
            address.replace(&id, "").replace(',', &format!("{id},")) + &id
        });
        let address = address.filter(|address| is_address(address));
        Ok(Self(address.ok_or(InvitationError::Damaged)?.into()))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_invitation_is_read_as_it_was_written_and_a_part_of_it_is_none() {
        let id = "12D3KooWQ8mzfHEfVuQKgQPPFGUvNhqcKWjGUhWVAbqYjCrCjTpm";
        let address = |place: &str| format!("/{place}/tcp/4001/p2p/{id}");
        let two = ["ip4/192.168.1.9", "dns4/alice.example"].map(address);
        let invitation = Invitation::to(&two).unwrap();
        let word = invitation.to_string();
        assert!(word.len() < 180, "{word}");
        assert_eq!(invitation.reach(), Reach::Everybody);
        assert_eq!(Invitation::to(&two[..1]).unwrap().reach(), Reach::Network);
        assert_eq!(format!(" {word}\n").parse(), Ok(invitation.clone()));
        assert_eq!(two.join(",").parse(), Ok(invitation));
        let damaged = Err(InvitationError::Damaged);
        assert_eq!(word[..word.len() - 1].parse::<Invitation>(), damaged);
        let none = Err(InvitationError::Prefix);
        for text in ["hello", "", "/ip4/192.0.2.1/tcp/4001", "pg1abc"] {
            assert_eq!(text.parse::<Invitation>(), none, "{text}");
        }
    }
}
