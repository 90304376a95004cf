//! The table `links`: contacts, connections and transfers.
//!
//! Contacts (routing table entries) come from the steps that
//! [`Topology`](crate::topology::Topology) reads. Like its state, a peer's contacts stay while it
//! is down; they end if it restarts without a `resume` step.

use std::collections::BTreeMap;

use peerglass_core::Peer;

use super::fields;
use super::store::Store;
use crate::Kind;
use crate::filter::Look;
use crate::replay::tables::{Cursor, Fate, Link, LinkKind, Message, Row, SHORTEST_TRANSFER};
use crate::topology::is_index;

/// The maximum number of pairs of real peers whose last transfer is remembered.
const TRANSFERS: usize = 1 << 16;

#[derive(Debug, Default)]
pub(super) struct Links {
    /// Keyed by kind, `from` and `to`. For a connection, `from` is the lower peer number.
    open: BTreeMap<(LinkKind, u32, u32), Row<Link>>,
    /// The latest row of each transfer, by sender and receiver.
    transfers: BTreeMap<(u32, u32), Row<Link>>,
    /// The last peer that came up, until it is known whether it resumes.
    restarted: Option<(Peer, Cursor)>,
    /// The last contact added: the adding peer, the contact and the time.
    admitted: Option<(Peer, Peer, f64)>,
    /// Whether the table `states` has the contacts as buckets.
    pub(super) are_in_states: bool,
}

impl Links {
    pub(super) fn len(&self) -> usize {
        self.open.len().max(self.transfers.len())
    }

    /// Closes the contacts of a restarted peer that did not restore its routing table. Its `resume`
    /// step would have had the same timestamp as its `up` record.
    pub(super) fn advance(&mut self, now: Cursor, store: &mut Store) {
        if self.restarted.is_some_and(|(_, up)| up.time < now.time) {
            self.close_stale_contacts(store);
        }
    }

    pub(super) fn add(&mut self, record: &dyn Look, now: Cursor, store: &mut Store) {
        let me = record.peer();
        let pair = |other: Peer| (LinkKind::Connection, me.min(other).0, me.max(other).0);
        match (record.which(), record.name(), record.other()) {
            (Some(Kind::Up), ..) => {
                self.close_stale_contacts(store);
                self.restarted = Some((me, now));
            }
            (Some(Kind::Down), ..) if store.is_real() => {
                let is_own = |link: &Link| link.from == me.0 || link.to == me.0;
                let is_lost = |link: &Link| link.kind == LinkKind::Connection && is_own(link);
                self.close_all(is_lost, now, store);
            }
            (Some(Kind::Step), Some("resume"), _) => {
                self.restarted.take_if(|(peer, _)| *peer == me);
            }
            (Some(Kind::Step), Some("admit" | "replace"), Some(other)) if !self.are_in_states => {
                self.close_stale_contacts(store);
                self.admitted = Some((me, other, now.time));
                self.open((LinkKind::Contact, me.0, other.0), now, store);
            }
            (Some(Kind::Step), Some("evict"), Some(other)) => {
                self.close((LinkKind::Contact, me.0, other.0), now, store);
            }
            (Some(Kind::LinkUp), _, Some(other)) => self.open(pair(other), now, store),
            (Some(Kind::LinkDown), _, Some(other)) => self.close(pair(other), now, store),
            _ => {}
        }
    }

    /// Processes a bucket's state record. If it holds the contact just added, the table `states`
    /// already has the contacts, so `links` omits them from now on.
    pub(super) fn observe_bucket(&mut self, bucket: &dyn Look, now: Cursor, store: &mut Store) {
        let is_in_bucket = |(by, contact, time): &mut (Peer, Peer, f64)| {
            *time == now.time && holds_contact(bucket, *by, *contact)
        };
        if self.admitted.take_if(is_in_bucket).is_some() {
            self.are_in_states = true;
            self.close_all(|link| link.kind == LinkKind::Contact, now, store);
        }
    }

