//! Work queues, at the publisher: a job waits here until a member has a free slot.
//!
//! ```text
//!   publish ──▶ waiting ──a member is free──▶ leased ──it has accepted──▶ removed
//!                ▲   ▲                         │  │
//!                │   └─ it is busy, has left, ─┤  └── lost too often ──▶ a dead letter
//!                │      or stays silent        │
//!                └──── delayed ◀── rejected ───┘
//! ```
//!
//! A lease is a copy, which the delivery layer takes to the member's inbox. The job itself stays on
//! this disk. A member reports when it has finished, and the publisher polls those that hold a job,
//! which repairs lost reports and notices silence. Whatever a member cannot account for is
//! delivered again, so delivery is at least once. `slots` is the member's side.
//!
//! A *witness* is a worker on another peer, whose answers show that the publisher's own network
//! works.
//!
//! A *member*, or worker, is one subscription to a work queue: a (peer key, subscription id) pair.
//! Its *interest* is the publisher's record of that subscription. A *group* is the queue group that
//! shares the jobs, and a *pool* is a set of its workers with one topic pattern. A *lane* queues
//! the jobs with the same priority and eligible workers. A lease is *revoked* if the publisher
//! ended it without a report, as when the worker was silent; the worker may still report its
//! outcome.
//!
//! | module | contents |
//! |---|---|
//! | `job`, `queue`, `table` | a job's rows; the order of a group's jobs; all jobs |
//! | `workers` | the leases and the silence of each worker, and which ones are free |
//! | `dispatch` | leasing jobs to free workers |
//! | `leases` | the end of a lease |
//! | `polling` | polls, and what their silence proves |

mod dispatch;
mod job;
mod leases;
mod polling;
mod queue;
mod table;
mod workers;

use core::time::Duration;
use std::collections::BTreeSet;
use std::sync::Arc;

use bytes::Bytes;
use peerglass_core::internal::Alarm;
use peerglass_core::{Cx, Protocol, Time};

use self::job::{Job, MAX_FAILURES};
pub(crate) use self::table::JOB_ROWS;
use self::table::Table;
use self::workers::{ActiveLease, Workers};
use super::drops::DropReason;
use super::{Host, Layer, Member, Publish, Timer};
use crate::config::Config;
use crate::envelope::Id;
use crate::headers::Headers;
use crate::interface::Draft;
use crate::keys::PublicKey;
use crate::mail::admission::fits_share;
use crate::paging::{Rows, StartupState};
use crate::sample::Sample;

/// The topic of dead letters in the publisher's inbox.
const DEAD_LETTERS: &str = "peerglass.dead";
/// The row of [`Jobs::clock_offset`], in nanoseconds.
const LAG: &str = "job-lag";

/// The work queues of a publisher.
#[derive(Clone, Debug, Default)]
pub(super) struct Jobs {
    table: Table,
    /// The offset by which the dates of jobs lag those of delivery: the sum of the clock's steps. A
    /// step therefore rewrites no job.
    clock_offset: Duration,
    workers: Workers,
    /// The groups that may have both a waiting job and a free worker.
    ready: BTreeSet<String>,
    /// The time of the next check of the absent workers.
    next_recheck: Time,
    /// The time when a worker on another peer last responded.
    last_response: Time,
    /// The silent workers whose last poll has failed while no other responded either.
    unwitnessed: BTreeSet<Member>,
    /// The peers whose workers could not be polled as witnesses, since any remote worker last
    /// responded.
    unreachable: BTreeSet<PublicKey>,
    /// The earliest time to poll other workers as witnesses.
    next_witnesses: Time,
    /// The end of the period in which workers may still be reconnecting after this peer's outage.
    recovering_until: Time,
    alarm: Alarm,
}

impl Jobs {
    pub(super) fn sample(&self, samples: &mut Vec<Sample>) {
        self.table.sample(samples);
    }

    pub(super) const fn len(&self) -> usize {
        self.table.len()
    }

    pub(super) fn count(&self, group: &str) -> usize {
        self.table.queue(group).map_or(0, |queue| queue.count)
    }

    pub(super) const fn resident_bytes(&self) -> usize {
        self.table.resident_bytes()
    }

