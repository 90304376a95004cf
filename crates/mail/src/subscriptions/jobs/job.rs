//! [`Table`]: the jobs of a publisher, in memory and on disk.
//!
//! A job has one row that never changes, and another for its lease, so that no lease rewrites a
//! body.

use core::time::Duration;
use std::collections::{BTreeMap, BTreeSet};

use bytes::Bytes;
use peerglass_core::wire::{FieldReader, WireError, put_bytes_field, put_varint_field};
use peerglass_core::{Cx, Saved, Time};

use crate::headers::Headers;
use crate::keys::Public;
use crate::paging::{Body, Place};
use crate::parcel::Id;
use crate::sample::Sample;
use crate::subscriptions::wire::text;
use crate::subscriptions::{Host, Member, Publish};
use crate::talk::Draft;

const JOB: &str = "job";
const LEASE: &str = "lease";
/// The field of a job's row that holds its body.
const BODY: u32 = 3;

#[derive(Clone, Debug, Default, PartialEq)]
pub(super) struct Job {
    pub(super) group: String,
    pub(super) topic: String,
    pub(super) body: Body,
    pub(super) headers: Headers,
    pub(super) is_public: bool,
    pub(super) is_private: bool,
    /// The date at which it expires.
    pub(super) until: Time,
    pub(super) lease: Option<Lease>,
    /// How many members may have seen it and not finished it, and of how many it was the oldest.
    pub(super) deliveries: u32,
    pub(super) failures: u32,
}

/// The member that holds a job, and the id of its copy.
#[derive(Clone, Copy, Debug, PartialEq)]
pub(super) struct Lease {
    pub(super) member: Member,
    pub(super) id: Id,
}

#[derive(Clone, Debug, Default)]
pub(super) struct Table {
    /// By numbers, which are in the order of publication.
    jobs: BTreeMap<u64, Job>,
    groups: BTreeMap<String, Group>,
    next: u64,
}

#[derive(Clone, Debug, Default)]
struct Group {
    /// The jobs without a lease.
    waiting: BTreeSet<u64>,
    count: usize,
    bytes: usize,
}

impl Table {
    pub(super) fn restore(saved: &Saved) -> Self {
        let mut table = Self::default();
        for (number, row) in saved.row(JOB) {
            table.next = number + 1;
            let lease = saved.get((LEASE, number)).unwrap_or_default();
            if let Ok(job) = Job::restore(&[row, lease].concat()) {
                table.insert(number, job);
            }
        }
        table
    }

    pub(super) fn sample(&self, samples: &mut Vec<Sample>) {
        for (name, group) in &self.groups {
            let waiting = group.waiting.len();
            for (state, count) in [("waiting", waiting), ("held", group.count - waiting)] {
                let sample = Sample::gauge("jobs", "Jobs that are not finished", count as f64);
                samples.push(sample.with("queue", name).with("state", state));
            }
        }
    }

    pub(super) fn get(&self, number: u64) -> Option<&Job> {
        self.jobs.get(&number)
    }

    pub(super) fn iter(&self) -> impl Iterator<Item = (u64, &Job)> {
        self.jobs.iter().map(|(number, job)| (*number, job))
    }

    pub(super) fn bodies(&self) -> impl Iterator<Item = (&Body, Place)> {
        self.iter()
            .map(|(number, job)| (&job.body, (JOB, number, Some(BODY))))
    }

    /// Returns the jobs without a lease, of one group or of all.
    pub(super) fn waiting(&self, group: Option<&str>) -> impl Iterator<Item = u64> {
        let groups = self.groups.iter();
        let groups = groups.filter(move |(name, _)| group.is_none_or(|it| it == *name));
        groups.flat_map(|(_, it)| &it.waiting).copied()
    }

    pub(super) fn len(&self) -> usize {
        self.jobs.len()
    }

    pub(super) fn groups(&self) -> usize {
        self.groups.len()
    }

    pub(super) fn total_bytes(&self) -> usize {
        self.groups.values().map(|it| it.bytes).sum()
    }

    pub(super) fn count(&self, group: &str) -> usize {
        self.groups.get(group).map_or(0, |it| it.count)
    }

    pub(super) fn bytes(&self, group: &str) -> usize {
        self.groups.get(group).map_or(0, |it| it.bytes)
    }

    pub(super) fn add<P: Host>(&mut self, job: Job, cx: &mut Cx<'_, P>) {
        cx.save((JOB, self.next), job.save());
        self.insert(self.next, job);
        self.next += 1;
    }

    /// Changes the lease or the counts of a job.
    pub(super) fn update<P: Host>(
        &mut self,
        number: u64,
        cx: &mut Cx<'_, P>,
        change: impl FnOnce(&mut Job),
    ) {
        if let Some(mut job) = self.take(number) {
            change(&mut job);
            cx.save((LEASE, number), job.save_lease());
            self.insert(number, job);
        }
    }

