//! [`State`]: the records before a window from which replays and topologies derive the state at its
//! start. For each state field that a protocol shows and each routing table entry (*contact*), only
//! the last record is kept (log compaction).
//!
//! | record | meaning |
//! |---|---|
//! | steps `admit`, `replace`; `evict` | a contact is added; it is removed |
//! | step `resume` | a restarted peer keeps its contacts |
//! | step `block` | a block has arrived from another peer |
//! | state `gone` | a field is no longer shown |
//! | event `mode` | the peer becomes a DHT server or client |
//! | faults `garbled`, `altered` | one message is corrupted, or forged |

use std::collections::{BTreeMap, HashMap, HashSet};

use peerglass_core::{Peer, Time, Value};
use peerglass_record::{Record, What};
use peerglass_trace::filter::Look;

/// Returns whether `record` has a lasting effect on a replay or a topology.
pub(super) fn is_state(record: &Record) -> bool {
    match &record.what {
        What::Up | What::Down { .. } => true,
        What::Fault { name, .. } => !matches!(*name, "garbled" | "altered"),
        What::Event(event) => event.name == "mode",
        What::Step { step, .. } => {
            matches!(
                step.name,
                "admit" | "replace" | "evict" | "resume" | "block"
            ) || record.is_state() && !record.view().is_correction()
        }
        _ => false,
    }
}

#[derive(Default)]
pub(super) struct State {
    /// The buffered records, by their sequence number in the simulator.
    buffered: BTreeMap<u64, Record>,
    /// For each entry, the number of the record that the next one supersedes.
    latest: HashMap<(Peer, Entry), u64>,
    /// The last admitted contact: the admitting peer and the time, the contact, and its protocol.
    admitted: Option<((Peer, Time), Peer, &'static str)>,
    /// Whether a new contact has appeared in a bucket.
    shows_contacts: bool,
    /// The entries with a record that is never compacted away.
    pinned: HashSet<(Peer, Entry)>,
    /// Whether records have been written out already. Every later removal must then be kept.
    was_taken: bool,
}

/// The piece of a peer's state that a record sets or removes.
#[derive(PartialEq, Eq, Hash)]
enum Entry {
    /// By the other peer and the protocol.
    Contact(Peer, &'static str),
    /// By the field's name and, for a table, the name of the row (its `part`).
    Field(String, Option<String>),
}

impl State {
    pub(super) fn len(&self) -> usize {
        self.buffered.len()
    }

    /// Adds the next record for which [`is_state`] holds.
    pub(super) fn add(&mut self, mut record: Record) {
        if let Some((entry, name)) = entry(&record) {
            let key = (record.peer, entry);
            if let Some(superseded) = self.latest.remove(&key) {
                self.buffered.remove(&superseded);
            }
            if matches!(name, "evict" | "gone") {
                if !self.pinned.remove(&key) && !self.was_taken {
                    return; // No record is left for it to undo.
                }
            } else if self.must_pin(&record, &key, name) {
                self.pinned.insert(key);
            } else {
                self.latest.insert(key, record.seq);
            }
        }
        if let What::Step { operation, .. } = &mut record.what {
            // Attribute the step to background maintenance (operation 0). Without its other steps,
            // its own operation would never seem to end.
            operation.number = 0;
        }
        self.buffered.insert(record.seq, record);
    }

    /// Returns whether `record` must stay because it decides how later ones are read. There are
    /// three cases. A topology shows the overlay of the protocol that admitted the first contact.
    /// It also depends on each peer's first role. And a replay stops drawing contacts as links once
    /// a newly admitted contact has appeared in a peer's `buckets` field.
    fn must_pin(&mut self, record: &Record, key: &(Peer, Entry), name: &str) -> bool {
        let moment = (record.peer, record.time);
        if let Entry::Contact(contact, protocol) = key.1 {
            return self.admitted.replace((moment, contact, protocol)).is_none();
        }
        if let Some((when, contact, protocol)) = self.admitted
            && (name, when, self.shows_contacts) == ("buckets", moment, false)
            && let Some(Value::List(peers)) = record.view().field("peers").as_deref()
            && peers.contains(&Value::Peer(contact))
        {
            let admission = (record.peer, Entry::Contact(contact, protocol));
            self.latest.remove(&admission);
            self.pinned.insert(admission);
            self.shows_contacts = true;
            return true;
        }
        name == "role" && !self.pinned.contains(key)
    }

    /// Removes the records, and returns them in order.
    pub(super) fn take(&mut self) -> std::collections::btree_map::IntoValues<u64, Record> {
        self.latest.clear();
        self.was_taken = true;
        std::mem::take(&mut self.buffered).into_values()
    }
}

/// Returns the entry of a step, if it has one, and the step's name.
fn entry(record: &Record) -> Option<(Entry, &'static str)> {
    let What::Step { operation, step } = &record.what else {
        return None;
    };
    let text = |name| match step.fields.get(name)? {
        Value::Text(text) => Some(text),
        _ => None,
    };
    let entry = match step.name {
        _ if record.is_state() => Entry::Field(text("field")?, text("part")),
        "admit" | "replace" | "evict" => Entry::Contact(step.fields.peer()?, operation.protocol),
        _ => return None,
    };
    Some((entry, step.name))
}

#[cfg(test)]
mod tests {
    use peerglass_core::Operation;
    use peerglass_core::describe::Step;

    use super::*;

    #[test]
    fn an_eviction_is_kept_only_if_its_admission_is() {
        let mut state = State::default();
        let mut numbers = 0..;
        let mut kept = |steps: &[(&'static str, u32)]| {
            for ((name, other), seq) in steps.iter().zip(&mut numbers) {
                let operation = Operation {
                    protocol: "kad",
                    number: 0,
                };
                let step = Step::new(name).with("peer", Peer(*other));
                let what = What::Step { operation, step };
                state.add(Record {
                    seq,
                    time: Time::from_secs(seq),
                    peer: Peer(0),
                    cause: None,
                    what,
                });
            }
            Vec::from_iter(state.take().map(|record| record.seq))
        };
        let first = [
            ("admit", 1),
            ("admit", 2),
            ("admit", 3),
            ("evict", 1),
            ("evict", 2),
        ];
        assert_eq!(kept(&first), [0, 2, 3]);
        assert_eq!(kept(&[("evict", 3)]), [5]);
    }
}
