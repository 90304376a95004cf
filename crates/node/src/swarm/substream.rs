//! [`Substream`]: a raw stream under a negotiated protocol id.
//!
//! An inbound stream holds a slot of its connection and protocol, and releases it on drop. The cap
//! therefore counts the streams that are really open, however their tasks end. Dropping a stream
//! that was not closed resets it.
//!
//! A pending operation fails when the connection ends. Yamux does not guarantee that if this side
//! closes the connection.

use std::fmt;
use std::io::{self, IoSlice};
use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll, ready};

use futures::future::{BoxFuture, Fuse, FusedFuture};
use futures::{AsyncRead, AsyncWrite, FutureExt};
use libp2p::StreamProtocol;
use libp2p::swarm::{ConnectionId, Stream};
use tokio::sync::watch;

use super::activity::Activity;

/// A slot for an open stream. The `Arc`'s reference count is the number of slots in use.
pub(super) type Slot = Arc<()>;

/// The state shared by all streams of a connection.
#[derive(Clone)]
pub(super) struct Shared {
    pub(super) id: ConnectionId,
    pub(super) activity: Arc<Activity>,
    /// Closed when the connection ends.
    pub(super) gone: watch::Receiver<()>,
}

type End = Fuse<BoxFuture<'static, ()>>;

const READING: usize = 0;
const WRITING: usize = 1;

/// A raw stream of bytes under a negotiated protocol id.
pub struct Substream {
    stream: Stream,
    protocol: StreamProtocol,
    connection: Shared,
    /// Futures for the connection's end: one each for reader and writer, which may be separate
    /// tasks.
    ends: Box<[Option<End>; 2]>,
    _slot: Option<Slot>,
}

impl Substream {
    pub(super) fn new(
        stream: Stream,
        protocol: StreamProtocol,
        connection: Shared,
        slot: Option<Slot>,
    ) -> Self {
        Self {
            stream,
            protocol,
            connection,
            ends: Box::default(),
            _slot: slot,
        }
    }

    /// Returns the negotiated protocol ID.
    #[must_use]
    pub fn protocol(&self) -> &StreamProtocol {
        &self.protocol
    }

    /// Returns the ID of the stream's connection.
    #[must_use]
    pub fn connection(&self) -> ConnectionId {
        self.connection.id
    }

    /// Waits until the stream's connection is closed.
    pub fn lost(&self) -> impl Future<Output = ()> + Send + use<> {
        let mut gone = self.connection.gone.clone();
        async move {
            // No value is ever sent on this channel: `changed` fails when the connection ends.
            while gone.changed().await.is_ok() {}
        }
    }

    /// Polls an `operation` on the stream, and fails it if the connection has ended.
    fn poll<T>(
        &mut self,
        side: usize,
        cx: &mut Context<'_>,
        operation: impl FnOnce(Pin<&mut Stream>, &mut Context<'_>) -> Poll<io::Result<T>>,
    ) -> Poll<io::Result<T>> {
        if let Poll::Ready(result) = operation(Pin::new(&mut self.stream), cx) {
            return Poll::Ready(result);
        }
        let lost = self.lost();
        let end = self.ends[side].get_or_insert_with(|| lost.boxed().fuse());
        if !end.is_terminated() {
            ready!(end.poll_unpin(cx));
        }
        Poll::Ready(Err(io::ErrorKind::ConnectionAborted.into()))
    }
}

impl fmt::Debug for Substream {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Substream")
            .field("protocol", &self.protocol)
            .finish_non_exhaustive()
    }
}

impl AsyncRead for Substream {
    fn poll_read(
        mut self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        buf: &mut [u8],
    ) -> Poll<io::Result<usize>> {
        let read = ready!(self.poll(READING, cx, |it, cx| it.poll_read(cx, buf)))?;
        self.connection.activity.read(read);
        Poll::Ready(Ok(read))
    }
}

impl AsyncWrite for Substream {
    fn poll_write(
        mut self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        buf: &[u8],
    ) -> Poll<io::Result<usize>> {
        let written = ready!(self.poll(WRITING, cx, |it, cx| it.poll_write(cx, buf)))?;
        self.connection.activity.written(written);
        Poll::Ready(Ok(written))
    }

    fn poll_write_vectored(
        mut self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        bufs: &[IoSlice<'_>],
    ) -> Poll<io::Result<usize>> {
        let written = ready!(self.poll(WRITING, cx, |it, cx| it.poll_write_vectored(cx, bufs)))?;
        self.connection.activity.written(written);
        Poll::Ready(Ok(written))
    }

    fn poll_flush(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        self.poll(WRITING, cx, AsyncWrite::poll_flush)
    }

    fn poll_close(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        self.poll(WRITING, cx, AsyncWrite::poll_close)
    }
}
