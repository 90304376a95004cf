//! [`Table`]: the jobs of a publisher, in memory and on disk.
//!
//! A job is in exactly one place: a lane of its group's [`Queue`], `leased`, `delayed` or `failed`.
//! After a method has taken a job out of its place, the caller must lease, requeue or remove the
//! job.

use core::time::Duration;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use bytes::Bytes;
use peerglass_core::{Cx, Protocol, Time};

use super::job::{Attempts, Job, Lease, MAX_FAILURES};
use super::queue::{Class, Queue};
use crate::paging::{Rows, StartupState};
use crate::sample::Sample;
use crate::subscriptions::index::Index;

const JOB: &str = "job";
const LEASE: &str = "lease";
/// The labels of the rows of jobs.
pub(crate) const JOB_ROWS: [&str; 2] = [JOB, LEASE];

/// The memory overhead of a row, in addition to its bytes.
const OVERHEAD: usize = 96;
/// The maximum number of jobs that one handler expires or requeues, which bounds its saves and its
/// time.
const BATCH: usize = 4_096;
/// The maximum bytes of jobs that one handler reads to sort them into other lanes.
const SORTED_BYTES: usize = 4 << 20;
/// The shortest interval between two searches for expired jobs, each of which scans all lanes.
const SWEEP: Duration = Duration::from_secs(1);

#[derive(Clone, Debug, Default)]
pub(super) struct Table {
    /// The rows that are not paged out, by numbers, which are in the order of publication.
    resident: BTreeMap<u64, Bytes>,
    resident_bytes: usize,
    /// The storage for the rows that are paged out.
    disk: Option<Arc<dyn Rows>>,
    /// The queue of each group, by the group's name.
    queues: BTreeMap<String, Queue>,
    /// The groups that have outdated lanes.
    unsorted: BTreeSet<String>,
    /// The attempts of the jobs that have been leased at least once.
    attempts: BTreeMap<u64, Attempts>,
    leased: BTreeMap<u64, (Job, Lease)>,
    /// The rejected jobs, by the dates at which they are requeued.
    delayed: BTreeSet<(Time, u64)>,
    /// The jobs that are to become dead letters.
    failed: BTreeSet<u64>,
    /// The date of the next search for expired jobs, and of the last.
    next_sweep: Option<Time>,
    last_sweep: Time,
    count: usize,
    bytes: usize,
    /// The number of the next new job.
    next: u64,
}

impl Table {
    pub(super) fn restore(startup: StartupState<'_>, index: &Index) -> Self {
        let mut table = Self {
            disk: startup.rows.cloned(),
            ..Self::default()
        };
        let mut leases = BTreeMap::new();
        startup.scan(LEASE, |number, row| {
            if let Ok((attempts, lease)) = Attempts::decode(row) {
                table.attempts.insert(number, attempts);
                leases.extend(lease.map(|lease| (number, lease)));
            }
        });
        startup.scan(JOB, |number, row| {
            table.next = number + 1;
            let Ok((job, _)) = Job::decode(row) else {
                return;
            };
            if table.disk.is_none() {
                table.insert_resident(number, row);
            }
            table.count(&job);
            match leases.remove(&number) {
                Some(lease) => table.insert_leased(number, job, lease),
                None => table.place(number, &job, index),
            }
        });
        table
    }

    pub(super) fn sample(&self, samples: &mut Vec<Sample>) {
        for (name, queue) in &self.queues {
            let waiting = queue.count - queue.leased;
            for (state, count) in [("waiting", waiting), ("held", queue.leased)] {
                let sample = Sample::gauge("jobs", "Jobs that are not finished", count as f64);
                samples.push(sample.with("queue", name).with("state", state));
            }
        }
    }

    pub(super) const fn len(&self) -> usize {
        self.count
    }

    pub(super) const fn bytes(&self) -> usize {
        self.bytes
    }

    pub(super) fn groups(&self) -> usize {
        self.queues.len()
    }

    pub(super) fn queue(&self, group: &str) -> Option<&Queue> {
        self.queues.get(group)
    }

    pub(super) fn attempts(&self, number: u64) -> Attempts {
        self.attempts.get(&number).copied().unwrap_or_default()
    }

    /// Returns whether a job is unfinished, and has had a lease.
    pub(super) fn was_leased(&self, number: u64) -> bool {
        self.attempts.contains_key(&number)
    }

    pub(super) fn leased(&self, number: u64) -> Option<&Job> {
        Some(&self.leased.get(&number)?.0)
    }

