//! The end of a lease: by the worker's report, or because the worker has left or is lost.
//!
//! A worker has *left* if its subscription is closed or gone. It is *silent* if its polls have
//! timed out, and *lost* if witnesses also show that this peer's network works. Its peer is *dead*
//! if its connections have closed or it answers no query. `Outcome::Lost` is about a job instead:
//! the worker's application may or may not have seen it.
//!
//! A *public* job may also go to visitors. Independently, a *private* job may travel only over
//! private transports.

use core::time::Duration;

use peerglass_core::{Cx, Time};

use super::Jobs;
use super::job::Job;
use super::workers::{ActiveLease, Revoked};
use crate::envelope::{Id, Refusal};
use crate::headers::Headers;
use crate::interface::{Command, State};
use crate::keys::PublicKey;
use crate::subscriptions::report::{MAX_PREFETCH, Outcome};
use crate::subscriptions::wire::Member;
use crate::subscriptions::{Host, Layer};

/// The time after which a local worker takes over a silent worker's jobs, even if no other peer has
/// shown that this peer's network works.
const LOCAL_TAKEOVER_DELAY: Duration = Duration::from_secs(300);
/// The minimum delay after a rejection, so that a worker cannot keep the publisher busy with one
/// job.
const MIN_DELAY: Duration = Duration::from_millis(1);

