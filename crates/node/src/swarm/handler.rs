//! The handler of one connection: negotiates protocol ids and hands raw streams out.
//!
//! Two rules keep it correct. First, every push onto the queue wakes the stored waker; otherwise a
//! command that arrives between two polls would hang. Second, inbound streams are capped per
//! protocol, because libp2p does not limit negotiated streams. A stream over the cap is reset, and
//! the refusal is reported as an event.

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
use super::substream::{Shared, Slot, Substream};
use super::upgrade::Protocols;

/// A command from the behaviour to a handler.
#[derive(Debug)]
pub enum ToHandler {
    /// Open a stream. Answered exactly once by [`FromHandler::Opened`] or [`FromHandler::Failed`],
    /// unless the connection closes first.
    Open {
        /// The token that the answer will carry.
        token: Token,
        /// The protocol ID to negotiate.
        protocol: StreamProtocol,
    },
    /// Accept these protocols from now on.
    Serve(Arc<[StreamProtocol]>),
    /// Ping the remote immediately.
    Ping,
}

/// An event from a handler to the behaviour.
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
    /// The remote's supported protocols have changed.
    Remote {
        /// `true` if the protocols were added, `false` if they were removed.
        added: bool,
        /// The affected protocols.
        protocols: Vec<StreamProtocol>,
    },
    /// The round-trip time of a ping, or `None` if the remote no longer answers.
    Ping(Option<Duration>),
}

/// The reason why an inbound stream was refused.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Refusal {
    /// The remote has reached the limit of open streams for this protocol.
    TooMany,
}

/// An error from opening a stream.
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
    /// The connection is closed or unknown.
    #[error("there is no connection to the peer any more")]
    Closed,
    /// The peer could not be dialled.
    #[error("the peer could not be reached: {0}")]
    Unreachable(String),
}

/// Limits of a handler.
#[derive(Clone, Copy, Debug)]
pub struct Limits {
    /// Maximum number of open inbound streams per protocol and connection.
    pub inbound_per_protocol: usize,
    /// Maximum number of concurrent outbound negotiations per connection. Further requests are
    /// queued, because Yamux closes a connection that opens too many streams.
    pub opening: usize,
    /// The timeout for negotiating one stream.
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

/// The factor by which the timeout grows for a negotiation queued behind blocks on a slow link.
const CONGESTED_TIMEOUT_FACTOR: u32 = 6;

/// The token of a stream request, or `None` for the handler's own ping.
type Requester = Option<Token>;
type Event = ConnectionHandlerEvent<Protocols, Requester, FromHandler>;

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
    /// By protocol name. The reference count of each limits that protocol's inbound streams.
    slots: BTreeMap<String, Slot>,
    queue: VecDeque<Event>,
    /// Queued open requests.
    pending_opens: VecDeque<(Token, StreamProtocol)>,
    /// The number of open requests that are being negotiated.
    opening: usize,
    /// Open requests in their first attempt, each with the connection's byte count at its start.
    first_tries: HashMap<Token, (StreamProtocol, u64)>,
    waker: Option<Waker>,
}

impl Handler {
    /// Creates a handler for connection `id`. `accepted` is set for an inbound connection.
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
            slots: BTreeMap::new(),
            queue: VecDeque::new(),
            pending_opens: VecDeque::new(),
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

    fn emit(&mut self, event: FromHandler) {
        self.push(ConnectionHandlerEvent::NotifyBehaviour(event));
    }

    fn open(&mut self, token: Token, protocol: StreamProtocol) {
        if self.opening >= self.limits.opening {
            return self.pending_opens.push_back((token, protocol));
        }
        self.opening += 1;
        let bytes_at_start = self.connection.activity.bytes();
        self.first_tries
            .insert(token, (protocol.clone(), bytes_at_start));
        self.push(Self::request(
            protocol,
            Some(token),
            self.limits.negotiation,
        ));
    }

    fn request(protocol: StreamProtocol, requester: Requester, timeout: Duration) -> Event {
        let protocol = SubstreamProtocol::new(Protocols(Arc::from([protocol])), requester)
            .with_timeout(timeout);
        ConnectionHandlerEvent::OutboundSubstreamRequest { protocol }
    }

    /// Reports the result of an open request, and starts the next queued one.
    fn answered(&mut self, answer: FromHandler) {
        self.opening -= 1;
        self.emit(answer);
        if let Some((token, protocol)) = self.pending_opens.pop_front() {
            self.open(token, protocol);
        }
    }