    pub(super) fn leases(&self) -> impl Iterator<Item = (u64, &Job, Lease)> {
        (self.leased.iter()).map(|(number, (job, lease))| (*number, job, *lease))
    }

    /// Returns a job with its body. `None`: the disk has failed, and the peer stops.
    pub(super) fn load(&self, number: u64) -> Option<(Job, Bytes)> {
        let row = self.resident.get(&number).cloned().or_else(|| {
            let copy = |row: &[u8]| {
                Job::decode(row)
                    .is_ok()
                    .then(|| Bytes::copy_from_slice(row))
            };
            self.disk.as_ref()?.read(&(JOB, number).into(), &copy)
        })?;
        let (job, body) = Job::decode(&row).ok()?;
        Some((job, row.slice_ref(body)))
    }

    pub(super) const fn resident_bytes(&self) -> usize {
        self.resident_bytes
    }

    pub(super) fn page_out(&mut self, rows: &Arc<dyn Rows>) {
        self.resident.clear();
        self.resident_bytes = 0;
        self.disk = Some(Arc::clone(rows));
    }

    pub(super) fn add(
        &mut self,
        job: &Job,
        body: &[u8],
        index: &Index,
        cx: &mut Cx<'_, impl Protocol>,
    ) {
        let number = self.next;
        self.next += 1;
        let row = job.encode(body);
        self.insert_resident(number, &row);
        cx.save((JOB, number), row);
        self.count(job);
        self.place(number, job, index);
    }

    /// Takes the first job of a lane.
    pub(super) fn pop(&mut self, group: &str, class: &Class) -> Option<u64> {
        self.queues.get_mut(group)?.pop(class)
    }

    pub(super) fn lease(
        &mut self,
        number: u64,
        job: Job,
        lease: Lease,
        cx: &mut Cx<'_, impl Protocol>,
    ) {
        let attempts = self.attempts.entry(number).or_default();
        attempts.not_before = Time::ZERO;
        cx.save((LEASE, number), attempts.encode(Some(lease)));
        self.insert_leased(number, job, lease);
    }

    /// Takes a job whose lease has ended.
    pub(super) fn release(&mut self, number: u64) -> Option<Job> {
        let (job, _) = self.leased.remove(&number)?;
        self.queues.get_mut(&job.group)?.leased -= 1;
        Some(job)
    }

    pub(super) fn requeue(
        &mut self,
        number: u64,
        job: &Job,
        attempts: Attempts,
        index: &Index,
        cx: &mut Cx<'_, impl Protocol>,
    ) {
        cx.save((LEASE, number), attempts.encode(None));
        self.attempts.insert(number, attempts);
        self.place(number, job, index);
    }

    /// Counts a failure that was reported after its lease had ended, unless the job is gone.
    pub(super) fn add_failure(&mut self, number: u64, cx: &mut Cx<'_, impl Protocol>) {
        if let Some(attempts) = self.attempts.get_mut(&number) {
            attempts.failures = attempts.failures.saturating_add(1);
            let lease = self.leased.get(&number).map(|(_, lease)| *lease);
            cx.save((LEASE, number), attempts.encode(lease));
        }
    }

    /// Removes a job that was finished after its lease had ended, unless it has another lease.
    pub(super) fn remove_unleased(&mut self, number: u64, cx: &mut Cx<'_, impl Protocol>) {
        if self.was_leased(number)
            && !self.leased.contains_key(&number)
            && let Some((job, _)) = self.load(number)
        {
            let delayed = (self.attempts(number).not_before, number);
            let is_taken = self.failed.remove(&number)
                || self.delayed.remove(&delayed)
                || (self.queues.get_mut(&job.group)).is_some_and(|queue| queue.take(number));
            if is_taken {
                self.remove(number, &job, cx);
            }
        }
    }

    pub(super) fn remove(&mut self, number: u64, job: &Job, cx: &mut Cx<'_, impl Protocol>) {
        self.remove_resident(number);
        cx.unsave((JOB, number));
        if self.attempts.remove(&number).is_some() {
            cx.unsave((LEASE, number));
        }
        self.count -= 1;
        self.bytes -= job.length;
        if let Some(queue) = self.queues.get_mut(&job.group) {
            queue.count -= 1;
            queue.bytes -= job.length;
            if queue.count == 0 {
                self.queues.remove(&job.group);
            }
        }
    }

    /// Returns the date at which [`Self::take_due`] may next find a job.
    pub(super) fn next_due(&self) -> Option<Time> {
        let delayed = self.delayed.first().map(|(date, _)| *date);
        let sweep = self.next_sweep.filter(|_| self.count > 0);
        delayed.into_iter().chain(sweep).min()
    }

