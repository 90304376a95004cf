//! The handler of one connection: negotiates protocol ids and hands raw streams out.
//!
//! Two rules keep it correct. Every push onto the queue wakes the stored waker: a command that
//! arrives between two polls and wakes nobody is the classic hang. And every inbound stream is
//! counted against a cap per protocol, because nothing in libp2p stops a remote from opening
//! streams once they are negotiated; over the cap the stream is reset and the refusal is an event,
//! never silent.

use std::collections::{BTreeMap, HashMap, VecDeque};
use std::convert::Infallible;
use std::sync::Arc;
use std::task::{Context, Poll, Waker};
use std::time::Duration;

use libp2p::StreamProtocol;
use libp2p::swarm::handler::{ConnectionEvent, DialUpgradeError, ProtocolsChange};
use libp2p::swarm::{
    ConnectionHandler, ConnectionHandlerEvent, ConnectionId, Stream, StreamUpgradeError,
    SubstreamProtocol,
};
use thiserror::Error;
use tokio::sync::watch;

use super::activity::Activity;
use super::behaviour::Token;
use super::ping::{self, PING, Pings};
use super::substream::{Place, Shared, Substream};
use super::upgrade::Protocols;

/// What the behaviour tells a handler.
#[derive(Debug)]
pub enum ToHandler {
    /// Open a stream. Answered exactly once by [`FromHandler::Opened`] or [`FromHandler::Failed`],
    /// unless the connection closes first.
    Open {
        /// Comes back.
        token: Token,
        /// The id to ask for.
        protocol: StreamProtocol,
    },
    /// Accept these protocols from now on.
    Serve(Arc<[StreamProtocol]>),
    /// Find out at once whether the remote is still there.
    Ping,
}

/// What a handler tells the behaviour.
#[derive(Debug)]
pub enum FromHandler {
    /// The remote opened a stream.
    Inbound(Substream),
    /// The remote opened a stream and was refused.
    Refused(StreamProtocol, Refusal),
    /// A stream is open.
    Opened(Token, Substream),
    /// A stream could not be opened.
    Failed(Token, OpenError),
    /// The remote now serves these protocols too, or no longer.
    Remote {
        /// Whether they were added; otherwise removed.
        added: bool,
        /// Which.
        protocols: Vec<StreamProtocol>,
    },
    /// The remote answered a ping after this time, or does not answer any more.
    Ping(Option<Duration>),
}

/// Why an inbound stream was refused.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Refusal {
    /// The remote holds as many streams of this protocol open as it may.
    TooMany,
}

/// Why a stream could not be opened.
#[derive(Clone, Debug, PartialEq, Eq, Error)]
pub enum OpenError {
    /// The remote did not answer in time.
    #[error("the peer did not answer the opening of a stream in time")]
    Timeout,
    /// The remote does not serve the protocol.
    #[error("the peer does not serve this protocol")]
    Unsupported,
    /// The connection failed while the stream was being opened.
    #[error("the connection failed: {0}")]
    Io(String),
    /// The connection is gone, or was never there.
    #[error("there is no connection to the peer any more")]
    Closed,
    /// The peer could not be dialled.
    #[error("the peer could not be reached: {0}")]
    Unreachable(String),
}

/// Limits of a handler.
#[derive(Clone, Copy, Debug)]
pub struct Limits {
    /// How many inbound streams of one protocol may be open on one connection.
    pub inbound_per_protocol: usize,
    /// How many opens may wait for the remote's answer on one connection. Others queue: Yamux ends
    /// a connection that opens too many streams.
    pub opening: usize,
    /// How long the negotiation of one stream may take.
    pub negotiation: Duration,
}

impl Default for Limits {
    fn default() -> Self {
        Self {
            inbound_per_protocol: 32,
            opening: 32,
            negotiation: Duration::from_secs(10),
        }
    }
}

/// So many times longer a negotiation may take that has to wait behind blocks on a slow link.
const BEHIND_BLOCKS: u32 = 6;

/// Who asked for a stream; the handler itself, if nobody.
type Asker = Option<Token>;
type Event = ConnectionHandlerEvent<Protocols, Asker, FromHandler>;

