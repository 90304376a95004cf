//! [`SendStream`]: the publisher's end of a stream of transient publications.
//!
//! The delivery layer does congestion control. This module does only flow control for the *reader*.
//! The stream is blocked while the subscriber reports that its reader is behind, or while the
//! unconfirmed bytes have reached the limit that the subscriber could buffer. Credits confirm what
//! is read or lost, and a *probe*, which is an empty batch, asks for one.

use core::time::Duration;

use bytes::Bytes;
use peerglass_core::Time;

use super::batch::{Batch, MAX_LENGTH, MAX_UNREAD, Position, Progress};

/// The maximum bytes that are sent and not confirmed, before the last batch.
const MAX_UNCONFIRMED: u64 = (MAX_UNREAD - MAX_LENGTH) as u64;
/// The pause between waits for a silent subscriber, as a multiple of the wait's timeout.
const RETRY_SPACING: u32 = 4;
/// A subscriber that ignores this many probes has stalled, even if its peer confirms their frames.
const MAX_PROBES: u32 = 16;

/// The condition that a call waits for on a stream.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum WaitCondition {
    Nothing,
    /// Room in the window for another batch.
    Room,
    Drain,
}

#[derive(Clone, Copy, Debug, Default)]
pub(super) struct SendStream {
    /// The edition of this peer's card when the stream began.
    pub(super) edition: u64,
    /// The end of what is sent, and whether the last of it was private.
    pub(super) sent: Position,
    pub(super) is_private: bool,
    /// Whether the subscriber reports a reader that is behind. A subscriber up to 0.1.3 does not,
    /// so all that it has not confirmed counts as unread.
    pub(super) has_reports: bool,
    /// The bytes that a reader may be behind.
    pub(super) window: u64,
    /// The contents of the latest credit, if there was one.
    progress: Option<Progress>,
    /// The offsets up to which the application has read, and at which a credit was last asked for.
    read: u64,
    requested_offset: u64,
    /// The publications that the subscriber has reported as lost.
    lost: u64,
    /// The time from which the next probe is scheduled, and the offset of the last probe.
    last_probe: (Time, u64),
    /// The number of probes since the last credit.
    probes: u32,
    /// The time at which the subscriber counts as stalled, unless it answers first.
    pub(super) stalls_at: Option<Time>,
    /// The time when a publication was last offered to the stream.
    last_offered: Time,
    /// The time until which publications wait for a stalled subscriber that is being retried.
    /// `None` once the subscriber has answered.
    retried_until: Option<Time>,
    /// The time since which the subscriber's reader has been behind. `None`: it keeps up.
    pub(super) behind_since: Option<Time>,
    /// Whether the subscriber was skipped for a full window, and has not caught up since.
    /// Publications that skip full subscriptions then give it no grace period.
    pub(super) is_slow: bool,
}

impl SendStream {
    pub(super) fn new(edition: u64, epoch: u64) -> Self {
        let mut stream = Self::default();
        (stream.edition, stream.sent.epoch) = (edition, epoch);
        stream
    }

    /// Returns the bytes that the application may not have read.
    pub(super) const fn unconfirmed(&self) -> u64 {
        self.sent.offset - self.read
    }

    pub(super) fn has_room(&self) -> bool {
        self.behind_since.is_none() && self.unconfirmed() < self.allowance()
    }

    /// Returns whether the subscriber may know of losses that it has not reported.
    pub(super) fn has_unacked(&self) -> bool {
        self.has_reports && self.progress.unwrap_or_default().offset < self.sent.offset
    }

    /// Returns the number of publications that no credit has reported as arrived or lost.
    pub(super) fn unacked(&self) -> usize {
        let acked = self.progress.unwrap_or_default().count;
        usize::from(self.has_reports) * self.sent.count.saturating_sub(acked) as usize
    }

    /// Returns whether the reader has caught up with what has arrived.
    pub(super) fn has_caught_up(&self) -> bool {
        let arrived = match self.has_reports {
            true => self.progress.unwrap_or_default().offset,
            false => self.sent.offset,
        };
        arrived.saturating_sub(self.read) < self.window / 2
    }

    /// Returns the limit on unconfirmed bytes. It grows with the bytes read, so little is sent to a
    /// subscriber that never reads.
    fn allowance(&self) -> u64 {
        match self.has_reports {
            true => (2 * (self.window + self.read)).min(MAX_UNCONFIRMED),
            false => self.window,
        }
    }