    /// Takes the jobs whose delay is over, and those that have expired in their lanes.
    pub(super) fn take_due(&mut self, date: Time) -> Vec<u64> {
        let over = self.delayed.extract_if(..=(date, u64::MAX), |_| true);
        let mut due = Vec::from_iter(over.take(BATCH).map(|(_, number)| number));
        if self.next_sweep.is_some_and(|next| next <= date) {
            let queues = self.queues.values_mut();
            let next = queues
                .map(|queue| queue.take_expired(date, BATCH, &mut due))
                .min();
            let pause = if due.len() < BATCH {
                SWEEP
            } else {
                SWEEP / 100
            };
            self.next_sweep = next.map(|next| next.max(date + pause));
            self.last_sweep = date;
        }
        due
    }

    /// Takes the jobs that are to become dead letters.
    pub(super) fn take_failed(&mut self) -> BTreeSet<u64> {
        core::mem::take(&mut self.failed)
    }

    /// Begins to sort the waiting jobs of a group into lanes again, for workers with a new pattern.
    pub(super) fn reclassify(&mut self, group: &str, index: &Index) {
        if let Some(queue) = self.queues.get_mut(group) {
            queue.outdate_lanes();
            self.unsorted.insert(group.to_owned());
            self.sort_batch(group, index);
        }
    }

    /// Continues `reclassify`, and returns the group that it has worked on.
    pub(super) fn resume_sorting(&mut self, index: &Index) -> Option<String> {
        let group = self.unsorted.first()?.clone();
        self.sort_batch(&group, index);
        Some(group)
    }

    /// Returns whether no group has outdated lanes.
    pub(super) fn is_sorted(&self) -> bool {
        self.unsorted.is_empty()
    }

    /// Each job has to be read for its topic, so one handler sorts only the first ones.
    fn sort_batch(&mut self, group: &str, index: &Index) {
        let mut bytes = 0;
        while bytes < SORTED_BYTES {
            let number = self.queues.get_mut(group).and_then(Queue::pop_outdated);
            let Some((number, (job, _))) = number.and_then(|it| Some((it, self.load(it)?))) else {
                self.unsorted.remove(group);
                return;
            };
            self.enqueue(number, &job, index);
            bytes += job.length.max(SORTED_BYTES / BATCH);
        }
    }

    /// Puts an unleased job into `failed`, `delayed` or its lane, according to its attempts.
    pub(super) fn place(&mut self, number: u64, job: &Job, index: &Index) {
        let attempts = self.attempts(number);
        if attempts.failures >= MAX_FAILURES {
            self.failed.insert(number);
        } else if attempts.not_before > Time::ZERO {
            self.delayed.insert((attempts.not_before, number));
        } else {
            self.enqueue(number, job, index);
        }
    }

    /// Puts a job into its lane.
    pub(super) fn enqueue(&mut self, number: u64, job: &Job, index: &Index) {
        (self.attempts.entry(number)).and_modify(|it| it.not_before = Time::ZERO);
        let attempts = self.attempts(number);
        if let Some(queue) = self.queues.get_mut(&job.group) {
            queue.push(number, job, attempts, index);
        }
        let sweep = attempts.expiry(job).max(self.last_sweep + SWEEP);
        self.next_sweep = Some(self.next_sweep.map_or(sweep, |next| next.min(sweep)));
    }

    /// Records a job as leased, in memory only.
    fn insert_leased(&mut self, number: u64, job: Job, lease: Lease) {
        if let Some(queue) = self.queues.get_mut(&job.group) {
            queue.leased += 1;
        }
        self.leased.insert(number, (job, lease));
    }

    /// Adds a job to the counts and byte totals of the table and of its group.
    fn count(&mut self, job: &Job) {
        let queue = self.queues.entry(job.group.clone()).or_default();
        queue.count += 1;
        queue.bytes += job.length;
        self.count += 1;
        self.bytes += job.length;
    }

    /// Keeps a job's row in memory until it is paged out.
    fn insert_resident(&mut self, number: u64, row: &[u8]) {
        self.resident_bytes += row.len() + OVERHEAD;
        self.resident.insert(number, Bytes::copy_from_slice(row));
    }

    /// Drops a job's row from memory.
    fn remove_resident(&mut self, number: u64) {
        if let Some(row) = self.resident.remove(&number) {
            self.resident_bytes -= row.len() + OVERHEAD;
        }
    }
}
