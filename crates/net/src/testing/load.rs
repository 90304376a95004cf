//! [`Load`]: measures the throughput and latency of durable messages.

use std::fmt;
use std::time::Duration;

use futures::{StreamExt, TryStreamExt, stream};
use peerglass_sim::internal::nearest_rank;
use thiserror::Error;

use crate::{Message, Net, PublicKey, SendError, Stopped, Undelivered};

/// A stream of messages to measure with. They have the topic `load`, and the receiver should accept
/// them.
#[derive(Clone, Copy, Debug)]
#[must_use]
pub struct Load {
    messages: usize,
    size: usize,
    concurrency: usize,
    timeout: Duration,
}

/// The reason why a measurement has no result.
#[derive(Debug, Error)]
#[non_exhaustive]
pub enum LoadError {
    /// A message was not accepted for sending.
    #[error(transparent)]
    Unsent(#[from] SendError),
    /// A message was refused, or was not delivered within the timeout.
    #[error(transparent)]
    Undelivered(#[from] Undelivered),
    /// The sender has stopped.
    #[error(transparent)]
    Stopped(#[from] Stopped),
}

impl Load {
    /// Creates a load of `messages` messages (at least one) of 100 bytes, sent one at a time.
    pub fn new(messages: usize) -> Self {
        Self {
            messages: messages.max(1),
            size: 100,
            concurrency: 1,
            timeout: Duration::from_secs(60),
        }
    }

    /// Sets the size of each message, in bytes.
    pub fn size(self, size: usize) -> Self {
        Self { size, ..self }
    }

    /// Sets the number of messages in flight (at least one).
    pub fn concurrency(self, concurrency: usize) -> Self {
        let concurrency = concurrency.max(1);
        Self {
            concurrency,
            ..self
        }
    }

    /// Sets the time after which an undelivered message fails the measurement: a minute by default.
    pub fn timeout(self, timeout: Duration) -> Self {
        Self { timeout, ..self }
    }

    /// Sends the messages to a contact, and times them on the clock of `net`.
    ///
    /// # Errors
    ///
    /// Fails if a message is not delivered.
    pub async fn run(self, net: &Net, to: PublicKey) -> Result<Measurement, LoadError> {
        let start = net.now().await?;
        let sends = stream::iter(0..self.messages).map(|_| self.time_one(net, to));
        let sends = sends.buffer_unordered(self.concurrency);
        let mut latencies: Vec<Duration> = sends.try_collect().await?;
        latencies.sort_unstable();
        Ok(Measurement {
            elapsed: net.now().await?.saturating_sub(start),
            size: self.size,
            latencies,
        })
    }

    async fn time_one(self, net: &Net, to: PublicKey) -> Result<Duration, LoadError> {
        let message = Message::new(vec![0; self.size]).topic("load");
        let start = net.now().await?;
        let mut sent = net.send(to, message.expires(self.timeout)).await?;
        sent.delivered().await?;
        Ok(net.now().await?.saturating_sub(start))
    }
}

/// The result of a [`Load`].
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Measurement {
    elapsed: Duration,
    size: usize,
    /// Sorted, and not empty.
    latencies: Vec<Duration>,
}

impl Measurement {
    /// Returns the time from the first send to the last acknowledgement.
    #[must_use]
    pub fn elapsed(&self) -> Duration {
        self.elapsed
    }

    /// Returns the number of messages delivered per second.
    #[must_use]
    pub fn messages_per_second(&self) -> f64 {
        self.latencies.len() as f64 / self.elapsed.as_secs_f64()
    }

    /// Returns the bytes of message bodies delivered per second.
    #[must_use]
    pub fn bytes_per_second(&self) -> f64 {
        self.messages_per_second() * self.size as f64
    }

    /// Returns a quantile, from 0 to 1, of the time from `send` to the acknowledgement (nearest
    /// rank). 0.5 is the median.
    ///
    /// # Panics
    ///
    /// If the quantile is out of range.
    #[must_use]
    pub fn latency(&self, quantile: f64) -> Duration {
        let is_valid = (0.0..=1.0).contains(&quantile);
        assert!(
            is_valid,
            "a quantile is from 0 to 1: the 99th percentile is 0.99"
        );
        nearest_rank(&self.latencies, quantile).unwrap_or_default()
    }
}

impl fmt::Display for Measurement {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let messages = self.messages_per_second();
        let bytes = self.bytes_per_second();
        let median = self.latency(0.5);
        let p99 = self.latency(0.99);
        write!(
            f,
            "{messages:.1} messages/s, {bytes:.0} bytes/s, median {median:.2?}, p99 {p99:.2?}"
        )
    }
}
