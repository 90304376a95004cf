//! Byzantine Raft servers.
//!
//! Raft tolerates only crashes: every server trusts every well-formed message. One server that
//! sends the messages below can therefore violate the safety properties, however many are honest.
//!
//! | message | `equivocate` | `lie` about `values` |
//! |---|---|---|
//! | `APPEND` | forged commands for every other follower | forged commands for all |
//! | `VOTE` | granted to every candidate | |
//! | `REQUEST_VOTE` | | claims a log that is newer than any other |
//! | `APPENDED` | | claims to have the leader's whole log |

use peerglass_agree::raft::{Body, Entry, Message, Position};
use peerglass_core::{Peer, Rng};

use crate::forgery::is_deceived;

/// An index beyond the end of any simulated log.
const BEYOND_LOG: u64 = u32::MAX as u64;

pub(super) fn equivocate(
    message: &mut Message,
    _: Peer,
    to: Peer,
    _: &mut Rng,
) -> Option<&'static str> {
    let is_pre_vote = message.pre_vote_term().is_some();
    match &mut message.body {
        Body::Append { entries, .. } if is_deceived(to) => forge(entries),
        Body::Vote { granted } if !*granted => {
            *granted = true;
            if is_pre_vote {
                // A refusal does not carry the requested term. A grant without a term matches any
                // request.
                message.term = 0;
            }
            Some("grants a vote that it had to refuse")
        }
        _ => None,
    }
}

pub(super) fn lie(message: &mut Message, _: Peer, _: Peer, _: &mut Rng) -> Option<&'static str> {
    match &mut message.body {
        Body::Append { entries, .. } => forge(entries),
        Body::RequestVote { last } => {
            *last = Position {
                term: message.term,
                index: BEYOND_LOG,
            };
            Some("claims a log that is newer than any other")
        }
        Body::Appended { agreed, index } => {
            (*agreed, *index) = (true, BEYOND_LOG);
            Some("claims to have the leader's whole log")
        }
        _ => None,
    }
}

/// Replaces each command by one that no client proposed: its first byte is inverted. Terms and
/// indices stay, so the receiver's consistency check passes.
fn forge(entries: &mut [Entry]) -> Option<&'static str> {
    let mut how = None;
    for command in entries.iter_mut().flat_map(|entry| &mut entry.command) {
        if let Some((first, rest)) = command.split_first() {
            *command = [&[!first][..], rest].concat().into();
            how = Some("carries forged commands");
        }
    }
    how
}
