//! [`Streams`]: opens raw streams on specific connections, and reports inbound ones.
//!
//! Every open request has a token and is answered exactly once, normally by the handler. If the
//! connection closes first, its outstanding tokens fail here. Streams are opened on a *connection*,
//! not on a peer: two connections to one peer are normal (simultaneous dials, QUIC beside TCP), and
//! the driver chooses between them.
//!
//! The behaviour also enforces the connection limit: new connections are accepted, and idle ones
//! are evicted (see `slots`). A connection whose remote does not answer pings is closed.

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::sync::Arc;
use std::task::{Context, Poll, Waker};
use std::time::Duration;

use libp2p::core::Endpoint;
use libp2p::core::transport::PortUse;
use libp2p::swarm::behaviour::{ConnectionClosed, ConnectionEstablished};
use libp2p::swarm::{
    CloseConnection, ConnectionDenied, ConnectionId, FromSwarm, NetworkBehaviour, NotifyHandler,
    ToSwarm,
};
use libp2p::{Multiaddr, PeerId, StreamProtocol, ping};

use super::activity::Activity;
use super::handler::{FromHandler, Handler, Limits, OpenError, Refusal, ToHandler};
use super::ping::PING;
use super::slots::FairSlots;
use super::substream::Substream;
use super::transport::BaseEvent;

/// The default connection limit.
const CONNECTIONS: usize = 256;
/// Maximum number of connections per peer. Both sides may have dialled over two transports.
const MAX_PER_PEER: usize = 4;

/// Identifies a request to open a stream.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Token(pub u64);

/// An event from [`Streams`].
#[derive(Debug)]
pub enum StreamEvent {
    /// A requested stream is open.
    Opened {
        /// The token of the request.
        token: Token,
        /// The stream.
        stream: Substream,
    },
    /// A requested stream could not be opened.
    Failed {
        /// The token of the request.
        token: Token,
        /// The cause of the failure.
        error: OpenError,
    },
    /// The remote opened a stream.
    Inbound {
        /// The remote peer.
        peer: PeerId,
        /// The connection that carries the stream.
        connection: ConnectionId,
        /// The stream.
        stream: Substream,
    },
    /// The remote opened a stream and it was reset.
    Refused {
        /// The remote peer.
        peer: PeerId,
        /// The connection on which the stream was opened.
        connection: ConnectionId,
        /// The stream's protocol.
        protocol: StreamProtocol,
        /// The reason for the refusal.
        why: Refusal,
    },
    /// The remote's supported protocols have changed.
    Remote {
        /// The remote peer.
        peer: PeerId,
        /// The connection on which the change was reported.
        connection: ConnectionId,
        /// `true` if the protocols were added, `false` if they were removed.
        added: bool,
        /// The affected protocols.
        protocols: Vec<StreamProtocol>,
    },
}

struct Connection {
    peer: PeerId,
    outstanding: BTreeSet<Token>,
    activity: Arc<Activity>,
}

type Action = ToSwarm<BaseEvent, ToHandler>;

/// The behaviour that provides raw streams.
pub struct Streams {
    served: Arc<[StreamProtocol]>,
    limits: Limits,
    connections: BTreeMap<ConnectionId, Connection>,
    slots: FairSlots<ConnectionId>,
    /// The peers that are exempt from eviction.
    protected: BTreeSet<PeerId>,
    /// The counters of the connection whose handler was created last.
    activity: Arc<Activity>,
    queue: VecDeque<Action>,
    waker: Option<Waker>,
    next: u64,
}

impl Streams {
    /// Creates a behaviour that accepts `served` within `limits`.
    #[must_use]
    pub fn new(served: Vec<StreamProtocol>, limits: Limits) -> Self {
        Self {
            served: with_ping(served),
            limits,
            connections: BTreeMap::new(),
            slots: FairSlots::new(CONNECTIONS),
            protected: BTreeSet::new(),
            activity: Arc::new(Activity::new()),
            queue: VecDeque::new(),
            waker: None,
            next: 0,
        }
    }

    /// Sets the connection limit.
    #[must_use]
    pub fn with_room_for(mut self, connections: usize) -> Self {
        self.slots = FairSlots::new(connections);
        self
    }

