//! Connection state per peer: open connections, dials in progress, pending stream requests and
//! bans.
//!
//! ```text
//!   Open{peer} ──▶ connected? ──yes──▶ stream on the newest good connection ──▶ sent to the caller
//!       ▲             │no                      │ the connection is dead
//!       └─────────────┼─── up to 3 tries ──────┘
//!                     ▼
//!                  waiting ──▶ dial slot free? ──▶ dialling ──▶ connected: open pending streams
//!                                    ▲                │ failed
//!                                    └── a broken ────┤
//!                                        handshake    ▼ unreachable
//!                                                  pending requests fail
//! ```
//!
//! Two connections to one peer are normal: both sides dialled at once, or the peer reconnected from
//! another network while its old connection still looks alive. New streams use the newest one,
//! which was seen alive last, or a QUIC connection established at about the same time. A connection
//! on which a stream or a ping failed is *suspect*: it is used only as a last resort until a ping
//! on it succeeds.
//!
//! A relayed connection is used only when there is no direct one. It is *held* at first, so that
//! pending requests wait for hole punching ([`Connections::release`]).

use std::collections::{BTreeMap, VecDeque};
use std::time::Duration;

use libp2p::Multiaddr;
use libp2p::swarm::ConnectionId;
use peerglass_core::{Peer, Time};

use crate::streams::opening::StreamRequest;
use crate::swarm::OpenError;
use crate::way::{Way, is_quic};

/// Maximum number of peers dialled concurrently.
const MAX_DIALS: usize = 48;
/// Maximum number of dials for pending requests when the handshake keeps failing.
const MAX_HANDSHAKES: u32 = 3;
/// Maximum number of dials of a LAN peer. With backoff, they span a few minutes.
const MAX_LAN_DIALS: u32 = 9;
/// Maximum number of pending stream requests per peer.
const MAX_WAITING: usize = 8;
/// Maximum number of banned peers remembered.
const MAX_BANNED: usize = 4096;
/// Connections established within this interval count as simultaneous, as when both sides dial.
const SIMULTANEOUS: Duration = Duration::from_secs(1);

/// A stream that is being opened.
#[derive(Debug)]
pub(crate) struct Attempt {
    pub(crate) peer: Peer,
    pub(crate) connection: ConnectionId,
    pub(crate) opening: StreamRequest,
}

/// An established connection.
#[derive(Clone, Debug)]
pub(crate) struct Connection {
    pub(crate) id: ConnectionId,
    pub(crate) address: Multiaddr,
    /// Whether this node opened the connection.
    pub(crate) dialled: bool,
    /// When the connection was established.
    pub(crate) since: Time,
    pub(crate) way: Way,
    /// Set while the connection stays unused, pending hole punching or the invitation check.
    pub(crate) held: bool,
    /// Set if opening a stream or a ping failed on it.
    pub(crate) is_suspect: bool,
    /// Whether the peer has identified itself on it, and has therefore accepted it too.
    pub(crate) identified: bool,
}

impl Connection {
    fn is_quic(&self) -> bool {
        self.way != Way::Relayed && is_quic(&self.address)
    }
}

#[derive(Debug, Default)]
struct PeerState {
    connections: Vec<Connection>,
    dialling: bool,
    /// Set during the backoff before the next dial.
    is_backing_off: bool,
    /// The number of failed handshakes for the pending requests.
    failed_handshakes: u32,
    /// The stream requests that wait for a connection.
    waiting: Vec<StreamRequest>,
}

impl PeerState {
    /// Returns the newest usable connection, a relayed one only if there is no other. QUIC is
    /// preferred among simultaneous ones: under loss, the system's TCP may be ten times slower.
    fn best(&self) -> Option<ConnectionId> {
        let good = |connection: &&Connection| !connection.is_suspect && !connection.held;
        let mut good = self.connections.iter().rev().filter(good);
        let newest = good.clone().min_by_key(|one| one.way == Way::Relayed)?;
        let quic = good.find(|one| one.is_quic() && one.since + SIMULTANEOUS >= newest.since);
        Some(quic.unwrap_or(newest).id)
    }