    pub(super) fn page_out(&mut self, rows: &Arc<dyn Rows>) {
        self.table.page_out(rows);
    }

    /// Returns whether a group has room for a job, beside `earlier` ones of the same publication.
    /// Groups share the limits as contacts share the outbox, so that a group whose workers are
    /// offline does not block the others.
    pub(super) fn has_room(
        &self,
        group: &str,
        is_present: bool,
        length: usize,
        earlier: usize,
        config: &Config,
    ) -> bool {
        let table = &self.table;
        let added = earlier + 1;
        let count = self.count(group) + 1;
        let bytes = table.queue(group).map_or(0, |queue| queue.bytes) + length;
        let groups = table.groups() + usize::from(count == 1);
        let fits = |own, all, limit| all <= limit || fits_share(own, all, limit, groups);
        let has_share = fits(count, table.len() + added, config.all)
            && fits(bytes, table.bytes() + added * length, config.room);
        // `each` limits the jobs of one group, `all` those of all groups, and `room` their bytes.
        count <= config.each.min(config.all)
            && bytes <= config.room
            && (has_share || count == 1 && is_present)
    }

    /// Moves the dates of all jobs, because the clock was set forward.
    pub(super) fn postpone(&mut self, delay: Duration, cx: &mut Cx<'_, impl Protocol>) {
        self.clock_offset += delay;
        cx.save(
            LAG,
            (Time::ZERO + self.clock_offset).as_nanos().to_be_bytes(),
        );
    }

    /// Marks a group for the next dispatch, if it has jobs.
    fn set_ready(&mut self, group: &str) {
        if self.table.queue(group).is_some() && !self.ready.contains(group) {
            self.ready.insert(group.to_owned());
        }
    }
}

