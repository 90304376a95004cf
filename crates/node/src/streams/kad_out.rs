//! Sends Kademlia requests to one peer, over a reused outbound stream.
//!
//! Responses arrive in request order and carry no IDs, so requests are sent one at a time. Three
//! rules of the wire protocol shape the rest (libp2p kad-dht):
//!
//! * some implementations serve one request per stream and then close it. A *reused* stream that
//!   ends instead of answering says nothing about the peer: the request is sent once more on a
//!   fresh one;
//! * ADD_PROVIDER has no answer, but some implementations send one, which would be taken for the
//!   answer to the next request. So its stream is closed, and success means that the bytes were
//!   flushed;
//! * a refused request has no answer either: the stream is reset. On a fresh stream that is taken
//!   for the answer "rejected", unless its connection is gone: then another one is used.

use std::time::Duration;

use futures::AsyncWriteExt;
use libp2p::StreamProtocol;
use peerglass_kad::Request;
use peerglass_kad::wire::WireMessage;
use tokio::sync::mpsc;
use tokio::time::timeout;

use super::frame::{FrameError, FrameReader};
use super::inputs::{Input, KadFailure};
use super::kad_in::LIMIT;
use super::link::{Link, OnWire};
use crate::swarm::Substream;

/// Capacity of a peer's request queue.
pub(crate) const QUEUE: usize = 32;
/// The time for which an idle stream is kept for reuse.
const IDLE_TIMEOUT: Duration = Duration::from_secs(30);
/// The timeout for writing a request.
const WRITE_TIMEOUT: Duration = Duration::from_secs(10);

/// Maximum number of attempts per request when streams are lost.
const MAX_TRIES: u32 = 3;
/// The delay between a stream's end and the report that its connection has closed.
const CLOSE_DELAY: Duration = Duration::from_millis(50);

/// A queued request.
#[derive(Debug)]
pub(crate) struct OutboundRequest {
    /// The protocol's request ID.
    pub(crate) id: u64,
    /// The request, which is needed to decode the response.
    pub(crate) request: Request,
    /// The encoded request.
    pub(crate) frame: Vec<u8>,
}

/// Sends `requests` until the queue has been idle for a while.
pub(crate) async fn run(
    link: Link,
    protocol: StreamProtocol,
    response_timeout: Duration,
    mut requests: mpsc::Receiver<OutboundRequest>,
) {
    let mut requester = Requester {
        link,
        protocol,
        response_timeout,
        stream: None,
    };
    while let Ok(Some(outbound)) = timeout(IDLE_TIMEOUT, requests.recv()).await {
        if requester.send_request(outbound).await.is_none() {
            return;
        }
    }
    // Requests queued just before the close are still sent: the driver starts a new task only once
    // this queue is closed.
    requests.close();
    while let Some(outbound) = requests.recv().await {
        if requester.send_request(outbound).await.is_none() {
            return;
        }
    }
    requester.close_stream().await;
}

struct Requester {
    link: Link,
    protocol: StreamProtocol,
    response_timeout: Duration,
    /// A stream that has answered before.
    stream: Option<FrameReader<Substream>>,
}

enum Outcome {
    Answer(Box<WireMessage>, OnWire),
    /// The request was sent, and is of a kind that gets no answer.
    Written,
    /// The request failed, or got no valid answer.
    Failed(KadFailure),
}

impl Requester {
    /// Sends a request and reports its outcome. Returns `None` if the driver has stopped.
    async fn send_request(&mut self, outbound: OutboundRequest) -> Option<()> {
        let mut outcome = self.attempt(&outbound).await;
        for _ in 1..MAX_TRIES {
            if outcome.is_ok() {
                break;
            }
            outcome = self.attempt(&outbound).await;
        }
        let peer = self.link.peer;
        let OutboundRequest { id, request, .. } = outbound;
        let input = match outcome {
            Ok(Outcome::Written) => return Some(()),
            Ok(Outcome::Answer(message, arrived)) => Input::KadAnswer {
                peer,
                id,
                request,
                message,
                arrived,
            },
            Ok(Outcome::Failed(why)) => Input::KadFailed { peer, id, why },
            Err(StreamLost) => Input::KadFailed {
                peer,
                id,
                why: KadFailure::Reset,
            },
        };
        self.link.send(input).await.ok()
    }

    async fn attempt(&mut self, outbound: &OutboundRequest) -> Result<Outcome, StreamLost> {
        let reused = self.stream.is_some();
        let mut stream = match self.stream.take() {
            Some(stream) => stream,
            None => match self.link.open(self.protocol.clone()).await {
                Ok(stream) => FrameReader::new(stream, LIMIT, self.link.budget.clone()),
                Err(error) => return Ok(Outcome::Failed(KadFailure::Unopened(error))),
            },
        };
        let out = stream.stream();
        let Ok(written) = timeout(WRITE_TIMEOUT, async {
            out.write_all(&outbound.frame).await.and(out.flush().await)
        })
        .await
        else {
            return Ok(Outcome::Failed(KadFailure::Slow));
        };
        if written.is_err() {
            return ended(reused, out.lost()).await;
        }
        if !outbound.request.is_answered() {
            let _ = timeout(WRITE_TIMEOUT, out.close()).await;
            return Ok(Outcome::Written);
        }
        match stream.next(self.response_timeout).await {
            Ok(Some(frame)) => Ok(self.decode(&frame.body, stream).await),
            Ok(None) | Err(FrameError::Io(_)) => ended(reused, stream.stream().lost()).await,
            Err(error) => {
                self.link.report_violation("kad", &error).await;
                Ok(Outcome::Failed(KadFailure::Slow))
            }
        }
    }

    async fn decode(&mut self, body: &[u8], stream: FrameReader<Substream>) -> Outcome {
        match WireMessage::decode(body) {
            Ok(message) => {
                self.stream = Some(stream);
                Outcome::Answer(Box::new(message), self.link.arrived(body, usize::MAX))
            }
            Err(error) => {
                self.link
                    .report_violation("kad", &FrameError::Wire(error))
                    .await;
                Outcome::Failed(KadFailure::Reset)
            }
        }
    }

    async fn close_stream(&mut self) {
        if let Some(mut stream) = self.stream.take() {
            let _ = timeout(WRITE_TIMEOUT, stream.stream().close()).await;
        }
    }
}

/// Classifies a stream that ended without a response.
async fn ended(reused: bool, lost: impl Future<Output = ()>) -> Result<Outcome, StreamLost> {
    // Streams end a moment before their connection is known to be gone.
    if reused || timeout(CLOSE_DELAY, lost).await.is_ok() {
        return Err(StreamLost);
    }
    Ok(Outcome::Failed(KadFailure::Reset))
}

/// The stream ended for a reason unrelated to the request: it was reused, or its connection closed.
struct StreamLost;
