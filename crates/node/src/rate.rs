//! [`Rates`]: a node's upload and download limits, in bytes of blocks per second.
//!
//! All streams in one direction share one limit, as they would share a link of that rate. They are
//! served round-robin, in time slices of a twentieth of a second:
//!
//! ```text
//!   stream a  █  █  █  █ █ █
//!   stream b   █  █  █  █ █ ████
//!   stream c    █  █  █            ──▶ time
//! ```
//!
//! If the unit of scheduling were a whole block, a stream would be silent for minutes at a low
//! rate. Its receiver would request the block again, and then give up.
//!
//! Only blocks count. Requests, pings and DHT traffic are small, and throttling them would only add
//! latency. Relayed traffic does not count either: it has its own [budget](crate::RelayBudget).

use std::fmt;
use std::str::FromStr;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use peerglass_core::internal::quantity::{Notation, Quantity};
use thiserror::Error;
use tokio::sync::Notify;
use tokio::time::{Instant, sleep_until};

/// The number of time slices per second.
const SLICES_PER_SECOND: u64 = 20;
/// The maximum unused time that is credited to later slices, to compensate for late timers.
const SLACK: Duration = Duration::from_millis(1000 / SLICES_PER_SECOND);

/// A rate in bytes per second. Peers time out on a sender slower than [`Rate::LEAST`].
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Rate(u64);

/// An error from parsing or creating a rate.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Error)]
pub enum RateError {
    /// The text is malformed.
    #[error("a rate is a number of bytes a second, like 500K or 2M, or `none` for no limit")]
    Text,
    /// The rate is below the minimum.
    #[error(
        "the rate is too slow: peers time out when a block takes more than a minute. Use 20K or \
         more"
    )]
    TooSlow,
}

impl Rate {
    /// The minimum rate: 20 KiB per second.
    pub const LEAST: Self = Self(20 << 10);

    /// Creates a rate of `bytes` per second. Fails if that is below the minimum.
    pub fn new(bytes: u64) -> Result<Self, RateError> {
        match bytes >= Self::LEAST.0 {
            true => Ok(Self(bytes)),
            false => Err(RateError::TooSlow),
        }
    }

    /// Returns the rate in bytes per second.
    #[must_use]
    pub const fn bytes(self) -> u64 {
        self.0
    }
}

impl FromStr for Rate {
    type Err = RateError;

    /// Parses an [`Amount`] per second.
    fn from_str(text: &str) -> Result<Self, RateError> {
        let Amount(bytes) = text.trim().trim_end_matches("/s").parse()?;
        Self::new(bytes)
    }
}

impl fmt::Display for Rate {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        Amount(self.0).fmt(f)
    }
}

/// A byte count as users type it: `500000`, `500K`, `2M` or `1.5G`, where K is 1,024.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Amount(pub u64);

/// The unit suffixes, with their powers of two.
const UNITS: [(&str, u32); 4] = [("T", 40), ("G", 30), ("M", 20), ("K", 10)];

impl FromStr for Amount {
    type Err = RateError;

    fn from_str(text: &str) -> Result<Self, RateError> {
        let quantity = Quantity::split(text.trim(), Notation::Float);
        let unit = quantity.unit().trim_end_matches(['B', 'b']);
        let shift = match UNITS
            .iter()
            .find(|(letter, _)| unit.eq_ignore_ascii_case(letter))
        {
            Some((_, shift)) => *shift,
            None if unit.is_empty() => 0,
            None => return Err(RateError::Text),
        };
        let bytes = quantity.times(1 << shift).ok_or(RateError::Text)?;
        // An amount beyond 64 bits is no limit in practice.
        Ok(Self(u64::try_from(bytes).unwrap_or(u64::MAX)))
    }
}

impl fmt::Display for Amount {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let whole = |(_, shift): &&(&str, u32)| self.0 > 0 && self.0.is_multiple_of(1 << shift);
        match UNITS.iter().find(whole) {
            Some((letter, shift)) => write!(f, "{}{letter}", self.0 >> shift),
            None => self.0.fmt(f),
        }
    }
}

/// The rate limits of both directions. Clones share them.
#[derive(Clone, Debug, Default)]
pub struct Rates {
    /// The upload limit.
    pub up: Arc<Limit>,
    /// The download limit.
    pub down: Arc<Limit>,
}

/// A limit that can be changed at any time.
#[derive(Debug, Default)]
pub struct Limit {
    /// Admits waiters in FIFO order.
    queue: tokio::sync::Mutex<()>,
    state: Mutex<LimiterState>,
    changed: Notify,
}

#[derive(Debug, Default)]
struct LimiterState {
    rate: Option<Rate>,
    /// The time at which a link of this rate would finish transmitting the bytes admitted so far.
    free_at: Option<Instant>,
}

