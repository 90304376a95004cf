//! The reports of workers, the polls that ask for them, and the end of a lease.
//!
//! An unanswered poll does not show which end is cut off. A worker's silence therefore counts only
//! while it is *witnessed*: while workers on other peers answer. Idle ones are polled for that.
//! After an outage of the publisher, workers redial with a backoff that has grown with the outage,
//! so the first to return does not condemn the others until that is over. A restart and a
//! suspension are outages too.

use core::time::Duration;

use peerglass_core::{Cx, Time};

use super::Jobs;
use super::job::Job;
use super::workers::{Held, Recalled, Silence};
use crate::headers::Headers;
use crate::keys::Public;
use crate::parcel::{Id, Refusal};
use crate::subscriptions::exchange::Link;
use crate::subscriptions::report::{MAX_PREFETCH, Outcome, Report};
use crate::subscriptions::wire::Member;
use crate::subscriptions::{Host, Layer, Timer};
use crate::talk::{Command, State};

/// How long after its timeout an unanswered poll makes a member silent, and how much of that
/// silence must be witnessed before it loses its jobs.
const SILENCE: Duration = Duration::from_secs(10);
/// The interval between the polls of a silent member, unless its jobs are about to move.
const SILENT_POLL: Duration = Duration::from_secs(30);
/// The longest backoff with which a transport redials.
const REDIAL: Duration = Duration::from_secs(60);
/// The silence after which the publisher's own worker takes over, although that is no witness.
const UNWITNESSED: Duration = Duration::from_secs(300);
/// How many idle workers are polled as witnesses at a time.
const WITNESSES: usize = 3;
/// The shortest interval between those polls, which is below any timeout. A round that begins
/// sooner after one could have no witness.
const WITNESS_PAUSE: Duration = Duration::from_secs(1);
/// A worker must not be able to keep the publisher busy with one job.
const MIN_DELAY: Duration = Duration::from_millis(1);

impl Jobs {
    /// Gives workers the time to reconnect after an outage of this peer.
    pub(super) fn recover_from(&mut self, outage: Duration, now: Time) {
        let until = now + outage.min(REDIAL) + SILENCE;
        self.recovering_until = self.recovering_until.max(until);
    }
}