    /// Adds publications. Returns their start, and whether they ask for a credit.
    pub(super) fn send(&mut self, bodies: &[Bytes], now: Time) -> (Position, bool) {
        let start = self.sent;
        self.sent = start.after(bodies);
        let requests_credit = 4 * (self.sent.offset - self.requested_offset) >= self.allowance();
        if requests_credit {
            self.requested_offset = self.sent.offset;
        }
        if !self.has_reports && !self.has_room() {
            self.behind_since.get_or_insert(now);
        }
        (start, requests_credit)
    }

    /// Returns whether to probe now: once in a timeout, and more often while the stream is full or
    /// unanswered, or a publication waits for it. `drain` has the last batch probed at once.
    pub(super) fn probe(
        &mut self,
        is_stalled: bool,
        condition: WaitCondition,
        timeout: Duration,
        now: Time,
    ) -> bool {
        let is_urgent =
            !self.has_room() || self.stalls_at.is_some() || condition == WaitCondition::Room;
        // A credit may not be coming: the batches that requested one may be lost, or the window may
        // have shrunk before any batch requested one.
        let needs_credit = match self.has_reports {
            true => self.behind_since.is_none() && self.last_probe.1 < self.sent.offset,
            false => self.requested_offset <= self.read,
        };
        if needs_credit && (condition == WaitCondition::Drain || !self.has_room()) {
            self.requested_offset = self.sent.offset;
        } else if now < self.last_probe.0 + if is_urgent { timeout / 8 } else { timeout } {
            return false;
        }
        self.stalls_at.get_or_insert(now + timeout);
        // A stalled stream is probed only once per timeout.
        let from = if is_stalled { now + timeout } else { now };
        self.last_probe = (from, self.sent.offset);
        self.probes = self.probes.saturating_add(1);
        true
    }

    pub(super) const fn ignores_probes(&self) -> bool {
        self.probes >= MAX_PROBES
    }

    /// Notes that a publication is offered, and returns the time since the one before.
    pub(super) fn restart_idle_time(&mut self, now: Time) -> Duration {
        now.since(core::mem::replace(&mut self.last_offered, now))
    }

    /// Makes a probe due, and waits for its answer for `timeout`, unless a recent wait went
    /// unanswered.
    pub(super) fn retry(&mut self, timeout: Duration, now: Time) {
        (self.last_probe.0, self.is_slow) = (Time::ZERO, false);
        if (self.retried_until).is_none_or(|end| end + timeout * RETRY_SPACING <= now) {
            (self.retried_until, self.probes) = (Some(now + timeout), 0);
        }
    }

    pub(super) fn is_retried(&self, now: Time) -> bool {
        self.retried_until.is_some_and(|end| now < end)
    }

    /// Clears the stall, so that publications wait for the subscriber again.
    pub(super) fn clear_stall(&mut self) {
        (self.stalls_at, self.last_probe.0, self.probes) = (None, Time::ZERO, 0);
    }

    /// Handles a credit. Returns how many more publications are lost, and how many the subscriber
    /// has forgotten in a restart before it confirmed them.
    pub(super) fn on_credit(&mut self, credit: &Batch, now: Time) -> (u64, u64) {
        let (old, mut new) = (self.progress.unwrap_or_default(), credit.progress);
        new.offset = new.offset.min(self.sent.offset);
        new.count = new.count.max(new.first).min(self.sent.count);
        let read = credit.start.offset.min(self.sent.offset);
        (self.stalls_at, self.retried_until) = (None, None);
        (self.last_probe.0, self.probes) = (now, 0);
        // Credits may overtake each other.
        if new.offset < old.offset || read < self.read && new.offset == old.offset {
            return (0, 0);
        }
        // In a credit, `start.offset` is the read offset and `start.count` the number of losses.
        // `first` is the count at which the stream began for the subscriber.
        let gap = new.first.min(self.sent.count).saturating_sub(old.count);
        let (early, forgotten) = match self.progress.replace(new) {
            None => (gap, 0),
            Some(_) => (0, gap),
        };
        if new.first != old.first {
            self.lost = 0;
        }
        self.read = self.read.max(read);
        let is_behind = match self.has_reports {
            true => new.is_behind,
            false => self.unconfirmed() >= self.window,
        };
        self.behind_since = is_behind.then(|| self.behind_since.unwrap_or(now));
        let lost = (credit.start.count.min(self.sent.count)).saturating_sub(self.lost);
        self.lost += lost;
        (early + lost, forgotten)
    }
}