    /// Assigns the pending requests to connection `id`, and returns the streams to open.
    fn attempts(&mut self, peer: Peer, id: ConnectionId) -> Vec<Attempt> {
        let waiting = std::mem::take(&mut self.waiting).into_iter();
        waiting.map(|opening| attempt(peer, id, opening)).collect()
    }

    /// Returns whether any connection is held.
    fn is_held(&self) -> bool {
        self.connections.iter().any(|connection| connection.held)
    }
}

/// The connection state of all peers.
#[derive(Debug, Default)]
pub(crate) struct Connections {
    peers: BTreeMap<Peer, PeerState>,
    /// Peers to dial once there is a slot.
    queue: VecDeque<Peer>,
    /// The number of dials in progress.
    dials: usize,
    /// LAN peers that are not connected yet, with the number of failed dials.
    neighbours: BTreeMap<Peer, u32>,
    /// When each ban ends.
    banned: BTreeMap<Peer, Time>,
}

/// The driver's next action for a stream request.
#[derive(Debug)]
pub(crate) enum OpenAction {
    /// Open a stream on this connection.
    Open(Attempt),
    /// Dial the peer.
    Dial,
    /// No action: the request is queued or has been rejected.
    Wait,
}

/// The driver's next action for the pending requests after a failed dial.
#[derive(Debug)]
pub(crate) enum FailureAction {
    /// Dial again after a backoff.
    Retry,
    /// Open these streams on an existing connection.
    Open(Vec<Attempt>),
    /// Fail these requests.
    GiveUp(Vec<StreamRequest>),
}

impl Connections {
    /// Handles a request for a stream to `peer`.
    pub(crate) fn open(&mut self, peer: Peer, opening: StreamRequest) -> OpenAction {
        let entry = self.peers.entry(peer).or_default();
        if let Some(connection) = entry.best() {
            return OpenAction::Open(attempt(peer, connection, opening));
        }
        if entry.waiting.len() >= MAX_WAITING {
            let why = "too many streams wait for it".to_owned();
            opening.answer(Err(OpenError::Unreachable(why)));
            return OpenAction::Wait;
        }
        entry.waiting.push(opening);
        self.want(peer)
    }

    /// Requests a connection to `peer`. Returns whether to dial now.
    pub(crate) fn want(&mut self, peer: Peer) -> OpenAction {
        let entry = self.peers.entry(peer).or_default();
        if entry.dialling || entry.best().is_some() || entry.is_held() {
            return OpenAction::Wait;
        }
        if self.dials >= MAX_DIALS {
            if !self.queue.contains(&peer) {
                self.queue.push_back(peer);
            }
            return OpenAction::Wait;
        }
        entry.dialling = true;
        self.dials += 1;
        OpenAction::Dial
    }

    /// Returns the next queued peer to dial, if a slot is free.
    pub(crate) fn next_dial(&mut self) -> Option<Peer> {
        while self.dials < MAX_DIALS {
            let peer = self.queue.pop_front()?;
            if matches!(self.want(peer), OpenAction::Dial) {
                return Some(peer);
            }
        }
        None
    }

    /// Adds an established connection. Returns the pending streams to open on it.
    pub(crate) fn connected(&mut self, peer: Peer, connection: Connection) -> Vec<Attempt> {
        if connection.dialled {
            self.dial_ended(peer);
        }
        self.neighbours.remove(&peer);
        let id = connection.id;
        let held = connection.held;
        let entry = self.peers.entry(peer).or_default();
        entry.connections.push(connection);
        entry.failed_handshakes = 0;
        if held {
            return Vec::new();
        }
        entry.attempts(peer, id)
    }

    /// Removes and returns the pending requests for `peer`.
    pub(crate) fn take_waiting(&mut self, peer: Peer) -> Vec<StreamRequest> {
        let entry = self.peers.get_mut(&peer);
        let waiting = entry.map(|entry| std::mem::take(&mut entry.waiting));
        self.remove_if_unused(peer);
        waiting.unwrap_or_default()
    }

    /// Returns whether requests for `peer` are pending.
    pub(crate) fn has_pending_requests(&self, peer: Peer) -> bool {
        let entry = self.peers.get(&peer);
        entry.is_some_and(|entry| !entry.waiting.is_empty())
    }

