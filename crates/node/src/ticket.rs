//! [`Ticket`]: a token that holds everything needed to fetch content from a peer.
//!
//! A CID alone needs the DHT to find a provider; a ticket also holds the provider's peer id and
//! addresses. No standard text format holds all three, so Peerglass defines one:
//!
//! ```text
//!   pg1 ‖ base32( body ‖ first 4 bytes of SHA2-256(body) )        lower case, no padding
//!   body = protobuf { 1: CID, 2: peer id, 3: multiaddr, repeated }, all in their binary forms
//! ```
//!
//! Parsing ignores case and what mail and chat programs add to a token. It is otherwise strict:
//! each ticket has one text form. The checksum detects lost characters.

use std::fmt;
use std::str::FromStr;

use data_encoding::BASE32_NOPAD;
use libp2p::{Multiaddr, PeerId};
use peerglass_core::Key;
use peerglass_core::internal::pasted;
use peerglass_core::wire::{FieldReader, put_bytes_field};
use peerglass_store::{Cid, cid_from_bytes};
use thiserror::Error;

/// The prefix of every ticket.
pub const PREFIX: &str = "pg1";
const CHECKSUM: usize = 4;
/// Maximum number of addresses in a ticket.
pub const MAX_ADDRESSES: usize = 16;
/// Maximum length of a ticket's text, in bytes.
const MAX_LENGTH: usize = 8192;
const ALPHABET: &[u8; 32] = b"abcdefghijklmnopqrstuvwxyz234567";

/// The CID of some content, and a peer that provides it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Ticket {
    /// The root of the content.
    pub cid: Cid,
    /// The provider's peer ID.
    pub peer: PeerId,
    /// The provider's addresses, best first, without `/p2p` suffixes.
    pub addresses: Vec<Multiaddr>,
}

/// An error from parsing a ticket.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Error)]
pub enum TicketError {
    /// The text lacks the ticket prefix.
    #[error("a ticket begins with `pg1`: paste the whole ticket that `share` printed")]
    Prefix,
    /// The text exceeds the maximum length.
    #[error("the ticket exceeds the maximum length: paste only the ticket that `share` printed")]
    TooLong,
    /// The character at this position, counted from 1, is invalid.
    #[error("the ticket has an invalid character at position {0}: copy it again")]
    Character(usize),
    /// The checksum is wrong.
    #[error("the ticket is damaged or cut short: copy it again")]
    Checksum,
    /// The checksum is valid but the content is not: the ticket comes from other software, or was
    /// crafted.
    #[error(
        "the ticket is intact but its content is not understood ({0}): it may come from a newer \
         version"
    )]
    Content(&'static str),
}

impl fmt::Display for Ticket {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let mut bytes = Vec::new();
        put_bytes_field(&mut bytes, 1, &self.cid.to_bytes());
        put_bytes_field(&mut bytes, 2, &self.peer.to_bytes());
        for address in self.addresses.iter().take(MAX_ADDRESSES) {
            put_bytes_field(&mut bytes, 3, &address.to_vec());
        }
        let sum = checksum(&bytes);
        bytes.extend(sum);
        f.write_str(PREFIX)?;
        f.write_str(&base32(&bytes))
    }
}

/// Returns whether `text` begins with the ticket prefix, ignoring case.
#[must_use]
pub fn is_meant(text: &str) -> bool {
    pasted::has_prefix(text, PREFIX)
}

impl FromStr for Ticket {
    type Err = TicketError;

    fn from_str(text: &str) -> Result<Self, TicketError> {
        // QR codes use upper case.
        let read = pasted::read(text, PREFIX, |body| read(&body.to_ascii_lowercase()));
        read.ok_or(TicketError::Prefix)?
    }
}

/// Reads the text after the prefix.
fn read(text: &str) -> Result<Ticket, TicketError> {
    if PREFIX.len() + text.len() > MAX_LENGTH {
        return Err(TicketError::TooLong);
    }
    let bytes = from_base32(text)?;
    let (body, sum) = bytes
        .split_last_chunk::<CHECKSUM>()
        .ok_or(TicketError::Checksum)?;
    if checksum(body) != *sum {
        return Err(TicketError::Checksum);
    }
    let ticket = decode(body)?;
    // Accept only the canonical form: reordered fields or overlong varints indicate tampering.
    if ticket.to_string().strip_prefix(PREFIX) == Some(text) {
        Ok(ticket)
    } else {
        Err(TicketError::Content("a non-canonical encoding"))
    }
}

