//! The table `peers`, with the layout.
//!
//! | run | layout |
//! |---|---|
//! | peers that show their positions | `plane`: where they are when the replay starts |
//! | a single real node, or a DHT of more than 8 peers (50 if they transfer files) | `ring`: by key, clockwise from the top |
//! | up to 50 peers | `circle`: by number, clockwise from the top |
//! | more | `grid`: by number, row by row |

use std::collections::{BTreeMap, BTreeSet};
use std::f64::consts::TAU;

use peerglass_core::{Key, KeySeed, Peer, Value};

use super::fields::value;
use super::selection::Selection;
use super::store::Store;
use crate::Kind;
use crate::filter::Look;
use crate::merge::Identities;
use crate::replay::model::{FEW_PEERS, Layout, Replay, Source};
use crate::replay::tables;
use crate::replay::tables::{Position, rounded};
use peerglass_record::internal::{SYBIL, chosen_key};

/// Up to this many peers of a DHT are placed evenly, because their keys could coincide.
const SMALL_DHT: usize = 8;
/// Beyond this many peers, a replay with a filter or of one operation lists only those it involves.
const MANY_PEERS: usize = 10_000;
const RADIUS: f64 = 0.45;

#[derive(Debug)]
pub(super) struct Peers {
    seed: Option<KeySeed>,
    ids: BTreeSet<u32>,
    /// Every number below it is in `ids`, which saves two searches for most records.
    dense: u32,
    /// The DHT keys that are given in records, not derived from the seed: those of real peers, and
    /// those that Sybils chose.
    keys: BTreeMap<Peer, Key>,
    identities: Identities,
    /// The peer of the first record.
    first: Option<Peer>,
    is_dht: bool,
    /// Each peer's last position before the window, or else its first.
    positions: BTreeMap<u32, Position>,
}

impl Peers {
    pub(super) fn new(seed: Option<u64>) -> Self {
        Self {
            seed: seed.map(KeySeed::new),
            ids: BTreeSet::new(),
            dense: 0,
            keys: BTreeMap::new(),
            identities: Identities::default(),
            first: None,
            is_dht: false,
            positions: BTreeMap::new(),
        }
    }

    pub(super) fn len(&self) -> usize {
        self.ids.len()
    }

    pub(super) fn ids(&self) -> impl Iterator<Item = u32> {
        self.ids.iter().copied()
    }

    pub(super) fn key(&self, peer: Peer) -> Option<Key> {
        let derived = || self.seed.map(|seed| seed.key(peer));
        self.keys.get(&peer).copied().or_else(derived)
    }

    /// Remembers the peers of any record.
    pub(super) fn observe(&mut self, record: &dyn Look, store: &mut Store) {
        let peer = record.peer();
        if *self.first.get_or_insert(peer) != peer && store.is_real() {
            store.replay.source = Source::Merged;
        }
        self.is_dht = self.is_dht || matches!(record.protocol(), Some("kad" | "chord"));
        for peer in [peer].into_iter().chain(record.other()) {
            if peer.0 < self.dense || !self.ids.insert(peer.0) {
                continue;
            }
            while self.ids.contains(&self.dense) {
                self.dense += 1;
            }
            if store.is_live() {
                store.show(&self.on_ring(peer.0));
            }
        }
    }

    /// Remembers the key of a peer, if `record` states it.
    pub(super) fn learn(&mut self, record: &dyn Look, store: &mut Store) {
        let stated = match stated_key(record) {
            None if record.which() == Some(Kind::Fault) && record.name() == Some(SYBIL) => {
                Some(record.peer()).zip(record.why().and_then(chosen_key))
            }
            None if store.is_real() && record.which() != Some(Kind::Step) => {
                self.identities.add(&record.as_row());
                let peer = record.other().unwrap_or(record.peer());
                let id = self.identities.id(peer).and_then(base58);
                id.map(|id| (peer, Key::of(&id)))
            }
            stated => stated,
        };
        if let Some((peer, key)) = stated
            && self.ids.contains(&peer.0)
            && self.key(peer) != Some(key)
        {
            self.keys.insert(peer, key);
            store.show(&self.on_ring(peer.0));
        }
    }

    /// Remembers a position that `peer` shows.
    pub(super) fn locate(&mut self, peer: Peer, position: Position, store: &Store) {
        if store.is_before(position.set) || !self.positions.contains_key(&peer.0) {
            self.positions.insert(peer.0, position);
        }
    }

