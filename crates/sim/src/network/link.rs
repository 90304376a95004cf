//! [`Link`]: one direction of an access link, a queue that serves first come, first served.
//!
//! A packet of `b` bytes occupies a link of `r` bits per second for `8·b / r` seconds, rounded up
//! to a nanosecond. Other packets wait in a buffer, and are dropped if it is full (tail drop). At a
//! constant rate, the whole state is one number: the time at which the queue drains. The simulator
//! also keeps the packets, because faults act on them.
//!
//! ```text
//!   arrivals  ──▶ ▒▒▒▒▒▒▒▒▒▒▒▒▒ ──▶ ████ ──▶
//!                 waiting ≤ buffer   in service, 8·b / r
//!   now ├──────────── backlog ─────────────┤ busy until
//! ```
//!
//! With Poisson arrivals of equal packets this is the M/D/1 queue. A test compares its mean wait
//! with the formula.

use peerglass_core::Time;

use crate::SetupError;

/// The two directions of a peer's access to the network.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Access {
    /// From the peer into the network.
    pub up: Link,
    /// From the network to the peer.
    pub down: Link,
}

impl Access {
    /// Creates links with these rates in bits per second, and the default buffer.
    #[must_use]
    pub fn of(up: u64, down: u64) -> Self {
        Self {
            up: Link::of(up),
            down: Link::of(down),
        }
    }

    pub(crate) fn check(&self) -> Result<(), SetupError> {
        self.up.check()?;
        self.down.check()
    }
}

/// One direction of an access link.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Link {
    /// The rate in bits per second. `None` for a link that is never the bottleneck.
    pub rate: Option<u64>,
    /// The maximum number of bytes queued or in service. An idle link accepts a packet of any size.
    pub buffer: u64,
}

impl Link {
    /// The default buffer: 64 MiB, so that congestion shows as delay and rarely as loss.
    pub const BUFFER: u64 = 64 << 20;

    /// Creates a link with this rate in bits per second, and the default buffer.
    #[must_use]
    pub fn of(rate: u64) -> Self {
        Self {
            rate: Some(rate),
            ..Self::default()
        }
    }

    fn check(&self) -> Result<(), SetupError> {
        match (self.rate, self.buffer) {
            (Some(0), _) => Err(SetupError::ZeroLink { what: "rate" }),
            (Some(_), 0) => Err(SetupError::ZeroLink { what: "buffer" }),
            _ => Ok(()),
        }
    }

    /// Enqueues a packet at `now`. Returns the time at which its last bit leaves, or `None` if the
    /// buffer is full.
    #[inline]
    pub fn admit(&self, busy_until: &mut Time, now: Time, bytes: u64) -> Option<Time> {
        let Some(rate) = self.rate else {
            return Some(now);
        };
        let start = now.max(*busy_until);
        if !self.has_room(bytes_in(start.since(now).as_nanos(), rate), bytes) {
            return None;
        }
        *busy_until = start + service_time(bytes, rate);
        Some(*busy_until)
    }

    /// Returns whether the buffer has room for a packet in addition to `backlog` bytes.
    pub(super) fn has_room(&self, backlog: u128, bytes: u64) -> bool {
        backlog == 0 || backlog.saturating_add(u128::from(bytes)) <= u128::from(self.buffer)
    }
}

impl Default for Link {
    fn default() -> Self {
        Self {
            rate: None,
            buffer: Self::BUFFER,
        }
    }
}

/// Returns the transmission time of `bytes`. It is at least a nanosecond, so that no two packets
/// leave at one instant and their order is kept.
#[inline]
pub(super) fn service_time(bytes: u64, rate: u64) -> core::time::Duration {
    const BIT_NANOS: u64 = 8_000_000_000;
    let nanos = match bytes.checked_mul(BIT_NANOS) {
        Some(work) => work.div_ceil(rate),
        None => {
            u64::try_from((u128::from(bytes) * u128::from(BIT_NANOS)).div_ceil(u128::from(rate)))
                .unwrap_or(u64::MAX)
        }
    };
    core::time::Duration::from_nanos(nanos.max(1))
}

/// Returns the number of bytes transmitted in `nanos`, rounded up.
#[inline]
pub(super) fn bytes_in(nanos: u128, rate: u64) -> u128 {
    (nanos * u128::from(rate)).div_ceil(8_000_000_000)
}
