//! Matches received messages with sent ones across runs.
//!
//! Two records can be of the same message if sender, receiver, type, contents and size agree.
//! Node-local values are ignored: handles and request ids. Streams preserve order, so among
//! identical messages the receipts are a subsequence of those sent, but it is unknown which were
//! lost:
//!
//! ```text
//!   sent at A        s1 ─ ✗    s2 ─────▶ r1    s3 ─ ✗    s4 ─────▶ r2
//!
//!   earliest         s1 ───────────────▶ r1    s3 or s2 ──────────▶ r2      never later than it was sent
//!   latest                     s2 ─────▶ r1              s4 ─────▶ r2       of those sent before it arrived
//! ```
//!
//! *Earliest* matches each receipt with the first unmatched message. By induction, that was never
//! sent later than the true one, so a delay may be overestimated but never underestimated. Clock
//! estimation needs this, because it relies on the shortest delays.
//!
//! *Latest* matches each receipt, from the last backwards, with the last message sent before it
//! arrived, which requires corrected clocks. A lost request is retransmitted after a timeout, which
//! is longer than a response takes, so this match is nearly always right. It determines causes.
//!
//! A node that looks up a peer it knows records a handle, while a queried node that does not know
//! the peer records a key. Messages without an exact match are therefore matched again, with peers
//! and keys treated as equal.

use std::collections::BTreeMap;

use peerglass_core::{Peer, Time};

use super::Clock;
use crate::fingerprint::{self, PeerHandles};
use crate::{Kind, Row};

/// A message known at both ends.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Match {
    /// The index of the sender's run.
    pub(super) sender: usize,
    /// The sequence number of the sent record, in the sender's run.
    pub(super) sent: u64,
    /// The send time, on the sender's clock.
    pub(super) sent_at: Time,
    /// The index of the receiver's run.
    pub(super) receiver: usize,
    /// The sequence number of the received record, in the receiver's run.
    pub(super) received: u64,
    /// The receive time, on the receiver's clock.
    pub(super) received_at: Time,
}

/// A message at one end.
#[derive(Clone, Copy, Debug)]
struct MessageRecord {
    seq: u64,
    time: Time,
    other: Peer,
    content_hash: u64,
    /// The content hash with peers and keys treated as equal.
    loose: u64,
    bytes: u64,
}

/// The messages of a run.
#[derive(Clone, Debug, Default)]
pub(super) struct Messages {
    /// The sent messages that were not dropped, in sequence order.
    sent: Vec<MessageRecord>,
    received: Vec<MessageRecord>,
}

impl Messages {
    pub(super) fn add(&mut self, row: &Row) {
        let Some(other) = row.other else { return };
        let [content_hash, loose] = [PeerHandles::NodeLocal, PeerHandles::NodeLocalOrKeys]
            .map(|peers| fingerprint::content_hash(row, peers));
        let end = MessageRecord {
            seq: row.seq,
            time: row.time,
            other,
            content_hash,
            loose,
            bytes: row.bytes.unwrap_or_default(),
        };
        match row.which() {
            Some(Kind::Sent) => self.sent.push(end),
            Some(Kind::Received) => self.received.push(end),
            // A node drops what it cannot send, mostly at once.
            Some(Kind::Dropped) => {
                if let Some(at) = row
                    .cause
                    .and_then(|cause| self.sent.binary_search_by_key(&cause, |sent| sent.seq).ok())
                {
                    self.sent.remove(at);
                }
            }
            _ => {}
        }
    }
}

/// Identical messages from one node to another.
#[derive(Clone, Debug)]
pub(super) struct Group {
    sender: usize,
    receiver: usize,
    /// The sequence number and local time of each record, as in `received`.
    sent: Vec<(u64, Time)>,
    received: Vec<(u64, Time)>,
}

/// Sender and receiver, fingerprint, and size.
type Key = ((usize, usize), u64, u64);

/// A message at one end, with its sender and receiver identified.
type IdentifiedRecord = ((usize, usize), MessageRecord);

/// Groups the messages that may match, and counts the receipts from nodes that have a run.
/// `node_of` maps a run's handle to the index of that peer's run.
pub(super) fn group(
    messages: &[Messages],
    node_of: impl Fn(usize, Peer) -> Option<usize>,
) -> (Vec<Group>, usize) {
    let mut sent = Vec::<IdentifiedRecord>::new();
    let mut received = Vec::<IdentifiedRecord>::new();
    for (node, messages) in messages.iter().enumerate() {
        let known = |end: &MessageRecord| node_of(node, end.other).map(|other| (other, *end));
        sent.extend(
            messages
                .sent
                .iter()
                .filter_map(known)
                .map(|(other, end)| ((node, other), end)),
        );
        received.extend(
            messages
                .received
                .iter()
                .filter_map(known)
                .map(|(other, end)| ((other, node), end)),
        );
    }
    let receipts = received.len();
    let (mut groups, sent, received) = group_by_fingerprint(sent, received, |end| end.content_hash);
    groups.extend(group_by_fingerprint(sent, received, |end| end.loose).0);
    (groups, receipts)
}

