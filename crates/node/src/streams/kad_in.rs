//! Serves Kademlia requests on one inbound stream.
//!
//! A stream carries any number of requests, answered in order (go-libp2p reuses streams,
//! rust-libp2p opens one per request). Requests are handled one at a time, so ordering needs no
//! bookkeeping, and a remote that sends too fast fills its own window. ADD_PROVIDER has no
//! response. The protocol has no error messages: a refused or malformed request resets the stream
//! (libp2p kad-dht specification, "RPC messages").

use std::time::Duration;

use futures::{AsyncRead, AsyncWrite, AsyncWriteExt};
use peerglass_kad::wire::WireMessage;
use tokio::sync::oneshot;
use tokio::time::timeout;

use super::frame::{Frame, FrameError, FrameReader};
use super::inputs::{Input, Reply};
use super::link::{DriverStopped, Link};

/// The longest message that is accepted, as in go-libp2p.
pub(crate) const LIMIT: usize = 4 << 20;
/// The timeout for a stream's next request.
const IDLE_TIMEOUT: Duration = Duration::from_secs(60);
/// The timeout for producing a response, and for writing it.
const RESPONSE_TIMEOUT: Duration = Duration::from_secs(10);

/// Serves `stream` until it ends, is idle or violates the protocol.
pub(crate) async fn serve<S: AsyncRead + AsyncWrite + Unpin>(stream: S, link: Link) {
    let mut reader = FrameReader::new(stream, LIMIT, link.budget.clone());
    loop {
        match reader.next(IDLE_TIMEOUT).await {
            Ok(Some(frame)) => {
                if exchange(&mut reader, frame, &link).await.is_none() {
                    return;
                }
            }
            Ok(None) => {
                // The remote has closed its side, so close ours.
                let _ = timeout(RESPONSE_TIMEOUT, reader.stream().close()).await;
                return;
            }
            Err(error) => return link.report_violation("kad", &error).await,
        }
    }
}

/// Handles one request. Returns `None` if the stream is to be reset.
async fn exchange<S: AsyncRead + AsyncWrite + Unpin>(
    reader: &mut FrameReader<S>,
    frame: Frame,
    link: &Link,
) -> Option<()> {
    let arrived = link.arrived(&frame.body, usize::MAX);
    let message = match WireMessage::decode(&frame.body) {
        Ok(message) => message,
        Err(error) => {
            link.report_violation("kad", &FrameError::Wire(error)).await;
            return None;
        }
    };
    let (reply, answer) = oneshot::channel();
    let request = Input::KadRequest {
        peer: link.peer,
        message: Box::new(message),
        arrived,
        memory: frame.memory,
        reply,
    };
    link.send(request).await.map_err(|DriverStopped| ()).ok()?;
    match timeout(RESPONSE_TIMEOUT, answer).await.ok()?.ok()? {
        Reply::Nothing => Some(()),
        Reply::Frame(frame) => {
            let stream = reader.stream();
            timeout(RESPONSE_TIMEOUT, async {
                stream.write_all(&frame).await.and(stream.flush().await)
            })
            .await
            .ok()?
            .ok()
        }
    }
}