impl<P: Host> Layer<'_, P> {
    /// Handles the jobs that a member's report names.
    pub(super) fn on_outcomes(
        &mut self,
        member: Member,
        outcomes: &[(Id, Outcome)],
        cx: &mut Cx<'_, P>,
    ) {
        for (id, outcome) in outcomes {
            self.on_outcome(member, *id, *outcome, cx);
        }
        self.reclaim(member, &self.undeliverable_leases(member, cx), cx);
    }

    /// Reclaims the jobs of a member's revocable leases, and forgets the revoked leases whose jobs
    /// have finished.
    pub(super) fn revoke_leases(&mut self, member: Member, cx: &mut Cx<'_, P>) {
        let revocable_leases = self.revocable_leases(member, cx);
        self.reclaim(member, &revocable_leases, cx);
        let Jobs { workers, table, .. } = &mut self.state.jobs;
        if let Some(worker) = workers.get_mut(member) {
            worker.revoked.retain(|it| table.was_leased(it.number));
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
                held.unresponsive_at = None;
            }
        } else if let Some(at) = worker.revoked.iter().position(|it| it.id == id) {
            let revoked = worker.revoked.remove(at);
            match outcome {
                Outcome::Done => jobs.table.remove_unleased(revoked.number, cx),
                Outcome::Failed if !revoked.counts_as_failure => {
                    jobs.table.add_failure(revoked.number, cx);
                }
                _ => {}
            }
        } else if worker.leases.iter().any(|it| it.id == id) {
            self.end_lease(member, id, outcome, true, cx);
            // The outcome proves that the copy has arrived. If its acknowledgement was lost, stop
            // retransmitting, because the worker may exit before it acknowledges again.
            let has_arrived = matches!(outcome, Outcome::Done | Outcome::Rejected(_));
            if has_arrived && self.mail.outbox().is_open(member.0, id) {
                self.cancel_copy(member.0, id, cx);
            }
        }
    }

    fn cancel_copy(&mut self, to: PublicKey, id: Id, cx: &mut Cx<'_, P>) {
        let cancel = Command::Cancel { to, id };
        self.with_mail(cx, |mail, cx| mail.execute(cancel, Headers::default(), cx));
    }

    /// Ends a lease, and removes or requeues its job. Returns whether the lease counts as a failed
    /// attempt.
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
            worker.was_private = held.is_private;
            Some((held, at == 0, jobs.table.release(held.number)?))
        });
        let Some((held, is_oldest, job)) = ended else {
            return false;
        };
        self.update_free_list(member);
        if outcome == Outcome::Done {
            self.state.jobs.table.remove(held.number, &job, cx);
            return false;
        }
        let is_failure = outcome == Outcome::Failed
            || outcome == Outcome::Lost
                && self.counts_as_failure(member, held, is_oldest && has_arrived);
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
                // A rejection extends the job's time to live: the worker's policy decides how its
                // retries end, as for any other message.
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
            self.dead_letter_failed(cx);
        }
        is_failure
    }

    /// Returns whether a job that its worker cannot account for counts as a failed attempt.
    fn counts_as_failure(&self, member: Member, held: ActiveLease, is_oldest: bool) -> bool {
        // A job that is too long for its workers would otherwise be redelivered until it expires.
        let copy = self.mail.outbox().by_id(member.0, held.id);
        let is_too_long = copy.is_some_and(|it| it.state == State::Refused(Refusal::TooLong));
        // A worker up to 0.1.3 does not report what it has read, so its oldest job is the best
        // guess.
        let is_guessed = self.interest_of(member).is_some_and(|it| !it.reports_begun);
        held.is_begun || is_too_long || is_guessed && is_oldest
    }

    /// Reclaims jobs, the newest first. In the other order, each would in turn be the worker's
    /// oldest lease, and could therefore count as a failed attempt.
    fn reclaim(&mut self, member @ (to, _): Member, leases: &[ActiveLease], cx: &mut Cx<'_, P>) {
        for held @ &ActiveLease { id, .. } in leases.iter().rev() {
            let has_arrived = !self.mail.outbox().is_open(to, id);
            self.cancel_copy(to, id, cx);
            let counts_as_failure = self.end_lease(member, id, Outcome::Lost, has_arrived, cx);
            if let Some(worker) = self.state.jobs.workers.get_mut(member)
                && worker.revoked.len() < MAX_PREFETCH as usize
            {
                worker.revoked.push(Revoked {
                    id,
                    number: held.number,
                    counts_as_failure,
                    is_private: held.is_private,
                });
            }
        }
    }

    /// Returns the leases to revoke from a member. A silent member may still be working, so it
    /// keeps the jobs that no other worker could take, until they expire. A member that has closed
    /// its subscription but still answers reports the outcomes itself: the subscription may be open
    /// again when a copy arrives.
    fn revocable_leases(
        &mut self,
        member @ (peer, _): Member,
        cx: &mut Cx<'_, P>,
    ) -> Vec<ActiveLease> {
        let now = cx.now();
        let me = self.mail.identity.key();
        let date = self.date(cx);
        let Some(worker) = self.state.jobs.workers.get(member) else {
            return Vec::new();
        };
        let is_removed = peer != me && !self.mail.contacts.has(peer);
        let is_silent = worker.is_silent(now);
        if is_removed || self.has_left(member) && (is_silent || self.is_dead(peer, cx)) {
            return worker.leases.clone();
        }
        let is_lost = self.is_lost(member, now);
        let is_overdue = worker
            .silence
            .is_some_and(|silence| silence.since + LOCAL_TAKEOVER_DELAY <= now);
        let may_replace = |other: &&Member| is_lost || is_overdue && other.0 == me;
        let table = &self.state.jobs.table;
        let is_revocable = |held: &ActiveLease, job: &Job| {
            let pools = self.state.index.workers_for(&job.group, &job.topic);
            let mut others = pools.flat_map(|pool| &pool.members).filter(may_replace);
            table.attempts(held.number).expiry(job) <= date
                || is_silent
                    && others.any(|it| self.may_take(*it, (job.is_public, job.is_private), cx))
        };
        let leases = worker.leases.iter().copied();
        // A private lease has its own timeout, which answers to plain polls do not reset.
        let leases =
            leases.filter(|held| is_silent || held.unresponsive_at.is_some_and(|at| at <= now));
        let is_revocable = |held: &ActiveLease| {
            (table.leased(held.number)).is_some_and(|job| is_revocable(held, job))
        };
        leases.filter(is_revocable).collect()
    }

    /// Returns the leases of a responsive member whose copies are unacknowledged and may never
    /// arrive: its subscription is closed or gone, or the copies are private and there is no
    /// private path.
    fn undeliverable_leases(&self, member: Member, cx: &Cx<'_, P>) -> Vec<ActiveLease> {
        let has_left = self.has_left(member);
        let is_undeliverable = |held: &ActiveLease| {
            (has_left || held.is_private && !self.is_reachable(member, true, cx))
                && self.mail.outbox().is_open(member.0, held.id)
        };
        let worker = self.state.jobs.workers.get(member);
        let leases = worker.into_iter().flat_map(|it| &it.leases).copied();
        leases.filter(is_undeliverable).collect()
    }
}
