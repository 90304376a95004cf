//! [`Link`]: when the next frame of a slow carrier may leave.

use core::time::Duration;

use peerglass_core::{Peer, Time};

use super::queue::{Class, Queue, Queued};
use crate::flight::Limits;
use crate::frame::UNIT;

/// The shortest timer. A faster link releases several frames for each.
const TICK: Duration = Duration::from_millis(1);
/// Idle time that may be made up for. Timers are coarse, and a late one must not lower the rate.
const BURST: Duration = Duration::from_millis(5);
/// A frame takes a quarter of a second at most, because nothing overtakes one that has begun.
const FRAMES_PER_SECOND: usize = 4;
/// Maximum duration of one round of a large parcel, and the minimum number of units in it.
const ROUND_SECS: usize = 16;
const SHORTEST_ROUND: usize = 4;
/// An acknowledgement may come later by the time of this many frames: the frame itself, one that
/// the receiver has begun to send, and the acknowledgement.
const SLACK_FRAMES: usize = 3;
/// What is sent only once may wait for one peer and priority: this many seconds of it, within
/// these bounds in bytes.
const BACKLOG_SECS: usize = 8;
const BACKLOG: (usize, usize) = (16 << 10, 1 << 20);
/// All peers and priorities together may have this many times as much.
const BACKLOGS: usize = 16;

/// What a link's timer waits for.
#[derive(Clone, Copy, Debug)]
pub(super) enum Wait {
    /// The end of the last frame.
    Rate,
    /// Room in the carrier, after this many frames were released.
    Room(u64),
}

/// The queue of one slow carrier, with its token bucket.
#[derive(Clone, Debug, Default)]
pub(super) struct Link {
    pub(super) queue: Queue,
    /// Bytes a second, at least 1.
    pub(super) rate: Option<u64>,
    /// Whether the carrier takes one more frame. `None`: it has never applied back-pressure.
    pub(super) room: Option<bool>,
    /// When the last frame has been transmitted.
    free_at: Time,
    released: u64,
    has_rate_timer: bool,
    has_room_timer: bool,
}

impl Link {
    /// Returns whether the carrier is still slow, or frames still wait.
    pub(super) fn is_needed(&self) -> bool {
        self.rate.is_some() || self.room.is_some() || self.queue.len() > 0
    }

    /// Returns the sizes of frames and rounds, if the carrier takes `frame` units at once.
    pub(super) fn limits(&self, frame: usize) -> Limits {
        let Some(units_per_second) = self.bytes_in(1).map(|bytes| bytes / UNIT) else {
            return Limits::fast(frame);
        };
        let frame = (units_per_second / FRAMES_PER_SECOND).clamp(1, frame);
        let round = self.bytes_in(ROUND_SECS).unwrap_or_default() / UNIT;
        Limits {
            frame,
            round: round.max(SHORTEST_ROUND),
            slack: self.time_for(SLACK_FRAMES * frame * UNIT),
        }
    }

    /// Returns whether a frame that will not be retransmitted may join the queue.
    pub(super) fn has_room(&self, class: Class, peer: Peer) -> bool {
        let backlog = self.bytes_in(BACKLOG_SECS).unwrap_or(usize::MAX);
        let backlog = backlog.clamp(BACKLOG.0, BACKLOG.1);
        let (theirs, all) = self.queue.backlog(class, peer);
        theirs < backlog && all < backlog * BACKLOGS
    }

    /// Removes the next frame, if it may leave now. Frames that are not needed cost no time.
    pub(super) fn pop(
        &mut self,
        now: Time,
        is_needed: &mut dyn FnMut(&Queued) -> bool,
    ) -> Option<Queued> {
        if self.room == Some(false) || self.rate.is_some() && now < self.free_at {
            return None;
        }
        let queued = self.queue.pop(is_needed)?;
        self.free_at = self.free_at.max(now - BURST) + self.time_for(queued.size);
        self.room = self.room.map(|_| false);
        self.released += 1;
        Some(queued)
    }

    /// Returns the timer that the waiting frames need, unless it is set already.
    pub(super) fn next_timer(&mut self, now: Time, stall: Duration) -> Option<(Duration, Wait)> {
        if self.queue.len() == 0 {
            return None;
        }
        let (is_set, timer) = if self.room == Some(false) {
            (&mut self.has_room_timer, (stall, Wait::Room(self.released)))
        } else {
            (
                &mut self.has_rate_timer,
                (self.free_at.since(now).max(TICK), Wait::Rate),
            )
        };
        (!core::mem::replace(is_set, true)).then_some(timer)
    }

    /// Handles a timer. If the carrier has taken nothing since it was set, returns all frames.
    pub(super) fn on_timer(&mut self, wait: Wait) -> Vec<Queued> {
        match wait {
            Wait::Rate => self.has_rate_timer = false,
            Wait::Room(released) => {
                self.has_room_timer = false;
                if released == self.released && self.room == Some(false) {
                    return core::iter::from_fn(|| self.queue.pop(&mut |_| true)).collect();
                }
            }
        }
        Vec::new()
    }

    fn bytes_in(&self, seconds: usize) -> Option<usize> {
        let rate = usize::try_from(self.rate?).unwrap_or(usize::MAX);
        Some(rate.saturating_mul(seconds))
    }

    fn time_for(&self, bytes: usize) -> Duration {
        let nanos = (bytes as u64).saturating_mul(1_000_000_000);
        Duration::from_nanos(self.rate.map_or(0, |rate| nanos.div_ceil(rate)))
    }
}
