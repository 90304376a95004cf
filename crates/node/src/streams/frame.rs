//! Frames on a stream: a varint length, then that many bytes.
//!
//! The sender controls both the claimed length and the pace, so a reader is bounded in three ways:
//! the length is checked before any allocation; the buffer grows only as bytes arrive; and all
//! streams draw their memory from one [`Budget`]. A frame also has a timeout that depends on its
//! size.
//!
//! Small frames are read through a 4 KiB buffer, so that ten of them cost one read. Larger ones are
//! read directly into their body.

use std::io;
use std::time::Duration;

use futures::{AsyncRead, AsyncReadExt};
use peerglass_core::protocol::PROGRESS_INTERVAL;
use peerglass_core::wire::{MAX_VARINT, WireError, take_minimal_varint};
use thiserror::Error;
use tokio::sync::OwnedSemaphorePermit;
use tokio::time::{Instant, timeout_at};

use super::pace::Pace;
use crate::rate::Limit;

pub use crate::buffers::{Body, Budget};

/// The size of the read buffer for small frames.
const READ_BUFFER: usize = 4096;
/// The allocation that a body may get before any of it has arrived.
const INITIAL_ALLOCATION: usize = 64 << 10;
/// Maximum ratio of a body's allocation to the bytes received. It is large enough that a frame with
/// the largest block is copied only once, while it is still small.
const GROWTH: usize = 40;
/// The base timeout of a frame, to which time for its size is added.
const BASE_TIMEOUT: Duration = Duration::from_secs(10);
/// The minimum rate of a frame, in bytes per second, as tolerated by Bitswap implementations.
const MIN_RATE: u64 = 12_500;

/// A frame's body, and its part of the budget.
#[derive(Debug)]
pub struct Frame {
    /// The body.
    pub body: Body,
    /// Returns the memory to the budget when dropped.
    pub memory: Option<OwnedSemaphorePermit>,
}