/// Groups messages by `content_hash`. Also returns the sent and received messages that
/// remain ungrouped.
fn group_by_fingerprint(
    sent: Vec<IdentifiedRecord>,
    received: Vec<IdentifiedRecord>,
    content_hash: impl Fn(&MessageRecord) -> u64,
) -> (Vec<Group>, Vec<IdentifiedRecord>, Vec<IdentifiedRecord>) {
    let mut groups = BTreeMap::<Key, (Vec<IdentifiedRecord>, Vec<IdentifiedRecord>)>::new();
    for (ends, end) in sent {
        groups
            .entry((ends, content_hash(&end), end.bytes))
            .or_default()
            .0
            .push((ends, end));
    }
    let mut unmatched_sent = Vec::new();
    let mut unmatched_received = Vec::new();
    for (ends, end) in received {
        let group = groups
            .get_mut(&(ends, content_hash(&end), end.bytes))
            .map_or(&mut unmatched_received, |group| &mut group.1);
        group.push((ends, end));
    }
    let mut found = Vec::new();
    for (((sender, receiver), ..), (sent, received)) in groups {
        if received.is_empty() {
            unmatched_sent.extend(sent);
        } else {
            let moments = |of: Vec<IdentifiedRecord>| {
                of.into_iter().map(|(_, end)| (end.seq, end.time)).collect()
            };
            found.push(Group {
                sender,
                receiver,
                sent: moments(sent),
                received: moments(received),
            });
        }
    }
    unmatched_sent.sort_by_key(|((sender, _), end)| (*sender, end.seq));
    (found, unmatched_sent, unmatched_received)
}

impl Group {
    /// Matches each receipt with the first unmatched message.
    pub(super) fn earliest(&self) -> impl Iterator<Item = Match> {
        self.sent
            .iter()
            .zip(&self.received)
            .map(|(sent, received)| self.of(*sent, *received))
    }

    /// Matches each receipt, from the last backwards, with the last unmatched message sent before
    /// it arrived. Falls back to the match of [`Group::earliest`] if there is none.
    pub(super) fn latest(&mut self, clocks: &[Clock]) -> Vec<Match> {
        let (Some(sender), Some(receiver)) = (clocks.get(self.sender), clocks.get(self.receiver))
        else {
            return Vec::new();
        };
        let are_comparable = sender.reference() == receiver.reference();
        let mut found = Vec::new();
        let mut left = self.sent.len();
        for (nth, received) in self.received.iter().enumerate().rev() {
            let arrived = receiver.at_ns(received.1);
            let before =
                self.sent[..left].partition_point(|(_, time)| sender.at_ns(*time) <= arrived);
            let at = match before.checked_sub(1).filter(|_| are_comparable) {
                Some(at) => at,
                None if nth < left => nth,
                None => continue,
            };
            left = at;
            found.push(self.of(self.sent[at], *received));
        }
        found
    }

    fn of(&self, (sent, sent_at): (u64, Time), (received, received_at): (u64, Time)) -> Match {
        Match {
            sender: self.sender,
            sent,
            sent_at,
            receiver: self.receiver,
            received,
            received_at,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn group(sent: &[u64], received: &[u64]) -> Group {
        let ends = |times: &[u64]| {
            times
                .iter()
                .map(|ms| (*ms, Time::from_millis(*ms)))
                .collect()
        };
        Group {
            sender: 0,
            receiver: 1,
            sent: ends(sent),
            received: ends(received),
        }
    }

    fn pairs(matches: impl IntoIterator<Item = Match>) -> Vec<(u64, u64)> {
        matches
            .into_iter()
            .map(|of| (of.sent, of.received))
            .collect()
    }

    #[test]
    fn a_receipt_matches_the_retransmission_among_equal_messages() {
        let mut group = group(&[0, 5000, 9000, 14_000], &[5040, 14_030]);
        assert_eq!(pairs(group.earliest()), [(0, 5040), (5000, 14_030)]);
        let mut clocks = [Clock::as_reference(0), Clock::as_reference(1)];
        clocks[1].reference = 0;
        assert_eq!(
            pairs(group.latest(&clocks)),
            [(14_000, 14_030), (5000, 5040)]
        );
        let apart = [Clock::as_reference(0), Clock::as_reference(1)];
        assert_eq!(
            pairs(group.latest(&apart)),
            [(5000, 14_030), (0, 5040)],
            "clocks that cannot be compared say nothing"
        );
    }
}