    /// Opens a stream of `protocol` on `connection`. The answer is a [`StreamEvent::Opened`] or
    /// [`StreamEvent::Failed`] with this token.
    pub fn open(&mut self, connection: ConnectionId, protocol: StreamProtocol) -> Token {
        self.next += 1;
        let token = Token(self.next);
        match self.connections.get_mut(&connection) {
            Some(known) => {
                known.outstanding.insert(token);
                let peer_id = known.peer;
                self.notify(peer_id, connection, ToHandler::Open { token, protocol });
            }
            None => self.emit(StreamEvent::Failed {
                token,
                error: OpenError::Closed,
            }),
        }
        token
    }

    /// Sets the protocols accepted on all connections. Peers that run identify are notified.
    pub fn serve(&mut self, protocols: Vec<StreamProtocol>) {
        self.served = with_ping(protocols);
        let connections: Vec<_> = self
            .connections
            .iter()
            .map(|(id, connection)| (*id, connection.peer))
            .collect();
        for (id, peer) in connections {
            self.notify(peer, id, ToHandler::Serve(Arc::clone(&self.served)));
        }
    }

    /// Returns the number of unanswered open requests.
    #[must_use]
    pub fn outstanding(&self) -> usize {
        self.connections
            .values()
            .map(|connection| connection.outstanding.len())
            .sum()
    }

    /// Reports an external address candidate to the other behaviours.
    pub fn suggest(&mut self, address: Multiaddr) {
        self.push(ToSwarm::NewExternalAddrCandidate(address));
    }

    /// Exempts exactly these peers from eviction. A relay looks idle, because its traffic is not on
    /// our streams.
    pub(crate) fn protect(&mut self, peers: BTreeSet<PeerId>) {
        self.protected = peers;
    }

    /// Returns the time since a byte moved on our streams of `connection`.
    pub(crate) fn idle_for(&self, connection: ConnectionId) -> Option<Duration> {
        let known = self.connections.get(&connection)?;
        Some(known.activity.last_used().elapsed())
    }

    fn notify(&mut self, peer_id: PeerId, connection: ConnectionId, event: ToHandler) {
        self.push(ToSwarm::NotifyHandler {
            peer_id,
            handler: NotifyHandler::One(connection),
            event,
        });
    }

    fn emit(&mut self, event: StreamEvent) {
        self.push(ToSwarm::GenerateEvent(BaseEvent::Streams(event)));
    }

    fn push(&mut self, action: Action) {
        self.queue.push_back(action);
        if let Some(waker) = self.waker.take() {
            waker.wake();
        }
    }

    fn handler(&mut self, connection: ConnectionId, accepted: bool) -> Handler {
        self.activity = Arc::new(Activity::new());
        let activity = Arc::clone(&self.activity);
        let served = Arc::clone(&self.served);
        Handler::new(connection, accepted, activity, served, self.limits)
    }

    fn established(&mut self, peer: PeerId, connection: ConnectionId, address: &Multiaddr) {
        let known = Connection {
            peer,
            outstanding: BTreeSet::new(),
            activity: Arc::clone(&self.activity),
        };
        let older = self
            .connections
            .iter()
            .filter(|(_, known)| known.peer == peer);
        let older: Vec<_> = older.map(|(id, _)| *id).collect();
        // The peer may have been killed and restarted. Ping its older connections, so that requests
        // do not stall on a dead one.
        for id in older {
            self.notify(peer, id, ToHandler::Ping);
        }
        self.connections.insert(connection, known);
        self.slots.acquire(connection, address);
        // The list may have changed since the handler was created.
        let served = Arc::clone(&self.served);
        self.notify(peer, connection, ToHandler::Serve(served));
        self.evict_over_limit(peer);
    }

    /// Evicts a connection if a new one exceeds the per-peer or the total limit.
    fn evict_over_limit(&mut self, newcomer: PeerId) {
        let last_used = |known: &Connection| known.activity.last_used();
        let of_peer: Vec<_> = self
            .connections
            .iter()
            .filter(|(id, known)| known.peer == newcomer && self.slots.holds(id))
            .collect();
        let victim = if of_peer.len() > MAX_PER_PEER {
            let idle = of_peer
                .into_iter()
                .min_by_key(|(_, known)| last_used(known));
            idle.map(|(id, _)| *id)
        } else {
            let is_evictable = |known: &&Connection| !self.protected.contains(&known.peer);
            self.slots
                .victim(|id| self.connections.get(id).filter(is_evictable).map(last_used))
        };
        if let Some(connection) = victim {
            self.close(connection);
        }
    }

