//! [`AccessLine`]: all that a user needs to reach a covert listener, as one token to paste.
//!
//! ```text
//!   pgw1 ‖ base64url( listener's key, 32 ‖ ticket, 16 ‖ URL ‖ first 4 bytes of their SHA-256 )
//! ```
//!
//! The types that hold a secret implement neither `Debug` nor `Display`. The layers above know a
//! listener only by the line's [address](AccessLine::address), so they have no secret to leak.

use std::fmt;
use std::net::IpAddr;

use data_encoding::{BASE64URL_NOPAD, HEXLOWER};
use peerglass_core::internal::pasted;
use peerglass_core::internal::redact::SHORTEST_SECRET;
use sha2::{Digest, Sha256};
use tokio_tungstenite::tungstenite::http::Uri;

use super::CovertError;
use super::noise::PublicKey;

const PREFIX: &str = "pgw1";
/// The prefix of the addresses that stand for access lines.
pub(in super::super) const ADDRESS_PREFIX: &str = "covert/";
/// The length of a peer's key as text. A key may start with `PREFIX` too, but an access line is
/// always longer.
const KEY_TEXT: usize = 43;
const CHECKSUM: usize = 4;
const LONGEST_URL: usize = 512;

pub(super) struct AccessLine {
    pub(super) key: PublicKey,
    pub(super) ticket: Ticket,
    pub(super) url: Url,
}

/// The secret that admits one peer.
#[derive(Clone, Copy)]
pub(super) struct Ticket(pub(super) [u8; 16]);

/// The hash of a ticket, which names it in files and addresses.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct TicketId([u8; 16]);

/// The public URL of a covert listener.
pub(super) struct Url {
    pub(super) uri: Uri,
}

impl AccessLine {
    pub(super) fn parse(text: &str) -> Result<Self, CovertError> {
        let read = pasted::read(text, PREFIX, |body| {
            let bytes = BASE64URL_NOPAD.decode(body.as_bytes()).unwrap_or_default();
            Self::decode(&bytes).ok_or(CovertError::Line)
        });
        read.ok_or(CovertError::Line)?
    }

    fn decode(bytes: &[u8]) -> Option<Self> {
        let (body, sum) = bytes.split_last_chunk::<CHECKSUM>()?;
        if !Sha256::digest(body).starts_with(sum) {
            return None;
        }
        let (key, rest) = body.split_first_chunk()?;
        let (ticket, url) = rest.split_first_chunk()?;
        Some(Self {
            key: *key,
            ticket: Ticket(*ticket),
            url: Url::parse(str::from_utf8(url).ok()?).ok()?,
        })
    }

    pub(super) fn encode(&self) -> String {
        let url = self.url.uri.to_string();
        let mut bytes = [&self.key[..], &self.ticket.0, url.as_bytes()].concat();
        let sum = Sha256::digest(&bytes);
        bytes.extend_from_slice(&sum[..CHECKSUM]);
        format!("{PREFIX}{}", BASE64URL_NOPAD.encode(&bytes))
    }

    /// Returns `covert/HOST/ID`, the transport's address of the listener.
    pub(super) fn address(&self) -> String {
        let host = self.url.uri.host().unwrap_or_default();
        format!("{ADDRESS_PREFIX}{host}/{}", self.ticket.id())
    }
}

/// Returns whether `text` is meant as an access line, and not as a key or a host and port.
pub(crate) fn is_line(text: &str) -> bool {
    let text = pasted::trim(text);
    pasted::has_prefix(&text, PREFIX) && text.len() > KEY_TEXT && !text.contains(':')
}

/// Returns the transport's address for an access line.
pub(crate) fn address_of(line: &str) -> Result<String, CovertError> {
    Ok(AccessLine::parse(line)?.address())
}

impl Ticket {
    pub(super) fn id(&self) -> TicketId {
        let hash = Sha256::digest(self.0);
        TicketId(std::array::from_fn(|at| hash[at]))
    }
}

impl TicketId {
    pub(super) fn parse(text: &str) -> Option<Self> {
        let bytes = HEXLOWER.decode(text.as_bytes()).ok()?;
        bytes.try_into().ok().map(Self)
    }
}

