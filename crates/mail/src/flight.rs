//! [`Flight`]: the transmission state of an encrypted envelope, until it is acknowledged.
//!
//! Most envelopes fit into one frame. A longer one is split into *units* of 1,024 bytes and sent in
//! *rounds* (bursts of frames), as the congestion window of its path allows, and the last frame of
//! each round requests a selective acknowledgement (`GOT`). Units that a later unit has overtaken
//! count as lost, and are retransmitted after the others.

use core::time::Duration;
use std::collections::VecDeque;

use bytes::Bytes;
use peerglass_core::Time;

use crate::frame::{Frame, UNIT};
use crate::headers::{Lane, Priority};
use crate::paths::Path;

/// Bodies of at least this size use a separate lane, so that short messages can overtake them.
pub(crate) const LARGE: usize = 16 << 10;
/// The maximum number of units sent before anything is known about a path.
pub(crate) const INITIAL_UNITS: usize = 32;
/// The number of frames that request a `GOT` if no later round can make up for a lost one.
pub(crate) const GOT_REQUESTS: usize = 3;
/// The minimum cost of a frame in a window. Socket buffers also limit the number of frames.
pub(crate) const MIN_COST: usize = UNIT / 2;

/// The minimum wait for the rest of a round after a `GOT`, before a probe is sent.
const GRACE: Duration = Duration::from_millis(10);

/// The contents of a flight.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Content {
    /// The message with this number in the outbox.
    Draft(u64),
    /// A request, or the answer to one.
    Call,
}

/// The limits that follow from a path's transport and rate.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Limits {
    /// Maximum number of units in a frame, and in the first round.
    pub(crate) frame: usize,
    pub(crate) round: usize,
    /// The extra acknowledgement delay due to transmission time. Zero without a known rate.
    pub(crate) slack: Duration,
}

impl Limits {
    pub(crate) const fn fast(frame: usize) -> Self {
        Self {
            frame,
            round: INITIAL_UNITS,
            slack: Duration::ZERO,
        }
    }
}

/// An encrypted envelope in flight.
#[derive(Clone, Debug)]
pub(crate) struct Flight {
    pub(crate) content: Content,
    pub(crate) priority: Priority,
    /// Whether it is in the lane of large messages.
    pub(crate) is_large: bool,
    /// Whether it takes private paths only.
    pub(crate) is_private: bool,
    sealed: Bytes,
    /// The envelope's number on the wire.
    pub(crate) envelope_id: u64,
    /// The unacknowledged units, in sending order. The first `outstanding` have been sent.
    missing: VecDeque<u32>,
    outstanding: usize,
    /// The first unit that has never been sent.
    first_unsent: u32,
    /// The path of the next round, and whether the receiver has responded on it.
    pub(crate) path: Option<Path>,
    is_answered: bool,
    /// The window's total of sent bytes after this flight's last round. The flight with the lowest
    /// value sends the next round.
    pub(crate) sent_total: u64,
    /// The time when the last round was sent.
    round_started: Time,
    /// The time when the round's last frame left the queue of its transport.
    pub(crate) sent: Time,
    /// The number of its frames in the pacer's queue. Its timers are paused meanwhile.
    queued: usize,
    /// Whether to set [`Self::hedge`] once those frames have left the queue.
    is_hedge_paused: bool,
    /// [`Limits::slack`] of the last round.
    pub(crate) slack: Duration,
    /// The time to send a probe, if the last round is still unanswered.
    pub(crate) probe_at: Option<Time>,
    /// The paths used in the current attempt.
    pub(crate) paths: Vec<Path>,
    /// The time to send a hedged copy on a second path.
    pub(crate) hedge: Option<Time>,
    /// The retransmission deadline.
    pub(crate) due: Time,
    /// Whether it was sent only once, so that its acknowledgement is a valid RTT sample.
    pub(crate) is_first: bool,
    /// Whether all its units have once arrived without an acknowledgement.
    was_unacknowledged: bool,
}