fn decode(body: &[u8]) -> Result<Ticket, TicketError> {
    let mut reader = FieldReader::new(body);
    let mut cid = None;
    let mut peer = None;
    let mut addresses = Vec::new();
    while let Some((number, value)) = reader
        .next()
        .map_err(|_| TicketError::Content("malformed fields"))?
    {
        let bytes = value
            .bytes()
            .map_err(|_| TicketError::Content("a field of the wrong type"))?;
        match number {
            1 if cid.is_none() => {
                cid = Some(
                    cid_from_bytes(bytes).map_err(|_| TicketError::Content("an invalid CID"))?,
                )
            }
            2 if peer.is_none() => {
                peer = Some(
                    PeerId::from_bytes(bytes)
                        .map_err(|_| TicketError::Content("an invalid peer id"))?,
                )
            }
            3 if addresses.len() < MAX_ADDRESSES => {
                addresses.push(
                    Multiaddr::try_from(bytes.to_vec())
                        .map_err(|_| TicketError::Content("an invalid address"))?,
                );
            }
            _ => return Err(TicketError::Content("an unknown or repeated field")),
        }
    }
    let cid = cid.ok_or(TicketError::Content("no CID"))?;
    let peer = peer.ok_or(TicketError::Content("no peer"))?;
    Ok(Ticket {
        cid,
        peer,
        addresses,
    })
}

fn checksum(body: &[u8]) -> [u8; CHECKSUM] {
    let [a, b, c, d, ..] = Key::of(body).to_bytes();
    [a, b, c, d]
}

/// Encodes `bytes` as RFC 4648 base32 in lower case, without padding.
fn base32(bytes: &[u8]) -> String {
    BASE32_NOPAD.encode(bytes).to_ascii_lowercase()
}

fn from_base32(text: &str) -> Result<Vec<u8>, TicketError> {
    if let Some(at) = text.bytes().position(|byte| !ALPHABET.contains(&byte)) {
        return Err(TicketError::Character(PREFIX.len() + at + 1));
    }
    // The decoder rejects impossible lengths and non-zero trailing bits, so a ticket has one text.
    let decoded = BASE32_NOPAD.decode(text.to_ascii_uppercase().as_bytes());
    decoded.map_err(|_| TicketError::Checksum)
}

#[cfg(test)]
mod tests {
    use super::*;
    use proptest::prelude::*;

    fn ticket(seed: [u8; 32], ports: &[u16]) -> Ticket {
        let key = libp2p::identity::Keypair::ed25519_from_bytes(seed).unwrap();
        let cid = "bafkr4ig4ljhnxasawambeqcsymycobuw7ftxdjr3iusquxax2maa5artku"
            .parse()
            .unwrap();
        let addresses = ports
            .iter()
            .map(|port| format!("/ip4/127.0.0.1/tcp/{port}").parse().unwrap())
            .collect();
        Ticket {
            cid,
            peer: key.public().to_peer_id(),
            addresses,
        }
    }

    #[test]
    fn the_text_form_does_not_change_between_versions() {
        let text = ticket([7; 32], &[4001]).to_string();
        assert_eq!(text, GOLDEN);
        assert_eq!(text.parse(), Ok(ticket([7; 32], &[4001])));
    }

    const GOLDEN: &str = "pg1bisacvi6edofutw3qjalagasibjmgmbha2lpsz3ruy5ukjiklql5gaaoqizvkergaasaqaisedveu3dd4kofecv66vihwezoyx4zkr3wv27l464siipou2iui3jcygqiar7qaaabayh2cmbyi6pq";

    #[test]
    fn common_typos_get_a_specific_error() {
        let text = ticket([1; 32], &[1]).to_string();
        assert_eq!("bafkqaaa".parse::<Ticket>(), Err(TicketError::Prefix));
        assert_eq!(
            text[..text.len() - 1].parse::<Ticket>(),
            Err(TicketError::Checksum)
        );
        assert_eq!("pg1".parse::<Ticket>(), Err(TicketError::Checksum));
        assert_eq!(text.to_uppercase().parse(), Ok(ticket([1; 32], &[1])));
        assert_eq!("pg10".parse::<Ticket>(), Err(TicketError::Character(4)));
        assert_eq!(
            format!("pg1{}", "a".repeat(10_000)).parse::<Ticket>(),
            Err(TicketError::TooLong)
        );
    }

    proptest! {
        #[test]
        fn tickets_round_trip(seed: [u8; 32], ports in proptest::collection::vec(1u16.., 0..MAX_ADDRESSES)) {
            let ticket = ticket(seed, &ports);
            prop_assert_eq!(ticket.to_string().parse(), Ok(ticket));
        }

        #[test]
        fn base32_is_one_to_one(bytes: Vec<u8>) {
            prop_assert_eq!(from_base32(&base32(&bytes)), Ok(bytes));
        }

        #[test]
        fn a_changed_letter_is_noticed(seed: [u8; 32], at in 3usize..100, letter in 0usize..32) {
            let text = ticket(seed, &[4001]).to_string();
            let mut changed = text.clone().into_bytes();
            changed[at] = ALPHABET[letter];
            let changed = String::from_utf8(changed).unwrap();
            prop_assert_eq!(changed.parse::<Ticket>().is_ok(), changed == text);
        }

        #[test]
        fn any_text_parses_or_fails_without_panic(text in "pg1[a-z2-7]{0,200}") {
            let _ = text.parse::<Ticket>();
        }
    }
}