/// Negotiates streams on one connection.
pub struct Handler {
    served: Arc<[StreamProtocol]>,
    /// Whether the remote dialled.
    accepted: bool,
    connection: Shared,
    /// Dropped with the handler, which tells all streams that the connection is gone.
    _open: watch::Sender<()>,
    pings: Pings,
    limits: Limits,
    places: BTreeMap<String, Place>,
    queue: VecDeque<Event>,
    /// Opens that wait for their turn.
    patient: VecDeque<(Token, StreamProtocol)>,
    opening: usize,
    /// Opens that are tried for the first time, each with the bytes that had moved before.
    first_tries: HashMap<Token, (StreamProtocol, u64)>,
    waker: Option<Waker>,
}

impl Handler {
    /// A handler of the connection `id`, which the remote opened if it is `accepted`.
    pub(super) fn new(
        id: ConnectionId,
        accepted: bool,
        activity: Arc<Activity>,
        served: Arc<[StreamProtocol]>,
        limits: Limits,
    ) -> Self {
        let (open, gone) = watch::channel(());
        Self {
            served,
            accepted,
            pings: Pings::new(Arc::clone(&activity)),
            connection: Shared { id, activity, gone },
            _open: open,
            limits,
            places: BTreeMap::new(),
            queue: VecDeque::new(),
            patient: VecDeque::new(),
            opening: 0,
            first_tries: HashMap::new(),
            waker: None,
        }
    }

    fn push(&mut self, event: Event) {
        self.queue.push_back(event);
        self.wake();
    }

    fn wake(&mut self) {
        if let Some(waker) = self.waker.take() {
            waker.wake();
        }
    }

    fn tell(&mut self, event: FromHandler) {
        self.push(ConnectionHandlerEvent::NotifyBehaviour(event));
    }

    fn open(&mut self, token: Token, protocol: StreamProtocol) {
        if self.opening >= self.limits.opening {
            return self.patient.push_back((token, protocol));
        }
        self.opening += 1;
        let moved = self.connection.activity.bytes();
        self.first_tries.insert(token, (protocol.clone(), moved));
        self.push(Self::request(
            protocol,
            Some(token),
            self.limits.negotiation,
        ));
    }

    fn request(protocol: StreamProtocol, asker: Asker, patience: Duration) -> Event {
        let protocol =
            SubstreamProtocol::new(Protocols(Arc::from([protocol])), asker).with_timeout(patience);
        ConnectionHandlerEvent::OutboundSubstreamRequest { protocol }
    }

    /// An open was answered, so the next may go.
    fn answered(&mut self, answer: FromHandler) {
        self.opening -= 1;
        self.tell(answer);
        if let Some((token, protocol)) = self.patient.pop_front() {
            self.open(token, protocol);
        }
    }

    fn inbound(&mut self, mut stream: Stream, protocol: StreamProtocol) {
        if protocol == PING {
            stream.ignore_for_keep_alive();
            return self.pings.answer(stream);
        }
        let place = self.places.entry(protocol.as_ref().to_owned()).or_default();
        // One count is the map's own.
        if Arc::strong_count(place) > self.limits.inbound_per_protocol {
            return self.tell(FromHandler::Refused(protocol, Refusal::TooMany));
        }
        let place = Arc::clone(place);
        let connection = self.connection.clone();
        self.tell(FromHandler::Inbound(Substream::new(
            stream,
            protocol,
            connection,
            Some(place),
        )));
    }

    fn outbound(&mut self, asker: Asker, mut stream: Stream, protocol: StreamProtocol) {
        let Some(token) = asker else {
            stream.ignore_for_keep_alive();
            return self.pings.opened(stream);
        };
        self.first_tries.remove(&token);
        let stream = Substream::new(stream, protocol, self.connection.clone(), None);
        self.answered(FromHandler::Opened(token, stream));
    }

    fn unopened(&mut self, asker: Asker, error: StreamUpgradeError<Infallible>) {
        let error = match error {
            StreamUpgradeError::Timeout => OpenError::Timeout,
            StreamUpgradeError::NegotiationFailed => OpenError::Unsupported,
            StreamUpgradeError::Io(error) => OpenError::Io(error.to_string()),
            StreamUpgradeError::Apply(never) => match never {},
        };
        if let Some((protocol, moved)) = asker.and_then(|token| self.first_tries.remove(&token))
            && error == OpenError::Timeout
            && self.connection.activity.is_busy_since(moved)
        {
            // The connection is full, not dead. To give it up would lose the block that is on it.
            let patience = self.limits.negotiation * BEHIND_BLOCKS;
            return self.push(Self::request(protocol, asker, patience));
        }
        match asker {
            Some(token) => self.answered(FromHandler::Failed(token, error)),
            None if error == OpenError::Unsupported => self.pings.refused(),
            // Then the ping has no answer, which is noticed in time.
            None => {}
        }
    }