    /// Makes the held connections to `peer` usable. Returns the pending streams to open.
    pub(crate) fn release(&mut self, peer: Peer) -> Vec<Attempt> {
        let Some(entry) = self.peers.get_mut(&peer).filter(|entry| entry.is_held()) else {
            return Vec::new();
        };
        for connection in &mut entry.connections {
            connection.held = false;
        }
        let best = entry.best();
        best.map_or_else(Vec::new, |best| entry.attempts(peer, best))
    }

    /// Marks a connection as established by hole punching.
    pub(crate) fn punched(&mut self, peer: Peer, id: ConnectionId) {
        if let Some(connection) = self.find(peer, id) {
            connection.way = Way::Punched;
        }
    }

    /// Records that the peer has identified itself on this connection.
    pub(crate) fn identified(&mut self, peer: Peer, id: ConnectionId) {
        if let Some(connection) = self.find(peer, id) {
            connection.identified = true;
        }
    }

    /// Returns the relayed connections that a working direct one makes redundant.
    pub(crate) fn redundant(&self, peer: Peer) -> Vec<ConnectionId> {
        let (relayed, direct): (Vec<_>, Vec<_>) =
            (self.of(peer).iter()).partition(|connection| connection.way == Way::Relayed);
        match direct.iter().all(|connection| connection.is_suspect) {
            true => Vec::new(),
            false => relayed.iter().map(|connection| connection.id).collect(),
        }
    }

    /// Removes a closed connection. Returns whether it was the last to `peer`.
    pub(crate) fn closed(&mut self, peer: Peer, id: ConnectionId) -> bool {
        let Some(entry) = self.peers.get_mut(&peer) else {
            return false;
        };
        entry.connections.retain(|connection| connection.id != id);
        let last = entry.connections.is_empty();
        self.remove_if_unused(peer);
        last
    }

    /// Marks a connection as suspect after a failure, or clears the mark after a successful ping.
    pub(crate) fn set_suspect(&mut self, peer: Peer, id: ConnectionId, is_suspect: bool) {
        if let Some(connection) = self.find(peer, id) {
            connection.is_suspect = is_suspect;
        }
    }

    /// Handles a failed dial. `is_handshake_failure` means that the peer responded but the
    /// handshake failed.
    pub(crate) fn failed(&mut self, peer: Peer, is_handshake_failure: bool) -> FailureAction {
        let Some(entry) = self.peers.get_mut(&peer) else {
            return FailureAction::GiveUp(Vec::new());
        };
        if is_handshake_failure && entry.dialling && !entry.waiting.is_empty() {
            entry.failed_handshakes += 1;
            if entry.failed_handshakes < MAX_HANDSHAKES {
                // The peer keeps its dial slot during the backoff.
                entry.is_backing_off = true;
                return FailureAction::Retry;
            }
        }
        entry.failed_handshakes = 0;
        if entry.is_held() {
            // Pending requests keep waiting for the held connection.
            self.dial_ended(peer);
            return FailureAction::Open(Vec::new());
        }
        let waiting = std::mem::take(&mut entry.waiting);
        // A suspect connection is better than none.
        let last = entry.connections.last().map(|connection| connection.id);
        self.dial_ended(peer);
        self.remove_if_unused(peer);
        match last {
            Some(id) => {
                let waiting = waiting.into_iter();
                FailureAction::Open(waiting.map(|opening| attempt(peer, id, opening)).collect())
            }
            None => FailureAction::GiveUp(waiting),
        }
    }

    /// Handles the end of a dial backoff. Returns whether to dial.
    pub(crate) fn resume(&mut self, peer: Peer) -> bool {
        let paused = self
            .peers
            .get_mut(&peer)
            .filter(|entry| entry.is_backing_off);
        if let Some(entry) = paused {
            entry.is_backing_off = false;
            if !entry.waiting.is_empty() {
                return true;
            }
            self.dial_ended(peer);
            self.remove_if_unused(peer);
        }
        self.neighbours.contains_key(&peer) && matches!(self.want(peer), OpenAction::Dial)
    }

