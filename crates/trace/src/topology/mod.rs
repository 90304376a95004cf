//! [`Topology`]: the overlay graph at any time of a run, reconstructed from its records.
//!
//! Protocols record each change of their *contacts* (routing table entries) as a maintenance step,
//! and drivers record when peers go up and down:
//!
//! ```text
//!   record                      the topology
//!   up, down                    the peer is up or down; a peer that is down has no contacts
//!   step `admit` of a peer      a link of kind contact, into a bucket
//!   step `replace` of a peer    the same, in the place of one that was evicted
//!   step `evict` of a peer      that link is gone
//!   step `resume`               a restarted peer keeps its contacts
//!   link_up, link_down          a link of kind connection (real nodes)
//!   step `block` from a peer    a link of kind transfer, unless it is a file's non-leaf block
//!   event `mode`                the peer's role: server or client
//!   state of kind `role`        the peer's role: the first such field that it shows
//!   fault `byzantine`           the peer turns Byzantine, or honest again
//!   fault `sybil`               the peer has chosen its key
//!   sent                        one more message between the two peers
//!   fault `cut`                 a partition begins or ends: links lead across it
//! ```
//!
//! Add the records in order, up to the time of interest; [`Topology::add`] returns the changes. A
//! test in the `lab` crate compares the reconstruction with the true state of the simulated peers:
//! every contact of every peer, at every sampled instant.
//!
//! Each protocol with contacts forms its own overlay. A topology tracks one of them, so that two
//! overlays are not mixed: the first that has contacts, unless another is selected
//! ([`Topology::following`]). [`Topology::others`] lists the rest.
//!
//! Steps are required: a run recorded with [`Capture::Summary`](crate::Capture::Summary) shows only
//! which peers are up and which exchanged messages.
//!
//! # Modules
//!
//! | module | contents |
//! |---|---|
//! | this | [`Topology`], [`Change`] |
//! | [`measures`] | [`Measured`](measures::Measured): the links of one kind, with incrementally updated metrics |
//! | [`graph`] | [`Graph`](graph::Graph): the links of one kind at one time, for betweenness |
//! | [`partition`] | [`Partitions`]: which peers cannot reach each other |
//! | [`draw`] | GraphML, GEXF, DOT and node-link JSON |

mod blocks;
mod dot;
pub mod draw;
pub(crate) mod edge;
pub mod graph;
pub mod measures;
pub mod partition;
#[cfg(test)]
mod tests;

use std::collections::{BTreeMap, BTreeSet};

use peerglass_core::internal::stored_text::PeerText;
use peerglass_core::{Key, Peer, Time, Value};
use rustc_hash::FxHashMap;

use crate::Kind;
use crate::filter::Look;
pub(crate) use blocks::is_index;
#[doc(hidden)]
pub use blocks::is_index_block;
use partition::Partitions;
use peerglass_record::internal::{SYBIL, chosen_key};

/// The limit on peer numbers. Peers are numbered without gaps, so a record beyond it is bogus.
const MAX_PEERS: usize = 1 << 28;

/// The overlay graph: the peers and their links.
#[derive(Clone, Debug, Default)]
pub struct Topology {
    /// The time of the last record.
    now: Time,
    /// The protocol whose contacts are followed, once it is known.
    overlay: Option<String>,
    /// The other protocols that have contacts.
    others: BTreeSet<String>,
    peers: Vec<Node>,
    connections: BTreeMap<(Peer, Peer), Time>,
    transfers: BTreeMap<(Peer, Peer), Transfer>,
    traffic: FxHashMap<(Peer, Peer), Traffic>,
    /// The sum of `traffic`.
    total: Traffic,
    counts_traffic: bool,
    partitions: Partitions,
    /// The number of peers that are up, and their total number of contacts, updated with every
    /// change.
    up: usize,
    contacts: usize,
}