/// A burst of frames that are sent together.
#[derive(Debug)]
pub(crate) struct Round {
    pub(crate) frames: Vec<Frame>,
    /// The envelope bytes in the frames, and their cost in the congestion window.
    pub(crate) bytes: usize,
    pub(crate) cost: usize,
    /// The last unit, and whether this is its first transmission.
    pub(crate) last: u32,
    pub(crate) is_new: bool,
    /// Whether one frame holds the whole envelope.
    pub(crate) is_whole: bool,
}

impl Round {
    /// Makes the last `count` frames request a `GOT`.
    pub(crate) fn request_got(&mut self, count: usize) {
        for frame in self.frames.iter_mut().rev().take(count) {
            if let Frame::Part { asks, .. } = frame {
                *asks = true;
            }
        }
    }
}

/// Returns whether the bitmap of a `GOT` has a unit.
pub(crate) fn has_unit(units: &[u8], unit: u32) -> bool {
    let byte = units.get(unit as usize / 8).copied().unwrap_or_default();
    byte >> (unit % 8) & 1 == 1
}

impl Flight {
    pub(crate) fn new(content: Content, sealed: Vec<u8>, envelope_id: u64) -> Self {
        let units = sealed.len().div_ceil(UNIT) as u32;
        Self {
            content,
            priority: Priority::Normal,
            is_large: sealed.len() >= LARGE,
            is_private: false,
            sealed: sealed.into(),
            envelope_id,
            missing: (0..units).collect(),
            outstanding: 0,
            first_unsent: 0,
            path: None,
            is_answered: false,
            sent_total: 0,
            round_started: Time::ZERO,
            sent: Time::ZERO,
            queued: 0,
            is_hedge_paused: false,
            slack: Duration::ZERO,
            probe_at: None,
            paths: Vec::new(),
            hedge: None,
            due: Time::MAX,
            is_first: true,
            was_unacknowledged: false,
        }
    }

    pub(crate) fn len(&self) -> usize {
        self.sealed.len()
    }

    pub(crate) const fn lane(&self) -> Lane {
        (self.priority, self.is_large)
    }

    /// Returns whether the receiver has confirmed some units, but not all.
    pub(crate) fn is_partly_received(&self) -> bool {
        (1..self.len().div_ceil(UNIT)).contains(&self.missing.len())
    }

    /// Returns whether all units have arrived more than once, and the receiver still does not answer,
    /// as when this peer is not its contact.
    pub(crate) fn is_ignored(&self) -> bool {
        self.was_unacknowledged && self.missing.is_empty()
    }

    pub(crate) fn has_unsent(&self) -> bool {
        self.outstanding < self.missing.len()
    }

    /// Returns whether no unit waits for an answer.
    pub(crate) const fn is_idle(&self) -> bool {
        self.outstanding == 0
    }

    /// Starts sending all unacknowledged units on `path`.
    pub(crate) fn restart(&mut self, path: Path) {
        (self.path, self.is_answered) = (Some(path), false);
        (self.outstanding, self.probe_at) = (0, None);
        if self.missing.is_empty() {
            // All units arrived, but no acknowledgement: the receiver had no room for the envelope.
            self.missing = (0..self.len().div_ceil(UNIT) as u32).collect();
        }
    }

    /// Prepares a tail loss probe: ensures that the next round has at least one unit, so that its
    /// `GOT` shows which units are lost.
    pub(crate) fn prepare_probe(&mut self) {
        self.probe_at = None;
        if !self.has_unsent() {
            self.outstanding = self.outstanding.saturating_sub(GOT_REQUESTS);
        }
    }

