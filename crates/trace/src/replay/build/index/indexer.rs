//! [`Indexer`]: makes the index while a run is recorded.
//!
//! It runs on the writer's thread, so names are examined once for each *shape* (a record's kind,
//! protocol, name and field names), and the contents of few records are read.

use peerglass_core::show::{DRAWING, STATE};
use peerglass_core::{Key, Peer, Time, ValueRef};
use rustc_hash::FxHashMap;

use super::super::attribution::Attribution;
use super::super::notes::NoteClassifier;
use super::super::operation_id::{OperationId, OperationIds};
use super::super::{links, operations, peers, timers};
use super::codec::Codec;
use super::entry::{Form, StoredRecord};
use super::lifetimes::Lifetimes;
use super::states::StateLog;
use super::{Head, Part, Segment, TOPOLOGY_KINDS};
use crate::filter::Look;
use crate::json::{put_text, put_value};
use crate::outline::FINAL_STEPS;
use crate::replay::tables::{Cursor, NoteKind};
use crate::topology::is_index_block;
use crate::{Kind, sentence};

/// The maximum number of peers, and of messages in flight plus open operations. The index ends
/// where a run exceeds it.
const LIMIT: usize = 1 << 20;
/// The base limit on the pending messages and operations in a keyframe. The limit grows by one for
/// every eight records since the previous keyframe.
const PENDING: u64 = 4096;

/// A record that is being written.
pub trait Shaped: Look {
    /// Returns a small number that identifies the record's shape. Within a segment, records of one
    /// shape have the same kind and names.
    fn shape(&self) -> usize;
    /// Returns the record's fields.
    fn values(&self) -> impl Iterator<Item = (&str, ValueRef<'_>)>;
}

/// A builder of the index of a simulated run, which takes its records in order.
#[derive(Debug, Default)]
pub struct Indexer {
    segment: Segment,
    head: Head,
    /// Whether indexing has stopped, at `LIMIT` or at a record that no simulation makes.
    has_ended: bool,
    /// The lowest number that the next record may have.
    next: u64,
    /// The number of records since the last keyframe.
    since_keyframe: u64,
    /// The class of each shape.
    classes: Vec<Option<Class>>,
    /// The number of each form, in the order of first appearance.
    forms: FxHashMap<Form, usize>,
    /// The forms that first appeared in this segment.
    new_forms: Vec<Form>,
    /// For each form, the [`variant`]s of which the history has an example.
    examples: Vec<u8>,
    peers: Vec<PeerFlags>,
    keys: FxHashMap<Peer, Key>,
    /// The last contact added: the adding peer, the contact and the time.
    admitted: Option<(Peer, Peer, Time)>,
    /// The number and time of the segment's last instant.
    instant: Option<(u64, u64)>,
    operation_ids: OperationIds,
    note_classifier: NoteClassifier,
    attribution: Attribution,
    /// The positions of the steps of recent operations.
    lifetimes: Lifetimes,
    states: StateLog,
    json: Vec<u8>,
}

#[derive(Clone, Copy, Debug, Default)]
struct PeerFlags {
    is_seen: bool,
    is_down: bool,
    /// Whether the peer has added a contact, and whether it then showed one in a bucket.
    has_added_contact: bool,
    shows_contacts: bool,
}

/// The properties that follow from a record's shape.
#[derive(Clone, Copy, Debug)]
pub(super) struct Class {
    pub(super) kind: Kind,
    /// Its number in `Indexer::forms`.
    form: usize,
    /// Its protocol's number in `OperationIds`.
    protocol: Option<u32>,
    /// Whether the record can open an operation, and whether it ends one.
    pub(super) opens: bool,
    pub(super) ends: bool,
    keep: Keep,
    is_of_topology: bool,
    may_be_state: bool,
    may_be_note: bool,
    /// Whether the record can give a peer's DHT key.
    may_give_key: bool,
}

/// The part of a record that is copied to the history.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
enum Keep {
    Nothing,
    /// The record without its fields.
    Columns,
    All,
}

impl Indexer {
    /// Takes the next record.
    pub fn add(&mut self, record: &impl Shaped) {
        self.has_ended = self.has_ended || self.read(record).is_none();
    }

