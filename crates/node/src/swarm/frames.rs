//! Splits large inbound Yamux frames into small ones as they arrive.
//!
//! The specification allows a frame as long as its stream's window, and js-libp2p sends frames of
//! up to 16 MiB. The `yamux` crate closes the connection at 1 MiB, and allocates the length that a
//! header claims. This adapter therefore passes on no frame above [`PIECE`]:
//!
//! ```text
//!   socket   │header 150 KiB, FIN│ ················ body ················· │
//!   Yamux    │header 64 KiB│ ····· │header 64 KiB│ ····· │header 22 KiB, FIN│ ·· │
//! ```
//!
//! Flow control is unaffected: Yamux charges every piece to the window.

use std::io::{self, IoSlice};
use std::pin::Pin;
use std::task::{Context, Poll, ready};

use futures::{AsyncRead, AsyncWrite};

/// Maximum body length of a frame that is passed on.
pub(super) const PIECE: u32 = 64 << 10;
/// Version, type, flags (2 bytes), stream (4), length (4).
const HEADER: usize = 12;
/// The type of frames with a body.
const DATA: u8 = 0;
/// FIN and RST: they end a stream, so they belong to the last piece.
const CLOSE_FLAGS: u8 = 0x4 | 0x8;

/// A socket whose incoming Yamux frames are short.
pub(super) struct ShortFrames<S> {
    socket: S,
    header: [u8; HEADER],
    /// Bytes of the header that have arrived.
    arrived: usize,
    /// Bytes of the header that were passed on.
    passed: usize,
    /// Remaining bytes of the current piece's body.
    piece: usize,
    /// Bytes of the frame that belong to later pieces.
    rest: u32,
    /// Flags that the last piece carries.
    close_flags: u8,
}

impl<S> ShortFrames<S> {
    pub(super) fn new(socket: S) -> Self {
        Self {
            socket,
            header: [0; HEADER],
            arrived: 0,
            passed: 0,
            piece: 0,
            rest: 0,
            close_flags: 0,
        }
    }

    /// Starts the first piece, once a complete header has arrived.
    fn begin(&mut self) {
        let [_, kind, _, _, _, _, _, _, a, b, c, d] = self.header;
        if kind != DATA {
            return;
        }
        self.rest = u32::from_be_bytes([a, b, c, d]);
        if self.rest > PIECE {
            self.close_flags = self.header[3] & CLOSE_FLAGS;
            self.header[3] &= !CLOSE_FLAGS;
        }
        self.cut();
    }

    /// Starts the next piece of the same frame.
    fn next_piece(&mut self) {
        self.header[2..4].fill(0);
        self.passed = 0;
        self.cut();
    }

    /// Splits the next piece off the frame, and sets its length and flags in `header`.
    fn cut(&mut self) {
        let piece = self.rest.min(PIECE);
        self.rest -= piece;
        if self.rest == 0 {
            self.header[3] |= std::mem::take(&mut self.close_flags);
        }
        self.header[8..].copy_from_slice(&piece.to_be_bytes());
        self.piece = piece as usize;
    }
}

impl<S: AsyncRead + Unpin> AsyncRead for ShortFrames<S> {
    fn poll_read(
        self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        buf: &mut [u8],
    ) -> Poll<io::Result<usize>> {
        let this = self.get_mut();
        if this.passed == HEADER && this.piece == 0 {
            if this.rest > 0 {
                this.next_piece();
            } else {
                (this.arrived, this.passed) = (0, 0);
            }
        }
        while this.arrived < HEADER {
            let socket = Pin::new(&mut this.socket);
            match ready!(socket.poll_read(cx, &mut this.header[this.arrived..]))? {
                0 if this.arrived == 0 => return Poll::Ready(Ok(0)),
                0 => return Poll::Ready(Err(io::ErrorKind::UnexpectedEof.into())),
                read => this.arrived += read,
            }
            if this.arrived == HEADER {
                this.begin();
            }
        }
        if this.passed < HEADER {
            let count = buf.len().min(HEADER - this.passed);
            buf[..count].copy_from_slice(&this.header[this.passed..this.passed + count]);
            this.passed += count;
            return Poll::Ready(Ok(count));
        }
        let count = buf.len().min(this.piece);
        let read = ready!(Pin::new(&mut this.socket).poll_read(cx, &mut buf[..count]))?;
        this.piece -= read;
        Poll::Ready(Ok(read))
    }
}

