//! [`Invitation`]: a user's card and pass, encoded as one token for a friend outside the LAN.
//!
//! ```text
//!   pgi1 ‖ base64url( text ‖ first 4 bytes of its hash )
//!   text = ADDRESS,ADDRESS,/sni/CARD.PASS/p2p/ID
//! ```
//!
//! Version 0.1.0 wrote only the libp2p addresses and the peer ID. The card is written as one more
//! multiaddr, which no transport dials, so that each version can use the other's invitations. A
//! user without libp2p has neither addresses nor an ID.
//!
//! The card is signed, and every libp2p connection authenticates the ID. An invitation therefore
//! leads only to the user who issued it.

use core::fmt;
use core::str::FromStr;
use std::net::{IpAddr, SocketAddr};

use base64::Engine;
use base64::engine::general_purpose::URL_SAFE_NO_PAD;
use peerglass_core::Key;
use peerglass_core::internal::pasted;
use peerglass_mail::Card;
use peerglass_node::{Multiaddr, Reach};
use thiserror::Error;

use super::envelope::Pass;
use super::legacy::id_of;
use crate::transport::Address;
use crate::transports::libp2p::is_address;

/// The prefix of every invitation.
const PREFIX: &str = "pgi1";
/// The multiaddr component whose value is the card and the pass.
const CARD: &str = "/sni/";
const CHECKSUM: usize = 4;
/// Maximum length of a token.
const MAX_LEN: usize = 4 << 10;

/// A token with which a friend outside the LAN can reach a user and write to them.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Invitation {
    /// The libp2p addresses, for version 0.1.0.
    address: Option<Address>,
    /// `None`: version 0.1.0 wrote the invitation.
    friend: Option<Box<Friend>>,
}

/// The reason why a text is not an invitation.
#[derive(Clone, Debug, PartialEq, Eq, Error)]
pub enum InvitationError {
    /// It is neither a token nor a libp2p address.
    #[error(
        "an invitation begins with `pgi1`: paste the whole token that INVITE shows your friend, \
         or an address like /ip4/192.0.2.1/tcp/4001/p2p/12D3KooW…; an access line (`pgw1`) \
         belongs in PEERGLASS_NET_ACCESS"
    )]
    Prefix,
    /// A character is missing or wrong.
    #[error("the invitation is damaged or cut short: copy it again")]
    Damaged,
}

/// A remote contact, as invitations and the chat's database record it: `CARD.PASS`.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct Friend {
    pub(super) card: Card,
    /// The pass of the contact's invitation. It is all zeros if this user was the inviter.
    pub(super) pass: Pass,
}

impl Invitation {
    /// Returns the invitation of a user whose libp2p node, if any, is at `address`.
    pub(super) fn new(user: Friend, address: Option<Address>) -> Self {
        let friend = Some(Box::new(user));
        Self { address, friend }
    }

    /// Returns the inviter's card, whose key is the one that chat shows. Invitations of version
    /// 0.1.0 have none.
    #[must_use]
    pub fn card(&self) -> Option<&Card> {
        self.friend().map(|friend| &friend.card)
    }

    /// Returns the widest scope (this machine, its networks or the Internet) from which any of the
    /// invitation's addresses is reachable.
    #[must_use]
    pub fn reach(&self) -> Reach {
        let libp2p = self.address.iter().flat_map(|all| all.split(','));
        let hints = self.card().into_iter().flat_map(|card| &card.hints);
        let hints = hints.map(|hint| match &*hint.carrier {
            "ble" => Reach::Network,
            _ => reach_of(&hint.address),
        });
        libp2p
            .map(reach_of)
            .chain(hints)
            .max()
            .unwrap_or(Reach::Nobody)
    }

    pub(super) fn address(&self) -> Option<&Address> {
        self.address.as_ref()
    }

    pub(super) fn friend(&self) -> Option<&Friend> {
        self.friend.as_deref()
    }

    /// Reads the text inside a token.
    fn read(text: &str) -> Option<Self> {
        let id = text.rfind("/p2p/").map_or("", |at| &text[at..]);
        let text = text.replace(id, "");
        let mut addresses = Vec::new();
        let mut friend = None;
        for part in text.split(',') {
            match part.strip_prefix(CARD) {
                Some(record) => friend = Some(Box::new(Friend::parse(record)?)),
                None => addresses.push(format!("{part}{id}")),
            }
        }
        let address = (!addresses.is_empty()).then(|| Address::from(addresses.join(",")));
        let is_valid = address.as_deref().is_none_or(is_address);
        is_valid.then_some(Self { address, friend })
    }
}

/// Returns the scope of a multiaddr, a URL or `host:port`.
fn reach_of(address: &str) -> Reach {
    let part = address.split("/p2p/").next().unwrap_or_default();
    if let Ok(multiaddr) = part.parse() {
        return Reach::of(&multiaddr);
    }
    let part = part.split_once("://").map_or(part, |(_, rest)| rest);
    let host = part.split('/').next().unwrap_or_default();
    let ip = host.parse().map(|socket: SocketAddr| socket.ip());
    let Ok(ip) = ip.or_else(|_| host.parse::<IpAddr>()) else {
        return Reach::Everybody;
    };
    let multiaddr = format!("{}/tcp/1", Multiaddr::from(ip)).parse();
    multiaddr.map_or(Reach::Nobody, |multiaddr| Reach::of(&multiaddr))
}