    /// Ends a segment, which must have a record.
    pub fn cut(&mut self) -> Segment {
        let mut head = self.head;
        let mut segment = std::mem::take(&mut self.segment);
        let open = self.lifetimes.cut(Time::from_nanos(head.time), head.last);
        let pending = open.len() + self.attribution.len();
        if self.has_ended || pending > LIMIT {
            *self = Self::default();
            self.has_ended = true;
            return Segment::default();
        }
        self.since_keyframe += head.records;
        head.is_keyframe = pending as u64 <= PENDING + self.since_keyframe / 8;
        if head.is_keyframe {
            self.since_keyframe = 0;
            let saved = (
                self.attribution.save(),
                (open, self.note_classifier.narrated),
            );
            saved.put(segment.part(Part::Pending));
        }
        (*segment.part(Part::States), head.has_all_states) = self.states.cut();
        (head, std::mem::take(&mut self.new_forms)).put(segment.part(Part::Head));
        (self.head.records, self.head.duplicated, self.instant) = (0, None, None);
        self.classes.clear();
        segment.0.iter_mut().for_each(Vec::shrink_to_fit);
        segment
    }

    /// Indexes a record. Returns `None` if it is one that the simulator never produces.
    fn read(&mut self, record: &impl Shaped) -> Option<()> {
        let class = match self.classes.get(record.shape()) {
            Some(Some(class)) => *class,
            _ => self.classify(record)?,
        };
        self.advance(record.seq(), record.time().as_nanos(), class)?;
        let is_state = class.may_be_state && record.is_state();
        let examples = &mut self.examples[class.form];
        let variant = variant(record, is_state);
        let mut is_new = std::mem::replace(examples, *examples | variant) & variant == 0;
        is_new |= self.observe(record.peer())?;
        is_new |= self.observe(record.other().unwrap_or(record.peer()))?;
        let mut keep = class.keep;
        match class.kind {
            Kind::Sent => _ = self.attribution.sent(record),
            Kind::Received | Kind::Dropped => {
                if let (false, Some(sent)) = (self.attribution.arrived(record), record.cause()) {
                    self.head.duplicated = Some(sent.min(self.head.duplicated.unwrap_or(sent)));
                }
            }
            Kind::Timer | Kind::Unreachable => {}
            Kind::Step if is_state && record.is_correction() => keep = Keep::Nothing,
            Kind::Step if is_state => keep = self.state(record, class)?,
            _ => keep = self.other(record, class, is_new),
        }
        if is_new || keep > Keep::Nothing {
            self.json.clear();
            if is_new || keep == Keep::All {
                encode_fields(record, &mut self.json);
            }
            StoredRecord::new(record, class.form, &self.json).put(self.segment.part(Part::History));
        }
        Some(())
    }

    #[inline]
    fn advance(&mut self, seq: u64, time: u64, class: Class) -> Option<()> {
        let head = &mut self.head;
        if seq < self.next || time < head.time {
            return None;
        }
        self.next = seq.checked_add(1)?;
        (head.records, head.last, head.time) = (head.records + 1, seq, time);
        if class.is_of_topology {
            head.changed = time;
        }
        if self.instant.is_none_or(|(_, last)| last < time) && timers::is_input(class.kind) {
            let (last_seq, last_time) = self.instant.replace((seq, time)).unwrap_or_default();
            (seq - last_seq, time - last_time).put(self.segment.part(Part::Instants));
        }
        Some(())
    }

    /// Returns whether `peer` is new.
    #[inline]
    fn observe(&mut self, peer: Peer) -> Option<bool> {
        if (self.peers.len()..LIMIT).contains(&peer.index()) {
            self.peers.resize(peer.index() + 1, PeerFlags::default());
        }
        let flags = self.peers.get_mut(peer.index())?;
        Some(!std::mem::replace(&mut flags.is_seen, true))
    }

    /// Logs a state record, and returns how much of it the history needs.
    fn state(&mut self, record: &impl Shaped, class: Class) -> Option<Keep> {
        let ("field", ValueRef::Text(field)) = record.values().next()? else {
            return None;
        };
        if record.name() == Some(DRAWING) && is_drawing_setting(field) {
            return Some(Keep::All);
        }
        let key = encode_fields(record, &mut self.json);
        let copy = StoredRecord::new(record, class.form, &self.json);
        self.states.add(record, copy, key);
        let flags = &mut self.peers[record.peer().index()];
        let admitted = self.admitted.filter(|(.., time)| *time == record.time());
        Some(match (record.name(), admitted) {
            (Some("role"), _) => Keep::All,
            // A builder may learn from this bucket that its table `states` has the contacts, and
            // then omits them from `links`.
            (Some("buckets"), Some((by, contact, _)))
                if flags.has_added_contact && !flags.shows_contacts =>
            {
                flags.shows_contacts = links::holds_contact(record, by, contact);
                Keep::All
            }
            _ => Keep::Nothing,
        })
    }

