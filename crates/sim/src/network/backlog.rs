//! [`Backlog`]: the packets that wait on one [`Link`], first come, first served.
//!
//! Only the first packet has a departure time, so a change of the link acts on every byte that
//! remains.

use std::collections::VecDeque;

use peerglass_core::Time;

use super::link::{Link, bytes_in, service_time};

/// A waiting packet: the caller's key for it, and its size.
type Entry = (usize, u64);

#[derive(Clone, Default)]
pub(crate) struct Backlog {
    entries: VecDeque<Entry>,
    /// The sum of their sizes.
    bytes: u64,
    /// The rate in bits per second, if the link is limited.
    rate: Option<u64>,
    /// When the first packet began or continues to leave at that rate. In the future while the link
    /// is paused.
    since: Time,
    /// The bytes of the first packet that had left by then.
    done: u64,
}

impl Backlog {
    pub(crate) fn is_empty(&self) -> bool {
        self.entries.is_empty()
    }

    pub(crate) fn first(&self) -> Option<Entry> {
        self.entries.front().copied()
    }

    /// Returns whether the buffer of `link` has room for another packet.
    pub(crate) fn has_room(&self, link: Link, now: Time, bytes: u64) -> bool {
        link.rate.is_none() || link.has_room((self.bytes - self.progress(now)).into(), bytes)
    }

    /// Appends a packet.
    pub(crate) fn push(&mut self, now: Time, key: usize, bytes: u64) {
        if self.is_empty() {
            self.since = self.since.max(now);
        }
        self.entries.push_back((key, bytes));
        self.bytes += bytes;
    }

    /// Inserts a zero-size entry after the last one that matches `is_ahead`. Returns false, and
    /// inserts nothing, if none matches.
    pub(crate) fn insert_after(&mut self, key: usize, is_ahead: &dyn Fn(usize) -> bool) -> bool {
        let last = self.entries.iter().rposition(|(key, _)| is_ahead(*key));
        last.inspect(|last| self.entries.insert(last + 1, (key, 0)))
            .is_some()
    }

    /// Removes a packet, whether or not it has left. The next one begins if it was the first.
    pub(crate) fn remove(&mut self, now: Time, key: usize) {
        let index = self.entries.iter().position(|(other, _)| *other == key);
        if let Some((_, bytes)) = index.and_then(|index| self.entries.remove(index)) {
            self.bytes -= bytes;
        }
        if index == Some(0) {
            (self.since, self.done) = (self.since.max(now), 0);
        }
    }

    /// Serves the remaining bytes at `rate`, starting no earlier than `resumes`. Returns whether
    /// anything changed.
    pub(crate) fn retime(&mut self, now: Time, rate: Option<u64>, resumes: Time) -> bool {
        let since = now.max(resumes);
        let is_change = (rate, since) != (self.rate, now.max(self.since));
        if is_change {
            (self.done, self.rate, self.since) = (self.progress(now), rate, since);
        }
        is_change
    }

    /// Returns how many bytes of the first packet have left.
    pub(crate) fn progress(&self, now: Time) -> u64 {
        let (Some((_, size)), Some(rate)) = (self.first(), self.rate) else {
            return self.done;
        };
        let served = bytes_in(now.since(self.since).as_nanos(), rate);
        self.done + served.min(u128::from(size - self.done)) as u64
    }

    /// Returns the key of each packet, and when its last byte leaves if nothing changes.
    pub(crate) fn departures(&self) -> impl Iterator<Item = (usize, Time)> {
        let mut time = self.since;
        let mut done = self.done;
        self.entries.iter().map(move |(key, bytes)| {
            if let Some(rate) = self.rate {
                time += service_time(bytes - core::mem::take(&mut done), rate);
            }
            (*key, time)
        })
    }
}
