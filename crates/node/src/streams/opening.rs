//! A request for an outbound stream, which the driver answers once it has a connection.

use libp2p::StreamProtocol;
use tokio::sync::oneshot;

use crate::swarm::{OpenError, Substream};

/// Maximum number of attempts to open a stream.
const MAX_TRIES: u32 = 3;

/// A pending request for an outbound stream.
#[derive(Debug)]
pub(crate) struct StreamRequest {
    pub(crate) protocol: StreamProtocol,
    reply: oneshot::Sender<Result<Substream, OpenError>>,
    pub(crate) tries: u32,
}

impl StreamRequest {
    pub(crate) fn new(
        protocol: StreamProtocol,
        reply: oneshot::Sender<Result<Substream, OpenError>>,
    ) -> Self {
        Self {
            protocol,
            reply,
            tries: 0,
        }
    }

    /// Sends the result to the requester, unless it has stopped waiting.
    pub(crate) fn answer(self, result: Result<Substream, OpenError>) {
        let _ = self.reply.send(result);
    }

    /// Returns whether to retry on another connection after `error`.
    pub(crate) fn may_retry(&self, error: &OpenError) -> bool {
        let is_connection_error = matches!(
            error,
            OpenError::Closed | OpenError::Io(_) | OpenError::Timeout
        );
        is_connection_error && self.tries < MAX_TRIES && !self.reply.is_closed()
    }
}