    /// Remembers a peer discovered on the LAN until it is connected, because discovery reports it
    /// only once.
    pub(crate) fn neighbour(&mut self, peer: Peer) {
        if !self.is_connected(peer) {
            self.neighbours.insert(peer, 0);
        }
    }

    /// Counts a failed dial of a LAN peer. Returns the number of earlier failures, or `None` if
    /// `peer` is not a pending LAN peer.
    pub(crate) fn neighbour_failed(&mut self, peer: Peer) -> Option<u32> {
        let failures = self.neighbours.get_mut(&peer)?;
        *failures += 1;
        let before = *failures - 1;
        if *failures >= MAX_LAN_DIALS {
            self.neighbours.remove(&peer);
        }
        Some(before)
    }

    fn find(&mut self, peer: Peer, id: ConnectionId) -> Option<&mut Connection> {
        let connections = &mut self.peers.get_mut(&peer)?.connections;
        connections.iter_mut().find(|one| one.id == id)
    }

    fn dial_ended(&mut self, peer: Peer) {
        if let Some(entry) = self.peers.get_mut(&peer).filter(|entry| entry.dialling) {
            entry.dialling = false;
            self.dials -= 1;
        }
    }

    fn remove_if_unused(&mut self, peer: Peer) {
        if self.peers.get(&peer).is_some_and(|entry| {
            entry.connections.is_empty() && !entry.dialling && entry.waiting.is_empty()
        }) {
            self.peers.remove(&peer);
        }
    }

    /// Returns the connections to `peer`, oldest first.
    pub(crate) fn of(&self, peer: Peer) -> &[Connection] {
        self.peers
            .get(&peer)
            .map_or(&[], |entry| &entry.connections)
    }

    pub(crate) fn is_connected(&self, peer: Peer) -> bool {
        !self.of(peer).is_empty()
    }

    /// Returns whether `peer` is connected, but only through relays.
    pub(crate) fn is_relayed(&self, peer: Peer) -> bool {
        self.way(peer) == Some(Way::Relayed)
    }

    /// Returns the type of the best connection to `peer`.
    pub(crate) fn way(&self, peer: Peer) -> Option<Way> {
        self.of(peer).iter().map(|it| it.way).min()
    }

    /// Returns the connected peers.
    pub(crate) fn peers(&self) -> Vec<Peer> {
        self.connected_peers().map(|(peer, _)| peer).collect()
    }

    /// Returns the connected peers with their connections.
    pub(crate) fn connected_peers(&self) -> impl Iterator<Item = (Peer, &[Connection])> {
        self.peers
            .iter()
            .filter(|(_, entry)| !entry.connections.is_empty())
            .map(|(peer, entry)| (*peer, &entry.connections[..]))
    }

    /// Visits every peer referenced here.
    pub(crate) fn visit(&self, visit: &mut dyn FnMut(Peer)) {
        self.peers
            .keys()
            .chain(self.banned.keys())
            .chain(self.neighbours.keys())
            .for_each(|peer| visit(*peer));
    }

    /// Bans `peer` until `until`, for inbound and outbound connections.
    pub(crate) fn ban(&mut self, peer: Peer, until: Time) {
        self.banned.insert(peer, until);
        if self.banned.len() > MAX_BANNED {
            let soonest = self
                .banned
                .iter()
                .min_by_key(|(_, until)| **until)
                .map(|(peer, _)| *peer);
            soonest.map(|peer| self.banned.remove(&peer));
        }
    }

    /// Removes expired bans.
    pub(crate) fn prune(&mut self, now: Time) {
        self.banned.retain(|_, until| *until > now);
    }

    /// Returns whether `peer` is banned.
    pub(crate) fn is_banned(&mut self, peer: Peer, now: Time) -> bool {
        match self.banned.get(&peer) {
            Some(until) if *until > now => true,
            Some(_) => {
                self.banned.remove(&peer);
                false
            }
            None => false,
        }
    }
}

fn attempt(peer: Peer, connection: ConnectionId, mut opening: StreamRequest) -> Attempt {
    opening.tries += 1;
    Attempt {
        peer,
        connection,
        opening,
    }
}

