//! [`Timers`]: a timer queue, ordered by deadline and then by insertion.

use std::cmp::Reverse;
use std::collections::BinaryHeap;

use peerglass_core::Time;
use peerglass_record::Cause;

/// A pending timer, ordered by deadline and then by sequence number.
#[derive(Debug)]
struct Entry<T> {
    /// The deadline, and a sequence number that fires ties in the order in which they were set.
    at: (Time, u64),
    timer: T,
    cause: Cause,
}

impl<T> PartialEq for Entry<T> {
    fn eq(&self, other: &Self) -> bool {
        self.at == other.at
    }
}
impl<T> Eq for Entry<T> {}
impl<T> PartialOrd for Entry<T> {
    fn partial_cmp(&self, other: &Self) -> Option<std::cmp::Ordering> {
        Some(self.cmp(other))
    }
}
impl<T> Ord for Entry<T> {
    fn cmp(&self, other: &Self) -> std::cmp::Ordering {
        self.at.cmp(&other.at)
    }
}

/// A queue of timers.
#[derive(Debug)]
pub struct Timers<T> {
    heap: BinaryHeap<Reverse<Entry<T>>>,
    /// The number of timers set so far, which gives each its sequence number.
    sequence: u64,
}

impl<T> Default for Timers<T> {
    fn default() -> Self {
        Self {
            heap: BinaryHeap::new(),
            sequence: 0,
        }
    }
}

impl<T> Timers<T> {
    /// Creates an empty queue.
    #[must_use]
    pub fn new() -> Self {
        Self::default()
    }

    /// Schedules `timer` for `time`. `cause` is returned with it when it fires.
    pub fn set(&mut self, time: Time, timer: T, cause: Cause) {
        self.sequence += 1;
        self.heap.push(Reverse(Entry {
            at: (time, self.sequence),
            timer,
            cause,
        }));
    }

    /// Returns the deadline of the earliest timer.
    #[must_use]
    pub fn next(&self) -> Option<Time> {
        self.heap.peek().map(|Reverse(entry)| entry.at.0)
    }

    /// Removes and returns the earliest timer that is due at `now`, with its cause.
    pub fn due(&mut self, now: Time) -> Option<(T, Cause)> {
        if self.next()? > now {
            return None;
        }
        self.heap
            .pop()
            .map(|Reverse(entry)| (entry.timer, entry.cause))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn timers_fire_by_time_and_then_in_the_order_they_were_set() {
        let mut timers = Timers::new();
        for (secs, name) in [(2, 'c'), (1, 'a'), (2, 'd'), (1, 'b'), (9, 'e')] {
            timers.set(Time::from_secs(secs), name, Cause::NONE);
        }
        assert_eq!(timers.due(Time::ZERO), None);
        let fired: String = std::iter::from_fn(|| timers.due(Time::from_secs(2)))
            .map(|(name, _)| name)
            .collect();
        assert_eq!(fired, "abcd");
        assert_eq!(timers.next(), Some(Time::from_secs(9)));
    }
}
