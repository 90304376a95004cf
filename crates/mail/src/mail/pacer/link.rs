//! [`Link`]: the rate limiter of a slow transport.

use core::time::Duration;

use peerglass_core::{Peer, Time};

use super::queue::{Class, Contents, Queue, Queued, Sender};
use crate::flight::{INITIAL_UNITS, Limits};
use crate::frame::UNIT;

/// The shortest timer. A faster link releases several frames per tick.
const TICK: Duration = Duration::from_millis(1);
/// The burst size of the token bucket, as transmission time. Timers are coarse, and a late one must
/// not lower the rate.
const BURST: Duration = Duration::from_millis(5);
/// A frame takes a quarter of a second at most, because nothing overtakes one that has begun.
const FRAMES_PER_SECOND: usize = 4;
/// Maximum duration of the first round of an envelope, and the minimum number of units in it.
const ROUND_SECS: usize = 16;
const MIN_ROUND: usize = 4;
/// An acknowledgement may come later by the time of this many frames: the frame itself, one that
/// the receiver has begun to send, and the acknowledgement.
const SLACK_FRAMES: usize = 3;
/// A rate near zero is an outage, and must not put retransmissions off for long after it.
const LONGEST_SLACK: Duration = Duration::from_secs(120);
/// The queue limit for frames that are never retransmitted, per peer and priority: this many
/// seconds at the link's rate, clamped to these bounds in bytes.
const BACKLOG_SECS: usize = 8;
const BACKLOG: (usize, usize) = (16 << 10, 1 << 20);
/// The total limit for this peer's own frames, and for forwarded ones, as a multiple of the
/// per-peer limit. The two are counted separately, so that a flood cannot keep a gateway from
/// answering its clients.
const TOTAL_BACKLOG_FACTOR: usize = 16;
/// The same for one sender of forwarded frames.
const SENDER_BACKLOG_FACTOR: usize = 3;
/// Forwarded transient publications may exceed a sender's share by this much, or by the limit if
/// that is less. It covers the smallest congestion window, below which no sender can slow down.
const TRANSIENT_RESERVE: usize = 64 << 10;

/// The event that a link's timer waits for.
#[derive(Clone, Copy, Debug)]
pub(super) enum Wait {
    /// The end of the last frame, at this time.
    Rate(Time),
    /// Room in the transport, after this many frames were released.
    Room(u64),
}

/// The queue of one slow transport, with its token bucket.
#[derive(Clone, Debug, Default)]
pub(super) struct Link {
    pub(super) queue: Queue,
    /// Bytes a second, at least 1.
    rate: Option<u64>,
    /// Whether the transport takes one more frame. `None`: it has never applied back-pressure.
    pub(super) room: Option<bool>,
    /// Whether the transport's tier is `Tier::Slow`.
    pub(super) is_slow: bool,
    /// The time at which the last frame finishes transmitting.
    free_at: Time,
    /// The start time and the size of that frame.
    last: (Time, usize),
    /// The transient publications that it completes.
    last_contents: Option<Contents>,
    /// The number of frames released to the transport so far.
    released: u64,
    rate_timer: Option<Time>,
    has_room_timer: bool,
}

impl Link {
    pub(super) const fn rate(&self) -> Option<u64> {
        self.rate
    }

    /// Changes the rate. A higher one also shortens the frame that is being transmitted.
    pub(super) fn set_rate(&mut self, rate: Option<u64>) {
        self.rate = rate.map(|rate| rate.max(1));
        self.free_at = self.free_at.min(self.last.0 + self.time_for(self.last.1));
    }

    /// Returns whether the transport's frames have begun to come from this queue.
    pub(super) const fn has_released(&self) -> bool {
        self.released > 0
    }

    /// Returns whether the transport is still slow, or frames still wait.
    pub(super) fn is_needed(&self) -> bool {
        self.rate.is_some() || self.room.is_some() || self.queue.len() > 0
    }

    /// Returns the sizes of frames and rounds, if the transport takes `frame` units at once.
    pub(super) fn limits(&self, frame: usize) -> Limits {
        let Some(units_per_second) = self.bytes_in(1).map(|bytes| bytes / UNIT) else {
            return Limits::fast(frame);
        };
        let frame = (units_per_second / FRAMES_PER_SECOND).clamp(1, frame);
        let round = self.bytes_in(ROUND_SECS).unwrap_or_default() / UNIT;
        Limits {
            frame,
            round: round.clamp(MIN_ROUND, INITIAL_UNITS),
            slack: self
                .time_for(SLACK_FRAMES * frame * UNIT)
                .min(LONGEST_SLACK),
        }
    }

    /// Returns the bytes that may wait for one peer and priority without being retransmitted.
    pub(super) fn backlog_limit(&self) -> usize {
        let without_rate = if self.is_slow { BACKLOG.0 } else { BACKLOG.1 };
        let limit = self.bytes_in(BACKLOG_SECS).unwrap_or(without_rate);
        limit.clamp(BACKLOG.0, BACKLOG.1)
    }

