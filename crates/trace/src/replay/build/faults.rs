//! The table `faults`: the faults that have a duration. All others are only notes.
//!
//! The simulator records a fault's parameters as text (`peerglass_core::internal::stored_text`):
//!
//! | record | row |
//! |---|---|
//! | none: from time zero until a peer's first `up` | `unstarted` |
//! | `down`, until `up` | `down` |
//! | `freeze`: "it stands still for 2s" | `paused` |
//! | `byzantine`, `slow`, `clock`, `access`, `disk`, until the next of that name | the same name |
//! | `cut`: "cut from {p0} to {p1-p4}", until "… is over" | `partition`, one for the cuts that begin together |
//! | `loss`, `delay`, `duplicate`, `corrupt`, in the same form | the same name |
//!
//! A *rule* is one recorded link fault. Its *sides* are the sets of senders and receivers to which
//! it applies. A row is `planned` if it is a late start or an orderly departure.

use std::collections::{BTreeMap, BTreeSet};

use peerglass_core::Peer;
use peerglass_core::internal::stored_text::{LinkText, PeerText};

use super::peers::Peers;
use super::store::Store;
use crate::replay::tables::{Cursor, Direction, Fault, Row};
use crate::{Kind, Ranges, sentence};

const PEER_FAULTS: [&str; 5] = ["byzantine", "slow", "clock", "access", "disk"];
pub(super) const LINK_FAULTS: [&str; 4] = ["loss", "delay", "duplicate", "corrupt"];

/// Peers with higher numbers are not listed in a side.
const LAST_PEER: u32 = 1 << 21;

#[derive(Debug, Default)]
pub(super) struct Faults {
    /// The rows not yet stored, by peer and kind of fault.
    of_peers: BTreeMap<(Peer, &'static str), Row<Fault>>,
    of_links: Vec<LinkFault>,
    started: BTreeSet<Peer>,
}

/// The row of one or more link rules.
#[derive(Debug)]
struct LinkFault {
    row: Row<Fault>,
    /// The rules that are still active, as recorded.
    rules: Vec<String>,
    /// The sides of the row, as recorded.
    sides: Vec<Ranges>,
    /// The senders and receivers of each rule, as indices of sides.
    directions: BTreeSet<(usize, usize)>,
}

impl Faults {
    pub(super) fn add(
        &mut self,
        record: &crate::Row,
        now: Cursor,
        peers: &Peers,
        store: &mut Store,
    ) {
        let name = record.name.as_deref().unwrap_or_default();
        let detail = record.why.as_deref().unwrap_or_default();
        match record.which() {
            Some(Kind::Up) => self.up(record.peer, now, store),
            Some(Kind::Down) => {
                self.end(record.peer, "paused", now, store);
                self.begin(record, "down", now, None, store);
            }
            Some(Kind::Fault) if name == "freeze" => {
                let end = match PeerText::parse(detail) {
                    Some(PeerText::Paused(duration)) => Some(now.time + duration.as_secs_f64()),
                    _ => None,
                };
                self.begin(record, "paused", now, end, store);
            }
            Some(Kind::Fault) if name == "cut" => {
                self.on_rule("partition", detail, now, peers, store);
            }
            Some(Kind::Fault) => {
                if let Some(kind) = LINK_FAULTS.into_iter().find(|kind| *kind == name) {
                    self.on_rule(kind, detail, now, peers, store);
                }
                match PEER_FAULTS.into_iter().find(|kind| *kind == name) {
                    Some(kind) if is_recovery(detail) => self.end(record.peer, kind, now, store),
                    // A torn write is instantaneous, so it gets no row.
                    Some(_) if PeerText::parse(detail) == Some(PeerText::LostWrite) => {}
                    Some(kind) => self.begin(record, kind, now, None, store),
                    None => {}
                }
            }
            _ => {}
        }
    }

    pub(super) fn is_down(&self, peer: Peer) -> bool {
        self.of_peers.contains_key(&(peer, "down"))
    }

    pub(super) fn finish(self, store: &mut Store) {
        let of_links = self.of_links.into_iter().map(|fault| fault.row);
        let rest = self.of_peers.into_values().chain(of_links);
        rest.for_each(|row| store.keep(row));
    }

    /// Handles an `up` record. A simulated peer that joins late gets an `unstarted` row up to its
    /// first start.
    fn up(&mut self, peer: Peer, now: Cursor, store: &mut Store) {
        self.end(peer, "down", now, store);
        if !self.started.insert(peer) {
            return;
        }
        for fault in &mut self.of_links {
            if !store.is_after(now.time) && fault.extend_all(peer) {
                store.show(&fault.row);
            }
        }
        if now.time > 0.0 && !store.is_real() {
            let fault = of_peer("unstarted", peer, format!("{peer} has not started yet"));
            let mut row = Row::open(Cursor::new(0.0, Some(0)), fault).closed(now);
            row.id = now.record;
            row.planned = true;
            store.put(row);
        }
    }

    fn begin(
        &mut self,
        record: &crate::Row,
        kind: &'static str,
        now: Cursor,
        end: Option<f64>,
        store: &mut Store,
    ) {
        let key = (record.peer, kind);
        // A second pause does not shorten the first.
        let earlier = self.of_peers.get(&key).and_then(|row| row.end);
        let end = end.map(|end| end.max(earlier.unwrap_or(end)));
        self.end(record.peer, kind, now, store);
        let text = sentence::of_row(record).unwrap_or_default();
        let mut row = Row::open(now, of_peer(kind, record.peer, text));
        row.planned = record.is(Kind::Down) && record.why.as_deref() == Some("leave");
        if let Some(end) = end {
            row.close(Cursor::new((end * 1e9).round() / 1e9, Some(now.record)));
        }
        store.show(&row);
        self.of_peers.insert(key, row);
    }