fn checksum(text: &[u8]) -> [u8; CHECKSUM] {
    let key = Key::of(text).to_bytes();
    [key[0], key[1], key[2], key[3]]
}

impl fmt::Display for Invitation {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        // The ID is written once, at the end.
        let address = self.address.as_deref();
        let id = address.map(|address| format!("/p2p/{}", id_of(address)));
        let id = id.unwrap_or_default();
        let mut parts = Vec::from_iter(address.map(|address| address.replace(&id, "")));
        parts.extend(self.friend().map(|friend| format!("{CARD}{friend}")));
        let text = parts.join(",") + &id;
        let token = [text.as_bytes(), &checksum(text.as_bytes())].concat();
        write!(f, "{PREFIX}{}", URL_SAFE_NO_PAD.encode(token))
    }
}

impl FromStr for Invitation {
    type Err = InvitationError;

    fn from_str(text: &str) -> Result<Self, InvitationError> {
        let address = pasted::trim(text);
        if address.len() <= MAX_LEN && address.starts_with('/') && is_address(&address) {
            let address = Some(address.into());
            let friend = None;
            return Ok(Self { address, friend });
        }
        let read = pasted::read(text, PREFIX, |body| {
            let token = URL_SAFE_NO_PAD.decode(body).unwrap_or_default();
            token
                .split_last_chunk::<CHECKSUM>()
                .filter(|(text, sum)| {
                    PREFIX.len() + body.len() <= MAX_LEN && checksum(text) == **sum
                })
                .and_then(|(text, _)| Self::read(core::str::from_utf8(text).ok()?))
                .ok_or(InvitationError::Damaged)
        });
        read.ok_or(InvitationError::Prefix)?
    }
}

impl Friend {
    pub(super) fn parse(record: &str) -> Option<Self> {
        let (card, pass) = record.split_once('.')?;
        Some(Self {
            card: card.parse().ok()?,
            pass: URL_SAFE_NO_PAD.decode(pass).ok()?.try_into().ok()?,
        })
    }
}

impl fmt::Display for Friend {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}.{}", self.card, URL_SAFE_NO_PAD.encode(self.pass))
    }
}

#[cfg(test)]
mod tests {
    use peerglass_mail::Mail;

    use super::*;

    const ID: &str = "12D3KooWQ8mzfHEfVuQKgQPPFGUvNhqcKWjGUhWVAbqYjCrCjTpm";

    fn invitation(parts: &[&str]) -> Invitation {
        let all = parts.iter().map(|at| format!("/{at}/tcp/4001/p2p/{ID}"));
        let address = all.collect::<Vec<_>>().join(",");
        let user = Friend {
            card: Mail::new(&[1; 32], "alice").card().clone(),
            pass: [7; 16],
        };
        Invitation::new(user, (!parts.is_empty()).then(|| address.into()))
    }

    #[test]
    fn a_token_round_trips_and_a_part_of_it_is_refused() {
        for parts in [&["ip4/192.168.1.9", "dns4/alice.example"][..], &[]] {
            let invitation = invitation(parts);
            let damaged = Err(InvitationError::Damaged);
            let token = invitation.to_string();
            assert_eq!(format!(" {token}\n").parse(), Ok(invitation));
            assert_eq!(token[..token.len() - 1].parse::<Invitation>(), damaged);
        }
        for text in ["hello", "", "/ip4/192.0.2.1/tcp/4001", "pg1abc"] {
            let error = text.parse::<Invitation>();
            assert_eq!(error, Err(InvitationError::Prefix), "{text}");
        }
    }

    #[test]
    fn an_address_is_an_invitation_without_a_card() {
        let address = format!("/ip4/192.168.1.9/tcp/4001/p2p/{ID}");
        let invitation: Invitation = address.parse().unwrap();
        assert_eq!(invitation.card(), None);
        assert_eq!(invitation.to_string().parse(), Ok(invitation));
    }

    /// The body is the parser of version 0.1.0.
    #[test]
    fn the_released_parser_finds_the_addresses_in_a_token() {
        let token = invitation(&["ip4/192.168.1.9"]).to_string();
        let bytes = URL_SAFE_NO_PAD.decode(&token[PREFIX.len()..]).unwrap();
        let (text, sum) = bytes.split_last_chunk::<CHECKSUM>().unwrap();
        assert_eq!(checksum(text), *sum);
        let text = core::str::from_utf8(text).unwrap();
        let id = format!("/p2p/{}", id_of(text));
        let address = text.replace(&id, "").replace(',', &format!("{id},")) + &id;
        assert!(is_address(&address));
        assert!(address.starts_with(&format!("/ip4/192.168.1.9/tcp/4001/p2p/{ID},")));
    }

    #[test]
    fn the_reach_is_that_of_the_best_address_of_any_transport() {
        let parts = ["ip4/192.168.1.9", "dns4/alice.example"];
        assert_eq!(invitation(&parts).reach(), Reach::Everybody);
        assert_eq!(invitation(&parts[..1]).reach(), Reach::Network);
        assert_eq!(invitation(&[]).reach(), Reach::Nobody);
        assert_eq!(reach_of("ws://127.0.0.1:8008"), Reach::Machine);
        assert_eq!(reach_of("ws://10.0.0.1/chat"), Reach::Network);
        assert_eq!(reach_of("wss://alice.example"), Reach::Everybody);
    }
}
