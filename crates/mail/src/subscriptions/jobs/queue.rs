//! [`Queue`]: the order in which the jobs of one group wait.
//!
//! Jobs that the same workers may take, and that have one priority, wait in one *lane*. Finding the
//! next job therefore looks only at the heads of the lanes, however many jobs no free worker may
//! take. A lane holds only the numbers of its jobs, as ranges; all else is in their rows.

use std::collections::{BTreeMap, VecDeque};
use std::sync::Arc;

use peerglass_core::Time;

use super::job::{Attempts, Job};
use crate::headers::Priority;
use crate::subscriptions::index::Index;

/// The properties that the jobs of a lane share.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Class {
    priority: Priority,
    /// Whether the jobs are being retried after a rejection.
    is_retry: bool,
    /// Whether they may also go to visitors.
    pub(super) is_public: bool,
    /// Whether they may travel only over private transports. Independent of `is_public`.
    pub(super) is_private: bool,
    /// The patterns of the group's workers that match their topics.
    pub(super) patterns: Vec<Arc<str>>,
    /// [`Queue::generation`] when those were looked up. An outdated lane may lack some.
    generation: u64,
}

/// Jobs of a lane that have consecutive numbers, and expire in the same second.
#[derive(Clone, Copy, Debug)]
pub(super) struct Run {
    first: u64,
    count: u32,
    /// The length of the longest job, for which the outbox must have room.
    pub(super) length: u32,
    /// The date at which they expire, rounded up to seconds.
    until: Time,
}

impl Run {
    /// Appends a run of one job if it fits, and returns whether it did.
    fn extend(&mut self, next: Self) -> bool {
        let fits = next.first == self.first + u64::from(self.count)
            && self.count < u32::MAX
            && next.until == self.until;
        if fits {
            self.count += 1;
            self.length = self.length.max(next.length);
        }
        fits
    }

    /// Removes the first job of a run that is not empty.
    const fn pop(&mut self) -> u64 {
        self.first += 1;
        self.count -= 1;
        self.first - 1
    }
}

/// The jobs of one group.
#[derive(Clone, Debug, Default)]
pub(super) struct Queue {
    /// Empty lanes are removed.
    lanes: BTreeMap<Class, VecDeque<Run>>,
    /// The number of times that workers with a new pattern have joined.
    generation: u64,
    /// Whether the last job that `pop` took was a retry.
    was_retry: bool,
    /// All unfinished jobs, their bytes, and how many of them are leased.
    pub(super) count: usize,
    pub(super) bytes: usize,
    pub(super) leased: usize,
}

impl Queue {
    /// Enqueues a job. A reclaimed job returns to its original position, and a retry goes last.
    pub(super) fn push(&mut self, number: u64, job: &Job, attempts: Attempts, index: &Index) {
        let is_retry = attempts.rejections > 0;
        let pools = index.workers_for(&job.group, &job.topic);
        let mut patterns = Vec::from_iter(pools.map(|pool| Arc::clone(&pool.pattern)));
        patterns.dedup();
        let class = Class {
            priority: job.headers.priority,
            is_retry,
            is_public: job.is_public,
            is_private: job.is_private,
            patterns,
            generation: self.generation,
        };
        let seconds = attempts.expiry(job).as_nanos().div_ceil(1_000_000_000);
        let run = Run {
            first: number,
            count: 1,
            length: job.length.try_into().unwrap_or(u32::MAX),
            until: Time::from_nanos(seconds.saturating_mul(1_000_000_000)),
        };
        let lane = self.lanes.entry(class).or_default();
        let at = match !is_retry && lane.back().is_some_and(|last| number < last.first) {
            true => lane.partition_point(|it| it.first < number),
            false => lane.len(),
        };
        if at == 0 || !lane[at - 1].extend(run) {
            lane.insert(at, run);
        }
    }

    /// Returns the head of each lane, the most urgent first. Within a priority, retries and other
    /// jobs alternate, so that neither starves the other.
    pub(super) fn heads(&self) -> Vec<(&Class, Run)> {
        let heads = (self.lanes.iter()).filter_map(|(class, lane)| Some((class, *lane.front()?)));
        let mut heads = Vec::from_iter(heads);
        heads.sort_unstable_by_key(|(class, head)| {
            (class.priority, class.is_retry == self.was_retry, head.first)
        });
        heads
    }

    pub(super) fn classes(&self) -> impl Iterator<Item = &Class> {
        self.lanes.keys()
    }

    pub(super) fn pop(&mut self, class: &Class) -> Option<u64> {
        self.was_retry = class.is_retry;
        self.pop_lane(class)
    }

    /// Marks all lanes as outdated, because a worker with a new pattern has joined. They still
    /// serve the workers with the earlier patterns.
    pub(super) const fn outdate_lanes(&mut self) {
        self.generation += 1;
    }

    /// Takes the job of an outdated lane that would be leased first.
    pub(super) fn pop_outdated(&mut self) -> Option<u64> {
        let mut classes = self.heads().into_iter().map(|(class, _)| class);
        let class = classes.find(|it| it.generation < self.generation)?.clone();
        self.pop_lane(&class)
    }