impl<S: AsyncWrite + Unpin> AsyncWrite for ShortFrames<S> {
    fn poll_write(
        mut self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        buf: &[u8],
    ) -> Poll<io::Result<usize>> {
        Pin::new(&mut self.socket).poll_write(cx, buf)
    }

    fn poll_write_vectored(
        mut self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        bufs: &[IoSlice<'_>],
    ) -> Poll<io::Result<usize>> {
        Pin::new(&mut self.socket).poll_write_vectored(cx, bufs)
    }

    fn poll_flush(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.socket).poll_flush(cx)
    }

    fn poll_close(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.socket).poll_close(cx)
    }
}

#[cfg(test)]
mod tests {
    use futures::{AsyncReadExt, FutureExt, io::Cursor};
    use proptest::prelude::*;

    use super::*;

    fn frame(kind: u8, flags: u8, length: u32, body: &[u8]) -> Vec<u8> {
        let mut frame = vec![0, kind, 0, flags, 0, 0, 0, 7];
        frame.extend(length.to_be_bytes());
        frame.extend(body);
        frame
    }

    /// Returns the adapter's output, read in steps of `step` bytes.
    fn through(bytes: Vec<u8>, step: usize) -> io::Result<Vec<u8>> {
        let mut socket = ShortFrames::new(Cursor::new(bytes));
        let mut all = Vec::new();
        let mut buf = vec![0; step];
        loop {
            match socket.read(&mut buf).now_or_never().unwrap()? {
                0 => return Ok(all),
                read => all.extend(&buf[..read]),
            }
        }
    }

    /// Returns the flags and body of each data frame, and asserts that all are short.
    fn pieces(mut bytes: &[u8]) -> Vec<(u8, Vec<u8>)> {
        let mut pieces = Vec::new();
        while let Some((header, rest)) = bytes.split_at_checked(HEADER) {
            let length = u32::from_be_bytes(header[8..].try_into().unwrap());
            assert!(length <= PIECE && header[1] == DATA && header[7] == 7);
            let (body, rest) = rest.split_at(length as usize);
            pieces.push((header[3], body.to_vec()));
            bytes = rest;
        }
        assert!(bytes.is_empty());
        pieces
    }

    #[test]
    fn a_long_frame_opens_the_stream_with_its_first_piece_and_ends_it_with_its_last() {
        let body: Vec<u8> = (0..150 << 10).map(|i| (i % 251) as u8).collect();
        let bytes = frame(DATA, 0x1 | 0x4, body.len() as u32, &body);
        let pieces = pieces(&through(bytes, 5000).unwrap());
        let flags: Vec<_> = pieces.iter().map(|(flags, _)| *flags).collect();
        assert_eq!(flags, [0x1, 0, 0x4]);
        assert_eq!(
            pieces
                .into_iter()
                .flat_map(|piece| piece.1)
                .collect::<Vec<_>>(),
            body
        );
    }

    #[test]
    fn frames_without_a_body_pass_whatever_number_they_carry() {
        // A window update of 16 MiB, a ping, and a data frame after them.
        let mut bytes = frame(1, 0x2, 16 << 20, &[]);
        bytes.extend(frame(2, 0x1, u32::MAX, &[]));
        bytes.extend(frame(DATA, 0, 3, b"abc"));
        assert_eq!(through(bytes.clone(), 4096).unwrap(), bytes);
    }

    #[test]
    fn an_end_within_a_header_is_an_error_and_between_frames_is_none() {
        assert!(through(vec![0; 5], 100).is_err());
        assert!(through(Vec::new(), 100).unwrap().is_empty());
    }

    proptest! {
        #![proptest_config(ProptestConfig::with_cases(test_support::sized(24, 256)))]

        #[test]
        fn all_bodies_arrive_whole_and_in_order(
            sizes in proptest::collection::vec(0u32..200_000, 1..6),
            step in 1usize..100_000,
        ) {
            let body = |i: usize, size: u32| vec![i as u8 + 1; size as usize];
            let bytes = sizes.iter().enumerate();
            let bytes = bytes.flat_map(|(i, size)| frame(DATA, 0, *size, &body(i, *size)));
            let arrived = pieces(&through(bytes.collect(), step).unwrap());
            let wanted: Vec<u8> = sizes.iter().enumerate().flat_map(|(i, size)| body(i, *size)).collect();
            prop_assert_eq!(arrived.into_iter().flat_map(|piece| piece.1).collect::<Vec<_>>(), wanted);
        }
    }
}