#[cfg(test)]
mod tests {
    use libp2p::StreamProtocol;
    use tokio::sync::oneshot;

    use super::*;
    use crate::swarm::Substream;

    fn opening() -> (
        StreamRequest,
        oneshot::Receiver<Result<Substream, OpenError>>,
    ) {
        let (reply, answer) = oneshot::channel();
        (
            StreamRequest::new(StreamProtocol::new("/test"), reply),
            answer,
        )
    }

    fn connection(n: usize) -> Connection {
        Connection {
            id: ConnectionId::new_unchecked(n),
            address: Multiaddr::empty(),
            dialled: true,
            since: Time::ZERO,
            way: Way::Direct,
            held: false,
            is_suspect: false,
            identified: false,
        }
    }

    const PEER: Peer = Peer(1);

    /// Returns the connection on which a stream would be opened now.
    fn used(connections: &mut Connections) -> Option<usize> {
        match connections.open(PEER, opening().0) {
            OpenAction::Open(attempt) => {
                (0..9).find(|n| attempt.connection == ConnectionId::new_unchecked(*n))
            }
            _ => None,
        }
    }

    #[test]
    fn a_peer_is_dialled_once_for_all_who_wait_and_the_newest_connection_is_used() {
        let mut connections = Connections::default();
        let waiting: Vec<_> = (0..3).map(|_| opening()).collect();
        let mut answers = Vec::new();
        for (i, (opening, answer)) in waiting.into_iter().enumerate() {
            let next = connections.open(PEER, opening);
            assert_eq!(matches!(next, OpenAction::Dial), i == 0);
            answers.push(answer);
        }
        assert_eq!(connections.connected(PEER, connection(1)).len(), 3);
        connections.connected(PEER, connection(2));
        assert_eq!(used(&mut connections), Some(2));
        assert!(!connections.closed(PEER, ConnectionId::new_unchecked(2)));
        assert_eq!(used(&mut connections), Some(1));
        assert!(connections.closed(PEER, ConnectionId::new_unchecked(1)));
        assert!(!connections.is_connected(PEER));
    }

    #[test]
    fn quic_is_preferred_unless_another_connection_is_clearly_newer() {
        let mut connections = Connections::default();
        let quic = Connection {
            address: "/ip4/127.0.0.1/udp/1/quic-v1".parse().unwrap(),
            ..connection(1)
        };
        connections.connected(PEER, quic);
        connections.connected(PEER, connection(2));
        assert_eq!(used(&mut connections), Some(1));
        let later = Connection {
            since: Time::from_secs(2),
            ..connection(3)
        };
        connections.connected(PEER, later);
        assert_eq!(used(&mut connections), Some(3));
    }

    #[test]
    fn a_suspect_connection_is_a_last_resort_until_a_ping_succeeds() {
        let mut connections = Connections::default();
        connections.connected(PEER, connection(1));
        connections.connected(PEER, connection(2));
        connections.set_suspect(PEER, ConnectionId::new_unchecked(2), true);
        assert_eq!(used(&mut connections), Some(1));
        connections.set_suspect(PEER, ConnectionId::new_unchecked(1), true);
        let (waiting, _answer) = opening();
        std::assert_matches!(connections.open(PEER, waiting), OpenAction::Dial);
        // The peer cannot be dialled: it may be behind a NAT.
        let FailureAction::Open(attempts) = connections.failed(PEER, false) else {
            panic!("there are two connections")
        };
        assert_eq!(attempts.len(), 1);
        connections.set_suspect(PEER, ConnectionId::new_unchecked(1), false);
        assert_eq!(used(&mut connections), Some(1));
    }

    #[test]
    fn a_pending_open_gets_the_punched_connection_or_later_the_relayed_one() {
        for punched in [true, false] {
            let mut connections = Connections::default();
            let (waiting, _answer) = opening();
            connections.open(PEER, waiting);
            let relayed = Connection {
                way: Way::Relayed,
                held: true,
                ..connection(1)
            };
            assert!(connections.connected(PEER, relayed).is_empty());
            std::assert_matches!(connections.open(PEER, opening().0), OpenAction::Wait);
            let attempts = match punched {
                true => connections.connected(PEER, connection(2)),
                false => connections.release(PEER),
            };
            assert_eq!(attempts.len(), 2);
            assert_eq!(used(&mut connections), Some(if punched { 2 } else { 1 }));
            let redundant = connections.redundant(PEER);
            assert_eq!(redundant.len(), usize::from(punched));
            assert!(connections.release(PEER).is_empty());
        }
    }

