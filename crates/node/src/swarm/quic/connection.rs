//! A QUIC connection as the swarm polls it. Each libp2p stream is a bidirectional QUIC stream.

use std::io;
use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll, ready};

use futures::future::{BoxFuture, Fuse, FusedFuture};
use futures::{AsyncRead, AsyncWrite, FutureExt};
use libp2p::PeerId;
use libp2p::core::muxing::{StreamMuxer, StreamMuxerEvent};
use peerglass_core::internal::SEND_BUFFER;
use peerglass_core::internal::quic::HANDSHAKE_TIMEOUT;
use quinn::rustls::pki_types::CertificateDer;
use quinn::{Connecting, ConnectionError, RecvStream, SendStream};
use tokio::time::timeout;

use super::closing::{Shutdown, close};
use super::config::CONNECTION_WINDOW;
use super::window::{Inbound, Window};
use crate::swarm::tls;

/// Bytes that one write takes at most. quinn copies each write into an allocation of its size, and
/// the allocator reuses small ones of one size much better than large ones of many sizes.
const MAX_WRITE: usize = 64 << 10;
/// A write of at most this size is a message, not bulk data.
const SHORT_WRITE: usize = 4096;

pub(super) type Handshake = BoxFuture<'static, io::Result<(PeerId, Connection)>>;
/// A stream that is being opened or waited for.
type NextStream = BoxFuture<'static, Result<(SendStream, RecvStream), ConnectionError>>;

/// Completes a handshake, and returns the remote's peer ID with the connection.
pub(super) async fn handshake(
    connecting: Connecting,
    inbound: Inbound,
) -> io::Result<(PeerId, Connection)> {
    let Ok(result) = timeout(HANDSHAKE_TIMEOUT, connecting).await else {
        let why = "the QUIC handshake timed out";
        return Err(io::Error::new(io::ErrorKind::TimedOut, why));
    };
    let quic = result.map_err(io::Error::other)?;
    let peer = peer_id(&quic).ok_or_else(|| io::Error::other("the peer proved no identity"))?;
    let connection = Connection {
        quic,
        window: Arc::new(Window::new(inbound)),
        inbound: None,
        outbound: None,
        closing: None,
        shutdown: Shutdown::default(),
    };
    Ok((peer, connection))
}

/// Returns the identity in the certificate that TLS has verified.
fn peer_id(quic: &quinn::Connection) -> Option<PeerId> {
    let identity = quic.peer_identity()?;
    let certificates = identity.downcast_ref::<Vec<CertificateDer<'static>>>()?;
    tls::peer_of(certificates)
}

pub(in crate::swarm) struct Connection {
    quic: quinn::Connection,
    window: Arc<Window>,
    inbound: Option<NextStream>,
    outbound: Option<NextStream>,
    closing: Option<Fuse<BoxFuture<'static, ()>>>,
    shutdown: Shutdown,
}

impl Connection {
    /// Makes the connection close with the shutdown error code once `shutdown` is set.
    pub(in crate::swarm) fn with_shutdown(self, shutdown: Shutdown) -> Self {
        Self { shutdown, ..self }
    }
}

impl StreamMuxer for Connection {
    type Substream = Stream;
    type Error = ConnectionError;

    fn poll_inbound(
        self: Pin<&mut Self>,
        cx: &mut Context<'_>,
    ) -> Poll<Result<Stream, ConnectionError>> {
        let Self {
            quic,
            window,
            inbound,
            ..
        } = self.get_mut();
        poll_stream(quic, window, inbound, cx, |quic| {
            async move { quic.accept_bi().await }.boxed()
        })
    }

    fn poll_outbound(
        self: Pin<&mut Self>,
        cx: &mut Context<'_>,
    ) -> Poll<Result<Stream, ConnectionError>> {
        let Self {
            quic,
            window,
            outbound,
            ..
        } = self.get_mut();
        poll_stream(quic, window, outbound, cx, |quic| {
            async move { quic.open_bi().await }.boxed()
        })
    }

    fn poll_close(self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<Result<(), ConnectionError>> {
        let Self {
            quic,
            closing,
            shutdown,
            ..
        } = self.get_mut();
        let closing =
            closing.get_or_insert_with(|| close(quic.clone(), shutdown.clone()).boxed().fuse());
        if !closing.is_terminated() {
            ready!(closing.poll_unpin(cx));
        }
        Poll::Ready(Ok(()))
    }

    /// The only event is a change of address, and connections do not migrate.
    fn poll(
        self: Pin<&mut Self>,
        _: &mut Context<'_>,
    ) -> Poll<Result<StreamMuxerEvent, ConnectionError>> {
        Poll::Pending
    }
}

/// Polls the future in `next`, which `start` makes if there is none.
fn poll_stream(
    quic: &quinn::Connection,
    window: &Arc<Window>,
    next: &mut Option<NextStream>,
    cx: &mut Context<'_>,
    start: fn(quinn::Connection) -> NextStream,
) -> Poll<Result<Stream, ConnectionError>> {
    let halves = ready!(
        next.get_or_insert_with(|| start(quic.clone()))
            .poll_unpin(cx)
    );
    *next = None;
    Poll::Ready(halves.map(|(send, receive)| Stream {
        quic: quic.clone(),
        window: Arc::clone(window),
        send,
        receive,
    }))
}

pub(in crate::swarm) struct Stream {
    quic: quinn::Connection,
    window: Arc<Window>,
    send: SendStream,
    receive: RecvStream,
}

impl Stream {
    /// The unacknowledged bytes that the connection may hold. What is written cannot be cancelled,
    /// so the limit follows the speed of the link, as TCP's send buffer does.
    fn send_buffer(&self) -> u64 {
        // Data behind a lost packet is held for up to three round trips.
        let congestion_window = self.quic.stats().path.cwnd;
        (3 * congestion_window + SEND_BUFFER).min(CONNECTION_WINDOW.into())
    }
}

impl AsyncRead for Stream {
    fn poll_read(
        mut self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        buffer: &mut [u8],
    ) -> Poll<io::Result<usize>> {
        let read = ready!(AsyncRead::poll_read(
            Pin::new(&mut self.receive),
            cx,
            buffer
        ))?;
        self.window.on_read(&self.quic, read);
        Poll::Ready(Ok(read))
    }
}

impl AsyncWrite for Stream {
    fn poll_write(
        mut self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        bytes: &[u8],
    ) -> Poll<io::Result<usize>> {
        let bytes = &bytes[..bytes.len().min(MAX_WRITE)];
        let limit = self.send_buffer();
        // Pings and requests do not wait behind a stream that keeps the buffer full.
        let reserve = if bytes.len() <= SHORT_WRITE {
            MAX_WRITE as u64
        } else {
            0
        };
        self.quic.set_send_window(limit + reserve);
        let written = AsyncWrite::poll_write(Pin::new(&mut self.send), cx, bytes);
        if written.is_pending() {
            // Wakes the writer once a quarter of `SEND_BUFFER` is free, not on every
            // acknowledgement.
            self.quic.set_send_window(limit - SEND_BUFFER / 4);
        }
        written
    }

    /// Does nothing: quinn transmits written data without a flush.
    fn poll_flush(self: Pin<&mut Self>, _: &mut Context<'_>) -> Poll<io::Result<()>> {
        Poll::Ready(Ok(()))
    }

    fn poll_close(mut self: Pin<&mut Self>, _: &mut Context<'_>) -> Poll<io::Result<()>> {
        // It fails only if the stream is closed already, and libp2p may close twice.
        let _ = self.send.finish();
        Poll::Ready(Ok(()))
    }
}
