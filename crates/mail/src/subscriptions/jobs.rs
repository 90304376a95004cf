//! Work queues, at the publisher: a job waits here until a member has a free slot.
//!
//! ```text
//!   publish ──▶ waiting ──a member is free──▶ leased ──it has accepted──▶ removed
//!                  ▲                            │
//!                  └─ it is busy, has left, ────┤
//!                     or stays silent           └── too often ──▶ a dead letter
//! ```
//!
//! A lease is a copy, which the delivery layer takes to the member's inbox. The job itself stays on
//! this disk. A member reports when it has finished, and the publisher polls those that hold a job,
//! which repairs lost reports and notices silence. Whatever a member cannot account for is
//! delivered again, so delivery is at least once. `slots` is the member's side.

mod job;

use core::time::Duration;
use std::collections::BTreeMap;

use peerglass_core::internal::Alarm;
use peerglass_core::{Cx, Saved, Time};

use self::job::{Job, Lease, Table};
use super::account::Miss;
use super::slots::{Outcome, Report};
use super::wire::Interest;
use super::{Host, Layer, Member, Publish, Timer, pattern};
use crate::headers::Headers;
use crate::keys::Public;
use crate::mail::admission::fits_share;
use crate::paging::{Body, Place};
use crate::parcel::Id;
use crate::sample::Sample;
use crate::talk::{Command, Config, Draft};

/// How long after its timeout an unanswered poll makes a member silent.
const SILENCE: Duration = Duration::from_secs(10);
/// The interval between the polls of a silent member.
const SILENT_POLL: Duration = Duration::from_secs(30);
/// A job becomes a dead letter when members have lost it this often while it was their oldest.
const MAX_FAILURES: u32 = 5;
/// The topic of those dead letters in the publisher's inbox.
const DEAD_LETTERS: &str = "peerglass.dead";

/// The work queues of a publisher.
#[derive(Clone, Debug, Default)]
pub(super) struct Jobs {
    table: Table,
    /// The members that hold a job, or have had no slot for one.
    workers: BTreeMap<Member, Worker>,
    alarm: Alarm,
}

#[derive(Clone, Debug, Default)]
struct Worker {
    /// The ids of its copies and the numbers of their jobs, the oldest first.
    leases: Vec<(Id, u64)>,
    /// Whether it has said that it has no free slot. Other publishers may have taken them.
    is_busy: bool,
    /// Whether polls take only private paths.
    is_private: bool,
    next_poll: Time,
    /// When it counts as silent, unless it reports before.
    silent_at: Option<Time>,
}

impl Worker {
    fn is_silent(&self, now: Time) -> bool {
        self.silent_at.is_some_and(|at| at <= now)
    }
}

impl Jobs {
    pub(super) fn restore(saved: &Saved) -> Self {
        let (table, mut workers) = (Table::restore(saved), BTreeMap::<_, Worker>::new());
        for (number, job) in table.iter() {
            if let Some(lease) = job.lease {
                let worker = workers.entry(lease.member).or_default();
                worker.leases.push((lease.id, number));
                worker.is_private |= job.is_private;
            }
        }
        Self {
            table,
            workers,
            alarm: Alarm::default(),
        }
    }

    pub(super) fn sample(&self, samples: &mut Vec<Sample>) {
        self.table.sample(samples);
    }

    pub(super) fn len(&self) -> usize {
        self.table.len()
    }

    pub(super) fn bodies(&self) -> impl Iterator<Item = (&Body, Place)> {
        self.table.bodies()
    }

    /// Returns whether a group has room for a job, beside `earlier` ones of the same publication.
    /// Groups share the limits as contacts share the outbox, so that absent ones stop no other.
    pub(super) fn has_room(
        &self,
        group: &str,
        is_present: bool,
        length: usize,
        earlier: usize,
        config: &Config,
    ) -> bool {
        let (table, added) = (&self.table, earlier + 1);
        let (count, bytes) = (table.count(group) + 1, table.bytes(group) + length);
        let groups = table.groups() + usize::from(count == 1);
        let fits = |own, all, limit| all <= limit || fits_share(own, all, limit, groups);
        let has_share = fits(count, table.len() + added, config.all)
            && fits(bytes, table.total_bytes() + added * length, config.room);
        count <= config.each.min(config.all)
            && bytes <= config.room
            && (has_share || count == 1 && is_present)
    }

    pub(super) fn postpone<P: Host>(&mut self, delay: Duration, cx: &mut Cx<'_, P>) {
        self.table.postpone(delay, cx);
    }
}