impl Limit {
    /// Returns the current rate, or `None` if there is no limit.
    #[must_use]
    pub fn get(&self) -> Option<Rate> {
        self.lock().rate
    }

    /// Sets the rate. The change also applies to tasks that are already waiting.
    pub fn set(&self, rate: Option<Rate>) {
        let mut state = self.lock();
        *state = LimiterState {
            rate,
            ..LimiterState::default()
        };
        drop(state);
        self.changed.notify_waiters();
    }

    /// Waits until the limit admits `bytes`.
    pub(crate) async fn take(&self, mut bytes: u64) {
        while bytes > 0 {
            bytes -= self.admit(bytes).await;
        }
    }

    /// Waits for a time slice, and returns how many of `bytes` may be transferred in it.
    pub(crate) async fn admit(&self, bytes: u64) -> u64 {
        if self.get().is_none() {
            return bytes;
        }
        let _guard = self.queue.lock().await;
        let changed = self.changed.notified();
        let free_at = self.lock().free_at;
        if let Some(at) = free_at.filter(|at| *at > Instant::now()) {
            tokio::select! {
                () = sleep_until(at) => {}
                () = changed => {}
            }
        }
        self.lock().charge(bytes)
    }

    fn lock(&self) -> MutexGuard<'_, LimiterState> {
        self.state.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl LimiterState {
    /// Charges at most one slice of `bytes`, and returns its size.
    fn charge(&mut self, bytes: u64) -> u64 {
        let Some(Rate(rate)) = self.rate else {
            return bytes;
        };
        let now = Instant::now();
        let slice = bytes.min(rate / SLICES_PER_SECOND);
        let start = self.free_at.filter(|at| now < *at + SLACK).unwrap_or(now);
        self.free_at = Some(start + Duration::from_secs_f64(slice as f64 / rate as f64));
        slice
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use tokio::time::sleep;

    const BLOCK: u64 = 1 << 20;

    #[tokio::test(start_paused = true)]
    async fn concurrent_streams_share_the_limit() {
        let limit = Arc::new(Limit::default());
        limit.set(Some("2M".parse().unwrap()));
        let began = Instant::now();
        let streams = (0..4).map(|_| {
            let limit = Arc::clone(&limit);
            tokio::spawn(async move {
                for _ in 0..5 {
                    limit.take(BLOCK).await;
                }
            })
        });
        for stream in streams.collect::<Vec<_>>() {
            stream.await.unwrap();
        }
        // The last slice is not waited for.
        let expected = Duration::from_millis(20 * 500 - 25);
        assert!(began.elapsed().abs_diff(expected) < Duration::from_millis(30));
    }

    #[tokio::test(start_paused = true)]
    async fn lifting_a_limit_releases_its_waiters() {
        let limit = Arc::new(Limit::default());
        limit.set(Some(Rate::LEAST));
        limit.take(BLOCK).await;
        let waits = Arc::clone(&limit);
        let began = Instant::now();
        let waiting = tokio::spawn(async move { waits.take(BLOCK).await });
        sleep(Duration::from_secs(1)).await;
        assert!(!waiting.is_finished());
        limit.set(None);
        waiting.await.unwrap();
        assert_eq!(began.elapsed().as_secs(), 1);
    }

    #[tokio::test(start_paused = true)]
    async fn a_small_block_waits_for_one_slice_of_each_large_one() {
        let limit = Limit::default();
        limit.set(Some(Rate::LEAST));
        let began = Instant::now();
        let small = async {
            sleep(Duration::from_secs(1)).await;
            limit.take(123).await;
            began.elapsed()
        };
        let ((), (), waited) = tokio::join!(limit.take(BLOCK), limit.take(BLOCK), small);
        assert!(waited < Duration::from_millis(1200), "{waited:?}");
        assert_eq!(began.elapsed().as_secs(), 2 * BLOCK / Rate::LEAST.0);
    }

    #[test]
    fn rates_are_parsed_with_units() {
        for (text, bytes) in [
            ("50000", 50_000),
            ("20k", 20 << 10),
            ("1.5M", 3 << 19),
            ("2MB/s", 2 << 20),
        ] {
            assert_eq!(text.parse::<Rate>().map(Rate::bytes), Ok(bytes), "{text}");
        }
        for text in ["", "M", "fast", "-2M", "nan", "2 m i"] {
            assert_eq!(text.parse::<Rate>(), Err(RateError::Text), "{text}");
        }
        assert_eq!("0".parse::<Rate>(), Err(RateError::TooSlow));
        assert_eq!("2048K".parse::<Rate>().unwrap().to_string(), "2M");
        assert_eq!("50001".parse::<Rate>().unwrap().to_string(), "50001");
    }
}