    /// Returns the next round, of at most `units` units. No frame requests a `GOT` yet.
    pub(crate) fn round(&mut self, units: usize, limits: Limits, now: Time) -> Round {
        let mut runs: Vec<(u32, usize)> = Vec::new();
        for unit in self.missing.range(self.outstanding..).take(units) {
            match runs.last_mut() {
                Some((start, length))
                    if *start + *length as u32 == *unit && *length < limits.frame =>
                {
                    *length += 1;
                }
                _ => runs.push((*unit, 1)),
            }
            self.outstanding += 1;
        }
        (self.round_started, self.sent, self.slack) = (now, now, limits.slack);
        let mut round = Round {
            frames: Vec::with_capacity(runs.len()),
            bytes: 0,
            cost: 0,
            last: 0,
            is_new: false,
            is_whole: false,
        };
        for (unit, length) in runs {
            let start = unit as usize * UNIT;
            let bytes = (self.sealed).slice(start..self.len().min(start + length * UNIT));
            round.bytes += bytes.len();
            round.cost += bytes.len().max(MIN_COST);
            round.last = unit + length as u32 - 1;
            round.is_new = round.last >= self.first_unsent;
            round.is_whole = bytes.len() == self.len();
            self.first_unsent = self.first_unsent.max(round.last + 1);
            round.frames.push(Frame::Part {
                parcel: self.envelope_id,
                whole: self.len() as u32,
                unit,
                bytes,
                asks: false,
            });
        }
        round
    }

    /// Returns whether a `GOT` on `path` counts. The receiver reassembles each path separately, so
    /// only the first path that responds does.
    pub(crate) fn accepts_got_on(&self, path: Path) -> bool {
        !self.is_answered || self.path == Some(path)
    }

    /// Handles a `GOT` from the path `from`, whose RTT is `rtt`. Returns the newly acknowledged
    /// bytes and the time since the last round, or `None` if nothing is new.
    pub(crate) fn on_got(
        &mut self,
        from: Path,
        units: &[u8],
        rtt: Duration,
        now: Time,
    ) -> Option<(usize, Duration)> {
        let before = self.missing.len();
        let is_missing = |unit: &u32| !has_unit(units, *unit);
        if self.missing.iter().all(is_missing) {
            return None;
        }
        let mut sent = self.missing.range(..self.outstanding);
        let settled = sent.rposition(|it| !is_missing(it)).map_or(0, |at| at + 1);
        // Lost units go last, so that those which are only late are confirmed meanwhile.
        self.missing.rotate_left(settled);
        self.outstanding -= settled;
        self.missing.retain(is_missing);
        let confirmed = before - self.missing.len();
        (self.path, self.is_answered) = (Some(from), true);
        (self.hedge, self.is_hedge_paused) = (None, false);
        let took = now.since(self.round_started);
        let rest = if self.slack.is_zero() {
            took
        } else {
            self.slack
        };
        // A suspended flight has no path to probe until it is scheduled again.
        self.probe_at = (!self.is_suspended()).then(|| now + rest.max(rtt * 2).max(GRACE));
        if self.missing.is_empty() && !self.is_suspended() {
            // The receiver may have restarted. A call is then encrypted again, because a request
            // must carry its current age.
            if self.content == Content::Call || self.is_ignored() {
                (self.probe_at, self.due) = (None, now);
            } else {
                self.was_unacknowledged = true;
                self.restart(from);
            }
        }
        Some((confirmed * UNIT, took))
    }

    /// Notes that one of its frames waits in a queue.
    pub(crate) fn pause(&mut self) {
        self.queued += 1;
        self.is_hedge_paused |= self.hedge.take().is_some();
    }

    /// Notes that a queued frame was sent. Returns whether that restarted the timers.
    pub(crate) fn resume(&mut self, now: Time, timeout: Duration, hedge: Duration) -> bool {
        self.dequeue();
        if self.is_queued() || self.is_suspended() {
            return false;
        }
        if core::mem::take(&mut self.is_hedge_paused) && self.paths.len() == 1 {
            self.hedge.get_or_insert(now + self.slack + hedge);
        }
        (self.sent, self.probe_at, self.due) = (now, None, now + self.slack + timeout);
        true
    }