    /// Processes a record that may make a note, and returns how much of it the history needs.
    fn other(&mut self, record: &impl Shaped, class: Class, is_new: bool) -> Keep {
        let peer = record.peer();
        let mut is_restart = false;
        let flags = &mut self.peers[peer.index()];
        match class.kind {
            Kind::Up => is_restart = std::mem::take(&mut flags.is_down),
            Kind::Down => {
                flags.is_down = true;
                self.lifetimes.went_down(peer, record.seq());
            }
            Kind::Step if class.keep == Keep::Columns => {
                if let (Some("admit" | "replace"), Some(other)) = (record.name(), record.other()) {
                    (self.admitted, flags.has_added_contact) =
                        (Some((peer, other, record.time())), true);
                }
            }
            _ => {}
        }
        let name = match (class.kind, class.protocol) {
            (Kind::Step, Some(protocol)) => OperationId::of_step(record, protocol),
            (kind, _) => self.operation_ids.of(record, kind, false),
        };
        let operation = self.attribution.other(record, class.kind, name);
        if let Some(name) = name {
            self.lifetimes.add(name, record, class, &mut self.segment);
        }
        if (class.may_be_note || is_new)
            && let says = self.note_classifier.observe(class.kind, record)
            && let Some(note) = self.note_classifier.kind(record, says, is_restart, false)
            && note != NoteKind::Step
        {
            encode_fields(record, &mut self.json);
            let copy = StoredRecord::new(record, class.form, &self.json);
            ((note, operation), copy).put(self.segment.part(Part::Notes));
        }
        if class.may_give_key
            && let Some((peer, key)) = peers::stated_key(record)
            && self.peers.get(peer.index()).is_some_and(|it| it.is_seen)
            && self.keys.insert(peer, key) != Some(key)
        {
            return Keep::All;
        }
        match class.keep {
            Keep::Columns if record.name() == Some("block") && is_index_block(record) => {
                Keep::Nothing
            }
            keep => keep,
        }
    }

    #[cold]
    fn classify(&mut self, record: &impl Shaped) -> Option<Class> {
        let kind = record.which()?;
        let name = record.name().unwrap_or_default();
        let has = |field: &str| record.values().any(|(own, _)| own == field);
        let form = Form {
            kind,
            protocol: record.protocol().map(str::to_owned),
            name: record.name().map(str::to_owned),
            has_fields: record.values().next().is_some(),
        };
        let form = *self.forms.entry(form).or_insert_with_key(|form| {
            self.new_forms.push(form.clone());
            self.examples.push(0);
            self.examples.len() - 1
        });
        let is_step = kind == Kind::Step;
        let class = Class {
            kind,
            form,
            protocol: record.protocol().map(|it| self.operation_ids.number(it)),
            opens: kind == Kind::Command || operations::records_its_end(record),
            ends: kind != Kind::Command && FINAL_STEPS.contains(&name),
            keep: match (kind, name) {
                (Kind::Step, "admit" | "replace" | "evict" | "resume" | "block") => Keep::Columns,
                (Kind::Event, "mode") => Keep::All,
                (Kind::Command, _) if has("ask") && has("call") => Keep::All,
                _ if !is_step && TOPOLOGY_KINDS.contains(&kind) => Keep::Columns,
                _ => Keep::Nothing,
            },
            is_of_topology: TOPOLOGY_KINDS.contains(&kind) && !record.is_correction(),
            may_be_state: is_step && record.protocol() == Some(STATE.protocol),
            may_be_note: !is_step || has("says") || sentence::is_decision(record),
            may_give_key: (!is_step || name == "begin") && has("target") && has("key"),
        };
        let shapes = self.classes.len().max(record.shape() + 1);
        self.classes.resize(shapes, None);
        Some(*self.classes[record.shape()].insert(class))
    }
}

/// Returns one of four bits, by whether the record is a state record and whether it has a cause. A
/// builder treats these variants of a form differently.
fn variant(record: &impl Look, is_state: bool) -> u8 {
    1 << (2 * u8::from(is_state) + u8::from(record.cause().is_some()))
}

/// Returns whether a drawing of this field has no row, and stays in effect after the field is
/// removed.
pub(super) fn is_drawing_setting(field: &str) -> bool {
    matches!(
        field.split_once(':'),
        Some(("message_label" | "refused", _))
    )
}

pub(super) fn cursor(time: Time, record: u64) -> Cursor {
    Cursor::new(time.as_nanos() as f64 / 1e9, Some(record))
}

/// Replaces `json` by the fields of `record`, and returns where its `field` and `part` end.
fn encode_fields(record: &impl Shaped, json: &mut Vec<u8>) -> usize {
    json.clear();
    let mut key = 0;
    for (name, value) in record.values() {
        json.push(if json.is_empty() { b'{' } else { b',' });
        put_text(json, name);
        json.push(b':');
        put_value(json, value);
        if key == 0 || name == "part" {
            key = json.len();
        }
    }
    json.extend_from_slice(if key == 0 { b"{}" } else { b"}" });
    key
}
