//! `shiviz`: a log with vector clocks for [ShiViz](https://bestchai.bitbucket.io/shiviz/), which
//! draws the happens-before relation.
//!
//! ```text
//! (?<event>.*)\n(?<host>p\d+) (?<clock>{.*})          the expression that ShiViz reads the rest with
//!                                                     (no delimiter: there is one run)
//! # seed: 7
//! #8 sent FIND_NODE to p2, 71 B, at 1.5 s             an event, and below it
//! p1 {"p1":3}                                         its peer and its clock
//! #12 received FIND_NODE from p1, 71 B, at 1.5785 s
//! p2 {"p1":3,"p2":1}
//! ```
//!
//! # Clocks
//!
//! ShiViz recomputes all clocks and shows nothing if one differs. After filtering, the clocks of
//! the whole run would be wrong, because they count hidden events. The clocks are therefore
//! computed here. They count only the events shown, but causality propagates through all records:
//!
//! ```text
//!   shown       #1 p1 ────────────────────────────▶ #9 p3      #9 knows of #1, though
//!   not shown        ╲▶ #5 received at p2, #6 sent ╱           nothing of p2 is shown
//! ```
//!
//! Every record, shown or not, merges the clocks of its cause and of the previous record at its
//! peer; a shown record then increments its peer's entry. It follows that a peer's entries rise by
//! one, that each value of an entry belongs to a shown event, and that the order is transitive.
//!
//! **Size.** A clock has an entry for every peer that it knows of, so clocks grow with events times
//! peers. They are shared while they do not change, and refused beyond [`MAX_ENTRIES`]; ShiViz,
//! which draws every event in a browser, becomes unusable long before that.

use std::collections::BTreeMap;
use std::io::Write;
use std::rc::Rc;

use peerglass_core::Peer;

use super::error::ExportError;
use super::messages::{is_unsafe_to_print, seconds};
use super::provenance::Provenance;
use super::select::{MarkedRow, Rows};
use super::tables::spill;
use crate::causes::Causes;
use crate::{Kind, Row};

/// The maximum total number of clock entries: 100,000 events of 40 peers.
const MAX_ENTRIES: usize = 4_000_000;

/// The maximum number of messages remembered. An older message carries no clock when it arrives.
const WINDOW: usize = 1 << 20;

/// The maximum length of an event's text; longer text is truncated.
const MAX_TEXT: usize = 500;

/// A vector clock: the number of shown events known of each peer, sorted by peer.
type Clock = Vec<(Peer, u32)>;

/// An event that is shown.
struct Event {
    host: Peer,
    text: String,
    clock: Rc<Clock>,
}

/// The current clocks of peers and messages.
#[derive(Default)]
struct Clocks {
    hosts: BTreeMap<Peer, Rc<Clock>>,
    /// The clocks of messages, by their `sent` record. Only messages carry clocks to other peers.
    sent: Causes<Rc<Clock>>,
    entries: usize,
}

pub(crate) fn write(
    provenance: &Provenance<'_>,
    rows: Rows<'_>,
    out: &mut dyn Write,
) -> Result<(), ExportError> {
    let mut clocks = Clocks::default();
    let mut events = Vec::new();
    for marked in rows {
        let MarkedRow { row, kept } = marked?;
        let clock = clocks.observe(&row, kept);
        if kept {
            events.push(Event {
                host: row.peer,
                text: text(&row),
                clock,
            });
        }
        if clocks.entries > MAX_ENTRIES {
            let mut hosts: Vec<Peer> = events.iter().map(|event| event.host).collect();
            hosts.sort_unstable();
            hosts.dedup();
            return Err(ExportError::LargeClocks {
                seq: row.seq,
                events: events.len() as u64,
                hosts: hosts.len() as u64,
                limit: MAX_ENTRIES as u64,
            });
        }
    }
    put(provenance, &events, out)
}

impl Clocks {
    /// Processes the next record and returns its clock.
    fn observe(&mut self, row: &Row, kept: bool) -> Rc<Clock> {
        let before = self.hosts.get(&row.peer).cloned().unwrap_or_default();
        let mut clock = match self.sent.of(row) {
            Some(cause) => join(&before, cause),
            None => None,
        };
        if kept {
            tick(clock.get_or_insert_with(|| (*before).clone()), row.peer);
        }
        let clock = clock.map_or(before, |new| {
            self.entries += new.len();
            Rc::new(new)
        });
        self.hosts.insert(row.peer, Rc::clone(&clock));
        // An empty clock has nothing to propagate.
        if row.is(Kind::Sent) && !clock.is_empty() {
            self.sent.note(row, Rc::clone(&clock));
            self.sent.forget_beyond(WINDOW);
        }
        clock
    }
}

/// Returns the element-wise maximum of two clocks; `None` if that equals the first.
fn join(first: &Clock, second: &Clock) -> Option<Clock> {
    let known = |(peer, count): &(Peer, u32)| {
        first
            .binary_search_by_key(peer, |(known, _)| *known)
            .is_ok_and(|at| first[at].1 >= *count)
    };
    if second.iter().all(known) {
        return None;
    }
    let mut joined: BTreeMap<Peer, u32> = first.iter().copied().collect();
    for (peer, count) in second {
        let entry = joined.entry(*peer).or_default();
        *entry = (*entry).max(*count);
    }
    Some(joined.into_iter().collect())
}

/// Counts one more event of `peer`.
fn tick(clock: &mut Clock, peer: Peer) {
    match clock.binary_search_by_key(&peer, |(known, _)| *known) {
        Ok(at) => clock[at].1 += 1,
        Err(at) => clock.insert(at, (peer, 1)),
    }
}

fn put(
    provenance: &Provenance<'_>,
    events: &[Event],
    out: &mut dyn Write,
) -> Result<(), ExportError> {
    let mut bytes = b"(?<event>.*)\\n(?<host>p\\d+) (?<clock>{.*})\n\n".to_vec();
    for (name, value) in provenance.pairs() {
        bytes.extend_from_slice(format!("# {name}: {}\n", sanitized(&value)).as_bytes());
    }
    for event in events {
        bytes.extend_from_slice(format!("{}\np{} {{", event.text, event.host.0).as_bytes());
        for (i, (peer, count)) in event.clock.iter().enumerate() {
            let comma = if i > 0 { "," } else { "" };
            bytes.extend_from_slice(format!("{comma}\"p{}\":{count}", peer.0).as_bytes());
        }
        bytes.extend_from_slice(b"}\n");
        spill(&mut bytes, out)?;
    }
    out.write_all(&bytes).map_err(ExportError::Write)
}

/// Formats an event as one line. It begins with the sequence number, so it is never mistaken for a
/// host and its clock.
fn text(row: &Row) -> String {
    let mut text = format!("#{} {}", row.seq, row.kind);
    [row.operation.as_deref(), row.name.as_deref()]
        .into_iter()
        .flatten()
        .for_each(|part| text.push_str(&format!(" {part}")));
    let toward = if row.is(Kind::Received) { "from" } else { "to" };
    row.other
        .iter()
        .for_each(|other| text.push_str(&format!(" {toward} p{}", other.0)));
    row.bytes
        .iter()
        .for_each(|bytes| text.push_str(&format!(", {bytes} B")));
    row.why
        .iter()
        .for_each(|why| text.push_str(&format!(", {why}")));
    let text: String = text.chars().take(MAX_TEXT).collect();
    format!("{}, at {} s", sanitized(&text), seconds(row.time))
}

/// Replaces the characters that could break the line or mislead a reader.
fn sanitized(text: &str) -> String {
    text.replace(is_unsafe_to_print, "\u{fffd}")
}