    /// Returns whether a frame that will not be retransmitted may join the queue.
    pub(super) fn has_room(
        &self,
        sender: Sender,
        class: Class,
        peer: Peer,
        is_transient: bool,
    ) -> bool {
        let limit = self.backlog_limit();
        let backlog = self.queue.backlog(sender, class, peer);
        match sender {
            Sender::Own => backlog.flow < limit && backlog.sender < limit * TOTAL_BACKLOG_FACTOR,
            // Congestion control and the subscriber's credits bound a stream, by making its
            // publisher wait. Their windows may exceed a share of this queue.
            Sender::Stream(_) => true,
            Sender::Forwarded(_) => {
                // Senders divide the limit, or the delay would grow with their number.
                let share = limit.div_ceil(backlog.senders.max(1));
                let share = share + usize::from(is_transient) * limit.min(TRANSIENT_RESERVE);
                backlog.flow < share
                    && backlog.sender < limit * SENDER_BACKLOG_FACTOR
                    && backlog.forwarded < limit * TOTAL_BACKLOG_FACTOR
            }
        }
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
        self.last = (self.free_at.clamp(now - BURST, now), queued.size);
        self.free_at = self.last.0 + self.time_for(queued.size);
        self.room = self.room.map(|_| false);
        self.released += 1;
        self.last_contents = queued.contents;
        Some(queued)
    }

    /// Returns the transient publications in the frames that wait, or are being transmitted.
    pub(super) fn contents(&self, now: Time) -> impl Iterator<Item = Contents> {
        let last = self.last_contents.filter(|_| now < self.free_at);
        self.queue.iter().filter_map(|it| it.contents).chain(last)
    }

    /// Returns the timer that the waiting frames need, unless it is set already.
    pub(super) fn next_timer(&mut self, now: Time, stall: Duration) -> Option<(Duration, Wait)> {
        if self.queue.len() == 0 {
            return None;
        }
        if self.room == Some(false) {
            let is_set = core::mem::replace(&mut self.has_room_timer, true);
            return (!is_set).then_some((stall, Wait::Room(self.released)));
        }
        let due = self.free_at.max(now + TICK);
        self.rate_timer.is_none_or(|set| due < set).then(|| {
            self.rate_timer = Some(due);
            (due.since(now), Wait::Rate(due))
        })
    }

    /// Handles a timer. If the transport has taken nothing since it was set, returns all frames.
    pub(super) fn on_timer(&mut self, wait: Wait) -> Vec<Queued> {
        match wait {
            Wait::Rate(due) => self.rate_timer = self.rate_timer.filter(|set| *set != due),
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

    pub(super) fn time_for(&self, bytes: usize) -> Duration {
        let nanos = (bytes as u64).saturating_mul(1_000_000_000);
        Duration::from_nanos(self.rate.map_or(0, |rate| nanos.div_ceil(rate)))
    }
}

#[cfg(test)]
mod tests {
    use super::super::queue::Subqueue;
    use super::*;
    use crate::frame::Frame;
    use crate::headers::Priority;
    use crate::keys::PublicKey;
    use crate::paths::Path;

    const NORMAL: Class = Class::Data(Priority::Normal);

    fn push(link: &mut Link, sender: Sender, peer: u32) {
        let transport = 0;
        let peer = Peer(peer);
        let parcel = 0;
        let units = vec![0; 990];
        let mut queued = Queued::new(
            Path {
                carrier: transport,
                peer,
            },
            Frame::Got { parcel, units },
        );
        queued.sender = sender;
        link.queue.push(NORMAL, Subqueue::Short, queued);
    }

    #[test]
    fn a_link_goes_on_at_once_after_a_rate_of_zero() {
        let mut link = Link::default();
        let start = Time::from_secs(1);
        link.set_rate(Some(0));
        (0..2).for_each(|_| push(&mut link, Sender::Own, 0));
        assert!(link.pop(start, &mut |_| true).is_some());
        assert!(link.next_timer(start, Duration::MAX).unwrap().0.as_secs() > 900);
        link.set_rate(Some(2_000));
        let (delay, _) = link.next_timer(start, Duration::MAX).unwrap();
        assert!(delay < Duration::from_secs(1));
        assert!(link.pop(start + delay, &mut |_| true).is_some());
    }

    #[test]
    fn long_streams_of_this_peer_leave_room_for_what_it_forwards() {
        let mut link = Link::default();
        link.set_rate(Some(2_000));
        let key = PublicKey::from_bytes([1; 32]);
        (0..1_000).for_each(|_| push(&mut link, Sender::Stream(key), 0));
        assert!(link.has_room(Sender::Stream(key), NORMAL, Peer(0), true));
        assert!(link.has_room(Sender::Forwarded(key), NORMAL, Peer(1), false));
    }

    #[test]
    fn a_flood_to_many_addresses_leaves_room_for_other_senders_and_for_this_peer() {
        let mut link = Link::default();
        link.set_rate(Some(2_000));
        let sender = |number| Sender::Forwarded(PublicKey::from_bytes([number; 32]));
        let flood = |link: &mut Link, sender| {
            for peer in 0..100 {
                while link.has_room(sender, NORMAL, Peer(peer), false) {
                    push(link, sender, peer);
                }
            }
        };
        flood(&mut link, sender(0));
        assert!(link.has_room(sender(1), NORMAL, Peer(0), false));
        (1..50).for_each(|number| flood(&mut link, sender(number)));
        assert!(link.queue.len() < 300 && link.has_room(Sender::Own, NORMAL, Peer(0), false));
    }
}
