//! [`StateLog`]: log compaction of state records. The last record of a field replaces the others.
//!
//! A field may have separately recorded *parts*, such as the buckets of a routing table; each
//! counts as a field here. A record named `gone` removes its field. A log is *complete* if it needs
//! no earlier one.

use peerglass_core::show::DRAWING;
use rustc_hash::{FxHashMap, FxHashSet};

use super::super::states::position;
use super::codec::{Codec, each};
use super::entry::StoredRecord;
use crate::filter::Look;

// A record replaces only those of its class, because a selection may skip the other classes.
const VALUE: u8 = 1;
const DRAWN: u8 = 2;
const ROLE: u8 = 4;
const POSITION: u8 = 8;
const GONE: u8 = 16;

/// A record of the log: the number of its field, its class, and its encoded copy.
type Item<'a> = ((u32, u8), &'a [u8]);

#[derive(Debug, Default)]
pub(super) struct StateLog {
    /// The number of each field in the log, by its peer, name and part.
    fields: FxHashMap<Box<[u8]>, u32>,
    /// The numbers of fields that are gone, for reuse.
    free: Vec<u32>,
    scratch: Vec<u8>,
    /// The records of the current segment.
    recent: Vec<u8>,
    /// The log that a reader has to load: all that was written since the last complete log.
    written: Vec<u8>,
    /// The length of `written` after the last attempt to compact it.
    checked: usize,
}

impl StateLog {
    /// Takes a state record, whose JSON names the field and its part in the first `key` bytes.
    pub(super) fn add(&mut self, record: &dyn Look, copy: StoredRecord<'_>, key: usize) {
        let may_be_position = copy.json.starts_with(br#"{"field":"position""#);
        let class = match record.name() {
            Some("gone") => GONE,
            Some("role") => ROLE,
            Some(DRAWING) => DRAWN,
            _ if may_be_position && position(record, 0.0).is_some() => POSITION,
            _ => VALUE,
        };
        let bytes = &mut self.scratch;
        bytes.clear();
        (copy.peer, &copy.json[..key]).put(bytes);
        let field = self.fields.get(&bytes[..]).copied().unwrap_or_else(|| {
            let field = self.free.pop().unwrap_or(self.fields.len() as u32);
            self.fields.insert(bytes[..].into(), field);
            field
        });
        bytes.clear();
        copy.put(bytes);
        ((field, class), &bytes[..]).put(&mut self.recent);
    }

    /// Returns the log of a segment, and whether it is complete (a snapshot of all fields). A
    /// snapshot is written when it at least halves the bytes that a reader loads, which therefore
    /// stay within three times the size of the state.
    #[allow(clippy::disallowed_methods, reason = "the free numbers are sorted")]
    pub(super) fn cut(&mut self) -> (Vec<u8>, bool) {
        let recent = encode(&compact(&self.recent, false));
        self.recent.clear();
        self.written.extend_from_slice(&recent);
        if 2 * self.written.len() < 3 * self.checked {
            return (recent, false);
        }
        self.checked = self.written.len();
        let all = compact(&self.written, true);
        if 2 * all.iter().map(|(_, copy)| copy.len()).sum::<usize>() > self.checked {
            return (recent, false);
        }
        let mut is_gone = vec![true; self.fields.len() + self.free.len()];
        for ((field, _), _) in &all {
            is_gone[*field as usize] = false;
        }
        let gone = self.fields.extract_if(|_, field| is_gone[*field as usize]);
        self.free.extend(gone.map(|(_, field)| field));
        self.free.sort_unstable();
        self.written = encode(&all);
        self.checked = self.written.len();
        (self.written.clone(), true)
    }
}

/// The encoded records that are in effect at the end of a complete log, in order.
#[derive(Default)]
pub(super) struct InEffect<'a> {
    /// The records of plain values whose field has no role or position record. Each just begins a
    /// row of `states`, so they can be restored independently of `others`.
    pub(super) values: Vec<&'a [u8]>,
    pub(super) others: Vec<&'a [u8]>,
}

impl<'a> InEffect<'a> {
    pub(super) fn new(log: &'a [u8]) -> Self {
        let items = compact(log, true);
        let mut found = Self::default();
        let shared = items
            .iter()
            .filter(|((_, class), _)| class & (ROLE | POSITION) != 0);
        let shared: FxHashSet<u32> = shared.map(|((field, _), _)| *field).collect();
        for ((field, class), copy) in items {
            match class {
                VALUE if !shared.contains(&field) => found.values.push(copy),
                _ => found.others.push(copy),
            }
        }
        found
    }
}

pub(super) fn decode<'a>(copies: &[&'a [u8]]) -> impl Iterator<Item = StoredRecord<'a>> + Clone {
    copies
        .iter()
        .copied()
        .filter_map(|mut copy| StoredRecord::take(&mut copy))
}

/// Returns the items of `log` that later ones do not replace. Unless the log `is_complete`,
/// removals are kept as tombstones, because they may apply to an earlier log.
fn compact(log: &[u8], is_complete: bool) -> Vec<Item<'_>> {
    let mut items: Vec<Item<'_>> = each(log).collect();
    let last = items.iter().map(|((field, _), _)| *field as usize).max();
    // For each field, the classes of which a later record exists.
    let mut replaced = vec![0; last.unwrap_or(0) + 1];
    items.reverse();
    items.retain(|&((field, class), _)| {
        let later = &mut replaced[field as usize];
        let replaces = if class == GONE {
            GONE | VALUE | DRAWN
        } else {
            class
        };
        std::mem::replace(later, *later | replaces) & class == 0
    });
    items.reverse();
    items.retain(|&((field, class), _)| {
        class != GONE || !is_complete || replaced[field as usize] & (ROLE | POSITION) != 0
    });
    items
}

fn encode(items: &[Item<'_>]) -> Vec<u8> {
    let mut log = Vec::new();
    items.iter().for_each(|item| item.put(&mut log));
    log
}