    pub(super) fn remove<P: Host>(&mut self, number: u64, cx: &mut Cx<'_, P>) {
        self.take(number);
        cx.unsave((JOB, number));
        cx.unsave((LEASE, number));
    }

    pub(super) fn postpone<P: Host>(&mut self, delay: Duration, cx: &mut Cx<'_, P>) {
        for (number, job) in &mut self.jobs {
            job.until += delay;
            cx.save((JOB, *number), job.save());
        }
    }

    fn insert(&mut self, number: u64, job: Job) {
        let group = self.groups.entry(job.group.clone()).or_default();
        (group.count, group.bytes) = (group.count + 1, group.bytes + job.length());
        group.waiting.extend(job.lease.is_none().then_some(number));
        self.jobs.insert(number, job);
    }

    fn take(&mut self, number: u64) -> Option<Job> {
        let job = self.jobs.remove(&number)?;
        let group = self.groups.get_mut(&job.group)?;
        (group.count, group.bytes) = (group.count - 1, group.bytes - job.length());
        group.waiting.remove(&number);
        if group.count == 0 {
            self.groups.remove(&job.group);
        }
        Some(job)
    }
}

impl Job {
    pub(super) fn new(group: &str, publish: &Publish, until: Time) -> Self {
        Self {
            group: group.to_owned(),
            topic: publish.draft.topic.clone(),
            body: publish.draft.body.clone().into(),
            headers: publish.headers.clone(),
            is_public: publish.is_public,
            is_private: publish.draft.is_private,
            until,
            ..Self::default()
        }
    }

    pub(super) fn length(&self) -> usize {
        self.topic.len() + self.body.len()
    }

    /// Returns the message for a lease that begins at `date`.
    pub(super) fn draft(&self, date: Time) -> Draft {
        Draft {
            topic: self.topic.clone(),
            body: self.body.bytes(),
            life: Some(self.until.since(date)),
            is_private: self.is_private,
            ..Draft::default()
        }
    }

    fn save(&self) -> Vec<u8> {
        let mut out = Vec::new();
        put_bytes_field(&mut out, 1, self.group.as_bytes());
        put_bytes_field(&mut out, 2, self.topic.as_bytes());
        put_bytes_field(&mut out, BODY, &self.body.bytes());
        self.headers.put(4, &mut out);
        put_varint_field(&mut out, 5, self.is_public.into());
        put_varint_field(&mut out, 6, self.is_private.into());
        put_varint_field(&mut out, 7, self.until.as_nanos());
        out
    }

    fn save_lease(&self) -> Vec<u8> {
        let mut out = Vec::new();
        put_varint_field(&mut out, 8, self.deliveries.into());
        put_varint_field(&mut out, 9, self.failures.into());
        if let Some(Lease { member, id }) = self.lease {
            put_bytes_field(&mut out, 10, &member.0.to_bytes());
            put_varint_field(&mut out, 11, member.1);
            put_bytes_field(&mut out, 12, &id.0);
        }
        out
    }

    /// Reads the fields of both rows.
    fn restore(rows: &[u8]) -> Result<Self, WireError> {
        let (mut job, mut fields) = (Self::default(), FieldReader::new(rows));
        let (mut who, mut subscription, mut id) = (None, 0, None);
        while let Some((field, value)) = fields.next()? {
            match field {
                1 => job.group = text(value.bytes()?)?,
                2 => job.topic = text(value.bytes()?)?,
                BODY => job.body = Bytes::copy_from_slice(value.bytes()?).into(),
                4 => job.headers = Headers::read(value.bytes()?)?,
                5 => job.is_public = value.varint()? != 0,
                6 => job.is_private = value.varint()? != 0,
                7 => job.until = Time::from_nanos(value.varint()?),
                8 => job.deliveries = value.varint()?.try_into().unwrap_or(u32::MAX),
                9 => job.failures = value.varint()?.try_into().unwrap_or(u32::MAX),
                10 => who = value.bytes()?.try_into().ok().map(Public::from_bytes),
                11 => subscription = value.varint()?,
                12 => id = Some(Id::read(value.bytes()?)?),
                _ => {}
            }
        }
        job.lease = who.zip(id).map(|(who, id)| Lease {
            member: (who, subscription),
            id,
        });
        Ok(job)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::headers::Priority;

    #[test]
    fn a_job_is_restored_with_its_lease() {
        let job = Job {
            group: "bakers".to_owned(),
            topic: "order".to_owned(),
            body: Bytes::from("rolls").into(),
            headers: Headers::new(Some("text/plain".to_owned()), Priority::Bulk),
            is_public: true,
            is_private: true,
            until: Time::from_secs(60),
            lease: Some(Lease {
                member: (Public::from_bytes([1; 32]), 2),
                id: Id([3; 16]),
            }),
            deliveries: 4,
            failures: 2,
        };
        assert_eq!(
            Job::restore(&[job.save(), job.save_lease()].concat()),
            Ok(job)
        );
    }
}
