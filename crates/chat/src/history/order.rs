//! The causal order of a group's entries.
//!
//! Each member delivers its own messages, so an answer can arrive days before its question. Every
//! message about a group therefore has a `CLOCK` line: a Lamport timestamp, greater than that of
//! each entry of the group that its author had. Sorting by it puts a question before its answers,
//! however the members' clocks are set. Nothing waits for an earlier message, which may never come.
//!
//! The timestamp is also at least the Unix time in milliseconds (a hybrid logical clock). With a
//! plain counter, what a member writes after a week away would be listed a week back.

use std::collections::BTreeMap;

use super::{Entry, History};

/// The line with the logical timestamp, on the wire and on disk.
pub(crate) const CLOCK: &str = "CLOCK";
/// The error of [`Entry::at`], which is computed from times in whole seconds.
const ROUNDING_SECS: u64 = 1;
/// An author's time is ignored beyond this error, because all later timestamps would inherit it.
const MAX_SKEW_SECS: u64 = 3_600;

impl History {
    /// Returns the timestamp of a message that this peer writes to `group` at `now_ms`.
    pub(crate) fn next_clock(&self, group: &str, now_ms: u64) -> u64 {
        self.clock_after(self.of_group(group), now_ms)
    }

    /// Estimates the timestamp of an entry from a program that sends none, by its time of writing.
    pub(super) fn estimate_clock(&self, group: &str, entry: &Entry) -> u64 {
        let latest = entry.at.saturating_add(ROUNDING_SECS);
        let may_precede = |other: &&Entry| other.at <= latest || other.from == entry.from;
        let earlier = self.of_group(group).filter(may_precede);
        // The other timestamps are by their authors' clocks too, not by this peer's.
        let stamp = entry.stamp.parse().ok();
        let written = stamp.filter(|it| entry.at.abs_diff(*it) <= MAX_SKEW_SECS);
        let written = written.unwrap_or(entry.at);
        self.clock_after(earlier, written.saturating_mul(1_000))
    }

    /// Returns all entries, last first. The entries of each group are sorted among the places at
    /// which they arrived, and all other entries keep their places.
    pub(super) fn latest_in_causal_order(&self) -> impl Iterator<Item = &Entry> {
        let mut groups: BTreeMap<&Option<String>, Vec<&Entry>> = BTreeMap::new();
        for entry in self.entries.values() {
            groups.entry(&entry.group).or_default().push(entry);
        }
        for entries in groups.values_mut() {
            entries.sort_by_cached_key(|entry| self.clock(entry));
        }
        self.latest()
            .filter_map(move |place| groups.get_mut(&place.group)?.pop())
    }

    /// Returns the entries of a group, starting with the last to arrive.
    pub(crate) fn of_group(&self, group: &str) -> impl Iterator<Item = &Entry> {
        self.latest()
            .filter(move |entry| entry.group.as_deref() == Some(group))
    }

    /// Returns the entries of a group whose timestamps are greater than `clock`.
    pub(crate) fn of_group_after(&self, group: &str, clock: u64) -> impl Iterator<Item = &Entry> {
        self.of_group(group)
            .filter(move |entry| self.clock(entry) > clock)
    }

    fn clock_after<'a>(&self, entries: impl Iterator<Item = &'a Entry>, least: u64) -> u64 {
        entries
            .map(|entry| self.clock(entry).saturating_add(1))
            .fold(least, u64::max)
    }

    /// Entries that were stored without a timestamp come first, in the order of their arrival.
    fn clock(&self, entry: &Entry) -> u64 {
        self.clocks.get(&entry.number).copied().unwrap_or_default()
    }
}
