//! The source of a fetch: a CID or a ticket, optionally followed by a path.
//!
//! ```text
//!   bafy…            pg1…              the entire content
//!   bafy…/a/b.jpg    pg1…/a/b.jpg      the entry at that path
//!   ipfs://bafy…/a%20b.jpg             as browsers write it
//!   /ipfs/bafy…/a b.jpg                as IPFS programs write it
//!   https://ipfs.io/ipfs/bafy…/a       the address of a gateway: only the path is used
//! ```

use std::path::PathBuf;

use peerglass_core::Key;
use peerglass_core::internal::pasted;
use peerglass_node::{Node, PeerInfo, Ticket, ticket};
use peerglass_store::{Cid, parse_cid};

use crate::error::{Error, While};
use crate::text::hex;

/// A parsed ticket or CID.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Source {
    /// The CID at which the path begins.
    pub(crate) root: Cid,
    /// The ticket, if one was given.
    pub(crate) ticket: Option<Ticket>,
    /// Names separated by single slashes; empty for the root.
    pub(crate) path: String,
}

impl Source {
    pub(crate) fn parse(text: &str) -> Result<Self, Error> {
        // A space at the end belongs to the last component of a path.
        let text = pasted::unquote(text.trim_end_matches(['\n', '\r', '\t']));
        if ticket::is_meant(text) {
            let (ticket, path) = text.split_once('/').unwrap_or((text, ""));
            let ticket: Ticket = ticket
                .parse()
                .blaming_input(|| "read the ticket".to_owned())?;
            return Ok(Self {
                root: ticket.cid,
                ticket: Some(ticket),
                path: normalize_path(path),
            });
        }
        let (cid, path) = split(text);
        Ok(Self {
            root: parse_cid(&cid).blaming_input(|| "read what to get".to_owned())?,
            ticket: None,
            path: normalize_path(&path),
        })
    }

    /// Returns the peer of the ticket.
    pub(crate) fn sources(&self) -> Vec<PeerInfo> {
        let source = |ticket: &Ticket| PeerInfo {
            id: ticket.peer,
            addresses: ticket.addresses.clone(),
        };
        self.ticket.iter().map(source).collect()
    }

    /// Returns the node handle with which to request the content. Only a bare CID may be disclosed
    /// to other peers.
    pub(crate) fn restrict_disclosure(&self, node: &Node) -> Node {
        match &self.ticket {
            Some(ticket) => node.within(ticket.cid),
            None => node.clone(),
        }
    }

    /// Returns an id that can be a file name.
    pub(crate) fn id(&self) -> String {
        if self.path.is_empty() {
            return self.root.to_string();
        }
        let path = Key::of(self.path.as_bytes()).to_bytes();
        format!("{}-{}", self.root, hex(&path[..8]))
    }

    /// Returns the default target: the last component of the path, or the CID.
    pub(crate) fn name(&self) -> PathBuf {
        match self.path.rsplit('/').next() {
            None | Some("" | "." | "..") => self.root.to_string().into(),
            Some(name) => peerglass_store::internal::storable_name(name).into(),
        }
    }
}

/// Joins a ticket that the shell has split at its line breaks, as in `get $(cat ticket.txt)`.
/// Returns the first argument, and those after it.
pub(crate) fn rejoin<'a>(first: &str, rest: &'a [String]) -> (String, &'a [String]) {
    let joined = (0..=rest.len()).map(|n| (first.to_owned() + &rest[..n].concat(), &rest[n..]));
    let mut tickets = joined.filter(|(text, _)| ticket::is_meant(text));
    let whole = tickets.find(|(text, _)| Source::parse(text).is_ok());
    whole.unwrap_or_else(|| (first.to_owned(), rest))
}

/// Splits `text` into the CID and the path.
fn split(text: &str) -> (String, String) {
    let url = text.starts_with("https://") || text.starts_with("http://");
    let gateway = text.split_once("/ipfs/").filter(|_| url);
    let (rest, escaped) = match (text.strip_prefix("ipfs://"), gateway) {
        (Some(rest), _) | (None, Some((_, rest))) => (rest, true),
        _ => (
            text.strip_prefix("/ipfs/")
                .or_else(|| text.strip_prefix("ipfs/"))
                .unwrap_or(text),
            false,
        ),
    };
    // Pass IPNS names on unchanged: the CID parser has a specific error for them.
    if rest.starts_with("/ipns/") || rest.starts_with("ipns://") {
        return (text.to_owned(), String::new());
    }
    let rest = rest.trim_start_matches('/');
    let (cid, path) = rest.split_once('/').unwrap_or((rest, ""));
    if escaped {
        let end = |text: &str| text.split(['?', '#']).next().unwrap_or_default().to_owned();
        (end(cid), unescaped(&end(path)))
    } else {
        (cid.to_owned(), path.to_owned())
    }
}

/// Removes empty components from a path.
fn normalize_path(path: &str) -> String {
    let names: Vec<_> = path.split('/').filter(|name| !name.is_empty()).collect();
    names.join("/")
}

/// Decodes percent-encoding (RFC 3986, section 2.1). Invalid escapes stay.
fn unescaped(text: &str) -> String {
    percent_encoding::percent_decode_str(text)
        .decode_utf8_lossy()
        .into_owned()
}

#[cfg(test)]
mod tests {
    use super::*;

    const CID: &str = "bafkr4ig4ljhnxasawambeqcsymycobuw7ftxdjr3iusquxax2maa5artku";

    fn path(text: &str) -> String {
        let wanted = Source::parse(text).unwrap_or_else(|failure| panic!("{text}: {failure}"));
        assert_eq!(wanted.root.to_string(), CID);
        wanted.path
    }

    #[test]
    fn a_path_is_read_in_every_way_that_people_paste_it() {
        for (text, expected) in [
            ("CID", ""),
            ("CID/", ""),
            ("CID/sub/1k", "sub/1k"),
            ("/ipfs/CID//sub/a b%20.txt/", "sub/a b%20.txt"),
            ("ipfs/CID/sub", "sub"),
            ("ipfs://CID/a%20b/Stra%C3%9Fe?filename=x#top", "a b/Straße"),
            ("\"ipfs://CID\"", ""),
            ("CID/the girls'", "the girls'"),
            ("'CID/12\"'", "12\""),
            (" CID ", ""),
            ("> <CID>.", ""),
            ("“CID/a (1)”", "a (1)"),
            ("CID/trail \n", "trail "),
            ("https://ipfs.io/ipfs/CID/a/100%", "a/100%"),
        ] {
            assert_eq!(path(&text.replace("CID", CID)), expected, "{text}");
        }
    }

    #[test]
    fn an_invalid_source_gets_a_specific_remedy() {
        for (text, words) in [
            ("/ipns/docs.ipfs.tech/a", "IPNS"),
            ("ipns://docs.ipfs.tech", "IPNS"),
            ("nonsense/with/path", "\"nonsense\" is not a CID"),
            ("https://example.org/file", "is not a CID"),
            ("/music/file", "is not a CID"),
            ("pg1abc/a", "ticket"),
            ("", "empty"),
        ] {
            let failure = Source::parse(text).unwrap_err().to_string();
            assert!(failure.contains(words), "{text}: {failure}");
        }
    }

    #[test]
    fn a_path_inside_a_share_keeps_its_name() {
        let named = |text: &str| Source::parse(&text.replace("CID", CID)).unwrap().name();
        assert_eq!(named("CID/a/b.jpg"), PathBuf::from("b.jpg"));
        assert_eq!(named("CID"), PathBuf::from(CID));
        assert_eq!(named("CID/a/.."), PathBuf::from(CID));
    }
}