    fn pop_lane(&mut self, class: &Class) -> Option<u64> {
        let lane = self.lanes.get_mut(class)?;
        let number = lane.front_mut()?.pop();
        lane.pop_front_if(|run| run.count == 0);
        if lane.is_empty() {
            self.lanes.remove(class);
        }
        Some(number)
    }

    /// Takes a job from anywhere in its lane, and returns whether it was in one.
    pub(super) fn take(&mut self, number: u64) -> bool {
        let has_job = |run: &Run| (run.first..run.first + u64::from(run.count)).contains(&number);
        let mut lanes = self.lanes.values_mut();
        let Some((at, lane)) = lanes.find_map(|it| Some((it.iter().position(has_job)?, it))) else {
            return false;
        };
        let mut after = lane[at];
        lane[at].count = (number - after.first) as u32;
        (after.first, after.count) = (number + 1, after.count - lane[at].count - 1);
        lane.insert(at + 1, after);
        lane.retain(|run| run.count > 0);
        self.lanes.retain(|_, lane| !lane.is_empty());
        true
    }

    /// Moves the jobs that have expired to `expired`, up to a total of `limit` entries. Returns
    /// when the first of the others expires.
    pub(super) fn take_expired(
        &mut self,
        date: Time,
        limit: usize,
        expired: &mut Vec<u64>,
    ) -> Time {
        let mut next = Time::MAX;
        self.lanes.retain(|_, lane| {
            lane.retain_mut(|run| {
                while run.count > 0 && run.until <= date && expired.len() < limit {
                    expired.push(run.pop());
                }
                if run.count > 0 {
                    next = next.min(run.until);
                }
                run.count > 0
            });
            !lane.is_empty()
        });
        next
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    fn job(priority: Priority, until: u64) -> Job {
        Job {
            headers: priority.into(),
            until: Time::from_secs(until),
            ..Job::default()
        }
    }

    fn push(queue: &mut Queue, number: u64, job: &Job) {
        queue.push(number, job, Attempts::default(), &Index::default());
    }

    fn pop(queue: &mut Queue) -> Option<u64> {
        let class = queue.heads().first()?.0.clone();
        queue.pop(&class)
    }

    #[test]
    fn a_burst_of_jobs_takes_one_run() {
        let mut queue = Queue::default();
        for number in 0..1_000 {
            push(&mut queue, number, &job(Priority::Normal, 9));
        }
        assert_eq!(queue.lanes.values().map(VecDeque::len).sum::<usize>(), 1);
        assert!(core::iter::from_fn(|| pop(&mut queue)).eq(0..1_000));
    }

    #[test]
    fn sorting_again_keeps_the_order_and_the_runs_while_jobs_are_added() {
        let mut queue = Queue::default();
        let job = job(Priority::Normal, 9);
        (0..100).for_each(|number| push(&mut queue, number, &job));
        queue.outdate_lanes();
        for added in 100..200 {
            push(&mut queue, added, &job);
            let sorted = queue.pop_outdated().unwrap();
            push(&mut queue, sorted, &job);
        }
        assert_eq!(queue.pop_outdated(), None);
        assert_eq!(queue.lanes.values().map(VecDeque::len).sum::<usize>(), 2);
        assert!(core::iter::from_fn(|| pop(&mut queue)).eq(0..200));
    }

    #[test]
    fn a_job_is_taken_from_any_place_in_a_run() {
        for (count, taken) in [(1, 0), (3, 0), (3, 1), (3, 2), (3, 3)] {
            let mut queue = Queue::default();
            for number in 0..count {
                push(&mut queue, number, &job(Priority::Normal, 9));
            }
            assert_eq!(queue.take(taken), taken < count);
            let left = Vec::from_iter(core::iter::from_fn(|| pop(&mut queue)));
            assert_eq!(left, Vec::from_iter((0..count).filter(|it| *it != taken)));
        }
    }

    proptest! {
        #[test]
        fn it_behaves_as_a_sorted_list_when_jobs_return_and_expire(
            jobs in prop::collection::vec((0..2usize, 1..3u64), 0..60),
            returned in 0..9usize,
            limit in 1..9usize,
        ) {
            let jobs = Vec::from_iter(jobs.iter().map(|it| job(Priority::ALL[it.0], it.1)));
            let mut queue = Queue::default();
            for (number, job) in (0..).zip(&jobs) {
                push(&mut queue, number, job);
            }
            for number in Vec::from_iter((0..returned).filter_map(|_| pop(&mut queue))) {
                push(&mut queue, number, &jobs[number as usize]);
            }
            let date = Time::from_secs(1);
            let mut expired = Vec::new();
            while queue.take_expired(date, expired.len() + limit, &mut expired) <= date {}
            expired.sort_unstable();
            let (due, mut left): (Vec<u64>, Vec<u64>) =
                (0..jobs.len() as u64).partition(|it| jobs[*it as usize].until <= date);
            left.sort_by_key(|it| jobs[*it as usize].headers.priority);
            prop_assert_eq!(expired, due);
            prop_assert_eq!(Vec::from_iter(core::iter::from_fn(|| pop(&mut queue))), left);
        }
    }
}