impl<P: Host> Layer<'_, P> {
    pub(in crate::subscriptions) fn on_job_report(
        &mut self,
        who: Public,
        report: &Report,
        cx: &mut Cx<'_, P>,
    ) {
        let member = (who, report.subscription);
        self.note_witness(who, cx);
        for (id, outcome) in &report.jobs {
            self.on_outcome(member, *id, *outcome, cx);
        }
        self.take_back(member, &self.stranded(member), cx);
        let Some(worker) = self.state.jobs.workers.get_mut(member) else {
            return;
        };
        let was_busy = core::mem::replace(&mut worker.is_busy, !report.is_free);
        let was_silent = worker.is_silent(cx.now());
        worker.silence = None;
        self.relist(member);
        if was_busy && report.is_free && !self.wants(member, cx) {
            // It may keep a slot for this publisher, which another needs.
            self.poll(member, cx);
        } else if was_silent {
            self.schedule_poll(member, self.mail.exchange_timeout(who, cx.config()), cx);
        }
    }

    fn on_outcome(&mut self, member: Member, id: Id, outcome: Outcome, cx: &mut Cx<'_, P>) {
        let jobs = &mut self.state.jobs;
        let Some(worker) = jobs.workers.get_mut(member) else {
            return;
        };
        if matches!(outcome, Outcome::Held | Outcome::Running) {
            if let Some(held) = worker.leases.iter_mut().find(|it| it.id == id) {
                held.is_begun |= outcome == Outcome::Running;
            }
        } else if let Some(at) = worker.recalled.iter().position(|it| it.id == id) {
            let recalled = worker.recalled.remove(at);
            match outcome {
                Outcome::Done => jobs.table.remove_unleased(recalled.number, cx),
                Outcome::Failed if !recalled.is_blamed => {
                    jobs.table.add_failure(recalled.number, cx);
                }
                _ => {}
            }
        } else if worker.leases.iter().any(|it| it.id == id) {
            self.end_lease(member, id, outcome, true, cx);
            // Its acknowledgement is lost, and the worker may exit before it is asked again.
            let has_arrived = matches!(outcome, Outcome::Done | Outcome::Rejected(_));
            if has_arrived && self.mail.outbox().is_open(member.0, id) {
                self.cancel_copy(member.0, id, cx);
            }
        }
    }

    fn cancel_copy(&mut self, to: Public, id: Id, cx: &mut Cx<'_, P>) {
        let cancel = Command::Cancel { to, id };
        self.with_mail(cx, |mail, cx| mail.execute(cancel, Headers::default(), cx));
    }

    /// Returns whether the lease counts against its job.
    fn end_lease(
        &mut self,
        member: Member,
        id: Id,
        outcome: Outcome,
        has_arrived: bool,
        cx: &mut Cx<'_, P>,
    ) -> bool {
        let date = self.date(cx);
        let jobs = &mut self.state.jobs;
        let ended = jobs.workers.get_mut(member).and_then(|worker| {
            let at = worker.leases.iter().position(|it| it.id == id)?;
            let held = worker.leases.remove(at);
            Some((held, at == 0, jobs.table.release(held.number)?))
        });
        let Some((held, is_oldest, job)) = ended else {
            return false;
        };
        self.relist(member);
        if outcome == Outcome::Done {
            self.state.jobs.table.remove(held.number, &job, cx);
            return false;
        }
        let is_failure = outcome == Outcome::Failed
            || outcome == Outcome::Lost && self.is_to_blame(member, held, is_oldest && has_arrived);
        let mut attempts = self.state.jobs.table.attempts(held.number);
        attempts.failures = attempts.failures.saturating_add(is_failure.into());
        match outcome {
            Outcome::Lost | Outcome::Failed => {
                attempts.deliveries = attempts.deliveries.saturating_add(1);
                attempts.renewed_until = Time::ZERO;
            }
            Outcome::Rejected(delay) => {
                attempts.rejections = attempts.rejections.saturating_add(1);
                attempts.not_before = date + delay.min(cx.config().longest_life).max(MIN_DELAY);
                // The worker's policy decides how its retries end, as for any other message.
                attempts.renewed_until = attempts.not_before + cx.config().life;
            }
            _ => {}
        }
        if attempts.expiry(&job) <= date {
            self.expire(held.number, &job, cx);
            return false;
        }
        let state = &mut *self.state;
        (state.jobs.table).requeue(held.number, &job, attempts, &state.index, cx);
        state.jobs.set_ready(&job.group);
        self.watch_jobs(date, cx);
        if is_failure {
            self.bury_failed(cx);
        }
        is_failure
    }

    /// Returns whether a job that its worker cannot account for has had an attempt.
    fn is_to_blame(&self, member: Member, held: Held, is_oldest: bool) -> bool {
        // One that is too long for its workers would otherwise circle until it expires.
        let copy = self.mail.outbox().by_id(member.0, held.id);
        let is_too_long = copy.is_some_and(|it| it.state == State::Refused(Refusal::TooLong));
        // A worker up to 0.1.3 does not say what it has read, so its oldest job is the best guess.
        let is_guessed = self.interest_of(member).is_some_and(|it| !it.reports_begun);
        held.is_begun || is_too_long || is_guessed && is_oldest
    }

    /// Takes back jobs, the youngest first so that only one of them is the oldest.
    fn take_back(&mut self, member @ (to, _): Member, leases: &[Held], cx: &mut Cx<'_, P>) {
        for &Held { id, number, .. } in leases.iter().rev() {
            let has_arrived = !self.mail.outbox().is_open(to, id);
            self.cancel_copy(to, id, cx);
            let is_blamed = self.end_lease(member, id, Outcome::Lost, has_arrived, cx);
            if let Some(worker) = self.state.jobs.workers.get_mut(member)
                && worker.recalled.len() < MAX_PREFETCH as usize
            {
                worker.recalled.push(Recalled {
                    id,
                    number,
                    is_blamed,
                });
            }
        }
    }

    /// Notes that this peer's own network works, if the contact that was heard has a worker.
    fn note_witness(&mut self, who: Public, cx: &mut Cx<'_, P>) {
        if !self.state.links.get(who).is_some_and(Link::has_worker) {
            return;
        }
        let (now, jobs) = (cx.now(), &mut self.state.jobs);
        // One that was not polled has no silence of its own by which to measure the outage.
        let was_unreachable = core::mem::take(&mut jobs.unreachable).contains(&who);
        let others = jobs.unwitnessed.iter().filter(|_| was_unreachable);
        let others = others.filter_map(|member| jobs.workers.get(*member));
        let workers = jobs.workers.active_of(who).map(|it| it.1).chain(others);
        let silences = workers.filter_map(|worker| worker.silence);
        let outages = silences.filter(|it| it.silent_at <= now && jobs.heard < it.silent_at);
        if let Some(outage) = outages.map(|it| now.since(it.since.max(jobs.heard))).max() {
            jobs.recover_from(outage, now);
        }
        jobs.heard = now;
        for member in core::mem::take(&mut jobs.unwitnessed) {
            if member.0 != who {
                self.schedule_poll(member, WITNESS_PAUSE, cx);
            }
        }
    }

    /// Polls a contact's members at once, because it may be back or have another list.
    pub(in crate::subscriptions) fn hurry_workers(&mut self, who: Public, cx: &mut Cx<'_, P>) {
        self.note_witness(who, cx);
        let theirs = self.state.jobs.workers.active_of(who).map(|it| it.0);
        for member in Vec::from_iter(theirs) {
            self.state.jobs.workers.schedule(member, cx.now());
        }
        self.poll_workers(cx);
    }

    /// Checks all active workers.
    pub(in crate::subscriptions) fn poll_workers(&mut self, cx: &mut Cx<'_, P>) {
        self.check_workers(self.state.jobs.workers.active(), cx);
    }

    /// Takes back the jobs of members that have left or are silent, and polls those that are due.
    pub(super) fn check_workers(&mut self, members: Vec<Member>, cx: &mut Cx<'_, P>) {
        // A poll that is far overdue shows that this process was suspended.
        let lateness = self
            .state
            .jobs
            .workers
            .next_poll()
            .map(|at| cx.now().since(at));
        if let Some(outage) = lateness.filter(|it| *it > SILENCE) {
            self.state.jobs.recover_from(outage, cx.now());
        }
        for member in members {
            self.refresh_index();
            let is_due = self.state.jobs.workers.is_due(member, cx.now());
            let is_witnessed = is_due && self.end_round(member, cx);
            let forfeited = self.forfeited(member, cx);
            self.take_back(member, &forfeited, cx);
            let Jobs { workers, table, .. } = &mut self.state.jobs;
            if let Some(worker) = workers.get_mut(member) {
                worker.recalled.retain(|it| table.was_leased(it.number));
            }
            let Some(worker) = self.state.jobs.workers.get(member) else {
                continue;
            };
            // The silence of one without jobs serves only to keep new ones from it. An absent one
            // gets none anyway, and silence on a private path says nothing about plain jobs.
            let is_absent = worker.silence.is_some() && !self.is_reachable(member, false, cx);
            let is_excused = is_absent || worker.is_private && worker.is_silent(cx.now());
            let is_needed = worker.silence.is_some() && !is_excused
                || !worker.recalled.is_empty()
                || worker.is_busy && self.wants(member, cx);
            if worker.leases.is_empty() && (!is_needed || self.has_left(member)) {
                if is_absent && !self.has_left(member) {
                    self.state.jobs.unreachable.insert(member.0);
                }
                self.state.jobs.workers.deactivate(member);
                self.relist(member);
            } else if is_due {
                let is_in_doubt = worker.silence.is_some()
                    && !worker.leases.is_empty()
                    && !self.is_lost(member, cx.now());
                let is_private = worker.is_private;
                if worker.is_silent(cx.now()) && !(is_in_doubt && is_witnessed) {
                    self.poll_with_pause(member, SILENT_POLL, cx);
                } else {
                    self.poll(member, cx);
                }
                if is_in_doubt {
                    self.poll_witnesses(member.0, is_private, cx);
                }
            }
        }
        let jobs = &mut self.state.jobs;
        if let Some(next) = jobs.workers.next_poll() {
            jobs.alarm.set(next, P::timer(Timer::Jobs), cx);
        }
    }

    /// Counts the time since an unanswered poll if it was witnessed, and returns whether it was.
    fn end_round(&mut self, member: Member, cx: &Cx<'_, P>) -> bool {
        let timeout = self.mail.exchange_timeout(member.0, cx.config());
        let jobs = &mut self.state.jobs;
        let Some(silence) = (jobs.workers.get_mut(member)).and_then(|it| it.silence.as_mut())
        else {
            return false;
        };
        let is_witnessed = silence.polled < jobs.heard;
        if is_witnessed {
            // A longer round was a pause, or this process was suspended.
            silence.witnessed += cx.now().since(silence.polled).min(timeout);
        } else if silence.silent_at <= cx.now() {
            jobs.unwitnessed.insert(member);
        }
        is_witnessed
    }

    /// Returns whether a member is silent, and this peer's own network is not the reason.
    fn is_lost(&self, member: Member, now: Time) -> bool {
        let jobs = &self.state.jobs;
        let silence = jobs.workers.get(member).and_then(|it| it.silence);
        silence.is_some_and(|it| it.silent_at <= now && it.witnessed >= SILENCE)
            && jobs.recovering_until <= now
    }

    /// Polls a few workers on other peers than `suspect`. Those that owe an answer are being polled
    /// already.
    fn poll_witnesses(&mut self, suspect: Public, is_private: bool, cx: &mut Cx<'_, P>) {
        let (me, jobs) = (self.mail.identity.key(), &self.state.jobs);
        if cx.now() < jobs.next_witnesses {
            return;
        }
        let mut unreachable = Vec::new();
        let is_candidate = |member: &Member| {
            if [me, suspect].contains(&member.0) || self.has_left(*member) {
                return false;
            }
            if !self.is_reachable(*member, false, cx) {
                unreachable.push(member.0);
                return false;
            }
            // A private job must cause no frame on a plain carrier.
            let may_poll = jobs.workers.get(*member).is_none_or(|it| {
                it.silence.is_none() && (!is_private || it.is_private || it.leases.is_empty())
            });
            may_poll && self.is_reachable(*member, is_private, cx)
        };
        let members = self.state.index.workers().flat_map(|pool| &pool.members);
        let witnesses = Vec::from_iter(members.copied().filter(is_candidate).take(WITNESSES));
        self.state.jobs.next_witnesses = cx.now() + WITNESS_PAUSE;
        self.state.jobs.unreachable.extend(unreachable);
        for member in witnesses {
            let worker = self.state.jobs.workers.activate(member);
            if worker.leases.is_empty() {
                worker.is_private = is_private;
            }
            self.poll(member, cx);
        }
    }

    /// Returns the leases that a member loses. A silent one keeps those that no other could take,
    /// because it may still be working on them, until they expire. One that has left and answers
    /// accounts for its own: it may be open again when a copy arrives.
    fn forfeited(&mut self, member @ (who, _): Member, cx: &mut Cx<'_, P>) -> Vec<Held> {
        let (now, me, date) = (cx.now(), self.mail.identity.key(), self.date(cx));
        let Some(worker) = self.state.jobs.workers.get(member) else {
            return Vec::new();
        };
        let is_removed = who != me && !self.mail.people.has(who);
        let is_silent = worker.is_silent(now);
        if is_removed || self.has_left(member) && (is_silent || self.is_dead(who, cx)) {
            return worker.leases.clone();
        }
        let is_lost = self.is_lost(member, now);
        let is_overdue = worker
            .silence
            .is_some_and(|it| it.since + UNWITNESSED <= now);
        let may_replace = |other: &&Member| is_lost || is_overdue && other.0 == me;
        let table = &self.state.jobs.table;
        let is_forfeited = |number, job: &Job| {
            let pools = self.state.index.workers_for(&job.group, &job.topic);
            let mut others = pools.flat_map(|pool| &pool.members).filter(may_replace);
            table.attempts(number).expiry(job) <= date
                || others.any(|it| self.may_take(*it, (job.is_public, job.is_private), cx))
        };
        let is_forfeited = |number| {
            table
                .leased(number)
                .is_some_and(|it| is_forfeited(number, it))
        };
        let leases = worker.leases.iter().filter(|_| is_silent).copied();
        leases.filter(|held| is_forfeited(held.number)).collect()
    }

    /// Returns the leases of a member that has left and answers, whose copies it has not
    /// acknowledged. They have found no path, or no room in its inbox.
    fn stranded(&self, member: Member) -> Vec<Held> {
        let worker = self.state.jobs.workers.get(member);
        let worker = worker.filter(|_| self.has_left(member));
        let leases = worker.into_iter().flat_map(|it| &it.leases).copied();
        (leases.filter(|held| self.mail.outbox().is_open(member.0, held.id))).collect()
    }

    fn is_reachable(&self, member: Member, is_private: bool, cx: &Cx<'_, P>) -> bool {
        let interest = self.interest_of(member);
        interest.is_some_and(|it| self.is_present(member.0, it, is_private, cx))
    }

    fn has_left(&self, member: Member) -> bool {
        self.interest_of(member).is_none_or(|it| !it.is_open)
    }

    fn poll(&mut self, member: Member, cx: &mut Cx<'_, P>) {
        self.poll_with_pause(
            member,
            self.mail.exchange_timeout(member.0, cx.config()),
            cx,
        );
    }

    /// Polls a member, and schedules the next poll after `pause`.
    fn poll_with_pause(&mut self, member: Member, pause: Duration, cx: &mut Cx<'_, P>) {
        let ((to, subscription), now) = (member, cx.now());
        let timeout = self.mail.exchange_timeout(to, cx.config());
        let is_wanted = self.wants(member, cx);
        let Some(worker) = self.state.jobs.workers.get_mut(member) else {
            return;
        };
        let first = Silence {
            since: now,
            polled: now,
            silent_at: now + timeout + SILENCE,
            witnessed: Duration::ZERO,
        };
        worker.silence.get_or_insert(first).polled = now;
        // A copy that is still on its way would be reported as lost.
        let leased = worker.leases.iter().map(|it| it.id);
        let arrived = leased.filter(|id| !self.mail.outbox().is_open(to, *id));
        let recalled = worker.recalled.iter().map(|it| it.id);
        let named = arrived.chain(recalled).take(MAX_PREFETCH as usize);
        let poll = Report {
            subscription,
            is_poll: true,
            is_free: !is_wanted,
            jobs: named.map(|id| (id, Outcome::Held)).collect(),
        };
        let is_private = worker.is_private;
        self.schedule_poll(member, pause, cx);
        self.send_report(to, &poll, is_private, cx);
    }

    pub(super) fn schedule_poll(&mut self, member: Member, delay: Duration, cx: &mut Cx<'_, P>) {
        let (jobs, at) = (&mut self.state.jobs, cx.now() + delay);
        jobs.workers.schedule(member, at);
        jobs.alarm.set(at, P::timer(Timer::Jobs), cx);
    }
}
