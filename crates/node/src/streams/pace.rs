//! [`Pace`]: the highest and the lowest rate at which one frame is read or written.
//!
//! The highest is the node's [`Limit`]. The lowest is a deadline that moves with the frame's
//! progress. A fixed one would fail every block once enough streams share a slow link, and each
//! retry would start from the first byte.

use std::io;
use std::time::Duration;

use futures::{AsyncWrite, AsyncWriteExt};
use tokio::time::{Instant, timeout_at};

use super::frame::FrameError;
use crate::rate::Limit;

/// The lowest rate, in bytes per second, at which the deadline never expires. The scheduler of
/// block exchange tolerates the same rate.
const MIN_RATE: u64 = 500;

pub(super) struct Pace<'l> {
    limit: Option<&'l Limit>,
    deadline: Instant,
    /// The initial time until the deadline. Progress never moves the deadline further ahead than
    /// this, which bounds the duration of a stall.
    timeout: Duration,
}

impl<'l> Pace<'l> {
    pub(super) fn new(limit: Option<&'l Limit>, deadline: Instant) -> Self {
        Self {
            limit,
            deadline,
            timeout: deadline - Instant::now(),
        }
    }

    /// Waits until the rate limit admits some of `bytes`, and returns how many. The wait is caused
    /// locally, so it is added to the deadline.
    pub(super) async fn admit(&mut self, bytes: usize) -> usize {
        let Some(limit) = self.limit else {
            return bytes;
        };
        let began = Instant::now();
        let admitted = limit.admit(bytes as u64).await;
        self.deadline += began.elapsed();
        admitted as usize
    }

    pub(super) fn on_progress(&mut self, bytes: usize) {
        let extension = Duration::from_millis(bytes as u64 * 1000 / MIN_RATE);
        self.deadline = (self.deadline + extension).min(Instant::now() + self.timeout);
    }

    /// Runs `operation` until the deadline.
    pub(super) async fn within<T>(
        &self,
        operation: impl Future<Output = io::Result<T>>,
    ) -> Result<T, FrameError> {
        let result = timeout_at(self.deadline, operation).await;
        Ok(result.map_err(|_| FrameError::Slow)??)
    }

    /// Writes all of `data`, and flushes each slice that the rate limit admits, except the last.
    pub(super) async fn write<S: AsyncWrite + Unpin>(
        &mut self,
        stream: &mut S,
        mut data: &[u8],
    ) -> Result<(), FrameError> {
        let mut admitted = 0;
        while !data.is_empty() {
            if admitted == 0 {
                admitted = self.admit(data.len()).await;
            }
            let written = self.within(stream.write(&data[..admitted])).await?;
            if written == 0 {
                return Err(FrameError::Io(io::ErrorKind::WriteZero.into()));
            }
            self.on_progress(written);
            (data, admitted) = (&data[written..], admitted - written);
            if admitted == 0 && !data.is_empty() {
                self.within(stream.flush()).await?;
            }
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests;