    /// Adds a transfer row if `message` delivered a data block. Blocks between two peers arrive in
    /// sequence, so a block's transfer starts at the later of its send time and the previous
    /// block's arrival.
    pub(super) fn add_transfer(
        &mut self,
        outcome: &dyn Look,
        message: &Row<Message>,
        store: &mut Store,
    ) {
        let is_block = match (outcome.protocol(), message.r#type.as_str()) {
            (Some("transfer"), "BLOCK") => !has_only_non_leaf_blocks(&message.fields),
            // The block message of `pg.Swarm`, as opposed to that of a blockchain.
            (None, "Block") => message.fields.starts_with("file="),
            _ => false,
        };
        let (true, Fate::Received, Some(end)) = (is_block, message.fate, message.ends()) else {
            return;
        };
        let from = message.from;
        let to = message.to;
        let mut start = message.begins();
        let mut bytes = message.bytes as f64;
        let mut id = end.record;
        if let Some(last) = self.transfers.remove(&(from, to)) {
            let last_end = last.ends().unwrap_or(start);
            if end.time - last_end.time < SHORTEST_TRANSFER {
                bytes +=
                    last.rate.unwrap_or(0.0) * (last_end.time - last.start).max(SHORTEST_TRANSFER);
                (start, id) = (last.begins(), last.id);
            } else {
                start = if last_end > start { last_end } else { start };
                store.keep(last);
            }
        }
        let rate = Some((bytes / (end.time - start.time).max(SHORTEST_TRANSFER)).round());
        let kind = LinkKind::Transfer;
        let mut row = Row::open(
            start,
            Link {
                from,
                to,
                kind,
                rate,
            },
        )
        .closed(end);
        row.id = id;
        store.show(&row);
        if store.is_real() && self.transfers.len() >= TRANSFERS {
            let old = std::mem::take(&mut self.transfers);
            old.into_values().for_each(|row| store.keep(row));
        }
        self.transfers.insert((from, to), row);
    }

    pub(super) fn finish(mut self, store: &mut Store) {
        self.close_stale_contacts(store);
        let rest = self.open.into_values().chain(self.transfers.into_values());
        rest.for_each(|row| store.keep(row));
    }

    fn open(&mut self, key: (LinkKind, u32, u32), now: Cursor, store: &mut Store) {
        if !store.is_after(now.time) {
            self.open.entry(key).or_insert_with(|| {
                let (kind, from, to) = key;
                let rate = None;
                let row = Row::open(
                    now,
                    Link {
                        from,
                        to,
                        kind,
                        rate,
                    },
                );
                store.show(&row);
                row
            });
        }
    }

    fn close(&mut self, key: (LinkKind, u32, u32), now: Cursor, store: &mut Store) {
        if let Some(row) = self.open.remove(&key) {
            store.put(row.closed(now));
        }
    }

    fn close_all(&mut self, ends: impl Fn(&Link) -> bool, now: Cursor, store: &mut Store) {
        let ended = self.open.extract_if(.., |_, row| ends(row));
        ended.for_each(|(_, row)| store.put(row.closed(now)));
    }

    fn close_stale_contacts(&mut self, store: &mut Store) {
        if let Some((Peer(peer), up)) = self.restarted.take() {
            let own = (LinkKind::Contact, peer, 0)..=(LinkKind::Contact, peer, u32::MAX);
            let ended = self.open.extract_if(own, |_, _| true);
            ended.for_each(|(_, row)| store.put(row.closed(up)));
        }
    }
}

/// Returns whether the contents of a Bitswap message list only non-leaf blocks of a Merkle DAG.
fn has_only_non_leaf_blocks(contents: &str) -> bool {
    let list = contents.split_once("blocks=[");
    let list = list.and_then(|(_, rest)| rest.split_once(']'));
    // A long list ends with "… 30 in all".
    let cids = list.and_then(|(list, _)| list.split(" …").next());
    cids.is_some_and(|cids| cids.split(' ').all(is_index))
}

/// Returns whether `bucket` shows `contact` in the routing table of `peer`. A bucket without a
/// capacity is some other list, such as the members that SWIM suspects.
pub(super) fn holds_contact(bucket: &dyn Look, peer: Peer, contact: Peer) -> bool {
    bucket.peer() == peer
        && fields::number(bucket, "capacity").is_some()
        && fields::peers(bucket, "peers").contains(&contact.0)
}
