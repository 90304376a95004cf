//! [`Queue`]: the order in which the jobs of one group wait.
//!
//! Jobs that the same workers may take, and that have one priority, wait in one *lane*. Finding the
//! next job therefore looks only at the heads of the lanes, however many jobs no free worker may
//! take. A lane holds 16 bytes for each job; all else is in the job's row.

use std::collections::{BTreeMap, VecDeque};
use std::sync::Arc;

use peerglass_core::Time;

use super::job::Job;
use crate::headers::Priority;
use crate::subscriptions::index::Index;

/// What the jobs of a lane have in common.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Class {
    priority: Priority,
    /// Whether they return after a rejection.
    is_retry: bool,
    pub(super) is_public: bool,
    pub(super) is_private: bool,
    /// The patterns of the group's workers that match their topics.
    pub(super) patterns: Vec<Arc<str>>,
}

/// A job in a lane.
#[derive(Clone, Copy, Debug)]
pub(super) struct Entry {
    pub(super) number: u64,
    /// The date at which it expires, rounded up to seconds.
    until: u32,
    pub(super) length: u32,
}

/// The jobs of one group.
#[derive(Clone, Debug, Default)]
pub(super) struct Queue {
    /// None is empty.
    lanes: BTreeMap<Class, VecDeque<Entry>>,
    was_retry: bool,
    /// All unfinished jobs, their bytes, and how many of them are leased.
    pub(super) count: usize,
    pub(super) bytes: usize,
    pub(super) leased: usize,
}

impl Queue {
    /// Lines up a job. One that was taken back returns to its place, and a retry goes last.
    pub(super) fn push(&mut self, number: u64, job: &Job, is_retry: bool, index: &Index) {
        let pools = index.workers_for(&job.group, &job.topic);
        let mut patterns = Vec::from_iter(pools.map(|pool| Arc::clone(&pool.pattern)));
        patterns.dedup();
        let class = Class {
            priority: job.headers.priority,
            is_retry,
            is_public: job.is_public,
            is_private: job.is_private,
            patterns,
        };
        let seconds = job.until.as_nanos().div_ceil(1_000_000_000);
        let entry = Entry {
            number,
            until: seconds.try_into().unwrap_or(u32::MAX),
            length: job.length.try_into().unwrap_or(u32::MAX),
        };
        let lane = self.lanes.entry(class).or_default();
        match lane.back() {
            Some(last) if !is_retry && number < last.number => {
                lane.insert(lane.partition_point(|it| it.number < number), entry);
            }
            _ => lane.push_back(entry),
        }
    }

    /// Returns the head of each lane, the most urgent first. Within a priority, retries and other
    /// jobs alternate, so that neither starves the other.
    pub(super) fn heads(&self) -> Vec<(&Class, Entry)> {
        let heads = (self.lanes.iter()).filter_map(|(class, lane)| Some((class, *lane.front()?)));
        let mut heads = Vec::from_iter(heads);
        heads.sort_unstable_by_key(|(class, head)| {
            (
                class.priority,
                class.is_retry == self.was_retry,
                head.number,
            )
        });
        heads
    }

    pub(super) fn classes(&self) -> impl Iterator<Item = &Class> {
        self.lanes.keys()
    }

    pub(super) fn pop(&mut self, class: &Class) -> Option<u64> {
        let lane = self.lanes.get_mut(class)?;
        let head = lane.pop_front()?;
        if lane.is_empty() {
            self.lanes.remove(class);
        }
        self.was_retry = class.is_retry;
        Some(head.number)
    }

    /// Empties the lanes, and returns the numbers of their jobs in order.
    pub(super) fn take_all(&mut self) -> Vec<u64> {
        let entries = core::mem::take(&mut self.lanes).into_values().flatten();
        let mut numbers = Vec::from_iter(entries.map(|entry| entry.number));
        numbers.sort_unstable();
        numbers
    }

    /// Moves the jobs that have expired to `expired`, until that has `limit`. Returns when the first
    /// of the others expires.
    pub(super) fn take_expired(
        &mut self,
        date: Time,
        limit: usize,
        expired: &mut Vec<u64>,
    ) -> Time {
        let mut next = Time::MAX;
        self.lanes.retain(|_, lane| {
            lane.retain(|entry| {
                let until = Time::from_secs(entry.until.into());
                // The last second that fits stands for all later ones.
                let until = if entry.until == u32::MAX {
                    Time::MAX
                } else {
                    until
                };
                let is_kept = date < until || expired.len() >= limit;
                match is_kept {
                    true => next = next.min(until),
                    false => expired.push(entry.number),
                }
                is_kept
            });
            !lane.is_empty()
        });
        next
    }
}