/// A peer.
#[derive(Clone, Debug, Default)]
pub struct Node {
    /// Whether the peer has an `up` or `down` record, as opposed to only being named by others.
    pub known: bool,
    /// Whether it is up.
    pub up: bool,
    /// The role that the peer has reported, if any: `server`, `leader`.
    pub role: Option<String>,
    /// The time at which the peer last went up or down.
    pub since: Time,
    /// The peer's routing table, in unspecified order. Empty while it is down.
    pub contacts: Vec<Contact>,
    /// The contacts that the peer had when it went down, which it may resume after a restart.
    inactive: Vec<Contact>,
    /// The state field that gives its role.
    role_field: Option<String>,
    is_byzantine: bool,
    /// The key of a Sybil.
    chosen_key: Option<Key>,
}

/// An entry of a routing table.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Contact {
    /// The known peer.
    pub peer: Peer,
    /// The time at which the contact was added.
    pub since: Time,
}

/// Content that came from one peer to another.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Transfer {
    /// The arrival time of the first block.
    pub since: Time,
    /// The number of data blocks.
    pub blocks: u64,
}

/// The traffic from one peer to another.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Traffic {
    /// Messages sent.
    pub messages: u64,
    /// Their bytes.
    pub bytes: u64,
}

/// Kinds of links.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Link {
    /// One peer has the other in its routing table.
    Contact,
    /// The peers have a connection.
    Connection,
    /// Content came from one to the other.
    Transfer,
}

/// The change that a record made to the topology.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Change {
    /// A peer came up.
    Up(Peer),
    /// A peer went down, and lost this number of contacts.
    Down(Peer, usize),
    /// A restarted peer resumed with this number of contacts.
    Resumed(Peer, usize),
    /// A link was added.
    Linked(Link, Peer, Peer),
    /// A link was removed.
    Unlinked(Link, Peer, Peer),
}

impl Topology {
    /// Adds to the traffic from one peer to another, if traffic is counted.
    pub(crate) fn count_traffic(&mut self, from: Peer, to: Peer, messages: u64, bytes: i64) {
        if self.counts_traffic {
            for traffic in [self.traffic.entry((from, to)).or_default(), &mut self.total] {
                traffic.messages += messages;
                traffic.bytes = traffic.bytes.saturating_add_signed(bytes);
            }
        }
    }

    /// Creates an empty topology.
    #[must_use]
    pub fn new() -> Self {
        Self::default()
    }

    /// Creates an empty topology that also counts the messages between peers, which takes memory
    /// for each pair.
    #[must_use]
    pub fn with_traffic() -> Self {
        Self {
            counts_traffic: true,
            ..Self::default()
        }
    }

    /// Returns whether messages are counted.
    #[must_use]
    pub fn counts_traffic(&self) -> bool {
        self.counts_traffic
    }

    /// Selects the protocol whose contacts are tracked.
    #[must_use]
    pub fn following(self, protocol: &str) -> Self {
        Self {
            overlay: Some(protocol.to_owned()),
            ..self
        }
    }

    /// Returns the protocol whose contacts are tracked; `None` until one is selected or has
    /// contacts.
    #[must_use]
    pub fn overlay(&self) -> Option<&str> {
        self.overlay.as_deref()
    }

    /// Returns the other protocols that have contacts.
    pub fn others(&self) -> impl Iterator<Item = &str> {
        self.others.iter().map(String::as_str)
    }

    /// Returns the time of the last record.
    #[must_use]
    pub fn now(&self) -> Time {
        self.now
    }

    /// Returns the peers, indexed by number.
    #[must_use]
    pub fn peers(&self) -> &[Node] {
        &self.peers
    }

    /// Returns each connection once, with the lower peer first, and its start time.
    pub fn connections(&self) -> impl Iterator<Item = (Peer, Peer, Time)> {
        self.connections
            .iter()
            .map(|((one, other), since)| (*one, *other, *since))
    }

    /// Returns the transfers so far, with their sender and receiver.
    pub fn transfers(&self) -> impl Iterator<Item = (Peer, Peer, Transfer)> {
        self.transfers
            .iter()
            .map(|((from, to), transfer)| (*from, *to, *transfer))
    }

