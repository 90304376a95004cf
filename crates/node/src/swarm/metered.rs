//! Counts the bytes that this node relays, and closes circuits when the budget is exhausted.
//!
//! libp2p's relay limits single circuits and does not report what they carry, so the bytes are
//! counted below it. Each circuit has one stream that the relay opens to the destination, under the
//! protocol `stop` (specification: `relay/circuit-v2.md`), and all its bytes pass through that
//! stream. The relay's own first write names the protocol, so a remote cannot avoid being counted.

use std::io;
use std::pin::Pin;
use std::task::{Context, Poll};

use futures::{AsyncRead, AsyncWrite};
use libp2p::core::muxing::{StreamMuxer, StreamMuxerEvent, StreamMuxerExt};
use libp2p::relay::STOP_PROTOCOL_NAME;

use crate::nat::RelayBudget;

/// A connection whose circuits are charged to a budget.
pub(super) struct Metered<M> {
    inner: M,
    budget: RelayBudget,
}

impl<M> Metered<M> {
    pub(super) fn new(inner: M, budget: RelayBudget) -> Self {
        Self { inner, budget }
    }
}

impl<M: StreamMuxer<Substream: Unpin> + Unpin> StreamMuxer for Metered<M> {
    type Substream = Stream<M::Substream>;
    type Error = M::Error;

    fn poll_inbound(
        mut self: Pin<&mut Self>,
        cx: &mut Context<'_>,
    ) -> Poll<Result<Self::Substream, M::Error>> {
        self.inner.poll_inbound_unpin(cx).map_ok(|inner| Stream {
            inner,
            kind: Kind::Other,
        })
    }

    fn poll_outbound(
        mut self: Pin<&mut Self>,
        cx: &mut Context<'_>,
    ) -> Poll<Result<Self::Substream, M::Error>> {
        self.inner.poll_outbound_unpin(cx).map_ok(|inner| Stream {
            inner,
            kind: Kind::Unknown(self.budget.clone()),
        })
    }

    fn poll_close(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<Result<(), M::Error>> {
        self.inner.poll_close_unpin(cx)
    }

    fn poll(
        mut self: Pin<&mut Self>,
        cx: &mut Context<'_>,
    ) -> Poll<Result<StreamMuxerEvent, M::Error>> {
        self.inner.poll_unpin(cx)
    }
}

/// A stream of a [`Metered`] connection.
pub(super) struct Stream<S> {
    inner: S,
    kind: Kind,
}

enum Kind {
    /// Opened by this node, and nothing has been written yet.
    Unknown(RelayBudget),
    Circuit(RelayBudget),
    Other,
}

impl<S: Unpin> Stream<S> {
    /// Runs one read or write, and charges its bytes if the stream is a circuit.
    fn charge(
        &mut self,
        transfer: impl FnOnce(Pin<&mut S>) -> Poll<io::Result<usize>>,
    ) -> Poll<io::Result<usize>> {
        let inner = Pin::new(&mut self.inner);
        let Kind::Circuit(budget) = &self.kind else {
            return transfer(inner);
        };
        if budget.is_exhausted() {
            return Poll::Ready(Err(io::Error::other("the relay budget is exhausted")));
        }
        transfer(inner).map_ok(|bytes| {
            budget.spend(bytes);
            bytes
        })
    }
}

impl<S: AsyncRead + Unpin> AsyncRead for Stream<S> {
    fn poll_read(
        mut self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        buffer: &mut [u8],
    ) -> Poll<io::Result<usize>> {
        self.charge(|inner| inner.poll_read(cx, buffer))
    }
}

impl<S: AsyncWrite + Unpin> AsyncWrite for Stream<S> {
    fn poll_write(
        mut self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        bytes: &[u8],
    ) -> Poll<io::Result<usize>> {
        if let Kind::Unknown(budget) = &self.kind {
            // multistream-select ends the proposed protocol with a newline.
            let proposal = bytes.strip_suffix(b"\n").unwrap_or_default();
            self.kind = match proposal.ends_with(STOP_PROTOCOL_NAME.as_ref().as_bytes()) {
                true => Kind::Circuit(budget.clone()),
                false => Kind::Other,
            };
        }
        self.charge(|inner| inner.poll_write(cx, bytes))
    }

    fn poll_flush(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.inner).poll_flush(cx)
    }

    fn poll_close(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.inner).poll_close(cx)
    }
}
