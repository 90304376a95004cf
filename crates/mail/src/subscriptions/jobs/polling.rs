//! Polling workers for their reports, and detecting failed workers.
//!
//! An unanswered poll does not show which end is cut off. A worker's silence therefore counts only
//! while it is *witnessed*: while workers on other peers answer. Idle workers are polled to serve
//! as witnesses. After an outage of the publisher, workers redial with a backoff that has grown
//! with the outage, so until that backoff is over, one worker's return does not mark the others as
//! lost. A restart and a suspension are outages too.

use core::time::Duration;

use peerglass_core::{Cx, Time};

use super::Jobs;
use super::workers::Silence;
use crate::keys::PublicKey;
use crate::subscriptions::exchange::Exchange;
use crate::subscriptions::report::{MAX_PREFETCH, Outcome, Report};
use crate::subscriptions::wire::Member;
use crate::subscriptions::{Host, Layer, Timer};

/// The grace period after a poll's timeout, after which a member counts as silent. This much of the
/// silence must also be witnessed before the member loses its jobs.
const SILENCE_GRACE: Duration = Duration::from_secs(10);
/// The interval between the polls of a silent member, unless its jobs are about to be reassigned.
const SILENT_POLL_INTERVAL: Duration = Duration::from_secs(30);
/// The longest backoff with which a transport redials.
const MAX_REDIAL_BACKOFF: Duration = Duration::from_secs(60);
/// The number of idle workers that are polled as witnesses at a time.
const WITNESSES: usize = 3;
/// The shortest interval between those polls, which is below any timeout. A polling round that
/// begins within this interval might have no witness.
const WITNESS_INTERVAL: Duration = Duration::from_secs(1);

impl Jobs {
    /// Gives workers the time to reconnect after an outage of this peer.
    pub(super) fn recover_from(&mut self, outage: Duration, now: Time) {
        let until = now + outage.min(MAX_REDIAL_BACKOFF) + SILENCE_GRACE;
        self.recovering_until = self.recovering_until.max(until);
    }
}