impl fmt::Display for TicketId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&HEXLOWER.encode(&self.0))
    }
}

impl Url {
    pub(super) fn parse(text: &str) -> Result<Self, CovertError> {
        let uri = text.parse().map_err(|_| CovertError::Url("it is no URL"))?;
        let url = Self { uri };
        // A web server would normalize anything else before it compares the path.
        let is_unreserved = |c: char| c.is_ascii_alphanumeric() || "-._~/".contains(c);
        let problem = if text.len() > LONGEST_URL {
            "it is longer than 512 bytes"
        } else if !text.starts_with("wss://") && !text.starts_with("ws://") {
            "it does not begin with `wss://`"
        } else if text.contains(['@', '?', '#']) || !url.path().chars().all(is_unreserved) {
            "it must have only a host, a port and a path of letters, digits and `-._~/`"
        } else if url.uri.host().is_none_or(str::is_empty) || !url.has_valid_port() {
            "its host or port is invalid"
        } else if text.starts_with("ws://") && !url.is_loopback() {
            "`ws://` would send the secret path unencrypted, and is for this machine only"
        } else if url.path().split('/').all(|it| it.len() < SHORTEST_SECRET) {
            "its path has no secret of at least 22 characters"
        } else {
            return Ok(url);
        };
        Err(CovertError::Url(problem))
    }

    pub(super) fn path(&self) -> &str {
        self.uri.path()
    }

    /// Returns the host, and the port if the URL has one.
    pub(super) fn authority(&self) -> &str {
        self.uri.authority().map_or("", |it| it.as_str())
    }

    fn has_valid_port(&self) -> bool {
        let has_port = Some(self.authority()) != self.uri.host();
        !has_port || self.uri.port_u16().is_some_and(|port| port != 0)
    }

    fn is_loopback(&self) -> bool {
        let host = self.uri.host().unwrap_or_default().trim_matches(['[', ']']);
        host == "localhost" || host.parse().is_ok_and(|ip: IpAddr| ip.is_loopback())
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    const SECRET: &str = "4f9c1d7e0b6a48239e5d7c3b1a0f8e62";

    fn line(key: PublicKey, ticket: [u8; 16]) -> AccessLine {
        let url = Url::parse(&format!("wss://example.org:8443/a/{SECRET}")).unwrap();
        let ticket = Ticket(ticket);
        AccessLine { key, ticket, url }
    }

    #[test]
    fn a_url_that_would_not_hide_the_listener_is_refused_and_not_quoted() {
        for (url, problem) in [
            ("wss://example.org/chat", "no secret"),
            ("ws://example.org/SECRET", "unencrypted"),
            ("https://example.org/SECRET", "`wss://`"),
            ("wss://example.org/?SECRET", "only a host"),
            ("wss://example.org/%41SECRET", "only a host"),
            ("wss://example.org:99999/SECRET", "port is invalid"),
            ("wss://example.org/SECRET\r\nX: 1", "no URL"),
        ] {
            let error = Url::parse(&url.replace("SECRET", SECRET)).err().unwrap();
            let shown = format!("{error} {error:?}");
            assert!(shown.contains(problem), "{shown}");
            assert!(!shown.contains(SECRET), "{shown}");
        }
        for host in ["localhost", "127.0.0.1:8008", "[::1]:8008"] {
            assert!(Url::parse(&format!("ws://{host}/{SECRET}")).is_ok());
        }
    }

    #[test]
    fn hosts_and_keys_with_the_prefix_are_not_access_lines() {
        for text in ["pgw1.example:80", &format!("pgw1{}", "A".repeat(39))] {
            assert!(!is_line(text), "{text}");
        }
    }

    proptest! {
        #[test]
        fn a_line_parses_wrapped_but_not_truncated(key: PublicKey, ticket: [u8; 16], at: usize) {
            let text = line(key, ticket).encode();
            let (start, end) = text.split_at(at % text.len());
            let wrapped = AccessLine::parse(&format!(" {start}\r\n{end}\n")).unwrap();
            prop_assert_eq!(wrapped.encode(), &*text);
            prop_assert!(!wrapped.address().contains(SECRET));
            prop_assert!(AccessLine::parse(start).is_err());
        }
    }
}