    fn end(&mut self, peer: Peer, kind: &'static str, now: Cursor, store: &mut Store) {
        match self.of_peers.remove(&(peer, kind)) {
            Some(row) if row.is_active(now) => store.put(row.closed(now)),
            Some(row) => store.keep(row),
            None => {}
        }
    }

    fn on_rule(
        &mut self,
        kind: &'static str,
        detail: &str,
        now: Cursor,
        peers: &Peers,
        store: &mut Store,
    ) {
        let mut text = LinkText::parse(detail);
        // Without `is_over`, the records that begin and end a fault have the same text, which
        // identifies the rule.
        let is_over = std::mem::take(&mut text.is_over);
        let rule = &text.to_string();
        if is_over {
            return self.end_rule(rule, now, store);
        }
        // The side `all` lists only peers that have started: a partial run has every `up` record,
        // but may lack earlier records that name the peer.
        let has_started = |id: &u32| store.is_real() || self.started.contains(&Peer(*id));
        let listed = |side: &str| {
            let ranges: Ranges = side.parse().ok()?;
            Some((
                members(side, &ranges, peers.ids().filter(has_started)),
                ranges,
            ))
        };
        let sides = text
            .sides
            .and_then(|[from, to]| Some([listed(from)?, listed(to)?]));
        let joined = self.of_links.iter().position(|other| {
            let shares = |(_, side): &(_, Ranges)| other.sides.contains(side);
            (kind, other.row.kind, other.row.start) == ("partition", kind, now.time)
                && sides.iter().flatten().any(shares)
        });
        let at = joined.unwrap_or(self.of_links.len());
        if joined.is_none() {
            self.of_links.push(LinkFault::new(kind, rule, now));
        }
        let fault = &mut self.of_links[at];
        fault.rules.push(rule.to_owned());
        if let Some(sides) = sides {
            fault.add_sides(sides);
        }
        store.show(&fault.row);
    }

    /// Ends `rule`, and its row if that has no other rule.
    fn end_rule(&mut self, rule: &str, now: Cursor, store: &mut Store) {
        let found =
            self.of_links.iter().enumerate().find_map(|(at, fault)| {
                Some((at, fault.rules.iter().position(|own| own == rule)?))
            });
        if let Some((at, position)) = found {
            self.of_links[at].rules.remove(position);
            if self.of_links[at].rules.is_empty() {
                store.put(self.of_links.remove(at).row.closed(now));
            }
        }
    }
}

impl LinkFault {
    fn new(kind: &'static str, rule: &str, now: Cursor) -> Self {
        let fault = Fault {
            kind,
            peers: Vec::new(),
            sides: None,
            direction: None,
            text: rule.to_owned(),
            planned: false,
        };
        Self {
            row: Row::open(now, fault),
            rules: Vec::new(),
            sides: Vec::new(),
            directions: BTreeSet::new(),
        }
    }

    /// Adds `peer` to the side `all`, and returns whether there is such a side.
    fn extend_all(&mut self, peer: Peer) -> bool {
        let fault = &mut self.row.data;
        let mut sides = fault.sides.iter_mut().flatten().zip(&self.sides);
        let Some((all, _)) = sides.find(|(_, side)| **side == Ranges::all()) else {
            return false;
        };
        for list in [all, &mut fault.peers] {
            if let Err(at) = list.binary_search(&peer.0) {
                list.insert(at, peer.0);
            }
        }
        true
    }

    fn add_sides(&mut self, pair: [(Vec<u32>, Ranges); 2]) {
        let fault = &mut self.row.data;
        let sides = fault.sides.get_or_insert_default();
        let [from, to] = pair.map(|(members, side)| {
            self.sides
                .iter()
                .position(|own| *own == side)
                .unwrap_or_else(|| {
                    self.sides.push(side);
                    sides.push(members);
                    sides.len() - 1
                })
        });
        self.directions.insert((from, to));
        let mut directions = self.directions.iter();
        let is_both = directions.all(|(from, to)| self.directions.contains(&(*to, *from)));
        fault.direction = Some(if is_both {
            Direction::Both
        } else {
            Direction::OneWay
        });
        fault.peers = BTreeSet::from_iter(sides.concat()).into_iter().collect();
        if fault.kind == "partition" && is_both {
            let named = self.sides.iter().map(Ranges::to_string);
            fault.text = format!("partition: {}", named.collect::<Vec<_>>().join(" | "));
        }
    }
}

/// Returns whether a record with this detail ends a peer's fault of the same name.
fn is_recovery(detail: &str) -> bool {
    match PeerText::parse(detail) {
        Some(PeerText::Honest | PeerText::FullSpeed | PeerText::OwnAccess) => true,
        Some(PeerText::Clock { skew, drift }) => (skew, drift) == (0, 0.0),
        // A disk fault's detail is the disk's state as scenario files name it; `sound` means
        // healthy.
        _ => detail == "sound",
    }
}

fn of_peer(kind: &'static str, peer: Peer, text: String) -> Fault {
    Fault {
        kind,
        peers: vec![peer.0],
        sides: None,
        direction: None,
        text,
        planned: false,
    }
}

/// The peers of a side such as `{p0-p4 p7}`.
fn members(text: &str, ranges: &Ranges, all: impl Iterator<Item = u32>) -> Vec<u32> {
    if *ranges == Ranges::all() {
        return all.collect();
    }
    let last = text.trim_end_matches('}').rsplit('p').next();
    let last = last.and_then(|last| last.parse().ok()).unwrap_or(0);
    let candidates = 0..=LAST_PEER.min(last);
    candidates.filter(|id| ranges.contains(Peer(*id))).collect()
}