    /// Calls `visitor` for every link of a kind, including those with an end that is down. A
    /// connection is bidirectional and is visited once.
    pub(crate) fn each_link(&self, kind: Link, mut visitor: impl FnMut(Peer, Peer)) {
        match kind {
            Link::Contact => {
                for (peer, node) in (0..).map(Peer).zip(&self.peers) {
                    node.contacts
                        .iter()
                        .for_each(|contact| visitor(peer, contact.peer));
                }
            }
            Link::Connection => self
                .connections()
                .for_each(|(one, other, _)| visitor(one, other)),
            Link::Transfer => self.transfers().for_each(|(from, to, _)| visitor(from, to)),
        }
    }

    /// Returns the number of peers that are up.
    #[must_use]
    pub fn up(&self) -> usize {
        self.up
    }

    /// Returns the total number of contacts, some of which may be down.
    #[must_use]
    pub fn contacts(&self) -> usize {
        self.contacts
    }

    /// Returns whether there is any contact, connection or transfer.
    #[must_use]
    pub(crate) fn has_links(&self) -> bool {
        self.contacts + self.connections.len() + self.transfers.len() > 0
    }

    /// Returns the partitions that are in force.
    #[must_use]
    pub fn partitions(&self) -> &Partitions {
        &self.partitions
    }

    /// Returns the number of contacts that cross these partitions.
    #[must_use]
    pub fn across(&self, partitions: &Partitions) -> usize {
        let mut across = 0;
        if partitions.count() > 0 {
            self.each_link(Link::Contact, |from, to| {
                across += usize::from(partitions.part(from, to));
            });
        }
        across
    }

    /// Returns the traffic from `from` to `to` so far; zero if traffic is not counted.
    #[must_use]
    pub fn traffic(&self, from: Peer, to: Peer) -> Traffic {
        self.traffic.get(&(from, to)).copied().unwrap_or_default()
    }

    /// Processes the next record, and returns the change that it made, if any.
    pub fn add<L: Look + ?Sized>(&mut self, row: &L) -> Option<Change> {
        let now = row.time();
        let peer = row.peer();
        if row.is_correction() {
            self.count_traffic(peer, row.other()?, 0, row.bytes_left());
            return None;
        }
        self.now = self.now.max(now);
        if peer.index() >= MAX_PEERS {
            return None;
        }
        match row.which() {
            Some(Kind::Step) if row.is_state() => {
                if row.name() == Some("role") {
                    self.observe_role(peer, row.field("field")?.to_string(), &*row.field("value")?);
                }
                None
            }
            Some(Kind::Step) => {
                let name = row.name()?;
                let is_other_overlay = matches!(name, "admit" | "replace" | "evict" | "resume")
                    && !self.is_tracked(row.protocol().unwrap_or_default(), name);
                if is_other_overlay || (name == "block" && is_index_block(row)) {
                    None
                } else {
                    self.step(now, peer, name, row.other())
                }
            }
            Some(Kind::Up) => Some(self.came_up(now, peer)),
            Some(Kind::Down) => Some(self.went_down(now, peer)),
            Some(Kind::Event) if row.name() == Some("mode") => {
                if let Some(Value::Text(role)) = row.field("mode").as_deref() {
                    self.node(peer).role = Some(role.clone());
                }
                None
            }
            Some(Kind::Sent) => {
                self.count_traffic(peer, row.other()?, 1, row.bytes_left());
                None
            }
            Some(Kind::Fault) if row.name() == Some("cut") => {
                self.partitions.observe(row.why()?);
                None
            }
            Some(Kind::Fault) if row.name() == Some("byzantine") => {
                self.node(peer).is_byzantine =
                    PeerText::parse(row.why()?) != Some(PeerText::Honest);
                None
            }
            Some(Kind::Fault) if row.name() == Some(SYBIL) => {
                self.node(peer).chosen_key = chosen_key(row.why()?);
                None
            }
            Some(Kind::LinkUp) => {
                let pair = pair(peer, row.other()?);
                self.connections
                    .insert(pair, now)
                    .is_none()
                    .then_some(Change::Linked(Link::Connection, pair.0, pair.1))
            }
            Some(Kind::LinkDown) => {
                let pair = pair(peer, row.other()?);
                self.connections
                    .remove(&pair)
                    .map(|_| Change::Unlinked(Link::Connection, pair.0, pair.1))
            }
            _ => None,
        }
    }

