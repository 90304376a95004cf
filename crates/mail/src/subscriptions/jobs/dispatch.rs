//! Leasing waiting jobs to free workers.
//!
//! Dispatch runs after every input, so it must be cheap. It visits only the queue groups whose jobs
//! or workers have changed. In each, it examines the least loaded free workers and the first job of
//! each *lane*: a queue of jobs with the same priority and the same eligible workers.

use core::time::Duration;
use std::collections::BTreeSet;

use peerglass_core::Cx;

use super::job::{Lease, MAX_FAILURES};
use super::queue::Class;
use super::workers::ActiveLease;
use crate::headers::Headers;
use crate::interface::Draft;
use crate::keys::PublicKey;
use crate::subscriptions::index::{Index, Pool};
use crate::subscriptions::wire::{Interest, Member, of_peer};
use crate::subscriptions::{Host, Layer, Timer};

/// The minimum interval between checks of all unreachable workers. This is a fallback: a worker
/// that comes back is usually noticed at once.
const RECHECK_INTERVAL: Duration = Duration::from_secs(1);
/// The pause in which other inputs are handled while a backlog is sorted into lanes.
const SORT_PAUSE: Duration = Duration::from_millis(1);

/// The result of a search for the next lease of a group.
#[derive(Default)]
struct Search {
    found: Option<(Class, Member)>,
    /// The free workers that cannot be reached.
    absent: Vec<Member>,
    /// Whether a free worker was skipped for lack of outbox space or of a private path. No event
    /// signals when that changes, so the next dispatch retries the group.
    is_blocked: bool,
}