/// An error from reading a frame.
#[derive(Debug, Error)]
pub enum FrameError {
    /// The stream failed.
    #[error("the stream broke: {0}")]
    Io(#[from] io::Error),
    /// The peer violated the wire format.
    #[error("the frame is not valid: {0}")]
    Wire(#[from] WireError),
    /// The frame came too slowly.
    #[error("the frame did not arrive in time")]
    Slow,
    /// No frame began within the idle timeout.
    #[error("the stream was idle")]
    Idle,
    /// Other streams held all memory for too long.
    #[error("no memory was free for the frame")]
    Memory,
}

impl FrameError {
    /// Returns whether the peer violated the protocol. A slow or lost connection is not a
    /// violation.
    #[must_use]
    pub fn is_violation(&self) -> bool {
        matches!(self, FrameError::Wire(_))
    }
}

/// Returns the error for a stream that ended inside a frame, as when the remote process exits.
fn unexpected_eof() -> FrameError {
    io::Error::new(
        io::ErrorKind::UnexpectedEof,
        "it ended in the middle of a frame",
    )
    .into()
}

/// Reads frames from a stream.
#[derive(Debug)]
pub struct FrameReader<R> {
    stream: R,
    limit: usize,
    budget: Budget,
    /// The read buffer for length prefixes. `head[start..end]` is not consumed yet.
    head: Box<[u8; READ_BUFFER]>,
    start: usize,
    end: usize,
}

impl<R: AsyncRead + Unpin> FrameReader<R> {
    /// Creates a reader for frames of at most `limit` bytes.
    pub fn new(stream: R, limit: usize, budget: Budget) -> Self {
        Self {
            stream,
            limit,
            budget,
            head: Box::new([0; READ_BUFFER]),
            start: 0,
            end: 0,
        }
    }

    /// Returns the underlying stream, for writing.
    pub fn stream(&mut self) -> &mut R {
        &mut self.stream
    }

    /// Reads the next frame. Returns `None` if the remote closed its side between frames. Waits at
    /// most `idle` for the first byte.
    pub async fn next(&mut self, idle: Duration) -> Result<Option<Frame>, FrameError> {
        self.next_block(idle, None, || false, |_| {}).await
    }

    /// Like `next`, for frames with blocks, which are read no faster than `limit`. If a frame
    /// `is_awaited` when it begins, progress extends its timeout, because it may share a slow link.
    /// `on_progress` receives the byte count so far, at most once per [`PROGRESS_INTERVAL`].
    pub(crate) async fn next_block(
        &mut self,
        idle: Duration,
        limit: Option<&Limit>,
        is_awaited: impl Fn() -> bool,
        on_progress: impl Fn(u64),
    ) -> Result<Option<Frame>, FrameError> {
        if self.start == self.end {
            let read = timeout_at(Instant::now() + idle, self.fill())
                .await
                .map_err(|_| FrameError::Idle)??;
            if read == 0 {
                return Ok(None);
            }
        }
        let began = Instant::now();
        let length = timeout_at(began + BASE_TIMEOUT, self.length())
            .await
            .map_err(|_| FrameError::Slow)??;
        // Whether blocks are expected from this peer is checked only once. Otherwise, cancelling a
        // want would shorten the timeout of a block in flight, and its sender would retry it.
        let is_awaited = is_awaited();
        let slowest = if is_awaited { MIN_RATE / 2 } else { MIN_RATE };
        let deadline = began + BASE_TIMEOUT + Duration::from_millis(length as u64 * 1000 / slowest);
        // Small frames are mostly requests, so they are exempt from the rate limit.
        let pace = Pace::new(limit.filter(|_| length >= READ_BUFFER), deadline);
        let frame = self.body(length, pace, is_awaited, on_progress).await?;
        Ok(Some(frame))
    }

    /// Reads available bytes into the head buffer, which is empty or holds a partial length.
    async fn fill(&mut self) -> io::Result<usize> {
        self.head.copy_within(self.start..self.end, 0);
        self.end -= self.start;
        self.start = 0;
        let read = self.stream.read(&mut self.head[self.end..]).await?;
        self.end += read;
        Ok(read)
    }

    async fn length(&mut self) -> Result<usize, FrameError> {
        loop {
            let mut rest = &self.head[self.start..self.end];
            match take_minimal_varint(&mut rest) {
                Ok(length) if length > self.limit as u64 => {
                    return Err(WireError::TooLong {
                        length,
                        limit: self.limit as u64,
                    }
                    .into());
                }
                Ok(length) => {
                    self.start = self.end - rest.len();
                    return Ok(length as usize);
                }
                Err(WireError::Truncated) if self.end - self.start < MAX_VARINT => {
                    if self.fill().await? == 0 {
                        return Err(unexpected_eof());
                    }
                }
                Err(error) => return Err(error.into()),
            }
        }
    }

    async fn body(
        &mut self,
        length: usize,
        mut pace: Pace<'_>,
        is_awaited: bool,
        on_progress: impl Fn(u64),
    ) -> Result<Frame, FrameError> {
        let buffered = length.min(self.end - self.start);
        let mut body = self
            .budget
            .pool
            .body(&self.head[self.start..self.start + buffered], buffered);
        self.start += buffered;
        let mut memory: Option<OwnedSemaphorePermit> = None;
        let mut received = buffered;
        let mut admitted = 0;
        let mut reported = 0;
        let mut reported_at = Instant::now();
        while received < length {
            // Waiting for the rate limit pauses reading, so flow control slows the sender down.
            if admitted <= received {
                admitted += pace.admit(length - admitted).await;
            }
            if received == body.len() {
                let larger = length.min((received * GROWTH).max(INITIAL_ALLOCATION));
                let taken = tokio::time::timeout(BASE_TIMEOUT, self.budget.take(larger - received))
                    .await
                    .map_err(|_| FrameError::Memory)?;
                match &mut memory {
                    Some(memory) => memory.merge(taken),
                    None => memory = Some(taken),
                }
                body = self.budget.pool.body(&body, larger);
            }
            let end = admitted.min(body.len());
            if received < end {
                match pace
                    .within(self.stream.read(&mut body[received..end]))
                    .await?
                {
                    0 => return Err(unexpected_eof()),
                    read => received += read,
                }
            }
            if reported_at.elapsed() >= PROGRESS_INTERVAL {
                if is_awaited {
                    pace.on_progress(received - reported);
                }
                (reported, reported_at) = (received, Instant::now());
                on_progress(received as u64);
            }
        }
        Ok(Frame { body, memory })
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use futures::io::Cursor;
    use peerglass_core::wire::put_frame;
    use proptest::prelude::*;

    const IDLE_TIMEOUT: Duration = Duration::from_secs(1);

    fn read_all(bytes: &[u8], limit: usize) -> Result<Vec<Vec<u8>>, FrameError> {
        let runtime = tokio::runtime::Builder::new_current_thread()
            .enable_time()
            .start_paused(true)
            .build()
            .unwrap();
        runtime.block_on(async {
            let mut reader = FrameReader::new(Cursor::new(bytes), limit, Budget::new(8 << 20));
            let mut frames = Vec::new();
            while let Some(frame) = reader.next(IDLE_TIMEOUT).await? {
                frames.push(frame.body.to_vec());
            }
            Ok(frames)
        })
    }

    /// A stream that yields its bytes and then stays pending.
    struct Silent(Vec<u8>);
    impl AsyncRead for Silent {
        fn poll_read(
            mut self: std::pin::Pin<&mut Self>,
            _: &mut std::task::Context<'_>,
            buf: &mut [u8],
        ) -> std::task::Poll<io::Result<usize>> {
            if self.0.is_empty() {
                return std::task::Poll::Pending;
            }
            let now = buf.len().min(self.0.len());
            buf[..now].copy_from_slice(&self.0[..now]);
            self.0.drain(..now);
            std::task::Poll::Ready(Ok(now))
        }
    }

    #[test]
    fn a_length_over_the_limit_is_refused_before_a_byte_of_the_body_is_there() {
        let mut bytes = Vec::new();
        peerglass_core::wire::put_varint(&mut bytes, 5 << 20);
        std::assert_matches!(
            read_all(&bytes, 4 << 20),
            Err(FrameError::Wire(WireError::TooLong { .. }))
        );
    }

    #[test]
    fn a_frame_that_ends_early_is_an_error_and_no_violation() {
        assert!(read_all(&[], 10).unwrap().is_empty());
        for cut in [&[3, 1, 2][..], &[0x80]] {
            let error = read_all(cut, 10).unwrap_err();
            assert!(matches!(error, FrameError::Io(_)) && !error.is_violation());
        }
        assert!(read_all(&[0xff; 12], 10).unwrap_err().is_violation());
    }

    #[tokio::test(start_paused = true)]
    async fn a_claimed_length_takes_only_a_first_piece_of_the_budget_and_times_out() {
        let budget = Budget::new(8 << 20);
        let mut claim = Vec::new();
        peerglass_core::wire::put_varint(&mut claim, 4 << 20);
        claim.push(1);
        let mut reader = FrameReader::new(Silent(claim), 4 << 20, budget.clone());
        let reading = tokio::spawn(async move { reader.next(IDLE_TIMEOUT).await });
        tokio::time::advance(Duration::from_secs(1)).await;
        assert!(budget.free() >= (8 << 20) - INITIAL_ALLOCATION - 1024);
        std::assert_matches!(reading.await.unwrap(), Err(FrameError::Slow));
        assert_eq!(budget.free(), 8 << 20);
    }

    #[tokio::test(start_paused = true)]
    async fn when_others_hold_the_budget_a_frame_is_given_up_and_small_ones_still_pass() {
        let budget = Budget::new(128 << 10);
        let _all = budget.take(128 << 10).await;
        let mut large = Vec::new();
        put_frame(&mut large, &vec![7; 100_000]);
        let mut reader = FrameReader::new(Cursor::new(large), 4 << 20, budget.clone());
        std::assert_matches!(reader.next(IDLE_TIMEOUT).await, Err(FrameError::Memory));
        let mut small = Vec::new();
        put_frame(&mut small, &[7; 100]);
        assert!(
            FrameReader::new(Cursor::new(small), 4 << 20, budget)
                .next(IDLE_TIMEOUT)
                .await
                .unwrap()
                .is_some()
        );
    }

    #[tokio::test(start_paused = true)]
    async fn silence_between_frames_is_idleness_and_no_violation() {
        let error = FrameReader::new(Silent(vec![]), 10, Budget::new(1024))
            .next(IDLE_TIMEOUT)
            .await
            .unwrap_err();
        assert!(matches!(error, FrameError::Idle) && !error.is_violation());
    }

    proptest! {
        #[test]
        fn frames_of_any_size_round_trip(sizes in proptest::collection::vec(prop_oneof![0usize..200, 3000usize..5000, 60_000usize..300_000], 0..8)) {
            let frames: Vec<Vec<u8>> = sizes.iter().enumerate().map(|(i, size)| vec![i as u8; *size]).collect();
            let mut bytes = Vec::new();
            frames.iter().for_each(|frame| put_frame(&mut bytes, frame));
            prop_assert_eq!(read_all(&bytes, 1 << 20).unwrap(), frames);
        }

        #[test]
        fn reading_arbitrary_bytes_terminates(bytes: Vec<u8>) {
            let _ = read_all(&bytes, 1000);
        }
    }

    #[tokio::test(start_paused = true)]
    async fn a_block_at_10_kb_a_second_reports_progress_and_is_read_only_if_awaited() {
        use futures::{StreamExt, TryStreamExt, stream};
        let mut bytes = Vec::new();
        put_frame(&mut bytes, &vec![7; 1_000_000]);
        for is_awaited in [true, false] {
            let slow = stream::iter(bytes.chunks(10_000)).then(|piece| async move {
                tokio::time::sleep(Duration::from_secs(1)).await;
                Ok(piece)
            });
            let slow = Box::pin(slow).into_async_read();
            let mut reader = FrameReader::new(slow, 1 << 20, Budget::new(1 << 21));
            let reports = std::cell::Cell::new(0);
            let read = reader.next_block(
                BASE_TIMEOUT,
                None,
                || is_awaited,
                |_| reports.set(reports.get() + 1),
            );
            assert_eq!(read.await.is_ok(), is_awaited);
            assert!((85..=100).contains(&reports.get()), "{reports:?}");
        }
    }
}