    fn observe_role(&mut self, peer: Peer, field: String, role: &Value) {
        let node = self.node(peer);
        if *node.role_field.get_or_insert_with(|| field.clone()) == field {
            node.role = Some(role.to_string());
        }
    }

    /// Returns whether a step of `protocol` concerns the tracked contacts.
    fn is_tracked(&mut self, protocol: &str, step: &str) -> bool {
        let has_contacts = matches!(step, "admit" | "replace");
        match &self.overlay {
            Some(overlay) if overlay == protocol => true,
            None if has_contacts => {
                self.overlay = Some(protocol.to_owned());
                true
            }
            _ => {
                if has_contacts && !self.others.contains(protocol) {
                    self.others.insert(protocol.to_owned());
                }
                false
            }
        }
    }

    fn node(&mut self, peer: Peer) -> &mut Node {
        if peer.index() >= self.peers.len() {
            self.peers.resize_with(peer.index() + 1, Node::default);
        }
        &mut self.peers[peer.index()]
    }

    fn came_up(&mut self, now: Time, peer: Peer) -> Change {
        let node = self.node(peer);
        let was_up = node.up;
        (node.known, node.up, node.since) = (true, true, now);
        self.up += usize::from(!was_up);
        Change::Up(peer)
    }

    fn went_down(&mut self, now: Time, peer: Peer) -> Change {
        let node = self.node(peer);
        let was_up = node.up;
        (node.known, node.up, node.since) = (true, false, now);
        node.inactive = std::mem::take(&mut node.contacts);
        let lost = node.inactive.len();
        self.up -= usize::from(was_up);
        self.contacts -= lost;
        Change::Down(peer, lost)
    }

    fn step(&mut self, now: Time, peer: Peer, name: &str, other: Option<Peer>) -> Option<Change> {
        match name {
            "admit" | "replace" => self.admit(now, peer, other?),
            "evict" => self.evict(peer, other?),
            "resume" => {
                let node = self.node(peer);
                let before = node.contacts.len();
                node.contacts = std::mem::take(&mut node.inactive);
                let resumed = node.contacts.len();
                self.contacts = self.contacts + resumed - before;
                Some(Change::Resumed(peer, resumed))
            }
            "block" => {
                let from = other?;
                let transfer = self.transfers.entry((from, peer)).or_insert(Transfer {
                    since: now,
                    blocks: 0,
                });
                transfer.blocks += 1;
                (transfer.blocks == 1).then_some(Change::Linked(Link::Transfer, from, peer))
            }
            _ => None,
        }
    }

    fn admit(&mut self, now: Time, peer: Peer, other: Peer) -> Option<Change> {
        let node = self.node(peer);
        if node.contacts.iter().any(|contact| contact.peer == other) {
            return None;
        }
        node.contacts.push(Contact {
            peer: other,
            since: now,
        });
        self.contacts += 1;
        Some(Change::Linked(Link::Contact, peer, other))
    }

    fn evict(&mut self, peer: Peer, other: Peer) -> Option<Change> {
        let node = self.node(peer);
        let at = node
            .contacts
            .iter()
            .position(|contact| contact.peer == other)?;
        node.contacts.swap_remove(at);
        self.contacts -= 1;
        Some(Change::Unlinked(Link::Contact, peer, other))
    }
}

/// Returns an unordered pair, with the lower peer first.
fn pair(one: Peer, other: Peer) -> (Peer, Peer) {
    if one <= other {
        (one, other)
    } else {
        (other, one)
    }
}
