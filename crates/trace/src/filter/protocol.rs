//! The protocols that every node runs, used to detect typos when a filter is parsed. Any other word
//! may name a user's own protocol.
//!
//! Records name their own protocol. A test in the `lab` crate runs the real stack and checks that
//! every message, timer and step names a protocol listed here.

use super::nearest::nearest;

struct Protocol {
    name: &'static str,
    messages: &'static [&'static str],
}

const KNOWN: [Protocol; 2] = [
    Protocol {
        name: "kad",
        messages: &[
            "FIND_NODE",
            "NODES",
            "GET_PROVIDERS",
            "PROVIDERS",
            "ADD_PROVIDER",
            "GET_VALUE",
            "VALUE",
            "PUT_VALUE",
            "STORED",
            "REJECTED",
        ],
    },
    Protocol {
        name: "transfer",
        messages: &[
            "WANT_BLOCK",
            "WANT_HAVE",
            "BLOCK",
            "HAVE",
            "DONT_HAVE",
            "CANCEL",
            "WANTLIST",
        ],
    },
];

/// Common alternative names of these protocols.
const ALIASES: [(&str, &str); 3] = [("bitswap", "transfer"), ("dht", "kad"), ("kademlia", "kad")];

/// Returns the known protocol of which `word` is an alternative name or a typo.
pub(super) fn suggestion(word: &str) -> Option<&'static str> {
    if is_known(word) {
        return None;
    }
    let lower = word.to_lowercase();
    let alias = ALIASES.iter().find(|(name, _)| *name == lower);
    alias
        .map(|(_, canonical)| *canonical)
        .or_else(|| nearest(word, names()))
}

/// Returns the names of the protocols that every node runs.
pub(super) fn names() -> impl Iterator<Item = &'static str> {
    KNOWN.iter().map(|protocol| protocol.name)
}

/// Returns whether every node runs the protocol called `name`.
pub(super) fn is_known(name: &str) -> bool {
    names().any(|known| known == name)
}

/// Returns the message names of all known protocols.
pub(super) fn messages() -> impl Iterator<Item = &'static str> {
    KNOWN
        .iter()
        .flat_map(|protocol| protocol.messages.iter().copied())
}
