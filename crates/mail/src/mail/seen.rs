//! [`Seen`]: the ids of received items, for deduplication, as ranges for each sender.
//!
//! The set is exact: an id is in it only if it was inserted. So the order, loss and relaying of
//! copies do not matter, and neither does the way in which a sender chooses its ids. That decides
//! only the size. A [`Sequence`](crate::envelope::Sequence) takes one range, and one more for each
//! id that is missing. An id that stands alone, from an idempotency key or from a sender up to
//! version 0.1.1, takes a range of its own.
//!
//! A range is kept as long as its longest-lived id. It is saved among the rows of the inbox, in
//! the format in which those versions saved a single id.

use std::collections::BTreeMap;

use peerglass_core::Time;
use peerglass_core::wire::{FieldReader, put_bytes_field, put_varint_field};

use crate::envelope::Id;
use crate::keys::PublicKey;

/// Disjoint ranges, by their sender and first id.
#[derive(Clone, Debug, Default)]
pub(super) struct Seen {
    ranges: BTreeMap<(PublicKey, u128), Range>,
    /// The argument of the last [`Self::forget`].
    swept: Time,
}

#[derive(Clone, Copy, Debug, Default)]
struct Range {
    /// The number of ids after the first.
    more: u64,
    /// The time by which all of them have expired.
    until: Time,
    row: u64,
}

/// The changes on disk that an insertion causes.
pub(super) struct Change {
    /// The number and the contents of the row to save.
    pub(super) saved: (u64, Vec<u8>),
    /// The numbers of the rows to delete.
    pub(super) deleted: Vec<u64>,
}

impl Seen {
    /// Returns the number of ranges.
    pub(super) fn len(&self) -> usize {
        self.ranges.len()
    }

    pub(super) fn has(&self, from: PublicKey, id: Id) -> bool {
        self.containing(from, id.number()).is_some()
    }

    /// Adds a new id that owns `row`, and joins it with its neighbours.
    pub(super) fn insert(&mut self, from: PublicKey, id: Id, until: Time, row: u64) -> Change {
        let id = id.number();
        let below = id.checked_sub(1).and_then(|it| self.containing(from, it));
        let mut range = Range {
            more: 0,
            until,
            row,
        };
        let mut deleted = Vec::new();
        for first in [below, id.checked_add(1)].into_iter().flatten() {
            if let Some(other) = self.ranges.remove(&(from, first)) {
                // The higher row stays, so that a restart does not reuse the number of a message.
                deleted.push(range.row.min(other.row));
                range.row = range.row.max(other.row);
                range.more += other.more + 1;
                range.until = range.until.max(other.until);
            }
        }
        let first = below.unwrap_or(id);
        self.ranges.insert((from, first), range);
        let saved = (range.row, range.save(from, first));
        Change { saved, deleted }
    }

    /// Forgets the ranges that expired before `since`, and returns their rows.
    pub(super) fn forget(&mut self, since: Time) -> Vec<u64> {
        // This runs whenever a message expires, but `since` advances only when a sealing key
        // expires.
        if core::mem::replace(&mut self.swept, since) == since {
            return Vec::new();
        }
        let gone = self.ranges.extract_if(.., |_, range| range.until < since);
        gone.map(|(_, range)| range.row).collect()
    }

    /// Adds a saved range. `None`: the row holds something else.
    pub(super) fn restore(&mut self, row: u64, bytes: &[u8]) -> Option<()> {
        let mut from = None;
        let mut first = None;
        let mut range = Range::default();
        let mut fields = FieldReader::new(bytes);
        while let Some((field, value)) = fields.next().ok()? {
            match field {
                1 => {
                    from = value
                        .bytes()
                        .ok()?
                        .try_into()
                        .ok()
                        .map(PublicKey::from_bytes)
                }
                2 => first = Id::read(value.bytes().ok()?).ok(),
                3 => range.until = Time::from_nanos(value.varint().ok()?),
                // The body of a message.
                6 => return None,
                11 => range.more = value.varint().ok()?,
                _ => {}
            }
        }
        self.ranges
            .insert((from?, first?.number()), Range { row, ..range });
        Some(())
    }

    /// Returns the first id of the range that has `id`.
    fn containing(&self, from: PublicKey, id: u128) -> Option<u128> {
        let ((_, first), range) = self.ranges.range((from, 0)..=(from, id)).next_back()?;
        (id - first <= range.more.into()).then_some(*first)
    }
}

impl Range {
    fn save(&self, from: PublicKey, first: u128) -> Vec<u8> {
        let mut out = Vec::new();
        put_bytes_field(&mut out, 1, &from.to_bytes());
        put_bytes_field(&mut out, 2, &first.to_le_bytes());
        put_varint_field(&mut out, 3, self.until.as_nanos());
        if self.more > 0 {
            put_varint_field(&mut out, 11, self.more);
        }
        out
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    /// The ids lie around the point where they wrap.
    fn entry((from, id): (u8, i8)) -> (PublicKey, Id) {
        (
            PublicKey::from_bytes([from; 32]),
            Id(i128::from(id).to_le_bytes()),
        )
    }

    proptest! {
        #[test]
        fn restored_ranges_have_exactly_the_inserted_ids_for_at_least_their_lives(
            inserted in prop::collection::vec(((0..2u8, -9..9i8), 0..9u64), 0..60),
        ) {
            let mut seen = Seen::default();
            let mut disk = BTreeMap::new();
            let mut all = BTreeMap::new();
            for (row, (key, until)) in (0..).zip(inserted) {
                let (from, id) = entry(key);
                prop_assert_eq!(seen.has(from, id), all.contains_key(&key));
                if !seen.has(from, id) {
                    all.insert(key, until);
                    let change = seen.insert(from, id, Time::from_secs(until), row);
                    disk.extend([change.saved]);
                    disk.retain(|row, _| !change.deleted.contains(row));
                    seen = Seen::default();
                    disk.iter().for_each(|(row, bytes)| seen.restore(*row, bytes).unwrap());
                }
            }
            let is_first = |key: &&(u8, i8)| key.1 == 0 || !all.contains_key(&(key.0, key.1 - 1));
            prop_assert_eq!(disk.len(), all.keys().filter(is_first).count());
            let early = seen.forget(Time::from_secs(5));
            for (key, until) in all {
                let (from, id) = entry(key);
                prop_assert!(until < 5 || seen.has(from, id));
            }
            prop_assert_eq!(early.len() + seen.forget(Time::from_secs(9)).len(), disk.len());
        }
    }
}
