//! [`Handshake`]: one round trip that opens a connection or a stream, and its retransmissions.
//!
//! Each attempt meets the faults of its own time. So a handshake knows only its next attempt, and
//! the messages that wait for it ask again then.

use core::time::Duration;

use peerglass_core::Time;

/// The progress of a handshake.
#[derive(Clone, Copy)]
pub(super) enum Handshake {
    /// The next attempt is due `at` this time, after the given number of lost ones.
    Due {
        at: Time,
        lost: u8,
    },
    Complete(Time),
    Failed,
}

/// What a message has to wait for.
#[derive(Clone, Copy)]
pub(crate) enum Dial {
    /// It can leave at this time.
    Ready(Time),
    /// A packet was lost, and the message has to ask again at this time.
    Retry(Time),
    /// The handshake has timed out.
    Failed,
}

/// The outcome of one attempt.
pub(super) enum Attempt {
    /// The answer comes after this time.
    Answered(Duration),
    /// The first retransmission follows after this time, and further ones at doubling intervals.
    Lost(Duration),
}

impl Handshake {
    pub(super) fn begin(at: Time) -> Self {
        Self::Due { at, lost: 0 }
    }

    /// Makes the first attempt, or a later one if it is due. `attempt` gets the number of lost
    /// ones. The handshake fails if the next would come after its `timeout`.
    pub(super) fn advance(
        &mut self,
        now: Time,
        timeout: Duration,
        attempt: impl FnOnce(u8) -> Attempt,
    ) -> Dial {
        if let Self::Due { at, lost } = *self
            && (lost == 0 || at <= now)
        {
            let at = at.max(now);
            *self = match attempt(lost) {
                Attempt::Answered(after) => Self::Complete(at + after),
                Attempt::Lost(first) if first.saturating_mul((2 << lost) - 1) < timeout => {
                    let (at, lost) = (at + first * (1 << lost), lost + 1);
                    Self::Due { at, lost }
                }
                Attempt::Lost(_) => Self::Failed,
            };
        }
        match *self {
            Self::Due { at, .. } => Dial::Retry(at),
            Self::Complete(at) => Dial::Ready(at.max(now)),
            Self::Failed => Dial::Failed,
        }
    }
}

impl Default for Handshake {
    fn default() -> Self {
        Self::begin(Time::ZERO)
    }
}