    /// Lists and places the peers.
    pub(super) fn finish(mut self, replay: &mut Replay, selection: &Selection) {
        // Until a run is known to be large, the state and links of all peers are kept.
        let count = self.len();
        let keeps_state_of = |peer: u32| selection.keeps_state_of(Peer(peer), count);
        let states = &mut replay.states;
        states.retain(|row| {
            keeps_state_of(row.peer) || matches!(row.value.kind(), "role" | "position")
        });
        replay
            .links
            .retain(|row| row.rate.is_some() || keeps_state_of(row.from) || keeps_state_of(row.to));
        if count > MANY_PEERS && selection.is_partial() {
            self.ids = involved(replay);
            replay.states.retain(|row| self.ids.contains(&row.peer));
        }
        // The steps of a Python DHT do not name their protocol, so it is recognized by its lookups.
        self.is_dht |= !replay.progress.is_empty();
        // In a swarm the transfers matter more than the keys.
        let is_swarm = replay.transfers().next().is_some();
        let evenly_placed = if is_swarm { FEW_PEERS } else { SMALL_DHT };
        replay.layout = match self.len() {
            _ if !self.positions.is_empty() => Layout::Plane,
            _ if replay.source == Source::Node => Layout::Ring,
            count if self.is_dht && count > evenly_placed => Layout::Ring,
            count if count <= FEW_PEERS => Layout::Circle,
            _ => Layout::Grid,
        };
        let count = self.len();
        let columns = (self.len() as f64).sqrt().ceil() as usize;
        let placed = self
            .ids()
            .enumerate()
            .map(|(index, id)| match replay.layout {
                Layout::Ring => self.on_ring(id),
                Layout::Circle => self.at(id, on_circle(index as f64 / count as f64)),
                Layout::Plane => {
                    let position = self.positions.get(&id);
                    self.at(id, position.map_or((0.0, 0.0), |it| it.at(replay.start)))
                }
                Layout::Grid => {
                    let centre = |cell: usize| (cell as f64 + 0.5) / columns as f64;
                    self.at(id, (centre(index % columns), centre(index / columns)))
                }
            });
        replay.peers = placed.collect();
    }

    /// Places a peer on the ring by its key. Peers whose keys are unknown are spread by the golden
    /// ratio, so that none ever has to move.
    fn on_ring(&self, id: u32) -> tables::Peer {
        let spread = || (f64::from(id) * 0.618_033_988_749_895).fract();
        let key = self.key(Peer(id)).map(position);
        tables::Peer {
            key,
            ..self.at(id, on_circle(key.unwrap_or_else(spread)))
        }
    }

    fn at(&self, id: u32, (x, y): (f64, f64)) -> tables::Peer {
        tables::Peer {
            id,
            label: Peer(id).to_string(),
            group: None,
            x: rounded(x, 1e5),
            y: rounded(y, 1e5),
            key: self.key(Peer(id)).filter(|_| self.is_dht).map(position),
        }
    }
}

/// Returns the peer whose key `record` states, with that key.
pub(super) fn stated_key(record: &dyn Look) -> Option<(Peer, Key)> {
    let Value::Peer(peer) = *value(record, "target")? else {
        return None;
    };
    match *value(record, "key")? {
        Value::Key(key) => Some((peer, key)),
        _ => None,
    }
}

fn involved(replay: &Replay) -> BTreeSet<u32> {
    let messages = replay.messages.iter().flat_map(|row| [row.from, row.to]);
    let shortlists = replay.progress.iter().flat_map(|row| &row.shortlist);
    let owners = replay.operations.iter().map(|row| row.peer);
    let noted = replay.notes.iter().filter_map(|row| row.peer);
    messages
        .chain(shortlists.copied())
        .chain(owners)
        .chain(noted)
        .collect()
}

/// Returns the position of a key on the ring, from 0 to 1.
pub(super) fn position(key: Key) -> f64 {
    rounded(key.high() as f64 / 2f64.powi(64), 1e9)
}

fn on_circle(turn: f64) -> (f64, f64) {
    let (sin, cos) = (turn * TAU).sin_cos();
    (0.5 + RADIUS * sin, 0.5 - RADIUS * cos)
}

/// Decodes a peer id to the bytes whose hash is the peer's key.
fn base58(id: &str) -> Option<Vec<u8>> {
    const DIGITS: &str = "123456789ABCDEFGHJKLMNPQRSTUVWXYZabcdefghijkmnopqrstuvwxyz";
    let mut bytes: Vec<u8> = Vec::new();
    for digit in id.chars() {
        let mut carry = DIGITS.find(digit)?;
        for byte in &mut bytes {
            carry += usize::from(*byte) * 58;
            (*byte, carry) = (carry as u8, carry >> 8);
        }
        bytes.extend((carry > 0).then_some(carry as u8));
    }
    bytes.extend(id.chars().take_while(|digit| *digit == '1').map(|_| 0));
    bytes.reverse();
    Some(bytes)
}