    fn remote(&mut self, change: &ProtocolsChange<'_>) {
        let (added, protocols) = match change {
            ProtocolsChange::Added(added) => (true, added.clone().cloned().collect()),
            ProtocolsChange::Removed(removed) => (false, removed.clone().cloned().collect()),
        };
        self.tell(FromHandler::Remote { added, protocols });
    }
}

impl ConnectionHandler for Handler {
    type FromBehaviour = ToHandler;
    type ToBehaviour = FromHandler;
    type InboundProtocol = Protocols;
    type OutboundProtocol = Protocols;
    type InboundOpenInfo = ();
    type OutboundOpenInfo = Asker;

    fn listen_protocol(&self) -> SubstreamProtocol<Protocols> {
        SubstreamProtocol::new(Protocols(Arc::clone(&self.served)), ())
            .with_timeout(self.limits.negotiation)
    }

    fn poll(&mut self, cx: &mut Context<'_>) -> Poll<Event> {
        if let Some(event) = self.queue.pop_front() {
            return Poll::Ready(event);
        }
        if let Poll::Ready(next) = self.pings.poll(cx) {
            return Poll::Ready(match next {
                ping::Next::Open => Self::request(PING, None, self.limits.negotiation),
                ping::Next::Alive(after) => {
                    ConnectionHandlerEvent::NotifyBehaviour(FromHandler::Ping(Some(after)))
                }
                ping::Next::Gone => {
                    ConnectionHandlerEvent::NotifyBehaviour(FromHandler::Ping(None))
                }
            });
        }
        self.waker = Some(cx.waker().clone());
        Poll::Pending
    }

    /// Who dialled wanted something, and says by closing that it wants no more. Others may come
    /// back to a connection after minutes, and not dial again (Kubo).
    fn connection_keep_alive(&self) -> bool {
        self.accepted
    }

    fn on_behaviour_event(&mut self, event: ToHandler) {
        match event {
            ToHandler::Open { token, protocol } => self.open(token, protocol),
            ToHandler::Ping => {
                self.pings.hurry();
                self.wake();
            }
            ToHandler::Serve(protocols) => {
                self.served = protocols;
                // The connection asks `listen_protocol` again, and tells identify, when it is
                // polled.
                self.wake();
            }
        }
    }

    fn on_connection_event(&mut self, event: ConnectionEvent<'_, Protocols, Protocols, (), Asker>) {
        match event {
            ConnectionEvent::FullyNegotiatedInbound(negotiated) => {
                let (stream, protocol) = negotiated.protocol;
                self.inbound(stream, protocol);
            }
            ConnectionEvent::FullyNegotiatedOutbound(negotiated) => {
                let (stream, protocol) = negotiated.protocol;
                self.outbound(negotiated.info, stream, protocol);
            }
            ConnectionEvent::DialUpgradeError(DialUpgradeError { info, error }) => {
                self.unopened(info, error);
            }
            ConnectionEvent::RemoteProtocolsChange(change) => self.remote(&change),
            // Others concern the local side, or an inbound stream whose negotiation failed: there
            // is nothing to hand out.
            _ => {}
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn an_open_that_waits_behind_blocks_is_tried_once_more_and_for_longer() {
        for (moving, expected) in [(100, &[10][..]), (100_000, &[10, 60])] {
            let (id, activity) = (ConnectionId::new_unchecked(1), Arc::new(Activity::new()));
            let mut handler = Handler::new(
                id,
                false,
                Arc::clone(&activity),
                Arc::new([]),
                Limits::default(),
            );
            handler.open(Token(1), PING);
            let mut waited = Vec::new();
            while let Some(Event::OutboundSubstreamRequest { protocol }) = handler.queue.pop_front()
            {
                waited.push(protocol.timeout().as_secs());
                activity.read(moving);
                handler.unopened(Some(Token(1)), StreamUpgradeError::Timeout);
            }
            assert_eq!((&waited[..], handler.opening), (expected, 0));
        }
    }
}