    #[test]
    fn after_a_broken_handshake_a_peer_is_dialled_again_for_those_who_wait() {
        let mut connections = Connections::default();
        let (waiting, _answer) = opening();
        std::assert_matches!(connections.open(PEER, waiting), OpenAction::Dial);
        for _ in 1..MAX_HANDSHAKES {
            std::assert_matches!(connections.failed(PEER, true), FailureAction::Retry);
            assert!(connections.resume(PEER));
        }
        let failed = connections.failed(PEER, true);
        std::assert_matches!(failed, FailureAction::GiveUp(waiting) if waiting.len() == 1);
        // Without pending requests, the dial is not retried.
        std::assert_matches!(connections.want(PEER), OpenAction::Dial);
        std::assert_matches!(connections.failed(PEER, true), FailureAction::GiveUp(_));
        assert!(connections.peers.is_empty() && connections.dials == 0);
    }

    #[test]
    fn a_neighbour_is_dialled_again_until_it_is_connected() {
        let mut connections = Connections::default();
        connections.neighbour(PEER);
        std::assert_matches!(connections.want(PEER), OpenAction::Dial);
        for before in 0..3 {
            std::assert_matches!(connections.failed(PEER, false), FailureAction::GiveUp(_));
            assert_eq!(connections.neighbour_failed(PEER), Some(before));
            assert!(connections.resume(PEER));
        }
        connections.connected(PEER, connection(1));
        assert!(connections.closed(PEER, ConnectionId::new_unchecked(1)));
        assert!(!connections.resume(PEER) && connections.neighbours.is_empty());
        assert!(connections.peers.is_empty() && connections.dials == 0);
    }

    #[test]
    fn an_inbound_connection_cancels_the_redial() {
        let mut connections = Connections::default();
        let (waiting, _answer) = opening();
        connections.open(PEER, waiting);
        std::assert_matches!(connections.failed(PEER, true), FailureAction::Retry);
        let accepted = Connection {
            dialled: false,
            ..connection(1)
        };
        assert_eq!(connections.connected(PEER, accepted).len(), 1);
        assert!(!connections.resume(PEER));
        assert_eq!(connections.dials, 0);
    }

    #[test]
    fn dials_over_the_limit_wait_for_a_slot_and_none_is_lost() {
        let mut connections = Connections::default();
        let dialled = (0..100)
            .filter(|i| matches!(connections.open(Peer(*i), opening().0), OpenAction::Dial))
            .count();
        assert_eq!(dialled, MAX_DIALS);
        assert!(connections.next_dial().is_none());
        let mut done = 0;
        let mut in_flight: VecDeque<_> = (0..MAX_DIALS as u32).map(Peer).collect();
        while let Some(peer) = in_flight.pop_front() {
            let action = connections.failed(peer, false);
            std::assert_matches!(action, FailureAction::GiveUp(all) if all.len() == 1);
            done += 1;
            in_flight.extend(connections.next_dial());
        }
        assert_eq!(done, 100);
        assert!(connections.peers.is_empty() && connections.dials == 0);
    }

    #[test]
    fn a_ban_expires() {
        let mut connections = Connections::default();
        connections.ban(Peer(1), Time::from_secs(10));
        assert!(connections.is_banned(Peer(1), Time::from_secs(9)));
        assert!(!connections.is_banned(Peer(1), Time::from_secs(10)));
        (0..5000).for_each(|i| connections.ban(Peer(i), Time::from_secs(u64::from(i))));
        assert_eq!(connections.banned.len(), MAX_BANNED);
        assert!(connections.is_banned(Peer(4999), Time::ZERO));
        connections.prune(Time::from_secs(4998));
        assert!(connections.banned.keys().eq([&Peer(4999)]));
    }
}