    /// Notes that a frame is no longer queued.
    pub(crate) fn dequeue(&mut self) {
        self.queued = self.queued.saturating_sub(1);
    }

    pub(crate) const fn is_queued(&self) -> bool {
        self.queued > 0
    }

    /// Counts the last round as lost, and suspends the flight until the receiver
    /// responds and the window has room.
    pub(crate) fn suspend(&mut self) {
        self.is_first = false;
        self.paths.clear();
        (self.hedge, self.probe_at, self.due) = (None, None, Time::MAX);
    }

    /// Returns whether the flight is suspended, waiting for retransmission.
    pub(crate) fn is_suspended(&self) -> bool {
        self.due == Time::MAX
    }

    /// Returns the flight's next deadline.
    pub(crate) fn next(&self) -> Time {
        if self.is_queued() {
            return self.hedge.unwrap_or(Time::MAX);
        }
        let all = [self.hedge, self.probe_at, Some(self.due)];
        all.into_iter().flatten().min().unwrap_or(self.due)
    }
}

#[cfg(test)]
mod tests {
    use peerglass_core::Peer;

    use super::*;

    const PATH: Path = Path {
        carrier: 0,
        peer: Peer(1),
    };

    /// Returns the first unit and the length of each frame of the next round.
    fn next(flight: &mut Flight, units: usize, frame: usize) -> Vec<(u32, usize)> {
        let part = |frame: &Frame| match frame {
            Frame::Part { unit, bytes, .. } => (*unit, bytes.len()),
            other => panic!("{other:?}"),
        };
        let round = flight.round(units, Limits::fast(frame), Time::ZERO);
        round.frames.iter().map(part).collect()
    }

    fn got(flight: &mut Flight, units: &[u8]) -> Option<usize> {
        let progress = flight.on_got(PATH, units, Duration::ZERO, Time::from_millis(1));
        progress.map(|(bytes, _)| bytes / UNIT)
    }

    fn launched(length: usize) -> Flight {
        let mut flight = Flight::new(Content::Draft(0), vec![0; length], 1);
        flight.due = Time::from_secs(1);
        flight
    }

    #[test]
    fn a_short_message_takes_one_frame() {
        let round = launched(300).round(INITIAL_UNITS, Limits::fast(9), Time::ZERO);
        assert!(round.is_whole && round.frames.len() == 1 && round.bytes == 300);
    }

    #[test]
    fn a_long_body_is_sent_in_rounds_and_only_overtaken_units_are_retransmitted() {
        let mut flight = launched(40 * UNIT + 1);
        assert_eq!(next(&mut flight, 16, 8), [(0, 8 * UNIT), (8, 8 * UNIT)]);
        assert_eq!(next(&mut flight, 16, 16), [(16, 16 * UNIT)]);
        // Unit 3 is lost, and the second round is still in flight.
        assert_eq!(got(&mut flight, &[0xf7, 0xff]), Some(15));
        assert_eq!(got(&mut flight, &[0xf7, 0xff]), None);
        assert_eq!(next(&mut flight, 16, 16), [(32, 8 * UNIT + 1), (3, UNIT)]);
        assert!(!flight.has_unsent());
        assert_eq!(got(&mut flight, &[0xff; 6]), Some(26));
        let again = next(&mut flight, 99, 99);
        assert_eq!(again, [(0, 40 * UNIT + 1)], "it is unacknowledged");
    }

    #[test]
    fn a_missing_tail_is_probed_after_a_grace_period() {
        let mut flight = launched(32 * UNIT);
        next(&mut flight, 32, 1);
        got(&mut flight, &[0xff, 0xff, 0xff, 0x3f]);
        assert_eq!(flight.probe_at, Some(Time::from_millis(1) + GRACE));
        assert!(!flight.has_unsent());
        flight.prepare_probe();
        assert_eq!(next(&mut flight, 32, 1), [(30, UNIT), (31, UNIT)]);
    }
}