    fn inbound(&mut self, mut stream: Stream, protocol: StreamProtocol) {
        if protocol == PING {
            stream.ignore_for_keep_alive();
            return self.pings.answer(stream);
        }
        let slot = self.slots.entry(protocol.as_ref().to_owned()).or_default();
        // The map holds one of the references.
        if Arc::strong_count(slot) > self.limits.inbound_per_protocol {
            return self.emit(FromHandler::Refused(protocol, Refusal::TooMany));
        }
        let slot = Arc::clone(slot);
        let connection = self.connection.clone();
        self.emit(FromHandler::Inbound(Substream::new(
            stream,
            protocol,
            connection,
            Some(slot),
        )));
    }

    fn outbound(&mut self, requester: Requester, mut stream: Stream, protocol: StreamProtocol) {
        let Some(token) = requester else {
            stream.ignore_for_keep_alive();
            return self.pings.opened(stream);
        };
        self.first_tries.remove(&token);
        let stream = Substream::new(stream, protocol, self.connection.clone(), None);
        self.answered(FromHandler::Opened(token, stream));
    }

    /// Handles a failed outbound negotiation. A first timeout on a busy connection is retried.
    fn on_open_failed(&mut self, requester: Requester, error: StreamUpgradeError<Infallible>) {
        let error = match error {
            StreamUpgradeError::Timeout => OpenError::Timeout,
            StreamUpgradeError::NegotiationFailed => OpenError::Unsupported,
            StreamUpgradeError::Io(error) => OpenError::Io(error.to_string()),
            StreamUpgradeError::Apply(never) => match never {},
        };
        if let Some((protocol, bytes_at_start)) =
            requester.and_then(|token| self.first_tries.remove(&token))
            && error == OpenError::Timeout
            && self.connection.activity.is_busy_since(bytes_at_start)
        {
            // The connection is congested, not dead. Abandoning it would lose the block in flight.
            let timeout = self.limits.negotiation * CONGESTED_TIMEOUT_FACTOR;
            return self.push(Self::request(protocol, requester, timeout));
        }
        match requester {
            Some(token) => self.answered(FromHandler::Failed(token, error)),
            None if error == OpenError::Unsupported => self.pings.refused(),
            // The ping stays unanswered, and its timeout handles that.
            None => {}
        }
    }

    fn on_remote_protocols(&mut self, change: &ProtocolsChange<'_>) {
        let (added, protocols) = match change {
            ProtocolsChange::Added(added) => (true, added.clone().cloned().collect()),
            ProtocolsChange::Removed(removed) => (false, removed.clone().cloned().collect()),
        };
        self.emit(FromHandler::Remote { added, protocols });
    }
}

impl ConnectionHandler for Handler {
    type FromBehaviour = ToHandler;
    type ToBehaviour = FromHandler;
    type InboundProtocol = Protocols;
    type OutboundProtocol = Protocols;
    type InboundOpenInfo = ();
    type OutboundOpenInfo = Requester;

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
                ping::Next::Dead => {
                    ConnectionHandlerEvent::NotifyBehaviour(FromHandler::Ping(None))
                }
            });
        }
        self.waker = Some(cx.waker().clone());
        Poll::Pending
    }

    /// Keeps inbound connections open, because closing is up to the dialer. Some peers (Kubo) reuse
    /// a connection after minutes and do not redial.
    fn connection_keep_alive(&self) -> bool {
        self.accepted
    }

    fn on_behaviour_event(&mut self, event: ToHandler) {
        match event {
            ToHandler::Open { token, protocol } => self.open(token, protocol),
            ToHandler::Ping => {
                self.pings.ping_now();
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

    fn on_connection_event(
        &mut self,
        event: ConnectionEvent<'_, Protocols, Protocols, (), Requester>,
    ) {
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
                self.on_open_failed(info, error);
            }
            ConnectionEvent::RemoteProtocolsChange(change) => self.on_remote_protocols(&change),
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
            let id = ConnectionId::new_unchecked(1);
            let activity = Arc::new(Activity::new());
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
                handler.on_open_failed(Some(Token(1)), StreamUpgradeError::Timeout);
            }
            assert_eq!((&waited[..], handler.opening), (expected, 0));
        }
    }
}