impl<P: Host> Layer<'_, P> {
    /// Leases waiting jobs while a member has a free slot for one.
    pub(in crate::subscriptions) fn dispatch_jobs(&mut self, cx: &mut Cx<'_, P>) {
        if self.state.jobs.len() == 0 {
            return;
        }
        self.refresh_index();
        let jobs = &mut self.state.jobs;
        if !jobs.table.is_sorted() {
            jobs.alarm
                .set(cx.now() + SORT_PAUSE, P::timer(Timer::Jobs), cx);
        }
        if self.state.jobs.next_recheck <= cx.now() {
            self.state.jobs.next_recheck = cx.now() + RECHECK_INTERVAL;
            self.recheck_absent();
        }
        let mut blocked = BTreeSet::new();
        while let Some(group) = self.state.jobs.ready.pop_first() {
            let search = self.search_lease(&group, cx);
            for member in search.absent {
                self.state.jobs.workers.unlist(member);
                self.state.jobs.workers.absent.insert(member);
            }
            if let Some((class, member)) = search.found {
                self.lease(&group, &class, member, cx);
                self.state.jobs.set_ready(&group);
            } else if search.is_blocked {
                blocked.insert(group);
            }
        }
        self.state.jobs.ready = blocked;
    }

    /// Finds the most urgent job that a free member may take. Of those members it chooses the one
    /// with the fewest jobs, and then the next in round-robin order.
    fn search_lease(&self, group: &str, cx: &Cx<'_, P>) -> Search {
        let jobs = &self.state.jobs;
        let mut search = Search::default();
        for (class, head) in jobs
            .table
            .queue(group)
            .map(|queue| queue.heads())
            .unwrap_or_default()
        {
            let mut is_eligible = |member @ (peer, _): Member| {
                let interest = self.interest_of(member);
                let Some(interest) = interest.filter(|it| self.is_working(peer, it, cx)) else {
                    search.absent.push(member);
                    return false;
                };
                if !class.is_public && self.is_visitor(peer) {
                    return false;
                }
                let can_send = self.is_present(peer, interest, class.is_private, cx)
                    && self.mail.has_room(peer, head.length as usize, cx.config());
                search.is_blocked |= !can_send;
                can_send
            };
            let best = class.patterns.iter().filter_map(|pattern| {
                let mut free = jobs.workers.free(group, pattern);
                free.find(|(.., member)| is_eligible(*member))
            });
            if let Some((.., member)) = best.min() {
                search.found = Some((class.clone(), member));
                break;
            }
        }
        search
    }

    /// Leases the first job of a lane, unless that has expired or failed meanwhile.
    fn lease(&mut self, group: &str, class: &Class, member: Member, cx: &mut Cx<'_, P>) {
        let (to, subscription) = member;
        let date = self.date(cx);
        let table = &mut self.state.jobs.table;
        let first = table.pop(group, class);
        let Some((number, (job, body))) = first.and_then(|it| Some((it, table.load(it)?))) else {
            return;
        };
        let attempts = table.attempts(number);
        if attempts.failures >= MAX_FAILURES {
            table.place(number, &job, &self.state.index);
            return self.dead_letter_failed(cx);
        }
        if self.end_if_expired(number, &job, date, cx) {
            return;
        }
        let is_private = job.is_private;
        let draft = Draft {
            topic: job.topic.clone(),
            body,
            life: Some(attempts.expiry(&job).since(date)),
            is_private,
            ..Draft::default()
        };
        let headers = Headers {
            subscription: Some(subscription),
            deliveries: Some(attempts.deliveries),
            rejections: attempts.rejections,
            is_returnable: true,
            is_private,
            ..job.headers.clone()
        };
        let id = self.mail.next_copy_id(to, is_private, cx.rng());
        let jobs = &mut self.state.jobs;
        jobs.table.lease(number, job, Lease { member, id }, cx);
        let worker = jobs.workers.activate(member);
        let was_idle = worker.leases.is_empty();
        worker.leases.push(ActiveLease {
            id,
            number,
            is_begun: false,
            is_private,
            unresponsive_at: None,
        });
        if was_idle {
            self.schedule_poll(member, self.mail.exchange_timeout(to, cx.config()), cx);
        }
        self.state.round_robin.mark_chosen(member);
        self.update_free_list(member);
        // Last, because this peer's own subscription may answer at once.
        self.with_mail(cx, |mail, cx| mail.send_copy(to, id, draft, headers, cx));
    }

    /// Returns whether a subscription takes jobs, is reachable, and has not gone silent.
    pub(super) fn is_working(&self, peer: PublicKey, interest: &Interest, cx: &Cx<'_, P>) -> bool {
        let worker = self.state.jobs.workers.get((peer, interest.id));
        interest.prefetch > 0
            && self.is_present(peer, interest, false, cx)
            && !worker.is_some_and(|it| it.is_silent(cx.now()))
    }

    /// Returns whether a member is an active worker, and may take a job with these options.
    pub(super) fn may_take(
        &self,
        member @ (peer, _): Member,
        (is_public, is_private): (bool, bool),
        cx: &Cx<'_, P>,
    ) -> bool {
        self.interest_of(member).is_some_and(|interest| {
            (is_public || !self.is_visitor(peer))
                && self.is_working(peer, interest, cx)
                && self.is_present(peer, interest, is_private, cx)
        })
    }

    /// Returns whether a member may take any of the waiting jobs.
    pub(super) fn has_job_for(&self, member: Member, cx: &Cx<'_, P>) -> bool {
        let Some(Interest { pattern, queue, .. }) = self.interest_of(member) else {
            return false;
        };
        let queue = queue
            .as_ref()
            .and_then(|group| self.state.jobs.table.queue(group));
        queue.into_iter().flat_map(|it| it.classes()).any(|class| {
            class.patterns.iter().any(|it| **it == **pattern)
                && self.may_take(member, (class.is_public, class.is_private), cx)
        })
    }

    /// Lists a member as free if it has a slot. Whether it can be reached is left to the dispatch.
    pub(super) fn update_free_list(&mut self, member: Member) {
        self.state.jobs.workers.unlist(member);
        let worker = self.state.jobs.workers.get(member);
        let (held, is_busy) = worker.map_or((0, false), |it| (it.leases.len(), it.is_busy));
        let is_free = |it: &&Interest| it.is_open && !is_busy && held < it.prefetch as usize;
        if let Some(interest) = self.interest_of(member).filter(is_free)
            && let Some(group) = interest.queue.clone()
        {
            let pattern = interest.pattern.clone();
            let rank = (held, self.state.round_robin.last_chosen(member), member);
            self.state.jobs.set_ready(&group);
            self.state.jobs.workers.set_free(group, pattern, rank);
        }
    }

    pub(super) fn rebuild_free_list(&mut self) {
        self.state.jobs.workers.unlist_all();
        let members = self.state.index.workers().flat_map(|pool| &pool.members);
        for member in Vec::from_iter(members.copied()) {
            self.update_free_list(member);
        }
    }

    /// Handles a change of the subscriptions. Reclassifies the jobs of each group that has gained a
    /// pattern since `before`.
    pub(in crate::subscriptions) fn on_new_index(&mut self, before: &Index) {
        let state = &mut *self.state;
        let key = |pool: &Pool| Some((pool.group.clone()?, pool.pattern.clone()));
        let known = BTreeSet::from_iter(before.workers().filter_map(key));
        let new = (state.index.workers().filter_map(key)).filter(|it| !known.contains(it));
        for group in BTreeSet::from_iter(new.map(|(group, _)| group)) {
            state.jobs.table.reclassify(&group, &state.index);
        }
        self.rebuild_free_list();
    }

    pub(super) fn recheck_absent(&mut self) {
        for member in core::mem::take(&mut self.state.jobs.workers.absent) {
            self.update_free_list(member);
        }
    }

    /// Offers jobs to the absent workers of a contact again, after receiving from it.
    pub(in crate::subscriptions) fn recheck_workers_of(&mut self, peer: PublicKey) {
        let theirs = self.state.jobs.workers.absent.range(of_peer(peer));
        for member in Vec::from_iter(theirs.copied()) {
            self.update_free_list(member);
        }
    }
}