impl<P: Host> Layer<'_, P> {
    pub(in crate::subscriptions) fn on_job_report(
        &mut self,
        peer: PublicKey,
        report: &Report,
        cx: &mut Cx<'_, P>,
    ) {
        let member = (peer, report.subscription);
        self.note_witness(peer, cx);
        self.on_outcomes(member, &report.jobs, cx);
        let Some(worker) = self.state.jobs.workers.get_mut(member) else {
            return;
        };
        let was_busy = core::mem::replace(&mut worker.is_busy, !report.is_free);
        let was_silent = worker.is_silent(cx.now());
        worker.silence = None;
        self.update_free_list(member);
        if was_busy && report.is_free && !self.has_job_for(member, cx) {
            // The worker may have reserved a slot for this publisher, which has no job for it. The
            // poll says so, which frees the slot for other publishers.
            self.poll(member, cx);
        } else if was_silent {
            self.schedule_poll(member, self.mail.exchange_timeout(peer, cx.config()), cx);
        }
    }

    /// Notes that this peer's own network works, if the contact that has just responded has a
    /// worker.
    fn note_witness(&mut self, peer: PublicKey, cx: &mut Cx<'_, P>) {
        if !self
            .state
            .exchanges
            .get(peer)
            .is_some_and(Exchange::has_worker)
        {
            return;
        }
        let now = cx.now();
        let jobs = &mut self.state.jobs;
        // If the contact's workers were not polled, measure the outage by the silence of the
        // others.
        let was_unreachable = core::mem::take(&mut jobs.unreachable).contains(&peer);
        let others = jobs.unwitnessed.iter().filter(|_| was_unreachable);
        let others = others.filter_map(|member| jobs.workers.get(*member));
        let workers = jobs.workers.active_of(peer).map(|it| it.1).chain(others);
        let silences = workers.filter_map(|worker| worker.silence);
        let outages = silences
            .filter(|it| it.unresponsive_at <= now && jobs.last_response < it.unresponsive_at);
        if let Some(outage) = outages
            .map(|it| now.since(it.since.max(jobs.last_response)))
            .max()
        {
            jobs.recover_from(outage, now);
        }
        jobs.last_response = now;
        for member in core::mem::take(&mut jobs.unwitnessed) {
            if member.0 != peer {
                self.schedule_poll(member, WITNESS_INTERVAL, cx);
            }
        }
    }

    /// Polls a contact's workers at once, because it may have reconnected or changed its
    /// subscriptions.
    pub(in crate::subscriptions) fn poll_workers_now(
        &mut self,
        peer: PublicKey,
        cx: &mut Cx<'_, P>,
    ) {
        self.note_witness(peer, cx);
        let theirs = self.state.jobs.workers.active_of(peer).map(|it| it.0);
        for member in Vec::from_iter(theirs) {
            self.state.jobs.workers.schedule(member, cx.now());
        }
        self.poll_workers(cx);
    }

    /// Checks all active workers.
    pub(in crate::subscriptions) fn poll_workers(&mut self, cx: &mut Cx<'_, P>) {
        self.check_workers(self.state.jobs.workers.active(), cx);
    }

    /// Reclaims the jobs of members that have left or are silent, and polls those that are due.
    pub(super) fn check_workers(&mut self, members: Vec<Member>, cx: &mut Cx<'_, P>) {
        // A poll that is far overdue shows that this process was suspended.
        let lateness = self
            .state
            .jobs
            .workers
            .next_poll()
            .map(|at| cx.now().since(at));
        if let Some(outage) = lateness.filter(|it| *it > SILENCE_GRACE) {
            self.state.jobs.recover_from(outage, cx.now());
        }
        for member in members {
            self.refresh_index();
            let is_due = self.state.jobs.workers.is_due(member, cx.now());
            let is_witnessed = is_due && self.end_round(member, cx);
            self.revoke_leases(member, cx);
            if !self.retire_if_idle(member, cx) && is_due {
                self.begin_round(member, is_witnessed, cx);
            }
        }
        let jobs = &mut self.state.jobs;
        if let Some(next) = jobs.workers.next_poll() {
            jobs.alarm.set(next, P::timer(Timer::Jobs), cx);
        }
    }

    /// Stops polling a member from which nothing is awaited, and returns whether it did.
    fn retire_if_idle(&mut self, member: Member, cx: &Cx<'_, P>) -> bool {
        let worker = self.state.jobs.workers.get(member);
        let Some(worker) = worker.filter(|it| it.leases.is_empty()) else {
            return false;
        };
        // An idle worker's silence is tracked only to withhold new jobs. An absent worker gets none
        // anyway, and silence on a private path says nothing about plain jobs.
        let is_absent = worker.silence.is_some() && !self.is_reachable(member, false, cx);
        let ignores_silence = is_absent || worker.is_private() && worker.is_silent(cx.now());
        let is_needed = worker.silence.is_some() && !ignores_silence
            || !worker.revoked.is_empty()
            || worker.is_busy && self.has_job_for(member, cx);
        let has_left = self.has_left(member);
        if is_needed && !has_left {
            return false;
        }
        if is_absent && !has_left {
            self.state.jobs.unreachable.insert(member.0);
        }
        self.state.jobs.workers.deactivate(member);
        self.update_free_list(member);
        true
    }

    /// Polls a member, and witnesses too while it is unresponsive and may lose a lease.
    fn begin_round(&mut self, member: Member, was_witnessed: bool, cx: &mut Cx<'_, P>) {
        let Some(worker) = self.state.jobs.workers.get(member) else {
            return;
        };
        let is_in_doubt = worker.silence.is_some()
            && !worker.leases.is_empty()
            && !self.is_lost(member, cx.now());
        let is_private = worker.leases.iter().all(|it| it.is_private);
        if worker.is_silent(cx.now()) && !(is_in_doubt && was_witnessed) {
            self.poll_and_reschedule(member, SILENT_POLL_INTERVAL, cx);
        } else {
            self.poll(member, cx);
        }
        if is_in_doubt {
            self.poll_witnesses(member.0, is_private, cx);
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
        let is_witnessed = silence.last_poll < jobs.last_response;
        if is_witnessed {
            // Count at most one timeout: a round lasts longer only if polling had backed off or
            // this process was suspended.
            silence.witnessed += cx.now().since(silence.last_poll).min(timeout);
        } else if silence.unresponsive_at <= cx.now() {
            jobs.unwitnessed.insert(member);
        }
        is_witnessed
    }

    /// Returns whether a member is silent, and this peer's own network is not the reason.
    pub(super) fn is_lost(&self, member: Member, now: Time) -> bool {
        let jobs = &self.state.jobs;
        let silence = jobs.workers.get(member).and_then(|it| it.silence);
        silence.is_some_and(|it| it.unresponsive_at <= now && it.witnessed >= SILENCE_GRACE)
            && jobs.recovering_until <= now
    }

    /// Polls a few workers on other peers than `suspect`. Skips those with an unanswered poll.
    fn poll_witnesses(&mut self, suspect: PublicKey, is_private: bool, cx: &mut Cx<'_, P>) {
        let me = self.mail.identity.key();
        let jobs = &self.state.jobs;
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
            // A private job must cause no frame on a plain transport.
            let may_poll = jobs.workers.get(*member).is_none_or(|worker| {
                let is_idle = worker.leases.is_empty() && worker.revoked.is_empty();
                worker.silence.is_none() && (!is_private || is_idle || worker.is_private())
            });
            may_poll && self.is_reachable(*member, is_private, cx)
        };
        let members = self.state.index.workers().flat_map(|pool| &pool.members);
        let witnesses = Vec::from_iter(members.copied().filter(is_candidate).take(WITNESSES));
        self.state.jobs.next_witnesses = cx.now() + WITNESS_INTERVAL;
        self.state.jobs.unreachable.extend(unreachable);
        for member in witnesses {
            self.state.jobs.workers.activate(member).was_private = is_private;
            self.poll(member, cx);
        }
    }

    pub(super) fn is_reachable(&self, member: Member, is_private: bool, cx: &Cx<'_, P>) -> bool {
        let interest = self.interest_of(member);
        interest.is_some_and(|it| self.is_present(member.0, it, is_private, cx))
    }

    pub(super) fn has_left(&self, member: Member) -> bool {
        self.interest_of(member).is_none_or(|it| !it.is_open)
    }

    fn poll(&mut self, member: Member, cx: &mut Cx<'_, P>) {
        self.poll_and_reschedule(
            member,
            self.mail.exchange_timeout(member.0, cx.config()),
            cx,
        );
    }

    /// Polls a member, and schedules the next poll after `pause`.
    fn poll_and_reschedule(&mut self, member: Member, pause: Duration, cx: &mut Cx<'_, P>) {
        let (to, subscription) = member;
        let now = cx.now();
        let timeout = self.mail.exchange_timeout(to, cx.config());
        let is_wanted = self.has_job_for(member, cx);
        let Some(worker) = self.state.jobs.workers.get_mut(member) else {
            return;
        };
        let first = Silence {
            since: now,
            last_poll: now,
            unresponsive_at: now + timeout + SILENCE_GRACE,
            witnessed: Duration::ZERO,
        };
        worker.silence.get_or_insert(first).last_poll = now;
        for held in worker.leases.iter_mut().filter(|it| it.is_private) {
            held.unresponsive_at.get_or_insert(first.unresponsive_at);
        }
        let kinds = [false, true].into_iter().zip(worker.polls());
        let polls = kinds.filter(|(_, is_due)| *is_due).map(|(is_private, _)| {
            // A copy that is still in flight would be reported as lost.
            let leased = worker.leases.iter().map(|it| (it.id, it.is_private));
            let arrived = leased.filter(|(id, _)| !self.mail.outbox().is_open(to, *id));
            let revoked = worker.revoked.iter().map(|it| (it.id, it.is_private));
            let named = arrived.chain(revoked).filter(|it| it.1 == is_private);
            let named = named.take(MAX_PREFETCH as usize);
            let poll = Report {
                subscription,
                is_poll: true,
                // In a poll, this means that the publisher has no job for the worker.
                is_free: !is_wanted,
                jobs: named.map(|(id, _)| (id, Outcome::Held)).collect(),
            };
            (poll, is_private)
        });
        let polls = Vec::from_iter(polls);
        self.schedule_poll(member, pause, cx);
        for (poll, is_private) in polls {
            self.send_report(to, &poll, is_private, cx);
        }
    }

    pub(super) fn schedule_poll(&mut self, member: Member, delay: Duration, cx: &mut Cx<'_, P>) {
        let jobs = &mut self.state.jobs;
        let at = cx.now() + delay;
        jobs.workers.schedule(member, at);
        jobs.alarm.set(at, P::timer(Timer::Jobs), cx);
    }
}
