//! Shutdown: draining the backlog, and reporting what remains undelivered or unread.

use std::collections::BTreeMap;

use peerglass_core::Cx;

use super::drops::DropReason;
use super::transient::Trigger;
use super::{Host, Layer, Reply, reply};
use crate::envelope::Kind;
use crate::interface::{State, Tag};
use crate::keys::PublicKey;

impl<P: Host> Layer<'_, P> {
    pub(super) fn try_drain(&mut self, tag: Tag, cx: &mut Cx<'_, P>) {
        self.state.draining.push(tag);
        self.check_drained(cx);
        if self.state.draining.pop_if(|it| *it == tag).is_some() {
            reply(tag, Reply::Undrained, cx);
        }
    }

    /// Completes the calls of `drain` if nothing waits any more.
    pub(super) fn check_drained(&mut self, cx: &mut Cx<'_, P>) {
        let state = &*self.state;
        let is_drained = !state.draining.is_empty()
            && self.mail.admission.is_empty()
            && state.publishing.is_empty()
            && state.waiting.len() == 0
            && state.outgoing.unsent().next().is_none();
        // Wait for the subscribers' confirmations, so that the totals include the latest losses in
        // transit.
        if is_drained
            && let Some(for_expired) = self.backlog_for_expired()
            && self.unconfirmed(cx).is_empty()
            && !self.mail.has_queued_publications()
        {
            let state = &mut *self.state;
            state.log_dropped(cx);
            let mut totals = state.drops.totals();
            // These are reported but not recorded as dropped: their silent or expired subscribers
            // may yet confirm them.
            let unacked = (state.outgoing.unacked() + for_expired) as u64;
            if unacked > 0 {
                *totals.entry(DropReason::Unconfirmed.name()).or_default() += unacked;
            }
            for tag in state.draining.drain(..) {
                reply(tag, Reply::Drained(totals.clone()), cx);
            }
        }
    }

    /// Returns the number of stored messages and jobs that wait, if all are for expired members.
    fn backlog_for_expired(&self) -> Option<usize> {
        let jobs = self.state.jobs.len();
        let copies = self.mail.only_expired_copies()?;
        (jobs == 0 || self.mail.is_in_group() && jobs == self.jobs_for_expired_workers())
            .then_some(copies + jobs)
    }

    /// Returns the number of jobs in the queue groups whose workers have all expired.
    fn jobs_for_expired_workers(&self) -> usize {
        let mut have_expired = BTreeMap::new();
        for (peer, interest) in self.interests().filter(|(_, it)| it.prefetch > 0) {
            *have_expired.entry(&interest.queue).or_insert(true) &=
                self.mail.contacts.is_expired(peer);
        }
        have_expired.retain(|_, all| *all);
        let groups = have_expired.into_keys().flatten();
        groups.map(|group| self.state.jobs.count(group)).sum()
    }

    /// Asks the subscribers to confirm the last transient publications, and returns those whose
    /// answers are awaited.
    pub(crate) fn unconfirmed(&mut self, cx: &mut Cx<'_, P>) -> Vec<PublicKey> {
        self.probe_unacked_streams(Trigger::Finish, cx)
    }

    /// Closes all subscriptions, and counts the publications that are only in memory. A durable
    /// publication that still waits for capacity is not counted: its caller gets an error.
    pub(crate) fn close(&mut self, cx: &mut Cx<'_, P>) {
        let unread = self.detach_readers(cx);
        self.close_subscriptions(|_| true, cx);
        self.state.slots.close(cx);
        let queued = self.end_streams(cx);
        let state = &mut *self.state;
        let unplanned = (state.publishing.iter())
            .map(|(_, _, publish)| (publish.draft.topic.as_str(), publish.transient.len()));
        let unsent = unplanned.chain(state.outgoing.unsent());
        // The publications in send queues are encoded already, so their topics are unknown.
        let unsent = unsent.chain([("", queued)]);
        for (topic, count) in Vec::from_iter(unsent.map(|(topic, n)| (topic.to_owned(), n))) {
            state.warn_dropped(DropReason::Closed, &topic, count, cx, || {
                let to = match topic.is_empty() {
                    true => String::new(),
                    false => format!(" to {topic:?}"),
                };
                format!(
                    "closing has discarded publications{to} with `durable=False` that had not \
                     left: call `drain` first, or publish with `skip_full` if a subscriber does \
                     not read"
                )
            });
        }
        state.log_dropped(cx);
        self.log_backlog(cx);
        let unaccepted = self.mail.unaccepted_copies().count();
        if unread + unaccepted > 0 {
            cx.emit(P::notice(format!(
                "closing with received publications: unread={unread} unaccepted={unaccepted}: the \
                 unread ones are lost with their readers, and the unaccepted ones wait on disk"
            )));
        }
    }

    /// Leaves to the open readers what only they will have after this peer has stopped, and returns
    /// the number of those publications. Bodies that are paged out cannot be read then.
    fn detach_readers(&mut self, cx: &mut Cx<'_, P>) -> usize {
        let mut unread = 0;
        let readers = self.state.own.being_read().map(|it| (it.id, it.is_durable));
        for (id, is_durable) in Vec::from_iter(readers) {
            unread += self.state.incoming.detach(id);
            if is_durable {
                continue;
            }
            for (letter, _) in self.mail.received_copies(id, false) {
                let body = self.mail.received_body(letter.number);
                if body.is_some_and(|it| it.resident().is_some()) {
                    self.remove_received(letter.number, cx);
                    unread += 1;
                }
            }
        }
        unread
    }

    /// Logs what waits for the next start. Jobs and copies that no friend holds are a warning:
    /// unlike a sent message, they have no handle that tells the application their state.
    fn log_backlog(&self, cx: &mut Cx<'_, P>) {
        let jobs = self.state.jobs.len();
        let mut messages = 0;
        let mut is_stranded = jobs > 0;
        for (_, draft) in self.mail.outbox().waiting() {
            if draft.kind == Kind::Own && !draft.headers.is_job() {
                messages += 1;
                let is_held =
                    matches!(draft.state, State::Held { by } if self.mail.contacts.has(by));
                is_stranded |= draft.headers.subscription.is_some() && !is_held;
            }
        }
        if messages + jobs > 0 {
            let log = if is_stranded { P::warning } else { P::notice };
            let remedy = match self.backlog_for_expired() {
                Some(_) => "they are for expired members, for which `drain` does not wait",
                None => "call `drain` first to see them through",
            };
            cx.emit(log(format!(
                "closing with a backlog: messages={messages} jobs={jobs}: they wait on disk for \
                 the next start; {remedy}"
            )));
        }
    }
}