impl<P: Host> Layer<'_, P> {
    /// Saves a job. `key` is the id that its idempotency key gives it.
    pub(super) fn add_job(
        &mut self,
        group: &str,
        key: Option<Id>,
        publish: &Publish,
        cx: &mut Cx<'_, P>,
    ) {
        let life = cx.config().life_of(publish.draft.life);
        let until = self.with_mail(cx, |mail, cx| mail.date(cx) + life);
        if let Some(key) = key {
            self.with_mail(cx, |mail, cx| mail.remember_key(key, until, cx));
        }
        let mut job = Job::new(group, publish, until);
        job.headers.job = Some(key.unwrap_or_else(|| Id::draw(cx.rng())));
        self.state.jobs.table.add(job, cx);
    }

    /// Removes the waiting jobs that have expired, and retries dead letters that had no room.
    pub(super) fn review_jobs(&mut self, cx: &mut Cx<'_, P>) {
        for number in Vec::from_iter(self.state.jobs.table.waiting(None)) {
            self.end_if_hopeless(number, cx);
        }
        self.poll_workers(cx);
    }

    /// Leases waiting jobs while a member has a free slot for one.
    pub(super) fn dispatch_jobs(&mut self, cx: &mut Cx<'_, P>) {
        while let Some((member, number)) = self.next_lease(cx) {
            if !self.end_if_hopeless(number, cx) {
                self.lease(member, number, cx);
            }
        }
    }

    /// Chooses the free member with the fewest jobs, and among those the one whose turn it is.
    fn next_lease(&self, cx: &Cx<'_, P>) -> Option<(Member, u64)> {
        let (jobs, turns) = (&self.state.jobs, &self.state.turns);
        jobs.table.waiting(None).next()?;
        let offers = self.interests().filter_map(|(who, interest)| {
            let member = (who, interest.id);
            let worker = jobs.workers.get(&member);
            let (held, is_busy) = worker.map_or((0, false), |it| (it.leases.len(), it.is_busy));
            let is_free = held < interest.prefetch as usize && !is_busy;
            let (number, job) = is_free.then(|| self.job_for(who, interest, cx))??;
            let has_room = self.mail.has_room(who, job.length(), cx.config());
            has_room.then_some(((held, turns.last(member)), member, number))
        });
        offers.min().map(|(_, member, number)| (member, number))
    }

    /// Returns the first waiting job that a member may take.
    fn job_for(&self, who: Public, interest: &Interest, cx: &Cx<'_, P>) -> Option<(u64, &Job)> {
        let table = &self.state.jobs.table;
        let waiting = table.waiting(Some(interest.queue.as_deref()?));
        let mut jobs = waiting.filter_map(|number| Some((number, table.get(number)?)));
        (self.is_working(who, interest, cx))
            .then(|| jobs.find(|(_, job)| self.may_take(who, interest, job, cx)))?
    }

    fn is_working(&self, who: Public, interest: &Interest, cx: &Cx<'_, P>) -> bool {
        let worker = self.state.jobs.workers.get(&(who, interest.id));
        interest.prefetch > 0
            && self.is_present(who, interest, false, cx)
            && !worker.is_some_and(|it| it.is_silent(cx.now()))
    }

    fn may_take(&self, who: Public, interest: &Interest, job: &Job, cx: &Cx<'_, P>) -> bool {
        job.failures < MAX_FAILURES
            && pattern::matches(&interest.pattern, &job.topic)
            && (job.is_public || !self.is_visitor(who))
            && self.is_present(who, interest, job.is_private, cx)
    }

    fn lease(&mut self, member @ (to, subscription): Member, number: u64, cx: &mut Cx<'_, P>) {
        let date = self.with_mail(cx, |mail, cx| mail.date(cx));
        let Some(job) = self.state.jobs.table.get(number) else {
            return;
        };
        let (draft, is_private) = (job.draft(date), job.is_private);
        let headers = Headers {
            subscription: Some(subscription),
            deliveries: Some(job.deliveries),
            is_private,
            ..job.headers.clone()
        };
        let id = self.mail.next_copy_id(to, is_private, cx.rng());
        let next_poll = cx.now() + self.mail.exchange_timeout(to, cx.config());
        let jobs = &mut self.state.jobs;
        jobs.table
            .update(number, cx, |job| job.lease = Some(Lease { member, id }));
        let worker = jobs.workers.entry(member).or_default();
        if worker.leases.is_empty() {
            (worker.is_private, worker.next_poll) = (false, next_poll);
        }
        worker.is_private |= is_private;
        worker.leases.push((id, number));
        self.state.turns.take(member);
        self.watch_workers(next_poll, cx);
        // Last, because this peer's own subscription may answer at once.
        self.with_mail(cx, |mail, cx| mail.send_copy(to, id, draft, headers, cx));
    }

    pub(super) fn on_job_report(&mut self, who: Public, report: &Report, cx: &mut Cx<'_, P>) {
        let member = (who, report.subscription);
        for (id, outcome) in &report.jobs {
            self.end_lease(member, *id, *outcome, true, cx);
        }
        self.take_back(member, &self.stranded(member), cx);
        let Some(worker) = self.state.jobs.workers.get_mut(&member) else {
            return;
        };
        let was_busy = core::mem::replace(&mut worker.is_busy, !report.is_free);
        worker.silent_at = None;
        if was_busy && report.is_free && !self.wants(member, cx) {
            // It may keep a slot for this publisher, which another needs.
            self.poll(member, cx);
        }
    }

    fn end_lease(
        &mut self,
        member: Member,
        id: Id,
        outcome: Outcome,
        has_arrived: bool,
        cx: &mut Cx<'_, P>,
    ) {
        let jobs = &mut self.state.jobs;
        let leases = jobs.workers.get_mut(&member).map(|it| &mut it.leases);
        let Some(leases) = leases.filter(|_| outcome != Outcome::Held) else {
            return;
        };
        let Some(at) = leases.iter().position(|it| it.0 == id) else {
            return;
        };
        let (_, number) = leases.remove(at);
        if outcome == Outcome::Done {
            return jobs.table.remove(number, cx);
        }
        // The younger jobs of a member that fails have only been waiting there.
        let (is_lost, is_oldest) = (outcome == Outcome::Lost, at == 0);
        jobs.table.update(number, cx, |job| {
            job.lease = None;
            job.deliveries = job.deliveries.saturating_add(is_lost.into());
            job.failures += u32::from(is_lost && is_oldest && has_arrived);
        });
        self.end_if_hopeless(number, cx);
    }

    /// Takes back jobs, the youngest first so that only the oldest counts as failed.
    fn take_back(&mut self, member: Member, leases: &[(Id, u64)], cx: &mut Cx<'_, P>) {
        for &(id, _) in leases.iter().rev() {
            // An outage must not make a dead letter of a job that no member has acknowledged.
            let has_arrived = !self.mail.outbox().is_open(member.0, id);
            let cancel = Command::Cancel { to: member.0, id };
            self.with_mail(cx, |mail, cx| mail.execute(cancel, Headers::default(), cx));
            self.end_lease(member, id, Outcome::Lost, has_arrived, cx);
        }
    }

    /// Removes a waiting job that has expired or failed too often, and returns whether it did.
    fn end_if_hopeless(&mut self, number: u64, cx: &mut Cx<'_, P>) -> bool {
        let date = self.with_mail(cx, |mail, cx| mail.date(cx));
        let (me, job) = (self.mail.identity.key(), self.state.jobs.table.get(number));
        match job {
            Some(job) if job.until <= date => {
                let topic = job.topic.clone();
                self.state.note_missed(Miss::Expired, &topic, 1, cx);
            }
            Some(job)
                if job.failures >= MAX_FAILURES
                    && self.mail.has_room(me, job.length(), cx.config()) =>
            {
                let job = job.clone();
                self.bury(job, cx);
            }
            _ => return false,
        }
        self.state.jobs.table.remove(number, cx);
        true
    }

    fn bury(&mut self, job: Job, cx: &mut Cx<'_, P>) {
        let (me, Job { topic, group, .. }) = (self.mail.identity.key(), &job);
        self.state.warn_missed(Miss::DeadLetter, topic, 1, cx, || {
            format!(
                "workers of the queue group {group:?} have lost a job on {topic:?} {MAX_FAILURES} \
                 times: it is now in this peer's inbox, on the topic {DEAD_LETTERS:?}"
            )
        });
        let headers = Headers {
            original_topic: Some(job.topic),
            rejections: job.failures,
            job: None,
            ..job.headers
        };
        let draft = Draft {
            topic: DEAD_LETTERS.to_owned(),
            body: job.body.bytes(),
            ..Draft::default()
        };
        let id = self.mail.next_copy_id(me, false, cx.rng());
        self.with_mail(cx, |mail, cx| mail.send_copy(me, id, draft, headers, cx));
    }

    pub(super) fn on_jobs_timer(&mut self, cx: &mut Cx<'_, P>) {
        if self.state.jobs.alarm.fire(cx.now()) {
            self.poll_workers(cx);
        }
    }

    /// Takes back the jobs of members that have left or are silent, and polls those that are due.
    pub(super) fn poll_workers(&mut self, cx: &mut Cx<'_, P>) {
        for member in Vec::from_iter(self.state.jobs.workers.keys().copied()) {
            self.take_back(member, &self.forfeited(member, cx), cx);
            let has_left = self.has_left(member);
            let is_wanted = self.wants(member, cx);
            let workers = &mut self.state.jobs.workers;
            let Some(worker) = workers.get(&member) else {
                continue;
            };
            let is_needed = worker.is_busy && is_wanted || worker.is_silent(cx.now());
            if worker.leases.is_empty() && (has_left || !is_needed) {
                workers.remove(&member);
            } else if worker.next_poll <= cx.now() {
                self.poll(member, cx);
            }
        }
        let workers = self.state.jobs.workers.values();
        if let Some(next) = workers.map(|it| it.next_poll).min() {
            self.watch_workers(next, cx);
        }
    }

    /// Returns the leases that a member loses. A silent one keeps those that no other could take,
    /// because it may still be working on them. One that has left and answers accounts for its own:
    /// it may be open again when a copy arrives.
    fn forfeited(&self, member: Member, cx: &Cx<'_, P>) -> Vec<(Id, u64)> {
        let jobs = &self.state.jobs;
        let has_left = self.has_left(member);
        let worker = jobs.workers.get(&member);
        let is_removed = member.0 != self.mail.identity.key() && !self.mail.people.has(member.0);
        let is_gone = is_removed || has_left && self.is_dead(member.0, cx);
        let worker = worker.filter(|it| is_gone || it.is_silent(cx.now()));
        let has_substitute = |job: &Job| {
            self.interests().any(|(who, it)| {
                it.queue.as_ref() == Some(&job.group)
                    && self.is_working(who, it, cx)
                    && self.may_take(who, it, job, cx)
            })
        };
        let leases = worker.into_iter().flat_map(|it| &it.leases).copied();
        (leases.filter(|it| has_left || jobs.table.get(it.1).is_some_and(has_substitute))).collect()
    }

    /// Returns the leases of a member that has left and answers, whose copies it has not
    /// acknowledged. They have found no path, or no room in its inbox.
    fn stranded(&self, member: Member) -> Vec<(Id, u64)> {
        let worker = self.state.jobs.workers.get(&member);
        let leases = worker
            .filter(|_| self.has_left(member))
            .into_iter()
            .flat_map(|it| &it.leases);
        (leases
            .filter(|it| self.mail.outbox().is_open(member.0, it.0))
            .copied())
        .collect()
    }

    fn has_left(&self, member: Member) -> bool {
        self.interest_of(member).is_none_or(|it| !it.is_open)
    }

    fn wants(&self, member: Member, cx: &Cx<'_, P>) -> bool {
        let interest = self.interest_of(member);
        interest.is_some_and(|it| self.job_for(member.0, it, cx).is_some())
    }

    fn poll(&mut self, member @ (to, subscription): Member, cx: &mut Cx<'_, P>) {
        let (now, timeout) = (cx.now(), self.mail.exchange_timeout(to, cx.config()));
        let is_wanted = self.wants(member, cx);
        let Some(worker) = self.state.jobs.workers.get_mut(&member) else {
            return;
        };
        worker.next_poll = now
            + if worker.is_silent(now) {
                SILENT_POLL
            } else {
                timeout
            };
        worker.silent_at.get_or_insert(now + timeout + SILENCE);
        // A copy that is still on its way would be reported as lost.
        let arrived = (worker.leases.iter()).filter(|it| !self.mail.outbox().is_open(to, it.0));
        let poll = Report {
            subscription,
            is_poll: true,
            is_free: !is_wanted,
            jobs: arrived.map(|it| (it.0, Outcome::Held)).collect(),
        };
        let is_private = worker.is_private;
        self.send_report(to, &poll, is_private, cx);
    }

    /// Polls a contact's members at once, because it may be back.
    pub(super) fn hurry_workers(&mut self, who: Public, cx: &mut Cx<'_, P>) {
        let theirs = (who, 0)..=(who, u64::MAX);
        for (_, worker) in self.state.jobs.workers.range_mut(theirs) {
            worker.next_poll = cx.now();
        }
        self.poll_workers(cx);
    }

    fn watch_workers(&mut self, at: Time, cx: &mut Cx<'_, P>) {
        self.state.jobs.alarm.set(at, P::timer(Timer::Jobs), cx);
    }
}