    fn close(&mut self, connection: ConnectionId) {
        // Free the slot immediately, because closing may take a while.
        self.slots.release(&connection);
        if let Some(known) = self.connections.get(&connection) {
            self.push(ToSwarm::CloseConnection {
                peer_id: known.peer,
                connection: CloseConnection::One(connection),
            });
        }
    }

    fn closed(&mut self, connection: ConnectionId) {
        self.slots.release(&connection);
        let Some(gone) = self.connections.remove(&connection) else {
            return;
        };
        for token in gone.outstanding {
            self.emit(StreamEvent::Failed {
                token,
                error: OpenError::Closed,
            });
        }
    }

    fn pinged(&mut self, peer: PeerId, connection: ConnectionId, answer: Option<Duration>) {
        if answer.is_none() {
            self.close(connection);
        }
        self.push(ToSwarm::GenerateEvent(BaseEvent::Ping(ping::Event {
            peer,
            connection,
            result: answer.ok_or(ping::Failure::Timeout),
        })));
    }

    /// Marks `token` as answered. Returns whether it was outstanding.
    fn settle(&mut self, connection: ConnectionId, token: Token) -> bool {
        self.connections
            .get_mut(&connection)
            .is_some_and(|known| known.outstanding.remove(&token))
    }
}

impl NetworkBehaviour for Streams {
    type ConnectionHandler = Handler;
    type ToSwarm = BaseEvent;

    fn handle_established_inbound_connection(
        &mut self,
        connection: ConnectionId,
        _: PeerId,
        _: &Multiaddr,
        _: &Multiaddr,
    ) -> Result<Handler, ConnectionDenied> {
        Ok(self.handler(connection, true))
    }

    fn handle_established_outbound_connection(
        &mut self,
        connection: ConnectionId,
        _: PeerId,
        _: &Multiaddr,
        _: Endpoint,
        _: PortUse,
    ) -> Result<Handler, ConnectionDenied> {
        Ok(self.handler(connection, false))
    }

    fn on_swarm_event(&mut self, event: FromSwarm<'_>) {
        match event {
            FromSwarm::ConnectionEstablished(ConnectionEstablished {
                peer_id,
                connection_id,
                endpoint,
                ..
            }) => self.established(peer_id, connection_id, endpoint.get_remote_address()),
            FromSwarm::ConnectionClosed(ConnectionClosed { connection_id, .. }) => {
                self.closed(connection_id)
            }
            _ => {}
        }
    }

    fn on_connection_handler_event(
        &mut self,
        peer: PeerId,
        connection: ConnectionId,
        event: FromHandler,
    ) {
        let event = match event {
            FromHandler::Opened(token, stream) => {
                if !self.settle(connection, token) {
                    return;
                }
                StreamEvent::Opened { token, stream }
            }
            FromHandler::Failed(token, error) => {
                if !self.settle(connection, token) {
                    return;
                }
                StreamEvent::Failed { token, error }
            }
            FromHandler::Inbound(stream) => StreamEvent::Inbound {
                peer,
                connection,
                stream,
            },
            FromHandler::Refused(protocol, why) => StreamEvent::Refused {
                peer,
                connection,
                protocol,
                why,
            },
            FromHandler::Remote { added, protocols } => StreamEvent::Remote {
                peer,
                connection,
                added,
                protocols,
            },
            FromHandler::Ping(answer) => return self.pinged(peer, connection, answer),
        };
        self.emit(event);
    }

    fn poll(&mut self, cx: &mut Context<'_>) -> Poll<Action> {
        if let Some(action) = self.queue.pop_front() {
            return Poll::Ready(action);
        }
        self.waker = Some(cx.waker().clone());
        Poll::Pending
    }
}

/// Returns `protocols` with ping added, which every connection accepts.
fn with_ping(mut protocols: Vec<StreamProtocol>) -> Arc<[StreamProtocol]> {
    protocols.push(PING);
    protocols.into()
}