impl<P: Host> Layer<'_, P> {
    pub(crate) fn restore_jobs(&mut self, startup: StartupState<'_>, now: Time) {
        self.refresh_index();
        let jobs = &mut self.state.jobs;
        jobs.table = Table::restore(startup, &self.state.index);
        let clock_offset = startup.saved.get(LAG).and_then(|row| row.try_into().ok());
        jobs.clock_offset = Duration::from_nanos(clock_offset.map_or(0, u64::from_be_bytes));
        for (number, job, lease) in jobs.table.leases() {
            jobs.workers
                .activate(lease.member)
                .leases
                .push(ActiveLease {
                    id: lease.id,
                    number,
                    is_begun: false,
                    is_private: job.is_private,
                    unresponsive_at: None,
                });
            jobs.workers.schedule(lease.member, now);
        }
        if jobs.workers.next_poll().is_some() {
            // The length of the downtime is unknown, so assume that the workers' redial backoff has
            // reached its maximum.
            jobs.recover_from(Duration::MAX, now);
        }
        self.rebuild_free_list();
    }

    /// Saves a job. `key` is the id that its idempotency key gives it.
    pub(super) fn add_job(
        &mut self,
        group: &str,
        key: Option<Id>,
        publish: &Publish,
        cx: &mut Cx<'_, P>,
    ) {
        let date = self.date(cx);
        let mut job = Job {
            group: group.to_owned(),
            topic: publish.draft.topic.clone(),
            length: publish.draft.length(),
            headers: publish.headers.clone(),
            is_public: publish.is_public,
            is_private: publish.draft.is_private,
            until: date + cx.config().life_of(publish.draft.life),
        };
        if let Some(key) = key {
            let until = job.until + self.state.jobs.clock_offset;
            self.with_mail(cx, |mail, cx| mail.remember_key(key, until, cx));
        }
        job.headers.job = Some(key.unwrap_or_else(|| Id::draw(cx.rng())));
        let state = &mut *self.state;
        (state.jobs.table).add(&job, &publish.draft.body, &state.index, cx);
        state.jobs.set_ready(group);
        self.watch_jobs(date, cx);
    }

    /// Does the periodic work, which retries the dead letters that had no room.
    pub(super) fn maintain_jobs(&mut self, cx: &mut Cx<'_, P>) {
        self.dead_letter_failed(cx);
        self.recheck_absent();
        self.poll_workers(cx);
        self.take_due_jobs(cx);
    }

    pub(super) fn on_jobs_timer(&mut self, cx: &mut Cx<'_, P>) {
        if self.state.jobs.alarm.fire(cx.now()) {
            self.check_workers(self.state.jobs.workers.due(cx.now()), cx);
            self.take_due_jobs(cx);
            let state = &mut *self.state;
            if let Some(group) = state.jobs.table.resume_sorting(&state.index) {
                state.jobs.set_ready(&group);
            }
        }
    }

    /// Requeues the rejected jobs whose delay is over, and removes the waiting ones that expired.
    fn take_due_jobs(&mut self, cx: &mut Cx<'_, P>) {
        if self.state.jobs.len() == 0 {
            return;
        }
        let date = self.date(cx);
        for number in self.state.jobs.table.take_due(date) {
            if let Some((job, _)) = self.state.jobs.table.load(number)
                && !self.end_if_expired(number, &job, date, cx)
            {
                let state = &mut *self.state;
                state.jobs.table.enqueue(number, &job, &state.index);
                state.jobs.set_ready(&job.group);
            }
        }
        self.watch_jobs(date, cx);
    }

    /// Sets the timer for the next delay or expiry. A distant one is left to later maintenance,
    /// because each poll until then would set another timer for it.
    fn watch_jobs(&mut self, date: Time, cx: &mut Cx<'_, P>) {
        let jobs = &mut self.state.jobs;
        let delay = jobs.table.next_due().map(|due| due.since(date));
        if let Some(delay) = delay.filter(|delay| *delay <= cx.config().announce) {
            jobs.alarm.set(cx.now() + delay, P::timer(Timer::Jobs), cx);
        }
    }

    /// Removes a dequeued job if it has expired, and returns whether it has.
    fn end_if_expired(&mut self, number: u64, job: &Job, date: Time, cx: &mut Cx<'_, P>) -> bool {
        let has_expired = self.state.jobs.table.attempts(number).expiry(job) <= date;
        if has_expired {
            self.expire(number, job, cx);
        }
        has_expired
    }

    fn expire(&mut self, number: u64, job: &Job, cx: &mut Cx<'_, P>) {
        self.state.jobs.table.remove(number, job, cx);
        self.state
            .note_dropped(DropReason::Expired, &job.topic, 1, cx);
    }

    /// Makes dead letters of the jobs that have failed too often, as far as the inbox has room.
    fn dead_letter_failed(&mut self, cx: &mut Cx<'_, P>) {
        for number in self.state.jobs.table.take_failed() {
            let me = self.mail.identity.key();
            let date = self.date(cx);
            let Some((job, body)) = self.state.jobs.table.load(number) else {
                return;
            };
            if self.mail.has_room(me, job.length, cx.config()) {
                self.dead_letter(number, job, body, cx);
            } else if !self.end_if_expired(number, &job, date, cx) {
                let state = &mut *self.state;
                state.jobs.table.place(number, &job, &state.index);
            }
        }
    }

    fn dead_letter(&mut self, number: u64, job: Job, body: Bytes, cx: &mut Cx<'_, P>) {
        let failures = self.state.jobs.table.attempts(number).failures;
        self.state.jobs.table.remove(number, &job, cx);
        let me = self.mail.identity.key();
        let Job { topic, group, .. } = &job;
        self.state.warn_dropped(DropReason::DeadLetter, topic, 1, cx, || {
            format!(
                "workers of the queue group {group:?} have lost a job on {topic:?} {MAX_FAILURES} \
                 times: it is now in this peer's inbox, on the topic {DEAD_LETTERS:?}"
            )
        });
        let headers = Headers {
            original_topic: Some(job.topic),
            rejections: failures,
            job: None,
            ..job.headers
        };
        let draft = Draft {
            topic: DEAD_LETTERS.to_owned(),
            body,
            ..Draft::default()
        };
        let id = self.mail.next_copy_id(me, false, cx.rng());
        self.with_mail(cx, |mail, cx| mail.send_copy(me, id, draft, headers, cx));
    }

    /// Returns the current time on the scale of the dates of jobs.
    fn date(&mut self, cx: &mut Cx<'_, P>) -> Time {
        self.with_mail(cx, |mail, cx| mail.date(cx)) - self.state.jobs.clock_offset
    }
}
