//! [`Tcp`]: a TCP stream that keeps little unsent data in the kernel.
//!
//! A send buffer holds minutes of data for a slow link, and urgent frames would wait behind that
//! data (head-of-line blocking). `TCP_NOTSENT_LOWAT` limits only the bytes that have not been
//! transmitted, so unlike a small buffer it leaves the congestion window alone. `socket2` offers it
//! on Linux and Android.

use std::io;
use std::pin::Pin;
use std::task::{Context, Poll, ready};

use tokio::io::{AsyncRead, AsyncWrite, ReadBuf};
use tokio::net::TcpStream;

#[derive(Debug)]
pub(super) struct Tcp(TcpStream);

impl Tcp {
    pub(super) fn new(stream: TcpStream) -> Self {
        // Without these options the link only has more latency.
        let _ = stream.set_nodelay(true);
        #[cfg(any(target_os = "linux", target_os = "android"))]
        let _ = socket2::SockRef::from(&stream).set_tcp_notsent_lowat(4 << 10);
        Self(stream)
    }

    /// Writes with `MSG_EOR`. Linux checks the limit only when it starts a segment, and appends up
    /// to 64 KiB to the last one unless `MSG_EOR` has ended it.
    #[cfg(any(target_os = "linux", target_os = "android"))]
    fn try_write(&self, bytes: &[u8]) -> io::Result<usize> {
        const MSG_EOR: i32 = 0x80;
        const MSG_NOSIGNAL: i32 = 0x4000;
        self.0.try_io(tokio::io::Interest::WRITABLE, || {
            socket2::SockRef::from(&self.0).send_with_flags(bytes, MSG_EOR | MSG_NOSIGNAL)
        })
    }

    #[cfg(not(any(target_os = "linux", target_os = "android")))]
    fn try_write(&self, bytes: &[u8]) -> io::Result<usize> {
        self.0.try_write(bytes)
    }
}

impl AsyncRead for Tcp {
    fn poll_read(
        mut self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        buffer: &mut ReadBuf<'_>,
    ) -> Poll<io::Result<()>> {
        Pin::new(&mut self.0).poll_read(cx, buffer)
    }
}

impl AsyncWrite for Tcp {
    fn poll_write(
        self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        bytes: &[u8],
    ) -> Poll<io::Result<usize>> {
        loop {
            ready!(self.0.poll_write_ready(cx))?;
            match self.try_write(bytes) {
                Err(why) if why.kind() == io::ErrorKind::WouldBlock => {}
                written => return Poll::Ready(written),
            }
        }
    }

    fn poll_flush(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.0).poll_flush(cx)
    }

    fn poll_shutdown(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.0).poll_shutdown(cx)
    }
}
